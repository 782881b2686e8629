/* SPDX-License-Identifier: Apache-2.0 */
/*
 * server.c: feeds one server's log to an audit, and records gaps and damage; see server.h.
 */
#include "config.h"

#include "tests/audit/checker/server.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "tests/audit/checker/client_log.h"
#include "tests/audit/checker/ledger.h"

static bool
add_file(struct audit *audit, const char *path, char *(*take)(struct audit *audit, FILE *file), struct failure *failure)
{
	FILE *file = path ? fopen(path, "re") : NULL;
	char *error = file ? take(audit, file) : NULL;

	if (!path || (file && !error && !ferror(file))) {
		if (file)
			fclose(file);
		return true;
	}
	failure->number = error ? SERVER_MALFORMED : errno;
	failure->why = xasprintf("%s: %s", path, error ? error : strerror(errno));
	free(error);
	if (file)
		fclose(file);
	return false;
}

static bool
server_begin(struct server *server, const struct audit_options *options, bool whole, struct failure *failure)
{
	struct audit_options mine = *options;

	mine.whole = whole;
	server->audit = audit_new(&mine);
	return add_file(server->audit, options->ledger, ledger_read, failure) &&
	    add_file(server->audit, options->history, client_log_read, failure);
}

#define UNREADABLE "a part of the log cannot be read"

/* Records that transactions are missing between the zxid before and txn. */
static void
note_gap(struct server *server, int64_t before, const struct txn *txn, const struct txnlog_place *place,
    const char *why)
{
	int at = 0;

	audit_gap(server->audit, why);
	while (at < GAPS_SHOWN && server->gaps[at])
		at++;
	if (at == GAPS_SHOWN)
		return;
	if (before >> 32 == txn->zxid >> 32)
		server->gaps[at] =
		    xasprintf("0x%llx to 0x%llx are missing before %s, byte %lld", (unsigned long long)before + 1,
			(unsigned long long)txn->zxid - 1, place->file, (long long)place->offset);
	else
		server->gaps[at] = xasprintf("some between 0x%llx and 0x%llx may be missing before %s, byte %lld",
		    (unsigned long long)before, (unsigned long long)txn->zxid, place->file, (long long)place->offset);
}

/* Returns true if zxid is in the list. Successive calls must pass increasing zxids. */
static bool
contains_zxid(struct zxids *zxids, int64_t zxid)
{
	while (zxids->at < zxids->count && zxids->list[zxids->at] < zxid)
		zxids->at++;
	return zxids->at < zxids->count && zxids->list[zxids->at] == zxid;
}

/*
 * Checks for a gap, and then audits txn. before is the previous zxid, and unread means that data after it was
 * unreadable. That loses nothing if the same epoch continues with the next zxid. Only digests or other servers' logs
 * can show that the end of an epoch, or whole epochs, are missing. Transactions found only in other logs count as a gap
 * because they may have been committed.
 */
static void
process_txn(struct server *server, const struct txn *txn, const struct txnlog_place *place, bool unread, int64_t before)
{
	if (place->gap_after || (unread && before && before >> 32 != txn->zxid >> 32) ||
	    (before && contains_zxid(&server->behind, txn->zxid) && !audit_can_decide(server->audit, txn)))
		note_gap(server, before, txn, place, unread ? UNREADABLE : "the log has a gap");
	else if (contains_zxid(&server->joined, txn->zxid))
		server->audit->joined_zxid = txn->zxid;
	audit_process(server->audit, txn);
}

bool
server_check(struct server *server, const struct audit_options *options, struct failure *failure)
{
	struct txnlog *log = txnlog_open(server->folders, server->count, &failure->why, &failure->number);
	bool good = true, unread = false;
	int64_t before = 0;
	struct txnlog_place place;
	enum txnlog_result result;
	struct txn txn;

	if (!log)
		return false;
	while (good && (result = txnlog_next(log, &txn, &place)) != TXNLOG_END) {
		if (!server->audit)
			good = server_begin(server, options, result == TXNLOG_TXN && !txnlog_totals(log)->began_before,
			    failure);
		if (good && result == TXNLOG_TXN) {
			process_txn(server, &txn, &place, unread, before);
			before = txn.zxid;
		} else if (good && !server->damage) {
			server->damage =
			    xasprintf("%s: at byte %lld: %s", place.file, (long long)place.offset, place.why);
		}
		unread = result != TXNLOG_TXN;
	}
	if (good && !server->audit)
		good = server_begin(server, options, false, failure);
	server->ends_early = before < server->last_zxid;
	if (good && (unread || server->ends_early))
		audit_cut(server->audit, unread ? UNREADABLE : "its log ends before another server's");
	if (good)
		audit_end(server->audit);
	server->log = *txnlog_totals(log);
	txnlog_close(log);
	return good;
}

void
server_free(struct server *server)
{
	audit_free(server->audit);
	free(server->damage);
	for (int i = 0; i < GAPS_SHOWN; i++)
		free(server->gaps[i]);
	free(server->behind.list);
	free(server->joined.list);
	*server = (struct server){ .folders = server->folders, .count = server->count };
}

bool
server_is_empty(const struct server *server)
{
	struct failure failure = { 0 };
	struct txnlog *log = txnlog_open(server->folders, server->count, &failure.why, &failure.number);

	txnlog_close(log);
	free(failure.why);
	return !log && !failure.number;
}
