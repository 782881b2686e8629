/* SPDX-License-Identifier: Apache-2.0 */
/*
 * record.h: what znodes carry, as structs. codec/json.c spells them as one line of JSON each.
 *
 * All strings are UTF-8, NUL-terminated and borrowed: they live as long as the arena of the
 * event or plan that the record is in. NULL = absent. Times named wall_ms are milliseconds since
 * 1970-01-01 UTC on the writer's clock, for people only; nothing is decided by them.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/model/end_reason.h"
#include "core/model/hook.h"
#include "core/model/node.h"
#include "core/model/start_rule.h"
#include "core/placement/resources.h"

enum record_kind {
	REC_NONE,      /* no data */
	REC_BYTES,     /* bytes as they are: inbox tasks, tasks, dead letters on their way */
	REC_TASK,      /* NODE_TASK, NODE_INBOX_TASK: checked and partly read */
	REC_BATCH,     /* NODE_BATCH: array of tasks, or a block of a job, whose templates are expanded */
	REC_RESULT,    /* NODE_RESULT, NODE_DEAD */
	REC_CANDIDATE, /* NODE_CANDIDATE */
	REC_WORKER,    /* NODE_WORKER */
	REC_REPORT,    /* NODE_FOLDER */
	REC_STARTED,   /* NODE_CLAIM marked "started"; a claim without the mark has no data */
	REC_RETRY,     /* NODE_RETRY */
	REC_TAIL,      /* NODE_TASKS, NODE_RETIRED */
	REC_QUEUE,     /* NODE_QUEUE */
	REC_CLASS,     /* NODE_CLASS */
	REC_STAMP,     /* NODE_DONE_SEG once its segment is deleted */
	REC_MOVED,     /* NODE_MOVED_TASK */
	REC_REMARK,    /* NODE_CONDITION, NODE_ORDER: who, when, why */
	REC_REQUEST,   /* NODE_REQUEST, and the NODE_ORDER "signal" and "limit" */
	REC_DRAIN,     /* NODE_DRAIN_WORKER */
	REC_LIMIT,     /* NODE_LIMIT */
	REC_KEY,       /* NODE_KEY */
	REC_ROOT,      /* NODE_ROOT */
	REC_SCHEDULE,  /* NODE_SCHEDULE */
	REC_CURSOR,    /* NODE_CURSOR; what pauses a schedule is a REC_REMARK */
	REC_JOB,       /* NODE_JOB */
	REC_JOB_DATA,  /* NODE_JOB_DATA */
	REC_CLOCK,     /* NODE_CANDIDATES */
	REC_HOOK,      /* NODE_HOOK */
	REC_KINDS
};

/* ---- what the end of an attempt means: core/model/retry.h ---- */

/* Ends of attempts, told by what is seen of them. */
struct end_set {
	bool given;
	uint64_t exits[4]; /* bit <code> % 64 of word <code> / 64: exit codes 1 to 255 */
	uint64_t signals;  /* bit <signal> - 1: 1 to 64 */
	bool timeout;      /* stopped because of its time limit, however it ended then */
};

struct snooze_rule {
	int exit_code;
	int64_t ms;
};

/* What a task says of its attempts that fail. */
struct retry_policy {
	int retries;               /* attempts after the first that failed */
	struct end_set on, not_on; /* on: only these are tried again; not_on: these are not. Not given = all, none */
	int64_t delay_ms, max_delay_ms;               /* before the first retry; doubled each time up to max_delay_ms */
	struct snooze_rule snoozes[SNOOZE_RULES_MAX]; /* exit codes that only mean "later" */
	int snooze_count;
	bool restart; /* a service: it runs again after every end, with the delays above, until it is cancelled */
};

/* A task as its submitter wrote it. The core looks at the few fields below and passes the text on. */
struct rec_task {
	const char *text; /* the JSON object, one line, unknown fields kept */
	size_t len;
	const char *invalid; /* NULL, or why it is no task: one phrase for people ("argv: missing") */
	int priority;        /* 0-9; PRIORITY_DEFAULT when absent (only inbox tasks carry it) */
	uint64_t class_hash; /* of the class text below; only inbox tasks carry what makes a class */
	const char *class_text;
	uint64_t key_hash;     /* affinity; 0 = none */
	const char *name;      /* label for lists, may be NULL */
	const char *submitter; /* its member "by", unless that is longer than REMARK_MAX; may be NULL */
	const char *command;   /* for its result: task_command(); may be NULL */
	int64_t time_limit_ms; /* 0 = none */
	bool set_time_limit;   /* encoding: the text gets this time_limit_ms in place of its own */
	/* encoding: not NULL: the text gets this, the following, and when.by_ms in place of its own */
	const char *schedule;
	int64_t instant_ms; /* at which the schedule wants it */
	int64_t missed;     /* so many before that have no task */
	int64_t kill_grace_ms;
	const char *key;           /* idempotency key, or NULL; only inbox tasks use it and the next two */
	uint64_t idempotency_hash; /* of key */
	uint64_t fingerprint;      /* as in struct rec_key */
	bool noop;
	bool job_files;                    /* its job has its script and sent files: rec_job_data.shared */
	const struct retry_policy *policy; /* what the end of an attempt means; NULL = the first end is the task's */
	/* as it was submitted: what counts is its conditions, but for by_ms, which its worker looks at */
	struct start_rule when;
	const struct hooks *hooks;         /* decoded only; NULL = nothing is set */
	const struct hook_task *hook_task; /* encoding: if not NULL, the text is made from this */
};

struct rec_batch {
	struct rec_task *tasks;
	int count;
};

/* Whether the outcome of a task lies in done/ or dead/ is the writer's choice of znode. */
enum task_state {
	STATE_WAITING,
	STATE_RUNNING,
	STATE_STOPPING,
	STATE_HELD,
	STATE_BLOCKED,
	STATE_DELAYED, /* live */
	STATE_DONE,
	STATE_FAILED,
	STATE_TIMEOUT,
	STATE_CANCELLED,
	STATE_LOST,      /* done/ */
	STATE_EXPIRED,   /* done/: it had not started by the time that it names */
	STATE_SKIPPED,   /* done/: what it waited for can no longer happen */
	STATE_DISCARDED, /* done/: it was a dead letter */
	STATE_DEAD,      /* dead/: a person must look at it; reason says why */
	STATES
};

/* Lower-case word of a state as it stands in data: "waiting", "done" ... */
const char *task_state_word(enum task_state state);
/* Whether a task that ended in this state satisfies after-fail. A discarded task does, because it was a dead letter. */
bool task_state_is_failure(enum task_state state);

/* What became of the orders to change the time limit of a running attempt. */
struct limit_change {
	bool applied;
	int64_t time_limit_ms; /* if applied: the limit in effect; 0 = none */
	bool refused;          /* the last order came when the attempt was already being stopped */
};

/* How an attempt ended, as the runner saw it. */
struct outcome {
	enum task_state state; /* DONE FAILED TIMEOUT CANCELLED LOST */
	enum end_reason reason_code;
	const char
	    *reason; /* for people, never compared; NULL = the standard text, which is filled in when it is stored */
	bool has_exit;
	int exit_code;                          /* when has_exit */
	int signal;                             /* 0 = none */
	int64_t started_wall_ms, ended_wall_ms; /* 0 = never started */
	double run_seconds, cpu_seconds;
	double paused_seconds; /* frozen for want of a lease; not part of run_seconds */
	uint64_t max_rss_bytes, stdout_bytes, stderr_bytes, dropped_bytes;
	bool log_complete;
	bool orphans_killed; /* the main process ended by itself, and other processes outlived their grace */
	const char *tail;    /* end of output, any bytes */
	size_t tail_len;
	bool tail_masked;    /* secrets were overwritten, so the tail differs from the output */
	const char *message; /* what it said of itself last, or NULL */
	struct limit_change limit;
	const char *result; /* the contents of ZKQ_RESULT_FILE, any bytes; NULL = empty */
	size_t result_len;
	uint64_t files_bytes; /* of the archive of returned files on the worker; 0 = none */
	uint32_t files_crc32;
};

/* How an attempt that gave no result ended; "failed", "timeout" ... in data. */
enum attempt_end {
	ATTEMPT_FAILED,
	ATTEMPT_TIMEOUT,
	ATTEMPT_SNOOZED,  /* it asked to be run later */
	ATTEMPT_RETURNED, /* stopped by its worker and given back: drain, lapsed lease, order */
	ATTEMPT_LOST,     /* its worker was */
	ATTEMPT_DONE,     /* a service exited with 0 */
	ATTEMPT_ENDS
};

const char *attempt_end_word(enum attempt_end end);

struct rec_attempt {
	uint32_t number; /* from 1: the run of its claim */
	enum attempt_end end;
	bool has_exit;
	int exit_code; /* when has_exit */
	int signal;    /* 0 = none */
	enum end_reason reason_code;
	const char *reason; /* as in struct outcome */
	const char *worker; /* may be NULL */
	/* worker's clock; 0 = unknown. Of a lost one ended is when that was seen */
	int64_t started_wall_ms, ended_wall_ms;
	double run_seconds;    /* 0 = unknown */
	double paused_seconds; /* as in struct outcome */
	bool orphans_killed;   /* as in struct outcome */
};

/* The members of a job from this number on are in this segment. */
struct job_place {
	uint32_t seg, first;
};

/* What never changes of a job. */
struct rec_job_data {
	const struct job_place *parts; /* ascending */
	int part_count;
	const char *shared; /* a JSON object with the fields of the members that have job_files; NULL = none */
	const char *stages; /* for a retry, a JSON array of all stages or, if too large, the final ones; or NULL */
};

/* The progress of a job, or its summary in its result. */
struct rec_job {
	struct task_id id;
	int size;
	int counts[STATES]; /* of the members that run or have ended; the others wait */
	int64_t started_ms; /* when a member was first assigned, by the servers' clock; 0 = none was */
	int max_running;    /* 0 = no limit */
	int max_fails;      /* -1 = no limit */
	/* Only in a result: */
	bool has_members;            /* false if the lists would be too long */
	const char *members[STATES]; /* the numbers of those that ended in a state other than done; NULL = none */
	struct rec_job_data data;
};

struct rec_result {
	union {
		struct task_id id;
		struct {
			char queue[QUEUE_NAME_MAX + 1];
			uint32_t seg;
			char token[TOKEN_MAX + 1];
		}; /* its parts */
	};
	struct outcome outcome;          /* outcome.state may also be DISCARDED or DEAD here */
	uint32_t attempt;                /* 0 = never assigned */
	struct fence fence;              /* zero = never assigned */
	const char *worker;              /* NULL = none */
	const char *name;                /* label of the task, may be NULL */
	const char *hook_of;             /* as in struct hooks */
	const char *submitter, *command; /* as in struct rec_task */
	const char *by;                  /* who wrote this record: "worker w1", "dispatcher d1" */
	const char *cancelled_by;        /* who asked for the cancel: "anna@desk3"; NULL = unknown, or not cancelled */
	int64_t at_wall_ms;
	const struct rec_attempt *attempts; /* the earlier ones, as in the retry record */
	int attempt_count;
	const char *message;       /* the last that the task wrote to ZKQ_MESSAGE_FILE; NULL = nothing */
	const char *task;          /* of what did not end well: the task's JSON, else NULL; encoded with it: */
	uint64_t class_hash;       /* 0 = not said */
	int priority;              /* < 0 = not said; also decoded */
	bool held;                 /* the task was held when it was skipped, so a retry is held too */
	const struct rec_job *job; /* NULL unless it is the result of a job */
	int64_t submitted_wall_ms; /* decoded only: what that says, by its submitter's clock; 0 = unknown */
	int64_t ctime_ms;          /* decoded only: server time of the znode; 0 = unknown */
};

/* What only a leader can know. */
enum known_kind {
	KNOWN_EXCLUDED,   /* it gives a worker nothing; text: why */
	KNOWN_DOUBTED,    /* ... and what its report says of claims counts for nothing */
	KNOWN_UNREADABLE, /* it assigns none of some tasks, as there is something that it cannot read; text: what */
	KNOWN_RESERVED,   /* it keeps room on a worker for a task that has waited for long; text: the task's id */
	KNOWN_CLEARED,    /* ... and tells others to give way to it */
	KNOWN_AS
};

#define UNREADABLE_ALL "*"

struct rec_known {
	/* "<worker>.<inc>"; which tasks are unreadable: UNREADABLE_ALL, "<queue>", "<queue>.<seg>", or an id */
	const char *of;
	enum known_kind as;
	const char *text;
};

struct rec_candidate {
	const char *name; /* of the dispatcher, for people */
	const char *host;
	int64_t pid;
	const char *http; /* address of its HTTP process, may be NULL */
	int64_t at_wall_ms;
	const char *boot; /* with host, pid and start: its process, as in process_id; NULL = unknown */
	uint64_t start;
	/* of a leader: */
	bool leads;   /* it has read everything, and assigns tasks */
	int max_rate; /* ... at most so many in a second; 0 = any number */
	const struct rec_known *known;
	int known_count;
	bool importing;   /* no dispatcher: an import, which keeps them out meanwhile */
	const char *keys; /* that it presents, by their marks: "admin:zJ3vQ8kx admin:9kQxW2ab"; NULL = none */
};

/* Identity of a worker's process: enough for another process on that host to prove it dead. */
struct process_id {
	const char *host;
	const char *boot; /* /proc/sys/kernel/random/boot_id */
	int64_t pid;
	uint64_t start; /* field 22 of /proc/<pid>/stat, clock ticks since boot */
};

/* A thing that a worker says of itself: zone=eu; a value of "" is a mark: ssd. */
struct label {
	char name[RESOURCE_NAME_MAX + 1];
	char value[LABEL_VALUE_MAX + 1];
};

/* In order of name, each once. */
struct labels {
	struct label list[LABELS_MAX + LABELS_ALWAYS];
	int count;
};

struct rec_worker {
	char inc[INC_MAX + 1];
	uint32_t r;                /* registration number of the live- znode that belongs to it */
	struct process_id process; /* the coordinator */
	int slots;
	const char *const *queues; /* count strings */
	int queue_count;
	const char *log;          /* address of its HTTP process, may be NULL */
	const char *version;      /* of zkq */
	struct amounts resources; /* what there is of each; of an indexed one UNIT for each thing */
	struct labels labels;     /* those that were configured; core/placement/where.h adds what every worker has */
	int weight;               /* 1 to WEIGHT_MAX; 0 = not said: as many as it has slots */
	const char *unserved;     /* queues that it should serve and does not, and why, for people; NULL = none */
	/*
	 * whose rights the tasks of each queue have, as queues, for people: "zkq-task,render"; NULL = the worker's own
	 * user's
	 */
	const char *users;
	/* What it provides to the tasks of each queue: "default:image,backup:secret:DB"; NULL = nothing. */
	const char *features;
	const char *unenforced; /* what the worker cannot enforce on its machine, and why; NULL = nothing */
	const char *location;   /* "/eu/fr/par1/r7" or "48.85,2.35"; NULL = none */
	int64_t at_wall_ms;
};

struct range {
	uint64_t from, to; /* both included */
};

struct queue_count {
	const char *queue;
	uint64_t done, failed; /* totals of the incarnation; failed = every other end */
};

/*
 * Consecutive failures of one class on a worker: the current streak, and the longest that ended with a success.
 */
struct streak {
	const char *queue;
	uint64_t class_hash;
	int failed, worst; /* at most STREAK_MAX */
};

/*
 * So many in a row tell something: three times as many as ever ended well. More than STREAK_MAX where tasks often fail.
 */
int streak_limit(int worst);

/* What a worker reports: the data of its folder. Each report holds the whole truth, so a missed one costs nothing. */
struct rec_report {
	int64_t lost_after_ms;     /* fixed for the incarnation */
	uint32_t r;                /* the registration that wrote it: live-<r> */
	struct process_id process; /* of the runner: its life is the incarnation's */
	uint64_t low;              /* every claim number up to this one is resolved */
	const struct range *done;  /* and these, ascending */
	int done_count;
	uint64_t returned_total;       /* how many of the resolved ones were returned, not finished */
	const uint64_t *returned_last; /* their last RETURNED_LAST_MAX numbers, oldest first */
	int returned_count;
	int slots, in_use; /* in_use: attempts started and not ended */
	int ahead;         /* unstarted claims it wants beyond its slots */
	/* claims of its folder that wait for a slot there, ascending; UNSTARTED_MAX ranges at most */
	const struct range *unstarted;
	int unstarted_count;
	bool draining;                /* gives no new work */
	bool disk_full;               /* as little, until it has room for output again */
	const char *unfit;            /* as little, and why, for people: "load 31.2 above 16"; NULL = it is well */
	const struct streak *streaks; /* of classes that have any; STREAKS_MAX at most */
	int streak_count;
	double load1;         /* load average; < 0 = unknown */
	double cpu_busy;      /* share of all CPUs that was busy lately, 0 to 1; < 0 = unknown */
	int run_queue;        /* processes that run or want to; < 0 = unknown */
	struct amounts taken; /* resources of the tasks that run */
	uint64_t mem_total_bytes, mem_free_bytes, disk_free_bytes; /* 0 = unknown */
	double run_seconds_mean;                                   /* smoothed; 0 = unknown */
	const struct queue_count *counts;
	int counts_count;
	int64_t at_wall_ms;     /* its clock, less: */
	int64_t clock_ahead_ms; /* what it is ahead of the servers', as far as the worker knows */
	const char *keys;       /* as a candidate's */
};

struct rec_started {
	const char *message;   /* what the running task says of itself, or NULL */
	double paused_seconds; /* total of the attempt's pauses that have ended */
	struct limit_change limit;
};

struct rec_retry {
	uint32_t runs;      /* attempts that ended without a result, whatever the reason */
	uint32_t failures;  /* of these: that used up a retry */
	uint32_t losses;    /* of these: whose worker was lost */
	uint32_t crashes;   /* of the losses: while it was marked as started, being a suspect */
	bool suspect;       /* its last worker was lost: to be placed alone and marked "started" */
	bool hold;          /* the leader is to hold it before anything else */
	uint32_t snoozes;   /* of the runs: that only asked to be run later */
	int64_t snoozed_ms; /* the delays of these, in all */
	uint32_t backoff;   /* of a service: its restarts since the last long run; each doubles the delay */
	int64_t delay_ms;   /* it is not assigned before the record's own mtime + this, on the servers' clock */
	const char *error;  /* last one, for people; may be NULL */
	const struct rec_attempt *attempts; /* the runs, oldest first: at most the first and the last ATTEMPTS_KEPT */
	int attempt_count;
	const char *by;
	int64_t at_wall_ms;
};

struct rec_tail {
	uint32_t tail;
	bool full; /* the queue takes no more tasks for now */
};

/* Which of the workers that can take a task gets it: core/placement/policy.h. */
enum policy {
	POLICY_UNSAID,
	POLICY_RANDOM,
	POLICY_ROUND_ROBIN,
	POLICY_WEIGHTED,
	POLICY_LEAST_LOADED,
	POLICY_NEAREST,
	POLICY_HASH,
	POLICY_PACK,
	POLICIES
};

struct rec_queue {
	bool paused;
	int64_t paused_for_ms; /* so long from the writing of the record on; 0 = until it is resumed */
	const char *paused_by, *paused_reason;
	int64_t retain_age_ms, retain_count, retain_bytes; /* defaults of limits.h when absent */
	int64_t waiting_max;
	int64_t limit;      /* at most so many of its tasks with workers at once; 0 = no limit */
	int weight;         /* its share of the workers beside other queues; 1 when absent */
	enum policy policy; /* POLICY_UNSAID = the default */
	struct hooks hooks; /* fire for each task of the queue, in addition to its own */
	bool deleting;      /* takes no more tasks; deleted when those that it has have ended */
	bool delete_force;  /* ... these are not waited for */
	bool deleted;       /* nothing of it counts any more; what is left in it is being removed */
	uint32_t next;      /* deleted: the first segment that a later queue of this name may have */
	const char *text;   /* the JSON as read, so that a rewrite keeps unknown fields; may be NULL */
};

enum class_mode {
	MODE_EXCLUSIVE,
	MODE_OVERLAP,
	MODE_AT_MOST_ONCE
};

/* What becomes of a task that has started when its worker is lost: it waits again; it ends as lost, in done/; it waits
 * again, held until somebody releases it. */
enum on_lost {
	ON_LOST_REQUEUE,
	ON_LOST_FAIL,
	ON_LOST_HOLD
};

/*
 * At most max tasks that name it are with workers at once, in the whole cluster; limits/<name> may say another number.
 */
struct limit {
	char name[LIMIT_NAME_MAX + 1];
	int64_t max;
};

/* Features are what a worker's configuration provides to the tasks of a queue, and what a task may need of it. */
#define FEATURE_IMAGE "image"    /* an image-command */
#define FEATURE_SECRET "secret:" /* followed by the name of the secret */
#define FEATURES_SIZE (sizeof FEATURE_IMAGE + SECRETS_MAX * (sizeof FEATURE_SECRET + SECRET_NAME_MAX))

/* Where tasks may run, and beside what. All zero but need.slots = UNIT: anywhere. */
struct placing {
	struct need need;
	char where[WHERE_MAX + 1];                    /* core/placement/where.h; "" = anywhere */
	char not_on[NOT_ON_MAX][WORKER_NAME_MAX + 1]; /* in order */
	int not_on_count;
	/* at most spread_max tasks of the class on workers whose label of this name has */
	char spread[RESOURCE_NAME_MAX + 1];
	int spread_max;                  /* ... the same value; 0 = any number */
	char group[GROUP_MAX + 1];       /* groups of a queue take turns; "" = the group of all that name none */
	struct limit limits[LIMITS_MAX]; /* in order of name */
	int limit_count;
	enum policy policy;           /* POLICY_UNSAID = as the queue says */
	char near[LOCATION_MAX + 1];  /* for POLICY_NEAREST */
	bool preemptible;             /* gives way to tasks of a higher priority */
	bool hook;                    /* of hook tasks: the pause and the limit of the queue do not apply */
	char features[FEATURES_SIZE]; /* of a class only: those that its tasks need, "image,secret:DB" */
};

/* What a task needs and how it is treated, without its priority. */
struct rec_class {
	uint64_t hash;     /* of text */
	bool hash_matches; /* decoded only: the znode's name is the hash of its data */
	const char *text;  /* canonical JSON */
	enum class_mode mode;
	enum on_lost on_lost;
	uint32_t crash_limit;
	bool service; /* its tasks restart always, so they never become suspects or dead letters */
	struct placing placing;
};

struct rec_stamp {
	int64_t count; /* results in the folder when the segment was deleted */
	int64_t bytes; /* their size, estimated from a sample */
	bool removing; /* retention has marked it (data version 2 or more) */
	/* that version only says that dead letters of the segment are removed, or that it has ended twice */
	bool thinned;
};

struct rec_moved {
	union {
		struct task_id id; /* that the inbox task got */
		struct {
			char queue[QUEUE_NAME_MAX + 1];
			uint32_t seg;
			char token[TOKEN_MAX + 1];
		}; /* its parts */
	};
};

struct rec_remark {
	const char *by, *reason; /* may be NULL */
	int64_t at_wall_ms;
};

/*
 * What a person asks of one task, or of several of a segment. The leader fulfils and deletes it. REQUEST_NOTHING is the
 * value of one that asks for nothing.
 */
struct rec_request {
	bool cancel;              /* "end":"cancelled" */
	int signal;               /* to be sent to it if it is running; 0 = none */
	int hold;                 /* 1 = it is to be held, 0 = released, -1 = as it is */
	int priority;             /* -1 = as it is */
	int64_t time_limit_ms;    /* -1 = as it is, 0 = none */
	int64_t start_at_ms;      /* when it is to start, if it has not yet; -1 = as it is, 0 = at once */
	bool no_deps;             /* remove its dependencies */
	int max_running;          /* of a job: its new limit; -1 = no limit, 0 = as it is */
	const char *worker;       /* it is to run there, and to move there if it runs; "" = anywhere; NULL = as it is */
	const char *const *tasks; /* their tokens; none = the task that the znode is named after */
	int task_count;
	/*
	 * Decoded only: what of it is not valid, or unknown to this version, or NULL. Then nothing else of it counts,
	 * and its tasks do not start.
	 */
	const char *wrong;
	const char *by, *reason; /* may be NULL */
	int64_t at_wall_ms;
};
#define REQUEST_NOTHING \
	{ \
		.hold = -1, .priority = -1, .time_limit_ms = -1, .start_at_ms = -1 \
	}

/* How a worker that is to take nothing new gets rid of what it has. */
enum drain_mode {
	DRAIN_FINISH,  /* what runs goes on to its end */
	DRAIN_REQUEUE, /* ... is warned, stopped and given back: counts for nothing */
	DRAIN_KILL,    /* ... is killed and given back */
};

/* What a person wants of a worker, until it is taken back. */
struct rec_drain {
	enum drain_mode mode;
	/* so long from the writing of the record on, what still runs is killed and given back; 0 = never */
	int64_t deadline_ms;
	bool leave;              /* the worker ends when it has nothing left */
	const char *by, *reason; /* may be NULL */
	int64_t at_wall_ms;
	struct task_id task; /* the one task that the worker still starts (core/leader/pinned.c); token "" = none */
	const char *tag;     /* of that task's condition; may be NULL */
	bool after_failure;  /* that task has taken the drain over from one that failed */
};

struct rec_limit {
	int64_t max;    /* 0 = none of them may run */
	const char *by; /* may be NULL */
	int64_t at_wall_ms;
};

struct rec_key {
	uint32_t seg; /* the id that this key stands for; the queue is the key's own */
	char token[TOKEN_MAX + 1];
	const char *key;      /* in full, compared against collisions of the hash */
	uint64_t fingerprint; /* of the task that was submitted with the key (task_fingerprint()); 0 = not compared */
};

/*
 * Compares a submission with the record that its idempotency key already has in queue. Returns NULL if the submission
 * repeats the recorded one, or else an error message in arena. stored is NULL if the record cannot be decoded.
 */
const char *key_conflict(struct arena *arena, const char *queue, const struct rec_key *stored, const char *key,
    uint64_t fingerprint);

/* Leaders have run for age_ms in total since the transaction zxid: core/tree/clock.h. */
struct rec_checkpoint {
	int64_t zxid, age_ms;
};

struct rec_clock {
	const struct rec_checkpoint *checkpoints; /* oldest first */
	int checkpoint_count;
};

#define TREE_FORMAT 2 /* the only format that this version reads and writes */
/* The error for any other format. Arguments: "the tree at" or "the export of", the root, and the format found. */
#define OTHER_FORMAT_MESSAGE(what, root, format) \
	"%s %s has format %d, but this version of zkq supports only format %d; use a version that supports format %d", \
	    what, root, format, TREE_FORMAT, format

struct rec_root {
	int format;          /* TREE_FORMAT; 0 = an import of the tree has not finished */
	const char *cluster; /* random name given at creation; of an import: the hash of its lines */
	int64_t fence;       /* the number of the last leader; 0 = none has led since this is kept */
	/* "NAME:HASH" of those that open everything, newest first; none = as creators choose */
	const char *keys[KEYS_MAX];
	int key_count;
	bool closing; /* "zkq admin secure" has begun to close the tree, which counts as open until it has finished */
};

/* A time during which the clocks of a zone do not follow its rule: core/time/zone.h. */
struct rec_exception {
	int64_t from_ms, until_ms; /* since 1970 */
	int offset_s;              /* that they are ahead of UTC */
};

/* What happens at an instant when the task of an earlier one has not ended. */
enum overlap {
	OVERLAP_SKIP,    /* nothing; the instant counts as skipped */
	OVERLAP_ALLOW,   /* both run */
	OVERLAP_QUEUE,   /* the new one waits for it; if the old one has not even started, as SKIP */
	OVERLAP_REPLACE, /* the old one is cancelled, and the new one waits for its end */
	OVERLAPS
};

/* What happens to instants that passed while nobody led. */
enum catch_up {
	CATCH_UP_LAST,
	CATCH_UP_ALL,
	CATCH_UP_NONE,
	CATCH_UPS
};

const char *overlap_word(enum overlap overlap); /* "skip" ... */
const char *catch_up_word(enum catch_up catch_up);

struct job_plan;

/* A task or a job that is to be made again and again. */
struct rec_schedule {
	const char *times;                      /* core/time/cron_expr.h */
	const char *zone, *rule;                /* "Europe/Berlin" and its rule, core/time/zone.h; NULL = UTC */
	const struct rec_exception *exceptions; /* of the zone, in order */
	int exception_count;
	enum overlap overlap;
	enum catch_up catch_up;
	int64_t start_within_ms;    /* a task that has not started so long after its instant expires; 0 = never */
	struct rec_task task;       /* if it starts a job: the entry of that job */
	const char *job_text;       /* the job in its numbered form; NULL = it starts a single task */
	const struct job_plan *job; /* decoded only: the same, compiled */
	bool removed;               /* a person has removed it: the leader deletes it */
	const char *by;
	int64_t at_wall_ms;
};

/* Why an instant of a schedule has no task. zkq-cron(1) describes the codes. */
enum no_task_reason {
	NO_TASK_NONE,
	NO_TASK_LATE,
	NO_TASK_OVERLAP,
	NO_TASK_PAUSED,
	NO_TASK_QUEUE_FULL,
	NO_TASK_INVALID,
	NO_TASK_CLOCK,
	NO_TASK_REASONS
};

/* Returns the stable code, such as "Overlap"; NULL for NO_TASK_NONE. */
const char *no_task_code(enum no_task_reason reason);

/* What became of an instant. */
struct rec_instant {
	int64_t at_ms;
	const char *id;  /* the task that was made, or NULL; then */
	const char *why; /* none was */
	enum no_task_reason reason;
};

/* How far the leader has come with a schedule. It writes this in the transaction that makes the task. */
struct rec_cursor {
	int64_t at_ms;            /* the last instant that is settled; since 1970, by the servers' clock */
	const char *times, *zone; /* of the schedule then: with other ones it counts from the change on */
	struct task_id id;        /* the last task that was made; token "" = none yet */
	struct task_id before;    /* the task for whose end that one was to wait; token "" = none */
	int64_t late_ms;          /* instants up to this time are made up for one after the other; 0 = none ever were */
	/* when a task of it last ended as done, by the servers' clock; 0 = not known. It may be late */
	int64_t done_ms;
	int64_t paused_ms;              /* the last instant that was skipped for a pause; 0 = none */
	int64_t made, skipped, missed;  /* instants, since the schedule was made */
	int64_t missed_since;           /* ... missed since the last task was made */
	const struct rec_instant *last; /* INSTANTS_KEPT at most, oldest first */
	int last_count;
};

/* Events, and the commands and targets that are to get them. */
struct rec_hook {
	const char *commands[HOOK_COMMANDS_MAX], *targets[HOOK_TARGETS_MAX];
	int command_count, target_count;
	/* Only for the end of a task: its state, and its schedule or NULL. */
	enum task_state state;
	const char *schedule;
	const char *events; /* JSON Lines, see zkq-hooks(7) */
	int64_t omitted;    /* further events that a digest had no room for */
	/* Encoding: instead of events, the end of a task or the missed runs of a schedule. */
	const struct rec_result *result;
	const struct missed_runs {
		const char *queue, *schedule;
		int64_t count;
		struct rec_instant last;
	} * missed;
	/* Decoded only: */
	int event_count;
	const char *subject, *name; /* of the first event: the id or "schedule NAME", and the task's name or NULL */
	const char *recovered;      /* the first event as a recovery */
	const char *class_text;     /* of hook tasks; static */
	uint64_t class_hash;
};

struct record {
	enum record_kind kind;
	union {
		struct {
			const char *data;
			size_t len;
		} bytes;
		struct rec_task task;
		struct rec_batch batch;
		struct rec_result result;
		struct rec_candidate candidate;
		struct rec_worker worker;
		struct rec_report report;
		struct rec_started started;
		struct rec_retry retry;
		struct rec_tail tail;
		struct rec_queue queue;
		struct rec_class class;
		struct rec_stamp stamp;
		struct rec_moved moved;
		struct rec_remark remark;
		struct rec_request request;
		struct rec_drain drain;
		struct rec_limit limit;
		struct rec_key key;
		struct rec_root root;
		struct rec_schedule schedule;
		struct rec_cursor cursor;
		struct rec_job job;
		struct rec_job_data job_data;
		struct rec_clock clock;
		struct rec_hook hook;
	};
};

/* When the pause of a queue ends, on the servers' clock: 0 = it is not paused, INT64_MAX = when it is resumed.
 * mtime_ms: of the znode that holds the record. */
int64_t queue_pause_end(const struct rec_queue *queue, int64_t mtime_ms);
/* Whether a task is a suspect when it has lost so many workers, the last one included. */
bool lost_is_suspect(uint32_t losses);
/* Whether the "started" mark decides what becomes of a task of that class whose worker is lost: then it is set before
 * each start. */
bool class_wants_mark(enum class_mode mode, enum on_lost on_lost);
/*
 * The token of the i-th task that the request is about, from 0; NULL after the last. own: that in the name of its
 * znode.
 */
const char *request_token(const struct rec_request *request, const char *own, int i);
/* Whether the request changes only the time limit. Such a request also applies to a running attempt. */
bool request_is_time_limit(const struct rec_request *request);
/* Whether claim number n is resolved by the report; whether it is among the last returned ones. */
bool report_resolves(const struct rec_report *report, uint64_t n);
bool report_returned(const struct rec_report *report, uint64_t n);
/* Whether its running tasks may be stopped for more urgent ones: what may run only once would be lost. */
bool class_yields(const struct placing *placing, enum class_mode mode);
/* Whether a queue with so many classes may have this one, too. */
bool class_has_room(const char *text, int64_t count);
/* Whether that claim had not begun when it was written. */
bool report_unstarted(const struct rec_report *report, uint64_t n);
/* The largest claim number that it calls resolved. */
uint64_t report_highest(const struct rec_report *report);
/* Whether it says that it was written long after the servers wrote it: mtime_ms is its znode's. */
bool report_from_future(const struct rec_report *report, int64_t mtime_ms);
