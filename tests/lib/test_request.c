/* SPDX-License-Identifier: Apache-2.0 */
/* The methods that change tasks. The test plays the leader in the function "world". */
#include "config.h"

#include "tests/lib/fixture.h"

#define NO_TASK "default.0.zzzzzzzzzzzz"
#define CANDIDATE "/zkq/candidates/0123456789abcdef0123456789abcdef-n_0000000003"

/* Runs task.METHOD for one task, with further members of the request. Returns "requested:applied:error code". */
static const char *
change(const char *method, const char *member, const char *task, const char *more)
{
	char name[32], paths[64];

	snprintf(name, sizeof name, "task.%s", method);
	ck_assert_int_eq(invoke(name, "{'ids':['%s']%s%s}", task, *more ? "," : "", more), ZKQ_OK);
	ck_assert_uint_eq(item_count(), 1);
	ck_assert(has_string(item_at(0), "id", task));
	snprintf(paths, sizeof paths, "requested %s error.code", member);
	return items_as(paths);
}

static void
make_dispatcher(void)
{
	make(CANDIDATE, "{\"v\":1,\"name\":\"d1\",\"host\":\"h\",\"pid\":1,\"ready\":true}");
}

static const char *
condition_path(const char *condition)
{
	static char path[PATH_BUFFER];

	snprintf(path, sizeof path, "/zkq/queues/default/tasks/0/c.%s.%s", strrchr(id, '.') + 1, condition);
	return path;
}

/* ---- all methods ---- */

START_TEST(invalid_requests)
{
	static const char *const methods[] = { "task.cancel", "task.dismiss", "task.hold", "task.release",
		"task.retry" };

	submit_one();
	for (size_t i = 0; i < sizeof methods / sizeof *methods; i++) {
		ck_assert_int_eq(invoke(methods[i], "{}"), ZKQ_EREQUEST);
		ck_assert_int_eq(invoke(methods[i], "{'literal_ids':true}"), ZKQ_EREQUEST);
		ck_assert_int_eq(invoke(methods[i], "{'ids':['%s'],'reason':'%0257d'}", id, 0), ZKQ_EREQUEST);
		ck_assert_int_eq(invoke(methods[i], "{'ids':[]}"), ZKQ_OK);
		ck_assert_uint_eq(item_count(), 0);
	}
	ck_assert_int_eq(invoke("task.signal", "{'ids':['%s'],'signal':'USR3'}", id), ZKQ_EREQUEST);
	ck_assert_int_eq(invoke("task.update", "{'ids':['%s']}", id), ZKQ_EREQUEST);
	ck_assert_int_eq(invoke("task.update", "{'ids':['%s'],'priority':10}", id), ZKQ_EREQUEST);
	ck_assert_int_eq(invoke("task.update", "{'ids':['%s'],'start_at':'soon'}", id), ZKQ_EREQUEST);
	ck_assert_int_eq(invoke("task.migrate", "{'ids':['%s']}", id), ZKQ_EREQUEST);
	ck_assert_int_eq(invoke("task.migrate", "{'ids':['%s'],'to':'w1','anywhere':true}", id), ZKQ_EREQUEST);
	ck_assert_ptr_null(request_about(id));
}
END_TEST

/* A request that has not taken effect in time stays in the tree. The message depends on the dispatchers. */
START_TEST(pending_requests)
{
	static const struct {
		const char *method, *more, *no_dispatcher, *late;
	} rows[] = {
		{ "cancel", "", "takes effect when a dispatcher is back", "has not ended yet" },
		{ "hold", "", "held when a dispatcher is back", "not applied yet" },
		{ "release", "", "released when a dispatcher is back", "not applied yet" },
		{ "update", "'priority':9", "takes effect when a dispatcher is back", "not applied yet" },
		{ "migrate", "'to':'w1','wait':true,'timeout_seconds':10", "moves when a dispatcher is back",
		    "not had enough free capacity" },
		{ "migrate", "'anywhere':true", "may run anywhere when a dispatcher is back", "not applied yet" },
	};

	make_worker(NULL);
	submit_one();
	for (int dispatchers = 0; dispatchers < 2; dispatchers++) {
		for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
			const int64_t began_ms = link_now_ms();

			ck_assert_str_eq(change(rows[i].method, "pending", id, rows[i].more), "true:true:-");
			ck_assert_ptr_nonnull(strstr(items_as("message"),
			    dispatchers ? rows[i].late : rows[i].no_dispatcher));
			ck_assert_int_eq(link_now_ms() - began_ms >= 10000, dispatchers);
		}
		if (!dispatchers)
			make_dispatcher();
	}
}
END_TEST

static void
remove_dispatcher(void)
{
	if (!request_about(id))
		return;
	world = NULL;
	do_op(OP_DELETE, CANDIDATE, NULL, 0);
}

START_TEST(dispatcher_has_just_died)
{
	make_dispatcher();
	submit_one();
	world = remove_dispatcher;
	ck_assert_str_eq(change("cancel", "pending", id, ""), "true:true:-");
	ck_assert_str_eq(items_as("message"), "requested; takes effect when a dispatcher is back");
}
END_TEST

static int cut_at_writes, cut_at_reads;

static void
cut_at_count(void)
{
	if (writes_sent >= cut_at_writes && reads_sent >= cut_at_reads)
		cut_off();
}

START_TEST(connection_lost)
{
	submit_one();
	/* The listing of the dispatchers has been answered, and that of the segment is lost. */
	reads_sent = writes_sent = cut_at_writes = 0;
	cut_at_reads = 2;
	world = cut_at_count;
	ck_assert_str_eq(change("cancel", "pending", id, "'literal_ids':true"), "false:-:Unreachable");
	ck_assert_ptr_null(request_about(id));
	zkq_close(handle);
	handle = open_handle(NULL);
	cut_at_writes = 1;
	world = cut_at_count;
	ck_assert_str_eq(change("cancel", "pending", id, ""), "-:-:OutcomeUnknown");
}
END_TEST

static void
keep_reply(void *context, int error, json_t *value)
{
	*(int *)context = error;
	json_decref(reply);
	reply = json_incref(value);
}

START_TEST(cancelled_call)
{
	struct zkq_call *call;
	int error = ZKQ_OK;

	make_dispatcher();
	submit_one();
	zkq_call_json(handle, "task.hold", json_pack("{s[s]}", "ids", id), NULL, keep_reply, &error, &call);
	for (const int64_t until_ms = link_now_ms() + 100; link_now_ms() < until_ms;)
		zkq_dispatch(handle);
	zkq_call_cancel(call);
	while (error == ZKQ_OK)
		zkq_dispatch(handle);
	ck_assert_int_eq(error, ZKQ_ECANCELLED);
	ck_assert_str_eq(items_as("requested pending"), "true:true");
}
END_TEST

/* Without states, each method selects only the tasks that it can change. */
START_TEST(default_states)
{
	char held[ZKQ_ID_SIZE], running[ZKQ_ID_SIZE];

	make_worker(NULL);
	submit_one();
	make("%s", "{\"v\":1}", condition_path("hold"));
	strcpy(held, id);
	submit_one();
	claim(1);
	strcpy(running, id);
	submit_one();
	ck_assert_int_eq(invoke("task.signal", "{'queue':'default','signal':'HUP','dry_run':true}"), ZKQ_OK);
	ck_assert_str_eq(items_as("id"), running);
	ck_assert_int_eq(invoke("task.cancel", "{'queue':'default','dry_run':true}"), ZKQ_OK);
	ck_assert_str_eq(items_as("requested cancelled"), "false:false false:false false:false");
	ck_assert(!request_about(held) && !request_about(running) && !request_about(id));
	ck_assert_int_eq(invoke("task.release", "{'queue':'default'}"), ZKQ_OK);
	ck_assert_str_eq(items_as("id"), held);
	ck_assert_int_eq(invoke("task.hold", "{'queue':'default'}"), ZKQ_OK);
	ck_assert_str_eq(items_as("id"), id);
	ck_assert_str_eq(change("signal", "signalled", id, "'signal':'HUP'"), "false:false:NotRunning");
}
END_TEST

/* ---- cancel ---- */

static enum task_state end_state;

static void
end_task(void)
{
	if (!request_about(id))
		return;
	world = NULL;
	finish(id, end_state, 0, "", 0);
	drop_requests();
}

START_TEST(cancel)
{
	submit_one();
	ck_assert_str_eq(change("cancel", "cancelled", id, "'reason':'not needed'"), "true:false:-");
	ck_assert_ptr_nonnull(strstr(asked_of(id), "\"end\":\"cancelled\""));
	submit_one();
	end_state = STATE_CANCELLED;
	world = end_task;
	ck_assert_str_eq(change("cancel", "cancelled", id, ""), "true:true:-");
	ck_assert_str_eq(items_as("task.state message"), "cancelled:cancelled (was on w1)");
	ck_assert_str_eq(change("cancel", "cancelled", id, ""), "false:false:Ended");
	ck_assert_str_eq(change("cancel", "cancelled", NO_TASK, ""), "false:false:NotFound");
	submit_one();
	end_state = STATE_DONE;
	world = end_task;
	ck_assert_str_eq(change("cancel", "cancelled", id, ""), "true:false:Ended");
}
END_TEST

/* Waits until the client has read its request. */
static void
cancel_both(void)
{
	static int turns;

	if (!request_about(ids[0]) || ++turns % 50)
		return;
	world = NULL;
	finish(ids[0], STATE_CANCELLED, 0, "", 0);
	finish(ids[1], STATE_CANCELLED, 0, "", 0);
	drop_requests();
}

START_TEST(brief_cancel_reads_no_results)
{
	for (int brief = 0; brief < 2; brief++) {
		submit_many(2);
		world = cancel_both;
		ck_assert_int_eq(invoke("task.cancel", "{'ids':['%s','%s'],'brief':%s}", ids[0], ids[1],
				     brief ? "true" : "false"),
		    ZKQ_OK);
		ck_assert_str_eq(items_as("cancelled task.state task.exit"),
		    brief ? "true:cancelled:- true:cancelled:-" : "true:cancelled:0 true:cancelled:0");
	}
}
END_TEST

/* ---- update ---- */

static void
drop_when_asked(void)
{
	if (request_about(id))
		drop_requests();
}

static void
raise_priority(void)
{
	char from[PATH_BUFFER], to[PATH_BUFFER];

	if (!request_about(id))
		return;
	world = NULL;
	struct node task = find_task(id);
	path_write("/zkq", &task, false, from, sizeof from);
	task.task.priority = 8;
	path_write("/zkq", &task, false, to, sizeof to);
	make("%s", tree_find(ensemble_tree(ensemble), from)->blob->data, to);
	ck_assert_int_eq(do_op(OP_DELETE, from, NULL, 0), RC_OK);
	drop_requests();
}

START_TEST(update)
{
	submit_one();
	ck_assert_str_eq(change("update", "changed", id, "'priority':8"), "true:false:-");
	ck_assert_ptr_nonnull(strstr(asked_of(id), "\"priority\":8"));
	ck_assert_ptr_null(strstr(asked_of(id), "time_limit"));
	/* The next change is a request of its own. */
	change("update", "changed", id, "'priority':8,'time_limit':90");
	ck_assert_ptr_nonnull(strstr(asked_of(id), "\"time_limit\":90"));
	world = drop_when_asked;
	ck_assert_str_eq(change("update", "changed", id, "'priority':8,'time_limit':'1m30s'"), "true:false:NotWaiting");
	world = raise_priority;
	ck_assert_str_eq(change("update", "changed", id, "'priority':8"), "true:true:-");
	ck_assert_str_eq(change("update", "changed", NO_TASK, "'priority':8"), "false:false:NotFound");
}
END_TEST

START_TEST(update_that_leaves_the_task_blocked)
{
	char path[PATH_BUFFER];

	submit_json("'after_any':['" NO_TASK "']");
	world = drop_when_asked;
	ck_assert_str_eq(change("update", "changed", id, "'start_at':'now'"), "true:true:Blocked");
	const struct node task = find_task(id);
	path_write("/zkq", &task, false, path, sizeof path);
	ck_assert_int_eq(do_op(OP_SET, path, "no task", 0), RC_OK);
	ck_assert_str_eq(change("update", "changed", id, "'time_limit':1"), "true:false:Invalid");
	ck_assert_ptr_nonnull(strstr(items_as("error.message"), "not changed: the task's data is invalid; "));
}
END_TEST

/* ---- hold and release ---- */

static bool
is_held(void)
{
	return tree_find(ensemble_tree(ensemble), condition_path("hold")) != NULL;
}

static void
apply_holds(void)
{
	const bool release = strstr(asked_of(id), "\"hold\":false") != NULL;

	if (!request_about(id))
		return;
	if (is_held() == release)
		do_op(release ? OP_DELETE : OP_CREATE, condition_path("hold"), "{\"v\":1}", 0);
	if (is_held() != release)
		drop_requests();
}

START_TEST(hold_and_release)
{
	submit_one();
	ck_assert_str_eq(change("hold", "held", id, "'reason':'budget'"), "true:false:-");
	ck_assert_ptr_nonnull(strstr(asked_of(id), "\"by\":\"anna@desk\""));
	ck_assert_ptr_nonnull(strstr(asked_of(id), "\"reason\":\"budget\""));
	world = apply_holds;
	ck_assert_str_eq(change("hold", "held", id, ""), "true:true:-");
	ck_assert(is_held());
	ck_assert_str_eq(change("release", "released", id, ""), "true:true:-");
	ck_assert(!is_held());
	ck_assert_str_eq(change("release", "released", id, ""), "false:false:-");
	ck_assert_str_eq(items_as("message"), "was not held");
	ck_assert_str_eq(change("hold", "held", NO_TASK, ""), "false:false:NotFound");
	world = drop_when_asked;
	ck_assert_str_eq(change("hold", "held", id, ""), "true:false:Superseded");
	/* A task runs if the same attempt is seen twice. */
	world = NULL;
	make_dispatcher();
	make_worker(NULL);
	claim(1);
	ck_assert_str_eq(change("hold", "held", id, ""), "true:false:NotWaiting");
	ck_assert_ptr_nonnull(strstr(asked_of(id), "\"hold\":true"));
	finish(id, STATE_DONE, 0, "", 1);
	ck_assert_str_eq(change("hold", "held", id, ""), "false:false:Ended");
	ck_assert_str_eq(change("release", "released", id, ""), "false:false:Ended");
}
END_TEST

START_TEST(release_with_lost_replies)
{
	submit_one();
	world = apply_holds;
	change("hold", "held", id, "");
	ck_assert(is_held());
	ensemble_conf(ensemble)->lose_reply_ppm = 300000;
	ck_assert_str_eq(change("release", "released", id, "'timeout_seconds':-1"), "true:true:-");
	ensemble_conf(ensemble)->lose_reply_ppm = 0;
	ck_assert(!is_held());
}
END_TEST

/* ---- migrate ---- */

/* The leader could only drop such a request, which would look like a move that was made. */
START_TEST(impossible_move)
{
	char greedy[ZKQ_ID_SIZE];

	make_worker(NULL);
	submit_json("'resources':{'gpu':1}");
	strcpy(greedy, id);
	submit_one();
	ck_assert_str_eq(change("migrate", "moved", greedy, "'to':'w1','wait':true"), "false:false:NoMatch");
	ck_assert_str_eq(items_as("error.message"), "worker w1 can never run this task: gpu: has 0, needs 1");
	ck_assert_str_eq(change("migrate", "moved", greedy, "'to':'w2','wait':true"), "false:false:NoMatch");
	ck_assert_str_eq(items_as("error.message"), "worker w2 is not registered; see 'zkq worker list'");
	/* The other tasks of the call are requested. */
	ck_assert_int_eq(invoke("task.migrate", "{'ids':['malformed','%s','%s'],'to':'w1'}", greedy, id), ZKQ_OK);
	ck_assert_str_eq(items_as("requested pending error.code"), "false:-:NotFound false:-:NoMatch true:-:-");
	ck_assert_ptr_nonnull(strstr(asked_of(id), "\"worker\":\"w1\""));
	ck_assert_ptr_null(request_about(greedy));
	submit_json("'on':'w1'");
	ck_assert_str_eq(change("migrate", "released", id, "'anywhere':true"), "false:false:NoMatch");
}
END_TEST

/* The later of two moves counts, unless its worker can never take the task. */
START_TEST(second_move)
{
	make_worker(NULL);
	submit_one();
	ck_assert_str_eq(change("migrate", "released", id, "'anywhere':true"), "false:false:-");
	for (int greedy = 0; greedy < 2; greedy++) {
		submit_json(greedy ? "'resources':{'gpu':1}" : "");
		make("%s", "{\"v\":1}", condition_path("to.w2"));
		ck_assert_str_eq(change("migrate", "moved", id, "'to':'w1'"),
		    greedy ? "false:false:NoMatch" : "true:false:-");
	}
}
END_TEST

static void
claim_task(void)
{
	if (!request_about(id))
		return;
	world = NULL;
	claim(1);
	drop_requests();
}

START_TEST(superseded_move)
{
	make_worker(NULL);
	submit_one();
	world = drop_when_asked;
	ck_assert_str_eq(change("migrate", "moved", id, "'to':'w1','wait':true"), "true:false:Superseded");
	world = claim_task;
	ck_assert_str_eq(change("migrate", "moved", id, "'to':'w1','wait':true"), "true:true:-");
	ck_assert_str_eq(items_as("message"), "is on w1");
	submit_one();
	end_state = STATE_DONE;
	world = end_task;
	ck_assert_str_eq(change("migrate", "moved", id, "'to':'w1','wait':true"), "true:true:-");
	ck_assert_str_eq(items_as("task.state message"), "done:has ended on w1");
}
END_TEST

START_TEST(close_during_the_check_of_a_move)
{
	struct zkq *other = open_handle(NULL);
	int error = ZKQ_OK;

	make_worker(NULL);
	submit_one();
	zkq_call_json(other, "task.migrate", json_pack("{s[s]ss}", "ids", id, "to", "w1"), NULL, keep_reply, &error,
	    NULL);
	for (reads_sent = 0; !reads_sent;)
		zkq_dispatch(other);
	zkq_close(other);
	ck_assert_int_eq(error, ZKQ_ECANCELLED);
	ck_assert_ptr_null(request_about(id));
}
END_TEST

/* ---- dismiss ---- */

START_TEST(dismiss)
{
	kept_task = "{\"v\":1,\"argv\":[\"x\"]}";
	for (int round = 0; round < 20; round++) {
		submit_one();
		ck_assert_str_eq(change("dismiss", "dismissed", id, ""), "false:false:NotEnded");
		finish(id, STATE_FAILED, 3, "the end", 4);
		ensemble_conf(ensemble)->lose_reply_ppm = round ? 300000 : 0;
		ck_assert_str_eq(change("dismiss", "dismissed", id, "'timeout_seconds':600"), "true:true:-");
		ensemble_conf(ensemble)->lose_reply_ppm = 0;
	}
	ck_assert_str_eq(change("dismiss", "dismissed", NO_TASK, ""), "false:false:NotFound");
	ck_assert_int_eq(invoke("task.retry", "{'queue':'default'}"), ZKQ_OK);
	ck_assert_uint_eq(item_count(), 0);
}
END_TEST

/* ---- the protocol ---- */

#define QUEUE "/zkq/queues/default"

static char trace[4096];  /* a letter for each request of the library */
static int fault_at = -1; /* the position in trace of the request that fault hits */
static struct mishap fault;
static void (*leader)(void); /* acts when a request has been watched for a while */
static int64_t leader_due_ms;

/* S is a sync, and W a write. The other letters are reads of these kinds of znodes. */
static char
letter_of(const struct zk_request *request)
{
	static const enum node_kind kinds[] = { NODE_SEGMENT, NODE_REQUESTS, NODE_RETRY_SEG, NODE_DONE_SEG,
		NODE_REQUEST, NODE_RESULT, NODE_TASK };

	if (request->kind == REQ_SYNC || request->kind == REQ_MULTI)
		return request->kind == REQ_SYNC ? 'S' : 'W';
	for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++)
		if (request->node.kind == kinds[i])
			return "TOYEQRA"[i];
	return '.';
}

static bool tracing;

/* The trace begins after the count of the dispatchers, which precedes the first request. */
static void
trace_request(const struct zk_request *request)
{
	const size_t len = strlen(trace);

	if (!tracing) {
		tracing = request->kind == REQ_LIST && request->node.kind == NODE_CANDIDATES;
		return;
	}
	ck_assert_uint_lt(len + 1, sizeof trace);
	trace[len] = letter_of(request);
	if (trace[len] == 'Q')
		leader_due_ms = link_now_ms() + 50;
	if ((int)len == fault_at)
		client_mishap(library_client(), &fault);
}

static void
run_leader(void)
{
	if (!leader || !leader_due_ms || link_now_ms() < leader_due_ms)
		return;
	leader_due_ms = 0;
	leader();
}

static void
start_trace(void (*acts)(void))
{
	memset(trace, 0, sizeof trace);
	tracing = false;
	leader = acts;
	leader_due_ms = 0;
	on_send = trace_request;
	world = run_leader;
}

/* Starts again with a dispatcher and count tasks, of which id is the first. */
static void
set_up_tasks(int count)
{
	on_send = NULL;
	world = NULL;
	fault_at = -1;
	reset_fixture();
	make_dispatcher();
	submit_many(count);
	strcpy(id, ids[0]);
}

static void
inject(int at, enum mishap_kind kind, enum rc rc)
{
	fault_at = at;
	fault = (struct mishap){ kind, rc, -1 };
}

static void
change_two(const char *method, const char *more)
{
	ck_assert_int_eq(invoke(method, "{'ids':['%s','%s'],'literal_ids':true%s}", ids[0], ids[1], more), ZKQ_OK);
}

static int
count_requests(void)
{
	int count = 0;

	for (const struct znode *at = tree_find(ensemble_tree(ensemble), QUEUE "/requests")->children; at;
	     at = at->next)
		count++;
	return count;
}

START_TEST(tasks_of_a_segment_share_a_request)
{
	set_up_tasks(3);
	finish(ids[2], STATE_DONE, 0, "", 1);
	start_trace(NULL);
	invoke("task.cancel", "{'ids':['%s','%s','" NO_TASK "','%s'],'no_wait':true}", ids[1], ids[2], ids[0]);
	ck_assert_str_eq(items_as("requested error.code"), "true:- true:- false:Ended false:NotFound");
	ck_assert(has_string(item_at(0), "id", ids[1]));
	ck_assert_str_eq(trace, "TWRRSTR.."); /* the last reads show whether the store may have a record */
	ck_assert(count_requests() == 1 && request_about(ids[0]) && request_about(ids[1]) && !request_about(ids[2]));
	/* A request for one task has its name, unless that is taken. */
	for (int taken = 0; taken < 2; taken++) {
		start_trace(NULL);
		invoke("task.cancel", "{'ids':['%s','%s'],'no_wait':true}", id, id);
		ck_assert_str_eq(items_as("requested"), "true true");
		ck_assert_str_eq(trace, taken ? "TWW" : "TW");
		ck_assert_int_eq(strstr(asked_of(id), "\"tasks\"") != NULL, taken);
	}
}
END_TEST

START_TEST(failures_while_writing)
{
	static const struct {
		int at;
		enum mishap_kind kind;
		enum rc rc;
		const char *trace, *items;
	} rows[] = {
		{ 0, MISHAP_REFUSED, RC_OTHER, "TTW", "true:- true:-" },
		{ 0, MISHAP_REFUSED, RC_NONODE, "TRRSTW", "true:- true:-" }, /* as from a server that lags */
		{ 0, MISHAP_REFUSED, RC_NOAUTH, "T", "false:NotAllowed false:NotAllowed" },
		{ 1, MISHAP_REFUSED, RC_OTHER, "TW", "false:Invalid false:Invalid" },
		{ 1, MISHAP_NOTSENT, RC_OK, "TWW", "true:- true:-" },
		{ 1, MISHAP_CUT_BEFORE, RC_OK, "TWW", "true:- true:-" },
		{ 1, MISHAP_CUT_AFTER, RC_OK, "TWW", "true:- true:-" },
		{ 1, MISHAP_EXPIRED_AFTER, RC_OK, "TWW", "true:- true:-" },
	};

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		set_up_tasks(2);
		start_trace(NULL);
		inject(rows[i].at, rows[i].kind, rows[i].rc);
		change_two("task.cancel", ",'no_wait':true");
		ck_assert_str_eq(items_as("requested error.code"), rows[i].items);
		ck_assert_str_eq(trace, rows[i].trace);
		ck_assert_int_eq(count_requests(), get_bool(item_at(0), "requested"));
	}
}
END_TEST

/* A task counts as missing only after a successful sync in the same session. */
START_TEST(missing_task_needs_a_sync)
{
	for (int expires = 0; expires < 2; expires++) {
		set_up_tasks(1);
		start_trace(NULL);
		inject(expires ? 4 : 2, expires ? MISHAP_EXPIRED_BEFORE : MISHAP_REFUSED, RC_OTHER);
		ck_assert_str_eq(change("cancel", "cancelled", NO_TASK, ""), "false:false:NotFound");
		ck_assert_str_eq(trace, expires ? "TRSTRRSTR.." : "TRSTSTR..");
	}
}
END_TEST

START_TEST(release_writes_only_if_a_hold_is_possible)
{
	static const struct {
		const char *before, *after; /* a znode's path around the token */
		bool releases, unbinds;
	} rows[] = {
		{ "tasks/0/c.", ".hold", true, false }, { "tasks/0/c.", ".to.w9", false, true },
		{ "requests/0.", "", true, true }, { "requests/5.", "", false, false }, { "retry/0/", "", true, false },
		{ NULL, NULL, true, true }, /* the requests cannot be listed */
	};

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
		for (int anywhere = 0; anywhere < 2; anywhere++) {
			set_up_tasks(1);
			if (rows[i].before)
				make(QUEUE "/%s%s%s", "{\"v\":1}", rows[i].before, strrchr(id, '.') + 1, rows[i].after);
			else
				inject(1, MISHAP_REFUSED, RC_OTHER);
			start_trace(drop_requests);
			ck_assert_str_eq(change(anywhere ? "migrate" : "release", "released", id,
					     anywhere ? "'anywhere':true" : ""),
			    (anywhere ? rows[i].unbinds : rows[i].releases) ? "true:true:-" : "false:false:-");
			ck_assert_mem_eq(trace, "SOYT", 4);
		}
}
END_TEST

static void
rewrite_request(void)
{
	do_op(OP_SET, request_about(id)->path, asked_of(id), 0);
}

/* Holds the first task, and later drops the request for the second one. */
static void
hold_in_two_steps(void)
{
	if (is_held()) {
		drop_requests();
		return;
	}
	make("%s", "{\"v\":1}", condition_path("hold"));
	rewrite_request();
}

START_TEST(hold_survives_any_fault)
{
	for (enum mishap_kind kind = MISHAP_NONE; kind <= MISHAP_EXPIRED_AFTER; kind++)
		for (int at = 2; at < 7; at++) {
			set_up_tasks(2);
			start_trace(hold_in_two_steps);
			inject(at, kind, RC_OTHER);
			change_two("task.hold", "");
			ck_assert_str_eq(items_as("held error.code"), "true:- false:Superseded");
			if (kind == MISHAP_NONE)
				ck_assert_str_eq(trace, "TWQQTQT");
		}
}
END_TEST

static enum {
	DELETED_UNCHANGED,
	REWRITTEN,
	DELETED_UNHEARD,
	CANCEL_CASES
} cancel_case;

static void
end_both(void)
{
	leader = NULL;
	finish(ids[0], STATE_CANCELLED, 0, "", 0);
	finish(ids[1], cancel_case == DELETED_UNCHANGED ? STATE_CANCELLED : STATE_DONE, 0, "", 0);
	if (cancel_case == DELETED_UNHEARD)
		client_cut(library_client());
	if (cancel_case != DELETED_UNCHANGED)
		rewrite_request();
	drop_requests();
}

START_TEST(only_an_unchanged_request_proves_a_cancellation)
{
	for (cancel_case = 0; cancel_case < CANCEL_CASES; cancel_case++) {
		set_up_tasks(2);
		start_trace(end_both);
		change_two("task.cancel", ",'brief':true");
		ck_assert_int_eq(strstr(items_as("error.code"), "Ended") == NULL, cancel_case == DELETED_UNCHANGED);
		ck_assert_int_eq(strcmp(trace, "TWQE") == 0, cancel_case == DELETED_UNCHANGED);
	}
	/* Tasks without a result do not count, as after a forced deletion of the queue. */
	set_up_tasks(2);
	start_trace(drop_requests);
	change_two("task.cancel", ",'brief':true");
	ck_assert_str_eq(items_as("cancelled pending"), "false:true false:true");
}
END_TEST

static void
move_after_a_while(void)
{
	if (request_about(id)) {
		make("%s", "{\"v\":1}", condition_path("to.w1"));
		drop_requests();
		leader_due_ms = link_now_ms() + 5000;
		return;
	}
	ck_assert_str_eq(trace, "TWQQT");
	claim(1);
	do_op(OP_DELETE, condition_path("to.w1"), NULL, 0);
}

static void
trace_from_the_first_write(const struct zk_request *request)
{
	if (request->kind != REQ_MULTI)
		return;
	strcpy(trace, "TW");
	tracing = true;
	on_send = trace_request;
}

START_TEST(move_watches_the_segment)
{
	set_up_tasks(1);
	make_worker(NULL);
	start_trace(move_after_a_while);
	on_send = trace_from_the_first_write;
	ck_assert_str_eq(change("migrate", "moved", id, "'to':'w1','wait':true,'timeout_seconds':20"), "true:true:-");
}
END_TEST

START_TEST(task_data_shows_the_time_limit)
{
	static const struct {
		const char *data, *wanted, *item;
	} rows[] = {
		{ "{\"noop\":true,\"time_limit\":5}", "'time_limit':5", "true:true:-" },
		{ "{\"noop\":true}", "'time_limit':5", "true:false:NotWaiting" },
		{ "{\"noop\":true}", "'time_limit':0", "true:true:-" },
		{ "", "'time_limit':0", "true:false:NotWaiting" }, /* the data is still in the batch */
	};
	char path[PATH_BUFFER];

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		set_up_tasks(2);
		const struct node task = find_task(id);

		path_write("/zkq", &task, false, path, sizeof path);
		do_op(OP_SET, path, rows[i].data, 0);
		start_trace(drop_requests);
		ck_assert_str_eq(change("update", "changed", id, rows[i].wanted), rows[i].item);
		ck_assert_str_eq(trace, "TWQQTA");
	}
}
END_TEST

START_TEST(writes_and_watches_are_bounded)
{
	json_auto_t *list = json_array();
	char path[PATH_BUFFER];

	set_up_tasks(1);
	for (struct node task = find_task(id); ++task.seg <= 1100;) {
		make(QUEUE "/tasks/%u", "", task.seg);
		path_write("/zkq", &task, false, path, sizeof path);
		make("%s", "{\"noop\":true}", path);
		add_value(list, json_sprintf("default.%u.%s", task.seg, task.task.token));
	}
	char *text = json_dumps(list, 0);

	start_trace(NULL);
	ck_assert_int_eq(invoke("task.update", "{'ids':%s,'start_at':'now','literal_ids':true}", text), ZKQ_OK);
	free(text);
	ck_assert_int_eq(count_requests(), 1100);
	ck_assert_uint_eq(strspn(strchr(trace, 'W'), "W"), 250);
	ck_assert_int_eq(strrchr(trace, 'Q') + 1 - strchr(trace, 'Q'), 1000);
}
END_TEST

int
main(void)
{
	return RUN_TESTS("request", invalid_requests, pending_requests, dispatcher_has_just_died, connection_lost,
	    cancelled_call, default_states, cancel, brief_cancel_reads_no_results, update,
	    update_that_leaves_the_task_blocked, hold_and_release, release_with_lost_replies, impossible_move,
	    second_move, superseded_move, close_during_the_check_of_a_move, dismiss, tasks_of_a_segment_share_a_request,
	    failures_while_writing, missing_task_needs_a_sync, release_writes_only_if_a_hold_is_possible,
	    hold_survives_any_fault, only_an_unchanged_request_proves_a_cancellation, move_watches_the_segment,
	    task_data_shows_the_time_limit, writes_and_watches_are_bounded);
}
