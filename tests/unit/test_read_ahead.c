/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the window of base/read_ahead.h with imitated calls. Each wait counts as one round trip. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/read_ahead.h"
#include "core/util/alloc.h"

#define READS 200

static struct zkq_call {
	enum {
		SUCCEEDS,
		FAILS,
		IS_DECLINED,
		IS_TOO_LARGE,
		BEHAVIORS,
	} behavior;
	int trips_left;
	struct early_read *read; /* while the call runs */
	bool is_cancelled;
} calls[READS];

static struct read_ahead window;
static int trips, position;

static int
count_running(void)
{
	int count = 0;

	for (int i = 0; i < READS; i++)
		count += calls[i].read && !calls[i].is_cancelled;
	return count;
}

static struct zkq_call *
start_call(void *context, const char *key, json_t *subject, struct early_read *read)
{
	const int number = (int)json_integer_value(subject);

	(void)context;
	ck_assert_int_eq(atoi(key), number);
	ck_assert_int_ge(number, position);
	ck_assert_int_le(number, position + READ_AHEAD_DEPTH);
	ck_assert_int_lt(count_running(), window.calls_max);
	if (calls[number].behavior == IS_DECLINED)
		return NULL;
	calls[number].read = read;
	return &calls[number];
}

static void
cancel_call(struct zkq_call *call)
{
	ck_assert(call->read);
	call->is_cancelled = true;
}

/* Like a real call, a cancelled one may still deliver everything. */
static void
finish_call(struct zkq_call *call)
{
	static char data[READ_AHEAD_DATA_MAX];
	json_auto_t *item = json_integer(call - calls), *reply = json_object();

	read_ahead_add_item(call->read, item);
	if (call->behavior == IS_TOO_LARGE) {
		json_auto_t *large = json_stringn_nocheck(data, sizeof data);

		for (int i = 0; i < 3; i++)
			read_ahead_add_item(call->read, large);
		ck_assert(call->is_cancelled);
	}
	read_ahead_finish(call->read, call->behavior == FAILS ? NULL : reply);
	call->read = NULL;
}

static bool
advance_calls(void *context)
{
	(void)context;
	trips++;
	for (int i = 0; i < READS; i++)
		if (calls[i].read && (calls[i].is_cancelled || --calls[i].trips_left <= 0))
			finish_call(&calls[i]);
	return true;
}

static void
announce_all(void)
{
	window = (struct read_ahead){
		.start = start_call, .cancel = cancel_call, .wait = advance_calls, .calls_max = READ_AHEAD_CALLS_MAX
	};
	trips = 0;
	for (int i = 0; i < READS; i++) {
		char *key = xasprintf("%d", i);

		calls[i] = (struct zkq_call){ 0 };
		read_ahead_add(&window, key, json_integer(i));
		free(key);
	}
}

/* Returns the only item of the read at the current position, or -1 if the window has nothing. */
static int
take_current(void)
{
	char *key = xasprintf("%d", position);
	json_auto_t *reply = read_ahead_take(&window, key);

	free(key);
	ck_assert_msg(count_running() < window.calls_max, "no call is left for the consumer");
	if (!reply)
		return -1;
	ck_assert_uint_eq(json_array_size(json_object_get(reply, "items")), 1);
	return (int)json_integer_value(get_element(reply, "items", 0));
}

START_TEST(round_trips_overlap)
{
	announce_all();
	for (position = 0; position < READS; position++)
		ck_assert_int_eq(take_current(), position);
	ck_assert_int_eq(trips, READS / READ_AHEAD_CALLS_MAX);
}
END_TEST

START_TEST(reads_may_fail_or_be_skipped_or_repeated)
{
	unsigned seed = (unsigned)_i;

	announce_all();
	window.calls_max = _i;
	for (int i = 0; i < READS; i++) {
		calls[i].behavior = rand_r(&seed) % BEHAVIORS;
		calls[i].trips_left = rand_r(&seed) % 10;
	}
	for (position = 0; position < READS - READ_AHEAD_DEPTH; position++) {
		if (rand_r(&seed) % 3 == 0)
			continue;
		ck_assert_int_eq(take_current(), calls[position].behavior == SUCCEEDS ? position : -1);
		ck_assert_int_eq(take_current(), -1);
	}
	read_ahead_clear(&window);
	ck_assert_int_eq(count_running(), 0);
	advance_calls(NULL);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("read_ahead");
	TCase *tests = tcase_create("all");
	SRunner *runner = srunner_create(suite);

	tcase_add_test(tests, round_trips_overlap);
	tcase_add_loop_test(tests, reads_may_fail_or_be_skipped_or_repeated, 1, READ_AHEAD_CALLS_MAX + 1);
	suite_add_tcase(suite, tests);
	srunner_run_all(runner, CK_ENV);
	const int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
