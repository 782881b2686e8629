/* SPDX-License-Identifier: Apache-2.0 */
/*
 * request.c: the methods that change existing tasks: cancel, signal, hold, release, update, migrate and discard.
 *
 * A method first writes the requests for all selected tasks, and then waits for their effect. Each task gets exactly
 * one item, as soon as its outcome is known. If the method has to stop early, the stage of a task shows whether its
 * request was written, was not written, or may have been.
 *
 * A job is cancelled, held, released or delayed by one request about its entry. Other changes are made to its members,
 * a page at a time, and the job gets one item that counts them.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "codec/signal.h"
#include "core/tree/class.h"
#include "core/tree/condition.h"
#include "core/tree/job.h"
#include "core/tree/task.h"
#include "core/util/alloc.h"
#include "lib/handle/method.h"
#include "lib/handle/submission.h"
#include "lib/methods/task/dismiss.h"
#include "lib/reader/describe.h"
#include "lib/reader/get.h"
#include "lib/reader/refusal_text.h"
#include "lib/reader/select.h"

/* While connected, writing the requests may take this long, even if the caller's timeout is shorter. */
#define WRITE_TIMEOUT_MS 10000
/* Without a dispatcher, no request takes effect, so a longer wait would be useless. */
#define NO_DISPATCHER_TIMEOUT_MS 1000
#define RECOUNT_TIMEOUT_MS 2000
/*
 * A hold or update of a waiting task takes effect within this time. After it, the remaining tasks are polled, because
 * they may be running.
 */
#define POLL_DELAY_MS 300
#define POLL_INTERVAL_MS 1000
#define POLL_TASKS_MAX 1000
#define TIME_LIMIT_MAX_MS INT64_C(1000000000000) /* 31 years, as in the JSON of a task */

enum stage {
	STAGE_NEW,       /* the request is certainly not in the tree */
	STAGE_SENT,      /* the request may be in the tree */
	STAGE_REQUESTED, /* the request is or was in the tree */
	/* a migration request is finished, but the task must still be read to see whether it has moved */
	STAGE_UNBOUND,
	STAGE_ANSWERED, /* the request has had its effect, but the task's job or members may still keep it waiting */
	STAGE_FINISHED, /* the task's item has been emitted */
};

struct target {
	const struct selected *selected;
	enum stage stage;
	char request[TOKEN_MAX + 1]; /* the name of the task's request */
	const char *fence;      /* for a hold: the fencing token of the attempt that the last poll found, or NULL */
	bool applied;           /* in STAGE_ANSWERED: the request has changed something */
	enum stage answered_in; /* the stage before STAGE_ANSWERED */
};

struct change;

/* Decides about a target, given its task object or error item. */
typedef void review_fn(struct change *change, struct target *target, json_t *task);

struct change {
	struct zkq_call *call;
	const struct request_kind *kind;
	struct call work;        /* for the submitter; run_step() adds the kind and the tasks */
	enum call_kind wait;     /* how to wait for the effect; defaults to kind->wait */
	review_fn *poll;         /* for requests that stay open while their task runs, or NULL */
	int64_t timeout_ms;      /* for the effect */
	enum select_scope scope; /* the tasks that a selector without ids means; defaults to kind->scope */
	bool members;            /* the change applies to the members of a job, regardless of the request */
	inspect_fn *inspect;     /* for check, or NULL */
	review_fn *check;  /* if not NULL, the tasks are read first, and it may finish those that need no request */
	json_t *totals;    /* by the id of a job that stands for its members: how many had which outcome */
	json_t *handled;   /* a set of ids that already have an item, or NULL */
	int64_t processed; /* tasks of earlier pages */
	/* The current page: */
	struct target *targets;
	int count, unfinished, unbound, answered;
	struct target **step; /* the targets of the current submission, by the index of its answers */
};

#define NO_WAIT CALL_FORGET
#define NOT_DONE_YET "requested, but not applied yet; see 'zkq explain'"

struct request_kind {
	const char *member;   /* the member of an item that is true if the change has taken effect */
	enum call_kind write; /* writes the requests */
	enum call_kind wait;  /* waits for their effect, or NO_WAIT */
	int batch_max;        /* tasks that are passed to the submitter at once; 0 = all */
	/* The tasks that a selector without ids and states means. states, if set, narrows the scope. */
	enum select_scope scope;
	const char *states[5];
	/* Messages; those that cannot occur are NULL. */
	const char *applied;
	const char *unchanged;     /* there was nothing to do */
	const char *superseded;    /* a later request has undone this one */
	const char *busy;          /* a worker has the task */
	const char *missing;       /* replaces NO_TASK_MESSAGE */
	const char *pending;       /* the request is stored, but the wait has timed out */
	const char *no_dispatcher; /* replaces 'pending' if no dispatcher is running */
};

static const struct request_kind kind_cancel = {
	.member = "cancelled",
	.write = CALL_CANCEL,
	.wait = CALL_WAIT,
	.scope = SELECT_LIVE,
	.applied = "cancelled",
	.pending = "requested; has not ended yet",
	.no_dispatcher = "requested; takes effect when a dispatcher is back",
};

static const struct request_kind kind_signal = {
	.member = "signalled",
	.write = CALL_SIGNAL,
	.wait = CALL_RELEASED,
	.scope = SELECT_LIVE,
	.states = { "running" },
	.applied = "signal passed to its worker",
	.pending = "requested; not sent yet",
	.no_dispatcher = "requested; sent when a dispatcher is back, if the task is still running",
};

static const struct request_kind kind_hold = {
	.member = "held",
	.write = CALL_HOLD,
	.wait = CALL_HELD,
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
	.write = CALL_RELEASE,
	.wait = CALL_RELEASED,
	.scope = SELECT_WAITING,
	.states = { "held" },
	.applied = "released",
	.unchanged = "was not held",
	.pending = NOT_DONE_YET,
	.no_dispatcher = "requested; released when a dispatcher is back",
};

static const struct request_kind kind_update = {
	.member = "changed",
	.write = CALL_UPDATE,
	.wait = CALL_SETTLE,
	.scope = SELECT_WAITING,
	.applied = "changed",
	.busy = "not changed: already assigned to a worker; only its time limit can still be changed, with no other "
		"option",
	.pending = NOT_DONE_YET,
	.no_dispatcher = "requested; takes effect when a dispatcher is back, if it is still waiting",
};

static const struct request_kind kind_migrate = {
	.member = "moved",
	.write = CALL_MIGRATE,
	.wait = CALL_MOVED,
	.scope = SELECT_LIVE,
	.superseded = "has not moved: the migration was cancelled, or the worker is gone or cannot run it",
	.pending = "requested; the worker has not had enough free capacity yet",
	.no_dispatcher = "requested; moves when a dispatcher is back",
};

static const struct request_kind kind_anywhere = {
	.member = "released",
	.write = CALL_ANYWHERE,
	.wait = CALL_RELEASED,
	.scope = SELECT_LIVE,
	.applied = "may run anywhere",
	.unchanged = "was not bound to a worker",
	.pending = NOT_DONE_YET,
	.no_dispatcher = "requested; may run anywhere when a dispatcher is back",
};

/*
 * A discard needs no dispatcher: the client writes it directly. The batches are limited because the submitter takes
 * quadratic time for many of them.
 */
static const struct request_kind kind_discard = {
	.member = "discarded",
	.write = CALL_DISCARD,
	.wait = NO_WAIT,
	.batch_max = 250,
	.scope = SELECT_DEAD,
	.applied = "discarded",
	.missing = "no such dead letter or failed task",
};

/* ---- items ---- */

struct task_verdict {
	bool applied, pending;
	int error;
	const char *code;    /* replaces that of the error */
	const char *message; /* the message of the error, if there is one; NULL = its standard text */
	const char *warning; /* has the code "Blocked" */
	json_t *task;        /* owned; may be NULL */
};

/*
 * Counts the outcome of a member that was named by the id of its job. Returns false if it needs an item of its own. It
 * is normal for a job that some members are running or have ended, so that is no error.
 */
static bool
count_member(struct change *change, const struct target *target, const struct task_verdict *verdict)
{
	const bool left = verdict->error == ZKQ_EENDED ||
	    (verdict->code && (strcmp(verdict->code, "NotWaiting") == 0 || strcmp(verdict->code, "NotRunning") == 0));
	const bool requested = verdict->applied || target->stage >= STAGE_REQUESTED;
	const char *outcome = "unchanged";

	if (!left && verdict->pending)
		outcome = "pending";
	else if (!left && requested)
		outcome = "changed";

	if (!target->selected->implied || (verdict->error && !left) || get_bool(change->call->request, "dry_run"))
		return false;
	json_t *total = json_object_get(change->totals, target->selected->job_id);

	if (!total)
		total = put_value(change->totals, target->selected->job_id,
		    json_pack("{si si si}", "changed", 0, "pending", 0, "unchanged", 0));
	put_int(total, outcome, get_int(total, outcome, 0) + 1);
	return true;
}

static void
emit_total(const struct change *change, const char *id, json_t *total)
{
	const long long changed = get_int(total, "changed", 0), pending = get_int(total, "pending", 0),
			unchanged = get_int(total, "unchanged", 0);
	const char *message = arena_printf(&change->call->arena, "%lld member%s %s%s%s", changed,
	    changed == 1 ? "" : "s",
	    change->wait == NO_WAIT && change->work.ids.to ? "will move" : change->kind->member,
	    pending ? arena_printf(&change->call->arena, "; %lld requested, but not done yet", pending) : "",
	    unchanged ? arena_printf(&change->call->arena, "; %lld unchanged because of their state", unchanged) : "");
	json_t *item = changed || pending ? json_pack("{ss ss}", "id", id, "message", message)
					  : error_item(change->call->handle, id, ZKQ_EBUSY, message);

	put_bool(item, "requested", changed || pending);
	put_bool(item, change->kind->member, changed && !pending && !(change->wait == NO_WAIT && change->work.ids.to));
	put_string(item, "to", change->work.ids.to);
	if (pending)
		put_bool(item, "pending", true);
	put_value(item, "members", json_incref(total));
	call_emit(change->call, item);
}

static json_t *
describe_verdict(const struct change *change, const struct target *target, struct task_verdict verdict)
{
	const char *id = target->selected->text;
	json_t *item = verdict.error ? error_item(change->call->handle, id, verdict.error, verdict.message)
				     : json_pack("{ss}", "id", id);
	if (verdict.error)
		put_string(json_object_get(item, "error"), "code", verdict.code);
	else
		put_format(item, "message", "%s", verdict.message);
	if (verdict.error != ZKQ_EUNKNOWN)
		put_bool(item, "requested", verdict.applied || target->stage >= STAGE_REQUESTED);
	put_bool(item, change->kind->member, verdict.applied);
	put_string(item, "to", change->work.ids.to);
	if (verdict.pending)
		put_bool(item, "pending", true);
	if (verdict.warning)
		put_value(item, "warning", json_pack("{ss ss}", "code", "Blocked", "message", verdict.warning));
	if (verdict.task)
		put_value(item, "task", json_incref(verdict.task));
	describe_selected(item, target->selected);
	return item;
}

/* Emits the item of the target, unless it has one already. */
static void
finish(struct change *change, struct target *target, struct task_verdict verdict)
{
	if (target->stage == STAGE_FINISHED) {
		json_decref(verdict.task);
		return;
	}
	json_t *item = count_member(change, target, &verdict) ? NULL : describe_verdict(change, target, verdict);

	json_decref(verdict.task);
	target->stage = STAGE_FINISHED;
	change->unfinished--;
	call_progress(change->call);
	if (item)
		call_emit(change->call, item);
}

static struct task_verdict
refusal(const char *code, const char *message)
{
	return (struct task_verdict){ .error = ZKQ_EBUSY, .code = code, .message = message };
}

static struct task_verdict
verdict_of_missing(const struct change *change, const struct target *target)
{
	const char *message = target->selected->problem ? target->selected->problem : change->kind->missing;
	const char *usual = target->selected->job_id ? NO_MEMBER_MESSAGE : NO_TASK_MESSAGE;

	return (struct task_verdict){ .error = ZKQ_ENOENT, .message = message ? message : usual };
}

/* Takes ownership of task, which has ended. */
static struct task_verdict
verdict_of_result(const struct change *change, const struct target *target, json_t *task)
{
	struct arena *arena = &change->call->arena;
	const char *worker = get_string(task, "worker"), *to = change->work.ids.to;
	const bool requested = target->stage >= STAGE_REQUESTED;
	struct task_verdict verdict = { .applied = true, .task = task };

	if (requested && change->kind == &kind_cancel && has_string(task, "state", "cancelled"))
		verdict.message = worker ? arena_printf(arena, "cancelled (was on %s)", worker) : change->kind->applied;
	else if (requested && to && has_string(task, "worker", to))
		verdict.message = arena_printf(arena, "has ended on %s", to);
	else if (requested && change->kind == &kind_update && change->poll &&
	    get_ms(task, "time_limit_seconds", -1) == change->work.ids.time_limit_ms)
		verdict.message = "changed, but the task has ended in the meantime";
	else
		verdict = (struct task_verdict){ .error = ZKQ_EENDED, .task = task };
	return verdict;
}

/*
 * Returns the outcome of an update for a task that still waits for its dependencies. A new start time does not remove
 * them, so that is an error if the task was to start at once, and a warning for a later time.
 */
static struct task_verdict
verdict_of_blocked(const struct change *change, const struct task_id *id)
{
	static const char message[] = "the start time is set, but the task still waits for other tasks; "
				      "to start it without them, add --no-deps";
	struct task_verdict verdict = { .message = change->kind->applied };

	if (change->work.ids.start_at_ms == 0)
		verdict = refusal("Blocked", message);
	else if (change->work.ids.start_at_ms > 0)
		verdict.warning = message;
	verdict.applied = true;
	verdict.task = describe_task(id, "blocked");
	return verdict;
}

static struct task_verdict
verdict_of_answer(const struct change *change, const struct target *target, const struct answer *answer)
{
	const struct request_kind *kind = change->kind;

	switch (answer->kind) {
	case ANSWER_RESULT:
		return verdict_of_result(change, target,
		    describe_result(&answer->task_id, &answer->result, answer->dead));
	case ANSWER_CANCELLED:
		return verdict_of_result(change, target, describe_task(&answer->task_id, "cancelled"));
	case ANSWER_NOTASK:
		return verdict_of_missing(change, target);
	case ANSWER_REFUSED:
		return (struct task_verdict){ .error = error_of_refusal(answer), .message = answer->text };
	case ANSWER_BUSY:
		if (change->work.ids.no_deps && answer->blocked && token_is_member(answer->task_id.token, NULL, NULL))
			return refusal("Blocked",
			    "not changed: dependencies between the members of a job cannot be removed");
		if (change->work.ids.max_running)
			return refusal("Superseded", "not changed: another request has set a different limit since");
		return refusal("NotWaiting", kind->busy);
	case ANSWER_FREE:
		return kind->unchanged ? (struct task_verdict){ .message = kind->unchanged }
				       : refusal("Superseded", kind->superseded);
	default:
		if (answer->kind == ANSWER_UPDATED && answer->blocked)
			return verdict_of_blocked(change, &answer->task_id);
		return (struct task_verdict){ .applied = true, .message = kind->applied };
	}
}

/*
 * Returns whether the task may still be kept waiting although its release or update has succeeded. A job and its
 * members have separate holds, start times and dependencies, and the request changes only one side.
 */
static bool
may_still_wait(const struct change *change, const struct target *target, const struct task_verdict *verdict)
{
	const bool is_member = token_is_member(target->selected->id.token, NULL, NULL);

	if (verdict->error || verdict->task || target->selected->implied)
		return false;
	if (change->kind == &kind_release)
		return is_member || (!verdict->applied && strlen(target->selected->id.token) == TOKEN_LEN);
	if (change->kind != &kind_update)
		return false;
	if (change->work.ids.start_at_ms == 0)
		return is_member || strlen(target->selected->id.token) == TOKEN_LEN;
	return is_member && change->work.ids.no_deps;
}

static void
count_delayed_members(struct zkq_call *call, const struct found_task *found, void *context)
{
	const struct job *job = found->task ? found->task->job : NULL;
	int *count = context;

	for (uint32_t number = 0; job && number < job->block_count * MULTI_TASKS_MAX; number++)
		if (job_member(job, number))
			*count += condition_start_ms(tree_snapshot_tree(found->snapshot), job_member(job, number)) > 0;
}

static void
ignore_task(void *context, int index, json_t *task)
{
}

/*
 * Returns a message if the job of this member, or the members of this job, still have the kind of condition that the
 * request removed. Otherwise returns NULL.
 */
static const char *
find_other_condition(const struct change *change, const struct target *target, const json_t *task)
{
	struct arena *arena = &change->call->arena;
	const char *job = target->selected->job_id ? target->selected->job_id : "JOB";
	int delayed = 0;

	if (change->kind == &kind_update && json_object_get(task, "job"))
		inspect_tasks(change->call, &target->selected->text, 1, count_delayed_members, ignore_task, &delayed);
	if (delayed)
		return arena_printf(arena,
		    "the job may start, but some of its members have their own start time; run 'zkq update "
		    "--start-at now --members %s'",
		    target->selected->text);
	if (change->kind == &kind_release && json_object_get(task, "job") && has_string(task, "reason", "Held"))
		return arena_printf(arena,
		    "the job is not held, but some of its members are; run 'zkq release --members %s'",
		    target->selected->text);
	if (!token_is_member(target->selected->id.token, NULL, NULL))
		return NULL;
	if (change->kind == &kind_release)
		return has_string(task, "state", "held")
		    ? arena_printf(arena, "its job is held; run 'zkq release %s'", job)
		    : NULL;
	if (has_string(task, "state", "blocked"))
		return arena_printf(arena, "its job waits for other tasks; run 'zkq update --no-deps %s'", job);
	if (has_string(task, "state", "delayed") && !json_object_get(task, "delayed_until"))
		return arena_printf(arena, "its job starts later; run 'zkq update --start-at now %s'", job);
	return NULL;
}

/* Finishes a target in STAGE_ANSWERED. task is NULL if it could not be read. */
static void
finish_answered(struct change *change, struct target *target, const json_t *task)
{
	const char *why = task ? find_other_condition(change, target, task) : NULL;
	struct task_verdict verdict = { .message = target->applied ? change->kind->applied : change->kind->unchanged };

	if (why)
		verdict = refusal("Blocked", why);
	verdict.applied = target->applied;
	target->stage = target->answered_in;
	change->answered--;
	finish(change, target, verdict);
}

/* ---- reading tasks ---- */

/*
 * Returns at most "most" targets that are in the stage, beginning at *next, which it advances. The caller frees them.
 */
static struct target **
collect_targets(const struct change *change, enum stage stage, int most, int *next, int *count)
{
	struct target **targets = xcalloc((size_t)most, sizeof *targets);

	for (*count = 0; *next < change->count && *count < most; ++*next)
		if (change->targets[*next].stage == stage)
			targets[(*count)++] = &change->targets[*next];
	return targets;
}

struct review {
	struct change *change;
	struct target **targets;
	review_fn *on_live;
};

static void
on_task(void *context, int index, json_t *task)
{
	const struct review *review = context;
	struct change *change = review->change;
	struct target *target = review->targets[index];

	if (target->stage == STAGE_ANSWERED)
		finish_answered(change, target, task);
	else if (json_object_get(task, "error"))
		finish(change, target, verdict_of_missing(change, target));
	else if (json_object_get(task, "dead")) /* only a result has this member */
		finish(change, target, verdict_of_result(change, target, json_incref(task)));
	else
		review->on_live(change, target, task);
}

/* Reads the first tasks in a stage, and finishes those that have ended or do not exist. inspect may be NULL. */
static int
review_tasks(struct change *change, enum stage stage, int most, inspect_fn *inspect, review_fn *on_live)
{
	int next = 0, count;
	struct review review = { change, collect_targets(change, stage, most, &next, &count), on_live };
	const char **ids = xcalloc((size_t)count, sizeof *ids);

	for (int i = 0; i < count; i++)
		ids[i] = review.targets[i]->selected->text;
	const int error = inspect ? inspect_tasks(change->call, ids, count, inspect, on_task, &review)
				  : get_tasks(change->call, ids, count, on_task, &review);
	free(ids);
	free(review.targets);
	return error;
}

/*
 * Sets "has_turn" for an assigned member of a rolling run, a job that visits a limited number of workers at a time.
 * Cancelling it would not count as a failure, so the run would continue with the next worker although this one is
 * unfinished.
 */
static void
inspect_cancel(struct zkq_call *call, const struct found_task *found, void *context)
{
	const struct task *task = found->task;
	const struct job *job = task && !task->is_job ? task->job : NULL;

	if (job && get_string(found->object, "fence") && condition_pins(task) && job->open && !job->stop.state &&
	    job->gated && job_setting(job, CONDITION_MAX_FAILS, -1) >= 0)
		put_bool(found->object, "has_turn", true);
}

static void
check_cancel(struct change *change, struct target *target, json_t *task)
{
	if (get_bool(task, "has_turn"))
		finish(change, target,
		    refusal("NotWaiting",
			arena_printf(&change->call->arena,
			    "not cancelled: the rolling run would proceed to the next worker while %s is "
			    "unfinished; cancel the whole job, or run 'zkq hold %s' first",
			    get_string(task, "worker"), target->selected->job_id ? target->selected->job_id : "JOB")));
	else if (get_bool(change->call->request, "dry_run"))
		finish(change, target,
		    (struct task_verdict){ .message = "would be cancelled", .task = json_incref(task) });
}

/* The leader silently ignores a signal for a task that has no process. */
static void
check_running(struct change *change, struct target *target, json_t *task)
{
	if (!has_string(task, "state", "running") || has_string(task, "reason", "NotStarted") ||
	    has_string(task, "reason", "WorkerLost"))
		finish(change, target, refusal("NotRunning", "not signalled: it is not running; see 'zkq explain'"));
	else if (get_bool(change->call->request, "dry_run"))
		finish(change, target,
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
		finish(change, target, refusal("NotWaiting", change->kind->busy));
	else
		target->fence = arena_string(&change->call->arena, get_string(task, "fence"));
}

/* The worker publishes in the claim whether its watchdog has accepted the new limit. */
static void
check_time_limit(struct change *change, struct target *target, json_t *task)
{
	const json_t *definition = json_object_get(task, "task");
	const int64_t stored_ms = definition ? get_ms(definition, "time_limit", 0) : -1;
	const bool refused = get_bool(task, "time_limit_refused");

	/*
	 * Check for the new limit first: if it stops the task, the worker may refuse a repeated order with the same
	 * limit.
	 */
	if (get_ms(task, "time_limit_seconds", refused ? -1 : stored_ms) == change->work.ids.time_limit_ms)
		finish(change, target, (struct task_verdict){ .applied = true, .message = change->kind->applied });
	else if (refused)
		finish(change, target,
		    refusal("Stopping",
			"too late: the task is already being stopped; the new limit applies only to a later attempt"));
}

static void
check_is_job(struct change *change, struct target *target, json_t *task)
{
	if (!json_object_get(task, "job"))
		finish(change, target,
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
		finish(change, target,
		    (struct task_verdict){ .error = ZKQ_EINVAL,
			.message =
			    "not changed: for a job, change the start separately from the priority and time limit" });
}

/* Explains why the worker can never take the task, or returns NULL. A worker that is lost may come back. */
static const char *
find_obstacle(struct arena *arena, const struct found_task *found, const char *name)
{
	const struct place_class *class = &found->task->class->round.place;
	const struct worker *chosen = NULL;
	const char *about = NULL;

	for (const struct worker *worker = tree_snapshot_tree(found->snapshot)->workers; worker;
	     worker = worker->hh.next)
		if (strcmp(worker->name, name) == 0 && (!worker->place.lost || (!chosen && worker->unresolved)))
			chosen = worker;
	if (!chosen)
		return arena_printf(arena, "worker %s is not registered; see 'zkq worker list'", name);
	const enum refusal mismatch = chosen->place.lost ? REFUSAL_NONE : place_match(class, &chosen->place, &about);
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
		finish(change, target, refusal("NoMatch", get_string(task, "obstacle")));
}

/* A migration is also over if it was withdrawn or the worker is gone, so only the task shows whether it succeeded. */
static void
check_moved(struct change *change, struct target *target, json_t *task)
{
	const char *to = change->work.ids.to;

	if (has_string(task, "worker", to))
		finish(change, target,
		    (struct task_verdict){
			.applied = true, .message = arena_printf(&change->call->arena, "is on %s", to) });
	else
		finish(change, target, refusal("Superseded", change->kind->superseded));
}

/* ---- writing requests and waiting for them ---- */

static void
accept_verdict(struct change *change, struct target *target, struct task_verdict verdict)
{
	if (!may_still_wait(change, target, &verdict)) {
		finish(change, target, verdict);
		return;
	}
	target->answered_in = target->stage;
	target->stage = STAGE_ANSWERED;
	target->applied = verdict.applied;
	change->answered++;
	call_progress(change->call);
}

static void
on_answer(void *context, const struct answer *answer)
{
	struct change *change = context;
	struct target *target = change->step[answer->index];

	if (answer->kind == ANSWER_UNKNOWN || target->stage >= STAGE_ANSWERED)
		return;
	if (answer->kind == ANSWER_REFUSED && answer->code == REFUSED_NOTSENT) {
		target->stage = STAGE_NEW;
	} else if (answer->kind == ANSWER_REQUESTED) {
		target->stage = STAGE_REQUESTED;
		memcpy(target->request, answer->request, sizeof target->request);
		if (change->wait != NO_WAIT)
			return;
		const char *to = change->work.ids.to;
		const char *message = to ? arena_printf(&change->call->arena, "will move to %s", to) : "requested";
		finish(change, target, (struct task_verdict){ .message = message });
	} else if (answer->kind == ANSWER_MOVED) {
		target->stage = STAGE_UNBOUND;
		change->unbound++;
	} else {
		accept_verdict(change, target, verdict_of_answer(change, target, answer));
	}
}

static int
await_writes(struct change *change, const struct submission *submission)
{
	struct zkq_call *call = change->call;
	int error = ZKQ_OK;

	while (error == ZKQ_OK && submission->unanswered) {
		const bool extended = call->handle->connected && change->timeout_ms < WRITE_TIMEOUT_MS;
		const int64_t timeout_ms = extended ? WRITE_TIMEOUT_MS : change->timeout_ms;

		/* A change of the connection is not progress, so the timeout is adjusted and not restarted. */
		call->deadline_ms += timeout_ms - call->timeout_ms;
		call->timeout_ms = timeout_ms;
		error = call_wait(call, NEVER);
	}
	return error;
}

static int
await_effects(struct change *change)
{
	int64_t poll_ms = change->poll ? link_now_ms() + POLL_DELAY_MS : NEVER;
	int error = ZKQ_OK;

	while (error == ZKQ_OK && change->unfinished > change->answered) {
		const int64_t now_ms = link_now_ms();
		const int unfinished = change->unfinished;

		if (change->unbound) {
			change->unbound = 0;
			error = review_tasks(change, STAGE_UNBOUND, unfinished, NULL, check_moved);
		} else if (now_ms >= poll_ms) {
			error = review_tasks(change, STAGE_REQUESTED, POLL_TASKS_MAX, NULL, change->poll);
			/*
			 * Pause for at least four times as long as the poll took, to leave most of the server's time to
			 * the dispatcher.
			 */
			poll_ms = link_now_ms() + POLL_INTERVAL_MS + 4 * (link_now_ms() - now_ms);
		} else {
			error = call_wait(change->call, poll_ms);
			if (change->unfinished < unfinished && poll_ms < link_now_ms() + POLL_DELAY_MS)
				poll_ms = link_now_ms() + POLL_DELAY_MS;
		}
	}
	return error;
}

/* Passes all targets in a stage to the submitter: new ones to write their requests, others to wait for the effect. */
static int
run_step(struct change *change, enum stage stage)
{
	const int most = change->kind->batch_max ? change->kind->batch_max : change->count;
	struct task_id *ids = xcalloc((size_t)most, sizeof *ids);
	char(*requests)[TOKEN_MAX + 1] = xcalloc((size_t)most, sizeof *requests);
	struct call work = change->work;
	struct submission submission;
	int error = ZKQ_OK;

	work.kind = stage == STAGE_NEW ? change->kind->write : change->wait;
	work.ids.ids = ids;
	work.ids.requests = (const char(*)[TOKEN_MAX + 1]) requests;
	for (int next = 0; error == ZKQ_OK && next < change->count && (error = call_check(change->call)) == ZKQ_OK;) {
		change->step = collect_targets(change, stage, most, &next, &work.ids.count);
		for (int i = 0; i < work.ids.count; i++) {
			ids[i] = change->step[i]->selected->id;
			memcpy(requests[i], change->step[i]->request, sizeof requests[i]);
			if (stage == STAGE_NEW)
				change->step[i]->stage = STAGE_SENT;
		}
		submission_start(change->call, &submission, work, on_answer, change);
		error = stage == STAGE_NEW ? await_writes(change, &submission) : await_effects(change);
		submission_stop(&submission);
		free(change->step);
	}
	free(ids);
	free(requests);
	return error;
}

static void
on_candidates(void *context, const struct zk_reply *reply)
{
	int *count = context;

	if (reply->rc == RC_OK)
		*count = 0;
	else
		*count = reply->rc == RC_NONODE ? ZKQ_ENOTREE : error_of_rc(reply->rc);
	for (int i = 0; i < reply->child_count; i++)
		*count += reply->children[i].kind == NODE_CANDIDATE;
}

/* Returns the number of running dispatchers, or an error. */
static int
count_dispatchers(struct zkq_call *call)
{
	int count = 0;

	plan_list(&call->plan, 0, 0, node_plain(NODE_CANDIDATES), false);
	const int error = call_read(call, on_candidates, &count);
	return error == ZKQ_OK ? count : error;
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
			finish(change, target,
			    (struct task_verdict){ .error = ZKQ_EUNREACHABLE, .message = "not requested" });
		else if (target->stage == STAGE_SENT)
			finish(change, target,
			    (struct task_verdict){
				.error = ZKQ_EUNKNOWN, .message = "it is unknown whether the request was stored" });
		else if (target->stage == STAGE_ANSWERED)
			finish_answered(change, target, NULL);
		else
			finish(change, target, pending);
}

/* Returns ZKQ_OK after a timeout, too, because the items then describe how far each task got. */
static int
send_requests(struct change *change, int dispatchers)
{
	struct zkq_call *call = change->call;

	call_set_timeout(call, change->timeout_ms);
	int error = run_step(change, STAGE_NEW);
	if (dispatchers == 0 && change->timeout_ms != NEVER && change->timeout_ms > NO_DISPATCHER_TIMEOUT_MS)
		change->timeout_ms = NO_DISPATCHER_TIMEOUT_MS;
	call_set_timeout(call, change->timeout_ms);
	call->polling = true;
	if (error == ZKQ_OK && change->unfinished > change->answered && change->wait != NO_WAIT)
		error = run_step(change, STAGE_REQUESTED);
	if (error == ZKQ_OK && change->answered)
		error = review_tasks(change, STAGE_ANSWERED, change->answered, NULL, NULL);
	if (change->unfinished)
		finish_remaining(change, dispatchers);
	/* After one timeout, wait only briefly for later pages, whose requests would be just as slow. */
	if (error == ZKQ_ETIMEOUT && change->timeout_ms > NO_DISPATCHER_TIMEOUT_MS)
		change->timeout_ms = NO_DISPATCHER_TIMEOUT_MS;
	return error == ZKQ_ETIMEOUT || error == ZKQ_EUNREACHABLE ? ZKQ_OK : error;
}

/* ---- the methods ---- */

static struct change
new_change(struct zkq_call *call, const struct request_kind *kind)
{
	return (struct change){ .call = call,
		.kind = kind,
		.wait = kind->wait,
		.scope = kind->scope,
		.timeout_ms = call->timeout_ms,
		.work.ids = { .by = call->handle->by, .reason = get_string(call->request, "reason") } };
}

static int
change_targets(struct change *change)
{
	int error = ZKQ_OK;

	if (change->check && change->unfinished)
		error = review_tasks(change, STAGE_NEW, change->count, change->inspect, change->check);
	const int dispatchers = error == ZKQ_OK && change->unfinished ? count_dispatchers(change->call) : 0;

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

	change->count = change->unfinished = page->count;
	change->targets = xcalloc((size_t)page->count, sizeof *change->targets);
	for (int i = 0; i < page->count; i++) {
		struct target *target = &change->targets[i];

		target->selected = &page->tasks[i];
		if (get_bool(change->handled, target->selected->text)) {
			target->stage = STAGE_FINISHED;
			change->unfinished--;
		} else if (!target->selected->valid) {
			finish(change, target, verdict_of_missing(change, target));
		} else {
			has_member |= token_is_member(target->selected->id.token, NULL, NULL);
		}
	}
	/*
	 * Check for members of rolling runs only if the selection has one page, because the check reads the whole
	 * cluster state.
	 */
	if (change->kind == &kind_cancel && has_member && !page->more && !change->processed) {
		change->inspect = inspect_cancel;
		change->check = check_cancel;
	}
	const int error = change_targets(change);

	free(change->targets);
	change->processed += error == ZKQ_OK ? page->count : 0;
	/* Finding the next page is an ordinary query again. */
	call->polling = false;
	call_set_timeout(call, timeout_ms == NEVER ? -1 : timeout_ms);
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
	const int error = select_tasks(call, &filter, change_page, change);

	json_object_foreach (change->totals, id, total)
		emit_total(change, id, total);
	json_decref(change->totals);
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

	if (get_bool(request, "brief"))
		change.wait = CALL_CANCELLED;
	if (get_bool(request, "no_wait"))
		change.wait = NO_WAIT;
	return run_change(&change, NULL, get_bool(request, "dry_run") ? check_cancel : NULL);
}

static int
signal_tasks(struct zkq_call *call, const json_t *request)
{
	struct change change = new_change(call, &kind_signal);

	change.members = true;
	change.work.ids.signal = signal_parse(get_string(request, "signal"));
	return run_change(&change, NULL, check_running);
}

static int
hold_tasks(struct zkq_call *call, const json_t *request)
{
	struct change change = new_change(call, &kind_hold);

	change.poll = check_held;
	return run_change(&change, NULL, NULL);
}

static int
release_tasks(struct zkq_call *call, const json_t *request)
{
	struct change change = new_change(call, &kind_release);

	return run_change(&change, NULL, NULL);
}

static int
discard_tasks(struct zkq_call *call, const json_t *request)
{
	struct change change = new_change(call, &kind_discard);
	json_auto_t *dismissed = json_object();
	const int error = dismiss_failures(call, dismissed);

	change.handled = dismissed;
	return error == ZKQ_OK ? run_change(&change, NULL, NULL) : error;
}

static int
update_tasks(struct zkq_call *call, const json_t *request)
{
	struct change change = new_change(call, &kind_update);
	struct call *work = &change.work;

	work->ids.priority = (int)get_int(request, "priority", -1);
	work->ids.time_limit_ms = get_ms(request, "time_limit_seconds", -1);
	work->ids.start_at_ms = get_string(request, "start_at") ? get_time(request, "start_at") : -1;
	work->ids.no_deps = get_bool(request, "no_deps");
	if (get_int(request, "max_running", -1) >= 0)
		work->ids.max_running =
		    get_int(request, "max_running", 0) ? (int)get_int(request, "max_running", 0) : -1;
	const bool of_members = work->ids.priority >= 0 || work->ids.time_limit_ms >= 0;
	const bool of_start = work->ids.start_at_ms >= 0 || work->ids.no_deps;

	if (work->ids.start_at_ms == 0 && !has_string(request, "start_at", "now"))
		return call_fail(call, ZKQ_EREQUEST, "start_at: expected 'now' or a time such as 2026-11-20T08:30:00Z");
	if (work->ids.max_running && (of_members || of_start))
		return call_fail(call, ZKQ_EREQUEST, "max_running cannot be combined with other changes");
	if (work->ids.max_running) {
		change.scope = SELECT_LIVE;
		return run_change(&change, NULL, check_is_job);
	}
	if (!of_members && !of_start)
		return call_fail(call, ZKQ_EREQUEST,
		    "task.update requires priority, time_limit_seconds, start_at, no_deps or max_running");
	if (work->ids.priority < 0 && !of_start)
		change.poll = check_time_limit;
	change.members = !of_start;
	return run_change(&change, NULL, of_members && of_start ? check_is_no_job : NULL);
}

static int
migrate_tasks(struct zkq_call *call, const json_t *request)
{
	const char *to = get_string(request, "to");
	struct change change = new_change(call, to ? &kind_migrate : &kind_anywhere);

	if (!to == !get_bool(request, "anywhere"))
		return call_fail(call, ZKQ_EREQUEST, "task.migrate requires either 'to' or 'anywhere'");
	change.members = true;
	if (!to)
		return run_change(&change, NULL, NULL);
	change.work.ids.to = to;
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

const struct method method_task_discard = {
	.name = "task.discard",
	.params = (const struct param[]){ SELECTOR_PARAMS, { "reason", PARAM_STRING, .check = check_remark }, { 0 } },
	.run = discard_tasks,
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
		{ "time_limit_seconds", PARAM_SECONDS, .max = TIME_LIMIT_MAX_MS },
		{ "start_at", .type = PARAM_STRING },
		{ "no_deps", .type = PARAM_BOOLEAN },
		{ "max_running", PARAM_INTEGER, .max = JOB_SIZE_MAX },
		{ 0 },
	    },
	.run = update_tasks,
	.items = true,
};
