/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Scenarios of which failures count against a worker, and which tasks they hold back. story_load.c has those that limit
 * the damage of a broken worker.
 */
#include <stdio.h>
#include <string.h>

#include "story.h"
#include "truth.h"

static struct story *story;
static struct cluster_conf *conf;
static struct actor *user;
static int payload_reads; /* by dispatchers */

static void
inspect_request(void *context, struct actor *actor, const struct zk_request *request, struct mishap *mishap)
{
	(void)context;
	(void)mishap;
	payload_reads += actor && actor_kind(actor) == ACTOR_DISPATCHER && request->kind == REQ_GET &&
	    (request->node.kind == NODE_TASK || request->node.kind == NODE_BATCH);
}

static void
set_run_time(int64_t us)
{
	conf->task_min_us = conf->task_max_us = us;
}

/* Starts two workers of one slot. All tasks outside jobs have the same command, until conf->command is changed. */
static void
begin(void)
{
	struct cluster_conf initial;

	story_conf(&initial);
	initial.workers = 2;
	initial.slots = 1;
	initial.command = "work";
	story = story_begin(&initial);
	conf = &story_cluster(story)->conf;
	user = story_actor(story, "s1");
	set_run_time(10000);
	payload_reads = 0;
	story_cluster(story)->on_request = inspect_request;
}

static int
count_starts(const char *worker)
{
	char prefix[32];
	int count = 0;

	snprintf(prefix, sizeof prefix, "%s: starts ", worker);
	for (int i = 0; i < story_lines(story); i++)
		count += strncmp(story_line(story, i), prefix, strlen(prefix)) == 0;
	return count;
}

/* Gives w2 a task of another command that runs for a minute. Starts are counted from here. */
static void
occupy_w2(void)
{
	const char *command = conf->command;

	conf->command = NULL;
	set_run_time(MINUTE_US);
	user_submit_fields(user, 1, false, "\"on\":\"w2\"");
	story_run_ms(story, 1000);
	set_run_time(10000);
	conf->command = command;
	story_forget(story);
}

enum way {
	SINGLE_TASKS,
	BATCH,
	JOB,
	WAYS
};

/* Submits tasks whose attempts end as "ends" says, and returns the serial number of the last. */
static uint64_t
submit(enum way way, int count, const char *ends)
{
	char text[100];

	if (way == JOB) {
		snprintf(text, sizeof text, "{'stages':[{'numbers':'1-%d','task':{'env':{'ends':'%s'}}}]}", count,
		    ends);
		return user_submit_job(user, text) + (uint64_t)count;
	}
	snprintf(text, sizeof text, "\"ends\":\"%s\"", ends);
	return user_submit_fields(user, count, way == BATCH, text) + (uint64_t)count - 1;
}

/* Checks that both the leader and an observer give this reason for the task. */
static void
expect_reason(uint64_t serial, enum reason reason)
{
	struct truth truth;
	char name[32];

	snprintf(name, sizeof name, "t%d", (int)serial);
	ck_assert(truth_look(story_cluster(story), &truth));
	const struct said *said = truth_of(story_cluster(story), &truth, name);
	ck_assert_ptr_nonnull(said);
	ck_assert_int_eq(said->leader, reason);
	ck_assert_int_eq(said->observer, reason);
	truth_free(&truth);
}

/* Like grep without a match. The leader reads a command that keeps failing, to see whether it runs elsewhere. */
START_TEST(ordinary_exit_codes_do_not_count)
{
	begin();
	occupy_w2();
	submit(_i, 40, "1");
	story_run_ms(story, 3000);
	ck_assert_int_eq(count_starts("w1"), 40);
	ck_assert_int_le(payload_reads, _i == SINGLE_TASKS ? 41 : 2);
	story_end(story);
}
END_TEST

START_TEST(abnormal_ends_count_at_once)
{
	static const char *const ends[] = { "126", "127", "k", "t" };

	begin();
	occupy_w2();
	const uint64_t last = submit(_i % WAYS, 40, ends[_i / WAYS]);
	story_run_ms(story, 10000);
	ck_assert_int_eq(count_starts("w1"), STREAK_MIN);
	expect_reason(last, REASON_FAILING);
	story_end(story);
}
END_TEST

/* Another command and another job pass the waiting tasks of their class, also under a new leader. */
START_TEST(unrelated_tasks_are_not_held_back)
{
	begin();
	occupy_w2();
	const uint64_t last = submit(_i % WAYS, 100, "127");
	story_run_ms(story, 3000);
	if (_i >= WAYS) {
		actor_stop(story_leader(story));
		story_run_ms(story, 3000);
	}
	conf->command = "other";
	submit(SINGLE_TASKS, 5, "0");
	submit(JOB, 5, "0");
	story_run_ms(story, 2000);
	ck_assert_int_eq(count_starts("w1"), STREAK_MIN + 10);
	expect_reason(last, REASON_FAILING);
	set_run_time(MINUTE_US);
	const uint64_t second = submit(BATCH, 20, "0");
	story_run_ms(story, 2000);
	expect_reason(second, REASON_NO_SLOT);
	set_run_time(10000);
	story_end(story);
}
END_TEST

START_TEST(ordinary_exit_codes_count_after_a_success_elsewhere)
{
	begin();
	conf->broken = "w1";
	conf->broken_exit = 1;
	user_submit_fields(user, 1, false, "\"on\":\"w2\"");
	story_drain(story);
	story_forget(story);
	submit(_i, 200, "0");
	story_drain(story);
	/* The job itself must first succeed on w2. */
	ck_assert_int_le(count_starts("w1"), _i == JOB ? 20 : 10);
	story_end(story);
}
END_TEST

START_TEST(success_counts_while_its_worker_is_busy)
{
	begin();
	conf->broken = "w1";
	conf->broken_exit = 1;
	user_submit_fields(user, 1, false, "\"on\":\"w2\"");
	story_drain(story);
	occupy_w2();
	submit(_i, 40, "0");
	story_run_ms(story, 10000);
	ck_assert_int_le(count_starts("w1"), 10);
	story_end(story);
}
END_TEST

/* The exception of a Python call. */
START_TEST(exit_code_65_never_counts)
{
	begin();
	user_submit_fields(user, 1, false, "\"on\":\"w2\"");
	story_drain(story);
	occupy_w2();
	submit(BATCH, 40, _i ? "1" : "65");
	story_run_ms(story, 3000);
	ck_assert_int_eq(count_starts("w1"), _i ? STREAK_MIN : 40);
	story_end(story);
}
END_TEST

/* Like grep with few matches: w2 has had a match, but also failures, and is now busy with something else. */
START_TEST(tasks_that_also_fail_elsewhere_do_not_wait)
{
	begin();
	user_submit_fields(user, 1, false, "\"on\":\"w2\"");
	story_drain(story);
	user_submit_fields(user, 2, false, "\"on\":\"w2\",\"ends\":\"1\"");
	story_drain(story);
	occupy_w2();
	submit(BATCH, 40, "1");
	story_run_ms(story, 3000);
	ck_assert_int_eq(count_starts("w1"), 40);
	story_end(story);
}
END_TEST

/* More commands fail than a worker keeps counts for. They neither add up, nor displace a command that keeps failing. */
START_TEST(different_commands_are_counted_separately)
{
	begin();
	occupy_w2();
	submit(BATCH, 20, "127");
	story_run_ms(story, 1000);
	conf->command = NULL;
	submit(_i, 4 * STREAKS_MAX, "127");
	story_run_ms(story, 10000);
	ck_assert_int_eq(count_starts("w1"), STREAK_MIN + 4 * STREAKS_MAX);
	ck_assert_int_le(payload_reads, _i == BATCH ? 5 : 4 * STREAKS_MAX + 5);
	story_end(story);
}
END_TEST

START_TEST(retries_with_ordinary_exit_codes_are_not_delayed)
{
	begin();
	occupy_w2();
	user_submit_fields(user, 1, false, "\"ends\":\"1,1,1,1,1,1,0\",\"retries\":6,\"retry_delay\":0");
	story_run_ms(story, 3000);
	ck_assert_int_eq(count_starts("w1"), 7);
	story_end(story);
}
END_TEST

/* w2 has not finished a task yet, but that it runs one shows that the command can start. No trials are needed. */
START_TEST(long_task_elsewhere_prevents_trials)
{
	begin();
	conf->broken = "w1";
	conf->broken_exit = _i < WAYS ? 127 : 1;
	set_run_time(6 * MINUTE_US);
	const uint64_t last = submit(_i % WAYS, 100, "0");
	story_run_ms(story, 5 * 60000);
	ck_assert_int_le(count_starts("w1"), 10);
	expect_reason(last, REASON_FAILING);
	set_run_time(10000);
	story_end(story);
}
END_TEST

/* Each worker in turn sees the other run a task, which must not make them wait for each other. */
START_TEST(work_that_fails_everywhere_ends_promptly)
{
	static const int64_t run_ms[] = { 10, 2000 };

	begin();
	set_run_time(run_ms[_i / WAYS] * 1000);
	submit(_i % WAYS, 40, "1");
	story_run_ms(story, 20 * run_ms[_i / WAYS] + 3000);
	ck_assert_int_eq(count_starts("w1") + count_starts("w2"), 40);
	story_end(story);
}
END_TEST

/* w2 has prefetched a task of the failing work behind a long task. That claim does not show that the work can run. */
START_TEST(prefetched_task_elsewhere_does_not_delay_failing_work)
{
	begin();
	conf->command = "short";
	submit(BATCH, 80, "0");
	story_drain(story);
	conf->command = NULL;
	set_run_time(MINUTE_US);
	user_submit_fields(user, 1, false, "\"on\":\"w2\"");
	story_run_ms(story, 100);
	set_run_time(10000);
	conf->command = "work";
	story_forget(story);
	submit(_i, 200, "1");
	story_run_ms(story, 10000);
	ck_assert_int_eq(count_starts("w1"), 200);
	story_end(story);
}
END_TEST

/*
 * The first job fills w2, and is barred from w1. The second goes first, so the trials of the first must not let it back
 * onto w1. It fails either only there, or everywhere.
 */
START_TEST(barred_worker_fails_few_members_of_another_job)
{
	char job[100];

	begin();
	conf->broken = "w1";
	conf->broken_exit = 1;
	set_run_time(6 * MINUTE_US);
	submit(JOB, 20, "0");
	story_run_ms(story, 5000);
	set_run_time(10000);
	story_forget(story);
	snprintf(job, sizeof job, "{'stages':[{'numbers':'1-60','task':{'priority':6,'env':{'ends':'%d'}}}]}", _i);
	const uint64_t last = user_submit_job(user, job) + 60;
	story_run_ms(story, 5 * 60000);
	ck_assert_int_le(count_starts("w1"), STREAK_MIN + 2 * 3); /* each job has had three trials */
	expect_reason(last, REASON_FAILING);
	story_run_ms(story, 70000);
	ck_assert_int_eq(count_starts("w1") + count_starts("w2"), 60 + 20 - STREAK_MIN - 1);
	story_end(story);
}
END_TEST

/* As above, but no member of the first job is left for a trial. The second job comes at once, or much later. */
START_TEST(second_job_is_protected_while_the_first_runs_elsewhere)
{
	char job[100];

	begin();
	conf->broken = "w1";
	conf->broken_exit = 1;
	set_run_time(40 * MINUTE_US);
	submit(JOB, STREAK_MIN + 1, "0");
	story_run_ms(story, _i / 2 ? 15 * 60000 : 5000);
	set_run_time(10000);
	story_forget(story);
	snprintf(job, sizeof job, "{'stages':[{'numbers':'1-60','task':{'env':{'ends':'%d'}}}]}", _i % 2);
	user_submit_job(user, job);
	story_run_ms(story, 20 * 60000);
	ck_assert_int_le(count_starts("w1"), STREAK_MIN + 5); /* five trials */
	story_run_ms(story, 21 * 60000);
	ck_assert_int_eq(count_starts("w1") + count_starts("w2"), 60);
	story_end(story);
}
END_TEST

Suite *story_health(void);

Suite *
story_health(void)
{
	Suite *suite = suite_create("health");
	TCase *tcase = tcase_create("health");

	tcase_set_timeout(tcase, 60);
	tcase_add_loop_test(tcase, ordinary_exit_codes_do_not_count, 0, WAYS);
	tcase_add_loop_test(tcase, abnormal_ends_count_at_once, 0, 4 * WAYS);
	tcase_add_loop_test(tcase, unrelated_tasks_are_not_held_back, 0, 2 * WAYS);
	tcase_add_loop_test(tcase, ordinary_exit_codes_count_after_a_success_elsewhere, 0, WAYS);
	tcase_add_loop_test(tcase, success_counts_while_its_worker_is_busy, SINGLE_TASKS, JOB);
	tcase_add_loop_test(tcase, exit_code_65_never_counts, 0, 2);
	tcase_add_test(tcase, tasks_that_also_fail_elsewhere_do_not_wait);
	tcase_add_loop_test(tcase, different_commands_are_counted_separately, 0, JOB);
	tcase_add_test(tcase, retries_with_ordinary_exit_codes_are_not_delayed);
	tcase_add_loop_test(tcase, long_task_elsewhere_prevents_trials, 0, 2 * WAYS);
	tcase_add_loop_test(tcase, work_that_fails_everywhere_ends_promptly, 0, 2 * WAYS);
	tcase_add_loop_test(tcase, prefetched_task_elsewhere_does_not_delay_failing_work, 0, WAYS);
	tcase_add_loop_test(tcase, barred_worker_fails_few_members_of_another_job, 0, 2);
	tcase_add_loop_test(tcase, second_job_is_protected_while_the_first_runs_elsewhere, 0, 4);
	suite_add_tcase(suite, tcase);
	return suite;
}
