/* SPDX-License-Identifier: Apache-2.0 */
/*
 * transfer.h: a child process that unpacks the files sent with a task, or packs the files that it returns.
 *
 * The child runs as the task's user. So the runner never parses an archive or reads a path that a task controls, and a
 * hung file system blocks only the child. The functions and the callback run in the runner's loop.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "base/tarball.h"

#define HELPER_TRANSFER "--transfer"

struct identity;
struct transfer;

struct transfer_conf {
	const char *directory;           /* the directory to unpack into or to pack from */
	const char *const *patterns;     /* glob patterns of the files to pack, NULL-terminated; NULL = unpack */
	int archive_fd;                  /* the archive to write or read; the caller keeps ownership */
	const struct identity *identity; /* the user that the child runs as; NULL = the runner's user */
	mode_t umask;
	/*
	 * Called when the child has exited; the transfer is freed afterwards. TARBALL_OK together with a message means
	 * that a pattern matched no file or that files were left out, and that the archive holds the other files.
	 */
	void (*on_done)(void *context, const struct tarball_report *report);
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

/* The main function of the child. patterns are its arguments after HELPER_TRANSFER. */
_Noreturn void transfer_run(char **patterns);
