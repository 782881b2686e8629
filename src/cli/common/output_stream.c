/* SPDX-License-Identifier: Apache-2.0 */
/*
 * output_stream.c: writes the output of a task to standard output and standard error.
 */
#include "config.h"

#include "cli/common/output_stream.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/common/call.h"

static struct terminal_stream streams[2];
static uint64_t shown[2];
static bool stderr_lost;
static off_t attempt_start = -1; /* offset in standard output of the current attempt; -1 = none, or not seekable */

void
output_stream_begin(bool raw)
{
	FILE *const files[2] = { stdout, stderr };

	for (int i = 0; i < 2; i++)
		streams[i] = (struct terminal_stream){ .out = files[i], .raw = raw || !isatty(fileno(files[i])) };
}

/* With data NULL, ends the stream. */
static void
write_stream(int stream, const char *data, size_t size)
{
	clearerr(stderr); /* Failing to write one of zkq's own messages does not count as lost output. */
	terminal_stream_write(&streams[stream], data, size);
	/* As on standard output, a reader that has gone away is not an error. */
	stderr_lost |= ferror(stderr) && errno != EPIPE;
}

void
output_stream_show(const json_t *item)
{
	const int stream = has_string(item, "stream", "stderr") ? 1 : 0;
	size_t size;
	char *data = get_bytes(item, "data", &size);

	if (attempt_start < 0 && data)
		attempt_start = lseek(STDOUT_FILENO, 0, fcntl(STDOUT_FILENO, F_GETFL) & O_APPEND ? SEEK_END : SEEK_CUR);
	shown[stream] += size;
	if (settings.json)
		cli_print_item("task.output", item);
	else if (data)
		write_stream(stream, data, size);
	fflush(stdout);
	free(data);
}

void
output_stream_end(void)
{
	write_stream(0, NULL, 0);
	fflush(stdout);
	write_stream(1, NULL, 0);
}

uint64_t
output_stream_shown(int stream)
{
	return shown[stream];
}

bool
output_stream_lost_stderr(void)
{
	return stderr_lost;
}

void
output_stream_keep(void)
{
	attempt_start = -1;
	shown[0] = shown[1] = 0;
}

bool
output_stream_discard(void)
{
	const uint64_t stdout_bytes = shown[0];
	const uint64_t stderr_bytes = shown[1];
	const off_t start = attempt_start;
	struct stat out, err;

	output_stream_keep();
	if (stdout_bytes == 0)
		return true;
	if (fstat(STDOUT_FILENO, &out) != 0 || fstat(STDERR_FILENO, &err) != 0)
		return false;
	if (S_ISCHR(out.st_mode))
		return true; /* a terminal or /dev/null */
	const bool shared = out.st_dev == err.st_dev && out.st_ino == err.st_ino;
	const off_t written = (off_t)(stdout_bytes + (shared ? stderr_bytes : 0));
	/*
	 * Truncate only if the file has grown by exactly what we wrote; otherwise another process has written to it
	 * too.
	 */
	if (settings.json || !S_ISREG(out.st_mode) || start < 0 || out.st_size != start + written)
		return false;
	return ftruncate(STDOUT_FILENO, start) == 0 && lseek(STDOUT_FILENO, start, SEEK_SET) == start;
}
