/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Random weeks of the schedule "load" and its follower "mart", around a change of the clocks. Both are moved, paused,
 * backfilled and given commands that fail or hang, and the leader changes. The properties:
 *
 *   1. When a run of the follower is released, the ledger has every load that it covers. Once it has them, the run does
 *      not go on waiting.
 *   2. While a run holds up its schedule past the deadline, the target gets a message that is newer than its start.
 *
 * The ledger is built from tasks, claims and results, and the dates come from the C library. Hours pass by jumps of the
 * servers' clock. ZKQ_LEDGER_SEEDS=N sets the number of seeds.
 */
#include "config.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "codec/path.h"
#include "core/model/problem.h"
#include "instants.h"
#include "story.h"

#define HOUR (3600 * 1000LL)
#define DAY (24 * HOUR)
#define DEADLINE (DAY + HOUR / 2) /* later than that of any run */
#define PAST_DAYS 30              /* before the first step; more than any backfill needs */
#define DAYS (PAST_DAYS + 12)
#define TRIES_MAX 2000
#define EVERY_DAY 0x7f

struct ledger_schedule {
	const char *name;
	unsigned weekdays; /* bit 0 is Sunday */
	int minute;        /* of the day */
	bool runs_twice;   /* also twelve hours later or earlier */
	const char *follows, *overlap, *ends;
	bool paused;
	int64_t excused_ms; /* its last success, or the end of its last pause */
	int64_t resumed_ms; /* the latter */
	int64_t alerted_ms; /* the last message that it is overdue */
};

struct ledger_try {
	struct ledger_schedule *schedule;
	struct task_id id;
	int day;
	int64_t at_ms, released_ms, started_ms, ended_ms; /* 0 = not yet */
	bool is_regular;
	enum task_state end; /* STATE_WAITING = unfinished */
};

/* The clocks change on the fifth day. In Santiago, they do so at midnight. */
static const struct period {
	const char *zone, *rule;
	int64_t first_day; /* since 1970 */
} periods[] = {
	{ "Europe/Berlin", "CET-1CEST,M3.5.0,M10.5.0/3", 20901 },
	{ "Europe/Berlin", "CET-1CEST,M3.5.0,M10.5.0/3", 21118 },
	{ "America/Santiago", "<-04>4<-03>,M9.1.6/24,M4.1.6/24", 20908 },
	{ "America/Santiago", "<-04>4<-03>,M9.1.6/24,M4.1.6/24", 21062 },
};

static const struct period *period;
static struct story *story;
static struct cluster *cluster;
static struct rng rng;
static struct ledger_schedule load, mart;
static struct ledger_try tries[TRIES_MAX];
static int try_count;
static int64_t load_due_ms[DAYS + 2]; /* when the load was last due or requested for each day; 0 = never */

static int
choose(int count)
{
	return (int)rng_below(&rng, (uint64_t)count);
}

/* ---- the calendar; day 0 is PAST_DAYS before the first step ---- */

static int64_t
now_ms(void)
{
	return ensemble_time_ms(cluster->ensemble);
}

static int64_t
local_ms(int64_t at_ms)
{
	return at_ms + localtime(&(time_t){ at_ms / 1000 })->tm_gmtoff * 1000 - (period->first_day - PAST_DAYS) * DAY;
}

static int
day_of(int64_t at_ms)
{
	return (int)(local_ms(at_ms) / DAY);
}

static bool
runs_on(const struct ledger_schedule *schedule, int day)
{
	return schedule->weekdays >> (period->first_day - PAST_DAYS + day + 4) % 7 & 1; /* 1970 began on a Thursday */
}

static int64_t
time_on(const struct ledger_schedule *schedule, int day)
{
	int64_t at_ms = (period->first_day - PAST_DAYS + day - 1) * DAY;

	while (local_ms(at_ms) < day * DAY + schedule->minute * 60000)
		at_ms += HOUR / 2;
	return at_ms;
}

/* ---- the properties ---- */

/* A cancelled try may or may not have touched the data, so the follower is free to wait for another one. */
static bool
is_loaded(int day, bool ignores_cancelled)
{
	const struct ledger_try *last = NULL;

	for (const struct ledger_try *try = tries; try < tries + try_count; try++) {
		if (try->schedule != &load || try->day != day || (ignores_cancelled && try->end == STATE_CANCELLED))
			continue;
		if (!try->end)
			return false;
		if (!last || try->ended_ms >= last->ended_ms)
			last = try;
	}
	return last && last->end == STATE_DONE && !(runs_on(&load, day) && time_on(&load, day) > now_ms());
}

/* Returns a day that the mart of this day covers and that is not loaded, or 0. */
static int
find_missing_load(int day, bool ignores_cancelled)
{
	const int offset = strcmp(mart.follows, "load@yesterday") == 0;
	int previous = day - 1, covered = 0;

	while (!runs_on(&mart, previous))
		previous--;
	for (day -= offset; day > previous - offset || covered == 0; day--) {
		if (!runs_on(&load, day) && !load_due_ms[day])
			continue;
		if (!is_loaded(day, ignores_cancelled))
			return day;
		covered++;
	}
	return 0;
}

/* Returns the oldest try of the schedule that has been released and has not ended, or NULL. */
static const struct ledger_try *
find_live(const struct ledger_schedule *schedule, bool only_regular)
{
	const struct ledger_try *oldest = NULL;

	for (const struct ledger_try *try = tries; try < tries + try_count; try++)
		if (try->schedule == schedule && try->released_ms && !try->end && (try->is_regular || !only_regular) &&
		    (!oldest || try->released_ms < oldest->released_ms))
			oldest = try;
	return oldest;
}

static void
check_alert(const struct ledger_schedule *schedule, int64_t start_ms)
{
	if (!schedule->paused && now_ms() > MAX(start_ms, schedule->excused_ms) + DEADLINE)
		ck_assert_msg(schedule->alerted_ms > start_ms, "R9: %s has been held up since day %d without a message",
		    schedule->name, day_of(start_ms));
}

/* Only a pause excuses a hanging try. A regular one that waits for it needs a message from after its start. */
static void
check_hang(const struct ledger_schedule *schedule)
{
	const struct ledger_try *regular = find_live(schedule, true), *oldest = find_live(schedule, false);

	if (oldest && !schedule->paused && now_ms() > MAX(oldest->released_ms, schedule->resumed_ms) + DEADLINE)
		ck_assert_msg(schedule->alerted_ms >= oldest->released_ms,
		    "R9: the try of %s for day %d hangs without a message", schedule->name, oldest->day);
	if (regular && now_ms() > regular->released_ms + DEADLINE)
		check_alert(schedule, oldest->started_ms);
}

/* A waiting regular run has no task, so only the table shows it. */
static void
check_waits(void)
{
	const struct rec_cursor table = instants_cursor(ensemble_tree(cluster->ensemble), SIM_ROOT, mart.name);
	int count = 0;

	if (find_live(&mart, false))
		return;
	for (const struct ledger_try *try = tries; try < tries + try_count; try++)
		if (try->schedule == &mart && !try->end)
			ck_assert_msg(find_missing_load(try->day, false),
			    "R8: the backfill of day %d waits for nothing", try->day);
	for (int i = 0; i < table.run_count && !mart.paused; i++) {
		const int day = day_of(table.runs[i].at_ms);

		if (table.runs[i].reason != NO_TASK_WAITING)
			continue;
		ck_assert_msg(find_missing_load(day, false), "R8: the mart of day %d waits for nothing", day);
		if (count++ == 0)
			check_alert(&mart, table.runs[i].at_ms);
	}
}

/* ---- the ledger ---- */

static struct ledger_schedule *
find_schedule(const char *name)
{
	return strcmp(name, load.name) == 0 ? &load : &mart;
}

static void
record_release(struct ledger_try *try)
{
	const int missing = try->schedule == &mart ? find_missing_load(try->day, true) : 0;

	ck_assert_msg(!missing, "R6: the mart of day %d starts without the load of day %d", try->day, missing);
	try->released_ms = now_ms();
}

static void
record_task(const struct node *node, const struct blob *blob)
{
	json_auto_t *task = json_loadb(blob->data, blob->len, 0, NULL);
	const char *name = json_string_value(json_object_get(task, "schedule"));
	struct tm tm = { 0 };

	if (!name)
		return;
	ck_assert_int_lt(try_count, TRIES_MAX);
	struct ledger_try *try = &tries[try_count++];

	strptime(json_string_value(json_object_get(task, "scheduled_time")), "%Y-%m-%dT%H:%M:%S", &tm);
	*try = (struct ledger_try){ .schedule = find_schedule(name),
		.id = task_id_of(node->queue, node->seg, node->task.token),
		.at_ms = timegm(&tm) * 1000,
		.is_regular = !json_object_get(task, "turn") };
	try->day = day_of(try->at_ms);
	if (try->is_regular)
		record_release(try);
}

static void
record_progress(struct ledger_try *try, const struct change *change, const struct node *node)
{
	if (change->kind == CHANGE_DELETE && node->kind == NODE_CONDITION && node->condition.kind == CONDITION_TURN)
		record_release(try);
	if (change->kind == CHANGE_CREATE && node->kind == NODE_CLAIM)
		try->started_ms = now_ms();
	if (change->kind != CHANGE_CREATE || node->kind != NODE_RESULT)
		return;
	try->ended_ms = now_ms();
	try->end = strstr(change->blob->data, "\"state\":\"cancelled\"") ? STATE_CANCELLED : STATE_FAILED;
	if (strstr(change->blob->data, "\"state\":\"done\"")) {
		try->end = STATE_DONE;
		try->schedule->excused_ms = now_ms();
	}
}

/* hooks.c checks that each new marker comes with a message. */
static void
on_txn(void *context, const struct txn *txn)
{
	struct node node;

	(void)context;
	for (const struct change *change = txn->changes; change < txn->changes + txn->change_count; change++) {
		if (!path_parse(SIM_ROOT, change->path, &node))
			continue;
		if (change->kind == CHANGE_CREATE && node.kind == NODE_TASK)
			record_task(&node, change->blob);
		if (change->kind == CHANGE_CREATE && node.kind == NODE_REPORTED &&
		    node.problem == PROBLEM_SCHEDULE_OVERDUE)
			find_schedule(node.subject)->alerted_ms = now_ms();
		for (struct ledger_try *try = tries; try < tries + try_count; try++)
			if (!try->end && strcmp(try->id.token, node.task.token) == 0)
				record_progress(try, change, &node);
	}
}

/* ---- actions ---- */

static void
store(const struct ledger_schedule *schedule)
{
	struct arena arena = { 0 };
	const int hour = schedule->minute / 60;
	const char *weekdays = "";

	for (int i = 0; i < 7; i++)
		if (schedule->weekdays >> i & 1)
			weekdays = arena_printf(&arena, "%s,%d", weekdays, i);
	const char *times = arena_printf(&arena, "%d %d,%d * * %s", schedule->minute % 60, hour,
	    schedule->runs_twice ? (hour + 12) % 24 : hour, weekdays + 1);
	json_auto_t *record = json_pack("{si ss ss ss ss ss* s{s[s] s[s] ss}}", "v", 1, "times", times, "zone",
	    period->zone, "rule", period->rule, "overlap", schedule->overlap, "follows", schedule->follows, "task",
	    "argv", "true", "notify", "mailto:a", "ends", schedule->ends);
	char *text = json_dumps(record, JSON_COMPACT);

	cluster_say(cluster, "day %d: %s is %s", day_of(now_ms()), schedule->name, text);
	person_schedule(cluster, schedule->name, text);
	free(text);
	arena_free(&arena);
}

static void
move(struct ledger_schedule *schedule)
{
	static const char *const settings[] = { "load", "load@today", "load@yesterday" };
	static const int edges[] = { 0, 2 * 60 + 30, 23 * 60 + 30 }; /* times that the clocks skip or repeat */

	schedule->minute = choose(2) ? edges[choose(3)] : 30 * choose(48);
	if (choose(2))
		schedule->weekdays = EVERY_DAY;
	else
		schedule->weekdays = choose(3) ? 1 + (unsigned)choose(EVERY_DAY) : 1u << choose(7);
	if (schedule == &mart) {
		schedule->follows = settings[choose(3)];
		schedule->runs_twice = choose(4) == 0;
	}
	store(schedule);
}

static void
deploy(struct ledger_schedule *schedule)
{
	static const char *const ends[] = { "0", "0", "0", "1", "h" };

	schedule->ends = ends[choose(5)];
	store(schedule);
}

static void
pause_or_resume(struct ledger_schedule *schedule)
{
	char path[PATH_BUFFER];

	snprintf(path, sizeof path, SIM_ROOT "/queues/default/schedules/%s.paused", schedule->name);
	if (schedule->paused) {
		person_delete(cluster, path);
		schedule->paused = false;
		schedule->excused_ms = schedule->resumed_ms = now_ms();
	} else if (choose(2)) {
		person_make(cluster, path, "");
		schedule->paused = true;
	}
}

static void
cancel_oldest(struct ledger_schedule *schedule)
{
	const struct ledger_try *try = find_live(schedule, false);
	char id[ID_MAX + 1];

	if (!try)
		return;
	id_write(&try->id, id);
	person_ask(cluster, id, "{\"cancel\":true}");
}

static void
submit_try(const struct ledger_schedule *schedule, int64_t at_ms)
{
	struct arena arena = { 0 };

	user_submit_fields(story_actor(story, "s1"), 1, false,
	    arena_printf(&arena,
		"\"schedule\":\"%s\",\"scheduled_time\":\"%s\",\"turn\":\"%s.%lld.dw.0.0\",\"ends\":\"%s\"",
		schedule->name, start_rule_time(&arena, at_ms), schedule->name, (long long)at_ms,
		choose(6) ? "0" : schedule->ends));
	arena_free(&arena);
}

/* Repeats most of the last few days. A day keeps the time that it had. */
static void
backfill(struct ledger_schedule *schedule)
{
	const int today = day_of(now_ms());

	for (int day = today - choose(schedule == &load ? 9 : 4); day <= today; day++) {
		const bool was_due = schedule == &load && load_due_ms[day];
		const int64_t at_ms = was_due ? load_due_ms[day] : time_on(schedule, day);

		if ((!was_due && !runs_on(schedule, day)) || at_ms > now_ms() || choose(8) == 0)
			continue;
		if (schedule == &load)
			load_due_ms[day] = at_ms;
		submit_try(schedule, at_ms);
	}
}

static void
restart_dispatchers(void)
{
	for (int i = 0; i < cluster->conf.dispatchers; i++) {
		actor_kill(cluster->actors[i]);
		actor_start(cluster->actors[i]);
	}
}

/* Each step begins at a quarter past the hour, so that no time falls due while a user acts. */
static void
pass_hours(int hours)
{
	const int64_t before_ms = now_ms(), after_ms = (before_ms / HOUR + hours) * HOUR + HOUR / 4;

	for (int day = day_of(before_ms); day <= day_of(after_ms); day++)
		if (runs_on(&load, day) && time_on(&load, day) > before_ms && time_on(&load, day) <= after_ms)
			load_due_ms[day] = time_on(&load, day);
	ensemble_jump(cluster->ensemble, after_ms - before_ms);
	if (choose(2))
		restart_dispatchers();
	else
		story_run_ms(story, 100000); /* until the leader believes the jump */
	story_run_ms(story, 40000);
}

static void
act(void)
{
	static void (*const actions[])(struct ledger_schedule *) = { move, deploy, deploy, deploy, pause_or_resume,
		cancel_oldest, backfill, backfill };

	actions[choose(sizeof actions / sizeof *actions)](choose(2) ? &load : &mart);
	story_run_ms(story, 1 + choose(1500));
	if (choose(8) == 0)
		restart_dispatchers();
	else if (choose(8) == 0)
		client_cut(actor_client(cluster_leader(cluster)));
	story_run_ms(story, 30000);
}

static void
begin(uint64_t seed)
{
	struct cluster_conf conf;

	rng_seed(&rng, seed);
	period = &periods[choose(sizeof periods / sizeof *periods)];
	setenv("TZ", period->rule, 1);
	story_conf(&conf);
	conf.slots = 4;
	conf.task_min_us = conf.task_max_us = SECOND_US / 10;
	story = story_begin(&conf);
	cluster = story_cluster(story);
	cluster->on_txn = on_txn;
	invariant_jumped(cluster->invariant);
	ensemble_jump(cluster->ensemble, period->first_day * DAY + HOUR / 4 - now_ms());
	restart_dispatchers();

	try_count = 0;
	memset(load_due_ms, 0, sizeof load_due_ms);
	load = (struct ledger_schedule){ .name = "load", .ends = "0", .overlap = choose(3) ? "skip" : "queue" };
	mart = (struct ledger_schedule){ .name = "mart", .ends = "0", .overlap = choose(3) ? "skip" : "queue" };
	move(&load);
	move(&mart);
	story_run_ms(story, 30000);
}

START_TEST(followers_and_alerts_agree_with_a_ledger)
{
	begin(story_seed((uint64_t)_i));
	while (day_of(now_ms()) < DAYS) {
		act();
		pass_hours(1 + choose(16));
		check_waits();
		check_hang(&load);
		check_hang(&mart);
	}
	story_leave(story);
}
END_TEST

Suite *story_following(void);

Suite *
story_following(void)
{
	Suite *suite = suite_create("following");
	TCase *tcase = tcase_create("following");
	const char *all = getenv("ZKQ_TEST_ALL"), *given = getenv("ZKQ_LEDGER_SEEDS");
	const int seeds = all && strcmp(all, "1") == 0 ? 200 : 6;

	tcase_set_timeout(tcase, 60);
	tcase_add_loop_test(tcase, followers_and_alerts_agree_with_a_ledger, 0, given ? atoi(given) : seeds);
	suite_add_tcase(suite, tcase);
	return suite;
}
