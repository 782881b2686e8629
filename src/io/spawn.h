/* SPDX-License-Identifier: Apache-2.0 */
/*
 * spawn.h: starts a child process that inherits only the descriptors and environment given to it, with default signal
 * handling. The child shares our memory until it calls execve(2), and works from a private copy of its parameters. Only
 * one thread of a process may use this module.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/* The step at which starting a child failed. */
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

/*
 * The outcome of starting a child, which writes it to shared memory. Valid once the child has exited. error is an errno
 * value, or 0 if the program was executed.
 */
struct spawn_error {
	enum spawn_stage stage;
	int error;
	bool in_root_directory; /* cwd could not be entered, so the child uses /; see spawn.may_lack_cwd */
	int stream;             /* SPAWN_OUTPUT: the index in spawn.output_paths */
	bool file_exists;       /* SPAWN_EXEC: the file exists, but lacks its interpreter, its loader or a permission */
	bool is_noexec;         /* SPAWN_EXEC: the file system of the file is mounted with noexec */
	/* SPAWN_EXEC: the unusable interpreter from the "#!" line, including any trailing carriage return */
	char interpreter[SPAWN_INTERPRETER];
};

#define SPAWN_PASS_MAX 4

/* The user and groups of a child. A child that is not root also loses all capabilities. */
struct identity {
	uid_t uid;
	gid_t gid;
	const gid_t *groups; /* supplementary groups */
	int group_count;
};

/* What happens to an output file that exists. */
enum spawn_existing {
	SPAWN_TRUNCATE,
	SPAWN_RENAME, /* a regular file becomes FILE.~N~, with the lowest unused N */
	SPAWN_APPEND,
};

struct spawn {
	const char *const *argv;     /* NULL-terminated; an argv[0] without a slash is searched in path */
	const char *const *environ;  /* NULL-terminated */
	const char *program;         /* file to execute instead of argv[0]; may be NULL */
	const char *path;            /* search path such as "/usr/bin:/bin"; NULL = no search */
	const char *cwd;             /* working directory; NULL = inherit */
	bool make_cwd;               /* create cwd if it does not exist */
	bool may_lack_cwd;           /* fall back to / if cwd cannot be entered */
	int in, out, err;            /* stdin, stdout, stderr; -1 = /dev/null for in, inherit for out and err */
	const char *output_paths[2]; /* files that replace out and err, opened by the child in cwd; may be NULL */
	enum spawn_existing existing_output;
	int pass[SPAWN_PASS_MAX]; /* become descriptors 3, 4, ...; a 0 ends the list */
	int cgroup_fd;            /* cgroup in which the child starts, or -1 */
	bool task;                /* the child is a task: own session, no core dumps */
	bool is_expendable;       /* try to make it the first choice of the OOM killer, which may need root */
	mode_t umask;             /* tasks only */
	uint64_t memory_max;      /* tasks only: RLIMIT_DATA of each process, in bytes; 0 = inherit */
	uint64_t mark;            /* tasks only: identifies its processes; see process_mark() */
	int64_t start_by_ms;      /* deadline on clock_boot_ms(), after which the start fails with ETIME; 0 = none */
	bool dies_with_parent;    /* the child gets SIGKILL when this process exits */
	/* The user and groups to run as; NULL = inherit. Switching requires root; see also spawn_guards_memory(). */
	const struct identity *identity;
	int nice;               /* nice value, set with the rights of identity; 0 = inherit */
	bool no_new_privileges; /* set no_new_privs, so that sudo(8) and other setuid programs gain nothing */
};

/*
 * Initializes the module; call it once at startup. Raises our open file limit to its maximum, and saves the original
 * limit for children. Returns 0, or -1 on failure.
 */
int spawn_init(void);
/*
 * Starts a child. Returns its pid, or -1 with errno. On success, *error points to the child's error slot, which the
 * caller releases with spawn_release() after reaping the child.
 */
pid_t spawn(const struct spawn *spawn, struct spawn_error **error);
void spawn_release(struct spawn_error *error);
/*
 * Returns true if a child that has switched user, but still shares our memory, is protected from inspection by that
 * user's other processes. This is not the case if fs.suid_dumpable is 1.
 */
bool spawn_guards_memory(void);
/*
 * spawn_error_text() formats why a child could not execute its program, as in "./frame.sh: No such file in /srv on
 * node02", and returns text. where is a suffix such as " on node02", or "". error must describe a failure and must not
 * have been released.
 */
#define SPAWN_ERROR_TEXT_SIZE 768
const char *spawn_error_text(const struct spawn_error *error, const char *where, char text[SPAWN_ERROR_TEXT_SIZE]);
#define SPAWN_CARRIAGE_RETURN \
	"its lines end in a carriage return, as in files from Windows: remove it with sed -i 's/\\r$//'"
/*
 * Returns a descriptor that supplies data as a child's stdin, or -1 with errno. It is an in-memory file, which needs no
 * writer and is seekable, or /dev/null if len is 0. The caller closes it.
 */
int spawn_input(const char *data, size_t len);
