/* SPDX-License-Identifier: Apache-2.0 */
/*
 * transfer.c: the child process that packs or unpacks a task's files, and its control; see transfer.h.
 */
#include "config.h"

#include "workerd/transfer.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <locale.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>
#include <utlist.h>

#include "core/limits.h"
#include "core/util/alloc.h"
#include "io/self.h"
#include "io/spawn.h"

#define REPORT_FD 3
#define ARCHIVE_FD 4

/* ---- child process ---- */

/* Adds the files that match pattern to the archive. Returns whether there was a match. */
static bool
pack_matches(struct tarball_writer *writer, const char *pattern)
{
	glob_t matches = { 0 };
	bool found = false;

	glob(pattern, 0, NULL, &matches);
	for (size_t i = 0; i < matches.gl_pathc; i++) {
		const char *path = matches.gl_pathv[i], *base = basename(path);

		/* ".*" also matches the entries "." and "..". */
		if (!tarball_path_is_below(path) || (strcmp(base, ".") == 0 && strcmp(basename(pattern), ".") != 0))
			continue;
		tarball_add(writer, path);
		found = true;
	}
	globfree(&matches);
	return found;
}

static void
pack(char **patterns, struct tarball_report *report)
{
	struct tarball_writer *writer = tarball_create(ARCHIVE_FD, false, report);
	const char *unmatched = NULL;
	bool empty = true;

	for (; *patterns; patterns++) {
		if (pack_matches(writer, *patterns))
			empty = false;
		else if (!unmatched)
			unmatched = *patterns;
	}
	/* The task's result will refer to these files, so they must survive a crash of the machine. */
	if (tarball_finish(writer) && fsync(ARCHIVE_FD) != 0) {
		report->status = TARBALL_FAILED;
		snprintf(report->message, sizeof report->message, "cannot write the archive: %s", strerror(errno));
	}
	if (report->status == TARBALL_OK && !report->left_out && unmatched)
		snprintf(report->message, sizeof report->message, "no file matches '%.300s'", unmatched);
	if (report->status == TARBALL_OK && !empty)
		return;
	report->bytes = report->crc32 = 0;
	/* Discard the empty or incomplete archive. If this fails, its space is freed with the task's output. */
	(void)!ftruncate(ARCHIVE_FD, 0);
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
	if (arguments[2])
		pack(arguments + 2, &report->archive);
}

void
transfer_run(char **arguments)
{
	struct transfer_report report = { 0 };

	self_set_undumpable();
	signal(SIGXFSZ, SIG_IGN);
	setlocale(LC_CTYPE, "C.UTF-8"); /* the client checks the names against the patterns in this locale */
	if (arguments[0] && arguments[1])
		collect(arguments, &report);
	else
		tarball_unpack(ARCHIVE_FD,
		    &(struct tarball_target){ .directory_fd = open(".", O_PATH | O_DIRECTORY), .sent = true },
		    &report.archive);
	_exit(pwrite(REPORT_FD, &report, sizeof report, 0) == sizeof report ? 0 : 1);
}

/* ---- runner ---- */

struct transfer {
	pid_t pid;
	int report_fd;
	struct spawn_error *error;
	void (*on_done)(void *context, const struct transfer_report *report); /* NULL = aborted */
	void *context;
	struct transfer *next;
};

static struct transfer *transfers; /* list of the transfers whose child has not been reaped */

struct transfer *
transfer_start(const struct transfer_conf *conf)
{
	const char *argv[RETURN_PATTERNS_MAX + 5] = { "zkq-worker", HELPER_TRANSFER };
	const char *libraries = getenv("LD_LIBRARY_PATH");
	struct transfer transfer = { .on_done = conf->on_done, .context = conf->context };

	for (int i = 0; conf->collects && i < 2; i++)
		argv[i + 2] = conf->output_files && conf->output_files[i] ? conf->output_files[i] : "";
	for (int i = 0; conf->patterns && conf->patterns[i] && i < RETURN_PATTERNS_MAX; i++)
		argv[i + 4] = conf->patterns[i];
	transfer.report_fd = memfd_create("report", MFD_CLOEXEC);
	if (transfer.report_fd < 0)
		return NULL;
	/* Pass on only LD_LIBRARY_PATH, because the rest of the runner's environment may contain a credential. */
	char *variable = libraries ? xasprintf("LD_LIBRARY_PATH=%s", libraries) : NULL;
	transfer.pid = spawn(
	    &(struct spawn){
		.program = self_program(),
		.argv = argv,
		.environ = (const char *[]){ variable, NULL },
		.cwd = conf->directory,
		.in = -1,
		.out = transfer.report_fd, /* the task's user must not write to the runner's log */
		.err = transfer.report_fd,
		.pass = { transfer.report_fd, conf->archive_fd },
		.cgroup_fd = -1,
		.task = true,
		.umask = conf->umask,
		.dies_with_parent = true,
		.identity = conf->identity,
		.no_new_privileges = true,
	    },
	    &transfer.error);
	free(variable);
	if (transfer.pid < 0) {
		close(transfer.report_fd);
		return NULL;
	}
	transfer.next = transfers;
	transfers = xmemdup(&transfer, sizeof transfer);
	return transfers;
}

void
transfer_abort(struct transfer *transfer)
{
	if (!transfer)
		return;
	transfer->on_done = NULL;
	kill(transfer->pid, SIGKILL);
}

static struct transfer *
find_transfer(pid_t pid)
{
	struct transfer *transfer;

	LL_SEARCH_SCALAR(transfers, transfer, pid, pid);
	return transfer;
}

bool
transfer_has_child(pid_t pid)
{
	return find_transfer(pid) != NULL;
}

static void
read_report(const struct transfer *transfer, int status, struct transfer_report *all)
{
	struct tarball_report *report = &all->archive;
	char why[SPAWN_ERROR_TEXT_SIZE];

	/* Validate the report, because other processes of the task's user could have tampered with the child. */
	if (status == 0 && pread(transfer->report_fd, all, sizeof *all, 0) == sizeof *all &&
	    all->tail_len <= sizeof all->tail && report->status <= TARBALL_FAILED &&
	    report->bytes <= 2 * TARBALL_RETURNED_MAX) {
		report->message[sizeof report->message - 1] = '\0';
		return;
	}
	/* A crash counts as an invalid archive, because it would recur on every worker. */
	const bool crashed = WIFSIGNALED(status) && WTERMSIG(status) != SIGKILL;
	*all = (struct transfer_report){ .archive.status = crashed ? TARBALL_INVALID : TARBALL_FAILED };
	if (transfer->error->error)
		snprintf(report->message, sizeof report->message, "%.500s", spawn_error_text(transfer->error, "", why));
	else
		snprintf(report->message, sizeof report->message, "the helper process ended with wait status %d",
		    status);
}

void
transfer_reaped(pid_t pid, int status)
{
	struct transfer *transfer = find_transfer(pid);
	struct transfer_report report;

	if (!transfer)
		return;
	LL_DELETE(transfers, transfer);
	read_report(transfer, status, &report);
	spawn_release(transfer->error);
	close(transfer->report_fd);
	if (transfer->on_done)
		transfer->on_done(transfer->context, &report);
	free(transfer);
}
