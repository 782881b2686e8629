/* SPDX-License-Identifier: Apache-2.0 */
/* The connection state of the shared watches of zkq-web. The test takes the place of the session. */
#include <check.h>
#include <event2/event.h>
#include <stdlib.h>

#include "web/settings.h"
#include "web/watch.h"

#define AS_OF "\"time\":\"2027-01-15T08:00:04Z\",\"as_of\":\"2027-01-15T08:00:03Z\""

struct web_settings settings;

static zkq_json_item_fn *call_on_item;
static zkq_json_reply_fn *call_on_reply;
static int calls, cancellations;

struct session *
session_retain(struct session *session)
{
	return session;
}

void
session_release(struct session *session, int64_t unused_ms)
{
	(void)session;
	(void)unused_ms;
}

struct zkq_call *
session_call(struct session *session, const char *method, json_t *request, zkq_json_item_fn *on_item,
    zkq_json_reply_fn *on_reply, void *context)
{
	(void)session;
	(void)method;
	json_decref(request);
	call_on_item = on_item;
	call_on_reply = on_reply;
	calls++;
	return context;
}

void
session_cancel(struct session *session, struct zkq_call *call)
{
	(void)session;
	(void)call;
	cancellations++;
}

static void
on_change(void)
{
}

static struct watch *
start_watch(void)
{
	json_t *request = json_pack("{ss}", "method", "queue.list");

	settings.base = event_base_new();
	struct watch *watch = watch_acquire(NULL, request, on_change);
	json_decref(request);
	return watch;
}

static void
deliver(struct watch *watch, const char *text)
{
	json_t *item = json_loads(text, 0, NULL);

	ck_assert_ptr_nonnull(item);
	call_on_item(watch, item);
	json_decref(item);
}

/* Replies that arrived just before the connection was lost can be delivered after the report of the loss. */
START_TEST(late_items_do_not_end_an_outage)
{
	struct watch *watch = start_watch();

	deliver(watch, "{" AS_OF ",\"reply\":{}}");
	deliver(watch, "{\"connected\":false}");
	deliver(watch, "{" AS_OF "}");
	ck_assert(watch->disconnected);
	deliver(watch, "{" AS_OF ",\"reply\":{\"items\":[]}}");
	ck_assert(watch->disconnected);
	deliver(watch, "{\"connected\":true}");
	ck_assert(!watch->disconnected);
}
END_TEST

START_TEST(first_reply_of_a_new_call_ends_an_outage)
{
	struct watch *watch = start_watch();

	deliver(watch, "{" AS_OF ",\"reply\":{}}");
	call_on_reply(watch, ZKQ_EUNREACHABLE, NULL);
	ck_assert(watch->disconnected);
	while (calls < 2)
		event_base_loop(settings.base, EVLOOP_ONCE);
	deliver(watch, "{" AS_OF ",\"reply\":{}}");
	ck_assert(!watch->disconnected);
}
END_TEST

/* A cancelled call still delivers the items that were on their way. */
START_TEST(late_item_of_a_cancelled_watch_is_ignored)
{
	struct watch *watch = start_watch();

	watch_release(watch);
	while (!cancellations)
		event_base_loop(settings.base, EVLOOP_ONCE);
	deliver(watch, "{" AS_OF ",\"reply\":{}}");
	ck_assert_ptr_null(watch->reply);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("web_watch");
	TCase *tcase = tcase_create("web_watch");

	tcase_set_timeout(tcase, 60);
	tcase_add_test(tcase, late_items_do_not_end_an_outage);
	tcase_add_test(tcase, first_reply_of_a_new_call_ends_an_outage);
	tcase_add_test(tcase, late_item_of_a_cancelled_watch_is_ignored);
	suite_add_tcase(suite, tcase);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_NORMAL);
	const int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
