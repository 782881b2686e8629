/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A simulated runner and watchdog in one: it holds attempts, which take virtual time, and the lease. It enforces their
 * deadlines with the rules of core/model/deadlines.h, as the real watchdog does.
 */
#include <stdlib.h>
#include <string.h>

#include "cluster_parts.h"
#include "core/model/deadlines.h"
#include "needs.h"

/* A notification fails once and then succeeds, also on a broken worker, where it would be retried for a day. */
#define NOTIFY_ENDS "1,0,0,0,0"
#define SLOW_NOTIFY_ENDS "1,1,1,0,0,0" /* for mailto:slow, so that newer messages can overtake */
#define OVER_QUOTA_PPM 10000           /* of the attempts */
#define HANG_US (24 * 60 * MINUTE_US)  /* longer than any scenario that uses it */
#define GRACE_MS 3000                  /* the kill grace of every task */

enum attempt_state {
	ATTEMPT_RUNNING,
	ATTEMPT_KILLING,
	ATTEMPT_ENDED
};

struct attempt {
	struct attempt *next;
	struct node claim;
	struct grant grant; /* names of things are static */
	bool exclusive;
	bool doomed; /* KILLING: SIGKILL is sent, whatever becomes of the runner */
	enum attempt_state state;
	struct deadlines deadlines;
	bool frozen;            /* its processes make no progress */
	int64_t frozen_at_us;   /* since when */
	int64_t end_us;         /* of the planned end; a pause moves it */
	struct outcome outcome; /* what it will be, then what it was */
	uint64_t generation;    /* of the planned end */
	char inc[INC_MAX + 1];
	bool orphan;          /* of a dead life */
	const char *progress; /* static */
	struct limit_change limit;
};

struct runner {
	struct cluster *cluster;
	struct actor *actor;
	bool up;
	int64_t frozen_until_us; /* its process is stopped */
	uint64_t freezes;
	struct held_event *held; /* what is to happen then */
	int held_count, held_room;
	uint64_t life, generation;
	char inc[INC_MAX + 1];
	uint32_t r;
	struct process_id process;
	struct lease lease;
	int64_t due_us;           /* when the deadlines are checked next */
	int64_t late_us;          /* scheduling delay of these checks */
	int64_t undying_us;       /* until then nothing ends what a dead life left */
	struct attempt *attempts; /* oldest first; orphans too */
	int64_t in_us, out_us;    /* pipes are first in, first out */
	struct message *messages; /* under way */
};

/* To and from the coordinator. */
struct message {
	struct message *next, **link; /* all of the runner's */
	struct runner *runner;
	uint64_t life;
	struct effect effect;
	struct core_event event;
	struct held_attempt *held;
	struct grant *grants; /* of these; of a START the one */
	char inc[INC_MAX + 1];
	char ends[64];    /* START: see user_submit_fields() */
	int64_t limit_ms; /* START: time limit of the task; 0 = none */
	int skip_on;      /* START: the field of the task; 0 = none */
};

static struct message *
message_new(struct runner *runner)
{
	struct message *message = need(calloc(1, sizeof *message));

	message->runner = runner;
	message->next = runner->messages;
	message->link = &runner->messages;
	if (message->next)
		message->next->link = &message->next;
	runner->messages = message;
	return message;
}

static void
message_free(struct message *message)
{
	*message->link = message->next;
	if (message->next)
		message->next->link = message->link;
	free(message->held);
	free(message->grants);
	free(message);
}

struct runner *
runner_new(struct cluster *cluster, struct actor *actor)
{
	struct runner *runner = need(calloc(1, sizeof *runner));

	runner->cluster = cluster;
	runner->actor = actor;
	return runner;
}

void
runner_free(struct runner *runner)
{
	if (!runner)
		return;
	while (runner->messages)
		message_free(runner->messages);
	for (struct attempt *next; runner->attempts; runner->attempts = next) {
		next = runner->attempts->next;
		free(runner->attempts);
	}
	free(runner->held);
	free(runner);
}

bool
runner_up(const struct runner *runner)
{
	return runner->up;
}

bool
runner_is(const struct runner *runner, const char *inc)
{
	return strcmp(runner->inc, inc) == 0;
}

int
runner_running(const struct runner *runner)
{
	int count = 0;

	for (const struct attempt *attempt = runner->attempts; attempt; attempt = attempt->next)
		count += attempt->state != ATTEMPT_ENDED;
	return count;
}

static int64_t
now_us(const struct runner *runner)
{
	return runner->cluster->agenda.now_us;
}

/* ---- its process may be stopped ---- */

bool
runner_hold(struct runner *runner, agenda_fn *function, void *context, void *object, uint64_t arg)
{
	if (!runner->up || runner->frozen_until_us <= now_us(runner))
		return false;
	if (runner->held_count == runner->held_room) {
		runner->held_room = runner->held_room ? runner->held_room * 2 : 16;
		runner->held = need(realloc(runner->held, (size_t)runner->held_room * sizeof *runner->held));
	}
	runner->held[runner->held_count++] = (struct held_event){ function, context, object, arg };
	return true;
}

void
runner_thaw(struct runner *runner)
{
	runner->freezes++;
	runner->frozen_until_us = 0;
	for (int i = 0; i < runner->held_count; i++) {
		const struct held_event *held = &runner->held[i];

		agenda_at(&runner->cluster->agenda, 0, held->function, held->context, held->object, held->arg);
	}
	runner->held_count = 0;
}

static void
thaw_due(void *context, void *object, uint64_t arg)
{
	struct runner *runner = object;

	(void)context;
	if (runner->freezes == arg)
		runner_thaw(runner);
}

/*
 * A stopped runner cannot enforce the lease. The promise of one copy ends for each exclusive attempt that still runs
 * when its lease does.
 */
static void
excuse_due(void *context, void *object, uint64_t arg)
{
	struct runner *runner = object;
	int64_t next_ms = INT64_MAX, now_ms = actor_now_ms(runner->actor);

	if (runner->freezes != arg)
		return;
	for (struct attempt *attempt = runner->attempts; attempt; attempt = attempt->next) {
		const struct deadlines *deadlines = &attempt->deadlines;
		int64_t end_ms = deadlines->state == RUN_FREEZING ? deadlines->frozen_by_ms : runner->lease.kill_by_ms;

		if (!attempt->exclusive || attempt->orphan || attempt->frozen || attempt->state == ATTEMPT_ENDED)
			continue;
		if (now_ms >= end_ms) {
			reached(runner->cluster, REACHED_EXCUSED);
			invariant_excused(runner->cluster->invariant, &attempt->claim);
		} else if (end_ms < next_ms) {
			next_ms = end_ms;
		}
	}
	if (next_ms != INT64_MAX)
		agenda_at(&runner->cluster->agenda, now_us(runner) + (next_ms - now_ms) * 1000, excuse_due, context,
		    object, arg);
}

void
runner_freeze(struct runner *runner, int64_t until_us)
{
	if (!runner->up || runner->frozen_until_us > now_us(runner))
		return;
	runner->frozen_until_us = until_us;
	agenda_at(&runner->cluster->agenda, until_us, thaw_due, NULL, runner, ++runner->freezes);
	excuse_due(NULL, runner, runner->freezes);
}

/* ---- to the coordinator ---- */

static void
arrive(void *context, void *object, uint64_t arg)
{
	struct message *message = object;
	struct actor *actor = message->runner->actor;

	(void)context;
	(void)arg;
	if (message->life == actor_life(actor) && actor_hold(actor, arrive, context, object, 0))
		return;
	if (message->life == actor_life(actor))
		actor_event(actor, &message->event);
	message_free(message);
}

static void tell_due(void *context, void *object, uint64_t arg);

static void
tell(struct runner *runner, struct message *message)
{
	struct agenda *agenda = &runner->cluster->agenda;

	if (runner_hold(runner, tell_due, NULL, message, runner->life))
		return;
	int64_t at_us = agenda->now_us + agenda_between(agenda, 20, 300);

	message->life = actor_life(runner->actor);
	if (at_us < runner->out_us)
		at_us = runner->out_us;
	runner->out_us = at_us;
	agenda_at(agenda, at_us, arrive, runner->cluster, message, 0);
}

static void
tell_due(void *context, void *object, uint64_t arg)
{
	struct message *message = object;

	(void)context;
	if (message->runner->up && message->runner->life == arg)
		tell(message->runner, message);
	else
		message_free(message);
}

static void
tell_attempt(struct runner *runner, const struct attempt *attempt, enum event_kind kind)
{
	struct message *message = message_new(runner);

	message->event.kind = kind;
	message->event.attempt.n = attempt->claim.n;
	message->event.attempt.outcome = attempt->outcome;
	message->event.attempt.outcome.limit = attempt->limit;
	tell(runner, message);
}

static void
tell_said(struct runner *runner, const struct attempt *attempt)
{
	struct message *message = message_new(runner);

	message->event.kind = EV_RUNNER_PROGRESS;
	message->event.progress.n = attempt->claim.n;
	message->event.progress.text = attempt->progress;
	message->event.progress.limit = attempt->limit;
	tell(runner, message);
}

void
runner_says(struct runner *runner, const char *text)
{
	for (struct attempt *attempt = runner->attempts; runner->up && attempt; attempt = attempt->next)
		if (!attempt->orphan && attempt->state == ATTEMPT_RUNNING) {
			attempt->progress = attempt->outcome.message = text;
			tell_said(runner, attempt);
		}
}

static bool
is_paused(const struct attempt *attempt)
{
	return !attempt->orphan && attempt->deadlines.state == RUN_PAUSED;
}

static void
hello_due(void *context, void *object, uint64_t arg)
{
	struct runner *runner = object;

	(void)context;
	if (runner->up && (runner->life << 32 | (uint32_t)actor_life(runner->actor)) == arg)
		runner_hello(runner);
}

/* One that is stopped tells what it holds when it goes on, not what it held then. */
void
runner_hello(struct runner *runner)
{
	if (runner_hold(runner, hello_due, NULL, runner, runner->life << 32 | (uint32_t)actor_life(runner->actor)))
		return;
	struct message *message = message_new(runner);
	int count = 0;

	for (struct attempt *attempt = runner->attempts; attempt; attempt = attempt->next)
		count += !attempt->orphan;
	message->held = need(calloc((size_t)count + 1, sizeof *message->held));
	message->grants = need(calloc((size_t)count + 1, sizeof *message->grants));
	message->event.kind = EV_RUNNER_HELLO;
	memcpy(message->event.hello.inc, runner->inc, sizeof runner->inc);
	message->event.hello.r = runner->r;
	message->event.hello.process = runner->process;
	message->event.hello.attempts = message->held;
	for (struct attempt *attempt = runner->attempts; attempt; attempt = attempt->next)
		if (!attempt->orphan) {
			struct held_attempt *held = &message->held[message->event.hello.count];
			struct grant *grant = &message->grants[message->event.hello.count++];

			*grant = attempt->grant;
			held->grant = grant;
			held->claim = attempt->claim;
			held->ended = attempt->state == ATTEMPT_ENDED;
			held->outcome = attempt->outcome;
		}
	tell(runner, message);
	for (struct attempt *attempt = runner->attempts; attempt; attempt = attempt->next) {
		if (!attempt->orphan && attempt->progress && attempt->state != ATTEMPT_ENDED)
			tell_said(runner, attempt);
		if (is_paused(attempt))
			tell_attempt(runner, attempt, EV_RUNNER_PAUSED);
	}
}

/* ---- attempts ---- */

static struct attempt *
find(struct runner *runner, uint64_t n)
{
	for (struct attempt *attempt = runner->attempts; attempt; attempt = attempt->next)
		if (attempt->claim.n == n && !attempt->orphan)
			return attempt;
	return NULL;
}

static void
drop(struct runner *runner, struct attempt *attempt)
{
	struct attempt **link = &runner->attempts;

	while (*link != attempt)
		link = &(*link)->next;
	*link = attempt->next;
	free(attempt);
}

static void
ended(struct runner *runner, struct attempt *attempt)
{
	attempt->state = ATTEMPT_ENDED;
	attempt->generation = 0;
	attempt->outcome.ended_wall_ms = actor_wall_ms(runner->actor);
	attempt->outcome.paused_seconds = (double)attempt->deadlines.paused_ms / 1000;
	if (!attempt->frozen)
		invariant_halted(runner->cluster->invariant, &attempt->claim);
	if (attempt->orphan)
		drop(runner, attempt);
	else
		tell_attempt(runner, attempt, EV_RUNNER_ENDED);
}

static void
end_due(void *context, void *object, uint64_t arg)
{
	struct runner *runner = object;

	(void)context;
	for (struct attempt *attempt = runner->attempts; attempt; attempt = attempt->next)
		if (attempt->generation == arg && attempt->state != ATTEMPT_ENDED) {
			/* Nobody sends the SIGKILL, if that is still to be sent. */
			if (attempt->state == ATTEMPT_KILLING && !attempt->doomed && !attempt->orphan &&
			    runner_hold(runner, end_due, context, object, arg))
				return;
			ended(runner, attempt);
			return;
		}
}

static void
plan_end(struct runner *runner, struct attempt *attempt, int64_t at_us)
{
	attempt->generation = ++runner->generation;
	attempt->end_us = at_us;
	agenda_at(&runner->cluster->agenda, at_us, end_due, NULL, runner, attempt->generation);
}

static void
kill_attempt(struct runner *runner, struct attempt *attempt, enum task_state state, enum end_reason reason,
    int64_t grace_us)
{
	if (attempt->state != ATTEMPT_RUNNING)
		return;
	attempt->state = ATTEMPT_KILLING;
	attempt->doomed = grace_us <= LEASE_KILL_TIME_MS * 1000;
	if (!attempt->frozen)
		invariant_stopping(runner->cluster->invariant, &attempt->claim);
	attempt->outcome.state = state;
	attempt->outcome.reason_code = reason;
	attempt->outcome.has_exit = false;
	attempt->outcome.machine_at_fault = false;
	attempt->outcome.signal = 9;
	const int64_t least_us = runner->cluster->conf.stop_ms ? grace_us / 2 : 1000;
	plan_end(runner, attempt, now_us(runner) + agenda_between(&runner->cluster->agenda, least_us, grace_us));
}

/* FX_KILL. */
static void
stop_attempt(struct runner *runner, struct attempt *attempt, const struct fx_kill *kill)
{
	const int64_t stop_ms = runner->cluster->conf.stop_ms, own_grace_ms = stop_ms ? stop_ms : GRACE_MS;
	const int64_t grace_ms = kill->grace_ms < 0 ? own_grace_ms : kill->grace_ms;

	if (is_paused(attempt))
		reached(runner->cluster, REACHED_FROZEN_KILLED);
	deadlines_stop(&attempt->deadlines, actor_now_ms(runner->actor) + grace_ms);
	kill_attempt(runner, attempt, kill->state, kill->reason, grace_ms ? grace_ms * 1000 : 50000);
}

static void
trace_attempt(struct runner *runner, const struct attempt *attempt, const char *verb)
{
	struct cluster *cluster = runner->cluster;
	char line[128];

	if (!cluster->on_line && !cluster->conf.verbose)
		return;
	snprintf(line, sizeof line, "%s: %s %s", actor_name(runner->actor), verb,
	    invariant_task_name(cluster->invariant, attempt->claim.queue, attempt->claim.seg,
		attempt->claim.task.token));
	if (cluster->on_line)
		cluster->on_line(cluster->line_context, line);
	cluster_say(cluster, "%s", line);
}

/* ---- deadlines ---- */

static void enforce_deadlines(struct runner *runner);

static void
deadline_due(void *context, void *object, uint64_t arg)
{
	struct runner *runner = object;

	if (runner->up && runner->life == arg && !runner_hold(runner, deadline_due, context, object, arg))
		enforce_deadlines(runner);
}

/* The kernel completes a freeze even if the runner is stopped. arg: the generation of the attempt. */
static void
frozen_due(void *context, void *object, uint64_t arg)
{
	struct runner *runner = object;

	for (struct attempt *attempt = runner->attempts; attempt; attempt = attempt->next)
		if (attempt->generation == arg) {
			attempt->frozen = true;
			attempt->frozen_at_us = now_us(runner);
			attempt->generation = 0; /* cancels its planned end */
			invariant_halted(runner->cluster->invariant, &attempt->claim);
			deadline_due(context, runner, runner->life);
			return;
		}
}

/* FX_THAW. */
static void
thaw_attempt(struct runner *runner, struct attempt *attempt, const struct lease *lease)
{
	if (!deadlines_thaw(&attempt->deadlines, lease, actor_now_ms(runner->actor))) {
		if (is_paused(attempt))
			tell_attempt(runner, attempt, EV_RUNNER_PAUSED);
		return;
	}
	attempt->frozen = false;
	reached(runner->cluster, REACHED_THAWED);
	invariant_thawed(runner->cluster->invariant, &attempt->claim);
	plan_end(runner, attempt, now_us(runner) + attempt->end_us - attempt->frozen_at_us);
	trace_attempt(runner, attempt, "resumes");
}

static void
execute_action(struct runner *runner, struct attempt *attempt, enum deadline_action action)
{
	struct cluster *cluster = runner->cluster;

	switch (action) {
	case DEADLINE_NONE:
		break;
	case DEADLINE_TIMEOUT:
		kill_attempt(runner, attempt, STATE_TIMEOUT, END_TIME_LIMIT, GRACE_MS * 1000);
		break;
	case DEADLINE_FREEZE:
		agenda_at(&cluster->agenda,
		    now_us(runner) + agenda_between(&cluster->agenda, 0, cluster->conf.freeze_max_us), frozen_due, NULL,
		    runner, attempt->generation);
		break;
	case DEADLINE_PAUSED:
		reached(cluster, REACHED_FROZEN);
		tell_attempt(runner, attempt, EV_RUNNER_PAUSED);
		trace_attempt(runner, attempt, "pauses");
		break;
	case DEADLINE_KILL_LEASE:
		reached(cluster, attempt->frozen ? REACHED_PAUSE_LIMIT : REACHED_SELF_KILL);
		kill_attempt(runner, attempt, STATE_LOST, END_LEASE_EXPIRED, LEASE_KILL_TIME_MS * 1000);
		/* fall through */
	case DEADLINE_KILL:
		/* SIGKILL cuts a kill grace short. */
		if (!attempt->doomed) {
			attempt->doomed = true;
			plan_end(runner, attempt, now_us(runner) + 1000);
		}
		break;
	}
}

/* Executes what is due for all attempts, and schedules the next check. */
static void
enforce_deadlines(struct runner *runner)
{
	int64_t wake_ms = INT64_MAX, now_ms = actor_now_ms(runner->actor);

	for (struct attempt *attempt = runner->attempts; attempt; attempt = attempt->next) {
		enum deadline_action action;

		if (attempt->orphan || attempt->state == ATTEMPT_ENDED)
			continue;
		while ((action = deadlines_next(&attempt->deadlines, &runner->lease, now_ms, attempt->frozen)))
			execute_action(runner, attempt, action);
		int64_t next_ms = deadlines_wake(&attempt->deadlines, &runner->lease);
		if (next_ms < wake_ms)
			wake_ms = next_ms;
	}
	if (wake_ms == INT64_MAX)
		return;
	int64_t at_us = now_us(runner) + (wake_ms - now_ms) * 1000 + runner->late_us;

	/* An earlier check that is already scheduled will schedule this one. */
	if (runner->due_us > now_us(runner) && runner->due_us <= at_us)
		return;
	runner->due_us = at_us;
	agenda_at(&runner->cluster->agenda, at_us, deadline_due, NULL, runner, runner->life);
}

/* ---- starts ---- */

/* The command has succeeded, but the machine cannot save its files. */
static void
fail_saving(struct outcome *outcome)
{
	outcome->state = STATE_FAILED;
	outcome->exit_code = 0;
	outcome->reason_code = END_RETURN_FAILED;
	outcome->machine_at_fault = true;
}

/* As the task's own field says, if it has one. */
static void
plan_outcome(struct outcome *outcome, const char *ends, uint32_t run)
{
	if (!*ends)
		return;
	for (uint32_t i = 1; i < run && strchr(ends, ','); i++)
		ends = strchr(ends, ',') + 1;
	outcome->orphans_killed = *ends == 'o';
	ends += outcome->orphans_killed;
	outcome->has_exit = *ends != 'k' && *ends != 't';
	outcome->exit_code = outcome->has_exit ? atoi(ends) : 0;
	outcome->signal = *ends == 'k' ? 9 : *ends == 't' ? 15 : 0;
	outcome->state = *ends == 't'                  ? STATE_TIMEOUT
	    : outcome->has_exit && !outcome->exit_code ? STATE_DONE
						       : STATE_FAILED;
	if (*ends == 'u')
		fail_saving(outcome);
	if (ends[*ends == 'l'] == 'f') {
		outcome->files_bytes = 1000;
		memset(outcome->files_sha256, 'f', sizeof outcome->files_sha256 - 1);
	}
	if (*ends == 'm' || *ends == 'l') {
		static char result[4000];

		outcome->result = memset(result, 'r', sizeof result);
		outcome->result_len = *ends == 'l' ? sizeof result : 400;
	}
}

static void
fail(struct runner *runner, struct attempt *attempt)
{
	static const int codes[] = { 1, 2, 3, 75 };
	struct agenda *agenda = &runner->cluster->agenda;

	attempt->outcome.state = STATE_FAILED;
	attempt->outcome.exit_code = 1;
	if (!runner->cluster->conf.fails_variously)
		return;
	attempt->outcome.exit_code = codes[agenda_between(agenda, 0, 3)];
	if (agenda_chance(agenda, 250000)) {
		attempt->outcome.has_exit = false;
		attempt->outcome.exit_code = 0;
		attempt->outcome.signal = 11;
	} else if (attempt->outcome.exit_code == 1 && attempt->claim.n % 2 == 0) {
		fail_saving(&attempt->outcome);
	}
}

/* Whatever was assigned: what runs here has what it asked for, each its own. */
static void
look_at_room(const struct runner *runner)
{
	struct needs_sum sum = { 0 };

	for (const struct attempt *attempt = runner->attempts; attempt; attempt = attempt->next)
		if (!attempt->orphan && attempt->state != ATTEMPT_ENDED &&
		    !needs_add(&sum, &attempt->grant, runner->cluster->conf.slots)) {
			invariant_break(runner->cluster->invariant, "%s: attempt %llu runs without all that it needs",
			    actor_name(runner->actor), (unsigned long long)attempt->claim.n);
			return;
		}
}

static void
start(struct runner *runner, const struct effect *effect, int64_t limit_ms, int skip_on, const char *ends)
{
	struct cluster *cluster = runner->cluster;
	struct agenda *agenda = &cluster->agenda;
	struct attempt *attempt = need(calloc(1, sizeof *attempt)), **link = &runner->attempts;

	if (find(runner, effect->start.claim.n))
		invariant_break(cluster->invariant, "%s: FX_START for attempt %llu, which is held already",
		    actor_name(runner->actor), (unsigned long long)effect->start.claim.n);
	attempt->claim = effect->start.claim;
	attempt->claim.text = NULL;
	attempt->exclusive = effect->start.exclusive;
	attempt->deadlines = deadlines_new(attempt->exclusive);
	attempt->grant = *effect->start.grant;
	memcpy(attempt->inc, runner->inc, sizeof attempt->inc);
	while (*link)
		link = &(*link)->next;
	*link = attempt;
	if (attempt->exclusive && !lease_holds(&runner->lease, actor_now_ms(runner->actor))) {
		reached(cluster, REACHED_START_REFUSED);
		attempt->state = ATTEMPT_ENDED;
		attempt->outcome.state = STATE_LOST;
		attempt->outcome.reason_code = END_LEASE_EXPIRED;
		tell_attempt(runner, attempt, EV_RUNNER_ENDED);
		return;
	}
	int64_t took_us = agenda_between(agenda, cluster->conf.task_min_us, cluster->conf.task_max_us);
	if (agenda_chance(agenda, cluster->conf.long_ppm))
		took_us = 20 * cluster->conf.task_max_us;
	const bool trivial = cluster->conf.trivial_ppm && agenda_chance(agenda, cluster->conf.trivial_ppm);
	if (trivial)
		took_us = 1000;
	if (strcmp(ends, "h") == 0)
		took_us = HANG_US;
	if (ends[0] == 'd')
		took_us = 1000 * atoll(ends + 1);
	attempt->outcome.started_wall_ms = actor_wall_ms(runner->actor);
	attempt->outcome.run_seconds = (double)took_us / 1e6;
	attempt->outcome.has_exit = true;
	attempt->outcome.log_complete = true;
	/* Some print more than is kept. */
	attempt->outcome.stdout_bytes = (uint64_t)agenda_between(agenda, 0, 100000);
	if (agenda_chance(agenda, OVER_QUOTA_PPM))
		attempt->outcome.dropped_bytes = (uint64_t)agenda_between(agenda, 1, 1000000);
	attempt->outcome.state = STATE_DONE;
	if (agenda_chance(agenda, cluster->conf.fail_ppm))
		fail(runner, attempt);
	plan_outcome(&attempt->outcome, ends, attempt->claim.run);
	if (!trivial && strcmp(ends, NOTIFY_ENDS) != 0 && strcmp(ends, SLOW_NOTIFY_ENDS) != 0 && cluster->conf.broken &&
	    strstr(cluster->conf.broken, actor_name(runner->actor))) {
		took_us = cluster->conf.broken_us ? cluster->conf.broken_us : 1000;
		attempt->outcome.run_seconds = (double)took_us / SECOND_US;
		attempt->outcome.state = STATE_FAILED;
		attempt->outcome.exit_code = cluster->conf.broken_exit ? cluster->conf.broken_exit : 127;
	}
	if (skip_on && attempt->outcome.has_exit && attempt->outcome.exit_code == skip_on) {
		attempt->outcome.state = STATE_SKIPPED;
		attempt->outcome.reason_code = END_NOTHING_TO_DO;
	}
	look_at_room(runner);
	if (invariant_started(cluster->invariant, &attempt->claim, attempt->exclusive) > 1)
		reached(cluster, REACHED_OVERLAP);
	tell_attempt(runner, attempt, EV_RUNNER_STARTED);
	bool freezes =
	    !cluster->conf.without_cgroups || !strstr(cluster->conf.without_cgroups, actor_name(runner->actor));
	deadlines_start(&attempt->deadlines, actor_now_ms(runner->actor), limit_ms, GRACE_MS,
	    freezes ? cluster->conf.pause_limit_ms : 0);
	plan_end(runner, attempt, now_us(runner) + took_us);
	trace_attempt(runner, attempt, "starts");
}

/* ---- from the coordinator ---- */

static void
obey(void *context, void *object, uint64_t arg)
{
	struct message *message = object;
	struct runner *runner = message->runner;
	const struct effect *effect = &message->effect;
	struct attempt *attempt;

	if (!runner->up || runner->life != message->life) {
		message_free(message);
		return;
	}
	if (runner_hold(runner, obey, context, object, arg))
		return;
	switch (effect->kind) {
	case FX_REGISTERED:
		if (effect->lease.r > runner->r)
			runner->r = effect->lease.r;
		break;
	case FX_LEASE:
		enforce_deadlines(runner); /* under the old lease */
		lease_renew(&runner->lease, effect->lease.kill_by_ms);
		runner->lease.freeze_ms = effect->lease.freeze_ms;
		runner->late_us = agenda_between(&runner->cluster->agenda, 0, 50000);
		break;
	case FX_THAW:
		attempt = find(runner, effect->thaw.n);
		if (attempt)
			thaw_attempt(runner, attempt, &effect->thaw.lease);
		break;
	case FX_START:
		start(runner, effect, message->limit_ms, message->skip_on, message->ends);
		break;
	case FX_KILL:
		attempt = find(runner, effect->kill.n);
		if (attempt)
			stop_attempt(runner, attempt, &effect->kill);
		break;
	case FX_LIMIT:
		attempt = find(runner, effect->limit.n);
		if (!attempt || attempt->state == ATTEMPT_ENDED)
			break;
		if (deadlines_set_limit(&attempt->deadlines, effect->limit.time_limit_ms))
			attempt->limit =
			    (struct limit_change){ .applied = true, .time_limit_ms = effect->limit.time_limit_ms };
		else
			attempt->limit.refused = true;
		tell_said(runner, attempt);
		break;
	case FX_FORGET:
		attempt = find(runner, effect->kill.n);
		if (attempt && attempt->state != ATTEMPT_ENDED)
			invariant_break(runner->cluster->invariant, "%s: FX_FORGET for attempt %llu, which runs",
			    actor_name(runner->actor), (unsigned long long)effect->kill.n);
		else if (attempt)
			drop(runner, attempt);
		break;
	case FX_PING: {
		struct message *pong = message_new(runner);

		pong->event.kind = EV_RUNNER_PONG;
		tell(runner, pong);
		break;
	}
	default:
		break;
	}
	enforce_deadlines(runner);
	message_free(message);
}

static void
swept(void *context, void *object, uint64_t arg)
{
	struct message *message = object;
	struct runner *runner = message->runner;

	(void)context;
	(void)arg;
	if (runner->cluster->agenda.now_us < runner->undying_us) {
		agenda_at(&runner->cluster->agenda, runner->undying_us, swept, NULL, message, 0);
		return;
	}
	runner_sweep(runner, message->event.swept.inc);
	tell(runner, message);
}

void
runner_effect(struct runner *runner, const struct effect *effect)
{
	struct cluster *cluster = runner->cluster;
	struct agenda *agenda = &cluster->agenda;
	struct message *message = message_new(runner);

	if (effect->kind == FX_START) {
		char *text = strndup(effect->start.task ? effect->start.task : "", effect->start.task_len);
		const char *limit = strstr(need(text), "\"time_limit\":"), *ends = strstr(text, "\"ends\":\"");
		const char *skip_on = strstr(text, "\"skip_on\":");

		message->skip_on = skip_on ? atoi(skip_on + strlen("\"skip_on\":")) : 0;
		message->limit_ms = limit ? (int64_t)(strtod(limit + strlen("\"time_limit\":"), NULL) * 1000) : 0;
		invariant_text(runner->cluster->invariant, &effect->start.claim, text);
		invariant_begins(cluster->invariant, &effect->start.claim, ensemble_time_ms(cluster->ensemble));
		if (ends)
			snprintf(message->ends, sizeof message->ends, "%.*s", (int)strcspn(ends + 8, "\""), ends + 8);
		else if (strstr(text, "[\"zkq\",\"notify\","))
			strcpy(message->ends, strstr(text, "\"mailto:slow\"") ? SLOW_NOTIFY_ENDS : NOTIFY_ENDS);
		free(text);
	}

	message->life = runner->life;
	if (effect->kind == FX_SWEEP) {
		message->event.kind = EV_SWEPT;
		memcpy(message->event.swept.inc, effect->sweep.inc, sizeof effect->sweep.inc);
		agenda_at(agenda, agenda->now_us + agenda_between(agenda, 1000, 300000), swept, NULL, message, 0);
		return;
	}
	message->effect = *effect;
	if (effect->kind == FX_START) {
		message->effect.start.claim.text = NULL;
		message->effect.start.task = NULL;
		message->effect.start.grant = message->grants = need(calloc(1, sizeof *message->grants));
		message->grants->need = effect->start.grant->need;
		for (int i = 0; i < RESOURCES_MAX; i++)
			message->grants->units[i] = needs_gpus(effect->start.grant->units[i]);
		if (!effect->start.task)
			invariant_break(cluster->invariant, "%s: FX_START without a task", actor_name(runner->actor));
	}
	int64_t at_us = agenda->now_us + agenda_between(agenda, 20, 300);
	if (at_us < runner->in_us)
		at_us = runner->in_us;
	runner->in_us = at_us;
	agenda_at(agenda, at_us, obey, NULL, message, 0);
}

/* ---- life ---- */

void
runner_begin(struct runner *runner, const struct process_id *process)
{
	runner->up = true;
	runner->life++;
	rng_token(&runner->cluster->agenda.rng, runner->inc, INC_MAX);
	runner->r = 0;
	runner->process = *process;
	runner->lease = (struct lease){ 0 };
	runner->due_us = 0;
}

/* Ends with all it holds. lingering: what runs ends a while later, or when it is found. */
void
runner_end(struct runner *runner, bool lingering)
{
	struct agenda *agenda = &runner->cluster->agenda;

	runner_thaw(runner);
	runner->up = false;
	runner->life++;
	process_ended(runner->cluster, runner->process.pid);
	for (struct attempt *attempt = runner->attempts, *next; attempt; attempt = next) {
		next = attempt->next;
		if (attempt->orphan)
			continue;
		attempt->orphan = true;
		if (attempt->state == ATTEMPT_ENDED)
			drop(runner, attempt);
		else
			plan_end(runner, attempt,
			    lingering
				? agenda->now_us + agenda_between(agenda, 0, runner->cluster->conf.lost_after_ms * 300)
				: agenda->now_us + agenda_between(agenda, 0, 100000));
	}
}

void
runner_end_undying(struct runner *runner, int64_t until_us)
{
	runner_end(runner, true);
	runner->undying_us = until_us;
	for (struct attempt *attempt = runner->attempts; attempt; attempt = attempt->next)
		plan_end(runner, attempt, until_us);
}

void
runner_sweep(struct runner *runner, const char *inc)
{
	for (struct attempt *attempt = runner->attempts, *next; attempt; attempt = next) {
		next = attempt->next;
		if (attempt->orphan && (!inc[0] || strcmp(attempt->inc, inc) == 0))
			ended(runner, attempt);
	}
}
