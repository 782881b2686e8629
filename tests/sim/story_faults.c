/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of faults and cancellations between the submission of a task and its result. */
#include "story.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static struct cluster_conf conf;

static void
run_time(struct story *story, int64_t ms)
{
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = ms * 1000;
}

START_TEST(task_runs_from_submit_to_result)
{
	story_conf(&conf);
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1");
	uint64_t t1 = user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);

	ck_assert_uint_eq(t1, 1);
	story_drain(story);
	story_expect(story,
	    "s1: +task t1\n"
	    "leader: +claim w1#1 t1\n"
	    "w1: starts t1\n"
	    "w1: -claim w1#1 t1 -task t1 +result t1 done\n");
	ck_assert_str_eq(user_knows(s1, t1), "done");
	story_end(story);
}
END_TEST

/* A batch is submitted with one multi, assigned with one, and finished with a few. */
START_TEST(batch_runs_from_submit_to_results)
{
	story_conf(&conf);
	conf.slots = 8;
	struct story *story = story_begin(&conf);

	user_submit(story_actor(story, "s1"), 3, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_drain(story);
	story_expect(story,
	    "s1: +task t1 +task t2 +task t3\n"
	    "leader: +claim w1#1 t1 +claim w1#1 t2 +claim w1#1 t3\n"
	    "w1: starts t1\n"
	    "w1: starts t2\n"
	    "w1: starts t3\n"
	    "w1: -claim w1#1 t1 -task t1 +result t1 done\n"
	    "w1: -claim w1#1 t2 -task t2 +result t2 done -claim w1#1 t3 -task t3 +result t3 done\n");
	story_end(story);
}
END_TEST

/* The worker continues with the task, and the next leader leaves the claim in place. */
START_TEST(leader_lost_between_assign_and_start)
{
	story_conf(&conf);
	struct story *story = story_begin(&conf);

	run_time(story, 20000);
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "leader: +claim w1#1 t1");
	actor_kill(story_leader(story));
	story_drain(story);
	story_expect(story,
	    "s1: +task t1\n"
	    "leader: +claim w1#1 t1\n"
	    "w1: starts t1\n"
	    "end of session: -candidate\n"
	    "w1: -claim w1#1 t1 -task t1 +result t1 done\n");
	story_end(story);
}
END_TEST

/* The worker disappears silently. Its task restarts elsewhere once the lease has certainly expired. */
START_TEST(lost_workers_task_restarts_after_the_lease)
{
	story_conf(&conf);
	conf.workers = 2;
	struct story *story = story_begin(&conf);

	run_time(story, 20000);
	actor_stop(story_actor(story, "w2"));
	story_run_ms(story, 1000);
	story_forget(story);
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t1");
	int64_t lost_us = story_cluster(story)->agenda.now_us;
	actor_start(story_actor(story, "w2"));
	actor_kill_both(story_actor(story, "w1"));
	story_until(story, "w2: starts t1");
	int64_t took_us = story_cluster(story)->agenda.now_us - lost_us;
	ck_assert_int_gt(took_us, 30 * SECOND_US);
	ck_assert_int_lt(took_us, 45 * SECOND_US);
	story_drain(story);
	story_expect(story,
	    "s1: +task t1\n"
	    "leader: +claim w1#1 t1\n"
	    "w1: starts t1\n"
	    "w2: +worker w2 +folder w2#2 +live w2#2-1\n"
	    "end of session: -worker w1 -live w1#1-1\n"
	    "leader: -claim w1#1 t1 +retry t1\n"
	    "leader: +claim w2#2 t1\n"
	    "leader: -folder w1#1\n"
	    "w2: starts t1\n"
	    "w2: -claim w2#2 t1 -task t1 -retry t1 +result t1 done\n");
	story_end(story);
}
END_TEST

/*
 * A task's message is written to its claim at most every five seconds, and to its result. That write does not make the
 * task a suspect if the worker dies and then returns the claim itself.
 */
START_TEST(task_message_is_recorded)
{
	story_conf(&conf);
	struct story *story = story_begin(&conf);
	struct actor *w1 = story_actor(story, "w1");

	run_time(story, 30000);
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t1");
	story_run_ms(story, 1000);
	actor_says(w1, "one");
	story_run_ms(story, 1000);
	actor_says(w1, "two");
	story_run_ms(story, 1000);
	actor_says(w1, "three");
	story_run_ms(story, 6000);
	actor_kill(w1); /* the runner goes on; the next coordinator does not know what is in the claim */
	story_run_ms(story, 8000);
	client_expire(actor_client(w1));
	actor_says(w1, "four");
	story_drain(story);
	story_skip(story, "end of session: -worker w1 -live w1#1-2");
	story_expect(story,
	    "s1: +task t1\n"
	    "leader: +claim w1#1 t1\n"
	    "w1: starts t1\n"
	    "w1: =claim w1#1 t1 says one\n"
	    "w1: =claim w1#1 t1 says three\n"
	    "w1: -worker w1 -live w1#1-1 +worker w1 +live w1#1-2\n"
	    "w1: =claim w1#1 t1 says three\n"
	    "w1: +worker w1 +live w1#1-3\n"
	    "w1: =claim w1#1 t1 says four\n"
	    "w1: -claim w1#1 t1 -task t1 +result t1 done\n");
	story_end(story);
}
END_TEST

/* A worker whose session expires only has to register again. */
START_TEST(session_lost_and_back_in_time)
{
	story_conf(&conf);
	struct story *story = story_begin(&conf);

	run_time(story, 20000);
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t1");
	client_expire(actor_client(story_actor(story, "w1")));
	story_drain(story);
	story_expect(story,
	    "s1: +task t1\n"
	    "leader: +claim w1#1 t1\n"
	    "w1: starts t1\n"
	    "end of session: -worker w1 -live w1#1-1\n"
	    "w1: +worker w1 +live w1#1-2\n"
	    "w1: -claim w1#1 t1 -task t1 +result t1 done\n");
	story_end(story);
}
END_TEST

/* Without cgroups, the runner kills the task before it may start elsewhere. */
START_TEST(session_lost_and_back_too_late)
{
	story_conf(&conf);
	conf.without_cgroups = "w1";
	conf.workers = 2;
	struct story *story = story_begin(&conf);

	run_time(story, 90000);
	actor_stop(story_actor(story, "w2"));
	story_run_ms(story, 1000);
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t1");
	actor_start(story_actor(story, "w2"));
	story_run_ms(story, 1000);
	story_forget(story);
	client_silence(actor_client(story_actor(story, "w1")), story_cluster(story)->agenda.now_us + 60 * SECOND_US);
	story_drain(story);
	story_expect(story,
	    "end of session: -worker w1 -live w1#1-1\n"
	    "leader: -claim w1#1 t1 +retry t1\n"
	    "leader: +claim w2#2 t1\n"
	    "leader: -folder w1#1\n"
	    "w2: starts t1\n"
	    "w1: +worker w1 +folder w1#1 +live w1#1-2\n"
	    "w2: -claim w2#2 t1 -task t1 -retry t1 +result t1 done\n");
	story_end(story);
}
END_TEST

START_TEST(cancel_waiting)
{
	story_conf(&conf);
	conf.slots = 1;
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1");

	run_time(story, 5000);
	user_submit(s1, 3, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t1");
	story_run_ms(story, 1000);
	story_forget(story);
	ck_assert(user_cancel(s1, 3));
	story_run_ms(story, 100);
	story_expect(story,
	    "s1: +request t3 cancel\n"
	    "leader: -task t3 +result t3 cancelled\n"
	    "leader: -request t3\n");
	ck_assert_str_eq(user_knows(s1, 3), "cancelled");
	story_end(story);
}
END_TEST

/* More of them than the leader fulfils at a time. */
#define CANCELS 100

/*
 * A task is cancelled while there is no leader and a worker is free. The next leader cancels it before it assigns
 * anything.
 */
START_TEST(cancel_without_a_leader)
{
	story_conf(&conf);
	conf.dispatchers = 1;
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1"), *leader = story_leader(story);

	actor_stop(leader);
	story_run_ms(story, 1000);
	story_forget(story);
	for (int i = 0; i < CANCELS; i++)
		user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 1000);
	for (uint64_t serial = 1; serial <= CANCELS; serial++)
		ck_assert(user_cancel(s1, serial));
	story_run_ms(story, 1000);
	actor_start(leader);
	story_drain(story);
	for (uint64_t serial = 1; serial <= CANCELS; serial++)
		ck_assert_str_eq(user_knows(s1, serial), "cancelled");
	for (int i = 0; i < story_lines(story); i++)
		ck_assert_msg(!strstr(story_line(story, i), "+claim"), "%s", story_line(story, i));
	story_end(story);
}
END_TEST

START_TEST(cancel_running)
{
	story_conf(&conf);
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1");

	run_time(story, 60000);
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t1");
	story_run_ms(story, 1000);
	story_forget(story);
	ck_assert(user_cancel(s1, 1));
	story_drain(story);
	story_expect(story,
	    "s1: +request t1 cancel\n"
	    "leader: +order w1#1 kill\n"
	    "w1: -claim w1#1 t1 -order w1#1 kill -task t1 +result t1 cancelled\n"
	    "leader: -request t1\n");
	ck_assert_str_eq(user_knows(s1, 1), "cancelled");
	story_end(story);
}
END_TEST

/* The task is claimed, but waits on the worker for a slot. */
START_TEST(cancel_claimed)
{
	story_conf(&conf);
	conf.slots = 1;
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1");

	/* Short tasks first, so that the worker wants claims ahead. */
	run_time(story, 5);
	user_submit(s1, 40, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_drain(story);
	run_time(story, 3000);
	user_submit(s1, 2, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t41");
	story_run_ms(story, 500);
	ck_assert_int_eq(story_count(story, "leader: +claim w1#1 t41 +claim w1#1 t42"), 1);
	story_forget(story);
	ck_assert(user_cancel(s1, 42));
	story_run_ms(story, 500);
	story_expect(story,
	    "s1: +request t42 cancel\n"
	    "leader: +order w1#1 kill\n"
	    "w1: -claim w1#1 t42 -order w1#1 kill -task t42 +result t42 cancelled\n"
	    "leader: -request t42\n");
	story_end(story);
}
END_TEST

/* A finished task cannot be cancelled, and the caller gets its result. */
START_TEST(cancel_ended)
{
	story_conf(&conf);
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1");

	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_drain(story);
	story_forget(story);
	ck_assert(user_cancel(s1, 1));
	story_drain(story);
	story_expect(story, "");
	ck_assert_str_eq(user_knows(s1, 1), "done");
	story_end(story);
}
END_TEST

/* The leader sees the request just before the task. It must list the task's segment before it drops the request. */
START_TEST(cancel_seen_before_its_task)
{
	story_conf(&conf);
	conf.slots = 1;
	conf.ensemble.latency_us = 5000;
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1");

	run_time(story, 5000);
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t1");
	story_run_ms(story, 1000);
	story_forget(story);
	/* After a listing of the segment the leader waits before it lists again; the request comes meanwhile. */
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "s1: +task t2");
	story_run_ms(story, 12);
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "s1: +task t3");
	person_cancel(story_cluster(story), 3);
	story_run_ms(story, 1000);
	story_expect(story,
	    "s1: +task t2\n"
	    "s1: +task t3\n"
	    "p: +request t3 cancel\n"
	    "leader: -task t3 +result t3 cancelled\n"
	    "leader: -request t3\n");
	story_end(story);
}
END_TEST

/* The results are written but the reply is lost. The worker checks the tree before it does anything else. */
START_TEST(finish_reply_lost)
{
	story_conf(&conf);
	struct story *story = story_begin(&conf);

	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: -claim w1#1 t1 -task t1 +result t1 done");
	client_cut(actor_client(story_actor(story, "w1")));
	story_run_ms(story, 1000);
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_drain(story);
	story_expect(story,
	    "s1: +task t1\n"
	    "leader: +claim w1#1 t1\n"
	    "w1: starts t1\n"
	    "w1: -claim w1#1 t1 -task t1 +result t1 done\n"
	    "s1: +task t2\n"
	    "leader: +claim w1#1 t2\n"
	    "w1: starts t2\n"
	    "w1: -claim w1#1 t2 -task t2 +result t2 done\n");
	story_end(story);
}
END_TEST

/*
 * The claim is written but the reply is lost, and the task has finished when the leader checks. The leader must neither
 * assign the task again nor wait for it.
 */
START_TEST(assign_reply_lost_while_the_task_finishes)
{
	story_conf(&conf);
	struct story *story = story_begin(&conf);

	run_time(story, 1);
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "leader: +claim w1#1 t1");
	client_silence(actor_client(story_leader(story)), story_cluster(story)->agenda.now_us + 2 * SECOND_US);
	story_until(story, "w1: -claim w1#1 t1 -task t1 +result t1 done");
	story_run_ms(story, 20000);
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_drain(story);
	story_expect(story,
	    "s1: +task t1\n"
	    "leader: +claim w1#1 t1\n"
	    "w1: starts t1\n"
	    "w1: -claim w1#1 t1 -task t1 +result t1 done\n"
	    "s1: +task t2\n"
	    "leader: +claim w1#1 t2\n"
	    "w1: starts t2\n"
	    "w1: -claim w1#1 t2 -task t2 +result t2 done\n");
	story_end(story);
}
END_TEST

/* A worker is killed with its runner. Its next incarnation returns the claims without waiting for the old session. */
START_TEST(next_incarnation_returns_claims)
{
	story_conf(&conf);
	struct story *story = story_begin(&conf);

	run_time(story, 5000);
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t1");
	actor_kill_both(story_actor(story, "w1"));
	actor_start(story_actor(story, "w1"));
	int64_t killed_us = story_cluster(story)->agenda.now_us;
	story_until(story, "w1: starts t1");
	ck_assert_int_lt(story_cluster(story)->agenda.now_us - killed_us, 3 * SECOND_US);
	story_drain(story);
	story_skip(story, "leader: -folder w1#1"); /* at its leisure */
	story_expect(story,
	    "s1: +task t1\n"
	    "leader: +claim w1#1 t1\n"
	    "w1: starts t1\n"
	    "w1: -worker w1 -live w1#1-1 +worker w1 +folder w1#2 +live w1#2-1\n"
	    "w1: -claim w1#1 t1 +retry t1\n"
	    "leader: +claim w1#2 t1\n"
	    "w1: starts t1\n"
	    "w1: -claim w1#2 t1 -task t1 -retry t1 +result t1 done\n");
	story_end(story);
}
END_TEST

/*
 * A worker is killed, but its task cannot be. The next incarnation keeps the claim, so that no second copy starts
 * elsewhere.
 */
START_TEST(unkillable_orphan_keeps_its_claim)
{
	story_conf(&conf);
	conf.workers = 2;
	struct story *story = story_begin(&conf);
	struct cluster *cluster = story_cluster(story);

	run_time(story, 90000);
	actor_stop(story_actor(story, "w2"));
	story_run_ms(story, 1000);
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t1");
	actor_start(story_actor(story, "w2"));
	story_run_ms(story, 1000);
	actor_kill_but_tasks(story_actor(story, "w1"), cluster->agenda.now_us + 4000 * conf.lost_after_ms);
	actor_start(story_actor(story, "w1"));
	story_drain(story);
	ck_assert_int_eq(story_count(story, "w1: +live w1#1-2"), 1);
	story_end(story);
}
END_TEST

/* Only the coordinator is killed; its runner and the task continue. */
START_TEST(task_survives_coordinator_kill)
{
	story_conf(&conf);
	struct story *story = story_begin(&conf);

	run_time(story, 5000);
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t1");
	actor_kill(story_actor(story, "w1"));
	story_drain(story);
	story_expect(story,
	    "s1: +task t1\n"
	    "leader: +claim w1#1 t1\n"
	    "w1: starts t1\n"
	    "w1: -worker w1 -live w1#1-1 +worker w1 +live w1#1-2\n"
	    "w1: -claim w1#1 t1 -task t1 +result t1 done\n");
	story_end(story);
}
END_TEST

/* A worker returns its unstarted claims while there is no leader. The next leader assigns them to another worker. */
START_TEST(claims_released_while_the_leader_changes)
{
	story_conf(&conf);
	conf.slots = 1;
	conf.workers = 2;
	struct story *story = story_begin(&conf);

	actor_stop(story_actor(story, "w2"));
	run_time(story, 5);
	user_submit(story_actor(story, "s1"), 40, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_drain(story);
	run_time(story, 3000);
	user_submit(story_actor(story, "s1"), 3, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t41");
	story_run_ms(story, 200);
	actor_start(story_actor(story, "w2"));
	story_run_ms(story, 200);
	story_forget(story);
	actor_stop(story_actor(story, "w1"));
	story_until(story, "w1: -claim w1#1 t41...3 +claim w1#1 t41");
	actor_kill(story_leader(story));
	story_drain(story);
	ck_assert_int_eq(story_count(story, "other: +claim w2#2 t42"), 1);
	ck_assert_int_eq(story_count(story, "w2: starts t42"), 1);
	ck_assert_int_eq(story_count(story, "w2: starts t43"), 1);
	ck_assert_int_eq(story_count(story, "w1: starts t42") + story_count(story, "w1: starts t43"), 0);
	story_end(story);
}
END_TEST

/* A worker registers at the very moment at which a new leader reads the tree. */
START_TEST(new_leader_while_a_worker_registers)
{
	story_conf(&conf);
	struct story *story = story_begin(&conf);

	actor_stop(story_actor(story, "w1"));
	story_run_ms(story, 1000);
	user_submit(story_actor(story, "s1"), 2, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 100);
	story_forget(story);
	client_expire(actor_client(story_leader(story)));
	actor_start(story_actor(story, "w1"));
	story_until(story, "w1: +worker w1 +folder w1#2 +live w1#2-1");
	struct dispatcher_view view;
	struct actor *other = story_actor(story, strcmp(actor_name(story_leader(story)), "d1") == 0 ? "d2" : "d1");
	dispatcher_view(actor_dispatcher(other), &view);
	ck_assert_int_ne(view.role, ROLE_LEADER);
	story_drain(story);
	ck_assert_ptr_eq(cluster_leader(story_cluster(story)), other);
	dispatcher_view(actor_dispatcher(story_leader(story)), &view);
	ck_assert_int_eq(view.role, ROLE_CANDIDATE);
	ck_assert_int_eq(story_count(story, "w1: starts t1"), 1);
	ck_assert_int_eq(story_count(story, "w1: starts t2"), 1);
	ck_assert_int_eq(story_count(story, "other: +claim w1#2 t1 +claim w1#2 t2"), 1);
	story_end(story);
}
END_TEST

/* An operator deletes a worker's entry with zkCli. The worker registers again, and its tasks continue. */
START_TEST(worker_entry_deleted_by_hand)
{
	story_conf(&conf);
	struct story *story = story_begin(&conf);

	run_time(story, 5000);
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t1");
	person_delete(story_cluster(story), SIM_ROOT "/workers/w1");
	story_drain(story);
	story_expect(story,
	    "s1: +task t1\n"
	    "leader: +claim w1#1 t1\n"
	    "w1: starts t1\n"
	    "p: -worker w1\n"
	    "w1: +worker w1 +live w1#1-2\n"
	    "w1: -claim w1#1 t1 -task t1 +result t1 done\n");
	story_end(story);
}
END_TEST

/*
 * An operator deletes the leader's candidate. The leader's next multi fails, it steps down, and another dispatcher
 * leads.
 */
START_TEST(candidate_deleted_by_hand)
{
	story_conf(&conf);
	struct story *story = story_begin(&conf);
	const struct tree *tree = ensemble_tree(story_cluster(story)->ensemble);
	const struct znode *lowest = NULL;

	for (const struct znode *at = tree_find(tree, SIM_ROOT "/candidates")->children; at; at = at->next)
		if (!lowest || strcmp(strstr(at->name, "-n_"), strstr(lowest->name, "-n_")) < 0)
			lowest = at;
	person_delete(story_cluster(story), lowest->path);
	story_until(story, "p: -candidate");
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_drain(story);
	ck_assert_int_eq(story_count(story, "other: +claim w1#1 t1"), 1);
	ck_assert_int_eq(story_count(story, "leader: +candidate"), 1);
	ck_assert_int_eq(story_count(story, "w1: starts t1"), 1);
	story_end(story);
}
END_TEST

/* After the leader dies, tasks are assigned again within its session timeout plus two seconds. */
START_TEST(failover_is_bounded)
{
	story_conf(&conf);
	conf.dispatchers = 3;
	struct story *story = story_begin(&conf);

	actor_kill(story_leader(story));
	int64_t killed_us = story_cluster(story)->agenda.now_us;
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "other: +claim w1#1 t1");
	ck_assert_int_le(story_cluster(story)->agenda.now_us - killed_us,
	    conf.session_timeout_ms * INT64_C(1000) + 2 * SECOND_US);
	/* One that is started again where its predecessor's process is known to be dead does not wait at all. */
	struct actor *leader = cluster_leader(story_cluster(story));
	actor_kill(leader);
	killed_us = story_cluster(story)->agenda.now_us;
	actor_start(leader);
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "other: +claim w1#1 t2");
	ck_assert_int_le(story_cluster(story)->agenda.now_us - killed_us, 2 * SECOND_US);
	story_end(story);
}
END_TEST

/* With thousands of tasks waiting at priority 2, a task of priority 9 is among the next slots + 1 to start. */
START_TEST(high_priority_task_overtakes)
{
	story_conf(&conf);
	conf.slots = 4;
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1");
	int before = 0, starts = 0;

	for (int i = 0; i < 12; i++)
		user_submit(s1, 250, true, 2, CLASS_EXCLUSIVE);
	story_run_ms(story, 10000);
	story_forget(story);
	uint64_t urgent = user_submit(s1, 1, false, 9, CLASS_EXCLUSIVE);
	ck_assert_uint_eq(urgent, 3001);
	story_until(story, "s1: +task t3001!9");
	before = story_lines(story);
	story_until(story, "w1: starts t3001");
	for (int i = before; i < story_lines(story); i++)
		starts += strncmp(story_line(story, i), "w1: starts ", 11) == 0;
	ck_assert_int_le(starts, conf.slots + 1);
	story_end_large(story);
}
END_TEST

/* A kill -9 of worker and runner; both are back at once, as under a supervisor. */
static void
crash(struct story *story)
{
	actor_kill_both(story_actor(story, "w1"));
	story_run_ms(story, 1000);
	actor_start(story_actor(story, "w1"));
}

/* After a single failure of their machine, tasks run concurrently again. */
START_TEST(single_machine_failure_makes_no_suspects)
{
	story_conf(&conf);
	conf.slots = 4;
	struct story *story = story_begin(&conf);

	run_time(story, 20000);
	user_submit(story_actor(story, "s1"), 4, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t4");
	crash(story);
	story_forget(story);
	story_run_ms(story, 10000);
	for (int serial = 1; serial <= 4; serial++) {
		char line[32];

		snprintf(line, sizeof line, "w1: starts t%d", serial);
		ck_assert_int_eq(story_count(story, line), 1);
	}
	story_drain(story);
	story_end(story);
}
END_TEST

static const char *blind; /* names of those that may not do anything any more */

static void
refuse(void *context, struct actor *actor, const struct zk_request *request, struct mishap *mishap)
{
	(void)context;
	if (blind && strstr(blind, actor_name(actor)))
		*mishap = (struct mishap){
			.kind = MISHAP_REFUSED, .rc = RC_NOAUTH, .failed_op = request->kind == REQ_MULTI ? 0 : -1
		};
}

/*
 * The tree's credential changes while all daemons run. The leader, the standby and a worker with the old credential
 * yield to daemons with the new one. If the change is reverted, they rejoin.
 */
START_TEST(daemons_with_an_old_credential_withdraw)
{
	char names[40];

	story_conf(&conf);
	conf.dispatchers = 3;
	conf.workers = 2;
	struct story *story = story_begin(&conf);
	struct cluster *cluster = story_cluster(story);
	struct actor *s1 = story_actor(story, "s1"), *leader = story_leader(story);

	snprintf(names, sizeof names, "%s %s w1", actor_name(leader),
	    strcmp(actor_name(leader), "d1") == 0 ? "d2" : "d1");
	cluster->on_request = refuse;
	blind = names;
	story_run_ms(story, 70000);
	ck_assert_ptr_ne(cluster_leader(cluster), leader);
	user_submit(s1, 4, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 10000);
	for (uint64_t serial = 1; serial <= 4; serial++)
		ck_assert_str_eq(user_knows(s1, serial), "done");
	snprintf(names, sizeof names, "d1 d2 d3 w2");
	story_run_ms(story, 70000);
	ck_assert_ptr_null(cluster_leader(cluster));
	blind = NULL;
	story_run_ms(story, 15000);
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_drain(story);
	ck_assert_str_eq(user_knows(s1, 5), "done");
	story_end(story);
}
END_TEST

/*
 * External stores reject lower fencing tokens, so tokens must increase even if the tree has no record of the last
 * leader, as after a restore from backup. invariant.c checks each token.
 */
START_TEST(fencing_tokens_increase_after_a_restore)
{
	story_conf(&conf);
	struct story *story = story_begin(&conf);

	run_time(story, 20000);
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t1");
	/* The next leader starts later, as after any restore; so far, both may have stood in the same millisecond. */
	struct actor *standby = story_actor(story, story_leader(story) == story_actor(story, "d1") ? "d2" : "d1");
	actor_kill(standby);
	actor_start(standby);
	story_run_ms(story, 1000);
	person_write(story_cluster(story), SIM_ROOT, "{\"v\":1,\"format\":2}");
	actor_kill(story_leader(story));
	crash(story);
	story_until(story, "w1: starts t1");
	story_drain(story);
	story_end(story);
}
END_TEST

/* The first task crashes its worker whenever it starts. The tasks that ran beside it must still complete. */
START_TEST(poison_task_is_isolated)
{
	story_conf(&conf);
	conf.slots = 4;
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1");
	int killed = 0;

	run_time(story, 20000);
	user_submit(s1, 4, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	for (int i = 0; i < 20000 && !cluster_drained(story_cluster(story), NULL); i++) {
		story_run_ms(story, 50);
		if (story_count(story, "w1: starts t1") > killed) {
			killed++;
			story_run_ms(story, 500); /* what runs beside it is marked as started, too */
			crash(story);
		}
	}
	ck_assert_str_eq(user_knows(s1, 1), "failed");
	ck_assert_int_eq(killed, CRASH_LIMIT);
	for (uint64_t serial = 2; serial <= 4; serial++)
		ck_assert_str_eq(user_knows(s1, serial), "done");
	ck_assert_int_eq(story_count(story, "w1: starts t2"), LOSSES_FORGIVEN + 2);
	story_end(story);
}
END_TEST

/*
 * Ordinary tasks that could fill the only worker do not starve a suspect. The worker gets no more of them until the
 * suspect has been tried, and nothing starts while the suspect runs.
 */
START_TEST(suspect_is_not_starved)
{
	story_conf(&conf);
	conf.slots = 4;
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1");
	int others = 0;

	run_time(story, 5000);
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t1");
	crash(story);
	story_until(story, "w1: starts t1");
	user_submit(s1, 100, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 500);
	crash(story);
	story_forget(story);
	story_until(story, "w1: starts t1");
	ck_assert_int_le(story_lines(story), 60);
	story_forget(story);
	story_run_ms(story, 4500);
	for (int i = 0; i < story_lines(story); i++)
		others += strncmp(story_line(story, i), "w1: starts ", 11) == 0;
	ck_assert_int_eq(others, 0);
	story_end(story);
}
END_TEST

/* While the last suspect runs, no waiting task starts beside it, under the leader that assigned it or the next one. */
START_TEST(nothing_starts_beside_a_suspect)
{
	story_conf(&conf);
	conf.slots = 4;
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1");

	run_time(story, 60000);
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t1");
	crash(story);
	story_until(story, "w1: starts t1");
	crash(story);
	story_until(story, "w1: starts t1");
	user_submit(s1, 4, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "s1: +task t2 +task t3 +task t4 +task t5");
	story_forget(story);
	story_run_ms(story, 10000);
	actor_kill(story_leader(story));
	story_run_ms(story, 40000);
	story_expect(story, "end of session: -candidate\n");
	story_until(story, "other: +claim w1#3 t2 +claim w1#3 t3 +claim w1#3 t4 +claim w1#3 t5");
	story_drain(story);
	ck_assert_str_eq(user_knows(s1, 1), "done");
	story_end(story);
}
END_TEST

Suite *story_faults(void);

Suite *
story_faults(void)
{
	Suite *suite = suite_create("stories");
	TCase *tcase = tcase_create("faults");

	tcase_set_timeout(tcase, 60);
	tcase_add_test(tcase, task_runs_from_submit_to_result);
	tcase_add_test(tcase, batch_runs_from_submit_to_results);
	tcase_add_test(tcase, leader_lost_between_assign_and_start);
	tcase_add_test(tcase, lost_workers_task_restarts_after_the_lease);
	tcase_add_test(tcase, task_message_is_recorded);
	tcase_add_test(tcase, session_lost_and_back_in_time);
	tcase_add_test(tcase, session_lost_and_back_too_late);
	tcase_add_test(tcase, cancel_waiting);
	tcase_add_test(tcase, cancel_without_a_leader);
	tcase_add_test(tcase, cancel_claimed);
	tcase_add_test(tcase, cancel_running);
	tcase_add_test(tcase, cancel_ended);
	tcase_add_test(tcase, cancel_seen_before_its_task);
	tcase_add_test(tcase, finish_reply_lost);
	tcase_add_test(tcase, assign_reply_lost_while_the_task_finishes);
	tcase_add_test(tcase, next_incarnation_returns_claims);
	tcase_add_test(tcase, unkillable_orphan_keeps_its_claim);
	tcase_add_test(tcase, task_survives_coordinator_kill);
	tcase_add_test(tcase, claims_released_while_the_leader_changes);
	tcase_add_test(tcase, new_leader_while_a_worker_registers);
	tcase_add_test(tcase, worker_entry_deleted_by_hand);
	tcase_add_test(tcase, candidate_deleted_by_hand);
	tcase_add_test(tcase, failover_is_bounded);
	tcase_add_test(tcase, high_priority_task_overtakes);
	tcase_add_test(tcase, single_machine_failure_makes_no_suspects);
	tcase_add_test(tcase, daemons_with_an_old_credential_withdraw);
	tcase_add_test(tcase, fencing_tokens_increase_after_a_restore);
	tcase_add_test(tcase, poison_task_is_isolated);
	tcase_add_test(tcase, suspect_is_not_starved);
	tcase_add_test(tcase, nothing_starts_beside_a_suspect);
	suite_add_tcase(suite, tcase);
	return suite;
}
