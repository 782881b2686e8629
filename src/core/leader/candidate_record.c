/* SPDX-License-Identifier: Apache-2.0 */
/*
 * candidate_record.c: writes the data of the leader's candidate znode.
 *
 * The record publishes facts that observers cannot derive from the tree: the assignment rate limit, the workers that
 * get no tasks (because their reports are implausible or their znodes are not writable), the znodes that the leader
 * cannot read, and the workers that are reserved for long-waiting tasks. It also has the shares of the queues, which an
 * observer can derive only if it may read all of them. These facts disappear with the candidate znode, and the next
 * leader derives its own.
 *
 * The record is also rewritten every 30 s as a heartbeat. A process can hang and still keep its session, which would
 * block the election forever, so the next candidate removes a leader whose heartbeat stops (predecessor.c). The reply
 * to each write also provides the time on the servers' clock.
 */
#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "core/leader/txn.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/segment.h"
#include "core/tree/sharing.h"
#include "core/tree/task.h"
#include "core/tree/unreadable.h"
#include "core/tree/worker.h"

#define EXCLUDED_MAX 100 /* excluded workers listed in the record; with more, the cause is not the individual workers */
#define UNREADABLE_MAX 100 /* unreadable items listed in the record; the log lists all of them */
/*
 * The minimum interval between writes for changed reservations or unreadable znodes (tree.known_due). With many short
 * tasks, the reservations can change in every placement round.
 */
#define KNOWN_PAUSE_MS 1000
/* The interval for computing the shares, which visits all claims. They can change whenever a task starts or ends. */
#define SHARES_INTERVAL_MS 3000

struct rec_candidate
candidate_record_own(const struct dispatcher *d)
{
	return (struct rec_candidate){ .name = d->name,
		.host = d->host,
		.pid = d->pid,
		.http = d->http,
		.console_url = d->console_url,
		.version = d->version,
		.at_wall_ms = d->wall_ms,
		.boot = d->boot,
		.start = d->start,
		.max_rate = d->max_rate,
		.keys = d->keys[0] ? d->keys : NULL };
}

void
dispatcher_set_keys(struct dispatcher *d, const char *keys)
{
	d->tree->record_due |= strcmp(d->keys, keys ? keys : "") != 0;
	snprintf(d->keys, sizeof d->keys, "%s", keys ? keys : "");
}

static void
on_written(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	assert(d->rules.candidate_record.writing);
	(void)txn;
	d->rules.candidate_record.writing = false;
	if (reply->rc == RC_OK) {
		clock_learn_exact(d->tree, &reply->stat);
		restore_check_note_own(&d->restore, txn_own_node(d), &reply->stat);
		return;
	}
	if (reply->rc == RC_NOAUTH)
		read_denied(d->tree, "write to its own candidate znode");
	d->rules.candidate_record.short_form |=
	    reply->rc == RC_QUOTA; /* a quota still allows a record of the original size */
	d->tree->record_due = true;
	d->rules.candidate_record.retry_ms = d->now_ms + RETRY_PAUSE_MS;
}

/*
 * Returns why the leader assigns no tasks to the worker, or NULL if it does, or if the reason is visible in the
 * worker's znodes.
 */
static const char *
exclusion_reason(const struct dispatcher *d, const struct worker *worker)
{
	if (worker->distrusted)
		return "its report lists claims that were never assigned";
	return worker->refused == RC_OK
	    ? NULL
	    : arena_printf(&d->plan->arena, "cannot assign tasks to it: %s", rc_word(worker->refused));
}

/* The list of unreadable items while it is being built. */
struct unreadable_list {
	struct arena *arena;
	struct rec_leader_fact *list;
	int count;
};

static void
add_unreadable(struct unreadable_list *all, const char *of, const char *what)
{
	assert(all->count < UNREADABLE_MAX);
	all->list[all->count++] = (struct rec_leader_fact){ .subject = of, .kind = KNOWN_UNREADABLE, .text = what };
}

static void
add_unreadable_tasks(struct unreadable_list *all, const struct tree *tree, const struct segment *segment)
{
	const char *queue = segment->queue->name;
	const unsigned seg = (unsigned)segment->seg;

	if (segment->list && segment->list->denied) {
		add_unreadable(all, arena_printf(all->arena, "%s.%u", queue, seg),
		    arena_printf(all->arena, "tasks/%u of queue %s", seg, queue));
		return;
	}
	for (uint32_t i = 0; tree->quarantined && i < segment->task_count && all->count < UNREADABLE_MAX; i++)
		if (segment->tasks[i]->phase == TASK_QUARANTINED) {
			const char *id = arena_printf(all->arena, "%s.%u.%s", queue, seg, segment->tasks[i]->token);

			add_unreadable(all, id, arena_printf(all->arena, "a znode of task %s", id));
		}
}

/* Stores up to UNREADABLE_MAX items that the leader cannot read in list, and returns their number. */
static int
list_unreadable(struct dispatcher *d, struct rec_leader_fact *list)
{
	const struct tree *tree = d->tree;
	struct unreadable_list all = { &d->plan->arena, list, 0 };

	/* A worker whose claims cannot be listed blocks all queues, because it may have claimed any task. */
	for (const struct worker *worker = tree->workers_ready ? NULL : tree->workers; worker && !all.count;
	     worker = worker->hh.next)
		if (!worker->listed && worker->list && worker->list->denied)
			add_unreadable(&all, UNREADABLE_ALL, arena_printf(all.arena, "assign/%s", worker->key));
	for (const struct queue *queue = tree->queues; queue && all.count < UNREADABLE_MAX; queue = queue->hh.next) {
		const char *part = queue->ready ? NULL : unreadable_part(tree, queue);

		if (part)
			add_unreadable(&all, arena_string(all.arena, queue->name),
			    arena_printf(all.arena, "queue %s: %s", queue->name, part));
		for (const struct segment *segment = part ? NULL : queue->segments;
		     segment && all.count < UNREADABLE_MAX; segment = segment->hh.next)
			add_unreadable_tasks(&all, tree, segment);
	}
	return all.count;
}

static void
add_leader_facts(struct dispatcher *d, struct rec_candidate *record)
{
	struct arena *arena = &d->plan->arena;
	struct rec_leader_fact *list =
	    arena_alloc(arena, (EXCLUDED_MAX + UNREADABLE_MAX + 2 * RESERVED_MAX) * sizeof *list);

	assert(record->known_count == 0);
	assert(d->tree->reserved_count <= RESERVED_MAX);
	for (struct worker *worker = d->tree->workers; worker && record->known_count < EXCLUDED_MAX;
	     worker = worker->hh.next) {
		const char *why = exclusion_reason(d, worker);

		if (why)
			list[record->known_count++] = (struct rec_leader_fact){ arena_string(arena, worker->key),
				worker->distrusted ? KNOWN_DISTRUSTED : KNOWN_EXCLUDED, why, 0 };
	}
	record->known_count += list_unreadable(d, list + record->known_count);
	for (int i = 0; i < d->tree->reserved_count; i++) {
		const struct reserved_worker *announced = &d->tree->reserved[i];
		const char *worker = arena_string(arena, announced->worker);
		const char *task = task_id_format(arena, &announced->task);

		list[record->known_count++] = (struct rec_leader_fact){ worker,
			announced->preempting ? KNOWN_PREEMPTING : KNOWN_RESERVED, task, announced->since_ms };
		if (announced->keeps_places)
			list[record->known_count++] = (struct rec_leader_fact){ worker, KNOWN_KEEPING_PLACES, task, 0 };
	}
	record->known = list;
}

static void
add_shares(struct dispatcher *d, struct rec_candidate *record)
{
	const size_t size = (size_t)d->rules.candidate_record.share_count * sizeof *record->shares;

	if (!size)
		return;
	record->shares = memcpy(arena_alloc(&d->plan->arena, size), d->rules.candidate_record.shares, size);
	record->share_count = d->rules.candidate_record.share_count;
}

void
candidate_record_update_shares(struct dispatcher *d)
{
	struct candidate_record_rule *rule = &d->rules.candidate_record;
	/* The contest dates from the last round, and no round runs without waiting tasks. */
	const bool competing = d->tree->waiting && d->tree->round.contest.active;

	if (!competing && !rule->share_count)
		return;
	if (d->now_ms < rule->shares_at_ms) {
		plan_wake(d->plan, rule->shares_at_ms);
		return;
	}
	rule->shares_at_ms = d->now_ms + SHARES_INTERVAL_MS;
	struct rec_share *shares = arena_alloc(&d->plan->arena, sizeof rule->shares);

	sharing_update(d->tree);
	const int count = sharing_export(d->tree, shares, PUBLISHED_SHARES_MAX);
	const size_t size = (size_t)count * sizeof *shares;

	if (count == rule->share_count && memcmp(shares, rule->shares, size) == 0)
		return;
	memcpy(rule->shares, shares, size);
	rule->share_count = count;
	d->tree->known_due = true;
	plan_wake(d->plan, MAX(d->now_ms, rule->known_at_ms));
}

void
candidate_record_run(struct dispatcher *d)
{
	struct record record = { .kind = REC_CANDIDATE, .candidate = candidate_record_own(d) };

	if (d->now_ms >= d->rules.candidate_record.heartbeat_ms) {
		/* Also run a placement round, as a safeguard against a missed trigger. */
		d->tree->record_due = d->tree->place_due = true;
		d->rules.candidate_record.heartbeat_ms = d->now_ms + HEARTBEAT_MS;
	}
	plan_wake(d->plan, d->rules.candidate_record.heartbeat_ms);
	if (d->tree->known_due && d->now_ms >= d->rules.candidate_record.known_at_ms)
		d->tree->record_due = true;
	else if (d->tree->known_due)
		plan_wake(d->plan, d->rules.candidate_record.known_at_ms);
	if (!d->tree->record_due || d->rules.candidate_record.writing)
		return;
	if (d->rules.candidate_record.retry_ms > d->now_ms) {
		plan_wake(d->plan, d->rules.candidate_record.retry_ms);
		return;
	}
	struct txn *txn = txn_new(d, "announce", on_written, NULL);
	if (!d->rules.candidate_record.short_form) {
		record.candidate.ready = d->tree->ready && !d->restore.hold_off_ms;
		add_leader_facts(d, &record.candidate);
		add_shares(d, &record.candidate);
	}
	txn_set(txn, txn_own_node(d), ANY_VERSION, &record);
	d->tree->record_due = d->tree->known_due = false;
	d->rules.candidate_record.known_at_ms = d->now_ms + KNOWN_PAUSE_MS;
	d->rules.candidate_record.writing = true;
}
