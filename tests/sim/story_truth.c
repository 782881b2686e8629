/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests the reasons why a task waits. A task is put into every possible situation, and an observer of the tree must
 * give the same reason as the leader. Both use the same functions and could share a bug, so the reason is also compared
 * with the expected one.
 */
#include <stdio.h>
#include <string.h>

#include "story.h"
#include "truth.h"

static struct actor *
user(struct story *story)
{
	return story_actor(story, "s1");
}

static void
submit(struct story *story, const char *fields)
{
	user_submit_fields(user(story), 1, false, fields);
	story_run_ms(story, 500);
}

static void
submit_at(struct story *story, int priority)
{
	user_submit(user(story), 1, false, priority, CLASS_EXCLUSIVE);
	story_run_ms(story, 500);
}

static void
refuse(struct story *story, void (*on_request)(void *, struct actor *, const struct zk_request *, struct mishap *))
{
	story_cluster(story)->on_request = on_request;
}

static const struct mishap denied = { .kind = MISHAP_REFUSED, .rc = RC_NOAUTH, .failed_op = -1 };

/* Asks something of a task by a znode, as people may. */
static void
ask(struct story *story, uint64_t serial, const char *json)
{
	char id[64];

	ck_assert(invariant_accepted(story_cluster(story)->invariant, serial, id));
	person_ask(story_cluster(story), id, json);
}

static const char *
newest(struct story *story, const char *folder)
{
	const struct znode *znode = tree_find(ensemble_tree(story_cluster(story)->ensemble), folder);

	ck_assert(znode && znode->children);
	return znode->children->path;
}

static void
next_leader(struct story *story)
{
	actor_kill(story_leader(story));
	story_run_ms(story, 20000);
}

/* ---- situations; t1 is submitted first, and runs for long where a worker takes it ---- */

static void
runs(struct story *story)
{
	submit(story, "\"priority\":5");
}

static void
two_tasks(struct story *story)
{
	runs(story);
	runs(story);
}

static void
more_urgent(struct story *story)
{
	submit_at(story, 5);
	submit_at(story, 5);
	submit_at(story, 9);
}

static void
queue_limit(struct story *story)
{
	person_configure(story_cluster(story), "default", "{\"v\":1,\"limit\":1}");
	two_tasks(story);
}

static void
named_limit(struct story *story)
{
	submit(story, "\"limits\":{\"db\":1}");
	submit(story, "\"limits\":{\"db\":1}");
}

static void
limit_and_where(struct story *story)
{
	submit(story, "\"limits\":{\"db\":1}");
	submit(story, "\"limits\":{\"db\":1},\"where\":\"zone==us\"");
}

static void
paused(struct story *story)
{
	person_pause(story_cluster(story), "{}");
	runs(story);
}

static void
stored_input(struct story *story)
{
	user_submit_fields(user(story), 1, false, STORED_INPUT);
	story_run_ms(story, 1000);
}

static void
held(struct story *story)
{
	user_submit_held(user(story), 1, false);
}

static void
delayed(struct story *story)
{
	struct cluster_conf *conf = &story_cluster(story)->conf;

	conf->task_min_us = conf->task_max_us = 1000;
	submit(story, "\"retries\":2,\"retry_delay\":600,\"ends\":\"2\"");
	story_run_ms(story, 2000);
}

/* t2 has waited for so long that the slot which is free is kept for it. */
static void
reserved(struct story *story)
{
	submit(story, "\"cpus\":1");
	submit(story, "\"cpus\":2");
	story_run_ms(story, 6 * 60000);
	submit(story, "\"cpus\":1");
}

/* The slot that would be kept for t3 is not free. */
static void
reserved_full(struct story *story)
{
	two_tasks(story);
	submit(story, "\"cpus\":2");
	story_run_ms(story, 6 * 60000);
	submit(story, "\"cpus\":1");
}

/* The GPUs that are kept for t2 are not free. */
static void
reserved_things(struct story *story)
{
	submit(story, "\"resources\":{\"gpu\":2}");
	submit(story, "\"resources\":{\"gpu\":2}");
	story_run_ms(story, 6 * 60000);
	submit(story, "\"resources\":{\"gpu\":1}");
}

static void
submit_urgent(struct story *story, const char *asks)
{
	const struct wanted urgent = { .count = 1, .priority = 9, .asks = asks, .says_class = true };

	user_submit_as(user(story), &urgent);
	story_run_ms(story, 500);
}

/* The next slot is not enough for t3, so t4 gets it. */
static void
urgent_but_large(struct story *story)
{
	two_tasks(story);
	submit_urgent(story, ",\"cpus\":2");
	submit(story, "\"cpus\":1");
}

/* ... after six minutes it is kept for t3. */
static void
urgent_and_kept(struct story *story)
{
	urgent_but_large(story);
	story_run_ms(story, 6 * 60000);
}

/* When t1 ends there is enough for t2. */
static void
urgent_and_as_large(struct story *story)
{
	submit(story, "\"cpus\":2");
	submit_urgent(story, ",\"cpus\":2");
	submit(story, "\"cpus\":1");
}

/* The more urgent t3 waits for a GPU, or for another worker. */
static void
urgent_elsewhere(struct story *story)
{
	submit(story, "\"resources\":{\"gpu\":2}");
	runs(story);
	submit_urgent(story, ",\"resources\":{\"gpu\":1}");
	runs(story);
}

static void
urgent_at_one_worker(struct story *story)
{
	two_tasks(story);
	submit_urgent(story, ",\"not_on\":[\"w1\"]");
	runs(story);
}

/* What it has waited for counts from its last attempt on. */
static void
reserved_retry(struct story *story)
{
	struct cluster_conf *conf = &story_cluster(story)->conf;
	const int64_t long_us = conf->task_min_us;

	conf->task_min_us = conf->task_max_us = 1000;
	submit(story, "\"cpus\":2,\"retries\":2,\"retry_delay\":5,\"ends\":\"2\"");
	conf->task_min_us = conf->task_max_us = long_us;
	submit(story, "\"cpus\":1");
	story_run_ms(story, 7 * 60000);
	submit(story, "\"cpus\":1");
}

/* Room is kept on w1 for t4. Now w2 has as much, and the leader stays with its choice. */
static void
reserved_first(struct story *story)
{
	submit(story, "\"not_on\":[\"w1\"]");
	submit(story, "\"not_on\":[\"w1\"]");
	submit(story, "\"not_on\":[\"w2\"]");
	submit(story, "\"cpus\":2");
	story_run_ms(story, 6 * 60000);
	user_cancel(user(story), 1);
	story_run_ms(story, 1000);
	submit(story, "\"not_on\":[\"w2\"]");
}

/* One that is more urgent has come meanwhile. */
static void
reserved_behind(struct story *story)
{
	submit(story, "\"cpus\":1");
	submit(story, "\"cpus\":2");
	story_run_ms(story, 6 * 60000);
	submit_urgent(story, ",\"cpus\":2");
	submit(story, "\"cpus\":1");
}

/* Its only task has run three times: who does not know its retry record may take it for a suspect. */
static void
beside_a_retry(struct story *story)
{
	struct cluster_conf *conf = &story_cluster(story)->conf;
	const int64_t long_us = conf->task_min_us;

	conf->task_min_us = conf->task_max_us = 1000;
	submit(story, "\"resources\":{\"gpu\":2},\"retries\":9,\"retry_delay\":1,\"ends\":\"2\"");
	while (story_count(story, "w1: starts t1") < 4)
		story_run_ms(story, 100);
	conf->task_min_us = conf->task_max_us = long_us;
	while (story_count(story, "w1: starts t1") < 5)
		story_run_ms(story, 100);
	submit(story, "\"resources\":{\"gpu\":1}");
}

static void
group_turn(struct story *story)
{
	submit(story, "\"group\":\"a\"");
	submit(story, "\"group\":\"a\"");
	submit(story, "\"group\":\"b\"");
}

static void
where(struct story *story)
{
	submit(story, "\"where\":\"zone==us\"");
}

static void
too_large(struct story *story)
{
	submit(story, "\"resources\":{\"gpu\":9}");
}

static void
not_on(struct story *story)
{
	submit(story, "\"not_on\":[\"w1\"]");
}

static void
no_worker(struct story *story)
{
	actor_stop(story_actor(story, "w1"));
	story_run_ms(story, 30000);
	runs(story);
}

static void
draining(struct story *story)
{
	runs(story);
	actor_stop(story_actor(story, "w1"));
	runs(story);
}

/* w1 has free slots, but is not what t2 asks for. */
static void
draining_beside_others(struct story *story)
{
	submit(story, "\"where\":\"zone==us\"");
	actor_stop(story_actor(story, "w2"));
	submit(story, "\"where\":\"zone==us\"");
}

static void
worker_lost(struct story *story)
{
	runs(story);
	actor_kill_both(story_actor(story, "w1"));
	story_run_ms(story, 15000);
}

/* A stranger writes into the report of w1: another text behind that one. */
static void
forge_report(struct story *story, const char *behind, const char *text)
{
	char path[300], report[2000];

	snprintf(path, sizeof path, "%s", newest(story, "/zkq/assign"));
	const struct znode *folder = tree_find(ensemble_tree(story_cluster(story)->ensemble), path);
	const char *at = strstr(folder->blob->data, behind);
	ck_assert_ptr_nonnull(at);
	at += strlen(behind);
	snprintf(report, sizeof report, "%.*s%s%s", (int)(at - folder->blob->data), folder->blob->data, text, at);
	person_write(story_cluster(story), path, report);
	story_run_ms(story, 500);
}

static void
unhealthy(struct story *story)
{
	forge_report(story, "{", "\"unhealthy_reason\":\"load 31\",");
	runs(story);
}

/* It tells of claims that were never made. */
static void
distrusted(struct story *story)
{
	forge_report(story, "\"low\":", "9");
	runs(story);
}

static void
no_assign(void *context, struct actor *actor, const struct zk_request *request, struct mishap *mishap)
{
	(void)context;
	for (int i = 0; actor && request->kind == REQ_MULTI && i < request->op_count; i++)
		if (request->ops[i].kind == OP_CREATE && request->ops[i].node.kind == NODE_CLAIM) {
			*mishap = denied;
			mishap->failed_op = i;
		}
}

static void
not_allowed(struct story *story)
{
	refuse(story, no_assign);
	runs(story);
	story_run_ms(story, 300);
}

static void
spread(struct story *story)
{
	submit(story, "\"spread\":{\"zone\":1}");
	submit(story, "\"spread\":{\"zone\":1}");
}

/* Where a slot is free there is one like it; elsewhere none is free. */
static void
spread_beside_full(struct story *story)
{
	submit(story, "\"spread\":{\"worker\":1}");
	submit(story, "\"cpus\":2");
	submit(story, "\"spread\":{\"worker\":1}");
}

static void
no_resource(struct story *story)
{
	submit(story, "\"resources\":{\"gpu\":2}");
	submit(story, "\"resources\":{\"gpu\":1}");
}

/* The leader that knows the class needs no znode; the next one does. */
static void
class_missing(struct story *story)
{
	runs(story);
	submit(story, "\"resources\":{\"gpu\":1}");
	person_delete(story_cluster(story), newest(story, "/zkq/queues/default/classes"));
	next_leader(story);
}

static void
class_invalid(struct story *story)
{
	runs(story);
	submit(story, "\"resources\":{\"gpu\":1}");
	person_write(story_cluster(story), newest(story, "/zkq/queues/default/classes"), "{}");
	next_leader(story);
}

static void
no_retry_record(void *context, struct actor *actor, const struct zk_request *request, struct mishap *mishap)
{
	(void)context;
	if ((!actor || actor_kind(actor) == ACTOR_DISPATCHER) && request->kind == REQ_GET &&
	    request->node.kind == NODE_RETRY)
		*mishap = denied;
}

static void
unreadable(struct story *story)
{
	refuse(story, no_retry_record);
	delayed(story);
}

static void
not_valid(struct story *story)
{
	paused(story);
	ask(story, 1, "{\"v\":1,\"hold\":7}");
	story_run_ms(story, 500);
	person_pause(story_cluster(story), "");
}

/* The same of a task in the second segment: who reads the first one only must not look for it for ever. */
static void
not_valid_further_back(struct story *story)
{
	for (int i = 0; i < 4; i++)
		runs(story);
	ask(story, 4, "{\"v\":1,\"hold\":7}");
	story_run_ms(story, 500);
}

static void
unknown_condition(struct story *story)
{
	char id[64], path[200];

	paused(story);
	ck_assert(invariant_accepted(story_cluster(story)->invariant, 1, id));
	const char *token = strrchr(id, '.') + 1;
	snprintf(path, sizeof path, "/zkq/queues/default/tasks/0/c.%s.later", token);
	person_make(story_cluster(story), path, "");
	story_run_ms(story, 500);
	person_pause(story_cluster(story), "");
}

/* w2 is full of t2, and t1 is to run there. */
static void
bound(struct story *story)
{
	two_tasks(story);
	runs(story);
	user_migrate(user(story), 3, "w2");
	story_run_ms(story, 500);
}

/* The GPUs that are kept for t3 are its own: only a slot is missing. */
static void
bound_with_things(struct story *story)
{
	two_tasks(story);
	submit(story, "\"resources\":{\"gpu\":2}");
	user_migrate(user(story), 3, "w2");
	story_run_ms(story, 500);
}

static void
bound_to_draining(struct story *story)
{
	bound(story);
	actor_stop(story_actor(story, "w2"));
	story_run_ms(story, 500);
}

static void
bound_to_nobody(struct story *story)
{
	paused(story);
	user_migrate(user(story), 1, "w9");
	story_run_ms(story, 500);
	person_pause(story_cluster(story), "");
}

/* The only free slot is kept for t1, which is to come there; but its worker does not hear that. */
static void
kept_for_another(struct story *story)
{
	runs(story);
	const bool first = story_count(story, "w1: starts t1");
	actor_freeze(story_actor(story, first ? "w1" : "w2"), story_cluster(story)->agenda.now_us + 8 * SECOND_US);
	user_migrate(user(story), 1, first ? "w2" : "w1");
	story_run_ms(story, 500);
	runs(story);
}

/*
 * The leader stands still, and nobody has taken the free slot yet. Who reads the first segment only does not see who
 * will.
 */
static void
about_to_start(struct story *story)
{
	actor_freeze(story_leader(story), story_cluster(story)->agenda.now_us + 8 * SECOND_US);
	for (int i = 0; i < 3; i++)
		submit_at(story, 5);
	submit_at(story, 9);
}

static void
no_leader(struct story *story)
{
	two_tasks(story);
	actor_kill(story_actor(story, "d1"));
	actor_kill(story_actor(story, "d2"));
	story_run_ms(story, 20000);
}

static void
no_workers_listed(void *context, struct actor *actor, const struct zk_request *request, struct mishap *mishap)
{
	(void)context;
	if (actor && actor_kind(actor) == ACTOR_DISPATCHER && request->kind == REQ_LIST &&
	    request->node.kind == NODE_ASSIGN)
		*mishap = (struct mishap){ .kind = MISHAP_REFUSED, .rc = RC_OTHER, .failed_op = -1 };
}

static void
taking_over(struct story *story)
{
	two_tasks(story);
	refuse(story, no_workers_listed);
	next_leader(story);
}

static void
at_a_rate(struct story *story)
{
	user_submit(user(story), 60, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 3000);
}

/* Two workers were lost while they ran t1: it must run alone, and a more urgent one has the worker now. */
static void
suspect(struct story *story)
{
	submit_at(story, 5);
	for (int i = 0; i < 2; i++) {
		struct actor *worker = story_actor(story, "w1");

		actor_kill_both(worker);
		story_run_ms(story, 60000);
		if (i == 1)
			submit_at(story, 9);
		actor_start(worker);
		story_run_ms(story, 10000);
	}
}

/* t1 runs alone, beside a free slot. */
static void
beside_a_suspect(struct story *story)
{
	submit_at(story, 5);
	for (int i = 0; i < 2; i++) {
		actor_kill_both(story_actor(story, "w1"));
		story_run_ms(story, 60000);
		actor_start(story_actor(story, "w1"));
		story_run_ms(story, 10000);
	}
	submit_at(story, 5);
}

/* Some are being assigned, but this one would wait all the same. */
static void
no_resource_at_a_rate(struct story *story)
{
	submit(story, "\"resources\":{\"gpu\":2}");
	story_run_ms(story, 1000);
	submit(story, "\"resources\":{\"gpu\":1}");
	at_a_rate(story);
}

static void
no_first_segment(void *context, struct actor *actor, const struct zk_request *request, struct mishap *mishap)
{
	(void)context;
	if ((!actor || actor_kind(actor) == ACTOR_DISPATCHER) &&
	    (request->kind == REQ_LIST || request->kind == REQ_GET) && request->node.kind == NODE_SEGMENT &&
	    !request->node.seg)
		*mishap = denied;
}

/*
 * Two tasks of four are in a segment that cannot be read any more. The next leader has read it, but in an earlier
 * connection.
 */
static void
unreadable_segment(struct story *story)
{
	for (int i = 0; i < 4; i++)
		runs(story);
	refuse(story, no_first_segment);
	for (int i = 0; i < story_cluster(story)->conf.dispatchers; i++)
		client_cut(actor_client(story_cluster(story)->actors[i]));
	next_leader(story);
}

static void
no_record_for_dispatchers(void *context, struct actor *actor, const struct zk_request *request, struct mishap *mishap)
{
	(void)context;
	if (actor && actor_kind(actor) == ACTOR_DISPATCHER && request->kind == REQ_GET &&
	    request->node.kind == NODE_QUEUE)
		*mishap = denied;
}

/* The queue may be paused, for all that the next leader knows. Who looks has other keys, and sees that it is not. */
static void
unreadable_record(struct story *story)
{
	runs(story);
	runs(story);
	refuse(story, no_record_for_dispatchers);
	next_leader(story);
	story_run_ms(story, 1000);
}

static void
no_segment_for_observers(void *context, struct actor *actor, const struct zk_request *request, struct mishap *mishap)
{
	if (!actor)
		no_first_segment(context, actor, request, mishap);
}

static void
hidden_segment(struct story *story)
{
	for (int i = 0; i < 4; i++)
		runs(story);
	refuse(story, no_segment_for_observers);
}

static void
no_first_class(void *context, struct actor *actor, const struct zk_request *request, struct mishap *mishap)
{
	static uint64_t first;

	(void)context;
	if (actor || request->kind != REQ_GET || request->node.kind != NODE_CLASS)
		return;
	first = first ? first : request->node.hash;
	if (request->node.hash == first)
		*mishap = (struct mishap){ .kind = MISHAP_REFUSED, .rc = RC_OTHER, .failed_op = -1 };
}

/* Who looks gets no answer about the class of the task that runs: so nobody knows how many of db there are. */
static void
overloaded(struct story *story)
{
	runs(story);
	submit(story, "\"limits\":{\"db\":1}");
	refuse(story, no_first_class);
}

/* All tasks fail at once on w1, and w2, which may do better, is busy. */
static void
failing(struct story *story)
{
	struct cluster *cluster = story_cluster(story);

	two_tasks(story);
	cluster->conf.broken = "w1 w2";
	cluster->conf.command = "work";
	user_cancel(user(story), story_count(story, "w1: starts t1") ? 1 : 2);
	story_run_ms(story, 1000);
	cluster->conf.task_min_us = cluster->conf.task_max_us = 1000;
	user_submit(user(story), 20, true, PRIORITY_DEFAULT, CLASS_OVERLAP);
	story_run_ms(story, 3000);
}

static void
cancelling(struct story *story)
{
	runs(story);
	actor_freeze(story_actor(story, "w1"), story_cluster(story)->agenda.now_us + 5 * SECOND_US);
	user_cancel(user(story), 1);
}

/* The entry of the job is in a later segment than its first members, so a partial reading does not find it. */
static void
paused_job(struct story *story)
{
	person_pause(story_cluster(story), "{}");
	user_submit_job(user(story),
	    "{'stages':[{'numbers':'1','task':{}},{'numbers':'2','task':{'needs':'1'}},"
	    "{'numbers':'301-302','task':{}},{'numbers':'601-602','task':{}}]}");
	story_run_ms(story, 1000);
}

/* ---- all of them ---- */

static const struct situation {
	const char *name;
	void (*make)(struct story *story);
	const char *task;
	enum reason reason;
	int workers, slots, max_rate;
} situations[] = {
	{ "runs", runs, "t1", REASON_NONE, 1, 1, 0 },
	{ "no slot", two_tasks, "t2", REASON_NO_SLOT, 1, 1, 0 },
	{ "priority", more_urgent, "t2", REASON_PRIORITY, 1, 1, 0 },
	{ "the most urgent one", more_urgent, "t3", REASON_NO_SLOT, 1, 1, 0 },
	{ "limit of the queue", queue_limit, "t2", REASON_LIMIT, 1, 4, 0 },
	{ "named limit", named_limit, "t2", REASON_LIMIT, 1, 4, 0 },
	{ "limit, and no worker would do", limit_and_where, "t2", REASON_NO_MATCH, 1, 4, 0 },
	{ "limit, and no slot", named_limit, "t2", REASON_LIMIT, 1, 1, 0 },
	{ "pause", paused, "t1", REASON_QUEUE_PAUSED, 1, 1, 0 },
	{ "member of a job in a paused queue", paused_job, "t3", REASON_DEPENDENCY, 1, 1, 0 },
	{ "store down", stored_input, "t1", REASON_STORE_DOWN, 1, 1, 0 },
	{ "hold", held, "t1", REASON_HELD, 1, 1, 0 },
	{ "delay", delayed, "t1", REASON_DELAYED, 1, 1, 0 },
	{ "has waited for long", reserved, "t2", REASON_NO_SLOT, 1, 2, 0 },
	{ "reserved for that", reserved, "t3", REASON_RESERVED, 1, 2, 0 },
	{ "reserved for a retry", reserved_retry, "t3", REASON_RESERVED, 1, 2, 0 },
	{ "reserved where it was before", reserved_first, "t5", REASON_RESERVED, 2, 2, 0 },
	{ "reserved for a less urgent one", reserved_behind, "t4", REASON_RESERVED, 1, 2, 0 },
	{ "reserved, but not free", reserved_full, "t4", REASON_NO_SLOT, 1, 2, 0 },
	{ "GPU reserved, but not free", reserved_things, "t3", REASON_NO_RESOURCE, 1, 4, 0 },
	{ "behind one that needs more", urgent_but_large, "t4", REASON_NO_SLOT, 1, 2, 0 },
	{ "... for which that is kept", urgent_and_kept, "t4", REASON_PRIORITY, 1, 2, 0 },
	{ "behind one that needs what gets free", urgent_and_as_large, "t3", REASON_PRIORITY, 1, 2, 0 },
	{ "behind one that needs a GPU", urgent_elsewhere, "t4", REASON_NO_SLOT, 1, 2, 0 },
	{ "behind one that another worker gets", urgent_at_one_worker, "t4", REASON_NO_SLOT, 2, 1, 0 },
	{ "beside a retry", beside_a_retry, "t2", REASON_NO_RESOURCE, 1, 2, 0 },
	{ "turn of another group", group_turn, "t2", REASON_NO_SLOT, 1, 1, 0 },
	{ "turn of the group", group_turn, "t3", REASON_NO_SLOT, 1, 1, 0 },
	{ "where", where, "t1", REASON_NO_MATCH, 1, 1, 0 },
	{ "too large", too_large, "t1", REASON_NO_MATCH, 1, 1, 0 },
	{ "not on", not_on, "t1", REASON_NO_MATCH, 1, 1, 0 },
	{ "no worker", no_worker, "t1", REASON_NO_WORKER, 1, 1, 0 },
	{ "unhealthy", unhealthy, "t1", REASON_UNHEALTHY, 1, 1, 0 },
	{ "draining", draining, "t2", REASON_DRAINING, 1, 1, 0 },
	{ "draining, and others would not do", draining_beside_others, "t2", REASON_DRAINING, 2, 1, 0 },
	{ "worker lost", worker_lost, "t1", REASON_WORKER_LOST, 1, 1, 0 },
	{ "report that is not believed", distrusted, "t1", REASON_UNHEALTHY, 1, 1, 0 },
	{ "worker that may not be given tasks", not_allowed, "t1", REASON_UNHEALTHY, 1, 1, 0 },
	{ "spread", spread, "t2", REASON_SPREAD, 1, 4, 0 },
	{ "spread, or no slot", spread_beside_full, "t3", REASON_SPREAD, 2, 2, 0 },
	{ "no resource", no_resource, "t2", REASON_NO_RESOURCE, 1, 4, 0 },
	{ "class missing", class_missing, "t2", REASON_CLASS_UNKNOWN, 1, 1, 0 },
	{ "class invalid", class_invalid, "t2", REASON_CLASS_INVALID, 1, 1, 0 },
	{ "unreadable", unreadable, "t1", REASON_UNREADABLE, 1, 1, 0 },
	{ "request that is not valid", not_valid, "t1", REASON_HELD, 1, 1, 0 },
	{ "request about a later task", not_valid_further_back, "t4", REASON_HELD, 1, 1, 0 },
	{ "condition that is not known", unknown_condition, "t1", REASON_HELD, 1, 1, 0 },
	{ "for one worker", bound, "t3", REASON_NO_SLOT, 2, 1, 0 },
	{ "for a worker that lacks a slot only", bound_with_things, "t3", REASON_NO_SLOT, 2, 1, 0 },
	{ "for a worker that drains", bound_to_draining, "t3", REASON_DRAINING, 2, 1, 0 },
	{ "for a worker that is not there", bound_to_nobody, "t1", REASON_NO_WORKER, 1, 1, 0 },
	{ "slot that is kept for another", kept_for_another, "t2", REASON_RESERVED, 2, 1, 0 },
	{ "behind one that will start", about_to_start, "t1", REASON_NO_SLOT, 1, 1, 0 },
	{ "about to start", about_to_start, "t4", REASON_READY, 1, 1, 0 },
	{ "no leader", no_leader, "t2", REASON_NO_LEADER, 1, 1, 0 },
	{ "taking over", taking_over, "t2", REASON_TAKING_OVER, 1, 1, 0 },
	{ "rate", at_a_rate, "t50", REASON_RATE, 1, 100, 1 },
	{ "no resource, and a rate", no_resource_at_a_rate, "t2", REASON_NO_RESOURCE, 1, 100, 1 },
	{ "segment that cannot be read", unreadable_segment, "t4", REASON_UNREADABLE, 1, 1, 0 },
	{ "record that the leader may not read", unreadable_record, "t2", REASON_UNREADABLE, 1, 1, 0 },
	{ "segment that only the leader may read", hidden_segment, "t4", REASON_UNKNOWN, 1, 1, 0 },
	{ "servers that do not answer", overloaded, "t2", REASON_UNKNOWN, 1, 1, 0 },
	{ "where others fail", failing, "t22", REASON_FAILING, 2, 1, 0 },
	{ "suspect", suspect, "t1", REASON_NO_IDLE_WORKER, 1, 2, 0 },
	{ "beside a suspect", beside_a_suspect, "t2", REASON_ALONE, 1, 2, 0 },
	{ "cancelled", cancelling, "t1", REASON_CANCELLING, 1, 1, 0 },
};

START_TEST(observer_and_leader_agree_on_reasons)
{
	const struct situation *situation = &situations[_i];
	struct cluster_conf conf;
	struct truth truth;

	story_conf(&conf);
	conf.workers = situation->workers;
	conf.slots = situation->slots;
	conf.max_rate = situation->max_rate;
	conf.segment_size = 2;
	conf.task_min_us = conf.task_max_us = 3600 * SECOND_US;
	struct story *story = story_begin(&conf);
	const struct cluster *cluster = story_cluster(story);
	situation->make(story);
	story_run_ms(story, 200);
	ck_assert_msg(truth_look(story_cluster(story), &truth), "%s", situation->name);
	const char *differs = situation->reason != REASON_UNKNOWN ? truth_differs(cluster, &truth) : NULL;
	ck_assert_msg(!differs, "%s: %s", situation->name, differs);
	const struct said *said = truth_of(cluster, &truth, situation->task);
	ck_assert_msg(said && said->observer == situation->reason, "%s: %s", situation->name,
	    !said                               ? "no task"
		: said->observer == REASON_NONE ? "it runs"
						: reason_word(said->observer));
	truth_free(&truth);
	story_leave(story);
}
END_TEST

Suite *story_truth(void);

Suite *
story_truth(void)
{
	Suite *suite = suite_create("truth");
	TCase *tcase = tcase_create("truth");

	tcase_set_timeout(tcase, 60);
	tcase_add_loop_test(tcase, observer_and_leader_agree_on_reasons, 0, sizeof situations / sizeof *situations);
	suite_add_tcase(suite, tcase);
	return suite;
}
