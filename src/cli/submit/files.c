/* SPDX-License-Identifier: Apache-2.0 */
/*
 * files.c: packs the files that are sent with a task, and unpacks those that it returns.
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
#include "base/tarball.h"
#include "base/words.h"
#include "core/util/alloc.h"

#define ELF_MAGIC "\177ELF"
#define BYTE_ORDER_MARK "\xef\xbb\xbf"

static json_t *sent_checksums; /* of the files that this command has sent, by their names */

static void
on_file(void *names, const char *name)
{
	add_string(names, name);
}

static void
warn_about_hidden(const struct tarball_report *report, const char *option)
{
	if (report->hidden[0])
		cli_message_once(
		    "warning: --%s in a script leaves out hidden files, such as %s; to include them, give the "
		    "option on the command line",
		    option, report->hidden);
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

static int
report_packing_error(const json_t *task, const struct tarball_report *report)
{
	if (report->status == TARBALL_TOO_LARGE && get_string(task, "cwd"))
		return cli_fail(EXIT_DATA, "TooLarge", NULL, false,
		    "cannot send the script and files: %s; to run a script from a shared file system without a copy, "
		    "write 'env' before it",
		    report->message);
	if (report->status == TARBALL_TOO_LARGE)
		return cli_fail(EXIT_DATA, "TooLarge", NULL, false,
		    "cannot send the script and files: %s; use --here on a shared file system, or let the task "
		    "download them (see 'zkq help cookbook')",
		    report->message);
	return cli_fail(report->status == TARBALL_INVALID ? EXIT_NO_INPUT : EXIT_IO, "Invalid", NULL, false,
	    "cannot send the files: %s", report->message);
}

int
files_send(json_t *task, const struct script *script, const struct option_list *paths)
{
	static char archive[TARBALL_SENT_MAX];
	struct tarball_report report = { 0 };
	int code = 0;

	for (const struct script *each = script; each && code == 0; each = each->next)
		code = check_script(each);
	if (code || (!script && paths->count == 0))
		return code;
	const int fd = memfd_create("files", MFD_CLOEXEC);
	struct tarball_writer *writer = tarball_create(fd, true, &report);
	sent_checksums = sent_checksums ? sent_checksums : json_object();
	tarball_collect_checksums(writer, sent_checksums);
	for (int i = 0; i < paths->count; i++)
		tarball_declare(writer, paths->items[i]);
	for (const struct script *each = script; each; each = each->next)
		tarball_add_program(writer, each->name, each->data, each->len);
	for (int i = 0; i < paths->count; i++)
		(script && i < script->send_count ? tarball_add_confined : tarball_add)(writer, paths->items[i]);
	warn_about_hidden(&report, "send");
	if (!tarball_finish(writer))
		code = report_packing_error(task, &report);
	else if (pread(fd, archive, report.bytes, 0) != (ssize_t)report.bytes)
		code = cli_fail_file(EXIT_IO, "read", "the archive");
	else
		put_bytes(task, "files", archive, report.bytes); /* gzip data is never UTF-8 */
	close(fd);
	return code;
}

/* Returns a descriptor of the archive that is sent with a task, or -1 if there is none. task may be NULL. */
static int
open_sent(const json_t *task)
{
	size_t len;
	char *archive = get_bytes(task, "files", &len);
	int fd = archive ? memfd_create("files", MFD_CLOEXEC) : -1;

	if (fd >= 0 && write(fd, archive, len) != (ssize_t)len) {
		close(fd);
		fd = -1;
	}
	free(archive);
	return fd;
}

json_t *
files_list_sent(const json_t *task)
{
	struct tarball_target target = {
		.directory_fd = -1, .sent = true, .on_file = on_file, .context = json_array()
	};
	const int fd = open_sent(task);

	if (fd >= 0) {
		tarball_unpack(fd, &target, &(struct tarball_report){ 0 });
		close(fd);
	}
	return target.context;
}

/* Returns whether the array has the path, or a pattern that matches it. */
static bool
lists_path(const json_t *array, const char *path)
{
	char *name = tarball_name_of(path);
	bool found = false;

	for (size_t i = 0; i < json_array_size(array) && tarball_path_is_below(path); i++) {
		const char *entry = json_string_value(json_array_get(array, i));

		found |= strcmp(entry, name) == 0 || fnmatch(entry, name, FNM_PATHNAME | FNM_LEADING_DIR) == 0;
	}
	free(name);
	return found;
}

void
files_warn_if_unsent(const json_t *task, char *const *arguments)
{
	json_t *sent = NULL;
	struct stat file;

	for (; *arguments && !settings.quiet && !json_object_get(task, "cwd"); arguments++) {
		const char *path = *arguments;

		if (path[0] == '/' || stat(path, &file) != 0 || !S_ISREG(file.st_mode))
			continue;
		sent = sent ? sent : files_list_sent(task);
		if (lists_path(sent, path) || lists_path(json_object_get(task, "return"), path))
			continue;
		cli_message(
		    "warning: the task will not find your local file %s; send it with --send, or use --here on a "
		    "shared file system",
		    path);
		break;
	}
	json_decref(sent);
}

/* Returns a copy of the first word of a shell command if it is a relative path to a local file, else NULL. */
static char *
find_local_program(const char *command)
{
	struct stat file;

	if (!command || settings.quiet)
		return NULL;
	char *word = xasprintf("%.*s", (int)strcspn(command, " \t\n;|&<>"), command);
	if (word[0] != '/' && strchr(word, '/') && stat(word, &file) == 0 && S_ISREG(file.st_mode))
		return word;
	free(word);
	return NULL;
}

void
files_warn_of_shell(const json_t *task, const char *command)
{
	char *program = find_local_program(command);

	files_warn_if_unsent(task, (char *[]){ program, NULL });
	free(program);
}

void
files_warn_of_hooks(const json_t *object)
{
	static const char *const keys[] = { "on_fail", "on_done", "on_end" };

	for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
		char *program = find_local_program(get_string(object, keys[i]));

		if (program)
			cli_message(
			    "warning: the hook will not find your local file %s, because hooks get no files; install "
			    "it on the workers and give its absolute path",
			    program);
		free(program);
	}
}

/* ---- receiving ---- */

static void
on_data(void *file, json_t *item)
{
	size_t len;
	char *data = get_bytes(item, "data", &len);

	fwrite(data, 1, len, file);
	free(data);
}

/*
 * Opens a temporary file in the target directory, because the archive may be too large for /tmp. Returns NULL and sets
 * errno on failure.
 */
static FILE *
open_temporary(int directory_fd)
{
	const int fd = openat(directory_fd, ".", O_RDWR | O_TMPFILE | O_CLOEXEC, 0600);

	return fd >= 0 ? fdopen(fd, "w+") : tmpfile();
}

int
files_download(const char *id, const char *stream, FILE *file)
{
	json_t *request = json_pack("{ss ss}", "id", id, "stream", stream), *reply;

	if (settings.timeout_given)
		put_ms(request, "timeout_seconds", cli_left());
	if (cli_try("task.output", request, on_data, file, &reply) != ZKQ_OK)
		return cli_report(reply);
	const json_t *problem = json_object_get(reply, "incomplete");
	if (problem)
		return cli_fail(has_string(problem, "code", "WorkerUnreachable") ? EXIT_UNAVAILABLE : EXIT_NO,
		    get_string(problem, "code"), id, !cli_has_accepted(), "%s: %s", id, get_string(problem, "message"));
	return fflush(file) != 0 || ferror(file) ? cli_fail_file(EXIT_IO, "write", "a temporary file") : 0;
}

static int
unpack(const char *id, FILE *archive, const struct receive_options *options, struct tarball_target target)
{
	const json_t *returns = json_object_get(options->task, "return");
	const char **patterns = xcalloc(json_array_size(returns) + 1, sizeof *patterns);
	struct tarball_report report = { 0 };

	EACH_ITEM (item, returns)
		patterns[item_index] = json_string_value(item);
	target.patterns = patterns;
	target.follow_links = options->follow_links;
	target.confined_count = (int)get_count(options->task, "script_returns");
	target.originals = sent_checksums;
	tarball_unpack(fileno(archive), &target, &report);
	free(patterns);
	warn_about_hidden(&report, "return");
	if (report.status == TARBALL_EXISTS)
		return cli_fail(EXIT_NO, "Exists", id, true,
		    "%s: %s, so nothing was written; use --force to replace it, or choose another --directory", id,
		    report.message);
	if (report.status != TARBALL_OK)
		return cli_fail(EXIT_IO, "OutputIncomplete", id, !cli_has_accepted(),
		    "%s: %s; 'zkq get --directory=DIR %s' fetches the files again", id, report.message, id);
	if (!report.left_out)
		return 0;
	cli_message("%s: the local file %s%s was not replaced, because the task did not succeed; "
		    "'zkq get --directory=DIR %s' fetches the task's files",
	    id, report.message, report.left_out > 1 ? " (and others)" : "", id);
	return FILES_KEPT;
}

int
files_receive(const json_t *ended, const struct receive_options *options, json_t *names)
{
	const char *directory = options->directory, *id = get_string(ended, "id");
	enum tarball_existing existing = TARBALL_KEEP;

	if (has_string(ended, "state", "done"))
		existing = options->overwrite ? TARBALL_REPLACE : TARBALL_REFUSE;
	if (access(directory, F_OK) != 0 && mkdir(directory, 0777) != 0)
		return cli_fail_file(EXIT_IO, "create", directory);
	const int fd = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return cli_fail_file(EXIT_IO, "open", directory);
	FILE *archive = open_temporary(fd);
	int code =
	    archive ? files_download(id, "files", archive) : cli_fail_file(EXIT_IO, "create", "a temporary file");
	if (code == 0)
		code = unpack(id, archive, options,
		    (struct tarball_target){
			.directory_fd = fd, .existing = existing, .on_file = on_file, .context = names });
	if (archive)
		fclose(archive);
	close(fd);
	return code;
}
