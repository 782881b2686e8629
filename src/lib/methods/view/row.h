/* SPDX-License-Identifier: Apache-2.0 */
/*
 * row.h: the rows of the methods in this directory, which summarize the cluster for the web console. A row may propose
 * a next step: a command line and, if that changes something, the equivalent call of a method.
 */
#pragma once

#include "lib/handle/method.h"

/* Adds "command". A NULL argument ends it early. */
#define PUT_COMMAND(row, ...) put_command(row, (const char *const[]){ __VA_ARGS__, NULL })
void put_command(json_t *row, const char *const *argv);
/* Adds "action". Takes ownership of request. count is the number of tasks that it affects, or 0. */
void put_action(json_t *row, const char *method, json_t *request, int64_t count);
/* Sorts an array by an integer member, the largest first. Equal rows keep their order. */
void sort_rows(json_t *rows, const char *key);
/* Adds the first max rows as the member key, and the number of the others as KEY_more. Takes ownership of rows. */
void put_rows(json_t *reply, const char *key, json_t *rows, size_t max);

/* The problems of cluster.overview, the worst first. api/console.json describes them. */
enum problem {
	PROBLEM_NO_LEADER,
	PROBLEM_NO_WORKER,
	PROBLEM_DOCTOR_ERROR,
	PROBLEM_ALWAYS_FAILS,
	PROBLEM_SCHEDULE_INVALID,
	PROBLEM_SCHEDULE_FAILED,
	PROBLEM_SCHEDULE_MISSED,
	PROBLEM_NO_MATCH,
	PROBLEM_QUEUE_UNSERVED,
	PROBLEM_WORKER_LOST,
	PROBLEM_WORKER_UNHEALTHY,
	PROBLEM_WORKER_FAILING,
	PROBLEM_QUEUE_PAUSED,
	PROBLEM_SCHEDULE_PAUSED,
	PROBLEM_SCHEDULE_OVERDUE,
	PROBLEM_DEAD_LETTERS,
	PROBLEM_WORKER_DOWN,
	PROBLEM_QUEUE_UNREADABLE,
	PROBLEM_DOCTOR_WARNING,
	PROBLEMS
};

/* Failures count for this long. */
#define FAILURES_PERIOD_MS (24 * HOUR_MS)
/* A pause without an end time is reported as forgotten after this long, even if no task is waiting for it. */
#define FORGOTTEN_MS (24 * HOUR_MS)

/*
 * Returns a new row for a problem, with its standard title and the given detail. kind is the type of the subject, such
 * as "worker". since_ms may be 0.
 */
json_t *problem_new(enum problem problem, const char *kind, const char *subject, int64_t since_ms, const char *format,
    ...) __attribute__((format(printf, 5, 6)));
/* Returns "exit 2: no such table" for a task or attempt that has failed. line replaces its error line unless NULL. */
const char *describe_failure(struct arena *arena, const json_t *task, const char *line);
/* Returns "Paused by anna (disk swap)" for a queue or schedule. */
const char *describe_pause(struct arena *arena, const json_t *paused);
/* Returns "s" unless count is 1. */
const char *plural_s(int64_t count);
