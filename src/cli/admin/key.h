/* SPDX-License-Identifier: Apache-2.0 */
/*
 * key.h: the key management of other commands. Each function returns 0, or the exit code after printing an error.
 */
#pragma once

/* Checks that a new key with this name could be written to a file that the Unix group can read. Changes nothing. */
int key_check_new(const char *name, const char *group);
/* Creates a limited key and its file, like "zkq admin key NAME --new --group=GROUP". */
int key_create(const char *name, const char *group);
/* Removes the keys of a deleted queue, and their files, so that they do not open a later queue with its name. */
int key_remove_of_queue(const char *queue);
/* Adds the limited keys in the key directory to a tree that was imported. Does nothing if there are none. */
int key_restore_limited(void);
