/* SPDX-License-Identifier: Apache-2.0 */
/*
 * candidate.h: tracks the election candidates. The dispatcher with the lowest candidate znode is the leader. An import
 * also creates a candidate, to lock dispatchers out.
 *
 * I6: every change reserved for the leader is made by the session that owns the lowest candidate, in a transaction that
 * starts with a check of that znode.
 */
#pragma once

#include "tests/audit/checker/step.h"

struct candidate {
	char *path;
	uint64_t number;
	int64_t owner;
	uint64_t fence; /* leader part of the fencing tokens that it issues; 0 = unknown */
	bool importing; /* belongs to an import, which locks dispatchers out and never leads */
	struct candidate *next;
};

/*
 * Handles a transaction that starts with a check of a candidate znode. Sets step->actor, and sets step->good if the
 * session is entitled to act as that candidate.
 */
void candidate_authenticate(struct step *step, const char *path, const struct node *node);
void candidate_remove(struct step *step, const char *path);
void candidate_changed(struct step *step, const struct change *change, const struct node *node);
void candidate_forget_all(struct audit *audit);
