/* SPDX-License-Identifier: Apache-2.0 */
/* The phases of a random run; see chaos.h. */
#include "chaos_parts.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/time/schedule_run.h"
#include "library/library.h"

#define SCHEDULE_POLL_US 200000 /* the leader notices the end of a run, and then its outcome */
#define SCAN_EVERY_US (20 * SECOND_US)
#define LOOK_EVERY_US SECOND_US
/* After the last fault: sessions and leases of the dead end, tasks are tried again, and for each task that is left
 * three times its time. */
#define DRAIN_US (8 * MINUTE_US)
#define DRAIN_FACTOR 3
#define INSTANT_REQUESTS 12 /* from one late instant to the next: to settle it, and to assign, start and end its task */
#define TASK_COST_US 50000  /* besides its own time */
#define LIBRARY_PERCENT 85  /* of the actions in a run with libzkq */

/* ---- chance ---- */

struct rng
rng_of(uint64_t seed, char what, uint64_t number)
{
	struct rng rng;

	rng_seed(&rng, seed + (uint64_t)what * UINT64_C(0x9e3779b97f4a7c15) + number * UINT64_C(0xd1342543de82ef95));
	rng_next(&rng);
	return rng;
}

int64_t
pick(struct rng *rng, int64_t from, int64_t to)
{
	return from >= to ? from : from + (int64_t)rng_below(rng, (uint64_t)(to - from + 1));
}

bool
odds(struct rng *rng, int percent)
{
	return rng_below(rng, 100) < (uint64_t)percent;
}

int64_t
span(struct rng *rng, int64_t from_us, int64_t to_us)
{
	int steps = 0;

	while (from_us << steps < to_us)
		steps++;
	int64_t some_us = from_us << pick(rng, 0, steps);
	return pick(rng, from_us, some_us < to_us ? some_us : to_us);
}

struct actor *
any(struct chaos *chaos, struct rng *rng, enum actor_kind kind)
{
	struct actor *found[ACTORS_MAX];
	int count = 0;

	for (int i = 0; i < chaos->cluster->actor_count; i++)
		if (actor_kind(chaos->cluster->actors[i]) == kind)
			found[count++] = chaos->cluster->actors[i];
	return count ? found[rng_below(rng, (uint64_t)count)] : NULL;
}

/* ---- what is due ---- */

static void
strike_due(void *context, void *object, uint64_t arg)
{
	struct chaos *chaos = context;
	struct rng rng = rng_of(chaos->conf->seed, 's', arg);

	if (!chaos->cluster->healed)
		fault_strike(chaos, &rng, object);
}

static void
on_commit(void *context, struct actor *actor)
{
	struct chaos *chaos = context;
	struct agenda *agenda = &chaos->cluster->agenda;
	struct rng *rng = &chaos->strike_rng;

	if (!chaos->swarm.strike_ppm || actor_kind(actor) == ACTOR_PERSON || chaos->cluster->healed ||
	    rng_below(rng, 1000000) >= chaos->swarm.strike_ppm)
		return;
	int64_t later_us = odds(rng, 50) ? 0 : pick(rng, 0, 3 * chaos->swarm.conf.ensemble.latency_us);
	uint64_t number = chaos->strikes++;
	if (choice_has(&chaos->conf->narrow.strikes, number))
		agenda_at(agenda, agenda->now_us + later_us, strike_due, chaos, actor, number);
}

static bool
on_loss(void *context, uint64_t index)
{
	struct chaos *chaos = context;

	chaos->losses = index + 1;
	return choice_has(&chaos->conf->narrow.losses, index);
}

static enum fault
draw_fault(const struct chaos *chaos, struct rng *rng)
{
	int count = 0, kinds[FAULT_KINDS];

	for (int i = 0; i < FAULT_KINDS; i++)
		if (chaos->swarm.kinds[i])
			kinds[count++] = i;
	return count ? (enum fault)kinds[rng_below(rng, (uint64_t)count)] : FAULT_KINDS;
}

static void
fault_due(void *context, void *object, uint64_t arg)
{
	struct chaos *chaos = context;
	const struct narrow *narrow = &chaos->conf->narrow;
	struct rng rng = rng_of(chaos->conf->seed, 'f', arg);

	(void)object;
	if (chaos->cluster->healed)
		return;
	chaos->faults = arg + 1;
	/* Often a second one close to the first. */
	chaos->fault_us += odds(&rng, 30) ? pick(&rng, 0, 20000) : pick(&rng, 0, 2 * chaos->swarm.fault_gap_us);
	agenda_at(&chaos->cluster->agenda, chaos->fault_us, fault_due, chaos, NULL, arg + 1);
	enum fault fault = draw_fault(chaos, &rng);
	if (fault < FAULT_KINDS && !(narrow->kinds_off & UINT64_C(1) << fault) && choice_has(&narrow->faults, arg))
		fault_do(chaos, &rng, fault);
}

static void
work_due(void *context, void *object, uint64_t arg)
{
	struct chaos *chaos = context;
	struct rng rng = rng_of(chaos->conf->seed, 'w', arg);

	(void)object;
	if (chaos->cluster->healed)
		return;
	chaos->work = arg + 1;
	chaos->work_us += pick(&rng, 0, 2 * chaos->swarm.work_gap_us);
	agenda_at(&chaos->cluster->agenda, chaos->work_us, work_due, chaos, NULL, arg + 1);
	if (!choice_has(&chaos->conf->narrow.work, arg))
		return;
	if (chaos->library && odds(&rng, LIBRARY_PERCENT))
		library_act(chaos->library, &rng);
	else
		work_do(chaos, &rng);
}

/* ---- the run ---- */

/* Makes running tasks report progress. Draws no random numbers, so the rest of the run is unaffected. */
static void
all_say(const struct chaos *chaos)
{
	static const char *const texts[] = { "one", "two", NULL, "three" };
	const struct cluster *cluster = chaos->cluster;

	if (chaos->conf->seed % 4 != 0)
		return;
	for (int i = 0; i < cluster->actor_count; i++)
		actor_says(cluster->actors[i], texts[cluster->agenda.now_us / SCAN_EVERY_US % 4]);
}

/* Runs the cluster, and periodically compares how an observer and the leader explain waiting tasks. */
static bool
run_and_look(struct chaos *chaos, int64_t until_us)
{
	struct cluster *cluster = chaos->cluster;

	while (!chaos->library && !chaos->swarm.is_long && cluster->agenda.now_us + LOOK_EVERY_US < until_us)
		if (!cluster_run(cluster, cluster->agenda.now_us + LOOK_EVERY_US) ||
		    !truth_check(cluster, &chaos->looks))
			return false;
	return cluster_run(cluster, until_us);
}

/* Safety: faults and users, and the invariants hold. */
static bool
rage(struct chaos *chaos)
{
	struct cluster *cluster = chaos->cluster;
	struct rng rng = rng_of(chaos->conf->seed, 'b', 0);
	int64_t end_us = chaos->swarm.end_us;

	/* Once there is a tree; faults at once, all the same. */
	chaos->fault_us = pick(&rng, 0, 2 * SECOND_US);
	chaos->work_us = pick(&rng, 0, 5 * SECOND_US);
	chaos->strike_rng = rng_of(chaos->conf->seed, 'c', 0);
	if (chaos->conf->mode == SWARM_CALM)
		invariant_fifo(cluster->invariant);
	else
		agenda_at(&cluster->agenda, chaos->fault_us, fault_due, chaos, NULL, 0);
	agenda_at(&cluster->agenda, chaos->work_us, work_due, chaos, NULL, 0);
	for (int64_t at_us = 0; at_us < end_us;) {
		at_us = at_us + SCAN_EVERY_US < end_us ? at_us + SCAN_EVERY_US : end_us;
		if (!run_and_look(chaos, at_us))
			return false;
		all_say(chaos);
		invariant_scan(cluster->invariant);
	}
	return true;
}

static void
heal(struct chaos *chaos)
{
	struct ensemble_conf *now = ensemble_conf(chaos->cluster->ensemble);

	now->lose_reply_ppm = now->lose_request_ppm = 0;
	fault_fast(chaos);
	cluster_say(chaos->cluster, "heal");
	cluster_heal(chaos->cluster);
	for (int i = 0; i < chaos->cluster->actor_count; i++)
		if (actor_kind(chaos->cluster->actors[i]) == ACTOR_SUBMITTER)
			user_submit(chaos->cluster->actors[i], 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
}

/* How long so many tasks may take. */
static int64_t
patience_us(const struct chaos *chaos, int64_t left)
{
	const struct cluster_conf *conf = &chaos->swarm.conf;
	const int64_t longest_us = conf->long_ppm ? conf->task_max_us * 20 : conf->task_max_us;

	return DRAIN_US + 5 * longest_us +
	    DRAIN_FACTOR * left *
	    ((conf->task_min_us + conf->task_max_us) / 2 + longest_us * conf->long_ppm / 1000000 + TASK_COST_US +
		conf->ensemble.lag_us / 2) /
	    (chaos->swarm.needs ? 1 : conf->slots * conf->workers); /* in the worst case they run one after another */
}

/*
 * Late instants of a schedule are settled one after the other, and the task of each may have to end first: then nothing
 * overlaps.
 */
static int64_t
instant_us(const struct cluster_conf *conf)
{
	const int64_t request_us = 2 * conf->ensemble.latency_us + conf->ensemble.commit_us + conf->ensemble.lag_us;

	return INSTANT_REQUESTS * request_us + SCHEDULE_POLL_US + DRAIN_FACTOR * (conf->task_max_us + TASK_COST_US) +
	    20 * conf->task_max_us * conf->long_ppm / 1000000;
}

/* Liveness: nobody is restarted any more, and all that was accepted ends in time. */
static bool
drain(struct chaos *chaos)
{
	struct cluster *cluster = chaos->cluster;
	int64_t most = 0, limit_us = INT64_MAX;

	while (cluster->agenda.now_us < limit_us) {
		const int64_t late = person_overdue(cluster), left = cluster_left(cluster) + late;

		if (limit_us == INT64_MAX || left > most) {
			most = left;
			limit_us =
			    cluster->agenda.now_us + patience_us(chaos, left) + late * instant_us(&chaos->swarm.conf);
		}
		if (chaos->swarm.children)
			person_tidy(cluster);
		person_release_all(cluster);
		if (chaos->swarm.needs || chaos->library)
			person_move_none(cluster); /* some are for workers that are not what they ask for */
		if (chaos->swarm.weights[WORK_SCHEDULE] || chaos->library)
			person_end_schedules(cluster);
		if (chaos->swarm.weights[WORK_PAUSE]) {
			person_pause(cluster, ""); /* until it arrives */
			person_configure(cluster, "default", "{\"v\":1}");
		}
		if (!cluster_run(cluster, cluster->agenda.now_us + 5 * SECOND_US))
			return true;
		if (cluster_drained(cluster, NULL) && (!chaos->library || library_is_idle(chaos->library, NULL)))
			return true;
	}
	return false;
}

static void
judge(struct chaos *chaos, bool drained, struct chaos_result *result)
{
	static const char stuck[] = "stuck: not everything has ended in time after the last fault";
	struct cluster *cluster = chaos->cluster;

	invariant_scan(cluster->invariant);
	for (int i = 0; i < cluster->actor_count; i++)
		if (actor_kind(cluster->actors[i]) == ACTOR_SUBMITTER)
			user_check(cluster->actors[i]);
	if (cluster->restores && !cluster->reached.counts[REACHED_RESTORE])
		invariant_break(cluster->invariant, "a daemon reports a restore, and there was none");
	result->failed_us = cluster->agenda.now_us;
	if (cluster_broken(cluster)) {
		result->failed = true;
		result->kind = invariant_broken_kind(cluster->invariant);
		snprintf(result->why, sizeof result->why, "%s", cluster_broken(cluster));
	} else if (!drained) {
		result->failed = true;
		result->kind = stuck;
		snprintf(result->why, sizeof result->why, "%s", stuck);
		if (!chaos->conf->quiet) {
			cluster_drained(cluster, stdout);
			if (chaos->library)
				library_is_idle(chaos->library, stdout);
			cluster_print(cluster, stdout);
		}
	}
}

void
chaos_run(const struct chaos_conf *conf, struct chaos_result *result)
{
	struct chaos chaos = { .conf = conf };

	memset(result, 0, sizeof *result);
	swarm_draw(conf->seed, conf->mode, &conf->narrow, &chaos.swarm);
	chaos.swarm.conf.verbose = conf->verbose;
	chaos.swarm.conf.ensemble.loses = on_loss;
	chaos.swarm.conf.ensemble.loses_context = &chaos;
	struct cluster *cluster = chaos.cluster = cluster_new(&chaos.swarm.conf);
	cluster->on_commit = on_commit;
	cluster->commit_context = &chaos;
	if (conf->mode == SWARM_LIBRARY)
		chaos.library = library_new(&chaos);
	bool drained = true;
	if (rage(&chaos)) {
		heal(&chaos);
		drained = drain(&chaos);
	}
	judge(&chaos, drained, result);
	invariant_counts(cluster->invariant, &result->counts);
	cluster->reached.counts[REACHED_STALE_READ] += ensemble_stale_reads(cluster->ensemble);
	result->reached = cluster->reached;
	result->virtual_us = cluster->agenda.now_us;
	result->steps = cluster->agenda.steps;
	result->faults = cluster->faults;
	result->tasks = chaos.tasks;
	result->fault_numbers = chaos.faults;
	result->strike_numbers = chaos.strikes;
	result->loss_numbers = chaos.losses;
	result->work_numbers = chaos.work;
	result->looks = chaos.looks;
	result->swarm = chaos.swarm;
	cluster_free(cluster);
	library_free(chaos.library);
}
