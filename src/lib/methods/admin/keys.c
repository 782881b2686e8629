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
 *
 * key_root.c changes the root, key_pins.c the ACL pins, and acl_sweep.c the other znodes. key_daemons.c checks that no
 * daemon is locked out.
 */
#include "config.h"

#include "lib/methods/admin/keys.h"

#include <stdlib.h>
#include <string.h>

#include "base/duration.h"
#include "lib/handle/connect.h"
#include "lib/handle/handle.h"
#include "lib/handle/method.h"
#include "lib/methods/admin/key_daemons.h"
#include "lib/methods/admin/key_pins.h"
#include "lib/methods/admin/key_root.h"
#include "lib/methods/admin/known_bugs.h"

#define TOKENS_WAIT_MS 15000 /* for workers to replace their output tokens */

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
	int error = key_root_load_admin_keys(&sweep);
	if (error == ZKQ_OK)
		error = key_root_seal(&sweep);
	acl_free_keys(&sweep.keys);
	return error;
}

static int
report_contested(struct sweep *sweep)
{
	put_string(sweep->call->error, "code", "Contested");
	return call_fail(sweep->call, ZKQ_EBUSY,
	    "the tree at %s is not closed: another client has changed the same access key, or keeps changing ACLs or "
	    "the root; stop that client, and try again",
	    sweep->handle->relative_root);
}

/*
 * Repeats passes until nothing is left to change. Other administrators may change other keys meanwhile, so each pass
 * uses the keys that the root lists at its start, and is repeated if they differ at its end. Concurrent sweeps thus
 * converge on the same ACLs, and each one repairs what it has written for outdated keys.
 *
 * A team can recreate its own znodes with any ACL forever. The last pass therefore reports what it still had to change,
 * and the sweep continues, unless that would declare an open tree closed.
 */
static int
secure_all(struct sweep *sweep)
{
	bool clean = false;
	bool keys_changed;

	if (sweep->dry_run)
		return acl_sweep_run_pass(sweep);
	sweep->pass = PASS_ORDINARY;
	for (int passes = 0;;) {
		const int64_t before = sweep->changed;
		int error = key_root_refresh(sweep, &keys_changed);

		if (error != ZKQ_OK || (clean && !keys_changed))
			return error;
		if (sweep->pass == PASS_CONTESTED && !keys_changed)
			return sweep->adopt ? ZKQ_EBUSY : ZKQ_OK;
		sweep->pass = passes >= PASSES_MAX && !keys_changed ? PASS_CONTESTED : PASS_ORDINARY;
		error = acl_sweep_run_pass(sweep);
		if (error != ZKQ_OK)
			return error;
		clean = sweep->changed == before;
		if (!keys_changed)
			passes++;
	}
}

/* Another administrator may change a key meanwhile, and the pins must match the keys that the root lists last. */
static int
prune_pins(struct sweep *sweep)
{
	bool keys_changed = true;
	int error = ZKQ_OK;

	for (int i = 0; error == ZKQ_OK && keys_changed && i < PASSES_MAX; i++) {
		error = key_pins_update(sweep, PINS_EXACT);
		if (error == ZKQ_OK)
			error = key_root_refresh(sweep, &keys_changed);
	}
	return error;
}

/*
 * The final pass sets the ACLs of the tokens that remain. Like any pass, it is repeated if another administrator has
 * changed a key meanwhile, or it could admit a key again that has just been revoked.
 */
static int
wait_for_tokens(struct sweep *sweep)
{
	const int64_t deadline_ms = link_now_ms() + TOKENS_WAIT_MS;
	int error = ZKQ_OK;
	int final_passes = 0;

	while (error == ZKQ_OK && json_array_size(sweep->old_tokens)) {
		bool keys_changed = false;

		error = acl_sweep_pause_until(sweep->call, link_now_ms() + POLL_MS);
		if (error == ZKQ_OK)
			error = key_root_refresh(sweep, &keys_changed);
		if (error != ZKQ_OK || (sweep->pass == PASS_FINAL && !keys_changed))
			break;
		if (link_now_ms() >= deadline_ms)
			sweep->pass = PASS_FINAL;
		if (sweep->pass == PASS_FINAL && ++final_passes > PASSES_MAX)
			return ZKQ_EBUSY;
		sweep->repeats_tokens = final_passes > 1;
		error = acl_sweep_check_tokens(sweep);
	}
	return error;
}

static int
finish_sweep(struct sweep *sweep)
{
	/* This write also makes clients drop what they have cached under the old ACLs. */
	const int error = key_root_write(sweep, false);

	sweep->pass = PASS_ORDINARY;
	if (error != ZKQ_OK)
		return error;
	return wait_for_tokens(sweep);
}

/* Removes the placeholder of a removed worker key, unless a znode that may have been created with that key remains. */
static int
drop_placeholder(struct sweep *sweep)
{
	if (!sweep->change.placeholder || sweep->assignments || sweep->refused || sweep->skipped)
		return ZKQ_OK;
	sweep->change.keep = 0;
	const int error = key_root_write(sweep, false);
	if (error != ZKQ_OK)
		return error;
	return secure_all(sweep);
}

static int
wait_for_sessions(struct zkq_call *call, int64_t until_ms)
{
	const int64_t left_ms = until_ms - link_now_ms();
	char time[DURATION_SIZE];

	if (left_ms > 0)
		acl_sweep_emit_finding(call, "WaitingForSessions", NULL,
		    arena_printf(&call->arena,
			"waiting %s for all clients to notice the revocation, then checking the permissions again",
			duration_short((left_ms + 999) / 1000 * 1000, time)));
	return acl_sweep_pause_until(call, until_ms);
}

static int
run_sweep(struct sweep *sweep)
{
	int error = sweep->mode == SWEEP_CREATE ? key_root_make_tree(sweep) : key_root_close(sweep);
	/*
	 * Until this time, a suspended program may still create znodes with the old keys, so a revocation sweeps again
	 * afterwards.
	 */
	const int64_t settled_ms = link_now_ms() + sweep->handle->session_timeout_ms;

	if (error == ZKQ_OK)
		error = secure_all(sweep);
	if (!sweep->dry_run) {
		if (error == ZKQ_OK && sweep->mode >= SWEEP_REVOKE) {
			error = wait_for_sessions(sweep->call, settled_ms);
			if (error == ZKQ_OK)
				error = secure_all(sweep);
		}
		if (error == ZKQ_OK)
			error = drop_placeholder(sweep);
		if (error == ZKQ_OK)
			error = prune_pins(sweep);
		if (error == ZKQ_OK)
			error = finish_sweep(sweep);
	}

	if (error == ZKQ_EBUSY)
		return report_contested(sweep);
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

static enum sweep_mode
requested_mode(const json_t *request)
{
	static const char *const words[] = { "close", "create", "rotate", "revoke", "remove" };
	enum sweep_mode mode = SWEEP_REMOVE;

	while (mode != SWEEP_CLOSE && !has_string(request, "mode", words[mode]))
		mode--;
	return mode;
}

/* Completes a change of the limited key with this name. The admin keys stay those of the handle. */
static int
read_limited_change(struct sweep *sweep, const json_t *request, const char *name)
{
	struct zkq_call *call = sweep->call;
	struct key_change *change = &sweep->change;
	struct key_change own;

	if (sweep->mode < SWEEP_ROTATE)
		return call_fail(call, ZKQ_EREQUEST, "'name' needs the mode rotate, revoke or remove");

	key_change_split(&own, call->handle->auth, &call->arena);
	change->name = name;
	change->admin = own.admin;
	if (sweep->mode != SWEEP_ROTATE || !get_string(request, "keys"))
		change->limited = "";

	acl_parse_name(name, &sweep->only);
	change->placeholder = sweep->mode == SWEEP_REMOVE && sweep->only.role == ROLE_WORKER && sweep->only.queue[0];
	if (sweep->mode == SWEEP_ROTATE)
		change->keep = KEYS_MAX;
	else if (sweep->mode == SWEEP_REVOKE || change->placeholder)
		change->keep = 1;
	else
		change->keep = 0;
	return ZKQ_OK;
}

/* Fills in the change from the request, and checks that this client does not lock itself out. */
static int
read_change(struct sweep *sweep, const json_t *request)
{
	struct zkq_call *call = sweep->call;
	struct key_change *change = &sweep->change;
	const char *name = has_string(request, "name", "admin") ? NULL : get_string(request, "name");

	change->queue = get_string(request, "queue");
	if (change->queue && (get_string(request, "name") || sweep->mode != SWEEP_REMOVE))
		return call_fail(call, ZKQ_EREQUEST,
		    "'queue' needs the mode remove, and cannot be combined with 'name'");
	if (change->queue) /* of a queue's keys, only this one is used by daemons and needs a placeholder */
		name = arena_printf(&call->arena, "%s.worker", change->queue);
	key_change_split(change, requested_keys(call), &call->arena);
	if (name)
		return read_limited_change(sweep, request, name);
	if (sweep->mode == SWEEP_REMOVE)
		return call_fail(call, ZKQ_EREQUEST, "the admin key cannot be removed, only replaced");
	if (!*change->admin && *change->limited)
		return call_fail(call, ZKQ_ENOAUTH, "not allowed: this needs the access key 'admin'");

	const int error = key_root_load_admin_keys(sweep);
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
	const enum sweep_mode mode = requested_mode(request);
	const bool create = mode == SWEEP_CREATE;
	struct sweep sweep = { .call = call,
		.handle = call->handle,
		.dry_run = get_bool(request, "dry_run"),
		.force = get_bool(request, "force"),
		.mode = mode };

	if (create && sweep.dry_run)
		return call_fail(call, ZKQ_EREQUEST, "'dry_run' cannot be combined with the mode 'create'");
	const bool careful = !create && !sweep.dry_run && !sweep.force;
	int error = read_change(&sweep, request);
	sweep.reported = json_object();
	sweep.old_tokens = json_array();
	if (error == ZKQ_OK && !sweep.change.name)
		error = call_accept_any_tree(call);
	if (error == ZKQ_OK && !create)
		error = key_root_examine(&sweep);
	if (error == ZKQ_OK && careful)
		error = key_root_compare_keys(&sweep);

	/* Adding a key cannot lock any daemon out. */
	const bool keeps_all =
	    sweep.before.count && key_root_count_common(&sweep.before, &sweep.keys) == sweep.before.count;
	if (error == ZKQ_OK && careful && !(keeps_all && mode == SWEEP_ROTATE))
		error = key_daemons_check(&sweep);
	if (error == ZKQ_OK)
		error = run_sweep(&sweep);
	call_restore_tree_check(call);
	put_bool(call->reply, "dry_run", sweep.dry_run);
	put_int(call->reply, "znodes", sweep.znodes);
	put_int(call->reply, "changed", sweep.changed);
	put_int(call->reply, "foreign_znodes", sweep.foreign_znodes);
	put_int(call->reply, "refused", sweep.refused);
	json_decref(sweep.reported);
	json_decref(sweep.old_tokens);
	acl_free_keys(&sweep.before);
	acl_free_keys(&sweep.keys);
	free(sweep.paths);

	if (error == ZKQ_OK && mode >= SWEEP_REVOKE && !sweep.refused)
		error = key_daemons_report_lost_workers(call);
	if (error == ZKQ_OK && get_bool(request, "check_versions"))
		put_string(call->reply, "server_warning", known_bugs_check_key_change(call));
	return error;
}

const char *
keys_describe_rights(const struct access_key *key, struct arena *arena)
{
	const char *queues = key->queue[0] ? arena_printf(arena, "queue %s", key->queue) : "all queues";

	if (key->role == ROLE_ADMIN)
		return "may do everything";
	if (key->role == ROLE_STORE)
		return "may run zkq-store, and read the tasks of all queues";
	if (key->role == ROLE_WORKER)
		return arena_printf(arena, "may take the tasks of %s, and write their results", queues);
	return arena_printf(arena, "may %s the tasks of %s",
	    key->role == ROLE_TEAM ? "submit, control and read" : "read", queues);
}

/* Returns a new item that describes one key. daemons may be NULL. */
static json_t *
describe_key(struct zkq_call *call, struct access_key *key, const struct daemons *daemons)
{
	static const char *const roles[] = { "worker", "queue", "read", "store", "admin" };
	const char *secrets = requested_keys(call);
	const char *found = acl_find_key(secrets, key->id);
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
		const struct census census =
		    key_daemons_count(daemons, &(struct keys){ .count = 1, .list = key }, key->id);

		put_int(item, "daemons_with_key", census.with_key);
		put_int(item, "daemons_without_key", census.without_key);
		put_format(item, "names_without_key", "%s", census.names);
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
	int error = key_root_read(&sweep, &record);

	if (error == ZKQ_OK)
		acl_load_keys(&sweep.keys, &record.root, call->handle->auth);
	if (sweep.keys.count && get_bool(request, "daemons"))
		error = key_daemons_read(call, &daemons);
	if (sweep.keys.count && get_bool(request, "check_servers"))
		put_string(call->reply, "server_without_acls", call_find_server_without_acls(call));
	for (int i = 0; error == ZKQ_OK && i < sweep.keys.count; i++) {
		struct access_key *key = &sweep.keys.list[i];

		if (acl_is_placeholder(key->id))
			continue;
		if (!name || acl_same_name(name, key->role == ROLE_ADMIN ? "admin" : key->id))
			call_emit(call, describe_key(call, key, daemons.workers ? &daemons : NULL));
	}

	key_daemons_free(&daemons);
	acl_free_keys(&sweep.keys);
	return error;
}

static const char *
check_key_name(const char *name)
{
	struct access_key key;

	if (strcmp(name, "admin") == 0 || (!strchr(name, ':') && acl_parse_name(name, &key)))
		return NULL;
	return "admin, worker, store, read, QUEUE, QUEUE.read or QUEUE.worker";
}

const struct method method_admin_keys = {
	.name = "admin.keys",
	.params =
	    (const struct param[]){
		{ "name", PARAM_STRING, .check = check_key_name },
		{ .name = "keys", .type = PARAM_STRING },
		{ .name = "keys_base64", .type = PARAM_STRING },
		{ .name = "daemons", .type = PARAM_BOOLEAN },
		{ .name = "check_servers", .type = PARAM_BOOLEAN },
		{ 0 },
	    },
	.run = list_keys,
	.reads = true,
	.items = true,
	.timeout_ms = TREE_TIMEOUT_MS,
	.admin = true,
};

const struct method method_admin_secure = {
	.name = "admin.secure",
	.params =
	    (const struct param[]){
		{ "mode", PARAM_STRING, .words = "close create rotate revoke remove" },
		{ "name", PARAM_STRING, .check = check_key_name },
		{ "queue", PARAM_STRING, .check = check_queue_name },
		{ .name = "keys", .type = PARAM_STRING },
		{ .name = "keys_base64", .type = PARAM_STRING },
		{ .name = "dry_run", .type = PARAM_BOOLEAN },
		{ .name = "force", .type = PARAM_BOOLEAN },
		{ .name = "check_versions", .type = PARAM_BOOLEAN },
		{ .name = "progress", .type = PARAM_BOOLEAN },
		{ 0 },
	    },
	.run = secure_tree,
	.items = true,
	.timeout_ms = TREE_TIMEOUT_MS,
	.admin = true,
};
