/* SPDX-License-Identifier: Apache-2.0 */
/* Tests label expressions: evaluation, the canonical form, and errors with their positions. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/placement/where.h"

static const struct rec_worker worker = {
	.slots = 8,
	.version = "0.10.2",
	.process = { .host = "h1" },
	.resources = { .list = { { "gpu", 2 * UNIT }, { MEMORY, 32LL << 30 } }, .count = 2 },
	.labels = { .list = { { "zone", "eu" }, { "ssd", "" }, { "os", "debian12" }, { "owner", "A. Ng & sons" },
			{ "host", "lies" }, { "price", "1.50" } },
	    .count = 6 },
};

static bool
holds(const char *text)
{
	struct where where;
	struct labels labels;
	const char *why;
	int at;

	ck_assert_msg(where_parse(text, &where, &why, &at), "%s: byte %d: %s", text, at, why);
	labels_of("w1", &worker, &labels);
	return where_holds(&where, &labels);
}

START_TEST(test_evaluation)
{
	static const char *const right[] = {
		"",
		" ",
		"zone==eu",
		"ssd",
		"zone==eu && ssd && cores>=8",
		"cores==8.0",
		"cores<10",
		"mem>=16G",
		"mem==32GiB",
		"size>1m||ssd",
		"worker==w1",
		"host==h1",
		"host!=lies",
		"zone!=us",
		"!gpu",
		"!(gpu==1)",
		"ssd==''",
		"owner=='A. Ng & sons'",
		"price==1.50",
		"price!=1.5",
		"price<2",
		"mem>=1.5G",
		"cores>7.5",
		"os>debian9",
		"os<debian100",
		"version>=0.9.9",
		"version<0.10.10",
		"version>'0.10'",
		"us || zone==eu && ssd",
		"!!ssd",
		"(us || zone==eu) && !(us && ssd)",
		"cores>-1",
		"zone>=eu&&zone<=eu",
		"os!=debian012",
	};
	static const char *const not [] = {
		"zone==us",
		"gpu",
		"gpu==2",
		"gpu!=2",
		"gpu<5",
		"!ssd",
		"cores>8",
		"mem<32G",
		"zone==EU",
		"zone!=eu",
		"ssd && us",
		"zone==eu && (us || gpu)",
		"!us && !ssd",
		"ssd==1",
		"us && zone==eu || us",
	};

	for (size_t i = 0; i < sizeof right / sizeof *right; i++)
		ck_assert_msg(holds(right[i]), "%s", right[i]);
	for (size_t i = 0; i < sizeof not / sizeof *not ; i++)
		ck_assert_msg(!holds(not [i]), "%s", not [i]);
}
END_TEST

/* Evaluates the stored form of the expression. */
static bool
selects(const char *has, const char *comparison, const char *wanted)
{
	struct labels labels = { .list = { { "v", "" } }, .count = 1 };
	char text[WHERE_MAX + 1];
	struct where where;
	const char *why;
	int at;

	strcpy(labels.list[0].value, has);
	snprintf(text, sizeof text, "v%s'%s'", comparison, wanted);
	ck_assert(where_parse(text, &where, &why, &at) && where_format(&where, text));
	ck_assert(where_parse(text, &where, &why, &at));
	return where_holds(&where, &labels);
}

START_TEST(test_versions)
{
	static const char *const ascending[] = { "3", "3.1", "3.8", "3.9.18", "3.10", "3.10.1", "3.12", "3.80",
		"10.0" };
	const int count = sizeof ascending / sizeof *ascending;

	for (int i = 0; i < count; i++)
		for (int j = 0; j < count; j++) {
			ck_assert_int_eq(selects(ascending[i], "==", ascending[j]), i == j);
			ck_assert_int_eq(selects(ascending[i], "!=", ascending[j]), i != j);
			ck_assert_int_eq(selects(ascending[i], ">=", ascending[j]), i >= j);
			ck_assert_int_eq(selects(ascending[i], "<=", ascending[j]), i <= j);
		}
	ck_assert(selects("12", ">=", "12.0") && selects("3.10.0", "<=", "3.10") && selects("1.5G", "==", "1536M"));
}
END_TEST

START_TEST(test_canonical_form)
{
	static const char *const pairs[][2] = {
		{ "", "" },
		{ "  zone  ==  eu  ", "zone==eu" },
		{ "zone=='eu'&&(ssd&&(cores>=8))", "zone==eu && ssd && cores>=8" },
		{ "(a||b)||c&&(d||e)", "a || b || c && (d || e)" },
		{ "a>=\"3.10\"&&b=='3.10'&&c==\"it's\"", "a>='3.10' && b==3.10 && c==\"it's\"" },
		{ "!!a", "a" },
		{ "!(!a)", "a" },
		{ "!(a==1)||!(a)", "!(a==1) || !a" },
		{ "! ! !(a&&b)", "!(a && b)" },
		{ "a=='x y'&&b==''", "a=='x y' && b==''" },
		{ "a==\xc3\xbc", "a==\xc3\xbc" },
	};
	struct where where;
	char text[WHERE_MAX + 1];
	const char *why;
	int at;

	for (size_t i = 0; i < sizeof pairs / sizeof *pairs; i++) {
		ck_assert(where_parse(pairs[i][0], &where, &why, &at));
		ck_assert(where_format(&where, text));
		ck_assert_str_eq(text, pairs[i][1]);
	}
}
END_TEST

/* The expression fits as written, but not with the spaces of its canonical form. */
START_TEST(test_canonical_form_too_long)
{
	struct where where;
	char text[WHERE_MAX + 1], spelled[WHERE_MAX + 1];
	const char *why;
	int at;

	memset(text, 'a', WHERE_MAX);
	text[WHERE_MAX] = '\0';
	for (int i = 30; i < WHERE_MAX - 2; i += 32)
		memcpy(text + i, "&&", 2);
	ck_assert_msg(where_parse(text, &where, &why, &at), "%s", why);
	ck_assert(!where_format(&where, spelled));
}
END_TEST

START_TEST(test_syntax_errors)
{
	static const struct {
		const char *text;
		int at;
		const char *why;
	} wrongs[] = {
		{ "zone=eu", 4, "use == to test for equality" },
		{ "python>= 3.10", 9, where_ambiguous },
		{ "ssd && price<1.5", 13, where_ambiguous },
		{ "a & b", 2, "use && instead of &" },
		{ "a | b", 2, "use || instead of |" },
		{ "a b", 2, "expected && or ||" },
		{ "a)", 1, "unmatched closing parenthesis" },
		{ "(a", 2, "expected &&, || or a closing parenthesis" },
		{ "a &&", 4, "expected a label name (lowercase letters, digits and _)" },
		{ "Zone==eu", 0, "expected a label name (lowercase letters, digits and _)" },
		{ "8<=cores", 0, "expected a label name (lowercase letters, digits and _)" },
		{ "()", 1, "expected a label name (lowercase letters, digits and _)" },
		{ "a==", 3, "expected a value: a word, a number, or text in 'quotes'" },
		{ "a=='eu", 3, "the closing quote is missing" },
		{ "a=='e\nu'", 3, "control character in quoted text" },
		{ "mem>=16g", 5, "cores and mem require a number, such as 8 or 16G (K, M, G, T, P)" },
		{ "ssd && cores>=8x", 14, "cores and mem require a number, such as 8 or 16G (K, M, G, T, P)" },
		{ "cores==abc", 7, "cores and mem require a number, such as 8 or 16G (K, M, G, T, P)" },
		{ "a12345678901234567890123456789012", 0, "the label name is too long" },
		{ "a==1234567890123456789012345678901234567890123456789012345678901234x", 3, "the value is too long" },
	};
	struct where where;
	const char *why;
	int at;

	for (size_t i = 0; i < sizeof wrongs / sizeof *wrongs; i++) {
		ck_assert(!where_parse(wrongs[i].text, &where, &why, &at));
		ck_assert_str_eq(why, wrongs[i].why);
		ck_assert_msg(at == wrongs[i].at, "%s: %d", wrongs[i].text, at);
	}
}
END_TEST

START_TEST(test_size_limits)
{
	char text[WHERE_MAX + 2];
	struct where where;
	const char *why;
	int at;

	memset(text, ' ', WHERE_MAX + 1);
	text[WHERE_MAX + 1] = '\0';
	ck_assert(!where_parse(text, &where, &why, &at));
	ck_assert_str_eq(why, "longer than 256 bytes");
	memset(text, '(', WHERE_MAX);
	text[WHERE_MAX] = '\0';
	ck_assert(!where_parse(text, &where, &why, &at));
	for (int terms = 31; terms <= 33; terms += 2) { /* marks and operators between them */
		text[0] = '\0';
		for (int i = 0; i < terms; i += 2)
			strcat(text, i ? "||a" : "a");
		ck_assert_int_eq(where_parse(text, &where, &why, &at), terms <= WHERE_TERMS_MAX);
	}
	ck_assert_str_eq(why, "more than 32 comparisons and operators");
}
END_TEST

START_TEST(test_labels)
{
	static struct rec_worker full;
	struct labels labels;

	labels_of("w1", &worker, &labels);
	ck_assert_int_eq(labels.count, 10);
	ck_assert_str_eq(label_value(&labels, "mem"), "34359738368");
	ck_assert_str_eq(label_value(&labels, "ssd"), "");
	ck_assert_ptr_null(label_value(&labels, "gpu"));
	/* All that may be configured, and all that every worker has. */
	full = worker;
	full.labels.count = LABELS_MAX;
	for (int i = 0; i < LABELS_MAX; i++)
		full.labels.list[i] = (struct label){ { 'l', (char)('a' + i / 10), (char)('0' + i % 10) }, "x" };
	labels_of("w1", &full, &labels);
	ck_assert_int_eq(labels.count, LABELS_MAX + LABELS_BUILTIN);
	ck_assert_str_eq(label_value(&labels, "ld1"), "x");
	/* What is not known is not there. */
	full = (struct rec_worker){ .slots = 1 };
	labels_of("w1", &full, &labels);
	ck_assert_int_eq(labels.count, 2);
	full.process.host = "m1:4026532245";
	labels_of("w1", &full, &labels);
	ck_assert_str_eq(label_value(&labels, "host"), "m1");
}
END_TEST

START_TEST(test_pinned)
{
	static const struct {
		const char *text;
		bool pinned;
	} rows[] = { { "", false }, { "worker==w1", true }, { "ssd && host==h1", true },
		{ "worker==w1 || host==h2", true }, { "worker==w1 || ssd", false }, { "worker!=w1", false },
		{ "!(worker==w1)", false }, { "zone==eu", false } };
	struct where where;
	const char *why;
	int at;

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		ck_assert(where_parse(rows[i].text, &where, &why, &at));
		ck_assert_msg(where_is_pinned(&where) == rows[i].pinned, "%s", rows[i].text);
	}
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("where");
	TCase *tcase = tcase_create("where");

	tcase_add_test(tcase, test_evaluation);
	tcase_add_test(tcase, test_versions);
	tcase_add_test(tcase, test_canonical_form);
	tcase_add_test(tcase, test_canonical_form_too_long);
	tcase_add_test(tcase, test_syntax_errors);
	tcase_add_test(tcase, test_size_limits);
	tcase_add_test(tcase, test_labels);
	tcase_add_test(tcase, test_pinned);
	suite_add_tcase(suite, tcase);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_ENV);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
