/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry_key.c: builds and reads the idempotency keys of retries.
 */
#include "config.h"

#include "lib/reader/retry_key.h"

#include <stdio.h>
#include <string.h>

#include "codec/hash.h"

uint64_t
retry_key_write(const struct task_id *id, char key[RETRY_KEY_SIZE])
{
	char text[ID_MAX + 1];

	id_write(id, text);
	snprintf(key, RETRY_KEY_SIZE, "retry of %s", text);
	return text_hash(key, strlen(key));
}

void
retry_key_fetch(struct plan *plan, uint64_t arg, const struct task_id *id)
{
	char key[RETRY_KEY_SIZE];

	plan_get(plan, 0, arg, node_of_hash(NODE_KEY, id->queue, retry_key_write(id, key)), REC_KEY, false);
}

void
retry_label_fetch(struct plan *plan, uint64_t arg, const struct task_id *id)
{
	plan_get(plan, 0, arg, node_label(id, LABEL_RETRIED), REC_KEY, false);
}

struct task_id
retry_key_read(const struct zk_reply *reply, const struct task_id *id)
{
	const struct rec_key *stored = &reply->record.key;
	char key[RETRY_KEY_SIZE];

	retry_key_write(id, key);
	if (reply->rc != RC_OK || reply->bad || !stored->key || strcmp(stored->key, key) != 0)
		return (struct task_id){ 0 };
	return task_id_of(id->queue, stored->seg, stored->token);
}
