/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tarball_read.c: validates and safely unpacks tar archives.
 */
#include "config.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>
#include <utlist.h>

#include "base/confine.h"
#include "base/tarball_internal.h"
#include "core/util/alloc.h"

#define EXPANSION_MAX 20 /* of an untrusted archive above TARBALL_UNPACKED_MAX; few real files compress better */

/* A directory that was created. Its time is set last, because adding files changes it. */
struct created_directory {
	char *name;
	time_t mtime;
	struct created_directory *next;
};

/* State of one pass over an archive. Except for a stream, a validating pass precedes the pass that writes files. */
struct pass {
	const struct tarball_target *target;
	struct tarball_report *report;
	struct tarball_report unwritten; /* the first returned file that cannot be written; the pass continues */
	bool writing;
	bool streaming;
	struct created_directory *directories;
	bool compressed;
	uint64_t archive_size;
	uint64_t total;        /* for tarball_count_entry() */
	uint64_t files, bytes; /* the most that the entries so far can create */
	char *previous;        /* the name of the previous entry, or NULL */
	struct archive *archive;
	struct archive_entry *entry;
	char *name;        /* normalized name of the current entry */
	size_t follow_len; /* how much of the name may lead through existing symbolic links */
	bool refused;      /* the entry is a protected file, or a link to one */
	bool skipped;      /* the entry was not placed, because the existing file is kept */
};

static bool
fail_to_read(struct pass *pass)
{
	return tarball_fail(pass->report, TARBALL_INVALID, "invalid archive: %.300s", tarball_error_of(pass->archive));
}

static bool
fail_to_write(struct pass *pass)
{
	const bool conflict = errno == ENOTDIR || errno == ELOOP || errno == EISDIR || errno == EEXIST;
	struct tarball_report *report = pass->target->sent ? pass->report : &pass->unwritten;

	if (conflict)
		return tarball_fail(report, TARBALL_INVALID,
		    "cannot write %.300s: a symbolic link, or a file of another type, is in the way%s", pass->name,
		    errno == ENOTDIR && pass->target->patterns && !pass->target->trusted
			? " (a link is followed only with --trust-file, or if --return names it)"
			: "");
	return tarball_fail(report, errno == ENAMETOOLONG ? TARBALL_INVALID : TARBALL_FAILED, "cannot write %.300s: %s",
	    pass->name, strerror(errno));
}

static bool
matches_pattern(const char *const *patterns, const char *name)
{
	bool matches = !patterns;

	for (; !matches && *patterns; patterns++) {
		char *pattern = tarball_normalize(*patterns);

		matches = !pattern[0] || fnmatch(pattern, name, FNM_PATHNAME | FNM_PERIOD | FNM_LEADING_DIR) == 0;
		free(pattern);
	}
	return matches;
}

/* Returns the patterns that do not come from a script. */
static const char *const *
unconfined_patterns(const struct tarball_target *target)
{
	const char *const *patterns = target->patterns;

	for (int i = 0; i < target->confined_count && *patterns; i++)
		patterns++;
	return patterns;
}

/* Returns the patterns that the user has given or trusts. The list may be empty, but is not NULL. */
static const char *const *
named_patterns(const struct tarball_target *target)
{
	static const char *const none[] = { NULL };
	const char *const *patterns = target->trusted ? unconfined_patterns(target) : target->named;

	return patterns ? patterns : none;
}

/* Returns whether a name is hidden, and only confined patterns request it. Records it in the report. */
static bool
skip_hidden(struct pass *pass, const char *name)
{
	if (!tarball_path_is_hidden(name) || matches_pattern(unconfined_patterns(pass->target), name))
		return false;
	snprintf(pass->report->hidden, sizeof pass->report->hidden, "%s", name);
	return true;
}

/* The name "" is the top directory itself, a link to which would give its hidden files other names. */
static bool
is_protected(const struct pass *pass, const char *name)
{
	const struct tarball_target *target = pass->target;

	return !target->trusted && (name[0] ? confine_is_protected(name, !target->nested) : !target->nested) &&
	    !matches_pattern(named_patterns(target), name);
}

/*
 * Returns whether one of the user's patterns begins with the first len bytes of the entry's name, and, with
 * must_match, also requests the entry.
 */
static bool
is_named(const struct pass *pass, size_t len, bool must_match)
{
	bool named = false;

	for (const char *const *each = named_patterns(pass->target); *each && !named; each++) {
		char *pattern = tarball_normalize(*each);

		named = strncmp(pattern, pass->name, len) == 0 && (pattern[len] == '/' || !pattern[len]) &&
		    (!must_match || matches_pattern((const char *[]){ pattern, NULL }, pass->name));
		free(pattern);
	}
	return named;
}

/* A link may only lead to a file that the archive could have written itself. Returns false to leave it out. */
static bool
validate_link(struct pass *pass)
{
	const char *text = libarchive.entry_symlink(pass->entry);
	char *name = tarball_resolve_link(pass->name, text, &pass->follow_len);
	/* Files are written through a link that the user names, so no other pattern may choose where it leads. */
	const bool is_followed = is_named(pass, strlen(pass->name), false);

	if (!matches_pattern(is_followed ? named_patterns(pass->target) : pass->target->patterns, name))
		tarball_fail(pass->report, TARBALL_INVALID,
		    "the symbolic link %.300s leads to a file that was not requested", pass->name);
	const bool valid = !pass->report->status && !skip_hidden(pass, name);
	pass->refused |= is_protected(pass, name);
	free(name);
	return valid;
}

/* Returns how many of the directories in a name, and the file itself, the previous name does not have. */
static uint64_t
count_new_files(const char *name, const char *previous)
{
	uint64_t count = 1;

	for (; previous && *name && *name == *previous; name++)
		previous++;
	name += previous && !*previous && *name == '/';
	for (; (name = strchr(name, '/')); name++)
		count++;
	return count;
}

/* Stops sparse files, compression bombs and floods of directories before anything is written. */
static bool
check_space(struct pass *pass)
{
	const uint64_t limit = MAX(TARBALL_UNPACKED_MAX, EXPANSION_MAX * pass->archive_size);

	pass->files += count_new_files(pass->name, pass->previous);
	pass->bytes += MIN((uint64_t)libarchive.entry_size(pass->entry), INT64_MAX - pass->bytes);
	if (pass->target->trusted ||
	    (pass->bytes + pass->files * TARBALL_HEADER_SIZE <= limit &&
		(pass->compressed || pass->bytes <= pass->archive_size)))
		return true;
	return tarball_fail(pass->report, TARBALL_TOO_LARGE,
	    "%.200s: the files are much larger than their archive; if you trust them, add --trust-file", pass->name);
}

static bool
validate_entry(struct pass *pass, const char *path)
{
	const mode_t type = libarchive.entry_filetype(pass->entry);

	if (!tarball_check_entry(pass->entry, pass->name, pass->report))
		return false;
	if (!matches_pattern(pass->target->patterns, pass->name))
		return tarball_fail(pass->report, TARBALL_INVALID,
		    "the archive contains %.300s, which was not requested", path);
	if (!(pass->target->sent && (pass->streaming || pass->target->stored)) &&
	    !tarball_count_entry(path, libarchive.entry_size(pass->entry), pass->target->sent, &pass->total,
		pass->report))
		return false;
	pass->follow_len = SIZE_MAX;
	pass->refused = pass->name[0] && is_protected(pass, pass->name);
	return check_space(pass) && !skip_hidden(pass, pass->name) && (type != AE_IFLNK || validate_link(pass));
}

/* Returns whether the first len bytes of the entry's name may be a symbolic link to a directory. */
static bool
may_follow(const struct pass *pass, size_t len)
{
	return len <= pass->follow_len && is_named(pass, len, true);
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
		const bool exists =
		    !pass->writing || pass->refused || mkdirat(parent, name, 0777) == 0 || errno == EEXIST;
		fd = exists ? openat(parent, name, flags | nofollow) : -1;
		*slash = '/';
		close(parent);
	}
	*base = name;
	return fd;
}

/* Like archive_read_data(). left starts as the size of the entry, which a forged map of a sparse file can exceed. */
static la_ssize_t
read_block(struct pass *pass, char block[BLOCK_SIZE], uint64_t *left)
{
	const la_ssize_t len = *left ? libarchive.read_data(pass->archive, block, MIN(BLOCK_SIZE, *left)) : 0;

	*left -= (uint64_t)MAX(len, 0);
	return len;
}

/* Returns true if the current entry has the same contents as the file base in directory parent. Consumes the entry. */
static bool
has_same_contents(struct pass *pass, int parent, const char *base)
{
	char theirs[BLOCK_SIZE], ours[BLOCK_SIZE];
	uint64_t left = (uint64_t)libarchive.entry_size(pass->entry);
	la_ssize_t len;

	if (libarchive.entry_filetype(pass->entry) == AE_IFLNK) {
		const char *text = libarchive.entry_symlink(pass->entry);

		len = readlinkat(parent, base, ours, sizeof ours);
		return len == (la_ssize_t)strlen(text) && memcmp(ours, text, (size_t)len) == 0;
	}
	const int fd = openat(parent, base, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	if (fd < 0)
		return false;
	while ((len = read_block(pass, theirs, &left)) > 0)
		if (read(fd, ours, (size_t)len) != len || memcmp(ours, theirs, (size_t)len) != 0)
			break;
	const bool same = len == 0 && read(fd, ours, 1) == 0;
	close(fd);
	return same;
}

/* A file from memory has no time. Some file systems store neither times nor modes, so errors are ignored. */
static void
set_time(int parent, const char *name, time_t mtime)
{
	if (mtime > 0)
		utimensat(parent, name, (struct timespec[]){ { .tv_nsec = UTIME_OMIT }, { .tv_sec = mtime } },
		    AT_SYMLINK_NOFOLLOW);
}

/* Creates the file or link of the current entry, and adds its contents to checksum unless that is NULL. */
static bool
create_file(struct pass *pass, int parent, const char *name, struct tarball_checksum *checksum)
{
	char block[BLOCK_SIZE];
	uint64_t left = (uint64_t)libarchive.entry_size(pass->entry);
	la_ssize_t len;

	if (libarchive.entry_filetype(pass->entry) == AE_IFLNK) {
		const char *text = libarchive.entry_symlink(pass->entry);

		if (checksum)
			tarball_checksum_update(checksum, text, strlen(text));
		return symlinkat(text, parent, name) == 0 || fail_to_write(pass);
	}
	const int fd = openat(parent, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
	if (fd < 0)
		return fail_to_write(pass);
	while ((len = read_block(pass, block, &left)) > 0 && tarball_write_all(fd, block, (size_t)len))
		if (checksum)
			tarball_checksum_update(checksum, block, (size_t)len);
	if (len < 0)
		fail_to_read(pass);
	else if (len > 0)
		fail_to_write(pass);
	fchmod(fd, (libarchive.entry_perm(pass->entry) & ACCESSPERMS) | S_IRUSR);
	return (close(fd) == 0 || fail_to_write(pass)) && len == 0;
}

/*
 * Writes the current entry to a temporary file and renames it to base once it is complete. If it has the checksum
 * original (which may be NULL), the temporary file is discarded instead.
 */
static bool
write_file(struct pass *pass, int parent, const char *base, const char *original)
{
	char temporary[32], text[TARBALL_DIGEST_SIZE];
	struct tarball_checksum checksum;

	snprintf(temporary, sizeof temporary, ".zkq-partial-%d", (int)getpid());
	tarball_checksum_init(&checksum);
	const bool created = create_file(pass, parent, temporary, original ? &checksum : NULL);
	tarball_checksum_finish(&checksum, text);
	pass->skipped = created && original && strcmp(original, text) == 0;
	if (created && !pass->skipped) {
		set_time(parent, temporary, libarchive.entry_mtime(pass->entry));
		if (renameat(parent, temporary, parent, base) == 0)
			return true;
		fail_to_write(pass);
	}
	unlinkat(parent, temporary, 0);
	return pass->skipped;
}

/* The owner keeps all rights, because later archives may add files. */
static bool
create_directory(struct pass *pass, int parent, const char *base)
{
	const mode_t mode = (libarchive.entry_perm(pass->entry) & ACCESSPERMS) | S_IRWXU;
	struct stat created;

	if (mkdirat(parent, base, mode) != 0 || fstatat(parent, base, &created, AT_SYMLINK_NOFOLLOW) != 0)
		return fail_to_write(pass);
	if ((created.st_mode & ACCESSPERMS) != mode) {
		/* fchmodat() supports AT_SYMLINK_NOFOLLOW only since glibc 2.32. */
		const int fd = openat(parent, base, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);

		if (fd >= 0) {
			fchmod(fd, mode | (created.st_mode & S_ISGID));
			close(fd);
		}
	}
	struct created_directory *directory = xmalloc(sizeof *directory);
	directory->name = xstrdup(pass->name);
	directory->mtime = libarchive.entry_mtime(pass->entry);
	LL_PREPEND(pass->directories, directory);
	return true;
}

/* A returned file does not replace a link, which the user has probably made to keep the file elsewhere. */
static bool
has_compatible_type(const struct pass *pass, mode_t type, mode_t existing)
{
	return existing == type || (type == AE_IFLNK && existing == S_IFREG) ||
	    (type == AE_IFREG && existing == S_IFLNK && pass->target->sent);
}

static bool
place_in(struct pass *pass, int parent, const char *base)
{
	const struct tarball_target *target = pass->target;
	const mode_t type = libarchive.entry_filetype(pass->entry);
	const bool follow = type == AE_IFDIR && may_follow(pass, strlen(pass->name));
	struct stat old;

	if (fstatat(parent, base, &old, follow ? 0 : AT_SYMLINK_NOFOLLOW) != 0) {
		if (errno != ENOENT)
			return fail_to_write(pass);
		if (!pass->writing)
			return true;
		return type == AE_IFDIR ? create_directory(pass, parent, base) : write_file(pass, parent, base, NULL);
	}
	if (type == AE_IFDIR && S_ISDIR(old.st_mode))
		return true;
	if (target->existing == TARBALL_EXCLUSIVE)
		return tarball_fail(pass->report, TARBALL_EXISTS, "%.300s already exists", pass->name);
	if (!has_compatible_type(pass, type, old.st_mode & S_IFMT)) {
		errno = EEXIST;
		return fail_to_write(pass);
	}
	if (target->existing == TARBALL_REFUSE && (!pass->writing || pass->streaming))
		return has_same_contents(pass, parent, base) ||
		    tarball_fail(pass->report, TARBALL_EXISTS, "%.300s already exists with different contents",
			pass->name);
	if (!pass->writing)
		return true;
	if (target->existing != TARBALL_KEEP)
		return write_file(pass, parent, base,
		    json_string_value(json_object_get(target->originals, pass->name)));
	pass->skipped = !has_same_contents(pass, parent, base);
	if (pass->skipped && pass->report->left_out++ == 0)
		snprintf(pass->report->message, sizeof pass->report->message, "%.300s", pass->name);
	return true;
}

/* Returns whether the current entry is identical to the file that was sent, or else to the local one. Consumes it. */
static bool
is_unchanged(struct pass *pass)
{
	const char *base, *original = json_string_value(json_object_get(pass->target->originals, pass->name));

	if (original && libarchive.entry_filetype(pass->entry) == AE_IFREG) {
		uint64_t left = (uint64_t)libarchive.entry_size(pass->entry);
		char block[BLOCK_SIZE], text[TARBALL_DIGEST_SIZE];
		struct tarball_checksum checksum;

		tarball_checksum_init(&checksum);
		for (la_ssize_t len; (len = read_block(pass, block, &left)) > 0;)
			tarball_checksum_update(&checksum, block, (size_t)len);
		tarball_checksum_finish(&checksum, text);
		return strcmp(original, text) == 0;
	}
	const int parent = open_parent(pass, &base);
	if (parent < 0)
		return false;
	const bool same = has_same_contents(pass, parent, base);
	close(parent);
	return same;
}

static bool
place_entry(struct pass *pass)
{
	const char *base;

	pass->skipped = pass->refused;
	/* A checkout that is sent and returned has its ".git", which is no loss unless it has changed. */
	if (pass->refused && pass->writing && !pass->report->refused[0] &&
	    libarchive.entry_filetype(pass->entry) != AE_IFDIR) {
		if (!is_unchanged(pass))
			snprintf(pass->report->refused, sizeof pass->report->refused, "%s", pass->name);
		else if (pass->target->sent)
			pass->skipped = false; /* an earlier export has put it in place */
	}
	if (pass->refused || pass->target->directory_fd < 0 || !pass->name[0])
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

	while (!pass->report->status &&
	    (status = libarchive.read_next_header(pass->archive, &pass->entry)) != ARCHIVE_EOF) {
		/*
		 * Accept ARCHIVE_WARN: it means that the locale cannot represent the name, but the bytes are correct.
		 */
		const char *path =
		    status == ARCHIVE_OK || status == ARCHIVE_WARN ? libarchive.entry_pathname(pass->entry) : NULL;

		if (!path) {
			fail_to_read(pass);
			return;
		}
		pass->name = tarball_normalize(path);
		if (validate_entry(pass, path) && place_entry(pass) && pass->writing && !pass->skipped &&
		    target->on_file && libarchive.entry_filetype(pass->entry) != AE_IFDIR)
			target->on_file(target->context, pass->name);
		free(pass->previous);
		pass->previous = pass->name;
	}
}

/* Reads and frees pass->archive. opened is the status of opening it. */
static bool
run_pass(struct pass *pass, int opened)
{
	struct created_directory *directory, *next;

	if (opened == ARCHIVE_OK)
		read_entries(pass);
	else
		fail_to_read(pass);
	libarchive.read_free(pass->archive);
	free(pass->previous);
	LL_FOREACH_SAFE(pass->directories, directory, next)
	{
		set_time(pass->target->directory_fd, directory->name, directory->mtime);
		free(directory->name);
		free(directory);
	}
	if (pass->writing && pass->unwritten.status)
		tarball_fail(pass->report, pass->unwritten.status, "%s", pass->unwritten.message);
	return pass->report->status == TARBALL_OK;
}

static bool
read_file(int fd, struct pass pass)
{
	char start[TARBALL_HEADER_SIZE] = "";

	pass.compressed = pass.target->sent;
	if (pass.target->stored)
		pass.compressed = pread(fd, start, sizeof start, 0) > 0 && tarball_is_compressed(start, sizeof start);
	pass.archive = tarball_new_reader(pass.compressed);
	pass.archive_size = (uint64_t)lseek(fd, 0, SEEK_END);
	lseek(fd, 0, SEEK_SET);
	if (!run_pass(&pass, libarchive.read_open_fd(pass.archive, fd, BLOCK_SIZE)))
		return false;
	return pass.writing || confine_has_room(pass.target->directory_fd, pass.files, pass.bytes) ||
	    tarball_fail(pass.report, TARBALL_FAILED, "cannot write %llu files of %llu bytes: %s",
		(unsigned long long)pass.files, (unsigned long long)pass.bytes, strerror(ENOSPC));
}

bool
tarball_unpack(int fd, const struct tarball_target *target, struct tarball_report *report)
{
	return tarball_load_library(report) && read_file(fd, (struct pass){ .target = target, .report = report }) &&
	    read_file(fd, (struct pass){ .target = target, .report = report, .writing = true });
}

/* ---- streams ---- */

struct stream {
	int fd;
	uint64_t left;
	struct tarball_report *report;
	size_t len; /* of the data in block that libarchive has not seen */
	char block[BLOCK_SIZE];
};

static void
fill_block(struct stream *stream)
{
	while (stream->left > 0 && stream->len < sizeof stream->block && !stream->report->status) {
		const size_t room = sizeof stream->block - stream->len;
		const ssize_t len =
		    read(stream->fd, stream->block + stream->len, room < stream->left ? room : stream->left);

		if (len <= 0) {
			tarball_fail(stream->report, TARBALL_FAILED, "cannot read the archive: %s",
			    len ? strerror(errno) : "it ends early");
			return;
		}
		stream->len += (size_t)len;
		stream->left -= (uint64_t)len;
	}
}

static la_ssize_t
on_read(struct archive *archive, void *context, const void **data)
{
	struct stream *stream = context;

	(void)archive;
	fill_block(stream);
	const size_t len = stream->len;
	stream->len = 0;
	*data = stream->block;
	return (la_ssize_t)len;
}

bool
tarball_unpack_stream(int fd, uint64_t size, const struct tarball_target *target, struct tarball_report *report)
{
	struct stream stream = { .fd = fd, .left = size, .report = report };
	struct pass pass = { .target = target, .report = report, .writing = true, .streaming = true };

	assert(target->trusted);
	if (!tarball_load_library(report))
		return false;
	fill_block(&stream);
	pass.archive = tarball_new_reader(target->sent && tarball_is_compressed(stream.block, stream.len));
	run_pass(&pass, libarchive.read_open(pass.archive, &stream, NULL, on_read, NULL));
	/* Padding may follow the end of the archive. */
	for (stream.len = 0; stream.left > 0 && !report->status; stream.len = 0)
		fill_block(&stream);
	return report->status == TARBALL_OK;
}
