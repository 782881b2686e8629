/* SPDX-License-Identifier: Apache-2.0 */
/*
 * keys.h: closes a new tree.
 */
#pragma once

#include "lib/handle/call.h"

/* Restricts the existing root to the first KEYS_MAX access keys of the handle, which must have one, and seals it. */
int keys_seal_root(struct zkq_call *call);
