/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios with jobs. The entry of the first job is t1, and its members are t2, t3 and so on. */
#include "story.h"

#include <stdio.h>
#include <string.h>

#include "codec/time.h"

#define SUCCEEDS "'ends':'0'"
#define FAILS "'ends':'1'"

static struct cluster_conf conf;
static struct story *story;
static struct cluster *cluster;
static struct actor *s1;

static void
begin(int workers, int slots, int task_seconds)
{
	story_conf(&conf);
	conf.workers = workers;
	conf.slots = slots;
	conf.segment_size = 2;
	conf.task_min_us = conf.task_max_us = task_seconds * SECOND_US;
	story = story_begin(&conf);
	cluster = story_cluster(story);
	s1 = story_actor(story, "s1");
}

static void
strike(int how)
{
	struct actor *leader = cluster_leader(cluster);

	if (how == 0)
		actor_kill(leader);
	else if (how == 1)
		actor_freeze(leader, cluster->agenda.now_us + 30 * SECOND_US);
	else
		client_cut(actor_client(leader));
}

/* Runs to the end, and compares the states of the tasks from t1 on. */
static void
end_with(const char *expected)
{
	char states[400] = "";

	story_run_ms(story, 60000);
	story_drain(story);
	for (uint64_t serial = 1; serial <= cluster->next_serial; serial++)
		snprintf(states + strlen(states), sizeof states - strlen(states), "%s%s", serial > 1 ? " " : "",
		    user_knows(s1, serial));
	ck_assert_str_eq(states, expected);
	story_end(story);
}

static struct invariant_counts
counts(void)
{
	struct invariant_counts all;

	invariant_counts(cluster->invariant, &all);
	return all;
}

static const char *
id_of(uint64_t serial)
{
	static char id[64];

	ck_assert(invariant_accepted(cluster->invariant, serial, id));
	return id;
}

/* The first two members outlast the change of leader. The invariants count the claims. */
START_TEST(job_limit_outlasts_the_leader)
{
	begin(2, 4, 40);
	user_submit_job(s1, "{'max_running':2,'stages':[{'numbers':'248-252','task':{}}]}");
	story_run_ms(story, 1000);
	ck_assert_uint_eq(counts().starts, 2);
	strike(_i);
	story_run_ms(story, 35000);
	ck_assert_uint_eq(counts().starts, 2);
	story_run_ms(story, 10000);
	ck_assert_uint_eq(counts().starts, 4);
	story_drain(story);
	story_end(story);
}
END_TEST

START_TEST(job_limit_is_changed)
{
	begin(1, 8, 10);
	user_submit_job(s1, "{'max_running':1,'stages':[{'numbers':'1-9','task':{}}]}");
	story_run_ms(story, 1000);
	person_ask(cluster, id_of(1), "{\"max_running\":4}");
	story_run_ms(story, 1000);
	ck_assert_uint_eq(counts().starts, 4);
	person_ask(cluster, id_of(1), "{\"max_running\":2}");
	story_run_ms(story, 12000);
	ck_assert_uint_eq(counts().starts, 6);
	person_ask(cluster, id_of(1), "{\"max_running\":0}");
	story_run_ms(story, 1000);
	ck_assert_uint_eq(counts().starts, 9);
	story_drain(story);
	story_end(story);
}
END_TEST

/* The members are admitted, but no worker can have them until the limit has been lowered. */
START_TEST(job_limit_is_lowered_before_members_start)
{
	begin(1, 8, 10);
	person_pause(cluster, "{}");
	story_run_ms(story, 500);
	user_submit_job(s1, "{'stages':[{'numbers':'1-5','task':{}}]}");
	story_run_ms(story, 1000);
	person_ask(cluster, id_of(1), _i ? "{\"hold\":true}" : "{\"max_running\":2}");
	story_run_ms(story, 1000);
	person_pause(cluster, "");
	story_run_ms(story, 1000);
	ck_assert_uint_eq(counts().starts, _i ? 0 : 2);
	person_release_all(cluster);
	story_drain(story);
	story_end(story);
}
END_TEST

static int commits_left;
static void (*mishap)(struct actor *actor);

static void
count_commit(void *context, struct actor *actor)
{
	(void)context;
	if (actor == s1 && counts().accepted > 0 && --commits_left == 0)
		mishap(actor);
}

static void
freeze_submitter(struct actor *actor)
{
	actor_freeze(actor, cluster->agenda.now_us + 40 * SECOND_US);
}

/* The submitter is killed, or stopped until its session has expired, right after one of its parts. */
START_TEST(partly_submitted_job_never_runs)
{
	begin(1, 4, 1);
	commits_left = 1 + _i / 2;
	mishap = _i % 2 ? freeze_submitter : actor_kill;
	cluster->on_commit = count_commit;
	user_submit_job(s1,
	    "{'stages':[{'numbers':'1-2','task':{}},{'numbers':'301-302','task':{'needs':'1'}},"
	    "{'numbers':'601-602','task':{}},{'numbers':'901-902','task':{'final':true}}]}");
	story_run_ms(story, 60000);
	story_drain(story);
	ck_assert_uint_ge(counts().accepted, 2);
	ck_assert_uint_eq(counts().starts + counts().results, 0);
	ck_assert_str_eq(user_knows(s1, 1), _i % 2 ? "refused" : "gone");
	story_end(story);
}
END_TEST

/* With a limit of one, nothing starts after the failure, even if the leader fails before it has seen that failure. */
START_TEST(max_fails_stops_a_job_but_not_its_final_task)
{
	begin(1, 4, 1);
	user_submit_job(s1,
	    "{'max_running':1,'max_fails':0,'stages':[{'numbers':'1','task':{" SUCCEEDS "}},"
	    "{'numbers':'2','task':{" FAILS "}},{'numbers':'3-4','task':{}},"
	    "{'numbers':'5','task':{'final':true," SUCCEEDS "}}]}");
	story_until(story, "w1: -claim w1#1 t3 -task t3 +result t3 failed");
	if (_i < 3)
		strike(_i);
	end_with("failed done failed skipped skipped done");
}
END_TEST

/* The segment of the failed member has no task left, and its result is gone, long before a new leader asks. */
START_TEST(a_failure_is_remembered_until_the_job_ends)
{
	begin(1, 4, 1);
	person_configure(cluster, "default", "{\"v\":1,\"retain_age\":1}");
	user_submit_job(s1,
	    "{'stages':[{'numbers':'1','task':{" FAILS "}},{'numbers':'2','task':{" SUCCEEDS "}},"
	    "{'numbers':'301-302','task':{}},{'numbers':'601-602','task':{}},"
	    "{'numbers':'901','task':{'start_in':120," SUCCEEDS "}},"
	    "{'numbers':'902','task':{'needs':'1,901'}},{'numbers':'903','task':{'needs':'2,901'," SUCCEEDS "}},"
	    "{'numbers':'904','task':{'needs':'902'}},{'numbers':'905','task':{'needs_any':'904'," SUCCEEDS "}}]}");
	story_run_ms(story, 60000);
	strike(_i);
	story_run_ms(story, 120000);
	story_drain(story);
	ck_assert_str_eq(user_knows(s1, 9), "skipped");
	ck_assert_str_eq(user_knows(s1, 10), "done");
	ck_assert_str_eq(user_knows(s1, 11), "skipped");
	ck_assert_str_eq(user_knows(s1, 12), "done");
	story_end(story);
}
END_TEST

/* The source is in a segment that is deleted long before the receiver starts. The limit is on age, or on the number. */
START_TEST(results_are_kept_for_their_receiver)
{
	char path[100];

	begin(1, 4, 1);
	person_configure(cluster, "default", _i ? "{\"v\":1,\"retain_age\":1}" : "{\"v\":1,\"retain_count\":1}");
	user_submit_job(s1,
	    "{'stages':[{'numbers':'1-2','task':{" SUCCEEDS "}},{'numbers':'301-302','task':{" SUCCEEDS "}},"
	    "{'numbers':'601-602','task':{" SUCCEEDS "}},{'numbers':'901','task':{'start_in':300,'job_size':7,"
	    "'needs':'1-2','receive_stages':[{'numbers':'1-2'}]}}]}");
	story_run_ms(story, 60000);
	snprintf(path, sizeof path, SIM_ROOT "/queues/default/done/%s", id_of(2) + strlen("default."));
	*strchr(path, '.') = '/';
	strike(_i);
	story_run_ms(story, 120000);
	ck_assert(tree_find(ensemble_tree(cluster->ensemble), path));
	story_run_ms(story, 300000);
	ck_assert(!tree_find(ensemble_tree(cluster->ensemble), path));
	story_drain(story);
	story_end(story);
}
END_TEST

/* A final stage reads the result of every source, even of one that was skipped. */
START_TEST(unsuccessful_results_are_kept_for_a_final_receiver)
{
	char path[100];

	begin(1, 4, 1);
	person_configure(cluster, "default", "{\"v\":1,\"retain_age\":1}");
	user_submit_job(s1,
	    "{'stages':[{'numbers':'1','task':{" FAILS "}},{'numbers':'2','task':{'needs':'1'}},"
	    "{'numbers':'901','task':{'start_in':300,'job_size':3,'final':true,"
	    "'receive_stages':[{'numbers':'2','optional':true}]}}]}");
	story_run_ms(story, 200000);
	snprintf(path, sizeof path, SIM_ROOT "/queues/default/done/%s", id_of(3) + strlen("default."));
	*strchr(path, '.') = '/';
	ck_assert(tree_find(ensemble_tree(cluster->ensemble), path));
	story_run_ms(story, 300000);
	ck_assert(!tree_find(ensemble_tree(cluster->ensemble), path));
	story_end(story);
}
END_TEST

/* In the last three runs the job is held, which does not keep its final task from cleaning up. */
START_TEST(one_request_cancels_a_job)
{
	begin(1, 1, 20);
	user_submit_job(s1,
	    "{'stages':[{'numbers':'1-2','task':{}},{'numbers':'301','task':{'hold':true}},"
	    "{'numbers':'302','task':{'needs':'1'}},{'numbers':'303','task':{'final':true," SUCCEEDS "}}]}");
	story_until(story, "w1: starts t2");
	story_run_ms(story, 500);
	if (_i >= 3)
		user_hold(s1, 1);
	story_run_ms(story, 500);
	user_cancel(s1, 1);
	story_until(story, "leader: +order w1#1 kill");
	strike(_i % 3);
	end_with("cancelled cancelled cancelled cancelled cancelled done");
}
END_TEST

/* The leader fails before the deadline, while it stops the members, or when only the job itself is left to end. */
START_TEST(a_time_limit_stops_a_job_but_not_its_final_task)
{
	static const char *const moments[] = { NULL, "leader: +order w1#1 kill",
		"w1: -claim w1#1 t6 -task t6 +result t6 done" };

	begin(1, 1, 60);
	user_submit_job(s1,
	    "{'job_time_limit':100,'start_in':200,'stages':[{'numbers':'1-2','task':{" SUCCEEDS "}},"
	    "{'numbers':'301','task':{'hold':true}},{'numbers':'302','task':{'needs':'2'}},"
	    "{'numbers':'303','task':{'final':true," SUCCEEDS "}}]}");
	story_run_ms(story, 230000);
	story_until(story, "w1: starts t3");
	if (_i >= 9)
		user_hold(s1, 1);
	if (moments[_i % 3])
		story_until(story, moments[_i % 3]);
	strike(_i / 3 % 3);
	story_run_ms(story, 100000);
	end_with("timeout done cancelled cancelled cancelled done");
}
END_TEST

/* Nothing runs at the deadline, and nothing else changes. */
START_TEST(a_time_limit_includes_waits)
{
	begin(1, 1, 3);
	user_submit_job(s1,
	    "{'job_time_limit':20,'stages':[{'numbers':'1','task':{" SUCCEEDS
	    "}},{'numbers':'2','task':{'hold':true}}]}");
	story_until(story, "w1: starts t2");
	story_run_ms(story, 19000);
	ck_assert_uint_eq(counts().results, 1);
	story_run_ms(story, 2000);
	ck_assert_uint_eq(counts().results, 3);
	end_with("timeout done cancelled");
}
END_TEST

START_TEST(a_final_task_may_outlast_the_time_limit)
{
	char job[300];

	begin(1, 1, 10);
	snprintf(job, sizeof job,
	    "{'job_time_limit':15,'stages':[{'numbers':'1','task':{%s}},"
	    "{'numbers':'2-3','task':{'final':true," SUCCEEDS "}}]}",
	    _i ? FAILS : SUCCEEDS);
	user_submit_job(s1, job);
	end_with(_i ? "failed failed done done" : "done done done done");
}
END_TEST

START_TEST(a_job_that_never_started_is_cancelled_with_its_final_task)
{
	begin(1, 1, 3);
	user_submit_job(s1,
	    "{'hold':true,'stages':[{'numbers':'1','task':{}},{'numbers':'2','task':{'final':true," SUCCEEDS "}}]}");
	story_run_ms(story, 500);
	user_cancel(s1, 1);
	end_with("cancelled cancelled cancelled");
}
END_TEST

START_TEST(jobs_wait_for_each_other)
{
	char job[200];

	begin(1, 4, 5);
	user_submit_job(s1,
	    _i ? "{'stages':[{'numbers':'1','task':{" FAILS "}}]}"
	       : "{'stages':[{'numbers':'1','task':{" SUCCEEDS "}}]}");
	story_run_ms(story, 500);
	snprintf(job, sizeof job, "{'after':['%s'],'stages':[{'numbers':'1','task':{" SUCCEEDS "}}]}", id_of(1));
	user_submit_job(s1, job);
	story_run_ms(story, 1000);
	ck_assert_uint_eq(counts().starts, 1);
	if (_i == 2) {
		story_until(story, "leader: -task t4 +result t4 skipped");
		strike(0);
	}
	end_with(_i ? "failed failed skipped skipped" : "done done done done");
}
END_TEST

/* The deadline of a job applies only to its first member, and a new leader knows that as well. */
START_TEST(a_job_expires_unless_it_has_started)
{
	char job[300], by[25];

	begin(1, 4, 1);
	time_write(ensemble_time_ms(cluster->ensemble) + 5000, by);
	snprintf(job, sizeof job,
	    "{'start_by':'%s','hold':%s,'stages':[{'numbers':'1','task':{" SUCCEEDS "}},"
	    "{'numbers':'2','task':{'start_in':40," SUCCEEDS "}}]}",
	    by, _i ? "true" : "false");
	user_submit_job(s1, job);
	story_run_ms(story, 2000);
	strike(0);
	end_with(_i ? "expired expired expired" : "done done done");
}
END_TEST

/*
 * The second member expires while it waits for the first, so it has no place under the limit. The first one becomes
 * ready 1 to 4 ms later, while the leader writes that failure or has not counted it yet. It must not start.
 */
START_TEST(an_expired_member_stops_its_job_at_once)
{
	char job[300], at[25], by[25];

	begin(1, 4, 1);
	time_write(ensemble_time_ms(cluster->ensemble) + 5000, by);
	time_write(ensemble_time_ms(cluster->ensemble) + 5001 + _i / 2, at);
	snprintf(job, sizeof job,
	    "{'max_running':1,'max_fails':0,'stages':[{'numbers':'1','task':{'start_at':'%s'," SUCCEEDS "}},"
	    "{'numbers':'2','task':{'start_by':'%s',%s}}]}",
	    at, by, _i % 2 ? "'final':true" : "'needs':'1'");
	user_submit_job(s1, job);
	end_with("failed skipped expired");
}
END_TEST

/* The first member succeeds or fails, with or without orphans, long before a new leader ends the job. */
START_TEST(killed_orphans_are_remembered_until_the_job_ends)
{
	static const char *const ends[] = { "0", "o0", "o1" };
	char job[300], path[120], token[20];
	unsigned seg;

	begin(1, 4, 1);
	snprintf(job, sizeof job,
	    "{'stages':[{'numbers':'1','task':{'ends':'%s'}},{'numbers':'301-302','task':{" SUCCEEDS "}},"
	    "{'numbers':'601','task':{'start_in':120," SUCCEEDS "}}]}",
	    ends[_i]);
	user_submit_job(s1, job);
	story_run_ms(story, 60000);
	strike(0);
	story_run_ms(story, 90000);
	ck_assert_int_eq(sscanf(id_of(1), "default.%u.%19s", &seg, token), 2);
	snprintf(path, sizeof path, SIM_ROOT "/queues/default/done/%u/%s", seg, token);
	const struct znode *result = tree_find(ensemble_tree(cluster->ensemble), path);

	ck_assert(result);
	ck_assert_int_eq(strstr(result->blob->data, "\"orphans_killed\":true") != NULL, _i > 0);
	end_with(_i == 2 ? "failed failed done done done" : "done done done done done");
}
END_TEST

/*
 * The first member has nothing to do. The leader is lost before or after that, and a later member keeps the job alive
 * until another one leads. The start deadline of the job passes meanwhile, and must not expire it.
 */
START_TEST(a_job_with_nothing_to_do_is_done)
{
	const bool has_failure = _i >= 6;
	char job[500], by[25];

	begin(1, 4, 1);
	time_write(ensemble_time_ms(cluster->ensemble) + 50000, by);
	snprintf(job, sizeof job,
	    "{'start_by':'%s','stages':[{'numbers':'1','task':{'skip_on':99,'retries':3,'ends':'99,0'}},"
	    "{'numbers':'301-302','task':{'needs':'1'}},{'numbers':'303','task':{'needs':'301-302'}},"
	    "{'numbers':'601','task':{'needs_any':'303','start_in':120,%s}}]}",
	    by, has_failure ? FAILS : SUCCEEDS);
	user_submit_job(s1, job);
	story_run_ms(story, _i % 2 ? 500 : 60000);
	strike(_i / 2 % 3);
	story_run_ms(story, 120000);
	end_with(has_failure ? "failed skipped skipped skipped skipped failed"
			     : "done skipped skipped skipped skipped done");
}
END_TEST

/* The parent of the marks has been deleted by hand: the worker, or the leader that cancels, creates it again. */
START_TEST(marks_get_their_parent_back)
{
	char path[100];

	begin(1, 4, 1);
	user_submit_job(s1, "{'hold':true,'stages':[{'numbers':'1','task':{" FAILS "}}]}");
	story_run_ms(story, 500);
	snprintf(path, sizeof path, SIM_ROOT "/queues/default/retry/%c", id_of(2)[strlen("default.")]);
	person_delete(cluster, path);
	cluster->quiet = false;
	story_run_ms(story, 500);
	if (_i)
		user_cancel(s1, 1);
	else
		user_release(s1, 1);
	end_with(_i ? "cancelled cancelled" : "failed failed");
}
END_TEST

Suite *story_job(void);

Suite *
story_job(void)
{
	Suite *suite = suite_create("job");
	TCase *tcase = tcase_create("stories");

	tcase_add_loop_test(tcase, job_limit_outlasts_the_leader, 0, 3);
	tcase_add_test(tcase, job_limit_is_changed);
	tcase_add_loop_test(tcase, job_limit_is_lowered_before_members_start, 0, 2);
	tcase_add_loop_test(tcase, partly_submitted_job_never_runs, 0, 6);
	tcase_add_loop_test(tcase, max_fails_stops_a_job_but_not_its_final_task, 0, 4);
	tcase_add_loop_test(tcase, a_failure_is_remembered_until_the_job_ends, 0, 3);
	tcase_add_loop_test(tcase, results_are_kept_for_their_receiver, 0, 3);
	tcase_add_test(tcase, unsuccessful_results_are_kept_for_a_final_receiver);
	tcase_add_loop_test(tcase, killed_orphans_are_remembered_until_the_job_ends, 0, 3);
	tcase_add_loop_test(tcase, a_job_with_nothing_to_do_is_done, 0, 8);
	tcase_add_loop_test(tcase, one_request_cancels_a_job, 0, 6);
	tcase_add_loop_test(tcase, a_time_limit_stops_a_job_but_not_its_final_task, 0, 12);
	tcase_add_test(tcase, a_time_limit_includes_waits);
	tcase_add_loop_test(tcase, a_final_task_may_outlast_the_time_limit, 0, 2);
	tcase_add_test(tcase, a_job_that_never_started_is_cancelled_with_its_final_task);
	tcase_add_loop_test(tcase, jobs_wait_for_each_other, 0, 3);
	tcase_add_loop_test(tcase, a_job_expires_unless_it_has_started, 0, 2);
	tcase_add_loop_test(tcase, an_expired_member_stops_its_job_at_once, 0, 8);
	tcase_add_loop_test(tcase, marks_get_their_parent_back, 0, 2);
	tcase_set_timeout(tcase, 60);
	suite_add_tcase(suite, tcase);
	return suite;
}
