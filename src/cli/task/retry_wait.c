/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry_wait.c: waits for the new tasks, or follows them.
 */
#include "config.h"

#include "cli/task/retry_wait.h"

#include <signal.h>

#include "base/exit_codes.h"
#include "cli/follow/follow_job.h"
#include "cli/task/retry_notes.h"
#include "cli/task/retry_state.h"
#include "cli/task/wait.h"
#include "cli/trust/permit.h"

/* An error of zkq takes precedence, and failures with different codes become EXIT_NO. */
static int
combine_exit_codes(int earlier, int code)
{
	if (earlier == EXIT_ZKQ_ERROR || code == EXIT_ZKQ_ERROR)
		return EXIT_ZKQ_ERROR;
	if (earlier == EXIT_OK)
		return code;
	if (code == EXIT_OK || code == earlier)
		return earlier;
	return EXIT_NO;
}

/* Follows the new tasks one after the other, so that their output does not mix. Returns the exit code of zkq wait. */
static int
follow_new_tasks(void)
{
	int result = EXIT_OK;

	EACH_ITEM (created, retry.created) {
		const char *id = get_string(created, "retried_as");
		const char *old_id = get_string(created, "id");
		const json_t *item = json_object_get(retry.preview, old_id);
		const json_t *job = json_object_get(item, "job");
		const bool trusts_items = !settings.url && permit_has_own_items(id);

		retry_load_permit(item);
		const struct follow_options watch = { .output = true,
			.stored = item,
			.queue = get_string(item, "queue"),
			.retry_of = old_id,
			.is_foreign = !declared_covers(permit_get_declared(), item, trusts_items) };
		const int code = job ? follow_job(id, job, &watch) : follow_task(id, NULL, &watch);

		if (follow_has_stopped())
			return code;
		result = combine_exit_codes(result, code);
	}
	return result;
}

/* Unlike a plain zkq get, --apply updates the files of earlier runs, and brings back none that the user has removed. */
static void
propose_download(void)
{
	bool can_apply = true;

	EACH_ITEM (pair, retry.created) {
		json_auto_t *send_options = permit_get_send_options(get_string(pair, "retried_as"));

		can_apply &= send_options != NULL;
	}
	cli_message("to download the returned files: zkq get %s%s", can_apply ? "--apply " : "",
	    json_array_size(retry.created) == 1 ? "last" : "ID");
}

int
retry_wait(int code)
{
	if (retry.follow) {
		const int result = follow_new_tasks();

		return code == EXIT_OK ? result : EXIT_ZKQ_ERROR;
	}

	json_t *ids = json_array();

	EACH_ITEM (pair, retry.created)
		add_string(ids, get_string(pair, "retried_as"));

	/* As in zkq wait, a signal ends the command, and the tasks continue. */
	cli_catch_signals(SIG_DFL);
	fflush(stdout);

	const int result = wait_for_ids(ids);

	/* Unlike --follow, this leaves the files of the failed attempt in the user's directory. */
	if (result == EXIT_OK && retry.returns && !settings.quiet && !settings.json)
		propose_download();
	return code == EXIT_OK ? result : EXIT_ZKQ_ERROR;
}
