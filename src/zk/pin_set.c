/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pin_set.c: derives the pinned ACLs from acl_for(), so that they include those of every kind of znode.
 */
#include "config.h"

#include "zk/pin_set.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "codec/hash.h"
#include "core/util/alloc.h"
#include "core/util/array.h"

#define PERMS_SIZE 16 /* a number and two separators */

/* Returns the text of an ACL, which the caller frees. */
static char *
format_acl(const struct raw_acl *entries, int count)
{
	size_t size = 1, used = 0;

	for (int i = 0; i < count; i++)
		size += PERMS_SIZE + strlen(entries[i].scheme) + strlen(entries[i].id);

	char *text = xcalloc(1, size);

	for (int i = 0; i < count; i++)
		used += (size_t)sprintf(text + used, "%d:%s:%s\n", entries[i].perms, entries[i].scheme, entries[i].id);
	return text;
}

static bool
has_id(const struct raw_acl *entries, int count, const char *id)
{
	for (int i = 0; i < count; i++)
		if (strcmp(entries[i].id, id) == 0)
			return true;
	return false;
}

/* ZooKeeper drops repeated entries. Only the admin keys, which come first, can be listed twice. */
static struct pinned_acl
copy_acl(struct arena *arena, const struct keys *keys, const struct raw_acl *entries, int count)
{
	struct raw_acl *copy = arena_alloc(arena, (size_t)count * sizeof *copy);
	int copied = 0;

	for (int i = 0; i < count; i++) {
		if (i < KEYS_MAX && has_id(entries, i, entries[i].id))
			continue;
		copy[copied] = entries[i];
		copy[copied++].id = arena_string(arena, entries[i].id);
	}

	char *text = format_acl(copy, copied);
	struct pinned_acl acl = { .entries = copy, .count = copied, .text = arena_string(arena, text) };

	acl.suffix = arena_printf(arena, "-%016" PRIx64, text_hash(text, strlen(text)));
	for (int i = 0; i < keys->count; i++)
		acl.admits_us |= keys->list[i].ours && has_id(entries, count, keys->list[i].id);
	free(text);
	return acl;
}

static void
add_acl(struct pin_set *set, const struct keys *keys, const struct raw_acl *entries, int count)
{
	struct pinned_acl *acl = array_add(&set->list, &set->count, &set->room, sizeof *acl);

	*acl = copy_acl(&set->arena, keys, entries, count);
}

/*
 * Adds the ACLs of one kind of znode. A queue has an ACL of its own only if one of its keys has rights there that it
 * lacks elsewhere. Adding the others too would copy the ACL of every cluster-wide znode once for each key.
 */
static void
add_kind(struct pin_set *set, const struct keys *keys, enum node_kind kind)
{
	struct raw_acl entries[ACL_MAX];

	add_acl(set, keys, entries, acl_for(kind, "", keys, true, entries));
	for (int i = 0; i < keys->count; i++) {
		const struct access_key *key = &keys->list[i];

		if (acl_rights(key, kind, key->queue) != acl_rights(key, kind, ""))
			add_acl(set, keys, entries, acl_for(kind, key->queue, keys, true, entries));
	}
}

/* zkq-znodes(7) prescribes all rights for the client's own key, and then for the first admin key. */
static void
add_inbox_acls(struct pin_set *set, const struct keys *keys)
{
	for (int i = 0; i < keys->count; i++) {
		const struct access_key *key = &keys->list[i];
		const struct raw_acl entries[] = { { PERM_ALL, "digest", key->id },
			{ PERM_ALL, "digest", keys->list[0].id } };

		if (key->role == ROLE_ADMIN)
			add_acl(set, keys, entries, 1);
		else if (key->role == ROLE_TEAM)
			add_acl(set, keys, entries, 2);
	}
}

static int
compare_acls(const void *a, const void *b)
{
	return strcmp(((const struct pinned_acl *)a)->text, ((const struct pinned_acl *)b)->text);
}

void
pin_set_init(struct pin_set *set, const struct keys *keys)
{
	struct raw_acl entries[ACL_MAX];
	int distinct = 1;

	*set = (struct pin_set){ 0 };
	if (!keys->count)
		return;
	set->admin_only = copy_acl(&set->arena, keys, entries, acl_for(NODE_FOREIGN, "", keys, true, entries));
	/* The root exists before any pin, and is never created again. */
	for (enum node_kind kind = 0; kind < NODE_KINDS; kind++)
		if (kind != NODE_ROOT)
			add_kind(set, keys, kind);
	add_inbox_acls(set, keys);

	qsort(set->list, (size_t)set->count, sizeof *set->list, compare_acls);
	for (int i = 1; i < set->count; i++)
		if (compare_acls(&set->list[i], &set->list[distinct - 1]) != 0)
			set->list[distinct++] = set->list[i];
	set->count = distinct;
}

void
pin_set_free(struct pin_set *set)
{
	free(set->list);
	arena_free(&set->arena);
}

int
pin_set_find(const struct pin_set *set, const struct raw_acl *entries, int count)
{
	if (!set->count)
		return -1;

	char *text = format_acl(entries, count);
	const struct pinned_acl key = { .text = text };
	const struct pinned_acl *found = bsearch(&key, set->list, (size_t)set->count, sizeof key, compare_acls);

	free(text);
	return found ? (int)(found - set->list) : -1;
}

int
pin_set_identify(const struct pin_set *set, const char *path, const struct raw_reply *reply)
{
	const char *suffix = strrchr(path, '-');

	/* A pin that still has its first ACL is unfinished, and may be about to get another. */
	if (reply->rc == RC_OK && reply->stat.acl_version > 0)
		return pin_set_find(set, reply->acl, reply->acl_count);
	/* A denial is expected only for an ACL without our keys. Any other pin has been changed by a team. */
	for (int i = 0; reply->rc == RC_NOAUTH && suffix && i < set->count; i++)
		if (!set->list[i].admits_us && strcmp(set->list[i].suffix, suffix) == 0)
			return i;
	return -1;
}

bool
pin_set_owns_path(const char *path)
{
	return strcmp(path, PIN_PARENT) == 0 || strncmp(path, PIN_PARENT "/", sizeof PIN_PARENT) == 0;
}
