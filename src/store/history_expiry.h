/* SPDX-License-Identifier: Apache-2.0 */
/*
 * history_expiry.h: deletes the old files of a queue's history or spill. The functions block, and do not log.
 *
 * Deletion takes two steps, so that the cleanup can publish in between which records are about to be lost.
 */
#pragma once

#include "core/model/record.h"
#include "store/backend.h"
#include "store/references.h"

#define HISTORY_EXPIRY_DIRECTORY "expiry/" /* in a space; its objects record since when a setting has applied */

struct history_expiry {
	/* Set by the caller: */
	const char *space;
	/* KEEP_HISTORY_NONE for a deleted queue. With KEEP_HISTORY_UNSET, a positive time applies to spilled files. */
	struct keep_history setting;
	int64_t now_s;                 /* the current time, in seconds since 1970 */
	bool has_spill;                /* the space has marks of spilled files */
	struct name_set *needed_files; /* as in struct references; may be NULL */

	/* From history_expiry_plan(): */
	bool is_due;      /* there are files to delete */
	int64_t until_ms; /* their tasks have ended up to this time; 0 = they have only labels */
};

/*
 * Finds the files that have expired. There are none until the cleanups have found the same setting for a day. Also
 * removes the marks of spilled files that are obsolete.
 */
enum backend_status history_expiry_plan(struct history_expiry *expiry);
/* Deletes these files. */
enum backend_status history_expiry_delete(const struct history_expiry *expiry);
