/* SPDX-License-Identifier: Apache-2.0 */
/*
 * dropped_inputs.c: compares the stored files of a task with those that replace them.
 */
#include "config.h"

#include "cli/task/dropped_inputs.h"

#include <stdio.h>

#include "base/exit_codes.h"
#include "base/words.h"
#include "cli/common/task_view.h"
#include "cli/files/files_stored.h"

static int
refuse_dropped(const json_t *old, const struct manifest *stored, const struct manifest *sent)
{
	const char *first = NULL;
	long long count = 0;

	EACH_ENTRY (entry, stored) {
		const bool is_replaced = entry->flags & ENTRY_PROGRAM && options_given("script");

		if (is_replaced || !manifest_may_hold_data(entry) || manifest_find(sent, entry->path))
			continue;
		if (count++ == 0)
			first = entry->path;
	}
	if (count == 0)
		return 0;

	char more[64] = "";

	if (count > 1)
		snprintf(more, sizeof more, " and %lld more file%s", count - 1, plural(count - 1));
	return cli_fail(EXIT_NO, "Invalid", TASK_ID(old), true,
	    "%s: not retried: it would lose %s%s, because it has not recorded where its files came from; give all of "
	    "them with --send, or submit a new task",
	    TASK_ID(old), first, more);
}

int
dropped_inputs_check(const json_t *old, const json_t *changes)
{
	const char *queue = get_string(old, "queue");
	const json_t *job = json_object_get(old, "job");
	struct manifest stored = { 0 }, sent = { 0 };
	int code =
	    job ? files_load_job(queue, job, &stored) : files_load_sent(queue, json_object_get(old, "task"), &stored);

	if (code == 0)
		code = files_load_sent(queue, changes, &sent);
	if (code == 0)
		code = refuse_dropped(old, &stored, &sent);
	manifest_free(&stored);
	manifest_free(&sent);
	return code == FILES_INVALID ? EXIT_NO : code;
}
