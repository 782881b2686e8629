/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry_request.h: completes the request of "zkq retry".
 */
#pragma once

#include "base/members.h"

/*
 * Adds the corrections to a request of task.retry that has its selector, and fills in the state (retry_state.h). Calls
 * methods, and may ask the user. Ends the command if the retry is refused, and otherwise returns 0.
 */
int retry_complete_request(json_t *request);
