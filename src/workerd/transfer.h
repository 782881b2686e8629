/* SPDX-License-Identifier: Apache-2.0 */
/*
 * transfer.h: a transfer unpacks the files sent with a task, packs the files that it returns and reads the end of its
 * output files, or empties its scratch directory.
 *
 * It runs in a helper process, which has the task's user and limits, a cgroup of its own, and no access key, token or
 * secret. So the runner never parses an archive or reads a path that a task controls, and a hung file system blocks
 * only that helper. A helper performs one transfer at a time, all for the same queue, user and limits, and is ended
 * when it has been idle for two seconds. The functions and the callback run in the runner's loop.
 */
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <sys/types.h>

#include "codec/input.h"
#include "core/model/limits.h"
#include "files/manifest.h"

#define HELPER_TRANSFER "--transfer"
#define TRANSFER_STALL_S 300 /* unpacking may pause this long, for example while a slow disk catches up */

struct confinement;
struct event_base;
struct transfer;

enum object_kind {
	OBJECT_ARCHIVE = INPUT_ARCHIVE,
	OBJECT_STDIN = INPUT_STDIN,
	OBJECT_FILE = INPUT_FILE,
	OBJECT_OFFER,    /* only the manifest of a tree, to which the transfer answers; see kept.h */
	OBJECT_RECEIVED, /* a tree that another task has returned; these come last */
};

/* In the stream from the stager (feed.h): the header of size bytes. For a tree, its contents follow those. */
struct transfer_object {
	enum object_kind kind;
	uint64_t size;
	char name[NAME_MAX + 1];
};

struct transfer_report {
	struct manifest_report files;
	uint64_t bytes;               /* files_bytes of the result */
	char sha256[SHA256_HEX_SIZE]; /* with bytes: files_sha256 */
	uint8_t in_store;             /* not 0 if the store has taken all returned files */
	char warning[256];            /* about the returned files, or "" */
	char damaged[256];            /* a shared file that has changed while the task ran, or "" */
	char tail[TAIL_OTHER_BYTES];  /* the end of the concatenated output files, not masked */
	size_t tail_len;
	uint64_t unpacked_bytes; /* the size of the files in a new directory */
	uint8_t reusable;        /* not 0 if the record has been written, or if the directory has been restored to it */
	uint8_t has_kept;        /* not 0 if files have been added to those of kept.h */
	bool out_of_memory;      /* the helper has exceeded the task's memory limit */
};

/*
 * Receives the result of a transfer, which must not be used afterwards. MANIFEST_OK together with a message means that
 * a pattern matched no file or that files were left out, and that the other files were returned.
 */
typedef void transfer_callback(void *context, const struct transfer_report *report);

enum transfer_kind {
	TRANSFER_UNPACK,  /* unpack the archive and the stream into the directory */
	TRANSFER_COLLECT, /* pack the files that match patterns, and read the end of output_files */
	TRANSFER_REMOVE,  /* remove the contents of the directory; the report has no meaning */
};

/* The descriptors of a transfer. */
enum transfer_fd {
	TRANSFER_FEED,   /* the socket to the stager */
	TRANSFER_FILE,   /* the file for OBJECT_STDIN, or the file of pieces (pack.h) */
	TRANSFER_GIVEN,  /* the list of the unpacked files (changes.h) */
	TRANSFER_RECORD, /* the record for reuse.h, which unpacking writes, and from which collecting restores */
	TRANSFER_FDS
};

/* All members but the callback are used only during transfer_start(). Lists are NULL-terminated, and may be NULL. */
struct transfer_conf {
	enum transfer_kind kind;
	const char *queue;
	const struct confinement *confinement; /* the task's; its cgroup is not used */
	const char *directory;
	int fds[TRANSFER_FDS];    /* <= 0 = none; the caller keeps ownership */
	const char *const *share; /* the field of the task */
	transfer_callback *on_done;
	void *context;

	/* For TRANSFER_UNPACK: */
	const char *archive;
	size_t archive_len;
	const char *const *send_each; /* selects the files of the member in the archive */
	bool is_reused;               /* the directory has the recorded files, so only the member's own are added */
	const char *kept_directory;   /* see kept.h; may be NULL */
	mode_t umask;

	/* For TRANSFER_COLLECT: */
	const char *id;                /* of the task */
	const char *scratch_directory; /* the one to restore */
	const char *const *patterns;   /* glob patterns of the files to pack */
	const char *output_files[2];   /* each may be NULL */
};

/*
 * Passes a transfer to an idle or new helper. on_done is called later from the loop: when the transfer or its helper
 * has ended, after a timeout, or if no helper can be started. Never returns NULL.
 */
struct transfer *transfer_start(struct event_base *base, const struct transfer_conf *conf);
/* Moves the timeout to TRANSFER_STALL_S from now. */
void transfer_extend(struct transfer *transfer);
/* Kills the helper; on_done is not called. transfer may be NULL, and must not be used again. */
void transfer_abort(struct transfer *transfer);
/* Ends the idle helpers. Returns whether a helper is left that has not been aborted. */
bool transfer_end_idle(void);
/* Returns whether pid is a helper. */
bool transfer_has_child(pid_t pid);
/* Call this when a child of the runner has been reaped. It ignores other children. */
void transfer_reaped(pid_t pid, int status);

/* The main function of a helper. */
_Noreturn void transfer_run(void);
