/* SPDX-License-Identifier: Apache-2.0 */
/*
 * files_stored.c: the names and contents come from the cluster, so without --trust-file, nothing is written outside the
 * chosen directory, through a link, or into a .git.
 */
#include "config.h"

#include "cli/files/files_stored.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "cli/common/early_call.h"
#include "core/util/alloc.h"
#include "files/confine.h"
#include "files/manifest_tar.h"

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

	if (access(directory, F_OK) == 0 || mkdir(directory, 0777) == 0)
		*fd = open(directory, flags);
	if (*fd < 0)
		return cli_fail_file(EXIT_IO, "create", directory);

	char *copy = xstrdup(subdirectory);
	char *rest = copy;
	int code = 0;
	while (code == 0 && rest) {
		const char *name = strsep(&rest, "/");
		const int parent = *fd;

		*fd = -1;
		if (mkdirat(parent, name, 0777) == 0 || errno == EEXIST)
			*fd = openat(parent, name, flags | (settings.trust_file ? 0 : O_NOFOLLOW));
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
struct piece_reader {
	const char *queue;
	char *piece;
	int code;
};

static json_t *
make_read_request(const struct piece_reader *reader, const char *sha256)
{
	return json_pack("{ss ss}", "queue", reader->queue, "sha256", sha256);
}

static void
announce_parts(void *reader, const json_t *parts)
{
	EACH_ITEM (sha256, parts)
		early_call_announce("input.read", make_read_request(reader, json_string_value(sha256)));
}

/* The reply to an announced call has the whole piece in base64, so those of large files are left out. */
static void
announce_contents(const struct piece_reader *reader, const struct manifest *manifest)
{
	const char *last = "";

	EACH_ENTRY (entry, manifest) {
		if (entry->extent_count != 1 || entry->size > 2 * EARLY_DATA_MAX ||
		    strcmp(entry->extents[0].piece, last) == 0)
			continue;
		last = entry->extents[0].piece;
		early_call_announce("input.read", make_read_request(reader, last));
	}
}

/* Returns whether an announced call has delivered the piece. */
static bool
take_piece(struct piece_reader *reader, const char *sha256, size_t *len)
{
	json_auto_t *request = make_read_request(reader, sha256);
	char actual[MANIFEST_SHA256_SIZE];

	free(reader->piece);
	reader->piece = get_bytes(early_call_take("input.read", request, NULL, NULL), "data", len);
	if (!reader->piece)
		return false;
	sha256_hex(reader->piece, *len, actual);
	return strcmp(actual, sha256) == 0;
}

static const char *
get_piece(void *context, const char *sha256, size_t *len)
{
	struct piece_reader *reader = context;

	if (take_piece(reader, sha256, len))
		return reader->piece;
	const int fd = memfd_create("piece", MFD_CLOEXEC);

	if (fd < 0) {
		reader->code = cli_fail_file(EXIT_IO, "create", "a temporary file");
		return NULL;
	}
	reader->code = cli_call("input.get",
	    json_pack("{ss ss ss si}", "queue", reader->queue, "name", "the sent files", "sha256", sha256, "fd", fd),
	    NULL);
	reader->piece = xrealloc(reader->piece, MANIFEST_PIECE_MAX);

	const ssize_t got = pread(fd, reader->piece, MANIFEST_PIECE_MAX, 0);
	close(fd);
	*len = got > 0 ? (size_t)got : 0;
	return reader->code ? NULL : reader->piece;
}

int
files_load_sent(const char *queue, const json_t *task, struct manifest *manifest)
{
	const char *text = files_find_manifest(get_string_or(task, "files_digest", ""));
	struct piece_reader reader = { .queue = queue };
	struct manifest_report report = { .on_parts = announce_parts, .parts_context = &reader };

	if (text)
		manifest_parse(manifest, text, strlen(text), &report);
	else
		manifest_load_sent(manifest, task, get_piece, &reader, &report);
	free(reader.piece);
	if (reader.code || report.status == MANIFEST_OK)
		return reader.code;
	cli_message_once("cannot read the files that were sent earlier: %s", report.message);
	return FILES_INVALID;
}

static int
add_sent_files(const char *queue, const json_t *task, struct manifest *manifest)
{
	struct manifest sent = { 0 };
	const int code = files_load_sent(queue, task, &sent);

	if (sent.count > 0)
		manifest_overlay(manifest, &sent);
	manifest_free(&sent);
	return code == FILES_INVALID ? EXIT_NO : code;
}

int
files_load_job(const char *queue, const json_t *job, struct manifest *manifest)
{
	int code = add_sent_files(queue, json_object_get(job, "shared"), manifest);

	EACH_ITEM (stage, json_object_get(job, "definition"))
		if (code == 0)
			code = add_sent_files(queue, json_object_get(stage, "task"), manifest);
	return code;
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
		files_add_checksums(&manifest);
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
		const bool is_there = is_known && manifest_same(entry, &local);
		const bool harmless = is_harmless(entry);
		const bool exists = is_known && local.type != ENTRY_DELETED;
		const bool has_other_type = exists && is_directory != (local.type == ENTRY_DIRECTORY);

		if (harmless && (!is_known || has_other_type))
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
	struct piece_reader reader = { .queue = queue };
	struct piece_cache cache = { .get = get_piece, .context = &reader };
	struct manifest sent = { 0 };
	struct manifest accepted = { 0 };
	struct manifest_report report = { .on_parts = announce_parts, .parts_context = &reader };

	EACH_ITEM (input, json_object_get(task, "inputs"))
		if (has_string(input, "as", "file"))
			return cli_fail(EXIT_DATA, "Invalid", NULL, false,
			    "input %s is not an archive; read it with the method input.get of zkq-api(7)",
			    get_string(input, "name"));
	manifest_load_sent(&sent, task, get_piece, &reader, &report);

	const char *refused = accept_entries(&sent, directory_fd, &accepted, names, &report);
	if (!confine_has_room(directory_fd, accepted.count, manifest_size(&accepted)))
		manifest_fail(&report, MANIFEST_FAILED, "%s", strerror(ENOSPC));
	announce_contents(&reader, &accepted);
	manifest_unpack(&accepted, directory_fd, &(struct extent_source){ .get = piece_cache_get, .context = &cache },
	    &report);

	int code = reader.code;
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
	free(reader.piece);
	return code;
}
