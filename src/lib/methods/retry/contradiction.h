/* SPDX-License-Identifier: Apache-2.0 */
/*
 * contradiction.h: refuses a retry whose result would depend on the order in which its corrections are merged.
 *
 * "retries": 0 drops the fields that need retries, such as "retry_delay". If a later correction allows retries again, a
 * stored definition stays without those fields, whereas one that is read again would get them back.
 */
#pragma once

#include "lib/handle/call.h"

/* Returns whether an option of the submission or a correction in a lineage sets "retries" to 0. */
bool contradiction_forbids_retries(const json_t *lineage);
/* Records in a lineage with the new corrections that they allow retries again, if was_forbidden is set. */
void contradiction_note(json_t *lineage, bool was_forbidden);
/*
 * Checks a task or job that has been read again and corrected, and removes the note from its lineage. Returns ZKQ_OK,
 * or ZKQ_EINVAL with a message if a dropped field has come back, and no correction names it.
 */
int contradiction_check(struct zkq_call *call, const json_t *retry);
