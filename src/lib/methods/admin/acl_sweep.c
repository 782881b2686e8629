/* SPDX-License-Identifier: Apache-2.0 */
/*
 * acl_sweep.c: walks the tree, and gives every znode the ACL for a set of access keys.
 *
 * Each znode takes up to three requests, whose replies all go to on_reply(): its ACL is read, then set if it differs,
 * and only then are its children listed. keys.c explains that order, and repeats the walk.
 */
#include "config.h"

#include "lib/methods/admin/acl_sweep.h"

#include <assert.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "core/util/array.h"
#include "lib/handle/handle.h"
#include "lib/handle/method.h"
#include "lib/methods/schedule/record.h"
#include "zk/pin_set.h"

#define PROGRESS_MS 100
#define OUTSTANDING_MAX 400

int
acl_sweep_pause_until(struct zkq_call *call, int64_t until_ms)
{
	const int64_t timeout_ms = call->timeout_ms;
	int error = ZKQ_OK;

	call_set_timeout(call, -1);
	while (error == ZKQ_OK && link_now_ms() < until_ms)
		error = call_wait(call, until_ms);
	call_set_timeout(call, timeout_ms);
	return error;
}

void
acl_sweep_emit_finding(struct zkq_call *call, const char *code, const char *path, const char *message)
{
	json_t *item = json_object();

	put_string(item, "code", code);
	put_string(item, "path", path);
	put_format(item, "message", "%s", message);
	call_emit(call, item);
}

void
acl_sweep_make_acl(const struct sweep *sweep, enum node_kind kind, const char *queue, const struct znode_stat *stat,
    struct sealed_acl *acl)
{
	acl->count = acl_for(kind, queue, &sweep->keys, true, acl->entries);
	if (stat)
		trust_seal(acl, sweep->change.admin, stat);
}

/* ---- znodes ---- */

static raw_reply_fn on_reply;

/* Takes ownership of path. */
static void
add_path(struct sweep *sweep, char *path)
{
	*(char **)array_add(&sweep->paths, &sweep->count, &sweep->room, sizeof path) = path;
}

static bool
is_above(const struct sweep *sweep, const char *path)
{
	return strlen(path) < strlen(sweep->handle->root);
}

/* Reports each znode only once, although every pass finds it. */
static void
report_znode(struct sweep *sweep, const char *code, const char *path, const char *problem)
{
	if (strlen(path) > strlen(sweep->handle->chroot))
		path += strlen(sweep->handle->chroot);
	if (json_object_get(sweep->reported, path))
		return;
	put_bool(sweep->reported, path, true);
	acl_sweep_emit_finding(sweep->call, code, path, arena_printf(&sweep->call->arena, "%s: %s", path, problem));
}

/*
 * Returns whether a znode whose ACL cannot be set leaves the sweep incomplete. If one key is replaced or removed, that
 * is not so where limited keys create znodes, or their holders could make every such change fail. The exception is the
 * queue of a team key that is being revoked, because the old key may still submit tasks through the znode.
 */
static bool
leaves_incomplete(const struct sweep *sweep, const char *path)
{
	if (sweep->mode < SWEEP_ROTATE || is_above(sweep, path))
		return true;
	const char *relative = path + strlen(sweep->handle->root);
	if (fnmatch("/assign/*", relative, 0) == 0 || fnmatch("/workers/*", relative, 0) == 0)
		return false;
	if (fnmatch("/queues/*/*/*", relative, 0) != 0)
		return true;

	const bool changes_team_key = sweep->only.queue[0] && (sweep->only.role == ROLE_TEAM || sweep->change.queue);
	return sweep->mode >= SWEEP_REVOKE && changes_team_key;
}

static void
report_skipped(struct sweep *sweep, const char *path, const char *problem)
{
	sweep->skipped++;
	report_znode(sweep, "SkippedZnode", path, arena_printf(&sweep->call->arena, "warning: %s", problem));
}

/* Counts and reports a znode that keeps an ACL chosen by another client. */
static void
report_unchanged(struct sweep *sweep, const char *path, const char *problem)
{
	if (leaves_incomplete(sweep, path)) {
		sweep->refused++;
		report_znode(sweep, "NotClosed", path, problem);
	} else {
		report_skipped(sweep, path, problem);
	}
}

/* Counts a change of an ACL, and reports the znode if another client keeps undoing such changes. */
static void
count_change(struct sweep *sweep, const char *path)
{
	const char *problem = "another client keeps creating or changing it with a different ACL; stop that client";
	struct node node;

	sweep->changed++;
	if (sweep->pass != PASS_CONTESTED)
		return;
	if (path_parse(sweep->handle->root, path, &node) && node.queue[0])
		problem = arena_printf(&sweep->call->arena,
		    "%s, or remove the keys that can write to queue %s with 'zkq admin key NAME --remove'", problem,
		    node.queue);
	report_unchanged(sweep, path, problem);
}

/*
 * Any worker key can imitate a worker that keeps its token, so the caller can override this failure. Adding a limited
 * key revokes nothing, and does not fail.
 */
static void
report_old_token(struct sweep *sweep, const char *path, const struct node *node)
{
	struct arena *arena = &sweep->call->arena;
	const char *daemon = node->kind == NODE_LOGKEY || node->kind == NODE_FILEKEY ? "worker" : "store";
	const char *problem = arena_printf(arena,
	    "%s %s still accepts its old output token for queue %s: restart it; if there is no such %s, a "
	    "holder of a %s key has forged this znode",
	    daemon, node->worker, node->queue, daemon, daemon);

	if (sweep->force || (sweep->change.name && sweep->mode < SWEEP_REVOKE)) {
		report_skipped(sweep, path, problem);
	} else {
		sweep->refused++;
		report_znode(sweep, "OldOutputToken", path, arena_printf(arena, "%s: ignore it with --force", problem));
	}
}

static bool
has_entry(const struct raw_acl *want, const struct raw_reply *reply)
{
	for (int i = 0; i < reply->acl_count; i++) {
		const struct raw_acl *entry = &reply->acl[i];

		if (entry->perms == want->perms && strcmp(entry->scheme, want->scheme) == 0 &&
		    strcmp(entry->id, want->id) == 0)
			return true;
	}
	return false;
}

static bool
has_acl(const struct sealed_acl *want, const struct raw_reply *reply)
{
	for (int i = 0; i < want->count; i++)
		if (!has_entry(&want->entries[i], reply))
			return false;
	return reply->acl_count == want->count;
}

/*
 * Returns whether to add a seal (zk/trust.h) when the znode's ACL is replaced. A record that other clients may still
 * change only gets the restricted ACL at first. If its data is still unchanged in the next pass, it is sealed then.
 */
static bool
deserves_seal(const struct sweep *sweep, const struct node *node, const struct raw_reply *reply)
{
	const enum node_kind kind = node->kind;
	const char *auth = sweep->handle->auth;
	const bool record = trust_is_user_record(kind);

	if (!trust_is_guarded(kind))
		return kind == NODE_ROOT;
	if (sweep->adopt || (!record && sweep->mode < SWEEP_ROTATE))
		return true;
	if (trust_admits_others(node, PERM_CHANGE, &sweep->keys, auth, reply))
		return false;
	if (reply->stat.acl_version == 0 || trust_is_sealed(NULL, auth, reply))
		return true;
	return record && reply->stat.version == 0;
}

static void
set_acl(struct sweep *sweep, const char *path, const struct sealed_acl *acl, bool has_children)
{
	struct raw_request set = { .kind = REQ_SET_ACL, .path = path, .acl = acl->entries, .acl_count = acl->count };

	assert(!sweep->dry_run && acl->count > 0);
	call_send(sweep->call, &set, on_reply, sweep, has_children);
}

static void
list_children(struct sweep *sweep, const char *path, bool has_children)
{
	if (has_children)
		call_send(sweep->call, &(struct raw_request){ .kind = REQ_LIST, .path = path }, on_reply, sweep, 0);
}

/* The path of an order does not name the queue of its claim, so the order keeps the queue that its ACL names. */
static void
find_order_queue(const struct raw_reply *reply, char queue[QUEUE_NAME_MAX + 1])
{
	struct access_key key;

	for (int i = 0; i < reply->acl_count; i++)
		if (acl_parse_name(reply->acl[i].id, &key) && key.role == ROLE_WORKER && key.queue[0])
			strcpy(queue, key.queue);
}

/* Recreates a schedule; see is_forgeable() in zk/trust.c. arg is the mzxid that was examined. */
static void
on_schedule(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply,
    bool repeated)
{
	struct sweep *sweep = context;
	struct arena *arena = &sweep->call->arena;

	if (reply->rc != RC_OK || reply->stat.mzxid != (int64_t)arg)
		return;
	const char *old = arena_copy(arena, reply->data, reply->len);
	const char *data = schedule_keep_creation(arena, old, old, reply->stat.ctime_ms);
	char *parent = arena_string(arena, request->path);
	struct raw_op ops[] = { { .kind = OP_DELETE, .path = request->path, .version = reply->stat.version },
		{ .kind = OP_CREATE, .path = request->path, .data = data, .len = strlen(data), .acl = NODE_SCHEDULE },
		{ .kind = OP_SET, .path = parent, .version = sweep->parent_version } };

	*strrchr(parent, '/') = '\0';
	call_send(sweep->call, &(struct raw_request){ .kind = REQ_MULTI, .ops = ops, .op_count = 3 }, on_reply, sweep,
	    0);
}

static void
on_schedule_parent(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply,
    bool repeated)
{
	struct sweep *sweep = context;

	sweep->parent_version = reply->stat.version;
}

/*
 * A schedule that another client has recreated can have its old version again, so the transaction also requires the
 * version of the parent, which every change increments. Schedules are therefore recreated one at a time.
 */
static int
recreate_schedules(struct sweep *sweep)
{
	struct zkq_call *call = sweep->call;
	const char *path;
	json_t *mzxid;

	json_object_foreach (sweep->schedules, path, mzxid) {
		const char *parent = arena_copy(&call->arena, path, (size_t)(strrchr(path, '/') - path));

		call_send(call, &(struct raw_request){ .kind = REQ_EXISTS, .path = parent }, on_schedule_parent, sweep,
		    0);
		int error = call_drain(call, 0);
		if (error != ZKQ_OK)
			return error;
		call_send(call, &(struct raw_request){ .kind = REQ_GET, .path = path }, on_schedule, sweep,
		    (uint64_t)json_integer_value(mzxid));
		error = call_drain(call, 0);
		if (error != ZKQ_OK)
			return error;
	}
	return ZKQ_OK;
}

/* Returns whether a schedule must be recreated, so that the limited keys of its queue can trust it. */
static bool
needs_recreation(const struct sweep *sweep, const struct node *node, const struct raw_reply *reply)
{
	if (node->kind != NODE_SCHEDULE || reply->stat.version == 0 || reply->stat.children > 0)
		return false;
	for (int i = 0; i < sweep->keys.count; i++)
		if (sweep->keys.list[i].role != ROLE_ADMIN && acl_rights(&sweep->keys.list[i], node->kind, node->queue))
			return true;
	return false;
}

static void
take_acl(struct sweep *sweep, const char *path, const struct raw_reply *reply)
{
	bool has_children = reply->stat.children > 0;
	struct sealed_acl acl;
	struct node node;

	if (strcmp(path + strlen(sweep->handle->root), "/" PIN_GRANDPARENT) == 0)
		return; /* see key_pins.h */
	sweep->znodes++;
	if (!path_parse(sweep->handle->root, path, &node) || node.kind == NODE_FOREIGN) {
		sweep->foreign_znodes++;
		report_znode(sweep, "ForeignZnode", path, "does not belong to zkq; left unchanged");
		return;
	}

	if (node.kind == NODE_QUEUE && sweep->only.queue[0] && strcmp(node.queue, sweep->only.queue) != 0)
		return;
	if (node.kind == NODE_ORDER)
		find_order_queue(reply, node.queue);
	else if (node.kind == NODE_ASSIGNMENT)
		trust_worker_queue(reply->acl, reply->acl_count, node.queue);
	const char *queue = node.queue;
	if (node.kind == NODE_ASSIGNMENT && *queue && strcmp(queue, sweep->only.queue) == 0)
		sweep->assignments++;
	acl_sweep_make_acl(sweep, node.kind, queue, NULL, &acl);
	const bool created_closed = reply->stat.acl_version == 0 && has_acl(&acl, reply);

	/* Clients without a key may have read this output token. A persistent znode is not the token of any worker. */
	if (node_has_token(node.kind) && reply->stat.owner && !created_closed) {
		add_string(sweep->old_tokens, path);
		/*
		 * The worker is replacing this znode. A change of its ACL might reach the new one, which would then
		 * look like an old one permanently.
		 */
		if (sweep->pass != PASS_FINAL && !sweep->dry_run)
			return;
		if (sweep->pass == PASS_FINAL && !sweep->repeats_tokens)
			report_old_token(sweep, path, &node);
	}

	const bool seal = (!created_closed || node.kind == NODE_ROOT) && deserves_seal(sweep, &node, reply);
	if (seal)
		acl_sweep_make_acl(sweep, node.kind, queue, &reply->stat, &acl);
	if (seal && !sweep->dry_run && needs_recreation(sweep, &node, reply)) {
		count_change(sweep, path); /* the next pass verifies it */
		put_int(sweep->schedules, path, reply->stat.mzxid);
	} else if (has_acl(&acl, reply) || (node.kind == NODE_ROOT && sweep->change.name)) {
		list_children(sweep, path, has_children);
	} else if (sweep->dry_run) {
		sweep->changed++;
		list_children(sweep, path, has_children);
	} else {
		set_acl(sweep, path, &acl, has_children);
	}
}

/*
 * Handles an ancestor of the root. Ancestors are left alone unless zkq created them, which shows in an ACL that lets
 * only this client's keys change them.
 */
static void
handle_ancestor(struct sweep *sweep, const char *path, const struct raw_reply *reply)
{
	struct sealed_acl acl;

	if (reply->rc != RC_OK)
		return;
	for (int i = 0; i < reply->acl_count; i++)
		if (!acl_find_key(sweep->handle->auth, reply->acl[i].id))
			return;

	acl_sweep_make_acl(sweep, NODE_FOREIGN, "", NULL, &acl);
	if (has_acl(&acl, reply))
		return;
	if (sweep->dry_run)
		sweep->changed++;
	else
		set_acl(sweep, path, &acl, false);
}

static void
on_reply(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply, bool repeated)
{
	struct sweep *sweep = context;

	if (reply->rc == RC_NONODE || request->kind == REQ_MULTI)
		return; /* the znode has been deleted or moved meanwhile */
	if (request->kind == REQ_ACL && is_above(sweep, request->path)) {
		handle_ancestor(sweep, request->path, reply);
	} else if (reply->rc == RC_NOAUTH && !is_above(sweep, request->path)) {
		report_unchanged(sweep, request->path,
		    "not allowed to change its ACL; its owner can still change it, and may be able to run commands: "
		    "delete it with 'zkq admin fsck --delete=PATH' or, if it has children, with 'deleteall' in "
		    "zkCli.sh, as its owner or as ZooKeeper's superuser");
	} else if (reply->rc != RC_OK) {
		sweep->refused++;
		report_znode(sweep, "NotClosed", request->path, zkq_strerror(error_of_rc(reply->rc)));
	} else if (request->kind == REQ_ACL) {
		take_acl(sweep, request->path, reply);
	} else if (request->kind == REQ_LIST) {
		for (int i = 0; i < reply->child_count; i++)
			add_path(sweep, xasprintf("%s/%s", request->path, reply->children[i]));
	} else {
		count_change(sweep, request->path);
		list_children(sweep, request->path, arg);
	}
}

static void
emit_progress(struct sweep *sweep)
{
	if (link_now_ms() < sweep->progress_ms || !get_bool(sweep->call->request, "progress"))
		return;
	sweep->progress_ms = link_now_ms() + PROGRESS_MS;
	call_emit(sweep->call,
	    json_pack("{s{sI sI}}", "progress", "znodes", (json_int_t)sweep->znodes, "changed",
		(json_int_t)sweep->changed));
}

/* Processes the paths that were added, and all znodes below them. */
static int
process_paths(struct sweep *sweep)
{
	struct zkq_call *call = sweep->call;
	int error = ZKQ_OK;
	int next = 0;

	json_array_clear(sweep->old_tokens);
	sweep->schedules = json_object();
	while (error == ZKQ_OK && next < sweep->count) {
		char *path = sweep->paths[next++];

		call_send(call, &(struct raw_request){ .kind = REQ_ACL, .path = path }, on_reply, sweep, 0);
		free(path);
		if (next == sweep->count)
			error = call_drain(call, 0);
		else if (call->outstanding >= OUTSTANDING_MAX)
			error = call_drain(call, OUTSTANDING_MAX / 2);
		emit_progress(sweep);
	}

	while (next < sweep->count)
		free(sweep->paths[next++]);
	sweep->count = 0;
	if (error == ZKQ_OK)
		error = recreate_schedules(sweep);
	json_decref(sweep->schedules);
	sweep->schedules = NULL;
	return error;
}

int
acl_sweep_run_pass(struct sweep *sweep)
{
	assert(sweep->count == 0);
	sweep->znodes = sweep->foreign_znodes = sweep->refused = sweep->skipped = sweep->assignments = 0;

	const char *root = sweep->handle->root;
	for (const char *slash = strchr(root + 1, '/'); slash; slash = strchr(slash + 1, '/'))
		add_path(sweep, xstrndup(root, (size_t)(slash - root)));
	add_path(sweep, xstrdup(root));
	return process_paths(sweep);
}

int
acl_sweep_check_tokens(struct sweep *sweep)
{
	const int64_t znodes = sweep->znodes;
	const int64_t foreign_znodes = sweep->foreign_znodes;

	EACH_ITEM (old_token, sweep->old_tokens)
		add_path(sweep, xstrdup(json_string_value(old_token)));
	const int error = process_paths(sweep);

	sweep->znodes = znodes;
	sweep->foreign_znodes = foreign_znodes;
	return error;
}
