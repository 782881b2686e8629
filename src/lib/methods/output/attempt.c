/* SPDX-License-Identifier: Apache-2.0 */
/*
 * attempt.c: fetches the output of one attempt from its worker, the store or the task's result.
 */
#include "config.h"

#include "lib/methods/output/attempt.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "lib/methods/output/claim_search.h"
#include "lib/reader/describe.h"
#include "status/result.h"

#define SILENCE_MS 3000                          /* after this much silence, check whether the attempt still runs */
#define UNKNOWN_TIME "-                        " /* as a worker writes it, in the width of a timestamp */

void
output_select_attempt(struct output *output, const char *worker, int attempt)
{
	struct output_lines *lines = output->items.lines;
	struct fetch *fetch = &output->fetch;

	assert(worker && !http_open_now(&fetch->http));
	if (fetch->attempt == attempt && strcmp(fetch->worker, worker) == 0)
		return;
	output_items_flush(&output->items);
	if (output_follows_all(output) && attempt != fetch->attempt && attempt != output->resumed_attempt) {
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

/* Returns whether a tail of len bytes is the whole output, and has only one stream. */
static bool
is_whole_output(const struct output *output, size_t len)
{
	return output_stream_size(output, 0) + output_stream_size(output, 1) == len &&
	    !(output_stream_size(output, 0) && output_stream_size(output, 1));
}

/* Returns whether the result has everything that the caller wants, so that no server is needed. */
static bool
tail_suffices(const struct output *output)
{
	size_t len;

	if (output->fetch.delivered || output->options.timestamps || output_has_unknown_sizes(output))
		return false;
	free(get_exact_tail(output->task, &len));
	return is_whole_output(output, len);
}

/* Returns whether the result has shown that the request to the worker is not worth waiting for. */
static bool
is_obsolete(const struct output *output)
{
	if (!output_follows_all(output) || !output->final)
		return false;
	if (output_last_attempt(output) != output->fetch.attempt || tail_suffices(output))
		return true;
	return get_bool(output->task, "stored") && !output->fetch.reached;
}

bool
output_download(struct output *output)
{
	struct fetch *fetch = &output->fetch;

	output_set_error(output, fetch_open(output->call, fetch));
	int64_t last_reply_ms = link_now_ms();
	while (output->error == ZKQ_OK && http_open_now(&fetch->http) && !is_obsolete(output)) {
		struct pollfd ready = { .fd = fetch->http.fd, .events = http_events(&fetch->http) };
		const int64_t until_ms = last_reply_ms + (output->final ? FINAL_SILENCE_MS : SILENCE_MS);

		output_set_error(output, call_poll(output->call, &ready, 1, until_ms));
		if (!fetch->reached && is_obsolete(output))
			break; /* before the handshake, which may have to load OpenSSL */
		if (!ready.revents || !fetch_receive(fetch)) {
			if (link_now_ms() < until_ms)
				continue;
			if (output->final || claim_search_find_new(output))
				break;
			if (output->wanted_attempt && !output->claim.attempt)
				output->final = true; /* the worker may have died without closing the connection */
		}
		last_reply_ms = link_now_ms();
		if (output->items.lines && output_lines_complete(output->items.lines))
			output_set_error(output, ENOUGH_LINES);
	}
	if (fetch->reached)
		fetch_note_reached(output->call, fetch);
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

	output_set_error(output, call_await(output->call));
	EACH_CHILD (child, workers, NODE_WORKER) {
		if (output->error != ZKQ_OK || has_delivered(output, attempt))
			break;
		output_select_attempt(output, child->worker, attempt);
		if (output_download(output))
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

/* Like download_rest(), but waits for a source that has fallen silent. */
static bool
download_patiently(struct output *output, const struct fetch_facts *facts)
{
	while (!download_rest(output, facts))
		if (!fetch_await_source(output->call, &output->fetch, &output->error))
			return false;
	return true;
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

bool
output_download_file(struct output *output, const char *worker, uint64_t size)
{
	const struct fetch_facts facts =
	    facts_of(output->task, get_bool(output->task, "stored"), (uint64_t[2]){ size });

	output_select_attempt(output, worker, output_last_attempt(output));
	return download_patiently(output, &facts);
}

enum output_source
output_read_attempt(struct output *output, const char *worker, int attempt)
{
	const json_t *record = output_find_attempt(output, attempt);
	const bool running = worker && attempt == output_last_attempt(output) && !output_task_has_ended(output);
	const struct fetch_facts facts = facts_of(record, !running, NULL);

	if (!worker)
		worker = has_delivered(output, attempt) ? output->fetch.worker : get_string_or(record, "worker", "");
	output_select_attempt(output, worker, attempt);

	/* A follower must not wait for the worker of an earlier attempt while the next one runs elsewhere. */
	bool complete = output->options.follow ? download_rest(output, &facts) : download_patiently(output, &facts);
	if (!complete && !*worker)
		complete = download_from_any_worker(output, attempt);
	if (output->fetch.truncated)
		return SOURCE_PARTIAL;
	if (complete)
		return SOURCE_WORKER;
	return has_delivered(output, attempt) ? SOURCE_PARTIAL : SOURCE_NONE;
}

/* Returns the offset of the last lines of text; 0 lines means all. */
static size_t
find_last_lines(const char *text, size_t len, int lines)
{
	if (lines == 0)
		return 0;
	for (size_t i = len; i > 0; i--)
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
	const uint64_t before = output_stream_size(output, 0) + output_stream_size(output, 1) - len;

	for (int i = 0; i < 2; i++)
		if (output_stream_size(output, i) && !output->options.wanted[i])
			return;
	output->items.skip -= MIN(before, output->items.skip);
	output->items.prefix = 0;
	if (len == 0)
		return;
	const int stream = output_stream_size(output, 0) ? 0 : 1;
	if (output->options.timestamps && !output->items.lines && !output->items.tail)
		deliver_with_unknown_times(&output->items, stream, tail + start, len - start);
	else
		output_items_add(&output->items, stream, tail + start, len - start);
}

/* Completes a broken download from the tail, if that reaches back far enough and has only one stream. */
static bool
deliver_rest(struct output *output, const char *tail, size_t len)
{
	const int i = output_stream_size(output, 0) ? 0 : 1;
	const struct fetch_stream *stream = &output->fetch.streams[i];
	const uint64_t missing = output_stream_size(output, i) - stream->offset;

	if (output_stream_size(output, 1 - i) || output->options.timestamps || output_dropped_bytes(output) || !tail)
		return false;
	if (!stream->positioned || stream->offset > output_stream_size(output, i) || missing > len)
		return false;
	if (!stream->complete)
		output_items_add(&output->items, i, tail + len - missing, (size_t)missing);
	return true;
}

/* tail is NULL if the result has none that may be delivered. */
static enum output_source
deliver_last_attempt(struct output *output, const char *tail, size_t len)
{
	struct fetch *fetch = &output->fetch;
	const uint64_t sizes[2] = { output_stream_size(output, 0), output_stream_size(output, 1) };
	const bool *wanted = output->options.wanted;
	const bool tail_is_all = is_whole_output(output, len);
	const struct fetch_facts facts =
	    facts_of(output->task, get_bool(output->task, "stored"), output_dropped_bytes(output) ? NULL : sizes);

	if (tail_suffices(output)) {
		deliver_tail(output, tail, len);
		return SOURCE_WORKER;
	}

	while (!download_rest(output, &facts) && output->error == ZKQ_OK) {
		if (fetch->delivered && deliver_rest(output, tail, len))
			return SOURCE_WORKER;
		if (!fetch_await_source(output->call, fetch, &output->error))
			break;
	}

	const bool complete = fetch_is_complete(fetch);
	if (output->error != ZKQ_OK || (complete && !output_dropped_bytes(output)))
		return SOURCE_WORKER;
	if (fetch->delivered && complete)
		return SOURCE_DROPPED;
	if (fetch->delivered)
		return SOURCE_PARTIAL;
	if (!tail_is_all && (output->items.known[0].bytes || output->items.known[1].bytes))
		return SOURCE_PARTIAL; /* the tail does not continue what the caller has */

	output->items.tail = !tail_is_all;
	deliver_tail(output, tail, len);
	if (tail_is_all || (!(wanted[0] && sizes[0]) && !(wanted[1] && sizes[1])))
		return SOURCE_WORKER;
	return tail ? SOURCE_TAIL : SOURCE_ALTERED;
}

enum output_source
output_read_last_attempt(struct output *output)
{
	const char *worker = get_string(output->task, "worker");
	size_t len;

	/* A task that ends while it waits for a retry has no worker. */
	if (!worker || output_has_unknown_sizes(output)) {
		const enum output_source source = output_read_attempt(output, worker, output_last_attempt(output));
		const bool exited = get_int(output->task, "exit", -1) >= 0 || get_int(output->task, "signal", 0);

		return worker && exited ? SOURCE_PARTIAL : source;
	}
	output_select_attempt(output, worker, output_last_attempt(output));
	char *tail = get_exact_tail(output->task, &len);
	const enum output_source source = deliver_last_attempt(output, tail, len);
	free(tail);
	return source;
}

enum output_source
output_read_present(struct output *output)
{
	output_read_task(output);
	const int attempt = output->wanted_attempt ? output->wanted_attempt : output_last_attempt(output);
	const char *worker = attempt == output_last_attempt(output) ? get_string(output->task, "worker") : NULL;

	output->final = true;
	if (output->error != ZKQ_OK || attempt == 0 || attempt > output_last_attempt(output))
		return SOURCE_NONE;
	if (worker && output_task_has_ended(output))
		return output_read_last_attempt(output);
	return output_read_attempt(output, worker, attempt);
}
