/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tarball.h: the tar archives that carry files to and from tasks. They contain only regular files and directories.
 *
 * The functions block, and load libarchive when they are first used. Only one thread of a process may use them.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define TARBALL_MESSAGE_SIZE 512
#define TARBALL_SENT_MAX (64 * 1024) /* compressed size of sent files; every ZooKeeper server holds them in memory */
#define TARBALL_UNPACKED_MAX (UINT64_C(64) << 20) /* unpacked size of sent files, near gzip's maximum ratio */
#define TARBALL_RETURNED_MAX (UINT64_C(1) << 30)  /* size of returned files: a fifth of a worker's output quota */

enum tarball_status {
	TARBALL_OK,
	TARBALL_INVALID,   /* an invalid archive, or a file that cannot be packed or must not be replaced */
	TARBALL_EXISTS,    /* a file exists with other contents, and the target has TARBALL_REFUSE */
	TARBALL_TOO_LARGE, /* a limit is exceeded */
	TARBALL_FAILED,    /* writing failed, or libarchive is missing */
};

/* The first error of an operation. Initialize it with zeros. */
struct tarball_report {
	enum tarball_status status;
	char message[TARBALL_MESSAGE_SIZE]; /* may contain file names, which can be any bytes */
	uint64_t bytes;                     /* size of the archive that was written */
	uint32_t crc32;
	uint32_t left_out; /* number of files that were skipped; with TARBALL_OK, message is about the first */
	char hidden[TARBALL_MESSAGE_SIZE / 2]; /* no error: the name of a hidden file that was left out, or "" */
};

struct tarball_writer;

/*
 * Starts to write an archive to fd. An archive that is to be sent is compressed and has the limits of sent files;
 * otherwise TARBALL_RETURNED_MAX applies. The same files always give the same bytes. report must stay valid until
 * tarball_finish(). After an error, the functions below do nothing.
 */
struct tarball_writer *tarball_create(int fd, bool to_send, struct tarball_report *report);
/*
 * Adds a file, or a directory with its contents, under tarball_name_of(path). Symbolic links are followed. Unless the
 * archive is to be sent, an entry that cannot be packed is no error, but is counted in the report's left_out.
 */
void tarball_add(struct tarball_writer *writer, const char *path);
/* Like tarball_add(), but leaves out hidden files, and fails at any other that tarball_check_confined() refuses. */
void tarball_add_confined(struct tarball_writer *writer, const char *path);
/* Adds an executable file from memory. It takes the place of a file with that name that is added later. */
void tarball_add_program(struct tarball_writer *writer, const char *name, const char *data, size_t len);
/* Completes the archive and frees the writer. Returns whether the report has no error. */
bool tarball_finish(struct tarball_writer *writer);

/*
 * Returns the name that a path has in an archive, which the caller frees. A path below the current directory keeps its
 * directories; any other is reduced to its last component. The name of the current directory is "".
 */
char *tarball_name_of(const char *path);
/* Returns whether a path is relative and has no component "..". */
bool tarball_path_is_below(const char *path);
/* Returns whether a path has a component other than "." that begins with a dot. This includes "..". */
bool tarball_path_is_hidden(const char *path);
/*
 * Returns NULL if a file exists below the current directory and is not hidden, both by its path and after symbolic
 * links are resolved. Otherwise returns a static description of the problem.
 */
const char *tarball_check_confined(const char *path);

/* What happens to an existing file that has other contents. */
enum tarball_existing {
	TARBALL_REPLACE,
	TARBALL_REFUSE, /* nothing is unpacked */
	TARBALL_KEEP,   /* the file is counted in the report's left_out, and the others are unpacked */
};

struct tarball_target {
	int directory_fd; /* -1 = only validate the archive and list its files */
	bool sent;        /* the archive is compressed and has the limits of sent files */
	enum tarball_existing existing;
	const char *const *patterns; /* NULL-terminated; each name must match one or be below a match. NULL = any */
	int confined_count;          /* a hidden file is left out unless it matches a pattern after this many */
	bool follow_links; /* follow a link to a directory that such a later pattern names without wildcards */
	/*
	 * Descriptor of the archive of files that were sent with the task, or NULL. A returned file that is identical
	 * to its sent version never replaces an existing file.
	 */
	const int *original_fd;
	void (*on_file)(void *context, const char *name); /* called for each regular file when it is in place */
	void *context;
};

/*
 * Unpacks the archive in the seekable file fd. Nothing is written unless the whole archive is valid. No symbolic link
 * is replaced, or followed without follow_links, and each file appears complete or not at all. A returned file that
 * cannot be written is an error, but the others are written. Returns whether the report has no error.
 */
bool tarball_unpack(int fd, const struct tarball_target *target, struct tarball_report *report);
