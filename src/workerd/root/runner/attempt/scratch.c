/* SPDX-License-Identifier: Apache-2.0 */
/*
 * scratch.c: creates and removes the files and directories that tasks can write to; see scratch.h.
 */
#include "config.h"

#include "workerd/root/runner/attempt/scratch.h"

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
#include <utlist.h>

#include "base/log.h"
#include "core/util/alloc.h"
#include "core/util/arena.h"
#include "io/directory.h"
#include "io/thread_call.h"
#include "io/timer.h"
#include "workerd/root/runner/attempt/transfer_client.h"

#define UNREMOVED "unremoved-" /* prefix for the name of a directory whose removal has failed */
#define REMOVALS_MAX 256 /* bounds the processes that pile up if removals are slower than tasks; others are postponed */
#define SPARE_MS 1000
#define SPARES_MAX 4 /* when a new directory is created; these let a few jobs take turns in a slot */
#define SPARE_BYTES_MAX (64 << 20)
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

bool
scratch_create_unnamed(int scratch_fd, const char *name, uid_t uid, gid_t gid, int *fd)
{
	*fd = openat(scratch_fd, name, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	return *fd >= 0 && unlinkat(scratch_fd, name, 0) == 0 && fchown(*fd, uid, gid) == 0;
}

/* ---- directories ---- */

static struct scratch_directory *spares; /* with the newest first; used only in the loop */
static int running_count;                /* transfers that have not ended; used only in the loop */
static atomic_int pending_count;         /* removals that have started and not ended */
static atomic_int stale_count;           /* removals of stale directories that have not ended */

static struct scratch_directory *
new_directory(void)
{
	struct scratch_directory *directory = xcalloc(1, sizeof *directory);

	directory->given_fd = directory->record_fd = -1;
	return directory;
}

static void
free_directory(struct scratch_directory *directory)
{
	stale_count -= directory->is_stale;
	arena_free(&directory->arena);
	free(directory);
}

bool
scratch_open_directory(struct scratch_directory *directory, int scratch_fd, const char *name, uid_t uid, gid_t gid,
    bool with_given)
{
	directory->scratch_fd = scratch_fd;
	if (directory->is_reused && renameat(scratch_fd, directory->name, scratch_fd, name) != 0)
		return false;
	snprintf(directory->name, sizeof directory->name, "%s", name);
	return directory->is_reused ||
	    ((!with_given || scratch_create_unnamed(scratch_fd, name, uid, gid, &directory->given_fd)) &&
		(!directory->key[0] || scratch_create_unnamed(scratch_fd, name, uid, gid, &directory->record_fd)) &&
		mkdirat(scratch_fd, name, 0700) == 0 && fchownat(scratch_fd, name, uid, gid, AT_SYMLINK_NOFOLLOW) == 0);
}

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

void
scratch_close_directory(struct scratch_directory *directory)
{
	if (directory->is_restored)
		return;
	if (directory->given_fd >= 0)
		close(directory->given_fd);
	if (directory->record_fd >= 0)
		close(directory->record_fd);
	directory->given_fd = directory->record_fd = -1;
	if (directory->name[0] && unlinkat(directory->scratch_fd, directory->name, AT_REMOVEDIR) != 0) {
		if (errno == ENOTEMPTY || errno == EEXIST)
			return;
		if (errno != ENOENT)
			postpone_removal(directory->scratch_fd, directory->name);
	}
	directory->name[0] = '\0';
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

/* Removes a directory if it is empty, and otherwise adds it to the list. */
static void
add_stale(struct scratch_directory **list, int scratch_fd, const char *name)
{
	struct scratch_directory *directory = new_directory();
	struct identity *owner = &directory->confinement.identity;

	directory->scratch_fd = scratch_fd;
	snprintf(directory->name, sizeof directory->name, "%s", name);
	scratch_close_directory(directory);
	if (!directory->name[0] || !parse_owner(directory->name, owner) ||
	    (owner->uid != 0 && !spawn_guards_memory())) {
		free_directory(directory);
		return;
	}
	directory->is_stale = true;
	LL_PREPEND(*list, directory);
	stale_count++;
}

struct scratch_directory *
scratch_remove_stale(int scratch_fd, const char *inc)
{
	DIR *entries = stale_count == 0 ? directory_list(scratch_fd, ".") : NULL;
	struct scratch_directory *list = NULL;

	if (!entries)
		return NULL;
	for (const struct dirent *entry; (entry = readdir(entries));)
		if (is_stale(entry->d_name, inc) && unlinkat(scratch_fd, entry->d_name, 0) != 0)
			add_stale(&list, scratch_fd, entry->d_name);
	closedir(entries);
	return list;
}

void
scratch_discard(struct scratch_directory **list, int scratch_fd, int from_fd, const char *name, uid_t uid, gid_t gid)
{
	char stale[NAME_MAX + 1];

	snprintf(stale, sizeof stale, UNREMOVED "%s_%u_%u", name, uid, gid);
	if (renameat(from_fd, name, scratch_fd, stale) == 0)
		add_stale(list, scratch_fd, stale);
}

bool
scratch_is_removing(void)
{
	return stale_count > 0;
}

/* Runs in a thread. Only the runner may remove the directory itself. */
static void *
remove_emptied(void *context)
{
	struct scratch_directory *directory = context;

	scratch_close_directory(directory);
	if (directory->name[0])
		postpone_removal(directory->scratch_fd, directory->name);
	free_directory(directory);
	pending_count--;
	return NULL;
}

static void
finish_removal(struct scratch_directory *directory)
{
	if (thread_start(remove_emptied, directory, THREAD_STACK))
		return;
	log_warning("runner: cannot remove scratch/%s before the next start: %s", directory->name, strerror(errno));
	free_directory(directory);
	pending_count--;
}

static void
on_emptied(void *context, const struct transfer_report *report)
{
	struct scratch_directory *directory = context;

	(void)report;
	running_count--;
	if (directory->is_stale)
		scratch_release(directory->next, directory->base, directory->scratch_path, &directory->confinement);
	finish_removal(directory);
}

static void
start_removal(struct scratch_directory *directory)
{
	pending_count++;
	if (running_count >= REMOVALS_MAX && !directory->is_stale) {
		finish_removal(directory);
		return;
	}
	running_count++;
	transfer_start(directory->base,
	    &(struct transfer_conf){
		.kind = TRANSFER_REMOVE,
		.queue = directory->queue,
		.confinement = &directory->confinement,
		.directory = arena_printf(&directory->arena, "%s/%s", directory->scratch_path, directory->name),
		.on_done = on_emptied,
		.context = directory,
	    });
}

static void
take_spare(struct scratch_directory *spare)
{
	LL_DELETE(spares, spare);
	timer_free(spare->expiry);
	spare->is_restored = false;
}

static void
evict_spare(void *spare)
{
	take_spare(spare);
	start_removal(spare);
}

struct scratch_directory *
scratch_take_directory(const char *key, const char *queue, const struct confinement *confinement)
{
	struct scratch_directory *directory, *next;
	uint64_t room_bytes = SPARE_BYTES_MAX;
	int room = SPARES_MAX;

	LL_FOREACH(spares, directory)
	{
		if (key[0] && strcmp(directory->key, key) == 0 && strcmp(directory->queue, queue) == 0 &&
		    confinement_equal(&directory->confinement, confinement)) {
			take_spare(directory);
			directory->is_reused = true;
			return directory;
		}
	}
	LL_FOREACH_SAFE(spares, directory, next)
	{
		if (directory->bytes > room_bytes || room-- <= 0)
			evict_spare(directory);
		else
			room_bytes -= directory->bytes;
	}
	directory = new_directory();
	snprintf(directory->key, sizeof directory->key, "%s", key);
	snprintf(directory->queue, sizeof directory->queue, "%s", queue);
	directory->confinement = confinement_copy(&directory->arena, confinement);
	return directory;
}

void
scratch_release(struct scratch_directory *directory, struct event_base *base, const char *scratch_path,
    const struct confinement *limits)
{
	if (!directory)
		return;
	directory->base = base;
	directory->scratch_path = scratch_path;
	if (limits) {
		const struct identity owner = directory->confinement.identity;

		directory->confinement = *limits;
		directory->confinement.identity = owner;
	}
	if (directory->is_restored) {
		directory->expiry = timer_new(base, evict_spare, directory);
		timer_set(directory->expiry, SPARE_MS);
		LL_PREPEND(spares, directory);
	} else if (directory->name[0]) {
		start_removal(directory);
	} else {
		free_directory(directory);
	}
}

bool
scratch_wind_down(void)
{
	while (spares)
		evict_spare(spares);
	return transfer_end_idle() || pending_count > 0;
}
