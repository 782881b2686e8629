/* SPDX-License-Identifier: Apache-2.0 */
/*
 * worker.c: checks the sessions and reports of workers; see worker.h.
 */
#include "tests/audit/checker/worker.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "tests/audit/checker/finding.h"
#include "tests/audit/checker/queue.h"
#include "tests/audit/checker/record.h"
#include "tests/audit/checker/session.h"
#include "tests/audit/checker/tree.h"

struct worker *
worker_find(const struct audit *audit, const char *name, const char *inc)
{
	char key[WORKER_NAME_MAX + INC_MAX + 2];
	struct worker *worker;

	snprintf(key, sizeof key, "%s.%s", name, inc);
	HASH_FIND_STR(audit->workers, key, worker);
	return worker;
}

struct worker *
worker_get(struct audit *audit, const char *name, const char *inc)
{
	struct worker *worker = worker_find(audit, name, inc);

	if (!worker) {
		worker = xcalloc(1, sizeof *worker);
		snprintf(worker->key, sizeof worker->key, "%s.%s", name, inc);
		snprintf(worker->name, sizeof worker->name, "%s", name);
		HASH_ADD_STR(audit->workers, key, worker);
	}
	return worker;
}

static void
free_worker(struct audit *audit, struct worker *worker)
{
	struct tally *tally;
	struct live *live;

	while ((tally = worker->tallies)) {
		worker->tallies = tally->next;
		free(tally);
	}
	while ((live = worker->lives)) {
		worker->lives = live->next;
		free(live);
	}
	HASH_DEL(audit->workers, worker);
	free(worker);
}

static struct live *
find_live(const struct worker *worker, uint32_t r)
{
	struct live *live = worker->lives;

	while (live && live->r != r)
		live = live->next;
	return live;
}

static struct live *
add_live(struct step *step, struct worker *worker, uint32_t r, int64_t owner)
{
	struct live *live = xcalloc(1, sizeof *live);
	struct session *session = owner ? session_get(step->audit, owner) : NULL;

	live->r = r;
	live->owner = owner;
	live->next = worker->lives;
	worker->lives = live;
	worker->last_owner = owner;
	worker->lost_zxid = worker->lost_ms = worker->idle_ms = 0;
	if (session) {
		session->role = ROLE_WORKER;
		session->lives++;
		snprintf(session->name, sizeof session->name, "%s", worker->name);
	}
	return live;
}

void
worker_remove_live(struct step *step, struct worker *worker, uint32_t r)
{
	for (struct live **at = &worker->lives; *at; at = &(*at)->next) {
		struct live *live = *at;

		if (live->r != r)
			continue;
		if (live->owner)
			session_get(step->audit, live->owner)->lives--;
		*at = live->next;
		free(live);
		break;
	}
	if (worker->lives)
		return;
	worker->lost_zxid = step->txn->zxid;
	worker->lost_ms = step->txn->wall_ms;
	worker->idle_ms = worker->claims ? 0 : step->txn->wall_ms;
}

void
worker_authenticate(struct step *step, const char *path, const struct node *node)
{
	struct audit *audit = step->audit;
	struct worker *worker = worker_get(audit, node->worker, node->inc);
	const struct live *live = find_live(worker, node->r);

	step->actor = ACTOR_WORKER;
	step->worker = worker;
	if (!live && !audit->totals.whole && !worker->born)
		live = add_live(step, worker, node->r, step->txn->session);
	if (!live || live->owner != step->txn->session)
		finding_fault(step, "I7", "%s is checked by a session that does not own it", path);
	else
		step->good = true;
}

void
worker_authenticate_departed(struct step *step)
{
	struct worker *worker = NULL;

	for (int i = 0; i < step->txn->count; i++)
		if (step->txn->changes[i].kind == CHANGE_SET && step->nodes[i].kind == NODE_ASSIGNMENT)
			worker = worker_get(step->audit, step->nodes[i].worker, step->nodes[i].inc);
	if (!worker || worker->lives || worker->last_owner != step->txn->session)
		return;
	step->actor = ACTOR_LEFT;
	step->worker = worker;
	step->good = true;
}

/* ---- reports ---- */

static struct tally *
tally_find(const struct worker *worker, const char *queue)
{
	struct tally *tally = worker->tallies;

	while (tally && strcmp(tally->queue, queue) != 0)
		tally = tally->next;
	return tally;
}

/* Compares one queue's entry in counts, from the report, with tally, the results in the log (NULL if none). */
static void
check_count(struct step *step, const struct worker *worker, const json_t *counts, const char *queue,
    const struct tally *tally)
{
	const json_t *of_queue = json_object_get(counts, queue);
	const double done = json_number_value(json_object_get(of_queue, "done"));
	const double failed = json_number_value(json_object_get(of_queue, "failed"));
	const double skipped = json_number_value(json_object_get(of_queue, "skipped"));
	const uint64_t was_done = tally ? tally->done : 0, had_failed = tally ? tally->failed : 0;
	const uint64_t was_skipped = tally ? tally->skipped : 0;

	if (done != (double)was_done || failed != (double)had_failed)
		finding_fault(step, "I19",
		    "the report of %s counts %.0f done and %.0f failed in queue %s, but the log has %llu and %llu",
		    worker->key, done, failed, queue, (unsigned long long)was_done, (unsigned long long)had_failed);
	else if (skipped != (double)was_skipped)
		finding_fault(step, "I19", "the report of %s counts %.0f skipped in queue %s, but the log has %llu",
		    worker->key, skipped, queue, (unsigned long long)was_skipped);
}

/* I19: checks the counts in a worker's report against the results that it wrote. */
static void
check_counts(struct step *step, const struct worker *worker, const json_t *report)
{
	const json_t *counts = json_object_get(report, "counts");

	if (!worker->counted || !counts)
		return;
	for (const struct tally *tally = worker->tallies; tally; tally = tally->next)
		check_count(step, worker, counts, tally->queue, tally);
	for (const struct queue *queue = step->audit->queues; queue; queue = queue->hh.next)
		if (!tally_find(worker, queue->name))
			check_count(step, worker, counts, queue->name, NULL);
}

/*
 * Returns true if the session may write the worker's report. It must be the worker itself or its next incarnation, be
 * registering the worker in this transaction, or be the leader evicting the worker.
 */
static bool
may_report(const struct step *step, const struct worker *worker)
{
	if (worker->last_owner == 0)
		return true; /* the worker predates the log */
	if (step->worker && strcmp(step->worker->name, worker->name) == 0)
		return true;
	for (int i = 0; i < step->txn->count; i++)
		if (strcmp(step->nodes[i].worker, worker->name) == 0 &&
		    (step->txn->changes[i].kind == CHANGE_CREATE
			    ? step->nodes[i].kind == NODE_LIVE
			    : step->nodes[i].kind == NODE_WORKER && step->actor == ACTOR_LEADER))
			return true;
	return false;
}

static void
report_changed(struct step *step, const struct change *change, const struct node *node)
{
	struct worker *worker = worker_get(step->audit, node->worker, node->inc);
	const json_t *report = record_read(step->audit, change);
	double lost_after;

	if (change->kind == CHANGE_DELETE) {
		if (step->actor != ACTOR_LEADER)
			session_by_hand(step, NULL, "I6", change->path, "deleted");
		/* The incarnation may register again, and its claim numbers must then continue. */
		const uint64_t highest_n = worker->highest_n;
		free_worker(step->audit, worker);
		worker_get(step->audit, node->worker, node->inc)->highest_n = highest_n;
		return;
	}
	if (change->kind == CHANGE_CREATE) {
		worker->born = true;
		worker->counted = !record_number(report, "r", &lost_after) || lost_after <= 1;
	} else if (!may_report(step, worker)) {
		session_by_hand(step, NULL, "I7", change->path, "written");
	}
	if (record_number(report, "lost_after", &lost_after)) {
		if (worker->lost_after_ms && worker->lost_after_ms != (int64_t)(lost_after * 1000 + 0.5))
			session_fault(step, "I11", "the report of %s changes lost_after, on which its lease is based",
			    worker->key);
		worker->lost_after_ms = (int64_t)(lost_after * 1000 + 0.5);
	}
	if (change->kind == CHANGE_SET)
		check_counts(step, worker, report);
}

/* Returns true if the transaction takes over the worker's name, even if only to ask for an assignment znode. */
static bool
creates_record(const struct step *step, const struct worker *worker)
{
	for (int i = 0; i < step->txn->count; i++)
		if (step->txn->changes[i].kind == CHANGE_CREATE && step->nodes[i].kind == NODE_WORKER &&
		    strcmp(step->nodes[i].worker, worker->name) == 0)
			return true;
	return false;
}

static void
live_changed(struct step *step, const struct change *change, const struct node *node)
{
	struct worker *worker = worker_get(step->audit, node->worker, node->inc);
	const struct live *live = find_live(worker, node->r);
	char name[128];

	if (change->kind == CHANGE_CREATE) {
		if (!live &&
		    (step->session->candidates ||
			(step->session->role != ROLE_CLIENT && step->session->name[0] &&
			    strcmp(step->session->name, worker->name) != 0)))
			finding_fault(step, "I7", "the session of %s registers as worker %s",
			    session_name(step->session, name), worker->name);
		if (!live)
			add_live(step, worker, node->r, change->ephemeral ? step->txn->session : 0);
		if (!change->ephemeral)
			session_by_hand(step, NULL, "I7", change->path, "created as a persistent znode");
	} else if (change->kind == CHANGE_DELETE) {
		bool next_incarnation = creates_record(step, worker) ||
		    (step->session->role == ROLE_WORKER && strcmp(step->session->name, worker->name) == 0);

		if (live && live->owner != step->txn->session && !next_incarnation && !may_report(step, worker) &&
		    live->owner)
			session_by_hand(step, NULL, "I7", change->path, "deleted");
		worker_remove_live(step, worker, node->r);
	}
}

void
worker_changed(struct step *step, const struct change *change, const struct node *node)
{
	if (node->kind == NODE_ASSIGNMENT) {
		report_changed(step, change, node);
	} else if (node->kind == NODE_LIVE) {
		live_changed(step, change, node);
	} else if (change->kind == CHANGE_CREATE && change->ephemeral) {
		step->session->role = ROLE_WORKER;
		snprintf(step->session->name, sizeof step->session->name, "%s", node->worker);
	}
}

void
worker_count(struct step *step, const char *queue, const char *state)
{
	struct tally *tally = tally_find(step->worker, queue);

	if (!tally) {
		tally = xcalloc(1, sizeof *tally);
		strcpy(tally->queue, queue);
		tally->next = step->worker->tallies;
		step->worker->tallies = tally;
	}
	if (strcmp(state, "done") == 0)
		tally->done++;
	else if (strcmp(state, "skipped") == 0)
		tally->skipped++;
	else
		tally->failed++;
}

/* Returns true if the worker's znode has children that zkq did not create, which prevent its deletion. */
static bool
has_foreign_znodes(const struct audit *audit, const struct worker *worker)
{
	char path[PATH_BUFFER];

	snprintf(path, sizeof path, "%s/assign/%s", audit->options.root, worker->key);
	return tree_children(audit->tree, path) > worker->orders;
}

void
worker_end(struct audit *audit)
{
	struct worker *worker, *next;

	if (!audit->lowest)
		return;
	HASH_ITER (hh, audit->workers, worker, next) {
		int64_t limit_ms = LEFT_GRACE_MS + worker->lost_after_ms;

		if (worker->born && !worker->lives && !worker->claims && worker->idle_ms &&
		    audit->now_ms - worker->idle_ms > limit_ms && !has_foreign_znodes(audit, worker))
			finding_end(audit, "I20", 0,
			    "worker %s has neither a session nor a claim, but its znode was not removed", worker->key);
	}
}

void
worker_forget_all(struct audit *audit)
{
	struct worker *worker, *next;

	HASH_ITER (hh, audit->workers, worker, next)
		free_worker(audit, worker);
	for (struct session *session = audit->sessions; session; session = session->hh.next)
		session->candidates = session->lives = 0;
}
