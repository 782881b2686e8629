/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the patterns of parameters. The reference for random patterns is regexec() of the C library. */
#include "config.h"

#include <check.h>
#include <ctype.h>
#include <regex.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/pattern.h"
#include "base/words.h"
#include "core/util/rng.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))
#define PICK(rng, array) (array)[rng_next(rng) % COUNT(array)]
#define PATTERNS 3000
#define VALUES_PER_PATTERN 40
#define TEXT_SIZE 256

/* The same notation as a pattern, and as an extended regular expression. */
struct notation {
	const char *ours, *posix;
};

static void
make_pattern(struct rng *rng, char ours[TEXT_SIZE], char posix[TEXT_SIZE])
{
	static const struct notation atoms[] = { { "a", "a" }, { "b", "b" }, { ".", "." }, { "\\.", "\\." },
		{ "\\$", "\\$" }, { "-", "-" }, { "\\d", "[0-9]" }, { "\\w", "[A-Za-z0-9_]" }, { "\\s", " " },
		{ "[ab]", "[ab]" }, { "[^a]", "[^a]" }, { "[a-b1]", "[a-b1]" }, { "[\\d.-]", "[0-9.-]" },
		{ "[^\\w\\s]", "[^A-Za-z0-9_ ]" }, { "[-a]", "[-a]" }, { "[\\]$]", "[]$]" }, { "[a^]", "[a^]" } };
	static const char *const counts[] = { "", "", "", "?", "*", "+", "{2}", "{0}", "{0,2}", "{1,3}", "{2,}" };

	strcpy(ours, rng_next(rng) % 4 ? "" : "^");
	strcpy(posix, "^");
	for (uint64_t terms = 1 + rng_next(rng) % 4; terms > 0; terms--) {
		const struct notation atom = PICK(rng, atoms);
		const char *count = PICK(rng, counts);

		append_format(ours, TEXT_SIZE, "", "%s%s", atom.ours, count);
		append_format(posix, TEXT_SIZE, "", "%s%s", atom.posix, count);
	}
	strcat(ours, rng_next(rng) % 4 ? "" : "$");
	strcat(posix, "$");
}

START_TEST(agrees_with_regexec)
{
	static const char characters[] = { 'a', 'a', 'a', 'b', '1', '_', '.', '-', ' ', '$', ']' };
	char ours[TEXT_SIZE], posix[TEXT_SIZE];
	struct rng rng;
	int matches = 0;

	rng_seed(&rng, 1);
	for (int i = 0; i < PATTERNS; i++) {
		regex_t reference;

		make_pattern(&rng, ours, posix);
		if (pattern_check(ours) || regcomp(&reference, posix, REG_EXTENDED | REG_NOSUB) != 0)
			ck_abort_msg("%s or %s is refused", ours, posix);
		for (int j = 0; j < VALUES_PER_PATTERN; j++) {
			char value[8] = "";

			for (size_t len = rng_next(&rng) % 6; len > 0; len--)
				value[len - 1] = PICK(&rng, characters);

			const bool expected = regexec(&reference, value, 0, NULL, 0) == 0;

			if (pattern_matches(ours, value) != expected)
				ck_abort_msg("%s and '%s': expected %d", ours, value, expected);
			for (const char *character = value; expected && *character; character++)
				if (!pattern_accepts_character(ours, *character))
					ck_abort_msg("%s matches '%s', but denies %c", ours, value, *character);
			matches += expected;
		}
		regfree(&reference);
	}
	ck_assert_int_gt(matches, PATTERNS);
}
END_TEST

START_TEST(classes_agree_with_ctype)
{
	for (int character = 1; character < 128; character++) {
		const char value[] = { (char)character, '\0' };

		ck_assert_msg(pattern_matches("\\d", value) == (isdigit(character) != 0), "\\d and %d", character);
		ck_assert_msg(pattern_matches("\\s", value) == (isspace(character) != 0), "\\s and %d", character);
		ck_assert_msg(pattern_matches("\\w", value) == (isalnum(character) || character == '_'), "\\w and %d",
		    character);
	}
}
END_TEST

START_TEST(counts_characters_and_not_bytes)
{
	ck_assert(pattern_matches(".{3}", "äöü"));
	ck_assert(pattern_matches("[a-zäöü]+é?", "grüné"));
	ck_assert(pattern_matches("[^/]", "日"));
	ck_assert(!pattern_matches("[ä]", "ö"));
	ck_assert(!pattern_matches("\\w", "ä"));
	ck_assert(!pattern_matches(".*", "\xc3"));
}
END_TEST

START_TEST(names_each_mistake)
{
	static const char *const rows[][2] = { { "(a|b)", "choices" }, { "a|b", "check the value in the script" },
		{ "((a{255}){255}){255}", "groups" }, { "*a", "must follow" }, { "a+?", "must follow" },
		{ "a^", "at the beginning" }, { "a$b", "at the end" }, { "[a", "closing" }, { "[a-", "range" },
		{ "[]", "empty" }, { "[^]", "empty" }, { "[z-a]", "reversed" }, { "[a-\\d]", "backslash" },
		{ "[[:alpha:]]", "classes" }, { "\\b", "backslash" }, { "a\\", "backslash" }, { "a{", "braces" },
		{ "a{3", "braces" }, { "a{,3}", "braces" }, { "a{3,2}", "braces" }, { "a{1025}", "1024" },
		{ "a{99999999999999999999999}", "1024" }, { "", "empty" }, { "^$", "empty" }, { "a\tb", "control" },
		{ "\xff", "control" } };

	for (size_t i = 0; i < COUNT(rows); i++) {
		const char *why = pattern_check(rows[i][0]);

		ck_assert_msg(why && strstr(why, rows[i][1]), "%s: %s", rows[i][0], why ? why : "accepted");
	}
}
END_TEST

START_TEST(finds_the_characters_of_a_pattern)
{
	ck_assert(pattern_accepts_character("\\d+[ -~]?", ';'));
	ck_assert(!pattern_accepts_character("^\\w+$", '$'));
	ck_assert(!pattern_accepts_character("[^;]+", ';'));
	ck_assert(!pattern_accepts_character("a;{0}", ';'));
}
END_TEST

/* A matcher that backtracks would not finish the first of these. */
START_TEST(handles_the_largest_input)
{
	char pattern[PATTERN_BYTES_MAX + 2] = "", value[PATTERN_VALUE_BYTES_MAX + 2] = "";

	memset(value, 'a', PATTERN_VALUE_BYTES_MAX);
	while (strlen(pattern) < PATTERN_BYTES_MAX - 2)
		strcat(pattern, ".*");
	ck_assert(!pattern_matches(strcat(pattern, "b"), value));

	for (size_t i = 0; i < PATTERN_BYTES_MAX; i += 2)
		memcpy(pattern + i, "\\w", 2);
	ck_assert_ptr_null(pattern_check(pattern));
	memset(pattern, 'a', PATTERN_BYTES_MAX);
	ck_assert(pattern_matches(pattern, pattern));
	ck_assert_ptr_nonnull(pattern_check(strcat(pattern, "a")));

	ck_assert(pattern_matches("a{1024}", value));
	ck_assert(!pattern_matches("a*a*", strcat(value, "a")));
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("pattern");
	TCase *tcase = tcase_create("all");

	tcase_set_timeout(tcase, 120);
	tcase_add_test(tcase, agrees_with_regexec);
	tcase_add_test(tcase, classes_agree_with_ctype);
	tcase_add_test(tcase, counts_characters_and_not_bytes);
	tcase_add_test(tcase, names_each_mistake);
	tcase_add_test(tcase, finds_the_characters_of_a_pattern);
	tcase_add_test(tcase, handles_the_largest_input);
	suite_add_tcase(suite, tcase);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
