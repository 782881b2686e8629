/* SPDX-License-Identifier: Apache-2.0 */
/*
 * keeper.c: adds up the kept results of each job, and compares them with the room for which they were admitted.
 */
#include "core/leader/keeper.h"

#include <string.h>
#include <sys/param.h>

#include "core/leader/memory_share.h"
#include "core/tree/job.h"
#include "core/tree/queue.h"

#define EXCESS_MIN_PERCENT 1   /* of the budget; a smaller excess of large results has not overdrawn it */
#define SOURCES_MIN_PERCENT 10 /* likewise for the kept results of tasks and jobs that have ended */

/* The kept results of one keeper in all sets. */
struct keeper {
	char token[TOKEN_LEN + 1];
	UT_hash_handle hh;
	int64_t bytes;
	int64_t excess_bytes; /* beyond the typical size, for which they were admitted */
};

static void
add_to_keeper(struct dispatcher *d, struct keeper **keepers, const char *token, struct kept_size kept)
{
	struct keeper *keeper;

	if (kept.count == 0)
		return;
	HASH_FIND_STR(*keepers, token, keeper);
	if (!keeper) {
		keeper = arena_alloc(&d->plan->arena, sizeof *keeper);
		*keeper = (struct keeper){ 0 };
		memcpy(keeper->token, token, strlen(token));
		HASH_ADD_STR(*keepers, token, keeper);
	}
	keeper->bytes += kept.bytes;
	keeper->excess_bytes += kept.bytes - kept.count * (int64_t)RESULT_TYPICAL_BYTES;
}

/* Returns a hash table whose entries are in the arena of the plan. The caller clears it. */
static struct keeper *
collect_keepers(struct dispatcher *d, const struct result_set *sets)
{
	struct keeper *keepers = NULL;

	for (const struct result_set *set = sets; set; set = set->hh.next) {
		if (set->kept_count == 0)
			continue;
		add_to_keeper(d, &keepers, "", set->named);
		for (int i = 0; i < set->job_count; i++)
			add_to_keeper(d, &keepers, set->jobs[i].token, set->jobs[i].kept);
	}
	return keepers;
}

/* Returns the keeper that has overdrawn the budget, or NULL if there are none. */
static const struct keeper *
find_culprit(const struct dispatcher *d, const struct queue *queue, const struct keeper *keepers)
{
	const struct budget unused = { .limit = d->tree_bytes, .queue_count = 1 };
	const struct keeper *largest = keepers, *most_oversized = keepers, *largest_source = NULL;
	int64_t excess_bytes = 0, source_bytes = 0;

	for (const struct keeper *keeper = keepers; keeper; keeper = keeper->hh.next) {
		const struct job *job = job_find(queue, keeper->token);

		excess_bytes += MAX(keeper->excess_bytes, 0);
		if (keeper->bytes > largest->bytes)
			largest = keeper;
		if (keeper->excess_bytes > most_oversized->excess_bytes)
			most_oversized = keeper;
		if (job && job->entry)
			continue;
		source_bytes += keeper->bytes;
		if (!largest_source || keeper->bytes > largest_source->bytes)
			largest_source = keeper;
	}
	const int64_t admitted_bytes = queue->rules->retention.usage.kept_bytes - excess_bytes;

	if (excess_bytes > d->tree_bytes * EXCESS_MIN_PERCENT / 100 &&
	    admitted_bytes <= budget_room(&unused, ACCOUNT_TASKS))
		return most_oversized;
	if (source_bytes > d->tree_bytes * SOURCES_MIN_PERCENT / 100)
		return largest_source;
	return largest;
}

const char *
keeper_find_culprit(struct dispatcher *d, const struct queue *queue, const struct result_set *sets)
{
	if (!memory_share_exceeded_by_kept(d, queue))
		return NULL;
	struct keeper *keepers = collect_keepers(d, sets);
	const struct keeper *culprit = find_culprit(d, queue, keepers);

	HASH_CLEAR(hh, keepers);
	return culprit ? culprit->token : NULL;
}

struct kept_size
keeper_results_in(const struct result_set *set, const char *token)
{
	const struct job_results *job = token[0] && set->kept_count > 0 ? result_set_find_job(set, token) : NULL;

	if (job)
		return job->kept;
	if (token[0])
		return (struct kept_size){ 0 };
	return set->named;
}
