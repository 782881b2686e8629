/* SPDX-License-Identifier: Apache-2.0 */
/*
 * compare.c: reads the logs of several servers in parallel and compares them; see compare.h.
 */
#include "tests/audit/checker/compare.h"

#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"

/* The read position in one server's log. */
struct head {
	struct txnlog *log;
	bool has_txn;
	struct txn txn;
	struct txnlog_place place;
	int64_t last;
	bool lacking; /* another log has a zxid between last and the current transaction */
	int group;    /* logs that share a transaction have the same group number */
};

static void
advance(struct head *head)
{
	enum txnlog_result result;

	head->last = head->has_txn ? head->txn.zxid : 0;
	head->lacking = false;
	while ((result = txnlog_next(head->log, &head->txn, &head->place)) == TXNLOG_DAMAGED)
		;
	head->has_txn = result == TXNLOG_TXN;
}

/* Refused transactions are compared by session and cxid, because the ZooKeeper leader logs them differently. */
static bool
same_txn(const struct head *a, const struct head *b)
{
	if (a->txn.kind == TXN_REFUSED && b->txn.kind == TXN_REFUSED)
		return a->txn.session == b->txn.session && a->txn.cxid == b->txn.cxid;
	return a->place.sum == b->place.sum;
}

static void
append_zxid(struct zxids *zxids, int64_t zxid)
{
	if (zxids->count == zxids->room) {
		zxids->room = zxids->room ? zxids->room * 2 : 16;
		zxids->list = xreallocarray(zxids->list, (size_t)zxids->room, sizeof *zxids->list);
	}
	zxids->list[zxids->count++] = zxid;
}

/* Records what the other logs show about a possible gap just before the current transaction of server "at". */
static void
note_previous(const struct head *heads, int count, int at, struct server *server)
{
	const struct head *head = &heads[at];

	if (head->lacking) {
		append_zxid(&server->behind, head->txn.zxid);
		return;
	}
	for (int i = 0; i < count && head->last >> 32 != head->txn.zxid >> 32; i++)
		if (i != at && heads[i].has_txn && heads[i].txn.zxid == head->txn.zxid && heads[i].last == head->last) {
			append_zxid(&server->joined, head->txn.zxid);
			return;
		}
}

/*
 * Compares the transactions that logs a and b have for the same zxid. If they differ, records that in the matrix met
 * and returns true. Otherwise, merges the groups of the two logs.
 */
static bool
compare_pair(struct head *heads, int count, int a, int b, bool *met)
{
	const int from = heads[b].group, to = heads[a].group;

	if (!same_txn(&heads[a], &heads[b])) {
		met[a * count + b] = true;
		return true;
	}
	for (int i = 0; i < count && from != to; i++)
		if (heads[i].group == from)
			heads[i].group = to;
	return false;
}

/* Compares the logs at the lowest remaining zxid. Returns false when all logs are exhausted. */
static bool
compare_one(struct head *heads, struct server *servers, int count, bool *met, struct comparison *agreement)
{
	int64_t zxid = INT64_MAX;
	int have = 0;
	int first = -1;
	bool differ = false;

	for (int i = 0; i < count; i++)
		if (heads[i].has_txn && heads[i].txn.zxid < zxid)
			zxid = heads[i].txn.zxid;
	if (zxid == INT64_MAX)
		return false;
	for (int i = 0; i < count; i++)
		if (heads[i].has_txn && heads[i].txn.zxid == zxid) {
			differ |= first >= 0 && compare_pair(heads, count, first, i, met);
			first = first >= 0 ? first : i;
			have++;
		}
	for (int i = 0; i < count; i++) {
		servers[i].last_zxid = zxid;
		if (!heads[i].has_txn || heads[i].txn.zxid == zxid || !heads[i].last)
			continue;
		heads[i].lacking = true;
		servers[i].missing++;
		servers[i].lost += have > count / 2;
	}
	agreement->compared += have > 1;
	if (differ && !agreement->different++)
		agreement->first_different = zxid;
	for (int i = 0; i < count; i++)
		if (heads[i].has_txn && heads[i].txn.zxid == zxid)
			note_previous(heads, count, i, &servers[i]);
	for (int i = 0; i < count; i++)
		if (heads[i].has_txn && heads[i].txn.zxid == zxid)
			advance(&heads[i]);
	return true;
}

bool
compare_servers(struct server *servers, int count, struct comparison *agreement, struct failure *failure)
{
	struct head *heads = xcalloc((size_t)count, sizeof *heads);
	bool *met = xcalloc(1, (size_t)count * (size_t)count * sizeof *met);
	bool good = true;

	*agreement = (struct comparison){ .history = -1 };
	for (int i = 0; i < count && good; i++) {
		heads[i].log = txnlog_open(servers[i].folders, servers[i].count, &failure->why, &failure->number);
		heads[i].group = i;
		good = heads[i].log != NULL;
		if (good)
			advance(&heads[i]);
	}
	while (good && compare_one(heads, servers, count, met, agreement))
		;
	for (int i = 0; i < count * count; i++)
		agreement->different_ensembles |= met[i] && heads[i / count].group != heads[i % count].group;
	for (int i = 0; i < count; i++) {
		txnlog_close(heads[i].log);
		if (agreement->different_ensembles) /* logs of different ensembles prove nothing about each other */
			servers[i].last_zxid = servers[i].behind.count = servers[i].joined.count = 0;
	}
	free(heads);
	free(met);
	return good;
}

/* ---- verdict ---- */

bool
compare_lost(const struct server *server)
{
	const struct audit_totals *totals = &server->audit->totals;

	return server->lost && !totals->gaps && totals->digests && !server->damage;
}

bool
compare_is_reference(const struct comparison *agreement, int server)
{
	return agreement->history < 0 || agreement->history == server;
}

/* Returns true if the trees have different cluster names. Needed only for logs without a common zxid. */
static bool
other_clusters(const struct server *servers, int count)
{
	for (int i = 1; i < count; i++) {
		const char *one = servers[i - 1].audit->totals.cluster, *other = servers[i].audit->totals.cluster;

		if (*one && *other && strcmp(one, other) != 0)
			return true;
	}
	return false;
}

static bool
is_authoritative(const struct server *server)
{
	const struct audit_totals *totals = &server->audit->totals;

	return totals->whole && !totals->gaps && !server->damage && !server->ends_early &&
	    (totals->digests || !server->missing);
}

static enum verdict
verdict_of(const struct server *servers, int count, const struct comparison *agreement)
{
	bool valid = false;

	for (int i = 0; i < count && !agreement->different_ensembles; i++)
		if (compare_lost(&servers[i]))
			return VERDICT_SERVER;
	for (int i = 0; i < count; i++) {
		enum verdict verdict =
		    compare_is_reference(agreement, i) ? audit_verdict(servers[i].audit) : VERDICT_UNKNOWN;

		if (verdict == VERDICT_INVALID || verdict == VERDICT_SERVER)
			return verdict;
		valid |= verdict == VERDICT_VALID;
	}
	if (agreement->different_ensembles)
		return VERDICT_UNKNOWN;
	if (agreement->different)
		return VERDICT_SERVER;
	return valid ? VERDICT_VALID : VERDICT_UNKNOWN;
}

void
compare_check(const struct server *servers, int count, struct comparison *agreement)
{
	if (count > 1 && !agreement->compared)
		agreement->different_ensembles = other_clusters(servers, count);
	agreement->history = -1;
	for (int i = count; i-- > 0 && !agreement->different_ensembles;)
		if (is_authoritative(&servers[i]))
			agreement->history = i;
	agreement->verdict = verdict_of(servers, count, agreement);
}
