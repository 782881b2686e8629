/* SPDX-License-Identifier: Apache-2.0 */
/* revoke.h: revokes the claims of lost workers, and deletes their znodes. */
#pragma once

#include "core/leader/rule.h"

struct revoke_worker {
	bool revoking, deleting; /* a transaction that revokes claims, or deletes the worker's znode, is pending */
	bool listing;            /* a listing must show that the znode is empty */
	uint32_t list_mark;      /* only a listing with a higher read.sent counts */
	bool warned;             /* the log has reported that the znode cannot be deleted */
	int64_t retry_ms;        /* after a failure, nothing is sent before this time */
};

void revoke_run(struct dispatcher *d);
