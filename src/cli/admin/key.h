/* SPDX-License-Identifier: Apache-2.0 */
/*
 * key.h: the key management of other commands. Each function returns 0, or the exit code after printing an error.
 */
#pragma once

#include <stdbool.h>

#include "base/options.h"

/* The option hints of the commands that create a key file. */
extern const struct option_hint key_hints[];

/* Checks that a new key with this name could be written to a file that the Unix group can read. Changes nothing. */
int key_check_new(const char *name, const char *group);
/* Creates a limited key and its file, like "zkq admin key NAME --new --unix-group=GROUP". */
int key_create(const char *name, const char *group);
/* Removes the keys of a deleted queue, and their files, so that they do not open a later queue with its name. */
int key_remove_of_queue(const char *queue);
/*
 * Completes an interrupted key_remove_of_queue() for a queue that does not exist. Sets *found to whether the tree has
 * still listed one of its keys. Does nothing without the admin key.
 */
int key_resume_removal(const char *queue, bool *found);
/* Secures an imported tree with the keys in the key directory. Does nothing without an admin key. */
int key_secure_import(void);
