/* SPDX-License-Identifier: Apache-2.0 */
/*
 * transfer_client.h: the runner's side of transfers (transfer.h). It starts their helper processes, and distrusts
 * their replies.
 *
 * A helper performs one transfer at a time, all for the same queue, user and limits, and is ended when it has been idle
 * for two seconds. The functions and the callback run in the runner's loop.
 */
#pragma once

#include "workerd/common/transfer_protocol.h"

struct confinement;
struct event_base;
struct transfer;

/*
 * Receives the result of a transfer, which must not be used afterwards. MANIFEST_OK together with a message means that
 * a pattern matched no file or that files were left out, and that the other files were returned.
 */
typedef void transfer_callback(void *context, const struct transfer_report *report);

/* All members but the callback are used only during transfer_start(). Lists are NULL-terminated, and may be NULL. */
struct transfer_conf {
	enum transfer_kind kind;
	const char *queue;
	const struct confinement *confinement; /* the task's; its cgroup is not used */
	const char *directory;
	int fds[TRANSFER_FDS];       /* <= 0 = none; the caller keeps ownership */
	const char *const *share;    /* the field of the task */
	const char *const *patterns; /* glob patterns of the files that the task returns from directory */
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
	const char *output_files[2];   /* each may be NULL */
	bool runs_calls;               /* with finds_left: search only LEFT_BY_CALLS */
	bool finds_left;               /* search scratch_directory for left files, with the next two; see left.h */
	const char *script;
	const char *const *excluded;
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
