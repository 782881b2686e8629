/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the window of base/read_ahead.h with imitated reads. Each wait counts as one round trip. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/read_ahead.h"

#define READS 200

static struct read {
	struct early_read read;
	char key[8];
	enum {
		RUNS,
		IS_OMITTED,
		HAS_NO_ROOM,
		BEHAVIORS,
	} behavior;
	int trips_left;
	bool is_released;
} reads[READS];

static struct read_ahead window;
static int trips;

static int
count_reads(int state)
{
	int count = 0;

	for (int i = 0; i < READS; i++)
		count += !reads[i].is_released && (int)reads[i].read.state == state;
	return count;
}

static void
start_read(void *context, struct early_read *early)
{
	const struct read *read = (struct read *)early;

	(void)context;
	ck_assert(!read->is_released && early->state == READ_ANNOUNCED);
	ck_assert_int_lt(count_reads(READ_RUNNING), window.calls_max);
	ck_assert_int_lt(count_reads(READ_RUNNING) + count_reads(READ_ENDED), READ_AHEAD_DEPTH + 1);
	for (const struct early_read *earlier = window.reads; earlier != early; earlier = earlier->next)
		ck_assert_int_ne(earlier->state, READ_ANNOUNCED);
	if (read->behavior != HAS_NO_ROOM)
		early->state = read->behavior == RUNS ? READ_RUNNING : READ_OMITTED;
}

static void
release_read(struct early_read *early)
{
	struct read *read = (struct read *)early;

	ck_assert(!read->is_released);
	read->is_released = true;
}

static bool
advance_reads(void *context)
{
	(void)context;
	trips++;
	for (int i = 0; i < READS; i++)
		if (reads[i].read.state == READ_RUNNING && --reads[i].trips_left <= 0)
			reads[i].read.state = READ_ENDED;
	return true;
}

static bool
stop_waiting(void *context)
{
	(void)context;
	return false;
}

/* The first half is announced last, in front of the other. */
static void
announce_all(void)
{
	window = (struct read_ahead){
		.start = start_read, .discard = release_read, .wait = advance_reads, .calls_max = READ_AHEAD_CALLS_MAX
	};
	trips = 0;
	for (int i = 0; i < READS; i++) {
		reads[i] = (struct read){ .read.key = reads[i].key };
		snprintf(reads[i].key, sizeof reads[i].key, "%d", i);
	}
	for (int i = 0; i < READS / 2; i++) {
		read_ahead_add(&window, &reads[READS / 2 + i].read);
		read_ahead_add_first(&window, &reads[READS / 2 - 1 - i].read);
	}
}

/* Returns whether the window has delivered this read. */
static bool
take_read(int position)
{
	struct early_read *early = read_ahead_take(&window, reads[position].key);

	ck_assert_int_eq(read_ahead_count_running(&window), count_reads(READ_RUNNING));
	ck_assert_msg(count_reads(READ_RUNNING) < window.calls_max, "no call is left for the consumer");
	if (early) {
		ck_assert(early == &reads[position].read && early->state == READ_ENDED);
		release_read(early);
	}
	for (int i = 0; i <= position; i++)
		ck_assert(reads[i].is_released);
	return early != NULL;
}

/* One read in every _i is needed. The others must not shorten the window. */
START_TEST(round_trips_overlap)
{
	const int needed = (READS + _i - 1) / _i;

	announce_all();
	for (int i = 0; i < READS; i++)
		reads[i].behavior = i % _i ? IS_OMITTED : RUNS;
	for (int i = 0; i < READS; i++) {
		if (i % _i)
			read_ahead_skip(&window, reads[i].key);
		else
			ck_assert(take_read(i));
	}
	ck_assert_int_eq(trips, (needed + READ_AHEAD_CALLS_MAX - 1) / READ_AHEAD_CALLS_MAX);
	ck_assert_ptr_null(window.reads);
}
END_TEST

START_TEST(reads_may_be_declined_or_skipped_or_repeated)
{
	unsigned seed = (unsigned)_i;

	announce_all();
	window.calls_max = _i;
	for (int i = 0; i < READS; i++) {
		reads[i].behavior = rand_r(&seed) % 2 ? RUNS : rand_r(&seed) % BEHAVIORS;
		reads[i].trips_left = rand_r(&seed) % 10;
	}
	for (int i = 0; i < READS - READ_AHEAD_DEPTH; i++) {
		if (rand_r(&seed) % 3 == 0)
			continue;
		/* With one call, the consumer makes each request itself. */
		ck_assert_int_eq(take_read(i), reads[i].behavior == RUNS && window.calls_max > 1);
		ck_assert(!take_read(i));
	}
	read_ahead_clear(&window);
	for (int i = 0; i < READS; i++)
		ck_assert(reads[i].is_released);
}
END_TEST

START_TEST(an_interrupted_wait_discards_its_read)
{
	announce_all();
	window.wait = stop_waiting;
	ck_assert(!take_read(0));
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("read_ahead");
	TCase *tests = tcase_create("all");
	SRunner *runner = srunner_create(suite);

	tcase_add_loop_test(tests, round_trips_overlap, 1, 11);
	tcase_add_loop_test(tests, reads_may_be_declined_or_skipped_or_repeated, 1, READ_AHEAD_CALLS_MAX + 1);
	tcase_add_test(tests, an_interrupted_wait_discards_its_read);
	suite_add_tcase(suite, tests);
	srunner_run_all(runner, CK_ENV);
	const int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
