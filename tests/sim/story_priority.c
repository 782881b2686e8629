/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of the order in which tasks of different priorities start. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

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
	suite_add_tcase(suite, tcase);
	return suite;
}
