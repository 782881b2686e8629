/* SPDX-License-Identifier: Apache-2.0 */
/* The kinds of simulated faults. The target and the duration of a fault are chosen at random when it is injected. */
#include "chaos_parts.h"

#define SLOW_MOST 40 /* times as slow; a fsync of 2 s on a disk that takes 50 ms otherwise */

static struct actor *
anyone(struct chaos *chaos, struct rng *rng)
{
	return chaos->cluster->actors[rng_below(rng, (uint64_t)chaos->cluster->actor_count - 1)];
}

static int64_t
now_us(const struct chaos *chaos)
{
	return chaos->cluster->agenda.now_us;
}

static void
start_due(void *context, void *object, uint64_t arg)
{
	(void)context;
	(void)arg;
	actor_start(object);
}

/* From at once to half a minute: before and after sessions and leases end. */
static void
start_later(struct chaos *chaos, struct rng *rng, struct actor *actor)
{
	int64_t most_us = odds(rng, 60) ? 2 * SECOND_US : 45 * SECOND_US;

	agenda_at(&chaos->cluster->agenda, now_us(chaos) + pick(rng, 1000, most_us), start_due, NULL, actor, 0);
}

/* ---- networks and sessions ---- */

static int64_t
silent_until(struct chaos *chaos, struct rng *rng)
{
	return now_us(chaos) + span(rng, SECOND_US / 4, chaos->swarm.longest_s * SECOND_US);
}

static void
of_network(struct chaos *chaos, struct rng *rng, enum fault fault)
{
	struct cluster *cluster = chaos->cluster;
	struct actor *actor = anyone(chaos, rng);
	static const char *const words[] = {
		[FAULT_CUT] = "connection of %s breaks",
		[FAULT_SILENCE] = "network of %s is silent",
		[FAULT_DEAF] = "%s hears nothing",
		[FAULT_MUTE] = "nobody hears %s",
		[FAULT_EXPIRE] = "session of %s is ended",
	};

	if (!actor_up(actor))
		return;
	struct client *client = actor_client(actor);
	if (fault == FAULT_EXPIRE && odds(rng, 50)) {
		cluster_fault(cluster, "session of %s is not restored", actor_name(actor));
		client_orphan(client);
		return;
	}
	cluster_fault(cluster, words[fault], actor_name(actor));
	if (fault == FAULT_CUT)
		client_cut(client);
	else if (fault == FAULT_SILENCE)
		client_silence(client, silent_until(chaos, rng));
	else if (fault == FAULT_DEAF)
		client_deafen(client, silent_until(chaos, rng));
	else if (fault == FAULT_MUTE)
		client_mute(client, silent_until(chaos, rng));
	else
		client_expire(client);
}

/* ---- servers ---- */

static void
slow_over(void *context, void *object, uint64_t arg)
{
	(void)object;
	(void)arg;
	fault_fast(context);
}

void
fault_fast(struct chaos *chaos)
{
	struct ensemble_conf *conf = ensemble_conf(chaos->cluster->ensemble);

	if (!chaos->slow)
		return;
	cluster_say(chaos->cluster, "the ensemble is fast again");
	conf->slow_by = 0;
	conf->lag_us = chaos->fast.lag_us;
	chaos->slow = false;
}

static void
slow(struct chaos *chaos, struct rng *rng)
{
	struct ensemble_conf *conf = ensemble_conf(chaos->cluster->ensemble);

	if (chaos->slow)
		return;
	cluster_fault(chaos->cluster, "the ensemble is slow");
	chaos->slow = true;
	chaos->fast = *conf;
	conf->slow_by = pick(rng, 2, SLOW_MOST);
	if (odds(rng, 50))
		conf->lag_us = pick(rng, 0, 5 * SECOND_US);
	agenda_at(&chaos->cluster->agenda, now_us(chaos) + span(rng, SECOND_US / 4, chaos->swarm.longest_s * SECOND_US),
	    slow_over, chaos, NULL, 0);
}

/* Nobody is served until there is a new leader; what the old one had not ordered is lost. */
static void
election(struct chaos *chaos, struct rng *rng)
{
	struct cluster *cluster = chaos->cluster;

	if (ensemble_in_flight(cluster->ensemble))
		reached(cluster, REACHED_ELECTION_IN_FLIGHT);
	ensemble_outage(cluster->ensemble, now_us(chaos) + span(rng, 20000, 4 * SECOND_US));
}

static void
of_servers(struct chaos *chaos, struct rng *rng, enum fault fault)
{
	struct cluster *cluster = chaos->cluster;
	int servers = cluster->conf.ensemble.servers;

	switch (fault) {
	case FAULT_STALL:
		if (servers < 2)
			return;
		cluster_fault(cluster, "a server is cut off");
		server_stall(cluster->ensemble, (int)pick(rng, 1, servers - 1),
		    now_us(chaos) + span(rng, SECOND_US / 4, chaos->swarm.longest_s * SECOND_US));
		break;
	case FAULT_ELECTION:
		cluster_fault(cluster, "the servers' leader changes");
		election(chaos, rng);
		break;
	case FAULT_OUTAGE:
		cluster_fault(cluster, "the ensemble is down");
		ensemble_outage(cluster->ensemble,
		    now_us(chaos) + span(rng, 10000, 5 * chaos->swarm.longest_s * SECOND_US));
		break;
	default:
		slow(chaos, rng);
		break;
	}
}

/* ---- processes ---- */

static void
all_dispatchers(struct chaos *chaos, struct rng *rng)
{
	struct cluster *cluster = chaos->cluster;

	for (int i = 0; i < cluster->actor_count; i++)
		if (actor_kind(cluster->actors[i]) == ACTOR_DISPATCHER && actor_up(cluster->actors[i])) {
			actor_kill(cluster->actors[i]);
			start_later(chaos, rng, cluster->actors[i]);
		}
}

static void
of_dispatchers(struct chaos *chaos, struct rng *rng, enum fault fault)
{
	struct actor *leader = cluster_leader(chaos->cluster), *actor = any(chaos, rng, ACTOR_DISPATCHER);

	if (fault == FAULT_ALL_DISPATCHERS) {
		all_dispatchers(chaos, rng);
		return;
	}
	if (leader && odds(rng, 60))
		actor = leader;
	if (fault == FAULT_KILL_DISPATCHER)
		actor_kill(actor);
	else
		actor_stop(actor);
	start_later(chaos, rng, actor);
}

static void
of_workers(struct chaos *chaos, struct rng *rng, enum fault fault)
{
	struct actor *actor = any(chaos, rng, ACTOR_WORKER);

	switch (fault) {
	case FAULT_KILL_COORDINATOR:
		actor_kill(actor);
		return;
	case FAULT_KILL_RUNNER:
		actor_kill_runner(actor);
		break;
	case FAULT_KILL_BOTH:
		actor_kill_both(actor);
		break;
	case FAULT_REBOOT:
		actor_reboot(actor);
		break;
	default:
		actor_stop(actor);
		if (odds(rng, 20))
			actor_stop(actor);
		break;
	}
	start_later(chaos, rng, actor);
}

static void
freeze(struct chaos *chaos, struct rng *rng, enum fault fault)
{
	int64_t until_us = now_us(chaos) + span(rng, 10000, chaos->swarm.longest_s * SECOND_US);
	struct actor *actor = fault == FAULT_FREEZE ? anyone(chaos, rng) : any(chaos, rng, ACTOR_WORKER);

	if (fault != FAULT_FREEZE_RUNNER)
		actor_freeze(actor, until_us);
	if (fault != FAULT_FREEZE)
		actor_freeze_runner(actor, until_us);
}

/* ---- others ---- */

static void
wall(struct chaos *chaos, struct rng *rng)
{
	struct actor *actor = anyone(chaos, rng);
	int64_t ms = span(rng, 1, INT64_C(400) * 24 * 3600 * 1000) * (odds(rng, 50) ? 1 : -1);

	if (odds(rng, 40)) {
		cluster_fault(chaos->cluster, "the servers' wall clock jumps by %lld ms", (long long)ms);
		reached(chaos->cluster, REACHED_SERVERS_JUMP);
		invariant_jumped(chaos->cluster->invariant);
		ensemble_jump(chaos->cluster->ensemble, ms);
	} else {
		cluster_fault(chaos->cluster, "the wall clock of %s jumps by %lld ms", actor_name(actor),
		    (long long)ms);
		actor_jump(actor, ms);
	}
}

static void
freeze_leader_due(void *context, void *object, uint64_t arg)
{
	struct cluster *cluster = context;
	struct actor *leader = cluster_leader(cluster);

	(void)object;
	if (leader && !cluster->healed)
		actor_freeze(leader, cluster->agenda.now_us + (int64_t)arg);
}

/* A worker is cut off and returns at about the time at which the leader gives up waiting, while the leader is stopped
 * for a moment: what it does then it does before it hears of the return. */
static void
late_return(struct chaos *chaos, struct rng *rng)
{
	struct cluster *cluster = chaos->cluster;
	struct actor *actor = any(chaos, rng, ACTOR_WORKER);
	int64_t wait_us = cluster->conf.lost_after_ms * 1000,
		session_us = cluster->conf.session_timeout_ms * INT64_C(1000);

	if (!actor_up(actor))
		return;
	cluster_fault(cluster, "network of %s is silent until it is about to be given up", actor_name(actor));
	/* The session ends after two thirds to all of its timeout. */
	int64_t back_us = now_us(chaos) + wait_us + pick(rng, session_us * 2 / 3, session_us + 500000);
	client_silence(actor_client(actor), back_us);
	int64_t pause_us = pick(rng, session_us / 8, session_us * 6 / 10);
	agenda_at(&cluster->agenda, back_us - pick(rng, 0, pause_us / 2), freeze_leader_due, cluster, NULL,
	    (uint64_t)pause_us);
}

/* ---- restores ---- */

/*
 * The guarantees need a daemon that ran through the restore, and do not cover a daemon that cannot notice it and acts
 * before it is recorded. A restore therefore happens only while the daemons run and the leader is connected. Until it
 * is recorded, no fault begins, and daemons that were cut off stay so.
 */
#define RECORD_POLL_US (SECOND_US / 10)
#define RECORD_TIMEOUTS 15 /* a restore that has lost nothing is never recorded */

static bool
is_daemon(const struct actor *actor)
{
	return actor_kind(actor) == ACTOR_DISPATCHER || actor_kind(actor) == ACTOR_WORKER;
}

static void
await_record(void *context, void *object, uint64_t until_us)
{
	struct chaos *chaos = context;
	struct cluster *cluster = chaos->cluster;

	(void)object;
	if (cluster_root(cluster).restored_ms != chaos->restored_ms || now_us(chaos) >= (int64_t)until_us) {
		chaos->restore = RESTORE_NONE;
		return;
	}
	for (int i = 0; i < cluster->actor_count; i++)
		if (chaos->absent >> i & 1 && actor_up(cluster->actors[i]))
			client_silence(actor_client(cluster->actors[i]), now_us(chaos) + 2 * RECORD_POLL_US);
	agenda_at(&cluster->agenda, now_us(chaos) + RECORD_POLL_US, await_record, chaos, NULL, until_us);
}

/*
 * Returns whether a restore would lose submissions that the leader has not witnessed yet by setting its candidate
 * (PROTOCOL.md, "Restores"). The guarantees exclude this case, because the leader may not notice such a restore.
 */
static bool
loses_recent_submissions(const struct cluster *cluster, const struct actor *leader)
{
	const struct znode *candidates = tree_find(ensemble_tree(cluster->ensemble), SIM_ROOT "/candidates");
	struct invariant_counts copied;
	struct invariant_counts now;

	for (const struct znode *candidate = candidates->children; candidate; candidate = candidate->next)
		if (candidate->stat.owner == client_session(actor_client(leader)) &&
		    candidate->stat.mzxid > cluster->backup.zxid)
			return false;

	invariant_counts(cluster->backup.invariant, &copied);
	invariant_counts(cluster->invariant, &now);
	return now.accepted > copied.accepted;
}

static void
restore_due(void *context, void *object, uint64_t arg)
{
	struct chaos *chaos = context;
	struct cluster *cluster = chaos->cluster;
	const struct actor *leader = cluster_leader(cluster);
	struct rng rng = rng_of(chaos->conf->seed, 'r', arg);
	const int64_t until_us = now_us(chaos) + span(&rng, SECOND_US / 4, 60 * SECOND_US);
	const int64_t end_us = until_us + RECORD_TIMEOUTS * INT64_C(1000) * cluster->conf.session_timeout_ms;
	bool possible = !cluster->healed && leader && client_knows_all(actor_client(leader));

	(void)object;
	chaos->absent = 0;
	for (int i = 0; i < cluster->actor_count && possible; i++) {
		const struct actor *actor = cluster->actors[i];

		possible = !is_daemon(actor) || actor_up(actor);
		if (possible && is_daemon(actor) && actor != leader && !client_knows_all(actor_client(actor)))
			chaos->absent |= UINT64_C(1) << i;
	}
	if (!possible || loses_recent_submissions(cluster, leader)) {
		if (!cluster->healed)
			agenda_at(&cluster->agenda, now_us(chaos) + SECOND_US / 3, restore_due, chaos, NULL, arg);
		return;
	}
	cluster_restore(cluster, until_us, odds(&rng, 30));
	chaos->restore = RESTORE_UNRECORDED;
	chaos->restored_ms = cluster_root(cluster).restored_ms;
	await_record(chaos, NULL, (uint64_t)end_us);
}

/* Sometimes the previous copy is restored once more. The checks of calls to libzkq do not expect restores. */
static void
plan_restore(struct chaos *chaos, struct rng *rng)
{
	struct cluster *cluster = chaos->cluster;

	if (chaos->restore != RESTORE_NONE || chaos->library || !cluster_leader(cluster))
		return;
	if (!cluster->backup.ensemble || odds(rng, 70))
		cluster_back_up(cluster);
	chaos->restore = RESTORE_COPIED;
	agenda_at(&cluster->agenda, now_us(chaos) + span(rng, 10000, 120 * SECOND_US), restore_due, chaos, NULL,
	    rng_next(rng));
}

void
fault_do(struct chaos *chaos, struct rng *rng, enum fault fault)
{
	if (chaos->restore == RESTORE_UNRECORDED)
		return;
	switch (fault) {
	case FAULT_CUT:
	case FAULT_SILENCE:
	case FAULT_DEAF:
	case FAULT_MUTE:
	case FAULT_EXPIRE:
		of_network(chaos, rng, fault);
		break;
	case FAULT_STALL:
	case FAULT_ELECTION:
	case FAULT_OUTAGE:
	case FAULT_SLOW:
		of_servers(chaos, rng, fault);
		break;
	case FAULT_KILL_DISPATCHER:
	case FAULT_STOP_DISPATCHER:
	case FAULT_ALL_DISPATCHERS:
		of_dispatchers(chaos, rng, fault);
		break;
	case FAULT_KILL_COORDINATOR:
	case FAULT_KILL_RUNNER:
	case FAULT_KILL_BOTH:
	case FAULT_REBOOT:
	case FAULT_DRAIN:
		of_workers(chaos, rng, fault);
		break;
	case FAULT_KILL_SUBMITTER: {
		struct actor *actor = any(chaos, rng, chaos->library ? ACTOR_PROGRAM : ACTOR_SUBMITTER);

		actor_kill(actor);
		start_later(chaos, rng, actor);
		break;
	}
	case FAULT_FREEZE:
	case FAULT_FREEZE_RUNNER:
	case FAULT_FREEZE_HOST:
		freeze(chaos, rng, fault);
		break;
	case FAULT_WALL:
		wall(chaos, rng);
		break;
	case FAULT_LATE_RETURN:
		late_return(chaos, rng);
		break;
	case FAULT_BY_HAND:
		person_delete_ephemeral(chaos->cluster, rng);
		break;
	case FAULT_RESTORE:
		plan_restore(chaos, rng);
		break;
	case FAULT_KINDS:
		break;
	}
}

void
fault_strike(struct chaos *chaos, struct rng *rng, struct actor *actor)
{
	struct cluster *cluster = chaos->cluster;

	if (!actor_up(actor) || chaos->restore == RESTORE_UNRECORDED)
		return;
	switch (pick(rng, 0, 7)) {
	case 0:
		cluster_fault(cluster, "connection of %s breaks, which has just written", actor_name(actor));
		client_cut(actor_client(actor));
		break;
	case 1:
		cluster_fault(cluster, "session of %s is ended, which has just written", actor_name(actor));
		client_expire(actor_client(actor));
		break;
	case 2:
		actor_freeze(actor, now_us(chaos) + span(rng, 10000, chaos->swarm.longest_s * SECOND_US));
		break;
	case 3:
		cluster_fault(cluster, "network of %s is silent, which has just written", actor_name(actor));
		client_silence(actor_client(actor), silent_until(chaos, rng));
		break;
	case 4:
		cluster_fault(cluster, "%s hears nothing, which has just written", actor_name(actor));
		client_deafen(actor_client(actor), silent_until(chaos, rng));
		break;
	case 5:
		cluster_fault(cluster, "the servers' leader changes; %s has just written", actor_name(actor));
		election(chaos, rng);
		break;
	case 6:
		if (actor_kind(actor) == ACTOR_WORKER) {
			actor_kill_both(actor);
			start_later(chaos, rng, actor);
			break;
		}
		/* fall through */
	default:
		actor_kill(actor);
		if (actor_kind(actor) != ACTOR_WORKER)
			start_later(chaos, rng, actor);
		break;
	}
}
