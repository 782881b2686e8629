/* SPDX-License-Identifier: Apache-2.0 */
/* roster.h: remembers workers after they have stopped, so that commands can name those that are down. */
#pragma once

#include "core/leader/rule.h"

struct roster_name;

struct roster_rule {
	/* names of the workers whose roster entry must be checked; if busy, the first is in progress */
	struct roster_name *due;
	bool busy;
	char *record; /* the data of R/workers/<name> for that first worker; NULL = it is not registered */
	size_t record_len;
	struct read *list;
	int64_t list_ms;       /* when the roster is next searched for expired entries */
	int64_t not_before_ms; /* after a failure, no check starts before this time */
};

struct roster_worker {
	uint32_t r; /* the worker's registration number when its roster entry was last checked; 0 = never */
};

void roster_run(struct dispatcher *d);
/* Frees the state of the rule, except for its reads. */
void roster_stop(struct dispatcher *d);
