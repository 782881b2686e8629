/* SPDX-License-Identifier: Apache-2.0 */
/*
 * transfer.h: a child process that unpacks the files sent with a task, packs the files that it returns and reads the
 * end of its output files, or empties its scratch directory.
 *
 * The child runs with the task's user, cgroup and limits, and gets no access key, token or secret. So the runner never
 * parses an archive or reads a path that a task controls, and a hung file system blocks only the child. The functions
 * and the callback run in the runner's loop.
 */
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <sys/types.h>

#include "base/manifest.h"
#include "codec/input.h"
#include "core/limits.h"

#define HELPER_TRANSFER "--transfer"
#define TRANSFER_STALL_S 300 /* unpacking may pause this long, for example while a slow disk catches up */

struct confinement;
struct event_base;
struct transfer;

enum object_kind {
	OBJECT_ARCHIVE = INPUT_ARCHIVE,
	OBJECT_STDIN = INPUT_STDIN,
	OBJECT_FILE = INPUT_FILE,
	OBJECT_RECEIVED, /* a tree that another task has returned; these come last */
};

/* In the stream from the stager (feed.h): the header of size bytes. For a tree, its contents follow those. */
struct transfer_object {
	enum object_kind kind;
	uint64_t size;
	char name[NAME_MAX + 1];
};

struct transfer_report {
	struct manifest_report files;
	uint64_t bytes;               /* files_bytes of the result */
	char sha256[SHA256_HEX_SIZE]; /* with bytes: files_sha256 */
	uint8_t in_store;             /* not 0 if the store has taken all returned files */
	char warning[256];            /* about the returned files, or "" */
	char tail[TAIL_OTHER_BYTES];  /* the end of the concatenated output files, not masked */
	size_t tail_len;
	bool out_of_memory; /* the child has exceeded the task's memory limit */
};

/*
 * Receives the result of a transfer, which must not be used afterwards. MANIFEST_OK together with a message means that
 * a pattern matched no file or that files were left out, and that the other files were returned.
 */
typedef void transfer_callback(void *context, const struct transfer_report *report);

enum transfer_kind {
	TRANSFER_UNPACK,  /* unpack the archive and the stream into the directory */
	TRANSFER_COLLECT, /* pack the files that match patterns, and read the end of output_files */
	TRANSFER_REMOVE,  /* remove the contents of the directory; the report has no meaning */
};

/* All members but the callback are used only during transfer_start(). */
struct transfer_conf {
	enum transfer_kind kind;
	const char *directory;
	const char *id;                  /* of the task */
	const char *const *patterns;     /* glob patterns of the files to pack, NULL-terminated; may be NULL */
	const char *const *send_each;    /* selects the files of the member in the archive; may be NULL */
	const char *const *output_files; /* two paths, each of which may be NULL; NULL = none */
	int archive_fd; /* the archive to read or the file of pieces, or -1; the caller keeps ownership */
	int feed_fd;    /* likewise, the socket to the stager; 0 = none */
	int given_fd;   /* likewise, the list of the unpacked files (changes.h), or -1 */
	int stdin_fd;   /* likewise, the file for its OBJECT_STDIN; <= 0 = none */
	const struct confinement *confinement; /* the task must have no process in its cgroup */
	mode_t umask;
	transfer_callback *on_done;
	void *context;
};

/*
 * Starts the child. on_done is called later from the loop: when the child and its cgroup are gone, after a timeout, or
 * if the child cannot be started. Never returns NULL.
 */
struct transfer *transfer_start(struct event_base *base, const struct transfer_conf *conf);
/* Moves the timeout to TRANSFER_STALL_S from now. */
void transfer_extend(struct transfer *transfer);
/* Kills the child; on_done is not called. transfer may be NULL, and must not be used again. */
void transfer_abort(struct transfer *transfer);
/* Returns whether pid is the child of a transfer. */
bool transfer_has_child(pid_t pid);
/* Call this when a child of the runner has been reaped. It ignores other children. */
void transfer_reaped(pid_t pid, int status);

/*
 * The main function of the child. The arguments after HELPER_TRANSFER are "unpack" with the paths of send_each,
 * "remove" with a directory, or "collect" with the two output files ("" = none), the task's id and the patterns.
 */
_Noreturn void transfer_run(char **arguments);
