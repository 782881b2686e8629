/* SPDX-License-Identifier: Apache-2.0 */
/*
 * layout.h: arranges replies of libzkq for the pages of the console, in less than 100 kB however large the cluster is.
 * lib/api/console.json describes the members that this adds.
 */
#pragma once

#include "base/members.h"

/* Returns whether the reply to this request has a layout. If so, removes the members that libzkq does not know. */
bool layout_prepare(const char *method, json_t *request);
/*
 * Returns a new reference to the reply as the console needs it. request is as it was before layout_prepare(). reply
 * must be a success that includes its items, and is not changed.
 */
json_t *layout_apply(const char *method, const json_t *request, json_t *reply);
