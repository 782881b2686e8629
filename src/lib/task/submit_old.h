/* SPDX-License-Identifier: Apache-2.0 */
/*
 * submit.h: checks tasks and spells them as JSON.
 */
#pragma once

#include "core/submitter.h"
#include "lib/handle/handle.h"

enum encode_mode {
	SPELL_KEPT,   /* unknown fields in JSON are kept */
	SPELL_STRICT, /* they are refused: they are probably typing mistakes */
	/* the same for a task that is to be made again and again: priority is in the text, who and when is not */
	SPELL_TEMPLATE,
};

/*
 * Checks a task, and makes one line of JSON of it and what the submitter must know about it; all in arena. False:
 * *error says why, and *why is a phrase for people, or NULL.
 */
bool submit_encode(struct zkq *handle, const struct zkq_task *given, enum encode_mode spelling, struct arena *arena,
    struct submit_task *to, int *error, const char **why);
