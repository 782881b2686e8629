/* SPDX-License-Identifier: Apache-2.0 */
/*
 * connect.h: waits for the first ZooKeeper session of a handle.
 */
#pragma once

#include "lib/handle/call.h"

/* Blocks until the handle has had a session. After ZKQ_EUNREACHABLE, the call's error says why there is none. */
int call_connect(struct zkq_call *call);
