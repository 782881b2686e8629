/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reuse.c: records the files in a scratch directory, and restores that state; see reuse.h.
 */
#include "config.h"

#include "workerd/unprivileged/transfer/reuse.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/sha256.h"
#include "core/util/alloc.h"
#include "io/directory.h"
#include "workerd/unprivileged/transfer/changes.h"
#include "workerd/unprivileged/transfer/kept.h"

#define TICK_POLLS 20                 /* of 1 ms; the kernel's coarse clock advances every 10 ms or less */
#define COMPARED_BYTES_MAX (64 << 20) /* comparing more would delay the result noticeably */
#define RESTORE_SECONDS 2             /* the result of the task waits, so much output is removed in the background */
#define RESTORED_PER_SECOND 10000     /* entries */
#define LAYOUT_FLAGS (FS_INDEX_FL | FS_EXTENT_FL | FS_INLINE_DATA_FL) /* the file system changes these by itself */

struct stamp {
	struct stat file;
	bool is_shared;                    /* other tasks change its ctime when they link it */
	char attributes[SHA256_TEXT_SIZE]; /* of a directory: the digest of its flags, ACLs and extended attributes */
};

/* The contents of the file. The text of the manifest follows. */
struct snapshot {
	size_t count; /* of entries */
	bool compares_contents;
	struct stamp top, stamps[];
};

static bool
digest_attributes(int fd, char digest[SHA256_TEXT_SIZE])
{
	char data[8192];
	long flags = 0;
	const ssize_t names_len = flistxattr(fd, data, sizeof data / 2);
	ssize_t len = names_len < 0 && errno == ENOTSUP ? 0 : names_len;

	for (const char *name = data; len >= 0 && name < data + names_len; name += strlen(name) + 1) {
		const size_t room = sizeof data - sizeof flags - (size_t)len;
		const ssize_t value_len = room ? fgetxattr(fd, name, data + len, room) : -1;

		len = value_len < 0 ? -1 : len + value_len;
	}
	if (len < 0)
		return false;
	ioctl(fd, FS_IOC_GETFLAGS, &flags); /* not every file system has flags */
	flags &= ~LAYOUT_FLAGS;
	memcpy(data + len, &flags, sizeof flags);
	sha256_hex(data, (size_t)len + sizeof flags, digest);
	return true;
}

static bool
is_later(struct timespec time, struct timespec other)
{
	return time.tv_sec > other.tv_sec || (time.tv_sec == other.tv_sec && time.tv_nsec > other.tv_nsec);
}

static bool
is_same_time(struct timespec time, struct timespec other)
{
	return time.tv_sec == other.tv_sec && time.tv_nsec == other.tv_nsec;
}

/* ---- recording ---- */

static bool
take_stamp(const char *path, struct stamp *stamp)
{
	if (lstat(path, &stamp->file) != 0)
		return false;
	if (!S_ISDIR(stamp->file.st_mode))
		return true;
	const int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return false;
	const bool known = digest_attributes(fd, stamp->attributes);
	close(fd);
	return known;
}

static bool
has_changed_since(int fd, const struct stat *before)
{
	struct stat after;

	return fstat(fd, &after) == 0 && is_later(after.st_ctim, before->st_ctim);
}

/* Sets record->compares_contents in the file, which is younger than all others. Returns false if ctime is useless. */
static bool
probe_file_system(int fd, uint64_t bytes)
{
	struct timespec now;
	struct stat before;

	if (fstat(fd, &before) != 0)
		return false;
	for (int i = 0; i < TICK_POLLS; i++, usleep(1000))
		if (clock_gettime(CLOCK_REALTIME_COARSE, &now) == 0 && is_later(now, before.st_ctim))
			break;
	volatile struct snapshot *record = mmap(NULL, sizeof *record, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	if (record == MAP_FAILED)
		return false;
	/*
	 * The read maps the page, after which tmpfs notices no write. It is of another member, because a compiler may
	 * fuse a read and a write of one place into a single instruction.
	 */
	(void)record->count;
	record->compares_contents = true;
	const bool notices = has_changed_since(fd, &before);
	record->compares_contents = !notices;
	munmap((void *)record, sizeof *record);
	return notices || (bytes <= COMPARED_BYTES_MAX && futimens(fd, NULL) == 0 && has_changed_since(fd, &before));
}

/* The files of one member must leave no trace in the directories of all, and those of the next must fit into them. */
static bool
is_independent(const struct manifest *common, const struct manifest *placed)
{
	bool has_own = false;

	EACH_ENTRY (entry, placed) {
		if (entry->flags & ENTRY_MEMBER && manifest_find(common, entry->path))
			return false;
		has_own |= entry->flags & ENTRY_MEMBER;
	}
	EACH_ENTRY (entry, common)
		if (has_own && entry->type == ENTRY_DIRECTORY && (entry->mode & S_IRWXU) != S_IRWXU)
			return false;
	return true;
}

bool
reuse_save(const struct manifest *placed, int fd)
{
	struct manifest common = { 0 };
	uint64_t private_bytes = 0;
	size_t len;

	EACH_ENTRY (entry, placed)
		if (!(entry->flags & ENTRY_MEMBER))
			manifest_add(&common, entry);
	changes_describe(&common);
	const size_t size = sizeof(struct snapshot) + common.count * sizeof(struct stamp);
	struct snapshot *record = xcalloc(1, size);
	char *text = manifest_format(&common, &len);
	bool saved = is_independent(&common, placed) && take_stamp(".", &record->top);

	record->count = common.count;
	for (size_t i = 0; saved && i < common.count; i++) {
		const struct manifest_entry *entry = &common.entries[i];
		struct stamp *stamp = &record->stamps[i];

		saved = entry->type == ENTRY_DELETED || take_stamp(entry->path, stamp);
		stamp->is_shared = entry->flags & ENTRY_SHARED && stamp->file.st_nlink > 1;
		private_bytes += stamp->is_shared ? 0 : entry->size;
	}
	saved = saved && pwrite(fd, record, size, 0) == (ssize_t)size &&
	    pwrite(fd, text, len, (off_t)size) == (ssize_t)len && probe_file_system(fd, private_bytes);
	free(text);
	free(record);
	manifest_free(&common);
	return saved;
}

/* Returns the new record, or NULL. */
static struct snapshot *
load_record(int fd, struct manifest *common)
{
	const off_t size = lseek(fd, 0, SEEK_END);

	if (size < (off_t)sizeof(struct snapshot))
		return NULL;
	struct snapshot *record = xmalloc((size_t)size);
	if (pread(fd, record, (size_t)size, 0) == size &&
	    record->count <= ((size_t)size - sizeof *record) / sizeof(struct stamp)) {
		const char *text = (const char *)(record->stamps + record->count);

		if (manifest_parse(common, text, (size_t)((char *)record + size - text),
			&(struct manifest_report){ 0 }) &&
		    common->count == record->count)
			return record;
	}
	free(record);
	return NULL;
}

bool
reuse_load(struct manifest *common, int fd)
{
	struct snapshot *record = load_record(fd, common);
	const bool loaded = record != NULL;

	free(record);
	return loaded;
}

/* ---- restoring ---- */

struct restoring {
	struct snapshot *record;
	struct manifest common;
	size_t missing; /* the entries that have not been found yet */
};

static bool
is_same_inode(const struct stat *file, const struct stat *old)
{
	return file->st_dev == old->st_dev && file->st_ino == old->st_ino && file->st_uid == old->st_uid &&
	    file->st_gid == old->st_gid && (file->st_mode & S_IFMT) == (old->st_mode & S_IFMT);
}

static bool
has_contents(const struct manifest_entry *entry)
{
	struct manifest_entry local;
	const bool same = manifest_read_local(AT_FDCWD, entry->path, &local) && manifest_same(entry, &local);

	manifest_free_entry(&local);
	return same;
}

static bool restore_directory(struct restoring *, int parent, const char *name, const char *path, const struct stamp *);

static bool
restore_child(struct restoring *restoring, int parent, const char *name, const char *path)
{
	const struct manifest_entry *entry = manifest_find(&restoring->common, path);
	struct stat file;

	if (!entry || entry->type == ENTRY_DELETED)
		return unlinkat(parent, name, 0) == 0 ||
		    (errno == EISDIR && directory_remove_contents(path) && unlinkat(parent, name, AT_REMOVEDIR) == 0);
	const struct stamp *stamp = &restoring->record->stamps[entry - restoring->common.entries];
	restoring->missing--;
	if (entry->type == ENTRY_DIRECTORY)
		return restore_directory(restoring, parent, name, path, stamp);
	if (fstatat(parent, name, &file, AT_SYMLINK_NOFOLLOW) != 0 || !is_same_inode(&file, &stamp->file))
		return false;
	if (stamp->is_shared)
		return file.st_mode == stamp->file.st_mode && file.st_size == stamp->file.st_size &&
		    is_same_time(file.st_mtim, stamp->file.st_mtim);
	return is_same_time(file.st_ctim, stamp->file.st_ctim) &&
	    (!restoring->record->compares_contents || has_contents(entry));
}

static bool
restore_attributes(int fd, const struct stamp *stamp)
{
	const struct stat *old = &stamp->file;
	char attributes[SHA256_TEXT_SIZE];
	struct stat file;

	if (fstat(fd, &file) != 0)
		return false;
	if (file.st_mode != old->st_mode || !is_same_time(file.st_mtim, old->st_mtim))
		if ((file.st_mode != old->st_mode && fchmod(fd, old->st_mode & ALLPERMS) != 0) ||
		    futimens(fd, (struct timespec[]){ old->st_atim, old->st_mtim }) != 0 || fstat(fd, &file) != 0)
			return false;
	return file.st_mode == old->st_mode && digest_attributes(fd, attributes) &&
	    strcmp(attributes, stamp->attributes) == 0;
}

static bool
restore_directory(struct restoring *restoring, int parent, const char *name, const char *path,
    const struct stamp *stamp)
{
	struct stat file;

	if (fstatat(parent, name, &file, AT_SYMLINK_NOFOLLOW) != 0 || !is_same_inode(&file, &stamp->file) ||
	    ((file.st_mode & S_IRWXU) != S_IRWXU &&
		fchmodat(parent, name, (file.st_mode & ALLPERMS) | S_IRWXU, 0) != 0))
		return false;
	DIR *directory = directory_list(parent, name);
	bool restored = true;

	if (!directory)
		return false;
	for (const struct dirent *child; restored && (errno = 0, child = readdir(directory));) {
		if (strcmp(child->d_name, ".") == 0 || strcmp(child->d_name, "..") == 0)
			continue;
		char *child_path = xasprintf("%s%s%s", path, path[0] ? "/" : "", child->d_name);
		restored = restore_child(restoring, dirfd(directory), child->d_name, child_path);
		free(child_path);
	}
	restored = restored && errno == 0 && restore_attributes(dirfd(directory), stamp);
	closedir(directory);
	return restored;
}

bool
reuse_restore(int fd)
{
	struct restoring restoring = { 0 };

	restoring.record = load_record(fd, &restoring.common);
	EACH_ENTRY (entry, &restoring.common)
		restoring.missing += entry->type != ENTRY_DELETED;
	alarm(RESTORE_SECONDS + (unsigned)(restoring.missing / RESTORED_PER_SECOND));
	const bool restored = restoring.record &&
	    restore_directory(&restoring, AT_FDCWD, ".", "", &restoring.record->top) && restoring.missing == 0;
	alarm(0);
	manifest_free(&restoring.common);
	free(restoring.record);
	return restored;
}
