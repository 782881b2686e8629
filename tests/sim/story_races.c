/* SPDX-License-Identifier: Apache-2.0 */
/* Races that random runs rarely produce. Each scenario detects a mutation in tests/mutation. */
#include <check.h>

#include "story.h"

static struct cluster_conf conf;

static void
silence(struct story *story, const char *name, int64_t ms)
{
	client_silence(actor_client(story_actor(story, name)), story_cluster(story)->agenda.now_us + ms * 1000);
}

/*
 * A task is assigned to a disconnected worker. The leader is stopped just before it would revoke the claim, and the
 * worker reconnects and starts the task. The leader's first action after it resumes must be harmless.
 */
START_TEST(worker_returns_while_the_leader_is_stopped)
{
	story_conf(&conf);
	conf.task_min_us = conf.task_max_us = 5 * SECOND_US;
	struct story *story = story_begin(&conf);
	struct actor *leader = story_leader(story);

	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "leader: +claim w1#1 t1");
	silence(story, "w1", conf.session_timeout_ms + conf.lost_after_ms - 1000);
	story_until(story, "end of session: -worker w1 -live w1#1-1");
	story_run_ms(story, conf.lost_after_ms - 2000);
	actor_freeze(leader, story_cluster(story)->agenda.now_us + 6 * SECOND_US);
	story_until(story, "w1: starts t1");
	story_drain(story);
	ck_assert_int_eq(story_count(story, "w1: starts t1"), 1);
	ck_assert_str_eq(user_knows(story_actor(story, "s1"), 1), "done");
	story_end(story);
}
END_TEST

/* A coordinator resumes after a stop, reads an old reply that looks new, and is then disconnected. */
START_TEST(stale_reply_gives_no_new_lease)
{
	story_conf(&conf);
	conf.workers = 2;
	conf.task_min_us = conf.task_max_us = 100 * SECOND_US;
	struct story *story = story_begin(&conf);
	struct actor *w1 = story_actor(story, "w1");

	actor_stop(story_actor(story, "w2"));
	story_run_ms(story, 2000);
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t1");
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = SECOND_US;
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: -claim w1#1 t2 -task t2 +result t2 done");
	actor_freeze(w1, story_cluster(story)->agenda.now_us + 15 * SECOND_US);
	actor_start(story_actor(story, "w2"));
	story_run_ms(story, 15000);
	silence(story, "w1", 60000);
	story_until(story, "w2: starts t1");
	story_drain(story);
	story_end(story);
}
END_TEST

/*
 * The worker's server is partitioned from the others but still answers reads, which prove nothing. Servers are chosen
 * at random, so the test repeats until the worker's server is partitioned and the leader's is not.
 */
START_TEST(reads_from_a_partitioned_server_give_no_lease)
{
	bool shown = false;

	story_conf(&conf);
	conf.workers = 2;
	conf.ensemble.servers = 3;
	conf.task_min_us = conf.task_max_us = 100 * SECOND_US;
	for (conf.seed = story_seed(1); !shown && conf.seed < story_seed(40); conf.seed++) {
		struct story *story = story_begin(&conf);
		struct cluster *cluster = story_cluster(story);

		actor_stop(story_actor(story, "w2"));
		story_run_ms(story, 2000);
		user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
		story_until(story, "w1: starts t1");
		int64_t until_us = cluster->agenda.now_us + 90 * SECOND_US;
		server_stall(cluster->ensemble, 1, until_us);
		server_stall(cluster->ensemble, 2, until_us);
		actor_start(story_actor(story, "w2"));
		story_run_ms(story, 80000);
		shown = story_count(story, "w2: starts t1") == 1;
		story_end(story);
	}
	ck_assert(shown);
}
END_TEST

/* The reply to a submission is lost, and the submitter reconnects to a server that has not seen it yet. */
START_TEST(submit_lookup_on_a_lagging_server)
{
	story_conf(&conf);
	conf.ensemble.servers = 3;
	conf.ensemble.lag_us = 500000;
	for (conf.seed = story_seed(1); conf.seed <= story_seed(8); conf.seed++) {
		struct story *story = story_begin(&conf);
		struct actor *s1 = story_actor(story, "s1");

		user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
		story_until(story, "s1: +task t1");
		client_cut(actor_client(s1));
		story_drain(story);
		ck_assert_int_eq(story_count(story, "s1: +task t1"), 1);
		ck_assert_str_eq(user_knows(s1, 1), "done");
		story_end(story);
	}
}
END_TEST

/*
 * An operator deletes an unstarted claim, which only its worker notices. The task waits again, and another worker runs
 * it.
 */
START_TEST(claim_deleted_by_hand)
{
	story_conf(&conf);
	struct story *story = story_one_ahead(&conf);
	struct cluster *cluster = story_cluster(story);

	person_delete(cluster,
	    tree_find(ensemble_tree(cluster->ensemble), SIM_ROOT "/assign")->children->children->path);
	story_until(story, "p: -claim w1#1 t42");
	actor_start(story_actor(story, "w2"));
	story_run_ms(story, 5000);
	ck_assert_int_eq(story_count(story, "w2: starts t42"), 1);
	story_end(story);
}
END_TEST

Suite *story_races(void);

Suite *
story_races(void)
{
	Suite *suite = suite_create("races");
	TCase *tcase = tcase_create("races");

	tcase_set_timeout(tcase, 60);
	tcase_add_test(tcase, worker_returns_while_the_leader_is_stopped);
	tcase_add_test(tcase, stale_reply_gives_no_new_lease);
	tcase_add_test(tcase, reads_from_a_partitioned_server_give_no_lease);
	tcase_add_test(tcase, submit_lookup_on_a_lagging_server);
	tcase_add_test(tcase, claim_deleted_by_hand);
	suite_add_tcase(suite, tcase);
	return suite;
}
