/* SPDX-License-Identifier: Apache-2.0 */
/*
 * candidate_record.c: what the own candidate says. What only a leader can know stands there, so that observers can
 * tell: how many tasks it assigns in a second, which workers get nothing because it does not believe their reports or
 * may not write into their folders, what it cannot read, and where it keeps room for a task that has waited for long.
 * It goes with the candidate; the next leader judges anew.
 *
 * It is written every half a minute, too, as a sign of life: a process can hang and keep its session, and then nobody
 * else would ever lead. The next in line removes a leader that gives none: predecessor.c. The write also tells the
 * servers' time.
 */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "core/leader/txn.h"
#include "core/tree/class.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"
#include "core/tree/unreadable.h"
#include "core/tree/worker.h"

#define EXCLUDED_MAX 100   /* named there; more than a few are no worker's mistake */
#define UNREADABLE_MAX 100 /* the same of what it cannot read; its log names all */
/* between two writes because of tree.known_due: many short tasks may take turns in being reserved for */
#define KNOWN_PAUSE_MS 1000

struct rec_candidate
candidate_record_own(const struct dispatcher *d)
{
	return (struct rec_candidate){ .name = d->name,
		.host = d->host,
		.pid = d->pid,
		.http = d->http,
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
		return;
	}
	if (reply->rc == RC_NOAUTH)
		read_denied(d->tree, "write into its own candidate");
	d->rules.candidate_record.short_form |=
	    reply->rc == RC_QUOTA; /* what is as long as before may be written all the same */
	d->tree->record_due = true;
	d->rules.candidate_record.retry_ms = d->now_ms + RETRY_PAUSE_MS;
}

/* Why the worker gets nothing; NULL = it does, or its znodes tell. */
static const char *
exclusion_reason(const struct dispatcher *d, const struct worker *worker)
{
	if (worker->doubted)
		return "its report names claims that were never made";
	return worker->refused == RC_OK
	    ? NULL
	    : arena_printf(&d->plan->arena, "no tasks can be assigned to it: %s", rc_word(worker->refused));
}

/* A list that is being filled. */
struct unreadables {
	struct arena *arena;
	struct rec_known *list;
	int count;
};

static void
add_unreadable(struct unreadables *all, const char *of, const char *what)
{
	assert(all->count < UNREADABLE_MAX);
	all->list[all->count++] = (struct rec_known){ of, KNOWN_UNREADABLE, what };
}

static void
add_unreadable_tasks(struct unreadables *all, const struct tree *tree, const struct segment *segment)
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

/* Fills in at most UNREADABLE_MAX, and returns how many. */
static int
list_unreadable(struct dispatcher *d, struct rec_known *list)
{
	const struct tree *tree = d->tree;
	struct unreadables all = { &d->plan->arena, list, 0 };

	/* Any task may have a claim in that folder. */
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
add_known(struct dispatcher *d, struct rec_candidate *record)
{
	struct arena *arena = &d->plan->arena;
	struct rec_known *list = arena_alloc(arena, (EXCLUDED_MAX + UNREADABLE_MAX + RESERVED_MAX) * sizeof *list);

	assert(record->known_count == 0);
	assert(d->rules.candidate_record.reserved_count <= RESERVED_MAX);
	for (struct worker *worker = d->tree->workers; worker && record->known_count < EXCLUDED_MAX;
	     worker = worker->hh.next) {
		const char *why = exclusion_reason(d, worker);

		if (why)
			list[record->known_count++] = (struct rec_known){ arena_string(arena, worker->key),
				worker->doubted ? KNOWN_DOUBTED : KNOWN_EXCLUDED, why };
	}
	record->known_count += list_unreadable(d, list + record->known_count);
	for (int i = 0; i < d->rules.candidate_record.reserved_count; i++) {
		const struct announced_reservation *told = &d->rules.candidate_record.reserved[i];

		list[record->known_count++] = (struct rec_known){ arena_string(arena, told->worker),
			told->cleared ? KNOWN_CLEARED : KNOWN_RESERVED,
			arena_printf(arena, "%s.%u.%s", told->task.queue, (unsigned)told->task.seg, told->task.token) };
	}
	record->known = list;
}

void
candidate_record_reserved(struct dispatcher *d)
{
	const struct round *round = &d->tree->round;
	struct announced_reservation now[RESERVED_MAX];
	int count = 0;

	assert(round->reserved_count <= RESERVED_MAX);
	memset(now, 0, sizeof now);
	for (int i = 0; i < round->reserved_count; i++) {
		const struct round_reserved *reserved = &round->reserved[i];
		const struct class *class = (const struct class *)reserved->line->class;
		const struct task *task = heap_first(&class->ready[reserved->priority][reserved->line->suspect]);

		if (!task || task->segment->seg != reserved->seg || task->seq != reserved->seq)
			continue; /* it has just got its place */
		snprintf(now[count].worker, sizeof now[count].worker, "%s",
		    ((const struct worker *)reserved->worker)->key);
		now[count].task = task_id_of(task->segment->queue->name, task->segment->seg, task->token);
		now[count++].cleared = reserved->hurried;
	}
	if (count == d->rules.candidate_record.reserved_count &&
	    !memcmp(now, d->rules.candidate_record.reserved, sizeof now))
		return;
	memcpy(d->rules.candidate_record.reserved, now, sizeof now);
	d->rules.candidate_record.reserved_count = count;
	d->tree->known_due = true;
}

void
candidate_record_run(struct dispatcher *d)
{
	struct record record = { .kind = REC_CANDIDATE, .candidate = candidate_record_own(d) };

	if (d->now_ms >= d->rules.candidate_record.heartbeat_ms) {
		/* another round now and then, should one have been missed */
		d->tree->record_due = d->tree->place_due = true;
		d->rules.candidate_record.heartbeat_ms = d->now_ms + SIGN_OF_LIFE_MS;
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
		record.candidate.leads = d->tree->ready;
		add_known(d, &record.candidate);
	}
	txn_set(txn, txn_own_node(d), ANY_VERSION, &record);
	d->tree->record_due = d->tree->known_due = false;
	d->rules.candidate_record.known_at_ms = d->now_ms + KNOWN_PAUSE_MS;
	d->rules.candidate_record.writing = true;
}
