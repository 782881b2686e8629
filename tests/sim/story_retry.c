/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of attempts that fail, are stopped, or are lost with their workers. */
#include "story.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "codec/json.h"

static struct cluster_conf conf;

static struct story *
begin(int workers, int slots)
{
	struct story *story;

	story_conf(&conf);
	conf.workers = workers;
	conf.slots = slots;
	conf.task_min_us = conf.task_max_us = 100000;
	story = story_begin(&conf);
	return story;
}

static void
submit(struct story *story, const char *fields)
{
	user_submit_fields(story_actor(story, "s1"), 1, false, fields);
}

static int64_t
now_ms(struct story *story)
{
	return story_cluster(story)->agenda.now_us / 1000;
}

/* The record of task t<serial> in "retry", "done" ...; NULL = there is none. */
static const struct znode *
record_of(struct story *story, const char *folder, uint64_t serial)
{
	char id[64], path[160], *seg, *token;

	ck_assert(invariant_accepted(story_cluster(story)->invariant, serial, id));
	seg = strchr(id, '.');
	token = strchr(seg + 1, '.');
	snprintf(path, sizeof path, SIM_ROOT "/queues/default/%s/%u/%s", folder, (unsigned)strtoul(seg + 1, NULL, 10),
	    token + 1);
	return tree_find(ensemble_tree(story_cluster(story)->ensemble), path);
}

static void
says(struct story *story, const char *folder, uint64_t serial, const char *words)
{
	const struct znode *record = record_of(story, folder, serial);

	ck_assert_msg(record && record->blob && strstr(record->blob->data, words), "%s of t%d: %s, wanted %s", folder,
	    (int)serial, record && record->blob ? record->blob->data : "none", words);
}

START_TEST(retried_after_a_delay)
{
	struct story *story = begin(1, 4);

	submit(story, "\"retries\":2,\"retry_delay\":60,\"ends\":\"2,t,0\"");
	story_until(story, "w1: -claim w1#1 t1 +retry t1");
	int64_t failed_ms = now_ms(story);
	says(story, "retry", 1, "\"runs\":1,\"failures\":1,\"losses\":0,\"crashes\":0,\"suspect\":false,\"delay\":");
	says(story, "retry", 1,
	    "\"error\":\"exit 2\",\"attempts\":[{\"attempt\":1,\"worker\":\"w1\",\"state\":\"failed\",\"exit\":2,");
	story_until(story, "w1: -claim w1#1 t1 =retry t1");
	ck_assert_int_ge(now_ms(story) - failed_ms, 45000);
	ck_assert_int_le(now_ms(story) - failed_ms, 76000);
	failed_ms = now_ms(story);
	says(story, "retry", 1, "\"runs\":2,\"failures\":2");
	says(story, "retry", 1, "{\"attempt\":2,\"worker\":\"w1\",\"state\":\"timeout\"");
	story_drain(story);
	ck_assert_int_ge(now_ms(story) - failed_ms, 90000);
	says(story, "done", 1, "\"state\":\"done\"");
	says(story, "done", 1, "\"attempt\":3");
	says(story, "done", 1, "\"attempts\":[{\"attempt\":1,");
	ck_assert_ptr_null(record_of(story, "retry", 1));
	ck_assert_str_eq(user_knows(story_actor(story, "s1"), 1), "done");
	story_end(story);
}
END_TEST

static void
keep_view(void *context, const struct queue_view *view)
{
	*(struct queue_view *)context = *view;
}

/* Checks the counters from which the leader's metrics are derived. */
START_TEST(retries_are_counted)
{
	struct story *story = begin(1, 4);
	struct queue_view view = { 0 };

	submit(story, "\"retries\":2,\"retry_delay\":60,\"ends\":\"2,t,0\"");
	submit(story, "\"retries\":1,\"retry_delay\":300,\"ends\":\"75,0\"");
	story_run_ms(story, 10000);
	dispatcher_each_queue(actor_dispatcher(story_leader(story)), now_ms(story), keep_view, &view);
	ck_assert(view.delayed == 2 && view.waiting == 0 && view.counts.retried == 2);
	story_drain(story);
	dispatcher_each_queue(actor_dispatcher(story_leader(story)), now_ms(story), keep_view, &view);
	ck_assert(view.delayed == 0 && view.counts.retried == 2 && view.counts.timed_out == 1);
	ck_assert_uint_eq(view.counts.done, 2);
	story_end(story);
}
END_TEST

/*
 * The delay depends neither on the leader nor on its clock: the next leader reads the record and waits for the
 * remainder.
 */
START_TEST(a_delay_outlives_its_leader)
{
	struct story *story = begin(1, 4);

	submit(story, "\"retries\":1,\"retry_delay\":100,\"ends\":\"2,0\"");
	submit(story, "\"retries\":1,\"retry_delay\":0,\"ends\":\"2,0\"");
	story_until(story, "w1: -claim w1#1 t1 +retry t1");
	int64_t failed_ms = now_ms(story);
	story_run_ms(story, 40000);
	actor_kill(story_leader(story));
	story_run_ms(story, 20000);
	ck_assert_int_eq(story_count(story, "w1: starts t1"), 1);
	story_drain(story);
	ck_assert_int_ge(now_ms(story) - failed_ms, 75000);
	ck_assert_int_le(now_ms(story) - failed_ms, 130000);
	says(story, "done", 1, "\"state\":\"done\"");
	story_end(story);
}
END_TEST

START_TEST(retries_used_up)
{
	struct story *story = begin(1, 4);

	submit(story, "\"retries\":3,\"retry_delay\":0,\"ends\":\"2,75,k,3\"");
	story_drain(story);
	story_expect(story,
	    "s1: +task t1\n"
	    "leader: +claim w1#1 t1\n"
	    "w1: starts t1\n"
	    "w1: -claim w1#1 t1 +retry t1\n"
	    "leader: +claim w1#1 t1\n"
	    "w1: starts t1\n"
	    "w1: -claim w1#1 t1 =retry t1\n"
	    "leader: +claim w1#1 t1\n"
	    "w1: starts t1\n"
	    "w1: -claim w1#1 t1 =retry t1\n"
	    "leader: +claim w1#1 t1\n"
	    "w1: starts t1\n"
	    "w1: -claim w1#1 t1 -task t1 -retry t1 +result t1 failed\n");
	says(story, "done", 1,
	    "\"state\":\"failed\",\"exit\":3,\"signal\":null,"
	    "\"reason_code\":\"RetriesExhausted\",\"reason\":\"retries used up\",\"attempt\":4");
	says(story, "done", 1, "{\"attempt\":2,\"worker\":\"w1\",\"state\":\"failed\",\"exit\":75");
	says(story, "done", 1, "{\"attempt\":3,\"worker\":\"w1\",\"state\":\"failed\",\"signal\":9");
	says(story, "done", 1, "\"task\":{\"argv\":[\"S1\"]");
	says(story, "done", 1, "\"class\":\"");
	says(story, "done", 1, "\"priority\":5");
	ck_assert_str_eq(user_knows(story_actor(story, "s1"), 1), "failed");
	story_end(story);
}
END_TEST

/* Without retries, or if the outcome is excluded from retries, the first attempt gives the result. */
START_TEST(non_retryable_ends_are_final)
{
	struct story *story = begin(1, 4);

	submit(story, "\"ends\":\"2\"");
	submit(story, "\"retries\":5,\"retry_on\":[\"75\"],\"ends\":\"2\"");
	submit(story, "\"retries\":5,\"no_retry_on\":[\"timeout\"],\"ends\":\"t\"");
	submit(story, "\"retries\":5,\"no_retry_on\":[\"137\"],\"ends\":\"k\"");
	submit(story, "\"retries\":1,\"retry_on\":[\"137\"],\"ends\":\"k,0\"");
	story_drain(story);
	says(story, "done", 1, "\"state\":\"failed\",\"exit\":2");
	says(story, "done", 2, "\"state\":\"failed\",\"exit\":2");
	/* To save memory, only an unsuccessful result includes the task definition. */
	says(story, "done", 1, "\"task\":{\"argv\":[\"S1\"]");
	says(story, "done", 5, "\"state\":\"done\"");
	ck_assert_ptr_null(strstr(record_of(story, "done", 5)->blob->data, "\"task\":"));
	says(story, "done", 3, "\"state\":\"timeout\"");
	ck_assert_int_eq(story_count(story, "w1: starts t2"), 1);
	ck_assert_int_eq(story_count(story, "w1: starts t4"), 1);
	ck_assert_int_eq(story_count(story, "w1: starts t5"), 2); /* 137 is a kill */
	story_end(story);
}
END_TEST

START_TEST(retried_a_hundred_times)
{
	struct story *story = begin(1, 4);
	int retries = 0;

	submit(story, "\"retries\":100,\"retry_delay\":2,\"retry_max_delay\":2,\"ends\":\"75\"");
	story_until(story, "w1: -claim w1#1 t1 =retry t1");
	says(story, "retry", 1, "\"runs\":2,\"failures\":2,\"losses\":0,");
	story_drain(story);
	for (int i = 0; i < story_lines(story); i++)
		retries += strstr(story_line(story, i), "retry t1") && !strstr(story_line(story, i), "-retry");
	ck_assert_int_eq(retries, 100);
	says(story, "done", 1, "\"state\":\"failed\",\"exit\":75");
	says(story, "done", 1, "\"attempt\":101");
	says(story, "done", 1, "{\"attempt\":8,");
	says(story, "done", 1, "{\"attempt\":93,");
	ck_assert_ptr_null(strstr(record_of(story, "done", 1)->blob->data, "{\"attempt\":9,"));
	story_end(story);
}
END_TEST

/* A draining worker stops the task at its deadline, which does not use up a retry. */
START_TEST(drain_uses_no_retry)
{
	struct story *story = begin(2, 4);

	actor_stop(story_actor(story, "w2"));
	story_run_ms(story, 1000);
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 100 * SECOND_US;
	submit(story, "\"retries\":1,\"retry_delay\":1,\"ends\":\"0,2,3\"");
	story_until(story, "w1: starts t1");
	actor_start(story_actor(story, "w2"));
	story_run_ms(story, 1000);
	actor_stop(story_actor(story, "w1"));
	story_until(story, "w2: starts t1");
	says(story, "retry", 1, "\"runs\":1,\"failures\":0,\"losses\":0,\"crashes\":0,\"suspect\":false,\"error\":");
	says(story, "retry", 1,
	    "{\"attempt\":1,\"worker\":\"w1\",\"state\":\"returned\",\"signal\":9,"
	    "\"reason_code\":\"Drained\",\"reason\":\"worker drained\"");
	story_drain(story);
	says(story, "done", 1,
	    "\"exit\":3,\"signal\":null,"
	    "\"reason_code\":\"RetriesExhausted\",\"reason\":\"retries used up\",\"attempt\":3");
	story_end(story);
}
END_TEST

static struct story *
lost(const char *fields)
{
	struct story *story = begin(2, 4);

	actor_stop(story_actor(story, "w2"));
	story_run_ms(story, 1000);
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 100 * SECOND_US;
	submit(story, fields);
	story_until(story, "w1: starts t1");
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 100000;
	actor_start(story_actor(story, "w2"));
	story_run_ms(story, 1000);
	actor_reboot(story_actor(story, "w1"));
	actor_kill_both(story_actor(story, "w1"));
	return story;
}

START_TEST(lost_and_retried)
{
	struct story *story = lost("\"retries\":1,\"retry_delay\":0,\"ends\":\"0,2,0\"");

	story_until(story, "w2: starts t1");
	says(story, "retry", 1, "\"runs\":1,\"failures\":0,\"losses\":1,\"crashes\":0,\"suspect\":false");
	says(story, "retry", 1,
	    "{\"attempt\":1,\"worker\":\"w1\",\"state\":\"lost\","
	    "\"reason_code\":\"WorkerLost\",\"reason\":\"worker lost\"");
	story_drain(story);
	says(story, "done", 1, "\"state\":\"done\"");
	says(story, "done", 1, "\"attempt\":3");
	story_end(story);
}
END_TEST

START_TEST(lost_and_failed)
{
	struct story *story = lost("\"retries\":1,\"on_lost\":\"fail\"");

	story_drain(story);
	ck_assert_int_eq(story_count(story, "w1: =claim w1#1 t1 started"), 1);
	ck_assert_int_eq(story_count(story, "leader: -claim w1#1 t1 -task t1 +result t1 lost"), 1);
	says(story, "done", 1, "\"reason_code\":\"WorkerLost\",\"reason\":\"worker lost\",\"attempt\":1");
	says(story, "done", 1, "\"task\":{\"argv\":[\"S1\"]");
	ck_assert_str_eq(user_knows(story_actor(story, "s1"), 1), "lost");
	story_end(story);
}
END_TEST

START_TEST(lost_and_held)
{
	struct story *story = lost("\"on_lost\":\"hold\"");

	story_until(story, "leader: -claim w1#1 t1 +retry t1 +hold t1");
	story_run_ms(story, 60000);
	ck_assert_int_eq(story_count(story, "w2: starts t1"), 0);
	says(story, "retry", 1, "\"losses\":1");
	user_release(story_actor(story, "s1"), 1);
	story_drain(story);
	ck_assert_int_eq(story_count(story, "w2: starts t1"), 1);
	says(story, "done", 1, "\"state\":\"done\"");
	says(story, "done", 1, "\"attempts\":[{\"attempt\":1,\"worker\":\"w1\",\"state\":\"lost\"");
	story_end(story);
}
END_TEST

/*
 * A user holds the running task, and releases it just before, at or after the moment at which its worker is declared
 * lost. The invariants check every step, and in the end the task is released.
 */
START_TEST(lost_and_held_while_a_hold_is_released)
{
	int64_t revoked_us = INT64_MAX;

	for (int try = 0; try < 12; try++) {
		struct story *story = lost("\"on_lost\":\"hold\"");
		struct agenda *agenda = &story_cluster(story)->agenda;
		char id[64];

		ck_assert(invariant_accepted(story_cluster(story)->invariant, 1, id));
		person_ask(story_cluster(story), id, "{\"v\":1,\"hold\":true}");
		if (try > 0) {
			story_run_ms(story, (revoked_us - agenda->now_us) / 1000 - 5);
			cluster_run(story_cluster(story), revoked_us - 4000 + try * 600);
		} else {
			story_until(story, "leader: -claim w1#1 t1 +retry t1 +hold t1 -order w1#1 release");
			revoked_us = agenda->now_us;
		}
		ck_assert(user_release(story_actor(story, "s1"), 1));
		story_run_ms(story, 20000);
		person_release_all(story_cluster(story));
		story_drain(story);
		story_end(story);
	}
}
END_TEST

/*
 * The policy would choose the same worker again, but a task returns to where it just failed only if no other worker
 * exists.
 */
START_TEST(a_retry_prefers_another_worker)
{
	struct story *story = begin(2, 1);

	submit(story, "\"retries\":5,\"retry_delay\":1,\"ends\":\"1,1,1,1,0\",\"policy\":\"hash\",\"affinity\":\"k\"");
	story_run_ms(story, 500);
	const char *first = story_count(story, "w1: starts t1") ? "w1: starts t1" : "w2: starts t1";
	const char *second = first[1] == '1' ? "w2: starts t1" : "w1: starts t1";
	story_drain(story);
	ck_assert_int_eq(story_count(story, first), 3);
	ck_assert_int_eq(story_count(story, second), 2);
	story_end(story);
}
END_TEST

/* The task was assigned but had not started, so losing the worker costs it nothing. */
START_TEST(lost_before_it_started)
{
	struct story *story = begin(2, 1);
	struct actor *s1 = story_actor(story, "s1");

	actor_stop(story_actor(story, "w2"));
	/* Short tasks first, so that the worker wants claims ahead. */
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 5000;
	user_submit(s1, 40, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_drain(story);
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 3 * SECOND_US;
	user_submit_fields(s1, 2, true, "\"on_lost\":\"fail\"");
	story_until(story, "w1: starts t41");
	story_run_ms(story, 500);
	actor_start(story_actor(story, "w2"));
	actor_reboot(story_actor(story, "w1"));
	actor_kill_both(story_actor(story, "w1"));
	story_drain(story);
	says(story, "done", 41, "\"state\":\"lost\"");
	says(story, "done", 42, "\"state\":\"done\"");
	says(story, "done", 42, "\"reason\":\"worker lost before the task started\"");
	story_end(story);
}
END_TEST

/*
 * No leader can revoke the claims. The runner stops the tasks when the lease expires, and the worker decides their
 * outcome when it reconnects. _i: whether they are paused first, and killed at their pause limit.
 */
START_TEST(lease_expires_without_a_leader)
{
	static const char *const fields[] = { "\"retries\":1", "\"on_lost\":\"fail\"", "\"on_lost\":\"hold\"",
		"\"mode\":\"at-most-once\"" };

	story_conf(&conf);
	conf.dispatchers = 1;
	conf.slots = 4;
	conf.pause_limit_ms = _i ? 10000 : 0;
	conf.task_min_us = conf.task_max_us = 200 * SECOND_US;
	struct story *story = story_begin(&conf);
	struct cluster *cluster = story_cluster(story);
	struct actor *leader = story_leader(story), *s1 = story_actor(story, "s1");

	for (int i = 0; i < 4; i++)
		user_submit_fields(s1, 1, false, fields[i]);
	story_run_ms(story, 2000);
	cluster->conf.task_min_us = cluster->conf.task_max_us = 100000;
	actor_stop(leader);
	client_silence(actor_client(story_actor(story, "w1")), cluster->agenda.now_us + 60 * SECOND_US);
	story_run_ms(story, 90000);
	says(story, "retry", 1, "\"runs\":1,\"failures\":0,\"losses\":0,\"crashes\":0,\"suspect\":false");
	says(story, "retry", 1,
	    "\"state\":\"returned\",\"signal\":9,\"reason_code\":\"LeaseExpired\",\"reason\":\"lease expired\"");
	says(story, "done", 2, "\"state\":\"lost\"");
	says(story, "done", 2, "\"reason_code\":\"LeaseExpired\",\"reason\":\"lease expired\"");
	says(story, "retry", 3, "\"hold\":true");
	says(story, "done", 4, "\"state\":\"lost\"");
	actor_start(leader);
	story_run_ms(story, 30000);
	says(story, "done", 1, "\"state\":\"done\"");
	ck_assert_int_eq(story_count(story, "leader: +hold t3 =retry t3"), 1);
	ck_assert_ptr_null(strstr(record_of(story, "retry", 3)->blob->data, "\"hold\""));
	ck_assert_ptr_null(record_of(story, "done", 3));
	ck_assert(user_release(s1, 3));
	story_drain(story);
	says(story, "done", 3, "\"state\":\"done\"");
	story_end(story);
}
END_TEST

START_TEST(at_most_once_ends_with_its_worker)
{
	struct story *story = lost("\"mode\":\"at-most-once\"");

	story_drain(story);
	ck_assert_int_eq(story_count(story, "leader: -claim w1#1 t1 -task t1 +result t1 lost"), 1);
	says(story, "done", 1, "\"task\":{\"argv\":[\"S1\"]");
	story_end(story);
}
END_TEST

START_TEST(unsaved_files_use_no_retry)
{
	static const struct {
		const char *fields, *state, *attempt;
	} cases[] = {
		{ "\"ends\":\"u,u,0\"", "\"state\":\"done\"", "\"attempt\":3,\"fence" },
		{ "\"ends\":\"u\"", "\"state\":\"failed\"", "\"attempt\":3,\"fence" },
		{ "\"retries\":1,\"ends\":\"u,2,u\"", "\"state\":\"failed\"", "\"attempt\":4,\"fence" },
		{ "\"mode\":\"at-most-once\",\"ends\":\"u,0\"", "\"state\":\"failed\"", "\"attempt\":1,\"fence" },
	};
	struct story *story = begin(2, 4);

	submit(story, cases[_i].fields);
	story_drain(story);
	says(story, "done", 1, cases[_i].state);
	says(story, "done", 1, cases[_i].attempt);
	says(story, "done", 1, "ReturnFailed");
	story_end(story);
}
END_TEST

START_TEST(cancelled_while_delayed)
{
	struct story *story = begin(1, 4);
	struct actor *s1 = story_actor(story, "s1");

	submit(story, "\"retries\":1,\"retry_delay\":1000,\"ends\":\"2,0\"");
	story_until(story, "w1: -claim w1#1 t1 +retry t1");
	story_run_ms(story, 5000);
	story_forget(story);
	ck_assert(user_cancel(s1, 1));
	story_run_ms(story, 500);
	story_expect(story,
	    "s1: +request t1 cancel\n"
	    "leader: -task t1 -retry t1 +result t1 cancelled\n"
	    "leader: -request t1\n");
	says(story, "done", 1, "\"attempts\":[{\"attempt\":1,\"worker\":\"w1\",\"state\":\"failed\",\"exit\":2,");
	says(story, "done", 1, "\"task\":{\"argv\":[\"S1\"]");
	story_end(story);
}
END_TEST

/* A delayed task stays delayed when its priority changes. */
START_TEST(updated_while_delayed)
{
	struct story *story = begin(1, 4);

	submit(story, "\"retries\":1,\"retry_delay\":100,\"ends\":\"2,0\"");
	story_until(story, "w1: -claim w1#1 t1 +retry t1");
	int64_t failed_ms = now_ms(story);
	story_run_ms(story, 5000);
	ck_assert(user_update(story_actor(story, "s1"), 1, 9, -1));
	story_run_ms(story, 1000);
	ck_assert_str_eq(user_update_knows(story_actor(story, "s1"), 1), "updated");
	story_drain(story);
	ck_assert_int_ge(now_ms(story) - failed_ms, 75000);
	story_end(story);
}
END_TEST

/* The retry delay keeps running while the task is held, and still applies after the release. */
START_TEST(held_while_delayed)
{
	struct story *story = begin(1, 4);
	struct actor *s1 = story_actor(story, "s1");

	submit(story, "\"retries\":1,\"retry_delay\":100,\"ends\":\"2,0\"");
	story_until(story, "w1: -claim w1#1 t1 +retry t1");
	int64_t failed_ms = now_ms(story);
	story_run_ms(story, 1000);
	user_hold(s1, 1);
	story_run_ms(story, 5000);
	user_release(s1, 1);
	story_drain(story);
	ck_assert_int_ge(now_ms(story) - failed_ms, 75000);
	story_end(story);
}
END_TEST

/* Without its retry record a failing task would be retried forever, so the missing parent znode is recreated. */
START_TEST(parent_of_retry_records_is_recreated)
{
	struct story *story = begin(1, 4);

	story_cluster(story)->quiet = false;
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 3 * SECOND_US;
	submit(story, "\"retries\":1,\"retry_delay\":0,\"ends\":\"2\"");
	story_until(story, "w1: starts t1");
	char path[160];
	const struct znode *task = record_of(story, "retry", 1);
	ck_assert_ptr_null(task);
	char id[64];
	ck_assert(invariant_accepted(story_cluster(story)->invariant, 1, id));
	snprintf(path, sizeof path, SIM_ROOT "/queues/default/retry/%u",
	    (unsigned)strtoul(strchr(id, '.') + 1, NULL, 10));
	person_delete(story_cluster(story), path);
	story_drain(story);
	says(story, "done", 1, "\"reason_code\":\"RetriesExhausted\",\"reason\":\"retries used up\",\"attempt\":2");
	story_end(story);
}
END_TEST

/* The tasks of a batch take their payloads from the batch. */
START_TEST(tasks_of_a_batch_are_retried)
{
	struct story *story = begin(1, 4);

	user_submit_fields(story_actor(story, "s1"), 3, true, "\"retries\":1,\"retry_delay\":5,\"ends\":\"2,0\"");
	story_drain(story);
	for (uint64_t serial = 1; serial <= 3; serial++)
		says(story, "done", serial, "\"attempt\":2");
	story_end(story);
}
END_TEST

Suite *story_retry(void);

Suite *
story_retry(void)
{
	Suite *suite = suite_create("retry");
	TCase *tests = tcase_create("all");

	tcase_set_timeout(tests, 60);
	tcase_add_test(tests, retried_after_a_delay);
	tcase_add_test(tests, retries_are_counted);
	tcase_add_test(tests, a_delay_outlives_its_leader);
	tcase_add_test(tests, retries_used_up);
	tcase_add_test(tests, non_retryable_ends_are_final);
	tcase_add_test(tests, retried_a_hundred_times);
	tcase_add_test(tests, drain_uses_no_retry);
	tcase_add_test(tests, lost_and_retried);
	tcase_add_test(tests, lost_and_failed);
	tcase_add_test(tests, lost_and_held);
	tcase_add_test(tests, lost_and_held_while_a_hold_is_released);
	tcase_add_test(tests, a_retry_prefers_another_worker);
	tcase_add_test(tests, lost_before_it_started);
	tcase_add_loop_test(tests, lease_expires_without_a_leader, 0, 2);
	tcase_add_test(tests, at_most_once_ends_with_its_worker);
	tcase_add_loop_test(tests, unsaved_files_use_no_retry, 0, 4);
	tcase_add_test(tests, cancelled_while_delayed);
	tcase_add_test(tests, updated_while_delayed);
	tcase_add_test(tests, held_while_delayed);
	tcase_add_test(tests, parent_of_retry_records_is_recreated);
	tcase_add_test(tests, tasks_of_a_batch_are_retried);
	suite_add_tcase(suite, tests);
	return suite;
}
