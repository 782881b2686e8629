/* SPDX-License-Identifier: Apache-2.0 */
/*
 * line_input.c: reads lines of bounded length.
 */
#include "config.h"

#include "base/line_input.h"

#include <stdarg.h>

#include "base/text_line.h"

int
line_input_reject(struct line_input *input, const char *format, ...)
{
	va_list list;

	va_start(list, format);
	vsnprintf(input->problem, sizeof input->problem, format, list);
	va_end(list);
	return -1;
}

/* Returns 1 or -1. The encoding comes first, because a file with other line endings is one long line. */
static int
check_line(struct line_input *input, bool is_complete)
{
	const enum text_problem problem = input->null ? TEXT_OK : text_line_trim(input->text, &input->len);

	if (problem != TEXT_OK)
		return line_input_reject(input, "%s%s", text_line_explain(problem),
		    input->advice && problem != TEXT_UTF16 ? input->advice : "");
	if (!is_complete)
		return line_input_reject(input, "line is too long; the limit is %zu KiB", input->size / 1024);
	if (input->lines_max && input->number > input->lines_max)
		return line_input_reject(input, "the input is too long; it can have at most %d lines",
		    input->lines_max);
	if (input->mib_max && input->bytes > (size_t)input->mib_max << 20)
		return line_input_reject(input, "the input is too large; it can have at most %d MiB", input->mib_max);
	return 1;
}

int
line_input_next(struct line_input *input)
{
	const int end = input->null ? '\0' : '\n';
	int c;

	input->len = 0;
	input->problem[0] = '\0';
	while ((c = getc_unlocked(input->in)) != EOF && c != end && input->len < input->size - 1)
		input->text[input->len++] = (char)c;
	input->text[input->len] = '\0';

	if (ferror(input->in))
		return -1;
	if (c == EOF && input->len == 0)
		return 0;

	input->number++;
	input->bytes += input->len + (c == end);
	return check_line(input, c == EOF || c == end);
}
