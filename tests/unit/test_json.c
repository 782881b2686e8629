/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the JSON encoding of records: every record round-trips, and untrusted input is handled safely. */
#include <check.h>
#include <errno.h>
#include <jansson.h>
#include <signal.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "codec/hash.h"
#include "codec/json.h"
#include "codec/path.h"
#include "codec/signature.h"
#include "codec/time.h"
#include "core/model/notification.h"
#include "core/model/retry.h"
#include "core/model/task_usage.h"
#include "core/util/date.h"
#include "core/util/json_scan.h"
#include "core/util/rng.h"

#define NOW 1795163462114LL /* 2026-11-20T08:31:02.114Z */
#define EQ(text, want) ck_assert_pstr_eq(text, want)

static struct arena arena;

static void
setup(void)
{
	memset(&arena, 0, sizeof arena);
}

static void
teardown(void)
{
	arena_free(&arena);
}

static const char *
encode(const struct record *record)
{
	size_t len;
	const char *text = record_encode(&arena, record, &len);

	ck_assert_ptr_nonnull(text);
	ck_assert_uint_eq(strlen(text), len);
	ck_assert_ptr_null(strchr(text, '\n'));
	return text;
}

/* Encodes and decodes; every text cut short must be refused (or be what an empty record may be). */
static void
round_trip(const struct record *record, struct record *again, const char *want)
{
	const char *text = encode(record), *why;

	if (want)
		EQ(text, want);
	ck_assert_msg(record_decode(&arena, record->kind, text, strlen(text), again, &why), "%s: %s", text, why);
	EQ(encode(again), text);
	for (size_t len = 1; len < strlen(text); len++) {
		struct record cut;
		char *copy = malloc(len); /* exactly that long: a sanitizer sees a step too far */

		memcpy(copy, text, len);
		if (record_decode(&arena, record->kind, copy, len, &cut, &why))
			why = record->kind == REC_REQUEST ? cut.request.invalid : NULL;
		if (record->kind == REC_QUEUE)
			why = cut.queue.invalid;
		ck_assert_ptr_nonnull(why);
		free(copy);
	}
}

static struct record
full_result(void)
{
	struct record record = { .kind = REC_RESULT,
		.result = {
		    .queue = "render",
		    .seg = 4,
		    .token = "k3v9q7xa2m4t",
		    .outcome = { .state = STATE_FAILED,
			.has_exit = true,
			.exit_code = 2,
			.started_wall_ms = NOW,
			.ended_wall_ms = NOW + 12400,
			.run_seconds = 12.4,
			.cpu_seconds = 11.9004,
			.max_rss_bytes = 3250000,
			.stdout_bytes = 1204,
			.log_complete = true,
			.tail = "a\n\xc3\xbc\"\\",
			.tail_len = 6 },
		    .attempt = 3,
		    .fence = { 1, 2 },
		    .worker = "node07",
		    .name = "frame",
		    .by = "worker node07",
		    .at_wall_ms = NOW + 12500,
		} };

	return record;
}

static uint32_t
workload_of(const char *text)
{
	struct arena own = { 0 };
	struct record decoded;
	const char *why;

	ck_assert(record_decode(&own, REC_TASK, text, strlen(text), &decoded, &why) && !decoded.task.invalid);
	const uint32_t workload = decoded.task.workload;
	arena_free(&own);
	return workload;
}

START_TEST(workload_is_the_command)
{
	static const char *const different[] = { "{\"argv\":[\"a\",\"b\"]}", "{\"argv\":[\"b\",\"a\"]}",
		"{\"argv\":[\"ab\"]}", "{\"argv\":[\"a\",\"b\"],\"cwd\":\"/x\"}",
		"{\"argv\":[\"a\",\"b\"],\"image\":\"x\"}",
		"{\"argv\":[\"a\"],\"script\":true,\"files_base64\":\"AAAA\"}",
		"{\"argv\":[\"a\"],\"script\":true,\"files_base64\":\"AAAB\"}" };

	for (size_t i = 0; i < sizeof different / sizeof *different; i++)
		for (size_t k = 0; k < i; k++)
			ck_assert_uint_ne(workload_of(different[i]), workload_of(different[k]));
	/* The runs of a schedule differ in such fields. */
	ck_assert_uint_eq(workload_of(different[0]),
	    workload_of("{\"argv\":[\"a\",\"b\"],\"name\":\"other\",\"by\":\"anna\",\"retries\":1}"));
}
END_TEST

START_TEST(results)
{
	struct record record = full_result(), again;

	round_trip(&record, &again,
	    "{\"v\":1,\"id\":\"render.4.k3v9q7xa2m4t\",\"name\":\"frame\",\"state\":\"failed\","
	    "\"exit\":2,\"signal\":null,\"attempt\":3,\"fence\":\"00000000000000010000000000000002\",\"worker\":"
	    "\"node07\","
	    "\"started\":\"2026-11-20T08:31:02.114Z\",\"ended\":\"2026-11-20T08:31:14.514Z\",\"run_seconds\":12.4,"
	    "\"cpu_seconds\":11.9,\"max_rss_bytes\":3250000,\"stdout_bytes\":1204,\"stderr_bytes\":0,\"dropped_bytes\":"
	    "0,"
	    "\"log_complete\":true,\"tail\":\"a\\n\xc3\xbc\\\"\\\\\",\"by\":\"worker node07\","
	    "\"at\":\"2026-11-20T08:31:14.614Z\"}");
	ck_assert_int_eq(again.result.outcome.state, STATE_FAILED);
	ck_assert(again.result.outcome.has_exit && again.result.outcome.exit_code == 2 && again.result.attempt == 3);
	ck_assert(again.result.fence.leader == 1 && again.result.fence.counter == 2 && again.result.seg == 4);
	ck_assert_uint_eq(again.result.outcome.tail_len, 6);
	EQ(again.result.outcome.tail, "a\n\xc3\xbc\"\\");
	ck_assert_int_eq(again.result.outcome.ended_wall_ms, NOW + 12400);

	record.result.outcome.has_exit = false;
	record.result.outcome.signal = 9;
	round_trip(&record, &again, NULL);
	ck_assert(!again.result.outcome.has_exit && again.result.outcome.signal == 9);

	record.result.submitted_wall_ms = NOW - 5000;
	round_trip(&record, &again, NULL);
	ck_assert_int_eq(again.result.submitted_wall_ms, NOW - 5000);
	record.result.task = "{\"at\":[1]}";
	round_trip(&record, &again, NULL);
	ck_assert_int_eq(again.result.submitted_wall_ms, NOW - 5000);
}
END_TEST

START_TEST(usage_of_an_ordinary_success_is_short)
{
	struct record record = full_result(), again;
	struct need need = { .slots = 16 * UNIT };

	record.result.attempt = 1;
	record.result.outcome.state = STATE_DONE;
	record.result.outcome.run_seconds = record.result.outcome.cpu_seconds = 987654.321;
	const size_t before = strlen(encode(&record));

	record.result.usage = TASK_USAGE_DEFAULT;
	task_usage_add(&record.result.usage, &record.result.outcome);
	ck_assert_uint_eq(strlen(encode(&record)), before + strlen(",\"usage\":{}"));
	round_trip(&record, &again, NULL);
	ck_assert(again.result.usage.recorded && again.result.usage.slots == UNIT && again.result.usage.measured == 1);
	ck_assert_double_eq(again.result.usage.run_seconds, 987654.321);

	ck_assert(amount_add(&need.resources, GPU, 4 * UNIT) && amount_add(&need.resources, MEMORY, (int64_t)64 << 30));
	record.result.usage = task_usage_continue(&arena, &record.result.usage, &need);
	ck_assert_uint_le(strlen(encode(&record)), before + 60);
	round_trip(&record, &again, NULL);
	ck_assert_int_eq(again.result.usage.slots, 16 * UNIT);
	ck_assert_int_eq(amount_of(again.result.usage.resources, GPU), 4 * UNIT);
}
END_TEST

/* Each attempt is measured, lost, or recorded by version 1.0. It must end up in the totals, or count as unknown. */
START_TEST(usage_never_loses_an_attempt_silently)
{
	struct record record = { .kind = REC_RETRY };
	const struct outcome outcome = { .run_seconds = 2.5, .cpu_seconds = 0.25 };
	struct rng rng;
	uint32_t measured = 0;
	const char *why;

	rng_seed(&rng, (uint64_t)_i);
	for (uint32_t number = 1; number <= 20; number++) {
		const struct rec_attempt attempt = attempt_of(number, ATTEMPT_FAILED, "w1", &outcome);
		const uint64_t kind = _i == 0 ? 2 : rng_below(&rng, 8);

		if (kind == 0) {
			record.retry.usage.recorded = false; /* version 1.0 drops the field */
			measured = 0;
		} else if (kind > 1) {
			record.retry.usage = task_usage_continue(&arena, &record.retry.usage, NULL);
			task_usage_add(&record.retry.usage, &outcome);
			measured++;
		}
		retry_add(&arena, &record.retry, &attempt, "exit 1", "worker w1", NOW);
		const char *text = encode(&record);

		ck_assert(record_decode(&arena, REC_RETRY, text, strlen(text), &record, &why));
		ck_assert_uint_eq(task_usage_unknown(&record.retry.usage, number), number - measured);
		ck_assert_double_eq(record.retry.usage.run_seconds, measured * outcome.run_seconds);
		ck_assert_double_eq(record.retry.usage.cpu_seconds, measured * outcome.cpu_seconds);
	}
}
END_TEST

START_TEST(invalid_usage_leaves_the_result_readable)
{
	static const char *const invalid[] = { "7", "{\"cpus\":-1}", "{\"cpus\":1e300}", "{\"unknown_attempts\":2}",
		"{\"resources\":{\"gpu\":\"x\"}}" };

	for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++) {
		const char *text = arena_printf(&arena,
		    "{\"v\":1,\"id\":\"q.1.k3v9q7xa2m4t\",\"state\":\"done\",\"attempt\":1,\"usage\":%s}", invalid[i]);
		struct record record;
		const char *why;

		ck_assert(record_decode(&arena, REC_RESULT, text, strlen(text), &record, &why));
		ck_assert_msg(!record.result.usage.recorded, "%s", invalid[i]);
	}
}
END_TEST

START_TEST(results_of_every_state)
{
	for (int state = STATE_DONE; state < STATES; state++) {
		struct record record = full_result(), again;

		record.result.outcome.state = (enum task_state)state;
		round_trip(&record, &again, NULL);
		ck_assert_int_eq(again.result.outcome.state, state);
	}
}
END_TEST

START_TEST(output_tails)
{
	static const struct {
		const char *bytes;
		size_t len;
		bool plain;
	} tails[] = {
		{ "\xff\xfe\x00x", 4, false },
		{ "nul\0nul", 7, false },
		{ "\xc3", 1, false },
		{ "\xed\xa0\x80", 3, false },
		{ "\x1b[31mred\x1b[0m text", 17, true },
		{ "1\n2\n3\n", 6, true },
		{ "\x01\x02\x03\x04\x05\x06", 6, false },
		{ "x", 1, true },
		{ "\xf4\x8f\xbf\xbf", 4, true },
		{ "\xf4\x90\x80\x80", 4, false },
	};

	for (size_t i = 0; i < sizeof tails / sizeof tails[0]; i++) {
		struct record record = full_result(), again;

		record.result.outcome.tail = tails[i].bytes;
		record.result.outcome.tail_len = tails[i].len;
		round_trip(&record, &again, NULL);
		ck_assert_uint_eq(again.result.outcome.tail_len, tails[i].len);
		ck_assert_int_eq(memcmp(again.result.outcome.tail, tails[i].bytes, tails[i].len), 0);
		ck_assert_int_eq(strstr(encode(&record), "\"tail\":") != NULL, tails[i].plain);
	}
	/* the largest size of a result is known */
	char wild[TAIL_OTHER_BYTES];
	for (int byte = 0; byte < 256; byte++) {
		struct record record = full_result();

		memset(wild, byte, sizeof wild);
		record.result.outcome.tail = wild;
		record.result.outcome.tail_len = sizeof wild;
		ck_assert_uint_lt(strlen(encode(&record)), 2 * sizeof wild + 1000);
	}
}
END_TEST

START_TEST(failures_carry_their_task)
{
	static const struct {
		const char *task, *back;
	} tasks[] = {
		{ "{\"argv\":[\"a\"],\"x\":0.1,\"task\":[{\"}\":\"]\\\"\"}]}", NULL },
		{ " {\"argv\":\n[\"a\"]}\n", "{\"argv\": [\"a\"]}" },
		{ "not a task \xff", NULL },
		{ "{\"argv\":[\"a\"],\"argv\":1}", NULL },
		{ "[1]", NULL },
	};

	for (size_t i = 0; i < sizeof tasks / sizeof tasks[0]; i++) {
		struct record record = { .kind = REC_RESULT,
			.result = { .queue = "q",
			    .token = "k3v9q7xa2m4t",
			    .outcome = { .state = STATE_FAILED, .reason = "invalid" },
			    .task = tasks[i].task } },
			      again;

		round_trip(&record, &again, NULL);
		EQ(again.result.task, tasks[i].back ? tasks[i].back : tasks[i].task);
		EQ(again.result.outcome.reason, "invalid");
		ck_assert(again.result.attempt == 0 && again.result.fence.leader == 0);
	}
}
END_TEST

static const struct rec_attempt two_attempts[] = {
	{ .number = 1,
	    .end = ATTEMPT_FAILED,
	    .has_exit = true,
	    .exit_code = 2,
	    .worker = "w1",
	    .started_wall_ms = NOW,
	    .ended_wall_ms = NOW + 1200,
	    .run_seconds = 1.2,
	    .paused_seconds = 40.5,
	    .orphans_killed = true },
	{ .number = 2,
	    .end = ATTEMPT_LOST,
	    .reason_code = END_WORKER_LOST,
	    .reason = "worker lost",
	    .worker = "w2",
	    .ended_wall_ms = NOW + 5000 },
};

#define TWO_ATTEMPTS \
	"\"attempts\":[{\"attempt\":1,\"worker\":\"w1\",\"state\":\"failed\",\"exit\":2," \
	"\"started\":\"2026-11-20T08:31:02.114Z\",\"ended\":\"2026-11-20T08:31:03.314Z\",\"run_seconds\":1.2," \
	"\"paused_seconds\":40.5,\"orphans_killed\":true}," \
	"{\"attempt\":2,\"worker\":\"w2\",\"state\":\"lost\",\"reason_code\":\"WorkerLost\"," \
	"\"reason\":\"worker lost\"," \
	"\"ended\":\"2026-11-20T08:31:07.114Z\",\"run_seconds\":0.0}]"

START_TEST(records_list_earlier_attempts)
{
	struct record again,
	    result = { .kind = REC_RESULT,
		    .result = { .queue = "q",
			.token = "k3v9q7xa2m4t",
			.outcome = { .state = STATE_CANCELLED, .reason_code = END_CANCELLED, .reason = "cancelled" },
			.attempts = two_attempts,
			.attempt_count = 2,
			.message = "half way",
			.task = "{\"argv\":[\"a\"]}",
			.class_hash = 0xabc,
			.priority = 7 } };

	round_trip(&result, &again,
	    "{\"v\":1,\"id\":\"q.0.k3v9q7xa2m4t\",\"state\":\"cancelled\",\"exit\":null,\"signal\":null,"
	    "\"reason_code\":\"Cancelled\",\"reason\":\"cancelled\"," TWO_ATTEMPTS
	    ",\"message\":\"half way\",\"task\":{\"argv\":[\"a\"]},"
	    "\"class\":\"0000000000000abc\",\"priority\":7}");
	ck_assert(again.result.attempt_count == 2 && again.result.class_hash == 0xabc && again.result.priority == 7);
	ck_assert(again.result.attempts[0].end == ATTEMPT_FAILED && again.result.attempts[0].exit_code == 2);
	ck_assert(again.result.attempts[1].end == ATTEMPT_LOST && !again.result.attempts[1].has_exit);
	EQ(again.result.attempts[1].worker, "w2");
	EQ(again.result.message, "half way");
	ck_assert_int_eq(again.result.outcome.reason_code, END_CANCELLED);
	ck_assert_int_eq(again.result.attempts[1].reason_code, END_WORKER_LOST);

	/* A code of a later version must not make the result unreadable. */
	static const char later[] = "{\"id\":\"q.0.k3v9q7xa2m4t\",\"state\":\"failed\",\"reason_code\":\"New\"}";
	const char *error;
	ck_assert(record_decode(&arena, REC_RESULT, later, strlen(later), &again, &error));
	ck_assert_int_eq(again.result.outcome.reason_code, END_NONE);

	struct record retry = { .kind = REC_RETRY,
		.retry = { .runs = 2,
		    .failures = 1,
		    .losses = 1,
		    .delay_ms = 5125,
		    .error = "exit 2",
		    .attempts = two_attempts,
		    .attempt_count = 2 } };
	round_trip(&retry, &again,
	    "{\"v\":1,\"runs\":2,\"failures\":1,\"losses\":1,\"crashes\":0,\"suspect\":false,"
	    "\"delay\":5.125,\"error\":\"exit 2\"," TWO_ATTEMPTS "}");
	ck_assert(again.retry.failures == 1 && again.retry.losses == 1 && again.retry.delay_ms == 5125 &&
	    again.retry.attempt_count == 2);

	static const char *const bad[] = { "{\"attempts\":{}}", "{\"attempts\":[1]}", "{\"attempts\":[{}]}",
		"{\"attempts\":[{\"state\":7}]}", "{\"attempts\":[{\"state\":\"lost\",\"exit\":\"x\"}]}",
		"{\"attempts\":[{\"state\":\"lost\",\"ended\":7}]}", "{\"failures\":-1}", "{\"delay\":-1}",
		"{\"delay\":1e12}" };
	for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
		const char *why = NULL;

		ck_assert_msg(!record_decode(&arena, REC_RETRY, bad[i], strlen(bad[i]), &again, &why), "%s", bad[i]);
		ck_assert_ptr_nonnull(why);
	}
}
END_TEST

static struct record
full_report(void)
{
	static const struct range done[] = { { 815, 820 }, { 822, 822 } };
	static const uint64_t last[] = { 807, 819 };
	static const struct range unstarted[] = { { 823, 839 } };
	static const struct queue_count counts[] = { { "default", .done = 7, .failed = 2 }, { "render", .failed = 1 } };
	static const struct streak streaks[] = { { "default", 0x17, 4294967295, 12, 5, 3 } };
	static const uint64_t succeeded[] = { 6, 4294967293 };
	struct record record = { .kind = REC_REPORT,
		.report = {
		    .lost_after_ms = 30000,
		    .r = 2,
		    .process = { "node07", "b00t", 4711, 12345678 },
		    .low = 812,
		    .done = done,
		    .done_count = 2,
		    .returned_total = 3,
		    .returned_last = last,
		    .returned_count = 2,
		    .slots = 4,
		    .in_use = 3,
		    .prefetch = 17,
		    .unstarted = unstarted,
		    .unstarted_count = 1,
		    .draining = true,
		    .load1 = 0.25,
		    .mem_total_bytes = 1ull << 40,
		    .mem_free_bytes = 5,
		    .disk_free_bytes = 6,
		    .run_seconds_mean = 0.0124,
		    .counts = counts,
		    .counts_count = 2,
		    .at_wall_ms = NOW,
		    .streaks = streaks,
		    .streak_count = 1,
		    .succeeded = succeeded,
		    .succeeded_count = 2,
		    .unhealthy_reason = "load 31.2 above 16",
		    .cpu_busy = 0.75,
		    .run_queue = 9,
		    .taken = { { { "gpu", 2500 }, { "licence", 0 }, { "mem", 1500 } }, 3 },
		} };

	return record;
}

START_TEST(reports)
{
	struct record record = full_report(), again;

	round_trip(&record, &again,
	    "{\"v\":1,\"lost_after\":30.0,\"r\":2,\"host\":\"node07\",\"boot\":\"b00t\",\"pid\":4711,"
	    "\"start\":12345678,\"low\":812,\"done\":[\"815-820\",\"822\"],\"returned\":{\"total\":3,\"last\":[807,819]"
	    "},"
	    "\"slots\":4,\"in_use\":3,\"prefetch\":17,\"unstarted\":[\"823-839\"],\"draining\":true,"
	    "\"unhealthy_reason\":\"load 31.2 "
	    "above 16\","
	    "\"streaks\":[{\"queue\":\"default\",\"workload\":4294967295,\"class\":\"0000000000000017\","
	    "\"failed\":12,\"abnormal\":5,\"worst\":3}],\"succeeded\":[6,4294967293],"
	    "\"taken\":{\"gpu\":2.5,\"mem\":1500},\"load\":{\"load1\":0.25,\"cpu_busy\":0.75,\"run_queue\":9,"
	    "\"mem_total_bytes\":1099511627776,\"mem_free_bytes\":5,\"disk_free_bytes\":6},\"run_seconds_mean\":0.012,"
	    "\"counts\":{\"default\":{\"done\":7,\"failed\":2},\"render\":{\"done\":0,\"failed\":1}},"
	    "\"at\":\"2026-11-20T08:31:02.114Z\"}");
	ck_assert(again.report.lost_after_ms == 30000 && again.report.done_count == 2 && again.report.draining);
	ck_assert(report_resolves(&again.report, 816) && !report_resolves(&again.report, 821) &&
	    report_returned(&again.report, 819));
	ck_assert(again.report.process.start == 12345678 && again.report.counts_count == 2 &&
	    again.report.counts[1].failed == 1);

	ck_assert(again.report.cpu_busy == 0.75 && again.report.run_queue == 9 &&
	    amount_of(&again.report.taken, "gpu") == 2500);
	EQ(again.report.unhealthy_reason, "load 31.2 above 16");
	ck_assert(again.report.streak_count == 1 && again.report.streaks[0].class_hash == 0x17 &&
	    again.report.streaks[0].failed == 12);
	ck_assert(again.report.streaks[0].workload == 4294967295 && again.report.streaks[0].abnormal == 5);
	ck_assert(again.report.succeeded_count == 2 && again.report.succeeded[1] == 4294967293);
	ck_assert(report_unstarted(&again.report, 830) && !report_unstarted(&again.report, 822));

	struct record small = { .kind = REC_REPORT,
		.report = { .lost_after_ms = 2125, .load1 = -1, .cpu_busy = -1, .run_queue = -1 } };
	round_trip(&small, &again, NULL);
	ck_assert(again.report.cpu_busy < 0 && again.report.run_queue < 0 && !again.report.unhealthy_reason &&
	    !again.report.taken.count);
	ck_assert(again.report.lost_after_ms == 2125 && again.report.load1 < 0 && again.report.done_count == 0);
	ck_assert(!again.report.disk_full);
	small.report.disk_full = true;
	round_trip(&small, &again, NULL);
	ck_assert(again.report.disk_full && !again.report.draining);
}
END_TEST

/* A machine that lacks a program fails the tasks of every class. */
START_TEST(reports_name_many_classes_that_fail)
{
	struct streak streaks[32];
	struct record record = full_report(), again;

	for (int i = 0; i < 32; i++)
		streaks[i] = (struct streak){ "default", (uint64_t)i + 1, WORKLOAD_JOB, 4, 0, 0 };
	record.report.streaks = streaks;
	record.report.streak_count = 32;
	round_trip(&record, &again, NULL);
	ck_assert_int_eq(again.report.streak_count, 32);
	ck_assert_uint_eq(again.report.streaks[31].class_hash, 32);
}
END_TEST

START_TEST(bad_reports)
{
	static const char *const bad[] = {
		"{}",
		"{\"lost_after\":0}",
		"{\"lost_after\":\"30\"}",
		"{\"lost_after\":-1}",
		"{\"lost_after\":1e300}",
		"{\"lost_after\":30,\"low\":-1}",
		"{\"lost_after\":30,\"low\":1.5}",
		"{\"lost_after\":30,\"done\":[1]}",
		"{\"lost_after\":30,\"done\":[\"5-3\"]}",
		"{\"lost_after\":30,\"done\":[\"3-5\",\"5\"]}",
		"{\"lost_after\":30,\"done\":[\"0\"]}",
		"{\"lost_after\":30,\"done\":[\"1-\"]}",
		"{\"lost_after\":30,\"done\":[\"\"]}",
		"{\"lost_after\":30,\"done\":[\"99999999999999999999\"]}",
		"{\"lost_after\":30,\"done\":{}}",
		"{\"lost_after\":30,\"returned\":[]}",
		"{\"lost_after\":30,\"returned\":{\"last\":[0]}}",
		"{\"lost_after\":30,\"returned\":{\"last\":7}}",
		"{\"lost_after\":30,\"counts\":{\"Bad\":{}}}",
		"{\"lost_after\":30,\"counts\":{\"q\":7}}",
		"{\"lost_after\":30,\"load\":{\"load1\":-1}}",
		"{\"lost_after\":30,\"draining\":1}",
		"{\"lost_after\":30,\"host\":7}",
		"{\"lost_after\":30,\"v\":2}",
		"{\"lost_after\":30,\"low\":1,\"low\":2}",
		"{\"lost_after\":30,\"low\":99999999999999999999}",
		"{\"lost_after\":30,\"load\":{\"load1\":NaN}}",
		"{\"lost_after\":30,\"load\":{\"load1\":1e999}}",
		"{\"lost_after\":30,\"load\":{\"cpu_busy\":1.1}}",
		"{\"lost_after\":30,\"load\":{\"cpu_busy\":-0.1}}",
		"{\"lost_after\":30,\"load\":{\"run_queue\":-1}}",
		"{\"lost_after\":30,\"load\":{\"run_queue\":1.5}}",
		"{\"lost_after\":30,\"load\":{\"mem_total_bytes\":5,\"mem_free_bytes\":6}}",
		"{\"lost_after\":30,\"unhealthy_reason\":true}",
		"{\"lost_after\":30,\"taken\":{\"gpu\":-1}}",
		"{\"lost_after\":30,\"taken\":{\"mem\":1.5}}",
		"{\"lost_after\":30,\"taken\":{\"GPU\":1}}",
		"{\"lost_after\":30,\"taken\":[]}",
		"{\"lost_after\":30,\"r\":4294967296}",
		"[]",
		"7",
		"nul",
		"\"x\"",
	};

	for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
		struct record record;
		const char *why = NULL;

		ck_assert_msg(!record_decode(&arena, REC_REPORT, bad[i], strlen(bad[i]), &record, &why), "%s", bad[i]);
		ck_assert_ptr_nonnull(why);
	}
}
END_TEST

START_TEST(leader_state_in_the_candidate_record)
{
	static const char strange[] = "{\"v\":1,\"name\":\"d1\",\"host\":\"h\",\"pid\":7,"
				      "\"excluded\":{\"w1.abcdefgh\":7,\"w2.abcdefgh\":\"why\"},\"reserved\":{\"w1."
				      "abcdefgh\":\"no id\"},\"preempting\":[]}";
	const struct rec_leader_fact known[] = { { "w3.abcdefgh", KNOWN_DISTRUSTED, "why", 0 },
		{ "w1.abcdefgh", KNOWN_PREEMPTING, "default.4.k3v9q7xa2m4t", NOW },
		{ "w2.abcdefgh", KNOWN_RESERVED, "default.5.k3v9q7xa2m4t", 0 } };
	struct record again,
	    record = { .kind = REC_CANDIDATE,
		    .candidate = { .name = "d1",
			.host = "h",
			.pid = 7,
			.at_wall_ms = NOW,
			.ready = true,
			.known = known,
			.known_count = 3 } };
	const char *why;

	round_trip(&record, &again,
	    "{\"v\":1,\"name\":\"d1\",\"host\":\"h\",\"pid\":7,\"start\":0,\"at\":\"2026-11-20T08:31:02.114Z\","
	    "\"ready\":true,\"distrusted\":{\"w3.abcdefgh\":\"why\"},\"reserved\":{\"w2.abcdefgh\":\"default.5."
	    "k3v9q7xa2m4t\"},"
	    "\"preempting\":{\"w1.abcdefgh\":\"default.4.k3v9q7xa2m4t\"},"
	    "\"reserved_since\":{\"w1.abcdefgh\":\"2026-11-20T08:31:02.114Z\"}}");
	ck_assert_int_eq(again.candidate.known_count, 3);
	ck_assert_int_eq(again.candidate.known[1].since_ms, 0);
	ck_assert_int_eq(again.candidate.known[2].since_ms, NOW);
	ck_assert_int_eq(again.candidate.known[2].kind, KNOWN_PREEMPTING);
	EQ(again.candidate.known[2].text, "default.4.k3v9q7xa2m4t");
	ck_assert(record_decode(&arena, REC_CANDIDATE, strange, strlen(strange), &again, &why));
	ck_assert_int_eq(again.candidate.known_count, 1);
	EQ(again.candidate.known[0].subject, "w2.abcdefgh");
}
END_TEST

START_TEST(shares_in_the_candidate_record)
{
	static const char strange[] = "{\"v\":1,\"name\":\"d1\",\"host\":\"h\",\"pid\":7,\"shares\":{\"a\":7,\"b\":{},"
				      "\"c\":{\"due\":0},\"d\":{\"due\":1,\"priority\":10},\"e\":{\"due\":1},"
				      "\"this-name-is-too-long-for-any-queue\":{\"due\":1}}}";
	const struct rec_share shares[] = { { "render", "gpu", 750000, 500000, 0 }, { "etl", "", 0, 500000, -1 } };
	struct record again,
	    record = { .kind = REC_CANDIDATE,
		    .candidate = {
			.name = "d1", .host = "h", .pid = 7, .at_wall_ms = NOW, .shares = shares, .share_count = 2 } };
	const char *why;

	round_trip(&record, &again,
	    "{\"v\":1,\"name\":\"d1\",\"host\":\"h\",\"pid\":7,\"start\":0,\"at\":\"2026-11-20T08:31:02.114Z\","
	    "\"shares\":{\"render\":{\"held\":750000,\"due\":500000,\"resource\":\"gpu\",\"priority\":0},"
	    "\"etl\":{\"held\":0,\"due\":500000}}}");
	ck_assert_int_eq(again.candidate.share_count, 2);
	EQ(again.candidate.shares[0].resource, "gpu");
	ck_assert_int_eq(again.candidate.shares[0].priority, 0);
	ck_assert_int_eq(again.candidate.shares[1].priority, -1);
	ck_assert(record_decode(&arena, REC_CANDIDATE, strange, strlen(strange), &again, &why));
	ck_assert_int_eq(again.candidate.share_count, 1);
	EQ(again.candidate.shares[0].queue, "e");
}
END_TEST

START_TEST(other_records)
{
	static const char *const queues[] = { "default", "render" };
	struct record again,
	    worker = { .kind = REC_WORKER,
		    .worker = { .inc = "abcdefgh",
			.r = 3,
			.process = { "h", "b", 12, 34 },
			.slots = 4,
			.queues = queues,
			.queue_count = 2,
			.log = "10.0.0.7:9798",
			.version = "0.9.0",
			.at_wall_ms = NOW } };

	round_trip(&worker, &again,
	    "{\"v\":2,\"inc\":\"abcdefgh\",\"host\":\"h\",\"boot\":\"b\",\"pid\":12,\"start\":34,\"r\":3,"
	    "\"slots\":4,\"resources\":{},\"labels\":{},\"queues\":[\"default\",\"render\"],\"log\":\"10.0.0.7:9798\","
	    "\"version\":\"0.9.0\",\"at\":\"2026-11-20T08:31:02.114Z\"}");
	ck_assert_int_eq(again.worker.queue_count, 2);
	EQ(again.worker.queues[1], "render");
	worker.worker.resources = (struct amounts){ { { "gpu", 4000, true }, { "mem", 1LL << 34, false } }, 2 };
	worker.worker.labels = (struct labels){ { { "ssd", "" }, { "zone", "eu" } }, 2 };
	worker.worker.weight = 4;
	worker.worker.location = "/eu/fr/par1/r7";
	worker.worker.users = "zkq-task,render";
	worker.worker.unserved = "queue a: b";
	round_trip(&worker, &again,
	    "{\"v\":2,\"inc\":\"abcdefgh\",\"host\":\"h\",\"boot\":\"b\",\"pid\":12,\"start\":34,\"r\":3,"
	    "\"slots\":4,\"resources\":{\"gpu\":4,\"mem\":17179869184},\"indexed\":[\"gpu\"],\"labels\":{\"ssd\":\"\","
	    "\"zone\":\"eu\"},\"weight\":4,"
	    "\"location\":\"/eu/fr/par1/"
	    "r7\",\"queues\":[\"default\",\"render\"],\"users\":\"zkq-task,render\",\"unserved\":\"queue a: "
	    "b\",\"log\":\"10.0.0.7:9798\","
	    "\"version\":\"0.9.0\",\"at\":\"2026-11-20T08:31:02.114Z\"}");
	ck_assert(again.worker.resources.list[0].indexed && !again.worker.resources.list[1].indexed);
	struct record records[] = {
		{ .kind = REC_DRAIN, .drain = { DRAIN_REQUEUE, 600000, true, "anna@desk3", "new disks", 0 } },
		{ .kind = REC_DRAIN },
		{ .kind = REC_LIMIT, .limit = { 5, "anna@desk3", 0 } },
		{ .kind = REC_LIMIT },
		{ .kind = REC_CANDIDATE,
		    .candidate = { "d1", "h", 7, "127.0.0.1:80", "http://c", "1.0.0", NOW, "b00t", 12345 } },
		{ .kind = REC_RETRY,
		    .retry = { .runs = 3,
			.losses = 2,
			.crashes = 1,
			.suspect = true,
			.error = "worker lost",
			.by = "dispatcher d1",
			.at_wall_ms = NOW } },
		{ .kind = REC_TAIL, .tail = { 4 } },
		{ .kind = REC_STAMP, .stamp = { .count = 500, .bytes = 150000 } },
		{ .kind = REC_MOVED, .moved.id = { "default", 4, "k3v9q7xa2m4t" } },
		{ .kind = REC_REMARK, .remark = { "anna@desk3", "wrong \xc3\xa4 input", NOW } },
		{ .kind = REC_REMARK },
		{ .kind = REC_KEY, .key = { 4, "k3v9q7xa2m4tx12", "night\twork" } },
		{ .kind = REC_ROOT, .root = { 2, "k3v9", 5, { "admin:new=", "admin:old=" }, 2 } },
		{ .kind = REC_STARTED },
		{ .kind = REC_STARTED, .started = { .message = "17 \"of\" \xc3\xa4\x1b" } },
		{ .kind = REC_CLASS, .class = { .mode = MODE_AT_MOST_ONCE, .crash_limit = 3 } },
		{ .kind = REC_PAUSE, .pause = { 90000, "a", "b" } },
		{ .kind = REC_QUEUE,
		    .queue = { .retain_age_ms = 1500,
			.retain_count = 2,
			.retain_bytes = 3,
			.waiting_max = 4,
			.limit = 50,
			.weight = 3,
			.policy = POLICY_PACK } },
		{ .kind = REC_CLASS, .class = { .text = class_default_text } },
		{ .kind = REC_QUEUE },
	};
	static const char *const want[] = {
		"{\"v\":1,\"mode\":\"requeue\",\"deadline\":600.0,\"then_exit\":true,\"by\":\"anna@desk3\",\"reason\":"
		"\"new disks\"}",
		"{\"v\":1,\"mode\":\"finish\"}",
		"{\"v\":1,\"max\":5,\"by\":\"anna@desk3\"}",
		"{\"v\":1,\"max\":0}",
		"{\"v\":1,\"name\":\"d1\",\"host\":\"h\",\"boot\":\"b00t\",\"pid\":7,\"start\":12345,"
		"\"http\":\"127.0.0.1:80\","
		"\"console_url\":\"http://c\",\"at\":\"2026-11-20T08:31:02.114Z\",\"version\":\"1.0.0\"}",
		NULL,
		"{\"v\":2,\"tail\":4}",
		"{\"v\":1,\"count\":500,\"bytes\":150000}",
		"{\"v\":1,\"id\":\"default.4.k3v9q7xa2m4t\"}",
		NULL,
		"{\"v\":1}",
		NULL,
		"{\"v\":1,\"format\":2,\"cluster\":\"k3v9\",\"fence\":5,\"keys\":{\"admin\":[\"admin:new=\",\"admin:"
		"old=\"]}}",
		"started",
		"{\"v\":1,\"started\":true,\"message\":\"17 \\\"of\\\" \xc3\xa4\\u001b\"}",
		"{\"v\":1,\"mode\":\"at-most-once\",\"on_lost\":\"requeue\",\"crash_limit\":3}",
		"{\"v\":1,\"for\":90.0,\"by\":\"a\",\"reason\":\"b\"}",
		"{\"v\":1,\"retain_age\":1.5,\"retain_count\":2,"
		"\"retain_bytes\":3,\"waiting_max\":4,\"limit\":50,\"weight\":3,\"policy\":\"pack\"}",
		class_default_text,
		"{\"v\":1}",
	};
	for (size_t i = 0; i < sizeof records / sizeof records[0]; i++) {
		round_trip(&records[i], &again, want[i]);
		ck_assert_int_eq(again.kind, records[i].kind);
	}
	ck_assert_uint_eq(again.queue.retain_count, RETAIN_ANY);
	struct record none = { .kind = REC_NONE };
	size_t len;
	ck_assert_ptr_nonnull(record_encode(&arena, &none, &len));
	ck_assert_uint_eq(len, 0);
}
END_TEST

START_TEST(requests)
{
	static const char *const tasks[] = { "k3v9q7xa2m4t", "k3v9q7xa2m4tx7" };
	struct record again,
	    all = { .kind = REC_REQUEST,
		    .request = {
			true, 10, 1, 9, 60000, NOW, false, 8, "node09", tasks, 2, NULL, "anna@desk3", "why", NOW } };
	struct record nothing = { .kind = REC_REQUEST, .request = REQUEST_NOTHING };
	struct record least = { .kind = REC_REQUEST,
		.request = { .hold = 0, .priority = 0, .time_limit_ms = 0, .worker = "" } };
	const char *why;

	round_trip(&all, &again,
	    "{\"v\":1,\"end\":\"cancelled\",\"hold\":true,\"start_at\":\"2026-11-20T08:31:02.114Z\","
	    "\"max_running\":8,\"worker\":\"node09\","
	    "\"tasks\":[\"k3v9q7xa2m4t\",\"k3v9q7xa2m4tx7\"],\"priority\":9,\"signal\":10,\"time_limit\":60.0,"
	    "\"by\":\"anna@desk3\",\"reason\":\"why\",\"at\":\"2026-11-20T08:31:02.114Z\"}");
	ck_assert(again.request.cancel && again.request.hold == 1 && again.request.priority == 9 &&
	    again.request.time_limit_ms == 60000 && again.request.start_at_ms == NOW);
	EQ(again.request.worker, "node09");
	ck_assert_int_eq(again.request.task_count, 2);
	EQ(again.request.tasks[1], tasks[1]);
	ck_assert_ptr_null(again.request.invalid);

	/* What is not said stays as it is; no data say nothing, either. */
	round_trip(&nothing, &again, "{\"v\":1}");
	for (int empty = 0; empty < 2; empty++) {
		const struct rec_request *request = &again.request;

		ck_assert(!request->cancel && request->hold == -1 && request->priority == -1 &&
		    request->time_limit_ms == -1);
		ck_assert(!request->worker && !request->task_count && !request->invalid);
		ck_assert(record_decode(&arena, REC_REQUEST, "", 0, &again, &why));
	}
	round_trip(&least, &again,
	    "{\"v\":1,\"hold\":false,\"start_at\":null,\"worker\":null,\"priority\":0,\"time_limit\":0.0}");
	ck_assert(again.request.hold == 0 && again.request.priority == 0 && again.request.time_limit_ms == 0);
	EQ(again.request.worker, "");
}
END_TEST

/* An invalid request asks for nothing and carries the reason. Its tasks are decoded as far as possible. */
START_TEST(invalid_requests)
{
	static const struct {
		const char *text, *why;
		int tasks;
	} wrong[] = {
		{ "{\"end\":\"canceled\"}", "end: must be \"cancelled\"", 0 },
		{ "{\"end\":true}", "end: must be a string", 0 },
		{ "{\"hold\":1,\"priority\":5}", "hold: must be true or false", 0 },
		{ "{\"worker\":\"a.b\"}", "worker: must be the name", 0 },
		{ "{\"worker\":7}", "worker: must be a string", 0 },
		{ "{\"priority\":10}", "priority: must be a whole number", 0 },
		{ "{\"time_limit\":-1}", "time_limit: must be", 0 },
		{ "{\"v\":2}", "v: written by a newer version of zkq", 0 },
		{ "{\"hold\"", "not JSON", 0 },
		{ "[]", "not a JSON object", 0 },
		{ "{\"hold\":true,\"nice\":5}", "nice: unknown field", 0 },
		{ "{\"tasks\":\"k3v9q7xa2m4t\"}", "tasks: must be an array of task tokens", 0 },
		{ "{\"tasks\":{}}", "tasks: must be an array of task tokens", 0 },
		{ "{\"tasks\":[\"k3v9\"]}", "tasks: must be an array of task tokens", 0 },
		{ "{\"tasks\":[7,\"k3v9q7xa2m4t\",null]}", "tasks: must be an array of task tokens", 1 },
		{ "{\"end\":\"canceled\",\"tasks\":[\"k3v9q7xa2m4t\",\"k3v9q7xa2m4u\"]}", "end: must be", 2 },
	};

	for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
		struct record record;
		const struct rec_request *request = &record.request;
		const char *why;

		ck_assert(record_decode(&arena, REC_REQUEST, wrong[i].text, strlen(wrong[i].text), &record, &why));
		ck_assert_ptr_null(why);
		ck_assert_msg(request->invalid && !strncmp(request->invalid, wrong[i].why, strlen(wrong[i].why)),
		    "%s: %s", wrong[i].text, request->invalid);
		ck_assert(!request->cancel && request->hold == -1 && request->priority == -1 &&
		    request->time_limit_ms == -1 && !request->worker);
		ck_assert_int_eq(request->task_count, wrong[i].tasks);
	}
}
END_TEST

/* Dependencies are arrays in JSON, and a single string elsewhere. */
START_TEST(dependencies_round_trip)
{
	struct task_spec spec = { .noop = true,
		.priority = -1,
		.kill_grace_ms = -1,
		.pause_limit_ms = -1,
		.warn_before_ms = -1,
		.policy = { .delay_ms = -1, .max_delay_ms = -1 },
		.when = { .after = "a.1.aaaaaaaaaaa1,b.2.aaaaaaaaaaa2", .after_fail = "a.1.aaaaaaaaaaa3" } },
			 again;
	const struct condition *conditions;
	const char *why;
	size_t len;
	const char *text = task_encode(&arena, &spec, &len);

	EQ(text,
	    "{\"v\":1,\"noop\":true,\"after\":[\"a.1.aaaaaaaaaaa1\",\"b.2.aaaaaaaaaaa2\"],\"after_fail\":[\"a.1."
	    "aaaaaaaaaaa3\"]}");
	ck_assert_msg(task_decode_strict(&arena, text, len, &again, &why), "%s", why);
	EQ(again.when.after, spec.when.after);
	ck_assert_int_eq(start_rule_conditions(&arena, &again.when, NOW, &conditions), 3);
	ck_assert_int_eq(conditions[1].kind, CONDITION_AFTER);
	EQ(conditions[1].text, "b.2.aaaaaaaaaaa2");
	EQ(conditions[2].text, "a.1.aaaaaaaaaaa3");
	again.when.after = "a.1.aaaaaaaaaaa1,a.1.aaaaaaaaaaa1";
	ck_assert_int_eq(start_rule_conditions(&arena, &again.when, NOW, &conditions), 2);
	static const char *const bad[] = { "[]", "[7]", "[\"x\"]", "\"a.1.aaaaaaaaaaa1\"" };
	for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
		text = arena_printf(&arena, "{\"noop\":true,\"after_any\":%s}", bad[i]);
		ck_assert_msg(!task_decode(&arena, text, strlen(text), &again, &why), "%s", text);
	}
}
END_TEST

START_TEST(schedules)
{
	static const struct rec_exception exceptions[] = { { NOW, NOW + 3600000, 0 } };
	static struct rec_run last[] = { { NOW - 60000, .why = "default.4.k3v9q7xa2m4t still runs",
					     .reason = NO_TASK_OVERLAP },
		{ NOW, .id = "default.4.k3v9q7xa2m4t" } };
	struct record again,
	    schedule = { .kind = REC_SCHEDULE,
		    .schedule = { .times = "30 2 * * *",
			.zone = "Africa/Casablanca",
			.rule = "<+01>-1",
			.exceptions = exceptions,
			.exception_count = 1,
			.catch_up = CATCH_UP_NONE,
			.start_within_ms = 600000,
			.task = { .text = "{\"argv\":[\"true\"]}", .len = 17 },
			.by = "anna@desk3" } };
	struct record cursor = { .kind = REC_CURSOR,
		.cursor = { .at_ms = NOW,
		    .times = "30 2 * * *",
		    .zone = "UTC",
		    .id = { "default", 4, "k3v9q7xa2m4t" },
		    .created = 7,
		    .skipped = 1,
		    .runs = last,
		    .run_count = 2 } };
	const char *why;

	round_trip(&schedule, &again,
	    "{\"v\":1,\"times\":\"30 2 * * *\",\"zone\":\"Africa/Casablanca\",\"rule\":\"<+01>-1\","
	    "\"exceptions\":[{\"from\":\"2026-11-20T08:31:02.114Z\",\"until\":\"2026-11-20T09:31:02.114Z\",\"offset\":"
	    "0}],"
	    "\"overlap\":\"skip\",\"catch_up\":\"none\",\"start_within\":600.0,\"task\":{\"argv\":[\"true\"]},\"by\":"
	    "\"anna@desk3\"}");
	ck_assert_int_eq(again.schedule.exception_count, 1);
	ck_assert_int_eq(again.schedule.task.priority, PRIORITY_DEFAULT);
	round_trip(&cursor, &again, NULL);
	EQ(again.cursor.id.token, "k3v9q7xa2m4t");
	EQ(again.cursor.runs[0].why, last[0].why);
	EQ(again.cursor.runs[1].id, last[1].id);
	static const char *const bad[] = { "{\"times\":\"@daily\"}", "{\"task\":{\"argv\":[\"true\"]}}",
		"{\"times\":\"@daily\",\"task\":{\"argv\":[]}}",
		"{\"times\":\"@daily\",\"task\":{\"argv\":[\"true\"]},\"overlap\":\"no\"}" };
	for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
		ck_assert_msg(!record_decode(&arena, REC_SCHEDULE, bad[i], strlen(bad[i]), &again, &why), "%s", bad[i]);
}
END_TEST

START_TEST(classes)
{
	struct record record;
	const char *why, *odd = "{\"v\":1,\"mode\":\"non-exclusive\",\"future\":[1]}";

	ck_assert(record_decode(&arena, REC_CLASS, class_default_text, strlen(class_default_text), &record, &why));
	ck_assert(record.class.hash == class_default_hash() && record.class.mode == MODE_EXCLUSIVE &&
	    record.class.crash_limit == 5);
	ck_assert(record_decode(&arena, REC_CLASS, odd, strlen(odd), &record, &why));
	ck_assert(record.class.mode == MODE_OVERLAP && record.class.crash_limit == CRASH_LIMIT);
	EQ(record.class.text, odd);
	ck_assert(!record_decode(&arena, REC_CLASS, "{\"mode\":\"x\"}", 12, &record, &why));
	EQ(why, "mode: unknown");
	/* the hash stands in names of znodes: it must never change */
	ck_assert_uint_eq(text_hash("", 0), UINT64_C(0xf52a15e9a9b5e89b));
	ck_assert_uint_ne(text_hash("a", 1), text_hash("b", 1));
}
END_TEST

START_TEST(task_gets_another_time_limit)
{
	const char *text = "{\"argv\":[\"a\"],\"time_limit\":5,\"future\":[1,2.5]}";
	struct record record = { .kind = REC_TASK,
		.task = { .text = text, .len = strlen(text), .set_time_limit = true, .time_limit_ms = 90500 } };
	size_t len;

	EQ(record_encode(&arena, &record, &len), "{\"argv\":[\"a\"],\"time_limit\":90.5,\"future\":[1,2.5]}");
	record.task.time_limit_ms = 0;
	EQ(record_encode(&arena, &record, &len), "{\"argv\":[\"a\"],\"future\":[1,2.5]}");
	ck_assert_uint_eq(len, strlen("{\"argv\":[\"a\"],\"future\":[1,2.5]}"));
	record.task.schedule = "s";
	record.task.scheduled_ms = NOW / 1000 * 1000;
	record.task.date = "2026-11-20";
	record.task.missed = 2;
	const char *json = record_encode(&arena, &record, &len), *why;
	struct task_spec spec;
	EQ(json,
	    "{\"argv\":[\"a\"],\"future\":[1,2.5],\"schedule\":\"s\",\"scheduled_time\":\"2026-11-20T08:31:02Z\","
	    "\"date\":\"2026-11-20\",\"missed\":2}");
	ck_assert(task_decode(&arena, json, len, &spec, &why) && spec.missed == 2);
	EQ(spec.schedule, "s");
	EQ(spec.scheduled_time, "2026-11-20T08:31:02Z");
	record.task.text = "no task";
	record.task.len = 7;
	EQ(record_encode(&arena, &record, &len), "no task");
}
END_TEST

START_TEST(queue_configuration_keeps_unknown_members)
{
	struct record record;
	const char *why, *text = "{\"future\":{\"a\":[1,2.5]},\"retain_age\":3600}";
	const char *deleting = queue_text_deleting(&arena, text, false, "anna", NOW);

	ck_assert(record_decode(&arena, REC_QUEUE, deleting, strlen(deleting), &record, &why));
	EQ(encode(&record), deleting);
	const char *set = queue_text_set(&arena, deleting,
	    &(struct rec_queue){ .weight = 3, .limit = 50, .policy = POLICY_PACK }, "carl", NOW);
	ck_assert(record_decode(&arena, REC_QUEUE, set, strlen(set), &record, &why));
	ck_assert(record.queue.weight == 3 && record.queue.limit == 50 && record.queue.policy == POLICY_PACK &&
	    record.queue.deleting);
	ck_assert_ptr_nonnull(strstr(set, "\"future\":{\"a\":[1,2.5]}"));
	ck_assert_int_eq(record.queue.retain_age_ms, 3600000);
	set = queue_text_set(&arena, set, &(struct rec_queue){ .limit = -1, .retain_age_ms = 30 * 86400000LL }, NULL,
	    NOW);
	ck_assert(record_decode(&arena, REC_QUEUE, set, strlen(set), &record, &why));
	ck_assert(record.queue.weight == 3 && record.queue.limit == 50 && record.queue.policy == POLICY_PACK);
	/* Nothing else cuts short what is to be kept for so long. */
	ck_assert(record.queue.retain_age_ms == 30 * 86400000LL && record.queue.retain_count == RETAIN_ANY &&
	    record.queue.retain_bytes == RETAIN_ANY);
	set = queue_text_set(&arena, set, &(struct rec_queue){ 0 }, NULL, NOW);
	ck_assert_ptr_null(strstr(set, "limit"));
	ck_assert_ptr_nonnull(queue_text_deleting(&arena, NULL, true, "a", NOW));
	ck_assert_ptr_nonnull(queue_text_deleting(&arena, "", true, NULL, NOW));
	ck_assert_ptr_null(queue_text_deleting(&arena, "[1]", true, "a", NOW));
	ck_assert_ptr_null(queue_text_deleting(&arena, "{", true, "a", NOW));
}
END_TEST

START_TEST(times)
{
	char text[25];
	int64_t wall_ms;

	time_write(NOW, text);
	EQ(text, "2026-11-20T08:31:02.114Z");
	struct rng rng;
	rng_seed(&rng, 1);
	for (int i = 0; i < 100000; i++) {
		int64_t time = (int64_t)rng_below(&rng, 315569520000000ULL) - 62167219200000LL; /* years 0 to 9999 */

		time_write(time, text);
		ck_assert_msg(time_parse(text, &wall_ms) && wall_ms == time, "%s", text);
	}
	time_write(INT64_MIN, text);
	time_write(INT64_MAX, text);
	EQ(text, "1970-01-01T00:00:00.000Z");
	ck_assert(time_parse("2024-02-29T23:59:59.999Z", &wall_ms));
	static const char *const bad[] = { "", "2026-11-20", "2026-11-20T08:31:02Z", "2026-11-20T08:31:02.114",
		"2026-02-29T00:00:00.000Z", "2026-13-01T00:00:00.000Z", "2026-00-01T00:00:00.000Z",
		"2026-01-00T00:00:00.000Z", "2026-04-31T00:00:00.000Z", "2026-01-01T24:00:00.000Z",
		"2026-01-01T00:60:00.000Z", "2026-01-01T00:00:60.000Z", "2026-11-20T08:31:02.114Zx",
		"x026-11-20T08:31:02.114Z", "2026-11-20 08:31:02.114Z" };
	for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
		ck_assert_msg(!time_parse(bad[i], &wall_ms), "%s", bad[i]);

	/* The first four are the examples of RFC 3339. */
	static const char *const spellings[][2] = {
		{ "1985-04-12T23:20:50.52Z", "1985-04-12T23:20:50.520Z" },
		{ "1996-12-19T16:39:57-08:00", "1996-12-20T00:39:57.000Z" },
		{ "1990-12-31T15:59:60-08:00", "1991-01-01T00:00:00.000Z" },
		{ "1937-01-01T12:00:27.87+00:20", "1937-01-01T11:40:27.870Z" },
		{ "2030-01-01t10:00:00.123456789012345z", "2030-01-01T10:00:00.123Z" },
		{ "2030-01-01 10:00:00-00:30", "2030-01-01T10:30:00.000Z" },
		{ "2030-01-01T10:00:00+0530", "2030-01-01T04:30:00.000Z" },
		{ "9999-12-31T23:59:59-01:00", "9999-12-31T23:59:59.999Z" },
	};
	for (size_t i = 0; i < sizeof spellings / sizeof spellings[0]; i++) {
		ck_assert_msg(date_parse_time(spellings[i][0], &wall_ms), "%s", spellings[i][0]);
		time_write(wall_ms, text);
		EQ(text, spellings[i][1]);
	}
	static const char *const invalid[] = { "2030-01-01T10:00:00", "2030-02-30T10:00:00Z", "2030-01-01T10:00:61Z",
		"2030-01-01T10:00:00.Z", "2030-01-01T10:00:00+24:00",
		"2030-01-01T10:00:00+01:", "2030-01-01T10:00:00Z " };
	for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++)
		ck_assert_msg(!date_parse_time(invalid[i], &wall_ms), "%s", invalid[i]);
}
END_TEST

/* ---- tasks ---- */

START_TEST(good_tasks)
{
	static const char *const good[] = {
		"{\"argv\":[\"uname\",\"-a\"]}",
		"{\"noop\":true}",
		"{\"v\":1,\"argv\":[\"a\",\"\"]}",
		"{\"argv_base64\":[\"/w==\"]}",
		"{\"argv\":[\"a\"],\"cwd\":null,\"env\":{},\"stdin\":null,\"time_limit\":null,\"future\":{\"x\":[1]}}",
		"{\"argv\":[\"a\"],\"kill_grace\":0,\"time_limit\":0.001,\"retries\":2,\"priority\":0}",
		"{\"argv\":[\"a\"],\"warn_signal\":\"sigusr2\",\"warn_before\":0}",
		"{\"argv\":[\"a\"],\"warn_signal\":\"64\"}",
		"{\"argv\":[\"a\"],\"warn_signal\":\"USR1\",\"time_limit\":1}",
		"{\"argv\":[\"a\"],\"env\":{\"A_1\":\"x=y\",\"_\":\"\"}}",
		"{\"argv\":[\"a\"],\"name\":\"gr\xc3\xbc\xc3\x9f e\"}",
		"{\"argv\":[\"a\"],\"by\":\"x\",\"at\":\"whenever\"}",
		"{\"noop\":true,\"argv\":[\"a\"]}",
	};

	for (size_t i = 0; i < sizeof good / sizeof good[0]; i++) {
		struct record record;
		const char *why;

		ck_assert(record_decode(&arena, REC_TASK, good[i], strlen(good[i]), &record, &why));
		ck_assert_msg(!record.task.invalid, "%s: %s", good[i], record.task.invalid);
		EQ(record.task.text, good[i]);
		EQ(encode(&record), good[i]);
		ck_assert(record.task.class_hash == class_default_hash() && record.task.key_hash == 0);
	}
	const char *pretty = "\n{ \"argv\":\n\t[\"a\\nb\"],\r\n \"priority\":9, \"time_limit\":1.5 }\n";
	struct record record;
	const char *why;
	ck_assert(record_decode(&arena, REC_TASK, pretty, strlen(pretty), &record, &why));
	EQ(record.task.text, "{ \"argv\":  [\"a\\nb\"],   \"priority\":9, \"time_limit\":1.5 }");
	ck_assert(record.task.priority == 9 && record.task.time_limit_ms == 1500 &&
	    record.task.kill_grace_ms == KILL_GRACE_MS);
}
END_TEST

static struct rec_task
read_task(const char *text)
{
	struct record record;
	const char *why;

	ck_assert(record_decode(&arena, REC_TASK, text, strlen(text), &record, &why));
	ck_assert_msg(!record.task.invalid, "%s: %s", text, record.task.invalid);
	return record.task;
}

/* Decodes a comma-separated list as the member "retry_on" of a task. */
static bool
decode_ends(const char *list, struct end_set *set)
{
	const char *text = "{\"argv\":[\"a\"],\"retries\":1,\"retry_on\":[\"", *why;
	struct task_spec spec;

	for (; *list; list++)
		text = *list == ',' ? arena_printf(&arena, "%s\",\"", text) : arena_printf(&arena, "%s%c", text, *list);
	text = arena_printf(&arena, "%s\"]}", text);
	if (!task_decode(&arena, text, strlen(text), &spec, &why))
		return false;
	memcpy(set, &spec.policy.on, sizeof *set);
	return true;
}

START_TEST(task_retry_options)
{
	struct outcome exits = { .state = STATE_FAILED, .has_exit = true }, killed = { .state = STATE_FAILED };
	struct outcome timeout = { .state = STATE_TIMEOUT, .signal = 15 };

	ck_assert_ptr_null(read_task("{\"argv\":[\"a\"],\"retries\":0}").policy);
	const struct retry_policy *policy = read_task(
	    "{\"argv\":[\"a\"],\"retries\":2,"
	    "\"retry_on\":[\"1-3\",\"75\",\"SIGSEGV\",\"timeout\",255,\"64-65\"],\"no_retry_on\":[\"2\",\"kill\"],"
	    "\"retry_delay\":0.5,\"retry_max_delay\":4}")
						.policy;
	ck_assert(policy->retries == 2 && policy->delay_ms == 500 && policy->max_delay_ms == 4000);
	for (exits.exit_code = 0; exits.exit_code < 256; exits.exit_code++) {
		int code = exits.exit_code;

		ck_assert_int_eq(end_set_has(&policy->on, &exits),
		    (code >= 1 && code <= 3) || code == 75 || code == 64 || code == 65 || code == 139 || code == 255);
		ck_assert_int_eq(end_set_has(&policy->not_on, &exits), code == 2 || code == 137);
	}
	for (killed.signal = 0; killed.signal < 70; killed.signal++) {
		ck_assert_int_eq(end_set_has(&policy->on, &killed), killed.signal == 11);
		ck_assert_int_eq(end_set_has(&policy->not_on, &killed), killed.signal == 9);
	}
	ck_assert(end_set_has(&policy->on, &timeout) && !end_set_has(&policy->not_on, &timeout));

	/* what is not said gives way to what is */
	policy = read_task("{\"argv\":[\"a\"],\"retries\":1}").policy;
	ck_assert(policy->delay_ms == RETRY_DELAY_MS && policy->max_delay_ms == RETRY_MAX_DELAY_MS &&
	    !policy->on.given);
	policy = read_task("{\"argv\":[\"a\"],\"retries\":1,\"retry_max_delay\":1}").policy;
	ck_assert(policy->delay_ms == 1000 && policy->max_delay_ms == 1000);
	policy = read_task("{\"argv\":[\"a\"],\"retries\":1,\"retry_delay\":100000}").policy;
	ck_assert(policy->delay_ms == 100000000 && policy->max_delay_ms == 100000000);
	struct end_set set;
	ck_assert(decode_ends("1-3,SIGSEGV,Timeout", &set) && set.exits[0] == 14 && set.exits[2] == 1 << 11 &&
	    set.signals == 1 << 10 && set.timeout);
	ck_assert(decode_ends("1-255", &set) && set.signals == 0); /* all that a program can say itself */
	/* All that people call a kill is one end; 9 alone may be an exit code as well. */
	struct end_set other;
	ck_assert(decode_ends("137", &set) && decode_ends("KILL", &other) && memcmp(&set, &other, sizeof set) == 0);
	ck_assert(decode_ends("9,15", &set) && decode_ends("8-10,sigkill,143", &other) &&
	    set.signals == other.signals && set.exits[2] == other.exits[2] && set.exits[0] == (1 << 9 | 1 << 15));
	static const char *const bad[] = { "", ",", "1,", ",1", "0", "256", "3-1", "1-", "-1", "01", "1 ", "SIGFOO",
		"SIG", "1-2-3", "timeouts", "1,,2", "1-256", "11111111111111111111111111111111111111" };
	for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
		ck_assert_msg(!decode_ends(bad[i], &set), "%s", bad[i]);
}
END_TEST

START_TEST(retry_policy_round_trips)
{
	struct task_spec spec = { .argv = (const char *const[]){ "a", NULL },
		.kill_grace_ms = -1,
		.pause_limit_ms = -1,
		.priority = -1,
		.policy = { .retries = 3, .delay_ms = -1, .max_delay_ms = -1 },
		.mode = MODE_OVERLAP,
		.on_lost = ON_LOST_HOLD };
	size_t len;

	ck_assert(decode_ends("3,1,2,75,TERM,KILL,timeout,9-10", &spec.policy.on));
	EQ(task_encode(&arena, &spec, &len),
	    "{\"v\":1,\"argv\":[\"a\"],\"retries\":3,"
	    "\"retry_on\":[\"1-3\",\"9-10\",\"75\",\"SIGKILL\",\"SIGTERM\",\"timeout\"],"
	    "\"mode\":\"non-exclusive\",\"on_lost\":\"hold\"}");
	spec = (struct task_spec){ .argv = spec.argv,
		.kill_grace_ms = -1,
		.pause_limit_ms = -1,
		.priority = -1,
		.policy = { .retries = 1, .delay_ms = 0, .max_delay_ms = 2500 } };
	ck_assert(decode_ends("1-255", &spec.policy.not_on));
	EQ(task_encode(&arena, &spec, &len),
	    "{\"v\":1,\"argv\":[\"a\"],\"retries\":1,"
	    "\"no_retry_on\":[\"1-255\"],\"retry_delay\":0.0,\"retry_max_delay\":2.5}");
}
END_TEST

START_TEST(class_is_derived_from_the_task)
{
	struct rec_task task = read_task("{\"argv\":[\"a\"],\"mode\":\"exclusive\",\"on_lost\":\"requeue\"}");

	ck_assert(task.class_hash == class_default_hash());
	EQ(task.class_text, class_default_text);
	task = read_task("{\"argv\":[\"a\"],\"mode\":\"at-most-once\"}");
	EQ(task.class_text, "{\"v\":1,\"mode\":\"at-most-once\",\"on_lost\":\"requeue\",\"crash_limit\":5}");
	ck_assert_uint_eq(task.class_hash, text_hash(task.class_text, strlen(task.class_text)));
	task = read_task("{\"argv\":[\"a\"],\"on_lost\":\"hold\"}");
	EQ(task.class_text, "{\"v\":1,\"mode\":\"exclusive\",\"on_lost\":\"hold\",\"crash_limit\":5}");
	read_task("{\"argv\":[\"a\"],\"mode\":\"at-most-once\",\"on_lost\":\"fail\"}");
	read_task("{\"argv\":[\"a\"],\"mode\":\"non-exclusive\",\"on_lost\":\"fail\",\"retries\":1}");
}
END_TEST

#define PLAIN "{\"v\":1,\"mode\":\"exclusive\",\"on_lost\":\"requeue\",\"crash_limit\":5"

/* Tasks with the same requirements have the same class, however the requirements are written. */
START_TEST(placement_options_are_normalized)
{
	static const struct {
		const char *task, *class;
	} cases[] = {
		{ "\"cpus\":1", "" },
		{ "\"cpus\":1.0,\"resources\":{},\"limits\":{},\"preemptible\":false", "" },
		{ "\"cpus\":2", ",\"cpus\":2" },
		{ "\"cpus\":0.5", ",\"cpus\":0.5" },
		{ "\"cpus\":1e1", ",\"cpus\":10" },
		{ "\"cpus\":0.001", ",\"cpus\":0.001" },
		{ "\"cpus\":0.07", ",\"cpus\":0.07" },
		{ "\"cpus\":999999.999", ",\"cpus\":999999.999" },
		{ "\"resources\":{\"mem\":1073741824,\"gpu\":1.50}",
		    ",\"resources\":{\"gpu\":1.5,\"mem\":1073741824}" },
		{ "\"not_on\":[\"w2\",\"w1\",\"w2\"]", ",\"not_on\":[\"w1\",\"w2\"]" },
		{ "\"spread\":{\"zone\":2}", ",\"spread\":{\"zone\":2}" },
		{ "\"group\":\"anna's \xc3\xa4\"", ",\"group\":\"anna's \xc3\xa4\"" },
		{ "\"limits\":{\"db\":3,\"api-2\":1}", ",\"limits\":{\"api-2\":1,\"db\":3}" },
		{ "\"where\":\"ssd&&  zone=='eu'\"", ",\"where\":\"ssd && zone==eu\"" },
		{ "\"policy\":\"round-robin\"", ",\"policy\":\"round-robin\"" },
		{ "\"not_on\":[],\"spread\":{}", "" },
		{ "\"near\":\"/eu/fr\",\"preemptible\":true",
		    ",\"policy\":\"nearest\",\"near\":\"/eu/fr\",\"preemptible\":true" },
		{ "\"near\":\"-48.85,180\"", ",\"policy\":\"nearest\",\"near\":\"-48.85,180\"" },
		{ "\"near\":\"90.0,2\",\"policy\":\"nearest\"", ",\"policy\":\"nearest\",\"near\":\"90.0,2\"" },
		{ "\"affinity\":\"anna\"", ",\"policy\":\"hash\"" },
		{ "\"mem\":1024,\"resources\":{\"gpu\":1}", ",\"resources\":{\"gpu\":1,\"mem\":1024}" },
		{ "\"mutex\":\"db\"", ",\"limits\":{\"db\":1}" },
		{ "\"mutex\":[\"db\",\"api\"],\"limits\":{\"c\":2}", ",\"limits\":{\"api\":1,\"c\":2,\"db\":1}" },
	};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		struct record record, class;
		const char *why, *want = arena_printf(&arena, PLAIN "%s}", cases[i].class);
		struct rec_task task = read_task(arena_printf(&arena, "{\"argv\":[\"a\"],%s}", cases[i].task));

		EQ(task.class_text, want);
		ck_assert_uint_eq(task.class_hash, text_hash(want, strlen(want)));
		ck_assert_msg(record_decode(&arena, REC_CLASS, want, strlen(want), &record, &why), "%s: %s", want, why);
		class = record;
		class.class.text = NULL;
		round_trip(&class, &record, want);
	}
	struct rec_task one = read_task("{\"argv\":[\"a\"],\"affinity\":\"anna\"}");
	ck_assert_uint_eq(one.key_hash, text_hash("anna", 4));
}
END_TEST

START_TEST(invalid_placement_options)
{
	static const struct {
		const char *field, *why;
	} bad[] = {
		{ "\"cpus\":0", "cpus: must be a number from 0.001 to 1000000 with at most three decimals" },
		{ "\"cpus\":-1", "cpus: must be" },
		{ "\"cpus\":0.0005", "cpus: must be" },
		{ "\"cpus\":1.0005", "cpus: must be" },
		{ "\"cpus\":\"2\"", "cpus: must be" },
		{ "\"cpus\":1000001", "cpus: must be" },
		{ "\"cpus\":1e300", "cpus: must be" },
		{ "\"resources\":{\"mem\":0.5}", "resources: mem: must be a whole number" },
		{ "\"resources\":{\"gpu\":0}", "resources: gpu: must be" },
		{ "\"resources\":{\"Gpu\":1}", "resources: Gpu: names must begin with a letter" },
		{ "\"resources\":[]", "resources: must be an object" },
		{ "\"resources\":{\"_a\":1}", "resources: _a: names" },
		{ "\"resources\":{\"\":1}", "resources: : names" },
		{ "\"resources\":{\"a\":1,\"b\":1,\"c\":1,\"d\":1,\"e\":1,\"f\":1,\"g\":1,\"h\":1,\"i\":1,\"j\":1,"
		  "\"k\":1,\"l\":1,\"m\":1,"
		  "\"n\":1,\"o\":1,\"p\":1,\"q\":1}",
		    "resources: q: at most 16" },
		{ "\"not_on\":\"w\"", "not_on: must be an array" },
		{ "\"not_on\":[\"a.b\"]", "not_on: must be worker names" },
		{ "\"not_on\":[7]", "not_on: must be worker names" },
		{ "\"not_on\":[\"1\",\"2\",\"3\",\"4\",\"5\",\"6\",\"7\",\"8\",\"9\"]", "not_on: at most 8" },
		{ "\"spread\":{\"a\":1,\"b\":1}", "spread: b: only one label is allowed" },
		{ "\"spread\":{\"zone\":0}", "spread: zone: must be a whole number" },
		{ "\"spread\":{\"a b\":1}", "spread: a b: names must begin" },
		{ "\"group\":\"\"", "group: must be 1 to 64 bytes" },
		{ "\"group\":\"a\\n\"", "group: must be" },
		{ "\"group\":7", "group: must be a string" },
		{ "\"limits\":{\"db\":0}", "limits: db: must be a whole number from 1" },
		{ "\"limits\":{\"DB\":1}", "limits: DB: names must begin" },
		{ "\"limits\":{\"a\":1,\"b\":1,\"c\":1,\"d\":1,\"e\":1}", "limits: e: at most 4" },
		{ "\"near\":\"\"", "near: must be a path" },
		{ "\"near\":\"/\"", "near: must be" },
		{ "\"near\":\"91,0\"", "near: must be" },
		{ "\"near\":\"90.01,0\"", "near: must be" },
		{ "\"near\":\"1,181\"", "near: must be" },
		{ "\"near\":\"1.,2\"", "near: must be" },
		{ "\"near\":\"1,2,3\"", "near: must be" },
		{ "\"near\":\"48.85\"", "near: must be" },
		{ "\"near\":\"eu/fr\"", "near: must be" },
		{ "\"preemptible\":1", "preemptible: must be true or false" },
		{ "\"preemptible\":true,\"mode\":\"at-most-once\"", "preemptible: a task that runs at most once" },
		{ "\"where\":\"zone=eu\"", "where: use == to test for equality, at character 5 of 'zone=eu'" },
		{ "\"where\":7", "where: must be a string" },
		{ "\"policy\":\"best\"", "policy: must be random, round-robin" },
		{ "\"policy\":\"\"", "policy: must be" },
		{ "\"affinity\":\"\"", "affinity: must be 1 to 256 bytes" },
		{ "\"where\":\" \"", "where: is empty; give a condition" },
		{ "\"resources\":{\"cpus\":2}", "resources: cpus: is not a named resource" },
		{ "\"mem\":\"4G\"", "mem: must be a whole number of bytes" },
		{ "\"mem\":1,\"resources\":{\"mem\":1}", "mem: given twice" },
		{ "\"mutex\":7", "mutex: must be a name, or" },
		{ "\"mutex\":[7]", "mutex: must be a name, or" },
		{ "\"mutex\":\"DB\"", "mutex: names must begin" },
		{ "\"mutex\":\"db\",\"limits\":{\"db\":2}", "mutex: given twice" },
		{ "\"near\":\"/eu\",\"policy\":\"pack\"", "near: requires the policy nearest" },
		{ "\"affinity\":\"k\",\"policy\":\"nearest\"", "affinity: requires the policy hash" },
		{ "\"affinity\":\"k\",\"near\":\"/eu\"", "affinity: cannot be combined with near" },
	};

	for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
		struct task_spec spec;
		const char *why = "", *text = arena_printf(&arena, "{\"argv\":[\"a\"],%s}", bad[i].field);
		/* A stored task may have the policy of a later version. */
		const bool may_be_stored = strncmp(bad[i].why, "policy:", strlen("policy:")) == 0;

		ck_assert_msg(task_decode(&arena, text, strlen(text), &spec, &why) == may_be_stored, "%s", text);
		ck_assert_msg(!task_decode_strict(&arena, text, strlen(text), &spec, &why), "%s", text);
		ck_assert_msg(strncmp(why, bad[i].why, strlen(bad[i].why)) == 0, "%s: %s", text, why);
	}
	static const struct {
		enum record_kind kind;
		const char *text;
	} records[] = {
		{ REC_LIMIT, "{}" },
		{ REC_LIMIT, "{\"max\":-1}" },
		{ REC_LIMIT, "" },
		{ REC_DRAIN, "{\"mode\":\"stop\"}" },
		{ REC_DRAIN, "{\"deadline\":-1}" },
		{ REC_QUEUE, "{\"weight\":0}" },
		{ REC_QUEUE, "{\"weight\":1001}" },
		{ REC_QUEUE, "{\"limit\":-1}" },
		{ REC_QUEUE, "{\"max_priority\":10}" },
		{ REC_QUEUE, "{\"policy\":7}" },
		{ REC_WORKER, "{\"inc\":\"abcdefgh\",\"labels\":{\"a\":7}}" },
		{ REC_WORKER, "{\"inc\":\"abcdefgh\",\"labels\":{\"A\":\"\"}}" },
		{ REC_WORKER, "{\"inc\":\"abcdefgh\",\"weight\":0}" },
		{ REC_WORKER, "{\"inc\":\"abcdefgh\",\"location\":\"here\"}" },
	};
	for (size_t i = 0; i < sizeof records / sizeof records[0]; i++) {
		struct record record;
		const char *why;
		const bool decoded =
		    record_decode(&arena, records[i].kind, records[i].text, strlen(records[i].text), &record, &why);

		ck_assert_msg(record.kind == REC_QUEUE ? record.queue.invalid != NULL : !decoded, "%s",
		    records[i].text);
	}
}
END_TEST

START_TEST(bad_tasks)
{
	static const struct {
		const char *text, *why;
	} bad[] = {
		{ "", "empty" },
		{ "x", NULL },
		{ "[]", "not a JSON object" },
		{ "{}", "argv: missing" },
		{ "{\"argv\":[]}", "argv: must be a non-empty array of strings" },
		{ "{\"argv\":\"ls\"}", "argv: must be a non-empty array of strings" },
		{ "{\"argv\":[\"\"]}", "argv: the command is empty" },
		{ "{\"argv\":[1]}", NULL },
		{ "{\"argv\":[null]}", NULL },
		{ "{\"argv\":[\"a\\u0000b\"]}", NULL },
		{ "{\"argv\":[\"a\"],\"argv\":[\"b\"]}", NULL },
		{ "{\"argv\":[\"a\"],\"argv_base64\":[\"YQ==\"]}", "argv: given twice, plain and in base64" },
		{ "{\"argv_base64\":[\"YQ=\"]}", NULL },
		{ "{\"argv_base64\":[\"Y===\"]}", NULL },
		{ "{\"argv_base64\":[\"YQ==YQ==\"]}", NULL },
		{ "{\"argv_base64\":[\"AGE=\"]}", NULL },
		{ "{\"argv_base64\":[\"\"]}", "argv_base64: the command is empty" },
		{ "{\"shell\":\"\"}", "shell: the text is empty" },
		{ "{\"argv\":[\"a\"],\"shell_args\":[\"a\"]}", "shell_args: requires shell" },
		{ "{\"noop\":1}", "noop: must be true or false" },
		{ "{\"noop\":false}", "argv: missing" },
		{ "{\"argv\":[\"a\"],\"v\":2}", "v: written by a newer version of zkq" },
		{ "{\"argv\":[\"a\"],\"name\":7}", "name: must be a string" },
		{ "{\"argv\":[\"a\"],\"name\":\"a\\nb\"}", NULL },
		{ "{\"argv\":[\"a\"],\"name\":\"\\u0085\"}", NULL },
		{ "{\"argv\":[\"a\"],\"cwd\":\"tmp\"}", "cwd: must be an absolute path of at most 4095 bytes, or ~" },
		{ "{\"argv\":[\"a\"],\"env\":[]}", "env: must be an object of strings" },
		{ "{\"argv\":[\"a\"],\"env\":{\"A\":1}}", "env: must be an object of strings; A is not a string" },
		{ "{\"argv\":[\"a\"],\"env\":{\"\":\"\"}}", NULL },
		{ "{\"argv\":[\"a\"],\"env\":{\"1A\":\"\"}}", NULL },
		{ "{\"argv\":[\"a\"],\"env\":{\"A=B\":\"\"}}", NULL },
		{ "{\"argv\":[\"a\"],\"env\":{\"ZKQ_ID\":\"\"}}", NULL },
		{ "{\"argv\":[\"a\"],\"stdin\":7}", "stdin: must be a string" },
		{ "{\"argv\":[\"a\"],\"stdin\":\"\",\"stdin_base64\":\"\"}", NULL },
		{ "{\"argv\":[\"a\"],\"stdin_base64\":\"*\"}", "stdin_base64: must be base64" },
		{ "{\"argv\":[\"a\"],\"time_limit\":0}",
		    "time_limit: must be a number of seconds from 0.001 to 1000000000" },
		{ "{\"argv\":[\"a\"],\"time_limit\":-1}",
		    "time_limit: must be a number of seconds from 0.001 to 1000000000" },
		{ "{\"argv\":[\"a\"],\"time_limit\":\"10\"}",
		    "time_limit: must be a number of seconds from 0.001 to 1000000000" },
		{ "{\"argv\":[\"a\"],\"time_limit\":1e100}",
		    "time_limit: must be a number of seconds from 0.001 to 1000000000" },
		{ "{\"argv\":[\"a\"],\"time_limit\":1e999}", NULL },
		{ "{\"argv\":[\"a\"],\"time_limit\":NaN}", NULL },
		{ "{\"argv\":[\"a\"],\"time_limit\":99999999999999999999999}", NULL },
		{ "{\"argv\":[\"a\"],\"kill_grace\":-0.1}",
		    "kill_grace: must be a number of seconds from 0 to 1000000000" },
		{ "{\"argv\":[\"a\"],\"nice\":-21}", "nice: must be a whole number from -20 to 19" },
		{ "{\"argv\":[\"a\"],\"nice\":20}", "nice: must be a whole number from -20 to 19" },
		{ "{\"argv\":[\"a\"],\"start_at\":\"18:00\"}",
		    "start_at: must be a time such as 2026-11-20T08:31:02.114Z" },
		{ "{\"argv\":[\"a\"],\"start_in\":0}",
		    "start_in: must be a number of seconds from 0.001 to 1000000000" },
		{ "{\"argv\":[\"a\"],\"start_in\":1,\"start_at\":\"2026-11-20T08:31:02Z\"}",
		    "start_in: cannot be combined with start_at; omit one of the two" },
		{ "{\"argv\":[\"a\"],\"start_at\":\"2026-11-20T08:31:02Z\",\"start_by\":\"2026-11-20T08:31:02Z\"}",
		    "start_by: is not after start_at, so the task could never start" },
		{ "{\"argv\":[\"a\"],\"umask\":\"1000\"}", "umask: must be octal, from 000 to 777" },
		{ "{\"argv\":[\"a\"],\"umask\":\"\"}", "umask: must be octal, from 000 to 777" },
		{ "{\"argv\":[\"a\"],\"on_fail\":\"\"}", "on_fail: must be " HOOK_COMMAND_PHRASE },
		{ "{\"argv\":[\"a\"],\"notify\":\"mailto:a\"}", "notify: must be an array of at most 8 strings" },
		{ "{\"argv\":[\"a\"],\"notify\":[\"ops@example.org\"]}", "notify: must be " NOTIFY_TARGET_PHRASE },
		{ "{\"argv\":[\"a\"],\"notify\":[\"mailto:\"]}", "notify: must be " NOTIFY_TARGET_PHRASE },
		{ "{\"argv\":[\"a\"],\"notify\":[\"mailto:-oQ\"]}", "notify: must be " NOTIFY_TARGET_PHRASE },
		{ "{\"argv\":[\"a\"],\"notify\":[\"mailto:a,b\"]}", "notify: must be " NOTIFY_TARGET_PHRASE },
		{ "{\"argv\":[\"a\"],\"notify\":[\"https://\"]}", "notify: must be " NOTIFY_TARGET_PHRASE },
		{ "{\"argv\":[\"a\"],\"notify\":[\"http://a b\"]}", "notify: must be " NOTIFY_TARGET_PHRASE },
		{ "{\"argv\":[\"a\"],\"warn_signal\":10}", "warn_signal: must be a string" },
		{ "{\"argv\":[\"a\"],\"warn_signal\":\"\"}", "warn_signal: must be a signal, such as USR1" },
		{ "{\"argv\":[\"a\"],\"warn_signal\":\"SIGSIGUSR1\"}", "warn_signal: must be a signal, such as USR1" },
		{ "{\"argv\":[\"a\"],\"warn_signal\":\"65\"}", "warn_signal: must be a signal, such as USR1" },
		{ "{\"argv\":[\"a\"],\"warn_signal\":\"1x\"}", "warn_signal: must be a signal, such as USR1" },
		{ "{\"argv\":[\"a\"],\"warn_signal\":\"kill\"}",
		    "warn_signal: KILL and STOP cannot be caught; use a signal such as USR1" },
		{ "{\"argv\":[\"a\"],\"warn_signal\":\"19\"}",
		    "warn_signal: KILL and STOP cannot be caught; use a signal such as USR1" },
		{ "{\"argv\":[\"a\"],\"warn_before\":1}", "warn_before: requires warn_signal" },
		{ "{\"argv\":[\"a\"],\"warn_signal\":\"USR1\",\"warn_before\":-1}",
		    "warn_before: must be a number of seconds from 0 to 1000000000" },
		{ "{\"argv\":[\"a\"],\"retries\":-1}", "retries: must be a whole number from 0 to 1000" },
		{ "{\"argv\":[\"a\"],\"retry_on\":[\"1\"]}", "retry_on: has no effect without retries" },
		{ "{\"argv\":[\"a\"],\"retries\":0,\"retry_delay\":1}", "retry_delay: has no effect without retries" },
		{ "{\"argv\":[\"a\"],\"retries\":1,\"retry_on\":[]}", NULL },
		{ "{\"argv\":[\"a\"],\"retries\":1,\"retry_on\":\"1\"}", NULL },
		{ "{\"argv\":[\"a\"],\"retries\":1,\"retry_on\":[0]}", NULL },
		{ "{\"argv\":[\"a\"],\"retries\":1,\"no_retry_on\":[\"SIGFOO\"]}",
		    "no_retry_on: must be a list of exit codes "
		    "(\"75\", \"1-3\"; 1 to 255), signals (\"SIGSEGV\") and \"timeout\"" },
		{ "{\"argv\":[\"a\"],\"retries\":1,\"retry_delay\":5,\"retry_max_delay\":4}",
		    "retry_max_delay: must not be shorter than retry_delay" },
		{ "{\"argv\":[\"a\"],\"retries\":1,\"retry_delay\":-1}",
		    "retry_delay: must be a number of seconds from 0 to 1000000000" },
		{ "{\"argv\":[\"a\"],\"mode\":\"fast\"}", "mode: must be exclusive, non-exclusive or at-most-once" },
		{ "{\"argv\":[\"a\"],\"on_lost\":1}", "on_lost: must be a string" },
		{ "{\"argv\":[\"a\"],\"mode\":\"at-most-once\",\"retries\":1}",
		    "retries: a task that runs at most once cannot be retried; omit one of the two" },
		{ "{\"argv\":[\"a\"],\"mode\":\"at-most-once\",\"on_lost\":\"hold\"}",
		    "on_lost: a task that runs at most once always fails when its worker is lost; omit on_lost" },
		{ "{\"argv\":[\"a\"],\"priority\":10}", "priority: must be a whole number from 0 to 9" },
		{ "{\"argv\":[\"a\"],\"priority\":\"5\"}", NULL },
		{ "{\"argv\":[\"a\"],\"by\":{}}", "by: must be a string" },
		{ "{\"argv\":[\"a\"]} x", NULL },
		{ "{\"argv\":[\"\xff\"]}", NULL },
	};

	for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
		struct record record;
		const char *why;

		ck_assert(record_decode(&arena, REC_TASK, bad[i].text, strlen(bad[i].text), &record, &why));
		ck_assert_msg(record.task.invalid != NULL, "%s", bad[i].text);
		if (bad[i].why)
			EQ(record.task.invalid, bad[i].why);
		EQ(record.task.text, bad[i].text); /* kept for the result */
		ck_assert_int_eq(record.task.priority, PRIORITY_DEFAULT);
	}
	char name[200] = "{\"argv\":[\"a\"],\"name\":\"";
	memset(name + strlen(name), 'n', 129);
	strcat(name, "\"}");
	struct record record;
	const char *why;
	ck_assert(record_decode(&arena, REC_TASK, name, strlen(name), &record, &why) && record.task.invalid);
}
END_TEST

START_TEST(complete_tasks_round_trip)
{
	static const char *const argv[] = { "./frame.sh", "17", "", NULL },
				 *const raw_argv[] = { "ls", "\xff\x01", NULL };
	static const char *const env[] = { "LANG=de", "A=b=c", "LANG=C", "E=", NULL };
	struct task_spec spec = { .argv = argv,
		.name = "frame",
		.cwd = "/srv",
		.env = env,
		.input = "x\0y",
		.input_len = 3,
		.time_limit_ms = 600000,
		.kill_grace_ms = 1250,
		.nice = -5,
		.umask = "007",
		.warn_signal = 10,
		.warn_before_ms = 1500,
		.priority = 7,
		.by = "anna@desk3",
		.at_wall_ms = NOW };
	struct task_spec again;
	const char *why;
	size_t len;
	const char *text = task_encode(&arena, &spec, &len);

	EQ(text,
	    "{\"v\":1,\"argv\":[\"./frame.sh\",\"17\",\"\"],\"name\":\"frame\",\"by\":\"anna@desk3\","
	    "\"at\":\"2026-11-20T08:31:02.114Z\",\"cwd\":\"/srv\",\"env\":{\"LANG\":\"C\",\"A\":\"b=c\",\"E\":\"\"},"
	    "\"stdin_base64\":\"eAB5\",\"time_limit\":600.0,\"kill_grace\":1.25,\"pause_limit\":0.0,\"nice\":-5,"
	    "\"umask\":\"007\",\"warn_signal\":\"USR1\",\"warn_before\":1.5,\"priority\":7}");
	ck_assert_msg(task_decode(&arena, text, len, &again, &why), "%s", why);
	for (int i = 0; i < 4; i++)
		ck_assert_pstr_eq(again.argv[i], argv[i]);
	EQ(again.env[0], "LANG=C");
	EQ(again.env[1], "A=b=c");
	ck_assert_ptr_null(again.env[3]);
	ck_assert(again.input_len == 3 && memcmp(again.input, "x\0y", 4) == 0);
	ck_assert(again.time_limit_ms == 600000 && again.kill_grace_ms == 1250 && again.nice == -5 &&
	    again.priority == 7);
	ck_assert(again.warn_signal == 10 && again.warn_before_ms == 1500 && again.pause_limit_ms == 0);

	struct task_spec bytes = { .argv = raw_argv,
		.kill_grace_ms = -1,
		.pause_limit_ms = -1,
		.priority = -1,
		.input = "",
		.env = argv + 3 };
	text = task_encode(&arena, &bytes, &len);
	EQ(text, "{\"v\":1,\"argv_base64\":[\"bHM=\",\"/wE=\"],\"env\":{},\"stdin\":\"\"}");
	ck_assert(task_decode(&arena, text, len, &again, &why));
	EQ(again.argv[1], "\xff\x01");
	ck_assert(again.kill_grace_ms == KILL_GRACE_MS && again.priority == PRIORITY_DEFAULT);
	ck_assert_int_eq(again.pause_limit_ms, PAUSE_LIMIT_MS);
	struct task_spec noop = { .noop = true, .kill_grace_ms = -1, .pause_limit_ms = -1, .priority = -1 };
	EQ(task_encode(&arena, &noop, &len), "{\"v\":1,\"noop\":true}");
}
END_TEST

START_TEST(batches)
{
	struct record record = { .kind = REC_NONE }, batch = { .kind = REC_BATCH };
	struct rec_task tasks[3] = { { .text = "{\"argv\":[\"a,]}\\\"\"]}" }, { .text = "{\"noop\":true}" },
		{ .text = "17" } };
	const char *why;

	for (int i = 0; i < 3; i++)
		tasks[i].len = strlen(tasks[i].text);
	batch.batch.tasks = tasks;
	batch.batch.count = 3;
	round_trip(&batch, &record, "[{\"argv\":[\"a,]}\\\"\"]},{\"noop\":true},17]");
	ck_assert_int_eq(record.batch.count, 3);
	for (int i = 0; i < 3; i++)
		EQ(record.batch.tasks[i].text, tasks[i].text);
	ck_assert(!record.batch.tasks[0].invalid && record.batch.tasks[1].noop);
	ck_assert_ptr_nonnull(record.batch.tasks[2].invalid);
	size_t len;
	const char *text = record_encode(&arena, &batch, &len);
	for (int i = 0; i < 3; i++) {
		ck_assert(batch_decode(&arena, text, len, i, 1, &record.batch, &why) && record.batch.count == 1);
		EQ(record.batch.tasks[0].text, tasks[i].text);
	}
	ck_assert(batch_decode(&arena, text, len, 3, 1, &record.batch, &why) && record.batch.count == 0);
	while (len-- > 0)
		ck_assert(!batch_decode(&arena, text, len, 1, 1, &record.batch, &why));
	const char *spaced = " [ {\"noop\":true} ,\n {\"noop\" : true }\t] ";
	ck_assert(record_decode(&arena, REC_BATCH, spaced, strlen(spaced), &record, &why));
	EQ(record.batch.tasks[1].text, "{\"noop\" : true }");
	ck_assert(record_decode(&arena, REC_BATCH, "[]", 2, &record, &why) && record.batch.count == 0);
	ck_assert(!record_decode(&arena, REC_BATCH, "{}", 2, &record, &why));
	ck_assert(!record_decode(&arena, REC_BATCH, "", 0, &record, &why));
	char many[1000] = "[1";
	for (int i = 0; i < MULTI_TASKS_MAX; i++)
		strcat(many, ",1");
	strcat(many, "]");
	ck_assert(!record_decode(&arena, REC_BATCH, many, strlen(many), &record, &why));
}
END_TEST

/* Whatever a znode contains, the record is either decoded or rejected with a reason. */
START_TEST(garbage)
{
	size_t size = 1 << 20;
	char *data = malloc(size);
	struct rng rng;
	static const char letters[] = "{}[]\",:\\0123456789.eE-+truefalsn \n\x01\xff\xc3\xbc";

	rng_seed(&rng, 7);
	for (int round = 0; round < 6; round++) {
		for (size_t i = 0; i < size; i++)
			data[i] = round == 0 ? '['
			    : round == 1     ? (i % 2 ? ':' : '{')
			    : round == 2     ? '9'
			    : round == 3     ? "{\"a\":"[i % 5]
			    : round == 4     ? (char)rng_next(&rng)
					     : letters[rng_below(&rng, sizeof letters - 1)];
		for (int kind = REC_NONE; kind < REC_KINDS; kind++) {
			struct record record;
			const char *why = NULL;
			bool ok = record_decode(&arena, (enum record_kind)kind, data, size, &record, &why);

			ck_assert(ok ==
			    (kind == REC_NONE || kind == REC_BYTES || kind == REC_TASK || kind == REC_REQUEST ||
				kind == REC_QUEUE));
			ck_assert(kind != REC_QUEUE || record.queue.invalid);
			ck_assert(ok || why);
			if (kind == REC_TASK)
				ck_assert_ptr_nonnull(record.task.invalid);
			if (kind == REC_REQUEST)
				ck_assert_ptr_nonnull(record.request.invalid);
			arena_reset(&arena);
		}
	}
	free(data);
}
END_TEST

/* One byte of a good record changed, at every place and to many values. */
START_TEST(changed_bytes)
{
	struct record records[] = { full_result(), full_report() };

	records[0].result.task = "{\"argv\":[\"a\"]}";
	for (size_t r = 0; r < 2; r++) {
		char *text = strdup(encode(&records[r]));
		size_t len = strlen(text);

		for (size_t at = 0; at < len; at++)
			for (int byte = 0; byte < 256; byte += 3) {
				struct record record;
				const char *why = NULL;
				char was = text[at];

				text[at] = (char)byte;
				if (record_decode(&arena, records[r].kind, text, len, &record, &why)) {
					size_t encoded;

					ck_assert_ptr_nonnull(record_encode(&arena, &record, &encoded));
				} else {
					ck_assert_ptr_nonnull(why);
				}
				text[at] = was;
				arena_reset(&arena);
			}
		free(text);
	}
}
END_TEST

static int allocations_left;

/* Fails after allocations_left calls. */
static void *
scarce_malloc(size_t size)
{
	if (allocations_left-- > 0)
		return malloc(size);
	errno = ENOMEM;
	return NULL;
}

/* A valid task must not be reported as invalid, because it would fail. */
START_TEST(parser_without_memory_aborts)
{
	static const char text[] = "{\"argv\":[\"a command that is longer than the first buffer\"],\"priority\":3}";
	struct record record;
	const char *why;

	allocations_left = _i;
	json_set_alloc_funcs(scarce_malloc, free);
	record_decode(&arena, REC_TASK, text, strlen(text), &record, &why);
}
END_TEST

/* A digest survives being stored, and its task has the class that the leader creates for it. */
START_TEST(hook_records)
{
	const char *events = "{\"event\":\"missed\",\"schedule\":\"s\"}\n{\"event\":\"ended\",\"tail\":\"a\\nb\"}\n";
	const struct record digest = { .kind = REC_HOOK,
		.hook = { .targets = { "mailto:a" }, .target_count = 1, .events = events, .omitted = 7 } };
	const struct hook_task contents = { .target = "mailto:a", .input = events, .subject = "schedule s" };
	struct arena memory = { 0 };
	struct record stored, task;
	const char *why;
	size_t len;

	const char *text = record_encode(&memory, &digest, &len);
	ck_assert(record_decode(&memory, REC_HOOK, text, len, &stored, &why));
	ck_assert_str_eq(stored.hook.events, events);
	ck_assert_str_eq(stored.hook.messages->subject, "schedule s");
	ck_assert(stored.hook.event_count == 2 && stored.hook.omitted == 7);
	text = record_encode(&memory, &(struct record){ .kind = REC_TASK, .task.hook_task = &contents }, &len);
	record_decode(&memory, REC_TASK, text, len, &task, &why);
	ck_assert_ptr_null(task.task.invalid);
	ck_assert_uint_eq(task.task.class_hash, class_default_hash()); /* hook_of gives a submitter no exemption */
	ck_assert_uint_eq(stored.hook.classes[HOOK_CLASS_NOTIFICATION].hash, NOTIFICATION_CLASS_HASH);
	ck_assert_int_eq(task.task.policy->retries, NOTIFY_RETRIES);
	ck_assert(!record_decode(&memory, REC_HOOK, "{\"events\":[1]}", 14, &stored, &why));
	arena_free(&memory);
}
END_TEST

START_TEST(scan_measures_depth)
{
	static const struct {
		const char *text;
		int depth;
	} cases[] = { { "", 0 }, { "1 [[", 0 }, { "\"[[\" [[", 0 }, { " \n[[]]", 2 }, { "[[],{},[[1]]]", 3 },
		{ "{} [[[", 1 }, { "{\"]]\\\"]\":[[\"\\\\\",[]]]}", 4 }, { "[\"[[[", 1 }, { "[[[", 3 }, { "]][[", 0 } };

	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
		for (int max = 0; max < 6; max++)
			ck_assert_msg(json_scan_too_deep(cases[i].text, strlen(cases[i].text), max) ==
				(cases[i].depth > max),
			    "%s", cases[i].text);
}
END_TEST

START_TEST(scan_finds_only_members)
{
	static const struct {
		const char *text;
		bool found;
	} rows[] = {
		{ "{\"by\":null}", true },
		{ " { \"a\" : [ {}, \"]}\\\\\" ] , \"by\"\t: 1 }", true },
		{ "{\"\\u0062y\":1}", true },
		{ "{\"env\":{\"by\":\"x\"}}", false },
		{ "{\"a\":\"by\",\"b\":\"\\\"by\\\":\",\"bye\":[\"by\"],\"\\\"by\":1,\"\\by\":1}", false },
		{ "{:\"by", false },
	};

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
		ck_assert_msg(json_scan_has(rows[i].text, strlen(rows[i].text), "by") == rows[i].found, "%s",
		    rows[i].text);
}
END_TEST

START_TEST(signing_sees_escaped_names)
{
	static const char text[] = "{\"s\\u0069g\":\"old\",\"argv\":[\"x\"],\"\\u006eotify\":[\"mailto:a@b\"]}";
	const struct record record = { .kind = REC_TASK, .task = { .text = text, .len = sizeof text - 1 } };
	const struct op op = {
		.node = node_of_token(NODE_TASK, "default", 0, "aaaaaaaaaaaa"), .record = &record, .signing_key = "key"
	};
	size_t len;
	json_auto_t *task = json_loads(signature_encode(&arena, &op, &len), JSON_REJECT_DUPLICATES, NULL);

	ck_assert_ptr_nonnull(task);
	/* The second MAC is that of the notification target. */
	ck_assert_ptr_nonnull(strchr(json_string_value(json_object_get(task, "sig")), ' '));
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("json");
	TCase *cases = tcase_create("json");

	tcase_add_checked_fixture(cases, setup, teardown);
	tcase_set_timeout(cases, 60);
	tcase_add_loop_test_raise_signal(cases, parser_without_memory_aborts, SIGABRT, 0, 10);
	tcase_add_test(cases, workload_is_the_command);
	tcase_add_test(cases, results);
	tcase_add_test(cases, usage_of_an_ordinary_success_is_short);
	tcase_add_loop_test(cases, usage_never_loses_an_attempt_silently, 0, 20);
	tcase_add_test(cases, invalid_usage_leaves_the_result_readable);
	tcase_add_test(cases, results_of_every_state);
	tcase_add_test(cases, output_tails);
	tcase_add_test(cases, failures_carry_their_task);
	tcase_add_test(cases, records_list_earlier_attempts);
	tcase_add_test(cases, reports);
	tcase_add_test(cases, reports_name_many_classes_that_fail);
	tcase_add_test(cases, bad_reports);
	tcase_add_test(cases, leader_state_in_the_candidate_record);
	tcase_add_test(cases, shares_in_the_candidate_record);
	tcase_add_test(cases, other_records);
	tcase_add_test(cases, requests);
	tcase_add_test(cases, invalid_requests);
	tcase_add_test(cases, classes);
	tcase_add_test(cases, schedules);
	tcase_add_test(cases, dependencies_round_trip);
	tcase_add_test(cases, task_gets_another_time_limit);
	tcase_add_test(cases, queue_configuration_keeps_unknown_members);
	tcase_add_test(cases, times);
	tcase_add_test(cases, good_tasks);
	tcase_add_test(cases, task_retry_options);
	tcase_add_test(cases, retry_policy_round_trips);
	tcase_add_test(cases, class_is_derived_from_the_task);
	tcase_add_test(cases, placement_options_are_normalized);
	tcase_add_test(cases, invalid_placement_options);
	tcase_add_test(cases, bad_tasks);
	tcase_add_test(cases, complete_tasks_round_trip);
	tcase_add_test(cases, batches);
	tcase_add_test(cases, garbage);
	tcase_add_test(cases, changed_bytes);
	tcase_add_test(cases, hook_records);
	tcase_add_test(cases, scan_measures_depth);
	tcase_add_test(cases, scan_finds_only_members);
	tcase_add_test(cases, signing_sees_escaped_names);
	suite_add_tcase(suite, cases);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
