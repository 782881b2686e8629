/* SPDX-License-Identifier: Apache-2.0 */
/*
 * timeline.h: collects the events of one task while the logs are read, for --task. The contents of records are
 * displayed without being checked.
 */
#pragma once

#include "tests/audit/checker/step.h"

struct json_t;

struct timeline_entry {
	char *id, *who, *text;
	int64_t zxid, wall_ms, session;
	int server; /* index of the server whose log contains the event */
};

struct timeline {
	const char *wanted; /* a task id, a prefix of an id, or a prefix of its token */
	int server;         /* index of the server whose log is being read */
	struct timeline_entry *lines;
	int count;
	const char *id;  /* id of the selected task; set by timeline_choose() */
	int best_server; /* index of the server whose log has the most events for it */
};

/* Adds an event to the timeline if the task matches the wanted id. */
void timeline_add(const struct step *step, const struct task *task, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/*
 * Adds an event for the end of the attempt whose claim is being deleted. record is the retry record written in the same
 * transaction, or NULL. otherwise describes how the claim ended, and is used if the record does not list the attempt or
 * the worker was lost.
 */
void timeline_attempt(struct step *step, const struct task *task, const struct node *claim, const struct node *record,
    const char *otherwise);
/* Adds an event for the end of the task, from its result or dead letter. */
void timeline_end(struct step *step, const struct task *task, const struct change *change, bool dead);
/* Adds an event for a dead letter that a user discarded or retried, from the result that replaces it. */
void timeline_discarded(struct step *step, const struct task *task, const struct change *change);

#define TIMELINE_NAMES_MAX 512
/*
 * Selects the task and the log to display, and returns the number of matching tasks. If several match, names receives
 * the first few ids, and the timeline must not be printed.
 */
int timeline_choose(struct timeline *timeline, char names[TIMELINE_NAMES_MAX]);
void timeline_print(const struct timeline *timeline, bool utc);
void timeline_json(const struct timeline *timeline, struct json_t *json);
void timeline_free(struct timeline *timeline);
