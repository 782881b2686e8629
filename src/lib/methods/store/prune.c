/* SPDX-License-Identifier: Apache-2.0 */
/*
 * prune.c: removes the files that a correction replaces from the archives of a task.
 *
 * The archives are scanned from the newest to the oldest. An old one is kept if it loses no entry, dropped if it loses
 * all, and otherwise packed again.
 */
#include "config.h"

#include "lib/methods/store/prune.h"

#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/tarball.h"
#include "core/util/alloc.h"
#include "lib/handle/method.h"

#define FILE_FIELDS "files_base64 files_digest inputs"

struct pruning {
	struct upload *upload;
	struct store_client client;
	int error;                       /* the first one of reading from the store, or of waiting */
	json_t *names;                   /* the set of the newer entries */
	json_t *parents;                 /* the set of the directories above them */
	struct tarball_writer *digester; /* receives all files that the task will have, and discards the bytes */
	struct tarball_report report;    /* of the digester */
};

/* One archive that is being read. */
struct scan {
	struct pruning *pruning;
	const char *name;
	struct tarball_source source;
	size_t kept, removed; /* numbers of entries */
	char *buffer;         /* the inline archive, or the loaded piece */
	struct piece *pieces;
	int count, current, loaded;
	uint64_t offset; /* of the current piece */
};

/* ---- reading ---- */

/* Makes the piece that contains offset the current one, and returns it. Returns NULL at the end. */
static const struct piece *
seek_piece(struct scan *scan, uint64_t offset)
{
	while (offset < scan->offset)
		scan->offset -= scan->pieces[--scan->current].size;
	while (scan->current < scan->count && offset >= scan->offset + scan->pieces[scan->current].size)
		scan->offset += scan->pieces[scan->current++].size;
	return scan->current < scan->count ? &scan->pieces[scan->current] : NULL;
}

static const char *
on_find_piece(void *context, uint64_t offset, size_t len)
{
	struct scan *scan = context;
	const struct piece *piece = seek_piece(scan, offset);

	return piece && scan->offset == offset && piece->size == len ? piece->sha256 : NULL;
}

static size_t
on_read(void *context, uint64_t offset, const void **data)
{
	struct scan *scan = context;
	struct pruning *pruning = scan->pruning;
	const struct piece *piece = seek_piece(scan, offset);
	size_t len;

	if (!piece || pruning->error)
		return 0;
	if (scan->loaded != scan->current) {
		scan->buffer = xrealloc(scan->buffer, piece->size);
		scan->loaded = -1;
		pruning->error = store_get_piece(&pruning->client, piece->sha256, scan->buffer, piece->size, &len);
		if (pruning->error || len != piece->size)
			return 0;
		scan->loaded = scan->current;
	}
	*data = scan->buffer + (offset - scan->offset);
	return piece->size - (offset - scan->offset);
}

/* holder is an element of "inputs", or has files_base64. The caller frees scan->buffer. Errors appear when reading. */
static void
open_scan(struct scan *scan, struct pruning *pruning, const json_t *holder)
{
	*scan = (struct scan){
		.pruning = pruning, .name = get_string_or(holder, "name", INPUT_SPILLED_NAME), .loaded = -1
	};
	scan->source = (struct tarball_source){ .read = on_read, .find_piece = on_find_piece, .context = scan };
	if (!input_is(holder, INPUT_ARCHIVE)) {
		scan->source.data = scan->buffer = get_bytes(holder, "files", &scan->source.len);
	} else if (sha256_ok(get_string_or(holder, "sha256", ""))) {
		scan->source.len = (size_t)get_count(holder, "size");
		pruning->error = input_read_pieces(&pruning->client, holder, &scan->pieces, &scan->count);
	}
}

static int
check_scan(const struct scan *scan, const struct tarball_report *report)
{
	const struct pruning *pruning = scan->pruning;
	const int error = pruning->error;

	if (pruning->upload->error)
		return pruning->upload->error;
	if (error && error != ZKQ_ENOENT && error != ZKQ_EDAMAGED)
		return store_fail(&pruning->client, error, scan->name);
	if (!error && report->status == TARBALL_OK)
		return ZKQ_OK;
	return call_fail(pruning->client.call, ZKQ_EINVAL,
	    "cannot replace files: input %s: %s; submit the task, or set the schedule, with its command and all files",
	    scan->name, error ? pruning->client.why : report->message);
}

/* ---- selecting ---- */

static bool
on_newer_entry(void *context, const char *name, bool is_directory, bool is_external)
{
	const struct scan *scan = context;

	(void)is_directory, (void)is_external;
	json_object_set_new_nocheck(scan->pruning->names, name, json_true());
	for (const char *slash = name; (slash = strchr(slash, '/')); slash++)
		json_object_setn_new_nocheck(scan->pruning->parents, name, (size_t)(slash - name), json_true());
	return true;
}

static bool
on_old_entry(void *context, const char *name, bool is_directory, bool is_external)
{
	struct scan *scan = context;
	const json_t *names = scan->pruning->names;
	bool replaced = json_object_get(names, name) || (!is_external && json_object_get(names, "")) ||
	    (!is_directory && json_object_get(scan->pruning->parents, name));

	for (const char *slash = name; !replaced && (slash = strchr(slash, '/')); slash++)
		replaced = json_object_getn(names, name, (size_t)(slash - name)) != NULL;
	scan->removed += replaced;
	scan->kept += !replaced && name[0];
	return !replaced;
}

/* ---- writing ---- */

static bool
on_digested_piece(void *context, const char *data, size_t len, const char *sha256)
{
	struct upload *upload = context;

	(void)data, (void)len, (void)sha256;
	call_progress(upload->client.call);
	upload->error = call_yield(upload->client.call);
	return upload->error == ZKQ_OK;
}

static bool
on_piece(void *upload, const char *data, size_t len, const char *sha256)
{
	return upload_piece(upload, data, len, sha256) == ZKQ_OK;
}

/* Returns false if the remaining files do not fit, which is possible if another program has compressed them. */
static bool
repack_inline(const struct scan *scan, json_t *result)
{
	char archive[TARBALL_SENT_MAX];
	const int fd = memfd_create("files", MFD_CLOEXEC);
	struct tarball_report report = { 0 };
	struct tarball_writer *writer = tarball_create(fd, true, &report);

	tarball_copy(writer, &scan->source);
	const bool fits = tarball_finish(writer) && pread(fd, archive, report.bytes, 0) == (ssize_t)report.bytes;
	close(fd);
	if (fits)
		put_value(result, "files_base64", encode_base64(archive, report.bytes));
	return fits;
}

static int
repack(const struct scan *scan, json_t *result)
{
	struct upload *upload = scan->pruning->upload;
	struct tarball_report report = { 0 };

	if (scan->source.data && repack_inline(scan, result))
		return ZKQ_OK;
	struct tarball_writer *writer = tarball_create_pieces(on_piece, upload, &report);
	upload_begin(upload, scan->name, 0);
	tarball_copy(writer, &scan->source);
	tarball_end_pieces(writer);
	const int error = check_scan(scan, &report);
	tarball_finish(writer);
	return error ? error : upload_end(upload, INPUT_ARCHIVE, result);
}

/* ---- tasks ---- */

/* Adds what remains of an old archive to the task result. result is NULL for a newer archive. */
static int
scan_archive(struct pruning *pruning, json_t *holder, json_t *result)
{
	struct scan scan;

	open_scan(&scan, pruning, holder);
	scan.source.select = result ? on_old_entry : on_newer_entry;
	tarball_copy(pruning->digester, &scan.source);
	int error = check_scan(&scan, &pruning->report);
	if (error == ZKQ_OK && scan.kept > 0) {
		if (scan.removed > 0)
			error = repack(&scan, result);
		else if (scan.source.data)
			json_object_update(result, holder);
		else
			json_array_append(ensure_array(result, "inputs"), holder);
	}
	free(scan.buffer);
	return error;
}

/* Like scan_archive(), for all inputs of a task. result gets them in reverse order. */
static int
scan_task(struct pruning *pruning, const json_t *task, json_t *result)
{
	json_auto_t *inline_files = copy_members(json_object(), task, "files_base64");
	const json_t *inputs = json_object_get(task, "inputs");
	int error = get_string(task, "files_base64") ? scan_archive(pruning, inline_files, result) : ZKQ_OK;

	for (size_t i = json_array_size(inputs); error == ZKQ_OK && i-- > 0;) {
		json_t *input = json_array_get(inputs, i);

		if (input_is(input, INPUT_ARCHIVE))
			error = scan_archive(pruning, input, result);
		else if (result)
			json_array_append(ensure_array(result, "inputs"), input);
	}
	return error;
}

/* Puts the new values of the task's FILE_FIELDS into result. */
static int
prune(struct upload *upload, const json_t *task, const json_t *newer, json_t *result)
{
	json_auto_t *names = json_object(), *parents = json_object(), *reversed = json_object();
	struct pruning pruning = { .upload = upload, .names = names, .parents = parents };
	struct zkq_call *call = upload->client.call;

	store_client_init(&pruning.client, call, upload->client.queue, STORE_READ);
	pruning.digester = tarball_create_pieces(on_digested_piece, upload, &pruning.report);
	int error = scan_task(&pruning, newer, NULL);
	const bool is_unknown = upload->dry_run && (pruning.error == ZKQ_ENOENT || pruning.error == ZKQ_ENOSTORE);
	if (error == ZKQ_OK)
		error = scan_task(&pruning, task, reversed);
	tarball_finish(pruning.digester);
	if (is_unknown) {
		json_object_del(call->error, "message");
		copy_members(result, task, "files_base64 inputs");
		return ZKQ_OK;
	}
	EACH_ITEM (input, json_object_get(reversed, "inputs"))
		json_array_insert(ensure_array(result, "inputs"), 0, input);
	copy_members(result, reversed, "files_base64");
	put_string(result, "files_digest", pruning.report.digest);
	return error;
}

static void
make_cache_key(const char *queue, const json_t *task, char key[SHA256_HEX_SIZE])
{
	json_auto_t *files = copy_members(json_pack("{ss}", "queue", queue), task, FILE_FIELDS);
	char *text = xcheck(json_dumps(files, JSON_COMPACT));

	sha256_hex(text, strlen(text), key);
	free(text);
}

/* A client that adds an archive of its own may have left it out of the digest, so this requires a single archive. */
static bool
has_same_files(const json_t *task, const json_t *newer)
{
	int archives = get_string(task, "files_base64") != NULL;

	EACH_ITEM (input, json_object_get(task, "inputs"))
		archives += input_is(input, INPUT_ARCHIVE);
	return archives == 1 &&
	    json_equal(json_object_get(task, "files_digest"), json_object_get(newer, "files_digest"));
}

int
prune_replaced(struct upload *upload, json_t *task, const json_t *newer, json_t *cache)
{
	char key[SHA256_HEX_SIZE];

	if (json_array_size(json_object_get(newer, "inputs")) > INPUTS_MAX)
		return call_fail(upload->client.call, ZKQ_EINVAL, "inputs: at most %d are allowed", INPUTS_MAX);
	/* The same files replace everything, even if the store has lost the old archive. */
	if (has_same_files(task, newer)) {
		inputs_move(task, INPUT_ARCHIVE, NULL);
		copy_members(task, newer, "files_digest");
		return ZKQ_OK;
	}
	make_cache_key(upload->client.queue, task, key);
	json_t *known = json_object_get(cache, key);
	json_auto_t *result = known ? json_incref(known) : json_object();
	const int error = known ? ZKQ_OK : prune(upload, task, newer, result);
	if (error != ZKQ_OK)
		return error;
	if (cache)
		json_object_set(cache, key, result);
	delete_members(task, FILE_FIELDS);
	json_object_update_new(task, xcheck(json_deep_copy(result)));
	return ZKQ_OK;
}
