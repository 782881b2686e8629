/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq cron run: submits the task of a schedule immediately.
 */
#include "config.h"

#include <stdio.h>

#include "base/exit_codes.h"
#include "base/last_id.h"
#include "cli/cron/cron.h"
#include "cli/submit/follow.h"
#include "cli/submit/follow_job.h"

static bool wait_for, follow;

static const struct option_row options[] = {
	{ .letter = 'w',
	    .name = "wait",
	    .kind = OPTION_FLAG,
	    .into = &wait_for,
	    .help = "wait for the task, and exit with its exit code" },
	{ .letter = 'f',
	    .name = "follow",
	    .kind = OPTION_FLAG,
	    .into = &follow,
	    .help = "like --wait, and show its output" },
	CRON_QUEUE_ROW,
	{ 0 },
};

static int
cmd_cron_run(int argc, char **argv)
{
	char id[ZKQ_ID_SIZE];
	json_t *reply;

	if (wait_for || follow)
		cli_set_as_task();
	const int code = cli_call("schedule.run", cron_request(argv[0]), &reply);
	if (code != EXIT_OK)
		return code;
	snprintf(id, sizeof id, "%s", get_string(reply, "id"));
	const bool is_job = json_object_get(reply, "size") != NULL;
	if (settings.json)
		cli_print_json(reply);
	else
		puts(id);
	fflush(stdout);
	last_id_save(settings.zk, settings.root, id);
	cli_accepted();
	if (!wait_for && !follow)
		return EXIT_OK;
	return is_job ? follow_job(id, NULL, &(struct follow_options){ .output = follow })
		      : follow_task(id, follow, false, 0);
}

const struct command command_cron_run = {
	.name = "cron run",
	.about = "run the command of a schedule now",
	.usage = "zkq cron run [OPTIONS] SCHEDULE",
	.examples = "zkq cron run --follow nightly",
	.notes = "Prints the id of the task. The scheduled runs are not affected, and a paused schedule stays "
		 "paused.",
	.options = options,
	.operand = "schedule",
	.run = cmd_cron_run,
};
