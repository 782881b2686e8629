/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "cli/common/output_stream.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/memory.h"
#include "base/terminal.h"
#include "cli/common/cli.h"
#include "cli/common/task_info.h"

static struct {
	struct terminal_stream to;
	char held[4]; /* for JSON: beginning of a character whose rest is still to come */
	size_t held_len;
} streams[2];

static bool stderr_lost;
static off_t attempt_start = -1; /* offset in standard output of the current attempt; -1 = none, or not seekable */

void
output_stream_begin(bool raw)
{
	FILE *const files[2] = { stdout, stderr };

	for (int i = 0; i < 2; i++)
		streams[i].to = (struct terminal_stream){ .out = files[i], .raw = raw || !isatty(fileno(files[i])) };
}

static void
print_json(int stream, const char *data, size_t size)
{
	struct jsonout json;

	if (size == 0)
		return;
	task_info_json_line(&json, "zkq.output/1");
	jsonout_string(&json, "stream", stream == 2 ? "stderr" : "stdout");
	jsonout_bytes(&json, "data", data, size);
	jsonout_end(&json);
}

/* Length of the UTF-8 that text begins with. *cut: what follows may be the beginning of a character. */
static size_t
utf8_length(const char *text, size_t len, bool *cut)
{
	size_t at = 0;
	unsigned c;
	int size;

	*cut = false;
	while (at < len && (size = terminal_decode(text + at, len - at, &c, cut)) > 0)
		at += (size_t)size;
	return at;
}

/* Only lines that are not UTF-8 go out as base64. Returns how many bytes at the end are to be held back. */
static size_t
print_pieces(int stream, const char *data, size_t size, bool last)
{
	while (size > 0) {
		bool cut;
		size_t good = utf8_length(data, size, &cut), bad;

		if (good == size || (cut && !last)) {
			print_json(stream, data, good);
			return size - good;
		}
		const char *end = memchr(data + good, '\n', size - good);
		bad = end ? (size_t)(end + 1 - data) : size;
		while (good > 0 && data[good - 1] != '\n')
			good--;
		print_json(stream, data, good);
		/* A character that is cut at the end belongs to the next piece here, too. */
		for (size_t back = 1; !end && !last && back < 4 && back < bad - good; back++) {
			if (utf8_length(data + bad - back, back, &cut) == 0 && cut) {
				bad -= back;
				print_json(stream, data + good, bad - good);
				return back;
			}
		}
		print_json(stream, data + good, bad - good);
		data += bad;
		size -= bad;
	}
	return 0;
}

static void
show_json(int stream, const void *data, size_t size)
{
	char *held = streams[stream - 1].held;
	size_t *held_len = &streams[stream - 1].held_len, all = *held_len + size;
	char *text = memory_new(all + 1);

	memcpy(text, held, *held_len);
	if (size)
		memcpy(text + *held_len, data, size);
	*held_len = print_pieces(stream, text, all, size == 0);
	memcpy(held, text + all - *held_len, *held_len);
	free(text);
}

void
output_stream_show(int stream, const void *data, size_t size)
{
	struct terminal_stream *to = &streams[stream - 1].to;

	if (attempt_start < 0 && size)
		attempt_start = lseek(STDOUT_FILENO, 0, fcntl(STDOUT_FILENO, F_GETFL) & O_APPEND ? SEEK_END : SEEK_CUR);
	clearerr(stderr); /* a lost message of our own is not lost output */
	if (settings.json)
		show_json(stream, data, size);
	else
		terminal_stream_write(to, size ? data : NULL, size);
	/* As on standard output, a reader that has gone away is not an error. */
	stderr_lost |= ferror(stderr) && errno != EPIPE;
	fflush(settings.json ? stdout : to->out);
}

bool
output_stream_lost_stderr(void)
{
	return stderr_lost;
}

bool
output_stream_discard(uint64_t stdout_bytes, uint64_t stderr_bytes)
{
	const off_t start = attempt_start;
	struct stat out, err;

	attempt_start = -1;
	if (stdout_bytes == 0)
		return true;
	if (fstat(STDOUT_FILENO, &out) != 0 || fstat(STDERR_FILENO, &err) != 0)
		return false;
	if (S_ISCHR(out.st_mode))
		return true; /* a terminal or /dev/null */
	const bool shared = out.st_dev == err.st_dev && out.st_ino == err.st_ino;
	const off_t written = (off_t)(stdout_bytes + (shared ? stderr_bytes : 0));
	/* Any other size means that truncating would destroy what another process has written. */
	if (settings.json || !S_ISREG(out.st_mode) || start < 0 || out.st_size != start + written)
		return false;
	return ftruncate(STDOUT_FILENO, start) == 0 && lseek(STDOUT_FILENO, start, SEEK_SET) == start;
}

void
output_stream_end(void)
{
	output_stream_show(1, NULL, 0);
	output_stream_show(2, NULL, 0);
}
