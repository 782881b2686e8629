/* SPDX-License-Identifier: Apache-2.0 */
/* Tests whether a worker can accept a task of a given class: each reason for refusal, and the free capacity. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "core/placement/place.h"

static const char queues[][QUEUE_NAME_MAX + 1] = { "default" };
static struct labels eu = { .list = { { "ssd", "" }, { "zone", "eu" } }, .count = 2 };
static struct amounts gpus = { .list = { { "gpu", 2 * UNIT }, { "mem", 1000000 } }, .count = 2 };
static struct place_class class;
static struct place_worker worker;

/* A worker of four slots with nothing to do, and a class without requests. */
static void
setup(void)
{
	const struct placing plain = { .need = { .slots = UNIT } };

	ck_assert(place_class_init(&class, "default", &plain));
	worker = (struct place_worker){ .load = { .name = "w1", .slots = 4 * UNIT, .free = 4 * UNIT },
		.queues = queues,
		.queue_count = 1,
		.labels = &eu,
		.all = &gpus };
}

static void
expect(enum refusal refusal, const char *about, bool suspect)
{
	const struct place_kind kind = { &class, 5, suspect, 0 };
	const char *what = NULL;

	ck_assert_str_eq(refusal_word(place_refusal(&kind, &worker, false, &what)), refusal_word(refusal));
	ck_assert_int_eq(place_refusal(&kind, &worker, false, NULL), refusal);
	ck_assert_pstr_eq(what, about);
}

START_TEST(test_free_capacity)
{
	worker.held[2] = 9 * UNIT;
	worker.held[5] = 1 * UNIT;
	worker.held[9] = 2 * UNIT;
	worker.load.free = (4 - 12) * UNIT;
	/* lower ones may fill the slots, no more */
	ck_assert_int_eq(place_room(&worker, 9, false), (4 - 2 - 4) * UNIT);
	worker.prefetch = 6 * UNIT;
	ck_assert_int_eq(place_room(&worker, 9, false), (4 - 2 - 4) * UNIT);
	ck_assert_int_eq(place_room(&worker, 9, true), (4 + 6 - 2 - 4) * UNIT);
	ck_assert_int_eq(place_room(&worker, 5, true), (4 + 6 - 3 - 4) * UNIT);
	ck_assert_int_eq(place_room(&worker, 0, true), (4 + 6 - 12) * UNIT);
}
END_TEST

START_TEST(test_permanent_refusals)
{
	expect(REFUSAL_NONE, NULL, false);
	class.queue = "other";
	expect(REFUSAL_QUEUE, "queue", false);
	class.queue = "default";
	strcpy(class.placing.not_on[0], "w1");
	class.placing.not_on_count = 1;
	expect(REFUSAL_NOT_ON, "not-on", false);
	class.placing.not_on_count = 0;
	class.placing.need.slots = 5 * UNIT;
	expect(REFUSAL_TOO_SMALL, "cpus", false);
	class.placing.need.slots = UNIT;
	amount_add(&class.placing.need.resources, "gpu", 3 * UNIT);
	expect(REFUSAL_TOO_SMALL, "gpu", false);
	worker.lost = true;
	expect(REFUSAL_TOO_SMALL, "gpu", false); /* it would not help if it came back */
}
END_TEST

START_TEST(test_features)
{
	strcpy(class.placing.features, "image,secret:DB");
	expect(REFUSAL_FEATURE, "image,secret:DB", false);
	worker.features = "default:image,other:secret:DB,default:secret:DB2,default:secret:D,not-default:secret:DB";
	expect(REFUSAL_FEATURE, "secret:DB", false);
	worker.features = "default:secret:DB,default:image";
	expect(REFUSAL_NONE, NULL, false);
}
END_TEST

START_TEST(test_temporary_refusals)
{
	worker.unhealthy = true;
	expect(REFUSAL_UNHEALTHY, NULL, false);
	worker.draining = true;
	expect(REFUSAL_DRAINING, NULL, false);
	worker.lost = true;
	expect(REFUSAL_LOST, NULL, false);
	worker.lost = worker.draining = worker.unhealthy = false;
	worker.closed = true;
	expect(REFUSAL_NO_SLOT, NULL, false);
}
END_TEST

/* How many more it would be given now, if it got them all. */
static int
count_room(const struct place_kind *kind)
{
	struct place_worker then = worker;
	int count = 0;

	while (place_refusal(kind, &then, false, NULL) == REFUSAL_NONE) {
		place_take(&then, kind->class, kind->priority);
		then.spread_count++;
		count++;
	}
	return count;
}

/* Amounts are accounted to the thousandth: allocated amounts are unavailable, and released ones are available again. */
START_TEST(test_amounts)
{
	const struct place_kind kind = { &class, 5, false, 0 };

	class.placing.need.slots = UNIT / 2;
	ck_assert_int_eq(count_room(&kind), 8);
	amount_add(&class.placing.need.resources, "gpu", 700);
	ck_assert_int_eq(count_room(&kind), 2);
	place_take(&worker, &class, 5);
	place_take(&worker, &class, 5);
	expect(REFUSAL_RESOURCE, "gpu", false);
	ck_assert_int_eq(worker.load.free, 3 * UNIT);
	ck_assert_int_eq(worker.claims, 2);
	place_release(&worker, &class, 5);
	expect(REFUSAL_NONE, NULL, false);
	place_release(&worker, &class, 5);
	ck_assert(worker.load.free == 4 * UNIT && worker.held[5] == 0 && amount_of(&worker.taken, "gpu") == 0);
}
END_TEST

static void
take_gpu(int64_t amount)
{
	class.placing.need.resources.count = 0;
	amount_add(&class.placing.need.resources, "gpu", amount);
	expect(REFUSAL_NONE, NULL, false);
	place_take(&worker, &class, 5);
}

static void
refuse_gpu(int64_t amount)
{
	class.placing.need.resources.count = 0;
	amount_add(&class.placing.need.resources, "gpu", amount);
	expect(REFUSAL_RESOURCE, "gpu", false);
}

/*
 * Three tasks cannot have 0.6 each of two GPUs, although the sum is below two: remainders of devices are not combined.
 */
START_TEST(test_indexed_resources)
{
	const struct place_kind kind = { &class, 5, false, 0 };

	class.placing.need.slots = UNIT / 10;
	amount_add(&class.placing.need.resources, "gpu", 600);
	ck_assert_int_eq(count_room(&kind), 3); /* as long as it is only counted, like licences */
	amount_index(&gpus, "gpu");
	ck_assert_int_eq(count_room(&kind), 2);
	take_gpu(600);
	refuse_gpu(1400);
	take_gpu(1000);
	refuse_gpu(401);
	take_gpu(400);
	place_release(&worker, &class, 5); /* the 400 */
	class.placing.need.resources.list[0].amount = 1000;
	place_release(&worker, &class, 5);
	take_gpu(300); /* beside the 600 */
	take_gpu(1000);
	class.placing.need.resources.list[0].amount = 600;
	place_release(&worker, &class, 5);
	take_gpu(700);
	ck_assert_int_eq(worker.fractions.count, 2);
}
END_TEST

/* Only tasks that need nothing but a slot may be prefetched. */
START_TEST(test_prefetch_needs_only_slots)
{
	const struct place_kind kind = { &class, 5, false, 0 };

	worker.prefetch = 10 * UNIT;
	ck_assert_int_eq(count_room(&kind), 14);
	ck_assert_int_eq(place_refusal(&kind, &worker, true, NULL), REFUSAL_NONE);
	for (int i = 0; i < 4; i++)
		place_take(&worker, &class, 5);
	ck_assert_int_eq(place_refusal(&kind, &worker, true, NULL), REFUSAL_NO_SLOT);
	ck_assert_int_eq(place_refusal(&kind, &worker, false, NULL), REFUSAL_NONE);
	amount_add(&class.placing.need.resources, "mem", 1);
	expect(REFUSAL_NO_SLOT, NULL, false);
}
END_TEST

/*
 * A suspect gets a whole worker, regardless of its slots. A worker that runs a suspect or is reserved for one takes no
 * other task.
 */
START_TEST(test_suspect_is_alone)
{
	expect(REFUSAL_NONE, NULL, true);
	place_take(&worker, &class, 5);
	expect(REFUSAL_SUSPECT, NULL, true);
	worker.alone = true;
	expect(REFUSAL_ALONE, NULL, false);
	worker.alone = false;
	worker.reserved = worker.reserved_suspect = true;
	worker.reserved_priority = 5;
	expect(REFUSAL_ALONE, NULL, false);
	worker.reserved_priority = 4; /* what is more urgent goes there */
	expect(REFUSAL_NONE, NULL, false);
	place_release(&worker, &class, 5);
	worker.reserved_priority = 5;
	expect(REFUSAL_NONE, NULL, true);
}
END_TEST

START_TEST(test_reserved_slots)
{
	struct place_class other = class;

	worker.reserved = true;
	worker.reserved_priority = 5;
	worker.reserved_for = &other;
	worker.reserved_need.slots = 3 * UNIT;
	expect(REFUSAL_NONE, NULL, false); /* one is left beside it */
	worker.reserved_need.slots += 1;
	expect(REFUSAL_RESERVED, NULL, false);
	worker.reserved_need.slots = 0;
	amount_add(&worker.reserved_need.resources, "gpu", 2 * UNIT);
	expect(REFUSAL_NONE, NULL, false);
	amount_add(&class.placing.need.resources, "gpu", 1);
	expect(REFUSAL_RESERVED, NULL, false);
	worker.reserved_for = &class;
	expect(REFUSAL_NONE, NULL, false);
}
END_TEST

START_TEST(test_spread)
{
	struct labels us = { .list = { { "zone", "us" } }, .count = 1 };
	struct place_worker others[] = { worker, worker, worker };
	struct place_worker *workers[] = { &others[0], &others[1], &others[2], &worker };

	others[1].labels = &us;
	others[0].of_class = 1;
	others[1].of_class = 5;
	strcpy(class.placing.spread, "zone");
	class.placing.spread_max = 2;
	place_spread(&class, workers, 4);
	ck_assert(others[0].spread_count == 1 && others[1].spread_count == 5 && others[2].spread_count == 1 &&
	    worker.spread_count == 1);
	expect(REFUSAL_NONE, NULL, false);
	others[2].of_class = 1;
	place_spread(&class, workers, 4);
	expect(REFUSAL_SPREAD, "zone", false);
	place_spread_one(&others[0]);
	ck_assert(others[0].spread_count == 3 && others[1].spread_count == 5 && others[2].spread_count == 3 &&
	    worker.spread_count == 3);
	strcpy(class.placing.spread, "rack"); /* nobody has it: each is a place of its own */
	place_spread(&class, workers, 4);
	expect(REFUSAL_NONE, NULL, false);
	ck_assert_int_eq(others[1].spread_count, 5);
	place_spread_one(&others[1]);
	ck_assert(others[0].spread_count == 1 && others[1].spread_count == 6);
	struct labels unknown = { 0 }; /* anybody's neighbour */
	others[2].labels = &unknown;
	place_spread(&class, workers, 4);
	ck_assert(others[0].spread_count == 2 && others[1].spread_count == 6 && others[2].spread_count == 7 &&
	    worker.spread_count == 1);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("place");
	TCase *tcase = tcase_create("place");

	tcase_add_checked_fixture(tcase, setup, NULL);
	tcase_add_test(tcase, test_free_capacity);
	tcase_add_test(tcase, test_permanent_refusals);
	tcase_add_test(tcase, test_features);
	tcase_add_test(tcase, test_temporary_refusals);
	tcase_add_test(tcase, test_amounts);
	tcase_add_test(tcase, test_indexed_resources);
	tcase_add_test(tcase, test_prefetch_needs_only_slots);
	tcase_add_test(tcase, test_suspect_is_alone);
	tcase_add_test(tcase, test_reserved_slots);
	tcase_add_test(tcase, test_spread);
	suite_add_tcase(suite, tcase);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_ENV);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
