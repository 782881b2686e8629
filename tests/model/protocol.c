/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An explicit-state model of the protocol in PROTOCOL.md, which visits every state of a small cluster. The model
 * shares no code with the core; it restates briefly what each process may do. The script "exhaust" runs it, and
 * README.md describes the method. Any change to the protocol must be made here too, using the manual's terms for each
 * rule.
 *
 *   tree.c         ZooKeeper as one totally ordered tree; a transaction is one step of the model
 *   submitters.c   two clients, and users who make requests; inbox.c has a task submitted through the inbox
 *   dispatchers.c  two candidates and the takeover; the leader's work is in segments.c, incarnations.c, assign.c
 *                  and requests.c
 *   workers.c      two workers with sessions, processes, incarnations and leases
 *   invariant.c    the invariants, and the goal that must stay reachable
 *   search.c       a breadth-first search of all states, then a backward search for states that cannot drain;
 *                  store.c stores the states, and canonical.c identifies equivalent ones
 *   setup.c        faults, sizes, and the protections that can be removed
 *
 * Jobs have a separate model, jobs.c.
 *
 * Time is modelled only as an order: kill_by comes before the end of lost_after (core/model/lease.h), a session ends
 * some time after its process, and retention can run at any time. A read is one step, and its result is used any number
 * of steps later. A read from a lagging follower is therefore equivalent to an earlier read, given ZooKeeper's
 * guarantee that the reads and writes of a session are ordered.
 *
 * The following are not modelled, and are tested in tests/sim and tests/integration: lease arithmetic; a client that
 * may not close a segment and waits for twice the session timeout instead; suspects and the crash limit; retry counts;
 * draining; orders other than kill; idempotency keys; batches with the tasks of more than one worker; the proof that a
 * predecessor is dead; reports that overflow their list of 256 returned numbers; free capacity on the target of a move;
 * and the forced deletion of a queue, whose claims are killed like cancelled ones.
 *
 * The model includes these rules of the protocol, but cannot detect their removal:
 *   - A new leader reads claims before segments, and a worker's claims before its report. Another order is harmless,
 *     because every assignment checks its task and leaders never reuse a number.
 *   - The report is the data of the worker's znode, and outlives the session. Without it, the leader would list the
 *     segments instead.
 *   - After BADVERSION the tail is read again. Counting upwards would also find it, because one transaction closes a
 *     segment and opens the next.
 *
 * The core also lists a closed segment again if it cannot be deleted because it is not empty. The model omits this, so
 * a leader that forgets a waiting task shows up as a state that cannot drain.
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
	USE_SOME(assignment, setup_assignments());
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
	USE_SOME(highest_claim, setup_assignments());
	USE_SOME(missing, setup_assignments());
	USE_SOME(loss_version, setup_assignments());
	USE(worker);
	USE(unknown_revoke);
	USE_SOME(pending, setup.pending);
	USE(late);
	USE(late_task);
	USE(late_claim);
	USE(incarnation);
	USE(process);
	for (int worker = 0; worker < WORKERS; worker++) {
		USE_SOME(attempt[worker], setup.tasks);
		USE_SOME(held[worker], setup.tasks);
	}
	USE(step);
	USE(tail);
	USE(submitted);
	USE(flight);
	USE(reads_failure);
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
