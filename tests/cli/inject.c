/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq_inject is the zkq command with the real libzkq, linked with --wrap so that tests can make single library calls
 * fail in ways that a server does not produce on demand.
 *
 * ZKQ_INJECT holds words of the form NAME=NUMBER. For each function that is declared with FAIL() below, NAME is the
 * first argument of the macro and NUMBER is the error that the function returns. The other names are described at
 * their wrappers.
 */
#include "config.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "base/members.h"
#include "zkq.h"

#define REAL(function) __real_##function
#define WRAP(type, function, parameters) \
	type __real_##function parameters __attribute__((weak)); \
	type __wrap_##function parameters; \
	type __wrap_##function parameters

#define FAIL(name, function, parameters, arguments) \
	WRAP(int, function, parameters) \
	{ \
		return injected(name) ? injected(name) : __real_##function arguments; \
	}

/* For requests about many tasks: with "each=ERROR", the callback receives the error for every task. */
#define FAIL_REQUEST(name, function, parameters, arguments) \
	WRAP(int, function, parameters) \
	{ \
		for (int i = 0; injected("each") && i < count; i++) \
			fn(context, i, injected("each"), NULL); \
		return injected("each") ? ZKQ_OK : injected(name) ? injected(name) : __real_##function arguments; \
	}

#define HANDLE struct zkq *handle
#define IDS const char *const *ids, int count
#define INFO zkq_info_fn *fn, void *context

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

WRAP(int, zkq_call_json,
    (HANDLE, const char *method, json_t *request, zkq_json_item_fn *on_item, zkq_json_reply_fn *on_reply, void *context,
	struct zkq_call **started))
{
	struct intercepted *call = malloc(sizeof *call);

	*call = (struct intercepted){ injected(method) ? injected(method) : injected_for(method, ".after"),
		get_bool(request, "dry_run") ? 0 : injected_for(method, ".each"), on_item, on_reply, context };
	if (injected_for(method, ".signal"))
		raise(injected_for(method, ".signal"));
	return REAL(zkq_call_json)(handle, injected(method) || injected("figures") ? "" : method, request,
	    on_item ? intercept_item : NULL, intercept_reply, call, started);
}

/* clang-format off */
FAIL("delete", zkq_queue_delete_sync, (HANDLE, const char *queue, int force, int ms), (handle, queue, force, ms))
FAIL("doctor", zkq_doctor_sync, (HANDLE, int flags, int ms, zkq_finding_fn *fn, void *context),
    (handle, flags, ms, fn, context))
FAIL("export", zkq_export_sync, (HANDLE, int ms, zkq_line_fn *fn, zkq_count_fn *counted, void *context, int *denied),
    (handle, ms, fn, counted, context, denied))
FAIL("find", zkq_find_sync, (HANDLE, const char *text, int ms, zkq_match_fn *fn, void *context, int *total),
    (handle, text, ms, fn, context, total))
FAIL("ping", zkq_ping_sync, (HANDLE, int ms, zkq_ping_fn *fn, void *context), (handle, ms, fn, context))
FAIL("queues", zkq_queues_sync, (HANDLE, int ms, zkq_queue_fn *fn, void *context), (handle, ms, fn, context))
FAIL("remove", zkq_schedule_remove_sync, (HANDLE, const char *queue, const char *name, int wait, int ms),
    (handle, queue, name, wait, ms))
FAIL("set", zkq_schedule_set_sync, (HANDLE, const char *queue, const char *name, const char *json, int dry, int ms),
    (handle, queue, name, json, dry, ms))

FAIL_REQUEST("hold", zkq_hold_sync, (HANDLE, IDS, const char *reason, int ms, INFO),
    (handle, ids, count, reason, ms, fn, context))
FAIL_REQUEST("migrate", zkq_migrate_sync, (HANDLE, IDS, const char *worker, int there, int ms, INFO),
    (handle, ids, count, worker, there, ms, fn, context))
FAIL_REQUEST("release", zkq_release_sync, (HANDLE, IDS, int ms, INFO), (handle, ids, count, ms, fn, context))
FAIL_REQUEST("update", zkq_update_sync, (HANDLE, IDS, const struct zkq_update *update, int ms, INFO),
    (handle, ids, count, update, ms, fn, context))
/* clang-format on */

/* "connect=ERROR". Otherwise ignore a short --timeout while connecting, so that it expires in the call under test. */
WRAP(int, zkq_connect_sync, (HANDLE, int ms))
{
	return injected("connect") ? injected("connect") : REAL(zkq_connect_sync)(handle, ms < 60000 ? 60000 : ms);
}

/* "patient=1": a query of the workers times out if it is given less than 10 ms, and otherwise never. */
WRAP(int, zkq_workers_sync, (HANDLE, int ms, zkq_worker_fn *fn, void *context))
{
	if (injected("patient") && ms < 10)
		return ZKQ_ETIMEOUT;
	return REAL(zkq_workers_sync)(handle, injected("patient") ? 60000 : ms, fn, context);
}

/* "list=ERROR" */
WRAP(int, zkq_list, (HANDLE, const struct zkq_list_options *how, zkq_info_fn *fn, zkq_done_fn *done, void *context))
{
	if (!injected("list"))
		return REAL(zkq_list)(handle, how, fn, done, context);
	done(context, injected("list"), 0);
	return ZKQ_OK;
}

/* "leave=1": the dispatchers are gone after the first query. */
WRAP(int, zkq_dispatchers_sync, (HANDLE, int ms, zkq_dispatcher_fn *fn, void *context))
{
	static int calls;

	return injected("leave") && calls++ ? ZKQ_OK : REAL(zkq_dispatchers_sync)(handle, ms, fn, context);
}

/*
 * "cancel=ERROR". "each=ERROR from=N": only the tasks before the Nth are cancelled, and the others get the error.
 * ZKQ_EUNKNOWN applies to one task; as after a lost connection, the tasks after it get ZKQ_EUNREACHABLE.
 */
WRAP(int, zkq_cancel_brief_sync, (HANDLE, IDS, const char *reason, int ms, INFO))
{
	int each = injected("each"), sent = !each ? count : injected("from") ? injected("from") - 1 : 0;
	int error = injected("cancel");

	if (!error && sent)
		error = REAL(zkq_cancel_brief_sync)(handle, ids, sent, reason, ms, fn, context);
	for (int i = sent; i < count; i++)
		fn(context, i, each == ZKQ_EUNKNOWN && i > sent ? ZKQ_EUNREACHABLE : each, NULL);
	return error;
}

/* "submit=ERROR from=N": retried tasks from the Nth on get the error. "text=1" adds a text. */
static zkq_retry_fn *real_retry_fn;

static void
on_retried(void *context, int index, const char *old_id, int error, const char *id, int existed, const char *text)
{
	if (injected("submit") && index + 1 >= injected("from")) {
		error = injected("submit");
		id = error == ZKQ_EUNKNOWN ? id : "";
		text = injected("text") ? "injected text" : NULL;
	}
	real_retry_fn(context, index, old_id, error, id, existed, text);
}

WRAP(int, zkq_retry_sync, (HANDLE, IDS, int flags, int ms, zkq_retry_fn *fn, void *context))
{
	real_retry_fn = fn;
	return REAL(zkq_retry_sync)(handle, ids, count, flags, ms, on_retried, context);
}

static zkq_schedule_fn *real_schedule_fn;

static void
on_schedule(void *context, const struct zkq_schedule_info *info)
{
	struct zkq_schedule_info changed = *info;

	if (injected("overdue") && changed.overdue_ms)
		changed.overdue_ms = 1;
	real_schedule_fn(context, &changed);
}

/* "schedules=ERROR". "overdue=1": active schedules are reported as overdue without the usual grace period. */
WRAP(int, zkq_schedules_sync,
    (HANDLE, const char *queue, const char *name, int most, int ms, zkq_schedule_fn *fn, void *context))
{
	real_schedule_fn = fn;
	if (injected("schedules"))
		return injected("schedules");
	return REAL(zkq_schedules_sync)(handle, queue, name, most, ms, on_schedule, context);
}

/* "run=ERROR", after the task was created. */
WRAP(int, zkq_schedule_run_sync, (HANDLE, const char *queue, const char *name, int ms, char *id))
{
	int error = REAL(zkq_schedule_run_sync)(handle, queue, name, ms, id);

	if (injected("run") && injected("run") != ZKQ_EUNKNOWN)
		id[0] = '\0';
	return injected("run") ? injected("run") : error;
}

/*
 * "bench=ERROR". "figures=1": fixed figures replace the measurement; "others=N" sets the write rate of other clients.
 * "signal=N": the process receives the signal when the measurement starts.
 */
WRAP(int, zkq_bench_sync, (HANDLE, int flags, int ms, zkq_count_fn *fn, void *context, struct zkq_bench_info *info))
{
	if (injected("bench") || injected("figures")) {
		const struct zkq_bench_info figures = {
			.write_ms = 0.75, .write_p99_ms = 2.5, .creates = 12000, .operations = 150000
		};

		*info = injected("figures") ? figures : (struct zkq_bench_info){ 0 };
		info->others = injected("others");
		return injected("bench");
	}
	if (injected("signal"))
		raise(injected("signal"));
	return REAL(zkq_bench_sync)(handle, flags, ms, fn, context, info);
}
