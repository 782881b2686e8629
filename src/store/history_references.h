/* SPDX-License-Identifier: Apache-2.0 */
/*
 * history_references.h: finds the output and the returned files that the records of a queue's history keep, and the
 * old records that are still needed. See "The file store" in PROTOCOL.md. The function blocks, and does not log.
 */
#pragma once

#include "store/backend.h"
#include "store/references.h"

/*
 * Adds to the sets inputs, released, ended and needed_files. references must come from a complete scan that has ended
 * before this call, so that a result which has left ZooKeeper during that scan is found here.
 *
 * The records of given tasks are also looked for if they have expired, up to given_age_s seconds before the scan.
 *
 * Unless it returns BACKEND_OK, nothing may be deleted, and backend_error() has a message that says so. It also fails
 * if a retry in the history still needs the files of a given task.
 */
enum backend_status history_references_add(const char *space, struct references *references, int64_t given_age_s);
