/* SPDX-License-Identifier: Apache-2.0 */
/*
 * wrap.c: word wrapping for terminals.
 */
#include "config.h"

#include "base/wrap.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/terminal.h"
#include "core/util/alloc.h"

#define LIST_UNBROKEN 24 /* a list of numbers up to this length, such as a field of a schedule, stays on one line */

static struct {
	FILE *terminal; /* the real standard output; NULL = nothing is being collected */
	char *text;
	size_t size;
	int indent;
} block;

/* Returns the display width of len bytes, without their color sequences. */
static int
measure(const char *text, size_t len)
{
	char *copy = xasprintf("%.*s", (int)len, text);
	int width = 0;

	for (char *rest = copy; rest; strsep(&rest, "m"))
		width += terminal_width(strsep(&rest, "\x1b"));
	free(copy);
	return width;
}

/* Returns the length of the word at offset, of the whole command that begins there, or of a list's first number. */
static size_t
unbreakable_length(const char *text, size_t offset)
{
	const char *word = text + offset;
	size_t len = 0;
	const size_t list_len = strspn(word, "0123456789-,"), first_len = strcspn(word, ",");

	if (list_len > LIST_UNBROKEN && first_len < list_len)
		return first_len + 1;
	if (strncmp(word, "'zkq ", 5) == 0)
		len = 1 + strcspn(word + 1, "'");
	else if (offset >= 2 && strchr(":> ", word[-2]) &&
	    (strncmp(word, "zkq ", 4) == 0 || strncmp(word, "zkq-", 4) == 0))
		while (word[len] && !(strchr(",;.", word[len]) && word[len + 1] == ' '))
			len++;
	return len + strcspn(word + len, " ");
}

void
wrap_write(FILE *out, const char *text, int column, int indent, int width)
{
	if (width == 0) {
		fputs(text, out);
		return;
	}
	for (size_t at = 0; text[at];) {
		int spaces = (int)strspn(text + at, " ");
		const size_t start = at + (size_t)spaces, len = unbreakable_length(text, start);
		const int word_width = measure(text + start, len);

		if (column + spaces + word_width > width && word_width <= width) {
			if (column > 0)
				putc('\n', out);
			column = 0;
			spaces = MIN(indent, width - word_width);
		}
		fprintf(out, "%*s%.*s", spaces, "", (int)len, text + start);
		column += spaces + word_width;
		at = start + len;
	}
}

void
wrap_message(const char *program, const char *text)
{
	char *line;
	size_t size;
	FILE *out = xcheck(open_memstream(&line, &size));

	wrap_write(out, text, terminal_width(program) + 2, 2, terminal_columns(stderr));
	if (fclose(out) != 0)
		out_of_memory();
	/* A single write, so that the messages of parallel commands do not mix. */
	fprintf(stderr, "%s: %s\n", program, line);
	free(line);
}

void
wrap_begin(int indent)
{
	assert(!block.terminal);
	if (terminal_columns(stdout) == 0)
		return;
	block.indent = indent;
	block.terminal = stdout;
	stdout = xcheck(open_memstream(&block.text, &block.size)); /* glibc documents stdout as assignable */
}

void
wrap_end(void)
{
	if (!block.terminal)
		return;
	if (fclose(stdout) != 0)
		out_of_memory();
	stdout = block.terminal;
	block.terminal = NULL;
	for (char *rest = block.text; rest;) {
		const char *line = strsep(&rest, "\n");

		wrap_write(stdout, line, 0, *line == ' ' ? (int)strspn(line, " ") : block.indent,
		    terminal_columns(stdout));
		if (rest)
			putchar('\n');
	}
	free(block.text);
}
