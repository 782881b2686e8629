/* SPDX-License-Identifier: Apache-2.0 */
/* The methods task.get and task.explain. */
#include "config.h"

#include "tests/lib/fixture.h"

#define CANDIDATE "/zkq/candidates/0123456789abcdef0123456789abcdef-n_0000000003"
#define LEADING "{\"v\":1,\"name\":\"d1\",\"host\":\"h\",\"pid\":1,\"ready\":true}"
#define COUNT(array) (sizeof(array) / sizeof *(array))

static const char *
query(const char *method, const char *task, const char *paths)
{
	ck_assert_int_eq(invoke(method, "{'ids':['%s'],'literal_ids':true}", task), ZKQ_OK);
	ck_assert_uint_eq(item_count(), 1);
	return items_as(paths);
}

static const char *
get(const char *task, const char *paths)
{
	return query("task.get", task, paths);
}

static const char *
explain(const char *task, const char *paths)
{
	return query("task.explain", task, paths);
}

/* Summarizes an array of the last explanation. */
static const char *
explained(const char *key, const char *paths)
{
	return members_of(json_object_get(item_at(0), key), paths);
}

/* Checks that task.explain, task.get and task.list agree on the reason of a task. */
static void
check_reason(const char *task, const char *reason)
{
	char pair[128];

	ck_assert_int_eq(invoke("task.list", "{}"), ZKQ_OK);
	snprintf(pair, sizeof pair, "%s:%s", task, reason);
	ck_assert_msg(strstr(items_as("id reason"), pair), "%s is not in %s", pair, items_as("id reason"));
	ck_assert_str_eq(get(task, "reason"), reason);
	ck_assert_str_eq(explain(task, "reason_code"), reason);
}

#define check_contains(text, part) ck_assert_msg(strstr(text, part), "'%s' is not in '%s'", part, text)

static void
start_cluster(void)
{
	make(CANDIDATE, LEADING);
	make_worker(NULL);
}

static void
add_condition(const char *task, const char *condition, const char *data)
{
	make("/zkq/queues/default/tasks/0/c.%s.%s", data, strrchr(task, '.') + 1, condition);
}

static void
add_request(const char *task, const char *data)
{
	make("/zkq/queues/default/requests/0.%s", data, strrchr(task, '.') + 1);
}

static void
delete_node(struct node node)
{
	char path[PATH_BUFFER];

	path_write("/zkq", &node, false, path, sizeof path);
	ck_assert_int_eq(do_op(OP_DELETE, path, NULL, 0), RC_OK);
}

static void
submit_kept(const char *fields, char kept[ZKQ_ID_SIZE])
{
	submit_json(fields);
	memcpy(kept, id, ZKQ_ID_SIZE);
}

/* ---- task.get ---- */

START_TEST(task_lifecycle)
{
	submit_one();
	ck_assert_str_eq(get(id, "id"), id);
	ck_assert_str_eq(items_as("state reason priority name task.argv"), "waiting:NoLeader:5:true:[\"true\"]");
	make(CANDIDATE, LEADING);
	ck_assert_str_eq(get(id, "reason"), "NoWorker");
	make_worker(NULL);
	ck_assert_str_eq(get(id, "reason"), "Ready");
	/* Nothing shows why the leader does not assign it, so the reason stays. */
	agenda_run(&agenda, agenda.now_us + 60 * SECOND_US);
	ck_assert_str_eq(get(id, "reason"), "Ready");
	claim(2);
	ck_assert_str_eq(get(id, "state reason worker attempt fence"),
	    "running:-:w1:2:00000000000000070000000000000002");
	ck_assert_int_gt(get_time(item_at(0), "claimed"), 0);
	finish(id, STATE_FAILED, 3, "x", 2);
	ck_assert_str_eq(get(id, "state exit tail"), "failed:3:x");
}
END_TEST

START_TEST(unknown_tasks)
{
	submit_one();
	ck_assert_int_eq(invoke("task.get",
			     "{'ids':['default.0.zzzzzzzzzzzz','default.77.zzzzzzzzzzzz','%s','No id.']}", id),
	    ZKQ_OK);
	ck_assert_str_eq(items_as("state error.code"), "-:NotFound -:NotFound waiting:- -:NotFound");
	ck_assert_int_eq(invoke("task.get", "{}"), ZKQ_EREQUEST);
	zkq_close(handle);
	handle = open_handle("/elsewhere");
	ck_assert_int_eq(invoke("task.get", "{'ids':['%s'],'literal_ids':true}", id), ZKQ_ENOTREE);
}
END_TEST

START_TEST(removed_result_names_its_limit)
{
	ck_assert_int_eq(do_op(OP_SET, "/zkq/queues/default/done", "{\"removed\":[[7,9,\"memory\"],[2,4,\"count\"]]}",
			     0),
	    RC_OK);
	ck_assert_int_eq(invoke("task.get", "{'ids':['default.4.zzzzzzzzzzzz','default.5.zzzzzzzzzzzz']}"), ZKQ_OK);
	ck_assert_ptr_nonnull(strstr(get_string(json_object_get(item_at(0), "error"), "message"), "number of results"));
	ck_assert_ptr_null(strstr(get_string(json_object_get(item_at(1), "error"), "message"), "limit"));
	ck_assert_int_eq(invoke("task.files", "{'id':'default.7.zzzzzzzzzzzz'}"), ZKQ_ENOENT);
	ck_assert_ptr_nonnull(strstr(get_string(json_object_get(reply, "error"), "message"), "--tree-memory"));
}
END_TEST

START_TEST(unusual_records)
{
	make("/zkq/queues/default/done/0/aaaaaaaaaaaa", "{");
	ck_assert_str_eq(get("default.0.aaaaaaaaaaaa", "state reason_code"), "unknown:Unreadable");
	/* The program is "/bin/ls", and the argument is not UTF-8. */
	make("/zkq/queues/default/inbox/t-0000000000", "{\"argv_base64\":[\"L2Jpbi9scw==\",\"/w==\"]}");
	ck_assert_str_eq(get("t-0000000000", "name"), "ls");
}
END_TEST

START_TEST(complete_id_is_not_searched_for)
{
	submit_one();
	reads_sent = 0;
	ck_assert_int_eq(invoke("task.get", "{'ids':['%s'],'literal_ids':true}", id), ZKQ_OK);
	const int literal_reads = reads_sent;
	reads_sent = 0;
	ck_assert_int_eq(invoke("task.get", "{'ids':['%s']}", id), ZKQ_OK);
	ck_assert_int_eq(reads_sent, literal_reads);
}
END_TEST

/* More tasks than one chunk has. They come in the order of the request, and share their listings and batches. */
START_TEST(many_tasks)
{
	enum {
		TASKS = 1200
	};
	static char list[TASKS * (ZKQ_ID_SIZE + 3)];
	char *end = list;

	submit_many(TASKS);
	for (int i = 0; i < TASKS; i++)
		end += sprintf(end, "%s'%s'", i ? "," : "", ids[TASKS - 1 - i]);
	reads_sent = 0;
	ck_assert_int_eq(invoke("task.get", "{'ids':[%s],'literal_ids':true}", list), ZKQ_OK);
	ck_assert_int_lt(reads_sent, 4 * TASKS + 300);
	ck_assert_uint_eq(item_count(), TASKS);
	for (int i = 0; i < TASKS; i++) {
		ck_assert_str_eq(get_string(item_at((size_t)i), "id"), ids[TASKS - 1 - i]);
		ck_assert_pstr_eq(get_string(item_at((size_t)i), "name"), "true");
	}
	ck_assert_int_eq(invoke("task.get", "{'name':'true','states':['waiting']}"), ZKQ_OK);
	ck_assert_uint_eq(item_count(), TASKS);
}
END_TEST

/* Returns the number of reads that task.get needs for the first tasks of submit_many(). */
static int
reads_to_get(int count)
{
	static char list[IDS_MAX * (ZKQ_ID_SIZE + 3)];
	char *end = list;

	for (int i = 0; i < count; i++)
		end += sprintf(end, "%s'%s'", i ? "," : "", ids[i]);
	reads_sent = 0;
	ck_assert_int_eq(invoke("task.get", "{'ids':[%s],'literal_ids':true}", list), ZKQ_OK);
	ck_assert_uint_eq(item_count(), (size_t)count);
	return reads_sent;
}

/* Another queue adds reads only to the snapshot, so it adds as many for three chunks as for one. */
START_TEST(chunks_share_a_snapshot)
{
	submit_many(1200);
	const int one = reads_to_get(1), all = reads_to_get(1200);
	make_queue("other", "{}");
	const int added = reads_to_get(1) - one;
	ck_assert_int_gt(added, 0);
	ck_assert_int_eq(reads_to_get(1200) - all, added);
}
END_TEST

/* The submitted tasks fill more segments than a snapshot reads unasked, so a later chunk needs a new one. */
START_TEST(later_chunk_is_outside_the_snapshot)
{
	submit_many(IDS_MAX);
	submit_many(IDS_MAX);
	reads_to_get(IDS_MAX);
	for (size_t i = 0; i < IDS_MAX; i++)
		ck_assert_pstr_eq(get_string(item_at(i), "state"), "waiting");
}
END_TEST

static int finish_in_ms;

static void
finish_later(void)
{
	if (finish_in_ms-- > 0)
		return;
	world = NULL;
	finish(id, STATE_DONE, 0, "", 1);
}

START_TEST(task_ends_while_it_is_read)
{
	for (int ms = 0; ms < 20; ms++) {
		submit_one();
		finish_in_ms = ms;
		world = finish_later;
		ck_assert_str_eq(get(id, "error"), "-");
		world = NULL;
	}
}
END_TEST

/* One znode has the claims 7, 8 and 9. Claim 8 has ended, and 9 has not started. */
START_TEST(range_claim)
{
	submit_many(4);
	make_worker(NULL);
	make("%s", "", claim_of(0, 3));
	finish(ids[1], STATE_DONE, 0, "", 1);
	ck_assert_int_eq(do_op(OP_SET, "/zkq/assign/w1.abcdefgh",
			     "{\"v\":1,\"r\":1,\"lost_after\":30,\"slots\":4,\"unstarted\":[\"9\"],\"done\":[\"8\"]}",
			     0),
	    RC_OK);
	submit_one(); /* afterwards, our server has the report */
	ck_assert_str_eq(get(ids[0], "state reason fence"), "running:-:00000000000000070000000000000001");
	ck_assert_str_eq(get(ids[2], "state worker reason fence"),
	    "running:w1:NotStarted:00000000000000070000000000000003");
	ck_assert_str_eq(get(ids[3], "state"), "waiting");
	ck_assert_int_eq(invoke("queue.list", "{'queue':'default'}"), ZKQ_OK);
	ck_assert_int_eq(get_count(item_at(0), "running"), 2);
	ck_assert_int_eq(get_count(item_at(0), "unstarted"), 1);
	ck_assert_int_eq(invoke("worker.list", "{}"), ZKQ_OK);
	ck_assert_int_eq(get_count(item_at(0), "unstarted"), 1);
}
END_TEST

START_TEST(lookup_by_inbox_name)
{
	const char *name = "t-0000000000";
	struct record moved = { .kind = REC_MOVED };
	struct task_id parsed;

	make("/zkq/queues/default/inbox/%s", "{\"argv\":[\"uname\"],\"name\":\"who\"}", name);
	ck_assert_str_eq(get(name, "id queue name reason"), "t-0000000000:default:who:NoLeader");
	check_contains(explain(name, "remedy"), "start a dispatcher");
	make(CANDIDATE, "{\"v\":1,\"name\":\"d1\",\"host\":\"h\",\"pid\":1}");
	ck_assert_str_eq(get(name, "reason"), "TakingOver");
	ck_assert_int_eq(do_op(OP_SET, CANDIDATE, LEADING, 0), RC_OK);
	ck_assert_str_eq(explain(name, "reason has_leader paths"),
	    "Inbox:true:[\"/zkq/queues/default/inbox/t-0000000000\"]");
	submit_one();
	delete_node(node_of_text(NODE_INBOX_TASK, "default", 0, name));
	make("/zkq/queues/default/moved/0", "");
	id_parse(id, &parsed);
	moved.moved.seg = parsed.seg;
	memcpy(moved.moved.queue, parsed.queue, sizeof moved.moved.queue);
	memcpy(moved.moved.token, parsed.token, sizeof moved.moved.token);
	const struct node node = node_of_text(NODE_MOVED_TASK, "default", 0, name);
	make_record(&node, &moved);
	ck_assert_str_eq(get(name, "id"), id);
	ck_assert_str_eq(get("t-0000000001", "error.code"), "NotFound");
}
END_TEST

START_TEST(implausible_reports)
{
	static const struct {
		const char *report, *reason;
	} rows[] = {
		{ "{\"v\":1,\"r\":1,\"lost_after\":30,\"slots\":4}", "Ready" },
		{ "{\"v\":1,\"r\":1,\"lost_after\":30,\"slots\":4,\"at\":\"2001-01-01T00:00:00.000Z\"}", "Ready" },
		{ "{\"v\":1,\"r\":1,\"lost_after\":30,\"slots\":4,\"at\":\"2099-01-01T00:00:00.000Z\"}", "Unhealthy" },
		{ "{\"v\":1,\"r\":1,", "Unhealthy" },
		{ "{\"v\":1,\"r\":1,\"lost_after\":30,\"slots\":4,\"load\":{\"load1\":NaN}}", "Unhealthy" },
		{ "{\"v\":1,\"r\":1,\"lost_after\":30,\"slots\":-4}", "Unhealthy" },
		{ "{\"v\":1,\"lost_after\":30,\"slots\":4}", "Unhealthy" },
	};

	start_cluster();
	submit_one();
	for (size_t i = 0; i < COUNT(rows); i++) {
		ck_assert_int_eq(do_op(OP_SET, "/zkq/assign/w1.abcdefgh", rows[i].report, 0), RC_OK);
		ck_assert_str_eq(get(id, "reason"), rows[i].reason);
	}
}
END_TEST

/* ---- task.explain ---- */

START_TEST(explains_outcome_of_worker_loss)
{
	static const struct {
		const char *fields, *started, *cancelled;
	} rows[] = {
		{ "", "waiting:false", "cancelled" },
		{ "'mode':'non-exclusive'", "waiting:true", "cancelled" },
		{ "'mode':'at-most-once'", "lost:false", "lost" },
		{ "'on_lost':'fail'", "lost:false", "lost" },
		{ "'on_lost':'hold'", "held:false", "cancelled" },
		{ "'mode':'non-exclusive','on_lost':'hold'", "held:true", "cancelled" },
	};

	for (size_t i = 0; i < COUNT(rows); i++, reset_fixture()) {
		submit_json(rows[i].fields);
		make_worker(NULL);
		ck_assert_str_eq(explain(id, "if_lost"), "-");
		claim(1);
		ck_assert_str_eq(explain(id, "if_lost"), "waiting");
		mark_started();
		ck_assert_str_eq(explain(id, "if_lost lost_at_once"), rows[i].started);
		add_request(id, "{\"v\":1,\"end\":\"cancelled\"}");
		ck_assert_str_eq(explain(id, "if_lost"), rows[i].cancelled);
	}
}
END_TEST

START_TEST(position_and_workers)
{
	char first[ZKQ_ID_SIZE];

	submit_kept("'priority':3", first);
	ck_assert_str_eq(explain(first, "reason has_leader workers"), "NoLeader:false:[]");
	start_cluster();
	check_reason(first, "Ready");
	ck_assert_str_eq(explained("workers", "worker reason next"), "w1:-:true");
	for (uint32_t run = 1; run <= 4; run++) {
		submit_one();
		claim(run);
	}
	ck_assert_str_eq(explain(first, "reason higher before"), "NoSlot:0:0");
	ck_assert_str_eq(explained("workers", "reason next claims"), "NoSlot:false:4");
	submit_json("'priority':4");
	ck_assert_str_eq(explain(id, "higher before behind"), "0:0:1");
	submit_json("'priority':3");
	check_reason(first, "Priority");
	ck_assert_str_eq(items_as("higher before behind"), "1:0:1");
	check_contains(items_as("paths"), "[\"/zkq/queues/default/tasks/0/3.");
	check_reason(id, "Priority");
	ck_assert_str_eq(items_as("before"), "1");
	add_request(first, "{\"v\":1,\"end\":\"cancelled\"}");
	ck_assert_str_eq(get(first, "state reason"), "waiting:Cancelling");
	ck_assert_str_eq(explain(id, "before"), "0");
	delete_node(node_of_hash(NODE_CLASS, "default", find_task(id).task.class_hash));
	check_reason(id, "ClassUnknown");
}
END_TEST

START_TEST(explains_why_a_worker_does_not_match)
{
	static const struct {
		const char *fields, *reason, *worker, *limits, *remedy;
	} rows[] = {
		{ "", "Ready", "-:-:-", "", "" },
		{ "'cpus':8", "NoMatch", "NoMatch:too_small:cpus: has 4, needs 8", "", "" },
		{ "'resources':{'gpu':3}", "NoMatch", "NoMatch:too_small:gpu: has 2, needs 3", "",
		    "start a larger worker, or let the task ask for less (gpu: has 2, needs 3)" },
		{ "'resources':{'gpu':1.5}", "NoResource", "NoResource:-:gpu: 1 of 2 free, needs 1.5", "", "" },
		{ "'resources':{'mem':15032385536}", "NoResource",
		    "NoResource:-:mem: 13 GiB of 16 GiB free, needs 14 GiB", "", "" },
		{ "'cpus':3", "NoSlot", "NoSlot:-:cpus: 2 of 4 free, needs 3", "", "" },
		{ "'where':'zone==eu'", "NoMatch", "NoMatch:where:where: wants zone==eu", "",
		    "a worker must have zone=eu; the existing values are us" },
		{ "'where':'zoen==us && cores>1'", "NoMatch", "NoMatch:where:where: wants zoen==us && cores>1", "",
		    "a worker must have the label zoen; the existing labels are worker, host, cores, mem, version, "
		    "zone" },
		{ "'where':'!ssd && cores>9'", "NoMatch", "NoMatch:where:where: wants !ssd && cores>9", "",
		    "start a worker that matches: !ssd && cores>9" },
		{ "'not_on':['w1']", "NoMatch", "NoMatch:not_on:not-on: the task excludes this worker", "",
		    "start another worker: the task excludes all workers that serve its queue" },
		{ "'limits':{'db':1}", "Limit", "-:-:-", "db:1:1", "" },
		{ "'limits':{'db':2}", "Ready", "-:-:-", "db:1:2", "" },
		{ "'spread':{'zone':1}", "Ready", "-:-:-", "", "" },
	};

	amount_add(&worker_has.resources, "gpu", 2 * UNIT);
	amount_add(&worker_has.resources, MEMORY, 16LL << 30);
	worker_has.labels = (struct labels){ .count = 1, .list = { { "zone", "us" } } };
	start_cluster();
	memset(&worker_has, 0, sizeof worker_has);
	submit_json("'cpus':2,'resources':{'gpu':1,'mem':3221225472},'limits':{'db':1}");
	claim(1);
	for (size_t i = 0; i < COUNT(rows); i++) {
		submit_json(rows[i].fields);
		check_reason(id, rows[i].reason);
		ck_assert_str_eq(explained("workers", "reason mismatch detail"), rows[i].worker);
		ck_assert_str_eq(explained("limits", "name running max"), rows[i].limits);
		ck_assert_int_eq(get_time(item_at(0), "reserve_at") != 0,
		    *rows[i].fields && strcmp(rows[i].reason, "NoMatch") != 0 && strcmp(rows[i].reason, "Limit") != 0);
		check_contains(items_as("remedy"), rows[i].remedy);
		delete_node(find_task(id));
	}
}
END_TEST

/* A task that fits nowhere, or that waits for a limit of its own, delays no other task. */
START_TEST(competing_tasks)
{
	char gpu[ZKQ_ID_SIZE];

	amount_add(&worker_has.resources, "gpu", 2 * UNIT);
	start_cluster();
	memset(&worker_has, 0, sizeof worker_has);
	submit_json("'cpus':3,'resources':{'gpu':1},'limits':{'db':1}");
	claim(1);
	submit_json("'cpus':8");
	submit_json("'where':'zone==eu'");
	submit_json("'limits':{'db':1}");
	submit_one();
	check_reason(id, "Ready");
	ck_assert_str_eq(items_as("before"), "0");
	submit_json("'limits':{'db':1},'cpus':1.5");
	ck_assert_str_eq(explain(id, "reason before"), "Limit:2");
	submit_kept("'resources':{'gpu':2}", gpu);
	submit_json("'priority':9");
	ck_assert_str_eq(explain(gpu, "reason higher"), "NoResource:1");
}
END_TEST

static void
check_order(void)
{
	static const struct {
		const char *first, *second, *before;
	} rows[] = {
		{ "'group':'a'", "'group':'b'", "0" },
		{ "'group':'a'", "'group':'a','cpus':2", "1" },
		{ "'limits':{'db':1},'cpus':9", "'limits':{'db':1}", "0" },
		{ "'cpus':9", "", "0" },
		{ "'cpus':3", "", "1" },
	};
	char first[ZKQ_ID_SIZE];

	for (size_t i = 0; i < COUNT(rows); i++) {
		submit_kept(rows[i].first, first);
		submit_json(rows[i].second);
		ck_assert_msg(strcmp(explain(id, "before"), rows[i].before) == 0, "row %zu", i);
		delete_node(find_task(first));
		delete_node(find_task(id));
	}
	/* Tasks that are to move to a worker go first there, in the order of their arrival. */
	submit_json("'priority':9");
	submit_kept("'priority':0", first);
	add_condition(first, "to.w1", "{\"v\":1}");
	submit_json("'priority':1");
	add_condition(id, "to.w1", "{\"v\":1}");
	ck_assert_str_eq(explain(first, "higher before behind"), "0:0:1");
	ck_assert_str_eq(explain(id, "higher before behind"), "0:1:0");
}

START_TEST(order_in_a_queue)
{
	start_cluster();
	check_order();
	reset_fixture();
	worker_drains = true;
	start_cluster();
	worker_drains = false;
	check_order();
}
END_TEST

START_TEST(shares_of_queues)
{
	make_queue("render", "{\"v\":1,\"weight\":3}");
	make_queue("unserved", "{\"v\":1,\"weight\":5}");
	worker_renders = true;
	start_cluster();
	worker_renders = false;
	submit_one();
	ck_assert_str_eq(explain(id, "in_other_queues total_weight"), "0:1");
	ck_assert_int_eq(invoke("task.submit", "{'queue':'unserved','tasks':[{'argv':['x']}]}"), ZKQ_OK);
	ck_assert_int_eq(invoke("task.submit",
			     "{'queue':'render','tasks':[{'argv':['x']},{'argv':['x'],'priority':4}]}"),
	    ZKQ_OK);
	ck_assert_str_eq(explain(id, "in_other_queues weight total_weight"), "1:1:4");
}
END_TEST

/* The queue "default" has all four slots, and both queues have a waiting task. "id" is that of "default". */
static void
begin_contest(const char *render_settings)
{
	make_queue("render", render_settings);
	worker_renders = true;
	start_cluster();
	worker_renders = false;
	for (uint32_t run = 1; run <= 4; run++) {
		submit_one();
		claim(run);
	}
	ck_assert_int_eq(invoke("task.submit", "{'queue':'render','tasks':[{'argv':['x']}]}"), ZKQ_OK);
	submit_one();
}

START_TEST(explains_the_share_that_a_task_waits_for)
{
	static const char members[] = "reason share share_due next_queue.name next_queue.share next_queue.share_due";

	begin_contest("{\"v\":1,\"weight\":3}");
	ck_assert_str_eq(explain(id, members), "NoSlot:1:0.25:render:0:0.75");
	ck_assert_int_eq(invoke("queue.list", "{}"), ZKQ_OK);
	ck_assert_str_eq(items_as("name slots_used share share_due"), "default:4:1:0.25 render:0:0:0.75");

	ck_assert_int_eq(invoke("queue.pause", "{'queue':'render'}"), ZKQ_OK);
	ck_assert_int_eq(invoke("queue.list", "{}"), ZKQ_OK);
	ck_assert_str_eq(items_as("slots_used share"), "4:- 0:-");
}
END_TEST

START_TEST(explains_a_limited_priority)
{
	char urgent[ZKQ_ID_SIZE];

	begin_contest("{\"v\":1}");
	ck_assert_int_eq(invoke("queue.set", "{'queue':'default','max_priority':4}"), ZKQ_OK);
	submit_kept("'priority':9", urgent);
	ck_assert_str_eq(explain(urgent, "reason priority max_priority higher behind"), "Priority:9:4:1:1");
	submit_json("'priority':4");
	ck_assert_str_eq(explain(id, "max_priority higher"), "-:3");
	submit_json("'priority':0,'on':'w1'");
	ck_assert_str_eq(explain(id, "max_priority higher"), "4:4");

	ck_assert_int_eq(invoke("queue.list", "{}"), ZKQ_OK);
	ck_assert_str_eq(items_as("max_priority"), "4 9");
}
END_TEST

START_TEST(explains_a_reservation)
{
	char running[ZKQ_ID_SIZE], wide[ZKQ_ID_SIZE], leader[300];

	start_cluster();
	submit_kept("", running);
	claim(1);
	submit_kept("'cpus':4", wide);
	submit_one();
	snprintf(leader, sizeof leader,
	    "{\"v\":1,\"name\":\"d1\",\"host\":\"h\",\"pid\":1,\"ready\":true,\"reserved\":{\"w1.abcdefgh\":\"%s\"}}",
	    wide);
	ck_assert_int_eq(do_op(OP_SET, CANDIDATE, leader, 0), RC_OK);
	check_reason(id, "Reserved");
	ck_assert_str_eq(explained("workers", "reserved_for"), wide);
	ck_assert_str_eq(explain(wide, "reservation.worker reservation.since"), "w1:-");
	ck_assert_str_eq(items_as("reservation.waits_for"), running);
}
END_TEST

START_TEST(explains_that_services_leave_no_room)
{
	char service[ZKQ_ID_SIZE];

	start_cluster();
	submit_kept("'restart':'always'", service);
	claim(1);
	submit_json("'cpus':4");
	ck_assert_str_eq(explain(id, "reserve_at"), "-");
	check_contains(items_as("remedy"), "does not fit beside the services");
	check_contains(items_as("remedy"), service);
}
END_TEST

/* Only one of the tasks that wait for a free mutex can start, and no worker is reserved for the others. */
START_TEST(free_mutex)
{
	char first[ZKQ_ID_SIZE];

	start_cluster();
	submit_kept("'limits':{'db':1}", first);
	submit_json("'limits':{'db':1}");
	check_reason(first, "Ready");
	check_reason(id, "Limit");
	ck_assert_str_eq(items_as("reserve_at"), "-");
}
END_TEST

START_TEST(conditions_and_requests)
{
	char data[100];

	start_cluster();
	submit_json("'on':'w2'");
	ck_assert_str_eq(explain(id, "to reason"), "-:NoWorker");
	ck_assert_str_eq(explained("workers", "reason detail"), "NoMatch:on: the task runs only on w2");
	submit_one();
	add_condition(id, "to.w2", "{\"v\":1}");
	ck_assert_str_eq(explain(id, "to reason"), "w2:NoWorker");
	ck_assert_str_eq(explained("workers", "reason detail"), "Moved:the task is being moved to w2");
	check_contains(items_as("remedy"), "worker w2 must start");
	/* The later of two requests counts. */
	snprintf(data, sizeof data, "{\"worker\":null,\"tasks\":[\"%s\"]}", strrchr(id, '.') + 1);
	make("/zkq/queues/default/requests/0.zzzzzzzzzzzz", data);
	ck_assert_str_eq(explain(id, "to"), "-");
	add_request(id, "{\"worker\":\"w3\"}");
	ck_assert_str_eq(explain(id, "to"), "w3");
	submit_one();
	add_condition(id, "after.x", "{\"v\":1}");
	check_reason(id, "Held");
	check_contains(items_as("state remedy"), "held:delete that znode");
	check_contains(items_as("remedy"), "\"after.x\"");
	submit_one();
	add_request(id, "{\"end\":\"canceled\"}");
	ck_assert_str_eq(explain(id, "reason"), "Held");
	check_contains(items_as("remedy"), "a request is not valid: end: must be \"cancelled\"");
}
END_TEST

static const char *
hold_of(const char *task)
{
	explain(task, "id");
	ck_assert_int_gt(get_time(json_object_get(item_at(0), "held"), "since"), 0);
	return items_as("held.by held.reason");
}

/* An invalid condition or request is reported instead of the operator's hold, even while the task runs. */
START_TEST(invalid_holds)
{
	make_worker(NULL);
	submit_one();
	add_condition(id, "hold", "{\"v\":1,\"by\":\"anna\",\"reason\":\"why\"}");
	ck_assert_str_eq(hold_of(id), "anna:why");
	add_condition(id, "later.x", "{\"v\":1,\"by\":\"ben\"}");
	ck_assert_str_eq(hold_of(id), "ben:unknown condition \"later.x\"");
	add_request(id, "{\"hold\":1}");
	ck_assert_str_eq(hold_of(id), "-:a request is not valid: hold: must be true or false");
	submit_one();
	claim(1);
	add_request(id, "{\"hold\":1}");
	ck_assert_str_eq(hold_of(id), "-:a request is not valid: hold: must be true or false");
	ck_assert_str_eq(items_as("if_lost"), "held");
}
END_TEST

START_TEST(move_of_a_running_task)
{
	make_worker(NULL);
	submit_json("'resources':{'gpu':1}");
	claim(1);
	ck_assert_str_eq(explain(id, "to"), "-");
	ck_assert_str_eq(explained("workers", "reason"), "NoMatch");
	add_request(id, "{\"v\":1,\"worker\":\"w2\"}");
	ck_assert_str_eq(explain(id, "to"), "w2");
}
END_TEST

START_TEST(explains_preemption)
{
	start_cluster();
	submit_json("'cpus':3,'preemptible':true");
	claim(1);
	ck_assert_str_eq(explain(id, "preemptible"), "true");
	submit_one();
	ck_assert_str_eq(explain(id, "preemptible_tasks"), "0");
	submit_json("'cpus':2,'priority':9");
	ck_assert_str_eq(explain(id, "preemptible_tasks"), "1");
	submit_json("'cpus':2");
	ck_assert_str_eq(explain(id, "preemptible_tasks"), "0");
}
END_TEST

START_TEST(names_the_pinned_task_that_room_is_set_aside_for)
{
	char pinned[ZKQ_ID_SIZE];

	start_cluster();
	submit_one();
	claim(1);
	submit_json("'cpus':4,'priority':0,'on':'w1'");
	strcpy(pinned, id);
	submit_json("'priority':9");
	ck_assert_str_eq(explain(id, "reason"), "Reserved");
	ck_assert_str_eq(explained("workers", "reason next"), "Reserved:false");
	check_contains(explained("workers", "detail"), pinned);
	ck_assert_str_eq(explain(pinned, "reason"), "NoSlot");
	ck_assert_str_eq(explained("workers", "reason reserved_for"), "NoSlot:-");
}
END_TEST

START_TEST(limits_and_spread)
{
	worker_has.labels = (struct labels){ .count = 1, .list = { { "zone", "us" } } };
	make("/zkq/limits/db", "{\"v\":1,\"max\":3}");
	start_cluster();
	memset(&worker_has, 0, sizeof worker_has);
	submit_json("'limits':{'db':1}");
	claim(1);
	submit_json("'limits':{'db':1}");
	ck_assert_str_eq(explain(id, "reason"), "Ready");
	ck_assert_str_eq(explained("limits", "name running max"), "db:1:3");
	ck_assert_int_eq(invoke("limit.set", "{'name':'db','max':0}"), ZKQ_OK);
	ck_assert_str_eq(explain(id, "reason remedy"),
	    "Limit:the limit db is 0, so no task that uses it can start; raise it: zkq limit set db N");
	submit_json("'spread':{'zone':1}");
	claim(2);
	submit_json("'spread':{'zone':1}");
	ck_assert_str_eq(explain(id, "reason"), "Spread");
	ck_assert_str_eq(explained("workers", "detail"), "zone=us: 1 similar task there, at most 1 allowed");
}
END_TEST

START_TEST(draining_worker)
{
	make("/zkq/drain/w1", "{\"v\":1,\"by\":\"anna\",\"reason\":\"disk swap\"}");
	worker_drains = true;
	start_cluster();
	worker_drains = false;
	submit_json("'priority':9,'resources':{'gpu':1}");
	submit_one();
	ck_assert_str_eq(explain(id, "reason higher"), "Draining:0");
	ck_assert_str_eq(explained("workers", "detail"), "disk swap, by anna");
	add_condition(id, "to.w1", "{\"v\":1}");
	check_contains(explain(id, "reason remedy"),
	    "Draining:worker w1 must be resumed (zkq worker resume); or let the task run elsewhere");
}
END_TEST

int
main(void)
{
	return RUN_TESTS("get", task_lifecycle, unknown_tasks, removed_result_names_its_limit, unusual_records,
	    complete_id_is_not_searched_for, many_tasks, chunks_share_a_snapshot, later_chunk_is_outside_the_snapshot,
	    task_ends_while_it_is_read, range_claim, lookup_by_inbox_name, implausible_reports,
	    explains_outcome_of_worker_loss, position_and_workers, explains_why_a_worker_does_not_match,
	    competing_tasks, order_in_a_queue, shares_of_queues, explains_the_share_that_a_task_waits_for,
	    explains_a_limited_priority, explains_a_reservation, explains_that_services_leave_no_room, free_mutex,
	    conditions_and_requests, invalid_holds, move_of_a_running_task, explains_preemption,
	    names_the_pinned_task_that_room_is_set_aside_for, limits_and_spread, draining_worker);
}
