/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests libzkq on a real server without daemons. Submissions must be reported accurately while the server is killed,
 * hangs and restarts, and waiting for thousands of results must work. Exits with 77 (skip) if ZooKeeper is missing.
 */
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/members.h"
#include "lib/api/api.h"
#include "lib/handle/handle.h"
#include "lib/handle/submission.h"
#include "server.h"

#define TICK_MS 1000
#define SESSION_MS (20 * TICK_MS) /* the longest that the server grants */
#define MANY 5000
#define CALLS_IN_FLIGHT 100

#define CHECK(condition) ((condition) ? (void)0 : fail(__FILE__, __LINE__, #condition))

static struct server *server;
static struct zkq *handle;
static const char *story = "";

static void __attribute__((noreturn)) fail(const char *file, int line, const char *what)
{
	fprintf(stderr, "FAIL %s:%d: %s: %s\n", file, line, story, what);
	server_free(server);
	exit(1);
}

static struct zkq *
open_handle(const char *root)
{
	struct zkq_options options = { .hosts = server_hosts(server),
		.root = root ? root : "/zkq",
		.auth = "",
		.config = "/dev/null",
		.session_timeout_ms = SESSION_MS,
		.timeout_ms = 60000 };
	struct zkq *opened;

	CHECK(zkq_open(&options, &opened) == ZKQ_OK);
	return opened;
}

/* ---- what a dispatcher would do ---- */

static void
turn(void)
{
	struct pollfd fd = { .fd = zkq_fd(handle), .events = POLLIN };
	const int timeout_ms = zkq_timeout(handle);

	poll(&fd, 1, timeout_ms < 0 || timeout_ms > 20 ? 20 : timeout_ms);
	zkq_dispatch(handle);
}

/* The test's own requests go through a link of their own. */
static struct link *own_link;
static struct plan plan;
static void (*on_own_reply)(const struct zk_reply *reply);
static int replies_due;
static bool own_connected;

static void
on_own_event(void *context, const struct core_event *event)
{
	(void)context;
	if (event->kind == EV_CONNECTED)
		own_connected = true;
	if (event->kind == EV_REPLY) {
		replies_due--;
		on_own_reply(&event->reply);
	}
}

static void
expect_success(const struct zk_reply *reply)
{
	CHECK(reply->rc == RC_OK);
}

/* Sends the plan on a new session, because the server may have been restarted, and waits for the replies. */
static void
send_plan(void (*on_reply)(const struct zk_reply *reply))
{
	const struct zk_conf conf = {
		.hosts = server_hosts(server), .session_timeout_ms = SESSION_MS, .accept = ZK_ACCEPT_ANY
	};
	const int64_t deadline_ms = link_now_ms() + 60000;
	int sent = 0;

	own_connected = false;
	on_own_reply = on_reply;
	own_link = link_new(&conf, "/zkq", on_own_event, NULL);
	for (replies_due = plan.count; replies_due > 0; link_dispatch(own_link)) {
		struct pollfd fd = { .fd = link_fd(own_link), .events = POLLIN };

		CHECK(link_now_ms() < deadline_ms);
		/* A longer pipeline delays the pings, and a busy server then loses the connection. */
		while (own_connected && sent < plan.count && sent - (plan.count - replies_due) < 100)
			link_request(own_link, &plan.effects[sent++].request);
		poll(&fd, 1, 20);
	}
	link_free(own_link);
	plan_reset(&plan);
}

static void
make_tree(void)
{
	static const enum node_kind segments[] = { NODE_SEGMENT, NODE_RETRY_SEG, NODE_DONE_SEG };
	struct record root = { .kind = REC_ROOT, .root = { .format = TREE_FORMAT, .cluster = "test" } };
	struct record tail = { .kind = REC_TAIL };
	struct zk_request *multi = plan_multi(&plan, "test", 0, 0);

	for (int i = 0; i < TREE_PARTS; i++)
		add_create(&plan, multi, tree_part(i), 0, i == 0 ? &root : NULL);
	add_create(&plan, multi, node_of_queue(NODE_QUEUE, "default"), 0, NULL);
	for (int i = 0; i < QUEUE_PARTS; i++)
		add_create(&plan, multi, queue_part("default", i), 0, NULL);
	add_create(&plan, multi, node_of_queue(NODE_TASKS, "default"), 0, &tail);
	for (size_t i = 0; i < sizeof segments / sizeof *segments; i++)
		add_create(&plan, multi, node_of_segment(segments[i], "default", 0), 0, NULL);
	send_plan(expect_success);
}

/* Every live task of the queue. */
static struct node *live;
static int live_count, live_room;

static void
take_segment(const struct zk_reply *reply)
{
	CHECK(reply->rc == RC_OK || reply->rc == RC_NONODE);
	for (int i = 0; i < reply->child_count; i++) {
		if (reply->children[i].kind != NODE_TASK)
			continue;
		if (live_count == live_room) {
			live_room = live_room ? live_room * 2 : 1024;
			live = realloc(live, (size_t)live_room * sizeof *live);
			CHECK(live != NULL);
		}
		live[live_count++] = reply->children[i];
	}
}

static void
read_live(void)
{
	live_count = 0;
	for (uint32_t seg = 0; seg < 40; seg++)
		plan_list(&plan, 0, 0, node_of_segment(NODE_SEGMENT, "default", seg), false);
	send_plan(take_segment);
}

static void
finish_all(void)
{
	for (int i = 0; i < live_count; i += 100) {
		struct zk_request *multi = plan_multi(&plan, "test", 0, 0);

		for (int k = i; k < i + 100 && k < live_count; k++) {
			struct record result = { .kind = REC_RESULT,
				.result = { .seg = live[k].seg,
				    .attempt = 1,
				    .outcome = { .state = STATE_FAILED, .has_exit = true, .exit_code = k % 256 } } };

			memcpy(result.result.queue, live[k].queue, sizeof result.result.queue);
			memcpy(result.result.token, live[k].task.token, sizeof result.result.token);
			add_delete(&plan, multi, live[k], ANY_VERSION);
			add_create(&plan, multi,
			    node_of_token(NODE_RESULT, live[k].queue, live[k].seg, live[k].task.token), 0, &result);
		}
	}
	send_plan(expect_success);
}

/* ---- submitting ---- */

static char ids[MANY][ZKQ_ID_SIZE];
static int errors[MANY], answered, accepted;

static int indexes[MANY];

static void
on_submitted(void *context, json_t *item)
{
	const int at = context ? *(int *)context : (int)get_int(item, "index", -1);

	CHECK(errors[at] == 1);
	errors[at] = json_object_get(item, "error") ? ZKQ_EUNKNOWN : ZKQ_OK;
	snprintf(ids[at], sizeof ids[at], "%s", get_string(item, "id") ? get_string(item, "id") : "");
	answered++;
	accepted += errors[at] == ZKQ_OK;
}

static void
start_submit(int count, int *index)
{
	json_t *tasks = json_array();

	for (int i = 0; i < count; i++)
		add_value(tasks, json_pack("{s[s]}", "argv", "true"));
	CHECK(zkq_call_json(handle, "task.submit", json_pack("{so}", "tasks", tasks), on_submitted, NULL, index,
		  NULL) == ZKQ_OK);
}

/* A batch delivers its items at the end, so its progress is taken from the submitter. */
static int
count_created(void)
{
	return MANY - handle->submissions->unanswered;
}

/* MANY tasks, as one batch or each by itself; at the given share of answers something happens to the server. */
static void
submit_many(bool batch, void (*fault)(struct server *), void (*repair)(struct server *))
{
	int64_t deadline = link_now_ms() + 120000, repair_ms = 0;
	bool faulted = false;

	answered = accepted = 0;
	for (int i = 0; i < MANY; i++)
		errors[i] = 1;
	if (batch)
		start_submit(MANY, NULL);
	for (int started = 0; answered < MANY;) {
		CHECK(link_now_ms() < deadline);
		for (; !batch && started < MANY && started - answered < CALLS_IN_FLIGHT; started++) {
			indexes[started] = started;
			start_submit(1, &indexes[started]);
		}
		turn();
		if (fault && !faulted && handle->submissions && (batch ? count_created() : answered) > MANY / 3) {
			fault(server);
			faulted = true;
			repair_ms = link_now_ms() + 500;
		} else if (repair_ms && link_now_ms() >= repair_ms) {
			repair(server);
			repair_ms = 0;
		}
	}
	CHECK(!fault || faulted);
}

static int
compare_ids(const void *a, const void *b)
{
	return strcmp(a, b);
}

/* Every accepted id is a live task, once; no task is there that was not accepted. */
static void
check_live(int before)
{
	static char there[2 * MANY][ZKQ_ID_SIZE];
	int n = 0;

	read_live();
	CHECK(live_count == before + accepted);
	for (int i = 0; i < live_count; i++) {
		const struct task_id id = task_id_of(live[i].queue, live[i].seg, live[i].task.token);

		id_write(&id, there[n++]);
	}
	qsort(there, (size_t)n, sizeof *there, compare_ids);
	for (int i = 1; i < n; i++)
		CHECK(strcmp(there[i - 1], there[i]));
	for (int i = 0; i < MANY; i++)
		CHECK(errors[i] != ZKQ_OK || bsearch(ids[i], there, (size_t)n, sizeof *there, compare_ids));
}

/* ---- waiting ---- */

static int results;

static void
on_result(void *context, json_t *task)
{
	(void)context;
	CHECK(has_string(task, "state", "failed"));
	results++;
}

static void
wait_for_all(void)
{
	const int64_t deadline = link_now_ms() + 60000;
	json_t *list = json_array();

	for (int i = 0; i < MANY; i++)
		add_string(list, ids[i]);
	results = 0;
	CHECK(zkq_call_json(handle, "task.wait", json_pack("{so sb}", "ids", list, "literal_ids", true), on_result,
		  NULL, NULL, NULL) == ZKQ_OK);
	zkq_dispatch(handle);
	finish_all();
	while (results < MANY) {
		CHECK(link_now_ms() < deadline);
		turn();
	}
}

/* ---- stories ---- */

static void
check_ping(bool tree)
{
	json_t *reply;

	CHECK(call_sync(handle, "cluster.ping", json_object(), 0, &reply) == ZKQ_OK);
	CHECK(strchr(get_string(reply, "server"), ':') && get_real(reply, "round_trip_ms") > 0);
	CHECK(get_bool(reply, "tree") == tree && !get_string(reply, "leader"));
	json_decref(reply);
}

/* Submits one task with a short timeout. */
static int
submit_briefly(struct zkq *through, const struct zkq_task *task, char *id)
{
	through->timeout_ms = 300;
	const int error = zkq_submit(through, task, id);
	through->timeout_ms = 60000;
	return error;
}

int
main(void)
{
	char id[ZKQ_ID_SIZE];
	const struct zkq_task one = { .argv = (const char *[]){ "true", NULL } };
	struct zkq_info *info;

	server = server_start(TICK_MS);
	handle = open_handle(NULL);
	story = "no tree";
	CHECK(zkq_submit(handle, &one, id) == ZKQ_ENOTREE);
	check_ping(false);
	story = "one task";
	make_tree();
	CHECK(zkq_submit(handle, &one, id) == ZKQ_OK);
	CHECK(zkq_submit(handle, &(struct zkq_task){ .argv = one.argv, .queue = "nosuch" }, id) == ZKQ_ENOQUEUE);
	read_live();
	CHECK(live_count == 1);
	story = "a batch";
	int64_t begun = link_now_ms();
	submit_many(true, NULL, NULL);
	printf("%d tasks as a batch: %lld ms\n", MANY, (long long)(link_now_ms() - begun));
	check_live(1);
	finish_all();
	story = "one by one";
	begun = link_now_ms();
	submit_many(false, NULL, NULL);
	printf("%d tasks one by one: %lld ms\n", MANY, (long long)(link_now_ms() - begun));
	check_live(0);
	story = "cancel without a dispatcher";
	CHECK(zkq_cancel(handle, ids[0], "no more") == ZKQ_ETIMEOUT);
	story = "wait for all";
	begun = link_now_ms();
	wait_for_all();
	printf("%d results: %lld ms\n", MANY, (long long)(link_now_ms() - begun));
	CHECK(zkq_cancel(handle, ids[0], NULL) == ZKQ_EENDED);
	CHECK(zkq_get(handle, ids[0], &info) == ZKQ_OK && info->ended && strcmp(info->state, "failed") == 0);
	zkq_free(info);
	story = "ping";
	check_ping(true);
	story = "the server is killed and comes back";
	submit_many(false, server_kill, server_restart);
	CHECK(accepted == MANY);
	check_live(0);
	read_live();
	finish_all();
	submit_many(true, server_kill, server_restart);
	CHECK(accepted == MANY);
	check_live(0);
	read_live();
	finish_all();
	story = "the server hangs";
	server_pause(server);
	CHECK(submit_briefly(handle, &one, id) == ZKQ_EUNKNOWN);
	CHECK(!strncmp(id, "default.", 8));
	struct zkq *late = open_handle(NULL);
	CHECK(submit_briefly(late, &one, id) == ZKQ_EUNREACHABLE);
	server_resume(server);
	zkq_close(late);
	story = "afterwards";
	CHECK(zkq_submit(handle, &one, id) == ZKQ_OK);
	zkq_close(handle);
	server_free(server);
	free(live);
	plan_free(&plan);
	return 0;
}
