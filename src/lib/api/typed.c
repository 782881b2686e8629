/* SPDX-License-Identifier: Apache-2.0 */
/*
 * typed.c: zkq_submit(), zkq_wait(), zkq_get() and zkq_cancel(), which translate between structs and methods.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "lib/api/api.h"
#include "lib/reader/describe.h"

/* Returns ZKQ_EINVAL if the id names several members. Only the job shows whether a stage has several. */
static int
check_single(struct zkq *handle, const char *id, int timeout_ms)
{
	const char *brackets = strchr(id, '[');
	json_auto_t *reply = NULL;
	int error = ZKQ_OK;

	if (!brackets && strchr(id, '/'))
		error = call_sync(handle, "task.select", json_pack("{s[s] sb}", "ids", id, "literal_ids", true),
		    timeout_ms, &reply);
	if (get_element(reply, "items", 1) || (brackets && strpbrk(brackets, "*,-")))
		return error_remember(ZKQ_EINVAL, "%s: names several members; use zkq_call()", id);
	return error;
}

/* Runs a method about one task. Returns the error of the call or of its item. *item is a new reference, or NULL. */
static int
call_for_item(struct zkq *handle, const char *method, json_t *request, int timeout_ms, json_t **item)
{
	const char *id = json_string_value(get_element(request, "ids", 0));
	json_t *reply;
	/* Reject an id that names several members of a job, because only one outcome can be returned. */
	const int refusal = id ? check_single(handle, id, timeout_ms) : ZKQ_OK;

	if (refusal != ZKQ_OK) {
		json_decref(request);
		*item = NULL;
		return refusal;
	}
	const int error = call_sync(handle, method, request, timeout_ms, &reply);

	*item = json_incref(get_element(reply, "items", 0));
	json_decref(reply);
	const json_t *failure = json_object_get(*item, "error");
	if (failure)
		return error_remember(error_of_code(get_string(failure, "code")), "%s", get_string(failure, "message"));
	return error;
}

static json_t *
request_for(const char *id)
{
	json_t *request = json_object();

	add_string(put_value(request, "ids", json_array()), id ? id : "");
	put_bool(request, "literal_ids", true);
	return request;
}

/* Omits a text that is NULL. Returns false if it is not UTF-8. */
static bool
put_text(json_t *object, const char *key, const char *text)
{
	return !text || json_object_set_new(object, key, json_string(text)) == 0;
}

static bool
put_argv(json_t *object, const char *const *words)
{
	json_t *argv = put_value(object, "argv", json_array());

	for (; *words; words++)
		if (json_array_append_new(argv, json_string(*words)) != 0)
			return false;
	return true;
}

static bool
put_env(json_t *object, const char *const *pairs)
{
	json_t *env = put_value(object, "env", json_object());

	for (const char *const *pair = pairs; *pair; pair++) {
		const char *equals = strchr(*pair, '=');

		if (!equals || json_object_setn_new(env, *pair, (size_t)(equals - *pair), json_string(equals + 1)) != 0)
			return false;
	}
	return true;
}

/* Returns NULL, or what is wrong. */
static const char *
describe_command(json_t *object, const struct zkq_task *task)
{
	const struct zkq_task zeros = { 0 };

	if (memcmp(task->reserved, zeros.reserved, sizeof task->reserved) != 0)
		return "reserved: must be zero";
	if (task->argv && !put_argv(object, task->argv))
		return "argv: expected text in UTF-8";
	if (task->env && !put_env(object, task->env))
		return "env: expected NAME=VALUE in UTF-8";
	if (!put_text(object, "name", task->name) || !put_text(object, "cwd", task->cwd) ||
	    !put_text(object, "idempotency_key", task->idempotency_key))
		return "name, cwd or idempotency_key: expected text in UTF-8";
	if (task->input_size && !task->input)
		return "input: must not be NULL unless input_size is 0";

	/* put_bytes() would keep text with NUL as a string, which is valid in a reply but not in a task. */
	if (task->input_size)
		put_value(object, "stdin_base64", encode_base64(task->input, task->input_size));
	if (task->priority)
		put_int(object, "priority", task->priority == ZKQ_PRIORITY_LOWEST ? 0 : task->priority);
	if (task->retries)
		put_int(object, "retries", task->retries);
	if (task->time_limit_ms)
		put_ms(object, "time_limit", task->time_limit_ms);
	return NULL;
}

/* Replaces *object by a task that has the files, or by NULL after an error. */
static int
attach_files(struct zkq *handle, const struct zkq_task *task, json_t **object)
{
	json_t *request = json_pack("{so s[]}", "task", *object, "files");
	json_auto_t *reply = NULL;

	put_string(request, "queue", task->queue);
	for (const char *const *path = task->send; *path; path++)
		put_string(add_value(json_object_get(request, "files"), json_object()), "path", *path);
	const int error = call_sync(handle, "task.attach", request, 0, &reply);
	*object = error ? NULL : json_incref(json_object_get(reply, "task"));
	return error;
}

int
zkq_submit(struct zkq *handle, const struct zkq_task *task, char *id)
{
	if (id)
		id[0] = '\0';
	if (!task)
		return error_remember(ZKQ_EINVAL, "task: must not be NULL");

	json_t *object = task->json ? parse_json(task->json, JSON_REJECT_DUPLICATES, NULL) : json_object();
	const char *problem = json_is_object(object) ? describe_command(object, task) : "json: expected a JSON object";
	if (problem) {
		json_decref(object);
		return error_remember(ZKQ_EINVAL, "%s", problem);
	}
	if (task->send) {
		const int error = attach_files(handle, task, &object);

		if (error != ZKQ_OK)
			return error;
	}

	json_t *request = json_object();
	put_string(request, "queue", task->queue);
	add_value(put_value(request, "tasks", json_array()), object);

	json_t *item;
	const int error = call_for_item(handle, "task.submit", request, 0, &item);
	if (id && get_string(item, "id"))
		snprintf(id, ZKQ_ID_SIZE, "%s", get_string(item, "id"));
	json_decref(item);
	return error;
}

/* Copies the string to *end, and advances *end. */
static const char *
append(char **end, const char *text, size_t len)
{
	if (!text)
		return NULL;
	const char *copy = memcpy(*end, text, len);
	*end += len + 1;
	return copy;
}

static const char *
append_member(char **end, const json_t *task, const char *key)
{
	return append(end, get_string(task, key), json_string_length(json_object_get(task, key)));
}

/* Returns one block of memory, so that zkq_free() releases it. */
static struct zkq_info *
make_info(const json_t *task)
{
	char *json = dump_json(task);
	size_t tail_size;
	char *tail = get_bytes(task, "tail", &tail_size);
	/*
	 * Twice the length of the JSON text is enough: one copy of it, and the other strings, which are all parts of
	 * it.
	 */
	struct zkq_info *info = xcalloc(1, sizeof *info + 2 * (strlen(json) + 1));
	char *end = (char *)(info + 1);

	info->id = append_member(&end, task, "id");
	info->state = append_member(&end, task, "state");
	info->reason = append_member(&end, task, "reason");
	info->worker = append_member(&end, task, "worker");
	info->ended = describes_result(task);
	info->exit_code = (int)get_int(task, "exit", -1);
	info->signal = (int)get_int(task, "signal", 0);
	info->attempt = (int)get_int(task, "attempt", 0);
	info->run_seconds = get_real(task, "run_seconds");
	info->tail = append(&end, tail ? tail : "", tail_size);
	info->tail_size = tail_size;
	info->json = append(&end, json, strlen(json));
	free(tail);
	free(json);
	return info;
}

static int
call_for_info(struct zkq *handle, const char *method, const char *id, int timeout_ms, struct zkq_info **info)
{
	json_t *item;
	const int error = call_for_item(handle, method, request_for(id), timeout_ms, &item);

	if (info)
		*info = error == ZKQ_OK ? make_info(item) : NULL;
	json_decref(item);
	return error;
}

int
zkq_wait(struct zkq *handle, const char *id, int timeout_ms, struct zkq_info **info)
{
	return call_for_info(handle, "task.wait", id, timeout_ms, info);
}

int
zkq_get(struct zkq *handle, const char *id, struct zkq_info **info)
{
	return call_for_info(handle, "task.get", id, 0, info);
}

int
zkq_cancel(struct zkq *handle, const char *id, const char *reason)
{
	json_t *request = request_for(id);
	json_t *item;

	put_string(request, "reason", reason);
	put_bool(request, "brief", true);
	int error = call_for_item(handle, "task.cancel", request, 0, &item);
	if (error == ZKQ_OK && get_bool(item, "pending"))
		error = error_remember(ZKQ_ETIMEOUT, "%s: the request is stored, but has not taken effect yet", id);
	json_decref(item);
	return error;
}
