/* SPDX-License-Identifier: Apache-2.0 */
/*
 * predecessor.c: removes earlier candidates for which a standby need not wait: those of dead processes on this host,
 * persistent znodes that no dispatcher created, and a leader that hangs or cannot read the tree.
 *
 * The session of a dead process lasts until its timeout, so a restarted dispatcher deletes the candidate znode instead
 * of waiting. Pending transactions of the removed dispatcher fail from then on, like those of any deposed leader.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "core/leader/election.h"
#include "core/util/alloc.h"

#define INDEX_BITS 4
#define HEARTBEATS_MISSED 4
/*
 * Grace period for a leader that cannot complete its takeover. It may recover by deleting an empty, unreadable znode.
 */
#define STUCK_MS 5000
_Static_assert(SUSPECTS_MAX <= 1 << INDEX_BITS, "the index of a suspect must fit into the argument of its probe");

void
predecessor_forget(struct dispatcher *d)
{
	for (int i = 0; i < d->suspect_count; i++)
		free(d->suspects[i]);
	d->suspect_count = 0;
}

static void
remove_candidate(struct dispatcher *d, const char *name, int32_t version)
{
	assert(d->candidacy == CANDIDACY_STANDBY);
	assert(strcmp(name, d->own_candidate) != 0);

	struct zk_request *multi =
	    plan_multi(d->plan, "remove-candidate", TAG(TAG_ELECTION, d->election_turn), ELECTION_REMOVE);

	add_delete(d->plan, multi, node_of_text(NODE_CANDIDATE, "", 0, name), version);
}

/*
 * Returns whether the leader has missed too many heartbeats, although its session is alive. reply is a read of the
 * leader's candidate, which happens at least every PERMISSION_POLL_MS. Longer gaps between reads are not counted:
 * either the servers were down, so that the leader could not write, or this machine was suspended. An import, which
 * holds the leadership without heartbeats, is exempt. The timeout grows with this dispatcher's position in the
 * election, because the candidates before it may hang too.
 */
static bool
leader_hangs(struct dispatcher *d, const struct zk_reply *reply)
{
	const int64_t since_ms = d->now_ms - d->heartbeat_checked_ms;

	assert(reply->rc == RC_OK);
	assert(d->lower > 0);
	d->heartbeat_checked_ms = d->now_ms;
	if (reply->stat.mzxid != d->heartbeat_mzxid || (!reply->bad && reply->record.candidate.importing)) {
		d->heartbeat_mzxid = reply->stat.mzxid;
		d->silent_ms = 0;
	} else {
		d->silent_ms += since_ms < 2 * PERMISSION_POLL_MS ? since_ms : 0;
	}
	return d->silent_ms >= (int64_t)d->lower * HEARTBEATS_MISSED * HEARTBEAT_MS;
}

/*
 * If the leader has been unable to assign any task for STUCK_MS because it may not read a znode, returns the name of
 * that znode; otherwise NULL. The leader is then removed, because this dispatcher may have access keys that work. If no
 * dispatcher does, they take turns as leader, which is harmless.
 */
static const char *
leader_stuck_reason(struct dispatcher *d, const struct zk_reply *reply)
{
	const struct rec_candidate *leader = &reply->record.candidate;
	const char *what = NULL;

	assert(reply->rc == RC_OK);
	assert(d->lower > 0);
	for (int i = 0; !reply->bad && i < leader->known_count; i++)
		if (leader->known[i].kind == KNOWN_UNREADABLE && strcmp(leader->known[i].subject, UNREADABLE_ALL) == 0)
			what = leader->known[i].text;
	if (!what || d->stuck_czxid != reply->stat.czxid)
		d->stuck_ms = d->now_ms;
	d->stuck_czxid = what ? reply->stat.czxid : 0;
	return d->now_ms - d->stuck_ms >= (int64_t)d->lower * STUCK_MS ? what : NULL;
}

void
predecessor_seen(struct dispatcher *d, const struct zk_reply *reply)
{
	const struct rec_candidate *other = &reply->record.candidate;

	assert(d->suspect_count <= SUSPECTS_MAX);
	if (d->predecessor_new && reply->rc == RC_OK && d->candidacy == CANDIDACY_STANDBY && reply->node.text &&
	    !strcmp(reply->node.text, d->predecessor)) {
		const bool known = !reply->bad && other->name && other->host;

		d->predecessor_new = false;
		plan_note(d->plan, NOTE_INFO, "dispatcher %s: on standby behind %s%s%s", d->name,
		    known ? other->name : d->predecessor, known ? " on " : "", known ? other->host : "");
	}
	const bool leads = reply->rc == RC_OK && d->candidacy == CANDIDACY_STANDBY && reply->node.text &&
	    !strcmp(reply->node.text, d->first);
	const char *unreadable = leads ? leader_stuck_reason(d, reply) : NULL;
	if (unreadable) {
		plan_note(d->plan, NOTE_ERROR,
		    "dispatcher %s: removing the leader %s, which assigns no tasks because it is not allowed to "
		    "read %s",
		    d->name, other->name ? other->name : d->first, unreadable);
		remove_candidate(d, reply->node.text, reply->stat.version);
		return;
	}
	if (leads && leader_hangs(d, reply)) {
		plan_note(d->plan, NOTE_ERROR,
		    "dispatcher %s: removing the leader %s, which has sent no heartbeat for %d s although its "
		    "session is alive",
		    d->name, other->name ? other->name : d->first, (int)(d->silent_ms / 1000));
		/* the delete fails if a heartbeat has arrived since */
		remove_candidate(d, reply->node.text, reply->stat.version);
		return;
	}
	/*
	 * A persistent znode (owner 0) or a container (INT64_MIN) never expires, so it would block the election
	 * forever.
	 */
	if (reply->rc == RC_OK && (reply->stat.owner == 0 || reply->stat.owner == INT64_MIN) &&
	    d->candidacy == CANDIDACY_STANDBY && reply->node.text) {
		plan_note(d->plan, NOTE_WARNING,
		    "dispatcher %s: removing candidate %s, which is not ephemeral and so does not belong to a "
		    "dispatcher",
		    d->name, reply->node.text);
		remove_candidate(d, reply->node.text, ANY_VERSION);
		return;
	}
	if (reply->rc != RC_OK || reply->bad || reply->record.kind != REC_CANDIDATE ||
	    d->candidacy != CANDIDACY_STANDBY || !d->boot || !other->host || !other->boot ||
	    strcmp(other->host, d->host) || strcmp(other->boot, d->boot) || other->pid <= 0 ||
	    d->suspect_count == SUSPECTS_MAX)
		return;
	if (other->pid == d->pid && other->start == d->start) {
		/* This process created the candidate in a session that ended before the reply arrived. */
		remove_candidate(d, reply->node.text, ANY_VERSION);
		return;
	}
	struct effect *effect = plan_effect(d->plan, FX_PROBE);
	effect->probe.arg = (uint64_t)d->election_turn << INDEX_BITS | (uint64_t)d->suspect_count;
	effect->probe.process = (struct process_id){ arena_string(&d->plan->arena, other->host),
		arena_string(&d->plan->arena, other->boot), other->pid, other->start };
	d->suspects[d->suspect_count++] = xstrdup(reply->node.text);
}

void
predecessor_probed(struct dispatcher *d, uint64_t arg, bool dead)
{
	uint64_t index = arg & ((1 << INDEX_BITS) - 1);

	if (!dead || d->candidacy != CANDIDACY_STANDBY || arg >> INDEX_BITS != d->election_turn ||
	    index >= (uint64_t)d->suspect_count)
		return;
	plan_note(d->plan, NOTE_INFO, "dispatcher %s: removing candidate %s, whose process has exited", d->name,
	    d->suspects[index]);
	remove_candidate(d, d->suspects[index], ANY_VERSION);
}
