/* SPDX-License-Identifier: Apache-2.0 */
/*
 * keys.c: admin.secure, which closes the tree (restricts it to the holders of some access keys), and admin.keys.
 *
 * First the root is closed and sealed: its ACL gets an entry that proves that a key holder has set it (zk/trust.h).
 * Only then is its record written, which no former client can undo: from then on all programs create znodes with ACLs
 * for these keys. Then the ACL of every znode is changed, parents first. Once a parent is done, no client without a key
 * can create children below it, so a later listing misses nothing. This is repeated until nothing is left to change.
 * Last, the method waits until all workers have replaced their output tokens, the secrets for fetching task output. It
 * may be interrupted at any point, and resumes when it is called again. Adding, revoking or removing a limited key is
 * the same sweep, except that the root's ACL and the znodes of other queues stay as they are.
 */
#include "config.h"

#include "lib/admin/keys.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "core/util/alloc.h"
#include "core/util/array.h"
#include "core/util/rng.h"
#include "lib/admin/key_change.h"
#include "lib/admin/single.h"
#include "lib/api/method.h"
#include "lib/cluster/queue.h"
#include "lib/cluster/worker.h"
#include "lib/handle/connect.h"

#define PASSES_MAX 20        /* another client might keep changing ACLs or the root; then the sweep fails */
#define TOKENS_WAIT_MS 15000 /* for workers to replace their output tokens */
#define POLL_MS 200
#define PROGRESS_MS 100
#define OUTSTANDING_MAX 400
#define MARK_SIZE 128

struct sweep {
	struct zkq_call *call;
	struct zkq *handle;
	struct key_change change;
	struct keys before, keys; /* the access keys that opened the tree, and those that are to open it */
	struct access_key only;   /* the queue of the limited key that changes; no other queue is affected */
	bool dry_run, rotate, force;
	bool adopt;      /* the tree was not closed, so the caller vouches for all that it contains */
	bool final_pass; /* old output tokens are reported as refused */
	/* Counts of this pass: */
	int64_t znodes;
	int64_t strangers;   /* foreign znodes; they and their descendants are not changed */
	int64_t refused;     /* znodes that we may not change, and output tokens that were not replaced */
	int64_t assignments; /* assignment znodes that are limited to one queue, that of "only" */
	json_t *old_tokens;  /* the paths of the output tokens that workers have yet to replace */
	int64_t changed;     /* ACLs, in all passes */
	json_t *reported;    /* has a member for the path of each finding */
	char **paths;        /* to be processed; each is allocated */
	int count, room;
	int64_t progress_ms;    /* when the next progress item is due */
	struct raw_reply reply; /* the reply to the last single request */
};

static int
send_request(struct sweep *sweep, const struct raw_request *request)
{
	return send_single(sweep->call, request, &sweep->reply, NULL);
}

/* Unlike call_sleep(), this does not count toward the timeout of the call. */
static int
pause_until(struct zkq_call *call, int64_t until_ms)
{
	const int64_t timeout_ms = call->timeout_ms;
	int error = ZKQ_OK;

	call_set_timeout(call, -1);
	while (error == ZKQ_OK && link_now_ms() < until_ms)
		error = call_wait(call, until_ms);
	call_set_timeout(call, timeout_ms);
	return error;
}

static void
emit_finding(struct zkq_call *call, const char *code, const char *path, const char *message)
{
	json_t *item = json_object();

	put_string(item, "code", code);
	put_string(item, "path", path);
	put_format(item, "message", "%s", message);
	call_emit(call, item);
}

static int
report_contested(struct sweep *sweep)
{
	put_string(sweep->call->error, "code", "Contested");
	return call_fail(sweep->call, ZKQ_EBUSY,
	    "the tree at %s is not closed: another client keeps changing its ACLs or its root; stop that client, and "
	    "try again",
	    sweep->handle->relative_root);
}

/* ---- the root's record ---- */

static int
read_root(struct sweep *sweep, struct record *record)
{
	struct raw_request request = { .kind = REQ_GET, .path = sweep->handle->root };
	const char *why;
	int error = send_request(sweep, &request);

	if (error != ZKQ_OK)
		return error;
	if (sweep->reply.rc != RC_OK)
		return sweep->reply.rc == RC_NONODE ? ZKQ_ENOTREE : error_of_rc(sweep->reply.rc);
	const bool good =
	    record_decode(&sweep->call->arena, REC_ROOT, sweep->reply.data, sweep->reply.len, record, &why);
	return good && record->root.format ? ZKQ_OK : ZKQ_ENOTREE;
}

/* Applies the change to a record of the root, and makes the result the goal of the sweep. */
static int
apply_change(struct sweep *sweep, struct rec_root *root, const struct znode_stat *stat)
{
	const char *problem = key_change_apply(&sweep->change, root, stat, &sweep->call->arena);

	if (problem)
		return call_fail(sweep->call, ZKQ_ECONFIG, "%s", problem);
	acl_load_keys(&sweep->keys, root, sweep->handle->auth);
	return ZKQ_OK;
}

static bool
has_key(const struct keys *keys, const char *id)
{
	for (int i = 0; i < keys->count; i++)
		if (strcmp(keys->list[i].id, id) == 0)
			return true;
	return false;
}

/* Returns how many of the keys are also among the others. */
static int
count_common(const struct keys *keys, const struct keys *others)
{
	int count = 0;

	for (int i = 0; i < keys->count; i++)
		count += has_key(others, keys->list[i].id);
	return count;
}

/*
 * Writes the keys into the record of the root, even if they are there, because the write makes all programs check the
 * root again. The leader writes there, too, so this may take several tries.
 */
static int
write_root(struct sweep *sweep, bool closing)
{
	for (int i = 0; i < PASSES_MAX; i++) {
		struct raw_op op = { .kind = OP_SET, .path = sweep->handle->root };
		struct raw_request request = { .kind = REQ_MULTI, .ops = &op, .op_count = 1 };
		struct record record;
		int error = read_root(sweep, &record);

		if (error != ZKQ_OK || (error = apply_change(sweep, &record.root, &sweep->reply.stat)) != ZKQ_OK)
			return error;
		record.root.closing = closing;
		op.version = sweep->reply.stat.version;
		op.data = record_encode(&sweep->call->arena, &record, &op.len);
		if ((error = send_request(sweep, &request)) != ZKQ_OK)
			return error;
		if (sweep->reply.rc != RC_BADVERSION)
			return error_of_rc(sweep->reply.rc);
	}
	return ZKQ_EBUSY;
}

/* Fails if the caller lacks the newest admin key of the tree, and would revoke it by mistake. */
static int
compare_keys(struct sweep *sweep)
{
	const struct keys *before = &sweep->before;
	bool known = false;

	for (int i = 0; i < before->count; i++)
		known |= before->list[i].role == ROLE_ADMIN && acl_find_key(sweep->change.admin, before->list[i].id);
	if (!known || acl_find_key(sweep->change.admin, before->list[0].id))
		return ZKQ_OK;
	put_string(sweep->call->error, "hint",
	    "copy the current key file to this machine, or use --force to revoke that key");
	return call_fail(sweep->call, ZKQ_ECONFIG, "nothing was changed: the tree has a newer key than yours");
}

/* ---- the root's ACL ---- */

/* Builds the ACL for a znode. stat is that of the znode if it is to be sealed, and otherwise NULL. */
static void
make_acl(const struct sweep *sweep, enum node_kind kind, const char *queue, const struct znode_stat *stat,
    struct sealed_acl *acl)
{
	acl->count = acl_for(kind, queue, &sweep->keys, true, acl->entries);
	if (stat)
		trust_seal(acl, sweep->change.admin, stat);
}

static int
send_to_root(struct sweep *sweep, enum zk_request_kind kind, const struct sealed_acl *acl)
{
	struct raw_request request = { .kind = kind,
		.path = sweep->handle->root,
		.acl = acl ? acl->entries : NULL,
		.acl_count = acl ? acl->count : 0 };
	int error = send_request(sweep, &request);

	if (error != ZKQ_OK)
		return error;
	return sweep->reply.rc == RC_NONODE ? ZKQ_ENOTREE : error_of_rc(sweep->reply.rc);
}

static int
seal_root(struct sweep *sweep)
{
	struct sealed_acl acl;
	int error = send_to_root(sweep, REQ_EXISTS, NULL);

	make_acl(sweep, NODE_ROOT, "", &sweep->reply.stat, &acl);
	return error == ZKQ_OK ? send_to_root(sweep, REQ_SET_ACL, &acl) : error;
}

/* Sets the goal of the sweep to the admin keys of the change alone. */
static int
load_admin_keys(struct sweep *sweep)
{
	return apply_change(sweep, &(struct rec_root){ 0 }, &(struct znode_stat){ 0 });
}

int
keys_seal_root(struct zkq_call *call)
{
	struct sweep sweep = { .call = call, .handle = call->handle };
	char *end;

	key_change_split(&sweep.change, call->handle->auth, &call->arena);
	sweep.change.admin = end = arena_string(&call->arena, sweep.change.admin);
	for (int i = 0; i < KEYS_MAX && *end; i++)
		end = strchr(end, '\n') + 1;
	*end = '\0';
	int error = load_admin_keys(&sweep);
	if (error == ZKQ_OK)
		error = seal_root(&sweep);
	acl_free_keys(&sweep.keys);
	return error;
}

/* Reads the root, and determines the keys that the tree has and is to have. */
static int
examine_root(struct sweep *sweep)
{
	const struct node root = node_plain(NODE_ROOT);
	struct record record;
	int error = read_root(sweep, &record);

	if (error != ZKQ_OK || (error = send_to_root(sweep, REQ_ACL, NULL)) != ZKQ_OK)
		return error;
	acl_load_keys(&sweep->before, &record.root, sweep->handle->auth);
	if (acl_is_limited(&sweep->before)) {
		error_put_missing_key(sweep->handle, sweep->call->error, "admin");
		return ZKQ_ENOAUTH;
	}
	const bool closed = trust_is_sealed(NULL, sweep->handle->auth, &sweep->reply) &&
	    !trust_admits_others(&root, PERM_CHANGE, &sweep->keys, sweep->handle->auth, &sweep->reply);
	if (sweep->change.name && (!closed || record.root.closing || !record.root.key_count)) {
		put_string(sweep->call->error, "code", "NoKey");
		return call_fail(sweep->call, ZKQ_EINVAL,
		    "the tree at %s is not protected by an admin key; run 'zkq admin secure' first",
		    sweep->handle->relative_root);
	}
	sweep->adopt = record.root.closing || (!closed && !sweep->rotate);
	/* Limited keys are trusted only if they were added by an admin key that remains. */
	sweep->change.replace_limited = sweep->adopt || (!sweep->rotate && !count_common(&sweep->keys, &sweep->before));
	return apply_change(sweep, &record.root, &sweep->reply.stat);
}

static int
close_root(struct sweep *sweep)
{
	int error;

	if (sweep->dry_run)
		return ZKQ_OK;
	if (sweep->change.name)
		return write_root(sweep, false);
	/*
	 * Mark the root record as "closing" before sealing it, or the tree would count as closed before all ACLs are
	 * set. Other clients can still undo this first write.
	 */
	if (sweep->adopt && (error = write_root(sweep, true)) != ZKQ_OK && error != ZKQ_EBUSY)
		return error;
	error = seal_root(sweep);
	return error == ZKQ_OK ? write_root(sweep, sweep->adopt) : error;
}

/* ---- a new tree ---- */

/* Creates the ancestors of the root, such as a new chroot. */
static int
make_parents(struct sweep *sweep)
{
	char *path = arena_string(&sweep->call->arena, sweep->handle->root);
	int error = ZKQ_OK;

	for (char *slash = strchr(path + 1, '/'); slash && error == ZKQ_OK; slash = strchr(slash + 1, '/')) {
		struct raw_op op = { .kind = OP_CREATE, .path = path, .acl = NODE_ROOT };
		struct raw_request request = { .kind = REQ_MULTI, .ops = &op, .op_count = 1 };

		*slash = '\0';
		error = send_request(sweep, &request);
		*slash = '/';
	}
	return error;
}

/* Creates the tree in one transaction, so that no client sees it incomplete. */
static int
make_tree(struct sweep *sweep)
{
	struct record record = { .kind = REC_ROOT, .root.format = TREE_FORMAT };
	struct raw_op ops[TREE_PARTS];
	struct raw_request request = { .kind = REQ_MULTI, .ops = ops, .op_count = TREE_PARTS };
	struct rng rng;
	uint64_t seed;
	char cluster[TOKEN_LEN + 1];
	int error = make_parents(sweep);

	if (error != ZKQ_OK || getrandom(&seed, sizeof seed, 0) != sizeof seed)
		return error != ZKQ_OK ? error : ZKQ_ESYSTEM;
	rng_seed(&rng, seed);
	rng_token(&rng, cluster, TOKEN_LEN);
	record.root.cluster = cluster;
	key_change_apply(&sweep->change, &record.root, &(struct znode_stat){ 0 }, &sweep->call->arena);
	sweep->change.replace_limited = true; /* their seals can only be computed once the root exists */
	for (int i = 0; i < TREE_PARTS; i++) {
		struct node node = tree_part(i);
		char path[PATH_BUFFER];
		int len = path_write(sweep->handle->root, &node, false, path, sizeof path);

		ops[i] = (struct raw_op){ .kind = OP_CREATE,
			.acl = node.kind,
			.path = len < 0 ? NULL : arena_copy(&sweep->call->arena, path, (size_t)len) };
	}
	ops[0].data = record_encode(&sweep->call->arena, &record, &ops[0].len);
	error = send_request(sweep, &request);
	if (error != ZKQ_OK)
		return error;
	if (sweep->reply.rc != RC_OK)
		return sweep->reply.rc == RC_NODEEXISTS ? ZKQ_EEXIST : error_of_rc(sweep->reply.rc);
	if ((error = seal_root(sweep)) != ZKQ_OK || (error = write_root(sweep, false)) != ZKQ_OK)
		return error;
	error = queue_create(sweep->call, "default");
	return error == ZKQ_EEXIST ? ZKQ_OK : error; /* created by a dispatcher that was waiting for the tree */
}

/* ---- znodes ---- */

static raw_reply_fn on_reply;

/* Takes ownership of path. */
static void
add_path(struct sweep *sweep, char *path)
{
	*(char **)array_add(&sweep->paths, &sweep->count, &sweep->room, sizeof path) = path;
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
	emit_finding(sweep->call, code, path, arena_printf(&sweep->call->arena, "%s: %s", path, problem));
}

static bool
has_acl(const struct sealed_acl *want, const struct raw_reply *reply)
{
	int found = 0;

	for (int i = 0; i < want->count; i++) {
		const struct raw_acl *entry = &want->entries[i];
		int k = 0;

		while (k < reply->acl_count &&
		    (entry->perms != reply->acl[k].perms || strcmp(entry->scheme, reply->acl[k].scheme) != 0 ||
			strcmp(entry->id, reply->acl[k].id) != 0))
			k++;
		found += k < reply->acl_count;
	}
	return found == want->count && reply->acl_count == want->count;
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
		return kind == NODE_ROOT || kind == NODE_ASSIGNMENT;
	if (sweep->adopt || (!record && !sweep->rotate))
		return true;
	return !trust_admits_others(node, PERM_CHANGE, &sweep->keys, auth, reply) &&
	    (reply->stat.acl_version == 0 || trust_is_sealed(NULL, auth, reply) ||
		(record && reply->stat.version == 0));
}

static void
set_acl(struct sweep *sweep, const char *path, const struct sealed_acl *acl, bool has_children)
{
	struct raw_request set = { .kind = REQ_SET_ACL, .path = path, .acl = acl->entries, .acl_count = acl->count };

	call_send(sweep->call, &set, on_reply, sweep, has_children);
}

static void
list_children(struct sweep *sweep, const char *path, bool has_children)
{
	if (has_children)
		call_send(sweep->call, &(struct raw_request){ .kind = REQ_LIST, .path = path }, on_reply, sweep, 0);
}

/*
 * Returns the queue to which the worker of an assignment znode is limited, "" for none, or NULL if the znode may be a
 * forgery by the holder of such a key.
 */
static const char *
find_worker_queue(const struct sweep *sweep, const struct raw_reply *reply)
{
	const char *queue = trust_worker_queue(&sweep->before, sweep->handle->auth, reply);

	if (queue || (queue = trust_worker_queue(&sweep->keys, sweep->handle->auth, reply)))
		return queue;
	/* When a limited key changes, "force" refers to the daemons that are locked out, and vouches for no znode. */
	const bool vouched = sweep->adopt || (sweep->force && !sweep->change.name);
	return vouched || !acl_has_queue_workers(&sweep->before) ? "" : NULL;
}

/* Recreates a schedule with the same data; see is_forgeable() in zk/trust.c. arg is the mzxid that was examined. */
static void
on_schedule(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply,
    bool repeated)
{
	struct sweep *sweep = context;
	char *parent = arena_string(&sweep->call->arena, request->path);
	struct raw_op ops[] = { { .kind = OP_DELETE, .path = request->path, .version = reply->stat.version },
		{ .kind = OP_CREATE,
		    .path = request->path,
		    .data = reply->data,
		    .len = reply->len,
		    .acl = NODE_SCHEDULE },
		{ .kind = OP_SET, .path = parent, .version = ANY_VERSION } };

	*strrchr(parent, '/') = '\0';
	if (reply->rc == RC_OK && reply->stat.mzxid == (int64_t)arg)
		call_send(sweep->call, &(struct raw_request){ .kind = REQ_MULTI, .ops = ops, .op_count = 3 }, on_reply,
		    sweep, 0);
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

	sweep->znodes++;
	if (!path_parse(sweep->handle->root, path, &node) || node.kind == NODE_FOREIGN) {
		sweep->strangers++;
		report_znode(sweep, "ForeignZnode", path, "does not belong to zkq; left unchanged");
		return;
	}
	if (node.kind == NODE_QUEUE && sweep->only.queue[0] && strcmp(node.queue, sweep->only.queue) != 0)
		return;
	const char *queue = node.kind == NODE_ASSIGNMENT ? find_worker_queue(sweep, reply) : node.queue;
	if (!queue) {
		sweep->refused++;
		report_znode(sweep, "NotClosed", path,
		    "its ACL does not show which key created it: delete it, or run 'zkq admin secure --force' if it is "
		    "that of a worker for all queues");
		return;
	}
	sweep->assignments += node.kind == NODE_ASSIGNMENT && *queue && strcmp(queue, sweep->only.queue) == 0;
	make_acl(sweep, node.kind, queue, NULL, &acl);
	const bool created_closed = reply->stat.acl_version == 0 && has_acl(&acl, reply);
	if (node.kind == NODE_LOGKEY && !created_closed) { /* clients without a key may have read this output token */
		add_string(sweep->old_tokens, path);
		/*
		 * The worker is replacing this znode. A change of its ACL might reach the new one, which would then
		 * look like an old one permanently.
		 */
		if (!sweep->final_pass && !sweep->dry_run)
			return;
		sweep->refused += sweep->final_pass;
		if (sweep->final_pass)
			report_znode(sweep, "OldOutputToken", path,
			    "this worker still accepts its old output token: restart it");
	}
	const bool seal = (!created_closed || node.kind == NODE_ROOT) && deserves_seal(sweep, &node, reply);
	if (seal)
		make_acl(sweep, node.kind, queue, &reply->stat, &acl);
	if (seal && !sweep->dry_run && needs_recreation(sweep, &node, reply)) {
		sweep->changed++; /* the next pass verifies it */
		call_send(sweep->call, &(struct raw_request){ .kind = REQ_GET, .path = path }, on_schedule, sweep,
		    (uint64_t)reply->stat.mzxid);
	} else if (has_acl(&acl, reply) || (node.kind == NODE_ROOT && sweep->change.name)) {
		list_children(sweep, path, has_children);
	} else if (sweep->dry_run) {
		sweep->changed++;
		list_children(sweep, path, has_children);
	} else {
		set_acl(sweep, path, &acl, has_children);
	}
}

static bool
is_above(const struct sweep *sweep, const char *path)
{
	return strlen(path) < strlen(sweep->handle->root);
}

/*
 * Handles an ancestor of the root. Ancestors are left alone unless zkq created them, which shows in an ACL that lets
 * only this client's keys change them.
 */
static void
handle_ancestor(struct sweep *sweep, const char *path, const struct raw_reply *reply)
{
	bool ours = reply->rc == RC_OK;
	struct sealed_acl acl;

	make_acl(sweep, NODE_FOREIGN, "", NULL, &acl);
	for (int i = 0; ours && i < reply->acl_count; i++)
		ours = acl_find_key(sweep->handle->auth, reply->acl[i].id);
	if (!ours || has_acl(&acl, reply))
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
	} else if (reply->rc != RC_OK) {
		sweep->refused++;
		report_znode(sweep, "NotClosed", request->path,
		    reply->rc == RC_NOAUTH
			? "not allowed to change its ACL; its owner can still change it, and may be able to "
			  "run commands: delete it"
			: zkq_strerror(error_of_rc(reply->rc)));
	} else if (request->kind == REQ_ACL) {
		take_acl(sweep, request->path, reply);
	} else if (request->kind == REQ_LIST) {
		for (int i = 0; i < reply->child_count; i++)
			add_path(sweep, xasprintf("%s/%s", request->path, reply->children[i]));
	} else {
		sweep->changed++;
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
	int error = ZKQ_OK, next = 0;

	json_array_clear(sweep->old_tokens);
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
	return error;
}

static int
run_pass(struct sweep *sweep)
{
	sweep->znodes = sweep->strangers = sweep->refused = sweep->assignments = 0;
	for (const char *root = sweep->handle->root, *slash = root; slash;) {
		slash = strchr(slash + 1, '/');
		add_path(sweep, slash ? xstrndup(root, (size_t)(slash - root)) : xstrdup(root));
	}
	return process_paths(sweep);
}

/* Repeats passes until nothing is left to change. */
static int
secure_all(struct sweep *sweep)
{
	for (int i = 0; i < PASSES_MAX; i++) {
		const int64_t before = sweep->changed;
		int error = run_pass(sweep);

		if (error != ZKQ_OK || sweep->dry_run || sweep->changed == before)
			return error;
	}
	return ZKQ_EBUSY;
}

/* Waits until each connected worker has published a new output token. The others are counted as refused. */
static int
wait_for_tokens(struct sweep *sweep)
{
	const int64_t deadline_ms = link_now_ms() + TOKENS_WAIT_MS, znodes = sweep->znodes,
		      strangers = sweep->strangers;
	int error = ZKQ_OK;

	while (error == ZKQ_OK && json_array_size(sweep->old_tokens) && !sweep->final_pass) {
		if ((error = pause_until(sweep->call, link_now_ms() + POLL_MS)) != ZKQ_OK)
			return error;
		sweep->final_pass = link_now_ms() >= deadline_ms;
		for (size_t i = 0; i < json_array_size(sweep->old_tokens); i++)
			add_path(sweep, xstrdup(json_string_value(json_array_get(sweep->old_tokens, i))));
		error = process_paths(sweep);
		sweep->znodes = znodes;
		sweep->strangers = strangers;
	}
	return error;
}

static int
finish_sweep(struct sweep *sweep)
{
	struct record record;
	int error = read_root(sweep, &record);

	if (error != ZKQ_OK)
		return error;
	acl_load_keys(&sweep->before, &record.root, "");
	if (sweep->before.count != sweep->keys.count || count_common(&sweep->before, &sweep->keys) != sweep->keys.count)
		return ZKQ_EBUSY;
	/* This write also makes clients drop what they have cached under the old ACLs. */
	error = write_root(sweep, false);
	return error == ZKQ_OK ? wait_for_tokens(sweep) : error;
}

/* Removes the placeholder of a removed worker key, unless a znode that may have been created with that key remains. */
static int
drop_placeholder(struct sweep *sweep)
{
	if (!sweep->change.placeholder || sweep->assignments || sweep->refused)
		return ZKQ_OK;
	sweep->change.keep = 0;
	const int error = write_root(sweep, false);
	return error == ZKQ_OK ? secure_all(sweep) : error;
}

static int
run_sweep(struct sweep *sweep, bool create, bool revoke)
{
	int error = create ? make_tree(sweep) : close_root(sweep);
	/*
	 * Until this time, a suspended program may still create znodes with the old keys, so a revocation sweeps again
	 * afterwards.
	 */
	const int64_t settled_ms = link_now_ms() + sweep->handle->session_timeout_ms;

	if (error == ZKQ_OK)
		error = secure_all(sweep);
	if (error == ZKQ_OK && revoke && !sweep->dry_run && (error = pause_until(sweep->call, settled_ms)) == ZKQ_OK)
		error = secure_all(sweep);
	if (error == ZKQ_OK && !sweep->dry_run && (error = drop_placeholder(sweep)) == ZKQ_OK)
		error = finish_sweep(sweep);
	return error == ZKQ_EBUSY ? report_contested(sweep) : error;
}

/* ---- the keys of daemons ---- */

struct daemons {
	json_t *dispatchers, *workers;
};

/* Reads the running dispatchers and workers. Call free_daemons() even after an error. */
static int
read_daemons(struct zkq_call *call, struct daemons *daemons)
{
	const int error = describe_dispatchers(call, &daemons->dispatchers);

	daemons->workers = NULL;
	return error == ZKQ_OK ? worker_read_all(call, &daemons->workers) : error;
}

static void
free_daemons(struct daemons *daemons)
{
	json_decref(daemons->dispatchers);
	json_decref(daemons->workers);
}

static bool
presents_key(const json_t *daemon, const struct keys *keys)
{
	const json_t *marks = json_object_get(daemon, "keys");
	char mark[MARK_SIZE];

	for (int i = 0; i < keys->count; i++) {
		acl_key_fingerprint(keys->list[i].id, mark, sizeof mark);
		/*
		 * Daemons separate key fingerprints by spaces, so only the last word of a name with spaces is compared.
		 */
		const char *word = strrchr(mark, ' ') ? strrchr(mark, ' ') + 1 : mark;
		for (size_t k = 0; k < json_array_size(marks); k++)
			if (strcmp(json_string_value(json_array_get(marks, k)), word) == 0)
				return true;
	}
	return false;
}

/* The numbers of connected daemons that do and do not present one of a set of keys. */
struct census {
	const char *name; /* if set, daemons that have no key with this name are not counted */
	int with, without;
	char names[400]; /* the daemons without a key, e.g. "dispatcher d1, worker w1"; may be truncated */
};

static bool
presents_name(const json_t *daemon, const char *name)
{
	const json_t *marks = json_object_get(daemon, "keys");

	for (size_t i = 0; i < json_array_size(marks); i++)
		if (acl_same_name(json_string_value(json_array_get(marks, i)), name))
			return true;
	return false;
}

static void
count_daemons(struct census *census, const char *kind, const json_t *daemons, const struct keys *keys)
{
	for (size_t i = 0; i < json_array_size(daemons); i++) {
		const json_t *daemon = json_array_get(daemons, i);
		const size_t used = strlen(census->names);

		if (has_string(daemon, "state", "lost"))
			continue;
		if (presents_key(daemon, keys))
			census->with++;
		else if (!census->name || presents_name(daemon, census->name))
			snprintf(census->names + used, sizeof census->names - used, "%s%s %s",
			    census->without++ ? ", " : "", kind, get_string(daemon, "name"));
	}
}

static struct census
take_census(const struct daemons *daemons, const struct keys *keys, const char *name)
{
	struct census census = { .name = name };

	count_daemons(&census, "dispatcher", daemons->dispatchers, keys);
	count_daemons(&census, "worker", daemons->workers, keys);
	return census;
}

/* Fails unless all daemons present one of the new keys. If wait is true, they have until the timeout to do so. */
static int
check_daemons(struct sweep *sweep, bool wait)
{
	struct zkq_call *call = sweep->call;
	const int64_t began_ms = link_now_ms();

	for (bool first = true;; first = false) {
		struct daemons daemons;
		int error = read_daemons(call, &daemons);
		const struct census census = take_census(&daemons, &sweep->keys, sweep->change.name);

		free_daemons(&daemons);
		if (error != ZKQ_OK || !census.without)
			return error;
		if (!wait || link_now_ms() - began_ms >= call->timeout_ms) {
			put_string(call->error, "code", "NotShown");
			put_string(call->error, "hint",
			    "copy the key file there and reload these daemons (systemctl reload), or use --force");
			return call_fail(call, ZKQ_EBUSY, "nothing was changed: this would lock out %s", census.names);
		}
		if (first)
			emit_finding(call, "WaitingForDaemons", NULL,
			    arena_printf(&call->arena, "waiting for %s: copy the key file there, and reload",
				census.names));
		if ((error = pause_until(call, link_now_ms() + POLL_MS)) != ZKQ_OK)
			return error;
	}
}

/* A worker without a session has not seen the new keys, so it has not replaced its output token. */
static int
report_lost_workers(struct zkq_call *call)
{
	json_t *workers;
	const int error = worker_read_all(call, &workers);
	int lost = 0;

	for (size_t i = 0; i < json_array_size(workers); i++) {
		const json_t *worker = json_array_get(workers, i);

		if (!has_string(worker, "state", "lost"))
			continue;
		lost++;
		emit_finding(call, "WorkerLost", NULL,
		    arena_printf(&call->arena, "worker %s: not connected, so it may still accept its old output token",
			get_string(worker, "name")));
	}
	put_int(call->reply, "lost_workers", lost);
	json_decref(workers);
	return error;
}

/* ---- methods ---- */

/* Returns the member "keys" in the arena of the call, or the keys of the handle. A secret need not be UTF-8. */
static const char *
requested_keys(struct zkq_call *call)
{
	size_t len;
	char *bytes = get_bytes(call->request, "keys", &len);
	const char *keys = bytes ? arena_copy(&call->arena, bytes, len) : NULL;

	free(bytes);
	if (keys)
		return keys;
	return get_string(call->request, "keys_base64") ? "" : call->handle->auth;
}

/* Fills in the change from the request, and checks that this client does not lock itself out. */
static int
read_change(struct sweep *sweep, const json_t *request)
{
	struct zkq_call *call = sweep->call;
	struct key_change *change = &sweep->change, own;
	const char *name = has_string(request, "name", "admin") ? NULL : get_string(request, "name");

	key_change_split(change, requested_keys(call), &call->arena);
	if (name) {
		key_change_split(&own, call->handle->auth, &call->arena);
		change->name = name;
		change->admin = own.admin;
		change->limited =
		    has_string(request, "mode", "rotate") && get_string(request, "keys") ? change->limited : "";
		acl_parse_name(name, &sweep->only);
		change->placeholder =
		    has_string(request, "mode", "remove") && sweep->only.role == ROLE_WORKER && sweep->only.queue[0];
		change->keep = has_string(request, "mode", "revoke") || change->placeholder;
		if (has_string(request, "mode", "rotate"))
			change->keep = KEYS_MAX;
		return sweep->rotate ? ZKQ_OK
				     : call_fail(call, ZKQ_EREQUEST, "'name' needs the mode rotate, revoke or remove");
	}
	if (has_string(request, "mode", "remove"))
		return call_fail(call, ZKQ_EREQUEST, "the admin key cannot be removed, only replaced");
	if (!*change->admin && *change->limited)
		return call_fail(call, ZKQ_ENOAUTH, "not allowed: this needs the access key 'admin'");
	const int error = load_admin_keys(sweep);
	bool presented = false;
	for (int i = 0; i < sweep->keys.count; i++)
		presented |= sweep->keys.list[i].ours;
	if (error != ZKQ_OK || presented)
		return error;
	return call_fail(call, ZKQ_ECONFIG,
	    "nothing was changed: this client authenticates with none of the new access keys");
}

static int
secure_tree(struct zkq_call *call, const json_t *request)
{
	const bool create = has_string(request, "mode", "create"), wait = has_string(request, "mode", "revoke");
	const bool revoke = wait || has_string(request, "mode", "remove");
	struct sweep sweep = { .call = call,
		.handle = call->handle,
		.dry_run = get_bool(request, "dry_run"),
		.force = get_bool(request, "force"),
		.rotate = revoke || has_string(request, "mode", "rotate") };

	if (create && sweep.dry_run)
		return call_fail(call, ZKQ_EREQUEST, "'dry_run' cannot be combined with the mode 'create'");
	const bool careful = !create && !sweep.dry_run && !sweep.force;
	int error = read_change(&sweep, request);
	sweep.reported = json_object();
	sweep.old_tokens = json_array();
	if (error == ZKQ_OK && !sweep.change.name)
		error = call_accept_any_tree(call);
	if (error == ZKQ_OK && !create)
		error = examine_root(&sweep);
	if (error == ZKQ_OK && careful)
		error = compare_keys(&sweep);
	/* Adding a key cannot lock any daemon out. */
	const bool keeps_all = sweep.before.count && count_common(&sweep.before, &sweep.keys) == sweep.before.count;
	if (error == ZKQ_OK && careful && !(keeps_all && has_string(request, "mode", "rotate")))
		error = check_daemons(&sweep, wait);
	if (error == ZKQ_OK)
		error = run_sweep(&sweep, create, revoke);
	call_restore_tree_check(call);
	put_bool(call->reply, "dry_run", sweep.dry_run);
	put_int(call->reply, "znodes", sweep.znodes);
	put_int(call->reply, "changed", sweep.changed);
	put_int(call->reply, "strangers", sweep.strangers);
	put_int(call->reply, "refused", sweep.refused);
	json_decref(sweep.reported);
	json_decref(sweep.old_tokens);
	acl_free_keys(&sweep.before);
	acl_free_keys(&sweep.keys);
	free(sweep.paths);
	return error == ZKQ_OK && revoke && !sweep.refused ? report_lost_workers(call) : error;
}

const char *
keys_describe_rights(const struct access_key *key, struct arena *arena)
{
	const char *queues = key->queue[0] ? arena_printf(arena, "queue %s", key->queue) : "all queues";

	if (key->role == ROLE_ADMIN)
		return "may do everything";
	if (key->role == ROLE_WORKER)
		return arena_printf(arena, "may take the tasks of %s, and write their results", queues);
	return arena_printf(arena, "may %s the tasks of %s",
	    key->role == ROLE_TEAM ? "submit, control and read" : "read", queues);
}

/* Returns a new item that describes one key. daemons may be NULL. */
static json_t *
describe_key(struct zkq_call *call, struct access_key *key, const struct daemons *daemons)
{
	static const char *const roles[] = { "worker", "queue", "read", "admin" };
	const char *secrets = requested_keys(call), *found = acl_find_key(secrets, key->id);
	const char *name = key->role == ROLE_ADMIN ? "admin" : key->id;
	char mark[MARK_SIZE];
	json_t *item = json_object();

	acl_key_fingerprint(key->id, mark, sizeof mark);
	put_format(item, "key", "%s", mark);
	put_format(item, "name", "%.*s", (int)strcspn(name, ":"), name);
	put_string(item, "role", roles[key->role]);
	put_string_or_null(item, "queue", key->queue[0] ? key->queue : NULL);
	put_string(item, "rights", keys_describe_rights(key, &call->arena));
	put_bool(item, "known", found != NULL);
	if (daemons) {
		const struct census census = take_census(daemons, &(struct keys){ .count = 1, .list = key }, key->id);

		put_int(item, "shown", census.with);
		put_int(item, "not_shown", census.without);
		put_format(item, "not_shown_by", "%s", census.names);
	}
	put_bool(item, "first", found == secrets);
	put_bool(item, "presented", key->ours);
	return item;
}

static int
list_keys(struct zkq_call *call, const json_t *request)
{
	struct sweep sweep = { .call = call, .handle = call->handle };
	const char *name = get_string(request, "name");
	struct daemons daemons = { 0 };
	struct record record;
	int error = read_root(&sweep, &record);

	if (error == ZKQ_OK)
		acl_load_keys(&sweep.keys, &record.root, call->handle->auth);
	if (sweep.keys.count && get_bool(request, "daemons"))
		error = read_daemons(call, &daemons);
	for (int i = 0; error == ZKQ_OK && i < sweep.keys.count; i++) {
		struct access_key *key = &sweep.keys.list[i];

		if (key_is_placeholder(key->id))
			continue;
		if (!name || acl_same_name(name, key->role == ROLE_ADMIN ? "admin" : key->id))
			call_emit(call, describe_key(call, key, daemons.workers ? &daemons : NULL));
	}
	free_daemons(&daemons);
	acl_free_keys(&sweep.keys);
	return error;
}

static const char *
check_key_name(const char *name)
{
	struct access_key key;

	return strcmp(name, "admin") == 0 || (!strchr(name, ':') && acl_parse_name(name, &key))
	    ? NULL
	    : "admin, worker, read, QUEUE, QUEUE.read or QUEUE.worker";
}

const struct method method_admin_keys = {
	.name = "admin.keys",
	.params =
	    (const struct param[]){
		{ "name", PARAM_STRING, .check = check_key_name },
		{ .name = "keys", .type = PARAM_STRING },
		{ .name = "keys_base64", .type = PARAM_STRING },
		{ .name = "daemons", .type = PARAM_BOOLEAN },
		{ 0 },
	    },
	.run = list_keys,
	.reads = true,
	.items = true,
	.timeout_ms = TREE_TIMEOUT_MS,
};

const struct method method_admin_secure = {
	.name = "admin.secure",
	.params =
	    (const struct param[]){
		{ "mode", PARAM_STRING, .words = "close create rotate revoke remove" },
		{ "name", PARAM_STRING, .check = check_key_name },
		{ .name = "keys", .type = PARAM_STRING },
		{ .name = "keys_base64", .type = PARAM_STRING },
		{ .name = "dry_run", .type = PARAM_BOOLEAN },
		{ .name = "force", .type = PARAM_BOOLEAN },
		{ .name = "progress", .type = PARAM_BOOLEAN },
		{ 0 },
	    },
	.run = secure_tree,
	.items = true,
	.timeout_ms = TREE_TIMEOUT_MS,
};
