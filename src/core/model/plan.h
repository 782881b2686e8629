/* SPDX-License-Identifier: Apache-2.0 */
/*
 * plan.h: the input and output of a step function.
 *
 *     void X_step(struct X *state, const struct core_event *event, struct plan *plan);
 *
 * An event describes what happened and carries the current time. A plan is the ordered list of effects that the step
 * requests. The driver executes them in order and feeds their results back as later events, never from within the step.
 * The drivers are in dispatcher/, workerd/, lib/ and tests/sim.
 *
 * Times named now_ms are CLOCK_BOOTTIME milliseconds, which include suspend and never decrease.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/model/lease.h"
#include "core/model/node.h"
#include "core/model/record.h"
#include "core/util/arena.h"

#define NEVER INT64_MAX

/* ---- ZooKeeper requests and replies ---- */

enum rc {
	RC_OK,
	RC_NONODE,
	RC_NODEEXISTS,
	RC_BADVERSION,
	RC_NOTEMPTY,
	RC_NOAUTH,
	RC_ROLLEDBACK, /* an operation that was undone because another one in its transaction failed */
	RC_UNKNOWN,    /* connection loss: the request may have been applied, be applied later, or never */
	/* Definitely not applied: there was no session, or the server throttled the request. */
	RC_NOTSENT,
	RC_INVALID,   /* definitely not applied: rejected by zkq or the server as malformed or too large */
	RC_QUOTA,     /* rejected because a ZooKeeper quota on a part of the tree is exceeded */
	RC_OTHER,     /* any other definite rejection */
	RC_UNTRUSTED, /* GET, LIST: a client without an access key may have written the answer; see zk/trust.h */
	RCS
};

const char *rc_word(enum rc rc); /* returns a text for log messages, such as "ok" or "no node" */

enum op_kind {
	OP_CHECK,
	OP_CREATE,
	OP_SET,
	OP_DELETE
};

#define ANY_VERSION (-1)
#define CREATE_EPHEMERAL 1
#define CREATE_SEQUENCE 2 /* ZooKeeper appends the ten digits: NODE_TASK, NODE_CANDIDATE only */

struct op {
	enum op_kind kind;
	struct node node;
	int32_t version; /* CHECK, SET, DELETE: expected data version, or ANY_VERSION */
	int flags;       /* CREATE */
	/* CREATE, SET; NULL = no data. A pointer, because records are large and most operations have none. */
	const struct record *record;
	int item;                /* the value of zk_request.item when the operation was added */
	const char *signing_key; /* likewise, that of zk_request.signing_key */
};

/* Identifies an operation in the reply to a transaction by its action and its kind of znode, as PROTOCOL.md does. */
struct op_name {
	enum op_kind op;
	enum node_kind node; /* NODE_FOREIGN = no operation */
	enum verb verb;      /* NODE_ORDER */
	int item;            /* as in struct op */
};
#define NO_OP ((struct op_name){ .item = -1 })

enum zk_request_kind {
	REQ_MULTI,   /* a transaction of one or more operations, applied atomically */
	REQ_GET,     /* data and stat; record_kind selects the decoder */
	REQ_LIST,    /* children and stat */
	REQ_EXISTS,  /* stat only; RC_NONODE is a valid result, and also sets a requested watch */
	REQ_SYNC,    /* the server catches up with its leader before later reads of this session */
	REQ_ACL,     /* reads the ACL of a znode; raw requests only (codec/raw.h) */
	REQ_SET_ACL, /* replaces the ACL of a znode; raw requests only */
};
#define ZK_REQUEST_KINDS (REQ_SYNC + 1)

/* A ZooKeeper request. The caller chooses tag and arg, which the reply returns together with node. */
struct zk_request {
	enum zk_request_kind kind;
	uint32_t tag;
	uint64_t arg;
	struct node node;             /* GET LIST EXISTS SYNC */
	enum record_kind record_kind; /* GET */
	bool watch;                   /* GET LIST EXISTS: set a one-shot watch; GET and LIST set it only on RC_OK */
	struct op *ops;               /* MULTI */
	int op_count;
	const char *name; /* MULTI: transaction name as in PROTOCOL.md; a string constant */
	/*
	 * MULTI: copied into each operation that is added. The caller sets it to an index of its own, such as that of a
	 * task, to find out from the reply which of its items has failed. Initially -1.
	 */
	int item;
	/*
	 * A signing key (codec/signature.h) that lives as long as the plan, or NULL. MULTI: the tasks and hook records
	 * that are added from now on are signed with it. GET: a hook record is verified with it.
	 */
	const char *signing_key;
};

struct znode_stat {
	int64_t czxid, mzxid, pzxid;
	int64_t ctime_ms, mtime_ms; /* server clock; compare these only with other server times */
	int32_t version;            /* data version */
	int32_t acl_version;
	int32_t length; /* data size in bytes */
	int32_t children;
	int64_t owner; /* session id if the znode is ephemeral, else 0 */
};

struct op_result {
	enum rc rc;
	int item;            /* copied from the operation */
	struct node created; /* CREATE: the created node, including its sequence number */
};

struct raw_reply; /* codec/raw.h */

struct zk_reply {
	uint32_t tag;
	uint64_t arg;
	enum zk_request_kind kind;
	const char *name; /* MULTI: copied from the request */
	enum rc rc;       /* MULTI: the error of the failed operation, or of the whole request (RC_UNKNOWN etc.) */
	struct node node; /* copied from the request */
	struct znode_stat stat; /* GET LIST EXISTS on RC_OK; MULTI: stat after its last SET, or all zero */
	struct record record;   /* GET on RC_OK; undecodable data is returned as REC_BYTES with bad set */
	bool bad;               /* GET: the data cannot be decoded as record_kind; record.bytes holds it */
	/*
	 * GET: the znode's data is trusted only while it is unmodified (zk/trust.h), so replace the znode instead of
	 * setting its data
	 */
	bool unprotected;
	/*
	 * LIST of an assignment znode, except by a worker: its worker's access key is valid for only this queue, and
	 * claims for other queues are listed as NODE_FOREIGN; else NULL
	 */
	const char *only_queue;
	const struct node *children; /* LIST: unordered; unrecognized names are NODE_FOREIGN */
	int child_count;
	const struct op_result *results; /* MULTI: one per operation; NULL unless applied or definitely rejected */
	int result_count;
	struct op_name refused;      /* MULTI: the operation that made the transaction fail, else NO_OP */
	int64_t sent_ms;             /* now_ms of the step that issued the request */
	int64_t took_ms;             /* time from sent_ms to the reply */
	const struct raw_reply *raw; /* the undecoded reply, for drivers that cache replies */
};

/* The outcome of a transaction as a whole. */
enum multi_outcome {
	MULTI_APPLIED,
	MULTI_REFUSED, /* not applied, because the operation reply->refused failed with reply->rc */
	/* Not applied, although no operation failed. The transaction may be retried later, unless rc is RC_INVALID. */
	MULTI_NOT_APPLIED,
	MULTI_UNKNOWN, /* may have been applied, or may still be; the caller must read the tree to find out */
};

enum multi_outcome multi_outcome(const struct zk_reply *reply);
/*
 * Returns whether the transaction failed with rc in an operation of this kind on this kind of znode. If it has several
 * such operations, reply->refused.item identifies the one that failed.
 */
bool reply_refused(const struct zk_reply *reply, enum op_kind op, enum node_kind node, enum rc rc);

/* Returns how many children of this kind a listing has; 0 if it has failed. */
int reply_count_children(const struct zk_reply *reply, enum node_kind kind);

/* Copies the key from the reply to a GET of NODE_SIGNING_KEY as REC_BYTES. Sets it to "" if there is no valid key. */
void reply_signing_key(const struct zk_reply *reply, char key[SIGNING_KEY_LEN + 1]);

/* ---- events ---- */

enum event_kind {
	EV_TICK,         /* time has passed; also the first event after creation */
	EV_CONNECTED,    /* a session (see session.*) is connected, or has reconnected */
	EV_DISCONNECTED, /* the session may survive; pending requests get RC_UNKNOWN after this event */
	/*
	 * The session has ended; pending requests got RC_UNKNOWN before this event. The driver is already opening a new
	 * session, so EV_CONNECTED follows eventually.
	 */
	EV_EXPIRED,
	EV_REPLY, /* exactly one for each request */
	EV_WATCH, /* a watch has fired; see watch.* */
	EV_STOP,  /* SIGTERM: shut down gracefully; on a second one, immediately */
	/*
	 * Worker only, from the driver and from the runner, the process that forks and supervises tasks. An attempt is
	 * identified by n, the number of its claim.
	 */
	EV_RUNNER_HELLO,   /* the runner is connected; hello.* lists all of its attempts */
	EV_RUNNER_STARTED, /* attempt.n has been forked */
	EV_RUNNER_ENDED,   /* attempt.n has ended and has no processes left; see attempt.outcome */
	/*
	 * Attempt progress.n has a new progress message or time limit, or was resumed. Repeated after EV_RUNNER_HELLO.
	 */
	EV_RUNNER_PROGRESS,
	/* Attempt unkillable.n has survived SIGKILL for a long time. EV_RUNNER_ENDED still follows when it ends. */
	EV_RUNNER_UNKILLABLE,
	/*
	 * attempt.n is frozen because its lease was about to end. Repeated after EV_RUNNER_HELLO, and when an FX_THAW
	 * is refused
	 */
	EV_RUNNER_PAUSED,
	EV_RUNNER_PONG, /* answer to FX_PING */
	EV_PROBED,      /* answer to FX_PROBE */
	EV_SWEPT,       /* answer to FX_SWEEP: no task process of that earlier run of the worker is left */
	EV_LOAD,        /* a new measurement is in load.* */
	EV_QUEUES,      /* queues.* lists the queues to serve; a change causes a new registration */
	/* The result of the directory checks or the health command is in health: the problem, or NULL if healthy. */
	EV_HEALTH,
	/* Submitter only, from its caller: */
	EV_CALL, /* call.*: see core/submitter.h */
};

enum watch_kind {
	WATCH_CREATED,
	WATCH_DELETED,
	WATCH_CHANGED,
	WATCH_CHILDREN
};

/* An attempt that the runner is already supervising when the worker's coordinator connects or reconnects to it. */
struct held_attempt {
	struct node claim;
	const struct grant *grant; /* the resources granted to it; NULL = one slot */
	bool ended;                /* false = running, or accepted and not yet forked */
	struct outcome outcome;    /* valid if ended */
};

struct call; /* core/submitter.h */

struct core_event {
	enum event_kind kind;
	int64_t now_ms;
	int64_t wall_ms; /* wall-clock time, only for timestamps in records */
	bool more;       /* another event follows immediately, so new work can be deferred until then */
	union {
		struct {
			int64_t id;              /* session id, comparable with znode_stat.owner */
			int32_t timeout_ms;      /* negotiated session timeout */
			bool fresh;              /* the session differs from that of the previous EV_CONNECTED */
			char uuid[UUID_LEN + 1]; /* if fresh: a new random name for this session */
		} session;
		struct zk_reply reply;
		struct {
			enum watch_kind kind;
			struct node node; /* the znode whose watch fired */
		} watch;
		struct {
			char inc[INC_MAX + 1];
			/* how often this incarnation has tried to register; the next live- znode gets r + 1 */
			uint32_t r;
			struct process_id process; /* the runner process */
			const struct held_attempt *attempts;
			int count;
		} hello;
		struct ev_attempt {
			uint64_t n;
			struct outcome outcome;
		} attempt;
		struct ev_progress {
			uint64_t n;
			const char *text;      /* progress message; NULL = the message was cleared */
			double paused_seconds; /* total of the attempt's pauses that have ended */
			struct limit_change limit;
			bool waits_for_background; /* as in struct rec_started */
		} progress;
		struct ev_unkillable {
			uint64_t n;
			int64_t pid;
		} unkillable;
		const char *health;
		struct ev_queues {
			const char *const *names; /* NULL-terminated */
			/* Configured queues that cannot be served, and why: "queue a: no user \"b\""; or NULL. */
			const char *unserved;
			const char *users;    /* as in struct rec_worker */
			const char *features; /* as in struct rec_worker */
		} queues;
		struct {
			uint64_t arg; /* copied from FX_PROBE */
			bool dead;    /* proven dead: same host and boot, and no such process with that start time */
		} probed;
		struct {
			char inc[INC_MAX + 1]; /* copied from FX_SWEEP */
		} swept;
		struct ev_load {
			double load1, cpu_busy; /* all members are as in struct rec_report */
			int run_queue;
			uint64_t mem_total_bytes, mem_free_bytes, disk_total_bytes, disk_free_bytes;
		} load;
		const struct call *call;
	};
};

/* ---- effects ---- */

enum effect_kind {
	FX_REQUEST,     /* send request to ZooKeeper */
	FX_NOTE,        /* write note to the log, or to the simulator's trace */
	FX_EXIT,        /* end the program with exit_code */
	FX_NEW_SESSION, /* close this session and open a fresh one (EV_EXPIRED, then EV_CONNECTED follow) */
	/*
	 * Dispatcher: candidate is the name of its new candidate znode. If the process is restarted, the driver passes
	 * that name to the new process as dispatcher_conf.former.
	 */
	FX_CANDIDATE,
	/* Worker, to the runner, which receives them in plan order: */
	FX_REGISTERED, /* lease.r: remember this registration number, and report it in EV_RUNNER_HELLO */
	FX_LEASE,      /* lease.*: pause or kill exclusive attempts by this time unless the lease is renewed */
	FX_THAW,       /* thaw.*: resume a paused attempt; see deadlines_thaw() */
	FX_START,      /* start.*: fork an attempt; refused with END_LEASE_EXPIRED if the lease has ended */
	FX_KILL,       /* kill.*: stop an attempt */
	FX_WARN,       /* warn.*: send the task's warning signal, if it has one, ahead of a stop */
	FX_LIMIT,      /* limit.*: change the time limit of an attempt; the outcome arrives as EV_RUNNER_PROGRESS */
	FX_FORGET,     /* kill.n: the attempt's result is stored or no longer needed, so discard its state */
	FX_PING,       /* answer with EV_RUNNER_PONG */
	/* Worker, to the driver: */
	FX_PROBE, /* probe.*: check whether a process is provably dead */
	FX_SWEEP, /* sweep.inc: find and kill the orphaned processes of a dead earlier run of the worker */
	/* Submitter, to its caller: */
	FX_ANSWER, /* answer: see core/submitter.h */
};

/*
 * Log levels. NOTE_DENIED is a permission error, to which the driver adds the access keys in use and how to get others.
 */
enum note_level {
	NOTE_ERROR,
	NOTE_DENIED,
	NOTE_WARNING,
	NOTICE,
	NOTE_INFO,
	NOTE_DEBUG
};

struct answer; /* core/submitter.h */

struct effect {
	enum effect_kind kind;
	union {
		struct zk_request request;
		struct {
			enum note_level level;
			const char *text; /* begins with its subject: "task default.3.k3v9q7xa2m4t: ..." */
		} note;
		int exit_code;
		const char *candidate;
		struct fx_lease {
			uint32_t r;
			int64_t kill_by_ms, freeze_ms; /* as in struct lease */
		} lease;
		struct fx_thaw {
			uint64_t n;
			/* the lease at the time of the listing request that confirmed the attempt's claim */
			struct lease lease;
		} thaw;
		struct {
			struct node claim;
			bool exclusive;   /* the attempt must not run without a valid lease */
			const char *task; /* JSON */
			size_t task_len;
			const struct grant *grant;
		} start;
		struct fx_kill {
			uint64_t n;
			enum end_reason reason; /* becomes outcome.reason_code */
			enum task_state state;  /* becomes outcome.state */
			/* time from SIGTERM to SIGKILL; 0 = SIGKILL at once; < 0 = the task's setting */
			int64_t grace_ms;
			/* First send the task's warning signal, if it has one, and wait for its warning time. */
			bool warn;
		} kill;
		struct fx_warn {
			uint64_t n;
			/* time until the stop; 0 = send the signal now, regardless of the warning time */
			int64_t left_ms;
			int signal; /* not 0: a user's signal, which is sent now instead of the warning signal */
		} warn;
		struct fx_limit {
			uint64_t n;
			int64_t time_limit_ms; /* from the start of the attempt, without its pauses; 0 = none */
		} limit;
		struct {
			uint64_t arg;
			struct process_id process;
		} probe;
		struct {
			char inc[INC_MAX + 1]; /* "" = every incarnation of this worker except the current one */
		} sweep;
		const struct answer *answer;
	};
};

/* A zero-initialized struct is a valid empty plan. Its contents are valid until plan_reset(). */
struct plan {
	struct effect *effects;
	int count, room;
	int64_t wake_ms; /* latest time for the next EV_TICK; NEVER = no tick is needed */
	struct arena arena;
	bool quiet; /* set by the driver: NOTE_DEBUG messages are not logged */
	bool mute;  /* set by the driver: no messages are logged at all */
};

/* Empties the plan and sets wake_ms to NEVER. Called by the driver before each step. */
void plan_reset(struct plan *plan);
void plan_free(struct plan *plan);
/* Lowers wake_ms to at_ms. */
void plan_wake(struct plan *plan, int64_t at_ms);
/*
 * Appends an effect of this kind with all other members zero. The pointer is valid until the next effect is appended.
 */
struct effect *plan_effect(struct plan *plan, enum effect_kind kind);
/* Appends a log message, formatted as by printf() and truncated to 1023 bytes. */
void plan_note(struct plan *plan, enum note_level level, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* Logs a per-task debug message. The arguments are evaluated only if debug logging is enabled. */
#define PLAN_DEBUG(plan, ...) ((plan)->quiet ? (void)0 : plan_note(plan, NOTE_DEBUG, __VA_ARGS__))
/*
 * Appends a request to read the data of a znode, which is decoded as a record of this kind. The reply carries tag and
 * arg. watch sets a one-shot watch. node.text is copied. The result is valid until the next effect is appended.
 */
struct zk_request *plan_get(struct plan *plan, uint32_t tag, uint64_t arg, struct node node, enum record_kind kind,
    bool watch);
/* Returns a hash for in-memory tables. It is never stored in ZooKeeper, so the function may change. */
uint32_t name_hash(const char *name);
/*
 * Returns how long to wait before listing a znode again that had "names" children. The pause depends on the size rather
 * than on the latency of the reply, because latency mostly measures queueing and not cost.
 */
int64_t list_pause_ms(int names);
/* Like plan_get(), but these append REQ_LIST, REQ_EXISTS and REQ_SYNC. */
void plan_list(struct plan *plan, uint32_t tag, uint64_t arg, struct node node, bool watch);
void plan_exists(struct plan *plan, uint32_t tag, uint64_t arg, struct node node, bool watch);
void plan_sync(struct plan *plan, uint32_t tag, uint64_t arg, struct node node);
/*
 * Appends an empty transaction, to which the add_*() functions append operations. name is its name in PROTOCOL.md.
 * The pointer is valid until the next effect is appended.
 */
struct zk_request *plan_multi(struct plan *plan, const char *name, uint32_t tag, uint64_t arg);
/*
 * Each of these functions appends one operation and returns its index in the transaction. node.text is copied. The
 * strings of the record are not, and must live as long as the plan (allocate them in plan->arena).
 */
int add_check(struct plan *plan, struct zk_request *multi, struct node node, int32_t version);
int add_create(struct plan *plan, struct zk_request *multi, struct node node, int flags, const struct record *record);
int add_set(struct plan *plan, struct zk_request *multi, struct node node, int32_t version,
    const struct record *record);
int add_delete(struct plan *plan, struct zk_request *multi, struct node node, int32_t version);
struct op_name op_name(const struct op *op);
