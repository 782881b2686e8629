/* SPDX-License-Identifier: Apache-2.0 */
/*
 * acl.c: the table of rights, access key ids, and the ACLs of new znodes.
 */
#include "config.h"

#include "zk/acl.h"

#include <nettle/base64.h>
#include <nettle/sha1.h>
#include <stdio.h>
#include <string.h>

#include "codec/json.h"
#include "codec/path.h"
#include "core/util/digest.h"

#define FINGERPRINT_CHARS 8 /* characters of the hash that appear in a fingerprint */

/* ---- the table of rights ---- */

#define C PERM_CREATE /* create children */
#define D PERM_DELETE /* delete children */
#define R PERM_READ   /* read, list, and check in a transaction */
#define W PERM_WRITE

enum scope {
	CLUSTER, /* the rights apply to every key of the role */
	QUEUE    /* they apply to the keys of the znode's queue, and to those for all queues */
};

/*
 * The rights of limited keys. A kind without a row is accessible only to admin keys. PROTOCOL.md prints this table,
 * and tests/integration/security/test_teams.py checks both against a server.
 *
 * A worker key must never get C or W on a znode from which the leader takes commands (tasks, inbox, jobs, schedules),
 * or it could run them on every machine.
 */
/* clang-format off */
static const struct {
	enum scope scope;
	int perms[ROLE_READER + 1];
} rights[NODE_KINDS] = {
	/*                                   worker       team           reader */
	[NODE_CANDIDATES]     = { CLUSTER, { R,           R,             R } },
	[NODE_CANDIDATE]      = { CLUSTER, { R,           R,             R } },
	[NODE_WORKERS]        = { CLUSTER, { C | D | R,   R,             R } },
	[NODE_WORKER]         = { CLUSTER, { R,           R,             R } },
	[NODE_DUPLICATE]      = { CLUSTER, { R,           R,             R } },
	[NODE_ASSIGN]         = { CLUSTER, { R,           R,             R } }, /* see acl_rights() */
	[NODE_ASSIGNMENT]     = { CLUSTER, { R,           R,             R } }, /* and OWNER_RIGHTS */
	[NODE_LIVE]           = { CLUSTER, { R,           R,             R } },
	[NODE_CLAIM]          = { QUEUE,   { R | W,       R,             R } },
	[NODE_ORDER]          = { QUEUE,   { R,           0,             0 } },
	[NODE_QUEUES]         = { CLUSTER, { R,           R,             R } },
	[NODE_QUEUE]          = { QUEUE,   { R,           R,             R } },
	[NODE_SIGNING_KEY]    = { QUEUE,   { 0,           R,             0 } },
	[NODE_QUEUE_PAUSE]    = { QUEUE,   { 0,           R | W,         R } },
	[NODE_CLASSES]        = { QUEUE,   { 0,           C | R,         R } },
	[NODE_CLASS]          = { QUEUE,   { R,           R,             R } },
	[NODE_INBOX]          = { QUEUE,   { 0,           C | D | R,     R } },
	[NODE_INBOX_TASK]     = { QUEUE,   { 0,           R,             R } },
	[NODE_MOVED]          = { QUEUE,   { 0,           R,             R } },
	[NODE_SHARD]          = { QUEUE,   { 0,           R,             R } },
	[NODE_MOVED_TASK]     = { QUEUE,   { 0,           R,             R } },
	[NODE_TASKS]          = { QUEUE,   { 0,           C | R | W,     R } },
	[NODE_SEGMENT]        = { QUEUE,   { D,           C | D | R | W, R } },
	[NODE_TASK]           = { QUEUE,   { D | R,       R,             R } },
	[NODE_BATCH]          = { QUEUE,   { R,           R,             R } },
	[NODE_CONDITION]      = { QUEUE,   { 0,           R,             R } },
	[NODE_RETRY_ALL]      = { QUEUE,   { C,           C | R,         R } },
	[NODE_RETRY_SEG]      = { QUEUE,   { C | D,       R,             R } },
	[NODE_RETRY]          = { QUEUE,   { R | W,       R,             R } },
	[NODE_MARK]           = { QUEUE,   { 0,           R,             R } },
	[NODE_DONE_ALL]       = { QUEUE,   { C,           C | R,         R } },
	[NODE_DONE_SEG]       = { QUEUE,   { C,           C | R,         R } },
	[NODE_RESULT]         = { QUEUE,   { R,           R,             R } },
	[NODE_LABEL]          = { QUEUE,   { 0,           R,             R } },
	[NODE_JOBS]           = { QUEUE,   { 0,           C | D | R,     R } },
	[NODE_JOB]            = { QUEUE,   { R,           R | W,         R } },
	[NODE_JOB_DATA]       = { QUEUE,   { R,           R,             R } },
	[NODE_REQUESTS]       = { QUEUE,   { 0,           C | D | R,     R } },
	[NODE_REQUEST]        = { QUEUE,   { 0,           R,             R } },
	[NODE_KEYS]           = { QUEUE,   { 0,           C | R,         R } },
	[NODE_KEY_DIR]        = { QUEUE,   { 0,           C | R,         R } },
	[NODE_KEY]            = { QUEUE,   { 0,           R,             R } },
	[NODE_SCHEDULES]      = { QUEUE,   { 0,           C | D | R | W, R } },
	[NODE_SCHEDULE]       = { QUEUE,   { 0,           R | W,         R } },
	[NODE_SCHEDULE_PAUSE] = { QUEUE,   { 0,           R | W,         R } },
	[NODE_CURSORS]        = { QUEUE,   { 0,           R,             R } },
	[NODE_CURSOR]         = { QUEUE,   { 0,           R,             R } },
	[NODE_HOOKS]          = { QUEUE,   { C,           R,             R } },
	[NODE_HOOK]           = { QUEUE,   { 0,           R,             R } },
	[NODE_REPORTED]       = { QUEUE,   { 0,           R,             R } },
	[NODE_LOGKEYS]        = { QUEUE,   { C | D | R,   R,             R } },
	[NODE_LOGKEY]         = { QUEUE,   { 0,           R,             R } },
	[NODE_FILEKEY]        = { QUEUE,   { R,           R,             R } },
	[NODE_STOREKEYS]      = { QUEUE,   { R,           R,             R } },
	[NODE_STOREKEY_READ]  = { QUEUE,   { 0,           R,             R } },
	[NODE_STOREKEY_INPUT] = { QUEUE,   { 0,           R,             0 } },
	[NODE_STOREKEY_OUTPUT] = { QUEUE,  { R,           0,             0 } },
	[NODE_STORE]          = { CLUSTER, { R,           R,             R } },
	[NODE_STORE_INSTANCE] = { CLUSTER, { R,           R,             R } },
	[NODE_DRAIN]          = { CLUSTER, { R,           R,             R } }, /* see acl_rights() */
	[NODE_DRAIN_WORKER]   = { CLUSTER, { R,           R,             R } },
	[NODE_RETIRED]        = { CLUSTER, { R,           0,             0 } },
	[NODE_LIMITS]         = { CLUSTER, { R,           R,             R } },
	[NODE_LIMIT]          = { CLUSTER, { R,           R,             R } },
	[NODE_ROSTER]         = { CLUSTER, { R,           R,             R } }, /* see acl_rights() */
	[NODE_ROSTER_WORKER]  = { CLUSTER, { R,           R,             R } },
	[NODE_ACTIVITY]        = { CLUSTER, { R,           R,             R } },
	[NODE_HOUR]           = { CLUSTER, { R,           R,             R } },
};
/* clang-format on */

/* The rights on an assignment znode of the key that its worker uses, and of the worker key for all queues. */
#define OWNER_RIGHTS (C | D | R | W)

static bool
is_valid_for(const struct access_key *key, const char *queue)
{
	return !key->queue[0] || strcmp(key->queue, queue) == 0;
}

/* The key of zkq-store is a read key that cannot read tokens, and owns the znodes of the store. */
static int
find_store_rights(enum node_kind kind)
{
	if (kind == NODE_STORE || kind == NODE_STOREKEYS)
		return C | D | R | W;
	if (kind == NODE_STORE_INSTANCE)
		return R | W;
	return node_has_token(kind) ? 0 : rights[kind].perms[ROLE_READER];
}

int
acl_rights(const struct access_key *key, enum node_kind kind, const char *queue)
{
	if (key->role == ROLE_ADMIN)
		return PERM_ALL;
	if (key->role == ROLE_STORE)
		return find_store_rights(kind);
	/* The creator of an assignment znode chooses its ACL, which determines the queues of its worker. */
	if (kind == NODE_ASSIGN && key->role == ROLE_WORKER && !key->queue[0])
		return C | R;
	/* The right to delete applies to all children, so the key of one queue would have it for every worker. */
	if ((kind == NODE_DRAIN || kind == NODE_ROSTER) && key->role == ROLE_WORKER && !key->queue[0])
		return D | R;
	if (kind == NODE_ASSIGNMENT && key->role == ROLE_WORKER && is_valid_for(key, queue))
		return OWNER_RIGHTS;
	return rights[kind].scope == CLUSTER || is_valid_for(key, queue) ? rights[kind].perms[key->role] : 0;
}

/* The root is world-readable, because a client must read it to learn which access keys exist. */
int
acl_for(enum node_kind kind, const char *queue, const struct keys *keys, bool authenticated,
    struct raw_acl acl[ACL_MAX])
{
	bool open = keys->open || !authenticated;
	int count = 0;

	for (int i = 0; i < keys->count; i++) {
		const int perms = acl_rights(&keys->list[i], kind, queue);

		if (perms)
			acl[count++] = (struct raw_acl){ perms, "digest", keys->list[i].id };
	}
	if (count && kind == NODE_ROOT)
		acl[count++] = (struct raw_acl){ PERM_READ, "world", "anyone" };
	if (!count)
		acl[count++] = (struct raw_acl){ PERM_ALL, open ? "world" : "auth", open ? "anyone" : "" };
	return count;
}

bool
acl_is_open(const struct raw_acl *acl, int count)
{
	for (int i = 0; i < count; i++)
		if (acl[i].perms == PERM_ALL && strcmp(acl[i].scheme, "world") == 0)
			return true;
	return false;
}

/* ---- the keys of a tree ---- */

bool
acl_is_placeholder(const char *id)
{
	return strcmp(id + strcspn(id, ":"), PLACEHOLDER_HASH) == 0;
}

bool
acl_same_name(const char *a, const char *b)
{
	const size_t len = strcspn(a, ":");

	return len == strcspn(b, ":") && strncmp(a, b, len) == 0;
}

bool
acl_parse_name(const char *name, struct access_key *key)
{
	const size_t len = strcspn(name, ".:");
	const bool has_suffix = name[len] == '.';

	key->queue[0] = '\0';
	key->role = key_role_parse(name);
	if (!has_suffix && key->role != ROLE_TEAM)
		return true;
	if (len > QUEUE_NAME_MAX || (has_suffix && key->role == ROLE_TEAM) || acl_same_name(name, "admin"))
		return false;
	snprintf(key->queue, sizeof key->queue, "%.*s", (int)len, name);
	return queue_name_ok(key->queue);
}

void
acl_load_keys(struct keys *keys, const struct rec_root *root, const char *auth)
{
	acl_free_keys(keys);
	keys->format = root->format;
	keys->closing = root->closing;
	keys->restored_ms = root->restored_ms;
	keys->list =
	    arena_alloc(&keys->arena, (size_t)(root->key_count + root->limited_count + 1) * sizeof *keys->list);
	for (int i = 0; i < root->key_count; i++)
		keys->list[keys->count++] =
		    (struct access_key){ .id = arena_string(&keys->arena, root->keys[i]), .role = ROLE_ADMIN };
	for (int i = 0; root->key_count && i < root->limited_count; i++) {
		struct access_key *key = &keys->list[keys->count];
		char *text = arena_string(&keys->arena, root->limited[i]);

		key->id = strsep(&text, " ");
		key->seal = text;
		keys->count += key->seal && acl_parse_name(key->id, key);
	}
	for (int i = 0; i < keys->count; i++)
		keys->list[i].ours = acl_find_key(auth, keys->list[i].id) != NULL;
}

void
acl_read_keys(struct keys *keys, const char *data, size_t len, const char *auth)
{
	struct arena arena = { 0 };
	struct record record;
	const char *why;

	if (!record_decode(&arena, REC_ROOT, data, len, &record, &why))
		record.root = (struct rec_root){ .format = record_tree_format(&arena, data, len) };
	acl_load_keys(keys, &record.root, auth);
	/* The record of an unfinished import has no format, but the hash of the export in place of a cluster. */
	keys->is_foreign = !record.root.format && !record.root.cluster;
	arena_free(&arena);
}

void
acl_free_keys(struct keys *keys)
{
	arena_free(&keys->arena);
	*keys = (struct keys){ 0 };
}

bool
acl_has_queue_workers(const struct keys *keys)
{
	for (int i = 0; i < keys->count; i++)
		if (keys->list[i].role == ROLE_WORKER && keys->list[i].queue[0])
			return true;
	return false;
}

/* ---- the keys of this process ---- */

static bool
has_role(const struct keys *keys, enum key_role role, const char *queue)
{
	for (int i = 0; i < keys->count; i++)
		if (keys->list[i].ours && keys->list[i].role == role && is_valid_for(&keys->list[i], queue))
			return true;
	return false;
}

bool
acl_is_limited(const struct keys *keys)
{
	for (int i = 0; i < keys->count; i++)
		if (keys->list[i].ours)
			return keys->list[i].role != ROLE_ADMIN;
	return false;
}

bool
acl_has_worker_key(const struct keys *keys, const char *queue)
{
	for (int i = 0; i < keys->count; i++)
		if (keys->list[i].ours && keys->list[i].role == ROLE_WORKER && strcmp(keys->list[i].queue, queue) == 0)
			return true;
	return false;
}

bool
acl_sees_queue(const struct keys *keys, const char *queue)
{
	return !acl_is_limited(keys) || has_role(keys, ROLE_TEAM, queue) || has_role(keys, ROLE_READER, queue) ||
	    has_role(keys, ROLE_STORE, queue);
}

const char *
acl_missing_key(const struct keys *keys, enum node_kind kind, const char *queue, bool write)
{
	struct access_key team;

	if (rights[kind].scope == CLUSTER || (kind == NODE_QUEUE && write) || has_role(keys, ROLE_TEAM, queue))
		return "admin";
	return acl_parse_name(queue, &team) && team.role == ROLE_TEAM ? queue : "admin";
}

/* ---- ids ---- */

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
	WRITE_DIGEST(sha1_digest, &context, sizeof hash, hash);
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

const char *
acl_find_key(const char *keys, const char *id)
{
	char own[KEY_ID_MAX + 1];

	while (*keys) {
		size_t len = strcspn(keys, "\r\n");

		if (acl_key_id(keys, len, own) && strcmp(own, id) == 0)
			return keys;
		keys += len + (keys[len] != '\0');
	}
	return NULL;
}
