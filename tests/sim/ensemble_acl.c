/* SPDX-License-Identifier: Apache-2.0 */
/* The ACLs of the simulated ensemble. An ACL is stored as text, with a line "PERMISSIONS SCHEME ID" for each entry. */
#include "ensemble_parts.h"

#include <stdlib.h>
#include <string.h>

#define OPEN_ACL "31 world anyone\n"

void
client_authenticate(struct client *client, const char *ids)
{
	free(client->ids);
	client->ids = sim_need(strdup(ids));
}

const char *
acl_format(struct arena *arena, const struct client *client, const struct raw_acl *acl, int count)
{
	const char *text = "";

	for (const struct raw_acl *entry = acl; entry < acl + count; entry++) {
		if (strcmp(entry->scheme, "auth") != 0) {
			text = arena_printf(arena, "%s%d %s %s\n", text, entry->perms, entry->scheme, entry->id);
			continue;
		}
		for (const char *id = client->ids; *id; id = strchr(id, '\n') + 1)
			text =
			    arena_printf(arena, "%s%d digest %.*s\n", text, entry->perms, (int)strcspn(id, "\n"), id);
	}
	return text;
}

int
ensemble_read_acl(const struct znode *node, struct arena *arena, const struct raw_acl **acl)
{
	char *rest = arena_string(arena, node->acl ? node->acl->data : OPEN_ACL);
	struct raw_acl *entries = arena_alloc(arena, SIM_ACL_MAX * sizeof *entries);
	int count = 0;

	for (; *rest && count < SIM_ACL_MAX; count++) {
		entries[count].perms = atoi(strsep(&rest, " "));
		entries[count].scheme = strsep(&rest, " ");
		entries[count].id = strsep(&rest, "\n");
	}
	*acl = entries;
	return count;
}

bool
has_open_acl(const struct znode *node)
{
	return !node->acl || strcmp(node->acl->data, OPEN_ACL) == 0;
}

int
ensemble_permissions(const struct znode *node, const char *ids)
{
	struct arena arena = { 0 };
	const struct raw_acl *acl;
	const int count = ensemble_read_acl(node, &arena, &acl);
	int perms = 0;

	/* An id ends with a hash, so it is never a part of another one. */
	for (int i = 0; i < count; i++)
		if (strcmp(acl[i].scheme, "world") == 0 || strstr(ids, acl[i].id))
			perms |= acl[i].perms;
	arena_free(&arena);
	return perms;
}

bool
call_may(const struct call *call, const struct znode *node, int perms)
{
	const char *ids = call->conn->owner->ids;

	return !ids || !node->acl || ensemble_permissions(node, ids) & perms;
}
