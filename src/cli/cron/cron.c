/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cron.c: options, requests, hints and time formatting shared by the zkq cron commands.
 */
#include "config.h"

#include "cli/cron/cron.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/duration.h"
#include "base/exit_codes.h"
#include "base/words.h"
#include "cli/cron/times.h"
#include "cli/define/layer.h"
#include "cli/define/task_options.h"
#include "cli/trust/permit.h"
#include "core/util/keywords.h"

const char *cron_queue;

static const char *
check_overlap(const char *text)
{
	if (text[0] && has_word(OVERLAP_CHOICES, text))
		return NULL;
	return "must be report, skip, allow, queue or replace";
}

static const char *
check_catch_up(const char *text)
{
	if (text[0] && has_word(CATCH_UP_KEYWORDS(KEYWORD_TEXT), text))
		return NULL;
	return "must be last, all or none";
}

const struct option_row cron_options[] = {
	{ .name = "at",
	    .argument = "TIMES",
	    .kind = OPTION_TEXT,
	    .help = "when to run: '30 2 * * *', daily, 02:30, or never for a stored job" },
	{ .name = "every",
	    .argument = "TIME",
	    .kind = OPTION_TIME,
	    .min = 1000,
	    .max = 366 * 86400000LL,
	    .help = "run at this interval instead: 5m, 1h30m" },
	{ .name = "tz",
	    .argument = "ZONE",
	    .kind = OPTION_TEXT,
	    .last_wins = true,
	    .help = "time zone, such as Europe/Berlin (default: local)" },
	{ .name = "overlap",
	    .argument = "WHAT",
	    .words = OVERLAP_CHOICES,
	    .kind = OPTION_TEXT,
	    .check = check_overlap,
	    .last_wins = true,
	    .help = "if the previous run is still active: report (the default), skip, allow, queue or replace" },
	{ .name = "catch-up",
	    .argument = "WHICH",
	    .words = CATCH_UP_KEYWORDS(KEYWORD_TEXT),
	    .kind = OPTION_TEXT,
	    .check = check_catch_up,
	    .last_wins = true,
	    .help = "which runs to catch up on after an outage: last, all or none (default: last)" },
	{ .name = "start-within",
	    .argument = "TIME",
	    .kind = OPTION_TIME,
	    .min = 1,
	    .max = 1000000000000,
	    .last_wins = true,
	    .help = "do not start a task more than TIME late" },
	{ .name = "follows",
	    .argument = "SCHEDULE",
	    .kind = OPTION_TEXT,
	    .help =
		"wait until SCHEDULE has succeeded for the same date; with SCHEDULE@yesterday, for the day before" },
	{ 0 },
};

const struct option_hint cron_hints[] = {
	{ "after after-any after-fail dependency",
	    "--follows makes a schedule wait for another one; --file runs several steps as a pipeline" },
	{ "start-by", "--start-within limits how late a task of a schedule may start" },
	{ "jitter splay random-delay", "a ~ in --at spreads the times of schedules: --at='~ 4 * * *'" },
	{ "hold", "'zkq cron pause' stops a schedule from creating tasks" },
	{ 0 },
};

static int64_t
find_duration(const struct stack *stack, const char *name)
{
	const char *text = stack_text(stack, name);
	int64_t ms = 0;

	if (text)
		duration_parse(text, &ms);
	return ms;
}

/* Sets "times" from --at or --every, if one of them is given. */
static int
add_times(const struct stack *stack, json_t *request)
{
	const struct layer *layer = stack_find(stack, LAYER_TIMES);
	const char *at = layer_text(layer, "at");
	const int64_t every_ms = find_duration(stack, "every");

	if (at && every_ms)
		return cli_usage("--at and --every cannot be combined; use one of them");

	if (at) {
		const char *mistake = times_find_mistake(at);

		if (mistake)
			return layer_fail(layer, "at", "%s", mistake);

		char *translated = times_translate(at);
		put_string(request, "times", translated);
		free(translated);
	} else if (every_ms) {
		char interval[DURATION_SIZE];

		if (every_ms % 1000)
			return layer_fail(layer, "every", "must be a whole number of seconds");
		put_format(request, "times", "@every %s", duration_exact(every_ms, interval));
	}
	return EXIT_OK;
}

int
cron_add_options(const struct stack *stack, json_t *request)
{
	const int64_t start_within_ms = find_duration(stack, "start-within");
	const int code = add_times(stack, request);

	if (code)
		return code;

	put_string(request, "zone", stack_text(stack, "tz"));
	put_string(request, "overlap", stack_text(stack, "overlap"));
	put_string(request, "catch_up", stack_text(stack, "catch-up"));
	put_string(request, "follows", stack_text(stack, "follows"));
	if (start_within_ms)
		put_ms(request, "start_within_seconds", start_within_ms);
	return EXIT_OK;
}

void
cron_add_definition(const struct definition *definition, json_t *request)
{
	if (definition->task)
		json_object_set(request, "task", definition->task);
	if (definition->job)
		json_object_set(request, "job", definition->job);
	if (definition->options)
		json_object_set(request, "options", definition->options);
}

json_t *
cron_request(const char *name)
{
	json_t *request = json_object();

	put_string(request, "name", name);
	put_string(request, "queue", cron_queue);
	return request;
}

bool
cron_is_stored_job(const json_t *schedule)
{
	return has_string(schedule, "times", "@never");
}

int
cron_select_queue(void)
{
	const int code = task_options_default_queue(cron_queue);

	cron_queue = task_options_queue();
	return code;
}

int
cron_list_existing(json_t *schedules)
{
	json_t *reply;
	const int code = cli_call("schedule.list", json_pack("{ss si}", "queue", cron_queue, "history", 0), &reply);

	if (code)
		return code;

	EACH_ITEM (schedule, json_object_get(reply, "items"))
		if (!get_bool(schedule, "removed"))
			json_object_set(schedules, get_string(schedule, "name"), schedule);
	return 0;
}

int
cron_find(const char *name, json_t **schedule)
{
	json_t *request = cron_request(name);
	json_t *reply;

	put_int(request, "history", 0);
	const int error = cli_try("schedule.list", request, NULL, NULL, &reply);
	*schedule = json_incref(get_element(reply, "items", 0));
	if (error != ZKQ_OK && error != ZKQ_ENOENT)
		return cli_report(reply);
	return 0;
}

void
cron_save_permit(const char *name, const json_t *earlier)
{
	json_auto_t *schedule = NULL;

	if (cron_find(name, &schedule) != 0)
		return;
	if (earlier)
		permit_inherit_schedule(schedule, earlier);
	else
		permit_save_schedule(schedule);
}

void
cron_warn_left_behind(const json_t *schedule)
{
	const char *name = get_string(schedule, "name");

	EACH_ITEM (id, json_object_get(schedule, "unfinished"))
		cli_message("%s: a run of the old definition has not ended; to stop it: zkq cancel %s", name,
		    json_string_value(id));
	if (get_bool(schedule, "paused"))
		cli_message("%s: the removal ends the pause by %s (%s); a new schedule will be active", name,
		    get_string_or(schedule, "paused_by", "a user"),
		    get_string_or(schedule, "paused_reason", "no reason given"));
}

void
cron_warn_of_namesakes(const char *name, bool dry_run)
{
	json_t *reply;

	cli_try("schedule.list", json_pack("{ss si}", "name", name, "history", 0), NULL, NULL, &reply);
	EACH_ITEM (schedule, json_object_get(reply, "items")) {
		const char *queue = get_string(schedule, "queue");

		if (strcmp(queue, cron_queue) != 0 && !get_bool(schedule, "removed"))
			cli_message("warning: %s %s in the queues %s and %s; to remove the older one: "
				    "zkq cron remove -Q %s %s",
			    name, dry_run ? "would exist" : "now exists", cron_queue, queue, queue, name);
	}
}

void
cron_print_yaml(const char *text)
{
	json_auto_t *reply = json_pack("{ss ss}", "schema", "zkq.cron.yaml/1", "yaml", text);

	put_time(reply, "time", cli_wall());
	if (settings.json)
		cli_print_json(reply);
	else
		fwrite(text, 1, strlen(text), stdout);
}

void
cron_warn_of_missing(const char *name, const json_t *reply)
{
	if (get_string(reply, "missing_schedule") && !settings.json)
		cli_message("warning: %s follows %s, which is not a schedule of "
			    "the queue %s; its runs wait until you create that",
		    name, get_string(reply, "missing_schedule"), get_string(reply, "queue"));
}
