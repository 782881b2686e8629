/* SPDX-License-Identifier: Apache-2.0 */
/*
 * transfer_protocol.h: what the helper of a transfer (transfer.h) exchanges with the runner and with the stager.
 *
 * The runner passes each request as a file in memory, to which the helper appends its reply. The helper then writes to
 * an eventfd. A task can take over a helper, so the runner only watches that for edges, and receives nothing from the
 * socket: reading from either could block it.
 */
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <sys/types.h>
#include <unistd.h>

#include "codec/input.h"
#include "core/model/left_files.h"
#include "core/model/limits.h"
#include "files/manifest.h"

#define TRANSFER_STALL_S 300 /* unpacking may pause this long, for example while a slow disk catches up */

/* In the helper: */
#define TRANSFER_SOCKET_FD STDIN_FILENO
#define TRANSFER_DONE_FD 3
#define EXIT_OUT_OF_MEMORY 2

/* ---- with the stager ---- */

enum object_kind {
	OBJECT_ARCHIVE = INPUT_ARCHIVE,
	OBJECT_STDIN = INPUT_STDIN,
	OBJECT_FILE = INPUT_FILE,
	OBJECT_OFFER, /* only the manifest of a tree, to which the transfer answers; see kept.h */
	/* These come last: */
	OBJECT_QUERY,    /* only the manifest of a tree; the transfer answers which entries belong to the sent files */
	OBJECT_RECEIVED, /* a tree that another task has returned */
};

/* In the stream from the stager (feed.h): the header of size bytes. For a tree, its contents follow those. */
struct transfer_object {
	enum object_kind kind;
	uint64_t size;
	char name[NAME_MAX + 1];
};

/* The answer of a transfer for each entry of an OBJECT_OFFER or OBJECT_QUERY. One more byte ends the answers. */
enum kept_answer {
	KEPT_PROVIDED = 'n', /* or, for a query, not wanted */
	KEPT_WANTED = 'y',
	KEPT_MISSING = 'k', /* it is wanted and will be kept, so other transfers should wait for it */
	KEPT_ADDED = 'a',   /* only for a query: it is not sent, but within a sent directory */
};

/* ---- with the runner ---- */

/* The files that a task has left (left.h). */
struct left_report {
	uint32_t count;
	char names[LEFT_NAMES_MAX][LEFT_NAME_SIZE]; /* the first in alphabetical order; not masked; "" = no more */
	uint64_t bytes, inodes;                     /* with count: what the directory takes on the disk */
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
	uint8_t is_single_file;  /* not 0 if exactly one file has been unpacked, apart from its directories */
	struct left_report left;
	uint8_t has_kept;   /* not 0 if files have been added to those of kept.h */
	bool out_of_memory; /* the helper has exceeded the task's memory limit */
};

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

/* The beginning of a request. The archive follows, and then the strings of enum request_string, each with a NUL. */
struct transfer_request {
	enum transfer_kind kind;
	bool has_fd[TRANSFER_FDS], is_reused, finds_left, runs_calls;
	mode_t umask;
	uint64_t memory_bytes; /* the limit of the helper, which is that of the task; 0 = none */
	size_t archive_len, pattern_count, send_each_count, share_count, excluded_count;
};

enum request_string {
	STRING_DIRECTORY,
	STRING_SCRATCH,
	STRING_KEPT,
	STRING_ID,
	STRING_STDOUT,
	STRING_STDERR,
	STRING_SCRIPT,
	STRING_LIST, /* the patterns; send_each, share and excluded follow, and each list ends with "" */
};

struct transfer_reply {
	uint64_t progress; /* changes while packing advances */
	enum {
		REPLY_NONE,
		REPLY_PACKED, /* the report stays valid even if the helper dies while it restores the directory */
		REPLY_FINAL
	} state;
	struct transfer_report report;
};
