/* SPDX-License-Identifier: Apache-2.0 */
/*
 * workers.c: groups and summarizes workers for the brief worker.list.
 */
#include "config.h"

#include "lib/methods/view/workers.h"

#include <sys/param.h>

#include "lib/methods/view/row.h"

/* With 1,000 workers, these limits keep the reply below 100 kB. */
#define UNAVAILABLE_MAX 25
/* A label with more values than this, such as a host name, is not chosen for the groups. */
#define GROUPS_MAX 12

void
put_worker_step(json_t *row, const json_t *worker)
{
	const char *name = get_string(worker, "name");
	const json_t *drain = json_object_get(worker, "drain");

	/* A rolling run ends its own drains, unless it has failed on this worker. */
	if (get_string(drain, "task")) {
		PUT_COMMAND(row, "zkq", "show", get_string(drain, "task"));
	} else if (drain) {
		PUT_COMMAND(row, "zkq", "worker", "resume", name);
		put_action(row, "worker.resume", json_pack("{s[s]}", "workers", name), 0);
	} else if (has_any(worker, "state", "unhealthy up")) {
		PUT_COMMAND(row, "zkq", "worker", "drain", "--reason", "repair", name);
		put_action(row, "worker.drain", json_pack("{s[s] ss}", "workers", name, "reason", "repair"), 0);
	} else {
		PUT_COMMAND(row, "zkq", "worker", "show", name);
	}
}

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
		json_object_foreach (json_object_get(worker, "labels"), name, value) {
			values = json_object_get(counts, name);
			values = values ? values : put_value(counts, name, json_object());
			add_int(values, json_string_value(value), 1);
		}
	json_object_foreach (counts, name, values) {
		int64_t largest = 0, unlabeled = (int64_t)json_array_size(workers);
		const json_t *added = add_value(names, json_string(name));

		json_object_foreach (values, text, value) {
			largest = json_integer_value(value) > largest ? json_integer_value(value) : largest;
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
describe_brief(const json_t *worker)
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
	    (json_int_t)get_int(worker, "slots", 0), get_real(worker, "slots_used"),
	    percent[fullest] < 0 ? NULL : resources[fullest],
	    percent[fullest] < 0 ? NULL : json_integer(percent[fullest]));
}

static json_t *
describe_unavailable(const json_t *worker)
{
	json_t *row = copy_members(json_object(), worker,
	    has_string(worker, "state", "down") ? "name state since" : "name state");

	put_int(row, "claims", get_int(worker, "claims", 0));
	put_string(row, "unhealthy_reason", get_string(worker, "unhealthy_reason"));
	copy_members(row, json_object_get(worker, "drain"), "by reason since");
	put_worker_step(row, worker);
	return row;
}

void
workers_describe_brief(json_t *workers, const char *by, json_t *reply)
{
	const char *best = choose_label(workers, reply);
	json_t *groups = put_value(reply, "groups", json_array()), *members = json_object();
	json_t *unavailable = json_array(), *intended = json_array();
	int64_t claims = 0, slots = 0;
	double used = 0;

	by = by ? by : best;
	EACH_ITEM (worker, workers) {
		const char *value = by ? get_string(json_object_get(worker, "labels"), by) : NULL;
		const bool faulty = has_any(worker, "state", "lost unhealthy");
		json_t *group = json_object_get(members, value ? value : "");

		if (!group) {
			group = put_value(members, value ? value : "", json_array());
			add_value(groups, json_pack("{ss sO}", "value", value ? value : "", "workers", group));
		}
		add_value(group, describe_brief(worker));
		if (!has_string(worker, "state", "up"))
			add_value(faulty ? unavailable : intended, describe_unavailable(worker));
		claims += get_int(worker, "claims", 0);
		slots += get_int(worker, "slots", 0);
		used += get_real(worker, "slots_used");
	}
	json_array_extend(unavailable, intended);
	put_string(reply, "by", by);
	put_int(reply, "workers", (int64_t)json_array_size(workers));
	put_int(reply, "available", (int64_t)(json_array_size(workers) - json_array_size(unavailable)));
	put_int(reply, "claims", claims);
	put_int(reply, "slots", slots);
	put_real(reply, "slots_used", used);
	put_rows(reply, "unavailable", unavailable, UNAVAILABLE_MAX);
	json_decref(intended);
	json_decref(members);
}
