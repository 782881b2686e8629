/* SPDX-License-Identifier: Apache-2.0 */
/*
 * keys.h: protects a new tree with access keys.
 */
#pragma once

#include "lib/handle/call.h"
#include "zk/acl.h"

/*
 * Sets the ACL of the existing root so that only the first KEYS_MAX access keys of the handle open it, and adds the
 * seal that proves that a key holder did so (zk/trust.h). The handle must have a key.
 */
int keys_seal_root(struct zkq_call *call);
/* Returns a phrase such as "may read the tasks of queue render", which may be allocated in arena. */
const char *keys_describe_rights(const struct access_key *key, struct arena *arena);
