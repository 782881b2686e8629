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

struct owner;

/* The file is "<run>.message" in the task's folder of logs. Zero = there is none. */
struct progress {
	char *text; /* what it said last: UTF-8, at most MESSAGE_BYTES; NULL = nothing */
	int fd;     /* 0 = not open */
	bool again; /* it may have been written to while it was read */
	off_t size;
	struct timespec changed;
};

/*
 * Makes the file, for the user uid, in the task's folder below logs_fd, which is logs_path and is made if it is
 * missing, for owner (see io/directory.h). Returns its path in arena; where none can be made, that of a file that takes
 * everything and keeps nothing.
 */
const char *progress_begin(struct progress *progress, struct arena *arena, int logs_fd, const char *logs_path,
    const char *id, uint32_t run, uid_t uid, const struct owner *owner);
/* Looks whether the file has changed; true when text has. Never waits, reads little more than MESSAGE_BYTES. */
bool progress_poll(struct progress *progress);
/* The last look; removes the file, and the folder if nothing else is in it. */
void progress_end(struct progress *progress, int logs_fd, const char *id, uint32_t run);
void progress_free(struct progress *progress);
