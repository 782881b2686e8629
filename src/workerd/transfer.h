/* SPDX-License-Identifier: Apache-2.0 */
/*
 * transfer.h: a child process that unpacks the files sent with a task, or packs the files that it returns and
 * reads the end of its output files.
 *
 * The child runs as the task's user. So the runner never parses an archive or reads a path that a task controls, and a
 * hung file system blocks only the child. The functions and the callback run in the runner's loop.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "base/tarball.h"
#include "core/limits.h"

#define HELPER_TRANSFER "--transfer"

struct identity;
struct transfer;

struct transfer_report {
	struct tarball_report archive;
	char tail[TAIL_OTHER_BYTES]; /* the end of the concatenated output files, not masked */
	size_t tail_len;
};

struct transfer_conf {
	const char *directory;           /* the directory to unpack into or to pack from */
	bool collects;                   /* use patterns and output_files instead of unpacking */
	const char *const *patterns;     /* glob patterns of the files to pack, NULL-terminated; may be NULL */
	const char *const *output_files; /* two paths, each of which may be NULL; NULL = none */
	int archive_fd;                  /* the archive to write or read; the caller keeps ownership */
	const struct identity *identity; /* the user that the child runs as; NULL = the runner's user */
	mode_t umask;
	/*
	 * Called when the child has exited; the transfer is freed afterwards. TARBALL_OK together with a message means
	 * that a pattern matched no file or that files were left out, and that the archive holds the other files.
	 */
	void (*on_done)(void *context, const struct transfer_report *report);
	void *context;
};

/* Starts the child. Returns NULL with errno on failure. */
struct transfer *transfer_start(const struct transfer_conf *conf);
/* Kills the child; on_done is not called. transfer may be NULL, and must not be used again. */
void transfer_abort(struct transfer *transfer);
/* Returns whether pid is the child of a transfer. */
bool transfer_has_child(pid_t pid);
/* Call this when a child of the runner has been reaped. It ignores other children. */
void transfer_reaped(pid_t pid, int status);

/*
 * The main function of the child. It has no arguments after HELPER_TRANSFER to unpack; otherwise the two output files
 * ("" = none) and the patterns.
 */
_Noreturn void transfer_run(char **arguments);
