/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pins.h: the leader's upkeep of the ACL pins (zk/pin_set.h). It updates them when it takes over, and whenever the root
 * has changed. A failure is logged and retried later, and never affects dispatching. The functions run in the event
 * loop's thread.
 */
#pragma once

#include "daemon/driver.h"

struct pins;

/* The driver must be open. Free the result after driver_close(), and before the event loop. */
struct pins *pins_new(struct driver *driver);
void pins_free(struct pins *pins);
/* Starts, continues or abandons an update. Call this from driver_conf.on_keys, which follows every reply. */
void pins_drive(struct pins *pins, bool is_leader);
