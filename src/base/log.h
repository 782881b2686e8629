/* SPDX-License-Identifier: Apache-2.0 */
/*
 * log.h: logging. Each message is one line, written to stderr unless a sink is set. Only one thread may log at a time.
 *
 * A message begins with its subject ("session:", "task default.4.k3v9:", "worker w1:"). Control characters are escaped,
 * as in \x1b. If JOURNAL_STREAM identifies our stderr, each line is prefixed with its journal priority ("<3>").
 * Otherwise it is prefixed with the time in UTC and, except for LEVEL_INFO, its level.
 *
 * After log_open(), a background thread writes the lines, so logging never blocks on stderr. Lines are dropped if the
 * buffer is full or the write fails, and their number is logged as soon as possible.
 */
#pragma once

#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>

enum log_level {
	LEVEL_ERROR,   /* an operation failed */
	LEVEL_WARNING, /* an operator should investigate */
	LEVEL_INFO,    /* normal events; only a few lines per hour on a quiet cluster */
	LEVEL_DEBUG,
	LEVELS
};

enum log_format {
	LOG_TEXT, /* plain text, for terminals, files and the journal */
	LOG_JSON, /* a JSON object per line: time, level, program, pid, message */
};

/*
 * Starts the writer thread and registers log_flush() with atexit(). program is borrowed. Messages more verbose than
 * max_level are discarded; before this call the limit is LEVEL_INFO.
 */
void log_open(const char *program, enum log_level max_level);
/* Waits until all queued lines are written, but at most one second. */
void log_flush(void);
/* Returns the number of lines dropped since the program started. */
uint64_t log_dropped(void);
void log_set_level(enum log_level max_level);
enum log_level log_get_level(void);
/* Parses "error", "warning", "info" or "debug". Returns false for any other text. */
bool log_level_parse(const char *text, enum log_level *level);

void log_set_format(enum log_format format);
enum log_format log_get_format(void);
/* Parses "text" or "json". Returns false for any other text. */
bool log_format_parse(const char *text, enum log_format *format);

/*
 * A sink lets a test read the log. It receives each message, without time, level or newline, in place of stderr.
 * Setting NULL restores stderr.
 */
typedef void log_sink_fn(void *context, enum log_level level, const char *line);
void log_set_sink(log_sink_fn *sink, void *context);

void log_write(enum log_level level, const char *format, ...) __attribute__((format(printf, 2, 3)));

#define log_error(...) log_write(LEVEL_ERROR, __VA_ARGS__)
#define log_warning(...) log_write(LEVEL_WARNING, __VA_ARGS__)
#define log_info(...) log_write(LEVEL_INFO, __VA_ARGS__)
#define log_debug(...) log_write(LEVEL_DEBUG, __VA_ARGS__)
