/* SPDX-License-Identifier: Apache-2.0 */
/*
 * library.c: cluster.bench, which measures how fast the ensemble writes: one znode at a time, many at once, and in
 * large transactions.
 *
 * All znodes are ephemeral children of ROOT-bench, and the first of them is a lock. If the process dies, the servers
 * remove them with its session. The next run then finds at most the empty parent, and removes it.
 */
#include "config.h"

#include <stdlib.h>

#include "lib/api/method.h"
#include "lib/handle/loop.h"

#define BYTES 300          /* in each znode, as in a small task */
#define ALONE_MAX 1000     /* writes one at a time, for the first ... */
#define ALONE_MS 1000      /* ... of three parts; each ends by its count or by its time */
#define CREATES 20000      /* many on their way */
#define CREATES_FLIGHT 900 /* more only wait: a server takes 1,000 requests of everybody together */
#define MULTIS 2000
#define MULTI_PAIRS 50  /* each a create and a delete: 100 operations */
#define MULTIS_FLIGHT 6 /* more would only wait in the queue of the ZooKeeper leader */
#define PART_MS 2000    /* for each of the other two parts */
/*
 * At most so many znodes exist at a time. When a session ends, one transaction names all its ephemeral znodes, and one
 * above 1 MB (jute.maxbuffer) keeps the servers from starting (ZOOKEEPER-4306).
 */
#define ROUND 2000
#define QUIET 20 /* transactions of others per second; if there are more, somebody would notice us */
#define TRIES 10
/* What a task costs the ensemble under load, from its submission to its result, as tests/bench/run counts it. */
#define REQUESTS_BATCH 0.1 /* submitted in batches of 100 */
#define REQUESTS_ALONE 2.5
#define OPERATIONS 5

struct bench {
	struct zkq_call *call;
	char *folder, *lock;
	char *paths[ROUND];
	int64_t count;         /* znodes created */
	struct raw_reply last; /* only rc and stat */
	double last_ms;        /* when that reply arrived */
	int error;             /* ends the measurement */
	/* Results; rates are per second: */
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

/* creates is the number of znodes that the transaction creates. If it is not 0, a refusal ends the measurement. */
static void
bench_send(struct bench *bench, struct raw_op *ops, int count, int creates)
{
	const struct raw_request request = { .kind = REQ_MULTI, .ops = ops, .op_count = count };

	call_send(bench->call, &request, on_reply, bench, (uint64_t)creates);
}

/* Unlike call_drain(), this continues after a cancellation, which ends the measurement but not the cleanup. */
static bool
wait_for(struct bench *bench, int most)
{
	struct zkq_call *call = bench->call;
	int error = ZKQ_OK;

	while (error == ZKQ_OK && (call->cancelled || call->outstanding > most)) {
		if (call->cancelled && bench->error == ZKQ_OK)
			bench->error = ZKQ_ECANCELLED;
		call->cancelled = false;
		if (call->outstanding > most)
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
		.acl = NODE_STRANGER };
}

static struct raw_op
bench_delete(const char *path)
{
	return (struct raw_op){ .kind = OP_DELETE, .path = path, .version = ANY_VERSION };
}

/* ---- the folder ---- */

/* Creates the parent, unless an earlier run has left it, and the lock. Returns whether we hold the lock. */
static bool
bench_begin(struct bench *bench)
{
	struct raw_op ops[] = { { .kind = OP_CREATE, .path = bench->folder, .acl = NODE_STRANGER },
		bench_create(bench->lock) };
	enum rc rc = RC_NODEEXISTS;
	bool left = false;

	/* Somebody may take the folder away between the two. */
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
		bench->error = call_fail(bench->call, ZKQ_ECONFIG, "cannot make %s-bench: there is no znode above it",
		    bench->call->handle->relative_root);
	} else {
		bench->error = error_of_rc(rc);
	}
	return false;
}

/* Leaves a folder that is not empty, or that somebody has written something into. */
static void
bench_end(struct bench *bench)
{
	struct raw_op ops[] = { bench_delete(bench->lock), { .kind = OP_DELETE, .path = bench->folder, .version = 0 } };

	bench_send(bench, ops, 2, 0);
	if (wait_for(bench, 0) && bench->last.rc != RC_OK) {
		bench_send(bench, ops, 1, 0);
		wait_for(bench, 0);
	}
}

/* ---- the three parts ---- */

static int
bench_compare(const void *a, const void *b)
{
	double x = *(const double *)a, y = *(const double *)b;

	return (x > y) - (x < y);
}

/* The last change of the folder's children. */
static int64_t
last_zxid(struct bench *bench)
{
	call_send(bench->call, &(struct raw_request){ .kind = REQ_EXISTS, .path = bench->folder }, on_reply, bench, 0);
	return wait_for(bench, 0) && bench->last.rc == RC_OK ? bench->last.stat.pzxid : 0;
}

/*
 * Also deletes each znode, but does not measure that. Transactions are numbered: what the numbers grow by beyond ours,
 * others have written.
 */
static void
measure_latency(struct bench *bench)
{
	double took[ALONE_MAX];
	int count = 0;
	int64_t zxid = last_zxid(bench), begin_ms = link_now_ms(), ms = 0;
	struct raw_op made = bench_create(bench->paths[0]), gone = bench_delete(bench->paths[0]);

	while (count < ALONE_MAX && ms < ALONE_MS && bench->error == ZKQ_OK) {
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

/* Deletes the first count of the paths. */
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

/* Creates in rounds. The time for deleting between them does not count. */
static void
measure_creates(struct bench *bench)
{
	int64_t ms = 0, before = bench->count;

	while (bench->count - before < CREATES && ms < PART_MS && bench->error == ZKQ_OK) {
		int64_t begin_ms = link_now_ms();
		int sent = 0;

		while (sent < ROUND && ms + link_now_ms() - begin_ms < PART_MS && bench->error == ZKQ_OK) {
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

/* Nobody ever sees these znodes: the transaction that creates them deletes them, too. */
static void
measure_multis(struct bench *bench)
{
	struct raw_op ops[2 * MULTI_PAIRS];
	int64_t begin_ms = link_now_ms(), before = bench->count, ms = 0;

	for (int i = 0; i < MULTI_PAIRS; i++) {
		ops[i] = bench_create(bench->paths[i]);
		ops[MULTI_PAIRS + i] = bench_delete(bench->paths[i]);
	}
	for (int i = 0; i < MULTIS && ms < PART_MS && bench->error == ZKQ_OK; i++) {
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

/* ---- the whole ---- */

/* Returns tasks per second, if each takes this many requests. A single create is one request and one operation. */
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
		    "others write %.0f transactions a second here, and would be slowed down; one write at a time takes "
		    "%.1f ms; --force measures anyway",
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

	call->reads = true; /* nothing that it writes is permanent, so the outcome is never unknown */
	bench.folder = arena_printf(&call->arena, "%s-bench", call->handle->root);
	bench.lock = arena_printf(&call->arena, "%s/lock", bench.folder);
	for (int i = 0; i < ROUND; i++)
		bench.paths[i] = arena_printf(&call->arena, "%s/%d", bench.folder, i);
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
	put_real(call->reply, "single_tasks_per_second", task_rate(&bench, REQUESTS_ALONE));
	return bench.error;
}

const struct method method_cluster_bench = {
	.name = "cluster.bench",
	.params = (const struct param[]){ { .name = "force", .type = PARAM_BOOLEAN }, { 0 } },
	.run = run_bench,
};
