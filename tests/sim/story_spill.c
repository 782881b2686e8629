/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Random runs in which results overfill a small budget, while the store comes and goes. See "Spilling" in PROTOCOL.md.
 * removals.h and ledger.h check each removal, and this file checks that work continues:
 *
 *     P1  The tree stays within 150% of the budget.
 *     P2  Every cancellation completes.
 *     P3  A queue within its share accepts and runs tasks.
 *     P4  A schedule without returned files misses no run for lack of room, unless the tree is far above its budget.
 *     P5  A full queue works again soon after a store starts, the other large queue is removed, or --keep is shortened.
 *
 * ZKQ_SPILL_SEED=N runs only that seed, or ZKQ_SPILL_RUNS seeds from it on. ZKQ_STORY_FIGURES=1 prints what each did.
 */
#include "story.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "ledger.h"
#include "removals.h"
#include "tests/unit/support.h"

#define ACTIONS 60
#define PEAK_MAX_PERCENT 150
/* A regular run is prevented at 130%, which includes reservations and the error of the estimate. */
#define NO_MISS_PERCENT 110
#define TABLE_INTERVAL_MS 30000 /* a table has the reasons of its last 50 rows */
#define PROBE_INTERVAL_MS 15000
#define FAILOVER_MS (SESSION_TIMEOUT_MS + 5000)
#define PROBE_MS 20000      /* in which a task of a queue within its share must end, if the leader stays */
#define CANCEL_MS 60000     /* likewise for a cancellation */
#define RELIEF_MS 10000     /* after which a full queue must accept tasks again */
#define SHORTENED_MS 120000 /* the same after --keep=1m */
#define BACKLOG_MAX 250     /* tasks, which leaves room for the schedules */
#define SUBMISSIONS_MAX (2 * ACTIONS)

enum {
	FIRST,
	SECOND,
	QUIET, /* gets only single tasks, and stays within its share */
	QUEUES
};

static const char *const queue_names[QUEUES] = { "default", "second", "third" };

static const struct {
	int queue;
	const char *name, *definition;
	int interval_s;
	bool returns_files;
} schedules[] = {
	{ FIRST, "beat", "\"task\":{\"argv\":[\"true\"]}", 1, false },
	{ FIRST, "fails", "\"task\":{\"argv\":[\"false\"],\"ends\":\"2\",\"on_fail\":\"F\"}", 2, false },
	{ FIRST, "files", "\"task\":{\"argv\":[\"true\"],\"ends\":\"f\"}", 5, true },
	{ FIRST, "nightly", "\"task\":{\"argv\":[\"true\"]}", 100, false },
	{ FIRST, "backup", "\"task\":{\"argv\":[\"false\"],\"ends\":\"2\"}", 150, false },
	{ SECOND, "array",
	    "\"job\":{\"stages\":[{\"numbers\":\"1-12\",\"task\":{\"schedule\":\"array\",\"argv\":[\"true\"]}}]}", 10,
	    false },
	{ SECOND, "report", "\"task\":{\"argv\":[\"false\"],\"ends\":\"2\"}", 60, false },
};

#define SCHEDULES (int)(sizeof schedules / sizeof *schedules)

/* Tasks with consecutive serial numbers, or a job and its members. */
struct submission {
	uint64_t first;
	int count;
	bool is_job;
	int64_t cancelled_ms; /* 0 = not cancelled */
};

static struct story *story;
static struct cluster *cluster;
static struct actor *user;
static struct store *store;
static struct ledger *ledger;
static struct removals *removals;
static struct rng rng;

static struct {
	int seed;
	const char *history[QUEUES]; /* the setting, as a JSON member after a comma, or "" */
	enum {
		NEVER_A_STORE,
		STEADY_STORE,
		OLD_STORE,
		CHANGING_STORE,
		STORE_PLANS
	} store_plan;
	struct submission submissions[SUBMISSIONS_MAX]; /* whose tasks have not all ended */
	int submission_count;
	uint64_t probe; /* the last task of the quiet queue; 0 = it has ended */
	int64_t probe_ms, tables_read_ms;
	int64_t leader_due_ms; /* the end of the last failover */
} run;

static int
between(int low, int high)
{
	return low + (int)rng_below(&rng, (uint64_t)(high - low + 1));
}

static int64_t
now_ms(void)
{
	return ensemble_time_ms(cluster->ensemble);
}

static uint64_t
submit(int queue, int count, bool hold, const char *fields)
{
	return user_submit_as(user,
	    &(struct wanted){ .count = count,
		.batch = count > 1,
		.hold = hold,
		.priority = PRIORITY_DEFAULT,
		.queue = queue_names[queue],
		.asks = fields,
		.unwatched = true });
}

static bool
is_refused(uint64_t serial)
{
	return strcmp(user_knows(user, serial), "refused") == 0;
}

static int
measure_results_percent(int queue)
{
	const struct znode *done = story_find_znode(cluster, node_of_queue(NODE_DONE_ALL, queue_names[queue]));

	return done ? (int)(ledger_measure_znode(done) * 100 / cluster->conf.tree_bytes) : 0;
}

/* ---- checks ---- */

static bool
is_overdue(int64_t since_ms, int64_t limit_ms)
{
	return now_ms() > MAX(since_ms, run.leader_due_ms) + limit_ms;
}

static int
count_unfinished(const struct submission *submission)
{
	int count = 0;

	for (uint64_t serial = submission->first; serial < submission->first + (uint64_t)submission->count; serial++)
		count += invariant_accepted(cluster->invariant, serial, NULL) && !story_has_ended(cluster, serial);
	return count;
}

/* Also forgets the submissions that have ended. Returns the number of unfinished tasks. */
static int
check_cancellations(void)
{
	int total = 0;

	for (int i = run.submission_count - 1; i >= 0; i--) {
		struct submission *submission = &run.submissions[i];
		const int count = count_unfinished(submission);

		total += count;
		if (count > 0 && submission->cancelled_ms && is_overdue(submission->cancelled_ms, CANCEL_MS))
			invariant_break(cluster->invariant, "P2: %d cancelled tasks from t%llu on have not ended",
			    count, (unsigned long long)submission->first);
		if (count == 0 && strcmp(user_knows(user, submission->first), "pending") != 0)
			*submission = run.submissions[--run.submission_count];
	}
	return total;
}

static void
check_quiet_queue(void)
{
	const int share_percent = 100 / 5 / QUEUES;

	if (run.probe && story_has_ended(cluster, run.probe))
		run.probe = 0;
	if (run.probe && (is_refused(run.probe) || is_overdue(run.probe_ms, PROBE_MS)))
		invariant_break(cluster->invariant, "P3: t%llu of a queue within its share is %s, and does not end",
		    (unsigned long long)run.probe, user_knows(user, run.probe));
	if (run.probe || now_ms() < run.probe_ms + PROBE_INTERVAL_MS ||
	    measure_results_percent(QUIET) >= share_percent - 1)
		return;
	run.probe = submit(QUIET, 1, false, NULL);
	run.probe_ms = now_ms();
}

static void
check_schedule(const char *queue, const char *name)
{
	struct arena arena = { 0 };
	const struct rec_cursor cursor = story_read_cursor(cluster, queue, name, &arena);

	for (int i = 0; i < cursor.run_count; i++)
		if (cursor.runs[i].reason == NO_TASK_QUEUE_FULL)
			invariant_break(cluster->invariant, "P4: schedule %s has missed a run for lack of room", name);
	arena_free(&arena);
}

static void
check_all(void)
{
	const int peak_percent = removals_count(removals).peak_percent;

	if (peak_percent > PEAK_MAX_PERCENT)
		invariant_break(cluster->invariant, "P1: the tree takes %d %% of its budget", peak_percent);
	check_cancellations();
	check_quiet_queue();
	if (peak_percent >= NO_MISS_PERCENT || now_ms() < run.tables_read_ms + TABLE_INTERVAL_MS)
		return;
	run.tables_read_ms = now_ms();
	for (int i = 0; i < SCHEDULES; i++)
		if (!schedules[i].returns_files)
			check_schedule(queue_names[schedules[i].queue], schedules[i].name);
}

static void
pass_time(int64_t ms)
{
	for (; ms > 0; ms -= 2000) {
		if (cluster_run(cluster, cluster->agenda.now_us + 1000 * MIN(ms, 2000)))
			check_all();
		ck_assert_msg(!cluster_broken(cluster), "%s\nagain: tests/sim/replay-seeds spill %d",
		    cluster_broken(cluster), run.seed);
		story_forget(story);
	}
}

/* ---- actions ---- */

static void
configure(int queue, int keep_s)
{
	char text[100];

	snprintf(text, sizeof text, "{\"v\":1,\"retain_age\":%d%s}", keep_s, run.history[queue]);
	person_configure(cluster, queue_names[queue], text);
}

static void
add_submission(uint64_t first, int count, bool is_job)
{
	ck_assert_int_lt(run.submission_count, SUBMISSIONS_MAX);
	run.submissions[run.submission_count++] = (struct submission){ first, count, is_job, 0 };
}

static void
submit_tasks(int queue)
{
	static const char *const kinds[] = { NULL, ",\"ends\":\"m\"", ",\"ends\":\"m\"", ",\"ends\":\"f\"",
		",\"ends\":\"2\"", ",\"on_end\":\"E\"", ",\"ends\":\"2\",\"notify\":[\"mailto:a\"]" };
	const int count = between(10, 100);

	add_submission(submit(queue, count, between(0, 5) == 0, kinds[between(0, 6)]), count, false);
}

/* The last member makes the job last, and is skipped if the others fail. */
static void
submit_array(int queue)
{
	const int size = between(5, 80);
	char text[300];

	snprintf(text, sizeof text,
	    "{'queue':'%s','unwatched':true,'stages':[{'numbers':'1-%d','task':{'env':{'ends':'%s'}}},"
	    "{'numbers':'9000','task':{'needs':'1','start_in':%d}}]}",
	    queue_names[queue], size, between(0, 3) == 0 ? "2" : "m", between(1, 60));
	add_submission(user_submit_job(user, text), size + 2, true);
}

/* The dependents are skipped, and kept like the failure. */
static void
submit_failure_with_dependents(int queue)
{
	const uint64_t failure = submit(queue, 1, false, ",\"ends\":\"2\",\"start_in\":2");
	const int count = between(5, 40);
	char id[64], fields[100];

	add_submission(failure, 1, false);
	pass_time(500);
	if (!invariant_accepted(cluster->invariant, failure, id))
		return;
	snprintf(fields, sizeof fields, ",\"after\":[\"%s\"]", id);
	add_submission(submit(queue, count, false, fields), count, false);
}

static void
cancel(struct submission *submission)
{
	if (!submission->cancelled_ms &&
	    user_cancel_many(user, submission->first, submission->is_job ? 1 : submission->count))
		submission->cancelled_ms = now_ms();
}

static void
change_store(void)
{
	static const enum store_state states[] = { STORE_STOPPED, STORE_STOPPED, STORE_RUNNING, STORE_RUNNING,
		STORE_HUNG, STORE_OLD };

	if (run.store_plan == CHANGING_STORE)
		store_set_state(store, states[between(0, 5)]);
}

static void
act(void)
{
	const int action = between(0, 19), queue = between(0, 2) == 0 ? SECOND : FIRST;

	if (action == 0) {
		story_replace_leader(story);
		run.leader_due_ms = now_ms() + FAILOVER_MS;
	} else if (action <= 2) {
		change_store();
	} else if (check_cancellations() > BACKLOG_MAX || (action == 3 && run.submission_count > 0)) {
		cancel(&run.submissions[between(0, run.submission_count - 1)]);
	} else if (action <= 5) {
		submit_failure_with_dependents(queue);
	} else if (action <= 8) {
		submit_array(queue);
	} else {
		submit_tasks(queue);
	}
	pass_time(between(0, 7) == 0 ? between(10000, 40000) : between(500, 4000));
}

/* ---- the end of a run ---- */

static void
cancel_backlog(void)
{
	while (check_cancellations() > 0) {
		for (int i = 0; i < run.submission_count; i++)
			cancel(&run.submissions[i]);
		pass_time(2000);
	}
	pass_time(FAILOVER_MS);
}

static void
check_queue_works(int queue, const char *remedy)
{
	const uint64_t serial = submit(queue, 1, false, NULL);

	pass_time(PROBE_MS);
	if (!story_has_ended(cluster, serial))
		invariant_break(cluster->invariant, "P5: after %s, t%llu of queue %s is %s, and does not end", remedy,
		    (unsigned long long)serial, queue_names[queue], user_knows(user, serial));
	pass_time(1);
}

static void
relieve(void)
{
	const int remedy = between(0, 2);
	const int larger = measure_results_percent(FIRST) > measure_results_percent(SECOND) ? FIRST : SECOND;

	if (remedy == 0 && measure_results_percent(FIRST + SECOND - larger) < 50) {
		person_delete_queue(cluster, queue_names[larger], true);
		pass_time(RELIEF_MS);
		check_queue_works(FIRST + SECOND - larger, "the removal of a queue");
		return;
	}
	if (remedy == 1) {
		configure(FIRST, 60);
		configure(SECOND, 60);
		pass_time(SHORTENED_MS);
	} else {
		store_set_delay(store, 500);
		store_set_state(store, STORE_RUNNING);
		pass_time(RELIEF_MS);
	}
	check_queue_works(larger, remedy == 1 ? "--keep=1m" : "the start of a store");
}

/* ---- runs ---- */

static void
set_up_queues(void)
{
	static const char *const histories[] = { "", "", ",\"keep_history\":34560000", ",\"keep_history\":0" };
	char text[300];

	person_create_queue(cluster, queue_names[SECOND]);
	person_create_queue(cluster, queue_names[QUIET]);
	story_run_ms(story, 1000);
	for (int queue = 0; queue < QUEUES; queue++) {
		run.history[queue] = histories[between(0, 3)];
		configure(queue, between(0, 4) == 0 ? between(60, 240) : 7 * 24 * 3600);
	}
	story_run_ms(story, 1000);
	for (int i = 0; i < SCHEDULES; i++) {
		snprintf(text, sizeof text, "{\"v\":1,\"times\":\"@every %ds\",%s}", schedules[i].interval_s,
		    schedules[i].definition);
		if (between(0, 3) != 0)
			person_schedule_in(cluster, queue_names[schedules[i].queue], schedules[i].name, text);
	}
}

static void
begin(int seed)
{
	struct cluster_conf conf;

	story_conf(&conf);
	conf.seed = story_seed(10 * (uint64_t)seed);
	rng_seed(&rng, conf.seed);
	conf.tree_bytes = 100000 * between(8, 15);
	conf.segment_size = between(0, 3) == 0 ? 500 : between(10, 100);
	conf.failure_count = between(0, 1) ? between(20, 200) : conf.failure_count;
	conf.ensemble.like_keeper = between(0, 3) == 0;
	conf.slots = 8;
	conf.stop_ms = 100;
	conf.several_queues = true;
	story = story_begin(&conf);
	cluster = story_cluster(story);
	user = story_actor(story, "s1");
	store = store_new(cluster);
	ledger = ledger_new(cluster, 0);
	removals = removals_new(cluster, store);
	memset(&run, 0, sizeof run);
	run.seed = seed;
	run.store_plan = between(0, 1) ? CHANGING_STORE : between(0, STORE_PLANS - 1);
	store_set_delay(store, between(0, 3) == 0 ? between(1000, 5000) : 200);
	if (run.store_plan == STEADY_STORE || run.store_plan == OLD_STORE)
		store_set_state(store, run.store_plan == OLD_STORE ? STORE_OLD : STORE_RUNNING);
	change_store();
	set_up_queues();
}

START_TEST(results_stay_for_their_time)
{
	begin(_i);
	pass_time(between(0, 60000));
	ensemble_conf(cluster->ensemble)->lose_reply_ppm = _i % 3 == 0 ? 2000 : 0;
	for (int i = 0; i < ACTIONS; i++)
		act();
	ensemble_conf(cluster->ensemble)->lose_reply_ppm = 0;
	cancel_backlog();
	relieve();
	if (getenv("ZKQ_STORY_FIGURES")) {
		const struct removal_counts counts = removals_count(removals);

		printf("seed %d: peak %d %%, %d results spilled, %d expended, %d failures evicted\n", _i,
		    counts.peak_percent, counts.spilled, counts.expended, counts.evicted);
	}
	removals_free(removals);
	ledger_free(ledger);
	store_free(store);
	story_leave(story);
}
END_TEST

Suite *story_spill(void);

Suite *
story_spill(void)
{
	Suite *suite = suite_create("spill");
	TCase *tcase = tcase_create("spill");
	const char *seed = getenv("ZKQ_SPILL_SEED"), *runs = getenv("ZKQ_SPILL_RUNS");
	/* The two default seeds include one in which the tree fills while no store records it. */
	const int first = seed ? atoi(seed) : 2;
	int count = test_all() ? 40 : 2;

	if (seed)
		count = runs ? atoi(runs) : 1;
	tcase_set_timeout(tcase, 120);
	tcase_add_loop_test(tcase, results_stay_for_their_time, first, first + count);
	suite_add_tcase(suite, tcase);
	return suite;
}
