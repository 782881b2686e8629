/* SPDX-License-Identifier: Apache-2.0 */
/*
 * kept_back.h: refuses a pipeline in which a later stage would write back what "write_back": false is to keep back.
 */
#pragma once

#include "lib/handle/call.h"

/*
 * Checks a job whose stages have all their sources (updates.h). A stage may return such a file by its name, but not
 * through a wider pattern. Returns ZKQ_OK, or ZKQ_EINVAL with a message.
 */
int kept_back_check(struct zkq_call *call, const json_t *job);
