/* SPDX-License-Identifier: Apache-2.0 */
/*
 * log.c: formats log lines and writes them from a background thread.
 */
#include "config.h"

#include "base/log.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/terminal.h"
#include "core/util/keywords.h"

#define LINE_SIZE 2048 /* longer messages are truncated; exceeds any path or id that we log */
#define LINE_MAX_BYTES (2 * LINE_SIZE + 256)
#define LINES_SIZE (1024 * 1024) /* buffer for about 10,000 lines, enough for a burst with --verbose */
#define ERRORS_SIZE (16 * 1024)  /* part of the buffer reserved for errors, which explain why a process exits */
#define FLUSH_MS 1000
#define WRITER_STACK (128 * 1024)

static const char *const level_words[LEVELS] = { LOG_LEVEL_KEYWORDS(KEYWORD_AT) };
static const int syslog_priorities[LEVELS] = {
	[LEVEL_ERROR] = 3, [LEVEL_WARNING] = 4, [LEVEL_INFO] = 6, [LEVEL_DEBUG] = 7
};

static struct {
	const char *program;
	enum log_level max;
	enum log_format format;
	bool journal, journal_known;
	log_sink_fn *sink;
	void *context;
} state = { .max = LEVEL_INFO };

/*
 * Returns true if stderr is the systemd journal. Children with a redirected stderr inherit JOURNAL_STREAM too, so its
 * device and inode must match.
 */
static bool
stderr_is_journal(void)
{
	const char *text = getenv("JOURNAL_STREAM");
	uintmax_t device, inode;
	struct stat stat;

	return text && sscanf(text, "%ju:%ju", &device, &inode) == 2 && fstat(STDERR_FILENO, &stat) == 0 &&
	    stat.st_dev == device && stat.st_ino == inode;
}

/* ---- writing ---- */

/*
 * A buffer of lines for the writer thread. Writing to stderr can block indefinitely: on a terminal after Ctrl-S, a full
 * pipe or a dead mount. O_NONBLOCK is no solution, because it has no effect on files, and would affect every process
 * that shares the terminal or pipe, such as the user's shell.
 */
struct lines {
	char text[LINES_SIZE];
	size_t len;
	uint64_t dropped; /* lines dropped after these because the buffer was full */
};

/*
 * The double buffer. It is separate from the initialized struct writer so that it goes into .bss, instead of adding 2
 * MB of zeros to every executable.
 */
static struct lines buffers[2];

static struct {
	pthread_mutex_t lock;   /* protects the members below and state.format */
	pthread_cond_t changed; /* initialized by start_writer() */
	struct lines *next;     /* the buffer being filled; the thread writes the other one */
	bool started, writing;
	uint64_t dropped; /* total since the program started */
} writer = { .lock = PTHREAD_MUTEX_INITIALIZER, .next = buffers };

/*
 * Writes a line, normally with one write(2), so that lines of processes sharing stderr do not interleave. Returns false
 * on error.
 */
static bool
put_line(const char *line, size_t len)
{
	static bool cut; /* the previous line was written only partly, as on a full disk */

	if (cut && write(STDERR_FILENO, "\n", 1) == 1)
		cut = false;
	for (size_t at = 0; at < len;) {
		ssize_t n = write(STDERR_FILENO, line + at, len - at);

		if (n > 0) {
			at += (size_t)n;
		} else if (n < 0 && errno == EAGAIN) { /* another process made stderr non-blocking */
			poll(&(struct pollfd){ .fd = STDERR_FILENO, .events = POLLOUT }, 1, -1);
		} else if (n == 0 || errno != EINTR) {
			cut = cut || at > 0;
			return false;
		}
	}
	return true;
}

static size_t compose_line(char line[LINE_MAX_BYTES], enum log_level level, const char *text);

static bool
report_dropped(uint64_t dropped)
{
	char line[LINE_MAX_BYTES], text[96];

	snprintf(text, sizeof text, "log: %" PRIu64 " lines were dropped: they could not be written", dropped);
	pthread_mutex_lock(&writer.lock);
	size_t len = compose_line(line, LEVEL_WARNING, text);
	pthread_mutex_unlock(&writer.lock);
	return put_line(line, len);
}

/* Writes a buffer of lines and reports dropped ones. Returns the number of lines that could not be written. */
static uint64_t
put_lines(const struct lines *lines)
{
	static uint64_t unreported; /* dropped lines that have not been reported yet */
	uint64_t failed = 0;

	for (size_t at = 0; at < lines->len;) {
		size_t len =
		    (size_t)((const char *)memchr(lines->text + at, '\n', lines->len - at) + 1 - (lines->text + at));

		if (unreported && report_dropped(unreported))
			unreported = 0;
		if (unreported || !put_line(lines->text + at, len)) {
			unreported++;
			failed++;
		}
		at += len;
	}
	unreported += lines->dropped;
	if (unreported && report_dropped(unreported))
		unreported = 0;
	return failed;
}

static void *
write_lines(void *unused)
{
	(void)unused;
	pthread_mutex_lock(&writer.lock);
	for (;;) {
		while (writer.next->len == 0)
			pthread_cond_wait(&writer.changed, &writer.lock);
		struct lines *lines = writer.next;
		writer.next = &buffers[lines == buffers];
		writer.writing = true;
		pthread_mutex_unlock(&writer.lock);
		uint64_t failed = put_lines(lines);
		pthread_mutex_lock(&writer.lock);
		writer.dropped += failed;
		lines->len = 0;
		lines->dropped = 0;
		writer.writing = false;
		pthread_cond_broadcast(&writer.changed);
	}
	return NULL;
}

static void
enqueue_line(enum log_level level, const char *line, size_t len)
{
	pthread_mutex_lock(&writer.lock);
	struct lines *next = writer.next;
	if (next->len + len + (level == LEVEL_ERROR ? 0 : ERRORS_SIZE) <= sizeof next->text) {
		memcpy(next->text + next->len, line, len);
		next->len += len;
		pthread_cond_broadcast(&writer.changed);
	} else {
		next->dropped++;
		writer.dropped++;
	}
	pthread_mutex_unlock(&writer.lock);
}

void
log_flush(void)
{
	struct timespec until;

	clock_gettime(CLOCK_MONOTONIC, &until);
	until.tv_sec += FLUSH_MS / 1000;
	pthread_mutex_lock(&writer.lock);
	while ((writer.next->len > 0 || writer.writing) &&
	    pthread_cond_timedwait(&writer.changed, &writer.lock, &until) == 0)
		;
	pthread_mutex_unlock(&writer.lock);
}

uint64_t
log_dropped(void)
{
	pthread_mutex_lock(&writer.lock);
	uint64_t dropped = writer.dropped;
	pthread_mutex_unlock(&writer.lock);
	return dropped;
}

/* Starts the writer thread. If that fails, lines are written synchronously. */
static void
start_writer(void)
{
	sigset_t all, before;
	pthread_attr_t attr;
	pthread_condattr_t monotonic;
	pthread_t thread;

	pthread_condattr_init(&monotonic);
	pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
	pthread_cond_init(&writer.changed, &monotonic);
	pthread_condattr_destroy(&monotonic);
	pthread_attr_init(&attr);
	pthread_attr_setstacksize(&attr, WRITER_STACK);
	pthread_attr_setdetachstate(&attr, PTHREAD_CREATE_DETACHED);
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	writer.started = pthread_create(&thread, &attr, write_lines, NULL) == 0 && atexit(log_flush) == 0;
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	pthread_attr_destroy(&attr);
}

/* ---- settings ---- */

void
log_open(const char *program, enum log_level max_level)
{
	state.program = program;
	state.max = max_level;
	state.journal = stderr_is_journal();
	state.journal_known = true;
	if (!writer.started)
		start_writer();
}

void
log_set_level(enum log_level max_level)
{
	state.max = max_level;
}

enum log_level
log_get_level(void)
{
	return state.max;
}

bool
log_level_parse(const char *text, enum log_level *level)
{
	for (int i = 0; i < LEVELS; i++)
		if (strcmp(level_words[i], text) == 0) {
			*level = (enum log_level)i;
			return true;
		}
	return false;
}

void
log_set_format(enum log_format format)
{
	pthread_mutex_lock(&writer.lock);
	state.format = format;
	pthread_mutex_unlock(&writer.lock);
}

enum log_format
log_get_format(void)
{
	return state.format;
}

bool
log_format_parse(const char *text, enum log_format *format)
{
	static const char *const words[] = { LOG_FORMAT_KEYWORDS(KEYWORD_AT) };

	for (size_t i = 0; i < sizeof words / sizeof *words; i++)
		if (strcmp(words[i], text) == 0) {
			*format = (enum log_format)i;
			return true;
		}
	return false;
}

void
log_set_sink(log_sink_fn *sink, void *context)
{
	state.sink = sink;
	state.context = context;
}

/* ---- lines ---- */

/* Escapes text for a JSON string. text must be UTF-8 without control characters, as from terminal_safe(). */
static void
escape_json(const char *text, char *out, size_t size)
{
	size_t used = 0;

	for (; *text && used + 3 < size; text++) {
		if (*text == '"' || *text == '\\')
			out[used++] = '\\';
		out[used++] = *text;
	}
	out[used] = '\0';
}

static int
write_json(char *line, size_t size, const char *stamp, int ms, enum log_level level, const char *text)
{
	char escaped[2 * LINE_SIZE];

	escape_json(text, escaped, sizeof escaped);
	return snprintf(line, size,
	    "{\"time\":\"%s.%03dZ\",\"level\":\"%s\",\"program\":\"%s\",\"pid\":%ld,\"message\":\"%s\"}\n", stamp, ms,
	    level_words[level], state.program ? state.program : "", (long)getpid(), escaped);
}

static size_t
compose_line(char line[LINE_MAX_BYTES], enum log_level level, const char *text)
{
	char stamp[32];
	struct timespec now;
	struct tm tm;
	int len;

	const char *colon = state.program ? ": " : "";
	const char *program = state.program ? state.program : "";
	clock_gettime(CLOCK_REALTIME, &now);
	gmtime_r(&now.tv_sec, &tm);
	strftime(stamp, sizeof stamp, "%Y-%m-%dT%H:%M:%S", &tm);
	if (state.format == LOG_JSON) {
		len = write_json(line, LINE_MAX_BYTES, stamp, (int)(now.tv_nsec / 1000000), level, text);
	} else if (state.journal) {
		len = snprintf(line, LINE_MAX_BYTES, "<%d>%s\n", syslog_priorities[level], text);
	} else {
		bool plain = level == LEVEL_INFO;
		len = snprintf(line, LINE_MAX_BYTES, "%s.%03dZ %s%s%s%s%s\n", stamp, (int)(now.tv_nsec / 1000000),
		    program, colon, plain ? "" : level_words[level], plain ? "" : ": ", text);
	}
	if (len >= LINE_MAX_BYTES) {
		len = LINE_MAX_BYTES - 1;
		line[len - 1] = '\n';
	}
	return (size_t)len;
}

static void
write_line(enum log_level level, const char *text)
{
	char line[LINE_MAX_BYTES];

	if (!state.journal_known) {
		state.journal = stderr_is_journal();
		state.journal_known = true;
	}
	size_t len = compose_line(line, level, text);
	if (writer.started)
		enqueue_line(level, line, len);
	else
		put_line(line, len); /* a failure cannot be reported anywhere */
}

void
log_write(enum log_level level, const char *format, ...)
{
	char raw[LINE_SIZE / 2], text[LINE_SIZE];
	int saved = errno;
	va_list list;

	if (level > state.max)
		return;
	va_start(list, format);
	int len = vsnprintf(raw, sizeof raw, format, list);
	va_end(list);
	if (len < 0)
		return;
	if ((size_t)len >= sizeof raw)
		len = (int)sizeof raw - 1;
	terminal_safe(raw, (size_t)len, text, sizeof text);
	if (state.sink)
		state.sink(state.context, level, text);
	else
		write_line(level, text);
	errno = saved;
}
