/* SPDX-License-Identifier: Apache-2.0 */
/* A simulated process (an actor): its lifecycle, clocks and steps, and the faults that can affect it. */
#include "cluster_parts.h"
#include "codec/json.h"
#include "core/model/restore_check.h"
#include "needs.h"
#include "requester.h"

#include <stdlib.h>
#include <string.h>

#define SPINS_MAX 2000 /* steps of one actor in one millisecond: more is a loop */

/* ---- small questions ---- */

const char *
actor_name(const struct actor *actor)
{
	return actor->name;
}
enum actor_kind
actor_kind(const struct actor *actor)
{
	return actor->kind;
}
bool
actor_up(const struct actor *actor)
{
	return actor->up;
}
struct client *
actor_client(const struct actor *actor)
{
	return actor->client;
}
struct user *
actor_user(struct actor *actor)
{
	return actor->user;
}
struct cluster *
actor_cluster(struct actor *actor)
{
	return actor->cluster;
}
uint64_t
actor_life(const struct actor *actor)
{
	return actor->life;
}
const char *
actor_host(const struct actor *actor)
{
	return actor->host;
}
const char *
actor_boot(const struct actor *actor)
{
	return actor->boot;
}

struct dispatcher *
actor_dispatcher(const struct actor *actor)
{
	return actor->kind == ACTOR_DISPATCHER && actor->up ? actor->state : NULL;
}

struct worker *
actor_worker(const struct actor *actor)
{
	return actor->kind == ACTOR_WORKER && actor->up ? actor->state : NULL;
}

int64_t
actor_now_ms(const struct actor *actor)
{
	int64_t now_us = actor->cluster->agenda.now_us;

	return (now_us + now_us / 1000 * actor->clock_ppm / 1000) / 1000 + actor->clock_ms;
}

int64_t
actor_wall_ms(const struct actor *actor)
{
	return ensemble_true_ms(actor->cluster->ensemble) + actor->wall_ms;
}

void
actor_jump(struct actor *actor, int64_t ms)
{
	reached(actor->cluster, REACHED_WALL_JUMP);
	actor->wall_ms += ms;
}

static bool
frozen(const struct actor *actor)
{
	return actor->up && actor->frozen_until_us > actor->cluster->agenda.now_us;
}

bool
actor_hold(struct actor *actor, agenda_fn *function, void *context, void *object, uint64_t arg)
{
	if (!frozen(actor))
		return false;
	if (actor->held_count == actor->held_room) {
		actor->held_room = actor->held_room ? actor->held_room * 2 : 16;
		actor->held = need(realloc(actor->held, (size_t)actor->held_room * sizeof *actor->held));
	}
	actor->held[actor->held_count++] = (struct held_event){ function, context, object, arg };
	return true;
}

static void
release_held(struct actor *actor)
{
	for (int i = 0; i < actor->held_count; i++) {
		const struct held_event *held = &actor->held[i];

		agenda_at(&actor->cluster->agenda, 0, held->function, held->context, held->object, held->arg);
	}
	actor->held_count = 0;
}

bool
process_alive(const struct cluster *cluster, int64_t pid)
{
	return pid > 0 && pid < cluster->alive_room && cluster->alive[pid];
}

void
process_ended(struct cluster *cluster, int64_t pid)
{
	if (pid > 0 && pid < cluster->alive_room)
		cluster->alive[pid] = false;
}

static struct process_id
process_new(struct actor *actor)
{
	struct cluster *cluster = actor->cluster;
	int64_t pid = ++cluster->next_pid;

	if (pid >= cluster->alive_room) {
		int64_t room = pid * 2 + 64;

		cluster->alive = need(realloc(cluster->alive, (size_t)room * sizeof *cluster->alive));
		memset(cluster->alive + cluster->alive_room, 0,
		    (size_t)(room - cluster->alive_room) * sizeof *cluster->alive);
		cluster->alive_room = room;
	}
	cluster->alive[pid] = true;
	return (struct process_id){
		.host = actor->host, .boot = actor->boot, .pid = pid, .start = (uint64_t)pid * 100
	};
}

static void
process_end(struct cluster *cluster, struct process_id *process)
{
	process_ended(cluster, process->pid);
	process->pid = 0;
}

/* ---- steps ---- */

static void wake(void *context, void *object, uint64_t arg);

static void
schedule_wake(struct actor *actor)
{
	struct cluster *cluster = actor->cluster;

	if (actor->plan.wake_ms == NEVER)
		return;
	int64_t at_us = cluster->agenda.now_us + (actor->plan.wake_ms - actor_now_ms(actor)) * 1000;
	if (at_us < cluster->agenda.now_us)
		at_us = cluster->agenda.now_us;
	/* An earlier tick will ask again. */
	if (actor->wake_us <= at_us)
		return;
	actor->wake_us = at_us;
	agenda_at(&cluster->agenda, at_us, wake, actor, NULL, ++actor->wake_generation);
}

static void
probed(void *context, void *object, uint64_t arg)
{
	struct actor *actor = context;
	const struct probe *probe = &actor->probes[arg];
	struct core_event event = { .kind = EV_PROBED, .probed = { .arg = probe->arg, .dead = probe->dead } };

	(void)object;
	if (probe->life != actor->life)
		return;
	if (actor_hold(actor, probed, context, NULL, arg))
		return;
	actor_event(actor, &event);
}

static void
probe(struct actor *actor, const struct effect *effect)
{
	struct agenda *agenda = &actor->cluster->agenda;
	const struct process_id *process = &effect->probe.process;
	int index = actor->probe_next++ % PROBES;
	bool dead = process->host && process->boot && strcmp(process->host, actor->host) == 0 &&
	    strcmp(process->boot, actor->boot) == 0 && !process_alive(actor->cluster, process->pid);

	actor->probes[index] = (struct probe){ effect->probe.arg, dead, actor->life };
	agenda_at(agenda, agenda->now_us + agenda_between(agenda, 20, 300), probed, actor, NULL, (uint64_t)index);
}

/* Remembers the recalls in a worker's listing of its own claims. */
static void
note_recalls(struct actor *actor, const struct core_event *event)
{
	const struct zk_reply *reply = &event->reply;

	if (event->kind != EV_REPLY || reply->kind != REQ_LIST || reply->rc != RC_OK ||
	    reply->node.kind != NODE_ASSIGNMENT || !runner_is(actor->runner, reply->node.inc))
		return;
	actor->recalled = need(realloc(actor->recalled, ((size_t)reply->child_count + 1) * sizeof *actor->recalled));
	actor->recalled_count = 0;
	for (int i = 0; i < reply->child_count; i++)
		if (reply->children[i].kind == NODE_ORDER && reply->children[i].verb == VERB_RELEASE)
			actor->recalled[actor->recalled_count++] = reply->children[i].n;
}

static void
check_not_recalled(struct actor *actor, const struct node *claim)
{
	for (int i = 0; i < actor->recalled_count; i++)
		if (actor->recalled[i] == claim->n)
			invariant_break(actor->cluster->invariant, "%s starts a task after it has read its recall",
			    actor->name);
}

static void
carry_out(struct actor *actor)
{
	struct cluster *cluster = actor->cluster;

	for (int i = 0; i < actor->plan.count; i++) {
		struct effect *effect = &actor->plan.effects[i];

		switch (effect->kind) {
		case FX_REQUEST:
			actor_request(actor, &effect->request);
			break;
		case FX_NOTE:
			if (effect->note.level == NOTE_ERROR) {
				cluster->errors++;
				if (cluster->quiet)
					invariant_break(cluster->invariant, "%s: %s", actor->name, effect->note.text);
			}
			cluster->restores += strstr(effect->note.text, RESTORE_MESSAGE) != NULL;
			cluster_say(cluster, "%s: note: %s", actor->name, effect->note.text);
			break;
		case FX_EXIT:
			actor->exiting = true;
			break;
		case FX_NEW_SESSION:
			client_new_session(actor->client);
			break;
		case FX_START:
			check_not_recalled(actor, &effect->start.claim);
			runner_effect(actor->runner, effect);
			break;
		case FX_REGISTERED:
		case FX_LEASE:
		case FX_THAW:
		case FX_KILL:
		case FX_WARN:
		case FX_LIMIT:
		case FX_FORGET:
		case FX_PING:
		case FX_SWEEP:
			runner_effect(actor->runner, effect);
			break;
		case FX_PROBE:
			probe(actor, effect);
			break;
		case FX_CANDIDATE:
			snprintf(actor->former, sizeof actor->former, "%s", effect->candidate);
			break;
		case FX_ANSWER:
			user_answer(actor->user, effect->answer);
			break;
		}
	}
}

static void actor_exit(struct actor *actor);

void
actor_event(struct actor *actor, struct core_event *event)
{
	struct cluster *cluster = actor->cluster;

	if (!actor->up || actor->exiting || !actor->step)
		return;
	if (actor->stepping)
		abort();
	event->now_ms = actor_now_ms(actor);
	event->wall_ms = actor_wall_ms(actor);
	if (event->now_ms != actor->spin_ms) {
		actor->spin_ms = event->now_ms;
		actor->spins = 0;
	} else if (event->kind == EV_TICK && ++actor->spins > SPINS_MAX) {
		invariant_break(cluster->invariant, "%s spins: it asks for more than %d ticks in one millisecond",
		    actor->name, SPINS_MAX);
		return;
	}
	/* As a coordinator that has heard several things at once: what it wants to do follows with the next event. */
	event->more = (event->kind == EV_RUNNER_STARTED || event->kind == EV_RUNNER_ENDED) && event->attempt.n % 2 == 0;
	if (actor->kind == ACTOR_WORKER)
		note_recalls(actor, event);
	actor->stepping = true;
	plan_reset(&actor->plan);
	actor->step(actor->state, event, &actor->plan);
	if (actor->user)
		requester_step(user_requester(actor->user), event, &actor->plan);
	actor->stepping = false;
	if (event->more)
		plan_wake(&actor->plan, event->now_ms);
	carry_out(actor);
	schedule_wake(actor);
	if (actor->exiting)
		actor_exit(actor);
}

static void
wake(void *context, void *object, uint64_t arg)
{
	struct actor *actor = context;
	struct core_event event = { .kind = EV_TICK };

	(void)object;
	if (actor->wake_generation != arg || !actor->up)
		return;
	if (actor_hold(actor, wake, actor, NULL, arg))
		return;
	actor->wake_us = INT64_MAX;
	actor_event(actor, &event);
}

/* ---- lives ---- */

static void
step_dispatcher(void *state, const struct core_event *event, struct plan *plan)
{
	dispatcher_step(state, event, plan);
}

static void
step_worker(void *state, const struct core_event *event, struct plan *plan)
{
	worker_step(state, event, plan);
}

static void
step_submitter(void *state, const struct core_event *event, struct plan *plan)
{
	submitter_step(state, event, plan);
}

static void
load_due(void *context, void *object, uint64_t arg)
{
	struct actor *actor = context;
	struct core_event event = { .kind = EV_LOAD };

	(void)object;
	if (!actor->up || actor->life != arg)
		return;
	if (!frozen(actor)) {
		event.load.load1 = 0.5;
		if (actor->cluster->conf.load_changes && actor->cluster->agenda.now_us / (5 * SECOND_US) % 2)
			event.load.load1 = 9;
		event.load.mem_total_bytes = UINT64_C(8) << 30;
		event.load.mem_free_bytes = UINT64_C(4) << 30;
		event.load.disk_free_bytes = UINT64_C(100) << 30;
		actor_event(actor, &event);
	}
	agenda_at(&actor->cluster->agenda, actor->cluster->agenda.now_us + 5 * SECOND_US, load_due, actor, NULL, arg);
}

static void
derive_token(const char *secret, const char *queue, char *token)
{
	snprintf(token, LOG_TOKEN_MAX + 1, "%s-%s", secret, queue);
}

static void
begin(struct actor *actor)
{
	struct cluster *cluster = actor->cluster;
	static const char *const queues[] = { "default", "second", "third" };
	uint64_t seed = rng_next(&cluster->agenda.rng);
	struct core_event tick = { .kind = EV_TICK };

	actor->up = true;
	actor->exiting = actor->told = false;
	actor->life++;
	actor->recalled_count = 0;
	actor->frozen_until_us = 0;
	actor->freezes++;
	actor->wake_us = INT64_MAX;
	actor->process = process_new(actor);
	if (actor->kind == ACTOR_DISPATCHER) {
		struct dispatcher_conf conf = { .name = actor->name,
			.host = actor->host,
			.pid = actor->process.pid,
			.boot = actor->boot,
			.start = actor->process.start,
			.former = actor->former[0] ? actor->former : NULL,
			.seed = seed,
			.max_rate = cluster->conf.max_rate,
			.tree_bytes = cluster->conf.tree_bytes };

		actor->state = need(dispatcher_new(&conf));
		actor->step = step_dispatcher;
	} else if (actor->kind == ACTOR_WORKER) {
		struct worker_conf conf = { .name = actor->name,
			.process = actor->process,
			.slots = cluster->conf.slots,
			.queues = queues,
			.queue_count = cluster->conf.several_queues ? 3 : 1,
			.lost_after_ms = cluster->conf.lost_after_ms,
			.drain_deadline_ms = 20000,
			.idle_exit_ms = cluster->conf.idle_exit_ms,
			.log = "127.0.0.1:1",
			.derive_token = derive_token,
			.decode_batch = batch_decode,
			.version = "0",
			.seed = seed };

		needs_worker(&conf, actor->name);
		actor->state = need(worker_new(&conf));
		worker_set_log_secret(actor->state, "secret");
		if (cluster->conf.with_queue_key && strstr(cluster->conf.with_queue_key, actor->name))
			worker_set_key_queue(actor->state, queues[0]);
		actor->step = step_worker;
	} else if (actor->kind == ACTOR_SUBMITTER) {
		actor->state = need(submitter_new(seed));
		actor->step = step_submitter;
	}
	if (actor->program)
		actor->on_start(actor);
	else
		actor->client =
		    client_new(cluster->ensemble, &actor_callbacks, actor, cluster->conf.session_timeout_ms);
	cluster_say(cluster, "%s: starts", actor->name);
	actor_event(actor, &tick);
	if (actor->kind == ACTOR_WORKER && actor->up) {
		runner_hello(actor->runner);
		load_due(actor, NULL, actor->life);
	}
}

/* The process is gone; its client is the caller's to end. */
void
actor_finish(struct actor *actor)
{
	actor->up = false;
	actor->life++;
	actor->wake_generation++;
	process_end(actor->cluster, &actor->process);
	release_held(actor);
	while (actor->pendings)
		pending_free(actor->pendings);
	if (actor->kind == ACTOR_DISPATCHER)
		dispatcher_free(actor->state);
	else if (actor->kind == ACTOR_WORKER)
		worker_free(actor->state);
	else if (actor->kind == ACTOR_SUBMITTER)
		submitter_free(actor->state);
	else if (actor->program)
		actor->on_finish(actor);
	actor->state = NULL;
	actor->client = NULL;
	if (actor->user)
		user_forget(actor->user);
}

static void
start_again(void *context, void *object, uint64_t arg)
{
	(void)object;
	(void)arg;
	actor_start(context);
}

/* By FX_EXIT. A worker's runner goes with its coordinator. */
static void
actor_exit(struct actor *actor)
{
	cluster_say(actor->cluster, "%s: exits", actor->name);
	if (actor->runner && runner_up(actor->runner)) {
		if (runner_running(actor->runner))
			cluster_say(actor->cluster, "%s: exits with %d attempts running", actor->name,
			    runner_running(actor->runner));
		runner_end(actor->runner, false);
		runner_sweep(actor->runner, "");
	}
	client_close(actor->client);
	actor_finish(actor);
	if (actor->cluster->healed && !actor->told)
		invariant_break(actor->cluster->invariant, "%s ends by itself, and everything is well", actor->name);
	else if (actor->cluster->healed)
		agenda_at(&actor->cluster->agenda, actor->cluster->agenda.now_us + SECOND_US, start_again, actor, NULL,
		    0);
}

static void
coordinator_due(void *context, void *object, uint64_t arg)
{
	struct actor *actor = context;

	(void)object;
	if (actor->up || actor->life != arg || !actor->runner || !runner_up(actor->runner))
		return;
	/* The runner starts it, after it has read what the one before has sent. */
	if (!runner_hold(actor->runner, coordinator_due, context, object, arg))
		begin(actor);
}

void
actor_start(struct actor *actor)
{
	if (actor->up)
		return;
	if (actor->runner && !runner_up(actor->runner)) {
		struct process_id process = process_new(actor);

		runner_begin(actor->runner, &process);
	}
	begin(actor);
}

void
actor_kill(struct actor *actor)
{
	struct agenda *agenda = &actor->cluster->agenda;

	if (!actor->up)
		return;
	cluster_fault(actor->cluster, "%s is killed", actor->name);
	client_kill(actor->client);
	actor_finish(actor);
	if (actor->runner && runner_up(actor->runner))
		agenda_at(agenda, agenda->now_us + agenda_between(agenda, 100000, 2 * SECOND_US), coordinator_due,
		    actor, NULL, actor->life);
}

void
actor_says(struct actor *actor, const char *text)
{
	if (actor->runner)
		runner_says(actor->runner, text);
}

void
actor_stop(struct actor *actor)
{
	struct core_event event = { .kind = EV_STOP };

	if (!actor->up || frozen(actor))
		return;
	cluster_say(actor->cluster, "%s: SIGTERM", actor->name);
	actor->told = true;
	actor_event(actor, &event);
}

static void
thaw(struct actor *actor)
{
	actor->freezes++;
	actor->frozen_until_us = 0;
	cluster_say(actor->cluster, "%s: goes on", actor->name);
	client_stop(actor->client, false);
	release_held(actor);
}

static void
thaw_due(void *context, void *object, uint64_t arg)
{
	struct actor *actor = context;

	(void)object;
	if (actor->up && actor->freezes == arg)
		thaw(actor);
}

void
actor_freeze(struct actor *actor, int64_t until_us)
{
	if (!actor->up || frozen(actor))
		return;
	cluster_fault(actor->cluster, "%s is stopped", actor->name);
	if (until_us - actor->cluster->agenda.now_us > actor->cluster->conf.session_timeout_ms * INT64_C(1000))
		reached(actor->cluster, REACHED_PAUSED_BEYOND_SESSION);
	actor->frozen_until_us = until_us;
	client_stop(actor->client, true);
	agenda_at(&actor->cluster->agenda, until_us, thaw_due, actor, NULL, ++actor->freezes);
}

void
actor_freeze_runner(struct actor *actor, int64_t until_us)
{
	if (!actor->runner || !runner_up(actor->runner))
		return;
	cluster_fault(actor->cluster, "the runner of %s is stopped", actor->name);
	runner_freeze(actor->runner, until_us);
}

void
actor_kill_runner(struct actor *actor)
{
	if (!actor->runner || !runner_up(actor->runner) || !actor->up || frozen(actor))
		return;
	cluster_fault(actor->cluster, "the runner of %s is killed", actor->name);
	/* The coordinator finds and kills what is left before it exits. */
	runner_end(actor->runner, false);
	runner_sweep(actor->runner, "");
	client_close(actor->client);
	actor_finish(actor);
}

void
actor_kill_both(struct actor *actor)
{
	actor_kill_but_tasks(actor, 0);
}

void
actor_kill_but_tasks(struct actor *actor, int64_t until_us)
{
	if (!actor->runner || !runner_up(actor->runner))
		return;
	cluster_fault(actor->cluster, "%s and its runner are killed", actor->name);
	if (until_us)
		runner_end_undying(actor->runner, until_us);
	else
		runner_end(actor->runner, true);
	if (actor->up) {
		client_kill(actor->client);
		actor_finish(actor);
	}
}

void
actor_reboot(struct actor *actor)
{
	cluster_fault(actor->cluster, "the machine of %s restarts", actor->name);
	if (actor->runner) {
		runner_end(actor->runner, false);
		runner_sweep(actor->runner, "");
	}
	if (actor->up) {
		client_kill(actor->client);
		actor_finish(actor);
	}
	snprintf(actor->boot, sizeof actor->boot, "boot-%s-%d", actor->name, ++actor->reboots);
}

static void
heal_actor(struct actor *actor)
{
	if (frozen(actor))
		thaw(actor);
	if (actor->runner)
		runner_thaw(actor->runner);
	if (!actor->up && !(actor->runner && runner_up(actor->runner)))
		actor_start(actor);
}

void
cluster_heal(struct cluster *cluster)
{
	cluster->healed = true;
	ensemble_heal(cluster->ensemble);
	for (int i = 0; i < cluster->actor_count; i++)
		heal_actor(cluster->actors[i]);
}
