/* SPDX-License-Identifier: Apache-2.0 */
/*
 * history.c: explicit-state model of "The history of results" in PROTOCOL.md, with the invariants A1 and A2. It has
 * one segment with two tasks that end on the same day, a leader, and one or two instances of the store.
 *
 * A transaction, a read and a put are one step each, and what was read is used any number of steps later. The model
 * relies on what protocol.c shows: a deposed leader writes nothing. It has no labels, and no file expires.
 */
#include <string.h>

#include "model.h"

#define TASKS 2
#define STORES_MAX 2
#define FILES_MAX 6 /* there are only four different lines, so more files mean that A2 has been violated */

/* The rules that the model can leave out. "exhaust" shows for each what goes wrong without it. */
#define PROTECTIONS(X) \
	X(done_first, "Store: the mzxid of done is read before the results") \
	X(shared_names, "Store: all instances choose the first free name") \
	X(reread_after_race, "Store: a name that exists means that the files are read again") \
	X(compare_hashes, "Store: a result counts as stored only if a line has its hash") \
	X(abandon_pass, "Store: a pass publishes nothing after a reconnection") \
	X(await_mark, "Leader: a removal waits for the mark") \
	X(request_pass, "Leader: a waiting removal asks for a pass") \
	X(measured_only, "Leader: a sweep spares the results that are newer than its measurement") \
	X(note_first, "Leader: a gap is noted before its results are removed") \
	X(drop_mark, "Import: the mark of the old ensemble is invalid")

#define FAULTS(X) \
	X(FAULT_CRASH, "crash", "crashes of a store, whose put may still take effect later") \
	X(FAULT_FAILOVER, "failover", "changes of the leader") \
	X(FAULT_SHORTAGE, "shortage", "times that the leader stops waiting for the store") \
	X(FAULT_RESTORE, "restore", "restores of ZooKeeper; at most 1") \
	X(FAULT_IMPORT, "import", "imports into a new ensemble")

enum fault {
#define X(constant, name, text) constant,
	FAULTS(X)
#undef X
	FAULT_KINDS
};

static struct {
#define X(name, text) bool name;
	PROTECTIONS(X)
#undef X
	int stores;
	int budget[FAULT_KINDS];
} setup = {
#define X(name, text) .name = true,
	PROTECTIONS(X)
#undef X
	    .stores = STORES_MAX
};

const struct protection model_protections[] = {
#define X(name, text) { #name, &setup.name, text },
	PROTECTIONS(X)
#undef X
	    { 0 }
};

const struct number model_numbers[] = { { "stores", &setup.stores, "instances of the store" },
#define X(constant, name, text) { name, &setup.budget[constant], text },
	FAULTS(X)
#undef X
	    { 0 } };

/* What a restore puts back. A set of lines has one bit for each task, and another for its result after a restore. */
struct tree {
	uint8_t zxid;
	uint8_t has_ended[TASKS];
	uint8_t result_zxid[TASKS]; /* 0 = there is no result */
	uint8_t result_line[TASKS];
	uint8_t done, mark;
	uint8_t noted; /* the lines that the note of the gaps covers */
};

struct store {
	enum {
		STORE_IDLE,
		STORE_READS_RESULTS,
		STORE_READS_FILES,
		STORE_PUTS,
		STORE_PUBLISHES,
	} __attribute__((packed)) step;
	uint8_t done, mark; /* as read at the start of the pass */
	uint8_t wanted;     /* lines */
	uint8_t number;     /* of the new file */
};

struct leader {
	uint8_t mark;     /* as last read */
	uint8_t measured; /* the zxid of the newest result that it has listed */
	uint8_t is_sweeping;
	uint8_t unnoted; /* without note_first: lines that it has yet to note */
};

struct state {
	struct tree tree, backup;
	uint8_t has_backup;
	uint8_t files[FILES_MAX]; /* the lines of each; 0 = the name is free */
	struct store stores[STORES_MAX];
	uint8_t late_lines, late_number; /* the put of a store that has crashed */
	struct leader leader;
	uint8_t removed; /* the lines of the results that have been removed from this tree */
	uint8_t removed_at_backup;
	uint8_t used[FAULT_KINDS];
};

_Static_assert(sizeof(struct state) <= PACKED_MAX, "a state must fit");

static bool
spend(struct state *next, enum fault fault)
{
	return next->used[fault]++ < setup.budget[fault];
}

/* Returns the lines of the results up to a zxid. */
static uint8_t
results_up_to(const struct tree *tree, int zxid)
{
	uint8_t lines = 0;

	for (int task = 0; task < TASKS; task++)
		if (tree->result_zxid[task] && tree->result_zxid[task] <= zxid)
			lines |= tree->result_line[task];
	return lines;
}

static uint8_t
newest_result(const struct tree *tree)
{
	return tree->result_zxid[0] > tree->result_zxid[1] ? tree->result_zxid[0] : tree->result_zxid[1];
}

static uint8_t
stored_lines(const struct state *state)
{
	uint8_t lines = 0;

	for (int i = 0; i < FILES_MAX; i++)
		lines |= state->files[i];
	return lines;
}

/* Returns false if the name is taken. */
static bool
put_file(struct state *next, int number, uint8_t lines)
{
	if (next->files[number])
		return false;
	next->files[number] = lines;
	return true;
}

/* ---- the stores ---- */

static void
read_files(struct state *next, int index)
{
	struct store *store = &next->stores[index];
	uint8_t stored = stored_lines(next);

	if (!setup.compare_hashes)
		stored |= (uint8_t)(stored << TASKS);
	store->wanted &= (uint8_t)~stored;
	store->step = store->wanted ? STORE_PUTS : STORE_PUBLISHES;
	store->number = setup.shared_names || !store->wanted ? 0 : (uint8_t)(index * FILES_MAX / STORES_MAX);
	while (store->wanted && store->number < FILES_MAX - 1 && next->files[store->number])
		store->number++;
}

static void
store_step(const struct state *state, int index, struct steps *steps)
{
	static const char *const actions[] = { "begins a pass", "reads the results", "reads the files", "puts a file",
		"publishes its mark" };
	struct state next = *state;
	struct store *store = &next.stores[index];
	struct tree *tree = &next.tree;

	switch (store->step) {
	case STORE_IDLE:
		if (tree->done == tree->mark)
			return;
		*store = (struct store){ .step = STORE_READS_RESULTS, .done = tree->done, .mark = tree->mark };
		break;
	case STORE_READS_RESULTS:
		store->wanted = newest_result(tree) > store->mark ? results_up_to(tree, tree->zxid) : 0;
		store->step = STORE_READS_FILES;
		break;
	case STORE_READS_FILES:
		read_files(&next, index);
		break;
	case STORE_PUTS:
		if (put_file(&next, store->number, store->wanted) || !setup.reread_after_race)
			*store = (struct store){ .step = STORE_PUBLISHES, .done = store->done };
		else
			*store =
			    (struct store){ .step = STORE_READS_FILES, .done = store->done, .wanted = store->wanted };
		break;
	case STORE_PUBLISHES:
		if (!setup.done_first)
			store->done = tree->done;
		if (store->done > tree->mark)
			tree->mark = store->done;
		*store = (struct store){ .step = STORE_IDLE };
		break;
	}
	steps_take(steps, &next, false, "store %d %s", index, actions[state->stores[index].step]);
}

static void
crash_store(const struct state *state, int index, struct steps *steps)
{
	const struct store *store = &state->stores[index];
	struct state next = *state;

	if (store->step == STORE_IDLE || state->late_lines || !spend(&next, FAULT_CRASH))
		return;
	if (store->step == STORE_PUTS) {
		next.late_lines = store->wanted;
		next.late_number = store->number;
	}
	next.stores[index] = (struct store){ .step = STORE_IDLE };
	steps_take(steps, &next, true, "store %d crashes", index);
}

/* ---- the leader ---- */

static void
sweep(const struct state *state, struct steps *steps)
{
	struct state next = *state;
	const uint8_t lines = results_up_to(&next.tree, setup.measured_only ? next.leader.measured : next.tree.zxid);

	for (int task = 0; task < TASKS; task++)
		if (next.tree.result_line[task] & lines)
			next.tree.result_zxid[task] = next.tree.result_line[task] = 0;
	next.removed |= lines;
	next.leader = (struct leader){ .mark = next.leader.mark, .unnoted = next.leader.unnoted };
	steps_take(steps, &next, false, "the leader sweeps");
}

static void
choose_removal(const struct state *state, struct steps *steps)
{
	struct state next = *state;
	const uint8_t lines = results_up_to(&state->tree, state->leader.measured);

	next.leader.is_sweeping = true;
	if (state->leader.measured <= state->leader.mark || !setup.await_mark) {
		steps_take(steps, &next, false, "the leader begins a removal");
	} else if (spend(&next, FAULT_SHORTAGE)) {
		*(setup.note_first ? &next.tree.noted : &next.leader.unnoted) |= lines;
		steps_take(steps, &next, true, "the leader begins a removal without the store");
	}
}

static void
leader_step(const struct state *state, struct steps *steps)
{
	struct state next = *state;

	if (state->leader.is_sweeping) {
		sweep(state, steps);
		return;
	}
	next.tree.noted |= next.leader.unnoted;
	next.leader = (struct leader){ .mark = state->tree.mark, .measured = state->leader.measured };
	steps_take(steps, &next, false, "the leader reads the mark");

	next = *state;
	next.leader.measured = newest_result(&state->tree);
	steps_take(steps, &next, false, "the leader measures the segment");

	next = *state;
	next.tree.done = ++next.tree.zxid;
	if (setup.request_pass && state->leader.measured > state->tree.done)
		steps_take(steps, &next, false, "the leader asks for a pass");
	if (state->leader.measured)
		choose_removal(state, steps);
}

/* ---- the ensemble ---- */

static void
end_task(const struct state *state, int task, struct steps *steps)
{
	struct state next = *state;
	const bool runs_again = state->used[FAULT_RESTORE] > 0 && !state->has_backup;

	if (state->tree.has_ended[task])
		return;
	next.tree.has_ended[task] = true;
	next.tree.result_zxid[task] = ++next.tree.zxid;
	next.tree.result_line[task] = (uint8_t)(1 << (task + (runs_again ? TASKS : 0)));
	steps_take(steps, &next, false, "task %d ends", task);
}

static void
back_up_or_restore(const struct state *state, struct steps *steps)
{
	struct state next = *state;

	if (!state->has_backup) {
		next.backup = state->tree;
		next.removed_at_backup = state->removed;
		next.has_backup = true;
		if (spend(&next, FAULT_RESTORE))
			steps_take(steps, &next, true, "ZooKeeper is backed up");
		return;
	}
	next.tree = state->backup;
	next.removed = state->removed_at_backup;
	next.backup = (struct tree){ 0 };
	next.has_backup = next.removed_at_backup = 0;
	next.leader = (struct leader){ 0 };
	if (setup.abandon_pass)
		memset(next.stores, 0, sizeof next.stores);
	steps_take(steps, &next, true, "ZooKeeper is restored");
}

/* The new ensemble creates done with zxid 1, and the results with zxid 2. All daemons start anew. */
static void
import_tree(const struct state *state, struct steps *steps)
{
	struct state next = *state;

	if (!spend(&next, FAULT_IMPORT))
		return;
	next.tree.done = 1;
	next.tree.zxid = 2;
	for (int task = 0; task < TASKS; task++)
		if (next.tree.result_zxid[task])
			next.tree.result_zxid[task] = next.tree.zxid;
	if (setup.drop_mark)
		next.tree.mark = 0;
	next.leader = (struct leader){ 0 };
	memset(next.stores, 0, sizeof next.stores);
	steps_take(steps, &next, true, "the tree is imported");
}

void
model_steps(const struct state *state, struct steps *steps)
{
	struct state next = *state;

	for (int task = 0; task < TASKS; task++)
		end_task(state, task, steps);
	for (int index = 0; index < setup.stores; index++) {
		store_step(state, index, steps);
		crash_store(state, index, steps);
	}
	if (state->late_lines) {
		put_file(&next, state->late_number, state->late_lines);
		next.late_lines = next.late_number = 0;
		steps_take(steps, &next, true, "the put of the crashed store takes effect");
	}
	leader_step(state, steps);

	next = *state;
	next.leader = (struct leader){ 0 };
	if (spend(&next, FAULT_FAILOVER))
		steps_take(steps, &next, true, "another leader takes over");
	back_up_or_restore(state, steps);
	import_tree(state, steps);
}

/* ---- for the checker ---- */

const char *
invariant_violation(const struct state *state)
{
	uint8_t stored = 0;

	for (int i = 0; i < FILES_MAX; i++) {
		if (stored & state->files[i])
			return "A2: a line is in two files";
		stored |= state->files[i];
	}
	if (state->removed & ~stored & ~state->tree.noted)
		return "A1: a result is removed without a record or a note";
	return NULL;
}

bool
invariant_drained(const struct state *state)
{
	return state->tree.has_ended[0] && state->tree.has_ended[1] && newest_result(&state->tree) == 0;
}

size_t
model_open(bool symmetry)
{
	(void)symmetry;
	if (setup.stores < 1 || setup.stores > STORES_MAX || setup.budget[FAULT_RESTORE] > 1)
		return 0;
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
