/* SPDX-License-Identifier: Apache-2.0 */
/* The choice of the error line, and the patterns by which failures are grouped. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "core/model/error_line.h"
#include "core/util/utf8.h"

static struct arena arena;

static const char *
line_of(struct outcome outcome, const char *tail)
{
	outcome.tail = tail;
	outcome.tail_len = tail ? strlen(tail) : 0;
	return error_line_find(&arena, &outcome, "alpha");
}

static const struct outcome exited = { .state = STATE_FAILED, .has_exit = true, .exit_code = 2 };

static const char *const outputs[][2] = {
	{ "Traceback (most recent call last):\n  File \"a.py\", line 1, in <module>\n"
	  "    raise error\napp.Stale: x\nbye\n",
	    "app.Stale: x" },
	{ "  File \"a.py\", line 1\n    run()\npsycopg2.errors.UndefinedTable: no t\n"
	  "LINE 1: insert into errors\n   ^\n\n",
	    "psycopg2.errors.UndefinedTable: no t" },
	{ "Exception in thread \"main\" x.Wrapped: a\n\tat x.Main.fail(Main.java:3)\n"
	  "Caused by: java.io.IOException: b\n"
	  "\tat x.Errors.read(Errors.java:9)\n\t... 3 more\n",
	    "Caused by: java.io.IOException: b" },
	{ "psql:a.sql:3: ERROR:  duplicate key\nDETAIL:  Key (id)=(1) is invalid.\nROLLBACK\n",
	    "psql:a.sql:3: ERROR:  duplicate key" },
	{ "sh: 1: convert: not found\ncleaning up\n", "sh: 1: convert: not found" },
	{ "a.c:1:1: error: expected ';'\n    1 | x\nmake: *** [Makefile:2: a] Error 1\n",
	    "a.c:1:1: error: expected ';'" },
	{ "ERROR retrying\ncp: cannot stat 'x'\nWARNING: cleanup failed\n12 files, 0 errors\n", "cp: cannot stat 'x'" },
	{ "panic: index out of range\n\ngoroutine 1 [running]:\nmain.main()\n\t/src/errors.go:5\nexit status 2\n",
	    "panic: index out of range" },
	{ "10%\r20%\r\x1b[1;31mfatal\x1b[0m:\tbad\x07 \r\n", "fatal: bad" },
	{ "step 1\nstep 2\n\n", "step 2" },
	{ " \n\n", "exit code 2 without output" },
	{ NULL, "exit code 2 without output" },
};

START_TEST(picks_the_line_that_a_reader_would)
{
	ck_assert_str_eq(line_of(exited, outputs[_i][0]), outputs[_i][1]);
}
END_TEST

START_TEST(prefers_what_zkq_knows)
{
	static const struct {
		struct outcome outcome;
		const char *line;
	} rows[] = {
		{ { .reason_code = END_TIME_LIMIT, .signal = 15 }, "time limit exceeded" },
		{ { .reason_code = END_RETRIES_EXHAUSTED }, "an error" },
		{ { .reason_code = END_CANNOT_EXECUTE, .reason = "/x: No such file on alpha" }, "/x: No such file" },
		{ { .reason_code = END_SPAWN_FAILED, .reason = "cannot fork on alpha: full" }, "cannot fork: full" },
		{ { .reason_code = END_WORKER_LOST, .reason = "worker alpha is gone" }, "worker lost" },
		{ { .reason = "possibly out of memory" }, "an error" },
		{ { .signal = 11 }, "killed by signal 11" },
		{ { .signal = 6 }, "an error" },
	};

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
		ck_assert_str_eq(line_of(rows[i].outcome, "an error\n"), rows[i].line);
}
END_TEST

START_TEST(any_bytes_give_a_short_printable_line)
{
	char tail[1000], pattern[ERROR_PATTERN_SIZE];
	unsigned seed = 1;

	for (int i = 0; i < 2000; i++) {
		for (size_t k = 0; k < sizeof tail; k++)
			tail[k] = (char)(i % 2 ? rand_r(&seed) : "1 \x1b[/\xc3\xa9."[rand_r(&seed) % 8]);
		const char *line = error_line_find(&arena,
		    &(struct outcome){ .tail = tail, .tail_len = (size_t)i % sizeof tail }, NULL);

		ck_assert(*line && strlen(line) <= ERROR_LINE_MAX && utf8_ok(line, strlen(line)) &&
		    !strchr(line, '\x1b'));
		error_line_pattern(line, pattern);
		ck_assert(utf8_ok(pattern, strlen(pattern)));
	}
}
END_TEST

static const char *const patterns[][2] = {
	{ "/media/a b/x.mov: moov atom not found", "…: moov atom not found" },
	{ "sox: in/Track 1 (live).wav: not a WAV file", "sox: …: not a WAV file" },
	{ "sox: /in/my best song: not a WAV file", "sox: …: not a WAV file" },
	{ "sox: intro.wav: not a WAV file", "sox: …: not a WAV file" },
	{ "not a WAV file: /in/my song.wav", "not a WAV file: …" },
	{ "cannot open 'my song.wav' or \"/in/a b\"", "cannot open '…' or \"…\"" },
	{ "/bin/load cannot connect: socket.timeout", "… cannot connect: socket.timeout" },
	{ "No module named 'numpy'", "No module named 'numpy'" },
	{ "connection to 10.0.0.7:5432 reset after 1.25s", "connection to … reset after …s" },
	{ "relation \"orders_2026_12\" does not exist", "relation \"orders_…_…\" does not exist" },
	{ "job 3f2a9c1e-77aa-4bcd-9e0f-0a1b2c3d4e5f at 0x7ffe failed", "job … at … failed" },
	{ "2026-12-22T08:30:01Z task k3v9q7xa2m4t: I/O error", "… task …: I/O error" },
	{ "a bad face", "a bad face" },
	{ "exit code 3 without output", "exit code 3 without output" },
};

START_TEST(patterns_leave_out_numbers_paths_and_ids)
{
	char pattern[ERROR_PATTERN_SIZE];

	error_line_pattern(patterns[_i][0], pattern);
	ck_assert_str_eq(pattern, patterns[_i][1]);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("error line");
	TCase *tests = tcase_create("all");

	tcase_set_timeout(tests, 60);
	tcase_add_loop_test(tests, picks_the_line_that_a_reader_would, 0, sizeof outputs / sizeof *outputs);
	tcase_add_test(tests, prefers_what_zkq_knows);
	tcase_add_test(tests, any_bytes_give_a_short_printable_line);
	tcase_add_loop_test(tests, patterns_leave_out_numbers_paths_and_ids, 0, sizeof patterns / sizeof *patterns);
	suite_add_tcase(suite, tests);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_ENV);
	const int failed = srunner_ntests_failed(runner);

	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
