/* SPDX-License-Identifier: Apache-2.0 */
/*
 * alias.c: an alias is deleted only after its minimum lifetime, and only when neither its task nor its result exists.
 *
 * The leader keeps an index of all aliases, because their names show neither their age nor their task. It does not
 * watch them, but lists them when enough tasks have been submitted that their number can matter. The index only
 * selects candidates: each deletion follows a fresh read of the alias and of its result.
 *
 *     LISTED --> READING --> IDLE --> LISTED (when it may have expired)
 *                   |         ^
 *                   v         |
 *                CHECKING ----+
 *                   |
 *                   v
 *                EXPIRED --> DELETING
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

#include "core/leader/txn.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/segment.h"

#define DELETES_MAX 250                  /* aliases removed by one transaction */
#define READS_MAX 64                     /* aliases of one queue that are being read */
#define IDLE_MS (RETENTION_DAY_MS / 144) /* the longest delay before a new or an expired alias is noticed */
#define RELIST_MS (RETENTION_DAY_MS / 4) /* finds aliases that were created or deleted by hand */
#define CLOCK_MARGIN_MS 1000             /* allows for the error in the estimate of the servers' clock */
#define UNLISTED_SHARE 64                /* aliases are listed once new ones may take this fraction of the budget */
#define SCAN_PAUSE_MS 50                 /* the pause between two scans of the index, */
#define SCAN_PAUSE_ALIASES 100           /* plus one millisecond for this many aliases */
/* The longest time for which a random key takes room in its account after its minimum lifetime. */
#define RANDOM_KEY_SCAN_MS (RANDOM_KEY_TTL_MS / 20)

enum alias_state {
	ALIAS_IDLE,
	ALIAS_LISTED, /* in aliases.unread */
	ALIAS_READING,
	ALIAS_CHECKING, /* its result is being looked up */
	ALIAS_EXPIRED,  /* in aliases.expired */
	ALIAS_DELETING,
};

struct alias {
	UT_hash_handle hh; /* parent.aliases, by the hash of a key or else by name */
	struct alias *prev, *next;
	struct parent *parent;
	enum alias_state state;
	struct read *read;
	bool listed;
	/* From the last read: */
	bool has_task;        /* it stays as long as a task of the segment seg, or its result */
	enum account account; /* during its minimum lifetime */
	uint32_t seg;
	int32_t bytes, version;
	int64_t zxid, time_ms, lifetime_ms;
	int64_t checked_ms; /* when its task or result was last found; 0 = never */
	int64_t not_before_ms;
	uint64_t hash;
	char name[];
};

/* keys/<2 hex> or moved/<shard>. */
struct parent {
	uint64_t id;
	UT_hash_handle hh;
	struct aliases *owner;
	struct read *list;
	struct alias *aliases;
};

struct aliases {
	struct queue *queue;
	struct read *key_list, *moved_list;
	struct parent *parents;
	struct alias *unread, *expired;
	int listings, reads; /* in progress */
	bool deleting;
	uint64_t moved;        /* the total of alias_add_moved() */
	uint64_t listed_tasks; /* count_tasks() when the last listings began, at listed_ms */
	int64_t listed_ms;
	bool changed; /* since the last scan, at scanned_ms */
	int64_t scanned_ms, scan_pause_ms;
	uint32_t tasks_gone; /* queue.tasks_gone at that time */
};

static struct node
get_node(const struct alias *alias)
{
	struct node node = alias->parent->list->node;

	if (node.kind == NODE_KEY_DIR)
		return node_of_hash(NODE_KEY, node.queue, alias->hash);
	node.kind = NODE_MOVED_TASK;
	node.text = alias->name;
	return node;
}

/* The alias must be in no list. */
static void
free_alias(struct tree *tree, struct alias *alias)
{
	alias->parent->owner->changed = true;
	HASH_DEL(alias->parent->aliases, alias);
	read_free(tree, alias->read);
	free(alias);
}

static bool
is_young(const struct tree *tree, const struct alias *alias)
{
	if (alias->lifetime_ms == 0)
		return false;
	return !clock_is_old(tree, alias->zxid, alias->time_ms, alias->lifetime_ms + CLOCK_MARGIN_MS);
}

/* Returns whether the index alone shows that an alias must stay. */
static bool
must_stay(const struct tree *tree, const struct alias *alias)
{
	if (is_young(tree, alias))
		return true;
	return alias->has_task &&
	    !retention_may_have_removed(alias->parent->owner->queue, alias->seg, alias->checked_ms);
}

/* ---- deleting ---- */

static void
on_deleted(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct aliases *aliases = txn->owner;

	aliases->deleting = false;
	aliases->changed = true;
	for (int i = 0; i < txn->item_count; i++) {
		struct alias *alias = txn->items[i];
		struct parent *parent = alias->parent;

		assert(alias->state == ALIAS_DELETING);
		if (reply->rc != RC_OK) {
			alias->state = ALIAS_IDLE;
			alias->checked_ms = 0;
			alias->not_before_ms = d->now_ms + (i == reply->refused.item ? IDLE_MS : RETRY_PAUSE_MS);
			continue;
		}
		free_alias(d->tree, alias);
		if (!parent->aliases && parent->list->node.kind == NODE_SHARD)
			txn_delete(txn_new(d, "sweep", NULL, NULL), parent->list->node, ANY_VERSION);
	}
}

static void
delete_expired(struct dispatcher *d, struct aliases *aliases)
{
	struct txn *txn = txn_new(d, "sweep", on_deleted, aliases);

	while (aliases->expired && txn->item_count < DELETES_MAX) {
		struct alias *alias = aliases->expired;
		struct node node = get_node(alias);

		DL_DELETE(aliases->expired, alias);
		alias->state = ALIAS_DELETING;
		node.text = arena_string(&d->plan->arena, node.text);
		txn_item(txn, alias);
		txn_delete(txn, node, alias->version);
	}
	aliases->deleting = true;
}

/* ---- reading ---- */

static void
finish_reading(struct tree *tree, struct alias *alias, enum alias_state state)
{
	struct aliases *aliases = alias->parent->owner;

	assert(aliases->reads > 0 && (state == ALIAS_IDLE || state == ALIAS_EXPIRED));
	aliases->reads--;
	read_free(tree, alias->read);
	alias->read = NULL;
	alias->state = state;
	if (state == ALIAS_EXPIRED)
		DL_APPEND(aliases->expired, alias);
}

static void
on_result_checked(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	finish_reading(tree, read->owner, reply->rc == RC_NONODE ? ALIAS_EXPIRED : ALIAS_IDLE);
}

/* Copies the properties of an alias to the index. Returns the token of its task, or NULL if it depends on none. */
static const char *
take_record(struct alias *alias, const struct zk_reply *reply)
{
	alias->bytes = ZNODE_BYTES + reply->stat.length;
	alias->version = reply->stat.version;
	alias->zxid = reply->stat.mzxid;
	alias->time_ms = reply->stat.mtime_ms;
	alias->account = ACCOUNT_KEYS;
	alias->lifetime_ms = KEY_TTL_MS;
	if (reply->bad)
		return NULL;
	if (reply->node.kind == NODE_KEY) {
		const struct rec_key *key = &reply->record.key;

		alias->account = key->derived ? ACCOUNT_RANDOM_KEYS : budget_key_account(key->key);
		if (alias->account == ACCOUNT_RANDOM_KEYS)
			alias->lifetime_ms = RANDOM_KEY_TTL_MS;
		alias->seg = key->seg;
		return key->token;
	}
	alias->account = ACCOUNT_TASKS;
	/* One service could otherwise collect any number of duplicates. */
	if (reply->record.moved.duplicate) {
		alias->lifetime_ms = DUPLICATE_TTL_MS;
		return NULL;
	}
	alias->lifetime_ms = 0;
	alias->seg = reply->record.moved.seg;
	return reply->record.moved.token;
}

/* A task is certain to have ended only if it is missing from a segment that was listed after it was closed. */
static bool
may_be_unfinished(const struct queue *queue, uint32_t seg, const char *token)
{
	const struct segment *segment = segment_find(queue, seg);

	if (seg >= queue->tail_seg)
		return true;
	return segment && !segment->gone && (!segment->final || segment_by_token(segment, token));
}

static void
on_alias_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct alias *alias = read->owner;
	struct aliases *aliases = alias->parent->owner;

	assert(alias->state == ALIAS_READING);
	if (reply->rc != RC_OK) {
		alias->not_before_ms = tree->now_ms + IDLE_MS;
		finish_reading(tree, alias, ALIAS_IDLE);
		if (reply->rc == RC_NONODE)
			free_alias(tree, alias);
		return;
	}
	aliases->changed |= alias->zxid != reply->stat.mzxid;
	const char *token = take_record(alias, reply);

	alias->has_task = token != NULL;
	if (must_stay(tree, alias)) {
		finish_reading(tree, alias, ALIAS_IDLE);
		return;
	}
	alias->checked_ms = tree->now_ms;
	if (!token) {
		finish_reading(tree, alias, ALIAS_EXPIRED);
	} else if (may_be_unfinished(aliases->queue, alias->seg, token)) {
		finish_reading(tree, alias, ALIAS_IDLE);
	} else {
		alias->state = ALIAS_CHECKING;
		alias->read =
		    read_start(tree, REQ_EXISTS, node_of_token(NODE_RESULT, aliases->queue->name, alias->seg, token),
			REC_NONE, false, on_result_checked, alias);
		read_free(tree, read);
	}
}

static void
start_reads(struct tree *tree, struct aliases *aliases)
{
	while (aliases->unread && aliases->reads < READS_MAX) {
		struct alias *alias = aliases->unread;
		const struct node node = get_node(alias);

		DL_DELETE(aliases->unread, alias);
		alias->state = ALIAS_READING;
		alias->read = read_new(tree, REQ_GET, node, node.kind == NODE_KEY ? REC_KEY : REC_MOVED, false,
		    on_alias_read, alias);
		/* A new leader has more urgent reads. Later, it must keep up with the submitters. */
		alias->read->late = !aliases->queue->rules->alias.counted;
		read_want(tree, alias->read);
		aliases->reads++;
	}
}

static void
want_read(struct alias *alias)
{
	assert(alias->state == ALIAS_IDLE);
	alias->state = ALIAS_LISTED;
	DL_APPEND(alias->parent->owner->unread, alias);
}

/* ---- listing ---- */

static struct alias *
find_or_add_alias(struct parent *parent, const struct node *node)
{
	const char *name = node->kind == NODE_KEY ? "" : node->text;
	struct alias *alias;

	if (node->kind == NODE_KEY)
		HASH_FIND(hh, parent->aliases, &node->hash, sizeof node->hash, alias);
	else
		HASH_FIND_STR(parent->aliases, name, alias);
	if (alias)
		return alias;
	alias = xcalloc(1, sizeof *alias + strlen(name) + 1);
	alias->parent = parent;
	alias->hash = node->hash;
	strcpy(alias->name, name);
	if (node->kind == NODE_KEY)
		HASH_ADD(hh, parent->aliases, hash, sizeof alias->hash, alias);
	else
		HASH_ADD_STR(parent->aliases, name, alias);
	want_read(alias);
	return alias;
}

static void
free_parent(struct tree *tree, struct parent *parent)
{
	struct alias *alias, *next;

	HASH_ITER (hh, parent->aliases, alias, next)
		free_alias(tree, alias);
	HASH_DEL(parent->owner->parents, parent);
	read_free(tree, parent->list);
	free(parent);
}

static void
on_parent_listed(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct parent *parent = read->owner;
	struct alias *alias, *next;

	assert(parent->owner->listings > 0);
	parent->owner->listings--;
	if (reply->rc != RC_OK && reply->rc != RC_NONODE)
		return;
	for (int i = 0; i < reply->child_count; i++)
		if (reply->children[i].kind == NODE_KEY || reply->children[i].kind == NODE_MOVED_TASK)
			find_or_add_alias(parent, &reply->children[i])->listed = true;
	HASH_ITER (hh, parent->aliases, alias, next) {
		if (!alias->listed && alias->state == ALIAS_IDLE)
			free_alias(tree, alias);
		else
			alias->listed = false;
	}
	if (reply->rc == RC_NONODE && !parent->aliases)
		free_parent(tree, parent);
}

static void
list_parent(struct tree *tree, struct parent *parent)
{
	parent->list->late = !parent->owner->queue->rules->alias.counted;
	parent->owner->listings++;
	read_want(tree, parent->list);
}

static void
on_top_listed(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct aliases *aliases = read->owner;

	assert(aliases->listings > 0);
	aliases->listings--;
	for (int i = 0; i < reply->child_count; i++) {
		const struct node *node = &reply->children[i];
		struct parent *parent;

		if (node->kind != NODE_KEY_DIR && node->kind != NODE_SHARD)
			continue;
		/* The number of a shard has 32 bits, and only the top byte of the hash names a parent of keys. */
		const uint64_t id = node->kind == NODE_SHARD ? node->seg : node->hash | 1ULL << 32;

		HASH_FIND(hh, aliases->parents, &id, sizeof id, parent);
		if (parent)
			continue;
		parent = xcalloc(1, sizeof *parent);
		parent->id = id;
		parent->owner = aliases;
		parent->list = read_new(tree, REQ_LIST, *node, REC_NONE, false, on_parent_listed, parent);
		HASH_ADD(hh, aliases->parents, id, sizeof parent->id, parent);
		list_parent(tree, parent);
	}
}

/* Returns an upper bound for the number of aliases that were created under this leader. */
static uint64_t
count_tasks(const struct aliases *aliases)
{
	return aliases->queue->single_tasks + aliases->moved;
}

static void
start_listings(struct dispatcher *d, struct aliases *aliases)
{
	assert(aliases->listings == 0);
	aliases->listed_tasks = count_tasks(aliases);
	aliases->listed_ms = d->now_ms;
	aliases->listings = 2;
	read_want(d->tree, aliases->key_list);
	read_want(d->tree, aliases->moved_list);
	for (struct parent *parent = aliases->parents; parent; parent = parent->hh.next)
		list_parent(d->tree, parent);
}

static bool
is_listing_due(const struct dispatcher *d, const struct aliases *aliases)
{
	const int64_t tasks = (int64_t)(count_tasks(aliases) - aliases->listed_tasks);

	if (aliases->listings > 0)
		return false;
	if (tasks == 0)
		return d->now_ms >= aliases->listed_ms + RELIST_MS;
	return tasks * KEY_TYPICAL_BYTES >= d->tree_bytes / UNLISTED_SHARE || d->now_ms >= aliases->listed_ms + IDLE_MS;
}

/* ---- scanning the index ---- */

static void
add_usage(const struct tree *tree, const struct alias *alias, struct alias_usage *usage)
{
	const struct segment *segment = segment_find(alias->parent->owner->queue, alias->seg);
	int64_t live_bytes = 0;

	if (is_young(tree, alias)) {
		usage->bytes[alias->account] += alias->bytes;
		return;
	}
	/* A search for each task would be slow, so the alias is divided like the tasks of its segment. */
	if (segment)
		live_bytes = alias->bytes * (int64_t)MIN(segment->task_count, SEGMENT_SIZE) / SEGMENT_SIZE;
	usage->bytes[ACCOUNT_TASKS] += live_bytes;
	usage->ended_bytes += alias->bytes - live_bytes;
}

/* Updates the usage, and reads the aliases that may have expired. */
static void
scan_index(struct dispatcher *d, struct aliases *aliases)
{
	struct queue *queue = aliases->queue;
	struct alias_usage usage = { 0 };
	int64_t count = 0;

	for (const struct parent *parent = aliases->parents; parent; parent = parent->hh.next) {
		usage.parent_bytes += ZNODE_BYTES;
		for (struct alias *alias = parent->aliases; alias; alias = alias->hh.next) {
			count++;
			add_usage(d->tree, alias, &usage);
			if (alias->state == ALIAS_IDLE && d->now_ms >= alias->not_before_ms &&
			    !must_stay(d->tree, alias))
				want_read(alias);
		}
	}
	queue->rules->alias.usage = usage;
	d->tree->size_changed = true;
	aliases->changed = false;
	aliases->tasks_gone = queue->tasks_gone;
	aliases->scanned_ms = d->now_ms;
	aliases->scan_pause_ms = SCAN_PAUSE_MS + count / SCAN_PAUSE_ALIASES;
}

static int64_t
find_next_scan_ms(const struct aliases *aliases)
{
	const struct queue *queue = aliases->queue;
	const bool ended =
	    queue->rules->alias.usage.bytes[ACCOUNT_TASKS] > 0 && aliases->tasks_gone != queue->tasks_gone;

	if (aliases->changed || ended || queue->rules->retention.swept_ms >= aliases->scanned_ms)
		return aliases->scanned_ms + aliases->scan_pause_ms;
	if (queue->rules->alias.usage.bytes[ACCOUNT_RANDOM_KEYS] > 0)
		return aliases->scanned_ms + RANDOM_KEY_SCAN_MS;
	return aliases->scanned_ms + IDLE_MS;
}

void
alias_run(struct dispatcher *d, struct queue *queue)
{
	struct aliases *aliases = queue->rules->alias.state;
	const bool has_read_all = aliases->reads == 0 && !aliases->unread;

	if (!queue->rules->alias.counted && aliases->listings == 0 && has_read_all) {
		queue->rules->alias.counted = true;
		scan_index(d, aliases);
	}
	if (d->now_ms >= find_next_scan_ms(aliases))
		scan_index(d, aliases);
	plan_wake(d->plan, find_next_scan_ms(aliases));
	if (is_listing_due(d, aliases))
		start_listings(d, aliases);
	if (aliases->expired && !aliases->deleting)
		delete_expired(d, aliases);
	start_reads(d->tree, aliases);
}

void
alias_add_moved(struct queue *queue, int count)
{
	assert(count > 0);
	queue->rules->alias.state->moved += (uint64_t)count;
}

void
alias_start(struct dispatcher *d, struct queue *queue)
{
	struct aliases *aliases = xcalloc(1, sizeof *aliases);

	assert(!queue->rules->alias.state);
	queue->rules->alias.state = aliases;
	aliases->queue = queue;
	aliases->key_list =
	    read_new(d->tree, REQ_LIST, node_of_queue(NODE_KEYS, queue->name), REC_NONE, false, on_top_listed, aliases);
	aliases->moved_list = read_new(d->tree, REQ_LIST, node_of_queue(NODE_MOVED, queue->name), REC_NONE, false,
	    on_top_listed, aliases);
	start_listings(d, aliases);
}

void
alias_end(struct dispatcher *d, struct queue *queue)
{
	struct aliases *aliases = queue->rules->alias.state;
	struct parent *parent, *next;

	if (!aliases)
		return;
	txn_disown(d, aliases);
	HASH_ITER (hh, aliases->parents, parent, next)
		free_parent(d->tree, parent);
	read_free(d->tree, aliases->key_list);
	read_free(d->tree, aliases->moved_list);
	free(aliases);
	queue->rules->alias = (struct alias_queue){ 0 };
}
