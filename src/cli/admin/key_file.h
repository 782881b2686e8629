/* SPDX-License-Identifier: Apache-2.0 */
/*
 * key_file.h: the file with the admin access key, which zkq admin creates and changes.
 *
 * The path comes from --auth-file. The default is keys/admin next to the file given with --config, or else
 * /etc/zkq/keys/admin for root and ~/.config/zkq/keys/admin for other users. With ZKQ_AUTH, there is no file.
 */
#pragma once

#include <stdbool.h>

#include "base/credential.h"

struct key_file {
	char *path;                   /* NULL if ZKQ_AUTH is used instead */
	struct credential credential; /* the keys in the file; count is 0 if it does not exist */
	const char *readers;          /* describes the readers of a newly written file, e.g. "root and group zkq" */
};

/*
 * Finds and reads the file. Returns 0, or the exit code after printing an error. Call key_file_free() in either case.
 */
int key_file_read(struct key_file *file);
/*
 * Rewrites the file with a newly generated key if new_key is set, followed by the first 'keep' existing keys, and reads
 * it again. An existing file is replaced atomically. A missing file is created with its directory, and never overwrites
 * one that another process has created meanwhile. Returns 0, or the exit code after printing an error.
 */
int key_file_write(struct key_file *file, bool new_key, int keep);
void key_file_free(struct key_file *file);
