/* SPDX-License-Identifier: Apache-2.0 */
/*
 * inventory.h: how many files with records the history of a queue has for each day. The inventory in the queue's znode
 * storekeys is a lower bound, so a backend that has fewer files has lost some. The functions are thread-safe.
 */
#pragma once

#include "lib/api/daemon.h"

/* An inventory covers only these days around the present, because a worker can give a result any date. */
#define INVENTORY_PAST_DAYS 3662 /* the longest --keep-history */
#define INVENTORY_DAYS (INVENTORY_PAST_DAYS + 7)

struct inventory {
	int64_t since_ms;  /* "history_since" of the record when the files were counted */
	int32_t first_day; /* that of files[0], as in struct history_line */
	uint32_t files[INVENTORY_DAYS];
};

/* Reads the inventory in a record of storekeys. The days whose files may have been deleted on purpose have 0. */
void inventory_read(const json_t *record, struct inventory *inventory);
/* Replaces the inventory in a record, from which it must have been read. */
void inventory_write(json_t *record, const struct inventory *inventory);
/* Raises each number in a record to that in inventory, which may stem from an earlier version of the record. */
void inventory_raise(json_t *record, const struct inventory *inventory);
/* Counts a file. Does nothing for labels, or for a day that the inventory does not cover. */
void inventory_add_file(struct inventory *inventory, int32_t day);
/* Returns the number for a day, or 0 if the inventory does not cover it. */
uint32_t inventory_count(const struct inventory *inventory, int32_t day);
