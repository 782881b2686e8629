/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the reader of ZooKeeper's transaction log on complete, truncated, damaged, duplicated and missing files. */
#include "config.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zlib.h>

#include "core/util/alloc.h"
#include "tests/audit/checker/server.h"
#include "tests/audit/checker/txnlog.h"

static char folder[] = "/tmp/zkq-txnlog-XXXXXX";
static unsigned char *good; /* a log that a server wrote, with its digests */
static size_t good_len;

static const char *
path(const char *name)
{
	static char text[4096];

	snprintf(text, sizeof text, "%s/%s", folder, name);
	return text;
}

static void
put(const char *name, const void *data, size_t len)
{
	FILE *file = fopen(path(name), "w");

	ck_assert(file && fwrite(data, 1, len, file) == len && fclose(file) == 0);
}

static void
setup(void)
{
	const char *top = getenv("top_srcdir");
	char *name = xasprintf("%s/tests/audit/first.log", top ? top : ".");
	FILE *file = fopen(name, "r");

	ck_assert_msg(file, "%s is missing", name);
	good = xcalloc(1, 1 << 20);
	good_len = fread(good, 1, 1 << 20, file);
	fclose(file);
	free(name);
	strcpy(folder + strlen(folder) - 6, "XXXXXX");
	ck_assert(mkdtemp(folder));
}

static void
teardown(void)
{
	static const char *const names[] = { "log.1", "log.2", "log.3", "log.3d", "log.4", "log.100000001",
		"snapshot.0", "snapshot.9", "snapshot.100000000" };

	for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
		unlink(path(names[i]));
	rmdir(folder);
	free(good);
}

/* Where record number n begins. */
static size_t
record_at(int n)
{
	size_t at = 16;

	while (n-- > 0)
		at += 13 + ((size_t)good[at + 10] << 8 | good[at + 11]);
	return at;
}

static size_t
size_at(size_t at)
{
	return (size_t)good[at + 10] << 8 | good[at + 11];
}

struct told {
	int txns, damaged, gaps;
	char why[128];
	struct txnlog_totals totals;
};

static struct told
read_all(void)
{
	struct told told = { 0 };
	const char *folders[] = { folder };
	char *why = NULL;
	int number;
	struct txnlog *log = txnlog_open(folders, 1, &why, &number);
	struct txnlog_place place;
	enum txnlog_result result;
	struct txn txn;

	ck_assert_msg(log, "%s", why);
	while ((result = txnlog_next(log, &txn, &place)) != TXNLOG_END) {
		if (result == TXNLOG_DAMAGED) {
			told.damaged++;
			snprintf(told.why, sizeof told.why, "%s", place.why);
			continue;
		}
		told.txns++;
		told.gaps += place.gap_after != 0;
	}
	told.totals = *txnlog_totals(log);
	txnlog_close(log);
	return told;
}

static struct server
audited(void)
{
	static const struct audit_options options = { .root = "/zkq" };
	static const char *const folders[] = { folder };
	struct server server = { .folders = folders, .count = 1 };
	struct failure failure = { 0 };

	ck_assert_msg(server_check(&server, &options, &failure), "%s", failure.why);
	return server;
}

START_TEST(test_complete_log)
{
	put("log.1", good, good_len);
	struct told told = read_all();
	ck_assert_int_eq(told.txns, 60);
	ck_assert_int_eq(told.damaged + told.gaps, 0);
	ck_assert(!told.totals.torn && !told.totals.began_before);
	ck_assert_int_eq(told.totals.first_zxid, 1);
	ck_assert_int_eq(told.totals.last_zxid, 60);
	struct server run = audited();
	ck_assert(run.audit->totals.whole);
	ck_assert_int_gt(run.audit->totals.digests, 30);
	ck_assert_str_eq(audit_verdict_word(audit_verdict(run.audit)), "valid");
	server_free(&run);
}
END_TEST

START_TEST(test_zero_padding)
{
	size_t len = good_len + 65536;
	unsigned char *padded = xcalloc(1, len);

	memcpy(padded, good, good_len);
	put("log.1", padded, len);
	put("log.3d", padded + good_len, 4096); /* a file that a server had just made */
	put("log.4", "", 0);
	ck_assert_int_eq(read_all().txns, 3); /* log.4 begins there, and holds nothing yet */
	unlink(path("log.4"));
	struct told told = read_all();
	ck_assert_int_eq(told.txns, 60);
	ck_assert_int_eq(told.damaged, 0);
	free(padded);
}
END_TEST

/*
 * The log from a transaction on, as if it began an epoch: then only the digest tells that something was there before.
 */
static enum verdict
judged_from(int from)
{
	const struct audit_options options = { .root = "/zkq", .whole = true };
	struct audit *audit = audit_new(&options);
	const char *name = folder;
	struct txnlog_place place;
	struct txn txn;
	char *why;
	int number;
	struct txnlog *log = txnlog_open(&name, 1, &why, &number);

	ck_assert(log);
	for (int i = 0; txnlog_next(log, &txn, &place) == TXNLOG_TXN; i++)
		if (i >= from)
			audit_process(audit, &txn);
	audit_end(audit);
	enum verdict verdict = audit_verdict(audit);
	ck_assert(from > 0 || audit->totals.whole);
	ck_assert(from < 20 || !audit->totals.whole);
	txnlog_close(log);
	audit_free(audit);
	return verdict;
}

START_TEST(test_log_starts_with_a_populated_tree)
{
	put("log.1", good, good_len);
	for (int from = 0; from < 60; from++) {
		enum verdict verdict = judged_from(from);

		ck_assert_msg(verdict == VERDICT_VALID || verdict == VERDICT_UNKNOWN, "from transaction %d on: %s",
		    from, audit_verdict_word(verdict));
	}
}
END_TEST

START_TEST(test_truncated_last_record)
{
	const size_t last = record_at(59);

	for (size_t len = last; len < good_len; len += len < last + 40 ? 1 : 37) {
		put("log.1", good, len);
		struct told told = read_all();
		ck_assert_int_eq(told.txns, 59);
		ck_assert_int_eq(told.damaged, 0);
		ck_assert(told.totals.torn == (len >= last + 12));
	}
}
END_TEST

START_TEST(test_checksum_mismatch)
{
	good[record_at(30) + 40] ^= 1;
	put("log.1", good, good_len);
	struct told told = read_all();
	ck_assert_int_eq(told.txns, 30);
	ck_assert_int_eq(told.damaged, 1);
	ck_assert_str_eq(told.why, "checksum mismatch");
	struct server run = audited();
	ck_assert_str_eq(audit_verdict_word(audit_verdict(run.audit)), "unknown");
	ck_assert(run.damage);
	server_free(&run);
	good[record_at(10) + 8] = 0x7f;
	put("log.1", good, good_len);
	ck_assert_str_eq(read_all().why, "invalid record size");
}
END_TEST

START_TEST(test_no_log_files)
{
	const char *folders[] = { folder };
	char *why = NULL;
	int number = 0;

	ck_assert(!txnlog_open(folders, 1, &why, &number));
	ck_assert(strstr(why, "no files log."));
	free(why);
	put("changelog_1_100000.bin.zstd", good, 4);
	ck_assert(!txnlog_open(folders, 1, &why, &number));
	ck_assert(strstr(why, "ClickHouse Keeper"));
	free(why);
	folders[0] = "/nonexistent";
	ck_assert(!txnlog_open(folders, 1, &why, &number));
	ck_assert_int_eq(number, 2);
	free(why);
	put("log.1", "something else, and long enough", 30);
	ck_assert_str_eq(read_all().why, "not a transaction log of version 2");
}
END_TEST

START_TEST(test_gap)
{
	const size_t from = record_at(20), to = record_at(21);

	memmove(good + from, good + to, good_len - to);
	put("log.1", good, good_len - (to - from));
	struct told told = read_all();
	ck_assert_int_eq(told.txns, 59);
	ck_assert_int_eq(told.gaps, 1);
	struct server run = audited();
	ck_assert_int_eq(run.audit->totals.gaps, 1);
	ck_assert_int_eq(run.audit->totals.known_from_zxid, 22);
	ck_assert_str_eq(audit_verdict_word(audit_verdict(run.audit)), "unknown");
	server_free(&run);
}
END_TEST

/* The server truncated its log and began a new file. Later records in the old file were never committed. */
START_TEST(test_superseded)
{
	unsigned char *other = xcalloc(1, good_len);
	const size_t from = record_at(2);

	memcpy(other, good, 16);
	memcpy(other + 16, good + from, good_len - from);
	put("log.1", good, good_len);
	put("log.3", other, 16 + good_len - from);
	struct told told = read_all();
	ck_assert_int_eq(told.txns, 60);
	ck_assert_int_eq(told.gaps, 0);
	ck_assert_int_eq(told.totals.superseded, 58);
	free(other);
}
END_TEST

/* A restarted server writes transactions that it already has into the same file again. */
START_TEST(test_repeated)
{
	const size_t from = record_at(20), to = record_at(40), len = good_len + (to - from);
	unsigned char *other = xcalloc(1, len);

	memcpy(other, good, to);
	memcpy(other + to, good + from, good_len - from);
	put("log.1", other, len);
	struct told told = read_all();
	ck_assert_int_eq(told.txns, 60);
	ck_assert_int_eq(told.damaged + told.gaps, 0);
	ck_assert_int_eq(told.totals.superseded, 20);
	/* Another transaction of the same zxid is none of these. */
	unsigned char *body = other + to + 12;
	const size_t size = size_at(from);
	body[11] ^= 1;
	uLong sum = adler32(adler32(0, NULL, 0), body, (uInt)size);
	for (int i = 0; i < 4; i++)
		other[to + 4 + (size_t)i] = (unsigned char)(sum >> (24 - i * 8));
	put("log.1", other, len);
	told = read_all();
	ck_assert_int_eq(told.damaged, 1);
	ck_assert_str_eq(told.why, "zxid does not increase");
	free(other);
}
END_TEST

/* Earlier files were purged, so the initial state is unknown. */
START_TEST(test_purged_files)
{
	unsigned char *other = xcalloc(1, good_len);
	const size_t from = record_at(30);

	memcpy(other, good, 16);
	memcpy(other + 16, good + from, good_len - from);
	put("log.3", other, 16 + good_len - from);
	ck_assert(read_all().totals.began_before);
	struct server run = audited();
	ck_assert(!run.audit->totals.whole);
	ck_assert_str_eq(audit_verdict_word(audit_verdict(run.audit)), "valid");
	server_free(&run);
	free(other);
}
END_TEST

/* The ensemble never committed this transaction: its checksum is valid, but the tree differs from the server's. */
START_TEST(test_uncommitted_transaction)
{
	unsigned char *data = NULL, *body;
	size_t at = 0, len = 0;

	for (int n = 30; !data && n < 60; n++) {
		at = record_at(n);
		len = size_at(at);
		data = memmem(good + at + 12, len, "{\"v\":1", 6);
	}
	ck_assert(data);
	data[5] = '7';
	body = good + at + 12;
	uLong sum = adler32(adler32(0, NULL, 0), body, (uInt)len);
	for (int i = 0; i < 4; i++)
		good[at + 4 + (size_t)i] = (unsigned char)(sum >> (24 - i * 8));
	put("log.1", good, good_len);
	struct server run = audited();
	ck_assert_str_eq(audit_verdict_word(audit_verdict(run.audit)), "unknown");
	ck_assert(strstr(audit_why_unknown(run.audit), "does not match the server's digest"));
	server_free(&run);
}
END_TEST

/* ---- the end of an epoch ---- */

static size_t
put_number(unsigned char *to, int64_t value, int size)
{
	for (int i = 0; i < size; i++)
		to[i] = (unsigned char)((uint64_t)value >> (size - 1 - i) * 8);
	return (size_t)size;
}

static size_t
put_text(unsigned char *to, const char *text)
{
	memcpy(to + put_number(to, (int64_t)strlen(text), 4), text, strlen(text));
	return 4 + strlen(text);
}

/*
 * Appends a transaction to the log: the end of a session with an ephemeral (NULL = it has none), or a check of /zkq.
 * digest: that of the tree as it was, else none.
 */
static void
add_record(int64_t session, int64_t zxid, bool end, const char *ephemeral, bool digest)
{
	const size_t last = record_at(59);
	unsigned char body[400];
	size_t len = 0;

	len += put_number(body + len, session, 8);
	len += put_number(body + len, 1, 4);
	len += put_number(body + len, zxid, 8);
	memcpy(body + len, good + last + 12 + 20, 8); /* the same time */
	len += 8;
	len += put_number(body + len, end ? -11 : 13, 4);
	if (end)
		len += put_number(body + len, ephemeral != NULL, 4);
	if (ephemeral || !end)
		len += put_text(body + len, end ? ephemeral : "/zkq");
	if (!end)
		len += put_number(body + len, 2, 4); /* its version at the end of the log */
	if (digest)
		memcpy(body + len, good + last + 12 + size_at(last) - 12, 12);
	len += digest ? 12 : 0;
	put_number(good + good_len, (int64_t)adler32(adler32(0, NULL, 0), body, (uInt)len), 8);
	put_number(good + good_len + 8, (int64_t)len, 4);
	memcpy(good + good_len + 12, body, len);
	good[good_len + 12 + len] = 'B';
	good_len += 13 + len;
}

/*
 * A partitioned leader expired sessions, which only its own log records; they continued under the next leader.
 * Transactions that are known to be committed still count.
 */
START_TEST(test_end_of_epoch)
{
	static const struct {
		int64_t ended; /* at the end of the epoch; 0 = none */
		const char *ephemeral;
		int64_t acts, zxid;
		const char *verdict;
	} rows[] = {
		{ 0x100011afa960007, NULL, 0x100011afa960007, 0x100000001, "valid" },
		{ 0x100011afa960002, "/zkq/candidates/55ba05a1984f7dc2f8baedec7c6acda7-n_0000000001", 0x100011afa960002,
		    0x100000001, "unknown" },
		{ 0x100011afa960007, NULL, 0x100011afa960007, 0x3e, "server" },
		{ 0, NULL, 0x100011afa960005, 0x100000001, "server" }, /* ended long before */
	};
	const size_t len = good_len;

	for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
		good_len = len;
		if (rows[i].ended)
			add_record(rows[i].ended, 0x3d, true, rows[i].ephemeral, !rows[i].ephemeral);
		add_record(rows[i].acts, rows[i].zxid, false, NULL, true);
		put("log.1", good, good_len);
		struct server run = audited();
		ck_assert_int_eq(run.log.txns, 61 + (rows[i].ended != 0));
		ck_assert_msg(strcmp(audit_verdict_word(audit_verdict(run.audit)), rows[i].verdict) == 0, "row %d: %s",
		    (int)i, audit_verdict_word(audit_verdict(run.audit)));
		server_free(&run);
	}
}
END_TEST

/*
 * Servers that form an ensemble for the first time take a snapshot of their state: empty, or the earlier data of one of
 * them.
 */
START_TEST(test_first_epoch)
{
	good_len = 16;
	add_record(0x100011afa960005, 0x100000001, false, NULL, false);
	put("log.100000001", good, good_len);
	put("snapshot.100000000", good, 16);
	ck_assert(!read_all().totals.began_before);
	put("snapshot.9", good, 16);
	ck_assert(read_all().totals.began_before);
}
END_TEST

START_TEST(test_short_bodies)
{
	struct txn txn = { 0 };
	const char *why;

	for (int n = 0; n < 60; n++) {
		const size_t at = record_at(n), len = size_at(at);

		for (size_t cut = 0; cut <= len; cut++) {
			unsigned char *copy = xcalloc(1, cut);

			memcpy(copy, good + at + 12, cut);
			if (!txn_decode(copy, cut, &txn, &why))
				ck_assert(cut < len && why && *why);
			else
				/*
				 * Only the digest may be missing; and what a session's end removed, as older servers
				 * write it.
				 */
				ck_assert(cut + 12 >= len || txn.kind == TXN_CLOSE);
			free(copy);
		}
	}
	txn_free(&txn);
}
END_TEST

int
main(void)
{
	const TTest *const tests[] = { test_complete_log, test_log_starts_with_a_populated_tree, test_zero_padding,
		test_truncated_last_record, test_checksum_mismatch, test_no_log_files, test_gap, test_superseded,
		test_repeated, test_purged_files, test_uncommitted_transaction, test_end_of_epoch, test_first_epoch,
		test_short_bodies };
	Suite *suite = suite_create("txnlog");
	TCase *cases = tcase_create("txnlog");
	SRunner *runner = srunner_create(suite);

	tcase_add_checked_fixture(cases, setup, teardown);
	tcase_set_timeout(cases, 60);
	for (size_t i = 0; i < sizeof tests / sizeof tests[0]; i++)
		tcase_add_test(cases, tests[i]);
	suite_add_tcase(suite, cases);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed != 0;
}
