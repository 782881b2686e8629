/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the method cluster.usage, and its sums. */
#include "config.h"

#include "core/model/task_usage.h"
#include "core/util/rng.h"
#include "lib/methods/view/usage_sum.h"
#include "tests/lib/fixture.h"

#define RESULTS 300
#define KEYS 4 /* the last one stands for a task without a user, name or worker */
#define START_MS 1800000000000
#define STEP_MS 1000
#define STEPS 10
#define PART_SECONDS 36 /* a hundredth of an hour, so that the reference needs no rounding */

static const char *const keys[KEYS] = { "a", "b@mail", "c,\"}\\", NULL };

/* What a generated task has used, kept apart from its result. */
struct sample {
	struct rec_result result;
	int key[USAGE_BY_WORKER + 1]; /* an index of keys for each grouping but the first */
	int step;                     /* when it has ended */
	double values[7];             /* in the order of value_names */
};

static const char *const value_names[] = { "tasks", "failures", "slot_hours", "gpu_hours", "cpu_hours",
	"unknown_attempts", "old_results" };

static void
choose_keys(struct arena *arena, struct rng *rng, struct sample *sample)
{
	struct rec_result *result = &sample->result;

	for (int by = USAGE_BY_USER; by <= USAGE_BY_WORKER; by++)
		sample->key[by] = (int)rng_below(rng, KEYS);
	const char *user = keys[sample->key[USAGE_BY_USER]], *worker = keys[sample->key[USAGE_BY_WORKER]];

	result->submitter = user ? arena_printf(arena, "%s@host%d", user, (int)rng_below(rng, 3)) : NULL;
	result->name = keys[sample->key[USAGE_BY_NAME]];
	struct rec_attempt *attempts = arena_alloc(arena, 2 * sizeof *attempts);

	attempts[0] = (struct rec_attempt){ .number = 1, .worker = "earlier" };
	attempts[1] = (struct rec_attempt){ .number = 2, .worker = worker };
	result->attempts = attempts;
	if (worker && rng_below(rng, 2)) {
		result->worker = worker;
		result->attempt_count = 1;
	} else {
		result->attempt_count = 2;
	}
}

static struct sample
generate(struct arena *arena, struct rng *rng)
{
	static const struct rec_job job = { .id = { "default", 1, "k3v9q7xa2m4t" }, .size = 1, .max_fails = -1 };
	static const enum task_state states[] = { STATE_DONE, STATE_CANCELLED, STATE_SKIPPED, STATE_FAILED,
		STATE_TIMEOUT, STATE_LOST, STATE_EXPIRED };
	const uint64_t state = rng_below(rng, 7), gpus = rng_below(rng, 3), half_slots = 1 + rng_below(rng, 8);
	struct sample sample = { .result.id = job.id, .step = (int)rng_below(rng, STEPS) };
	struct rec_result *result = &sample.result;
	struct need need = { .slots = (int64_t)half_slots * UNIT / 2 };
	double run = 0, cpu = 0, unknown = 0;

	choose_keys(arena, rng, &sample);
	if (gpus)
		amount_add(&need.resources, GPU, (int64_t)gpus * UNIT);
	result->usage = task_usage_continue(arena, &result->usage, &need);
	result->attempt = 1 + (uint32_t)rng_below(rng, 20);
	for (uint32_t i = 0; i < result->attempt; i++) {
		result->outcome = (struct outcome){ .times_unknown = rng_below(rng, 5) == 0 };
		if (!result->outcome.times_unknown) {
			result->outcome.run_seconds = (double)rng_below(rng, 1000) * PART_SECONDS;
			result->outcome.cpu_seconds = (double)rng_below(rng, 1000) * PART_SECONDS;
		}
		task_usage_add(&result->usage, &result->outcome);
		run += result->outcome.run_seconds / 3600;
		cpu += result->outcome.cpu_seconds / 3600;
		unknown += result->outcome.times_unknown;
	}
	result->outcome.state = states[state];
	result->outcome.tail = "\",\"usage\":{\"cpus\":99},\\";
	result->outcome.tail_len = strlen(result->outcome.tail);
	result->at_wall_ms = START_MS + sample.step * STEP_MS;
	if (rng_below(rng, 2)) {
		result->outcome.ended_wall_ms = result->at_wall_ms;
		result->at_wall_ms += STEP_MS;
	}

	const uint64_t kind = rng_below(rng, 8);

	result->usage.recorded = kind > 1;
	if (kind == 0)
		result->job = &job;
	else if (kind == 1)
		memcpy(sample.values,
		    (double[]){
			1, state > 2, result->outcome.run_seconds / 3600, 0, result->outcome.cpu_seconds / 3600, 0, 1 },
		    sizeof sample.values);
	else
		memcpy(sample.values,
		    (double[]){ 1, state > 2, run * (double)half_slots / 2, run * (double)gpus, cpu, unknown, 0 },
		    sizeof sample.values);
	return sample;
}

/* key is an index of keys, or -1 for the total. */
static void
check_group(const json_t *group, const struct sample *samples, enum usage_grouping by, int key, int from, int to)
{
	for (size_t value = 0; value < sizeof value_names / sizeof *value_names; value++) {
		double expected = 0;

		for (int i = 0; i < RESULTS; i++)
			if (samples[i].step >= from && samples[i].step < to && (key < 0 || samples[i].key[by] == key))
				expected += samples[i].values[value];
		ck_assert_double_eq_tol(get_real(group, value_names[value]), expected, 1e-6);
	}
}

static const json_t *
find_group(const json_t *sums, const char *key)
{
	EACH_ITEM (group, json_object_get(sums, "groups"))
		if (key ? has_string(group, "key", key) : json_is_null(json_object_get(group, "key")))
			return group;
	return NULL;
}

/* Results and their records give the same sums in any order, and those are what the tasks have used. */
static void
check_sums(const struct sample *samples, enum usage_grouping by, int from, int to)
{
	struct usage_sum results = {
		.by = by, .since_ms = START_MS + from * STEP_MS, .until_ms = START_MS + to * STEP_MS
	};
	struct usage_sum records = results;
	json_auto_t *of_results = json_object();
	json_auto_t *of_records = json_object();
	struct arena arena = { 0 };

	for (int i = 0; i < RESULTS; i++) {
		const struct record record = { .kind = REC_RESULT, .result = samples[RESULTS - 1 - i].result };
		size_t len;
		const char *text = record_encode(&arena, &record, &len);

		usage_sum_add(&results, &samples[i].result);
		ck_assert(usage_sum_add_record(&records, text, len));
	}
	usage_sum_describe(&results, of_results);
	usage_sum_describe(&records, of_records);
	ck_assert(json_equal(of_results, of_records));
	check_group(json_object_get(of_records, "total"), samples, by, -1, from, to);
	for (int key = 0; key < KEYS; key++)
		check_group(find_group(of_records, keys[key]), samples, by, key, from, to);
	usage_sum_free(&results);
	usage_sum_free(&records);
	arena_free(&arena);
}

START_TEST(sums_are_what_the_tasks_have_used)
{
	static struct sample samples[RESULTS];
	struct rng rng;

	for (uint64_t seed = 1; seed <= 10; seed++) {
		struct arena arena = { 0 };

		rng_seed(&rng, seed);
		for (int i = 0; i < RESULTS; i++)
			samples[i] = generate(&arena, &rng);
		const int middle = 1 + (int)rng_below(&rng, STEPS - 1);

		for (enum usage_grouping by = USAGE_BY_USER; by <= USAGE_BY_WORKER; by++) {
			check_sums(samples, by, 0, middle);
			check_sums(samples, by, middle, STEPS);
		}
		arena_free(&arena);
	}
}
END_TEST

START_TEST(truncated_records_are_unreadable)
{
	static const char text[] =
	    "{\"v\":1,\"id\":\"q.1.k3v9q7xa2m4t\",\"tail\":\"\\\\\\\"}\",\"state\":\"done\",\"usage\":{}}";
	struct usage_sum sum = { 0 };

	for (size_t len = 0; len < sizeof text; len++)
		ck_assert(usage_sum_add_record(&sum, text, len) == (len == strlen(text)));
	ck_assert_int_eq(sum.total.tasks, 1);
	usage_sum_free(&sum);
}
END_TEST

START_TEST(groups_are_limited)
{
	struct usage_sum sum = { .by = USAGE_BY_NAME };
	char name[16];

	for (int i = 0; i <= USAGE_GROUPS_MAX; i++) {
		if (i == USAGE_GROUPS_MAX)
			ck_assert(!sum.overflowed);
		snprintf(name, sizeof name, "%d", i);
		usage_sum_add(&sum, &(struct rec_result){ .name = name });
	}
	ck_assert(sum.overflowed);
	usage_sum_free(&sum);
}
END_TEST

START_TEST(method_states_what_is_missing)
{
	make_worker(NULL);
	submit_one();
	finish(id, STATE_FAILED, 1, "", 1);
	submit_one();
	claim(1);
	submit_json("'restart':'always'");
	claim(2);
	make("/zkq/queues/default/done/0/uuuuuuuuuuuu", "[");
	submit_one(); /* a task that has not run lacks nothing */

	ck_assert_int_eq(invoke("cluster.usage", "{}"), ZKQ_OK);
	ck_assert_str_eq(members_of(json_object_get(reply, "groups"), "key tasks failures"), "default:1:1");
	ck_assert_str_eq(members_of(json_object_get(reply, "missing"), "code count"),
	    "Running:1 Services:1 OldResults:1 UnreadableResults:1");
	ck_assert_int_eq(do_op(OP_SET, "/zkq/queues/default/done", "{\"v\":1}", 0), RC_OK); /* as a removal does */
	ck_assert_int_eq(invoke("cluster.usage", "{}"), ZKQ_OK);
	ck_assert_str_eq(members_of(json_object_get(reply, "missing"), "code"),
	    "Running Services OldResults UnreadableResults NoHistory");
	ck_assert_int_eq(invoke("cluster.usage", "{'since':'2120-01-01T00:00:00Z'}"), ZKQ_OK);
	ck_assert_str_eq(members_of(json_object_get(reply, "missing"), "code"), "Running Services UnreadableResults");
	ck_assert_int_eq(invoke("cluster.usage", "{'queue':'other'}"), ZKQ_ENOQUEUE);
	ck_assert_int_eq(invoke("cluster.usage", "{'since':'2026-02-01T00:00:00Z','until':'2026-01-01T00:00:00Z'}"),
	    ZKQ_EINVAL);
}
END_TEST

START_TEST(removed_queue_is_named)
{
	ck_assert_int_eq(do_op(OP_SET, "/zkq/queues/default", "{\"v\":1,\"deleted\":true,\"next\":1}", 0), RC_OK);
	ck_assert_int_eq(invoke("cluster.usage", "{}"), ZKQ_OK);
	ck_assert_str_eq(members_of(json_object_get(reply, "missing"), "code"), "RemovedQueues");

	/* The queue has the name of a removed one. */
	ck_assert_int_eq(do_op(OP_SET, "/zkq/queues/default", "{\"v\":1}", 0), RC_OK);
	make("/zkq/retired/default", "{\"v\":1,\"tail\":0}");
	make("/zkq/retired/old", "{\"v\":1,\"tail\":1}");
	ck_assert_int_eq(invoke("cluster.usage", "{'queue':'default'}"), ZKQ_OK);
	ck_assert_str_eq(members_of(json_object_get(reply, "missing"), "message"),
	    "queue default: removed, so the tasks from before the removal are not counted");
}
END_TEST

int
main(void)
{
	return RUN_TESTS("usage", sums_are_what_the_tasks_have_used, truncated_records_are_unreadable,
	    groups_are_limited, method_states_what_is_missing, removed_queue_is_named);
}
