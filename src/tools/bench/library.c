/* SPDX-License-Identifier: Apache-2.0 */
/*
 * library.c: measures how fast the ensemble writes: one znode at a time, many at once, and in large transactions.
 *
 * All of it happens in a folder of its own beside the tree. Everything in there is ephemeral, and the lock is made
 * first. So if we die, the servers remove all of it with our session; whoever gets the lock next finds at most the
 * empty folder, and removes it.
 */
#include <stdlib.h>
#include <string.h>

#include "lib/handle/error.h"
#include "lib/handle/loop.h"
#include "lib/handle/pipeline.h"

#define BYTES 300          /* in each znode, as in a small task */
#define ALONE_MAX 1000     /* writes one at a time, for the first ... */
#define ALONE_MS 1000      /* ... of three parts; each ends by its count or by its time */
#define CREATES 20000      /* many on their way */
#define CREATES_FLIGHT 900 /* more only wait: a server takes 1,000 requests of everybody together */
#define MULTIS 2000
#define MULTI_PAIRS 50 /* each a create and a delete: 100 operations */
#define PART_MS 2000   /* for each of the other two parts */
/*
 * At most so many znodes exist at a time. When a session ends, one transaction names all its ephemeral znodes, and one
 * above 1 MB (jute.maxbuffer) keeps the servers from starting (ZOOKEEPER-4306).
 */
#define ROUND 2000
#define QUIET 20 /* transactions of others per second; if there are more, somebody would notice us */
#define TRIES 10

struct bench {
	struct zkq *handle;
	struct pipeline pipeline;
	struct arena arena;
	char *folder, *lock;
	char *paths[ROUND];
	zkq_count_fn *written;
	void *context;
	int64_t count;         /* znodes created */
	struct raw_reply last; /* rc, stat and failed_op only */
	int error;             /* that ends it */
};

static const char payload[BYTES];

/* Tells the caller, who may want to stop. */
static bool
should_continue(struct bench *bench)
{
	if (bench->error == ZKQ_OK && bench->written && bench->written(bench->context, bench->count))
		bench->error = ZKQ_ECANCELLED;
	return bench->error == ZKQ_OK;
}

static void
on_reply(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply, bool repeated)
{
	struct bench *bench = context;

	(void)request;
	bench->last = (struct raw_reply){ .rc = reply->rc, .stat = reply->stat, .failed_op = reply->failed_op };
	if (repeated && bench->error == ZKQ_OK)
		bench->error = ZKQ_EUNREACHABLE; /* an outage was measured */
	else if (arg && reply->rc != RC_OK && bench->error == ZKQ_OK)
		bench->error = error_of_rc(reply->rc);
	bench->count += reply->rc == RC_OK ? (int64_t)arg : 0;
}

/* creates: how many znodes this makes. If it makes any, a refusal ends the measurement. */
static void
bench_send(struct bench *bench, struct raw_op *ops, int count, int creates)
{
	struct raw_request request = { .kind = REQ_MULTI, .ops = ops, .op_count = count };

	pipeline_send(&bench->pipeline, &request, (uint64_t)creates);
}

/* Waits until at most this many requests are on their way. */
static bool
wait_for(struct bench *bench, int most)
{
	int error = pipeline_wait(&bench->pipeline, most);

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

/* Makes the folder and the lock, or only the lock where an earlier one has left the folder. */
static void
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
			return;
		rc = bench->last.rc;
	}
	if (bench->error == ZKQ_OK && rc != RC_OK)
		bench->error = rc == RC_NODEEXISTS ? ZKQ_EBUSY : error_of_rc(rc);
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
	pipeline_request(&bench->pipeline, REQ_EXISTS, bench->folder, 0);
	return wait_for(bench, 0) && bench->last.rc == RC_OK ? bench->last.stat.pzxid : 0;
}

/*
 * Also deletes each znode, but does not measure that. Transactions are numbered: what the numbers grow by beyond ours,
 * others have written.
 */
static void
measure_latency(struct bench *bench, struct zkq_bench_info *info)
{
	double took[ALONE_MAX];
	int count = 0;
	int64_t zxid = last_zxid(bench), begin_ms = link_now_ms(), ms = 0;
	struct raw_op made = bench_create(bench->paths[0]), gone = bench_delete(bench->paths[0]);

	while (count < ALONE_MAX && ms < ALONE_MS && should_continue(bench)) {
		double sent_ms = loop_precise_ms();
		bench_send(bench, &made, 1, 1);
		if (!wait_for(bench, 0) || bench->error != ZKQ_OK)
			return;
		took[count++] = loop_precise_ms() - sent_ms;
		bench_send(bench, &gone, 1, 0);
		if (!wait_for(bench, 0))
			return;
		ms = link_now_ms() - begin_ms;
	}
	if (bench->error != ZKQ_OK)
		return;
	info->others = (double)(last_zxid(bench) - zxid - 2 * count) * 1000 / (double)(ms > 0 ? ms : 1);
	qsort(took, (size_t)count, sizeof *took, bench_compare);
	info->write_ms = took[count / 2];
	info->write_p99_ms = took[count * 99 / 100];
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
		if (!wait_for(bench, PIPELINE_MULTIS - 1))
			return;
		filled = 0;
	}
	wait_for(bench, 0);
}

/* Creates in rounds. The time for deleting between them does not count. */
static void
measure_creates(struct bench *bench, struct zkq_bench_info *info)
{
	int64_t ms = 0, before = bench->count;

	while (bench->count - before < CREATES && ms < PART_MS && should_continue(bench)) {
		int64_t begin_ms = link_now_ms();
		int sent = 0;

		while (sent < ROUND && ms + link_now_ms() - begin_ms < PART_MS && should_continue(bench)) {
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
	info->creates = (double)(bench->count - before) * 1000 / (double)(ms > 0 ? ms : 1);
}

/* Nobody ever sees these znodes: the transaction that creates them deletes them, too. */
static void
measure_multis(struct bench *bench, struct zkq_bench_info *info)
{
	struct raw_op ops[2 * MULTI_PAIRS];
	int64_t begin_ms = link_now_ms(), before = bench->count, ms = 0;

	for (int i = 0; i < MULTI_PAIRS; i++) {
		ops[i] = bench_create(bench->paths[i]);
		ops[MULTI_PAIRS + i] = bench_delete(bench->paths[i]);
	}
	for (int i = 0; i < MULTIS && ms < PART_MS && should_continue(bench); i++) {
		bench_send(bench, ops, 2 * MULTI_PAIRS, MULTI_PAIRS);
		if (!wait_for(bench, PIPELINE_MULTIS - 1))
			return;
		ms = link_now_ms() - begin_ms;
	}
	if (!wait_for(bench, 0))
		return;
	ms = link_now_ms() - begin_ms;
	info->operations = (double)(bench->count - before) * 2000 / (double)(ms > 0 ? ms : 1);
}

/* ---- the whole ---- */

static void
name_all(struct bench *bench)
{
	bench->folder = arena_printf(&bench->arena, "%s-bench", bench->handle->root);
	bench->lock = arena_printf(&bench->arena, "%s-bench/lock", bench->handle->root);
	for (int i = 0; i < ROUND; i++)
		bench->paths[i] = arena_printf(&bench->arena, "%s-bench/%d", bench->handle->root, i);
}

static void
bench_measure(struct bench *bench, int flags, struct zkq_bench_info *info)
{
	bench_begin(bench);
	if (bench->error != ZKQ_OK)
		return;
	measure_latency(bench, info);
	if (bench->error == ZKQ_OK && info->others > QUIET && !(flags & ZKQ_BENCH_FORCE))
		bench->error = ZKQ_EBUSY;
	if (bench->error == ZKQ_OK)
		measure_creates(bench, info);
	if (bench->error == ZKQ_OK)
		measure_multis(bench, info);
	bench_end(bench);
}

int
zkq_bench_sync(struct zkq *handle, int flags, int timeout_ms, zkq_count_fn *written, void *context,
    struct zkq_bench_info *info)
{
	struct bench bench = { .handle = handle, .written = written, .context = context };

	if (handle->inside || !info)
		return ZKQ_EINVAL;
	memset(info, 0, sizeof *info);
	name_all(&bench);
	pipeline_begin(&bench.pipeline, handle, timeout_ms, on_reply, &bench);
	bench_measure(&bench, flags, info);
	pipeline_end(&bench.pipeline);
	arena_free(&bench.arena);
	return bench.error;
}
