/* SPDX-License-Identifier: Apache-2.0 */
/*
 * output.c: checked standard output, and JSON and CSV printing.
 */
#include "config.h"

#include "base/output.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/members.h"
#include "base/terminal.h"
#include "core/util/alloc.h"

void
output_open(void)
{
	/*
	 * Occupy closed standard descriptors, so that a file opened later cannot become stdout. /dev/null is opened in
	 * the wrong direction, so that using them still fails.
	 */
	for (int fd = 0; fd <= 2; fd++)
		if (fcntl(fd, F_GETFD) < 0 && errno == EBADF && open("/dev/null", fd == 0 ? O_WRONLY : O_RDONLY) != fd)
			_exit(EXIT_SYSTEM);
	signal(SIGPIPE, SIG_IGN);
}

bool
output_broken(void)
{
	return ferror(stdout);
}

/* Returns true if stdout is a pipe whose reader has closed it, as head -1 does. */
static bool
reader_gone(void)
{
	struct pollfd poll_fd = { .fd = STDOUT_FILENO };

	return poll(&poll_fd, 1, 0) == 1 && (poll_fd.revents & POLLERR);
}

bool
output_lost(void)
{
	bool failed = fflush(stdout) != 0, gone = failed && errno == EPIPE;

	return (failed || ferror(stdout)) && !gone && !reader_gone();
}

bool
output_unread(void)
{
	return fflush(stdout) != 0 || ferror(stdout) || reader_gone();
}

int
output_close(const char *program, int code, int lost_code)
{
	bool failed = ferror(stdout) != 0;
	bool gone = reader_gone();
	int reason = 0;

	if (fflush(stdout) != 0) {
		failed = true;
		reason = errno;
	}
	gone = gone || reason == EPIPE;
	if (fclose(stdout) != 0 && !failed) {
		failed = true;
		reason = errno;
	}
	if (!failed || gone)
		return code;
	fprintf(stderr, "%s: cannot write standard output%s%s\n", program, reason ? ": " : "",
	    reason ? strerror(reason) : "");
	return lost_code;
}

#define SPACE " \t\n\v\f\r"

static bool
has_only_numbers(const char *text)
{
	char *end;

	/* strtod() also accepts words such as "-inf". */
	if (text[strspn(text, "0123456789+-.eE" SPACE)])
		return false;
	for (const char *at = text + strspn(text, SPACE); *at; at = end + strspn(end, SPACE)) {
		(void)strtod(at, &end);
		if (!strchr(SPACE, *end))
			return false;
	}
	return true;
}

/* A spreadsheet may trim the cell first. formatCsv() in web/console/usagechart.js has the same rule. */
static bool
begins_formula(const char *text, size_t len)
{
	/* This sign of an absent value is no formula. */
	if (len == 1 && text[0] == '-')
		return false;

	char *cell = xstrndup(text, len);
	const char *start = cell + strspn(cell, SPACE);
	const bool is_formula = strspn(start, "=+-@") > 0 && (strlen(cell) < len || !has_only_numbers(start));

	free(cell);
	return is_formula;
}

void
output_csv(FILE *out, const char *text, size_t len)
{
	bool tty = isatty(fileno(out)) == 1, quote = false;

	for (size_t i = 0; i < len && !quote; i++)
		quote = text[i] == '"' || text[i] == ',' || text[i] == '\n' || text[i] == '\r';
	if (quote)
		putc('"', out);
	if (begins_formula(text, len))
		putc('\'', out);
	for (size_t at = 0; at < len;) {
		size_t n = 0;

		while (at + n < len && text[at + n] != '"')
			n++;
		if (tty)
			terminal_write(out, text + at, n, true);
		else
			fwrite(text + at, 1, n, out);
		at += n;
		if (at < len) {
			fputs("\"\"", out);
			at++;
		}
	}
	if (quote)
		putc('"', out);
}

void
output_json(FILE *out, const json_t *value)
{
	/* With 15 significant digits, a decimal such as 0.1 prints without rounding noise. */
	char *text = xcheck(json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY | JSON_REAL_PRECISION(15)));
	const size_t len = strlen(text);
	size_t written = 0;

	for (size_t at = 0; at < len;) {
		unsigned c = (unsigned char)text[at];
		bool cut;
		const size_t size = c < 0x7f ? 1 : (size_t)terminal_decode(text + at, len - at, &c, &cut);

		at += size;
		if (c < 0x7f || terminal_printable(c))
			continue;
		fwrite(text + written, 1, at - size - written, out);
		written = at;
		if (c < 0x10000)
			fprintf(out, "\\u%04x", c);
		else
			fprintf(out, "\\u%04x\\u%04x", 0xd800 + ((c - 0x10000) >> 10),
			    0xdc00 + ((c - 0x10000) & 0x3ff));
	}
	fputs(text + written, out);
	free(text);
}
