/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests the audit on hand-written histories, each of which states its expected verdict, and on mutants of valid ones.
 */
#include "config.h"

#include <check.h>
#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "core/util/alloc.h"
#include "tests/audit/checker/compare.h"
#include "tests/audit/checker/finding.h"
#include "tests/audit/mutants.h"
#include "tests/audit/script.h"

#define FILES_MAX 256

static char *
folder(const char *name)
{
	const char *top = getenv("top_srcdir");

	return xasprintf("%s/tests/audit/%s", top ? top : ".", name);
}

static int
by_name(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

/* Paths of the files of a folder, sorted. */
static int
files_of(const char *name, char **paths)
{
	char *path = folder(name);
	DIR *dir = opendir(path);
	struct dirent *entry;
	int count = 0;

	ck_assert_msg(dir, "%s is missing", path);
	while ((entry = readdir(dir)) && count < FILES_MAX)
		if (entry->d_name[0] != '.')
			paths[count++] = xasprintf("%s/%s", path, entry->d_name);
	closedir(dir);
	free(path);
	qsort(paths, (size_t)count, sizeof *paths, by_name);
	return count;
}

static void
show(const struct audit *audit)
{
	for (const struct finding *finding = audit->findings; finding < audit->findings + audit->finding_count;
	     finding++)
		fprintf(stderr, "  %d %s 0x%llx %s\n", finding->blame, finding->rule, (unsigned long long)finding->zxid,
		    finding->text);
}

/* Whether it is judged as it says. */
static bool
judged(const struct script *script, const char *path)
{
	struct audit *audit = script_judge(script);
	const char *verdict = audit_verdict_word(audit_verdict(audit));
	bool good = strcmp(verdict, script->verdict) == 0;

	for (int i = 0; i < script->expect_count; i++)
		if (!script_found(audit, script->expects[i].rule, script->expects[i].words)) {
			fprintf(stderr, "%s: no finding of %s with '%s'\n", path, script->expects[i].rule,
			    script->expects[i].words);
			good = false;
		}
	if (!good) {
		fprintf(stderr, "%s: judged %s, wanted %s\n", path, verdict, script->verdict);
		show(audit);
	}
	audit_free(audit);
	return good;
}

START_TEST(test_scripts_give_expected_verdicts)
{
	static const char *const rules[] = { "I1", "I2", "I3", "I4", "I5", "I6", "I7", "I8", "I9", "I10", "I11", "I12",
		"I13", "I14", "I15", "I16", "I17", "I18", "I19", "I20", "I21", "I26", "J1", "J2", "J3", "J4", "J5",
		"J6", "A1", "server" };
	const int rule_count = sizeof rules / sizeof rules[0];
	char *paths[FILES_MAX];
	int count = files_of("bad", paths), bad = 0;
	bool seen[sizeof rules / sizeof rules[0]] = { false };

	for (int i = 0; i < count; i++) {
		struct script *script = script_read(paths[i]);

		bad += !judged(script, paths[i]);
		for (int j = 0; j < rule_count; j++)
			for (int k = 0; k < script->expect_count; k++)
				seen[j] |= strcmp(rules[j], script->expects[k].rule) == 0;
		script_free(script);
		free(paths[i]);
	}
	for (int j = 0; j < rule_count; j++)
		if (!seen[j]) {
			fprintf(stderr, "no history breaks %s\n", rules[j]);
			bad++;
		}
	ck_assert_int_eq(bad, 0);
}
END_TEST

START_TEST(test_valid_scripts)
{
	char *paths[FILES_MAX];
	int count = files_of("good", paths), bad = 0;

	ck_assert_int_gt(count, 0);
	for (int i = 0; i < count; i++) {
		struct script *script = script_read(paths[i]);

		bad += !judged(script, paths[i]);
		script_free(script);
		free(paths[i]);
	}
	ck_assert_int_eq(bad, 0);
}
END_TEST

/* Returns true if a log with this many idempotency keys below one znode violates the limit on children. */
static bool
has_too_many_children(int count)
{
	char path[] = "/tmp/zkq-audit-XXXXXX";
	FILE *file = fdopen(mkstemp(path), "w");

	ck_assert_ptr_nonnull(file);
	fputs("let K=/zkq/queues/default/keys\n"
	      "by 0x100\n\topen 2000\n"
	      "by 0x100\n\tcreate /zkq\n\tcreate /zkq/queues\n\tcreate /zkq/queues/default\n"
	      "\tcreate $K\n\tcreate $K/00\n",
	    file);
	for (int i = 1; i <= count; i++)
		fprintf(file, "by 0x100\n\tcreate $K/00/%016x\n", i);
	ck_assert_int_eq(fclose(file), 0);
	struct script *script = script_read(path);
	unlink(path);
	struct audit *audit = script_judge(script);
	const bool found = script_found(audit, "I20", "keys/00 has more than 4096 children");
	audit_free(audit);
	script_free(script);
	return found;
}

START_TEST(test_number_of_children)
{
	ck_assert(!has_too_many_children(4096));
	ck_assert(has_too_many_children(4097));
}
END_TEST

#define MIDDLE_STRIDE 5

/* Whether a part of a good history, without the transactions from .. to - 1, is taken for a bad one. */
static bool
accused_without(const struct script *script, int from, int to, const char *path)
{
	struct script part = *script;

	part.txns = xcalloc(1, (size_t)script->count * sizeof *part.txns);
	memcpy(part.txns, script->txns, (size_t)from * sizeof *part.txns);
	memcpy(part.txns + from, script->txns + to, (size_t)(script->count - to) * sizeof *part.txns);
	part.count = script->count - (to - from);
	part.not_whole |= from == 0;
	part.strict = part.drained = false;
	struct audit *audit = script_judge(&part);
	enum verdict verdict = audit_verdict(audit);
	bool bad = verdict == VERDICT_INVALID || verdict == VERDICT_SERVER;
	if (bad) {
		fprintf(stderr, "%s without its transactions %d to %d: judged %s\n", path, from, to - 1,
		    audit_verdict_word(verdict));
		show(audit);
	}
	audit_free(audit);
	free(part.txns);
	return bad;
}

/* Transactions that are missing from the log are unknown, and must not be reported as violations. */
START_TEST(test_truncated_log_causes_no_false_violation)
{
	char *paths[FILES_MAX];
	int count = files_of("good", paths), tried = 0, bad = 0;

	for (int i = 0; i < count; i++) {
		struct script *script = script_read(paths[i]);

		for (int to = 1; to < script->count; to++, tried++)
			bad += accused_without(script, 0, to, paths[i]);
		for (int from = 1; from < script->count; from += MIDDLE_STRIDE)
			for (int to = from + 1; to < script->count; to += MIDDLE_STRIDE, tried++)
				bad += accused_without(script, from, to, paths[i]);
		script_free(script);
		free(paths[i]);
	}
	printf("%d cuts of %d good histories, %d accused\n", tried, count, bad);
	fflush(stdout);
	ck_assert_int_eq(bad, 0);
}
END_TEST

#define EPOCHS 4 /* behind the first one, which has half of the history */

/* Begins new epochs in the second half: no zxid tells then whether one of them is missing. */
static void
number_epochs(struct script *script)
{
	const int half = script->count / 2, rest = script->count - half;
	int64_t epoch = 0, counter = 0;

	for (int i = half; i < script->count; i++) {
		const int64_t next = 1 + (int64_t)(i - half) * EPOCHS / rest;

		counter = next == epoch ? counter + 1 : 1;
		epoch = next;
		script->txns[i].zxid = epoch << 32 | counter;
	}
}

/* Writes a history as the log of a server that was away in some epochs, one bit each, and came back by a snapshot. */
static char *
write_epochs(const struct script *script, unsigned int away)
{
	struct script part = *script;
	char *dir = xstrdup("/tmp/zkq-test-audit-XXXXXX");

	ck_assert(mkdtemp(dir) != NULL);
	part.txns = xcalloc(1, (size_t)script->count * sizeof *part.txns);
	part.count = 0;
	for (int i = 0; i < script->count; i++)
		if (!(away >> (script->txns[i].zxid >> 32) & 1))
			part.txns[part.count++] = script->txns[i];
	char *log = xasprintf("%s/log.1", dir);
	script_write(&part, log);
	free(log);
	free(part.txns);
	return dir;
}

static void
remove_log(char *dir)
{
	char *log = xasprintf("%s/log.1", dir);

	unlink(log);
	rmdir(dir);
	free(log);
	free(dir);
}

/* Whether one of these servers is accused; away: for each, the epochs that its log lacks. */
static bool
accused_together(const struct script *script, const unsigned int *away, int count, const char *path)
{
	const struct audit_options options = { .root = "/zkq" };
	struct server servers[3];
	struct comparison agreement;
	struct failure failure = { 0 };
	const char *dirs[3];
	int bad = 0, whole = -1;

	for (int i = 0; i < count; i++) {
		dirs[i] = write_epochs(script, away[i]);
		servers[i] = (struct server){ .folders = &dirs[i], .count = 1 };
		whole = away[i] ? whole : i;
	}
	ck_assert(compare_servers(servers, count, &agreement, &failure));
	for (int i = 0; i < count; i++) {
		ck_assert(server_check(&servers[i], &options, &failure));
		enum verdict verdict = audit_verdict(servers[i].audit);
		if (verdict != VERDICT_INVALID && verdict != VERDICT_SERVER)
			continue;
		fprintf(stderr, "%s, server %d of %d, away in %x: judged %s\n", path, i + 1, count, away[i],
		    audit_verdict_word(verdict));
		show(servers[i].audit);
		bad++;
	}
	compare_check(servers, count, &agreement);
	ck_assert(count == 1 || agreement.history == whole);
	for (int i = 0; i < count; i++) {
		server_free(&servers[i]);
		remove_log((char *)(uintptr_t)dirs[i]);
	}
	return bad > 0;
}

/*
 * Servers miss whole epochs, which no zxid reveals, and rejoin through a snapshot. This must cause no violation, in any
 * order of the logs, even if no server was always present or only one log is read.
 */
START_TEST(test_servers_that_missed_epochs)
{
	static const unsigned int away[][3] = { { 0, 1 << 2, 1 << 2 | 1 << 4 }, { 1 << 2 | 1 << 4, 1 << 3, 0 },
		{ 1 << 3, 0, 1 << 2 | 1 << 3 }, { 1 << 2, 1 << 3, 1 << 4 },
		{ 1 << 2 | 1 << 4, 1 << 3, 1 << 3 | 1 << 4 } };
	char *paths[FILES_MAX];
	int count = files_of("good", paths), tried = 0, bad = 0;

	for (int i = 0; i < count; i++) {
		struct script *script = script_read(paths[i]);

		number_epochs(script);
		struct audit *audit = script_judge(script);
		/* some speak of their own zxids */
		bool fits = !script->not_whole && audit_verdict(audit) == VERDICT_VALID;
		audit_free(audit);
		tried += fits;
		for (size_t k = 0; k < sizeof away / sizeof away[0] && fits; k++)
			for (int servers = 1; servers <= 3; servers++)
				bad += accused_together(script, away[k], servers, paths[i]);
		script_free(script);
		free(paths[i]);
	}
	ck_assert_int_ge(tried, count / 2);
	ck_assert_int_eq(bad, 0);
}
END_TEST

START_TEST(test_mutants_are_detected)
{
	static const char *const reasons[] = { "", "no effect", "anybody may", "they commute", "may be to come",
		"seen otherwise" };
	struct mutants mutants = { 0 };
	char *paths[FILES_MAX];
	int count = files_of("good", paths), made = 0, flagged = 0, equal = 0, missed = 0;

	for (int i = 0; i < count; i++) {
		struct script *script = script_read(paths[i]);

		mutants_judge(script, paths[i], &mutants);
		script_free(script);
		free(paths[i]);
	}
	for (enum mutation m = DROP; m < MUTATIONS; m++) {
		printf("%-14s %5d made, %5d flagged, %d missed; equal:", mutation_word(m), mutants.made[m],
		    mutants.flagged[m], mutants.missed[m]);
		for (enum equal e = EQUAL_NO_EFFECT; e < EQUALS; e++) {
			equal += mutants.equal[m][e];
			if (mutants.equal[m][e])
				printf(" %d %s;", mutants.equal[m][e], reasons[e]);
		}
		putchar('\n');
		made += mutants.made[m];
		flagged += mutants.flagged[m];
		missed += mutants.missed[m];
	}
	printf("%d mutants: %d flagged, %d equal, %d missed\n", made, flagged, equal, missed);
	fflush(stdout);
	ck_assert_int_eq(missed, 0);
	ck_assert_int_eq(flagged + equal, made);
	ck_assert_int_gt(flagged, made / 2);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("audit");
	TCase *tests = tcase_create("audit");
	SRunner *runner = srunner_create(suite);

	tcase_set_timeout(tests, 120);
	tcase_add_test(tests, test_scripts_give_expected_verdicts);
	tcase_add_test(tests, test_valid_scripts);
	tcase_add_test(tests, test_number_of_children);
	tcase_add_test(tests, test_truncated_log_causes_no_false_violation);
	tcase_add_test(tests, test_servers_that_missed_epochs);
	tcase_add_test(tests, test_mutants_are_detected);
	suite_add_tcase(suite, tests);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed != 0;
}
