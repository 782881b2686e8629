/* SPDX-License-Identifier: Apache-2.0 */
/*
 * complete.c: looks up the names of queues, workers, schedules and tasks for shell completion.
 */
#include "config.h"

#include "cli/common/complete.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/words.h"
#include "cli/common/ids.h"
#include "cli/common/selector.h"
#include "cli/cron/cron.h"
#include "core/util/alloc.h"

#define TASKS_OFFERED 200
/* Names are first searched among this many of the newest unfinished tasks, and as many results. */
#define NAMES_SAMPLE 2000

static bool is_pattern; /* the argument of --name, in which wildcards must be escaped */

/* The methods whose items have a "name". */
static const struct {
	const char *placeholder, *method, *request;
} lists[] = {
	{ "QUEUE", "queue.list", "{\"brief\":true}" },
	{ "WORKER", "worker.list", "{\"all\":true}" },
	{ "SCHEDULE", "schedule.list", "{\"history\":0}" },
	{ "LIMIT", "limit.list", "{}" },
	{ "KEY", "admin.keys", "{}" },
};

static void
on_named_item(void *context, json_t *item)
{
	complete_offer(get_string(item, "name"), get_string(item, "state"));
}

static void
offer_task(const char *prefix, const char *candidate, const char *description)
{
	if (complete_offer(candidate, description) < TASKS_OFFERED)
		return;
	/* Keep the shell from inserting a common prefix that the omitted tasks may not have. */
	complete_offer(prefix, "more tasks match; type more characters");
	_exit(EXIT_OK);
}

static void
on_task_id(void *prefix, json_t *task)
{
	const char *id = get_string(task, "id"), *name = get_string(task, "name"), *state = get_string(task, "state");

	if (!id || !state)
		return;
	char *description = xasprintf("%s %s", state, name ? name : "");
	const char *dot = strrchr(id, '.');

	/* Commands also accept the token alone. */
	offer_task(prefix, dot && !has_prefix(id, prefix) ? dot + 1 : id, description);
	free(description);
}

static void
on_task_name(void *prefix, json_t *task)
{
	const char *name = get_string(task, "name");

	if (!name)
		return;
	char *pattern = is_pattern ? ids_name_pattern(name) : xstrdup(name);

	offer_task(prefix, pattern, NULL);
	free(pattern);
}

/* Returns a new request for the tasks that the command applies to, the newest first. */
static json_t *
new_task_request(const struct command *command, const char *id_prefix)
{
	json_t *request = json_pack("{ss}", "scope", "all");

	put_string(request, "id_prefix", id_prefix);
	choice.states = command->states;
	selector_request(NULL, request);
	return request;
}

static void
offer_task_ids(const struct command *command, const char *prefix)
{
	json_t *request = new_task_request(command, prefix);

	put_int(request, "count", TASKS_OFFERED);
	if (cli_try("task.list", request, on_task_id, (void *)prefix, NULL) != ZKQ_OK || strchr(prefix, '.') ||
	    complete_offer(NULL, NULL) > 0)
		return;
	/* No id begins with the prefix, which may be the beginning of a token. */
	request = new_task_request(command, "");
	add_string(put_value(request, "ids", json_array()), prefix);
	cli_try("task.list", request, on_task_id, (void *)prefix, NULL);
}

/* Examines at most this many tasks, or all if it is 0. Returns whether any were left out. */
static bool
offer_task_names(const struct command *command, const char *prefix, int max_examined)
{
	json_t *request = new_task_request(command, ""), *reply;

	put_format(request, "name", "%s*", prefix);
	put_int(request, "max_examined", max_examined);
	cli_try("task.list", request, on_task_name, (void *)prefix, &reply);
	return get_count(reply, "unexamined") > 0;
}

static void
offer_tasks(const struct command *command, const char *prefix)
{
	if (!is_pattern)
		complete_offer("last", "the last submission of this terminal");
	/* Without a prefix, hundreds of random ids would bury the names. */
	if (!is_pattern && *prefix)
		offer_task_ids(command, prefix);
	/* The search of all tasks may last until the time limit, so it needs a prefix. */
	if (offer_task_names(command, prefix, NAMES_SAMPLE) && *prefix &&
	    (is_pattern || complete_offer(NULL, NULL) == 0))
		offer_task_names(command, prefix, 0);
}

void
cli_complete(const struct command *command, const struct completion *completion)
{
	const char *placeholder = completion->placeholder;

	if (strcmp(placeholder, "FIELD") == 0) {
		for (int i = 0; i < command->column_count; i++)
			complete_offer(command->columns[i].field, NULL);
		return;
	}
	if (options_parse(completion->options, completion->context.count - 1, (char **)completion->context.items) < 0)
		return;
	is_pattern = strcmp(placeholder, "PATTERN") == 0;
	if (is_pattern || strcmp(placeholder, "ID") == 0)
		offer_tasks(command, completion->prefix);
	for (size_t i = 0; i < sizeof lists / sizeof *lists; i++) {
		if (strcmp(placeholder, lists[i].placeholder) != 0)
			continue;
		json_t *request = parse_json(lists[i].request, 0, NULL);

		if (strcmp(placeholder, "SCHEDULE") == 0)
			put_string(request, "queue", cron_queue ? cron_queue : choice.queue);
		cli_try(lists[i].method, request, on_named_item, NULL, NULL);
	}
	cli_close();
}
