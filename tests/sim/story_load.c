/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Scenarios of load: request counts, rate and size limits, batching, and workers on which tasks keep failing.
 *
 * The cost of idle workers is their own requests plus the leader's requests about them. The leader's requests about
 * queues do not depend on the number of workers, and the client library's pings are not counted.
 */
#include <string.h>

#include "store.h"
#include "story.h"

#define WORKERS 20
#define LEASES 40 /* so many times lost_after is looked at */

static int requests, znodes;
static int worker_requests; /* the part of requests that the workers send */

static void
count(void *context, struct actor *actor, const struct zk_request *request, struct mishap *mishap)
{
	enum node_kind kind = request->kind == REQ_MULTI ? request->ops[0].node.kind : request->node.kind;

	(void)context;
	(void)mishap;
	requests +=
	    actor_kind(actor) == ACTOR_WORKER || kind == NODE_ASSIGNMENT || kind == NODE_LIVE || kind == NODE_WORKER;
	worker_requests += actor_kind(actor) == ACTOR_WORKER;
}

static struct story *
begin(int64_t lost_after_ms)
{
	static struct cluster_conf conf;

	story_conf(&conf);
	conf.workers = WORKERS;
	conf.slots = 1;
	conf.lost_after_ms = lost_after_ms;
	conf.task_min_us = conf.task_max_us = (LEASES + 2) * lost_after_ms * 1000 + 2 * MINUTE_US;
	conf.load_changes = true;
	struct story *story = story_begin(&conf);
	story_cluster(story)->on_request = count;
	story_run_ms(story, 60000);
	return story;
}

static double
requests_in(struct story *story, int64_t ms)
{
	requests = worker_requests = 0;
	story_run_ms(story, ms);
	return requests;
}

/*
 * 1,000 idle workers send fewer than 50 requests per second, although each sees a different load at every measurement.
 */
START_TEST(idle_workers_are_quiet)
{
	struct story *story = begin(30000);
	double second = requests_in(story, 3600000) / 3600;

	ck_assert_double_lt(second / WORKERS * 1000, 50);
	ck_assert_int_le(worker_requests, WORKERS * 60); /* one report a minute */
	story_end(story);
}
END_TEST

/*
 * Each worker costs at most six requests per lost_after: lease renewals, including reports, and the leader's reads of
 * them.
 */
START_TEST(exclusive_tasks_cost_six_requests)
{
	static const int64_t lost_after_ms[] = { 15000, 30000, 60000 };
	struct story *story = begin(lost_after_ms[_i]);

	user_submit(story_actor(story, "s1"), WORKERS, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 60000);
	double each = requests_in(story, LEASES * lost_after_ms[_i]) / LEASES / WORKERS;
	ck_assert_double_ge(each, 4);
	ck_assert_double_le(each, 6);
	ck_assert_int_le(worker_requests, WORKERS * LEASES * 5);
	story_drain(story);
	story_end(story);
}
END_TEST

static void
count_claims(void *context, struct actor *actor, const struct zk_request *request, struct mishap *mishap)
{
	(void)context;
	(void)mishap;
	for (int i = 0; actor_kind(actor) == ACTOR_DISPATCHER && request->kind == REQ_MULTI && i < request->op_count;
	     i++)
		if (request->ops[i].kind == OP_CREATE && request->ops[i].node.kind == NODE_CLAIM) {
			requests += request->ops[i].node.range_size > 1 ? request->ops[i].node.range_size : 1;
			znodes++;
		}
}

/*
 * The rate is 30 tasks per second, in bursts of a tenth of a second. It is never exceeded, and reached if enough tasks
 * wait.
 */
START_TEST(rate_limit_is_met)
{
	struct cluster_conf conf;

	story_conf(&conf);
	conf.workers = 4;
	conf.slots = 100;
	conf.max_rate = 30;
	struct story *story = story_begin(&conf);
	story_run_ms(story, 10000);
	requests = 0;
	story_cluster(story)->on_request = count_claims;
	user_submit(story_actor(story, "s1"), 200, true, PRIORITY_DEFAULT, CLASS_OVERLAP);
	story_run_ms(story, 1000);
	ck_assert_int_le(requests, 33);
	story_run_ms(story, 4000);
	ck_assert_int_ge(requests, 130);
	ck_assert_int_le(requests, 153);
	story_drain(story);
	ck_assert_int_ge(requests, 200);
	story_end(story);
}
END_TEST

static const char *
submitted(struct story *story, const char *name, int count)
{
	struct actor *actor = story_actor(story, name);
	uint64_t serial = user_submit(actor, count, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);

	story_run_ms(story, 2000);
	return user_knows(actor, serial);
}

/*
 * A few large tasks use up the tree's share of server memory. Submitters are refused, also after a failover and when a
 * segment ends, until some of the tasks have finished.
 */
START_TEST(queue_is_full_by_bytes)
{
	struct cluster_conf conf;

	story_conf(&conf);
	conf.submitters = 3;
	conf.dispatchers = 2;
	conf.tree_bytes = 100000; /* 200 tasks */
	struct story *story = story_begin(&conf);
	person_configure(story_cluster(story), "default", "{\"v\":1,\"keep_history\":0}");
	story_run_ms(story, 5000);
	person_pause(story_cluster(story), "{}");
	ck_assert_str_eq(submitted(story, "s1", 100), "accepted");
	ck_assert_str_eq(submitted(story, "s2", 100), "accepted");
	ck_assert_str_eq(submitted(story, "s1", 100), "accepted"); /* has not looked again: it had sent little */
	ck_assert_str_eq(submitted(story, "s3", 1), "refused");
	actor_kill(story_actor(story, "d1"));
	story_run_ms(story, 30000);
	ck_assert_str_eq(submitted(story, "s3", 1), "refused");
	person_pause(story_cluster(story), "");
	story_drain(story);
	ck_assert_str_eq(submitted(story, "s3", 1), "done");
	story_drain(story);
	story_end(story);
}
END_TEST

/* Failures in the open segment, where they cannot be removed, must not keep a queue full forever. */
START_TEST(failures_do_not_keep_a_queue_full)
{
	struct cluster_conf conf;

	story_conf(&conf);
	conf.submitters = 2;
	conf.tree_bytes = 60000;
	struct story *story = story_begin(&conf);
	struct store *store = store_new(story_cluster(story));

	store_set_state(store, STORE_RUNNING);
	for (int i = 0; i < 100; i++)
		user_submit_fields(story_actor(story, "s1"), 1, false,
		    "\"retries\":1,\"retry_delay\":0,\"ends\":\"2\"");
	story_drain(story);
	story_run_ms(story, 60000);
	ck_assert_str_eq(submitted(story, "s2", 1), "done");
	story_end(story);
	store_free(store);
}
END_TEST

/* Hundreds of short tasks are assigned to several workers in consecutive ranges, so they need few claim znodes. */
START_TEST(short_tasks_share_claims)
{
	struct cluster_conf conf;

	story_conf(&conf);
	conf.workers = 4;
	conf.slots = 10;
	conf.task_min_us = conf.task_max_us = 2000;
	struct story *story = story_begin(&conf);
	for (int i = 0; i < 4; i++) {
		user_submit(story_actor(story, "s1"), 200, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
		story_drain(story);
	}
	requests = znodes = 0;
	story_cluster(story)->on_request = count_claims;
	for (int i = 0; i < 4; i++)
		user_submit(story_actor(story, "s1"), 200, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_drain(story);
	ck_assert_int_ge(requests, 800);
	ck_assert_int_lt(znodes, 800 / 10);
	for (int w = 0; w < 4; w++) {
		const char *const names[] = { "w1: ", "w2: ", "w3: ", "w4: " };
		int ends = 0;

		for (int i = 0; i < story_lines(story); i++)
			ends +=
			    strncmp(story_line(story, i), names[w], 4) == 0 && strstr(story_line(story, i), "+result");
		ck_assert_int_gt(ends, 0);
	}
	story_end(story);
}
END_TEST

/* Keeping payloads for a second does not delay any task. */
START_TEST(finished_batches_delay_no_task)
{
	struct cluster_conf conf;

	story_conf(&conf);
	conf.slots = 10;
	conf.task_min_us = conf.task_max_us = 30 * SECOND_US;
	struct story *story = story_begin(&conf);

	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 1000);
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 1000;
	user_submit(story_actor(story, "s1"), 3, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 300);
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 300);
	ck_assert_int_eq(story_count(story, "w1: starts t5"), 1);
	story_run_ms(story, 2000);
	story_end(story);
}
END_TEST

static int
starts_at(struct story *story, const char *worker)
{
	char begin[32];
	int count = 0;

	snprintf(begin, sizeof begin, "%s: starts ", worker);
	for (int i = 0; i < story_lines(story); i++)
		count += strncmp(story_line(story, i), begin, strlen(begin)) == 0;
	return count;
}

static struct story *
begin_streak(int workers, int slots, const char *broken)
{
	struct cluster_conf conf;

	story_conf(&conf);
	conf.workers = workers;
	conf.slots = slots;
	conf.task_min_us = conf.task_max_us = 50000;
	conf.command = "work";
	struct story *story = story_begin(&conf);
	story_cluster(story)->conf.broken = broken;
	return story;
}

/*
 * One machine lacks a library, so it is always free and would take nearly all tasks. Once it is fixed, the worker gets
 * tasks again automatically. A failover changes nothing.
 */
START_TEST(worker_that_fails_all_tasks_is_avoided)
{
	struct story *story = begin_streak(2, _i ? 16 : 2, "w1");

	user_submit(story_actor(story, "s1"), 250, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 500);
	actor_kill(story_leader(story));
	user_submit(story_actor(story, "s1"), 250, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_drain(story);
	int failed = starts_at(story, "w1");
	ck_assert_int_eq(failed + starts_at(story, "w2"), 500);
	ck_assert_msg(failed <= 10, "%d", failed);
	story_cluster(story)->conf.broken = NULL;
	story_run_ms(story, 60000);
	user_submit(story_actor(story, "s1"), 100, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_drain(story);
	ck_assert_int_gt(starts_at(story, "w1"), failed + 20);
	story_end(story);
}
END_TEST

/* Tasks wait for w2, because they keep failing on w1. That wait ends with the session of w2. */
START_TEST(tasks_do_not_wait_for_a_lost_worker)
{
	struct story *story = begin_streak(2, 2, "w1");

	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 3600 * SECOND_US;
	user_submit(story_actor(story, "s1"), 20, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 5000);
	const int starts = starts_at(story, "w1");
	ck_assert_int_lt(starts, 18);
	actor_kill_both(story_actor(story, "w2"));
	while (tree_find(ensemble_tree(story_cluster(story)->ensemble), SIM_ROOT "/workers/w2"))
		story_run_ms(story, 10);
	story_run_ms(story, 200);
	ck_assert_int_gt(starts_at(story, "w1"), starts);
	story_end(story);
}
END_TEST

/* Tasks take 20 s, but fail on w1 after 1.2 s or 8 s. With the larger worker, only its first slots' worth is lost. */
START_TEST(worker_that_fails_slowly_is_avoided)
{
	const int slots = _i == 2 ? 16 : 2;
	struct story *story = begin_streak(3, slots, "w1");

	story_cluster(story)->conf.broken_us = _i == 1 ? 8 * SECOND_US : 1200000;
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 20 * SECOND_US;
	user_submit(story_actor(story, "s1"), 250, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 120000);
	ck_assert_int_le(starts_at(story, "w1"), slots + 8);
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 50000;
	story_end(story);
}
END_TEST

/* Returns the number of tasks that start on the broken worker w1 if a quarter of all tasks succeed even there. */
static int
starts_with_trivial_tasks(uint64_t seed)
{
	struct story *story = begin_streak(3, 2, "w1");

	story_cluster(story)->conf.broken_us = 1200000;
	story_cluster(story)->conf.trivial_ppm = 250000;
	rng_seed(&story_cluster(story)->agenda.rng, seed);
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 20 * SECOND_US;
	user_submit(story_actor(story, "s1"), 250, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 120000);
	int starts = (int)starts_at(story, "w1");
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 50000;
	story_end(story);
	return starts;
}

/*
 * The number of starts depends on where the trivial tasks fall, so the test limits its distribution. One seed in seven
 * gives more than 14 starts, and hardly any more than 30. If every success ended a failure streak, three seeds in four
 * would give more than 30, and most of them 200.
 */
START_TEST(trivial_tasks_do_not_hide_failures)
{
	const int seeds = 24;
	int above_14 = 0, above_30 = 0;

	for (int seed = 0; seed < seeds; seed++) {
		const int starts = starts_with_trivial_tasks(story_seed((uint64_t)seed));

		above_14 += starts > 14;
		above_30 += starts > 30;
	}
	ck_assert_int_le(above_14, seeds / 2);
	ck_assert_int_le(above_30, seeds / 8);
}
END_TEST

/* Slow failures on all workers are the fault of the tasks, and must not reduce the throughput by much. */
START_TEST(all_fail_slowly_everywhere)
{
	struct story *story = begin_streak(3, 4, "w1 w2 w3");

	story_cluster(story)->conf.broken_us = 5 * SECOND_US;
	user_submit(story_actor(story, "s1"), 240, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 240 / 12 * 5000 * 5 / 4);
	ck_assert_int_eq(starts_at(story, "w1") + starts_at(story, "w2") + starts_at(story, "w3"), 240);
	story_end(story);
}
END_TEST

/*
 * After many short tasks, w1 has prefetched long ones. An urgent task arrives at once or after 5 s. It must be the
 * first to start on w2, whether w2 has enough slots or not, and whether more long tasks wait in the queue or not.
 */
START_TEST(urgent_task_leaves_a_stalled_worker)
{
	struct cluster_conf conf;

	story_conf(&conf);
	conf.workers = 2;
	conf.slots = 2;
	conf.task_min_us = conf.task_max_us = 2000;
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1");
	char line[32];

	actor_stop(story_actor(story, "w2"));
	user_submit(s1, 100, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_drain(story);
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 30 * SECOND_US;
	user_submit(s1, _i & 1 ? 100 : 6, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, _i & 2 ? 5000 : 300);
	const uint64_t urgent = user_submit(s1, 1, false, PRIORITY_MAX, CLASS_EXCLUSIVE);
	story_run_ms(story, 3000);
	actor_start(story_actor(story, "w2"));
	story_run_ms(story, 5000);
	snprintf(line, sizeof line, "w2: starts t%d", (int)urgent);
	ck_assert_int_eq(story_count(story, line), 1);
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 2000;
	story_end(story);
}
END_TEST

/* The other worker has no free slot now, but has run these tasks successfully. */
START_TEST(healthy_worker_is_busy)
{
	struct story *story = begin_streak(2, 2, "w1");

	user_submit(story_actor(story, "s1"), 50, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_drain(story);
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 20 * SECOND_US;
	user_submit(story_actor(story, "s1"), 20, true, PRIORITY_DEFAULT, CLASS_OVERLAP);
	story_run_ms(story, 1000);
	int failed = starts_at(story, "w1");
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 50000;
	user_submit(story_actor(story, "s1"), 200, true, PRIORITY_MAX, CLASS_EXCLUSIVE);
	story_run_ms(story, 15000);
	ck_assert_msg(starts_at(story, "w1") <= failed + 2, "%d, then %d", failed, starts_at(story, "w1"));
	story_end(story);
}
END_TEST

/* The other worker has never tried the second class: it is busy with the first. */
START_TEST(healthy_worker_has_two_classes)
{
	struct story *story = begin_streak(_i ? 3 : 2, 2, _i ? "w1 w3" : "w1");

	user_submit(story_actor(story, "s1"), 200, true, PRIORITY_DEFAULT, CLASS_OVERLAP);
	user_submit(story_actor(story, "s1"), 200, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_drain(story);
	ck_assert_msg(starts_at(story, "w1") <= 20, "%d", starts_at(story, "w1"));
	ck_assert_msg(starts_at(story, "w3") <= 20, "%d", starts_at(story, "w3"));
	story_end(story);
}
END_TEST

START_TEST(short_tasks_share_transactions)
{
	struct cluster_conf conf;

	story_conf(&conf);
	conf.workers = 1;
	conf.slots = 4;
	conf.task_min_us = conf.task_max_us = 4000;
	struct story *story = story_begin(&conf);
	story_cluster(story)->on_request = count;
	worker_requests = 0;
	user_submit(story_actor(story, "s1"), 3000, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_drain(story);
	ck_assert_int_le(worker_requests, 150); /* a report every 20 ms would need 570 */
	story_end(story);
}
END_TEST

static struct story *urgent_story;
static int lines_before_urgent_read;

static void
note_urgent_read(void *context, struct actor *actor, const struct zk_request *request, struct mishap *mishap)
{
	(void)context;
	(void)mishap;
	if (actor_kind(actor) == ACTOR_WORKER && request->kind == REQ_GET && request->node.kind == NODE_TASK)
		lines_before_urgent_read = story_lines(urgent_story);
}

/* The prefetched tasks take less time than a read, but none of them starts while an urgent task is being read. */
START_TEST(free_slot_waits_for_an_urgent_task)
{
	struct cluster_conf conf;

	story_conf(&conf);
	conf.slots = 1;
	conf.task_min_us = conf.task_max_us = 200;
	struct story *story = urgent_story = story_begin(&conf);
	story_cluster(story)->on_request = note_urgent_read;
	user_submit(story_actor(story, "s1"), 3000, true, 2, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t1000");
	for (int round = 0; round < 12; round++) {
		char line[32];
		int others = 0;

		lines_before_urgent_read = 0;
		snprintf(line, sizeof line, "w1: starts t%d",
		    (int)user_submit(story_actor(story, "s1"), 1, false, 9, CLASS_EXCLUSIVE));
		story_until(story, line);
		ck_assert_int_gt(lines_before_urgent_read, 0);
		for (int i = lines_before_urgent_read; strcmp(story_line(story, i), line) != 0; i++)
			others += strncmp(story_line(story, i), "w1: starts ", 11) == 0;
		/* The order to start one other task may already be on its way to the runner. */
		ck_assert_int_le(others, 1);
		story_run_ms(story, 10);
	}
	story_end_large(story);
}
END_TEST

static void
count_segment_listings(void *context, struct actor *actor, const struct zk_request *request, struct mishap *mishap)
{
	(void)context;
	(void)mishap;
	requests +=
	    actor_kind(actor) == ACTOR_DISPATCHER && request->kind == REQ_LIST && request->node.kind == NODE_SEGMENT;
}

/* Submits tasks_each tasks at once, 20 times, and returns how often the leader has listed their segment meanwhile. */
static int
listings_during_submissions(int tasks_each, bool batch)
{
	struct cluster_conf conf;

	story_conf(&conf);
	conf.task_min_us = conf.task_max_us = 100;
	struct story *story = story_begin(&conf);
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE); /* creates the class */
	story_drain(story);
	person_pause(story_cluster(story), "{}"); /* so that only new tasks change the segment */
	story_run_ms(story, 1000);
	requests = 0;
	story_cluster(story)->on_request = count_segment_listings;
	for (int i = 0; i < 20; i++) {
		user_submit(story_actor(story, "s1"), tasks_each, batch, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
		story_run_ms(story, 10);
	}
	const int listings = requests;
	person_pause(story_cluster(story), "");
	story_drain(story);
	story_end(story);
	return listings;
}

START_TEST(stream_of_single_tasks_is_listed_every_20_ms)
{
	ck_assert_int_le(listings_during_submissions(12, false), 10);
}
END_TEST

START_TEST(batches_and_occasional_tasks_are_listed_at_once)
{
	ck_assert_int_ge(listings_during_submissions(12, true), 19);
	ck_assert_int_ge(listings_during_submissions(1, false), 19);
}
END_TEST

struct deletions {
	int count;
	int listed; /* listings of the segment that was deleted last */
	uint32_t last_seg;
};

static void
count_deletions(void *context, struct actor *actor, const struct zk_request *request, struct mishap *mishap)
{
	struct deletions *deletions = context;

	(void)mishap;
	if (actor_kind(actor) != ACTOR_DISPATCHER)
		return;
	if (request->kind == REQ_MULTI && strcmp(request->name, "delete-segment") == 0) {
		deletions->count++;
		deletions->last_seg = request->ops[request->op_count - 1].node.seg;
	}
	if (request->kind == REQ_LIST && request->node.kind == NODE_SEGMENT && deletions->count)
		deletions->listed += request->node.seg == deletions->last_seg;
}

/*
 * The leader's own deletion fires its watch on the segment, and that event arrives before the reply. It must not cause
 * a listing. Occasionally one follows anyway, because an earlier event has asked for it.
 */
START_TEST(deleted_segment_is_not_listed)
{
	struct deletions deletions = { 0 };
	struct cluster_conf conf;

	story_conf(&conf);
	conf.task_min_us = conf.task_max_us = 100;
	struct story *story = story_begin(&conf);
	story_cluster(story)->on_request = count_deletions;
	story_cluster(story)->request_context = &deletions;
	for (int i = 0; i < 10; i++) {
		user_submit(story_actor(story, "s1"), SEGMENT_SIZE, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
		story_drain(story);
	}
	ck_assert_int_gt(deletions.count, 2 * deletions.listed);
	story_cluster(story)->on_request = NULL;
	story_end(story);
}
END_TEST

/* Both slots of w2 have long tasks, and w1 nothing to do. */
static struct story *
begin_busy(int64_t task_us)
{
	struct story *story = begin_streak(2, 2, "w1");

	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = task_us;
	user_submit(story_actor(story, "s1"), 20, true, PRIORITY_DEFAULT, CLASS_OVERLAP);
	story_run_ms(story, 2000);
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 50000;
	return story;
}

/* The other worker would run these tasks successfully, but has never had one. */
START_TEST(untried_healthy_worker_is_busy)
{
	struct story *story = begin_busy(20 * SECOND_US);
	int failed = starts_at(story, "w1");

	user_submit(story_actor(story, "s1"), 500, true, PRIORITY_MAX, CLASS_EXCLUSIVE);
	story_run_ms(story, 60000);
	ck_assert_msg(starts_at(story, "w1") <= failed + 10, "%d, then %d", failed, starts_at(story, "w1"));
	ck_assert_int_ge(starts_at(story, "w2"), 490);
	story_end(story);
}
END_TEST

/* The tasks are faulty, but the leader cannot know that, because the only other worker stays busy. */
START_TEST(all_fail_and_others_are_busy)
{
	struct story *story = begin_busy(6 * MINUTE_US);
	int failed = starts_at(story, "w1");

	user_submit(story_actor(story, "s1"), 500, true, PRIORITY_MAX, CLASS_EXCLUSIVE);
	story_run_ms(story, 20000);
	ck_assert_msg(starts_at(story, "w1") <= failed + 10, "%d, then %d", failed, starts_at(story, "w1"));
	story_run_ms(story, 5 * 60000);
	ck_assert_msg(starts_at(story, "w1") >= failed + 500, "%d, then %d", failed, starts_at(story, "w1"));
	story_end(story);
}
END_TEST

/* The tasks are faulty. They do not wait for a third worker that is busy with other tasks. */
START_TEST(all_fail_everywhere)
{
	struct story *story = begin_streak(3, 2, NULL);

	/* Only w3 is up, so that the long tasks fill its slots and no others. */
	actor_stop(story_actor(story, "w1"));
	actor_stop(story_actor(story, "w2"));
	story_run_ms(story, 1000);
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = MINUTE_US;
	user_submit(story_actor(story, "s1"), 2, true, PRIORITY_DEFAULT, CLASS_OVERLAP);
	story_run_ms(story, 1000);
	actor_start(story_actor(story, "w1"));
	actor_start(story_actor(story, "w2"));
	story_run_ms(story, 1000);
	story_cluster(story)->conf.broken = "w1 w2 w3";
	user_submit(story_actor(story, "s1"), 500, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 5000);
	ck_assert_int_eq(starts_at(story, "w1") + starts_at(story, "w2"), 500);
	ck_assert_int_eq(starts_at(story, "w3"), 2);
	story_end(story);
}
END_TEST

/* Neither worker is blamed when half of the tasks fail, or nine in ten. */
START_TEST(many_fail_everywhere)
{
	static const int parts[] = { 2, 4, 10 };
	struct story *story = begin_streak(2, 2, NULL);

	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 10000;
	story_cluster(story)->conf.fail_ppm = 1000000 - 1000000 / (uint32_t)parts[_i];
	user_submit(story_actor(story, "s1"), 500, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 500 * 10 / 4 * 2);
	ck_assert_int_eq(starts_at(story, "w1") + starts_at(story, "w2"), 500);
	story_end(story);
}
END_TEST

Suite *story_load(void);

Suite *
story_load(void)
{
	Suite *suite = suite_create("load");
	TCase *tcase = tcase_create("load");

	tcase_set_timeout(tcase, 60);
	tcase_add_test(tcase, idle_workers_are_quiet);
	tcase_add_loop_test(tcase, exclusive_tasks_cost_six_requests, 0, 3);
	tcase_add_test(tcase, rate_limit_is_met);
	tcase_add_test(tcase, queue_is_full_by_bytes);
	tcase_add_test(tcase, failures_do_not_keep_a_queue_full);
	tcase_add_test(tcase, short_tasks_share_claims);
	tcase_add_test(tcase, finished_batches_delay_no_task);
	tcase_add_loop_test(tcase, worker_that_fails_all_tasks_is_avoided, 0, 2);
	tcase_add_test(tcase, tasks_do_not_wait_for_a_lost_worker);
	tcase_add_loop_test(tcase, worker_that_fails_slowly_is_avoided, 0, 3);
	tcase_add_test(tcase, trivial_tasks_do_not_hide_failures);
	tcase_add_test(tcase, all_fail_slowly_everywhere);
	tcase_add_loop_test(tcase, urgent_task_leaves_a_stalled_worker, 0, 4);
	tcase_add_test(tcase, healthy_worker_is_busy);
	tcase_add_loop_test(tcase, healthy_worker_has_two_classes, 0, 2);
	tcase_add_test(tcase, short_tasks_share_transactions);
	tcase_add_test(tcase, free_slot_waits_for_an_urgent_task);
	tcase_add_test(tcase, stream_of_single_tasks_is_listed_every_20_ms);
	tcase_add_test(tcase, batches_and_occasional_tasks_are_listed_at_once);
	tcase_add_test(tcase, deleted_segment_is_not_listed);
	tcase_add_test(tcase, untried_healthy_worker_is_busy);
	tcase_add_test(tcase, all_fail_and_others_are_busy);
	tcase_add_test(tcase, all_fail_everywhere);
	tcase_add_loop_test(tcase, many_fail_everywhere, 0, 3);
	suite_add_tcase(suite, tcase);
	return suite;
}
