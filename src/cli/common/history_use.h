/* SPDX-License-Identifier: Apache-2.0 */
/*
 * history_use.h: when a command searches the history, and what it prints if its answer may lack tasks. See "The
 * contract" in zkq-history(7).
 */
#pragma once

#include "cli/common/call.h"

/* What a command does if a period, a schedule or a name needs the history, and the user has given no option. */
enum automatic_search {
	SEARCH_NEVER,   /* the default, for commands that change tasks; but see history_use_allow_later() */
	SEARCH_OR_FAIL, /* a history that cannot be read is an error */
	SEARCH_OR_WARN, /* it is only a warning */
};

extern struct history_use {
	bool always, never;              /* the options --history and --no-history */
	enum automatic_search automatic; /* a command with HISTORY_ROWS sets it before it selects tasks */
	bool needs_since;                /* --schedule and --until alone cause no automatic search */
	bool lacks_queue_option;         /* a message must not propose -Q */
} history_use;

/* Only for commands that change no task. */
/* clang-format off */
#define HISTORY_ROWS \
	{ .name = "history", .kind = OPTION_FLAG, .into = &history_use.always, \
	    .help = "search all of the queues' history, which has older results" }, \
	{ .name = "no-history", .kind = OPTION_FLAG, .into = &history_use.never, \
	    .help = "do not search it, even for a period, schedule or name" }
/* clang-format on */

/* Returns whether the command may search the history unasked. */
bool history_use_is_automatic(void);
/* Returns whether the selector in a request has a period or schedule that asks for such a search. */
bool history_use_reaches_back(const json_t *request);
/* If the command may search unasked, lets a request with a selector search the history as far as needed. */
void history_use_allow(json_t *request);
/*
 * Like history_use_allow(), but only for the results that would be in ZooKeeper if its memory had sufficed. A command
 * that may merely warn about the history does without them.
 */
void history_use_allow_displaced(json_t *request);
/*
 * Lets a request search the history for a later task of a name that has a task in ZooKeeper. Commands that change tasks
 * search too, because they would otherwise act on an outdated task.
 */
void history_use_allow_later(json_t *request);
/* Prints how to do without the store, after this request has failed to search the history for the name word. */
void history_use_advise(const json_t *request, const char *word);
/*
 * Prints on standard error what a reply, which may be NULL, has noted about the history: that it was left out, is
 * unreadable, or has lost records. word is the name that was looked up, or NULL for a list.
 */
void history_use_report(const json_t *reply, const char *word);
