/* SPDX-License-Identifier: Apache-2.0 */
/*
 * directories.c: checks, recreates and cleans the worker's directories; see directories.h.
 */
#include "config.h"

#include "io/timer.h"
#include "workerd/root/runner/directories.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/log.h"
#include "base/trusted_path.h"
#include "core/model/limits.h"
#include "core/util/alloc.h"
#include "core/util/arena.h"
#include "core/util/array.h"
#include "io/clock.h"
#include "io/directory.h"
#include "io/log_cleanup.h"
#include "io/random.h"
#include "io/thread_call.h"
#include "workerd/common/cache.h"
#include "workerd/root/runner/attempt/left_directories.h"
#include "workerd/root/runner/attempt/scratch.h"
#include "workerd/root/runner/attempt/uploads.h"

#define CHECK_INTERVAL_MS 3000
#define RECHECK_MS 200        /* delay before the next check if an error was reported during a check */
#define CHECK_TIMEOUT_MS 5000 /* a check that takes longer indicates a hung mount, which would block tasks too */
#define CLEAN_EVERY_MS (10 * 60 * 1000)
#define AGE_MIN_S (24 * 3600) /* a later stage of a job may need returned files after a short retention time */
#define OLD_BYTES (5ULL * 1024 * 1024 * 1024)
/*
 * Old output is removed when the free space falls below these thresholds (on a small disk, below an eighth of its
 * size), until 1.5 times the threshold is free.
 */
#define SPACE_BYTES (64ULL * 1024 * 1024)
#define SPACE_INODES 2000
/*
 * Pending uploads raise the threshold in bytes by their size, up to this factor. They cannot be removed, and the
 * tasks that are running when the worker stops taking new ones still need space.
 */
#define BACKLOG_FACTOR 4
#define BACKLOG_CHECK_MS 1000 /* the interval between checks while the worker waits for uploads */
#define BACKLOG_PROBLEM "its disk is nearly full, and output is waiting for the store; if this lasts, run 'zkq doctor'"
#define WHY_SIZE (DIRECTORY_PROBLEM_SIZE - 180) /* leaves room for the path and the rest of the message */

/* The arguments of log_cleanup_set_age(). Entries are only added, so the cleaner thread can read the list. */
struct queue_age {
	char *queue;
	_Atomic int64_t age_s;
	struct queue_age *next;
};

struct directories {
	struct directories_conf conf;
	int state_fd, logs_fd, scratch_fd; /* the descriptor numbers never change; see replace_fd() */
	const char *inc;
	struct thread_call *checker, *cleaner;
	struct timer *timer; /* the timeout of the running check, or the delay before a retry */
	/* A check or cleanup is running; again = another check was requested while one was running. */
	bool checking, cleaning, again;
	int64_t checked_ms, cleaned_ms;
	struct queue_age *_Atomic ages;
	bool ages_changed; /* since the last cleanup began */
	enum {
		ROOM_ENOUGH,    /* or no upload is pending */
		ROOM_SHORT,     /* a cleanup may still help */
		ROOM_EXHAUSTED, /* a cleanup has ended since */
	} room;
	/* Owned by the checker thread while a check runs. */
	const char *_Atomic at;   /* the path that is being checked, for the timeout message */
	bool test_write, renewed; /* this check includes a test write; it found the state directory replaced */
	bool writable;            /* an earlier check could write to the work directory */
	struct directory_space space;
	char problem[DIRECTORY_PROBLEM_SIZE];
	/* Owned by the cleaner thread while a cleanup runs. */
	struct scratch_directory *stale;
	struct log_cleanup old;
	struct arena names;
	const char **list, **refused; /* the memory for old.in_use and old.last_resort */
	int list_capacity, refused_capacity;
};

/* ---- checker thread ---- */

/* Records why a directory cannot be used, and returns false. */
static bool
fail(struct directories *dirs, const char *what, const char *path, const char *why)
{
	snprintf(dirs->problem, sizeof dirs->problem, "cannot use the %s directory %.120s: %.*s", what, path, WHY_SIZE,
	    why);
	return false;
}

static bool
fail_with_errno(struct directories *dirs, const char *what, const char *path)
{
	return fail(dirs, what, path, strerror(errno));
}

static bool
is_same_directory(int fd, int other_fd)
{
	struct stat stat, other;

	return other_fd >= 0 && fstat(fd, &stat) == 0 && fstat(other_fd, &other) == 0 && stat.st_dev == other.st_dev &&
	    stat.st_ino == other.st_ino;
}

/* Makes *fd refer to the file of new_fd, keeping its number if it is already open. Takes ownership of new_fd. */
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
lock_directory(struct directories *dirs, int fd)
{
	int holder = 0, locked = directory_lock(fd, &holder);

	if (locked > 0)
		snprintf(dirs->problem, sizeof dirs->problem,
		    "another zkq-worker, pid %d, uses the state directory %.80s: use another "
		    "--name",
		    holder, dirs->conf.state_dir);
	return locked == 0 || (locked < 0 && fail_with_errno(dirs, "state", dirs->conf.state_dir));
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

/* Sets modes that let tasks of other users traverse both directories to their own files, but not list them. */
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

/*
 * Changes the mode of an empty sticky directory, such as a new tmpfs with mode 1777, to 0711. That is safe only while
 * it is empty, because no user can have planted anything in it.
 */
static void
restrict_empty_shared_directory(const char *path)
{
	struct stat old;

	if (stat(path, &old) == 0 && old.st_mode & S_ISVTX && is_empty(path) && chmod(path, 0711) == 0 &&
	    !is_empty(path))
		chmod(path, old.st_mode & 07777);
}

/*
 * Creates the state directory and validates its path. Root creates, removes and chowns files below it and below "logs",
 * so no other user may control either directory.
 */
static bool
make_trusted_state_directory(struct directories *dirs)
{
	const char *path = dirs->conf.state_dir;
	char logs[PATH_MAX], why[WHY_SIZE];
	bool created;

	snprintf(logs, sizeof logs, "%s/logs", path);
	if (access(path, F_OK) == 0 && trusted_path_check(logs, why, sizeof why) == TRUST_MISSING)
		restrict_empty_shared_directory(path);
	if (!trusted_path_make(path, &created, why, sizeof why) ||
	    trusted_path_check(logs, why, sizeof why) == TRUST_REFUSED)
		return fail(dirs, "state", path, why);
	return !created || chmod(path, 0711) == 0 || fail_with_errno(dirs, "state", path);
}

/* Tasks of other users reach their own entries by name. Root trusts the entries, so it must own the directory. */
static bool
check_scratch_directory(struct directories *dirs)
{
	const int fd = directory_open_below(dirs->state_fd, "scratch");

	if (fd >= 0 && (geteuid() != 0 || (fchown(fd, 0, (gid_t)-1) == 0 && fchmod(fd, 0711) == 0))) {
		replace_fd(&dirs->scratch_fd, fd);
		return true;
	}
	fail_with_errno(dirs, "scratch directory in the state", dirs->conf.state_dir);
	if (fd >= 0)
		close(fd);
	return false;
}

static bool
check_state_directory(struct directories *dirs)
{
	const char *path = dirs->conf.state_dir;

	if (geteuid() == 0 && !make_trusted_state_directory(dirs))
		return false;
	int state = directory_open(path), logs = state >= 0 ? directory_open_below(state, "logs") : -1;
	/* A full disk is not an error here: it is reported as low free space, and old output is removed. */
	bool done = logs >= 0 && directory_can_access(state, ".", W_OK | X_OK) &&
	    directory_can_access(logs, ".", W_OK | X_OK) && (!dirs->test_write || try_write(logs) || errno == ENOSPC) &&
	    (geteuid() != 0 || open_to_tasks(state, logs));

	if (state >= 0 && logs < 0 && errno == ENOTDIR)
		fail(dirs, "state", path, "Not a directory: its entry \"logs\" must not be a file or a symbolic link");
	else if (!done)
		fail_with_errno(dirs, "state", path);
	/* If the lock file has been removed, another worker may have locked the directory, so lock it again. */
	bool ours = done && is_same_directory(state, dirs->state_fd) && directory_can_access(state, "lock", F_OK);
	done = done && (ours || lock_directory(dirs, state));
	if (done && !(ours && is_same_directory(logs, dirs->logs_fd))) {
		dirs->renewed = true;
		replace_fd(&dirs->state_fd, state);
		replace_fd(&dirs->logs_fd, logs);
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
make_work_directory_as_root(struct directories *dirs)
{
	const char *path = dirs->conf.work_dir;
	const struct owner *owner = dirs->conf.work_owner;
	char why[WHY_SIZE];
	bool created;

	if (access(path, F_OK) == 0 || errno != ENOENT)
		return true;
	if (!trusted_path_make(path, &created, why, sizeof why))
		return fail(dirs, "work", path, why);
	if (created && (owner ? chown(path, owner->uid, owner->gid) : chmod(path, 01777)) != 0)
		return fail_with_errno(dirs, "work", path);
	return true;
}

/* Returns false with errno if tasks would fail to write to the work directory. */
static bool
probe_work_directory(struct directories *dirs, int fd)
{
	struct directory_space space;
	struct stat work, state;

	if (try_write(fd)) {
		dirs->writable = true;
		/* Root can still write to the reserved blocks of a disk that is full for other users. */
		directory_space(fd, &space);
		if (space.bytes != 1)
			return true;
		errno = ENOSPC;
	}
	/*
	 * A permission error counts only if an earlier check could write. Otherwise the tasks' users may have a
	 * permission that the worker never had, as on NFS with root_squash.
	 */
	if (errno == EACCES || errno == EPERM)
		return !dirs->writable;
	/*
	 * A full disk is acceptable if it also holds the state directory: removing old output frees space, and
	 * --min-disk applies.
	 */
	return errno == ENOSPC && fstat(fd, &work) == 0 && fstat(dirs->state_fd, &state) == 0 &&
	    work.st_dev == state.st_dev;
}

static void
check_work_directory(struct directories *dirs)
{
	const char *path = dirs->conf.work_dir;

	if (geteuid() == 0 && !make_work_directory_as_root(dirs))
		return;
	int fd = geteuid() == 0 ? open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : directory_open(path);
	if (fd < 0 || !directory_can_access(fd, ".", X_OK) || !probe_work_directory(dirs, fd))
		fail_with_errno(dirs, "work", path);
	if (fd >= 0)
		close(fd);
}

static void
check_all(void *context)
{
	struct directories *dirs = context;

	dirs->renewed = false;
	dirs->problem[0] = '\0';
	atomic_store(&dirs->at, dirs->conf.state_dir);
	bool done = check_state_directory(dirs) && check_scratch_directory(dirs);
	if (done)
		directory_space(dirs->state_fd, &dirs->space);
	atomic_store(&dirs->at, dirs->conf.work_dir);
	/* The work directory may be inside the state directory, so it is checked and recreated second. */
	if (done && *dirs->conf.work_dir)
		check_work_directory(dirs);
}

struct directories *
directories_open(const struct directories_conf *conf, const char **problem)
{
	static struct directories instance; /* static, because a blocked thread may use it until the process exits */

	instance = (struct directories){ .conf = *conf, .state_fd = -1, .logs_fd = -1, .scratch_fd = -1 };
	check_all(&instance);
	*problem = instance.problem;
	return instance.problem[0] ? NULL : &instance;
}

int
directories_state(const struct directories *dirs)
{
	return dirs->state_fd;
}

int
directories_logs(const struct directories *dirs)
{
	return dirs->logs_fd;
}

int
directories_scratch(const struct directories *dirs)
{
	return dirs->scratch_fd;
}

/* ---- old output ---- */

/* Returns the amount of space (bytes or inodes) to free, so that 1.5 times the threshold is available, or 0. */
static uint64_t
amount_to_free(uint64_t available, uint64_t total, uint64_t threshold)
{
	return total && available < threshold ? threshold + threshold / 2 - available : 0;
}

/* The threshold is at least the argument least. */
static uint64_t
bytes_to_free(const struct directory_space *space, uint64_t least)
{
	const uint64_t usual = MAX(MIN(SPACE_BYTES, space->bytes_total / 8), 2 * DISK_ROOM_BYTES);
	const uint64_t threshold = MIN(usual + uploads_backlog_bytes(), usual * BACKLOG_FACTOR);

	return amount_to_free(space->bytes, space->bytes_total, MAX(threshold, least));
}

static uint64_t
inodes_to_free(const struct directory_space *space)
{
	return amount_to_free(space->inodes, space->inodes_total, MIN(SPACE_INODES, space->inodes_total / 8));
}

static void
clean_logs(void *context)
{
	struct directories *dirs = context;

	dirs->stale = scratch_remove_stale(dirs->scratch_fd, dirs->inc);
	/* If space is short, the whole cache goes before any output, because it can be downloaded again. */
	const bool is_short = dirs->old.free_bytes || dirs->old.free_inodes;
	const uint64_t reserved = is_short ? UINT64_MAX : dirs->conf.min_free_bytes;
	const uint64_t freed = cache_trim(dirs->state_fd, dirs->conf.cache_bytes, reserved);
	cache_trim_kept(dirs->scratch_fd, dirs->conf.cache_bytes, reserved); /* these may be on another disk */
	dirs->old.free_bytes -= MIN(freed, dirs->old.free_bytes);
	for (const struct queue_age *age = dirs->ages; age; age = age->next)
		log_cleanup_set_age(dirs->logs_fd, age->queue, age->age_s);
	log_cleanup_run(&dirs->old);
}

void
directories_keep(struct directories *dirs, const char *name)
{
	struct log_cleanup *old = &dirs->old;
	const char **place = array_add(&dirs->list, &old->in_use_count, &dirs->list_capacity, sizeof *place);

	assert(!dirs->cleaning);
	old->in_use = dirs->list;
	*place = arena_string(&dirs->names, name);
}

static void
keep_pending(void *context, const struct upload_marker *marker)
{
	directories_keep(context, marker->id);
}

/* A queue that has reached its limit in the store must not fill the disk that the other queues need. */
static void
keep_refused(void *context, const struct upload_marker *marker)
{
	struct directories *dirs = context;
	struct log_cleanup *old = &dirs->old;
	const char **place = array_add(&dirs->refused, &old->last_resort_count, &dirs->refused_capacity, sizeof *place);

	old->last_resort = dirs->refused;
	*place = arena_string(&dirs->names, marker->id);
}

static void
clean_when_due(struct directories *dirs)
{
	if (dirs->cleaning)
		return;
	const uint64_t bytes = bytes_to_free(&dirs->space, dirs->conf.min_free_bytes + dirs->conf.min_free_bytes / 4);
	const uint64_t inodes = inodes_to_free(&dirs->space);

	if (!bytes && !inodes && !dirs->ages_changed && !cache_has_new_kept() && dirs->cleaned_ms &&
	    clock_boot_ms() < dirs->cleaned_ms + CLEAN_EVERY_MS)
		return;
	dirs->ages_changed = false;
	arena_reset(&dirs->names);
	dirs->old = (struct log_cleanup){ .fd = dirs->logs_fd,
		.age_max_s = RETAIN_AGE_MS / 1000,
		.bytes_max = OLD_BYTES,
		.free_bytes = bytes,
		.free_inodes = inodes,
		.listed_ms = log_cleanup_now_ms() };
	dirs->conf.running(dirs->conf.context);
	uploads_each(false, keep_pending, dirs);
	uploads_each(true, keep_refused, dirs);
	dirs->cleaning = true;
	thread_call_send(dirs->cleaner);
}

void
directories_set_age(struct directories *dirs, const char *queue, int64_t age_ms)
{
	const int64_t age_s = age_ms == RETAIN_AGE_MS ? 0 : MAX(age_ms / 1000, AGE_MIN_S);
	struct queue_age *age = dirs->ages;

	while (age && strcmp(age->queue, queue) != 0)
		age = age->next;
	if (!age) {
		age = xmalloc(sizeof *age);
		*age = (struct queue_age){ .queue = xstrdup(queue), .age_s = age_s, .next = dirs->ages };
		dirs->ages = age;
		dirs->ages_changed |= age_s != 0;
	}
	dirs->ages_changed |= atomic_exchange(&age->age_s, age_s) != age_s;
	if (dirs->ages_changed)
		directories_check(dirs, true); /* a cleanup follows */
}

static void
on_cleaned(void *context)
{
	struct directories *dirs = context;

	assert(dirs->cleaning);
	dirs->cleaning = false;
	dirs->cleaned_ms = clock_boot_ms();
	dirs->conf.stale(dirs->conf.context, dirs->stale);
	if (dirs->old.removed_last_resort)
		log_warning("removed the output of %llu tasks to free disk space, because the store refuses it; raise "
			    "--max-stored of their queue, which 'zkq doctor' names",
		    (unsigned long long)dirs->old.removed_last_resort);
	if (dirs->old.removed)
		dirs->conf.removed(dirs->conf.context, dirs->old.removed, dirs->old.removed_bytes);
	if (dirs->old.removed || dirs->room == ROOM_SHORT)
		directories_check(dirs, true); /* report the space that is free now */
	if (dirs->room == ROOM_SHORT)
		dirs->room = ROOM_EXHAUSTED;
}

/* ---- event loop ---- */

static void
update_room(struct directories *dirs)
{
	if (uploads_backlog_bytes() == 0 || (!bytes_to_free(&dirs->space, 0) && !inodes_to_free(&dirs->space)))
		dirs->room = ROOM_ENOUGH;
	else if (dirs->room == ROOM_ENOUGH)
		dirs->room = ROOM_SHORT;
}

/* Returns why the worker must take no tasks, or NULL. */
static const char *
find_problem(const struct directories *dirs)
{
	if (dirs->problem[0])
		return dirs->problem;
	return dirs->room == ROOM_EXHAUSTED ? BACKLOG_PROBLEM : NULL;
}

static void
on_checked(void *context)
{
	struct directories *dirs = context;

	assert(dirs->checking);
	dirs->checking = false;
	dirs->checked_ms = clock_boot_ms();
	timer_stop(dirs->timer);
	if (dirs->renewed)
		dirs->conf.renewed(dirs->conf.context);
	update_room(dirs);
	dirs->conf.seen(dirs->conf.context, find_problem(dirs), dirs->space.bytes, dirs->space.bytes_total);
	if (!dirs->problem[0]) {
		left_directories_trim();
		clean_when_due(dirs);
	}
	if (dirs->problem[0] || dirs->again)
		timer_set(dirs->timer, dirs->again ? RECHECK_MS : CHECK_INTERVAL_MS);
	else if (dirs->room == ROOM_EXHAUSTED)
		timer_set(dirs->timer, BACKLOG_CHECK_MS);
}

static void
on_timer(void *context)
{
	struct directories *dirs = context;
	char problem[DIRECTORY_PROBLEM_SIZE];

	if (!dirs->checking) {
		directories_check(dirs, true);
		return;
	}
	snprintf(problem, sizeof problem, "%.120s is not responding", atomic_load(&dirs->at));
	dirs->conf.seen(dirs->conf.context, problem, 0, 0);
}

void
directories_check(struct directories *dirs, bool now)
{
	if (dirs->checking) {
		dirs->again |= now;
		return;
	}
	if (!now && (dirs->problem[0] || clock_boot_ms() < dirs->checked_ms + CHECK_INTERVAL_MS))
		return;
	dirs->test_write = now;
	dirs->checking = true;
	dirs->again = false;
	timer_set(dirs->timer, CHECK_TIMEOUT_MS);
	thread_call_send(dirs->checker);
}

bool
directories_begin(struct directories *dirs, struct event_base *base, const char *inc)
{
	dirs->inc = inc;
	dirs->timer = timer_new(base, on_timer, dirs);
	dirs->checker = thread_call_new(base, check_all, on_checked, dirs);
	dirs->cleaner = thread_call_new(base, clean_logs, on_cleaned, dirs);
	const struct left_directories_conf left = { .scratch_fd = dirs->scratch_fd,
		.logs_fd = dirs->logs_fd,
		.min_free_bytes = dirs->conf.min_free_bytes + dirs->conf.min_free_bytes / 2,
		.on_discarded = dirs->conf.stale,
		.context = dirs->conf.context };

	if (!dirs->checker || !dirs->cleaner || !left_directories_begin(base, &left))
		return false;
	directories_check(dirs, false);
	return true;
}
