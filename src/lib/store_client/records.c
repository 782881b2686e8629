/* SPDX-License-Identifier: Apache-2.0 */
/*
 * records.c: reads and encodes the znodes of the store.
 */
#include "config.h"

#include "lib/store_client/records.h"

#include <string.h>

#include "core/util/alloc.h"

json_t *
store_record_parse(const struct zk_reply *reply)
{
	return has_record(reply) ? parse_json_bytes(reply->record.bytes.data, reply->record.bytes.len, 0, NULL) : NULL;
}

const struct record *
store_record_encode(struct plan *plan, json_t *object)
{
	struct record *record = arena_alloc(&plan->arena, sizeof *record);

	put_int(object, "v", 1);
	char *text = xcheck(json_dumps(object, JSON_COMPACT));
	*record = (struct record){ .kind = REC_BYTES,
		.bytes = { .data = arena_string(&plan->arena, text), .len = strlen(text) } };
	free(text);
	json_decref(object);
	return record;
}

bool
store_record_id(const struct zk_reply *reply, char id[STORE_ID_LEN + 1])
{
	json_auto_t *record = store_record_parse(reply);
	const char *text = get_string_or(record, "id", "");

	if (strspn(text, "0123456789abcdefghijklmnopqrstuvwxyz") != STORE_ID_LEN || text[STORE_ID_LEN])
		return false;
	memcpy(id, text, STORE_ID_LEN + 1);
	return true;
}

bool
store_record_space(const struct zk_reply *reply, char space[STORE_SPACE_SIZE])
{
	char id[STORE_ID_LEN + 1];

	space[0] = '\0';
	if (store_record_id(reply, id))
		snprintf(space, STORE_SPACE_SIZE, "%s.%s", reply->node.queue, id);
	return space[0] != '\0';
}

int
store_read_instances(struct zkq_call *call, json_t **instances)
{
	const struct zk_reply *store = call_get(call, node_plain(NODE_STORE), REC_BYTES);
	const struct zk_reply *listing = call_list(call, node_plain(NODE_STORE));
	int error = call_await(call);

	*instances = NULL;
	if (error != ZKQ_OK || !store->record.bytes.len)
		return error;

	const struct zk_reply **replies = call_get_children(call, listing, NODE_STORE_INSTANCE, REC_BYTES);
	error = call_await(call);
	*instances = json_array();
	for (; *replies; replies++) {
		json_auto_t *record = store_record_parse(*replies);

		if (json_is_object(record))
			put_string(add_value(*instances, json_incref(record)), "name", (*replies)->node.worker);
	}
	return error;
}
