/* SPDX-License-Identifier: Apache-2.0 */
/*
 * dismiss.c: the method task.dismiss. A dismissal is a label beside the unchanged result, and needs no dispatcher.
 * An evicted run of a schedule has no result, so an idempotency key takes the place of the label.
 */
#include "config.h"

#include "lib/methods/task/dismiss.h"

#include <string.h>

#include "lib/handle/method.h"
#include "lib/reader/describe.h"
#include "lib/reader/evicted.h"
#include "lib/reader/history.h"
#include "lib/reader/select.h"

#define TAG_KEY_DIR 1 /* the reply does not matter, because that for the key follows */

struct dismissal {
	struct zkq_call *call;
	json_t *tasks;       /* for each selected failure: the members of its item, "schedule" and "evicted" */
	json_t *jobs;        /* the objects of the selected jobs that have not succeeded */
	struct job_info job; /* the one that is being handled */
};

/* ---- the members of a job ---- */

static void
plan_member_label(struct plan *plan, const struct task_id *id, uint32_t label)
{
	add_create(plan, plan_multi(plan, "label-members", 0, id->seg), node_label(id, label), 0, NULL);
}

struct labelling {
	struct plan *plan;
	struct task_id id;
	uint32_t label;
};

/* A refusal means that the label exists, or that retention has removed the segment's results. */
static void
on_member_label(void *context, const struct zk_reply *reply)
{
	struct labelling *labelling = context;

	labelling->id.seg = (uint32_t)reply->arg;
	if (reply->rc == RC_UNKNOWN)
		plan_member_label(labelling->plan, &labelling->id, labelling->label);
}

int
label_members(struct zkq_call *call, const struct job_info *job, uint32_t label)
{
	struct labelling labelling = { &call->plan, job->id, label };

	for (int i = 0; i < job->data.part_count; i++) {
		const uint32_t seg = job->data.parts[i].seg;

		/* The job's own segment has the original label, and consecutive parts often share a segment. */
		if (seg == job->id.seg || seg == labelling.id.seg)
			continue;
		labelling.id.seg = seg;
		plan_member_label(&call->plan, &labelling.id, label);
	}
	return call_read(call, on_member_label, &labelling);
}

/* ---- selecting ---- */

static bool
has_failed(const json_t *task)
{
	return has_any(task, "state", "failed timeout lost expired unknown");
}

/* Emits the item for a task object that is not a failure, or for an error item. */
static void
refuse_task(struct zkq_call *call, json_t *task)
{
	const char *id = get_string(task, "id");
	json_t *item;

	if (json_object_get(task, "error")) {
		item = json_incref(task);
		history_explain_refusal(call, item);
	} else if (describes_result(task)) {
		item = error_item(call->handle, id, ZKQ_EENDED, NULL);
		put_value(item, "task", json_incref(task));
	} else {
		item = error_item(call->handle, id, ZKQ_EBUSY, "nothing to dismiss: it has not ended");
		put_string(json_object_get(item, "error"), "code", "NotEnded");
	}

	put_bool(item, "requested", false);
	put_bool(item, "dismissed", false);
	call_emit(call, copy_members(item, task, "job_id job_name member member_name"));
}

static void
keep_failure(void *context, json_t *task)
{
	const struct dismissal *dismissal = context;

	if (has_failed(task))
		add_value(dismissal->tasks,
		    copy_members(json_object(), task, "id job_id member member_name schedule evicted"));
	if (json_object_get(task, "job") && !has_string(task, "state", "done"))
		json_array_append(dismissal->jobs, task);
	else if (!has_failed(task))
		refuse_task(dismissal->call, task);
}

static int
keep_member(void *context, const struct task_id *id)
{
	const struct dismissal *dismissal = context;
	json_t *task = add_value(dismissal->tasks, json_pack("{ss}", "job_id", dismissal->job.name));

	put_id(task, "id", id);
	describe_member(task, id);
	names_load_for_member(dismissal->call, id);
	names_describe(names_find(dismissal->call, id), task);
	return ZKQ_OK;
}

/* The dismissal of a failed job covers its members. Any other job stands for the members that have failed so far. */
static int
include_members(struct dismissal *dismissal, json_t *job)
{
	const struct filter filter = filter_parse(NULL, SELECT_FAILED);
	struct member_search search = {
		.job = &dismissal->job, .filter = &filter, .each = keep_member, .context = dismissal
	};

	const size_t count = json_array_size(dismissal->tasks);
	struct task_id id;
	int error = ZKQ_ENOENT;

	if (id_parse(get_string(job, "id"), &id))
		error = job_read(dismissal->call, &id, &dismissal->job);
	if (error == ZKQ_OK && has_failed(job))
		error = label_members(dismissal->call, &dismissal->job, LABEL_DISMISSED);
	else if (error == ZKQ_OK)
		error = job_members(dismissal->call, &search);
	job_info_free(&dismissal->job);
	if (error == ZKQ_OK && !has_failed(job) && json_array_size(dismissal->tasks) == count)
		refuse_task(dismissal->call, job);
	if (error == ZKQ_ENOENT && has_failed(job))
		return ZKQ_OK;
	return error;
}

/* ---- the transaction "dismiss" of PROTOCOL.md ---- */

/* The check keeps a label from outliving its result. */
static void
plan_label(struct plan *plan, const struct task_id *id, uint64_t arg)
{
	struct zk_request *multi = plan_multi(plan, "dismiss", 0, arg);

	add_check(plan, multi, node_of_token(NODE_RESULT, id->queue, id->seg, id->token), ANY_VERSION);
	add_create(plan, multi, node_label(id, LABEL_DISMISSED), 0, NULL);
}

static void
on_single_dismissal(void *context, const struct zk_reply *reply)
{
	const struct labelling *labelling = context;

	if (reply->rc == RC_UNKNOWN)
		plan_label(labelling->plan, &labelling->id, 0);
}

int
dismiss_result(struct zkq_call *call, const struct task_id *id)
{
	struct labelling labelling = { &call->plan, *id, LABEL_DISMISSED };

	plan_label(&call->plan, id, 0);
	return call_read(call, on_single_dismissal, &labelling);
}

/* The transaction "dismiss-run". */
static void
plan_key(struct plan *plan, const struct task_id *id, uint64_t arg)
{
	const struct node node = eviction_dismissal_node(id);
	struct record record = { .kind = REC_KEY,
		.key = { .seg = id->seg, .key = eviction_dismissal_key(&plan->arena, id) } };

	memcpy(record.key.token, id->token, sizeof record.key.token);
	add_create(plan, plan_multi(plan, "create-parent", TAG_KEY_DIR, arg),
	    node_of_hash(NODE_KEY_DIR, id->queue, node.hash), 0, NULL);
	add_create(plan, plan_multi(plan, "dismiss-run", 0, arg), node, 0, &record);
}

static void
plan_dismissal(const struct dismissal *dismissal, size_t index)
{
	const json_t *task = json_array_get(dismissal->tasks, index);
	struct task_id id;

	if (!id_parse(get_string(task, "id"), &id))
		return;
	if (get_bool(task, "evicted"))
		plan_key(&dismissal->call->plan, &id, index);
	else
		plan_label(&dismissal->call->plan, &id, index);
}

static void
on_dismissal(void *context, const struct zk_reply *reply)
{
	const struct dismissal *dismissal = context;
	json_t *task = json_array_get(dismissal->tasks, reply->arg);
	const char *id = get_string(task, "id");
	/* A result that retention has just removed is no longer a problem, unless it is the run of a schedule. */
	const bool is_removed = reply->rc == RC_NONODE && !get_bool(task, "evicted");
	const bool needs_key = is_removed && get_string(task, "schedule");
	const bool dismissed = reply->rc == RC_OK || reply->rc == RC_NODEEXISTS || is_removed;

	if (reply->tag == TAG_KEY_DIR)
		return;
	if (needs_key)
		put_bool(task, "evicted", true);
	if (needs_key || reply->rc == RC_UNKNOWN) {
		plan_dismissal(dismissal, reply->arg);
		return;
	}

	json_t *item;
	if (dismissed)
		item = json_pack("{ss}", "message", "dismissed");
	else
		item = error_item(dismissal->call->handle, id, error_of_rc(reply->rc), NULL);

	copy_members(item, task, "id job_id member member_name");
	put_bool(item, "requested", dismissed);
	put_bool(item, "dismissed", dismissed);
	call_emit(dismissal->call, item);
}

static int
dismiss_tasks(struct zkq_call *call, const json_t *request)
{
	const struct filter filter = filter_parse(request, SELECT_FAILED);
	json_auto_t *tasks = json_array();
	json_auto_t *jobs = json_array();
	struct dismissal dismissal = { .call = call, .tasks = tasks, .jobs = jobs };
	int error = select_check(call, &filter);

	if (error == ZKQ_OK)
		error = evicted_select(call, &filter, keep_failure, &dismissal);

	EACH_ITEM (job, jobs)
		if (error == ZKQ_OK)
			error = include_members(&dismissal, job);

	if (error != ZKQ_OK)
		return error;

	for (size_t i = 0; i < json_array_size(tasks); i++)
		plan_dismissal(&dismissal, i);
	return call_outcome(call, call_read(call, on_dismissal, &dismissal));
}

const struct method method_task_dismiss = {
	.name = "task.dismiss",
	.params = (const struct param[]){ SELECTOR_PARAMS, { 0 } },
	.run = dismiss_tasks,
	.items = true,
};
