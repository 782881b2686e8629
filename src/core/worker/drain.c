/* SPDX-License-Identifier: Apache-2.0 */
/*
 * drain.c: drains the worker, so that it accepts no new tasks and finishes or returns those that it has.
 *
 * A drain has one of two causes. A local stop (EV_STOP) always ends with the worker exiting. An operator's request is
 * the znode R/drain/<w>, which persists across restarts until it is deleted. If that request asks the worker to exit,
 * the worker deletes the znode when it does, unless its access key is valid for only one queue.
 */
#include "core/worker/state.h"

#define STOP_UNREACHABLE_MS 10000 /* how long a stopping worker waits for an unreachable ZooKeeper */
#define FETCH_START_MS 3000       /* time for a waiting client to see the result and request the files */
#define FETCH_BYTES_PER_MS 10000  /* the slowest download that an exiting worker waits for: 10 MB/s */
#define LATE_UPLOAD_MS 2000       /* after a deadline: time to upload the output of the attempts that it has stopped */

/* ---- running attempts ---- */

/* Stops the running attempts, so that their tasks are returned. grace_ms < 0 = each task's own grace period. */
static void
stop_attempts(struct worker *worker, int64_t grace_ms)
{
	for (int i = 0; i < worker->claims.count; i++) {
		struct claim *claim = worker->claims.list[i];

		if (claim->state != CLAIM_RUNNING || (claim->killed && !claim->returning && grace_ms < 0))
			continue;
		claim_kill(worker, claim, END_DRAINED, STATE_LOST, grace_ms);
		claim->returning = true;
	}
}

/*
 * Stops the services, which never finish by themselves, so that they restart on other workers. A service's claim is
 * returned only after its processes have ended. This runs in every step of a drain, because an attempt from before a
 * coordinator restart is known to be a service only when its task has been read.
 */
static void
move_services(struct worker *worker)
{
	for (int i = 0; i < worker->claims.count; i++) {
		struct claim *claim = worker->claims.list[i];

		if (claim->state != CLAIM_RUNNING || claim->killed || !claim_is_service(claim))
			continue;
		plan_note(worker->plan, NOTICE, "task %s: stopping this service to move it to another worker",
		    claim_id(worker, claim));
		claim_requeue(worker, claim, END_DRAINED);
	}
}

/* Schedules the warning signals of the running attempts, which the drain will stop in left_ms. */
static void
warn_attempts(struct worker *worker, int64_t left_ms)
{
	if (left_ms <= 0)
		return; /* the attempts are about to be stopped anyway */
	for (int i = 0; i < worker->claims.count; i++)
		if (worker->claims.list[i]->state == CLAIM_RUNNING)
			claim_warn(worker, worker->claims.list[i], left_ms);
}

/* ---- local stop ---- */

void
worker_set_drain_deadline(struct worker *worker, int64_t drain_deadline_ms)
{
	worker->stop.deadline_ms = drain_deadline_ms;
}

void
drain_stop(struct worker *worker)
{
	if (worker->stop.wanted) {
		if (worker->stop.now)
			return;
		worker->stop.now = true;
		worker->stop.by_ms = worker->now_ms + STOP_GRACE_MAX_MS;
		plan_note(worker->plan, NOTICE,
		    "worker %s: stopping now; %d running tasks get SIGTERM, then SIGKILL after their kill grace (at "
		    "most %d s), and run again elsewhere",
		    worker->name, worker->claims.in_state[CLAIM_RUNNING], STOP_GRACE_MAX_MS / 1000);
		stop_attempts(worker, -1);
		return;
	}
	worker->stop.wanted = worker->draining = true;
	if (worker->stop.deadline_ms < 0) {
		plan_note(worker->plan, NOTICE, "worker %s: draining; waiting for %d running tasks, with no time limit",
		    worker->name, worker->claims.in_state[CLAIM_RUNNING]);
		return;
	}
	worker->stop.by_ms = worker->now_ms + worker->stop.deadline_ms;
	warn_attempts(worker, worker->stop.deadline_ms);
	plan_note(worker->plan, NOTICE, "worker %s: draining; waiting for %d running tasks, at most %lld s",
	    worker->name, worker->claims.in_state[CLAIM_RUNNING], (long long)worker->stop.deadline_ms / 1000);
}

/*
 * An idle worker exits as it does after EV_STOP, so it returns a task that is assigned at that moment. Time during
 * which it is not registered does not count as idle, because it cannot receive tasks then.
 */
void
drain_idle_drive(struct worker *worker)
{
	struct stop *stop = &worker->stop;

	if (!stop->idle_exit_ms || stop->wanted)
		return;
	if (worker->reg.state != REG_DONE || worker->claims.count > worker->claims.in_state[CLAIM_QUARANTINED] ||
	    stop->uploads != UPLOADS_NONE) {
		stop->idle_until_ms = 0;
		return;
	}
	if (!stop->idle_until_ms)
		stop->idle_until_ms = worker->now_ms + stop->idle_exit_ms;
	const bool up_to_date = worker->connected && !worker->listing.wanted && !worker->listing.busy;
	if (!step_due(worker, stop->idle_until_ms) || !up_to_date || !recover_idle(worker))
		return;
	plan_note(worker->plan, NOTICE, "worker %s: idle for %lld s; exiting (idle-exit)", worker->name,
	    (long long)stop->idle_exit_ms / 1000);
	stop->wanted = stop->idle = worker->draining = true;
}

/* ---- drain requests ---- */

/*
 * Estimates the offset of the servers' clock. The mtime of the worker's record is a lower bound on the servers' current
 * time, and a close one when the record is first read, so the largest offset is kept. Later times are computed from it
 * with the local clock.
 */
void
drain_measure_clock(struct worker *worker, const struct znode_stat *stat)
{
	struct drain *drain = &worker->drain;
	int64_t ahead_ms = stat->mtime_ms - worker->now_ms;

	if (drain->time_known && ahead_ms <= drain->ahead_ms)
		return;
	drain->time_known = true;
	drain->ahead_ms = ahead_ms;
}

/*
 * Converts a drain deadline, which counts deadline_ms from the record's mtime_ms, to the local clock. Returns NEVER if
 * deadline_ms is 0. The servers' clock may have been set since it was measured, so a record that triggered a watch is
 * taken to be no older than that notification.
 */
static int64_t
deadline_of(const struct worker *worker, int64_t deadline_ms, int64_t mtime_ms)
{
	const struct drain *drain = &worker->drain;
	int64_t age_ms = worker->now_ms + drain->ahead_ms - mtime_ms;

	if (drain->notified_ms && age_ms > worker->now_ms - drain->notified_ms)
		age_ms = worker->now_ms - drain->notified_ms;
	if (!deadline_ms)
		return NEVER;
	return worker->now_ms + deadline_ms - (age_ms > 0 ? age_ms : 0);
}

void
drain_read_drive(struct worker *worker)
{
	struct drain *drain = &worker->drain;

	if (!drain->wanted || drain->busy)
		return;
	drain->wanted = false;
	drain->busy = true;
	/* Unlike a read, an exists request sets the watch even if the znode is missing. */
	plan_exists(worker->plan, TAG_DRAIN, 0, node_of_worker(NODE_DRAIN_WORKER, worker->name), true);
}

static void
drain_begin(struct worker *worker, const struct rec_drain *record, int64_t mtime_ms)
{
	struct drain *drain = &worker->drain;
	static const char *const what[] = { [DRAIN_FINISH] = "may finish",
		[DRAIN_REQUEUE] = "are stopped and requeued",
		[DRAIN_KILL] = "are killed and requeued" };

	drain->exists = worker->draining = true;
	drain->deadline_passed = false;
	drain->mode = record->mode;
	drain->then_exit = record->then_exit;
	drain->task = record->task;
	drain->end_ms = deadline_of(worker, record->deadline_ms, mtime_ms);
	plan_note(worker->plan, NOTICE, "worker %s: takes no new tasks: drained by %s%s%s; %d running tasks %s%s",
	    worker->name, record->by ? record->by : "an unknown user", record->reason ? ": " : "",
	    record->reason ? record->reason : "", worker->claims.in_state[CLAIM_RUNNING], what[drain->mode],
	    drain->then_exit ? "; then the worker exits" : "");
	if (drain->mode == DRAIN_KILL)
		stop_attempts(worker, 0);
	for (int i = 0; i < worker->claims.count && drain->mode == DRAIN_REQUEUE; i++)
		if (worker->claims.list[i]->state == CLAIM_RUNNING)
			claim_requeue(worker, worker->claims.list[i], END_DRAINED);
	if (drain->mode == DRAIN_FINISH && drain->end_ms != NEVER)
		warn_attempts(worker, drain->end_ms - worker->now_ms);
}

static void
drain_end(struct worker *worker)
{
	if (worker->drain.exists)
		plan_note(worker->plan, NOTICE, "worker %s: no longer drained%s", worker->name,
		    worker->stop.wanted ? "" : "; accepting tasks");
	worker->drain.exists = false;
	worker->draining = worker->stop.wanted;
}

void
drain_reply(struct worker *worker, const struct zk_reply *reply)
{
	struct drain *drain = &worker->drain;

	drain->busy = false;
	if (reply->rc == RC_NONODE && reply->kind == REQ_GET) {
		drain->wanted = true; /* the znode was deleted after the exists request */
	} else if (reply->rc == RC_NONODE) {
		drain->known = true;
		drain_end(worker);
	} else if (reply->rc != RC_OK) {
		drain->wanted = step_unanswered(reply);
		if (drain->wanted)
			return;
		plan_note(worker->plan, NOTE_WARNING, "worker %s: cannot read its drain request: %s", worker->name,
		    rc_word(reply->rc));
		drain->known = true;
	} else if (reply->kind == REQ_EXISTS) {
		drain->busy = true;
		plan_get(worker->plan, TAG_DRAIN, 0, reply->node, REC_DRAIN, false);
	} else {
		/* Treat an unreadable or modified record as a drain, because its purpose was to keep tasks away. */
		static const struct rec_drain unreadable = { .mode = DRAIN_FINISH,
			.reason = "its record is unreadable, or was changed" };
		bool bad = reply->bad || reply->record.kind != REC_DRAIN;

		drain->known = true;
		if (drain->exists && (drain->mzxid == reply->stat.mzxid || reply->stat.version > 0))
			return; /* the request is already known, or was modified later; modifications are ignored */
		drain->mzxid = reply->stat.mzxid;
		drain_begin(worker, bad ? &unreadable : &reply->record.drain, reply->stat.mtime_ms);
	}
}

/* ---- drain progress ---- */

void
drain_note_files(struct worker *worker, uint64_t bytes)
{
	const int64_t until_ms = worker->now_ms + FETCH_START_MS + (int64_t)(bytes / FETCH_BYTES_PER_MS);

	if (worker->stop.serve_until_ms < until_ms)
		worker->stop.serve_until_ms = until_ms;
}

void
worker_set_uploads(struct worker *worker, enum upload_status uploads)
{
	worker->stop.uploads = uploads;
}

static bool
waits_for_uploads(struct worker *worker)
{
	struct stop *stop = &worker->stop;
	const bool stop_is_due =
	    stop->now || (stop->wanted && !stop->idle && stop->deadline_ms >= 0 && stop->by_ms == NEVER);

	if (stop->uploads != UPLOADS_ADVANCING)
		return false;
	if (!stop_is_due && !(worker->drain.exists && worker->drain.deadline_passed))
		return true;
	if (!stop->upload_until_ms)
		stop->upload_until_ms = worker->now_ms + LATE_UPLOAD_MS;
	return !step_due(worker, stop->upload_until_ms);
}

static void
enforce_deadlines(struct worker *worker)
{
	struct drain *drain = &worker->drain;
	int64_t by_ms = drain->deadline_passed || !drain->exists ? NEVER : drain->end_ms;

	if (by_ms > worker->stop.by_ms)
		by_ms = worker->stop.by_ms;
	if (by_ms == NEVER || !step_due(worker, by_ms))
		return;
	const bool stop_due = worker->now_ms >= worker->stop.by_ms;
	worker->stop.serve_until_ms = 0;
	if (stop_due)
		worker->stop.by_ms = NEVER;
	if (drain->exists && worker->now_ms >= drain->end_ms)
		drain->deadline_passed = true;
	plan_note(worker->plan, NOTICE, "worker %s: drain deadline reached; stopping and requeuing %d running tasks",
	    worker->name, worker->claims.in_state[CLAIM_RUNNING]);
	stop_attempts(worker, stop_due && worker->stop.now ? 0 : -1);
}

/*
 * Exits if the worker is stopping and ZooKeeper stays unreachable for STOP_UNREACHABLE_MS. That timeout starts only
 * when no task is running, or after a second stop request. Returns false if the worker has exited.
 */
static bool
wait_for_zookeeper(struct worker *worker)
{
	bool running = worker->claims.in_state[CLAIM_RUNNING] || worker->claims.in_state[CLAIM_DOOMED];
	bool reachable = worker->connected && worker->reg.state >= REG_DONE;

	if (reachable || (running && !worker->stop.now)) {
		worker->stop.give_up_ms = 0;
		return true;
	}
	if (!worker->reg.registered_once && worker->claims.count == 0 && !worker->reg.unknown &&
	    worker->reg.state != REG_SENT) {
		step_exit(worker, 0);
		return false;
	}
	if (!worker->stop.give_up_ms)
		worker->stop.give_up_ms = worker->now_ms + STOP_UNREACHABLE_MS;
	if (!step_due(worker, worker->stop.give_up_ms))
		return true;
	plan_note(worker->plan, NOTE_WARNING,
	    "worker %s: exiting while ZooKeeper is unreachable; the results of %d tasks are not recorded, so they "
	    "will run again",
	    worker->name, worker->claims.count);
	step_exit(worker, 0);
	return false;
}

/*
 * Returns whether the worker may deregister: only quarantined claims remain, the report shows the drain, and no request
 * is in flight.
 */
static bool
may_deregister(const struct worker *worker)
{
	const bool quiet = !worker->listing.busy && !worker->listing.wanted && !worker->finish.busy &&
	    !worker->finish.unknown && !worker->renewal.busy;
	/* Deregistering deletes the drain znode, so make sure that it has not been replaced by a newer request. */
	const bool drain_changed = worker->drain.exists && (worker->drain.wanted || worker->drain.busy);

	return worker->claims.count == worker->claims.in_state[CLAIM_QUARANTINED] && worker->orders.count == 0 &&
	    (worker->stop.wanted || recover_idle(worker)) && worker->report.reported.draining && quiet &&
	    !drain_changed;
}

bool
drain_drive(struct worker *worker)
{
	if (!worker->draining)
		return true;
	move_services(worker);
	enforce_deadlines(worker);
	if (worker->stop.wanted && !wait_for_zookeeper(worker))
		return false;
	if (worker->reg.state != REG_DONE || !worker->connected || !worker->listing.done)
		return true;
	claim_return_unstarted(worker, true);
	if ((!worker->stop.wanted && !worker->drain.then_exit) || !may_deregister(worker))
		return true;
	if (!worker->stop.now && worker->stop.serve_until_ms && !step_due(worker, worker->stop.serve_until_ms))
		return true;
	if (waits_for_uploads(worker))
		return true;
	deregister_begin(worker);
	return false;
}
