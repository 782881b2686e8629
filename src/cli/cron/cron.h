/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cron.h: code that the commands for schedules share. Functions that return an int return 0, or the exit code after
 * printing an error.
 */
#pragma once

#include "cli/define/definition.h"

#define CRON_SCHEDULES_MAX 1000 /* the library's limit for one queue */

/* The value of --queue for commands that describe no task; NULL = any. */
extern const char *cron_queue;
#define CRON_QUEUE_ROW \
	{ \
		.letter = 'Q', .name = "queue", .argument = "QUEUE", .kind = OPTION_TEXT, .into = &cron_queue, \
		.help = "only schedules of this queue" \
	}

/* For commands that work on exactly one queue, and call cron_select_queue(). */
#define CRON_DEFAULT_QUEUE_ROW \
	{ \
		.letter = 'Q', .name = "queue", .argument = "QUEUE", .kind = OPTION_TEXT, .into = &cron_queue, \
		.env = "ZKQ_QUEUE", .section = "client", .help = "queue of the schedules" \
	}

/* The options that decide when a schedule runs. */
extern const struct option_row cron_options[];
/* Hints for the options of zkq submit that do not apply to schedules. */
extern const struct option_hint cron_hints[];

/* Returns a new request with cron_queue and the name, which may be NULL. */
json_t *cron_request(const char *name);
/* Adds the cron_options of a stack of layers to a request for schedule.set. */
int cron_add_options(const struct stack *stack, json_t *request);
/* Adds the task or job, and the options, to such a request. */
void cron_add_definition(const struct definition *definition, json_t *request);
/* Returns whether a record, or an item of schedule.list, is that of a job without times. It may be NULL. */
bool cron_is_stored_job(const json_t *schedule);
/* Validates cron_queue, or sets it to the default queue. */
int cron_select_queue(void);
/* Adds the items of schedule.list for cron_queue to an object, by name. */
int cron_list_existing(json_t *schedules);
/* Sets *schedule to a new reference to the item of schedule.list, or to NULL if there is none. */
int cron_find(const char *name, json_t **schedule);
/* The members of a schedule, or of the reply to its removal, that cron_warn_left_behind() needs besides "name". */
#define CRON_LEFT_BEHIND "paused paused_by paused_reason unfinished"
/* Names the runs that continue although their schedule is removed, and the pause that the removal ends. */
void cron_warn_left_behind(const json_t *schedule);
/* Prints YAML, or with --json an object that contains it. */
void cron_print_yaml(const char *text);
/*
 * Records the current permit for a schedule as it is stored now; see trust/permit.h. Unless earlier is NULL, it
 * only inherits what was recorded for that item of schedule.list.
 */
void cron_save_permit(const char *name, const json_t *earlier);
/* Prints a warning if a reply of schedule.set shows that the followed schedule does not exist. */
void cron_warn_of_missing(const char *name, const json_t *reply);
/* Warns if a readable queue other than cron_queue has a schedule with the name of a new one. Calls a method. */
void cron_warn_of_namesakes(const char *name, bool dry_run);
