/* SPDX-License-Identifier: Apache-2.0 */
/*
 * dismiss.c: writes the transaction "dismiss" of PROTOCOL.md.
 */
#include "config.h"

#include "lib/methods/task/dismiss.h"

#include "lib/reader/describe.h"
#include "lib/reader/select.h"

struct dismissal {
	struct zkq_call *call;
	json_t *tasks; /* the members that identify each selected failure */
	json_t *handled;
};

static void
keep_failure(void *tasks, json_t *task)
{
	if (has_any(task, "state", "failed timeout lost expired"))
		add_value(tasks, copy_members(json_object(), task, "id job_id member"));
}

/* The check keeps a label from outliving its result. */
static void
plan_dismissal(const struct dismissal *dismissal, size_t index)
{
	struct plan *plan = &dismissal->call->plan;
	struct task_id id;

	if (!id_parse(get_string(json_array_get(dismissal->tasks, index), "id"), &id))
		return;
	struct zk_request *multi = plan_multi(plan, "dismiss", 0, index);

	add_check(plan, multi, node_of_token(NODE_RESULT, id.queue, id.seg, id.token), ANY_VERSION);
	add_create(plan, multi, node_label(&id, LABEL_DISMISSED), 0, NULL);
}

static void
on_dismissal(void *context, const struct zk_reply *reply)
{
	const struct dismissal *dismissal = context;
	json_t *task = json_array_get(dismissal->tasks, reply->arg);
	const char *id = get_string(task, "id");
	/* A result that retention has just removed is no longer a problem either. */
	const bool dismissed = reply->rc == RC_OK || reply->rc == RC_NODEEXISTS || reply->rc == RC_NONODE;

	if (reply->rc == RC_UNKNOWN) {
		plan_dismissal(dismissal, reply->arg);
		return;
	}
	json_t *item = dismissed ? json_pack("{ss}", "message", "dismissed")
				 : error_item(dismissal->call->handle, id, error_of_rc(reply->rc), NULL);

	json_object_update(item, task);
	put_bool(item, "requested", dismissed);
	put_bool(item, "discarded", dismissed);
	put_bool(dismissal->handled, id, true);
	call_emit(dismissal->call, item);
}

int
dismiss_failures(struct zkq_call *call, json_t *handled)
{
	const struct filter filter = filter_parse(call->request, SELECT_FAILED);
	json_auto_t *tasks = json_array();
	struct dismissal dismissal = { call, tasks, handled };

	/* The caller rejects a request that selects nothing. */
	if ((!filter.given && !json_object_get(call->request, "ids")) || filter_allows_only(&filter, "dead"))
		return ZKQ_OK;
	const int error = select_objects(call, &filter, true, keep_failure, tasks);

	if (error != ZKQ_OK)
		return error;
	for (size_t i = 0; i < json_array_size(tasks); i++)
		plan_dismissal(&dismissal, i);
	return call_outcome(call, call_read(call, on_dismissal, &dismissal));
}
