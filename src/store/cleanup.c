/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cleanup.c: each cleanup is a call of libzkq, which alternates between ZooKeeper and a thread for the backend.
 */
#include "config.h"

#include "store/cleanup.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>
#include <uthash.h>

#include "base/log.h"
#include "base/words.h"
#include "codec/path.h"
#include "core/util/alloc.h"
#include "io/thread_call.h"
#include "io/timer.h"
#include "lib/handle/method.h"
#include "lib/methods/store/records.h"
#include "store/sweep.h"

#define INTERVAL_MS (4 * 3600 * 1000) /* a cleanup lists all objects, and reads all results */
#define RETRY_MS (10 * 60 * 1000)     /* after a failure, and while a queue is at its limit */

struct space {
	char name[STORE_SPACE_SIZE];
	uint64_t bytes;
	bool has_inputs;
	UT_hash_handle hh;
};

static struct {
	struct session *session;
	struct zkq *handle;
	struct timer *timer;
	struct zkq_call *call; /* NULL between two cleanups */
	bool requested;        /* another cleanup follows the current one */
	int64_t ended_ms;
	struct space *spaces; /* hash by name */
} cleanup;

/* The thread owns this while run is set. It is static because the thread may outlive a cancelled call. */
static struct {
	struct thread_call *thread;
	enum backend_status (*run)(void);
	enum backend_status status;
	char error[BACKEND_ERROR_SIZE];
	struct space *counted;
	const char *space;
	struct references references;
	uint64_t deleted_bytes;
} work;

static struct space *
space_of(struct space **spaces, const char *name)
{
	struct space *space;

	HASH_FIND_STR(*spaces, name, space);
	if (!space) {
		space = xcalloc(1, sizeof *space);
		snprintf(space->name, sizeof space->name, "%s", name);
		HASH_ADD_STR(*spaces, name, space);
	}
	return space;
}

static void
free_spaces(struct space **spaces)
{
	struct space *space, *next;

	HASH_ITER (hh, *spaces, space, next) {
		HASH_DEL(*spaces, space);
		free(space);
	}
}

/* ---- the thread ---- */

static void
count_object(void *context, const char *name, const struct object_info *info)
{
	const size_t queue_len = strcspn(name, "./"), len = strcspn(name, "/");
	char text[STORE_SPACE_SIZE] = "";

	(void)context;
	if (queue_len > QUEUE_NAME_MAX || len != queue_len + 1 + STORE_ID_LEN || !name[len])
		return;
	if (!queue_name_ok(memcpy(text, name, queue_len)))
		return;
	struct space *space = space_of(&work.counted, memcpy(text, name, len));

	if (!has_prefix(name + len, "/unused/")) /* the marks of sweep.c are not the queue's */
		space->bytes += sweep_cost(info->size);
	space->has_inputs |= !has_prefix(name + len, "/out/");
}

static enum backend_status
count_objects(void)
{
	free_spaces(&work.counted);
	return backend.list("", count_object, NULL);
}

static enum backend_status
delete_objects(void)
{
	return sweep_space(work.space, &work.references, &work.deleted_bytes);
}

static void
run_work(void *context)
{
	(void)context;
	work.status = work.run();
	snprintf(work.error, sizeof work.error, "%s", backend_error());
}

static void
on_work_done(void *context)
{
	(void)context;
	work.run = NULL;
	if (cleanup.call)
		call_wake(cleanup.call);
	session_wake(cleanup.session);
}

static int
run_on_thread(struct zkq_call *call, enum backend_status (*run)(void))
{
	int error = ZKQ_OK;

	work.run = run;
	thread_call_send(work.thread);
	call_set_timeout(call, -1);
	while (work.run && error == ZKQ_OK)
		error = call_wait(call, NEVER);
	call_set_timeout(call, call->handle->timeout_ms);
	if (error == ZKQ_OK && work.status != BACKEND_OK)
		return call_fail(call, ZKQ_EINVAL, "%s", work.error);
	return error;
}

/* ---- the call ---- */

/* The instance with the first name deletes, among those whose backend works. */
static bool
is_in_charge(const json_t *instances)
{
	EACH_ITEM (instance, instances)
		if (!get_string(instance, "problem") &&
		    strcmp(get_string(instance, "name"), session_name(cleanup.session)) < 0)
			return false;
	return true;
}

/* A problem with one queue is only logged, so that the others are still cleaned. */
static int
clean_space(struct zkq_call *call, struct space *space)
{
	work.space = space->name;
	work.deleted_bytes = 0;
	name_set_free(&work.references.inputs);
	name_set_free(&work.references.ended);
	work.references.has_inputs = space->has_inputs;
	int error = references_scan(call, space->name, &work.references);

	if (error == ZKQ_OK && session_is_ready(cleanup.session) && session_owns_backend(cleanup.session))
		error = run_on_thread(call, delete_objects);
	if (error == ZKQ_EINVAL)
		log_warning("cleanup: %s: %s", space->name, get_string(call->error, "message"));
	else if (error != ZKQ_OK)
		return error;
	space->bytes -= MIN(space->bytes, work.deleted_bytes);
	log_info("cleanup: %s: deleted %" PRIu64 " bytes, kept %" PRIu64, space->name, work.deleted_bytes,
	    space->bytes);
	return ZKQ_OK;
}

static int
run_cleanup(struct zkq_call *call, const json_t *request)
{
	json_auto_t *instances = NULL;
	int error = run_on_thread(call, count_objects);

	(void)request;
	if (error != ZKQ_OK)
		return error;
	free_spaces(&cleanup.spaces);
	cleanup.spaces = work.counted;
	work.counted = NULL;
	error = store_read_instances(call, &instances);
	if (!is_in_charge(instances))
		return error;
	for (struct space *space = cleanup.spaces; space && error == ZKQ_OK; space = space->hh.next)
		error = clean_space(call, space);
	return error;
}

static void
on_cleanup_ended(void *context, int error, json_t *reply)
{
	const int64_t pause_ms = error == ZKQ_OK ? INTERVAL_MS : RETRY_MS;

	(void)context;
	cleanup.call = NULL;
	cleanup.ended_ms = link_now_ms();
	if (cleanup.handle->closing)
		return;
	if (error == ZKQ_OK)
		log_info("cleanup: finished");
	else
		log_warning("cleanup: %s; trying again later", get_string(json_object_get(reply, "error"), "message"));
	timer_set(cleanup.timer, cleanup.requested ? 0 : pause_ms);
}

static void
on_timer(void *context)
{
	static const struct method method = { .name = "store.cleanup", .run = run_cleanup, .reads = true };

	(void)context;
	if (work.run) {
		timer_set(cleanup.timer, RETRY_MS);
		return;
	}
	cleanup.requested = false;
	cleanup.call = method_start(cleanup.handle, &method, NULL, NULL, on_cleanup_ended, NULL);
	session_wake(cleanup.session);
}

bool
cleanup_init(struct event_base *base, struct session *session, struct zkq *handle)
{
	cleanup.session = session;
	cleanup.handle = handle;
	cleanup.timer = timer_new(base, on_timer, NULL);
	work.thread = thread_call_new(base, run_work, on_work_done, NULL);
	return work.thread != NULL;
}

void
cleanup_request(void)
{
	cleanup.requested = true;
	if (!cleanup.call)
		timer_set(cleanup.timer, 0);
}

bool
cleanup_has_room(const struct store_grant *grant, uint64_t size)
{
	if (space_of(&cleanup.spaces, grant->space)->bytes + sweep_cost(size) <= grant->stored_max)
		return true;
	if (!cleanup.call && link_now_ms() - cleanup.ended_ms >= RETRY_MS)
		cleanup_request();
	return false;
}

void
cleanup_charge(const struct store_grant *grant, uint64_t size)
{
	space_of(&cleanup.spaces, grant->space)->bytes += sweep_cost(size);
}

void
cleanup_refund(const struct store_grant *grant, uint64_t size)
{
	struct space *space = space_of(&cleanup.spaces, grant->space);

	space->bytes -= MIN(space->bytes, sweep_cost(size));
}
