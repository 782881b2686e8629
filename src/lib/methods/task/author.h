/* SPDX-License-Identifier: Apache-2.0 */
/*
 * author.h: the only code that writes the submitter of a task. prepare.c applies it to every task after all merging,
 * so that no part of a request can name another user.
 */
#pragma once

#include "base/members.h"
#include "codec/json.h"

struct task_author {
	const char *by;     /* NULL for the task of a schedule, whose runs have no submitter */
	const char *person; /* the name that zkq-web has authenticated, or NULL */
};

/*
 * Replaces everything in a task that names an author. The task may be a shallow copy. A member of the wrong type stays,
 * so that the codec reports it.
 */
void author_set(json_t *task, struct task_author author);
/*
 * Does the same for the text of a valid task, of which spec is the decoded form. Returns the text or a new one in the
 * arena. The user's bytes stay as they are if the submitter only has to be added.
 */
const char *author_set_in_text(struct arena *arena, const char *text, const struct task_spec *spec,
    struct task_author author);
/* For a stage or the shared fields of a job, which are stored with their unknown members and have no author. */
void author_remove(json_t *object);
