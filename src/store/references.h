/* SPDX-License-Identifier: Apache-2.0 */
/*
 * references.h: finds out which objects the znodes of a queue still refer to. The result may contain too much, but
 * never too little.
 */
#pragma once

#include "lib/handle/call.h"

/* A set of hashes of names. A zeroed struct is empty. One thread at a time may use it. */
struct name_set {
	uint64_t *hashes;
	int count, room;
	bool sorted;
};

void name_set_add(struct name_set *set, const char *name, size_t len);
/* Adds everything in data that looks like a SHA-256, however deeply it is nested or quoted. */
void name_set_add_digests(struct name_set *set, const char *data, size_t len);
bool name_set_has(struct name_set *set, const char *name, size_t len);
void name_set_free(struct name_set *set);

struct references {
	bool has_inputs;        /* set by the caller; if false, the data of tasks is not read */
	struct name_set inputs; /* the SHA-256 of piece lists */
	struct name_set ended;  /* the tokens of the results */
	int64_t keep_ms;        /* the queue's time for keeping results */
};

/*
 * Scans the queue that owns a space. Both sets must be empty, and stay so if the queue has been deleted. Returns ZKQ_OK
 * only if the scan was complete, and ZKQ_EINVAL for a problem that concerns only this queue.
 */
int references_scan(struct zkq_call *call, const char *space, struct references *references);
