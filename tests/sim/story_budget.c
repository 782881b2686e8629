/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Random runs and scenarios of retention and the memory budget, which ledger.h and removals.h check. A day lasts ten
 * minutes, and a cluster with a small budget has a store. With ZKQ_TEST_ALL=1 there are more runs, and the first quiet
 * one has days of 24 hours.
 */
#include "story.h"

#include <stdio.h>
#include <string.h>

#include "codec/path.h"
#include "core/model/problem.h"
#include "instants.h"
#include "ledger.h"
#include "removals.h"
#include "tests/unit/support.h"

#define SHORT_DAY_MS 600000
#define SMALL_BUDGET 600000
#define SETTLE_MS 20000 /* longer than a failover, and than a few passes of retention */
#define FAILS "\"ends\":\"2\""

static struct cluster_conf conf;
static struct story *story;
static struct cluster *cluster;
static struct actor *user;
static struct ledger *ledger;
static struct store *store;
static struct removals *removals;
static struct rng rng;
static int keep_days, key_count;

/* The serial number of the last job, if it has a failed member and has not been retried; otherwise 0. */
static uint64_t failed_job;

static int
between(int low, int high)
{
	return low + (int)rng_below(&rng, (uint64_t)(high - low + 1));
}

static void
configure(int run, int64_t tree_bytes)
{
	story_conf(&conf);
	conf.seed = story_seed(77000 + 10 * (uint64_t)run);
	rng_seed(&rng, conf.seed);
	conf.day_ms = SHORT_DAY_MS;
	conf.tree_bytes = tree_bytes;
	conf.slots = 8;
	conf.ensemble.like_keeper = run % 2 == 1;
	conf.segment_size = between(5, 40);
	keep_days = between(2, 12);
	failed_job = 0;
}

static void
begin(void)
{
	char settings[100];

	story = story_begin(&conf);
	cluster = story_cluster(story);
	user = story_actor(story, "s1");
	ledger = ledger_new(cluster, keep_days * conf.day_ms);
	store = store_new(cluster);
	store_set_state(store, conf.tree_bytes < TREE_BYTES ? STORE_RUNNING : STORE_STOPPED);
	removals = removals_new(cluster, store);
	snprintf(settings, sizeof settings, "{\"v\":1,\"retain_age\":%lld}",
	    (long long)(keep_days * conf.day_ms / 1000));
	person_configure(cluster, "default", settings);
}

static void
end(void)
{
	ledger_check(ledger);
	removals_free(removals);
	store_free(store);
	ledger_free(ledger);
	story_leave(story);
}

static void
pass_time(int64_t ms)
{
	do {
		story_run_ms(story, ms < conf.day_ms / 4 ? ms : conf.day_ms / 4);
		story_forget(story);
		ledger_check(ledger);
		ms -= conf.day_ms / 4;
	} while (ms > 0);
}

static bool
find_id(uint64_t serial, struct task_id *id)
{
	char text[64];

	return invariant_accepted(cluster->invariant, serial, text) && id_parse(text, id);
}

static const struct znode *
find_result(const struct task_id *id)
{
	const struct node node = node_result(id);
	char path[PATH_BUFFER];

	path_write(SIM_ROOT, &node, false, path, sizeof path);
	return tree_find(ensemble_tree(cluster->ensemble), path);
}

/* ---- what users do ---- */

/* Returns a delay in seconds that is often longer than results are kept. */
static long long
choose_delay(void)
{
	return between(0, 2) == 0 ? 1 : between(1, 2 * keep_days * 24) * conf.day_ms / 24000;
}

/* Submits a job whose last member starts after delay_s and exits with status. Members keep "ends" only in env. */
static uint64_t
submit_job(int size, long long delay_s, int status)
{
	char text[300];

	snprintf(text, sizeof text,
	    "{'stages':[{'numbers':'1-%d','task':{'env':{'ends':'0'}}},"
	    "{'numbers':'9000','task':{'start_in':%lld,'env':{'ends':'%d'}}}]}",
	    size, delay_s, status);
	const uint64_t serial = user_submit_job(user, text);

	story_run_ms(story, 1000);
	return serial;
}

static void
submit_random_job(int size_max)
{
	const int status = failed_job ? 0 : between(0, 1);
	const uint64_t serial = submit_job(between(2, size_max), choose_delay(), status);
	struct task_id id;

	if (status != 0 && find_id(serial, &id))
		failed_job = serial;
}

/* Submits a job that keeps the results of the failed one, as libzkq does for a retry. */
static void
retry_job(void)
{
	struct task_id job, retry;
	char text[300];

	if (!failed_job || strcmp(user_knows(user, failed_job), "failed") != 0)
		return;
	ck_assert(find_id(failed_job, &job));
	const bool has_members = find_id(failed_job + 1, &retry) && find_result(&retry);

	failed_job = 0;
	if (!has_members)
		return;
	snprintf(text, sizeof text, "{'keep':'default.%u.%s','stages':[{'numbers':'9000','task':{'start_in':%lld}}]}",
	    job.seg, job.token, choose_delay());
	const uint64_t serial = user_submit_job(user, text);

	story_run_ms(story, 500);
	if (find_id(serial, &retry))
		ledger_add_retry(ledger, job.token, retry.token);
}

/* prefix is that of a new idempotency key, or NULL for none. */
static uint64_t
submit_to(const char *queue, const char *prefix, const char *fields)
{
	char key[64];

	snprintf(key, sizeof key, "%s%032d", prefix ? prefix : "", ++key_count);
	return user_submit_as(user,
	    &(struct wanted){
		.count = 1, .priority = PRIORITY_DEFAULT, .queue = queue, .key = prefix ? key : NULL, .asks = fields });
}

static uint64_t
submit_with_key(const char *prefix, const char *fields)
{
	return submit_to("default", prefix, fields);
}

/* Performs one random action, which submits at most count_max tasks. */
static void
act(int count_max)
{
	const int action = between(0, 9), count = between(1, count_max);
	char delay[50];

	snprintf(delay, sizeof delay, ",\"start_in\":%lld", choose_delay());
	if (action <= 1)
		submit_random_job(2 * count_max);
	else if (action == 2)
		retry_job();
	else if (action == 3)
		submit_with_key(RANDOM_KEY_PREFIX, delay);
	else if (action == 4)
		user_submit_fields(user, (count + 3) / 4, false, FAILS);
	else if (action == 5)
		user_submit(user, count, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	for (int i = 0; action >= 6 && i < count; i++) {
		if (action == 6)
			person_inbox(cluster, between(0, 19) != 0);
		else
			submit_with_key(action == 7 ? RANDOM_KEY_PREFIX : "", NULL);
		story_run_ms(story, 10);
	}
	story_run_ms(story, between(0, 2000));
	if (between(0, 5) == 0)
		story_replace_leader(story);
}

/* ---- random runs ---- */

/* Two months with a few tasks a day, beside one that is held and, in every other run, a service. */
START_TEST(quiet_queue_expires_in_time)
{
	configure(_i, TREE_BYTES);
	if (_i == 0 && test_all())
		conf.day_ms = 24 * HOUR_MS;
	if (_i % 2 == 0)
		conf.segment_size = 500;
	begin();
	user_submit_held(user, between(1, conf.segment_size - 1), true);
	const uint64_t service = _i % 2 ? user_submit_fields(user, 1, false, "\"restart\":\"always\"") : 0;

	while (cluster->agenda.now_us < 60 * conf.day_ms * 1000) {
		act(5);
		pass_time(SETTLE_MS + between(0, 36) * conf.day_ms / 24);
	}
	user_cancel(user, service);
	end();
}
END_TEST

START_TEST(busy_tree_stays_within_its_budget)
{
	configure(_i, SMALL_BUDGET + 100000 * (_i % 5));
	begin();
	user_submit_held(user, 1, false);
	for (int i = 0; i < 80; i++) {
		act(200);
		pass_time(SETTLE_MS + (between(0, 9) == 0 ? between(1, 4) * conf.day_ms : 0));
	}
	pass_time(15 * conf.day_ms);
	end();
}
END_TEST

/* Submits a job that lasts for delay_s, and whose results would take this part of the budget at their typical size. */
static uint64_t
submit_share(int percent, const char *ends, int delay_s)
{
	char text[300];

	snprintf(text, sizeof text,
	    "{'stages':[{'numbers':'1-%d','task':{'env':{'ends':'%s'}}},"
	    "{'numbers':'9000','task':{'start_in':%d,'env':{'ends':'0'}}}]}",
	    (int)(conf.tree_bytes * percent / 100 / RESULT_TYPICAL_BYTES), ends, delay_s);
	return user_submit_job(user, text);
}

/* Unlike libzkq, this asks for no room for the source, as if another client had taken that at the same moment. */
static void
submit_receiver(uint64_t source, int delay_s)
{
	struct task_id id;
	char text[300];

	if (!find_id(source, &id))
		return;
	snprintf(text, sizeof text, "{'keep':'default.%u.%s','stages':[{'numbers':'1','task':{'start_in':%d}}]}",
	    id.seg, id.token, delay_s);
	user_submit_job(user, text);
}

/* Small and large jobs with ordinary results share their segments with those that overdraw the budget. */
START_TEST(ordinary_jobs_survive_their_neighbours)
{
	const int round_s = 150;

	configure(_i, SMALL_BUDGET);
	conf.segment_size = between(20, 300);
	begin();
	for (int round = 0; round < 6; round++) {
		const int percent = between(5, 45);

		submit_share(1, "m", round_s);
		if (between(0, 1)) {
			submit_share(percent, "m", round_s);
			submit_share(60 - percent, "l", round_s);
		} else {
			const uint64_t source = submit_share(between(45, 57), "m", 1);

			pass_time(SETTLE_MS);
			submit_share(57, "m", round_s);
			submit_receiver(source, round_s);
		}
		story_run_ms(story, between(1000, SETTLE_MS));
		if (between(0, 2) == 0)
			story_replace_leader(story);
		pass_time(3 * SETTLE_MS);
		pass_time(round_s * 1000);
	}
	end();
}
END_TEST

/* ---- scenarios ---- */

START_TEST(idle_queue_writes_nothing)
{
	configure(0, TREE_BYTES);
	keep_days = 2;
	begin();
	submit_with_key(RANDOM_KEY_PREFIX, NULL);
	submit_job(3, 100 * SHORT_DAY_MS / 1000, 0);
	pass_time(4 * SHORT_DAY_MS);
	const uint64_t writes = ledger_count_writes(ledger);

	story_replace_leader(story);
	pass_time(4 * SHORT_DAY_MS);
	ck_assert_uint_eq(ledger_count_writes(ledger), writes);
	end();
}
END_TEST

static void
kill_leader_at_end_of_job(void *context, struct actor *actor)
{
	if (!find_result(context))
		return;
	cluster->on_commit = NULL;
	actor_kill(actor);
}

/* The leader dies before it has the reply to the transaction that ends a long job. */
START_TEST(age_from_the_end_of_a_job_survives_the_leader)
{
	struct task_id job;

	configure(0, TREE_BYTES);
	keep_days = 2;
	begin();
	ck_assert(find_id(submit_job(100, 5 * SHORT_DAY_MS / 1000, 0), &job));
	cluster->on_commit = kill_leader_at_end_of_job;
	cluster->commit_context = &job;
	pass_time(9 * SHORT_DAY_MS);
	ck_assert(!cluster->on_commit);
	end();
}
END_TEST

static const char *
await_outcome(uint64_t serial)
{
	story_run_ms(story, 1000);
	return user_knows(user, serial);
}

START_TEST(too_many_keys_refuse_only_new_keys)
{
	struct task_id id;

	configure(0, SMALL_BUDGET);
	begin();
	person_schedule(cluster, "s", "{\"v\":1,\"times\":\"@every 60s\",\"task\":{\"argv\":[\"true\"]}}");
	user_submit_key(user, "first");
	while (strcmp(await_outcome(submit_with_key("", NULL)), "refused") != 0)
		ck_assert_int_lt(key_count, SMALL_BUDGET / ZNODE_BYTES / 4);
	ck_assert_int_gt(key_count, SMALL_BUDGET / ZNODE_BYTES / 10);
	story_replace_leader(story);
	for (int i = 0; i < 30; i++)
		ck_assert_str_eq(await_outcome(submit_with_key("", NULL)), "refused");
	ck_assert_str_eq(await_outcome(user_submit_key(user, "first")), "done");
	ck_assert_str_eq(await_outcome(submit_with_key(RANDOM_KEY_PREFIX, NULL)), "done");
	ck_assert_str_eq(await_outcome(submit_job(3, 1, 0)), "done");
	const uint64_t rejected = person_inbox_with(cluster, true, ",\"idempotency_key\":\"new\"");
	const uint64_t accepted = person_inbox(cluster, true);

	pass_time(SETTLE_MS);
	ck_assert(find_id(accepted, &id) && find_result(&id));
	ck_assert(!find_id(rejected, &id) || strstr(find_result(&id)->blob->data, "QueueFull"));
	pass_time(8 * SHORT_DAY_MS);
	ck_assert_str_eq(await_outcome(submit_with_key("", NULL)), "done");
	ck_assert_int_eq(instants_cursor(ensemble_tree(cluster->ensemble), SIM_ROOT, "s").missed, 0);
	end();
}
END_TEST

static void
begin_with_several_queues(void)
{
	conf.several_queues = true;
	begin();
	person_create_queue(cluster, "second");
	person_create_queue(cluster, "third");
	story_run_ms(story, 1000);
}

/* Returns whether the leader sees this problem in the queue, with the text in its description. */
static bool
has_problem(enum problem_code code, const char *queue, const char *text)
{
	const struct actor *leader = cluster_leader(cluster);
	struct arena arena = { 0 };
	const struct problem *problem = dispatcher_problems(actor_dispatcher(leader), actor_now_ms(leader), &arena);
	bool found = false;

	for (; problem; problem = problem->next)
		found |= problem->code == code && strcmp(problem->queue, queue) == 0 && strstr(problem->effect, text);
	arena_free(&arena);
	return found;
}

static struct rec_cursor
read_cursor(const char *schedule)
{
	return instants_cursor(ensemble_tree(cluster->ensemble), SIM_ROOT, schedule);
}

/*
 * Two queues get 20 submissions a second with random keys, and the third has keys of its own. The budget and the rates
 * are divided by the same number, but time is not. Results fill the budget after about 20 minutes.
 */
START_TEST(steady_random_keys_are_never_refused)
{
	const int scale = test_all() ? 20 : 100, minutes = test_all() ? 180 : 60;
	const int64_t interval_ms = 1000 * scale / 20;

	configure(0, TREE_BYTES / scale);
	conf.day_ms = 24 * HOUR_MS;
	begin_with_several_queues();
	person_schedule(cluster, "s", "{\"v\":1,\"times\":\"@every 60s\",\"task\":{\"argv\":[\"true\"]}}");
	for (int minute = 0; minute < minutes; minute++) {
		if (minute % 25 == 24)
			story_replace_leader(story);
		const uint64_t first = submit_to("third", "", NULL);

		for (int i = 0; i < 60000 / interval_ms; i++) {
			submit_to("default", RANDOM_KEY_PREFIX, NULL);
			submit_to("second", RANDOM_KEY_PREFIX, NULL);
			story_run_ms(story, interval_ms);
			story_forget(story);
		}
		for (int i = 0; i <= 2 * 60000 / interval_ms; i++)
			ck_assert_str_eq(user_knows(user, first + (uint64_t)i), "done");
		ck_assert(!has_problem(PROBLEM_QUEUE_NEARLY_FULL, "default", ""));
		ledger_check(ledger);
	}
	ck_assert_int_eq(read_cursor("s").missed, 0);
	end();
}
END_TEST

static void
take_random_key_use(void *percent, const struct queue_view *view)
{
	if (strcmp(view->name, "default") == 0)
		*(int *)percent = view->used_percent[ACCOUNT_RANDOM_KEYS];
}

/* The queue "second" takes most of the room that all queues share. */
START_TEST(burst_of_random_keys_warns_and_passes)
{
	const char *cause = "random idempotency keys of queue second";
	char failed[64];
	bool warned = false;
	int percent = 0;

	configure(0, SMALL_BUDGET);
	conf.day_ms = 24 * HOUR_MS;
	begin_with_several_queues();
	ck_assert_str_eq(await_outcome(user_submit_fields(user, 1, false, FAILS)), "failed");
	ck_assert(person_sees_failure(cluster, "default", &rng, failed));
	const int64_t start_ms = actor_now_ms(user);

	for (int i = 0; i < 240; i++)
		submit_to("second", RANDOM_KEY_PREFIX, NULL);
	pass_time(SETTLE_MS);
	while (strcmp(await_outcome(submit_with_key(RANDOM_KEY_PREFIX, NULL)), "refused") != 0) {
		ck_assert_int_lt(actor_now_ms(user), start_ms + 5 * 60000);
		warned |= has_problem(PROBLEM_QUEUE_NEARLY_FULL, "default", cause);
	}
	ck_assert(warned && has_problem(PROBLEM_QUEUE_FULL, "default", cause));
	ck_assert(!has_problem(PROBLEM_QUEUE_NEARLY_FULL, "third", ""));
	dispatcher_each_queue(actor_dispatcher(cluster_leader(cluster)), 0, take_random_key_use, &percent);
	ck_assert_int_eq(percent, 100);
	ck_assert_str_eq(await_outcome(user_retry(user, failed)), "done");
	pass_time(start_ms + 11 * 60000 - actor_now_ms(user));
	ck_assert_str_eq(await_outcome(submit_with_key(RANDOM_KEY_PREFIX, NULL)), "done");
	end();
}
END_TEST

/* Submits tasks that do not start, until the queue refuses them. */
static void
fill_queue(const char *queue)
{
	char fields[1000];

	snprintf(fields, sizeof fields, ",\"start_in\":100000,\"env\":{\"A\":\"%0900d\"}", 0);
	for (int count = 0; !has_problem(PROBLEM_QUEUE_FULL, queue, ""); count++) {
		ck_assert_int_lt(count, SMALL_BUDGET / 900);
		submit_to(queue, NULL, fields);
		story_run_ms(story, 200);
	}
}

START_TEST(backlog_stops_only_the_schedules_of_its_queue)
{
	const bool is_own = _i == 1;

	configure(0, SMALL_BUDGET);
	begin_with_several_queues();
	await_outcome(submit_share(15, "m", 100000));
	fill_queue(is_own ? "default" : "second");
	person_schedule(cluster, "s", "{\"v\":1,\"times\":\"@every 20s\",\"task\":{\"argv\":[\"true\"]}}");
	pass_time(60000);
	ck_assert(has_problem(PROBLEM_QUEUE_FULL, "default", is_own ? "of queue default" : "of queue second"));
	ck_assert_int_eq(read_cursor("s").missed > 0, is_own);
	ck_assert_int_eq(read_cursor("s").id.token[0] == '\0', is_own);
	end();
}
END_TEST

/* The runs are due at the same moments and never end. Each takes about 2% of the budget, so two of them fit. */
START_TEST(scheduled_runs_share_their_excess)
{
	static const char *const names[] = { "a", "b", "c" };

	configure(0, SMALL_BUDGET);
	begin_with_several_queues();
	await_outcome(submit_share(15, "m", 100000));
	fill_queue("second");
	person_pause(cluster, "{}");
	for (int i = 0; i < 3; i++)
		person_schedule(cluster, names[i],
		    "{\"v\":1,\"times\":\"* * * * *\",\"overlap\":\"allow\","
		    "\"job\":{\"stages\":[{\"numbers\":\"1-8\",\"task\":{\"argv\":[\"true\"]}}]}}");
	pass_time(3 * 60000);
	const struct znode *jobs = tree_find(ensemble_tree(cluster->ensemble), SIM_ROOT "/queues/default/jobs");
	int runs = -1; /* one job is the user's */

	for (const struct znode *child = jobs->children; child; child = child->next)
		runs += strchr(strrchr(child->path, '/'), '.') == NULL;
	ck_assert_int_eq(runs, 2);
	end();
}
END_TEST

static const char *const invalid_settings[] = { "{\"v\":2}", "{\"v\":1,\"limit\":\"10%\"}", "not JSON" };

START_TEST(invalid_settings_start_and_expire_nothing)
{
	struct task_id id;

	configure(_i, TREE_BYTES);
	keep_days = 90;
	begin();
	const uint64_t old = submit_to("default", NULL, NULL);

	ck_assert_str_eq(await_outcome(old), "done");
	person_configure(cluster, "default", invalid_settings[_i]);
	story_run_ms(story, 1000);
	const uint64_t waiting = submit_to("default", NULL, NULL), cancelled = submit_to("default", NULL, NULL);

	pass_time(SETTLE_MS);
	story_replace_leader(story);
	pass_time(9 * SHORT_DAY_MS);
	ck_assert(find_id(old, &id) && find_result(&id));
	ck_assert(user_cancel(user, cancelled));
	ck_assert_str_eq(await_outcome(cancelled), "cancelled");
	ck_assert_str_eq(user_knows(user, waiting), "accepted");
	person_configure(cluster, "default", "{\"v\":1,\"retain_age\":1000000,\"policy\":\"cheapest\"}");
	ck_assert_str_eq(await_outcome(waiting), "done");
	end();
}
END_TEST

/* The results of the invalid queue must give way to the tasks of another. */
START_TEST(invalid_settings_leave_the_budget_in_force)
{
	configure(0, SMALL_BUDGET);
	begin_with_several_queues();
	for (int i = 0; i < 12; i++)
		await_outcome(user_submit(user, 60, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE));
	pass_time(SETTLE_MS);
	person_configure(cluster, "default", invalid_settings[0]);
	fill_queue("second");
	pass_time(SETTLE_MS);
	ck_assert(has_problem(PROBLEM_QUEUE_INVALID, "default", "--replace"));
	end();
}
END_TEST

/* A sweep that spares a failure only deletes children, which does not change the pzxid on ClickHouse Keeper. */
START_TEST(swept_results_free_their_memory)
{
	configure(0, SMALL_BUDGET / 2);
	conf.ensemble.like_keeper = true;
	conf.segment_size = 60;
	begin();
	for (int i = 0; i < 15; i++) {
		user_submit_fields(user, 1, false, FAILS);
		user_submit(user, 60, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
		pass_time(SETTLE_MS);
	}
	ck_assert_int_gt(ledger_measure_tree(cluster), conf.tree_bytes * 2 / 3);
	end();
}
END_TEST

/* Old results have filled the budget before the first job. */
START_TEST(largest_jobs_are_complete_one_after_another)
{
	const int size = SMALL_BUDGET * 58 / 100 / RESULT_TYPICAL_BYTES;
	struct task_id id;

	configure(_i, SMALL_BUDGET);
	begin();
	for (int i = 0; i < 20; i++)
		await_outcome(user_submit(user, 60, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE));
	pass_time(SETTLE_MS);
	ck_assert_str_eq(user_knows(user, submit_job(size + size / 10, 1, 0)), "refused");
	for (int round = 0; round < 3; round++) {
		const uint64_t job = submit_job(size, 30, 0);

		ck_assert_str_eq(user_knows(user, submit_job(size / 4, 1, 0)), "refused");
		pass_time(60000);
		ck_assert_str_eq(user_knows(user, job), "done");
		for (int i = 0; i <= size + 1; i++)
			ck_assert(find_id(job + (uint64_t)i, &id) && find_result(&id));
	}
	end();
}
END_TEST

/* The segments of the sources have several times as many results as the budget holds. */
START_TEST(receivers_keep_only_their_sources)
{
	struct task_id sources[20];

	configure(0, SMALL_BUDGET);
	conf.segment_size = 100;
	begin();
	for (int i = 0; i < 20; i++) {
		const uint64_t source = user_submit_fields(user, 100, true, "\"ends\":\"m\"") + (uint64_t)i;

		story_run_ms(story, 1000);
		ck_assert(find_id(source, &sources[i]));
		submit_receiver(source, SHORT_DAY_MS / 1000);
		pass_time(SETTLE_MS);
	}
	story_replace_leader(story);
	pass_time(SETTLE_MS);
	for (int i = 0; i < 20; i++)
		ck_assert(find_result(&sources[i]));
	end();
}
END_TEST

/* The job keeps its successful members, which share their segments with far too many failures. */
START_TEST(failures_of_an_unfinished_job_are_bounded)
{
	char job[4000];

	configure(0, SMALL_BUDGET);
	conf.fail_ppm = 800000;
	begin();
	snprintf(job, sizeof job,
	    "{'stages':[{'numbers':'1-250','task':{'env':{'A':'%03000d'}}},"
	    "{'numbers':'9000','task':{'hold':true}}]}",
	    0);
	ck_assert_str_eq(await_outcome(user_submit_job(user, job)), "accepted");
	pass_time(SHORT_DAY_MS);
	end();
}
END_TEST

Suite *story_budget(void);

Suite *
story_budget(void)
{
	Suite *suite = suite_create("budget");
	TCase *tcase = tcase_create("budget");
	const int runs = test_all() ? 20 : 2;

	tcase_set_timeout(tcase, 120);
	tcase_add_loop_test(tcase, quiet_queue_expires_in_time, 0, runs);
	tcase_add_loop_test(tcase, busy_tree_stays_within_its_budget, 0, runs);
	tcase_add_loop_test(tcase, ordinary_jobs_survive_their_neighbours, 0, runs);
	tcase_add_test(tcase, receivers_keep_only_their_sources);
	tcase_add_test(tcase, idle_queue_writes_nothing);
	tcase_add_test(tcase, age_from_the_end_of_a_job_survives_the_leader);
	tcase_add_test(tcase, too_many_keys_refuse_only_new_keys);
	tcase_add_test(tcase, steady_random_keys_are_never_refused);
	tcase_add_test(tcase, burst_of_random_keys_warns_and_passes);
	tcase_add_loop_test(tcase, backlog_stops_only_the_schedules_of_its_queue, 0, 2);
	tcase_add_test(tcase, scheduled_runs_share_their_excess);
	tcase_add_test(tcase, swept_results_free_their_memory);
	tcase_add_loop_test(tcase, invalid_settings_start_and_expire_nothing, 0, 3);
	tcase_add_test(tcase, invalid_settings_leave_the_budget_in_force);
	tcase_add_loop_test(tcase, largest_jobs_are_complete_one_after_another, 0, 2);
	tcase_add_test(tcase, failures_of_an_unfinished_job_are_bounded);
	suite_add_tcase(suite, tcase);
	return suite;
}
