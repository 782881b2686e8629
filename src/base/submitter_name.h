/* SPDX-License-Identifier: Apache-2.0 */
/*
 * submitter_name.h: finds the user in the submitter of a task.
 *
 * A submitter is normally USER@HOST. A name that zkq-web has authenticated has no host, but may be a mail address, so
 * the text alone does not identify the user. zkq-web therefore stores such a name separately, as the task's person.
 * In both functions, the submitter and the person may be NULL. Any thread may call them.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

/* A part of the submitter or of the person. It does not end with a NUL. */
struct submitter_user {
	const char *name;
	size_t len; /* 0 if the task has no submitter */
};

/* Returns the user to whom a task is charged: the person, or else the submitter without its host. */
struct submitter_user submitter_name_parse(const char *submitter, const char *person);
/* Returns whether wanted is the person, the submitter, or a part of the submitter that an @ follows. */
bool submitter_name_matches(const char *submitter, const char *person, const char *wanted);
