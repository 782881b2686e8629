/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The methods that change schedules. The value of each setting identifies the call that has chosen it. The rules:
 *
 *     - A setting changes only to the value of a call that is running, or whose outcome is unknown. A change of one
 *       setting therefore never undoes a concurrent change of another.
 *     - What a reply reports (set, paused, resumed, removed, not found) was true during the call.
 *     - After "Unreachable", nothing was written.
 *
 * instants.c and runs.c check the runs of these schedules.
 */
#include <string.h>

#include "parts.h"

/* The settings are these numbers of seconds plus the number of the call. */
#define INTERVAL_BASE_S 10
#define START_WITHIN_BASE_S 1000

enum setting {
	SETTING_TASK,
	SETTING_TIMES,
	SETTING_START_WITHIN,
	SETTINGS
};

static const char *const setting_names[] = { "task", "times", "start_within_seconds" };

struct known_schedule *
schedules_find(struct library *library, const char *name)
{
	int number;

	return sscanf(name, "own%d", &number) == 1 ? &library->schedules[number] : NULL;
}

/* Returns the call that has chosen a setting of the record, or NULL. record may be NULL. */
static struct operation *
find_author(const struct library *library, const json_t *record, enum setting setting)
{
	int number = -1;

	if (setting == SETTING_TASK)
		return operation_of_label(library, get_string(json_object_get(record, "task"), "name"));
	if (setting == SETTING_START_WITHIN)
		number = (int)get_real(record, "start_within") - START_WITHIN_BASE_S;
	else if (record && sscanf(get_string(record, "times"), "@every %ds", &number) == 1)
		number -= INTERVAL_BASE_S;
	return number >= 0 && number < library->operation_count ? library->operations[number] : NULL;
}

static void
check_settings(struct library *library, const struct txn *txn, const char *path, const json_t *old, const json_t *new)
{
	for (enum setting setting = 0; setting < SETTINGS; setting++) {
		struct operation *author = find_author(library, new, setting);

		if (author && author == find_author(library, old, setting))
			continue;
		if (!author || author->is_final || author->program->actor != client_context(txn->client))
			VIOLATION(library, "%s gets a value of '%s' that its writer did not request", path,
			    setting_names[setting]);
		else
			operation_wrote(author, "schedule", path);
	}
}

void
schedules_on_change(struct library *library, const struct txn *txn, const struct change *change,
    const struct node *node)
{
	struct known_schedule *schedule = schedules_find(library, node->schedule);

	if (!schedule)
		return;
	if (node->kind == NODE_SCHEDULE_PAUSE) {
		fact_set(&schedule->paused, change->kind != CHANGE_DELETE, txn->zxid);
		return;
	}
	/* The transaction may delete the znode and create it again, so only the tree shows its outcome. */
	const struct znode *znode = tree_find(ensemble_tree(library->cluster->ensemble), change->path);
	json_t *record = znode ? parse_blob(znode->blob) : NULL;
	const bool exists = record && !get_bool(record, "removed");

	if (exists)
		check_settings(library, txn, change->path, schedule->exists.value ? schedule->record : NULL, record);
	int interval_s;

	if (exists && sscanf(get_string(record, "times"), "@every %ds", &interval_s) == 1) {
		schedule->intervals = schedule->intervals ? schedule->intervals : json_array();
		add_value(schedule->intervals, json_integer(interval_s));
	}
	fact_set(&schedule->exists, exists, txn->zxid);
	json_decref(schedule->record);
	schedule->record = record;
}

static bool
has_taken_effect(const struct operation *operation, const struct known_schedule *schedule, const json_t *reply)
{
	if (strcmp(operation->method, "schedule.set") == 0)
		return json_object_get(operation->written, "schedule");
	if (strcmp(operation->method, "schedule.remove") == 0)
		return fact_was(&schedule->exists, false, operation);
	if (strcmp(operation->method, "schedule.run") == 0)
		return tasks_find(operation->library, get_string(reply, "id"));
	return fact_was(&schedule->paused, strcmp(operation->method, "schedule.pause") == 0, operation);
}

static void
check_change(struct operation *operation, int error, const json_t *reply)
{
	struct library *library = operation->library;
	const struct known_schedule *schedule = schedules_find(library, get_string(operation->request, "name"));
	/* A partial change of a missing schedule is an invalid request. */
	const bool missing = error == ZKQ_ENOENT || error == ZKQ_EREQUEST;

	operation->is_final = error == ZKQ_OK;
	if (error == ZKQ_OK && !has_taken_effect(operation, schedule, reply))
		VIOLATION(library, "L%d (%s) succeeds without effect", operation->number, operation->method);
	if (missing && (!fact_was(&schedule->exists, false, operation) || json_object_get(operation->request, "task")))
		VIOLATION(library, "L%d (%s) does not find its schedule", operation->number, operation->method);
	if (error == ZKQ_EUNREACHABLE)
		operation_denies(operation, "schedule");
}

void
schedules_start_change(struct library *library, struct program *program, struct rng *rng, int schedule)
{
	static const char *const methods[] = { "schedule.pause", "schedule.resume", "schedule.remove", "schedule.run" };
	const int number = library->operation_count;
	const bool creates = !library->schedules[schedule].exists.value && odds(rng, 70);
	const enum setting setting = creates ? SETTING_TASK : (enum setting)pick(rng, 0, SETTINGS - 1);
	const bool sets = creates || odds(rng, 60);
	const char *method = sets ? "schedule.set" : methods[pick(rng, 0, 3)];
	json_t *request = make_json("{'name':'own%d'}", schedule);

	/* A request with a task replaces all settings. */
	if (sets && setting == SETTING_TASK)
		json_object_update_new(request,
		    make_json("{'zone':'UTC','task':{'argv':['work'],'name':'L%d'},'overlap':'%s'}", number,
			overlap_word(library->overlap)));
	if (sets && setting != SETTING_START_WITHIN)
		put_format(request, "times", "@every %ds", INTERVAL_BASE_S + number);
	if (sets && setting != SETTING_TIMES)
		put_int(request, "start_within_seconds", START_WITHIN_BASE_S + number);
	operation_start(library, program, rng, method, request, check_change);
}

/* Often, a second call changes the same schedule at the same time. */
void
act_schedule(struct library *library, struct program *program, struct rng *rng)
{
	const int schedule = (int)pick(rng, 0, SCHEDULE_NAMES - 1);
	struct program *rival = &library->users[pick(rng, 0, USERS - 1)];

	schedules_start_change(library, program, rng, schedule);
	if (program_is_running(rival) && odds(rng, 40))
		schedules_start_change(library, rival, rng, schedule);
}
