/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hook.c: creates the tasks that run hooks. An event that triggers hooks, such as the end of a task, leaves a record
 * below the queue's "hooks" znode, and the leader replaces these records with hook tasks.
 *
 * One transaction deletes records and creates their tasks, so each record takes effect exactly once. After any
 * answer other than success, the leader discards its copies and lists the records again.
 *
 * A command gets one task for each event. Messages to a target (a notification address) are spaced by a growing
 * interval. Events that arrive in between are merged into a digest, which is stored as a record with that single
 * target. The intervals exist only in memory, so a new leader sends a stored digest at once.
 *
 * A newer event about a schedule or service replaces an older one, both in a digest and in a notification that has not
 * been delivered yet (undelivered.h).
 *
 * Workers write hook records, so the commands and targets in a record count only with a valid signature. The hooks of
 * the queue are taken from the queue's own record, which workers cannot write.
 *
 * An event that begins or ends a problem, such as the failure of a schedule, goes to a target only in the transaction
 * that creates or deletes the problem's marker (reported.h).
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

#include "core/leader/reported.h"
#include "core/leader/txn.h"
#include "core/leader/undelivered.h"
#include "core/model/task_end.h"
#include "core/tree/class.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/task.h"
#include "core/util/alloc.h"
#include "core/util/utf8.h"

#define PAGE_MIN 250           /* the minimum number of records read in one batch */
#define TXN_BYTES (64 * 1024)  /* a transaction is not extended beyond this size */
#define RECORDING_MS 10000     /* the longest wait for the end of a run to reach the table of its schedule */
#define DIGEST_REWRITE_MS 100  /* a stored digest is rewritten at most this often, unless records pile up */
#define REPLACE_PAUSE_MS 500   /* a cancelled notification has normally ended after this time */
#define FIRST_INTERVAL_MS 2000 /* minimum interval between the first two messages to a target */
#define INTERVAL_FACTOR 4      /* growth of that interval; an hour of failures gives about ten messages */
#define INTERVAL_MAX_MS (15 * 60 * 1000)
#define QUIET_MS 60000 /* a target that is idle this long beyond its interval starts again with the first one */

/* A hook record. */
struct entry {
	char *name;
	UT_hash_handle hh;
	struct node node;
	struct entry **list; /* the list that contains it; NULL for stored digests and quarantined records */
	struct entry *prev, *next;
	struct pending_hooks *hooks;
	bool quarantined;
	struct read *read; /* NULL unless it is being read */
	int64_t czxid, ctime_ms, read_ms;
	int32_t version;
	int64_t changed_ms;     /* if it is about a schedule: as for reported_covers() */
	struct rec_hook record; /* in arena */
	struct arena arena;
};

struct target {
	char *address;
	UT_hash_handle hh;
	int64_t next_ms, interval_ms; /* when the next message may be sent, and the interval after that one */
	struct digest digest;
	struct entry *stored; /* the hook record in which the digest is stored, or NULL */
	bool changed, sent;   /* whether the current transaction changes or sends the digest */
	bool full;            /* the digest has no room for the next record */
};

struct pending_hooks {
	struct queue *queue;
	struct read *list;
	struct entry *entries; /* hash by name */
	struct entry *unread;  /* list of records, oldest first */
	struct entry *page;    /* list of the records in the current batch, which have been or are being read */
	int reading;
	struct target *targets;                 /* hash by address */
	struct class_ref classes[HOOK_CLASSES]; /* zeros until a valid record has been read */
	struct undelivered undelivered;
	struct reported reported;
	bool listed; /* reported is valid */
	bool sending;
	int64_t not_before_ms;     /* the earliest time of the next transaction */
	int64_t quarantine_end_ms; /* NEVER = no record is quarantined */
};

/* ---- entries ---- */

static const char *
name_of(struct dispatcher *d, const struct node *node)
{
	return arena_printf(&d->plan->arena, "%u.%s", (unsigned)node->seg, node->task.token);
}

static struct entry *
find_entry(struct dispatcher *d, const struct pending_hooks *hooks, const struct node *node)
{
	const char *name = name_of(d, node);
	struct entry *entry;

	HASH_FIND_STR(hooks->entries, name, entry);
	return entry;
}

static struct entry *
add_entry(struct dispatcher *d, struct pending_hooks *hooks, const struct node *node)
{
	struct entry *entry = xcalloc(1, sizeof *entry);

	entry->name = xstrdup(name_of(d, node));
	entry->node = *node;
	entry->hooks = hooks;
	HASH_ADD_KEYPTR(hh, hooks->entries, entry->name, strlen(entry->name), entry);
	return entry;
}

/* Moves the entry to the end of list. If list is NULL, only removes the entry from its current list. */
static void
move_entry(struct entry *entry, struct entry **list)
{
	if (entry->list)
		DL_DELETE(*entry->list, entry);
	entry->list = list;
	if (list)
		DL_APPEND(*list, entry);
}

static void
drop_entry(struct dispatcher *d, struct entry *entry)
{
	entry->hooks->reading -= entry->read != NULL;
	read_free(d->tree, entry->read);
	move_entry(entry, NULL);
	HASH_DEL(entry->hooks->entries, entry);
	arena_free(&entry->arena);
	free(entry->name);
	free(entry);
}

/* Sets aside a record that cannot be read or deleted, so that it does not block the others. It is retried later. */
static void
quarantine_entry(struct dispatcher *d, struct entry *entry, enum rc rc)
{
	struct pending_hooks *hooks = entry->hooks;

	plan_note(d->plan, NOTE_WARNING, "queue %s: hook record %s cannot be processed: %s; trying again within %d s",
	    hooks->queue->name, entry->name, rc_word(rc), FOREIGN_ZNODE_PAUSE_MS / 1000);
	move_entry(entry, NULL);
	entry->quarantined = true;
	if (hooks->quarantine_end_ms == NEVER)
		hooks->quarantine_end_ms = d->now_ms + FOREIGN_ZNODE_PAUSE_MS;
}

static void
clear_digest(struct target *target)
{
	digest_free(&target->digest);
	target->stored = NULL;
}

/*
 * Drops all entries and digests, and lists the records again. Only the targets' rate limits are kept. Stored digests
 * return with the listing, as ordinary records.
 */
static void
forget_records(struct dispatcher *d, struct pending_hooks *hooks, bool keep_quarantined)
{
	struct entry *entry, *next;

	HASH_ITER (hh, hooks->entries, entry, next)
		if (!entry->quarantined || !keep_quarantined)
			drop_entry(d, entry);
	for (struct target *target = hooks->targets; target; target = target->hh.next)
		clear_digest(target);
	hooks->listed = false;
	read_want(d->tree, hooks->list);
}

/* ---- reading ---- */

static int
compare_by_segment(const void *a, const void *b)
{
	const struct node *x = a, *y = b;

	if (x->seg != y->seg)
		return x->seg < y->seg ? -1 : 1;
	return strcmp(x->task.token, y->task.token);
}

/*
 * Adds entries for new children. Entries are never removed here; a missing znode is noticed when it is read or deleted.
 */
static void
on_listed(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	struct pending_hooks *hooks = read->owner;

	if (reply->rc != RC_OK) {
		if (reply->rc == RC_NONODE)
			queue_incomplete(hooks->queue, false);
		else
			plan_note(d->plan, NOTE_WARNING, "queue %s: its hooks cannot be listed: %s", hooks->queue->name,
			    rc_word(reply->rc));
		read_want_at(tree, read, d->now_ms + (reply->rc == RC_NONODE ? RETRY_PAUSE_MS : REREAD_DELAY_MS));
		return;
	}
	if (hooks->sending)
		return; /* another listing follows the transaction */
	reported_load(&hooks->reported, reply);
	hooks->listed = true;
	if (!reply->child_count)
		return;
	struct node *children =
	    (struct node *)arena_copy(&d->plan->arena, reply->children, (size_t)reply->child_count * sizeof *children);
	qsort(children, (size_t)reply->child_count, sizeof *children, compare_by_segment);
	for (const struct node *child = children; child < children + reply->child_count; child++)
		if (child->kind == NODE_HOOK && !find_entry(d, hooks, child))
			move_entry(add_entry(d, hooks, child), &hooks->unread);
}

static void
keep_record(struct entry *entry, const struct rec_hook *record)
{
	struct rec_hook *copy = &entry->record;
	struct arena *arena = &entry->arena;

	*copy = *record;
	for (int i = 0; i < record->command_count; i++)
		copy->commands[i] = arena_string(arena, record->commands[i]);
	for (int i = 0; i < record->target_count; i++)
		copy->targets[i] = arena_string(arena, record->targets[i]);
	copy->signature = NULL;
	copy->rejected = arena_string(arena, record->rejected);
	copy->problem_subject = arena_string(arena, record->problem_subject);
	copy->job = arena_string(arena, record->job);
	copy->events = arena_string(arena, record->events);
	copy->messages = hook_events_copy(arena, record->messages, record->event_count);
	copy->name = arena_string(arena, record->name);
}

static bool
is_about_schedule(const struct rec_hook *record)
{
	return record->problem_subject && problem_is_of_schedule(record->problem);
}

static bool
is_success_of_schedule(const struct rec_hook *record)
{
	return record->state == STATE_DONE && record->problem_subject && record->problem == PROBLEM_SCHEDULE_FAILED;
}

/*
 * Returns whether the page has the end of a run whose outcome is not yet in the table of its schedule, which decides
 * whether a success is a recovery, and shows dismissals. The wait is limited, because a worker can write a record for a
 * run that goes on.
 */
static bool
waits_for_table(struct dispatcher *d, const struct pending_hooks *hooks)
{
	for (const struct entry *entry = hooks->page; entry; entry = entry->next)
		if (is_about_schedule(&entry->record) && d->now_ms < entry->read_ms + RECORDING_MS &&
		    schedule_is_recording(hooks->queue, entry->record.problem_subject, entry->node.task.token)) {
			plan_wake(d->plan, entry->read_ms + RECORDING_MS);
			return true;
		}
	return false;
}

static void
on_schedule_seen(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct entry *entry = read->owner;

	read_free(tree, read);
	entry->read = NULL;
	entry->hooks->reading--;
	if (reply->rc == RC_OK && reply->stat.mzxid < entry->czxid)
		entry->changed_ms = reply->stat.mtime_ms;
}

/* The rule for schedules notices a change later than a manual run can fail. */
static void
inspect_schedule(struct tree *tree, struct entry *entry)
{
	const struct node node = node_schedule(NODE_SCHEDULE, entry->node.queue, entry->record.problem_subject);

	entry->read = read_start(tree, REQ_EXISTS, node, REC_NONE, false, on_schedule_seen, entry);
	entry->hooks->reading++;
}

static void
on_record_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct entry *entry = read->owner;
	struct pending_hooks *hooks = entry->hooks;

	assert(entry->read == read && entry->list == &hooks->page);
	read_free(tree, read);
	entry->read = NULL;
	hooks->reading--;
	entry->czxid = reply->stat.czxid;
	entry->ctime_ms = reply->stat.ctime_ms;
	entry->version = reply->stat.version;
	if (reply->rc == RC_NONODE) {
		drop_entry(tree->leader, entry);
	} else if (reply->rc != RC_OK) {
		quarantine_entry(tree->leader, entry, reply->rc);
	} else if (reply->bad) {
		plan_note(tree->plan, NOTE_WARNING, "queue %s: hook record %s is invalid or was modified; deleting it",
		    hooks->queue->name, entry->name);
	} else {
		keep_record(entry, &reply->record.hook);
		memcpy(hooks->classes, entry->record.classes, sizeof hooks->classes);
		entry->read_ms = tree->now_ms;
		if (is_about_schedule(&entry->record) && entry->record.state != STATE_DONE)
			inspect_schedule(tree, entry);
	}
}

/*
 * Starts reading the next batch of records. A batch always includes all records of a segment, because their names do
 * not show the order in which the tasks ended.
 */
static void
read_page(struct dispatcher *d, struct pending_hooks *hooks)
{
	assert(!hooks->page && !hooks->reading);
	while (hooks->unread && (hooks->reading < PAGE_MIN || hooks->unread->node.seg == hooks->page->prev->node.seg)) {
		struct entry *entry = hooks->unread;

		move_entry(entry, &hooks->page);
		entry->read = read_start(d->tree, REQ_GET, entry->node, REC_HOOK, false, on_record_read, entry);
		entry->read->signing_key = hooks->queue->signing_key;
		hooks->reading++;
	}
}

/* ---- targets ---- */

static struct target *
target_of(struct pending_hooks *hooks, const char *address)
{
	struct target *target;

	HASH_FIND_STR(hooks->targets, address, target);
	if (target)
		return target;
	target = xcalloc(1, sizeof *target);
	target->address = xstrdup(address);
	target->interval_ms = FIRST_INTERVAL_MS;
	HASH_ADD_KEYPTR(hh, hooks->targets, target->address, strlen(target->address), target);
	return target;
}

static void
drop_target(struct pending_hooks *hooks, struct target *target)
{
	assert(!target->digest.count);
	HASH_DEL(hooks->targets, target);
	free(target->address);
	free(target);
}

/*
 * Returns whether a target has a digest that may be sent now, and schedules a wake-up for those that must wait. Frees
 * the targets that have been idle for QUIET_MS.
 */
static bool
check_targets(struct dispatcher *d, struct pending_hooks *hooks)
{
	struct target *target, *next;
	bool due = false;

	HASH_ITER (hh, hooks->targets, target, next) {
		if (target->digest.count && d->now_ms < target->next_ms)
			plan_wake(d->plan, target->next_ms);
		else if (target->digest.count)
			due = true;
		else if (d->now_ms >= target->next_ms + QUIET_MS)
			drop_target(hooks, target);
	}
	return due;
}

/* Returns whether the digests of all targets can take the record, and marks those that cannot. */
static bool
check_room(struct pending_hooks *hooks, const struct rec_hook *record)
{
	bool room = true;

	for (int i = 0; i < record->target_count; i++) {
		struct target *target = target_of(hooks, record->targets[i]);

		target->full = !digest_has_room(&target->digest, record);
		room &= !target->full;
	}
	return room;
}

/* ---- the transaction ---- */

/* Adds a failed result that shows the rejected command or target. It contains no task, so it cannot be retried. */
static void
add_rejection(struct dispatcher *d, struct txn *txn, const struct entry *entry)
{
	const char *rejected = entry->record.rejected;
	struct queue *queue = entry->hooks->queue;
	char *command = arena_alloc(&d->plan->arena, COMMAND_BYTES + 1);
	struct rec_result result = { .id = task_id_of(queue->name, queue->tail_seg, ""),
		.outcome = { .state = STATE_FAILED, .reason_code = END_UNSIGNED },
		.name = "hook",
		.hook_of = arena_printf(&d->plan->arena, "%s.%s", queue->name, entry->name),
		.command = command,
		.submitted_wall_ms = d->wall_ms,
		.by = d->by,
		.at_wall_ms = d->wall_ms };

	rng_token(&d->rng, result.id.token, TOKEN_LEN);
	utf8_copy(rejected, strlen(rejected), command, COMMAND_BYTES + 1);
	add_task_end(d->plan, txn->multi, &(struct task_ending){ .result = &result });
	retention_add_rejection(queue);
}

static void
add_task(struct dispatcher *d, struct txn *txn, const struct hook_task *contents)
{
	const struct pending_hooks *hooks = txn->owner;
	const struct rec_task task = { .priority = PRIORITY_MAX,
		.when.at_ms = contents->start_at_ms,
		.class_hash = hooks->classes[contents->target ? HOOK_CLASS_NOTIFICATION : HOOK_CLASS_COMMAND].hash,
		.hook_task = (const struct hook_task *)arena_copy(&d->plan->arena, contents, sizeof *contents) };
	char token[TOKEN_LEN + 1];

	rng_token(&d->rng, token, TOKEN_LEN);
	create_task(txn, hooks->queue, token, &task, 0);
}

/*
 * Returns whether the record is news for the target. Creates or deletes the marker of its problem accordingly.
 * reported_ms is the result of track_job().
 */
static bool
track_problem(struct dispatcher *d, struct txn *txn, const struct entry *entry, const char *target, int64_t reported_ms)
{
	const struct rec_hook *record = &entry->record;
	struct pending_hooks *hooks = txn->owner;

	if (!record->problem_subject)
		return record->state != STATE_DONE && !reported_ms;
	struct node marker = reported_marker(hooks->queue->name, record->problem_subject, record->problem, target);

	marker.variant = is_about_schedule(record) ? record->variant : 0;
	if (record->state == STATE_DONE)
		return reported_end(&hooks->reported, txn, &marker);
	if (reported_ms && (record->early || reported_time(&hooks->reported, &marker) >= reported_ms))
		return false;
	if (!is_about_schedule(record))
		return reported_begin(&hooks->reported, txn, marker, 0);
	const struct rec_cursor *table = schedule_table(hooks->queue, record->problem_subject);
	/* An open failure of a backfill prevents the recovery, but must not hide an outage that follows a success. */
	const int64_t done_ms = table && table->done_ms <= entry->ctime_ms ? table->done_ms : 0;
	int64_t changed_ms = MAX(entry->changed_ms, done_ms);
	const int64_t dismissed_ms = table && table->dismissed_ms <= entry->ctime_ms ? table->dismissed_ms : 0;

	if (record->problem == PROBLEM_SCHEDULE_OVERDUE)
		changed_ms = MAX(entry->changed_ms,
		    schedule_overdue_cause_ms(hooks->queue, record->problem_subject, entry->ctime_ms));
	marker.report.at_ms = (uint64_t)entry->ctime_ms;
	marker.report.cause = record->cause;
	marker.report.minute = (uint32_t)(clock_for_deadlines(d->tree) / 60000);
	return reported_begin(&hooks->reported, txn, marker, MAX(changed_ms, dismissed_ms));
}

/* Returns the time of an earlier report about the job of the record, or 0. Creates or deletes the job's marker. */
static int64_t
track_job(struct txn *txn, const struct entry *entry)
{
	struct pending_hooks *hooks = txn->owner;

	if (!entry->record.job)
		return 0;
	struct node marker = reported_marker(hooks->queue->name, entry->record.job, PROBLEM_JOB_FAILED, "");
	const int64_t reported_ms = reported_time(&hooks->reported, &marker);

	marker.report.at_ms = (uint64_t)entry->ctime_ms;
	if (!entry->record.early)
		reported_end(&hooks->reported, txn, &marker);
	else if (!reported_ms)
		reported_begin(&hooks->reported, txn, marker, 0);
	return reported_ms;
}

/* Deletes the markers that are left after the recovery of a schedule. */
static void
forget_former_targets(struct txn *txn, struct reported *reported, const struct rec_hook *record)
{
	for (const struct node *marker;
	     (marker = reported_find_schedule(reported, record->problem_subject, record->variant));)
		reported_end(reported, txn, marker);
}

static const char *
append_count(struct arena *arena, const char *line, const char *key, int count)
{
	if (count == 0 || strcmp(line, "{}\n") == 0)
		return line;
	return arena_printf(arena, "%.*s,\"%s\":%d}\n", (int)(strlen(line) - strlen("}\n")), line, key, count);
}

/*
 * Returns the record of a schedule's recovery with the numbers of gaps and of the open failures of other variants in
 * its event. That can supersede an undelivered report of a failure, and must not suggest that nothing is left to do.
 */
static const struct rec_hook *
add_remaining_work(struct arena *arena, const struct queue *queue, const struct rec_hook *record)
{
	const int gaps = schedule_count_gaps(queue, record->problem_subject);
	const int failures = schedule_count_open_failures(queue, record->problem_subject);
	struct rec_hook *copy = arena_alloc(arena, sizeof *copy);
	struct hook_event *events = hook_events_copy(arena, record->messages, record->event_count);

	events[0].line = append_count(arena, events[0].line, "gaps", gaps);
	events[0].line = append_count(arena, events[0].line, "other_failures", failures);
	events[0].brief = append_count(arena, events[0].brief, "gaps", gaps);
	events[0].brief = append_count(arena, events[0].brief, "other_failures", failures);
	*copy = *record;
	copy->messages = events;
	return copy;
}

/*
 * Adds the deletion of a hook record to txn, with the tasks for its commands, and extends the digests of its targets.
 * record includes the hooks of the queue. The entry is kept until the reply, which may identify it as the cause of a
 * failure.
 */
static void
add_record(struct dispatcher *d, struct txn *txn, struct entry *entry, const struct rec_hook *record)
{
	struct arena *arena = &d->plan->arena;
	struct hooks inherited = { 0 };

	for (int i = 0; i < entry->record.target_count && i < NOTIFY_MAX; i++)
		inherited.notify[inherited.notify_count++] = arena_string(arena, entry->record.targets[i]);
	move_entry(entry, NULL);
	txn_item(txn, entry);
	txn_delete(txn, entry->node, entry->version);
	for (int i = 0; i < record->command_count; i++)
		add_task(d, txn,
		    &(struct hook_task){ .command = arena_string(arena, record->commands[i]),
			.input = arena_string(arena, record->events),
			.subject = arena_string(arena, record->messages[0].subject),
			.name = arena_string(arena, record->name),
			.state = task_state_word(record->state),
			.hooks = inherited });
	if (record->rejected)
		add_rejection(d, txn, entry);
	if (is_success_of_schedule(record) &&
	    !schedule_has_recovered(d, entry->hooks->queue, record->problem_subject, record->variant))
		return;
	if (is_success_of_schedule(record))
		record = add_remaining_work(arena, entry->hooks->queue, record);
	const int64_t reported_ms = track_job(txn, entry);

	for (int i = 0; i < record->target_count; i++) {
		struct target *target = target_of(entry->hooks, record->targets[i]);

		if (track_problem(d, txn, entry, target->address, reported_ms)) {
			digest_add(&target->digest, record);
			target->changed = true;
		}
	}
	if (is_success_of_schedule(record))
		forget_former_targets(txn, &entry->hooks->reported, record);
}

/* Creates a notification that starts at at_ms, which is on the clock of now_ms. */
static void
send_digest(struct dispatcher *d, struct txn *txn, const char *address, const struct digest *digest, int64_t at_ms)
{
	struct pending_hooks *hooks = txn->owner;
	struct arena *arena = &d->plan->arena;
	const char *omitted =
	    arena_printf(arena, "{\"event\":\"omitted\",\"count\":%lld}\n", (long long)digest->omitted);
	const long long others = digest->count + digest->omitted - 1;
	const char *subject = digest->events[0].subject ? digest->events[0].subject : "failures";

	add_task(d, txn,
	    &(struct hook_task){ .target = arena_string(arena, address),
		.console_url = d->console_url,
		.input = arena_printf(arena, "%s%s", digest_lines(arena, digest), digest->omitted ? omitted : ""),
		.subject =
		    others ? arena_printf(arena, "%s and %lld more", subject, others) : arena_string(arena, subject),
		.start_at_ms = at_ms > d->now_ms ? clock_for_deadlines(d->tree) + at_ms - d->now_ms : 0 });
	hooks->undelivered.created = true;
}

/* Cancels a notification, and sends those of its events again that the digest of its target does not supersede. */
static void
replace_notification(struct dispatcher *d, struct txn *txn, const struct notification *old, const struct digest *newer)
{
	const struct task *task = old->task;
	struct record request = { .kind = REC_REQUEST, .request = REQUEST_NOTHING };
	struct node node = node_of_token(NODE_REQUEST, old->id.queue, old->id.seg, old->id.token);
	struct digest rest = { 0 };

	request.request.cancel = true;
	request.request.by = d->by;
	request.request.reason = "replaced by a newer message";
	request.request.at_wall_ms = d->wall_ms;
	txn_check(txn, task_node(task), ANY_VERSION);
	txn_create(txn, node, &request);
	digest_subtract(&rest, &old->digest, newer);
	if (rest.count)
		send_digest(d, txn, old->target, &rest, task->phase == TASK_DELAYED && !task->runs ? task->seen_ms : 0);
	digest_free(&rest);
}

/*
 * Replaces the undelivered notifications that the digest of the target supersedes, as long as *bytes, the size of the
 * transaction, allows it. Returns whether there is any. A notification that has another request is replaced after that.
 */
static bool
replace_older(struct dispatcher *d, struct txn *txn, struct target *target, size_t *bytes)
{
	const struct pending_hooks *hooks = txn->owner;
	bool found = false;

	for (const struct notification *old = hooks->undelivered.all; old; old = old->hh.next) {
		if (!old->target || strcmp(old->target, target->address) != 0 ||
		    !digest_supersedes(&target->digest, &old->digest))
			continue;
		found = true;
		if (old->task->requests || *bytes > TXN_BYTES)
			continue;
		replace_notification(d, txn, old, &target->digest);
		*bytes += ZNODE_BYTES + old->digest.len;
	}
	return found;
}

/*
 * Stores the digest as a hook record. The name uses segment 0, so that a new leader reads the record before later
 * events.
 */
static void
store_digest(struct dispatcher *d, struct txn *txn, struct target *target)
{
	struct pending_hooks *hooks = txn->owner;
	struct node node = node_of_token(NODE_HOOK, hooks->queue->name, 0, "");
	const struct record record = { .kind = REC_HOOK,
		.hook = { .targets = { arena_string(&d->plan->arena, target->address) },
		    .target_count = 1,
		    .digest = true,
		    .events = digest_lines(&d->plan->arena, &target->digest),
		    .omitted = target->digest.omitted } };

	rng_token(&d->rng, node.task.token, TOKEN_LEN);
	txn_sign(txn, hooks->queue);
	txn_create(txn, node, &record);
	target->stored = add_entry(d, hooks, &node);
	txn->flag = true;
}

/*
 * Sends or stores the digest of each target that has new events. Also sends the other digests that are due, as far as
 * the size limit of the transaction allows.
 */
static void
add_digests(struct dispatcher *d, struct txn *txn, size_t bytes)
{
	struct pending_hooks *hooks = txn->owner;

	txn_no_item(txn);
	for (struct target *target = hooks->targets; target; target = target->hh.next) {
		const bool due = target->digest.count && (d->now_ms >= target->next_ms || target->full);
		const bool changed = target->changed, full = target->full;

		target->changed = target->full = false;
		if (!changed && (!due || bytes > TXN_BYTES))
			continue;
		const bool sends = !replace_older(d, txn, target, &bytes) && due;

		if (!sends && target->next_ms < d->now_ms + REPLACE_PAUSE_MS && due)
			target->next_ms = d->now_ms + REPLACE_PAUSE_MS;
		if (!sends && full)
			hooks->not_before_ms = d->now_ms + REPLACE_PAUSE_MS;
		if (!changed && !sends)
			continue;
		bytes += target->digest.len;
		if (target->stored) {
			txn_delete(txn, target->stored->node, 0);
			drop_entry(d, target->stored);
		}
		if (!sends) {
			store_digest(d, txn, target);
			continue;
		}
		send_digest(d, txn, target->address, &target->digest, target->next_ms);
		clear_digest(target);
		target->sent = d->now_ms >= target->next_ms;
	}
}

/* Estimates how many bytes the record adds to the transaction. */
static size_t
estimate_size(struct pending_hooks *hooks, const struct rec_hook *record)
{
	size_t bytes = record->rejected ? ZNODE_BYTES + COMMAND_BYTES : 0;

	for (int i = 0; i < record->command_count; i++)
		bytes += ZNODE_BYTES + strlen(record->commands[i]) + strlen(record->events) +
		    (size_t)record->target_count * NOTIFY_TARGET_MAX;
	if (record->problem_subject)
		bytes += (size_t)record->target_count * 2 * ZNODE_BYTES;
	for (int i = 0; i < record->target_count; i++)
		bytes += target_of(hooks, record->targets[i])->changed ? 0 : DIGEST_MAX;
	return bytes;
}

static void
handle_failure(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct pending_hooks *hooks = txn->owner;
	const bool stale = reply->rc == RC_NONODE || reply->rc == RC_NODEEXISTS || reply->rc == RC_BADVERSION;
	const bool final = reply->rc == RC_INVALID || (multi_outcome(reply) == MULTI_REFUSED && !stale);

	if (reply->refused.node == NODE_SEGMENT)
		read_want(d->tree, hooks->queue->tail); /* the segment was closed */
	for (int i = 0; i < HOOK_CLASSES && reply->refused.node == NODE_CLASS; i++) {
		const struct class *class = class_find(hooks->queue, hooks->classes[i].hash);

		read_want(d->tree, class ? class->read : NULL);
	}
	if (final && txn->item_count && (reply->refused.item >= 0 || reply->rc == RC_INVALID))
		quarantine_entry(d, txn->items[reply->rc == RC_INVALID ? 0 : reply->refused.item], reply->rc);
	else if (final)
		plan_note(d->plan, NOTE_WARNING, "queue %s: hook tasks cannot be created: %s; trying again",
		    hooks->queue->name, rc_word(reply->rc));
	hooks->not_before_ms = d->now_ms + (final ? RETRY_PAUSE_MS : ASK_AGAIN_PAUSE_MS);
	forget_records(d, hooks, true);
}

static void
on_fired(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct pending_hooks *hooks = txn->owner;

	assert(hooks->sending);
	hooks->sending = false;
	undelivered_note_reply(d, &hooks->undelivered, hooks->queue);
	for (struct target *target = hooks->targets; target; target = target->hh.next) {
		if (target->sent && reply->rc == RC_OK) {
			target->next_ms = d->now_ms + target->interval_ms;
			target->interval_ms *= INTERVAL_FACTOR;
			if (target->interval_ms > INTERVAL_MAX_MS)
				target->interval_ms = INTERVAL_MAX_MS;
		}
		target->sent = false;
	}
	if (reply->rc != RC_OK) {
		handle_failure(d, txn, reply);
		return;
	}
	for (int i = 0; i < txn->item_count; i++)
		drop_entry(d, txn->items[i]);
	if (txn->flag && !hooks->page && !hooks->unread)
		hooks->not_before_ms = d->now_ms + DIGEST_REWRITE_MS;
	read_want(d->tree, hooks->list);
	create_done(d, hooks->queue, reply);
}

static int
compare_by_age(const struct entry *a, const struct entry *b)
{
	if (a->record.digest != b->record.digest)
		return a->record.digest ? -1 : 1;
	return a->czxid < b->czxid ? -1 : a->czxid > b->czxid;
}

static void
fire_hooks(struct dispatcher *d, struct pending_hooks *hooks)
{
	const struct queue *queue = hooks->queue;
	struct txn *txn = txn_new(d, "hook", on_fired, hooks);
	size_t bytes = 0;

	assert(!hooks->sending && !hooks->reading);
	txn_check(txn, node_of_segment(NODE_SEGMENT, queue->name, queue->tail_seg), 0);
	/* A worker may have seen a new hook of the queue before this leader has. */
	txn_check(txn, node_of_queue(NODE_QUEUE, queue->name), queue->config_version);
	for (int i = 0; i < HOOK_CLASSES && hooks->classes[i].text; i++)
		txn_check(txn, node_of_hash(NODE_CLASS, queue->name, hooks->classes[i].hash), 0);
	DL_SORT(hooks->page, compare_by_age);
	while (hooks->page && txn->item_count < MULTI_TASKS_MAX) {
		const struct rec_hook record = hooks_with_queue(&d->plan->arena, &hooks->page->record, queue->hooks);
		const size_t size = estimate_size(hooks, &record);

		if ((bytes && size && bytes + size > TXN_BYTES) || !check_room(hooks, &record))
			break;
		bytes += size;
		add_record(d, txn, hooks->page, &record);
	}
	add_digests(d, txn, bytes);
	hooks->undelivered.seg = queue->tail_seg;
	hooks->sending = true;
}

/*
 * Returns whether the classes of hook tasks exist, and creates them if not. They are neither known nor needed until a
 * valid record has been read.
 */
static bool
prepare_classes(struct dispatcher *d, struct pending_hooks *hooks)
{
	const char *why = NULL;
	bool ready = true;

	for (int i = 0; i < HOOK_CLASSES && hooks->classes[i].text; i++)
		ready &=
		    create_prepare(d, hooks->queue, hooks->classes[i].hash, hooks->classes[i].text, &why) == CREATE_NOW;
	if (why) {
		plan_note(d->plan, NOTE_WARNING, "queue %s: hook tasks cannot be created: %s; see 'zkq admin fsck'",
		    hooks->queue->name, why);
		hooks->not_before_ms = d->now_ms + REREAD_DELAY_MS;
		plan_wake(d->plan, hooks->not_before_ms);
	}
	return ready;
}

/* ---- the rule ---- */

void
hook_run(struct dispatcher *d, struct queue *queue)
{
	struct pending_hooks *hooks = queue->rules->hook;

	if (hooks->sending || !queue->can_sign)
		return;
	if (d->now_ms >= hooks->quarantine_end_ms) {
		hooks->quarantine_end_ms = NEVER;
		forget_records(d, hooks, false);
	}
	plan_wake(d->plan, hooks->quarantine_end_ms);
	if (!hooks->page)
		read_page(d, hooks);
	if ((!check_targets(d, hooks) && !hooks->page) || hooks->reading || queue->rules->segment_roll.pending)
		return;
	if (d->now_ms < hooks->not_before_ms)
		plan_wake(d->plan, hooks->not_before_ms);
	else if (!waits_for_table(d, hooks) && prepare_classes(d, hooks) &&
	    undelivered_refresh(d, &hooks->undelivered, queue))
		fire_hooks(d, hooks);
}

const struct reported *
hook_reported(const struct queue *queue)
{
	const struct pending_hooks *hooks = queue->rules->hook;

	return queue->can_sign && hooks->listed && !hooks->sending && !hooks->page ? &hooks->reported : NULL;
}

void
hook_notify(struct dispatcher *d, struct queue *queue)
{
	if (queue->rules->hook)
		read_want(d->tree, queue->rules->hook->list);
}

void
hook_start(struct dispatcher *d, struct queue *queue)
{
	struct pending_hooks *hooks = xcalloc(1, sizeof *hooks);

	assert(!queue->rules->hook);
	hooks->queue = queue;
	hooks->quarantine_end_ms = NEVER;
	hooks->list =
	    read_start(d->tree, REQ_LIST, node_of_queue(NODE_HOOKS, queue->name), REC_NONE, true, on_listed, hooks);
	queue->rules->hook = hooks;
}

void
hook_end(struct dispatcher *d, struct queue *queue)
{
	struct pending_hooks *hooks = queue->rules->hook;

	if (!hooks)
		return;
	if (queue->needs_cleanup && (hooks->unread || hooks->page))
		plan_note(d->plan, NOTE_WARNING, "queue %s: deleted; its pending hooks will not run", queue->name);
	txn_disown(d, hooks);
	forget_records(d, hooks, false);
	while (hooks->targets)
		drop_target(hooks, hooks->targets);
	read_free(d->tree, hooks->list);
	reported_free(&hooks->reported);
	undelivered_free(d, &hooks->undelivered);
	free(hooks);
	queue->rules->hook = NULL;
}
