/* SPDX-License-Identifier: Apache-2.0 */
/* removals.c: checks the rules of removals.h. */
#include "removals.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <uthash.h>

#include "cluster_parts.h"
#include "codec/json.h"
#include "codec/path.h"
#include "core/model/notification.h"
#include "ledger.h"
#include "story.h"

#define LATER_TASKS 10                     /* of its schedule, after which a regular run is expendable */
#define FAILURE_AGE_MS (3 * 3600 * 1000LL) /* as in small.h */
#define SAMPLE_MS 100                      /* the minimum interval between measurements of the tree */
#define HALF_PERCENT 45                    /* leaves a margin for the error of the leader's estimate */
/* The leader may act on the size of the tree or on the absence of a store for this long after it has changed. */
#define REACTION_MS 30000

struct schedule {
	char path[PATH_BUFFER]; /* of its cursor */
	UT_hash_handle hh;
	int64_t tasks;               /* of all regular runs so far, without the entries of jobs */
	const struct entry *problem; /* the run that has ended last, if that has failed */
};

/* A task, a member or a job. */
struct entry {
	char token[TOKEN_MAX + 1];
	UT_hash_handle hh;
	struct schedule *schedule; /* NULL unless the leader has created it as a regular run */
	int64_t schedule_tasks;    /* the tasks of that schedule, including those of this run */
	int64_t ended_ms;          /* 0 = not yet */
	enum task_state state;
	bool is_hook, has_started, has_files;
	bool is_failure; /* it is kept for a retry */
};

struct removals {
	struct cluster *cluster;
	const struct store *store;
	txn_fn *next_on_txn;
	void *next_context;
	struct entry *entries;
	struct schedule *schedules;
	int64_t sampled_ms;
	int64_t half_full_ms; /* when the tree was last seen above HALF_PERCENT; 0 = never */
	struct removal_counts counts;
	struct arena arena; /* for one transaction */
};

static struct entry *
get_entry(struct removals *removals, const char *token)
{
	struct entry *entry;

	HASH_FIND_STR(removals->entries, token, entry);
	if (entry)
		return entry;
	entry = need(calloc(1, sizeof *entry));
	strcpy(entry->token, token);
	HASH_ADD_STR(removals->entries, token, entry);
	return entry;
}

/* Returns the job of a member, or else the entry itself. */
static struct entry *
get_whole(struct removals *removals, struct entry *entry)
{
	char job[TOKEN_MAX + 1];

	return token_is_member(entry->token, job, NULL) ? get_entry(removals, job) : entry;
}

static struct record
decode_blob(struct removals *removals, struct blob *blob, enum record_kind kind)
{
	return story_decode(&(struct znode){ .blob = blob }, kind, &removals->arena);
}

/* ---- creations ---- */

/* The transaction that creates a regular run also writes the cursor, and creates no other task. */
static void
follow_cursor(struct removals *removals, const struct txn *txn, const char *path)
{
	struct schedule *schedule;
	struct entry *run = NULL;
	int members = 0;

	HASH_FIND_STR(removals->schedules, path, schedule);
	if (!schedule) {
		schedule = need(calloc(1, sizeof *schedule));
		strcpy(schedule->path, path);
		HASH_ADD_STR(removals->schedules, path, schedule);
	}
	for (const struct change *change = txn->changes; change < txn->changes + txn->change_count; change++) {
		struct node node;

		if (change->kind != CHANGE_CREATE || !path_parse(SIM_ROOT, change->path, &node) ||
		    node.kind != NODE_TASK)
			continue;
		run = get_whole(removals, get_entry(removals, node.task.token));
		members += token_is_member(node.task.token, NULL, NULL);
	}
	if (!run)
		return;
	schedule->tasks += MAX(members, 1);
	run->schedule = schedule;
	run->schedule_tasks = schedule->tasks;
}

static bool
has_failed(enum task_state state)
{
	return state == STATE_FAILED || state == STATE_TIMEOUT || state == STATE_LOST || state == STATE_EXPIRED;
}

static void
follow_result(struct removals *removals, struct entry *entry, const struct rec_result *result, int64_t now_ms)
{
	struct entry *whole = get_whole(removals, entry);

	entry->ended_ms = now_ms;
	entry->state = result->outcome.state;
	entry->is_hook |= result->hook_of != NULL;
	entry->has_started |=
	    result->outcome.started_wall_ms != 0 || result->attempt_count > 0 || entry->state == STATE_LOST;
	entry->has_files |= result->outcome.files_bytes > 0;
	whole->has_started |= entry->has_started;
	whole->has_files |= entry->has_files;
	if (entry->schedule && has_failed(entry->state))
		entry->schedule->problem = entry;
	else if (entry->schedule && entry->state == STATE_DONE)
		entry->schedule->problem = NULL;
}

/* The label "cancelled" is that of a job with failed members. */
static void
follow_label(struct removals *removals, const struct node *label)
{
	struct entry *entry = get_entry(removals, label->task.token);

	if (has_failed(label->state) || label->state == STATE_CANCELLED)
		entry->is_failure = true;
	else if (label->state == STATE_SKIPPED)
		entry->is_failure = !token_is_member(entry->token, NULL, NULL);
}

/* ---- removals ---- */

static void
sample_tree(struct removals *removals, int64_t now_ms)
{
	const int64_t bytes = ledger_measure_tree(removals->cluster), budget = removals->cluster->conf.tree_bytes;

	removals->sampled_ms = now_ms;
	removals->counts.peak_percent = MAX(removals->counts.peak_percent, (int)(bytes * 100 / budget));
	if (bytes * 100 > budget * HALF_PERCENT)
		removals->half_full_ms = now_ms;
}

static bool
was_half_full(const struct removals *removals, int64_t now_ms)
{
	return removals->half_full_ms != 0 && now_ms <= removals->half_full_ms + REACTION_MS;
}

static bool
is_expendable(struct removals *removals, struct entry *entry, struct keep_history setting)
{
	const struct entry *run = get_whole(removals, entry);

	if (setting.state == KEEP_HISTORY_NONE || entry->is_hook || !entry->has_started)
		return true;
	return run->schedule && !entry->has_files && run->schedule->tasks - run->schedule_tasks >= LATER_TASKS;
}

static bool
is_closed(struct removals *removals, struct entry *entry, const struct node *result)
{
	const struct entry *const owners[] = { entry, get_whole(removals, entry) };

	for (int i = 0; i < 2; i++) {
		struct task_id id = { .seg = result->seg };

		strcpy(id.queue, result->queue);
		strcpy(id.token, owners[i]->token);
		if (story_find_znode(removals->cluster, node_label(&id, LABEL_DISMISSED)) ||
		    story_find_znode(removals->cluster, node_label(&id, LABEL_RETRIED)))
			return true;
	}
	return false;
}

/* A result that a transaction has deleted. */
struct removal {
	const char *path;
	const struct node *node;
	struct entry *entry;
	int64_t czxid, now_ms;
	struct rec_queue settings;
	struct rec_removals noted;
};

static void
check_failure(struct removals *removals, const struct removal *removal)
{
	struct invariant *invariant = removals->cluster->invariant;
	struct entry *entry = removal->entry;
	const bool is_skipped = entry->state == STATE_SKIPPED;

	if (!entry->is_failure || removal->now_ms >= entry->ended_ms + FAILURE_AGE_MS ||
	    is_closed(removals, entry, removal->node))
		return;
	removals->counts.evicted++;
	if (entry->schedule && entry->schedule->problem == entry)
		invariant_break(invariant, "F2: %s is removed, and is the newest failure of its schedule",
		    removal->path);
	if (entry->ended_ms > (is_skipped ? removal->noted.evicted_skipped_ms : removal->noted.evicted_ms))
		invariant_break(invariant, "F1: the open failure %s is removed without a note", removal->path);
}

static void
check_age(struct removals *removals, const struct removal *removal)
{
	struct invariant *invariant = removals->cluster->invariant;
	const struct rec_queue *settings = &removal->settings;
	struct entry *entry = removal->entry;
	const struct entry *keeper = entry->state == STATE_DONE ? get_whole(removals, entry) : entry;
	const int64_t since_ms = MAX(keeper->ended_ms, entry->ended_ms);

	if (keeper->ended_ms != 0 && removal->now_ms >= since_ms + settings->retain_age_ms)
		return;
	if (settings->retain_count != RETAIN_ANY || settings->retain_bytes != RETAIN_ANY)
		return;
	const bool is_recorded = removal->czxid <= store_recorded_zxid(removals->store, removal->node->queue);
	const bool is_readable =
	    settings->keep_history.state == KEEP_HISTORY_TIME || since_ms <= removal->noted.spilled_ms;
	const bool has_store = store_ready_ms(removals->store, settings->keep_history) > REACTION_MS;
	const bool expendable = is_expendable(removals, entry, settings->keep_history);

	if (!was_half_full(removals, removal->now_ms))
		invariant_break(invariant, "S5: %s is removed early from a tree with room", removal->path);
	if (!is_recorded && !expendable)
		invariant_break(invariant, "S1: %s is removed early without a record", removal->path);
	else if (!is_recorded && has_store)
		invariant_break(invariant, "S4: %s is removed although the store would record it", removal->path);
	else if (is_recorded && !is_readable && (has_store || !expendable))
		invariant_break(invariant, "S3: %s is newer than spilled_ms", removal->path);
	removals->counts.spilled += is_recorded;
	removals->counts.expended += !is_recorded;
}

static void
check_removal(struct removals *removals, const struct change *change, const struct node *node, int64_t now_ms)
{
	const struct znode *done = story_find_znode(removals->cluster, node_of_queue(NODE_DONE_ALL, node->queue));
	const struct removal removal = { .path = change->path,
		.node = node,
		.entry = get_entry(removals, node->task.token),
		.czxid = change->czxid,
		.now_ms = now_ms,
		.settings = story_read_settings(removals->cluster, node->queue, &removals->arena),
		.noted = story_decode(done, REC_REMOVALS, &removals->arena).removals };

	if (removal.settings.deleting || removal.settings.deleted)
		return;
	check_age(removals, &removal);
	check_failure(removals, &removal);
}

static void
check_done(struct removals *removals, const struct change *change, int64_t now_ms)
{
	struct invariant *invariant = removals->cluster->invariant;
	const struct rec_removals old = decode_blob(removals, change->old, REC_REMOVALS).removals;
	const struct rec_removals new = decode_blob(removals, change->blob, REC_REMOVALS).removals;

	if (new.spilled_ms < old.spilled_ms)
		invariant_break(invariant, "S3: spilled_ms of %s has decreased", change->path);
	if (new.evicted_ms < old.evicted_ms || new.evicted_skipped_ms < old.evicted_skipped_ms)
		invariant_break(invariant, "F1: a time of eviction in %s has decreased", change->path);
	sample_tree(removals, now_ms);
	if (new.spill && !was_half_full(removals, now_ms))
		invariant_break(invariant, "S5: %s asks for records in a tree with room", change->path);
}

/* ---- transactions ---- */

static void
follow_change(struct removals *removals, const struct txn *txn, const struct change *change, const struct node *node)
{
	const bool is_new = change->kind == CHANGE_CREATE;

	if (node->kind == NODE_RESULT && is_new) {
		const struct record record = decode_blob(removals, change->blob, REC_RESULT);

		follow_result(removals, get_entry(removals, node->task.token), &record.result, txn->time_ms);
	} else if (node->kind == NODE_RESULT && change->kind == CHANGE_DELETE) {
		check_removal(removals, change, node, txn->time_ms);
	} else if (node->kind == NODE_LABEL && is_new) {
		follow_label(removals, node);
	} else if (node->kind == NODE_TASK && is_new && node->task.class_hash == NOTIFICATION_CLASS_HASH) {
		get_entry(removals, node->task.token)->is_hook = true;
	} else if (node->kind == NODE_CURSOR) {
		follow_cursor(removals, txn, change->path);
	} else if (node->kind == NODE_DONE_ALL && change->kind == CHANGE_SET) {
		check_done(removals, change, txn->time_ms);
	}
}

static void
on_txn(void *context, const struct txn *txn)
{
	struct removals *removals = context;
	struct node node;

	if (txn->time_ms >= removals->sampled_ms + SAMPLE_MS)
		sample_tree(removals, txn->time_ms);
	for (const struct change *change = txn->changes; change < txn->changes + txn->change_count; change++)
		if (path_parse(SIM_ROOT, change->path, &node))
			follow_change(removals, txn, change, &node);
	arena_free(&removals->arena);
	if (removals->next_on_txn)
		removals->next_on_txn(removals->next_context, txn);
}

struct removal_counts
removals_count(const struct removals *removals)
{
	return removals->counts;
}

struct removals *
removals_new(struct cluster *cluster, const struct store *store)
{
	struct removals *removals = need(calloc(1, sizeof *removals));

	removals->cluster = cluster;
	removals->store = store;
	removals->next_on_txn = cluster->on_txn;
	removals->next_context = cluster->txn_context;
	cluster->on_txn = on_txn;
	cluster->txn_context = removals;
	return removals;
}

void
removals_free(struct removals *removals)
{
	struct entry *entry, *next_entry;
	struct schedule *schedule, *next_schedule;

	removals->cluster->on_txn = removals->next_on_txn;
	removals->cluster->txn_context = removals->next_context;
	HASH_ITER (hh, removals->entries, entry, next_entry) {
		HASH_DEL(removals->entries, entry);
		free(entry);
	}
	HASH_ITER (hh, removals->schedules, schedule, next_schedule) {
		HASH_DEL(removals->schedules, schedule);
		free(schedule);
	}
	free(removals);
}
