/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the leader's scheduling rounds on synthetic workloads: order, fair shares, limits and worker utilization. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/placement/round.h"
#include "tests/bench/workload.h"

#define TASKS_MAX 4000
/* A task needs about 100 function calls. Examining every worker for it would need 1,000 or more in these tests. */
#define CALLS_PER_TASK_MAX 400

static const char *const names[] = { "a", "b" };
static struct simulate_queue queues[2];
static struct simulate_worker workers[8];
static struct simulate_class classes[4];
static struct simulate_task tasks[TASKS_MAX];
static struct simulate_input input;
static struct simulate_result result;
static int order[TASKS_MAX], which_place[TASKS_MAX]; /* tasks in the order of their starts; the worker of each */
static int64_t started_ms[TASKS_MAX];
static int starts;
static int64_t calls; /* function calls so far: a measure of work that is the same on every machine */

/* With -finstrument-functions, the compiler calls this at the start of each function, even if that is inlined. */
void __cyg_profile_func_enter(void *function, void *caller) __attribute__((no_instrument_function));

void
__cyg_profile_func_enter(void *function, void *caller)
{
	(void)function;
	(void)caller;
	calls++;
}

/* One worker of four slots, two queues with a class each, no tasks. */
static void
setup(void)
{
	memset(queues, 0, sizeof queues);
	memset(workers, 0, sizeof workers);
	memset(classes, 0, sizeof classes);
	for (int i = 0; i < 2; i++)
		queues[i].name = names[i];
	for (int i = 0; i < 8; i++) {
		workers[i].name = (const char *const[]){ "w0", "w1", "w2", "w3", "w4", "w5", "w6", "w7" }[i];
		workers[i].record = (struct rec_worker){ .slots = 4, .queues = names, .queue_count = 2 };
	}
	for (int i = 0; i < 4; i++)
		classes[i] = (struct simulate_class){ .queue = i % 2, .placing = { .need = { .slots = UNIT } } };
	input = (struct simulate_input){ .queues = queues,
		.queue_count = 2,
		.workers = workers,
		.worker_count = 1,
		.classes = classes,
		.class_count = 4,
		.tasks = tasks,
		.seed = 1 };
}

static void
add(int class, int priority, int64_t at_ms, int64_t run_ms)
{
	tasks[input.task_count++] =
	    (struct simulate_task){ .at_ms = at_ms, .run_ms = run_ms, .class = class, .priority = priority };
}

static void
started(void *context, int task, int worker, int64_t now_ms)
{
	(void)context;
	order[starts++] = task;
	which_place[task] = worker;
	started_ms[task] = now_ms;
}

static void
go(void)
{
	starts = 0;
	input.started = started;
	ck_assert(simulate(&input, &result));
	ck_assert_int_eq(result.oversubscribed, 0);
}

/* How many of the first n starts were of that class. */
static int
of_class(int class, int n)
{
	int count = 0;

	for (int i = 0; i < n; i++)
		count += tasks[order[i]].class == class;
	return count;
}

/* The most tasks of the classes in the mask that ran at once. */
static int
at_once(unsigned mask)
{
	int most = 0;

	for (int i = 0; i < input.task_count; i++) {
		int count = 0;

		for (int k = 0; k < input.task_count; k++)
			count += (mask >> tasks[k].class & 1) && started_ms[k] <= started_ms[i] &&
			    started_ms[i] < started_ms[k] + tasks[k].run_ms;
		most = count > most ? count : most;
	}
	return most;
}

START_TEST(test_priority)
{
	for (int i = 0; i < 100; i++)
		add(i % 4, i % 10, 0, 1000);
	go();
	for (int i = 1; i < starts; i++)
		ck_assert_int_ge(tasks[order[i - 1]].priority, tasks[order[i]].priority);
	ck_assert_int_eq(starts, 100);
}
END_TEST

/* Tasks of one queue start in arrival order, regardless of their class. */
START_TEST(test_arrival_order)
{
	for (int i = 0; i < 100; i++)
		add(i % 3 ? 2 : 0, 5, 0, 1000);
	go();
	for (int i = 0; i < 100; i++)
		ck_assert_int_eq(order[i], i);
}
END_TEST

START_TEST(test_unplaceable_tasks_block_no_others)
{
	classes[0].placing.need.slots = 5 * UNIT;
	for (int i = 0; i < 10; i++)
		add(0, 9, 0, 1000);
	for (int i = 0; i < 10; i++)
		add(2, 1, 0, 1000);
	go();
	ck_assert_int_eq(starts, 10);
	ck_assert_int_eq(result.never, 10);
}
END_TEST

/* Weights hold over any sequence of starts, also when slots become free one at a time, and for smaller tasks. */
START_TEST(test_weights)
{
	queues[0].weight = 3;
	for (int i = 0; i < 800; i++)
		add(i % 2, 5, 0, 1000 + i % 7);
	go();
	for (int n = 40; n <= 400; n += 40) {
		ck_assert_int_ge(of_class(0, n), n * 3 / 4 - 3);
		ck_assert_int_le(of_class(0, n), n * 3 / 4 + 3);
	}
	input.task_count = 0;
	classes[1].placing.need.slots = UNIT / 2; /* counts half */
	for (int i = 0; i < 800; i++)
		add(i % 2, 5, 0, 1000);
	go();
	ck_assert_int_ge(of_class(0, 350), 205);
	ck_assert_int_le(of_class(0, 350), 215); /* 3 to 2 */
}
END_TEST

START_TEST(test_groups)
{
	strcpy(classes[0].placing.group, "anna");
	strcpy(classes[2].placing.group, "ben");
	for (int i = 0; i < 300; i++)
		add(0, 5, 0, 1000);
	for (int i = 0; i < 100; i++)
		add(2, 5, 20000, 1000); /* who comes later does not get all that he missed */
	go();
	int before = 80;
	ck_assert_int_eq(of_class(0, before), before);
	ck_assert_int_ge(of_class(2, before + 100), 48);
	ck_assert_int_le(of_class(2, before + 100), 52);
}
END_TEST

START_TEST(test_limits)
{
	const struct limit db = { "db", 2 };

	input.worker_count = 8;
	classes[0].placing.limits[0] = classes[1].placing.limits[0] = db;
	classes[0].placing.limit_count = classes[1].placing.limit_count = 1;
	queues[1].limit = 5;
	for (int i = 0; i < 120; i++)
		add(i % 4, 5, 0, 1000 + i % 13 * 10);
	go();
	ck_assert_int_eq(starts, 120);
	/* The two queues use the same name, but do not share the limit. */
	ck_assert_int_eq(at_once(1 << 0), 2);
	ck_assert_int_eq(at_once(1 << 1), 2);
	ck_assert_int_eq(at_once(1 << 0 | 1 << 1), 4);
	ck_assert_int_eq(at_once(1 << 1 | 1 << 3), 5);
}
END_TEST

/* A submitter can mark any task as a hook task. */
START_TEST(test_hooks_exceed_the_queue_limit_only_a_little)
{
	input.worker_count = 8;
	classes[0].placing.hook = true;
	queues[0].limit = 1;
	for (int i = 0; i < 40; i++)
		add(0, 9, 0, 1000);
	go();
	ck_assert_int_eq(at_once(1 << 0), 1 + HOOKS_BEYOND_LIMIT);
}
END_TEST

/* Queue a has many classes that wait for a GPU for hours. The large task of queue b must still get a reservation. */
START_TEST(test_one_queue_does_not_take_all_reservations)
{
	static struct simulate_class many[RESERVED_MAX + 3];
	static struct simulate_worker machines[RESERVED_MAX + 1];
	static char machine_names[RESERVED_MAX + 1][4];
	const int gpu = RESERVED_MAX, small = gpu + 1, large = gpu + 2;

	for (int i = 0; i <= RESERVED_MAX; i++) {
		snprintf(machine_names[i], sizeof machine_names[i], "w%d", i);
		machines[i] = (struct simulate_worker){ .name = machine_names[i], .record = workers[0].record };
		amount_add(&machines[i].record.resources, "gpu", UNIT);
		many[i] = classes[0];
		amount_add(&many[i].placing.need.resources, "gpu", UNIT);
		add(gpu, 6, 0, 7200000);
	}
	many[small] = classes[0];
	many[large] = classes[1];
	many[large].placing.need.slots = 3 * UNIT;
	input.classes = many;
	input.class_count = large + 1;
	input.workers = machines;
	input.worker_count = RESERVED_MAX + 1;
	for (int i = 0; i < RESERVED_MAX; i++)
		add(i, 5, 10, 1000);
	for (int i = 0; i < 3000; i++)
		add(small, 5, 10, 9000 + i * 7919 % 5000);
	add(large, 5, 100, 1000);
	go();
	ck_assert_int_le(started_ms[input.task_count - 1], RESERVE_AFTER_MS + 60000);
}
END_TEST

static bool
no_first_task(void *context, const struct round_line *line, int priority, struct round_task *first)
{
	(void)context;
	(void)line;
	(void)priority;
	(void)first;
	return false;
}

static void
no_assignment(void *context, struct round_line *line, int priority, struct place_worker *worker)
{
	(void)context;
	(void)line;
	(void)priority;
	(void)worker;
	ck_abort();
}

/* Preemption and explanations ask about limits even after a round that an unread class has prevented. */
START_TEST(test_limits_with_unread_class)
{
	const struct placing placing = { .need = { .slots = UNIT }, .limits = { { "db", 1 } }, .limit_count = 1 };
	struct round round = { .first = no_first_task, .assign = no_assignment };
	struct round_queue queue = { .name = "a", .open = true, .weight = 1 };
	struct round_class unread[2] = { 0 }, limited = { 0 };
	struct arena arena = { 0 };

	round_queue_add(&round, &queue);
	round_class_add(&queue, &unread[0]);
	round_class_add(&queue, &limited);
	round_class_add(&queue, &unread[1]);
	ck_assert(round_class_set_placing(&limited, &placing));
	unread[0].unread = unread[1].unread = true;
	unread[0].claims = unread[1].claims = limited.claims = 1;
	ck_assert_int_eq(round_place(&round, &arena), 0);
	ck_assert(!round_within_limits(&round, &limited));
	arena_free(&arena);
}
END_TEST

START_TEST(test_spread)
{
	input.worker_count = 4;
	for (int i = 0; i < 4; i++)
		workers[i].record.labels = (struct labels){ .list = { { "zone", "" } }, .count = 1 };
	for (int i = 0; i < 4; i++)
		strcpy(workers[i].record.labels.list[0].value, i < 2 ? "eu" : "us");
	strcpy(classes[0].placing.spread, "zone");
	classes[0].placing.spread_max = 1;
	for (int i = 0; i < 20; i++)
		add(0, 5, 0, 1000);
	go();
	ck_assert_int_eq(starts, 20);
	ck_assert_int_eq(at_once(1), 2);
	for (int i = 0; i < 20; i += 2)
		ck_assert(which_place[order[i]] / 2 != which_place[order[i + 1]] / 2);
}
END_TEST

/* A round is linear in workers and in tasks. */
START_TEST(test_spread_costs_little)
{
	static struct simulate_worker many[1000];
	static char worker_names[1000][8], zone[] = "zone";
	const int64_t calls_before = calls;

	for (int i = 0; i < 1000; i++) {
		snprintf(worker_names[i], sizeof worker_names[i], "w%d", i);
		many[i] = (struct simulate_worker){ .name = worker_names[i], .record = workers[0].record };
		many[i].record.labels.count = 1;
		strcpy(many[i].record.labels.list[0].name, zone);
		snprintf(many[i].record.labels.list[0].value, LABEL_VALUE_MAX, "z%d", i % 10);
	}
	input.workers = many;
	input.worker_count = 1000;
	strcpy(classes[0].placing.spread, _i ? zone : "worker");
	classes[0].placing.spread_max = _i ? 100 : 1;
	for (int i = 0; i < 1000; i++)
		add(0, 5, 0, 1000);
	go();
	ck_assert_int_eq(result.makespan_ms, 1000);
	ck_assert_int_lt((calls - calls_before) / 1000, CALLS_PER_TASK_MAX);
}
END_TEST

/* ---- what a round looks at ---- */

#define PLACES 100
#define KINDS 20

static int looks; /* at a waiting task: the scheduler sees them through this alone */

static bool
look(void *context, const struct round_line *line, int priority, struct round_task *first)
{
	(void)context;
	if (line->suspect || !line->class->waiting[priority])
		return false;
	looks++;
	*first = (struct round_task){ .seq = 1 };
	return true;
}

static void
hand_over(void *context, struct round_line *line, int priority, struct place_worker *worker)
{
	round_add_waiting(context, line->class, priority, -1);
	round_add_claim(line->class, priority, worker);
}

/*
 * How many waiting tasks were looked at in a round that fills all workers, and in one that has a slot to give: beyond
 * those assigned.
 */
static void
count_looks(int waiting, int *full, int *one)
{
	static const char queue_names[][QUEUE_NAME_MAX + 1] = { "a" };
	static struct labels labels;
	static struct amounts none;
	struct place_worker places[PLACES], *row[PLACES];
	struct round_class kinds[KINDS];
	struct round_queue queue = { .name = "a", .open = true, .weight = 1 };
	struct rng rng;
	struct round round = { .workers = row,
		.worker_count = PLACES,
		.rng = &rng,
		.context = &round,
		.first = look,
		.assign = hand_over };
	struct arena arena = { 0 };
	const struct placing placing = { .need = { .slots = UNIT } };

	rng_seed(&rng, 1);
	memset(places, 0, sizeof places);
	memset(kinds, 0, sizeof kinds);
	for (int i = 0; i < PLACES; i++) {
		places[i] =
		    (struct place_worker){ .queues = queue_names, .queue_count = 1, .labels = &labels, .all = &none };
		places[i].load =
		    (struct policy_worker){ .name = "w", .slots = 4 * UNIT, .free = 4 * UNIT, .weight = 1 };
		row[i] = &places[i];
	}
	round_queue_add(&round, &queue);
	for (int i = 0; i < KINDS; i++) {
		round_class_add(&queue, &kinds[i]);
		ck_assert(round_class_set_placing(&kinds[i], &placing));
		round_add_waiting(&round, &kinds[i], PRIORITY_DEFAULT, waiting);
	}
	looks = 0;
	ck_assert_int_eq(round_place(&round, &arena), 4 * PLACES);
	*full = looks - 4 * PLACES;
	arena_reset(&arena);
	struct round_class *assigned = kinds;
	while (!assigned->claims)
		assigned++;
	round_remove_claim(assigned, PRIORITY_DEFAULT, &places[0]);
	looks = 0;
	ck_assert_int_eq(round_place(&round, &arena), 1);
	*one = looks - 1;
	arena_free(&arena);
}

/*
 * Tasks of a class are interchangeable, so a round examines only the first of each class and the successors of assigned
 * tasks.
 */
START_TEST(test_waiting_costs_nothing)
{
	int few_full, few_one, many_full, many_one;

	count_looks(1000, &few_full, &few_one);
	count_looks(1000000, &many_full, &many_one);
	ck_assert_int_le(few_full, 2 * KINDS);
	ck_assert_int_le(few_one, 2 * KINDS);
	ck_assert_int_eq(many_full, few_full);
	ck_assert_int_eq(many_one, few_one);
}
END_TEST

/* Returns the function calls of a round in which one slot of 1,000 workers is free, and this many queues wait. */
static int64_t
count_calls_with_queues(int queue_count)
{
	static const char queue_names[][QUEUE_NAME_MAX + 1] = { "a", "b", "c" };
	static struct place_worker places[1000], *row[1000];
	static const struct labels labels;
	static const struct amounts none;
	const struct placing placing = { .need = { .slots = UNIT } };
	struct round_queue rivals[3];
	struct round_class kinds[3] = { 0 };
	struct rng rng;
	struct round round = {
		.workers = row, .worker_count = 1000, .rng = &rng, .context = &round, .first = look, .assign = hand_over
	};
	struct arena arena = { 0 };

	rng_seed(&rng, 1);
	for (int i = 0; i < 1000; i++) {
		places[i] =
		    (struct place_worker){ .queues = queue_names, .queue_count = 3, .labels = &labels, .all = &none };
		places[i].load = (struct policy_worker){ .name = "w", .slots = UNIT, .free = UNIT, .weight = 1 };
		row[i] = &places[i];
	}
	for (int i = 0; i < 3; i++) {
		rivals[i] = (struct round_queue){ .name = queue_names[i], .open = true, .weight = 1 };
		round_queue_add(&round, &rivals[i]);
		round_class_add(&rivals[i], &kinds[i]);
		ck_assert(round_class_set_placing(&kinds[i], &placing));
		round_add_waiting(&round, &kinds[i], PRIORITY_DEFAULT, i < 2 && i < queue_count ? 1000000 : 0);
	}
	ck_assert_int_eq(round_place(&round, &arena), 1000);
	round_remove_claim(&kinds[0], PRIORITY_DEFAULT, &places[0]);
	round_add_waiting(&round, &kinds[2], PRIORITY_DEFAULT, queue_count > 2);
	const int64_t before = calls;
	ck_assert_int_eq(round_place(&round, &arena), 1);
	arena_free(&arena);
	return calls - before;
}

/* Which workers are contested is not determined again in each round, nor when a third queue gets a task. */
START_TEST(test_shares_cost_little)
{
	const int64_t alone = count_calls_with_queues(1);

	ck_assert_int_lt(count_calls_with_queues(2), alone + alone / 10);
	ck_assert_int_lt(count_calls_with_queues(3), alone + alone / 10);
}
END_TEST

static int tasks_of[5000];

static void
count_worker(void *context, int task, int worker, int64_t now_ms)
{
	(void)context;
	(void)task;
	(void)now_ms;
	tasks_of[worker]++;
}

/* Tasks of two alternating classes go to many idle workers. A round must not examine every worker for every task. */
START_TEST(test_idle_workers_cost_little)
{
	static struct simulate_worker many[5000];
	static char worker_names[5000][8];
	static struct simulate_task turns[40000];
	const int64_t calls_before = calls;

	for (int i = 0; i < 5000; i++) {
		snprintf(worker_names[i], sizeof worker_names[i], "w%d", i);
		many[i] = (struct simulate_worker){ .name = worker_names[i], .record = workers[0].record };
		many[i].record.slots = 10;
	}
	for (int i = 0; i < 40000; i++)
		turns[i] = (struct simulate_task){ .run_ms = 1000, .class = i % 2 * 2, .priority = PRIORITY_DEFAULT };
	input.workers = many;
	input.worker_count = 5000;
	input.tasks = turns;
	input.task_count = 40000;
	input.started = count_worker;
	queues[0].policy = (enum policy)_i;
	ck_assert(simulate(&input, &result));
	for (int i = 0; i < 5000 && _i == POLICY_ROUND_ROBIN; i++)
		ck_assert_int_eq(tasks_of[i], 8);
	for (int i = 0; i < 5000 && _i == POLICY_PACK; i++)
		ck_assert(tasks_of[i] == 0 || tasks_of[i] == 10);
	ck_assert_int_eq(result.oversubscribed, 0);
	ck_assert_int_eq(result.makespan_ms, 1000);
	ck_assert_int_lt((calls - calls_before) / 40000, CALLS_PER_TASK_MAX);
}
END_TEST

/* A task needs all slots while small tasks keep arriving. After five minutes a worker is reserved for it. */
START_TEST(test_reservation)
{
	classes[0].placing.need.slots = 4 * UNIT;
	add(2, 5, 0, 1000);
	add(0, 5, 0, 1000);
	for (int i = 2; i < TASKS_MAX; i++)
		add(2, 5, i * 200, 1100 + i % 5 * 50);
	go();
	ck_assert_int_ge(started_ms[1], RESERVE_AFTER_MS);
	ck_assert_int_le(started_ms[1], RESERVE_AFTER_MS + 1500);
	ck_assert_int_eq(result.never, 0);
}
END_TEST

/* With a fast worker and tasks that arrive one by one, no order beats the lower bound, and this one reaches it. */
START_TEST(test_makespan_equals_the_lower_bound)
{
	workers[0].speed = 2;
	add(0, 5, 0, 100000);
	go();
	ck_assert_int_eq(result.makespan_ms, 50000);
	ck_assert_double_eq(result.bound_ms, 50000);
	add(0, 5, 300000, 100000);
	go();
	ck_assert_int_eq(result.makespan_ms, 350000);
	ck_assert_double_eq(result.bound_ms, 350000);
}
END_TEST

/* A task that starves for a resource or for another location keeps no slot idle. */
START_TEST(test_reservation_idles_nothing)
{
	const int64_t hours_ms = 2 * 3600 * 1000;

	input.worker_count = 2;
	if (_i == 0)
		for (int i = 0; i < 2; i++)
			amount_add(&workers[i].record.resources, "gpu", UNIT);
	if (_i == 0)
		amount_add(&classes[0].placing.need.resources, "gpu", UNIT);
	strcpy(classes[0].placing.spread, _i ? "worker" : "");
	classes[0].placing.spread_max = _i;
	for (int i = 0; i < 3; i++)
		add(0, 5, 0, hours_ms);
	for (int i = 0; i < 3000; i++)
		add(2, 5, i / 6 * 10000, 9000); /* six at once: all that is free */
	go();
	ck_assert_int_eq(result.never, 0);
	ck_assert_int_ge(started_ms[2], hours_ms);
	for (int i = 3; i < input.task_count; i++)
		ck_assert_int_le(started_ms[i] - tasks[i].at_ms, 1000);
}
END_TEST

/*
 * The reserved worker is the one that lacks only slots, not the emptier one whose GPU is busy for hours. Other tasks
 * run beside the reservation.
 */
START_TEST(test_reservation_where_it_helps)
{
	int late = 0;

	input.worker_count = 2;
	for (int i = 0; i < 2; i++)
		amount_add(&workers[i].record.resources, "gpu", UNIT);
	amount_add(&classes[0].placing.need.resources, "gpu", UNIT);
	strcpy(classes[0].placing.where, "worker==w0");
	strcpy(classes[1].placing.where, "worker==w1");
	classes[2].placing.need.slots = 2 * UNIT;
	amount_add(&classes[2].placing.need.resources, "gpu", UNIT);
	add(0, 5, 0, 7200000);
	for (int i = 0; i < 4; i++)
		add(1, 5, 0, 10000 + i * 150);
	add(2, 5, 1000, 600000);
	for (int i = 0; i < 3000; i++)
		add(1, 5, 10000 + i / 4 * 10000, 10000 + i % 4 * 150); /* w1 is always full */
	go();
	ck_assert_int_ge(started_ms[5], RESERVE_AFTER_MS);
	ck_assert_int_le(started_ms[5], RESERVE_AFTER_MS + 25000);
	ck_assert_int_eq(which_place[5], 1);
	for (int i = 6; i < input.task_count; i++)
		late += started_ms[i] > started_ms[5] - 10000 && started_ms[i] < started_ms[5];
	ck_assert_int_ge(late, 2);
}
END_TEST

/*
 * A single slot is never held idle, because its task would start at once. So a task that waits for one slot on a
 * long-busy worker does not prevent a reservation elsewhere for a larger task.
 */
START_TEST(test_reservation_of_one_slot)
{
	input.worker_count = 2;
	strcpy(classes[0].placing.spread, "worker");
	classes[0].placing.spread_max = 1;
	strcpy(classes[1].placing.where, "worker==w1");
	strcpy(classes[3].placing.where, "worker==w0");
	classes[2].placing.need.slots = 3 * UNIT;
	for (int i = 0; i < 4; i++)
		add(1, 5, 0, 7200000);
	for (int i = 0; i < 2; i++)
		add(0, 5, 10, 7200000);
	add(2, 5, 1000, 1000);
	for (int i = 0; input.task_count < TASKS_MAX; i++)
		add(3, 5, 20 + i * 150, 1100 + i % 5 * 50); /* more than there is room for */
	go();
	ck_assert_int_ge(started_ms[5], 7200000);
	ck_assert_int_ge(started_ms[6], RESERVE_AFTER_MS);
	ck_assert_int_le(started_ms[6], RESERVE_AFTER_MS + 20000);
}
END_TEST

/* A larger task does not wait for all earlier tasks that each need one slot on a specific worker. */
START_TEST(test_reservation_before_many)
{
	strcpy(classes[0].placing.spread, "worker");
	classes[0].placing.spread_max = 4;
	classes[2].placing.need.slots = 4 * UNIT;
	for (int i = 0; i < 3000; i++)
		add(0, 5, 0, 10000 + i % 7 * 100);
	add(2, 5, 1000, 1000);
	go();
	ck_assert_int_le(started_ms[3000], RESERVE_AFTER_MS + 30000);
}
END_TEST

/*
 * A series of larger tasks occupies the only worker, each reserving it in turn. A small task between them still gets
 * its turn.
 */
START_TEST(test_small_task_between_reservations)
{
	strcpy(classes[0].placing.spread, _i ? "worker" : "");
	classes[0].placing.spread_max = _i ? 4 : 0;
	classes[2].placing.need.slots = 4 * UNIT;
	for (int i = 0; i < 1000; i++)
		add(i == 500 ? 0 : 2, 5, i * 8000, 12000);
	go();
	ck_assert_int_ge(started_ms[500], RESERVE_AFTER_MS);
	ck_assert_int_le(started_ms[500], started_ms[501]);
}
END_TEST

/* A task that waits for something that never becomes free does not take another class's turn. */
START_TEST(test_reservation_of_each_class)
{
	input.worker_count = 2;
	amount_add(&workers[0].record.resources, "gpu", UNIT);
	amount_add(&classes[0].placing.need.resources, "gpu", UNIT);
	classes[1].placing.need.slots = 4 * UNIT;
	classes[3].placing.need.slots = 3 * UNIT;
	add(0, 5, 0, 7200000);
	add(0, 5, 0, 1000);
	for (int i = 0; i < 20; i++)
		add(2, 5, 0, 1100 + i % 7 * 50);
	for (int i = 0; i < 3; i++)
		add(1, 5, 100, 1000);
	add(3, 5, 100, 1000);
	for (int i = 0; input.task_count < TASKS_MAX; i++)
		add(2, 5, 100 + i * 150, 1100 + i % 5 * 50); /* more than there is room for */
	go();
	ck_assert_int_ge(started_ms[1], 7200000);
	for (int i = 22; i < 26; i++) {
		ck_assert_int_ge(started_ms[i], RESERVE_AFTER_MS);
		ck_assert_int_le(started_ms[i], RESERVE_AFTER_MS + 20000);
	}
}
END_TEST

/* Checks what zkq-queue(1) promises for the default policy. */
START_TEST(test_makespan)
{
	int64_t worst[WORKLOADS] = { 0 };

	for (uint64_t seed = 1; seed <= 20; seed++)
		for (int kind = 0; kind < WORKLOADS; kind++) {
			struct simulate_input work;

			workload_make(&work, kind, 50, 5000, seed);
			ck_assert(simulate(&work, &result));
			ck_assert_int_eq(result.oversubscribed + result.never, 0);
			double bound =
			    kind == WORKLOAD_HEAVY ? (double)workload_greedy(&work) * 1.05 : result.bound_ms * 1.15;
			worst[kind] += (double)result.makespan_ms > bound;
			workload_free(&work);
		}
	for (int kind = 0; kind < WORKLOADS; kind++)
		ck_assert_msg(worst[kind] < 10, "%s: %d of 20 took too long", workload_words[kind], (int)worst[kind]);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("round");
	TCase *tcase = tcase_create("round");

	tcase_set_timeout(tcase, 60);
	tcase_add_checked_fixture(tcase, setup, NULL);
	tcase_add_test(tcase, test_priority);
	tcase_add_test(tcase, test_arrival_order);
	tcase_add_test(tcase, test_unplaceable_tasks_block_no_others);
	tcase_add_test(tcase, test_weights);
	tcase_add_test(tcase, test_groups);
	tcase_add_test(tcase, test_limits);
	tcase_add_test(tcase, test_hooks_exceed_the_queue_limit_only_a_little);
	tcase_add_test(tcase, test_one_queue_does_not_take_all_reservations);
	tcase_add_test(tcase, test_limits_with_unread_class);
	tcase_add_test(tcase, test_spread);
	tcase_add_loop_test(tcase, test_spread_costs_little, 0, 2);
	tcase_add_test(tcase, test_waiting_costs_nothing);
	tcase_add_test(tcase, test_shares_cost_little);
	tcase_add_loop_test(tcase, test_idle_workers_cost_little, POLICY_RANDOM, POLICIES);
	tcase_add_test(tcase, test_reservation);
	tcase_add_test(tcase, test_makespan_equals_the_lower_bound);
	tcase_add_loop_test(tcase, test_reservation_idles_nothing, 0, 2);
	tcase_add_test(tcase, test_reservation_where_it_helps);
	tcase_add_test(tcase, test_reservation_of_each_class);
	tcase_add_test(tcase, test_reservation_of_one_slot);
	tcase_add_test(tcase, test_reservation_before_many);
	tcase_add_loop_test(tcase, test_small_task_between_reservations, 0, 2);
	tcase_add_test(tcase, test_makespan);
	suite_add_tcase(suite, tcase);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_ENV);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
