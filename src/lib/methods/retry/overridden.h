/* SPDX-License-Identifier: Apache-2.0 */
/*
 * overridden.h: lets a variable have its own value again when a later file of variables no longer overrides it.
 *
 * A stored task has only the value that has won. The lineage therefore keeps in "overridden" what lies beneath each
 * variable of the corrections' "override_env": a string, null for none, or false if the stages of a job differ in it.
 */
#pragma once

#include "lib/handle/call.h"

/*
 * Call this before layer is applied to definition, which is a task or a job with stages. lineage must have the new
 * corrections. earlier is the "override_env" that the definition already includes, or NULL. Restores the variables
 * that are no longer overridden, and records those that now are. Values in definition are replaced, not modified.
 * Returns ZKQ_OK, or ZKQ_EINVAL with a message if a value to restore is not known.
 */
int overridden_update(struct zkq_call *call, json_t *lineage, json_t *earlier, const json_t *layer, json_t *definition);
