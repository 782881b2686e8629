/* SPDX-License-Identifier: Apache-2.0 */
/*
 * log_cleanup.h: removes old task output from a directory that has one subdirectory per task. Output beyond a maximum
 * age is always removed. After that, the oldest output is removed until the size and free space targets are met.
 */
#pragma once

#include <stdint.h>

struct log_cleanup {
	int fd;                           /* the directory to clean */
	int64_t age_max_s;                /* the default; see log_cleanup_set_age() */
	uint64_t bytes_max;               /* limit of the disk usage, with subdirectories but not returned files */
	uint64_t free_bytes, free_inodes; /* minimum amounts to free, as far as possible */
	const char **in_use;              /* names of subdirectories to keep; the cleanup sorts them */
	int in_use_count;
	/* Like in_use, but these are removed if removing all others does not meet the targets, whatever their age. */
	const char **last_resort;
	int last_resort_count;
	int64_t listed_ms;               /* log_cleanup_now_ms() when in_use was complete */
	uint64_t removed, removed_bytes; /* result: subdirectories and bytes removed by the last run */
	uint64_t removed_last_resort;    /* result: how many of those subdirectories were in last_resort */
};

/* Returns the time of the coarse clock that the kernel uses for files, in milliseconds. */
int64_t log_cleanup_now_ms(void);
/* Performs one cleanup, which may block on the disk for long. Subdirectories written to since listed_ms are kept. */
void log_cleanup_run(struct log_cleanup *logs);
/*
 * Records the maximum age for the tasks of one queue in the directory, so that it also applies after a restart.
 * 0 = the default. Errors are ignored. May block on the disk.
 */
void log_cleanup_set_age(int logs_fd, const char *queue, int64_t age_s);
/* Returns the recorded maximum age for a queue, or for the id of one of its tasks, or else default_s. May block. */
int64_t log_cleanup_get_age(int logs_fd, const char *id, int64_t default_s);
/*
 * Removes the files of all attempts up to and including last from the directory of one task below logs_fd. Their names
 * begin with the attempt number and a dot. Errors are ignored. May block on the disk.
 */
void log_cleanup_attempts(int logs_fd, const char *id, uint32_t last);
