/* SPDX-License-Identifier: Apache-2.0 */
/*
 * trust.c: seals ACLs, and classifies trees and znodes by their ACLs.
 */
#include "config.h"

#include "zk/trust.h"

#include <assert.h>
#include <nettle/base16.h>
#include <nettle/hmac.h>
#include <stdio.h>
#include <string.h>

#include "core/util/digest.h"

#define SEAL_PREFIX "zkq-seal:"

static void
compute_mac(const char *secret, size_t len, const char *text, char mac[TRUST_MAC_SIZE])
{
	struct hmac_sha256_ctx context;
	uint8_t digest[SHA256_DIGEST_SIZE];

	hmac_sha256_set_key(&context, len, (const uint8_t *)secret);
	hmac_sha256_update(&context, strlen(text), (const uint8_t *)text);
	WRITE_DIGEST(hmac_sha256_digest, &context, sizeof digest, digest);
	base16_encode_update(mac, sizeof digest, digest);
	mac[TRUST_MAC_SIZE - 1] = '\0';
}

/* Returns the next access key and its length and advances *auth, or returns NULL at the end. */
static const char *
next_key(const char **auth, size_t *len)
{
	const char *key = *auth + strspn(*auth, "\r\n");

	*len = strcspn(key, "\r\n");
	*auth = key + *len;
	return *len ? key : NULL;
}

/* ---- seals ---- */

/* The creation time is included because zxids repeat in an ensemble that has lost its data. */
void
trust_seal_key(const char *key, size_t len, const struct znode_stat *stat, char seal[TRUST_MAC_SIZE])
{
	char text[64];

	snprintf(text, sizeof text, "seal %lld %lld", (long long)stat->czxid, (long long)stat->ctime_ms);
	compute_mac(key, len, text, seal);
}

static void
make_seal(const char *key, size_t len, const struct znode_stat *stat, char *seal)
{
	trust_seal_key(key, len, stat, stpcpy(seal, SEAL_PREFIX));
}

void
trust_seal(struct sealed_acl *acl, const char *auth, const struct znode_stat *stat)
{
	const char *key;
	size_t len;

	for (int i = 0; i < KEYS_MAX && (key = next_key(&auth, &len)); i++) {
		assert(acl->count < ACL_MAX);
		make_seal(key, len, stat, acl->seals[i]);
		acl->entries[acl->count++] = (struct raw_acl){ PERM_READ, "digest", acl->seals[i] };
	}
}

static const struct access_key *
find_id(const struct keys *keys, const char *id)
{
	for (int i = 0; i < keys->count; i++)
		if (strcmp(id, keys->list[i].id) == 0)
			return &keys->list[i];
	return NULL;
}

/* Returns true if the root's record lists this admin key. A root that lists no access keys accepts any. */
static bool
names_key(const struct keys *keys, const char *key, size_t len)
{
	char id[KEY_ID_MAX + 1];
	const struct access_key *found = acl_key_id(key, len, id) ? find_id(keys, id) : NULL;

	return found ? found->role == ROLE_ADMIN : keys->count == 0;
}

/* Returns whether the root's record has a valid seal of one of our limited keys. */
static bool
has_limited_seal(const struct keys *keys, const char *auth, const struct znode_stat *stat)
{
	char seal[TRUST_MAC_SIZE];

	for (int i = 0; i < keys->count; i++) {
		const char *key = keys->list[i].seal ? acl_find_key(auth, keys->list[i].id) : NULL;

		if (!key)
			continue;
		trust_seal_key(key, strcspn(key, "\r\n"), stat, seal);
		if (strcmp(seal, keys->list[i].seal) == 0)
			return true;
	}
	return false;
}

bool
trust_is_sealed(const struct keys *keys, const char *auth, const struct raw_reply *reply)
{
	char seal[sizeof SEAL_PREFIX + TRUST_MAC_SIZE];
	const char *key;
	size_t len;

	while ((key = next_key(&auth, &len))) {
		if (keys && !names_key(keys, key, len))
			continue;
		make_seal(key, len, &reply->stat, seal);
		for (int i = 0; i < reply->acl_count; i++)
			if (strcmp(reply->acl[i].id, seal) == 0)
				return true;
	}
	return false;
}

/* ---- ACLs ---- */

/*
 * Returns true if the ACL entry belongs to an admin key of the tree or of auth. Only the names are compared, because
 * during key rotation ACLs contain an older key of the same name. This is safe because callers also require that a key
 * holder chose the ACL.
 */
static bool
is_admin(const struct keys *keys, const char *auth, const char *entry_id)
{
	char id[KEY_ID_MAX + 1];
	const char *key;
	size_t len;

	for (int i = 0; i < keys->count; i++)
		if (acl_same_name(keys->list[i].id, entry_id))
			return keys->list[i].role == ROLE_ADMIN;
	while ((key = next_key(&auth, &len)))
		if (acl_key_id(key, len, id) && acl_same_name(id, entry_id))
			return true;
	return false;
}

/*
 * Returns whether an ACL entry has the name of a limited key that may have one of these permissions. The root need not
 * list the key: while a key is being removed, its queue must keep running.
 */
static bool
is_entitled(const struct node *node, int perms, const char *entry_id)
{
	struct access_key key;

	if (!acl_parse_name(entry_id, &key))
		return false;
	/* A team that creates a znode with another ZooKeeper client usually gives itself all permissions. */
	if (key.role == ROLE_TEAM && trust_is_user_record(node->kind) && acl_rights(&key, node->kind, node->queue) &&
	    !acl_rights(&key, node->kind, ""))
		return true;
	const bool path_has_no_queue = node->kind == NODE_ASSIGNMENT || node->kind == NODE_ORDER;
	return acl_rights(&key, node->kind, path_has_no_queue ? key.queue : node->queue) & perms;
}

bool
trust_admits_others(const struct node *node, int perms, const struct keys *keys, const char *auth,
    const struct raw_reply *reply)
{
	for (int i = 0; i < reply->acl_count; i++) {
		const struct raw_acl *entry = &reply->acl[i];
		const char *hash = strchr(entry->id, ':');

		if (!(entry->perms & perms) || (acl_same_name(entry->id, SEAL_PREFIX) && entry->perms == PERM_READ))
			continue;
		/* The server replaces the hash by "x" unless we may change the ACL, which an admin key always may. */
		if (strcmp(entry->scheme, "digest") != 0 || !hash || (!strcmp(hash, ":x") && !acl_is_limited(keys)))
			return true;
		if (!is_admin(keys, auth, entry->id) && !is_entitled(node, perms, entry->id))
			return true;
	}
	return false;
}

/*
 * The names of the keys are enough, and they are all that a limited key can see: a key for one queue can neither create
 * an assignment znode nor change its ACL.
 */
void
trust_worker_queue(const struct raw_acl *acl, int count, char queue[QUEUE_NAME_MAX + 1])
{
	struct access_key key;

	queue[0] = '\0';
	for (int i = 0; i < count; i++)
		if ((acl[i].perms & PERM_CHANGE) && acl_parse_name(acl[i].id, &key) && key.role == ROLE_WORKER &&
		    key.queue[0])
			strcpy(queue, key.queue);
}

bool
trust_is_forged_claim(const struct node *node, const char *worker_queue)
{
	return node->kind == NODE_CLAIM && *worker_queue && strcmp(node->queue, worker_queue) != 0;
}

/* ---- trees and znodes ---- */

enum tree_trust
trust_tree(const struct keys *keys, const char *auth, const struct raw_reply *reply)
{
	const struct node root = node_plain(NODE_ROOT);
	bool named = keys->count == 0;

	assert(*auth);
	for (int i = 0; i < keys->count; i++)
		named |= keys->list[i].ours;
	if (!named)
		return TREE_LOCKED;
	if (acl_is_open(reply->acl, reply->acl_count))
		return TREE_OPEN;
	const bool sealed =
	    acl_is_limited(keys) ? has_limited_seal(keys, auth, &reply->stat) : trust_is_sealed(NULL, auth, reply);
	if (!sealed || trust_admits_others(&root, PERM_CHANGE, keys, auth, reply))
		return TREE_FOREIGN;
	return keys->closing ? TREE_OPEN : TREE_CLOSED;
}

bool
trust_checks_znodes(enum tree_trust trust)
{
	return trust == TREE_CLOSED || trust == TREE_FOREIGN;
}

bool
trust_is_guarded(enum node_kind kind)
{
	return kind == NODE_SCHEDULE || kind == NODE_REQUEST || kind == NODE_QUEUE || kind == NODE_INBOX ||
	    kind == NODE_SCHEDULES || kind == NODE_REQUESTS || kind == NODE_HOOKS;
}

/*
 * Returns true for the kinds of znodes that zkq never modifies. Their readers reject any data version above 0 without
 * reading the ACL.
 */
static bool
is_immutable(enum node_kind kind)
{
	return kind == NODE_INBOX_TASK || kind == NODE_DRAIN_WORKER || kind == NODE_LIMIT || kind == NODE_HOOK;
}

bool
trust_is_user_record(enum node_kind kind)
{
	return is_immutable(kind) || kind == NODE_SCHEDULE || kind == NODE_REQUEST || kind == NODE_SCHEDULE_PAUSE;
}

/*
 * Returns whether the ACL may have been set by a client without an access key.
 *
 * For records that users create, the seal must be from an access key that the root currently lists. For parent znodes
 * any of our keys is enough: they briefly keep their old seals after all access keys were replaced, and their queue
 * must keep running meanwhile.
 *
 * A limited key cannot read seals. It leaves that check to the leader, except for schedules, whose command
 * "zkq cron run" submits. zkq therefore replaces a schedule rather than change both its data and its ACL.
 */
static bool
is_forgeable(enum node_kind kind, const struct keys *keys, const char *auth, const struct raw_reply *reply)
{
	if (!trust_is_guarded(kind) || reply->stat.acl_version == 0)
		return false;
	if (acl_is_limited(keys))
		return kind == NODE_SCHEDULE;
	return !trust_is_sealed(trust_is_user_record(kind) ? keys : NULL, auth, reply);
}

enum znode_trust
trust_znode(const struct node *node, const struct keys *keys, const char *auth, const struct raw_reply *reply)
{
	const bool changed = reply->stat.version > 0;

	if (is_immutable(node->kind) && changed)
		return ZNODE_UNTRUSTED;
	if (!is_forgeable(node->kind, keys, auth, reply) && !trust_admits_others(node, PERM_CHANGE, keys, auth, reply))
		return ZNODE_PROTECTED;
	return trust_is_user_record(node->kind) && !changed ? ZNODE_AS_CREATED : ZNODE_UNTRUSTED;
}

/* ---- task output ---- */

void
trust_output_secret(const char *seed, const struct keys *keys, char secret[TRUST_MAC_SIZE])
{
	char text[TRUST_MAC_SIZE + KEY_ID_MAX];

	sprintf(text, "output %lld %d %d", (long long)keys->root_czxid, (int)keys->root_acl_version, keys->closing);
	compute_mac(seed, strlen(seed), text, secret);
	for (int i = 0; i < keys->count; i++) {
		snprintf(text, sizeof text, "%s%s", secret, keys->list[i].id);
		compute_mac(seed, strlen(seed), text, secret);
	}
}

void
trust_output_token(const char *secret, const char *queue, char *token)
{
	compute_mac(secret, strlen(secret), queue, token);
}
