/* SPDX-License-Identifier: Apache-2.0 */
/*
 * import.c: makes a tree of the lines of an export.
 *
 * Meanwhile no dispatcher may lead. So an import stands for election like a dispatcher, in front of all others, and
 * each of its writes checks that it still does: one that was cut off writes nothing more. Until the tree is complete,
 * its root says so, with a hash of the lines, and dispatchers wait.
 */
#include "config.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "codec/hash.h"
#include "core/util/array.h"
#include "lib/admin/keys.h"
#include "lib/admin/restore.h"
#include "lib/handle/error.h"
#include "lib/handle/loop.h"
#include "lib/handle/pipeline.h"

#define UNITS_MAX 200       /* znodes of one multi */
#define UNITS_BYTES 400000  /* several are on their way, and must not keep a server busy for long */
#define LINES_MAX 100000000 /* an index fits in half of a pipeline's arg */

enum target_state {
	FOUND_NOTHING,
	FOUND_FOLDER, /* the root alone, empty */
	FOUND_BEGUN,  /* an import of the same lines, which was interrupted */
	FOUND_TREE,
};

struct import {
	struct zkq *handle;
	struct zkq_import_info *info;
	struct arena arena;
	struct dump *znodes;
	int count, room;
	bool ended;
	const char *source_root; /* root of the exported tree; NULL = the export does not name it */
	uint64_t hash;           /* of the lines */
	enum target_state found;
	struct restore restore;
	struct pipeline pipeline;
	const char *candidate; /* its own */
	int error;
	/* The answer to a single request. */
	enum rc rc;
	int failed_op;
	bool repeated;
	const char **children;
	int child_count;
	const char *data;
	size_t len;
};

static int __attribute__((format(printf, 3, 4))) import_wrong(struct import *import, int error, const char *format, ...)
{
	va_list list;

	va_start(list, format);
	vsnprintf(import->info->why, sizeof import->info->why, format, list);
	va_end(list);
	return error;
}

/* ---- reading ---- */

static int
keep_znode(struct import *import, const struct dump *dump)
{
	struct dump *znode;

	if (import->count == LINES_MAX ||
	    !(znode = array_add(&import->znodes, &import->count, &import->room, sizeof *znode)))
		return ZKQ_ENOMEM;
	*znode = *dump;
	return ZKQ_OK;
}

/* Rejects the export of a tree of another format. Format 0 is an unfinished import, which restore_make() rejects. */
static int
check_format(struct import *import, const struct dump *root)
{
	int format = record_tree_format(&import->arena, root->data, root->len);

	if (import->arena.failed)
		return ZKQ_ENOMEM;
	if (!format || format == TREE_FORMAT)
		return ZKQ_OK;
	return error_of_format("the export of", import->source_root ? import->source_root : "a tree", format);
}

static int
take_line(struct import *import, const char *line, size_t len)
{
	struct dump dump;
	const char *why = NULL;

	import->info->line++;
	import->hash = import->hash * 31 + text_hash(line, len);
	if (!dump_decode(&import->arena, line, len, &dump, &why))
		return import->arena.failed ? ZKQ_ENOMEM : import_wrong(import, ZKQ_EINVAL, "%s", why);
	if (import->ended)
		return import_wrong(import, ZKQ_EINVAL, "there is more after its end");
	if ((import->info->line == 1) != (dump.kind == DUMP_HEAD))
		return import_wrong(import, ZKQ_EINVAL, "this is not an export of zkq: its first line does not say so");
	if (dump.kind == DUMP_END && dump.count != import->count)
		return import_wrong(import, ZKQ_EINVAL, "it counts %lld znodes, but there are %d",
		    (long long)dump.count, import->count);
	import->ended = dump.kind == DUMP_END;
	if (dump.kind == DUMP_HEAD)
		import->source_root = dump.root;
	if (dump.kind != DUMP_ZNODE)
		return ZKQ_OK;
	int error = *dump.path ? ZKQ_OK : check_format(import, &dump);
	return error == ZKQ_OK ? keep_znode(import, &dump) : error;
}

static int
read_lines(struct import *import, zkq_source_fn *source, void *context)
{
	const char *line;
	size_t len;
	int error = ZKQ_OK;

	while (error == ZKQ_OK && (line = source(context, &len)))
		error = take_line(import, line, len);
	if (error == ZKQ_OK && !import->ended)
		error = import_wrong(import, ZKQ_EINVAL, "it is cut off: its last line is missing");
	if (error == ZKQ_OK)
		import->info->line = 0;
	return error;
}

/* ---- asking ---- */

static const char *
full_path(struct import *import, const char *path)
{
	return arena_printf(&import->arena, "%s%s%s", import->handle->root, *path ? "/" : "", path);
}

static void
on_one(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply, bool repeated)
{
	struct import *import = context;

	(void)arg, (void)request;
	import->rc = reply->rc;
	import->failed_op = reply->failed_op;
	import->repeated = repeated;
	import->child_count = reply->rc == RC_OK ? reply->child_count : 0;
	import->children = arena_alloc(&import->arena, (size_t)(import->child_count + 1) * sizeof *import->children);
	for (int i = 0; import->children && i < import->child_count; i++)
		import->children[i] = arena_string(&import->arena, reply->children[i]);
	import->data = arena_copy(&import->arena, reply->data, reply->rc == RC_OK ? reply->len : 0);
	import->len = reply->rc == RC_OK && import->data ? reply->len : 0;
}

static int
run_one(struct import *import, const struct raw_request *request)
{
	return pipeline_one(import->handle, request, import->pipeline.stall_ms, on_one, import);
}

static int
fetch_one(struct import *import, enum zk_request_kind kind, const char *path)
{
	struct raw_request request = { .kind = kind, .path = full_path(import, path) };

	return request.path ? run_one(import, &request) : ZKQ_ENOMEM;
}

/* One transaction. If its answer is lost it is sent again, and a refusal then means that it was done the first time. */
static int
import_change(struct import *import, struct raw_op *ops, int count)
{
	struct raw_request request = { .kind = REQ_MULTI, .ops = ops, .op_count = count };

	if (import->arena.failed)
		return ZKQ_ENOMEM;
	return run_one(import, &request);
}

/* ---- what is there ---- */

/* Finds out what is there, by the record of the root. */
static int
evaluate_root(struct import *import)
{
	struct record record;
	const char *why;
	char own[17];

	snprintf(own, sizeof own, "%016" PRIx64, import->hash);
	bool good = import->len && record_decode(&import->arena, REC_ROOT, import->data, import->len, &record, &why);
	if (import->arena.failed)
		return ZKQ_ENOMEM;
	if (!good)
		return import_wrong(import, ZKQ_EEXIST,
		    "something is there that is not a tree of zkq: choose another root");
	import->found = record.root.format ? FOUND_TREE : FOUND_BEGUN;
	if (record.root.format || (record.root.cluster && strcmp(record.root.cluster, own) == 0))
		return ZKQ_OK;
	return import_wrong(import, ZKQ_EEXIST,
	    "the import of another file was interrupted there: finish that one, or delete it first: "
	    "zkCli.sh deleteall %s",
	    import->handle->root + strlen(import->handle->chroot));
}

static int
read_target(struct import *import)
{
	int error = fetch_one(import, REQ_LIST, "");

	if (error != ZKQ_OK || import->rc == RC_NONODE)
		return error;
	if (import->rc == RC_OK && !import->child_count) {
		import->found = FOUND_FOLDER;
		return ZKQ_OK;
	}
	if (import->rc == RC_OK)
		error = fetch_one(import, REQ_GET, "");
	if (error != ZKQ_OK || import->rc != RC_OK)
		return error == ZKQ_OK ? error_of_rc(import->rc) : error;
	error = evaluate_root(import);
	if (error == ZKQ_OK && import->found == FOUND_TREE)
		return import_wrong(import, ZKQ_EEXIST, "there is a tree already: choose another root");
	return error;
}

/* ---- keeping others out ---- */

/* Writes a root that is marked as incomplete, so that no dispatcher uses the tree. */
static int
mark_root(struct import *import)
{
	const char *root = import->handle->root;
	int parent = (int)(strrchr(root, '/') - root);
	struct record mark = { .kind = REC_ROOT,
		.root.cluster = arena_printf(&import->arena, "%016" PRIx64, import->hash) };
	struct raw_op op = { .kind = import->found == FOUND_NOTHING ? OP_CREATE : OP_SET,
		.path = root,
		.version = ANY_VERSION,
		.acl = NODE_ROOT };

	if (import->found > FOUND_FOLDER)
		return ZKQ_OK;
	op.data = record_encode(&import->arena, &mark, &op.len);
	int error = import_change(import, &op, 1);

	if (error == ZKQ_OK && import->rc == RC_NONODE)
		return import_wrong(import, ZKQ_ENOENT, "%.*s is missing: create it, or choose another %s",
		    parent ? parent : (int)strlen("the path behind the servers"),
		    parent ? root : "the path behind the servers", parent ? "root" : "path");
	if (error == ZKQ_OK && import->rc == RC_NODEEXISTS && !import->repeated)
		return import_wrong(import, ZKQ_EEXIST, "somebody else is making a tree there now");
	return error != ZKQ_OK || import->rc == RC_NODEEXISTS ? error : error_of_rc(import->rc);
}

/* Whether path is the candidate of an import; rc tells when it cannot be read. */
static int
read_candidate(struct import *import, const char *path, bool *importing)
{
	struct record record;
	const char *why;
	int error = fetch_one(import, REQ_GET, path);

	*importing = error == ZKQ_OK && import->rc == RC_OK &&
	    record_decode(&import->arena, REC_CANDIDATE, import->data, import->len, &record, &why) &&
	    record.candidate.importing;
	return import->arena.failed ? ZKQ_ENOMEM : error;
}

/*
 * Refuses to go on if there are dispatchers. Other imports do no harm, because they write the same. One that was killed
 * is a candidate until its session ends, and keeps dispatchers waiting; so whoever finishes removes it.
 */
static int
inspect_candidates(struct import *import, bool finished)
{
	int error = fetch_one(import, REQ_LIST, "candidates");
	const char **names = import->children;
	int count = import->child_count;
	bool importing;

	for (int i = 0; i < count && error == ZKQ_OK; i++) {
		const char *path = names && names[i] ? arena_printf(&import->arena, "candidates/%s", names[i]) : NULL;

		error = path ? read_candidate(import, path, &importing) : ZKQ_ENOMEM;
		if (error == ZKQ_OK && finished && importing) {
			struct raw_op leave = {
				.kind = OP_DELETE, .path = full_path(import, path), .version = ANY_VERSION
			};

			error = import_change(import, &leave, 1);
		} else if (error == ZKQ_OK && !finished && !importing && import->rc != RC_NONODE) {
			return import_wrong(import, ZKQ_EEXIST,
			    "dispatchers run on that tree: stop them first (one that was killed "
			    "counts until its session is over)");
		}
	}
	return error;
}

static int
register_candidate(struct import *import)
{
	struct raw_op folder = { .kind = OP_CREATE, .path = full_path(import, "candidates"), .acl = NODE_CANDIDATES };
	struct record record = { .kind = REC_CANDIDATE,
		.candidate = {
		    .name = "import", .host = import->handle->by, .importing = true, .at_wall_ms = link_wall_ms() } };
	struct raw_op op = { .kind = OP_CREATE, .flags = CREATE_EPHEMERAL, .acl = NODE_CANDIDATE };
	int error = import_change(import, &folder, 1);

	if (error == ZKQ_OK && import->rc == RC_OK)
		import->info->existed--; /* it is made once more with the others */
	if (error == ZKQ_OK)
		error = inspect_candidates(import, false);
	if (error != ZKQ_OK)
		return error;
	/* Its name begins with the session, by which zkq audit knows it. */
	import->candidate = op.path =
	    arena_printf(&import->arena, "%s/candidates/%016" PRIx64 "%016" PRIx64 "-n_0000000000",
		import->handle->root, (uint64_t)import->handle->session_id, (uint64_t)link_wall_ms());
	op.data = record_encode(&import->arena, &record, &op.len);
	error = import_change(import, &op, 1);
	if (error == ZKQ_OK && import->rc != RC_OK && !import->repeated)
		error = error_of_rc(import->rc);
	return error == ZKQ_OK ? inspect_candidates(import, false) : error;
}

static struct raw_op
own_check(const struct import *import)
{
	return (struct raw_op){ .kind = OP_CHECK, .path = import->candidate, .version = ANY_VERSION };
}

static int
report_interrupted(struct import *import)
{
	return import_wrong(import, ZKQ_EUNREACHABLE,
	    "its session was lost, or another import has finished before it: run the same import again, and it goes "
	    "on");
}

/* ---- writing ---- */

/*
 * Creates a znode, and sets it until it has the version it needs, in one transaction: so it is either complete or
 * missing.
 */
static int
add_unit(struct raw_op *ops, int n, const char *path, const struct restored *unit)
{
	ops[n++] =
	    (struct raw_op){ .kind = OP_CREATE, .path = path, .data = unit->data, .len = unit->len, .acl = unit->kind };
	for (int version = 0; version < unit->sets; version++)
		ops[n++] = (struct raw_op){
			.kind = OP_SET, .path = path, .data = unit->data, .len = unit->len, .version = version
		};
	return n;
}

static void
send_units(struct import *import, int from, int count)
{
	struct raw_op ops[1 + UNITS_MAX * 3] = { own_check(import) };
	int n = 1;

	for (int i = from; i < from + count; i++)
		n = add_unit(ops, n, full_path(import, import->restore.list[i].path), &import->restore.list[i]);
	struct raw_request request = { .kind = REQ_MULTI, .ops = ops, .op_count = n };
	if (count)
		pipeline_send(&import->pipeline, &request, (uint64_t)from << 32 | (uint32_t)count);
}

/* A znode that exists was made before an interruption. */
static void
on_units(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply, bool repeated)
{
	struct import *import = context;
	int from = (int)(arg >> 32), count = (int)(uint32_t)arg, bad = from;

	(void)request;
	if (reply->rc == RC_OK || import->error != ZKQ_OK)
		return;
	if (reply->failed_op == 0) {
		import->error = report_interrupted(import);
		return;
	}
	for (int ops = 1; bad < from + count; bad++) {
		ops += 1 + import->restore.list[bad].sets;
		if (ops > reply->failed_op)
			break;
	}
	if (reply->failed_op > 0 && reply->rc == RC_NODEEXISTS) {
		import->info->existed += !repeated;
		send_units(import, from, bad - from);
		send_units(import, bad + 1, from + count - bad - 1);
		return;
	}
	if (reply->failed_op < 0)
		bad = from;
	import->error = import_wrong(import, error_of_rc(reply->rc), "%s/%s: %s", import->handle->root,
	    import->restore.list[bad].path, rc_word(reply->rc));
}

/* Writes parents before their children. */
static int
write_units(struct import *import)
{
	const struct restored *list = import->restore.list;
	int error = ZKQ_OK, total = import->restore.count, count;

	pipeline_begin(&import->pipeline, import->handle, import->pipeline.stall_ms, on_units, import);
	for (int from = 0; from < total && error == ZKQ_OK; from += count) {
		size_t bytes = 0;

		for (count = 0; count < UNITS_MAX && from + count < total && list[from + count].turn == list[from].turn;
		     count++) {
			bytes += (strlen(list[from + count].path) + list[from + count].len + 400) *
			    (size_t)(1 + list[from + count].sets);
			if (count && bytes > UNITS_BYTES)
				break;
		}
		send_units(import, from, count);
		bool last = from + count == total || list[from + count].turn != list[from].turn;
		error = pipeline_wait(&import->pipeline, last ? 0 : PIPELINE_MULTIS - 1);
		if (error == ZKQ_OK)
			error = import->arena.failed ? ZKQ_ENOMEM : import->error;
	}
	pipeline_end(&import->pipeline);
	return error;
}

/* The root gets the record of the export, but the access keys of this handle. */
static void
write_root(struct import *import, struct raw_op *op)
{
	struct record record;
	const char *why;

	record_decode(&import->arena, REC_ROOT, import->restore.root_data, import->restore.root_len, &record, &why);
	record.root.key_count = 0;
	record.root.closing = false;
	*op = (struct raw_op){ .kind = OP_SET, .path = import->handle->root, .version = ANY_VERSION };
	op->data = record_encode(&import->arena, &record, &op->len);
}

static int
import_finish(struct import *import)
{
	struct raw_op ops[2] = { own_check(import) };

	write_root(import, &ops[1]);
	int error = import_change(import, ops, 2);
	if (error == ZKQ_OK && import->rc != RC_OK)
		return import->failed_op == 0 ? report_interrupted(import) : error_of_rc(import->rc);
	return error == ZKQ_OK ? inspect_candidates(import, true) : error;
}

static int
write_all(struct import *import)
{
	int error = restore_make(&import->restore, import->znodes, import->count, import->handle->by, link_wall_ms(),
	    import->info);

	if (error == ZKQ_EINVAL)
		return import_wrong(import, error,
		    "it comes from an incomplete tree: its root is unreadable, or an import had not finished");
	if (error == ZKQ_OK)
		error = write_units(import);
	return error == ZKQ_OK ? import_finish(import) : error;
}

int
zkq_import_sync(struct zkq *handle, int flags, int timeout_ms, zkq_source_fn *source, void *context,
    struct zkq_import_info *info)
{
	struct import import = { .handle = handle, .info = info, .pipeline.stall_ms = timeout_ms };

	if (handle->inside || !source || !info)
		return ZKQ_EINVAL;
	memset(info, 0, sizeof *info);
	int error = read_lines(&import, source, context);
	loop_accept_any_tree(handle, true);
	if (error == ZKQ_OK)
		error = read_target(&import);
	if (error == ZKQ_OK)
		error = mark_root(&import);
	if (error == ZKQ_OK && *handle->auth)
		error = keys_seal_root(handle, timeout_ms);
	loop_accept_any_tree(handle, false);
	if (error == ZKQ_OK)
		error = register_candidate(&import);
	if (error == ZKQ_OK)
		error = write_all(&import);
	restore_free(&import.restore);
	free(import.znodes);
	arena_free(&import.arena);
	return error;
}
