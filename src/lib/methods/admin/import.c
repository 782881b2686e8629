/* SPDX-License-Identifier: Apache-2.0 */
/*
 * import.c: admin.import, which creates a tree from the lines of an export.
 *
 * No dispatcher may lead during an import. The import therefore registers as the first candidate of the election, and
 * each of its writes checks that this candidate still exists, so an import that has lost its session writes nothing.
 * Until the tree is complete, its root has format 0 and a hash of the lines, and dispatchers wait.
 */
#include "config.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "codec/hash.h"
#include "core/util/array.h"
#include "lib/handle/connect.h"
#include "lib/handle/handle.h"
#include "lib/handle/method.h"
#include "lib/methods/admin/keys.h"
#include "lib/methods/admin/restore.h"
#include "lib/methods/admin/single.h"

#define UNITS_MAX 200         /* znodes in one transaction */
#define UNITS_BYTES 400000    /* a transaction must not keep a server busy for long */
#define OP_OVERHEAD_BYTES 400 /* an estimate of what an operation takes besides its data and its relative path */
/* Outstanding transactions. More would only wait in the queue of the ZooKeeper leader, and delay other clients. */
#define MULTIS_MAX 6

enum target_state {
	FOUND_NOTHING,
	FOUND_EMPTY, /* only the root */
	FOUND_BEGUN, /* an interrupted import of the same lines */
};

struct import {
	struct zkq_call *call;
	struct arena *arena;
	const char *root;
	/* The export: */
	struct dump *znodes;
	int count, room;
	bool ended;
	const char *source_root; /* NULL = the export does not name it */
	int64_t exported_ms;     /* 0 = the export does not state its time */
	const char *hash;        /* the hash of the export's lines */
	struct restore restore;
	/* Writing: */
	const char *candidate; /* the path of this import's candidate znode */
	int64_t existed;       /* znodes of the plan that an earlier import has created */
	int error;             /* the first error of a transaction that creates znodes */
	/* The reply to the last single request: */
	struct raw_reply reply;
	bool repeated;
};

/* ---- reading the export ---- */

/* Returns NULL, or the reason why the line is invalid. */
static const char *
take_line(struct import *import, const char *line, size_t len, bool first)
{
	struct dump dump;
	const char *why = NULL;

	if (!dump_decode(import->arena, line, len, &dump, &why))
		return why;
	if (import->ended)
		return "data after the end of the export";
	if (first != (dump.kind == DUMP_HEAD))
		return "not a zkq export: the first line must be the header";
	if (dump.kind == DUMP_END && dump.count != import->count)
		return arena_printf(import->arena, "the export declares %lld znodes, but contains %d",
		    (long long)dump.count, import->count);

	import->ended = dump.kind == DUMP_END;
	if (dump.kind == DUMP_HEAD) {
		import->source_root = dump.root;
		import->exported_ms = dump.at_wall_ms;
	}
	if (dump.kind == DUMP_ZNODE)
		*(struct dump *)array_add(&import->znodes, &import->count, &import->room, sizeof dump) = dump;
	return NULL;
}

static int
read_lines(struct import *import, const json_t *lines)
{
	uint64_t hash = 0;

	EACH_ITEM (item, lines) {
		const char *line = json_string_value(item);
		const size_t len = strlen(line);
		const char *why = take_line(import, line, len, item_index == 0);

		if (why)
			return call_fail(import->call, ZKQ_EINVAL, "line %zu: %s", item_index + 1, why);
		hash = hash * 31 + text_hash(line, len);
	}

	import->hash = arena_printf(import->arena, "%016" PRIx64, hash);
	if (import->ended)
		return ZKQ_OK;
	return call_fail(import->call, ZKQ_EINVAL, "the export is truncated: its last line is missing");
}

static bool
lists_access_keys(const struct import *import, const struct dump *root)
{
	struct record record;
	const char *why;

	if (!record_decode(import->arena, REC_ROOT, root->data, root->len, &record, &why))
		return false;
	return record.root.key_count > 0 || record.root.limited_count > 0;
}

static int
plan_import(struct import *import)
{
	struct zkq_call *call = import->call;

	for (int i = 0; i < import->count; i++) {
		const struct dump *znode = &import->znodes[i];
		const int format = *znode->path ? 0 : record_tree_format(import->arena, znode->data, znode->len);

		/* Format 0 is an unfinished import, which restore_make() rejects. */
		if (format && format != TREE_FORMAT)
			return call_fail(call, ZKQ_EFORMAT,
			    OTHER_FORMAT_MESSAGE("the export of", import->source_root ? import->source_root : "a tree",
				format));
		if (!*znode->path && !*call->handle->auth && lists_access_keys(import, znode)) {
			put_string(call->error, "hint",
			    "use sudo or --auth-file; if the keys are lost, see Lost keys in zkq-admin(1)");
			return call_fail(call, ZKQ_ECONFIG,
			    "nothing was imported: the export is of a tree with access keys, and without an admin "
			    "key, any client could read and change the copy");
		}
	}

	if (restore_make(&import->restore, import->znodes, import->count, import->exported_ms, call->by,
		link_wall_ms()))
		return ZKQ_OK;
	return call_fail(call, ZKQ_EINVAL,
	    "the export is of an incomplete tree: its root is unreadable, or an import had not finished");
}

/* ---- single requests ---- */

static const char *
full_path(const struct import *import, const char *path)
{
	return arena_printf(import->arena, "%s%s%s", import->root, *path ? "/" : "", path);
}

static int
fetch(struct import *import, enum zk_request_kind kind, const char *path)
{
	const struct raw_request request = { .kind = kind, .path = full_path(import, path) };

	return send_single(import->call, &request, &import->reply, NULL);
}

/* If the reply is lost, the transaction is repeated, and a refusal can then mean that the first copy was applied. */
static int
commit(struct import *import, struct raw_op *ops, int count)
{
	const struct raw_request request = { .kind = REQ_MULTI, .ops = ops, .op_count = count };

	return send_single(import->call, &request, &import->reply, &import->repeated);
}

static bool
decode_reply(const struct import *import, enum record_kind kind, struct record *record)
{
	const struct raw_reply *reply = &import->reply;
	const char *why;

	return reply->len && record_decode(import->arena, kind, reply->data, reply->len, record, &why);
}

/* ---- the root ---- */

static int
refuse_target(struct import *import, const char *why)
{
	return call_fail(import->call, ZKQ_EEXIST, "%s: %s", import->call->handle->relative_root, why);
}

static int
read_target(struct import *import, enum target_state *found)
{
	struct record record;
	int error = fetch(import, REQ_LIST, "");

	*found = import->reply.rc == RC_NONODE ? FOUND_NOTHING : FOUND_EMPTY;
	if (error != ZKQ_OK || *found == FOUND_NOTHING)
		return error;
	/* An import that was interrupted at once has left its mark, and no children. */
	if (import->reply.rc == RC_OK && !import->reply.child_count && !import->reply.stat.length)
		return ZKQ_OK;
	if (import->reply.rc == RC_OK)
		error = fetch(import, REQ_GET, "");
	if (error != ZKQ_OK)
		return error;
	if (import->reply.rc != RC_OK)
		return error_of_rc(import->reply.rc);

	*found = FOUND_BEGUN;
	if (!decode_reply(import, REC_ROOT, &record) || (!record.root.format && !record.root.cluster))
		return refuse_target(import, "the znode exists and is not a zkq tree; choose another root");
	if (record.root.format)
		return refuse_target(import, "a tree already exists; choose another root");
	if (record.root.cluster && strcmp(record.root.cluster, import->hash) == 0)
		return ZKQ_OK;

	return refuse_target(import,
	    arena_printf(import->arena,
		"an import of a different file was interrupted there; finish that import, or delete the tree "
		"first: zkCli.sh deleteall %s",
		import->root));
}

static int
report_missing_parent(const struct import *import)
{
	const char *relative_root = import->call->handle->relative_root;
	const int parent = (int)(strrchr(import->root, '/') - import->root);

	if (!parent)
		return call_fail(import->call, ZKQ_ENOENT,
		    "cannot create %s: the chroot path in the server list does not exist; create it, or choose "
		    "another path",
		    relative_root);
	return call_fail(import->call, ZKQ_ENOENT,
	    "cannot create %s: %.*s does not exist; create it, or choose another root", relative_root, parent,
	    import->root);
}

/* Writes a root that is marked as incomplete, so that no dispatcher uses the tree. Must follow read_target(). */
static int
mark_root(struct import *import, enum op_kind kind)
{
	const struct record mark = { .kind = REC_ROOT, .root.cluster = import->hash };
	struct raw_op op = {
		.kind = kind, .path = import->root, .version = import->reply.stat.version, .acl = NODE_ROOT
	};
	enum target_state found;

	op.data = record_encode(import->arena, &mark, &op.len);
	const int error = commit(import, &op, 1);
	if (error != ZKQ_OK)
		return error;
	if (import->reply.rc == RC_NONODE)
		return report_missing_parent(import);
	if (import->reply.rc != RC_NODEEXISTS && import->reply.rc != RC_BADVERSION)
		return error_of_rc(import->reply.rc);
	if (!import->repeated)
		return refuse_target(import, "another client is creating a tree there");
	return read_target(import, &found);
}

/*
 * Marks the root as incomplete and, if there is an access key, restricts the root to it. Nothing of the export may be
 * written before that, because other clients may have access to the root.
 */
static int
prepare_root(struct import *import)
{
	enum target_state found;
	int error = call_accept_any_tree(import->call);

	if (error == ZKQ_OK)
		error = read_target(import, &found);
	if (error == ZKQ_OK && found != FOUND_BEGUN)
		error = mark_root(import, found == FOUND_NOTHING ? OP_CREATE : OP_SET);
	if (error == ZKQ_OK && *import->call->handle->auth)
		error = keys_seal_root(import->call);
	call_restore_tree_check(import->call);
	return error;
}

/* ---- excluding dispatchers ---- */

/*
 * Before the import, fails if there are dispatchers. Other imports are harmless, because they write the same data. The
 * candidate of a killed import keeps dispatchers waiting until its session ends, so a finished import removes them all.
 */
static int
inspect_candidates(struct import *import, bool finished)
{
	int error = fetch(import, REQ_LIST, "candidates");
	const struct raw_reply list = import->reply;

	for (int i = 0; error == ZKQ_OK && i < list.child_count; i++) {
		const char *path = arena_printf(import->arena, "candidates/%s", list.children[i]);
		struct raw_op removal = { .kind = OP_DELETE, .path = full_path(import, path), .version = ANY_VERSION };
		struct record record;

		error = fetch(import, REQ_GET, path);
		if (error != ZKQ_OK || import->reply.rc == RC_NONODE)
			continue;
		const bool importing = decode_reply(import, REC_CANDIDATE, &record) && record.candidate.importing;
		if (finished && importing)
			error = commit(import, &removal, 1);
		else if (!finished && !importing)
			error = refuse_target(import,
			    "dispatchers are running on that tree; stop them first (a killed one counts until its "
			    "session expires)");
	}
	return error;
}

/* Until the candidate existed, another import could finish, and dispatchers could begin to use its tree. */
static int
confirm_target(struct import *import)
{
	struct raw_op removal = { .kind = OP_DELETE, .path = import->candidate, .version = ANY_VERSION };
	enum target_state found;
	int error = inspect_candidates(import, false);

	if (error == ZKQ_OK)
		error = read_target(import, &found);
	if (error == ZKQ_EEXIST)
		commit(import, &removal, 1);
	return error;
}

static int
register_candidate(struct import *import)
{
	const struct zkq *handle = import->call->handle;
	struct raw_op parent = { .kind = OP_CREATE, .path = full_path(import, "candidates"), .acl = NODE_CANDIDATES };
	const struct record record = { .kind = REC_CANDIDATE,
		.candidate = {
		    .name = "import", .host = handle->by, .importing = true, .at_wall_ms = link_wall_ms() } };
	struct raw_op op = { .kind = OP_CREATE, .flags = CREATE_EPHEMERAL, .acl = NODE_CANDIDATE };
	int error = commit(import, &parent, 1);

	if (import->reply.rc == RC_OK)
		/* the plan will find this parent znode and count it as existing, although this import created it */
		import->existed--;
	if (error == ZKQ_OK)
		error = inspect_candidates(import, false);
	if (error != ZKQ_OK)
		return error;

	/* The name begins with the session id, by which tests/audit recognizes an import. */
	import->candidate = op.path = arena_printf(import->arena, "%s/%016" PRIx64 "%016" PRIx64 "-n_0000000000",
	    parent.path, (uint64_t)handle->session_id, (uint64_t)link_wall_ms());
	op.data = record_encode(import->arena, &record, &op.len);
	error = commit(import, &op, 1);
	if (error == ZKQ_OK && !import->repeated)
		error = error_of_rc(import->reply.rc);
	if (error != ZKQ_OK)
		return error;
	return confirm_target(import);
}

static struct raw_op
own_check(const struct import *import)
{
	assert(import->candidate);
	return (struct raw_op){ .kind = OP_CHECK, .path = import->candidate, .version = ANY_VERSION };
}

static int
report_interrupted(const struct import *import)
{
	return call_fail(import->call, ZKQ_EUNKNOWN,
	    "the import lost its session, or another import finished first: run the same import again to continue");
}

/* ---- writing ---- */

static raw_reply_fn on_units;

/*
 * Sends one transaction that creates count znodes of the plan, beginning at index from. A unit is the creation of one
 * znode plus the writes that raise its data version; it is never split over two transactions.
 */
static void
send_units(struct import *import, int from, int count)
{
	struct raw_op ops[1 + UNITS_MAX * 3] = { own_check(import) };
	int n = 1;

	assert(count >= 0 && count <= UNITS_MAX && from + count <= import->restore.count);
	for (int i = from; i < from + count; i++) {
		const struct restored *unit = &import->restore.list[i];
		const char *path = full_path(import, unit->path);

		ops[n++] = (struct raw_op){
			.kind = OP_CREATE, .path = path, .data = unit->data, .len = unit->len, .acl = unit->kind
		};
		for (int version = 0; version < unit->sets; version++)
			ops[n++] = (struct raw_op){
				.kind = OP_SET, .path = path, .data = unit->data, .len = unit->len, .version = version
			};
	}

	const struct raw_request request = { .kind = REQ_MULTI, .ops = ops, .op_count = n };
	if (count)
		call_send(import->call, &request, on_units, import, (uint64_t)from << 32 | (uint32_t)count);
}

/* A znode that exists was created before an interruption. The rest of its transaction is sent again. */
static void
on_units(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply, bool repeated)
{
	struct import *import = context;
	const int from = (int)(arg >> 32);
	const int count = (int)(uint32_t)arg;
	int bad = from;

	if (reply->rc == RC_OK || import->error != ZKQ_OK)
		return;
	if (reply->failed_op == 0) {
		import->error = report_interrupted(import);
		return;
	}

	for (int ops = 1; bad < from + count - 1; bad++) {
		ops += 1 + import->restore.list[bad].sets;
		if (ops > reply->failed_op)
			break;
	}

	if (reply->failed_op > 0 && reply->rc == RC_NODEEXISTS) {
		import->existed += !repeated;
		send_units(import, from, bad - from);
		send_units(import, bad + 1, from + count - bad - 1);
		return;
	}
	import->error = call_fail(import->call, error_of_rc(reply->rc), "cannot create %s/%s: %s", import->root,
	    import->restore.list[bad].path, rc_word(reply->rc));
}

/* Returns how many units from the start of the list fit into one transaction: at least one, and all of one turn. */
static int
count_fitting_units(const struct restored *list, int total)
{
	size_t bytes = 0;
	int count = 0;

	assert(total > 0);
	while (count < UNITS_MAX && count < total && list[count].turn == list[0].turn) {
		const struct restored *unit = &list[count];

		bytes += (strlen(unit->path) + unit->len + OP_OVERHEAD_BYTES) * (size_t)(1 + unit->sets);
		if (count > 0 && bytes > UNITS_BYTES)
			break;
		count++;
	}
	return count;
}

/* Writes parents before their children. */
static int
write_units(struct import *import)
{
	const struct restored *list = import->restore.list;
	const int total = import->restore.count;
	int error = ZKQ_OK;

	for (int from = 0, count; from < total && error == ZKQ_OK; from += count) {
		count = count_fitting_units(list + from, total - from);
		send_units(import, from, count);
		const bool last = from + count == total || list[from + count].turn != list[from].turn;
		error = call_drain(import->call, last ? 0 : MULTIS_MAX - 1);
		if (error == ZKQ_OK)
			error = import->error;
	}
	return error;
}

/*
 * Makes the access keys of the export's root grant nothing. They stay in the record, so that admin.secure can recognize
 * the files of revoked keys.
 */
static void
disable_keys(struct rec_root *root, struct arena *arena)
{
	const char **list = arena_alloc(arena, LIMITED_KEYS_MAX * sizeof *list);
	int count = 0;

	for (int i = 0; i < root->limited_count; i++)
		list[count++] = root->limited[i];
	for (int i = 0; i < root->key_count && count < LIMITED_KEYS_MAX; i++)
		list[count++] = root->keys[i];
	root->limited = list;
	root->limited_count = count;
	root->key_count = 0;
	root->unknown_keys = NULL;
}

/* The root gets the record of the export. */
static int
finish_root(struct import *import)
{
	struct raw_op ops[] = { own_check(import), { .kind = OP_SET, .path = import->root, .version = ANY_VERSION } };
	struct record record = import->restore.root;

	disable_keys(&record.root, import->arena);
	record.root.closing = false;
	record.root.restored_ms = record.root.hold_off_ms = 0;
	ops[1].data = record_encode(import->arena, &record, &ops[1].len);
	const int error = commit(import, ops, 2);
	if (error != ZKQ_OK)
		return error;
	if (import->reply.rc == RC_OK)
		return inspect_candidates(import, true);
	if (import->reply.failed_op == 0)
		return report_interrupted(import);
	return error_of_rc(import->reply.rc);
}

static void
put_counts(json_t *reply, const struct import *import)
{
	const struct restore_counts *counts = &import->restore.counts;

	put_int(reply, "created", import->restore.count - import->existed);
	put_int(reply, "existed", import->existed);
	put_int(reply, "tasks", counts->tasks);
	put_int(reply, "claimed", counts->claimed);
	put_int(reply, "inbox", counts->inbox);
	put_int(reply, "results", counts->results);
	put_int(reply, "lost", counts->lost);
	put_int(reply, "ended", counts->ended);
	put_int(reply, "ephemerals", counts->ephemerals);
	put_int(reply, "foreign_znodes", counts->foreign_znodes);
	put_int(reply, "oversized", counts->oversized);
}

static int
import_tree(struct zkq_call *call, const json_t *request)
{
	struct import import = { .call = call, .arena = &call->arena, .root = call->handle->root };
	int error = read_lines(&import, json_object_get(request, "lines"));

	json_object_del(call->request, "lines"); /* the lines can take gigabytes */
	if (error == ZKQ_OK)
		error = plan_import(&import);
	if (error == ZKQ_OK)
		error = prepare_root(&import);
	if (error == ZKQ_OK)
		error = register_candidate(&import);
	if (error == ZKQ_OK)
		error = write_units(&import);
	if (error == ZKQ_OK)
		error = finish_root(&import);
	put_counts(call->reply, &import);
	restore_free(&import.restore);
	free(import.znodes);
	return error;
}

const struct method method_admin_import = {
	.name = "admin.import",
	.params = (const struct param[]){ { "lines", PARAM_STRINGS, .required = true }, { 0 } },
	.run = import_tree,
	.timeout_ms = TREE_TIMEOUT_MS,
	.admin = true,
	.any_root = true,
};
