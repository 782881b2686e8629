/* SPDX-License-Identifier: Apache-2.0 */
/*
 * register.c: registers the worker. A registration first reads the assignment znode and workers/<w>, and then writes
 * everything in one transaction. After any failure or lost reply, it starts over with the reads.
 *
 * A worker whose access key is valid for one queue cannot create its assignment znode. Until the leader has done that
 * (core/leader/admit.c), its transaction writes only workers/<w>.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "core/worker/state.h"

#define BLOCKED_HERE_MS 1000  /* interval for probing a process on this host that holds the name */
#define BLOCKED_AWAY_MS 10000 /* interval for a holder on another host; a fallback, because a watch reports its exit */
#define NO_TREE_MS 500
#define ADMIT_MS 250     /* interval for repeating the request for an assignment znode; well below any lost_after */
#define REFUSED_MS 10000 /* retry interval after permission was denied */

void
register_begin(struct worker *worker)
{
	worker->reg.state = REG_NEEDED;
	worker->reg.at_ms = worker->now_ms;
	worker->reg.unknown = false;
	worker->holder.no_live_r = 0;
	worker->probe.arg = 0;
	listing_reset(worker);
	recover_restart(worker);
}

void
register_forget_queues(struct worker *worker)
{
	struct rec_worker *self = &worker->self;

	while (self->queue_count > 0)
		free((char *)self->queues[--self->queue_count]);
	free((void *)self->queues);
	free((char *)self->unserved);
	free((char *)self->users);
	free((char *)self->features);
	self->queues = NULL;
	self->unserved = self->users = self->features = NULL;
}

static bool
same_text(const char *a, const char *b)
{
	return strcmp(a ? a : "", b ? b : "") == 0;
}

void
register_queues(struct worker *worker, const char *const *names, int count, const char *unserved, const char *users,
    const char *features)
{
	struct rec_worker *self = &worker->self;
	bool unchanged = self->queues && count == self->queue_count && same_text(self->unserved, unserved) &&
	    same_text(self->users, users) && same_text(self->features, features);

	assert(count >= 0);
	for (int i = 0; i < count && unchanged; i++)
		unchanged = strcmp(self->queues[i], names[i]) == 0;
	if (unchanged)
		return;
	register_forget_queues(worker);
	self->unserved = xstrdup(unserved);
	self->users = xstrdup(users);
	self->features = xstrdup(features);
	const char **queues = xcalloc((size_t)count, sizeof *queues);
	self->queues = queues;
	for (; self->queue_count < count; self->queue_count++)
		queues[self->queue_count] = xstrdup(names[self->queue_count]);
	worker->reg.record_sent = false;
}

void
worker_set_server(struct worker *worker, const char *pin, int occupied_port)
{
	worker->self.occupied_port = occupied_port; /* known before the first registration */
	if (same_text(worker->self.pin, pin))
		return;
	free((char *)worker->self.pin);
	worker->self.pin = xstrdup(pin);
	worker->reg.record_sent = false;
}

void
worker_set_key_queue(struct worker *worker, const char *queue)
{
	assert(strlen(queue) <= QUEUE_NAME_MAX);
	strcpy(worker->reg.key_queue, queue);
}

/*
 * Handles a permission error. The worker ends its session, so that the leader does not assign tasks that it could never
 * read. Running tasks continue for as long as their lease allows.
 */
static void
handle_denied(struct worker *worker)
{
	if (!worker->reg.refused_logged)
		plan_note(worker->plan, NOTE_DENIED, "worker %s: is not allowed to register; retrying every %d s",
		    worker->name, REFUSED_MS / 1000);
	worker->reg.refused_logged = true;
	worker->reg.refused_until_ms = worker->now_ms + REFUSED_MS;
	register_begin(worker);
	if (worker->reg.session && worker->reg.session == worker->session)
		plan_effect(worker->plan, FX_NEW_SESSION);
	worker->reg.session = 0;
}

void
register_repair(struct worker *worker)
{
	const bool denied = worker->reg.refused, lost = worker->reg.lost;

	worker->reg.refused = worker->reg.lost = false;
	if (worker->reg.state == REG_DONE && denied)
		handle_denied(worker);
	else if (worker->reg.state == REG_DONE && lost)
		register_begin(worker);
}

void
register_holder_gone(struct worker *worker)
{
	worker->reg.state = REG_NEEDED;
	worker->reg.at_ms = worker->now_ms;
}

static void
retry_later(struct worker *worker, int64_t pause_ms)
{
	worker->reg.state = REG_NEEDED;
	worker->reg.at_ms = worker->now_ms + pause_ms;
}

static void
handle_contested(struct worker *worker, uint32_t r)
{
	plan_note(worker->plan, NOTE_ERROR,
	    "worker %s: another coordinator uses registration %u of incarnation %s; this coordinator "
	    "(registration %u) is exiting",
	    worker->name, r, worker->inc, worker->r);
	step_exit(worker, EXIT_CONTESTED);
}

static void
on_report_missing(struct worker *worker)
{
	worker->assignment.exists = false;
	worker->assignment.r = 0;
	worker->listing.withholds_lease |= worker->claims.count > 0;
	finish_resolve_unknown(worker, NULL);
	/*
	 * Record all claim numbers seen so far as resolved. The leader continues numbering from the report, so they are
	 * never reused.
	 */
	resolved_add(&worker->resolved, 1, worker->claims.highest_n);
}

/*
 * Processes the report stored in the assignment znode, which also shows whether a finish transaction with a lost reply
 * was committed. Returns false if another coordinator has taken over, so that this one must exit.
 */
static bool
on_report_read(struct worker *worker, const struct zk_reply *reply)
{
	assert(reply->rc == RC_OK);
	worker->assignment.exists = true;
	worker->assignment.version = reply->stat.version;
	if (reply->bad || reply->record.kind != REC_REPORT) {
		plan_note(worker->plan, NOTE_WARNING, "worker %s: its report in ZooKeeper is unreadable; rewriting it",
		    worker->name);
		worker->assignment.r = 0;
		finish_resolve_unknown(worker, NULL);
		return true;
	}
	const struct rec_report *report = &reply->record.report;
	if (report->r > worker->r) {
		handle_contested(worker, report->r);
		return false;
	}
	if (report->initial) {
		on_report_missing(worker);
		worker->assignment.exists = true;
		return true;
	}
	worker->assignment.r = report->r;
	report_note_mtime(worker, report->at_wall_ms + report->clock_ahead_ms, reply->stat.mtime_ms, 0);
	if (!worker->reg.registered_once || worker->reload.busy) {
		/*
		 * Resume from the report that a restore has brought back, or that was written before this coordinator
		 * process restarted. That includes lost_after, which must not change within an incarnation.
		 */
		resolved_load(&worker->resolved, report);
		if (report->lost_after_ms >= lease_smallest_lost_after())
			worker->lost_after_ms = report->lost_after_ms;
	}
	finish_resolve_unknown(worker, report);
	return true;
}

/* ---- register transaction ---- */

static struct record
describe_self(const struct worker *worker)
{
	struct record record = { .kind = REC_WORKER, .worker = worker->self };

	memcpy(record.worker.inc, worker->inc, sizeof worker->inc);
	record.worker.r = worker->r;
	record.worker.at_wall_ms = worker->wall_ms;
	return record;
}

static void
send_registration(struct worker *worker)
{
	struct plan *plan = worker->plan;
	struct effect *effect = plan_effect(plan, FX_REGISTERED);

	assert(worker->reg.state == REG_READING || worker->reg.state == REG_PROBING);
	/* This transaction sets the report, so no other one that does may be in flight. */
	assert(!worker->finish.busy);
	assert(worker->runner.exists && worker->self.queues);
	worker->r++;
	effect->lease.r = worker->r;
	effect->lease.kill_by_ms = worker->lease.kill_by_ms;

	struct record record = describe_self(worker), report = { .kind = REC_REPORT };
	worker->reg.record_sent = true;
	worker->reg.requesting = worker->reg.key_queue[0] && !worker->assignment.exists;
	if (worker->reg.requesting) {
		record.worker.key_queue = worker->reg.key_queue;
		record.worker.lost_after_ms = worker->lost_after_ms;
	} else {
		report_write(worker, &report.report, &worker->resolved);
		worker->report.pending.first = true;
	}

	struct zk_request *multi = plan_multi(plan, "register", TAG_REGISTER, 0);
	struct node name = node_of_worker(NODE_WORKER, worker->name);
	if (worker->reg.duplicate_exists)
		add_delete(plan, multi, node_duplicate(worker->name, worker->inc), ANY_VERSION);
	if (worker->reg.del_holder)
		add_delete(plan, multi, name, ANY_VERSION);
	if (worker->reg.del_live)
		add_delete(plan, multi, node_live(worker->name, worker->holder.inc, worker->holder.r), ANY_VERSION);
	add_create(plan, multi, name, CREATE_EPHEMERAL, &record);
	worker->reg.state = REG_SENT;
	worker->reg.unknown = !worker->reg.requesting;
	if (worker->reg.requesting)
		return;
	struct node assignment = node_assignment(worker->name, worker->inc);
	if (worker->assignment.exists)
		add_set(plan, multi, assignment, worker->assignment.version, &report);
	else
		add_create(plan, multi, assignment, 0, &report);
	add_create(plan, multi, node_live(worker->name, worker->inc, worker->r), CREATE_EPHEMERAL, NULL);
}

/*
 * Returns whether the process was started on this machine since its last boot. Only such a process can be proved dead,
 * because the same host name with another boot id may belong to another machine.
 */
static bool
is_of_this_boot(const struct worker *worker, const struct process_id *process)
{
	return process->host && process->boot && strcmp(process->host, worker->self.process.host) == 0 &&
	    strcmp(process->boot, worker->self.process.boot) == 0;
}

/* Registers the worker, replacing the workers/<w> of a dead incarnation or an earlier session. */
static void
take_over(struct worker *worker)
{
	const struct holder *holder = &worker->holder;

	assert(holder->exists);
	worker->reg.del_holder = true;
	worker->reg.del_live = !worker->holder.bad && holder->r > 0 && holder->inc[0] &&
	    !(holder->r == worker->holder.no_live_r && strcmp(holder->inc, worker->holder.no_live_inc) == 0);
	send_registration(worker);
}

/*
 * Creates workers/<w>.<inc>, by which clients learn of this machine. That waits until the holder cannot be this
 * worker's own run from before a reboot. A server ends a session at most one tick, or half a timeout, late.
 */
static void
announce_duplicate(struct worker *worker)
{
	struct registration *reg = &worker->reg;

	if (!reg->duplicate_at_ms)
		reg->duplicate_at_ms = worker->now_ms + reg->session_timeout_ms * 3LL / 2;
	if (worker->now_ms < reg->duplicate_at_ms) {
		if (reg->duplicate_at_ms < reg->at_ms)
			reg->at_ms = reg->duplicate_at_ms;
	} else if (!reg->duplicate_exists) {
		const struct record record = describe_self(worker);

		add_create(worker->plan, plan_multi(worker->plan, "duplicate", TAG_DUPLICATE, 0),
		    node_duplicate(worker->name, worker->inc), CREATE_EPHEMERAL, &record);
		reg->may_be_duplicate = true;
	}
}

static void
handle_blocked(struct worker *worker)
{
	bool here = !worker->holder.bad && is_of_this_boot(worker, &worker->holder.process);

	assert(worker->holder.exists);
	worker->reg.state = REG_BLOCKED;
	worker->reg.at_ms = worker->now_ms + (here ? BLOCKED_HERE_MS : BLOCKED_AWAY_MS);
	announce_duplicate(worker);
	if (worker->reg.blocked_logged)
		return;
	worker->reg.blocked_logged = true;
	if (worker->holder.bad)
		plan_note(worker->plan, NOTE_ERROR,
		    "worker %s: the name is taken by an unreadable record; "
		    "remove it or give this worker another name with --name; waiting",
		    worker->name);
	else
		plan_note(worker->plan, NOTE_ERROR,
		    "worker %s: another worker named %s runs on host %s, pid %lld: "
		    "give this one another name with --name; waiting for the other to exit",
		    worker->name, worker->name, worker->holder.process.host ? worker->holder.process.host : "?",
		    (long long)worker->holder.process.pid);
}

static void
handle_registered(struct worker *worker)
{
	assert(worker->reg.state == REG_SENT || worker->reg.state == REG_READING);
	assert(worker->r > 0 && worker->assignment.exists && worker->assignment.r == worker->r);
	worker->reg.state = REG_DONE;
	worker->reg.unknown = false;
	worker->pause_ms = RETRY_MIN_MS;
	worker->reg.blocked_logged = worker->reg.no_tree_logged = worker->reg.refused_logged = false;
	worker->reg.request_logged = false;
	worker->reg.may_be_duplicate = false;
	worker->reg.duplicate_at_ms = 0;
	worker->reg.session = worker->session;
	worker->drain.time_known = false;
	worker->finish.contested = 0;
	worker->listing.wanted = true;
	worker->listing.at_ms = 0;
	worker->listing.done = false;
	worker->reg.name_wanted = true;
	log_tokens_publish_all(worker);
	/* had the finish transaction committed, the registration would have failed its version check */
	finish_not_applied(worker);
	plan_note(worker->plan, NOTE_INFO, "worker %s: registered as incarnation %s (registration %u), %d slots",
	    worker->name, worker->inc, worker->r, worker->self.slots);
	worker->reg.registered_once = true;
}

/* Decides how to register, once the assignment znode and workers/<w> have been read. */
static void
register_decide(struct worker *worker)
{
	const struct holder *holder = &worker->holder;
	bool ours = worker->holder.exists && !worker->holder.bad && strcmp(holder->inc, worker->inc) == 0;

	assert(worker->reg.state == REG_READING && worker->reg.waiting == 0 && !worker->reg.broken);
	worker->reg.del_holder = worker->reg.del_live = false;
	if (!worker->holder.exists) {
		send_registration(worker);
	} else if (worker->holder.owner == worker->session) {
		/*
		 * This may be our own transaction whose reply was lost. It is atomic, so the registration is then
		 * complete.
		 */
		if (ours && worker->reg.unknown && holder->r == worker->r && worker->assignment.r == worker->r)
			handle_registered(worker);
		else
			take_over(worker);
	} else if (ours) {
		if (holder->r > worker->r)
			handle_contested(worker, holder->r);
		else
			take_over(worker);
	} else if (worker->holder.bad || !is_of_this_boot(worker, &holder->process)) {
		handle_blocked(worker);
	} else {
		worker->reg.state = REG_HOLDER;
		plan_get(worker->plan, TAG_HOLDER_REPORT, 0, node_assignment(worker->name, holder->inc), REC_REPORT,
		    false);
	}
}

void
register_probed(struct worker *worker, bool dead)
{
	assert(worker->reg.state == REG_PROBING);
	if (!dead) {
		handle_blocked(worker);
		return;
	}
	plan_note(worker->plan, NOTE_INFO,
	    "worker %s: taking over its name from incarnation %s, whose process has exited", worker->name,
	    worker->holder.inc);
	take_over(worker);
}

/*
 * Checks whether the runner process of the worker that holds this name is dead. That worker lives as long as its
 * runner, but workers/<w> only names its coordinator process, so the runner is taken from its report.
 */
static void
on_holder_report_read(struct worker *worker, const struct zk_reply *reply)
{
	const struct process_id *process = &worker->holder.process;

	if (step_unanswered(reply)) {
		retry_later(worker, 0);
		return;
	}
	if (reply->rc == RC_OK && !reply->bad && reply->record.kind == REC_REPORT && !reply->record.report.initial) {
		process = &reply->record.report.process;
		if (!is_of_this_boot(worker, process)) {
			handle_blocked(worker);
			return;
		}
	}
	worker->reg.state = REG_PROBING;
	step_probe(worker, process);
}

static void
store_holder(struct worker *worker, const struct zk_reply *reply)
{
	struct holder *holder = &worker->holder;
	const struct rec_worker *record = &reply->record.worker;

	arena_reset(&holder->arena);
	holder->exists = reply->rc == RC_OK;
	holder->owner = reply->stat.owner;
	holder->bad = holder->exists && (reply->bad || reply->record.kind != REC_WORKER);
	if (!holder->exists || holder->bad)
		return;
	memcpy(holder->inc, record->inc, sizeof holder->inc);
	holder->r = record->key_queue ? 0 : record->r; /* a request has no live znode */
	holder->process = record->process;
	holder->process.host = arena_string(&holder->arena, record->process.host);
	holder->process.boot = arena_string(&holder->arena, record->process.boot);
}

static void
handle_read(struct worker *worker, const struct zk_reply *reply)
{
	assert(worker->reg.waiting > 0);
	worker->reg.waiting--;
	if (worker->reg.state != REG_READING)
		return;
	if (reply->rc != RC_OK && reply->rc != RC_NONODE) {
		worker->reg.denied |= reply->rc == RC_NOAUTH;
		if (!step_unanswered(reply) && reply->rc != RC_NOAUTH)
			plan_note(worker->plan, NOTE_ERROR, "worker %s: cannot read its registration znodes: %s",
			    worker->name, rc_word(reply->rc));
		worker->reg.broken = true;
	} else if (reply->tag == TAG_HOLDER) {
		store_holder(worker, reply);
	} else if (reply->tag == TAG_DUPLICATE_READ) {
		worker->reg.duplicate_exists = reply->rc == RC_OK;
	} else if (reply->rc == RC_OK) {
		if (!on_report_read(worker, reply))
			return;
	} else {
		on_report_missing(worker);
	}
	if (worker->reg.waiting)
		return;
	if (worker->reg.denied)
		handle_denied(worker);
	else if (worker->reg.broken)
		retry_later(worker, step_pause(worker));
	else
		register_decide(worker);
}

static void
registration_reply(struct worker *worker, const struct zk_reply *reply)
{
	if (reply->rc == RC_OK && worker->reg.requesting) {
		if (!worker->reg.request_logged)
			plan_note(worker->plan, NOTE_INFO, "worker %s: waiting for the leader to admit it to queue %s",
			    worker->name, worker->reg.key_queue);
		worker->reg.request_logged = true;
		retry_later(worker, ADMIT_MS);
		return;
	}
	if (reply->rc == RC_OK) {
		worker->assignment.version = worker->assignment.exists ? worker->assignment.version + 1 : 0;
		worker->assignment.exists = true;
		worker->assignment.r = worker->r;
		report_sent(worker, reply);
		handle_registered(worker);
		renew_confirmed(worker, reply->sent_ms);
		return;
	}
	if (step_unanswered(reply)) {
		if (reply->rc == RC_NOTSENT)
			worker->reg.unknown = false;
		retry_later(worker, 0);
		return;
	}
	worker->reg.unknown = false;
	if (reply->rc == RC_NOAUTH) {
		handle_denied(worker);
		return;
	}
	int64_t pause = step_pause(worker);
	if (reply_refused(reply, OP_DELETE, NODE_LIVE, RC_NONODE)) {
		worker->holder.no_live_r = worker->holder.r;
		memcpy(worker->holder.no_live_inc, worker->holder.inc, sizeof worker->holder.no_live_inc);
	} else if (reply_refused(reply, OP_CREATE, NODE_WORKER, RC_NONODE)) {
		if (!worker->reg.no_tree_logged)
			plan_note(worker->plan, NOTICE,
			    "worker %s: no zkq tree at this root yet; waiting until \"zkq admin init\" or a "
			    "dispatcher creates it",
			    worker->name);
		worker->reg.no_tree_logged = true;
		if (pause > NO_TREE_MS)
			pause = NO_TREE_MS;
	} else if (reply->rc != RC_NONODE && reply->rc != RC_NODEEXISTS && reply->rc != RC_BADVERSION) {
		plan_note(worker->plan, NOTE_ERROR, "worker %s: cannot register: %s; retrying", worker->name,
		    rc_word(reply->rc));
	}
	retry_later(worker, pause);
}

/* ---- the worker's record ---- */

/*
 * Watches workers/<w>, so that it is recreated if it is deleted. Without it, a new leader would not know the worker's
 * queues.
 */
static void
name_drive(struct worker *worker)
{
	if (!worker->reg.name_wanted || worker->reg.name_busy)
		return;
	plan_exists(worker->plan, TAG_NAME, worker->r, node_of_worker(NODE_WORKER, worker->name), true);
	worker->reg.name_wanted = false;
	worker->reg.name_busy = true;
}

static void
name_reply(struct worker *worker, const struct zk_reply *reply)
{
	assert(worker->reg.name_busy);
	worker->reg.name_busy = false;
	if (reply->rc == RC_OK) {
		drain_measure_clock(worker, &reply->stat);
		/* This znode and the first report were written in one transaction, so they have the same mtime. */
		if (worker->report.reported.first && reply->arg == worker->r)
			report_note_mtime(worker, worker->report.reported.wall_ms, reply->stat.mtime_ms,
			    worker->report.reported.at_ms);
	}
	bool changed = reply->rc == RC_OK && (reply->stat.version > 0 || reply->stat.owner != worker->session);
	if (step_unanswered(reply)) {
		worker->reg.name_wanted = true;
	} else if ((reply->rc == RC_NONODE || changed) && worker->reg.state == REG_DONE && reply->arg == worker->r) {
		plan_note(worker->plan, NOTE_WARNING,
		    "worker %s: its record was %s by another client; registering again", worker->name,
		    changed ? "changed" : "deleted");
		register_begin(worker);
	}
}

void
register_drive(struct worker *worker)
{
	assert(worker->connected);
	switch (worker->reg.state) {
	case REG_BLOCKED:
		if (!step_due(worker, worker->reg.at_ms))
			break;
		worker->reg.state = REG_NEEDED;
		/* fall through */
	case REG_NEEDED:
		/* Wait for a finish transaction that is in flight, so that the reads below show its outcome. */
		if (!worker->self.queues || !step_due(worker, worker->reg.at_ms) ||
		    !step_due(worker, worker->reg.refused_until_ms) || worker->finish.busy ||
		    worker->finish.verifying || worker->reg.waiting)
			break;
		worker->reg.state = REG_READING;
		worker->reg.waiting = 2 + worker->reg.may_be_duplicate;
		worker->reg.broken = worker->reg.denied = worker->reg.duplicate_exists = false;
		plan_sync(worker->plan, TAG_SYNC, 0, node_plain(NODE_ROOT));
		plan_get(worker->plan, TAG_OWN_REPORT, 0, node_assignment(worker->name, worker->inc), REC_REPORT,
		    false);
		plan_get(worker->plan, TAG_HOLDER, 0, node_of_worker(NODE_WORKER, worker->name), REC_WORKER, true);
		if (worker->reg.may_be_duplicate)
			plan_exists(worker->plan, TAG_DUPLICATE_READ, 0, node_duplicate(worker->name, worker->inc),
			    false);
		break;
	case REG_DONE:
		if (!worker->reg.record_sent) {
			plan_note(worker->plan, NOTE_INFO,
			    "worker %s: its queues or its TLS key have changed; registering again", worker->name);
			register_begin(worker);
			register_drive(worker);
			break;
		}
		name_drive(worker);
		log_tokens_drive(worker);
		break;
	default:
		break;
	}
}

void
register_reply(struct worker *worker, const struct zk_reply *reply)
{
	switch (reply->tag) {
	case TAG_OWN_REPORT:
	case TAG_HOLDER:
	case TAG_DUPLICATE_READ:
		handle_read(worker, reply);
		break;
	case TAG_HOLDER_REPORT:
		if (worker->reg.state == REG_HOLDER)
			on_holder_report_read(worker, reply);
		break;
	case TAG_REGISTER:
		if (worker->reg.state == REG_SENT)
			registration_reply(worker, reply);
		break;
	case TAG_NAME:
		name_reply(worker, reply);
		break;
	case TAG_LOGKEY:
		log_tokens_reply(worker, reply);
		break;
	default: /* TAG_VERIFY */
		assert(worker->finish.verifying);
		worker->finish.verifying = false;
		if (reply->rc == RC_OK)
			on_report_read(worker, reply);
		else if (reply->rc == RC_NONODE && worker->reg.state == REG_DONE)
			register_begin(worker);
		else if (!step_unanswered(reply))
			worker->finish.at_ms = worker->now_ms + step_pause(worker);
		break;
	}
}
