/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of services (restart always). The simulator's invariants check that two copies never run at once. */
#include "story.h"

#include <stdio.h>
#include <string.h>

#include "codec/json.h"

#define DAY_US (86400 * SECOND_US)
#define SERVICE "\"restart\":\"always\""

static struct cluster_conf conf;
static struct arena arena;

static void
set_run_time(struct story *story, int64_t us)
{
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = us;
}

/* Submits the service t1 to two workers. */
static struct story *
begin(const char *fields, int64_t run_us, uint64_t seed)
{
	story_conf(&conf);
	conf.seed += seed;
	conf.workers = 2;
	conf.slots = 2;
	struct story *story = story_begin(&conf);
	set_run_time(story, run_us);
	user_submit_fields(story_actor(story, "s1"), 1, false, fields);
	story_run_ms(story, 500);
	return story;
}

static void
cancel_and_end(struct story *story)
{
	struct actor *user = story_actor(story, "s1");

	ck_assert_str_eq(user_knows(user, 1), "accepted");
	ck_assert(user_cancel(user, 1));
	story_drain(story);
	ck_assert_str_eq(user_knows(user, 1), "cancelled");
	arena_free(&arena);
	story_end(story);
}

static struct rec_retry
read_retry(struct story *story)
{
	char id[64], path[160];
	struct record record;
	const char *why;

	ck_assert(invariant_accepted(story_cluster(story)->invariant, 1, id));
	snprintf(path, sizeof path, SIM_ROOT "/queues/default/retry/0/%s", strrchr(id, '.') + 1);
	const struct znode *znode = tree_find(ensemble_tree(story_cluster(story)->ensemble), path);
	ck_assert_ptr_nonnull(znode);
	ck_assert(record_decode(&arena, REC_RETRY, znode->blob->data, znode->blob->len, &record, &why));
	return record.retry;
}

static struct worker_view
view_of(struct actor *actor)
{
	struct worker_view view = { 0 };

	if (actor_up(actor))
		worker_view(actor_worker(actor), &view);
	return view;
}

/* Returns the only worker that runs the service. */
static struct actor *
host_of_service(struct story *story)
{
	struct actor *w1 = story_actor(story, "w1"), *w2 = story_actor(story, "w2");

	ck_assert_int_eq(view_of(w1).services + view_of(w2).services, 1);
	return view_of(w1).services ? w1 : w2;
}

START_TEST(service_restarts_after_every_end)
{
	static const enum attempt_end ends[] = { ATTEMPT_DONE, ATTEMPT_FAILED, ATTEMPT_TIMEOUT, ATTEMPT_FAILED };
	struct story *story = begin(SERVICE ",\"ends\":\"0,2,t,k,1\"", 100000, 0);

	for (int i = 0; i < 4; i++) {
		while (read_retry(story).attempt_count <= i)
			story_run_ms(story, 100);
		const struct rec_retry retry = read_retry(story);
		ck_assert_int_eq(retry.attempts[i].end, ends[i]);
		ck_assert(retry.delay_ms >= 750 << i && retry.delay_ms <= 1250 << i);
	}
	story_run_ms(story, 3600 * 1000);
	const struct rec_retry retry = read_retry(story);
	ck_assert(retry.runs > 50 && retry.runs < 90 && retry.failures == 0);
	ck_assert(retry.delay_ms >= 45000 && retry.delay_ms <= 75000);
	ck_assert_int_eq(retry.attempt_count, 2 * ATTEMPTS_KEPT);

	set_run_time(story, 61 * SECOND_US);
	story_run_ms(story, 140000);
	ck_assert_int_le(read_retry(story).delay_ms, 1250);
	cancel_and_end(story);
}
END_TEST

static void
reject_streaks(void *context, struct actor *actor, const struct zk_request *request, struct mishap *mishap)
{
	(void)context;
	(void)actor;
	(void)mishap;
	for (int i = 0; i < request->op_count; i++) {
		const struct record *record = request->ops[i].record;

		ck_assert(!record || record->kind != REC_REPORT ||
		    (!record->report.streak_count && !record->report.prefetch));
	}
}

START_TEST(crash_loop_does_not_count_against_workers)
{
	struct story *story = begin(SERVICE ",\"retry_max_delay\":0.1,\"ends\":\"1\"", 1000, 0);

	story_cluster(story)->on_request = reject_streaks;
	story_run_ms(story, 20000);
	ck_assert_uint_gt(read_retry(story).runs, 50);
	cancel_and_end(story);
}
END_TEST

/* The simulated workers have a drain deadline of 20 s, which a service must not wait for. */
START_TEST(drain_and_stop_move_a_service)
{
	struct story *story = begin(SERVICE, DAY_US, 0);
	struct actor *first = host_of_service(story);
	char path[64];

	snprintf(path, sizeof path, SIM_ROOT "/drain/%s", actor_name(first));
	person_make(story_cluster(story), path, "{\"v\":1,\"mode\":\"finish\"}");
	story_run_ms(story, 5000);
	struct actor *second = host_of_service(story);
	ck_assert_ptr_ne(second, first);
	person_delete(story_cluster(story), path);
	actor_stop(second);
	story_run_ms(story, 5000);
	ck_assert_ptr_eq(host_of_service(story), first);
	ck_assert_uint_eq(read_retry(story).backoff, 0);
	cancel_and_end(story);
}
END_TEST

/* The coordinator that drains has not read the task yet. */
START_TEST(an_adopted_service_is_moved)
{
	struct story *story = begin(SERVICE, DAY_US, 0);
	struct actor *first = host_of_service(story);
	char path[64];

	actor_kill(first);
	snprintf(path, sizeof path, SIM_ROOT "/drain/%s", actor_name(first));
	person_make(story_cluster(story), path, "{\"v\":1,\"mode\":\"finish\"}");
	story_run_ms(story, 15000);
	ck_assert_ptr_ne(host_of_service(story), first);
	cancel_and_end(story);
}
END_TEST

/* After a reboot the leader revokes the claim; after the death of its runner, the worker's next start returns it. */
START_TEST(lost_service_is_never_a_suspect)
{
	struct story *story = begin(SERVICE, DAY_US, 0);

	for (uint32_t losses = 1; losses <= 2 * CRASH_LIMIT; losses++) {
		struct actor *host = host_of_service(story);

		if (_i)
			actor_reboot(host);
		else
			actor_kill_runner(host);
		story_run_ms(story, 1000);
		actor_start(host);
		story_run_ms(story, 90000);
		const struct rec_retry retry = read_retry(story);
		ck_assert(retry.losses == losses && !retry.suspect && !retry.crashes);
		ck_assert_int_eq(retry.attempts[retry.attempt_count - 1].reason_code,
		    _i ? END_WORKER_LOST : END_WORKER_RESTARTED);
	}
	cancel_and_end(story);
}
END_TEST

START_TEST(service_survives_random_faults)
{
	struct story *story = begin(SERVICE, 20 * SECOND_US, (uint64_t)_i);
	void (*const faults[])(struct actor *) = { actor_stop, actor_kill, actor_kill_runner, actor_kill_both,
		actor_reboot };
	struct rng rng;

	rng_seed(&rng, story_seed((uint64_t)_i));
	for (int i = 0; i < 30; i++) {
		struct actor *worker = story_actor(story, rng_below(&rng, 2) ? "w1" : "w2");
		const uint64_t fault = rng_below(&rng, 6);

		if (!actor_up(worker))
			actor_start(worker);
		else if (fault < 5)
			faults[fault](worker);
		else
			client_silence(actor_client(worker), story_cluster(story)->agenda.now_us + 60 * SECOND_US);
		story_run_ms(story, (int64_t)rng_below(&rng, 30000));
	}
	set_run_time(story, DAY_US);
	cluster_heal(story_cluster(story));
	story_run_ms(story, 300000);
	host_of_service(story);
	cancel_and_end(story);
}
END_TEST

/* The cancel arrives at every phase of the restart cycle. */
START_TEST(cancel_wins_against_a_restart)
{
	struct story *story = begin(SERVICE ",\"retry_max_delay\":0.01", 10000, 0);

	story_run_ms(story, 3 * _i);
	cancel_and_end(story);
}
END_TEST

START_TEST(forced_deletion_ends_a_service)
{
	struct story *story = begin(SERVICE ",\"retry_max_delay\":0.01", _i ? DAY_US : 10000, 0);

	person_delete_queue(story_cluster(story), "default", true);
	story_run_ms(story, 60000);
	ck_assert_ptr_null(tree_find(ensemble_tree(story_cluster(story)->ensemble),
	    SIM_ROOT "/queues/default/tasks/0"));
	ck_assert_int_eq(view_of(story_actor(story, "w1")).running + view_of(story_actor(story, "w2")).running, 0);
	story_leave(story);
}
END_TEST

Suite *story_service(void);

Suite *
story_service(void)
{
	Suite *suite = suite_create("service");
	TCase *tests = tcase_create("all");

	tcase_set_timeout(tests, 60);
	tcase_add_test(tests, service_restarts_after_every_end);
	tcase_add_test(tests, crash_loop_does_not_count_against_workers);
	tcase_add_test(tests, drain_and_stop_move_a_service);
	tcase_add_test(tests, an_adopted_service_is_moved);
	tcase_add_loop_test(tests, lost_service_is_never_a_suspect, 0, 2);
	tcase_add_loop_test(tests, service_survives_random_faults, 0, 10);
	tcase_add_loop_test(tests, cancel_wins_against_a_restart, 0, 15);
	tcase_add_loop_test(tests, forced_deletion_ends_a_service, 0, 2);
	suite_add_tcase(suite, tests);
	return suite;
}
