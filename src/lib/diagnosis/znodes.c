/* SPDX-License-Identifier: Apache-2.0 */
/*
 * znodes.c: gathers the facts that only cluster.doctor needs: ACLs, clocks, large parents, foreign znodes, and what
 * this client may do.
 *
 * It works with raw paths, because it must also see znodes that do not belong in the tree. Callbacks send the requests
 * for the next level, so one call_drain() waits for a whole walk. The probes leave no znode behind.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "base/words.h"
#include "core/util/alloc.h"
#include "lib/diagnosis/doctor.h"
#include "lib/diagnosis/finding.h"
#include "lib/handle/ensemble_clock.h"
#include "lib/handle/error.h"
#include "lib/handle/handle.h"
#include "lib/methods/admin/keys.h"
#include "lib/methods/admin/single.h"
#include "zk/trust.h"

#define INBOX_SAMPLES 8 /* the lowest names, which probably are the oldest tasks */
#define PATHS_MAX 20    /* listed in one finding */
/* The most requests for the ACLs of tasks, results, claims and other znodes whose number grows with the workload. */
#define ACL_REQUESTS_MAX 5000
#define PROBE_NAME "doctor-probe-"
#define NO_QUEUE UINT64_MAX

static const char *const parts[] = { "", "/queues", "/assign", "/workers", "/candidates" };

static const char *
join(struct doctor *doctor, const char *path, const char *suffix)
{
	return arena_printf(&doctor->call->arena, "%s%s", path, suffix);
}

static const char *
child_path(struct doctor *doctor, const char *parent, const char *name)
{
	return arena_printf(&doctor->call->arena, "%s/%s", parent, name);
}

/* The context of on_reply is the doctor. */
static void
fetch(struct doctor *doctor, enum zk_request_kind kind, const char *path, raw_reply_fn *on_reply, uint64_t arg)
{
	call_send(doctor->call, &(struct raw_request){ .kind = kind, .path = path }, on_reply, doctor, arg);
}

static bool
decode(struct doctor *doctor, const struct raw_reply *reply, enum record_kind kind, struct record *record)
{
	struct arena *arena = &doctor->call->arena;
	const char *why;

	return reply->rc == RC_OK &&
	    record_decode(arena, kind, arena_copy(arena, reply->data, reply->len), reply->len, record, &why);
}

static void
count_znode(struct doctor *doctor, struct fact_znodes *znodes, const char *path)
{
	struct arena *arena = &doctor->call->arena;

	znodes->count++;
	if (!znodes->path)
		znodes->path = arena_string(arena, path);
	else if (!znodes->more)
		znodes->more = arena_string(arena, path);
	else if (znodes->count <= PATHS_MAX)
		znodes->more = arena_printf(arena, "%s, %s", znodes->more, path);
}

/* ---- the root ---- */

/* Among the access keys of one name, the newer ones come first. */
static bool
has_newer_key(const struct keys *keys, int index)
{
	for (int i = 0; i < index; i++)
		if (acl_same_name(keys->list[i].id, keys->list[index].id))
			return true;
	return false;
}

static bool
has_older_key(const struct keys *keys, int index)
{
	for (int i = index + 1; i < keys->count; i++)
		if (acl_same_name(keys->list[i].id, keys->list[index].id) && !acl_is_placeholder(keys->list[i].id))
			return true;
	return false;
}

static json_t *
describe_key(struct arena *arena, const struct keys *keys, int index)
{
	json_t *key = json_object();
	char fingerprint[KEY_ID_MAX + 1];

	acl_key_fingerprint(keys->list[index].id, fingerprint, sizeof fingerprint);
	put_format(key, "name", "%.*s", (int)strcspn(fingerprint, ":"), fingerprint);
	put_format(key, "key", "%s", fingerprint);
	put_string(key, "rights", keys_describe_rights(&keys->list[index], arena));
	put_bool(key, "yours", keys->list[index].ours);
	if (has_older_key(keys, index))
		put_bool(key, "has_older", true);
	return key;
}

static void
describe_keys(struct doctor *doctor, const struct rec_root *root)
{
	const struct zkq *handle = doctor->call->handle;
	struct facts *facts = &doctor->facts;
	struct keys keys = { 0 };

	acl_load_keys(&keys, root, handle->auth);
	facts->limited = acl_is_limited(&keys);
	facts->keys = json_array();
	for (int i = 0; i < keys.count; i++)
		if (!has_newer_key(&keys, i) && !acl_is_placeholder(keys.list[i].id))
			add_value(facts->keys, describe_key(&doctor->call->arena, &keys, i));

	facts->outdated_key_files = json_array();
	for (int i = 0; i < handle->credential.count; i++) {
		const char *source = error_outdated_key_source(handle, &keys, i);

		if (source && !contains_string(facts->outdated_key_files, source))
			add_string(facts->outdated_key_files, source);
	}

	facts->ignored_keys = handle->credential.left_out;
	facts->key = get_string(json_array_get(facts->keys, 0), "key");
	acl_free_keys(&keys);
}

static void
on_root(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply, bool repeated)
{
	struct doctor *doctor = context;
	struct facts *facts = &doctor->facts;
	struct record record;

	if (reply->rc == RC_NONODE)
		facts->root_state = ROOT_ABSENT;
	else if (reply->rc == RC_NOAUTH)
		facts->root_state = ROOT_DENIED;
	else if (reply->rc == RC_OK)
		facts->root_state = ROOT_FOREIGN; /* unless it can be decoded */
	if (!decode(doctor, reply, REC_ROOT, &record) || (!record.root.format && !record.root.cluster))
		return;
	facts->root_state = record.root.format ? ROOT_GOOD : ROOT_HALF;
	facts->format = record.root.format;
	facts->cluster = record.root.cluster;
	describe_keys(doctor, &record.root);
}

static void
on_ensemble(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply,
    bool repeated)
{
	struct doctor *doctor = context;
	struct arena *arena = &doctor->call->arena;

	if (reply->rc == RC_OK)
		doctor->quorum_ports = facts_read_quorum_ports(arena_copy(arena, reply->data, reply->len), arena);
}

int
doctor_read_root(struct doctor *doctor)
{
	fetch(doctor, REQ_GET, doctor->facts.root, on_root, 0);
	fetch(doctor, REQ_GET, "/zookeeper/config", on_ensemble, 0);
	return call_drain(doctor->call, 0);
}

/* Records the first path whose listing is denied. If arg is not 0, also lists the children of this znode. */
static void
on_part(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply, bool repeated)
{
	struct doctor *doctor = context;

	if (reply->rc == RC_NOAUTH && !doctor->facts.denied)
		doctor->facts.denied = arena_string(&doctor->call->arena, request->path);
	if (!arg || reply->rc != RC_OK)
		return;
	for (int i = 0; i < reply->child_count; i++)
		fetch(doctor, REQ_LIST, child_path(doctor, request->path, reply->children[i]), on_part, 0);
}

int
doctor_find_denied(struct doctor *doctor)
{
	struct facts *facts = &doctor->facts;

	for (size_t i = 0; i < sizeof parts / sizeof *parts; i++)
		fetch(doctor, REQ_LIST, join(doctor, facts->root, parts[i]), on_part, strcmp(parts[i], "/assign") == 0);
	facts->root_state = ROOT_PARTLY;
	const int error = call_drain(doctor->call, 0);
	if (!facts->denied)
		facts->denied = join(doctor, "a queue or a worker below ", facts->root);
	return error;
}

/* ---- ACLs ---- */

static int
depth(const char *path)
{
	int count = 0;

	for (; *path; path++)
		count += *path == '/';
	return count;
}

/*
 * Adds the holder of an ACL entry to the queue's submitters. For an id "NAME:HASH", only the name is reported, because
 * not every user may see hashes.
 */
static void
add_submitter(struct doctor *doctor, json_t *queue, const struct raw_acl *entry)
{
	struct arena *arena = &doctor->call->arena;
	const char *before = get_string(queue, "submitters");
	const char *name = arena_printf(arena, "%.*s", (int)strcspn(entry->id, ":"), entry->id);
	json_t *names = json_object_get(queue, "submitter_names");

	if (strcmp(entry->scheme, "world") == 0)
		put_string(queue, "submitters", EVERYBODY);
	else if (!before)
		put_format(queue, "submitters", "key %s", name);
	else if (strcmp(before, EVERYBODY) != 0 && !contains_string(names, name))
		put_format(queue, "submitters", "%s,%s", before, name);
	add_string(names, name);
}

/* arg is the index of the queue that the znode belongs to, or NO_QUEUE. */
static void
on_acl(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply, bool repeated)
{
	struct doctor *doctor = context;
	struct facts *facts = &doctor->facts;

	if (reply->rc != RC_OK)
		return;
	for (int i = 0; i < reply->acl_count; i++) {
		const struct raw_acl *entry = &reply->acl[i];
		const bool open = !trust_checks_znodes(facts->trust) && strcmp(entry->scheme, "world") == 0 &&
		    entry->perms & (PERM_WRITE | PERM_CREATE | PERM_DELETE | PERM_ADMIN);

		if (arg != NO_QUEUE && entry->perms & PERM_CREATE)
			add_submitter(doctor, json_array_get(facts->queues, arg), entry);
		if (open && (!facts->open_path || depth(request->path) < depth(facts->open_path)))
			facts->open_path = arena_string(&doctor->call->arena, request->path);
	}
}

/* Returns whether the walk lists the children of this kind of znode however large the tree is. */
static bool
is_always_listed(enum node_kind kind)
{
	return kind == NODE_QUEUES || kind == NODE_QUEUE || kind == NODE_TASKS || kind == NODE_DONE_ALL ||
	    kind == NODE_MOVED || kind == NODE_RETRY_ALL || kind == NODE_SCHEDULES || kind == NODE_CURSORS ||
	    kind == NODE_REQUESTS || kind == NODE_ASSIGN;
}

static raw_reply_fn on_trust;

static void
on_acl_children(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply,
    bool repeated)
{
	if (reply->rc != RC_OK)
		return;
	for (int i = 0; i < reply->child_count; i++)
		fetch(context, REQ_ACL, child_path(context, request->path, reply->children[i]), on_trust, 0);
}

/* Reads the ACLs of the children of a znode, unless that would exceed ACL_REQUESTS_MAX. */
static void
fetch_child_acls(struct doctor *doctor, const char *path, int children)
{
	if (children >= ACL_REQUESTS_MAX - doctor->acl_requests) {
		doctor->facts.unchecked_acls += children;
		return;
	}

	doctor->acl_requests += 1 + children;
	fetch(doctor, REQ_LIST, path, on_acl_children, 0);
}

/* Returns the facts among which a znode with the ACL in the reply counts, or NULL if that ACL is in order. */
static struct fact_znodes *
classify_acl(struct doctor *doctor, const struct node *node, const struct raw_reply *reply)
{
	const struct zkq *handle = doctor->call->handle;
	const struct zk *zk = link_zk(handle->link);
	const enum znode_trust trust = zk_trust_znode(zk, node, reply);
	const bool readable = trust_admits_others(node, PERM_READ, zk_keys(zk), handle->auth, reply);
	const bool only_readable =
	    readable && !trust_admits_others(node, PERM_CHANGE, zk_keys(zk), handle->auth, reply);

	if (trust == ZNODE_UNTRUSTED)
		return &doctor->facts.untrusted;
	if (trust == ZNODE_AS_CREATED && node->kind == NODE_SCHEDULE && !only_readable)
		return &doctor->facts.open_schedules;
	if (readable)
		return &doctor->facts.exposed;
	if (trust == ZNODE_AS_CREATED)
		return &doctor->facts.untrusted;
	return NULL;
}

static void
on_trust(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply, bool repeated)
{
	struct doctor *doctor = context;
	const char *path = request->path + strlen(doctor->call->handle->chroot);
	struct node node;

	if (!path_parse(doctor->facts.root, request->path, &node))
		return;
	if (reply->rc == RC_NOAUTH)
		count_znode(doctor, &doctor->facts.untrusted, path);
	if (reply->rc != RC_OK)
		return;

	struct fact_znodes *znodes = classify_acl(doctor, &node, reply);
	if (znodes)
		count_znode(doctor, znodes, path);
	if (reply->stat.children > 0 && !is_always_listed(node.kind))
		fetch_child_acls(doctor, request->path, reply->stat.children);
}

/* ---- the walk through the tree ---- */

static void
on_parent(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply, bool repeated)
{
	struct doctor *doctor = context;

	if (reply->rc != RC_OK || reply->stat.children <= CHILDREN_MANY)
		return;
	json_t *parent = add_value(doctor->facts.parents, json_object());
	put_string(parent, "path", request->path);
	put_int(parent, "children", reply->stat.children);
}

static void
on_report(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply, bool repeated)
{
	struct doctor *doctor = context;
	struct record record;
	struct node node;

	if (!decode(doctor, reply, REC_REPORT, &record) || !record.report.at_wall_ms ||
	    !path_parse(doctor->facts.root, request->path, &node))
		return;
	json_t *clock = add_value(doctor->facts.clocks, json_object());
	put_string(clock, "worker", node.worker);
	put_ms(clock, "offset_seconds", record.report.at_wall_ms + record.report.clock_ahead_ms - reply->stat.mtime_ms);
}

static bool
is_reserved(const struct node *parent, const char *name)
{
	return parent->kind == NODE_ROOT && has_word("limits events stats", name);
}

static void
on_children(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply,
    bool repeated)
{
	struct doctor *doctor = context;
	struct node parent, child;

	if (reply->rc != RC_OK || !path_parse(doctor->facts.root, request->path, &parent))
		return;
	on_parent(context, arg, request, reply, repeated);
	for (int i = 0; i < reply->child_count; i++) {
		const char *path = child_path(doctor, request->path, reply->children[i]);

		name_parse(&parent, reply->children[i], &child);
		if (child.kind != NODE_FOREIGN && trust_checks_znodes(doctor->facts.trust) && !doctor->facts.limited)
			fetch(doctor, REQ_ACL, path, on_trust, 0);
		if (is_always_listed(child.kind))
			fetch(doctor, REQ_LIST, path, on_children, 0);
		switch (child.kind) {
		case NODE_FOREIGN:
			if (!is_reserved(&parent, reply->children[i]))
				count_znode(doctor, &doctor->facts.foreign, path);
			break;
		case NODE_ASSIGNMENT:
			fetch(doctor, REQ_GET, path, on_report, 0);
			break;
		case NODE_INBOX:
		case NODE_HOOKS:
		case NODE_SEGMENT:
		case NODE_DONE_SEG:
		case NODE_SHARD:
		case NODE_RETRY_SEG:
			fetch(doctor, REQ_EXISTS, path, on_parent, 0);
			break;
		default:
			break;
		}
	}
}

/* ---- queues; arg is the index of the queue ---- */

static void
on_inbox_task(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply,
    bool repeated)
{
	const struct doctor *doctor = context;
	json_t *queue = json_array_get(doctor->facts.queues, arg);
	const int64_t age_ms = ensemble_clock_now(doctor->call->handle) - reply->stat.ctime_ms;

	if (reply->rc == RC_OK && age_ms > get_ms(queue, "inbox_age_seconds", 0))
		put_ms(queue, "inbox_age_seconds", age_ms);
}

static int
compare_names(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static void
on_inbox(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply, bool repeated)
{
	if (reply->rc != RC_OK || reply->child_count == 0)
		return;
	const size_t count = (size_t)reply->child_count;
	const char **names = xcalloc(count, sizeof *names);

	memcpy(names, reply->children, count * sizeof *names);
	qsort(names, count, sizeof *names, compare_names);
	for (size_t i = 0; i < count && i < INBOX_SAMPLES; i++)
		fetch(context, REQ_EXISTS, child_path(context, request->path, names[i]), on_inbox_task, arg);
	free(names);
}

static const char *
queue_path(struct doctor *doctor, const json_t *queue, const char *suffix)
{
	return arena_printf(&doctor->call->arena, "%s/queues/%s%s", doctor->facts.root, get_string(queue, "name"),
	    suffix);
}

static void
fetch_queue(struct doctor *doctor, size_t index)
{
	json_t *queue = json_array_get(doctor->facts.queues, index);

	put_value(queue, "submitter_names", json_array());
	fetch(doctor, REQ_ACL, queue_path(doctor, queue, ""), on_acl, index);
	fetch(doctor, REQ_ACL, queue_path(doctor, queue, "/tasks"), on_acl, index);
	fetch(doctor, REQ_ACL, queue_path(doctor, queue, "/inbox"), on_acl, index);
	if (get_count(queue, "inbox"))
		fetch(doctor, REQ_LIST, queue_path(doctor, queue, "/inbox"), on_inbox, index);
}

/* ---- probes ---- */

static const char *
probe_path(struct doctor *doctor, const char *parent)
{
	return arena_printf(&doctor->call->arena, "%s/" PROBE_NAME "%llx", parent,
	    (unsigned long long)doctor->call->handle->session_id);
}

static void
on_permission(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply,
    bool repeated)
{
	if (reply->rc == RC_OK)
		put_string(context, "result", "allowed");
	else if (reply->rc == RC_NONODE)
		put_string(context, "result", "missing");
	else
		put_string(context, "result", reply->rc == RC_QUOTA ? "quota" : "denied");
}

/* Tries to create a znode. The same transaction deletes it, so no client sees it. */
static void
probe_permission(struct doctor *doctor, const char *action, const char *parent)
{
	const char *path = probe_path(doctor, parent);
	struct raw_op ops[] = { { .kind = OP_CREATE, .path = path, .acl = NODE_FOREIGN },
		{ .kind = OP_DELETE, .path = path, .version = ANY_VERSION } };
	json_t *probe = add_value(doctor->facts.permissions, json_object());

	put_string(probe, "path", parent);
	put_string(probe, "action", action);
	call_send(doctor->call, &(struct raw_request){ .kind = REQ_MULTI, .ops = ops, .op_count = 2 }, on_permission,
	    probe, 0);
}

/* The server's clock is the creation time of an ephemeral znode, which is deleted at once, or with the session. */
static int
read_server_clock(struct doctor *doctor)
{
	const char *path = probe_path(doctor, doctor->facts.root);
	struct raw_op op = { .kind = OP_CREATE, .path = path, .flags = CREATE_EPHEMERAL, .acl = NODE_FOREIGN };
	const struct raw_request write = { .kind = REQ_MULTI, .ops = &op, .op_count = 1 };
	const int64_t before_ms = link_wall_ms();
	struct raw_reply reply;

	int error = send_single(doctor->call, &write, &reply, NULL);
	const int64_t after_ms = link_wall_ms();
	if (error != ZKQ_OK || reply.rc != RC_OK)
		return error;

	error = send_single(doctor->call, &(struct raw_request){ .kind = REQ_EXISTS, .path = path }, &reply, NULL);
	if (error != ZKQ_OK)
		return error;

	doctor->facts.clock_known = reply.rc == RC_OK;
	doctor->facts.clock_offset_ms = (before_ms + after_ms) / 2 - reply.stat.ctime_ms;
	doctor->facts.clock_error_ms = (after_ms - before_ms + 1) / 2;
	op = (struct raw_op){ .kind = OP_DELETE, .path = path, .version = ANY_VERSION };
	return send_single(doctor->call, &write, &reply, NULL);
}

int
doctor_read_znodes(struct doctor *doctor)
{
	struct facts *facts = &doctor->facts;

	facts->parents = json_array();
	facts->clocks = json_array();
	facts->permissions = json_array();
	fetch(doctor, REQ_LIST, facts->root, on_children, 0);
	for (size_t i = 0; i < sizeof parts / sizeof *parts; i++)
		fetch(doctor, REQ_ACL, join(doctor, facts->root, parts[i]), on_acl, NO_QUEUE);
	for (size_t i = 0; i < json_array_size(facts->queues); i++)
		fetch_queue(doctor, i);
	int error = call_drain(doctor->call, 0);
	if (error != ZKQ_OK || facts->dry_run || facts->limited)
		return error;

	error = read_server_clock(doctor);
	if (error != ZKQ_OK)
		return error;

	probe_permission(doctor, "create parts of the tree, as a dispatcher must", facts->root);
	probe_permission(doctor, "assign tasks, as a dispatcher must", join(doctor, facts->root, "/assign"));
	probe_permission(doctor, "register, as a worker must", join(doctor, facts->root, "/workers"));
	EACH_ITEM (queue, facts->queues)
		if (!get_bool(queue, "deleting")) /* such a queue has no inbox */
			probe_permission(doctor, "submit to it", queue_path(doctor, queue, "/inbox"));
	return call_drain(doctor->call, 0);
}
