/* SPDX-License-Identifier: Apache-2.0 */
/*
 * attempt_start.h: starts the thread, the transfers and the main process of an attempt. These functions do not change
 * the attempt's state. Those that return false have set its outcome. They run in the runner's loop.
 */
#pragma once

#include <stdbool.h>

#include "workerd/root/runner/attempt/attempt.h"
#include "workerd/root/runner/attempt/staging.h"
#include "workerd/root/runner/attempt/task_io.h"
#include "workerd/root/runner/attempt/transfer_client.h"

/* Sets attempt->confinement, directory and io. The context of on_event is the attempt. */
bool attempt_start_io(struct attempt *attempt, void (*on_event)(void *context, enum task_io_event event));
/* Sets attempt->staging. */
bool attempt_start_unpacking(struct attempt *attempt, staging_callback *on_event);
/* Registers the attempt with the watchdog, starts its main process, and sets attempt->main. */
bool attempt_start_process(struct attempt *attempt);
/* Once the outcome has been evaluated: returns whether the scratch directory may be restored for another task. */
bool attempt_start_may_pass_on(const struct attempt *attempt);
/* Call this before FINISHING. Unless its shared files were found unchanged, no spare with shared files is used. */
void attempt_start_check_shared(const struct attempt *attempt);
/*
 * Once the outcome has been evaluated: sets attempt->transfer to a transfer that packs the returned files, and then
 * restores the directory or, after a failure, reads the end of the output files. Leaves it NULL if none of this is
 * needed.
 */
void attempt_start_packing(struct attempt *attempt, transfer_callback *on_done);
