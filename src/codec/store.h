/* SPDX-License-Identifier: Apache-2.0 */
/*
 * store.h: what zkq-store and its clients agree on in ZooKeeper. See "The file store" in PROTOCOL.md.
 */
#pragma once

#include "core/model/node.h"

/* The rights of a token within its queue, in the order of the znodes from NODE_STOREKEY_READ on. */
enum store_right {
	STORE_READ,   /* read keys: read input, output and returned files */
	STORE_INPUT,  /* the queue's key: the same, and write pieces of files */
	STORE_OUTPUT, /* worker keys: read input and returned files; write output and returned files */
	STORE_RIGHTS
};

#define STORE_TOKEN_KIND(right) ((enum node_kind)(NODE_STOREKEY_READ + (right)))

/* The bytes of a queue that sets no limit. It only stops a runaway; a full disk is refused by itself. */
#define STORED_DEFAULT_MAX (INT64_C(1) << 40)

/* A prune spares what was written or asked for this recently, which leaves a writer time for its transaction. */
#define PRUNE_SPARED_S 5
#define STORE_RECHECK_MS 2000 /* a writer asks again for the pieces that the store has confirmed longer ago */

#define STORE_ID_LEN 16       /* characters in the random id of a backend, or of a queue's incarnation */
#define STORE_DIGEST_SIZE 65  /* a token or a SHA-256 in hexadecimal, with its NUL */
#define STORE_ADDRESS_SIZE 80 /* "[IPV6%SCOPE]:PORT" */
#define STORE_SPACE_SIZE (QUEUE_NAME_MAX + 1 + STORE_ID_LEN + 1) /* "QUEUE.INCARNATION" */
