/* SPDX-License-Identifier: Apache-2.0 */
/*
 * spawn.h: starting a child with nothing of ours in it: no descriptors, signals or environment but what is named. The
 * child shares our memory until it is another program; what it needs is copied for it. For one thread of a process
 * only.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/* What the child was doing when it failed. */
enum spawn_stage {
	SPAWN_FORK,
	SPAWN_SETUP,
	SPAWN_NICE,
	SPAWN_CHDIR,
	SPAWN_OUTPUT,
	SPAWN_EXEC
};
#define SPAWN_STAGES (SPAWN_EXEC + 1)

const char *spawn_stage_word(enum spawn_stage stage);

#define SPAWN_INTERPRETER 64

/* Written by the child, in memory shared with it; valid once the child has ended. error 0 = the program was started. */
struct spawn_error {
	enum spawn_stage stage;
	int error;
	bool in_root_directory; /* cwd could not be entered, and may_lack_cwd applied */
	int stream;             /* of SPAWN_OUTPUT: the index in spawn.output_paths */
	bool there; /* of SPAWN_EXEC: the file is there; what is missing is something that it needs, or a right */
	/* ... that the file's first line names, with the carriage return of one from Windows */
	char interpreter[SPAWN_INTERPRETER];
};

#define SPAWN_PASS_MAX 3

/* Whose rights a child has. Any other than root's come without capabilities. */
struct identity {
	uid_t uid;
	gid_t gid;
	const gid_t *groups; /* beside gid */
	int group_count;
};

struct spawn {
	const char *const *argv;     /* ends with NULL; argv[0] without a slash is looked up in path */
	const char *const *environ;  /* ends with NULL */
	const char *program;         /* exec this file instead of argv[0]; may be NULL */
	const char *path;            /* "/usr/bin:/bin"; may be NULL when it is not needed */
	const char *cwd;             /* NULL = ours */
	bool make_cwd;               /* ... is made if it is not there */
	bool may_lack_cwd;           /* ... is / if it cannot be entered */
	int in, out, err;            /* become 0, 1, 2; in: -1 = /dev/null; out, err: -1 = ours */
	const char *output_paths[2]; /* files that replace out and err, opened by the child in cwd; may be NULL */
	int pass[SPAWN_PASS_MAX];    /* become 3, 4 ... up to the first 0 */
	int cgroup_fd;               /* group to be born in, or -1 */
	bool task;                   /* a foreign program: own session, no core files */
	mode_t umask;                /* of a task */
	uint64_t memory_max;         /* of a task: writable memory of each of its processes, in bytes; 0 = as ours */
	uint64_t mark;               /* ... what its processes are known by: process.h */
	int64_t start_by_ms;         /* of clock_boot_ms(): a child that is later fails with ETIME; 0 = any time */
	bool dies_with_us;           /* SIGKILL when this process ends */
	const struct identity *identity; /* NULL = as we are; else we are root, and see spawn_guards_memory() */
	int nice;                        /* niceness, if identity may have it; 0 = ours */
	bool no_new_privileges;          /* sudo(8) and other set-user-ID programs do not get it any */
};

/* Called once, early: notes the limits that children shall get back; 0 or -1. */
int spawn_init(void);
/* Returns the pid, or -1 with errno. On success *error is a new place for the child's message, given back with
 * spawn_forget() when the child has been waited for. */
pid_t spawn(const struct spawn *spawn, struct spawn_error **error);
void spawn_forget(struct spawn_error *error);
/* Whether a child with another identity keeps our memory, which it shares, from that user's other processes: not where
 * fs.suid_dumpable is 1. */
bool spawn_guards_memory(void);
/*
 * Why a child did not become its program, with the names of what was looked for: "./frame.sh: No such file in /srv on
 * node02", where being " on node02", or "". For an error that is not 0 and not forgotten yet; returns text.
 */
#define SPAWN_WHY 768
const char *spawn_error_text(const struct spawn_error *error, const char *where, char text[SPAWN_WHY]);
#define SPAWN_CARRIAGE_RETURN \
	"its lines end in a carriage return, as in files from Windows: remove it with sed -i 's/\\r$//'"
/* A descriptor to read data from, as the child's stdin: a file in memory, so nobody has to look after a writer and the
 * child may seek in it; /dev/null for no data. -1 with errno. */
int spawn_input(const char *data, size_t len);
