/* SPDX-License-Identifier: Apache-2.0 */
/* Derives the parameters of a run from its seed; see swarm.h. */
#include "swarm.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

/* The runs for alerts are chosen by their seeds and not by a draw, so that other recorded seeds stay valid. */
#define ALERTS_PERIOD 32
#define ALERTS_SEED 29

const char *
fault_word(enum fault fault)
{
	static const char *const words[FAULT_KINDS] = {
		[FAULT_CUT] = "cut",
		[FAULT_SILENCE] = "silence",
		[FAULT_DEAF] = "deaf",
		[FAULT_MUTE] = "mute",
		[FAULT_EXPIRE] = "expire",
		[FAULT_STALL] = "stall",
		[FAULT_ELECTION] = "election",
		[FAULT_OUTAGE] = "outage",
		[FAULT_SLOW] = "slow",
		[FAULT_KILL_DISPATCHER] = "kill-dispatcher",
		[FAULT_STOP_DISPATCHER] = "stop-dispatcher",
		[FAULT_ALL_DISPATCHERS] = "all-dispatchers",
		[FAULT_KILL_COORDINATOR] = "kill-coordinator",
		[FAULT_KILL_RUNNER] = "kill-runner",
		[FAULT_KILL_BOTH] = "kill-both",
		[FAULT_REBOOT] = "reboot",
		[FAULT_DRAIN] = "drain",
		[FAULT_KILL_SUBMITTER] = "kill-submitter",
		[FAULT_FREEZE] = "freeze",
		[FAULT_FREEZE_RUNNER] = "freeze-runner",
		[FAULT_FREEZE_HOST] = "freeze-host",
		[FAULT_WALL] = "wall",
		[FAULT_LATE_RETURN] = "late-return",
		[FAULT_BY_HAND] = "by-hand",
		[FAULT_RESTORE] = "restore",
	};

	return words[fault];
}

const char *
work_word(enum work work)
{
	static const char *const words[WORK_KINDS] = {
		[WORK_SUBMIT] = "submit",
		[WORK_KEY] = "key",
		[WORK_INBOX] = "inbox",
		[WORK_INBOX_REMOVE] = "inbox-remove",
		[WORK_CANCEL] = "cancel",
		[WORK_UPDATE] = "update",
		[WORK_GIVE_UP] = "give-up",
		[WORK_PAUSE] = "pause",
		[WORK_RETENTION] = "retention",
		[WORK_DELETE_QUEUE] = "delete-queue",
		[WORK_CREATE_QUEUE] = "create-queue",
		[WORK_HOLD] = "hold",
		[WORK_RELEASE] = "release",
		[WORK_RELEASE_ALL] = "release-all",
		[WORK_SUBMIT_HELD] = "submit-held",
		[WORK_RETRY] = "retry",
		[WORK_MIGRATE] = "migrate",
		[WORK_SCHEDULE] = "schedule",
		[WORK_SUBMIT_AFTER] = "submit-after",
		[WORK_DISMISS] = "dismiss",
		[WORK_STORM] = "storm",
	};

	return words[work];
}

/* ---- a part of a run ---- */

void
narrow_copy(const struct narrow *narrow, struct narrow *copy)
{
	*copy = *narrow;
	choice_copy(&narrow->faults, &copy->faults);
	choice_copy(&narrow->strikes, &copy->strikes);
	choice_copy(&narrow->losses, &copy->losses);
	choice_copy(&narrow->work, &copy->work);
}

void
narrow_free(struct narrow *narrow)
{
	choice_free(&narrow->faults);
	choice_free(&narrow->strikes);
	choice_free(&narrow->losses);
	choice_free(&narrow->work);
}

static void
print_number(const char *word, int number, char *text, size_t size)
{
	size_t len = strlen(text);

	if (number)
		snprintf(text + len, size - len, " --%s=%d", word, number);
}

static void
print_choice(const char *word, const struct choice *choice, char *text, size_t size)
{
	size_t len = strlen(text);

	if (!choice->some)
		return;
	len += (size_t)snprintf(text + len, size - len, " --%s=", word);
	if (len < size)
		choice_print(choice, text + len, size - len);
}

void
narrow_print(const struct narrow *narrow, char *text, size_t size)
{
	const char *comma = " --without=";

	text[0] = '\0';
	print_number("servers", narrow->servers, text, size);
	print_number("dispatchers", narrow->dispatchers, text, size);
	print_number("workers", narrow->workers, text, size);
	print_number("submitters", narrow->submitters, text, size);
	print_number("batch", narrow->batch, text, size);
	size_t len = strlen(text);
	if (narrow->end_us)
		len += (size_t)snprintf(text + len, size - len, " --end=%.6f", (double)narrow->end_us / 1e6);
	for (int i = 0; i < FAULT_KINDS; i++)
		if (narrow->kinds_off & UINT64_C(1) << i) {
			len += (size_t)snprintf(text + len, size - len, "%s%s", comma, fault_word((enum fault)i));
			comma = ",";
		}
	print_choice("faults", &narrow->faults, text, size);
	print_choice("strikes", &narrow->strikes, text, size);
	print_choice("losses", &narrow->losses, text, size);
	print_choice("work", &narrow->work, text, size);
}

/* ---- what kind of run ---- */

static struct rng rng;

static int64_t
draw(int64_t from, int64_t to)
{
	return from + (int64_t)rng_below(&rng, (uint64_t)(to - from + 1));
}

static bool
one_in(int count)
{
	return rng_below(&rng, (uint64_t)count) == 0;
}

static void
draw_ensemble(struct ensemble_conf *conf)
{
	conf->servers = one_in(2) ? 3 : one_in(4) ? 5 : 1;
	conf->latency_us = one_in(3) ? 500 : one_in(8) ? 300000 : 20000;
	conf->commit_us = one_in(3) ? 1000 : one_in(8) ? 500000 : 50000;
	conf->lag_us = one_in(2) ? 5000 : one_in(4) ? 4000000 : 500000;
	conf->reconnect_us = one_in(2) ? 300000 : 3000000;
	conf->tied_ppm = one_in(2) ? 0 : one_in(2) ? 300000 : 1000000;
}

static void
draw_cluster(struct cluster_conf *conf, enum swarm_mode mode)
{
	static const int64_t times[][2] = { { 1000, 5000 }, { 50000, 500000 }, { 500000, 5000000 },
		{ 1000, 20000000 } };
	static const int32_t sessions[][2] = { { 10000, 30000 }, { 4000, 6000 }, { 2000, 4000 }, { 20000, 90000 },
		{ 4000, 30000 } };
	const int64_t *time = times[draw(0, 3)];
	const int32_t *session = sessions[one_in(2) ? 0 : draw(1, 4)];
	bool dense = mode == SWARM_DENSE;

	draw_ensemble(&conf->ensemble);
	conf->dispatchers = (int)draw(dense ? DENSE_DISPATCHERS : 1, one_in(8) ? 6 : 3);
	conf->workers = (int)draw(dense ? DENSE_WORKERS : 1, one_in(4) ? 10 : 4);
	conf->submitters = (int)draw(dense ? DENSE_SUBMITTERS : 1, one_in(8) ? 6 : 3);
	conf->slots = (int)draw(1, one_in(8) ? 16 : 4);
	/*
	 * A latency that eats the session or the lease is no fault of ours: the lease is renewed each fifth of
	 * lost_after.
	 */
	if (session[0] < 10000 && conf->ensemble.latency_us > 100000)
		conf->ensemble.latency_us = 20000;
	if (session[0] < 10000 && conf->ensemble.lag_us > 1000000)
		conf->ensemble.lag_us = 500000;
	conf->session_timeout_ms = session[0];
	conf->lost_after_ms = session[1];
	conf->segment_size = (int)(one_in(2) ? 500 : draw(2, 20));
	conf->with_queue_key = conf->seed % 4 == 3 ? "w1 w3" : NULL; /* no draw, so that recorded seeds stay valid */
	conf->ensemble.like_keeper = conf->seed % 3 == 2;
	conf->failure_count = one_in(2) ? 10000 : draw(0, 3);
	conf->task_min_us = time[0];
	conf->task_max_us = time[1];
	conf->long_ppm = one_in(2) || conf->task_max_us > 5000000 ? 0 : 20000;
	conf->fail_ppm = 100000;
}

static void
draw_faults(struct swarm *swarm)
{
	struct ensemble_conf *ensemble = &swarm->conf.ensemble;

	swarm->fault_gap_us = one_in(2) ? 15 * SECOND_US : 2 * SECOND_US;
	if (one_in(2))
		ensemble->lose_reply_ppm = (uint32_t)draw(100, 30000);
	if (one_in(2))
		ensemble->lose_request_ppm = (uint32_t)draw(100, 30000);
	ensemble->late_ppm = one_in(2) ? 0 : 300000;
	for (int i = 0; i < FAULT_RESTORE; i++)
		swarm->kinds[i] = one_in(3);
	swarm->kinds[FAULT_RESTORE] = swarm->conf.seed % 5 == 2;
	if (one_in(3))
		swarm->strike_ppm = (uint32_t)draw(1000, 40000);
	swarm->longest_s = one_in(4) ? 600 : one_in(2) ? 5 : 60;
}

/* Some workers cannot pause tasks, some tasks freeze too slowly, and some pauses reach their limit. */
static void
draw_pauses(struct cluster_conf *conf)
{
	conf->without_cgroups = one_in(3) ? "w2 w4" : NULL;
	if (one_in(3))
		conf->freeze_max_us = 2 * lease_freeze_time(conf->lost_after_ms) * 1000;
	if (one_in(3))
		conf->pause_limit_ms = one_in(3) ? 0 : draw(1, 2 * conf->lost_after_ms);
}

static void
draw_work(struct swarm *swarm, bool calm)
{
	int *weights = swarm->weights;

	swarm->work_gap_us = one_in(2) ? 3 * SECOND_US : 300000;
	swarm->end_us = draw(20, 180) * SECOND_US;
	swarm->batch_max = one_in(2) ? 40 : 3;
	swarm->tasks_max = (uint64_t)draw(20, 400);
	swarm->children = one_in(2);
	swarm->classes = one_in(2);
	swarm->asks = !calm && one_in(2);
	swarm->needs = !calm && one_in(2);
	if (swarm->asks) {
		swarm->conf.fails_variously = true;
		swarm->conf.fail_ppm = 300000;
	}
	weights[WORK_SUBMIT] = 40;
	weights[WORK_INBOX] = one_in(3) ? 25 : 0;
	weights[WORK_INBOX_REMOVE] = weights[WORK_INBOX] ? 8 : 0;
	weights[WORK_CANCEL] = one_in(2) ? 20 : 0;
	weights[WORK_UPDATE] = one_in(2) ? 15 : 0;
	weights[WORK_KEY] = one_in(3) ? 15 : 0;
	weights[WORK_GIVE_UP] = one_in(4) ? 8 : 0;
	if (calm)
		return;
	swarm->conf.broken = swarm->conf.slots == 3 ? "w1" : NULL;
	swarm->conf.broken_exit = swarm->conf.workers % 2;
	swarm->conf.command = swarm->conf.slots > 1 ? "work" : NULL;
	if (one_in(3)) {
		weights[WORK_HOLD] = 15;
		weights[WORK_RELEASE] = 12;
		weights[WORK_RELEASE_ALL] = 3;
		weights[WORK_SUBMIT_HELD] = 4;
	}
	weights[WORK_RETRY] = one_in(2) ? 2 : 0;
	/* These three rewrite the queue's record: who sets a pause would take back that the queue is to be deleted. */
	weights[WORK_PAUSE] = one_in(4) ? 5 : 0;
	if (!weights[WORK_PAUSE] && one_in(4)) {
		weights[WORK_DELETE_QUEUE] = 4;
		weights[WORK_CREATE_QUEUE] = 15;
	} else {
		weights[WORK_RETENTION] = one_in(2) ? 3 : 0;
	}
}

static int64_t
mean_us(const struct cluster_conf *conf)
{
	return (conf->task_min_us + conf->task_max_us) / 2 + conf->task_max_us * 20 / 1000000 * conf->long_ppm;
}

/* Long tasks and few slots: not more than about four minutes of work. */
static void
limit_work(struct swarm *swarm)
{
	const struct cluster_conf *conf = &swarm->conf;
	uint64_t most = (uint64_t)(4 * MINUTE_US * conf->slots * conf->workers / (mean_us(conf) + 10000)) + 10;

	if (swarm->tasks_max > most)
		swarm->tasks_max = most;
}

static void
make_crashes(struct swarm *swarm)
{
	swarm->crashes = true;
	swarm->kinds[FAULT_KILL_BOTH] = swarm->kinds[FAULT_REBOOT] = true;
	swarm->conf.task_min_us = 2 * SECOND_US;
	swarm->conf.task_max_us = 20 * SECOND_US;
	swarm->conf.long_ppm = 0;
	swarm->conf.session_timeout_ms = 4000;
	swarm->conf.lost_after_ms = 6000;
	swarm->conf.ensemble.latency_us = 20000;
	swarm->conf.ensemble.commit_us = 50000;
	swarm->conf.ensemble.lag_us = 500000;
	swarm->fault_gap_us = 4 * SECOND_US;
}

/*
 * Enough tasks and faults for each minute to be worth one of a full hour; and not more than half of what can be done.
 */
static void
make_dense(struct swarm *swarm)
{
	struct cluster_conf *conf = &swarm->conf;
	int64_t tasks = draw(DENSE_TASKS * 11 / 10, DENSE_TASKS * 3 / 2),
		faults = draw(DENSE_FAULTS * 2, DENSE_FAULTS * 8);
	int all = 0;

	while (mean_us(conf) * tasks / 3600 > SECOND_US * conf->slots * conf->workers / 2) {
		conf->task_min_us /= 2;
		conf->task_max_us /= 2;
	}
	swarm->end_us = draw(300, 900) * SECOND_US;
	if (!swarm->crashes)
		swarm->fault_gap_us = 3600 * SECOND_US / faults;
	swarm->strike_ppm /= 10;
	swarm->tasks_max = UINT64_MAX;
	for (int i = 0; i < WORK_KINDS; i++)
		all += swarm->weights[i];
	swarm->work_gap_us = 3600 * SECOND_US / tasks *
	    ((1 + swarm->batch_max) / 2 * swarm->weights[WORK_SUBMIT] + swarm->weights[WORK_INBOX] +
		swarm->weights[WORK_KEY] + swarm->weights[WORK_SUBMIT_HELD] + swarm->weights[WORK_SUBMIT_AFTER] +
		swarm->weights[WORK_RETRY]) /
	    all;
}

/* Short tasks that often fail, so that there is much to retry. The checks of replies assume that the queue stays. */
static void
make_library(struct swarm *swarm)
{
	struct cluster_conf *conf = &swarm->conf;

	conf->fail_ppm = 400000;
	conf->long_ppm = 0;
	if (conf->task_max_us > 3 * SECOND_US)
		conf->task_max_us = 3 * SECOND_US;
	swarm->end_us = draw(30, 90) * SECOND_US;
	swarm->work_gap_us = swarm->end_us / draw(50, 150);
	swarm->batch_max = 3;
	swarm->tasks_max = 20;
	swarm->weights[WORK_DELETE_QUEUE] = swarm->weights[WORK_CREATE_QUEUE] = 0;
}

/* Short tasks that fail for various causes, so that schedules keep failing and digests fill up. */
static void
make_alerts(struct swarm *swarm)
{
	struct cluster_conf *conf = &swarm->conf;

	conf->fails_variously = true;
	conf->fail_ppm = one_in(2) ? 1000000 : 900000;
	conf->long_ppm = 0;
	conf->task_min_us = MIN(conf->task_min_us, SECOND_US / 20);
	conf->task_max_us = MIN(conf->task_max_us, SECOND_US / 2);
	swarm->weights[WORK_SCHEDULE] = 16;
	swarm->weights[WORK_DISMISS] = 16;
	swarm->weights[WORK_STORM] = 2;
}

/* A new cause is reported at most once an hour, so the run must be longer than that. */
static void
make_long(struct swarm *swarm)
{
	const int retention = swarm->weights[WORK_RETENTION];

	memset(swarm->weights, 0, sizeof swarm->weights);
	swarm->weights[WORK_RETENTION] = retention;
	swarm->weights[WORK_SUBMIT] = swarm->weights[WORK_RETRY] = 2;
	swarm->is_long = true;
	swarm->end_us = draw(80, 110) * MINUTE_US;
	swarm->work_gap_us = swarm->end_us / draw(20, 80);
	swarm->fault_gap_us = swarm->end_us / draw(5, 40);
	swarm->strike_ppm /= 10;
	swarm->conf.ensemble.lose_reply_ppm /= 10;
	swarm->conf.ensemble.lose_request_ppm /= 10;
}

static int
at_most(int drawn, int most)
{
	return most && most < drawn ? most : drawn;
}

static void
narrow_down(struct swarm *swarm, const struct narrow *narrow)
{
	struct cluster_conf *conf = &swarm->conf;

	conf->ensemble.servers = at_most(conf->ensemble.servers, narrow->servers);
	conf->dispatchers = at_most(conf->dispatchers, narrow->dispatchers);
	conf->workers = at_most(conf->workers, narrow->workers);
	conf->submitters = at_most(conf->submitters, narrow->submitters);
	if (narrow->end_us && narrow->end_us < swarm->end_us)
		swarm->end_us = narrow->end_us;
}

void
swarm_draw(uint64_t seed, enum swarm_mode mode, const struct narrow *narrow, struct swarm *swarm)
{
	bool calm = mode == SWARM_CALM;

	rng_seed(&rng, seed ^ 0x5eedface);
	memset(swarm, 0, sizeof *swarm);
	cluster_conf_default(&swarm->conf, seed);
	draw_cluster(&swarm->conf, mode);
	draw_work(swarm, calm);
	swarm->fault_gap_us = SECOND_US;
	if (!calm)
		draw_faults(swarm);
	if (!calm && one_in(10))
		make_crashes(swarm);
	if (mode == SWARM_DENSE)
		make_dense(swarm);
	else
		limit_work(swarm);
	if (calm) {
		/* A leader that hears late assigns in the order in which it hears. */
		swarm->conf.ensemble.latency_us = 500;
		swarm->conf.ensemble.commit_us = 1000;
		swarm->conf.ensemble.lag_us = 5000;
		swarm->needs = one_in(2);
	}
	if (!calm && one_in(3))
		swarm->weights[WORK_MIGRATE] = 10;
	if (!calm && one_in(4))
		swarm->weights[WORK_SCHEDULE] = 8;
	if (!calm && one_in(3))
		swarm->weights[WORK_SUBMIT_AFTER] = 25;
	draw_pauses(&swarm->conf);
	swarm->jobs = !calm && one_in(3);
	swarm->skips = seed % 4 == 2; /* not drawn, so that the other seeds keep their histories */
	if (mode == SWARM_LIBRARY)
		make_library(swarm);
	if (mode == SWARM_ANY && seed % ALERTS_PERIOD == ALERTS_SEED)
		make_long(swarm);
	if (swarm->is_long || (mode == SWARM_DENSE && seed % (ALERTS_PERIOD / 4) == ALERTS_SEED % (ALERTS_PERIOD / 4)))
		make_alerts(swarm);
	narrow_down(swarm, narrow);
}
