/* SPDX-License-Identifier: Apache-2.0 */
/*
 * health.c: combines the directory checks and the health command into the worker's health; see health.h.
 */
#include "config.h"

#include "workerd/root/runner/health.h"

#include <errno.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/log.h"
#include "daemon/http_process.h"
#include "io/directory.h"
#include "io/process_mark.h"
#include "io/self.h"
#include "workerd/common/options.h"
#include "workerd/root/keeper/keeper.h"
#include "workerd/root/runner/directories.h"
#include "workerd/root/runner/health_command.h"
#include "workerd/root/runner/log_feed.h"
#include "workerd/root/runner/runner.h"

#define COMMAND_PROBLEM_SIZE 256

static struct runner *runner;
static struct directories *dirs;
static struct health_command *checker; /* NULL = there is no health command */
/* Error messages; "" = healthy. A directory error is stored in full, so that the next one can be compared with it. */
static char directory_problem[DIRECTORY_PROBLEM_SIZE], command_problem[COMMAND_PROBLEM_SIZE];
static bool command_has_run;
static uint64_t free_bytes, total_bytes; /* disk space for task output */

/*
 * Sends the current problem to the coordinator; a directory problem takes precedence. The worker is not reported as
 * healthy until the health command has run once.
 */
static void
report_health_problem(void)
{
	const char *text = directory_problem[0] ? directory_problem : command_problem;
	const char *problem = text[0] ? text : NULL;

	if (problem || command_has_run || !checker)
		runner_send(runner, &(struct message){ .kind = MSG_HEALTH, .text = problem });
}

static void
report_free_bytes(void)
{
	runner_send(runner, &(struct message){ .kind = MSG_DISK_FREE, .disk = { free_bytes, total_bytes } });
}

static void
on_command_result(void *context, const char *problem)
{
	(void)context;
	command_has_run = true;
	snprintf(command_problem, sizeof command_problem, "%s", problem ? problem : "");
	report_health_problem();
}

static void
on_directories_checked(void *context, const char *problem, uint64_t bytes, uint64_t total)
{
	bool changed = strcmp(directory_problem, problem ? problem : "") != 0;

	(void)context;
	if (!problem)
		keeper_write_incarnations(false);
	snprintf(directory_problem, sizeof directory_problem, "%s", problem ? problem : "");
	if (changed)
		report_health_problem();
	if (free_bytes != bytes) {
		free_bytes = bytes;
		total_bytes = total;
		report_free_bytes();
	}
}

static void
on_renewed(void *context)
{
	(void)context;
	log_warning("worker %s: the state directory %s was missing and has been recreated; task output is lost",
	    worker_options.name, worker_options.state_dir);
	keeper_write_incarnations(true);
	/* The HTTP process still has the old directory open. */
	if (log_feed_process())
		http_process_replace(log_feed_process());
}

static void
on_removed(void *context, uint64_t tasks, uint64_t bytes)
{
	(void)context;
	log_info("worker %s: removed the old output of %llu tasks, %llu bytes", worker_options.name,
	    (unsigned long long)tasks, (unsigned long long)bytes);
}

static void
on_stale(void *context, struct scratch_directory *removal)
{
	(void)context;
	runner_remove_stale(runner, removal);
}

static void
keep_log(void *context, const struct message *message)
{
	(void)context;
	directories_keep(dirs, message->log.subdirectory);
}

static void
keep_running(void *context)
{
	runner_each_log(runner, keep_log, context);
}

/* Returns the user of all tasks, or NULL if there are several or the user is unknown. */
static const struct owner *
find_only_user(void)
{
	static struct owner owner;
	const char *name = NULL;

	for (int i = 0; i < worker_options.served_count; i++) {
		const char *user = worker_options.served[i].user;

		if (user && name && strcmp(user, name) != 0)
			return NULL;
		if (user)
			name = user;
	}
	const struct passwd *entry = name ? getpwnam(name) : NULL;
	if (!entry)
		return NULL;
	owner = (struct owner){ entry->pw_uid, entry->pw_gid };
	return &owner;
}

/*
 * Returns whether user is denied entry to the directory. The test runs in a child process as that user, because only
 * the kernel can evaluate all permissions.
 */
static bool
is_denied(const char *user, const char *directory)
{
	int status;
	pid_t pid = fork();

	if (pid == 0)
		_exit(self_drop_privileges(user, true) == NULL && chdir(directory) != 0 && errno == EACCES);
	return pid > 0 && waitpid(pid, &status, 0) == pid && WIFEXITED(status) && WEXITSTATUS(status) == 1;
}

/*
 * Checks at startup that the users of all queues can enter the worker's directories, because their tasks would
 * otherwise fail. Returns false after logging an error if one cannot enter the work directory.
 */
static bool
check_access_of_users(void)
{
	const struct worker_options *options = &worker_options;
	const char *checked = "root";

	for (int i = 0; i < options->served_count; i++) {
		const char *user = options->served[i].user;

		if (!user || strcmp(user, "root") == 0 || strcmp(user, checked) == 0)
			continue;
		checked = user;
		if (options->work_dir[0] && is_denied(user, options->work_dir)) {
			log_error(
			    "worker %s: user %s cannot enter the work directory %s; change the permissions of the "
			    "directory and its parents, or use another --work-dir",
			    options->name, user, options->work_dir);
			return false;
		}
		if (is_denied(user, options->state_dir))
			log_warning("worker %s: user %s cannot reach the state directory %s, so its tasks cannot use "
				    "scripts, sent files or ZKQ_MESSAGE_FILE; run chmod o+x on the parent directories",
			    options->name, user, options->state_dir);
	}
	return true;
}

struct directories *
worker_health_open(void)
{
	const bool root = geteuid() == 0;
	const char *problem;

	dirs = directories_open(
	    &(struct directories_conf){
		.state_dir = worker_options.state_dir,
		.work_dir = worker_options.work_dir,
		.work_owner = root && worker_options.work_dir[0] ? find_only_user() : NULL,
		.cache_bytes = worker_options.cache_bytes,
		.min_free_bytes = worker_options.min_disk_bytes,
		.seen = on_directories_checked,
		.renewed = on_renewed,
		.removed = on_removed,
		.stale = on_stale,
		.running = keep_running,
	    },
	    &problem);
	if (!dirs)
		log_error("worker %s: %s", worker_options.name, problem);
	return dirs && (!root || check_access_of_users()) ? dirs : NULL;
}

bool
worker_health_begin(struct event_base *base, struct runner *owner)
{
	const char *command = worker_options.health_command;

	runner = owner;
	if (command)
		checker =
		    health_command_new(base, command, process_mark(runner_inc(runner), 0), on_command_result, NULL);
	return directories_begin(dirs, base, runner_inc(runner));
}

void
worker_health_report(void)
{
	report_health_problem();
	report_free_bytes();
	health_command_run_now(checker);
}

pid_t
worker_health_pid(void)
{
	return health_command_pid(checker);
}

void
worker_health_ended(int status)
{
	health_command_ended(checker, status);
}

void
worker_health_end(void)
{
	health_command_free(checker);
}
