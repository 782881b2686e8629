/* SPDX-License-Identifier: Apache-2.0 */
/*
 * output.c: the methods task.output and task.files.
 *
 * An attempt writes its output to the disk of its worker, which serves it over HTTP, and later uploads it to the store
 * if there is one. The result contains only the tail, which is used if both fail, or if it holds the whole output.
 *
 * The connection is read once per turn of the event loop, and the items are delivered before the next turn. A slow
 * consumer therefore slows the download, and no more than one read is buffered.
 */
#include "config.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/util/alloc.h"
#include "lib/handle/method.h"
#include "lib/handle/submission.h"
#include "lib/methods/output/fetch.h"
#include "lib/methods/output/files.h"
#include "lib/reader/describe.h"
#include "lib/reader/get.h"
#include "lib/reader/locate.h"
#include "lib/reader/members.h"
#include "lib/reader/resolve.h"

#define PAUSE_MIN_MS 25        /* most short tasks have ended by then, so their claim is never searched for */
#define CONNECT_PAUSE_MS 75    /* spares other short tasks the cost of OpenSSL, if their result has all output */
#define SEARCH_PAUSE_MS 2000   /* the longest pause between checks of the claim */
#define LISTING_PAUSE_MS 500   /* for each worker, between searches that no change of the task's znode has caused */
#define GET_PAUSE_MS 1000      /* the longest pause between reads of the task */
#define RECONNECT_PAUSE_MS 250 /* the longest pause between requests to a worker that answers */
#define SILENCE_MS 3000        /* after this much silence, check whether the attempt still runs */
#define NUMBER_MAX 1000000
#define UNKNOWN_TIME "-                        " /* as a worker writes it, in the width of a timestamp */

enum source {
	SOURCE_NONE,    /* no output was found */
	SOURCE_WORKER,  /* all of the output, from the worker, the store or the result */
	SOURCE_PARTIAL, /* the download could not be completed */
	SOURCE_TAIL,    /* only the tail in the result */
	SOURCE_ALTERED, /* nothing, because only the tail remains, and get_exact_tail() refuses it */
	SOURCE_DROPPED, /* all that the worker has stored, but it dropped some */
};

struct claim_place {
	char worker[WORKER_NAME_MAX + 1];
	int attempt; /* 0 = no worker has the task */
};

/* A search for the claim lists the assignment znodes of all workers, so it is repeated only if necessary. */
struct search {
	struct location task;
	int64_t assigned_zxid;  /* of the latest assignment before the last search; 0 = none */
	struct node assignment; /* the parent of the claim that was found last, if any */
	int workers;
	int64_t pause_ms, due_ms; /* for a task whose znode does not show its assignments */
};

struct output {
	struct zkq_call *call;
	struct task_id id;
	struct fetch_options options;
	int wanted_attempt;  /* 0 = the last one, or with follow all of them */
	int resumed_attempt; /* when following all attempts: the one that an earlier call was reading; else 0 */
	bool may_restart;    /* the task may be a service */
	struct fetch fetch;
	struct output_items items;
	struct claim_place claim;
	struct search search;
	json_t *task; /* owned; NULL until it has been read or has ended */
	bool final;   /* no output is expected beyond what the worker has now */
	int missed;   /* earlier attempts whose output could not be fetched */
	int error;    /* ends the method */
};

static bool
follows_all_attempts(const struct output *output)
{
	return output->options.follow && !output->wanted_attempt;
}

static int
last_attempt(const struct output *output)
{
	return (int)get_int(output->task, "attempt", 0);
}

static bool
has_ended(const struct output *output)
{
	return describes_result(output->task);
}

static uint64_t
stream_size(const struct output *output, int stream)
{
	return (uint64_t)get_count(output->task, stream ? "stderr_bytes" : "stdout_bytes");
}

static int64_t
dropped_bytes(const struct output *output)
{
	return get_count(output->task, "dropped_bytes");
}

static void
set_error(struct output *output, int error)
{
	if (output->error == ZKQ_OK)
		output->error = error;
}

static void
read_task(struct output *output)
{
	const struct arena_mark mark = arena_mark(&output->call->arena);

	json_decref(output->task);
	set_error(output, files_get_task(output->call, output->options.id, &output->task));
	arena_release(&output->call->arena, mark);
}

/* ---- downloading an attempt ---- */

static void
on_claims(void *context, const struct zk_reply *reply)
{
	struct output *output = context;
	const struct task_id *id = &output->id;

	if (reply->node.kind == NODE_ASSIGN)
		output->search.workers = reply->child_count;
	for (int i = 0; i < reply->child_count; i++) {
		const struct node *child = &reply->children[i];

		if (child->kind == NODE_ASSIGNMENT)
			plan_list(&output->call->plan, 0, 0, *child, false);
		for (int place = 0; child->kind == NODE_CLAIM && place < claim_count(child); place++) {
			const struct node claim = claim_at(child, place);

			/*
			 * A claim range still names tasks that have left its worker, so the claim with the highest
			 * attempt counts.
			 */
			if (claim.seg != id->seg || (int)claim.run <= output->claim.attempt ||
			    strcmp(claim.task.token, id->token) != 0 || strcmp(claim.queue, id->queue) != 0)
				continue;
			memcpy(output->claim.worker, claim.worker, sizeof claim.worker);
			output->claim.attempt = (int)claim.run;
			output->search.assignment = reply->node;
		}
	}
}

/* Returns the zxid of the task's latest assignment, 0 before the first, or -1 if its znode does not show that. */
static int64_t
read_assigned_zxid(struct output *output)
{
	struct location *task = &output->search.task;

	if (token_is_batch(output->id.token, NULL, NULL))
		return -1;
	if (task->place != LOCATION_LIVE) {
		*task = (struct location){ .id = output->id };
		set_error(output, locate_tasks(output->call, task, 1, REC_BYTES, NULL, NULL));
	}
	if (task->place != LOCATION_LIVE)
		return -1;
	const struct arena_mark mark = arena_mark(&output->call->arena);
	const struct zk_reply *znode = call_exists(output->call, node_task(task->id.queue, task->id.seg, &task->name));

	set_error(output, call_await(output->call));
	int64_t zxid = znode->stat.pzxid == znode->stat.czxid ? 0 : znode->stat.pzxid;
	if (znode->rc != RC_OK) {
		task->place = LOCATION_NONE; /* it has ended, or an update has renamed it */
		zxid = -1;
	}
	arena_release(&output->call->arena, mark);
	return zxid;
}

/* Returns whether the task may have been assigned, or have ended, since this function last returned true. */
static bool
may_have_moved(struct output *output)
{
	struct search *search = &output->search;
	const int64_t zxid = read_assigned_zxid(output);

	if (zxid == search->assigned_zxid && (zxid >= 0 || link_now_ms() < search->due_ms))
		return false;
	search->assigned_zxid = zxid;
	search->pause_ms = MIN(2 * search->pause_ms + PAUSE_MIN_MS, (int64_t)search->workers * LISTING_PAUSE_MS);
	search->due_ms = link_now_ms() + search->pause_ms;
	return true;
}

/* Updates output->claim. Returns whether it is for another attempt than the one that is being read. */
static bool
find_new_claim(struct output *output)
{
	struct search *search = &output->search;
	const struct node parent = may_have_moved(output) ? node_plain(NODE_ASSIGN) : search->assignment;
	const bool had_claim = search->assignment.kind == NODE_ASSIGNMENT;

	output->claim.attempt = 0;
	search->assignment.kind = NODE_FOREIGN;
	if (parent.kind != NODE_FOREIGN)
		plan_list(&output->call->plan, 0, 0, parent, false);
	set_error(output, call_read(output->call, on_claims, output));
	if (had_claim && !output->claim.attempt)
		search->pause_ms = search->due_ms = 0;
	return output->claim.attempt && output->claim.attempt != output->fetch.attempt;
}

static void
select_attempt(struct output *output, const char *worker, int attempt)
{
	struct output_lines *lines = output->items.lines;
	struct fetch *fetch = &output->fetch;

	assert(worker && !http_open_now(&fetch->http));
	if (fetch->attempt == attempt && strcmp(fetch->worker, worker) == 0)
		return;
	output_items_flush(&output->items);
	if (follows_all_attempts(output) && attempt != fetch->attempt && attempt != output->resumed_attempt) {
		if (attempt > 1)
			call_emit(output->call, json_pack("{si}", "attempt", attempt));
		memcpy(output->items.known, output->items.repeated, sizeof output->items.known);
	}
	/*
	 * The options "lines" and "from" apply only to the first attempt that is read; later attempts are delivered in
	 * full.
	 */
	if (fetch->reached)
		output->items.skip = output->options.lines = 0;
	else if (fetch->attempt && fetch->attempt != attempt)
		output->missed++;
	if (lines && lines->attempt && lines->attempt != attempt)
		*lines = (struct output_lines){
			.call = output->call, .first = 1, .last = INT64_MAX, .filter = lines->filter
		};
	if (lines)
		lines->attempt = attempt;
	*fetch = (struct fetch){ .options = &output->options, .items = &output->items, .attempt = attempt };
	snprintf(fetch->worker, sizeof fetch->worker, "%s", worker);
	fetch_expect_more(fetch);
}

/* The sizes are 0, whatever the attempt wrote, if it was lost with its worker or storing its output has timed out. */
static bool
has_unknown_sizes(const struct output *output)
{
	return !get_bool(output->task, "log_complete") && !stream_size(output, 0) && !stream_size(output, 1);
}

/* Returns whether a tail of len bytes is the whole output, and has only one stream. */
static bool
is_whole_output(const struct output *output, size_t len)
{
	return stream_size(output, 0) + stream_size(output, 1) == len &&
	    !(stream_size(output, 0) && stream_size(output, 1));
}

/* Returns whether the result has everything that the caller wants, so that no server is needed. */
static bool
tail_suffices(const struct output *output)
{
	size_t len;

	if (output->fetch.delivered || output->options.timestamps || has_unknown_sizes(output))
		return false;
	free(get_exact_tail(output->task, &len));
	return is_whole_output(output, len);
}

/* Returns whether the result has shown that the request to the worker is not worth waiting for. */
static bool
is_obsolete(const struct output *output)
{
	return follows_all_attempts(output) && output->final &&
	    (last_attempt(output) != output->fetch.attempt || tail_suffices(output) ||
		(get_bool(output->task, "stored") && !output->fetch.reached));
}

/* Makes one request, and reads the response until it ends, breaks or is obsolete. Returns fetch_is_complete(). */
static bool
download(struct output *output)
{
	struct fetch *fetch = &output->fetch;

	set_error(output, fetch_open(output->call, fetch));
	int64_t last_reply_ms = link_now_ms();
	while (output->error == ZKQ_OK && http_open_now(&fetch->http) && !is_obsolete(output)) {
		struct pollfd ready = { .fd = fetch->http.fd, .events = http_events(&fetch->http) };
		const int64_t until_ms = last_reply_ms + (output->final ? FINAL_SILENCE_MS : SILENCE_MS);

		set_error(output, call_poll(output->call, &ready, 1, until_ms));
		if (!fetch->reached && is_obsolete(output))
			break; /* before the handshake, which may have to load OpenSSL */
		if (!ready.revents || !fetch_receive(fetch)) {
			if (link_now_ms() < until_ms)
				continue;
			if (output->final || find_new_claim(output))
				break;
			if (output->wanted_attempt && !output->claim.attempt)
				output->final = true; /* the worker may have died without closing the connection */
		}
		last_reply_ms = link_now_ms();
		if (output->items.lines && output_lines_complete(output->items.lines))
			set_error(output, ENOUGH_LINES);
	}
	fetch_close(fetch);
	return fetch_is_complete(fetch);
}

static bool
has_delivered(const struct output *output, int attempt)
{
	return output->fetch.attempt == attempt && output->fetch.delivered;
}

/* The tree does not record every earlier attempt, so all workers are asked. */
static bool
download_from_any_worker(struct output *output, int attempt)
{
	const struct zk_reply *workers = call_list(output->call, node_plain(NODE_WORKERS));

	set_error(output, call_await(output->call));
	EACH_CHILD (child, workers, NODE_WORKER) {
		if (output->error != ZKQ_OK || has_delivered(output, attempt))
			break;
		select_attempt(output, child->worker, attempt);
		if (download(output))
			return true;
	}
	return false;
}

/* Returns fetch_is_complete(). */
static bool
download_rest(struct output *output, const struct fetch_facts *facts)
{
	if (output->error == ZKQ_OK)
		output->error = fetch_rest(output->call, &output->fetch, facts);
	return fetch_is_complete(&output->fetch);
}

/* record is a task that has ended, or an element of its "attempts"; it may be NULL. */
static struct fetch_facts
facts_of(const json_t *record, bool stored, const uint64_t *sizes)
{
	return (struct fetch_facts){ .stored = stored,
		.started_wall_ms = get_time(record, "started"),
		.ended_wall_ms = get_bool(record, "stored") ? get_time(record, "ended") : 0,
		.sizes = sizes };
}

static const json_t *
find_attempt_record(const struct output *output, int attempt)
{
	const json_t *attempts = json_object_get(output->task, "attempts");

	EACH_ITEM (record, attempts)
		if (get_int(record, "attempt", 0) == attempt)
			return record;
	return NULL;
}

/* Delivers the rest of an attempt whose sizes no result records. worker is NULL if it is unknown. */
static enum source
read_attempt(struct output *output, const char *worker, int attempt)
{
	const json_t *record = find_attempt_record(output, attempt);
	const bool running = worker && attempt == last_attempt(output) && !has_ended(output);
	const struct fetch_facts facts = facts_of(record, !running, NULL);

	if (!worker)
		worker = has_delivered(output, attempt) ? output->fetch.worker : get_string_or(record, "worker", "");
	select_attempt(output, worker, attempt);
	const bool complete = download_rest(output, &facts) || (!*worker && download_from_any_worker(output, attempt));
	if (output->fetch.truncated)
		return SOURCE_PARTIAL;
	if (complete)
		return SOURCE_WORKER;
	return has_delivered(output, attempt) ? SOURCE_PARTIAL : SOURCE_NONE;
}

/* ---- the last attempt of a task that has ended ---- */

/* Returns the offset of the last lines of text; 0 lines means all. */
static size_t
find_last_lines(const char *text, size_t len, int lines)
{
	for (size_t i = len; lines && i > 0; i--)
		if (text[i - 1] == '\n' && i < len && --lines == 0)
			return i;
	return 0;
}

static void
deliver_with_unknown_times(struct output_items *items, int stream, const char *text, size_t len)
{
	for (size_t at = 0, line_len; at < len; at += line_len) {
		const char *newline = memchr(text + at, '\n', len - at);
		const size_t prefix = strlen(UNKNOWN_TIME);

		line_len = newline ? (size_t)(newline + 1 - text) - at : len - at;
		char *line = arena_alloc(&items->call->arena, prefix + line_len);
		memcpy(mempcpy(line, UNKNOWN_TIME, prefix), text + at, line_len);
		output_items_add(items, stream, line, prefix + line_len);
	}
}

/* The tail does not separate the streams, so a mix of both counts as standard output. */
static void
deliver_tail(struct output *output, const char *tail, size_t len)
{
	const size_t start = find_last_lines(tail, len, output->options.lines);
	const uint64_t before = stream_size(output, 0) + stream_size(output, 1) - len;

	for (int i = 0; i < 2; i++)
		if (stream_size(output, i) && !output->options.wanted[i])
			return;
	output->items.skip -= MIN(before, output->items.skip);
	output->items.prefix = 0;
	if (len == 0)
		return;
	const int stream = stream_size(output, 0) ? 0 : 1;
	if (output->options.timestamps && !output->items.lines && !output->items.tail)
		deliver_with_unknown_times(&output->items, stream, tail + start, len - start);
	else
		output_items_add(&output->items, stream, tail + start, len - start);
}

/* Completes a broken download from the tail, if that reaches back far enough and has only one stream. */
static bool
deliver_rest(struct output *output, const char *tail, size_t len)
{
	const int i = stream_size(output, 0) ? 0 : 1;
	const struct fetch_stream *stream = &output->fetch.streams[i];
	const uint64_t missing = stream_size(output, i) - stream->offset;

	if (stream_size(output, 1 - i) || output->options.timestamps || dropped_bytes(output) || !tail ||
	    !stream->positioned || stream->offset > stream_size(output, i) || missing > len)
		return false;
	if (!stream->complete)
		output_items_add(&output->items, i, tail + len - missing, (size_t)missing);
	return true;
}

/* tail is NULL if the result has none that may be delivered. */
static enum source
deliver_last_attempt(struct output *output, const char *tail, size_t len)
{
	struct fetch *fetch = &output->fetch;
	const uint64_t sizes[2] = { stream_size(output, 0), stream_size(output, 1) };
	const bool *wanted = output->options.wanted;
	const bool tail_is_all = is_whole_output(output, len);
	const struct fetch_facts facts =
	    facts_of(output->task, get_bool(output->task, "stored"), dropped_bytes(output) ? NULL : sizes);

	if (tail_suffices(output)) {
		deliver_tail(output, tail, len);
		return SOURCE_WORKER;
	}
	const bool complete = download_rest(output, &facts);
	if (output->error != ZKQ_OK || (complete && !dropped_bytes(output)))
		return SOURCE_WORKER;
	if (fetch->delivered && complete)
		return SOURCE_DROPPED;
	if (fetch->delivered)
		return deliver_rest(output, tail, len) ? SOURCE_WORKER : SOURCE_PARTIAL;
	if (!tail_is_all && (output->items.known[0].bytes || output->items.known[1].bytes))
		return SOURCE_PARTIAL; /* the tail does not continue what the caller has */
	output->items.tail = !tail_is_all;
	deliver_tail(output, tail, len);
	if (tail_is_all || (!(wanted[0] && sizes[0]) && !(wanted[1] && sizes[1])))
		return SOURCE_WORKER;
	return tail ? SOURCE_TAIL : SOURCE_ALTERED;
}

static enum source
read_last_attempt(struct output *output)
{
	const char *worker = get_string(output->task, "worker");
	size_t len;

	/* A task that ends while it waits for a retry has no worker. */
	if (!worker || has_unknown_sizes(output)) {
		const enum source source = read_attempt(output, worker, last_attempt(output));
		const bool exited = get_int(output->task, "exit", -1) >= 0 || get_int(output->task, "signal", 0);

		return worker && exited ? SOURCE_PARTIAL : source;
	}
	select_attempt(output, worker, last_attempt(output));
	char *tail = get_exact_tail(output->task, &len);
	const enum source source = deliver_last_attempt(output, tail, len);
	free(tail);
	return source;
}

/* ---- the output so far ---- */

static enum source
read_present(struct output *output)
{
	read_task(output);
	const int attempt = output->wanted_attempt ? output->wanted_attempt : last_attempt(output);
	const char *worker = attempt == last_attempt(output) ? get_string(output->task, "worker") : NULL;

	output->final = true;
	if (output->error != ZKQ_OK || attempt == 0 || attempt > last_attempt(output))
		return SOURCE_NONE;
	if (worker && has_ended(output))
		return read_last_attempt(output);
	return read_attempt(output, worker, attempt);
}

/* ---- following ---- */

static int64_t
back_off(int64_t pause_ms, int64_t max_ms)
{
	return MIN(pause_ms * 2, max_ms);
}

/* Waits for the wanted attempt to start, and delivers its output until it is over. */
static void
follow_one_attempt(struct output *output)
{
	for (int64_t pause_ms = PAUSE_MIN_MS; output->error == ZKQ_OK; pause_ms = back_off(pause_ms, GET_PAUSE_MS)) {
		if (!output->task || last_attempt(output) == output->wanted_attempt || may_have_moved(output))
			read_task(output);
		const char *worker = get_string(output->task, "worker");

		if (output->error != ZKQ_OK || has_ended(output) || last_attempt(output) > output->wanted_attempt)
			return;
		if (last_attempt(output) == output->wanted_attempt) {
			if (!worker)
				return;
			select_attempt(output, worker, output->wanted_attempt);
			output->final = false;
			output->search = (struct search){ 0 }; /* no claim has been searched for yet */
			if (download(output))
				pause_ms = PAUSE_MIN_MS;
			/* A response can end before the attempt does; see deliver_last_attempt(). */
			fetch_expect_more(&output->fetch);
		}
		set_error(output, call_sleep(output->call, pause_ms));
	}
}

static void
on_result(void *context, const struct answer *answer)
{
	struct output *output = context;

	output->final = true;
	if (answer->kind == ANSWER_RESULT)
		output->task = describe_result(&output->id, &answer->result);
	else
		set_error(output, answer->kind == ANSWER_REFUSED ? error_of_refusal(answer) : ZKQ_ENOENT);
}

/* Returns whether the task is still live after the pause. */
static bool
pause_while_live(struct output *output, int64_t pause_ms)
{
	const int64_t until_ms = link_now_ms() + pause_ms;

	while (output->error == ZKQ_OK && !output->final && link_now_ms() < until_ms)
		set_error(output, call_wait(output->call, until_ms));
	return output->error == ZKQ_OK && !output->final;
}

/*
 * The attempts of a service in a crash loop are too short to be found by their claims, so this takes them from the
 * retry record. Of those that ended before the call, only the last one is delivered.
 */
static void
deliver_missed_restarts(struct output *output)
{
	const struct task_id *id = &output->id;
	const struct arena_mark mark = arena_mark(&output->call->arena);
	const struct zk_reply *znode =
	    call_get(output->call, node_of_token(NODE_RETRY, id->queue, id->seg, id->token), REC_RETRY);

	set_error(output, call_await(output->call));
	const struct rec_retry *retry = has_record(znode) ? &znode->record.retry : &(struct rec_retry){ 0 };
	const uint32_t first = output->fetch.attempt ? (uint32_t)output->fetch.attempt + 1 : retry->runs;
	for (int i = 0; retry->backoff && i < retry->attempt_count && output->error == ZKQ_OK; i++) {
		const struct rec_attempt *attempt = &retry->attempts[i];

		/* The attempt that the caller has found by its claim may have ended since. */
		if (output->claim.attempt && attempt->number >= (uint32_t)output->claim.attempt)
			break;
		if (attempt->number >= first && attempt->worker && attempt->end != ATTEMPT_LOST)
			read_attempt(output, attempt->worker, (int)attempt->number);
	}
	arena_release(&output->call->arena, mark);
}

/* Delivers the output of one attempt after another, until the result arrives. */
static void
follow_claims(struct output *output)
{
	struct fetch *fetch = &output->fetch;
	int64_t pause_ms = PAUSE_MIN_MS, search_ms = 0, connect_pause_ms = CONNECT_PAUSE_MS;

	while (pause_while_live(output, pause_ms)) {
		if (!output->claim.attempt || link_now_ms() >= search_ms) {
			find_new_claim(output);
			search_ms = link_now_ms() + SEARCH_PAUSE_MS;
		}
		const bool skipped = fetch->attempt && output->claim.attempt > fetch->attempt + 1;
		if (output->may_restart && (skipped || !output->claim.attempt))
			deliver_missed_restarts(output);
		if (output->error != ZKQ_OK || output->final)
			return;
		if (output->claim.attempt && output->claim.attempt != fetch->attempt) {
			select_attempt(output, output->claim.worker, output->claim.attempt);
			pause_ms = PAUSE_MIN_MS;
		}
		if (!output->claim.attempt || fetch_is_complete(fetch)) {
			output->claim.attempt = 0;
			pause_ms = back_off(pause_ms, SEARCH_PAUSE_MS);
			continue;
		}
		if (!pause_while_live(output, connect_pause_ms))
			return;
		connect_pause_ms = 0;
		const uint64_t before = fetch_position(fetch);
		if (download(output) || fetch_position(fetch) != before)
			pause_ms = PAUSE_MIN_MS;
		else
			pause_ms =
			    back_off(pause_ms, fetch->endpoint.address[0] ? RECONNECT_PAUSE_MS : SEARCH_PAUSE_MS);
		/*
		 * If the worker cannot be reached, search for the claim again: the task may have moved to another
		 * worker.
		 */
		if (!fetch->endpoint.address[0])
			output->claim.attempt = 0;
	}
}

/* Delivers the attempts that have ended while the caller was disconnected, from the one that it was reading. */
static void
resume_attempts(struct output *output)
{
	read_task(output);
	output->final = true;
	for (int attempt = output->resumed_attempt; output->error == ZKQ_OK && attempt <= last_attempt(output);
	     attempt++) {
		const char *worker = attempt == last_attempt(output) ? get_string(output->task, "worker") : NULL;

		/* select_attempt() counts an attempt whose worker has not been reached. */
		if (worker)
			select_attempt(output, worker, attempt);
		else if (!find_attempt_record(output, attempt) ||
		    (read_attempt(output, NULL, attempt) != SOURCE_WORKER && output->fetch.reached))
			output->missed++;
	}
	json_decref(output->task);
	output->task = NULL;
	output->final = false;
}

static enum source
follow_all_attempts(struct output *output)
{
	struct submission waiting;

	if (output->resumed_attempt)
		resume_attempts(output);
	submission_start(output->call, &waiting,
	    (struct call){ .kind = CALL_WAIT, .ids = { .ids = &output->id, .count = 1 } }, on_result, output);
	follow_claims(output);
	submission_stop(&waiting);
	const enum source source = last_attempt(output) ? read_last_attempt(output) : SOURCE_NONE;
	put_int(output->call->reply, "missed_attempts", output->missed);
	return source;
}

/* ---- the reply ---- */

static void __attribute__((format(printf, 3, 4))) put_problem(json_t *reply, const char *code, const char *format, ...)
{
	json_t *problem = put_value(reply, "incomplete", json_object());
	va_list list;

	va_start(list, format);
	char *message = xvasprintf(format, list);
	va_end(list);
	put_string(problem, "code", code);
	put_format(problem, "message", "%s", message);
	free(message);
}

static bool
is_worker_busy(const struct output *output)
{
	return output->fetch.http.status == 503;
}

static const char *
describe_busy_worker(const struct output *output)
{
	return arena_printf(&output->call->arena, "worker %s" WORKER_BUSY_TEXT, output->fetch.worker);
}

/* Returns why the worker did not deliver everything. */
static const char *
describe_loss(const struct output *output, enum source source)
{
	struct arena *arena = &output->call->arena;
	const char *worker = get_string(output->task, "worker");
	const int64_t dropped = dropped_bytes(output);

	if (source == SOURCE_DROPPED || (uint64_t)dropped >= stream_size(output, 0) + stream_size(output, 1))
		return arena_printf(arena, "worker %s dropped %" PRId64 " bytes of the output because %s", worker,
		    dropped, get_string(output->task, "dropped_reason"));
	if (is_worker_busy(output))
		return describe_busy_worker(output);
	return arena_printf(arena, "worker %s cannot be reached, or does not have its output any more%s", worker,
	    dropped ? arena_printf(arena, "; %" PRId64 " bytes had already been dropped by the worker", dropped) : "");
}

static void
explain_no_output(const struct output *output, json_t *reply)
{
	const int wanted = output->wanted_attempt, last = last_attempt(output);

	if (json_object_get(output->task, "job"))
		put_problem(reply, "NotFound", "it is a job, and only its members have output");
	else if (wanted > last && has_ended(output) && last > 0)
		put_problem(reply, "NotFound", "there was no attempt %d: it ended with attempt %d", wanted, last);
	else if (wanted > last && !has_ended(output))
		put_problem(reply, "NotFound", "there is no attempt %d yet", wanted);
	else if (last == 0 && has_ended(output))
		put_problem(reply, "NotFound", "it never started, so there is no output");
	else if (last == 0)
		put_problem(reply, "NotStarted", "it has not started yet; zkq logs -f %s waits for it",
		    output->options.id);
	else if (is_worker_busy(output))
		put_problem(reply, "WorkerUnreachable", "%s", describe_busy_worker(output));
	else if (has_string(find_attempt_record(output, wanted ? wanted : last), "state", "lost"))
		put_problem(reply, "NotFound",
		    "no reachable worker has the output of attempt %d: its worker was lost while it ran",
		    wanted ? wanted : last);
	else if ((wanted && wanted < last) || !get_string(output->task, "worker"))
		put_problem(reply, "NotFound", "no reachable worker has the output of attempt %d",
		    wanted ? wanted : last);
	else if (has_ended(output))
		put_problem(reply, "NotFound",
		    "its output is unavailable: the result contains none, and worker %s cannot be reached "
		    "or does not have it",
		    get_string(output->task, "worker"));
	else
		put_problem(reply, "WorkerUnreachable", "its worker %s cannot be reached from here",
		    get_string(output->task, "worker"));
}

static void
explain_source(const struct output *output, enum source source, json_t *reply)
{
	const bool mixed = stream_size(output, 0) && stream_size(output, 1);
	const char *id = output->options.id;

	if (source == SOURCE_NONE)
		explain_no_output(output, reply);
	else if (source == SOURCE_PARTIAL && has_ended(output) && has_unknown_sizes(output))
		put_problem(reply, "OutputIncomplete",
		    "its worker did not confirm that it has stored all of the output");
	else if (source == SOURCE_PARTIAL)
		put_problem(reply, "OutputIncomplete", "some output could not be fetched from its worker");
	else if (source == SOURCE_ALTERED && get_bool(output->task, "tail_masked"))
		put_problem(reply, "OutputIncomplete",
		    "%s; zkq show %s shows the end of the output, with secrets masked", describe_loss(output, source),
		    id);
	else if (source == SOURCE_DROPPED || source == SOURCE_ALTERED)
		put_problem(reply, "OutputIncomplete", "%s; zkq show %s shows the end of the output",
		    describe_loss(output, source), id);
	else if (source == SOURCE_TAIL && mixed && output->options.wanted[0] != output->options.wanted[1])
		put_problem(reply, "NotFound",
		    "%s; only the end of the output is stored, with both streams mixed; zkq logs %s shows it",
		    describe_loss(output, source), id);
	else if (source == SOURCE_TAIL)
		put_problem(reply, "OutputIncomplete", "%s; showing only the stored end of the output%s%s",
		    describe_loss(output, source), mixed ? ", with both streams mixed" : "",
		    output->options.timestamps ? ", without timestamps" : "");
}

static void
explain_causes(const struct output *output, json_t *problem)
{
	if (!problem)
		return;
	put_format(problem, "message", "%s%s", get_string(problem, "message"),
	    fetch_describe_causes(output->call, &output->fetch));
	if (!fetch_is_complete(&output->fetch) &&
	    (output->fetch.store_error == ZKQ_ESTOREDOWN || is_worker_busy(output)))
		put_bool(problem, "retry_safe", true);
}

/*
 * Adds the names of the output files to a task that has a definition. A live task lacks them, and the result of a
 * lost member has names without the id of its job.
 */
static void
name_output_files(const struct output *output)
{
	json_t *definition = json_object_get(output->task, "task");
	struct job_info job = { 0 };
	const char *names[2];

	if (!last_attempt(output) || (!get_string(definition, "stdout") && !get_string(definition, "stderr")))
		return;
	definition = xcheck(json_copy(definition));
	if (token_is_member(output->id.token, NULL, NULL) &&
	    job_read_of_member(output->call, &output->id, &job) == ZKQ_OK)
		put_string(definition, "job_id", job.name);
	char *json = xcheck(json_dumps(definition, JSON_COMPACT));
	task_output_names(&output->call->arena, json, &output->id, (uint32_t)last_attempt(output), names);
	put_string(output->task, "stdout_file", names[0]);
	put_string(output->task, "stderr_file", names[1]);
	free(json);
	json_decref(definition);
	job_info_free(&job);
}

/* ---- returned files and result data ---- */

/* Downloads output->items.file of an ended task. Returns whether it has the expected size. */
static bool
download_file(struct output *output, const char *worker, uint64_t size)
{
	const struct fetch_facts facts =
	    facts_of(output->task, get_bool(output->task, "stored"), (uint64_t[2]){ size });

	select_attempt(output, worker, last_attempt(output));
	return download_rest(output, &facts);
}

/* Withheld data has no checksum, because a short secret could be recovered from one. */
static enum source
read_result_data(struct output *output, json_t *reply)
{
	const uint64_t size = (uint64_t)get_count(output->task, "result_withheld_bytes");
	const char *worker = get_string(output->task, "worker");
	size_t len;
	char *data = get_bytes(output->task, "result", &len);

	if (data)
		output_items_add(&output->items, 0, data, len);
	free(data);
	if (len || (size && worker && download_file(output, worker, size)))
		return SOURCE_WORKER;
	if (size && worker)
		put_problem(reply, "WorkerUnreachable",
		    "its result data contains part of a secret, so it is not in ZooKeeper; worker %s cannot be "
		    "reached or does not have it any more",
		    worker);
	else
		put_problem(reply, "NotFound", "it wrote nothing to $ZKQ_RESULT_FILE");
	return output->fetch.delivered ? SOURCE_PARTIAL : SOURCE_NONE;
}

static enum source
read_files(struct output *output, json_t *reply)
{
	const char *why = output->options.store->why;
	const json_t *entries = json_object_get(output->call->request, "entries");
	const bool is_job = json_object_get(output->task, "job") && !entries;

	if (is_job && !has_string(output->task, "state", "done") && !get_bool(output->call->request, "partial")) {
		put_problem(reply, "NotFound",
		    "the job has not succeeded; download the files of its members one by one, or set partial");
		return SOURCE_NONE;
	}
	if (!is_job && (get_count(output->task, "files_bytes") == 0 || !get_string(output->task, "worker"))) {
		const bool requested = json_object_get(json_object_get(output->task, "task"), "return") != NULL;

		put_problem(reply, "NotFound", "it has returned no files%s",
		    requested ? "" : "; --return names the files to keep");
		return SOURCE_NONE;
	}
	const int error = is_job ? files_deliver_job(output->options.store, output->options.id, &output->items)
				 : files_deliver(output->options.store, output->task, entries, &output->items);
	if (error == ZKQ_OK)
		return SOURCE_WORKER;
	if (error == ZKQ_EDAMAGED)
		put_problem(reply, "OutputIncomplete", "%s", why);
	else if (error == ZKQ_ENOENT)
		put_problem(reply, "NotFound", "%s", why);
	else if (error == ZKQ_ESTOREDOWN || error == ZKQ_EBUSY)
		put_problem(reply, "WorkerUnreachable", "%s, then run 'zkq get %s'", why, output->options.id);
	else
		set_error(output, error);
	if (error == ZKQ_ESTOREDOWN)
		put_bool(json_object_get(reply, "incomplete"), "retry_safe", true);
	return output->items.received ? SOURCE_PARTIAL : SOURCE_NONE;
}

static enum source
read_file(struct output *output, json_t *reply)
{
	read_task(output);
	if (output->error != ZKQ_OK)
		return SOURCE_NONE;
	if (!has_ended(output)) {
		put_problem(reply, "NotFound", "it has not ended yet");
		return SOURCE_NONE;
	}
	return strcmp(output->items.file, "files") == 0 ? read_files(output, reply) : read_result_data(output, reply);
}

/* ---- numbered lines ---- */

/* The number of a line depends on all output before it, so the last lines are found by reading the output twice. */
static void
choose_lines(struct output *output, const json_t *request)
{
	struct output_lines *lines = arena_alloc(&output->call->arena, sizeof *lines);
	const int64_t first = get_int(request, "first_line", 0), count = output->options.lines;
	const char *text = get_string(request, "find");

	output->options.lines = 0;
	output->items.lines = lines;
	*lines = (struct output_lines){ .call = output->call, .first = INT64_MAX, .last = INT64_MAX };
	if (count && !first) {
		struct output counter = *output;

		counter.options.follow = counter.options.timestamps = false;
		read_present(&counter);
		json_decref(counter.task);
		set_error(output, counter.error);
	}
	output->options.timestamps = true;
	*lines = (struct output_lines){ .call = output->call,
		.attempt = lines->attempt,
		.first = first ? first : lines->count - count + 1,
		.last = INT64_MAX,
		.filter = { .text = text,
		    .text_len = text ? strlen(text) : 0,
		    .omitted = { has_string(request, "find_stream", "stderr"),
			has_string(request, "find_stream", "stdout") },
		    .limit = first ? count : 0 } };
}

/* ---- the methods ---- */

static void
emit_unencoded(void *call, const char *data, size_t size)
{
	if (size)
		call_emit(call, json_pack("{ss so}", "stream", "files", "data", json_stringn_nocheck(data, size)));
}

static void
read_resume(struct output *output, const json_t *resume)
{
	output->resumed_attempt = (int)MIN(MAX(get_int(resume, "attempt", 0), 0), INT32_MAX);
	for (int i = 0; i < 2; i++) {
		const json_t *known = json_object_get(resume, output_stream_names[i]);

		output->items.known[i] =
		    (struct stream_prefix){ (uint64_t)get_count(known, "bytes"), (uint32_t)get_count(known, "crc32") };
	}
}

static int
deliver_output(struct zkq_call *call, const json_t *request, bool unencoded)
{
	static const char *const source_words[] = { [SOURCE_NONE] = "none",
		[SOURCE_WORKER] = "worker",
		[SOURCE_PARTIAL] = "partial",
		[SOURCE_TAIL] = "tail",
		[SOURCE_ALTERED] = "none",
		[SOURCE_DROPPED] = "dropped" };
	const bool is_file = has_any(request, "stream", "files result");
	struct output output = { .call = call,
		.options = { .id = get_string(request, "id"),
		    .wanted = { !has_string(request, "stream", "stderr"),
			!is_file && !has_string(request, "stream", "stdout") },
		    .follow = get_bool(request, "follow"),
		    .timestamps = get_bool(request, "timestamps"),
		    .lines = (int)get_count(request, "lines") },
		.wanted_attempt = (int)get_int(request, "attempt", 0),
		.may_restart = !json_is_false(json_object_get(request, "service")),
		.items = { .call = call,
		    .file = is_file ? get_string(request, "stream") : NULL,
		    .raw = is_file || get_bool(request, "raw"),
		    .sink = unencoded ? emit_unencoded : NULL,
		    .context = call,
		    .skip = (uint64_t)get_int(request, "from", 0) } };
	const bool numbered = get_bool(request, "numbered");
	enum source source = SOURCE_NONE;
	char complete_id[ID_MAX + 1];

	read_resume(&output, json_object_get(call->request, "resume"));
	if (numbered && (is_file || output.items.skip || json_object_get(request, "resume")))
		return call_fail(call, ZKQ_EINVAL,
		    "numbered: cannot be combined with from, resume or the stream files or result");
	if (is_file &&
	    (output.options.follow || output.options.timestamps || output.options.lines || output.wanted_attempt))
		return call_fail(call, ZKQ_EINVAL,
		    "stream: %s cannot be combined with attempt, follow, lines or timestamps", output.items.file);
	if (output.items.skip && (output.options.timestamps || output.options.lines))
		return call_fail(call, ZKQ_EINVAL, "from: cannot be combined with lines or timestamps");
	if (json_object_get(request, "first_line") && !numbered)
		return call_fail(call, ZKQ_EINVAL, "first_line: requires numbered");
	if ((get_string(request, "find") || get_string(request, "find_stream")) && !get_count(request, "first_line"))
		return call_fail(call, ZKQ_EINVAL, "find and find_stream: require first_line");
	if (json_string_length(json_object_get(request, "find")) > LINE_FIND_MAX)
		return call_fail(call, ZKQ_EINVAL, "find: expected at most %d bytes", LINE_FIND_MAX);
	/* The timeout applies to the whole call. */
	call->polling = true;
	output.error = resolve_prefix(call, output.options.id, &output.id);
	if (output.error == ZKQ_OK) {
		id_write(&output.id, complete_id);
		output.options.id = complete_id;
		output.options.store = arena_alloc(&call->arena, sizeof *output.options.store);
		store_client_init(output.options.store, call, output.id.queue, STORE_READ);
	}
	if (output.error == ZKQ_OK && numbered)
		choose_lines(&output, request);
	if (output.error == ZKQ_OK && output.options.follow && output.wanted_attempt)
		follow_one_attempt(&output);
	if (output.error == ZKQ_OK && is_file)
		source = read_file(&output, call->reply);
	else if (output.error == ZKQ_OK)
		source = follows_all_attempts(&output) ? follow_all_attempts(&output) : read_present(&output);
	output_items_flush(&output.items);
	if (output.error == ENOUGH_LINES) {
		output.error = ZKQ_OK;
		source = SOURCE_WORKER;
	}
	/* Output that is reported as incomplete may well be shorter than before. */
	if (output.error == ZKQ_OK && source == SOURCE_WORKER && !output_items_have_resumed(&output.items))
		output.error = output_items_fail_changed(&output.items);
	if (output.error == ZKQ_ENOENT)
		fail_no_task(call, output.options.id);
	if (output.error == ZKQ_OK) {
		put_string(call->reply, "source", source_words[source]);
		if (!is_file)
			explain_source(&output, source, call->reply);
		explain_causes(&output, json_object_get(call->reply, "incomplete"));
		name_output_files(&output);
		if (output.task)
			put_value(call->reply, "task", json_incref(output.task));
	}
	put_string(call->error, "id", output.options.id);
	json_decref(output.task);
	return output.error;
}

static int
get_files(struct zkq_call *call, const json_t *request)
{
	json_auto_t *complete = json_pack("{ss ss}", "id", get_string(request, "id"), "stream", "files");

	if (get_string(request, "path") && json_object_get(request, "entries"))
		return call_fail(call, ZKQ_EREQUEST, "path and entries cannot be combined; give one of them");
	/* Items that are collected in the reply must be valid JSON. */
	return deliver_output(call, complete, call->on_item != NULL);
}

const struct method method_task_files = {
	.name = "task.files",
	.params = (const struct param[]){ { "id", PARAM_STRING, .required = true }, { "entries", .type = PARAM_ARRAY },
	    { "partial", .type = PARAM_BOOLEAN }, { "path", .type = PARAM_STRING },
	    { "resume", PARAM_OBJECT, .console = true }, { "task", .type = PARAM_OBJECT }, { 0 } },
	.run = get_files,
	.reads = true,
	.items = true,
	.timeout_ms = -1,
};

static int
get_output(struct zkq_call *call, const json_t *request)
{
	return deliver_output(call, request, false);
}

const struct method method_task_output = {
	.name = "task.output",
	.params =
	    (const struct param[]){
		{ "id", PARAM_STRING, .required = true },
		{ "attempt", PARAM_INTEGER, .min = 1, .max = INT32_MAX },
		{ "find", PARAM_STRING, .console = true },
		{ "find_stream", PARAM_STRING, .words = "stdout stderr", .console = true },
		{ "first_line", PARAM_INTEGER, .min = 1, .max = INT32_MAX, .console = true },
		{ "follow", .type = PARAM_BOOLEAN },
		{ "from", PARAM_INTEGER, .min = 0, .max = INT64_MAX },
		{ "lines", PARAM_INTEGER, .min = 1, .max = NUMBER_MAX },
		{ "numbered", .type = PARAM_BOOLEAN, .console = true },
		{ "raw", .type = PARAM_BOOLEAN },
		{ "resume", PARAM_OBJECT, .console = true },
		{ "service", .type = PARAM_BOOLEAN },
		{ "stream", PARAM_STRING, .words = "stdout stderr files result" },
		{ "timestamps", .type = PARAM_BOOLEAN },
		{ 0 },
	    },
	.run = get_output,
	.reads = true,
	.items = true,
	.timeout_ms = -1,
};
