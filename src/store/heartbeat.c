/* SPDX-License-Identifier: Apache-2.0 */
/*
 * heartbeat.c: one endless call of libzkq. The znode "store" has the counter, and the backend has an object that is
 * named after it. The object is read before the znode and written after it, so it is ahead only after a restore.
 */
#include "config.h"

#include "store/heartbeat.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/log.h"
#include "core/util/alloc.h"
#include "io/thread_call.h"
#include "store/backend.h"
#include "store/former_queues.h"
#include "store/handshake.h"

#define DIRECTORY "heartbeat/"
#define INTERVAL_MS 30000    /* half of the minute that the manual promises, which leaves time for retries */
#define RETRY_MS 5000        /* after a failure */
#define POLL_MS 100          /* while the session is not ready, and after a conflict with another instance */
#define OBJECT_MAX (4 << 20) /* bytes; enough for the spaces of 40,000 queues */

static struct {
	struct session *session;
	struct zkq_call *call; /* NULL after it has ended */
	int64_t due_ms;
	json_t *reported;               /* the set of the spaces from heartbeat_report_space() */
	void (*on_done)(void *context); /* from heartbeat_finish() */
	bool has_failed;                /* the last heartbeat has failed, and that has been logged */
} heartbeat;

/* The thread owns this while run is set. It is static because the thread may outlive a cancelled call. */
static struct {
	struct thread_call *thread;
	enum backend_status (*run)(void);
	enum backend_status status;
	char error[BACKEND_ERROR_SIZE];
	int64_t number; /* of the object; 0 = none */
	uint64_t size;
	json_t *spaces; /* its contents: the set of the spaces whose queues existed */
} work;

/* ---- on the thread for the backend ---- */

static const char *
format_name(char name[OBJECT_NAME_SIZE])
{
	snprintf(name, OBJECT_NAME_SIZE, DIRECTORY "%" PRId64, work.number);
	return name;
}

/* Returns 0 for a foreign object. The limit keeps the counter from overflowing. */
static int64_t
parse_number(const char *name)
{
	char *end;
	const int64_t number = strtoll(name + strlen(DIRECTORY), &end, 10);

	return *end || number > INT64_MAX / 2 ? 0 : number;
}

static void
note_if_latest(void *context, const char *name, const struct object_info *info)
{
	(void)context;
	if (parse_number(name) > work.number) {
		work.number = parse_number(name);
		work.size = MIN(info->size, OBJECT_MAX);
	}
}

static enum backend_status
read_object(void)
{
	char name[OBJECT_NAME_SIZE];

	work.number = 0;
	work.size = 0;
	json_object_clear(work.spaces);
	enum backend_status status = backend.list(DIRECTORY, note_if_latest, NULL);

	if (status != BACKEND_OK || work.size == 0)
		return status;
	char *text = xmalloc(work.size);

	status = backend.read(format_name(name), 0, text, work.size);
	if (status == BACKEND_OK)
		json_object_update_new(work.spaces, parse_json_bytes(text, work.size, 0, NULL));
	free(text);
	return status == BACKEND_MISSING ? BACKEND_OK : status; /* another instance has just replaced it */
}

/* An object that stays does no harm, and the next heartbeat tries again. */
static void
remove_if_outdated(void *context, const char *name, const struct object_info *info)
{
	(void)context, (void)info;
	if (parse_number(name) < work.number)
		backend.remove(name);
}

static enum backend_status
write_object(void)
{
	char name[OBJECT_NAME_SIZE];
	char *text = xcheck(json_dumps(work.spaces, JSON_COMPACT));
	const enum backend_status status =
	    (backend.put_in_reserve ? backend.put_in_reserve : backend.put)(format_name(name), text, strlen(text));

	free(text);
	if (status != BACKEND_OK && status != BACKEND_EXISTS)
		return status;
	return backend.list(DIRECTORY, remove_if_outdated, NULL);
}

static void
run_work(void *context)
{
	(void)context;
	work.status = work.run();
	snprintf(work.error, sizeof work.error, "%s", backend_error());
}

/* ---- in the call ---- */

static void
wake_call(void)
{
	if (heartbeat.call)
		call_wake(heartbeat.call);
	session_wake(heartbeat.session);
}

static void
on_work_done(void *context)
{
	(void)context;
	work.run = NULL;
	wake_call();
}

static int
run_on_thread(struct zkq_call *call, enum backend_status (*run)(void))
{
	int error = ZKQ_OK;

	work.run = run;
	thread_call_send(work.thread);
	while (work.run && error == ZKQ_OK)
		error = call_wait(call, NEVER);
	if (error == ZKQ_OK && work.status != BACKEND_OK)
		return call_fail(call, ZKQ_EINVAL, "%s", work.error);
	return error;
}

/* Notes the restore in the record of a queue, unless the queue has none. */
static int
publish_restore_in_queue(struct zkq_call *call, const char *queue, int64_t from_ms)
{
	char space[STORE_SPACE_SIZE];
	struct handshake handshake = handshake_request(call, queue);
	enum rc rc = RC_UNKNOWN;
	int error = call_await(call);

	if (error != ZKQ_OK || !store_record_space(handshake.store, space))
		return error;
	while (error == ZKQ_OK && rc != RC_OK) {
		error = handshake_touch(call, space, &handshake);
		if (error != ZKQ_OK || !handshake_is_of_space(handshake, space))
			return error;
		json_t *record = store_record_parse(handshake.store);

		handshake_add_restore(record, from_ms, handshake.store->stat.mtime_ms);
		error = handshake_write(call, handshake, record, &rc);
	}
	return error;
}

/* A queue whose record cannot be written is only logged, so that it does not stop the heartbeat. */
static int
publish_restore(struct zkq_call *call, int64_t from_ms)
{
	const struct zk_reply *queues = call_list(call, node_plain(NODE_QUEUES));
	int error = call_await_optional(call, queues);

	EACH_CHILD (child, queues, NODE_QUEUE) {
		if (error == ZKQ_OK)
			error = publish_restore_in_queue(call, child->queue, from_ms);
		if (error == ZKQ_EINVAL) {
			log_warning("heartbeat: queue %s: %s", child->queue, get_string(call->error, "message"));
			error = ZKQ_OK;
		}
	}
	if (error == ZKQ_OK)
		log_warning("store: is newer than the tree, which has been restored or imported; "
			    "'zkq usage --since=0' shows the period that may lack tasks");
	return error;
}

/*
 * Advances the counter in ZooKeeper beyond that of the backend, and updates work for the new object. A restore is
 * published first, so that it is noticed again if this instance fails. Returns ZKQ_EBUSY after a conflict.
 */
static int
advance_counter(struct zkq_call *call)
{
	plan_sync(&call->plan, 0, 0, node_plain(NODE_ROOT)); /* our server may lag behind that of another instance */
	const struct zk_reply *store = call_get(call, node_plain(NODE_STORE), REC_BYTES);
	int error = call_await(call);
	json_auto_t *record = store_record_parse(store);
	enum rc rc;

	if (error != ZKQ_OK || !has_string(record, "id", session_backend_id(heartbeat.session)))
		return error == ZKQ_OK ? ZKQ_EBUSY : error;
	/* After a reset, the counter thus begins above all earlier values. */
	const int64_t number = get_int(record, "heartbeat", store->stat.ctime_ms);
	const bool is_restored = work.number > number;
	/* The session may not have read the queues of a restored tree yet. */
	json_auto_t *live = is_restored ? json_object() : session_list_spaces(heartbeat.session);
	json_auto_t *reported = json_copy(heartbeat.reported);

	if (is_restored)
		error = publish_restore(call, MIN(get_time(record, "heartbeat_at"), store->stat.mtime_ms));
	json_object_update(work.spaces, reported);
	if (error == ZKQ_OK)
		error = former_queues_update(call, record, work.spaces, live);
	if (error != ZKQ_OK)
		return error;
	work.number = MAX(work.number, MIN(number, INT64_MAX / 4)) + 1;
	put_int(record, "heartbeat", work.number);
	put_time(record, "heartbeat_at", link_wall_ms());
	add_set(&call->plan, plan_multi(&call->plan, "store-beat", 0, 0), store->node, store->stat.version,
	    store_record_encode(&call->plan, json_incref(record)));
	error = call_result(call, &rc);
	if (error != ZKQ_OK || rc == RC_BADVERSION || rc == RC_UNKNOWN)
		return error == ZKQ_OK ? ZKQ_EBUSY : error;
	if (rc != RC_OK)
		return call_fail(call, ZKQ_EINVAL, "cannot write to ZooKeeper: %s", rc_word(rc));
	if (json_equal(reported, heartbeat.reported))
		json_object_clear(heartbeat.reported);
	return ZKQ_OK;
}

static int
send_heartbeat(struct zkq_call *call)
{
	/* The counter in the backend is that of another tree. */
	if (!session_owns_backend(heartbeat.session))
		return ZKQ_OK;
	int error = run_on_thread(call, read_object);

	if (error == ZKQ_OK)
		error = advance_counter(call);
	return error == ZKQ_OK ? run_on_thread(call, write_object) : error;
}

/* Sends a heartbeat, and schedules the next one. */
static void
beat(struct zkq_call *call)
{
	void (*on_done)(void *context) = heartbeat.on_done;
	const struct arena_mark mark = arena_mark(&call->arena);

	heartbeat.due_ms = link_now_ms() + INTERVAL_MS;
	const int error = send_heartbeat(call);

	arena_release(&call->arena, mark);
	if (error != ZKQ_OK)
		heartbeat.due_ms = MIN(heartbeat.due_ms, link_now_ms() + (error == ZKQ_EBUSY ? POLL_MS : RETRY_MS));
	if (error == ZKQ_EBUSY)
		return;
	if (error == ZKQ_EINVAL && !heartbeat.has_failed)
		log_warning("heartbeat: %s; until this works again, a restore of ZooKeeper may go unnoticed",
		    get_string(call->error, "message"));
	heartbeat.has_failed = error == ZKQ_EINVAL;
	if (on_done)
		on_done(NULL);
}

static bool
is_connected(const struct zkq_call *call)
{
	return handle_get_state(call->handle).connected && session_is_ready(heartbeat.session);
}

static int
run_heartbeats(struct zkq_call *call, const json_t *request)
{
	int error = ZKQ_OK;

	(void)request;
	call_set_timeout(call, -1);
	while (error == ZKQ_OK) {
		/* A restore interrupts the connection, so the next heartbeat should follow at once. */
		if (!is_connected(call) && heartbeat.due_ms != NEVER)
			heartbeat.due_ms = link_now_ms() + POLL_MS;
		else if (link_now_ms() >= heartbeat.due_ms)
			beat(call);
		error = call_wait(call, heartbeat.due_ms);
	}
	return error;
}

/* The call ends only if the handle is closed or refuses the tree, which also ends the session. */
static void
on_call_ended(void *context, int error, json_t *reply)
{
	(void)context, (void)error, (void)reply;
	heartbeat.call = NULL;
}

/* ---- the interface ---- */

bool
heartbeat_init(struct event_base *base, struct session *session, struct zkq *handle)
{
	static const struct method method = {
		.name = "store.heartbeat", .run = run_heartbeats, .offline = true, .any_root = true
	};

	work.thread = thread_call_new(base, run_work, on_work_done, NULL);
	if (!work.thread)
		return false;
	work.spaces = json_object();
	heartbeat.session = session;
	heartbeat.due_ms = NEVER;
	heartbeat.reported = json_object();
	heartbeat.call = method_start(handle, &method, NULL, NULL, on_call_ended, NULL);
	session_wake(session);
	return true;
}

void
heartbeat_request(void)
{
	heartbeat.due_ms = 0;
	wake_call();
}

void
heartbeat_report_space(const char *space)
{
	put_bool(heartbeat.reported, space, true);
	heartbeat_request();
}

void
heartbeat_finish(void (*on_done)(void *context))
{
	if (!heartbeat.call || !is_connected(heartbeat.call)) {
		on_done(NULL);
		return;
	}
	heartbeat.on_done = on_done;
	heartbeat_request();
}
