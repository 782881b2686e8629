/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the methods for schedules. */
#include "config.h"

#include <stdlib.h>

#include "codec/time.h"
#include "core/util/alloc.h"
#include "lib/methods/schedule/record.h"
#include "tests/lib/fixture.h"

#define SCHEDULES "/zkq/queues/default/schedules"
#define TASK "'task':{'argv':['true']}"

static int
set_schedule(const char *name, const char *times)
{
	return invoke("schedule.set", "{'name':'%s','times':'%s','zone':'UTC'," TASK ",'timeout_seconds':600}", name,
	    times);
}

static int
change(const char *method)
{
	return invoke(method, "{'name':'nightly','timeout_seconds':600}");
}

static const char *
list_schedules(const char *members)
{
	ck_assert_int_eq(invoke("schedule.list", "{'history':20}"), ZKQ_OK);
	return items_as(members);
}

static int32_t
parent_version(void)
{
	return tree_find(ensemble_tree(ensemble), SCHEDULES)->stat.version;
}

/* Changes the schedule, and returns a member of its task, or of its first stage, as JSON. */
static const char *
set_and_get(const char *members, const char *key)
{
	static char text[200];

	ck_assert_int_eq(invoke("schedule.set", "{'name':'n','times':'@daily','zone':'UTC',%s}", members), ZKQ_OK);
	const json_t *record = json_object_get(reply, "schedule"), *job = json_object_get(record, "job");
	const json_t *value =
	    json_object_get(json_object_get(job ? get_element(job, "stages", 0) : record, "task"), key);
	text[json_dumpb(value, text, sizeof text - 1, JSON_COMPACT | JSON_SORT_KEYS | JSON_ENCODE_ANY)] = '\0';
	for (char *at = text; (at = strchr(at, '"'));)
		*at = '\'';
	return text;
}

START_TEST(all_workers_has_an_alternative)
{
	ck_assert_int_eq(
	    invoke("schedule.set",
		"{'name':'a','times':'@daily','zone':'UTC','job':{'all_workers':true,'tasks':[{'argv':['a']}]}}"),
	    ZKQ_EINVAL);
	ck_assert_ptr_nonnull(strstr(get_string(json_object_get(reply, "error"), "message"), "only a stored job"));
}
END_TEST

START_TEST(options_outlast_the_definition)
{
	static const char *const steps[][3] = {
		{ "'job':{'defaults':{'env':{'DRY':'1'},'not_on':['file'],'gpus':1},'tasks':[{'argv':['a']}]},"
		  "'options':{'env':{'T':'prod'},'not_on':['a'],'mutex':'db'}",
		    "env", "{'DRY':'1','T':'prod'}" },
		{ "'options':{'not_on':['b']}", "not_on", "['b','file']" },
		{ "'options':{'mutex':'disk'}", "limits", "{'db':1,'disk':1}" },
		{ "'options':{'gpus':0,'max_running':1}", "resources", "" },
		{ "'overlap':'queue'", "not_on", "['b','file']" },
		{ "'keep':true,'job':{'tasks':[{'argv':['a'],'env':{'T':'test'}}]}", "env", "{'T':'prod'}" },
		{ "'keep':true,'task':{'argv':['b'],'not_on':['script']}", "not_on", "['b','script']" },
		{ "'task':{'argv':['b']}", "env", "" },
	};

	for (size_t i = 0; i < sizeof steps / sizeof *steps; i++)
		ck_assert_str_eq(set_and_get(steps[i][0], steps[i][1]), steps[i][2]);
	set_and_get("'options':{'priority':5}", "priority");
	ck_assert(!get_bool(reply, "changed"));
	ck_assert_str_eq(set_and_get("'keep':true,'task':{'argv':['b'],'priority':1}", "priority"), "5");
	ck_assert_int_eq(invoke("schedule.set", "{'name':'n','options':{'files_base64':'AAAA'}}"), ZKQ_EINVAL);
}
END_TEST

START_TEST(invalid_schedules)
{
	static const char *const cases[][2] = {
		{ "'zone':'UTC'," TASK, "times: missing" },
		{ "'times':'30 2','zone':'UTC'," TASK, "times: 2 fields instead of five" },
		{ "'times':'@daily','zone':'../UTC'," TASK, "zone: '../UTC' is not a time zone" },
		{ "'times':'@daily','zone':'UTC'", "task: missing" },
		{ "'times':'@daily','zone':'UTC','task':{}", "argv: missing" },
		{ "'times':'@daily','zone':'UTC','task':{'argv':['true'],'idempotency_key':'k'}", "idempotency_key: " },
		{ "'times':'@daily','zone':'UTC','task':{'argv':['true'],'start_in':1}", "start_within" },
	};

	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		ck_assert_int_eq(invoke("schedule.check", "{'name':'nightly',%s}", cases[i][0]), ZKQ_EINVAL);
		ck_assert_msg(strstr(zkq_last_error(), cases[i][1]), "%s", zkq_last_error());
	}
	ck_assert_int_eq(set_schedule("not.ly", "@daily"), ZKQ_EREQUEST);
	ck_assert_int_eq(invoke("schedule.check",
			     "{'name':'a','times':'@daily','zone':'UTC','task':{'argv':['true'],'priority':7}}"),
	    ZKQ_OK);
	/* The task has its priority, but no submitter and no time. */
	const json_t *task = json_object_get(json_object_get(reply, "schedule"), "task");
	ck_assert_int_eq(get_int(task, "priority", 0), 7);
	ck_assert(!json_object_get(task, "by") && !json_object_get(task, "at"));
	ck_assert_int_eq(reads_sent + writes_sent, 0);
}
END_TEST

static const char *
runs_in_berlin(const char *times, int64_t after_ms, int count)
{
	const struct rec_schedule record = {
		.times = times, .zone = "Europe/Berlin", .rule = "CET-1CEST,M3.5.0,M10.5.0/3"
	};
	char why[CRON_EXPR_WHY_SIZE];
	struct calendar calendar;
	json_t *object = json_object();

	ck_assert(schedule_calendar(&record, "x", &calendar.times, &calendar.zone, why));
	put_upcoming(object, &calendar, after_ms, count);
	const char *text = members_of(json_object_get(object, "upcoming"), "at code");
	json_decref(object);
	return text;
}

START_TEST(daylight_saving_time)
{
	const int64_t march_ms = 1806111000000, october_ms = march_ms + 217 * 24 * HOUR_MS; /* 2027-03-27 01:30 UTC */

	ck_assert_str_eq(runs_in_berlin("30 2 * * *", march_ms - 1, 3),
	    "2027-03-27T02:30:00.000+01:00:- 2027-03-28T03:00:00.000+02:00:TimeMoved 2027-03-29T02:30:00.000+02:00:-");
	ck_assert_str_eq(runs_in_berlin("30 2 * * *", october_ms, 2),
	    "2027-10-31T02:30:00.000+02:00:TimeRepeated 2027-11-01T02:30:00.000+01:00:-");
	/* With a wildcard, every half hour that clocks show counts: none in the gap, and each twice in autumn. */
	ck_assert_str_eq(runs_in_berlin("*/30 2 28,31 3,10 *", march_ms, 1),
	    "2027-03-31T02:00:00.000+02:00:TimeSkipped");
	ck_assert_str_eq(runs_in_berlin("*/30 2 28,31 3,10 *", october_ms, 4),
	    "2027-10-31T02:00:00.000+02:00:TimeRepeated 2027-10-31T02:30:00.000+02:00:TimeRepeated "
	    "2027-10-31T02:00:00.000+01:00:TimeRepeated 2027-10-31T02:30:00.000+01:00:TimeRepeated");
}
END_TEST

START_TEST(set_and_pause)
{
	ck_assert_int_eq(invoke("schedule.set",
			     "{'name':'nightly','times':'@yearly','zone':'UTC'," TASK ",'dry_run':true}"),
	    ZKQ_OK);
	ck_assert_str_eq(list_schedules("name"), "");
	ck_assert_int_eq(set_schedule("nightly", "@yearly"), ZKQ_OK);
	ck_assert(get_bool(reply, "changed") && !get_bool(reply, "existed"));
	ck_assert_int_eq(parent_version(), 1); /* the leader watches it */
	ck_assert_int_eq(set_schedule("nightly", "@yearly"), ZKQ_OK);
	ck_assert(!get_bool(reply, "changed"));
	ck_assert_int_eq(parent_version(), 1);
	ck_assert_int_eq(invoke("schedule.set", "{'name':'nightly','times':'@every 10h'}"), ZKQ_OK);
	ck_assert_uint_eq(json_array_size(json_object_get(reply, "changes")), 1);
	ck_assert_int_eq(set_schedule("b", "@daily"), ZKQ_OK);
	ck_assert_int_eq(invoke("schedule.pause", "{'name':'nightly','reason':'disk'}"), ZKQ_OK);
	ck_assert_int_eq(invoke("schedule.pause", "{'name':'nightly','reason':'swap'}"), ZKQ_OK);
	ck_assert_str_eq(list_schedules("name times paused paused_reason"),
	    "b:@daily:false:- nightly:@every 10h:true:swap");
	ck_assert_ptr_null(get_string(item_at(1), "next"));
	ck_assert_int_eq(change("schedule.resume"), ZKQ_OK);
	ck_assert(get_bool(reply, "changed"));
	ck_assert_int_eq(change("schedule.resume"), ZKQ_OK);
	ck_assert(!get_bool(reply, "changed"));
	ck_assert_int_eq(parent_version(), 6);
	ck_assert_int_eq(invoke("schedule.set", "{'name':'a','queue':'nosuch','times':'@daily'," TASK "}"),
	    ZKQ_ENOQUEUE);
	ck_assert_int_eq(invoke("schedule.list", "{'queue':'nosuch'}"), ZKQ_ENOQUEUE);
}
END_TEST

static int reads_before_write;

static void
replace_command_before_write(void)
{
	if (reads_sent < reads_before_write)
		return;
	world = NULL;
	do_op(OP_SET, SCHEDULES "/nightly",
	    "{\"v\":1,\"times\":\"@daily\",\"zone\":\"UTC\",\"task\":{\"argv\":[\"newer\"]}}", 0);
}

/* Changing only the times must not bring back a command that another client has just replaced. */
START_TEST(concurrent_change)
{
	ck_assert_int_eq(set_schedule("nightly", "@daily"), ZKQ_OK);
	reads_sent = 0;
	/* Without a change, the call ends where it would write. */
	ck_assert_int_eq(invoke("schedule.set", "{'name':'nightly','times':'@daily','dry_run':true}"), ZKQ_OK);
	reads_before_write = reads_sent;
	reads_sent = 0;
	world = replace_command_before_write;
	ck_assert_int_eq(invoke("schedule.set", "{'name':'nightly','times':'@hourly'}"), ZKQ_EBUSY);
	ck_assert_ptr_nonnull(strstr(tree_find(ensemble_tree(ensemble), SCHEDULES "/nightly")->blob->data, "newer"));
}
END_TEST

START_TEST(name_in_two_queues)
{
	make_queue("render", "{\"v\":1}");
	ck_assert_int_eq(invoke("schedule.set",
			     "{'name':'nightly','queue':'render','times':'@daily','zone':'UTC'," TASK "}"),
	    ZKQ_OK);
	ck_assert_int_eq(change("schedule.pause"), ZKQ_OK);
	ck_assert_str_eq(get_string(reply, "queue"), "render");
	ck_assert_int_eq(set_schedule("nightly", "@daily"), ZKQ_OK);
	ck_assert_int_eq(change("schedule.remove"), ZKQ_EREQUEST);
	ck_assert_str_eq(list_schedules("queue removed"), "default:- render:-");
}
END_TEST

/* A leader that only removes schedules. */
static void
delete_when_removed(void)
{
	const struct znode *schedule = tree_find(ensemble_tree(ensemble), SCHEDULES "/nightly");

	if (schedule && strstr(schedule->blob->data, "\"removed\":true"))
		do_op(OP_DELETE, SCHEDULES "/nightly", NULL, 0);
}

START_TEST(removal)
{
	ck_assert_int_eq(set_schedule("nightly", "@daily"), ZKQ_OK);
	ck_assert_int_eq(change("schedule.remove"), ZKQ_OK); /* without a leader, it does not wait */
	ck_assert_str_eq(list_schedules("name removed next"), "nightly:true:-");
	ck_assert_int_eq(invoke("queue.remove", "{'queue':'default'}"), ZKQ_EBUSY);
	/* Setting it again before the leader has acted keeps it. */
	ck_assert_int_eq(set_schedule("nightly", "@daily"), ZKQ_OK);
	ck_assert_str_eq(list_schedules("removed"), "-");
	make("/zkq/candidates/f123456789abcdef0123456789abcdef-n_0000000003",
	    "{\"v\":1,\"name\":\"d1\",\"host\":\"h\",\"pid\":1,\"ready\":true}");
	ck_assert_int_eq(invoke("schedule.remove", "{'name':'nightly','timeout_seconds':0.5}"), ZKQ_ETIMEOUT);
	ck_assert_ptr_nonnull(strstr(zkq_last_error(), "creates no more tasks"));
	ck_assert_int_eq(set_schedule("nightly", "@daily"), ZKQ_OK);
	world = delete_when_removed;
	ck_assert_int_eq(change("schedule.remove"), ZKQ_OK);
	ck_assert_int_eq(change("schedule.remove"), ZKQ_ENOENT);
	ck_assert_int_eq(change("schedule.pause"), ZKQ_ENOENT);
}
END_TEST

/* A team can write any data, but must not keep the administrator from removing its schedule. */
START_TEST(removal_of_a_padded_schedule)
{
	static const struct {
		const char *path, *before, *after;
	} rows[] = {
		{ SCHEDULES "/nightly", "{\"v\":1,\"times\":\"@daily\",\"task\":{\"noop\":true},\"x\":\"", "\"}" },
		{ SCHEDULES "/nightly", "{\"v\":1,\"times\":\"@daily\",\"task\":{\"noop\":true},\"given\":{\"x\":\"",
		    "\"}}" },
		{ SCHEDULES, "{\"v\":1,\"changes\":[{\"by\":\"", "\"}]}" },
		{ SCHEDULES, "{\"v\":1,\"changes\":[{\"reason\":\"", "\"}]}" },
	};

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		char *data = xasprintf("%s%*s%s", rows[i].before, REQUEST_BYTES_MAX, "", rows[i].after);

		reset_fixture();
		ck_assert_int_eq(set_schedule("nightly", "@daily"), ZKQ_OK);
		ck_assert_int_eq(do_op(OP_SET, rows[i].path, data, 0), RC_OK);
		free(data);
		ck_assert_msg(change("schedule.remove") == ZKQ_OK, "row %zu: %s", i, zkq_last_error());
		ck_assert_str_eq(list_schedules("name removed"), "nightly:true");
	}
}
END_TEST

START_TEST(setting_moves_between_stages)
{
	static const char *const jobs[] = {
		"{'label':'a','argv':['true'],'retries':3},{'label':'b','argv':['true']}",
		"{'label':'a','argv':['true']},{'label':'b','argv':['true'],'retries':3}",
		"{'label':'new','argv':['true']},{'label':'a','argv':['true']},"
		"{'label':'b','argv':['true'],'retries':3}",
	};

	for (size_t i = 0; i < sizeof jobs / sizeof *jobs; i++) {
		ck_assert_int_eq(invoke("schedule.set",
				     "{'name':'n','times':'@daily','zone':'UTC','job':{'tasks':[%s]}}", jobs[i]),
		    ZKQ_OK);
		ck_assert_int_eq(contains_string(json_object_get(reply, "changes"), "retries"), i == 1);
	}
}
END_TEST

/* Without its file, only the rules that a schedule stores are known, and those begin in 2026. */
START_TEST(zone_file_is_missing)
{
	ck_assert_int_eq(invoke("schedule.set", "{'name':'tokyo','times':'@daily','zone':'Asia/Tokyo'," TASK "}"),
	    ZKQ_OK);
	setenv("TZDIR", "/dev/null", 1);
	ck_assert_int_eq(invoke("schedule.run", "{'name':'tokyo','scheduled_time':'2020-01-01T15:00:00Z'}"),
	    ZKQ_EINVAL);
	ck_assert_ptr_nonnull(strstr(zkq_last_error(), "tzdata-legacy)"));
	ck_assert_int_eq(invoke("schedule.run", "{'name':'tokyo'}"), ZKQ_OK);
	ck_assert_int_eq(set_schedule("utc", "@daily"), ZKQ_OK);
	ck_assert_int_eq(invoke("schedule.run", "{'name':'utc','scheduled_time':'2020-01-01T00:00:00Z'}"), ZKQ_OK);

	setenv("TZ", "Asia/Tokyo", 1);
	ck_assert_int_eq(invoke("job.submit", "{'job':{'tasks':[{'label':'a','argv':['true']}]}}"), ZKQ_OK);
	ck_assert_str_eq(members_of(json_object_get(reply, "warnings"), "code"), "UnknownZone");
	unsetenv("TZ");
	unsetenv("TZDIR");
}
END_TEST

START_TEST(manual_run)
{
	ck_assert_int_eq(change("schedule.run"), ZKQ_ENOENT);
	ck_assert_int_eq(set_schedule("nightly", "@yearly"), ZKQ_OK);
	ck_assert_int_eq(change("schedule.run"), ZKQ_OK);
	ck_assert_int_eq(invoke("task.list", "{'ids':['%s']}", get_string(reply, "id")), ZKQ_OK);
	ck_assert_str_eq(items_as("task.argv task.schedule"), "[\"true\"]:nightly");
	ck_assert_ptr_nonnull(get_string(json_object_get(item_at(0), "task"), "scheduled_time"));
	ck_assert_int_eq(parent_version(), 1);
	make(SCHEDULES "/hand", "{}");
	ck_assert_int_eq(invoke("schedule.run", "{'name':'hand'}"), ZKQ_EINVAL);
}
END_TEST

START_TEST(cursor_of_the_leader)
{
	char cursor[300], at[25], earlier[25];

	time_write(link_wall_ms() - 35 * HOUR_MS, earlier);
	time_write(link_wall_ms() - 25 * HOUR_MS, at);
	ck_assert_int_eq(set_schedule("nightly", "@every 10h"), ZKQ_OK);
	snprintf(cursor, sizeof cursor,
	    "{\"at\":\"%s\",\"times\":\"@every 10h\",\"zone\":\"UTC\",\"created\":7,\"skipped\":2,\"missed\":1,"
	    "\"last\":["
	    "{\"at\":\"%s\",\"detail\":\"full\"},{\"at\":\"%s\",\"id\":\"default.0.k3v9q7xa2m4t\"}]}",
	    at, earlier, at);
	make("/zkq/queues/default/cursors/nightly", cursor);
	ck_assert_str_eq(list_schedules("created skipped missed"), "7:2:1");
	ck_assert_str_eq(members_of(json_object_get(item_at(0), "last"), "id detail"),
	    "default.0.k3v9q7xa2m4t:- -:full");
	ck_assert_int_lt(get_time(item_at(0), "next"), link_wall_ms());
	/* Other times count from the change, and the reply says what is dropped. */
	ck_assert_int_eq(set_schedule("nightly", "@every 11h"), ZKQ_OK);
	ck_assert_ptr_nonnull(get_string(reply, "dropped_since"));
	list_schedules("name");
	ck_assert_int_gt(get_time(item_at(0), "next"), link_wall_ms());
	make(SCHEDULES "/hand", "{\"times\":\"@daily\"}");
	ck_assert_str_eq(list_schedules("times invalid_reason"), "-:task: missing @every 11h:-");
	ck_assert_int_eq(invoke("schedule.remove", "{'name':'hand'}"), ZKQ_OK);
	ck_assert_str_eq(list_schedules("times removed"), "@yearly:true @every 11h:-");
}
END_TEST

static int64_t
summary_count(const char *key)
{
	ck_assert_int_eq(invoke("task.list", "{'scope':'recent','summary':true}"), ZKQ_OK);
	return get_int(reply, key, -1);
}

START_TEST(overdue_schedule)
{
	ck_assert_int_eq(set_schedule("nightly", "@every 1m"), ZKQ_OK);
	ck_assert_int_eq(summary_count("schedules_overdue"), 0);
	agenda_run(&agenda, agenda.now_us + 1000 * HOUR_MS);
	ck_assert_str_eq(list_schedules("overdue"), "true");
	ck_assert_int_eq(summary_count("schedules_overdue"), 1);
}
END_TEST

START_TEST(full_queue)
{
	for (int i = 0; i < 1000; i++)
		make(SCHEDULES "/s%d", "{}", i);
	ck_assert_int_eq(set_schedule("nightly", "@daily"), ZKQ_ESIZE);
	ck_assert_ptr_nonnull(strstr(zkq_last_error(), "the queue default has the maximum of 1000 schedules"));
	ck_assert_int_eq(set_schedule("s7", "@daily"), ZKQ_OK);
	/* So many are only counted. */
	reads_sent = 0;
	ck_assert_int_eq(summary_count("schedules"), 1000);
	ck_assert_int_lt(reads_sent, 100);
}
END_TEST

START_TEST(lost_replies)
{
	ensemble_conf(ensemble)->lose_reply_ppm = 300000;
	for (int i = 0; i < 10; i++) {
		char times[32];

		snprintf(times, sizeof times, "@every %dh", i + 1);
		ck_assert_int_eq(set_schedule("nightly", times), ZKQ_OK);
		ck_assert(get_bool(reply, "changed"));
		ck_assert_int_eq(change("schedule.pause"), ZKQ_OK);
		ck_assert_int_eq(change("schedule.resume"), ZKQ_OK);
		ck_assert(get_bool(reply, "changed"));
	}
	ck_assert_int_eq(change("schedule.remove"), ZKQ_OK);
	ensemble_conf(ensemble)->lose_reply_ppm = 0;
	ck_assert_str_eq(list_schedules("times removed paused"), "@every 10h:true:false");
}
END_TEST

int
main(void)
{
	return RUN_TESTS("schedule", all_workers_has_an_alternative, options_outlast_the_definition, invalid_schedules,
	    daylight_saving_time, set_and_pause, concurrent_change, name_in_two_queues, removal,
	    removal_of_a_padded_schedule, setting_moves_between_stages, zone_file_is_missing, manual_run,
	    cursor_of_the_leader, overdue_schedule, full_queue, lost_replies);
}
