/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tarball.h: the tar archives that carry files to and from tasks. They contain regular files, directories and safe
 * symbolic links, with their permission bits and their modification times in seconds. A link is safe if it is relative,
 * has ".." only at its start, and stays within the archive.
 *
 * A sent archive records which paths it stands for: a directory has an entry only if it was sent as a whole, and this
 * includes ".". Programs, and paths outside the current directory, are marked as external: they are not part of ".".
 *
 * The functions block, and load libarchive when they are first used. Only one thread of a process may unpack.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/members.h"

#define TARBALL_MESSAGE_SIZE 512
#define TARBALL_HEADER_SIZE 512
#define TARBALL_SENT_MAX (64 * 1024) /* compressed size of sent files; every ZooKeeper server holds them in memory */
#define TARBALL_UNPACKED_MAX (UINT64_C(64) << 20) /* unpacked size of sent files, near gzip's maximum ratio */
#define TARBALL_RETURNED_MAX (UINT64_C(1) << 30)  /* size of returned files: a fifth of a worker's output quota */
#define TARBALL_PIECE_MAX (8 << 20)               /* PIECE_MAX of codec/input.h */
#define TARBALL_DIGEST_SIZE 65                    /* a SHA-256 in hexadecimal, with its NUL */
/* The start of a digest that is derived from those of several archives, so that equal files may have another one. */
#define TARBALL_DIGEST_MERGED "00000000"

enum tarball_status {
	TARBALL_OK,
	TARBALL_INVALID,   /* an invalid archive, or a file that cannot be packed or must not be replaced */
	TARBALL_EXISTS,    /* a file exists, and the target has TARBALL_REFUSE or TARBALL_EXCLUSIVE */
	TARBALL_TOO_LARGE, /* a limit is exceeded */
	TARBALL_FAILED,    /* writing failed, or libarchive is missing */
};

/* The first error of an operation. Initialize it with zeros. */
struct tarball_report {
	enum tarball_status status;
	char message[TARBALL_MESSAGE_SIZE]; /* may contain file names, which can be any bytes */
	uint64_t bytes;                     /* size of the archive that was written */
	uint32_t left_out; /* number of files that were skipped; with TARBALL_OK, message is about the first */
	char hidden[TARBALL_MESSAGE_SIZE / 2]; /* no error: the name of a hidden file that was left out, or "" */
	/* No error: the name of a protected file that was left out although it is new or has changed, or "". */
	char refused[TARBALL_MESSAGE_SIZE / 2];
	/*
	 * Identifies the names, modes and contents of the files to be sent, but not their times or order. The first
	 * half covers only what git keeps: no directories, and of the mode only the owner's execute permission.
	 */
	char digest[TARBALL_DIGEST_SIZE];
};

struct tarball_writer;

/*
 * Starts to write an archive to fd. An archive that is to be sent is compressed and has the limits of sent files;
 * otherwise TARBALL_RETURNED_MAX applies. The same files always give the same bytes. report must stay valid until
 * tarball_finish(). After an error, the functions below do nothing.
 */
struct tarball_writer *tarball_create(int fd, bool to_send, struct tarball_report *report);
/*
 * Receives the next piece of an archive, and its SHA-256. data is NULL for a piece that tarball_copy() reuses. Returns
 * false to stop with TARBALL_FAILED.
 */
typedef bool tarball_piece_fn(void *context, const char *data, size_t len, const char *sha256);
/*
 * Starts a series of uncompressed archives of any size, which are to be sent and have no name in common. They are cut
 * into pieces of at most TARBALL_PIECE_MAX bytes, so that most pieces stay the same when some files change.
 */
struct tarball_writer *tarball_create_pieces(tarball_piece_fn *on_piece, void *context, struct tarball_report *report);
/* Completes one archive of such a series. The last one needs this, too. */
void tarball_end_pieces(struct tarball_writer *writer);
/* Makes a writer of files to be sent add each file's checksum to this borrowed object, for tarball_target.originals. */
void tarball_collect_checksums(struct tarball_writer *writer, json_t *checksums);
/* Makes it an error to add a local file outside these borrowed roots; see confine.h. */
void tarball_confine(struct tarball_writer *writer, const json_t *roots);
/* Makes this borrowed directory take the place of the current one for the following paths. NULL undoes that. */
void tarball_set_directory(struct tarball_writer *writer, const char *directory);
/* Announces a path that will be added. With several paths, call this for all of them first. */
void tarball_declare(struct tarball_writer *writer, const char *path);
/*
 * Adds a file, or a directory with its contents, under tarball_name_of(path). Safe symbolic links into the declared
 * paths are kept, and others are followed, but see tarball_confine(). Unless the archive is to be sent, an entry that
 * cannot be packed is no error, but is counted in the report's left_out.
 */
void tarball_add(struct tarball_writer *writer, const char *path);
/* Like tarball_add(), but leaves out hidden files, and fails at any other that tarball_check_confined() refuses. */
void tarball_add_confined(struct tarball_writer *writer, const char *path);
/* Adds an executable file from memory. It takes the place of a file with that name that is added later. */
void tarball_add_program(struct tarball_writer *writer, const char *name, const char *data, size_t len);
/* Like tarball_add_program(), with the contents and the time of a regular file. */
void tarball_add_program_file(struct tarball_writer *writer, const char *name, const char *path);

/* An existing archive, with or without gzip. */
struct tarball_source {
	const char *data; /* NULL = use read() and find_piece() */
	size_t len;
	/* Points *data to bytes at offset, valid until the next call. Returns their number; 0 = end or error. */
	size_t (*read)(void *context, uint64_t offset, const void **data);
	/* Returns the SHA-256 of the stored piece that has exactly this range, or NULL. May be NULL. */
	const char *(*find_piece)(void *context, uint64_t offset, size_t len);
	/* Returns whether to copy an entry. The name of "." is "". NULL = copy all. */
	bool (*select)(void *context, const char *name, bool is_directory, bool is_external);
	void *context;
};

/*
 * Adds the selected entries whose names have not been added yet. An unsafe entry or a truncated archive is an error.
 * A writer of pieces does not read a large file whose pieces it can reuse.
 */
void tarball_copy(struct tarball_writer *writer, const struct tarball_source *source);
/* Like tarball_copy(), for all entries of an archive in memory. */
void tarball_add_archive(struct tarball_writer *writer, const char *data, size_t len);
/* Completes the archive and frees the writer. Returns whether the report has no error. */
bool tarball_finish(struct tarball_writer *writer);

/*
 * Returns the name that a path has in an archive, which the caller frees. A path below the current directory keeps its
 * directories; any other is reduced to its last component. The name of the current directory is "".
 */
char *tarball_name_of(const char *path);
/* Returns whether data begins like a tar archive, or like gzip data. */
bool tarball_is_archive(const char *data, size_t len);
/* Returns whether a path is relative and has no component "..". */
bool tarball_path_is_below(const char *path);
/* Returns whether a path has a component other than "." that begins with a dot. This includes "..". */
bool tarball_path_is_hidden(const char *path);
/*
 * Returns NULL if a file is or would be below directory (NULL = the current one) and not hidden, both by its path and
 * after symbolic links are resolved. Otherwise returns a static description of the problem.
 */
const char *tarball_check_confined(const char *directory, const char *path);

/* What happens to an existing file that has other contents. */
enum tarball_existing {
	TARBALL_REPLACE,
	TARBALL_REFUSE,    /* nothing is unpacked */
	TARBALL_KEEP,      /* the file is counted in the report's left_out, and the others are unpacked */
	TARBALL_EXCLUSIVE, /* like TARBALL_REFUSE, even if the contents are the same */
};

struct tarball_target {
	int directory_fd; /* -1 = only validate the archive and list its files */
	bool sent;        /* the archive is compressed and has the limits of sent files */
	bool stored;      /* with sent: it is from the file store, so it may be larger, and need not be compressed */
	bool nested;      /* the directory is below the one that the user has named */
	/*
	 * Unless this is set, the files of confine_is_protected() are left out, and the archive must not expand far
	 * beyond its own size. If it is set, the patterns that are not confined count as named.
	 */
	bool trusted;
	enum tarball_existing existing;
	const char *const *patterns; /* NULL-terminated; each name must match one or be below a match. NULL = any */
	int confined_count;          /* a hidden file is left out unless it matches a pattern after this many */
	/*
	 * The NULL-terminated patterns that the user has given, or NULL. They permit hidden and protected files, and a
	 * link to a directory is followed if one of them names it without wildcards.
	 */
	const char *const *named;
	/*
	 * The checksums of the files that were sent with the task, or NULL. A returned file that is identical to its
	 * sent version never replaces an existing file.
	 */
	const json_t *originals;
	void (*on_file)(void *context, const char *name); /* called for each file or link when it is in place */
	void *context;
};

/*
 * Unpacks the archive in the seekable file fd. Nothing is written unless the whole archive is valid and fits into the
 * free space. Only named symbolic links are followed, and each file appears complete or not at all. A returned file
 * that cannot be written is an error, but the others are written. Returns whether the report has no error.
 */
bool tarball_unpack(int fd, const struct tarball_target *target, struct tarball_report *report);
/*
 * Like tarball_unpack(), in one pass over exactly the next size bytes of fd, which may be a socket. An error leaves the
 * earlier files in place; a short read gives TARBALL_FAILED. With target->sent, the archive counts as stored. The
 * target must be trusted, because the space that the files take is not checked.
 */
bool tarball_unpack_stream(int fd, uint64_t size, const struct tarball_target *target, struct tarball_report *report);
