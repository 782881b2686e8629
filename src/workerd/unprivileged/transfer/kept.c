/* SPDX-License-Identifier: Apache-2.0 */
/*
 * kept.c: links or clones files from and to the directory of kept files; see kept.h.
 */
#include "config.h"

#include "workerd/unprivileged/transfer/kept.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "io/directory.h"

#define CLONED_BYTES_MIN (1 << 20) /* a smaller file is copied about as fast */
#define WRITE_BITS (S_IWUSR | S_IWGRP | S_IWOTH)

void
kept_mark_shared(struct manifest *manifest, char *const *paths)
{
	for (; *paths; paths++) {
		char *top = path_normalize(*paths);

		EACH_ENTRY (entry, manifest) {
			if (entry->type == ENTRY_FILE && path_is_within(entry->path, top)) {
				entry->flags |= ENTRY_SHARED;
				entry->mode &= ~(mode_t)WRITE_BITS;
			}
		}
		free(top);
	}
}

/* Sets the name that a file has when it is kept. Returns false if it is not one to keep. */
static bool
name_kept(int kept_fd, const struct manifest_entry *entry, char name[NAME_MAX])
{
	const bool is_shared = entry->flags & ENTRY_SHARED;

	snprintf(name, NAME_MAX, "%s.%o.%lld.%ld%s", entry->checksum, entry->mode, (long long)entry->mtime.tv_sec,
	    entry->mtime.tv_nsec, is_shared ? "" : ".clone");
	return kept_fd >= 0 && entry->type == ENTRY_FILE && !(entry->flags & (ENTRY_NO_TIME | ENTRY_MEMBER)) &&
	    (is_shared || (entry->size >= CLONED_BYTES_MIN && directory_can_clone(kept_fd)));
}

static bool
is_intact(int kept_fd, const char *name, const struct manifest_entry *entry)
{
	struct stat file;

	return fstatat(kept_fd, name, &file, AT_SYMLINK_NOFOLLOW) == 0 && file.st_mode == (S_IFREG | entry->mode) &&
	    (uint64_t)file.st_size == entry->size && file.st_mtim.tv_sec == entry->mtime.tv_sec &&
	    file.st_mtim.tv_nsec == entry->mtime.tv_nsec;
}

/* Creates a hard link or a reflink. Leaves nothing if that fails. */
static bool
duplicate(int from, const char *name, int to, const char *new_name, const struct manifest_entry *entry)
{
	if (entry->flags & ENTRY_SHARED)
		return linkat(from, name, to, new_name, 0) == 0;
	const int source = openat(from, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);

	if (source < 0)
		return false;
	const int fd = openat(to, new_name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	/* Setting the mode of the source renews its ctime, which is the time of its last use. */
	const bool cloned = fd >= 0 && directory_clone_file(source, fd) && fchmod(fd, entry->mode) == 0 &&
	    futimens(fd, (struct timespec[]){ { .tv_nsec = UTIME_OMIT }, entry->mtime }) == 0 &&
	    fchmod(source, entry->mode) == 0;

	if (fd >= 0)
		close(fd);
	if (fd >= 0 && !cloned)
		unlinkat(to, new_name, 0);
	close(source);
	return cloned;
}

enum kept_answer
kept_provide(int kept_fd, const struct manifest_entry *entry)
{
	char name[NAME_MAX];
	const char *base;

	if (!name_kept(kept_fd, entry, name))
		return KEPT_WANTED;
	if (!is_intact(kept_fd, name, entry))
		return KEPT_MISSING;
	const int parent = manifest_open_parent(AT_FDCWD, entry->path, true, &base);
	if (parent < 0)
		return KEPT_WANTED;
	const bool provided = duplicate(kept_fd, name, parent, base, entry);
	close(parent);
	return provided ? KEPT_PROVIDED : KEPT_WANTED;
}

bool
kept_add(int kept_fd, const struct manifest_entry *entry)
{
	char name[NAME_MAX];

	if (!name_kept(kept_fd, entry, name) || is_intact(kept_fd, name, entry))
		return false;
	unlinkat(kept_fd, name, 0);
	return duplicate(AT_FDCWD, entry->path, kept_fd, name, entry);
}
