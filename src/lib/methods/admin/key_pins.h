/* SPDX-License-Identifier: Apache-2.0 */
/*
 * key_pins.h: keeps the ACL pins (zk/pin_set.h) in step with a change of the access keys.
 */
#pragma once

#include "lib/methods/admin/acl_sweep.h"
#include "zk/pin_update.h"

/*
 * Updates the pins for sweep->keys, on the thread of the call. Returns ZKQ_OK or an error of call_drain(). A refusal by
 * ZooKeeper must not keep an operator from revoking a key, so it is no error. With PINS_EXACT, it emits a warning.
 */
int key_pins_update(struct sweep *sweep, enum pin_mode mode);
