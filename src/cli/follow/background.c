/* SPDX-License-Identifier: Apache-2.0 */
/*
 * background.c: polls the claims of the followed task or job; see background.h.
 */
#include "config.h"

#include "cli/follow/background.h"

#include <stdio.h>
#include <sys/param.h>

#include "cli/common/call.h"
#include "cli/common/task_view.h"
#include "cli/follow/job_progress.h"

/* A query lists the claims of all workers, so a long task is checked only twice during the default wait. */
#define FIRST_DELAY_MS 5000
#define LAST_DELAY_MS 60000

static struct {
	char id[ZKQ_ID_SIZE]; /* "" = nothing is followed */
	bool is_job;
	int64_t delay_ms;
	json_t *counts;  /* of the job's members, from its last progress */
	json_t *printed; /* the set of the messages that were printed */
} state;

static void check(void);

static void
on_checked(void *context, int error, json_t *reply)
{
	if (!state.id[0])
		return;

	EACH_ITEM (task, json_object_get(reply, "items")) {
		const char *message = get_string(task, "message");

		if (!message || !get_bool(task, "waits_for_background") || get_bool(state.printed, message))
			continue;
		put_bool(state.printed, message, true);
		job_progress_erase();
		cli_message("%s: the command has succeeded, but the task is %s; see --orphans in zkq-submit(1)",
		    TASK_ID(task), message);
	}
	state.delay_ms = MIN(state.delay_ms * 3 / 2, LAST_DELAY_MS);
	cli_set_timer(state.delay_ms, check);
}

static void
check(void)
{
	if (!state.id[0])
		return;
	if (!state.is_job)
		cli_start("task.get", json_pack("{s[s] sb}", "ids", state.id, "literal_ids", true), NULL, on_checked,
		    NULL);
	else if (get_count(state.counts, "running") > 0)
		cli_start("task.select", json_pack("{s[s+] s[s]}", "ids", state.id, "[*]", "states", "running"), NULL,
		    on_checked, NULL);
}

static void
restart_checks(void)
{
	state.delay_ms = FIRST_DELAY_MS;
	cli_set_timer(state.delay_ms, check);
}

void
background_begin(const char *id, bool is_job)
{
	background_end();
	if (settings.quiet)
		return;
	snprintf(state.id, sizeof state.id, "%s", id);
	state.is_job = is_job;
	state.printed = json_object();
	restart_checks();
}

void
background_note_progress(const json_t *progress)
{
	json_t *counts = json_object_get(progress, "counts");

	if (!state.id[0] || json_equal(counts, state.counts))
		return;
	json_decref(state.counts);
	state.counts = json_incref(counts);
	restart_checks();
}

void
background_end(void)
{
	json_decref(state.counts);
	json_decref(state.printed);
	state.counts = state.printed = NULL;
	state.id[0] = '\0';
}
