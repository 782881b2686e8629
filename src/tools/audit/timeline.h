/* SPDX-License-Identifier: Apache-2.0 */
/*
 * timeline.h: the story of one task in words, gathered while each log is read. What records say is shown, not judged.
 */
#pragma once

#include "tools/audit/step.h"

struct json_t;

struct timeline_entry {
	char *id, *who, *text;
	int64_t zxid, wall_ms, session;
	int server; /* whose log tells it */
};

struct timeline {
	const char *wanted; /* an id, or the beginning of one, or of its last part */
	int server;         /* whose log is read now */
	struct timeline_entry *lines;
	int count;
	const char *id; /* of the task that is meant, once all is read */
	int teller;     /* the server whose log tells most of it */
};

/* Adds a line, when the task is one that is wanted. */
void timeline_add(const struct step *step, const struct task *task, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/*
 * ... how the attempt of a claim that is deleted ended, as its record says; NULL = there is none. otherwise: the words
 * for how the claim was left, where there is no record, or its worker was lost.
 */
void timeline_attempt(struct step *step, const struct task *task, const struct node *claim, const struct node *record,
    const char *otherwise);
/* ... how the task ended, as its result or dead letter says. */
void timeline_end(struct step *step, const struct task *task, const struct change *change, bool dead);
/* ... what a person made of a dead letter, as the result in its place says. */
void timeline_discarded(struct step *step, const struct task *task, const struct change *change);

#define TIMELINE_NAMES_MAX 512
/*
 * Finds which task is meant, and which log tells its story. Returns how many there are: of several the first ones are
 * in names, and none is chosen.
 */
int timeline_choose(struct timeline *story, char names[TIMELINE_NAMES_MAX]);
void timeline_print(const struct timeline *story, bool utc);
void timeline_json(const struct timeline *story, struct json_t *json);
void timeline_free(struct timeline *story);
