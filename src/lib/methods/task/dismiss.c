/* SPDX-License-Identifier: Apache-2.0 */
/*
 * dismiss.c: writes the transaction "dismiss" of PROTOCOL.md.
 */
#include "config.h"

#include "lib/methods/task/dismiss.h"

#include "lib/reader/describe.h"
#include "lib/reader/members.h"
#include "lib/reader/select.h"

struct dismissal {
	struct zkq_call *call;
	json_t *tasks; /* the members that identify each selected failure */
	json_t *handled;
	json_t *other_jobs;  /* ids of jobs that have not failed, but may have failed members */
	struct job_info job; /* the one whose members are being added */
};

static void
keep_failure(void *context, json_t *task)
{
	const struct dismissal *dismissal = context;

	if (has_any(task, "state", "failed timeout lost expired"))
		add_value(dismissal->tasks, copy_members(json_object(), task, "id job_id member"));
	else if (json_object_get(task, "job") && !has_string(task, "state", "done"))
		add_string(dismissal->other_jobs, get_string(task, "id"));
}

static int
keep_member(void *context, const struct task_id *id)
{
	const struct dismissal *dismissal = context;
	json_t *task = add_value(dismissal->tasks, json_pack("{ss}", "job_id", dismissal->job.name));

	put_id(task, "id", id);
	describe_member(task, id);
	put_bool(dismissal->handled, dismissal->job.name, true);
	return ZKQ_OK;
}

static int
keep_failed_members(struct dismissal *dismissal, const char *job_id)
{
	json_auto_t *selector = json_pack("{s[ssss]}", "states", "failed", "timeout", "lost", "expired");
	const struct filter filter = filter_parse(selector, SELECT_ALL);
	struct member_search search = {
		.job = &dismissal->job, .filter = &filter, .each = keep_member, .context = dismissal
	};
	struct task_id id;

	dismissal->job = (struct job_info){ 0 };
	int error = id_parse(job_id, &id) ? job_read(dismissal->call, &id, &dismissal->job) : ZKQ_ENOENT;

	if (error == ZKQ_OK)
		error = job_members(dismissal->call, &search);
	job_info_free(&dismissal->job);
	return error;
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
	json_auto_t *tasks = json_array(), *jobs = json_array();
	struct dismissal dismissal = { .call = call, .tasks = tasks, .handled = handled, .other_jobs = jobs };

	/* The caller rejects a request that selects nothing. */
	if ((!filter.given && !json_object_get(call->request, "ids")) || filter_allows_only(&filter, "dead"))
		return ZKQ_OK;
	int error = select_objects(call, &filter, true, keep_failure, &dismissal);

	EACH_ITEM (job, jobs)
		if (error == ZKQ_OK)
			error = keep_failed_members(&dismissal, json_string_value(job));
	if (error != ZKQ_OK)
		return error;
	for (size_t i = 0; i < json_array_size(tasks); i++)
		plan_dismissal(&dismissal, i);
	return call_outcome(call, call_read(call, on_dismissal, &dismissal));
}
