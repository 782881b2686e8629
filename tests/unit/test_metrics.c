/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the Prometheus text format, the snapshots sent to the HTTP process, and the table of metrics. */
#include "config.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "daemon/snapshot.h"

START_TEST(histogram_puts_each_time_below_its_limit)
{
	struct histogram histogram = { 0 };

	histogram_add(&histogram, -5);
	histogram_add(&histogram, 1);
	histogram_add(&histogram, 2);
	histogram_add(&histogram, histogram_limits_ms[HISTOGRAM_LIMITS - 1]);
	histogram_add(&histogram, histogram_limits_ms[HISTOGRAM_LIMITS - 1] + 1);
	ck_assert_uint_eq(histogram.counts[0], 2);
	ck_assert_uint_eq(histogram.counts[1], 1);
	ck_assert_uint_eq(histogram.counts[HISTOGRAM_LIMITS - 1], 1);
	ck_assert_uint_eq(histogram.counts[HISTOGRAM_LIMITS], 1);
	ck_assert_int_eq(histogram.sum_ms, 3 + 2 * histogram_limits_ms[HISTOGRAM_LIMITS - 1] + 1);
}
END_TEST

START_TEST(text_has_help_and_type_once)
{
	struct metrics metrics = { 0 };

	metrics_add(&metrics, METRIC_PAUSED, 1, "a", NULL);
	metrics_add(&metrics, METRIC_PAUSED, 0, "b\"\\\n", NULL);
	metrics_add(&metrics, METRIC_TASKS, 123456789012, "a", "waiting");
	ck_assert_str_eq(metrics.text,
	    "# HELP zkq_queue_paused 1 if the queue is paused, else 0.\n"
	    "# TYPE zkq_queue_paused gauge\n"
	    "zkq_queue_paused{queue=\"a\"} 1\n"
	    "zkq_queue_paused{queue=\"b\\\"\\\\\\n\"} 0\n"
	    "# HELP zkq_tasks Live tasks: waiting, held, blocked (until other tasks have ended), delayed, or running "
	    "(assigned to a worker).\n"
	    "# TYPE zkq_tasks gauge\n"
	    "zkq_tasks{queue=\"a\",state=\"waiting\"} 123456789012\n");
	metrics_free(&metrics);
}
END_TEST

START_TEST(histogram_counts_add_up)
{
	struct metrics metrics = { 0 };
	struct histogram histogram = { .counts = { 1, 2, 0, 1, [HISTOGRAM_LIMITS] = 4 }, .sum_ms = 1500 };

	metrics_histogram(&metrics, METRIC_ZK_DURATION, &histogram, "get");
	ck_assert_ptr_nonnull(strstr(metrics.text, "_bucket{op=\"get\",le=\"0.001\"} 1\n"));
	ck_assert_ptr_nonnull(strstr(metrics.text, "_bucket{op=\"get\",le=\"0.005\"} 3\n"));
	ck_assert_ptr_nonnull(strstr(metrics.text, "_bucket{op=\"get\",le=\"86400\"} 4\n"));
	ck_assert_ptr_nonnull(strstr(metrics.text, "_bucket{op=\"get\",le=\"+Inf\"} 8\n"));
	ck_assert_ptr_nonnull(strstr(metrics.text, "_seconds_sum{op=\"get\"} 1.5\n"));
	ck_assert_ptr_nonnull(strstr(metrics.text, "_seconds_count{op=\"get\"} 8\n"));
	metrics_free(&metrics);
}
END_TEST

START_TEST(snapshot_arrives_as_it_was_sent)
{
	struct snapshot sent = { 0 }, got;
	size_t len;

	snapshot_check(&sent, "zookeeper", true, NULL);
	ck_assert(!sent.unready);
	snapshot_check(&sent, "role", false, "takes over");
	metrics_value(&sent.metrics, METRIC_IS_LEADER, 1);
	char *data = snapshot_encode(&sent, &len);
	ck_assert_ptr_nonnull(data);
	ck_assert(snapshot_decode(&got, data, len));
	ck_assert_str_eq(got.checks, "[+]zookeeper ok\n[-]role takes over\n");
	ck_assert(got.unready);
	ck_assert_str_eq(got.metrics.text, sent.metrics.text);
	snapshot_free(&got);
	/* Whatever is cut off: less is told, nothing breaks. */
	for (size_t part = 0; part < len; part++) {
		if (snapshot_decode(&got, data, part))
			snapshot_free(&got);
	}
	memset(data, 0xff, len);
	ck_assert(!snapshot_decode(&got, data, len));
	free(data);
	snapshot_free(&sent);
}
END_TEST

START_TEST(every_metric_has_a_row)
{
	for (int i = 0; i < METRICS; i++)
		ck_assert_msg(metric_rows[i].name && metric_rows[i].help, "metric %d has no row", i);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("metrics");
	TCase *tcase = tcase_create("metrics");

	tcase_add_test(tcase, histogram_puts_each_time_below_its_limit);
	tcase_add_test(tcase, text_has_help_and_type_once);
	tcase_add_test(tcase, histogram_counts_add_up);
	tcase_add_test(tcase, snapshot_arrives_as_it_was_sent);
	tcase_add_test(tcase, every_metric_has_a_row);
	suite_add_tcase(suite, tcase);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_ENV);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? 1 : 0;
}
