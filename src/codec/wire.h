/* SPDX-License-Identifier: Apache-2.0 */
/*
 * wire.h: translates the core's requests (nodes and records) to raw ones (paths and bytes), and raw replies back.
 */
#pragma once

#include "codec/raw.h"
#include "core/model/plan.h"
#include "core/util/arena.h"

/*
 * Encodes request as *raw, which lives in arena and borrows nothing from request. Returns RC_OK, or RC_INVALID if a
 * name is invalid or the request would exceed REQUEST_BYTES_MAX. The caller must then give the core a reply with that
 * code.
 */
enum rc wire_request(struct arena *arena, const char *root, const struct zk_request *request, struct raw_request *raw);

/* The parts of a request that are needed to decode its reply. */
struct wire_pending {
	enum zk_request_kind kind;
	enum record_kind record_kind;
	uint32_t tag;
	uint64_t arg;
	struct node node;
	char *signing_key; /* GET only; may be NULL */
	const char *name;  /* name, ops and op_count apply only to MULTI */
	struct op_name *ops;
	int op_count;
	int64_t sent_ms;
};

/* Copies the needed parts of request to *pending. Release them with wire_pending_free(). */
void wire_pending_init(struct wire_pending *pending, const struct zk_request *request, int64_t now_ms);
void wire_pending_free(struct wire_pending *pending);

/*
 * Returns false if a result, a job record, or a hook record with commands names a different task than the path of its
 * znode. Such a record is invalid: a limited key may have written it, and a privileged reader would follow the id.
 */
bool wire_matches_path(const struct node *node, const struct record *record);

/*
 * Decodes a raw reply into the core's reply, allocating in arena. Also sets the record fields that derive from the
 * znode itself, such as hash_matches of a class and ctime_ms of a result.
 */
void wire_reply(struct arena *arena, const char *root, const struct wire_pending *pending, const struct raw_reply *raw,
    int64_t now_ms, struct zk_reply *reply);
