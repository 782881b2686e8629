/* SPDX-License-Identifier: Apache-2.0 */
/*
 * trust.h: decides whether a client without an access key could have written a tree or a znode. Pure. See "Trust" in
 * zkq-znodes(7).
 *
 * The current ACL of a znode does not answer that question. The ids of the access keys are public, so a client that
 * may change an ACL can first write the znode and then give it exactly the ACL that zkq would. Two facts cannot be
 * forged: an ACL version of 0, which shows that the creator chose the ACL, and a seal. A seal is an ACL entry that
 * admits no client; its id is an HMAC, keyed with an access key, of the znode's creation zxid and time.
 *
 * In all functions, auth contains the access keys of this process, one "digest:NAME:SECRET" per line, and reply is a
 * successful reply to REQ_ACL.
 */
#pragma once

#include "zk/acl.h"

#define TRUST_MAC_SIZE 65 /* an HMAC-SHA-256 in hexadecimal, with its NUL */

enum tree_trust {
	TREE_UNCHECKED, /* the root has not been read, is missing, or this process has no access key */
	TREE_CLOSED,    /* sealed with one of our access keys, and no other client may change the root */
	TREE_OPEN,      /* every client may change the root, or "zkq admin secure" has not finished */
	TREE_FOREIGN,   /* looks closed, but another client may have created it or may change it */
	TREE_LOCKED,    /* none of our access keys belongs to it */
	TREE_NEEDS_SASL /* the ensemble rejects this client before any request */
};

enum znode_trust {
	ZNODE_PROTECTED,  /* only holders of an access key can have changed it, or can change it */
	ZNODE_AS_CREATED, /* others may change this record, but it still has the data of its creator */
	ZNODE_UNTRUSTED,
};

/* An ACL together with the storage for its seals. */
struct sealed_acl {
	struct raw_acl entries[ACL_MAX];
	int count;
	char seals[KEYS_MAX][sizeof "zkq-seal:" + TRUST_MAC_SIZE];
};

/* Classifies an existing tree by its root. keys comes from the root's record. auth must not be empty. */
enum tree_trust trust_tree(const struct keys *keys, const char *auth, const struct raw_reply *reply);
/* Returns true if znodes in a tree with this trust level must be checked with trust_znode(). */
bool trust_checks_znodes(enum tree_trust trust);
/* Classifies a znode of that kind in a tree whose root names keys. */
enum znode_trust trust_znode(enum node_kind kind, const struct keys *keys, const char *auth,
    const struct raw_reply *reply);

/*
 * Whether the ACL of such a znode is checked each time it is read, and is sealed when it is replaced. These are the
 * kinds that users create with other ZooKeeper clients and that zkq itself modifies.
 */
bool trust_is_guarded(enum node_kind kind);
/* Whether such a znode is a record without children that users may create with other clients. */
bool trust_is_user_record(enum node_kind kind);
/* Whether the ACL lets a client change the znode or its children without an access key of the tree or of auth. */
bool trust_admits_others(const struct keys *keys, const char *auth, const struct raw_reply *reply);
/* Whether the ACL has a seal of one of the access keys in auth. If keys is not NULL, it must also name that key. */
bool trust_is_sealed(const struct keys *keys, const char *auth, const struct raw_reply *reply);
/* Appends a seal for each of the first KEYS_MAX access keys in auth. stat is that of the znode. */
void trust_seal(struct sealed_acl *acl, const char *auth, const struct znode_stat *stat);

/*
 * Derives the token for a worker's output from its secret. The token changes whenever the access keys of the tree or
 * the ACL of its root change, so that a revoked client does not know the current one.
 */
void trust_output_token(const char *secret, const struct keys *keys, char token[TRUST_MAC_SIZE]);
