/* SPDX-License-Identifier: Apache-2.0 */
/* zkq cron run: the task of a schedule, now. */
#include "config.h"

#include <stdio.h>

#include "base/exit_codes.h"
#include "base/last_id.h"
#include "cli/common/task_info.h"
#include "cli/cron/cron.h"
#include "cli/submit/follow.h"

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

static void
print_id(const struct zkq_schedule_info *info, const char *id)
{
	struct jsonout json;

	if (!settings.json) {
		printf("%s\n", id);
	} else {
		task_info_json_done(&json, "zkq.cron.run/1", info->name);
		jsonout_string(&json, "id", id);
		jsonout_end(&json);
	}
	fflush(stdout);
}

static int
cmd_cron_run(int argc, char **argv)
{
	const struct zkq_schedule_info *info;
	char id[ZKQ_ID_SIZE] = "";
	struct zkq *handle;

	if (wait_for || follow)
		cli_set_as_task();
	int code = cron_open(argv[0], &handle, &info);
	if (code)
		return code;
	int error = info->wrong ? ZKQ_EINVAL : zkq_schedule_run_sync(handle, info->queue, info->name, cli_left(), id);
	if (info->wrong) {
		code =
		    cli_fail(EXIT_DATA, "Invalid", NULL, false, "%s: it cannot be used: %s", info->name, info->wrong);
	} else if (error != ZKQ_OK && *id) { /* perhaps it was accepted as that */
		code = cli_fail_error(error, id, NULL);
	} else if (error != ZKQ_OK) {
		code = cron_fail(handle, error, info->queue, info->name);
	} else {
		print_id(info, id);
		last_id_save(settings.zk, settings.root, id);
		cli_accepted();
		if (wait_for || follow)
			code = follow_task(id, follow, false, 0);
	}
	zkq_close(handle);
	return code;
}

const struct command command_cron_run = {
	.name = "cron run",
	.about = "run the command of a schedule now",
	.usage = "zkq cron run [OPTIONS] NAME",
	.notes = "Prints the id of the task. The times of the schedule go on as ever, and a paused one stays paused.",
	.options = options,
	.operand = "schedule",
	.run = cmd_cron_run,
};
