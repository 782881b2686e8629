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

/* Events that an attempt reports to its host. After NEWS_ENDED and NEWS_DUE the host may free the attempt. */
enum attempt_event {
	NEWS_PREPARING,  /* it has been accepted; reported by attempts.c */
	NEWS_STARTED,    /* it has a process now */
	NEWS_KILLED,     /* it was killed while CLEARING: the host must kill the orphaned processes */
	NEWS_STDOUT,     /* the file for standard output exists now */
	NEWS_STDERR,     /* the file for standard error exists now */
	NEWS_MESSAGE,    /* its progress message or its paused time has changed */
	NEWS_PAUSED,     /* it is frozen, or a thaw was refused */
	NEWS_SLOW_DISK,  /* its files are taking suspiciously long */
	NEWS_UNKILLABLE, /* it does not die of SIGKILL */
	NEWS_ENDED,      /* its outcome is complete */
	NEWS_DUE,        /* the delay of attempt_delay_end() is over */
};

/* What all attempts of a runner share. */
struct attempt_host {
	struct event_base *base;
	const char *inc;          /* of the runner: processes bear its mark */
	int logs_fd;              /* directory of the logs, or -1 */
	int scratch_fd;           /* the directory of workerd/scratch.h */
	const char *scratch_path; /* its absolute path */
	const char *work_dir;     /* of tasks that name none, "" = the home of their user */
	struct users *users; /* whose tasks these are; NULL = all queues are served and tasks run as we do, in tests */
	struct cgroup *cgroup; /* NULL = none can be made */
	struct watchdog_client *watchdog;
	struct lease lease; /* without it nothing exclusive is started */
	void *context;
	void (*news)(void *context, struct attempt *attempt, enum attempt_event news);
};

struct attempt {
	const struct attempt_host *host;
	struct node claim;
	char id[ID_MAX + 1];
	struct grant grant; /* its strings are in arena */
	struct arena arena;
	bool exclusive;
	bool has_gpus; /* as in MSG_START */
	enum attempt_phase phase;
	int polls;      /* calls of attempt_poll() since the phase began, or since it was killed or terminated */
	bool forgotten; /* its result is not wanted: it is freed when it has ended */

	/* Its start. */
	struct task_spec spec; /* its strings are in spec_arena, until it is started or its files are packed */
	struct arena spec_arena;
	bool prepared;       /* it is or was PREPARING */
	int64_t start_by_ms; /* the end of the lease under which it was accepted; 0 = it needs none */
	struct spawn_error *error;
	bool not_started;    /* the machine's fault: END_SPAWN_FAILED, END_UNAVAILABLE */
	bool own_cwd;        /* it is started in the worker's own directory */
	int failed_at;       /* enum spawn_stage; SPAWN_STAGES = it was started, or never tried */
	const char *hint;    /* for when its program is not found; static */
	struct timer *delay; /* see attempt_delay_end() */

	/* Its processes. */
	pid_t pid;             /* also of its group and session; 0 when nothing was started */
	uint64_t mark;         /* of all its processes: io/process.h */
	uid_t only_uid;        /* the user of all its processes; (uid_t)-1 = they can have any */
	char group[24];        /* name of its cgroup, "" = none */
	uint64_t group_number; /* that name as a number; 0 = none */
	bool default_group;    /* the cgroup has no settings of its own, so other tasks may use it before and after */
	double started;        /* clock_boot_seconds() */
	bool in_container;     /* the main process is the image-command */
	bool paused;
	int orphans; /* CLEARING: processes that were found in the last check */

	/* Its output. */
	struct task_io *io; /* NULL when it is finished or abandoned */
	bool output_lost;   /* it could not be written */
	char *message;      /* the last progress message; NULL = none */
	char *tail;
	struct transfer *transfer;       /* while its files are being unpacked or packed */
	const struct identity *identity; /* of these transfers, in spec_arena; NULL = the runner's */
	const char *return_error;        /* why its files or its result file were not kept; in arena */
	bool return_unmatched;           /* that error is only a pattern without a match */

	/* Warning and stopping it. */
	int64_t kill_grace_ms;
	int warn_signal; /* for its main process, before something ends it; 0 = none */
	int64_t warn_before_ms;
	int64_t warn_at_ms;  /* 0 = not set */
	int64_t drain_at_ms; /* when a drain stops it; 0 = no drain has a deadline */
	bool warned;
	struct timer *warn_timer; /* NULL without warn_signal */
	bool stop_due;            /* it has been warned of a stop that follows with warn_timer */
	bool stopping;            /* stop_state and stop_reason are its outcome */
	enum task_state stop_state;
	enum end_reason stop_reason;
	bool in_grace;                   /* the watchdog has a time at which it kills it */
	bool terminated;                 /* SIGTERM has been ordered */
	struct termination *termination; /* may be NULL even then */
	bool killed;                     /* SIGKILL has been sent */
	bool unkillable;                 /* that was long ago, and a process is still there */
	bool timed_out, fenced;          /* as the watchdog has reported, possibly after the main process had ended */
	bool awaits_reports;             /* FINISHING: reports of the watchdog may still be under way */

	/* Its end. */
	int status; /* of wait4(2), from CLEARING on */
	struct rusage usage;
	uint64_t process_memory_max; /* bytes, where no cgroup limits its memory; 0 = no such limit */
	bool out_of_memory;          /* it has been killed for want of it */
	int left_overs;              /* processes that outlived the main one and had to be killed */
	char reason[SPAWN_WHY + 40];
	struct outcome outcome; /* when ENDED; points into this struct */

	UT_hash_handle hh;           /* by claim.n */
	UT_hash_handle hh_pid;       /* by pid, while RUNNING */
	struct attempt *prev, *next; /* list of those that are CLEARING */
};

/*
 * Makes an attempt from a MSG_START message. Its phase is ATTEMPT_PREPARING, and NEWS_STARTED or NEWS_ENDED follows; or
 * it is ATTEMPT_ENDED, and no NEWS_ENDED follows.
 */
struct attempt *attempt_new(const struct attempt_host *host, const struct message *message);
void attempt_free(struct attempt *attempt);
/* Whether it has, or is about to have, processes. */
bool attempt_is_alive(const struct attempt *attempt);
/*
 * Sends SIGTERM to all processes of the attempt, and SIGKILL grace_ms later (< 0 = the task's own grace, 0 = at once).
 * A paused attempt is killed at once, and one that is PREPARING ends at once, so the host may have freed it on return.
 * When it is called again the first reason stays, and the end can only come earlier.
 */
void attempt_stop(struct attempt *attempt, enum task_state state, enum end_reason reason, int64_t grace_ms);
/*
 * The same with the task's own grace. But if the task has asked for a warning signal it gets that first, and SIGTERM
 * warn_before_ms later. An attempt that fails in between counts as stopped, too.
 */
void attempt_stop_warned(struct attempt *attempt, enum task_state state, enum end_reason reason);
/*
 * The attempt will be stopped in left_ms: it gets its warning signal warn_before_ms before that, and only once. left_ms
 * 0: now, even if it has had one.
 */
void attempt_warn(struct attempt *attempt, int64_t left_ms);
/* Like attempt_warn(), for the deadline of a drain, which a change of the time limit does not move. */
void attempt_warn_of_drain(struct attempt *attempt, int64_t left_ms);
/*
 * Replaces the time limit (0 = none), and moves the warning with it. Unless the attempt ends first, NEWS_MESSAGE
 * follows when outcome.limit shows whether the watchdog has accepted the change.
 */
void attempt_set_limit(struct attempt *attempt, int64_t time_limit_ms);
/* Sends a signal to the main process, and logs a failure. */
void attempt_send_signal(struct attempt *attempt, int number);
/*
 * Kills an attempt that has a process, because it may not run any longer, and logs why. It ends as lost with the reason
 * END_LEASE_EXPIRED, unless it has ended by itself or is being stopped.
 */
void attempt_fence(struct attempt *attempt, const char *why);
#define ATTEMPT_LEASE_ENDED "ZooKeeper has not answered in time, and the lease has ended"
/* Asks the watchdog to resume a paused attempt; see deadlines_thaw() for the lease. */
void attempt_thaw(struct attempt *attempt, const struct lease *lease);
/* Handles a report of the watchdog about this attempt. The host may have freed the attempt on return. */
void attempt_on_report(struct attempt *attempt, const struct watchdog_message *report);
/* Call this every second unless it is ENDED. The host may have freed the attempt on return. */
void attempt_poll(struct attempt *attempt);
/* The main process has ended, and is about to be reaped. */
void attempt_main_ended(struct attempt *attempt, bool success);
/* The main process has been reaped: RUNNING to CLEARING. */
void attempt_waited(struct attempt *attempt, int status, const struct rusage *usage);
/*
 * Checks a CLEARING attempt, after the host has set orphans to the number of its processes outside its cgroup. Returns
 * true if no process is left: then it is FINISHING, and NEWS_ENDED follows from the loop.
 */
bool attempt_clear(struct attempt *attempt);
/*
 * True when the system could not start a process for it. Then its end must not be reported now, but when NEWS_DUE comes
 * after a delay.
 */
bool attempt_delay_end(struct attempt *attempt);
