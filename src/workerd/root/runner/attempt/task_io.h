/* SPDX-License-Identifier: Apache-2.0 */
/*
 * task_io.h: the pipes and files of one attempt: its output (io/capture.h), its message file (progress.h), its result
 * file and its scratch directory (scratch.h).
 *
 * Every operation on them can block without limit, on a frozen file system or on a pipe whose lock the task holds. So
 * each attempt has a thread that performs these operations, and the runner's loop never waits for it. Threads are
 * reused. The functions and the callback run in the loop.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "io/capture.h"

struct confinement;
struct event_base;
struct outcome;
struct scratch_directory;
struct secrets;
struct task_io;
struct upload_marker;
struct user;

/* Events, in the order in which they are delivered. */
enum task_io_event {
	TASK_IO_READY,    /* task_io_setup() is valid */
	TASK_IO_STDOUT,   /* the file for standard output exists now */
	TASK_IO_STDERR,   /* the file for standard error exists now */
	TASK_IO_MESSAGE,  /* task_io_message() has changed */
	TASK_IO_FINISHED, /* task_io_result() is valid during the callback; afterwards io must not be used */
	TASK_IO_EVENTS
};

struct task_io_conf {
	int logs_fd; /* descriptor of the output directory, or -1 */
	int scratch_fd;
	const char *scratch_path;              /* path of the scratch directory; never freed by the caller */
	const struct confinement *confinement; /* the task's; copied */
	/* The scratch directory to open, or NULL. task_io_open() takes ownership, even if it fails. */
	struct scratch_directory *directory;
	bool needs_cache;        /* create the stager's cache (cache.h) */
	bool shares_files;       /* create the directory of kept files (kept.h), even without reflinks */
	const char *queue;       /* copied */
	bool needs_stdin;        /* create a file for standard input */
	bool returns_files;      /* create the file for a copy of the files that the task returns */
	bool compares_files;     /* create a file for the list of the files that it is given */
	const char *id;          /* the task's id; copied */
	uint32_t run;            /* the attempt number */
	bool service;            /* the task is a service */
	uint32_t obsolete_run;   /* remove the output of the attempts up to this number; 0 = none */
	const struct user *user; /* the owner of the files and pipes; copied. NULL = the runner's user */
	/* The secrets to read and mask, or NULL. task_io_open() takes ownership, even if it fails. */
	struct secrets *secrets;
	void (*on_event)(void *context, enum task_io_event event);
	void *context;
};

struct task_io_setup {
	int error;                /* errno if the pipes could not be created; then the other members are not set */
	int fds[CAPTURE_STREAMS]; /* write ends of the stdout and stderr pipes; open until TASK_IO_FINISHED */
	const char *secret_error; /* why a secret could not be read, or NULL */
	const char *const *secret_variables;    /* "NAME=VALUE", ending with NULL; NULL without secrets */
	const char *message_file, *result_file; /* absolute paths */
	const char *directory;                  /* the path of the scratch directory, or NULL */
	const char *kept_directory;             /* likewise for kept.h */
	int archive_fd; /* for a copy of the files that the task returns, or -1; open until TASK_IO_FINISHED */
	int stdin_fd;   /* likewise, an empty file without a name for standard input */
};

/*
 * Starts to create the pipes and files in the attempt's thread; TASK_IO_READY follows. Returns NULL with errno if no
 * thread can be started.
 */
struct task_io *task_io_open(struct event_base *base, const struct task_io_conf *conf);
const struct task_io_setup *task_io_setup(const struct task_io *io);
/* Returns the last text of the message file, or NULL. It is valid until the loop runs again. */
const char *task_io_message(const struct task_io *io);
/* Between TASK_IO_READY and task_io_finish(): hides the task's secrets in a text that will be stored in ZooKeeper. */
void task_io_mask(const struct task_io *io, char *text);
/*
 * Between TASK_IO_READY and task_io_finish(): adds the end of the task's output files to the tail, after the captured
 * output if last is set and otherwise before it. len is at most TAIL_OTHER_BYTES, and only then may data be truncated.
 */
void task_io_add_tail(struct task_io *io, const char *data, size_t len, bool last);
/*
 * Before task_io_finish(): requests an upload marker (upload_marker.h), unless the task's result will hold everything.
 */
void task_io_plan_upload(struct task_io *io, const struct outcome *outcome);
/*
 * Call this when the task's processes are gone. Reads the remaining output and closes all files and pipes.
 * TASK_IO_FINISHED follows.
 */
void task_io_finish(struct task_io *io);
const struct capture_result *task_io_result(const struct task_io *io);
/*
 * Valid when task_io_result() is: sets *data to the contents of the result file, or to NULL if they contain part of a
 * secret and were stored next to the output. Returns their length, which exceeds RESULT_FILE_BYTES if the file is too
 * large, or -1 if it cannot be read or stored.
 */
ssize_t task_io_result_file(const struct task_io *io, const char **data);
/* Valid when task_io_result() is: returns the marker that was created, or NULL. */
const struct upload_marker *task_io_upload(const struct task_io *io);
/* As task_io_finish(), but there are no more callbacks, and io must not be used again. io may be NULL. */
void task_io_abandon(struct task_io *io);
