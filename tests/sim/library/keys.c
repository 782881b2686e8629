/* SPDX-License-Identifier: Apache-2.0 */
/*
 * admin.secure on the running cluster. An administrator closes the tree, and then replaces the admin key, or two
 * administrators replace two limited keys at the same time. Each step is repeated until it succeeds. The rules:
 *
 *     - The root lists a key from the success of its addition until its revocation begins.
 *     - After the success of a revocation, the root never lists the old key again.
 *     - At the end, no znode admits an old key or a client without a key, and each one admits the new admin key. Exempt
 *       are the znodes that a delayed request has created more than a session timeout after the root was changed.
 *     - Once the faults have ended, every step succeeds.
 *
 * The ACLs bind only programs. The simulated daemons are never denied, and always know the current keys.
 */
#include <stdlib.h>
#include <string.h>

#include "parts.h"
#include "zk/trust.h"

#define ADMINISTRATORS 2
#define KEY_FILE_SIZE 256
#define NEW_SECRET_MAX_US 300000 /* from a change of the root until a worker has a new output token */

enum key_name {
	KEY_ADMIN,
	KEY_TEAM,
	KEY_READ,
	KEY_NAMES
};

static const char *const key_names[] = { "admin", "default", "read" };

enum step {
	STEP_CLOSE,
	STEP_ADD,
	STEP_REVOKE,
	STEP_DONE
};

struct key {
	char lines[2][KEY_FILE_SIZE / 2], ids[2][KEY_ID_MAX + 1]; /* the old key and the new one */
	char file[KEY_FILE_SIZE];                                 /* what its holders present */
	enum step step;                                           /* the next one of its replacement */
	bool replaced;                                            /* in this run */
	int64_t unlisted_us;         /* when the root has stopped listing the old key; 0 = not yet */
	int64_t settled_zxid;        /* the last transaction within a session timeout of that */
	struct operation *operation; /* the last call of admin.secure for it, or NULL */
};

struct rotation {
	struct program administrators[ADMINISTRATORS];
	struct key keys[KEY_NAMES];
	struct keys listed;          /* by the root */
	bool outdated[USERS];        /* the user's key file has changed since it opened its handle */
	char secret[TRUST_MAC_SIZE]; /* of the output tokens */
};

/* ---- the daemons ---- */

/* Returns the kind of a znode that is created by hand. Only the sequential names of the inbox cannot be parsed. */
static enum node_kind
find_kind(const char *path)
{
	struct node node;

	return path_parse(SIM_ROOT, path, &node) && node.kind != NODE_FOREIGN ? node.kind : NODE_INBOX_TASK;
}

int
keys_choose_acl(void *context, const struct client *client, const struct raw_op *op, struct raw_acl *acl)
{
	const struct library *library = context;
	const struct actor *actor = client_context(client);
	const struct program *program = actor->program;
	const enum node_kind kind = actor->kind == ACTOR_PERSON ? find_kind(op->path) : op->acl;
	struct raw_acl entries[ACL_MAX];
	char buffer[QUEUE_NAME_MAX + 1];

	if (program ? !*program->key_file : !library->rotation)
		return 0;
	const char *queue = kind == NODE_ASSIGNMENT || kind == NODE_ORDER
	    ? op->queue
	    : path_queue(program ? program->root : SIM_ROOT, op->path, buffer);
	const int count = acl_for(kind, queue, program ? program->keys : &library->rotation->listed, program, entries);

	memcpy(acl, entries, (size_t)count * sizeof *acl);
	return count;
}

static void
on_secret_due(void *context, void *actor, uint64_t arg)
{
	const struct rotation *rotation = context;

	if (!actor_worker(actor) || actor_hold(actor, on_secret_due, context, actor, arg))
		return;
	worker_set_log_secret(actor_worker(actor), rotation->secret);
	actor_event(actor, &(struct core_event){ .kind = EV_TICK });
}

static void
replace_output_tokens(struct library *library)
{
	struct rotation *rotation = library->rotation;
	struct cluster *cluster = library->cluster;
	char secret[TRUST_MAC_SIZE];

	trust_output_secret("seed", &rotation->listed, secret);
	if (strcmp(secret, rotation->secret) == 0)
		return;
	strcpy(rotation->secret, secret);
	for (int i = 0; i < cluster->actor_count; i++)
		agenda_at(&cluster->agenda,
		    cluster->agenda.now_us + agenda_between(&cluster->agenda, 0, NEW_SECRET_MAX_US), on_secret_due,
		    rotation, cluster->actors[i], 0);
}

/* ---- the rules ---- */

static bool
is_listed(const struct rotation *rotation, const char *id)
{
	for (int i = 0; i < rotation->listed.count; i++)
		if (strcmp(rotation->listed.list[i].id, id) == 0)
			return true;
	return false;
}

static void
check_root(struct library *library)
{
	const struct rotation *rotation = library->rotation;

	for (const struct key *key = rotation->keys; key < rotation->keys + KEY_NAMES; key++) {
		const char *needed = key->ids[key->replaced && key->step >= STEP_REVOKE];

		if (key->step != STEP_CLOSE && !is_listed(rotation, needed))
			VIOLATION(library, "the root has lost the key %s", needed);
		if (key->replaced && key->step == STEP_DONE && is_listed(rotation, key->ids[0]))
			VIOLATION(library, "the root lists the revoked key %s", key->ids[0]);
	}
}

static void
check_znodes(struct library *library, const struct key *key, const struct znode *znode)
{
	const struct key *admin = &library->rotation->keys[KEY_ADMIN];
	const int public = strcmp(znode->path, SIM_ROOT) == 0 ? PERM_READ : 0;
	struct node node;

	if (znode->stat.czxid > key->settled_zxid || !path_parse(SIM_ROOT, znode->path, &node) ||
	    node.kind == NODE_FOREIGN)
		return;
	if (ensemble_permissions(znode, key->ids[0]) & ~public)
		VIOLATION(library, "%s admits the revoked key %s", znode->path, key->ids[0]);
	if (!(ensemble_permissions(znode, admin->ids[admin->replaced]) & PERM_ADMIN))
		VIOLATION(library, "%s does not admit the admin key", znode->path);
	for (const struct znode *child = znode->children; child; child = child->next)
		check_znodes(library, key, child);
}

void
keys_on_txn(struct library *library, const struct txn *txn)
{
	struct rotation *rotation = library->rotation;
	const struct znode *root = tree_find(ensemble_tree(library->cluster->ensemble), SIM_ROOT);
	const int64_t now_us = library->cluster->agenda.now_us;
	/* The administrator's clock may be a thousandth fast. */
	const int64_t timeout_us = library->cluster->conf.session_timeout_ms * INT64_C(999);

	if (root && root->blob && root->stat.mzxid == txn->zxid) {
		acl_read_keys(&rotation->listed, root->blob->data, root->blob->len, "");
		rotation->listed.root_acl_version = root->stat.acl_version;
		replace_output_tokens(library);
		check_root(library);
	}
	for (struct key *key = rotation->keys; key < rotation->keys + KEY_NAMES; key++) {
		if (key->step == STEP_REVOKE && !key->unlisted_us && !is_listed(rotation, key->ids[0]))
			key->unlisted_us = now_us;
		if (now_us < key->unlisted_us + timeout_us)
			key->settled_zxid = txn->zxid;
	}
}

/* ---- the administrators ---- */

bool
keys_are_replaced(const struct rotation *rotation)
{
	for (int i = 0; i < KEY_NAMES; i++)
		if (rotation->keys[i].step != STEP_DONE)
			return false;
	return true;
}

static void
enter_step(struct rotation *rotation, struct key *key, enum step step)
{
	key->step = key->replaced ? step : STEP_DONE;
	if (key->replaced) {
		strcpy(key->file, key->lines[1]);
		strcat(key->file, step == STEP_DONE ? "" : key->lines[0]);
	}
	for (int i = 0; i < USERS; i++)
		rotation->outdated[i] = true;
}

static void
check_step(struct operation *operation, int error, const json_t *reply)
{
	struct library *library = operation->library;
	struct rotation *rotation = library->rotation;

	if (error != ZKQ_OK || get_int(reply, "refused", 0))
		return;
	for (struct key *key = rotation->keys; key < rotation->keys + KEY_NAMES; key++)
		if (key->operation == operation || key->step == STEP_CLOSE)
			enter_step(rotation, key, key->step + 1);
	check_root(library);
	/* While another sweep is running, it may still have to repair what it has written with outdated keys. */
	for (struct key *key = rotation->keys; key < rotation->keys + KEY_NAMES; key++)
		if (key->replaced && keys_are_replaced(rotation))
			check_znodes(library, key, tree_find(ensemble_tree(library->cluster->ensemble), SIM_ROOT));
}

/* As with the zkq command, each step has a new handle. "force" is needed because the daemons present no keys. */
static void
start_step(struct library *library, struct rng *rng, enum key_name name)
{
	static const char *const modes[] = { [STEP_CLOSE] = "close", [STEP_ADD] = "rotate", [STEP_REVOKE] = "revoke" };
	struct key *keys = library->rotation->keys, *key = &keys[name];
	struct program *program = &library->rotation->administrators[name == KEY_READ];

	if (!program_is_running(program) || (key->operation && key->operation->call))
		return;
	json_t *request = make_json("{'mode':'%s','name':'%s','force':true}", modes[key->step], key_names[name]);

	if (key->step == STEP_CLOSE)
		put_format(request, "keys", "%s%s%s", key->file, keys[KEY_TEAM].file, keys[KEY_READ].file);
	else
		put_string(request, "keys", name == KEY_ADMIN && key->step == STEP_ADD ? key->file : key->lines[1]);
	program_reopen(program);
	key->operation = operation_start(library, program, rng, "admin.secure", request, check_step);
}

void
keys_proceed(struct library *library, struct rng *rng)
{
	struct rotation *rotation = library->rotation;

	for (enum key_name name = 0; name < KEY_NAMES; name++)
		if (rotation->keys[name].step != STEP_DONE &&
		    (rotation->keys[name].step != STEP_CLOSE || name == KEY_ADMIN))
			start_step(library, rng, name);
	/* Users get the new key late, and some are locked out until then. */
	for (int i = 0; i < USERS; i++) {
		if (rotation->outdated[i] && program_is_running(&library->users[i]) && odds(rng, 30)) {
			rotation->outdated[i] = false;
			program_reopen(&library->users[i]);
		}
	}
}

struct rotation *
keys_new(struct library *library, struct rng *rng)
{
	struct rotation *rotation = xcalloc(1, sizeof *rotation);
	const bool replaces_admin = odds(rng, 50);

	for (enum key_name name = 0; name < KEY_NAMES; name++) {
		struct key *key = &rotation->keys[name];

		for (int i = 0; i < 2; i++) {
			snprintf(key->lines[i], sizeof key->lines[i], "digest:%s:%ssecret%d\n", key_names[name],
			    name == KEY_ADMIN ? "" : "limited-", i);
			acl_key_id(key->lines[i], strlen(key->lines[i]) - 1, key->ids[i]);
		}
		strcpy(key->file, key->lines[0]);
		key->replaced = replaces_admin == (name == KEY_ADMIN);
	}
	for (int i = 0; i < USERS; i++)
		library_add_program(library, &library->users[i], SIM_ROOT,
		    rotation->keys[i ? KEY_TEAM : KEY_ADMIN].file);
	for (int i = 0; i < ADMINISTRATORS; i++)
		library_add_program(library, &rotation->administrators[i], SIM_ROOT, rotation->keys[KEY_ADMIN].file);
	return rotation;
}

void
keys_free(struct rotation *rotation)
{
	if (rotation)
		acl_free_keys(&rotation->listed);
	free(rotation);
}
