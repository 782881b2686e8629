/* SPDX-License-Identifier: Apache-2.0 */
/*
 * resolve.h: turns what users give as task ids into complete ids.
 */
#pragma once

#include "lib/handle/requests.h"

/*
 * Appends the tasks that the strings of given name to the array ids, in the same order. A unique prefix of an id or of
 * its token is completed, and the id of a batch is replaced by those of its tasks. Other strings are copied unchanged.
 * Returns ZKQ_EAMBIGUOUS if several ids have a prefix.
 */
int resolve_ids(struct zkq_call *call, const json_t *given, json_t *ids);
