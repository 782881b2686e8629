/* SPDX-License-Identifier: Apache-2.0 */
/*
 * rule.h: decides what happens to a local path, by comparing what was sent, what is there now, and what a task has
 * returned. The functions are pure.
 */
#pragma once

#include "base/manifest.h"

enum decision {
	DECISION_KEEP,    /* the local file stays as it is */
	DECISION_PRESENT, /* the same, because it already is the returned one */
	DECISION_TOUCH,   /* the same, but it gets the returned time */
	DECISION_WRITE,
	DECISION_DELETE,
	/* The local file stays, although the result has another version, for one of these reasons: */
	DECISION_CONFLICT,  /* the user has changed it, too */
	DECISION_COLLISION, /* another member has changed it, too */
	DECISION_EXISTS,    /* it may not be replaced */
	DECISION_EXCLUDED,
	DECISION_SENT_TARGET, /* it is a symbolic link, and the task has changed the copy of its target */
	DECISION_HARD_LINK,   /* it has another name that was sent too, whose copy the task has not changed */
	DECISION_OBSTACLE,    /* it, or a directory of its path, has another type */
	DECISION_PROTECTED,
	DECISION_LINK_LEAVES,
	DECISION_LINK_UNREQUESTED,
	DECISION_THROUGH_LINK, /* a deletion below a symbolic link */
};

/* The versions of one path. An absent local or returned file has the type ENTRY_DELETED. */
struct versions {
	const struct manifest_entry *sent;    /* to this member; NULL = not sent */
	const struct manifest_entry *earlier; /* from a result that this one supersedes; NULL = none */
	const struct manifest_entry *returned, *local;
	bool is_untouched; /* since the submission, only this process has changed the local path */
	bool is_excluded;
	bool is_shared; /* the task has got the sent file without its write permissions */
	bool is_old;    /* the result is older than the submission, so the user may have corrected it since */
};

/* Returns whether the decision is DECISION_KEEP whatever the local file is, so that it need not be read. */
bool rule_is_unchanged(const struct versions *versions);
/* Decides for zkq run and --follow. */
enum decision rule_write_back(const struct versions *versions);
/* Decides for zkq get, which deletes nothing. */
enum decision rule_download(const struct manifest_entry *returned, const struct manifest_entry *local, bool force);
/* Returns the mode for a file or directory that replaces a local one of its type. mask is the umask. */
mode_t rule_replace_mode(const struct versions *versions, mode_t mask);
