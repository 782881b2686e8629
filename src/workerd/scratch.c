/* SPDX-License-Identifier: Apache-2.0 */
/*
 * scratch.c: creates and removes the files and directories that tasks can write to; see scratch.h.
 */
#include "config.h"

#include "workerd/scratch.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/log.h"
#include "core/util/alloc.h"
#include "core/util/arena.h"
#include "io/directory.h"
#include "io/thread_call.h"
#include "workerd/confinement.h"
#include "workerd/transfer.h"

#define UNREMOVED "unremoved-" /* prefix for the name of a directory whose removal has failed */
#define REMOVALS_MAX 256 /* bounds the processes that pile up if removals are slower than tasks; others are postponed */
#define THREAD_STACK (256 * 1024)

const char *
scratch_name(struct arena *arena, const struct confinement *owner, uint64_t number, const char *suffix)
{
	return arena_printf(arena, "%s-%" PRIu64 "_%u_%u%s", owner->inc, number, owner->identity.uid,
	    owner->identity.gid, suffix);
}

/* ---- files ---- */

bool
scratch_prepare_file(int scratch_fd, const char *name, uid_t uid)
{
	struct stat old;

	if (fstatat(scratch_fd, name, &old, AT_SYMLINK_NOFOLLOW) == 0) {
		if (old.st_mode == (S_IFREG | 0600) && old.st_size == 0 && old.st_nlink == 1 &&
		    old.st_uid == (uid == (uid_t)-1 ? geteuid() : uid))
			return true;
		unlinkat(scratch_fd, name, S_ISDIR(old.st_mode) ? AT_REMOVEDIR : 0);
	}
	const int fd = openat(scratch_fd, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (fd < 0)
		return false;
	const bool given = fchown(fd, uid, (gid_t)-1) == 0;
	close(fd);
	return given;
}

ssize_t
scratch_take_file(int scratch_fd, const char *name, char *buffer, size_t size)
{
	struct stat stat;

	/* Only a task that runs as the runner's user can remove or replace the file. */
	if (fstatat(scratch_fd, name, &stat, AT_SYMLINK_NOFOLLOW) != 0 || stat.st_size == 0)
		return 0;
	const int fd = openat(scratch_fd, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	const ssize_t len = fd >= 0 ? read(fd, buffer, size) : -1;
	const int error = errno;

	if (fd >= 0)
		close(fd);
	unlinkat(scratch_fd, name, 0);
	errno = error;
	return len;
}

/* ---- directories ---- */

bool
scratch_create_directory(int scratch_fd, const char *name, uid_t uid, gid_t gid)
{
	return mkdirat(scratch_fd, name, 0700) == 0 && fchownat(scratch_fd, name, uid, gid, AT_SYMLINK_NOFOLLOW) == 0;
}

/* A directory that is not empty. */
struct scratch_removal {
	int scratch_fd;
	char name[NAME_MAX + 1];
	/* The directory is stale. Such directories form a list, and are removed one at a time, as their owners. */
	bool stale;
	struct identity owner;
	struct scratch_removal *next;
	/* The arguments of scratch_start_removal(), for the next directory. */
	struct event_base *base;
	const char *scratch_path;
	struct confinement confinement;
};

static int running_count;        /* transfers that have not ended; used only in the loop */
static atomic_int pending_count; /* removals that have started and not ended */
static atomic_int stale_count;   /* removals of stale directories that have not ended */

/* Renames a directory that cannot be removed, so that scratch_remove_stale() tries again. */
static void
postpone_removal(int scratch_fd, const char *name)
{
	char later[NAME_MAX + sizeof UNREMOVED];

	if (strncmp(name, UNREMOVED, strlen(UNREMOVED)) == 0)
		return;
	snprintf(later, sizeof later, UNREMOVED "%s", name);
	log_warning("runner: cannot remove scratch/%s as the task's user; trying again later; if it contains a mount "
		    "or the files of other users, remove it as root",
	    renameat(scratch_fd, name, scratch_fd, later) == 0 ? later : name);
}

struct scratch_removal *
scratch_remove_directory(int scratch_fd, const char *name)
{
	if (unlinkat(scratch_fd, name, AT_REMOVEDIR) == 0 || errno == ENOENT)
		return NULL;
	if (errno != ENOTEMPTY && errno != EEXIST) {
		postpone_removal(scratch_fd, name);
		return NULL;
	}
	struct scratch_removal *removal = xcalloc(1, sizeof *removal);
	removal->scratch_fd = scratch_fd;
	snprintf(removal->name, sizeof removal->name, "%s", name);
	return removal;
}

/* Names that do not have the form "<incarnation>-...", such as lost+found, are not ours. */
static bool
is_stale(const char *name, const char *inc)
{
	return strncmp(name, UNREMOVED, strlen(UNREMOVED)) == 0 ||
	    (strcspn(name, "-") == strlen(inc) && strncmp(name, inc, strlen(inc)) != 0);
}

/* Reads the owner from a name of scratch_name(). A task could forge the result of stat(2) with a FUSE mount. */
static bool
parse_owner(const char *name, struct identity *owner)
{
	const char *ids = strchr(name, '_');

	return geteuid() != 0 || (ids && sscanf(ids, "_%u_%u", &owner->uid, &owner->gid) == 2);
}

struct scratch_removal *
scratch_remove_stale(int scratch_fd, const char *inc)
{
	DIR *directory = stale_count == 0 ? directory_list(scratch_fd, ".") : NULL;
	struct scratch_removal *list = NULL;

	if (!directory)
		return NULL;
	for (const struct dirent *entry; (entry = readdir(directory));) {
		if (!is_stale(entry->d_name, inc) || unlinkat(scratch_fd, entry->d_name, 0) == 0)
			continue;
		struct scratch_removal *removal = scratch_remove_directory(scratch_fd, entry->d_name);
		if (!removal || !parse_owner(removal->name, &removal->owner) ||
		    (removal->owner.uid != 0 && !spawn_guards_memory())) {
			free(removal);
			continue;
		}
		removal->stale = true;
		removal->next = list;
		list = removal;
		stale_count++;
	}
	closedir(directory);
	return list;
}

static void
free_removal(struct scratch_removal *removal)
{
	pending_count--;
	stale_count -= removal->stale;
	free(removal);
}

/* Runs in a thread. Only the runner may remove the directory itself. */
static void *
remove_emptied(void *context)
{
	struct scratch_removal *removal = context;

	if (unlinkat(removal->scratch_fd, removal->name, AT_REMOVEDIR) != 0 && errno != ENOENT)
		postpone_removal(removal->scratch_fd, removal->name);
	free_removal(removal);
	return NULL;
}

static void
finish_removal(struct scratch_removal *removal)
{
	if (thread_start(remove_emptied, removal, THREAD_STACK))
		return;
	log_warning("runner: cannot remove scratch/%s before the next start: %s", removal->name, strerror(errno));
	free_removal(removal);
}

static void
on_emptied(void *context, const struct transfer_report *report)
{
	struct scratch_removal *removal = context;

	(void)report;
	running_count--;
	scratch_start_removal(removal->next, removal->base, removal->scratch_path, &removal->confinement);
	finish_removal(removal);
}

void
scratch_start_removal(struct scratch_removal *removal, struct event_base *base, const char *scratch_path,
    const struct confinement *confinement)
{
	if (!removal)
		return;
	assert(removal->stale || !removal->next);
	pending_count++;
	if (running_count >= REMOVALS_MAX && !removal->stale) {
		finish_removal(removal);
		return;
	}
	running_count++;
	removal->base = base;
	removal->scratch_path = scratch_path;
	removal->confinement = *confinement;
	if (removal->stale)
		removal->confinement.identity = removal->owner;
	char *path = xasprintf("%s/%s", scratch_path, removal->name);
	transfer_start(base,
	    &(struct transfer_conf){
		.kind = TRANSFER_REMOVE,
		.directory = path,
		.archive_fd = -1,
		.confinement = &removal->confinement,
		.on_done = on_emptied,
		.context = removal,
	    });
	free(path);
}

bool
scratch_is_removing(void)
{
	return pending_count > 0;
}
