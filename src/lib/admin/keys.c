/* SPDX-License-Identifier: Apache-2.0 */
/*
 * keys.c: closes the tree to all but the holders of some keys.
 *
 * First the root is closed and sealed (zk/trust.h). Only then is its record written, which no former client can undo:
 * from then on all programs create znodes with ACLs for these keys. Then the ACL of every znode is changed, parents
 * first. Once a parent is done, no client without a key can create children there, so a later listing misses nothing.
 * This is repeated until nothing is left to change. Last, it waits until all workers have replaced their output tokens.
 * It may be interrupted anywhere, and goes on when it is called again.
 */
#include "config.h"

#include "lib/admin/keys.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "core/util/array.h"
#include "core/util/rng.h"
#include "lib/handle/error.h"
#include "lib/handle/loop.h"
#include "lib/handle/pipeline.h"

#define PASSES_MAX 20        /* another client might keep changing ACLs or the root; then the sweep fails */
#define TOKENS_WAIT_MS 15000 /* for workers to replace their output tokens */
#define TELL_MS 100
#define REQUESTS 400 /* on their way at once: they are small, and a handle may have more */
#define CREDENTIAL_LINE_MAX 4096

struct sweep {
	struct zkq *handle;
	struct pipeline pipeline;
	struct keys keys;    /* that are to open the tree */
	const char *secrets; /* the same keys, one per line */
	bool dry_run, rotate;
	bool adopt;     /* the tree was not closed, so the caller vouches for all that it contains */
	bool last_look; /* old output tokens are reported as refused */
	int old_tokens; /* found in this pass */
	zkq_secure_fn *callback;
	void *context;
	struct zkq_secure_info info;
	char **paths; /* to be looked at; each allocated */
	int count, at, room;
	int64_t told_ms;
	bool failed; /* memory ran out */
	int error;
	/* The answer to a single request. */
	struct arena arena;
	enum rc rc;
	const char *data;
	size_t len;
	struct znode_stat stat;
	bool closed; /* ACL: sealed, and only holders of an access key may change the znode */
};

/* ---- one request ---- */

static void
on_one(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply, bool repeated)
{
	struct sweep *sweep = context;

	(void)arg, (void)repeated;
	sweep->rc = reply->rc;
	sweep->len = reply->rc == RC_OK ? reply->len : 0;
	sweep->data = arena_copy(&sweep->arena, reply->data, sweep->len);
	sweep->stat = reply->stat;
	sweep->closed = request->kind == REQ_ACL && reply->rc == RC_OK &&
	    trust_is_sealed(NULL, sweep->handle->auth, reply) &&
	    !trust_admits_others(&sweep->keys, sweep->handle->auth, reply);
}

static int
send_request(struct sweep *sweep, const struct raw_request *request)
{
	int error = pipeline_one(sweep->handle, request, sweep->pipeline.stall_ms, on_one, sweep);

	return error == ZKQ_OK && sweep->arena.failed ? ZKQ_ENOMEM : error;
}

/* ---- the root's record ---- */

/* Lines "digest:NAME:SECRET". More than KEYS_MAX are an error, or else are ignored. */
static int
keys_of(const char *lines, bool ignore_more, struct keys *keys)
{
	keys->count = 0;
	while (*lines && !(ignore_more && keys->count == KEYS_MAX)) {
		size_t len = strcspn(lines, "\r\n");

		if (len && (keys->count == KEYS_MAX || !acl_key_id(lines, len, keys->ids[keys->count++])))
			return ZKQ_ECONFIG;
		lines += len + (lines[len] != '\0');
	}
	return keys->count ? ZKQ_OK : ZKQ_ECONFIG;
}

static int
read_root(struct sweep *sweep, struct record *record)
{
	struct raw_request request = { .kind = REQ_GET, .path = sweep->handle->root };
	const char *why;
	int error = send_request(sweep, &request);

	if (error != ZKQ_OK || sweep->rc == RC_NONODE)
		return error == ZKQ_OK ? ZKQ_ENOTREE : error;
	if (sweep->rc != RC_OK)
		return error_of_rc(sweep->rc);
	bool good = record_decode(&sweep->arena, REC_ROOT, sweep->data, sweep->len, record, &why);
	return sweep->arena.failed ? ZKQ_ENOMEM : good && record->root.format ? ZKQ_OK : ZKQ_ENOTREE;
}

static void
name_keys(const struct sweep *sweep, struct rec_root *root)
{
	root->key_count = sweep->keys.count;
	for (int i = 0; i < sweep->keys.count; i++)
		root->keys[i] = sweep->keys.ids[i];
}

static bool
names_keys(const struct sweep *sweep, const struct rec_root *root)
{
	bool same = root->key_count == sweep->keys.count;

	for (int i = 0; i < sweep->keys.count && same; i++)
		same = strcmp(root->keys[i], sweep->keys.ids[i]) == 0;
	return same;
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

		if (error != ZKQ_OK)
			return error;
		name_keys(sweep, &record.root);
		record.root.closing = closing;
		op.version = sweep->stat.version;
		op.data = record_encode(&sweep->arena, &record, &op.len);
		if (!op.data || (error = send_request(sweep, &request)) != ZKQ_OK)
			return op.data ? error : ZKQ_ENOMEM;
		if (sweep->rc != RC_BADVERSION)
			return error_of_rc(sweep->rc);
	}
	return ZKQ_EBUSY;
}

/* ---- the root's ACL ---- */

/* stat: of the znode if it is to be sealed, else NULL. */
static void
make_acl(const struct sweep *sweep, enum node_kind kind, const struct znode_stat *stat, struct sealed_acl *acl)
{
	acl->count = acl_for(kind, &sweep->keys, true, acl->entries);
	if (stat)
		trust_seal(acl, sweep->secrets, stat);
}

static int
send_to_root(struct sweep *sweep, enum zk_request_kind kind, const struct sealed_acl *acl)
{
	struct raw_request request = { .kind = kind,
		.path = sweep->handle->root,
		.acl = acl ? acl->entries : NULL,
		.acl_count = acl ? acl->count : 0 };
	int error = send_request(sweep, &request);

	return error != ZKQ_OK ? error : sweep->rc == RC_NONODE ? ZKQ_ENOTREE : error_of_rc(sweep->rc);
}

static int
seal_root(struct sweep *sweep)
{
	struct sealed_acl acl;
	int error = send_to_root(sweep, REQ_EXISTS, NULL);

	make_acl(sweep, NODE_ROOT, &sweep->stat, &acl);
	return error == ZKQ_OK ? send_to_root(sweep, REQ_SET_ACL, &acl) : error;
}

int
keys_seal_root(struct zkq *handle, int stall_ms)
{
	struct sweep sweep = { .handle = handle, .secrets = handle->auth, .pipeline.stall_ms = stall_ms };
	int error = keys_of(handle->auth, true, &sweep.keys);

	if (error == ZKQ_OK)
		error = seal_root(&sweep);
	arena_free(&sweep.arena);
	return error;
}

static int
close_root(struct sweep *sweep)
{
	struct record record;
	int error = read_root(sweep, &record);

	if (error != ZKQ_OK || (error = send_to_root(sweep, REQ_ACL, NULL)) != ZKQ_OK)
		return error;
	sweep->adopt = record.root.closing || (!sweep->closed && !sweep->rotate);
	if (sweep->dry_run)
		return ZKQ_OK;
	/* Without this first write the tree would count as closed too early. Other clients can still undo it. */
	if (sweep->adopt && (error = write_root(sweep, true)) != ZKQ_OK && error != ZKQ_EBUSY)
		return error;
	error = seal_root(sweep);
	return error == ZKQ_OK ? write_root(sweep, sweep->adopt) : error;
}

/* ---- a new tree ---- */

/* Makes the znodes above the root, such as a new chroot. */
static int
make_parents(struct sweep *sweep)
{
	char *path = arena_copy(&sweep->arena, sweep->handle->root, strlen(sweep->handle->root));
	int error = path ? ZKQ_OK : ZKQ_ENOMEM;

	for (char *slash = path ? strchr(path + 1, '/') : NULL; slash && error == ZKQ_OK;
	     slash = strchr(slash + 1, '/')) {
		struct raw_op op = { .kind = OP_CREATE, .path = path, .acl = NODE_ROOT };
		struct raw_request request = { .kind = REQ_MULTI, .ops = &op, .op_count = 1 };

		*slash = '\0';
		error = send_request(sweep, &request);
		*slash = '/';
	}
	return error;
}

/* Makes the tree in one transaction, so that nobody sees a part of it. */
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
	name_keys(sweep, &record.root);
	for (int i = 0; i < TREE_PARTS; i++) {
		struct node node = tree_part(i);
		char path[PATH_BUFFER];
		int len = path_write(sweep->handle->root, &node, false, path, sizeof path);

		ops[i] = (struct raw_op){ .kind = OP_CREATE,
			.acl = node.kind,
			.path = len < 0 ? NULL : arena_copy(&sweep->arena, path, (size_t)len) };
	}
	ops[0].data = record_encode(&sweep->arena, &record, &ops[0].len);
	if (sweep->arena.failed)
		return ZKQ_ENOMEM;
	error = send_request(sweep, &request);
	if (error != ZKQ_OK || sweep->rc != RC_OK)
		return error != ZKQ_OK ? error : sweep->rc == RC_NODEEXISTS ? ZKQ_EEXIST : error_of_rc(sweep->rc);
	if ((error = seal_root(sweep)) != ZKQ_OK || (error = write_root(sweep, false)) != ZKQ_OK)
		return error;
	error = zkq_queue_create_sync(sweep->handle, "default", sweep->pipeline.stall_ms);
	return error == ZKQ_EEXIST ? ZKQ_OK : error; /* by a dispatcher that was waiting for the tree */
}

/* ---- znodes ---- */

/* Adds a path to those that are to be looked at, and takes ownership of it. */
static void
keys_add(struct sweep *sweep, char *path)
{
	char **added = path ? array_add(&sweep->paths, &sweep->count, &sweep->room, sizeof *added) : NULL;

	if (added) {
		*added = path;
	} else {
		free(path);
		sweep->failed = true;
	}
}

static void
report_progress(struct sweep *sweep, const char *path, int error)
{
	sweep->info.path = path ? path + strlen(sweep->handle->chroot) : NULL;
	sweep->info.error = error;
	if (sweep->callback && sweep->callback(sweep->context, &sweep->info) && sweep->error == ZKQ_OK)
		sweep->error = ZKQ_ECANCELLED;
	sweep->told_ms = link_now_ms();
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
 * Whether a znode is sealed when its ACL is replaced. A record that others may change is only closed at first. If it is
 * still unchanged in the next pass, it is sealed then.
 */
static bool
deserves_seal(const struct sweep *sweep, enum node_kind kind, const struct raw_reply *reply)
{
	const char *auth = sweep->handle->auth;
	const bool record = trust_is_user_record(kind);

	if (!trust_is_guarded(kind))
		return kind == NODE_ROOT;
	if (sweep->adopt || (!record && !sweep->rotate))
		return true;
	return !trust_admits_others(&sweep->keys, auth, reply) &&
	    (reply->stat.acl_version == 0 || trust_is_sealed(NULL, auth, reply) ||
		(record && reply->stat.version == 0));
}

static void
set_acl(struct sweep *sweep, const char *path, const struct sealed_acl *acl, bool has_children)
{
	struct raw_request set = { .kind = REQ_SET_ACL, .path = path, .acl = acl->entries, .acl_count = acl->count };

	pipeline_send(&sweep->pipeline, &set, has_children);
}

static void
list_children(struct sweep *sweep, const char *path, bool has_children)
{
	if (has_children)
		pipeline_request(&sweep->pipeline, REQ_LIST, path, 0);
}

static void
take_acl(struct sweep *sweep, const char *path, const struct raw_reply *reply)
{
	bool has_children = reply->stat.children > 0;
	struct sealed_acl acl;
	struct node node;

	sweep->info.looked++;
	if (!path_parse(sweep->handle->root, path, &node) || node.kind == NODE_STRANGER) {
		sweep->info.strangers++;
		report_progress(sweep, path, ZKQ_OK);
		return;
	}
	make_acl(sweep, node.kind, NULL, &acl);
	const bool created_closed = reply->stat.acl_version == 0 && has_acl(&acl, reply);
	if (node.kind == NODE_LOGKEY && !created_closed) { /* former clients could read it */
		sweep->old_tokens++;
		sweep->info.refused += sweep->last_look;
		if (sweep->last_look)
			report_progress(sweep, path, ZKQ_EBUSY);
	}
	if ((!created_closed || node.kind == NODE_ROOT) && deserves_seal(sweep, node.kind, reply))
		make_acl(sweep, node.kind, &reply->stat, &acl);
	if (has_acl(&acl, reply)) {
		list_children(sweep, path, has_children);
	} else if (sweep->dry_run) {
		sweep->info.changed++;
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

/* The znodes above the root belong to others, unless zkq made them: then only keys that we present may change them. */
static void
handle_ancestor(struct sweep *sweep, const char *path, const struct raw_reply *reply)
{
	bool ours = reply->rc == RC_OK;
	struct sealed_acl acl;

	make_acl(sweep, NODE_QUEUES, NULL, &acl);
	for (int i = 0; ours && i < reply->acl_count; i++)
		ours = acl_key_presented(sweep->handle->auth, reply->acl[i].id);
	if (!ours || has_acl(&acl, reply))
		return;
	if (sweep->dry_run)
		sweep->info.changed++;
	else
		set_acl(sweep, path, &acl, false);
}

static void
take_list(struct sweep *sweep, const char *folder, const struct raw_reply *reply)
{
	for (int i = 0; i < reply->child_count; i++) {
		size_t len = strlen(folder), more = strlen(reply->children[i]) + 1;
		char *path = malloc(len + 1 + more);

		if (path) {
			memcpy(path, folder, len);
			path[len] = '/';
			memcpy(path + len + 1, reply->children[i], more);
		}
		keys_add(sweep, path);
	}
}

static void
on_reply(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply, bool repeated)
{
	struct sweep *sweep = context;

	(void)repeated;
	if (reply->rc == RC_NONODE)
		return; /* it has been deleted or moved meanwhile */
	if (request->kind == REQ_ACL && is_above(sweep, request->path)) {
		handle_ancestor(sweep, request->path, reply);
	} else if (reply->rc != RC_OK) {
		sweep->info.refused++;
		report_progress(sweep, request->path, error_of_rc(reply->rc));
	} else if (request->kind == REQ_ACL) {
		take_acl(sweep, request->path, reply);
	} else if (request->kind == REQ_LIST) {
		take_list(sweep, request->path, reply);
	} else {
		sweep->info.changed++;
		list_children(sweep, request->path, arg);
	}
}

static int
wait_for(struct sweep *sweep, int most)
{
	int error = pipeline_wait(&sweep->pipeline, most);

	if (link_now_ms() - sweep->told_ms >= TELL_MS)
		report_progress(sweep, NULL, ZKQ_OK);
	return error != ZKQ_OK ? error : sweep->failed ? ZKQ_ENOMEM : sweep->error;
}

/* Processes the paths that were added, and all znodes below them. */
static int
process_paths(struct sweep *sweep)
{
	int error = sweep->failed ? ZKQ_ENOMEM : ZKQ_OK;

	sweep->old_tokens = 0;
	pipeline_begin(&sweep->pipeline, sweep->handle, sweep->pipeline.stall_ms, on_reply, sweep);
	while (error == ZKQ_OK && sweep->at < sweep->count) {
		char *path = sweep->paths[sweep->at++];

		pipeline_request(&sweep->pipeline, REQ_ACL, path, 0);
		free(path);
		/*
		 * Waits for half of them at a time. A turn of the loop for each answer would take longer than the
		 * answers.
		 */
		if (sweep->at == sweep->count)
			error = wait_for(sweep, 0);
		else if (sweep->pipeline.count >= REQUESTS)
			error = wait_for(sweep, REQUESTS / 2);
	}
	pipeline_end(&sweep->pipeline);
	while (sweep->at < sweep->count)
		free(sweep->paths[sweep->at++]);
	sweep->count = sweep->at = 0;
	return error;
}

static int
run_pass(struct sweep *sweep)
{
	sweep->info.looked = sweep->info.strangers = sweep->info.refused = 0;
	for (const char *root = sweep->handle->root, *slash = root; slash;) {
		slash = strchr(slash + 1, '/');
		keys_add(sweep, slash ? strndup(root, (size_t)(slash - root)) : strdup(root));
	}
	return process_paths(sweep);
}

/* Repeats passes until nothing is left to change. */
static int
secure_all(struct sweep *sweep)
{
	for (int i = 0; i < PASSES_MAX; i++, sweep->info.passes++) {
		const int64_t before = sweep->info.changed;
		int error = run_pass(sweep);

		if (error != ZKQ_OK || sweep->dry_run || sweep->info.changed == before)
			return error;
	}
	return ZKQ_EBUSY;
}

/* Waits until each connected worker has published a new output token. The others are counted as refused. */
static int
wait_for_tokens(struct sweep *sweep)
{
	const int64_t deadline_ms = loop_deadline(TOKENS_WAIT_MS);
	int error = ZKQ_OK;

	while (error == ZKQ_OK && sweep->old_tokens && !sweep->last_look) {
		const struct zkq_secure_info before = sweep->info;
		char *path;

		loop_wait_briefly(sweep->handle, deadline_ms);
		sweep->last_look = link_now_ms() >= deadline_ms || sweep->handle->interrupted;
		keys_add(sweep, asprintf(&path, "%s/logkeys", sweep->handle->root) < 0 ? NULL : path);
		error = process_paths(sweep);
		sweep->info.looked = before.looked;
		sweep->info.strangers = before.strangers;
	}
	return error;
}

static int
finish_sweep(struct sweep *sweep)
{
	struct record record;
	int error = read_root(sweep, &record);

	if (error == ZKQ_OK && !names_keys(sweep, &record.root))
		return ZKQ_EBUSY;
	if (error == ZKQ_OK && record.root.closing)
		error = write_root(sweep, false);
	return error == ZKQ_OK ? wait_for_tokens(sweep) : error;
}

static int
keys_run(struct sweep *sweep, int flags)
{
	int error = flags & ZKQ_SECURE_NEW && !sweep->dry_run ? make_tree(sweep) : close_root(sweep);
	int64_t settled_ms = link_now_ms() + sweep->handle->session_timeout_ms;

	if (error == ZKQ_OK)
		error = secure_all(sweep);
	if (error == ZKQ_OK && flags & ZKQ_SECURE_SETTLE) {
		report_progress(sweep, NULL, ZKQ_OK);
		while (loop_turn(sweep->handle, settled_ms, NULL, 0))
			;
		error = secure_all(sweep);
	}
	if (error == ZKQ_OK && !sweep->dry_run)
		error = finish_sweep(sweep);
	if (error == ZKQ_OK)
		report_progress(sweep, NULL, ZKQ_OK);
	return error;
}

int
zkq_secure_sync(struct zkq *handle, int flags, const char *keys, int timeout_ms, zkq_secure_fn *callback, void *context)
{
	struct sweep sweep = { .handle = handle,
		.secrets = keys,
		.callback = callback,
		.context = context,
		.pipeline.stall_ms = timeout_ms,
		.dry_run = flags & ZKQ_SECURE_DRY_RUN,
		.rotate = flags & ZKQ_SECURE_ROTATE };

	if (handle->inside || !keys)
		return ZKQ_EINVAL;
	int error = keys_of(keys, false, &sweep.keys);
	loop_accept_any_tree(handle, true);
	if (error == ZKQ_OK)
		error = keys_run(&sweep, flags);
	loop_accept_any_tree(handle, false);
	free(sweep.paths);
	arena_free(&sweep.arena);
	return error;
}

/* ---- who has them ---- */

void
zkq_key_mark(const char *keys, char mark[ZKQ_MARK_SIZE])
{
	char first[CREDENTIAL_LINE_MAX];

	snprintf(first, sizeof first, "%.*s", (int)strcspn(keys, "\r\n"), keys);
	acl_key_marks(first, mark, ZKQ_MARK_SIZE);
}

int
zkq_keys_sync(struct zkq *handle, int timeout_ms, zkq_key_fn *callback, void *context)
{
	struct sweep sweep = { .handle = handle, .pipeline.stall_ms = timeout_ms };
	struct record record;

	if (handle->inside || !callback)
		return ZKQ_EINVAL;
	int error = read_root(&sweep, &record);
	for (int i = 0; error == ZKQ_OK && i < record.root.key_count; i++) {
		char mark[ZKQ_MARK_SIZE];
		struct zkq_key_info info = { .id = record.root.keys[i],
			.mark = mark,
			.presented = acl_key_presented(handle->auth, record.root.keys[i]) };

		acl_key_mark(info.id, mark, sizeof mark);
		callback(context, &info);
	}
	arena_free(&sweep.arena);
	return error;
}
