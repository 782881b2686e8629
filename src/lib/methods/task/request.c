/* SPDX-License-Identifier: Apache-2.0 */
/*
 * request.c: the methods that change existing tasks: cancel, signal, hold, release, update and migrate.
 *
 * A method first writes the requests for all selected tasks, and then waits for their effect. Each task gets exactly
 * one item, as soon as its outcome is known. If the method has to stop early, the stage of a task shows whether its
 * request was written, was not written, or may have been.
 *
 * A job is cancelled, held, released or delayed by one request about its entry. Other changes are made to its members,
 * a page at a time, and the job gets one item that counts them.
 */
#include "config.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "codec/signal.h"
#include "core/tree/class.h"
#include "core/tree/condition.h"
#include "core/tree/job.h"
#include "core/tree/task.h"
#include "core/util/alloc.h"
#include "lib/handle/handle.h"
#include "lib/handle/method.h"
#include "lib/methods/task/request_group.h"
#include "lib/reader/describe.h"
#include "lib/reader/get.h"
#include "lib/reader/refusal_text.h"
#include "lib/reader/select.h"

/* While connected, writing the requests may take this long, even if the caller's timeout is shorter. */
#define WRITE_TIMEOUT_MS 10000
/* Without a dispatcher, no request takes effect, so a longer wait would be useless. */
#define NO_DISPATCHER_TIMEOUT_MS 1000
#define RECOUNT_TIMEOUT_MS 2000
#define TIME_LIMIT_MAX_MS INT64_C(1000000000000) /* 31 years, as in the JSON of a task */

#define NOT_DONE_YET "requested, but not applied yet; see 'zkq explain'"

static const struct request_kind kind_cancel = {
	.member = "cancelled",
	.wait = WAIT_RESULT,
	.scope = SELECT_LIVE,
	.applied = "cancelled",
	.pending = "requested; has not ended yet",
	.no_dispatcher = "requested; takes effect when a dispatcher is back",
};

static const struct request_kind kind_signal = {
	.member = "signalled",
	.wait = WAIT_DELETED,
	.scope = SELECT_LIVE,
	.states = { "running" },
	.applied = "signal passed to its worker",
	.pending = "requested; not sent yet",
	.no_dispatcher = "requested; sent when a dispatcher is back, if the task is still running",
};

/* SIGKILL also ends the kill grace of a task that has been cancelled. */
static const struct request_kind kind_kill = {
	.member = "signalled",
	.wait = WAIT_DELETED,
	.scope = SELECT_LIVE,
	.states = { "running", "stopping" },
	.applied = "signal passed to its worker",
	.pending = "requested; not sent yet",
	.no_dispatcher = "requested; sent when a dispatcher is back, if the task is still running",
};

static const struct request_kind kind_hold = {
	.member = "held",
	.wait = WAIT_HELD,
	.scope = SELECT_WAITING,
	.states = { "waiting", "blocked", "delayed", RUNNING_JOB_STATE },
	.applied = "held",
	.superseded = "not held: it was released in the meantime",
	.busy = "already running; it will be held if it is requeued",
	.pending = NOT_DONE_YET,
	.no_dispatcher = "requested; held when a dispatcher is back, if it is still waiting",
};

static const struct request_kind kind_release = {
	.member = "released",
	.wait = WAIT_DELETED,
	.scope = SELECT_WAITING,
	.states = { "held" },
	.applied = "released",
	.unchanged = "was not held",
	.pending = NOT_DONE_YET,
	.no_dispatcher = "requested; released when a dispatcher is back",
};

static const struct request_kind kind_update = {
	.member = "changed",
	.wait = WAIT_UPDATED,
	.scope = SELECT_WAITING,
	.applied = "changed",
	.busy = "not changed: already assigned to a worker; only its time limit can still be changed, with no other "
		"option",
	.pending = NOT_DONE_YET,
	.no_dispatcher = "requested; takes effect when a dispatcher is back, if it is still waiting",
};

static const struct request_kind kind_migrate = {
	.member = "moved",
	.wait = WAIT_MOVED,
	.scope = SELECT_LIVE,
	.superseded = "has not moved: the migration was cancelled, or the worker is gone or cannot run it",
	.pending = "requested; the worker has not had enough free capacity yet",
	.no_dispatcher = "requested; moves when a dispatcher is back",
};

static const struct request_kind kind_anywhere = {
	.member = "released",
	.wait = WAIT_DELETED,
	.scope = SELECT_LIVE,
	.applied = "may run anywhere",
	.unchanged = "was not bound to a worker",
	.pending = NOT_DONE_YET,
	.no_dispatcher = "requested; may run anywhere when a dispatcher is back",
};

/* ---- checks of tasks ---- */

/*
 * Sets "has_turn" for an assigned member of a rolling run, a job that visits a limited number of workers at a time.
 * Cancelling it would not count as a failure, so the run would continue with the next worker although this one is
 * unfinished.
 */
static void
inspect_cancel(struct zkq_call *call, const struct found_task *found, void *context)
{
	const struct task *task = found->task;

	if (!task || task->is_job || !task->job || !get_string(found->object, "fence"))
		return;

	const struct job *job = task->job;
	const bool is_proceeding = job->open && !job->stop.state;
	if (!is_proceeding || !condition_pins(task))
		return;

	if (job->gated && job_setting(job, CONDITION_MAX_FAILS, -1) >= 0)
		put_bool(found->object, "has_turn", true);
}

static void
check_cancel(struct change *change, struct target *target, json_t *task)
{
	if (get_bool(task, "has_turn"))
		change_finish(change, target,
		    verdict_of_conflict("NotWaiting",
			arena_printf(&change->call->arena,
			    "not cancelled: the rolling run would proceed to the next worker while %s is "
			    "unfinished; cancel the whole job, or run 'zkq hold %s' first",
			    get_string(task, "worker"), target->selected->job_id ? target->selected->job_id : "JOB")));
	else if (get_bool(change->call->request, "dry_run"))
		change_finish(change, target,
		    (struct task_verdict){ .message = "would be cancelled", .task = json_incref(task) });
}

/* The leader silently ignores a signal for a task that has no process. */
static void
check_running(struct change *change, struct target *target, json_t *task)
{
	if (!has_any(task, "state", "running stopping") || has_any(task, "reason", "NotStarted WorkerLost"))
		change_finish(change, target,
		    verdict_of_conflict("NotRunning", "not signalled: it is not running; see 'zkq explain'"));
	else if (has_string(task, "state", "stopping") && change->wanted.signal != SIGKILL)
		change_finish(change, target,
		    verdict_of_conflict("NotRunning",
			"not signalled: it is being cancelled; to end it at once, send the signal KILL"));
	else if (get_bool(change->call->request, "dry_run"))
		change_finish(change, target,
		    (struct task_verdict){ .message = "would be signalled", .task = json_incref(task) });
}

/*
 * Polls a task with a pending hold, and reports it as running if two polls find the same attempt. The leader does not
 * answer a hold while the task runs, and a worker would immediately return a task that it has not started.
 */
static void
check_held(struct change *change, struct target *target, json_t *task)
{
	if (target->fence && has_string(task, "fence", target->fence))
		change_finish(change, target, verdict_of_conflict("NotWaiting", change->kind->busy));
	else
		target->fence = arena_string(&change->call->arena, get_string(task, "fence"));
}

/* The worker publishes in the claim whether its watchdog has accepted the new limit. */
static void
check_time_limit(struct change *change, struct target *target, json_t *task)
{
	const json_t *definition = json_object_get(task, "task");
	const bool refused = get_bool(task, "time_limit_refused");
	int64_t stored_ms = -1;

	if (definition && !refused)
		stored_ms = get_ms(definition, "time_limit", 0);

	/*
	 * Check for the new limit first: if it stops the task, the worker may refuse a repeated order with the same
	 * limit.
	 */
	if (get_ms(task, "time_limit_seconds", stored_ms) == change->wanted.time_limit_ms)
		change_finish(change, target, verdict_of_success(change));
	else if (refused)
		change_finish(change, target,
		    verdict_of_conflict("Stopping",
			"too late: the task is already being stopped; the new limit applies only to a later attempt"));
}

static void
check_is_job(struct change *change, struct target *target, json_t *task)
{
	if (!json_object_get(task, "job"))
		change_finish(change, target,
		    (struct task_verdict){ .error = ZKQ_EINVAL,
			.message = "not changed: it is not a job, and only a job has a limit on running members" });
}

/*
 * Rejects a job in an update that mixes two kinds of change: a priority and a time limit belong to the members, but a
 * start time and dependencies to the job.
 */
static void
check_is_no_job(struct change *change, struct target *target, json_t *task)
{
	if (json_object_get(task, "job"))
		change_finish(change, target,
		    (struct task_verdict){ .error = ZKQ_EINVAL,
			.message =
			    "not changed: for a job, change the start separately from the priority and time limit" });
}

/* Returns the running worker of this name, or else a lost one that still has claims, or NULL. */
static const struct worker *
find_worker(const struct tree *tree, const char *name)
{
	const struct worker *chosen = NULL;

	for (const struct worker *worker = tree->workers; worker; worker = worker->hh.next) {
		if (strcmp(worker->name, name) != 0)
			continue;
		if (!worker->place.lost || (!chosen && worker->unresolved))
			chosen = worker;
	}
	return chosen;
}

/* Explains why the worker can never take the task, or returns NULL. A worker that is lost may come back. */
static const char *
find_obstacle(struct arena *arena, const struct found_task *found, const char *name)
{
	const struct place_class *class = &found->task->class->round.place;
	const struct worker *chosen = find_worker(tree_snapshot_tree(found->snapshot), name);
	const char *about = NULL;

	if (!chosen)
		return arena_printf(arena, "worker %s is not registered; see 'zkq worker list'", name);
	if (chosen->place.lost)
		return NULL;

	const enum refusal mismatch = place_match(class, &chosen->place, &about);
	if (mismatch == REFUSAL_NONE)
		return NULL;

	const char *details = refusal_text(arena, &chosen->place, class, mismatch, about);
	return arena_printf(arena, "worker %s can never run this task: %s", name,
	    details ? details : "see 'zkq explain'");
}

static void
inspect_move(struct zkq_call *call, const struct found_task *found, void *context)
{
	if (found->task)
		put_string(found->object, "obstacle",
		    find_obstacle(&call->arena, found, get_string(call->request, "to")));
}

/* The leader would just drop an impossible move, so it is refused before it is requested. */
static void
check_movable(struct change *change, struct target *target, json_t *task)
{
	if (get_string(task, "obstacle"))
		change_finish(change, target, verdict_of_conflict("NoMatch", get_string(task, "obstacle")));
}

/* ---- writing requests and waiting for them ---- */

/* Returns the number of running dispatchers, or an error. */
static int
count_dispatchers(struct zkq_call *call)
{
	const struct zk_reply *listing = call_list(call, node_plain(NODE_CANDIDATES));
	const int error = call_await_optional(call, listing);

	if (error != ZKQ_OK)
		return error;
	if (listing->rc == RC_NONODE)
		return ZKQ_ENOTREE;
	return reply_count_children(listing, NODE_CANDIDATE);
}

/* Emits the items of the targets that have none when the method has to stop. */
static void
finish_remaining(struct change *change, int dispatchers)
{
	/* Count the dispatchers again: the session of one that died just before the call may have expired by now. */
	call_set_timeout(change->call, RECOUNT_TIMEOUT_MS);
	if (dispatchers > 0 && change->call->handle->connected && count_dispatchers(change->call) == 0)
		dispatchers = 0;

	const struct task_verdict pending = { .pending = true,
		.message = dispatchers ? change->kind->pending : change->kind->no_dispatcher };

	for (struct target *target = change->targets; target < change->targets + change->count; target++)
		if (target->stage == STAGE_NEW)
			change_finish(change, target,
			    (struct task_verdict){ .error = ZKQ_EUNREACHABLE, .message = "not requested" });
		else if (target->stage == STAGE_SENT)
			change_finish(change, target,
			    (struct task_verdict){
				.error = ZKQ_EUNKNOWN, .message = "it is unknown whether the request was stored" });
		else if (target->stage == STAGE_ANSWERED)
			change_finish_answered(change, target, NULL);
		else
			change_finish(change, target, pending);
}

/* Returns ZKQ_OK after a timeout, too, because the items then describe how far each task got. */
static int
send_requests(struct change *change, int dispatchers)
{
	struct zkq_call *call = change->call;
	struct request_group *stored = NULL;

	call_set_timeout(call, change->timeout_ms);
	call->grace_ms = 0;
	if (change->timeout_ms < WRITE_TIMEOUT_MS)
		call->grace_ms = WRITE_TIMEOUT_MS - change->timeout_ms;

	int error = request_write_all(change, &stored);

	call->grace_ms = 0;
	if (call->writes == WRITES_PENDING)
		call->writes = WRITES_ANSWERED; /* the items report unknown outcomes */
	if (error == ZKQ_OK)
		change_emit_missing(change);
	if (dispatchers == 0 && change->timeout_ms != NEVER && change->timeout_ms > NO_DISPATCHER_TIMEOUT_MS)
		change->timeout_ms = NO_DISPATCHER_TIMEOUT_MS;
	call_set_timeout(call, change->timeout_ms);
	call->polling = true;
	if (error == ZKQ_OK && change->wait != NO_WAIT)
		error = request_await_all(change, stored);
	if (error == ZKQ_OK && change->answered)
		error = change_review(change, STAGE_ANSWERED, change->answered, NULL, NULL);
	if (change->unfinished)
		finish_remaining(change, dispatchers);

	/* After one timeout, wait only briefly for later pages, whose requests would be just as slow. */
	if (error == ZKQ_ETIMEOUT && change->timeout_ms > NO_DISPATCHER_TIMEOUT_MS)
		change->timeout_ms = NO_DISPATCHER_TIMEOUT_MS;
	if (error == ZKQ_ETIMEOUT || error == ZKQ_EUNREACHABLE)
		return ZKQ_OK;
	return error;
}

/* ---- the methods ---- */

static struct change
new_change(struct zkq_call *call, const struct request_kind *kind)
{
	struct change change = { .call = call,
		.kind = kind,
		.wanted = REQUEST_NOTHING,
		.wait = kind->wait,
		.scope = kind->scope,
		.timeout_ms = call->timeout_ms };

	change.wanted.by = call->by;
	change.wanted.reason = get_string(call->request, "reason");
	return change;
}

static int
change_targets(struct change *change)
{
	int dispatchers = 0;
	int error = ZKQ_OK;

	if (change->check && change->unfinished)
		error = change_review(change, STAGE_NEW, change->count, change->inspect, change->check);
	if (error == ZKQ_OK && change->unfinished)
		dispatchers = count_dispatchers(change->call);
	if (dispatchers < 0)
		error = dispatchers;

	/* Nothing has been written yet, so report a timeout as ZKQ_EUNREACHABLE, which promises that. */
	if (error != ZKQ_OK)
		return error == ZKQ_ETIMEOUT ? ZKQ_EUNREACHABLE : error;
	return send_requests(change, dispatchers);
}

static int
change_page(void *context, const struct selection *page)
{
	struct change *change = context;
	struct zkq_call *call = change->call;
	const int64_t timeout_ms = call->timeout_ms;
	bool has_member = false;

	change->count = page->count;
	change->unfinished = page->count;
	change->targets = xcalloc((size_t)page->count, sizeof *change->targets);
	for (int i = 0; i < page->count; i++) {
		struct target *target = &change->targets[i];

		target->selected = &page->tasks[i];
		if (target->selected->valid)
			has_member |= token_is_member(target->selected->id.token, NULL, NULL);
		else
			change_finish(change, target, verdict_of_missing(change, target));
	}

	/*
	 * Check for members of rolling runs only if the selection has one page, because the check reads the whole
	 * cluster state.
	 */
	if (change->kind == &kind_cancel && has_member && !page->more && !change->processed) {
		change->inspect = inspect_cancel;
		change->check = check_cancel;
	}

	const struct arena_mark mark = arena_mark(&call->arena);
	const int error = change_targets(change);

	arena_release(&call->arena, mark);
	free(change->targets);
	if (error == ZKQ_OK)
		change->processed += page->count;

	/* Finding the next page is an ordinary query again. */
	call->polling = false;
	call_set_timeout(call, timeout_ms == NEVER ? -1 : timeout_ms);
	change_emit_missing(change);
	return error;
}

static int
run_change(struct change *change, inspect_fn *inspect, review_fn *check)
{
	struct zkq_call *call = change->call;
	struct filter filter = filter_parse(call->request, change->scope);
	const char *id;
	json_t *total;

	filter_narrow_scope(&filter, call->request, change->kind->states);
	filter.members |= change->members;
	change->inspect = inspect;
	change->check = check;
	change->totals = json_object();
	change->missing = json_array();

	const int error = select_tasks(call, &filter, change_page, change);

	json_object_foreach (change->totals, id, total)
		change_emit_total(change, id, total);

	json_decref(change->totals);
	json_decref(change->missing);
	if (change->processed && (error == ZKQ_EUNREACHABLE || error == ZKQ_ETIMEOUT))
		return call_fail(call, ZKQ_ETIMEOUT,
		    "no answer from ZooKeeper after the first %lld tasks; nothing was requested for the others",
		    (long long)change->processed);
	return error;
}

static int
cancel_tasks(struct zkq_call *call, const json_t *request)
{
	struct change change = new_change(call, &kind_cancel);

	change.wanted.cancel = true;
	if (get_bool(request, "brief"))
		change.wait = WAIT_CANCELLED;
	if (get_bool(request, "no_wait"))
		change.wait = NO_WAIT;
	return run_change(&change, NULL, get_bool(request, "dry_run") ? check_cancel : NULL);
}

static int
signal_tasks(struct zkq_call *call, const json_t *request)
{
	const int number = signal_parse(get_string(request, "signal"));
	struct change change = new_change(call, number == SIGKILL ? &kind_kill : &kind_signal);

	change.members = true;
	change.wanted.signal = number;
	return run_change(&change, NULL, check_running);
}

static int
hold_tasks(struct zkq_call *call, const json_t *request)
{
	struct change change = new_change(call, &kind_hold);

	change.wanted.hold = 1;
	change.poll = check_held;
	return run_change(&change, NULL, NULL);
}

static int
release_tasks(struct zkq_call *call, const json_t *request)
{
	struct change change = new_change(call, &kind_release);

	change.wanted.hold = 0;
	return run_change(&change, NULL, NULL);
}

/* Sets the members that the request changes. The others get the value that means "unchanged". */
static void
parse_update(const json_t *request, struct rec_request *wanted)
{
	const int max_running = (int)get_int(request, "max_running", -1);

	wanted->priority = (int)get_int(request, "priority", -1);
	wanted->time_limit_ms = get_ms(request, "time_limit", -1);
	wanted->no_deps = get_bool(request, "no_deps");

	wanted->start_at_ms = -1;
	if (get_string(request, "start_at"))
		wanted->start_at_ms = get_time(request, "start_at"); /* 0 for "now" */

	/* "No limit" is 0 in the request, but -1 in the record. */
	if (max_running == 0)
		wanted->max_running = -1;
	else if (max_running > 0)
		wanted->max_running = max_running;
}

static int
update_tasks(struct zkq_call *call, const json_t *request)
{
	struct change change = new_change(call, &kind_update);
	struct rec_request *wanted = &change.wanted;

	parse_update(request, wanted);

	const bool of_members = wanted->priority >= 0 || wanted->time_limit_ms >= 0;
	const bool of_start = wanted->start_at_ms >= 0 || wanted->no_deps;

	if (wanted->start_at_ms == 0 && !has_string(request, "start_at", "now"))
		return call_fail(call, ZKQ_EREQUEST, "start_at: expected 'now' or a time such as 2026-11-20T08:30:00Z");
	if (wanted->max_running && (of_members || of_start))
		return call_fail(call, ZKQ_EREQUEST, "max_running cannot be combined with other changes");
	if (wanted->max_running) {
		change.scope = SELECT_LIVE;
		return run_change(&change, NULL, check_is_job);
	}

	if (!of_members && !of_start)
		return call_fail(call, ZKQ_EREQUEST,
		    "task.update requires priority, time_limit, start_at, no_deps or max_running");
	if (wanted->priority < 0 && !of_start)
		change.poll = check_time_limit;
	change.members = !of_start;
	return run_change(&change, NULL, of_members && of_start ? check_is_no_job : NULL);
}

static int
migrate_tasks(struct zkq_call *call, const json_t *request)
{
	const char *to = get_string(request, "to");
	const bool anywhere = get_bool(request, "anywhere");
	struct change change = new_change(call, to ? &kind_migrate : &kind_anywhere);

	if ((to && anywhere) || (!to && !anywhere))
		return call_fail(call, ZKQ_EREQUEST, "task.migrate requires either 'to' or 'anywhere'");

	change.members = true;
	change.wanted.worker = to ? to : "";
	if (!to)
		return run_change(&change, NULL, NULL);

	change.to = to;
	if (!get_bool(request, "wait"))
		change.wait = NO_WAIT;
	else if (!json_object_get(request, "timeout_seconds"))
		change.timeout_ms = NEVER;
	return run_change(&change, inspect_move, check_movable);
}

static const char *
check_signal(const char *text)
{
	return signal_parse(text) ? NULL : "the name or number of a signal, such as USR1";
}

const struct method method_task_cancel = {
	.name = "task.cancel",
	.params =
	    (const struct param[]){
		SELECTOR_PARAMS,
		{ "reason", PARAM_STRING, .check = check_remark },
		{ "brief", .type = PARAM_BOOLEAN },
		{ "no_wait", .type = PARAM_BOOLEAN },
		{ "dry_run", .type = PARAM_BOOLEAN },
		{ 0 },
	    },
	.run = cancel_tasks,
	.items = true,
};

const struct method method_task_hold = {
	.name = "task.hold",
	.params = (const struct param[]){ SELECTOR_PARAMS, { "reason", PARAM_STRING, .check = check_remark }, { 0 } },
	.run = hold_tasks,
	.items = true,
};

const struct method method_task_migrate = {
	.name = "task.migrate",
	.params =
	    (const struct param[]){
		SELECTOR_PARAMS,
		{ "to", PARAM_STRING, .check = check_worker_name },
		{ "anywhere", .type = PARAM_BOOLEAN },
		{ "wait", .type = PARAM_BOOLEAN },
		{ 0 },
	    },
	.run = migrate_tasks,
	.items = true,
};

const struct method method_task_release = {
	.name = "task.release",
	.params = (const struct param[]){ SELECTOR_PARAMS, { 0 } },
	.run = release_tasks,
	.items = true,
};

const struct method method_task_signal = {
	.name = "task.signal",
	.params =
	    (const struct param[]){
		SELECTOR_PARAMS,
		{ "signal", PARAM_STRING, .required = true, .check = check_signal },
		{ "dry_run", .type = PARAM_BOOLEAN },
		{ 0 },
	    },
	.run = signal_tasks,
	.items = true,
};

const struct method method_task_update = {
	.name = "task.update",
	.params =
	    (const struct param[]){
		SELECTOR_PARAMS,
		{ "priority", PARAM_INTEGER, .max = PRIORITY_MAX },
		{ "time_limit", PARAM_DURATION, .max = TIME_LIMIT_MAX_MS },
		{ "start_at", .type = PARAM_STRING },
		{ "no_deps", .type = PARAM_BOOLEAN },
		{ "max_running", PARAM_INTEGER, .max = JOB_SIZE_MAX },
		{ 0 },
	    },
	.run = update_tasks,
	.items = true,
};
