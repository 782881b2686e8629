/* SPDX-License-Identifier: Apache-2.0 */
/*
 * revoke.h: takes the assigned tasks (claims) away from lost workers, and deletes the workers' assignment znodes.
 */
#pragma once

#include "core/leader/rule.h"

struct revoke_worker {
	bool revoking, deleting; /* a transaction that revokes claims, or deletes the worker's znode, is pending */
	bool listing;            /* waiting for a new listing to show that the worker's znode is empty */
	uint32_t list_mark;      /* read.sent when that wait began; only a listing requested later counts */
	bool warned;             /* the log has reported that the znode cannot be deleted */
	int64_t retry_ms;        /* after a failure, nothing is sent before this time */
};

void revoke_run(struct dispatcher *d);
