/* SPDX-License-Identifier: Apache-2.0 */
/*
 * log_cleanup.h: removes old task output from a directory that has one subdirectory per task. Output beyond a maximum
 * age is always removed. After that, the oldest output is removed until the size and free space targets are met.
 */
#pragma once

#include <stdint.h>

/*
 * The output of a task is pending while this subdirectory has an entry whose name is the task's id, a comma and more.
 * Pending output has no maximum age, and is removed only if removing all other output does not meet the targets.
 */
#define LOG_UPLOADS ".uploads"

struct log_cleanup {
	int fd;                           /* the directory to clean */
	int64_t age_max_s;                /* the default; see log_cleanup_set_age() */
	uint64_t bytes_max;               /* limit of the disk usage, with subdirectories but not returned files */
	uint64_t free_bytes, free_inodes; /* minimum amounts to free, as far as possible */
	const char **in_use;              /* names of subdirectories to keep */
	int in_use_count;
	uint64_t removed, removed_bytes; /* result: subdirectories and bytes removed by the last run */
	uint64_t removed_pending;        /* result: how many of those subdirectories were pending */
};

/* Performs one cleanup, which may block on the disk for a long time. Subdirectories written to meanwhile are kept. */
void log_cleanup_run(struct log_cleanup *logs);
/*
 * Records the maximum age for the tasks of one queue in the directory, so that it also applies after a restart.
 * 0 = the default. Errors are ignored. May block on the disk.
 */
void log_cleanup_set_age(int logs_fd, const char *queue, int64_t age_s);
/*
 * Removes the files of all attempts up to and including last from the directory of one task below logs_fd. Their names
 * begin with the attempt number and a dot. Errors are ignored. May block on the disk.
 */
void log_cleanup_attempts(int logs_fd, const char *id, uint32_t last);
