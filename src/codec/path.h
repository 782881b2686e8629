/* SPDX-License-Identifier: Apache-2.0 */
/*
 * path.h: encodes and parses znode paths, znode names and task ids. No other module knows their format.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "core/model/node.h"

/* A buffer of PATH_BUFFER bytes holds any zkq path below a root of at most ROOT_MAX bytes. */
#define ROOT_MAX 256
#define PATH_BUFFER 1024

/*
 * Writes the NUL-terminated path of node below root, such as "/zkq" (never ""). For a znode to be created with
 * CREATE_SEQUENCE, set sequence to omit the ten-digit suffix. Returns the length, or -1 if the path does not fit or
 * contains an invalid name.
 */
int path_write(const char *root, const struct node *node, bool sequence, char *buffer, size_t size);

/*
 * Parses an absolute path into *node, whose text then points into path. Returns false, leaving *node unspecified, if
 * the path is not a valid znode of the tree at root.
 */
bool path_parse(const char *root, const char *path, struct node *node);
/*
 * Writes the queue of a znode below queues/, or of a claim, and "" for any other path. Returns queue. Unlike
 * path_parse(), this accepts the incomplete name of a sequential znode. root may be NULL.
 */
const char *path_queue(const char *root, const char *path, char queue[QUEUE_NAME_MAX + 1]);

/*
 * Parses the name of a child of the znode parent into *node. Never fails: a name that zkq does not use below that
 * parent yields the kind NODE_FOREIGN. node->text points into name.
 */
void name_parse(const struct node *parent, const char *name, struct node *node);

/* Validators for NUL-terminated names. */
bool queue_name_ok(const char *name);    /* [a-z0-9][a-z0-9_-]{0,31} */
bool worker_name_ok(const char *name);   /* [A-Za-z0-9][A-Za-z0-9_-]{0,63}; a dot is a separator in assign/ */
bool resource_name_ok(const char *name); /* [a-z][a-z0-9_]{0,31}; also used for label names */
bool needs_ok(const char *text);         /* ascending ranges of member numbers without steps: "1,5-9" */
/* Returns true for any valid ZooKeeper path, including "/". An invalid path would abort the client library. */
bool path_ok(const char *path);
/*
 * Returns true for a path that can be the root of a tree, such as "/a" or "/a/b": no trailing slash, no empty or dot
 * components, and not in /zookeeper.
 */
bool root_ok(const char *root);

/* A task id has the form <queue>.<segment>.<token>. id_parse() returns false for any other text. */
#define ID_MAX (QUEUE_NAME_MAX + 1 + 10 + 1 + TOKEN_MAX)
bool id_parse(const char *text, struct task_id *id);
void id_write(const struct task_id *id, char buffer[ID_MAX + 1]);

/* Convert between a fencing token, which orders the assignments of tasks, and its 32 hexadecimal digits. */
void fence_write(struct fence fence, char buffer[33]);
bool fence_parse(const char *text, struct fence *fence);

/*
 * Splits a connect string "host:port,host:port/chroot" into the host list and whole_root, which is the chroot followed
 * by root. The chroot is emulated in this way because a real one makes the client library abort in multi requests.
 * Returns false if connect or root is malformed or too long.
 */
bool connect_string_split(const char *connect, const char *root, char *hosts, size_t hosts_size, char *whole_root,
    size_t root_size);
/* Returns whether text is the valid argument of a CONDITION_TURN. */
bool turn_ok(const char *text);
