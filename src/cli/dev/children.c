/* SPDX-License-Identifier: Apache-2.0 */
/*
 * children.c: starts, watches and stops the child processes of zkq dev.
 *
 * The pid of a child is set to 0 when it is reaped, so that no signal can reach a process that has reused the number.
 */
#include "config.h"

#include "cli/dev/children.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "cli/common/cli.h"

#define STOP_MS 5000   /* from SIGTERM to SIGKILL */
#define LOG_SHOWN 2000 /* bytes shown from the end of a log */

static struct child_process daemons[CHILDREN_MAX];
static int daemon_count;
static pid_t command_pid;
static sigset_t awaited_signals, original_mask;

void
children_begin(void)
{
	sigemptyset(&awaited_signals);
	sigaddset(&awaited_signals, SIGCHLD);
	sigaddset(&awaited_signals, SIGINT);
	sigaddset(&awaited_signals, SIGTERM);
	sigaddset(&awaited_signals, SIGHUP);
	sigprocmask(SIG_BLOCK, &awaited_signals, &original_mask);
	prctl(PR_SET_CHILD_SUBREAPER, 1);
}

/* Restores default signal handling in a new child, and has the kernel kill the child if zkq dev dies. */
static void
set_up_child(pid_t parent)
{
	signal(SIGPIPE, SIG_DFL);
	sigprocmask(SIG_SETMASK, &original_mask, NULL);
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() != parent)
		_exit(EXIT_ZKQ_ERROR);
}

struct child_process *
children_start(const char *name, const char *directory, char *const *argv)
{
	pid_t parent = getpid();

	if (daemon_count == CHILDREN_MAX) {
		cli_message("cannot start %s: the limit is %d processes", name, CHILDREN_MAX);
		return NULL;
	}

	struct child_process *child = &daemons[daemon_count];
	memset(child, 0, sizeof *child);
	snprintf(child->name, sizeof child->name, "%s", name);
	snprintf(child->log, sizeof child->log, "%s/%s.log", directory, name);
	int log = open(child->log, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
	int null = open("/dev/null", O_RDONLY | O_CLOEXEC);
	if (log < 0 || null < 0) {
		cli_message("cannot write %s: %s", child->log, strerror(errno));
		if (log >= 0)
			close(log);
		if (null >= 0)
			close(null);
		return NULL;
	}

	child->pid = fork();
	if (child->pid == 0) {
		setsid(); /* Ctrl-C must reach only zkq dev, which stops the daemons in order */
		dup2(null, STDIN_FILENO);
		dup2(log, STDOUT_FILENO);
		dup2(log, STDERR_FILENO);
		set_up_child(parent);
		execv(argv[0], argv);
		print_format(stderr, "cannot run %s: %s\n", argv[0], strerror(errno));
		_exit(errno == ENOENT ? EXIT_NOT_FOUND : EXIT_NOT_EXECUTABLE);
	}

	close(log);
	close(null);
	if (child->pid < 0) {
		cli_message("cannot start %s: %s", name, strerror(errno));
		return NULL;
	}
	daemon_count++;
	return child;
}

pid_t
children_run(char *const *argv)
{
	pid_t parent = getpid();

	fflush(NULL);
	command_pid = fork();
	if (command_pid == 0) {
		set_up_child(parent);
		execvp(argv[0], argv);
		int code = errno == ENOENT ? EXIT_NOT_FOUND : EXIT_NOT_EXECUTABLE;
		cli_message("cannot run %s: %s", argv[0], strerror(errno));
		_exit(code);
	}
	if (command_pid < 0)
		cli_message("cannot start %s: %s", argv[0], strerror(errno));
	return command_pid;
}

static void
reap_children(bool *command_ended, int *ended_status)
{
	int status;
	pid_t pid;

	while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
		if (pid == command_pid) {
			command_pid = 0;
			if (command_ended) {
				*command_ended = true;
				*ended_status = status;
			}
		}
		for (int i = 0; i < daemon_count; i++)
			if (daemons[i].pid == pid) {
				daemons[i].pid = 0;
				daemons[i].status = status;
			}
	}
}

bool
children_wait(int timeout_ms, int *signal_number, bool *command_ended, int *ended_status)
{
	struct timespec limit = { .tv_sec = timeout_ms / 1000, .tv_nsec = timeout_ms % 1000 * 1000000L };
	int number =
	    timeout_ms < 0 ? sigwaitinfo(&awaited_signals, NULL) : sigtimedwait(&awaited_signals, NULL, &limit);

	if (number < 0)
		return false;
	if (number == SIGCHLD)
		reap_children(command_ended, ended_status);
	else if (signal_number)
		*signal_number = number;
	return true;
}

int
children_count(void)
{
	return daemon_count;
}

struct child_process *
children_at(int i)
{
	return &daemons[i];
}

void
children_print_exit(const struct child_process *child)
{
	if (WIFSIGNALED(child->status))
		cli_message("%s was killed by signal %d (%s)", child->name, WTERMSIG(child->status),
		    strsignal(WTERMSIG(child->status)));
	else
		cli_message("%s exited with code %d", child->name, WEXITSTATUS(child->status));
}

void
children_show_log(const struct child_process *child)
{
	char text[LOG_SHOWN + 1];
	FILE *in = fopen(child->log, "re");

	if (!in)
		return;
	if (fseek(in, -LOG_SHOWN, SEEK_END) != 0)
		rewind(in);
	size_t len = fread(text, 1, LOG_SHOWN, in);
	fclose(in);
	if (len == 0)
		return;

	print_format(stderr, "---- end of the log of %s\n", child->name);
	terminal_write(stderr, text, len, true);
	if (text[len - 1] != '\n')
		putc('\n', stderr);
}

bool
children_write(const char *file)
{
	struct stat old;

	/* Never write through a link, or into a file that another user has placed there. */
	if (lstat(file, &old) == 0 && S_ISREG(old.st_mode))
		unlink(file);
	FILE *out = fopen(file, "wxe");
	bool good = out != NULL;
	for (int i = 0; good && i < daemon_count; i++)
		if (daemons[i].pid > 0)
			good = print_format(out, "%s %ld\n", daemons[i].name, (long)daemons[i].pid) > 0;
	if (out && fclose(out) != 0)
		good = false;
	if (!good)
		cli_message("cannot write %s: %s", file, strerror(errno));
	return good;
}

static bool
any_running(char letter)
{
	for (int i = 0; i < daemon_count; i++)
		if (daemons[i].pid > 0 && daemons[i].name[0] == letter)
			return true;
	return false;
}

static void
signal_all(char letter, int number)
{
	for (int i = 0; i < daemon_count; i++)
		if (daemons[i].pid > 0 && daemons[i].name[0] == letter) {
			kill(daemons[i].pid, SIGCONT);
			kill(daemons[i].pid, number);
		}
}

static void
wait_for_all(char letter, int64_t limit_ms)
{
	int64_t deadline = cli_now() + limit_ms;

	while (any_running(letter) && cli_now() < deadline)
		children_wait(100, NULL, NULL, NULL);
}

/* Kills the adopted processes that daemons or tasks have left behind. Returns their number. */
static int
kill_orphans(void)
{
	char path[64];
	long pid;
	int killed = 0;

	snprintf(path, sizeof path, "/proc/self/task/%ld/children", (long)getpid());
	FILE *in = fopen(path, "re");
	if (!in)
		return 0;
	while (fscanf(in, "%ld", &pid) == 1) {
		bool known = pid == command_pid;

		for (int i = 0; i < daemon_count; i++)
			known = known || daemons[i].pid == pid;
		if (!known && kill((pid_t)pid, SIGKILL) == 0)
			killed++;
	}
	fclose(in);
	return killed;
}

void
children_stop(const char *order)
{
	if (command_pid > 0) {
		kill(command_pid, SIGTERM);
		int64_t deadline = cli_now() + STOP_MS;
		while (command_pid > 0 && cli_now() < deadline)
			children_wait(100, NULL, NULL, NULL);
		if (command_pid > 0)
			kill(command_pid, SIGKILL);
	}

	for (; *order; order++) {
		signal_all(*order, SIGTERM);
		if (*order == 'w') {
			/* A drain waits for running tasks; the second signal stops them, and the third kills them. */
			wait_for_all(*order, 200);
			signal_all(*order, SIGTERM);
			wait_for_all(*order, 2000);
			signal_all(*order, SIGTERM);
		}
		wait_for_all(*order, STOP_MS);
		signal_all(*order, SIGKILL);
		wait_for_all(*order, STOP_MS);
	}

	/* The children of a killed orphan are adopted in turn, so repeat until none is left. */
	for (int i = 0; i < 100 && kill_orphans() > 0; i++)
		children_wait(50, NULL, NULL, NULL);
	reap_children(NULL, NULL);
}
