/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fetch.c: the output of one attempt, from the log server of its worker (workerd/log_server.c).
 */
#include "lib/output/follow.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void
fetch_forget(struct follow *follow)
{
	struct attempt *attempt = &follow->attempt;

	http_close(&follow->http[0]);
	http_close(&follow->http[1]);
	if (attempt->number && !attempt->reached)
		follow->missed++;
	if (attempt->reached)
		follow->lines = 0; /* what comes next is new */
	free(attempt->address);
	free(attempt->token);
	memset(attempt, 0, sizeof *attempt);
}

void
fetch_select_attempt(struct follow *follow, const char *worker, int number)
{
	struct attempt *attempt = &follow->attempt;

	if (attempt->number == number && !strcmp(attempt->worker, worker))
		return;
	fetch_forget(follow);
	attempt->number = number;
	if (follow->options.follow && !follow->options.attempt && number > 1 && number != follow->told)
		follow->output(follow->context, 0, NULL, (size_t)number);
	follow->told = number;
	snprintf(attempt->worker, sizeof attempt->worker, "%s", worker);
	fetch_expect_more(follow);
}

void
fetch_expect_more(struct follow *follow)
{
	for (int i = 0; i < 2; i++)
		follow->attempt.ended[i] = follow->options.streams && !(follow->options.streams & 1 << i);
}

/* The token as it lies in logkeys: {"v":1,"token":"..."}. */
static char *
token_of(const char *json)
{
	const char *at = strstr(json, "\"token\"");

	at = at ? strchr(at + 7, ':') : NULL;
	at = at ? strchr(at, '"') : NULL;
	size_t len = at ? strspn(at + 1, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._~+/=-") : 0;
	return len && at[1 + len] == '"' ? strndup(at + 1, len) : NULL;
}

static void
on_address(void *context, const struct zk_reply *reply)
{
	struct follow *follow = context;
	struct attempt *attempt = &follow->attempt;

	if (reply->rc != RC_OK || reply->bad)
		return;
	if (reply->node.kind == NODE_WORKER && reply->record.worker.log &&
	    !(attempt->address = strdup(reply->record.worker.log)))
		follow->error = ZKQ_ENOMEM;
	else if (reply->node.kind == NODE_LOGKEY)
		attempt->token = token_of(reply->record.bytes.data);
}

static bool
read_address(struct follow *follow)
{
	struct attempt *attempt = &follow->attempt;
	struct plan *plan = &follow->reads.plan;

	free(attempt->token);
	attempt->token = NULL;
	plan_get(plan, 0, 0, node_of_worker(NODE_WORKER, attempt->worker), REC_WORKER, false);
	plan_get(plan, 0, 0, node_of_worker(NODE_LOGKEY, attempt->worker), REC_BYTES, false);
	int error = loop_read(follow->handle, &follow->reads, on_address, follow, follow->deadline);
	if (error == ZKQ_ENOMEM)
		follow->error = error; /* it would be wrong to say that nobody knows the address */
	return error == ZKQ_OK && attempt->address;
}

void
fetch_close(struct follow *follow)
{
	struct attempt *attempt = &follow->attempt;

	for (int i = 0; i < 2; i++) {
		if (follow->http[i].state == HTTP_BROKEN ||
		    (follow->http[i].state == HTTP_REFUSED && follow->http[i].status != 404)) {
			free(attempt->address);
			attempt->address = NULL;
		}
		http_close(&follow->http[i]);
	}
}

static bool
open_stream(struct follow *follow, int i, bool both)
{
	static const char *const names[2] = { "stdout", "stderr" };
	const struct attempt *attempt = &follow->attempt;
	char path[192], what[48], other[48] = "";

	if (follow->lines && !attempt->placed[i])
		snprintf(what, sizeof what, "lines=%d", follow->lines);
	else
		snprintf(what, sizeof what, "from=%llu", (unsigned long long)attempt->offset[i]);
	if (both)
		snprintf(other, sizeof other, "&stderr=%llu", (unsigned long long)attempt->offset[1]);
	snprintf(path, sizeof path, "/log/%s/%d/%s?%s%s%s%s", follow->text, attempt->number, names[i], what, other,
	    follow->options.follow ? "&follow=1" : "", follow->options.times ? "&ts=1" : "");
	follow->in_prefix[i] = 0;
	return http_open(&follow->http[i], attempt->address, path, attempt->token);
}

bool
fetch_open(struct follow *follow)
{
	const struct attempt *attempt = &follow->attempt;
	bool open = false;

	if (!attempt->address && !read_address(follow))
		return false;
	follow->both = !attempt->ended[0] && !attempt->ended[1];
	follow->in_prefix[1] = 0;
	follow->frame = (struct frame){ .left = 0 };
	if (follow->both)
		open = open_stream(follow, 0, true);
	else
		for (int i = 0; i < 2; i++)
			open |= !attempt->ended[i] && open_stream(follow, i, false);
	follow->heard_ms = link_now_ms();
	return open;
}

struct stream {
	struct follow *follow;
	int index;
};

/*
 * Counts the output in an answer that has a prefix before each line. Returns how many bytes at its beginning to leave
 * out: the part of a prefix that was given before the last connection broke.
 */
static size_t
fetch_count_lines(struct follow *follow, int i, unsigned prefix, const char *data, size_t size)
{
	unsigned *come = &follow->in_prefix[i], *given = &follow->attempt.prefixed[i];
	size_t skip = 0, at = 0;

	while (at < size) {
		if (*come < prefix) {
			skip += *come < *given;
			*given += *come == *given;
			++*come;
			at++;
			continue;
		}
		const char *end = memchr(data + at, '\n', size - at);
		size_t part = end ? (size_t)(end + 1 - data) - at : size - at;

		follow->attempt.offset[i] += part;
		if (end)
			*come = *given = 0;
		at += part;
	}
	return skip;
}

static void
take_text(struct follow *follow, const struct http *http, int i, const char *data, size_t size)
{
	size_t skip = 0;

	if (http->prefix)
		skip = fetch_count_lines(follow, i, http->prefix, data, size);
	else
		follow->attempt.offset[i] += size;
	if (size > skip)
		follow->output(follow->context, i + 1, data + skip, size - skip);
}

static void
take_frames(struct follow *follow, const char *data, size_t size)
{
	struct frame *frame = &follow->frame;

	while (size) {
		size_t now = frame->left < size ? frame->left : size;

		if (now == 0) {
			now = 1;
			frame->head[frame->head_len++] = (unsigned char)*data;
			if (frame->head_len == sizeof frame->head) {
				frame->head_len = 0;
				frame->stream = frame->head[0] == 2;
				frame->left =
				    (size_t)frame->head[1] << 16 | (size_t)frame->head[2] << 8 | frame->head[3];
			}
		} else {
			frame->left -= now;
			take_text(follow, &follow->http[0], frame->stream, data, now);
		}
		data += now;
		size -= now;
	}
}

static void
on_output(void *context, const void *data, size_t size)
{
	struct stream *stream = context;
	struct follow *follow = stream->follow;
	const struct http *http = &follow->http[stream->index];

	if (!size)
		return;
	for (int i = 0; i < 2; i++) {
		if (i != stream->index && !http->frames)
			continue;
		if (!follow->attempt.placed[i] && http->from_known)
			follow->attempt.offset[i] = http->from[http->frames ? i : 0];
		follow->attempt.placed[i] = true;
	}
	follow->attempt.given = true;
	if (http->frames)
		take_frames(follow, data, size);
	else
		take_text(follow, http, stream->index, data, size);
}

bool
fetch_work(struct follow *follow)
{
	bool open = false;

	for (int i = 0; i < 2; i++) {
		struct http *http = &follow->http[i];
		struct stream stream = { follow, i };
		uint64_t before = follow->attempt.offset[0] + follow->attempt.offset[1];

		if (!http_open_now(http))
			continue;
		http_work(http, on_output, &stream);
		if (http->state == HTTP_BODY || http->state == HTTP_END) {
			follow->attempt.reached = true;
			if (follow->both && !http->frames)
				open_stream(follow, 1, false);
			follow->both = false;
		}
		if (http->state == HTTP_END) {
			follow->attempt.ended[i] = true;
			follow->attempt.ended[1] |= http->frames;
		}
		if (follow->attempt.offset[0] + follow->attempt.offset[1] != before || !http_open_now(http))
			follow->heard_ms = link_now_ms();
		open |= http_open_now(http);
	}
	return open;
}

bool
fetch_is_over(const struct attempt *attempt)
{
	return attempt->ended[0] && attempt->ended[1];
}
