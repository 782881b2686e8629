/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq_inject is the zkq command with the real libzkq, linked with --wrap so that tests can make single library calls
 * fail in ways that a server does not produce on demand.
 *
 * ZKQ_INJECT holds words of the form NAME=NUMBER, which are described at struct intercepted.
 */
#include "config.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "base/members.h"
#include "zkq.h"

int __real_zkq_call_json(struct zkq *handle, const char *method, json_t *request, zkq_json_item_fn *on_item,
    zkq_json_reply_fn *on_reply, void *context, struct zkq_call **started);
__typeof__(__real_zkq_call_json) __wrap_zkq_call_json;

static int
injected(const char *name)
{
	size_t len = strlen(name);

	for (const char *word = getenv("ZKQ_INJECT"); word && *word; word += strcspn(word, " "), word += *word == ' ')
		if (strncmp(word, name, len) == 0 && word[len] == '=')
			return atoi(word + len + 1);
	return 0;
}

/*
 * "METHOD=ERROR", as in "task.get=ETIMEOUT": the method fails without running.
 * "METHOD.after=ERROR": the method runs, and then fails.
 * "figures=1": cluster.bench does not run, and returns fixed figures.
 * "METHOD.signal=N": the process receives the signal when the method starts.
 * "METHOD.each=ERROR from=N": the method runs, and its items from the Nth on get the member "error".
 * "lose=N": the output of stream N is lost. "missed=N": task.output reports N attempts as missed.
 * "overdue=1": active schedules are overdue.
 */
struct intercepted {
	int error, item_error;
	zkq_json_item_fn *on_item;
	zkq_json_reply_fn *on_reply;
	void *context;
};

static int
injected_for(const char *method, const char *suffix)
{
	char name[64];

	snprintf(name, sizeof name, "%s%s", method, suffix);
	return injected(name);
}

static void
put_error(json_t *object, int error)
{
	json_t *member = put_value(object, "error", json_object());

	put_string(member, "code", zkq_error_code(error));
	put_string(member, "message", zkq_strerror(error));
	put_bool(member, "retry_safe", error != ZKQ_EUNKNOWN && error != ZKQ_ETIMEOUT);
}

static void
alter_item(const struct intercepted *call, json_t *item)
{
	static int items;

	if (injected("overdue") && get_string(item, "next"))
		put_bool(item, "overdue", true);
	if (call->item_error && ++items >= injected("from"))
		put_error(item, call->item_error);
}

static void
intercept_item(void *context, json_t *item)
{
	const struct intercepted *call = context;

	alter_item(call, item);
	if (injected("lose") && has_string(item, "stream", injected("lose") == 1 ? "stdout" : "stderr"))
		return;
	call->on_item(call->context, item);
}

static void
intercept_reply(void *context, int error, json_t *reply)
{
	struct intercepted *call = context;
	const json_t *items = json_object_get(reply, "items");

	for (size_t i = 0; i < json_array_size(items); i++)
		alter_item(call, json_array_get(items, i));
	/* An error that all tasks of task.submit share is also the error of the call. */
	const json_t *first = json_array_get(items, 0);
	if (call->item_error && json_object_get(first, "error") && has_string(reply, "schema", "zkq.task.submit/1")) {
		error = call->item_error;
		put_string(reply, "schema", "zkq.error/1");
		put_error(reply, error);
		put_string(json_object_get(reply, "error"), "id",
		    error == ZKQ_EUNKNOWN ? get_string(first, "id") : NULL);
	}
	if (injected("missed"))
		put_int(reply, "missed_attempts", injected("missed"));
	if (injected("figures")) {
		json_object_clear(reply);
		json_object_update_new(reply,
		    json_pack("{sf sf si si si si}", "write_ms", 0.75, "write_p99_ms", 2.5, "creates_per_second", 12000,
			"operations_per_second", 150000, "tasks_per_second", 24390, "single_tasks_per_second", 4444));
		error = ZKQ_OK;
	}
	if (call->error) {
		json_object_clear(reply);
		put_string(reply, "schema", "zkq.error/1");
		put_error(reply, call->error);
	}
	call->on_reply(call->context, call->error ? call->error : error, reply);
	free(call);
}

int
__wrap_zkq_call_json(struct zkq *handle, const char *method, json_t *request, zkq_json_item_fn *on_item,
    zkq_json_reply_fn *on_reply, void *context, struct zkq_call **started)
{
	struct intercepted *call = malloc(sizeof *call);

	*call = (struct intercepted){ injected(method) ? injected(method) : injected_for(method, ".after"),
		get_bool(request, "dry_run") ? 0 : injected_for(method, ".each"), on_item, on_reply, context };
	if (injected_for(method, ".signal"))
		raise(injected_for(method, ".signal"));
	return __real_zkq_call_json(handle, injected(method) || injected("figures") ? "" : method, request,
	    on_item ? intercept_item : NULL, intercept_reply, call, started);
}
