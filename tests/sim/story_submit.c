/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of submission: rolling segments, lost replies and the inbox. */
#include "story.h"

#include <stdlib.h>
#include <string.h>

static struct cluster_conf conf;

/* s1 has an outdated tail. Its multi fails, so it rereads the tail and submits to the new segment. */
START_TEST(segment_rolls_under_a_stale_submitter)
{
	story_conf(&conf);
	conf.submitters = 2;
	conf.segment_size = 3;
	struct story *story = story_begin(&conf);

	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_drain(story);
	user_submit(story_actor(story, "s2"), 3, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "s2: close default/0 +segment default/1");
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_drain(story);
	ck_assert_int_eq(story_count(story, "s1: +task t5"), 1);
	char id[64];
	ck_assert(invariant_accepted(story_cluster(story)->invariant, 5, id));
	ck_assert(strncmp(id, "default.1.", 10) == 0);
	ck_assert_str_eq(user_knows(story_actor(story, "s1"), 5), "done");
	story_end(story);
}
END_TEST

/* One submitter rolls the segment. The other one's roll fails, and it continues in the new segment. */
START_TEST(two_submitters_roll_at_once)
{
	story_conf(&conf);
	conf.submitters = 2;
	conf.segment_size = 2;
	struct story *story = story_begin(&conf);

	for (int i = 0; i < 10; i++) {
		user_submit(story_actor(story, "s1"), 2, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
		user_submit(story_actor(story, "s2"), 2, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
		story_run_ms(story, 50);
	}
	story_drain(story);
	int rolls = 0;
	for (int i = 0; i < story_lines(story); i++)
		rolls += strstr(story_line(story, i), " close default/") != NULL;
	ck_assert_int_gt(rolls, 3);
	for (uint64_t serial = 1; serial <= 40; serial++)
		ck_assert_str_eq(user_knows(story_actor(story, (serial - 1) / 2 % 2 ? "s2" : "s1"), serial), "done");
	story_end(story);
}
END_TEST

struct submit_mishap {
	enum mishap_kind kind;
	int countdown; /* the number of submit transactions before the one that it hits */
};

static void
hit_one_submit(void *context, struct actor *actor, const struct zk_request *request, struct mishap *mishap)
{
	struct submit_mishap *planned = context;

	(void)actor;
	if (request->kind == REQ_MULTI && strcmp(request->name, "submit") == 0 && planned->countdown-- == 0)
		mishap->kind = planned->kind;
}

/* Returns the number of tasks that s1 has created, after checking that their serial numbers ascend. */
static int
count_ordered_tasks(const struct story *story)
{
	int count = 0;

	for (int i = 0; i < story_lines(story); i++) {
		const char *line = story_line(story, i);

		if (!strstr(line, "s1: "))
			continue;
		for (const char *at = strstr(line, "+task t"); at; at = strstr(at + 1, "+task t"))
			ck_assert_int_eq(atoi(at + strlen("+task t")), ++count);
	}
	return count;
}

/*
 * Any of the transactions of a long submission is dropped, or loses its connection. The tasks are stored in order.
 * _i: 0 = they have a znode each, 1 = they are in batches.
 */
START_TEST(failed_submit_is_not_overtaken)
{
	static const enum mishap_kind kinds[] = { MISHAP_NOTSENT, MISHAP_CUT_BEFORE, MISHAP_CUT_AFTER,
		MISHAP_EXPIRED_BEFORE };
	const int count = 2 * MULTI_TASKS_MAX + 2;

	for (size_t k = 0; k < sizeof kinds / sizeof *kinds; k++) {
		for (int earlier = 0; earlier < 2; earlier++) {
			struct submit_mishap planned = { kinds[k], earlier };

			story_conf(&conf);
			struct story *story = story_begin(&conf);
			struct actor *s1 = story_actor(story, "s1");

			user_submit_held(s1, 1, false); /* registers the class */
			story_run_ms(story, 1000);
			story_cluster(story)->on_request = hit_one_submit;
			story_cluster(story)->request_context = &planned;
			user_submit_held(s1, count, _i);
			story_run_ms(story, 30000);
			ck_assert_int_lt(planned.countdown, 0);
			ck_assert_int_eq(count_ordered_tasks(story), 1 + count);
			story_leave(story);
		}
	}
}
END_TEST

/* The reply is lost, but the lookup finds the task, so it is accepted exactly once. */
START_TEST(submit_reply_lost)
{
	story_conf(&conf);
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1");

	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "s1: +task t1");
	client_cut(actor_client(s1));
	story_drain(story);
	story_expect(story,
	    "s1: +task t1\n"
	    "leader: +claim w1#1 t1\n"
	    "w1: starts t1\n"
	    "w1: -claim w1#1 t1 -task t1 +result t1 done\n");
	ck_assert_str_eq(user_knows(s1, 1), "done");
	story_end(story);
}
END_TEST

/* The request is lost, so the task is not found and is sent again. */
START_TEST(submit_request_lost)
{
	story_conf(&conf);
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1");

	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_drain(story);
	story_forget(story);
	ensemble_conf(story_cluster(story)->ensemble)->lose_request_ppm = 1000000;
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	ensemble_conf(story_cluster(story)->ensemble)->lose_request_ppm = 0;
	story_drain(story);
	story_expect(story,
	    "s1: +task t2\n"
	    "leader: +claim w1#1 t2\n"
	    "w1: starts t2\n"
	    "w1: -claim w1#1 t2 -task t2 +result t2 done\n");
	ck_assert_str_eq(user_knows(s1, 2), "done");
	story_end(story);
}
END_TEST

/*
 * While the submitter is disconnected, the task ends, its segment is deleted and retention removes the result. The
 * outcome can no longer be determined, and the task is not sent again.
 */
START_TEST(submit_reply_lost_until_retention_has_removed_the_result)
{
	story_conf(&conf);
	conf.submitters = 2;
	conf.segment_size = 2;
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1"), *s2 = story_actor(story, "s2");

	person_configure(story_cluster(story), "default", "{\"v\":1,\"retain_age\":3,\"retain_count\":1}");
	story_run_ms(story, 1000);
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "s1: +task t1");
	client_silence(actor_client(s1), story_cluster(story)->agenda.now_us + 300 * SECOND_US);
	for (int i = 0; i < 4; i++) {
		user_submit(s2, 2, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
		story_run_ms(story, 1000);
	}
	story_until(story, "leader: mark done default/0");
	story_until(story, "leader: -done default/0");
	ck_assert_str_eq(user_knows(s1, 1), "pending");
	story_drain(story);
	ck_assert_str_eq(user_knows(s1, 1), "unknown");
	ck_assert_int_eq(story_count(story, "w1: starts t1"), 1);
	story_end(story);
}
END_TEST

/* As above, but the parent znode of the result is marked for removal and still exists. */
START_TEST(submit_reply_lost_until_retention_has_begun)
{
	story_conf(&conf);
	conf.submitters = 2;
	conf.segment_size = 2;
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1"), *s2 = story_actor(story, "s2");

	person_configure(story_cluster(story), "default", "{\"v\":1,\"retain_age\":3,\"retain_count\":1}");
	story_run_ms(story, 1000);
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "s1: +task t1");
	client_silence(actor_client(s1), story_cluster(story)->agenda.now_us + 300 * SECOND_US);
	for (int i = 0; i < 4; i++) {
		user_submit(s2, 2, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
		story_run_ms(story, 1000);
	}
	story_until(story, "leader: mark done default/0");
	/* Nobody goes on with it. */
	actor_kill(story_actor(story, "d1"));
	actor_kill(story_actor(story, "d2"));
	story_run_ms(story, 310000);
	/* A result that is still there tells that the task was accepted. */
	ck_assert(strcmp(user_knows(s1, 1), "unknown") == 0 || strcmp(user_knows(s1, 1), "done") == 0);
	cluster_heal(story_cluster(story));
	ck_assert_int_eq(story_count(story, "w1: starts t1"), 1);
	story_end(story);
}
END_TEST

/* As above, with a failure, which is removed with the other results if too many are kept. */
START_TEST(submit_reply_lost_until_its_failure_is_removed)
{
	story_conf(&conf);
	conf.submitters = 2;
	conf.segment_size = 2;
	conf.failure_count = 0;
	conf.task_min_us = conf.task_max_us = 20 * SECOND_US;
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1"), *w1 = story_actor(story, "w1");

	person_configure(story_cluster(story), "default", "{\"v\":1,\"retain_age\":600}");
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "s1: +task t1");
	client_silence(actor_client(s1), story_cluster(story)->agenda.now_us + 4200 * SECOND_US);
	/* The first losses make it a suspect, the others are its own. */
	for (int i = 0; i < CRASH_LIMIT; i++) {
		story_until(story, "w1: starts t1");
		actor_kill_both(w1);
		actor_start(w1);
	}
	for (int i = 0; i < 3; i++) {
		user_submit(story_actor(story, "s2"), 2, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
		story_run_ms(story, 1000);
	}
	story_run_ms(story, 3600 * 1000);
	ck_assert_str_eq(user_knows(s1, 1), "pending");
	story_drain(story);
	ck_assert_str_eq(user_knows(s1, 1), "unknown");
	ck_assert_int_eq(story_count(story, "w1: starts t1"), CRASH_LIMIT);
	story_end(story);
}
END_TEST

/* A valid inbox task gets an id and is moved; an invalid one fails. */
START_TEST(inbox_tasks_are_moved)
{
	story_conf(&conf);
	struct story *story = story_begin(&conf);

	person_inbox(story_cluster(story), true);
	story_until(story, "p: +inbox");
	story_drain(story);
	person_inbox(story_cluster(story), false);
	story_until(story, "p: +inbox");
	story_drain(story);
	ck_assert_int_eq(story_count(story, "p: +inbox"), 2);
	ck_assert_int_eq(story_count(story, "w1: starts t1"), 1);
	ck_assert_int_eq(story_count(story, "w1: starts t2"), 0);
	struct invariant_counts counts;
	invariant_counts(story_cluster(story)->invariant, &counts);
	ck_assert_uint_eq(counts.results, 2);
	story_end(story);
}
END_TEST

/* Another client overwrites an inbox task: before the leader reads it, between the read and the move, or too late. */
START_TEST(inbox_task_overwritten_by_another_client)
{
	enum {
		TASKS = 40
	};
	struct invariant_counts counts;

	story_conf(&conf);
	struct story *story = story_begin(&conf);
	for (int i = 0; i < TASKS; i++) {
		person_inbox(story_cluster(story), true);
		story_run_ms(story, i % 20);
		person_spoil(story_cluster(story));
		story_drain(story);
	}
	invariant_counts(story_cluster(story)->invariant, &counts);
	ck_assert_uint_eq(counts.results, TASKS);
	ck_assert_uint_gt(counts.results - counts.starts, 1);
	ck_assert_uint_gt(counts.starts, 1);
	story_end(story);
}
END_TEST

/*
 * While a waiting client is disconnected, one task of a segment fails, and the result of another is
 * written and removed. The client must get an answer for both tasks.
 */
START_TEST(result_removed_while_the_waiter_is_away)
{
	story_conf(&conf);
	conf.segment_size = 2;
	conf.submitters = 2;
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1"), *s2 = story_actor(story, "s2");

	person_configure(story_cluster(story), "default", "{\"v\":1,\"retain_age\":5}");
	user_submit_fields(s1, 1, false, "\"retries\":1,\"retry_delay\":0,\"ends\":\"2\"");
	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t2");
	client_silence(actor_client(s1), story_cluster(story)->agenda.now_us + 90 * SECOND_US);
	user_submit(s2, 3, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 80000);
	ck_assert_str_eq(user_knows(s1, 2), "accepted");
	story_run_ms(story, 120000);
	ck_assert_str_eq(user_knows(s1, 1), "failed");
	ck_assert_str_eq(user_knows(s1, 2), "gone");
	ck_assert_int_eq(user_waiting(s1), 0);
	story_end(story);
}
END_TEST

/*
 * An import restores tasks to a deleted segment whose results still exist and are stamped. The segment ends normally,
 * and its results are kept, although their queue would not wait for records of them.
 */
START_TEST(import_into_a_segment_with_stamped_results)
{
	story_conf(&conf);
	conf.segment_size = 2;
	struct story *story = story_begin(&conf);

	person_configure(story_cluster(story), "default", "{\"v\":1,\"keep_history\":0}");
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 5 * SECOND_US;
	for (int i = 0; i < 3; i++) {
		user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
		story_run_ms(story, 200);
	}
	person_stamp(story_cluster(story), "default", 0);
	story_until(story, "leader: mark done default/0 -segment default/0");
	story_run_ms(story, 60000);
	ck_assert_ptr_nonnull(tree_find(ensemble_tree(story_cluster(story)->ensemble),
	    SIM_ROOT "/queues/default/done/0"));
	story_end(story);
}
END_TEST

/* Segment 0 is in use for over an hour. A burst then exceeds the limit, and only its own results are removed. */
START_TEST(burst_does_not_remove_older_results)
{
	story_conf(&conf);
	conf.segment_size = 2;
	struct story *story = story_begin(&conf);

	person_configure(story_cluster(story), "default", "{\"v\":1,\"retain_count\":10}");
	story_run_ms(story, 3700 * 1000);
	for (int i = 0; i < 30; i++) {
		user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
		story_run_ms(story, 1000);
	}
	story_run_ms(story, 60000);
	ck_assert_int_eq(story_count(story, "leader: -done default/1"), 1);
	ck_assert_int_eq(story_count(story, "leader: -done default/0"), 0);
	story_end(story);
}
END_TEST

/* Labels do not count as results, and do not keep their parent from being removed. */
START_TEST(labels_are_removed_with_their_results)
{
	story_conf(&conf);
	conf.segment_size = 2;
	conf.fail_ppm = 1000000;
	conf.failure_count = 0;
	struct story *story = story_begin(&conf);
	struct cluster *cluster = story_cluster(story);

	person_configure(cluster, "default", "{\"v\":1,\"retain_count\":9}");
	for (int i = 0; i < 9; i++) {
		user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
		story_run_ms(story, 1000);
	}
	story_run_ms(story, 30000);
	ck_assert_int_eq(story_count(story, "leader: -done default/0"), 0);
	person_configure(cluster, "default", "{\"v\":1,\"retain_count\":1}");
	story_until(story, "leader: -done default/0");
	story_end(story);
}
END_TEST

/* Three inbox tasks have the same key. The second repeats the first in other words, and the third differs. */
START_TEST(inbox_tasks_with_one_key)
{
	static const char *const tasks[] = {
		"{\"argv\":[\"x\"],\"idempotency_key\":\"K1\",\"env\":{\"A\":\"1\",\"B\":\"2\"}}",
		"{\"env\":{\"B\":\"2\",\"A\":\"1\"}, \"idempotency_key\":\"K1\", \"argv\":[\"x\"],"
		" \"priority\":5, \"by\":\"anna\"}",
		"{\"argv\":[\"y\"],\"idempotency_key\":\"K1\",\"env\":{\"A\":\"1\",\"B\":\"2\"}}"
	};
	const char *moved[3];
	char path[100];

	story_conf(&conf);
	struct story *story = story_begin(&conf);
	const struct tree *tree = ensemble_tree(story_cluster(story)->ensemble);
	for (int i = 0; i < 3; i++) {
		snprintf(path, sizeof path, SIM_ROOT "/queues/default/inbox/t-%010d", i);
		person_make(story_cluster(story), path, tasks[i]);
	}
	story_run_ms(story, 5000);
	for (int i = 0; i < 3; i++) {
		snprintf(path, sizeof path, SIM_ROOT "/queues/default/moved/0/t-%010d", i);
		moved[i] = tree_find(tree, path)->blob->data;
	}
	const size_t id_end = strcspn(moved[0], "}");

	ck_assert_mem_eq(moved[0], moved[1], id_end);
	ck_assert_str_eq(moved[1] + id_end, ",\"duplicate\":true}");
	ck_assert_str_ne(moved[0], moved[2]);
	const struct znode *done = tree_find(tree, SIM_ROOT "/queues/default/done/0");
	int conflicts = 0;

	ck_assert_int_eq(done->stat.children, 3); /* a success, and a failure with its label */
	for (const struct znode *child = done->children; child; child = child->next)
		conflicts += child->blob && strstr(child->blob->data, "has this key, but a different command");
	ck_assert_int_eq(conflicts, 1);
	story_end(story);
}
END_TEST

Suite *story_submit(void);

Suite *
story_submit(void)
{
	Suite *suite = suite_create("submit");
	TCase *tcase = tcase_create("submit");

	tcase_set_timeout(tcase, 60);
	tcase_add_test(tcase, segment_rolls_under_a_stale_submitter);
	tcase_add_test(tcase, import_into_a_segment_with_stamped_results);
	tcase_add_test(tcase, burst_does_not_remove_older_results);
	tcase_add_test(tcase, labels_are_removed_with_their_results);
	tcase_add_test(tcase, two_submitters_roll_at_once);
	tcase_add_loop_test(tcase, failed_submit_is_not_overtaken, 0, 2);
	tcase_add_test(tcase, submit_reply_lost);
	tcase_add_test(tcase, submit_request_lost);
	tcase_add_test(tcase, submit_reply_lost_until_retention_has_removed_the_result);
	tcase_add_test(tcase, submit_reply_lost_until_retention_has_begun);
	tcase_add_test(tcase, submit_reply_lost_until_its_failure_is_removed);
	tcase_add_test(tcase, inbox_tasks_are_moved);
	tcase_add_test(tcase, inbox_task_overwritten_by_another_client);
	tcase_add_test(tcase, result_removed_while_the_waiter_is_away);
	tcase_add_test(tcase, inbox_tasks_with_one_key);
	suite_add_tcase(suite, tcase);
	return suite;
}
