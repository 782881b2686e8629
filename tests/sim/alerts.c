/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the leader's alerts with a reference; see alerts.h. */
#include "alerts.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <uthash.h>

#include "cluster_parts.h"
#include "codec/json.h"
#include "codec/path.h"
#include "core/leader/reported.h"
#include "core/model/task_end.h"

#define NEW_CAUSE_MS 3600000
#define NEW_CAUSE_SLACK_MS 90000 /* markers count whole minutes, and the leader only estimates the servers' clock */
#define PROMPT_MS 9000           /* the leader waits a little longer than this for the dismissals to be read */
#define FIRST_INTERVAL_US (2 * SECOND_US)
#define INTERVAL_FACTOR 4
#define INTERVAL_MAX_US (15 * MINUTE_US)
#define QUIET_US MINUTE_US

/* A try of a schedule that has failed, and the state of the schedule at that moment. */
struct failure {
	char schedule[SCHEDULE_NAME_MAX + 1]; /* "" = the task is no such try */
	int64_t zxid, time_ms;
	uint32_t cause;
	int64_t changed_ms;
	int64_t done_ms; /* the last success that the leader had recorded */
	/* The newest dismissal that the leader cannot miss when it records this failure; 0 = none. */
	int64_t dismissed_ms;
	struct task_id dismissed;
};

struct schedule_past {
	int64_t dismissed_ms; /* the last dismissal of any of the schedule's failures */
	int64_t done_ms;      /* the last success of any of its tries */
	bool is_alone;        /* the live try has never had another one beside it */
};

/* The last report about the failures of one schedule to one target. */
struct report {
	enum {
		REPORT_NONE,
		REPORT_KNOWN,
		REPORT_OF_JOB /* hooks.c checks these */
	} kind;
	int64_t failed_ms;
	uint32_t cause;
	/* Bounds for the time at which a new cause was last reported; 0 = never. */
	int64_t earliest_cause_ms, latest_cause_ms;
};

/* The lower bound for the next message to one target. */
struct pace {
	/* The intervals are only in the leader's memory, and a lost reply does not extend them. */
	const void *connection;
	int64_t candidate_zxid, queue_zxid;
	int64_t next_us, interval_us;
};

struct alert_fact {
	char *key;
	UT_hash_handle hh;
	union {
		struct failure failure;
		struct schedule_past past;
		struct report report;
		struct pace pace;
	};
};

struct check {
	struct cluster *cluster;
	const struct txn *txn;
	struct node *nodes; /* one for each change; NODE_FOREIGN if its path is not one of zkq's */
	struct arena arena;
};

/* ---- facts and znodes ---- */

/* Returns the fact with this key, which is zero if it is new. */
static struct alert_fact *
fact_of(struct check *check, const char *key)
{
	struct alert_fact *fact;

	HASH_FIND_STR(check->cluster->alert_facts, key, fact);
	if (fact)
		return fact;
	fact = need(calloc(1, sizeof *fact));
	fact->key = need(strdup(key));
	HASH_ADD_KEYPTR(hh, check->cluster->alert_facts, fact->key, strlen(key), fact);
	return fact;
}

static struct failure *
failure_of(struct check *check, const struct node *task)
{
	const char *key = arena_printf(&check->arena, "failure %s.%u.%s", task->queue, task->seg, task->task.token);

	return &fact_of(check, key)->failure;
}

static struct schedule_past *
past_of(struct check *check, const char *queue, const char *schedule)
{
	return &fact_of(check, arena_printf(&check->arena, "past %s %s", queue, schedule))->past;
}

static struct report *
report_of(struct check *check, const struct node *marker)
{
	const char *key = arena_printf(&check->arena, "report %s %s %llx", marker->queue, marker->subject,
	    (unsigned long long)marker->hash);

	return &fact_of(check, key)->report;
}

static const struct znode *
find_znode(const struct check *check, struct node node)
{
	char path[PATH_BUFFER];

	path_write(SIM_ROOT, &node, false, path, sizeof path);
	return tree_find(ensemble_tree(check->cluster->ensemble), path);
}

/* Returns an empty record if blob is NULL or invalid. */
static struct record
decode(struct check *check, const struct blob *blob, enum record_kind kind)
{
	struct record record;
	const char *why;

	if (!blob || !record_decode(&check->arena, kind, blob->data, blob->len, &record, &why))
		memset(&record, 0, sizeof record);
	return record;
}

static struct record
read_record(struct check *check, struct node node, enum record_kind kind)
{
	const struct znode *znode = find_znode(check, node);

	return decode(check, znode ? znode->blob : NULL, kind);
}

static bool
is_change(const struct check *check, int index, int kind, enum node_kind node_kind)
{
	return (int)check->txn->changes[index].kind == kind && check->nodes[index].kind == node_kind;
}

/* ---- failures ---- */

static void
note_cursor(struct check *check, const struct change *change, const struct node *node)
{
	const struct rec_cursor new = decode(check, change->blob, REC_CURSOR).cursor;
	struct schedule_past *past = past_of(check, node->queue, node->schedule);

	if (new.live_count != 1)
		past->is_alone = false;
	else if (!change->old || !strstr(change->old->data, new.live->id.token))
		past->is_alone = true;
}

/* The leader reads the labels once for all tries whose outcomes it records together, so only a lone try is sure. */
static void
find_dismissal(struct check *check, const struct node *result, struct failure *failure)
{
	const struct rec_cursor table =
	    read_record(check, node_schedule(NODE_CURSOR, result->queue, failure->schedule), REC_CURSOR).cursor;
	struct task_id id;

	if (!past_of(check, result->queue, failure->schedule)->is_alone || table.live_count != 1 ||
	    strcmp(table.live->id.token, result->task.token) != 0)
		return;
	for (const struct rec_run *run = table.runs; run < table.runs + table.run_count; run++) {
		const struct znode *label = run->open && run->id && id_parse(run->id, &id)
		    ? find_znode(check, node_label(&id, LABEL_DISMISSED))
		    : NULL;

		if (label && label->stat.ctime_ms > failure->dismissed_ms) {
			failure->dismissed_ms = label->stat.ctime_ms;
			failure->dismissed = id;
		}
	}
}

static void
note_result(struct check *check, const struct change *change, const struct node *node)
{
	if (!change->blob || !strstr(change->blob->data, "\"schedule\":"))
		return;
	const struct rec_result result = decode(check, change->blob, REC_RESULT).result;

	if (result.schedule && result.outcome.state == STATE_DONE)
		past_of(check, node->queue, result.schedule)->done_ms = check->txn->time_ms;
	if (!result.schedule || !task_state_is_failure(result.outcome.state))
		return;
	const struct znode *schedule = find_znode(check, node_schedule(NODE_SCHEDULE, node->queue, result.schedule));
	struct failure *failure = failure_of(check, node);

	strcpy(failure->schedule, result.schedule);
	failure->zxid = check->txn->zxid;
	failure->time_ms = check->txn->time_ms;
	failure->cause = name_hash(arena_printf(&check->arena, "%s %d %d", result.error_line ? result.error_line : "",
	    result.error_line ? 0 : (int)result.outcome.reason_code, result.outcome.exit_code));
	failure->changed_ms = schedule ? schedule->stat.mtime_ms : 0;
	failure->done_ms =
	    read_record(check, node_schedule(NODE_CURSOR, node->queue, result.schedule), REC_CURSOR).cursor.done_ms;
	find_dismissal(check, node, failure);
}

static void
note_dismissal(struct check *check, const struct node *label)
{
	const struct failure *failure = failure_of(check, label);

	if (failure->schedule[0])
		past_of(check, label->queue, failure->schedule)->dismissed_ms = check->txn->time_ms;
}

/* ---- reports ---- */

/* Whether each reason to report a failure again may apply, and whether it certainly does. */
struct reasons {
	struct {
		bool may, must;
	} change, dismissal, success, cause;
};

/* If the schedule is changed or dismissed again before a failure is processed, the leader may report the next one. */
static struct reasons
find_reasons(struct check *check, const char *queue, const struct failure *failure, const struct report *report)
{
	const struct znode *schedule = find_znode(check, node_schedule(NODE_SCHEDULE, queue, failure->schedule));
	const int64_t now_ms = check->txn->time_ms,
		      dismissed_ms = past_of(check, queue, failure->schedule)->dismissed_ms;
	const int64_t done_ms = past_of(check, queue, failure->schedule)->done_ms;
	const bool is_unchanged = schedule && schedule->stat.mzxid < failure->zxid;
	struct reasons reasons;

	reasons.change.may = failure->changed_ms > report->failed_ms;
	reasons.change.must = reasons.change.may && is_unchanged;
	reasons.dismissal.may = dismissed_ms > report->failed_ms;
	reasons.dismissal.must = failure->dismissed_ms > report->failed_ms && dismissed_ms <= failure->time_ms &&
	    now_ms - failure->time_ms < PROMPT_MS && is_unchanged &&
	    !strstr(schedule->blob->data, "\"removed\":true") &&
	    find_znode(check, node_label(&failure->dismissed, LABEL_DISMISSED));
	reasons.success.may = done_ms > report->failed_ms;
	reasons.success.must = failure->done_ms > report->failed_ms && done_ms <= failure->time_ms &&
	    now_ms - failure->time_ms < PROMPT_MS && is_unchanged && !strstr(schedule->blob->data, "\"removed\":true");
	reasons.cause.may =
	    failure->cause != report->cause && now_ms - report->earliest_cause_ms > NEW_CAUSE_MS - NEW_CAUSE_SLACK_MS;
	reasons.cause.must = failure->cause != report->cause &&
	    failure->time_ms - report->latest_cause_ms > NEW_CAUSE_MS + NEW_CAUSE_SLACK_MS;
	return reasons;
}

static void
check_silence(struct check *check, const struct failure *failure, const char *target, const struct reasons *reasons)
{
	const char *reason = reasons->change.must ? "after a change of the schedule"
	    : reasons->dismissal.must             ? "after a dismissal"
	    : reasons->success.must               ? "after a success"
	    : reasons->cause.must                 ? "with a new cause"
						  : NULL;

	if (reason)
		invariant_break(check->cluster->invariant, "a failure of %s %s is not reported to %s",
		    failure->schedule, reason, target);
}

static void
check_repetition(struct check *check, const struct failure *failure, const char *target, const struct reasons *reasons,
    struct report *report)
{
	if (reasons->change.must || reasons->dismissal.must) {
		reached(check->cluster, reasons->change.must ? REACHED_ALERT_CHANGE : REACHED_ALERT_DISMISSAL);
		return;
	}
	if (reasons->cause.may)
		report->latest_cause_ms = check->txn->time_ms;
	if (reasons->change.may || reasons->dismissal.may || reasons->success.may)
		return;
	if (!reasons->cause.may)
		invariant_break(check->cluster->invariant, "a failure of %s is reported to %s again, %s",
		    failure->schedule, target,
		    failure->cause == report->cause ? "with the same cause" : "with a second new cause within an hour");
	reached(check->cluster, REACHED_ALERT_CAUSE);
	report->earliest_cause_ms = failure->time_ms;
}

/* Returns whether one of the events, which are JSON Lines, names the task for another reason than being overdue. */
static bool
names_failure(struct check *check, const char *events, const char *token)
{
	char *rest = arena_printf(&check->arena, "%s", events);

	for (const char *line = strsep(&rest, "\n"); line; line = strsep(&rest, "\n"))
		if (strstr(line, token) && !strstr(line, "\"code\":\"ScheduleOverdue\""))
			return true;
	return false;
}

/* Returns whether the transaction creates a notification or a digest for the target with the task's failure. */
static bool
creates_message(struct check *check, const char *target, const char *token)
{
	for (int i = 0; i < check->txn->change_count; i++) {
		const struct blob *blob = check->txn->changes[i].blob;
		const bool is_task = is_change(check, i, CHANGE_CREATE, NODE_TASK);

		if ((!is_task && !is_change(check, i, CHANGE_CREATE, NODE_HOOK)) || !blob || !strstr(blob->data, token))
			continue;
		const struct record record = decode(check, blob, is_task ? REC_TASK : REC_HOOK);
		const struct rec_hook *message = is_task ? record.task.notification : &record.hook;

		if (message && message->target_count && strcmp(message->targets[0], target) == 0 &&
		    names_failure(check, message->events, token))
			return true;
	}
	return false;
}

/* The changes from first and before end are the effects of the failure's hook record. */
static void
check_target(struct check *check, const struct failure *failure, const char *target, int first, int end)
{
	const char *queue = check->nodes[first].queue;
	const struct node marker = reported_marker(queue, failure->schedule, PROBLEM_SCHEDULE_FAILED, target);
	struct report *report = report_of(check, &marker);
	const struct reasons reasons = find_reasons(check, queue, failure, report);
	bool is_reported = false;

	for (int i = first; i < end; i++)
		is_reported |= is_change(check, i, CHANGE_CREATE, NODE_REPORTED) && check->nodes[i].hash == marker.hash;
	if (report->kind == REPORT_NONE && !is_reported)
		invariant_break(check->cluster->invariant, "the first failure of %s is not reported to %s",
		    failure->schedule, target);
	if (!is_reported && creates_message(check, target, check->nodes[first].task.token))
		invariant_break(check->cluster->invariant, "a failure of %s is sent to %s without a new marker",
		    failure->schedule, target);
	if (report->kind == REPORT_OF_JOB)
		return;
	if (!is_reported) {
		check_silence(check, failure, target, &reasons);
		return;
	}
	if (report->kind == REPORT_KNOWN)
		check_repetition(check, failure, target, &reasons, report);
	report->kind = REPORT_KNOWN;
	report->failed_ms = failure->time_ms;
	report->cause = failure->cause;
}

/* Checks the effects of a hook record that the leader deletes. Returns the index of the last change that it covers. */
static int
check_record(struct check *check, int index)
{
	const struct blob *blob = check->txn->changes[index].old;
	const struct node *node = &check->nodes[index];
	int end = index + 1;

	if (!blob || !strstr(blob->data, "\"subject\":"))
		return index;
	const struct failure *failure = failure_of(check, node);
	const struct rec_queue queue = read_record(check, node_of_queue(NODE_QUEUE, node->queue), REC_QUEUE).queue;
	const struct rec_hook own = decode(check, blob, REC_HOOK).hook;
	const struct rec_hook hook = hooks_with_queue(&check->arena, &own, &queue.hooks);

	if (!failure->schedule[0] || hook.problem != PROBLEM_SCHEDULE_FAILED || hook.job || queue.deleting ||
	    queue.deleted)
		return index;
	while (end < check->txn->change_count && check->nodes[end].kind != NODE_HOOK)
		end++;
	for (int i = 0; i < hook.target_count; i++)
		check_target(check, failure, hook.targets[i], index, end);
	return end - 1;
}

static void
check_reports(struct check *check, bool by_leader)
{
	for (int i = 0; i < check->txn->change_count; i++) {
		const struct change *change = &check->txn->changes[i];
		const struct node *node = &check->nodes[i];

		if (node->kind == NODE_CURSOR)
			note_cursor(check, change, node);
		else if (is_change(check, i, CHANGE_CREATE, NODE_RESULT))
			note_result(check, change, node);
		else if (is_change(check, i, CHANGE_CREATE, NODE_LABEL) && node->state == LABEL_DISMISSED)
			note_dismissal(check, node);
		else if (is_change(check, i, CHANGE_DELETE, NODE_HOOK) && by_leader)
			i = check_record(check, i);
		else if (node->kind == NODE_REPORTED && node->problem == PROBLEM_SCHEDULE_FAILED)
			*report_of(check, node) =
			    (struct report){ .kind = change->kind == CHANGE_DELETE ? REPORT_NONE : REPORT_OF_JOB };
	}
}

/* ---- intervals ---- */

static void
check_interval(struct check *check, const char *queue, const char *target)
{
	struct pace *pace = &fact_of(check, arena_printf(&check->arena, "pace %s %s", queue, target))->pace;
	const struct znode *candidate =
	    tree_find(ensemble_tree(check->cluster->ensemble), check->txn->request->ops[0].path);
	const int64_t now_us = check->cluster->agenda.now_us;
	const struct pace first = { check->txn->connection, candidate->stat.czxid,
		find_znode(check, node_of_queue(NODE_QUEUE, queue))->stat.czxid, .interval_us = FIRST_INTERVAL_US };

	/* The leader's clock may be fast, and counts whole milliseconds. */
	if (pace->connection != first.connection || pace->candidate_zxid != first.candidate_zxid ||
	    pace->queue_zxid != first.queue_zxid || now_us >= pace->next_us + QUIET_US - QUIET_US / 1000)
		*pace = first;
	if (now_us < pace->next_us)
		invariant_break(check->cluster->invariant, "a message to %s is sent %lld ms too early", target,
		    (long long)(pace->next_us - now_us) / 1000);
	pace->next_us = now_us + pace->interval_us - pace->interval_us / 1000;
	pace->interval_us = MIN(INTERVAL_FACTOR * pace->interval_us, INTERVAL_MAX_US);
}

/* The rest of a replaced notification, which follows its cancel request, and a delayed one are not new messages. */
static void
check_messages(struct check *check)
{
	bool has_record = false;

	for (int i = 0; i < check->txn->change_count; i++) {
		has_record |= is_change(check, i, CHANGE_DELETE, NODE_HOOK);
		if (!has_record || !is_change(check, i, CHANGE_CREATE, NODE_TASK) ||
		    is_change(check, i - 1, CHANGE_CREATE, NODE_REQUEST))
			continue;
		const struct blob *blob = check->txn->changes[i].blob;
		const struct rec_task task = decode(check, blob, REC_TASK).task;

		if (!task.notification || task.when.at_ms)
			continue;
		if (strstr(blob->data, "omitted"))
			reached(check->cluster, REACHED_DIGEST_FULL);
		check_interval(check, check->nodes[i].queue, task.notification->targets[0]);
	}
}

void
alerts_txn(struct cluster *cluster, const struct txn *txn)
{
	struct check check = { .cluster = cluster, .txn = txn };
	const bool by_leader =
	    txn->request && txn->request->op_count && strstr(txn->request->ops[0].path, "/candidates/");

	if (txn->rc != RC_OK || !txn->change_count)
		return;
	check.nodes = arena_alloc(&check.arena, (size_t)txn->change_count * sizeof *check.nodes);
	for (int i = 0; i < txn->change_count; i++)
		if (!path_parse(SIM_ROOT, txn->changes[i].path, &check.nodes[i]))
			check.nodes[i].kind = NODE_FOREIGN;
	/* The reference compares times on the servers' clock, and does not go back with a restore. */
	if (!invariant_has_jumped(cluster->invariant) && !cluster->reached.counts[REACHED_RESTORE])
		check_reports(&check, by_leader);
	if (by_leader)
		check_messages(&check);
	arena_free(&check.arena);
}

void
alerts_free(struct cluster *cluster)
{
	struct alert_fact *fact, *next;

	HASH_ITER (hh, cluster->alert_facts, fact, next) {
		HASH_DEL(cluster->alert_facts, fact);
		free(fact->key);
		free(fact);
	}
}
