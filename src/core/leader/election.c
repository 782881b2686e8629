/* SPDX-License-Identifier: Apache-2.0 */
/*
 * election.c: leader election with ephemeral sequential znodes. The candidate with the lowest sequence number leads,
 * and each of the others watches only its immediate predecessor.
 *
 *     NONE -> BOOT -> CREATE -> OWN -> RANK -> STANDBY | LEADING
 *                       |  unknown      ^         |
 *                       +--> FIND ------+---------+  predecessor gone
 */
#include "core/leader/election.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/leader/txn.h"
#include "core/tree/read.h"
#include "core/util/alloc.h"

#define DENIED_BACKOFF_MAX_MS 40000 /* the cap of the exponential backoff after a permission error */

static uint32_t
make_tag(const struct dispatcher *d)
{
	return TAG(TAG_ELECTION, d->election_turn);
}

static void
set_phase(struct dispatcher *d, enum candidacy candidacy)
{
	d->candidacy = candidacy;
	predecessor_forget(d);
	d->election_turn = (d->election_turn + 1) & GENERATION_MASK;
}

static struct node
candidate_node(const char *name)
{
	return node_of_text(NODE_CANDIDATE, "", 0, name);
}

static void
replace_string(char **where, const char *name)
{
	free(*where);
	*where = xstrdup(name);
}

/*
 * Remembers this dispatcher's candidate znode for deletion, because the client has given up its session. The servers
 * may keep the session and its candidate until the timeout, and other candidates should not have to wait for that.
 */
static void
retire_candidate(struct dispatcher *d)
{
	if (!d->own_candidate)
		return;
	free(d->former);
	d->former = d->own_candidate;
	d->own_candidate = NULL;
}

static void
forget_former(struct dispatcher *d)
{
	free(d->former);
	d->former = NULL;
}

static void
register_later(struct dispatcher *d)
{
	set_phase(d, CANDIDACY_RETRY);
	d->election_retry_ms = d->now_ms + RETRY_PAUSE_MS + (int64_t)rng_below(&d->rng, RETRY_PAUSE_MS);
}

/*
 * Recreates the tree after a delay. The candidates znode was deleted, and an immediate retry could loop if that happens
 * again.
 */
static void
bootstrap_later(struct dispatcher *d)
{
	d->booted = false;
	register_later(d);
}

/*
 * Creates this dispatcher's candidate znode.
 *
 * d->former is the candidate of an earlier session, or of a killed process that this one replaces. The same transaction
 * deletes it, so that at most one of the two exists. Pending transactions of the old session fail from then on, because
 * every transaction of a leader checks its candidate. The failure cases are:
 *
 *     - The reply is lost. find_own_candidate() looks for the new candidate. If that is missing, the former one still
 *       exists, and the transaction is repeated.
 *     - The reply and the session are lost, so the new candidate's name is never known. predecessor.c recognizes it by
 *       its record.
 *     - The former candidate is already gone, or cannot be deleted. The transaction is repeated without the delete.
 */
static void
register_candidate(struct dispatcher *d)
{
	struct record record = { .kind = REC_CANDIDATE };
	char text[UUID_LEN + sizeof "-n_"];

	assert(!d->tree->worker_list); /* this dispatcher is not the leader */
	set_phase(d, CANDIDACY_CREATE);
	snprintf(text, sizeof text, "%s-n_", d->uuid);
	record.candidate = candidate_record_own(d);
	struct zk_request *multi = plan_multi(d->plan, "stand", make_tag(d), ELECTION_CREATE);
	if (d->former)
		add_delete(d->plan, multi, candidate_node(d->former), ANY_VERSION);
	add_create(d->plan, multi, candidate_node(text), CREATE_EPHEMERAL | CREATE_SEQUENCE, &record);
}

static void
find_own_candidate(struct dispatcher *d)
{
	assert(!d->tree->worker_list);
	set_phase(d, CANDIDACY_FIND);
	plan_sync(d->plan, make_tag(d), 0, node_plain(NODE_CANDIDATES));
	plan_list(d->plan, make_tag(d), ELECTION_FIND, node_plain(NODE_CANDIDATES), false);
}

static void
read_own_candidate(struct dispatcher *d)
{
	assert(d->own_candidate);
	set_phase(d, CANDIDACY_OWN);
	plan_get(d->plan, make_tag(d), ELECTION_OWN, txn_own_node(d), REC_CANDIDATE, false);
}

static void
adopt_candidate(struct dispatcher *d, const char *name)
{
	assert(d->candidacy == CANDIDACY_CREATE || d->candidacy == CANDIDACY_FIND);
	assert(name);
	forget_former(d);
	replace_string(&d->own_candidate, name);
	struct effect *effect = plan_effect(d->plan, FX_CANDIDATE);
	effect->candidate = arena_string(&d->plan->arena, name);
	read_own_candidate(d);
}

static void
rank_candidates(struct dispatcher *d)
{
	assert(d->candidacy == CANDIDACY_OWN || d->candidacy == CANDIDACY_RANK || d->candidacy == CANDIDACY_STANDBY);
	assert(d->own_candidate);
	set_phase(d, CANDIDACY_RANK);
	plan_list(d->plan, make_tag(d), ELECTION_RANK, node_plain(NODE_CANDIDATES), false);
}

static int64_t
suffix(const char *name)
{
	const char *digits = strrchr(name, '_');

	return digits ? strtoll(digits + 1, NULL, 10) : INT64_MAX;
}

static bool
has_own_uuid(const struct dispatcher *d, const char *name)
{
	size_t len = strlen(d->uuid);

	return len && !strncmp(name, d->uuid, len) && name[len] == '-';
}

/* Returns the name of the lowest listed candidate that has this session's UUID, or NULL. */
static const char *
lowest_own(const struct dispatcher *d, const struct zk_reply *reply)
{
	const char *lowest = NULL;

	for (int i = 0; i < reply->child_count; i++) {
		const struct node *child = &reply->children[i];

		if (child->kind == NODE_CANDIDATE && has_own_uuid(d, child->text) &&
		    (!lowest || suffix(child->text) < suffix(lowest)))
			lowest = child->text;
	}
	return lowest;
}

static void
on_created(struct dispatcher *d, const struct zk_reply *reply)
{
	assert(d->candidacy == CANDIDACY_CREATE);
	if (reply->rc == RC_OK && reply->result_count > 0) {
		adopt_candidate(d, reply->results[reply->result_count - 1].created.text);
	} else if (multi_outcome(reply) == MULTI_REFUSED && reply->refused.op == OP_DELETE) {
		forget_former(d);
		register_candidate(d);
	} else if (multi_outcome(reply) == MULTI_UNKNOWN) {
		d->candidacy = CANDIDACY_FIND;
		if (d->tree->connected)
			find_own_candidate(d);
	} else if (reply->rc == RC_NONODE) {
		bootstrap_later(d);
	} else {
		if (reply->rc != RC_NOTSENT)
			plan_note(d->plan, NOTE_ERROR, "dispatcher %s: cannot join the leader election: %s", d->name,
			    rc_word(reply->rc));
		register_later(d);
	}
}

static void
on_found(struct dispatcher *d, const struct zk_reply *reply)
{
	const char *own = reply->rc == RC_OK ? lowest_own(d, reply) : NULL;

	assert(d->candidacy == CANDIDACY_FIND);
	if (reply->rc == RC_NONODE) {
		bootstrap_later(d);
	} else if (reply->rc != RC_OK) {
		register_later(d);
	} else if (!own) {
		register_candidate(d);
	} else {
		replace_string(&d->find_name, own);
		plan_exists(d->plan, make_tag(d), ELECTION_OWNER, candidate_node(own), false);
	}
}

static void
on_owner_read(struct dispatcher *d, const struct zk_reply *reply)
{
	assert(d->candidacy == CANDIDACY_FIND && d->find_name);
	if (reply->rc == RC_OK && reply->stat.owner == d->session_id) {
		adopt_candidate(d, d->find_name);
	} else if (reply->rc == RC_OK || reply->rc == RC_NONODE) {
		register_candidate(d);
	} else {
		register_later(d);
	}
}

static void
on_own_read(struct dispatcher *d, const struct zk_reply *reply)
{
	assert(d->candidacy == CANDIDACY_OWN && d->own_candidate);
	if (reply->rc == RC_OK && reply->stat.owner == d->session_id) {
		d->candidate_ctime_ms = reply->stat.ctime_ms;
		restore_check_note_own(&d->restore, reply->node, &reply->stat);
		rank_candidates(d);
	} else if (reply->rc == RC_OK) {
		register_candidate(d);
	} else {
		register_later(d); /* the new candidate was deleted at once; wait, because that may happen again */
	}
}

static void
become_leader(struct dispatcher *d)
{
	assert(d->candidacy == CANDIDACY_RANK || d->candidacy == CANDIDACY_STANDBY);
	assert(d->own_candidate);
	assert(!d->deposed);
	set_phase(d, CANDIDACY_LEADING);
	d->elections_won_total++;
	d->tree->claim_base = (uint64_t)suffix(d->own_candidate) * CLAIMS_PER_LEADER;
	plan_note(d->plan, d->refused_logged ? NOTE_DEBUG : NOTICE, "dispatcher %s: elected leader", d->name);
	leader_start(d);
}

/*
 * Reads all earlier candidates, to detect dead and invalid ones. Only the immediate predecessor, 'before', is watched.
 */
static void
read_predecessors(struct dispatcher *d, const struct zk_reply *reply, const char *before)
{
	assert(d->candidacy == CANDIDACY_STANDBY && d->lower > 0);
	for (int i = 0; i < reply->child_count; i++) {
		const struct node *child = &reply->children[i];

		if (child->kind == NODE_CANDIDATE && child->text != before &&
		    suffix(child->text) < suffix(d->own_candidate))
			plan_get(d->plan, make_tag(d), ELECTION_LOWER, candidate_node(child->text), REC_CANDIDATE,
			    false);
	}
	plan_get(d->plan, make_tag(d), ELECTION_PREDECESSOR, candidate_node(before), REC_CANDIDATE, true);
}

static void
on_ranked(struct dispatcher *d, const struct zk_reply *reply)
{
	const char *before = NULL, *first = NULL;
	bool there = false;
	int lower = 0;

	assert(d->candidacy == CANDIDACY_RANK || d->candidacy == CANDIDACY_STANDBY);
	assert(d->own_candidate);
	if (reply->rc == RC_NONODE) {
		bootstrap_later(d);
		return;
	}
	if (reply->rc != RC_OK) {
		register_later(d);
		return;
	}
	for (int i = 0; i < reply->child_count; i++) {
		const struct node *child = &reply->children[i];

		if (child->kind != NODE_CANDIDATE)
			continue;
		lower += suffix(child->text) < suffix(d->own_candidate);
		if (!first || suffix(child->text) < suffix(first))
			first = child->text;
		if (!strcmp(child->text, d->own_candidate))
			there = true;
		else if (suffix(child->text) < suffix(d->own_candidate) &&
		    (!before || suffix(child->text) > suffix(before)))
			before = child->text;
	}
	const char *own = lowest_own(d, reply);
	if (!there)
		register_candidate(d);
	else if (own && strcmp(own, d->own_candidate))
		find_own_candidate(d); /* an earlier candidate is ours too; do not wait behind it */
	else if (!before)
		become_leader(d);
	else {
		bool changed = !d->predecessor || strcmp(d->predecessor, before) != 0;

		replace_string(&d->predecessor, before);
		replace_string(&d->first, first);
		d->lower = lower;
		set_phase(d, CANDIDACY_STANDBY);
		d->next_check_ms = d->now_ms + PERMISSION_POLL_MS;
		/* the new predecessor is logged once its record, which has its name, has been read */
		d->predecessor_new = d->predecessor_new || changed;
		read_predecessors(d, reply, before);
	}
}

/* ---- leaving the election ---- */

static void
election_leave(struct dispatcher *d)
{
	const char *led = d->candidacy == CANDIDACY_LEADING ? "lost leadership" : "cannot become leader";

	assert(d->tree->abandon_reason);
	if (!d->tree->refused)
		plan_note(d->plan, NOTE_WARNING, "dispatcher %s: %s: %s", d->name, led, d->tree->abandon_reason);
	else if (!d->refused_logged)
		plan_note(d->plan, NOTE_DENIED,
		    "dispatcher %s: %s: not allowed to %s; retrying at intervals of up to %d s", d->name, led,
		    d->tree->abandon_reason, DENIED_BACKOFF_MAX_MS / 1000);
	if (!d->tree->refused)
		d->refused_ms = 0;
	else if (!d->refused_logged)
		d->refused_ms = PERMISSION_POLL_MS;
	else
		d->refused_ms = d->refused_ms * 2 < DENIED_BACKOFF_MAX_MS ? d->refused_ms * 2 : DENIED_BACKOFF_MAX_MS;
	d->refused_logged |= d->tree->refused;
	if (d->candidacy == CANDIDACY_LEADING) {
		d->elections_lost_total++;
		leader_stop(d);
	}
	set_phase(d, CANDIDACY_NONE);
	retire_candidate(d);
	d->election_retry_ms = d->now_ms + d->refused_ms;
	d->tree->abandon_reason = NULL;
	d->tree->refused = false;
	plan_effect(d->plan, FX_NEW_SESSION);
}

void
election_reply(struct dispatcher *d, const struct zk_reply *reply)
{
	bool retry = reply->rc == RC_UNKNOWN || reply->rc == RC_NOTSENT;
	bool about_other_candidate = reply->arg == ELECTION_PREDECESSOR || reply->arg == ELECTION_LOWER ||
	    reply_refused(reply, OP_DELETE, NODE_CANDIDATE, RC_NOAUTH);

	if (reply->arg > 0 && reply->arg < ELECTION_CREATE) {
		if (bootstrap_reply(d, reply))
			election_connected(d, true);
		return;
	}
	if (reply->kind == REQ_SYNC || (retry && reply->arg != ELECTION_CREATE && !d->tree->connected))
		return; /* the request is repeated after the reconnection */
	if (reply->rc == RC_NOAUTH && !about_other_candidate) {
		read_denied(d->tree, "take part in the election");
		return;
	}
	switch ((enum election_request)reply->arg) {
	case ELECTION_CREATE:
		on_created(d, reply);
		break;
	case ELECTION_FIND:
		on_found(d, reply);
		break;
	case ELECTION_OWNER:
		on_owner_read(d, reply);
		break;
	case ELECTION_OWN:
		on_own_read(d, reply);
		break;
	case ELECTION_RANK:
		on_ranked(d, reply);
		break;
	case ELECTION_PREDECESSOR:
		if (reply->rc == RC_OK)
			predecessor_seen(d, reply);
		/* an unreadable predecessor cannot be watched, so election_tick() polls */
		else if (reply->rc != RC_NOAUTH)
			rank_candidates(d);
		break;
	case ELECTION_LOWER:
		predecessor_seen(d, reply);
		break;
	case ELECTION_REMOVE:
		if (reply->rc == RC_OK)
			rank_candidates(d);
		else if (reply->rc == RC_NOTEMPTY || reply->rc == RC_NOAUTH)
			plan_note(d->plan, NOTE_ERROR,
			    "dispatcher %s: cannot remove an earlier candidate znode: %s; waiting for an "
			    "operator to delete it",
			    d->name, rc_word(reply->rc));
		break;
	}
}

static void
step_down(struct dispatcher *d)
{
	assert(d->candidacy == CANDIDACY_LEADING);
	plan_note(d->plan, NOTE_WARNING, "dispatcher %s: lost leadership: its candidate znode was deleted", d->name);
	d->elections_lost_total++;
	d->deposed = false;
	leader_stop(d);
	if (d->tree->connected)
		find_own_candidate(d);
	else
		set_phase(d, CANDIDACY_FIND);
}

void
election_connected(struct dispatcher *d, bool fresh)
{
	if (fresh) {
		if (d->candidacy == CANDIDACY_LEADING)
			leader_stop(d);
		retire_candidate(d);
		if (d->now_ms < d->election_retry_ms)
			set_phase(d, CANDIDACY_RETRY);
		else if (d->booted)
			register_candidate(d);
		else
			bootstrap_start(d);
		return;
	}
	switch (d->candidacy) {
	case CANDIDACY_NONE:
	case CANDIDACY_BOOT:
		bootstrap_start(d);
		break;
	case CANDIDACY_CREATE:
	case CANDIDACY_FIND:
		find_own_candidate(d);
		break;
	case CANDIDACY_OWN:
		read_own_candidate(d);
		break;
	case CANDIDACY_RANK:
	case CANDIDACY_STANDBY:
		rank_candidates(d);
		break;
	case CANDIDACY_LEADING:
		tree_reconnected(d->tree);
		break;
	case CANDIDACY_RETRY:
		break;
	}
}

void
election_lost(struct dispatcher *d)
{
	if (d->candidacy == CANDIDACY_LEADING) {
		plan_note(d->plan, NOTE_WARNING, "dispatcher %s: lost leadership: session expired", d->name);
		d->elections_lost_total++;
		leader_stop(d);
	}
	set_phase(d, CANDIDACY_NONE);
	retire_candidate(d);
}

void
election_watch(struct dispatcher *d, const struct node *node)
{
	if (d->candidacy == CANDIDACY_STANDBY && node->kind == NODE_CANDIDATE && d->predecessor && node->text &&
	    !strcmp(node->text, d->predecessor) && d->tree->connected)
		rank_candidates(d);
}

void
election_tick(struct dispatcher *d)
{
	if (d->tree->abandon_reason)
		election_leave(d);
	else if (d->deposed)
		step_down(d);
	if (d->candidacy == CANDIDACY_STANDBY && d->tree->connected) {
		plan_wake(d->plan, d->next_check_ms);
		if (d->now_ms >= d->next_check_ms) {
			d->next_check_ms = d->now_ms + PERMISSION_POLL_MS;
			plan_list(d->plan, make_tag(d), ELECTION_RANK, node_plain(NODE_CANDIDATES), false);
		}
	}
	if (d->candidacy != CANDIDACY_RETRY)
		return;
	if (d->now_ms < d->election_retry_ms || !d->tree->connected)
		plan_wake(d->plan, d->tree->connected ? d->election_retry_ms : NEVER);
	else if (d->booted)
		find_own_candidate(d); /* a candidate of this session may exist despite the error */
	else
		bootstrap_start(d);
}
