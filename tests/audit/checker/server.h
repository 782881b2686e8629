/* SPDX-License-Identifier: Apache-2.0 */
/*
 * server.h: reads and audits the log of one ZooKeeper server.
 */
#pragma once

#include "tests/audit/checker/audit.h"
#include "tests/audit/checker/txnlog.h"

#define GAPS_SHOWN 8

struct zxids { /* a list of zxids in ascending order */
	int64_t *list;
	int count, room;
	int at; /* read position; earlier entries have been passed */
};

struct server {
	const char *const *folders;
	int count;

	struct audit *audit;
	struct txnlog_totals log;
	char *damage;           /* description and location of the first unreadable part; NULL = none */
	char *gaps[GAPS_SHOWN]; /* descriptions of the first gaps; unused entries are NULL */
	bool ends_early;        /* another server's log extends further */

	/* The remaining members are set by compare_servers(), from the logs of the other servers. */
	int64_t last_zxid;   /* last zxid in any log; 0 = unknown */
	int64_t missing;     /* zxids within this log's range that only other logs contain */
	int64_t lost;        /* missing zxids that a majority of the logs contain, so they were committed */
	struct zxids behind; /* zxids of this log that directly follow missing ones */
	struct zxids joined; /* zxids that begin an epoch and have the same predecessor in another log */
};

/* An error that prevents the audit. */
struct failure {
	char *why;  /* message; the caller frees it */
	int number; /* an errno, or 0, or SERVER_MALFORMED */
};
#define SERVER_MALFORMED (-1) /* the ledger or history file is invalid */

/*
 * Reads and audits the log in the server's directories. options->whole is ignored and derived from the log. Returns
 * false and fills failure if the log, the ledger or the history cannot be read.
 */
bool server_check(struct server *server, const struct audit_options *options, struct failure *failure);
/* Frees the results, but not the list of directories. */
void server_free(struct server *server);
/* Returns true if the server's directories are readable but contain no log files. */
bool server_is_empty(const struct server *server);
