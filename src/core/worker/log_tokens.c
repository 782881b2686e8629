/* SPDX-License-Identifier: Apache-2.0 */
/*
 * log_tokens.c: writes queues/<q>/logkeys/<w>, one queue at a time; see log_tokens.h.
 */
#include "core/worker/log_tokens.h"

#include <assert.h>
#include <string.h>

#include "core/util/array.h"
#include "core/worker/state.h"

static struct log_token *
find_token(struct log_tokens *tokens, const char *queue)
{
	for (int i = 0; i < tokens->count; i++)
		if (strcmp(tokens->list[i].queue, queue) == 0)
			return &tokens->list[i];
	struct log_token *token = array_add(&tokens->list, &tokens->count, &tokens->room, sizeof *token);
	*token = (struct log_token){ 0 };
	strcpy(token->queue, queue);
	return token;
}

void
log_tokens_publish_all(struct worker *worker)
{
	struct log_tokens *tokens = &worker->log_tokens;

	for (int i = 0; i < worker->self.queue_count; i++)
		find_token(tokens, worker->self.queues[i]);
	for (int i = 0; i < tokens->count; i++)
		tokens->list[i].wanted = tokens->due = true;
}

void
worker_set_log_secret(struct worker *worker, const char *secret)
{
	assert(strlen(secret) < sizeof worker->log_tokens.secret);
	strcpy(worker->log_tokens.secret, secret);
	log_tokens_publish_all(worker);
}

void
log_tokens_publish(struct worker *worker, const char *queue)
{
	find_token(&worker->log_tokens, queue)->wanted = worker->log_tokens.due = true;
}

static void
add_token(struct worker *worker, struct zk_request *multi, struct node node, uint32_t first_segment, bool replace)
{
	const char *suffix = first_segment ? arena_printf(&worker->plan->arena, ".%u", (unsigned)first_segment) : "";
	const char *scope = arena_printf(&worker->plan->arena, "%s%s%s", node.queue,
	    node.kind == NODE_FILEKEY ? FILES_TOKEN_SUFFIX : "", suffix);
	struct record record = { .kind = REC_BYTES };
	char text[LOG_TOKEN_MAX + 1];

	worker->log_tokens.derive(worker->log_tokens.secret, scope, text);
	record.bytes.data =
	    arena_printf(&worker->plan->arena, "{\"v\":1,\"log\":\"%s\",\"pin\":\"%s\",\"token\":\"%s%s\"}",
		worker->self.log, worker->self.pin ? worker->self.pin : "", text, suffix);
	record.bytes.len = strlen(record.bytes.data);
	if (replace)
		add_delete(worker->plan, multi, node, ANY_VERSION);
	add_create(worker->plan, multi, node, CREATE_EPHEMERAL, &record);
}

void
log_tokens_drive(struct worker *worker)
{
	struct log_tokens *tokens = &worker->log_tokens;
	int i = 0;

	assert(worker->reg.state == REG_DONE);
	if (!tokens->due || tokens->busy || !tokens->secret[0])
		return;
	while (i < tokens->count && !tokens->list[i].wanted)
		i++;
	if (!(tokens->busy = tokens->due = i < tokens->count))
		return;
	struct log_token *token = &tokens->list[i];
	/* Only the watch matters: the queue may not exist yet, or may be deleted and created again. */
	plan_exists(worker->plan, TAG_SYNC, 0, node_of_queue(NODE_LOGKEYS, token->queue), true);
	plan_get(worker->plan, TAG_LOGKEY, (uint64_t)i, node_of_queue(NODE_RETIRED, token->queue), REC_TAIL, false);
	token->wanted = false;
}

static void
on_retired_read(struct worker *worker, struct log_token *token, const struct zk_reply *reply)
{
	const uint32_t first_segment = reply->rc == RC_OK && !reply->bad ? reply->record.tail.tail : 0;

	/* If the secret has changed since the read, that may be for the key of a newer queue. */
	token->wanted |= worker->reg.state != REG_DONE;
	if (token->wanted)
		return;
	struct zk_request *multi = step_txn(worker, "log-key", TAG_LOGKEY, reply->arg);
	add_token(worker, multi, node_logkey(token->queue, worker->name), first_segment, token->replace);
	add_token(worker, multi, node_filekey(token->queue, worker->name), first_segment, token->replace_files);
	worker->log_tokens.busy = true;
}

void
log_tokens_reply(struct worker *worker, const struct zk_reply *reply)
{
	struct log_tokens *tokens = &worker->log_tokens;
	struct log_token *token = &tokens->list[reply->arg];

	assert(tokens->busy && tokens->due);
	tokens->busy = false;
	if (reply->kind == REQ_GET && (reply->rc == RC_OK || reply->rc == RC_NONODE)) {
		on_retired_read(worker, token, reply);
	} else if (reply->rc == RC_OK) {
		token->replace = token->replace_files = true;
		renew_confirmed(worker, reply->sent_ms);
	} else if (step_unanswered(reply)) {
		token->wanted = true; /* if the request was applied, the retry replaces its znode */
	} else if (reply_refused(reply, OP_CREATE, NODE_FILEKEY, RC_NODEEXISTS) ||
	    reply_refused(reply, OP_DELETE, NODE_FILEKEY, RC_NONODE)) {
		token->replace_files = reply->rc == RC_NODEEXISTS;
		token->wanted = true;
	} else if (reply->rc == RC_NODEEXISTS || reply_refused(reply, OP_DELETE, NODE_LOGKEY, RC_NONODE)) {
		token->replace = token->replace_files = reply->rc == RC_NODEEXISTS;
		token->wanted = true;
	} else if (!reply_refused(reply, OP_CREATE, NODE_LOGKEY, RC_NONODE) && worker->reg.state == REG_DONE) {
		plan_note(worker->plan, NOTE_WARNING,
		    "worker %s: cannot publish its output token for queue %s, so clients cannot read that output: %s",
		    worker->name, token->queue, rc_word(reply->rc));
	}
}
