/* SPDX-License-Identifier: Apache-2.0 */
/*
 * directories.h: maintains the worker's state and work directories. It recreates missing directories, reports unusable
 * ones, and removes old task output, except for what the store has yet to receive (attempt/uploads.h). Disk operations
 * run in threads, because a mount can hang.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define DIRECTORY_PROBLEM_SIZE 480 /* buffer size for an error message, which may contain two paths */

struct event_base;
struct directories;
struct owner;
struct scratch_directory;

struct directories_conf {
	const char *state_dir, *work_dir; /* borrowed; work_dir is "" if there is no work directory */
	uint64_t cache_bytes;             /* the limit for cache.h */
	uint64_t min_free_bytes;          /* minimum free space in state_dir for accepting tasks; 0 = no minimum */
	/*
	 * The owner to give work_dir if the worker runs as root and has to create it. NULL = tasks of several users
	 * share the directory. Borrowed.
	 */
	const struct owner *work_owner;
	void *context;
	/*
	 * Called after each check. problem is NULL, or describes why a directory is unusable, or that pending uploads
	 * leave too little space. The sizes are those of the file system of state_dir, or 0 if they are unknown.
	 */
	void (*seen)(void *context, const char *problem, uint64_t free_bytes, uint64_t total_bytes);
	void (*renewed)(void *context); /* the state directory was recreated, and its contents are lost */
	void (*removed)(void *context, uint64_t tasks, uint64_t bytes); /* old output has been removed */
	void (*stale)(void *context,
	    struct scratch_directory *removal); /* receives the result of scratch_remove_stale() */
	/* Called before old output is removed. It must call directories_keep() for the output of each running task. */
	void (*running)(void *context);
};

/*
 * Creates missing directories, opens them and locks state_dir. This blocks on the disk. The directories stay open until
 * the process exits. Returns NULL if one is unusable, and sets *problem to an error message that is valid until the
 * next call.
 */
struct directories *directories_open(const struct directories_conf *conf, const char **problem);
/*
 * Return the descriptors of state_dir and of its subdirectories "logs" and "scratch". When a directory is recreated,
 * its descriptor keeps the same number and refers to the new directory.
 */
int directories_state(const struct directories *dirs);
int directories_logs(const struct directories *dirs);
int directories_scratch(const struct directories *dirs);

/*
 * Starts the background checks; from now on the callbacks are called from the event loop. inc is the id of this run of
 * the runner (its incarnation), and is borrowed. Returns false if the threads cannot be created.
 */
bool directories_begin(struct directories *dirs, struct event_base *base, const char *inc);
/*
 * Starts a check of the directories, unless there was one in the last few seconds. Pass now = true after an error that
 * a directory may have caused: the check then starts immediately, and includes a test write to the state directory.
 */
void directories_check(struct directories *dirs, bool now);
/*
 * Protects the output of a running task from cleanup; name is its subdirectory of "logs". Call this only from the
 * running() callback.
 */
void directories_keep(struct directories *dirs, const char *name);
/* Sets how long the output of the tasks of a queue is kept. */
void directories_set_age(struct directories *dirs, const char *queue, int64_t age_ms);
