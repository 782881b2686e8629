/* SPDX-License-Identifier: Apache-2.0 */
/*
 * describe.h: converts tasks and schedules to the mappings of zkq-yaml(5); the inverse of convert.h. Sent files have
 * no path yet, so the FILE_MEMBERS of a task or job become the object "files" in its mapping.
 */
#pragma once

#include "base/members.h"

/* The members of a task that carry its files. */
#define FILE_MEMBERS "files_base64 files_digest inputs"

/* Adds the fields of a task to mapping. */
void describe_task(const json_t *task, json_t *mapping);
