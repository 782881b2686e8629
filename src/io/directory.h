/* SPDX-License-Identifier: Apache-2.0 */
/*
 * directory.h: helpers for a daemon's private directories and small state files.
 */
#pragma once

#include <dirent.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/*
 * Opens the directory path, creating it and its missing parents with mode 0700. Returns a descriptor, or -1 with errno.
 */
int directory_open(const char *path);
/*
 * Opens the subdirectory name of the directory fd, creating it with mode 0700 if necessary. Does not follow a symbolic
 * link, and fails with EINVAL if name contains a slash or begins with a dot. Returns a descriptor, or -1 with errno.
 */
int directory_open_below(int fd, const char *name);
/* Like access(2) for the file name below fd. Returns false with errno if mode is not granted. */
bool directory_can_access(int fd, const char *name, int mode);
/* Ownership for a file that root creates on behalf of a user. The group gets read access; gid 0 = only root's group. */
struct owner {
	uid_t uid;
	gid_t gid;
};
/* Sets the owner of an open file, with mode 0640. Does nothing if owner is NULL. Returns 0, or -1 with errno. */
int directory_set_owner(int fd, const struct owner *owner);
/*
 * Like directory_open_below(), for a directory whose files will belong to owner. We keep ownership of the directory, so
 * that no other user can place a link in it. The owner's group may list it, and all users may access its files by name.
 */
int directory_open_for_owner(int fd, const char *name, const struct owner *owner);
/*
 * Opens the file subdirectory/name below fd for reading, without following symbolic links or blocking on a FIFO.
 * Returns a descriptor, or -1 with errno.
 */
int directory_open_file(int fd, const char *subdirectory, const char *name);
/*
 * Locks the directory fd through a file named "lock". The lock lasts until this process exits and is not inherited by
 * children. Call this only once per process and directory. Returns 0 on success, -1 with errno on error, or 1 if
 * another process holds the lock; *holder is then its pid, or 0 if it has just released the lock.
 */
int directory_lock(int fd, int *holder);
/* Free and total space of a file system. */
struct directory_space {
	uint64_t bytes, bytes_total;   /* bytes: free for this user; 0 = unknown, 1 = full or almost out of inodes */
	uint64_t inodes, inodes_total; /* free and total inodes; a total of 0 = not counted by this file system */
};

void directory_space(int fd, struct directory_space *space);
/* Makes the empty file to a reflink of the file from. Returns false with errno. */
bool directory_clone_file(int from, int to);
/* Returns whether the file system of the writable directory fd has reflinks. Only the first call tests that. */
bool directory_can_clone(int fd);
/* Reads up to size - 1 bytes of the file name below fd and appends a NUL. Returns the length, or -1 with errno. */
int directory_read(int fd, const char *name, char *buffer, size_t size);
/* Atomically replaces the file name below fd with text, without fsync. Returns 0, or -1 with errno. */
int directory_write(int fd, const char *name, const char *text);
/* Opens the directory name below parent for readdir(3), without following a link. Returns NULL with errno. */
DIR *directory_list(int parent, const char *name);
/*
 * Removes everything below the directory path, at any depth, as far as this process is permitted to. Does not follow
 * symbolic links or enter mount points. Returns whether the directory is empty.
 */
bool directory_remove_contents(const char *path);
