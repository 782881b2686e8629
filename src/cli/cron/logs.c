/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq cron logs: prints the output of the latest run of a schedule.
 */
#include "config.h"

#include "cli/task/logs.h"

#include <stdlib.h>
#include <string.h>

#include "base/exit_codes.h"
#include "cli/common/selector.h"
#include "cli/cron/cron.h"
#include "core/util/alloc.h"

struct latest_run {
	char id[ZKQ_ID_SIZE]; /* "" = none was found */
	bool is_job;
	int64_t started_ms; /* 0 = that task has not started */
};

static void
consider_run(void *context, json_t *task)
{
	struct latest_run *latest = context;
	int64_t started_ms = get_time(task, get_string(task, "started") ? "started" : "claimed");

	if (!started_ms && json_object_get(task, "attempts"))
		started_ms = get_time(task, "submitted"); /* the task is waiting for a retry */
	if (json_object_get(task, "error") || started_ms < latest->started_ms)
		return;
	latest->started_ms = started_ms;
	latest->is_job = json_object_get(task, "job") != NULL;
	snprintf(latest->id, sizeof latest->id, "%s", get_string(task, "id"));
}

/* Calls a method with the members of selector and of request, and takes ownership of request. Returns the exit code. */
static int
search(const char *method, json_t *selector, json_t *request, struct latest_run *latest)
{
	json_t *reply;

	json_object_update(request, selector);
	return cli_try(method, request, consider_run, latest, &reply) == ZKQ_OK ? EXIT_OK : cli_report(reply);
}

/* Finds the latest run among the ids of the history, or else among the older results. Returns the exit code. */
static int
find_latest_run(json_t *selector, const char *schedule, json_t *ids, struct latest_run *latest)
{
	const int code = search("task.get", selector, json_pack("{sO sb}", "ids", ids, "literal_ids", true), latest);

	if (code != EXIT_OK || *latest->id)
		return code;
	return search("task.list", selector, json_pack("{ss ss si}", "schedule", schedule, "scope", "all", "count", 1),
	    latest);
}

/* Adds the selector options. The state "failed" stands for every kind of failure, such as a dead letter. */
static int
make_selector(json_t *selector)
{
	const char *given = choice.states;
	char *widened = given && strcasestr(given, "failed") ? xasprintf("%s," FAILED_STATES, given) : NULL;

	choice.states = widened ? widened : given;
	const int code = selector_request(NULL, selector);
	choice.states = given;
	free(widened);
	return code;
}

static int
search_schedule(const json_t *schedule, struct latest_run *latest)
{
	const json_t *runs = json_object_get(schedule, "last");
	json_auto_t *selector = json_object(), *ids = json_array();

	EACH_ITEM (run, runs)
		json_array_append(ids, json_object_get(run, "id"));
	int code = make_selector(selector);
	put_string(selector, "queue", get_string(schedule, "queue"));
	if (code == EXIT_OK)
		code = find_latest_run(selector, get_string(schedule, "name"), ids, latest);
	return code;
}

static int
cmd_cron_logs(int argc, char **argv)
{
	struct latest_run latest = { 0 };
	json_t *reply;

	cron_queue = choice.queue;
	json_t *request = cron_request(argv[0]);
	put_int(request, "history", CRON_HISTORY);
	int code = cli_call("schedule.list", request, &reply);
	if (code != EXIT_OK)
		return code;
	json_t *schedules = json_incref(json_object_get(reply, "items"));
	if (json_array_size(schedules) > 1)
		code = cli_usage("%s: several queues have a schedule with this name; choose one with --queue", argv[0]);
	else
		code = search_schedule(json_array_get(schedules, 0), &latest);
	json_decref(schedules);
	if (code != EXIT_OK)
		return code;
	if (!*latest.id)
		return cli_fail(EXIT_NO, "NotFound", NULL, true,
		    "%s: no recent run of this schedule was found; see 'zkq cron show %s'", argv[0], argv[0]);
	if (!settings.quiet && !settings.json)
		cli_message("%s: output of %s %s", argv[0], latest.is_job ? "job" : "task", latest.id);
	choice.states = NULL; /* the states have selected the run, and must not filter its members */
	return latest.is_job ? logs_run(1, (char *[]){ latest.id, NULL }) : logs_show(latest.id);
}

const struct command command_cron_logs = {
	.name = "cron logs",
	.about = "show the output of the latest run of a schedule",
	.usage = "zkq cron logs [OPTIONS] SCHEDULE",
	.everyday = "Options: follow lines state timestamps",
	.examples = "zkq cron logs nightly\n"
		    "zkq cron logs --state=failed nightly",
	.notes = "The options are those of 'zkq logs'. With --state=failed, the latest failed run is shown, "
		 "including timeouts and dead letters.",
	.options = logs_options,
	.hints = logs_hints,
	.reads = true,
	.operand = "schedule",
	.run = cmd_cron_logs,
};
