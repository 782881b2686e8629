/* SPDX-License-Identifier: Apache-2.0 */
/* The list of problems. test_view.c has those of schedules. */
#include "config.h"

#include "codec/time.h"
#include "lib/reader/retry_key.h"
#include "tests/lib/fixture.h"

#define QUEUE "/zkq/queues/default"
#define FIRST "aaaaaaaaaaa1"
#define SECOND "aaaaaaaaaaa2"
#define THIRD "aaaaaaaaaaa3"
#define JOB "jjjjjjjjjjjj"

/* Summarizes the list, after checking that zkq status, the doctor and the overview have the same one. */
static const char *
problems(const char *paths)
{
	json_auto_t *findings = json_array();
	char expected[1000], levels[200];

	ck_assert_int_eq(invoke("cluster.doctor", "{'dry_run':true}"), ZKQ_OK);
	EACH_ITEM (finding, json_object_get(reply, "items"))
		if (has_string(finding, "check", "problems"))
			json_array_append(findings, finding);
	snprintf(expected, sizeof expected, "%s", members_of(findings, "code object value"));
	ck_assert_int_eq(invoke("task.list", "{'problems':true,'count':1}"), ZKQ_OK);
	ck_assert_str_eq(members_of(json_object_get(item_at(0), "problems"), "code title detail"), expected);
	snprintf(levels, sizeof levels, "%s", members_of(json_object_get(item_at(0), "problems"), "level"));
	ck_assert_int_eq(invoke("cluster.overview", "{}"), ZKQ_OK);
	ck_assert_str_eq(members_of(json_object_get(reply, "problems"), "code title detail"), expected);
	ck_assert_str_eq(members_of(json_object_get(reply, "problems"), "level"), levels);
	/* The doctor fails only for the setup, so it lowers the level of a problem of a task or schedule. */
	for (size_t i = 0; i < json_array_size(findings); i++) {
		const json_t *problem = json_array_get(json_object_get(reply, "problems"), i);

		ck_assert_str_eq(get_string(json_array_get(findings, i), "level"),
		    has_any(problem, "kind", "task schedule") ? "warning" : get_string(problem, "level"));
	}
	return members_of(json_object_get(reply, "problems"), paths);
}

static void
start_daemons(void)
{
	make("/zkq/candidates/%032d-n_0000000001", "{\"v\":1,\"name\":\"d1\",\"host\":\"h\",\"pid\":1,\"ready\":true}",
	    0);
	make_worker(NULL);
}

static void
put_result(const char *token, const char *name, enum task_state state, const char *line, int hours_ago)
{
	const struct node node = node_of_token(NODE_RESULT, "default", 0, token);
	const struct job_place place = { 0, 1 };
	const struct rec_job job = { .size = 2,
		.max_fails = -1,
		.counts[STATE_FAILED] = 2,
		.has_members = true,
		.members[STATE_FAILED] = "1-2",
		.data = { .parts = &place, .part_count = 1 } };

	make_record(&node,
	    &(struct record){ .kind = REC_RESULT,
		.result = { .id = task_id_of("default", 0, token),
		    .name = name,
		    .error_line = line,
		    .job = strcmp(token, JOB) == 0 ? &job : NULL,
		    .outcome = { .state = state, .ended_wall_ms = link_wall_ms() - hours_ago * HOUR_MS } } });
}

static void
put_retry(const char *token, const char *new_token)
{
	const struct task_id old = task_id_of("default", 0, token);
	char key[RETRY_KEY_SIZE];
	const struct node node = node_label(&old, LABEL_RETRIED);
	struct record record = { .kind = REC_KEY, .key.key = key };

	retry_key_write(&old, key);
	strcpy(record.key.token, new_token);
	make_record(&node, &record);
}

START_TEST(failures_of_a_day_with_one_cause_are_one_problem)
{
	start_daemons();
	put_result(FIRST, "old", STATE_FAILED, "disk 1 is full", 25);
	ck_assert_str_eq(problems("code"), "");
	put_result(SECOND, "backup", STATE_FAILED, "disk 2 is full", 23);
	put_result(THIRD, "import", STATE_FAILED, "disk 3 is full", 2);
	put_result("aaaaaaaaaaa4", "import", STATE_DONE, NULL, 1);
	ck_assert_str_eq(problems("title detail"),
	    "Task import and 1 other failed:disk 3 is full; 2 tasks; also backup");
	put_result("aaaaaaaaaaa5", "mail", STATE_TIMEOUT, "time limit exceeded", 1);
	put_result("aaaaaaaaaaa6", "old", STATE_FAILED, "forgotten", 30);
	ck_assert_str_eq(problems("code subject"), "TaskFailed:mail TaskFailed:import");
	make_queue("other", "{\"v\":1}");
	ck_assert_int_eq(invoke("task.list", "{'problems':true,'queue':'other'}"), ZKQ_OK);
	ck_assert_uint_eq(json_array_size(json_object_get(item_at(0), "problems")), 0);
}
END_TEST

START_TEST(only_a_successful_retry_ends_the_problem)
{
	start_daemons();
	put_result(FIRST, "backup", STATE_FAILED, "full", 3);
	put_retry(FIRST, SECOND);
	ck_assert_str_eq(problems("id action.method"), "default.0." FIRST ":-");
	put_result(SECOND, "backup", STATE_CANCELLED, NULL, 2);
	ck_assert_str_eq(problems("id"), "default.0." FIRST);
	put_retry(SECOND, THIRD);
	put_result(THIRD, "backup", STATE_FAILED, "still full", 1);
	ck_assert_str_eq(problems("id action.method"), "default.0." THIRD ":task.retry");
	put_retry(THIRD, "aaaaaaaaaaa4");
	put_result("aaaaaaaaaaa4", "backup", STATE_DONE, NULL, 0);
	ck_assert_str_eq(problems("id"), "");
}
END_TEST

START_TEST(a_dismissal_keeps_the_result)
{
	start_daemons();
	put_result(FIRST, "backup", STATE_FAILED, "full", 1);
	put_result(SECOND, "backup", STATE_DONE, NULL, 1);
	ck_assert_int_eq(invoke("task.dismiss", "{}"), ZKQ_EREQUEST);
	ck_assert_str_eq(problems("code"), "TaskFailed");
	for (int i = 0; i < 2; i++) {
		ck_assert_int_eq(invoke("task.dismiss", "{'ids':['default.0." FIRST "','default.0." SECOND "']}"),
		    ZKQ_OK);
		ck_assert_str_eq(items_as("dismissed error.code"), "false:Ended true:-");
	}
	ck_assert_str_eq(problems("code"), "");
	ck_assert_int_eq(invoke("task.list", "{'scope':'failed'}"), ZKQ_OK);
	ck_assert_str_eq(items_as("state"), "failed");
}
END_TEST

START_TEST(a_job_is_one_problem_even_if_its_members_failed_long_before_its_end)
{
	for (int hours = 1; hours <= 25; hours += 24) {
		char token[TOKEN_MAX + 1];

		reset_fixture();
		start_daemons();
		for (uint32_t number = 1; number <= 2; number++) {
			token_of_member(JOB, number, token);
			put_result(token, "stage", STATE_FAILED, number == 1 ? "full" : "denied", hours);
		}
		put_result(JOB, "etl", STATE_FAILED, NULL, 0);
		ck_assert_str_eq(problems("title id"), "Job etl failed:default.0." JOB);
		ck_assert_int_eq(invoke("task.list", "{'scope':'failed'}"), ZKQ_OK);
		ck_assert_str_eq(items_as("name error_line"), "etl:full");
		ck_assert_int_eq(invoke("task.dismiss", "{'ids':['default.0." JOB "']}"), ZKQ_OK);
		ck_assert_str_eq(items_as("dismissed"), "true");
		ck_assert_str_eq(problems("code"), "");
	}
}
END_TEST

START_TEST(a_misfit_is_found_behind_many_tasks)
{
	start_daemons();
	submit_many(600);
	submit_json("'name':'big','cpus':64");
	ck_assert_str_eq(problems("code subject"), "NoMatch:big");
}
END_TEST

START_TEST(a_service_is_crashing_until_it_has_run_for_a_minute)
{
	const struct rec_attempt attempt = { .number = 3, .error_line = "port in use" };

	start_daemons();
	submit_json("'name':'api','restart':'always'");
	const struct node node = node_of_token(NODE_RETRY, "default", 0, strrchr(id, '.') + 1);
	make_record(&node,
	    &(struct record){ .kind = REC_RETRY,
		.retry = { .runs = 3, .backoff = 3, .delay_ms = 4000, .attempts = &attempt, .attempt_count = 1 } });
	ck_assert_str_eq(problems("code subject"), "ServiceCrashing:api");
	claim(4);
	submit_one();
	claim(1);
	ck_assert_ptr_nonnull(strstr(problems("detail"), "port in use"));
	agenda_run(&agenda, agenda.now_us + 65 * SECOND_US);
	ck_assert_str_eq(problems("code"), "");
}
END_TEST

START_TEST(a_task_never_gets_its_files)
{
	start_daemons();
	for (int runs = 4; runs <= 5; runs++) {
		const struct rec_attempt attempt = {
			.number = runs, .worker = "w1", .end = ATTEMPT_RETURNED, .reason_code = END_INPUT_UNAVAILABLE
		};

		submit_json("'name':'huge'");
		const struct node node = node_of_token(NODE_RETRY, "default", 0, strrchr(id, '.') + 1);
		make_record(&node,
		    &(struct record){ .kind = REC_RETRY,
			.retry = { .runs = runs, .delay_ms = 60000, .attempts = &attempt, .attempt_count = 1 } });
		ck_assert_str_eq(problems("code subject"), runs == 5 ? "NoMatch:huge" : "");
	}
	ck_assert_ptr_nonnull(strstr(problems("detail"), "disks"));
}
END_TEST

START_TEST(full_queues)
{
	start_daemons();
	ck_assert_int_eq(do_op(OP_SET, QUEUE, "{\"v\":1,\"waiting_max\":100}", 0), RC_OK);
	submit_many(90);
	ck_assert_str_eq(problems("code"), "");
	submit_one();
	ck_assert_str_eq(problems("code"), "QueueNearlyFull");
	ck_assert_int_eq(do_op(OP_SET, QUEUE "/tasks", "{\"tail\":0,\"full\":true}", 0), RC_OK);
	ck_assert_str_eq(problems("code"), "QueueFull");
}
END_TEST

START_TEST(a_lost_worker)
{
	start_daemons();
	submit_one();
	claim(1);
	ck_assert_int_eq(do_op(OP_DELETE, "/zkq/assign/w1.abcdefgh/live-1", NULL, 0), RC_OK);
	ck_assert_str_eq(problems("code count"), "NoWorker:- WorkerLost:1");
}
END_TEST

START_TEST(a_store_that_is_down_or_failing)
{
	start_daemons();
	ck_assert_int_eq(do_op(OP_SET, "/zkq/store", "{\"id\":\"0123456789abcdef\"}", 0), RC_OK);
	ck_assert_str_eq(problems("code"), "StoreDown");
	make("/zkq/store/s1", "{}");
	ck_assert_str_eq(problems("code"), "");
	ck_assert_int_eq(do_op(OP_SET, "/zkq/store/s1", "{\"problem\":\"disk full\"}", 0), RC_OK);
	ck_assert_str_eq(problems("code detail"), "StoreFailing:disk full");
	ck_assert_int_eq(invoke("admin.reset_store", "{}"), ZKQ_EBUSY);
	ck_assert_int_eq(do_op(OP_DELETE, "/zkq/store/s1", NULL, 0), RC_OK);
	ck_assert_int_eq(invoke("admin.reset_store", "{}"), ZKQ_OK);
	ck_assert_str_eq(problems("code"), "");
}
END_TEST

/* Registers the worker w2, on which the command of the last task has exited with 1 four times in a row. */
static void
make_failing_worker(void)
{
	static const char *const queues[] = { "default" };
	const struct node task = find_task(id);
	const struct node worker = node_of_worker(NODE_WORKER, "w2"), assignment = node_assignment("w2", "bbbbbbbb");
	const struct process_id process = { .host = "host2", .boot = "b", .pid = 1 };
	struct arena arena = { 0 };
	struct record record;
	char path[PATH_BUFFER];
	const char *why;

	path_write("/zkq", &task, false, path, sizeof path);
	const struct blob *payload = tree_find(ensemble_tree(ensemble), path)->blob;
	ck_assert(record_decode(&arena, REC_TASK, payload->data, payload->len, &record, &why));
	const struct streak streak = { "default", task.task.class_hash, record.task.workload, .failed = STREAK_MIN };

	make_record(&worker,
	    &(struct record){ .kind = REC_WORKER,
		.worker = {
		    .inc = "bbbbbbbb", .r = 1, .slots = 4, .queues = queues, .queue_count = 1, .process = process } });
	make_record(&assignment,
	    &(struct record){ .kind = REC_REPORT,
		.report = { .lost_after_ms = 30000,
		    .r = 1,
		    .slots = 4,
		    .process = process,
		    .streaks = &streak,
		    .streak_count = 1 } });
	make("/zkq/assign/w2.bbbbbbbb/live-1", "");
	arena_free(&arena);
}

START_TEST(worker_is_named_while_the_same_command_runs_elsewhere)
{
	start_daemons();
	submit_one();
	make_failing_worker();
	ck_assert_str_eq(problems("code"), "");
	claim(1);
	ck_assert_str_eq(problems("code subject"), "WorkerFailing:w2");
	ck_assert_int_eq(invoke("worker.list", "{}"), ZKQ_OK);
	ck_assert_str_eq(items_as("name failing"), "w1:- w2:default");
}
END_TEST

START_TEST(a_task_never_fits_beside_the_services)
{
	char service[ZKQ_ID_SIZE];

	start_daemons();
	submit_json("'restart':'always','preemptible':true");
	strcpy(service, id);
	claim(1);
	submit_json("'cpus':3");
	submit_json("'cpus':4,'priority':6");
	ck_assert_str_eq(problems("code"), "");
	submit_json("'name':'wide','cpus':4");
	ck_assert_str_eq(problems("code subject count"), "NoMatch:wide:1");
	ck_assert_ptr_nonnull(strstr(problems("detail"), service));
	submit_json("'name':'pinned','cpus':4,'on':'w1'");
	ck_assert_str_eq(problems("code subject"), "NoMatch:wide NoMatch:pinned");
}
END_TEST

/* Makes the leader publish that w1 has been reserved for the task. minutes < 0 omits the time. */
static void
publish_reservation(const char *task, int minutes, bool keeps_places)
{
	char since[25], record[400];

	time_write(link_wall_ms() - minutes * 60000LL, since);
	snprintf(record, sizeof record,
	    "{\"v\":1,\"name\":\"d1\",\"host\":\"h\",\"pid\":1,\"ready\":true,\"reserved\":{\"w1.abcdefgh\":\"%s\"},"
	    "\"%s\":{\"w1.abcdefgh\":\"%s\"},\"%s\":{\"w1.abcdefgh\":\"%s\"}}",
	    task, minutes < 0 ? "ignored" : "reserved_since", since, keeps_places ? "keeping_places" : "unknown", task);
	ck_assert_int_eq(do_op(OP_SET, "/zkq/candidates/00000000000000000000000000000000-n_0000000001", record, 0),
	    RC_OK);
}

START_TEST(a_reservation_keeps_slots_idle)
{
	char wide[ZKQ_ID_SIZE];

	start_daemons();
	submit_json("'name':'endless'");
	claim(1);
	submit_json("'cpus':4");
	strcpy(wide, id);
	submit_json("'cpus':4");
	publish_reservation(wide, 61, false);
	ck_assert_str_eq(problems("code"), ""); /* no other task could use the idle slots */
	submit_one();
	ck_assert_str_eq(problems("code subject"), "ReservationStalled:endless");
	ck_assert_ptr_nonnull(strstr(problems("detail"), wide));
	publish_reservation(wide, 59, false);
	ck_assert_str_eq(problems("code"), "");
	publish_reservation(wide, -1, false);
	ck_assert_str_eq(problems("code"), "");
}
END_TEST

/* The reserving task waits for a GPU, so it keeps no slots. */
START_TEST(a_reservation_keeps_a_place_idle)
{
	char keeper[ZKQ_ID_SIZE];

	amount_add(&worker_has.resources, GPU, UNIT);
	start_daemons();
	memset(&worker_has, 0, sizeof worker_has);
	submit_json("'name':'endless','resources':{'gpu':1},'limits':{'db':2}");
	claim(1);
	submit_json("'cpus':2,'resources':{'gpu':1},'limits':{'db':2}");
	strcpy(keeper, id);
	publish_reservation(keeper, 61, true);
	ck_assert_str_eq(problems("code"), ""); /* no other task wants the place */
	submit_json("'limits':{'db':2}");
	ck_assert_str_eq(problems("code subject"), "ReservationStalled:endless");
	ck_assert_ptr_nonnull(strstr(problems("detail"), "cannot use a place in the limit db"));

	ck_assert_int_eq(invoke("task.explain", "{'ids':['%s','%s']}", id, keeper), ZKQ_OK);
	const json_t *limit = json_array_get(json_object_get(item_at(0), "limits"), 0);
	ck_assert_pstr_eq(get_string(item_at(0), "reason_code"), "Limit");
	ck_assert_ptr_nonnull(strstr(get_string(item_at(0), "remedy"), keeper));
	ck_assert_pstr_eq(json_string_value(json_array_get(json_object_get(limit, "kept_for"), 0)), keeper);
	ck_assert(get_bool(json_object_get(item_at(1), "reservation"), "keeps_places"));

	publish_reservation(keeper, 61, false);
	ck_assert_str_eq(problems("code"), "");
	ck_assert_int_eq(invoke("task.explain", "{'ids':['%s']}", id), ZKQ_OK);
	ck_assert_pstr_eq(get_string(item_at(0), "reason_code"), "Ready");
}
END_TEST

int
main(void)
{
	return RUN_TESTS("problems", failures_of_a_day_with_one_cause_are_one_problem,
	    only_a_successful_retry_ends_the_problem, a_dismissal_keeps_the_result,
	    a_job_is_one_problem_even_if_its_members_failed_long_before_its_end, a_misfit_is_found_behind_many_tasks,
	    a_service_is_crashing_until_it_has_run_for_a_minute, a_task_never_gets_its_files, full_queues,
	    a_lost_worker, a_store_that_is_down_or_failing, worker_is_named_while_the_same_command_runs_elsewhere,
	    a_task_never_fits_beside_the_services, a_reservation_keeps_slots_idle, a_reservation_keeps_a_place_idle);
}
