/* SPDX-License-Identifier: Apache-2.0 */
/*
 * row.h: the rows of the methods in this directory, which summarize the cluster for the web console. A row may propose
 * a next step: a command line and, if that changes something, the equivalent call of a method.
 */
#pragma once

#include "core/model/problem.h"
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

/* Returns a new row for a problem of the list, with its next step. api/console.json describes it. */
json_t *describe_problem(const struct problem_list *list, const struct problem *problem);
/* Returns "paused by anna (disk swap)" for a queue or schedule, in the arena. */
const char *describe_pause(struct arena *arena, const json_t *paused);
/* Adds the step "zkq cron VERB" for a schedule, with the action schedule.VERB. */
void put_schedule_step(json_t *row, const char *queue, const char *name, const char *verb);
/*
 * Sets the step for the failed runs of a stored job, which is to list them. Someone may have redone the work of a run
 * in another way, so zkq proposes no retry.
 */
void put_stored_job_step(json_t *row, const char *queue, const char *name);
/*
 * Adds the step that retries count failures, or dismisses them if they are invalid. The command is made from the
 * request, which is taken over, so both select the same tasks.
 */
void put_failure_step(json_t *row, bool invalid, json_t *request, int64_t count);
