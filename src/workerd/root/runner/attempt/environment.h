/* SPDX-License-Identifier: Apache-2.0 */
/*
 * environment.h: the environment that a task starts with (zkq-task(5), ENVIRONMENT).
 */
#pragma once

#include "codec/json.h"
#include "core/model/node.h"
#include "core/model/resources.h"
#include "core/util/arena.h"

struct task_io_setup;
struct user;

/*
 * Builds the environment of a task, as a NULL-terminated list in arena, and sets *path to its value of PATH. HOME,
 * USER, LOGNAME and SHELL are those of user, or the worker's own if user is NULL. The ZKQ_ variables that identify the
 * task's processes come first.
 */
const char *const *environment_build(struct arena *arena, const struct node *claim, const struct grant *grant,
    const struct task_spec *spec, const struct user *user, const struct task_io_setup *files, const char **path);
/*
 * Returns a copy of environment, in arena, in which the "NAME=VALUE" entries replace variables of the same name. Both
 * lists end with NULL, and their strings are borrowed.
 */
const char *const *environment_override(struct arena *arena, const char *const *environment,
    const char *const *entries);
/*
 * Returns a copy of environment, in arena, that passes a per-process memory limit of that many bytes to Java. Java
 * detects a cgroup's limit by itself; otherwise it starts with a heap of 1/64 of the machine's memory, which may exceed
 * the limit.
 */
const char *const *environment_add_memory_limit(struct arena *arena, const char *const *environment, uint64_t bytes);
/* Returns a copy of environment, in arena, without PATH, HOME and the like, for which an image has its own values. */
const char *const *environment_of_container(struct arena *arena, const char *const *environment);
/*
 * Returns a copy of environment, in arena, with the added variable ZKQ_VARIABLES. It lists the names of the variables
 * that the image-command should pass into the container: all but the worker's defaults for PATH, HOME and the like.
 * requested is the list of variables that the task sets itself, or NULL.
 */
const char *const *environment_add_names(struct arena *arena, const char *const *environment,
    const char *const *requested);
/*
 * Appends the directory of the zkq command to the PATH of this process, which tasks inherit, if it is missing.
 * Notifications and hooks run that command. Reads the disk; call it before any thread is started.
 */
void environment_add_zkq_to_path(void);
