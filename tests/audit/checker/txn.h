/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txn.h: decodes one transaction of ZooKeeper's log, in the format of ZooKeeper 3.5 to 3.9. The input is untrusted.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum change_kind {
	CHANGE_CREATE,
	CHANGE_DELETE,
	CHANGE_SET,
	CHANGE_ACL,
	CHANGE_CHECK,
	CHANGE_ERROR
};

struct change {
	enum change_kind kind;
	const char *path; /* "" for CHANGE_ERROR */
	const char *data; /* CREATE, SET; not NUL-terminated */
	int32_t len;      /* length of data; -1 = null, which only the digest distinguishes from empty */
	/* CREATE: the parent's child version; SET, ACL: the new version; CHECK: the existing version */
	int32_t version;
	uint64_t acl;   /* CREATE, ACL: a hash of the entries, in their order */
	bool ephemeral; /* CREATE: the znode is owned by the session */
	int64_t owner;  /* CREATE: the special owner value of a container or TTL znode */
	int32_t error;  /* ERROR: in a refused multi, the first nonzero value is the cause */
};

enum txn_kind {
	TXN_CHANGES, /* one change, or a multi of several */
	TXN_REFUSED, /* nothing was applied; changes holds the operations as far as they were logged */
	TXN_OPEN,    /* a session begins */
	TXN_CLOSE,   /* a session ends, and its ephemeral znodes are deleted */
};

struct txn {
	int64_t session;
	int32_t cxid;
	int64_t zxid;
	int64_t wall_ms; /* timestamp from the ZooKeeper leader's clock */
	enum txn_kind kind;
	int32_t timeout_ms;     /* OPEN: the session timeout */
	struct change *changes; /* for CLOSE, the deletions of the ephemeral znodes */
	int count, room;
	bool lists_ephemerals; /* CLOSE: changes lists the ephemeral znodes; older servers omit them */
	bool has_digest;
	uint64_t digest; /* the server's digest of the whole tree after this transaction */
};

#define TXN_CHANGES_MAX 100000 /* a request is smaller than 1 MB, and a change is larger than 10 bytes */

/*
 * Decodes the len bytes of body into txn, which then points into body. body is modified in place to NUL-terminate the
 * paths. Zero txn before the first call; it reuses its array of changes until txn_free(). If the data is malformed,
 * returns false and sets *why to a static message.
 */
bool txn_decode(void *body, size_t len, struct txn *txn, const char **why);
void txn_free(struct txn *txn);
