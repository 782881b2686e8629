/* SPDX-License-Identifier: Apache-2.0 */
/*
 * evicted.h: finds out which open failures have left ZooKeeper before their time; see core/model/eviction.h.
 *
 * The functions read only ZooKeeper. They block, need an empty plan, and return ZKQ_OK or an error of call_read(). They
 * find nothing in a queue that is missing or may not be read.
 */
#pragma once

#include "core/model/eviction.h"
#include "lib/reader/filter.h"
#include "lib/reader/list.h"

int evicted_read(struct zkq_call *call, const char *queue, struct evictions *evictions);

/*
 * For a selector without ids: if it may match results that have been removed early, sets *gap to a new object with a
 * "queue" that has lost some, and the time "complete_since", from which no selected queue has. Otherwise sets it to
 * NULL. With wants_closed, failures that were retried or dismissed count too. Call it after the search of the results.
 */
int evicted_find_gap(struct zkq_call *call, const struct filter *filter, bool wants_closed, json_t **gap);

/*
 * Applies R3 of PROTOCOL.md to the open failures in tables from run_table_copy(): ends those that were dismissed or
 * have expired, and sets rec_run.evicted.
 */
int evicted_update_tables(struct zkq_call *call, struct rec_cursor *const *tables, int count);

/*
 * If item is the error NotFound for the id of a schedule's run that is evicted and still an open failure, sets *run to
 * a task object for it, and otherwise to NULL. The object has "evicted", and only what the table of runs knows. It
 * belongs to cache, an object that is empty before the first call.
 */
int evicted_find_run(struct zkq_call *call, json_t *cache, const json_t *item, json_t **run);
/* Like a brief select_objects(), but also passes on the objects of such runs that the request selects. */
int evicted_select(struct zkq_call *call, const struct filter *filter, listed_fn *each, void *context);
