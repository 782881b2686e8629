/* SPDX-License-Identifier: Apache-2.0 */
/*
 * transfer_client.c: starts, reuses and ends the helpers of transfers; see transfer_client.h.
 */
#include "config.h"

#include "workerd/root/runner/attempt/transfer_client.h"

#include <assert.h>
#include <errno.h>
#include <event2/event.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>
#include <utlist.h>

#include "core/model/limits.h"
#include "core/util/alloc.h"
#include "io/descriptors.h"
#include "io/process_mark.h"
#include "io/self.h"
#include "io/spawn.h"
#include "io/timer.h"
#include "workerd/common/processes.h"
#include "workerd/root/runner/attempt/confinement.h"

#define IDLE_MS 2000
#define SPARE_MAX 4 /* idle helpers when another is started, and likewise removals that keep their helpers */

/* Timeouts are counted in polls, so that time during which the runner itself was stalled does not count. */
#define POLL_MS 1000
#define UNPACK_POLLS 60  /* the files within a task are at most 64 MiB; for others, see transfer_extend() */
#define PACK_POLLS 600   /* without progress; listing millions of files on a network file system shows none */
#define REMOVE_POLLS 600 /* a later removal continues where this one stops */
#define TAIL_POLLS 10    /* the end of the output files is not worth delaying the result for */

/* A helper, and the transfer that it is performing. */
struct transfer {
	enum {
		HELPER_BUSY,
		HELPER_IDLE,
		HELPER_ENDING, /* it was idle, and has been killed */
		HELPER_ABORTED /* it was busy, and has been killed; it may be blocked in the kernel */
	} state;
	pid_t pid; /* 0 = it has been reaped, or could not be started; if it is busy, report is then valid */
	char queue[QUEUE_NAME_MAX + 1];
	struct confinement confinement; /* in arena */
	struct arena arena;
	struct spawn_error *error;
	int socket_fd, done_fd;
	struct event *done_event; /* NULL = the descriptors are closed */
	struct timer *poll;
	uint64_t unpacked_bytes;
	struct transfer *next;

	enum transfer_kind kind;
	int request_fd; /* -1 = none */
	off_t request_size;
	struct transfer_report report;
	int polls_left;
	uint64_t progress; /* the last one of the reply */
	transfer_callback *on_done;
	void *context;
};

static struct transfer *transfers; /* the helpers that may have a process, with the newest first */

static void
set_failure(struct transfer *transfer, enum manifest_status status, const char *message)
{
	struct transfer_report *report = &transfer->report;

	*report = (struct transfer_report){ .files.status = status };
	snprintf(report->files.message, sizeof report->files.message, "%.500s", message);
}

static void
close_fd(int *fd)
{
	if (*fd >= 0)
		close(*fd);
	*fd = -1;
}

/* The helper exits after the request that it has. */
static void
disconnect(struct transfer *transfer)
{
	if (transfer->done_event)
		event_free(transfer->done_event);
	transfer->done_event = NULL;
	close_fd(&transfer->socket_fd);
	close_fd(&transfer->done_fd);
	close_fd(&transfer->request_fd);
}

void
transfer_extend(struct transfer *transfer)
{
	transfer->polls_left = TRANSFER_STALL_S * 1000 / POLL_MS;
}

void
transfer_abort(struct transfer *transfer)
{
	if (!transfer)
		return;
	assert(transfer->state <= HELPER_IDLE);
	transfer->state = transfer->state == HELPER_IDLE ? HELPER_ENDING : HELPER_ABORTED;
	disconnect(transfer);
	if (transfer->pid > 0)
		kill(transfer->pid, SIGKILL);
	confinement_kill(&transfer->confinement);
}

/* Ends the idle helpers, except for the newest ones. */
static void
end_idle(int spared)
{
	for (struct transfer *transfer = transfers; transfer; transfer = transfer->next)
		if (transfer->state == HELPER_IDLE && spared-- <= 0)
			transfer_abort(transfer);
}

bool
transfer_end_idle(void)
{
	const struct transfer *transfer = transfers;

	end_idle(0);
	while (transfer && transfer->state == HELPER_ABORTED)
		transfer = transfer->next;
	return transfer != NULL;
}

/* Frees a helper if its cgroup is empty. One that a task has taken over can leave processes there. */
static void
free_if_empty(struct transfer *transfer)
{
	assert(transfer->pid == 0);
	disconnect(transfer);
	if (!confinement_remove_group(&transfer->confinement)) {
		confinement_kill(&transfer->confinement);
		return;
	}
	LL_DELETE(transfers, transfer);
	timer_free(transfer->poll);
	spawn_release(transfer->error);
	if (transfer->state == HELPER_BUSY)
		transfer->on_done(transfer->context, &transfer->report);
	arena_free(&transfer->arena);
	free(transfer);
}

/*
 * Sets the report and returns true if the reply has reached this state, and is valid. Other processes of the task's
 * user could have tampered with the helper.
 */
static bool
read_reply(struct transfer *transfer, unsigned state)
{
	struct transfer_report *report = &transfer->report;
	const int fd = transfer->request_fd;
	struct transfer_reply reply = { 0 };

	if (pread(fd, &reply, offsetof(struct transfer_reply, report), transfer->request_size) > 0 &&
	    reply.progress != transfer->progress) {
		transfer->progress = reply.progress;
		transfer->polls_left = PACK_POLLS;
	}
	if (reply.state < state ||
	    pread(fd, report, sizeof *report,
		transfer->request_size + (off_t)offsetof(struct transfer_reply, report)) != sizeof *report)
		return false;
	report->files.message[sizeof report->files.message - 1] = '\0';
	report->warning[sizeof report->warning - 1] = report->sha256[sizeof report->sha256 - 1] = '\0';
	report->damaged[sizeof report->damaged - 1] = '\0';
	for (int i = 0; i < LEFT_NAMES_MAX; i++)
		report->left.names[i][LEFT_NAME_SIZE - 1] = '\0';
	report->out_of_memory = false;
	return report->tail_len <= sizeof report->tail && report->files.status <= MANIFEST_FAILED &&
	    report->bytes <= INT64_MAX && (!report->bytes || sha256_ok(report->sha256));
}

static void
on_reply(evutil_socket_t fd, short what, void *context)
{
	struct transfer *transfer = context;
	const uint64_t memory_bytes = transfer->confinement.memory_bytes;

	(void)fd, (void)what;
	if (transfer->state != HELPER_BUSY || !read_reply(transfer, REPLY_FINAL))
		return;
	const struct transfer_report report = transfer->report;
	transfer->state = HELPER_IDLE;
	close_fd(&transfer->request_fd);
	timer_set(transfer->poll, IDLE_MS);
	/* On tmpfs, the files that the helper has written count toward its memory limit for as long as they exist. */
	transfer->unpacked_bytes += report.unpacked_bytes;
	if (report.files.status != MANIFEST_OK || (memory_bytes && transfer->unpacked_bytes > memory_bytes / 8))
		transfer_abort(transfer);
	transfer->on_done(transfer->context, &report);
}

static void
on_poll(void *context)
{
	struct transfer *transfer = context;

	timer_set(transfer->poll, POLL_MS);
	if (transfer->pid == 0) {
		free_if_empty(transfer);
	} else if (transfer->state == HELPER_IDLE) {
		transfer_abort(transfer);
	} else if (transfer->state == HELPER_BUSY) {
		const bool has_report = read_reply(transfer, REPLY_PACKED);

		if (--transfer->polls_left > 0)
			return;
		transfer_abort(transfer);
		if (!has_report)
			set_failure(transfer, MANIFEST_FAILED, "the operation has timed out");
		transfer->on_done(transfer->context, &transfer->report);
	}
}

/* Returns the pid of the helper, or -1 with errno. */
static pid_t
spawn_helper(struct transfer *transfer, int socket_fd)
{
	/* Pass on only LD_LIBRARY_PATH, because the rest of the runner's environment may contain a credential. */
	const char *libraries = getenv("LD_LIBRARY_PATH");
	char *variable = libraries ? xasprintf("LD_LIBRARY_PATH=%s", libraries) : NULL;
	int null_fd = open("/dev/null", O_RDWR | O_CLOEXEC);
	struct spawn request = {
		.program = self_program(),
		.argv = (const char *[]){ "zkq-worker", HELPER_TRANSFER, NULL },
		.environ = (const char *[]){ variable, NULL },
		.cwd = "/",
		.in = socket_fd,
		.out = null_fd, /* the task's user must not write to the runner's log */
		.err = null_fd,
		.pass = { transfer->done_fd },
		.cgroup_fd = -1,
		/* Not the mark of an attempt, whose processes may be killed. */
		.mark = process_mark(transfer->confinement.inc, 0),
	};

	confinement_choose_group(&transfer->confinement, false);
	const bool confined = null_fd >= 0 && confinement_apply(&transfer->confinement, &request);
	/* If the user may not raise its priority, the start of the command reports that. */
	request.nice = MAX(request.nice, 0);
#ifdef __SANITIZE_ADDRESS__
	request.memory_max = 0; /* the sanitizer's shadow memory exceeds any RLIMIT_DATA */
#endif
	const pid_t pid = confined ? spawn(&request, &transfer->error) : -1;
	const int error = errno;
	close_fd(&request.cgroup_fd);
	close_fd(&null_fd);
	free(variable);
	errno = error;
	return pid;
}

/* Returns a new helper. If it cannot be started, its pid is 0, and errno is set. */
static struct transfer *
start_helper(struct event_base *base, const struct transfer_conf *conf)
{
	struct transfer *transfer = xcalloc(1, sizeof *transfer);
	int ends[2] = { -1, -1 };

	end_idle(SPARE_MAX);
	LL_PREPEND(transfers, transfer);
	snprintf(transfer->queue, sizeof transfer->queue, "%s", conf->queue);
	transfer->confinement = confinement_copy(&transfer->arena, conf->confinement);
	transfer->confinement.group_number = 0;
	transfer->poll = timer_new(base, on_poll, transfer);
	transfer->request_fd = -1;
	transfer->done_fd = eventfd(0, EFD_CLOEXEC);
	if (transfer->done_fd >= 0 && socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) == 0 &&
	    shutdown(ends[0], SHUT_RD) == 0 && fcntl(ends[0], F_SETFL, O_NONBLOCK) == 0) {
		transfer->done_event =
		    xcheck(event_new(base, transfer->done_fd, EV_READ | EV_ET | EV_PERSIST, on_reply, transfer));
		const pid_t pid = event_add(transfer->done_event, NULL) == 0 ? spawn_helper(transfer, ends[1]) : -1;
		transfer->pid = MAX(pid, 0);
	}
	transfer->socket_fd = ends[0];
	close_fd(&ends[1]);
	return transfer;
}

static void
write_string(FILE *out, const char *string)
{
	fprintf(out, "%s%c", string ? string : "", '\0');
}

/* Writes the strings of a list, which may be NULL, and then an empty one. Returns the length of the list. */
static size_t
write_list(FILE *out, const char *const *list)
{
	size_t count = 0;

	while (list && list[count])
		write_string(out, list[count++]);
	write_string(out, NULL);
	return count;
}

/* Sets the first of fds to a new file with the request, or to -1 with errno. Returns the number of descriptors. */
static int
build_request(const struct transfer_conf *conf, int fds[DESCRIPTORS_MAX], size_t *size)
{
	struct transfer_request request;
	char *data;
	FILE *out = xcheck(open_memstream(&data, size));
	int count = 1;

	memset(&request, 0, sizeof request); /* the padding must not show our memory */
	request.kind = conf->kind;
	request.is_reused = conf->is_reused;
	request.finds_left = conf->finds_left;
	request.runs_calls = conf->runs_calls;
	request.umask = conf->umask;
	request.memory_bytes = conf->confinement->memory_bytes;
	request.archive_len = conf->archive_len;
	for (int i = 0; i < TRANSFER_FDS; i++)
		if ((request.has_fd[i] = conf->fds[i] > 0))
			fds[count++] = conf->fds[i];
	fwrite(&request, sizeof request, 1, out);
	if (conf->archive_len)
		fwrite(conf->archive, conf->archive_len, 1, out);
	write_string(out, conf->directory);
	write_string(out, conf->scratch_directory);
	write_string(out, conf->kept_directory);
	write_string(out, conf->id);
	write_string(out, conf->output_files[0]);
	write_string(out, conf->output_files[1]);
	write_string(out, conf->script);
	request.pattern_count = write_list(out, conf->patterns);
	request.send_each_count = write_list(out, conf->send_each);
	request.share_count = write_list(out, conf->share);
	request.excluded_count = write_list(out, conf->excluded);
	if (ferror(out) || fclose(out) != 0)
		out_of_memory();
	fds[0] = spawn_input(memcpy(data, &request, sizeof request), *size);
	free(data);
	return count;
}

/* Returns an idle helper that has taken the request, or NULL. */
static struct transfer *
send_to_idle(const struct transfer_conf *conf, const int *fds, int count)
{
	for (struct transfer *transfer = transfers; transfer; transfer = transfer->next) {
		if (transfer->state != HELPER_IDLE || strcmp(transfer->queue, conf->queue) != 0 ||
		    !confinement_equal(&transfer->confinement, conf->confinement))
			continue;
		if (descriptors_send(transfer->socket_fd, fds, count))
			return transfer;
		transfer_abort(transfer);
	}
	return NULL;
}

static int
choose_timeout(const struct transfer_conf *conf)
{
	const bool walks = conf->patterns || conf->share || conf->finds_left || conf->fds[TRANSFER_RECORD] > 0;

	if (conf->kind == TRANSFER_COLLECT)
		return walks ? PACK_POLLS : TAIL_POLLS;
	return conf->kind == TRANSFER_UNPACK ? UNPACK_POLLS : REMOVE_POLLS;
}

static int
count_removals(void)
{
	int count = 0;

	for (const struct transfer *transfer = transfers; transfer; transfer = transfer->next)
		count += transfer->kind == TRANSFER_REMOVE && transfer->request_fd >= 0;
	return count;
}

struct transfer *
transfer_start(struct event_base *base, const struct transfer_conf *conf)
{
	int fds[DESCRIPTORS_MAX];
	size_t size;
	const int count = build_request(conf, fds, &size);
	struct transfer *transfer = fds[0] >= 0 ? send_to_idle(conf, fds, count) : NULL;

	assert(conf->on_done && conf->confinement && conf->queue);
	if (!transfer) {
		transfer = start_helper(base, conf);
		/* Without a request, the helper exits, and its failure is reported then. */
		if (!transfer->pid)
			set_failure(transfer, MANIFEST_FAILED, strerror(errno));
		else if (!descriptors_send(transfer->socket_fd, fds, count))
			disconnect(transfer);
	}
	transfer->state = HELPER_BUSY;
	transfer->kind = conf->kind;
	transfer->request_fd = fds[0];
	transfer->request_size = (off_t)size;
	transfer->polls_left = choose_timeout(conf);
	transfer->progress = 0;
	transfer->on_done = conf->on_done;
	transfer->context = conf->context;
	timer_set(transfer->poll, transfer->pid ? POLL_MS : 0);
	/* Removals outlive their tasks, so they must not use up the descriptors that the slots are budgeted with. */
	if (conf->kind == TRANSFER_REMOVE && count_removals() > SPARE_MAX)
		disconnect(transfer);
	return transfer;
}

static struct transfer *
find_transfer(pid_t pid)
{
	struct transfer *transfer;

	assert(pid > 0);
	LL_SEARCH_SCALAR(transfers, transfer, pid, pid);
	return transfer;
}

bool
transfer_has_child(pid_t pid)
{
	return find_transfer(pid) != NULL;
}

static void
explain_failure(struct transfer *transfer, int status)
{
	char why[SPAWN_ERROR_TEXT_SIZE];

	if (transfer->confinement.memory_bytes &&
	    (status == W_EXITCODE(EXIT_OUT_OF_MEMORY, 0) || confinement_out_of_memory(&transfer->confinement))) {
		set_failure(transfer, MANIFEST_FAILED, "that needs more memory than the task may use; raise --mem");
		transfer->report.out_of_memory = true;
	} else if (transfer->error->error) {
		set_failure(transfer, MANIFEST_FAILED, spawn_error_text(transfer->error, "", why));
	} else {
		/* A crash counts as an invalid archive, because it would recur on every worker. */
		const bool crashed = WIFSIGNALED(status) && WTERMSIG(status) != SIGKILL;

		snprintf(why, sizeof why, "zkq-transfer ended with %s %d", WIFSIGNALED(status) ? "signal" : "exit code",
		    WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
		set_failure(transfer, crashed ? MANIFEST_INVALID : MANIFEST_FAILED, why);
	}
}

void
transfer_reaped(pid_t pid, int status)
{
	struct transfer *transfer = find_transfer(pid);

	if (!transfer)
		return;
	transfer->pid = 0;
	if (transfer->state == HELPER_IDLE)
		transfer->state = HELPER_ENDING;
	else if (transfer->state == HELPER_BUSY && !read_reply(transfer, REPLY_PACKED))
		explain_failure(transfer, status);
	free_if_empty(transfer);
}
