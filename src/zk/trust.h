/* SPDX-License-Identifier: Apache-2.0 */
/*
 * trust.h: decides whether a client without an access key could have written a tree or a znode. Pure. See "Trust" in
 * PROTOCOL.md.
 *
 * The current ACL of a znode does not answer that question. The ids of the access keys are public, so a client that
 * may change an ACL can first write the znode and then give it exactly the ACL that zkq would. Two facts cannot be
 * forged: an ACL version of 0, which shows that the creator chose the ACL, and a seal. A seal is an ACL entry that
 * admits no client; its id is an HMAC, keyed with an access key, of the znode's creation zxid and time.
 *
 * Only admin keys can read these seals. A limited key instead has its seal of the root in the root's record.
 *
 * In all functions, auth contains the access keys of this process, one "digest:NAME:SECRET" per line, and reply is a
 * successful reply to REQ_ACL.
 */
#pragma once

#include "zk/acl.h"

#define TRUST_MAC_SIZE 65 /* an HMAC-SHA-256 in hexadecimal, with its NUL */
#define PERM_CHANGE (PERM_WRITE | PERM_CREATE | PERM_DELETE | PERM_ADMIN)

enum tree_trust {
	TREE_UNCHECKED, /* the root has not been read, is missing, or this process has no access key */
	TREE_CLOSED,  /* protected: the root has a seal of one of our access keys, and only key holders may change it */
	TREE_OPEN,    /* every client may change the root, or "zkq admin secure" has not finished */
	TREE_FOREIGN, /* looks protected, but a client without an access key may have created it or may change it */
	TREE_LOCKED,  /* the root lists access keys, but none of ours */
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
/* Returns true if the znodes of a tree with this classification must be checked with trust_znode(). */
bool trust_checks_znodes(enum tree_trust trust);
/*
 * Decides whether a znode can be trusted, from its ACL and stat in reply. keys are the access keys
 * that the tree's root lists.
 */
enum znode_trust trust_znode(const struct node *node, const struct keys *keys, const char *auth,
    const struct raw_reply *reply);
/* Determines from the ACL of an assignment znode the only queue that its worker may serve; "" = all queues. */
void trust_worker_queue(const struct raw_acl *acl, int count, char queue[QUEUE_NAME_MAX + 1]);
/*
 * Returns whether a child of an assignment znode is a claim that no leader has created. worker_queue is the result of
 * trust_worker_queue() for the parent.
 */
bool trust_is_forged_claim(const struct node *node, const char *worker_queue);

/*
 * Returns whether znodes of this kind are "guarded": their ACL is checked each time they are read, and gets a seal when
 * it is replaced. These are the kinds that users create with other ZooKeeper clients and that zkq itself modifies.
 */
bool trust_is_guarded(enum node_kind kind);
/* Returns whether znodes of this kind are records without children that users may create with other clients. */
bool trust_is_user_record(enum node_kind kind);
/*
 * Returns whether the ACL grants one of the permissions in perms to a client that should have no such access: one
 * without an admin key that is listed in keys or auth, and without a limited key for this znode.
 */
bool trust_admits_others(const struct node *node, int perms, const struct keys *keys, const char *auth,
    const struct raw_reply *reply);
/*
 * Returns whether the ACL has a seal made with one of the access keys in auth. If keys is not NULL, the seal counts
 * only if keys also lists that access key.
 */
bool trust_is_sealed(const struct keys *keys, const char *auth, const struct raw_reply *reply);
/* Appends to acl a seal for each of the first KEYS_MAX access keys in auth. stat is that of the znode to be sealed. */
void trust_seal(struct sealed_acl *acl, const char *auth, const struct znode_stat *stat);
/* Writes the seal of a limited key, which has len bytes, for the root with this stat. */
void trust_seal_key(const char *key, size_t len, const struct znode_stat *stat, char seal[TRUST_MAC_SIZE]);

/*
 * Derives a worker's output secret from its random seed. The secret changes whenever the access keys of the tree or the
 * ACL of its root change, so that a revoked client does not know the current tokens.
 */
void trust_output_secret(const char *seed, const struct keys *keys, char secret[TRUST_MAC_SIZE]);
/* Derives the bearer token, of TRUST_MAC_SIZE bytes, with which HTTP clients read the output of a queue's tasks. */
void trust_output_token(const char *secret, const char *queue, char *token);
