/* SPDX-License-Identifier: Apache-2.0 */
/*
 * predecessor.c: candidates of this host whose processes are provably dead. Their sessions live on until they time
 * out; a dispatcher that is started again takes their znodes away instead of waiting behind them. What such a process
 * still had under way is refused from then on, like the writes of any deposed leader.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "core/leader/election.h"
#include "core/util/alloc.h"

#define INDEX_BITS 4
#define SIGNS_MISSED 4
/* a leader that cannot begin may mend that itself: it deletes an empty folder that it may not read */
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
	assert(d->standing == STAND_BEHIND);
	assert(strcmp(name, d->mine) != 0);

	struct zk_request *multi =
	    plan_multi(d->plan, "remove-candidate", TAG(TAG_ELECTION, d->election_turn), ASK_REMOVE);

	add_delete(d->plan, multi, node_of_text(NODE_CANDIDATE, "", 0, name), version);
}

/*
 * The leader, whose session lives. Its record is read at least every ten seconds. Time in which it was not read does
 * not count: then there were no servers, and the leader could not write, or this machine was suspended. An import gives
 * no signs. Who stands further back waits longer: those before it may hang, too.
 */
static bool
leader_hangs(struct dispatcher *d, const struct zk_reply *reply)
{
	const int64_t since_ms = d->now_ms - d->sign_looked_ms;

	assert(reply->rc == RC_OK);
	assert(d->lower > 0);
	d->sign_looked_ms = d->now_ms;
	if (reply->stat.mzxid != d->sign_mzxid || (!reply->bad && reply->record.candidate.importing)) {
		d->sign_mzxid = reply->stat.mzxid;
		d->silent_ms = 0;
	} else {
		d->silent_ms += since_ms < 2 * RIGHTS_MS ? since_ms : 0;
	}
	return d->silent_ms >= (int64_t)d->lower * SIGNS_MISSED * SIGN_OF_LIFE_MS;
}

/*
 * What the leader may not read, if that has kept it from assigning anything for a while: we may have other keys. If
 * nobody has, the dispatchers take turns, which does no harm.
 */
static const char *
leader_stuck_reason(struct dispatcher *d, const struct zk_reply *reply)
{
	const struct rec_candidate *leader = &reply->record.candidate;
	const char *what = NULL;

	assert(reply->rc == RC_OK);
	assert(d->lower > 0);
	for (int i = 0; !reply->bad && i < leader->known_count; i++)
		if (leader->known[i].as == KNOWN_UNREADABLE && strcmp(leader->known[i].of, UNREADABLE_ALL) == 0)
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
	if (d->before_new && reply->rc == RC_OK && d->standing == STAND_BEHIND && reply->node.text &&
	    !strcmp(reply->node.text, d->before)) {
		const bool known = !reply->bad && other->name && other->host;

		d->before_new = false;
		plan_note(d->plan, NOTE_INFO, "dispatcher %s: stands by behind %s%s%s", d->name,
		    known ? other->name : d->before, known ? " on " : "", known ? other->host : "");
	}
	const bool leads = reply->rc == RC_OK && d->standing == STAND_BEHIND && reply->node.text &&
	    !strcmp(reply->node.text, d->first);
	const char *unreadable = leads ? leader_stuck_reason(d, reply) : NULL;
	if (unreadable) {
		plan_note(d->plan, NOTE_ERROR,
		    "dispatcher %s: removes the leader %s, which assigns nothing as it may not read %s", d->name,
		    other->name ? other->name : d->first, unreadable);
		remove_candidate(d, reply->node.text, reply->stat.version);
		return;
	}
	if (leads && leader_hangs(d, reply)) {
		plan_note(d->plan, NOTE_ERROR,
		    "dispatcher %s: removes the leader %s, which has given no sign of life for %d s though its "
		    "session lives",
		    d->name, other->name ? other->name : d->first, (int)(d->silent_ms / 1000));
		remove_candidate(d, reply->node.text, reply->stat.version); /* not if it has written since */
		return;
	}
	/* No session's end would ever remove it (INT64_MIN: a container), so nobody behind it could lead. */
	if (reply->rc == RC_OK && (reply->stat.owner == 0 || reply->stat.owner == INT64_MIN) &&
	    d->standing == STAND_BEHIND && reply->node.text) {
		plan_note(d->plan, NOTE_WARNING,
		    "dispatcher %s: candidate %s belongs to no session, so it is not a dispatcher's; it is removed",
		    d->name, reply->node.text);
		remove_candidate(d, reply->node.text, ANY_VERSION);
		return;
	}
	if (reply->rc != RC_OK || reply->bad || reply->record.kind != REC_CANDIDATE || d->standing != STAND_BEHIND ||
	    !d->boot || !other->host || !other->boot || strcmp(other->host, d->host) || strcmp(other->boot, d->boot) ||
	    other->pid <= 0 || d->suspect_count == SUSPECTS_MAX)
		return;
	if (other->pid == d->pid && other->start == d->start) {
		/* our own, of a session that ended before we heard its name */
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

	if (!dead || d->standing != STAND_BEHIND || arg >> INDEX_BITS != d->election_turn ||
	    index >= (uint64_t)d->suspect_count)
		return;
	plan_note(d->plan, NOTE_INFO, "dispatcher %s: removes %s, whose process is gone", d->name, d->suspects[index]);
	remove_candidate(d, d->suspects[index], ANY_VERSION);
}
