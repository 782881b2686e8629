/* SPDX-License-Identifier: Apache-2.0 */
/*
 * history_compare.c: ZooKeeper has the inventory of the files. It is written after the files, so a crash cannot make
 * the backend seem to have lost any.
 */
#include "config.h"

#include "store/history_compare.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/log.h"
#include "base/words.h"
#include "store/handshake.h"
#include "store/inventory.h"

#define DURABLE_AFTER_S 60 /* by then the writer or the kernel has synced a new file */

/* What the backend has. It is static because the thread may outlive a cancelled call. */
static struct {
	char space[STORE_SPACE_SIZE];
	size_t prefix_len; /* of the directory that is being listed */
	struct inventory inventory;
	int64_t durable_before_s;
	struct inventory durable; /* only the files that were written before that time */
	int64_t number;           /* of the last comparison by version 1.2; 0 = none */
} found;

/* ---- on the thread for the backend ---- */

static enum backend_status
list_directory(const char *directory, object_visit_fn *visit)
{
	char prefix[OBJECT_NAME_SIZE];

	found.prefix_len = (size_t)snprintf(prefix, sizeof prefix, "%s/%s", found.space, directory);
	return backend.list(prefix, visit, NULL);
}

static void
count_file(void *context, const char *name, const struct object_info *info)
{
	struct history_file file;

	(void)context;
	if (!history_parse_name(name + found.prefix_len, &file))
		return;
	inventory_add_file(&found.inventory, file.day);
	if (info->modified_s < found.durable_before_s)
		inventory_add_file(&found.durable, file.day);
}

static int64_t
parse_number(const char *name)
{
	return (uint32_t)strtoul(name + found.prefix_len, NULL, 10);
}

static void
note_number(void *context, const char *name, const struct object_info *info)
{
	(void)context, (void)info;
	found.number = MAX(found.number, parse_number(name));
}

static enum backend_status
examine_backend(void)
{
	memset(found.inventory.files, 0, sizeof found.inventory.files);
	found.durable = found.inventory;
	found.number = 0;
	const enum backend_status status = list_directory(HISTORY_DIRECTORY, count_file);

	return status == BACKEND_OK ? list_directory(HISTORY_COMPARED_DIRECTORY, note_number) : status;
}

/* ---- in the call ---- */

struct comparison {
	struct zkq_call *call;
	const char *queue;

	/* From ZooKeeper, before the backend was listed: */
	int64_t now_ms; /* on the servers' clock */
	int64_t number; /* of the last comparison */
	int64_t mark;
	int32_t first_kept_day; /* the files of earlier days may have expired */
	struct inventory expected;

	/* The outcome: */
	int64_t missing_files;
	bool overlaps_pass; /* the listing may have files that a pass has not synced yet */
};

/* A restored tree has forgotten the latest expiry, so this notes it again. That also drops the numbers of its days. */
static void
note_expired_files(const struct comparison *comparison, json_t *record)
{
	for (int32_t day = comparison->expected.first_day; day < comparison->first_kept_day; day++)
		if (inventory_count(&found.inventory, day) < inventory_count(&comparison->expected, day))
			put_time(record, "history_since", (day + 1) * HISTORY_DAY_MS - 1);
}

/* Notes the days that lack files in the record, and lowers their numbers. Returns how many files are missing. */
static int64_t
note_missing_files(const struct comparison *comparison, json_t *record)
{
	struct inventory inventory;
	int64_t missing = 0, from_ms = 0;

	inventory_read(record, &inventory);
	for (int i = 0; i < INVENTORY_DAYS; i++) {
		const int32_t day = inventory.first_day + i;
		const uint32_t expected = inventory_count(&comparison->expected, day);
		const uint32_t present = inventory_count(&found.inventory, day);
		const bool is_today = day == history_day_of(comparison->now_ms);

		if (present >= expected || day < comparison->first_kept_day) {
			from_ms = 0;
			continue;
		}
		if (!from_ms) /* consecutive days are one period */
			from_ms = day * HISTORY_DAY_MS;
		handshake_add_loss(record, from_ms, is_today ? comparison->now_ms : (day + 1) * HISTORY_DAY_MS - 1);
		missing += expected - present;
		inventory.files[i] = present;
	}
	inventory_write(record, &inventory);
	return missing;
}

static void
apply_outcome(struct comparison *comparison, json_t *record)
{
	note_expired_files(comparison, record);
	comparison->missing_files = note_missing_files(comparison, record);
	/* A power failure can undo the latest file of a running pass, which would then count as lost. */
	inventory_raise(record, comparison->overlaps_pass ? &found.durable : &found.inventory);
	/* The restored copy was made after the last comparison that it knows. */
	if (found.number > comparison->number)
		handshake_add_restore(record, get_time(record, "compared_at"), comparison->now_ms);
	if (comparison->missing_files > 0)
		json_object_del(record, "archived");
	put_int(record, "compared", MAX(comparison->number, found.number) + 1);
	put_time(record, "compared_at", comparison->now_ms);
}

/* Returns ZKQ_EBUSY if another instance has compared or expired the files since the comparison began. */
static int
publish_outcome(struct comparison *comparison)
{
	struct zkq_call *call = comparison->call;
	enum rc rc = RC_UNKNOWN;
	int error = ZKQ_OK;

	while (error == ZKQ_OK && rc != RC_OK) {
		const struct handshake handshake = handshake_request(call, comparison->queue);

		error = call_await(call);
		if (error != ZKQ_OK)
			return error;
		json_auto_t *record = store_record_parse(handshake.store);

		if (!handshake_is_of_space(handshake, found.space) ||
		    get_count(record, "compared") != comparison->number ||
		    get_time(record, "history_since") != comparison->expected.since_ms)
			return ZKQ_EBUSY;
		comparison->overlaps_pass = handshake.done->stat.mzxid != comparison->mark;
		apply_outcome(comparison, record);
		error = handshake_write(call, handshake, json_incref(record), &rc);
	}
	return error;
}

static void
log_outcome(const struct comparison *comparison)
{
	if (comparison->missing_files > 0)
		log_warning("history: %s: has lost %" PRId64 " file%s; recording the results in ZooKeeper again; "
			    "'zkq usage --since=0' shows the affected days",
		    found.space, comparison->missing_files, plural(comparison->missing_files));
	if (found.number > comparison->number)
		log_warning("history: %s: is newer than the tree, which has been restored or imported; "
			    "'zkq usage --since=0' shows the period that may lack records",
		    found.space);
}

/* The leader relies on the mark of a spill as on that of a history. */
static bool
is_recorded(const struct rec_queue *queue, struct handshake handshake)
{
	json_auto_t *record = store_record_parse(handshake.store);

	if (queue->keep_history.state != KEEP_HISTORY_UNSET)
		return queue_has_history(queue);
	return get_bool(record, "has_spill") && get_string(record, "archived_to");
}

int
history_compare(struct zkq_call *call, const char *space, const char *backend_id, backend_run_fn *run)
{
	struct comparison comparison = { .call = call, .queue = arena_copy(&call->arena, space, strcspn(space, ".")) };
	const struct zk_reply *settings = call_get(call, node_of_queue(NODE_QUEUE, comparison.queue), REC_QUEUE);
	struct handshake handshake = handshake_request(call, comparison.queue);
	int error = call_await(call);

	if (error != ZKQ_OK || !has_record(settings) || !is_recorded(&settings->record.queue, handshake))
		return error;
	error = handshake_touch(call, space, &handshake);
	if (error != ZKQ_OK || !handshake_is_of_space(handshake, space))
		return error;
	json_auto_t *record = store_record_parse(handshake.store);
	const int64_t keep_ms = MAX(settings->record.queue.keep_history.ms, settings->record.queue.retain_age_ms);

	if (!has_string(record, "archived_to", backend_id))
		return ZKQ_EBUSY; /* the first pass is about to begin */
	comparison.now_ms = handshake.store->stat.mtime_ms;
	comparison.number = get_count(record, "compared");
	comparison.mark = handshake_find_mark(handshake, backend_id);
	comparison.first_kept_day = history_day_of(comparison.now_ms - keep_ms);
	inventory_read(record, &comparison.expected);

	snprintf(found.space, sizeof found.space, "%s", space);
	found.inventory = comparison.expected; /* for the same days */
	found.durable_before_s = comparison.now_ms / 1000 - DURABLE_AFTER_S;
	error = run(call, examine_backend);
	if (error == ZKQ_OK)
		error = publish_outcome(&comparison);
	if (error == ZKQ_OK)
		log_outcome(&comparison);
	return error;
}
