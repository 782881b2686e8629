/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tokens.c: publishes and checks the tokens of each queue.
 */
#include "config.h"

#include "store/tokens.h"

#include <nettle/memops.h>
#include <string.h>
#include <uthash.h>

#include "core/util/alloc.h"
#include "io/random.h"
#include "lib/api/daemon.h"

#define BEARER_LEN 40 /* about 200 bits */

struct queue_tokens {
	char queue[QUEUE_NAME_MAX + 1];
	char space[STORE_SPACE_SIZE];
	char bearer[STORE_RIGHTS][BEARER_LEN + 1];
	enum {
		TOKENS_NONE,
		TOKENS_SENT,
		TOKENS_WRITTEN, /* possibly below a newer queue with the same name */
		TOKENS_VALID,
	} state;
	int64_t stored_max;                           /* as in struct rec_queue */
	int64_t record_zxid, stored_bytes, damaged_s; /* as in struct store_grant */
	bool exists;                                  /* the current pass has found the queue, and it is not deleted */
	UT_hash_handle hh;
};

/* One call of tokens_publish(). The arg of its requests is their struct queue_tokens. */
struct pass {
	struct tokens *tokens;
	struct plan *plan;
	bool complete;
	char *refused;
};

enum {
	TAG_QUEUES,
	TAG_QUEUE,
	TAG_WATCH,
	TAG_SPACE,
	TAG_NEW_SPACE,
	TAG_LISTING,
	TAG_TOKENS,
	TAG_CONFIRM,
};

static void
read_queue(struct pass *pass, const char *queue)
{
	const struct node parent = node_of_queue(NODE_STOREKEYS, queue);
	struct queue_tokens *entry;

	HASH_FIND_STR(pass->tokens->queues, queue, entry);
	if (!entry) {
		entry = xcalloc(1, sizeof *entry);
		strcpy(entry->queue, queue);
		HASH_ADD_STR(pass->tokens->queues, queue, entry);
	}
	plan_get(pass->plan, TAG_QUEUE, (uintptr_t)entry, node_of_queue(NODE_QUEUE, queue), REC_QUEUE, true);
	plan_exists(pass->plan, TAG_WATCH, (uintptr_t)entry, parent, true);
	plan_get(pass->plan, TAG_SPACE, (uintptr_t)entry, parent, REC_BYTES, true);
	plan_list(pass->plan, TAG_LISTING, (uintptr_t)entry, parent, true);
}

static void
update_space(struct queue_tokens *entry, const struct zk_reply *reply)
{
	json_auto_t *record = store_record_parse(reply);
	char space[STORE_SPACE_SIZE];

	entry->record_zxid = reply->stat.mzxid;
	entry->stored_bytes = get_count(record, "bytes");
	entry->damaged_s = get_count(record, "damaged");
	if (!store_record_space(reply, space) || strcmp(space, entry->space) != 0)
		entry->state = TOKENS_NONE;
	strcpy(entry->space, space);
}

static void
create_space(struct pass *pass, struct queue_tokens *entry, const struct zk_reply *reply)
{
	char id[STORE_ID_LEN + 1];

	random_word(id, STORE_ID_LEN);
	add_set(pass->plan, plan_multi(pass->plan, "store-space", TAG_NEW_SPACE, (uintptr_t)entry), reply->node,
	    reply->stat.version, store_record_encode(pass->plan, json_pack("{ss}", "id", id)));
}

static void
write_tokens(struct pass *pass, struct queue_tokens *entry, const struct zk_reply *listing)
{
	const struct tokens *tokens = pass->tokens;
	int published = 0;

	for (int i = 0; i < listing->child_count; i++)
		published += strcmp(listing->children[i].worker, tokens->instance) == 0;
	if (entry->state == TOKENS_VALID && published == STORE_RIGHTS)
		return;
	struct zk_request *multi = plan_multi(pass->plan, "store-key", TAG_TOKENS, (uintptr_t)entry);
	for (int i = 0; i < listing->child_count; i++)
		if (strcmp(listing->children[i].worker, tokens->instance) == 0)
			add_delete(pass->plan, multi, listing->children[i], ANY_VERSION);
	for (int right = 0; right < STORE_RIGHTS; right++) {
		struct node node = node_of_queue(STORE_TOKEN_KIND(right), entry->queue);
		json_t *record = json_object();

		strcpy(node.worker, tokens->instance);
		random_word(entry->bearer[right], BEARER_LEN);
		put_string(record, "address", tokens->address);
		put_string(record, "token", entry->bearer[right]);
		put_string(record, "pin", tokens->pin);
		add_create(pass->plan, multi, node, CREATE_EPHEMERAL, store_record_encode(pass->plan, record));
	}
	plan_get(pass->plan, TAG_CONFIRM, (uintptr_t)entry, listing->node, REC_BYTES, true);
	entry->state = TOKENS_SENT;
}

static void
on_reply(void *context, const struct zk_reply *reply)
{
	struct pass *pass = context;
	struct queue_tokens *entry = (struct queue_tokens *)(uintptr_t)reply->arg;

	if (entry && (reply->rc == RC_NOAUTH || reply->rc == RC_QUOTA))
		strcpy(pass->refused, entry->queue);
	else if (reply->kind == REQ_MULTI)
		pass->complete = false;
	switch (reply->tag) {
	case TAG_QUEUES:
		pass->complete = reply->rc == RC_OK;
		EACH_CHILD (child, reply, NODE_QUEUE)
			read_queue(pass, child->queue);
		break;
	case TAG_QUEUE:
		/* New tokens would keep the leader from removing the znodes of a deleted queue. */
		entry->exists = reply->rc != RC_NONODE && !(has_record(reply) && reply->record.queue.deleted);
		entry->stored_max = has_record(reply) ? reply->record.queue.stored_max : 0;
		break;
	case TAG_SPACE:
		update_space(entry, reply);
		if (entry->exists && reply->rc == RC_OK && !entry->space[0])
			create_space(pass, entry, reply);
		break;
	case TAG_LISTING:
		if (entry->exists && reply->rc == RC_OK && entry->space[0])
			write_tokens(pass, entry, reply);
		break;
	case TAG_TOKENS:
		entry->state = entry->state == TOKENS_SENT && reply->rc == RC_OK ? TOKENS_WRITTEN : TOKENS_NONE;
		break;
	case TAG_CONFIRM:
		update_space(entry, reply);
		if (entry->state == TOKENS_WRITTEN)
			entry->state = TOKENS_VALID;
		break;
	}
}

static void
forget_queues(struct tokens *tokens, bool all)
{
	struct queue_tokens *entry, *next;

	HASH_ITER (hh, tokens->queues, entry, next) {
		if (all || !entry->exists) {
			HASH_DEL(tokens->queues, entry);
			free(entry);
		}
	}
}

int
tokens_publish(struct tokens *tokens, struct zkq_call *call, bool *complete, char refused[QUEUE_NAME_MAX + 1])
{
	struct pass pass = { .tokens = tokens, .plan = &call->plan, .refused = refused };

	refused[0] = '\0';
	for (struct queue_tokens *entry = tokens->queues; entry; entry = entry->hh.next)
		entry->exists = false;
	plan_list(&call->plan, TAG_QUEUES, 0, node_plain(NODE_QUEUES), true);
	const int error = call_read(call, on_reply, &pass);
	if (error == ZKQ_OK)
		forget_queues(tokens, false);
	*complete = error == ZKQ_OK && pass.complete;
	return error;
}

void
tokens_revoke(struct tokens *tokens)
{
	for (struct queue_tokens *entry = tokens->queues; entry; entry = entry->hh.next)
		entry->state = TOKENS_NONE;
}

bool
tokens_check(const struct tokens *tokens, const char *token, struct store_grant *grant)
{
	if (!token || strlen(token) != BEARER_LEN)
		return false;
	for (const struct queue_tokens *entry = tokens->queues; entry; entry = entry->hh.next) {
		for (int right = 0; entry->state == TOKENS_VALID && right < STORE_RIGHTS; right++) {
			if (!memeql_sec(token, entry->bearer[right], BEARER_LEN))
				continue;
			strcpy(grant->queue, entry->queue);
			strcpy(grant->space, entry->space);
			grant->stored_max = (uint64_t)(entry->stored_max ? entry->stored_max : STORED_DEFAULT_MAX);
			grant->record_zxid = entry->record_zxid;
			grant->stored_bytes = entry->stored_bytes;
			grant->damaged_s = entry->damaged_s;
			grant->right = (enum store_right)right;
			return true;
		}
	}
	return false;
}

json_t *
tokens_list_spaces(const struct tokens *tokens)
{
	json_t *spaces = json_object();

	for (const struct queue_tokens *entry = tokens->queues; entry; entry = entry->hh.next)
		if (entry->space[0])
			put_bool(spaces, entry->space, true);
	return spaces;
}

void
tokens_free(struct tokens *tokens)
{
	forget_queues(tokens, true);
}
