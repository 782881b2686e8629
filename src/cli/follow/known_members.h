/* SPDX-License-Identifier: Apache-2.0 */
/*
 * known_members.h: what the client knows of the members of the job that it follows, from their definitions.
 */
#pragma once

#include <uthash.h>

#include "base/members.h"

struct known_member {
	UT_hash_handle hh; /* hh.next is the member that was added after it */
	long long number;
	char *tag;               /* begins the lines of its output */
	char *label;             /* of its stage, or NULL */
	char *needs, *needs_any; /* lists such as "1-3,7" of lower numbers, or NULL */
	json_t *expected;        /* owned; from returned_expect(), or NULL if none of its files are written */
	json_t *passed_on; /* owned; the options for unapplied_record_stage(), if only later stages get its files */
	bool is_bound;     /* its stored definition names a worker, so its output always has a tag */
	bool is_queued;    /* it has its place in the order of the output */
	bool has_result;   /* from an earlier try */
};

/*
 * Adds an item of job.expand or job.submit, and sets the number and the strings. A member that is added again keeps its
 * place and its other fields. Members are valid until known_members_clear().
 */
struct known_member *known_members_add(const json_t *item);
/* These return NULL if there is none. */
struct known_member *known_members_find(long long number);
struct known_member *known_members_first(void);
void known_members_clear(void);
