/* SPDX-License-Identifier: Apache-2.0 */
/*
 * violation.c: the table of violations, and helpers that record findings and their repairs.
 */
#include "config.h"

#include "lib/methods/admin/violation.h"

#include <assert.h>
#include <string.h>

#include "core/util/array.h"
#include "lib/handle/handle.h"

const struct violation_type violation_types[] = {
	[VIOLATION_CHILD_OF_TASK] = { "ChildOfTask", "children", true },
	[VIOLATION_CLAIM_WITHOUT_TASK] = { "ClaimWithoutTask", "claim", false },
	[VIOLATION_EPHEMERAL] = { "Ephemeral", "ephemeral", false },
	[VIOLATION_FOREIGN_ZNODE] = { "ForeignZnode", "name", true },
	[VIOLATION_INCOMPLETE_JOB] = { "IncompleteJob", "job", false },
	[VIOLATION_INVALID_RECORD] = { "InvalidRecord", "record", false },
	[VIOLATION_INVALID_TAIL] = { "InvalidTail", "tail", false },
	[VIOLATION_INVALID_TASK] = { "InvalidTask", "task", false },
	[VIOLATION_LIVE_AND_ENDED] = { "LiveAndEnded", "place", false },
	[VIOLATION_MISSING_CLASS] = { "MissingClass", "class", false },
	[VIOLATION_MISSING_PIN] = { "MissingPin", "acl", false },
	[VIOLATION_MISSING_STAMP] = { "MissingStamp", "stamp", false },
	[VIOLATION_MISSING_ZNODE] = { "MissingZnode", "parent", false },
	[VIOLATION_NO_PINS] = { "NoPins", "acl", true },
	[VIOLATION_NOT_EPHEMERAL] = { "NotEphemeral", "ephemeral", false },
	[VIOLATION_OPEN_RECORD] = { "OpenRecord", "acl", true },
	[VIOLATION_OPEN_SEGMENT_CLOSED] = { "OpenSegmentClosed", "tail", false },
	[VIOLATION_OPEN_SEGMENT_MISSING] = { "OpenSegmentMissing", "tail", false },
	[VIOLATION_OPEN_ZNODE] = { "OpenZnode", "acl", false },
	[VIOLATION_ORPHANED_MEMBER] = { "OrphanedMember", "orphan", true },
	[VIOLATION_ORPHANED_REQUEST] = { "OrphanedRequest", "orphan", true },
	[VIOLATION_ORPHANED_RETRY] = { "OrphanedRetry", "orphan", true },
	[VIOLATION_PERMISSION_DENIED] = { "PermissionDenied", "denied", false },
	[VIOLATION_SEGMENT_BEYOND_TAIL] = { "SegmentBeyondTail", "segment", false },
	[VIOLATION_SEGMENT_NOT_CLOSED] = { "SegmentNotClosed", "segment", false },
	[VIOLATION_STILL_IN_INBOX] = { "StillInInbox", "place", false },
	[VIOLATION_TWO_CLAIMS] = { "TwoClaims", "claim", false },
	[VIOLATION_UNFINISHED_IMPORT] = { "UnfinishedImport", "import", false },
	[VIOLATION_UNKNOWN_CONDITION] = { "UnknownCondition", "unknown", true },
	[VIOLATION_UNTRUSTED_RECORD] = { "UntrustedRecord", "acl", false },
	[VIOLATION_WRONG_CLASS_HASH] = { "WrongClassHash", "class", false },
	[VIOLATION_WRONG_RESULT] = { "WrongResult", "record", false },
};

const struct tree_node *
violation_find(const struct inspection *state, const char *queue, uint32_t seg, const char *token, enum node_kind kind)
{
	const struct ref *found = refs_find(&state->refs, queue, seg, token, kind);

	return found ? &state->tree->list[found->index] : NULL;
}

enum deletion_state
violation_ending(const struct inspection *state, const char *queue)
{
	for (int i = 0; i < state->ending_count; i++)
		if (strcmp(state->endings[i].name, queue) == 0)
			return state->endings[i].ending;
	return LASTING;
}

bool
violation_decode(struct arena *arena, const struct tree_node *node, enum record_kind kind, struct record *record,
    const char **why)
{
	return record_decode(arena, kind, node->data, node->len, record, why);
}

struct violation *
violation_add(const struct inspection *state, enum violation_code code, const char *path, const char *text,
    const char *advice)
{
	struct violation_list *broken = state->broken;
	struct violation *one = array_add(&broken->list, &broken->count, &broken->room, sizeof *one);

	*one = (struct violation){ .code = code, .path = path, .text = text, .advice = advice };
	return one;
}

static struct raw_op *
add_operation(struct violation *broken)
{
	assert(broken->op_count < REPAIR_OPS_MAX);
	return &broken->ops[broken->op_count++];
}

void
violation_delete(struct violation *broken, const struct tree_node *node)
{
	/* ZooKeeper does not reveal the version of a znode that may not be read. */
	*add_operation(broken) = (struct raw_op){
		.kind = OP_DELETE, .path = node->path, .version = node->denied ? ANY_VERSION : node->stat.version
	};
}

void
violation_check(struct violation *broken, const struct tree_node *node)
{
	*add_operation(broken) = (struct raw_op){ .kind = OP_CHECK, .path = node->path, .version = node->stat.version };
}

void
violation_set(struct violation *broken, const struct tree_node *node, const char *data, size_t len)
{
	*add_operation(broken) = (struct raw_op){
		.kind = OP_SET, .path = node->path, .version = node->stat.version, .data = data, .len = len
	};
}

void
violation_add_destructive(const struct inspection *state, enum violation_code code, const struct tree_node *node,
    const char *text, const char *advice)
{
	struct violation *one = violation_add(state, code, node->path, text, advice);

	one->destructive = true;
	violation_delete(one, node);
}

const char *
violation_path(const struct inspection *state, struct node node)
{
	char buffer[PATH_BUFFER];
	int len = path_write(state->tree->handle->root, &node, false, buffer, sizeof buffer);

	assert(len >= 0); /* the parts of the node come from paths that were parsed */
	return arena_copy(&state->broken->arena, buffer, (size_t)len);
}

void
violation_create(const struct inspection *state, struct violation *broken, struct node node, const char *data)
{
	*add_operation(broken) = (struct raw_op){ .kind = OP_CREATE,
		.path = violation_path(state, node),
		.data = data,
		.len = data ? strlen(data) : 0,
		.acl = node.kind };
}

const char *
violation_encode(const struct inspection *state, const struct record *record)
{
	size_t len;

	return record_encode(&state->broken->arena, record, &len);
}

void
violation_add_too_new(const struct inspection *state, const struct tree_node *node)
{
	violation_add(state, VIOLATION_INVALID_RECORD, node->path, "was written by a newer version of zkq",
	    "leave it, and check the tree with that version");
}
