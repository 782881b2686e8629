/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tarball.c: loads libarchive, and has the rules for names, links, limits and checksums.
 */
#include "config.h"

#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <nettle/base16.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/confine.h"
#include "base/tarball_internal.h"
#include "core/util/alloc.h"

#define LIBRARY "libarchive.so.13"
#define GZIP_MAGIC "\x1f\x8b\x08"
#define TAR_MAGIC "ustar"
#define TAR_MAGIC_AT 257
#define NAME_COST 512 /* counted for each component of a name, so that the size limit also limits the inodes */

/* ---- libarchive ---- */

struct libarchive libarchive;

bool
tarball_fail(struct tarball_report *report, enum tarball_status status, const char *format, ...)
{
	va_list list;

	if (report->status != TARBALL_OK)
		return false;
	report->status = status;
	va_start(list, format);
	vsnprintf(report->message, sizeof report->message, format, list);
	va_end(list);
	return false;
}

/* Loads libarchive with dlopen(). Linking it, with libxml2 and ICU, would slow the start of every command. */
bool
tarball_load_library(struct tarball_report *report)
{
	static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
	static bool loaded;

#define RESOLVE(name) &&(libarchive.name = dlsym(handle, "archive_" #name))
	pthread_mutex_lock(&lock);
	if (!loaded) {
		void *handle = dlopen(LIBRARY, RTLD_LAZY);

		loaded = handle EACH_FUNCTION(RESOLVE);
	}
	const bool usable = loaded;
	pthread_mutex_unlock(&lock);
	return usable || tarball_fail(report, TARBALL_FAILED, "%s; install libarchive", dlerror());
}

const char *
tarball_error_of(struct archive *archive)
{
	const char *text = libarchive.error_string(archive);

	return text ? text : "unknown error";
}

bool
tarball_is_compressed(const char *data, size_t len)
{
	return len >= strlen(GZIP_MAGIC) && memcmp(data, GZIP_MAGIC, strlen(GZIP_MAGIC)) == 0;
}

bool
tarball_is_archive(const char *data, size_t len)
{
	/* The NUL in the header rules out text that happens to have the magic string. */
	return tarball_is_compressed(data, len) ||
	    (len >= TARBALL_HEADER_SIZE && memcmp(data + TAR_MAGIC_AT, TAR_MAGIC, strlen(TAR_MAGIC)) == 0 &&
		memchr(data, '\0', TAR_MAGIC_AT));
}

struct archive *
tarball_new_reader(bool compressed)
{
	struct archive *archive = xcheck(libarchive.read_new());

	libarchive.read_support_format_tar(archive);
	/* Set the filter explicitly: auto-detection would accept nested compression, which expands without limit. */
	if (compressed)
		libarchive.read_append_filter(archive, ARCHIVE_FILTER_GZIP);
	return archive;
}

bool
tarball_write_all(int fd, const char *data, size_t len)
{
	for (ssize_t done; len > 0; data += done, len -= (size_t)done)
		if ((done = write(fd, data, len)) < 0)
			return false;
	return true;
}

/* ---- names and limits ---- */

char *
tarball_normalize(const char *path)
{
	char *name = xcalloc(1, strlen(path) + 1), *end = name;

	for (size_t len; *path; path += len + (path[len] == '/')) {
		len = strcspn(path, "/");
		if (len == 0 || (len == 1 && path[0] == '.'))
			continue;
		if (end > name)
			*end++ = '/';
		end = mempcpy(end, path, len);
	}
	return name;
}

bool
tarball_path_is_below(const char *path)
{
	for (const char *dots = path; (dots = strstr(dots, "..")); dots++)
		if ((dots == path || dots[-1] == '/') && (dots[2] == '\0' || dots[2] == '/'))
			return false;
	return path[0] != '/';
}

bool
tarball_path_is_hidden(const char *path)
{
	char *name = tarball_normalize(path);
	const bool hidden = name[0] == '.' || strstr(name, "/.");

	free(name);
	return hidden;
}

const char *
tarball_check_confined(const char *directory, const char *path)
{
	if (!tarball_path_is_below(path))
		return "the path is not relative to and below the current directory";
	if (tarball_path_is_hidden(path))
		return "the path is hidden";
	json_auto_t *roots = json_array();
	char *joined = xasprintf("%s/%s", directory ? directory : ".", path);
	confine_add_root(roots, directory ? directory : ".");
	char *name = confine_resolve(roots, joined);
	free(joined);
	const char *problem = name ? NULL : "it is a broken link, or leads out of the current directory";
	if (name && tarball_path_is_hidden(name))
		problem = "it is a link to a hidden file";
	free(name);
	return problem;
}

char *
tarball_name_of(const char *path)
{
	char *name = tarball_normalize(path);
	const char *last = strrchr(name, '/') ? strrchr(name, '/') + 1 : name;

	if (tarball_path_is_below(path))
		return name;
	if (strcmp(last, "..") == 0)
		last = "";
	return memmove(name, last, strlen(last) + 1);
}

char *
tarball_resolve_link(const char *name, const char *text, size_t *base_len)
{
	/* The first ".." leads from the link to its directory. */
	char *joined = xasprintf("../%s", text), *steps = tarball_normalize(joined), *resolved = NULL;
	const char *rest = steps;
	size_t len = strlen(name);

	while (len > 0 && strncmp(rest, "..", 2) == 0 && (rest[2] == '/' || !rest[2])) {
		const char *slash = memrchr(name, '/', len);

		len = slash ? (size_t)(slash - name) : 0;
		rest += rest[2] ? 3 : 2;
	}
	/* A later ".." could follow another link, and then lead anywhere. */
	if (text[0] && text[0] != '/' && tarball_path_is_below(rest))
		resolved = xasprintf("%.*s%s%s", (int)len, name, len && *rest ? "/" : "", rest);
	*base_len = len;
	free(steps);
	free(joined);
	return resolved;
}

bool
tarball_check_entry(struct archive_entry *entry, const char *name, struct tarball_report *report)
{
	const char *path = libarchive.entry_pathname(entry), *text = libarchive.entry_symlink(entry);
	const mode_t type = libarchive.entry_filetype(entry);
	size_t base_len;

	if (!path || !tarball_path_is_below(path) || strlen(path) >= PATH_MAX || (!name[0] && type != AE_IFDIR))
		return tarball_fail(report, TARBALL_INVALID, "invalid file name in the archive: '%.300s'",
		    path ? path : "");
	if ((type != AE_IFREG && type != AE_IFDIR && type != AE_IFLNK) || libarchive.entry_hardlink(entry))
		return tarball_fail(report, TARBALL_INVALID, "%.300s in the archive is a hard link or a special file",
		    path);
	char *target = text ? tarball_resolve_link(name, text, &base_len) : NULL;
	const bool safe = type != AE_IFLNK || target;
	free(target);
	return safe || tarball_fail(report, TARBALL_INVALID, "the symbolic link %.300s leads out of the archive", path);
}

bool
tarball_count_entry(const char *name, int64_t size, bool sent, uint64_t *total, struct tarball_report *report)
{
	const uint64_t limit = sent ? TARBALL_UNPACKED_MAX : TARBALL_RETURNED_MAX;

	for (const char *slash = name; (slash = strchr(slash, '/')); slash++)
		*total += NAME_COST;
	*total += NAME_COST + (uint64_t)size;
	if (size >= 0 && *total <= limit)
		return true;
	return tarball_fail(report, TARBALL_TOO_LARGE, "%.200s: the files exceed the limit of %s", name,
	    sent ? "64 MiB before compression" : "1 GiB");
}

/* ---- checksums ---- */

void
tarball_checksum_init(struct tarball_checksum *checksum)
{
	sha256_init(&checksum->pieces);
	sha256_init(&checksum->piece);
	checksum->piece_len = 0;
}

static void
end_piece(struct tarball_checksum *checksum)
{
	uint8_t digest[SHA256_DIGEST_SIZE];

	sha256_digest(&checksum->piece, sizeof digest, digest);
	sha256_update(&checksum->pieces, sizeof digest, digest);
	checksum->piece_len = 0;
}

void
tarball_checksum_update(struct tarball_checksum *checksum, const char *data, size_t len)
{
	for (size_t part; len > 0; data += part, len -= part) {
		part = MIN(len, TARBALL_PIECE_MAX - checksum->piece_len);
		sha256_update(&checksum->piece, part, (const uint8_t *)data);
		checksum->piece_len += part;
		if (checksum->piece_len == TARBALL_PIECE_MAX)
			end_piece(checksum);
	}
}

void
tarball_checksum_finish(struct tarball_checksum *checksum, char text[TARBALL_DIGEST_SIZE])
{
	uint8_t digest[SHA256_DIGEST_SIZE];

	const bool is_small = checksum->pieces.count == 0 && checksum->pieces.index == 0;

	if (!is_small && checksum->piece_len > 0)
		end_piece(checksum);
	sha256_digest(is_small ? &checksum->piece : &checksum->pieces, sizeof digest, digest);
	tarball_format_digest(digest, text);
}

void
tarball_format_digest(const uint8_t digest[SHA256_DIGEST_SIZE], char text[TARBALL_DIGEST_SIZE])
{
	base16_encode_update(text, SHA256_DIGEST_SIZE, digest);
	text[TARBALL_DIGEST_SIZE - 1] = '\0';
}
