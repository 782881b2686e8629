/* SPDX-License-Identifier: Apache-2.0 */
/*
 * inspect_znode.c: checks the invariants of individual znodes.
 *
 * inspect_znode() checks the permissions, the lifetime and the record of every znode, and then the other znodes that
 * its kind requires. A check only adds a finding, with the operations that would repair it; fsck.c sends those.
 * The records of schedules are left to zkq doctor.
 */
#include "config.h"

#include <string.h>

#include "codec/wire.h"
#include "core/model/task_end.h"
#include "lib/handle/handle.h"
#include "lib/methods/admin/violation.h"

static bool
is_reserved(const struct inspection *state, const struct tree_node *node)
{
	static const char *const names[] = { "limits", "events", "stats" };
	const char *path = tree_below(state->tree, node);

	for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
		size_t len = strlen(names[i]);

		if (strncmp(path, names[i], len) == 0 && (path[len] == '/' || !path[len]))
			return true;
	}
	return false;
}

static void
check_owner(const struct inspection *state, const struct tree_node *node)
{
	enum node_kind kind = node->node.kind;
	const bool must_be_ephemeral = kind == NODE_CANDIDATE || kind == NODE_WORKER || kind == NODE_DUPLICATE ||
	    kind == NODE_LIVE || kind == NODE_STORE_INSTANCE || node_has_token(kind);
	const bool may_be_ephemeral = must_be_ephemeral || kind == NODE_INBOX_TASK || kind == NODE_JOB;

	if (must_be_ephemeral && !node->stat.owner) {
		struct violation *one = violation_add(state, VIOLATION_NOT_EPHEMERAL, node->path,
		    "is persistent but should be ephemeral, so it blocks other daemons forever", "delete it");
		violation_delete(one, node);
	} else if (!may_be_ephemeral && node->stat.owner) {
		struct violation *one = violation_add(state, VIOLATION_EPHEMERAL, node->path,
		    "is ephemeral, and will disappear with the session that created it", "make it persistent");
		violation_delete(one, node);
		one->ops[one->op_count++] = (struct raw_op){
			.kind = OP_CREATE, .path = node->path, .data = node->data, .len = node->len, .acl = kind
		};
	}
}

static void
check_trust(const struct inspection *state, const struct tree_node *node)
{
	if (node->trust == ZNODE_AS_CREATED)
		violation_add_destructive(state, VIOLATION_OPEN_RECORD, node,
		    "a client without the access key can change it; it is then ignored",
		    "delete it, unless you created it");
	else if (node->trust == ZNODE_UNTRUSTED && trust_is_user_record(node->node.kind))
		violation_add_destructive(state, VIOLATION_UNTRUSTED_RECORD, node,
		    "is ignored, because a client without the access key may have changed it", "delete it");
	else if (node->trust == ZNODE_UNTRUSTED)
		violation_add(state, VIOLATION_OPEN_ZNODE, node->path,
		    "a client without the access key can change it, or may have done so",
		    "check its contents, then run zkq admin secure");
}

/* Returns whether a readable znode of a queue has an ACL that "zkq admin secure" is not allowed to replace. */
static bool
has_locked_acl(const struct inspection *state, const struct tree_node *node)
{
	const struct zkq *handle = state->tree->handle;

	if (!node->acl_count || !node->node.queue[0] || zk_trust(link_zk(handle->link)) != TREE_CLOSED)
		return false;

	for (int i = 0; i < node->acl_count; i++) {
		const struct raw_acl *entry = &node->acl[i];
		const bool is_ours = strcmp(entry->scheme, "digest") == 0 && acl_find_key(handle->auth, entry->id);

		if ((entry->perms & PERM_ADMIN) && (is_ours || strcmp(entry->scheme, "world") == 0))
			return false;
	}
	return true;
}

/* In a secured tree, fsck has the admin key, and zkq creates no znode that excludes it. */
static void
report_denied(const struct inspection *state, const struct tree_node *node)
{
	if (!trust_checks_znodes(zk_trust(link_zk(state->tree->handle->link)))) {
		violation_add(state, VIOLATION_PERMISSION_DENIED, node->path, "permission denied",
		    "to check it, run fsck again with --auth-file and the key of its creator");
		return;
	}

	violation_add_destructive(state, VIOLATION_PERMISSION_DENIED, node,
	    "permission denied: another client has given it an ACL that excludes the admin key",
	    "delete it; if it has children, only its owner or ZooKeeper's superuser can");
}

static enum record_kind
record_kind_of(enum node_kind kind)
{
	switch (kind) {
	case NODE_ROOT:
		return REC_ROOT;
	case NODE_CANDIDATE:
		return REC_CANDIDATE;
	case NODE_WORKER:
	case NODE_DUPLICATE:
	case NODE_ROSTER_WORKER:
		return REC_WORKER;
	case NODE_ASSIGNMENT:
		return REC_REPORT;
	case NODE_QUEUE:
		return REC_QUEUE;
	case NODE_CLASS:
		return REC_CLASS;
	case NODE_TASKS:
		return REC_TAIL;
	case NODE_BATCH:
		return REC_BATCH;
	case NODE_RETRY:
		return REC_RETRY;
	case NODE_RESULT:
		return REC_RESULT;
	case NODE_MOVED_TASK:
		return REC_MOVED;
	case NODE_KEY:
		return REC_KEY;
	case NODE_REQUEST:
		return REC_REQUEST;
	case NODE_HOUR:
		return REC_STEPS;
	case NODE_HOOK:
		return REC_HOOK;
	case NODE_JOB:
		return REC_JOB;
	case NODE_JOB_DATA:
		return REC_JOB_DATA;
	default:
		return REC_BYTES;
	}
}

static bool
is_task_of_class(const struct inspection *state, const struct ref *ref, const char *queue, uint64_t hash)
{
	return ref->kind == NODE_TASK && strcmp(ref->queue, queue) == 0 &&
	    state->tree->list[ref->index].node.task.class_hash == hash;
}

static bool
is_class_used(const struct inspection *state, const struct node *class)
{
	for (int i = 0; i < state->refs.count; i++)
		if (is_task_of_class(state, &state->refs.list[i], class->queue, class->hash))
			return true;
	return false;
}

/*
 * Chooses the repair for a class whose text does not match the hash in its name. The text of the default class can be
 * restored; that of any other class is known only to the submitter of its tasks.
 */
static void
repair_class(const struct inspection *state, struct violation *one, const struct tree_node *node)
{
	if (node->node.hash == class_default_hash()) {
		one->advice = "restore the text of the default class";
		violation_set(one, node, class_default_text, strlen(class_default_text));
		return;
	}

	if (is_class_used(state, &node->node)) {
		one->advice = "delete it; then run fsck again, and cancel the tasks that it lists for this class";
		one->destructive = true;
	} else {
		one->advice = "delete it: no task has this class";
	}

	violation_delete(one, node);
}

/* Reports a record that cannot be used, with the advice, and if possible the repair, for its kind. */
static void
report_record(const struct inspection *state, enum violation_code code, const struct tree_node *node, const char *text)
{
	static const char retry[] = "{\"v\":1,\"runs\":1}";
	struct violation *one = violation_add(state, code, node->path, text, "");

	switch (node->node.kind) {
	case NODE_ROOT:
		one->advice = ROOT_RECORD_ADVICE;
		break;
	case NODE_CANDIDATE:
	case NODE_WORKER:
	case NODE_DUPLICATE:
		one->advice = "delete it: its daemon recreates it";
		violation_delete(one, node);
		break;
	case NODE_ASSIGNMENT:
		one->advice = "no action needed: its worker rewrites it";
		break;
	case NODE_QUEUE:
		one->advice = arena_printf(&state->broken->arena, INVALID_QUEUE_ADVICE, node->node.queue);
		break;
	case NODE_CLASS:
		repair_class(state, one, node);
		break;
	case NODE_BATCH:
		one->advice = "no action needed: its tasks fail when they are due to start";
		break;
	case NODE_JOB:
	case NODE_JOB_DATA:
		one->advice = "cancel the job, and submit it again";
		break;
	case NODE_RETRY:
		one->advice = "write a record that counts one attempt";
		violation_set(one, node, retry, strlen(retry));
		break;
	case NODE_RESULT:
		one->advice = "delete it, unless you need its contents";
		one->destructive = true;
		violation_delete(one, node);
		break;
	default:
		one->advice = "delete it: it contains no usable information";
		violation_delete(one, node);
	}
}

/* Returns whether this is the root record that marks an unfinished import. */
static bool
is_being_imported(const struct tree_node *node, const struct record *record)
{
	return node->node.kind == NODE_ROOT && record->root.format == 0;
}

/*
 * Reports a condition or a request that this version does not understand. It comes from a later version, or is
 * misspelled.
 */
static void
add_unknown(const struct inspection *state, const struct tree_node *node, const char *why)
{
	violation_add_destructive(state, VIOLATION_UNKNOWN_CONDITION, node,
	    arena_printf(&state->broken->arena, "prevents its task from starting: %s", why),
	    "no action needed if dispatchers of a newer version are running; otherwise delete it");
}

static void
check_label(const struct inspection *state, const struct tree_node *node, const struct rec_result *result)
{
	const struct node label = node_label(&result->id, result_label(result));

	if (label.state == LABEL_NONE || violation_find(state, label.queue, label.seg, label.task.token, NODE_LABEL))
		return;

	struct violation *one = violation_add(state, VIOLATION_MISSING_ZNODE, violation_path(state, label),
	    "is missing, so lists of failures omit the task", "create it");

	violation_check(one, node);
	violation_create(state, one, label, NULL);
}

static void
check_record(const struct inspection *state, const struct tree_node *node)
{
	struct arena arena = { 0 };
	struct record record;
	const char *why = NULL;
	enum record_kind kind = record_kind_of(node->node.kind);

	if (kind == REC_JOB && node->stat.owner)
		return; /* the job is being submitted */
	if (kind == REC_BYTES || kind == REC_TAIL || node->denied)
		return; /* inspect_queue() checks tails */

	const bool is_decoded = violation_decode(&arena, node, kind, &record, &why);
	if (why == record_too_new)
		violation_add_too_new(state, node);
	else if (kind == REC_QUEUE && record.queue.invalid)
		report_record(state, VIOLATION_INVALID_RECORD, node,
		    arena_printf(&state->broken->arena, "cannot be read: %s", record.queue.invalid));
	else if (!is_decoded)
		report_record(state, VIOLATION_INVALID_RECORD, node,
		    arena_printf(&state->broken->arena, "cannot be read: %s", why));
	else if (is_being_imported(node, &record))
		violation_add(state, VIOLATION_UNFINISHED_IMPORT, node->path,
		    "an import has not finished, so the dispatchers are waiting",
		    "run the same import again to continue it");
	else if (kind == REC_RESULT && !wire_matches_path(&node->node, &record))
		report_record(state, VIOLATION_WRONG_RESULT, node, "is the result of another task");
	else if (!wire_matches_path(&node->node, &record))
		report_record(state, VIOLATION_INVALID_RECORD, node, "has the id of another task or job");
	else if (node->node.kind == NODE_RESULT)
		check_label(state, node, &record.result);
	else if (kind == REC_REQUEST && record.request.invalid)
		add_unknown(state, node, record.request.invalid);
	else if (kind == REC_CLASS && record.class.hash != node->node.hash)
		report_record(state, VIOLATION_WRONG_CLASS_HASH, node,
		    "its name is not the hash of its text, so its tasks may run with the wrong requirements");
	arena_free(&arena);
}

/* Returns the number of payloads in a batch, or -1 if the batch cannot be decoded. */
static int
items_of(const struct inspection *state, const struct tree_node *batch)
{
	int *items = &state->items[batch - state->tree->list];
	struct arena arena = { 0 };
	struct record record;
	const char *why;

	if (*items != 0)
		return *items;

	if (violation_decode(&arena, batch, REC_BATCH, &record, &why) && record.batch.count)
		*items = record.batch.count;
	else
		*items = -1;
	arena_free(&arena);
	return *items;
}

/* Checks the task's payload, which is either its own data or its item in a batch. */
static void
check_payload(const struct inspection *state, const struct tree_node *task)
{
	struct arena arena = { 0 };
	struct record record;
	char batch[TOKEN_MAX + 1];
	uint32_t index;
	const char *why = NULL;
	const struct node *node = &task->node;

	if (task->denied)
		return;

	if (task->len == 0 && token_is_batch(node->task.token, batch, &index)) {
		const struct tree_node *from = violation_find(state, node->queue, node->seg, batch, NODE_BATCH);

		if (!from)
			why = "its batch is missing";
		else if (items_of(state, from) >= 0 && index >= (uint32_t)items_of(state, from))
			why = "its batch has too few items";
	} else if (violation_decode(&arena, task, REC_TASK, &record, &why)) {
		why = record.task.invalid;
	}

	if (why)
		violation_add(state, VIOLATION_INVALID_TASK, task->path,
		    arena_printf(&state->broken->arena, "cannot be run: %s", why),
		    "no action needed: it fails when it is due to start");
	arena_free(&arena);
}

#define NAMED_MAX 20 /* ids in one command */

/*
 * Returns a command that cancels the tasks of this task's class. The requirements of the class are lost, so the tasks
 * cannot be run.
 */
static const char *
cancel_command(const struct inspection *state, const struct tree_node *task)
{
	const char *text = "zkq cancel";
	int count = 0;

	for (int i = 0; i < state->refs.count && count < NAMED_MAX; i++) {
		const struct ref *ref = &state->refs.list[i];

		if (!is_task_of_class(state, ref, task->node.queue, task->node.task.class_hash))
			continue;
		text = arena_printf(&state->broken->arena, "%s %s.%u.%s", text, ref->queue, ref->seg, ref->token);
		count++;
	}
	return text;
}

static void
check_class_of(const struct inspection *state, const struct tree_node *task)
{
	static const char text[] = "no such class is registered";
	struct node class = node_of_hash(NODE_CLASS, task->node.queue, task->node.task.class_hash);

	if (refs_hashed(&state->refs, class.queue, class.hash, NODE_CLASS))
		return;

	const char *path = violation_path(state, class);
	for (int i = 0; i < state->broken->count; i++)
		if (strcmp(state->broken->list[i].path, path) == 0)
			return; /* already reported for this class */

	if (class.hash == class_default_hash()) {
		struct violation *one =
		    violation_add(state, VIOLATION_MISSING_CLASS, path, text, "recreate the default class");

		violation_create(state, one, class, class_default_text);
	} else {
		violation_add(state, VIOLATION_MISSING_CLASS, path, text, cancel_command(state, task));
	}
}

static void
check_inbox(const struct inspection *state, const struct tree_node *node)
{
	const struct tree_node *moved =
	    violation_find(state, node->node.queue, SEG_MOVED, node->node.text, NODE_MOVED_TASK);

	if (!moved || moved->stat.mzxid <= node->stat.czxid)
		return; /* the entry belongs to an earlier task with the same name */

	struct violation *one = violation_add(state, VIOLATION_STILL_IN_INBOX, node->path,
	    "was already moved to its queue but is still in the inbox, so it would run twice",
	    "delete it from the inbox");
	violation_check(one, moved);
	violation_delete(one, node);
}

/* Returns whether the record of a job is valid, and names a segment that has no entry for the job. */
static bool
lacks_entry(const struct inspection *state, const struct tree_node *job)
{
	struct arena arena = { 0 };
	struct record record;
	const char *why;
	bool lacks = false;

	if (violation_decode(&arena, job, REC_JOB, &record, &why))
		lacks = !violation_find(state, job->node.queue, record.job.id.seg, job->node.task.token, NODE_TASK);
	arena_free(&arena);
	return lacks;
}

/* A job is created and ended by one transaction each, so its entry and its two records exist together. */
static void
check_job_part(const struct inspection *state, const struct tree_node *node)
{
	const char *queue = node->node.queue;
	const char *token = node->node.task.token;
	const struct tree_node *job = violation_find(state, queue, SEG_JOBS, token, NODE_JOB);
	const struct tree_node *data = violation_find(state, queue, SEG_JOBS, token, NODE_JOB_DATA);

	if (node->node.kind == NODE_TASK && (!job || !data))
		violation_add(state, VIOLATION_INCOMPLETE_JOB, node->path,
		    "is a job, but one of its records in jobs/ is missing", "cancel the job, and submit it again");
	else if (!job || lacks_entry(state, job))
		violation_add_destructive(state, VIOLATION_INCOMPLETE_JOB, node,
		    "belongs to a job that has no entry in tasks/",
		    "delete it and restart the leader, which then removes the members of the job");
}

/* Each block is reported, and not each of its members. */
static void
check_block(const struct inspection *state, const struct tree_node *block)
{
	char job[TOKEN_LEN + 1];

	if (token_is_member(block->node.batch, job, NULL) &&
	    !violation_find(state, block->node.queue, SEG_JOBS, job, NODE_JOB))
		violation_add(state, VIOLATION_ORPHANED_MEMBER, block->path,
		    "contains members of a job that has ended or was never accepted",
		    "no action needed: the leader removes them");
}

bool
inspect_claim_is_live(const struct inspection *state, const struct node *claim)
{
	for (int i = 0; i < state->tree->count; i++) {
		const struct tree_node *node = &state->tree->list[i];

		if (node->known && node->node.kind == NODE_LIVE && node->stat.owner &&
		    strcmp(node->node.worker, claim->worker) == 0 && strcmp(node->node.inc, claim->inc) == 0)
			return true;
	}
	return false;
}

void
inspect_taskless(const struct inspection *state, const struct tree_node *claim, const char *text)
{
	bool lives = inspect_claim_is_live(state, &claim->node);
	struct violation *one = violation_add(state, VIOLATION_CLAIM_WITHOUT_TASK, claim->path, text,
	    lives ? "no action needed: its worker discards it when it is due to start" : "delete it");

	if (!lives)
		violation_delete(one, claim);
}

/* Checks a claim range. The range remains valid until the last of its tasks has ended. */
static void
check_claim_range(const struct inspection *state, const struct tree_node *node)
{
	for (int place = 0; place < node->node.range_size; place++) {
		const struct node claim = claim_at(&node->node, place);

		if (violation_find(state, claim.queue, claim.seg, claim.task.token, NODE_TASK))
			return;
	}

	inspect_taskless(state, node, "claims tasks that do not exist");
}

void
inspect_znode(const struct inspection *state, const struct tree_node *node)
{
	if (!node->known) {
		if (!is_reserved(state, node))
			violation_add_destructive(state, VIOLATION_FOREIGN_ZNODE, node, "does not belong to zkq",
			    "delete it, unless another application needs it");
		return;
	}

	if (node->denied || has_locked_acl(state, node))
		report_denied(state, node);
	else
		check_trust(state, node);
	if (!node->denied) /* a denied read returns no stat */
		check_owner(state, node);
	check_record(state, node);
	if (node->node.kind == NODE_JOB || node->node.kind == NODE_JOB_DATA || node->node.task.job)
		check_job_part(state, node);
	if (node->node.kind == NODE_BATCH) {
		check_block(state, node);
	} else if (node->node.kind == NODE_TASK) {
		check_payload(state, node);
		check_class_of(state, node);
	} else if (node->node.kind == NODE_CONDITION && node->node.condition.kind == CONDITION_UNKNOWN) {
		add_unknown(state, node, "unknown condition in this version");
	} else if (node->node.kind == NODE_TASK_CHILD) {
		violation_add_destructive(state, VIOLATION_CHILD_OF_TASK, node,
		    "is a child of a task, so the worker must delete it before the task can finish", "delete it");
	} else if (node->node.kind == NODE_INBOX_TASK) {
		check_inbox(state, node);
	} else if (node->node.kind == NODE_CLAIM && node->node.range_size > 1) {
		check_claim_range(state, node);
	}
}
