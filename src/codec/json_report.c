/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_report.c: JSON for leader candidates, worker registrations and worker reports.
 */
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "codec/json.h"
#include "codec/json_fields.h"
#include "codec/path.h"
#include "codec/placing.h"
#include "codec/time.h"
#include "core/util/date.h"

/* Sanity limits for decoding, far above anything that a worker writes. */
#define RANGES_MAX 100000
#define QUEUES_MAX 1000
#define SLOTS_MAX 1000000

/* The table rows that identify a process: host, boot id, pid and start time. */
#define PROCESS(record, member) \
	FIELD(record, "host", member host), FIELD(record, "boot", member boot), \
	    FIELD(record, "pid", member pid, .always = true), FIELD(record, "start", member start, .always = true)

/* ---- candidates ---- */

/* Field name for each enum leader_fact_kind. Each field is an object keyed by worker, as in {"w1.k3v9q7xa":"TEXT"}. */
static const char *const known_keys[KNOWN_KINDS] = { "excluded", "distrusted", "unreadable", "keeping_places",
	"reserved", "preempting" };

/* The beginnings are in an object of their own, because older versions expect only a task id for each worker. */
static void
write_reserved_since(struct text *text, const struct rec_candidate *candidate)
{
	int count = 0;

	for (int i = 0; i < candidate->known_count; i++) {
		const struct rec_leader_fact *one = &candidate->known[i];
		char since[25];

		if (!one->since_ms)
			continue;
		if (!count)
			text_key(text, "reserved_since");
		text_append(text, count++ ? "," : "{");
		text_quoted(text, one->subject, strlen(one->subject));
		text_append(text, ":");
		time_write(one->since_ms, since);
		text_quoted(text, since, strlen(since));
	}
	if (count)
		text_append(text, "}");
}

/* Returns the worker's time in the object "reserved_since", or 0 if it is absent or invalid. */
static int64_t
find_reserved_since(const json_t *times, const char *worker)
{
	const char *text = json_string_value(json_object_get(times, worker));
	int64_t since_ms;

	return text && date_parse_time(text, &since_ms) ? since_ms : 0;
}

static void
write_known(struct text *text, const void *record)
{
	const struct rec_candidate *candidate = record;

	for (enum leader_fact_kind as = 0; as < KNOWN_KINDS; as++) {
		int count = 0;

		for (int i = 0; i < candidate->known_count; i++) {
			const struct rec_leader_fact *one = &candidate->known[i];

			if (one->kind != as)
				continue;
			if (!count)
				text_key(text, known_keys[as]);
			text_append(text, count++ ? "," : "{");
			text_quoted(text, one->subject, strlen(one->subject));
			text_append(text, ":");
			text_quoted(text, one->text, strlen(one->text));
		}
		if (count)
			text_append(text, "}");
	}
	write_reserved_since(text, candidate);
}

static void
read_known(struct reader *reader, void *record)
{
	struct rec_candidate *candidate = record;
	struct rec_leader_fact *list;
	json_t *objects[KNOWN_KINDS], *item;
	const json_t *times = read_field(reader, "reserved_since");
	const char *worker;
	struct task_id id;
	size_t count = 0;

	for (enum leader_fact_kind as = 0; as < KNOWN_KINDS; as++) {
		objects[as] = read_field(reader, known_keys[as]);
		count += json_object_size(objects[as]);
	}
	list = arena_alloc(reader->arena, (count + 1) * sizeof *list);
	for (enum leader_fact_kind as = 0; as < KNOWN_KINDS; as++)
		json_object_foreach (objects[as], worker, item)
			if (json_is_string(item) && (as < KNOWN_RESERVED || id_parse(json_string_value(item), &id)))
				list[candidate->known_count++] =
				    (struct rec_leader_fact){ arena_string(reader->arena, worker), as,
					    arena_string(reader->arena, json_string_value(item)),
					    as < KNOWN_RESERVED ? 0 : find_reserved_since(times, worker) };
	candidate->known = list;
}

static void
write_shares(struct text *text, const void *record)
{
	const struct rec_candidate *candidate = record;

	if (!candidate->share_count)
		return;
	text_key(text, "shares");
	text_append(text, "{");
	for (int i = 0; i < candidate->share_count; i++) {
		const struct rec_share *share = &candidate->shares[i];

		text_key(text, share->queue);
		text_append(text, "{");
		text_int(text, "held", share->held);
		text_int(text, "due", share->due);
		text_string(text, "resource", share->resource[0] ? share->resource : NULL);
		if (share->priority >= 0)
			text_int(text, "priority", share->priority);
		text_append(text, "}");
	}
	text_append(text, "}");
}

/* Returns false if the item is invalid. That does not invalidate the record, on which the election depends. */
static bool
read_share(struct arena *arena, const char *queue, json_t *item, struct rec_share *share)
{
	struct reader reader = { .arena = arena, .object = item };
	const char *resource = read_string(&reader, "resource");

	if (strlen(queue) > QUEUE_NAME_MAX || (resource && strlen(resource) > RESOURCE_NAME_MAX))
		return false;
	strcpy(share->queue, queue);
	strcpy(share->resource, resource ? resource : "");
	share->held = (int)read_int(&reader, "held", 0, SHARE_WHOLE, 0);
	share->due = (int)read_int(&reader, "due", 1, SHARE_WHOLE, 0);
	share->priority = (int)read_int(&reader, "priority", PRIORITY_MIN, PRIORITY_MAX, -1);
	return !reader.why && share->due > 0;
}

static void
read_shares(struct reader *reader, void *record)
{
	struct rec_candidate *candidate = record;
	json_t *object = read_field(reader, "shares"), *item;
	struct rec_share *shares = arena_alloc(reader->arena, (json_object_size(object) + 1) * sizeof *shares);
	const char *queue;

	json_object_foreach (object, queue, item)
		if (json_is_object(item) && read_share(reader->arena, queue, item, &shares[candidate->share_count]))
			candidate->share_count++;
	candidate->shares = shares;
}

const struct field candidate_fields[] = { FIELD(rec_candidate, "name", name), PROCESS(rec_candidate, ),
	FIELD(rec_candidate, "http", http), FIELD(rec_candidate, "console_url", console_url),
	TIME(rec_candidate, "at", at_wall_ms), FIELD(rec_candidate, "importing", importing),
	FIELD(rec_candidate, "keys", keys), FIELD(rec_candidate, "ready", ready),
	FIELD(rec_candidate, "max_rate", max_rate), FIELD(rec_candidate, "version", version),
	OWN(write_known, read_known), OWN(write_shares, read_shares), END };

/* ---- workers ---- */

static void
write_inc(struct text *text, const void *record)
{
	text_string(text, "inc", ((const struct rec_worker *)record)->inc);
}

static void
read_inc(struct reader *reader, void *record)
{
	const char *inc = read_string(reader, "inc");

	if (!inc || strlen(inc) != INC_MAX)
		reader_fail(reader, "inc", "must be 8 characters");
	else
		memcpy(((struct rec_worker *)record)->inc, inc, INC_MAX + 1);
}

static void
write_resources(struct text *text, const void *record)
{
	const struct rec_worker *worker = record;
	const char *indexed[RESOURCES_MAX];
	int count = 0;

	for (int i = 0; i < worker->resources.count; i++)
		if (worker->resources.list[i].indexed)
			indexed[count++] = worker->resources.list[i].name;
	encode_amounts(text, "resources", &worker->resources);
	if (count)
		text_strings(text, "indexed", indexed, count);
	encode_labels(text, &worker->labels);
}

static void
read_resources(struct reader *reader, void *record)
{
	struct rec_worker *worker = record;
	json_t *array = read_field(reader, "indexed"), *name;
	size_t i;

	decode_amounts(reader, "resources", &worker->resources);
	if (array && !json_is_array(array))
		reader_fail(reader, "indexed", "must be an array of names of resources");
	json_array_foreach (array, i, name)
		if (json_is_string(name))
			amount_index(&worker->resources, json_string_value(name));
	decode_labels(reader, &worker->labels);
}

static void
write_queues(struct text *text, const void *record)
{
	const struct rec_worker *worker = record;

	text_strings(text, "queues", worker->queues, worker->queue_count);
}

static void
read_queues(struct reader *reader, void *record)
{
	struct rec_worker *worker = record;
	json_t *array = read_field(reader, "queues");
	size_t count = json_array_size(array);

	if ((array && !json_is_array(array)) || count > QUEUES_MAX) {
		reader_fail(reader, "queues", "must be an array of queue names");
		return;
	}
	const char **queues = arena_alloc(reader->arena, (count + 1) * sizeof *queues);
	for (size_t i = 0; i < count; i++) {
		const char *queue = json_string_value(json_array_get(array, i));

		if (!queue || !queue_name_ok(queue)) {
			reader_fail(reader, "queues", "must be an array of queue names");
			return;
		}
		queues[worker->queue_count++] = arena_string(reader->arena, queue);
	}
	worker->queues = queues;
}

const struct field worker_fields[] = { OWN(write_inc, read_inc), PROCESS(rec_worker, process.),
	FIELD(rec_worker, "r", r, .always = true), FIELD(rec_worker, "slots", slots, .most = SLOTS_MAX, .always = true),
	OWN(write_resources, read_resources), FIELD(rec_worker, "weight", weight, .least = 1, .most = WEIGHT_MAX),
	FIELD(rec_worker, "location", location, .ok = location_ok, .phrase = LOCATION_PHRASE),
	OWN(write_queues, read_queues), FIELD(rec_worker, "users", users), FIELD(rec_worker, "unserved", unserved),
	FIELD(rec_worker, "features", features), FIELD(rec_worker, "unenforced", unenforced),
	FIELD(rec_worker, "log", log), FIELD(rec_worker, "pin", pin),
	FIELD(rec_worker, "occupied_port", occupied_port, .most = UINT16_MAX), FIELD(rec_worker, "version", version),
	FIELD(rec_worker, "key_queue", key_queue, .ok = queue_name_ok, .phrase = "must be the name of a queue"),
	SECONDS(rec_worker, "lost_after", lost_after_ms), TIME(rec_worker, "at", at_wall_ms), END };

/* ---- reports ---- */

void
write_ranges(struct text *text, const char *key, const struct range *ranges, int count)
{
	char buffer[48];

	text_key(text, key);
	text_append(text, "[");
	for (int i = 0; i < count; i++) {
		const char *comma = i ? "," : "";

		if (ranges[i].from == ranges[i].to)
			snprintf(buffer, sizeof buffer, "%s\"%" PRIu64 "\"", comma, ranges[i].from);
		else
			snprintf(buffer, sizeof buffer, "%s\"%" PRIu64 "-%" PRIu64 "\"", comma, ranges[i].from,
			    ranges[i].to);
		text_append(text, buffer);
	}
	text_append(text, "]");
}

/* Parses a positive claim number without leading zeros and advances *text. Returns false if there is none. */
static bool
parse_claim_number(const char **text, uint64_t *number)
{
	const char *at = *text;
	uint64_t value = 0;

	if (*at < '1' || *at > '9')
		return false;
	for (; *at >= '0' && *at <= '9'; at++) {
		if (value > (UINT64_MAX - 9) / 10)
			return false;
		value = value * 10 + (uint64_t)(*at - '0');
	}
	*number = value;
	*text = at;
	return true;
}

static bool
parse_range(const char *text, struct range *range)
{
	if (!text || !parse_claim_number(&text, &range->from))
		return false;
	range->to = range->from;
	if (*text == '-') {
		text++;
		if (!parse_claim_number(&text, &range->to))
			return false;
	}
	return *text == '\0' && range->from <= range->to;
}

const struct range *
read_ranges(struct reader *reader, const char *key, int *range_count)
{
	json_t *array = read_field(reader, key);
	size_t count = json_array_size(array);
	static const char error[] = "must be an array of ascending ranges (\"815-820\")";

	if (array && (!json_is_array(array) || count > RANGES_MAX)) {
		reader_fail(reader, key, error);
		return NULL;
	}
	struct range *ranges = arena_alloc(reader->arena, (count + 1) * sizeof *ranges);
	for (size_t i = 0; i < count; i++) {
		if (!parse_range(json_string_value(json_array_get(array, i)), &ranges[i]) ||
		    (i > 0 && ranges[i].from <= ranges[i - 1].to)) {
			reader_fail(reader, key, error);
			return NULL;
		}
		++*range_count;
	}
	return ranges;
}

static void
write_numbers(struct text *text, const char *key, const uint64_t *numbers, int count)
{
	char buffer[24];

	text_key(text, key);
	text_append(text, "[");
	for (int i = 0; i < count; i++) {
		snprintf(buffer, sizeof buffer, "%s%" PRIu64, i ? "," : "", numbers[i]);
		text_append(text, buffer);
	}
	text_append(text, "]");
}

/* Reads an array of at most "most" positive integers into the reader's arena, and adds their number to *count. */
static const uint64_t *
read_numbers(struct reader *reader, const char *key, size_t most, const char *phrase, int *count)
{
	json_t *array = read_field(reader, key);
	uint64_t *numbers = arena_alloc(reader->arena, (json_array_size(array) + 1) * sizeof *numbers);

	if (array && (!json_is_array(array) || json_array_size(array) > most))
		reader_fail(reader, key, phrase);
	for (size_t i = 0; !reader->why && i < json_array_size(array); i++) {
		json_t *number = json_array_get(array, i);

		if (!json_is_integer(number) || json_integer_value(number) < 1)
			reader_fail(reader, key, phrase);
		else
			numbers[(*count)++] = (uint64_t)json_integer_value(number);
	}
	return numbers;
}

static void
write_last(struct text *text, const void *record)
{
	const struct rec_report *report = record;

	write_numbers(text, "last", report->returned_last, report->returned_count);
}

static void
read_last(struct reader *reader, void *record)
{
	struct rec_report *report = record;

	report->returned_last = read_numbers(reader, "last", RETURNED_LAST_MAX,
	    "must be an array of at most 256 claim numbers", &report->returned_count);
}

static const struct field returned_fields[] = { FIELD(rec_report, "total", returned_total, .always = true),
	OWN(write_last, read_last), END };

static void
check_load(struct reader *reader, void *record)
{
	const struct rec_report *report = record;

	if (report->cpu_busy > 1)
		reader_fail(reader, "cpu_busy", "must be at most 1");
	if (report->mem_total_bytes && report->mem_free_bytes > report->mem_total_bytes)
		reader_fail(reader, "mem_free_bytes", "exceeds mem_total_bytes");
}

static const struct field load_fields[] = { FIELD(rec_report, "load1", load1, .absent = -1),
	FIELD(rec_report, "cpu_busy", cpu_busy, .absent = -1), FIELD(rec_report, "run_queue", run_queue, .absent = -1),
	FIELD(rec_report, "mem_total_bytes", mem_total_bytes), FIELD(rec_report, "mem_free_bytes", mem_free_bytes),
	FIELD(rec_report, "disk_total_bytes", disk_total_bytes), FIELD(rec_report, "disk_free_bytes", disk_free_bytes),
	OWN(NULL, check_load), END };

static void
write_counts(struct text *text, const void *record)
{
	const struct rec_report *report = record;

	text_key(text, "counts");
	text_append(text, "{");
	for (int i = 0; i < report->counts_count; i++) {
		text_key(text, report->counts[i].queue);
		text_append(text, "{");
		text_uint(text, "done", report->counts[i].done);
		text_uint(text, "failed", report->counts[i].failed);
		if (report->counts[i].cancelled)
			text_uint(text, "cancelled", report->counts[i].cancelled);
		if (report->counts[i].skipped)
			text_uint(text, "skipped", report->counts[i].skipped);
		encode_left_note(text, &report->counts[i].left);
		text_append(text, "}");
	}
	text_append(text, "}");
}

static void
read_counts(struct reader *reader, void *record)
{
	struct rec_report *report = record;
	struct reader inner;
	const char *queue;
	json_t *count;

	if (!read_object(reader, "counts", &inner))
		return;
	struct queue_count *counts = arena_alloc(reader->arena, (json_object_size(inner.object) + 1) * sizeof *counts);
	json_object_foreach (inner.object, queue, count) {
		struct reader one;

		if (!queue_name_ok(queue) || !read_object(&inner, queue, &one)) {
			reader_fail(&inner, queue, "must map a queue name to an object");
			break;
		}
		struct queue_count *at = &counts[report->counts_count++];
		at->queue = arena_string(reader->arena, queue);
		at->done = read_uint(&one, "done");
		at->failed = read_uint(&one, "failed");
		at->cancelled = read_uint(&one, "cancelled");
		at->skipped = read_uint(&one, "skipped");
		decode_left_note(&one, &at->left);
		read_object_end(&inner, queue, &one);
	}
	report->counts = counts;
	read_object_end(reader, "counts", &inner);
}

static void
write_class_hash(struct text *text, const void *record)
{
	text_string(text, "class",
	    arena_printf(text->arena, "%016" PRIx64, ((const struct streak *)record)->class_hash));
}

static void
check_streak(struct reader *reader, void *record)
{
	struct streak *streak = record;

	streak->class_hash = read_class_hash(reader);
	if (!streak->queue || !queue_name_ok(streak->queue))
		reader_fail(reader, "queue", "must be the name of a queue");
	if (!(streak->workload & (WORKLOAD_JOB | WORKLOAD_COMMAND)))
		reader_fail(reader, "workload", "must be the hash of a job or command");
}

static const struct field streak_fields[] = { FIELD(streak, "queue", queue), FIELD(streak, "workload", workload),
	OWN(write_class_hash, check_streak), FIELD(streak, "failed", failed, .most = STREAK_MAX, .always = true),
	FIELD(streak, "abnormal", abnormal, .most = STREAK_MAX),
	FIELD(streak, "worst", worst, .most = STREAK_MAX, .always = true), END };

static void
write_succeeded(struct text *text, const void *record)
{
	const struct rec_report *report = record;

	if (report->succeeded_count)
		write_numbers(text, "succeeded", report->succeeded, report->succeeded_count);
}

static void
read_succeeded(struct reader *reader, void *record)
{
	struct rec_report *report = record;

	report->succeeded = read_numbers(reader, "succeeded", SUCCEEDED_MAX, "must be an array of at most 16 hashes",
	    &report->succeeded_count);
}

static void
write_taken(struct text *text, const void *record)
{
	const struct rec_report *report = record;

	if (report->taken.count)
		encode_amounts(text, "taken", &report->taken);
}

static void
read_taken(struct reader *reader, void *record)
{
	decode_amounts(reader, "taken", &((struct rec_report *)record)->taken);
}

static void
check_lost_after(struct reader *reader, void *record)
{
	if (((const struct rec_report *)record)->lost_after_ms == 0)
		reader_fail(reader, "lost_after", "must be a number of seconds above 0");
}

const struct field report_fields[] = { SECONDS(rec_report, "lost_after", lost_after_ms, .always = true),
	OWN(NULL, check_lost_after), FIELD(rec_report, "r", r, .always = true), PROCESS(rec_report, process.),
	FIELD(rec_report, "low", low, .always = true), RANGES(rec_report, "done", done, done_count, .always = true),
	OBJECT("returned", returned_fields), FIELD(rec_report, "slots", slots, .most = SLOTS_MAX, .always = true),
	FIELD(rec_report, "in_use", in_use, .most = SLOTS_MAX, .always = true),
	FIELD(rec_report, "prefetch", prefetch, .most = SLOTS_MAX, .always = true),
	RANGES(rec_report, "unstarted", unstarted, unstarted_count),
	FIELD(rec_report, "draining", draining, .always = true), FIELD(rec_report, "uploading", uploading),
	FIELD(rec_report, "disk_full", disk_full), FIELD(rec_report, "unhealthy_reason", unhealthy_reason),
	FIELD(rec_report, "keys", keys), FIELD(rec_report, "initial", initial),
	FIELD(rec_report, "found_restore", found_restore, .most = INT64_MAX / 2),
	LIST(rec_report, "streaks", streaks, streak_count, streak_fields, .most = STREAKS_MAX,
	    .phrase = "must be an array of at most 32 objects"),
	OWN(write_succeeded, read_succeeded), OWN(write_taken, read_taken), OBJECT("load", load_fields),
	FIELD(rec_report, "run_seconds_mean", run_seconds_mean, .always = true), OWN(write_counts, read_counts),
	TIME(rec_report, "at", at_wall_ms), SECONDS(rec_report, "clock_ahead", clock_ahead_ms), END };
