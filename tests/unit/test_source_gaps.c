/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Random months of a source that runs several times a day, with a change of the clocks. Its runs fail, are skipped,
 * backfilled, repeated and cancelled; its times change; and its cursor is restored, or rewritten by a leader of 1.2.0.
 * The cursor is encoded and decoded after each step, as for a new leader. The properties, for each past day:
 *
 *   1. A follower may start only if the ledger has a success under the present times for each time that it needs.
 *   2. It may start if the ledger has them, unless the times have changed or the table was made to forget.
 *   3. The proposed commands run each gap once, repeat no remembered success, and release the follower.
 *
 * The ledger has a slot for each half hour, and takes its local times from the C library.
 */
#include "config.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "codec/json.h"
#include "core/model/plan.h"
#include "core/time/run_series.h"
#include "core/time/source_gaps.h"
#include "core/util/rng.h"

#define SLOT_MS (1800 * 1000LL)
#define DAY_SLOTS 48
#define DAYS 64
#define SLOTS ((DAYS + 3) * DAY_SLOTS)
#define CREATION_SLOT (20 * DAY_SLOTS + 7)

/* The clocks change on about the fortieth day. In Santiago, they do so at midnight. */
static const struct period {
	const char *zone, *rule;
	int64_t first_day; /* since 1970 */
} periods[] = {
	{ "Europe/Berlin", "CET-1CEST,M3.5.0,M10.5.0/3", 20865 },
	{ "Europe/Berlin", "CET-1CEST,M3.5.0,M10.5.0/3", 21082 },
	{ "America/Santiago", "<-04>4<-03>,M9.1.6/24,M4.1.6/24", 20872 },
	{ "America/Santiago", "<-04>4<-03>,M9.1.6/24,M4.1.6/24", 21026 },
};

/* Fixed hours avoid those that the clocks skip or repeat, for which test_calendar.c has the rules. */
static const struct times {
	const char *text;
	unsigned hours;   /* a bit for each */
	unsigned halves;  /* 1 = on the hour, 2 = at half past */
	bool needs_night; /* the next day's first time closes a day */
} all_times[] = {
	{ "0 * * * *", 0xffffff, 1, true },
	{ "*/30 * * * *", 0xffffff, 3, true },
	{ "30 * * * *", 0xffffff, 2, true },
	{ "0 4,10,16,22 * * *", 1 << 4 | 1 << 10 | 1 << 16 | 1 << 22, 1, true },
	{ "0 9-17 * * *", 0x1ff << 9, 1, false },
};

struct slot {
	bool is_loaded, is_live;
	int generation; /* of the times under which its last try has started */
};

static struct state {
	struct slot slots[SLOTS];
	const struct times *times;
	int generation;
	bool may_forget;
	char cursor[200000];
} state, backup;

static const struct period *period;
static struct tm local[SLOTS];
static int days[SLOTS]; /* local, from the first one */
static int now;         /* the last slot that was due */
static struct arena arena;
static struct rng rng;
static struct calendar source;
static struct rec_cursor table;
static int releases, repairs;

static int
choose(int count)
{
	return (int)rng_below(&rng, (uint64_t)count);
}

/* ---- the reference ---- */

static int64_t
time_of(int slot)
{
	return (period->first_day * DAY_SLOTS + slot) * SLOT_MS;
}

static int
slot_of(int64_t at_ms)
{
	return (int)((at_ms - time_of(0)) / SLOT_MS);
}

static bool
is_due(int slot)
{
	return (state.times->hours >> local[slot].tm_hour & 1) && (state.times->halves >> local[slot].tm_min / 30 & 1);
}

struct follower {
	const char *times, *follows;
	int hour, offset, days; /* days is 7 if it runs on Sundays */
};

static const struct follower followers[] = {
	{ "0 6 * * *", "load@yesterday", 6, 1, 1 },
	{ "0 20 * * *", "load@today", 20, 0, 1 },
	{ "0 1 * * 0", "load@yesterday", 1, 1, 7 },
};

/* Returns whether the follower's run in the slot "own" needs the source's time in another slot. */
static bool
is_needed(const struct follower *follower, int own, int slot)
{
	const int last_day = days[own] - follower->offset;
	int previous = slot - 1;

	if (!is_due(slot) || days[slot] <= last_day - follower->days)
		return false;
	while (!is_due(previous))
		previous--;
	return days[slot] <= last_day || slot <= own || (state.times->needs_night && days[previous] == last_day);
}

static bool
is_complete(const struct follower *follower, int own)
{
	for (int slot = own - 9 * DAY_SLOTS; slot < own + DAY_SLOTS; slot++)
		if (is_needed(follower, own, slot) &&
		    (!state.slots[slot].is_loaded || state.slots[slot].is_live ||
			state.slots[slot].generation != state.generation))
			return false;
	return true;
}

/* ---- the leader ---- */

static struct calendar
parse_calendar(const char *times)
{
	struct calendar calendar;
	char why[CRON_EXPR_WHY_SIZE];

	ck_assert(schedule_calendar(&(struct rec_schedule){ .times = times,
					.zone = period->zone,
					.rule = period->rule },
	    "s", &calendar.times, &calendar.zone, why));
	return calendar;
}

static void
read_cursor(void)
{
	struct record record;
	const char *why;

	arena_free(&arena);
	ck_assert_msg(record_decode(&arena, REC_CURSOR, state.cursor, strlen(state.cursor), &record, &why), "%s", why);
	table = run_table_copy(&arena, &record.cursor);
	source = parse_calendar(state.times->text);
}

static void
write_cursor(void)
{
	size_t len;

	run_table_trim(&arena, &table, &source);
	const char *text = record_encode(&arena, &(struct record){ .kind = REC_CURSOR, .cursor = table }, &len);

	ck_assert_uint_lt(len, sizeof state.cursor);
	strcpy(state.cursor, text);
	state.may_forget |= table.series_count == RUN_SERIES_KEPT;
	read_cursor();
}

static void
start_try(int slot, enum run_trigger trigger)
{
	struct rec_try try = {
		.id.queue = "q", .at_ms = time_of(slot), .trigger = trigger, .by_user = trigger != RUN_REGULAR
	};

	snprintf(try.id.token, sizeof try.id.token, "%012d", slot);
	run_table_start_try(&arena, &table, &try);
	state.slots[slot] = (struct slot){ .is_live = true, .generation = state.generation };
}

static void
end_try(int slot, enum task_state end)
{
	run_table_end_try(&arena, &table, arena_printf(&arena, "%012d", slot), end, time_of(now), 0, NULL);
	state.slots[slot].is_live = false;
	state.slots[slot].is_loaded = end == STATE_DONE;
}

/* One in "rate" tries does not succeed at once. */
static void
run(int slot, enum run_trigger trigger, int rate)
{
	static const enum task_state ends[] = { STATE_FAILED, STATE_CANCELLED, STATE_TIMEOUT, STATE_WAITING };
	const int fault = choose(rate) ? -1 : choose(6);

	if (fault == 5 && trigger == RUN_REGULAR) {
		run_table_add_no_task(&arena, &table, time_of(slot), choose(2) ? NO_TASK_OVERLAP : NO_TASK_LATE, NULL);
		return;
	}
	start_try(slot, trigger);
	if (fault < 4)
		end_try(slot, fault < 0 ? STATE_DONE : ends[fault]);
}

static void
pass_slots(int count, int rate)
{
	for (const int last = MIN(now + count, DAYS * DAY_SLOTS); now < last;) {
		if (!is_due(++now))
			continue;
		table.at_ms = time_of(now);
		run(now, RUN_REGULAR, rate);
	}
}

static void
set_times(const struct times *times)
{
	const struct rec_schedule schedule = { .times = times->text, .zone = period->zone, .rule = period->rule };

	state.generation += state.times && state.times != times;
	state.may_forget |= state.generation > 0;
	state.times = times;
	source = parse_calendar(times->text);
	schedule_restart_cursor(&schedule, time_of(now) + 1000, false, &table);
}

/* ---- users ---- */

static void
backfill(int rate)
{
	const int first = DAY_SLOTS + choose(now - DAY_SLOTS), count = choose(choose(3) ? 30 : 900);
	const bool again = choose(3) == 0;

	for (int slot = first; slot <= MIN(now, first + count); slot++)
		if (is_due(slot) && !state.slots[slot].is_live && (again || !state.slots[slot].is_loaded))
			run(slot, RUN_DATED, rate);
}

/* Runs a command as schedule.run does. */
static void
run_command(const char *command)
{
	struct tm first = { 0 }, last;
	const char *rest = strptime(command, "zkq cron run load -Q q --date %Y-%m-%dT%H:%M:%SZ", &first);

	ck_assert_msg(rest, "%s", command);
	last = first;
	const bool is_range = strptime(rest, "..%Y-%m-%dT%H:%M:%SZ", &last) != NULL;
	const bool again = !is_range || strstr(rest, " --again");
	int count = 0;

	for (int slot = slot_of(timegm(&first) * 1000); slot <= slot_of(timegm(&last) * 1000); slot++) {
		const bool has_success = run_table_has_success(&table, time_of(slot));

		count += is_due(slot);
		if (!is_due(slot) || state.slots[slot].is_live ||
		    (is_range && run_table_excludes(&table, time_of(slot))) ||
		    (!again && (has_success || run_table_is_unknown(&table, time_of(slot)))))
			continue;
		ck_assert_msg(!has_success && (state.may_forget || !state.slots[slot].is_loaded),
		    "%s repeats a success", command);
		start_try(slot, RUN_DATED);
		end_try(slot, STATE_DONE);
	}
	ck_assert_int_le(count, BACKFILL_TIMES_MAX);
}

static void
end_live_tries(int rate)
{
	for (int slot = 0; slot <= now; slot++)
		if (state.slots[slot].is_live)
			end_try(slot, choose(rate) ? STATE_DONE : STATE_FAILED);
}

static void
check_run(const struct follower *follower, int own, bool repairs_it)
{
	const struct calendar calendar = parse_calendar(follower->times);
	const struct followed followed = { follows_parse(follower->follows), &table, &source, .queue = "q" };
	const bool is_released = !followed_find_obstacle(&followed, &calendar, time_of(own));
	struct gap_list gaps = { .most = GAP_RANGES_MAX };

	releases += is_released;
	if (is_released != is_complete(follower, own) && (is_released || !state.may_forget))
		ck_abort_msg("'%s' of day %d %s '%s'; the obstacle is %s", follower->times, days[own],
		    is_released ? "starts without all of" : "waits in vain for", state.times->text,
		    followed_describe_obstacle(&arena, &followed, &calendar, time_of(own)));
	if (is_released || !repairs_it || own + DAY_SLOTS > now ||
	    followed_has_former_times(&followed, &calendar, time_of(own)))
		return;
	end_live_tries(3);
	followed_add_gaps(&arena, &gaps, &followed, &calendar, time_of(own));
	ck_assert(followed_waits_for_gap(&followed, &calendar, time_of(own)) == (gaps.count > 0));
	for (const char **command = gaps_list_commands(&arena, &gaps, &followed); *command; command++)
		run_command(*command);
	repairs++;
	ck_assert(gaps.has_more || is_complete(follower, own));
	ck_assert(gaps.has_more || !followed_find_obstacle(&followed, &calendar, time_of(own)));
}

static void
check_followers(void)
{
	const struct follower *follower = &followers[choose(sizeof followers / sizeof *followers)];

	for (int own = 10 * DAY_SLOTS; own <= now; own++)
		if (local[own].tm_hour == follower->hour && local[own].tm_min == 0 &&
		    (follower->days == 1 || local[own].tm_wday == 0))
			check_run(follower, own, choose(40) == 0);
}

/* A restore brings back the loaded data too. The times in between are missed. */
static void
restore(void)
{
	state = backup;
	read_cursor();
	for (int slot = slot_of(table.at_ms) + 1; slot <= now; slot++)
		if (is_due(slot))
			run_table_add_no_task(&arena, &table, table.at_ms = time_of(slot), NO_TASK_LATE, NULL);
}

static void
act(int rate, bool is_eventful)
{
	const int action = choose(is_eventful ? 40 : 36);

	if (action < 18) {
		pass_slots(1 + choose(100), rate);
	} else if (action < 28) {
		backfill(rate);
	} else if (action < 33) {
		end_live_tries(rate);
	} else if (action < 35) {
		backup = state;
	} else if (action == 35) {
		restore();
	} else if (action == 36) {
		table.series_count = 0;
		state.may_forget = true;
	} else {
		set_times(&all_times[choose(sizeof all_times / sizeof *all_times)]);
	}
}

static void
begin(uint64_t seed)
{
	rng_seed(&rng, seed);
	period = &periods[seed % 4];
	setenv("TZ", period->rule, 1);
	tzset();
	for (int slot = 0; slot < SLOTS; slot++) {
		localtime_r(&(time_t){ time_of(slot) / 1000 }, &local[slot]);
		days[slot] = slot ? days[slot - 1] + (local[slot].tm_mday != local[slot - 1].tm_mday) : 0;
	}
	memset(&state, 0, sizeof state);
	table = run_table_copy(&arena, NULL);
	now = CREATION_SLOT;
	set_times(&all_times[seed / 4 % (sizeof all_times / sizeof *all_times)]);
	write_cursor();
	backup = state;
}

START_TEST(followers_agree_with_a_ledger)
{
	const int seeds = getenv("ZKQ_TEST_ALL") ? 100 : 1;

	for (int i = 0; i < seeds; i++) {
		begin((uint64_t)(20 * i + _i));
		const int rate = choose(3) ? 60 : 6;

		while (now < DAYS * DAY_SLOTS) {
			act(rate, (i + _i) % 3 == 2);
			write_cursor();
			check_followers();
			write_cursor();
		}
	}
	ck_assert(releases > 0 && repairs > 0);
	arena_free(&arena);
}
END_TEST

START_TEST(a_healthy_source_has_one_short_series)
{
	begin((uint64_t)_i);
	while (now < DAYS * DAY_SLOTS) {
		pass_slots(1 + choose(100), INT32_MAX);
		write_cursor();
	}
	const size_t len = strlen(state.cursor);

	ck_assert_int_eq(table.series_count, 1);
	table.series_count = 0;
	write_cursor();
	ck_assert_uint_le(len, strlen(state.cursor) + 100);
	arena_free(&arena);
}
END_TEST

/* Two rows are dropped together. One splits a series, and with _i = 1 the other joins two. */
START_TEST(the_oldest_series_is_forgotten_only_without_room)
{
	const int first = 100, length = 4, last = first + RUN_SERIES_KEPT * length - 1;

	begin(4);
	now = last + RUN_TIMES_KEPT + RUNS_KEPT;
	for (int slot = first; slot <= now; slot++)
		if (slot > last || (slot - first) % length < length - 1)
			run_table_ensure_row(&arena, &table, time_of(slot), slot > last ? STATE_FAILED : STATE_DONE);
	write_cursor();
	ck_assert_int_eq(table.series_count, RUN_SERIES_KEPT);

	run_table_ensure_row(&arena, &table, time_of(last - 2), STATE_FAILED);
	run_table_ensure_row(&arena, &table, time_of(last - length), _i ? STATE_DONE : STATE_FAILED);
	write_cursor();
	ck_assert_int_eq(table.series_count, RUN_SERIES_KEPT);
	ck_assert_int_eq(run_table_has_success(&table, time_of(first)), _i);
	ck_assert(run_table_has_success(&table, time_of(first + length)));
	arena_free(&arena);
}
END_TEST

/* The last of a day's runs would otherwise stand for all of them. */
START_TEST(a_source_that_became_daily_releases_only_its_later_days)
{
	static const struct times daily = { "0 22 * * *", 1 << 22, 1, false };

	begin(12);
	pass_slots(3 * DAY_SLOTS, INT32_MAX);
	const int changed_day = days[now];

	set_times(&daily);
	pass_slots(4 * DAY_SLOTS, INT32_MAX);

	const struct calendar own = parse_calendar("0 23 * * *");
	const struct followed followed = { follows_parse("load"), &table, &source, .queue = "q" };

	for (int slot = CREATION_SLOT; slot <= now; slot++)
		if (local[slot].tm_hour == 23 && local[slot].tm_min == 0)
			ck_assert(!followed_find_obstacle(&followed, &own, time_of(slot)) ==
			    (days[slot] > changed_day));
	arena_free(&arena);
}
END_TEST

START_TEST(long_and_many_gaps_get_several_commands)
{
	struct gap_list gaps = { .most = 2 };

	begin(4);
	now = DAYS * DAY_SLOTS;
	table.at_ms = table.since_ms = time_of(now);
	start_try(100, RUN_DATED);
	end_try(100, STATE_DONE);

	const struct followed followed = { follows_parse("load"), &table, &source, .queue = "q" };

	gaps_add(&arena, &gaps, &followed, (struct needed_times){ time_of(99), time_of(now) });
	ck_assert_str_eq(gaps_format(&arena, &gaps, &source.zone),
	    "2027-02-18 02:30, 2027-02-18 03:30 to 2027-03-21 09:00 and later times");

	const char **commands = gaps_list_commands(&arena, &gaps, &followed);

	ck_assert_str_eq(commands[0], "zkq cron run load -Q q --date 2027-02-18T01:30:00Z..2027-02-18T01:30:00Z");
	ck_assert_str_eq(commands[1], "zkq cron run load -Q q --date 2027-02-18T02:30:00Z..2027-03-21T08:00:00Z");
	ck_assert_ptr_null(commands[2]);
	arena_free(&arena);
}
END_TEST

/* Returns the first and the last time that the follower's run in a slot needs, as slots. */
static const char *
format_needed(const char *times, int own)
{
	const struct calendar calendar = parse_calendar(times), follower = parse_calendar("0 23 * * *");
	const struct followed followed = { follows_parse("load"), &table, &calendar, .queue = "q" };
	const struct needed_times needed = followed_find_needed(&followed, &follower, time_of(own));

	return arena_printf(&arena, "%d %d", slot_of(needed.first_ms), slot_of(needed.last_ms));
}

/* Slot 94 is midnight before a Thursday. */
START_TEST(only_a_source_without_a_longer_pause_needs_the_next_day)
{
	begin(0);
	ck_assert_str_eq(format_needed("0 * * * 1-5", 94 + 46), "94 142");
	ck_assert_str_eq(format_needed("0 * * * 1-5", 142 + 46), "142 188");
	ck_assert_str_eq(format_needed("0 * * * 1-5", 190 + 46), "142 188");
	ck_assert_str_eq(format_needed("0,30 9 * * *", 94 + 46), "112 113");
	ck_assert_str_eq(format_needed("@every 6h", 94 + 46), "96 144");
	arena_free(&arena);
}
END_TEST

START_TEST(repairs_name_only_what_nothing_else_will_run)
{
	const int day = 30 * DAY_SLOTS - 2, own = day + 46;

	begin(0);
	now = day - 1;
	table.since_ms = time_of(now);
	pass_slots(DAY_SLOTS + 1, INT32_MAX);

	const struct calendar calendar = parse_calendar("0 23 * * *");
	const int64_t waiting_ms = time_of(day + 2);
	struct followed followed = { follows_parse("load"), &table, &source, &waiting_ms, 1, "q", "total" };

	/* One time waits for its turn, and a manual run is no try of any time. */
	end_live_tries(INT32_MAX);
	run_table_find(&table, waiting_ms)->state = STATE_FAILED;
	run_table_start_try(&arena, &table,
	    &(struct rec_try){ .id.token = "manual", .at_ms = time_of(day) + 1, .trigger = RUN_MANUAL });
	ck_assert_int_eq(followed_find_obstacle(&followed, &calendar, time_of(own)), waiting_ms);
	ck_assert(!followed_waits_for_gap(&followed, &calendar, time_of(own)));
	ck_assert_ptr_null(followed_describe_repair(&arena, &followed, &calendar, time_of(own)));

	/* Each unknown time needs a command of its own. */
	for (int count = 1; count <= 4; count++) {
		run_table_find(&table, time_of(day + 4 * count + 2))->state = STATE_WAITING;
		const char *repair = followed_describe_repair(&arena, &followed, &calendar, time_of(own));
		int commands = 0;

		for (const char *rest = repair; (rest = strstr(rest, " --again")); rest++)
			commands++;
		ck_assert_int_eq(commands, count % 4);
		ck_assert((strstr(repair, "zkq cron show total -Q q") != NULL) == (count == 4));
	}
	set_times(&all_times[1]);
	ck_assert(followed_waits_for_gap(&followed, &calendar, time_of(own)));
	ck_assert_ptr_null(followed_describe_repair(&arena, &followed, &calendar, time_of(own)));
	arena_free(&arena);
}
END_TEST

/* The source had no time that day before it was changed, and a backfill would skip the earlier new times. */
START_TEST(times_before_a_change_are_run_one_by_one)
{
	struct gap_list gaps = { .most = GAP_RANGES_MAX };

	begin(16);
	now += 5;
	set_times(&all_times[0]);

	const struct followed followed = { follows_parse("load"), &table, &source, .queue = "q" };

	gaps_add(&arena, &gaps, &followed, (struct needed_times){ time_of(now - 2), time_of(now) });

	const char **commands = gaps_list_commands(&arena, &gaps, &followed);

	ck_assert_str_eq(commands[0], "zkq cron run load -Q q --date 2027-03-08T05:00:00Z");
	ck_assert_str_eq(commands[1], "zkq cron run load -Q q --date 2027-03-08T06:00:00Z");
	ck_assert_ptr_null(commands[2]);
	arena_free(&arena);
}
END_TEST

START_TEST(invalid_series_make_the_cursor_invalid)
{
	static const char *const texts[] = { "0 1", "x", "5 -1", "253402300800 0", "253402300799 1", "1 0 0 0", "" };
	const char *series = texts[_i], *why;
	struct record record;

	for (int i = 0; !texts[_i][0] && i <= RUN_SERIES_KEPT; i++)
		series = arena_printf(&arena, "%s 1 1", series);
	const char *text = arena_printf(&arena,
	    "{\"v\":1,\"at\":\"2027-01-01T00:00:00.000Z\",\"times\":\"@hourly\",\"succeeded\":\"%s\"}", series);

	ck_assert(!record_decode(&arena, REC_CURSOR, text, strlen(text), &record, &why));
	ck_assert_ptr_nonnull(strstr(why, "succeeded"));
	arena_free(&arena);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("source_gaps");
	TCase *tcase = tcase_create("source_gaps");

	tcase_set_timeout(tcase, 60);
	tcase_add_loop_test(tcase, followers_agree_with_a_ledger, 0, 20);
	tcase_add_loop_test(tcase, a_healthy_source_has_one_short_series, 0, 12);
	tcase_add_loop_test(tcase, the_oldest_series_is_forgotten_only_without_room, 0, 2);
	tcase_add_test(tcase, a_source_that_became_daily_releases_only_its_later_days);
	tcase_add_test(tcase, long_and_many_gaps_get_several_commands);
	tcase_add_test(tcase, only_a_source_without_a_longer_pause_needs_the_next_day);
	tcase_add_test(tcase, repairs_name_only_what_nothing_else_will_run);
	tcase_add_test(tcase, times_before_a_change_are_run_one_by_one);
	tcase_add_loop_test(tcase, invalid_series_make_the_cursor_invalid, 0, 7);
	suite_add_tcase(suite, tcase);
	SRunner *runner = srunner_create(suite);

	srunner_run_all(runner, CK_ENV);
	const int failed = srunner_ntests_failed(runner);

	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
