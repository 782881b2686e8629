/* SPDX-License-Identifier: Apache-2.0 */
/*
 * usage.c: each instance adds its own changes to the published bytes of a queue, with a check of the version.
 */
#include "config.h"

#include "store/usage.h"

#include <string.h>
#include <sys/param.h>
#include <uthash.h>

#include "core/util/alloc.h"
#include "io/timer.h"
#include "lib/api/daemon.h"
#include "store/sweep.h"

/* The pause between two writes. It grows with the queues, because each write makes the instances read all of them. */
#define PAUSE_MS 1000
#define PAUSE_PER_QUEUE_MS 50

struct usage {
	char space[STORE_SPACE_SIZE];
	int64_t bytes;
	int64_t published_bytes, published_zxid; /* as last read or written */
	bool counted;                            /* bytes replaces the published number */
	bool changed;
	json_t *members; /* that have yet to be written */
	UT_hash_handle hh;
};

static struct session *session;
static struct zkq *handle;
static struct timer *timer;
static bool scheduled, writing;
static struct usage *usages; /* hash by space */

static struct usage *
find_usage(const char *space)
{
	struct usage *usage;

	HASH_FIND_STR(usages, space, usage);
	if (!usage) {
		usage = xcalloc(1, sizeof *usage);
		strcpy(usage->space, space);
		usage->members = json_object();
		HASH_ADD_STR(usages, space, usage);
	}
	return usage;
}

static void
mark_changed(struct usage *usage)
{
	usage->changed = true;
	if (!scheduled)
		timer_set(timer, PAUSE_MS + HASH_COUNT(usages) * PAUSE_PER_QUEUE_MS);
	scheduled = true;
}

/* Takes over the changes of other instances from a version of the record. */
static void
adopt_bytes(struct usage *usage, int64_t bytes, int64_t zxid)
{
	if (!usage->counted)
		usage->bytes = MAX(usage->bytes + bytes - usage->published_bytes, 0);
	usage->published_bytes = bytes;
	usage->published_zxid = zxid;
}

/* Reports the limit for as long as the last refused upload does not fit. Returns whether that is the case. */
static bool
update_problem(const struct zk_reply *queue, json_t *record)
{
	const int64_t limit = queue->record.queue.stored_max ? queue->record.queue.stored_max : STORED_DEFAULT_MAX;

	if (!get_count(record, "refused") || get_count(record, "bytes") <= limit - get_count(record, "refused")) {
		delete_members(record, "refused problem");
		return false;
	}
	put_format(record, "problem", LIMIT_MESSAGE, queue->node.queue, (long long)limit >> 20);
	return true;
}

static int
write_record(struct zkq_call *call, struct usage *usage)
{
	const char *name = arena_copy(&call->arena, usage->space, strcspn(usage->space, "."));
	const struct zk_reply *queue = call_get(call, node_of_queue(NODE_QUEUE, name), REC_QUEUE);
	const struct zk_reply *znode = call_get(call, node_of_queue(NODE_STOREKEYS, name), REC_BYTES);
	char space[STORE_SPACE_SIZE];
	enum rc rc = RC_OK;
	int error = call_await(call);

	if (error != ZKQ_OK)
		return error;
	json_auto_t *old = store_record_parse(znode), *record = json_copy(old), *members = usage->members;
	usage->members = json_object();
	usage->changed = false;
	if (!has_record(queue) || !store_record_space(znode, space) || strcmp(space, usage->space) != 0)
		return ZKQ_OK;
	adopt_bytes(usage, get_count(old, "bytes"), znode->stat.mzxid);
	usage->published_bytes = usage->bytes;
	usage->counted = false;
	put_int(record, "bytes", usage->bytes);
	json_object_update(record, members);
	if (json_is_null(json_object_get(record, "cleanup_problem")))
		json_object_del(record, "cleanup_problem");
	usage->changed = update_problem(queue, record); /* the limit may be raised */
	if (!json_equal(record, old)) {
		add_set(&call->plan, plan_multi(&call->plan, "store-usage", 0, 0), znode->node, znode->stat.version,
		    store_record_encode(&call->plan, json_incref(record)));
		error = call_result(call, &rc);
	}
	if (error != ZKQ_OK || rc == RC_UNKNOWN || rc == RC_BADVERSION) {
		/* If the write may have been applied, repeating the difference could count it twice. */
		usage->counted |= rc != RC_BADVERSION;
		usage->published_bytes = get_count(old, "bytes");
		usage->changed = true;
		json_object_update_missing(usage->members, members);
	}
	return error;
}

static int
write_records(struct zkq_call *call, const json_t *request)
{
	int error = ZKQ_OK;

	(void)request;
	for (struct usage *usage = usages; usage && error == ZKQ_OK; usage = usage->hh.next)
		if (usage->changed)
			error = write_record(call, usage);
	return error;
}

static void
on_written(void *context, int error, json_t *reply)
{
	(void)context, (void)error, (void)reply;
	scheduled = false;
	for (struct usage *usage = usages; usage && !handle_get_state(handle).closing; usage = usage->hh.next)
		if (usage->changed)
			mark_changed(usage);
	writing = false;
}

static void
on_timer(void *context)
{
	static const struct method method = { .name = "store.usage", .run = write_records };

	(void)context;
	writing = true;
	method_start(handle, &method, NULL, NULL, on_written, NULL);
	session_wake(session);
}

void
usage_init(struct event_base *base, struct session *own_session, struct zkq *own_handle)
{
	session = own_session;
	handle = own_handle;
	timer = timer_new(base, on_timer, NULL);
}

bool
usage_has_room(const struct store_grant *grant, uint64_t size)
{
	struct usage *usage = find_usage(grant->space);

	if (grant->record_zxid > usage->published_zxid && !writing)
		adopt_bytes(usage, grant->stored_bytes, grant->record_zxid);
	if (usage->bytes + sweep_cost(size) <= (int64_t)grant->stored_max)
		return true;
	put_int(usage->members, "refused", sweep_cost(size));
	mark_changed(usage);
	return false;
}

void
usage_add(const char *space, int64_t bytes)
{
	struct usage *usage = find_usage(space);

	usage->bytes = MAX(usage->bytes + bytes, 0);
	mark_changed(usage);
}

void
usage_set(const char *space, int64_t bytes)
{
	struct usage *usage = find_usage(space);

	usage->bytes = bytes;
	usage->counted = true;
	mark_changed(usage);
}

void
usage_publish(const char *space, const char *key, json_t *value)
{
	struct usage *usage = find_usage(space);

	put_value(usage->members, key, value);
	mark_changed(usage);
	if (!writing)
		timer_set(timer, 0);
}

bool
usage_is_pending(const char *space)
{
	return writing || json_object_get(find_usage(space)->members, "missing");
}
