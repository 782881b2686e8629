/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the names of runs with values. */
#include "config.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "lib/reader/run_name.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))
#define NAME_LIMIT 128

static struct arena arena;

static const char *
repeat(char character, size_t count)
{
	return memset(arena_alloc(&arena, count + 1), character, count);
}

static const char *
format_name(const char *first, const char *second)
{
	json_auto_t *values = json_pack("{ss ss}", "B", first, "A", second);

	return run_name_format(&arena, "job", values);
}

START_TEST(has_only_plain_words)
{
	ck_assert_str_eq(run_name_format(&arena, "job", NULL), "job");
	ck_assert_str_eq(format_name("Az09_.@+-", ""), "job B=Az09_.@+- A=");
	ck_assert_str_eq(format_name("$(id) X=1", "é日/"), "job B=__id__X_1 A=___");
}
END_TEST

START_TEST(shortens_the_longest_values_only_if_necessary)
{
	const size_t room = NAME_LIMIT - strlen("job B=short A=");

	ck_assert_str_eq(format_name("short", repeat('a', room)),
	    arena_printf(&arena, "job B=short A=%s", repeat('a', room)));
	ck_assert_str_eq(format_name("short", repeat('a', room + 1)),
	    arena_printf(&arena, "job B=short A=%s...", repeat('a', room - 3)));
	ck_assert_str_eq(format_name(repeat('b', 1024), repeat('a', 100)),
	    arena_printf(&arena, "job B=%s... A=%s...", repeat('b', 56), repeat('a', 56)));
}
END_TEST

/* Each parameter needs 12 bytes with a value of 8, which is the shortest form. */
START_TEST(leaves_out_the_last_of_many_values)
{
	json_auto_t *values = json_object();
	const char *expected = "job-name";

	for (int i = 0; i < 10; i++) {
		put_string(values, arena_printf(&arena, "P%d", i), "abcdefghijk");
		expected = arena_printf(&arena, "%s P%d=abcde...", expected, i);
	}
	ck_assert_str_eq(run_name_format(&arena, "job-name", values), expected);
	put_string(values, "Q", "1");
	ck_assert_str_eq(run_name_format(&arena, "job-name", values),
	    arena_printf(&arena, "%.*s ...", NAME_LIMIT - 12, expected));
}
END_TEST

START_TEST(recognizes_the_names_of_runs)
{
	static const char *const rows[][2] = { { "job A=1", "job" }, { "job A= B=2", "job" }, { "job", "job" },
		{ "job two", "job two" }, { "job two A=1", "job two A=1" }, { "jobs A=1", "jobs A=1" },
		{ "job_A=1", "job_A=1" }, { "bob A=1", "bob A=1" } };

	for (size_t i = 0; i < COUNT(rows); i++)
		ck_assert_str_eq(run_name_without_values(rows[i][0], "job"), rows[i][1]);
	ck_assert_str_eq(run_name_without_values("job A=1", NULL), "job A=1");
	ck_assert_ptr_null(run_name_without_values(NULL, "job"));
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("run_name");
	TCase *tcase = tcase_create("all");

	tcase_add_test(tcase, has_only_plain_words);
	tcase_add_test(tcase, shortens_the_longest_values_only_if_necessary);
	tcase_add_test(tcase, leaves_out_the_last_of_many_values);
	tcase_add_test(tcase, recognizes_the_names_of_runs);
	suite_add_tcase(suite, tcase);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
