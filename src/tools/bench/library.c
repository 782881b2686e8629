/* SPDX-License-Identifier: Apache-2.0 */
/*
 * library.c: the method cluster.bench, which measures the ensemble's write speed in three phases: sequential creates,
 * concurrent creates, and large transactions. Each phase ends at a count limit or a time limit.
 *
 * All test znodes are ephemeral children of ROOT-bench, and the first one serves as a lock. If the process dies, the
 * servers delete them with its session. The next run then finds at most the empty parent znode, and deletes it.
 */
#include "config.h"

#include <stdlib.h>

#include "lib/api/method.h"
#include "lib/handle/loop.h"

#define BYTES 300           /* data in each znode, typical of a small task */
#define SEQUENTIAL_MAX 1000 /* count limit of the sequential phase */
#define SEQUENTIAL_MS 1000  /* time limit of the sequential phase */
#define CREATES 20000       /* count limit of the concurrent phase */
#define CREATES_FLIGHT 900  /* a server processes at most 1,000 outstanding requests from all clients */
#define MULTIS 2000
#define MULTI_PAIRS 50  /* create and delete pairs in a transaction: 100 operations */
#define MULTIS_FLIGHT 6 /* more would only wait in the queue of the ZooKeeper leader */
#define PHASE_MS 2000   /* time limit of each of the other two phases */
/*
 * Limit on the test znodes that exist at once. When a session ends, one transaction lists all its ephemeral znodes, and
 * a transaction above 1 MB (jute.maxbuffer) prevents the servers from starting (ZOOKEEPER-4306).
 */
#define ROUND 2000
#define QUIET 20 /* above this many foreign transactions per second, the ensemble counts as busy */
#define TRIES 10
/* ZooKeeper requests and operations per task under load, from submission to result, as measured by tests/bench/run. */
#define REQUESTS_BATCH 0.1 /* submitted in batches of 100 */
#define REQUESTS_SINGLE 2.5
#define OPERATIONS 5

struct bench {
	struct zkq_call *call;
	char *parent, *lock;
	char *paths[ROUND];
	int64_t count;         /* znodes created */
	struct raw_reply last; /* the last reply; only rc and stat are set */
	double last_ms;        /* when that reply arrived */
	int error;             /* a ZKQ_E* code, which ends the measurement */
	/* Results. Rates are per second, and others is the rate of transactions by other clients. */
	double write_ms, write_p99_ms, others, creates, operations;
};

static const char payload[BYTES];

static void
on_reply(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply, bool repeated)
{
	struct bench *bench = context;

	bench->last = (struct raw_reply){ .rc = reply->rc, .stat = reply->stat };
	bench->last_ms = loop_precise_ms();
	if (repeated && bench->error == ZKQ_OK)
		bench->error = call_fail(bench->call, ZKQ_EUNREACHABLE,
		    "the connection to ZooKeeper was lost during the measurement; try again");
	else if (arg && reply->rc != RC_OK && bench->error == ZKQ_OK)
		bench->error = error_of_rc(reply->rc);
	bench->count += reply->rc == RC_OK ? (int64_t)arg : 0;
	call_wake(bench->call);
}

/* Sends a transaction that creates the given number of test znodes. If that is not 0, a failure ends the run. */
static void
bench_send(struct bench *bench, struct raw_op *ops, int count, int creates)
{
	const struct raw_request request = { .kind = REQ_MULTI, .ops = ops, .op_count = count };

	call_send(bench->call, &request, on_reply, bench, (uint64_t)creates);
}

/*
 * Waits until at most max_outstanding requests remain, and returns false on an error. Unlike call_drain(), it keeps
 * waiting after a cancellation, which must end the measurement but not the cleanup.
 */
static bool
wait_for(struct bench *bench, int max_outstanding)
{
	struct zkq_call *call = bench->call;
	int error = ZKQ_OK;

	while (error == ZKQ_OK && (call->cancelled || call->outstanding > max_outstanding)) {
		if (call->cancelled && bench->error == ZKQ_OK)
			bench->error = ZKQ_ECANCELLED;
		call->cancelled = false;
		if (call->outstanding > max_outstanding)
			error = call_wait(call, NEVER);
	}
	if (error != ZKQ_OK)
		bench->error = error;
	return error == ZKQ_OK;
}

static struct raw_op
bench_create(const char *path)
{
	return (struct raw_op){ .kind = OP_CREATE,
		.path = path,
		.data = payload,
		.len = BYTES,
		.flags = CREATE_EPHEMERAL,
		.acl = NODE_FOREIGN };
}

static struct raw_op
bench_delete(const char *path)
{
	return (struct raw_op){ .kind = OP_DELETE, .path = path, .version = ANY_VERSION };
}

/* ---- parent znode and lock ---- */

/* Creates the lock, and the parent znode unless an earlier run has left it. Returns true if the lock was acquired. */
static bool
bench_begin(struct bench *bench)
{
	struct raw_op ops[] = { { .kind = OP_CREATE, .path = bench->parent, .acl = NODE_FOREIGN },
		bench_create(bench->lock) };
	enum rc rc = RC_NODEEXISTS;
	bool left = false;

	/* Alternate between both cases, because another run may create or delete the parent meanwhile. */
	for (int i = 0; i < TRIES && (left ? rc == RC_NONODE : rc == RC_NODEEXISTS); i++) {
		left = i % 2;
		bench_send(bench, ops + left, 2 - left, 0);
		if (!wait_for(bench, 0))
			return false;
		rc = bench->last.rc;
	}
	if (bench->error != ZKQ_OK || rc == RC_OK)
		return rc == RC_OK;
	if (rc == RC_NODEEXISTS) {
		put_string(bench->call->error, "code", "Contested");
		bench->error = call_fail(bench->call, ZKQ_EBUSY,
		    "another zkq bench is running, or was killed within the last seconds");
	} else if (rc == RC_NONODE) {
		bench->error = call_fail(bench->call, ZKQ_ECONFIG,
		    "cannot create %s-bench: its parent znode does not exist", bench->call->handle->relative_root);
	} else {
		bench->error = error_of_rc(rc);
	}
	return false;
}

/* Deletes the lock, and also the parent znode unless it has other children or its data was modified. */
static void
bench_end(struct bench *bench)
{
	struct raw_op ops[] = { bench_delete(bench->lock), { .kind = OP_DELETE, .path = bench->parent, .version = 0 } };

	bench_send(bench, ops, 2, 0);
	if (wait_for(bench, 0) && bench->last.rc != RC_OK) {
		bench_send(bench, ops, 1, 0);
		wait_for(bench, 0);
	}
}

/* ---- measurement phases ---- */

static int
bench_compare(const void *a, const void *b)
{
	double x = *(const double *)a, y = *(const double *)b;

	return (x > y) - (x < y);
}

/* Returns the zxid of the last change to the parent znode's children, or 0 on failure. */
static int64_t
last_zxid(struct bench *bench)
{
	call_send(bench->call, &(struct raw_request){ .kind = REQ_EXISTS, .path = bench->parent }, on_reply, bench, 0);
	return wait_for(bench, 0) && bench->last.rc == RC_OK ? bench->last.stat.pzxid : 0;
}

/*
 * Measures the latency of sequential creates; the deletions between them are not timed. Also estimates the write rate
 * of other clients, from how much the zxid grows beyond this client's own transactions.
 */
static void
measure_latency(struct bench *bench)
{
	double took[SEQUENTIAL_MAX];
	int count = 0;
	int64_t zxid = last_zxid(bench), begin_ms = link_now_ms(), ms = 0;
	struct raw_op made = bench_create(bench->paths[0]), gone = bench_delete(bench->paths[0]);

	while (count < SEQUENTIAL_MAX && ms < SEQUENTIAL_MS && bench->error == ZKQ_OK) {
		double sent_ms = loop_precise_ms();
		bench_send(bench, &made, 1, 1);
		if (!wait_for(bench, 0))
			return;
		took[count++] = bench->last_ms - sent_ms;
		bench_send(bench, &gone, 1, 0);
		if (!wait_for(bench, 0))
			return;
		ms = link_now_ms() - begin_ms;
	}
	if (bench->error != ZKQ_OK)
		return;
	bench->others = (double)(last_zxid(bench) - zxid - 2 * count) * 1000 / (double)(ms > 0 ? ms : 1);
	qsort(took, (size_t)count, sizeof *took, bench_compare);
	bench->write_ms = took[count / 2];
	bench->write_p99_ms = took[count * 99 / 100];
}

/* Deletes the first count test znodes. */
static void
bench_sweep(struct bench *bench, int count)
{
	struct raw_op ops[2 * MULTI_PAIRS];
	int filled = 0;

	for (int i = 0; i < count; i++) {
		ops[filled++] = bench_delete(bench->paths[i]);
		if (filled < 2 * MULTI_PAIRS && i < count - 1)
			continue;
		bench_send(bench, ops, filled, 0);
		if (!wait_for(bench, MULTIS_FLIGHT - 1))
			return;
		filled = 0;
	}
	wait_for(bench, 0);
}

/* Measures concurrent creates, in rounds of at most ROUND znodes. The deletions between rounds are not timed. */
static void
measure_creates(struct bench *bench)
{
	int64_t ms = 0, before = bench->count;

	while (bench->count - before < CREATES && ms < PHASE_MS && bench->error == ZKQ_OK) {
		int64_t begin_ms = link_now_ms();
		int sent = 0;

		while (sent < ROUND && ms + link_now_ms() - begin_ms < PHASE_MS && bench->error == ZKQ_OK) {
			struct raw_op made = bench_create(bench->paths[sent++]);

			bench_send(bench, &made, 1, 1);
			if (!wait_for(bench, CREATES_FLIGHT - 1))
				return;
		}
		if (!wait_for(bench, 0))
			return;
		ms += link_now_ms() - begin_ms;
		bench_sweep(bench, sent);
	}
	bench->creates = (double)(bench->count - before) * 1000 / (double)(ms > 0 ? ms : 1);
}

/* Measures large transactions. Each deletes the znodes that it creates, so they are never visible. */
static void
measure_multis(struct bench *bench)
{
	struct raw_op ops[2 * MULTI_PAIRS];
	int64_t begin_ms = link_now_ms(), before = bench->count, ms = 0;

	for (int i = 0; i < MULTI_PAIRS; i++) {
		ops[i] = bench_create(bench->paths[i]);
		ops[MULTI_PAIRS + i] = bench_delete(bench->paths[i]);
	}
	for (int i = 0; i < MULTIS && ms < PHASE_MS && bench->error == ZKQ_OK; i++) {
		bench_send(bench, ops, 2 * MULTI_PAIRS, MULTI_PAIRS);
		if (!wait_for(bench, MULTIS_FLIGHT - 1))
			return;
		ms = link_now_ms() - begin_ms;
	}
	if (!wait_for(bench, 0))
		return;
	ms = link_now_ms() - begin_ms;
	bench->operations = (double)(bench->count - before) * 2000 / (double)(ms > 0 ? ms : 1);
}

/* ---- method ---- */

/*
 * Estimates tasks per second if each task needs this many requests and OPERATIONS operations. The cost of a request is
 * derived from a single create, which is one request plus one operation.
 */
static double
task_rate(const struct bench *bench, double requests)
{
	if (bench->creates <= 0 || bench->operations <= bench->creates)
		return 0;
	const double operation = 1 / bench->operations, request = 1 / bench->creates - operation;
	return 1 / (requests * request + OPERATIONS * operation);
}

static void
measure(struct bench *bench, bool force)
{
	measure_latency(bench);
	if (bench->error == ZKQ_OK && bench->others > QUIET && !force) {
		put_string(bench->call->error, "code", "Contested");
		bench->error = call_fail(bench->call, ZKQ_EBUSY,
		    "the ensemble is busy: other clients write %.0f transactions per second and would be slowed "
		    "down (write latency: %.1f ms); use --force to measure anyway",
		    bench->others, bench->write_ms);
	}
	if (bench->error == ZKQ_OK)
		measure_creates(bench);
	if (bench->error == ZKQ_OK)
		measure_multis(bench);
}

static int
run_bench(struct zkq_call *call, const json_t *request)
{
	struct bench bench = { .call = call };

	call->reads = true; /* the method writes nothing permanent, so its outcome is never unknown */
	bench.parent = arena_printf(&call->arena, "%s-bench", call->handle->root);
	bench.lock = arena_printf(&call->arena, "%s/lock", bench.parent);
	for (int i = 0; i < ROUND; i++)
		bench.paths[i] = arena_printf(&call->arena, "%s/%d", bench.parent, i);
	if (call->cancelled)
		return ZKQ_ECANCELLED;
	if (!bench_begin(&bench))
		return bench.error;
	measure(&bench, get_bool(request, "force"));
	bench_end(&bench);
	put_real(call->reply, "write_ms", bench.write_ms);
	put_real(call->reply, "write_p99_ms", bench.write_p99_ms);
	put_real(call->reply, "others_per_second", bench.others);
	put_real(call->reply, "creates_per_second", bench.creates);
	put_real(call->reply, "operations_per_second", bench.operations);
	put_real(call->reply, "tasks_per_second", task_rate(&bench, REQUESTS_BATCH));
	put_real(call->reply, "single_tasks_per_second", task_rate(&bench, REQUESTS_SINGLE));
	return bench.error;
}

const struct method method_cluster_bench = {
	.name = "cluster.bench",
	.params = (const struct param[]){ { .name = "force", .type = PARAM_BOOLEAN }, { 0 } },
	.run = run_bench,
};
