/* SPDX-License-Identifier: Apache-2.0 */
/*
 * snapshot.h: the metrics and readiness checks that a daemon sends to its HTTP process. Both processes run the same
 * executable, so the encoding is private to snapshot.c and needs no versioning.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "daemon/metrics.h"

#define CHECKS_SIZE 1024

/* A daemon's state at one moment. A zero-initialized snapshot is empty. */
struct snapshot {
	char checks[CHECKS_SIZE]; /* one line for each check, such as "[+]zookeeper ok" */
	bool unready;             /* at least one check has failed */
	struct metrics metrics;
	uint64_t log_dropped; /* number of log lines that the sender has dropped; set by encoding */
};

/* Adds the result of the named readiness check. reason is shown only if ok is false. */
void snapshot_check(struct snapshot *snapshot, const char *name, bool ok, const char *reason);
/* Encodes the snapshot and this process's log settings into a buffer of *len bytes, which the caller must free(). */
char *snapshot_encode(const struct snapshot *snapshot, size_t *len);
/*
 * Decodes a snapshot, and applies the sender's log level and format to this process. If data is malformed, returns
 * false and leaves snapshot empty.
 */
bool snapshot_decode(struct snapshot *snapshot, const char *data, size_t len);
void snapshot_free(struct snapshot *snapshot);
