/* SPDX-License-Identifier: Apache-2.0 */
/*
 * key_change.c: edits the lists of access keys in the root's record; see key_change.h.
 *
 * key_change_split() ends every key with a newline, on which all loops over lines rely.
 */
#include "config.h"

#include "lib/methods/admin/key_change.h"

#include <string.h>

#include "base/credential.h"
#include "base/words.h"

void
key_change_split(struct key_change *change, const char *keys, struct arena *arena)
{
	change->admin = change->limited = "";
	for (char *rest = arena_string(arena, keys), *key; (key = strsep(&rest, "\r\n"));) {
		const char **list = credential_is_limited(key) ? &change->limited : &change->admin;

		if (*key)
			*list = arena_printf(arena, "%s%s\n", *list, key);
	}
}

/* Returns whether the record lists the key in the first line of text. */
static bool
is_listed(const struct rec_root *root, const char *text)
{
	char id[KEY_ID_MAX + 1];

	if (!acl_key_id(text, strcspn(text, "\n"), id))
		return false;
	for (int i = 0; i < root->key_count; i++)
		if (strcmp(root->keys[i], id) == 0)
			return true;
	for (int i = 0; i < root->limited_count; i++)
		if (strcspn(root->limited[i], " ") == strlen(id) && has_prefix(root->limited[i], id))
			return true;
	return false;
}

/* Returns the first line whose key the record lists, or the end of the text. */
static const char *
find_listed(const struct rec_root *root, const char *lines)
{
	while (*lines && !is_listed(root, lines))
		lines = strchr(lines, '\n') + 1;
	return lines;
}

/* Returns lines without the unlisted keys at and after "from", which are appended to *dropped. */
static const char *
drop_unlisted(const struct rec_root *root, const char *lines, const char *from, const char **dropped,
    struct arena *arena)
{
	const char *kept = arena_copy(arena, lines, (size_t)(from - lines));

	for (; *from; from = strchr(from, '\n') + 1) {
		const char **list = is_listed(root, from) ? &kept : dropped;

		*list = arena_printf(arena, "%s%.*s\n", *list, (int)strcspn(from, "\n"), from);
	}
	return kept;
}

const char *
key_change_drop_revoked(struct key_change *change, const struct rec_root *root, struct arena *arena)
{
	const char *dropped = "";
	const char *admin = find_listed(root, change->admin);
	const bool related = *admin || *find_listed(root, change->limited);

	/* An admin key that precedes a listed one is newer, so it cannot have been revoked. */
	change->admin = drop_unlisted(root, change->admin, admin, &dropped, arena);
	if (!root->key_count && related)
		change->limited = drop_unlisted(root, change->limited, change->limited, &dropped, arena);
	return dropped;
}

static const char *
set_admin_keys(const char *lines, struct rec_root *root, struct arena *arena)
{
	char id[KEY_ID_MAX + 1];

	for (root->key_count = 0; *lines && root->key_count < KEYS_MAX; lines = strchr(lines, '\n') + 1) {
		if (!acl_key_id(lines, strcspn(lines, "\n"), id))
			break;
		root->keys[root->key_count++] = arena_string(arena, id);
	}
	if (*lines || !root->key_count)
		return arena_printf(arena, "a tree needs 1 to %d access keys of the form digest:NAME:SECRET", KEYS_MAX);
	return NULL;
}

/* Appends an entry unless it is present already, or enough newer keys have its name. */
static void
add_entry(const struct key_change *change, const char **list, int *count, const char *entry)
{
	int namesakes = 0;

	for (int i = 0; i < *count; i++) {
		if (strcmp(list[i], entry) == 0)
			return;
		namesakes += acl_same_name(list[i], entry);
	}
	const bool is_changed_key = change->name && acl_same_name(change->name, entry);
	if (is_changed_key && namesakes >= change->keep)
		return;
	/* The list has room for one entry too many, by which the caller notices the excess. */
	if (*count <= LIMITED_KEYS_MAX)
		list[(*count)++] = entry;
}

/* Appends the limited keys of the record that the change keeps. */
static void
add_old_entries(const struct key_change *change, const struct rec_root *root, const char **list, int *count,
    struct arena *arena)
{
	for (int i = 0; i < root->limited_count; i++) {
		const char *entry = root->limited[i];
		struct access_key key;

		if (change->placeholder && acl_same_name(change->name, entry))
			entry = arena_printf(arena, "%s" PLACEHOLDER_HASH " -", change->name);
		else if (change->queue && acl_parse_name(entry, &key) && strcmp(key.queue, change->queue) == 0)
			continue;
		add_entry(change, list, count, entry);
	}
}

const char *
key_change_apply(const struct key_change *change, struct rec_root *root, const struct znode_stat *stat,
    struct arena *arena)
{
	const char **list = arena_alloc(arena, (LIMITED_KEYS_MAX + 1) * sizeof *list);
	const char *added = change->name || change->replace_limited ? change->limited : "";
	char id[KEY_ID_MAX + 1], seal[TRUST_MAC_SIZE];
	struct access_key key;
	int count = 0;

	for (; *added; added = strchr(added, '\n') + 1) {
		const size_t len = strcspn(added, "\n");

		if (!acl_key_id(added, len, id) || !acl_parse_name(id, &key) ||
		    (change->name && !acl_same_name(change->name, id)))
			return "a limited access key has the wrong name";
		trust_seal_key(added, len, stat, seal);
		add_entry(change, list, &count, arena_printf(arena, "%s %s", id, seal));
	}

	if (!change->replace_limited && root->key_count)
		add_old_entries(change, root, list, &count, arena);
	if (count > LIMITED_KEYS_MAX)
		return arena_printf(arena, "a tree can have at most %d limited access keys; remove one first",
		    LIMITED_KEYS_MAX);

	root->limited = list;
	root->limited_count = count;
	if (change->name)
		return NULL;
	return set_admin_keys(change->admin, root, arena);
}
