/* SPDX-License-Identifier: Apache-2.0 */
/*
 * key_root.c: writes the access keys into the root's record and ACL, and creates a new tree.
 *
 * sweep->reply always has the reply to the last request. The record is only written with the version that was read, so
 * the changes of concurrent administrators are not lost.
 */
#include "config.h"

#include "lib/methods/admin/key_root.h"

#include <assert.h>
#include <string.h>
#include <sys/random.h>

#include "base/conf.h"
#include "base/credential.h"
#include "base/words.h"
#include "core/util/rng.h"
#include "lib/handle/handle.h"
#include "lib/handle/method.h"
#include "lib/methods/admin/key_pins.h"
#include "lib/methods/cluster/queue.h"

static int
send_request(struct sweep *sweep, const struct raw_request *request)
{
	return send_single(sweep->call, request, &sweep->reply, NULL);
}

/* ---- the root's record ---- */

int
key_root_read(struct sweep *sweep, struct record *record)
{
	struct raw_request request = { .kind = REQ_GET, .path = sweep->handle->root };
	const char *why;
	/* With an outdated record, a closed tree would count as open, and lose its limited keys. */
	int error = send_request(sweep, &(struct raw_request){ .kind = REQ_SYNC, .path = request.path });

	if (error == ZKQ_OK)
		error = send_request(sweep, &request);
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

int
key_root_count_common(const struct keys *keys, const struct keys *others)
{
	int count = 0;

	for (int i = 0; i < keys->count; i++)
		count += has_key(others, keys->list[i].id);
	return count;
}

static bool
are_same_keys(const struct keys *a, const struct keys *b)
{
	return a->count == b->count && key_root_count_common(a, b) == a->count;
}

/* Like apply_change(). If that changes the keys, also pins their ACLs before any program can use them. */
static int
prepare_change(struct sweep *sweep, struct rec_root *root)
{
	struct keys listed = { 0 };

	acl_load_keys(&listed, root, "");
	int error = apply_change(sweep, root, &sweep->reply.stat);
	/* An open tree needs none of its pins, and must hide the names of the new ones. */
	if (error == ZKQ_OK && !are_same_keys(&listed, &sweep->keys))
		error = key_pins_update(sweep, listed.count ? PINS_ADD : PINS_EXACT);
	acl_free_keys(&listed);
	return error;
}

int
key_root_write(struct sweep *sweep, bool closing)
{
	assert(!sweep->dry_run);
	for (int i = 0; i < PASSES_MAX; i++) {
		struct raw_op op = { .kind = OP_SET, .path = sweep->handle->root };
		struct raw_request request = { .kind = REQ_MULTI, .ops = &op, .op_count = 1 };
		struct record record;
		int error = key_root_read(sweep, &record);

		if (error == ZKQ_OK)
			error = prepare_change(sweep, &record.root);
		if (error != ZKQ_OK)
			return error;
		record.root.closing = closing;
		if (sweep->adopt) /* any client may have written them */
			record.root.unknown = record.root.unknown_keys = NULL;
		op.version = sweep->reply.stat.version;
		op.data = record_encode(&sweep->call->arena, &record, &op.len);
		error = send_request(sweep, &request);
		if (error != ZKQ_OK)
			return error;
		if (sweep->reply.rc != RC_BADVERSION)
			return error_of_rc(sweep->reply.rc);
	}
	return ZKQ_EBUSY;
}

int
key_root_refresh(struct sweep *sweep, bool *changed)
{
	struct keys listed = { 0 };
	struct record record;
	int error = key_root_read(sweep, &record);

	if (error != ZKQ_OK)
		return error;
	acl_load_keys(&listed, &record.root, "");
	*changed = !are_same_keys(&listed, &sweep->keys);

	/* The record still contains our change if applying it again has no effect. */
	if (*changed) {
		error = apply_change(sweep, &record.root, &sweep->reply.stat);
		if (error == ZKQ_OK && !are_same_keys(&listed, &sweep->keys))
			error = ZKQ_EBUSY;
	}
	acl_free_keys(&listed);
	return error;
}

int
key_root_compare_keys(struct sweep *sweep)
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

int
key_root_seal(struct sweep *sweep)
{
	struct sealed_acl acl;
	int error = send_to_root(sweep, REQ_EXISTS, NULL);

	acl_sweep_make_acl(sweep, NODE_ROOT, "", &sweep->reply.stat, &acl);
	if (error != ZKQ_OK)
		return error;
	return send_to_root(sweep, REQ_SET_ACL, &acl);
}

int
key_root_load_admin_keys(struct sweep *sweep)
{
	return apply_change(sweep, &(struct rec_root){ 0 }, &(struct znode_stat){ 0 });
}

static void
drop_revoked_keys(struct sweep *sweep, const struct rec_root *root)
{
	struct arena *arena = &sweep->call->arena;
	const char *key = key_change_drop_revoked(&sweep->change, root, arena);
	char id[KEY_ID_MAX + 1], mark[KEY_ID_MAX + 1];

	for (; *key; key = strchr(key, '\n') + 1) {
		if (!acl_key_id(key, strcspn(key, "\n"), id))
			continue;
		acl_key_fingerprint(id, mark, sizeof mark);

		const char *advice = "remove its line from the key file";
		if (credential_is_limited(key))
			advice = arena_printf(arena, "if it is needed, replace it with 'zkq admin key %.*s --new'",
			    (int)strcspn(id, ":"), id);
		acl_sweep_emit_finding(sweep->call, "UnlistedKey", NULL,
		    arena_printf(arena,
			"key %s was not added: the %s does not list it, so it may have been revoked; %s", mark,
			root->key_count ? "tree" : "export", advice));
	}
}

static bool
has_limited_key(const struct keys *keys, const char *name)
{
	for (int i = 0; i < keys->count; i++)
		if (keys->list[i].role != ROLE_ADMIN && acl_same_name(keys->list[i].id, name))
			return true;
	return false;
}

/* An import moves the admin keys of the export to the list of limited keys, where only they have no seal. */
static bool
is_imported_admin_key(const char *entry)
{
	return !strchr(entry, ' ');
}

/* Returns whether a record lists admin keys, none of which is among the given keys. */
static bool
loses_admin_keys(const struct rec_root *root, const struct keys *keys)
{
	bool has_admin = root->key_count > 0;

	for (int i = 0; i < root->key_count; i++)
		if (has_key(keys, root->keys[i]))
			return false;
	for (int i = 0; i < root->limited_count; i++) {
		if (!is_imported_admin_key(root->limited[i]))
			continue;
		if (has_key(keys, root->limited[i]))
			return false;
		has_admin = true;
	}
	return has_admin;
}

/*
 * Fails if the sweep would lock out the holders of a key that the old record lists. The check of the daemons cannot
 * replace this, because it sees neither users nor stopped daemons.
 */
static int
refuse_lockout(struct sweep *sweep, const struct rec_root *old)
{
	struct arena *arena = &sweep->call->arena;
	const char *names = loses_admin_keys(old, &sweep->keys) ? "admin" : "";

	for (int i = 0; i < old->limited_count; i++) {
		const char *entry = old->limited[i];
		const char *id = arena_copy(arena, entry, strcspn(entry, " "));
		const char *name = arena_copy(arena, entry, strcspn(entry, ":"));

		if (is_imported_admin_key(entry) || acl_is_placeholder(id))
			continue;
		if (!has_limited_key(&sweep->keys, name) && !has_word(names, name))
			names = arena_printf(arena, "%s%s%s", names, *names ? " " : "", name);
	}

	if (!*names)
		return ZKQ_OK;
	put_string(sweep->call->error, "hint",
	    "their current files must be in your key directory; for those in " CONF_SYSTEM_DIRECTORY "/keys, use sudo. "
	    "If they are lost, see Lost keys in zkq-admin(1)");
	return call_fail(sweep->call, ZKQ_ECONFIG,
	    "the access keys were not changed, because these would be locked out: %s", names);
}

int
key_root_examine(struct sweep *sweep)
{
	const struct node root = node_plain(NODE_ROOT);
	struct record record;
	int error = key_root_read(sweep, &record);

	if (error == ZKQ_OK)
		error = send_to_root(sweep, REQ_ACL, NULL);
	if (error != ZKQ_OK)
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

	sweep->adopt = record.root.closing || (!closed && sweep->mode < SWEEP_ROTATE);
	if (!record.root.key_count || (!sweep->adopt && sweep->mode < SWEEP_ROTATE))
		drop_revoked_keys(sweep, &record.root);

	/* Limited keys are trusted only if they were added by an admin key that remains. */
	sweep->change.replace_limited =
	    sweep->adopt || (sweep->mode < SWEEP_ROTATE && !key_root_count_common(&sweep->keys, &sweep->before));
	const struct rec_root old = record.root;

	error = apply_change(sweep, &record.root, &sweep->reply.stat);
	if (error == ZKQ_OK && !sweep->force && !sweep->change.name)
		error = refuse_lockout(sweep, &old);
	return error;
}

/*
 * Returns the error of a write to the root, with a better message if it was denied although the root lists our key. zkq
 * computes the ids in ACLs with SHA-1, so servers with another algorithm do that.
 */
static int
explain_denial(struct sweep *sweep, int error)
{
	struct record record;

	if (error != ZKQ_ENOAUTH || key_root_read(sweep, &record) != ZKQ_OK)
		return error;
	for (int i = 0; i < record.root.key_count; i++)
		if (acl_find_key(sweep->handle->auth, record.root.keys[i]))
			return call_fail(sweep->call, ZKQ_ECONFIG,
			    "ZooKeeper rejects the access key, although the tree at %s lists it; check that the "
			    "servers hash passwords with SHA-1 (DigestAuthenticationProvider.digestAlg)",
			    sweep->handle->relative_root);
	return error;
}

static int
close_root(struct sweep *sweep)
{
	int error;

	/*
	 * Mark the root record as "closing" before sealing it, or the tree would count as closed before all ACLs are
	 * set. Other clients can still undo this first write.
	 */
	if (sweep->adopt) {
		error = key_root_write(sweep, true);
		if (error != ZKQ_OK && error != ZKQ_EBUSY)
			return error;
	}

	error = key_root_seal(sweep);
	if (error != ZKQ_OK)
		return error;
	return key_root_write(sweep, sweep->adopt);
}

int
key_root_close(struct sweep *sweep)
{
	if (sweep->dry_run)
		return ZKQ_OK;
	if (sweep->change.name)
		return key_root_write(sweep, false);
	return explain_denial(sweep, close_root(sweep));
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

/* Every client can read the root of a tree. */
static int
explain_existing_root(struct sweep *sweep)
{
	const int error = send_request(sweep, &(struct raw_request){ .kind = REQ_GET, .path = sweep->handle->root });

	if (error != ZKQ_OK || sweep->reply.rc != RC_NOAUTH)
		return error == ZKQ_OK ? ZKQ_EEXIST : error;
	put_string(sweep->call->error, "hint", "choose another root (--root, ZKQ_ROOT)");
	return call_fail(sweep->call, ZKQ_ENOAUTH,
	    "%s exists and cannot be read, so it may belong to another application", sweep->handle->relative_root);
}

/* ZooKeeper checks the permission to create a znode before its existence, so the root may exist after all. */
static int
explain_refused_creation(struct sweep *sweep)
{
	const struct zkq *handle = sweep->handle;
	char *path = arena_string(&sweep->call->arena, handle->root);

	for (;;) {
		const int error =
		    send_request(sweep, &(struct raw_request){ .kind = REQ_EXISTS, .path = *path ? path : "/" });

		if (error != ZKQ_OK)
			return error;
		if (sweep->reply.rc != RC_NONODE || !*path)
			break;
		*strrchr(path, '/') = '\0';
	}
	if (strcmp(path, handle->root) == 0)
		return explain_existing_root(sweep);

	/* The paths for the owner include the chroot. */
	if (strlen(path) < strlen(handle->chroot))
		put_format(sweep->call->error, "hint",
		    "ask its owner to run 'create %s \"\" world:anyone:cr' in zkCli.sh, and try again", handle->chroot);
	else
		put_format(sweep->call->error, "hint",
		    "ask its owner to run 'create %s/zkq-parent \"\" world:anyone:cr' in zkCli.sh, and then run: "
		    "zkq admin init --zk %s --root %s/zkq-parent/zkq",
		    path, handle->connect_string, path + strlen(handle->chroot));
	return call_fail(sweep->call, ZKQ_ENOAUTH,
	    "cannot create %s: the ACL of %s does not let zkq create znodes there", handle->root, *path ? path : "/");
}

int
key_root_make_tree(struct sweep *sweep)
{
	struct record record = { .kind = REC_ROOT, .root.format = TREE_FORMAT };
	struct raw_op ops[TREE_PARTS];
	struct raw_request request = { .kind = REQ_MULTI, .ops = ops, .op_count = TREE_PARTS };
	struct rng rng;
	uint64_t seed;
	char cluster[TOKEN_LEN + 1];
	int error = make_parents(sweep);

	if (error != ZKQ_OK)
		return error;
	if (getrandom(&seed, sizeof seed, 0) != sizeof seed)
		return ZKQ_ESYSTEM;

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
	if (sweep->reply.rc == RC_NOAUTH || sweep->reply.rc == RC_NONODE)
		return explain_refused_creation(sweep);
	if (sweep->reply.rc != RC_OK)
		return sweep->reply.rc == RC_NODEEXISTS ? explain_existing_root(sweep) : error_of_rc(sweep->reply.rc);

	error = key_root_seal(sweep);
	if (error == ZKQ_OK)
		error = key_root_write(sweep, false);
	if (error != ZKQ_OK)
		return explain_denial(sweep, error);
	error = queue_create(sweep->call, "default");
	return error == ZKQ_EEXIST ? ZKQ_OK : error; /* created by a dispatcher that was waiting for the tree */
}
