/* SPDX-License-Identifier: Apache-2.0 */
/* Compares an observer's view of the tasks with the leader's; see truth.h. */
#include "truth.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster_parts.h"
#include "core/observer.h"

/* ---- an observer whose reads are answered at once ---- */

struct sent {
	struct sent *next;
	struct wire_pending wire;
	struct raw_request raw;
	enum rc refused; /* as somebody wants it; RC_OK = it is not */
};

struct looking {
	struct cluster *cluster;
	struct observer *observer;
	struct plan plan;
	struct arena requests, replies;
	struct sent *first, **last;
};

static void
looking_step(struct looking *looking, struct core_event *event)
{
	event->now_ms = ensemble_time_ms(looking->cluster->ensemble);
	event->wall_ms = event->now_ms;
	plan_reset(&looking->plan);
	observer_step(looking->observer, event, &looking->plan);
	for (int i = 0; i < looking->plan.count; i++) {
		const struct zk_request *request = &looking->plan.effects[i].request;
		struct sent *sent = need(arena_alloc(&looking->requests, sizeof *sent));
		struct mishap mishap = { .kind = MISHAP_NONE };

		if (looking->plan.effects[i].kind != FX_REQUEST || request->kind == REQ_MULTI || request->watch)
			abort(); /* it only looks */
		sent->next = NULL;
		wire_pending_init(&sent->wire, request, event->now_ms);
		if (wire_request(&looking->requests, SIM_ROOT, request, &sent->raw) != RC_OK)
			abort();
		if (looking->cluster->on_request)
			looking->cluster->on_request(looking->cluster->request_context, NULL, request, &mishap);
		sent->refused = mishap.kind == MISHAP_REFUSED ? mishap.rc : RC_OK;
		*looking->last = sent;
		looking->last = &sent->next;
	}
}

static void
looking_run(struct looking *looking)
{
	struct core_event connected = { .kind = EV_CONNECTED, .session.fresh = true };

	looking->last = &looking->first;
	looking_step(looking, &connected);
	while (looking->first) {
		struct core_event event = { .kind = EV_REPLY };
		struct sent *sent = looking->first;
		struct raw_reply raw;

		looking->first = sent->next;
		if (!looking->first)
			looking->last = &looking->first;
		ensemble_peek(looking->cluster->ensemble, &sent->raw, &looking->replies, &raw);
		if (sent->refused != RC_OK)
			raw = (struct raw_reply){ .rc = sent->refused, .failed_op = -1 };
		wire_reply(&looking->replies, SIM_ROOT, &sent->wire, &raw, 0, &event.reply);
		looking_step(looking, &event);
		wire_pending_free(&sent->wire);
		arena_reset(&looking->replies);
	}
}

/* ---- the two ---- */

static bool
observe(struct cluster *cluster, int segments_max, struct truth *truth)
{
	const struct observer_conf conf = { .reads_max = 100, .segments_max = segments_max };
	struct looking looking = { .cluster = cluster, .observer = need(observer_new(&conf)) };

	truth->observer = looking.observer;
	truth->whole = !segments_max;
	looking_run(&looking);
	if (!observer_done(looking.observer))
		abort();
	const bool good = observer_result(looking.observer) == OBSERVED_OK;
	if (good)
		observer_evaluate(looking.observer, truth_ask_observer, truth);
	observer_free(looking.observer);
	plan_free(&looking.plan);
	arena_free(&looking.requests);
	arena_free(&looking.replies);
	return good;
}

static bool
look(struct cluster *cluster, struct truth *truth)
{
	struct actor *leader = cluster_leader(cluster);
	struct core_event tick = { .kind = EV_TICK };

	if (!observe(cluster, 0, truth) || !observe(cluster, 1, truth)) {
		truth_free(truth);
		return false;
	}
	if (!leader)
		return true;
	truth_ask_leader(truth, actor_dispatcher(leader));
	actor_event(leader, &tick);
	truth_asked_leader(truth, actor_dispatcher(leader));
	return true;
}

bool
truth_look(struct cluster *cluster, struct truth *truth)
{
	*truth = (struct truth){ 0 };
	return look(cluster, truth);
}

bool
truth_look_sharing(struct cluster *cluster, struct truth *truth)
{
	*truth = (struct truth){ .sharing = true };
	return look(cluster, truth);
}

void
truth_free(struct truth *truth)
{
	free(truth->list);
	*truth = (struct truth){ 0 };
}

const struct said *
truth_of(const struct cluster *cluster, const struct truth *truth, const char *name)
{
	for (int i = 0; i < truth->count; i++) {
		const struct said *said = &truth->list[i];

		if (!strcmp(invariant_task_name(cluster->invariant, said->queue, said->seg, said->token), name))
			return said;
	}
	return NULL;
}

static const char *
word_of(enum reason reason)
{
	return reason == REASON_NONE ? "that it runs" : reason_word(reason);
}

/* That all slots are taken, in one way or another. */
static bool
is_about_room(enum reason reason)
{
	return reason == REASON_FAILING || reason == REASON_NO_SLOT || reason == REASON_PRIORITY ||
	    reason == REASON_ALONE || reason == REASON_RESERVED;
}

/* What the next round gives to others changes which of these is the nearest; who has read a part does not know it. */
static bool
is_less(enum reason part, enum reason whole)
{
	return part == REASON_UNKNOWN || part == whole || (is_about_room(part) && is_about_room(whole));
}

const char *
truth_differs(const struct cluster *cluster, const struct truth *truth)
{
	static char text[200];

	for (int i = 0; i < truth->count; i++) {
		const struct said *said = &truth->list[i];
		const bool agree = said->leader == REASON_UNKNOWN || said->leader == said->observer;

		if (agree && is_less(said->part, said->observer))
			continue;
		snprintf(text, sizeof text, "%s: the observer says %s, and %s %s",
		    invariant_task_name(cluster->invariant, said->queue, said->seg, said->token),
		    word_of(said->observer), agree ? "one who has read a part" : "the leader",
		    word_of(agree ? said->part : said->leader));
		return text;
	}
	return NULL;
}

/* Somebody may have deleted the candidate of a leader, which notices that when it writes something. */
static bool
is_candidate(const struct cluster *cluster, const struct actor *actor)
{
	const struct znode *folder = tree_find(ensemble_tree(cluster->ensemble), SIM_ROOT "/candidates");

	for (const struct znode *child = folder ? folder->children : NULL; child; child = child->next)
		if (child->stat.owner == client_session(actor->client))
			return true;
	return false;
}

static bool
is_by_time(enum reason reason)
{
	return reason == REASON_DELAYED || reason == REASON_QUEUE_PAUSED;
}

/*
 * Clocks differ a little: a delay or a pause may be over for one of the two only. And a leader remembers where a lost
 * worker is, while for others it may be anywhere; also when it tries a worker on which tasks keep failing.
 */
static bool
may_differ(const struct truth *truth)
{
	for (int i = 0; i < truth->count; i++) {
		const enum reason observer = truth->list[i].observer, leader = truth->list[i].leader;

		if (observer != leader && (is_by_time(observer) || is_by_time(leader)))
			return true;
		/* What the observer takes for kept out by its spread does not come before others, either. */
		if (observer != leader && truth->lost_spread &&
		    (observer == REASON_SPREAD || (observer == REASON_NO_SLOT && leader == REASON_PRIORITY)))
			return true;
		if (truth->in_trial && observer != leader && is_about_room(observer) && is_about_room(leader))
			return true;
	}
	return false;
}

bool
truth_check(struct cluster *cluster, uint64_t *looks)
{
	const struct actor *leader = cluster_leader(cluster);
	struct truth truth;

	/* Nobody knows how long tasks have waited when the servers' clock was set by much. */
	if (cluster->reached.counts[REACHED_SERVERS_JUMP] || !leader || !client_knows_all(leader->client) ||
	    !is_candidate(cluster, leader) || !truth_is_idle(actor_dispatcher(leader)) || !truth_look(cluster, &truth))
		return true;
	const char *why = truth.misled || may_differ(&truth) ? NULL : truth_differs(cluster, &truth);
	if (why)
		invariant_break(cluster->invariant, "why tasks wait: %s", why);
	*looks += truth.count > 0;
	truth_free(&truth);
	return !why;
}
