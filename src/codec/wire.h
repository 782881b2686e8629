/* SPDX-License-Identifier: Apache-2.0 */
/*
 * wire.h: translates the core's requests (nodes and records) to raw ones (paths and bytes), and raw replies back.
 */
#pragma once

#include "codec/raw.h"
#include "core/model/plan.h"
#include "core/util/arena.h"

/* Makes *raw in arena. RC_OK; RC_INVALID when a name breaks its grammar or the request would be
 * larger than REQUEST_BYTES_MAX (the answer to give the core is then a reply with that rc).
 * raw borrows nothing from the plan: it lives as long as arena. */
enum rc wire_request(struct arena *arena, const char *root, const struct zk_request *request, struct raw_request *raw);

/* What must be kept of a request until its reply is decoded. */
struct wire_pending {
	enum zk_request_kind kind;
	enum record_kind record_kind;
	uint32_t tag;
	uint64_t arg;
	struct node node;
	const char *name; /* MULTI, and so are: */
	struct op_name *ops;
	int op_count;
	int64_t sent_ms;
};

/* Copies what is needed to decode the reply. */
void wire_pending_init(struct wire_pending *pending, const struct zk_request *request, int64_t now_ms);
void wire_pending_free(struct wire_pending *pending);

/* Makes the core's reply in arena. NODE_CLASS records get hash_matches, results their ctime. */
void wire_reply(struct arena *arena, const char *root, const struct wire_pending *pending, const struct raw_reply *raw,
    int64_t now_ms, struct zk_reply *reply);
