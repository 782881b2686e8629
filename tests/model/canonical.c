/* SPDX-License-Identifier: Apache-2.0 */
/* Computes the canonical form of a state; see canonical.h. */
#include "canonical.h"

#include <string.h>

#include "tree.h"

static void
swap(void *a, void *b, size_t size)
{
	uint8_t *x = a, *y = b;

	for (size_t i = 0; i < size; i++) {
		uint8_t byte = x[i];

		x[i] = y[i];
		y[i] = byte;
	}
}

/* The same incarnation of the other worker. */
static void
swap_claim(struct claim *claim)
{
	int assignment = claim_assignment(*claim);

	if (assignment >= 0)
		*claim = claim_of((assignment + setup.incarnations) % setup_assignments(), claim->n);
}

/* The other worker is to have it. */
static void
swap_to(uint8_t *move)
{
	if (*move & MOVE_TO && (*move & MOVE_TO) != TO_ANY)
		*move ^= MOVE_TO;
}

static void
swap_workers(struct state *state)
{
	swap(&state->assignment[0], &state->assignment[setup.incarnations],
	    sizeof state->assignment[0] * (size_t)setup.incarnations);
	swap(&state->highest_claim[0], &state->highest_claim[setup.incarnations], (size_t)setup.incarnations);
	swap(&state->missing[0], &state->missing[setup.incarnations], (size_t)setup.incarnations);
	swap(&state->loss_version[0], &state->loss_version[setup.incarnations], (size_t)setup.incarnations);
	swap(&state->worker[0], &state->worker[1], 1);
	swap(&state->incarnation[0], &state->incarnation[1], 1);
	swap(&state->process[0], &state->process[1], 1);
	swap(state->attempt[0], state->attempt[1], sizeof state->attempt[0]);
	swap(state->held[0], state->held[1], sizeof state->held[0]);
	for (int task = 0; task < setup.tasks; task++) {
		swap_claim(&state->task[task].claim);
		swap_claim(&state->memory[task].claim);
		swap_to(&state->task[task].move);
		swap_to(&state->memory[task].to);
		for (int worker = 0; worker < WORKERS; worker++)
			swap_claim(&state->held[worker][task]);
	}
	for (int r = 0; r < REQUESTS_MAX; r++)
		swap_to(&state->request[r].to);
	if (state->phase == PHASE_CLAIMS_0 || state->phase == PHASE_CLAIMS_1)
		state->phase = PHASE_CLAIMS_0 + PHASE_CLAIMS_1 - state->phase;
	if (state->unknown_revoke)
		state->unknown_revoke =
		    (uint8_t)((state->unknown_revoke - 1 + setup.incarnations) % setup_assignments() + 1);
	for (int i = 0; i < PENDING_MAX; i++)
		swap_claim(&state->pending[i].claim);
	swap_claim(&state->late_claim);
}

static void
merge_symmetric(struct state *state)
{
	struct state other;

	if (state->leader == 2 || (!state->leader && state->candidate[0] > state->candidate[1])) {
		swap(&state->candidate[0], &state->candidate[1], 1);
		if (state->leader)
			state->leader = (uint8_t)(3 - state->leader);
	}
	other = *state;
	swap_workers(&other);
	if (memcmp(&other, state, sizeof other) < 0)
		*state = other;
}

/* Versions are only compared with loss versions. */
static uint8_t
freshness(uint8_t version_plus_1, const struct assignment *assignment)
{
	return !version_plus_1 ? 0 : version_plus_1 == assignment->version + 1 ? 3 : 1;
}

static void
merge_task(struct state *state, int index)
{
	struct task *task = &state->task[index];
	struct memory *memory = &state->memory[index];

	if (index != setup.at_most_once)
		task->starts = 0;
	if (!setup.runs || task->place != PLACE_TASKS)
		task->run = task->runs = task->ran = 0;
	if (!task->delayed)
		memory->record &= (uint8_t)~RECORD_DELAYS;
	if (memory->status == STATUS_ENDED && task->place != PLACE_TASKS)
		memory->status = STATUS_UNLISTED;
	if (memory->status != STATUS_WAITING && memory->status != STATUS_CLAIMED)
		memory->name = 0;
}

void
canonical(struct state *state)
{
	for (int task = 0; task < setup.tasks; task++)
		merge_task(state, task);
	for (int index = 0; index < setup_assignments(); index++) {
		struct assignment *assignment = &state->assignment[index];

		if (!assignment->version)
			continue;
		state->loss_version[index] = freshness(state->loss_version[index], assignment);
		state->missing[index] = freshness(state->missing[index], assignment);
		assignment->version = 2;
	}
	for (int submitter = 0; submitter < SUBMITTERS; submitter++) {
		struct flight *flight = &state->flight[submitter];

		if (flight->task && state->segment[flight->segment] != SEGMENT_OPEN && setup.check_segment)
			memset(flight, 0, sizeof *flight); /* it will be refused, now and for ever */
	}
	if (setup.symmetry)
		merge_symmetric(state);
}
