/* SPDX-License-Identifier: Apache-2.0 */
/*
 * line_reader.c: reads lines of bounded length.
 */
#include "config.h"

#include "cli/common/line_reader.h"

#include <errno.h>
#include <string.h>

#include "base/exit_codes.h"
#include "cli/common/cli.h"

static int
line_error(struct line_input *input, int *code, const char *what)
{
	*code = cli_fail(EXIT_DATA, "Invalid", NULL, false, "%s, line %d: %s", input->name, input->number, what);
	return -1;
}

int
line_reader_next(struct line_input *input, int *code)
{
	size_t len = 0;
	int c;

	errno = 0;
	while ((c = getc(input->in)) != EOF && c != '\n') {
		if (len == 0)
			input->number++;
		if (c == '\0')
			return line_error(input, code, "contains a NUL byte; expected a text file");
		if (len == input->size - 1)
			return line_error(input, code, "line is too long");
		input->text[len++] = (char)c;
	}

	if (ferror(input->in)) {
		*code = cli_fail_file(EXIT_IO, "read", input->name);
		return -1;
	}

	if (c == EOF && len == 0)
		return 0;

	if (len == 0)
		input->number++; /* the loop counts a line at its first character */
	if (len && input->text[len - 1] == '\r')
		len--;
	input->text[len] = '\0';
	return 1;
}
