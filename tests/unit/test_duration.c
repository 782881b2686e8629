/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the parsing and formatting of durations, timestamps and sizes, including the error messages. */
#include <check.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/duration.h"
#include "base/size.h"
#include "base/timestamp.h"

START_TEST(parses_durations)
{
	static const struct {
		const char *text;
		int64_t ms;
	} rows[] = {
		{ "0", 0 },
		{ "90", 90000 },
		{ "90s", 90000 },
		{ "500ms", 500 },
		{ "1h30m", 5400000 },
		{ "2d", 172800000 },
		{ "1d2h3m4s5ms", 93784005 },
		{ "00:01:30", 90000 },
		{ "100:00:00", 360000000 },
		{ "1h30m15s", 5415000 },
		{ "0s", 0 },
		{ "5min", 300000 },
		{ "1 hour 30 minutes", 5400000 },
		{ "1-00:00:00", 86400000 },
		{ "2-12", 216000000 },
		{ "0-01:30", 5400000 },
		{ "36500d", 36500LL * 86400000 },
	};

	for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
		int64_t ms = -1;

		ck_assert_msg(duration_parse(rows[i].text, &ms) == NULL, "%s", rows[i].text);
		ck_assert_msg(ms == rows[i].ms, "%s: %lld", rows[i].text, (long long)ms);
	}
}
END_TEST

/* Now is Saturday, 2026-11-21 10:00:00 UTC, and 11:00:00 in the time zone of the test. */
START_TEST(parses_timestamps)
{
	static const struct {
		const char *text;
		bool utc;
		int64_t ago_s;
	} rows[] = {
		{ "now", false, 0 },
		{ "2h", false, 7200 },
		{ "0s", false, 0 },
		{ "20261121", true, 36000 },
		{ "20261121", false, 39600 },
		{ "1234567s", true, 1234567 },
		{ "today", true, 36000 },
		{ "Today", false, 39600 },
		{ "yesterday", true, 122400 },
		{ "yesterday", false, 126000 },
		{ "09:30", true, 1800 },
		{ "9:30", false, 5400 },
		{ "10:30", true, 84600 },
		{ "09:59:58", true, 2 },
		{ "2026-11-21", true, 36000 },
		{ "2026-11-20 10:00", true, 86400 },
		{ "2026-11-20T10:00:01", true, 86399 },
		{ "2026-11-20 10:00:00Z", false, 86400 },
		{ "2026-11-20 11:00", false, 86400 },
		{ "2026-11-22", true, -50400 },
		{ "2 hours ago", true, 7200 },
		{ "now - 1h", true, 3600 },
		{ "10:00 pm", true, 43200 },
		{ "yesterday noon", true, 79200 },
		{ "mon 10:00", true, 432000 },
		{ "sat 11:00", true, 601200 },
	};
	static const char *const wrong[] = { "", "tomorrow", "2026-13-01", "2026-02-30 10:00", "2026-11-20 25:00",
		"25:00", "13:00 pm", "2026-11", "1x", "2026-11-20 10:00Zz", "0", "24", "3600", "-3600", "3600 ago",
		"2026112", "202611201", "20260230", "20112026" };
	const int64_t now_ms = 1795255200000;
	int64_t ms = -7;

	setenv("TZ", "ZKQ-1", 1);
	tzset();
	for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
		ck_assert_msg(timestamp_parse(rows[i].text, rows[i].utc, now_ms, &ms) == NULL, "%s", rows[i].text);
		ck_assert_msg(now_ms - ms == rows[i].ago_s * 1000, "%s: %lld s ago", rows[i].text,
		    (long long)(now_ms - ms) / 1000);
	}
	ms = -7;
	for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++)
		ck_assert_msg(timestamp_parse(wrong[i], true, now_ms, &ms) != NULL && ms == -7, "%s", wrong[i]);
}
END_TEST

START_TEST(parses_future_timestamps)
{
	static const struct {
		const char *text;
		bool utc;
		int64_t in_s;
	} rows[] = {
		{ "2h", false, 7200 },
		{ "10:30", true, 1800 },
		{ "11:30", false, 1800 },
		{ "10:00", true, 86400 },
		{ "11:00:01", false, 1 },
		{ "tomorrow", true, 50400 },
		{ "tomorrow 03:00", true, 61200 },
		{ "today 18:00", false, 25200 },
		{ "2026-11-22", true, 50400 },
		{ "2026-11-22 10:00+01:00", true, 82800 },
		{ "2026-11-22T10:00:00.000Z", false, 86400 },
		{ "2026-11-22 10:00", false, 82800 },
		{ "+2h", true, 7200 },
		{ "now + 1 hour", true, 3600 },
		{ "now+90minutes", true, 5400 },
		{ "in 5min", true, 300 },
		{ "noon", true, 7200 },
		{ "midnight", true, 50400 },
		{ "5pm", true, 25200 },
		{ "12:30 AM", true, 52200 },
		{ "tomorrow 9am", true, 82800 },
		{ "mon 08:00", true, 165600 },
		{ "Saturday 10:30", true, 1800 },
		{ "sat 09:00", true, 601200 },
	};
	static const char *const wrong[] = { "", "now", "today", "yesterday", "today 09:00", "tomorrow3", "tomorrow 2h",
		"2026-11-20", "20", "+20", "12-05", "month", "25:00", "0s", "2026-11-22 10:00+x" };
	const int64_t now_ms = 1795255200000;
	int64_t ms = -7;

	setenv("TZ", "ZKQ-1", 1);
	tzset();
	for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
		ck_assert_msg(timestamp_parse_next(rows[i].text, rows[i].utc, now_ms, &ms) == NULL, "%s", rows[i].text);
		ck_assert_msg(ms - now_ms == rows[i].in_s * 1000, "%s: in %lld s", rows[i].text,
		    (long long)(ms - now_ms) / 1000);
	}
	ms = -7;
	for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++)
		ck_assert_msg(timestamp_parse_next(wrong[i], true, now_ms, &ms) != NULL && ms == -7, "%s", wrong[i]);
	int64_t exact_ms;

	ck_assert_ptr_null(timestamp_parse("1970-01-01T00:00:01.2509Z", false, 9000, &exact_ms));
	ck_assert_int_eq(exact_ms, 1250);
	ck_assert_ptr_null(timestamp_parse("1970-01-01 00:00:01.5", true, 9000, &exact_ms));
	ck_assert_int_eq(exact_ms, 1500);
}
END_TEST

START_TEST(rejects_invalid_durations)
{
	static const char *const rows[] = {
		"",
		" ",
		"s",
		"-1",
		"+1",
		"1.5s",
		"1x",
		"1 30",
		"1-",
		"1-24",
		"1-0:",
		"1-2-3",
		"99999-0",
		"1h30",
		"30m1h",
		"1m1m",
		"1:30",
		"1:2:3:4",
		"0:60:00",
		"0:00:60",
		"::",
		"1:00:",
		"1e3",
		"1S",
		"10y",
		"99999999999999999999",
		"40000d",
		"9999999999:00:00",
		"1h ",
		"infinity",
		"1M",
		"0x10",
	};

	for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
		int64_t ms = -7;
		const char *why = duration_parse(rows[i], &ms);

		ck_assert_msg(why != NULL && *why, "%s", rows[i]);
		ck_assert_msg(ms == -7, "%s", rows[i]);
	}
	int64_t ms;
	ck_assert_str_eq(duration_parse("1h30", &ms), "the last number has no unit");
	ck_assert_str_eq(duration_parse("5y", &ms), "unknown unit (d, h, m, s, ms)");
}
END_TEST

/* The C library would read such times as UTC. */
START_TEST(local_times_need_their_zone)
{
	static const char *const missing[] = { "Europe/Berlin", ":Europe/Berlin", "CET", "Etc/GMT+5", "W-SU",
		"/dev/null", "/" };
	static const char *const usable[] = { "", ":", "UTC", "Etc/UTC", ":/missing/UTC", "GMT", "JST-9", "<+03>-3",
		"CET-1CEST,M3.5.0,M10.5.0/3" };
	static const char *const local[] = { "10:00", "mon", "2026-11-22", "2026-11-22T10:00:00" };
	static const char *const absolute[] = { "2h", "2026-11-22T10:00:00Z", "2026-11-22 10:00+01:00" };
	const int64_t now_ms = 1795255200000;
	int64_t ms;

	setenv("TZDIR", "/dev/null", 1);
	for (size_t i = 0; i < sizeof missing / sizeof missing[0]; i++) {
		setenv("TZ", missing[i], 1);
		for (size_t j = 0; j < sizeof local / sizeof local[0]; j++) {
			const char *why = timestamp_parse(local[j], false, now_ms, &ms);

			ck_assert_msg(why && strstr(why, "tzdata-legacy"), "%s in %s", local[j], missing[i]);
			ck_assert_ptr_nonnull(timestamp_parse_next(local[j], false, now_ms, &ms));
			ck_assert_ptr_null(timestamp_parse(local[j], true, now_ms, &ms));
		}
		for (size_t j = 0; j < sizeof absolute / sizeof absolute[0]; j++)
			ck_assert_ptr_null(timestamp_parse_next(absolute[j], false, now_ms, &ms));
	}
	for (size_t i = 0; i < sizeof usable / sizeof usable[0]; i++) {
		setenv("TZ", usable[i], 1);
		ck_assert_msg(timestamp_parse("10:00", false, now_ms, &ms) == NULL, "%s", usable[i]);
	}
	unsetenv("TZDIR");
}
END_TEST

START_TEST(formats_durations)
{
	char b[DURATION_SIZE];

	ck_assert_str_eq(duration_exact(0, b), "0s");
	ck_assert_str_eq(duration_exact(5400000, b), "1h30m");
	ck_assert_str_eq(duration_exact(500, b), "500ms");
	ck_assert_str_eq(duration_exact(-90000, b), "-1m30s");
	ck_assert_str_eq(duration_exact(86400000LL * 10 + 1, b), "10d1ms");
	ck_assert_str_eq(duration_short(0, b), "0s");
	ck_assert_str_eq(duration_short(800, b), "800ms");
	ck_assert_str_eq(duration_short(40500, b), "40s");
	ck_assert_str_eq(duration_short(119000, b), "1m");
	ck_assert_str_eq(duration_short(4320000, b), "1h12m");
	ck_assert_str_eq(duration_short(3600000 + 5000, b), "1h");
	ck_assert_str_eq(duration_short(86400000LL * 3 + 3600000LL * 4 + 60000, b), "3d4h");
	ck_assert_str_eq(duration_clock(12000, b), "0:12");
	ck_assert_str_eq(duration_clock(108000, b), "1:48");
	ck_assert_str_eq(duration_clock(3723000, b), "1:02:03");
	ck_assert_str_eq(duration_clock(-5, b), "0:00");
}
END_TEST

/* A duration that is formatted exactly is parsed back to the same value. */
START_TEST(round_trip)
{
	for (int64_t ms = 0; ms < 400000000; ms = ms * 3 / 2 + 1) {
		char b[DURATION_SIZE];
		int64_t back = -1;

		ck_assert_ptr_null(duration_parse(duration_exact(ms, b), &back));
		ck_assert_msg(back == ms, "%s", b);
	}
}
END_TEST

START_TEST(sizes)
{
	uint64_t n = 7;
	char b[SIZE_TEXT];

	ck_assert_ptr_null(size_parse("1048576", &n));
	ck_assert_uint_eq(n, 1 << 20);
	ck_assert_ptr_null(size_parse("0", &n));
	ck_assert_uint_eq(n, 0);
	ck_assert_ptr_null(size_parse("64K", &n));
	ck_assert_uint_eq(n, 65536);
	ck_assert_ptr_null(size_parse("3MiB", &n));
	ck_assert_uint_eq(n, 3 << 20);
	ck_assert_ptr_null(size_parse("1T", &n));
	ck_assert_uint_eq(n, 1ULL << 40);
	ck_assert_ptr_null(size_parse("1.5G", &n));
	ck_assert_uint_eq(n, 3ULL << 29);
	ck_assert_ptr_null(size_parse("0.125KiB", &n));
	ck_assert_uint_eq(n, 128);
	/* as other tools spell it */
	static const char *const halves[] = { "512M", "512m", "512MB", "512mb", "512Mi", "512MiB", "0.5G", "0.5gb" };
	for (size_t i = 0; i < sizeof halves / sizeof *halves; i++)
		ck_assert_msg(!size_parse(halves[i], &n) && n == 512 << 20, "%s", halves[i]);
	n = 7;
	static const char *const bare[] = { "1.5", "16", "4096", "1048575" };
	for (size_t i = 0; i < sizeof bare / sizeof *bare; i++)
		ck_assert_str_eq(size_parse(bare[i], &n),
		    "a unit is missing, such as M or G (a plain number means bytes)");
	ck_assert_str_eq(size_parse("1.G", &n), "digits are missing after the decimal point");
	ck_assert_str_eq(size_parse("1.0625G", &n), "more than three decimals");
	ck_assert_ptr_nonnull(size_parse("16384P", &n));
	ck_assert_ptr_nonnull(size_parse("", &n));
	ck_assert_ptr_nonnull(size_parse("-1", &n));
	ck_assert_ptr_nonnull(size_parse("1Kib ", &n));
	ck_assert_ptr_nonnull(size_parse("1x", &n));
	ck_assert_ptr_nonnull(size_parse("1iB", &n));
	ck_assert_ptr_nonnull(size_parse("99999999999P", &n));
	ck_assert_ptr_nonnull(size_parse("18446744073709551616", &n));
	ck_assert_uint_eq(n, 7);
	ck_assert_str_eq(size_short(0, b), "0 B");
	ck_assert_str_eq(size_short(1023, b), "1023 B");
	ck_assert_str_eq(size_short(1229, b), "1.2 KiB");
	ck_assert_str_eq(size_short(10188, b), "9.9 KiB");
	ck_assert_str_eq(size_short(10189, b), "10 KiB");
	ck_assert_str_eq(size_short((1 << 20) - 513, b), "1023 KiB");
	ck_assert_str_eq(size_short((1 << 20) - 512, b), "1.0 MiB");
	ck_assert_str_eq(size_short(640ULL << 20, b), "640 MiB");
	ck_assert_str_eq(size_short(UINT64_MAX, b), "16384 PiB");
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("duration");
	TCase *tcase = tcase_create("all");

	tcase_add_test(tcase, parses_durations);
	tcase_add_test(tcase, rejects_invalid_durations);
	tcase_add_test(tcase, parses_timestamps);
	tcase_add_test(tcase, parses_future_timestamps);
	tcase_add_test(tcase, local_times_need_their_zone);
	tcase_add_test(tcase, formats_durations);
	tcase_add_test(tcase, round_trip);
	tcase_add_test(tcase, sizes);
	suite_add_tcase(suite, tcase);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
