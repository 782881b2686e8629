/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests the runner as a separate process, with the test acting as coordinator on its socket. Covers how attempts start,
 * their environment, how they end, and that they leave no processes behind.
 */
#include "config.h"

#include <check.h>
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "core/model/limits.h"
#include "daemon/helper.h"
#include "io/cgroup.h"
#include "io/clock.h"
#include "io/directory.h"
#include "io/loop.h"
#include "io/process.h"
#include "io/process_mark.h"
#include "support.h"
#include "workerd/common/message.h"
#include "workerd/common/processes.h"
#include "workerd/root/runner/runner.h"
#include "workerd/root/user_lookup/users.h"
#include "workerd/root/watchdog/watchdog.h"

int open_directory(const char *path); /* test_runner_files.c: core/model/plan.h and sys/stat.h do not go together */
long long file_size(const char *path);
bool small_disk(void);
int limit_files(int pid, unsigned long count);

#define DEADLINE_MS 60000 /* only detects a hang */
/*
 * Some tasks must finish their setup, such as installing a signal handler, before a timer of the runner expires. Those
 * tests begin with this timer, and repeat with a longer one if the machine was too busy for the setup.
 */
#define FIRST_TIMER_MS 250

static char dir[] = "/tmp/zkq-runner-XXXXXX";
static char socket_path[sizeof dir + 16];
static pid_t runner_pid;
static int fd = -1;
static struct arena arena;
static uint64_t next_n = 1;
static bool without_cgroup;
static const struct served *served; /* NULL = tasks run as we do */
static struct users *users;
static char own_inc[INC_MAX + 1] = "xxxxxxxx";

/* ---- the runner's process ---- */

static void
on_connection(void *context, int listener)
{
	if (runner_attach(context, accept(listener, NULL, NULL)) != 0)
		_exit(EXIT_SYSTEM);
}

static void
finished(void *context, int code)
{
	(void)context;
	_exit(code);
}

static void
on_users(void *context)
{
	runner_send_queues(*(struct runner **)context);
}

static bool
is_users(void *context, pid_t pid)
{
	(void)context;
	return pid == users_pid(users);
}

static void
users_over(void *context, pid_t pid, int status)
{
	(void)context;
	(void)pid;
	users_ended(users, status);
}

static void __attribute__((noreturn)) be_runner(int listener)
{
	static struct runner *runner;
	struct event_base *base = loop_new();

	users = served ? users_new(base, on_users, &runner) : NULL;
	struct runner_conf conf = {
		.host = "here",
		.work_dir = served ? "" : dir,
		.log_token = "secret",
		.logs_fd = open_directory(dir),
		.scratch_fd = open_directory(dir),
		.scratch_path = dir,
		.without_cgroup = without_cgroup,
		.finished = finished,
		.users = users,
		.is_helper = is_users,
		.helper_ended = users_over,
	};

	runner = runner_new(base, &conf);
	if (served)
		users_serve(users, served, 1);
	signal(SIGPIPE, SIG_IGN);
	/* A test that fails leaves without a word. */
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (!runner)
		_exit(99);
	loop_readable(base, listener, on_connection, runner);
	loop_run(base);
	_exit(98);
}

/* ---- the coordinator's place ---- */

static void
is_there(bool there)
{
	ck_assert_msg(there, "the runner has hung up");
}

static void
send_message(const struct message *message)
{
	size_t len;
	const char *data = message_encode(&arena, message, &len);
	uint32_t prefix = (uint32_t)len;

	is_there(write(fd, &prefix, sizeof prefix) == sizeof prefix);
	is_there(write(fd, data, len) == (ssize_t)len);
}

static void
read_all(void *data, size_t len)
{
	int64_t deadline = clock_boot_ms() + DEADLINE_MS;
	char *at = data;

	while (len > 0) {
		struct pollfd poll_fd = { .fd = fd, .events = POLLIN };
		ck_assert_msg(poll(&poll_fd, 1, (int)(deadline - clock_boot_ms())) == 1, "the runner does not answer");
		ssize_t got = read(fd, at, len);
		is_there(got > 0);
		at += got;
		len -= (size_t)got;
	}
}

static struct message
next_message(void)
{
	struct message message;
	uint32_t len;

	read_all(&len, sizeof len);
	char *data = malloc(len);
	read_all(data, len);
	ck_assert(message_decode(&arena, data, len, &message));
	free(data);
	return message;
}

/* The next message, which must be of that kind. */
static struct message
expect(enum message_kind kind)
{
	struct message message = next_message();

	ck_assert_int_eq(message.kind, kind);
	return message;
}

static struct message
attach(void)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	struct message message = { .kind = MSG_ATTACH };

	if (fd >= 0)
		close(fd);
	fd = socket(AF_UNIX, SOCK_STREAM, 0);
	strcpy(address.sun_path, socket_path);
	is_there(connect(fd, (struct sockaddr *)&address, sizeof address) == 0);
	send_message(&message);
	message = expect(MSG_HELLO);
	memcpy(own_inc, message.hello.inc, sizeof own_inc);
	return message;
}

static void
setup(void)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	int listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

	ck_assert_ptr_nonnull(mkdtemp(dir));
	snprintf(socket_path, sizeof socket_path, "%s/socket", dir);
	strcpy(address.sun_path, socket_path);
	ck_assert_int_eq(bind(listener, (struct sockaddr *)&address, sizeof address), 0);
	ck_assert_int_eq(listen(listener, 1), 0);
	runner_pid = fork();
	if (runner_pid == 0)
		be_runner(listener);
	close(listener);
	attach();
}

static void
setup_without_cgroup(void)
{
	without_cgroup = true;
	setup();
}

static void
setup_with_users(void)
{
	static const struct served only = { .queue = "default", .user = "nobody" };

	served = &only;
	setup();
}

static void
teardown(void)
{
	char command[sizeof dir + 16], group[32];
	struct message message = { .kind = MSG_EXIT };
	int status;

	if (runner_pid > 0) {
		message.number = 7;
		send_message(&message);
		ck_assert_int_eq(waitpid(runner_pid, &status, 0), runner_pid);
		ck_assert(WIFEXITED(status));
		ck_assert_int_eq(WEXITSTATUS(status), 7);
	}
	close(fd);
	arena_free(&arena);
	snprintf(group, sizeof group, "zkq-%s", own_inc);
	int64_t deadline = clock_boot_ms() + DEADLINE_MS;
	while (!cgroup_sweep(group) && clock_boot_ms() < deadline)
		poll(NULL, 0, 1);
	snprintf(command, sizeof command, "rm -rf %s", dir);
	ck_assert_int_eq(system(command), 0);
}

/* A task that the shell runs. */
static struct message
task(const char *script)
{
	struct message message = { .kind = MSG_START };
	struct task_name name = { .priority = 5, .seq = 17 };
	struct fence fence = { .leader = 1, .counter = next_n };
	const char **argv = arena_alloc(&arena, 4 * sizeof *argv);
	const char **env = arena_alloc(&arena, 1 * sizeof *env);

	snprintf(name.token, sizeof name.token, "tttttttt%04llu", (unsigned long long)next_n);
	message.start.claim = node_claim("w1", own_inc, next_n++, "default", 4, &name, 1, fence);
	argv[0] = "sh";
	argv[1] = "-c";
	argv[2] = script;
	message.start.spec.argv = argv;
	message.start.spec.env = env;
	message.start.spec.kill_grace_ms = 100;
	message.start.spec.orphans = "kill";
	return message;
}

static struct outcome
run_message(const struct message *message)
{
	send_message(message);
	struct message answer = expect(MSG_STARTED);
	ck_assert_int_eq(answer.number, message->start.claim.n);
	answer = expect(MSG_ENDED);
	ck_assert_int_eq(answer.ended.n, message->start.claim.n);
	return answer.ended.outcome;
}

static struct outcome
run(const char *script)
{
	struct message message = task(script);

	return run_message(&message);
}

static bool
runs(pid_t pid)
{
	struct process process;

	return process_read(pid, &process) && process.state != 'Z';
}

static void
wait_gone(pid_t pid)
{
	int64_t deadline = clock_boot_ms() + DEADLINE_MS;

	while (runs(pid)) {
		ck_assert_msg(clock_boot_ms() < deadline, "process %d still runs", (int)pid);
		poll(NULL, 0, 1);
	}
}

/* Waits for a task to write a process ID to a file. Returns 0 unless the ID was read before the deadline. */
static pid_t
read_pid_before(const char *name, int64_t deadline_ms)
{
	char path[256];
	int pid;

	snprintf(path, sizeof path, "%s/%s", dir, name);
	for (;;) {
		FILE *file = fopen(path, "r");
		int got = file ? fscanf(file, "%d", &pid) : 0;
		if (file)
			fclose(file);
		if (clock_boot_ms() >= deadline_ms)
			return 0;
		if (got == 1)
			return pid;
		poll(NULL, 0, 1);
	}
}

static pid_t
pid_in(const char *name)
{
	pid_t pid = read_pid_before(name, clock_boot_ms() + DEADLINE_MS);

	ck_assert_msg(pid != 0, "%s is not written", name);
	return pid;
}

static void
remove_file(const char *name)
{
	char path[256];

	snprintf(path, sizeof path, "%s/%s", dir, name);
	unlink(path);
}

/* Returns the timer for the next try; see FIRST_TIMER_MS. */
static int64_t
longer_timer(int64_t timer_ms)
{
	ck_assert_msg(timer_ms < DEADLINE_MS / 4, "the task is not ready after %lld ms", (long long)timer_ms);
	return 4 * timer_ms;
}

/*
 * Starts a task that writes a process ID to the file "ready", and returns that ID. If the deadline comes first, ends
 * the task and returns 0.
 */
static pid_t
start_before(const struct message *message, int64_t deadline_ms)
{
	struct message stop = { .kind = MSG_KILL };

	remove_file("ready");
	send_message(message);
	enum message_kind kind = next_message().kind;
	if (kind == MSG_ENDED && clock_boot_ms() >= deadline_ms)
		return 0; /* the lease expired before the start */
	ck_assert_int_eq(kind, MSG_STARTED);
	pid_t pid = read_pid_before("ready", deadline_ms);
	if (pid)
		return pid;
	stop.kill.n = message->start.claim.n;
	stop.kill.state = STATE_CANCELLED;
	send_message(&stop);
	while ((kind = next_message().kind) == MSG_PAUSED)
		continue;
	ck_assert_int_eq(kind, MSG_ENDED);
	return 0;
}

/* Starts a task with a time limit that does not expire before the task is ready. Stores the limit in the message. */
static pid_t
start_with_time_limit(struct message *message)
{
	for (int64_t limit_ms = FIRST_TIMER_MS;; limit_ms = longer_timer(limit_ms)) {
		message->start.claim.n = next_n++;
		message->start.spec.time_limit_ms = limit_ms;
		remove_file("saved");
		pid_t pid = start_before(message, clock_boot_ms() + limit_ms);
		if (pid)
			return pid;
	}
}

/* Returns the time at which the lease expires. */
static int64_t
renew_lease(int64_t duration_ms)
{
	struct message renewal = { .kind = MSG_LEASE };

	renewal.lease.kill_by_ms = clock_boot_ms() + duration_ms;
	renewal.lease.freeze_ms = duration_ms / 2;
	send_message(&renewal);
	return renewal.lease.kill_by_ms;
}

/* ---- tests ---- */

START_TEST(exit_statuses)
{
	struct outcome outcome = run("exit 0");

	ck_assert_int_eq(outcome.state, STATE_DONE);
	ck_assert(outcome.has_exit);
	ck_assert_int_eq(outcome.exit_code, 0);
	ck_assert(outcome.log_complete);
	ck_assert_ptr_null(outcome.reason);
	ck_assert_int_gt(outcome.started_wall_ms, 0);
	ck_assert_int_ge(outcome.ended_wall_ms, outcome.started_wall_ms);
	ck_assert_int_gt(outcome.max_rss_bytes, 0);
	outcome = run("exit 3");
	ck_assert_int_eq(outcome.state, STATE_FAILED);
	ck_assert_int_eq(outcome.exit_code, 3);
	outcome = run("kill -9 $$");
	ck_assert_int_eq(outcome.state, STATE_FAILED);
	ck_assert(!outcome.has_exit);
	ck_assert_int_eq(outcome.signal, 9);
}
END_TEST

/* The user is on another machine, so the message must name the file, the directory, the worker and the problem. */
START_TEST(start_failure_is_explained)
{
	static const struct {
		const char *program, *text, *cwd; /* text: of the file that is made; NULL = none */
		const char *mode;
		int exit_code;
		const char *reason;
	} rows[] = {
		{ "no-such-command-anywhere", .exit_code = 127,
		    .reason = "no-such-command-anywhere: No such file on w1 in PATH=" },
		{ "./frame.sh", .exit_code = 127,
		    .reason = "./frame.sh: No such file in @ on w1; use --send, or set the working directory" },
		{ "sleep 5", .exit_code = 127, .reason = "sleep 5: No such file on w1 in PATH=" },
		{ "/no/such/file", .exit_code = 127, .reason = "/no/such/file: No such file on w1" },
		{ "/etc/passwd", .exit_code = 126,
		    .reason = "/etc/passwd on w1: permission denied: the file is not executable (chmod +x)" },
		{ "./plain", "echo 1", .mode = "600", .exit_code = 126,
		    .reason = "./plain in @ on w1: permission denied: the file is not executable" },
		{ "./", .exit_code = 126, .reason = "./ in @ on w1: Is a directory" },
		{ "./text", "echo 1", .mode = "700", .exit_code = 126,
		    .reason = "./text in @ on w1: exec format error: not a binary" },
		{ "./dos", "#!/bin/sh\\r\\necho 1\\r\\n", .mode = "700", .exit_code = 127,
		    .reason = "./dos in @ on w1: its lines end in a carriage return" },
		{ "./env", "#!/usr/bin/env sh\\r\\necho 1\\r\\n", .mode = "700", .exit_code = 127,
		    .reason = "its lines end in a carriage return" },
		{ "./line", "#!/bin/sh\\nnosuch\\r\\n", .mode = "700", .exit_code = 127,
		    .reason = "its lines end in a carriage return" },
		{ "./old", "#! /usr/bin/python1 -u\\n", .mode = "700", .exit_code = 127,
		    .reason = "bad interpreter: /usr/bin/python1 is missing" },
		{ "true", .cwd = "/no/such/directory", .exit_code = 126,
		    .reason = "cannot enter directory /no/such/directory on w1: No such file or directory; create it" },
	};

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		struct message message = task("");
		const char *argv[] = { rows[i].program, NULL }, *at = strchr(rows[i].reason, '@');
		char path[512], reason[1024];

		snprintf(path, sizeof path, "%s/%s", dir, rows[i].program);
		if (rows[i].text) {
			char command[2048];

			snprintf(command, sizeof command, "printf '%s' >%s && chmod %s %s", rows[i].text, path,
			    rows[i].mode, path);
			ck_assert_int_eq(system(command), 0);
		}
		message.start.spec.argv = argv;
		message.start.spec.cwd = rows[i].cwd ? rows[i].cwd : dir;
		struct outcome outcome = run_message(&message);
		snprintf(reason, sizeof reason, "%.*s%s%s", at ? (int)(at - rows[i].reason) : 1000, rows[i].reason,
		    at ? dir : "", at ? at + 1 : "");
		ck_assert_int_eq(outcome.state, STATE_FAILED);
		ck_assert_int_eq(outcome.exit_code, rows[i].exit_code);
		ck_assert_msg(strstr(outcome.reason, reason), "%s: '%s' and not '%s'", rows[i].program, outcome.reason,
		    reason);
		/* A cause that was guessed from the output is only a hint. */
		ck_assert_int_eq(outcome.reason_code, outcome.tail_len ? END_NONE : END_CANNOT_EXECUTE);
		if (rows[i].text)
			unlink(path);
	}
	struct message message = task("printf '%s\\n' 'copying to C:\\reports'; no-such-program");
	const struct outcome outcome = run_message(&message);
	ck_assert_int_eq(outcome.exit_code, 127);
	ck_assert_int_eq(outcome.reason_code, END_NONE);
	ck_assert_ptr_null(outcome.reason);
}
END_TEST

/*
 * The machine refuses to create a process. The task is not blamed, and the runner does not overload the machine with
 * retries.
 */
START_TEST(fork_failure)
{
	struct message message = task("exit 0");

	message.start.spec.cwd = dir;
	ck_assert_int_eq(limit_files(runner_pid, 3), 0);
	int64_t began = clock_boot_ms();
	send_message(&message);
	struct message answer = expect(MSG_ENDED);
	ck_assert_int_eq(answer.ended.outcome.state, STATE_LOST);
	ck_assert_int_eq(answer.ended.outcome.reason_code, END_SPAWN_FAILED);
	ck_assert_int_eq(answer.ended.outcome.started_wall_ms, 0);
	ck_assert_int_ge(clock_boot_ms() - began, 900);
	ck_assert_int_eq(limit_files(runner_pid, 1000), 0);
	ck_assert_int_eq(run("exit 0").state, STATE_DONE);
}
END_TEST

START_TEST(noop_starts_no_process)
{
	struct message message = task(""), answer;

	message.start.spec.argv = NULL;
	message.start.spec.noop = true;
	send_message(&message);
	answer = expect(MSG_ENDED);
	ck_assert_int_eq(answer.ended.outcome.state, STATE_DONE);
	ck_assert_int_eq(answer.ended.outcome.exit_code, 0);
	message = task("");
	message.start.invalid = "argv: missing";
	send_message(&message);
	answer = expect(MSG_ENDED);
	ck_assert_int_eq(answer.ended.outcome.state, STATE_FAILED);
	ck_assert_str_eq(answer.ended.outcome.reason, "argv: missing");
}
END_TEST

/* A task inherits nothing from the runner except what is documented. */
START_TEST(task_environment)
{
	struct message message =
	    task("env | sort; umask; ulimit -c; ls /proc/self/fd | tr '\\n' ' '; pwd; cat;"
		 " cut -d' ' -f5,6 /proc/$$/stat; echo $$ $$; grep -E 'SigBlk|SigIgn' /proc/self/status");
	const char *env[] = { "COLOR=red", "ZKQ_ID=forged", "LANG=de_DE", NULL };
	struct grant grant = { .need = { .slots = 2500,
				   .resources = { { { "gpu", 2000 }, { "licence", 250 }, { "mem", 1 << 30 } }, 3 } },
		.units = { "0,2" } };
	char expected[2048];

	message.start.grant = &grant;
	message.start.spec.env = env;
	message.start.spec.name = "label";
	message.start.spec.schedule = "nightly";
	message.start.spec.scheduled_time = "2026-12-24T01:30:00Z";
	message.start.spec.missed = 2;
	message.start.spec.input = "in\n";
	message.start.spec.input_len = 3;
	struct outcome outcome = run_message(&message);
	ck_assert_int_eq(outcome.state, STATE_DONE);
	char *tail = arena_copy(&arena, outcome.tail, outcome.tail_len), *rest = strstr(tail, "0022\n");
	ck_assert_ptr_nonnull(rest);
	/* Descriptor 3 is the directory that ls reads. */
	snprintf(expected, sizeof expected, "0022\n0\n0 1 2 3 %s\nin\n", dir);
	ck_assert_msg(strncmp(rest, expected, strlen(expected)) == 0, "%s", tail);
	int group, session, pid, again;
	ck_assert_int_eq(sscanf(rest + strlen(expected), "%d %d %d %d", &group, &session, &pid, &again), 4);
	ck_assert_int_eq(group, pid);
	ck_assert_int_eq(session, pid);
	ck_assert_msg(strstr(tail, "SigBlk:\t0000000000000000\nSigIgn:\t0000000000000000\n") != NULL, "%s", rest);
	*rest = '\0';
	ck_assert_ptr_nonnull(strstr(tail, "COLOR=red\n"));
	ck_assert_ptr_nonnull(strstr(tail, "LANG=de_DE\n"));
	ck_assert_ptr_nonnull(strstr(tail, "PATH=/"));
	snprintf(expected, sizeof expected,
	    "ZKQ_ATTEMPT=1\nZKQ_CPUS=2.5\nZKQ_FENCE=0000000000000001%016x\nZKQ_ID=default.4.%s\n"
	    "ZKQ_INC=%s\nZKQ_INSTANT=2026-12-24T01:30:00Z\nZKQ_MARK=%llu\nZKQ_MEM=1073741824\nZKQ_MESSAGE_FILE=%s/"
	    "%s-1_0_0.message\nZKQ_MISSED=2\n"
	    "ZKQ_NAME=label\nZKQ_QUEUE=default\nZKQ_RESULT_FILE=%s/%s-1_0_0.result\n"
	    "ZKQ_RES_GPU=0,2\nZKQ_RES_LICENCE=0.25\nZKQ_SCHEDULE=nightly\nZKQ_WORKER=w1\n",
	    1, message.start.claim.task.token, own_inc,
	    (unsigned long long)process_mark(own_inc, message.start.claim.n), dir, own_inc, dir, own_inc);
	ck_assert_msg(strstr(tail, expected) != NULL, "%s", tail);
	/* PWD, OLDPWD, SHLVL and _ are the shell's own; HOME and others may be there or not. */
	for (char *line = strtok(tail, "\n"); line; line = strtok(NULL, "\n")) {
		char name[64];
		snprintf(name, sizeof name, " %.*s ", (int)strcspn(line, "="), line);
		ck_assert_msg(
		    strstr(
			" COLOR JAVA_TOOL_OPTIONS LANG PATH PWD OLDPWD SHLVL _ HOME USER LOGNAME SHELL TZ ZKQ_ATTEMPT "
			"ZKQ_CPUS ZKQ_FENCE ZKQ_ID ZKQ_INC ZKQ_MARK"
			" ZKQ_MEM ZKQ_MESSAGE_FILE ZKQ_NAME ZKQ_QUEUE ZKQ_RESULT_FILE ZKQ_RES_GPU ZKQ_RES_LICENCE "
			"ZKQ_WORKER ZKQ_SCHEDULE ZKQ_INSTANT ZKQ_MISSED ",
			name) != NULL,
		    "%s", line);
	}
}
END_TEST

/*
 * A task that exceeds its memory request ends, and no other. Where a control group enforces the limit, the outcome
 * reports it.
 */
START_TEST(too_much_memory)
{
	struct message message = task("dd if=/dev/zero of=/dev/null count=1 bs=160M");
	struct grant grant = { .need = { .slots = 1000, .resources = { { { "mem", 16 << 20 } }, 1 } } };

	ck_assert_int_eq(run_message(&message).state, STATE_DONE);
	message = task("dd if=/dev/zero of=/dev/null count=1 bs=160M");
	message.start.grant = &grant;
	struct outcome outcome = run_message(&message);
	ck_assert_int_eq(outcome.state, STATE_FAILED);
	ck_assert_msg(outcome.reason_code == END_OUT_OF_MEMORY ||
		(outcome.reason_code == END_NONE && strstr(outcome.reason, "limited to 16 MiB")),
	    "reason %d", outcome.reason_code);
	if (outcome.reason_code == END_OUT_OF_MEMORY)
		return;
	message = task("echo no such account: allocation-2026; exit 2");
	message.start.grant = &grant;
	outcome = run_message(&message);
	ck_assert_int_eq(outcome.reason_code, END_NONE);
	ck_assert_ptr_null(outcome.reason);
	/* Without a cgroup, Java and Node.js can still reserve address space, and Java sizes its heap by the limit. */
	message = task("[ $(ulimit -v) = unlimited ] && [ \"$JAVA_TOOL_OPTIONS\" = '-XX:MaxRAM=16777216 -Dx=y' ]");
	message.start.grant = &grant;
	message.start.spec.env = (const char *[]){ "JAVA_TOOL_OPTIONS=-Dx=y", NULL };
	ck_assert_int_eq(run_message(&message).state, STATE_DONE);
	/* Java needs about 100 MiB of writable pages to start, and touches few of them, as dd does with this buffer. */
	message = task("echo | dd of=/dev/null bs=100M");
	message.start.grant = &grant;
	ck_assert_int_eq(run_message(&message).state, STATE_DONE);
}
END_TEST

START_TEST(large_message_file_is_truncated)
{
	struct message message = task("F=$ZKQ_MESSAGE_FILE; head -c 3000000 /dev/zero | tr '\\0' x >> $F;"
				      " until [ $(stat -c %s $F) -lt 3000000 ]; do sleep 0.1; done"),
		       answer;

	send_message(&message);
	while ((answer = next_message()).kind != MSG_ENDED)
		;
	ck_assert_int_eq(answer.ended.outcome.state, STATE_DONE);
}
END_TEST

/* The processes of such a claim would carry a marker that the keeper does not look for. */
START_TEST(claim_of_another_incarnation)
{
	struct message message = task("exit 0");

	strcpy(message.start.claim.inc, "aaaaaaaa");
	send_message(&message);
	ck_assert_int_eq(run("exit 0").state, STATE_DONE);
}
END_TEST

/* The content of the message file is reported to each coordinator while the task runs, and is part of the outcome. */
START_TEST(progress_messages)
{
	struct message message = task("mkfifo fifo next; echo '  one of two ' > $ZKQ_MESSAGE_FILE; read x < fifo;"
				      " echo two > $ZKQ_MESSAGE_FILE; read x < next; echo three >"
				      " $ZKQ_MESSAGE_FILE"),
		       answer;
	char command[64], path[256];

	struct grant grant = { .need = { .slots = 500, .resources = { { { "gpu", 2000 } }, 1 } }, .units = { "0,2" } };
	message.start.grant = &grant;
	send_message(&message);
	expect(MSG_STARTED);
	answer = expect(MSG_PROGRESS);
	ck_assert_uint_eq(answer.progress.n, message.start.claim.n);
	ck_assert_str_eq(answer.progress.text, "one of two");
	snprintf(command, sizeof command, "echo > %s/fifo", dir);
	ck_assert_int_eq(system(command), 0);
	ck_assert_str_eq(expect(MSG_PROGRESS).progress.text, "two");
	attach();
	ck_assert_str_eq(expect(MSG_PROGRESS).progress.text, "two");
	/* With one FIFO for both steps, the second read could see the first writer close it. */
	snprintf(command, sizeof command, "echo > %s/next", dir);
	ck_assert_int_eq(system(command), 0);
	while ((answer = next_message()).kind == MSG_PROGRESS)
		ck_assert_str_eq(answer.progress.text, "three");
	ck_assert_int_eq(answer.kind, MSG_ENDED);
	ck_assert_str_eq(answer.ended.outcome.message, "three");
	/* It wrote nothing else: nothing of it is left. */
	snprintf(path, sizeof path, "%s/default.4.%s", dir, message.start.claim.task.token);
	ck_assert_int_eq(file_size(path), -1);
}
END_TEST

#define XS_1023 "head -c 1023 /dev/zero | tr '\\0' x > $F;"

/* A file that is none says nothing, and nothing waits for it. */
static const struct {
	const char *script, *text;
	size_t xs;
} files[] = {
	{ "echo x > $F; rm $F", NULL, 0 },
	{ ": > $F", NULL, 0 },
	{ "printf ' \\n\\n' > $F", NULL, 0 },
	{ "ln -sf /etc/passwd $F", NULL, 0 },
	{ "rm $F; mkfifo $F", NULL, 0 },
	{ "rm $F; mkdir $F", NULL, 0 },
	{ "rm $F; mkfifo $F; (while :; do echo x; done > $F) & (cat $F > /dev/null) & sleep 0.1", NULL, 0 },
	{ "echo z > other; ln -f other $F", NULL, 0 },
	{ "printf 'a\\377\\000b\\n' > $F",
	    "a\xef\xbf\xbd\xef\xbf\xbd"
	    "b",
	    0 },
	{ "head -c 5000000 /dev/zero | tr '\\0' x > $F", "", 1024 },
	{ XS_1023 "printf '\\303\\251' >> $F", "", 1023 },
	{ XS_1023 "printf '\\377' >> $F", "", 1023 },
	{ XS_1023 "printf 'y' >> $F", "y", 1023 },
	{ "for i in 1 2 3 4 5 6 7 8 9; do echo $i > $F; done", "9", 0 },
	{ "printf 'a\\033[31m' > $F", "a\033[31m", 0 },
};

START_TEST(unusual_message_files)
{
	char script[256];
	struct message answer;

	snprintf(script, sizeof script, "F=$ZKQ_MESSAGE_FILE; %s", files[_i].script);
	struct message message = task(arena_string(&arena, script));
	send_message(&message);
	expect(MSG_STARTED);
	while ((answer = next_message()).kind == MSG_PROGRESS)
		;
	ck_assert_int_eq(answer.kind, MSG_ENDED);
	ck_assert_int_eq(answer.ended.outcome.state, STATE_DONE);
	const char *text = answer.ended.outcome.message;
	if (!files[_i].text) {
		ck_assert_msg(!text, "%s: %s", files[_i].script, text);
		return;
	}
	ck_assert_msg(text != NULL, "%s", files[_i].script);
	ck_assert_uint_eq(strspn(text, "x"), files[_i].xs);
	ck_assert_str_eq(text + files[_i].xs, files[_i].text);
}
END_TEST

/* Whatever the coordinator sends, a task runs only as the user that the worker's configuration names for its queue. */
START_TEST(malicious_coordinator)
{
	static const char *const queues[] = { "default", "root", "defaul", "default2",
		"nobody" }; /* invalid names: test_message.c */
	const int count = sizeof queues / sizeof *queues;
	int ended = 0;

	ck_assert_str_eq(expect(MSG_QUEUES).queues.names[0], "default");
	for (int i = 0; i < 4 * count; i++) {
		struct message message = task("id -u; id -G");

		strcpy(message.start.claim.queue, queues[i % count]);
		message.start.exclusive = false;
		message.start.claim.run = (uint32_t)i;
		send_message(&message);
	}
	while (ended < 4 * count) {
		struct message answer = next_message();

		if (answer.kind != MSG_ENDED)
			continue;
		const struct outcome *outcome = &answer.ended.outcome;
		bool first = (answer.ended.n - 1) % (uint64_t)count == 0;
		ck_assert_int_eq(outcome->state, first ? STATE_DONE : STATE_LOST);
		ck_assert_int_eq(outcome->tail_len, first ? strlen("65534\n65534\n") : 0);
		ck_assert(!first || memcmp(outcome->tail, "65534\n65534\n", outcome->tail_len) == 0);
		ended++;
	}
}
END_TEST

START_TEST(time_limit)
{
	struct message message = task("exec sleep 1000");

	message.start.spec.time_limit_ms = 50;
	message.start.spec.kill_grace_ms = DEADLINE_MS;
	struct outcome outcome = run_message(&message);
	ck_assert_int_eq(outcome.state, STATE_TIMEOUT);
	ck_assert_int_eq(outcome.reason_code, END_TIME_LIMIT);
	ck_assert_int_eq(outcome.signal, SIGTERM);
	message = task("trap '' TERM; echo $$ > ready; sleep 1000; sleep 1000");
	start_with_time_limit(&message);
	outcome = expect(MSG_ENDED).ended.outcome;
	ck_assert_int_eq(outcome.state, STATE_TIMEOUT);
	ck_assert_int_eq(outcome.signal, SIGKILL);
	int64_t kill_ms = message.start.spec.time_limit_ms + message.start.spec.kill_grace_ms;
	ck_assert_msg(outcome.run_seconds * 1000 >= (double)kill_ms, "%f s", outcome.run_seconds);
}
END_TEST

/* SIGTERM never comes before the time limit. */
START_TEST(time_limit_kept)
{
	for (int i = 0; i < 5; i++) {
		struct message message = task("sleep 1000");

		message.start.spec.argv = (const char *[]){ "sleep", "1000", NULL };
		message.start.spec.time_limit_ms = 100 + i;
		struct outcome outcome = run_message(&message);
		ck_assert_int_eq(outcome.state, STATE_TIMEOUT);
		ck_assert_msg(outcome.run_seconds * 1000 >= 100 + i, "after %f s", outcome.run_seconds);
	}
}
END_TEST

#define WARNED \
	"trap 'echo warned; echo $$ > warned' USR1; (trap 'echo child' USR1; sleep 1000; sleep 1000) &" \
	" echo $$ > ready; while :; do wait; done"

static void
send_warning(const struct message *about, int64_t left_ms)
{
	struct message message = { .kind = MSG_WARN };

	message.warn.n = about->start.claim.n;
	message.warn.left_ms = left_ms;
	send_message(&message);
}

/* Only the main process gets the warning signal: once, and warn_before_ms before the time limit. */
START_TEST(warning)
{
	struct message message;
	struct outcome outcome;

	for (int64_t third_ms = FIRST_TIMER_MS;; third_ms = longer_timer(third_ms)) {
		message = task(WARNED);
		message.start.spec.time_limit_ms = 3 * third_ms;
		message.start.spec.warn_signal = SIGUSR1;
		message.start.spec.warn_before_ms = third_ms;
		remove_file("warned");
		int64_t sent_ms = clock_boot_ms();
		if (!start_before(&message, sent_ms + 2 * third_ms))
			continue;
		bool handled = read_pid_before("warned", sent_ms + 3 * third_ms) != 0;
		ck_assert_int_ge(clock_boot_ms(), sent_ms + 2 * third_ms);
		outcome = expect(MSG_ENDED).ended.outcome;
		if (handled)
			break;
	}
	ck_assert_int_eq(outcome.state, STATE_TIMEOUT);
	ck_assert_uint_eq(outcome.tail_len, 7);
	ck_assert_int_eq(memcmp(outcome.tail, "warned\n", 7), 0);
	ck_assert(outcome.run_seconds * 1000 >= (double)message.start.spec.time_limit_ms);
	/* Less is left than it wants: at once, which is before the shell can listen. */
	message = task("sleep 1000");
	message.start.spec.time_limit_ms = DEADLINE_MS;
	message.start.spec.warn_signal = SIGUSR1;
	message.start.spec.warn_before_ms = 2 * DEADLINE_MS;
	outcome = run_message(&message);
	ck_assert_int_eq(outcome.state, STATE_FAILED);
	ck_assert_int_eq(outcome.signal, SIGUSR1);
}
END_TEST

/* The warning is sent because the worker drains, or because of an order. */
START_TEST(warning_on_request)
{
	static const char script[] = "trap 'exit 3' USR1; echo $$ > ready; while :; do sleep 0.01; done";
	int64_t left[] = { 0, 20000, 60050 };
	char path[256];

	snprintf(path, sizeof path, "%s/ready", dir);
	for (size_t i = 0; i < sizeof left / sizeof *left; i++) {
		struct message message = task(script);

		message.start.spec.warn_signal = SIGUSR1;
		message.start.spec.warn_before_ms = 60000;
		send_message(&message);
		expect(MSG_STARTED);
		pid_in("ready");
		send_warning(&message, left[i]);
		struct outcome outcome = expect(MSG_ENDED).ended.outcome;
		ck_assert_int_eq(outcome.state, STATE_FAILED);
		ck_assert_int_eq(outcome.exit_code, 3);
		unlink(path);
	}
	/* It did not ask for any; and one that has ended is not there to be told. */
	struct message message = task("echo $$ > ready; read x < fifo; exit 0");
	char fifo[256];
	snprintf(fifo, sizeof fifo, "mkfifo %s/fifo", dir);
	ck_assert_int_eq(system(fifo), 0);
	send_message(&message);
	expect(MSG_STARTED);
	pid_in("ready");
	send_warning(&message, 0);
	snprintf(fifo, sizeof fifo, "echo > %s/fifo", dir);
	ck_assert_int_eq(system(fifo), 0);
	ck_assert_int_eq(expect(MSG_ENDED).ended.outcome.state, STATE_DONE);
	send_warning(&message, 0);
	ck_assert_int_eq(run("exit 0").state, STATE_DONE);
}
END_TEST

START_TEST(stopped)
{
	struct message message = task("kill -STOP $$"), kill_message = { .kind = MSG_KILL };

	message.start.spec.kill_grace_ms = DEADLINE_MS;
	send_message(&message);
	expect(MSG_STARTED);
	kill_message.kill.n = message.start.claim.n;
	kill_message.kill.state = STATE_CANCELLED;
	kill_message.kill.reason = END_CANCELLED;
	kill_message.kill.grace_ms = -1;
	send_message(&kill_message);
	struct outcome outcome = expect(MSG_ENDED).ended.outcome;
	ck_assert_int_eq(outcome.state, STATE_CANCELLED);
	ck_assert_int_eq(outcome.reason_code, END_CANCELLED);
	ck_assert_int_eq(outcome.signal, SIGTERM);
}
END_TEST

/* Starts a task that runs handler on its warning signal, and orders the runner to warn and then stop it. */
static struct outcome
warn_and_stop(const char *handler, int64_t warn_before_ms, int64_t *elapsed_ms)
{
	char script[128];

	snprintf(script, sizeof script, "trap '%s' USR1; echo $$ > ready; while :; do sleep 0.01; done", handler);
	struct message message = task(script), stop = { .kind = MSG_KILL };
	message.start.spec.warn_signal = SIGUSR1;
	message.start.spec.warn_before_ms = warn_before_ms;
	message.start.spec.kill_grace_ms = DEADLINE_MS / 4;
	ck_assert(start_before(&message, clock_boot_ms() + DEADLINE_MS));
	stop.kill.n = message.start.claim.n;
	stop.kill.state = STATE_LOST;
	stop.kill.reason = END_REQUEUED;
	stop.kill.grace_ms = -1;
	stop.kill.warn = true;
	int64_t sent_ms = clock_boot_ms();
	send_message(&stop);
	send_message(&stop); /* a restarted coordinator repeats the order */
	struct outcome outcome = expect(MSG_ENDED).ended.outcome;
	*elapsed_ms = clock_boot_ms() - sent_ms;
	return outcome;
}

/* A warned task is stopped after warn_before_ms. An earlier failure counts as stopped, an earlier success as done. */
START_TEST(stopped_after_warning)
{
	int64_t elapsed_ms, wait_ms = FIRST_TIMER_MS;

	ck_assert_int_eq(warn_and_stop("exit 0", 2 * DEADLINE_MS, &elapsed_ms).state, STATE_DONE);
	struct outcome outcome = warn_and_stop("exit 3", 2 * DEADLINE_MS, &elapsed_ms);
	ck_assert_int_eq(outcome.state, STATE_LOST);
	ck_assert_int_eq(outcome.reason_code, END_REQUEUED);
	while ((outcome = warn_and_stop("echo saved", wait_ms, &elapsed_ms)).tail_len == 0)
		wait_ms = longer_timer(wait_ms); /* the handler had not run yet */
	ck_assert_int_eq(outcome.state, STATE_LOST);
	ck_assert_int_eq(outcome.reason_code, END_REQUEUED);
	ck_assert_int_eq(outcome.signal, SIGTERM);
	ck_assert_uint_eq(outcome.tail_len, 6);
	ck_assert_int_eq(memcmp(outcome.tail, "saved\n", 6), 0);
	ck_assert_int_ge(elapsed_ms, wait_ms);
}
END_TEST

/* Below a shell that ends first: saves its work when it is asked to, and says so. */
#define SAVES \
	"sh -c 'trap \"echo saves; sleep 0.3; echo 1 > saved; exit\" TERM; echo $$ > ready; while :; do sleep 0.01; " \
	"done'"

/*
 * All of a task has the same time to end, whatever becomes of its main process: below a wrapper, in a pipe that is or
 * is not another's standard input, in a group or session of its own; by order, by time limit, after a signal that the
 * shell did not know.
 */
static const struct {
	const char *script;
	int64_t limit_ms; /* a time limit that is meant to expire is FIRST_TIMER_MS */
	int signal;
	enum task_state state;
} graces[] = {
	{ SAVES "; echo end", 0, 0, STATE_CANCELLED },
	{ SAVES " | cat; echo end", 0, 0, STATE_CANCELLED },
	{ SAVES " | cat /dev/fd/3 3<&0 </dev/null; echo end", 0, 0, STATE_CANCELLED },
	{ "timeout 1000 " SAVES "; echo end", 0, 0, STATE_CANCELLED },
	{ "setsid -w env -i " SAVES "; echo end", 0, 0, STATE_CANCELLED },
	{ "(setsid " SAVES " &); while :; do sleep 1; done", 0, 0, STATE_CANCELLED },
	{ SAVES "; echo end", FIRST_TIMER_MS, 0, STATE_TIMEOUT },
	{ SAVES "; echo end", 10 * DEADLINE_MS, SIGUSR1, STATE_FAILED },
};

START_TEST(kill_grace)
{
	struct message message = task(graces[_i].script), stop = { .kind = MSG_KILL };
	char path[256];

	message.start.spec.kill_grace_ms = DEADLINE_MS;
	message.start.spec.time_limit_ms = graces[_i].limit_ms;
	message.start.spec.warn_signal = graces[_i].signal;
	message.start.spec.warn_before_ms = 1000;
	pid_t pid = graces[_i].state == STATE_TIMEOUT ? start_with_time_limit(&message)
						      : start_before(&message, clock_boot_ms() + DEADLINE_MS);
	ck_assert(pid);
	stop.kill.n = message.start.claim.n;
	stop.kill.state = STATE_CANCELLED;
	stop.kill.grace_ms = -1;
	if (graces[_i].signal)
		send_warning(&message, 0);
	else if (!graces[_i].limit_ms)
		send_message(&stop);
	struct outcome outcome = expect(MSG_ENDED).ended.outcome;
	ck_assert_int_eq(outcome.state, graces[_i].state);
	ck_assert(!runs(pid));
	snprintf(path, sizeof path, "%s/saved", dir);
	ck_assert_int_eq(file_size(path), 2);
}
END_TEST

#define IGNORES_SIGTERM "sh -c 'trap \"\" TERM; echo $$ > ready; while :; do sleep 0.01; done'; echo end"

/* Cancels a task, with the grace period of its specification. */
static void
cancel(const struct message *message)
{
	struct message stop = { .kind = MSG_KILL };

	stop.kill.n = message->start.claim.n;
	stop.kill.state = STATE_CANCELLED;
	stop.kill.grace_ms = -1;
	send_message(&stop);
}

/* A task that outlasts its grace period is killed. */
START_TEST(grace_ends)
{
	struct message message = task(IGNORES_SIGTERM);

	message.start.spec.kill_grace_ms = 300;
	pid_t pid = start_before(&message, clock_boot_ms() + DEADLINE_MS);
	ck_assert(pid);
	int64_t began = clock_boot_ms();
	cancel(&message);
	ck_assert_int_eq(expect(MSG_ENDED).ended.outcome.state, STATE_CANCELLED);
	ck_assert(!runs(pid));
	ck_assert_int_ge(clock_boot_ms(), began + 300);
}
END_TEST

/* Returns false if the lease expired before the runner had received the cancellation. */
static bool
expire_lease_in_grace(int64_t lease_ms)
{
	struct message message = task(IGNORES_SIGTERM), barrier = task("");
	int64_t kill_by = renew_lease(lease_ms);

	message.start.exclusive = true;
	message.start.spec.kill_grace_ms = 100 * DEADLINE_MS;
	pid_t pid = start_before(&message, kill_by);
	if (!pid)
		return false;
	cancel(&message);
	/* The runner handles messages in order, so the end of this task acknowledges the cancellation. */
	barrier.start.spec.argv = NULL;
	barrier.start.spec.noop = true;
	send_message(&barrier);
	struct message first = expect(MSG_ENDED);
	bool in_time = clock_boot_ms() < kill_by;
	struct message second = expect(MSG_ENDED);
	if (!in_time)
		return false;
	ck_assert_uint_eq(first.ended.n, barrier.start.claim.n);
	ck_assert_int_eq(second.ended.outcome.state, STATE_CANCELLED);
	ck_assert(!runs(pid));
	ck_assert_int_ge(clock_boot_ms(), kill_by);
	return true;
}

START_TEST(grace_ends_with_lease)
{
	int64_t lease_ms = FIRST_TIMER_MS;

	while (!expire_lease_in_grace(lease_ms))
		lease_ms = longer_timer(lease_ms);
}
END_TEST

START_TEST(grace_ends_with_runner)
{
	struct message message = task(IGNORES_SIGTERM);

	message.start.spec.kill_grace_ms = 100 * DEADLINE_MS;
	ck_assert(start_before(&message, clock_boot_ms() + DEADLINE_MS));
	cancel(&message);
	/* teardown() ends the runner. */
}
END_TEST

static const char *const daemons[] = {
	/* in the background, in a session of its own, twice removed, with an environment wiped, and all that stopped */
	"sleep 1000 & echo $! > left",
	"setsid sleep 1000 & echo $! > left",
	"(setsid sh -c 'echo $$ > left; exec sleep 1000' &) ; while ! [ -s left ]; do :; done",
	"(env -i /usr/bin/setsid /bin/sh -c 'echo $$ > left; exec sleep 1000' &) ; while ! [ -s left ]; do :; done",
	"(setsid sh -c 'trap \"\" TERM HUP; echo $$ > left; kill -STOP $$' &) ; while ! [ -s left ]; do :; done",
};

/* Runs a script as a task for one worker, with a short grace for its orphans. */
static struct outcome
run_pinned(const char *script)
{
	struct message message = task(script);

	message.start.spec.when.on = "w1";
	message.start.spec.kill_grace_ms = 50;
	send_message(&message);
	expect(MSG_STARTED);
	return expect(MSG_ENDED).ended.outcome;
}

START_TEST(orphans_fail_a_pinned_task)
{
	ck_assert_int_eq(run_pinned("sleep 0 & wait").state, STATE_DONE);
	const struct outcome outcome = run_pinned(daemons[_i]);

	ck_assert(!runs(pid_in("left")));
	ck_assert_int_eq(outcome.state, STATE_FAILED);
	ck_assert_int_eq(outcome.reason_code, END_ORPHANS_KILLED);
	ck_assert_int_eq(outcome.exit_code, 0);
}
END_TEST

/* A process without a mark is spared while an older task runs, but is killed when that ends. */
START_TEST(unmarked_orphan_fails_a_pinned_task)
{
	struct message older = task("exec sleep 1000");

	send_message(&older);
	expect(MSG_STARTED);
	const struct outcome outcome = run_pinned(
	    "exec bash -c 'ulimit -S -x unlimited; env -i setsid -f sh -c \"echo \\$\\$ > left; exec sleep 1000\";"
	    " until [ -s left ]; do :; done'");

	ck_assert_int_eq(outcome.state, STATE_FAILED);
	ck_assert_int_eq(outcome.reason_code, END_ORPHANS_KILLED);
	ck_assert(runs(pid_in("left")));
	cancel(&older);
	expect(MSG_ENDED);
	ck_assert(!runs(pid_in("left")));
}
END_TEST

START_TEST(orphans_are_killed)
{
	char path[256];

	struct outcome outcome = run(daemons[_i]);
	pid_t left = pid_in("left");
	ck_assert(!runs(left));
	ck_assert_int_eq(outcome.state, STATE_DONE);
	ck_assert(outcome.orphans_killed);
	snprintf(path, sizeof path, "%s/left", dir);
	unlink(path);
	/* Another's background process is left alone while its own task runs. */
	struct message other = task("setsid sleep 1000 & echo $! > other; wait");
	send_message(&other);
	expect(MSG_STARTED);
	pid_t kept = pid_in("other");
	struct message message = task(daemons[_i]);
	send_message(&message);
	expect(MSG_STARTED);
	ck_assert_int_eq(expect(MSG_ENDED).ended.n, message.start.claim.n);
	ck_assert(!runs(pid_in("left")));
	ck_assert(runs(kept));
	struct message kill_message = { .kind = MSG_KILL };
	kill_message.kill.n = other.start.claim.n;
	kill_message.kill.state = STATE_CANCELLED;
	send_message(&kill_message);
	ck_assert_int_eq(expect(MSG_ENDED).ended.n, other.start.claim.n);
	ck_assert(!runs(kept));
}
END_TEST

START_TEST(large_output)
{
	struct message message = task("head -c 100000000 /dev/zero | tr '\\0' x; echo; echo end");
	char path[256];

	struct outcome outcome = run_message(&message);
	ck_assert_int_eq(outcome.state, STATE_DONE);
	ck_assert_int_eq(outcome.stdout_bytes, 100000005);
	ck_assert_int_eq(outcome.dropped_bytes, 100000005 - 65 * 1024 * 1024);
	ck_assert_int_eq(outcome.tail_len, 4096);
	ck_assert_int_eq(memcmp(outcome.tail + 4096 - 6, "x\nend\n", 6), 0);
	snprintf(path, sizeof path, "%s/default.4.%s/1.stdout", dir, message.start.claim.task.token);
	ck_assert_int_eq(file_size(path), 65 * 1024 * 1024 + (int)strlen("\n[zkq: 31842565 bytes dropped]\n"));
}
END_TEST

/* A process that holds the pipe open after the end is killed; it is not waited for. */
START_TEST(held_pipe)
{
	struct outcome outcome = run("echo before; (setsid sh -c 'sleep 1000; echo after' &)");

	ck_assert_int_eq(outcome.state, STATE_DONE);
	ck_assert_int_eq(outcome.stdout_bytes, 7);
}
END_TEST

START_TEST(lease_expiry)
{
	struct message message = task("setsid sleep 1000 & echo $! > ready; wait"), answer;

	message.start.exclusive = true;
	send_message(&message);
	answer = expect(MSG_ENDED);
	ck_assert_int_eq(answer.ended.outcome.state, STATE_LOST);
	ck_assert_int_eq(answer.ended.outcome.reason_code, END_LEASE_EXPIRED);
	/* The coordinator renews the lease once, and then stays attached but silent. */
	struct message forever = task("while ! [ -e stop ]; do sleep 0.01; done");
	send_message(&forever);
	expect(MSG_STARTED);
	int64_t kill_by;
	pid_t left;
	for (int64_t lease_ms = FIRST_TIMER_MS;; lease_ms = longer_timer(lease_ms)) {
		kill_by = renew_lease(lease_ms);
		message.start.claim.n = next_n++;
		left = start_before(&message, kill_by);
		if (left)
			break;
	}
	answer = expect(MSG_ENDED);
	ck_assert_int_eq(answer.ended.n, message.start.claim.n);
	ck_assert_int_ge(clock_boot_ms(), kill_by);
	ck_assert_int_eq(answer.ended.outcome.state, STATE_LOST);
	ck_assert_int_eq(answer.ended.outcome.reason_code, END_LEASE_EXPIRED);
	ck_assert(!runs(left));
	/* Renewed, it starts again; the one that is not exclusive has not noticed anything. */
	renew_lease(DEADLINE_MS);
	message = task("touch stop");
	message.start.exclusive = true;
	send_message(&message);
	expect(MSG_STARTED);
	ck_assert_int_eq(expect(MSG_ENDED).ended.outcome.state, STATE_DONE);
	ck_assert_int_eq(expect(MSG_ENDED).ended.outcome.state, STATE_DONE);
}
END_TEST

/* Processes that outlive the main one may finish, as in "exec > >(tee log)". */
START_TEST(orphan_grace)
{
	/* The orphan waits until the main process has been reaped. */
	struct message message = task("(while kill -0 $$ 2>/dev/null; do sleep 0.01; done; echo late) & exit 0");
	const int64_t deadline_ms = clock_boot_ms() + DEADLINE_MS / 2;
	struct outcome outcome;

	message.start.spec.kill_grace_ms = KILL_GRACE_MS;
	/* On an overloaded machine the orphan may need more than its grace, but not every time. */
	do {
		message.start.claim.n = next_n++;
		outcome = run_message(&message);
		ck_assert_int_eq(outcome.state, STATE_DONE);
		if (outcome.orphans_killed)
			ck_assert_int_ge(outcome.ended_wall_ms - outcome.started_wall_ms, ORPHAN_GRACE_MS);
	} while (outcome.orphans_killed && clock_boot_ms() < deadline_ms);
	ck_assert(!outcome.orphans_killed);
	ck_assert_int_eq(outcome.stdout_bytes, 5);
}
END_TEST

/* A process without a mark does not survive because of a task that started after it. */
START_TEST(unmarked_orphan)
{
	struct message message = task("exec bash -c 'ulimit -S -x unlimited; trap \"\" TERM;"
				      " (env -i setsid sleep 1000 & echo $! > ready); exec sleep 1000'");
	struct message other = task("exec sleep 1000");
	pid_t orphan = start_before(&message, clock_boot_ms() + DEADLINE_MS);
	struct process process;

	/* Start times are known to a clock tick. */
	ck_assert(process_read(orphan, &process));
	while (clock_boot_seconds() <= (double)(process.start + 2) / (double)sysconf(_SC_CLK_TCK))
		poll(NULL, 0, 1);
	send_message(&other);
	expect(MSG_STARTED);
	cancel(&message);
	ck_assert_uint_eq(expect(MSG_ENDED).ended.n, message.start.claim.n);
	ck_assert(!runs(orphan));
}
END_TEST

/* ---- tasks that block, and processes of the worker that fail ---- */

#define BLOCK_PIPE "--block-pipe"

/* As a task: holds the lock of a pipe by waiting in splice(2), and then makes the runner read. */
static int
block_pipe(bool own_pipe)
{
	int quiet[2], ends[2] = { -1, STDOUT_FILENO };
	struct process child;

	if (socketpair(AF_UNIX, SOCK_STREAM, 0, quiet) != 0 || (own_pipe && pipe(ends) != 0))
		return 1;
	pid_t pid = fork();
	if (pid == 0)
		_exit(splice(quiet[0], NULL, ends[1], NULL, 1, 0) < 0);
	while (process_read(pid, &child) && child.state != 'S')
		poll(NULL, 0, 1);
	fprintf(stderr, "a line\n");
	FILE *ready = fopen("ready", "w");
	if (!ready || fprintf(ready, "%d\n", (int)pid) < 0 || fclose(ready) != 0)
		return 1;
	return pause();
}

/* A task that holds the lock of its output pipe, or of a pipe of its own, delays no other and gets its SIGTERM. */
START_TEST(blocked_pipe)
{
	char program[256] = "";
	const char *argv[] = { program, BLOCK_PIPE, _i ? "own" : NULL, NULL };
	struct message message = task("");

	ck_assert_int_gt(readlink("/proc/self/exe", program, sizeof program - 1), 0);
	message.start.spec.argv = argv;
	message.start.spec.kill_grace_ms = 100 * DEADLINE_MS;
	pid_t blocker = start_before(&message, clock_boot_ms() + DEADLINE_MS);
	ck_assert_int_eq(run("echo other").stdout_bytes, 6);
	cancel(&message);
	struct outcome outcome = expect(MSG_ENDED).ended.outcome;
	ck_assert_int_eq(outcome.state, STATE_CANCELLED);
	ck_assert_int_eq(outcome.signal, SIGTERM);
	ck_assert_int_eq(outcome.stderr_bytes, 7);
	ck_assert(!runs(blocker));
}
END_TEST

static void
stop_process(pid_t pid)
{
	struct process process;

	kill(pid, SIGSTOP);
	while (process_read(pid, &process) && process.state != 'T')
		poll(NULL, 0, 1);
}

/* The watchdog enforces a time limit without the runner. A task that has ended in time is not affected. */
START_TEST(time_limit_without_runner)
{
	struct message punctual = task("echo $$ > ready; while ! [ -e stop ]; do sleep 0.01; done");
	struct message endless = task("trap '' TERM; echo $$ > endless; exec sleep 1000");
	char command[sizeof dir + 16];
	bool in_time = false;

	snprintf(command, sizeof command, "touch %s/stop", dir);
	for (int64_t limit_ms = 4 * FIRST_TIMER_MS;; limit_ms = longer_timer(limit_ms)) {
		const int64_t limit_at_ms = clock_boot_ms() + limit_ms;

		remove_file("stop");
		remove_file("endless");
		punctual.start.claim.n = next_n++;
		endless.start.claim.n = next_n++;
		punctual.start.spec.time_limit_ms = endless.start.spec.time_limit_ms = limit_ms;
		const pid_t punctual_pid = start_before(&punctual, limit_at_ms);
		if (!punctual_pid)
			continue;
		send_message(&endless);
		int running = next_message().kind == MSG_ENDED ? 1 : 2;
		const pid_t endless_pid = read_pid_before("endless", limit_at_ms);
		if (endless_pid) {
			stop_process(runner_pid);
			ck_assert_int_eq(system(command), 0);
			wait_gone(punctual_pid);
			in_time = clock_boot_ms() < limit_at_ms;
			/* It started second, so by its death the watchdog has acted on both time limits. */
			wait_gone(endless_pid);
			kill(runner_pid, SIGCONT);
		}
		while (running > 0) {
			const struct message answer = next_message();

			if (answer.kind != MSG_ENDED)
				continue;
			running--;
			if (in_time)
				ck_assert_int_eq(answer.ended.outcome.state,
				    answer.ended.n == punctual.start.claim.n ? STATE_DONE : STATE_TIMEOUT);
		}
		if (in_time)
			break;
	}
}
END_TEST

/* Returns the pid of the runner's watchdog, or 0. */
static pid_t
find_watchdog(void)
{
	char path[64], text[512];
	pid_t found = 0;
	glob_t lists;
	int pid;

	snprintf(path, sizeof path, "/proc/%d/task/*/children", (int)runner_pid);
	ck_assert_int_eq(glob(path, 0, NULL, &lists), 0);
	for (size_t i = 0; i < lists.gl_pathc; i++) {
		FILE *list = fopen(lists.gl_pathv[i], "r");

		while (list && fscanf(list, "%d", &pid) == 1) {
			snprintf(path, sizeof path, "/proc/%d/cmdline", pid);
			int len = directory_read(AT_FDCWD, path, text, sizeof text);
			if (len > 0 && memmem(text, (size_t)len, HELPER_WATCHDOG, strlen(HELPER_WATCHDOG)))
				found = pid;
		}
		if (list)
			fclose(list);
	}
	globfree(&lists);
	return found;
}

static pid_t
await_watchdog(pid_t not_this)
{
	const int64_t deadline_ms = clock_boot_ms() + DEADLINE_MS;
	pid_t pid;

	while ((pid = find_watchdog()) == 0 || pid == not_this) {
		ck_assert_msg(clock_boot_ms() < deadline_ms, "no watchdog is started");
		poll(NULL, 0, 1);
	}
	return pid;
}

START_TEST(watchdog_dies)
{
	struct message message = task("setsid sleep 1000 & echo $! > ready; wait");
	pid_t pid = start_before(&message, clock_boot_ms() + DEADLINE_MS), watchdog = await_watchdog(0);

	kill(watchdog, SIGKILL);
	struct outcome outcome = expect(MSG_ENDED).ended.outcome;
	ck_assert_int_eq(outcome.state, STATE_LOST);
	ck_assert_int_eq(outcome.reason_code, END_LEASE_EXPIRED);
	ck_assert(!runs(pid));
	await_watchdog(watchdog);
	ck_assert_int_eq(run("exit 0").state, STATE_DONE);
}
END_TEST

/* A watchdog that hangs does not freeze anything, so the runner kills exclusive tasks when the lease ends. */
START_TEST(watchdog_hangs)
{
	struct message message = task("setsid sleep 1000 & echo $! > ready; wait");
	const pid_t watchdog = await_watchdog(0);
	pid_t pid = 0;

	message.start.exclusive = true;
	message.start.spec.pause_limit_ms = PAUSE_LIMIT_MS;
	for (int64_t lease_ms = FIRST_TIMER_MS; !pid; lease_ms = longer_timer(lease_ms)) {
		const int64_t kill_by_ms = renew_lease(lease_ms);

		stop_process(watchdog);
		message.start.claim.n = next_n++;
		remove_file("ready");
		send_message(&message);
		if (next_message().kind == MSG_ENDED)
			continue;
		pid = read_pid_before("ready", kill_by_ms);
		if (pid)
			wait_gone(pid);
		kill(watchdog, SIGCONT);
		struct message answer;
		while ((answer = next_message()).kind != MSG_ENDED)
			;
		ck_assert_int_eq(answer.ended.outcome.reason_code, END_LEASE_EXPIRED);
	}
}
END_TEST

/* ---- pausing ---- */

#define TICKS "trap 'echo TERM' TERM; echo $$ > ready; until [ -e stop ]; do echo >> ticks; sleep 0.01; done"

static long long
ticks(void)
{
	char path[sizeof dir + 16];

	snprintf(path, sizeof path, "%s/ticks", dir);
	return file_size(path);
}

static bool
can_make_cgroup(void)
{
	char name[32];

	snprintf(name, sizeof name, "zkq-probe-%d", (int)getpid());
	struct cgroup *cgroup = cgroup_new(name);
	if (!cgroup)
		return false;
	cgroup_free(cgroup);
	return true;
}

/* Starts an exclusive task, and lets the lease end. Returns the pid of the paused task. */
static pid_t
start_and_pause(struct message *message, int64_t pause_limit_ms)
{
	message->start.exclusive = true;
	message->start.spec.pause_limit_ms = pause_limit_ms;
	message->start.spec.kill_grace_ms = 100 * DEADLINE_MS;
	for (int64_t lease_ms = 2 * FIRST_TIMER_MS;; lease_ms = longer_timer(lease_ms)) {
		struct message answer;

		renew_lease(lease_ms);
		message->start.claim.n = next_n++;
		remove_file("ready");
		send_message(message);
		while ((answer = next_message()).kind == MSG_STARTED)
			;
		/* On a busy machine, the task may not be ready, or not be frozen in time. */
		pid_t pid = read_pid_before("ready", clock_boot_ms() + FIRST_TIMER_MS);
		if (answer.kind == MSG_PAUSED && pid)
			return pid;
		if (answer.kind == MSG_PAUSED) {
			cancel(message);
			expect(MSG_ENDED);
		}
	}
}

static void
thaw(const struct message *about, int64_t kill_by_ms)
{
	send_message(&(struct message){ .kind = MSG_THAW, .thaw = { about->start.claim.n, { kill_by_ms, 0 } } });
}

/* Only a thaw with a valid lease resumes a task: not SIGCONT, a renewed lease, or a thaw that is late. */
START_TEST(pause_and_thaw)
{
	struct message message = task(TICKS);
	const pid_t pid = start_and_pause(&message, PAUSE_LIMIT_MS);
	char command[sizeof dir + 16];

	const int64_t paused_at_ms = clock_boot_ms();
	const long long before = ticks();
	kill(-pid, SIGCONT);
	const int64_t kill_by_ms = renew_lease(10 * DEADLINE_MS);
	thaw(&message, clock_boot_ms());
	ck_assert_uint_eq(expect(MSG_PAUSED).number, message.start.claim.n);
	/* A new coordinator learns of the pause. */
	attach();
	ck_assert_uint_eq(expect(MSG_PAUSED).number, message.start.claim.n);
	ck_assert_int_eq(run("sleep 0.1").state, STATE_DONE);
	ck_assert_int_eq(ticks(), before);
	const int64_t paused_ms = clock_boot_ms() - paused_at_ms;
	snprintf(command, sizeof command, "touch %s/stop", dir);
	thaw(&message, kill_by_ms);
	ck_assert(expect(MSG_PROGRESS).progress.paused_seconds > 0);
	ck_assert_int_eq(system(command), 0);
	struct outcome outcome = expect(MSG_ENDED).ended.outcome;
	ck_assert_int_eq(outcome.state, STATE_DONE);
	ck_assert(outcome.paused_seconds * 1000 >= (double)paused_ms - 1);
}
END_TEST

/* A paused task is killed without executing anything when it is cancelled (0), or its pause limit is reached (1). */
START_TEST(killed_while_paused)
{
	struct message message = task(TICKS);
	const pid_t pid = start_and_pause(&message, _i ? 2 * FIRST_TIMER_MS : PAUSE_LIMIT_MS);
	const long long before = ticks();

	if (_i == 0)
		cancel(&message);
	struct outcome outcome = expect(MSG_ENDED).ended.outcome;
	ck_assert_int_eq(outcome.state, _i ? STATE_LOST : STATE_CANCELLED);
	ck_assert_int_eq(outcome.signal, SIGKILL);
	ck_assert_int_eq(outcome.stdout_bytes, 0);
	ck_assert_int_eq(ticks(), before);
	ck_assert(!runs(pid));
}
END_TEST

/* ---- processes outside their cgroup ---- */

#define CGROUP_OF(pid) "$(findmnt -nf -t cgroup2 -o TARGET)$(sed -n 's/^0:://p' /proc/" pid "/cgroup)"
/* Shell code that leaves the cgroup, as pam_systemd does, and loses both marks, as "su -l" does. */
#define LEAVE_CGROUP "echo 0 >" CGROUP_OF("$PPID") "/cgroup.procs; "
#define LOSE_MARKS "setsid env -i prlimit --locks=unlimited "
#define STUBBORN "sh -c 'trap \"echo $$ >term\" TERM; echo $$ >ready; while :; do sleep 0.05; done'"

static const char *const stray_scripts[] = {
	LEAVE_CGROUP "exec " STUBBORN, "(" LEAVE_CGROUP LOSE_MARKS STUBBORN "); exit 0",
	"(" LEAVE_CGROUP "setsid -f " STUBBORN "); sleep 1000",
	"( (" LEAVE_CGROUP "exec " LOSE_MARKS STUBBORN ") & wait) & sleep 1000",
	"(" LEAVE_CGROUP LOSE_MARKS STUBBORN " &); sleep 1000", /* unidentified */
};
#define STRAY_SCRIPTS ((int)(sizeof stray_scripts / sizeof *stray_scripts))

/* Starts a task that an unidentified orphan could also belong to. Returns the pid of its own stray process. */
static pid_t
start_bystander(void)
{
	const struct message message = task(stray_scripts[2]);

	return start_before(&message, clock_boot_ms() + DEADLINE_MS);
}

START_TEST(cancel_reaches_strays)
{
	const pid_t bystander = start_bystander();
	struct message message = task(stray_scripts[_i]);

	message.start.spec.kill_grace_ms = 10 * DEADLINE_MS;
	const pid_t stray = start_before(&message, clock_boot_ms() + DEADLINE_MS);
	cancel(&message);
	ck_assert_int_eq(pid_in("term"), stray);
	send_message(&(struct message){
	    .kind = MSG_KILL, .kill = { .n = message.start.claim.n, .state = STATE_CANCELLED } });
	ck_assert_int_eq(expect(MSG_ENDED).ended.outcome.state, STATE_CANCELLED);
	ck_assert(!runs(stray));
	ck_assert(runs(bystander));
}
END_TEST

/* The parent of the stray dies together with the main process, while the runner is checking what is left. */
START_TEST(end_waits_for_a_newly_adopted_stray)
{
	for (int round = 0; round < 40; round++) {
		struct message message = task(stray_scripts[3]);

		message.start.spec.kill_grace_ms = 10;
		const pid_t stray = start_before(&message, clock_boot_ms() + DEADLINE_MS);
		cancel(&message);
		expect(MSG_ENDED);
		ck_assert(!runs(stray));
	}
}
END_TEST

/* A task with a stray process is killed instead of paused, even while the runner is stopped. */
START_TEST(lease_reaches_strays)
{
	const pid_t bystander = start_bystander();
	struct message message = task(stray_scripts[_i]);
	pid_t stray = 0;

	message.start.exclusive = true;
	message.start.spec.pause_limit_ms = PAUSE_LIMIT_MS;
	for (int64_t lease_ms = 4 * FIRST_TIMER_MS; !stray; lease_ms = longer_timer(lease_ms)) {
		const int64_t freeze_at_ms = renew_lease(lease_ms) - lease_ms / 2;

		message.start.claim.n = next_n++;
		stray = start_before(&message, freeze_at_ms);
	}
	stop_process(runner_pid);
	wait_gone(stray);
	kill(runner_pid, SIGCONT);
	ck_assert_int_eq(expect(MSG_ENDED).ended.outcome.reason_code, END_LEASE_EXPIRED);
	ck_assert(runs(bystander));
}
END_TEST

START_TEST(stray_of_another_task_prevents_no_pause)
{
	struct message message = task(TICKS);

	start_bystander();
	start_and_pause(&message, PAUSE_LIMIT_MS);
}
END_TEST

/* A process that is moved out of a frozen cgroup continues, so its task is no longer paused. */
START_TEST(leaving_a_paused_cgroup_kills_the_task)
{
	struct message message = task(TICKS);
	const pid_t pid = start_and_pause(&message, PAUSE_LIMIT_MS);
	char command[256];

	stop_process(runner_pid);
	snprintf(command, sizeof command, "echo %d >" CGROUP_OF("%d") "/cgroup.procs", (int)pid, (int)runner_pid);
	ck_assert_int_eq(system(command), 0);
	wait_gone(pid);
	kill(runner_pid, SIGCONT);
	ck_assert_int_eq(expect(MSG_ENDED).ended.outcome.reason_code, END_LEASE_EXPIRED);
}
END_TEST

/* The keeper can find only marked processes. The mark must not make the end of another task kill the process. */
START_TEST(lost_mark_is_restored)
{
	const struct message message = task(stray_scripts[_i]);
	const struct message other = task("true");
	const int64_t deadline_ms = clock_boot_ms() + DEADLINE_MS;
	struct process_facts stray = { .pid = start_before(&message, deadline_ms) };

	while (!process_mark_matches(stray.mark, own_inc)) {
		ck_assert_msg(clock_boot_ms() < deadline_ms, "the process has no mark");
		poll(NULL, 0, 10);
		process_inspect(&stray, 1);
	}
	if (_i < STRAY_SCRIPTS - 1)
		ck_assert_uint_eq(stray.mark, process_mark(own_inc, message.start.claim.n));
	send_message(&other);
	expect(MSG_STARTED);
	expect(MSG_ENDED);
	ck_assert(runs(stray.pid));
}
END_TEST

/* A restarted coordinator recovers the incarnation, the registration and the attempts from the runner. */
START_TEST(reattach)
{
	struct message hello = attach();
	struct message registered = { .kind = MSG_REGISTERED }, forget = { .kind = MSG_FORGET };
	char inc[INC_MAX + 1];

	memcpy(inc, hello.hello.inc, sizeof inc);
	ck_assert_int_eq(strlen(inc), INC_MAX);
	ck_assert_int_eq(hello.hello.r, 0);
	ck_assert_int_eq(hello.hello.count, 0);
	ck_assert_int_eq(hello.hello.process.pid, runner_pid);
	ck_assert_str_eq(hello.hello.log_token, "secret");
	registered.lease.r = 3;
	send_message(&registered);
	struct message short_one = task("echo $$ > short; exit 9"), long_one = task("echo $$ > long; sleep 1000");
	send_message(&short_one);
	send_message(&long_one);
	pid_t short_pid = pid_in("short"), long_pid = pid_in("long");
	/* Dies with messages to it unread. */
	wait_gone(short_pid);
	for (bool ended = false; !ended;) {
		hello = attach();
		ck_assert_str_eq(hello.hello.inc, inc);
		ck_assert_int_eq(hello.hello.r, 3);
		ck_assert_int_eq(hello.hello.count, 2);
		ended = hello.hello.attempts[0].ended;
	}
	ck_assert_int_eq(hello.hello.attempts[0].claim.n, short_one.start.claim.n);
	ck_assert_str_eq(hello.hello.attempts[0].claim.task.token, short_one.start.claim.task.token);
	ck_assert_int_eq(hello.hello.attempts[0].outcome.exit_code, 9);
	ck_assert(!hello.hello.attempts[1].ended);
	ck_assert(runs(long_pid));
	/* A start that is repeated starts nothing. */
	send_message(&long_one);
	forget.number = short_one.start.claim.n;
	send_message(&forget);
	hello = attach();
	ck_assert_int_eq(hello.hello.count, 1);
	ck_assert_int_eq(hello.hello.attempts[0].claim.n, long_one.start.claim.n);
	/* Forgotten while it runs: its claim is somebody else's by now. */
	forget.number = long_one.start.claim.n;
	send_message(&forget);
	wait_gone(long_pid);
	while (attach().hello.count > 0)
		;
}
END_TEST

/* After the worker's cgroup is removed, tasks still run and their orphans are still found. */
START_TEST(cgroup_removed)
{
	char group[32];

	snprintf(group, sizeof group, "zkq-%s", own_inc);
	cgroup_sweep(group);
	struct outcome outcome = run(daemons[1]);
	ck_assert_int_eq(outcome.state, STATE_DONE);
	ck_assert(!runs(pid_in("left")));
}
END_TEST

static char *
run_and_get_cgroup(const char *script)
{
	const struct outcome outcome = run(arena_printf(&arena, "grep ^0:: /proc/self/cgroup; %s", script));

	return arena_copy(&arena, outcome.tail, outcome.tail_len);
}

START_TEST(cgroup_reuse)
{
	const char *failed = run_and_get_cgroup("exit 1"), *slow = run_and_get_cgroup("sleep 0.1"), *seen = "";

	/* On a busy machine, many attempts may be too slow to count as short. */
	for (;;) {
		const char *group = run_and_get_cgroup("");

		ck_assert_str_ne(group, failed);
		ck_assert_str_ne(group, slow);
		if (strstr(seen, group))
			break;
		seen = arena_printf(&arena, "%s%s", seen, group);
	}
}
END_TEST

/* When the runner dies, the kernel kills the main process of each task. */
START_TEST(runner_dies)
{
	struct message message = task("echo $$ > main; sleep 1000");

	send_message(&message);
	expect(MSG_STARTED);
	pid_t pid = pid_in("main");
	ck_assert(runs(pid));
	kill(runner_pid, SIGKILL);
	ck_assert_int_eq(waitpid(runner_pid, NULL, 0), runner_pid);
	runner_pid = 0;
	wait_gone(pid);
}
END_TEST

START_TEST(full_disk)
{
	struct message message = task("head -c 3000000 /dev/zero; echo end >&2; exit 4");
	struct outcome outcome;

	outcome = run_message(&message);
	ck_assert_int_eq(outcome.state, STATE_FAILED);
	ck_assert_int_eq(outcome.exit_code, 4);
	ck_assert_int_eq(outcome.stdout_bytes, 3000000);
	ck_assert(!outcome.log_complete);
	ck_assert_int_gt(outcome.dropped_bytes, 1900000);
	ck_assert_int_eq(memcmp(outcome.tail + outcome.tail_len - 4, "end\n", 4), 0);
}
END_TEST

/* The runner's directory on a disk of 1 MiB; "" when that cannot be had. */
static void
setup_full_disk(void)
{
	ck_assert_ptr_nonnull(mkdtemp(dir));
	ck_assert_int_eq(rmdir(dir), 0);
	if (!small_disk()) {
		print_skipped("full_disk", "cannot mount a tmpfs (needs CAP_SYS_ADMIN)");
		exit(0);
	}
	memcpy(strrchr(dir, '-') + 1, "XXXXXX", 6);
	setup();
}

static const char *case_names[16]; /* ends with NULL */

static TCase *
add_case(Suite *suite, const char *name, SFun fixture)
{
	static int count;
	TCase *tcase = tcase_create(name);

	case_names[count++] = name;
	tcase_set_timeout(tcase, 120);
	if (fixture)
		tcase_add_checked_fixture(tcase, fixture, teardown);
	suite_add_tcase(suite, tcase);
	return tcase;
}

/* The tests mostly wait for timers, so each test case runs in a process of its own. Returns true if all pass. */
static bool
run_concurrently(SRunner *runner)
{
	bool passed = true;
	int status;

	for (const char **name = case_names; *name; name++) {
		pid_t pid = fork();

		if (pid == 0) {
			srunner_run(runner, NULL, *name, CK_ENV);
			int failed = srunner_ntests_failed(runner);
			srunner_free(runner);
			exit(failed != 0);
		}
		passed &= pid > 0;
	}
	while (wait(&status) > 0)
		passed &= status == 0;
	return passed;
}

int
main(int argc, char **argv)
{
	if (argc > 1 && strcmp(argv[1], HELPER_USERS) == 0)
		return users_print(argc - 2, argv + 2);
	if (argc == 3 && strcmp(argv[1], HELPER_WATCHDOG) == 0)
		return watchdog_run(argv[2], HELPER_SOCKET, HELPER_LISTENER);
	if (argc > 1 && strcmp(argv[1], BLOCK_PIPE) == 0)
		return block_pipe(argc > 2);
	Suite *suite = suite_create("runner");
	SRunner *runner = srunner_create(suite);
	TCase *tcase = add_case(suite, "runner", setup), *timers = add_case(suite, "timers", setup);
	TCase *stop = add_case(suite, "stop", setup), *bare = add_case(suite, "without cgroup", setup_without_cgroup);
	TCase *others = add_case(suite, "users", setup_with_users), *disk = add_case(suite, "disk", setup_full_disk);
	TCase *faults = add_case(suite, "faults", setup), *pausing = add_case(suite, "pausing", setup);
	TCase *bare_faults = add_case(suite, "faults without cgroup", setup_without_cgroup);
	int daemon_count = sizeof daemons / sizeof *daemons;
	bool passed;

	/* An unreadable directory in the inherited PATH would turn "not found" into "permission denied". */
	setenv("PATH", "/usr/bin:/bin", 1);
	tcase_add_test(tcase, exit_statuses);
	tcase_add_test(tcase, start_failure_is_explained);
	tcase_add_test(tcase, noop_starts_no_process);
	tcase_add_test(tcase, task_environment);
	tcase_add_test(tcase, too_much_memory);
	tcase_add_test(tcase, large_message_file_is_truncated);
	tcase_add_test(tcase, claim_of_another_incarnation);
	tcase_add_test(tcase, progress_messages);
	tcase_add_loop_test(tcase, unusual_message_files, 0, sizeof files / sizeof *files);
	tcase_add_test(tcase, large_output);
	tcase_add_test(tcase, held_pipe);
	tcase_add_test(tcase, reattach);
	tcase_add_test(tcase, cgroup_removed);
	tcase_add_test(tcase, runner_dies);
	tcase_add_test(timers, fork_failure);
	tcase_add_test(timers, time_limit);
	tcase_add_test(timers, time_limit_kept);
	tcase_add_test(timers, warning);
	tcase_add_test(timers, warning_on_request);
	tcase_add_test(timers, lease_expiry);
	tcase_add_test(stop, stopped_after_warning);
	tcase_add_test(stop, stopped);
	tcase_add_loop_test(stop, kill_grace, 0, sizeof graces / sizeof *graces);
	tcase_add_loop_test(stop, orphans_are_killed, 0, daemon_count);
	tcase_add_loop_test(bare, orphans_are_killed, 0, daemon_count);
	tcase_add_loop_test(bare, kill_grace, 0, sizeof graces / sizeof *graces);
	tcase_add_test(bare, grace_ends);
	tcase_add_test(bare, grace_ends_with_lease);
	tcase_add_test(bare, grace_ends_with_runner);
	tcase_add_test(bare, held_pipe);
	tcase_add_test(bare, lease_expiry);
	tcase_add_test(bare, unmarked_orphan);
	tcase_add_test(bare, unmarked_orphan_fails_a_pinned_task);
	for (int i = 0; i < 2; i++) {
		TCase *both = i ? bare_faults : faults;

		tcase_add_test(both, orphan_grace);
		tcase_add_loop_test(both, orphans_fail_a_pinned_task, 0, daemon_count);
		tcase_add_loop_test(both, blocked_pipe, 0, 2);
		tcase_add_test(both, time_limit_without_runner);
		tcase_add_test(both, watchdog_dies);
		tcase_add_test(both, watchdog_hangs);
	}
	if (can_make_cgroup()) {
		for (int i = 0; i < 2; i++) {
			TCase *strays = i ? add_case(suite, "strays without cgroup", setup_without_cgroup)
					  : add_case(suite, "strays", setup);

			tcase_add_loop_test(strays, cancel_reaches_strays, 0, STRAY_SCRIPTS - 1);
			tcase_add_loop_test(strays, lease_reaches_strays, 0, STRAY_SCRIPTS);
			tcase_add_test(strays, end_waits_for_a_newly_adopted_stray);
			tcase_add_loop_test(strays, lost_mark_is_restored, STRAY_SCRIPTS - 2, STRAY_SCRIPTS);
		}
		tcase_add_test(pausing, stray_of_another_task_prevents_no_pause);
		tcase_add_test(pausing, leaving_a_paused_cgroup_kills_the_task);
		tcase_add_test(pausing, cgroup_reuse);
		tcase_add_test(pausing, pause_and_thaw);
		tcase_add_loop_test(pausing, killed_while_paused, 0, 2);
	} else {
		print_skipped("the cases pausing and strays", "needs a writable cgroup v2");
	}
	if (can_switch_user())
		tcase_add_test(others, malicious_coordinator);
	else
		print_skipped("coordinator_lies", "needs root with CAP_SETUID and CAP_SETGID");
	tcase_add_test(disk, full_disk);
	if (getenv("CK_RUN_CASE")) {
		srunner_run_all(runner, CK_ENV);
		passed = srunner_ntests_failed(runner) == 0;
	} else {
		passed = run_concurrently(runner);
	}
	srunner_free(runner);
	return !passed;
}
