/* SPDX-License-Identifier: Apache-2.0 */
/*
 * layout.c: the squares of a job, the groups of workers, and the workers that refuse a task.
 */
#include "config.h"

#include "web/layout.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>

#include "core/util/alloc.h"

/*
 * The console shows members as colored squares. A browser draws this many within 50 ms; beyond that, members share a
 * square.
 */
#define SQUARES_MAX 6000
/* A square shows the state of its members that comes last here. */
#define STATES_BY_URGENCY "dgc?whrWRf"
/* These limits keep the reply below 100 kB. */
#define UNAVAILABLE_MAX 25
#define WORKERS_PER_REASON_MAX 20
/* A label with more values than this, such as a host name, is not chosen for the groups. */
#define GROUPS_MAX 12

/* ---- job.get ---- */

static void
put_squares(json_t *stage, size_t per_square)
{
	const char *states = get_string(stage, "states");
	char squares[SQUARES_MAX + 1] = "";

	assert(strlen(states) <= per_square * SQUARES_MAX);
	for (size_t i = 0; states[i]; i++) {
		char *square = &squares[i / per_square];

		if (!*square || strchr(STATES_BY_URGENCY, states[i]) > strchr(STATES_BY_URGENCY, *square))
			*square = states[i];
	}
	put_string(stage, "states", squares);
}

static void
lay_out_job(const json_t *stages, json_t *page)
{
	json_t *copies = put_value(page, "stages", json_array());
	size_t members = 0;

	EACH_ITEM (stage, stages)
		members += strlen(get_string(stage, "states"));
	const size_t per_square = MAX(1, howmany(members, SQUARES_MAX));
	put_int(page, "per_square", (int64_t)per_square);
	EACH_ITEM (stage, stages)
		put_squares(add_value(copies, json_copy(stage)), per_square);
}

/* ---- worker.list ---- */

/*
 * Adds the names of all labels to the reply, and returns the label that splits the workers most evenly (its largest
 * group is the smallest), or NULL.
 */
static const char *
choose_label(json_t *workers, json_t *reply)
{
	json_t *counts = json_object(), *names = put_value(reply, "labels", json_array()), *values, *value;
	int64_t smallest = (int64_t)json_array_size(workers);
	const char *name, *text, *best = NULL;

	EACH_ITEM (worker, workers)
		json_object_foreach (json_object_get(worker, "labels"), name, value)
			add_int(ensure_object(counts, name), json_string_value(value), 1);
	json_object_foreach (counts, name, values) {
		int64_t largest = 0, unlabeled = (int64_t)json_array_size(workers);
		const json_t *added = add_value(names, json_string(name));

		json_object_foreach (values, text, value) {
			largest = MAX(largest, json_integer_value(value));
			unlabeled -= json_integer_value(value);
		}
		const int64_t size = MAX(largest, unlabeled);
		if (largest > 1 && size < smallest && json_object_size(values) <= GROUPS_MAX) {
			smallest = size;
			best = json_string_value(added);
		}
	}
	json_decref(counts);
	return best;
}

/* Returns the part of a resource that is in use, in percent, or -1 if that is unknown. */
static int
percent_used(const json_t *worker, const char *total_key, const char *free_key)
{
	const double total = get_real(worker, total_key);

	return total > 0 ? (int)(100.5 - 100 * get_real(worker, free_key) / total) : -1;
}

static json_t *
describe_tile(const json_t *worker)
{
	static const char *const resources[] = { "cpu", "mem", "disk" };
	const int percent[] = { json_object_get(worker, "cpu_busy") ? (int)(get_real(worker, "cpu_busy") * 100 + 0.5)
								    : -1,
		percent_used(worker, "mem_total_bytes", "mem_free_bytes"),
		percent_used(worker, "disk_total_bytes", "disk_free_bytes") };
	int fullest = percent[1] > percent[0];

	if (percent[2] > percent[fullest])
		fullest = 2;
	return json_pack("[ssIf s?o?]", get_string(worker, "name"), get_string(worker, "state"),
	    get_count(worker, "slots"), get_real(worker, "slots_used"),
	    percent[fullest] < 0 ? NULL : resources[fullest],
	    percent[fullest] < 0 ? NULL : json_integer(percent[fullest]));
}

static json_t *
describe_unavailable(const json_t *worker)
{
	json_t *row = copy_members(json_object(), worker, "name state claims unhealthy_reason command action");

	if (has_string(worker, "state", "down"))
		copy_members(row, worker, "since");
	return copy_members(row, json_object_get(worker, "drain"), "by reason since");
}

static void
lay_out_workers(json_t *workers, const char *by, json_t *reply)
{
	const char *best = choose_label(workers, reply);
	json_t *groups = put_value(reply, "groups", json_array());
	json_t *unavailable = put_value(reply, "unavailable", json_array());
	json_auto_t *members = json_object(), *intended = json_array();
	int64_t slots = 0;
	double used = 0;

	by = by ? by : best;
	EACH_ITEM (worker, workers) {
		const char *value = by ? get_string_or(json_object_get(worker, "labels"), by, "") : "";
		const bool faulty = has_any(worker, "state", "lost unhealthy");
		json_t *group = json_object_get(members, value);

		if (!group) {
			group = put_value(members, value, json_array());
			add_value(groups, json_pack("{ss sO}", "value", value, "workers", group));
		}
		add_value(group, describe_tile(worker));
		if (!has_string(worker, "state", "up"))
			add_value(faulty ? unavailable : intended, describe_unavailable(worker));
		slots += get_count(worker, "slots");
		used += get_real(worker, "slots_used");
	}
	json_array_extend(unavailable, intended);
	put_string(reply, "by", by);
	put_int(reply, "workers", (int64_t)json_array_size(workers));
	put_int(reply, "available", (int64_t)(json_array_size(workers) - json_array_size(unavailable)));
	put_int(reply, "slots", slots);
	put_real(reply, "slots_used", used);
	put_value(reply, "items", json_array());
	put_int(reply, "unavailable_more", 0);
	while (json_array_remove(unavailable, UNAVAILABLE_MAX) == 0)
		add_int(reply, "unavailable_more", 1);
}

/* ---- task.explain ---- */

/*
 * Keeps some workers for each reason, so that a rare reason is not lost. Those that do not serve the task's queue are
 * only counted, unless they are the reason why it waits. task may be NULL.
 */
static void
shorten_refusals(json_t *task)
{
	json_auto_t *counts = json_object(), *kept = json_array();

	EACH_ITEM (worker, json_object_get(task, "workers")) {
		const char *reason = get_string_or(worker, "mismatch", get_string_or(worker, "reason", ""));

		add_int(counts, reason, 1);
		if (has_string(worker, "mismatch", "queue") && !has_string(task, "reason", "NoWorker"))
			add_int(task, "workers_of_other_queues", 1);
		else if (get_count(counts, reason) <= WORKERS_PER_REASON_MAX)
			add_value(kept, json_incref(worker));
		else
			add_int(task, "workers_more", 1);
	}
	if (json_object_get(task, "workers"))
		put_value(task, "workers", json_incref(kept));
}

static void
lay_out_explanations(const json_t *tasks, json_t *page)
{
	json_t *copies = put_value(page, "items", json_array());

	EACH_ITEM (task, tasks) {
		json_t *copy = add_value(copies, json_deep_copy(task));

		shorten_refusals(copy);
		shorten_refusals(json_object_get(copy, "next_member"));
	}
}

/* ---- the interface ---- */

enum layout {
	LAYOUT_NONE,
	LAYOUT_JOB,
	LAYOUT_EXPLANATIONS,
	LAYOUT_WORKERS
};

static enum layout
find_layout(const char *method, const json_t *request)
{
	static const struct {
		const char *method;
		const char *flag; /* the parameter that asks for the layout; NULL = it is always used */
		enum layout layout;
	} table[] = {
		{ "job.get", NULL, LAYOUT_JOB },
		{ "task.explain", "compact", LAYOUT_EXPLANATIONS },
		{ "worker.list", "brief", LAYOUT_WORKERS },
	};

	for (size_t i = 0; i < sizeof table / sizeof *table; i++)
		if (strcmp(table[i].method, method) == 0 && (!table[i].flag || get_bool(request, table[i].flag)))
			return table[i].layout;
	return LAYOUT_NONE;
}

bool
layout_prepare(const char *method, json_t *request)
{
	if (find_layout(method, request) == LAYOUT_NONE)
		return false;
	json_object_del(request, "by");
	json_object_del(request, "compact");
	return true;
}

json_t *
layout_apply(const char *method, const json_t *request, json_t *reply)
{
	const enum layout layout = find_layout(method, request);

	if (layout == LAYOUT_NONE)
		return json_incref(reply);
	json_t *page = xcheck(json_copy(reply));
	if (layout == LAYOUT_JOB)
		lay_out_job(json_object_get(reply, "stages"), page);
	else if (layout == LAYOUT_EXPLANATIONS)
		lay_out_explanations(json_object_get(reply, "items"), page);
	else
		lay_out_workers(json_object_get(reply, "items"), get_string(request, "by"), page);
	return page;
}
