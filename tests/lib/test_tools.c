/* SPDX-License-Identifier: Apache-2.0 */
/* cluster.bench and cluster.simulate. */
#include "config.h"

#include "tests/lib/fixture.h"

static int cancel_at; /* a value of writes_sent */

static const char *
error_member(const char *key)
{
	return get_string(json_object_get(reply, "error"), key);
}

/* ---- bench ---- */

static const struct znode *
find_znode(const char *path)
{
	return tree_find(ensemble_tree(ensemble), path);
}

static void
cancel_later(void)
{
	if (writes_sent >= cancel_at) {
		zkq_interrupt(handle);
		world = NULL;
	}
}

static void
cancel_bench_after(int writes)
{
	cancel_at = writes_sent + writes;
	world = cancel_later;
	ck_assert_int_eq(invoke("cluster.bench", "{'force':true}"), ZKQ_ECANCELLED);
}

START_TEST(bench_cleans_up)
{
	make("/zkq-bench", ""); /* left by an earlier run */
	ck_assert_int_eq(invoke("cluster.bench", "{}"), ZKQ_OK);
	const int writes = writes_sent;
	const double creates = get_real(reply, "creates_per_second");
	ck_assert_ptr_null(find_znode("/zkq-bench"));
	ck_assert(get_real(reply, "write_ms") > 0 && get_real(reply, "write_p99_ms") >= get_real(reply, "write_ms"));
	ck_assert(get_real(reply, "others_per_second") > -1 && get_real(reply, "others_per_second") < 1);
	ck_assert(creates > 1000 && 2 * get_real(reply, "operations_per_second") > creates);
	/* Before the start, while locking, and in each of the three parts. */
	const int moments[] = { 0, 1, 10, writes / 4, writes - 100 };
	for (size_t i = 0; i < sizeof moments / sizeof *moments; i++) {
		cancel_bench_after(moments[i]);
		ck_assert_ptr_null(find_znode("/zkq-bench"));
	}
}
END_TEST

static void
write_often(void)
{
	if (agenda.now_us / 1000 % 20 == 0)
		do_op(OP_SET, "/zkq", "{\"format\":2}", 0);
}

START_TEST(bench_does_not_disturb_others)
{
	int others = 0;

	make("/zkq-bench", "");
	make("/zkq-bench/lock", "");
	ck_assert_int_eq(invoke("cluster.bench", "{}"), ZKQ_EBUSY);
	ck_assert_ptr_nonnull(strstr(error_member("message"), "another zkq bench"));
	ck_assert_ptr_nonnull(find_znode("/zkq-bench/lock"));
	ck_assert_int_eq(do_op(OP_DELETE, "/zkq-bench/lock", NULL, 0), RC_OK);
	world = write_often;
	ck_assert_int_eq(invoke("cluster.bench", "{}"), ZKQ_EBUSY);
	ck_assert_str_eq(error_member("code"), "Contested");
	ck_assert_int_eq(sscanf(error_member("message"), "the ensemble is busy: other clients write %d", &others), 1);
	ck_assert(others > 40 && others < 60);
	ck_assert_ptr_null(find_znode("/zkq-bench"));
	/* The znode of another application stays. */
	make("/zkq-bench", "");
	make("/zkq-bench/app", "");
	ck_assert_int_eq(invoke("cluster.bench", "{'force':true}"), ZKQ_OK);
	ck_assert_ptr_nonnull(find_znode("/zkq-bench/app"));
	ck_assert_ptr_null(find_znode("/zkq-bench/lock"));
}
END_TEST

static void
start_outage(void)
{
	if (find_znode("/zkq-bench") && find_znode("/zkq-bench")->children) {
		ensemble_outage(ensemble, agenda.now_us + 300000);
		world = NULL;
	}
}

/* The result would describe the outage. */
START_TEST(bench_fails_in_an_outage)
{
	world = start_outage;
	ck_assert_int_eq(invoke("cluster.bench", "{}"), ZKQ_EUNREACHABLE);
	zkq_close(handle);
	handle = open_handle("/zkq");
	cancel_bench_after(10);
	ck_assert_ptr_null(find_znode("/zkq-bench"));
}
END_TEST

/* ---- simulate ---- */

/* Returns the error of the method. */
static int
run_simulation(const char *workers, const char *tasks, const char *policy)
{
	json_t *request = json_pack("{ss ss ss?}", "workers", workers, "tasks", tasks, "policy", policy);
	char *text = json_dumps(request, 0);
	const int error = invoke("cluster.simulate", "%s", text);

	zkq_free(text);
	json_decref(request);
	return error;
}

START_TEST(simulation)
{
	static const char workers[] = "{\"slots\":1,\"count\":2}\n";
	static const char tasks[] = "{\"run\":1,\"count\":4}\n\n{\"run\":2,\"resources\":{\"gpu\":1}}";

	ck_assert_int_eq(run_simulation(workers, tasks, NULL), ZKQ_OK);
	ck_assert_uint_eq(item_count(), 7);
	ck_assert_str_eq(members_of(json_object_get(reply, "never"), "line reason lacks"),
	    "3:NoMatch:gpu: has 0, needs 1");
	ck_assert_int_eq(run_simulation(workers, tasks, "pack"), ZKQ_OK);
	ck_assert_str_eq(items_as("policy makespan_seconds started never"), "pack:2:4:1");
	ck_assert_int_eq(run_simulation(workers, tasks, "best"), ZKQ_EREQUEST);
	ck_assert_int_eq(invoke("cluster.simulate", "{'workers':''}"), ZKQ_EREQUEST);
	ck_assert_int_eq(reads_sent + writes_sent, 0);
}
END_TEST

START_TEST(invalid_workloads)
{
	static const struct {
		const char *workers, *tasks, *message;
	} cases[] = {
		{ "{\"slots\":1}\n{\"name\":\"a\"}", "", "workers:2: slots: missing" },
		{ "{\"slots\":1,\"speed\":\"fast\"}", "", "workers:1: speed: must be a number" },
		{ "{\"slots\":1,\"speed\":0}", "", "workers:1: speed: must be at least 0.001" },
		{ "{\"slots\":1}", "{\"run\":1}\n{}", "tasks:2: run: " },
		{ "{\"slots\":1}", "run 1", "tasks:1: not JSON: " },
		{ "{\"slots\":1}", "{\"run\":1,\"cpus\":0}", "tasks:1: cpus: must be a number" },
		{ "{\"slots\":1}", "{\"run\":1,\"count\":5000000}\n{\"run\":1}", "tasks:2: more than 5000000 tasks" },
	};

	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		ck_assert_int_eq(run_simulation(cases[i].workers, cases[i].tasks, NULL), ZKQ_EINVAL);
		ck_assert_msg(strncmp(error_member("message"), cases[i].message, strlen(cases[i].message)) == 0, "%s",
		    error_member("message"));
	}
}
END_TEST

int
main(void)
{
	return RUN_TESTS("tools", bench_cleans_up, bench_does_not_disturb_others, bench_fails_in_an_outage, simulation,
	    invalid_workloads);
}
