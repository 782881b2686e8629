/* SPDX-License-Identifier: Apache-2.0 */
/*
 * notification.h: identifies the class of notifications, to which no slots or limits apply.
 */
#pragma once

#include <stdint.h>

/*
 * The hash of the class text in codec/json_hook.c. The leader and the workers both go by the hash in the name of a
 * task, because a submitter that creates a class can hide or change its record after the leader has read it.
 */
#define NOTIFICATION_CLASS_HASH UINT64_C(0x0ce2ecff923372ef)
