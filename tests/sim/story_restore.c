/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios in which ZooKeeper's data is restored from a copy while the daemons run. */
#include "story.h"

#include <stdlib.h>
#include <string.h>

#include "core/model/problem.h"

#define DOWN_US (2 * SECOND_US)
#define PIPELINE \
	"{'stages':[{'numbers':'1','task':{}},{'numbers':'2','task':{'needs':'1'}}," \
	"{'numbers':'3','task':{'needs':'2'}}]}"

static struct cluster_conf conf;
static struct story *story;
static struct cluster *cluster;
static struct actor *s1, *w1, *w2;

static void
begin(int task_seconds)
{
	story_conf(&conf);
	conf.workers = 2;
	conf.slots = 1;
	conf.segment_size = 2;
	conf.task_min_us = conf.task_max_us = task_seconds * SECOND_US;
	story = story_begin(&conf);
	cluster = story_cluster(story);
	s1 = story_actor(story, "s1");
	w1 = story_actor(story, "w1");
	w2 = story_actor(story, "w2");
	story_run_ms(story, 2000);
}

static int64_t
in_seconds(int seconds)
{
	return cluster->agenda.now_us + seconds * SECOND_US;
}

static void
restore(bool standalone)
{
	cluster_restore(cluster, cluster->agenda.now_us + DOWN_US, standalone);
	story_forget(story);
}

static int
count_lines(const char *part)
{
	int count = 0;

	for (int i = 0; i < story_lines(story); i++)
		count += strstr(story_line(story, i), part) != NULL;
	return count;
}

static int
count_running(const struct actor *worker)
{
	struct worker_view view;

	worker_view(actor_worker(worker), &view);
	return view.running;
}

static struct actor *
busy_worker(void)
{
	return count_running(w1) ? w1 : w2;
}

static struct actor *
standby(void)
{
	return story_actor(story, strcmp(actor_name(cluster_leader(cluster)), "d1") == 0 ? "d2" : "d1");
}

static void
kill_dispatchers(void)
{
	actor_kill(story_actor(story, "d1"));
	actor_kill(story_actor(story, "d2"));
}

static void
end_with_restore_listed(void)
{
	struct arena arena = { 0 };
	const struct problem *problem;

	story_drain(story);
	story_run_ms(story, 200000);
	ck_assert_int_gt(cluster_root(cluster).restored_ms, 0);
	ck_assert_int_eq(cluster_root(cluster).hold_off_ms, 0);
	struct actor *leader = cluster_leader(cluster);
	problem = dispatcher_problems(actor_dispatcher(leader), actor_now_ms(leader), &arena);
	ck_assert(problem && problem->code == PROBLEM_RESTORED);
	ck_assert(!dispatcher_problems(actor_dispatcher(leader), actor_now_ms(leader) + 26 * 3600 * 1000, &arena));
	arena_free(&arena);
	story_end(story);
}

enum variant {
	SESSIONS_SURVIVE,
	STANDALONE,
	SESSIONS_ARE_NEWER,
	LEADER_HAS_CHANGED,
	WORKER_IS_CUT_OFF,
	LEADER_IS_SLOW,
	LEADER_DIES,
	ONLY_WORKERS_REMAIN,
	LEADER_DIES_IN_HOLD_OFF,
	RESTORED_TWICE,
	VARIANTS
};

/* The copy is made while the first stage runs, and restored while the last one does. */
START_TEST(pipeline_keeps_its_order)
{
	begin(50);
	user_submit_job(s1, PIPELINE);
	story_run_ms(story, 10000);
	cluster_back_up(cluster);
	for (int i = 0; i < cluster->actor_count && _i == SESSIONS_ARE_NEWER; i++)
		client_expire(actor_client(cluster->actors[i]));
	if (_i == LEADER_HAS_CHANGED)
		actor_reboot(cluster_leader(cluster));
	story_run_ms(story, 95000);
	ck_assert_int_eq(count_lines(": starts "), 3);
	if (_i == WORKER_IS_CUT_OFF)
		client_silence(actor_client(busy_worker()), in_seconds(100));
	if (_i == LEADER_IS_SLOW)
		actor_freeze(cluster_leader(cluster), in_seconds(8));
	if (_i == LEADER_DIES)
		actor_reboot(cluster_leader(cluster));
	if (_i == ONLY_WORKERS_REMAIN)
		kill_dispatchers();
	restore(_i == STANDALONE);
	story_run_ms(story, 20000);
	if (_i == ONLY_WORKERS_REMAIN)
		actor_start(story_actor(story, "d1"));
	if (_i == LEADER_DIES_IN_HOLD_OFF)
		actor_stop(cluster_leader(cluster));
	if (_i == RESTORED_TWICE)
		restore(false);
	story_run_ms(story, _i >= ONLY_WORKERS_REMAIN ? conf.lost_after_ms - 100 : conf.lost_after_ms - 20000);
	ck_assert_int_eq(count_lines("+claim "), 0);
	story_drain(story);
	ck_assert_int_eq(count_lines(": starts "), 3);
	ck_assert_int_eq(count_lines("+result t1 done"), 1);
	end_with_restore_listed();
}
END_TEST

/* Each daemon logs the restore once, also the worker whose own znodes have not changed since the copy. */
START_TEST(attempt_with_a_claim_continues)
{
	begin(100);
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_ONCE);
	story_run_ms(story, 3000);
	cluster_back_up(cluster);
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 3000);
	restore(false);
	story_run_ms(story, 5000);
	ck_assert_int_eq(cluster->restores, 4);
	ck_assert_int_eq(count_running(w1) + count_running(w2), 1);
	story_drain(story);
	ck_assert_int_eq(count_lines(": starts "), 0);
	ck_assert_int_eq(count_lines("+result t1 done"), 1);
	end_with_restore_listed();
}
END_TEST

/* The worker remembers that it has run the task, although the tree does not. */
START_TEST(at_most_once_task_is_not_repeated)
{
	begin(5);
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_ONCE);
	story_run_ms(story, 1000);
	cluster_back_up(cluster);
	story_drain(story);
	restore(false);
	story_drain(story);
	ck_assert_int_eq(count_lines(": starts "), 0);
	ck_assert_int_eq(count_lines("+result t1 lost"), 1);
	end_with_restore_listed();
}
END_TEST

/* Only a held task is lost, so no worker can notice. The leader notices with or without a write of its own. */
START_TEST(only_a_submission_is_lost)
{
	begin(1);
	cluster_back_up(cluster);
	user_submit_held(s1, 1, false);
	story_run_ms(story, _i ? 1500 : 100);
	if (_i)
		actor_freeze(cluster_leader(cluster), in_seconds(6));
	actor_freeze(standby(), in_seconds(8));
	restore(false);
	if (_i) /* the segment catches up */
		user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	end_with_restore_listed();
}
END_TEST

START_TEST(schedule_continues)
{
	begin(1);
	person_schedule(cluster, "tick", "{\"v\":1,\"times\":\"@every 10s\",\"task\":{\"argv\":[\"true\"]}}");
	story_run_ms(story, 15000);
	cluster_back_up(cluster);
	story_run_ms(story, 100000);
	restore(false);
	story_run_ms(story, 100000);
	ck_assert_int_ge(count_lines(": starts "), 6);
	person_end_schedules(cluster);
	end_with_restore_listed();
}
END_TEST

/* The copy revives the claim of a paused attempt, while the next attempt runs on a worker that is cut off. */
START_TEST(revived_claim_stays_paused)
{
	begin(200);
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 3000);
	struct actor *first = busy_worker(), *second = first == w1 ? w2 : w1;
	client_silence(actor_client(first), in_seconds(66));
	cluster_back_up(cluster);
	story_run_ms(story, 60000);
	ck_assert_int_eq(count_lines(": starts "), 2);
	client_silence(actor_client(second), in_seconds(100));
	restore(false);
	end_with_restore_listed();
}
END_TEST

static void
cut_off_at_listing(void *worker, struct actor *actor, const struct zk_request *request, struct mishap *mishap)
{
	(void)mishap;
	if (actor != worker || request->kind != REQ_LIST || request->node.kind != NODE_ASSIGNMENT)
		return;
	client_silence(actor_client(actor), in_seconds(100));
	cluster->on_request = NULL;
}

/* A registration must not extend the lease of an attempt that the restored tree lacks. */
START_TEST(worker_is_cut_off_after_it_has_registered)
{
	begin(200);
	cluster_back_up(cluster);
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 3000);
	struct actor *worker = busy_worker();
	client_silence(actor_client(worker), in_seconds(8));
	restore(false);
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	cluster->on_request = cut_off_at_listing;
	cluster->request_context = worker;
	end_with_restore_listed();
}
END_TEST

/* story_end() fails if a daemon has reported a restore. */
START_TEST(deleted_tree_is_no_restore)
{
	begin(1);
	for (int i = 0; i < cluster->actor_count; i++)
		if (actor_kind(cluster->actors[i]) != ACTOR_PERSON)
			actor_freeze(cluster->actors[i], in_seconds(_i ? 30 : 2));
	story_run_ms(story, 100);
	for (int i = 0; i < cluster->actor_count; i++)
		if (actor_kind(cluster->actors[i]) != ACTOR_PERSON)
			client_cut(actor_client(cluster->actors[i]));
	person_delete_all(cluster, SIM_ROOT);
	story_run_ms(story, 90000);
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_drain(story);
	ck_assert_str_eq(user_knows(s1, 1), "done");
	story_end(story);
}
END_TEST

/* The submitter runs through the restore, and the queue has had another signing key meanwhile. */
START_TEST(submitter_reads_the_signing_key_again)
{
	static const char path[] = SIM_ROOT "/queues/default/signing-key";

	begin(1);
	struct ensemble_copy *copy = ensemble_copy(cluster->ensemble);
	char *key = strdup(tree_find(ensemble_tree(cluster->ensemble), path)->blob->data);

	key[0] = key[0] == 'a' ? 'b' : 'a';
	person_write(cluster, path, key);
	story_run_ms(story, 1000);
	struct invariant *invariant = invariant_copy(cluster->invariant);
	user_submit_fields(s1, 1, false, "\"retries\":1");
	story_drain(story);
	reached(cluster, REACHED_RESTORE);
	ensemble_restore(cluster->ensemble, copy, cluster->agenda.now_us + DOWN_US, false);
	cluster->invariant = invariant_restore(cluster->invariant, invariant);
	story_run_ms(story, 5000);
	user_submit_fields(s1, 1, false, "\"retries\":1");
	story_drain(story);
	ck_assert_str_eq(user_knows(s1, 2), "done");
	free(key);
	invariant_free(invariant);
	ensemble_copy_free(copy);
	story_end(story);
}
END_TEST

Suite *story_restore(void);

Suite *
story_restore(void)
{
	Suite *suite = suite_create("restore");
	TCase *tcase = tcase_create("restore");

	tcase_set_timeout(tcase, 60);
	tcase_add_loop_test(tcase, pipeline_keeps_its_order, 0, VARIANTS);
	tcase_add_test(tcase, attempt_with_a_claim_continues);
	tcase_add_test(tcase, at_most_once_task_is_not_repeated);
	tcase_add_loop_test(tcase, only_a_submission_is_lost, 0, 2);
	tcase_add_test(tcase, schedule_continues);
	tcase_add_test(tcase, revived_claim_stays_paused);
	tcase_add_test(tcase, worker_is_cut_off_after_it_has_registered);
	tcase_add_loop_test(tcase, deleted_tree_is_no_restore, 0, 2);
	tcase_add_test(tcase, submitter_reads_the_signing_key_again);
	suite_add_tcase(suite, tcase);
	return suite;
}
