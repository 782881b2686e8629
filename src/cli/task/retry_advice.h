/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry_advice.h: proposes the commands with which the user can answer a refusal of "zkq retry".
 */
#pragma once

#include "base/members.h"

/* The parts of the running command line that a proposal keeps. Each value includes the next. */
enum retry_part {
	RETRY_SELECTION,   /* the ids, or the options that select tasks */
	RETRY_CORRECTIONS, /* the options that change the selected tasks, or choose their members */
	RETRY_OTHERS,      /* such as --follow and --url */
};

/* Returns a variant of the running command for a shell, with arrays of further options and ids. The caller frees it. */
char *retry_format_command(const json_t *words, enum retry_part kept, const json_t *ids);
/* Returns whether the command line has any of RETRY_CORRECTIONS. */
bool retry_has_corrections(void);
/* Prints the running command line with an array of further options, of which it takes ownership. */
void retry_propose(const char *purpose, json_t *words);
/*
 * Ends the command because earlier corrections would override edits. hidden is from overrides_find_hidden(). Unless the
 * task is the only selected one, the proposed commands name it alone.
 */
_Noreturn void retry_refuse_hidden_edits(const json_t *old, json_t *hidden, bool is_alone);
