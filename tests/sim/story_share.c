/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Scenarios of queues that share workers, and of reservations. starvation.h checks in all of them that no task starves.
 * tests/unit/test_share has the cases that need no real leader.
 */
#include "story.h"

#include <stdio.h>
#include <string.h>

#include "needs.h"
#include "starvation.h"
#include "tests/unit/support.h"
#include "truth.h"

#define SECOND_MS 1000
#define MINUTE_MS (60 * SECOND_MS)
#define ENDLESS_MS (1000 * MINUTE_MS)
#define PAST_RESERVATION_MS (6 * MINUTE_MS) /* five minutes, and the interval of an idle leader's rounds */

static struct cluster_conf conf;
static struct story *story;
static struct starvation *floods;

static void
configure(int workers, int slots)
{
	story_conf(&conf);
	conf.workers = workers;
	conf.slots = slots;
	conf.several_queues = true;
}

static void
begin_configured(void)
{
	story = story_begin(&conf);
	floods = starvation_new(story_cluster(story));
}

static void
begin(int workers, int slots)
{
	configure(workers, slots);
	begin_configured();
}

static void
end(void)
{
	starvation_free(floods);
	story_leave(story);
}

static void
run_ms(int64_t ms)
{
	starvation_run_ms(floods, ms);
	ck_assert_msg(!cluster_broken(story_cluster(story)), "broken: %s", cluster_broken(story_cluster(story)));
}

/* Begins a flood, and gives the leader time to assign its tasks. */
static uint64_t
add(struct flood flood)
{
	const uint64_t serial = starvation_add(floods, flood);

	run_ms(SECOND_MS);
	return serial;
}

static uint64_t
add_service(int worker)
{
	return add((struct flood){ "third", 1, .run_ms = ENDLESS_MS, .count = 1, .only_on = worker, .service = true });
}

static void
replace_leader(void)
{
	struct actor *leader = cluster_leader(story_cluster(story));

	actor_kill(leader);
	actor_start(leader);
}

static void
expect_slots(const char *queue, int64_t during_ms, double least, double most)
{
	const double slots = starvation_mean_slots(floods, queue, during_ms);

	ck_assert_msg(slots >= least && slots <= most, "queue %s holds %.2f slots instead of %.2f to %.2f", queue,
	    slots, least, most);
}

/* ---- shares ---- */

START_TEST(teams_keep_their_shares_across_a_change_of_leader)
{
	begin(3, 4);
	add((struct flood){ "default", 1, .run_ms = 110 * SECOND_MS });
	add((struct flood){ "second", 1, .run_ms = 20 * SECOND_MS });
	add((struct flood){ "third", 4, .run_ms = 60 * SECOND_MS });
	run_ms(10 * MINUTE_MS);
	replace_leader();
	run_ms(10 * MINUTE_MS);
	expect_slots("default", 12 * MINUTE_MS, 3.2, 4.8);
	expect_slots("second", 12 * MINUTE_MS, 3.2, 4.8);
	expect_slots("third", 12 * MINUTE_MS, 3.2, 4.8);
	end();
}
END_TEST

/* The workers prefetch for the short tasks. If the long ones got as many claims, they would soon have every slot. */
START_TEST(prefetching_gives_long_tasks_no_more_than_their_share)
{
	begin(1 + _i, 4);
	add((struct flood){ "second", 1, .run_ms = 40 });
	run_ms(2 * SECOND_MS);
	add((struct flood){ "default", 1, .run_ms = 10 * MINUTE_MS });
	run_ms(5 * SECOND_MS);
	expect_slots("default", 3 * SECOND_MS, 2 * conf.workers - 0.1, 2 * conf.workers + 0.1);
	/* The workers run out of short tasks, so the next leader has seen none end when it first assigns. */
	actor_freeze(cluster_leader(story_cluster(story)), story_cluster(story)->agenda.now_us + 60 * MINUTE_US);
	run_ms(conf.session_timeout_ms + 6 * SECOND_MS);
	expect_slots("default", 3 * SECOND_MS, 2 * conf.workers - 0.1, 2 * conf.workers + 0.1);
	expect_slots("second", 3 * SECOND_MS, 1.6 * conf.workers, 2 * conf.workers);
	end();
}
END_TEST

/* Slots abound, so the queues compete only for the four GPUs. */
START_TEST(gpus_are_shared_by_weight)
{
	begin(2, 32);
	person_configure(story_cluster(story), "second", "{\"v\":1,\"weight\":3}");
	add((struct flood){ "default", 1, 1, .run_ms = 20 * SECOND_MS });
	add((struct flood){ "second", 1, 1, .run_ms = 7 * SECOND_MS });
	run_ms(2 * MINUTE_MS);
	expect_slots("default", MINUTE_MS, 0.8, 1.2);
	expect_slots("second", MINUTE_MS, 2.7, 3.2);
	end();
}
END_TEST

/* Slots abound, so the queue whose tasks end at once always has the smaller share. */
START_TEST(queues_take_turns_under_a_rate_limit)
{
	configure(2, 100);
	conf.max_rate = 1;
	begin_configured();
	add((struct flood){ "default", 1, .run_ms = 100, .count = 100, .only_on = _i ? 1 : 0 });
	add((struct flood){ "second", 1, .run_ms = ENDLESS_MS, .count = 100, .only_on = _i ? 2 : 0 });
	run_ms(MINUTE_MS);
	expect_slots("second", SECOND_MS, 24, 36);
	end();
}
END_TEST

START_TEST(preemption_follows_the_shares)
{
	begin(1, 4);
	add((struct flood){ "third", 1, .run_ms = ENDLESS_MS, .count = 4, .fields = ",\"preemptible\":true" });
	starvation_add(floods, (struct flood){ "default", 2, .run_ms = ENDLESS_MS, .urgency = 1 });
	add((struct flood){ "second", 2, .run_ms = ENDLESS_MS, .urgency = 1 });
	run_ms(2 * MINUTE_MS);
	expect_slots("default", SECOND_MS, 2, 2);
	expect_slots("second", SECOND_MS, 2, 2);
	end();
}
END_TEST

/* ---- services ---- */

/* w1 has the most free slots, but the large task can start only on w2. Another queue floods w2, or its own. */
START_TEST(reservation_avoids_a_worker_with_a_service)
{
	begin(2, 4);
	add_service(1);
	add((struct flood){ _i ? "default" : "second", 1, .run_ms = 3 * MINUTE_MS, .only_on = 2 });
	const uint64_t large = add((struct flood){ "default", 4, .run_ms = MINUTE_MS, .count = 1 });
	for (int i = 0; i < 20 && !starvation_has_started(floods, large); i++)
		run_ms(5 * MINUTE_MS);
	ck_assert(starvation_has_started(floods, large));
	end();
}
END_TEST

/* The large task either waits in its queue, or is pinned to the worker. */
START_TEST(no_room_is_kept_beside_a_service)
{
	begin(1, 4);
	add_service(1);
	add((struct flood){ "default", 4, .run_ms = MINUTE_MS, .count = 1, .fields = _i ? ",\"on\":\"w1\"" : "" });
	run_ms(PAST_RESERVATION_MS);
	add((struct flood){ "second", 1, .run_ms = ENDLESS_MS });
	run_ms(2 * SECOND_MS);
	expect_slots("second", SECOND_MS, 3, 3);
	end();
}
END_TEST

/* The task has lost its worker twice, and must run alone. */
START_TEST(no_worker_with_a_service_is_emptied_for_a_suspect)
{
	story_conf(&conf);
	conf.slots = 3;
	story = story_begin(&conf);
	struct actor *user = story_actor(story, "s1"), *worker = story_actor(story, "w1");
	const struct wanted service = { .count = 1,
		.priority = PRIORITY_MAX,
		.asks = ",\"restart\":\"always\",\"ends\":\"h\"",
		.says_class = true };

	user_submit_fields(user, 1, false, "\"ends\":\"h\"");
	for (int i = 0; i < 2; i++) {
		story_until(story, "w1: starts t1");
		actor_kill_both(worker);
		story_run_ms(story, MINUTE_MS);
		if (i == 1)
			user_submit_as(user, &service);
		story_run_ms(story, SECOND_MS);
		actor_start(worker);
	}
	story_until(story, "w1: starts t2");
	user_submit_fields(user, 1, false, "\"cpus\":2");
	story_until(story, "w1: starts t3");
	ck_assert_int_eq(story_count(story, "w1: starts t1"), 2);
	story_leave(story);
}
END_TEST

/* The large task has a reservation or is pinned, and is then held or cancelled. */
START_TEST(room_is_freed_when_its_task_stops_waiting)
{
	begin(1, 4);
	struct actor *user = cluster_actor(story_cluster(story), "s1");
	add((struct flood){ "second", 1, .run_ms = ENDLESS_MS, .count = 1 });
	const uint64_t large = add((struct flood){
	    "default", 4, .run_ms = MINUTE_MS, .count = 1, .fields = _i / 2 ? ",\"on\":\"w1\"" : "" });
	run_ms(PAST_RESERVATION_MS);
	const uint64_t small = add((struct flood){ "second", 1, .run_ms = MINUTE_MS, .count = 1 });
	ck_assert(!starvation_has_started(floods, small));
	ck_assert(_i % 2 ? user_hold(user, large) : user_cancel(user, large));
	run_ms(SECOND_MS);
	ck_assert(starvation_has_started(floods, small));
	end();
}
END_TEST

START_TEST(preemptible_service_makes_room)
{
	begin(1, 4);
	add((struct flood){
	    "third", 1, .run_ms = ENDLESS_MS, .count = 1, .service = true, .fields = ",\"preemptible\":true" });
	add((struct flood){ "second", 1, .run_ms = ENDLESS_MS, .fields = ",\"preemptible\":true" });
	const uint64_t large = add((struct flood){ "default", 4, .run_ms = MINUTE_MS, .count = 1, .urgency = 1 });
	run_ms(MINUTE_MS);
	ck_assert(starvation_has_started(floods, large));
	end();
}
END_TEST

/* ---- starvation ---- */

/* Queue default holds all of w1, so its share is always the largest. */
START_TEST(queue_that_is_ahead_is_not_shut_out)
{
	begin(2, 4);
	person_configure(story_cluster(story), "second", "{\"v\":1,\"weight\":10}");
	add((struct flood){ "second", 1, .run_ms = 3 * MINUTE_MS, .only_on = 2 });
	add((struct flood){ "default", 1, .run_ms = 3 * MINUTE_MS, .only_on = 1 });
	add((struct flood){ "third", 1, .run_ms = 3 * MINUTE_MS, .only_on = 1 });
	const uint64_t small = add((struct flood){ "default", 1, .run_ms = MINUTE_MS, .count = 1, .only_on = 2 });
	for (int i = 0; i < 20 && !starvation_has_started(floods, small); i++)
		run_ms(5 * MINUTE_MS);
	ck_assert(starvation_has_started(floods, small));
	end();
}
END_TEST

static int
draw(struct rng *rng, int count)
{
	return (int)rng_below(rng, (uint64_t)count);
}

static struct flood
draw_flood(struct rng *rng, const char *queue)
{
	struct flood flood = { .queue = queue };

	flood.slots = draw(rng, 2) ? 1 : 1 + draw(rng, conf.slots);
	flood.gpus = draw(rng, 4) ? 0 : 1 + draw(rng, NEEDS_GPUS);
	flood.run_ms = (60 + draw(rng, 120)) * SECOND_MS;
	flood.only_on = draw(rng, 2) ? 0 : 1 + draw(rng, conf.workers);
	flood.urgency = flood.only_on && draw(rng, 4) == 0;
	flood.limited = draw(rng, 8) == 0;
	return flood;
}

/* Changes a setting, a task or a process. The tasks are numbered from 1 to newest. */
static void
disturb(struct rng *rng, const char *queue, uint64_t newest)
{
	struct cluster *cluster = story_cluster(story);
	struct actor *user = cluster_actor(cluster, "s1");
	const uint64_t serial = 1 + rng_below(rng, newest);
	char worker[16], json[100];

	snprintf(worker, sizeof worker, "w%d", 1 + draw(rng, conf.workers));
	switch (draw(rng, 10)) {
	case 0:
	case 1:
	case 2:
		snprintf(json, sizeof json, "{\"v\":1,\"max_priority\":%d", 4 + draw(rng, 6));
		snprintf(json + strlen(json), sizeof json - strlen(json), ",\"weight\":%d}", 1 + draw(rng, 3));
		person_configure(cluster, queue, json);
		break;
	case 3:
	case 4:
		user_update(user, serial, draw(rng, PRIORITY_MAX + 1), -1);
		break;
	case 5:
	case 6:
		user_migrate(user, serial, worker);
		break;
	case 7:
		user_cancel(user, serial);
		break;
	case 8:
		actor_reboot(cluster_actor(cluster, worker));
		actor_start(cluster_actor(cluster, worker));
		break;
	default:
		if (cluster_leader(cluster) && draw(rng, 4) == 0)
			replace_leader();
	}
}

/* The assertions check the counters of the shares, and an observer must agree with the leader. */
START_TEST(changes_while_workers_are_reserved)
{
	static const char *const queues[] = { "default", "second", "third" };
	uint64_t looks = 0, newest = 0;
	struct rng rng;

	rng_seed(&rng, story_seed((uint64_t)_i));
	configure(2 + draw(&rng, 2), 4);
	conf.seed += (uint64_t)_i;
	begin_configured();
	for (int i = 0; i < 6; i++) {
		struct flood flood = draw_flood(&rng, queues[i % 3]);

		flood.count = 8;
		flood.urgency = draw(&rng, 4);
		flood.fields = draw(&rng, 3) ? NULL : ",\"preemptible\":true";
		newest = add(flood) + (uint64_t)flood.count - 1;
	}
	run_ms(4 * MINUTE_MS);
	for (int i = 0; i < 60; i++) {
		disturb(&rng, queues[i % 3], newest);
		run_ms((1 + draw(&rng, 20)) * SECOND_MS);
		truth_check(story_cluster(story), &looks);
	}
	run_ms(SECOND_MS);
	ck_assert_uint_gt(looks, 0);
	end();
}
END_TEST

/* Random floods, services and weights, with changes of leader. An observer must also agree with the leader. */
START_TEST(no_task_starves_in_random_floods)
{
	static const char *const queues[] = { "default", "second", "third" };
	uint64_t looks = 0;
	struct rng rng;

	rng_seed(&rng, story_seed((uint64_t)_i));
	configure(2 + draw(&rng, 2), 4);
	conf.seed += (uint64_t)_i;
	begin_configured();
	if (draw(&rng, 2))
		person_configure(story_cluster(story), queues[draw(&rng, 3)], "{\"v\":1,\"weight\":20}");
	if (draw(&rng, 2))
		add_service(1);
	for (int i = 3 + draw(&rng, 4); i > 0; i--)
		add(draw_flood(&rng, queues[i % 3]));
	for (int64_t ms = 0; ms < STARVED_AFTER_MS + 15 * MINUTE_MS; ms += 3 * MINUTE_MS) {
		if (draw(&rng, 10) == 0)
			replace_leader();
		run_ms(3 * MINUTE_MS);
		truth_check(story_cluster(story), &looks);
	}
	ck_assert_uint_gt(looks, 0);
	end();
}
END_TEST

/* ---- what users are told ---- */

/* Returns what is known about the task. An observer and the leader must agree on it. */
static struct said_sharing
ask(uint64_t serial)
{
	struct truth truth;
	char name[24];

	snprintf(name, sizeof name, "t%d", (int)serial);
	ck_assert(truth_look_sharing(story_cluster(story), &truth));
	const struct said *said = truth_of(story_cluster(story), &truth, name);

	ck_assert_ptr_nonnull(said);
	const struct said_sharing sharing = said->observer_sharing;

	ck_assert_str_eq(sharing.text, said->leader_sharing.text);
	ck_assert_int_eq(sharing.since_ms, said->leader_sharing.since_ms);
	truth_free(&truth);
	return sharing;
}

static void
expect_sharing(uint64_t serial, const char *text)
{
	const struct said_sharing sharing = ask(serial);

	ck_assert_str_eq(sharing.text, text);
}

START_TEST(shares_are_reported)
{
	begin(2, 5);
	person_configure(story_cluster(story), "second", "{\"v\":1,\"weight\":3}");
	add_service(1);
	add((struct flood){ "default", 1, .run_ms = ENDLESS_MS, .count = 5, .only_on = 2 });
	add((struct flood){ "default", 1, .run_ms = ENDLESS_MS, .count = 3, .only_on = 1 });
	add((struct flood){ "second", 1, 1, .run_ms = ENDLESS_MS, .count = 1, .only_on = 1 });
	const uint64_t first = add((struct flood){ "default", 1, .run_ms = MINUTE_MS, .count = 1, .only_on = 1 });
	expect_sharing(first, "8 slots");
	const uint64_t second = add((struct flood){ "second", 1, .run_ms = MINUTE_MS, .count = 1, .only_on = 1 });
	expect_sharing(first, "8 slots, 75% of slots, due 25%, behind second");
	/* The GPUs count only once both queues wait for them. */
	add((struct flood){ "second", 1, 1, .run_ms = MINUTE_MS, .count = 1, .only_on = 1 });
	expect_sharing(second, "1 slots, 25% of slots, due 75%");
	add((struct flood){ "default", 1, 1, .run_ms = MINUTE_MS, .count = 1, .only_on = 1 });
	expect_sharing(second, "1 slots, 50% of gpu, due 75%");
	end();
}
END_TEST

/* Returns the leader's candidate znode. */
static const struct znode *
find_candidate(void)
{
	const struct tree *tree = ensemble_tree(story_cluster(story)->ensemble);
	const struct znode *oldest = tree_find(tree, SIM_ROOT "/candidates")->children;

	while (oldest->next)
		oldest = oldest->next;
	return oldest;
}

static int
count_writes_in_a_minute(void)
{
	const int before = find_candidate()->stat.version;

	run_ms(MINUTE_MS);
	return find_candidate()->stat.version - before;
}

START_TEST(shares_are_published_only_when_they_change)
{
	static const char shares[] = "\"default\":{\"held\":1000000,\"due\":500000,\"priority\":5}";

	begin(1, 4);
	add((struct flood){ "default", 1, .run_ms = ENDLESS_MS, .count = 5 });
	run_ms(5 * SECOND_MS);
	const int writes_alone = count_writes_in_a_minute();
	ck_assert_ptr_null(strstr(find_candidate()->blob->data, "shares"));

	const uint64_t rival = add((struct flood){ "second", 1, .run_ms = ENDLESS_MS, .count = 1 });
	run_ms(5 * SECOND_MS);
	ck_assert_ptr_nonnull(strstr(find_candidate()->blob->data, shares));
	ck_assert_int_le(count_writes_in_a_minute(), writes_alone + 2);
	replace_leader();
	run_ms(conf.session_timeout_ms + 5 * SECOND_MS);
	ck_assert_ptr_nonnull(strstr(find_candidate()->blob->data, shares));

	user_cancel(cluster_actor(story_cluster(story), "s1"), rival);
	run_ms(5 * SECOND_MS);
	ck_assert_ptr_null(strstr(find_candidate()->blob->data, "shares"));
	end();
}
END_TEST

START_TEST(reservations_are_reported)
{
	begin(1, 4);
	add_service(1);
	add((struct flood){ "second", 1, .run_ms = ENDLESS_MS, .count = 1 });
	const uint64_t hopeless = add((struct flood){ "default", 4, .run_ms = MINUTE_MS, .count = 1 });
	const uint64_t large = add((struct flood){ "default", 3, .run_ms = MINUTE_MS, .count = 1 });
	expect_sharing(large, "0 slots");
	run_ms(PAST_RESERVATION_MS);
	expect_sharing(hopeless, "0 slots, never beside a service of third");
	expect_sharing(large, "0 slots, reserves w1, 2 idle, for a task of second");

	const int64_t since_ms = ask(large).since_ms, now_ms = ensemble_time_ms(story_cluster(story)->ensemble);
	ck_assert(since_ms > now_ms - MINUTE_MS - 5 * SECOND_MS && since_ms < now_ms);
	run_ms(2 * MINUTE_MS);
	ck_assert_int_eq(ask(large).since_ms, since_ms);
	replace_leader();
	run_ms(MINUTE_MS);
	expect_sharing(large, "0 slots, reserves w1, 2 idle, for a task of second");
	end();
}
END_TEST

/* ---- places in limits ---- */

static void
expect_reason(uint64_t serial, enum reason reason)
{
	struct truth truth;
	char name[24];

	snprintf(name, sizeof name, "t%d", (int)serial);
	ck_assert(truth_look(story_cluster(story), &truth));
	const struct said *said = truth_of(story_cluster(story), &truth, name);

	ck_assert_ptr_nonnull(said);
	ck_assert_str_eq(reason_word(said->leader), reason_word(reason));
	ck_assert_str_eq(reason_word(said->observer), reason_word(reason));
	truth_free(&truth);
}

/*
 * The large task waits for w1, and the small one could run on w2. They share a queue with a limit of 1, a mutex, or a
 * limit that an operator has set for all queues.
 */
START_TEST(mutex_is_kept_until_the_task_in_the_way_is_long)
{
	begin(2, 4);
	if (!_i)
		person_configure(story_cluster(story), "default", "{\"v\":1,\"limit\":1}");
	if (_i == 2)
		person_make(story_cluster(story), SIM_ROOT "/limits/db", "{\"v\":1,\"max\":1}");
	add((struct flood){ "second", 1, .run_ms = ENDLESS_MS, .count = 1, .only_on = 1 });
	add((struct flood){ "default", 4, .run_ms = MINUTE_MS, .count = 1, .only_on = 1, .limited = _i });
	run_ms(PAST_RESERVATION_MS);
	const uint64_t small = add((struct flood){ "default", 1, .run_ms = MINUTE_MS, .count = 1, .limited = _i });
	/* If this task could also run on w1, the reservation would keep no place at all. */
	const uint64_t urgent = add((struct flood){
	    "default", 1, .run_ms = MINUTE_MS, .count = 1, .urgency = 1, .only_on = 2, .limited = _i });
	ck_assert(starvation_has_started(floods, urgent));
	run_ms(59 * MINUTE_MS - PAST_RESERVATION_MS);
	expect_reason(small, REASON_LIMIT);
	run_ms(MINUTE_MS);
	ck_assert(starvation_has_started(floods, small));
	end();
}
END_TEST

START_TEST(mutex_starts_overdue_tasks_of_different_classes_in_order)
{
	begin(2, 4);
	const uint64_t first =
	    add((struct flood){ "default", 1, .run_ms = 4 * MINUTE_MS, .count = 5, .limited = true });
	const uint64_t last = add((struct flood){ "default", 2, .run_ms = 4 * MINUTE_MS, .count = 1, .limited = true });
	for (int i = 0; i < 25 && !starvation_has_started(floods, last); i++)
		run_ms(MINUTE_MS);
	ck_assert(starvation_has_started(floods, last) && starvation_has_started(floods, first + 4));
	end();
}
END_TEST

Suite *story_share(void);

Suite *
story_share(void)
{
	Suite *suite = suite_create("share");
	TCase *tcase = tcase_create("share");

	tcase_set_timeout(tcase, 120);
	tcase_add_test(tcase, teams_keep_their_shares_across_a_change_of_leader);
	tcase_add_loop_test(tcase, prefetching_gives_long_tasks_no_more_than_their_share, 0, 2);
	tcase_add_test(tcase, gpus_are_shared_by_weight);
	tcase_add_loop_test(tcase, queues_take_turns_under_a_rate_limit, 0, 2);
	tcase_add_test(tcase, preemption_follows_the_shares);
	tcase_add_loop_test(tcase, reservation_avoids_a_worker_with_a_service, 0, 2);
	tcase_add_loop_test(tcase, no_room_is_kept_beside_a_service, 0, 2);
	tcase_add_test(tcase, no_worker_with_a_service_is_emptied_for_a_suspect);
	tcase_add_loop_test(tcase, room_is_freed_when_its_task_stops_waiting, 0, 4);
	tcase_add_test(tcase, preemptible_service_makes_room);
	tcase_add_test(tcase, queue_that_is_ahead_is_not_shut_out);
	tcase_add_loop_test(tcase, no_task_starves_in_random_floods, 0, test_all() ? 200 : 4);
	tcase_add_loop_test(tcase, changes_while_workers_are_reserved, 0, test_all() ? 100 : 3);
	tcase_add_test(tcase, shares_are_reported);
	tcase_add_test(tcase, shares_are_published_only_when_they_change);
	tcase_add_test(tcase, reservations_are_reported);
	tcase_add_loop_test(tcase, mutex_is_kept_until_the_task_in_the_way_is_long, 0, 3);
	tcase_add_test(tcase, mutex_starts_overdue_tasks_of_different_classes_in_order);
	suite_add_tcase(suite, tcase);
	return suite;
}
