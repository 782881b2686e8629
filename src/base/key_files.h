/* SPDX-License-Identifier: Apache-2.0 */
/*
 * key_files.h: the local files with a client's access keys and personal tokens, which must not travel with a directory
 * that is sent to a task. Any thread may call these functions, which block on the file system.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

struct key_file_id {
	char *path; /* absolute */
	dev_t device;
	ino_t inode;
};

/* All zeros is the empty list. */
struct key_files {
	struct key_file_id *list;
	int count;
};

/*
 * Returns the regular files that begin with a key or token, among file and the files in keys/ below the directories.
 * The arguments are those of credential_read(), and either may be NULL. Files that the client does not use at present,
 * such as backup copies, are included. Release the list with key_files_free().
 */
struct key_files key_files_find(const char *file, const char *const *directories);
/* Returns whether a file is in the list, under any of its names. files may be NULL. */
bool key_files_contain(const struct key_files *files, dev_t device, ino_t inode);
void key_files_free(struct key_files *files);
