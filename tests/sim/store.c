/* SPDX-License-Identifier: Apache-2.0 */
/* store.c: an imitation of zkq-store; see store.h. It polls the newest tree, and writes in the operator's session. */
#include "store.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

#include "cluster_parts.h"
#include "codec/json.h"
#include "story.h"

#define POLL_US 100000
#define INSTANCE SIM_ROOT "/store/store1"

struct recorded_queue {
	struct recorded_queue *next;
	char name[QUEUE_NAME_MAX + 1];
	int64_t seen_zxid;           /* the later of the last writes of done and of the settings, as of the last poll */
	int64_t pass_end_ms;         /* 0 = no pass is in progress */
	struct archive_mark request; /* done, when the last pass began */
	struct archive_mark mark;    /* the same for the last completed pass */
	bool is_published;           /* the tree has had that mark; a write can be lost with its connection */
};

struct store {
	struct cluster *cluster;
	enum store_state state;
	int64_t changed_ms, delay_ms;
	struct recorded_queue *queues;
	int passes;
};

static struct recorded_queue *
find_queue(const struct store *store, const char *name)
{
	struct recorded_queue *queue = store->queues;

	while (queue && strcmp(queue->name, name) != 0)
		queue = queue->next;
	return queue;
}

static struct recorded_queue *
get_queue(struct store *store, const char *name)
{
	struct recorded_queue *queue = find_queue(store, name);

	if (queue)
		return queue;
	queue = need(calloc(1, sizeof *queue));
	snprintf(queue->name, sizeof queue->name, "%s", name);
	queue->is_published = true;
	LL_APPEND(store->queues, queue);
	return queue;
}

static bool
can_record(const struct store *store, struct keep_history setting)
{
	if (setting.state == KEEP_HISTORY_TIME)
		return store->state == STORE_RUNNING || store->state == STORE_OLD;
	return setting.state == KEEP_HISTORY_UNSET && store->state == STORE_RUNNING;
}

void
store_publish_mark(struct store *store, const char *queue, struct archive_mark mark)
{
	const struct znode *keys = story_find_znode(store->cluster, node_of_queue(NODE_STOREKEYS, queue));
	const struct record record = { .kind = REC_STORE, .store = { .archived_to = "backend", .mark = mark } };
	struct arena arena = { 0 };
	size_t len;

	person_write(store->cluster, keys->path, record_encode(&arena, &record, &len));
	arena_free(&arena);
}

static void
serve_queue(struct store *store, struct recorded_queue *queue, struct arena *arena)
{
	const struct cluster *cluster = store->cluster;
	const struct znode *done = story_find_znode(cluster, node_of_queue(NODE_DONE_ALL, queue->name));
	const struct znode *keys = story_find_znode(cluster, node_of_queue(NODE_STOREKEYS, queue->name));
	const struct rec_queue settings = story_read_settings(cluster, queue->name, arena);
	const struct rec_store published = story_decode(keys, REC_STORE, arena).store;
	const int64_t now_ms = ensemble_time_ms(cluster->ensemble);

	if (settings.deleted || !can_record(store, settings.keep_history))
		return;
	const bool is_wanted =
	    settings.keep_history.state == KEEP_HISTORY_TIME || story_decode(done, REC_REMOVALS, arena).removals.spill;
	const bool is_intact =
	    published.mark.zxid == queue->mark.zxid && published.mark.done_czxid == queue->mark.done_czxid;
	const bool is_behind = done->stat.mzxid != queue->mark.zxid || (queue->is_published && !is_intact);

	queue->is_published |= is_intact;
	if (queue->pass_end_ms == 0 && is_wanted && is_behind) {
		queue->request = (struct archive_mark){ done->stat.mzxid, done->stat.czxid, done->stat.mtime_ms };
		queue->pass_end_ms = now_ms + store->delay_ms;
	} else if (queue->pass_end_ms != 0 && now_ms >= queue->pass_end_ms) {
		queue->mark = queue->request;
		queue->is_published = false;
		queue->pass_end_ms = 0;
		store->passes++;
	}
	/* An instance publishes archived_to before its first pass. */
	if (!queue->is_published || (queue->pass_end_ms != 0 && !published.archived_to))
		store_publish_mark(store, queue->name, queue->mark);
}

/* Saves the time for decoding the records of an idle queue. */
static bool
needs_service(const struct store *store, struct recorded_queue *queue, const struct znode *settings)
{
	const struct znode *done = story_find_znode(store->cluster, node_of_queue(NODE_DONE_ALL, queue->name));
	const int64_t seen_zxid = queue->seen_zxid;

	if (!done || !story_find_znode(store->cluster, node_of_queue(NODE_STOREKEYS, queue->name)))
		return false;
	queue->seen_zxid = MAX(done->stat.mzxid, settings->stat.mzxid);
	return queue->seen_zxid != seen_zxid || queue->pass_end_ms != 0 || !queue->is_published;
}

static void
update_announcement(const struct store *store)
{
	const struct tree *tree = ensemble_tree(store->cluster->ensemble);
	const struct znode *parent = tree_find(tree, SIM_ROOT "/store");
	const bool is_announced = tree_find(tree, INSTANCE) != NULL;

	if (store->state == STORE_STOPPED && is_announced)
		person_delete(store->cluster, INSTANCE);
	if (store->state == STORE_STOPPED || is_announced || !parent)
		return;
	if (parent->stat.length == 0)
		person_write(store->cluster, parent->path, "{\"v\":1,\"backend\":\"backend\"}");
	person_make(store->cluster, INSTANCE, "{\"v\":1}");
}

static void
on_poll(void *context, void *object, uint64_t arg)
{
	struct store *store = object;
	struct agenda *agenda = &store->cluster->agenda;
	const struct znode *queues = story_find_znode(store->cluster, node_plain(NODE_QUEUES));
	struct arena arena = { 0 };

	update_announcement(store);
	for (const struct znode *znode = queues->children; znode; znode = znode->next) {
		struct recorded_queue *queue = get_queue(store, znode->name);

		if (needs_service(store, queue, znode))
			serve_queue(store, queue, &arena);
	}
	arena_free(&arena);
	agenda_at(agenda, agenda->now_us + POLL_US, on_poll, context, store, arg);
}

void
store_set_state(struct store *store, enum store_state state)
{
	if (state == store->state)
		return;
	cluster_say(store->cluster, "store: changes from state %d to %d", store->state, state);
	/* A store that never starts costs no time in a run of months. */
	if (store->changed_ms == 0)
		agenda_at(&store->cluster->agenda, 0, on_poll, NULL, store, 0);
	store->state = state;
	store->changed_ms = ensemble_time_ms(store->cluster->ensemble);
	for (struct recorded_queue *queue = store->queues; queue; queue = queue->next)
		queue->pass_end_ms = queue->seen_zxid = 0;
}

void
store_set_delay(struct store *store, int64_t delay_ms)
{
	store->delay_ms = delay_ms;
}

int64_t
store_recorded_zxid(const struct store *store, const char *name)
{
	const struct recorded_queue *queue = find_queue(store, name);

	return queue ? queue->mark.zxid : 0;
}

int
store_count_passes(const struct store *store)
{
	return store->passes;
}

int64_t
store_ready_ms(const struct store *store, struct keep_history setting)
{
	if (!can_record(store, setting))
		return -1;
	return ensemble_time_ms(store->cluster->ensemble) - store->changed_ms - store->delay_ms;
}

struct store *
store_new(struct cluster *cluster)
{
	struct store *store = need(calloc(1, sizeof *store));

	store->cluster = cluster;
	store->delay_ms = POLL_US / 1000;
	return store;
}

void
store_free(struct store *store)
{
	for (struct recorded_queue *next; store->queues; store->queues = next) {
		next = store->queues->next;
		free(store->queues);
	}
	free(store);
}
