/* SPDX-License-Identifier: Apache-2.0 */
/*
 * connect.h: waits for the first ZooKeeper session of a handle, and decides which trees the session accepts.
 */
#pragma once

#include "base/key_files.h"
#include "lib/handle/call.h"

/*
 * Blocks until the handle has had a session, and no other call has suspended the trust check with
 * call_accept_any_tree(). After ZKQ_EUNREACHABLE, the call's error gives the reason. A handle with a URL needs no
 * session.
 */
int call_connect(struct zkq_call *call);
/*
 * Describes the connection for a message: "connecting to zk1:2181: connection refused". Allocated in the call's arena.
 */
const char *call_connection_state(struct zkq_call *call);

/*
 * Suspends the trust check (zk/trust.h), so that the call can work on a tree that the handle would refuse, in order to
 * create, secure or examine it. The call must not trust the tree, or write secrets to it, before it has restricted the
 * tree to its access keys.
 *
 * The check of the tree belongs to the session, so no other call may run while it is suspended. Returns ZKQ_EBUSY, and
 * changes nothing but the error message, if another call is running. Calls that start later wait in call_connect().
 */
int call_accept_any_tree(struct zkq_call *call);
/* Undoes call_accept_any_tree(), if that had an effect. The end of the call does so too. */
void call_restore_tree_check(struct zkq_call *call);
/*
 * Returns false if the handle has only limited access keys, and none to read this queue. Lists omit such queues. Like
 * call_is_limited(), this is valid once the call has received a reply.
 */
bool call_sees_queue(const struct zkq_call *call, const char *queue);
/* Returns whether the handle has access keys of the tree, but no admin key. */
bool call_is_limited(const struct zkq_call *call);
/* Returns ZKQ_ENOAUTH with a hint, for a list that would be empty only because call_sees_queue() hides every queue. */
int call_fail_no_visible_queue(struct zkq_call *call);

typedef struct four_letter *probe_fn(const char *hosts, int timeout_ms);
/* Runs four_letter_query() or four_letter_probe() without blocking other calls. The caller frees the result. */
struct four_letter *call_probe(struct zkq_call *call, probe_fn *function, const char *hosts, int timeout_ms);
/* Returns the key files of the handle's user as they are now. Release them with key_files_free(). */
struct key_files call_find_key_files(const struct zkq_call *call);
/* Returns the result of acl_probe_servers() for the tree of the handle, in the arena of the call. Blocks. */
const char *call_find_server_without_acls(struct zkq_call *call);
