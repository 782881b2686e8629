/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fsck.c: checks the tree. As the cluster goes on meanwhile, the tree is read twice, and only what both readings find
 * wrong is reported. Names of tasks and claims are never used again, so what was only on its way is not found twice.
 */
#include <stdlib.h>
#include <string.h>

#include "lib/admin/fsck.h"
#include "lib/admin/invariants.h"

struct fsck {
	struct zkq *handle;
	bool frame;
	int stall_ms;
	zkq_finding_fn *found;
	zkq_count_fn *counted;
	void *context;
	struct zkq_fsck_info *info;
	bool repair;
	const char *path; /* drastic repairs are only done here and below; NULL = nowhere */
	enum rc rc;       /* of a repair */
};

#define PASSES_MAX 10 /* one repair may show the next thing */

static int
read_once(struct fsck *fsck, struct tree *tree, struct violation_list *broken)
{
	int error = fsck->frame
	    ? tree_read_frame(tree, fsck->handle, fsck->stall_ms)
	    : tree_read(tree, fsck->handle, *fsck->handle->auth != '\0', fsck->stall_ms, fsck->counted, fsck->context);

	*broken = (struct violation_list){ .count = 0 };
	if (error != ZKQ_OK)
		return error;
	fsck->info->znodes = tree->count;
	invariants_check(tree, broken);
	return broken->failed ? ZKQ_ENOMEM : ZKQ_OK;
}

static int
compare_violations(const void *a, const void *b)
{
	const struct violation *one = a, *other = b;
	int order = strcmp(one->path, other->path);

	if (!order)
		order = strcmp(one->check, other->check);
	return order ? order : strcmp(one->text, other->text);
}

/* Keeps only what is in both lists. */
static void
intersect(struct violation_list *list, struct violation_list *other)
{
	int count = 0;

	if (other->count)
		qsort(other->list, (size_t)other->count, sizeof *other->list, compare_violations);
	for (int i = 0; i < list->count; i++)
		if (other->count &&
		    bsearch(&list->list[i], other->list, (size_t)other->count, sizeof *other->list, compare_violations))
			list->list[count++] = list->list[i];
	list->count = count;
}

/* Gives the tree of the second reading, because the paths of the findings point into it. */
static int
fsck_examine(struct fsck *fsck, struct tree *tree, struct violation_list *broken)
{
	struct tree before;
	struct violation_list first;
	int error = read_once(fsck, &before, &first);

	*tree = (struct tree){ .count = 0 };
	*broken = (struct violation_list){ .count = 0 };
	if (error == ZKQ_OK && (first.count || !fsck->frame))
		error = read_once(fsck, tree, broken);
	if (error == ZKQ_OK)
		intersect(broken, &first);
	invariants_free(&first);
	tree_free(&before);
	return error;
}

static const char *
printable_path(const struct fsck *fsck, const char *path)
{
	return path + strlen(fsck->handle->chroot);
}

static void
on_repair(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply, bool repeated)
{
	struct fsck *fsck = context;

	(void)arg, (void)request, (void)repeated;
	fsck->rc = reply->rc;
}

static int
repair_one(struct fsck *fsck, struct violation *one)
{
	struct raw_request request = { .kind = REQ_MULTI, .ops = one->ops, .op_count = one->op_count };
	int error = pipeline_one(fsck->handle, &request, fsck->stall_ms, on_repair, fsck);

	if (error != ZKQ_OK)
		return error;
	struct zkq_finding finding = { .level = ZKQ_LEVEL_OK,
		.check = one->check,
		.what = printable_path(fsck, one->path),
		.value = one->text,
		.next = one->advice };
	if (fsck->rc == RC_OK) {
		fsck->info->repaired++;
		fsck->info->deleted += one->drastic;
		fsck->found(fsck->context, &finding);
	}
	return ZKQ_OK;
}

/*
 * Whether the caller wants this repair. One that deletes something a person might need must be asked for by its path,
 * or that of a folder above it.
 */
static bool
is_wanted(const struct fsck *fsck, const struct violation *one)
{
	size_t len = fsck->path ? strlen(fsck->path) : 0;
	const char *path = printable_path(fsck, one->path);

	if (!one->drastic)
		return fsck->repair && one->op_count;
	return fsck->path && strncmp(path, fsck->path, len) == 0 && (path[len] == '/' || !path[len]);
}

/* Folders are made before what lies in them, and deleted after it. */
static int
repair_all(struct fsck *fsck, struct violation_list *broken)
{
	int error = ZKQ_OK;

	for (int i = 0; i < broken->count && error == ZKQ_OK; i++)
		if (!broken->list[i].drastic && is_wanted(fsck, &broken->list[i]))
			error = repair_one(fsck, &broken->list[i]);
	for (int i = broken->count; i-- > 0 && error == ZKQ_OK;)
		if (broken->list[i].drastic && is_wanted(fsck, &broken->list[i]))
			error = repair_one(fsck, &broken->list[i]);
	return error;
}

/* Quotes text for a shell. */
static const char *
shell_quote(struct arena *arena, const char *path)
{
	const char *safe = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-:=+,";
	char *text = path[strspn(path, safe)] ? arena_alloc(arena, 4 * strlen(path) + 3) : NULL, *to = text;

	if (!text)
		return path;
	*to++ = '\'';
	for (; *path; path++) {
		if (*path == '\'')
			to = stpcpy(to, "'\\'");
		*to++ = *path;
	}
	*to = '\'';
	return text;
}

/* The advice, as a command if there is one. */
static const char *
remedy_of(const struct fsck *fsck, struct arena *arena, const struct violation *one)
{
	const char *next = one->advice;

	if (one->op_count && one->drastic)
		next = arena_printf(arena, "zkq admin fsck --delete=%s: %s",
		    shell_quote(arena, printable_path(fsck, one->path)), one->advice);
	else if (one->op_count)
		next = arena_printf(arena, "zkq admin fsck --repair: %s", one->advice);
	return next ? next : one->advice;
}

static void
report_violations(const struct fsck *fsck, struct violation_list *broken)
{
	for (int i = 0; i < broken->count; i++) {
		const struct violation *one = &broken->list[i];
		struct zkq_finding finding = { .level = one->level,
			.check = one->check,
			.what = printable_path(fsck, one->path),
			.value = one->text,
			.next = remedy_of(fsck, &broken->arena, one) };

		fsck->info->errors += one->level == ZKQ_LEVEL_ERROR;
		fsck->info->unrepaired += is_wanted(fsck, one);
		fsck->info->notes += one->level != ZKQ_LEVEL_ERROR;
		fsck->found(fsck->context, &finding);
	}
	fsck->info->tasks = broken->tasks;
	fsck->info->claims = broken->claims;
	fsck->info->results = broken->results;
	fsck->info->dead = broken->dead;
}

/* Repairs, looks again, as one repair may uncover the next damage, and reports what is left. */
static int
fsck_check(struct fsck *fsck)
{
	for (int pass = 0;; pass++) {
		struct tree tree;
		struct violation_list broken;
		int64_t before = fsck->info->repaired;
		int error = fsck_examine(fsck, &tree, &broken);
		if (error == ZKQ_OK && pass < PASSES_MAX)
			error = repair_all(fsck, &broken);
		bool more = error == ZKQ_OK && fsck->info->repaired > before;
		if (error == ZKQ_OK && !more)
			report_violations(fsck, &broken);
		invariants_free(&broken);
		tree_free(&tree);
		if (!more)
			return error;
	}
}

int
zkq_fsck_sync(struct zkq *handle, int flags, const char *path, int timeout_ms, zkq_finding_fn *found,
    zkq_count_fn *counted, void *context, struct zkq_fsck_info *info)
{
	struct fsck fsck = { .handle = handle,
		.repair = flags & ZKQ_FSCK_REPAIR,
		.path = path,
		.stall_ms = timeout_ms,
		.found = found,
		.counted = counted,
		.context = context,
		.info = info };

	if (handle->inside || !found || !info)
		return ZKQ_EINVAL;
	memset(info, 0, sizeof *info);
	return fsck_check(&fsck);
}

static void
add_finding(void *context, const struct zkq_finding *finding)
{
	json_t *item = add_value(context, json_object());

	put_string(item, "level", finding->level == ZKQ_LEVEL_ERROR ? "error" : "note");
	put_format(item, "path", "%s", finding->what);
	put_format(item, "value", "%s", finding->value);
	put_format(item, "next", "%s", finding->next);
}

struct frame_check {
	struct zkq_options options;
	struct fsck fsck;
	int error;
};

/* The check blocks, so it needs a handle of its own. */
static void
check_frame(void *context)
{
	struct frame_check *check = context;

	check->error = zkq_open(&check->options, &check->fsck.handle);
	if (check->error == ZKQ_OK)
		check->error = fsck_check(&check->fsck);
	zkq_close(check->fsck.handle);
}

int
fsck_frame(struct zkq_call *call, json_t *findings)
{
	const struct zkq *handle = call->handle;
	struct zkq_fsck_info info = { 0 };
	struct frame_check check = { .options = { .hosts = handle->connect_string,
					 .root = handle->relative_root,
					 .auth = handle->auth,
					 .flags = ZKQ_ANY_TREE },
		.fsck = {
		    .frame = true, .stall_ms = 10000, .found = add_finding, .context = findings, .info = &info } };

	call_blocking(call, check_frame, &check);
	call_progress(call);
	return check.error;
}
