/* SPDX-License-Identifier: Apache-2.0 */
/*
 * left_directories.h: keeps the scratch directories in which tasks have left files (left_check.h), and limits them.
 *
 * They are in "scratch/left", which tasks cannot list, under random names. An empty file beside each has what a later
 * runner needs to know in its name and modification time, so that the runner never examines what a task controls.
 *
 * A directory stays as long as the output of its queue. Together, they take at most a tenth of the bytes and inodes of
 * the file system, and they go while less than a fifth is free: first the oldest of the group that has the most.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct event_base;
struct scratch_directory;

#define LEFT_DIRECTORY "left" /* in "scratch" */
#define LEFT_NAME_LEN 16

/* The request to keep a scratch directory, and its result. */
struct left_directory {
	uint64_t group; /* a hash of the task's schedule or job */
	uint64_t bytes, inodes;
	/* Set by left_directories_keep(): */
	char name[LEFT_NAME_LEN + 1]; /* in LEFT_DIRECTORY; "" = it was not kept */
	int64_t keep_s;
};

struct left_directories_conf {
	int scratch_fd, logs_fd;
	uint64_t min_free_bytes; /* directories also go while less than this is free */
	/* Called in the loop with a list for scratch_release(), which may be NULL. */
	void (*on_discarded)(void *context, struct scratch_directory *list);
	void *context;
};

/*
 * Finds the directories of earlier runners, which blocks on the disk, and starts a thread. Call it once, before any
 * task starts. Returns false with errno if there is no thread.
 */
bool left_directories_begin(struct event_base *base, const struct left_directories_conf *conf);
/*
 * Moves a scratch directory as directory->left requests, if there is room. Otherwise, and before
 * left_directories_begin(), nothing changes. Blocks on the disk, and may run in any thread.
 */
void left_directories_keep(struct scratch_directory *directory);
/* Applies the limits in the background. Call it in the loop, after a directory was kept and every few seconds. */
void left_directories_trim(void);
