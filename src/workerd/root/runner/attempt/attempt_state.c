/* SPDX-License-Identifier: Apache-2.0 */
/*
 * attempt_state.c: the state machine of one attempt; see attempt_state.h.
 */
#include "config.h"

#include "workerd/root/runner/attempt/attempt_state.h"

#include <assert.h>
#include <signal.h>
#include <sys/param.h>
#include <sys/wait.h>

/* Timeouts in seconds. They are counted in polls, so that time during which the runner was stalled does not count. */
#define TERMINATE_POLLS 2   /* after this, the thread that sends SIGTERM is assumed to be blocked */
#define SLOW_DISK_POLLS 2   /* after this, slow file operations trigger a check of the state directory */
#define PREPARE_POLLS 6     /* after this, the start is abandoned so that another worker can run the task */
#define FINISH_POLLS 11     /* after this, the result is reported without the rest of the output */
#define MARK_POLLS 2        /* the interval between searches for processes that have lost their mark */
#define UNKILLABLE_POLLS 60 /* a process that survives SIGKILL this long is blocked in the kernel */
#define REPACK_POLLS 600    /* time for an operator or a cleanup to free disk space */
#define REPACK_PAUSE_POLLS_MAX 30

static bool
is_running_or_paused(const struct attempt_state *state)
{
	return state->phase == ATTEMPT_RUNNING || state->phase == ATTEMPT_PAUSED;
}

bool
attempt_state_has_main(const struct attempt_state *state)
{
	return is_running_or_paused(state) && state->background.seconds == 0;
}

bool
attempt_state_is_waiting(const struct attempt_state *state)
{
	return is_running_or_paused(state) && state->background.seconds > 0;
}

bool
attempt_state_has_processes(const struct attempt_state *state)
{
	return is_running_or_paused(state) || state->phase == ATTEMPT_CLEARING;
}

bool
attempt_state_is_alive(const struct attempt_state *state)
{
	return state->phase <= ATTEMPT_CLEARING;
}

bool
attempt_state_is_unkillable(const struct attempt_state *state)
{
	return attempt_state_has_processes(state) && state->stop >= STOP_KILLED && state->polls >= UNKILLABLE_POLLS;
}

bool
attempt_state_may_enter(const struct attempt_state *state, enum attempt_phase phase)
{
	switch (state->phase) {
	case ATTEMPT_PREPARING:
		return phase == ATTEMPT_UNPACKING || phase == ATTEMPT_RUNNING || phase == ATTEMPT_ENDED;
	case ATTEMPT_UNPACKING:
		return phase == ATTEMPT_RUNNING || phase == ATTEMPT_ENDED;
	case ATTEMPT_RUNNING:
		return phase == ATTEMPT_CLEARING || (phase == ATTEMPT_PAUSED && state->stop < STOP_KILLED);
	case ATTEMPT_PAUSED:
		return phase == ATTEMPT_CLEARING || phase == ATTEMPT_RUNNING;
	case ATTEMPT_CLEARING:
		return phase == ATTEMPT_CONFIRMING || phase == ATTEMPT_PACKING || phase == ATTEMPT_FINISHING;
	case ATTEMPT_CONFIRMING:
		return phase == ATTEMPT_PACKING || phase == ATTEMPT_FINISHING;
	case ATTEMPT_PACKING:
		return phase == ATTEMPT_FINISHING;
	case ATTEMPT_FINISHING:
		return phase == ATTEMPT_UPLOADING || phase == ATTEMPT_ENDED;
	case ATTEMPT_UPLOADING:
		return phase == ATTEMPT_ENDED;
	case ATTEMPT_ENDED:
		break;
	}
	return false;
}

void
attempt_state_enter(struct attempt_state *state, enum attempt_phase phase)
{
	assert(attempt_state_may_enter(state, phase));
	state->phase = phase;
	/* The time since a signal keeps counting for the processes that outlive the main one. */
	if (phase != ATTEMPT_CLEARING)
		state->polls = 0;
}

void
attempt_state_begin_wait(struct attempt_state *state, int seconds)
{
	assert(attempt_state_has_main(state) && state->stop < STOP_TERMINATED && seconds > 0);
	state->background.seconds = seconds;
	state->polls = 0;
}

void
attempt_state_cut_short(struct attempt_state *state)
{
	assert(attempt_state_has_processes(state));
	state->background.is_cut_short = true;
}

bool
attempt_state_escalate(struct attempt_state *state, enum stop_level level)
{
	assert(state->phase >= ATTEMPT_RUNNING && state->phase < ATTEMPT_ENDED);
	if (level <= state->stop)
		return false;
	if (level >= STOP_TERMINATED && state->stop < STOP_KILLED && attempt_state_has_processes(state))
		state->polls = 0;
	if (level >= STOP_KILLED && state->phase == ATTEMPT_PAUSED)
		attempt_state_enter(state, ATTEMPT_RUNNING);
	state->stop = level;
	return true;
}

bool
attempt_state_impose(struct attempt_state *state, struct verdict verdict)
{
	assert(state->phase >= ATTEMPT_RUNNING && state->phase < ATTEMPT_ENDED);
	if (verdict.condition <= state->verdict.condition)
		return false;
	state->verdict = verdict;
	return true;
}

enum attempt_action
attempt_state_stop(struct attempt_state *state, enum task_state end, enum end_reason reason, bool at_once)
{
	const struct verdict verdict = { VERDICT_ALWAYS, end, reason };

	switch (state->phase) {
	case ATTEMPT_PREPARING:
	case ATTEMPT_UNPACKING:
		return ACTION_END;
	case ATTEMPT_RUNNING:
		attempt_state_impose(state, verdict);
		return at_once ? ACTION_KILL : ACTION_TERMINATE;
	case ATTEMPT_PAUSED:
		attempt_state_impose(state, verdict);
		return ACTION_KILL;
	case ATTEMPT_CLEARING:
		return at_once ? ACTION_KILL : ACTION_TERMINATE;
	case ATTEMPT_PACKING:
		/* Other stops let the packing finish, which saves running the task again. */
		state->repack.is_last = true;
		state->repack.next_at = MIN(state->repack.next_at, state->polls + 1);
		if (end != STATE_CANCELLED && !at_once)
			break;
		attempt_state_impose(state, verdict);
		return ACTION_ABORT_PACKING;
	case ATTEMPT_UPLOADING:
		return ACTION_DETACH_UPLOAD;
	case ATTEMPT_CONFIRMING:
	case ATTEMPT_FINISHING:
	case ATTEMPT_ENDED:
		break;
	}
	return ACTION_NONE;
}

bool
attempt_state_postpone_packing(struct attempt_state *state)
{
	assert(state->phase == ATTEMPT_PACKING);
	if (!state->repack.first_at)
		state->repack.first_at = state->polls + 1;
	const int waited = MAX(state->polls - state->repack.first_at, 0);

	if (state->repack.is_last || waited >= REPACK_POLLS)
		return false;
	state->repack.next_at = state->polls + MIN(waited / 4 + 1, REPACK_PAUSE_POLLS_MAX);
	return true;
}

static enum attempt_action
poll_files(const struct attempt_state *state, int timeout_polls, enum attempt_action on_timeout)
{
	if (state->polls >= timeout_polls)
		return on_timeout;
	return state->polls == SLOW_DISK_POLLS ? ACTION_CHECK_DISK : ACTION_NONE;
}

enum attempt_action
attempt_state_poll(struct attempt_state *state)
{
	assert(state->phase != ATTEMPT_ENDED);
	state->polls++;
	if (state->phase == ATTEMPT_PREPARING)
		return poll_files(state, PREPARE_POLLS, ACTION_END);
	if (state->phase == ATTEMPT_FINISHING)
		return poll_files(state, FINISH_POLLS, ACTION_ABANDON_OUTPUT);
	if (state->phase == ATTEMPT_PACKING && state->polls == state->repack.next_at)
		return ACTION_PACK;
	/* Transfers, uploads and the connection to the watchdog have timeouts of their own. */
	if (!attempt_state_has_processes(state))
		return ACTION_NONE;
	if (state->stop >= STOP_KILLED)
		return state->polls == UNKILLABLE_POLLS ? ACTION_REPORT_UNKILLABLE : ACTION_KILL;
	if (state->stop == STOP_TERMINATED && state->polls == TERMINATE_POLLS)
		return ACTION_TERMINATE_GROUP;
	if (state->phase == ATTEMPT_RUNNING && attempt_state_is_waiting(state) &&
	    state->polls > state->background.seconds)
		return ACTION_STOP_BACKGROUND;
	return state->polls % MARK_POLLS == 1 ? ACTION_RESTORE_MARKS : ACTION_NONE;
}

bool
attempt_status_is_sigkill(int status)
{
	return WIFSIGNALED(status) ? WTERMSIG(status) == SIGKILL : WEXITSTATUS(status) == 128 + SIGKILL;
}

const struct verdict *
attempt_state_verdict(const struct attempt_state *state, int status)
{
	enum verdict_condition needed = VERDICT_ALWAYS;

	assert(state->phase >= ATTEMPT_CLEARING);
	if (attempt_status_is_sigkill(status) || (status == 0 && state->background.is_cut_short))
		needed = VERDICT_IF_KILLED;
	else if (status != 0)
		needed = VERDICT_IF_FAILED;
	return state->verdict.condition >= needed ? &state->verdict : NULL;
}
