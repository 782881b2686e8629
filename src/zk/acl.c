/* SPDX-License-Identifier: Apache-2.0 */
/*
 * acl.c: access key ids and the ACLs of new znodes.
 */
#include "zk/acl.h"

#include <nettle/base64.h>
#include <nettle/sha1.h>
#include <stdio.h>
#include <string.h>

#include "codec/json.h"

#define FINGERPRINT_CHARS 8 /* characters of the hash that appear in a fingerprint */
#define PERM_ALL (PERM_READ | PERM_WRITE | PERM_CREATE | PERM_DELETE | PERM_ADMIN)

void
acl_read_keys(struct keys *keys, const char *data, size_t len)
{
	struct arena arena = { 0 };
	struct record record;
	const char *why;
	bool good = record_decode(&arena, REC_ROOT, data, len, &record, &why);
	int format = good ? record.root.format : record_tree_format(&arena, data, len);

	*keys = (struct keys){ .format = format, .closing = good && record.root.closing };
	for (int i = 0; good && i < record.root.key_count; i++)
		strcpy(keys->ids[keys->count++], record.root.keys[i]);
	arena_free(&arena);
}

bool
acl_key_id(const char *key, size_t len, char id[KEY_ID_MAX + 1])
{
	static const char scheme[] = "digest:";
	const size_t begin = sizeof scheme - 1;
	const char *name = key + begin, *colon = len > begin ? memchr(name, ':', len - begin) : NULL;
	uint8_t hash[SHA1_DIGEST_SIZE];
	char text[BASE64_ENCODE_RAW_LENGTH(SHA1_DIGEST_SIZE) + 1] = "";
	struct sha1_ctx context;

	if (!colon || colon == name || memcmp(key, scheme, begin) != 0 ||
	    (size_t)(colon - name) + sizeof text > KEY_ID_MAX)
		return false;
	sha1_init(&context);
	sha1_update(&context, len - begin, (const uint8_t *)name);
	sha1_digest(&context, sizeof hash, hash);
	base64_encode_raw(text, sizeof hash, hash);
	sprintf(id, "%.*s:%s", (int)(colon - name), name, text);
	return true;
}

int
acl_key_fingerprint(const char *id, char *mark, size_t size)
{
	return snprintf(mark, size, "%.*s", (int)strcspn(id, ":") + 1 + FINGERPRINT_CHARS, id);
}

void
acl_key_fingerprints(const char *keys, char *marks, size_t size)
{
	char id[KEY_ID_MAX + 1], mark[KEY_ID_MAX + 1];
	size_t used = 0;

	marks[0] = '\0';
	while (*keys) {
		size_t len = strcspn(keys, "\r\n");

		if (acl_key_id(keys, len, id) && used + (size_t)acl_key_fingerprint(id, mark, sizeof mark) + 2 <= size)
			used += (size_t)sprintf(marks + used, "%s%s", used ? " " : "", mark);
		keys += len + (keys[len] != '\0');
	}
}

bool
acl_keys_contain(const char *keys, const char *id)
{
	char own[KEY_ID_MAX + 1];

	while (*keys) {
		size_t len = strcspn(keys, "\r\n");

		if (acl_key_id(keys, len, own) && strcmp(own, id) == 0)
			return true;
		keys += len + (keys[len] != '\0');
	}
	return false;
}

bool
acl_is_open(const struct raw_acl *acl, int count)
{
	for (int i = 0; i < count; i++)
		if (acl[i].perms == PERM_ALL && strcmp(acl[i].scheme, "world") == 0)
			return true;
	return false;
}

/* The root is world-readable, because a client must read it to learn which access keys exist. */
int
acl_for(enum node_kind kind, const struct keys *keys, bool authenticated, struct raw_acl acl[ACL_MAX])
{
	bool open = keys->open || !authenticated;
	int count = 0;

	for (int i = 0; i < keys->count; i++)
		acl[count++] = (struct raw_acl){ PERM_ALL, "digest", keys->ids[i] };
	if (count && kind == NODE_ROOT)
		acl[count++] = (struct raw_acl){ PERM_READ, "world", "anyone" };
	if (!count)
		acl[count++] = (struct raw_acl){ PERM_ALL, open ? "world" : "auth", open ? "anyone" : "" };
	return count;
}
