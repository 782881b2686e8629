/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests crontab(5) expressions, time zones and the next scheduled time. tests/sim/calendar compares whole years with an
 * independent calculation.
 */
#include <check.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "codec/time.h"
#include "codec/zone_file.h"
#include "core/time/calendar.h"
#include "core/util/date.h"
#include "lib/methods/schedule/zones.h"

#define BERLIN "CET-1CEST,M3.5.0,M10.5.0/3"

static struct cron_expr
times_of(const char *text, const char *name)
{
	struct cron_expr times;
	char why[CRON_EXPR_WHY_SIZE];

	ck_assert_msg(cron_expr_parse(text, name, &times, why), "%s: %s", text, why);
	ck_assert_str_eq(why, "");
	return times;
}

static struct zone
zone_of(const char *rule)
{
	struct zone zone;
	const char *why = zone_parse(rule, &zone);

	ck_assert_msg(!why, "%s: %s", rule, why);
	ck_assert_str_eq(zone.rule, rule);
	return zone;
}

/* "2026-10-25T00:30" */
static int64_t
utc(const char *text)
{
	char whole[32];
	int64_t wall_ms;

	snprintf(whole, sizeof whole, "%s:00.000Z", text);
	ck_assert_msg(time_parse(whole, &wall_ms), "%s", text);
	return wall_ms / 1000;
}

/* The instants from a minute on, that included, as many as wanted: "00:30 01:30 +1 00:30", +n being n days later. */
static void
follows(const char *rule, const char *text, const char *from, const char *wanted)
{
	const struct zone zone = zone_of(rule);
	const struct cron_expr times = times_of(text, "x");
	char got[256] = "";
	int64_t at_s = utc(from) - 1, day = utc(from) / 86400;

	while (strlen(got) < strlen(wanted)) {
		at_s = calendar_next(&times, &zone, at_s);
		size_t len = strlen(got);

		if (at_s / 86400 != day)
			len += (size_t)snprintf(got + len, sizeof got - len, "%s+%d", len ? " " : "",
			    (int)(at_s / 86400 - day));
		day = at_s / 86400;
		snprintf(got + len, sizeof got - len, "%s%02d:%02d", len ? " " : "", (int)(at_s / 3600 % 24),
		    (int)(at_s / 60 % 60));
	}
	ck_assert_msg(strcmp(got, wanted) == 0, "%s %s: %s, not %s", rule, text, got, wanted);
}

/* ---- times ---- */

START_TEST(test_fields)
{
	static const struct {
		const char *text, *same;
	} rows[] = {
		{ " 5\t4  * * sun ", "5 4 * * 0" },
		{ "5 4 * * 7", "5 4 * * 0" },
		{ "0 0 * JAN-mar,Dec *", "0 0 * 1,2,3,12 *" },
		{ "0 0 * * sat-sun", "0 0 * * 6,7" },
		{ "0 0 * * 5-7", "0 0 * * 0,5,6" },
		{ "0 0 * * sun-sun", "0 0 * * 0" },
		{ "1-10/3 0-23/12 1 1 1", "1,4,7,10 0,12 1 1 1" },
		{ "@hourly", "0 * * * *" },
		{ "@daily", "0 0 * * *" },
		{ "@midnight", "0 0 * * *" },
		{ "@weekly", "0 0 * * 0" },
		{ "@monthly ", "0 0 1 * *" },
		{ "@yearly", "0 0 1 1 *" },
		{ "@annually", "0 0 1 1 *" },
		{ "007 00 * * *", "7 0 * * *" },
		{ "@every 1h30m", "@every 90m" },
		{ "@every 1d", "@every 24h" },
		{ "@every 5400s", "@every 90m" },
		{ "0 0 31 2 1", "0 0 31 feb mon" },
		{ "@every 86400s", "@every 1d" },
	};

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		const struct cron_expr a = times_of(rows[i].text, "x"), b = times_of(rows[i].same, "x");

		ck_assert_msg(a.every_s == b.every_s && a.minutes == b.minutes && a.hours == b.hours &&
			a.days == b.days && a.months == b.months && a.weekdays == b.weekdays && a.either == b.either &&
			a.each == b.each,
		    "%s", rows[i].text);
	}
	ck_assert(times_of("*/10 2 * * *", "x").each && times_of("0 */2 * * *", "x").each);
	ck_assert(!times_of("0-59 0-23 * * *", "x").each);
	follows("UTC0", "0 0 L * *", "2028-01-30T00:00", "+1 00:00 +29 00:00 +31 00:00 +30 00:00");
	follows("UTC0", "0 0 15,L 2 *", "2027-02-14T00:00", "+1 00:00 +13 00:00");
	ck_assert(times_of("0 0 1 * 1", "x").either && !times_of("0 0 */2 * 1", "x").either &&
	    !times_of("0 0 1 * *", "x").either);
}
END_TEST

START_TEST(test_invalid_expressions)
{
#define CHECK_DATE " is not supported; let the command check the date, as in \"Times\" in zkq-cron(1)"
#define QUARTZ "; give weekdays by name, because Quartz counts Sunday as 1"
#define FIVE \
	" instead of five: minute, hour, day of month, month, day of week, such as 30 2 * * * for 02:30 every " \
	"day"
	static const struct {
		const char *text, *why;
	} rows[] = {
		{ "", "0 fields" FIVE },
		{ "30", "1 field" FIVE },
		{ "0 30 2 * * *", "6 fields" FIVE "; seconds and years are not supported" QUARTZ },
		{ "60 * * * *", "minute: \"60\" is not a number from 0 to 59" },
		{ "0 24 * * *", "hour: \"24\" is not a number from 0 to 23" },
		{ "0 0 0 * *", "day of month: \"0\" is not a number from 1 to 31" },
		{ "0 0 ? * 1", "day of month: \"?\" is not supported; write * instead" QUARTZ },
		{ "H/15 * * * *", "minute: \"H/15\" is not supported; write ~ instead of H" },
		{ "0/5 * * * *", "minute: \"0/5\" has a step but no range: write */10 or 5-59/10" },
		{ "0 0 15W * ?", "day of month: \"15W\"" CHECK_DATE },
		{ "0 0 L-3 * ?", "day of month: \"L-3\"" CHECK_DATE },
		{ "0 0 * * 5L", "day of week: \"5L\"" CHECK_DATE },
		{ "0 0 * sept *", "month: \"sept\" is neither a number from 1 to 12 nor a name from jan to dec" },
		{ "0 0 * * 8", "day of week: \"8\" is neither a number from 0 to 7 nor a name from sun to sat" },
		{ "0 0 * * mon#2", "day of week: \"mon#2\"" CHECK_DATE },
		{ "99999999999999999999 * * * *", "minute: \"99999999999999999999\" is not a number from 0 to 59" },
		{ "5, * * * *", "minute: missing number before or after a comma or hyphen" },
		{ "5- * * * *", "minute: missing number before or after a comma or hyphen" },
		{ ",5 * * * *", "minute: missing number before or after a comma or hyphen" },
		{ "-5 * * * *", "minute: \"-5\" is not a number from 0 to 59" },
		{ "5+1 * * * *", "minute: \"5+1\" is invalid: write *, 5, 1-5, 1,3,5 or */10" },
		{ "*/0 * * * *", "minute: \"*/0\" has an invalid step: write */10 for every tenth value" },
		{ "*/90 * * * *",
		    "minute: \"*/90\" has a step that is larger than its range; for long intervals, use @every 90m" },
		{ "0 22-6 * * *",
		    "hour: \"22-6\" is a descending range: write the smaller number first, "
		    "or two ranges with a comma" },
		{ "0 0 31 2 *", "day of month: there is no such day in this month" },
		{ "0 0 30,31 feb */7", "day of month: there is no such day in this month" },
		{ "0 0 31 4,6,9,11 *", "day of month: there is no such day in any of these months" },
		{ "\033[2J * * * *", "minute: \"?[2J\" is not a number from 0 to 59" },
		{ "0\xef\xbc\x8c * * * *",
		    "byte 2 is not ASCII; look for full-width or typographic commas, asterisks, dashes and spaces" },
		{ "@reboot",
		    "@reboot is not supported; use @hourly, @daily, @weekly, @monthly, @yearly or @every 90m" },
		{ "@daily 5", "unexpected text after @daily; give one expression for each schedule" },
		{ "@weekly,@monthly", "unexpected text after @weekly; give one expression for each schedule" },
		{ "@every 1h30", "@every requires an interval from 1s to 366d, such as @every 90m or @every 1h30m" },
		{ "@every", "@every requires an interval from 1s to 366d, such as @every 90m or @every 1h30m" },
		{ "@every 90", "@every requires an interval from 1s to 366d, such as @every 90m or @every 1h30m" },
		{ "@every 30m1h", "@every requires an interval from 1s to 366d, such as @every 90m or @every 1h30m" },
		{ "@every 0s", "@every requires an interval from 1s to 366d, such as @every 90m or @every 1h30m" },
		{ "@every 367d", "@every requires an interval from 1s to 366d, such as @every 90m or @every 1h30m" },
	};
	struct cron_expr times;
	char why[CRON_EXPR_WHY_SIZE], text[CRON_EXPR_MAX + 2];

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		ck_assert_msg(!cron_expr_parse(rows[i].text, "x", &times, why), "%s", rows[i].text);
		ck_assert_str_eq(why, rows[i].why);
	}
	memset(text, ' ', sizeof text);
	memcpy(text + CRON_EXPR_MAX - 9, "0 0 * * *", 10);
	times_of(text, "x");
	memcpy(text + CRON_EXPR_MAX - 8, "0 0 * * *", 10);
	ck_assert(!cron_expr_parse(text, "x", &times, why));
	ck_assert_str_eq(why, "longer than 256 bytes");
}
END_TEST

/* The chosen values are not stored, so different values after an upgrade would change when schedules run. */
START_TEST(test_random_fields_are_stable)
{
	const struct cron_expr nightly = times_of("~ ~ ~ ~ *", "nightly"), backup = times_of("~ ~ ~ ~ *", "backup");
	uint64_t minutes = 0, days = 0, part = 0;

	ck_assert(nightly.minutes == 1ULL << 21 && nightly.hours == 1u << 8);
	ck_assert(nightly.days == 1u << 18 && nightly.months == 1u << 2);
	ck_assert(backup.minutes != nightly.minutes && !nightly.each);
	for (int i = 0; i < 2000; i++) {
		char name[8];

		snprintf(name, sizeof name, "n%d", i);
		const struct cron_expr times = times_of("~ 3 ~ * *", name), range = times_of("10~20 0 * * *", name);
		const struct cron_expr step = times_of("~/15 0 * * ~", name);

		minutes |= times.minutes;
		days |= times.days;
		part |= range.minutes;
		ck_assert((range.minutes & (range.minutes - 1)) == 0);
		const int first = __builtin_ctzll(step.minutes);
		ck_assert(first < 15 && step.minutes == (1ULL | 1ULL << 15 | 1ULL << 30 | 1ULL << 45) << first);
	}
	ck_assert(minutes == (1ULL << 60) - 1 && days == (1ULL << 29) - 2 && part == ((1ULL << 11) - 1) << 10);
	ck_assert(times_of("20~ 0 * * *", "x").minutes >> 20 && times_of("~5 0 * * *", "x").minutes < 1 << 6);
}
END_TEST

/* ---- zones ---- */

START_TEST(test_zone_rules)
{
	/* since: hours since the clock was changed, -1 = never */
	static const struct {
		const char *rule, *at;
		int offset_s, since;
	} rows[] = {
		{ "UTC0", "2026-01-01T00:00", 0, -1 },
		{ "<+0545>-5:45", "2026-01-01T00:00", 20700, -1 },
		{ "NST3:30NDT,M3.2.0,M11.1.0", "2026-11-01T05:00", -12600, 0 },
		{ BERLIN, "2026-03-29T00:59", 3600, 3695 },
		{ BERLIN, "2026-03-29T01:00", 7200, 0 },
		{ BERLIN, "2026-10-25T00:59", 7200, 5039 },
		{ BERLIN, "2026-10-25T01:00", 3600, 0 },
		{ BERLIN, "2027-01-01T00:00", 3600, 1631 },
		{ "NZST-12NZDT,M9.5.0,M4.1.0/3", "2026-12-31T23:59", 46800, 2313 },
		{ "IST-1GMT0,M10.5.0,M3.5.0/1", "2026-12-24T00:00", 0, 1439 },
		{ "EET-2EEST,M3.4.4/50,M10.4.4/50", "2026-03-28T00:00", 10800, 0 },
		{ "<-02>2<-01>,M3.5.0/-1,M10.5.0/0", "2026-03-29T01:00", -3600, 0 },
		/* Summer all year; days by their number, with and without 29 February. */
		{ "EST5EDT,0/0,J365/25", "2026-01-01T05:00", -14400, 0 },
		{ "EST5EDT,0/0,J365/25", "2026-12-31T23:00", -14400, 8754 },
		{ "A1", "2026-01-01T00:00", 0, 0 },
		{ "AAA0BBB,J60/0,J61/0", "2028-03-01T00:00", 3600, 0 },
		{ "AAA0BBB,59/0,J61/0", "2028-02-29T00:00", 3600, 0 },
		{ "AAA0BBB-3,J1/-167,J2/167", "2025-12-25T01:00", 10800, 0 },
	};

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		struct zone zone;

		if (strlen(rows[i].rule) == 2) {
			ck_assert_ptr_nonnull(zone_parse(rows[i].rule, &zone));
			continue;
		}
		zone = zone_of(rows[i].rule);
		const int64_t at_s = utc(rows[i].at);
		const struct zone_period period = zone_at(&zone, at_s);
		ck_assert_msg(period.offset_s == rows[i].offset_s, "%s %s: %d", rows[i].rule, rows[i].at,
		    period.offset_s);
		ck_assert(period.from_s <= at_s && at_s < period.until_s);
		const int since = period.from_s == INT64_MIN ? -1 : (int)((at_s - period.from_s) / 3600);
		ck_assert_msg(since == rows[i].since, "%s %s: %d", rows[i].rule, rows[i].at, since);
		ck_assert(period.from_s == INT64_MIN || zone_at(&zone, period.from_s - 1).until_s == period.from_s);
	}
}
END_TEST

START_TEST(test_invalid_zone_rules)
{
	static const char *const rules[] = {
		"",
		"CET",
		"C-1",
		"CET-25",
		"CET-1:60",
		"<CET-1",
		"<+3>-3",
		"CET-1CEST",
		"CET-1CEST,",
		"CET-1CEST,M3.5.0",
		"CET-1CEST,M13.5.0,M10.5.0",
		"CET-1CEST,M3.6.0,M10.5.0",
		"CET-1CEST,M3.5.7,M10.5.0",
		"CET-1CEST,J0,J5",
		"CET-1CEST,366,5",
		"CET-1CEST,M3.5.0/168,M10.5.0",
		"CET-1CEST,M3.5.0,M10.5.0/3 ",
		"CET-1 CEST",
		"CET-1CEST-25,M3.5.0,M10.5.0",
		"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA-1",
	};
	struct zone zone;

	for (size_t i = 0; i < sizeof rules / sizeof *rules; i++)
		ck_assert_msg(zone_parse(rules[i], &zone), "%s", rules[i]);
}
END_TEST

START_TEST(test_zone_exceptions)
{
	struct zone zone = zone_of("<+01>-1");

	ck_assert(zone_add_exception(&zone, 1000000, 2000000, 0) && zone_add_exception(&zone, 2000000, 3000000, 7200));
	ck_assert(!zone_add_exception(&zone, 2999999, 4000000, 0) && !zone_add_exception(&zone, 5000000, 5000000, 0));
	ck_assert(!zone_add_exception(&zone, 5000000, 6000000, 90000));
	ck_assert_int_eq(zone.exception_count, 2);
	ck_assert(zone_at(&zone, 999999).offset_s == 3600 && zone_at(&zone, 999999).until_s == 1000000);
	ck_assert(zone_at(&zone, 1000000).offset_s == 0 && zone_at(&zone, 1999999).until_s == 2000000);
	ck_assert(zone_at(&zone, 2000000).offset_s == 7200 && zone_at(&zone, 3000000).from_s == 3000000);
	while (zone.exception_count < ZONE_EXCEPTIONS_MAX)
		ck_assert(zone_add_exception(&zone, 1000000 * (zone.exception_count + 1),
		    1000000 * (zone.exception_count + 2), 0));
	ck_assert(!zone_add_exception(&zone, 100000000, 100000001, 0));
}
END_TEST

/* ---- what comes next ---- */

START_TEST(test_clock_changes)
{
	/* In the gap: once, right after it. At its end: once, not twice. */
	follows(BERLIN, "30 2 * * *", "2026-03-28T00:00", "01:30 +1 01:00 +1 00:30");
	follows(BERLIN, "0,15,30 2,3 * * *", "2026-03-29T00:00", "01:00 01:15 01:30 +1 00:00");
	/* What comes twice: the first time. */
	follows(BERLIN, "30 2 * * *", "2026-10-24T00:00", "00:30 +1 00:30 +1 01:30");
	follows(BERLIN, "59 2 * * *", "2026-10-25T00:59", "00:59 +1 01:59");
	follows(BERLIN, "0 3 * * *", "2026-10-25T00:00", "02:00 +1 02:00");
	/* ... also for who asks in the hour that comes again. */
	follows(BERLIN, "30 2 * * *", "2026-10-25T01:10", "+1 01:30");
	follows(BERLIN, "30 2,3 * * *", "2026-10-25T01:10", "02:30 +1 01:30");
	/* With a star: what the clock really shows. */
	follows(BERLIN, "*/30 2 * * *", "2026-03-28T00:00", "01:00 01:30 +2 00:00 00:30");
	follows(BERLIN, "*/30 2 * * *", "2026-10-25T00:00", "00:00 00:30 01:00 01:30 +1 01:00");
	follows(BERLIN, "@hourly", "2026-10-25T00:00", "00:00 01:00 02:00");
	/*
	 * Midnight is left out in Cuba, and the hour before it comes twice in Lebanon; half an hour on Lord Howe
	 * Island.
	 */
	follows("CST5CDT,M3.2.0/0,M11.1.0/1", "@daily", "2026-03-08T00:00", "05:00 +1 04:00");
	follows("EET-2EEST,M3.5.0/0,M10.5.0/0", "30 23 24 10 *", "2026-10-24T00:00", "20:30");
	follows("EET-2EEST,M3.5.0/0,M10.5.0/0", "@daily", "2026-10-24T21:00", "22:00");
	follows("<+1030>-10:30<+11>-11,M10.1.0,M4.1.0", "10,20,40 2 * * *", "2026-10-03T12:00", "15:30 15:40 +1 15:10");
	/* No zone changes it. */
	follows(BERLIN, "@every 90m", "2026-03-28T22:31", "+1 00:00 01:30 03:00");
}
END_TEST

START_TEST(test_day_fields)
{
	follows("UTC0", "0 0 1 * 1", "2026-12-01T00:00", "00:00 +6 00:00 +7 00:00 +7 00:00 +7 00:00 +4 00:00");
	follows("UTC0", "0 0 */10 * 1", "2026-12-01T00:00", "+20 00:00 +21 00:00");
	follows("UTC0", "59 23 31 * *", "2026-12-31T23:59", "23:59 +31 23:59 +59 23:59");
	follows("UTC0", "0 0 29 2 *", "2026-12-01T00:00", "+455 00:00 +1461 00:00");
}
END_TEST

START_TEST(test_distant_dates)
{
	const struct zone zone = zone_of(BERLIN), constant = zone_of("UTC0");
	const struct cron_expr leap = times_of("0 12 29 2 */7", "x"), none = times_of("* 2 31 3 */7", "x");
	const struct cron_expr all = times_of("* * * * *", "x"), daily = times_of("@daily", "x"),
			       every = times_of("@every 7h", "x");

	/* A Sunday on 29 February: after 2088 it is 2128, as 2100 has none. */
	ck_assert_int_eq(calendar_next(&leap, &zone, utc("2088-03-01T00:00")), utc("2128-02-29T11:00"));
	/* When 31 March is a Sunday, there is no hour 2. */
	ck_assert(calendar_next(&none, &zone, utc("2026-01-01T00:00")) == CALENDAR_NEVER);
	ck_assert_int_eq(calendar_next(&none, &constant, utc("2026-01-01T00:00")), utc("2030-03-31T02:00"));
	ck_assert(calendar_next(&all, &zone, INT64_MAX) == CALENDAR_NEVER);
	ck_assert(calendar_next(&every, &zone, INT64_MAX - 1) == CALENDAR_NEVER);
	ck_assert(calendar_next(&every, &zone, INT64_MIN) == 0 && calendar_next(&every, &zone, 0) == 25200);
	ck_assert(calendar_next(&all, &zone, INT64_MIN) == 0 && calendar_next(&daily, &constant, -1) == 0);
}
END_TEST

START_TEST(test_dates)
{
	int64_t year;
	int month, day;

	for (int64_t days = -800000; days < 800000; days += 13) {
		date_split(days, &year, &month, &day);
		ck_assert(date_days(year, month, day) == days && day >= 1 && day <= date_month_days(year, month));
		ck_assert_int_eq(date_weekday(days + 7), date_weekday(days));
	}
	ck_assert(date_days(1970, 1, 1) == 0 && date_weekday(0) == 4 && date_weekday(-1) == 3 &&
	    date_days(2026, 12, 24) == 20811);
	ck_assert(date_month_days(1900, 2) == 28 && date_month_days(2000, 2) == 29 && date_month_days(2028, 2) == 29);
}
END_TEST

/* ---- zone files ---- */

/* Writes a number with its highest byte first. */
static void
put(unsigned char **p, int64_t value, int bytes)
{
	for (int i = bytes - 1; i >= 0; i--)
		*(*p)++ = (unsigned char)(value >> 8 * i);
}

static void
put_header(unsigned char **p, char version, int leaps, int changes)
{
	const int counts[] = { 0, 0, leaps, changes, 2, 4 };

	memset(*p, 0, 20);
	memcpy(*p, "TZif", 4);
	(*p)[4] = (unsigned char)version;
	*p += 20;
	for (int i = 0; i < 6; i++)
		put(p, counts[i], 4);
}

/* A zone with the offsets 0 and 1 h, which take turns every ten days from 2026 on. Returns what is said of it. */
static const char *
read_made(char version, int leaps, int changes, const char *end, struct zone *zone)
{
	static const unsigned char types[] = { 0, 0, 0, 0, 0, 0, 0, 0, 0x0e, 0x10, 0, 0, 'A', 'A', 'A', 0 };
	unsigned char bytes[2000], *p = bytes;

	put_header(&p, version, 0, 0);
	memcpy(p, types, sizeof types);
	p += sizeof types;
	put_header(&p, version, leaps, changes);
	for (int i = 0; i < changes; i++)
		put(&p, 1767225600 + i * 864000, 8);
	for (int i = 0; i < changes; i++)
		put(&p, i % 2, 1);
	memcpy(p, types, sizeof types);
	p += sizeof types;
	memset(p, 0, 12 * (size_t)leaps);
	p += 12 * leaps;
	memcpy(p, end, strlen(end));
	return zone_file_read(bytes, (size_t)(p - bytes) + strlen(end), zone);
}

START_TEST(test_synthetic_zone_files)
{
	static const char damaged[] = "is not a valid time zone file";
	struct zone zone;

	ck_assert_ptr_null(read_made('2', 0, 0, "\nAAA0\n", &zone));
	ck_assert_int_eq(zone.exception_count, 0);
	/* What is listed counts up to the last change, and the rule from there on. */
	ck_assert_ptr_null(read_made('3', 0, 5, "\nAAA0\n", &zone));
	ck_assert_int_eq(zone.exception_count, 2);
	ck_assert(zone.exceptions[1].from_s == 1767225600 + 3 * 864000 &&
	    zone.exceptions[1].until_s == 1767225600 + 4 * 864000);
	ck_assert_int_eq(zone.exceptions[1].offset_s, 3600);
	ck_assert_str_eq(read_made('2', 0, 40, "\nAAA0\n", &zone), "has too many irregular future transitions");
	ck_assert_str_eq(read_made('\0', 0, 0, "", &zone),
	    "is in an old format (TZif version 1) that has no rule for future years");
	ck_assert_str_eq(read_made('2', 1, 0, "\nAAA0\n", &zone),
	    "counts leap seconds: use the zone of that name without \"right/\"");
	ck_assert_str_eq(read_made('2', 0, 0, "\n\n", &zone), "has no rule for future years");
	ck_assert_str_eq(read_made('2', 0, 0, "\nAAA\n", &zone), "has an unsupported TZ rule in its last line");
	ck_assert_str_eq(read_made('2', 0, 0, "\nAAA0", &zone), damaged);
	ck_assert_str_eq(read_made('2', 0, 0, "", &zone), damaged);
	ck_assert_str_eq(zone_file_read("TZif2", 5, &zone), damaged);
	ck_assert_str_eq(zone_file_read("", 0, &zone), damaged);
}
END_TEST

START_TEST(test_zone_files)
{
	static const char *const names[] = { "", "/etc/passwd", "../../../etc/passwd", "Europe/../UTC", "Europe",
		"Europe/", "Europe/Berln", "tzdata.zi", "Europe/Berlin ", "UTC/x" };
	struct zone zone;
	char name[ZONE_NAME_MAX + 1];

	for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
		const char *why = zones_read(names[i], &zone);

		ck_assert_msg(why && strncmp(why, "is not a time zone", 18) == 0, "%s: %s", names[i], why);
	}
	if (zones_read("Europe/Berlin", &zone))
		return; /* no package tzdata */
	ck_assert_str_eq(zone.rule, BERLIN);
	ck_assert_int_eq(zone.exception_count, 0);
	if (zones_local(name))
		ck_assert_msg(!zones_read(name, &zone), "%s", name);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("calendar");
	TCase *tcase = tcase_create("calendar");

	tcase_add_test(tcase, test_fields);
	tcase_add_test(tcase, test_invalid_expressions);
	tcase_add_test(tcase, test_random_fields_are_stable);
	tcase_add_test(tcase, test_zone_rules);
	tcase_add_test(tcase, test_invalid_zone_rules);
	tcase_add_test(tcase, test_zone_exceptions);
	tcase_add_test(tcase, test_clock_changes);
	tcase_add_test(tcase, test_day_fields);
	tcase_add_test(tcase, test_distant_dates);
	tcase_add_test(tcase, test_dates);
	tcase_add_test(tcase, test_synthetic_zone_files);
	tcase_add_test(tcase, test_zone_files);
	suite_add_tcase(suite, tcase);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_ENV);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
