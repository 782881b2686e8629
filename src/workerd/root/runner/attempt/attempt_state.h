/* SPDX-License-Identifier: Apache-2.0 */
/*
 * attempt_state.h: the state machine of one attempt in the runner. It has no clock and no I/O; attempt.c executes the
 * actions that it returns. The state has three parts: the phase, the stop level and the verdict.
 *
 *     PREPARING ─▶ [UNPACKING] ─▶ RUNNING ─▶ CLEARING ─▶ [CONFIRMING] ─▶ [PACKING] ─▶ FINISHING ─▶ [UPLOADING] ─▶ ENDED
 *         │             │           ▲ ▼         ▲                                                                   ▲
 *         │             │          PAUSED ──────┘                                                                   │
 *         └─────────────┴────────── stopped, or cannot be started ──────────────────────────────────────────────────┘
 *
 * The phases in brackets are skipped if they have nothing to do. If the main process succeeds, the attempt stays
 * RUNNING or PAUSED while it waits for its background processes (background.h), so it can still be paused and stopped.
 *
 * Invariants: the stop level and the verdict's condition only increase. Neither is set before RUNNING. An attempt that
 * has been killed is not PAUSED.
 */
#pragma once

#include <stdbool.h>

#include "core/model/record.h"

enum attempt_phase {
	ATTEMPT_PREPARING,  /* a thread creates the pipes and files (task_io.h) */
	ATTEMPT_UNPACKING,  /* its files are downloaded and unpacked (staging.h) */
	ATTEMPT_RUNNING,    /* the main process has been started, and it or a background process is awaited */
	ATTEMPT_PAUSED,     /* as RUNNING, but the watchdog has frozen all processes */
	ATTEMPT_CLEARING,   /* the main process has been reaped; other processes may be left */
	ATTEMPT_CONFIRMING, /* no process is left; waiting for the watchdog's last reports */
	ATTEMPT_PACKING,    /* a transfer packs the returned files, or will try that again */
	ATTEMPT_FINISHING,  /* the thread writes the rest of the output */
	ATTEMPT_UPLOADING,  /* the returned files are on their way to the store (uploads.h) */
	ATTEMPT_ENDED       /* the outcome is complete */
};

/* The strongest measure that has been taken to end the processes. */
enum stop_level {
	STOP_NONE,
	STOP_SCHEDULED,  /* the watchdog has a deadline for killing them */
	STOP_TERMINATED, /* they have also been sent SIGTERM */
	STOP_KILLED,     /* they have been sent SIGKILL */
	STOP_FENCED      /* they have been sent SIGKILL because the task may soon start elsewhere */
};

/* The condition under which a verdict replaces the outcome that the exit status would give. */
enum verdict_condition {
	VERDICT_NONE,
	VERDICT_IF_KILLED, /* a deadline has passed, but the main process may have exited before it */
	VERDICT_IF_FAILED, /* a stop has been announced, and the task may still finish its work */
	VERDICT_ALWAYS     /* the attempt has been stopped */
};

/* An outcome that the worker imposes on an attempt. */
struct verdict {
	enum verdict_condition condition;
	enum task_state state;
	enum end_reason reason;
};

/* A zeroed struct is the initial state. Only the functions below may change it. */
struct attempt_state {
	enum attempt_phase phase;
	enum stop_level stop;
	struct verdict verdict;
	int polls; /* calls of attempt_state_poll() since the phase began, or since the first SIGTERM or SIGKILL */
	struct {
		int seconds;       /* how long to wait for them; 0 = the wait has not begun */
		bool is_cut_short; /* one of them may have been stopped by the worker */
	} background;
	struct {
		int first_at, next_at; /* values of polls; 0 = packing has not failed */
		bool is_last;          /* a stop has been requested */
	} repack;
};

/* The step that the caller must take next. */
enum attempt_action {
	ACTION_NONE,
	ACTION_END,               /* end the attempt without starting it */
	ACTION_TERMINATE,         /* set or shorten the kill grace, and send SIGTERM unless it has been sent */
	ACTION_KILL,              /* send SIGKILL */
	ACTION_ABORT_PACKING,     /* kill the transfer, and finish without the returned files */
	ACTION_DETACH_UPLOAD,     /* end the attempt with its own outcome, and let the upload continue */
	ACTION_TERMINATE_GROUP,   /* signal the process group if the thread that sends SIGTERM has not done so */
	ACTION_REPORT_UNKILLABLE, /* a process has survived SIGKILL for a minute */
	ACTION_RESTORE_MARKS,     /* mark stray processes (strays.h), so that they are found even if the runner dies */
	ACTION_STOP_BACKGROUND,   /* the wait for the background processes is over, so the attempt fails */
	ACTION_CHECK_DISK,        /* a file operation is slow, so check the state directory */
	ACTION_PACK,              /* try again to pack the returned files */
	ACTION_ABANDON_OUTPUT,    /* end the attempt without the rest of its output */
};

/* Returns whether the main process has been started and not reaped, so that its pid is valid. */
bool attempt_state_has_main(const struct attempt_state *state);
/* Returns whether the attempt is RUNNING or PAUSED although its main process has been reaped. */
bool attempt_state_is_waiting(const struct attempt_state *state);
/* Returns whether the attempt is RUNNING, PAUSED or CLEARING. */
bool attempt_state_has_processes(const struct attempt_state *state);
/* Returns whether the attempt has processes or is about to start one. */
bool attempt_state_is_alive(const struct attempt_state *state);
/* Returns whether a process has survived SIGKILL for so long that it must be blocked in the kernel. */
bool attempt_state_is_unkillable(const struct attempt_state *state);

/* Returns whether the diagram and the invariants allow a move to phase. */
bool attempt_state_may_enter(const struct attempt_state *state, enum attempt_phase phase);
/* Moves to phase, which must be allowed. */
void attempt_state_enter(struct attempt_state *state, enum attempt_phase phase);
/* Call this after reaping a successful main process, to wait up to a positive number of seconds for the others. */
void attempt_state_begin_wait(struct attempt_state *state, int seconds);
/* Records that a background process has not ended by itself, so that any verdict applies despite the exit status. */
void attempt_state_cut_short(struct attempt_state *state);
/* Raises the stop level of a started attempt. Returns false if it was already at least as high. */
bool attempt_state_escalate(struct attempt_state *state, enum stop_level level);
/* Sets the verdict of a started attempt. Returns false if an earlier one with an equal or wider condition remains. */
bool attempt_state_impose(struct attempt_state *state, struct verdict verdict);
/*
 * Handles a request to stop, in any phase. end and reason become the verdict unless the command has already ended by
 * itself. at_once means that there is no kill grace. Returns one of the actions up to ACTION_DETACH_UPLOAD.
 */
enum attempt_action attempt_state_stop(struct attempt_state *state, enum task_state end, enum end_reason reason,
    bool at_once);
/*
 * Call this when packing has failed through a fault of the machine. Returns true if ACTION_PACK will follow, and false
 * after ten minutes or a request to stop.
 */
bool attempt_state_postpone_packing(struct attempt_state *state);
/* Counts one second in a phase before ENDED, and returns the action of a timeout that is due. */
enum attempt_action attempt_state_poll(struct attempt_state *state);
/* Returns the verdict if it applies to a main process with this wait(2) status, and otherwise NULL. */
const struct verdict *attempt_state_verdict(const struct attempt_state *state, int status);
/*
 * Returns whether a wait(2) status shows death by SIGKILL. A shell exits with 128 + SIGKILL instead if the signal
 * reaches its child first.
 */
bool attempt_status_is_sigkill(int status);
