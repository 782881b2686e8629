/* SPDX-License-Identifier: Apache-2.0 */
/*
 * key_file.h: the key files that zkq admin creates and changes.
 *
 * The path of the admin key comes from --auth-file. The default is keys/admin next to the file given with --config, or
 * else /etc/zkq/keys/admin for root and ~/.config/zkq/keys/admin for other users. With ZKQ_AUTH, there is no file. The
 * files of limited keys are in the same directory, and are named after their keys.
 */
#pragma once

#include <stdbool.h>

#include "base/credential.h"

struct key_file {
	const char *name;             /* of the key, such as "admin" or "render.read"; or CREDENTIAL_TOKEN_NAME */
	const char *group;            /* the Unix group that is to read the file; NULL = unchanged, or the default */
	char *path;                   /* NULL if ZKQ_AUTH is used instead */
	struct credential credential; /* the keys in the file; count is 0 if it does not exist */
	char readers[96];             /* describes the readers of a newly written file, e.g. "root and group zkq" */
	char *lock_path;              /* set while lock_fd holds the lock of key_file_lock() */
	int lock_fd;
};

/*
 * Reads the file of the key file->name. Sets file->path unless it is set already. Returns 0, or the exit code after
 * printing an error. Call key_file_free() in either case.
 */
int key_file_read(struct key_file *file);
/* Like key_file_read(), but if the file does not exist, uses a readable one in the other key directory. */
int key_file_read_any(struct key_file *file);
/*
 * Prevents other commands from changing a file that has been read, until key_file_free(), and reads it again. With
 * create, a missing directory is created. Returns 0, or the exit code after printing an error. Does not wait.
 */
int key_file_lock(struct key_file *file, bool create);
/* Returns the limited keys in the files next to the admin key's, one per line. The caller frees the text. */
char *key_file_read_limited(const struct key_file *admin);
/* Returns 0 if group is NULL or exists, and otherwise the exit code after printing an error. */
int key_file_check_group(const char *group);
/* Returns whether a file that has been read contains anything but limited keys with the name file->name. */
bool key_file_has_other_key(const struct key_file *file);
/*
 * Checks that writing a limited key to a file that has been read would destroy no key with another name. Returns 0, or
 * the exit code after printing an error.
 */
int key_file_check_contents(const struct key_file *file);
/*
 * Rewrites the file with a newly generated key if new_key is set, followed by the first 'keep' existing keys, and reads
 * it again. An existing file is replaced atomically. A missing file is created with its directory, and never overwrites
 * one that another process has created meanwhile. Returns 0, or the exit code after printing an error.
 */
int key_file_write(struct key_file *file, bool new_key, int keep);
/* Releases the lock, if it is held, and the memory that file owns. */
void key_file_free(struct key_file *file);
/* Saves the file under another name before its keys are replaced, and tells the user. Returns 0 or an exit status. */
int key_file_back_up(const struct key_file *file);
