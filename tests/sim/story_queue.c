/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of pausing and deleting queues, and of jumps of the servers' clock. */
#include "story.h"

#include <stdio.h>
#include <string.h>

#include "codec/path.h"

static struct cluster_conf conf;

static int64_t
now_ms(struct story *story)
{
	return story_cluster(story)->agenda.now_us / 1000;
}

/* Pauses the queue and waits until the leader knows; returns the time at which it was written. */
static int64_t
pause_queue(struct story *story, const char *json)
{
	person_pause(story_cluster(story), json);
	story_run_ms(story, 20);
	int64_t written_ms = now_ms(story);
	story_run_ms(story, 480);
	return written_ms;
}

/* A task with stored input is assigned only while the store is announced, also by a new leader. Others pass it. */
START_TEST(stored_input_waits_for_the_store)
{
	story_conf(&conf);
	struct story *story = story_begin(&conf);
	struct actor *user = story_actor(story, "s1");

	user_submit_fields(user, 1, false, STORED_INPUT);
	user_submit(user, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t2");
	if (_i)
		client_expire(actor_client(story_leader(story)));
	story_run_ms(story, 60000);
	ck_assert_int_eq(story_count(story, "w1: starts t1"), 0);
	person_make(story_cluster(story), SIM_ROOT "/store/s1", "{}");
	story_until(story, "w1: starts t1");

	person_delete(story_cluster(story), SIM_ROOT "/store/s1");
	story_run_ms(story, 5000);
	user_submit_fields(user, 1, false, STORED_INPUT);
	story_run_ms(story, 60000);
	ck_assert_int_eq(story_count(story, "w1: starts t3"), 0);
	person_make(story_cluster(story), SIM_ROOT "/store/s2", "{}");
	story_drain(story);
	story_end(story);
}
END_TEST

/* A timed pause ends automatically, not before its time, and without any write. */
START_TEST(pause_ends_by_itself)
{
	story_conf(&conf);
	struct story *story = story_begin(&conf);
	int64_t paused_ms = pause_queue(story, "{\"for\":30}");

	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 25000);
	ck_assert_int_eq(story_count(story, "leader: +claim w1#1 t1"), 0);
	story_until(story, "w1: starts t1");
	ck_assert_int_ge(now_ms(story) - paused_ms, 29900);
	ck_assert_int_le(now_ms(story) - paused_ms, 30500);
	story_drain(story);
	story_expect(story,
	    "s1: +task t1\n"
	    "leader: +claim w1#1 t1\n"
	    "w1: starts t1\n"
	    "w1: -claim w1#1 t1 -task t1 +result t1 done\n");
	story_end(story);
}
END_TEST

/* The next leader neither restarts nor forgets the pause: the duration counts from the time of the record. */
START_TEST(pause_ends_under_the_next_leader)
{
	story_conf(&conf);
	struct story *story = story_begin(&conf);
	int64_t paused_ms = pause_queue(story, "{\"for\":60}");

	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 10000);
	actor_kill(story_leader(story));
	story_run_ms(story, 45000);
	ck_assert_int_eq(story_count(story, "w1: starts t1"), 0);
	story_until(story, "w1: starts t1");
	ck_assert_int_ge(now_ms(story) - paused_ms, 59900);
	ck_assert_int_le(now_ms(story) - paused_ms, 60500);
	story_end(story);
}
END_TEST

/* The pause expires while no dispatcher runs, and the next leader finds it over. */
START_TEST(pause_ends_without_a_leader)
{
	story_conf(&conf);
	struct story *story = story_begin(&conf);

	pause_queue(story, "{\"for\":60}");
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 1000);
	actor_kill(story_actor(story, "d1"));
	actor_kill(story_actor(story, "d2"));
	story_run_ms(story, 90000);
	ck_assert_int_eq(story_count(story, "w1: starts t1"), 0);
	int64_t back_ms = now_ms(story);
	cluster_heal(story_cluster(story));
	story_until(story, "w1: starts t1");
	ck_assert_int_le(now_ms(story) - back_ms, 15000);
	story_end(story);
}
END_TEST

/* The queue is resumed early and then paused for longer. The last write wins. */
START_TEST(pause_is_changed_before_its_end)
{
	story_conf(&conf);
	struct story *story = story_begin(&conf);

	pause_queue(story, "{\"for\":3600}");
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 5000);
	ck_assert_int_eq(story_count(story, "w1: starts t1"), 0);
	pause_queue(story, "");
	ck_assert_int_eq(story_count(story, "w1: starts t1"), 1);
	pause_queue(story, "{\"for\":20}");
	int64_t again_ms = pause_queue(story, "{\"for\":40}");
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t2");
	ck_assert_int_ge(now_ms(story) - again_ms, 39900);
	story_end(story);
}
END_TEST

/*
 * After the servers' clock is set back, a new pause still lasts for its stated duration, although the leader has seen
 * later times. Results are not removed prematurely.
 */
START_TEST(pause_after_the_servers_clock_was_set_back)
{
	story_conf(&conf);
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1");

	person_configure(story_cluster(story), "default", "{\"v\":1,\"retain_age\":600}");
	story_run_ms(story, 2000);
	ensemble_jump(story_cluster(story)->ensemble, -3600000);
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_drain(story);
	person_pause(story_cluster(story), "{\"for\":30}");
	story_run_ms(story, 1000);
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 25000);
	ck_assert_int_eq(story_count(story, "w1: starts t2"), 0);
	story_run_ms(story, 10000);
	ck_assert_int_eq(story_count(story, "w1: starts t2"), 1);
	story_run_ms(story, 120000);
	ck_assert_int_eq(story_count(story, "leader: -result t1"), 0);
	story_end(story);
}
END_TEST

/* The next leader continues from the number in the root znode, because the clock would give lower fencing tokens. */
START_TEST(next_leader_after_the_servers_clock_was_set_back)
{
	story_conf(&conf);
	conf.slots = 4;
	conf.dispatchers = 1;
	struct story *story = story_begin(&conf);

	story_run_ms(story, 2000);
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 60000000;
	user_submit(story_actor(story, "s1"), 4, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	while (!story_count(story, "w1: starts t4"))
		story_run_ms(story, 10);
	ensemble_jump(story_cluster(story)->ensemble, -3600000);
	struct actor *leader = story_leader(story);
	actor_kill(leader);
	actor_kill_both(story_actor(story, "w1"));
	story_run_ms(story, 1000);
	actor_start(story_actor(story, "w1"));
	actor_start(leader);
	story_drain(story);
	story_end(story);
}
END_TEST

static bool
exists(struct story *story, const char *path)
{
	return tree_find(ensemble_tree(story_cluster(story)->ensemble), path) != NULL;
}

/*
 * The servers' clock is 25 hours ahead for a while, under the leader that saw the jump and under the next one. No
 * result is removed prematurely, and a pause lasts for its stated duration.
 */
START_TEST(servers_clock_leaps_forward)
{
	story_conf(&conf);
	conf.segment_size = 2;
	struct story *story = story_begin(&conf);
	struct ensemble *ensemble = story_cluster(story)->ensemble;
	struct actor *s1 = story_actor(story, "s1");

	for (int i = 0; i < 8; i++) {
		user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
		story_run_ms(story, 500);
	}
	pause_queue(story, "{\"for\":300}");
	ensemble_jump(ensemble, 2 * RETAIN_AGE_MS);
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 290000);
	ck_assert_int_eq(story_count(story, "w1: starts t9"), 0);
	story_run_ms(story, 20000);
	ck_assert_int_eq(story_count(story, "w1: starts t9"), 1);
	actor_kill(story_leader(story));
	story_run_ms(story, 120000);
	char id[64], result[128];

	ck_assert(invariant_accepted(story_cluster(story)->invariant, 1, id));
	snprintf(result, sizeof result, SIM_ROOT "/queues/default/done/0/%s", strrchr(id, '.') + 1);
	ck_assert(exists(story, result));
	ensemble_jump(ensemble, -2 * RETAIN_AGE_MS);
	story_run_ms(story, 120000);
	/* A retry waits as long as it says. */
	user_submit_fields(s1, 1, false, "\"retries\":1,\"retry_delay\":30,\"ends\":\"2,0\"");
	story_until(story, "w1: starts t10");
	int64_t failed_ms = now_ms(story);
	story_until(story, "w1: starts t10");
	ck_assert_int_ge(now_ms(story) - failed_ms, 20000);
	ensemble_jump(ensemble, 2 * RETAIN_AGE_MS);
	story_run_ms(story, 80 * 60000);
	ck_assert(exists(story, result));
	story_end(story);
}
END_TEST

static int
count_keys(struct story *story)
{
	const struct znode *keys =
	    tree_find(ensemble_tree(story_cluster(story)->ensemble), SIM_ROOT "/queues/default/keys");
	int count = 0;

	for (const struct znode *dir = keys->children; dir; dir = dir->next)
		count += dir->children != NULL;
	return count;
}

/*
 * A result, a failure and an idempotency key are written while the servers' clock is 400 days behind. In the second
 * run, the clock of the dispatcher's machine is too. Then the clocks are corrected, and the dispatcher is restarted
 * every 10 minutes. The result must live for about its 60 minutes, and the others for longer.
 */
START_TEST(written_while_the_servers_clock_was_behind)
{
	const int64_t behind_ms = 400LL * 24 * 3600000;

	story_conf(&conf);
	conf.segment_size = 2;
	conf.dispatchers = 1;
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1"), *d1 = story_actor(story, "d1");

	person_configure(story_cluster(story), "default", "{\"v\":1,\"retain_age\":3600}");
	ensemble_jump(story_cluster(story)->ensemble, -behind_ms);
	actor_jump(d1, -behind_ms * _i);
	for (int i = 0; i < 8; i++) {
		if (i == 0)
			user_submit_key(s1, "K1");
		else
			user_submit_fields(s1, 1, false, "\"retries\":1,\"retry_delay\":0,\"ends\":\"2\"");
		story_run_ms(story, 2000);
	}
	ensemble_jump(story_cluster(story)->ensemble, behind_ms);
	actor_jump(d1, behind_ms * _i);
	char id[64], result[128];

	ck_assert(invariant_accepted(story_cluster(story)->invariant, 1, id));
	snprintf(result, sizeof result, SIM_ROOT "/queues/default/done/0/%s", strrchr(id, '.') + 1);
	for (int minutes = 0; minutes < 80; minutes += 10) {
		if (minutes <= 50)
			ck_assert(exists(story, result));
		actor_kill(d1);
		actor_start(d1);
		story_run_ms(story, 10 * 60000 + 30000);
	}
	ck_assert(!exists(story, result));
	story_run_ms(story, 30 * 60000); /* a new leader begins with moved, then keys */
	ck_assert(exists(story, SIM_ROOT "/queues/default/done/0") && exists(story, SIM_ROOT "/queues/default/done/1"));
	ck_assert_int_eq(count_keys(story), 1);
	story_end(story);
}
END_TEST

/*
 * After the servers' clock is set back, every new znode looks old to the leader. The leader must not delete the classes
 * of a slow submitter's batch as fast as the submitter creates them.
 */
START_TEST(new_classes_after_the_servers_clock_was_set_back)
{
	static const enum task_class kinds[] = { CLASS_EXCLUSIVE, CLASS_OVERLAP, CLASS_ONCE };

	story_conf(&conf);
	conf.segment_size = 10;
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1");

	ensemble_jump(story_cluster(story)->ensemble, -25 * 3600000);
	ensemble_conf(story_cluster(story)->ensemble)->slow_by = 300;
	for (int i = 0; i < 3; i++)
		user_submit(s1, 1, false, PRIORITY_DEFAULT, kinds[i]);
	story_run_ms(story, 20000);
	/* Each cleanup raises this version. Without the check, the submitter could win the race by chance. */
	ck_assert_int_eq(tree_find(ensemble_tree(story_cluster(story)->ensemble), SIM_ROOT "/queues/default/classes")
			     ->stat.version,
	    0);
	for (uint64_t serial = 1; serial <= 3; serial++)
		ck_assert_str_ne(user_knows(s1, serial), "pending");
	ensemble_conf(story_cluster(story)->ensemble)->slow_by = 0;
	story_end(story);
}
END_TEST

/* A task is submitted while the leader deletes unused classes. Latencies decide the race, so the seed varies. */
START_TEST(submitted_while_its_class_is_deleted)
{
	story_conf(&conf);
	conf.seed += (uint64_t)_i;
	conf.segment_size = 10;
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1");

	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_OVERLAP);
	story_run_ms(story, 5000);
	while (!(tree_find(ensemble_tree(story_cluster(story)->ensemble), SIM_ROOT "/queues/default/classes")
		     ->stat.version &
	    1))
		story_run_ms(story, 1);
	story_run_ms(story, _i % 3);
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_OVERLAP);
	story_drain(story);
	ck_assert_str_eq(user_knows(s1, 3), "done");
	story_end(story);
}
END_TEST

/*
 * A queue is deleted with zkCli while one of its tasks runs, and made again, by a person at once or by the leader:
 * names and numbers are the same, and it works.
 */
static void
deleted_by_hand(bool by_person)
{
	char path[PATH_BUFFER];

	story_conf(&conf);
	struct story *story = story_begin(&conf);
	struct cluster *cluster = story_cluster(story);
	struct actor *s1 = story_actor(story, "s1");

	cluster->conf.task_min_us = cluster->conf.task_max_us = 60 * SECOND_US;
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t1");
	cluster->conf.task_min_us = cluster->conf.task_max_us = SECOND_US;
	ck_assert(invariant_by_hand(cluster->invariant, 1, path, sizeof path));
	person_delete_all(cluster, SIM_ROOT "/queues/default");
	while (by_person && tree_find(ensemble_tree(cluster->ensemble), SIM_ROOT "/queues/default"))
		story_run_ms(story, 1);
	if (by_person)
		person_create_queue(cluster, "default");
	story_run_ms(story, 5000);
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 15000);
	ck_assert_str_eq(user_knows(s1, 2), "done");
	ck_assert_int_eq(story_count(story, "w1: -claim w1#1 t1"), 0);
	story_end(story);
}

START_TEST(deleted_queue_is_recreated_by_the_leader)
{
	deleted_by_hand(false);
}
END_TEST

START_TEST(deleted_queue_is_recreated_by_an_operator)
{
	deleted_by_hand(true);
}
END_TEST

/* Only the parent znode of a queue's tasks is deleted. It is recreated with a segment number that was never used. */
START_TEST(tasks_deleted_by_hand)
{
	char id[64];

	story_conf(&conf);
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1");

	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_drain(story);
	person_delete_all(story_cluster(story), SIM_ROOT "/queues/default/tasks");
	story_run_ms(story, 5000);
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_drain(story);
	ck_assert_str_eq(user_knows(s1, 2), "done");
	ck_assert(invariant_accepted(story_cluster(story)->invariant, 2, id));
	ck_assert_int_eq(strncmp(id, "default.1.", 10), 0);
	story_end(story);
}
END_TEST

/*
 * An empty queue is deleted with all its znodes, in an order that is safe for submitters. A later queue has different
 * ids.
 */
START_TEST(delete_an_empty_queue)
{
	story_conf(&conf);
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1");

	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_drain(story);
	story_forget(story);
	person_delete_queue(story_cluster(story), "default", false);
	story_until(story, "leader: -queue default");
	story_expect(story,
	    "p: deleting default\n"
	    "leader: close default/0\n"
	    "leader: deleted default\n"
	    "leader: stamp done default/0 mark done default/0\n"
	    "leader: -result t1\n"
	    "leader: -done default/0\n"
	    "leader: -segment default/0\n"
	    "leader: -queue default\n");
	story_run_ms(story, 20000);
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 1000);
	ck_assert_str_eq(user_knows(s1, 2), "refused");
	person_create_queue(story_cluster(story), "default");
	story_run_ms(story, 1000);
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_drain(story);
	ck_assert_str_eq(user_knows(s1, 3), "done");
	char id[64];
	ck_assert(invariant_accepted(story_cluster(story)->invariant, 3, id));
	ck_assert_int_eq(strncmp(id, "default.1.", 10), 0);
	story_end(story);
}
END_TEST

/* Tasks accepted before the queue was closed run to completion; later submissions are refused. */
START_TEST(delete_without_force_waits_for_tasks)
{
	story_conf(&conf);
	conf.slots = 1;
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1");

	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 5 * SECOND_US;
	user_submit(s1, 3, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t1");
	uint64_t inbox = person_inbox(story_cluster(story), true);
	person_delete_queue(story_cluster(story), "default", false);
	story_run_ms(story, 2000);
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "leader: -queue default");
	for (uint64_t serial = 1; serial <= 3; serial++)
		ck_assert_str_eq(user_knows(s1, serial), "done");
	ck_assert(invariant_accepted(story_cluster(story)->invariant, inbox, NULL));
	ck_assert_str_eq(user_knows(s1, 5), "refused");
	story_end(story);
}
END_TEST

/* The result of a task may need a missing znode, and the deletion waits for that result. The inbox stays deleted. */
START_TEST(delete_an_incomplete_queue)
{
	story_conf(&conf);
	struct story *story = story_begin(&conf);
	struct cluster *cluster = story_cluster(story);

	/* The result of a task with a hook cannot be recorded while the znode "hooks" is missing. */
	cluster->conf.task_min_us = cluster->conf.task_max_us = 20 * SECOND_US;
	user_submit_fields(story_actor(story, "s1"), 1, false, "\"on_end\":\"E\"");
	story_until(story, "w1: starts t1");
	person_delete(cluster, SIM_ROOT "/queues/default/hooks");
	person_delete_queue(cluster, "default", false);
	story_run_ms(story, 10000);
	ck_assert(!tree_find(ensemble_tree(cluster->ensemble), SIM_ROOT "/queues/default/inbox"));
	story_until(story, "leader: -queue default");
	story_end(story);
}
END_TEST

/*
 * A forced deletion kills the running tasks first, then removes the waiting ones. Waiting clients get "no such task".
 */
START_TEST(delete_with_force)
{
	story_conf(&conf);
	conf.slots = 1;
	conf.segment_size = 4;
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1");

	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 600 * SECOND_US;
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t1");
	user_submit(s1, 10, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 1000);
	person_delete_queue(story_cluster(story), "default", true);
	story_until(story, "leader: +order w1#1 kill");
	story_until(story, "w1: -claim w1#1 t1 -order w1#1 kill -task t1 +result t1 cancelled");
	story_until(story, "leader: deleted default");
	story_until(story, "leader: -queue default");
	story_drain(story);
	ck_assert_str_eq(user_knows(s1, 5), "gone");
	ck_assert_int_eq(story_count(story, "w1: starts t2"), 0);
	story_end(story);
}
END_TEST

/* The leader dies at each step of the deletion, and the next leader completes it. */
START_TEST(leader_lost_while_a_queue_is_deleted)
{
	static const char *const steps[] = { "close default/1", "deleted default",
		"stamp done default/1 mark done default/1", "-segment default/1" };

	for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
		char line[128];

		story_conf(&conf);
		conf.slots = 1;
		conf.segment_size = 4;
		struct story *story = story_begin(&conf);
		struct actor *s1 = story_actor(story, "s1");

		story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 600 * SECOND_US;
		for (int k = 0; k < 9; k++) {
			user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
			story_run_ms(story, 200);
		}
		person_delete_queue(story_cluster(story), "default", true);
		snprintf(line, sizeof line, "leader: %s", steps[i]);
		story_until(story, line);
		actor_kill(story_leader(story));
		story_until(story, "other: -queue default");
		story_end(story);
	}
}
END_TEST

/* A submission with an unknown outcome is not reported as refused after its queue was deleted and recreated. */
START_TEST(submit_reply_lost_until_the_queue_is_recreated)
{
	story_conf(&conf);
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1");

	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "s1: +task t1");
	client_silence(actor_client(s1), story_cluster(story)->agenda.now_us + 120 * SECOND_US);
	story_run_ms(story, 2000);
	person_delete_queue(story_cluster(story), "default", true);
	story_until(story, "leader: -queue default");
	person_create_queue(story_cluster(story), "default");
	story_run_ms(story, 130000);
	ck_assert_str_eq(user_knows(s1, 1), "unknown");
	ck_assert_int_eq(story_count(story, "w1: starts t1"), 1);
	story_end(story);
}
END_TEST

/* A disconnected worker has a claim. The queue remains until the claim has certainly been revoked. */
START_TEST(delete_while_a_worker_is_cut_off)
{
	story_conf(&conf);
	struct story *story = story_begin(&conf);

	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 20 * SECOND_US;
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t1");
	client_silence(actor_client(story_actor(story, "w1")), story_cluster(story)->agenda.now_us + 90 * SECOND_US);
	person_delete_queue(story_cluster(story), "default", true);
	story_run_ms(story, 25000);
	ck_assert_int_eq(story_count(story, "leader: deleted default"), 0);
	story_until(story, "leader: -queue default");
	story_end(story);
}
END_TEST

Suite *story_queue(void);

Suite *
story_queue(void)
{
	Suite *suite = suite_create("queue");
	TCase *tcase = tcase_create("queue");

	tcase_set_timeout(tcase, 60);
	tcase_add_loop_test(tcase, stored_input_waits_for_the_store, 0, 2);
	tcase_add_test(tcase, pause_ends_by_itself);
	tcase_add_test(tcase, pause_ends_under_the_next_leader);
	tcase_add_test(tcase, pause_ends_without_a_leader);
	tcase_add_test(tcase, pause_is_changed_before_its_end);
	tcase_add_test(tcase, pause_after_the_servers_clock_was_set_back);
	tcase_add_test(tcase, next_leader_after_the_servers_clock_was_set_back);
	tcase_add_test(tcase, servers_clock_leaps_forward);
	tcase_add_loop_test(tcase, written_while_the_servers_clock_was_behind, 0, 2);
	tcase_add_test(tcase, new_classes_after_the_servers_clock_was_set_back);
	tcase_add_loop_test(tcase, submitted_while_its_class_is_deleted, 0, 40);
	tcase_add_test(tcase, deleted_queue_is_recreated_by_the_leader);
	tcase_add_test(tcase, deleted_queue_is_recreated_by_an_operator);
	tcase_add_test(tcase, tasks_deleted_by_hand);
	tcase_add_test(tcase, delete_an_empty_queue);
	tcase_add_test(tcase, delete_without_force_waits_for_tasks);
	tcase_add_test(tcase, delete_an_incomplete_queue);
	tcase_add_test(tcase, delete_with_force);
	tcase_add_test(tcase, leader_lost_while_a_queue_is_deleted);
	tcase_add_test(tcase, submit_reply_lost_until_the_queue_is_recreated);
	tcase_add_test(tcase, delete_while_a_worker_is_cut_off);
	suite_add_tcase(suite, tcase);
	return suite;
}
