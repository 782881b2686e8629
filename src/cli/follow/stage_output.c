/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stage_output.c: assembles and labels the lines that the members of a pipeline write.
 *
 * Only whole lines are written, so the output of different members never mixes within a line.
 */
#include "config.h"

#include "cli/follow/stage_output.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "cli/common/output_stream.h"
#include "cli/follow/follow.h"
#include "cli/follow/stage_progress.h"
#include "core/util/alloc.h"

#define FOLLOWED_MAX 32     /* each needs a connection; the output of further members appears when they end */
#define LINE_BYTES_MAX 8192 /* a longer line is split */
#define LABEL_PERCENT 35    /* of the width of the terminal, at most */
#define SEPARATOR " | "

struct line {
	char text[LINE_BYTES_MAX + 1];
	size_t len;
	bool has_return; /* a carriage return came last, so further text replaces the line, as in a progress bar */
};

struct writer {
	struct writer *next;
	int64_t number;
	char *label;
	struct line lines[2];  /* by stream */
	struct zkq_call *call; /* while it is followed */
	json_t *reply;
};

static struct writer *writers;

static struct writer *
find_writer(const json_t *member)
{
	struct writer *writer;

	LL_SEARCH_SCALAR(writers, writer, number, get_count(member, "member"));
	return writer;
}

static struct writer *
add_writer(const json_t *member, const char *label)
{
	struct writer *writer = xcalloc(1, sizeof *writer);

	writer->number = get_count(member, "member");
	writer->label = stage_progress_shorten(label, terminal_columns(stdout) * LABEL_PERCENT / 100 + 1);
	LL_APPEND(writers, writer);
	return writer;
}

/* ---- lines ---- */

/* Adds a byte to the line, and writes the line to out if that completes it. */
static void
add_byte(FILE *out, const char *label, struct line *line, char byte)
{
	const bool continues_character = (byte & 0xc0) == 0x80;
	/* A long line is split a little early, so that a character stays whole. */
	const size_t limit = continues_character ? LINE_BYTES_MAX : LINE_BYTES_MAX - MB_LEN_MAX;

	if (byte == '\n' || line->len >= limit) {
		print_format(out, "%s" SEPARATOR, label);
		fwrite(line->text, 1, line->len, out);
		fputc('\n', out);
		line->len = 0;
	}

	if (byte != '\n' && byte != '\r') {
		if (line->has_return)
			line->len = 0;
		line->text[line->len++] = byte;
	}
	line->text[line->len] = '\0';
	line->has_return = byte == '\r';
}

static void
write_data(struct writer *writer, int stream, const char *data, size_t len)
{
	json_auto_t *item = json_pack("{ss}", "stream", stream ? "stderr" : "stdout");
	char *text;
	size_t size;
	FILE *out = xcheck(open_memstream(&text, &size));

	for (size_t i = 0; i < len; i++)
		add_byte(out, writer->label, &writer->lines[stream], data[i]);
	if (fclose(out) != 0)
		out_of_memory();
	if (size) {
		put_bytes(item, "data", text, size);
		stage_progress_erase();
		output_stream_show(item);
		output_stream_end(); /* its colors must not affect other members or the table */
		follow_check_reader();
	}
	free(text);
}

static void
end_lines(struct writer *writer)
{
	for (int stream = 0; stream < 2; stream++)
		if (writer->lines[stream].len)
			write_data(writer, stream, "\n", 1);
}

void
stage_output_write(const json_t *member, const char *label, int stream, const char *data, size_t len)
{
	struct writer *writer = find_writer(member);

	if (!writer)
		writer = add_writer(member, label);
	write_data(writer, stream, data, len);
}

/* Removes escape sequences and tabs in place, because the width of an unfinished line must be known. */
static char *
make_plain(char *text)
{
	char *end = text;

	for (const char *at = text; *at;) {
		if (at[0] == '\x1b' && at[1] == '[') {
			at += 2 + strspn(at + 2, "0123456789;:?");
			if (*at)
				at++;
		} else {
			*end++ = *at == '\t' ? ' ' : *at;
			at++;
		}
	}
	*end = '\0';
	return text;
}

json_t *
stage_output_list_unfinished(void)
{
	json_t *list = json_array();

	for (const struct writer *writer = writers; writer; writer = writer->next)
		for (int stream = 0; stream < 2; stream++) {
			char *text = xasprintf("%s" SEPARATOR "%s", writer->label, writer->lines[stream].text);

			if (writer->lines[stream].len)
				add_value(list, json_string_nocheck(make_plain(text)));
			free(text);
		}
	return list;
}

/* ---- following ---- */

static void
on_output(void *context, json_t *item)
{
	struct writer *writer = context;
	size_t len;
	char *data = get_bytes(item, "data", &len);

	if (get_count(item, "attempt")) {
		end_lines(writer);
		stage_progress_erase();
		cli_message("%s: started again, attempt %lld", writer->label, get_count(item, "attempt"));
	}

	if (data)
		write_data(writer, has_string(item, "stream", "stderr"), data, len);
	free(data);
}

static void
on_reply(void *context, int error, json_t *reply)
{
	struct writer *writer = context;

	writer->call = NULL;
	writer->reply = json_incref(reply);
}

void
stage_output_follow(const json_t *member, const char *label)
{
	struct writer *writer;
	int count;

	LL_COUNT(writers, writer, count);
	if (count >= FOLLOWED_MAX || find_writer(member))
		return;

	json_t *request = json_pack("{ss sb sb}", "id", get_string(member, "id"), "follow", true, "raw", true);

	writer = add_writer(member, label);
	writer->call = cli_start("task.output", cli_limit_wait(request), on_output, on_reply, writer);
}

bool
stage_output_is_followed(const json_t *member)
{
	const struct writer *writer = find_writer(member);

	return writer && (writer->call || writer->reply);
}

int
stage_output_count_calls(void)
{
	int count = 0;

	for (const struct writer *writer = writers; writer; writer = writer->next)
		if (writer->call)
			count++;
	return count;
}

static json_t *
finish_writer(struct writer *writer)
{
	while (writer->call)
		cli_poll(-1, -1);

	json_t *reply = writer->reply;

	end_lines(writer);
	LL_DELETE(writers, writer);
	free(writer->label);
	free(writer);
	return reply;
}

json_t *
stage_output_finish(const json_t *member)
{
	struct writer *writer = find_writer(member);

	return writer ? finish_writer(writer) : NULL;
}

void
stage_output_end(void)
{
	while (writers) {
		zkq_call_cancel(writers->call);
		json_decref(finish_writer(writers));
	}
}
