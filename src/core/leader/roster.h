/* SPDX-License-Identifier: Apache-2.0 */
/* roster.h: remembers workers after they have stopped, so that commands can name those that are down. */
#pragma once

#include "core/leader/rule.h"

struct roster_name;

struct roster_rule {
	struct roster_name *due; /* list of the names to check; the first one is being checked if busy */
	bool busy;
	char *record; /* the record of the worker being checked; NULL = it is not registered */
	size_t record_len;
	struct read *list;
	int64_t list_ms;       /* when the roster is next searched for expired entries */
	int64_t not_before_ms; /* after a failure, no check starts before this time */
};

struct roster_worker {
	uint32_t r; /* the registration for which the entry was last checked; 0 = none */
};

void roster_run(struct dispatcher *d);
/* Frees the state of the rule, except for its reads. */
void roster_stop(struct dispatcher *d);
