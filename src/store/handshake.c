/* SPDX-License-Identifier: Apache-2.0 */
/*
 * handshake.c: the record stays a JSON object, so that a write keeps the members of other parts and other versions.
 */
#include "config.h"

#include "store/handshake.h"

#include <string.h>

/* The mark is read first, because a mark that exceeds the mzxid of done is invalid. */
struct handshake
handshake_request(struct zkq_call *call, const char *queue)
{
	struct handshake handshake;

	handshake.store = call_get(call, node_of_queue(NODE_STOREKEYS, queue), REC_BYTES);
	handshake.done = call_exists(call, node_of_queue(NODE_DONE_ALL, queue));
	return handshake;
}

bool
handshake_is_of_space(struct handshake handshake, const char *space)
{
	char current[STORE_SPACE_SIZE];

	return handshake.done->rc == RC_OK && store_record_space(handshake.store, current) &&
	    strcmp(current, space) == 0;
}

int64_t
handshake_find_mark(struct handshake handshake, const char *backend_id)
{
	json_auto_t *record = store_record_parse(handshake.store);
	const struct archive_mark mark = { get_count(record, "archived"), get_count(record, "archived_in"), 0 };

	if (!has_string(record, "archived_to", backend_id))
		return 0;
	return archive_mark_zxid(&mark, handshake.done->stat.czxid, handshake.done->stat.mzxid);
}

int
handshake_write(struct zkq_call *call, struct handshake handshake, json_t *record, enum rc *rc)
{
	const struct zk_reply *znode = handshake.store;

	add_set(&call->plan, plan_multi(&call->plan, "store-archived", 0, 0), znode->node, znode->stat.version,
	    store_record_encode(&call->plan, record));
	const int error = call_result(call, rc);

	if (error != ZKQ_OK || *rc == RC_OK || *rc == RC_BADVERSION || *rc == RC_UNKNOWN)
		return error;
	return call_fail(call, ZKQ_EINVAL, "cannot publish the state of the history: %s", rc_word(*rc));
}

int
handshake_touch(struct zkq_call *call, const char *space, struct handshake *handshake)
{
	const char *queue = arena_copy(&call->arena, space, strcspn(space, "."));
	enum rc rc = RC_UNKNOWN;
	int error = ZKQ_OK;

	do {
		*handshake = handshake_request(call, queue);
		error = call_await(call);
		if (error != ZKQ_OK || rc == RC_OK || !handshake_is_of_space(*handshake, space))
			break;
		error = handshake_write(call, *handshake, store_record_parse(handshake->store), &rc);
	} while (error == ZKQ_OK);
	return error;
}

void
handshake_add_loss(json_t *record, int64_t from_ms, int64_t until_ms)
{
	struct history_gap gaps[HISTORY_GAPS_MAX];
	int count = 0;

	EACH_ITEM (loss, json_object_get(record, "history_losses"))
		history_gap_insert(gaps, &count,
		    (struct history_gap){ get_time(loss, "from"), get_time(loss, "until"), true });
	history_gap_insert(gaps, &count, (struct history_gap){ from_ms, until_ms, true });
	json_t *losses = put_value(record, "history_losses", json_array());

	for (int i = 0; i < count; i++) {
		json_t *loss = add_value(losses, json_object());

		put_time(loss, "from", gaps[i].from_ms);
		put_time(loss, "until", gaps[i].until_ms);
	}
}

void
handshake_add_restore(json_t *record, int64_t from_ms, int64_t now_ms)
{
	handshake_add_loss(record, from_ms, now_ms);
	put_time(record, "restore_noticed", now_ms);
	json_object_del(record, "archived");
}
