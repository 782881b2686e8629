/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the methods for workers, dispatchers and queues, and cluster.ping. */
#include "config.h"

#include "tests/lib/fixture.h"

#define OK(...) ck_assert_int_eq(invoke(__VA_ARGS__), ZKQ_OK)
#define WORKER_DIR "/zkq/assign/w1.abcdefgh"

static const char *
list(const char *method, const char *paths)
{
	OK(method, "{}");
	return items_as(paths);
}

static const char *
error_member(const char *key)
{
	return get_string(json_object_get(reply, "error"), key);
}

/* more holds further members of the record, each with a leading comma. */
static void
make_dispatcher(const char *name, int sequence, const char *more)
{
	char record[512];

	snprintf(record, sizeof record, "{\"v\":1,\"name\":\"%s\",\"host\":\"h\",\"pid\":1,\"ready\":true%s}", name,
	    more);
	/* The names sort in the opposite order of the sequence numbers. */
	make("/zkq/candidates/%x123456789abcdef0123456789abcdef-n_%010d", record, 15 - sequence, sequence);
}

static const char *
data_of(const char *path)
{
	const struct znode *znode = tree_find(ensemble_tree(ensemble), path);

	return znode ? znode->blob->data : NULL;
}

/* ---- workers and dispatchers ---- */

START_TEST(worker_members)
{
	worker_has.labels = (struct labels){ .count = 2, .list = { { "ssd", "" }, { "zone", "eu" } } };
	worker_renders = true;
	make_worker("127.0.0.1:1");
	ck_assert_str_eq(list("worker.list", "running"), "0"); /* although its last report has one task */
	submit_one();
	claim(1);
	ck_assert_str_eq(list("worker.list", "name state host version slots running claims load1 queues labels"),
	    "w1:up:host1:0.9.0:4:1:1:0.5:[\"default\",\"render\"]:{\"ssd\":\"\",\"zone\":\"eu\"}");
	ck_assert_int_lt(get_ms(item_at(0), "reported_seconds", NEVER), 30000);
	/* An idle worker does not report, so its last report ages. */
	agenda_run(&agenda, agenda.now_us + 60 * SECOND_US);
	OK("worker.list", "{'worker':'w1'}");
	ck_assert_int_ge(get_ms(item_at(0), "reported_seconds", 0), 60000);
	ck_assert_int_lt(get_ms(item_at(0), "reported_seconds", 0), 90000);
	ck_assert_int_eq(invoke("worker.list", "{'worker':'w12'}"), ZKQ_ENOENT);
	ck_assert_str_eq(error_member("hint"), "did you mean 'w1'?");
	ck_assert_int_eq(do_op(OP_DELETE, WORKER_DIR "/live-1", NULL, 0), RC_OK);
	ck_assert_str_eq(list("worker.list", "state claims"), "lost:1");
}
END_TEST

START_TEST(implausible_reports)
{
	static const char *const rows[][2] = {
		{ "{\"v\":1,\"r\":1,\"lost_after\":30,\"slots\":4}", "up:-" },
		{ "{\"v\":1,\"r\":1,\"lost_after\":30,\"slots\":4,\"at\":\"2001-01-01T00:00:00.000Z\"}", "up:-" },
		{ "{\"v\":1,\"r\":1,\"lost_after\":30,\"slots\":4,\"at\":\"2099-01-01T00:00:00.000Z\"}",
		    "unhealthy:its report has a future timestamp: its clock is ahead of ZooKeeper's" },
		{ "{\"v\":1,\"r\":1,", "unhealthy:its report cannot be read" },
		{ "{\"v\":1,\"r\":1,\"lost_after\":30,\"slots\":4,\"load\":{\"load1\":NaN}}",
		    "unhealthy:its report cannot be read" },
		{ "{\"v\":1,\"r\":1,\"lost_after\":30,\"slots\":-4}", "unhealthy:its report cannot be read" },
		{ "{\"v\":1,\"lost_after\":30,\"slots\":4}", "unhealthy:its report cannot be read" },
	};

	make_dispatcher("d1", 3, "");
	make_worker(NULL);
	submit_one();
	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		ck_assert_int_eq(do_op(OP_SET, WORKER_DIR, rows[i][0], 0), RC_OK);
		ck_assert_str_eq(list("worker.list", "state unhealthy_reason"), rows[i][1]);
		ck_assert_str_eq(list("queue.list", "reason"), strcmp(rows[i][1], "up:-") == 0 ? "-" : "Unhealthy");
	}
}
END_TEST

START_TEST(invalid_worker_record)
{
	make_worker(NULL);
	ck_assert_int_eq(do_op(OP_SET, "/zkq/workers/w1", "{\"v\":1,", 0), RC_OK);
	ck_assert_str_eq(list("worker.list", "state unhealthy_reason"), "unhealthy:its record cannot be read");
}
END_TEST

START_TEST(worker_marked_unhealthy_by_the_leader)
{
	make_dispatcher("d1", 3,
	    ",\"excluded\":{\"w0.abcdefgh\":\"?\"},\"distrusted\":{\"w1.abcdefgh\":\"its report lists claims that were "
	    "never assigned\"}");
	make_dispatcher("d2", 4, "");
	make_worker(NULL);
	ck_assert_str_eq(list("worker.list", "state unhealthy_reason"),
	    "unhealthy:its report lists claims that were never assigned");
}
END_TEST

START_TEST(drain_and_resume)
{
	make_worker(NULL);
	ck_assert_int_eq(invoke("worker.drain", "{'workers':['w1','w9']}"), ZKQ_ENOENT);
	ck_assert_ptr_null(data_of("/zkq/drain/w1"));
	ck_assert_int_eq(invoke("worker.drain", "{'workers':[]}"), ZKQ_EREQUEST);
	ck_assert_int_eq(invoke("worker.drain", "{'workers':['w1'],'reason':'%0257d'}", 0), ZKQ_EREQUEST);
	OK("worker.drain", "{'workers':['w1','w9'],'absent':true,'mode':'kill','then':'exit','reason':'fan'}");
	ck_assert_str_eq(items_as("name drained registered"), "w1:true:true w9:true:false");
	ck_assert_str_eq(list("worker.list", "name state drain.mode drain.then drain.reason"),
	    "w1:up:kill:exit:fan w9:absent:kill:exit:fan");
	OK("worker.drain", "{'workers':['w9'],'deadline_seconds':90}");
	OK("worker.resume", "{'workers':['w1','w2']}");
	ck_assert_str_eq(items_as("name drained error.code"), "w1:false:- w2:false:NotDrained");
	ck_assert_str_eq(list("worker.list", "name drain.mode drain.deadline_seconds"), "w1:-:- w9:finish:90");
}
END_TEST

static void
cut_after_write(void)
{
	if (writes_sent)
		cut_off();
}

START_TEST(drain_with_unknown_outcome)
{
	make_worker(NULL);
	world = cut_after_write;
	ck_assert_int_eq(invoke("worker.drain", "{'workers':['w1'],'timeout_seconds':30}"), ZKQ_EUNKNOWN);
	ck_assert_ptr_nonnull(strstr(error_member("message"), "w1: outcome unknown"));
}
END_TEST

START_TEST(drain_waits)
{
	worker_drains = true;
	make_worker(NULL);
	OK("worker.drain", "{'workers':['w1'],'wait':true}");
	/* With "exit", the worker must end, too. */
	ck_assert_int_eq(invoke("worker.drain", "{'workers':['w1'],'wait':true,'then':'exit','timeout_seconds':3}"),
	    ZKQ_ETIMEOUT);
	submit_one();
	claim(1);
	ck_assert_int_eq(invoke("worker.drain",
			     "{'workers':['w1','w9'],'absent':true,'wait':true,'timeout_seconds':3}"),
	    ZKQ_ETIMEOUT);
	ck_assert_str_eq(error_member("message"), "w1: has not finished in time; the drain continues");
	ck_assert_str_eq(items_as("name"), "w1 w9");
}
END_TEST

START_TEST(dispatchers_and_ping)
{
	ck_assert_str_eq(list("dispatcher.list", "name"), "");
	OK("cluster.ping", "{}");
	ck_assert(!get_bool(reply, "ready") && has_string(reply, "reason", "NoLeader") && get_bool(reply, "tree"));
	OK("cluster.ping", "{'wait_seconds':30}");
	ck_assert(!get_bool(reply, "ready") && has_string(reply, "reason", "NoLeader"));
	ck_assert_str_eq(items_as("reason"), "NoLeader");
	make_dispatcher("d2", 12, ",\"keys\":\"admin:a admin:b\"");
	make_dispatcher("d1", 3, "");
	ck_assert_str_eq(list("dispatcher.list", "name is_leader keys"),
	    "d1:true:[] d2:false:[\"admin:a\",\"admin:b\"]");
	OK("cluster.ping", "{'wait_seconds':30}");
	ck_assert(get_bool(reply, "ready") && has_string(reply, "leader", "d1") && !get_string(reply, "reason"));
	ck_assert_int_eq(get_int(reply, "candidates", 0), 2);
	cut_off();
	OK("cluster.ping", "{'wait_seconds':60}");
	ck_assert(!get_bool(reply, "ready") && has_string(reply, "reason", "Unreachable"));
}
END_TEST

/* ---- queues ---- */

/* A task counts once, however many conditions hold it. A move does not hold it. */
START_TEST(queue_counts_held_tasks)
{
	static const char *const conditions[][3] = { { "after.x", "hold" }, { "after.x", "to.w1", "with.y" },
		{ "to.w1" }, { "hold" } };

	for (int i = 0; i < 4; i++) {
		submit_one();
		for (int k = 0; k < 3 && conditions[i][k]; k++)
			make("/zkq/queues/default/tasks/0/c.%s.%s", "{\"v\":1}", strrchr(id, '.') + 1,
			    conditions[i][k]);
	}
	ck_assert_str_eq(list("queue.list", "held waiting"), "3:1");
}
END_TEST

START_TEST(queue_list_pause_and_create)
{
	static const char members[] = "name paused paused_reason waiting inbox";

	make_queue("render", "{\"v\":1,\"own\":[1]}");
	submit_one();
	make("/zkq/queues/render/inbox/t-0000000000", "{}");
	OK("queue.pause", "{'queue':'render','reason':'disk swap'}");
	ck_assert_str_eq(list("queue.list", members), "default:false:-:1:0 render:true:disk swap:0:1");
	OK("queue.resume", "{'queue':'render'}");
	OK("queue.list", "{'queue':'render'}");
	ck_assert_str_eq(items_as(members), "render:false:-:0:1");
	ck_assert_int_eq(invoke("queue.list", "{'queue':'new'}"), ZKQ_ENOQUEUE);
	ck_assert_int_eq(invoke("queue.pause", "{'queue':'new'}"), ZKQ_ENOQUEUE);
	ck_assert_int_eq(invoke("queue.pause", "{'queue':'render','reason':'%0257d'}", 0), ZKQ_EREQUEST);
	OK("queue.pause", "{'queue':'render','reason':'%0256d'}", 0);
	OK("queue.create", "{'queue':'new'}");
	ck_assert_int_eq(invoke("queue.create", "{'queue':'new'}"), ZKQ_EEXIST);
	ck_assert_int_eq(invoke("queue.create", "{'queue':'No such'}"), ZKQ_EREQUEST);
	ck_assert_str_eq(list("queue.list", "name"), "default new render");
}
END_TEST

/* The reason is that of the task that is first in line. */
START_TEST(queue_reason)
{
	ck_assert_str_eq(list("queue.list", "reason"), "-");
	submit_json("'cpus':3");
	ck_assert_str_eq(list("queue.list", "reason"), "NoLeader");
	make_dispatcher("d1", 3, "");
	ck_assert_str_eq(list("queue.list", "reason"), "NoWorker");
	make_worker(NULL);
	ck_assert_str_eq(list("queue.list", "reason"), "-");
	submit_json("'priority':9,'where':'gpu'");
	ck_assert_str_eq(list("queue.list", "reason"), "NoMatch");
}
END_TEST

START_TEST(queue_settings)
{
	static const char members[] = "weight max_running policy paused_reason";
	static const char *const invalid[] = { "'weight':1001", "'max_running':-1", "'policy':'best'",
		"'weight':null" };

	ck_assert_str_eq(list("queue.list", "weight max_running policy config"), "1:0:least-loaded:{\"v\":1}");
	OK("queue.pause", "{'queue':'default','reason':'disk swap'}");
	OK("queue.set", "{'queue':'default','weight':3,'max_running':50,'policy':'pack'}");
	OK("queue.set", "{'queue':'default','keep_seconds':600}");
	ck_assert_str_eq(list("queue.list", members), "3:50:pack:disk swap");
	OK("queue.set", "{'queue':'default','weight':1,'max_running':0,'policy':'hash'}");
	ck_assert_str_eq(list("queue.list", members), "1:0:hash:disk swap");
	for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++)
		ck_assert_int_eq(invoke("queue.set", "{'queue':'default',%s}", invalid[i]), ZKQ_EREQUEST);
	ck_assert_int_eq(invoke("queue.set", "{'queue':'nosuch','weight':1}"), ZKQ_ENOQUEUE);
}
END_TEST

START_TEST(queue_max_priority_setting)
{
	ck_assert_str_eq(list("queue.list", "max_priority"), "9");
	OK("queue.set", "{'queue':'default','max_priority':0}");
	OK("queue.set", "{'queue':'default','weight':2}");
	OK("queue.create", "{'queue':'limited','max_priority':4}");
	OK("queue.create", "{'queue':'plain'}");
	make("/zkq/queues/written", "{\"v\":1,\"weight\":3}");
	OK("queue.create", "{'queue':'written','max_priority':5}");
	ck_assert_str_eq(list("queue.list", "max_priority weight"), "0:2 4:1 9:1 5:3");
	ck_assert_ptr_null(strstr(data_of("/zkq/queues/plain"), "max_priority"));

	/* A task keeps the priority that it has requested. */
	submit_json("'priority':7");
	ck_assert_str_eq(list("task.list", "priority"), "7");

	OK("queue.set", "{'queue':'default','max_priority':9}");
	ck_assert_ptr_null(strstr(data_of("/zkq/queues/default"), "max_priority"));
	ck_assert_int_eq(invoke("queue.set", "{'queue':'default','max_priority':10}"), ZKQ_EREQUEST);
	ck_assert_int_eq(invoke("queue.set", "{'queue':'default','max_priority':-1}"), ZKQ_EREQUEST);
}
END_TEST

/* Each setting reaches the record of the queue, also if a user has begun that record by hand. */
START_TEST(queue_is_created_with_settings)
{
	static const struct {
		const char *request, *stored;
	} settings[] = {
		{ "'weight':3", "\"weight\":3" },
		{ "'max_running':50", "\"limit\":50" },
		{ "'policy':'pack'", "\"policy\":\"pack\"" },
		{ "'max_stored_bytes':2097152", "\"stored_max\":2097152" },
		{ "'keep_seconds':600", "\"retain_age\":600" },
		{ "'keep_seconds':600,'keep_history_seconds':700", "\"keep_history\":700" },
		{ "'on_fail':'a'", "\"on_fail\":\"a\"" },
		{ "'notify':['mailto:a@example.org']", "\"notify\":[\"mailto:a@example.org\"]" },
	};
	char path[64];

	for (size_t i = 0; i < sizeof settings / sizeof *settings; i++) {
		for (int by_hand = 0; by_hand <= 1; by_hand++) {
			snprintf(path, sizeof path, "/zkq/queues/q%zu-%d", i, by_hand);
			if (by_hand)
				make(path, "{\"v\":1}");
			OK("queue.create", "{'queue':'%s',%s}", strrchr(path, '/') + 1, settings[i].request);
			ck_assert_msg(strstr(data_of(path), settings[i].stored), "%s has %s", path, data_of(path));
		}
	}

	ck_assert_int_eq(invoke("queue.create", "{'queue':'a','replace':true}"), ZKQ_EREQUEST);
	ck_assert_int_eq(invoke("queue.create", "{'queue':'a','keep_seconds':2000000,'keep_history_seconds':1000000}"),
	    ZKQ_EREQUEST);
	ck_assert_int_eq(invoke("queue.list", "{'queue':'a'}"), ZKQ_ENOQUEUE);
	make("/zkq/queues/b", "{\"v\":1,\"keep_history\":1000000}");
	ck_assert_int_eq(invoke("queue.create", "{'queue':'b','keep_seconds':2000000}"), ZKQ_EREQUEST);
}
END_TEST

/* A queue that a user has begun by hand is completed, unless it may have had tasks. */
START_TEST(manually_created_queue_is_completed)
{
	make("/zkq/queues/bare", "");
	OK("queue.pause", "{'queue':'bare'}");
	OK("queue.create", "{'queue':'bare'}");
	ck_assert_str_eq(list("queue.list", "name paused"), "bare:true default:false");
	ck_assert_str_ne(data_of("/zkq/queues/bare"), "");
	ck_assert_ptr_nonnull(tree_find(ensemble_tree(ensemble), "/zkq/queues/bare/keys"));
	ck_assert_ptr_nonnull(tree_find(ensemble_tree(ensemble), "/zkq/queues/bare/tasks/0"));
	ck_assert_int_eq(invoke("queue.create", "{'queue':'bare'}"), ZKQ_EEXIST);
	make("/zkq/queues/half", "{\"v\":1,\"own\":[1]}");
	make("/zkq/queues/half/done", "");
	make("/zkq/queues/half/inbox", "");
	make("/zkq/queues/half/inbox/t-0000000000", "{}");
	OK("queue.create", "{'queue':'half'}");
	ck_assert_ptr_nonnull(strstr(data_of("/zkq/queues/half"), "\"own\""));
	ck_assert_ptr_nonnull(data_of("/zkq/queues/half/inbox/t-0000000000"));
	/* Its segments are lost, or its results have been removed. None of its ids may be used again. */
	make("/zkq/queues/had", "{}");
	make("/zkq/queues/had/done", "");
	make("/zkq/queues/had/done/0", "");
	ck_assert_int_eq(invoke("queue.create", "{'queue':'had'}"), ZKQ_EEXIST);
	ck_assert_int_eq(do_op(OP_DELETE, "/zkq/queues/had/done/0", NULL, 0), RC_OK);
	ck_assert_int_eq(invoke("queue.create", "{'queue':'had'}"), ZKQ_EEXIST);
	ck_assert_int_eq(do_op(OP_DELETE, "/zkq/queues/had/done", NULL, 0), RC_OK);
	OK("queue.create", "{'queue':'had'}");
	make("/zkq/queues/odd", "[");
	ck_assert_int_eq(invoke("queue.create", "{'queue':'odd'}"), ZKQ_EEXIST);
	make("/zkq/queues/going", "{\"v\":1,\"deleted\":true,\"next\":1}");
	ck_assert_int_eq(invoke("queue.create", "{'queue':'going'}"), ZKQ_EBUSY);
	ck_assert_str_eq(error_member("code"), "Deleting");
}
END_TEST

/* The remaining time counts from the server time of the record. After it, the pause is over. */
START_TEST(queue_pause_with_an_end)
{
	ck_assert_int_eq(invoke("queue.pause", "{'queue':'default','for_seconds':-1}"), ZKQ_EREQUEST);
	OK("queue.pause", "{'queue':'default','for_seconds':60}");
	OK("queue.list", "{}");
	const int64_t left_ms = get_ms(item_at(0), "paused_left_seconds", 0);
	ck_assert(left_ms > 59000 && left_ms <= 60000);
	agenda_run(&agenda, agenda.now_us + 61 * SECOND_US);
	ck_assert_str_eq(list("queue.list", "paused"), "false");
	OK("queue.pause", "{'queue':'default'}");
	ck_assert_str_eq(list("queue.list", "paused paused_left_seconds"), "true:-");
}
END_TEST

#define PAUSE_ZNODE "/zkq/queues/default/pause"

static void
resume_after_lost_reply(void)
{
	if (!writes_sent || client_connected(library_client()))
		return;
	world = NULL;
	ensemble_conf(ensemble)->lose_reply_ppm = 0;
	ck_assert_str_ne(data_of(PAUSE_ZNODE), "");
	ck_assert_int_eq(do_op(OP_SET, PAUSE_ZNODE, "", 0), RC_OK);
}

START_TEST(repeated_pause_does_not_undo_a_resume)
{
	OK("queue.list", "{}");
	writes_sent = 0;
	ensemble_conf(ensemble)->lose_reply_ppm = 1000000;
	world = resume_after_lost_reply;
	OK("queue.pause", "{'queue':'default','timeout_seconds':60}");
	ck_assert(!world);
	ck_assert_str_eq(list("queue.list", "paused"), "false");
}
END_TEST

START_TEST(queue_deletion)
{
	make_queue("render", "{\"v\":1}");
	make("/zkq/queues/render/schedules/nightly", "{}");
	ck_assert_int_eq(invoke("queue.remove", "{'queue':'nosuch'}"), ZKQ_ENOQUEUE);
	ck_assert_int_eq(invoke("queue.remove", "{'queue':'default'}"), ZKQ_EBUSY);
	ck_assert_int_eq(invoke("queue.remove", "{'queue':'render'}"), ZKQ_EBUSY);
	ck_assert_str_eq(error_member("code"), "InUse");
	OK("queue.remove", "{'queue':'render','force':true,'dry_run':true}");
	ck_assert(!get_bool(reply, "empty") && !get_bool(reply, "requested"));
	ck_assert_int_eq(get_int(json_object_get(reply, "contents"), "schedules", 0), 1);
	ck_assert_str_eq(list("queue.list", "deleting"), "- -");
	/* No dispatcher carries out the request. Repeating it without force does not weaken it. */
	OK("queue.remove", "{'queue':'render','force':true}");
	ck_assert(get_bool(reply, "requested") && !get_bool(reply, "removed"));
	OK("queue.remove", "{'queue':'render'}");
	ck_assert_str_eq(list("queue.list", "deleting config.delete_force"), "-:- true:true");
}
END_TEST

START_TEST(queue_with_records_is_not_empty)
{
	static const struct {
		const char *settings, *done, *store;
		const char *hint; /* a part of it; NULL = the queue can be removed */
	} cases[] = {
		{ "{\"v\":1,\"keep_history\":34560000}", "{\"v\":1}", "", "'zkq results -Q q " },
		{ "{\"v\":1,\"keep_history\":34560000}", "", "", NULL },
		{ "{\"v\":1,\"keep_history\":34560000}", "{\"v\":1,\"horizon_ms\":0}", "", NULL },
		{ "{\"v\":1}", "{\"v\":1}", "", NULL },
		{ "{\"v\":1}", "{\"v\":1,\"spilled_ms\":1}", "{\"spilled_at\":\"2026-03-01T00:00:00Z\"}", NULL },
		{ "{\"v\":1}", "{\"v\":1}", "{\"archived_at\":\"2026-03-01T00:00:00Z\"}", "'zkq queue set q " },
		{ "{\"v\":1,\"keep_history\":0}", "{\"v\":1}", "{\"archived_at\":\"2026-03-01T00:00:00Z\"}", NULL },
	};

	make_queue("q", "{\"v\":1}");
	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		ck_assert_int_eq(do_op(OP_SET, "/zkq/queues/q", cases[i].settings, 0), RC_OK);
		ck_assert_int_eq(do_op(OP_SET, "/zkq/queues/q/done", cases[i].done, 0), RC_OK);
		ck_assert_int_eq(do_op(OP_SET, "/zkq/queues/q/storekeys", cases[i].store, 0), RC_OK);
		ck_assert_int_eq(invoke("queue.remove", "{'queue':'q','dry_run':true}"),
		    cases[i].hint ? ZKQ_EBUSY : ZKQ_OK);
		ck_assert(!cases[i].hint || strstr(error_member("hint"), cases[i].hint));
	}
}
END_TEST

static void
cut_off_before_writing(void)
{
	if (reads_sent > 2)
		cut_off();
}

START_TEST(failed_deletion_is_not_reported_as_requested)
{
	reads_sent = 0;
	world = cut_off_before_writing;
	ck_assert_int_ne(invoke("queue.remove", "{'queue':'default','force':true,'timeout_seconds':1}"), ZKQ_OK);
}
END_TEST

int
main(void)
{
	return RUN_TESTS("cluster", worker_members, implausible_reports, invalid_worker_record,
	    worker_marked_unhealthy_by_the_leader, drain_and_resume, drain_with_unknown_outcome, drain_waits,
	    dispatchers_and_ping, queue_counts_held_tasks, queue_list_pause_and_create, queue_reason, queue_settings,
	    queue_max_priority_setting, queue_is_created_with_settings, manually_created_queue_is_completed,
	    queue_pause_with_an_end, repeated_pause_does_not_undo_a_resume, queue_deletion,
	    queue_with_records_is_not_empty, failed_deletion_is_not_reported_as_requested);
}
