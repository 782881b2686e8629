/* SPDX-License-Identifier: Apache-2.0 */
/* lines.c: splits output into numbered lines. */
#include "config.h"

#include "lib/methods/output/lines.h"

#include <assert.h>
#include <string.h>

#include "core/util/utf8.h"

static bool
is_wanted(const struct output_lines *lines, const struct open_line *line)
{
	return line->number && line->number >= lines->first && line->number <= lines->last;
}

static json_t *
describe_line(const struct open_line *line, int stream, bool ended)
{
	json_t *object =
	    json_pack("{sI ss}", "number", (json_int_t)line->number, "stream", stream ? "stderr" : "stdout");
	char text[3 * LINE_TEXT_MAX + 1]; /* a replacement character takes three bytes */

	/* The prefix is a time and a space, or begins with a dash if the time is unknown. */
	if (line->prefix_len && line->prefix[0] != '-' && line->prefix[line->prefix_len - 1] == ' ')
		put_format(object, "time", "%.*s", (int)line->prefix_len - 1, line->prefix);
	utf8_copy(line->text, line->len, text, sizeof text);
	put_string(object, "text", text);
	if (line->truncated)
		put_bool(object, "truncated", true);
	if (!ended)
		put_bool(object, "partial", true);
	return object;
}

/* Advances the state by one byte, and returns whether that byte belongs to a control sequence. */
static bool
skip_escape(enum escape_state *state, char byte)
{
	if (byte == '\033') {
		*state = ESCAPE_BEGUN;
		return true;
	}
	switch (*state) {
	case ESCAPE_NONE:
		return false;
	case ESCAPE_BEGUN:
		if (byte == '[')
			*state = ESCAPE_SEQUENCE;
		else if (byte && strchr("]PX^_", byte))
			*state = ESCAPE_STRING;
		else if (byte < ' ' || byte > '/')
			*state = ESCAPE_NONE;
		break;
	case ESCAPE_SEQUENCE:
		if (byte < ' ' || byte > '?')
			*state = ESCAPE_NONE;
		break;
	case ESCAPE_STRING:
		if (byte == '\a')
			*state = ESCAPE_NONE;
		break;
	}
	return true;
}

/* Unlike tolower(), this does not depend on the locale of the program. */
static int
fold_case(char byte)
{
	return byte >= 'A' && byte <= 'Z' ? byte - 'A' + 'a' : byte;
}

static void
search_byte(struct line_search *search, const struct line_filter *filter, char byte)
{
	if (skip_escape(&search->escape, byte))
		return;
	search->recent[search->count++ % LINE_FIND_MAX] = byte;
	if (search->count < filter->text_len)
		return;
	const size_t start = search->count - filter->text_len;

	for (size_t i = 0; i < filter->text_len; i++)
		if (fold_case(search->recent[(start + i) % LINE_FIND_MAX]) != fold_case(filter->text[i]))
			return;
	search->found = true;
}

static void
clear_text(struct open_line *line, const struct line_filter *filter)
{
	line->len = 0;
	line->truncated = false;
	line->search = (struct line_search){ .found = filter->text_len == 0 };
}

/* Progress bars rewrite their line after a carriage return. Only the last version is kept, as on a terminal. */
static void
extend_line(struct open_line *line, const struct line_filter *filter, size_t prefix, const char *data, size_t size)
{
	for (size_t i = 0; i < size; i++) {
		if (line->prefix_len < prefix && line->prefix_len < sizeof line->prefix) {
			line->prefix[line->prefix_len++] = data[i];
			continue;
		}
		if (line->returned && data[i] != '\r')
			clear_text(line, filter);
		if (!line->search.found)
			search_byte(&line->search, filter, data[i]);
		line->returned = data[i] == '\r';
		if (!line->returned && line->len < sizeof line->text)
			line->text[line->len++] = data[i];
		else if (!line->returned)
			line->truncated = true;
	}
}

void
output_lines_add(struct output_lines *lines, int stream, size_t prefix, const char *data, size_t size)
{
	struct open_line *line = &lines->open[stream];
	json_auto_t *batch = json_array();

	assert(lines->filter.text_len <= LINE_FIND_MAX);
	for (const char *const end = data + size; data < end;) {
		const char *newline = memchr(data, '\n', (size_t)(end - data));

		if (!line->number) {
			line->number = ++lines->count;
			line->prefix_len = 0;
			line->returned = false;
			line->delivered = false;
			clear_text(line, &lines->filter);
		}
		if (is_wanted(lines, line) && !lines->filter.omitted[stream]) {
			extend_line(line, &lines->filter, prefix, data, (size_t)((newline ? newline : end) - data));
			if (line->search.found && !line->delivered) {
				line->delivered = true;
				if (++lines->delivered == lines->filter.limit)
					lines->last = lines->count;
			}
			if (line->delivered)
				add_value(batch, describe_line(line, stream, newline != NULL));
		}
		if (newline)
			line->number = 0;
		data = newline ? newline + 1 : end;
	}
	if (json_array_size(batch))
		call_emit(lines->call, json_pack("{si sO}", "attempt", lines->attempt, "lines", batch));
}

bool
output_lines_complete(const struct output_lines *lines)
{
	return lines->count >= lines->last && !is_wanted(lines, &lines->open[0]) && !is_wanted(lines, &lines->open[1]);
}
