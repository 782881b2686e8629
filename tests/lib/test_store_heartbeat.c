/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How zkq-store notices a restore of ZooKeeper, and queues that have disappeared. The tests judge by the reply of
 * cluster.usage. Each begins at 08:00 on 2027-01-15, with a store that has sent its first heartbeat.
 */
#include "config.h"

#include <stdlib.h>

#include "base/words.h"
#include "core/util/alloc.h"
#include "store/heartbeat.h"
#include "tests/lib/store.h"

#define STORE "/zkq/store"
#define KEYS "/zkq/queues/default/storekeys"
#define STORE_RECORD "{\"v\":1,\"id\":\"" BACKEND_ID "\"}"
#define LOST_SPACE "lost.cccccccccccccccc"
#define MOMENT_MS 1000 /* enough for a heartbeat */
#define MINUTE_MS 60000

static char *copy_of_store, *copy_of_keys;

static const char *
read_znode(const char *path)
{
	return tree_find(ensemble_tree(ensemble), path)->blob->data;
}

static void
write_znode(const char *path, const char *data)
{
	ck_assert_int_eq(do_op(OP_SET, path, data, 0), RC_OK);
}

/* Copies the znodes that the store writes. */
static void
back_up(void)
{
	free(copy_of_store);
	free(copy_of_keys);
	copy_of_store = xstrdup(read_znode(STORE));
	copy_of_keys = xstrdup(read_znode(KEYS));
}

static void
restore(void)
{
	write_znode(STORE, copy_of_store);
	write_znode(KEYS, copy_of_keys);
}

static void
beat(void)
{
	heartbeat_request();
	run_store(MOMENT_MS);
}

static void
setup(void)
{
	start_store();
	write_znode(STORE, STORE_RECORD);
	beat();
}

static const json_t *
read_missing(const char *request)
{
	ck_assert_int_eq(invoke("cluster.usage", request), ZKQ_OK);
	return json_object_get(reply, "missing");
}

/* Returns the static list of the statements, each as "CODE:FIRST_QUEUE". */
static const char *
list_missing(const char *request)
{
	static char text[1000];

	text[0] = '\0';
	EACH_ITEM (entry, read_missing(request))
		append_format(text, sizeof text, " ", "%s:%s", get_string(entry, "code"),
		    json_string_value(get_element(entry, "queues", 0)));
	return text;
}

static void
expect_loss(int64_t from_ms, int64_t until_ms)
{
	ck_assert_str_eq(list_missing("{}"), "HistoryIncomplete:default");
	const json_t *loss = json_array_get(read_missing("{}"), 0);

	ck_assert_int_le(get_time(loss, "since"), from_ms);
	ck_assert_int_ge(get_time(loss, "since"), from_ms - MINUTE_MS);
	ck_assert_int_ge(get_time(loss, "until"), until_ms);
}

static void
put_full_name(const char *name, const char *text)
{
	ck_assert_int_eq(backend.put(name, text, strlen(text)), BACKEND_OK);
}

static void
count_object(void *context, const char *name, const struct object_info *info)
{
	(void)name, (void)info;
	++*(int *)context;
}

static int
count_heartbeats(void)
{
	int count = 0;

	backend.list("heartbeat/", count_object, &count);
	return count;
}

/* ---- restores ---- */

START_TEST(every_restore_of_a_minute_is_noticed)
{
	for (int phase_ms = 0; phase_ms < MINUTE_MS; phase_ms += 13000) {
		write_znode(KEYS, "{\"v\":1,\"id\":\"aaaaaaaaaaaaaaaa\"}");
		run_store(MINUTE_MS + phase_ms);
		ck_assert_str_eq(list_missing("{}"), "");
		const int64_t copied_ms = link_wall_ms();

		back_up();
		run_store(MINUTE_MS);
		restore();
		const int64_t restored_ms = link_wall_ms();

		run_store(MINUTE_MS);
		expect_loss(copied_ms, restored_ms);
	}
	ck_assert_ptr_nonnull(strstr(warnings, "is newer than the tree"));
	ck_assert_int_eq(count_heartbeats(), 1);
}
END_TEST

START_TEST(restore_is_noticed_right_after_an_outage)
{
	back_up();
	beat();
	restore();
	client_silence(library_client(), agenda.now_us + 15 * SECOND_US);
	run_store(25000);
	ck_assert_str_eq(list_missing("{}"), "HistoryIncomplete:default");
}
END_TEST

static int finished;

static void
on_finished(void *context)
{
	(void)context;
	finished++;
	is_announced = false;
}

START_TEST(last_heartbeat_reveals_a_short_restore)
{
	back_up();
	heartbeat_finish(on_finished);
	run_store(MOMENT_MS);
	ck_assert_int_eq(finished, 1);
	restore();
	is_announced = true;
	beat();
	ck_assert_str_eq(list_missing("{}"), "HistoryIncomplete:default");
}
END_TEST

START_TEST(stop_waits_for_no_connection)
{
	is_announced = false;
	heartbeat_finish(on_finished);
	ck_assert_int_eq(finished, 1);
}
END_TEST

START_TEST(copy_from_before_the_first_heartbeat_is_noticed)
{
	write_znode(STORE, "");
	beat();
	ck_assert_int_eq(tree_find(ensemble_tree(ensemble), STORE)->stat.length, 0);
	write_znode(STORE, STORE_RECORD);
	run_store(MOMENT_MS);
	ck_assert_str_eq(list_missing("{}"), "HistoryIncomplete:default");
}
END_TEST

START_TEST(reset_of_the_store_is_no_restore)
{
	run_store(5 * MINUTE_MS);
	back_up();
	ck_assert_int_eq(invoke("admin.reset_store", "{}"), ZKQ_OK);
	write_znode(STORE, STORE_RECORD);
	beat();
	ck_assert_str_eq(list_missing("{}"), "");
	restore();
	beat();
	ck_assert_str_eq(list_missing("{}"), "HistoryIncomplete:default");
}
END_TEST

START_TEST(backend_of_another_tree_is_left_alone)
{
	owns_backend = false;
	put_full_name("heartbeat/9000000000000", "");
	beat();
	ck_assert_str_eq(list_missing("{}"), "");
	ck_assert_int_eq(count_heartbeats(), 2);
}
END_TEST

START_TEST(damaged_objects_are_no_restore)
{
	put_full_name("heartbeat/9000000000000.bak", "");
	put_full_name("heartbeat/9223372036854775807", "");
	beat();
	ck_assert_str_eq(list_missing("{}"), "");
	ck_assert_str_eq(warnings, "");
}
END_TEST

#define FAULT_STEPS 20 /* more than the requests, or the operations, of a heartbeat that finds a restore */

static int requests_until_fault;
static struct mishap mishap;

static void
inject_fault(const struct zk_request *request)
{
	if (--requests_until_fault == 0 && (request->kind == REQ_MULTI || mishap.kind == MISHAP_CUT_AFTER))
		client_mishap(library_client(), &mishap);
}

static void
arrange_fault(int number)
{
	const int step = number % FAULT_STEPS + 1;

	if (number < FAULT_STEPS) {
		failing_operation = operations + step;
		return;
	}
	mishap = (struct mishap){ .kind = MISHAP_CUT_AFTER };
	if (number >= 2 * FAULT_STEPS)
		mishap = (struct mishap){ MISHAP_REFUSED, RC_BADVERSION, 0 };
	requests_until_fault = step;
	on_send = inject_fault;
}

START_TEST(no_fault_hides_or_invents_a_restore)
{
	arrange_fault(_i);
	run_store(2 * MINUTE_MS);
	on_send = NULL;
	ck_assert_str_eq(list_missing("{}"), "");
	back_up();
	beat();
	beat();
	restore();
	arrange_fault(_i);
	beat();
	run_store(20000);
	on_send = NULL;
	ck_assert_str_eq(list_missing("{}"), "HistoryIncomplete:default");
}
END_TEST

static int writes_to_refuse;

static void
refuse_write(const struct zk_request *request)
{
	if (request->kind == REQ_MULTI && writes_to_refuse-- > 0)
		client_mishap(library_client(), &(struct mishap){ MISHAP_REFUSED, RC_NOAUTH, 0 });
}

START_TEST(refusals_are_logged_once)
{
	back_up();
	writes_to_refuse = 3;
	on_send = refuse_write;
	beat();
	run_store(20000);
	ck_assert_ptr_nonnull(strstr(warnings, "heartbeat: cannot write to ZooKeeper"));
	ck_assert_ptr_null(strchr(warnings, '\n'));

	restore();
	writes_to_refuse = 1;
	beat();
	ck_assert_ptr_nonnull(strstr(warnings, "heartbeat: queue default: cannot publish"));
	ck_assert_str_ne(read_znode(STORE), copy_of_store);
}
END_TEST

/* ---- former queues ---- */

/* The queue has no object, so only the heartbeat knows of it. */
START_TEST(queue_that_is_newer_than_the_copy_is_named)
{
	back_up();
	other_space = LOST_SPACE;
	beat();
	ck_assert_str_eq(list_missing("{}"), "");
	restore();
	beat(); /* the session still lists the queue */
	other_space = SPACE;
	ck_assert_str_eq(list_missing("{}"), "FormerQueues:lost HistoryIncomplete:default");
	ck_assert_str_eq(list_missing("{'queue':'default'}"), "HistoryIncomplete:default");
	run_store(5 * MINUTE_MS);
	ck_assert_str_eq(list_missing("{}"), "FormerQueues:lost HistoryIncomplete:default");
	ck_assert_str_eq(list_missing("{'since':'2027-01-15T08:01:00Z'}"), "");

	other_space = LOST_SPACE; /* an operator has brought the queue back */
	beat();
	ck_assert_str_eq(list_missing("{}"), "HistoryIncomplete:default");
}
END_TEST

START_TEST(history_without_a_queue_is_named)
{
	make("/zkq/retired/lost", "{\"v\":1,\"tail\":1}"); /* an earlier queue with that name */
	run_store(5 * MINUTE_MS);
	put_full_name(LOST_SPACE "/history/0/2027-01-15.0.jsonl.gz", "");
	run_one_cleanup();
	heartbeat_report_space(SPACE); /* as if the session had not yet seen the queue */
	heartbeat_report_space("no queue.cccccccccccccccc");
	run_store(5 * MINUTE_MS);
	run_one_cleanup();
	run_store(MOMENT_MS);
	ck_assert_str_eq(list_missing("{'since':'2027-01-15T08:01:00Z'}"), "FormerQueues:lost");
	ck_assert_int_eq(json_array_size(json_object_get(json_array_get(read_missing("{}"), 0), "queues")), 1);
	ck_assert_str_eq(list_missing("{'since':'2027-01-15T08:07:00Z'}"), "");
}
END_TEST

START_TEST(removed_queue_is_named_once_and_only_for_earlier_periods)
{
	other_space = LOST_SPACE;
	beat();
	other_space = SPACE;
	make("/zkq/retired/lost", "{\"v\":1,\"tail\":1}");
	ck_assert_str_eq(list_missing("{}"), "RemovedQueues:lost");
	run_store(MINUTE_MS);
	ck_assert_str_eq(list_missing("{}"), "RemovedQueues:lost");
	ck_assert_str_eq(list_missing("{'since':'2027-01-15T08:00:15Z'}"), "");
	ck_assert_str_eq(list_missing("{'queue':'default'}"), "");
}
END_TEST

START_TEST(list_keeps_the_latest_queues)
{
	char space[STORE_SPACE_SIZE];

	for (int i = 0; i < 70; i++) {
		snprintf(space, sizeof space, "q%d.cccccccccccccccc", i);
		heartbeat_report_space(space);
	}
	run_store(10 * MOMENT_MS);
	ck_assert_str_eq(list_missing("{}"), "FormerQueues:q6");
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("store_heartbeat");
	TCase *tcase = tcase_create("heartbeat");
	SRunner *runner = srunner_create(suite);

	tcase_set_timeout(tcase, 120);
	tcase_add_checked_fixture(tcase, setup, stop_store);
	tcase_add_test(tcase, every_restore_of_a_minute_is_noticed);
	tcase_add_test(tcase, restore_is_noticed_right_after_an_outage);
	tcase_add_test(tcase, last_heartbeat_reveals_a_short_restore);
	tcase_add_test(tcase, stop_waits_for_no_connection);
	tcase_add_test(tcase, copy_from_before_the_first_heartbeat_is_noticed);
	tcase_add_test(tcase, reset_of_the_store_is_no_restore);
	tcase_add_test(tcase, backend_of_another_tree_is_left_alone);
	tcase_add_test(tcase, damaged_objects_are_no_restore);
	tcase_add_loop_test(tcase, no_fault_hides_or_invents_a_restore, 0, 3 * FAULT_STEPS);
	tcase_add_test(tcase, refusals_are_logged_once);
	tcase_add_test(tcase, queue_that_is_newer_than_the_copy_is_named);
	tcase_add_test(tcase, history_without_a_queue_is_named);
	tcase_add_test(tcase, removed_queue_is_named_once_and_only_for_earlier_periods);
	tcase_add_test(tcase, list_keeps_the_latest_queues);
	suite_add_tcase(suite, tcase);
	srunner_run_all(runner, CK_ENV);
	const int failed = srunner_ntests_failed(runner);

	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
