/* SPDX-License-Identifier: Apache-2.0 */
/*
 * attach.c: packs the files of tasks; the method task.attach.
 *
 * Small input travels inside the task, and needs no connection. Larger input goes to the store, and the task refers to
 * it only once all of its pieces are there.
 */
#include "config.h"

#include "lib/methods/store/attach.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "codec/json.h"
#include "core/model/numbers.h"
#include "core/util/alloc.h"
#include "core/util/array.h"
#include "core/util/utf8.h"
#include "files/confine.h"
#include "files/manifest_tar.h"
#include "lib/handle/connect.h"
#include "lib/handle/method.h"

#define INLINE_MEMBERS_MAX 2048 /* with a file store, a larger tree of members is not unpacked by each of them */
#define STDIN_NAME "standard input"

_Static_assert(MANIFEST_PIECE_MAX == PIECE_MAX, "base cannot include codec");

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
		return tar_is_archive(get_string(task, "files"), json_string_length(json_object_get(task, "files")));
	return inline_size(task, "files", "files_base64") > TAR_INLINE_MAX;
}

/* Returns the error of the upload or of the report, if any. invalid is the error for files that are refused. */
static int
report_packing(const struct upload *upload, const struct manifest_report *report, int invalid)
{
	if (upload->error || report->status == MANIFEST_OK)
		return upload->error;

	int error = invalid;
	if (report->status == MANIFEST_FAILED)
		error = ZKQ_EIO;
	else if (report->status == MANIFEST_TOO_LARGE)
		error = ZKQ_ESIZE;
	return call_fail(upload->client.call, error, "cannot send the files: %s", report->message);
}

static int
upload_archive(struct upload *upload, const char *data, size_t len, json_t *task)
{
	struct zkq_call *call = upload->client.call;
	const uint64_t bytes_before = call->json_bytes;
	struct manifest_report report = { .budget = input_budget(call) };
	struct manifest manifest = { 0 };
	int error;

	if (tar_read(&manifest, data, len, upload_contents, upload, &report))
		error = upload_end_tree(upload, &manifest, task);
	else
		error = report_packing(upload, &report, ZKQ_EINVAL);

	manifest_free(&manifest);
	call->json_bytes = bytes_before;
	return error;
}

static int
spill_field(struct upload *upload, json_t *task, enum input_kind kind)
{
	const char *key = kind == INPUT_STDIN ? "stdin" : "files";
	const char *plain = get_string(task, key);
	const char *encoded_key = kind == INPUT_STDIN ? "stdin_base64" : "files_base64";
	size_t len = json_string_length(json_object_get(task, key));
	char *decoded = plain ? NULL : get_bytes(task, key, &len);

	if (!plain && !decoded)
		return call_fail(upload->client.call, ZKQ_EINVAL, "%s: must be base64", encoded_key);

	const char *data = plain ? plain : decoded;
	int error;
	if (kind == INPUT_STDIN) {
		upload_begin(upload, STDIN_NAME, (int64_t)len);
		error = upload_bytes(upload, data, len);
		if (error == ZKQ_OK)
			error = upload_end(upload, kind, task);
	} else {
		upload_begin(upload, "sent files", (int64_t)len);
		error = upload_archive(upload, data, len, task);
	}

	free(decoded);
	json_object_del(task, plain ? key : encoded_key);
	return error;
}

/* The members that contain tasks. */
static const char *const nested_keys[] = { "defaults", "directives", "job", "options", "shared", "stages", "task",
	"tasks", NULL };

static bool
needs_spill(const json_t *value)
{
	if (!json_is_object(value) && !json_is_array(value))
		return false;
	if (has_large_stdin(value) || has_large_archive(value))
		return true;

	EACH_ITEM (element, value)
		if (needs_spill(element))
			return true;
	for (const char *const *key = nested_keys; *key; key++)
		if (needs_spill(json_object_get(value, *key)))
			return true;
	return false;
}

/* Changes value itself, but replaces what it contains by copies, because the caller may share that. */
static int
spill(struct upload *upload, json_t *value)
{
	int error = ZKQ_OK;

	if (has_large_stdin(value))
		error = spill_field(upload, value, INPUT_STDIN);
	if (error == ZKQ_OK && has_large_archive(value))
		error = spill_field(upload, value, INPUT_ARCHIVE);
	EACH_ITEM (element, value) {
		if (error == ZKQ_OK && needs_spill(element)) {
			json_t *copy = xcheck(json_copy(element));

			json_array_set_new(value, element_index, copy);
			error = spill(upload, copy);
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
	const int error = spill(&upload, value);

	upload_close(&upload);
	return error;
}

/* ---- packing local files ---- */

struct packing {
	struct zkq_call *call;
	const json_t *within; /* the roots of confine.h */
	struct manifest manifest;
	struct manifest_report report;
	struct scan_options options;
	struct scan_path *paths;
	int path_count, path_room;
	json_t *task; /* receives the fields */
};

static const char *
copy_bytes(struct arena *arena, const json_t *object, const char *key, size_t *len)
{
	char *bytes = get_bytes(object, key, len);
	const char *copy = bytes ? arena_copy(arena, bytes, *len) : NULL;

	free(bytes);
	return copy;
}

static void
add_path(struct packing *packing, const struct scan_path *path)
{
	*(struct scan_path *)array_add(&packing->paths, &packing->path_count, &packing->path_room, sizeof *path) =
	    *path;
}

/* Returns whether a path has something like a replacement string. If it is none, all members get the same file. */
static bool
is_template(const char *path)
{
	for (; (path = strchr(path, '{')); path++)
		if (path[1 + strspn(path + 1, "0123456789#./")] == '}')
			return true;
	return false;
}

/* The paths that one template gives for the members of a stage. */
struct selection {
	struct packing *packing;
	struct scan_path path;
	json_t *seen;
	uint32_t member_count;
};

/* Returns whether the request allows a member's file to be missing, and it is. Adds it to the reply in that case. */
static bool
skip_missing(const struct selection *selection, struct arena *scratch, const char *path)
{
	struct zkq_call *call = selection->packing->call;
	const char *directory = selection->path.directory ? selection->path.directory : ".";
	struct stat file;

	if (!get_bool(call->request, "allow_missing") || !utf8_ok(path, strlen(path)))
		return false;
	if (lstat(arena_printf(scratch, "%s/%s", directory, path), &file) == 0 || errno != ENOENT)
		return false;
	add_string(ensure_array(call->reply, "missing"), path);
	return true;
}

static bool
add_member_paths(void *context, struct arena *scratch, uint32_t number, const struct task_spec *spec)
{
	struct selection *selection = context;
	struct packing *packing = selection->packing;

	(void)number;
	selection->member_count++;
	for (const char *const *path = spec->send_each; *path; path++) {
		if (!path_is_below(*path))
			return manifest_fail(&packing->report, MANIFEST_INVALID,
			    "%.300s: the file of a member must have a relative path without '..'; change to a "
			    "directory above the files",
			    *path);
		if (json_object_get(selection->seen, *path))
			continue;
		json_object_set_new_nocheck(selection->seen, *path, json_true());
		if (skip_missing(selection, scratch, *path))
			continue;
		selection->path.path = arena_string(&packing->call->arena, *path);
		add_path(packing, &selection->path);
	}
	return true;
}

/* Items are data, so what they name must stay below the directory, whatever else is permitted. */
static int
add_template(struct packing *packing, struct scan_path path, const json_t *member, json_t *roots)
{
	const char *directory = path.directory ? path.directory : ".";
	const char *array = get_string(member, "array");
	json_t *items = json_object_get(member, "items");
	const char *numbers = array ? array : arena_printf(&packing->call->arena, "1-%zu", json_array_size(items));
	json_auto_t *seen = json_object();
	/* The same code that later creates the members expands the template. */
	json_auto_t *stage = json_pack("{ss sb sO* s{sb s[s]}}", "numbers", numbers, "expand", true, "items", items,
	    "task", "noop", true, "send_each", path.path);
	struct selection selection = { .packing = packing, .path = path, .seen = seen };
	const int fd = confine_open(packing->within, directory, O_PATH);

	if (!contains_string(packing->within, "/")) {
		json_t *own_roots = add_value(roots, json_array());

		if (fd >= 0)
			confine_add_root(own_roots, directory);
		selection.path.within = own_roots;
	}

	if (fd >= 0)
		close(fd);
	selection.path.flags = ENTRY_MEMBER;
	if (stage)
		job_stage_visit_specs(stage, add_member_paths, &selection);
	if (!packing->report.status && (!stage || selection.member_count != numbers_count(numbers)))
		return call_fail(packing->call, ZKQ_EINVAL,
		    "send: %s must be UTF-8, and each item must be valid and give at most 64 paths", path.path);
	add_string(ensure_array(packing->task, "send_each"), path.path);
	return ZKQ_OK;
}

/* Adds the name that a path has in the manifest to the field "share". */
static int
add_shared(struct packing *packing, const struct scan_path *path)
{
	char *name = path_relative_to(path->directory ? path->directory : ".", path->path);

	if (!name)
		name = path_last_name(path->path);
	const bool ok = utf8_ok(name, strlen(name)) && !is_template(path->path);
	if (ok && !contains_string(json_object_get(packing->task, "share"), name))
		add_string(ensure_array(packing->task, "share"), name[0] ? name : ".");
	free(name);
	if (ok)
		return ZKQ_OK;
	return call_fail(packing->call, ZKQ_EINVAL,
	    "share: the path must be UTF-8 and have no replacement string; use send for the files of a member");
}

/* Adds a path that has no "name", so that it may be shared, or be a template for the files of the members. */
static int
add_unnamed(struct packing *packing, const struct scan_path *path, bool shared, json_t *roots)
{
	struct zkq_call *call = packing->call;
	const json_t *member = json_object_get(call->request, "member");

	if (shared && add_shared(packing, path) != ZKQ_OK)
		return ZKQ_EINVAL;

	if (is_template(path->path)) {
		const char *directory = path->directory ? path->directory : ".";
		const bool is_relative = path->path[0] != '/';

		if (get_string(member, "array") || get_element(member, "items", 0))
			return add_template(packing, *path, member, roots);
		if (is_relative && access(arena_printf(&call->arena, "%s/%s", directory, path->path), F_OK) != 0)
			return call_fail(call, ZKQ_ENOFILE,
			    "cannot send %s: there is no such file, and the task has no items to insert; send it only "
			    "with an array, as in --each or a stage with items",
			    path->path);
	}

	add_path(packing, path);
	return ZKQ_OK;
}

/* Adds an element of the parameter "files". roots keeps the arrays of roots that the paths refer to. */
static int
add_source(struct packing *packing, const json_t *file, json_t *roots)
{
	struct arena *arena = &packing->call->arena;
	size_t len;
	const struct scan_path path = {
		.path = json_is_string(file) ? json_string_value(file) : copy_bytes(arena, file, "path", &len),
		.directory = copy_bytes(arena, file, "directory", &len),
		.name = copy_bytes(arena, file, "name", &len),
		.follow = true,
		.within = packing->within,
		.no_hidden = get_bool(file, "confined"),
		.flags = json_object_get(file, "name") || json_object_get(file, "name_base64") ? ENTRY_PROGRAM : 0,
	};
	const char *data = copy_bytes(arena, file, "data", &len);
	const bool has_one_source = (path.path != NULL) != (data != NULL);

	if (!has_one_source || (data && !path.name) || (path.name && !path.name[0]))
		return call_fail(packing->call, ZKQ_EREQUEST,
		    "files: expected a path, or a relative name with a path or data");
	if (!path.name)
		return add_unnamed(packing, &path, get_bool(file, "share"), roots);
	if (data)
		manifest_add_data(&packing->manifest, path.name, data, len, ENTRY_PROGRAM);
	else
		add_path(packing, &path);
	return ZKQ_OK;
}

/* Returns the new roots that apply without the parameter "within": the current directory and the named paths. */
static json_t *
list_named(const json_t *files)
{
	json_t *named = json_array();

	confine_add_root(named, ".");
	EACH_ITEM (file, files) {
		char *path =
		    json_is_string(file) ? xstrdup(json_string_value(file)) : get_bytes(file, "path", &(size_t){ 0 });

		if (path && !get_bool(file, "confined") && !get_string(file, "directory"))
			confine_add_root(named, path);
		free(path);
	}
	return named;
}

/* Runs in a thread. Leaves MANIFEST_TOO_LARGE if the files need the store. */
static void
scan_and_pack_inline(void *context)
{
	struct packing *packing = context;

	if (manifest_scan(&packing->manifest, packing->paths, (size_t)packing->path_count, &packing->options,
		&packing->report))
		tar_put_inline(&packing->manifest, packing->task, &packing->report);
}

static bool
prefers_store(struct upload *upload, const json_t *task)
{
	if (upload->dry_run || !json_object_get(task, "send_each"))
		return false;
	if (json_string_length(json_object_get(task, "files_base64")) <= INLINE_MEMBERS_MAX)
		return false;

	upload->error = call_connect(upload->client.call);
	return upload->error == ZKQ_OK && store_is_available(&upload->client);
}

/* Returns the name of the input. The command already shows the script, so other paths take precedence. */
static const char *
name_tree(struct arena *arena, const json_t *files)
{
	const char *first = NULL;
	size_t count = 0;

	EACH_ITEM (file, files)
		if (!get_string(file, "name") && count++ == 0)
			first = json_is_string(file) ? json_string_value(file) : get_string_or(file, "path", "files");
	if (!first)
		first = get_string(json_array_get(files, 0), "name");
	if (count > 1)
		return arena_printf(arena, "%.80s and %zu more", first, count - 1);
	return first + strlen(first) - MIN(strlen(first), INPUT_NAME_SIZE - 1);
}

static int
pack_stored(struct upload *upload, struct packing *packing, const json_t *files)
{
	upload_begin(upload, name_tree(&packing->call->arena, files), (int64_t)manifest_size(&packing->manifest));
	packing->report = (struct manifest_report){ 0 };
	json_object_del(packing->task, "files_base64");
	if (!manifest_pack(&packing->manifest, upload_contents, upload, &packing->report))
		return ZKQ_OK; /* the caller reports it */
	return upload_end_tree(upload, &packing->manifest, packing->task);
}

static void
describe_packed(const struct packing *packing, json_t *reply)
{
	size_t len;

	if (packing->options.hidden[0])
		put_format(reply, "hidden", "%s", packing->options.hidden);
	if (packing->options.special_count) {
		put_format(reply, "special", "%s", packing->options.special);
		put_int(reply, "special_count", packing->options.special_count);
	}
	if (get_bool(packing->call->request, "manifest")) {
		char *text = manifest_format(&packing->manifest, &len);

		put_string(reply, "manifest", text);
		free(text);
	}
}

/* Records the key files that the scan has left out, as if the request had excluded them. */
static void
exclude_found_keys(const struct packing *packing, json_t *reply)
{
	const json_t *value;
	const char *path;

	json_object_foreach (packing->options.found_keys, path, value) {
		if (manifest_find(&packing->manifest, path))
			continue; /* the request also names it */
		char *pattern = path_make_exclude_pattern(path);

		add_string(ensure_array(packing->task, "excluded"), pattern);
		add_string(ensure_array(reply, "key_files"), path);
		free(pattern);
	}
}

static int
check_excluded(struct zkq_call *call, const json_t *patterns)
{
	EACH_ITEM (pattern, patterns) {
		const char *text = json_string_value(pattern);

		if (!text)
			return call_fail(call, ZKQ_EREQUEST, "exclude: expected an array of strings");
		if (!path_is_exclude_pattern(text))
			return call_fail(call, ZKQ_EINVAL,
			    "exclude: '%s' is not supported; give names or relative paths with *, ? or [...]", text);
	}
	return ZKQ_OK;
}

static int
attach_files(struct upload *upload, const json_t *files, json_t *task)
{
	struct zkq_call *call = upload->client.call;
	json_t *within = json_object_get(call->request, "within");
	json_t *exclude = json_object_get(call->request, "exclude");
	json_auto_t *roots = json_array();
	json_auto_t *found_keys = json_object();
	struct key_files key_files = { 0 };
	struct packing packing = { .call = call,
		.within = within ? within : add_value(roots, list_named(files)),
		.options = { .exclude = exclude, .key_files = &key_files, .found_keys = found_keys },
		.task = task };
	int error = check_excluded(call, exclude);

	if (error != ZKQ_OK)
		return error;
	key_files = call_find_key_files(call);
	inputs_move(task, INPUT_ARCHIVE, NULL);
	delete_members(task, "send_each share excluded");
	if (json_array_size(exclude))
		put_value(task, "excluded", json_copy(exclude));
	EACH_ITEM (file, files)
		if (error == ZKQ_OK)
			error = add_source(&packing, file, roots);
	if (error == ZKQ_OK)
		call_blocking(call, scan_and_pack_inline, &packing);
	if (error == ZKQ_OK && (packing.report.status == MANIFEST_TOO_LARGE || prefers_store(upload, task)))
		error = pack_stored(upload, &packing, files);
	if (error == ZKQ_OK)
		error = report_packing(upload, &packing.report, ZKQ_ENOFILE);
	if (error == ZKQ_OK) {
		describe_packed(&packing, call->reply);
		exclude_found_keys(&packing, call->reply);
	}
	key_files_free(&key_files);
	manifest_free(&packing.manifest);
	free(packing.paths);
	return error;
}

/* ---- standard input ---- */

/* Appends to a piece until it is full or the input has ended. A pipe may be silent for any time. */
static int
fill_piece(struct zkq_call *call, int fd, char *piece, size_t *len)
{
	const int64_t timeout_ms = call->timeout_ms;
	int error = ZKQ_OK;

	call_set_timeout(call, -1);
	while (error == ZKQ_OK && *len < PIECE_MAX) {
		struct pollfd input = { .fd = fd, .events = POLLIN };

		if (poll(&input, 1, 0) <= 0) {
			error = call_poll(call, &input, 1, NEVER);
			continue;
		}

		const ssize_t count = read(fd, piece + *len, PIECE_MAX - *len);
		if (count == 0)
			break;
		if (count < 0)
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
	while (error == ZKQ_OK && len == PIECE_MAX) {
		error = upload_bytes(upload, piece, len);
		if (error != ZKQ_OK)
			break;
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

	int error = ZKQ_OK;
	if (fd >= 0)
		error = attach_stdin(&upload, fd, task);
	if (error == ZKQ_OK && json_array_size(files))
		error = attach_files(&upload, files, task);
	upload_close(&upload);
	return error;
}

const struct method method_task_attach = {
	.name = "task.attach",
	.params =
	    (const struct param[]){
		{ "queue", PARAM_STRING, .check = check_queue_name },
		{ "task", PARAM_OBJECT, .required = true },
		{ "files", .type = PARAM_ARRAY },
		{ "within", .type = PARAM_ARRAY },
		{ "stdin_fd", PARAM_INTEGER, .max = INT_MAX },
		{ "exclude", .type = PARAM_ARRAY },
		{ "member", .type = PARAM_OBJECT },
		{ "allow_missing", PARAM_BOOLEAN, .console = true },
		{ "manifest", .type = PARAM_BOOLEAN },
		{ "progress", .type = PARAM_BOOLEAN },
		{ "dry_run", .type = PARAM_BOOLEAN },
		{ 0 },
	    },
	.run = run_attach,
	.items = true,
	.offline = true,
	.local = true,
};
