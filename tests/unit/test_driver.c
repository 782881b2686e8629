/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the driver of the daemons with a step function that needs no ZooKeeper. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "daemon/driver.h"
#include "daemon/options.h"
#include "io/loop.h"

#define BURST 1000

static struct driver driver;
static uint64_t deferred, delivered;

static void
defer_next(void)
{
	driver_defer_event(&driver, &(struct core_event){ .kind = EV_PROBED, .probed.arg = deferred++ });
}

static void
on_step(void *context, const struct core_event *event, struct plan *plan)
{
	(void)context, (void)plan;
	ck_assert_uint_eq(event->probed.arg, delivered++);
	if (deferred < 2 * BURST)
		defer_next();
	if (delivered == deferred)
		driver_end(&driver, 0);
}

static void
on_link(void *context, const struct core_event *event)
{
	(void)context, (void)event;
}

START_TEST(all_deferred_events_arrive_in_order)
{
	const struct driver_conf conf = { .session_timeout_ms = 10000, .step = on_step, .on_link = on_link };
	struct event_base *base = loop_new();

	strcpy(daemon_options.hosts, "127.0.0.1:1");
	strcpy(daemon_options.root, "/zkq");
	ck_assert(driver_open(&driver, base, &conf));
	while (deferred < BURST)
		defer_next();
	ck_assert_int_eq(driver_run(&driver), 0);
	driver_close(&driver);
	loop_free(base);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("driver");
	TCase *cases = tcase_create("driver");

	tcase_set_timeout(cases, 120);
	tcase_add_test(cases, all_deferred_events_arrive_in_order);
	suite_add_tcase(suite, cases);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
