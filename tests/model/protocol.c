/* SPDX-License-Identifier: Apache-2.0 */
/*
 * protocol.c: explicit-state model of the protocol of zkq-znodes(7): every state of a small world is visited. It shares
 * no code with the core: it says again, in the shortest words, what everybody may do; "exhaust" runs it, and RESULTS.md
 * holds what came of it. Whoever changes the protocol changes it here, too, each rule with the words that it has there.
 *
 *   tree.c         ZooKeeper: one totally ordered tree. A multi is one step of the model.
 *   submitters.c   two clients, and the people who ask for things; inbox.c: a task through the simple door
 *   dispatchers.c  two candidates; taking over. Then the leader's work: segments.c, folders.c, assign.c, requests.c
 *   workers.c      two workers with sessions, processes, incarnations and leases
 *   invariant.c    what must hold, and where everything must be able to go
 *   search.c       breadth first over all states; then back, for states from which not all can drain. store.c keeps
 *                  them, canonical.c says which are the same
 *   setup.c        faults, sizes, and the protections that can be taken away
 *
 * Jobs have a model of their own, jobs.c.
 *
 * Time is only an order: kill_by comes before lost_after is over (core/model/lease.h), a session ends some time after
 * its process, retention comes at any time. Stale reads: a read is a step, and what it saw is used any number of steps
 * later; so a read from a lagging follower is one made earlier, as long as one session's reads and writes are in order,
 * as ZooKeeper promises.
 *
 * Not in it, and shown elsewhere (tests/sim, tests/integration): the arithmetic of leases; who waits twice the session
 * time-out because it may not close a segment; suspects and the crash limit; how many retries a task has; draining;
 * orders other than kill; idempotency keys; batches of more than one worker's tasks; proof that a predecessor is dead;
 * reports whose list of 256 returned numbers is too short; whether there is room for a task that is to run elsewhere; a
 * queue that is deleted by force, whose claims are killed as cancelled ones are.
 *
 * Rules of the protocol that the model has, but cannot find missing:
 *   - a number that a worker never saw, below one that it sees, counts as returned. The leader that gave it asks for
 *     the outcome of its assign before it gives the next, so it never learns of the number in this way first;
 *   - a new leader reads claims before segments, and a folder's listing before its report: since every assign checks
 *     its task and leaders never give the same number, another order does no harm;
 *   - the report is the data of the folder, and outlives the session: without it the leader would list segments
 *     instead;
 *   - after BADVERSION the tail is read again: since closing and opening are one multi, counting up would find it, too.
 * The core also lists a closed segment again that it cannot delete because something is left in it. The model does
 * without: here a leader that forgets a waiting task is found as a state from which not all can drain.
 */
#include "canonical.h"
#include "steps.h"
#include "tree.h"

_Static_assert((sizeof(struct state) + 1) / 2 <= PACKED_MAX, "a state must fit");

/* Which bytes of a state this setup uses: two of them make a packed one. */
static uint16_t used[sizeof(struct state)];
static int used_count;
static size_t packed_size;

static void
use(size_t offset, size_t size)
{
	for (size_t i = 0; i < size; i++)
		used[used_count++] = (uint16_t)(offset + i);
}

#define USE(member) use(offsetof(struct state, member), sizeof((struct state *)0)->member)
#define USE_SOME(member, n) use(offsetof(struct state, member), sizeof((struct state *)0)->member[0] * (size_t)(n))

static void
choose_used(void)
{
	used_count = 0;
	USE_SOME(segment, setup.segments);
	USE_SOME(creates, setup.segments);
	USE_SOME(results, setup.segments);
	USE_SOME(task, setup.tasks);
	USE_SOME(folder, setup_folders());
	USE_SOME(request, setup_requests());
	USE(candidate);
	USE(newest);
	USE(term);
	USE(queue);
	USE(inbox);
	USE(inbox_read);
	USE(leader);
	USE(phase);
	USE_SOME(memory, setup.tasks);
	USE_SOME(reading, setup.segments);
	USE_SOME(given, setup_folders());
	USE_SOME(missing, setup_folders());
	USE_SOME(sight, setup_folders());
	USE(worker);
	USE(unsettled);
	USE(assign);
	USE(assign_task);
	USE(assign_claim);
	USE(late);
	USE(late_task);
	USE(late_claim);
	USE(life);
	USE(process);
	for (int worker = 0; worker < WORKERS; worker++) {
		USE_SOME(attempt[worker], setup.tasks);
		USE_SOME(held[worker], setup.tasks);
	}
	USE(step);
	USE(tail);
	USE(submitted);
	USE(flight);
	USE(reads_letter);
	USE(budget);
	if (used_count % 2)
		used[used_count] = used[used_count - 1]; /* packed twice */
	packed_size = (size_t)(used_count + 1) / 2;
}

size_t
model_open(bool symmetry)
{
	if (!setup_fits())
		return 0;
	setup.symmetry = symmetry;
	choose_used();
	return packed_size;
}

void
model_pack(const struct state *state, uint8_t packed[PACKED_MAX])
{
	struct state same = *state;
	const uint8_t *bytes = (const uint8_t *)&same;

	canonical(&same);
	for (size_t i = 0; i < packed_size; i++)
		packed[i] = (uint8_t)(bytes[used[2 * i]] | bytes[used[2 * i + 1]] << 4);
}

const struct state *
model_unpack(const uint8_t *packed)
{
	static struct state state; /* the bytes that are not used stay zero */
	uint8_t *bytes = (uint8_t *)&state;

	for (size_t i = 0; i < packed_size; i++) {
		bytes[used[2 * i]] = packed[i] & 15;
		bytes[used[2 * i + 1]] = packed[i] >> 4;
	}
	return &state;
}

void
model_pack_initial(uint8_t packed[PACKED_MAX])
{
	struct state state;

	tree_init(&state);
	model_pack(&state, packed);
}

void
model_steps(const struct state *state, struct steps *steps)
{
	submitters_step(state, steps);
	dispatchers_step(state, steps);
	workers_step(state, steps);
}
