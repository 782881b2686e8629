/* SPDX-License-Identifier: Apache-2.0 */
/*
 * inspect_pins.c: checks that every ACL of zk/pin_set.h has its pin.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "lib/handle/handle.h"
#include "lib/methods/admin/violation.h"
#include "zk/pin_set.h"

#define ADVICE "run 'zkq admin secure', or restart the leading dispatcher; see \"ACL pins\" in zkq-admin(1)"

static void
report_missing(const struct inspection *state, bool has_parent, int missing, int wanted)
{
	struct arena *arena = &state->broken->arena;
	const char *path = arena_printf(arena, "%s/" PIN_PARENT, state->tree->handle->root);

	/* A tree of an earlier release has no pins until its leader has been upgraded, and is not damaged. */
	if (!has_parent)
		violation_add(state, VIOLATION_NO_PINS, path, "the tree has no ACL pins yet", ADVICE);
	else
		violation_add(state, VIOLATION_MISSING_PIN, path,
		    arena_printf(arena, "%d of %d ACL pins are missing", missing, wanted), ADVICE);
}

void
inspect_pins(const struct inspection *state)
{
	const struct tree *tree = state->tree;
	struct pin_set set;
	bool has_parent = false;

	if (!tree->want_acl)
		return;
	pin_set_init(&set, zk_keys(link_zk(tree->handle->link)));

	bool *is_held = xcalloc((size_t)set.count + 1, sizeof *is_held);
	int missing = set.count;

	for (int i = 0; i < tree->count; i++) {
		const struct tree_node *node = &tree->list[i];
		const char *path = tree_below(tree, node);

		if (!pin_set_owns_path(path))
			continue;
		has_parent = true;
		if (strcmp(path, PIN_PARENT) == 0)
			continue;

		const struct raw_reply reply = { .rc = node->denied ? RC_NOAUTH : RC_OK,
			.stat = node->stat,
			.acl = node->acl,
			.acl_count = node->acl_count };
		const int acl = pin_set_identify(&set, path, &reply);

		if (strchr(path + sizeof PIN_PARENT, '/')) {
			violation_add_destructive(state, VIOLATION_FOREIGN_ZNODE, node, "does not belong to zkq",
			    "delete it, so that its ACL pin can be removed when the keys change");
		} else if (acl >= 0 && !is_held[acl]) {
			is_held[acl] = true;
			missing--;
		}
	}

	if (missing)
		report_missing(state, has_parent, missing, set.count);
	free(is_held);
	pin_set_free(&set);
}
