/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Known failures of similar systems, as scenarios that zkq must pass. Each name gives the system, and each comment
 * describes its failure. tests/integration/recovery/test_known_failures.py has the cases that need real processes.
 */
#include "story.h"

#include <string.h>

#define LOST 240 /* claims, more than twice what one multi takes back */

static struct cluster_conf conf;

static void
run_time(struct story *story, int64_t ms)
{
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = ms * 1000;
}

static int64_t
now_us(struct story *story)
{
	return story_cluster(story)->agenda.now_us;
}

static uint64_t
submit(struct story *story, int count, enum task_class class)
{
	return user_submit(story_actor(story, "s1"), count, false, PRIORITY_DEFAULT, class);
}

/* How many lines hold this. */
static int
lines_with(struct story *story, const char *text)
{
	int count = 0;

	for (int i = 0; i < story_lines(story); i++)
		count += strstr(story_line(story, i), text) != NULL;
	return count;
}

static void
expect_done(struct story *story, uint64_t from, uint64_t to)
{
	for (uint64_t serial = from; serial <= to; serial++)
		ck_assert_msg(strcmp(user_knows(story_actor(story, "s1"), serial), "done") == 0, "t%d is %s",
		    (int)serial, user_knows(story_actor(story, "s1"), serial));
}

/* One server is away from the others, the network of leader and worker is silent: for a minute. */
static void
partition(struct story *story)
{
	struct cluster *cluster = story_cluster(story);
	int64_t until_us = cluster->agenda.now_us + MINUTE_US;

	client_silence(actor_client(story_leader(story)), until_us);
	client_silence(actor_client(story_actor(story, "w1")), until_us);
	server_stall(cluster->ensemble, 1, until_us);
}

/*
 * In Chronos, after a partition from ZooKeeper had healed, the processes were up and looked healthy, but no job ran
 * again.
 */
START_TEST(chronos_everything_runs_after_a_partition_heals)
{
	story_conf(&conf);
	conf.ensemble.servers = 3;
	conf.workers = 2;
	struct story *story = story_begin(&conf);

	run_time(story, 2000);
	submit(story, 6, CLASS_EXCLUSIVE);
	story_run_ms(story, 1000);
	partition(story);
	submit(story, 6, CLASS_EXCLUSIVE);
	story_run_ms(story, 61000);
	int64_t healed_us = now_us(story);
	submit(story, 6, CLASS_EXCLUSIVE);
	story_drain(story);
	ck_assert_int_lt(now_us(story) - healed_us, 30 * SECOND_US);
	expect_done(story, 1, 18);
	/* Who was cut off takes part again. */
	ck_assert(actor_up(story_leader(story)));
	story_forget(story);
	submit(story, 8, CLASS_EXCLUSIVE);
	story_drain(story);
	ck_assert_int_gt(lines_with(story, "w1: starts"), 0);
	ck_assert_int_gt(lines_with(story, "w2: starts"), 0);
	story_end(story);
}
END_TEST

/* In Chronos, a new leader did not know what its predecessor had started, so it restarted jobs or missed their ends. */
START_TEST(chronos_a_new_leader_knows_the_running_tasks)
{
	story_conf(&conf);
	struct story *story = story_begin(&conf);

	run_time(story, 60000);
	submit(story, 2, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t2");
	story_forget(story);
	actor_kill(story_leader(story));
	story_run_ms(story, 20000);
	ck_assert_ptr_nonnull(cluster_leader(story_cluster(story)));
	ck_assert_ptr_ne(cluster_leader(story_cluster(story)), story_leader(story));
	/* And once more: none is left, then the first is back. */
	actor_kill(cluster_leader(story_cluster(story)));
	story_run_ms(story, 20000);
	actor_start(story_leader(story));
	story_drain(story);
	expect_done(story, 1, 2);
	ck_assert_int_eq(lines_with(story, "starts"), 0);
	ck_assert_int_eq(lines_with(story, "+claim"), 0);
	ck_assert_int_eq(lines_with(story, "+result"), 2);
	story_end(story);
}
END_TEST

/*
 * In DolphinScheduler, an overloaded machine missed heartbeats until its session expired. Its tasks were reassigned
 * while they kept running. Here the coordinator is stopped, but the runner and the task are not.
 */
START_TEST(dolphinscheduler_load_makes_no_second_copy)
{
	story_conf(&conf);
	conf.workers = 2;
	struct story *story = story_begin(&conf);

	run_time(story, 300000);
	actor_stop(story_actor(story, "w2"));
	story_run_ms(story, 1000);
	submit(story, 1, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t1");
	actor_start(story_actor(story, "w2"));
	story_forget(story);
	int64_t stopped_us = now_us(story);
	actor_freeze(story_actor(story, "w1"), stopped_us + 2 * MINUTE_US);
	story_until(story, "leader: -claim w1#1 t1 +retry t1");
	ck_assert_int_ge(now_us(story) - stopped_us, conf.lost_after_ms * INT64_C(1000));
	run_time(story, 1000);
	story_until(story, "w2: starts t1"); /* the invariants would break if the first copy ran still */
	story_drain(story);
	ck_assert_int_eq(lines_with(story, "+result"), 1);
	story_end(story);
}
END_TEST

/* How often text comes in the lines of who. */
static int
times(struct story *story, const char *who, const char *text)
{
	int count = 0;

	for (int i = 0; i < story_lines(story); i++)
		if (strncmp(story_line(story, i), who, strlen(who)) == 0)
			for (const char *at = story_line(story, i); (at = strstr(at, text)); at++)
				count++;
	return count;
}

/*
 * In DolphinScheduler, the master died while it reassigned a dead worker's tasks, and the rest were never reassigned.
 * Here more claims are lost than one multi can revoke, and the leader dies after the first multi.
 */
START_TEST(dolphinscheduler_failover_dies_half_way)
{
	story_conf(&conf);
	conf.workers = 2;
	conf.slots = LOST;
	struct story *story = story_begin(&conf);

	run_time(story, 200000);
	actor_stop(story_actor(story, "w2"));
	story_run_ms(story, 1000);
	for (int i = 0; i < 2; i++) { /* what is submitted together goes together */
		user_submit(story_actor(story, "s1"), LOST / 2, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
		story_run_ms(story, 5000);
	}
	ck_assert_int_eq(times(story, "w1", "starts"), LOST);
	run_time(story, 2000);
	actor_start(story_actor(story, "w2"));
	story_run_ms(story, 1000);
	story_forget(story);
	actor_kill_both(story_actor(story, "w1"));
	while (times(story, "leader", "+retry") == 0)
		agenda_step(&story_cluster(story)->agenda);
	actor_kill(story_leader(story));
	story_drain(story);
	ck_assert_int_lt(times(story, "leader", "+retry"), LOST);
	ck_assert_int_eq(times(story, "leader", "+retry") + times(story, "other", "+retry"), LOST);
	expect_done(story, 1, LOST);
	ck_assert_int_eq(times(story, "w2", "starts"), LOST);
	ck_assert_int_eq(times(story, "w2", "+result"), LOST);
	story_end(story);
}
END_TEST

/* In ElasticJob, the processes stayed idle after a ZooKeeper outage until an operator restarted them. */
START_TEST(elasticjob_everything_resumes_after_an_outage)
{
	story_conf(&conf);
	conf.ensemble.servers = 3;
	conf.workers = 2;
	struct story *story = story_begin(&conf);
	struct cluster *cluster = story_cluster(story);

	run_time(story, 20000);
	submit(story, 6, CLASS_EXCLUSIVE);
	story_run_ms(story, 1000); /* some of them run */
	ensemble_outage(cluster->ensemble, now_us(story) + 5 * MINUTE_US);
	story_run_ms(story, 1000);
	submit(story, 2, CLASS_EXCLUSIVE);
	story_run_ms(story, 300000);
	run_time(story, 1000);
	int64_t back_us = now_us(story);
	for (int i = 0; i < cluster->actor_count; i++)
		ck_assert_msg(actor_up(cluster->actors[i]), "%s has gone", actor_name(cluster->actors[i]));
	submit(story, 2, CLASS_EXCLUSIVE);
	story_drain(story);
	ck_assert_int_lt(now_us(story) - back_us, 30 * SECOND_US);
	expect_done(story, 1, 10);
	story_end(story);
}
END_TEST

/*
 * In ElasticJob, a ZooKeeper election briefly broke all connections, and running jobs were considered lost and started
 * elsewhere.
 */
START_TEST(elasticjob_a_zookeeper_election_causes_no_failover)
{
	story_conf(&conf);
	conf.ensemble.servers = 3;
	conf.workers = 2;
	struct story *story = story_begin(&conf);

	run_time(story, 60000);
	submit(story, 4, CLASS_EXCLUSIVE);
	submit(story, 2, CLASS_OVERLAP);
	story_run_ms(story, 3000);
	story_forget(story);
	for (int changes = 0; changes < 3; changes++) {
		ensemble_outage(story_cluster(story)->ensemble, now_us(story) + 3 * SECOND_US);
		story_run_ms(story, 12000);
	}
	story_expect(story, ""); /* no session, no candidate, no claim, no start */
	story_drain(story);
	expect_done(story, 1, 6);
	ck_assert_int_eq(lines_with(story, "starts"), 2); /* those that waited for a slot */
	story_end(story);
}
END_TEST

/*
 * In Curator, a consumer was paused until its session expired and its lock passed to another, and then continued as if
 * it held the lock. Here the class allows two copies, so both finish, but only the holder of the claim writes the
 * result.
 */
START_TEST(curator_a_lost_claim_gives_no_result)
{
	struct invariant_counts counts;

	story_conf(&conf);
	conf.workers = 2;
	struct story *story = story_begin(&conf);

	run_time(story, 20000);
	actor_stop(story_actor(story, "w2"));
	story_run_ms(story, 1000);
	submit(story, 1, CLASS_OVERLAP);
	story_until(story, "w1: starts t1");
	actor_start(story_actor(story, "w2"));
	story_forget(story);
	actor_freeze(story_actor(story, "w1"), now_us(story) + 30 * SECOND_US);
	run_time(story, 60000);
	story_until(story, "w2: starts t1");
	ck_assert_int_lt(lines_with(story, "+result"), 1);
	story_run_ms(story, 40000); /* the first copy has ended, its coordinator goes on and would record that */
	ck_assert_int_eq(lines_with(story, "+result"), 0);
	ck_assert_str_eq(user_knows(story_actor(story, "s1"), 1), "accepted");
	story_drain(story);
	ck_assert_int_eq(lines_with(story, "w2: -claim w2#2 t1 -task t1"), 1);
	ck_assert_int_eq(lines_with(story, "+result"), 1);
	invariant_counts(story_cluster(story)->invariant, &counts);
	ck_assert_uint_eq(counts.results, 1);
	story_end(story);
}
END_TEST

/*
 * In Celery, a task that outlasted the broker's visibility timeout was delivered again and again, and ran concurrently.
 */
START_TEST(celery_a_task_longer_than_the_lease_runs_once)
{
	story_conf(&conf);
	conf.workers = 2;
	struct story *story = story_begin(&conf);

	run_time(story, 6 * conf.lost_after_ms);
	submit(story, 1, CLASS_EXCLUSIVE);
	story_drain(story);
	ck_assert_int_eq(lines_with(story, "starts t1"), 1);
	ck_assert_int_eq(lines_with(story, "+claim"), 1);
	expect_done(story, 1, 1);
	story_end(story);
}
END_TEST

/* In River, the task of a dead worker was shown as running for an hour before it was rescued. */
START_TEST(river_a_dead_workers_task_does_not_hang)
{
	story_conf(&conf);
	conf.workers = 2;
	struct story *story = story_begin(&conf);

	run_time(story, 3600000);
	actor_stop(story_actor(story, "w2"));
	story_run_ms(story, 1000);
	submit(story, 1, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t1");
	run_time(story, 1000);
	actor_start(story_actor(story, "w2"));
	int64_t killed_us = now_us(story);
	actor_kill_both(story_actor(story, "w1"));
	story_until(story, "w2: starts t1");
	/* T + tick + lost_after + 2 s */
	ck_assert_int_le(now_us(story) - killed_us,
	    (conf.session_timeout_ms + conf.ensemble.tick_ms + conf.lost_after_ms + 2000) * INT64_C(1000));
	story_drain(story);
	expect_done(story, 1, 1);
	story_end(story);
}
END_TEST

/*
 * In Faktory, a submission failed while the server was down or restarting, and the client had to keep the task. Here
 * the task waits in the library, and is accepted once when the ensemble is back.
 */
START_TEST(faktory_a_submit_waits_while_the_servers_are_down)
{
	story_conf(&conf);
	conf.ensemble.servers = 3;
	struct story *story = story_begin(&conf);

	ensemble_outage(story_cluster(story)->ensemble, now_us(story) + MINUTE_US);
	story_run_ms(story, 1000);
	submit(story, 5, CLASS_EXCLUSIVE);
	story_run_ms(story, 55000);
	for (uint64_t serial = 1; serial <= 5; serial++)
		ck_assert_str_eq(user_knows(story_actor(story, "s1"), serial), "pending");
	story_drain(story);
	expect_done(story, 1, 5);
	for (int serial = 1; serial <= 5; serial++) {
		char line[32];

		snprintf(line, sizeof line, "+task t%d", serial);
		ck_assert_int_eq(lines_with(story, line), 1);
	}
	story_end(story);
}
END_TEST

Suite *story_others(void);

Suite *
story_others(void)
{
	Suite *suite = suite_create("others");
	TCase *tcase = tcase_create("others");

	tcase_set_timeout(tcase, 60);
	tcase_add_test(tcase, chronos_everything_runs_after_a_partition_heals);
	tcase_add_test(tcase, chronos_a_new_leader_knows_the_running_tasks);
	tcase_add_test(tcase, dolphinscheduler_load_makes_no_second_copy);
	tcase_add_test(tcase, dolphinscheduler_failover_dies_half_way);
	tcase_add_test(tcase, elasticjob_everything_resumes_after_an_outage);
	tcase_add_test(tcase, elasticjob_a_zookeeper_election_causes_no_failover);
	tcase_add_test(tcase, curator_a_lost_claim_gives_no_result);
	tcase_add_test(tcase, celery_a_task_longer_than_the_lease_runs_once);
	tcase_add_test(tcase, river_a_dead_workers_task_does_not_hang);
	tcase_add_test(tcase, faktory_a_submit_waits_while_the_servers_are_down);
	suite_add_tcase(suite, tcase);
	return suite;
}
