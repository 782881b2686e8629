/* SPDX-License-Identifier: Apache-2.0 */
/*
 * directories.h: the worker's own directories: what is gone is made anew, what cannot be used is told, old output is
 * removed. Whatever may wait for a disk is done by threads, as a mount can hang.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct event_base;
struct directories;
struct owner;

struct directories_conf {
	const char *state_dir, *work_dir; /* kept by the caller; work_dir "" = there is none */
	uint64_t min_free_bytes;          /* with less space in state_dir the worker takes no tasks; 0 = any */
	/* The owner of a work_dir that root creates; NULL = tasks of several users share it. Kept by the caller. */
	const struct owner *work_owner;
	void *context;
	/* After each look: why they cannot be used, NULL = they can; and the space of state_dir, 0 = unknown. */
	void (*seen)(void *context, const char *fault, uint64_t free_bytes, uint64_t total_bytes);
	void (*renewed)(void *context); /* the state directory is another one now: what stood in it is gone */
	void (*removed)(void *context, uint64_t tasks, uint64_t bytes); /* old output */
	void (*running)(void *context); /* calls directories_keep() for the output of each running task */
};

/*
 * Makes the directories that are missing, opens them and takes the lock of state_dir; this waits for the disk. They
 * stay open as long as the process lives. Returns NULL when they cannot be used, and in *fault why, valid until the
 * next call.
 */
struct directories *directories_open(const struct directories_conf *conf, const char **fault);
/*
 * Descriptors of state_dir and of the directories "logs" and "scratch" in it. When a directory is made again, its
 * descriptor keeps its number and stands for the new one.
 */
int directories_state(const struct directories *folders);
int directories_logs(const struct directories *folders);
int directories_scratch(const struct directories *folders);

/*
 * From now on seen() and the others are called, in the loop. inc is the incarnation of the runner, and is borrowed.
 * False when the system refuses.
 */
bool directories_begin(struct directories *folders, struct event_base *base, const char *inc);
/*
 * Has a look at the directories begun, unless there was one in the last seconds. now: something has gone wrong there,
 * so look at once, and try to write to the state directory, too.
 */
void directories_check(struct directories *folders, bool now);
/* Output of that name is in use, and is not removed as old. To be called only from within running(). */
void directories_keep(struct directories *folders, const char *name);
