/* SPDX-License-Identifier: Apache-2.0 */
/*
 * helper.c: starts and restarts the helper processes of a daemon; see helper.h.
 */
#include "config.h"

#include "daemon/helper.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/log.h"
#include "base/options.h"
#include "core/util/alloc.h"
#include "io/clock.h"
#include "io/self.h"
#include "io/spawn.h"
#include "io/timer.h"

#define PAUSE_MIN_MS 50
#define PAUSE_MAX_MS 10000
#define STEADY_MS 30000 /* a helper that has run this long resets the restart backoff */

extern char **environ;

struct helper {
	struct event_base *base;
	struct helper_conf conf;
	struct timer *timer;
	pid_t pid;
	struct spawn_error *error;
	int64_t started_ms, pause_ms;
	int liveness_pipe; /* read end; 0 = none */
	bool leaving;
};

/* Returns a copy of the environment without ZKQ_AUTH. The caller frees the array; the strings are borrowed. */
static const char **
environment_without_credential(void)
{
	size_t count = 0, kept = 0;

	while (environ[count])
		count++;
	const char **list = xcalloc(count + 1, sizeof *list);
	for (size_t i = 0; i < count; i++) {
		if (strncmp(environ[i], "ZKQ_AUTH=", sizeof "ZKQ_AUTH=" - 1) != 0)
			list[kept++] = environ[i];
	}
	return list;
}

/* Returns a new write end of the pipe with this read end, or -1 with errno. */
static int
open_write_end(int read_end)
{
	char path[32];

	snprintf(path, sizeof path, "/proc/self/fd/%d", read_end);
	return open(path, O_WRONLY | O_CLOEXEC);
}

static pid_t
helper_start(struct helper *helper, int fd)
{
	const int liveness = helper->liveness_pipe ? open_write_end(helper->liveness_pipe) : 0;

	if (liveness < 0)
		return -1;
	int given_count, count = 0;
	char **given = helper->conf.arguments(helper->conf.context, &given_count);
	const char **environment =
	    helper->conf.without_secrets ? environment_without_credential() : (const char **)environ;
	const char **argv = xcalloc((size_t)given_count + 2, sizeof *argv);

	argv[count++] = given[0];
	argv[count++] = helper->conf.argument;
	for (int i = 1; i < given_count; i++)
		argv[count++] = given[i];
	struct spawn wanted = {
		.argv = argv,
		.environ = environment,
		.program = self_program(),
		.in = -1,
		.out = -1,
		.err = -1,
		.pass = { fd, helper->conf.listener, liveness ? liveness : helper->conf.extra },
		.cgroup_fd = -1,
		.dies_with_parent = helper->conf.dies_with_parent,
	};
	pid_t pid = spawn(&wanted, &helper->error);
	if (liveness)
		close(liveness);
	if (environment != (const char **)environ)
		free(environment);
	free(argv);
	options_free_arguments(given);
	return pid;
}

static void
restart_helper(struct helper *helper)
{
	helper->pause_ms = helper->pause_ms ? helper->pause_ms * 2 : PAUSE_MIN_MS;
	if (helper->pause_ms > PAUSE_MAX_MS)
		helper->pause_ms = PAUSE_MAX_MS;
	timer_set(helper->timer, helper->pause_ms);
}

static void
on_timer(void *context)
{
	struct helper *helper = context;
	int ends[2];

	if (helper->leaving || helper->pid)
		return;
	helper->started_ms = clock_boot_ms();
	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) {
		log_error("%s: cannot create a socket for the %s: %s", helper->conf.owner, helper->conf.name,
		    strerror(errno));
		restart_helper(helper);
		return;
	}
	helper->pid = helper_start(helper, ends[1]);
	close(ends[1]);
	if (helper->pid < 0) {
		log_error("%s: cannot start the %s: %s", helper->conf.owner, helper->conf.name, strerror(errno));
		helper->pid = 0;
		close(ends[0]);
		restart_helper(helper);
		return;
	}
	log_debug("%s: started the %s, pid %d", helper->conf.owner, helper->conf.name, (int)helper->pid);
	helper->conf.started(helper->conf.context, ends[0]);
}

struct helper *
helper_new(struct event_base *base, const struct helper_conf *conf)
{
	struct helper *helper = xcalloc(1, sizeof *helper);

	helper->base = base;
	helper->conf = *conf;
	helper->timer = timer_new(base, on_timer, helper);
	timer_set(helper->timer, 0);
	return helper;
}

void
helper_free(struct helper *helper)
{
	if (!helper)
		return;
	timer_free(helper->timer);
	spawn_release(helper->error);
	if (helper->liveness_pipe)
		close(helper->liveness_pipe);
	free(helper);
}

int
helper_liveness_pipe(struct helper *helper)
{
	int ends[2];

	assert(!helper->pid && !helper->liveness_pipe && helper->conf.listener && !helper->conf.extra);
	if (pipe2(ends, O_CLOEXEC) != 0)
		return -1;
	close(ends[1]);
	helper->liveness_pipe = ends[0];
	return ends[0];
}

pid_t
helper_pid(const struct helper *helper)
{
	return helper ? helper->pid : 0;
}

void
helper_ended(struct helper *helper, int status)
{
	const char *owner = helper->conf.owner, *name = helper->conf.name;
	bool failed = !helper->leaving;
	char why[SPAWN_ERROR_TEXT_SIZE];

	helper->pid = 0;
	if (failed && helper->error->error)
		log_error("%s: cannot start the %s: %s", owner, name, spawn_error_text(helper->error, "", why));
	else if (failed && WIFSIGNALED(status))
		log_error("%s: the %s was killed by signal %d; restarting it", owner, name, WTERMSIG(status));
	else if (failed)
		log_error("%s: the %s exited with code %d; restarting it", owner, name, WEXITSTATUS(status));
	spawn_release(helper->error);
	helper->error = NULL;
	if (helper->leaving)
		return;
	if (clock_boot_ms() - helper->started_ms >= STEADY_MS)
		helper->pause_ms = 0;
	restart_helper(helper);
}

void
helper_disable_restart(struct helper *helper)
{
	if (helper)
		helper->leaving = true;
}

void
helper_kill(struct helper *helper)
{
	if (helper && helper->pid)
		kill(helper->pid, SIGKILL);
}
