/* SPDX-License-Identifier: Apache-2.0 */
/*
 * machines.c: the confirmation of the workers on which a stored job is about to run.
 *
 * The request names the workers that the user has seen, so one that registers while the question is open is left out.
 */
#include "config.h"

#include "cli/cron/machines.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/words.h"
#include "cli/common/call.h"

/* Prints the workers in a reply of schedule.workers, and returns a new array with the names of the available ones. */
static json_t *
print_workers(const char *name, const json_t *reply, bool is_quiet)
{
	json_t *available = json_array();

	EACH_ITEM (worker, json_object_get(reply, "workers"))
		if (get_bool(worker, "available"))
			add_string(available, get_string(worker, "name"));

	char *names = join_command(available);

	if (!is_quiet && json_array_size(available) > 0)
		cli_message("%s runs on: %s", name, names);
	free(names);

	EACH_ITEM (worker, json_object_get(reply, "workers"))
		if (!is_quiet && !get_bool(worker, "available"))
			cli_message("unavailable: %s (%s)", get_string(worker, "name"),
			    get_string_or(worker, "detail", get_string(worker, "reason")));
	EACH_ITEM (worker, json_object_get(reply, "left_out"))
		if (!is_quiet)
			cli_message("left out: %s (%s)", get_string(worker, "name"), get_string(worker, "reason"));
	return available;
}

/* The user should not have to answer the question again because of a wrong value. */
static int
check_request(json_t *request)
{
	json_t *preview = json_copy(request);
	json_t *reply;

	put_bool(preview, "dry_run", true);
	return cli_call("schedule.run", preview, &reply);
}

static int
ask_user(size_t available, size_t listed)
{
	if (!isatty(STDIN_FILENO) || !isatty(STDERR_FILENO) || settings.json)
		return cli_usage("nothing was started; confirm the workers with --all-workers, or name them with --on");
	if (cli_confirm("Start it on %s%zu worker%s?", available < listed ? "only the available " : "", available,
		plural((long long)available)))
		return 0;
	return cli_fail(EXIT_NO, "NotConfirmed", NULL, true, "nothing was started");
}

int
machines_confirm(json_t *request)
{
	const char *name = get_string(request, "name");
	const bool is_confirmed = get_bool(request, "all_workers");
	json_t *reply;
	int code = cli_call("schedule.workers", copy_members(json_object(), request, "name queue"), &reply);

	if (code)
		return code;

	const size_t listed = json_array_size(json_object_get(reply, "workers"));
	json_auto_t *available = print_workers(name, reply, settings.json || (settings.quiet && is_confirmed));

	if (is_confirmed)
		return 0;
	if (json_array_size(available) == 0)
		return cli_fail(EXIT_DATA, "InvalidWorkers", NULL, true,
		    "%s: no worker can run it now; see 'zkq worker list --all'", name);

	json_object_set(request, "workers", available);
	if (get_bool(request, "dry_run"))
		return 0;
	code = check_request(request);
	return code ? code : ask_user(json_array_size(available), listed);
}
