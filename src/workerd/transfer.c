/* SPDX-License-Identifier: Apache-2.0 */
/*
 * transfer.c: the helpers that unpack, pack or remove the files of tasks, and their control; see transfer.h.
 *
 * The runner passes each request as a file in memory, to which the helper appends its reply. The helper then writes to
 * an eventfd. A task can take over a helper, so the runner only watches that for edges, and receives nothing from the
 * socket: reading from either could block it.
 */
#include "config.h"

#include "workerd/transfer.h"

#include <assert.h>
#include <errno.h>
#include <event2/event.h>
#include <fcntl.h>
#include <locale.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>
#include <utlist.h>

#include "base/exit_codes.h"
#include "core/model/limits.h"
#include "core/util/alloc.h"
#include "files/manifest_tar.h"
#include "io/descriptors.h"
#include "io/directory.h"
#include "io/process_mark.h"
#include "io/self.h"
#include "io/spawn.h"
#include "io/timer.h"
#include "workerd/changes.h"
#include "workerd/confinement.h"
#include "workerd/kept.h"
#include "workerd/pack.h"
#include "workerd/reuse.h"

#define SOCKET_FD STDIN_FILENO
#define DONE_FD 3
#define EXIT_OUT_OF_MEMORY 2 /* exit code of the helper */
#define IDLE_MS 2000
#define SPARE_MAX 4 /* idle helpers when another is started, and likewise removals that keep their helpers */

/* Timeouts are counted in polls, so that time during which the runner itself was stalled does not count. */
#define POLL_MS 1000
#define UNPACK_POLLS 60  /* the files within a task are at most 64 MiB; for others, see transfer_extend() */
#define PACK_POLLS 600   /* without progress; listing millions of files on a network file system shows none */
#define REMOVE_POLLS 600 /* a later removal continues where this one stops */
#define TAIL_POLLS 10    /* the end of the output files is not worth delaying the result for */

/* The beginning of a request. The archive follows, and then the strings of enum request_string, each with a NUL. */
struct request {
	enum transfer_kind kind;
	bool has_fd[TRANSFER_FDS], is_reused;
	mode_t umask;
	size_t archive_len, list_count, share_count;
};

enum request_string {
	STRING_DIRECTORY,
	STRING_SCRATCH,
	STRING_KEPT,
	STRING_ID,
	STRING_STDOUT,
	STRING_STDERR,
	STRING_LIST, /* the patterns, or the paths of send_each; the shared paths follow */
};

struct reply {
	uint64_t progress; /* changes while packing advances */
	enum {
		REPLY_NONE,
		REPLY_PACKED, /* the report stays valid even if the helper dies while it restores the directory */
		REPLY_FINAL
	} state;
	struct transfer_report report;
};

/* ---- helper process ---- */

/* The request that is being served. */
static struct {
	int fd;
	off_t size; /* of the request, and therefore the offset of the reply */
	struct request *request;
	char **strings, **share;
	int kept_fd;
	int fds[TRANSFER_FDS]; /* -1 = none */
	char *buffer;          /* of receive_bytes() */
	struct reply reply;
} current;

/* Copies an object to fd, and rewinds and closes that. Without a valid fd, fails with the current errno. */
static void
copy_object(const struct transfer_object *object, int fd, struct manifest_report *report)
{
	static char buffer[128 * 1024];
	FILE *file = fd >= 0 ? fdopen(fd, "w") : NULL;
	uint64_t left = object->size;

	while (file && left > 0) {
		errno = EPIPE; /* if the stream ends early */
		const ssize_t len = recv(current.fds[TRANSFER_FEED], buffer, MIN(sizeof buffer, left), MSG_WAITALL);
		if (len <= 0 || fwrite(buffer, (size_t)len, 1, file) != 1)
			break;
		left -= (uint64_t)len;
	}
	if (!file || left > 0 || fflush(file) != 0 || lseek(fd, 0, SEEK_SET) != 0)
		manifest_fail(report, errno == EEXIST ? MANIFEST_INVALID : MANIFEST_FAILED, "%s: %m", object->name);
	if (file && fclose(file) != 0)
		manifest_fail(report, MANIFEST_FAILED, "%s: %m", object->name);
}

/* Returns the next len bytes of the stream, which are valid until the next call, or NULL if it ends early. */
static const char *
receive_bytes(size_t len)
{
	char *buffer = current.buffer = xrealloc(current.buffer, len);
	ssize_t part = 1;

	for (size_t done = 0; done < len && part > 0; done += (size_t)part)
		part = recv(current.fds[TRANSFER_FEED], buffer + done, len - done, MSG_WAITALL);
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
	kept_mark_shared(manifest, current.share);
	manifest_unpack(manifest, directory_fd, &feed_source, report);
	EACH_ENTRY (entry, manifest) {
		if (!report->status && !entry->data)
			current.reply.report.has_kept |= kept_add(current.kept_fd, entry);
		free(entry->data);
		entry->data = NULL;
	}
	if (report->status == MANIFEST_OK)
		manifest_overlay(placed, manifest);
	manifest_free(manifest);
}

/* Provides the offered files that are kept, and adds them to placed. The stager then sends the other entries. */
static void
answer_offer(struct manifest *offer, struct manifest *placed)
{
	struct manifest provided = { 0 };
	char *answers = xcalloc(offer->count + 1, 1);

	kept_mark_shared(offer, current.share);
	for (size_t i = 0; i < offer->count; i++)
		if ((answers[i] = (char)kept_provide(current.kept_fd, &offer->entries[i])) == KEPT_PROVIDED)
			manifest_add(&provided, &offer->entries[i]);
	/* The stager notices a failure. */
	send(current.fds[TRANSFER_FEED], answers, offer->count + 1, 0);
	manifest_overlay(placed, &provided);
	manifest_free(&provided);
	free(answers);
}

static void
unpack_object(const struct transfer_object *object, int directory_fd, struct manifest *placed,
    struct manifest_report *report)
{
	struct manifest manifest = { 0 };

	if (object->kind == OBJECT_STDIN) {
		copy_object(object, dup(current.fds[TRANSFER_FILE]), report);
	} else if (object->kind == OBJECT_FILE) {
		unlink(object->name);
		copy_object(object, open(object->name, O_WRONLY | O_CREAT | O_EXCL, 0666), report);
	} else if (object->kind == OBJECT_OFFER) {
		if (receive_tree(object, &manifest, report))
			answer_offer(&manifest, placed);
		manifest_free(&manifest);
	} else {
		receive_tree(object, &manifest, report);
		place_tree(&manifest, directory_fd, placed, report);
	}
}

/* Unpacks the files that are part of the task, if it has any. */
static void
unpack_inline(int directory_fd, struct manifest *placed, struct manifest_report *report)
{
	const struct request *request = current.request;
	struct manifest all = { 0 }, selected = { 0 };

	if (request->archive_len &&
	    tar_read(&all, (const char *)(request + 1), request->archive_len, NULL, NULL, report))
		manifest_select(&all, (const char *const *)current.strings + STRING_LIST, request->is_reused,
		    &selected);
	manifest_free(&all);
	place_tree(&selected, directory_fd, placed, report);
}

/* A version that no task has changed may be older than the sent one, as after a correction. */
static bool
yields_to_sent(const struct manifest_entry *entry, const struct manifest *sent)
{
	if (entry->history)
		return false;
	const struct manifest_entry *own = manifest_find(sent, entry->path);

	/* An equal version may bring a new time. */
	return own && !manifest_same(own, entry);
}

/* Writes a tree that another task has returned, and appends the entries that it has used to received. */
static void
unpack_received(const struct transfer_object *object, int directory_fd, const struct manifest *sent,
    struct manifest *received, struct manifest_report *report)
{
	struct manifest manifest = { 0 };

	receive_tree(object, &manifest, report);
	EACH_ENTRY (entry, &manifest) {
		if (report->status != MANIFEST_OK)
			break;
		if (!yields_to_sent(entry, sent)) {
			manifest_unpack(&(struct manifest){ .entries = entry, .count = 1 }, directory_fd, &feed_source,
			    report);
			manifest_add(received, entry)->flags = ENTRY_RECEIVED | (entry->flags & ENTRY_EXTERNAL);
		} else if (entry->type == ENTRY_FILE) {
			/* The stream has its contents nevertheless. */
			manifest_read_contents(entry, &feed_source, NULL, NULL, report);
		}
	}
	manifest_free(&manifest);
}

/* Returns false at the end of the stream, or if there is none. */
static bool
next_object(struct transfer_object *object)
{
	return recv(current.fds[TRANSFER_FEED], object, sizeof *object, MSG_WAITALL) == sizeof *object;
}

/* The files within the task replace those from the store, and received files replace both. */
static void
unpack(struct transfer_report *result)
{
	const int directory_fd = open(".", O_PATH | O_DIRECTORY), *fds = current.fds;
	struct manifest_report *report = &result->files;
	struct manifest placed = { 0 }, received = { 0 };
	struct transfer_object object;
	bool more = false;

	current.kept_fd = open(current.strings[STRING_KEPT], O_PATH | O_DIRECTORY);
	if (current.request->is_reused && !reuse_load(&placed, fds[TRANSFER_RECORD]))
		manifest_fail(report, MANIFEST_FAILED, "cannot read the list of the files that it is given");
	while (!report->status && (more = next_object(&object)) && object.kind != OBJECT_RECEIVED)
		unpack_object(&object, directory_fd, &placed, report);
	unpack_inline(directory_fd, &placed, report);
	for (; more && !report->status; more = !report->status && next_object(&object))
		unpack_received(&object, directory_fd, &placed, &received, report);
	if (received.count > 0 && manifest_sort(&received, report))
		manifest_overlay(&placed, &received);
	manifest_finish_directories(&placed, directory_fd);
	EACH_ENTRY (entry, &received)
		if (entry->type == ENTRY_DELETED)
			manifest_add(&placed, entry);
	if (manifest_sort(&placed, report) && fds[TRANSFER_RECORD] >= 0)
		result->reusable = current.request->is_reused || reuse_save(&placed, fds[TRANSFER_RECORD]);
	if (!report->status && fds[TRANSFER_GIVEN] >= 0)
		changes_save_given(&placed, fds[TRANSFER_GIVEN], report);
	result->unpacked_bytes = current.request->is_reused ? 0 : manifest_size(&placed);
	manifest_free(&placed);
	manifest_free(&received);
	close(directory_fd);
	if (current.kept_fd >= 0)
		close(current.kept_fd);
}

/* The state comes last, because the runner may read the reply at any time. */
static void
write_reply(unsigned state)
{
	const size_t start = offsetof(struct reply, report), len = sizeof current.reply.report;

	current.reply.state = state;
	if (pwrite(current.fd, &current.reply.report, len, current.size + (off_t)start) != (ssize_t)len ||
	    pwrite(current.fd, &current.reply, start, current.size) != (ssize_t)start)
		_exit(EXIT_OUT_OF_MEMORY);
}

static bool
note_progress(void *context, const char *data, size_t len)
{
	(void)context, (void)data, (void)len;
	current.reply.progress++;
	(void)!pwrite(current.fd, &current.reply.progress, sizeof current.reply.progress, current.size);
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
check_shared_files(struct transfer_report *report)
{
	const int directory_fd = open(current.strings[STRING_SCRATCH], O_PATH | O_DIRECTORY);
	struct manifest given = { 0 };

	if (directory_fd < 0)
		return;
	if (changes_load_given(&given, current.fds[TRANSFER_GIVEN], &(struct manifest_report){ 0 })) {
		const char *path = changes_find_damaged(&given, directory_fd);

		snprintf(report->damaged, sizeof report->damaged, "%s", path ? path : "");
	}
	manifest_free(&given);
	close(directory_fd);
}

static void
collect(struct transfer_report *report)
{
	char **strings = current.strings;
	const bool is_in_scratch = strcmp(strings[STRING_DIRECTORY], strings[STRING_SCRATCH]) == 0;

	if (current.share[0])
		check_shared_files(report);
	prepend_file_end(report, strings[STRING_STDERR]);
	if (strcmp(strings[STRING_STDOUT], strings[STRING_STDERR]) != 0)
		prepend_file_end(report, strings[STRING_STDOUT]);
	if (strings[STRING_LIST])
		pack_files(&(struct pack_conf){ .id = strings[STRING_ID],
			       .patterns = strings + STRING_LIST,
			       .share = current.share,
			       .given_fd = is_in_scratch ? current.fds[TRANSFER_GIVEN] : -1,
			       .stager_fd = current.fds[TRANSFER_FEED],
			       .file_fd = current.fds[TRANSFER_FILE],
			       .on_data = note_progress },
		    report);
	if (current.fds[TRANSFER_RECORD] < 0 || report->files.message[0])
		return;
	/* Restoring removes the output, so the runner must not repeat the packing after this point. */
	write_reply(REPLY_PACKED);
	report->reusable = chdir(strings[STRING_SCRATCH]) == 0 && reuse_restore(current.fds[TRANSFER_RECORD]);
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

/* Sets current. Returns false when the runner has closed the socket. */
static bool
receive_request(void)
{
	int fds[DESCRIPTORS_MAX] = { -1 }, *next_fd = fds + 1;

	memset(&current, 0, sizeof current);
	if (descriptors_receive(SOCKET_FD, &(char){ 0 }, 1, fds) <= 0 ||
	    (current.size = lseek(fds[0], 0, SEEK_END)) <= 0)
		return false;
	current.fd = fds[0];
	struct request *request = current.request = xmalloc((size_t)current.size);
	if (pread(current.fd, request, (size_t)current.size, 0) != current.size)
		return false;
	for (int i = 0; i < TRANSFER_FDS; i++)
		current.fds[i] = request->has_fd[i] ? *next_fd++ : -1;
	char *string = (char *)(request + 1) + request->archive_len;
	const size_t first_shared = STRING_LIST + request->list_count + 1;
	current.strings = xcalloc(first_shared + request->share_count + 1, sizeof *current.strings);
	current.share = current.strings + first_shared;
	for (size_t i = 0; i < first_shared + request->share_count; i++, string += strlen(string) + 1)
		current.strings[i] = string;
	current.share[-1] = NULL;
	return true;
}

static void
serve_request(void)
{
	struct transfer_report *report = &current.reply.report;
	const char *directory = current.strings[STRING_DIRECTORY];

	umask(current.request->umask);
	if (current.request->kind == TRANSFER_REMOVE)
		remove_files(directory);
	else if (chdir(directory) != 0)
		manifest_fail(&report->files, MANIFEST_FAILED, "cannot enter directory %.300s: %m", directory);
	else if (current.request->kind == TRANSFER_UNPACK)
		unpack(report);
	else
		collect(report);
	(void)!chdir("/");
	for (int i = 0; i < TRANSFER_FDS; i++)
		if (current.fds[i] >= 0)
			close(current.fds[i]);
	write_reply(REPLY_FINAL);
	eventfd_write(DONE_FD, 1);
	close(current.fd);
	free(current.request);
	free(current.strings);
	free(current.buffer);
}

void
transfer_run(void)
{
	self_set_undumpable();
	out_of_memory_set_handler(on_out_of_memory);
	signal(SIGXFSZ, SIG_IGN);
	signal(SIGPIPE, SIG_IGN);
	setlocale(LC_CTYPE, "C.UTF-8"); /* the client checks the names against the patterns in this locale */
	while (receive_request())
		serve_request();
	_exit(EXIT_OK);
}

/* ---- runner ---- */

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
	struct reply reply = { 0 };

	if (pread(fd, &reply, offsetof(struct reply, report), transfer->request_size) > 0 &&
	    reply.progress != transfer->progress) {
		transfer->progress = reply.progress;
		transfer->polls_left = PACK_POLLS;
	}
	if (reply.state < state ||
	    pread(fd, report, sizeof *report, transfer->request_size + (off_t)offsetof(struct reply, report)) !=
		sizeof *report)
		return false;
	report->files.message[sizeof report->files.message - 1] = '\0';
	report->warning[sizeof report->warning - 1] = report->sha256[sizeof report->sha256 - 1] = '\0';
	report->damaged[sizeof report->damaged - 1] = '\0';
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

/* Sets the first of fds to a new file with the request, or to -1 with errno. Returns the number of descriptors. */
static int
build_request(const struct transfer_conf *conf, int fds[DESCRIPTORS_MAX], size_t *size)
{
	const char *const *list = conf->kind == TRANSFER_UNPACK ? conf->send_each : conf->patterns;
	struct request request;
	char *data;
	FILE *out = xcheck(open_memstream(&data, size));
	int count = 1;

	memset(&request, 0, sizeof request); /* the padding must not show our memory */
	request.kind = conf->kind;
	request.is_reused = conf->is_reused;
	request.umask = conf->umask;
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
	for (; list && *list; list++, request.list_count++)
		write_string(out, *list);
	write_string(out, NULL);
	for (list = conf->share; list && *list; list++, request.share_count++)
		write_string(out, *list);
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
	if (conf->kind == TRANSFER_COLLECT)
		return conf->patterns || conf->share || conf->fds[TRANSFER_RECORD] > 0 ? PACK_POLLS : TAIL_POLLS;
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
