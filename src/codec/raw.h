/* SPDX-License-Identifier: Apache-2.0 */
/*
 * raw.h: ZooKeeper requests and replies at the level of paths and bytes. codec/wire.c builds them from the core's typed
 * requests. zk/ sends them to a server, and tests/sim/ensemble.c answers them in memory.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/model/node.h"
#include "core/model/plan.h"

struct raw_op {
	enum op_kind kind;
	const char *path;
	const char *data; /* CREATE, SET; may be NULL when len is 0 */
	size_t len;
	int32_t version;
	int flags;          /* CREATE_EPHEMERAL, CREATE_SEQUENCE */
	enum node_kind acl; /* CREATE: the kind of znode, from which acl_for() chooses the ACL */
	/* CREATE of an order: the queue of its claim, which the path does not show */
	char queue[QUEUE_NAME_MAX + 1];
};

/* An ACL entry: the permissions granted to the identity scheme:id. */
struct raw_acl {
	int perms; /* PERM_* */
	const char *scheme, *id;
};

#define PERM_READ 1
#define PERM_WRITE 2
#define PERM_CREATE 4
#define PERM_DELETE 8
#define PERM_ADMIN 16

struct raw_request {
	enum zk_request_kind kind;
	const char *path; /* all kinds except MULTI */
	bool watch;
	const struct raw_acl *acl; /* SET_ACL */
	int acl_count;
	struct raw_op *ops; /* MULTI */
	int op_count;
};

/* Returns how much of OPERATIONS_IN_FLIGHT_MAX a request takes. */
static inline int
raw_count_operations(const struct raw_request *raw)
{
	return raw->kind == REQ_MULTI ? raw->op_count : 1;
}

struct raw_result {
	enum rc rc;
	const char *created; /* CREATE with RC_OK: the full path of the new znode */
};

struct raw_reply {
	enum rc rc;
	struct znode_stat stat;
	const char *data; /* GET */
	size_t len;
	const char *const *children; /* LIST: the names of the children */
	int child_count;
	const struct raw_acl *acl; /* ACL */
	int acl_count;
	const struct raw_result *results; /* MULTI; NULL when the outcome is unknown or nothing was sent */
	int result_count;
	int failed_op; /* MULTI: index of the operation that failed, or -1 */
};
