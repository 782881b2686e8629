/* SPDX-License-Identifier: Apache-2.0 */
/*
 * preempting.c: the requests for reservations that preemption makes; see preempting.h.
 */
#include "core/placement/preempting.h"

#include <assert.h>
#include <sys/param.h>

void
preempting_add(struct round *round, const struct round_line *line, int priority, const struct place_worker *worker,
    bool required)
{
	const struct round_preempting *known = preempting_find(round, worker);
	int taken = round->preempting_count;

	if (known) {
		round->preempting[known - round->preempting].tasks++;
		return;
	}
	for (int i = 0; i < round->reserved_count; i++)
		taken += !round->reserved[i].preempting;
	if (!required && taken >= RESERVED_MAX)
		return;
	assert(round->preempting_count < RESERVED_MAX);
	round->preempting[round->preempting_count++] = (struct round_preempting){
		.line = line, .worker = worker, .priority = priority, .tasks = 1, .required = required
	};
}

void
preempting_add_stopping(struct round *round, const struct round_line *line, const struct place_worker *worker,
    int64_t slots)
{
	const struct round_preempting *request = preempting_find(round, worker);

	if (request && request->line == line)
		round->preempting[request - round->preempting].stopping_slots += slots;
}

int64_t
preempting_reduce_kept_slots(const struct round *round, const struct round_line *line,
    const struct place_worker *worker, int64_t slots)
{
	const struct round_preempting *request = preempting_find(round, worker);

	if (!request || request->line != line || request->stopping_slots <= 0)
		return slots;
	return MIN(slots, MAX(request->tasks * slots - request->stopping_slots, 0));
}

void
preempting_clear(struct round *round)
{
	round->preempting_count = 0;
	round->preempting_outdated = false;
}

const struct round_preempting *
preempting_find(const struct round *round, const struct place_worker *worker)
{
	for (int i = 0; i < round->preempting_count; i++)
		if (round->preempting[i].worker == worker)
			return &round->preempting[i];
	return NULL;
}

void
preempting_note_assigned(struct round *round, const struct round_line *line, int priority, struct place_worker *worker)
{
	for (int i = 0; i < round->preempting_count; i++) {
		struct round_preempting *request = &round->preempting[i];

		if (request->line != line || request->priority != priority)
			continue;
		round->preempting_outdated |= request->required;
		if (request->worker != worker || !request->tasks)
			continue;
		request->tasks--;
		/* The remaining room may have been freed for another line, so this one must not take it either. */
		if (!request->tasks && request->required && worker->reserved_for == &line->class->place)
			worker->reserved_for = NULL;
	}
}
