/* SPDX-License-Identifier: Apache-2.0 */
/*
 * users.h: maps each queue to the user that its tasks run as. The mapping comes only from the worker's configuration
 * file, so write access to ZooKeeper does not allow choosing a user.
 *
 * A child process looks up the users, because the user database may be remote and can hang. The lookup runs at startup,
 * after a reload, and every ten minutes.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "io/directory.h"
#include "io/spawn.h"
#include "workerd/common/served.h"

struct event_base;
struct users;

struct user {
	const char *name, *home, *shell;
	struct identity identity;
	struct owner owner; /* the user's output files belong to the HTTP process's user, and to the user's group */
};

/* The main function of the lookup process: prints the account data of each name, and returns the exit code. */
int users_print(int count, char *const *names);

/*
 * Creates an empty table. changed is called from the loop after each lookup, because the set of queues that can be
 * served may have changed.
 */
struct users *users_new(struct event_base *base, void (*changed)(void *context), void *context);
void users_free(struct users *users);
/* Sets the configured queues, and starts a lookup of their users. The list is copied. */
void users_serve(struct users *users, const struct served *list, int count);
/*
 * Sets *user to the user that the tasks of queue run as, or to NULL if they run as this process's user. Returns false
 * and sets *why if they must not run on this worker. Both results are valid until the loop runs again.
 */
bool users_get_for_queue(struct users *users, const char *queue, const struct user **user, const char **why);
/*
 * Returns the NULL-terminated list of queues that can be served, or NULL until the first lookup has finished. Sets
 * *unserved to the reasons why other queues cannot be served, or to NULL. Sets *names to the comma-separated users of
 * the listed queues, or to NULL if tasks run as this process's user. The results are valid until the next call.
 */
const char *const *users_queues(struct users *users, const char **unserved, const char **names);
/*
 * Returns the settings of a queue, which are all NULL if it is not served or users is NULL. Valid until users_serve().
 */
const struct served *users_settings(const struct users *users, const char *queue);

pid_t users_pid(const struct users *users); /* returns the pid of the lookup process, or 0 */
/* Call this when the lookup process has been reaped; status is that of wait(2). */
void users_ended(struct users *users, int status);
