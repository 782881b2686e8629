/* SPDX-License-Identifier: Apache-2.0 */
/* Tests how an import transforms an export, case by case, and the encoding of export lines. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "codec/json.h"
#include "lib/methods/admin/restore.h"

#define NAME_A "5.00000000deadbeef.-.aaaaaaaaaaaa-0000000000"
#define FENCE "00000000000000000000000000000000"
#define CLAIM_A "assign/w1.aaaaaaaa/1:default:2:" NAME_A ":3:" FENCE

static struct dump znodes[64];
static int count;
static struct restore restore;

static struct dump *
add(const char *path, const char *data, int version)
{
	struct dump *znode = &znodes[count++];

	*znode = (struct dump){ .kind = DUMP_ZNODE,
		.path = path,
		.data = data,
		.len = data ? strlen(data) : 0,
		.stat.version = version,
		.stat.czxid = count,
		.stat.mzxid = count };
	return znode;
}

/* A queue with the segments 2 and 3, of which 3 is open. */
static void
setup(void)
{
	count = 0;
	add("", "{\"v\":1,\"format\":2,\"cluster\":\"x\"}", 0);
	add("queues/default", "{\"v\":1}", 4);
	add("queues/default/tasks", "{\"v\":1,\"tail\":3}", 3);
	add("queues/default/tasks/2", NULL, 1);
	add("queues/default/tasks/3", NULL, 0);
	add("queues/default/done/2", NULL, 0);
	add("queues/default/done/3", NULL, 0);
}

static void
teardown(void)
{
	restore_free(&restore);
}

static void
make(void)
{
	restore_free(&restore);
	ck_assert(restore_make(&restore, znodes, count, 0, "me", 1700000000000));
	for (int i = 1; i < restore.count; i++) {
		ck_assert_int_le(restore.list[i - 1].turn, restore.list[i].turn);
		ck_assert_str_ne(restore.list[i - 1].path, restore.list[i].path);
	}
}

static const struct restored *
made(const char *path)
{
	for (int i = 0; i < restore.count; i++)
		if (strcmp(restore.list[i].path, path) == 0)
			return &restore.list[i];
	return NULL;
}

static void
expect_data(const char *path, const char *part)
{
	const struct restored *one = made(path);

	ck_assert_msg(one != NULL, "%s is not made", path);
	ck_assert_msg(one->data && strstr(one->data, part), "%s has no %s: %s", path, part, one->data ? one->data : "");
}

START_TEST(segments)
{
	add("queues/default/done/1", "{\"v\":1,\"count\":7}", 1);
	add("queues/default/done/0", "{\"v\":1,\"count\":7}", 5);
	make();
	expect_data("queues/default/tasks", "\"tail\":4");
	ck_assert_int_eq(made("queues/default/tasks/2")->sets, 1);
	ck_assert_int_eq(made("queues/default/tasks/3")->sets, 1);
	ck_assert_int_eq(made("queues/default/tasks/4")->sets, 0);
	ck_assert_int_eq(made("queues/default/done/2")->sets, 0);
	ck_assert_int_eq(made("queues/default/done/4")->sets, 0);
	ck_assert_int_eq(made("queues/default/done/1")->sets, 1);
	ck_assert_int_eq(made("queues/default/done/0")->sets, 2);
	ck_assert_ptr_null(made("queues/default/tasks/1"));
	for (int seg = 2; seg <= 4; seg++) {
		static const char *const parts[] = { "retry", "done" };
		char path[64];

		for (int i = 0; i < 2; i++) {
			snprintf(path, sizeof path, "queues/default/%s/%d", parts[i], seg);
			ck_assert_msg(made(path) != NULL, "%s", path);
		}
	}
	ck_assert_ptr_nonnull(made("queues/default/inbox"));
	ck_assert_ptr_nonnull(made("candidates"));
	ck_assert_ptr_null(made(""));
	ck_assert_str_eq(restore.root.root.cluster, "x");
}
END_TEST

START_TEST(labels_follow_from_results)
{
	add("queues/default/done/2/aaaaaaaaaaaa", "{\"id\":\"default.2.aaaaaaaaaaaa\",\"state\":\"failed\"}", 0);
	add("queues/default/done/2/aaaaaaaaaaaa.dismissed", NULL, 0);
	add("queues/default/done/2/bbbbbbbbbbbb.failed", NULL, 0);
	make();
	ck_assert_ptr_nonnull(made("queues/default/done/2/aaaaaaaaaaaa.failed"));
	ck_assert_ptr_nonnull(made("queues/default/done/2/aaaaaaaaaaaa.dismissed"));
	ck_assert_ptr_null(made("queues/default/done/2/bbbbbbbbbbbb.failed"));
}
END_TEST

START_TEST(segment_stamped_during_export)
{
	add("queues/default/tasks/2/" NAME_A, "{}", 0);
	znodes[5].stat.version = 1; /* done/2 */
	make();
	ck_assert_ptr_null(made("queues/default/tasks/2"));
	ck_assert_ptr_null(made("queues/default/tasks/2/" NAME_A));
	ck_assert_int_eq(made("queues/default/done/2")->sets, 1);
	ck_assert_int_eq(restore.counts.ended, 1);
}
END_TEST

START_TEST(segment_created_during_export)
{
	add("queues/default/done/9", NULL, 0);
	add("queues/default/done/9/bbbbbbbbbbbb", "{}", 0);
	make();
	expect_data("queues/default/tasks", "\"tail\":10");
	expect_data("queues/default/done/9", "\"count\":1");
	ck_assert_int_eq(made("queues/default/done/9")->sets, 1);
	ck_assert_ptr_nonnull(made("queues/default/done/9/bbbbbbbbbbbb"));
}
END_TEST

START_TEST(task_in_two_places)
{
	add("queues/default/tasks/2/" NAME_A, "{}", 0);
	make();
	ck_assert_int_eq(restore.counts.tasks, 1);
	ck_assert_ptr_nonnull(made("queues/default/tasks/2/" NAME_A));
	add("queues/default/retry/2/aaaaaaaaaaaa", "{\"v\":1,\"runs\":1}", 0);
	add("queues/default/requests/2.aaaaaaaaaaaa", "{\"v\":1,\"end\":\"cancelled\"}", 0);
	add("queues/default/tasks/2/c.aaaaaaaaaaaa.hold", "{\"v\":1,\"by\":\"anna\"}", 0);
	make();
	ck_assert_ptr_nonnull(made("queues/default/retry/2/aaaaaaaaaaaa"));
	expect_data("queues/default/requests/2.aaaaaaaaaaaa", "\"end\":\"cancelled\"");
	expect_data("queues/default/tasks/2/c.aaaaaaaaaaaa.hold", "anna");
	add("queues/default/done/2/aaaaaaaaaaaa", "{}", 0);
	add("queues/default/done/2/aaaaaaaaaaaa.retried", "{\"key\":\"retry of\"}", 0);
	make();
	ck_assert_int_eq(restore.counts.ended, 1);
	expect_data("queues/default/done/2/aaaaaaaaaaaa.retried", "retry of");
	ck_assert_ptr_null(made("queues/default/tasks/2/" NAME_A));
	ck_assert_ptr_null(made("queues/default/retry/2/aaaaaaaaaaaa"));
	ck_assert_ptr_null(made("queues/default/requests/2.aaaaaaaaaaaa"));
	ck_assert_ptr_null(made("queues/default/tasks/2/c.aaaaaaaaaaaa.hold"));
}
END_TEST

#define NAME_B "5.00000000deadbeef.-.bbbbbbbbbbbb-0000000001"
#define REQUESTS "queues/default/requests/2."

/* All requests for a task become one, because znodes that are created together have no order. */
START_TEST(requests_are_merged)
{
	add("queues/default/tasks/2/" NAME_A, "{}", 0);
	add("queues/default/tasks/2/" NAME_B, "{}", 0);
	add("queues/default/requests", NULL, 0);
	add(REQUESTS "zzzzzzzzzzzz",
	    "{\"v\":1,\"hold\":true,\"worker\":\"w1\",\"tasks\":[\"aaaaaaaaaaaa\",\"bbbbbbbbbbbb\",\"cccccccccccc\"],"
	    "\"by\":\"anna\"}",
	    0);
	add(REQUESTS "aaaaaaaaaaaa", "{\"v\":1,\"hold\":false,\"priority\":7,\"by\":\"bob\"}", 0);
	make();
	ck_assert_str_eq(made(REQUESTS "aaaaaaaaaaaa")->data,
	    "{\"v\":1,\"hold\":false,\"worker\":\"w1\",\"priority\":7,\"by\":\"bob\"}");
	ck_assert_str_eq(made(REQUESTS "bbbbbbbbbbbb")->data,
	    "{\"v\":1,\"hold\":true,\"worker\":\"w1\",\"by\":\"anna\"}");
	ck_assert_ptr_null(made(REQUESTS "cccccccccccc")); /* it has ended */
	ck_assert_ptr_null(made(REQUESTS "zzzzzzzzzzzz"));
	/* The other one is the later one now. */
	znodes[count - 1].stat.czxid = 1;
	make();
	expect_data(REQUESTS "aaaaaaaaaaaa", "\"hold\":true");
	ck_assert(made(REQUESTS "aaaaaaaaaaaa")->turn < made("queues/default/tasks/2/" NAME_A)->turn);
}
END_TEST

/* A condition or request that is unknown or invalid must also keep its task from starting in the new tree. */
START_TEST(unknown_conditions_and_requests)
{
	static const char *const strange[] = { "{\"v\":1,\"nice\":5}", "hold it" };

	add("queues/default/tasks/2/" NAME_A, "{}", 0);
	add("queues/default/tasks/2/c.aaaaaaaaaaaa.after.x", "{\"v\":1}", 0);
	add(REQUESTS "zzzzzzzzzzzz", "{\"v\":1,\"hold\":false,\"tasks\":[\"aaaaaaaaaaaa\"]}", 0);
	add(REQUESTS "aaaaaaaaaaaa", strange[_i], 0);
	make();
	ck_assert_ptr_nonnull(made("queues/default/tasks/2/c.aaaaaaaaaaaa.after.x"));
	ck_assert_str_eq(made(REQUESTS "aaaaaaaaaaaa")->data, strange[_i]);
}
END_TEST

START_TEST(claims)
{
	add("queues/default/tasks/2/" NAME_A, "{}", 0);
	add(CLAIM_A, NULL, 0);
	make();
	ck_assert_int_eq(restore.counts.claimed, 1);
	ck_assert_ptr_null(made(CLAIM_A));
	expect_data("queues/default/retry/2/aaaaaaaaaaaa", "\"runs\":3");
	add("queues/default/retry/2/aaaaaaaaaaaa", "{\"v\":1,\"runs\":2,\"crashes\":1,\"suspect\":true}", 0);
	make();
	expect_data("queues/default/retry/2/aaaaaaaaaaaa", "\"crashes\":1");
	expect_data("queues/default/retry/2/aaaaaaaaaaaa", "\"runs\":3");
}
END_TEST

/* Every unfinished task of a range claim counts as assigned. */
START_TEST(range_claims)
{
	static const char many[] =
	    "assign/w1.aaaaaaaa/7-9:default:2:5.00000000deadbeef.-.bbbbbbbbbbbbx9-0000000005:1:" FENCE;

	add("queues/default/tasks/2/5.00000000deadbeef.-.bbbbbbbbbbbbx8-0000000004", NULL, 0);
	add("queues/default/tasks/2/5.00000000deadbeef.-.bbbbbbbbbbbbx9-0000000005", NULL, 0);
	add("queues/default/tasks/2/5.00000000deadbeef.-.bbbbbbbbbbbbx11-0000000007", NULL, 0);
	add("queues/default/done/2/bbbbbbbbbbbbx10", "{}", 0);
	add(many, NULL, 0);
	make();
	ck_assert_ptr_null(made(many));
	ck_assert_int_eq(restore.counts.tasks, 3);
	ck_assert_int_eq(restore.counts.claimed, 2);
	ck_assert_ptr_null(made("queues/default/retry/2/bbbbbbbbbbbbx8"));
	expect_data("queues/default/retry/2/bbbbbbbbbbbbx9", "\"runs\":1");
	ck_assert_ptr_null(made("queues/default/retry/2/bbbbbbbbbbbbx10"));
	expect_data("queues/default/retry/2/bbbbbbbbbbbbx11", "\"runs\":1");
}
END_TEST

START_TEST(at_most_once)
{
	static const char once[] = "{\"v\":1,\"mode\":\"at-most-once\",\"on_lost\":\"requeue\",\"crash_limit\":5}";

	add("queues/default/tasks/2/" NAME_A, "{\"v\":1,\"argv\":[\"x\"],\"name\":\"n\",\"on_fail\":\"y\"}", 0);
	struct dump *claim = add(CLAIM_A, NULL, 0);
	add("queues/default/classes/00000000deadbeef", once, 0);
	make();
	ck_assert_int_eq(restore.counts.tasks, 1);
	claim->data = "{\"v\":1}";
	claim->len = 7;
	make();
	ck_assert_int_eq(restore.counts.tasks, 0);
	ck_assert_int_eq(restore.counts.lost, 1);
	expect_data("queues/default/done/2/aaaaaaaaaaaa", "\"state\":\"lost\"");
	expect_data("queues/default/done/2/aaaaaaaaaaaa", "\"name\":\"n\"");
	expect_data("queues/default/done/2/aaaaaaaaaaaa", "\"attempt\":3");
	expect_data("queues/default/hooks/2.aaaaaaaaaaaa", "\"commands\":[\"y\"]");
}
END_TEST

/* The task was moved after the segments had been read, so the export lacks its new location. */
START_TEST(inbox_task_moved_during_export)
{
	add("queues/default/inbox/mine", "{}", 0);
	add("queues/default/moved/x", NULL, 0);
	struct dump *moved = add("queues/default/moved/x/mine", "{\"v\":1,\"id\":\"default.2.aaaaaaaaaaaa\"}", 0);
	make();
	ck_assert_int_eq(restore.counts.inbox, 1);
	ck_assert_ptr_nonnull(made("queues/default/inbox/mine"));
	ck_assert_ptr_null(made("queues/default/moved/x/mine"));
	add("queues/default/tasks/2/" NAME_A, "{}", 0);
	make();
	ck_assert_int_eq(restore.counts.inbox, 0);
	ck_assert_int_eq(restore.counts.tasks, 1);
	ck_assert_ptr_null(made("queues/default/inbox/mine"));
	ck_assert_ptr_nonnull(made("queues/default/moved/x/mine"));
	/* A name that was used before. */
	moved->stat.mzxid = 1;
	make();
	ck_assert_int_eq(restore.counts.inbox, 1);
	ck_assert_int_eq(restore.counts.tasks, 1);
}
END_TEST

/* The new inbox reuses sequence numbers, so a client that looks up its task's id must not get that of an old task. */
START_TEST(inbox_numbers_are_reused)
{
	add("queues/default/moved/0", NULL, 0);
	add("queues/default/moved/0/t-0000000000", "{\"v\":1,\"id\":\"default.2.aaaaaaaaaaaa\"}", 0);
	make();
	ck_assert_ptr_null(made("queues/default/moved/0/t-0000000000"));
}
END_TEST

/* Covers znodes that a later version stores in and below the known parent znodes. */
START_TEST(unknown_records)
{
	add("drain", "{\"v\":1,\"number\":7}", 3);
	add("retired", "x", 0);
	make();
	expect_data("drain", "\"number\":7");
	expect_data("retired", "x");
}
END_TEST

START_TEST(ephemeral_and_foreign_znodes_are_omitted)
{
	add("workers/w1", "{}", 0)->stat.owner = 1;
	add("assign/w1.aaaaaaaa", "{}", 0);
	add("assign/w1.aaaaaaaa/live-1", NULL, 0)->stat.owner = 1;
	add("junk", NULL, 0);
	add("limits/x", NULL, 0);
	add("queues/default/tasks/2/junk", NULL, 0);
	make();
	ck_assert_int_eq(restore.counts.ephemerals, 2);
	ck_assert_int_eq(restore.counts.foreign_znodes, 2);
	ck_assert_ptr_null(made("assign/w1.aaaaaaaa"));
	ck_assert_ptr_null(made("junk"));
	ck_assert_ptr_nonnull(made("limits/x"));
}
END_TEST

/* Operators' settings for workers and limits survive a move to another ensemble. */
START_TEST(operator_settings_are_kept)
{
	add("drain/w1", "{\"v\":1,\"mode\":\"finish\"}", 0);
	add("limits/db", "{\"v\":1,\"max\":5}", 0);
	make();
	expect_data("drain/w1", "finish");
	ck_assert_ptr_nonnull(made("limits"));
	expect_data("limits/db", "\"max\":5");
}
END_TEST

START_TEST(no_root)
{
	restore_free(&restore);
	znodes[0].data = "{\"v\":1,\"format\":0,\"cluster\":\"0123456789abcdef\"}";
	znodes[0].len = strlen(znodes[0].data);
	ck_assert(!restore_make(&restore, znodes, count, 0, "me", 0));
	restore_free(&restore);
	ck_assert(!restore_make(&restore, znodes + 1, count - 1, 0, "me", 0));
}
END_TEST

START_TEST(export_lines_round_trip)
{
	static const char *const datas[] = { "", "{\"a\":\"\\u00e9\"}", "\xff\x00z", "a\"b\\c\n\x01", "\xe2\x80\xae" };
	static const size_t lens[] = { 0, 14, 3, 7, 3 };
	static const struct raw_acl acl[] = { { 31, "world", "anyone" }, { PERM_READ, "x509", "CN=\"q\"\n" } };
	struct arena arena = { 0 };

	for (size_t i = 0; i < sizeof datas / sizeof *datas; i++) {
		struct dump dump = { .kind = DUMP_ZNODE,
			.path = "queues/default",
			.data = datas[i],
			.len = lens[i],
			.stat = { .version = 3, .czxid = 4294967297, .mzxid = 4294967299, .owner = 77 },
			.acl = acl,
			.acl_count = 2 },
			    back;
		const char *why;
		size_t len;
		const char *line = dump_encode(&arena, &dump, &len);

		ck_assert_ptr_null(strchr(line, '\n'));
		ck_assert_ptr_nonnull(strstr(line, "\"acl\":[\"rwcda world:anyone\",\"r x509:CN=?q??\"]"));
		ck_assert_msg(dump_decode(&arena, line, len, &back, &why), "%s: %s", line, why);
		ck_assert_str_eq(back.path, dump.path);
		ck_assert_uint_eq(back.len, dump.len);
		ck_assert(back.len == 0 || memcmp(back.data, dump.data, dump.len) == 0);
		ck_assert_int_eq(back.stat.version, 3);
		ck_assert_int_eq(back.stat.czxid, 4294967297);
		ck_assert(back.stat.owner);
	}
	arena_free(&arena);
}
END_TEST

START_TEST(invalid_export_lines)
{
	static const char *const texts[] = { "", "{", "[]", "{}", "{\"path\":1}", "{\"path\":\"/x\"}",
		"{\"path\":\"x\",\"data\":5}", "{\"path\":\"x\",\"data_base64\":\"*\"}",
		"{\"path\":\"x\",\"version\":\"a\"}", "{\"format\":\"zkq-export/2\"}", "{\"end\":-1}" };
	struct arena arena = { 0 };
	struct dump dump;

	for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
		const char *why = NULL;

		ck_assert_msg(!dump_decode(&arena, texts[i], strlen(texts[i]), &dump, &why), "%s", texts[i]);
		ck_assert_ptr_nonnull(why);
	}
	arena_free(&arena);
}
END_TEST

int
main(void)
{
	TCase *cases = tcase_create("restore");
	Suite *suite = suite_create("restore");

	tcase_add_checked_fixture(cases, setup, teardown);
	tcase_add_test(cases, segments);
	tcase_add_test(cases, labels_follow_from_results);
	tcase_add_test(cases, segment_stamped_during_export);
	tcase_add_test(cases, segment_created_during_export);
	tcase_add_test(cases, task_in_two_places);
	tcase_add_test(cases, requests_are_merged);
	tcase_add_loop_test(cases, unknown_conditions_and_requests, 0, 2);
	tcase_add_test(cases, claims);
	tcase_add_test(cases, range_claims);
	tcase_add_test(cases, at_most_once);
	tcase_add_test(cases, inbox_task_moved_during_export);
	tcase_add_test(cases, inbox_numbers_are_reused);
	tcase_add_test(cases, unknown_records);
	tcase_add_test(cases, ephemeral_and_foreign_znodes_are_omitted);
	tcase_add_test(cases, no_root);
	tcase_add_test(cases, operator_settings_are_kept);
	tcase_add_test(cases, export_lines_round_trip);
	tcase_add_test(cases, invalid_export_lines);
	suite_add_tcase(suite, cases);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
