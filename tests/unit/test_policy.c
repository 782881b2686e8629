/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the guarantees of each policy (core/placement/policy.c), with many seeds for the randomized ones. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/placement/location.h"
#include "core/placement/policy.h"

#define FLEET_MAX 1000
#define SEEDS 20

static struct policy_worker fleet[FLEET_MAX];
static char names[FLEET_MAX][16];
static int got[FLEET_MAX];
static struct policy_state past;
static struct rng rng;
static const char *near = "";

/* Idle workers of which nothing is known but their slots. */
static void
hire(int count, int slots)
{
	memset(fleet, 0, sizeof fleet);
	memset(got, 0, sizeof got);
	memset(&past, 0, sizeof past);
	for (int i = 0; i < count; i++) {
		snprintf(names[i], sizeof names[i], "w%d", i);
		fleet[i] = (struct policy_worker){ .name = names[i],
			.slots = slots * UNIT,
			.free = slots * UNIT,
			.weight = 1,
			.cpu_busy = -1,
			.mem_used = -1,
			.queue_per_cpu = -1 };
	}
}

static void
begin(struct choice *choice, enum policy policy, int count)
{
	static struct policy_worker *workers[FLEET_MAX];
	int able = 0;

	for (int i = 0; i < count; i++)
		if (fleet[i].free >= UNIT)
			workers[able++] = &fleet[i];
	choice_begin(choice, policy, workers, able, near, &past, &rng);
}

/* One task of one slot; returns who got it, or -1. */
static int
give(struct choice *choice, uint64_t key)
{
	struct policy_worker *worker = choice_next(choice, key);

	if (!worker)
		return -1;
	if (worker->free < UNIT) /* ck_assert() would cost a system call for each task */
		ck_abort_msg("%s has no free slot", worker->name);
	worker->free -= UNIT;
	got[worker - fleet]++;
	choice_record_assignment(choice, worker);
	if (worker->free < UNIT)
		choice_drop(choice, worker);
	return (int)(worker - fleet);
}

/* So many tasks in one choice, each with a key of its own; returns how many were given. */
static int
deal(enum policy policy, int count, int tasks)
{
	struct choice choice;
	int given = 0;

	begin(&choice, policy, count);
	while (given < tasks && give(&choice, policy == POLICY_HASH ? rng_next(&rng) | 1 : 0) >= 0)
		given++;
	choice_end(&choice);
	return given;
}

static int
most(int count)
{
	int max = 0;

	for (int i = 0; i < count; i++)
		max = got[i] > max ? got[i] : max;
	return max;
}

static int
least(int count)
{
	int min = got[0];

	for (int i = 0; i < count; i++)
		min = got[i] < min ? got[i] : min;
	return min;
}

/* Every policy fills each slot exactly once, for any number of tasks per choice, while tasks end. */
START_TEST(test_every_slot_is_filled_once)
{
	for (int seed = 0; seed < SEEDS; seed++) {
		int count = 1 + seed * 3, room = 0;

		rng_seed(&rng, (uint64_t)seed);
		hire(count, 1);
		for (int i = 0; i < count; i++) {
			fleet[i].free = fleet[i].slots = (int64_t)(1 + rng_below(&rng, 9)) * UNIT;
			fleet[i].weight = 1 + (int)rng_below(&rng, 9);
			room += (int)(fleet[i].slots / UNIT);
		}
		for (int round = 0; round < 200; round++) {
			int tasks = (int)rng_below(&rng, (uint64_t)room + 5);

			int given = deal((enum policy)_i, count, tasks);
			ck_assert_int_eq(given, tasks < room ? tasks : room);
			room -= given;
			for (int i = 0; i < count; i++)
				if (fleet[i].free < fleet[i].slots && rng_below(&rng, 2)) {
					fleet[i].free += UNIT;
					room++;
				}
		}
	}
}
END_TEST

/* The chi-squared statistic has 99 degrees of freedom, so its mean is 99 and its standard deviation 14. */
START_TEST(test_random_is_uniform)
{
	double sum = 0;

	for (int seed = 0; seed < SEEDS; seed++) {
		double squares = 0;

		rng_seed(&rng, (uint64_t)seed);
		hire(100, 1000);
		deal(POLICY_RANDOM, 100, 10000);
		for (int i = 0; i < 100; i++)
			squares += (got[i] - 100.0) * (got[i] - 100.0) / 100.0;
		ck_assert(squares > 40 && squares < 180);
		sum += squares;
	}
	ck_assert(sum / SEEDS > 85 && sum / SEEDS < 113);
}
END_TEST

START_TEST(test_round_robin)
{
	hire(7, 1000);
	for (int tasks = 1; tasks < 40; tasks++) {
		deal(POLICY_ROUND_ROBIN, 7, tasks % 5);
		ck_assert_int_le(most(7) - least(7), 1);
	}
	/* One that joins is next, and gets no more than its turn. */
	fleet[7] = fleet[0];
	fleet[7].served = 0;
	deal(POLICY_ROUND_ROBIN, 8, 1);
	ck_assert_int_eq(got[7], 1);
	deal(POLICY_ROUND_ROBIN, 8, 16);
	ck_assert_int_eq(got[7], 3);
}
END_TEST

/* Dropping any worker, including the next one, keeps the order of the others. */
START_TEST(test_drop_keeps_order)
{
	for (int seed = 0; seed < SEEDS; seed++) {
		struct choice choice;
		uint64_t last = 0;
		int left = 60;

		rng_seed(&rng, (uint64_t)seed);
		hire(60, 1);
		for (int i = 0; i < 60; i++)
			fleet[i].served = 1 + rng_below(&rng, 1000);
		begin(&choice, POLICY_ROUND_ROBIN, 60);
		for (; left > 30; left--)
			choice_drop(&choice, choice.workers[rng_below(&rng, (uint64_t)left)]);
		for (; left > 0; left--) {
			uint64_t served = choice_next(&choice, 0)->served;

			ck_assert_uint_ge(served, last);
			last = served;
			give(&choice, 0);
		}
		ck_assert_ptr_null(choice_next(&choice, 0));
		choice_end(&choice);
	}
}
END_TEST

START_TEST(test_weighted_order)
{
	struct choice choice;
	char order[15] = "";

	hire(3, 100);
	fleet[0].weight = 4;
	fleet[1].weight = 2;
	for (int i = 0; i < 14; i++) {
		begin(&choice, POLICY_WEIGHTED, 3);
		order[i] = (char)('a' + give(&choice, 0));
		choice_end(&choice);
	}
	ck_assert_str_eq(order, "abacabaabacaba");
}
END_TEST

/* After as many tasks as the sum of the weights, each worker has received its weight, wherever the choices begin. */
START_TEST(test_weighted_share)
{
	for (int seed = 0; seed < SEEDS; seed++) {
		int sum = 0;

		rng_seed(&rng, (uint64_t)seed);
		hire(50, 10000);
		for (int i = 0; i < 50; i++)
			sum += fleet[i].weight = 1 + (int)rng_below(&rng, 100);
		for (int cycle = 1; cycle <= 5; cycle++) {
			for (int left = sum; left > 0;)
				left -= deal(POLICY_WEIGHTED, 50, 1 + (int)rng_below(&rng, (uint64_t)left));
			for (int i = 0; i < 50; i++)
				ck_assert_int_eq(got[i], cycle * fleet[i].weight);
		}
	}
}
END_TEST

START_TEST(test_weighted_headroom)
{
	hire(4, 10000);
	fleet[0].cpu_busy = 0.5;  /* half a worker */
	fleet[1].mem_used = 0.75; /* a quarter */
	fleet[2].cpu_busy = 1;    /* a tenth */
	deal(POLICY_WEIGHTED, 4, 1850);
	ck_assert(abs(got[0] - 500) <= 1 && abs(got[1] - 250) <= 1 && abs(got[2] - 100) <= 1 &&
	    abs(got[3] - 1000) <= 1);
	/* One that was away for long does not get what it has missed. */
	hire(4, 10000);
	deal(POLICY_WEIGHTED, 3, 3000);
	deal(POLICY_WEIGHTED, 4, 400);
	ck_assert_int_le(abs(got[3] - 100), 1);
}
END_TEST

/* There are 10 tasks per worker. With random assignment, the busiest of 1,000 workers would get about 22. */
START_TEST(test_least_loaded)
{
	for (int seed = 0; seed < SEEDS; seed++) {
		rng_seed(&rng, (uint64_t)seed);
		hire(1000, 100);
		deal(POLICY_LEAST_LOADED, 1000, 10000);
		ck_assert_int_le(most(1000), 13);
		ck_assert_int_ge(least(1000), 3);
	}
	/* In proportion to slots, and less to those that are busy with other things. */
	hire(100, 100);
	for (int i = 0; i < 50; i++)
		fleet[i].slots = fleet[i].free = 300 * UNIT;
	fleet[0].cpu_busy = 0.9;
	deal(POLICY_LEAST_LOADED, 100, 10000);
	for (int i = 1; i < 100; i++)
		ck_assert_int_le(abs(got[i] - (i < 50 ? 150 : 50)), i < 50 ? 15 : 8);
	ck_assert_int_le(got[0], 135);
}
END_TEST

/* An old report of a busy moment does not keep a worker idle while the other one fills up. */
START_TEST(test_least_loaded_old_report)
{
	rng_seed(&rng, 1);
	hire(2, 4);
	for (int i = 0; i < 2; i++)
		fleet[i].cpu_busy = fleet[i].mem_used = fleet[i].queue_per_cpu = 0;
	fleet[0].queue_per_cpu = 5;
	deal(POLICY_LEAST_LOADED, 2, 4);
	ck_assert_int_ge(got[0], 1);
}
END_TEST

/* One worker keeps reporting that it is idle while all others look busy. It is sampled in only 2 of 100 draws. */
START_TEST(test_least_loaded_avoids_herding)
{
	struct choice choice;
	int to_idle = 0;

	rng_seed(&rng, 1);
	hire(100, 100);
	for (int i = 1; i < 100; i++)
		fleet[i].cpu_busy = fleet[i].mem_used = 0.9;
	begin(&choice, POLICY_LEAST_LOADED, 100);
	for (int i = 0; i < 100000; i++)
		to_idle += choice_next(&choice, 0) == &fleet[0];
	ck_assert(to_idle > 1800 && to_idle < 2200);
}
END_TEST

START_TEST(test_nearest)
{
	static const char *const paths[] = { "/eu/fr/par1/r7", "/eu/fr/par1/r8", "/eu/fr/par2", "/eu/fra",
		"/us/fr/par1/r7", NULL };
	static const char *const cities[] = { "51.5,-0.12", "52.52,13.4", "40.71,-74", "35.68,139.69", "-36.85,174.76",
		"/eu" };

	hire(6, 1);
	near = "/eu/fr/par1/r8";
	for (int i = 0; i < 6; i++)
		fleet[i].location = paths[i];
	static const int nearer[] = { 1, 0, 2, 3, 4, 5 };
	for (int i = 0; i < 6; i++) {
		deal(POLICY_NEAREST, 6, 1);
		ck_assert_int_eq(got[nearer[i]], 1);
	}
	hire(6, 1);
	near = "48.85,2.35";
	for (int i = 0; i < 6; i++)
		fleet[i].location = cities[i];
	for (int i = 0; i < 6; i++) {
		deal(POLICY_NEAREST, 6, 1);
		ck_assert_int_eq(got[i], 1);
	}
	/* Equally near ones in turn; nobody farther as long as they have room. */
	hire(10, 50);
	near = "/eu";
	for (int i = 0; i < 10; i++)
		fleet[i].location = i < 5 ? "/eu/fr" : "/us";
	deal(POLICY_NEAREST, 10, 250);
	ck_assert(least(5) == 50 && most(10) == 50 && got[5] == 0);
	near = "";
}
END_TEST

START_TEST(test_location)
{
	static const char *const wrong[] = { "", "eu", "/", "/eu/", "//eu", "/e u", "48.85", "48.85,", "91,0",
		"0,180.5", "1,2,3", "1, 2" };
	static const char *const pairs[][2] = {
		/* the first nearer than the second */
		{ "0,179.9", "0,179" },
		{ "0.001,-180", "0.002,-180" },
		{ "10,-179", "12,180" },
		{ "80,0", "0,10" },
	};
	struct location to, a, b;

	for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++)
		ck_assert_msg(location_parse(wrong[i], &to), "%s", wrong[i]);
	ck_assert_ptr_null(location_parse("0,-180", &to));
	for (size_t i = 0; i < sizeof pairs / sizeof *pairs; i++) {
		ck_assert(!location_parse(pairs[i][0], &a) && !location_parse(pairs[i][1], &b));
		ck_assert(location_distance(&to, &a) < location_distance(&to, &b));
	}
	/* Where all degrees meet, and around the world. */
	ck_assert(!location_parse("90,0", &a) && !location_parse("90,123.4", &b));
	ck_assert(location_distance(&a, &b) < 1e-28);
	ck_assert(!location_parse("0,180", &a));
	ck_assert(location_distance(&to, &a) < 1e-28);
}
END_TEST

/* Who gets each key when it comes alone to idle workers. */
static void
homes(int count, int keys, int home[])
{
	struct choice choice;

	for (int key = 0; key < keys; key++) {
		begin(&choice, POLICY_HASH, count);
		home[key] = (int)(choice_next(&choice, (uint64_t)key * 0x9e3779b9 + 1) - fleet);
		choice_end(&choice);
	}
}

/* A new worker takes over its share of the affinity keys, and no other key moves. */
START_TEST(test_hash_moves_few_keys)
{
	static int before[3000], after[3000];
	double sum = 0;

	for (int count = 20; count < 40; count++) {
		int moved = 0;

		hire(count + 1, 4);
		homes(count, 3000, before);
		homes(count + 1, 3000, after);
		for (int key = 0; key < 3000; key++) {
			ck_assert(after[key] == before[key] || after[key] == count);
			moved += after[key] != before[key];
		}
		ck_assert_int_le(moved, 3000 / count * 5 / 4);
		sum += moved * count / 3000.0;
	}
	ck_assert(sum / 20 > 0.7 && sum / 20 <= 1);
}
END_TEST

START_TEST(test_hash_is_bounded)
{
	for (int seed = 0; seed < SEEDS; seed++) {
		struct choice choice;

		rng_seed(&rng, (uint64_t)seed);
		hire(100, 1000);
		for (int tasks = 1000; tasks <= 10000; tasks += 3000) {
			deal(POLICY_HASH, 100, tasks == 1000 ? 1000 : 3000);
			ck_assert_int_le(most(100), tasks / 100 * 5 / 4 + 1);
		}
		/* All of one key: the first that take it are as full as they may be. */
		hire(100, 1000);
		begin(&choice, POLICY_HASH, 100);
		for (int i = 0; i < 10000; i++)
			give(&choice, 77);
		ck_assert_int_le(most(100), 126);
		ck_assert_int_ge(most(100), 124);
	}
}
END_TEST

/* Affinity keys are distributed in proportion to slots. */
START_TEST(test_hash_shares)
{
	static int home[20000];
	int large = 0;

	hire(60, 4);
	for (int i = 0; i < 20; i++)
		fleet[i].slots = fleet[i].free = 16 * UNIT;
	homes(60, 20000, home);
	for (int i = 0; i < 20000; i++)
		large += home[i] < 20;
	ck_assert(large > 12000 && large < 14000); /* 20 x 16 of 480 slots */
}
END_TEST

START_TEST(test_pack)
{
	hire(10, 8);
	fleet[6].slots = fleet[6].free = 20 * UNIT;
	for (int i = 1; i <= 50; i++) {
		int used = 0;

		deal(POLICY_PACK, 10, 1);
		for (int w = 0; w < 10; w++)
			used += got[w] > 0;
		ck_assert_int_eq(used, i <= 20 ? 1 : 1 + (i - 20 + 7) / 8);
	}
	/* What is idle again is taken again, not another. */
	hire(10, 8);
	fleet[3].served = ++past.served;
	for (int i = 0; i < 20; i++) {
		deal(POLICY_PACK, 10, 1);
		fleet[3].free = fleet[3].slots;
	}
	ck_assert_int_eq(got[3], 20);
}
END_TEST

START_TEST(test_policy_names)
{
	enum policy policy;

	for (int i = POLICY_UNSET; i < POLICIES; i++) {
		ck_assert(policy_parse(policy_word((enum policy)i), &policy));
		ck_assert_int_eq(policy, i);
	}
	ck_assert(!policy_parse("", &policy) && !policy_parse("Random", &policy) && !policy_parse("rand", &policy));
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("policy");
	TCase *tcase = tcase_create("policy");

	tcase_set_timeout(tcase, 60);
	tcase_add_loop_test(tcase, test_every_slot_is_filled_once, POLICY_UNSET, POLICIES);
	tcase_add_test(tcase, test_random_is_uniform);
	tcase_add_test(tcase, test_round_robin);
	tcase_add_test(tcase, test_drop_keeps_order);
	tcase_add_test(tcase, test_weighted_order);
	tcase_add_test(tcase, test_weighted_share);
	tcase_add_test(tcase, test_weighted_headroom);
	tcase_add_test(tcase, test_least_loaded);
	tcase_add_test(tcase, test_least_loaded_avoids_herding);
	tcase_add_test(tcase, test_least_loaded_old_report);
	tcase_add_test(tcase, test_nearest);
	tcase_add_test(tcase, test_location);
	tcase_add_test(tcase, test_hash_moves_few_keys);
	tcase_add_test(tcase, test_hash_is_bounded);
	tcase_add_test(tcase, test_hash_shares);
	tcase_add_test(tcase, test_pack);
	tcase_add_test(tcase, test_policy_names);
	suite_add_tcase(suite, tcase);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_ENV);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
