/* SPDX-License-Identifier: Apache-2.0 */
/*
 * single.h: sends one raw request at a time.
 */
#pragma once

#include "lib/handle/requests.h"

/* The default timeout of methods that work on the whole tree. A single listing can have hundreds of megabytes. */
#define TREE_TIMEOUT_MS 60000

/*
 * Sends the request, and blocks until the call has no outstanding request. *reply, except for its results, is a copy in
 * the arena of the call. repeated may be NULL; see raw_reply_fn. Returns an error of call_drain(), or the reason why
 * the handle refuses the tree; the reply is then unusable. A refusal by ZooKeeper is not an error, but is in reply->rc.
 */
int send_single(struct zkq_call *call, const struct raw_request *request, struct raw_reply *reply, bool *repeated);
/* Returns a copy of the ACL of a reply. */
const struct raw_acl *copy_acl(struct arena *arena, const struct raw_reply *reply);
