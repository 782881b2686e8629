/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq worker drain, resume and remove: take workers out of service and back.
 */
#include "config.h"

#include <string.h>

#include "base/exit_codes.h"
#include "cli/common/call.h"
#include "core/util/keywords.h"

#define DEADLINE_MAX_MS (366LL * 24 * 3600 * 1000)

static const char *mode, *then, *reason;
static int64_t deadline_ms;
static bool wait_until_done, absent;

static const struct option_row options[] = {
	{ .name = "mode",
	    .argument = "MODE",
	    .words = DRAIN_KEYWORDS(KEYWORD_TEXT),
	    .kind = OPTION_TEXT,
	    .into = &mode,
	    .last_wins = true,
	    .help = "running tasks: finish, requeue (stop them and run them elsewhere) or kill (default: finish)" },
	{ .name = "deadline",
	    .argument = "TIME",
	    .kind = OPTION_TIME,
	    .into = &deadline_ms,
	    .min = 1,
	    .max = DEADLINE_MAX_MS,
	    .last_wins = true,
	    .help = "requeue the tasks that still run after TIME (default: never)" },
	{ .name = "then",
	    .argument = "WHAT",
	    .words = DRAIN_THEN_WORDS,
	    .kind = OPTION_TEXT,
	    .into = &then,
	    .last_wins = true,
	    .help = "stay, or exit when no tasks are left (default: stay)" },
	{ .name = "reason",
	    .argument = "TEXT",
	    .kind = OPTION_TEXT,
	    .into = &reason,
	    .help = "reason to show in lists" },
	{ .name = "absent",
	    .kind = OPTION_FLAG,
	    .into = &absent,
	    .help = "accept workers that are not running; they will start drained" },
	{ .letter = 'w',
	    .name = "wait",
	    .kind = OPTION_FLAG,
	    .into = &wait_until_done,
	    .help = "wait until the workers have no tasks left" },
	{ 0 },
};

static void
on_worker(void *context, json_t *item)
{
	int *exit_code = context;
	const json_t *error = json_object_get(item, "error");
	const char *name = get_string(item, "name");

	if (error) {
		*exit_code = EXIT_NO;
		cli_message("%s: %s", name, print_advice(get_string(error, "message")));
		return;
	}

	if (settings.quiet || settings.json)
		return;

	if (get_bool(item, "removed"))
		cli_message("%s: removed", name);
	else
		cli_message("%s: %s%s", name, get_bool(item, "drained") ? "takes no new tasks" : "takes tasks again",
		    get_bool(item, "registered") ? "" : " when it starts: no worker with this name is running");
}

/* unknown_advice is added to the hint for a worker that does not exist. It may be NULL. */
static int
change_workers(const char *method, json_t *request, char **names, const char *unknown_advice)
{
	json_t *workers = put_value(request, "workers", json_array());
	json_t *reply;
	int code = EXIT_OK;

	if (!*names) {
		json_decref(request);
		return cli_usage("the name of a worker is missing");
	}

	while (*names)
		add_string(workers, *names++);

	/* Text is printed as the items arrive. With --json, they stay in the reply, and are checked afterwards. */
	const int error = cli_try(method, request, settings.json ? NULL : on_worker, &code, &reply);
	const json_t *items = json_object_get(reply, "items");
	EACH_ITEM (item, items)
		on_worker(&code, item);

	json_t *object = json_object_get(reply, "error");
	if (error == ZKQ_ENOENT && get_string(object, "hint") && unknown_advice)
		put_format(object, "hint", "%s (%s)", get_string(object, "hint"), unknown_advice);
	if (error != ZKQ_OK)
		return cli_report(reply);
	if (settings.json)
		cli_print_json(reply);
	return code;
}

static int
cmd_worker_drain(int argc, char **argv)
{
	json_t *request = json_object();

	put_string(request, "mode", mode);
	put_string(request, "then", then);
	put_string(request, "reason", reason);
	if (deadline_ms)
		put_ms(request, "deadline_seconds", deadline_ms);
	put_bool(request, "absent", absent);
	put_bool(request, "wait", wait_until_done);
	return change_workers("worker.drain", request, argv, "for one that will start later, use --absent");
}

static int
cmd_worker_resume(int argc, char **argv)
{
	return change_workers("worker.resume", json_object(), argv, NULL);
}

static int
cmd_worker_remove(int argc, char **argv)
{
	return change_workers("worker.remove", json_object(), argv, NULL);
}

const struct command command_worker_drain = {
	.name = "worker drain",
	.about = "stop assigning tasks to workers",
	.usage = "zkq worker drain [OPTIONS] WORKER...",
	.everyday = "Options: reason wait mode deadline then",
	.examples = "zkq worker drain --reason='kernel update' --wait node07\n"
		    "zkq worker drain --mode=requeue --then=exit node07",
	.notes =
	    "Services (--restart=always) move to other workers in every mode. A drain lasts until 'zkq worker "
	    "resume', even across restarts, or with --then=exit until the worker has exited (unless its access key "
	    "is QUEUE.worker). Exit status: 0 if the drain was requested (with --wait: completed), 75 if --wait "
	    "timed out while the drain continues.",
	.options = options,
	.run = cmd_worker_drain,
};

const struct command command_worker_resume = {
	.name = "worker resume",
	.about = "let drained workers accept tasks again",
	.usage = "zkq worker resume [OPTIONS] WORKER...",
	.examples = "zkq worker resume node07",
	.notes = "A worker that has exited must be started again.",
	.run = cmd_worker_resume,
};

const struct command command_worker_remove = {
	.name = "worker remove",
	.about = "remove decommissioned workers from the list",
	.usage = "zkq worker remove [OPTIONS] WORKER...",
	.examples = "zkq worker remove node07",
	.notes = "Otherwise, a stopped worker is reported as down for seven days. Its drain is removed too.",
	.run = cmd_worker_remove,
};
