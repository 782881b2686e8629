/* SPDX-License-Identifier: Apache-2.0 */
/*
 * progress.h: reads the progress message that a running task writes to the file $ZKQ_MESSAGE_FILE.
 *
 * The file is opened before the task starts, and is then accessed only through that descriptor. Its path is never
 * opened again, because the task could replace the file with a link to one that only the runner may read.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>
#include <time.h>

struct secrets;

/* A zeroed struct has no file. */
struct progress {
	const char *name;              /* the file's name; borrowed */
	char *text;                    /* the last message: UTF-8, at most MESSAGE_BYTES; NULL = none */
	const struct secrets *secrets; /* values to hide in text; set by the caller, may be NULL */
	int fd;                        /* 0 = not open */
	bool again;                    /* read the file once more, because a write may have raced with the last read */
	off_t size;
	struct timespec changed;
};

/*
 * Creates or reuses the file name in the scratch directory, as scratch_prepare_file() does, and opens it. name must
 * stay valid until progress_end(). Returns false on failure.
 */
bool progress_begin(struct progress *progress, int scratch_fd, const char *name, uid_t uid);
/* Rereads the file if it has changed, and returns whether text has changed. Reads little more than MESSAGE_BYTES. */
bool progress_poll(struct progress *progress);
/* Reads the file a last time, and removes it unless it is empty. */
void progress_end(struct progress *progress, int scratch_fd);
void progress_free(struct progress *progress);
