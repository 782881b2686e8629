/* SPDX-License-Identifier: Apache-2.0 */
/*
 * log_cleanup.h: removes old output from a directory with a folder per task: what has not been written to for a time,
 * and of the rest the oldest, as far as there is too much or too little room.
 */
#pragma once

#include <stdint.h>

struct log_cleanup {
	int fd; /* the directory */
	int64_t age_max_s;
	uint64_t bytes_max;               /* in all, folders included */
	uint64_t free_bytes, free_inodes; /* so much is to be removed at least, if there is as much */
	const char **in_use;              /* folders that stay; sorted by this: */
	int in_use_count;
	uint64_t removed, removed_bytes; /* what it has done */
};

/* One pass over all folders: it may take long. What is written to meanwhile stays. */
void log_cleanup_run(struct log_cleanup *logs);
/*
 * Removes the files of all attempts up to and including last from the directory of one task below logs_fd. Their names
 * begin with the attempt number and a dot. Errors are ignored. May block on the disk.
 */
void log_cleanup_attempts(int logs_fd, const char *id, uint32_t last);
