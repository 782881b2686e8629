/* SPDX-License-Identifier: Apache-2.0 */
/*
 * history_use.c: the library decides whether a list needs the history; this file only permits the search.
 */
#include "config.h"

#include "cli/common/history_use.h"

#include <sys/param.h>

#include "cli/common/task_view.h"

struct history_use history_use;

bool
history_use_is_automatic(void)
{
	return history_use.automatic != SEARCH_NEVER && !history_use.always && !history_use.never;
}

bool
history_use_reaches_back(const json_t *request)
{
	if (!history_use_is_automatic())
		return false;
	if (get_string(request, "since"))
		return true;
	return !history_use.needs_since && (get_string(request, "until") || get_string(request, "schedule"));
}

void
history_use_allow(json_t *request)
{
	if (history_use_is_automatic())
		put_string(request, "auto_history", history_use.automatic == SEARCH_OR_WARN ? "optional" : "required");
}

void
history_use_allow_displaced(json_t *request)
{
	if (history_use.automatic != SEARCH_OR_FAIL || !history_use_is_automatic())
		return;
	history_use_allow(request);
	put_bool(request, "history", false);
}

void
history_use_allow_later(json_t *request)
{
	if (history_use.always || history_use.never)
		return;
	put_string(request, "auto_history", history_use.automatic == SEARCH_OR_WARN ? "optional" : "required");
}

void
history_use_advise(const json_t *request, const char *word)
{
	const bool can_narrow = !get_string(request, "queue") && !history_use.lacks_queue_option;

	if (history_use.automatic == SEARCH_NEVER)
		cli_message("%s: give the id of the task, because the history may have a later task of this name",
		    word);
	else
		cli_message("%s: add %s--no-history to search only ZooKeeper", word,
		    can_narrow ? "-Q to search only one queue, or " : "");
}

/* A queue can have dozens of losses, so one line covers all of them. */
static void
report_losses(const json_t *losses)
{
	const char *queue = get_string(json_array_get(losses, 0), "queue");
	int64_t since_ms = INT64_MAX, until_ms = 0;
	bool has_others = false;
	char since[32], until[32];

	EACH_ITEM (loss, losses) {
		since_ms = MIN(since_ms, get_time(loss, "since"));
		until_ms = MAX(until_ms, get_time(loss, "until"));
		has_others |= !has_string(loss, "queue", queue);
	}
	cli_message("warning: the history of queue %s%s is incomplete: tasks that ended %s%s%s%s may be missing; "
		    "'zkq usage' lists the gaps",
	    queue, has_others ? " and others" : "", since_ms ? "between " : "before ",
	    since_ms ? cli_format_time(since_ms, since) : "", since_ms ? " and " : "",
	    cli_format_time(until_ms, until));
}

static void
report_omission(const char *word)
{
	const bool has_option = history_use.automatic != SEARCH_NEVER;

	if (word && has_option)
		cli_message(
		    "%s: the history was left out; add --history to search it for a name (not for a shortened id)",
		    word);
	else if (word)
		cli_message(
		    "%s: the history was left out, and may have a later task of this name; see 'zkq status --history'",
		    word);
	else if (has_option)
		cli_message("the history was left out, and may have more tasks; add --history to include it");
	else
		cli_message(
		    "the history was left out, because its tasks cannot be changed; see 'zkq status --history'");
}

void
history_use_report(const json_t *reply, const char *word)
{
	if (get_string(reply, "history_error")) {
		cli_message("warning: tasks may be missing: %s", print_advice(get_string(reply, "history_error")));
		return;
	}
	if (settings.quiet)
		return;
	if (get_bool(reply, "history_omitted") && !history_use.never)
		report_omission(word);
	if (get_element(reply, "history_losses", 0))
		report_losses(json_object_get(reply, "history_losses"));
}
