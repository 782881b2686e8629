/* SPDX-License-Identifier: Apache-2.0 */
/*
 * workers.c: compares the requirements of a schedule's tasks with the present workers.
 */
#include "config.h"

#include "lib/methods/schedule/workers.h"

#include <string.h>

#include "core/placement/reason.h"
#include "core/tree/match.h"
#include "lib/handle/snapshot.h"
#include "lib/methods/job/submit.h"
#include "lib/reader/refusal_text.h"

struct candidates {
	struct arena *arena;
	const char *queue;
	struct place_worker *workers;
	int count;
};

static void
find_candidates(struct candidates *candidates, const struct tree_snapshot *snapshot)
{
	struct tree *tree = tree_snapshot_tree(snapshot);

	candidates->workers =
	    arena_alloc(candidates->arena, (HASH_COUNT(tree->workers) + 1) * sizeof *candidates->workers);
	for (struct worker *worker = tree->workers; worker; worker = worker->hh.next) {
		match_inspect(tree, worker);
		if (tree_snapshot_record(snapshot, worker))
			candidates->workers[candidates->count++] = worker->place;
	}
}

/* Returns what must change so that a candidate can run the class, or NULL if one can or the class is invalid. */
static const char *
check_class(const struct candidates *candidates, const char *text)
{
	struct record record;
	struct place_class class;
	const char *why;
	bool served = false;

	if (!record_decode(candidates->arena, REC_CLASS, text, strlen(text), &record, &why) ||
	    !place_class_init(&class, candidates->queue, &record.class.placing))
		return NULL;
	for (int i = 0; i < candidates->count; i++) {
		const enum refusal refusal = place_match(&class, &candidates->workers[i], &why);

		if (refusal == REFUSAL_NONE)
			return NULL;
		served |= refusal != REFUSAL_QUEUE;
	}

	if (served)
		return refusal_text_remedy(candidates->arena, candidates->workers, candidates->count, &class);
	return reason_remedy(REASON_NO_WORKER);
}

static const char *
check_job(const struct candidates *candidates, const struct job_plan *job)
{
	const struct job_stage *previous = NULL;
	const char *remedy = NULL;

	for (const struct job_part *part = job->parts; part < job->parts + job->part_count; part++)
		for (int i = 0; !remedy && i < part->member_count; i++) {
			if (part->members[i].stage != previous)
				remedy = check_class(candidates, part->members[i].stage->class_text);
			previous = part->members[i].stage;
		}
	return remedy;
}

const char *
schedule_check_workers(struct zkq_call *call, const char *queue, const char *text)
{
	struct tree_snapshot snapshot = { .conf.no_queues = true };
	struct candidates candidates = { .arena = &call->arena, .queue = queue };
	struct record record;
	const char *why;
	const char *remedy = NULL;

	if (record_decode(&call->arena, REC_SCHEDULE, text, strlen(text), &record, &why) &&
	    tree_snapshot_load(call, &snapshot) == ZKQ_OK) {
		find_candidates(&candidates, &snapshot);
		if (record.schedule.job)
			remedy = check_job(&candidates, record.schedule.job);
		else
			remedy = check_class(&candidates, record.schedule.task.class_text);
	}
	tree_snapshot_free(&snapshot);
	return remedy;
}
