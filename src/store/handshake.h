/* SPDX-License-Identifier: Apache-2.0 */
/*
 * handshake.h: reads and writes the state of a queue's history in its znode storekeys. See "The history of results" in
 * PROTOCOL.md. The functions run in a call, on the thread of the event loop.
 */
#pragma once

#include "lib/api/daemon.h"

/* The replies are in the arena of the call. */
struct handshake {
	const struct zk_reply *store; /* storekeys, as REC_BYTES */
	const struct zk_reply *done;
};

/* Plans the reads, whose replies are valid after call_await(). */
struct handshake handshake_request(struct zkq_call *call, const char *queue);
/* Returns false if the queue of a space has been deleted, even if another has taken its name. */
bool handshake_is_of_space(struct handshake handshake, const char *space);
/* Returns the zxid up to which a backend has the results, or 0. */
int64_t handshake_find_mark(struct handshake handshake, const char *backend_id);
/*
 * Replaces the record, unless it has changed since it was read. Takes ownership of record. Returns an error of the
 * call, or else sets *rc to RC_OK, RC_BADVERSION or RC_UNKNOWN.
 */
int handshake_write(struct zkq_call *call, struct handshake handshake, json_t *record, enum rc *rc);
/*
 * Writes the record of a space unchanged, and reads it again, so that its mtime is the current time of the servers.
 * Writes nothing if the queue has been deleted. Returns ZKQ_OK, or an error of the call.
 */
int handshake_touch(struct zkq_call *call, const char *space, struct handshake *handshake);
/* Notes in a record that tasks have lost their records. The times of their ends are inclusive; from_ms 0 = unknown. */
void handshake_add_loss(json_t *record, int64_t from_ms, int64_t until_ms);
/* Notes in a record that the tree is a copy from from_ms or later, and drops the mark. now_ms is the servers' time. */
void handshake_add_restore(json_t *record, int64_t from_ms, int64_t now_ms);
