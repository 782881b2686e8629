/* SPDX-License-Identifier: Apache-2.0 */
/* A simulated operator who changes the tree with zkCli. */
#include "cluster_parts.h"

#include <stdlib.h>
#include <string.h>

#include "codec/path.h"
#include "instants.h"

static void
person_send(struct cluster *cluster, struct raw_op *ops, int count)
{
	struct actor *person = cluster->actors[cluster->actor_count - 1];
	struct raw_request request = { .kind = REQ_MULTI, .ops = ops, .op_count = count };
	struct pending *pending = pending_new(person);

	pending->wire.kind = REQ_MULTI;
	client_send(person->client, (uint64_t)(uintptr_t)pending, &request);
}

uint64_t
person_inbox_with(struct cluster *cluster, bool valid, const char *fields)
{
	char data[96];
	uint64_t serial = ++cluster->next_serial;

	snprintf(data, sizeof data, valid ? "{\"argv\":[\"S%llu\"],\"priority\":%d%s}" : "{\"arg\":[\"S%llu\"",
	    (unsigned long long)serial, (int)rng_below(&cluster->agenda.rng, 10), fields);
	struct raw_op op = { .kind = OP_CREATE,
		.path = SIM_ROOT "/queues/default/inbox/t-",
		.data = data,
		.len = strlen(data),
		.flags = CREATE_SEQUENCE };
	person_send(cluster, &op, 1);
	return serial;
}

uint64_t
person_inbox(struct cluster *cluster, bool valid)
{
	return person_inbox_with(cluster, valid, "");
}

void
person_spoil(struct cluster *cluster)
{
	const struct znode *inbox = tree_find(ensemble_tree(cluster->ensemble), SIM_ROOT "/queues/default/inbox");
	const struct znode *task = inbox ? inbox->children : NULL;
	const char *serial = task && task->blob ? strstr(task->blob->data, "\"S") : NULL;
	char data[64];

	if (!serial)
		return;
	snprintf(data, sizeof data, "{\"argv\":[\"S%llu\"],\"name\":\"stranger\"}", strtoull(serial + 2, NULL, 10));
	struct raw_op op = {
		.kind = OP_SET, .path = task->path, .data = data, .len = strlen(data), .version = ANY_VERSION
	};
	person_send(cluster, &op, 1);
}

void
person_ask(struct cluster *cluster, const char *id, const char *json)
{
	char path[PATH_BUFFER];
	struct task_id task;

	if (!id_parse(id, &task))
		abort();
	const struct node node = node_of_token(NODE_REQUEST, task.queue, task.seg, task.token);
	path_write(SIM_ROOT, &node, false, path, sizeof path);
	struct raw_op op = { .kind = OP_CREATE, .path = path, .data = json, .len = strlen(json) };
	person_send(cluster, &op, 1);
}

void
person_release(struct cluster *cluster, const char *id)
{
	char path[PATH_BUFFER];
	struct task_id task;

	if (!id_parse(id, &task))
		abort();
	const struct node node = node_hold(task.queue, task.seg, task.token);
	path_write(SIM_ROOT, &node, false, path, sizeof path);
	person_delete(cluster, path);
}

/* One request about all tasks of the segment that have such a condition. */
static void
ask_in_segment(struct cluster *cluster, const struct znode *segment, const struct node *node,
    enum condition_kind condition)
{
	char path[PATH_BUFFER], token[32], *json = need(malloc(64 + (size_t)segment->stat.children * (TOKEN_MAX + 3)));
	struct node child_node;
	int count = 0;
	size_t len = (size_t)sprintf(json, "{\"v\":1,%s,\"tasks\":[",
	    condition == CONDITION_HOLD     ? "\"hold\":false"
		: condition == CONDITION_AT ? "\"start_at\":null"
					    : "\"worker\":null");

	for (const struct znode *child = segment->children; child; child = child->next) {
		name_parse(node, child->name, &child_node);
		if (child_node.kind == NODE_CONDITION && child_node.condition.kind == condition)
			len += (size_t)sprintf(json + len, "%s\"%s\"", count++ ? "," : "", child_node.task.token);
	}
	len += (size_t)sprintf(json + len, "]}");
	snprintf(token, sizeof token, "%c%0*lld",
	    condition == CONDITION_HOLD     ? 'h'
		: condition == CONDITION_AT ? 'a'
					    : 'm',
	    TOKEN_LEN - 1, (long long)(cluster->agenda.now_us % 100000000000));
	const struct node request = node_of_token(NODE_REQUEST, node->queue, node->seg, token);
	path_write(SIM_ROOT, &request, false, path, sizeof path);
	struct raw_op op = { .kind = OP_CREATE, .path = path, .data = json, .len = len };
	if (count)
		person_send(cluster, &op, 1);
	free(json);
}

static void
ask_below(struct cluster *cluster, const struct znode *at, enum condition_kind condition)
{
	struct node node;

	if (path_parse(SIM_ROOT, at->path, &node) && node.kind == NODE_SEGMENT)
		ask_in_segment(cluster, at, &node, condition);
	else
		for (const struct znode *child = at->children; child; child = child->next)
			ask_below(cluster, child, condition);
}

static void
ask_all(struct cluster *cluster, enum condition_kind condition)
{
	const struct znode *root = tree_find(ensemble_tree(cluster->ensemble), SIM_ROOT);

	if (root)
		ask_below(cluster, root, condition);
}

void
person_release_all(struct cluster *cluster)
{
	ask_all(cluster, CONDITION_HOLD);
	ask_all(cluster, CONDITION_AT);
}

void
person_move_none(struct cluster *cluster)
{
	ask_all(cluster, CONDITION_TO);
}

void
person_delete_queue(struct cluster *cluster, const char *queue, bool force)
{
	const char *json = force ? "{\"v\":1,\"deleting\":true,\"delete_force\":true}" : "{\"v\":1,\"deleting\":true}";
	struct node node = node_of_queue(NODE_QUEUE, queue);
	char path[PATH_BUFFER];

	path_write(SIM_ROOT, &node, false, path, sizeof path);
	const struct znode *znode = tree_find(ensemble_tree(cluster->ensemble), path);
	if (!znode ||
	    (znode->blob &&
		(strstr(znode->blob->data, "\"deleted\"") || strstr(znode->blob->data, "\"delete_force\""))))
		return; /* as zkq does: nothing is taken back */
	struct raw_op op = {
		.kind = OP_SET, .path = path, .data = json, .len = strlen(json), .version = znode->stat.version
	};
	person_send(cluster, &op, 1);
}

void
person_create_queue(struct cluster *cluster, const char *queue)
{
	static const char *const parts[] = { "", "/tasks", "/classes", "/inbox", "/moved", "/retry", "/done",
		"/requests", "/keys", "/pause", "/signing-key" };
	static const char *const firsts[] = { "tasks", "retry", "done" };
	struct raw_op ops[20];
	char paths[20][PATH_BUFFER], tail[64], key[SIGNING_KEY_LEN + 1];
	struct node node = node_of_queue(NODE_RETIRED, queue);
	unsigned first = 0;
	int count = 0;

	snprintf(paths[0], PATH_BUFFER, "%s/queues/%s", SIM_ROOT, queue);
	if (tree_find(ensemble_tree(cluster->ensemble), paths[0]))
		return; /* as zkq does: what it left behind is not known yet */
	path_write(SIM_ROOT, &node, false, paths[0], PATH_BUFFER);
	const struct znode *retired = tree_find(ensemble_tree(cluster->ensemble), paths[0]);
	if (retired && retired->blob) { /* of the one before: it must be what was read */
		first = (unsigned)strtoul(strstr(retired->blob->data, "\"tail\":") + 7, NULL, 10);
		ops[count] =
		    (struct raw_op){ .kind = OP_CHECK, .path = paths[count], .version = retired->stat.version };
		count++;
	}
	snprintf(tail, sizeof tail, "{\"v\":1,\"tail\":%u}", first);
	snprintf(key, sizeof key, "%0*u", SIGNING_KEY_LEN, first); /* differs from that of the deleted queue */
	for (size_t i = 0; i < sizeof parts / sizeof *parts; i++, count++) {
		const char *data = i == 0 ? "{\"v\":1}" : i == 1 ? tail : "";

		if (strcmp(parts[i], "/signing-key") == 0)
			data = key;
		snprintf(paths[count], PATH_BUFFER, "%s/queues/%s%s", SIM_ROOT, queue, parts[i]);
		ops[count] =
		    (struct raw_op){ .kind = OP_CREATE, .path = paths[count], .data = data, .len = strlen(data) };
	}
	for (size_t i = 0; i < sizeof firsts / sizeof *firsts; i++, count++) {
		snprintf(paths[count], PATH_BUFFER, "%s/queues/%s/%s/%u", SIM_ROOT, queue, firsts[i], first);
		ops[count] = (struct raw_op){ .kind = OP_CREATE, .path = paths[count] };
	}
	person_send(cluster, ops, count);
}

void
person_write(struct cluster *cluster, const char *path, const char *json)
{
	struct raw_op op = { .kind = OP_SET, .path = path, .data = json, .len = strlen(json), .version = ANY_VERSION };

	person_send(cluster, &op, 1);
}

void
person_make(struct cluster *cluster, const char *path, const char *data)
{
	struct raw_op op = { .kind = OP_CREATE, .path = path, .data = data, .len = strlen(data) };

	person_send(cluster, &op, 1);
}

void
person_configure(struct cluster *cluster, const char *queue, const char *json)
{
	char path[PATH_BUFFER];
	struct node node = node_of_queue(NODE_QUEUE, queue);

	path_write(SIM_ROOT, &node, false, path, sizeof path);
	person_write(cluster, path, json);
}

void
person_pause(struct cluster *cluster, const char *json)
{
	person_write(cluster, SIM_ROOT "/queues/default/pause", json);
}

void
person_stamp(struct cluster *cluster, const char *queue, uint32_t seg)
{
	char path[PATH_BUFFER];
	struct node node = node_of_segment(NODE_DONE_SEG, queue, seg);

	path_write(SIM_ROOT, &node, false, path, sizeof path);
	struct raw_op op = { .kind = OP_SET, .path = path, .data = "{\"v\":1}", .len = 7, .version = ANY_VERSION };
	person_send(cluster, &op, 1);
}

void
person_schedule_in(struct cluster *cluster, const char *queue, const char *name, const char *json)
{
	char folder[sizeof SIM_ROOT "/queues//schedules" + QUEUE_NAME_MAX], path[PATH_BUFFER];

	snprintf(folder, sizeof folder, SIM_ROOT "/queues/%s/schedules", queue);
	snprintf(path, sizeof path, "%s/%s", folder, name);
	const struct znode *there = tree_find(ensemble_tree(cluster->ensemble), path);
	if (!there && strstr(json, "\"removed\":true"))
		return;
	struct raw_op ops[] = {
		{ .kind = there ? OP_SET : OP_CREATE,
		    .path = path,
		    .data = json,
		    .len = strlen(json),
		    .version = ANY_VERSION },
		{ .kind = OP_SET, .path = folder, .version = ANY_VERSION },
	};
	person_send(cluster, ops, 2);
}

void
person_schedule(struct cluster *cluster, const char *name, const char *json)
{
	person_schedule_in(cluster, "default", name, json);
}

int
person_overdue(const struct cluster *cluster)
{
	int overdue;

	instants_schedules(ensemble_tree(cluster->ensemble), SIM_ROOT, ensemble_time_ms(cluster->ensemble), &overdue);
	return overdue;
}

void
person_end_schedules(struct cluster *cluster)
{
	const struct tree *tree = ensemble_tree(cluster->ensemble);
	const struct znode *folder = tree_find(tree, SIM_ROOT "/queues/default/schedules");
	int overdue, count = instants_schedules(tree, SIM_ROOT, ensemble_time_ms(cluster->ensemble), &overdue);

	for (const struct znode *child = folder ? folder->children : NULL; child && count && !overdue;
	     child = child->next)
		if (!strchr(child->name, '.'))
			person_schedule(cluster, child->name,
			    "{\"v\":1,\"times\":\"@every 9s\",\"removed\":true,\"task\":{\"argv\":[\"true\"]}}");
}

void
person_delete(struct cluster *cluster, const char *path)
{
	struct raw_op op = { .kind = OP_DELETE, .path = path, .version = ANY_VERSION };

	person_send(cluster, &op, 1);
}

static int
add_deletes(const struct znode *at, struct raw_op *ops, int count, int room)
{
	for (const struct znode *child = at->children; child; child = child->next)
		count = add_deletes(child, ops, count, room);
	if (count == room)
		abort();
	ops[count] = (struct raw_op){ .kind = OP_DELETE, .path = at->path, .version = ANY_VERSION };
	return count + 1;
}

void
person_delete_all(struct cluster *cluster, const char *path)
{
	const struct znode *at = tree_find(ensemble_tree(cluster->ensemble), path);
	struct raw_op ops[100];

	if (at)
		person_send(cluster, ops, add_deletes(at, ops, 0, 100));
}

void
person_remove(struct cluster *cluster, uint64_t serial)
{
	char path[PATH_BUFFER];

	if (!invariant_by_hand(cluster->invariant, serial, path, sizeof path))
		return;
	struct raw_op op = { .kind = OP_DELETE, .path = path, .version = ANY_VERSION };
	person_send(cluster, &op, 1);
}

void
person_cancel(struct cluster *cluster, uint64_t serial)
{
	char id[64];

	if (invariant_accepted(cluster->invariant, serial, id))
		person_ask(cluster, id, "{\"v\":1,\"end\":\"cancelled\"}");
}

void
person_child(struct cluster *cluster, uint64_t serial)
{
	char path[PATH_BUFFER];

	if (!invariant_by_hand(cluster->invariant, serial, path, sizeof path))
		return;
	strcat(path, "/stranger");
	struct raw_op op = { .kind = OP_CREATE, .path = path };
	person_send(cluster, &op, 1);
}

void
person_delete_ephemeral(struct cluster *cluster, struct rng *rng)
{
	static const char *const folders[] = { SIM_ROOT "/candidates", SIM_ROOT "/workers", SIM_ROOT "/assign" };
	const struct znode *at = tree_find(ensemble_tree(cluster->ensemble), folders[rng_below(rng, 3)]);

	if (!at || !at->children)
		return;
	int turn = (int)rng_below(rng, (uint64_t)at->stat.children);
	at = at->children;
	while (turn-- > 0)
		at = at->next;
	for (const struct znode *child = at->children; child; child = child->next)
		if (child->stat.owner)
			at = child;
	if (!at->stat.owner)
		return;
	cluster_fault(cluster, "somebody deletes %s", at->path);
	struct raw_op op = { .kind = OP_DELETE, .path = at->path, .version = ANY_VERSION };
	person_send(cluster, &op, 1);
}

static void
remove_children(struct cluster *cluster, const struct znode *at)
{
	struct node node;

	if (path_parse(SIM_ROOT, at->path, &node) && node.kind == NODE_TASK_CHILD) {
		struct raw_op op = { .kind = OP_DELETE, .path = at->path, .version = ANY_VERSION };

		person_send(cluster, &op, 1);
	}
	for (const struct znode *child = at->children; child; child = child->next)
		remove_children(cluster, child);
}

void
person_tidy(struct cluster *cluster)
{
	const struct znode *root = tree_find(ensemble_tree(cluster->ensemble), SIM_ROOT);

	if (root)
		remove_children(cluster, root);
}

static void
remove_classless(struct cluster *cluster, const struct znode *at)
{
	char path[PATH_BUFFER];
	struct node node;

	if (path_parse(SIM_ROOT, at->path, &node) && node.kind == NODE_TASK) {
		struct raw_op op = { .kind = OP_DELETE, .path = at->path, .version = ANY_VERSION };
		struct node class = node_of_hash(NODE_CLASS, node.queue, node.task.class_hash);

		path_write(SIM_ROOT, &class, false, path, sizeof path);
		if (!tree_find(ensemble_tree(cluster->ensemble), path))
			person_send(cluster, &op, 1);
	}
	for (const struct znode *child = at->children; child; child = child->next)
		remove_classless(cluster, child);
}

void
person_remove_classless(struct cluster *cluster)
{
	const struct znode *root = tree_find(ensemble_tree(cluster->ensemble), SIM_ROOT);

	if (root)
		remove_classless(cluster, root);
}

bool
person_sees_failure(struct cluster *cluster, const char *queue, struct rng *rng, char id[64])
{
	char path[PATH_BUFFER];
	struct node node = node_of_queue(NODE_DONE_ALL, queue);
	int count = 0;

	path_write(SIM_ROOT, &node, false, path, sizeof path);
	const struct znode *all = tree_find(ensemble_tree(cluster->ensemble), path);
	for (const struct znode *segment = all ? all->children : NULL; segment; segment = segment->next)
		for (const struct znode *child = segment->children; child; child = child->next)
			if (path_parse(SIM_ROOT, child->path, &node) && node.kind == NODE_LABEL &&
			    node.state == STATE_FAILED && rng_below(rng, (uint64_t)++count) == 0)
				snprintf(id, 64, "%s.%s.%s", queue, segment->name, node.task.token);
	return count > 0;
}
