/* SPDX-License-Identifier: Apache-2.0 */
/* zkq submit: puts tasks into a queue. */
#include "config.h"

#include "cli/submit/submit.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/conf.h"
#include "base/duration.h"
#include "base/exit_codes.h"
#include "base/last_id.h"
#include "cli/common/cli.h"
#include "cli/common/task_info.h"
#include "cli/submit/follow.h"
#include "cli/submit/task_options.h"

#define LOOKUP_MAX 500         /* ids in one call of zkq_get_sync() */
#define EXPLAIN_MS 2000        /* a warning is not worth a longer wait */
#define LONG_TIMEOUT_MS 300000 /* nobody waits this long for ZooKeeper on purpose */

static const char *file;
static bool wait_for, follow, hold, dry;

static const struct option_row options[] = {
	{ .name = "file",
	    .argument = "FILE",
	    .kind = OPTION_TEXT,
	    .into = &file,
	    .help = "submit each line of FILE as a task in JSON; '-' = stdin" },
	{ .letter = 'w',
	    .name = "wait",
	    .kind = OPTION_FLAG,
	    .into = &wait_for,
	    .help = "wait for the task, and exit with its exit code" },
	{ .letter = 'f',
	    .name = "follow",
	    .kind = OPTION_FLAG,
	    .into = &follow,
	    .help = "like --wait, and show its output" },
	{ .name = "hold", .kind = OPTION_FLAG, .into = &hold, .help = "hold it until zkq release" },
	{ .name = "dry-run",
	    .kind = OPTION_FLAG,
	    .into = &dry,
	    .help = "check everything, print the task, send nothing" },
	{ 0 },
};

struct submit_reply {
	bool here;
	int error, existed;
	char id[ZKQ_ID_SIZE];
	char text[256];
	char state[SUBMIT_STATE_SIZE]; /* of the task that existed; "" = unknown */
};

static void
on_repeated(void *context, int index, int error, const struct zkq_info *info)
{
	char state[32], outcome[TASK_INFO_TEXT];

	if (error != ZKQ_OK)
		return;
	if (context)
		snprintf(context, SUBMIT_STATE_SIZE, "%s", info->state);
	if (!info->ended || strcmp(info->state, "done") == 0)
		return;
	task_info_outcome(info, outcome);
	cli_message("%s: the task with this key has already ended as %s%s%s%s; %s", info->id,
	    task_info_state(info, state), *outcome ? " (" : "", outcome, *outcome ? ")" : "",
	    info->retried_as ? "nothing was added" : "to run it again, use zkq retry or a new key");
}

void
submit_report_repeated(struct zkq *handle, const struct ids *ids, char state[SUBMIT_STATE_SIZE])
{
	int error = ZKQ_OK;

	for (int first = 0; first < ids->count && error == ZKQ_OK; first += LOOKUP_MAX) {
		cli_restart();
		error = zkq_get_sync(handle, (const char *const *)ids->items + first,
		    ids->count - first < LOOKUP_MAX ? ids->count - first : LOOKUP_MAX, cli_left(), on_repeated, state);
	}
	if (error != ZKQ_OK)
		cli_message("cannot read the state of the earlier task with this key: %s; see zkq show",
		    zkq_strerror(error));
}

static void
on_submitted(void *context, int index, int error, const char *id, int existed, const char *text)
{
	struct submit_reply *answer = context;

	answer->here = true;
	answer->error = error;
	answer->existed = existed;
	snprintf(answer->id, sizeof answer->id, "%s", id ? id : "");
	snprintf(answer->text, sizeof answer->text, "%s", text ? text : "");
}

/* Nobody can know whether the task was accepted. */
static int
report_unknown_outcome(const struct zkq_task *task, const struct submit_reply *answer, const char *why)
{
	const char *token = strrchr(answer->id, '.');
	char next[128];

	if (task->key)
		snprintf(next, sizeof next, "submit it again with the same --key: it cannot be added twice");
	else if (token)
		snprintf(next, sizeof next, "look for token %s, or use --key next time: then it cannot be added twice",
		    token + 1);
	else
		snprintf(next, sizeof next, "use --key next time: then it cannot be added twice");
	return cli_fail(EXIT_TEMPORARY, "OutcomeUnknown", answer->id, task->key != NULL, "outcome unknown: %s; %s", why,
	    next);
}

static int
report_refusal(struct zkq *handle, const struct submit_reply *answer)
{
	const char *detail = *answer->text ? answer->text : NULL;

	switch (answer->error) {
	case ZKQ_EFULL:
		if (detail)
			return cli_fail(EXIT_TEMPORARY, "QueueFull", NULL, true, "queue %s: not accepted: %s",
			    task_options_queue(), detail);
		return cli_fail(EXIT_TEMPORARY, "QueueFull", NULL, true,
		    "queue %s is full for now: not accepted, try again later", task_options_queue());
	case ZKQ_ENOQUEUE:
		if (detail)
			return cli_fail(EXIT_DATA, "NoQueue", NULL, true, "queue %s: %s", task_options_queue(), detail);
		return cli_fail_queue(handle, EXIT_DATA, task_options_queue());
	default:
		return cli_fail_error(answer->error, NULL, detail);
	}
}

static void
print_id(const struct submit_reply *answer, enum submit_then then)
{
	struct jsonout json;

	if (settings.json) {
		task_info_json_begin(&json, "zkq.submit/1");
		jsonout_object(&json, NULL);
		jsonout_string(&json, "id", answer->id);
		jsonout_bool(&json, "existed", answer->existed);
		if (*answer->state)
			jsonout_string(&json, "state", answer->state);
		jsonout_end(&json);
		jsonout_end(&json);
		task_info_json_finish(&json, true);
	} else if (then == SUBMIT_RUN) {
		if (!settings.quiet)
			cli_message("%s", answer->id);
	} else {
		printf("%s\n", answer->id);
	}
	/* An id that is lost is a task that nobody can ask for. */
	if (fflush(stdout) != 0)
		cli_message("accepted as %s", answer->id);
	if (answer->existed && !settings.quiet)
		cli_message("the key stands for this task already; nothing was added");
}

struct name_lookup {
	const char *name;
	bool found;
};

static void
on_worker(void *context, const struct zkq_worker_info *info)
{
	struct name_lookup *lookup = context;

	lookup->found |= strcmp(info->name, lookup->name) == 0;
}

static void
on_queue(void *context, const struct zkq_queue_info *info)
{
	struct name_lookup *lookup = context;

	lookup->found |= strcmp(info->name, lookup->name) == 0;
}

/*
 * Other schedulers take a worker after -w and a queue after -q. Here both are flags, so that name would be run as the
 * program. The cluster is only asked if no such program exists locally.
 */
static int
check_program(struct zkq *handle, const struct zkq_task *task, enum submit_then then)
{
	struct name_lookup lookup = { .name = task->argv[0] };
	char path[PATH_MAX];

	if (!task->argv[1] || strchr(lookup.name, '/') || cli_in_path(lookup.name, path))
		return 0;
	/* Without --shell, whose program has a slash, task->argv points into the command line. */
	const bool after_q = strcmp(task->argv[-1], "-q") == 0;
	if (!after_q && then != SUBMIT_WAIT && then != SUBMIT_FOLLOW)
		return 0;
	int code = cli_connect(handle);
	if (code)
		return code;
	if (after_q && strcmp(task->argv[1], "--") == 0)
		lookup.found = true;
	else if (after_q)
		zkq_queues_sync(handle, cli_left(), on_queue, &lookup);
	else
		zkq_workers_sync(handle, cli_left(), on_worker, &lookup);
	if (!lookup.found)
		return 0;
	if (after_q)
		return cli_usage(
		    "-q means --quiet, so '%s' would be run as the program: use -Q %s to name the queue, or "
		    "write -- before the program",
		    lookup.name, lookup.name);
	return cli_usage("%s is a worker, not a program: to run the task there, use --where=worker==%s; -w means "
			 "--wait",
	    lookup.name, lookup.name);
}

static int
send_one(struct zkq *handle, const struct zkq_task *task, enum submit_then then, struct submit_reply *answer)
{
	char text[DURATION_SIZE], why[96];
	int code = check_program(handle, task, then);

	if (code)
		return code;
	/* Before there is a connection: what is wrong with a task is said without one. */
	int error = zkq_submit(handle, task_options_queue(), task, 1, on_submitted, answer, NULL);
	if (error != ZKQ_OK) {
		code = task_options_check(handle, task, NULL);
		return code ? code : cli_fail_error(error, NULL, NULL);
	}
	code = cli_connect(handle);
	if (code)
		return code;
	while (!answer->here && !cli_timed_out())
		cli_dispatch(handle, cli_left(), -1);
	if (!answer->here || answer->error == ZKQ_ETIMEOUT) {
		snprintf(why, sizeof why, "no answer in %s", duration_exact(settings.timeout_ms, text));
		return report_unknown_outcome(task, answer, why);
	}
	if (answer->error == ZKQ_EUNKNOWN)
		return report_unknown_outcome(task, answer,
		    *answer->text ? answer->text : "the connection broke after the task was sent");
	return answer->error == ZKQ_OK ? 0 : report_refusal(handle, answer);
}

/* Who has mistaken the day sees it. */
static void
print_start_time(const struct zkq_task *task)
{
	const int64_t now_ms = cli_wall(), at_ms = task->start_in_ms ? now_ms + task->start_in_ms : task->start_at_ms;
	char time[32], left[DURATION_SIZE];

	if (at_ms && !settings.quiet && isatty(STDERR_FILENO))
		cli_message("it starts at %s, in %s", task_info_time(at_ms, time), duration_age(at_ms - now_ms, left));
}

static void
on_explained(void *context, int index, int error, const struct zkq_explanation *explanation)
{
	if (error != ZKQ_OK || explanation->info->ended || explanation->info->worker || !explanation->workers)
		return;
	const char *id = explanation->info->id, *reason = explanation->info->reason ? explanation->info->reason : "";
	const struct zkq_candidate *example = NULL;
	for (int i = 0; i < explanation->worker_count; i++) {
		const struct zkq_candidate *worker = &explanation->workers[i];

		if (!worker->reason || !has_word("NoMatch WorkerLost", worker->reason)) {
			if (has_word("NoLeader QueuePaused Draining", reason) && explanation->remedy)
				cli_message("warning: %s cannot start yet (%s): %s", id, reason, explanation->remedy);
			return;
		}
		if (!example && worker->lacks)
			example = worker;
	}
	/* The remedy is about the workers only if nothing else, such as a hold or a start time, delays the task. */
	if (has_word("NoMatch NoWorker", reason) && explanation->remedy)
		cli_message("warning: no worker can run %s: %s; see 'zkq explain %s'", id, explanation->remedy, id);
	else if (example)
		cli_message("warning: no worker can run %s (%s: %s); see 'zkq explain %s'", id, example->worker,
		    example->lacks, id);
	else
		cli_message("warning: no worker can run %s, because none is up; see 'zkq worker list'", id);
}

void
submit_warn_if_stuck(struct zkq *handle, const char *id)
{
	if (!settings.quiet && isatty(STDERR_FILENO))
		zkq_explain_sync(handle, &id, 1, EXPLAIN_MS, on_explained, NULL);
}

/* Whether standard input is an unread file or, if pipes is set, a pipe that has not reached its end. */
static bool
has_input(bool pipes)
{
	struct pollfd poll_fd = { .fd = STDIN_FILENO, .events = POLLIN };
	struct stat input;

	if (fstat(STDIN_FILENO, &input) != 0)
		return false;
	if (S_ISFIFO(input.st_mode))
		return pipes && (poll(&poll_fd, 1, 0) == 0 || (poll_fd.revents & POLLIN));
	/* In a "while read" loop, the file is not at its start. */
	return S_ISREG(input.st_mode) && input.st_size > 0 && lseek(STDIN_FILENO, 0, SEEK_CUR) == 0;
}

/* Warns about options and redirections that do not do what they seem to do. */
static void
warn_about_usage(const struct zkq_task *task, enum submit_then then)
{
	const bool terminal = isatty(STDERR_FILENO), waits = then == SUBMIT_WAIT || then == SUBMIT_FOLLOW;

	if (settings.quiet)
		return;
	if (settings.timeout_given && !task->time_limit_ms && (then == SUBMIT_ONLY || then == SUBMIT_DRY) &&
	    (terminal || settings.timeout_ms >= LONG_TIMEOUT_MS))
		cli_message(
		    "warning: --timeout only limits the wait for ZooKeeper; use --time-limit to limit the task");
	if ((terminal || waits) && then != SUBMIT_RUN && !task->input && has_input(waits))
		cli_message("warning: standard input is not sent with the task; use '-i -' to send it");
}

int
submit_one(const struct zkq_task *task, enum submit_then then)
{
	static struct submit_reply answer; /* zkq_close() may still write to it */
	struct zkq_task whole = *task;
	struct zkq *handle;
	char *json = NULL;
	int code = cli_open(&handle, false);

	if (code)
		return code;
	warn_about_usage(task, then);
	code = task_options_find_dependencies(handle, &whole);
	if (code == 0)
		code = then == SUBMIT_DRY ? task_options_check(handle, &whole, &json)
					  : send_one(handle, &whole, then, &answer);
	if (json) {
		printf("%s\n", json);
		zkq_free(json);
	} else if (code == 0) {
		if (answer.existed)
			submit_report_repeated(handle, &(struct ids){ .items = &(char *){ answer.id }, .count = 1 },
			    answer.state);
		print_id(&answer, then);
		last_id_save(settings.zk, settings.root, answer.id);
		if (!task->key)
			cli_accepted();
		print_start_time(task);
		submit_warn_if_stuck(handle, answer.id);
		if (then != SUBMIT_ONLY && task->hold && !settings.quiet)
			cli_message("it is held and starts when somebody releases it: zkq release %s", answer.id);
		if (then != SUBMIT_ONLY)
			code = follow_task(handle, answer.id, then != SUBMIT_WAIT, then == SUBMIT_RUN,
			    task->kill_grace_ms);
	}
	zkq_close(handle);
	return code;
}

/* Whether word stands for the long option name, abbreviated to no less than least characters or not at all. */
static bool
abbreviates(const char *word, const char *name, size_t least)
{
	size_t len = strlen(word);

	return len >= least && strncmp(word, name, len) == 0;
}

/*
 * The parser stops at the first wrong option, so the words are looked at here: up to the first that is neither an
 * option nor can be the argument of one.
 */
static bool
has_wait_option(char **argv)
{
	bool option = false;

	for (; *argv && strcmp(*argv, "--") != 0; argv++) {
		const char *word = *argv;

		if (word[0] != '-' || !word[1]) {
			if (!option)
				return false;
			option = false;
			continue;
		}
		option = true;
		if (strspn(word + 1, "wfqv") == strlen(word + 1) && strpbrk(word, "wf"))
			return true;
		if (word[1] == '-' && (abbreviates(word + 2, "wait", 1) || abbreviates(word + 2, "follow", 2)))
			return true;
	}
	return false;
}

static int
cmd_submit(int argc, char **argv)
{
	struct zkq_task task;
	bool waits = wait_for || follow;

	if (file) {
		if (argc > 0)
			return cli_usage("--file reads the commands from the file: '%s' is one word too many", argv[0]);
		if (task_options_used())
			return cli_usage(
			    "--%s cannot be combined with --file: write it into each line of the file, see "
			    "zkq-task(5)",
			    task_options_used());
		if (waits)
			return cli_usage("--wait, --follow: not with --file; pass the ids to zkq wait");
		int code = cli_check_queue(task_options_queue());
		return code ? code : submit_file(file, task_options_queue(), hold, dry);
	}
	if (waits && dry)
		return cli_usage("--dry-run sends nothing: there is nothing to wait for");
	if (waits)
		cli_set_as_task();
	int code = task_options_make(argv, &task);
	if (code)
		return code;
	task.hold = hold;
	return submit_one(&task, dry ? SUBMIT_DRY : follow ? SUBMIT_FOLLOW : wait_for ? SUBMIT_WAIT : SUBMIT_ONLY);
}

const struct command command_submit = {
	.name = "submit",
	.about = "put tasks into a queue",
	.usage = "zkq submit [OPTIONS] [--] COMMAND [ARG]...\n"
		 "zkq submit [OPTIONS] --shell=TEXT\n"
		 "zkq submit [OPTIONS] --file=FILE",
	.notes =
	    "Prints only the id on standard output. The command gets its arguments as you give them, without a "
	    "shell.\nExit code: "
	    "0 accepted, 69 nothing was sent, 75 outcome unknown or refused for now; with --wait that of the task.",
	.options = options,
	.task_options = task_options,
	.task_starts = task_starts,
	.hints = task_hints,
	.as_task_by = has_wait_option,
	.runs = true,
	.run = cmd_submit,
};
