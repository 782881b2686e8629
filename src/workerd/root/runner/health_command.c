/* SPDX-License-Identifier: Apache-2.0 */
/*
 * health_command.c: runs the health command periodically and evaluates its result; see health_command.h.
 */
#include "config.h"

#include "io/timer.h"
#include "workerd/root/runner/health_command.h"

#include <assert.h>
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

#define INTERVAL_MS 60000 /* interval from the end of one run to the start of the next */
#define TIMEOUT_MS 30000  /* timeout of a run; a hung command counts as a failure */
#define OUTPUT_MAX 65536  /* the capacity of a pipe; a command that prints more blocks until the timeout */
#define LINE_MAX_BYTES 160

struct health_command {
	const char *command;
	uint64_t mark;
	void (*on_result)(void *context, const char *text);
	void *context;
	struct timer *timer; /* starts the next run, or is the timeout of the current one */
	struct spawn_error *error;
	pid_t pid; /* pid and process group of the command; 0 = not running */
	int output;
	bool timed_out;
};

static void
set_failure(struct health_command *checker, const char *what)
{
	char text[LINE_MAX_BYTES + 20];

	snprintf(text, sizeof text, "health command: %.*s", LINE_MAX_BYTES, what);
	checker->on_result(checker->context, text);
}

/* Returns the last non-empty line of text with control characters replaced by spaces, or NULL. Modifies text. */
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
evaluate_exit(struct health_command *checker, int status)
{
	static char output[OUTPUT_MAX + 1];
	ssize_t len = read(checker->output, output, OUTPUT_MAX);
	char text[LINE_MAX_BYTES];

	assert(checker->error);
	output[len > 0 ? len : 0] = '\0';
	if (checker->timed_out) {
		snprintf(text, sizeof text, "timed out after %d s", TIMEOUT_MS / 1000);
		set_failure(checker, text);
	} else if (checker->error->error) {
		char why[SPAWN_ERROR_TEXT_SIZE];

		set_failure(checker, spawn_error_text(checker->error, "", why));
	} else if (WIFEXITED(status) && WEXITSTATUS(status) == 0) {
		checker->on_result(checker->context, NULL);
	} else {
		const char *line = last_line(output);

		if (WIFEXITED(status))
			snprintf(text, sizeof text, "exit code %d", WEXITSTATUS(status));
		else
			snprintf(text, sizeof text, "signal %d", WTERMSIG(status));
		set_failure(checker, line ? line : text);
	}
}

static int
start_command(struct health_command *checker)
{
	const char *path = getenv("PATH"), *home = getenv("HOME");
	char path_entry[4096], home_entry[4096];
	const char *const argv[] = { "/bin/sh", "-c", checker->command, NULL };
	const char *const environment[] = { path_entry, home_entry, NULL };
	struct spawn request = { .argv = argv,
		.environ = environment,
		.cwd = "/",
		.in = -1,
		.cgroup_fd = -1,
		.task = true,
		.umask = 022,
		.mark = checker->mark,
		.dies_with_parent = true };
	int ends[2];

	assert(!checker->pid);
	snprintf(path_entry, sizeof path_entry, "PATH=%s",
	    path ? path : "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin");
	snprintf(home_entry, sizeof home_entry, "HOME=%s", home ? home : "/");
	if (pipe2(ends, O_CLOEXEC) != 0)
		return -1;
	fcntl(ends[0], F_SETFL, O_NONBLOCK);
	request.out = request.err = ends[1];
	pid_t pid = spawn(&request, &checker->error);
	int number = errno;
	close(ends[1]);
	if (pid < 0) {
		close(ends[0]);
		errno = number;
		return -1;
	}
	checker->pid = pid;
	checker->output = ends[0];
	checker->timed_out = false;
	return 0;
}

static void
on_timer(void *context)
{
	struct health_command *checker = context;

	if (checker->pid) {
		checker->timed_out = true;
		kill(-checker->pid, SIGKILL);
		timer_set(checker->timer, 1000); /* repeat the kill until the command has been reaped */
	} else if (start_command(checker) == 0) {
		timer_set(checker->timer, TIMEOUT_MS);
	} else {
		set_failure(checker, strerror(errno));
		timer_set(checker->timer, INTERVAL_MS);
	}
}

struct health_command *
health_command_new(struct event_base *base, const char *command, uint64_t mark,
    void (*on_result)(void *context, const char *text), void *context)
{
	struct health_command *checker = xcalloc(1, sizeof *checker);

	*checker = (struct health_command){ .command = command,
		.mark = mark,
		.on_result = on_result,
		.context = context,
		.timer = timer_new(base, on_timer, checker) };
	return checker;
}

void
health_command_free(struct health_command *checker)
{
	if (!checker)
		return;
	if (checker->pid) {
		kill(-checker->pid, SIGKILL);
		close(checker->output);
		spawn_release(checker->error);
	}
	timer_free(checker->timer);
	free(checker);
}

void
health_command_run_now(struct health_command *checker)
{
	if (checker && !checker->pid)
		timer_set(checker->timer, 0);
}

pid_t
health_command_pid(const struct health_command *checker)
{
	return checker ? checker->pid : 0;
}

void
health_command_ended(struct health_command *checker, int status)
{
	evaluate_exit(checker, status);
	close(checker->output);
	spawn_release(checker->error);
	checker->pid = 0;
	timer_set(checker->timer, INTERVAL_MS);
}
