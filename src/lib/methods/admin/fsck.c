/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fsck.c: admin.fsck. The cluster keeps running during the check, so the tree is read twice, and only what both
 * readings find is reported. Names of tasks and claims are never reused, so a transient state is not found twice.
 */
#include "config.h"

#include "lib/methods/admin/fsck.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/words.h"
#include "lib/handle/handle.h"
#include "lib/handle/method.h"
#include "lib/methods/admin/invariants.h"
#include "lib/methods/admin/single.h"

#define PASSES_MAX 10 /* a repair may uncover further damage */

struct fsck {
	struct zkq_call *call;
	bool frame; /* only the frame is read; see tree_read_frame() */
	bool repair;
	const char *delete_path; /* destructive repairs are made only at and below this path; NULL = nowhere */
	int64_t repaired, deleted;
	/* The second reading, and the violations that the first one also had. Their paths point into the tree. */
	struct tree tree;
	struct violation_list broken;
};

static int
read_once(const struct fsck *fsck, struct tree *tree, struct violation_list *broken)
{
	struct zkq_call *call = fsck->call;
	const bool has_key = *call->handle->auth != '\0';
	int error;

	if (fsck->frame)
		error = tree_read_frame(tree, call);
	else
		error = tree_read(tree, call, has_key);
	if (error == ZKQ_OK)
		invariants_check(tree, broken);
	return error;
}

static int
compare_violations(const void *a, const void *b)
{
	const struct violation *one = a;
	const struct violation *other = b;
	int order = strcmp(one->path, other->path);

	if (!order)
		order = (int)one->code - (int)other->code;
	if (order)
		return order;
	return strcmp(one->text, other->text);
}

/* Keeps only what is in both lists. */
static void
intersect(struct violation_list *list, struct violation_list *other)
{
	int count = 0;

	if (other->count == 0) {
		list->count = 0;
		return;
	}

	qsort(other->list, (size_t)other->count, sizeof *other->list, compare_violations);
	for (int i = 0; i < list->count; i++)
		if (bsearch(&list->list[i], other->list, (size_t)other->count, sizeof *other->list, compare_violations))
			list->list[count++] = list->list[i];
	list->count = count;
}

static void
forget_reading(struct fsck *fsck)
{
	invariants_free(&fsck->broken);
	tree_free(&fsck->tree);
	fsck->broken = (struct violation_list){ 0 };
	fsck->tree = (struct tree){ 0 };
}

static int
examine(struct fsck *fsck)
{
	struct tree before;
	struct violation_list first = { 0 };

	forget_reading(fsck);
	int error = read_once(fsck, &before, &first);
	if (error == ZKQ_OK && (first.count || !fsck->frame))
		error = read_once(fsck, &fsck->tree, &fsck->broken);
	intersect(&fsck->broken, &first);
	invariants_free(&first);
	tree_free(&before);
	return error;
}

/* ---- findings ---- */

static const char *
printable_path(const struct fsck *fsck, const struct violation *one)
{
	return one->path + strlen(fsck->call->handle->chroot);
}

static json_t *
describe(struct fsck *fsck, const struct violation *one, bool repaired)
{
	const struct violation_type *type = &violation_types[one->code];
	const char *path = printable_path(fsck, one);
	const char *level = type->note ? "note" : "error";
	char *quoted = shell_quote(path);
	json_t *item = json_object();

	put_string(item, "level", repaired ? "repaired" : level);
	put_string(item, "code", type->name);
	put_string(item, "check", type->check);
	put_format(item, "path", "%s", path);
	put_format(item, "value", "%s", one->text);
	if (repaired || !one->op_count)
		put_format(item, "next", "%s", one->advice);
	else if (one->destructive)
		put_format(item, "next", "zkq admin fsck --delete=%s: %s", quoted, one->advice);
	else
		put_format(item, "next", "zkq admin fsck --repair: %s", one->advice);
	if (one->op_count)
		put_string(item, "remedy", one->destructive ? "delete" : "repair");
	free(quoted);
	return item;
}

int
fsck_frame(struct zkq_call *call, json_t *findings)
{
	struct fsck fsck = { .call = call, .frame = true };
	const int error = examine(&fsck);

	for (int i = 0; i < fsck.broken.count; i++)
		add_value(findings, describe(&fsck, &fsck.broken.list[i], false));
	forget_reading(&fsck);
	return error;
}

/* ---- repairs ---- */

/* A repair that deletes something that a user might need must be requested by its path, or by that of an ancestor. */
static bool
is_requested(const struct fsck *fsck, const struct violation *one)
{
	if (!one->destructive)
		return fsck->repair && one->op_count > 0;
	if (!fsck->delete_path)
		return false;

	const char *path = printable_path(fsck, one);
	const size_t len = strlen(fsck->delete_path);
	return has_prefix(path, fsck->delete_path) && (path[len] == '/' || !path[len]);
}

static int
repair_one(struct fsck *fsck, struct violation *one)
{
	const struct raw_request request = { .kind = REQ_MULTI, .ops = one->ops, .op_count = one->op_count };
	struct raw_reply reply;
	const int error = send_single(fsck->call, &request, &reply, NULL);

	assert(!fsck->frame);
	if (error == ZKQ_OK && reply.rc == RC_OK) {
		fsck->repaired++;
		fsck->deleted += one->destructive;
		call_emit(fsck->call, describe(fsck, one, true));
	}
	return error;
}

/* Parents are created before their children, and deleted after them. */
static int
repair_all(struct fsck *fsck)
{
	struct violation *list = fsck->broken.list;
	int error = ZKQ_OK;

	for (int i = 0; i < fsck->broken.count && error == ZKQ_OK; i++)
		if (!list[i].destructive && is_requested(fsck, &list[i]))
			error = repair_one(fsck, &list[i]);

	for (int i = fsck->broken.count; i-- > 0 && error == ZKQ_OK;)
		if (list[i].destructive && is_requested(fsck, &list[i]))
			error = repair_one(fsck, &list[i]);
	return error;
}

static void
report(struct fsck *fsck)
{
	const struct violation_list *broken = &fsck->broken;
	json_t *reply = fsck->call->reply;
	int64_t notes = 0;
	int64_t unrepaired = 0;

	for (int i = 0; i < broken->count; i++) {
		notes += violation_types[broken->list[i].code].note;
		unrepaired += is_requested(fsck, &broken->list[i]);
		call_emit(fsck->call, describe(fsck, &broken->list[i], false));
	}

	if (!fsck->frame) {
		put_int(reply, "znodes", fsck->tree.count);
		put_int(reply, "tasks", broken->tasks);
		put_int(reply, "claims", broken->claims);
		put_int(reply, "results", broken->results);
	}

	put_int(reply, "errors", broken->count - notes);
	put_int(reply, "notes", notes);
	put_int(reply, "repaired", fsck->repaired);
	put_int(reply, "deleted", fsck->deleted);
	put_int(reply, "unrepaired", unrepaired);
}

static int
check_tree(struct zkq_call *call, const json_t *request)
{
	struct fsck fsck = { .call = call,
		.frame = get_bool(request, "quick"),
		.repair = get_bool(request, "repair"),
		.delete_path = get_string(request, "delete") };

	/* A repair relies on the absence of znodes, which a partial reading cannot establish. */
	if (fsck.frame && (fsck.repair || fsck.delete_path))
		return call_fail(call, ZKQ_EREQUEST, "'quick' cannot be combined with 'repair' or 'delete'");

	int error = examine(&fsck);
	if (error == ZKQ_OK && fsck.frame)
		error = tree_require_admin_key(call);

	for (int pass = 0; error == ZKQ_OK && pass < PASSES_MAX; pass++) {
		const int64_t before = fsck.repaired;

		error = repair_all(&fsck);
		if (error != ZKQ_OK || fsck.repaired == before)
			break;
		error = examine(&fsck);
	}

	if (error == ZKQ_OK)
		report(&fsck);
	forget_reading(&fsck);
	return error;
}

/* Every path begins with the empty one, which is probably an unset variable of a script. */
static const char *
check_path(const char *text)
{
	return *text ? NULL : "the path of a znode, as in a finding of fsck";
}

const struct method method_admin_fsck = {
	.name = "admin.fsck",
	.params =
	    (const struct param[]){
		{ .name = "repair", .type = PARAM_BOOLEAN },
		{ .name = "delete", .type = PARAM_STRING, .check = check_path },
		{ .name = "quick", .type = PARAM_BOOLEAN },
		{ .name = "progress", .type = PARAM_BOOLEAN },
		{ 0 },
	    },
	.run = check_tree,
	.items = true,
	.timeout_ms = TREE_TIMEOUT_MS,
	.admin = true,
	.any_root = true,
};
