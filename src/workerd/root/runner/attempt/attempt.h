/* SPDX-License-Identifier: Apache-2.0 */
/*
 * attempt.h: one attempt at a task in the runner: its processes, its output, and how it ended. attempt_state.h
 * describes its phases.
 *
 * The processes of a CLEARING attempt are killed when their grace is over: ORPHAN_GRACE_MS if the main process ended by
 * itself, and the rest of the kill grace if the attempt is being stopped.
 *
 * All functions run in the runner's loop, and none waits for a task or a disk: see task_io.h, transfer_client.h and
 * terminate.h. The watchdog holds all deadlines.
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
#include "workerd/common/message.h"
#include "workerd/root/runner/attempt/attempt_state.h"
#include "workerd/root/runner/attempt/confinement.h"
#include "workerd/root/watchdog/strays.h"
#include "workerd/root/watchdog/watchdog.h"

struct attempt;
struct cgroup;
struct event_base;
struct scratch_directory;
struct staging;
struct task_io;
struct termination;
struct timer;
struct transfer;
struct upload;
struct users;
struct watchdog_client;

/*
 * Events that an attempt reports to its host, the code that owns it (struct attempt_host). After NEWS_ENDED and
 * NEWS_DUE the host may free the attempt.
 */
enum attempt_event {
	NEWS_PREPARING,  /* the attempt was accepted; reported by attempts.c */
	NEWS_STARTED,    /* the main process has been started */
	NEWS_REAPED,     /* the main process has been reaped; reported by attempts.c */
	NEWS_KILLED,     /* the attempt was stopped without its main process; the host must check the others */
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
	int scratch_fd;           /* descriptor of the scratch directory (workerd/root/runner/attempt/scratch.h) */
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

/* The process that runs the task's command. */
struct main_process {
	pid_t pid;                 /* also its process group and session; 0 = not started */
	double started;            /* from clock_boot_seconds() */
	struct spawn_error *error; /* whether it has executed the command; NULL before RUNNING and when ENDED */
	uid_t only_uid;            /* the user that all its descendants must have, or (uid_t)-1 if they can change it */
	uint64_t memory_max;       /* its RLIMIT_DATA in bytes, used if the cgroup cannot limit memory; 0 = none */
	int64_t cpu_before_us;     /* the CPU time that earlier tasks have used in its cgroup; -1 = unknown */
	int status;                /* from wait(2); valid from CLEARING on */
	bool out_of_memory;        /* it failed, and the OOM killer has killed a process in its cgroup */
};

/* The schedule of the task's warning signal. Times are from clock_boot_ms(); INT64_MAX = none. */
struct warning {
	struct timer *timer; /* NULL = the task has no warning signal */
	int64_t limit_at_ms; /* the end of the time limit */
	int64_t drain_at_ms; /* the deadline of a drain */
	bool sent;
};

struct attempt {
	const struct attempt_host *host;
	struct attempt_state state;
	struct arena arena;
	struct timer *timer; /* for an announced stop, and when ENDED for attempt_delay_end(); may be NULL */
	bool forgotten;      /* the result is no longer needed, so the attempt is freed when it ends */

	/* The assignment */
	struct node claim; /* the name of the znode that assigns the task; claim.n identifies the attempt */
	char id[ID_MAX + 1];
	struct grant grant;    /* the assigned resources; the strings are allocated in arena */
	bool has_gpus;         /* the worker has GPUs, so the task must be restricted to those of its grant */
	bool exclusive;        /* the task must never run twice at once, so it runs only while the lease is valid */
	int64_t start_by_ms;   /* if exclusive: the end of the unbroken lease since its acceptance; otherwise 0 */
	struct task_spec spec; /* allocated in spec_arena, which is freed when the attempt ends */
	struct arena spec_arena;

	/* Processes */
	struct confinement confinement;
	uint64_t mark; /* identifies all processes of the attempt; see io/process_mark.h */
	struct main_process main;
	struct warning warning;
	struct termination *termination; /* the thread that sends SIGTERM; NULL if none was needed or could start */
	int orphans;                     /* while CLEARING: the number of processes found by the last check */
	int contained_orphans;           /* while CLEARING: the runner's children in the cgroup, including zombies */
	bool may_have_strays;            /* an unidentified process that may descend from it was left running */
	int orphan_count;                /* processes that outlived the main one and had to be killed */

	/* Files */
	struct task_io *io;                  /* NULL from UPLOADING on */
	struct scratch_directory *directory; /* belongs to io, and may be used until TASK_IO_FINISHED; or NULL */
	struct staging *staging;             /* NULL unless UNPACKING */
	struct transfer *transfer;           /* NULL unless PACKING */
	struct upload *upload;               /* NULL unless UPLOADING */
	const char *working_directory;       /* in spec_arena; set when the process is started */
	const char *output_files[2];         /* absolute paths of --stdout and --stderr, in spec_arena; may be NULL */
	char *message;                       /* the last progress message; NULL = none */
	char *background_message;            /* replaces it during a long wait for background processes, or NULL */
	char *tail;                          /* the last bytes of output, which outcome.tail points to; NULL = none */
	enum {
		OUTPUT_NONE, /* the attempt has ended without being prepared */
		OUTPUT_KEPT,
		OUTPUT_LOST /* the output could not be written to disk */
	} output;

	/* Outcome */
	struct outcome outcome; /* complete when ENDED; its strings are owned by this struct */
	int failed_at;          /* the enum spawn_stage at which the start failed; SPAWN_STAGES = no failure */

	UT_hash_handle hh;           /* by claim.n */
	UT_hash_handle hh_pid;       /* by pid, while RUNNING or PAUSED */
	struct attempt *prev, *next; /* links in the list of CLEARING attempts, or of those that wait */
};

/*
 * Creates an attempt from a MSG_START message. Normally its phase is ATTEMPT_PREPARING, and NEWS_STARTED or NEWS_ENDED
 * is reported later. If there is nothing to start, its phase is ATTEMPT_ENDED, and no NEWS_ENDED is reported. host is
 * borrowed; the caller frees the attempt with attempt_free().
 */
struct attempt *attempt_new(const struct attempt_host *host, const struct message *message);
void attempt_free(struct attempt *attempt);
/* Returns the identification of the processes of an attempt that is RUNNING, PAUSED or CLEARING. */
struct process_family attempt_family(const struct attempt *attempt);
/*
 * Sends SIGTERM to all processes of the attempt, and SIGKILL grace_ms later (< 0 = the task's own grace period, 0 =
 * immediately). state and reason become the outcome. A paused attempt is killed immediately. An attempt that has
 * no process yet, or is UPLOADING, ends immediately, so the host may have freed it on return. A second call keeps the
 * first reason, and can only shorten the grace period.
 */
void attempt_stop(struct attempt *attempt, enum task_state state, enum end_reason reason, int64_t grace_ms);
/*
 * Like attempt_stop() with the task's own grace period, except that a task with a warning signal receives that signal
 * first and SIGTERM warn_before_ms later. If the task fails in between, its outcome is also state and reason.
 */
void attempt_stop_warned(struct attempt *attempt, enum task_state state, enum end_reason reason);
/*
 * Announces that a drain will stop the attempt in left_ms. The warning signal is sent once, warn_before_ms before that
 * time or the time limit. If left_ms is 0, the signal is sent immediately, even if it has been sent before.
 */
void attempt_warn_of_drain(struct attempt *attempt, int64_t left_ms);
/*
 * Replaces the time limit (0 = none), and moves the warning with it. Unless the attempt ends first, NEWS_MESSAGE
 * follows when outcome.limit shows whether the watchdog has accepted the change.
 */
void attempt_set_limit(struct attempt *attempt, int64_t time_limit_ms);
/*
 * Sends a user's signal to the main process, and logs a failure. If the attempt is being stopped, SIGKILL goes to all
 * of its processes.
 */
void attempt_send_signal(struct attempt *attempt, int number);
/*
 * Kills a started attempt that is no longer allowed to run, and logs the reason why. The attempt ends as lost with
 * END_LEASE_EXPIRED, unless it has already exited or is being stopped.
 */
void attempt_fence(struct attempt *attempt, const char *why);
/* Call this after host->lease has been renewed. */
void attempt_renew_lease(struct attempt *attempt);
/* Call this when the lease has expired. Fences an exclusive attempt unless all its processes are frozen or killed. */
void attempt_enforce_lease(struct attempt *attempt);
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
 * Call this after reaping the main process, with the results of wait4(2). Moves the attempt to CLEARING, unless it
 * begins to wait for its background processes.
 */
void attempt_reaped(struct attempt *attempt, int status, const struct rusage *usage);
/* Call this after reaping another process of the attempt's session, with its wait(2) status. */
void attempt_background_reaped(struct attempt *attempt, int status);
/*
 * Moves a waiting attempt to CLEARING and returns true if it is being stopped, or if none of its background processes
 * is among the count children of the runner.
 */
bool attempt_end_wait(struct attempt *attempt, const pid_t *children, int count);
/* Charges the attempt for the CPU time of a process that the runner has reaped. usage is from wait4(2). */
void attempt_add_cpu_time(struct attempt *attempt, const struct rusage *usage);
/*
 * Checks whether a CLEARING attempt still has processes. The host must first set attempt->contained_orphans, and
 * attempt->orphans to the number of those outside its cgroup. Returns true if no process is left: the attempt has then
 * left CLEARING, and NEWS_ENDED is reported later from the event loop.
 */
bool attempt_clear(struct attempt *attempt);
/*
 * If the attempt ended because this machine could not start it, starts a short delay and returns true. The caller must
 * then postpone reporting the end until NEWS_DUE, so that a broken machine does not fail tasks in a tight loop.
 */
bool attempt_delay_end(struct attempt *attempt);
