/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txnlog.h: reads the transaction log of one ZooKeeper server from its files, in order, and detects gaps.
 *
 * Logs of different servers are never merged. A log may begin later than its ensemble, because old files are purged,
 * and the log of a deposed leader may contain transactions that were never committed. Only the tree digest or another
 * server's log can reveal this; see audit.h.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "tests/audit/checker/txn.h"

#define TXNLOG_RECORD_MAX (64 << 20) /* jute.maxbuffer is 1 MB, but closing a session may list many ephemeral znodes */

struct txnlog;

enum txnlog_result {
	TXNLOG_TXN, /* a transaction was read */
	TXNLOG_END,
	TXNLOG_DAMAGED, /* the rest of this file is unreadable; the next call continues with the next file */
};

struct txnlog_place {
	const char *file;  /* the file that was read last */
	int64_t offset;    /* byte offset of the record in that file */
	int64_t gap_after; /* TXN: the last zxid before a gap that ends here; 0 = no gap */
	uint32_t sum;      /* TXN: checksum of the record, for comparing servers */
	const char *why;   /* DAMAGED: description of the damage */
};

struct txnlog_totals {
	int files;
	int64_t bytes; /* bytes read */
	int64_t txns;
	int64_t first_zxid, last_zxid;
	int64_t first_ms, last_ms;
	int64_t superseded; /* records skipped because a later file replaces them, or as duplicates */
	bool torn;          /* the last file ends within a record, after a crash or on a running server */
	/* The log lacks the ensemble's first transactions: files were purged, or the server started from a snapshot. */
	bool began_before;
};

/*
 * Opens the log of one server. Each of paths is a directory that contains log.<zxid> files, directly or in a version-2
 * subdirectory. Returns NULL if a directory is unreadable or has no such files. In that case, *why is a message that
 * the caller frees, and *number is an errno or 0.
 */
struct txnlog *txnlog_open(const char *const *paths, int count, char **why, int *number);
void txnlog_close(struct txnlog *log);
/* Reads the next transaction. The data that txn points to is valid until the next call. */
enum txnlog_result txnlog_next(struct txnlog *log, struct txn *txn, struct txnlog_place *place);
const struct txnlog_totals *txnlog_totals(const struct txnlog *log);
