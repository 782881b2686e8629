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

struct secrets;

/* A zeroed struct has no file. */
struct progress {
	const char *name;              /* of the file; borrowed */
	char *text;                    /* what it said last: UTF-8, at most MESSAGE_BYTES; NULL = nothing */
	const struct secrets *secrets; /* masked in text; set by the caller, may be NULL */
	int fd;                        /* 0 = not open */
	bool again;                    /* it may have been written to while it was read */
	off_t size;
	struct timespec changed;
};

/* Prepares the file as scratch_prepare_file() does, and opens it. name must stay valid until progress_end(). */
bool progress_begin(struct progress *progress, int scratch_fd, const char *name, uid_t uid);
/* Looks whether the file has changed; true when text has. Never waits, reads little more than MESSAGE_BYTES. */
bool progress_poll(struct progress *progress);
/* Reads the file a last time, and removes it unless it is empty. */
void progress_end(struct progress *progress, int scratch_fd);
void progress_free(struct progress *progress);
