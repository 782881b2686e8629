/* SPDX-License-Identifier: Apache-2.0 */
/* No race and no failed read, at any request of a start or retry, makes a stored job do its work twice. */
#include "config.h"

#include "tests/lib/stored_jobs.h"

#define HELD_US 150000 /* longer than any interference takes */

static int requests_left; /* until the one that is held back or fails */
static void (*interference)(void), (*before_write)(void), (*pending)(void);
static const char *denied; /* a path */
static struct client *own_client;
static struct zkq *rival;
static const char *earlier, *rival_answer;

static void
run_pending(void)
{
	json_t *own_reply = reply;

	world = NULL;
	on_send = NULL;
	reply = NULL;
	client_set_distance(own_client, 0);
	pending();
	json_decref(reply);
	reply = own_reply;
}

static void hold_request(const struct zk_request *request);

static void
interfere(void)
{
	run_pending();
	on_send = hold_request;
}

/* Delays one request, and also the write, for long enough that something else happens first. */
static void
hold_request(const struct zk_request *request)
{
	if (requests_left-- == 0) {
		pending = interference;
	} else if (request->kind == REQ_MULTI && before_write) {
		pending = before_write;
		before_write = NULL;
	} else {
		return;
	}
	client_set_distance(own_client, HELD_US);
	world = interfere;
}

/* Returns the answer to a start of ORDER_1, or to the retry of a run. */
static const char *
request_work(const char *failed, const char *members)
{
	const char *answer = failed ? try_retry(failed, members) : try_start(text_of(ORDER_1 "%s", members));

	on_send = NULL;
	return answer;
}

static void
start_as_rival(void)
{
	struct zkq *own = handle;

	handle = rival;
	rival_answer = try_start(ORDER_1);
	handle = own;
}

static void
end_earlier(void)
{
	end_run(earlier, STATE_DONE);
}

static void
admit_earlier(void)
{
	admit_run(earlier);
}

static void
delete_job(void)
{
	delete_schedule("refund");
}

/* Makes a failed run, and a later one that is unfinished. Returns the first. */
static const char *
begin_race(const char *form, int position, void (*event)(void))
{
	begin_row(text_of("%s, request %d", form, position));
	own_client = library_client();
	store(form, REFUND);

	const char *failed = run_until(ORDER_1, STATE_FAILED);

	earlier = start(ORDER_1);
	requests_left = position;
	interference = event;
	before_write = NULL;
	return failed;
}

/* The rival starts the work just before the write, and the earlier run ends at any moment before that. */
START_TEST(only_one_of_two_requests_is_accepted)
{
	EACH_ROW (form, forms) {
		for (int is_retry = 0; is_retry < 2; is_retry++) {
			int races = 0;

			for (int position = 0;; position++) {
				const char *failed = begin_race(*form, position, end_earlier);

				admit_run(earlier);
				start(ORDER_2); /* waits for its turn, and does not count */
				rival = open_handle(NULL);
				rival_answer = NULL;
				before_write = start_as_rival;
				on_send = hold_request;

				const char *answer = request_work(is_retry ? failed : NULL, is_retry ? AGAIN : "");

				zkq_close(rival);
				ck_assert_msg(strcmp(answer, ACCEPTED) != 0, "%s: both are accepted", situation);
				if (requests_left >= 0)
					break;
				if (rival_answer)
					check_answer(rival_answer, ACCEPTED);
				races += rival_answer != NULL;
			}
			ck_assert_int_gt(races, 0);
		}
	}
}
END_TEST

static void
retry_as_rival(void)
{
	struct zkq *own = handle;

	handle = rival;
	rival_answer = try_retry(earlier, "");
	handle = own;
}

/* The plain retry has won, so the failure is still that of its work. */
START_TEST(correction_that_loses_a_race_dismisses_nothing)
{
	begin_race(TASK, -1, NULL);
	end_run(earlier, STATE_FAILED);
	rival = open_handle(NULL);
	before_write = retry_as_rival;
	on_send = hold_request;
	request_work(earlier, CHANGE("'ORDER':'2'"));
	zkq_close(rival);
	check_answer(rival_answer, ACCEPTED);
	ck_assert_str_eq(items_as("existed"), "true");
	end_unstarted_run(created, STATE_CANCELLED);
	ck_assert_ptr_nonnull(strstr(list_open_failures(), earlier));
}
END_TEST

START_TEST(run_is_seen_while_it_gets_its_turn)
{
	for (int position = 0; position == 0 || requests_left < 0; position++) {
		begin_race(TASK, position, admit_earlier);
		on_send = hold_request;
		check_answer(request_work(NULL, ""), DUPLICATE);
	}
}
END_TEST

START_TEST(removal_during_a_retry_does_not_hide_a_success)
{
	for (int position = 0; position == 0 || requests_left < 0; position++) {
		const char *failed = begin_race(TASK, position, delete_job);

		end_earlier();
		on_send = hold_request;
		ck_assert_msg(strcmp(request_work(failed, ""), ACCEPTED) != 0, "%s: accepted", situation);
	}
}
END_TEST

/* No request is answered from the chosen one on. */
static void
begin_outage(const struct zk_request *request)
{
	if (requests_left-- != 0)
		return;
	denied = path_of(request->node);
	cut_off();
}

static void
deny_znode(const struct zk_request *request)
{
	if (strcmp(path_of(request->node), denied) == 0)
		client_mishap(library_client(), &(struct mishap){ MISHAP_REFUSED, RC_NOAUTH, -1 });
}

static void
reconnect(void)
{
	zkq_close(handle);
	handle = open_handle(NULL);
	ck_assert_int_eq(invoke("queue.list", "{}"), ZKQ_OK);
}

/*
 * Begins an outage at each request of a call in turn, and also makes each znode that it reads unreadable. A dry run
 * shows the decision even if a write would fail.
 */
static void
check_each_fault(const char *failed, const char *members, const char *expected)
{
	const char *limited = text_of("%s" DRY_RUN ",'timeout_seconds':0.1", members);
	json_auto_t *paths = json_object();

	check_answer(request_work(failed, limited), expected);
	for (int position = 0;; position++) {
		situation = text_of("outage at request %d", position);
		requests_left = position;
		on_send = begin_outage;

		const char *answer = request_work(failed, limited);

		if (requests_left >= 0)
			break;
		ck_assert_msg(strstr(answer, "timed out") || strstr(answer, "cannot reach"), "%s: %s", situation,
		    answer);
		reconnect();
		if (get_bool(paths, denied))
			continue;
		put_bool(paths, denied, true);
		on_send = deny_znode;
		answer = request_work(failed, limited);
		ck_assert_msg(strcmp(answer, ACCEPTED) != 0, "accepted without %s, instead of '%s'", denied, expected);
	}
}

START_TEST(failed_read_does_not_hide_an_obstacle)
{
	const char *failed = begin_race(TASK, 0, NULL);

	check_each_fault(NULL, "", DUPLICATE);
	admit_run(earlier);
	check_each_fault(NULL, "", DUPLICATE);
	check_each_fault(failed, AGAIN, UNFINISHED);
	store(TASK, DECLARE(ORDER));
	check_each_fault(NULL, "", DUPLICATE);
	check_each_fault(failed, AGAIN, UNFINISHED);
	store(TASK, REFUND);
	end_earlier();
	check_each_fault(failed, "", SUCCEEDED);
	check_each_fault(failed, AGAIN CHANGE("'ORDER':'x'"), "must match");
	ck_assert_int_eq(invoke("schedule.pause", "{'name':'refund'}"), ZKQ_OK);
	check_each_fault(NULL, "", "is paused");
	denied = path_of(node_schedule(NODE_SCHEDULE_PAUSE, "default", "refund"));
	on_send = deny_znode;
	check_answer(request_work(NULL, ""), "not allowed");
}
END_TEST

START_TEST(failed_read_does_not_change_the_workers)
{
	add_workers();
	store(ON_ALL_WORKERS, REFUND);

	const char *failed = run_until(ORDER_1 ON("'w1'"), STATE_FAILED);

	check_each_fault(NULL, ON("'w4'"), "is not one of the workers");
	run_until(ORDER_1 ON("'w1','w2'"), STATE_DONE);
	check_each_fault(failed, REREAD, "started again with the same values on w1");

	for (int position = 0; position == 0 || requests_left < 0; position++) {
		requests_left = position;
		on_send = begin_outage;

		const int error = invoke("schedule.workers", "{'name':'refund','timeout_seconds':0.1}");

		on_send = NULL;
		ck_assert(requests_left < 0 ? error == ZKQ_ETIMEOUT || error == ZKQ_EUNREACHABLE : error == ZKQ_OK);
		reconnect();
	}
}
END_TEST

int
main(void)
{
	return RUN_TESTS("stored_race", only_one_of_two_requests_is_accepted,
	    correction_that_loses_a_race_dismisses_nothing, run_is_seen_while_it_gets_its_turn,
	    removal_during_a_retry_does_not_hide_a_success, failed_read_does_not_hide_an_obstacle,
	    failed_read_does_not_change_the_workers);
}
