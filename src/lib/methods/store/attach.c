/* SPDX-License-Identifier: Apache-2.0 */
/*
 * attach.c: packs and merges the files of tasks; the method task.attach.
 */
#include "config.h"

#include "lib/methods/store/attach.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/confine.h"
#include "base/tarball.h"
#include "core/util/alloc.h"
#include "lib/handle/method.h"

/* Each path becomes an input, but the last of these takes all further paths. */
#define PATH_INPUTS_MAX (INPUTS_MAX / 4)
#define STDIN_NAME "standard input"

_Static_assert(TARBALL_PIECE_MAX == PIECE_MAX, "base cannot include codec");

/* ---- moving inline input to the store ---- */

/* Returns the size of a member that get_bytes() would read. */
static size_t
inline_size(const json_t *task, const char *key, const char *encoded_key)
{
	const char *encoded = get_string(task, encoded_key);
	size_t len = json_string_length(json_object_get(task, encoded_key));

	if (!encoded)
		return json_string_length(json_object_get(task, key));
	while (len > 0 && encoded[len - 1] == '=')
		len--;
	return len * 3 / 4;
}

static bool
has_large_stdin(const json_t *task)
{
	return inline_size(task, "stdin", "stdin_base64") > INLINE_STDIN_MAX;
}

/* zkq-web passes a large archive as raw bytes in "files", because base64 would need too much memory. */
static bool
has_large_archive(const json_t *task)
{
	if (get_string(task, "files"))
		return tarball_is_archive(get_string(task, "files"),
		    json_string_length(json_object_get(task, "files")));
	return inline_size(task, "files", "files_base64") > TARBALL_SENT_MAX;
}

static int
spill_field(struct upload *upload, json_t *task, enum input_kind kind)
{
	const char *key = kind == INPUT_STDIN ? "stdin" : "files", *plain = get_string(task, key);
	const char *encoded_key = kind == INPUT_STDIN ? "stdin_base64" : "files_base64";
	size_t len = json_string_length(json_object_get(task, key));
	char *decoded = plain ? NULL : get_bytes(task, key, &len);

	if (!plain && !decoded)
		return call_fail(upload->client.call, ZKQ_EINVAL, "%s: must be base64", encoded_key);
	upload_begin(upload, kind == INPUT_STDIN ? STDIN_NAME : INPUT_SPILLED_NAME, (int64_t)len);
	upload_bytes(upload, plain ? plain : decoded, len);
	free(decoded);
	json_object_del(task, plain ? key : encoded_key);
	return upload_end(upload, kind, task);
}

/* The members that contain tasks. */
static const char *const nested_keys[] = { "defaults", "directives", "job", "options", "shared", "stages", "task",
	"tasks", NULL };

static bool
needs_spill(const json_t *value)
{
	if (!json_is_object(value) && !json_is_array(value))
		return false;
	bool needed = has_large_stdin(value) || has_large_archive(value);
	EACH_ITEM (element, value)
		needed = needed || needs_spill(element);
	for (const char *const *key = nested_keys; *key; key++)
		needed = needed || needs_spill(json_object_get(value, *key));
	return needed;
}

static int
spill(struct upload *upload, json_t *value)
{
	int error = has_large_stdin(value) ? spill_field(upload, value, INPUT_STDIN) : ZKQ_OK;

	if (error == ZKQ_OK && has_large_archive(value))
		error = spill_field(upload, value, INPUT_ARCHIVE);
	EACH_ITEM (element, value) {
		if (error == ZKQ_OK && needs_spill(element)) {
			json_array_set_new(value, element_index, element = xcheck(json_copy(element)));
			error = spill(upload, element);
		}
	}
	for (const char *const *key = nested_keys; error == ZKQ_OK && *key; key++)
		if (needs_spill(json_object_get(value, *key)))
			error = spill(upload, put_value(value, *key, json_copy(json_object_get(value, *key))));
	return error;
}

int
attach_spill(struct zkq_call *call, const char *queue, json_t *value, bool dry_run)
{
	struct upload upload;

	if (!needs_spill(value))
		return ZKQ_OK;
	upload_init(&upload, call, queue, dry_run);
	return spill(&upload, value);
}

/* ---- merging ---- */

static int
report_packing(struct zkq_call *call, const struct tarball_report *report)
{
	if (report->status == TARBALL_OK)
		return ZKQ_OK;
	return call_fail(call, report->status == TARBALL_INVALID ? ZKQ_ENOFILE : ZKQ_EIO, "cannot send the files: %s",
	    report->message);
}

/* Completes an archive in fd, which is closed. Unless the report has an error, it becomes that of the task. */
static void
finish_inline(struct tarball_writer *writer, int fd, struct tarball_report *report, json_t *task)
{
	char archive[TARBALL_SENT_MAX];

	if (tarball_finish(writer) && pread(fd, archive, report->bytes, 0) != (ssize_t)report->bytes)
		out_of_memory();
	if (report->status == TARBALL_OK) {
		put_value(task, "files_base64", encode_base64(archive, report->bytes));
		put_string(task, "files_digest", report->digest);
	}
	close(fd);
}

static void
add_inline(struct tarball_writer *writer, const json_t *task)
{
	size_t len;
	char *archive = get_bytes(task, "files", &len);

	if (json_object_get(task, "files_base64"))
		tarball_add_archive(writer, archive ? archive : "", archive ? len : 0);
	free(archive);
}

/* Returns whether the inline files of both are valid and fit into one archive, which is added to merged. */
static bool
merge_inline(const json_t *task, const json_t *newer, json_t *merged)
{
	const int fd = memfd_create("files", MFD_CLOEXEC);
	struct tarball_report report = { 0 };
	struct tarball_writer *writer = tarball_create(fd, true, &report);

	add_inline(writer, newer);
	add_inline(writer, task);
	finish_inline(writer, fd, &report, merged);
	return report.status == TARBALL_OK;
}

/* As in a plain digest, the first half depends only on what git keeps. */
static void
put_merged_digest(struct arena *arena, json_t *task, const char *older, const char *newer)
{
	const int half = TARBALL_DIGEST_SIZE / 2;
	char hashes[2][SHA256_HEX_SIZE];

	for (int i = 0; i < 2; i++) {
		const char *both = arena_printf(arena, "%.*s %.*s", half * (i + 1), older, half * (i + 1), newer);

		sha256_hex(both, strlen(both), hashes[i]);
	}
	memcpy(hashes[0], TARBALL_DIGEST_MERGED, strlen(TARBALL_DIGEST_MERGED));
	put_format(task, "files_digest", "%.*s%.*s", half, hashes[0], half, hashes[1]);
}

static bool
has_stored_files(const json_t *task)
{
	EACH_ITEM (input, json_object_get(task, "inputs"))
		if (!input_is(input, INPUT_STDIN))
			return true;
	return false;
}

/* Makes room for the archives of newer, and sets files_base64 and files_digest. */
static int
merge_archives(struct upload *upload, json_t *task, const json_t *newer)
{
	json_auto_t *old = json_object(), *merged = copy_members(json_object(), newer, "files_base64 files_digest");
	const char *old_digest = get_string(task, "files_digest"), *new_digest = get_string(newer, "files_digest");
	json_auto_t *both = json_object();
	const bool has_inline = get_string(task, "files_base64") != NULL;
	const bool fits = has_inline && merge_inline(task, newer, both);
	int error = ZKQ_OK;

	if (has_inline && (has_stored_files(newer) || !fits)) {
		/* The inline archive is unpacked last, so it cannot keep the older files unless it gets the newer. */
		error = spill_field(upload, task, INPUT_ARCHIVE);
	} else if (has_inline) {
		if (merge_inline(task, NULL, old) && has_string(both, "files_digest", get_string(old, "files_digest")))
			return ZKQ_OK;
		json_object_update(merged, both);
	}
	/* It is unknown which of the stored files remain visible, so the digest covers both sets in their order. */
	if (has_stored_files(task)) {
		json_object_del(merged, "files_digest");
		if (old_digest && new_digest)
			put_merged_digest(&upload->client.call->arena, merged, old_digest, new_digest);
	}
	json_object_del(task, "files_digest");
	json_object_update(task, merged);
	return error;
}

/* Adds the files of newer to those of task. A directory that both have gets the files of both. */
static int
merge(struct upload *upload, json_t *task, const json_t *newer)
{
	int error = ZKQ_OK;

	if (get_string(newer, "files_base64") || has_stored_files(newer))
		error = merge_archives(upload, task, newer);
	if (inputs_include(newer, INPUT_STDIN))
		inputs_move(task, INPUT_STDIN, NULL);
	inputs_append(task, json_object_get(newer, "inputs"));
	copy_members(task, newer, "stdin stdin_base64");
	return error;
}

int
attach_merge(struct zkq_call *call, const char *queue, json_t *task, const json_t *given, bool dry_run)
{
	json_auto_t *newer = xcheck(json_copy((json_t *)given));
	struct upload upload;

	upload_init(&upload, call, queue, dry_run);
	const int error = spill(&upload, newer);
	return error == ZKQ_OK ? merge(&upload, task, newer) : error;
}

/* ---- packing local files ---- */

/* An element of the parameter "files". */
struct source {
	const char *path;      /* NULL = the contents are in data */
	const char *name;      /* NULL unless it is a program */
	const char *directory; /* takes the place of the current one; may be NULL */
	const char *data;
	size_t len;
	bool confined;
};

struct packing {
	struct upload *upload;
	struct source *sources;
	size_t count;
	const json_t *within; /* the roots of confine.h */
	json_t *checksums;    /* NULL = not requested */
	json_t *task;         /* receives the fields */
	struct tarball_report report;
};

static const char *
copy_bytes(struct arena *arena, const json_t *object, const char *key, size_t *len)
{
	char *bytes = get_bytes(object, key, len);
	const char *copy = bytes ? arena_copy(arena, bytes, *len) : NULL;

	free(bytes);
	return copy;
}

/* Returns whether the element is valid. */
static bool
read_source(struct arena *arena, const json_t *file, struct source *source)
{
	size_t len;

	source->path = json_is_string(file) ? json_string_value(file) : copy_bytes(arena, file, "path", &len);
	source->name = copy_bytes(arena, file, "name", &len);
	source->data = copy_bytes(arena, file, "data", &source->len);
	source->directory = copy_bytes(arena, file, "directory", &len);
	source->confined = get_bool(file, "confined");
	if (!source->name)
		return source->path && !source->data;
	char *normal = tarball_name_of(source->name);
	const bool valid = normal[0] && strcmp(normal, source->name) == 0 && !source->path != !source->data;
	free(normal);
	return valid;
}

static void
declare_sources(const struct packing *packing, struct tarball_writer *writer)
{
	tarball_collect_checksums(writer, packing->checksums);
	tarball_confine(writer, packing->within);
	for (const struct source *source = packing->sources; source < packing->sources + packing->count; source++) {
		tarball_set_directory(writer, source->directory);
		tarball_declare(writer, source->name ? source->name : source->path);
	}
}

static void
add_source(struct tarball_writer *writer, const struct source *source)
{
	tarball_set_directory(writer, source->directory);
	if (source->data)
		tarball_add_program(writer, source->name, source->data, source->len);
	else if (source->name)
		tarball_add_program_file(writer, source->name, source->path);
	else
		(source->confined ? tarball_add_confined : tarball_add)(writer, source->path);
}

static void
pack_inline(void *context)
{
	struct packing *packing = context;
	const int fd = memfd_create("files", MFD_CLOEXEC);
	struct tarball_writer *writer = tarball_create(fd, true, &packing->report);

	declare_sources(packing, writer);
	for (size_t i = 0; i < packing->count; i++)
		add_source(writer, &packing->sources[i]);
	finish_inline(writer, fd, &packing->report, packing->task);
}

static bool
on_piece(void *upload, const char *data, size_t len, const char *sha256)
{
	return upload_piece(upload, data, len, sha256) == ZKQ_OK;
}

static void
begin_archive(struct upload *upload, const struct source *first, size_t count)
{
	const char *name = first->name ? first->name : first->path;
	struct stat file;
	const bool is_file = count == 1 && first->path && stat(first->path, &file) == 0 && S_ISREG(file.st_mode);

	if (count > 1)
		name = arena_printf(&upload->client.call->arena, "%.80s and %zu more", name, count - 1);
	else if (strlen(name) >= INPUT_NAME_SIZE)
		name += strlen(name) - (INPUT_NAME_SIZE - 1);
	upload_begin(upload, name, is_file ? file.st_size : 0);
}

static void
pack_stored(struct packing *packing)
{
	packing->report = (struct tarball_report){ 0 };
	struct tarball_writer *writer = tarball_create_pieces(on_piece, packing->upload, &packing->report);

	declare_sources(packing, writer);
	for (size_t next = 0; next < packing->count && !packing->report.status;) {
		const size_t end = next + 1 < PATH_INPUTS_MAX ? next + 1 : packing->count;

		begin_archive(packing->upload, &packing->sources[next], end - next);
		while (next < end)
			add_source(writer, &packing->sources[next++]);
		tarball_end_pieces(writer);
		if (!packing->report.status)
			upload_end(packing->upload, INPUT_ARCHIVE, packing->task);
	}
	tarball_finish(writer);
	put_string(packing->task, "files_digest", packing->report.digest);
}

static int
attach_files(struct upload *upload, const json_t *files, json_t *task)
{
	struct zkq_call *call = upload->client.call;
	const json_t *within = json_object_get(call->request, "within");
	json_auto_t *packed = json_object(), *named = json_array();
	struct packing packing = {
		.upload = upload, .count = json_array_size(files), .within = within ? within : named, .task = packed
	};

	confine_add_root(named, ".");
	packing.sources = arena_alloc(&call->arena, packing.count * sizeof *packing.sources);
	EACH_ITEM (file, files) {
		struct source *source = &packing.sources[file_index];

		if (!read_source(&call->arena, file, source))
			return call_fail(call, ZKQ_EREQUEST,
			    "files: expected a path, or a relative name with a path or data");
		/* A mistyped path must not be noticed only after a long upload. */
		if (source->path && !source->directory && access(source->path, R_OK) != 0)
			return call_fail(call, ZKQ_ENOFILE, "cannot send the files: cannot read %s: %m", source->path);
		if (source->path && !source->confined && !source->directory && !within)
			confine_add_root(named, source->path);
	}
	if (get_bool(call->request, "checksums"))
		packing.checksums = put_value(call->reply, "checksums", json_object());
	call_blocking(call, pack_inline, &packing);
	if (packing.report.status == TARBALL_TOO_LARGE)
		pack_stored(&packing);
	if (packing.report.hidden[0])
		put_format(call->reply, "hidden", "%s", packing.report.hidden);
	const int error = upload->error ? upload->error : report_packing(call, &packing.report);
	return error ? error : merge(upload, task, packed);
}

/* ---- standard input ---- */

/* Appends to a piece until it is full or the input has ended. A pipe may be silent for any time. */
static int
fill_piece(struct zkq_call *call, int fd, char *piece, size_t *len)
{
	const int64_t timeout_ms = call->timeout_ms;
	int error = ZKQ_OK;

	call_set_timeout(call, -1);
	for (ssize_t count = 1; error == ZKQ_OK && count > 0 && *len < PIECE_MAX;) {
		struct pollfd input = { .fd = fd, .events = POLLIN };

		if (poll(&input, 1, 0) <= 0)
			error = call_poll(call, &input, 1, NEVER);
		else if ((count = read(fd, piece + *len, PIECE_MAX - *len)) < 0)
			error = call_fail(call, ZKQ_EIO, "cannot read the standard input of the task: %m");
		else
			*len += (size_t)count;
	}
	call_set_timeout(call, timeout_ms);
	return error;
}

static int
attach_stdin(struct upload *upload, int fd, json_t *task)
{
	struct zkq_call *call = upload->client.call;
	struct stat file;
	size_t len;
	char *piece = get_bytes(task, "stdin", &len);

	if (len > PIECE_MAX || (!piece && inputs_include(task, INPUT_STDIN))) {
		free(piece);
		return call_fail(call, ZKQ_EREQUEST, "stdin_fd: the task already has another standard input");
	}
	piece = xrealloc(piece, PIECE_MAX);
	inputs_move(task, INPUT_STDIN, NULL);
	upload_begin(upload, STDIN_NAME, fstat(fd, &file) == 0 ? file.st_size : 0);
	int error = fill_piece(call, fd, piece, &len);
	while (error == ZKQ_OK && len == PIECE_MAX && (error = upload_bytes(upload, piece, len)) == ZKQ_OK) {
		len = 0;
		error = fill_piece(call, fd, piece, &len);
	}
	if (error == ZKQ_OK && upload->size == 0 && len <= INLINE_STDIN_MAX) {
		put_value(task, "stdin_base64", encode_base64(piece, len));
	} else if (error == ZKQ_OK) {
		upload_bytes(upload, piece, len);
		error = upload_end(upload, INPUT_STDIN, task);
	}
	free(piece);
	return error;
}

static int
run_attach(struct zkq_call *call, const json_t *request)
{
	json_t *task = put_value(call->reply, "task", json_copy(json_object_get(request, "task")));
	const json_t *files = json_object_get(request, "files");
	const int fd = (int)get_int(request, "stdin_fd", -1);
	struct upload upload;

	upload_init(&upload, call, get_string_or(request, "queue", "default"), get_bool(request, "dry_run"));
	upload.progress = get_bool(request, "progress");
	const int error = fd >= 0 ? attach_stdin(&upload, fd, task) : ZKQ_OK;
	return error == ZKQ_OK && json_array_size(files) ? attach_files(&upload, files, task) : error;
}

/* The method reads local files, so zkq-web must never serve it. */
const struct method method_task_attach = {
	.name = "task.attach",
	.params =
	    (const struct param[]){
		{ "queue", PARAM_STRING, .check = check_queue_name },
		{ "task", PARAM_OBJECT, .required = true },
		{ "files", .type = PARAM_ARRAY },
		{ "within", .type = PARAM_ARRAY },
		{ "stdin_fd", PARAM_INTEGER, .max = INT_MAX },
		{ "checksums", .type = PARAM_BOOLEAN },
		{ "progress", .type = PARAM_BOOLEAN },
		{ "dry_run", .type = PARAM_BOOLEAN },
		{ 0 },
	    },
	.run = run_attach,
	.items = true,
	.offline = true,
};
