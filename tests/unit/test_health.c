/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests which directory errors workerd/root/runner/health.c sends to the coordinator. The rest of the worker is
 * simulated.
 */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "workerd/common/options.h"
#include "workerd/root/keeper/keeper.h"
#include "workerd/root/runner/directories.h"
#include "workerd/root/runner/health.h"
#include "workerd/root/runner/log_feed.h"
#include "workerd/root/runner/runner.h"

struct directories *__wrap_directories_open(const struct directories_conf *conf, const char **fault);
void __wrap_runner_send(struct runner *runner, const struct message *message);

struct worker_options worker_options = { .name = "w1", .work_dir = "" };
static struct directories_conf callbacks;
static int reports;

struct directories *
__wrap_directories_open(const struct directories_conf *conf, const char **fault)
{
	(void)fault;
	callbacks = *conf;
	return (struct directories *)&callbacks;
}

void
__wrap_runner_send(struct runner *runner, const struct message *message)
{
	(void)runner;
	reports += message->kind == MSG_HEALTH;
}

void
keeper_write_incarnations(bool gone)
{
	(void)gone;
}

struct http_process *
log_feed_process(void)
{
	return NULL;
}

START_TEST(a_long_error_is_sent_only_when_it_changes)
{
	char fault[DIRECTORY_PROBLEM_SIZE] = "";

	memset(fault, 'x', sizeof fault - 1);
	ck_assert_ptr_nonnull(worker_health_open());
	callbacks.seen(NULL, fault, 0, 0);
	callbacks.seen(NULL, fault, 0, 0);
	ck_assert_int_eq(reports, 1);
	callbacks.seen(NULL, NULL, 0, 0);
	ck_assert_int_eq(reports, 2);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("health");
	TCase *cases = tcase_create("health");

	tcase_add_test(cases, a_long_error_is_sent_only_when_it_changes);
	suite_add_tcase(suite, cases);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
