/* SPDX-License-Identifier: Apache-2.0 */
/*
 * attempt.h: one attempt at a task in the runner: its processes, its output, and how it ended.
 *
 *     PREPARING ──pipes and files exist──▶ RUNNING ──main process ended──▶ CLEARING ──no process left──▶ FINISHING
 *         │                                                                                                  │
 *         └──stopped, or cannot be started──────────▶ ENDED ◀──────────────output is complete────────────────┘
 *
 * The processes of a CLEARING attempt are killed when their grace is over: ORPHAN_GRACE_MS if the main process ended by
 * itself, and the rest of the kill grace if the attempt is being stopped. An attempt that starts nothing (a no-op, an
 * invalid task, a refused start) is ENDED from the beginning.
 *
 * Sent files are unpacked at the end of PREPARING, and returned files are packed at the start of FINISHING.
 *
 * No function here waits for a task or a disk: see task_io.h, transfer.h and terminate.h. The watchdog holds all
 * deadlines.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/resource.h>
#include <sys/types.h>
#include <uthash.h>

#include "codec/path.h"
#include "core/model/lease.h"
#include "core/model/record.h"
#include "core/util/arena.h"
#include "io/spawn.h"
#include "workerd/message.h"
#include "workerd/watchdog.h"

enum attempt_phase {
	ATTEMPT_PREPARING,
	ATTEMPT_RUNNING,
	ATTEMPT_CLEARING,
	ATTEMPT_FINISHING,
	ATTEMPT_ENDED
};

struct attempt;
struct cgroup;
struct event_base;
struct task_io;
struct termination;
struct timer;
struct transfer;
struct users;
struct watchdog_client;

/*
 * Events that an attempt reports to its host, the code that owns it (struct attempt_host). After NEWS_ENDED and
 * NEWS_DUE the host may free the attempt.
 */
enum attempt_event {
	NEWS_PREPARING,  /* the attempt was accepted; reported by attempts.c */
	NEWS_STARTED,    /* the main process has been started */
	NEWS_KILLED,     /* the attempt was killed while CLEARING; the host must kill its orphaned processes */
	NEWS_STDOUT,     /* the file for standard output exists now */
	NEWS_STDERR,     /* the file for standard error exists now */
	NEWS_MESSAGE,    /* the progress message or the paused time has changed */
	NEWS_PAUSED,     /* the attempt was frozen, or the watchdog refused to thaw it */
	NEWS_SLOW_DISK,  /* creating or closing its files takes unusually long */
	NEWS_UNKILLABLE, /* a process has survived SIGKILL for a minute */
	NEWS_ENDED,      /* the attempt's outcome is complete */
	NEWS_DUE,        /* the delay that attempt_delay_end() started is over, so the end may be reported now */
};

/* The resources and the callback that all attempts of a runner share. */
struct attempt_host {
	struct event_base *base;
	/*
	 * Random id of this run of the runner (its incarnation). It is part of the mark that identifies each task
	 * process; see process_mark().
	 */
	const char *inc;
	int logs_fd;              /* descriptor of the output directory, or -1 */
	int scratch_fd;           /* descriptor of the scratch directory (workerd/scratch.h) */
	const char *scratch_path; /* absolute path of the scratch directory */
	const char *work_dir;     /* default working directory; "" = the home directory of the task's user */
	struct users *users;      /* the user of each queue; NULL (in tests) = all tasks run as the runner's user */
	struct cgroup *cgroup;    /* the parent of the attempts' cgroups; NULL = cgroups are unavailable */
	struct watchdog_client *watchdog;
	/*
	 * The time until which the leader will not reassign this worker's exclusive tasks. Such a task is started only
	 * while the lease is valid.
	 */
	struct lease lease;
	void *context;
	void (*on_event)(void *context, struct attempt *attempt, enum attempt_event event);
};

struct attempt {
	const struct attempt_host *host;
	/* The name of the claim znode, which assigns the task to this worker; claim.n identifies the attempt. */
	struct node claim;
	char id[ID_MAX + 1];
	struct grant grant; /* the assigned resources; the strings are allocated in arena */
	struct arena arena;
	/* The task must never run twice at once, so it runs only while the worker's lease is valid. */
	bool exclusive;
	bool has_gpus; /* the worker has GPUs, so the task must be restricted to those of its grant */
	enum attempt_phase phase;
	int polls;      /* calls of attempt_poll() since the phase began, or since the last SIGTERM or SIGKILL */
	bool forgotten; /* the result is no longer needed, so the attempt is freed when it ends */

	/* Startup */
	struct task_spec spec; /* strings are in spec_arena, which is freed at the start or after packing */
	struct arena spec_arena;
	bool prepared; /* the attempt has entered the phase PREPARING */
	/*
	 * The process must start before this time, which is the end of the lease under which the attempt was accepted;
	 * 0 = no lease is needed.
	 */
	int64_t start_by_ms;
	struct spawn_error *error;
	bool not_started;    /* the start failed because of this machine: END_SPAWN_FAILED, END_UNAVAILABLE */
	bool own_cwd;        /* the task runs in the worker's default working directory */
	int failed_at;       /* the enum spawn_stage at which the start failed; SPAWN_STAGES = no failure */
	const char *hint;    /* static advice that is added to the error if the program is not found */
	struct timer *delay; /* timer that postpones reporting a failed start; see attempt_delay_end() */

	/* Processes */
	pid_t pid;     /* pid, process group and session of the main process; 0 = not started */
	uint64_t mark; /* identifies all processes of the attempt; see io/process.h */
	/*
	 * If all its processes must have the same user, that user; otherwise (uid_t)-1. Used to find the attempt that
	 * an orphaned process belongs to.
	 */
	uid_t only_uid;
	char group[24];        /* name of its cgroup, "" = none */
	uint64_t group_number; /* the cgroup's name as a number; 0 = none */
	bool default_group;    /* the cgroup has no settings of its own, so other tasks may use it before and after */
	double started;        /* start time, from clock_boot_seconds() */
	bool in_container;     /* the main process is the image-command */
	bool paused;
	int orphans; /* while CLEARING: the number of processes found by the last check */

	/* Output */
	struct task_io *io; /* NULL once the output is finished or abandoned */
	bool output_lost;   /* the output could not be written to disk */
	char *message;      /* the last progress message; NULL = none */
	/* The last bytes of output, which outcome.tail points to; NULL = none. */
	char *tail;
	struct transfer *transfer;       /* the helper process that is unpacking or packing its files; NULL = none */
	const struct identity *identity; /* the user that transfers run as, in spec_arena; NULL = the runner's user */
	const char *output_files[2];     /* absolute paths of --stdout and --stderr, in spec_arena; may be NULL */
	const char *return_error; /* why the files to return, or the result file, could not be stored; in arena */
	bool return_unmatched;    /* return_error only reports a pattern that matched no file */

	/* Warning signal and termination */
	int64_t kill_grace_ms;
	int warn_signal; /* signal for the main process before the attempt is stopped; 0 = none */
	int64_t warn_before_ms;
	int64_t warn_at_ms;  /* when the warning signal is due; 0 = not scheduled */
	int64_t drain_at_ms; /* when a drain stops the attempt; 0 = there is no drain deadline */
	bool warned;
	struct timer *warn_timer; /* NULL without warn_signal */
	bool stop_due;            /* the warning has been sent, and the attempt is stopped when warn_timer fires */
	bool stopping;            /* a stop is in progress; stop_state and stop_reason will be the outcome */
	enum task_state stop_state;
	enum end_reason stop_reason;
	bool in_grace;                   /* the watchdog has been given a deadline for killing the attempt */
	bool terminated;                 /* sending SIGTERM has begun */
	struct termination *termination; /* the thread that sends SIGTERM; NULL if none was needed or could start */
	bool killed;                     /* SIGKILL has been sent */
	bool unkillable;                 /* a process still exists long after SIGKILL */
	/*
	 * The time limit was reached (timed_out), or the attempt was killed because it was no longer allowed to run
	 * (fenced; see attempt_fence()). Both may be set after the main process has exited.
	 */
	bool timed_out, fenced;
	bool awaits_reports; /* while FINISHING: reports from the watchdog may still be in transit */

	/* Outcome */
	int status; /* wait status of the main process; valid from CLEARING on */
	struct rusage usage;
	uint64_t process_memory_max; /* per-process memory limit in bytes, used without a cgroup limit; 0 = none */
	bool out_of_memory;          /* the kernel's OOM killer has killed a process in the attempt's cgroup */
	int orphan_count;            /* processes that outlived the main one and had to be killed */
	bool fails_with_orphans;     /* the task is for one worker, as the members of a rolling run are */
	char reason[SPAWN_ERROR_TEXT_SIZE + 40];
	struct outcome outcome; /* valid when ENDED; its strings are owned by this struct */

	UT_hash_handle hh;           /* by claim.n */
	UT_hash_handle hh_pid;       /* by pid, while RUNNING */
	struct attempt *prev, *next; /* links in the list of CLEARING attempts */
};

/*
 * Creates an attempt from a MSG_START message. Normally its phase is ATTEMPT_PREPARING, and NEWS_STARTED or NEWS_ENDED
 * is reported later. If there is nothing to start, its phase is ATTEMPT_ENDED, and no NEWS_ENDED is reported. host is
 * borrowed; the caller frees the attempt with attempt_free().
 */
struct attempt *attempt_new(const struct attempt_host *host, const struct message *message);
void attempt_free(struct attempt *attempt);
/* Returns whether the attempt has processes or is about to start one. */
bool attempt_is_alive(const struct attempt *attempt);
/*
 * Sends SIGTERM to all processes of the attempt, and SIGKILL grace_ms later (< 0 = the task's own grace period, 0 =
 * immediately). state and reason become the outcome. A paused attempt is killed immediately. An attempt that is
 * PREPARING ends immediately, so the host may have freed it on return. A second call keeps the first reason, and can
 * only shorten the grace period.
 */
void attempt_stop(struct attempt *attempt, enum task_state state, enum end_reason reason, int64_t grace_ms);
/*
 * Like attempt_stop() with the task's own grace period, except that a task with a warning signal receives that signal
 * first and SIGTERM warn_before_ms later. If the task fails in between, its outcome is also state and reason.
 */
void attempt_stop_warned(struct attempt *attempt, enum task_state state, enum end_reason reason);
/*
 * Announces that the attempt will be stopped in left_ms. The warning signal is sent once, warn_before_ms before that
 * time. If left_ms is 0, the signal is sent immediately, even if it has been sent before.
 */
void attempt_warn(struct attempt *attempt, int64_t left_ms);
/*
 * Like attempt_warn(), for the deadline by which a draining worker stops its tasks. That deadline is remembered, so
 * that a later change of the task's time limit does not postpone the warning.
 */
void attempt_warn_of_drain(struct attempt *attempt, int64_t left_ms);
/*
 * Replaces the time limit (0 = none), and moves the warning with it. Unless the attempt ends first, NEWS_MESSAGE
 * follows when outcome.limit shows whether the watchdog has accepted the change.
 */
void attempt_set_limit(struct attempt *attempt, int64_t time_limit_ms);
/* Sends a signal to the main process, and logs a failure. */
void attempt_send_signal(struct attempt *attempt, int number);
/*
 * Kills a started attempt that is no longer allowed to run, and logs the reason why. The attempt ends as lost with
 * END_LEASE_EXPIRED, unless it has already exited or is being stopped.
 */
void attempt_fence(struct attempt *attempt, const char *why);
#define ATTEMPT_LEASE_ENDED "the lease expired because ZooKeeper did not respond in time"
/*
 * Asks the watchdog to resume an attempt that it froze because the lease was expiring. lease is the one that was held
 * when the attempt's claim was confirmed; the watchdog refuses if it is about to end (deadlines_thaw()).
 */
void attempt_thaw(struct attempt *attempt, const struct lease *lease);
/* Handles a report of the watchdog about this attempt. The host may have freed the attempt on return. */
void attempt_on_report(struct attempt *attempt, const struct watchdog_message *report);
/*
 * Checks for operations that take too long. Call this once per second until the attempt is ENDED. The host may have
 * freed the attempt on return.
 */
void attempt_poll(struct attempt *attempt);
/* Call this when the main process has exited, before reaping it. success is true if its exit code is 0. */
void attempt_main_ended(struct attempt *attempt, bool success);
/*
 * Call this after reaping the main process, with the results of wait4(2). Moves the attempt from RUNNING to CLEARING.
 */
void attempt_reaped(struct attempt *attempt, int status, const struct rusage *usage);
/*
 * Checks whether a CLEARING attempt still has processes. The host must first set attempt->orphans to the number of
 * those outside its cgroup. Returns true if no process is left: the attempt is then FINISHING, and NEWS_ENDED is
 * reported later from the event loop.
 */
bool attempt_clear(struct attempt *attempt);
/*
 * If the attempt ended because this machine could not start it, starts a short delay and returns true. The caller must
 * then postpone reporting the end until NEWS_DUE, so that a broken machine does not fail tasks in a tight loop.
 */
bool attempt_delay_end(struct attempt *attempt);
