/* SPDX-License-Identifier: Apache-2.0 */
/*
 * release.c: the method store.release. Unlike a prune, it waits for nothing, and deletes only returned files.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "lib/handle/method.h"
#include "lib/methods/store/client.h"

static int
release_in_queue(struct zkq_call *call, const char *queue, const json_t *tokens)
{
	char *body = xcheck(json_dumps(tokens, JSON_COMPACT));
	struct store_request request = { .method = "PUT",
		.path = arena_printf(&call->arena, "/release/%s", queue),
		.body = body,
		.body_size = strlen(body) };
	struct store_client client;

	store_client_init(&client, call, queue, STORE_INPUT);
	const int error = store_send(&client, &request);
	free(body);
	return error ? store_fail(&client, error, arena_printf(&call->arena, "queue %s", queue)) : ZKQ_OK;
}

static int
run_release(struct zkq_call *call, const json_t *request)
{
	json_auto_t *queues = json_object();
	const char *queue;
	struct task_id id;
	json_t *tokens;
	int error = ZKQ_OK;

	EACH_ITEM (text, json_object_get(request, "ids")) {
		if (!id_parse(json_string_value(text), &id))
			return call_fail(call, ZKQ_EINVAL, "%s: not the complete id of a task",
			    json_string_value(text));
		add_string(ensure_array(queues, id.queue), id.token);
	}
	json_object_foreach (queues, queue, tokens)
		error = error ? error : release_in_queue(call, queue, tokens);
	return error;
}

const struct method method_store_release = {
	.name = "store.release",
	.params = (const struct param[]){ { "ids", PARAM_STRINGS, .required = true }, { 0 } },
	.run = run_release,
};
