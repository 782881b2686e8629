/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "io/timer.h"
#include "workerd/health_command.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/log.h"
#include "core/util/alloc.h"
#include "io/spawn.h"

#define EVERY_MS 60000   /* from the end of one run to the next */
#define LIMIT_MS 30000   /* what takes longer hangs, and so does what it looked at */
#define OUTPUT_MAX 65536 /* what a pipe holds: what prints more is stopped by the limit */
#define LINE_MAX_BYTES 160

struct health_command {
	const char *command;
	uint64_t mark;
	void (*told)(void *context, const char *text);
	void *context;
	struct timer *timer; /* the next run, or the limit of this one */
	struct spawn_error *error;
	pid_t pid; /* and its group; 0 = none runs */
	int output;
	bool late;
};

static void
set_failure(struct health_command *checkup, const char *what)
{
	char text[LINE_MAX_BYTES + 20];

	snprintf(text, sizeof text, "health command: %.*s", LINE_MAX_BYTES, what);
	checkup->told(checkup->context, text);
}

/* The last line that is not empty, or NULL; in place. */
static const char *
last_line(char *text)
{
	size_t len = strlen(text);

	while (len > 0 && (unsigned char)text[len - 1] <= ' ')
		text[--len] = '\0';
	char *line = strrchr(text, '\n');
	line = line ? line + 1 : text;
	for (char *c = line; *c; c++)
		if ((unsigned char)*c < ' ')
			*c = ' ';
	return *line ? line : NULL;
}

static void
evaluate_exit(struct health_command *checkup, int status)
{
	static char output[OUTPUT_MAX + 1];
	ssize_t len = read(checkup->output, output, OUTPUT_MAX);
	char text[LINE_MAX_BYTES];

	output[len > 0 ? len : 0] = '\0';
	if (checkup->late) {
		snprintf(text, sizeof text, "did not end within %d s", LIMIT_MS / 1000);
		set_failure(checkup, text);
	} else if (checkup->error->error) {
		char why[SPAWN_WHY];

		set_failure(checkup, spawn_error_text(checkup->error, "", why));
	} else if (WIFEXITED(status) && WEXITSTATUS(status) == 0) {
		checkup->told(checkup->context, NULL);
	} else {
		const char *line = last_line(output);

		if (WIFEXITED(status))
			snprintf(text, sizeof text, "exit code %d", WEXITSTATUS(status));
		else
			snprintf(text, sizeof text, "signal %d", WTERMSIG(status));
		set_failure(checkup, line ? line : text);
	}
}

static int
start_command(struct health_command *checkup)
{
	const char *path = getenv("PATH"), *home = getenv("HOME");
	char path_entry[4096], home_entry[4096];
	const char *const argv[] = { "/bin/sh", "-c", checkup->command, NULL };
	const char *const environment[] = { path_entry, home_entry, NULL };
	struct spawn wanted = { .argv = argv,
		.environ = environment,
		.cwd = "/",
		.in = -1,
		.cgroup_fd = -1,
		.task = true,
		.umask = 022,
		.mark = checkup->mark,
		.dies_with_us = true };
	int ends[2];

	snprintf(path_entry, sizeof path_entry, "PATH=%s",
	    path ? path : "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin");
	snprintf(home_entry, sizeof home_entry, "HOME=%s", home ? home : "/");
	if (pipe2(ends, O_CLOEXEC) != 0)
		return -1;
	fcntl(ends[0], F_SETFL, O_NONBLOCK);
	wanted.out = wanted.err = ends[1];
	pid_t pid = spawn(&wanted, &checkup->error);
	int number = errno;
	close(ends[1]);
	if (pid < 0) {
		close(ends[0]);
		errno = number;
		return -1;
	}
	checkup->pid = pid;
	checkup->output = ends[0];
	checkup->late = false;
	return 0;
}

static void
on_timer(void *context)
{
	struct health_command *checkup = context;

	if (checkup->pid) {
		checkup->late = true;
		kill(-checkup->pid, SIGKILL);
		timer_set(checkup->timer, 1000); /* again until it is seen dead */
	} else if (start_command(checkup) == 0) {
		timer_set(checkup->timer, LIMIT_MS);
	} else {
		set_failure(checkup, strerror(errno));
		timer_set(checkup->timer, EVERY_MS);
	}
}

struct health_command *
health_command_new(struct event_base *base, const char *command, uint64_t mark,
    void (*told)(void *context, const char *text), void *context)
{
	struct health_command *checkup = xcalloc(1, sizeof *checkup);

	*checkup = (struct health_command){ .command = command,
		.mark = mark,
		.told = told,
		.context = context,
		.timer = timer_new(base, on_timer, checkup) };
	return checkup;
}

void
health_command_free(struct health_command *checkup)
{
	if (!checkup)
		return;
	if (checkup->pid) {
		kill(-checkup->pid, SIGKILL);
		close(checkup->output);
		spawn_forget(checkup->error);
	}
	timer_free(checkup->timer);
	free(checkup);
}

void
health_command_run_now(struct health_command *checkup)
{
	if (checkup && !checkup->pid)
		timer_set(checkup->timer, 0);
}

pid_t
health_command_pid(const struct health_command *checkup)
{
	return checkup ? checkup->pid : 0;
}

void
health_command_ended(struct health_command *checkup, int status)
{
	evaluate_exit(checkup, status);
	close(checkup->output);
	spawn_forget(checkup->error);
	checkup->pid = 0;
	timer_set(checkup->timer, EVERY_MS);
}
