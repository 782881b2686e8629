/* SPDX-License-Identifier: Apache-2.0 */
/* Secrets: the configured list, the files, and masking. Also the task fields secrets and image. */
#include "config.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "codec/json.h"
#include "workerd/common/secrets.h"

#define COUNT(array) ((int)(sizeof array / sizeof *array))

static struct arena arena;
static struct secrets *secrets;

static void
teardown(void)
{
	secrets_free(secrets);
	secrets = NULL;
	arena_free(&arena);
}

/* Reads the secret A from a file with these contents, and returns the error or NULL. */
static const char *
load(const char *contents, size_t len)
{
	char path[] = "/tmp/zkq-secret-XXXXXX";
	const int fd = mkstemp(path);

	ck_assert_int_eq(write(fd, contents, len), len);
	close(fd);
	secrets_free(secrets);
	secrets = secrets_select(arena_printf(&arena, "B=/missing, A=%s", path), (const char *[]){ "A", NULL });
	const char *error = secrets_read(secrets);
	unlink(path);
	return error;
}

START_TEST(checks_lists)
{
	static const char *const bad[] = { "", "A", "A=", "A=relative", "=/a", "A=/a,", "A=/a,A=/b", "1A=/a", "a-b=/a",
		"ZKQ_ID=/a", "A2345678901234567890123456789012345678901234567890123456789012345=/a" };

	ck_assert_ptr_null(secrets_check("A=/a, b_2=/b=c"));
	for (int i = 0; i < COUNT(bad); i++)
		ck_assert_msg(secrets_check(bad[i]), "%s", bad[i]);
}
END_TEST

START_TEST(selects_only_listed_names)
{
	static const char *const names[] = { "", "D", "DB2", "db", "DB=", "/a", "../a", "DB=/a,X" };

	ck_assert_ptr_null(secrets_select(NULL, (const char *[]){ "DB", NULL }));
	for (int i = 0; i < COUNT(names); i++)
		ck_assert_ptr_null(secrets_select("DB=/a,X=/b", (const char *[]){ "X", names[i], NULL }));
}
END_TEST

START_TEST(reads_files)
{
	const size_t max = 64 * 1024;
	char *large = memset(arena_alloc(&arena, max + 1), 'x', max + 1);

	ck_assert_ptr_null(load(" a\nb \r\n\n", 8));
	ck_assert_str_eq(secrets_variables(secrets)[0], "A= a\nb ");
	ck_assert_ptr_null(secrets_variables(secrets)[1]);
	ck_assert_ptr_null(load("\xef\xbb\xbfx\r\ny\r\n", 9));
	ck_assert_str_eq(secrets_variables(secrets)[0], "A=x\r\ny");
	ck_assert_ptr_nonnull(strstr(load("\xef\xbb\xbf\r\n", 5), "empty"));
	ck_assert_ptr_nonnull(strstr(load("\xff\xfex\0", 4), "UTF-16"));
	ck_assert_ptr_null(load(large, max));
	ck_assert_ptr_nonnull(strstr(load(large, max + 1), "larger than 64 KiB"));
	ck_assert_ptr_nonnull(strstr(load("a\0b", 3), "NUL"));
	ck_assert_ptr_nonnull(strstr(load("\n", 1), "empty"));
}
END_TEST

static const struct {
	const char *value, *text, *masked;
} masks[] = {
	{ "hunter2", "is hunter2.", "is *******." },
	{ "hunter2", "hunter3 hunter", "hunter3 hunter" },
	{ "it's$ok", "+ login 'it'\\''s$ok'", "+ login '**'\\''****'" },
	{ "a\"b\\c", "{\"p\":\"a\\\"b\\\\c\"}", "{\"p\":\"*\\\"*\\\\*\"}" },
	{ "0123456789abcdef", "89abcdef and 0123456", "******** and 0123456" },
	{ "first-line\nsecond", "first-line second", "********** ******" },
	{ "'", "it's", "it's" },
};

START_TEST(masks_values)
{
	char *text = arena_string(&arena, masks[_i].text);

	ck_assert_ptr_null(load(masks[_i].value, strlen(masks[_i].value)));
	secrets_mask(secrets, text, strlen(text));
	ck_assert_str_eq(text, masks[_i].masked);
}
END_TEST

/* Returns the class of a task with these fields, or NULL if the task is invalid. */
static const char *
class_of(const char *fields)
{
	const char *text = arena_printf(&arena, "{\"argv\":[\"x\"],%s}", fields), *why;
	struct task_spec spec;

	return task_decode(&arena, text, strlen(text), &spec, &why) ? class_text_of(&arena, &spec) : NULL;
}

START_TEST(task_fields)
{
	static const char *const bad[] = { "\"secrets\":\"A\"", "\"secrets\":[1]", "\"secrets\":[\"\"]",
		"\"secrets\":[\"../a\"]", "\"secrets\":[\"A,image\"]", "\"secrets\":[\"ZKQ_ID\"]", "\"image\":\"\"",
		"\"image\":\"--privileged\"", "\"image\":\"a b\"", "\"image\":\"$(id)\"", "\"image\":\"a\\n\"" };
	const char *most = "\"image\":\"a\",\"secrets\":[";

	for (int i = 0; i < COUNT(bad); i++)
		ck_assert_msg(!class_of(bad[i]), "%s", bad[i]);
	ck_assert_ptr_nonnull(
	    strstr(class_of("\"image\":\"r.example:5000/a@sha256:0f\",\"secrets\":[\"B\",\"A\",\"B\"]"),
		"\"features\":\"image,secret:A,secret:B\""));
	ck_assert_str_eq(class_of("\"image\":\"a\""), class_of("\"image\":\"/b.sif\""));
	for (int i = 0; i < SECRETS_MAX; i++)
		most = arena_printf(&arena, "%s%s\"S%0*d\"", most, i ? "," : "", SECRET_NAME_MAX - 1, i);
	ck_assert_ptr_nonnull(strstr(class_of(arena_printf(&arena, "%s]", most)), "0015\""));
	ck_assert_ptr_null(class_of(arena_printf(&arena, "%s,\"X\"]", most)));
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("secrets");
	TCase *tcase = tcase_create("secrets");
	SRunner *runner = srunner_create(suite);

	tcase_add_checked_fixture(tcase, NULL, teardown);
	tcase_add_test(tcase, checks_lists);
	tcase_add_test(tcase, selects_only_listed_names);
	tcase_add_test(tcase, reads_files);
	tcase_add_loop_test(tcase, masks_values, 0, COUNT(masks));
	tcase_add_test(tcase, task_fields);
	suite_add_tcase(suite, tcase);
	srunner_run_all(runner, CK_ENV);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
