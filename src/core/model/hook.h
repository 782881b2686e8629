/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hook.h: what is to happen when a task ends. A task, the task of a schedule and a queue have the same settings.
 *
 * The transaction that ends a task also creates a hook record (task_end.h). The leader replaces that record with hook
 * tasks (leader/hook.c). All strings in these structs are borrowed.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "core/model/limits.h"
#include "core/util/arena.h"

struct rec_hook;

struct hooks {
	const char *on_fail, *on_done, *on_end; /* shell commands; NULL = none */
	const char *notify[NOTIFY_MAX];         /* targets: "mailto:ADDRESS" or a URL */
	int notify_count;
	bool unknown; /* only for a queue: its settings are invalid, so it may have any hooks */
	/* Only for a task: */
	const char *schedule;           /* the schedule that created it, or NULL */
	const char *scheduled_time;     /* the time of its run, such as "2026-12-24T01:30:00Z", or NULL */
	const char *date, *time_of_day; /* that time in the zone of the schedule; each may be NULL */
	int64_t variant;                /* of its run, as in struct rec_try */
	const char *description;        /* for its result and its alerts, or NULL */
	/* if the task itself runs a hook: its hook_task.subject, else NULL; such a task runs no commands */
	const char *hook_of;
	bool notification;     /* the task runs only "zkq notify", or is invalid; its failure is not reported */
	const char *signature; /* the field "sig" of the task, which proves its hooks; or NULL */
};

/*
 * The contents of a hook task, which is a task that runs one hook command or sends one notification. The codec builds
 * the task's JSON from this.
 */
struct hook_task {
	const char *command, *target; /* exactly one is set */
	const char *input;            /* the events as JSON Lines */
	const char *subject;          /* the id of the task that has ended, or a summary of the events */
	const char *name, *state;     /* name and state of the ended task, for a command; else NULL */
	struct hooks hooks;           /* for a command: the targets that are notified if it fails */
	const char *console_url;      /* for a notification: the address for links; may be NULL */
	int64_t start_at_ms;          /* on the servers' clock; 0 = at once */
};

/* Returns whether any member is set. */
bool hooks_any(const struct hooks *hooks);
/* Returns a deep copy in arena, or NULL if hooks is NULL or nothing is set. */
const struct hooks *hooks_copy(struct arena *arena, const struct hooks *hooks);
/* Adds the targets of hooks, which may be NULL, to record. Copies them into arena, and omits duplicates. */
void hooks_add_targets(struct arena *arena, const struct hooks *hooks, struct rec_hook *record);
/* Like hooks_add_targets(), but adds on_end and either on_fail (if failed) or on_done. */
void hooks_add_commands(struct arena *arena, const struct hooks *hooks, bool failed, struct rec_hook *record);
/*
 * Returns a shallow copy of record to which those of queue_hooks, which may be NULL, are added that the record asks
 * for. The added strings are in arena.
 */
struct rec_hook hooks_with_queue(struct arena *arena, const struct rec_hook *record, const struct hooks *queue_hooks);
