/* SPDX-License-Identifier: Apache-2.0 */
/* Replaces the backend, the threads, the timers and the session of zkq-store; see store.h. */
#include "config.h"

#include "tests/lib/store.h"

#include <stdlib.h>

#include "base/log.h"
#include "base/words.h"
#include "core/util/alloc.h"
#include "io/thread_call.h"
#include "io/timer.h"
#include "lib/api/daemon.h"
#include "store/cleanup.h"
#include "store/health.h"
#include "store/heartbeat.h"
#include "store/usage.h"

#define OBJECTS_MAX 2000
#define THREADS_MAX 16

/* ---- the backend ---- */

int operations, failing_operation;
enum backend_status put_status;
void (*on_operation)(const char *operation, const char *name);

/* A removed object keeps its place, so that a listing can continue. */
static struct object {
	char name[OBJECT_NAME_SIZE];
	char *data; /* NULL = removed */
	struct object_info info;
} objects[OBJECTS_MAX];
static int object_count;

static struct object *
find_object(const char *name)
{
	for (struct object *object = objects; object < objects + object_count; object++)
		if (object->data && strcmp(object->name, name) == 0)
			return object;
	return NULL;
}

static void
free_object(struct object *object)
{
	if (object) {
		free(object->data);
		object->data = NULL;
	}
}

static void
store_object(const char *name, const void *data, size_t len, int64_t age_s)
{
	ck_assert_int_lt(object_count, OBJECTS_MAX);
	struct object *object = &objects[object_count++];

	snprintf(object->name, sizeof object->name, "%s", name);
	object->data = memcpy(xmalloc(len + 1), data, len);
	object->info = (struct object_info){ len, ensemble_time_ms(ensemble) / 1000 - age_s };
}

static bool
begin_operation(const char *operation, const char *name)
{
	if (on_operation)
		on_operation(operation, name);
	if (++operations != failing_operation)
		return true;
	backend_fail(BACKEND_FAILED, "input/output error");
	return false;
}

static enum backend_status
serve_put(const char *name, const void *data, size_t len)
{
	ck_assert_str_ne(name, "");
	if (!begin_operation("put", name))
		return BACKEND_FAILED;
	if (find_object(name))
		return BACKEND_EXISTS;
	store_object(name, data, len, 0);
	return put_status;
}

static enum backend_status
serve_read(const char *name, uint64_t offset, void *data, size_t len)
{
	if (!begin_operation("read", name))
		return BACKEND_FAILED;
	const struct object *object = find_object(name);

	if (!object)
		return BACKEND_MISSING;
	memcpy(data, object->data + offset, len);
	return BACKEND_OK;
}

static enum backend_status
serve_remove(const char *name)
{
	if (!begin_operation("remove", name))
		return BACKEND_FAILED;
	free_object(find_object(name));
	return BACKEND_OK;
}

static enum backend_status
serve_list(const char *prefix, object_visit_fn *visit, void *context)
{
	if (!begin_operation("list", prefix))
		return BACKEND_FAILED;
	for (const struct object *object = objects, *end = objects + object_count; object < end; object++)
		if (object->data && has_prefix(object->name, prefix))
			visit(context, object->name, &object->info);
	return BACKEND_OK;
}

static const char *
format_name(const char *name, char full[OBJECT_NAME_SIZE])
{
	snprintf(full, OBJECT_NAME_SIZE, SPACE "/%s", name);
	return full;
}

void
put_object(const char *name, const char *text, int64_t age_s)
{
	char full[OBJECT_NAME_SIZE];
	const char *extension = strrchr(name, '.');
	size_t size = strlen(text);
	char *data = extension && strcmp(extension, ".gz") == 0 ? history_compress(text, size, &size) : xstrdup(text);

	remove_object(name);
	store_object(format_name(name, full), data, size, age_s);
	free(data);
}

void
remove_object(const char *name)
{
	char full[OBJECT_NAME_SIZE];

	free_object(find_object(format_name(name, full)));
}

bool
has_object(const char *name)
{
	char full[OBJECT_NAME_SIZE];

	return find_object(format_name(name, full)) != NULL;
}

static int
compare_names(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

const char *
list_objects(const char *directory)
{
	static char text[4096];
	const char *names[OBJECTS_MAX] = { 0 };
	char prefix[OBJECT_NAME_SIZE];
	size_t count = 0;

	format_name(directory, prefix);
	for (int i = 0; i < object_count; i++)
		if (objects[i].data && has_prefix(objects[i].name, prefix))
			names[count++] = objects[i].name + strlen(prefix);
	qsort(names, count, sizeof *names, compare_names);
	text[0] = '\0';
	for (size_t i = 0; i < count; i++) {
		const char *end = strstr(names[i], ".jsonl.gz");
		const size_t len = end && strcmp(end, ".jsonl.gz") == 0 ? (size_t)(end - names[i]) : strlen(names[i]);

		append_format(text, sizeof text, " ", "%.*s", (int)len, names[i]);
	}
	return text;
}

/* ---- threads, and the timer of the cleanup ---- */

static struct thread_call {
	void (*run)(void *context), (*on_done)(void *context);
	void *context;
	bool is_sent;
} threads[THREADS_MAX];
static int thread_count;

static struct timer {
	void (*on_time)(void *context);
	int64_t due_ms; /* NEVER while a cleanup runs */
} cleanup_timer;

struct thread_call *
thread_call_new(struct event_base *base, void (*run)(void *context), void (*on_done)(void *context), void *context)
{
	(void)base;
	ck_assert_int_lt(thread_count, THREADS_MAX);
	threads[thread_count] = (struct thread_call){ run, on_done, context, false };
	return &threads[thread_count++];
}

void
thread_call_send(struct thread_call *call)
{
	ck_assert(!call->is_sent);
	call->is_sent = true;
}

struct timer *
timer_new(struct event_base *base, void (*on_time)(void *context), void *context)
{
	(void)base, (void)context;
	cleanup_timer = (struct timer){ on_time, NEVER };
	return &cleanup_timer;
}

void
timer_set(struct timer *timer, int64_t in_ms)
{
	timer->due_ms = link_now_ms() + in_ms;
}

/* ---- the session ---- */

bool is_announced = true, owns_backend = true;
const char *other_space = SPACE;
char warnings[4096];
struct health_counters health_counters;

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wunused-parameter"
/* clang-format off */
const char *session_backend_id(const struct session *session) { return BACKEND_ID; }
bool session_is_ready(const struct session *session) { return is_announced; }
json_t *session_list_spaces(const struct session *session) { return json_pack("{sbsb}", SPACE, 1, other_space, 1); }
const char *session_name(const struct session *session) { return "s2"; }
bool session_owns_backend(const struct session *session) { return owns_backend; }
void session_wake(struct session *session) {}

void exchange_reply(struct exchange *exchange, int code, const char *format, ...) {}
void health_report_failure(const char *why) {}
void http_receive(struct http_request *request, size_t max, http_received_fn *on_received) {}
char *http_take_body(struct http_request *request, size_t *len) { return NULL; }
void usage_add(const char *space, int64_t bytes) {}
bool usage_is_pending(const char *space) { return false; }
void usage_publish(const char *space, const char *key, json_t *value) { json_decref(value); }
void usage_set(const char *space, int64_t bytes) {}
/* clang-format on */
#pragma GCC diagnostic pop

static void
on_log(void *context, enum log_level level, const char *line)
{
	(void)context;
	if (level == LEVEL_WARNING)
		append_format(warnings, sizeof warnings, "\n", "%s", line);
}

/* ---- running ---- */

void
start_store(void)
{
	backend = (struct backend){
		.read_size = 4096, .put = serve_put, .read = serve_read, .remove = serve_remove, .list = serve_list
	};
	log_set_sink(on_log, NULL);
	reset_fixture();
	do_op(OP_SET, "/zkq/queues/default/storekeys", "{\"v\":1,\"id\":\"aaaaaaaaaaaaaaaa\"}", 0);
	ck_assert(cleanup_init(NULL, NULL, handle));
	ck_assert(heartbeat_init(NULL, NULL, handle));
}

void
stop_store(void)
{
	zkq_close(handle);
	handle = NULL;
	for (int i = 0; i < object_count; i++)
		free_object(&objects[i]);
}

static void
step(void)
{
	if (link_now_ms() >= cleanup_timer.due_ms) {
		cleanup_timer.due_ms = NEVER;
		cleanup_timer.on_time(NULL);
	}
	zkq_dispatch(handle);
	for (struct thread_call *thread = threads; thread < threads + thread_count; thread++) {
		if (!thread->is_sent)
			continue;
		thread->run(thread->context);
		thread->is_sent = false;
		thread->on_done(thread->context);
	}
}

void
run_store(int64_t duration_ms)
{
	for (const int64_t end_ms = link_now_ms() + duration_ms; link_now_ms() < end_ms;)
		step();
}

static void
run_next_cleanup(void)
{
	const int64_t end_ms = cleanup_timer.due_ms + 10 * 60000;

	if (cleanup_timer.due_ms > link_now_ms())
		agenda_run(&agenda, cleanup_timer.due_ms * 1000);
	do
		step();
	while (cleanup_timer.due_ms == NEVER && link_now_ms() < end_ms);
	ck_assert_msg(cleanup_timer.due_ms != NEVER, "the cleanup does not end");
}

void
run_one_cleanup(void)
{
	cleanup_request();
	run_next_cleanup();
}

void
run_cleanups(void)
{
	run_one_cleanup();
	for (int count = 0; cleanup_timer.due_ms < link_now_ms() + HOUR_MS; count++) {
		ck_assert_msg(count < 20, "the cleanup keeps being repeated: %s", warnings);
		run_next_cleanup();
	}
}
