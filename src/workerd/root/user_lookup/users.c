/* SPDX-License-Identifier: Apache-2.0 */
/*
 * users.c: looks up and validates the users that tasks run as; see users.h.
 */
#include "config.h"

#include "io/timer.h"
#include "workerd/root/user_lookup/users.h"

#include <assert.h>
#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/log.h"
#include "core/util/alloc.h"
#include "io/self.h"
#include "workerd/common/processes.h"

#define REFRESH_MS (10 * 60 * 1000)
#define RETRY_MS 60000   /* lookup interval while a queue cannot be served */
#define TIMEOUT_MS 20000 /* a lookup that takes longer is killed */
#define GROUPS_MAX 65536 /* the kernel's limit on supplementary groups */
#define WHY_SIZE 160
#define UNSERVED_SIZE 512
#define NAME_SIZE 65 /* longer user names are truncated in the worker's record */

enum answer {
	ANSWER_NONE,
	ANSWER_MISSING,
	ANSWER_FOUND
};

/* The cached result of looking up one user name. */
struct user_entry {
	enum answer answer;
	char *name, *text; /* text is the lookup's output line, which holds the strings of user */
	struct user user;
	gid_t *groups;
};

struct users {
	void (*changed)(void *context);
	void *context;
	struct timer *timer; /* starts the next lookup, or is the timeout of the current one */
	struct served served[QUEUES_MAX];
	int count;
	struct user_entry entries[QUEUES_MAX + 1]; /* the users of the served queues, and WORKER_USER */
	int entry_count;
	bool resolved; /* a lookup of all configured users has finished, or none is needed */
	bool guarded;  /* spawn_guards_memory(): task users cannot read the memory of a starting child */
	pid_t pid;
	bool again; /* the served queues changed during the current lookup, so another one is needed */
	int output;
	struct spawn_error *error;
	char why[WHY_SIZE], unserved[UNSERVED_SIZE];
	const char *queues[QUEUES_MAX + 1];
	char names[QUEUES_MAX * NAME_SIZE + 1];
};

/* ---- lookup process ---- */

/*
 * Prints one line of tab-separated fields: the name and, if the user exists, the uid, gid, home directory, shell and
 * groups. Returns 0, or -1 if the lookup fails.
 */
static int
print_user(const char *name)
{
	static gid_t groups[GROUPS_MAX];
	int count = GROUPS_MAX;

	errno = 0;
	const struct passwd *user = getpwnam(name);
	/* Several errno values mean that the user does not exist; see getpwnam(3). */
	if (!user && errno && errno != ENOENT && errno != ESRCH && errno != EBADF && errno != EPERM)
		return -1;
	if (!user || strpbrk(user->pw_dir, "\t\n") || strpbrk(user->pw_shell, "\t\n")) {
		printf("%s\n", name);
		return 0;
	}
	printf("%s\t%u\t%u\t%s\t%s\t", name, (unsigned)user->pw_uid, (unsigned)user->pw_gid, user->pw_dir,
	    user->pw_shell);
	if (getgrouplist(name, user->pw_gid, groups, &count) < 0)
		return -1;
	for (int i = 0; i < count; i++)
		printf("%u ", (unsigned)groups[i]);
	putchar('\n');
	return 0;
}

int
users_print(int count, char *const *names)
{
	for (int i = 0; i < count; i++) {
		if (print_user(names[i]) != 0)
			return EXIT_UNAVAILABLE;
	}
	return fflush(stdout) == 0 ? EXIT_OK : EXIT_IO;
}

/* ---- parsing ---- */

static void
free_entry(struct user_entry *entry)
{
	free(entry->name);
	free(entry->text);
	free(entry->groups);
	memset(entry, 0, sizeof *entry);
}

static struct user_entry *
find_entry(struct users *users, const char *name)
{
	for (int i = 0; i < users->entry_count; i++)
		if (strcmp(users->entries[i].name, name) == 0)
			return &users->entries[i];
	return NULL;
}

/*
 * Updates entry from the fields that follow the name in a line of output. line is NULL if the user does not exist.
 * Returns false if the line is malformed.
 */
static bool
parse_user(struct user_entry *entry, char *line)
{
	struct user_entry new = { .answer = ANSWER_MISSING, .name = xstrdup(entry->name), .text = xstrdup(line) };
	char *rest = new.text;

	if (line) {
		const char *uid = strsep(&rest, "\t"), *gid = strsep(&rest, "\t");
		new.user = (struct user){ .name = new.name, .home = strsep(&rest, "\t"), .shell = strsep(&rest, "\t") };
		if (!rest)
			goto failed;
		new.groups = xcalloc(strlen(rest) / 2 + 1, sizeof *new.groups);
		new.user.identity.uid = (uid_t)strtoul(uid, NULL, 10);
		new.user.identity.gid = (gid_t)strtoul(gid, NULL, 10);
		for (char *end; *rest; rest = end + (*end == ' '))
			new.groups[new.user.identity.group_count++] = (gid_t)strtoul(rest, &end, 10);
		new.user.identity.groups = new.groups;
		new.answer = ANSWER_FOUND;
	}
	free_entry(entry);
	*entry = new;
	return true;
failed:
	free_entry(&new);
	return false;
}

/* Returns the contents of the file fd, which the caller frees, or NULL on failure. */
static char *
read_output(int fd)
{
	struct stat stat;
	char *text = fstat(fd, &stat) == 0 ? xcalloc(1, (size_t)stat.st_size + 1) : NULL;

	if (text && pread(fd, text, (size_t)stat.st_size, 0) == (ssize_t)stat.st_size)
		return text;
	free(text);
	return NULL;
}

static bool
parse_all_users(struct users *users)
{
	char *text = read_output(users->output), *rest = text, *line;
	bool good = text != NULL;

	while (good && (line = strsep(&rest, "\n")) && rest) {
		struct user_entry *entry = find_entry(users, strsep(&line, "\t"));
		good = !entry || parse_user(entry, line);
	}
	free(text);
	return good;
}

/* ---- lookups ---- */

static int
start_lookup(struct users *users)
{
	static const char *const environment[] = { NULL };
	const char *argv[QUEUES_MAX + 4] = { "zkq-users", HELPER_USERS };
	int count = 2;

	assert(!users->pid && users->entry_count <= QUEUES_MAX + 1);
	users->again = false;
	for (int i = 0; i < users->entry_count; i++)
		argv[count++] = users->entries[i].name;
	struct spawn request = { .argv = argv,
		.environ = environment,
		.program = self_program(),
		.cwd = "/",
		.in = -1,
		.err = -1,
		.cgroup_fd = -1,
		.dies_with_parent = true };
	users->output = memfd_create("users", MFD_CLOEXEC);
	if (users->output < 0)
		return -1;
	request.out = users->output;
	users->pid = spawn(&request, &users->error);
	if (users->pid > 0)
		return 0;
	users->pid = 0;
	close(users->output);
	return -1;
}

/* Completes a lookup: logs the queues that cannot be served, schedules the next lookup, and calls changed(). */
static void
finish_lookup(struct users *users)
{
	const char *unserved, *names;
	char before[UNSERVED_SIZE];

	users->resolved = true;
	snprintf(before, sizeof before, "%s", users->unserved);
	users_queues(users, &unserved, &names);
	timer_set(users->timer, unserved ? RETRY_MS : REFRESH_MS);
	if (unserved && strcmp(before, unserved) != 0)
		log_warning("worker: cannot serve %s", unserved);
	users->changed(users->context);
}

static void
on_timer(void *context)
{
	struct users *users = context;

	if (users->pid) {
		log_warning("worker: user lookup (getpwnam) timed out; using the cached result");
		kill(users->pid, SIGKILL);
		timer_set(users->timer, TIMEOUT_MS); /* repeat the kill until the process has been reaped */
	} else if (start_lookup(users) == 0) {
		timer_set(users->timer, TIMEOUT_MS);
	} else {
		log_warning("worker: cannot start the user lookup: %s", strerror(errno));
		finish_lookup(users);
	}
}

void
users_ended(struct users *users, int status)
{
	assert(users->pid > 0);
	if (status != 0 || !parse_all_users(users))
		log_warning("worker: user lookup (getpwnam) failed; using the cached result");
	users->guarded = spawn_guards_memory();
	close(users->output);
	spawn_release(users->error);
	users->error = NULL;
	users->pid = 0;
	if (users->again)
		timer_set(users->timer, 0);
	else
		finish_lookup(users);
}

pid_t
users_pid(const struct users *users)
{
	return users ? users->pid : 0;
}

/* ---- queries ---- */

/*
 * Returns the group that may read the output of a user's tasks. This is the user's primary group, unless another task
 * user is a member of it; then it is group 0.
 */
static gid_t
reader_group(const struct users *users, const struct user_entry *entry)
{
	const struct identity *own = &entry->user.identity;

	for (int i = 0; i < users->entry_count; i++) {
		const struct identity *other = &users->entries[i].user.identity;

		for (int j = 0; j < other->group_count; j++)
			if (other->uid != own->uid && other->groups[j] == own->gid)
				return 0;
	}
	return own->gid;
}

static bool
validate_user(struct users *users, const struct served *served, const struct user **user)
{
	const bool root = geteuid() == 0;
	const struct user_entry *own = find_entry(users, WORKER_USER);
	struct user_entry *entry = served->user ? find_entry(users, served->user) : NULL;
	char *why = users->why;

	assert(entry || !served->user);
	*user = NULL;
	why[0] = '\0';
	if (!served->user && root)
		snprintf(why, WHY_SIZE, "no user is configured for its tasks");
	if (!served->user)
		return !root;
	entry->user.owner = (struct owner){ own && own->answer == ANSWER_FOUND ? own->user.identity.uid : 0,
		reader_group(users, entry) };
	*user = &entry->user;
	if (entry->answer == ANSWER_NONE)
		snprintf(why, WHY_SIZE, "the user lookup failed or timed out");
	else if (!root && (entry->answer == ANSWER_MISSING || entry->user.identity.uid != geteuid()))
		snprintf(why, WHY_SIZE,
		    "only root can run tasks as %.64s; set 'user' (--user) to the worker's own user", served->user);
	else if (entry->answer == ANSWER_MISSING)
		snprintf(why, WHY_SIZE, "no user \"%.64s\"", served->user);
	else if (!root)
		*user = NULL;
	else if (own && own->answer == ANSWER_FOUND && own->user.identity.uid == entry->user.identity.uid)
		snprintf(why, WHY_SIZE, "%.64s is the worker's own user", served->user);
	else if (!users->guarded && entry->user.identity.uid != 0)
		snprintf(why, WHY_SIZE, "fs.suid_dumpable is 1 (sysctl), so tasks could read the worker's memory");
	return !why[0];
}

const struct served *
users_settings(const struct users *users, const char *queue)
{
	static const struct served none;

	for (int i = 0; users && i < users->count; i++)
		if (strcmp(users->served[i].queue, queue) == 0)
			return &users->served[i];
	return &none;
}

bool
users_get_for_queue(struct users *users, const char *queue, const struct user **user, const char **why)
{
	const struct served *served = users_settings(users, queue);

	*why = served->queue ? users->why : "this worker does not serve it";
	return served->queue && validate_user(users, served, user);
}

const char *const *
users_queues(struct users *users, const char **unserved, const char **names)
{
	const struct user *user;
	int count = 0, len = 0, names_len = 0;

	if (!users->resolved)
		return NULL;
	users->unserved[0] = '\0';
	for (int i = 0; i < users->count; i++) {
		if (validate_user(users, &users->served[i], &user)) {
			if (user)
				names_len += sprintf(users->names + names_len, "%s%.*s", count ? "," : "",
				    NAME_SIZE - 1, user->name);
			users->queues[count++] = users->served[i].queue;
		} else if (len < UNSERVED_SIZE - 1) {
			len += snprintf(users->unserved + len, (size_t)(UNSERVED_SIZE - len), "%squeue %s: %s",
			    len ? "; " : "", users->served[i].queue, users->why);
		}
	}
	users->queues[count] = NULL;
	*unserved = len ? users->unserved : NULL;
	*names = names_len ? users->names : NULL;
	return users->queues;
}

/* ---- setup and teardown ---- */

struct users *
users_new(struct event_base *base, void (*changed)(void *context), void *context)
{
	struct users *users = xcalloc(1, sizeof *users);

	users->changed = changed;
	users->context = context;
	users->guarded = spawn_guards_memory();
	users->timer = timer_new(base, on_timer, users);
	return users;
}

static void
free_served(struct users *users)
{
	while (users->count > 0) {
		free((char *)users->served[--users->count].queue);
		free((char *)users->served[users->count].user);
		free((char *)users->served[users->count].secrets);
		free((char *)users->served[users->count].image_command);
	}
}

void
users_free(struct users *users)
{
	if (!users)
		return;
	if (users->pid) {
		kill(users->pid, SIGKILL);
		close(users->output);
		spawn_release(users->error);
	}
	free_served(users);
	while (users->entry_count > 0)
		free_entry(&users->entries[--users->entry_count]);
	timer_free(users->timer);
	free(users);
}

static void
add_user(struct users *users, const char *name)
{
	if (!find_entry(users, name))
		users->entries[users->entry_count++].name = xstrdup(name);
}

void
users_serve(struct users *users, const struct served *list, int count)
{
	bool named = false;

	assert(count >= 0 && count <= QUEUES_MAX);
	free_served(users);
	/* Users that are no longer configured stay in the table, and are still looked up, until the table is full. */
	if (users->entry_count + count >= QUEUES_MAX)
		while (users->entry_count > 0)
			free_entry(&users->entries[--users->entry_count]);
	for (int i = 0; i < count; i++) {
		struct served *served = &users->served[users->count++];
		*served = (struct served){ .queue = xstrdup(list[i].queue),
			.user = xstrdup(list[i].user),
			.secrets = xstrdup(list[i].secrets),
			.image_command = xstrdup(list[i].image_command) };
		if (list[i].user)
			add_user(users, list[i].user);
		named |= list[i].user != NULL;
		users->resolved &= !list[i].user || find_entry(users, list[i].user)->answer != ANSWER_NONE;
	}
	if (named) {
		users->again = users->pid != 0;
		if (!users->pid)
			timer_set(users->timer, 0);
		add_user(users, WORKER_USER);
		return;
	}
	finish_lookup(users);
}
