/* SPDX-License-Identifier: Apache-2.0 */
/*
 * transfer.c: the child process that unpacks, packs or removes a task's files, and its control; see transfer.h.
 */
#include "config.h"

#include "workerd/transfer.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <locale.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>
#include <utlist.h>

#include "base/exit_codes.h"
#include "base/manifest_tar.h"
#include "core/limits.h"
#include "core/util/alloc.h"
#include "io/directory.h"
#include "io/process_mark.h"
#include "io/self.h"
#include "io/spawn.h"
#include "io/timer.h"
#include "workerd/changes.h"
#include "workerd/confinement.h"
#include "workerd/pack.h"

#define REPORT_FD 3
#define ARCHIVE_FD 4
#define GIVEN_FD 5
#define STDIN_FILE_FD 6
#define FEED_FD STDIN_FILENO
#define EXIT_OUT_OF_MEMORY 2 /* exit code of the child */
#define ARGUMENTS_MAX (MAX(RETURN_PATTERNS_MAX, SEND_EACH_MAX) + 7)

/* Timeouts are counted in polls, so that time during which the runner itself was stalled does not count. */
#define POLL_MS 1000
#define UNPACK_POLLS 60  /* the files within a task are at most 64 MiB; for others, see transfer_extend() */
#define PACK_POLLS 600   /* without progress; listing millions of files on a network file system shows none */
#define REMOVE_POLLS 600 /* a later removal continues where this one stops */
#define TAIL_POLLS 10    /* the end of the output files is not worth delaying the result for */

/* ---- child process ---- */

/* Copies an object to fd, and rewinds and closes that. Without a valid fd, fails with the current errno. */
static void
copy_object(const struct transfer_object *object, int fd, struct manifest_report *report)
{
	static char buffer[128 * 1024];
	FILE *file = fd >= 0 ? fdopen(fd, "w") : NULL;
	uint64_t left = object->size;

	while (file && left > 0) {
		errno = EPIPE; /* if the stream ends early */
		const ssize_t len = recv(FEED_FD, buffer, MIN(sizeof buffer, left), MSG_WAITALL);
		if (len <= 0 || fwrite(buffer, (size_t)len, 1, file) != 1)
			break;
		left -= (uint64_t)len;
	}
	if (file && left == 0 && fflush(file) == 0 && lseek(fd, 0, SEEK_SET) == 0 && fclose(file) == 0)
		return;
	manifest_fail(report, errno == EEXIST ? MANIFEST_INVALID : MANIFEST_FAILED, "%s: %m", object->name);
}

/* Returns the next len bytes of the stream, which are valid until the next call, or NULL if it ends early. */
static const char *
receive_bytes(size_t len)
{
	static char *buffer;
	ssize_t part = 1;

	buffer = xrealloc(buffer, len);
	for (size_t done = 0; done < len && part > 0; done += (size_t)part)
		part = recv(FEED_FD, buffer + done, len - done, MSG_WAITALL);
	return part > 0 ? buffer : NULL;
}

static const char *
receive_extent(void *context, const struct extent *extent)
{
	(void)context;
	return receive_bytes(extent->len);
}

static const struct extent_source feed_source = { .get = receive_extent };

/* Reads the manifest of a tree. Its contents must then be read from feed_source. */
static bool
receive_tree(const struct transfer_object *object, struct manifest *manifest, struct manifest_report *report)
{
	const char *text = receive_bytes(object->size);

	return text ? manifest_parse(manifest, text, object->size, report)
		    : manifest_fail(report, MANIFEST_FAILED, "%s: the list of files ends early", object->name);
}

/* Writes a tree, and adds it to placed. Frees the manifest. */
static void
place_tree(struct manifest *manifest, int directory_fd, struct manifest *placed, struct manifest_report *report)
{
	manifest_unpack(manifest, directory_fd, &feed_source, report);
	EACH_ENTRY (entry, manifest) {
		free(entry->data);
		entry->data = NULL;
	}
	if (report->status == MANIFEST_OK)
		manifest_overlay(placed, manifest);
	manifest_free(manifest);
}

static void
unpack_object(const struct transfer_object *object, int directory_fd, struct manifest *placed,
    struct manifest_report *report)
{
	struct manifest manifest = { 0 };

	if (object->kind == OBJECT_STDIN) {
		copy_object(object, STDIN_FILE_FD, report);
	} else if (object->kind == OBJECT_FILE) {
		unlink(object->name);
		copy_object(object, open(object->name, O_WRONLY | O_CREAT | O_EXCL, 0666), report);
	} else {
		receive_tree(object, &manifest, report);
		place_tree(&manifest, directory_fd, placed, report);
	}
}

/* Unpacks the files that are part of the task, if it has any. */
static void
unpack_inline(const char *const *send_each, int directory_fd, struct manifest *placed, struct manifest_report *report)
{
	static char archive[TAR_INLINE_MAX];
	const ssize_t len = pread(ARCHIVE_FD, archive, sizeof archive, 0);
	struct manifest all = { 0 }, selected = { 0 };

	if (len < 0)
		manifest_fail(report, MANIFEST_FAILED, "cannot read the archive: %m");
	if (len > 0 && tar_read(&all, archive, (size_t)len, NULL, NULL, report))
		manifest_select(&all, send_each, false, &selected);
	manifest_free(&all);
	place_tree(&selected, directory_fd, placed, report);
}

/* Writes a tree that another task has returned, and appends its entries to received. */
static void
unpack_received(const struct transfer_object *object, int directory_fd, struct manifest *received,
    struct manifest_report *report)
{
	struct manifest manifest = { 0 };

	if (receive_tree(object, &manifest, report) && manifest_unpack(&manifest, directory_fd, &feed_source, report))
		EACH_ENTRY (entry, &manifest)
			manifest_add(received, entry)->flags = 0;
	manifest_free(&manifest);
}

/* Returns false at the end of the stream, or if there is none. */
static bool
next_object(struct transfer_object *object)
{
	return recv(FEED_FD, object, sizeof *object, MSG_WAITALL) == sizeof *object;
}

/* The files within the task replace those from the store, and received files replace both. */
static void
unpack(const char *const *send_each, struct manifest_report *report)
{
	const int directory_fd = open(".", O_PATH | O_DIRECTORY);
	struct manifest placed = { 0 }, received = { 0 };
	struct transfer_object object;
	struct stat given;
	bool more = false;

	while (!report->status && (more = next_object(&object)) && object.kind != OBJECT_RECEIVED)
		unpack_object(&object, directory_fd, &placed, report);
	unpack_inline(send_each, directory_fd, &placed, report);
	for (; more && !report->status; more = !report->status && next_object(&object))
		unpack_received(&object, directory_fd, &received, report);
	if (received.count > 0 && manifest_sort(&received, report))
		manifest_overlay(&placed, &received);
	manifest_finish_directories(&placed, directory_fd);
	if (!report->status && fstat(GIVEN_FD, &given) == 0 && S_ISREG(given.st_mode))
		changes_save_given(&placed, &received, GIVEN_FD, report);
}

/* Counts its calls in the report's file, behind the report, where the runner looks for a change. */
static bool
note_progress(void *context, const char *data, size_t len)
{
	static uint64_t count;

	(void)context, (void)data, (void)len;
	count++;
	(void)!pwrite(REPORT_FD, &count, sizeof count, sizeof(struct transfer_report));
	return true;
}

/* Reads as much of the end of a regular file as fits in front of the report's tail. */
static void
prepend_file_end(struct transfer_report *report, const char *path)
{
	char end[sizeof report->tail];
	struct stat file;

	if (stat(path, &file) != 0 || !S_ISREG(file.st_mode))
		return;
	const int fd = open(path, O_RDONLY | O_NONBLOCK);
	const off_t len = MIN(file.st_size, (off_t)(sizeof end - report->tail_len));
	if (pread(fd, end, (size_t)len, file.st_size - len) == len) {
		memmove(report->tail + len, report->tail, report->tail_len);
		memcpy(report->tail, end, (size_t)len);
		report->tail_len += (size_t)len;
	}
	close(fd);
}

static void
collect(char **arguments, struct transfer_report *report)
{
	prepend_file_end(report, arguments[1]);
	if (strcmp(arguments[0], arguments[1]) != 0)
		prepend_file_end(report, arguments[0]);
	if (!arguments[3])
		return;
	pack_files(&(struct pack_conf){ .id = arguments[2],
		       .patterns = arguments + 3,
		       .given_fd = GIVEN_FD,
		       .stager_fd = FEED_FD,
		       .file_fd = ARCHIVE_FD,
		       .on_data = note_progress },
	    report);
}

static void
remove_files(const char *directory)
{
	if (directory_remove_contents(directory) || geteuid() == 0)
		return;
	/* A rootless container can leave files that belong to the subordinate ids of the task's user (subuid(5)). */
	execlp("unshare", "unshare", "--map-root-user", "--map-auto", "rm", "-rf", "--one-file-system", directory,
	    (char *)NULL);
}

static void
on_out_of_memory(void)
{
	_exit(EXIT_OUT_OF_MEMORY);
}

void
transfer_run(char **arguments)
{
	const char *kind = arguments[0] ? arguments[0] : "";
	struct transfer_report report = { 0 };

	self_set_undumpable();
	out_of_memory_set_handler(on_out_of_memory);
	signal(SIGXFSZ, SIG_IGN);
	signal(SIGPIPE, SIG_IGN);
	setlocale(LC_CTYPE, "C.UTF-8"); /* the client checks the names against the patterns in this locale */
	if (strcmp(kind, "unpack") == 0)
		unpack((const char *const *)arguments + 1, &report.files);
	else if (strcmp(kind, "collect") == 0 && arguments[1] && arguments[2] && arguments[3])
		collect(arguments + 1, &report);
	else if (strcmp(kind, "remove") == 0 && arguments[1])
		remove_files(arguments[1]);
	else
		_exit(EXIT_USAGE);
	_exit(pwrite(REPORT_FD, &report, sizeof report, 0) == sizeof report ? 0 : 1);
}

/* ---- runner ---- */

struct transfer {
	pid_t pid; /* 0 = the child has been reaped, or could not be started; report is then valid */
	struct confinement confinement;
	struct spawn_error *error;
	int report_fd;
	struct transfer_report report;
	struct timer *poll;
	int polls_left;
	uint64_t progress;          /* the last count of note_progress() */
	transfer_callback *on_done; /* NULL = aborted, or already called */
	void *context;
	struct transfer *next;
};

static struct transfer *transfers; /* list of the transfers that may have a process */

static void
set_failure(struct transfer *transfer, enum manifest_status status, const char *message)
{
	struct transfer_report *report = &transfer->report;

	*report = (struct transfer_report){ .files.status = status };
	snprintf(report->files.message, sizeof report->files.message, "%.500s", message);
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
	assert(transfer->on_done);
	transfer->on_done = NULL;
	if (transfer->pid > 0)
		kill(transfer->pid, SIGKILL);
	confinement_kill(&transfer->confinement);
}

/* Reports and frees a transfer if its cgroup is empty. A child that a task has taken over can leave processes there. */
static void
finish_if_empty(struct transfer *transfer)
{
	assert(transfer->pid == 0);
	if (!confinement_remove_group(&transfer->confinement)) {
		confinement_kill(&transfer->confinement);
		return;
	}
	LL_DELETE(transfers, transfer);
	timer_free(transfer->poll);
	spawn_release(transfer->error);
	if (transfer->report_fd >= 0)
		close(transfer->report_fd);
	if (transfer->on_done)
		transfer->on_done(transfer->context, &transfer->report);
	free(transfer);
}

static void
on_poll(void *context)
{
	struct transfer *transfer = context;
	transfer_callback *on_done = transfer->on_done;
	const uint64_t before = transfer->progress;

	timer_set(transfer->poll, POLL_MS);
	if (pread(transfer->report_fd, &transfer->progress, sizeof before, sizeof transfer->report) > 0 &&
	    transfer->progress != before)
		transfer->polls_left = PACK_POLLS;
	if (on_done && --transfer->polls_left == 0) {
		transfer_abort(transfer);
		set_failure(transfer, MANIFEST_FAILED, "the operation has timed out");
		on_done(transfer->context, &transfer->report);
	} else if (transfer->pid == 0) {
		finish_if_empty(transfer);
	}
}

/* Fills in the arguments of transfer_run(), and returns the timeout in polls. */
static int
build_arguments(const struct transfer_conf *conf, const char **arguments)
{
	if (conf->kind == TRANSFER_UNPACK) {
		*arguments++ = "unpack";
		for (int i = 0; conf->send_each && conf->send_each[i] && i < SEND_EACH_MAX; i++)
			*arguments++ = conf->send_each[i];
		return UNPACK_POLLS;
	}
	if (conf->kind == TRANSFER_REMOVE) {
		*arguments++ = "remove";
		*arguments = conf->directory;
		return REMOVE_POLLS;
	}
	*arguments++ = "collect";
	for (int i = 0; i < 2; i++)
		*arguments++ = conf->output_files && conf->output_files[i] ? conf->output_files[i] : "";
	*arguments++ = conf->id;
	for (int i = 0; conf->patterns && conf->patterns[i] && i < RETURN_PATTERNS_MAX; i++)
		*arguments++ = conf->patterns[i];
	return conf->patterns ? PACK_POLLS : TAIL_POLLS;
}

/* Returns the pid of the child, or -1 with errno. */
static pid_t
spawn_child(struct transfer *transfer, const struct transfer_conf *conf, const char *const *argv)
{
	/* Pass on only LD_LIBRARY_PATH, because the rest of the runner's environment may contain a credential. */
	const char *libraries = getenv("LD_LIBRARY_PATH");
	char *variable = libraries ? xasprintf("LD_LIBRARY_PATH=%s", libraries) : NULL;
	const int null_fd = open("/dev/null", O_RDWR | O_CLOEXEC);
	struct spawn request = {
		.program = self_program(),
		.argv = argv,
		.environ = (const char *[]){ variable, NULL },
		/* A task may have made its scratch directory inaccessible. */
		.cwd = conf->kind == TRANSFER_REMOVE ? "/" : conf->directory,
		.in = conf->feed_fd ? conf->feed_fd : -1,
		.out = transfer->report_fd, /* the task's user must not write to the runner's log */
		.err = transfer->report_fd,
		.pass = { transfer->report_fd, conf->archive_fd, conf->given_fd > 0 ? conf->given_fd : null_fd,
		    conf->stdin_fd },
		/* Not the attempt's mark, because the keeper may still be killing the processes that have it. */
		.mark = process_mark(transfer->confinement.inc, 0),
		.umask = conf->umask,
	};

	const bool confined = confinement_apply(&transfer->confinement, &request);
	/* If the user may not raise its priority, the start of the command reports that. */
	request.nice = MAX(request.nice, 0);
#ifdef __SANITIZE_ADDRESS__
	request.memory_max = 0; /* the sanitizer's shadow memory exceeds any RLIMIT_DATA */
#endif
	const pid_t pid = confined ? spawn(&request, &transfer->error) : -1;
	const int error = errno;
	if (request.cgroup_fd >= 0)
		close(request.cgroup_fd);
	if (null_fd >= 0)
		close(null_fd);
	free(variable);
	errno = error;
	return pid;
}

struct transfer *
transfer_start(struct event_base *base, const struct transfer_conf *conf)
{
	const char *argv[ARGUMENTS_MAX] = { "zkq-worker", HELPER_TRANSFER };
	struct transfer *transfer = xcalloc(1, sizeof *transfer), *aborted;

	assert(conf->on_done && conf->confinement);
	transfer->on_done = conf->on_done;
	transfer->context = conf->context;
	transfer->polls_left = build_arguments(conf, argv + 2);
	transfer->confinement = *conf->confinement;
	/* An aborted transfer of the same task keeps the cgroup until its child has died. */
	LL_SEARCH_SCALAR(transfers, aborted, confinement.group_number, transfer->confinement.group_number);
	if (aborted || !transfer->confinement.group_number)
		confinement_choose_group(&transfer->confinement, false);
	transfer->report_fd = memfd_create("report", MFD_CLOEXEC);
	transfer->pid = transfer->report_fd >= 0 ? spawn_child(transfer, conf, argv) : -1;
	if (transfer->pid < 0) {
		transfer->pid = 0;
		set_failure(transfer, MANIFEST_FAILED, strerror(errno));
	}
	/* A removal outlives its task, so it must not hold one of the descriptors that the slots are budgeted with. */
	if (conf->kind == TRANSFER_REMOVE && transfer->report_fd >= 0) {
		close(transfer->report_fd);
		transfer->report_fd = -1;
	}
	transfer->poll = timer_new(base, on_poll, transfer);
	timer_set(transfer->poll, transfer->pid ? POLL_MS : 0);
	LL_PREPEND(transfers, transfer);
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

/* Returns false if the report is invalid. Other processes of the task's user could have tampered with the child. */
static bool
read_report(struct transfer *transfer)
{
	struct transfer_report *report = &transfer->report;
	const ssize_t len = pread(transfer->report_fd, report, sizeof *report, 0);

	report->files.message[sizeof report->files.message - 1] = '\0';
	report->warning[sizeof report->warning - 1] = report->sha256[sizeof report->sha256 - 1] = '\0';
	report->out_of_memory = false;
	return len == sizeof *report && report->tail_len <= sizeof report->tail &&
	    report->files.status <= MANIFEST_FAILED && report->bytes <= INT64_MAX &&
	    (!report->bytes || sha256_ok(report->sha256));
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
	if (status != 0 || !read_report(transfer))
		explain_failure(transfer, status);
	finish_if_empty(transfer);
}
