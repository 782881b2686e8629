/* SPDX-License-Identifier: Apache-2.0 */
/*
 * signature.c: computes and verifies the signatures of tasks, jobs and hooks.
 *
 * A signature is a list of MACs (message authentication codes), separated by spaces. That of a task has one MAC for the
 * whole text, followed by one for each hook command and notification target. A hook record can therefore prove its
 * commands with a copy of the signature alone, without the text of the task.
 */
#include "config.h"

#include "codec/signature.h"

#include <nettle/base16.h>
#include <nettle/hmac.h>
#include <nettle/memops.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>

#include "codec/json.h"
#include "codec/json_fields.h"
#include "codec/path.h"
#include "core/model/job.h"
#include "core/util/digest.h"
#include "core/util/json_scan.h"

#define MAC_BYTES 16 /* HMAC-SHA-256 truncated to 128 bits, because each waiting task stores one */
#define MAC_LEN BASE16_ENCODE_LENGTH(MAC_BYTES)

/* ---- MACs ---- */

/* A statement that a MAC proves: a holder of the key has given these bytes to the task id for this purpose. */
struct statement {
	const char *key;
	const struct task_id *id;
	const char *purpose;
	const char *data;
	size_t len;
};

static void
compute_mac(const struct statement *statement, char mac[MAC_LEN])
{
	struct hmac_sha256_ctx context;
	uint8_t digest[MAC_BYTES];
	char id[ID_MAX + 1];

	id_write(statement->id, id);
	hmac_sha256_set_key(&context, strlen(statement->key), (const uint8_t *)statement->key);
	hmac_sha256_update(&context, strlen(statement->purpose) + 1, (const uint8_t *)statement->purpose);
	hmac_sha256_update(&context, strlen(id) + 1, (const uint8_t *)id);
	hmac_sha256_update(&context, statement->len, (const uint8_t *)statement->data);
	WRITE_DIGEST(hmac_sha256_digest, &context, sizeof digest, digest);
	base16_encode_update(mac, sizeof digest, digest);
}

static void
append_mac(struct text *signature, const struct statement *statement)
{
	char mac[MAC_LEN];

	compute_mac(statement, mac);
	text_append(signature, signature->len ? " " : "");
	text_raw(signature, mac, MAC_LEN);
}

/* Returns whether the len bytes of signature contain the MAC of the statement. */
static bool
has_mac(const char *signature, size_t len, const struct statement *statement)
{
	char mac[MAC_LEN];

	compute_mac(statement, mac);
	for (size_t at = 0; statement->key[0] && at + MAC_LEN <= len; at += MAC_LEN + 1)
		if (memeql_sec(signature + at, mac, MAC_LEN))
			return true;
	return false;
}

/* ---- hooks ---- */

/* Appends the MACs of count strings, and skips those that are NULL. */
static void
append_macs(struct text *signature, struct statement statement, const char *const *strings, int count)
{
	for (int i = 0; i < count; i++) {
		if (!strings[i])
			continue;
		statement.data = strings[i];
		statement.len = strlen(strings[i]);
		append_mac(signature, &statement);
	}
}

/* Removes the strings whose MAC is not in the record's signature, and updates *count and hook->rejected. */
static void
remove_unsigned(struct rec_hook *hook, struct statement statement, const char **strings, int *count)
{
	int kept = 0;

	for (int i = 0; i < *count; i++) {
		statement.data = strings[i];
		statement.len = strlen(strings[i]);
		if (hook->signature && has_mac(hook->signature, strlen(hook->signature), &statement))
			strings[kept++] = strings[i];
		else
			hook->rejected = strings[i];
	}
	*count = kept;
}

void
signature_verify_hook(const char *key, const struct task_id *id, struct rec_hook *hook)
{
	remove_unsigned(hook, (struct statement){ key, id, .purpose = "notify" }, hook->targets, &hook->target_count);
	remove_unsigned(hook, (struct statement){ key, id, .purpose = "command" }, hook->commands,
	    &hook->command_count);
}

/* ---- tasks ---- */

/* Returns the statement about a task's JSON, which covers all bytes before its signature or its closing brace. */
static struct statement
task_statement(const char *key, const struct task_id *id, const char *text, size_t len)
{
	return (struct statement){ key, id, "task", text, len - signature_size(text, len) - 1 };
}

/* Saves decoding most tasks. */
static bool
may_have_hooks(const char *text, size_t len)
{
	for (const struct field *field = hooks_fields; field->type != FIELD_END; field++)
		if (json_scan_has(text, len, field->key))
			return true;
	return json_scan_has(text, len, "job_shared"); /* its members count as those of the task */
}

const char *
signature_of_task(struct arena *arena, const char *key, const struct task_id *id, const char *text, size_t len)
{
	const struct statement statement = task_statement(key, id, text, len);
	struct text signature = { .arena = arena };
	struct task_spec spec;
	const char *why;

	append_mac(&signature, &statement);
	if (may_have_hooks(text, len) && task_decode(arena, text, len, &spec, &why)) {
		const char *const commands[] = { spec.hooks.on_fail, spec.hooks.on_done, spec.hooks.on_end };

		append_macs(&signature, (struct statement){ key, id, .purpose = "command" }, commands, 3);
		append_macs(&signature, (struct statement){ key, id, .purpose = "notify" }, spec.hooks.notify,
		    spec.hooks.notify_count);
	}
	return signature.data;
}

bool
signature_verify_task(const char *key, const struct task_id *id, const char *text)
{
	const size_t len = strlen(text), size = signature_size(text, len);

	if (size == 0)
		return false;
	const struct statement statement = task_statement(key, id, text, len);
	return has_mac(text + statement.len + strlen(SIG_START), size - strlen(SIG_START), &statement);
}

/* Returns the signed text, or text itself if it is not an object with fields, as may be the case in a damaged tree. */
static const char *
sign_task(struct arena *arena, const char *key, const struct task_id *id, const char *text, size_t *len)
{
	if (*len <= 2 || text[*len - 1] != '}')
		return text;
	/* Remove a field "sig" that is not the last one, because duplicate fields are invalid. */
	if (!signature_size(text, *len) && json_scan_has(text, *len, "sig"))
		text = encode_changed_task(arena, &(struct rec_task){ .text = text, .len = *len }, len);
	return signature_attach(arena, text, len, signature_of_task(arena, key, id, text, *len));
}

static struct rec_batch
sign_batch(struct arena *arena, const char *key, const struct task_id *batch_id, const struct rec_batch *batch)
{
	struct rec_task *tasks = arena_alloc(arena, (size_t)batch->count * sizeof *tasks);
	struct task_id id = *batch_id;

	for (int i = 0; i < batch->count; i++) {
		snprintf(id.token + TOKEN_LEN, sizeof id.token - TOKEN_LEN, "x%u", (unsigned)i % MULTI_TASKS_MAX);
		tasks[i].len = batch->tasks[i].len;
		tasks[i].text = sign_task(arena, key, &id, batch->tasks[i].text, &tasks[i].len);
	}
	return (struct rec_batch){ tasks, batch->count };
}

/* ---- jobs ---- */

/*
 * Returns a block with the signatures of its members added, in arena, and sets *signed_len. id has the queue, segment
 * and token of the block. An invalid block is returned unchanged.
 */
static const char *
sign_block(struct arena *arena, const char *key, const struct task_id *id, const char *data, size_t len,
    size_t *signed_len)
{
	struct arena scratch = { 0 };
	const char *const *texts = block_member_texts(&scratch, data, len);
	struct text text = { .arena = arena };
	struct task_id member = *id;
	const char *signatures[MULTI_TASKS_MAX];
	uint32_t first;
	int count = 0;

	if (!token_is_member(id->token, NULL, &first) || !texts) {
		text_raw(&text, data, *signed_len = len);
		arena_free(&scratch);
		return text.data;
	}
	for (int i = 0; i < MULTI_TASKS_MAX; i++) {
		signatures[i] = "";
		if (!texts[i])
			continue;
		token_of_member(id->token, first + (uint32_t)i, member.token);
		signatures[i] = signature_of_task(&scratch, key, &member, texts[i], strlen(texts[i]));
		count = i + 1;
	}
	text_raw(&text, data, len - 1); /* without the closing brace */
	text_strings(&text, "sigs", signatures, count);
	arena_free(&scratch);
	return text_close(&text, signed_len);
}

/*
 * Returns the statement about a job's data. The data is stored outside the segments, so the segment number is left out
 * of *id. JSON has no raw newline, which makes the separator unambiguous.
 */
static struct statement
job_statement(struct arena *arena, const char *key, struct task_id *id, const struct rec_job_data *data)
{
	const char *text =
	    arena_printf(arena, "%s\n%s", data->shared ? data->shared : "", data->stages ? data->stages : "");

	id->seg = 0;
	return (struct statement){ key, id, "job", text, strlen(text) };
}

bool
signature_verify_job(const char *key, const struct task_id *id, const struct rec_job_data *data)
{
	struct arena arena = { 0 };
	struct task_id job = *id;

	if (!data->shared && !data->stages)
		return true;
	const struct statement statement = job_statement(&arena, key, &job, data);
	const bool valid = data->signature && has_mac(data->signature, strlen(data->signature), &statement);

	arena_free(&arena);
	return valid;
}

/* Decoding reformats the JSON of the stages and shared files, so the signature must cover the decoded form. */
static const char *
signature_of_job(struct arena *arena, const char *key, struct task_id id, const struct record *record)
{
	struct text signature = { .arena = arena };
	struct record decoded;
	const char *why;
	size_t len;
	const char *text = record_encode(arena, record, &len);

	record_decode(arena, REC_JOB_DATA, text, len, &decoded, &why);
	const struct statement statement = job_statement(arena, key, &id, &decoded.job_data);
	append_mac(&signature, &statement);
	return signature.data;
}

/* ---- operations ---- */

static const char *
generate_key(struct arena *arena, size_t *len)
{
	char *key = arena_alloc(arena, SIGNING_KEY_LEN + 1);
	uint8_t bytes[SIGNING_KEY_LEN / 2];

	if (getentropy(bytes, sizeof bytes) != 0)
		return NULL;
	base16_encode_update(key, sizeof bytes, bytes);
	*len = SIGNING_KEY_LEN;
	return key;
}

static const char *
encode_signed(struct arena *arena, const char *key, const struct node *node, struct record record, size_t *len)
{
	const struct task_id id =
	    task_id_of(node->queue, node->seg, node->kind == NODE_BATCH ? node->batch : node->task.token);
	struct text signature = { .arena = arena };

	if (node->kind == NODE_TASK)
		return sign_task(arena, key, &id, record_encode(arena, &record, len), len);
	if (record.kind == REC_BYTES)
		return sign_block(arena, key, &id, record.bytes.data, record.bytes.len, len);
	if (record.kind == REC_BATCH) {
		record.batch = sign_batch(arena, key, &id, &record.batch);
	} else if (record.kind == REC_JOB_DATA) {
		record.job_data.signature = signature_of_job(arena, key, id, &record);
	} else if (record.kind == REC_HOOK) {
		/* The hook records that the leader signs have no commands. */
		append_macs(&signature, (struct statement){ key, &id, .purpose = "notify" }, record.hook.targets,
		    record.hook.target_count);
		record.hook.signature = signature.data;
	}
	return record_encode(arena, &record, len);
}

const char *
signature_encode(struct arena *arena, const struct op *op, size_t *len)
{
	const enum node_kind kind = op->node.kind;

	*len = 0;
	if (!op->record)
		return kind == NODE_SIGNING_KEY ? generate_key(arena, len) : "";
	if (op->signing_key && op->signing_key[0] &&
	    (kind == NODE_TASK || kind == NODE_BATCH || kind == NODE_JOB_DATA || kind == NODE_HOOK))
		return encode_signed(arena, op->signing_key, &op->node, *op->record, len);
	return record_encode(arena, op->record, len);
}
