/* SPDX-License-Identifier: Apache-2.0 */
/* Generates and classifies the mutants of a valid history; see mutants.h. */
#include "mutants.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "codec/path.h"

#define ROOT "/zkq"

const char *
mutation_word(enum mutation mutation)
{
	static const char *const words[] = { [DROP] = "drop",
		[DOUBLE] = "double",
		[SWAP] = "swap",
		[OTHER_SESSION] = "other session",
		[OTHER_ZXID] = "other zxid",
		[DROP_CHANGE] = "drop a change" };

	return words[mutation];
}

/* ---- what a transaction is ---- */

static enum node_kind
kind_of(const struct script_change *change)
{
	struct node node;

	return path_parse(ROOT, change->path, &node) ? node.kind : NODE_KINDS;
}

static bool
changes(const struct script_change *change)
{
	return change->kind == CHANGE_CREATE || change->kind == CHANGE_DELETE || change->kind == CHANGE_SET;
}

static bool
has_effect(const struct script_txn *txn)
{
	if (txn->kind == TXN_REFUSED || txn->kind == TXN_OPEN)
		return false;
	for (int i = 0; i < txn->count; i++)
		if (changes(&txn->changes[i]))
			return true;
	return false;
}

static bool
below(const char *path, const char *folder)
{
	size_t len = strlen(folder);

	return strncmp(path, folder, len) == 0 && path[len] == '/';
}

/* Whether the order of two changes matters. */
static bool
conflict(const struct script_change *a, const struct script_change *b)
{
	if (strcmp(a->path, b->path) == 0)
		return changes(a) || changes(b);
	return ((a->kind == CHANGE_CREATE || a->kind == CHANGE_DELETE) && below(b->path, a->path)) ||
	    ((b->kind == CHANGE_CREATE || b->kind == CHANGE_DELETE) && below(a->path, b->path));
}

static bool
is_daemon(const struct script *script, int64_t session)
{
	for (int i = 0; i < script->count; i++)
		for (int j = 0; j < script->txns[i].count; j++)
			if (script->txns[i].session == session && script->txns[i].changes[j].ephemeral)
				return true;
	return false;
}

static bool
acts_later(const struct script *script, int at, int64_t session)
{
	while (++at < script->count)
		if (script->txns[at].session == session)
			return true;
	return false;
}

/* What the audit keeps book of, whoever reads it later. */
static bool
is_of_a_task(const struct script_change *change)
{
	switch (kind_of(change)) {
	case NODE_TASK:
	case NODE_RESULT:
	case NODE_CLAIM:
	case NODE_INBOX_TASK:
	case NODE_MOVED_TASK:
		return true;
	default:
		return false;
	}
}

/* Whether a change of a transaction after at needs what this change did; alone: or one behind it in its own. */
static bool
needed(const struct script *script, int at, const struct script_change *change, bool alone)
{
	for (int i = alone ? at : at + 1; i < script->count; i++)
		for (int j = 0; j < script->txns[i].count; j++) {
			const struct script_change *later = &script->txns[i].changes[j];

			if (script->txns[i].kind == TXN_REFUSED || (i == at && later <= change))
				continue;
			/* Who deletes a znode, or makes it anew, does not ask what was written. */
			if (change->kind == CHANGE_SET && strcmp(later->path, change->path) == 0)
				return later->kind == CHANGE_SET || later->kind == CHANGE_CHECK;
			if (change->kind != CHANGE_SET && conflict(change, later))
				return true;
		}
	return false;
}

/* Whether the history is as good without a change. Where everything has ended, what tasks need has happened. */
static bool
to_come(const struct script *script, int at, const struct script_change *change, bool alone)
{
	return !changes(change) || ((!script->drained || !is_of_a_task(change)) && !needed(script, at, change, alone));
}

/* What anybody may write: folders, queues and requests; not tasks, claims, results, nor what belongs to a worker. */
static bool
anybodys(const struct script_change *change)
{
	switch (kind_of(change)) {
	case NODE_TASK:
	case NODE_RESULT:
	case NODE_CLAIM:
	case NODE_ORDER:
	case NODE_RETRY:
	case NODE_MOVED_TASK:
	case NODE_ASSIGNMENT:
	case NODE_LIVE:
	case NODE_CANDIDATE:
		return !changes(change);
	case NODE_SEGMENT:
	case NODE_DONE_SEG:
	case NODE_BATCH:
	case NODE_REQUEST:
		return change->kind != CHANGE_DELETE;
	case NODE_CONDITION:
		return change->kind != CHANGE_CREATE;
	default:
		return true;
	}
}

static bool
all_anybodys(const struct script_txn *txn, int without)
{
	for (int i = 0; i < txn->count; i++)
		if (i != without && !anybodys(&txn->changes[i]))
			return false;
	return true;
}

/* ---- equal? ---- */

static bool
commute(const struct script_txn *a, const struct script_txn *b)
{
	if (a->kind == TXN_REFUSED || b->kind == TXN_REFUSED)
		return true;
	if (a->session == b->session &&
	    (a->kind == TXN_OPEN || a->kind == TXN_CLOSE || b->kind == TXN_OPEN || b->kind == TXN_CLOSE))
		return false;
	for (int i = 0; i < a->count; i++)
		for (int j = 0; j < b->count; j++)
			if (conflict(&a->changes[i], &b->changes[j]))
				return false;
	return true;
}

/* A person sees to what has ended: that may happen later, or not at all. */
static bool
is_persons(const struct script *script, const struct script_txn *txn)
{
	for (int i = 0; i < txn->count; i++)
		if (is_of_a_task(&txn->changes[i]) && kind_of(&txn->changes[i]) != NODE_RESULT)
			return false;
	return !is_daemon(script, txn->session);
}

static enum equal
equal_txn(const struct script *script, enum mutation mutation, int at)
{
	const struct script_txn *txn = &script->txns[at];
	bool all_to_come =
	    txn->kind == TXN_CHANGES || (txn->kind == TXN_CLOSE && !acts_later(script, at, txn->session));

	for (int i = 0; i < txn->count; i++)
		all_to_come &= to_come(script, at, &txn->changes[i], false);
	switch (mutation) {
	case DROP:
		return !has_effect(txn)                      ? EQUAL_NO_EFFECT
		    : all_to_come || is_persons(script, txn) ? EQUAL_TO_COME
							     : EQUAL_NOT;
	case DOUBLE:
		return has_effect(txn) ? EQUAL_NOT : EQUAL_NO_EFFECT;
	case SWAP:
		return at + 1 == script->count || commute(txn, txn + 1) ? EQUAL_COMMUTES : EQUAL_NOT;
	case OTHER_SESSION:
		if (!has_effect(txn))
			return EQUAL_NO_EFFECT;
		return !is_daemon(script, txn->session) || all_anybodys(txn, -1) ||
			!acts_later(script, at, txn->session)
		    ? EQUAL_ANYBODY
		    : all_to_come ? EQUAL_TO_COME
				  : EQUAL_NOT;
	default:
		return EQUAL_NOT;
	}
}

/* Then the check of a znode that claims many tasks stands for the end of the claim. */
static bool
ends_a_task(const struct script_txn *txn)
{
	for (int i = 0; i < txn->count; i++)
		if (txn->changes[i].kind == CHANGE_DELETE && kind_of(&txn->changes[i]) == NODE_TASK)
			return true;
	return false;
}

static enum equal
equal_change(const struct script *script, int at, int which)
{
	const struct script_txn *txn = &script->txns[at];
	const struct script_change *change = &txn->changes[which];
	const enum node_kind kind = kind_of(change);

	if (!has_effect(txn))
		return EQUAL_NO_EFFECT;
	if (change->kind != CHANGE_CHECK)
		return to_come(script, at, change, true) ? EQUAL_TO_COME : EQUAL_NOT;
	if (kind == NODE_TASK || kind == NODE_CLASS || (kind == NODE_CLAIM && !ends_a_task(txn)) ||
	    kind == NODE_SEGMENT)
		return EQUAL_SEEN_OTHERWISE;
	return all_anybodys(txn, which) ? EQUAL_ANYBODY : EQUAL_NOT;
}

/* ---- judged ---- */

static bool
flagged(const struct script *mutant, int64_t hand_before)
{
	struct audit *audit = script_judge(mutant);
	bool found = audit_verdict(audit) != VERDICT_VALID || audit->totals.hand_changes > hand_before;

	audit_free(audit);
	return found;
}

static void
judge(const struct script *script, const char *name, enum mutation mutation, struct script *mutant, int at, int which,
    enum equal equal, int64_t hand_before, struct mutants *mutants)
{
	mutants->made[mutation]++;
	if (flagged(mutant, hand_before)) {
		mutants->flagged[mutation]++;
	} else if (equal != EQUAL_NOT) {
		mutants->equal[mutation][equal]++;
	} else {
		const struct script_txn *txn = &script->txns[at];
		const struct script_change *change = txn->count ? &txn->changes[which < 0 ? 0 : which] : NULL;

		mutants->missed[mutation]++;
		fprintf(stderr, "%s: missed: %s of 0x%llx, %s %s\n", name, mutation_word(mutation),
		    (unsigned long long)txn->zxid, change ? change_word(change->kind) : "-",
		    change ? change->path : "-");
	}
	script_free(mutant);
}

/* A session that was there before, other than the transaction's. */
static int64_t
another_session(const struct script *script, int at, int turn)
{
	int64_t found = 0;

	for (int i = 0; i < script->count; i++)
		if (script->txns[i].kind == TXN_OPEN && script->txns[i].session != script->txns[at].session &&
		    turn-- >= 0)
			found = script->txns[i].session;
	return found;
}

static struct script *
mutant_of(const struct script *script, enum mutation mutation, int at, int64_t other)
{
	struct script *mutant = script_copy(script);

	if (mutation == DROP) {
		script_remove(mutant, at);
	} else if (mutation == DOUBLE) {
		script_insert(mutant, at, &script->txns[at]);
	} else if (mutation == SWAP && at + 1 < script->count) {
		struct script_txn txn = mutant->txns[at];

		mutant->txns[at] = mutant->txns[at + 1];
		mutant->txns[at + 1] = txn;
	} else if (mutation == OTHER_SESSION) {
		mutant->txns[at].session = other;
	}
	if (mutation == OTHER_ZXID)
		mutant->txns[at].zxid += 7;
	else
		script_number(mutant);
	return mutant;
}

void
mutants_judge(const struct script *script, const char *name, struct mutants *mutants)
{
	struct audit *audit = script_judge(script);
	const int64_t hand = audit->totals.hand_changes;

	audit_free(audit);
	if (hand)
		return; /* what people do by hand may as well not be done */
	for (int at = script->from; at < script->count; at++) {
		const struct script_txn *txn = &script->txns[at];
		const int64_t other = another_session(script, at, at % 3);

		for (enum mutation mutation = DROP; mutation < DROP_CHANGE; mutation++)
			judge(script, name, mutation, mutant_of(script, mutation, at, other), at, -1,
			    equal_txn(script, mutation, at), hand, mutants);
		for (int i = 0; txn->kind == TXN_CHANGES && i < txn->count; i++) {
			struct script *mutant = script_copy(script);
			struct script_txn *copy = &mutant->txns[at];

			free(copy->changes[i].path);
			free(copy->changes[i].data);
			memmove(&copy->changes[i], &copy->changes[i + 1],
			    (size_t)(copy->count - i - 1) * sizeof *copy->changes);
			copy->count--;
			judge(script, name, DROP_CHANGE, mutant, at, i, equal_change(script, at, i), hand, mutants);
		}
	}
}
