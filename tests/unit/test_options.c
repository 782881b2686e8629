/* SPDX-License-Identifier: Apache-2.0 */
/* Tests command-line parsing: accepted values, precedence, error messages and help. */
#include <check.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/help.h"
#include "base/terminal.h"

static bool flag;
static const char *text;
static int number;
static int64_t time_ms;
static uint64_t bytes;
static struct option_list list;
static enum color_when color;
static char message[1024];

static const struct option_row table[] = {
	{ .letter = 'f', .name = "flag", .kind = OPTION_FLAG, .into = &flag, .help = "a flag" },
	{ .letter = 't',
	    .name = "text",
	    .last_wins = true,
	    .argument = "TEXT",
	    .kind = OPTION_TEXT,
	    .into = &text,
	    .preset = "abc",
	    .env = "TEST_OPTIONS_TEXT",
	    .help = "some text" },
	{ .letter = 'n',
	    .name = "number",
	    .argument = "N",
	    .kind = OPTION_NUMBER,
	    .into = &number,
	    .preset = "5",
	    .max = 9,
	    .help = "0-9" },
	{ .name = "limit",
	    .argument = "TIME",
	    .kind = OPTION_TIME,
	    .into = &time_ms,
	    .preset = "10s",
	    .min = 1000,
	    .max = 60000,
	    .help = "a time, with a description that is long enough to need two lines" },
	{ .letter = 'w',
	    .name = "watch",
	    .argument = "TIME",
	    .bare = "2s",
	    .kind = OPTION_TIME,
	    .into = &time_ms,
	    .help = "again" },
	{ .name = "size", .argument = "SIZE", .kind = OPTION_SIZE, .into = &bytes, .preset = "64K", .help = "a size" },
	{ .letter = 'e', .name = "env", .argument = "NAME", .kind = OPTION_LIST, .into = &list, .help = "a list" },
	{ .letter = 'c', .name = "choose", .argument = "PATTERN", .kind = OPTION_TEXT, .into = &text, .help = "which" },
	{ .name = "color", .argument = "WHEN", .kind = OPTION_COLOR, .into = &color, .preset = "auto", .help = "when" },
	{ .letter = 'h', .name = "help", .kind = OPTION_HELP, .help = "this" },
	{ .name = "version", .kind = OPTION_VERSION, .help = "that" },
	{ 0 },
};

static void
remember(const char *text_of_error)
{
	snprintf(message, sizeof message, "%s", text_of_error);
}

static const struct option_hint hints[] = { { "later l", "say it now" }, { "fl siz", "it has another name" },
	{ "t", "use --limit" }, { 0 } };

static const struct options options = { .program = "test",
	.call = "test",
	.usage = "test [OPTIONS]\ntest --more",
	.about = "tests",
	.manual = "test(1)",
	.version = "1.2.3",
	.tables = { table },
	.hints = hints,
	.on_usage_error = remember };

#define PARSE(...) parse((char *[]){ "test", __VA_ARGS__, NULL })

static int
parse(char **argv)
{
	int argc = 0;

	while (argv[argc])
		argc++;
	flag = false;
	message[0] = '\0';
	option_list_free(&list);
	return options_parse(&options, argc, argv);
}

START_TEST(takes_values)
{
	ck_assert_int_eq(PARSE("x"), 1);
	ck_assert(!flag && !options_given("number"));
	ck_assert_str_eq(text, "abc");
	ck_assert_int_eq(number, 5);
	ck_assert_int_eq(time_ms, 10000);
	ck_assert_uint_eq(bytes, 65536);

	ck_assert_int_eq(PARSE("-ft", "x", "--number=7", "--limit", "30", "-eA", "--env=B=1", "--color=never", "cmd",
			     "-n1"),
	    9);
	ck_assert(flag && options_given("number") && !options_given("size"));
	ck_assert_str_eq(text, "x");
	ck_assert_int_eq(number, 7);
	ck_assert_int_eq(time_ms, 30000);
	ck_assert_int_eq(list.count, 2);
	ck_assert_str_eq(list.items[0], "A");
	ck_assert_str_eq(list.items[1], "B=1");
	ck_assert_int_eq(color, COLOR_NEVER);

	ck_assert_int_eq(PARSE("--number=3", "--", "-f"), 3);
	ck_assert_int_eq(number, 3);
	ck_assert(!flag);
	ck_assert_int_eq(PARSE("-"), 1);
	ck_assert_int_eq(PARSE("--text=20", "--text", "--fla"), 4);
	ck_assert_str_eq(text, "--fla");
}
END_TEST

/*
 * A command's own option overrides a common option of the same name, and one that the hints attribute to another
 * command.
 */
START_TEST(first_definition_of_a_name_wins)
{
	static const char *own, *late;
	static const struct option_row first[] = {
		{ .name = "flag", .argument = "WORD", .kind = OPTION_TEXT, .into = &own, .help = "mine" },
		{ .name = "later", .argument = "WORD", .kind = OPTION_TEXT, .into = &late, .help = "mine, too" },
		{ 0 },
	};
	struct options both = options;

	both.tables[0] = first;
	both.tables[1] = table;
	flag = false;
	ck_assert_int_eq(options_parse(&both, 4, (char *[]){ "test", "--flag=a", "--later=b", "-n3", NULL }), 4);
	ck_assert_str_eq(own, "a");
	ck_assert_str_eq(late, "b");
	ck_assert(!flag && number == 3);
}
END_TEST

/* The next word is taken as the optional argument only if all of it is a valid duration. */
START_TEST(optional_duration_argument)
{
	static const struct {
		char *argument[3];
		int64_t ms;
		int operand;
	} rows[] = {
		{ { "-w", "cmd" }, 2000, 2 },
		{ { "-w5", "cmd" }, 5000, 2 },
		{ { "-w", "5", "cmd" }, 5000, 3 },
		{ { "--watch", "1h30m", "cmd" }, 5400000, 3 },
		{ { "--watch=7", "8" }, 7000, 2 },
		{ { "-w", "00:01:00" }, 60000, 3 },
		{ { "-w", "5x" }, 2000, 2 },
		{ { "-w", "12ab34" }, 2000, 2 },
		{ { "-w", "-f", "3" }, 2000, 3 },
		{ { "-w" }, 2000, 2 },
	};

	for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
		int operand =
		    parse((char *[]){ "test", rows[i].argument[0], rows[i].argument[1], rows[i].argument[2], NULL });

		ck_assert_msg(operand == rows[i].operand && time_ms == rows[i].ms, "row %zu: operand %d, %lld ms", i,
		    operand, (long long)time_ms);
	}
}
END_TEST

START_TEST(environment_ranks_below_the_command_line)
{
	setenv("TEST_OPTIONS_TEXT", "from env", 1);
	PARSE("x");
	ck_assert_str_eq(text, "from env");
	PARSE("-t", "from line");
	ck_assert_str_eq(text, "from line");
	setenv("TEST_OPTIONS_TEXT", "", 1);
	PARSE("x");
	ck_assert_str_eq(text, "abc");
	unsetenv("TEST_OPTIONS_TEXT");
}
END_TEST

START_TEST(rejects_invalid_options)
{
	static const struct {
		const char *argument[3], *message;
	} rows[] = {
		{ { "--bogus" }, "unknown option '--bogus'" },
		{ { "--bogus=5" }, "unknown option '--bogus'" },
		{ { "--numbre=5" }, "unknown option '--numbre' (did you mean '--number'?)" },
		{ { "--sizes", "5" }, "unknown option '--sizes' (did you mean '--size'?)" },
		{ { "--versoin" }, "unknown option '--versoin' (did you mean '--version'?)" },
		{ { "-number", "5" }, "unknown option '-number' (did you mean '--number'?)" },
		{ { "-flag" }, "unknown option '-flag' (did you mean '--flag'?)" },
		{ { "--choose=a", "-cb" }, "option '--choose' may be given only once: --choose=PATTERN" },
		{ { "--later=5" }, "there is no option '--later': say it now" },
		{ { "-l", "5" }, "there is no option '-l': say it now" },
		{ { "--fl" }, "there is no option '--fl': it has another name" },
		{ { "--fl=1" }, "there is no option '--fl': it has another name" },
		{ { "--siz", "5" }, "there is no option '--siz': it has another name" },
		{ { "--siz" }, "there is no option '--siz': it has another name" },
		{ { "--e" }, "unknown option '--e'" },
		{ { "--num=3" }, "unknown option '--num'" },
		{ { "--num", "3" }, "unknown option '--num'" },
		{ { "--numbe", "3" }, "unknown option '--numbe' (did you mean '--number'?)" },
		{ { "--fla" }, "unknown option '--fla' (did you mean '--flag'?)" },
		{ { "--fla=1" }, "unknown option '--fla' (did you mean '--flag'?)" },
		{ { "--watc", "5" }, "unknown option '--watc' (did you mean '--watch'?)" },
		{ { "--hel" }, "unknown option '--hel' (did you mean '--help'?)" },
		{ { "--c" }, "unknown option '--c'" },
		{ { "--=1" }, "unknown option '--'" },
		{ { "-t", "20" }, "'-t 20' would mean '--text=20'; use --limit" },
		{ { "-ft+20" }, "'-t +20' would mean '--text=+20'; use --limit" },
		{ { "-x" }, "unknown option '-x'" },
		{ { "-fx" }, "unknown option '-x'" },
		{ { "-t" }, "option '-t' needs an argument: -t TEXT" },
		{ { "--text" }, "option '--text' needs an argument: --text=TEXT" },
		{ { "--flag=1" }, "option '--flag' takes no argument" },
		{ { "-f", "--flag=1" }, "option '--flag' takes no argument" },
		{ { "-n", "10" }, "option '--number': '10': must be a number from 0 to 9" },
		{ { "-n", "" }, "option '--number': '': must be a number from 0 to 9" },
		{ { "-n", "1x" }, "option '--number': '1x': must be a number from 0 to 9" },
		{ { "-n", " 1" }, "option '--number': ' 1': must be a number from 0 to 9" },
		{ { "-n", "99999999999999999999" },
		    "option '--number': '99999999999999999999': must be a number from 0 to 9" },
		{ { "--limit", "1y" }, "option '--limit': '1y': unknown unit (d, h, m, s, ms)" },
		{ { "--limit=2m" }, "option '--limit': '2m': must be a time from 1s to 1m" },
		{ { "--size=1X" }, "option '--size': '1X': unknown unit (K, M, G, T)" },
		{ { "--color=red" }, "option '--color': 'red': must be auto, always or never" },
		{ { "--size=64" },
		    "option '--size': '64': a unit is missing, such as M or G (a plain number means bytes)" },
		{ { "--bo\x1bgus" }, "unknown option '--bo\\x1bgus'" },
	};

	for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
		char *argv[] = { "test", (char *)rows[i].argument[0], (char *)rows[i].argument[1], NULL };

		ck_assert_int_eq(parse(argv), OPTIONS_USAGE_ERROR);
		ck_assert_str_eq(message, rows[i].message);
	}
}
END_TEST

START_TEST(help_shows_each_option_with_its_default)
{
	char *got;
	size_t size;
	FILE *out = open_memstream(&got, &size);

	help_print_all(&options, out);
	fclose(out);
	ck_assert_str_eq(got,
	    "Usage: test [OPTIONS]\n"
	    "       test --more\n"
	    "Tests.\n"
	    "\n"
	    "Options:\n"
	    "  -f, --flag                a flag\n"
	    "  -t, --text=TEXT           some text (default: $TEST_OPTIONS_TEXT or abc)\n"
	    "  -n, --number=N            0-9 (default: 5)\n"
	    "      --limit=TIME          a time, with a description that is long enough to\n"
	    "                            need two lines (default: 10s)\n"
	    "  -w, --watch[=TIME]        again\n"
	    "      --size=SIZE           a size (default: 64K)\n"
	    "  -e, --env=NAME            a list\n"
	    "  -c, --choose=PATTERN      which\n"
	    "      --color=WHEN          when (default: auto)\n"
	    "  -h, --help                this\n"
	    "      --version             that\n"
	    "\n"
	    "Manual: test(1)\n");
	free(got);
}
END_TEST

START_TEST(short_help_shows_only_the_everyday_options)
{
	struct options brief = options;
	char *got;
	size_t size;
	FILE *out = open_memstream(&got, &size);

	brief.everyday = "Input: number\nOutput: flag";
	brief.examples = "test -f\ntest -n 1";
	help_print(&brief, out);
	fclose(out);
	ck_assert_str_eq(got,
	    "Usage: test [OPTIONS]\n"
	    "Tests.\n"
	    "\n"
	    "Input:\n"
	    "  -n, --number=N            0-9 (default: 5)\n"
	    "Output:\n"
	    "  -f, --flag                a flag\n"
	    "\n"
	    "Examples:\n"
	    "  test -f\n"
	    "  test -n 1\n"
	    "\n"
	    "All options: test --help-all. Manual: test(1)\n");
	free(got);
}
END_TEST

/* Parses the last option of a table with the given number of rows. */
static bool
last_of_many_is_set(int count)
{
	static struct option_row rows[129];
	static char names[128][16];
	static bool flags[128];
	char last[32];

	for (int i = 0; i < count; i++) {
		snprintf(names[i], sizeof names[i], "flag%03d", i);
		rows[i] = (struct option_row){ .name = names[i], .kind = OPTION_FLAG, .into = &flags[i] };
	}
	snprintf(last, sizeof last, "--flag%03d", count - 1);
	options_parse(&(struct options){ .program = "test", .call = "test", .tables = { rows } }, 2,
	    (char *[]){ (char *)"test", last, NULL });
	return flags[count - 1];
}

START_TEST(takes_a_long_table)
{
	ck_assert(last_of_many_is_set(100));
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("options");
	TCase *tcase = tcase_create("all");

	tcase_add_test(tcase, takes_values);
	tcase_add_test(tcase, first_definition_of_a_name_wins);
	tcase_add_test(tcase, optional_duration_argument);
	tcase_add_test(tcase, environment_ranks_below_the_command_line);
	tcase_add_test(tcase, rejects_invalid_options);
	tcase_add_test(tcase, takes_a_long_table);
	tcase_add_test(tcase, help_shows_each_option_with_its_default);
	tcase_add_test(tcase, short_help_shows_only_the_everyday_options);
	suite_add_tcase(suite, tcase);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
