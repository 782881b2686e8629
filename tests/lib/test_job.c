/* SPDX-License-Identifier: Apache-2.0 */
/* Jobs and their members in the methods that take ids. */
#include "config.h"

#include <stdlib.h>

#include "core/model/job.h"
#include "core/model/numbers.h"
#include "tests/lib/fixture.h"
#include "web/layout.h"

#define QUEUE "/zkq/queues/default"
#define check_contains(text, part) ck_assert_msg(strstr(text, part), "'%s' is not in '%s'", part, text)

static char job[ZKQ_ID_SIZE];
static struct task_id job_id;
static struct arena arena;
static struct rec_job summary;
static struct number_list ended[STATES];

static struct record
read_record(struct node node, enum record_kind kind)
{
	char path[PATH_BUFFER];
	struct record record;
	const char *why;

	path_write("/zkq", &node, false, path, sizeof path);
	const struct znode *znode = tree_find(ensemble_tree(ensemble), path);

	ck_assert_msg(znode, "%s is missing", path);
	ck_assert(record_decode(&arena, kind, znode->blob->data, znode->blob->len, &record, &why));
	return record;
}

static void
delete_node(struct node node)
{
	char path[PATH_BUFFER];

	path_write("/zkq", &node, false, path, sizeof path);
	ck_assert_int_eq(do_op(OP_DELETE, path, NULL, 0), RC_OK);
}

/* Makes the job with this id the one that the other functions work on. */
static void
adopt(const char *text)
{
	snprintf(job, sizeof job, "%s", text);
	ck_assert(id_parse(job, &job_id));
	summary = read_record(node_job(NODE_JOB, "default", job_id.token), REC_JOB).job;
	summary.data = read_record(node_job(NODE_JOB_DATA, "default", job_id.token), REC_JOB_DATA).job_data;
	memset(ended, 0, sizeof ended);
}

static void
submit_job(const char *members)
{
	ck_assert_int_eq(invoke("job.submit", "{'job':{%s}}", members), ZKQ_OK);
	adopt(get_string(reply, "id"));
}

static struct task_id
member_id(uint32_t number)
{
	struct task_id member = task_id_of("default", job_segment_of(&summary.data, number), "");

	token_of_member(job_id.token, number, member.token);
	return member;
}

/* Members that end in the same state must do so in ascending order. */
static void
end_member(uint32_t number, enum task_state state)
{
	const struct task_id member = member_id(number);
	char text[ID_MAX + 1];

	id_write(&member, text);
	kept_task =
	    arena_printf(&arena, "{\"argv\":[\"stored\",\"%u\"],\"index\":%u,\"item\":\"%u\"}", number, number, number);
	finish(text, state, state != STATE_DONE, "", state != STATE_SKIPPED);
	summary.counts[state]++;
	if (state == STATE_DONE)
		return;
	make(QUEUE "/retry/%u/e.%s.%s", NULL, member.seg, member.token, task_state_word(state));
	numbers_add(&arena, &ended[state], number, number);
}

static void
end_job(bool has_members)
{
	const struct node result = node_of_token(NODE_RESULT, "default", job_id.seg, job_id.token);
	const bool is_done = summary.counts[STATE_DONE] == summary.size;

	if (is_done)
		summary.data.shared = summary.data.stages = NULL;
	summary.has_members = has_members;
	summary.max_running = 2;
	for (unsigned state = 0; state < STATES; state++)
		summary.members[state] = ended[state].text;
	make_record(&result,
	    &(struct record){ .kind = REC_RESULT,
		.result = { .id = job_id,
		    .outcome.state = is_done ? STATE_DONE : STATE_FAILED,
		    .task = read_record(find_task(job), REC_TASK).task.text,
		    .priority = -1,
		    .job = &summary } });
	delete_node(find_task(job));
	delete_node(node_job(NODE_JOB, "default", job_id.token));
	delete_node(node_job(NODE_JOB_DATA, "default", job_id.token));
}

static void
remove_result(uint32_t number)
{
	const struct task_id member = member_id(number);
	const char *path = arena_printf(&arena, QUEUE "/done/%u", member.seg);

	for (int version = 0; version < 2; version++)
		do_op(OP_SET, path, "{\"v\":1,\"results_intact\":true}", 0);
	delete_node(node_of_token(NODE_RESULT, "default", member.seg, member.token));
}

static const char *
get(const char *suffix, const char *more, const char *paths)
{
	ck_assert_int_eq(invoke("task.get", "{'ids':['%s%s']%s}", job, suffix, more), ZKQ_OK);
	return items_as(paths);
}

START_TEST(prefetched_member_explains_its_job)
{
	submit_job("'tasks':[{'argv':['true']}]");
	const struct task_id member = member_id(1);

	snprintf(ids[0], sizeof ids[0], "default.%u.%s", member.seg, member.token);
	make_worker(NULL);
	make("%s", "", claim_of(0, 1));
	ck_assert_int_eq(do_op(OP_SET, "/zkq/assign/w1.abcdefgh",
			     "{\"v\":1,\"r\":1,\"lost_after\":30,\"slots\":4,\"unstarted\":[\"7\"]}", 0),
	    RC_OK);
	submit_one(); /* afterwards, our server has the report */
	ck_assert_int_eq(invoke("task.explain", "{'ids':['%s']}", job), ZKQ_OK);
	ck_assert_pstr_eq(get_string(json_object_get(item_at(0), "next_member"), "reason_code"), "NotStarted");
}
END_TEST

START_TEST(members_by_number)
{
	submit_job("'tasks':[{'argv':['echo','{}'],'array':'0-4,10-1200:10'}]");
	end_member(2, STATE_DONE);
	end_member(10, STATE_LOST);
	ck_assert_str_eq(get("[3]", "", "member command"), "3:echo 3");
	ck_assert_str_eq(get_string(item_at(0), "job_id"), job);
	ck_assert_str_eq(get("[1-2,4-15,1200-5000]", "", "member state"),
	    "1:waiting 2:done 4:waiting 10:lost 1200:waiting");
	get("[*]", "", "member");
	ck_assert_uint_eq(item_count(), 125);
	get("", ",'members':true", "member");
	ck_assert_uint_eq(item_count(), 125);
	static const char *const wrong[] = { "[5]", "[5-9]", "[3,1]", "[", "[]", "[x]", "[1]x", "[99999999]" };
	for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++)
		ck_assert_str_eq(get(wrong[i], "", "error.code"), "NotFound");
	ck_assert_int_eq(invoke("task.get", "{'ids':['%.5s[4]','%.5s']}", job_id.token, job_id.token), ZKQ_OK);
	ck_assert_str_eq(items_as("member job.size"), "4:- -:125");
	ck_assert_int_eq(zkq_get(handle, arena_printf(&arena, "%s[2]", job), NULL), ZKQ_OK);
	ck_assert_int_eq(zkq_wait(handle, arena_printf(&arena, "%s[2-3]", job), 0, NULL), ZKQ_EINVAL);
	submit_one();
	ck_assert_int_eq(invoke("task.wait", "{'ids':['%s[*]']}", id), ZKQ_OK);
	check_contains(items_as("error.message"), "no such job");
	ck_assert_int_eq(invoke("task.submit", "{'tasks':[{'noop':true,'after':['%s[4]']}]}", job), ZKQ_OK);
	ck_assert_int_eq(invoke("task.submit", "{'tasks':[{'noop':true,'after':['%s[5]']}]}", job), ZKQ_ENOENT);
}
END_TEST

START_TEST(a_job_is_one_item)
{
	submit_job("'max_running':2,'tasks':[{'argv':['true','{}'],'array':'1-5'}]");
	end_member(1, STATE_DONE);
	end_member(2, STATE_LOST);
	ck_assert_int_eq(invoke("task.list", "{'scope':'all','summary':true}"), ZKQ_OK);
	ck_assert_str_eq(items_as("state job.size job.max_running"), "waiting:5:2");
	ck_assert_int_eq(get_int(reply, "waiting", 0), 3);
	ck_assert_int_eq(invoke("task.list", "{'members':true}"), ZKQ_OK);
	ck_assert_str_eq(items_as("member command"), "3:true 3 4:true 4 5:true 5");
	ck_assert_int_eq(invoke("task.list", "{'states':['lost']}"), ZKQ_OK);
	ck_assert_str_eq(items_as("member"), "2");
	ck_assert_int_eq(invoke("task.list", "{'ids':['%s[*]'],'count':2}", job), ZKQ_OK);
	ck_assert(item_count() == 2 && get_bool(reply, "truncated"));
	const char *record = arena_printf(&arena,
	    "{\"v\":1,\"id\":\"%s\",\"size\":5,\"counts\":{\"done\":1,\"lost\":1},"
	    "\"started\":\"2026-01-01T00:00:00Z\"}",
	    job);
	do_op(OP_SET, arena_printf(&arena, QUEUE "/jobs/%s", job_id.token), record, 0);
	ck_assert_int_eq(invoke("task.select", "{'states':['running']}"), ZKQ_OK);
	ck_assert_str_eq(items_as("job.counts.waiting"), "3");
	ck_assert_int_eq(invoke("task.select", "{'states':['waiting']}"), ZKQ_OK);
	ck_assert_uint_eq(item_count(), 0);
	ck_assert_int_eq(invoke("task.hold", "{'queue':'default'}"), ZKQ_OK);
	ck_assert_str_eq(items_as("id"), job);
}
END_TEST

/* A lookup reads only the first segments of a queue and that of the task. */
START_TEST(member_of_a_large_held_job_is_held)
{
	submit_job("'hold':true,'tasks':[{'argv':['true'],'array':'1-5000'}]");
	ck_assert_str_eq(get("[1]", "", "state"), "held");
}
END_TEST

START_TEST(failures_are_found_without_reading_other_results)
{
	submit_job("'tasks':[{'argv':['true'],'array':'1-600'}]");
	for (uint32_t number = 1; number <= 600; number++)
		end_member(number, number % 290 ? STATE_DONE : STATE_FAILED);
	for (int over = 0; over < 2; over++) {
		if (over)
			end_job(true);
		reads_sent = 0;
		ck_assert_str_eq(get("[*]", ",'states':['failed']", "member"), "290 580");
		ck_assert_int_lt(reads_sent, 40);
	}
}
END_TEST

START_TEST(removed_results_are_reported)
{
	submit_job("'tasks':[{'argv':['true'],'array':'1-3'}]");
	end_member(1, STATE_DONE);
	end_member(2, STATE_FAILED);
	end_member(3, STATE_DONE);
	end_job(true);
	remove_result(2);
	ck_assert_int_eq(invoke("task.wait", "{'ids':['%s[1-3]']}", job), ZKQ_OK);
	check_contains(items_as("error.message"), "removed by retention");
	ck_assert_str_eq(get("[*]", ",'states':['failed']", "error.code"), "NotFound");
	ck_assert_str_eq(get("[*]", ",'states':['timeout']", "error.code"), "");
}
END_TEST

static void
advance_job(void)
{
	static int ticks;

	if (++ticks == 1000)
		do_op(OP_SET, arena_printf(&arena, QUEUE "/jobs/%s", job_id.token),
		    arena_printf(&arena, "{\"v\":1,\"id\":\"%s\",\"size\":2,\"counts\":{\"running\":1}}", job), 0);
	if (ticks == 20000) {
		end_member(1, STATE_FAILED);
		end_member(2, STATE_DONE);
		end_job(true);
	}
}

START_TEST(wait_reports_progress)
{
	submit_job("'tasks':[{'argv':['true'],'array':'1-2'}]");
	world = advance_job;
	reads_sent = 0;
	ck_assert_int_eq(invoke("task.wait", "{'ids':['%s'],'progress':true}", job), ZKQ_OK);
	ck_assert_str_eq(items_as("progress.counts.running state job.members.failed"), "0:-:- 1:-:- -:failed:1");
	ck_assert_int_lt(reads_sent, 20);
}
END_TEST

START_TEST(changes_go_to_the_job_or_to_its_members)
{
	submit_job("'tasks':[{'argv':['true'],'array':'1-4'}]");
	end_member(1, STATE_DONE);
	ck_assert_int_eq(invoke("task.update", "{'ids':['%s'],'priority':9}", job), ZKQ_OK);
	ck_assert_str_eq(items_as("changed pending members.pending"), "false:true:3");
	ck_assert_ptr_null(strstr(asked_of(job), arena_printf(&arena, "%s\"", job_id.token)));
	ck_assert_int_eq(invoke("task.update", "{'ids':['%s'],'priority':9,'no_deps':true}", job), ZKQ_OK);
	ck_assert_str_eq(items_as("error.code"), "Invalid");
	ck_assert_int_eq(invoke("task.signal", "{'ids':['%s'],'signal':'USR1'}", job), ZKQ_OK);
	ck_assert_str_eq(items_as("signalled error.code"), "false:NotFound");
	ck_assert_int_eq(invoke("task.update", "{'ids':['%s[2]','%s'],'max_running':3}", job, job), ZKQ_OK);
	ck_assert_str_eq(items_as("error.code pending"), "Invalid:- -:true");
	check_contains(asked_of(job), "\"max_running\":3");
	writes_sent = 0;
	ck_assert_int_eq(invoke("task.cancel", "{'ids':['%s']}", job), ZKQ_OK);
	ck_assert_int_eq(writes_sent, 2); /* the first name is taken by the update */
}
END_TEST

#define GRAPH \
	"'stages':[{'task':{'name':'a','argv':['a','{}']},'numbers':'1-4','expand':true,'items':['w','x','y','z']}," \
	"{'task':{'label':'merge','argv':['merge'],'needs':'1-4'},'numbers':'5'}," \
	"{'task':{'argv':['cleanup'],'final':true},'numbers':'6'}]"

static void
fail_graph(bool has_members)
{
	submit_job(GRAPH);
	end_member(1, STATE_DONE);
	end_member(2, STATE_FAILED);
	end_member(3, STATE_DONE);
	end_member(4, STATE_FAILED);
	end_member(5, STATE_SKIPPED);
	end_member(6, STATE_DONE);
	end_job(has_members);
}

/* more has further members of the request. */
static const char *
retry_with(const char *suffix, const char *more, const char *paths)
{
	ck_assert_int_eq(invoke("task.retry", "{'ids':['%s%s']%s}", job, suffix, more), ZKQ_OK);
	return items_as(paths);
}

static const char *
retry(const char *suffix, const char *paths)
{
	return retry_with(suffix, "", paths);
}

/* Ends the members from 1 on as done (d), failed (f) or skipped (s), and then the job. "-" stands for no member. */
static void
end_all(const char *letters)
{
	for (uint32_t i = 0; letters[i]; i++)
		if (letters[i] == 'd')
			end_member(i + 1, STATE_DONE);
		else if (letters[i] != '-')
			end_member(i + 1, letters[i] == 'f' ? STATE_FAILED : STATE_SKIPPED);
	end_job(true);
}

static void
continue_job(const char *suffix, const char *more)
{
	ck_assert_str_eq(retry_with(suffix, more, "existed error.message"), "false:-");
	adopt(items_as("retried_as"));
}

START_TEST(retry_repeats_what_is_not_done)
{
	char retried_as[ZKQ_ID_SIZE];

	for (int has_members = 0; has_members < 2; has_members++) {
		fail_graph(has_members);
		if (has_members)
			remove_result(2);
		ck_assert_str_eq(retry("", "existed error.message final"), "false:-:cleanup");
		strcpy(retried_as, get_string(item_at(0), "retried_as"));
		ck_assert_str_eq(retry("", "existed"), "true");
		ck_assert_str_eq(get("/a[4]", "", "state"), "failed");
		ck_assert_str_eq(retry("/a[4]", "existed"), "true");
		ck_assert_str_eq(retry_with("", ",'again':true", "error.code"), "NotEnded");
		adopt(retried_as);
		ck_assert_str_eq(get("[*]", "", "member command needs"), "2:a x:- 4:a z:- 5:merge:a 6:cleanup:-");
		ck_assert_str_eq(get("", "", "name job.max_running"), "a:2");
	}
}
END_TEST

/* The stage "big" has two members, and is too large for the job's result. It has the given fields. */
static void
submit_large_job(const char *fields)
{
	submit_job(arena_printf(&arena,
	    "'tasks':[{'label':'a','argv':['a']},{'label':'big','argv':['b'],'items':['%040000d','%040000d']%s},"
	    "{'label':'sum','argv':['sum'],'after_any':['big']}]",
	    1, 2, fields));
}

START_TEST(retry_from_the_results_of_members)
{
	submit_large_job("");
	end_all("dfdd");
	check_contains(retry_with("", ",'from':['big']", "error.message"), "stage big cannot run again");
	check_contains(retry_with("", ",'changes':{'env':{'A':'{}'}}", "error.message"), "needs the items");
	ck_assert_str_eq(retry_with("", ",'changes':{'env':{'A':'a'}}", "error.code"), "Changed");
	continue_job("", ",'changes':{'time_limit':7}");
	ck_assert_str_eq(get("[*]", "", "member command task.time_limit"), "2:stored 2:7.0 4:sum:7.0");
	end_all("-f-f");
	remove_result(2);
	check_contains(retry("", "error.message"), "1 of its 2 unsuccessful members");

	submit_large_job(",'after_any':['a']");
	end_all("fddd");
	check_contains(retry("", "error.message"), "member big[1] has to run again");
}
END_TEST

#define PIPELINE \
	"'tasks':[{'label':'a','argv':['a']},{'label':'b','argv':['b'],'array':'1-2','after':['a'],'mem':2097152}," \
	"{'label':'c','argv':['c'],'after_any':['b']},{'label':'d','argv':['d'],'after':['b']}]"

static size_t
count_kept_stages(void)
{
	json_auto_t *entry = parse_json(read_record(find_task(job), REC_TASK).task.text, 0, NULL);

	return json_array_size(json_object_get(json_object_get(entry, "lineage"), "kept"));
}

START_TEST(corrections_last_and_earlier_stages_stay_available)
{
	submit_job(PIPELINE);
	end_all("ddfds");
	writes_sent = 0;
	ck_assert_str_eq(retry_with("", ",'dry_run':true", "retried_as stages.a stages.b stages.c"), "-:-:1:1");
	check_contains(retry_with("", ",'changes':{'mem':5}", "error.message"), "too little");
	check_contains(retry_with("", ",'from':['a'],'changes':{'argv':['x']}", "error.message"), "several different");
	check_contains(retry_with("", ",'job':{'tasks':[{'argv':['x']}]}", "error.message"), "has other stages");
	ck_assert_int_eq(invoke("task.retry", "{'ids':['%s'],'changes':{'queue':'other'}}", job), ZKQ_EINVAL);
	ck_assert_int_eq(writes_sent, 0);
	ck_assert_str_eq(retry_with("", ",'changes':{'env':{'V':'1'}}", "error.code"), "Changed");
	continue_job("", ",'changes':{'mem':4194304,'env':{'V':'1'}},'keep_results':true");
	ck_assert_str_eq(get("[*]", "", "member command task.env.V"), "3:b:1 4:c:1 5:d:1");
	end_all("--ddf");
	continue_job("", ",'changes':{'mutex':['db']}");
	ck_assert_int_eq(count_kept_stages(), 2);
	end_all("----d");
	check_contains(retry("", "error.message"), "it has succeeded");
	check_contains(retry_with("", ",'from':['a']", "error.message"), "give it again");
	continue_job("", ",'from':['b'],'job':{" PIPELINE "}");
	ck_assert_str_eq(get("[*]", "", "command task.env.V task.limits.db task.resources.mem"),
	    "b:1:1:4194304 b:1:1:4194304 c:1:1:4194304 d:1:1:4194304");
	ck_assert_int_eq(count_kept_stages(), 1);
}
END_TEST

/* Returns a job with three items. If they are wide, they do not fit into its result. The second one is short. */
static const char *
make_items_job(int width, const char *command, int first, const char *second)
{
	return arena_printf(&arena,
	    "'tasks':[{'label':'a','argv':['%s'],'items':['%0*d',%s,'%0*d']},{'label':'b','argv':['b'],'after':['a']}]",
	    command, width, first, second, width, 3);
}

static const char *
compare_items_job(int width, const char *command, int first, const char *second)
{
	return retry_with("",
	    arena_printf(&arena, ",'dry_run':true,'job':{%s}", make_items_job(width, command, first, second)),
	    "error.code stages.a");
}

START_TEST(kept_members_are_compared_at_any_size)
{
	for (int width = 1; width <= 40000; width *= 40000) {
		submit_job(make_items_job(width, "a", 1, "'2'"));
		end_all("dfds");
		ck_assert_str_eq(compare_items_job(width, "a", 1, "'2'"), "-:1");
		ck_assert_str_eq(compare_items_job(width, "a", 1, "null"), "-:1");
		ck_assert_str_eq(compare_items_job(width, "a", 1, "'corrected'"), "-:1");
		ck_assert_str_eq(compare_items_job(width, "a", 1, "'2','more'"), "Invalid:-");
		ck_assert_str_eq(compare_items_job(width, "new", 1, "'2'"), "Changed:-");
		ck_assert_str_eq(compare_items_job(width, "a", 9, "'2'"), "Changed:-");
		continue_job("",
		    arena_printf(&arena, ",'rerun_changed':true,'job':{%s}", make_items_job(width, "a", 9, "'2'")));
		ck_assert_str_eq(get("[*]", "", "member"), "1 2 4");
	}
}
END_TEST

/* w1 is registered, w2 is down, and w3 and w4 were removed. */
START_TEST(retry_leaves_out_removed_workers)
{
	make_worker(NULL);
	make("/zkq/roster/w2", "{}");
	submit_job("'tasks':[{'argv':['a'],'on':'w3'},{'argv':['a'],'on':'w4'},{'argv':['a'],'on':'w2'},"
		   "{'argv':['a'],'on':'w1'}]");
	for (uint32_t number = 1; number <= 4; number++)
		end_member(number, number == 1 ? STATE_LOST : STATE_SKIPPED);
	end_job(true);
	ck_assert_str_eq(retry("", "removed_workers"), "w3 w4");
	adopt(get_string(item_at(0), "retried_as"));
	ck_assert_str_eq(get("[*]", "", "member task.on"), "3:w2 4:w1");
	ck_assert_str_eq(get("", "", "task.removed_workers"), "w3 w4");

	submit_job("'tasks':[{'argv':['a'],'on':'w3'}]");
	end_member(1, STATE_LOST);
	end_job(true);
	check_contains(retry("", "error.message"), "except those that were removed: w3");

	/* A member that was left out would count as done for the member that needs it. */
	submit_job("'tasks':[{'argv':['a'],'on':'w3','label':'a'},{'argv':['b'],'on':'w1','after':['a']}]");
	end_member(1, STATE_LOST);
	end_member(2, STATE_SKIPPED);
	end_job(true);
	adopt(retry("", "retried_as"));
	ck_assert_str_eq(get("[*]", "", "task.on"), "w3 w1");
}
END_TEST

START_TEST(retry_of_some_members_carries_the_others)
{
	char first[ZKQ_ID_SIZE];

	submit_job(PIPELINE);
	strcpy(first, job);
	end_member(2, STATE_FAILED);
	ck_assert_str_eq(retry("/b[1]", "error.code"), "NotEnded");
	end_all("d-fds");
	check_contains(retry("/a", "error.message"), "have succeeded, do not exist, or need members");
	check_contains(retry("/d", "error.message"), "have succeeded, do not exist, or need members");
	continue_job("/b[1]", "");
	ck_assert_str_eq(items_as("left_out stages.b stages.c stages.d"), "b[2]:1:1:-");
	check_contains(get("/b[2]", "", "id"), first);
	ck_assert_str_eq(get("/b[2]", "", "state"), "failed");
	invoke("task.retry", "{'ids':['%s/b[2]']}", first);
	ck_assert_str_eq(items_as("error.code"), "NotEnded");
	end_all("-dsds");
	ck_assert_str_eq(get("", "", "job.counts.failed job.counts.skipped job.members.failed job.members.skipped"),
	    "1:1:3:5");
	ck_assert_str_eq(get("[*]", ",'states':['failed'],'earlier_members':true", "member state"), "3:failed");
	strcpy(job, first);
	ck_assert_str_eq(retry("/b[1]", "existed"), "true");
	continue_job("/b[2]", "");
	ck_assert_str_eq(get("[*]", "", "member after"), "3:- 4:- 5:-");
}
END_TEST

/* Checks that the name of each member of the job leads back to that member, and that no number does. */
static void
check_names(const char *expected)
{
	ck_assert_str_eq(get("[*]", ",'earlier_members':true", "member_name"), expected);
	json_auto_t *members = json_incref(json_object_get(reply, "items"));

	EACH_ITEM (member, members) {
		const char *name = get_string(member, "member_name"), *member_id = get_string(member, "id");

		ck_assert_str_eq(get(arena_printf(&arena, "/%s", name), "", "id"), member_id);
		check_contains(get(arena_printf(&arena, "[%lld]", get_count(member, "member")), "", "error.message"),
		    "JOB/STAGE");
		invoke("task.get", "{'ids':['%s']}", member_id);
		ck_assert_str_eq(items_as("member_name"), name);
	}
}

START_TEST(names_last_through_retries_and_success)
{
	static const char *const outcomes[] = { "ddfds", "--ddf", "----d" };

	submit_job(PIPELINE);
	for (size_t i = 0; i < sizeof outcomes / sizeof *outcomes; i++) {
		if (i > 0)
			continue_job("", "");
		check_names("a b[1] b[2] c d");
		end_all(outcomes[i]);
		check_names("a b[1] b[2] c d");
		check_contains(retry("/a", "error.message"), "--from=STAGE");
	}
	submit_large_job("");
	end_all("dddd");
	check_names("a big[1] big[2] sum");
}
END_TEST

START_TEST(indexes_stay_within_their_stage)
{
	static const char *const rows[][2] = { { "/b", "b[0] b[2] b[4]" }, { "/b[*]", "b[0] b[2] b[4]" },
		{ "/b[1-99]", "b[2] b[4]" }, { "/b[0-8:4]", "b[0] b[4]" }, { "/1[0-6]", "1[5] 1[6]" } };
	static const char *const invalid[] = { "/", "/x", "/b[1]", "/b[5]", "/b[", "/b[]", "/b[0]x", "/c[1]", "/1[4]",
		"/b/c", "[0]/b" };

	submit_job("'tasks':[{'label':'1','noop':true,'array':'5-6'},{'label':'b','noop':true,'array':'0-4:2'},"
		   "{'label':'c','noop':true,'after':['1','b']}]");
	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
		ck_assert_str_eq(get(rows[i][0], "", "member_name"), rows[i][1]);
	for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++)
		ck_assert_str_eq(get(invalid[i], "", "error.code"), "NotFound");
	ck_assert_str_eq(get("/c", "", "needs"), "1, b");
	ck_assert_int_eq(invoke("task.output", "{'id':'%s/b'}", job), ZKQ_EINVAL);
	ck_assert_int_eq(invoke("job.submit",
			     "{'job':{'tasks':[{'argv':['x'],'array':'5-7,9,11-12','receive_each':['%s']}]}}", job),
	    ZKQ_EINVAL);
	check_contains(get_string(json_object_get(reply, "error"), "message"), "pipeline");
	submit_json(arena_printf(&arena, "'after':['%s/b']", job));
	invoke("task.get", "{'ids':['%s']}", id);
	ck_assert_uint_eq(json_array_size(json_object_get(json_object_get(item_at(0), "task"), "after")), 3);
}
END_TEST

/* A worker can end a job's entry and write the job's result, with stages and shared files of its choice. */
START_TEST(forged_job_is_not_retried)
{
	for (int shared = 0; shared < 2; shared++) {
		submit_job("'stages':[{'task':{'argv':['a']},'numbers':'0'}]");
		end_member(0, STATE_FAILED);
		if (shared)
			summary.data.shared = "{\"env\":{\"LD_PRELOAD\":\"evil\"}}";
		else
			summary.data.stages = "[{\"task\":{\"argv\":[\"evil\"]},\"numbers\":\"0\"}]";
		end_job(true);
		check_contains(retry("", "error.message"), "no valid signature");
		check_contains(retry_with("[0]", ",'changes':{'nice':1}", "error.message"), "no valid signature");
	}
}
END_TEST

static void
replace_entry(const char *text)
{
	const struct node entry = find_task(job);
	char path[PATH_BUFFER];

	path_write("/zkq", &entry, false, path, sizeof path);
	ck_assert_int_eq(do_op(OP_SET, path, text, 0), RC_OK);
}

/* The index of the first member would be negative. */
START_TEST(forged_offset_is_refused)
{
	submit_job("'tasks':[{'argv':['a'],'array':'1-3'}]");
	replace_entry("{\"v\":1,\"noop\":true}");
	summary.data.stages = "[{\"task\":{\"argv\":[\"a\"]},\"numbers\":\"1-3\",\"expand\":true,\"offset\":2}]";
	end_all("ddf");
	check_contains(retry_with("", ",'unsigned':true,'changes':{'env':{'A':'a'}}", "error.message"),
	    "stages are invalid");
}
END_TEST

START_TEST(invalid_schedule_is_not_reread)
{
	submit_job("'tasks':[{'argv':['a'],'array':'1-2'}]");
	replace_entry("{\"v\":1,\"noop\":true,\"schedule\":\"nightly\"}");
	end_all("ff");
	do_op(OP_CREATE, QUEUE "/schedules", NULL, 0);

	static const char text[] = "{\"v\":1,\"job\":{\"stages\":[{\"numbers\":\"1-2\",\"offset\":0}]}}";
	const struct node schedule = node_schedule(NODE_SCHEDULE, "default", "nightly");

	make_record(&schedule, &(struct record){ .kind = REC_BYTES, .bytes = { text, sizeof text - 1 } });
	check_contains(retry_with("", ",'unsigned':true,'reread':true", "error.message"), "nightly is invalid");
}
END_TEST

START_TEST(stages_of_a_run_need_no_members)
{
	submit_job("'tasks':[{'label':'a','argv':['a'],'array':'1-3'},{'label':'b','argv':['b'],'after':['a']}]");
	end_all("dddf");
	continue_job("", "");
	end_all("---d");
	reads_sent = 0;
	ck_assert_int_eq(invoke("run.get", "{'ids':['%s']}", job), ZKQ_OK);
	const json_t *run = json_object_get(json_object_get(reply, "runs"), job);
	ck_assert_str_eq(members_of(json_object_get(run, "stages"), "name counts.done"), "a:3 b:1");
	ck_assert_int_le(reads_sent, 2);
}
END_TEST

START_TEST(forged_member_is_not_retried)
{
	kept_as_is = true;
	submit_large_job("");
	end_all("dfdd");
	kept_as_is = false;
	check_contains(retry("", "error.message"), "big[1]: its stored definition has no valid signature");
	check_contains(retry("/big[1]", "error.message"), "no valid signature");
}
END_TEST

static void
export_and_import(void)
{
	json_t *lines = json_array();

	ck_assert_int_eq(invoke("admin.export", "{}"), ZKQ_OK);
	for (size_t i = 0; i < item_count(); i++)
		add_string(lines, get_string(item_at(i), "line"));
	json_t *request = json_pack("{so}", "lines", lines);
	char *text = json_dumps(request, 0);

	zkq_close(handle);
	handle = open_handle("/copy");
	ck_assert_int_eq(zkq_call_sync(handle, "admin.import", text, 0, NULL), ZKQ_OK);
	json_decref(request);
	free(text);
}

START_TEST(import_keeps_jobs_and_their_failures)
{
	submit_job("'tasks':[{'argv':['true'],'array':'1-2'}]");
	/* This job was submitted after the export had read jobs/, so some of its members may be missing. */
	delete_node(node_job(NODE_JOB, "default", job_id.token));
	ck_assert_int_eq(invoke("admin.fsck", "{}"), ZKQ_OK);
	check_contains(items_as("code"), "IncompleteJob");
	submit_job(GRAPH);
	end_member(1, STATE_DONE);
	end_member(2, STATE_FAILED);
	end_member(3, STATE_FAILED);
	remove_result(3);
	/* This member ended after the export had read retry/. */
	ck_assert_int_eq(do_op(OP_DELETE, arena_printf(&arena, QUEUE "/retry/0/e.%s_2.failed", job_id.token), NULL, 0),
	    RC_OK);
	make(QUEUE "/retry/0/e.%s_3.orphans", NULL, job_id.token);
	export_and_import();
	ck_assert(tree_find(ensemble_tree(ensemble),
	    arena_printf(&arena, "/copy/queues/default/retry/0/e.%s_3.orphans", job_id.token)));
	for (int number = 1; number <= 3; number++)
		ck_assert_int_eq(!tree_find(ensemble_tree(ensemble),
				     arena_printf(&arena, "/copy/queues/default/retry/0/e.%s_%d.failed", job_id.token,
					 number)),
		    number == 1);
	ck_assert_int_eq(invoke("task.list", "{'members':true}"), ZKQ_OK);
	ck_assert_str_eq(items_as("member"), "4 5 6");
	ck_assert_str_eq(get("/merge", "", "command"), "merge");
	ck_assert_int_eq(invoke("admin.fsck", "{}"), ZKQ_OK);
	ck_assert_int_eq(get_int(reply, "errors", -1), 0);
}
END_TEST

static const char *
get_stages(const char *more, const char *paths)
{
	ck_assert_int_eq(invoke("job.get", "{'id':'%s'%s}", job, more), ZKQ_OK);
	json_auto_t *plain = reply;
	reply = layout_apply("job.get", NULL, plain);
	return members_of(json_object_get(reply, "stages"), paths);
}

START_TEST(stages_have_a_character_for_each_member)
{
	submit_job("'defaults':{'argv':['true']},'tasks':[{'label':'b','after':['a']},{'label':'a','array':'2-10:2'}]");
	end_member(2, STATE_DONE);
	end_member(4, STATE_FAILED);
	end_member(8, STATE_CANCELLED);
	ck_assert_str_eq(get_stages("", "name numbers states failed"), "a:2-10:2:dfwcw:1 b:11:w:0");
	ck_assert_str_eq(members_of(json_object_get(get_element(reply, "stages", 0), "errors"), "member count"), "4:1");
	ck_assert_str_eq(get_string(reply, "kind"), "graph");
	ck_assert_str_eq(get_stages(",'first':3,'last':9", "numbers states"), "4-8:2:fwc :");
	end_member(6, STATE_DONE);
	end_member(10, STATE_TIMEOUT);
	end_member(11, STATE_SKIPPED);
	end_job(true);
	ck_assert_str_eq(get_stages("", "states done skipped"), "dfdcf:2:1 c:0:1");
	ck_assert_int_eq(get_int(reply, "done", 0), 2);
	ck_assert_int_eq(get_int(reply, "skipped", 0), 2);
	ck_assert_int_eq(invoke("job.get", "{'id':'%s','first':2,'last':1}", job), ZKQ_EREQUEST);
	ck_assert_int_eq(invoke("job.get", "{'id':'nothing'}"), ZKQ_ENOENT);
	submit_one();
	ck_assert_int_eq(invoke("job.get", "{'id':'%s'}", id), ZKQ_OK);
	ck_assert_str_eq(members_of(json_object_get(reply, "stages"), "name size states"), "true:1:w");
}
END_TEST

START_TEST(stages_of_a_large_definition)
{
	json_t *request = json_pack("{s{s[{ss s[s] s[]} {ss s[s] s[s]}]}}", "job", "tasks", "label", "a", "argv",
	    "echo", "items", "label", "b", "argv", "true", "after", "a");
	json_t *tasks = json_object_get(json_object_get(request, "job"), "tasks");
	char *answer;

	for (int i = 0; i < 100; i++)
		add_string(json_object_get(json_array_get(tasks, 0), "items"), arena_printf(&arena, "%01000d", i));
	char *text = json_dumps(request, 0);
	ck_assert_int_eq(zkq_call_sync(handle, "job.submit", text, 0, &answer), ZKQ_OK);
	json_t *accepted = json_loads(answer, 0, NULL);
	adopt(get_string(accepted, "id"));
	ck_assert_ptr_null(strstr(summary.data.stages, "items"));
	ck_assert_str_eq(get_stages("", "name size"), "a:100 b:1");
	json_decref(accepted);
	json_decref(request);
	free(answer);
	free(text);
}
END_TEST

static const char *
list_jobs(const char *more)
{
	ck_assert_int_eq(invoke("task.list", "{'scope':'all'%s}", more), ZKQ_OK);
	ck_assert_int_eq(get_count(reply, "matching"), (long long)json_array_size(json_object_get(reply, "items")));
	return items_as("state job.try job.size job.kept");
}

START_TEST(a_job_and_its_retries_are_one)
{
	char first[ZKQ_ID_SIZE], last[ZKQ_ID_SIZE];

	submit_job(PIPELINE);
	strcpy(first, job);
	const struct task_id first_id = job_id;

	end_all("dffds");
	continue_job("", "");
	ck_assert_str_eq(get_stages("", "name states kept"), "a:d:1 b:ww:0 c:w:0 d:w:0");
	ck_assert_str_eq(list_jobs(""), "waiting:2:4:1");
	end_all("-dfds");
	continue_job("", "");
	end_all("--ddd");
	strcpy(last, job);
	ck_assert_str_eq(list_jobs(""), "done:3:3:2");
	ck_assert_str_eq(list_jobs(",'states':['failed']"), "");
	ck_assert_str_eq(list_jobs(",'earlier_tries':true"), "done:3:3:2 failed:2:4:1 failed:-:5:-");

	strcpy(job, first);
	ck_assert_str_eq(get_stages("", "name states kept"), "a:d:1 b:dd:1 c:d:0 d:d:0");
	ck_assert_str_eq(get_string(reply, "id"), last);
	ck_assert_int_eq(get_count(reply, "done"), 5);
	check_contains(get_string(get_element(reply, "stages", 0), "id"), first_id.token);
	ck_assert_str_eq(get_stages(",'exact':true", "states"), "d ff d c");
	ck_assert_str_eq(members_of(json_object_get(reply, "tries"), "state"), "failed failed done");
	ck_assert_str_eq(members_of(json_object_get(get_element(reply, "stages", 1), "errors"), "member count"), "2:2");

	/* The stages outlast the try in which they ran. */
	delete_node(node_of_token(NODE_RESULT, "default", first_id.seg, first_id.token));
	strcpy(job, last);
	ck_assert_str_eq(get_stages("", "name states kept"), "a:d:1 b:dd:1 c:d:0 d:d:0");
	ck_assert_ptr_null(get_string(get_element(reply, "stages", 0), "id"));
}
END_TEST

START_TEST(a_square_of_a_large_job_has_the_worst_state)
{
	submit_job("'tasks':[{'argv':['true'],'array':'1-6001'}]");
	end_member(1, STATE_DONE);
	end_member(2, STATE_DONE);
	end_member(3, STATE_DONE);
	end_member(6, STATE_FAILED);
	get_stages("", "size");
	const char *states = get_string(json_array_get(json_object_get(reply, "stages"), 0), "states");
	ck_assert_int_eq(get_int(reply, "per_square", 0), 2);
	ck_assert_uint_eq(strlen(states), 3001);
	ck_assert_int_eq(strncmp(states, "dwfw", 4), 0);
	ck_assert_str_eq(get_stages(",'first':3,'last':6", "states"), "dwwf");
}
END_TEST

static void
make_drained_worker(const char *name, const char *tag)
{
	static const char *const queues[] = { "default" };
	const struct node worker = node_of_worker(NODE_WORKER, name), drain = node_of_worker(NODE_DRAIN_WORKER, name);
	const struct node assignment = node_assignment(name, "abcdefgh");

	make_record(&worker,
	    &(struct record){ .kind = REC_WORKER,
		.worker = { .inc = "abcdefgh",
		    .r = 1,
		    .slots = 1,
		    .queues = queues,
		    .queue_count = 1,
		    .process = { .host = name, .boot = "b", .pid = 1 } } });
	make_record(&assignment,
	    &(struct record){ .kind = REC_REPORT,
		.report = { .lost_after_ms = 30000,
		    .r = 1,
		    .slots = 1,
		    .draining = true,
		    .process = { .host = name, .boot = "b", .pid = 1 } } });
	make("/zkq/assign/%s.abcdefgh/live-1", "", name);
	make_record(&drain,
	    &(struct record){
		.kind = REC_DRAIN, .drain = { .tag = tag, .task = task_id_of("default", 0, "aaaaaaaaaaaa") } });
}

START_TEST(rolling_run_takes_over_only_its_own_drains)
{
	const char *request = "{'dry_run':true,'job':{'all_workers':true,'drained':true,'tasks':[{'argv':['true']}]}}";

	make_worker(NULL);
	ck_assert_int_eq(invoke("job.submit", "%s", request), ZKQ_OK);
	const json_t *stage = json_array_get(json_object_get(json_object_get(reply, "job"), "stages"), 0);
	make_drained_worker("w2", get_string(json_object_get(stage, "task"), "drain"));
	make_drained_worker("w3", "0123456789abcdef");
	ck_assert_int_eq(invoke("job.submit", "%s", request), ZKQ_ENOENT);
	ck_assert_str_eq(get_string(json_object_get(reply, "error"), "message"),
	    "worker w3 is draining; resume or repair it, or add --not-on=w3");
}
END_TEST

int
main(void)
{
	return RUN_TESTS("job", stages_of_a_run_need_no_members, rolling_run_takes_over_only_its_own_drains,
	    prefetched_member_explains_its_job, members_by_number, a_job_is_one_item,
	    member_of_a_large_held_job_is_held, failures_are_found_without_reading_other_results,
	    removed_results_are_reported, wait_reports_progress, changes_go_to_the_job_or_to_its_members,
	    retry_repeats_what_is_not_done, retry_from_the_results_of_members, retry_leaves_out_removed_workers,
	    retry_of_some_members_carries_the_others, corrections_last_and_earlier_stages_stay_available,
	    kept_members_are_compared_at_any_size, names_last_through_retries_and_success,
	    indexes_stay_within_their_stage, forged_job_is_not_retried, forged_offset_is_refused,
	    invalid_schedule_is_not_reread, forged_member_is_not_retried, import_keeps_jobs_and_their_failures,
	    stages_have_a_character_for_each_member, stages_of_a_large_definition,
	    a_square_of_a_large_job_has_the_worst_state, a_job_and_its_retries_are_one);
}
