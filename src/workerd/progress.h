/* SPDX-License-Identifier: Apache-2.0 */
/*
 * progress.h: what a running task says of itself, in the file that ZKQ_MESSAGE_FILE names. It is made before the task,
 * and from then on known by its descriptor alone: what the task has put at its path is never opened, as that may be a
 * link to what only we can read.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>
#include <time.h>

#include "core/util/arena.h"

struct secrets;

/*
 * The file is "<id>:<run>.message" in the logs directory. It is not in the task's directory, because creating and
 * removing that would be a large part of the cost of a short task without output. A zeroed struct has no file.
 */
struct progress {
	const char *name;              /* of the file; in the arena of progress_begin() */
	char *text;                    /* what it said last: UTF-8, at most MESSAGE_BYTES; NULL = nothing */
	const struct secrets *secrets; /* masked in text; set by the caller, may be NULL */
	int fd;                        /* 0 = not open */
	bool again;                    /* it may have been written to while it was read */
	off_t size;
	struct timespec changed;
};

/*
 * Creates the file for the user uid in the directory logs_fd, whose path is logs_path. Returns the path of the file, or
 * /dev/null if it cannot be created. arena holds the path, and must stay valid until progress_end().
 */
const char *progress_begin(struct progress *progress, struct arena *arena, int logs_fd, const char *logs_path,
    const char *id, uint32_t run, uid_t uid);
/* Looks whether the file has changed; true when text has. Never waits, reads little more than MESSAGE_BYTES. */
bool progress_poll(struct progress *progress);
/* Reads the file a last time, and removes it. */
void progress_end(struct progress *progress, int logs_fd);
void progress_free(struct progress *progress);
