/* SPDX-License-Identifier: Apache-2.0 */
/*
 * audit.c: passes each transaction to the rules, and detects gaps in the log; see audit.h.
 */
#include "tests/audit/checker/audit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/words.h"
#include "core/util/alloc.h"
#include "tests/audit/checker/candidate.h"
#include "tests/audit/checker/claim.h"
#include "tests/audit/checker/client_log.h"
#include "tests/audit/checker/condition.h"
#include "tests/audit/checker/finding.h"
#include "tests/audit/checker/hook.h"
#include "tests/audit/checker/inbox.h"
#include "tests/audit/checker/job.h"
#include "tests/audit/checker/ledger.h"
#include "tests/audit/checker/order.h"
#include "tests/audit/checker/pins.h"
#include "tests/audit/checker/queue.h"
#include "tests/audit/checker/range.h"
#include "tests/audit/checker/record.h"
#include "tests/audit/checker/schedule.h"
#include "tests/audit/checker/session.h"
#include "tests/audit/checker/task_state.h"
#include "tests/audit/checker/tree.h"
#include "tests/audit/checker/worker.h"

#define CHILDREN_MAX 4096 /* limit on the children of one znode; zkq stays far below it */
#define MISSING "transactions are missing: the log contradicts itself after a change of epoch"

static void
on_contradiction(void *context, const char *path, const char *what)
{
	const struct step *step = context;

	if (what)
		finding_add(step, BLAME_SERVER, "server", "%s %s", path, what);
	else if (step->audit->tree->digests > 0)
		step->audit->wrong_tree = true;
}

/* Identifies the author of the transaction. */
static void
find_actor(struct step *step)
{
	const struct change *first = &step->txn->changes[0];

	step->actor = ACTOR_OTHER;
	if (first->kind == CHANGE_CHECK && step->nodes[0].kind == NODE_CANDIDATE)
		candidate_authenticate(step, first->path, &step->nodes[0]);
	else if (first->kind == CHANGE_CHECK && step->nodes[0].kind == NODE_LIVE)
		worker_authenticate(step, first->path, &step->nodes[0]);
	else
		worker_authenticate_departed(step);
}

static void
ephemeral_gone(void *context, const char *path)
{
	struct step *step = context;
	struct node node;

	if (!path_parse(step->audit->options.root, path, &node))
		return;
	if (node.kind == NODE_CANDIDATE)
		candidate_remove(step, path);
	else if (node.kind == NODE_LIVE)
		worker_remove_live(step, worker_get(step->audit, node.worker, node.inc), node.r);
	else if (node.kind == NODE_JOB)
		job_abandon(step->audit, &node);
}

/* Handles the end of a session, which removes its candidate, live- and job znodes. */
static void
handle_session_close(struct step *step)
{
	const struct txn *txn = step->txn;

	if (txn->lists_ephemerals)
		for (int i = 0; i < txn->count; i++)
			ephemeral_gone(step, txn->changes[i].path);
	else
		tree_each_owned(step->audit->tree, txn->session, ephemeral_gone, step);
	session_closes(step);
}

static void
count_refused(struct step *step)
{
	const struct change *first = step->txn->count ? &step->txn->changes[0] : NULL;
	struct node node;

	if (!first || first->kind != CHANGE_CHECK || !path_parse(step->audit->options.root, first->path, &node))
		return;
	if (node.kind == NODE_CANDIDATE && !step->audit->importing)
		step->audit->totals.refused_leader++;
	else if (node.kind == NODE_LIVE)
		step->audit->totals.refused_worker++;
}

#define PART_SIZE 16

/* Returns true if path is below a child of a queue that holds the state of tasks. Stores that child's name in part. */
static bool
is_task_state(const struct audit *audit, const char *path, char part[PART_SIZE])
{
	const size_t len = strlen(audit->options.root);
	int end = 0;

	if (strncmp(path, audit->options.root, len) == 0)
		sscanf(path + len, "/queues/%*[^/]/%15[^/]/%n", part, &end);
	return end > 0 && has_word("tasks requests retry done moved", part);
}

/* Parses the path of each change. Returns false if none is in the zkq tree. */
static bool
parse_paths(struct step *step)
{
	struct audit *audit = step->audit;
	const struct txn *txn = step->txn;
	bool ours = false;

	if (txn->count > audit->node_room) {
		audit->node_room = txn->count;
		free(audit->nodes);
		audit->nodes = xcalloc(1, (size_t)txn->count * sizeof *audit->nodes);
	}
	step->nodes = audit->nodes;
	for (int i = 0; i < txn->count; i++) {
		struct node *node = &step->nodes[i];
		char part[PART_SIZE];

		if (!path_parse(audit->options.root, txn->changes[i].path, node))
			node->kind = NODE_KINDS;
		ours |= node->kind != NODE_KINDS || is_task_state(audit, txn->changes[i].path, part);
	}
	return ours;
}

static void
root_changed(struct step *step, const struct change *change)
{
	struct audit *audit = step->audit;
	const json_t *record = record_read(audit, change);
	double fence;

	record_string(record, "cluster", audit->totals.cluster, sizeof audit->totals.cluster);
	if (change->kind == CHANGE_SET && step->actor == ACTOR_LEADER && audit->lowest &&
	    record_number(record, "fence", &fence))
		audit->lowest->fence = (uint64_t)fence;
}

/* I7: a worker only records the outcome of its claims. It never creates tasks or requests. */
static void
check_author(const struct step *step, const struct change *change, const struct node *node)
{
	const enum node_kind kind = node->kind;

	if (change->kind == CHANGE_CREATE && step->session->role == ROLE_WORKER &&
	    (kind == NODE_SEGMENT || kind == NODE_TASK || kind == NODE_BATCH || kind == NODE_CONDITION ||
		kind == NODE_REQUEST))
		finding_fault(step, "I7", "%s is created by a worker", change->path);
}

/*
 * I20: among the state of tasks, zkq writes no znode with a name that it does not recognize. The daemons delete such
 * znodes when they are in the way, except that a worker never touches requests.
 */
static void
check_unrecognized(const struct step *step, const struct change *change)
{
	const bool deleted = change->kind == CHANGE_DELETE;
	char part[PART_SIZE];

	if (!is_task_state(step->audit, change->path, part))
		return;
	if (deleted && (step->actor == ACTOR_LEADER || (step->actor == ACTOR_WORKER && strcmp(part, "requests") != 0)))
		return;
	if (!deleted && session_blame(step) == BLAME_ZKQ)
		finding_fault(step, "I20", "%s is written, although zkq uses no such name", change->path);
	else
		session_by_hand(step, NULL, "I7", change->path, deleted ? "deleted" : "written");
}

static void
audit_change(struct step *step, const struct change *change, const struct node *node)
{
	check_author(step, change, node);
	switch (node->kind) {
	case NODE_TASK_CHILD:
		if (step->actor != ACTOR_LEADER || strcmp(node->text, "assigned") != 0)
			check_unrecognized(step, change);
		break;
	case NODE_KINDS:
		check_unrecognized(step, change);
		break;
	case NODE_ROOT:
		root_changed(step, change);
		break;
	case NODE_CANDIDATE:
		candidate_changed(step, change, node);
		break;
	case NODE_WORKER:
	case NODE_ASSIGNMENT:
	case NODE_LIVE:
		worker_changed(step, change, node);
		break;
	case NODE_CLAIM:
	case NODE_ORDER:
		claim_changed(step, change, node);
		break;
	case NODE_RETRY:
		claim_retry(step, change, node);
		break;
	case NODE_CONDITION:
		session_record_name(step, change);
		condition_changed(step, change, node);
		break;
	case NODE_REQUEST:
		session_record_name(step, change);
		condition_request(step, change, node);
		break;
	case NODE_TASK:
		session_record_name(step, change);
		task_state_changed(step, change, node);
		hook_task_changed(step, change, node);
		break;
	case NODE_RESULT:
		session_record_name(step, change);
		task_state_ended(step, change, node);
		hook_result_changed(step, change, node);
		break;
	case NODE_LABEL:
		task_state_label_changed(step, change, node);
		break;
	case NODE_KEY:
		task_state_key_changed(step, change);
		break;
	case NODE_HOOK:
		hook_record_changed(step, change, node);
		break;
	case NODE_JOB:
	case NODE_JOB_DATA:
	case NODE_MARK:
		job_check_change(step, change, node);
		break;
	case NODE_INBOX_TASK:
	case NODE_MOVED_TASK:
		inbox_changed(step, change, node);
		break;
	case NODE_SCHEDULE:
		session_record_name(step, change);
		schedule_changed(step, change, node);
		break;
	case NODE_CURSOR:
		schedule_changed(step, change, node);
		break;
	case NODE_QUEUE:
	case NODE_CLASS:
	case NODE_SEGMENT:
	case NODE_BATCH:
	case NODE_DONE_SEG:
		queue_changed(step, change, node);
		break;
	default:
		break;
	}
}

static void
check_child_count(struct step *step, const struct change *change, const struct node *node)
{
	const char *slash = strrchr(change->path, '/');
	char parent[PATH_BUFFER];

	if (node->kind == NODE_INBOX_TASK || !slash || slash - change->path >= PATH_BUFFER)
		return;
	memcpy(parent, change->path, (size_t)(slash - change->path));
	parent[slash - change->path] = '\0';
	if (tree_children(step->audit->tree, parent) == CHILDREN_MAX + 1)
		finding_fault(step, "I20", "%s has more than %d children", parent, CHILDREN_MAX);
}

static void
process_changes(struct step *step)
{
	struct audit *audit = step->audit;
	const struct txn *txn = step->txn;

	pins_check(step);
	if (!parse_paths(step))
		return;
	audit->totals.ours++;
	step->session = session_get(audit, txn->session);
	step->session->last_ms = txn->wall_ms;
	if (txn->kind == TXN_REFUSED)
		return;
	find_actor(step);
	range_expand(step);
	for (step->at = 0; step->at < step->txn->count; step->at++)
		if (step->txn->changes[step->at].kind <= CHANGE_SET)
			audit_change(step, &step->txn->changes[step->at], &step->nodes[step->at]);
	step->at = 0;
	range_check(step, txn, audit->nodes);
}

/* ---- gap detection ---- */

static void
audit_begin(struct audit *audit, bool whole)
{
	audit->tree = tree_new(whole);
	audit->totals.whole = whole;
}

static void
audit_forget(struct audit *audit)
{
	audit_tree_free(audit->tree);
	candidate_forget_all(audit);
	worker_forget_all(audit);
	task_state_forget_all(audit);
	job_forget_all(audit);
	range_forget_all(audit);
	order_forget_all(audit);
	inbox_forget_all(audit);
	schedule_invalidate_all(audit);
	queue_forget_all(audit);
	pins_forget_all(audit);
	audit->last_leader = 0;
}

bool
audit_can_decide(const struct audit *audit, const struct txn *txn)
{
	return txn->has_digest && txn->kind != TXN_REFUSED && audit->tree->whole &&
	    (txn->kind != TXN_CLOSE || txn->lists_ephemerals);
}

/*
 * Returns true if the digest of this transaction must be verified before the rules run, because it is the first usable
 * digest of the log or of an epoch.
 */
static bool
needs_digest_check(const struct audit *audit, const struct txn *txn)
{
	return audit_can_decide(audit, txn) && (audit->tree->digests == 0 || txn->zxid >> 32 != audit->verified_epoch);
}

/*
 * Zxids cannot show whether transactions are missing before the log or at the end of the previous epoch, but the digest
 * can. Therefore apply the transaction to the tree first, and discard the earlier state if the digest differs.
 */
static void
begin_epoch(struct step *step)
{
	struct audit *audit = step->audit;
	const struct audit_totals totals = audit->totals;
	const int findings = audit->finding_count;
	const int64_t digests = audit->tree->digests;

	audit_tree_apply(audit->tree, step->txn, on_contradiction, step);
	audit->wrong_tree = false;
	if (audit->tree->whole) {
		audit->committed_zxid = audit->changed_zxid;
		return;
	}
	finding_drop(audit, findings);
	audit->totals = totals;
	if (digests > 0) {
		audit_gap(audit,
		    "the end of an epoch is missing: the replayed tree does not match the server's digest");
	} else {
		audit_forget(audit);
		audit_begin(audit, false);
	}
	audit->totals.known_from_zxid = step->txn->zxid;
	audit_tree_apply(audit->tree, step->txn, on_contradiction, step);
}

/*
 * The zxid counter restarts with each epoch, so it cannot show whether the end of the previous epoch is missing.
 * Without other evidence, mark the log as suspect: a later contradiction then counts as proof of a gap, not as a
 * violation.
 */
static void
note_possible_gap(struct audit *audit, const struct txn *txn)
{
	const bool joins = txn->zxid >> 32 == audit->now_zxid >> 32 || txn->zxid == audit->joined_zxid ||
	    (txn->kind == TXN_OPEN && txn->has_digest && txn->digest == audit->digest);

	if (audit->now_zxid && !joins && !(audit->tree->whole && audit->tree->digests > 0))
		audit->doubted = true;
}

/*
 * Handles a digest mismatch. If no digest has matched yet, the tree was simply not empty when the log began. Otherwise,
 * transactions are missing or were never committed.
 */
static void
handle_digest_mismatch(struct audit *audit)
{
	if (!audit->wrong_tree) {
		audit->totals.whole = false;
		return;
	}
	audit->wrong_tree = false;
	audit_gap(audit,
	    "the replayed tree does not match the server's digest: transactions are missing, or were never "
	    "committed");
}

/* ---- transaction processing ---- */

void
audit_process(struct audit *audit, const struct txn *txn)
{
	struct step step = { .audit = audit, .txn = txn };

	record_forget(audit);
	audit->totals.txns++;
	note_possible_gap(audit, txn);
	if (txn->zxid >> 32 != audit->now_zxid >> 32 || txn->wall_ms < audit->now_ms - CLOCK_GRACE_MS)
		audit->clock_zxid = txn->zxid;
	audit->now_zxid = txn->zxid;
	audit->now_ms = txn->wall_ms;
	if (txn->wall_ms > audit->highest_ms)
		audit->highest_ms = txn->wall_ms;
	if (!audit->totals.known_from_zxid)
		audit->totals.known_from_zxid = txn->zxid;
	if (txn->kind == TXN_REFUSED) {
		count_refused(&step);
		return;
	}
	const bool first = needs_digest_check(audit, txn);
	if (first)
		begin_epoch(&step);
	if (audit_can_decide(audit, txn))
		audit->verified_epoch = txn->zxid >> 32;
	if (txn->has_digest && txn->digest != audit->digest) {
		audit->digest = txn->digest;
		audit->changed_zxid = txn->zxid;
	}
	session_check_open(&step);
	if (txn->kind == TXN_OPEN)
		session_opens(&step);
	else if (txn->kind == TXN_CLOSE)
		handle_session_close(&step);
	else
		process_changes(&step);
	bool whole = audit->tree->whole;
	if (!first)
		audit_tree_apply(audit->tree, txn, on_contradiction, &step);
	if (whole && !audit->tree->whole) {
		handle_digest_mismatch(audit);
		return;
	}
	for (int i = 0; step.nodes && i < txn->count; i++)
		if (txn->changes[i].kind == CHANGE_CREATE && audit->nodes[i].kind != NODE_KINDS)
			check_child_count(&step, &txn->changes[i], &audit->nodes[i]);
	if (step.session) {
		queue_check(&step);
		job_check(&step);
		task_state_check(&step);
		order_pause(&step);
		task_state_forget_ended(&step);
	}
	if (audit->refuted) { /* discard all state from before the gap */
		audit->refuted = false;
		audit_gap(audit, MISSING);
	}
}

/* ---- setup and verdict ---- */

struct audit *
audit_new(const struct audit_options *options)
{
	struct audit *audit = xcalloc(1, sizeof *audit);

	audit->options = *options;
	audit_begin(audit, options->whole);
	return audit;
}

void
audit_free(struct audit *audit)
{
	if (!audit)
		return;
	audit_forget(audit);
	session_free_all(audit);
	schedule_free_all(audit);
	finding_drop(audit, 0);
	free(audit->findings);
	ledger_free(audit);
	client_log_free(audit);
	free(audit->nodes);
	record_forget(audit);
	range_free(audit);
	free(audit);
}

void
audit_gap(struct audit *audit, const char *why)
{
	audit->totals.gaps++;
	audit->doubted = false;
	audit->totals.whole = false;
	audit->why_unknown = why;
	audit->totals.digests += audit->tree->digests;
	audit_forget(audit);
	audit_begin(audit, false);
	audit->totals.known_from_zxid = 0;
}

void
audit_cut(struct audit *audit, const char *why)
{
	audit->why_unknown = why;
	audit->cut = true;
	audit->options.drained = false;
}

void
audit_end(struct audit *audit)
{
	audit->totals.digests += audit->tree->digests;
	task_state_end(audit);
	audit_inbox_end(audit);
	if (audit->cut)
		return;
	if (audit->lowest && session_get(audit, audit->lowest->owner)->leads_from_ms <= audit->now_ms - LEFT_GRACE_MS) {
		job_end(audit);
		queue_end(audit);
		claim_end(audit);
	}
	worker_end(audit);
	order_end(audit);
	ledger_end(audit);
	client_log_end(audit);
	if (audit->refuted)
		audit->why_unknown = MISSING;
}

const char *
audit_verdict_word(enum verdict verdict)
{
	static const char *const words[] = { "valid", "invalid", "unknown", "server" };

	return words[verdict];
}

enum verdict
audit_verdict(const struct audit *audit)
{
	/* A server error takes precedence, because it may have caused all other violations. */
	if (audit->totals.server_faults)
		return VERDICT_SERVER;
	if (audit->totals.faults)
		return VERDICT_INVALID;
	return audit_why_unknown(audit) ? VERDICT_UNKNOWN : VERDICT_VALID;
}

const char *
audit_why_unknown(const struct audit *audit)
{
	const struct audit_totals *totals = &audit->totals;

	if (audit->why_unknown)
		return audit->why_unknown;
	if (!totals->ours)
		return "nothing was changed below the root znode; check --root";
	return totals->accepted + totals->preexisting == 0 ? "the log contains no tasks" : NULL;
}
