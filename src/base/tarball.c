/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tarball.c: creates and safely unpacks tar archives, using libarchive.
 */
#include "config.h"

#include "base/tarball.h"

#include <archive.h>
#include <archive_entry.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <fts.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uthash.h>
#include <zlib.h>

#include "core/util/alloc.h"

#define LIBRARY "libarchive.so.13"
#define BLOCK_SIZE (64 * 1024)
#define NAME_COST 512 /* counted for each component of a name, so that the size limit also limits the inodes */

/* ---- libarchive ---- */

/* clang-format off */
#define EACH_FUNCTION(X) \
	X(entry_filetype) X(entry_free) X(entry_hardlink) X(entry_new) X(entry_pathname) X(entry_perm) \
	X(entry_set_mode) X(entry_set_pathname) X(entry_set_size) X(entry_size) X(error_string) \
	X(read_append_filter) X(read_data) X(read_free) X(read_new) X(read_next_header) X(read_open_fd) \
	X(read_support_format_tar) X(write_add_filter_gzip) X(write_close) X(write_data) X(write_finish_entry) \
	X(write_free) X(write_header) X(write_new) X(write_open) X(write_set_bytes_per_block) \
	X(write_set_format_gnutar) X(write_set_options)
/* clang-format on */

#define DECLARE(name) __typeof__(archive_##name) *name;
/* Each operation loads these again, and zkq web packs in several threads at once. */
static _Thread_local struct {
	EACH_FUNCTION(DECLARE)
} lib;

/* Records the first error. Returns false. */
static bool __attribute__((format(printf, 3, 4)))
fail(struct tarball_report *report, enum tarball_status status, const char *format, ...)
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
static bool
load_library(struct tarball_report *report)
{
	void *handle = dlopen(LIBRARY, RTLD_LAZY);

#define RESOLVE(name) &&(lib.name = dlsym(handle, "archive_" #name))
	if (handle EACH_FUNCTION(RESOLVE))
		return true;
	return fail(report, TARBALL_FAILED, "%s; install libarchive", dlerror());
}

static const char *
error_of(struct archive *archive)
{
	const char *text = lib.error_string(archive);

	return text ? text : "unknown error";
}

/* ---- names and limits ---- */

/* Returns a copy of path without empty components and ".". */
static char *
normalize(const char *path)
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
	char *name = normalize(path);
	const bool hidden = name[0] == '.' || strstr(name, "/.");

	free(name);
	return hidden;
}

const char *
tarball_check_confined(const char *path)
{
	char current[PATH_MAX], real[PATH_MAX];

	if (!tarball_path_is_below(path))
		return "the path is not relative to and below the current directory";
	if (tarball_path_is_hidden(path))
		return "the path is hidden";
	/* A path that cannot be resolved may still be opened, such as a link to /proc/self/fd/0. */
	if (!realpath(".", current) || !realpath(path, real))
		return strerror(errno);
	/* Nothing passes in the root directory, where the whole machine would be below. */
	const size_t len = strlen(current);
	if (len == 1 || strncmp(real, current, len) != 0 || (real[len] && real[len] != '/'))
		return "it leads out of the current directory";
	return tarball_path_is_hidden(real + len) ? "it is a link to a hidden file" : NULL;
}

char *
tarball_name_of(const char *path)
{
	char *name = normalize(path);
	const char *last = strrchr(name, '/') ? strrchr(name, '/') + 1 : name;

	if (tarball_path_is_below(path))
		return name;
	if (strcmp(last, "..") == 0)
		last = "";
	return memmove(name, last, strlen(last) + 1);
}

/* Adds the size of an entry to *total. Reports an error and returns false if the total exceeds the limit. */
static bool
count_entry(const char *name, int64_t size, bool sent, uint64_t *total, struct tarball_report *report)
{
	const uint64_t limit = sent ? TARBALL_UNPACKED_MAX : TARBALL_RETURNED_MAX;

	for (const char *slash = name; (slash = strchr(slash, '/')); slash++)
		*total += NAME_COST;
	*total += NAME_COST + (uint64_t)size;
	if (size >= 0 && *total <= limit)
		return true;
	return fail(report, TARBALL_TOO_LARGE, "%.200s: the files exceed the limit of %s", name,
	    sent ? "64 MiB before compression" : "1 GiB");
}

/* ---- writing ---- */

struct added_name {
	char *name;
	dev_t device;
	ino_t inode; /* 0 = added from memory */
	UT_hash_handle hh;
};

struct tarball_writer {
	struct archive *archive;
	int fd;
	bool to_send;
	uint64_t total;
	struct added_name *names;
	struct tarball_report *report;
};

static bool
write_all(int fd, const char *data, size_t len)
{
	for (ssize_t done; len > 0; data += done, len -= (size_t)done)
		if ((done = write(fd, data, len)) < 0)
			return false;
	return true;
}

static la_ssize_t
on_block(struct archive *archive, void *context, const void *data, size_t len)
{
	struct tarball_writer *writer = context;
	struct tarball_report *report = writer->report;

	(void)archive;
	report->bytes += len;
	report->crc32 = (uint32_t)crc32_z(report->crc32, data, len);
	if (writer->to_send && report->bytes > TARBALL_SENT_MAX)
		fail(report, TARBALL_TOO_LARGE, "the files exceed the limit of 64 KiB after compression");
	else if (report->status == TARBALL_OK && !write_all(writer->fd, data, len))
		fail(report, TARBALL_FAILED, "cannot write the archive: %s", strerror(errno));
	/* libarchive leaks memory after a failed write, so errors are only recorded. */
	return (la_ssize_t)len;
}

struct tarball_writer *
tarball_create(int fd, bool to_send, struct tarball_report *report)
{
	struct tarball_writer *writer = xcalloc(1, sizeof *writer);

	*writer = (struct tarball_writer){ .fd = fd, .to_send = to_send, .report = report };
	if (!load_library(report))
		return writer;
	writer->archive = xcheck(lib.write_new());
	/* Unlike pax, this format stores names as bytes, whatever the locale. */
	lib.write_set_format_gnutar(writer->archive);
	lib.write_set_bytes_per_block(writer->archive, 0); /* unbuffered, for leave_out_entry() */
	if (to_send) {
		lib.write_add_filter_gzip(writer->archive);
		lib.write_set_options(writer->archive, "gzip:!timestamp,gzip:compression-level=9");
	}
	if (lib.write_open(writer->archive, writer, NULL, on_block, NULL) != ARCHIVE_OK)
		fail(report, TARBALL_FAILED, "cannot create an archive: %s", error_of(writer->archive));
	return writer;
}

/* Writes the header of an entry. Returns false after an error, or if the archive already has this file. */
static bool
write_header(struct tarball_writer *writer, const char *name, const struct stat *stat)
{
	const int64_t size = S_ISREG(stat->st_mode) ? stat->st_size : 0;
	struct added_name *added;

	HASH_FIND_STR(writer->names, name, added);
	if (added && added->inode && (added->inode != stat->st_ino || added->device != stat->st_dev))
		return fail(writer->report, TARBALL_INVALID, "two different files would have the name %.300s", name);
	if (added || writer->report->status ||
	    !count_entry(name, size, writer->to_send, &writer->total, writer->report))
		return false;
	added = xcalloc(1, sizeof *added);
	*added = (struct added_name){ .name = xstrdup(name), .device = stat->st_dev, .inode = stat->st_ino };
	HASH_ADD_STR(writer->names, name, added);

	struct archive_entry *entry = xcheck(lib.entry_new());
	lib.entry_set_pathname(entry, name);
	lib.entry_set_mode(entry, stat->st_mode & (S_IFMT | ACCESSPERMS));
	lib.entry_set_size(entry, size);
	if (lib.write_header(writer->archive, entry) < ARCHIVE_WARN)
		fail(writer->report, TARBALL_INVALID, "%.300s: %s", name, error_of(writer->archive));
	lib.entry_free(entry);
	return writer->report->status == TARBALL_OK;
}

void
tarball_add_program(struct tarball_writer *writer, const char *name, const char *data, size_t len)
{
	if (write_header(writer, name, &(struct stat){ .st_mode = S_IFREG | 0755, .st_size = (off_t)len }))
		lib.write_data(writer->archive, data, len);
}

static void
write_contents(struct tarball_writer *writer, const char *path, off_t size)
{
	static char block[BLOCK_SIZE];
	const int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	ssize_t len = -1;

	while (fd >= 0 && size >= 0 && !writer->report->status && (len = read(fd, block, sizeof block)) > 0) {
		lib.write_data(writer->archive, block, (size_t)len);
		size -= len;
	}
	if (len < 0)
		fail(writer->report, TARBALL_INVALID, "cannot read %.300s: %s", path, strerror(errno));
	else if (size != 0)
		fail(writer->report, TARBALL_INVALID, "%.300s changed while it was being read", path);
	else if (!writer->report->status)
		lib.write_finish_entry(writer->archive);
	if (fd >= 0)
		close(fd);
}

static bool
is_script(const char *path)
{
	const int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	char start[2];

	if (fd < 0)
		return false;
	const bool found = read(fd, start, sizeof start) == sizeof start && memcmp(start, "#!", sizeof start) == 0;

	close(fd);
	return found;
}

static void
add_found(struct tarball_writer *writer, const FTSENT *found, const char *name)
{
	const char *path = found->fts_path;

	switch (found->fts_info) {
	case FTS_F:
		/* A sent script needs no execute permission, just as one that is named as the command. */
		if (writer->to_send && is_script(path))
			found->fts_statp->st_mode |= S_IXUSR;
		if (write_header(writer, name, found->fts_statp))
			write_contents(writer, path, found->fts_statp->st_size);
		break;
	case FTS_D:
		if (name[0])
			write_header(writer, name, found->fts_statp);
		break;
	case FTS_DP:
		break;
	case FTS_DC:
	case FTS_SLNONE:
		fail(writer->report, TARBALL_INVALID, "%.300s is a broken or circular symbolic link", path);
		break;
	case FTS_DEFAULT:
		fail(writer->report, TARBALL_INVALID, "%.300s is neither a regular file nor a directory", path);
		break;
	default:
		fail(writer->report, TARBALL_INVALID, "cannot read %.300s: %s", path, strerror(found->fts_errno));
	}
}

/* Takes back the entry that has caused the report's error, and continues from the report as it was before it. */
static void
leave_out_entry(struct tarball_writer *writer, struct tarball_report before)
{
	lib.write_finish_entry(writer->archive);
	if (before.left_out++ == 0)
		memcpy(before.message, writer->report->message, sizeof before.message);
	*writer->report = before;
	if (ftruncate(writer->fd, (off_t)before.bytes) != 0 || lseek(writer->fd, 0, SEEK_END) < 0)
		fail(writer->report, TARBALL_FAILED, "cannot write the archive: %s", strerror(errno));
}

static int
compare_names(const FTSENT **a, const FTSENT **b)
{
	return strcmp((*a)->fts_name, (*b)->fts_name);
}

static void
add_tree(struct tarball_writer *writer, const char *path, bool confined)
{
	FTS *walk = fts_open((char *[]){ (char *)path, NULL }, FTS_LOGICAL, compare_names);
	FTSENT *found;

	if (!walk) {
		fail(writer->report, TARBALL_INVALID, "cannot read '%.300s': %s", path, strerror(errno));
		return;
	}
	char *top = tarball_name_of(path);
	while (!writer->report->status && (found = fts_read(walk))) {
		char *joined = xasprintf("%s/%s", top, found->fts_path + strlen(path)), *name = normalize(joined);
		const struct tarball_report before = *writer->report;
		const uint64_t total = writer->total;
		const char *problem = confined ? tarball_check_confined(found->fts_path) : NULL;

		if (problem && tarball_path_is_hidden(name)) {
			snprintf(writer->report->hidden, sizeof writer->report->hidden, "%s", name);
			fts_set(walk, found, FTS_SKIP);
		} else if (problem) {
			fail(writer->report, TARBALL_INVALID, "a script cannot send %.300s: %s", name, problem);
		} else {
			add_found(writer, found, name);
		}
		if (!writer->to_send && writer->report->status && writer->report->status != TARBALL_FAILED) {
			leave_out_entry(writer, before);
			writer->total = total;
		}
		free(name);
		free(joined);
	}
	if (!writer->report->status && errno != 0)
		fail(writer->report, TARBALL_INVALID, "cannot read %.300s: %s", path, strerror(errno));
	free(top);
	fts_close(walk);
}

void
tarball_add(struct tarball_writer *writer, const char *path)
{
	add_tree(writer, path, false);
}

void
tarball_add_confined(struct tarball_writer *writer, const char *path)
{
	add_tree(writer, path, true);
}

bool
tarball_finish(struct tarball_writer *writer)
{
	struct tarball_report *report = writer->report;
	struct added_name *added, *next;

	if (writer->archive) {
		if (lib.write_close(writer->archive) != ARCHIVE_OK)
			fail(report, TARBALL_FAILED, "cannot complete the archive: %s", error_of(writer->archive));
		lib.write_free(writer->archive);
	}
	HASH_ITER (hh, writer->names, added, next) {
		HASH_DEL(writer->names, added);
		free(added->name);
		free(added);
	}
	free(writer);
	return report->status == TARBALL_OK;
}

/* ---- reading ---- */

/* The contents of one file in the archive at target->original_fd. */
struct original {
	char *name, *data;
	size_t len;
	UT_hash_handle hh;
};

/* State of one pass over an archive. A validating pass always precedes the pass that writes files. */
struct pass {
	const struct tarball_target *target;
	struct tarball_report *report;
	struct tarball_report unwritten; /* the first returned file that cannot be written; the pass continues */
	bool writing;
	bool collecting; /* adds the files to originals instead of placing them */
	struct original *originals;
	uint64_t total;
	struct archive *archive;
	struct archive_entry *entry;
	char *name;   /* normalized name of the current entry */
	bool skipped; /* the entry was not placed, because the existing file is kept */
};

static bool
fail_to_read(struct pass *pass)
{
	return fail(pass->report, TARBALL_INVALID, "invalid archive: %.300s", error_of(pass->archive));
}

static bool
fail_to_write(struct pass *pass)
{
	const bool conflict = errno == ENOTDIR || errno == ELOOP || errno == EISDIR || errno == EEXIST;
	struct tarball_report *report = pass->target->sent ? pass->report : &pass->unwritten;

	if (conflict)
		return fail(report, TARBALL_INVALID,
		    "cannot write %.300s: a symbolic link, or a file of another type, is in the way", pass->name);
	return fail(report, errno == ENAMETOOLONG ? TARBALL_INVALID : TARBALL_FAILED, "cannot write %.300s: %s",
	    pass->name, strerror(errno));
}

static bool
matches_pattern(const char *const *patterns, const char *name)
{
	bool matches = !patterns;

	for (; !matches && *patterns; patterns++) {
		char *pattern = normalize(*patterns);

		matches = !pattern[0] || fnmatch(pattern, name, FNM_PATHNAME | FNM_PERIOD | FNM_LEADING_DIR) == 0;
		free(pattern);
	}
	return matches;
}

/* Returns whether the entry is hidden, and only confined patterns request it. Records its name in the report. */
static bool
skip_hidden(struct pass *pass)
{
	const char *const *others = pass->target->patterns;

	for (int i = 0; i < pass->target->confined_count && *others; i++)
		others++;
	if (!tarball_path_is_hidden(pass->name) || matches_pattern(others, pass->name))
		return false;
	snprintf(pass->report->hidden, sizeof pass->report->hidden, "%s", pass->name);
	return true;
}

static bool
validate_entry(struct pass *pass, const char *path)
{
	const mode_t type = lib.entry_filetype(pass->entry);

	if (!tarball_path_is_below(path) || strlen(path) >= PATH_MAX || (!pass->name[0] && type != AE_IFDIR))
		return fail(pass->report, TARBALL_INVALID, "invalid file name in the archive: '%.300s'", path);
	if ((type != AE_IFREG && type != AE_IFDIR) || lib.entry_hardlink(pass->entry))
		return fail(pass->report, TARBALL_INVALID, "%.300s in the archive is a link or a special file", path);
	if (!matches_pattern(pass->target->patterns, pass->name))
		return fail(pass->report, TARBALL_INVALID, "the archive contains %.300s, which was not requested",
		    path);
	return count_entry(path, lib.entry_size(pass->entry), pass->target->sent, &pass->total, pass->report);
}

/* Returns whether the first len bytes of the entry's name may be a symbolic link to a directory. */
static bool
may_follow(const struct pass *pass, size_t len)
{
	const struct tarball_target *target = pass->target;
	bool named = false;

	for (int i = 0; target->follow_links && !named && target->patterns[i]; i++) {
		char *pattern = normalize(target->patterns[i]);

		named = i >= target->confined_count && strncmp(pattern, pass->name, len) == 0 &&
		    (pattern[len] == '/' || !pattern[len]) &&
		    matches_pattern((const char *[]){ pattern, NULL }, pass->name);
		free(pattern);
	}
	return named;
}

/* Opens the directory that contains the entry, and sets *base to the last component. Returns -1 with errno. */
static int
open_parent(const struct pass *pass, const char **base)
{
	const int flags = O_PATH | O_DIRECTORY | O_CLOEXEC;
	int fd = openat(pass->target->directory_fd, ".", flags);
	char *name = pass->name;

	for (char *slash; fd >= 0 && (slash = strchr(name, '/')); name = slash + 1) {
		const int parent = fd, nofollow = may_follow(pass, (size_t)(slash - pass->name)) ? 0 : O_NOFOLLOW;

		*slash = '\0';
		const bool exists = !pass->writing || mkdirat(parent, name, 0777) == 0 || errno == EEXIST;
		fd = exists ? openat(parent, name, flags | nofollow) : -1;
		*slash = '/';
		close(parent);
	}
	*base = name;
	return fd;
}

/* Returns true if the current entry has the same contents as the file base in directory parent. Consumes the entry. */
static bool
has_same_contents(struct pass *pass, int parent, const char *base)
{
	static char theirs[BLOCK_SIZE], ours[BLOCK_SIZE];
	const int fd = openat(parent, base, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	la_ssize_t len;

	if (fd < 0)
		return false;
	while ((len = lib.read_data(pass->archive, theirs, sizeof theirs)) > 0)
		if (read(fd, ours, (size_t)len) != len || memcmp(ours, theirs, (size_t)len) != 0)
			break;
	const bool same = len == 0 && read(fd, ours, 1) == 0;
	close(fd);
	return same;
}

/* Reads the current entry into pass->originals. validate_entry() has already checked its size. */
static void
collect_original(struct pass *pass)
{
	struct original *original = xcalloc(1, sizeof *original);

	original->name = xstrdup(pass->name);
	original->len = (size_t)lib.entry_size(pass->entry);
	original->data = xcalloc(1, original->len + 1);
	HASH_ADD_STR(pass->originals, name, original);
	if (lib.read_data(pass->archive, original->data, original->len) != (la_ssize_t)original->len)
		fail_to_read(pass);
}

static const struct original *
find_original(const struct pass *pass)
{
	struct original *original;

	HASH_FIND_STR(pass->originals, pass->name, original);
	return original;
}

/*
 * Writes the current entry to a temporary file and renames it to base once it is complete. If it equals original (which
 * may be NULL), the temporary file is discarded instead.
 */
static bool
write_file(struct pass *pass, int parent, const char *base, mode_t mode, const struct original *original)
{
	static char block[BLOCK_SIZE];
	char temporary[32];
	size_t offset = 0;
	la_ssize_t len;

	snprintf(temporary, sizeof temporary, ".zkq-partial-%d", (int)getpid());
	const int fd = openat(parent, temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
	if (fd < 0)
		return fail_to_write(pass);
	while ((len = lib.read_data(pass->archive, block, sizeof block)) > 0 && write_all(fd, block, (size_t)len)) {
		if (original &&
		    (offset + (size_t)len > original->len || memcmp(original->data + offset, block, (size_t)len) != 0))
			original = NULL;
		offset += (size_t)len;
	}
	if (len < 0)
		fail_to_read(pass);
	else if (len > 0)
		fail_to_write(pass);
	pass->skipped = original && offset == original->len;
	if (close(fd) == 0 && len == 0 &&
	    (pass->skipped ? unlinkat(parent, temporary, 0) : renameat(parent, temporary, parent, base)) == 0)
		return true;
	fail_to_write(pass);
	unlinkat(parent, temporary, 0);
	return false;
}

static bool
place_in(struct pass *pass, int parent, const char *base)
{
	const mode_t type = lib.entry_filetype(pass->entry), mode = lib.entry_perm(pass->entry) & ACCESSPERMS;
	struct stat old;
	const bool follow = type == AE_IFDIR && may_follow(pass, strlen(pass->name));
	const bool exists = fstatat(parent, base, &old, follow ? 0 : AT_SYMLINK_NOFOLLOW) == 0;

	if (exists && (old.st_mode & S_IFMT) != type)
		errno = EEXIST;
	if (exists ? (old.st_mode & S_IFMT) != type : errno != ENOENT)
		return fail_to_write(pass);
	if (type == AE_IFDIR)
		return exists || !pass->writing || mkdirat(parent, base, mode | S_IRWXU) == 0 || fail_to_write(pass);
	if (pass->writing && exists && pass->target->existing == TARBALL_KEEP) {
		pass->skipped = !has_same_contents(pass, parent, base);
		if (pass->skipped && pass->report->left_out++ == 0)
			snprintf(pass->report->message, sizeof pass->report->message, "%.300s", pass->name);
		return true;
	}
	if (pass->writing)
		return write_file(pass, parent, base, mode | S_IRUSR | S_IWUSR, exists ? find_original(pass) : NULL);
	if (exists && pass->target->existing == TARBALL_REFUSE && !has_same_contents(pass, parent, base))
		return fail(pass->report, TARBALL_EXISTS, "%.300s already exists with different contents", pass->name);
	return true;
}

static bool
place_entry(struct pass *pass)
{
	const char *base;

	pass->skipped = false;
	if (pass->collecting && lib.entry_filetype(pass->entry) == AE_IFREG)
		collect_original(pass);
	if (pass->target->directory_fd < 0 || !pass->name[0])
		return true;
	const int parent = open_parent(pass, &base);
	if (parent < 0)
		return (errno == ENOENT && !pass->writing) || fail_to_write(pass);
	const bool placed = place_in(pass, parent, base);
	close(parent);
	return placed;
}

static void
read_entries(struct pass *pass)
{
	const struct tarball_target *target = pass->target;
	int status;

	while (!pass->report->status && (status = lib.read_next_header(pass->archive, &pass->entry)) != ARCHIVE_EOF) {
		/*
		 * Accept ARCHIVE_WARN: it means that the locale cannot represent the name, but the bytes are correct.
		 */
		const char *path =
		    status == ARCHIVE_OK || status == ARCHIVE_WARN ? lib.entry_pathname(pass->entry) : NULL;

		if (!path) {
			fail_to_read(pass);
			return;
		}
		pass->name = normalize(path);
		if (validate_entry(pass, path) && !skip_hidden(pass) && place_entry(pass) && pass->writing &&
		    !pass->skipped && target->on_file && lib.entry_filetype(pass->entry) == AE_IFREG)
			target->on_file(target->context, pass->name);
		free(pass->name);
	}
}

static bool
run_pass(int fd, struct pass *pass)
{
	pass->archive = xcheck(lib.read_new());
	lseek(fd, 0, SEEK_SET);
	lib.read_support_format_tar(pass->archive);
	/* Set the filter explicitly: auto-detection would accept nested compression, which expands without limit. */
	if (pass->target->sent)
		lib.read_append_filter(pass->archive, ARCHIVE_FILTER_GZIP);
	if (lib.read_open_fd(pass->archive, fd, BLOCK_SIZE) == ARCHIVE_OK)
		read_entries(pass);
	else
		fail_to_read(pass);
	lib.read_free(pass->archive);
	if (pass->writing && pass->unwritten.status)
		fail(pass->report, pass->unwritten.status, "%s", pass->unwritten.message);
	return pass->report->status == TARBALL_OK;
}

bool
tarball_unpack(int fd, const struct tarball_target *target, struct tarball_report *report)
{
	static const struct tarball_target sent = { .directory_fd = -1, .sent = true };
	struct pass collect = { .target = &sent, .report = report, .collecting = true };
	struct original *original, *next;

	if (load_library(report) && run_pass(fd, &(struct pass){ .target = target, .report = report }) &&
	    (!target->original_fd || run_pass(*target->original_fd, &collect)))
		run_pass(fd,
		    &(struct pass){
			.target = target, .report = report, .writing = true, .originals = collect.originals });
	HASH_ITER (hh, collect.originals, original, next) {
		HASH_DEL(collect.originals, original);
		free(original->name);
		free(original->data);
		free(original);
	}
	return report->status == TARBALL_OK;
}
