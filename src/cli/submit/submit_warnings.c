/* SPDX-License-Identifier: Apache-2.0 */
/*
 * submit_warnings.c: warnings about tasks that have been accepted; see submit.h.
 */
#include "config.h"

#include <unistd.h>

#include "base/words.h"
#include "cli/common/task_view.h"
#include "cli/submit/submit.h"

/* timeout for finding out whether the new task can start; a warning is not worth a longer wait */
#define EXPLAIN_MS 2000

void
submit_print_warnings(const json_t *reply)
{
	if (!settings.quiet)
		cli_print_warnings(json_object_get(reply, "warnings"));
}

void
submit_warn_if_failed(const json_t *item)
{
	const json_t *result = json_object_get(item, "result");
	const char *id = get_string(item, "id");
	char state[32], buffer[TASK_TEXT_SIZE];

	if (get_bool(item, "existed") && !get_string(item, "state"))
		cli_message("%s: an earlier task has this idempotency key; for its state, see 'zkq show %s'", id, id);
	if (!result)
		return;

	const char *outcome = task_outcome(result, buffer);
	const char *advice =
	    get_string(result, "retried_as") ? "nothing was added" : "to run it again, use zkq retry or a new key";

	cli_message("%s: the %s with this idempotency key has already ended as %s%s%s%s; %s", id,
	    json_object_get(result, "job") ? "job" : "task", task_state_title(result, state), *outcome ? " (" : "",
	    outcome, *outcome ? ")" : "", print_advice(advice));
}

static void
warn_about_workers(const char *id, const json_t *task)
{
	const char *reason = get_string_or(task, "reason", "");
	const char *remedy = get_string(task, "remedy");
	json_t *example = NULL;
	char text[TASK_TEXT_SIZE];

	EACH_ITEM (worker, json_object_get(task, "workers")) {
		if (!has_any(worker, "reason", "NoMatch WorkerLost")) {
			if (has_word("NoLeader QueuePaused Draining", reason) && remedy)
				cli_message("warning: %s cannot start yet, because %s: %s", id, task_reason(task, text),
				    print_advice(remedy));
			return;
		}
		if (!example && get_string(worker, "detail"))
			example = worker;
	}

	/* The remedy is about the workers only if nothing else, such as a hold or a start time, delays the task. */
	if (has_word("NoMatch NoWorker", reason) && remedy)
		cli_message("warning: no worker can run %s: %s; see 'zkq explain %s'", id, print_advice(remedy), id);
	else if (example)
		cli_message("warning: no worker can run %s (%s: %s); see 'zkq explain %s'", id,
		    get_string(example, "worker"), get_string(example, "detail"), id);
	else
		cli_message("warning: no worker can run %s, because none is up; see 'zkq worker list'", id);
}

void
submit_warn_if_stuck(const char *id)
{
	json_t *reply;

	if (!isatty(STDERR_FILENO))
		return;

	json_t *request = json_pack("{s[s] sb}", "ids", id, "literal_ids", true);
	put_ms(request, "timeout_seconds", EXPLAIN_MS);
	cli_try("task.explain", request, NULL, NULL, &reply);

	const json_t *task = get_element(reply, "items", 0);
	if (json_object_get(task, "next_member"))
		task = json_object_get(task, "next_member");
	if (json_is_array(json_object_get(task, "workers")) && !task_has_ended(task) && !get_string(task, "worker"))
		warn_about_workers(id, task);
}
