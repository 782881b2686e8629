/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tarball_write.c: creates tar archives.
 *
 * In libzkq, the callback for a piece may return on another thread (lib/handle/coroutine.h). Functions that write to
 * the archive must therefore not refer to errno, whose address the compiler may keep.
 */
#include "config.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <limits.h>
#include <nettle/base16.h>
#include <nettle/memxor.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uthash.h>
#include <zlib.h>

#include "base/confine.h"
#include "base/tarball_internal.h"
#include "core/util/alloc.h"

/* A file of this size shares no piece with its header or other files. For less, two more requests do not pay off. */
#define LARGE_FILE_BYTES (1 << 20)
#define AVERAGE_PIECE_BYTES (2 << 20) /* of small files: about this much is uploaded again when one of them changes */
#define COPIED_NAME_FACTOR 16         /* turns the size limit of 1 GiB into 64 MiB of memory for names */
#define EXTERNAL_GROUP "zkq-external" /* the group name that marks an external entry; also in _upload.py */
#define PROGRAM_MODE (S_IFREG | 0755)
#define DIGEST_MODE_MASK (S_IFMT | 0755) /* two checkouts of a repository differ in the rest if their umasks do */

enum digest_half {
	DIGEST_AS_IN_GIT,
	DIGEST_COMPLETE,
};

struct added_name {
	char *name;
	dev_t device;
	ino_t inode; /* 0 = a program, which takes the place of other files */
	UT_hash_handle hh;
};

struct tarball_writer {
	const char *directory; /* see tarball_set_directory() */
	struct archive *archive;
	int fd;
	bool to_send;
	uint64_t total;
	struct added_name *names;
	json_t *roots;        /* the declared paths, by their names */
	json_t *parents;      /* the set of the directories above those names */
	const json_t *within; /* the roots of confine.h; NULL = any local file can be added */
	bool confined;        /* hidden files may be left out */
	struct tarball_report *report;

	struct tarball_checksum checksum;   /* of the current file */
	uint8_t digest[SHA256_DIGEST_SIZE]; /* the exclusive or of the hashes of the entries */
	json_t *checksums;
	json_t *directories; /* the set of those in the digest */

	tarball_piece_fn *on_piece; /* NULL = the archive is written to fd */
	void *context;
	char *piece;
	size_t piece_len;
	bool in_large_file; /* the piece has only data of the current file */
	uint64_t reused;    /* how many of the next bytes from libarchive only stand in for reused pieces */
};

/* ---- output ---- */

static void
flush_piece(struct tarball_writer *writer)
{
	uint8_t digest[SHA256_DIGEST_SIZE];
	char text[TARBALL_DIGEST_SIZE];
	const size_t len = writer->piece_len;
	struct sha256_ctx hash;

	writer->piece_len = 0;
	if (len == 0 || writer->report->status)
		return;
	sha256_init(&hash);
	sha256_update(&hash, len, (const uint8_t *)writer->piece);
	sha256_digest(&hash, sizeof digest, digest);
	if (writer->in_large_file)
		sha256_update(&writer->checksum.pieces, sizeof digest, digest);
	tarball_format_digest(digest, text);
	if (!writer->on_piece(writer->context, writer->piece, len, text))
		tarball_fail(writer->report, TARBALL_FAILED, "cannot store the archive");
}

static void
append_to_pieces(struct tarball_writer *writer, const char *data, size_t len)
{
	for (size_t part; len > 0 && !writer->report->status; data += part, len -= part) {
		part = MIN(len, TARBALL_PIECE_MAX - writer->piece_len);
		memcpy(writer->piece + writer->piece_len, data, part);
		writer->piece_len += part;
		if (writer->piece_len == TARBALL_PIECE_MAX)
			flush_piece(writer);
	}
}

static la_ssize_t
on_block(struct archive *archive, void *context, const void *data, size_t len)
{
	struct tarball_writer *writer = context;
	struct tarball_report *report = writer->report;
	const size_t reused = MIN(len, writer->reused);

	(void)archive;
	writer->reused -= reused;
	report->bytes += len;
	if (writer->on_piece)
		append_to_pieces(writer, (const char *)data + reused, len - reused);
	else if (writer->to_send && report->bytes > TARBALL_SENT_MAX)
		tarball_fail(report, TARBALL_TOO_LARGE, "the files exceed the limit of 64 KiB after compression");
	else if (report->status == TARBALL_OK && !tarball_write_all(writer->fd, data, len))
		tarball_fail(report, TARBALL_FAILED, "cannot write the archive: %m");
	/* libarchive leaks memory after a failed write, so errors are only recorded. */
	return (la_ssize_t)len;
}

static struct tarball_writer *
open_writer(struct tarball_writer settings)
{
	struct tarball_writer *writer = xmalloc(sizeof *writer);
	struct tarball_report *report = settings.report;

	*writer = settings;
	writer->roots = xcheck(json_object());
	writer->directories = xcheck(json_object());
	writer->parents = xcheck(json_object());
	if (!tarball_load_library(report))
		return writer;
	writer->archive = xcheck(libarchive.write_new());
	/* Unlike pax, this format stores names as bytes, whatever the locale. */
	libarchive.write_set_format_gnutar(writer->archive);
	libarchive.write_set_bytes_per_block(writer->archive, 0); /* unbuffered, so that entries can be cut out */
	if (writer->to_send && !writer->on_piece) {
		libarchive.write_add_filter_gzip(writer->archive);
		libarchive.write_set_options(writer->archive, "gzip:!timestamp,gzip:compression-level=9");
	}
	if (libarchive.write_open(writer->archive, writer, NULL, on_block, NULL) != ARCHIVE_OK)
		tarball_fail(report, TARBALL_FAILED, "cannot create an archive: %s", tarball_error_of(writer->archive));
	return writer;
}

struct tarball_writer *
tarball_create(int fd, bool to_send, struct tarball_report *report)
{
	return open_writer((struct tarball_writer){ .fd = fd, .to_send = to_send, .report = report });
}

struct tarball_writer *
tarball_create_pieces(tarball_piece_fn *on_piece, void *context, struct tarball_report *report)
{
	return open_writer((struct tarball_writer){ .to_send = true,
	    .report = report,
	    .on_piece = on_piece,
	    .context = context,
	    .piece = xmalloc(TARBALL_PIECE_MAX) });
}

void
tarball_end_pieces(struct tarball_writer *writer)
{
	static const char end[2 * TARBALL_HEADER_SIZE];

	assert(writer->on_piece);
	append_to_pieces(writer, end, sizeof end);
	flush_piece(writer);
}

void
tarball_collect_checksums(struct tarball_writer *writer, json_t *checksums)
{
	writer->checksums = checksums;
}

void
tarball_confine(struct tarball_writer *writer, const json_t *roots)
{
	writer->within = roots;
}

/* ---- entries ---- */

struct entry {
	const char *name;
	struct stat stat;
	const char *link; /* the text of a symbolic link, or NULL */
	bool external;
};

/* Writes the header of an entry. Returns false after an error, or if the archive already has this file. */
static bool
begin_entry(struct tarball_writer *writer, const struct entry *entry)
{
	const struct stat *stat = &entry->stat;
	const char *name = entry->name;
	const int64_t size = S_ISREG(stat->st_mode) ? stat->st_size : 0;
	struct added_name *added;

	HASH_FIND_STR(writer->names, name, added);
	if (added && added->inode && stat->st_ino && (added->inode != stat->st_ino || added->device != stat->st_dev))
		return tarball_fail(writer->report, TARBALL_INVALID, "two different files would have the name %.300s",
		    name);
	if (added || writer->report->status ||
	    (!writer->on_piece && !tarball_count_entry(name, size, writer->to_send, &writer->total, writer->report)))
		return false;
	added = xcalloc(1, sizeof *added);
	*added = (struct added_name){ .name = xstrdup(name), .device = stat->st_dev, .inode = stat->st_ino };
	HASH_ADD_STR(writer->names, name, added);

	/* The entry alone decides whether a piece begins here, so that a change does not shift all later pieces. */
	const int64_t position = (int64_t)(crc32_z(0, (const Bytef *)name, strlen(name)) % AVERAGE_PIECE_BYTES);
	if (size < LARGE_FILE_BYTES && position < size + 2 * TARBALL_HEADER_SIZE)
		flush_piece(writer);

	struct archive_entry *header = xcheck(libarchive.entry_new());
	libarchive.entry_set_pathname(header, name[0] ? name : ".");
	libarchive.entry_set_gname(header, entry->external ? EXTERNAL_GROUP : "");
	libarchive.entry_set_mode(header, stat->st_mode & (S_IFMT | ACCESSPERMS));
	libarchive.entry_set_mtime(header, stat->st_mtime, 0);
	libarchive.entry_set_size(header, size);
	libarchive.entry_set_symlink(header, entry->link);
	if (libarchive.write_header(writer->archive, header) < ARCHIVE_WARN)
		tarball_fail(writer->report, TARBALL_INVALID, "%.300s: %s", name, tarball_error_of(writer->archive));
	libarchive.entry_free(header);
	tarball_checksum_init(&writer->checksum);
	if (writer->on_piece && size >= LARGE_FILE_BYTES) {
		flush_piece(writer);
		writer->in_large_file = true;
	}
	return writer->report->status == TARBALL_OK;
}

static void
write_data(struct tarball_writer *writer, const char *data, size_t len)
{
	if (writer->to_send && !writer->in_large_file)
		tarball_checksum_update(&writer->checksum, data, len);
	libarchive.write_data(writer->archive, data, len);
}

/* Takes ownership of the description of an entry. _upload.py of the Python package computes the same digest. */
static void
add_to_digest(struct tarball_writer *writer, enum digest_half half, char *description)
{
	uint8_t digest[SHA256_DIGEST_SIZE];
	struct sha256_ctx hash;

	sha256_init(&hash);
	sha256_update(&hash, strlen(description), (const uint8_t *)description);
	sha256_digest(&hash, sizeof digest, digest);
	memxor(writer->digest + half * sizeof digest / 2, digest, sizeof digest / 2);
	free(description);
}

/* A directory counts once, whether it has an entry or only appears in the names of others. */
static void
add_directory_to_digest(struct tarball_writer *writer, const char *name, size_t len)
{
	if (json_object_getn(writer->directories, name, len))
		return;
	json_object_setn_new_nocheck(writer->directories, name, len, json_true());
	add_to_digest(writer, DIGEST_COMPLETE, xasprintf("%.*s/", (int)len, name));
}

static void
end_entry(struct tarball_writer *writer, const struct entry *entry)
{
	char checksum[TARBALL_DIGEST_SIZE];

	if (writer->in_large_file)
		flush_piece(writer);
	writer->in_large_file = false;
	libarchive.write_finish_entry(writer->archive);
	if (!writer->to_send || !entry->name[0])
		return;
	for (const char *slash = entry->name; (slash = strchr(slash, '/')); slash++)
		add_directory_to_digest(writer, entry->name, (size_t)(slash - entry->name));
	if (S_ISDIR(entry->stat.st_mode)) {
		add_directory_to_digest(writer, entry->name, strlen(entry->name));
		return;
	}
	if (entry->link)
		tarball_checksum_update(&writer->checksum, entry->link, strlen(entry->link));
	tarball_checksum_finish(&writer->checksum, checksum);
	if (writer->checksums)
		json_object_set_new_nocheck(writer->checksums, entry->name, json_string(checksum));
	add_to_digest(writer, DIGEST_AS_IN_GIT,
	    xasprintf("%o %s %s", entry->stat.st_mode & (S_IFMT | S_IXUSR), checksum, entry->name));
	add_to_digest(writer, DIGEST_COMPLETE,
	    xasprintf("%o %s %s", entry->stat.st_mode & DIGEST_MODE_MASK, checksum, entry->name));
}

void
tarball_add_program(struct tarball_writer *writer, const char *name, const char *data, size_t len)
{
	const struct entry entry = {
		.name = name, .stat = { .st_mode = PROGRAM_MODE, .st_size = (off_t)len }, .external = true
	};

	if (!begin_entry(writer, &entry))
		return;
	write_data(writer, data, len);
	end_entry(writer, &entry);
}

/* ---- other archives ---- */

struct copy {
	const struct tarball_source *source;
	struct archive *reader;
	uint64_t offset;       /* of the next read */
	uint64_t total;        /* for tarball_count_entry() */
	uint64_t stored;       /* the size of the files that total does not count */
	bool has_plain_pieces; /* the source is stored and not compressed */
};

static la_ssize_t
on_read(struct archive *archive, void *context, const void **data)
{
	struct copy *copy = context;
	const struct tarball_source *source = copy->source;
	size_t len = 0;

	(void)archive;
	if (!source->data) {
		len = source->read(source->context, copy->offset, data);
	} else if (copy->offset < source->len) {
		*data = source->data + copy->offset;
		len = source->len - copy->offset;
	}
	copy->offset += len;
	return (la_ssize_t)len;
}

static la_int64_t
on_skip(struct archive *archive, void *context, la_int64_t len)
{
	struct copy *copy = context;

	(void)archive;
	copy->offset += (uint64_t)len;
	return len;
}

/* Passes on the pieces of the current file without reading them. Returns false if the writer would cut it otherwise. */
static bool
reuse_pieces(struct tarball_writer *writer, const struct copy *copy, uint64_t size)
{
	const struct tarball_source *source = copy->source;
	const uint64_t start = (uint64_t)libarchive.filter_bytes(copy->reader, 0), end = start + size;

	if (!writer->in_large_file || !copy->has_plain_pieces || !source->find_piece)
		return false;
	for (uint64_t at = start; at < end; at += TARBALL_PIECE_MAX)
		if (!source->find_piece(source->context, at, MIN(end - at, TARBALL_PIECE_MAX)))
			return false;
	for (uint64_t at = start; at < end && !writer->report->status; at += TARBALL_PIECE_MAX) {
		const size_t len = MIN(end - at, TARBALL_PIECE_MAX);
		const char *sha256 = source->find_piece(source->context, at, len);
		uint8_t digest[SHA256_DIGEST_SIZE];
		size_t digest_len = sizeof digest;
		struct base16_decode_ctx decoder;

		base16_decode_init(&decoder);
		base16_decode_update(&decoder, &digest_len, digest, 2 * sizeof digest, sha256);
		sha256_update(&writer->checksum.pieces, sizeof digest, digest);
		if (!writer->on_piece(writer->context, NULL, len, sha256))
			tarball_fail(writer->report, TARBALL_FAILED, "cannot store the archive");
	}
	writer->reused = size; /* libarchive fills the entry with zeros */
	return true;
}

static void
copy_entry(struct tarball_writer *writer, struct copy *copy, struct archive_entry *header)
{
	const struct tarball_source *source = copy->source;
	const char *path = libarchive.entry_pathname(header), *group = libarchive.entry_gname(header);
	char block[BLOCK_SIZE], *name = tarball_normalize(path ? path : "");
	const struct entry entry = {
		.name = name,
		.stat.st_mode = libarchive.entry_filetype(header) | libarchive.entry_perm(header),
		.stat.st_size = libarchive.entry_size(header),
		.stat.st_mtime = libarchive.entry_mtime(header),
		.link = libarchive.entry_symlink(header),
		.external = group && strcmp(group, EXTERNAL_GROUP) == 0,
	};
	/* Stored files have no size limit, but what a small archive expands to has. */
	const bool is_unlimited = copy->has_plain_pieces && (uint64_t)entry.stat.st_size <= source->len - copy->stored;

	copy->stored += is_unlimited ? (uint64_t)entry.stat.st_size : 0;
	/* The archive may be hostile, and each directory in a name takes memory. */
	for (const char *slash = name; (slash = strchr(slash, '/')); slash++)
		copy->total += COPIED_NAME_FACTOR * (uint64_t)(slash - name);
	copy->total += COPIED_NAME_FACTOR * (strlen(name) + sizeof(struct added_name));
	if (tarball_check_entry(header, name, writer->report) &&
	    tarball_count_entry(name, is_unlimited ? 0 : entry.stat.st_size, false, &copy->total, writer->report) &&
	    (!source->select || source->select(source->context, name, S_ISDIR(entry.stat.st_mode), entry.external)) &&
	    begin_entry(writer, &entry)) {
		const bool reused = reuse_pieces(writer, copy, (uint64_t)entry.stat.st_size);
		la_ssize_t len;

		/* The forged map of a sparse file can have more data than the header declares. */
		for (off_t left = reused ? 0 : entry.stat.st_size; left > 0 && !writer->report->status; left -= len) {
			if ((len = libarchive.read_data(copy->reader, block, (size_t)MIN(left, BLOCK_SIZE))) <= 0)
				break;
			write_data(writer, block, (size_t)len);
		}
		end_entry(writer, &entry);
	}
	free(name);
}

void
tarball_copy(struct tarball_writer *writer, const struct tarball_source *source)
{
	struct archive_entry *header;
	const void *start = source->data;

	if (writer->report->status)
		return;
	const size_t len = start ? source->len : source->read(source->context, 0, &start);
	const bool compressed = tarball_is_compressed(start, len);
	struct archive *reader = tarball_new_reader(compressed);
	struct copy copy = { .source = source, .reader = reader, .has_plain_pieces = !source->data && !compressed };
	int status = libarchive.read_open2(reader, &copy, NULL, on_read, copy.has_plain_pieces ? on_skip : NULL, NULL);
	while ((status == ARCHIVE_OK || status == ARCHIVE_WARN) && !writer->report->status) {
		status = libarchive.read_next_header(reader, &header);
		if (status == ARCHIVE_OK || status == ARCHIVE_WARN)
			copy_entry(writer, &copy, header);
	}
	/* libarchive also reports a regular end if the data stops where a header would begin. */
	if (status != ARCHIVE_EOF)
		tarball_fail(writer->report, TARBALL_INVALID, "invalid archive: %.300s", tarball_error_of(reader));
	else if (libarchive.filter_bytes(reader, 0) == libarchive.read_header_position(reader))
		tarball_fail(writer->report, TARBALL_INVALID,
		    "invalid archive: it is truncated (no end-of-archive marker)");
	libarchive.read_free(reader);
}

void
tarball_add_archive(struct tarball_writer *writer, const char *data, size_t len)
{
	assert(data);
	tarball_copy(writer, &(struct tarball_source){ .data = data, .len = len });
}

/* ---- local files ---- */

static void
write_contents(struct tarball_writer *writer, int fd, const char *path, const struct stat *before)
{
	char block[BLOCK_SIZE];
	off_t left = before->st_size;
	struct stat after;
	ssize_t len = 0;

	while (left >= 0 && !writer->report->status && (len = read(fd, block, sizeof block)) > 0) {
		write_data(writer, block, (size_t)len);
		left -= len;
	}
	if (len < 0 || fstat(fd, &after) != 0)
		tarball_fail(writer->report, TARBALL_INVALID, "cannot read %.300s: %m", path);
	else if (left != 0 || after.st_mtime != before->st_mtime || after.st_mtim.tv_nsec != before->st_mtim.tv_nsec)
		tarball_fail(writer->report, TARBALL_INVALID,
		    "%.300s changed while it was being read; wait until it is complete", path);
}

static bool
is_script(int fd)
{
	char start[2];

	return pread(fd, start, sizeof start, 0) == sizeof start && memcmp(start, "#!", sizeof start) == 0;
}

/* Returns -1 after reporting an error. It uses errno, so it must not be inlined. */
static __attribute__((noinline)) int
open_local(struct tarball_writer *writer, const char *path, int flags)
{
	const int fd = confine_open(writer->within, path, flags);

	if (fd < 0 && errno == EXDEV)
		tarball_fail(writer->report, TARBALL_INVALID,
		    "%.300s leads " CONFINE_OUTSIDE "; to follow this link, add --trust-file", path);
	else if (fd < 0)
		tarball_fail(writer->report, TARBALL_INVALID, "cannot read %.300s: %m", path);
	return fd;
}

static void
add_file(struct tarball_writer *writer, struct entry entry, const char *path, bool is_program)
{
	const int fd = open_local(writer, path, O_RDONLY | O_NONBLOCK);

	if (fd < 0)
		return;
	if (fstat(fd, &entry.stat) != 0 || !S_ISREG(entry.stat.st_mode))
		tarball_fail(writer->report, TARBALL_INVALID, "%.300s is not a regular file", path);
	if (is_program) {
		entry.stat.st_mode = PROGRAM_MODE;
		entry.stat.st_ino = 0;
	} else if (writer->to_send && is_script(fd)) {
		/* A sent script needs no execute permission, just as one that is named as the command. */
		entry.stat.st_mode |= S_IXUSR;
	}
	if (begin_entry(writer, &entry)) {
		write_contents(writer, fd, path, &entry.stat);
		end_entry(writer, &entry);
	}
	close(fd);
}

void
tarball_add_program_file(struct tarball_writer *writer, const char *name, const char *path)
{
	add_file(writer, (struct entry){ .name = name, .external = true }, path, true);
}

void
tarball_set_directory(struct tarball_writer *writer, const char *directory)
{
	writer->directory = directory;
}

static char *
join_directory(const struct tarball_writer *writer, const char *path)
{
	return writer->directory && path[0] != '/' ? xasprintf("%s/%s", writer->directory, path) : xstrdup(path);
}

void
tarball_declare(struct tarball_writer *writer, const char *path)
{
	char *name = tarball_name_of(path), *local = join_directory(writer, path);

	json_object_set_new_nocheck(writer->roots, name, json_string_nocheck(local));
	free(local);
	for (const char *slash = name; (slash = strchr(slash, '/')); slash++)
		json_object_setn_new_nocheck(writer->parents, name, (size_t)(slash - name), json_true());
	free(name);
}

/* Returns the new local path of the file that has this name in the archive, or NULL if no declared path covers it. */
static char *
find_declared(const struct tarball_writer *writer, const char *name)
{
	for (size_t len = strlen(name);;) {
		const char *root = json_string_value(json_object_getn(writer->roots, name, len));
		const char *slash = memrchr(name, '/', len);

		if (root)
			return xasprintf("%s%s%s", root, len ? "" : "/", name + len);
		if (len == 0)
			return NULL;
		len = slash ? (size_t)(slash - name) : 0;
	}
}

/* Returns whether two paths lead to the same file, or both to none. */
static bool
is_same_file(const char *path, const char *other_path)
{
	struct stat one, other;

	if (stat(path, &one) != 0)
		return lstat(other_path, &other) != 0;
	return stat(other_path, &other) == 0 && one.st_dev == other.st_dev && one.st_ino == other.st_ino;
}

/* Returns whether a symbolic link is safe, and will mean the same after unpacking as it does here. */
static bool
can_keep_link(const struct tarball_writer *writer, const char *path, const struct entry *entry)
{
	size_t base_len;
	char *target = tarball_resolve_link(entry->name, entry->link, &base_len);
	char *source = target ? find_declared(writer, target) : NULL;
	const bool keep = source && is_same_file(path, source) && !json_object_get(writer->parents, entry->name) &&
	    !(writer->confined && tarball_path_is_hidden(target));

	free(source);
	free(target);
	return keep;
}

/* Adds a symbolic link as such. Returns false if the path is none, or if it must be followed. */
static bool
add_link(struct tarball_writer *writer, struct entry entry, const char *path)
{
	char text[PATH_MAX] = "";

	entry.link = text;
	if (readlink(path, text, sizeof text - 1) < 0 || lstat(path, &entry.stat) != 0 ||
	    !can_keep_link(writer, path, &entry))
		return false;
	entry.stat.st_ino = 0; /* "link" and "link/" are not different files */
	if (begin_entry(writer, &entry))
		end_entry(writer, &entry);
	return true;
}

static void
add_found(struct tarball_writer *writer, const FTSENT *found, struct entry entry)
{
	const char *path = found->fts_path;
	int fd;

	switch (found->fts_info) {
	case FTS_F:
		add_file(writer, entry, path, false);
		break;
	case FTS_D:
		if ((fd = open_local(writer, path, O_PATH)) < 0)
			break;
		close(fd);
		/* The mode and time of "." are never unpacked, and would only make equal archives differ. */
		entry.stat = entry.name[0] ? *found->fts_statp : (struct stat){ .st_mode = S_IFDIR | 0755 };
		if ((entry.name[0] || writer->to_send) && begin_entry(writer, &entry))
			end_entry(writer, &entry);
		break;
	case FTS_DP:
		break;
	case FTS_DC:
	case FTS_SLNONE:
		tarball_fail(writer->report, TARBALL_INVALID, "%.300s is a broken or circular symbolic link", path);
		break;
	case FTS_DEFAULT:
		tarball_fail(writer->report, TARBALL_INVALID, "%.300s is neither a regular file nor a directory", path);
		break;
	default:
		tarball_fail(writer->report, TARBALL_INVALID, "cannot read %.300s: %s", path,
		    strerror(found->fts_errno));
	}
}

/* Takes back the entry that has caused the report's error, and continues from the report as it was before it. */
static void
leave_out_entry(struct tarball_writer *writer, struct tarball_report before)
{
	libarchive.write_finish_entry(writer->archive);
	if (before.left_out++ == 0)
		memcpy(before.message, writer->report->message, sizeof before.message);
	*writer->report = before;
	if (ftruncate(writer->fd, (off_t)before.bytes) != 0 || lseek(writer->fd, 0, SEEK_END) < 0)
		tarball_fail(writer->report, TARBALL_FAILED, "cannot write the archive: %m");
}

static int
compare_names(const FTSENT **a, const FTSENT **b)
{
	return strcmp((*a)->fts_name, (*b)->fts_name);
}

/* Returns NULL at the end or after an error. It uses errno, so it must not be inlined. */
static __attribute__((noinline)) FTSENT *
find_next(struct tarball_writer *writer, FTS *walk, const char *path)
{
	FTSENT *found = fts_read(walk);

	if (!found && errno != 0)
		tarball_fail(writer->report, TARBALL_INVALID, "cannot read %.300s: %m", path);
	return found;
}

static void
add_tree(struct tarball_writer *writer, const char *path, bool confined)
{
	/* The C library may leak a traversal that is closed before its first entry has been read. */
	if (writer->report->status)
		return;
	char *local = join_directory(writer, path);
	const size_t prefix_len = strlen(local) - strlen(path);
	FTS *walk = fts_open((char *[]){ local, NULL }, FTS_LOGICAL, compare_names);
	FTSENT *found;

	free(local);
	if (!walk) {
		tarball_fail(writer->report, TARBALL_INVALID, "cannot read '%.300s': %m", path);
		return;
	}
	tarball_declare(writer, path);
	writer->confined |= confined;
	char *top = tarball_name_of(path);
	while (!writer->report->status && (found = find_next(writer, walk, path))) {
		char *joined = xasprintf("%s/%s", top, found->fts_path + prefix_len + strlen(path)),
		     *name = tarball_normalize(joined);
		const struct entry entry = { .name = name, .external = top[0] && !tarball_path_is_below(path) };
		const struct tarball_report before = *writer->report;
		const uint64_t total = writer->total;
		const char *problem =
		    confined ? tarball_check_confined(writer->directory, found->fts_path + prefix_len) : NULL;

		if (problem && tarball_path_is_hidden(name)) {
			snprintf(writer->report->hidden, sizeof writer->report->hidden, "%s", name);
			fts_set(walk, found, FTS_SKIP);
		} else if (problem) {
			tarball_fail(writer->report, TARBALL_INVALID, "a script cannot send %.300s: %s", name, problem);
		} else if (add_link(writer, entry, found->fts_path)) {
			fts_set(walk, found, FTS_SKIP);
		} else {
			add_found(writer, found, entry);
		}
		if (!writer->to_send && writer->report->status && writer->report->status != TARBALL_FAILED) {
			leave_out_entry(writer, before);
			writer->total = total;
		}
		free(name);
		free(joined);
	}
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
		if (libarchive.write_close(writer->archive) != ARCHIVE_OK)
			tarball_fail(report, TARBALL_FAILED, "cannot complete the archive: %s",
			    tarball_error_of(writer->archive));
		libarchive.write_free(writer->archive);
	}
	HASH_ITER (hh, writer->names, added, next) {
		HASH_DEL(writer->names, added);
		free(added->name);
		free(added);
	}
	tarball_format_digest(writer->digest, report->digest);
	json_decref(writer->roots);
	json_decref(writer->parents);
	json_decref(writer->directories);
	free(writer->piece);
	free(writer);
	return report->status == TARBALL_OK;
}
