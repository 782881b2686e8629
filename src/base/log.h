/* SPDX-License-Identifier: Apache-2.0 */
/*
 * log.h: what programs say about themselves. One line per message, to stderr unless a sink is set.
 *
 * A line begins with its subject ("session:", "task default.4.k3v9:", "worker w1:") and is made harmless for
 * terminals and log files: control characters inside it are shown as \x1b. With JOURNAL_STREAM naming our stderr, each
 * line gets the journal's priority ("<3>"), else the time in UTC and, unless it is informational, its level.
 * For one thread at a time.
 *
 * After log_open() nothing here waits for whoever reads stderr: a thread writes. When too much waits for it, or it
 * cannot write, lines are dropped, and the log says how many as soon as it can.
 */
#pragma once

#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>

enum log_level {
	LEVEL_ERROR,   /* something asked for could not be done */
	LEVEL_WARNING, /* something an operator should look at */
	LEVEL_INFO,    /* what happened, few lines in a quiet hour */
	LEVEL_DEBUG,
	LEVELS
};

enum log_format {
	LOG_TEXT, /* for people or the journal */
	LOG_JSON, /* one object a line: time, level, program, pid, message */
};

/*
 * program is kept, not copied. Starts the thread that writes; the process then calls log_flush() at exit. Lines above
 * max_level are dropped. Before this call, LEVEL_INFO is the limit.
 */
void log_open(const char *program, enum log_level max_level);
/* Waits until all is written, but at most a second. */
void log_flush(void);
/* Lines that were dropped since the program began. */
uint64_t log_dropped(void);
void log_set_level(enum log_level max_level);
enum log_level log_get_level(void);
/* "error", "warning", "info", "debug"; false when text is none of these. */
bool log_level_parse(const char *text, enum log_level *level);

void log_set_format(enum log_format format);
enum log_format log_get_format(void);
/* "text", "json"; false when text is neither. */
bool log_format_parse(const char *text, enum log_format *format);

/* Takes each line instead of stderr: without time, level or newline. NULL = stderr again. */
typedef void log_sink_fn(void *context, enum log_level level, const char *line);
void log_set_sink(log_sink_fn *sink, void *context);

void log_write(enum log_level level, const char *format, ...) __attribute__((format(printf, 2, 3)));

#define log_error(...) log_write(LEVEL_ERROR, __VA_ARGS__)
#define log_warning(...) log_write(LEVEL_WARNING, __VA_ARGS__)
#define log_info(...) log_write(LEVEL_INFO, __VA_ARGS__)
#define log_debug(...) log_write(LEVEL_DEBUG, __VA_ARGS__)
