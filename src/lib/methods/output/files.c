/* SPDX-License-Identifier: Apache-2.0 */
/*
 * files.c: the method task.manifest, and the contents of returned files for task.files and task.output.
 */
#include "config.h"

#include "lib/methods/output/files.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/manifest_tar.h"
#include "core/util/alloc.h"
#include "lib/handle/method.h"
#include "lib/methods/output/returned.h"
#include "lib/reader/describe.h"
#include "lib/reader/get.h"
#include "lib/reader/resolve.h"

#define DATA_ITEM_BYTES (128 * 1024) /* a slow consumer has no more than this waiting for it */
#define MANIFEST_GROWTH 4            /* the memory for a manifest, relative to its text */

struct reading {
	struct zkq_call *call;
	struct returned_tree tree;
	struct manifest manifest;
	struct manifest_report report;
	char *piece; /* the last one */
	struct output_items *items;
};

static const char *
get_piece(void *context, const char *sha256, size_t *len)
{
	struct reading *reading = context;

	return returned_get_piece(&reading->tree, sha256, reading->piece, len) == ZKQ_OK ? reading->piece : NULL;
}

static const char *
get_text(void *context, const char *sha256, size_t *len)
{
	struct reading *reading = context;

	if (!get_piece(reading, sha256, len))
		return NULL;
	reading->call->json_bytes += MANIFEST_GROWTH * *len;
	reading->tree.error = call_check_memory(reading->call);
	return reading->tree.error == ZKQ_OK ? reading->piece : NULL;
}

/* Reads the manifest. Call close_tree() even after an error. */
static int
open_tree(struct reading *reading, struct store_client *store, const json_t *task)
{
	*reading = (struct reading){ .call = store->call,
		.tree = { .store = store,
		    .id = get_string(task, "id"),
		    .worker = get_string(task, "worker"),
		    .root = get_string_or(task, "files_sha256", ""),
		    .bytes = (uint64_t)get_count(task, "files_bytes"),
		    .attempt = (int)get_count(task, "attempt") },
		.piece = xmalloc(PIECE_MAX) };
	return returned_load(&reading->tree, &reading->manifest, get_text, reading);
}

static void
close_tree(struct reading *reading)
{
	manifest_free(&reading->manifest);
	free(reading->piece);
}

/* ---- contents ---- */

static bool
deliver_data(void *context, const char *data, size_t len)
{
	struct reading *reading = context;

	for (size_t at = 0; at < len && reading->tree.error == ZKQ_OK; at += DATA_ITEM_BYTES) {
		output_items_add(reading->items, 0, data + at, MIN(len - at, DATA_ITEM_BYTES));
		reading->tree.error = call_yield(reading->call);
	}
	return reading->tree.error == ZKQ_OK || manifest_fail(&reading->report, MANIFEST_FAILED, "interrupted");
}

static int
deliver_entries(struct reading *reading, const json_t *entries, const struct extent_source *source)
{
	EACH_ITEM (position, entries) {
		const size_t i = (size_t)json_integer_value(position);

		if (!json_is_integer(position) || i >= reading->manifest.count ||
		    reading->manifest.entries[i].type != ENTRY_FILE)
			return call_fail(reading->call, ZKQ_EINVAL,
			    "entries: expected the positions of files in the reply of task.manifest, from 0");
		manifest_read_contents(&reading->manifest.entries[i], source, deliver_data, reading, &reading->report);
	}
	return returned_check(&reading->tree, &reading->report);
}

static int
deliver_archive(struct reading *reading, const struct extent_source *source)
{
	EACH_ENTRY (entry, &reading->manifest)
		entry->flags = 0; /* they would become the name of a group */
	const uint64_t size = reading->items->sink ? tar_measure(&reading->manifest) : 0;

	if (size)
		call_emit(reading->call,
		    json_pack("{ss ss sI}", "stream", "files", "data", "", "size", (json_int_t)size));
	tar_write(&reading->manifest, source, deliver_data, reading, &reading->report);
	return returned_check(&reading->tree, &reading->report);
}

int
files_deliver(struct store_client *store, const json_t *task, const json_t *entries, struct output_items *items)
{
	struct reading reading;
	const struct extent_source source = { piece_cache_get,
		&(struct piece_cache){ .get = get_piece, .context = &reading } };
	int error = open_tree(&reading, store, task);

	reading.items = items;
	if (error == ZKQ_OK)
		error = entries ? deliver_entries(&reading, entries, &source) : deliver_archive(&reading, &source);
	close_tree(&reading);
	return error;
}

/* ---- the manifest ---- */

static const char *
name_type(enum entry_type type)
{
	switch (type) {
	case ENTRY_FILE:
		return "file";
	case ENTRY_DIRECTORY:
		return "directory";
	case ENTRY_LINK:
		return "link";
	default:
		return "deleted";
	}
}

static json_t *
describe_entry(const struct manifest_entry *entry)
{
	const int64_t seconds_max = INT64_MAX / 1000000000 - 1;
	json_t *item = json_object();

	put_bytes(item, "path", entry->path, strlen(entry->path));
	put_string(item, "type", name_type(entry->type));
	if (entry->type != ENTRY_DELETED) {
		put_int(item, "mode", entry->mode);
		put_int(item, "mtime_ns",
		    MAX(MIN(entry->mtime.tv_sec, seconds_max), -seconds_max) * 1000000000 + entry->mtime.tv_nsec);
	}
	if (entry->type == ENTRY_FILE) {
		put_int(item, "size", (int64_t)entry->size);
		put_string(item, "sha256", entry->checksum);
	}
	if (entry->link)
		put_bytes(item, "target", entry->link, strlen(entry->link));
	put_string(item, "history", entry->history);
	if (entry->flags & ENTRY_UNCHANGED)
		put_bool(item, "unchanged", true);
	return item;
}

static int
emit_entries(struct zkq_call *call, const char *queue, const json_t *task)
{
	struct store_client *store = arena_alloc(&call->arena, sizeof *store);
	struct reading reading;

	store_client_init(store, call, queue, STORE_READ);
	int error = open_tree(&reading, store, task);
	if (error != ZKQ_OK && !get_string(call->error, "message"))
		store_fail(store, error, reading.tree.id);
	for (size_t i = 0; i < reading.manifest.count && error == ZKQ_OK; i++) {
		call_emit(call, describe_entry(&reading.manifest.entries[i]));
		error = call_yield(call);
	}
	close_tree(&reading);
	return error;
}

static int
get_manifest(struct zkq_call *call, const json_t *request)
{
	const char *text = get_string(request, "id");
	json_auto_t *task = NULL;
	char complete[ID_MAX + 1];
	struct task_id id;
	int error = resolve_prefix(call, text, &id);

	put_string(call->error, "id", text);
	if (error == ZKQ_OK) {
		id_write(&id, complete);
		error = get_task(call, complete, &task);
	}
	if (error != ZKQ_OK)
		return error == ZKQ_ENOENT ? call_fail(call, error, "%s: " NO_TASK_MESSAGE, text) : error;
	if (!describes_result(task))
		return call_fail(call, ZKQ_ENOENT, "%s: it has not ended yet", text);
	if (get_count(task, "files_bytes") == 0 || !get_string(task, "worker"))
		return call_fail(call, ZKQ_ENOENT, "%s: it has returned no files", text);
	return emit_entries(call, id.queue, task);
}

const struct method method_task_manifest = {
	.name = "task.manifest",
	.params = (const struct param[]){ { "id", PARAM_STRING, .required = true }, { 0 } },
	.run = get_manifest,
	.reads = true,
	.items = true,
	.timeout_ms = -1,
};
