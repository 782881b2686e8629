/* SPDX-License-Identifier: Apache-2.0 */
/*
 * files.c: packs the files that are sent with a task, and reads those of an existing one.
 */
#include "config.h"

#include "cli/submit/files.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/manifest_tar.h"
#include "base/return_pattern.h"
#include "base/size.h"
#include "base/words.h"
#include "cli/common/local_files.h"
#include "cli/common/local_inputs.h"
#include "core/util/alloc.h"

#define ELF_MAGIC "\177ELF"
#define BYTE_ORDER_MARK "\xef\xbb\xbf"

#define PROGRESS_TERMINAL_MS 500
#define PROGRESS_LOG_MS 5000 /* elsewhere, each report takes a line */

static struct {
	int64_t shown_ms; /* or when the transfer began */
	int width;        /* of the unfinished line on the terminal */
} progress;
static struct {
	char *queue;
	bool dry_run;
} destination;
static json_t *packed;         /* the texts of the manifests that this command has made, by their digests */
static json_t *sent_checksums; /* of the files that this command has sent, by their names */
static json_t *sent_elsewhere; /* likewise their directories, if those are not the current one */

void
files_warn_about_hidden(const char *name, const char *option)
{
	if (name[0])
		cli_message_once(
		    "warning: --%s in a script leaves out hidden files, such as %s; to include them, give the "
		    "option on the command line",
		    option, name);
}

/* ---- progress ---- */

void
files_reset_progress(void)
{
	if (progress.width)
		fprintf(stderr, "\r%*s\r", progress.width, "");
	progress.width = 0;
	progress.shown_ms = cli_now();
}

void
files_show_progress(const char *verb, const char *name, int64_t bytes, int64_t expected_bytes)
{
	const bool terminal = isatty(STDERR_FILENO);
	char size[SIZE_TEXT], total[SIZE_TEXT] = "";

	if (settings.quiet || cli_now() - progress.shown_ms < (terminal ? PROGRESS_TERMINAL_MS : PROGRESS_LOG_MS))
		return;
	files_reset_progress();
	size_short((uint64_t)bytes, size);
	if (expected_bytes >= bytes)
		size_short((uint64_t)expected_bytes, total);
	if (terminal)
		progress.width = fprintf(stderr, "%s %.40s: %s%s%s", verb, name, size, *total ? " of " : "", total);
	else
		cli_message("%s %s: %s%s%s", verb, name, size, *total ? " of " : "", total);
}

/* ---- sending ---- */

/*
 * Rejects a script that the kernel cannot execute. Otherwise the user would find out only after the task has waited in
 * the queue.
 */
static int
check_script(const struct script *script)
{
	const size_t line_len = strcspn(script->data, "\n");

	if (has_prefix(script->data, ELF_MAGIC))
		return 0;
	if (has_prefix(script->data, BYTE_ORDER_MARK))
		return cli_fail(EXIT_DATA, "Invalid", NULL, false,
		    "%s: it begins with a byte order mark, which hides the #! line; save it as UTF-8 without BOM",
		    script->path);
	if (!has_prefix(script->data, "#!"))
		return cli_fail(EXIT_DATA, "Invalid", NULL, false,
		    "%s: the first line must name an interpreter, as in #!/bin/sh or #!/usr/bin/env python3",
		    script->path);
	if (script->data[line_len - 1] == '\r')
		return cli_fail(EXIT_DATA, "Invalid", NULL, false,
		    "%s: its lines end in a carriage return, as in files from "
		    "Windows; remove it with sed -i 's/\\r$//'",
		    script->path);
	return 0;
}

void
files_set_queue(const char *queue, bool dry_run)
{
	free(destination.queue);
	destination.queue = xstrdup(queue);
	destination.dry_run = dry_run;
}

static void
on_progress(void *verb, json_t *item)
{
	files_show_progress(verb, get_string(item, "name"), get_count(item, "bytes"),
	    get_count(item, "expected_bytes"));
}

static void
add_checksums(const struct manifest *manifest)
{
	if (!sent_checksums)
		sent_checksums = json_object();
	EACH_ENTRY (entry, manifest)
		if (entry->type != ENTRY_DIRECTORY)
			json_object_set_new_nocheck(sent_checksums, entry->path,
			    json_string_nocheck(entry->link ? entry->link : entry->checksum));
}

static void
add_directories(const struct manifest *manifest)
{
	if (!sent_elsewhere)
		sent_elsewhere = json_object();
	EACH_ENTRY (entry, manifest) {
		const char *directory = local_inputs_find_directory(entry->path);

		if (directory && !(entry->flags & ENTRY_EXTERNAL))
			json_object_set_new_nocheck(sent_elsewhere, entry->path, json_string_nocheck(directory));
	}
}

static void
remember_packed(const json_t *reply)
{
	json_t *text = json_object_get(reply, "manifest");
	struct manifest manifest = { 0 };

	if (!text)
		return;
	if (!packed)
		packed = json_object();
	json_object_set(packed, get_string(json_object_get(reply, "task"), "files_digest"), text);
	manifest_parse(&manifest, json_string_value(text), json_string_length(text), &(struct manifest_report){ 0 });
	add_checksums(&manifest);
	add_directories(&manifest);
	manifest_free(&manifest);
}

/* Completes the request of task.attach, of which it takes ownership, and replaces the contents of the task. */
static int
attach(json_t *task, json_t *request)
{
	const bool dry_run = destination.dry_run;
	json_t *reply;

	put_value(request, "task", json_incref(task));
	put_string(request, "queue", destination.queue);
	put_bool(request, "dry_run", dry_run);
	put_bool(request, "progress", true);
	files_reset_progress();
	const int error = cli_try("task.attach", request, on_progress, dry_run ? "reading" : "sending", &reply);
	files_reset_progress();
	if (error != ZKQ_OK)
		return cli_report(reply);
	files_warn_about_hidden(get_string_or(reply, "hidden", ""), "send");
	if (get_string(reply, "special"))
		cli_message_once("warning: %s%s was not sent, because it is a socket, a pipe or a device",
		    get_string(reply, "special"), get_count(reply, "special_count") > 1 ? " (and others)" : "");
	remember_packed(reply);
	replace_members(task, json_incref(json_object_get(reply, "task")));
	return 0;
}

int
files_send(json_t *task, const struct script *script, const json_t *sent, const json_t *member)
{
	json_auto_t *files = json_array();

	for (const struct script *each = script; each; each = each->next) {
		json_t *file = add_value(files, json_object());
		const int code = check_script(each);

		if (code)
			return code;
		put_string(file, "name", each->name);
		put_string(file, "path", each->source);
		if (each->source)
			local_permit(each->source);
		else
			put_bytes(file, "data", each->data, each->len);
	}
	json_array_extend(files, json_object_get(sent, "files"));
	EACH_ITEM (file, json_object_get(sent, "files"))
		local_inputs_add_sent(get_string(file, "directory"), get_string(file, "path"),
		    json_object_get(sent, "exclude"));
	if (get_element(sent, "exclude", 0))
		json_object_set(task, "excluded", json_object_get(sent, "exclude"));
	if (json_array_size(files) == 0)
		return 0;
	json_t *request = json_pack("{sO sO sb}", "files", files, "within", local_roots(), "manifest", true);
	put_value(request, "member", copy_members(json_object(), member, "items array"));
	return attach(task, copy_members(request, sent, "exclude"));
}

/* Returns whether a pattern covers a path with some values of its replacement strings and variables. */
static bool
may_cover(const char *pattern, const char *path)
{
	if (!strchr(pattern, '{'))
		return return_pattern_covers(pattern, path);
	char *general = path_normalize(pattern);

	return_pattern_generalize(general);
	const bool covers = fnmatch(general, path, FNM_LEADING_DIR) == 0;

	free(general);
	return covers;
}

int
files_check_returned(const json_t *task)
{
	const char *name;
	const json_t *source;

	json_object_foreach (sent_elsewhere, name, source) {
		EACH_ITEM (pattern, json_object_get(task, "return")) {
			if (!json_is_string(pattern) || !may_cover(json_string_value(pattern), name))
				continue;
			char *directory = shell_quote(json_string_value(source));
			const int code = cli_fail(EXIT_USAGE, "Invalid", NULL, true,
			    "%s is sent from the directory of the YAML file, but would be returned to the current one; "
			    "run the file in its own directory, after: cd %s",
			    name, directory);

			free(directory);
			return code;
		}
	}
	return 0;
}

json_t *
files_take_checksums(void)
{
	json_t *checksums = sent_checksums;

	sent_checksums = NULL;
	return checksums;
}

int
files_send_stdin(json_t *task, int fd)
{
	return attach(task, json_pack("{si}", "stdin_fd", fd));
}

bool
files_are_sent(const json_t *task)
{
	EACH_ITEM (input, json_object_get(task, "inputs"))
		if (has_string(input, "as", "archive"))
			return true;
	return json_object_get(task, "files_base64") != NULL;
}

json_t *
files_list_sent(const json_t *task)
{
	struct manifest_report report = { 0 };
	struct manifest manifest = { 0 };
	json_t *names = json_array();

	EACH_ITEM (input, json_object_get(task, "inputs"))
		add_string(names, get_string_or(input, "name", ""));
	manifest_load_sent(&manifest, task, NULL, NULL, &report);
	EACH_ENTRY (entry, &manifest)
		if (entry->type != ENTRY_DIRECTORY)
			add_string(names, entry->path);
	manifest_free(&manifest);
	return names;
}

/* Returns whether the array has the path, or a pattern that matches it. */
static bool
matches_any(const json_t *array, const char *path)
{
	char *name = path_in_manifest(path);
	bool found = false;

	EACH_ITEM (item, path_is_below(path) ? array : NULL) {
		const char *entry = json_string_value(item);

		found |= strcmp(entry, name) == 0 || fnmatch(entry, name, FNM_PATHNAME | FNM_LEADING_DIR) == 0;
	}
	free(name);
	return found;
}

/* A directory of the name may have been sent as a symbolic link. */
static bool
has_sent_file(const char *name)
{
	for (const char *slash = name; (slash = strchr(slash, '/')); slash++)
		if (json_object_getn(sent_checksums, name, (size_t)(slash - name)))
			return true;
	return json_object_get(sent_checksums, name) != NULL;
}

/* With a directory of its own, the command might read an old file there in place of the received one. */
static void
warn_about_received(const json_t *task)
{
	if (!settings.quiet && json_object_get(task, "cwd"))
		cli_message_once(
		    "warning: received files are in $ZKQ_SCRATCH, not in the directory of --here or --chdir");
}

/* Returns whether a path is relative, and names a regular file. directory may be NULL. */
static bool
is_local_file(const char *directory, const char *path)
{
	char *joined = xasprintf("%s/%s", directory ? directory : ".", path);
	struct stat file;
	const bool found = path[0] != '/' && stat(joined, &file) == 0 && S_ISREG(file.st_mode);

	free(joined);
	return found;
}

void
files_warn_if_unsent(const json_t *task, const char *directory, char *const *arguments)
{
	/* The names of received files are not known yet. */
	if (json_object_get(task, "receive") || json_object_get(task, "receive_each")) {
		warn_about_received(task);
		return;
	}
	for (; *arguments && !settings.quiet && !json_object_get(task, "cwd"); arguments++) {
		const char *path = *arguments;

		if (!is_local_file(directory, path))
			continue;
		char *name = path_in_manifest(path);
		const bool sent = path_is_below(path) && files_are_sent(task) && has_sent_file(name);
		free(name);
		if (sent || matches_any(json_object_get(task, "return"), path))
			continue;
		cli_message(
		    "warning: the task will not find your local file %s; send it with --send, or use --here on a "
		    "shared file system",
		    path);
		break;
	}
}

/* Returns a copy of the first word of a shell command if it is a relative path to a local file, else NULL. */
static char *
find_local_program(const char *directory, const char *command)
{
	if (!command || settings.quiet)
		return NULL;
	char *word = xasprintf("%.*s", (int)strcspn(command, " \t\n;|&<>"), command);
	if (strchr(word, '/') && is_local_file(directory, word))
		return word;
	free(word);
	return NULL;
}

void
files_warn_of_shell(const json_t *task, const char *directory, const char *command)
{
	char *program = find_local_program(directory, command);

	files_warn_if_unsent(task, directory, (char *[]){ program, NULL });
	free(program);
}

void
files_warn_of_hooks(const json_t *object)
{
	static const char *const keys[] = { "on_fail", "on_done", "on_end" };

	for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
		char *program = find_local_program(NULL, get_string(object, keys[i]));

		if (program)
			cli_message(
			    "warning: the hook will not find your local file %s, because hooks get no files; install "
			    "it on the workers and give its absolute path",
			    program);
		free(program);
	}
}

/* ---- reading the input of an existing task ---- */

int
files_open_directory(const char *directory, const char *subdirectory, int *fd)
{
	const int flags = O_PATH | O_DIRECTORY | O_CLOEXEC;

	*fd = -1;
	/* The subdirectory is named after a schedule or a stage, as the server reports them. */
	if (subdirectory && (!path_is_valid(subdirectory) || confine_is_protected(subdirectory, true)))
		return cli_fail(EXIT_DATA, "Invalid", NULL, false,
		    "cannot create '%s' in %s: the name is invalid, is hidden or leads out of the directory; rename "
		    "the schedule or stage",
		    subdirectory, directory);
	*fd = access(directory, F_OK) == 0 || mkdir(directory, 0777) == 0 ? open(directory, flags) : -1;
	if (*fd < 0)
		return cli_fail_file(EXIT_IO, "create", directory);
	char *copy = xstrdup(subdirectory), *rest = copy;
	int code = 0;
	while (code == 0 && rest) {
		const char *name = strsep(&rest, "/");
		const int parent = *fd;

		*fd = mkdirat(parent, name, 0777) == 0 || errno == EEXIST
		    ? openat(parent, name, flags | (settings.trust_file ? 0 : O_NOFOLLOW))
		    : -1;
		if (*fd < 0)
			code = cli_fail(EXIT_IO, "IO", NULL, true, "cannot create %s in %s: %s%s", subdirectory,
			    directory, strerror(errno),
			    errno == ENOTDIR ? "; a symbolic link is followed only with --trust-file" : "");
		close(parent);
	}
	free(copy);
	return code;
}

int
files_download_input(const char *queue, const json_t *input, FILE *file)
{
	json_t *request = json_pack("{ss si}", "queue", queue, "fd", fileno(file));

	return cli_call("input.get", copy_members(request, input, "name size sha256"), NULL);
}

/* The context of get_piece(). Set queue, and zero the rest. */
struct download {
	const char *queue;
	char *piece;
	int code;
};

static const char *
get_piece(void *context, const char *sha256, size_t *len)
{
	struct download *download = context;
	const int fd = memfd_create("piece", MFD_CLOEXEC);

	if (fd < 0) {
		download->code = cli_fail_file(EXIT_IO, "create", "a temporary file");
		return NULL;
	}
	download->code = cli_call("input.get",
	    json_pack("{ss ss ss si}", "queue", download->queue, "name", "the sent files", "sha256", sha256, "fd", fd),
	    NULL);
	download->piece = xrealloc(download->piece, MANIFEST_PIECE_MAX);
	const ssize_t got = pread(fd, download->piece, MANIFEST_PIECE_MAX, 0);
	close(fd);
	*len = got > 0 ? (size_t)got : 0;
	return download->code ? NULL : download->piece;
}

int
files_load_sent(const char *queue, const json_t *task, struct manifest *manifest)
{
	const char *text = get_string(packed, get_string_or(task, "files_digest", ""));
	struct download download = { .queue = queue };
	struct manifest_report report = { 0 };

	if (text)
		manifest_parse(manifest, text, strlen(text), &report);
	else
		manifest_load_sent(manifest, task, get_piece, &download, &report);
	free(download.piece);
	if (download.code || report.status == MANIFEST_OK)
		return download.code;
	cli_message_once("cannot read the files that were sent earlier: %s", report.message);
	return FILES_INVALID;
}

int
files_read_digest(const char *queue, const json_t *files, json_t *task)
{
	char digest[MANIFEST_SHA256_SIZE];
	struct manifest manifest = { 0 };
	const int code = files_load_sent(queue, files, &manifest);

	if (code == 0) {
		manifest_digest(&manifest, digest);
		put_string(task, "files_digest", digest);
		add_checksums(&manifest);
	}
	manifest_free(&manifest);
	return code;
}

/* A .git can make git run any command, and a link could make the next "cron apply" send any local file. */
static bool
is_harmless(const struct manifest_entry *entry)
{
	char *target = entry->link ? path_resolve_link(entry->path, entry->link) : xstrdup(entry->path);
	const bool harmless =
	    target && !confine_is_protected(target, false) && !confine_is_protected(entry->path, false);

	free(target);
	return harmless || settings.trust_file;
}

/* Copies the entries to write to accepted. Returns the path of the first that is left out although it differs. */
static const char *
accept_entries(const struct manifest *sent, int directory_fd, struct manifest *accepted, json_t *names,
    struct manifest_report *report)
{
	const char *refused = NULL;

	EACH_ENTRY (entry, sent) {
		const bool is_directory = entry->type == ENTRY_DIRECTORY;
		struct manifest_entry local;
		const bool is_known = manifest_read_local(directory_fd, entry->path, &local);
		const bool is_there = is_known && manifest_same(entry, &local), harmless = is_harmless(entry);

		if (harmless &&
		    (!is_known || (local.type != ENTRY_DELETED && is_directory != (local.type == ENTRY_DIRECTORY))))
			manifest_fail(report, MANIFEST_INVALID,
			    "cannot write %.300s: a symbolic link, or a file of another type, is in the way",
			    entry->path);
		manifest_free_entry(&local);
		if (harmless && entry->type != ENTRY_DELETED)
			manifest_add(accepted, entry);
		else if (!is_there && !is_directory && !refused)
			refused = entry->path;
		/* A link stays a link only if it is sent as part of its directory. */
		if (!is_directory && (harmless || is_there) && !(entry->flags & ENTRY_MEMBER))
			add_string(names, entry->link && !strchr(entry->path, '/') ? "." : entry->path);
	}
	return refused;
}

int
files_extract(const char *queue, const json_t *task, int directory_fd, const char *directory_name, json_t *names)
{
	struct download download = { .queue = queue };
	struct piece_cache cache = { .get = get_piece, .context = &download };
	struct manifest sent = { 0 }, accepted = { 0 };
	struct manifest_report report = { 0 };

	EACH_ITEM (input, json_object_get(task, "inputs"))
		if (has_string(input, "as", "file"))
			return cli_fail(EXIT_DATA, "Invalid", NULL, false,
			    "input %s is not an archive; read it with the method input.get of zkq-api(7)",
			    get_string(input, "name"));
	manifest_load_sent(&sent, task, get_piece, &download, &report);
	const char *refused = accept_entries(&sent, directory_fd, &accepted, names, &report);
	if (!confine_has_room(directory_fd, accepted.count, manifest_size(&accepted)))
		manifest_fail(&report, MANIFEST_FAILED, "%s", strerror(ENOSPC));
	manifest_unpack(&accepted, directory_fd, &(struct extent_source){ piece_cache_get, &cache }, &report);
	int code = download.code;
	if (code == 0 && report.status) {
		code = cli_fail(EXIT_IO, "IO", NULL, false, "cannot unpack the files of %s: %s", directory_name,
		    report.message);
	} else if (code == 0 && refused) {
		cli_message("%s/%s was not written, because a .git can make git run any command, and a link out of the "
			    "directory can expose any file; if you trust the schedule, add --trust-file",
		    directory_name, refused);
		code = FILES_KEPT;
	}
	manifest_free(&accepted);
	manifest_free(&sent);
	free(download.piece);
	return code;
}
