/* SPDX-License-Identifier: Apache-2.0 */
/*
 * trust.c: seals ACLs, and classifies trees and znodes by their ACLs.
 */
#include "zk/trust.h"

#include <assert.h>
#include <nettle/base16.h>
#include <nettle/hmac.h>
#include <stdio.h>
#include <string.h>

#define SEAL_PREFIX "zkq-seal:"
#define PERM_CHANGE (PERM_WRITE | PERM_CREATE | PERM_DELETE | PERM_ADMIN)

static void
compute_mac(const char *secret, size_t len, const char *text, char mac[TRUST_MAC_SIZE])
{
	struct hmac_sha256_ctx context;
	uint8_t digest[SHA256_DIGEST_SIZE];

	hmac_sha256_set_key(&context, len, (const uint8_t *)secret);
	hmac_sha256_update(&context, strlen(text), (const uint8_t *)text);
	hmac_sha256_digest(&context, sizeof digest, digest);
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
static void
make_seal(const char *key, size_t len, const struct znode_stat *stat, char *seal)
{
	char text[64];

	snprintf(text, sizeof text, "seal %lld %lld", (long long)stat->czxid, (long long)stat->ctime_ms);
	compute_mac(key, len, text, stpcpy(seal, SEAL_PREFIX));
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

/* Returns true if the root's record lists this access key. A root that lists no access keys accepts any. */
static bool
names_key(const struct keys *keys, const char *key, size_t len)
{
	char id[KEY_ID_MAX + 1];

	for (int i = 0; i < keys->count; i++)
		if (acl_key_id(key, len, id) && strcmp(id, keys->ids[i]) == 0)
			return true;
	return keys->count == 0;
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
 * Returns true if the ACL entry belongs to an access key of the tree or of auth. Only the names are compared, because
 * during key rotation ACLs contain an older key of the same name. This is safe because callers also require that a key
 * holder chose the ACL.
 */
static bool
is_key_holder(const struct keys *keys, const char *auth, const struct raw_acl *entry)
{
	const size_t name_len = strcspn(entry->id, ":") + 1;
	char id[KEY_ID_MAX + 1];
	const char *key;
	size_t len;

	if (strcmp(entry->scheme, "digest") != 0)
		return false;
	for (int i = 0; i < keys->count; i++)
		if (strncmp(keys->ids[i], entry->id, name_len) == 0)
			return true;
	while ((key = next_key(&auth, &len)))
		if (acl_key_id(key, len, id) && strncmp(id, entry->id, name_len) == 0)
			return true;
	return false;
}

bool
trust_admits_others(const struct keys *keys, const char *auth, const struct raw_reply *reply)
{
	for (int i = 0; i < reply->acl_count; i++) {
		const struct raw_acl *entry = &reply->acl[i];
		/* The server replaces the hash by "x" unless we may change the ACL, which zkq's ACLs always allow. */
		const char *hash = strchr(entry->id, ':');

		if (entry->perms & PERM_CHANGE && (!hash || !is_key_holder(keys, auth, entry) || !strcmp(hash, ":x")))
			return true;
	}
	return false;
}

/* ---- trees and znodes ---- */

enum tree_trust
trust_tree(const struct keys *keys, const char *auth, const struct raw_reply *reply)
{
	bool named = keys->count == 0;

	assert(*auth);
	for (int i = 0; i < keys->count; i++)
		named |= acl_keys_contain(auth, keys->ids[i]);
	if (!named)
		return TREE_LOCKED;
	if (acl_is_open(reply->acl, reply->acl_count))
		return TREE_OPEN;
	if (!trust_is_sealed(NULL, auth, reply) || trust_admits_others(keys, auth, reply))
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

enum znode_trust
trust_znode(enum node_kind kind, const struct keys *keys, const char *auth, const struct raw_reply *reply)
{
	const bool record = trust_is_user_record(kind), changed = reply->stat.version > 0;
	/*
	 * For records that users create, the seal must be from an access key that the root currently lists. For parent
	 * znodes any of our keys is enough: they briefly keep their old seals after all access keys were replaced, and
	 * their queue must keep running meanwhile.
	 */
	const bool forgeable = trust_is_guarded(kind) && reply->stat.acl_version > 0 &&
	    !trust_is_sealed(record ? keys : NULL, auth, reply);

	if (is_immutable(kind) && changed)
		return ZNODE_UNTRUSTED;
	if (!forgeable && !trust_admits_others(keys, auth, reply))
		return ZNODE_PROTECTED;
	return record && !changed ? ZNODE_AS_CREATED : ZNODE_UNTRUSTED;
}

void
trust_output_token(const char *secret, const struct keys *keys, char token[TRUST_MAC_SIZE])
{
	char text[64 + KEYS_MAX * (KEY_ID_MAX + 1)];
	int len =
	    sprintf(text, "output %lld %d %d", (long long)keys->root_czxid, (int)keys->root_acl_version, keys->closing);

	for (int i = 0; i < keys->count; i++)
		len += sprintf(text + len, " %s", keys->ids[i]);
	compute_mac(secret, strlen(secret), text, token);
}
