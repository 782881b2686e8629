/* SPDX-License-Identifier: Apache-2.0 */
/*
 * inventory.c: explicit-state model of "The comparison" in PROTOCOL.md, with the invariant A3. It has the files of one
 * day, two passes and two comparisons at a time, and an expiry. Nothing is ever lost, so every report is false.
 *
 * A put succeeds even if the file exists, as on an S3 server that ignores If-None-Match. Each activity can crash.
 */
#include <string.h>
#include <sys/param.h>

#include "model.h"

#define STORES 2
#define FILES_MAX 2
#define COMPARISONS_MAX 2

/* The rules that the model can leave out. "exhaust" shows for each what goes wrong without it. */
#define PROTECTIONS(X) \
	X(raise_only, "Pass: raises the published number instead of adding to it") \
	X(inventory_first, "Comparison: uses the inventory from before its listing") \
	X(check_number, "Comparison: starts over after another comparison") \
	X(check_expiry, "Comparison: starts over after an expiry")

static struct {
#define X(name, text) bool name;
	PROTECTIONS(X)
#undef X
} setup = {
#define X(name, text) .name = true,
	PROTECTIONS(X)
#undef X
};

const struct protection model_protections[] = {
#define X(name, text) { #name, &setup.name, text },
	PROTECTIONS(X)
#undef X
	    { 0 }
};

const struct number model_numbers[] = { { 0 } };

struct tree {
	uint8_t inventory, number;
	uint8_t has_expired; /* history_since is beyond the day */
};

struct backend {
	uint8_t files, number;
};

/* A pass or a comparison. Each reads the tree, lists the backend, and then writes twice. */
struct activity {
	enum {
		READS,
		LISTS,
		WRITES_FIRST,
		WRITES_SECOND
	} __attribute__((packed)) step;
	struct tree read;
	struct backend listed;
};

struct state {
	struct tree tree;
	struct backend backend;
	struct activity passes[STORES], comparisons[STORES];
	uint8_t has_report;
};

static void
pass_step(struct state *state, struct activity *pass)
{
	switch (pass->step++) {
	case READS:
		pass->read.inventory = state->tree.inventory;
		return;
	case LISTS:
		pass->listed.files = state->backend.files;
		if (pass->listed.files == FILES_MAX)
			break;
		return;
	case WRITES_FIRST:
		state->backend.files = MAX(state->backend.files, pass->listed.files + 1);
		return;
	case WRITES_SECOND:
		if (state->tree.has_expired)
			break;
		if (setup.raise_only)
			state->tree.inventory = MAX(state->tree.inventory, pass->read.inventory + 1);
		else
			state->tree.inventory++;
	}
	*pass = (struct activity){ 0 };
}

/* Returns false if the comparison has to start over. */
static bool
publish_outcome(struct state *state, const struct activity *comparison)
{
	const struct tree *read = &comparison->read;
	struct tree *tree = &state->tree;
	const int expected = setup.inventory_first ? read->inventory : tree->inventory;

	if (read->number == COMPARISONS_MAX || (setup.check_number && tree->number != read->number) ||
	    (setup.check_expiry && tree->has_expired != read->has_expired))
		return false;
	state->has_report |= comparison->listed.files < expected || comparison->listed.number > read->number;
	if (!tree->has_expired)
		tree->inventory = MAX(tree->inventory, comparison->listed.files);
	tree->number = read->number + 1;
	return true;
}

static void
comparison_step(struct state *state, struct activity *comparison)
{
	switch (comparison->step++) {
	case READS:
		comparison->read = state->tree;
		return;
	case LISTS:
		comparison->listed = state->backend;
		return;
	case WRITES_FIRST:
		if (!publish_outcome(state, comparison))
			break;
		*comparison = (struct activity){ .step = WRITES_SECOND, .read.number = state->tree.number };
		return;
	case WRITES_SECOND:
		state->backend.number = MAX(state->backend.number, comparison->read.number);
	}
	*comparison = (struct activity){ 0 };
}

void
model_steps(const struct state *state, struct steps *steps)
{
	struct state next;

	for (int i = 0; i < STORES; i++) {
		next = *state;
		pass_step(&next, &next.passes[i]);
		steps_take(steps, &next, false, "store %d takes step %d of a pass", i, state->passes[i].step + 1);
		next = *state;
		comparison_step(&next, &next.comparisons[i]);
		steps_take(steps, &next, false, "store %d takes step %d of a comparison", i,
		    state->comparisons[i].step + 1);
		next = *state;
		next.passes[i] = next.comparisons[i] = (struct activity){ 0 };
		steps_take(steps, &next, true, "store %d crashes", i);
	}
	next = *state;
	if (state->tree.has_expired)
		next.backend.files = 0;
	else
		next.tree = (struct tree){ .number = state->tree.number, .has_expired = true };
	steps_take(steps, &next, true, "the expiry %s", state->tree.has_expired ? "deletes the files" : "is published");
}

/* ---- for the checker ---- */

const char *
invariant_violation(const struct state *state)
{
	return state->has_report ? "A3: a loss is reported although nothing is lost" : NULL;
}

bool
invariant_drained(const struct state *state)
{
	return state->tree.number == COMPARISONS_MAX;
}

size_t
model_open(bool symmetry)
{
	(void)symmetry;
	return sizeof(struct state);
}

void
model_pack(const struct state *state, uint8_t packed[PACKED_MAX])
{
	memcpy(packed, state, sizeof *state);
}

void
model_pack_initial(uint8_t packed[PACKED_MAX])
{
	model_pack(&(struct state){ 0 }, packed);
}

const struct state *
model_unpack(const uint8_t *packed)
{
	static struct state state;

	memcpy(&state, packed, sizeof state);
	return &state;
}
