/* SPDX-License-Identifier: Apache-2.0 */
/* The fixture of the libzkq tests; see fixture.h. */
#include "config.h"

#include "tests/lib/fixture.h"

#include "codec/signature.h"

#include <stdarg.h>
#include <stdlib.h>

#include "core/model/task_end.h"
#include "core/util/alloc.h"

struct zkq *handle;
struct ensemble_conf conf;
char id[ZKQ_ID_SIZE];
char ids[IDS_MAX][ZKQ_ID_SIZE];
json_t *reply;
struct rec_worker worker_has;
bool worker_drains, worker_renders;

/* ---- the other side, by hand ---- */

struct client *hand;
static enum rc hand_rc;
static bool hand_done;
char hand_created[256];

static void
hand_reply(void *context, uint64_t cookie, const struct raw_reply *raw)
{
	(void)context;
	(void)cookie;
	hand_rc = raw->rc;
	hand_done = true;
	if (raw->result_count && raw->results[0].created)
		snprintf(hand_created, sizeof hand_created, "%s", raw->results[0].created);
}

static void
hand_watch(void *context, enum watch_kind kind, const char *path)
{
	(void)context;
	(void)kind;
	(void)path;
}

static void
hand_state(void *context, int state, int64_t session, int32_t timeout_ms, bool fresh)
{
	(void)context;
	(void)state;
	(void)session;
	(void)timeout_ms;
	(void)fresh;
}

enum rc
do_op(enum op_kind kind, const char *path, const char *data, int flags)
{
	struct raw_op op = {
		.kind = kind, .path = path, .data = data, .len = data ? strlen(data) : 0, .version = -1, .flags = flags
	};
	struct raw_request raw = { .kind = REQ_MULTI, .ops = &op, .op_count = 1 };

	hand_done = false;
	client_send(hand, 0, &raw);
	while (!hand_done)
		ck_assert(agenda_step(&agenda));
	agenda_run(&agenda, agenda.now_us + ensemble_conf(ensemble)->lag_us); /* every server knows it */
	return hand_rc;
}

void
make(const char *format, const char *data, ...)
{
	char path[512];
	va_list list;

	va_start(list, data);
	vsnprintf(path, sizeof path, format, list);
	va_end(list);
	ck_assert_int_eq(do_op(OP_CREATE, path, data, 0), RC_OK);
}

void
make_record(const struct node *node, const struct record *record)
{
	struct arena arena = { 0 };
	char path[PATH_BUFFER];
	size_t len;

	ck_assert_int_gt(path_write("/zkq", node, false, path, sizeof path), 0);
	ck_assert_int_eq(do_op(OP_CREATE, path, record_encode(&arena, record, &len), 0), RC_OK);
	arena_free(&arena);
	if (node->kind == NODE_RESULT && record->kind == REC_RESULT && result_label(&record->result) != LABEL_NONE) {
		const struct task_id task = task_id_of(node->queue, node->seg, node->task.token);
		const struct node label = node_label(&task, result_label(&record->result));

		make_record(&label, &(struct record){ .kind = REC_NONE });
	}
}

void
make_queue(const char *queue, const char *settings)
{
	static const char *const firsts[] = { "tasks/0", "retry/0", "done/0" };
	const struct record key = { .kind = REC_BYTES, .bytes = { SIGNING_KEY, SIGNING_KEY_LEN } };
	const struct record nothing = { .kind = REC_NONE };

	make("/zkq/queues/%s", settings, queue);
	make("/zkq/queues/%s/tasks", "{\"v\":1,\"tail\":0}", queue);
	for (int i = 0; i < QUEUE_PARTS; i++) {
		const struct node part = queue_part(queue, i);

		make_record(&part, part.kind == NODE_SIGNING_KEY ? &key : &nothing);
	}
	for (size_t i = 0; i < sizeof firsts / sizeof *firsts; i++)
		make("/zkq/queues/%s/%s", "", queue, firsts[i]);
}

void
make_tree(void)
{
	const struct record nothing = { .kind = REC_NONE };

	make("/zkq", "{\"format\":2,\"cluster\":\"test\"}");
	for (int i = 1; i < TREE_PARTS; i++) {
		const struct node part = tree_part(i);

		make_record(&part, &nothing);
	}
	make_queue("default", "{\"v\":1}");
}

/* The live task of this id in the newest state of the tree. */
struct node
find_task(const char *id_text)
{
	struct task_id parsed;
	char path[PATH_BUFFER];

	ck_assert(id_parse(id_text, &parsed));
	struct node segment = node_of_segment(NODE_SEGMENT, parsed.queue, parsed.seg);
	path_write("/zkq", &segment, false, path, sizeof path);
	const struct znode *folder = tree_find(ensemble_tree(ensemble), path);
	ck_assert_ptr_nonnull(folder);
	for (const struct znode *child = folder->children; child; child = child->next) {
		struct node node;

		name_parse(&segment, child->name, &node);
		if (node.kind == NODE_TASK && !strcmp(node.task.token, parsed.token))
			return node;
	}
	ck_abort_msg("no live task %s", id_text);
}

uint64_t more_bytes; /* of either stream, than lie in the result */
uint64_t more_out;   /* of standard output */
uint64_t dropped_bytes;

bool kept_as_is;
const char *skipped_for;
int64_t unreached_start_ms;
bool has_real_times;
const char *kept_task, *end_reason; /* that results carry which did not end well; NULL = none */

const char *
signed_text(const struct task_id *task, const char *text)
{
	static struct arena arena;
	size_t len = strlen(text);

	arena_free(&arena);
	return signature_attach(&arena, text, &len, signature_of_task(&arena, SIGNING_KEY, task, text, len));
}

void
finish(const char *id_text, enum task_state state, int exit_code, const char *out, uint32_t attempt)
{
	struct node task = find_task(id_text);
	char path[PATH_BUFFER];
	struct record record = { .kind = REC_RESULT,
		.result = { .seg = task.seg,
		    .attempt = attempt,
		    .worker = "w1",
		    .skipped_for = skipped_for,
		    .start_at_ms = unreached_start_ms,
		    .outcome = { .state = state,
			.has_exit = true,
			.exit_code = exit_code,
			.reason = end_reason,
			.tail = out,
			.tail_len = strlen(out),
			.stdout_bytes = strlen(out) + more_bytes + more_out,
			.stderr_bytes = more_bytes,
			.started_wall_ms = has_real_times ? (attempt ? link_wall_ms() : 0) : 1,
			.ended_wall_ms = has_real_times ? link_wall_ms() : 2,
			.dropped_bytes = dropped_bytes,
			.log_complete = !dropped_bytes } } };

	memcpy(record.result.queue, task.queue, sizeof record.result.queue);
	memcpy(record.result.token, task.task.token, sizeof record.result.token);
	record.result.task = state == STATE_DONE ? NULL : kept_task;
	if (record.result.task && !kept_as_is)
		record.result.task = signed_text(&record.result.id, kept_task);
	record.result.class_hash = task.task.class_hash;
	record.result.priority = task.task.priority;
	struct node result = node_of_token(NODE_RESULT, task.queue, task.seg, task.task.token);
	make_record(&result, &record); /* first: these are two steps, and nobody may see the task in neither place */
	path_write("/zkq", &task, false, path, sizeof path);
	ck_assert_int_eq(do_op(OP_DELETE, path, NULL, 0), RC_OK);
}

void
make_worker(const char *log)
{
	static const char *const queues[] = { "default", "render" };
	static const struct range ahead = { 8, 9 };
	struct record worker = { .kind = REC_WORKER,
		.worker = { .inc = "abcdefgh",
		    .r = 1,
		    .slots = 4,
		    .queues = queues,
		    .queue_count = worker_renders ? 2 : 1,
		    .log = log,
		    .version = "0.9.0",
		    .process = { .host = "host1", .boot = "b", .pid = 1 },
		    .resources = worker_has.resources,
		    .labels = worker_has.labels } };
	struct record report = { .kind = REC_REPORT,
		.report = { .lost_after_ms = 30000,
		    .r = 1,
		    .slots = 4,
		    .in_use = 1,
		    .unstarted = &ahead,
		    .unstarted_count = 1,
		    .load1 = 0.5,
		    .process = { .host = "host1", .boot = "b", .pid = 1 },
		    .draining = worker_drains } };
	struct node node = node_of_worker(NODE_WORKER, "w1");

	make_record(&node, &worker);
	node = node_assignment("w1", "abcdefgh");
	make_record(&node, &report);
	make("/zkq/assign/w1.abcdefgh/live-1", "");
}

void
claim(uint32_t run)
{
	struct node task = find_task(id);
	struct node node =
	    node_claim("w1", "abcdefgh", run, task.queue, task.seg, &task.task, run, (struct fence){ 7, run });
	char path[PATH_BUFFER];

	path_write("/zkq", &node, false, path, sizeof path);
	ck_assert_int_eq(do_op(OP_CREATE, path, NULL, 0), RC_OK);
	task.kind = NODE_TASK_CHILD;
	task.text = "assigned";
	path_write("/zkq", &task, false, path, sizeof path);
	ck_assert_int_eq(do_op(OP_CREATE, path, NULL, 0), RC_OK);
	ck_assert_int_eq(do_op(OP_DELETE, path, NULL, 0), RC_OK);
}

/* The path of the znode that claims so many of ids[], from this one on. */
const char *
claim_of(int from, int count)
{
	static char path[PATH_BUFFER];
	struct node task = find_task(ids[from]);
	struct node first = node_claim("w1", "abcdefgh", 7 + (uint64_t)from, task.queue, task.seg, &task.task, 1,
	    (struct fence){ 7, 1 + (uint64_t)from });
	struct node claim = claim_range(&first, count);

	ck_assert_int_gt(path_write("/zkq", &claim, false, path, sizeof path), 0);
	return path;
}

void
mark_started(void)
{
	struct node task = find_task(id);
	struct node node = node_claim("w1", "abcdefgh", 1, task.queue, task.seg, &task.task, 1, (struct fence){ 7, 1 });
	char path[PATH_BUFFER];

	path_write("/zkq", &node, false, path, sizeof path);
	ck_assert_int_eq(do_op(OP_SET, path, "{\"v\":1}", 7), RC_OK);
}

/* The newest request about that task, or NULL. */
const struct znode *
request_about(const char *task)
{
	const struct znode *requests = tree_find(ensemble_tree(ensemble), "/zkq/queues/default/requests");
	const char *token = strrchr(task, '.') + 1;

	for (const struct znode *request = requests->children; request; request = request->next)
		if (strstr(request->name, token) || strstr(request->blob->data, token))
			return request;
	return NULL;
}

const char *
asked_of(const char *task)
{
	const struct znode *request = request_about(task);

	return request ? request->blob->data : "";
}

/* As the leader does when all is done; also when answers are lost. */
void
drop_requests(void)
{
	const struct znode *requests = tree_find(ensemble_tree(ensemble), "/zkq/queues/default/requests");
	char path[PATH_BUFFER];

	while (requests->children) {
		snprintf(path, sizeof path, "%s", requests->children->path);
		do_op(OP_DELETE, path, NULL, 0);
	}
}

void
cut_off(void)
{
	client_silence(library_client(), agenda.now_us + 3600 * SECOND_US);
	world = NULL;
}

void
cut_after_sending(void)
{
	if (client_outstanding(library_client()))
		cut_off();
}

static void
setup(void)
{
	static const struct client_callbacks callbacks = { hand_reply, hand_watch, hand_state };

	conf = (struct ensemble_conf){ .servers = 3,
		.latency_us = 500,
		.commit_us = 1000,
		.lag_us = 3000,
		.tick_ms = 500,
		.reconnect_us = 100000 };
	world = NULL;
	agenda_init(&agenda, 7);
	ensemble = ensemble_new(&conf, &agenda, NULL, NULL);
	hand = client_new(ensemble, &callbacks, NULL, 40000);
	while (!client_connected(hand))
		ck_assert(agenda_step(&agenda));
	make_tree();
	handle = open_handle(NULL);
}

static void
teardown(void)
{
	zkq_close(handle);
	json_decref(reply);
	reply = NULL;
	ensemble_free(ensemble);
	agenda_free(&agenda);
}

void
reset_fixture(void)
{
	if (ensemble)
		teardown();
	setup();
}

/* ---- calls ---- */

char reported_wait[100];

static void
on_transfer_wait(const char *reason)
{
	snprintf(reported_wait, sizeof reported_wait, "%s", reason);
}

struct zkq *
open_handle(const char *root)
{
	const struct zkq_options options = { .hosts = "127.0.0.1:2181",
		.root = root ? root : "/zkq",
		.auth = "",
		.config = "/dev/null",
		.on_transfer_wait = on_transfer_wait,
		.by = "anna@desk" };
	struct zkq *opened;

	ck_assert_int_eq(zkq_open(&options, &opened), ZKQ_OK);
	return opened;
}

static char *__attribute__((format(printf, 1, 0))) format_json(const char *format, va_list list)
{
	char *text = xvasprintf(format, list);

	for (char *quote = text; (quote = strchr(quote, '\''));)
		*quote = '"';
	return text;
}

int
invoke(const char *method, const char *format, ...)
{
	va_list list;
	char *text;

	va_start(list, format);
	char *request = format_json(format, list);
	va_end(list);
	const int error = zkq_call_sync(handle, method, request, 0, &text);
	json_decref(reply);
	reply = json_loads(text, JSON_ALLOW_NUL, NULL);
	ck_assert_ptr_nonnull(reply);
	free(request);
	zkq_free(text);
	return error;
}

json_t *
item_at(size_t index)
{
	return json_array_get(json_object_get(reply, "items"), index);
}

size_t
item_count(void)
{
	return json_array_size(json_object_get(reply, "items"));
}

const char *
members_of(const json_t *array, const char *paths)
{
	static char text[16384];
	FILE *out = fmemopen(text, sizeof text, "w");

	text[0] = '\0';
	for (size_t i = 0; i < json_array_size(array); i++) {
		for (const char *at = paths; *at; at += *at == ' ') {
			const json_t *value = json_array_get(array, i);

			fputs(at > paths ? ":" : i ? " " : "", out);
			do {
				at += *at == '.';
				value = json_object_getn(value, at, strcspn(at, ". "));
				at += strcspn(at, ". ");
			} while (*at == '.');
			if (json_is_string(value))
				fputs(json_string_value(value), out);
			else if (!value || json_is_null(value))
				fputs("-", out);
			else
				json_dumpf(value, out, JSON_COMPACT | JSON_ENCODE_ANY | JSON_REAL_PRECISION(15));
		}
	}
	fclose(out);
	return text;
}

const char *
items_as(const char *paths)
{
	return members_of(json_object_get(reply, "items"), paths);
}

void
submit_json(const char *fields)
{
	ck_assert_int_eq(invoke("task.submit", "{'tasks':[{'argv':['true']%s%s}]}", *fields ? "," : "", fields),
	    ZKQ_OK);
	snprintf(id, sizeof id, "%s", get_string(item_at(0), "id"));
}

void
submit_one(void)
{
	submit_json("");
}

void
submit_many(int count)
{
	json_t *tasks = json_array();

	for (int i = 0; i < count; i++)
		add_string(tasks, "{\"argv\":[\"true\"]}");
	char *text = json_dumps(tasks, JSON_COMPACT);
	ck_assert_int_eq(invoke("task.submit", "{'tasks':%s,'timeout_seconds':600}", text), ZKQ_OK);
	for (int i = 0; i < count; i++) {
		ck_assert_ptr_null(json_object_get(item_at((size_t)i), "error"));
		snprintf(ids[i], sizeof ids[i], "%s", get_string(item_at((size_t)i), "id"));
	}
	free(text);
	json_decref(tasks);
}

int
run_tests(const char *name, const TTest *const *tests, size_t count)
{
	Suite *suite = suite_create(name);
	TCase *tcase = tcase_create(name);

	tcase_set_timeout(tcase, 60);
	tcase_add_checked_fixture(tcase, setup, teardown);
	for (size_t i = 0; i < count; i++)
		tcase_add_test(tcase, tests[i]);
	suite_add_tcase(suite, tcase);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_ENV);
	const int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
