/* SPDX-License-Identifier: Apache-2.0 */
/*
 * compare.h: compares the logs of several servers, zxid by zxid, and combines their verdicts.
 */
#pragma once

#include "tests/audit/checker/server.h"

struct comparison {
	int64_t compared;  /* number of zxids that occur in more than one log */
	int64_t different; /* compared zxids whose contents differ, which is a ZooKeeper error */
	int64_t first_different;
	/* the logs come from different ensembles: for example, they share zxids but not a single transaction */
	bool different_ensembles;
	int history;          /* index of the server with the authoritative log; -1 = none */
	enum verdict verdict; /* overall verdict */
};

/*
 * Compares the logs, and records in each server which transactions the others have. Call this before server_check().
 * Returns false and fills failure if a log cannot be read.
 */
bool compare_servers(struct server *servers, int count, struct comparison *agreement, struct failure *failure);
/*
 * Computes the overall verdict. A log is authoritative if it has no gaps, matches the servers' digests, and extends as
 * far as any other. If there is such a log, only its verdict counts, and the others must not contradict it. Otherwise a
 * violation in any log decides the verdict; without violations, one valid log makes it valid.
 */
void compare_check(const struct server *servers, int count, struct comparison *agreement);
/*
 * Returns true if ZooKeeper has lost committed transactions: a majority of servers logged transactions that are absent
 * from this server's log, although this log has no gaps and all its digests match.
 */
bool compare_lost(const struct server *server);
/* Returns true if the findings of this server's log count towards the verdict. */
bool compare_is_reference(const struct comparison *agreement, int server);
