/* SPDX-License-Identifier: Apache-2.0 */
/*
 * finish.c: records results and returns claims. Each batch is one transaction, which also updates the report.
 *
 * Only one such transaction is in flight, and attempts that end in the meantime form the next batch. While other claims
 * are waiting for a slot, transactions are at least GATHER_MS or GATHER_BUSY_MS apart. The result of a single task is
 * never delayed.
 */
#include <assert.h>
#include <string.h>

#include "core/model/job.h"
#include "core/model/task_end.h"
#include "core/worker/state.h"

/*
 * Size estimates, in bytes. If a transaction is too large nevertheless, the codec rejects it and the batch is halved.
 */
#define CLAIM_BYTES 300
#define PATH_BYTES 160
#define RESULT_BYTES 800
#define REPORT_BYTES 20000
#define GATHER_MS 20 /* minimum interval between transactions while claims wait; batching reduces the load */
/* The minimum interval for very short tasks, while more claims are waiting than have ended. */
#define GATHER_BUSY_MS 200
#define ATTEMPT_BYTES (360 + ERROR_LINE_MAX)    /* an entry in a record's list of attempts */
#define RESOURCE_BYTES (RESOURCE_NAME_MAX + 24) /* a requested resource in a record's usage */
#define CONTESTED_MAX 3 /* more consecutive version conflicts than this mean that a second coordinator exists */

static size_t
encoded_size(const char *bytes, size_t len)
{
	size_t size = len;

	for (size_t i = 0; i < len; i++) {
		unsigned char c = (unsigned char)bytes[i];

		if (c < 0x20 || c >= 0x7f)
			size += 5;
		else if (c == '"' || c == '\\')
			size++;
	}
	return size;
}

/*
 * Returns whether the result includes the task's definition. Unsuccessful results do, so that a user can run the task
 * again.
 */
static bool
carries_task(const struct claim *claim)
{
	return claim->leave == LEAVE_DONE && claim->outcome.state != STATE_DONE;
}

static bool
is_scheduled(const struct claim *claim)
{
	return payload_of(claim)->hooks && payload_of(claim)->hooks->schedule;
}

static size_t
estimate_size(const struct claim *claim, size_t *data)
{
	size_t size = CLAIM_BYTES + (3 + VERBS) * PATH_BYTES;

	if (claim->class)
		size += (size_t)claim->class->need.resources.count * RESOURCE_BYTES;
	if (claim->retry_record)
		size += (size_t)claim->retry_record->retry.attempt_count * ATTEMPT_BYTES;
	if (claim->leave == LEAVE_RETURN && claim->return_reason != RETURN_UNUSED)
		size += ATTEMPT_BYTES + RESULT_BYTES;
	if (claim->leave != LEAVE_DONE)
		return size;
	*data = encoded_size(claim->outcome.tail, claim->outcome.tail_len);
	if (claim->result)
		*data += encoded_size(claim->result, claim->outcome.result_len);
	if (claim->reason)
		*data += encoded_size(claim->reason, strlen(claim->reason));
	if (claim->message)
		*data += encoded_size(claim->message, strlen(claim->message));
	if (claim->outcome.left_files)
		*data += RESULT_BYTES + PATH_BYTES + 6 * left_files_text_bytes(claim->outcome.left_files);
	if (claim->cancel_read)
		*data += 2 * 6 * RESULT_REMARK_MAX; /* JSON escapes a byte in up to six bytes */
	if (carries_task(claim))
		*data += encoded_size(payload_of(claim)->text, payload_of(claim)->len) + 2 * ERROR_LINE_MAX;
	else if (payload_of(claim)->item)
		*data += encoded_size(payload_of(claim)->item, strlen(payload_of(claim)->item));
	if (claim->shared)
		*data += encoded_size(claim->shared->identity.name, strlen(claim->shared->identity.name));
	if (payload_of(claim)->redirects)
		*data += 2 * 6 * OUTPUT_FILE_BYTES;
	if (!carries_task(claim) && payload_of(claim)->return_spec)
		*data += strlen(payload_of(claim)->return_spec);
	if (payload_of(claim)->command)
		*data += encoded_size(payload_of(claim)->command, strlen(payload_of(claim)->command));
	if (payload_of(claim)->submitter)
		*data += encoded_size(payload_of(claim)->submitter, strlen(payload_of(claim)->submitter));
	if (payload_of(claim)->person)
		*data += encoded_size(payload_of(claim)->person, strlen(payload_of(claim)->person));
	const char *description = payload_of(claim)->hooks ? payload_of(claim)->hooks->description : NULL;
	if (description)
		*data += encoded_size(description, strlen(description));
	return size + 2 * PATH_BYTES + RESULT_BYTES + *data;
}

/*
 * Returns whether enough is known to finish the claim. An attempt from before a coordinator restart must wait until its
 * task has been read, because the result includes the name, and until it has been listed, because it may share its
 * znode with other claims.
 */
static bool
can_finish(const struct claim *claim)
{
	return (!claim->adopted || (claim->listed_in && fetch_done(claim))) && !order_awaits_remark(claim);
}

/* ---- building the transaction ---- */

static struct rec_result
build_result(struct worker *worker, const struct claim *claim)
{
	const struct node *node = &claim->node;
	const struct rec_retry *past = retry_record_get(claim->retry_record);
	struct rec_result result = {
		.id = task_id_of(node->queue, node->seg, node->task.token),
		.outcome = claim->outcome,
		.attempt = node->run,
		.fence = node->fence,
		.worker = worker->name,
		.name = payload_of(claim)->name,
		.submitter = payload_of(claim)->submitter,
		.person = payload_of(claim)->person,
		.submitted_wall_ms = payload_of(claim)->submitted_ms,
		.accepted_ms = claim->outcome.files_bytes ? payload_of(claim)->accepted_ms : 0,
		.command = payload_of(claim)->command,
		.definition = payload_of(claim)->redirects ? payload_text(worker, claim, &(size_t){ 0 }) : NULL,
		.message = claim->message,
		.by = arena_printf(&worker->plan->arena, "worker %s", worker->name),
		.at_wall_ms = worker->wall_ms,
		.attempts = past->attempts,
		.attempt_count = past->attempt_count,
		.usage = outcome_usage(worker, claim),
	};

	if (claim->shared)
		job_apply_identity(&worker->plan->arena, &claim->shared->identity, &result);
	if (claim->outcome.state == STATE_CANCELLED)
		result_set_remark(&worker->plan->arena, &result, claim->cancelled_by, claim->cancel_reason);
	if (carries_task(claim)) {
		result.task = payload_of(claim)->text;
		result.class_hash = node->task.class_hash;
		result.priority = node->task.priority;
	} else {
		result.item = payload_of(claim)->item;
		result.return_spec = claim->outcome.files_bytes ? payload_of(claim)->return_spec : NULL;
	}
	return result;
}

/* Adds the operations of "finish": delete the task, and create its result. The caller deletes the claim. */
static void
add_finish(struct worker *worker, struct zk_request *multi, const struct claim *claim)
{
	const struct node *node = &claim->node;
	const struct rec_result result = build_result(worker, claim);
	const struct task_ending end = {
		.source = node_task(node->queue, node->seg, &node->task),
		.has_retry = claim->has_retry,
		.result = claim->leave == LEAVE_UNRECORDED ? NULL : &result,
		.task_hooks = payload_of(claim)->hooks,
		.queue_hooks = queue_hooks_of(worker, node->queue),
	};

	add_task_end(worker->plan, multi, &end);
}

/*
 * Adds the operations of "return": create or update the retry record. The caller deletes the claim. The record must
 * hold at least the number of this attempt, or the next one would write its output to the same files.
 */
static void
add_return(struct worker *worker, struct zk_request *multi, const struct claim *claim)
{
	struct plan *plan = worker->plan;
	const struct node *node = &claim->node;
	const struct node retry = node_of_token(NODE_RETRY, node->queue, node->seg, node->task.token);
	struct record record = { .kind = REC_RETRY };

	assert(claim->leave == LEAVE_RETURN);
	if (!outcome_record(worker, claim, &record.retry))
		return;
	if (claim->has_retry)
		add_set(plan, multi, retry, ANY_VERSION, &record);
	else
		add_create(plan, multi, retry, 0, &record);
}

static void
add_claim(struct worker *worker, struct zk_request *multi, struct claim *claim)
{
	struct plan *plan = worker->plan;
	const struct node *node = &claim->node;
	const bool ends = claim->leave != LEAVE_RETURN && claim->leave != LEAVE_TASKLESS;

	assert(claim->state == CLAIM_OVER && can_finish(claim) && !claim->grant);
	if (node->range_size <= 1) /* range_add_finish_ops() handles a range znode */
		add_delete(plan, multi, *node, ANY_VERSION);
	for (enum verb verb = 0; verb < VERBS; verb++)
		if (claim->orders & 1u << verb)
			add_delete(plan, multi, node_order(worker->name, worker->inc, node->n, verb), ANY_VERSION);
	if (ends)
		add_finish(worker, multi, claim);
	else if (claim->leave == LEAVE_RETURN)
		add_return(worker, multi, claim);
	else if (claim->has_retry)
		add_delete(plan, multi, node_of_token(NODE_RETRY, node->queue, node->seg, node->task.token),
		    ANY_VERSION);
	claim_move(worker, claim, CLAIM_LEAVING);
}

/* Adds the claims of the transaction to resolved, as returned or as finished. */
static void
finish_resolve(const struct finish *finish, struct resolved *resolved)
{
	for (int i = 0; i < finish->count; i++) {
		const struct claim *claim = finish->items[i];
		const uint64_t n = claim->node.n;

		if (claim->leave == LEAVE_RETURN)
			resolved_return(resolved, n, n);
		else
			resolved_add(resolved, n, n);
		if (claim->leave == LEAVE_DONE)
			resolved_count(resolved, claim->node.queue, claim->outcome.state);
		if (claim->leave == LEAVE_DONE && claim->outcome.left_files && !is_scheduled(claim))
			resolved_note_left(resolved, &claim->node, claim->outcome.ended_wall_ms);
	}
}

/* Builds the report as it must be once the transaction has committed. */
static void
write_report(struct worker *worker, struct rec_report *report)
{
	struct resolved resolved_after;

	resolved_copy(&resolved_after, &worker->resolved);
	finish_resolve(&worker->finish, &resolved_after);
	report_write(worker, report, &resolved_after);
	resolved_free(&resolved_after);
}

/* Sends the transaction: multi[ check live-<r>, (delete claim ...) ..., set report ]. */
static void
finish_send(struct worker *worker, const struct record *report)
{
	struct finish *finish = &worker->finish;
	struct zk_request *multi = step_txn(worker, "report", TAG_FINISH, 0);

	/* Only one transaction sets the report at a time, because each expects the version that the last one left. */
	assert(!finish->busy && !finish->unknown);
	assert(worker->reg.state == REG_DONE && worker->assignment.exists);
	assert(worker->claims.in_state[CLAIM_LEAVING] == 0);
	for (int i = 0; i < finish->count; i++) {
		multi->item = i;
		add_claim(worker, multi, finish->items[i]);
	}
	multi->item = -1;
	range_add_finish_ops(worker, multi);
	order_delete(worker, multi, worker->inc, &finish->orders);
	add_set(worker->plan, multi, node_assignment(worker->name, worker->inc), worker->assignment.version, report);
	finish->busy = true;
	finish->renews_lease = renew_allowed(worker);
	finish->sent_ms = worker->now_ms;
}

/* ---- batching ---- */

/*
 * Returns whether the batch already has another claim of the same task. This happens when a claim was revoked and its
 * task was assigned here again. The revoked claim will be rejected; in the same transaction, the new claim would also
 * fail, as if its task had been deleted.
 */
static bool
task_is_in_batch(const struct finish *finish, const struct claim *claim)
{
	for (int i = 0; i < finish->count && claim->node.run > 1; i++) {
		const struct node *other = &finish->items[i]->node;

		if (other->seg == claim->node.seg && strcmp(other->task.token, claim->node.task.token) == 0 &&
		    strcmp(other->queue, claim->node.queue) == 0)
			return true;
	}
	return false;
}

/* Selects the claims and orders for the next transaction, within its size limits. */
static void
select_batch(struct worker *worker)
{
	struct finish *finish = &worker->finish;
	size_t bytes = REPORT_BYTES + 4 * PATH_BYTES + (size_t)worker->orders.count * PATH_BYTES +
	    (size_t)worker->resolved.count * 24 + (finish->split_wanted ? (size_t)SPLITS_MAX * 4 * CLAIM_BYTES : 0),
	       data = 0;

	assert(finish->count == 0 && !finish->busy);
	assert(finish->limit > 0 && finish->limit <= FINISH_TASKS_MAX);
	finish->count = 0;
	for (int i = 0;
	     i < worker->claims.count && finish->count < finish->limit && worker->claims.in_state[CLAIM_OVER]; i++) {
		struct claim *claim = worker->claims.list[i];

		if (claim->state != CLAIM_OVER || !can_finish(claim) || task_is_in_batch(finish, claim))
			continue;
		outcome_decide_finish(worker, claim);
		if (claim->leave != LEAVE_RETURN && !queue_hooks_known(worker, claim->node.queue))
			continue;
		size_t claim_data = 0, size = estimate_size(claim, &claim_data);
		if (payload_of(claim)->hooks || queue_hooks_of(worker, claim->node.queue))
			size *= 2; /* a hook record repeats the result */
		if (finish->count && (bytes + size > REQUEST_BYTES_MAX || data + claim_data > MULTI_DATA_MAX))
			break;
		bytes += size;
		data += claim_data;
		finish->items[finish->count++] = claim;
	}
	finish->orders = worker->orders;
	worker->orders.count = 0;
}

/*
 * Returns whether a report may be sent now. A routine report waits until the watchdog has answered, because only then
 * does it also renew the lease. A stop or a change of health is reported at once.
 */
static bool
may_report(struct worker *worker)
{
	return worker->stop.wanted ||
	    strcmp(worker->report.reported.unhealthy_reason, worker->health.unhealthy_reason) != 0 ||
	    renew_runner_answers(worker);
}

void
finish_drive(struct worker *worker)
{
	struct finish *finish = &worker->finish;
	const int *in_state = worker->claims.in_state;
	struct record report = { .kind = REC_REPORT };

	if (worker->reg.state != REG_DONE || finish->busy || finish->unknown || finish->relist)
		return;
	quarantine_drive(worker);
	bool due = report_due(worker);
	if ((!in_state[CLAIM_OVER] && !worker->orders.count && !finish->split_wanted && !due) ||
	    !step_due(worker, finish->at_ms))
		return;
	const bool busy =
	    report_is_streaming(worker) && in_state[CLAIM_READY] > in_state[CLAIM_OVER] + worker->self.slots;
	if (!due && !finish->split_wanted && in_state[CLAIM_READY] && in_state[CLAIM_OVER] < finish->limit &&
	    !step_due(worker, finish->sent_ms + (busy ? GATHER_BUSY_MS : GATHER_MS)))
		return;
	select_batch(worker);
	if (!finish->count && !finish->orders.count && !finish->split_wanted && (!due || !may_report(worker)))
		return;
	write_report(worker, &report.report);
	finish_send(worker, &report);
}

/* ---- replies ---- */

/* Resolves and frees the claims of a transaction that has committed. */
static void
finish_applied(struct worker *worker)
{
	struct finish *finish = &worker->finish;

	assert(!finish->busy && worker->claims.in_state[CLAIM_LEAVING] == finish->count);
	finish_resolve(finish, &worker->resolved);
	for (int i = 0; i < finish->count; i++)
		claim_remove(worker, finish->items[i]);
	assert(worker->claims.in_state[CLAIM_LEAVING] == 0);
	range_apply_finish(worker, true);
	finish->count = 0;
	finish->unknown = false;
	finish->contested = 0;
}

void
finish_not_applied(struct worker *worker)
{
	struct finish *finish = &worker->finish;

	assert(worker->claims.in_state[CLAIM_LEAVING] == finish->count);
	for (int i = 0; i < finish->count; i++)
		claim_move(worker, finish->items[i], CLAIM_OVER);
	range_apply_finish(worker, false);
	finish->count = 0;
	finish->unknown = false;
}

void
finish_resolve_unknown(struct worker *worker, const struct rec_report *report)
{
	struct finish *finish = &worker->finish;
	bool all = report != NULL;

	if (!finish->unknown)
		return;
	assert(!finish->busy);
	for (int i = 0; i < finish->count && all; i++)
		all = report_resolves(report, finish->items[i]->node.n);
	if (all && finish->count)
		finish_applied(worker);
	else if (worker->reg.state == REG_DONE)
		finish_not_applied(worker);
	/*
	 * Otherwise the old session may still commit the transaction, until the next registration makes that
	 * impossible.
	 */
}

void
finish_verify_drive(struct worker *worker)
{
	struct finish *finish = &worker->finish;

	if (!finish->unknown || finish->verifying || worker->reg.state != REG_DONE || !step_due(worker, finish->at_ms))
		return;
	finish->verifying = true;
	plan_sync(worker->plan, TAG_SYNC, 0, node_plain(NODE_ROOT));
	plan_get(worker->plan, TAG_VERIFY, 0, node_assignment(worker->name, worker->inc), REC_REPORT, false);
}

/* ---- failed transactions ---- */

/*
 * Handles a failed operation that belongs to a claim, by adjusting the claim so that a retry can succeed. Returns false
 * if there is no remedy for the error.
 */
static bool
repair_claim(struct worker *worker, struct claim *claim, const struct op_name *op, enum rc rc)
{
	const bool missing = rc == RC_NONODE, exists = rc == RC_NODEEXISTS;

	assert(claim->state == CLAIM_OVER);
	switch (op->node) {
	case NODE_CLAIM:
		if (!missing)
			return false;
		plan_note(worker->plan, NOTE_WARNING, "task %s: its claim was revoked; this attempt does not count",
		    claim_id(worker, claim));
		claim_revoked(worker, claim);
		return true;
	case NODE_TASK:
		if (rc == RC_NOTEMPTY)
			quarantine_clear(worker, claim);
		else if (missing) {
			plan_note(worker->plan, NOTE_WARNING,
			    "task %s: its znode was deleted manually; discarding its result", claim_id(worker, claim));
			claim->leave = LEAVE_TASKLESS;
		}
		return missing || rc == RC_NOTEMPTY;
	case NODE_RETRY:
		if (missing && !claim->has_retry)
			quarantine_repair(worker, claim, op->node);
		if (missing || exists)
			claim->has_retry = exists;
		return missing || exists;
	case NODE_MARK:
		if (missing)
			quarantine_repair(worker, claim, NODE_RETRY);
		return missing;
	case NODE_ORDER:
		if (missing)
			claim->orders &= ~(1u << op->verb);
		return missing;
	case NODE_RESULT:
		if (missing)
			quarantine_repair(worker, claim, op->node);
		else if (exists) {
			plan_note(worker->plan, NOTE_ERROR,
			    "task %s: unexpectedly has a result already; keeping the older result",
			    claim_id(worker, claim));
			claim->leave = LEAVE_UNRECORDED;
		}
		return missing || exists;
	default:
		return false;
	}
}

/* Handles a failed operation that belongs to no single claim. Returns false if there is no remedy for the error. */
static bool
repair_worker(struct worker *worker, const struct op_name *op, enum rc rc)
{
	struct finish *finish = &worker->finish;

	switch (op->node) {
	case NODE_ASSIGNMENT:
		if (rc == RC_BADVERSION && ++finish->contested > CONTESTED_MAX) {
			plan_note(worker->plan, NOTE_ERROR,
			    "worker %s: another coordinator is writing the report of incarnation %s; exiting",
			    worker->name, worker->inc);
			step_exit(worker, EXIT_CONTESTED);
		} else if (rc == RC_BADVERSION) {
			finish->unknown = true; /* causes the report and its version to be read again */
		}
		if (rc == RC_BADVERSION)
			return true;
		/* fall through */
	case NODE_LIVE:
		worker->reg.lost |= rc == RC_NONODE;
		return rc == RC_NONODE;
	case NODE_ORDER:
		return rc == RC_NONODE;
	case NODE_CLAIM: /* a range znode */
		if (rc != RC_NONODE && rc != RC_NODEEXISTS)
			return false;
		finish->relist = worker->listing.wanted = true; /* the range was revoked, or our view of it is stale */
		return true;
	default:
		return false;
	}
}

/*
 * Handles a transaction that exceeds the request size limit despite the estimate. The batch is halved; a single claim
 * loses its output tail, and is quarantined if that is not enough.
 */
static void
handle_too_large(struct worker *worker, int count, struct claim *first)
{
	assert(count > 0 && first->state == CLAIM_OVER);
	if (count > 1)
		worker->finish.limit = count / 2;
	else if (first->outcome.tail_len)
		first->outcome.tail_len = 0;
	else
		quarantine_add(worker, first, "it exceeds the ZooKeeper request size limit");
}

static void
finish_refused(struct worker *worker, const struct zk_reply *reply)
{
	struct finish *finish = &worker->finish;
	const struct op_name *op = &reply->refused;
	struct claim *claim = op->item >= 0 ? finish->items[op->item] : NULL;
	const int count = finish->count;

	assert(reply->rc != RC_OK && !step_unanswered(reply));
	assert(op->item < count);
	finish_not_applied(worker);
	if (reply->rc == RC_INVALID && op->node == NODE_FOREIGN && count) {
		handle_too_large(worker, count, finish->items[0]);
	} else if (reply->rc == RC_NOAUTH && worker->reg.state == REG_DONE &&
	    (op->node == NODE_LIVE || op->node == NODE_ASSIGNMENT || (op->node == NODE_CLAIM && claim))) {
		worker->reg.refused = true;
	} else if (claim) {
		const char *why = arena_printf(&worker->plan->arena, "ZooKeeper error: %s", rc_word(reply->rc));

		if (!repair_claim(worker, claim, op, reply->rc))
			quarantine_add(worker, claim, why);
	} else if (!repair_worker(worker, op, reply->rc)) {
		if (op->node != NODE_FOREIGN)
			plan_note(worker->plan, NOTE_ERROR, "worker %s: cannot write its report: %s; retrying",
			    worker->name, rc_word(reply->rc));
		finish->at_ms = worker->now_ms + step_pause(worker);
	}
}

void
finish_reply(struct worker *worker, const struct zk_reply *reply)
{
	struct finish *finish = &worker->finish;

	assert(finish->busy && !finish->unknown);
	finish->busy = false;
	/*
	 * List the claims again to find the orders that remain: after a failure those of this transaction, and after a
	 * success those that did not fit in it.
	 */
	if (reply->rc == RC_OK ? finish->orders.count == ORDERS_MAX : finish->orders.count > 0)
		worker->listing.wanted = true;
	if (reply->rc == RC_OK) {
		worker->assignment.version++;
		report_sent(worker, reply);
		if (finish->renews_lease)
			renew_confirmed(worker, reply->sent_ms);
		finish_applied(worker);
		worker->pause_ms = RETRY_MIN_MS;
		finish->limit = finish->limit * 2 > FINISH_TASKS_MAX ? FINISH_TASKS_MAX : finish->limit * 2;
	} else if (reply->rc == RC_NOTSENT) {
		finish_not_applied(worker);
		worker->listing.wanted = true;
	} else if (step_unanswered(reply)) {
		finish->unknown = true;
		worker->listing.wanted = true;
	} else {
		finish_refused(worker, reply);
	}
}
