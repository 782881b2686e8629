/* SPDX-License-Identifier: Apache-2.0 */
/*
 * directory.c: the backend that keeps each object in a file. A file is written below BACKEND_SCRATCH, and gets its
 * name only when it is complete and on disk.
 */
#include "config.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#include "base/sha256.h"
#include "core/util/alloc.h"
#include "io/directory.h"
#include "io/random.h"
#include "store/backend.h"

#define READ_SIZE (512 << 10) /* large enough to hide the cost of switching threads */
/* The disk often also holds ZooKeeper's log or a worker's output, so the smaller of these amounts stays free. */
#define RESERVE_PERCENT 5
#define RESERVE_MAX (1 << 30)
#define PUBLISH_TRIES 5  /* a removal may delete an empty directory that has just been created */
#define DURABLE_MAX 8192 /* a queue has 256 directories of pieces */
#define FUSE_MAGIC 0x65735546

static int root = -1;
static bool reuses_handles; /* a new directory may get the file handle of a removed one */
/* A hash table of directories whose whole path is known to be on disk; see identify_directory(). */
static _Atomic uint64_t durable[DURABLE_MAX];

static enum backend_status
fail_with_errno(const char *action)
{
	if (errno == ENOSPC || errno == EDQUOT)
		return backend_fail(BACKEND_FULL, "the disk of %s is full; free space with 'zkq prune'",
		    backend.location);
	return backend_fail(BACKEND_FAILED, "cannot %s %s: %m", action, backend.location);
}

static enum backend_status
fail_unless_missing(const char *action)
{
	return errno == ENOENT ? BACKEND_MISSING : fail_with_errno(action);
}

static int64_t
count_free_bytes(void)
{
	struct directory_space space;

	directory_space(root, &space);
	if (space.bytes == 0)
		return -1;
	const uint64_t reserve = MIN(space.bytes_total / 100 * RESERVE_PERCENT, RESERVE_MAX);
	return (int64_t)(space.bytes - MIN(space.bytes, reserve));
}

/* ---- writing; the helpers return false with errno ---- */

static bool
write_file(const char *name, const char *data, size_t len)
{
	const int fd = openat(root, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	ssize_t count;

	if (fd < 0)
		return false;
	for (; len > 0 && (count = write(fd, data, len)) > 0; len -= (size_t)count)
		data += count;
	const bool written = len == 0 && fsync(fd) == 0;
	return close(fd) == 0 && written;
}

/* Computes the checksum while the disk is busy. errno is ECANCELED if it is not sha256. */
static bool
write_and_verify(const char *name, const char *data, size_t len, const char *sha256)
{
	char actual[SHA256_TEXT_SIZE];
	struct hash_job job;

	hash_job_start(&job, data, len, actual);
	const bool written = write_file(name, data, len);
	const int error = errno;
	hash_job_wait(&job);
	errno = written ? ECANCELED : error;
	return written && strcmp(actual, sha256) == 0;
}

static bool
make_directory(const char *name)
{
	return mkdirat(root, name, 0700) == 0 || errno == EEXIST;
}

static bool
sync_directory(const char *name)
{
	const int fd = openat(root, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0)
		return false;
	const bool synced = fsync(fd) == 0 || errno == EINVAL; /* some network file systems have nothing to sync */
	return close(fd) == 0 && synced;
}

/*
 * Returns a hash that identifies a directory, or 0 if the file system cannot. Any instance may remove a directory and
 * create it again. The new one may have the same inode number, but it has another file handle.
 */
static uint64_t
identify_directory(const char *name)
{
	if (reuses_handles)
		return 0;

	struct file_handle *handle = xcalloc(1, sizeof *handle + MAX_HANDLE_SZ);
	char sha256[SHA256_TEXT_SIZE];
	uint64_t identity = 0;
	int mount_id;

	handle->handle_bytes = MAX_HANDLE_SZ;
	if (name_to_handle_at(root, name, handle, &mount_id, 0) == 0) {
		sha256_hex(handle, sizeof *handle + handle->handle_bytes, sha256);
		sscanf(sha256, "%16" SCNx64, &identity);
	}
	free(handle);
	return identity;
}

/*
 * Makes the path of a file or directory durable. Syncing a directory flushes the disk's cache even if nothing has
 * changed, so the directories above the parent are synced only once. This relies on directories never being renamed.
 */
static bool
sync_path(const char *name)
{
	const char *slash = strrchr(name, '/');
	char parent[OBJECT_NAME_SIZE];

	if (!slash)
		return sync_directory(".");
	snprintf(parent, sizeof parent, "%.*s", (int)(slash - name), name);
	const uint64_t identity = identify_directory(parent);

	if (!sync_directory(parent))
		return false;
	if (identity != 0 && durable[identity % DURABLE_MAX] == identity)
		return true;
	if (!sync_path(parent))
		return false;
	durable[identity % DURABLE_MAX] = identity;
	return true;
}

/* Calls visit for each directory on the path to name, from the root on. */
static bool
visit_parents(const char *name, bool (*visit)(const char *parent))
{
	char parent[OBJECT_NAME_SIZE];
	bool good = visit(".");

	assert(strlen(name) < sizeof parent);
	for (const char *slash = name; good && (slash = strchr(slash, '/')); slash++) {
		snprintf(parent, sizeof parent, "%.*s", (int)(slash - name), name);
		good = visit(parent);
	}
	return good;
}

/* NFS cannot rename without replacing, and some other file systems have no hard links. */
static bool
publish_file(const char *scratch, const char *name)
{
	for (int try = 0; try < PUBLISH_TRIES; try++) {
		if (renameat2(root, scratch, root, name, RENAME_NOREPLACE) == 0 ||
		    (errno == EINVAL && linkat(root, scratch, root, name, 0) == 0))
			return true;
		if (errno != ENOENT || (!visit_parents(name, make_directory) && errno != ENOENT))
			break;
	}
	return false;
}

/* room is the number of bytes that may be written, or -1 for no limit. */
static enum backend_status
put_file(const char *name, const void *data, size_t len, const char *sha256, int64_t room)
{
	enum backend_status status = BACKEND_OK;
	char scratch[OBJECT_NAME_SIZE];

	snprintf(scratch, sizeof scratch, BACKEND_SCRATCH "/%016" PRIx64, random_number());
	if (directory_can_access(root, name, F_OK)) {
		status = BACKEND_EXISTS;
	} else if (room >= 0 && (uint64_t)room < len) {
		errno = ENOSPC;
		status = fail_with_errno("write to");
	} else if (!make_directory(BACKEND_SCRATCH) ||
	    !(sha256 ? write_and_verify(scratch, data, len, sha256) : write_file(scratch, data, len)) ||
	    !publish_file(scratch, name)) {
		if (errno == EEXIST || errno == ECANCELED)
			status = errno == EEXIST ? BACKEND_EXISTS : BACKEND_MISSING;
		else
			status = fail_with_errno("write to");
	}
	unlinkat(root, scratch, 0);
	/* Another writer may have created the file or a parent, and not have synced it yet. */
	if ((status == BACKEND_OK || status == BACKEND_EXISTS) && !sync_path(name))
		return fail_with_errno("write to");
	return status;
}

static enum backend_status
put_verified(const char *name, const void *data, size_t len, const char *sha256)
{
	return put_file(name, data, len, sha256, count_free_bytes());
}

static enum backend_status
put_in_reserve(const char *name, const void *data, size_t len)
{
	return put_file(name, data, len, NULL, -1);
}

static enum backend_status
put_object(const char *name, const void *data, size_t len)
{
	return put_verified(name, data, len, NULL);
}

static enum backend_status
touch_object(const char *name)
{
	return utimensat(root, name, NULL, AT_SYMLINK_NOFOLLOW) == 0 ? BACKEND_OK : fail_unless_missing("write to");
}

static enum backend_status
remove_object(const char *name)
{
	if (unlinkat(root, name, 0) != 0 && errno != ENOENT)
		return fail_with_errno("delete from");
	char *parent = xstrdup(name);
	for (char *slash; (slash = strrchr(parent, '/'));) {
		*slash = '\0';
		if (strcmp(parent, BACKEND_SCRATCH) == 0 || unlinkat(root, parent, AT_REMOVEDIR) != 0)
			break;
	}
	free(parent);
	return BACKEND_OK;
}

/* ---- reading ---- */

static enum backend_status
read_object(const char *name, uint64_t offset, void *data, size_t len)
{
	const int fd = openat(root, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
	ssize_t count = 0;
	size_t done = 0;

	if (fd < 0)
		return fail_unless_missing("read from");
	while (done < len && (count = pread(fd, (char *)data + done, len - done, (off_t)(offset + done))) > 0)
		done += (size_t)count;
	if (count == 0)
		errno = ENODATA;
	const enum backend_status status = done == len ? BACKEND_OK : fail_with_errno("read from");
	close(fd);
	return status;
}

/* NFS caches that a name is missing until it revalidates the directory, which opening the directory forces. */
static bool
refresh_directory(const char *name)
{
	const int fd = openat(root, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	return fd >= 0 && close(fd) == 0;
}

static enum backend_status
stat_object(const char *name, struct object_info *info)
{
	struct stat file;

	if ((backend.shared && !visit_parents(name, refresh_directory)) ||
	    fstatat(root, name, &file, AT_SYMLINK_NOFOLLOW) != 0)
		return fail_unless_missing("read from");
	*info = (struct object_info){ (uint64_t)file.st_size, file.st_mtime };
	return BACKEND_OK;
}

static enum backend_status list_objects(const char *prefix, object_visit_fn *visit, void *context);

static enum backend_status
list_entry(const char *prefix, const char *entry, object_visit_fn *visit, void *context)
{
	char name[OBJECT_NAME_SIZE];
	struct stat file;

	/* No object has such a name. */
	if (entry[0] == '.' || strcmp(entry, "lost+found") == 0 ||
	    (size_t)snprintf(name, sizeof name, "%s%s", prefix, entry) >= sizeof name - 1)
		return BACKEND_OK;
	if (fstatat(root, name, &file, AT_SYMLINK_NOFOLLOW) != 0)
		return errno == ENOENT ? BACKEND_OK : fail_with_errno("list");
	if (S_ISDIR(file.st_mode))
		return list_objects(strcat(name, "/"), visit, context);
	visit(context, name, &(struct object_info){ (uint64_t)file.st_size, file.st_mtime });
	return BACKEND_OK;
}

static enum backend_status
list_objects(const char *prefix, object_visit_fn *visit, void *context)
{
	DIR *listing = directory_list(root, *prefix ? prefix : ".");
	enum backend_status status = BACKEND_OK;
	const struct dirent *entry;

	if (!listing)
		return errno == ENOENT ? BACKEND_OK : fail_with_errno("list");
	for (errno = 0; status == BACKEND_OK && (entry = readdir(listing)); errno = 0)
		status = list_entry(prefix, entry->d_name, visit, context);
	if (errno != 0 && errno != ENOENT)
		status = fail_with_errno("list");
	closedir(listing);
	return status;
}

static bool
is_network_file_system(void)
{
	/* The magic numbers of NFS, CephFS, CIFS, SMB2, Lustre, GPFS and BeeGFS. */
	static const uint32_t types[] = { 0x6969, 0xc36400, 0xff534d42, 0xfe534d42, 0xbd00bd0, 0x47504653, 0x19830326 };
	struct statfs system;

	if (fstatfs(root, &system) != 0)
		return false;
	for (size_t i = 0; i < sizeof types / sizeof *types; i++)
		if ((uint32_t)system.f_type == types[i])
			return true;
	return false;
}

/* The handles of FUSE are unique only if its server counts the generations of inodes, which is optional. */
static bool
may_reuse_handles(void)
{
	struct statfs system;

	return fstatfs(root, &system) != 0 || system.f_type == FUSE_MAGIC;
}

bool
backend_open_directory(const char *path)
{
	root = directory_open(path);
	if (root < 0 || !directory_can_access(root, ".", W_OK | X_OK)) {
		backend_fail(BACKEND_FAILED,
		    "cannot use the directory %s: %m; make it writable for this user, or "
		    "choose another with --directory",
		    path);
		return false;
	}
	reuses_handles = may_reuse_handles();
	backend = (struct backend){ .location = path,
		.shared = is_network_file_system(),
		.read_size = READ_SIZE,
		.put = put_object,
		.put_verified = put_verified,
		.put_in_reserve = put_in_reserve,
		.read = read_object,
		.stat = stat_object,
		.touch = touch_object,
		.remove = remove_object,
		.list = list_objects,
		.free_bytes = count_free_bytes };
	return true;
}
