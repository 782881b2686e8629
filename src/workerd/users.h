/* SPDX-License-Identifier: Apache-2.0 */
/*
 * users.h: whose rights the tasks of each queue have. The worker's own file says it, nothing in ZooKeeper: so nobody
 * who can write there gets an identity by it. What the machine's directory of users knows of them is asked by a child
 * process, as it may be elsewhere and hang: at start, when the file is read again, and every ten minutes.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "io/directory.h"
#include "io/spawn.h"

struct event_base;
struct users;

#define QUEUES_MAX 64 /* that one worker serves */
#define HELPER_USERS "--users"
#define USERS_OWN "zkq-worker" /* talks to the network, reads all output: no task may be this user */

/* The settings of a queue. NULL = not set; a worker that is not root needs no user. */
struct served {
	const char *queue, *user;
	const char *secrets;       /* "NAME=FILE,...": see secrets.h */
	const char *image_command; /* see container.h */
};

struct user {
	const char *name, *home, *shell;
	struct identity identity;
	struct owner owner; /* of its output: the HTTP process, and the user's group may read it */
};

/* The child process: prints what is known of each. Returns its exit code. */
int users_print(int count, char *const *names);

/* changed is called in the loop when other queues can be served than before. */
struct users *users_new(struct event_base *base, void (*changed)(void *context), void *context);
void users_free(struct users *users);
/* Tells which queues the configuration names, with which users. Copies the list. */
void users_serve(struct users *users, const struct served *list, int count);
/*
 * The user of that queue's tasks, valid until the loop runs again: *user NULL = they run as this process. False, and
 * why: they must not run here; *why is valid as long.
 */
bool users_of(struct users *users, const char *queue, const struct user **user, const char **why);
/*
 * The queues that can be served, ending with NULL, and in *unserved why others cannot, or NULL; in *names the users of
 * their tasks, in the same order, with commas between, or NULL: they run as this process. Valid until the next call.
 * NULL when the directory has not answered yet.
 */
const char *const *users_queues(struct users *users, const char **unserved, const char **names);
/*
 * Returns the settings of a queue, which are all NULL if it is not served or users is NULL. Valid until users_serve().
 */
const struct served *users_settings(const struct users *users, const char *queue);

pid_t users_pid(const struct users *users); /* of the child process; 0 = none runs */
/* It has been waited for. */
void users_ended(struct users *users, int status);
