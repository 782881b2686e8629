/* SPDX-License-Identifier: Apache-2.0 */
/*
 * parse.h: keeps JSON values, which are far larger than their text, within the memory limit of a call.
 */
#pragma once

#include "lib/handle/call.h"

/*
 * Like parse_json_bytes(), for text that can be larger than a znode. It first adds the memory of the value to
 * call->json_bytes, and may block as call_check_memory() does. At the limit, it sets call->failure and returns NULL.
 */
json_t *call_parse_json(struct zkq_call *call, const char *text, size_t len, size_t flags);

/*
 * A method describes hundreds of tasks at once, and a definition can take megabytes. This adds the memory of the
 * definition in the object of a task, which may be NULL, to *batch_bytes. If the batch is too large, it sets
 * call->failure, after which the method must describe no more tasks. It does not block.
 */
void call_count_definition(struct zkq_call *call, const json_t *task, uint64_t *batch_bytes);
