/* SPDX-License-Identifier: Apache-2.0 */
/*
 * receive.h: in the stager, adds the files that other tasks have returned to the input of an attempt.
 */
#pragma once

#include "workerd/unprivileged/stager/feed.h"

/*
 * Sends an OBJECT_RECEIVED for each source that contributes an entry (files/manifest_merge.h); no two have the same
 * path. request has the members "receive", which is task_spec.receive, "excluded", which is
 * task_spec.excluded, and "script", the path of the task's own script, if any. Returns as the functions of feed.h do.
 */
int receive_feed(struct feed *feed, const json_t *request);
