/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of holding and releasing tasks, and of retrying failures. */
#include "story.h"

#include <stdio.h>
#include <string.h>

static struct cluster_conf conf;

/* One slot, and a task that keeps it busy: what is submitted then waits. */
static struct story *
begin_busy(int64_t run_ms)
{
	struct story *story;

	story_conf(&conf);
	conf.slots = 1;
	story = story_begin(&conf);
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = run_ms * 1000;
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t1");
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 100000;
	return story;
}

static struct story *
begin_idle(void)
{
	story_conf(&conf);
	conf.slots = 1;
	return story_begin(&conf);
}

static void
submit(struct story *story, int count)
{
	user_submit(story_actor(story, "s1"), count, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 500);
}

static const char *
id_of(struct story *story, uint64_t serial)
{
	static char id[64];

	ck_assert(invariant_accepted(story_cluster(story)->invariant, serial, id));
	return id;
}

/* The task is held and the request acknowledged. After the release, the task has its old position in the queue. */
START_TEST(released_task_keeps_its_position)
{
	struct story *story = begin_busy(10000);
	struct actor *s1 = story_actor(story, "s1");

	submit(story, 3);
	story_forget(story);
	user_hold(s1, 2);
	story_run_ms(story, 500);
	ck_assert_str_eq(user_hold_knows(s1, 2), "held");
	story_expect(story,
	    "s1: +request t2 hold\n"
	    "leader: +hold t2\n"
	    "leader: -request t2\n");
	story_until(story, "w1: starts t3");
	ck_assert_int_eq(story_count(story, "w1: starts t2"), 0);
	user_release(s1, 2);
	story_until(story, "w1: starts t2");
	ck_assert_str_eq(user_hold_knows(s1, 2), "released");
	ck_assert_int_eq(story_count(story, "w1: starts t4"), 0);
	user_release(s1, 2);
	story_drain(story);
	story_end(story);
}
END_TEST

/*
 * A manually created hold has the same effect, even directly after a release, which may also be manual. A condition of
 * an unknown kind keeps its task waiting.
 */
START_TEST(held_by_hand)
{
	char path[200];
	struct story *story = begin_busy(5000);
	struct cluster *cluster = story_cluster(story);

	submit(story, 2);
	story_forget(story);
	person_ask(cluster, id_of(story, 2), "{\"v\":1,\"hold\":true}");
	person_ask(cluster, id_of(story, 3), "{\"hold\":[1");
	story_run_ms(story, 500);
	ck_assert_int_eq(story_count(story, "leader: +hold t2"), 1);
	person_release(cluster, id_of(story, 2));
	person_ask(cluster, id_of(story, 2), "{\"v\":1,\"hold\":true}");
	story_run_ms(story, 20000);
	ck_assert_int_eq(story_count(story, "leader: +hold t2"), 2);
	ck_assert_int_eq(story_count(story, "w1: starts t2"), 0);
	ck_assert_int_eq(story_count(story, "leader: -request t3"), 0);
	ck_assert_int_eq(story_count(story, "w1: starts t3"), 0);
	snprintf(path, sizeof path, SIM_ROOT "/queues/default/requests/0.%s", strrchr(id_of(story, 3), '.') + 1);
	person_delete(cluster, path);
	person_release_all(cluster);
	story_drain(story);
	ck_assert_int_eq(story_count(story, "w1: starts t2"), 1);
	ck_assert_int_eq(story_count(story, "w1: starts t3"), 1);
	story_end(story);
}
END_TEST

/*
 * A task submitted as held does not start before its release, although workers are idle. The invariants check this too.
 */
START_TEST(submitted_held)
{
	struct story *story = begin_idle();
	struct actor *s1 = story_actor(story, "s1");

	user_submit_held(s1, 1, false);
	story_until(story, "s1: +task t1 +hold t1");
	user_submit_held(s1, 3, true);
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t5");
	story_run_ms(story, 5000);
	for (int i = 1; i <= 4; i++) {
		char line[32];

		snprintf(line, sizeof line, "w1: starts t%d", i);
		ck_assert_int_eq(story_count(story, line), 0);
	}
	for (uint64_t i = 1; i <= 4; i++)
		user_release(s1, i);
	story_drain(story);
	story_end(story);
}
END_TEST

/* The outcome of a held submission is unknown. The submitter finds the held task and does not send it again. */
START_TEST(outcome_of_a_held_submit_is_unknown)
{
	struct story *story = begin_idle();
	struct actor *s1 = story_actor(story, "s1");

	user_submit_held(s1, 1, false);
	story_until(story, "s1: +task t1 +hold t1");
	client_cut(actor_client(s1));
	story_run_ms(story, 5000);
	ck_assert_str_eq(user_knows(s1, 1), "accepted");
	user_hold(s1, 1);
	story_run_ms(story, 1000);
	ck_assert_str_eq(user_hold_knows(s1, 1), "held");
	user_release(s1, 1);
	story_drain(story);
	ck_assert_int_eq(story_count(story, "s1: +task t1 +hold t1"), 1);
	story_end(story);
}
END_TEST

/* The next leader reads all holds, however many there are, before it assigns anything. */
START_TEST(held_without_a_leader)
{
	struct story *story = begin_busy(1000);
	struct actor *s1 = story_actor(story, "s1");

	actor_kill(story_actor(story, "d1"));
	actor_kill(story_actor(story, "d2"));
	submit(story, 200);
	for (uint64_t i = 2; i <= 200; i++)
		user_hold(s1, i);
	story_run_ms(story, 15000);
	ck_assert_str_eq(user_hold_knows(s1, 2), "requested");
	cluster_heal(story_cluster(story));
	story_until(story, "w1: starts t201");
	story_run_ms(story, 3000);
	ck_assert_str_eq(user_hold_knows(s1, 2), "held");
	ck_assert_str_eq(user_hold_knows(s1, 200), "held");
	ck_assert_int_eq(story_count(story, "w1: starts t2") + story_count(story, "w1: starts t200"), 0);
	person_release_all(story_cluster(story));
	story_drain(story);
	story_end(story);
}
END_TEST

/* A task is held and then released while there is no leader. The later request wins. */
START_TEST(released_without_a_leader)
{
	struct story *story = begin_busy(1000);
	struct actor *s1 = story_actor(story, "s1");

	actor_kill(story_actor(story, "d1"));
	actor_kill(story_actor(story, "d2"));
	/* Several, as the next leader reads the requests in any order. */
	submit(story, 7);
	for (uint64_t task = 2; task < 8; task++)
		user_hold(s1, task);
	story_run_ms(story, 500);
	for (uint64_t task = 2; task <= 8; task++)
		user_release(s1, task);
	story_run_ms(story, 500);
	user_hold(s1, 8);
	story_run_ms(story, 15000);
	cluster_heal(story_cluster(story));
	for (int task = 2; task < 8; task++) {
		char line[32];

		snprintf(line, sizeof line, "w1: starts t%d", task);
		story_until(story, line);
	}
	story_run_ms(story, 5000);
	ck_assert_int_eq(story_count(story, "w1: starts t8"), 0);
	ck_assert_str_eq(user_hold_knows(s1, 8), "held");
	user_release(s1, 8);
	story_drain(story);
	story_end(story);
}
END_TEST

/* A held task stays held under the next leader, which needs no write for that. */
START_TEST(hold_survives_a_failover)
{
	struct story *story = begin_busy(20000);
	struct actor *s1 = story_actor(story, "s1");

	submit(story, 2);
	user_hold(s1, 2);
	story_until(story, "leader: -request t2");
	actor_kill(story_leader(story));
	story_until(story, "w1: starts t3");
	story_run_ms(story, 10000);
	ck_assert_int_eq(story_count(story, "w1: starts t2"), 0);
	ck_assert_int_eq(story_count(story, "other: +hold t2"), 0);
	user_release(s1, 2);
	story_until(story, "w1: starts t2");
	story_end(story);
}
END_TEST

/* The task is claimed but waits behind a long task. The leader recalls the claim and holds the task. */
START_TEST(held_when_claimed)
{
	struct story *story;
	struct actor *s1;

	story_conf(&conf);
	conf.slots = 1;
	conf.workers = 1;
	conf.task_min_us = conf.task_max_us = 20000;
	story = story_begin(&conf);
	s1 = story_actor(story, "s1");
	user_submit(s1, 60, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t30");
	/* From here on they are long, and some are given ahead. */
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 5000000;
	story_until(story, "w1: starts t31");
	user_hold(s1, 32);
	story_until(story, "leader: +order w1#1 release");
	story_until(story, "leader: +hold t32");
	story_run_ms(story, 60000);
	ck_assert_str_eq(user_hold_knows(s1, 32), "held");
	ck_assert_int_eq(story_count(story, "w1: starts t32"), 0);
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 20000;
	user_release(s1, 32);
	story_drain(story);
	ck_assert_int_eq(story_count(story, "w1: starts t32"), 1);
	story_end(story);
}
END_TEST

/* A running task is unaffected, and no trace of the hold remains after it ends. */
START_TEST(held_while_it_runs)
{
	struct story *story = begin_busy(5000);
	struct actor *s1 = story_actor(story, "s1");

	story_forget(story);
	user_hold(s1, 1);
	story_run_ms(story, 2000);
	ck_assert_str_eq(user_hold_knows(s1, 1), "requested");
	story_until(story, "leader: -request t1");
	story_run_ms(story, 500);
	ck_assert_str_eq(user_hold_knows(s1, 1), "ended");
	ck_assert_int_eq(story_count(story, "leader: +hold t1"), 0);
	story_end(story);
}
END_TEST

/* Other requests for a running task do not wait for its pending hold. */
START_TEST(pending_hold_does_not_delay_other_requests)
{
	struct story *story = begin_busy(600000);
	struct actor *s1 = story_actor(story, "s1");

	user_hold(s1, 1);
	story_run_ms(story, 1000);
	user_update(s1, 1, 7, -1);
	story_run_ms(story, 500);
	ck_assert_str_eq(user_update_knows(s1, 1), "busy");
	user_migrate(s1, 1, "w9");
	story_until(story, "leader: +to.w9 t1");
	user_migrate(s1, 1, NULL);
	story_run_ms(story, 500);
	ck_assert_str_eq(user_migrate_knows(s1, 1), "released");
	ck_assert_str_eq(user_hold_knows(s1, 1), "requested");
	user_release(s1, 1);
	story_run_ms(story, 500);
	ck_assert_str_eq(user_hold_knows(s1, 1), "released");
	ck_assert_int_eq(story_count(story, "leader: +hold t1"), 0);
	story_end(story);
}
END_TEST

/*
 * A new leader finds a request for SIGKILL and a later cancel. It orders the cancel first, and then the signal, without
 * waiting for the task to end. The worker never answers, so the task ends when its claim is revoked.
 */
START_TEST(pending_cancel_does_not_delay_sigkill)
{
	struct story *story = begin_busy(600000);
	struct actor *s1 = story_actor(story, "s1"), *leader = story_leader(story);

	actor_kill(story_actor(story, "d1"));
	actor_kill(story_actor(story, "d2"));
	person_ask(story_cluster(story), id_of(story, 1), "{\"v\":1,\"signal\":9}");
	story_run_ms(story, 500);
	user_cancel(s1, 1);
	story_run_ms(story, 15000);
	client_silence(actor_client(story_actor(story, "w1")), story_cluster(story)->agenda.now_us + 600 * SECOND_US);
	actor_start(leader);
	story_until(story, "leader: +order w1#1 kill");
	story_until(story, "leader: +order w1#1 signal");
	story_run_ms(story, 300000);
	ck_assert_str_eq(user_knows(s1, 1), "cancelled");
	story_drain(story);
	story_end(story);
}
END_TEST

/* A hold on a running task takes effect when the worker returns the task. */
START_TEST(held_when_it_is_returned)
{
	struct story *story = begin_busy(600000);
	struct actor *s1 = story_actor(story, "s1");

	user_hold(s1, 1);
	story_run_ms(story, 1000);
	actor_stop(story_actor(story, "w1")); /* it drains, and gives t1 back when its time is over */
	story_until(story, "leader: +hold t1");
	story_run_ms(story, 1000);
	actor_start(story_actor(story, "w1"));
	story_run_ms(story, 60000);
	ck_assert_str_eq(user_hold_knows(s1, 1), "held");
	ck_assert_int_eq(story_count(story, "w1: starts t1"), 1);
	user_release(s1, 1);
	story_until(story, "w1: starts t1");
	story_end(story);
}
END_TEST

/*
 * The hold arrives during the assignment. The task is either held while waiting, or claimed and then returned or run.
 */
START_TEST(held_while_it_is_being_assigned)
{
	struct story *story = begin_idle();

	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "leader: +claim w1#1 t1");
	person_ask(story_cluster(story), id_of(story, 1), "{\"v\":1,\"hold\":true}");
	story_until(story, "p: +request t1 hold");
	story_run_ms(story, 30000);
	person_release_all(story_cluster(story));
	story_drain(story);
	ck_assert_int_eq(story_count(story, "w1: -claim w1#1 t1 -task t1 +result t1 done"), 1);
	story_end(story);
}
END_TEST

/* A cancellation overrides a hold. An update of a held task is applied, and the task stays held. */
START_TEST(held_updated_and_cancelled)
{
	struct story *story = begin_busy(20000);
	struct actor *s1 = story_actor(story, "s1");

	submit(story, 3);
	user_hold(s1, 2);
	user_hold(s1, 3);
	story_run_ms(story, 500);
	story_forget(story);
	user_cancel(s1, 2);
	story_run_ms(story, 500);
	ck_assert_str_eq(user_knows(s1, 2), "cancelled");
	story_expect(story,
	    "s1: +request t2 cancel\n"
	    "leader: -task t2 +result t2 cancelled -hold t2\n"
	    "leader: -request t2\n");
	user_update(s1, 3, 9, -1);
	story_run_ms(story, 500);
	ck_assert_str_eq(user_update_knows(s1, 3), "updated");
	story_until(story, "w1: starts t4");
	story_run_ms(story, 5000);
	ck_assert_int_eq(story_count(story, "w1: starts t3"), 0);
	user_hold(s1, 2);
	user_release(s1, 3);
	story_drain(story);
	ck_assert_str_eq(user_hold_knows(s1, 2), "ended");
	ck_assert_int_eq(story_count(story, "w1: starts t3"), 1);
	story_end(story);
}
END_TEST

/* The leader loses the reply to the hold transaction. It checks the tree, and holds the task only once. */
START_TEST(outcome_of_a_hold_is_unknown)
{
	struct story *story = begin_busy(20000);
	struct actor *s1 = story_actor(story, "s1");

	submit(story, 1);
	user_hold(s1, 2);
	story_until(story, "leader: +hold t2");
	client_cut(actor_client(story_leader(story)));
	story_run_ms(story, 5000);
	ck_assert_int_eq(story_count(story, "leader: +hold t2"), 1);
	ck_assert_str_eq(user_hold_knows(s1, 2), "held");
	user_release(s1, 2);
	story_run_ms(story, 1000);
	ensemble_conf(story_cluster(story)->ensemble)->lose_reply_ppm = 1000000;
	user_release(s1, 2); /* there is none: said so, also when the first answer is lost */
	story_run_ms(story, 1000);
	ensemble_conf(story_cluster(story)->ensemble)->lose_reply_ppm = 0;
	story_drain(story);
	story_end(story);
}
END_TEST

/*
 * The leader loses the reply to the deletion of a request, and a client creates another of the same name. The new
 * request is not mistaken for the old one.
 */
START_TEST(next_request_of_the_same_name)
{
	struct story *story = begin_busy(60000);

	submit(story, 2);
	person_ask(story_cluster(story), id_of(story, 2), "{\"v\":1,\"hold\":true}");
	story_until(story, "leader: -request t2");
	client_cut(actor_client(story_leader(story)));
	person_ask(story_cluster(story), id_of(story, 2), "{\"v\":1,\"end\":\"cancelled\"}");
	story_run_ms(story, 10000);
	ck_assert_str_eq(user_knows(story_actor(story, "s1"), 2), "cancelled");
	story_end(story);
}
END_TEST

/*
 * One request names three tasks, of which one is running. Once the others are held, the request names only the running
 * task.
 */
START_TEST(request_for_waiting_and_running_tasks)
{
	struct story *story = begin_busy(10000);
	char json[200] = "{\"v\":1,\"hold\":true,\"tasks\":[", id[64] = "";

	submit(story, 2);
	for (uint64_t i = 1; i <= 3; i++) {
		strcpy(id, id_of(story, i));
		sprintf(json + strlen(json), "%s\"%s\"", i > 1 ? "," : "", strrchr(id, '.') + 1);
	}
	strcat(json, "]}");
	strcpy(strrchr(id, '.') + 1, "aaaaaaaaaaaa");
	story_forget(story);
	person_ask(story_cluster(story), id, json);
	story_run_ms(story, 1000);
	story_skip(story, "w1: -order w1#1 release"); /* before the last line or after it */
	story_expect(story,
	    "p: +request t1...3 hold\n"
	    "leader: +order w1#1 release\n"
	    "leader: +hold t2 +hold t3\n"
	    "leader: =request t1 hold\n");
	story_run_ms(story, 20000);
	ck_assert_int_eq(story_count(story, "leader: -request t1"), 1);
	ck_assert_int_eq(story_count(story, "w1: starts t2") + story_count(story, "w1: starts t3"), 0);
	person_release_all(story_cluster(story));
	story_drain(story);
	story_end(story);
}
END_TEST

/* A request is applied to one task after another. A later request for one of them does not wait for the rest. */
START_TEST(request_is_applied_task_by_task)
{
	struct story *story = begin_busy(20000);
	struct cluster *cluster = story_cluster(story);
	char tokens[3][TOKEN_MAX + 1], paths[3][128], json[200];

	submit(story, 3);
	for (int i = 0; i < 3; i++) {
		strcpy(tokens[i], strrchr(id_of(story, 2 + (uint64_t)i), '.') + 1);
		snprintf(paths[i], sizeof paths[i], SIM_ROOT "/queues/default/requests/0.%s", tokens[i]);
		if (i > 0)
			person_make(cluster, paths[i], "{\"end\":\"canceled\"}"); /* not valid: all behind it waits */
	}
	snprintf(json, sizeof json, "{\"v\":1,\"priority\":9,\"tasks\":[\"%s\",\"%s\",\"%s\"]}", tokens[0], tokens[1],
	    tokens[2]);
	person_make(cluster, SIM_ROOT "/queues/default/requests/0.aaaaaaaaaaaa", json);
	story_run_ms(story, 1000);
	person_delete(cluster, paths[1]);
	story_run_ms(story, 1000);
	person_ask(cluster, id_of(story, 3), "{\"v\":1,\"priority\":1}");
	story_run_ms(story, 1000);
	ck_assert_ptr_null(tree_find(ensemble_tree(cluster->ensemble), paths[1]));
	person_delete(cluster, paths[2]);
	story_end(story);
}
END_TEST

/* Held tasks keep their closed segment in the tree. When they have ended, the segment is deleted with its holds. */
START_TEST(held_in_a_closed_segment)
{
	struct story *story;
	struct actor *s1;

	story_conf(&conf);
	conf.slots = 1;
	conf.segment_size = 2;
	story = story_begin(&conf);
	s1 = story_actor(story, "s1");
	user_submit_held(s1, 2, false);
	story_run_ms(story, 500);
	user_submit(s1, 4, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 30000);
	ck_assert_str_eq(user_knows(s1, 6), "done");
	user_release(s1, 1);
	user_cancel(s1, 2);
	story_until(story, "leader: stamp done default/0 -segment default/0");
	story_end(story);
}
END_TEST

/*
 * When an operator deletes held tasks, their holds and their segment are removed too. This also applies if the leader
 * never watched the segment because it was closed before the takeover.
 */
START_TEST(held_and_deleted_by_hand)
{
	story_conf(&conf);
	conf.slots = 1;
	conf.segment_size = 2;
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1");

	user_submit_held(s1, 2, false);
	story_run_ms(story, 500);
	user_submit(s1, 4, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 30000);
	if (_i)
		actor_kill(story_leader(story));
	story_run_ms(story, 30000);
	story_forget(story);
	person_remove(story_cluster(story), 1);
	story_run_ms(story, 2000);
	story_expect(story, _i ? "p: -task t1\nother: -hold t1\n" : "p: -task t1\nleader: -hold t1\n");
	person_remove(story_cluster(story), 2);
	story_until(story,
	    _i ? "other: stamp done default/0 -segment default/0" : "leader: stamp done default/0 -segment default/0");
	story_end(story);
}
END_TEST

/* Deleting a queue also deletes the holds of its tasks. */
START_TEST(held_in_a_deleted_queue)
{
	struct story *story = begin_idle();

	user_submit_held(story_actor(story, "s1"), 3, true);
	story_run_ms(story, 1000);
	person_delete_queue(story_cluster(story), "default", true);
	story_until(story, "leader: -queue default");
	story_end(story);
}
END_TEST

/* ---- retries ---- */

/* Creates a failure from an invalid inbox entry, and returns its id. */
static void
make_failure(struct story *story, char id[64])
{
	person_inbox(story_cluster(story), false);
	story_run_ms(story, 1000);
	const struct tree *tree = ensemble_tree(story_cluster(story)->ensemble);
	const struct znode *newest = tree_find(tree, SIM_ROOT "/queues/default/moved/0")->children;

	for (const struct znode *entry = newest; entry; entry = entry->next)
		if (entry->stat.czxid > newest->stat.czxid)
			newest = entry;
	ck_assert_int_eq(sscanf(strstr(newest->blob->data, "default."), "%63[^\"]", id), 1);
}

/* One transaction creates the new task and labels the old result, so a second retry only finds the first. */
START_TEST(failure_is_retried_once)
{
	struct story *story = begin_idle();
	char id[64];

	make_failure(story, id);
	story_forget(story);
	uint64_t first = user_retry(story_actor(story, "s1"), id);
	story_drain(story);
	/* The idempotency key has expired. */
	person_delete(story_cluster(story),
	    tree_find(ensemble_tree(story_cluster(story)->ensemble), SIM_ROOT "/queues/default/keys")
		->children->children->path);
	story_run_ms(story, 1000);
	uint64_t second = user_retry(story_actor(story, "s1"), id);
	story_drain(story);
	ck_assert_str_eq(user_knows(story_actor(story, "s1"), first), "done");
	ck_assert_str_eq(user_knows(story_actor(story, "s1"), second), "done");
	ck_assert_int_eq(story_count(story, "w1: starts t2"), 1);
	ck_assert_int_eq(story_count(story, "w1: starts t3"), 0);
	story_end(story);
}
END_TEST

/* The reply is lost, with or without the session. The client looks the new task up and does not create it twice. */
START_TEST(outcome_of_a_retry_is_unknown)
{
	for (int expires = 0; expires < 2; expires++) {
		struct story *story = begin_idle();
		struct actor *s1 = story_actor(story, "s1");
		char id[64];

		make_failure(story, id);
		uint64_t serial = user_retry(s1, id);
		story_until(story, "s1: +key +task t2");
		if (expires)
			client_expire(actor_client(s1));
		else
			client_cut(actor_client(s1));
		story_run_ms(story, 30000);
		ck_assert_str_eq(user_knows(s1, serial), "done");
		ck_assert_int_eq(story_count(story, "w1: starts t2"), 1);
		/* And it never arrives: sent once more. */
		make_failure(story, id);
		ensemble_conf(story_cluster(story)->ensemble)->lose_request_ppm = 1000000;
		serial = user_retry(s1, id);
		story_run_ms(story, 500);
		ensemble_conf(story_cluster(story)->ensemble)->lose_request_ppm = 0;
		story_run_ms(story, 10000);
		story_drain(story);
		ck_assert_str_eq(user_knows(s1, serial), "done");
		story_end(story);
	}
}
END_TEST

/*
 * The leader finds a hold in a segment that it does not know yet, because its listing of the segments is still
 * outstanding. The task must not be assigned between that reply and the next one.
 */
START_TEST(hold_seen_before_its_segment)
{
	story_conf(&conf);
	conf.segment_size = 2;
	conf.slots = 8;
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1");

	actor_freeze(story_leader(story), story_cluster(story)->agenda.now_us + 3 * SECOND_US);
	user_submit_held(s1, 1, false);
	story_run_ms(story, 500);
	user_submit(s1, 2, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 500);
	user_submit_held(s1, 1, false);
	story_run_ms(story, 10000);
	ck_assert_int_eq(story_count(story, "w1: starts t2") + story_count(story, "w1: starts t3"), 2);
	ck_assert_int_eq(story_count(story, "w1: starts t1") + story_count(story, "w1: starts t4"), 0);
	person_release_all(story_cluster(story));
	story_drain(story);
	ck_assert_int_eq(story_count(story, "w1: starts t1") + story_count(story, "w1: starts t4"), 2);
	story_end(story);
}
END_TEST

Suite *story_hold(void);

Suite *
story_hold(void)
{
	Suite *suite = suite_create("hold");
	TCase *tcase = tcase_create("hold");

	tcase_set_timeout(tcase, 60);
	tcase_add_test(tcase, released_task_keeps_its_position);
	tcase_add_test(tcase, held_by_hand);
	tcase_add_test(tcase, submitted_held);
	tcase_add_test(tcase, outcome_of_a_held_submit_is_unknown);
	tcase_add_test(tcase, held_without_a_leader);
	tcase_add_test(tcase, released_without_a_leader);
	tcase_add_test(tcase, hold_survives_a_failover);
	tcase_add_test(tcase, held_when_claimed);
	tcase_add_test(tcase, held_while_it_runs);
	tcase_add_test(tcase, pending_hold_does_not_delay_other_requests);
	tcase_add_test(tcase, pending_cancel_does_not_delay_sigkill);
	tcase_add_test(tcase, held_when_it_is_returned);
	tcase_add_test(tcase, held_while_it_is_being_assigned);
	tcase_add_test(tcase, held_updated_and_cancelled);
	tcase_add_test(tcase, outcome_of_a_hold_is_unknown);
	tcase_add_test(tcase, next_request_of_the_same_name);
	tcase_add_test(tcase, request_for_waiting_and_running_tasks);
	tcase_add_test(tcase, request_is_applied_task_by_task);
	tcase_add_test(tcase, held_in_a_closed_segment);
	tcase_add_loop_test(tcase, held_and_deleted_by_hand, 0, 2);
	tcase_add_test(tcase, held_in_a_deleted_queue);
	tcase_add_test(tcase, failure_is_retried_once);
	tcase_add_test(tcase, outcome_of_a_retry_is_unknown);
	tcase_add_test(tcase, hold_seen_before_its_segment);
	suite_add_tcase(suite, tcase);
	return suite;
}
