/* SPDX-License-Identifier: Apache-2.0 */
/*
 * worker.c: the entry points of the worker's step function, which dispatch events to the other files; see
 * core/worker.h.
 */
#include "core/worker.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "core/worker/state.h"

/* ---- creation and destruction ---- */

static void
init_worker(struct worker *worker, const struct worker_conf *conf)
{
	struct rec_worker *self = &worker->self;

	worker->name = xstrdup(conf->name);
	self->process.pid = conf->process.pid;
	self->process.start = conf->process.start;
	self->process.host = xstrdup(conf->process.host);
	self->process.boot = xstrdup(conf->process.boot);
	self->log = xstrdup(conf->log);
	self->version = xstrdup(conf->version);
	self->unenforced = xstrdup(conf->unenforced);
	self->location = xstrdup(conf->location);
	self->slots = conf->slots;
	self->labels = conf->labels;
	self->weight = conf->weight;
	capacity_init(worker, conf);
	worker->capacity.tasks_max = conf->tasks_max;
	if (conf->queues)
		register_queues(worker, conf->queues, conf->queue_count, NULL, NULL, NULL);
	worker_set_keys(worker, conf->keys);
	worker->lost_after_ms = conf->lost_after_ms;
	worker->stop.deadline_ms = conf->drain_deadline_ms;
	worker->stop.idle_exit_ms = conf->idle_exit_ms;
	worker->health.limits = conf->health;
	if (conf->health_command)
		health_await_command(worker);
	rng_seed(&worker->rng, conf->seed);
	worker->pause_ms = RETRY_MIN_MS;
	worker->finish.limit = FINISH_TASKS_MAX;
	worker->stop.by_ms = NEVER;
	worker->load.load1 = worker->load.cpu_busy = worker->load.run_queue = -1;
	worker->report.reported.load.load1 = -1;
	worker->recovery.wanted = true;
	worker->restore.tag = TAG_RESTORE;
	worker->log_tokens.derive = conf->derive_token;
	worker->batches.decode = conf->decode_batch;
}

struct worker *
worker_new(const struct worker_conf *conf)
{
	struct worker *worker = xcalloc(1, sizeof *worker);

	init_worker(worker, conf);
	return worker;
}

void
worker_free(struct worker *worker)
{
	struct plan plan = { 0 };

	if (!worker)
		return;
	worker->plan = &plan;
	while (worker->claims.count)
		claim_remove(worker, worker->claims.list[worker->claims.count - 1]);
	free(worker->claims.list);
	payload_free(worker);
	queue_hooks_free(worker);
	free(worker->log_tokens.list);
	capacity_clear(worker);
	recover_free(worker);
	resolved_free(&worker->resolved);
	resolved_free(&worker->reload.resolved);
	restore_check_free(&worker->restore);
	arena_free(&worker->holder.arena);
	register_forget_queues(worker);
	const char *const strings[] = { worker->name, worker->runner.process.host, worker->runner.process.boot,
		worker->self.process.host, worker->self.process.boot, worker->self.log, worker->self.pin,
		worker->self.version, worker->self.location, worker->self.unenforced };
	for (size_t i = 0; i < sizeof strings / sizeof *strings; i++)
		free((char *)strings[i]);
	free(worker);
	plan_free(&plan);
}

void
worker_view(const struct worker *worker, struct worker_view *view)
{
	const int *in_state = worker->claims.in_state;

	memset(view, 0, sizeof *view);
	view->registered = worker->reg.state == REG_DONE;
	view->draining = worker->draining;
	view->disk_full = worker->health.disk_full;
	view->unhealthy_reason = worker->health.unhealthy_reason[0] ? worker->health.unhealthy_reason : NULL;
	view->slots = worker->self.slots;
	view->running = in_state[CLAIM_RUNNING] + in_state[CLAIM_DOOMED];
	view->unstarted = in_state[CLAIM_SEEN] + in_state[CLAIM_READY] + in_state[CLAIM_MARKING];
	view->ending = in_state[CLAIM_OVER] + in_state[CLAIM_LEAVING] + in_state[CLAIM_QUARANTINED];
	for (int i = 0; i < worker->claims.count; i++)
		view->services +=
		    worker->claims.list[i]->state == CLAIM_RUNNING && claim_is_service(worker->claims.list[i]);
	view->kill_by_ms = worker->lease.kill_by_ms;
	view->wait = worker->wait;
}

/* ---- events ---- */

static void
on_hello(struct worker *worker, const struct core_event *event)
{
	if (worker->runner.exists) {
		if (strcmp(worker->inc, event->hello.inc) != 0) {
			plan_note(worker->plan, NOTE_ERROR,
			    "worker %s: another runner (incarnation %s) has replaced %s", worker->name,
			    event->hello.inc, worker->inc);
			step_exit(worker, EXIT_CONTESTED);
		}
		return;
	}
	worker->runner.process = event->hello.process;
	worker->runner.process.host = xstrdup(event->hello.process.host);
	worker->runner.process.boot = xstrdup(event->hello.process.boot);
	memcpy(worker->inc, event->hello.inc, sizeof worker->inc);
	worker->r = event->hello.r;
	worker->runner.exists = true;
	for (int i = 0; i < event->hello.count; i++) {
		const struct held_attempt *held = &event->hello.attempts[i];
		struct claim *claim = claim_add(worker, &held->claim, CLAIM_RUNNING);

		if (!claim)
			continue; /* the runner listed this claim twice */
		claim->adopted = worker->listing.withholds_lease = true;
		claim->in_runner = true;
		capacity_adopt(worker, claim, held->grant);
		if (held->ended)
			outcome_ended(worker, held->claim.n, &held->outcome);
	}
	if (event->hello.count)
		plan_note(worker->plan, NOTICE, "worker %s: the runner has %d tasks from an earlier coordinator",
		    worker->name, event->hello.count);
}

static void
on_queues(struct worker *worker, const struct core_event *event)
{
	int count = 0;

	while (event->queues.names[count])
		count++;
	register_queues(worker, event->queues.names, count, event->queues.unserved, event->queues.users,
	    event->queues.features);
}

static void
on_expired(struct worker *worker)
{
	worker->connected = false;
	worker->session = 0;
	if (worker->reg.state == REG_LEAVING || worker->reg.state == REG_LEFT) {
		step_exit(worker, 0); /* the expiry has deleted the worker's ephemeral znodes */
		return;
	}
	if (worker->reg.state == REG_DONE)
		plan_note(worker->plan, NOTE_WARNING, "worker %s: its ZooKeeper session has expired; registering again",
		    worker->name);
	register_begin(worker);
}

static void
on_connected(struct worker *worker, const struct core_event *event)
{
	if (worker->session && worker->session != event->session.id)
		on_expired(worker);
	worker->session = event->session.id;
	worker->reg.session_timeout_ms = event->session.timeout_ms;
	worker->reg.duplicate_at_ms = 0; /* an outage of the ensemble also prolongs the sessions of dead processes */
	worker->connected = false;       /* until use_connection() */
	/* Without a lease, claims may have been revoked in a history that a restore has undone. */
	if (worker->claims.count && !renew_holds(worker, true))
		restore_check_read_root(&worker->restore, 0, false);
}

static void
use_connection(struct worker *worker)
{
	worker->connected = true;
	worker->pause_ms = RETRY_MIN_MS;
	worker->listing.wanted = worker->drain.wanted = true;
	worker->drain.notified_ms = 0;
	queue_hooks_invalidate(worker, NULL);
	if (worker->reg.state == REG_NEEDED)
		worker->reg.at_ms = worker->now_ms;
	else if (worker->reg.state == REG_BLOCKED)
		/* the worker that held this name may have exited unnoticed while disconnected */
		register_holder_gone(worker);
}

/* Registers again from the restored report. The next listing compares the claims with the restored ones. */
static void
reload(struct worker *worker)
{
	const struct resolved *resolved = &worker->resolved;

	plan_note(worker->plan, NOTE_WARNING, "worker %s: " RESTORE_MESSAGE, worker->name);
	if (worker->reg.state > REG_DONE)
		return;
	/* A new coordinator process cannot know which claims its predecessor has run. */
	resolved_add(&worker->reload.resolved, 1, worker->reg.registered_once ? resolved->low : INT64_MAX);
	for (int i = 0; i < resolved->count; i++)
		resolved_add(&worker->reload.resolved, resolved->ranges[i].from, resolved->ranges[i].to);
	resolved_free(&worker->resolved);
	worker->claims.highest_n = 0;
	worker->reload.at_ms = worker->now_ms;
	worker->reload.busy = worker->listing.withholds_lease = worker->finish.relist = true;
	for (int i = 0; i < worker->claims.count; i++)
		worker->claims.list[i]->forgotten = true;
	register_begin(worker);
}

static bool
has_assignment_stat(const struct zk_reply *reply)
{
	const uint32_t tag = reply->tag;

	return reply->rc == RC_OK &&
	    (tag == TAG_OWN_REPORT || tag == TAG_VERIFY || tag == TAG_REGISTER || tag == TAG_LIST || tag == TAG_FINISH);
}

static void
on_reply(struct worker *worker, const struct zk_reply *reply)
{
	if (has_assignment_stat(reply))
		restore_check_note_own(&worker->restore, node_assignment(worker->name, worker->inc), &reply->stat);
	switch (reply->tag) {
	case TAG_SYNC:
	case TAG_DUPLICATE: /* the next attempt to register reads the outcome */
		break;
	case TAG_RESTORE:
		if (restore_check_reply(&worker->restore, reply, worker->now_ms))
			reload(worker);
		if (worker->restore.passed && !worker->connected)
			use_connection(worker);
		break;
	case TAG_OWN_REPORT:
	case TAG_HOLDER:
	case TAG_HOLDER_REPORT:
	case TAG_DUPLICATE_READ:
	case TAG_REGISTER:
	case TAG_NAME:
	case TAG_LOGKEY:
	case TAG_VERIFY:
		register_reply(worker, reply);
		break;
	case TAG_LEAVE:
	case TAG_FORGET:
	case TAG_LEFT_LIST:
	case TAG_LEFT_RETURN:
		deregister_reply(worker, reply);
		break;
	case TAG_LIST:
		listing_reply(worker, reply);
		break;
	case TAG_MARK:
		start_marked(worker, reply);
		break;
	case TAG_TASK:
	case TAG_BATCH:
	case TAG_RETRY:
	case TAG_CLASS:
		fetch_reply(worker, reply);
		break;
	case TAG_FINISH:
		finish_reply(worker, reply);
		break;
	case TAG_REPAIR:
	case TAG_CHILDREN:
	case TAG_CHILD:
		quarantine_reply(worker, reply);
		break;
	case TAG_ORDER:
		order_reply(worker, reply);
		break;
	case TAG_QUEUE:
		queue_hooks_reply(worker, reply);
		break;
	case TAG_DRAIN:
		drain_reply(worker, reply);
		break;
	case TAG_PROGRESS:
		progress_reply(worker, reply);
		break;
	case TAG_RENEW:
		renew_reply(worker, reply);
		break;
	default:
		recover_reply(worker, reply);
		break;
	}
}

static void
on_watch(struct worker *worker, const struct core_event *event)
{
	const struct node *node = &event->watch.node;

	if (node->kind == NODE_ASSIGNMENT && strcmp(node->inc, worker->inc) == 0)
		worker->listing.wanted = true;
	else if (node->kind == NODE_WORKER && worker->reg.state == REG_BLOCKED)
		register_holder_gone(worker);
	else if (node->kind == NODE_WORKER)
		worker->reg.name_wanted = true;
	else if (node->kind == NODE_QUEUE)
		queue_hooks_invalidate(worker, node->queue);
	else if (node->kind == NODE_LOGKEYS)
		log_tokens_publish(worker, node->queue);
	else if (node->kind == NODE_DRAIN_WORKER) {
		worker->drain.wanted = true;
		worker->drain.notified_ms = worker->now_ms;
	}
}

/* Lets each file send the requests that are needed and not already in flight. */
static void
drive_all(struct worker *worker)
{
	if (!worker->runner.exists) {
		if (worker->stop.wanted)
			step_exit(worker, 0);
		return;
	}
	drain_idle_drive(worker);
	if (!drain_drive(worker) || worker->exited)
		return;
	pause_drive(worker); /* after drain_drive(), so that an attempt is not resumed only to be stopped */
	if (worker->connected) {
		register_drive(worker);
		if (worker->exited || worker->reg.state > REG_DONE)
			return;
	}
	if (worker->reg.state != REG_DONE)
		return;
	if (worker->connected) {
		drain_read_drive(worker);
		listing_drive(worker);
		fetch_drive(worker);
		order_drive(worker);
	}
	health_drive(worker);
	failure_streak_drive(worker);
	if ((worker->health.disk_full || health_is_unhealthy(worker)) && worker->connected && worker->listing.done)
		claim_return_unstarted(worker, false);
	start_drive(worker);
	if (worker->connected) {
		finish_verify_drive(worker);
		progress_drive(worker);
		/* after start_drive() and progress_drive(), which may request separate znodes for claims */
		finish_drive(worker);
		recover_drive(worker);
		renew_drive(worker);
	}
}

static bool
counts_add_up(const struct claims *claims)
{
	int sum = 0;

	for (int state = 0; state < CLAIM_STATES; state++)
		sum += claims->in_state[state];
	return sum == claims->count;
}

void
worker_step(struct worker *worker, const struct core_event *event, struct plan *plan)
{
	worker->plan = plan;
	worker->now_ms = event->now_ms;
	worker->wall_ms = event->wall_ms;
	if (worker->exited)
		return;
	if (event->kind >= EV_RUNNER_HELLO && event->kind <= EV_RUNNER_PONG)
		worker->runner.seen_ms = worker->now_ms;
	restore_check_event(&worker->restore, event);
	switch (event->kind) {
	case EV_TICK:
		break;
	case EV_CONNECTED:
		on_connected(worker, event);
		break;
	case EV_DISCONNECTED:
		worker->connected = false;
		break;
	case EV_EXPIRED:
		on_expired(worker);
		break;
	case EV_REPLY:
		on_reply(worker, &event->reply);
		break;
	case EV_WATCH:
		on_watch(worker, event);
		break;
	case EV_STOP:
		drain_stop(worker);
		break;
	case EV_RUNNER_HELLO:
		on_hello(worker, event);
		break;
	case EV_RUNNER_STARTED:
		health_started(worker, event->attempt.n);
		break;
	case EV_RUNNER_ENDED:
		outcome_ended(worker, event->attempt.n, &event->attempt.outcome);
		break;
	case EV_RUNNER_PROGRESS:
		progress_received(worker, &event->progress);
		break;
	case EV_RUNNER_UNKILLABLE:
		health_unkillable(worker, event->unkillable.n, event->unkillable.pid);
		break;
	case EV_RUNNER_PAUSED:
		pause_begin(worker, event->attempt.n);
		break;
	case EV_QUEUES:
		on_queues(worker, event);
		break;
	case EV_HEALTH:
		health_set_problem(worker, event->health);
		break;
	case EV_RUNNER_PONG:
		worker->runner.ping_ms = 0;
		worker->runner.ping_logged = false;
		break;
	case EV_PROBED:
		if (worker->probe.arg && event->probed.arg == worker->probe.arg) {
			worker->probe.arg = 0;
			if (worker->reg.state == REG_PROBING)
				register_probed(worker, event->probed.dead);
			else
				recover_probed(worker, event->probed.dead);
		}
		break;
	case EV_SWEPT:
		recover_swept(worker, event->swept.inc);
		break;
	case EV_LOAD:
		health_load(worker, &event->load);
		break;
	case EV_CALL:
		break;
	}
	register_repair(worker);
	if (!worker->exited)
		restore_check_run(&worker->restore, plan, worker->now_ms);
	if (!worker->exited && !event->more)
		drive_all(worker);
	assert(counts_add_up(&worker->claims));
	assert(worker->claims.in_state[CLAIM_LEAVING] == worker->finish.count);
	assert(worker->finish.busy || worker->finish.unknown || worker->finish.count == 0);
}
