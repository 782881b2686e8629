/* SPDX-License-Identifier: Apache-2.0 */
/*
 * all_workers.c: lists the workers of a stored job, checks the choice of the user, and makes the job of a run.
 *
 * The stored "where" alone decides which workers are listed. A request can only choose among them.
 */
#include "config.h"

#include "lib/methods/schedule/all_workers.h"

#include <assert.h>

#include "codec/json_defaults.h"
#include "core/util/alloc.h"
#include "definition/merge/definition.h"
#include "lib/methods/job/workers.h"
#include "lib/methods/schedule/stages.h"

struct all_workers_job
all_workers_of_record(const char *queue, const char *name, const struct rec_schedule *record)
{
	assert(record->all_workers);
	return (struct all_workers_job){ queue, name, record->task.text, record->all_workers, WORKERS_ANY_VALUES };
}

/* Sets *request to a new job in the form that job.submit takes, with its layers collected. */
static int
make_unexpanded_job(struct zkq_call *call, const struct all_workers_job *job, json_t **request)
{
	json_auto_t *task = parse_json(job->task, JSON_ALLOW_NUL, NULL);

	*request = parse_json(job->settings, 0, NULL);
	if (!json_is_object(task) || !json_is_object(*request))
		return call_fail(call, ZKQ_EINVAL, "%s: invalid schedule; apply it again", job->name);

	delete_members(task, "v sig");
	put_bool(*request, "all_workers", true);
	json_object_set(*request, "defaults", task);
	/* The members would otherwise be named after their program, and zkq usage would count them under that name. */
	put_value(*request, "tasks", json_pack("[{ss}]", "name", job->name));

	const char *why = definition_collect_layers(*request, true);
	if (why)
		return call_fail(call, ZKQ_EINVAL, "%s: invalid schedule: %s", job->name, why);
	return ZKQ_OK;
}

int
all_workers_list(struct zkq_call *call, const struct all_workers_job *job)
{
	json_auto_t *request = NULL;
	const int error = make_unexpanded_job(call, job, &request);

	if (error != ZKQ_OK)
		return error;
	return job_list_workers(call, job->queue, request, job->values);
}

int
all_workers_make_job(struct zkq_call *call, const struct all_workers_job *job, json_t *tasks, json_t **numbered)
{
	json_auto_t *request = NULL;
	struct job_plan plan;
	int error = make_unexpanded_job(call, job, &request);

	*numbered = NULL;
	if (error == ZKQ_OK)
		error = job_expand_workers(call, job->queue, request, tasks, job->values);
	if (error != ZKQ_OK)
		return error;

	const bool kept_old_defaults = call->keeps_old_defaults;

	call->keeps_old_defaults = task_has_old_defaults(json_object_get(request, "defaults"));
	error = stages_number_job(call, job->queue, job->name, request, &plan, numbered);
	call->keeps_old_defaults = kept_old_defaults;
	return error;
}

/* ---- the choice of the user ---- */

/* zkq-web shows errors with this code to self-service users, who can list the workers of the job anyway. */
static int
reject_workers(struct zkq_call *call, const char *name, const char *problem)
{
	put_string(call->error, "code", "InvalidWorkers");
	return call_fail(call, ZKQ_EINVAL, "%s: %s", name, problem);
}

static bool
is_listed(const json_t *workers, const char *name)
{
	EACH_ITEM (worker, workers)
		if (has_string(worker, "name", name))
			return true;
	return false;
}

/* Returns NULL, or why the request confirms no proper set of the listed workers. */
static const char *
check_confirmation(struct arena *arena, const json_t *request, const json_t *listed)
{
	const json_t *names = json_object_get(request, "workers");

	if (names && get_bool(request, "all_workers"))
		return "give either the names of workers or all_workers, and not both";
	if (json_array_size(names) == 0 && !get_bool(request, "all_workers"))
		return "it runs on each of its workers; name those that you mean, or ask for all_workers";
	if (json_array_size(listed) == 0)
		return "no worker can run it now";

	EACH_ITEM (name, names)
		if (!is_listed(listed, json_string_value(name)))
			return arena_printf(arena, "%s is not one of the workers of this job", json_string_value(name));
	return NULL;
}

/* As for any job on all workers, one that is down gets its member, because it may only be restarting. */
static int
add_worker(struct zkq_call *call, const char *job_name, const json_t *worker, json_t *tasks)
{
	const char *name = get_string(worker, "name");

	if (has_string(worker, "reason", "down")) {
		json_t *warning = add_value(ensure_array(call->reply, "warnings"), json_object());

		put_string(warning, "code", "WorkerDown");
		put_format(warning, "message", "worker %s is down, so the run fails unless it returns in time", name);
	} else if (has_string(worker, "reason", "draining") && get_string(worker, "detail")) {
		return reject_workers(call, job_name,
		    arena_printf(&call->arena,
			"worker %s stays drained, because %s; repeat that run with its values, retry it, resume the "
			"worker, or name only the others",
			name, get_string(worker, "detail")));
	} else if (has_string(worker, "reason", "duplicate")) {
		return reject_workers(call, job_name,
		    arena_printf(&call->arena, "worker %s: %s; give it another name, stop it, or name only the others",
			name, get_string(worker, "detail")));
	} else if (has_string(worker, "reason", "unsuitable")) {
		return reject_workers(call, job_name,
		    arena_printf(&call->arena, "worker %s does not meet the job's requirements; name only the others",
			name));
	} else if (!get_bool(worker, "available")) {
		return reject_workers(call, job_name,
		    arena_printf(&call->arena, "worker %s is %s; wait until it is available, or name only the others",
			name, get_string(worker, "reason")));
	}

	add_string(json_object_get(call->reply, "workers"), name);
	add_value(tasks, json_pack("{ss}", "on", name));
	return ZKQ_OK;
}

int
all_workers_choose(struct zkq_call *call, const struct all_workers_job *job, json_t **tasks)
{
	const json_t *names = json_object_get(call->request, "workers");
	int error = all_workers_list(call, job);

	*tasks = json_array();
	if (error != ZKQ_OK)
		return error;

	json_auto_t *listed = json_incref(json_object_get(call->reply, "workers"));
	const char *why = check_confirmation(&call->arena, call->request, listed);

	if (why)
		return reject_workers(call, job->name, why);

	put_value(call->reply, "workers", json_array());
	EACH_ITEM (worker, listed)
		if (error == ZKQ_OK && (!names || contains_string(names, get_string(worker, "name"))))
			error = add_worker(call, job->name, worker, *tasks);
	return error;
}
