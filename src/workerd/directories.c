/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "io/timer.h"
#include "workerd/directories.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/trusted_path.h"
#include "core/limits.h"
#include "core/util/arena.h"
#include "core/util/array.h"
#include "io/clock.h"
#include "io/directory.h"
#include "io/log_cleanup.h"
#include "io/random.h"
#include "io/thread_call.h"
#include "workerd/scratch.h"

#define LOOK_PAUSE_MS 3000
#define AGAIN_MS 200 /* when something went wrong during a look */
#define LATE_MS 5000 /* a look that takes longer hangs, and so would tasks */
#define CLEAN_EVERY_MS (10 * 60 * 1000)
#define OLD_AGE_S (7 * 24 * 3600)
#define OLD_BYTES (5ULL * 1024 * 1024 * 1024)
/*
 * With less free space than this (on a small disk: than an eighth of it) old output is removed, until there is half as
 * much again.
 */
#define SPACE_BYTES (64ULL * 1024 * 1024)
#define SPACE_INODES 2000
#define WHY_SIZE 300
#define FAULT_SIZE (WHY_SIZE + 180)

struct directories {
	struct directories_conf conf;
	int state_fd, logs_fd, scratch_fd; /* numbers that stay */
	const char *inc;
	struct thread_call *looker, *cleaner;
	struct timer *timer; /* of a look that is late, or for the next one when something is wrong */
	bool looking, cleaning, again;
	int64_t looked_ms, cleaned_ms;
	/* The looker's, while it is away: */
	const char *_Atomic at; /* what it waits for */
	bool closely, renewed;
	bool writable; /* the work directory was: tasks may count on that */
	struct directory_space space;
	char fault[FAULT_SIZE];
	/* The cleaner's, while it is away: */
	struct log_cleanup old;
	struct arena names;
	const char **list;
	int list_room;
};

/* ---- a look, by a thread ---- */

/* Records why a directory cannot be used, and returns false. */
static bool
fail(struct directories *folders, const char *what, const char *path, const char *why)
{
	snprintf(folders->fault, sizeof folders->fault, "cannot use the %s directory %.120s: %.*s", what, path,
	    WHY_SIZE, why);
	return false;
}

static bool
fail_with_errno(struct directories *folders, const char *what, const char *path)
{
	return fail(folders, what, path, strerror(errno));
}

static bool
is_same_directory(int fd, int other_fd)
{
	struct stat stat, other;

	return other_fd >= 0 && fstat(fd, &stat) == 0 && fstat(other_fd, &other) == 0 && stat.st_dev == other.st_dev &&
	    stat.st_ino == other.st_ino;
}

/* Takes new_fd: from now on *fd stands for it. */
static void
replace_fd(int *fd, int new_fd)
{
	if (*fd < 0) {
		*fd = new_fd;
		return;
	}
	dup3(new_fd, *fd, O_CLOEXEC);
	close(new_fd);
}

static bool
lock_directory(struct directories *folders, int fd)
{
	int holder = 0, locked = directory_lock(fd, &holder);

	if (locked > 0)
		snprintf(folders->fault, sizeof folders->fault,
		    "another zkq-worker, pid %d, uses the state directory %.80s: use another "
		    "--name",
		    holder, folders->conf.state_dir);
	return locked == 0 || (locked < 0 && fail_with_errno(folders, "state", folders->conf.state_dir));
}

/*
 * Only a write shows that a quota is exhausted or that the file system has failed. Other users may control the
 * directory, so an existing file is never opened. Returns false with errno.
 */
static bool
try_write(int fd)
{
	static const char page[4096];
	char name[32] = ".zkq-probe-";
	int file = openat(fd, ".", O_WRONLY | O_TMPFILE | O_CLOEXEC, 0600);
	const bool named = file < 0 && (errno == EOPNOTSUPP || errno == EISDIR);

	if (named) {
		random_word(name + strlen(name), 12);
		file = openat(fd, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	}
	if (file < 0)
		return false;
	int error = write(file, page, sizeof page) < 0 ? errno : 0;
	if (close(file) != 0 && !error)
		error = errno;
	if (named)
		unlinkat(fd, name, 0);
	errno = error;
	return !error;
}

/* Tasks of other users pass through these directories to their own files, but cannot list the tasks. */
static bool
open_to_tasks(int state, int logs)
{
	struct stat stat;

	return fstat(state, &stat) == 0 && fchmod(state, (stat.st_mode & 07777) | 0711) == 0 && fchmod(logs, 0711) == 0;
}

static bool
is_empty(const char *path)
{
	DIR *directory = opendir(path);
	int entries = 0;

	if (!directory)
		return false;
	while (entries <= 2 && readdir(directory))
		entries++;
	closedir(directory);
	return entries <= 2; /* "." and ".." */
}

/* A new tmpfs has mode 1777. While it is empty, no user has prepared anything in it, and it can be closed. */
static void
close_empty_shared_directory(const char *path)
{
	struct stat old;

	if (stat(path, &old) == 0 && old.st_mode & S_ISVTX && is_empty(path) && chmod(path, 0711) == 0 &&
	    !is_empty(path))
		chmod(path, old.st_mode & 07777);
}

/* Root creates, removes and gives away files below these two directories, so no other user may control them. */
static bool
make_trusted_state_directory(struct directories *folders)
{
	const char *path = folders->conf.state_dir;
	char logs[PATH_MAX], why[WHY_SIZE];
	bool created;

	snprintf(logs, sizeof logs, "%s/logs", path);
	if (access(path, F_OK) == 0 && trusted_path_check(logs, why, sizeof why) == TRUST_MISSING)
		close_empty_shared_directory(path);
	if (!trusted_path_make(path, &created, why, sizeof why) ||
	    trusted_path_check(logs, why, sizeof why) == TRUST_REFUSED)
		return fail(folders, "state", path, why);
	return !created || chmod(path, 0711) == 0 || fail_with_errno(folders, "state", path);
}

/* Tasks of other users reach their own entries by name. Root trusts the entries, so it must own the directory. */
static bool
check_scratch_directory(struct directories *folders)
{
	const int fd = directory_open_below(folders->state_fd, "scratch");

	if (fd >= 0 && (geteuid() != 0 || (fchown(fd, 0, (gid_t)-1) == 0 && fchmod(fd, 0711) == 0))) {
		replace_fd(&folders->scratch_fd, fd);
		return true;
	}
	fail_with_errno(folders, "scratch directory in the state", folders->conf.state_dir);
	if (fd >= 0)
		close(fd);
	return false;
}

static bool
check_state_directory(struct directories *folders)
{
	const char *path = folders->conf.state_dir;

	if (geteuid() == 0 && !make_trusted_state_directory(folders))
		return false;
	int state = directory_open(path), logs = state >= 0 ? directory_open_below(state, "logs") : -1;
	/* A full disk is reported by its free space, and cured by removing old output. */
	bool done = logs >= 0 && faccessat(state, ".", W_OK | X_OK, 0) == 0 &&
	    faccessat(logs, ".", W_OK | X_OK, 0) == 0 && (!folders->closely || try_write(logs) || errno == ENOSPC) &&
	    (geteuid() != 0 || open_to_tasks(state, logs));

	if (state >= 0 && logs < 0 && errno == ENOTDIR)
		fail(folders, "state", path,
		    "Not a directory: its entry \"logs\" must not be a file or a symbolic link");
	else if (!done)
		fail_with_errno(folders, "state", path);
	/* When the lock file is gone another worker may have taken the directory. */
	bool ours = done && is_same_directory(state, folders->state_fd) && faccessat(state, "lock", F_OK, 0) == 0;
	done = done && (ours || lock_directory(folders, state));
	if (done && !(ours && is_same_directory(logs, folders->logs_fd))) {
		folders->renewed = true;
		replace_fd(&folders->state_fd, state);
		replace_fd(&folders->logs_fd, logs);
		return true;
	}
	if (logs >= 0)
		close(logs);
	if (state >= 0)
		close(state);
	return done;
}

/* Creates a missing work directory for the users of tasks. An existing one may belong to anyone. */
static bool
make_work_directory_as_root(struct directories *folders)
{
	const char *path = folders->conf.work_dir;
	const struct owner *owner = folders->conf.work_owner;
	char why[WHY_SIZE];
	bool created;

	if (access(path, F_OK) == 0 || errno != ENOENT)
		return true;
	if (!trusted_path_make(path, &created, why, sizeof why))
		return fail(folders, "work", path, why);
	if (created && (owner ? chown(path, owner->uid, owner->gid) : chmod(path, 01777)) != 0)
		return fail_with_errno(folders, "work", path);
	return true;
}

/* Returns false with errno if tasks would fail to write to the work directory. */
static bool
probe_work_directory(struct directories *folders, int fd)
{
	struct directory_space space;
	struct stat work, state;

	if (try_write(fd)) {
		folders->writable = true;
		/* Root can still write to the reserved blocks of a disk that is full for other users. */
		directory_space(fd, &space);
		if (space.bytes != 1)
			return true;
		errno = ENOSPC;
	}
	/* The tasks' users may have a permission that the worker never had, as on NFS with root_squash. */
	if (errno == EACCES || errno == EPERM)
		return !folders->writable;
	/* On the disk of the state directory, removing old output makes room, and --min-disk applies. */
	return errno == ENOSPC && fstat(fd, &work) == 0 && fstat(folders->state_fd, &state) == 0 &&
	    work.st_dev == state.st_dev;
}

static void
check_work_directory(struct directories *folders)
{
	const char *path = folders->conf.work_dir;

	if (geteuid() == 0 && !make_work_directory_as_root(folders))
		return;
	int fd = geteuid() == 0 ? open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : directory_open(path);
	if (fd < 0 || faccessat(fd, ".", X_OK, 0) != 0 || !probe_work_directory(folders, fd))
		fail_with_errno(folders, "work", path);
	if (fd >= 0)
		close(fd);
}

static void
check_all(void *context)
{
	struct directories *folders = context;

	folders->renewed = false;
	folders->fault[0] = '\0';
	atomic_store(&folders->at, folders->conf.state_dir);
	bool done = check_state_directory(folders) && check_scratch_directory(folders);
	if (done)
		directory_space(folders->state_fd, &folders->space);
	atomic_store(&folders->at, folders->conf.work_dir);
	/* The work directory is looked at even so: both may be gone, and are made again. */
	if (done && *folders->conf.work_dir)
		check_work_directory(folders);
}

struct directories *
directories_open(const struct directories_conf *conf, const char **fault)
{
	static struct directories only; /* the threads may never come back from it */

	only = (struct directories){ .conf = *conf, .state_fd = -1, .logs_fd = -1, .scratch_fd = -1 };
	check_all(&only);
	*fault = only.fault;
	return only.fault[0] ? NULL : &only;
}

int
directories_state(const struct directories *folders)
{
	return folders->state_fd;
}

int
directories_logs(const struct directories *folders)
{
	return folders->logs_fd;
}

int
directories_scratch(const struct directories *folders)
{
	return folders->scratch_fd;
}

/* ---- old output ---- */

/* How much is missing; 0 = there is enough. */
static uint64_t
missing_bytes(uint64_t there, uint64_t total, uint64_t wanted, uint64_t least)
{
	if (wanted > total / 8)
		wanted = total / 8;
	if (wanted < least)
		wanted = least;
	return total && there < wanted ? wanted + wanted / 2 - there : 0;
}

static void
clean_logs(void *context)
{
	struct directories *folders = context;

	scratch_remove_stale(folders->scratch_fd, folders->inc);
	log_cleanup_run(&folders->old);
}

void
directories_keep(struct directories *folders, const char *name)
{
	struct log_cleanup *old = &folders->old;
	const char **place = array_add(&folders->list, &old->in_use_count, &folders->list_room, sizeof *place);

	old->in_use = folders->list;
	*place = arena_string(&folders->names, name);
}

static void
clean_when_due(struct directories *folders)
{
	const struct directory_space *space = &folders->space;
	uint64_t least = 2 * DISK_ROOM_BYTES, wanted = folders->conf.min_free_bytes + folders->conf.min_free_bytes / 4;

	if (folders->cleaning)
		return;
	uint64_t bytes = missing_bytes(space->bytes, space->bytes_total, SPACE_BYTES, wanted > least ? wanted : least);
	uint64_t inodes = missing_bytes(space->inodes, space->inodes_total, SPACE_INODES, 0);
	if (!bytes && !inodes && folders->cleaned_ms && clock_boot_ms() < folders->cleaned_ms + CLEAN_EVERY_MS)
		return;
	arena_reset(&folders->names);
	folders->old = (struct log_cleanup){ .fd = folders->logs_fd,
		.age_max_s = OLD_AGE_S,
		.bytes_max = OLD_BYTES,
		.free_bytes = bytes,
		.free_inodes = inodes };
	folders->conf.running(folders->conf.context);
	folders->cleaning = true;
	thread_call_send(folders->cleaner);
}

static void
on_cleaned(void *context)
{
	struct directories *folders = context;

	folders->cleaning = false;
	folders->cleaned_ms = clock_boot_ms();
	if (!folders->old.removed)
		return;
	folders->conf.removed(folders->conf.context, folders->old.removed, folders->old.removed_bytes);
	directories_check(folders, true); /* there is space now */
}

/* ---- in the loop ---- */

static void
on_checked(void *context)
{
	struct directories *folders = context;

	folders->looking = false;
	folders->looked_ms = clock_boot_ms();
	timer_stop(folders->timer);
	if (folders->renewed)
		folders->conf.renewed(folders->conf.context);
	folders->conf.seen(folders->conf.context, folders->fault[0] ? folders->fault : NULL, folders->space.bytes,
	    folders->space.bytes_total);
	if (!folders->fault[0])
		clean_when_due(folders);
	if (folders->fault[0] || folders->again)
		timer_set(folders->timer, folders->again ? AGAIN_MS : LOOK_PAUSE_MS);
}

static void
on_timer(void *context)
{
	struct directories *folders = context;
	char fault[FAULT_SIZE];

	if (!folders->looking) {
		directories_check(folders, true);
		return;
	}
	snprintf(fault, sizeof fault, "%.120s does not answer", atomic_load(&folders->at));
	folders->conf.seen(folders->conf.context, fault, 0, 0);
}

void
directories_check(struct directories *folders, bool now)
{
	if (folders->looking) {
		folders->again |= now;
		return;
	}
	if (!now && (folders->fault[0] || clock_boot_ms() < folders->looked_ms + LOOK_PAUSE_MS))
		return;
	folders->closely = now;
	folders->looking = true;
	folders->again = false;
	timer_set(folders->timer, LATE_MS);
	thread_call_send(folders->looker);
}

bool
directories_begin(struct directories *folders, struct event_base *base, const char *inc)
{
	folders->inc = inc;
	folders->timer = timer_new(base, on_timer, folders);
	folders->looker = thread_call_new(base, check_all, on_checked, folders);
	folders->cleaner = thread_call_new(base, clean_logs, on_cleaned, folders);
	if (!folders->looker || !folders->cleaner)
		return false;
	directories_check(folders, false);
	return true;
}
