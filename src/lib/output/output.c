/* SPDX-License-Identifier: Apache-2.0 */
/*
 * output.c: gets the output that a task has written so far. The calls for that, and for following a task (follow.c),
 * are here, too.
 */
#include <stdio.h>
#include <string.h>

#include "lib/output/follow.h"

#define POLL_FIRST_MS 25
#define POLL_MAX_MS 1000

struct present {
	struct follow *follow;
	zkq_info_fn *done;
	int attempt; /* the present or last one; 0 = none yet */
	char worker[WORKER_NAME_MAX + 1];
	bool ended;
};

static void
keep_present(void *context, int index, int error, const struct zkq_info *info)
{
	struct present *present = context;
	struct follow *follow = present->follow;
	struct outcome *outcome = &follow->result.outcome;

	follow->error = error;
	if (present->done)
		present->done(follow->context, index, error, info);
	if (error != ZKQ_OK)
		return;
	present->attempt = info->attempt;
	present->ended = info->ended;
	snprintf(present->worker, sizeof present->worker, "%s", info->worker ? info->worker : "");
	outcome->stdout_bytes = info->stdout_bytes;
	outcome->stderr_bytes = info->stderr_bytes;
	outcome->dropped_bytes = info->dropped_bytes;
	outcome->tail = arena_copy(&follow->arena, info->tail, info->tail_size);
	outcome->tail_len = info->tail_size;
	if (follow->arena.failed)
		follow->error = ZKQ_ENOMEM;
}

/* Reads all that is wanted of the attempt from this worker. */
static bool
fetch_from_worker(struct follow *follow, const char *worker, int number)
{
	fetch_select_attempt(follow, worker, number);
	if (fetch_open(follow))
		follow_read(follow);
	fetch_close(follow);
	return fetch_is_over(&follow->attempt);
}

struct worker_names {
	struct arena arena;
	char (*list)[WORKER_NAME_MAX + 1];
	int count;
};

static void
on_worker_names(void *context, const struct zk_reply *reply)
{
	struct worker_names *names = context;

	if (reply->rc != RC_OK)
		return;
	names->list = arena_alloc(&names->arena, (size_t)(reply->child_count + 1) * sizeof *names->list);
	for (int i = 0; names->list && i < reply->child_count; i++)
		if (reply->children[i].kind == NODE_WORKER)
			memcpy(names->list[names->count++], reply->children[i].worker, WORKER_NAME_MAX + 1);
}

/* Asks every worker for the output of an earlier attempt, as it is not recorded which one had it. */
static bool
fetch_from_all_workers(struct follow *follow, int number)
{
	struct worker_names names = { .count = 0 };
	bool found = false;

	plan_list(&follow->reads.plan, 0, 0, node_plain(NODE_WORKERS), false);
	follow->error = loop_read(follow->handle, &follow->reads, on_worker_names, &names, follow->deadline);
	for (int i = 0; follow->error == ZKQ_OK && i < names.count && !found && !follow->attempt.given; i++)
		found = fetch_from_worker(follow, names.list[i], number);
	arena_free(&names.arena);
	return found;
}

static void
read_present(struct follow *follow, const struct present *present)
{
	int number = follow->options.attempt ? follow->options.attempt : present->attempt;
	bool last = number == present->attempt && present->worker[0];

	if (!present->attempt || number > present->attempt)
		return;
	/* The stored end has no times. */
	if (last && present->ended && !follow->attempt.given && !follow->options.times &&
	    tail_is_all(&follow->result.outcome)) {
		tail_deliver(follow);
		follow->source = ZKQ_OUTPUT_WORKER;
		return;
	}
	const char *worker = follow->attempt.given ? follow->attempt.worker : last ? present->worker : NULL;
	bool found = worker ? fetch_from_worker(follow, worker, number) : fetch_from_all_workers(follow, number);
	if (found || (last && present->ended && follow->attempt.given && tail_deliver_rest(follow))) {
		follow->source = ZKQ_OUTPUT_WORKER;
		if (last && present->ended)
			tail_make_up(follow);
	} else if (follow->attempt.given) {
		follow->source = ZKQ_OUTPUT_PART;
	} else if (last && present->ended) {
		tail_deliver_instead(follow);
	}
}

static int
get_present(struct present *present)
{
	struct follow *follow = present->follow;
	const char *id = follow->text;
	int64_t left = follow->deadline - link_now_ms();
	int timeout_ms = left > INT32_MAX ? -1 : left < 1 ? 1 : (int)left;
	int error = zkq_get_sync(follow->handle, &id, 1, timeout_ms, keep_present, present);

	return error == ZKQ_OK ? follow->error : error;
}

/* Waits for the requested attempt to start, and passes on its output until it is over or the task has ended. */
static int
follow_one_attempt(struct follow *follow)
{
	const int number = follow->options.attempt;

	for (int64_t pause = POLL_FIRST_MS; link_now_ms() < follow->deadline; pause *= pause < POLL_MAX_MS ? 2 : 1) {
		struct present present = { .follow = follow };
		int error = get_present(&present);

		if (error != ZKQ_OK || present.ended || present.attempt > number ||
		    (present.attempt == number && !present.worker[0]))
			return error;
		follow->answered = false;
		if (present.attempt == number && fetch_from_worker(follow, present.worker, number))
			pause = POLL_FIRST_MS;
		/* A response can end before the attempt does; see read_rest() in follow.c. */
		fetch_expect_more(follow);
		const int64_t until = link_now_ms() + pause;
		while (loop_turn(follow->handle, until < follow->deadline ? until : follow->deadline, NULL, 0))
			continue;
	}
	return loop_late(follow->handle);
}

static int
read_once(struct follow *follow, zkq_info_fn *done)
{
	struct present present = { .follow = follow, .done = done };

	follow->result.attempt = (uint32_t)follow->options.attempt;
	int error = follow->options.follow ? follow_one_attempt(follow) : ZKQ_OK;
	if (error == ZKQ_OK)
		error = get_present(&present);
	if (error != ZKQ_OK) {
		fetch_forget(follow);
		return error;
	}
	follow->answered = true; /* follow_read() need not wait for more output */
	read_present(follow, &present);
	fetch_forget(follow);
	follow->output(follow->context, 1, NULL, 0);
	follow->output(follow->context, 2, NULL, 0);
	return follow->error;
}

/* ---- calls ---- */

static int
get_output(struct zkq *handle, const char *id, const struct zkq_output_options *given, int timeout_ms,
    zkq_output_fn *output, zkq_info_fn *done, void *context, enum zkq_output_source *source, int *missed)
{
	struct follow follow = { .handle = handle,
		.output = output,
		.context = context,
		.deadline = loop_deadline(timeout_ms),
		.http = { { .fd = -1 }, { .fd = -1 } } };
	struct zkq_output_options *options = &follow.options;

	if (handle->inside || !output || !id || !id_parse(id, &follow.id) || !given || given->size < sizeof given->size)
		return ZKQ_EINVAL;
	memcpy(options, given, given->size < sizeof *options ? given->size : sizeof *options);
	if (options->streams < 0 || options->streams > 3 || options->attempt < 0 || options->lines < 0)
		return ZKQ_EINVAL;
	follow.lines = options->lines;
	id_write(&follow.id, follow.text);
	int error = options->follow && !options->attempt ? follow_all(&follow, done) : read_once(&follow, done);
	if (source)
		*source = follow.source;
	if (missed)
		*missed = follow.missed;
	reads_free(&follow.reads);
	arena_free(&follow.arena);
	return error;
}

int
zkq_output_sync(struct zkq *handle, const char *id, const struct zkq_output_options *options, int timeout_ms,
    zkq_output_fn *output, zkq_info_fn *done, void *context, enum zkq_output_source *source)
{
	if (source)
		*source = ZKQ_OUTPUT_NONE;
	return get_output(handle, id, options, timeout_ms, output, done, context, source, NULL);
}

int
zkq_follow_sync(struct zkq *handle, const char *id, int timeout_ms, zkq_output_fn *output, zkq_info_fn *done,
    void *context, int *missed)
{
	static const struct zkq_output_options options = { .size = sizeof options, .follow = 1 };

	if (missed)
		*missed = 0;
	return get_output(handle, id, &options, timeout_ms, output, done, context, NULL, missed);
}
