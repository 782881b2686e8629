/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sender.c: runs sendmail or curl; see sender.h.
 */
#include "config.h"

#include "cli/notify/sender.h"

#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "cli/common/cli.h"
#include "core/util/alloc.h"

FILE *
sender_open_file(void)
{
	return xcheck(fdopen(memfd_create("zkq-notify", 0), "w+"));
}

/* The signal only has to interrupt waitpid(). */
static void
on_alarm(int number)
{
}

int
sender_run(const char *const *argv, FILE *input, FILE *output, const char *package)
{
	posix_spawn_file_actions_t actions;
	char path[PATH_MAX];
	int status;
	pid_t pid;

	/* Only root usually has the directory of sendmail in its PATH. */
	if (!cli_in_path(argv[0], path))
		snprintf(path, sizeof path, "/usr/sbin/%s", argv[0]);
	if (fflush(input) != 0)
		out_of_memory();
	rewind(input);

	posix_spawn_file_actions_init(&actions);
	posix_spawn_file_actions_adddup2(&actions, fileno(input), STDIN_FILENO);
	posix_spawn_file_actions_adddup2(&actions, fileno(output), STDOUT_FILENO);
	const int error = posix_spawn(&pid, path, &actions, NULL, (char *const *)argv, environ);
	posix_spawn_file_actions_destroy(&actions);
	if (error)
		return cli_fail(EXIT_UNAVAILABLE, "NotInstalled", NULL, true,
		    "cannot run %s: %s; install %s on this machine", argv[0], strerror(error), package);

	sigaction(SIGALRM, &(struct sigaction){ .sa_handler = on_alarm }, NULL);
	alarm(SENDER_TIMEOUT_S);
	const bool has_ended = waitpid(pid, &status, 0) == pid;
	alarm(0);
	if (!has_ended) {
		kill(pid, SIGKILL);
		return cli_fail(EXIT_TEMPORARY, "Timeout", NULL, true,
		    "%s has not finished within %d s; the message may not have been delivered", argv[0],
		    SENDER_TIMEOUT_S);
	}

	if (status != 0)
		return cli_fail(EXIT_TEMPORARY, "NotDelivered", NULL, true,
		    "not delivered: %s has failed with exit status %d", argv[0],
		    WIFEXITED(status) ? WEXITSTATUS(status) : EXIT_SIGNAL + WTERMSIG(status));
	return EXIT_OK;
}
