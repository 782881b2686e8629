/* SPDX-License-Identifier: Apache-2.0 */
/* The output formats of commands: JSON, CSV and tables. */
#include <check.h>
#include <jansson.h>
#include <locale.h>
#include <stdlib.h>
#include <string.h>

#include "base/output.h"
#include "base/table.h"
#include "base/wrap.h"

static char *got;
static size_t got_size;

static FILE *
begin(void)
{
	return open_memstream(&got, &got_size);
}

static void
expect(FILE *out, const char *expected)
{
	fclose(out);
	ck_assert_str_eq(got, expected);
	free(got);
}

START_TEST(json_escapes_control_and_bidi_characters)
{
	json_t *json = json_pack("{ss ss ss ss#}", "esc\xe2\x80\xae", "\x1b[2J\x7f\xc2\x9b\xe2\x80\xae", "tag",
	    "\xf3\xa0\x81\x81", "fine", "Grüße 世界", "nul", "a\0b", 3);
	FILE *out = begin();

	output_json(out, json);
	expect(out,
	    "{\"esc\\u202e\":\"\\u001B[2J\\u007f\\u009b\\u202e\",\"tag\":\"\\udb40\\udc41\",\"fine\":\"Grüße 世界\","
	    "\"nul\":\"a\\u0000b\"}");
	json_decref(json);
}
END_TEST

START_TEST(quotes_csv)
{
	FILE *out = tmpfile();
	char back[64] = "";

	output_csv(out, "plain", 5);
	putc(',', out);
	output_csv(out, "a,b", 3);
	putc(',', out);
	output_csv(out, "say \"x\"\n", 8);
	rewind(out);
	size_t n = fread(back, 1, sizeof back - 1, out);
	back[n] = '\0';
	ck_assert_str_eq(back, "plain,\"a,b\",\"say \"\"x\"\"\n\"");
	fclose(out);
}
END_TEST

START_TEST(aligns_tables)
{
	static const struct table_column columns[] = { { .title = "ID" }, { .title = "N", .right = true },
		{ .title = "NAME", .max = 6 }, { .title = "WHY" } };
	struct table *table = table_new(columns, 4);
	FILE *out = begin();

	table_row(table, (const char *[]){ "default.1.x", "5", "a long name", NULL });
	table_row(table, (const char *[]){ "世界", "1000", "a\nb", "a reason that is long" });
	table_color(table, 3, 31);
	table_print(table, out, true, false, 40);
	expect(out,
	    "ID              N  NAME    WHY\n"
	    "default.1.x     5  a lon…  -\n"
	    "世界         1000  a\\x0ab  \n"
	    "    a reason that is long\n");
	table_free(table);
}
END_TEST

/*
 * The reason column matters most. On a narrow terminal, other columns are dropped or shortened unless the user chose
 * them.
 */
START_TEST(makes_room_for_the_last_column)
{
	static const struct table_column columns[] = { { .title = "ID", .least = 5, .whole = true, .field = "id" },
		{ .title = "NAME", .least = 4, .field = "name" }, { .title = "QUEUE", .drop = 1, .field = "queue" },
		{ .title = "TRY", .right = true, .drop = 2, .field = "try" }, { .title = "WHY", .field = "why" } };
	struct table *table = table_new(columns, 5);
	const char *wrong;
	int len;

	table_row(table, (const char *[]){ "q.1.x", "frame-17", "q", "5", "a reason that takes 29 columns" });
	FILE *out = begin();
	table_print(table, out, true, false, 60);
	expect(out,
	    "ID     NAME      QUEUE  TRY  WHY\n"
	    "q.1.x  frame-17  q        5  a reason that takes 29 columns\n");
	out = begin();
	table_print(table, out, true, false, 50);
	expect(out,
	    "ID     NAME      WHY\n"
	    "q.1.x  frame-17  a reason that takes 29 columns\n");
	out = begin();
	table_print(table, out, true, false, 44);
	expect(out,
	    "ID     NAME   WHY\n"
	    "q.1.x  fram…  a reason that takes 29 columns\n");
	table_free(table);
	table = table_new(columns, 5);
	ck_assert(table_choose(table, "id,queue,why", &wrong, &len));
	table_truncate_rows(table);
	table_row(table, (const char *[]){ "q.1.x", "frame-17", "q", "5", "a reason that takes 29 columns" });
	out = begin();
	table_print(table, out, false, false, 30);
	expect(out, "q.1.x  q      a reason that …\n");
	/* One long id costs its own line alone. */
	table_row(table, (const char *[]){ "long.1.x", "frame-18", "q", "1", "a reason that takes 29 columns" });
	out = begin();
	table_print(table, out, false, false, 30);
	expect(out,
	    "q.1.x  q      a reason that …\n"
	    "long.1.x  q      a reason …\n");
	table_free(table);
}
END_TEST

START_TEST(wraps_between_words)
{
	static const char *const cases[][2] = {
		{ "\x1b[31mcolors\x1b[0m have no width here", "\x1b[31mcolors\x1b[0m have no width\n    here" },
		{ "世界世界世界世界 wide", "世界世界世界世界\n    wide" },
		{ "see /a/rather/long/path", "see\n /a/rather/long/path" },
		{ "to stop: zkq cancel -n x", "to stop:\n    zkq cancel -n x" },
	};

	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		FILE *out = begin();

		wrap_write(out, cases[i][0], 0, 4, 20);
		expect(out, cases[i][1]);
	}
}
END_TEST

int
main(void)
{
	if (!setlocale(LC_CTYPE, "C.UTF-8"))
		return 77;
	Suite *suite = suite_create("print");
	TCase *tcase = tcase_create("all");

	tcase_add_test(tcase, json_escapes_control_and_bidi_characters);
	tcase_add_test(tcase, quotes_csv);
	tcase_add_test(tcase, aligns_tables);
	tcase_add_test(tcase, makes_room_for_the_last_column);
	tcase_add_test(tcase, wraps_between_words);
	suite_add_tcase(suite, tcase);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
