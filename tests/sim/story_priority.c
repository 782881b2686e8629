/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of the order in which tasks of different priorities start. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "small.h"

#include "core/placement/round.h"
#include "core/tree/kept_slot.h"
#include "story.h"

#define TASK_MS 3000 /* too long for a worker to ask for prefetched tasks */
#define SERIALS_MAX 4096

static struct story *story;
static struct cluster *cluster;
static struct actor *user;
static char letters[SERIALS_MAX]; /* the letter that stands for each task in expect_order(); 0 = none */

static void
set_run_time(int64_t ms)
{
	cluster->conf.task_min_us = cluster->conf.task_max_us = ms * 1000;
}

/* Starts one worker, which serves the queues "default" and "second". */
static void
begin(int slots)
{
	struct cluster_conf conf;

	story_conf(&conf);
	conf.workers = 1;
	conf.slots = slots;
	conf.several_queues = true;
	story = story_begin(&conf);
	cluster = story_cluster(story);
	user = story_actor(story, "s1");
	memset(letters, 0, sizeof letters);
	set_run_time(TASK_MS);
	person_create_queue(cluster, "second");
	story_run_ms(story, 1000);
}

/* Gives the letter to the tasks from "first" to the latest, waits until they are accepted, and returns "first". */
static uint64_t
name_tasks(uint64_t first, char letter)
{
	ck_assert_uint_lt(cluster->next_serial, SERIALS_MAX);
	for (uint64_t serial = first; serial <= cluster->next_serial; serial++)
		letters[serial] = letter;
	story_run_ms(story, 100);
	return first;
}

/* fields are further JSON members of the tasks, each with a leading comma. Returns the serial number of the first. */
static uint64_t
submit(char letter, const char *queue, int priority, int count, const char *fields)
{
	const struct wanted wanted = { .count = count,
		.batch = count > 1,
		.priority = priority,
		.queue = queue,
		.asks = fields,
		.says_class = true };

	return name_tasks(user_submit_as(user, &wanted), letter);
}

static uint64_t
submit_job(char letter, const char *job)
{
	return name_tasks(user_submit_job(user, job), letter);
}

/* Returns the id of a task, in a static buffer. */
static const char *
id_of(uint64_t serial)
{
	static char id[64];

	ck_assert(invariant_accepted(cluster->invariant, serial, id));
	return id;
}

/* Submits an urgent task that depends on another. kind is "after" or "after_fail". */
static uint64_t
submit_successor(const char *queue, const char *kind, uint64_t predecessor)
{
	char fields[100];

	snprintf(fields, sizeof fields, ",\"%s\":[\"%s\"]", kind, id_of(predecessor));
	return submit('H', queue, 9, 1, fields);
}

/* Returns the letters of the tasks that have started, in that order and in a static buffer. */
static const char *
start_order(void)
{
	static const char prefix[] = "w1: starts t";
	static char order[SERIALS_MAX];
	int count = 0;

	for (int i = 0; i < story_lines(story); i++) {
		const char *line = story_line(story, i);

		if (strncmp(line, prefix, strlen(prefix)) == 0 && letters[atoi(line + strlen(prefix))])
			order[count++] = letters[atoi(line + strlen(prefix))];
	}
	order[count] = '\0';
	return order;
}

/* Runs all tasks, checks the order of their starts, and ends the scenario. */
static void
expect_order(const char *order)
{
	story_drain(story);
	ck_assert_str_eq(start_order(), order);
	story_end(story);
}

/* ---- slots that are kept for successors ---- */

#define URGENT "'priority':9"
#define PIPELINE \
	"{'stages':[{'numbers':'1','task':{" URGENT "}},{'numbers':'2','task':{" URGENT ",'needs':'1'}}," \
	"{'numbers':'3','task':{" URGENT ",'needs':'2'}}]}"

enum succession {
	STAGES,
	MAX_RUNNING,
	AFTER_CHAIN,
	CHAIN_ACROSS_QUEUES,
	AFTER_FAIL,
	TASK_AFTER_JOB,
	JOB_AFTER_TASK,
	SUCCESSIONS
};

/* Submits three urgent tasks that run one after another. */
static void
submit_succession(enum succession succession)
{
	char job[200];

	switch (succession) {
	case STAGES:
		submit_job('H', PIPELINE);
		break;
	case MAX_RUNNING:
		submit_job('H', "{'max_running':1,'stages':[{'numbers':'1-3','task':{" URGENT "}}]}");
		break;
	case AFTER_CHAIN:
		submit_successor("default", "after",
		    submit_successor("default", "after", submit('H', "default", 9, 1, "")));
		break;
	case CHAIN_ACROSS_QUEUES:
		submit_successor("default", "after",
		    submit_successor("second", "after", submit('H', "default", 9, 1, "")));
		break;
	case AFTER_FAIL:
		submit_successor("default", "after",
		    submit_successor("default", "after_fail", submit('H', "default", 9, 1, ",\"ends\":\"1\"")));
		break;
	case TASK_AFTER_JOB:
		submit_successor("default", "after",
		    submit_job('H', "{'stages':[{'numbers':'1-2','task':{" URGENT "}}]}"));
		break;
	default:
		snprintf(job, sizeof job, "{'after':['%s'],'stages':[{'numbers':'1-2','task':{" URGENT "}}]}",
		    id_of(submit('H', "default", 9, 1, "")));
		submit_job('H', job);
	}
}

START_TEST(urgent_successors_keep_the_slot)
{
	begin(1);
	submit_succession(_i);
	submit('l', "second", 1, 3, "");
	expect_order("HHHlll");
}
END_TEST

/* The other slots of the worker go to the tasks of low priority. */
START_TEST(limited_job_keeps_only_its_own_slots)
{
	begin(3);
	submit_job('H', "{'max_running':2,'stages':[{'numbers':'1-6','task':{" URGENT "}}]}");
	submit('l', "second", 1, 4, "");
	expect_order("HHlHHlHHll");
}
END_TEST

/* The rival holds the rest of the worker. With two slots for each task, its backlog also has a reservation. */
START_TEST(pipeline_below_its_share_keeps_its_slot)
{
	const int cpus = 1 + _i % 2;
	const bool is_ahead = _i / 2;
	char fields[32], job[100];

	begin(3 * cpus);
	if (is_ahead)
		person_configure(cluster, "second", "{\"v\":1,\"weight\":10}");
	snprintf(fields, sizeof fields, ",\"cpus\":%d", cpus);
	snprintf(job, sizeof job, "{'max_running':1,'stages':[{'numbers':'1-3','task':{'cpus':%d}}]}", cpus);
	set_run_time(10 * RESERVE_AFTER_MS);
	submit(0, is_ahead ? "default" : "second", PRIORITY_DEFAULT, 1, fields);
	submit(0, "second", PRIORITY_DEFAULT, 1, fields);
	set_run_time(RESERVE_AFTER_MS + TASK_MS);
	submit_job('P', job);
	story_run_ms(story, 1000);
	set_run_time(TASK_MS);
	submit('r', "second", PRIORITY_DEFAULT, 2, fields);
	story_run_ms(story, RESERVE_AFTER_MS + 6 * TASK_MS);
	ck_assert_str_eq(start_order(), is_ahead ? "PrrPP" : "PPPrr");
	story_leave(story);
}
END_TEST

START_TEST(successor_keeps_resources)
{
	begin(2);
	submit_job('H',
	    "{'stages':[{'numbers':'1','task':{" URGENT ",'cpus':2}},{'numbers':'2','task':{" URGENT
	    ",'cpus':2,'needs':'1'}}]}");
	submit('l', "second", 1, 3, "");
	expect_order("HHlll");
}
END_TEST

/* The successor is skipped, or waits for something else as well. */
START_TEST(slot_is_not_kept_for_a_successor_that_cannot_start)
{
	char fields[100];

	begin(1);
	snprintf(fields, sizeof fields, _i ? ",\"after_fail\":[\"%s\"]" : ",\"after\":[\"%s\"],\"start_in\":60",
	    id_of(submit('H', "default", 9, 1, "")));
	submit('H', "default", 9, 1, fields);
	submit('l', "second", 1, 1, "");
	story_run_ms(story, TASK_MS);
	ck_assert_str_eq(start_order(), "Hl");
	story_end(story);
}
END_TEST

static void
refuse_settling(void *context, struct actor *actor, const struct zk_request *request, struct mishap *mishap)
{
	(void)context;
	(void)actor;
	if (request->kind == REQ_MULTI && strcmp(request->name, "settle") == 0)
		*mishap = (struct mishap){ .kind = MISHAP_REFUSED, .rc = RC_QUOTA, .failed_op = -1 };
}

START_TEST(slot_is_kept_for_a_limited_time)
{
	begin(1);
	submit_successor("default", "after", submit('H', "default", 9, 1, ""));
	submit('l', "second", 1, 1, "");
	cluster->on_request = refuse_settling;
	story_run_ms(story, TASK_MS);
	ck_assert_str_eq(start_order(), "H");
	story_run_ms(story, KEPT_SLOT_MAX_MS);
	ck_assert_str_eq(start_order(), "Hl");
	cluster->on_request = NULL;
	expect_order("HlH");
}
END_TEST

/* ---- queues that limit priorities ---- */

/* Limits the priorities of the queue "default". */
static void
limit_priority(int most)
{
	char settings[64];

	snprintf(settings, sizeof settings, "{\"v\":1,\"max_priority\":%d}", most);
	person_configure(cluster, "default", settings);
	story_run_ms(story, 100);
}

/* Occupies one slot for TASK_MS, so that the tasks that are submitted next must wait. */
static void
occupy_slot(void)
{
	submit(0, "second", 5, 1, "");
}

static void
submit_to_inbox(void)
{
	const uint64_t serial = ++cluster->next_serial;
	char task[64];

	snprintf(task, sizeof task, "{\"argv\":[\"S%d\"],\"priority\":9}", (int)serial);
	person_make(cluster, SIM_ROOT "/queues/default/inbox/t-0000000000", task);
	name_tasks(serial, 'a');
}

enum attempt_to_outrank {
	BY_SUBMITTING,
	BY_JOB,
	BY_UPDATE,
	BY_INBOX,
	BY_PINNING,
	BY_MIGRATING,
	BY_HOOK,
	BY_CHANGE_OF_LEADER,
	ATTEMPTS_TO_OUTRANK
};

START_TEST(limited_queue_outranks_no_other)
{
	begin(1);
	limit_priority(4);
	if (_i == BY_HOOK)
		submit(0, "default", 5, 1, ",\"on_end\":\"true\"");
	else
		occupy_slot();
	if (_i == BY_SUBMITTING || _i == BY_CHANGE_OF_LEADER)
		submit('a', "default", 9, 1, "");
	else if (_i == BY_JOB)
		submit_job('a', "{'stages':[{'numbers':'1','task':{" URGENT "}}]}");
	else if (_i == BY_UPDATE)
		ck_assert(user_update(user, submit('a', "default", 1, 1, ""), 9, -1));
	else if (_i == BY_INBOX)
		submit_to_inbox();
	else if (_i == BY_PINNING)
		submit('a', "default", 9, 1, ",\"on\":\"w1\"");
	else if (_i == BY_MIGRATING)
		ck_assert(user_migrate(user, submit('a', "default", 9, 1, ""), "w1"));
	submit('b', "second", 5, 2, "");
	submit('l', "second", 3, 1, "");
	if (_i == BY_CHANGE_OF_LEADER)
		actor_stop(story_leader(story));
	story_run_ms(story, 2 * TASK_MS);
	ck_assert_str_eq(start_order(), "bb");
	expect_order(_i == BY_HOOK ? "bbl" : "bbal");
}
END_TEST

START_TEST(priorities_above_the_limit_order_the_queue_itself)
{
	begin(1);
	limit_priority(4);
	occupy_slot();
	submit('4', "default", 4, 1, "");
	submit('6', "default", 6, 2, ",\"group\":\"anna\"");
	submit('7', "default", 7, 1, "");
	submit('9', "default", 9, 2, ",\"group\":\"bert\"");
	submit('8', "default", 8, 1, ",\"where\":\"worker==w1\"");
	expect_order("9987664");
}
END_TEST

START_TEST(limit_applies_to_waiting_and_running_tasks)
{
	begin(1);
	submit('a', "default", 9, 4, "");
	submit('b', "second", 5, 2, "");
	limit_priority(4);
	story_run_ms(story, TASK_MS);
	limit_priority(9);
	expect_order("abaaab");
}
END_TEST

/* The limit is the priority of the other queue, so the queues share the slots as equals. */
START_TEST(limited_queue_shares_with_equal_priorities)
{
	begin(4);
	limit_priority(5);
	submit('a', "default", 9, 40, "");
	submit('b', "second", 5, 40, "");
	story_run_ms(story, 2 * TASK_MS);
	story_forget(story);
	story_run_ms(story, 5 * TASK_MS);
	int others = 0;

	for (const char *letter = start_order(); *letter; letter++)
		others += *letter == 'b';
	ck_assert_int_eq(others, 10);
	story_end(story);
}
END_TEST

/* The pipeline has no claim on the slot against a higher priority, but it has against its own queue. */
START_TEST(limited_pipeline_keeps_its_slot)
{
	static const char *const orders[] = { "HHHll", "HHHll", "HllHH" };

	begin(1);
	limit_priority(4);
	submit_job('H', PIPELINE);
	submit('l', _i ? "second" : "default", _i == 1 ? 3 : 5, 2, "");
	expect_order(orders[_i]);
}
END_TEST

START_TEST(limit_decides_preemption)
{
	begin(1);
	limit_priority(4);
	set_run_time(4 * PREEMPT_AFTER_MS);
	if (_i)
		submit('a', "default", 9, 1, ",\"preemptible\":true");
	submit('b', "second", 5, 1, ",\"preemptible\":true");
	if (!_i)
		submit('a', "default", 9, 1, "");
	expect_order(_i ? "aba" : "ba");
}
END_TEST

/* The tasks are so short that the worker holds many of both queues, and chooses among them itself. */
START_TEST(prefetched_tasks_obey_the_limit)
{
	begin(1);
	limit_priority(_i ? 5 : 4);
	set_run_time(10);
	for (int i = 0; i < 6; i++)
		submit('a', "default", 9 - i % 2, 250, "");
	story_run_ms(story, 1000);
	const uint64_t other = submit('b', "second", 5, 1, "");
	story_run_ms(story, 3000);
	ck_assert_str_eq(user_knows(user, other), "done");
	ck_assert_uint_lt(strlen(start_order()), 1000);
	story_end(story);
}
END_TEST

/* A pinned task and a reservation must not each hold a part of the worker, and wait for the other. */
START_TEST(limited_pinned_task_and_reservation_both_start)
{
	begin(2);
	limit_priority(4);
	set_run_time(RESERVE_AFTER_MS + 60000);
	occupy_slot();
	set_run_time(TASK_MS);
	submit('W', "second", _i ? 5 : 3, 1, ",\"cpus\":2");
	story_run_ms(story, RESERVE_AFTER_MS + 40000);
	submit('p', "default", 0, 1, ",\"on\":\"w1\"");
	expect_order(_i ? "Wp" : "pW");
}
END_TEST

Suite *story_priority(void);

Suite *
story_priority(void)
{
	Suite *suite = suite_create("priority");
	TCase *tcase = tcase_create("priority");

	tcase_set_timeout(tcase, 60);
	tcase_add_loop_test(tcase, urgent_successors_keep_the_slot, 0, SUCCESSIONS);
	tcase_add_test(tcase, limited_job_keeps_only_its_own_slots);
	tcase_add_test(tcase, successor_keeps_resources);
	tcase_add_loop_test(tcase, slot_is_not_kept_for_a_successor_that_cannot_start, 0, 2);
	tcase_add_test(tcase, slot_is_kept_for_a_limited_time);
	tcase_add_loop_test(tcase, limited_queue_outranks_no_other, 0, ATTEMPTS_TO_OUTRANK);
	tcase_add_test(tcase, priorities_above_the_limit_order_the_queue_itself);
	tcase_add_test(tcase, limit_applies_to_waiting_and_running_tasks);
	tcase_add_test(tcase, limited_queue_shares_with_equal_priorities);
	tcase_add_loop_test(tcase, limited_pipeline_keeps_its_slot, 0, 3);
	tcase_add_loop_test(tcase, limit_decides_preemption, 0, 2);
	tcase_add_loop_test(tcase, prefetched_tasks_obey_the_limit, 0, 2);
	tcase_add_loop_test(tcase, limited_pinned_task_and_reservation_both_start, 0, 2);
	tcase_add_loop_test(tcase, pipeline_below_its_share_keeps_its_slot, 0, 4);
	suite_add_tcase(suite, tcase);
	return suite;
}
