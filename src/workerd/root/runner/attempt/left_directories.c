/* SPDX-License-Identifier: Apache-2.0 */
/*
 * left_directories.c: keeps and limits the directories with left files; see left_directories.h.
 */
#include "config.h"

#include "workerd/root/runner/attempt/left_directories.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>
#include <uthash.h>
#include <utlist.h>

#include "base/log.h"
#include "core/model/limits.h"
#include "core/util/alloc.h"
#include "io/clock.h"
#include "io/directory.h"
#include "io/log_cleanup.h"
#include "io/random.h"
#include "io/thread_call.h"
#include "workerd/root/runner/attempt/scratch.h"

#define USED_PART 10
#define FREE_PART 5
#define DIRECTORIES_MAX 100000 /* bounds the memory of the runner */
#define EXPIRE_EVERY_MS (10 * 60 * 1000)
#define WARN_EVERY_MS (60 * 1000)

struct usage {
	uint64_t bytes, inodes;
};

struct entry {
	struct entry *prev, *next;
	char name[LEFT_NAME_LEN + 1], queue[QUEUE_NAME_MAX + 1];
	unsigned uid, gid;
	uint64_t group;
	struct usage usage;
	int64_t kept_ms; /* wall clock */
};

struct group {
	uint64_t key;
	UT_hash_handle hh;
	struct entry *entries; /* the oldest first; never empty */
	int count;
};

static struct {
	struct left_directories_conf conf;
	struct thread_call *trimmer;
	bool is_trimming, is_wanted; /* owned by the loop */
	/* Shared by all threads: */
	struct entry *_Atomic added; /* a stack of the entries that the trimmer has not seen */
	_Atomic uint64_t bytes, inodes;
	/* Owned by the trimmer while it runs: */
	struct group *groups;
	int count;
	struct usage freeing; /* of the discarded directories that may still be on the disk */
	struct scratch_directory *discarded;
	int64_t expire_at_ms, warn_at_ms;
} kept;

/* ---- the files that describe the directories ---- */

static const char *
format_label(const struct entry *entry, char label[NAME_MAX + 1])
{
	snprintf(label, NAME_MAX + 1, ".%s.%u.%u.%" PRIx64 ".%" PRIu64 ".%" PRIu64 ".%s", entry->name, entry->uid,
	    entry->gid, entry->group, entry->usage.bytes, entry->usage.inodes, entry->queue);
	return label;
}

static bool
parse_label(const char *label, struct entry *entry)
{
	char expected[NAME_MAX + 1];
	int len = 0;

	_Static_assert(LEFT_NAME_LEN == 16, "the format has this width");
	if (sscanf(label, ".%16[a-z0-9].%u.%u.%" SCNx64 ".%" SCNu64 ".%" SCNu64 ".%n", entry->name, &entry->uid,
		&entry->gid, &entry->group, &entry->usage.bytes, &entry->usage.inodes, &len) != 6)
		return false;
	snprintf(entry->queue, sizeof entry->queue, "%s", label + len);
	return strcmp(format_label(entry, expected), label) == 0;
}

/* ---- adding ---- */

static void
add_entry(const struct entry *entry)
{
	struct entry *copy = xmemdup(entry, sizeof *entry);

	kept.bytes += entry->usage.bytes;
	kept.inodes += entry->usage.inodes;
	copy->next = kept.added;
	while (!atomic_compare_exchange_weak(&kept.added, &copy->next, copy))
		continue;
}

static uint64_t
free_bytes_wanted(const struct directory_space *space)
{
	return MAX(space->bytes_total / FREE_PART, kept.conf.min_free_bytes);
}

/* Returns whether a directory would stay if all others went. A total of 0 means that the file system has no limit. */
static bool
has_room(struct usage usage)
{
	struct directory_space space;

	directory_space(kept.conf.scratch_fd, &space);
	if (space.bytes_total &&
	    (usage.bytes > space.bytes_total / USED_PART || space.bytes + kept.bytes < free_bytes_wanted(&space)))
		return false;
	return !space.inodes_total ||
	    (usage.inodes <= space.inodes_total / USED_PART &&
		space.inodes + kept.inodes >= space.inodes_total / FREE_PART);
}

/* The label comes first, so that no crash leaves a directory that would stay forever. Returns false with errno. */
static bool
move_directory(const struct scratch_directory *directory, const struct entry *entry)
{
	char label[NAME_MAX + 1];
	const int fd = directory_open_below(directory->scratch_fd, LEFT_DIRECTORY);

	if (fd < 0)
		return false;
	const bool moved = (geteuid() != 0 || fchmod(fd, 0711) == 0) &&
	    mknodat(fd, format_label(entry, label), S_IFREG | 0600, 0) == 0 &&
	    renameat(directory->scratch_fd, directory->name, fd, entry->name) == 0;
	const int error = errno;

	if (!moved)
		unlinkat(fd, format_label(entry, label), 0);
	close(fd);
	errno = error;
	return moved;
}

void
left_directories_keep(struct scratch_directory *directory)
{
	struct left_directory *request = directory->left;
	struct entry entry = { .uid = directory->confinement.identity.uid,
		.gid = directory->confinement.identity.gid,
		.group = request->group,
		.usage = { request->bytes, request->inodes + 1 }, /* with the label */
		.kept_ms = clock_wall_ms() };

	if (!kept.trimmer || !has_room(entry.usage))
		return;
	/* The search does the same, unless it has failed. A task cannot replace this entry of scratch/. */
	(void)!fchmodat(directory->scratch_fd, directory->name, S_IRWXU, 0);
	random_word(entry.name, LEFT_NAME_LEN);
	strcpy(entry.queue, directory->queue);
	if (!move_directory(directory, &entry)) {
		log_warning("runner: cannot keep the files that a task has left in scratch/%s: %s", directory->name,
		    strerror(errno));
		return;
	}
	directory->name[0] = '\0';
	strcpy(request->name, entry.name);
	request->keep_s = log_cleanup_get_age(kept.conf.logs_fd, entry.queue, RETAIN_AGE_MS / 1000);
	add_entry(&entry);
}

static void
load_entries(void)
{
	DIR *directory = directory_list(kept.conf.scratch_fd, LEFT_DIRECTORY);

	if (!directory)
		return;
	for (const struct dirent *child; (child = readdir(directory));) {
		struct entry entry = { 0 };
		struct stat label;

		if (!parse_label(child->d_name, &entry) ||
		    fstatat(dirfd(directory), child->d_name, &label, AT_SYMLINK_NOFOLLOW) != 0)
			continue;
		entry.kept_ms = (int64_t)label.st_mtim.tv_sec * 1000 + label.st_mtim.tv_nsec / 1000000;
		add_entry(&entry);
	}
	closedir(directory);
}

/* ---- the trimmer's thread ---- */

static int
compare_ages(const struct entry *one, const struct entry *other)
{
	return (one->kept_ms > other->kept_ms) - (one->kept_ms < other->kept_ms);
}

static void
take_added(void)
{
	struct entry *added = atomic_exchange(&kept.added, NULL), *entry, *next;

	LL_SORT(added, compare_ages);
	for (entry = added; entry; entry = next) {
		struct group *group;

		next = entry->next;
		HASH_FIND(hh, kept.groups, &entry->group, sizeof entry->group, group);
		if (!group) {
			group = xcalloc(1, sizeof *group);
			group->key = entry->group;
			HASH_ADD(hh, kept.groups, key, sizeof group->key, group);
		}
		DL_APPEND(group->entries, entry);
		group->count++;
		kept.count++;
	}
}

/* Discards the oldest directory of a group. Returns false if the group has been freed. */
static bool
discard_oldest(struct group *group)
{
	struct entry *entry = group->entries;
	const int fd = openat(kept.conf.scratch_fd, LEFT_DIRECTORY, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	char label[NAME_MAX + 1];

	if (fd >= 0) {
		scratch_discard(&kept.discarded, kept.conf.scratch_fd, fd, entry->name, entry->uid, entry->gid);
		unlinkat(fd, format_label(entry, label), 0);
		close(fd);
	}
	kept.bytes -= entry->usage.bytes;
	kept.inodes -= entry->usage.inodes;
	kept.freeing.bytes += entry->usage.bytes;
	kept.freeing.inodes += entry->usage.inodes;
	kept.count--;
	DL_DELETE(group->entries, entry);
	free(entry);
	if (--group->count > 0)
		return true;
	HASH_DEL(kept.groups, group);
	free(group);
	return false;
}

static void
discard_expired(void)
{
	struct group *group, *next;

	HASH_ITER (hh, kept.groups, group, next) {
		const int64_t age_s =
		    log_cleanup_get_age(kept.conf.logs_fd, group->entries->queue, RETAIN_AGE_MS / 1000);

		while ((clock_wall_ms() - group->entries->kept_ms) / 1000 >= age_s && discard_oldest(group))
			continue;
	}
}

static struct group *
find_largest_group(void)
{
	struct group *largest = kept.groups;

	for (struct group *group = kept.groups; group; group = group->hh.next)
		if (group->count > largest->count ||
		    (group->count == largest->count && compare_ages(group->entries, largest->entries) < 0))
			largest = group;
	return largest;
}

static bool
exceeds_limits(const struct directory_space *space)
{
	if (space->bytes_total &&
	    (kept.bytes > space->bytes_total / USED_PART ||
		space->bytes + kept.freeing.bytes < free_bytes_wanted(space)))
		return true;
	if (space->inodes_total &&
	    (kept.inodes > space->inodes_total / USED_PART ||
		space->inodes + kept.freeing.inodes < space->inodes_total / FREE_PART))
		return true;
	return kept.count > DIRECTORIES_MAX;
}

static void
trim(void *context)
{
	struct directory_space space;

	(void)context;
	take_added();
	if (!scratch_is_removing())
		kept.freeing = (struct usage){ 0 };
	directory_space(kept.conf.scratch_fd, &space);
	if (clock_boot_ms() >= kept.expire_at_ms) {
		kept.expire_at_ms = clock_boot_ms() + EXPIRE_EVERY_MS;
		discard_expired();
	}
	while (kept.groups && exceeds_limits(&space)) {
		discard_oldest(find_largest_group());
		if (clock_boot_ms() < kept.warn_at_ms)
			continue;
		kept.warn_at_ms = clock_boot_ms() + WARN_EVERY_MS;
		log_warning("runner: removing files that tasks have left before their time, to free disk space");
	}
}

/* ---- the loop ---- */

static void
on_trimmed(void *context)
{
	struct scratch_directory *discarded = kept.discarded;

	(void)context;
	kept.discarded = NULL;
	kept.is_trimming = false;
	kept.conf.on_discarded(kept.conf.context, discarded);
	if (kept.is_wanted)
		left_directories_trim();
}

void
left_directories_trim(void)
{
	kept.is_wanted = kept.is_trimming;
	if (kept.is_trimming || kept.inodes == 0)
		return;
	kept.is_trimming = true;
	thread_call_send(kept.trimmer);
}

bool
left_directories_begin(struct event_base *base, const struct left_directories_conf *conf)
{
	kept.conf = *conf;
	load_entries();
	kept.trimmer = thread_call_new(base, trim, on_trimmed, NULL);
	return kept.trimmer != NULL;
}
