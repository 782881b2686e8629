/* SPDX-License-Identifier: Apache-2.0 */
/*
 * plan.h: what goes into a step function and what comes out.
 *
 *     void X_step(struct X *state, const struct core_event *event, struct plan *plan);
 *
 * An event says what happened and what time it is. A plan is the ordered list of effects that the
 * state now wants. The driver carries it out in order and feeds what comes of it back as later
 * events, never from within the step. Drivers: dispatcher/, worker/, lib/ and tests/sim.
 *
 * Times named now_ms are CLOCK_BOOTTIME milliseconds (suspend counts); they only grow.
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

/* ---- ZooKeeper, as the core sees it ---- */

enum rc {
	RC_OK,
	RC_NONODE,
	RC_NODEEXISTS,
	RC_BADVERSION,
	RC_NOTEMPTY,
	RC_NOAUTH,
	RC_ROLLEDBACK, /* an op of a failed multi that was not the reason */
	RC_UNKNOWN,    /* the connection broke: may have been applied, may be applied later, or never */
	/* definitely not applied: there was no session to send it in, or the server had no time to look at it */
	RC_NOTSENT,
	RC_INVALID,   /* refused by us or by the server as malformed or too large: definitely not applied */
	RC_QUOTA,     /* refused: a quota that somebody has set for a part of the tree is used up */
	RC_OTHER,     /* any other definite refusal */
	RC_UNTRUSTED, /* GET, LIST: a client without an access key may have written the answer; see zk/trust.h */
	RCS
};

const char *rc_word(enum rc rc); /* "ok", "no node" ... for notes and stories */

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
	/* CREATE, SET; NULL = no data. Apart, as most ops have none and a record is large */
	const struct record *record;
	int item; /* see struct zk_request */
};

/*
 * How the reply to a multi tells which op it means: by what it does to which kind of znode, in the words of
 * zkq-znodes(7).
 */
struct op_name {
	enum op_kind op;
	enum node_kind node; /* NODE_STRANGER = no op at all */
	enum verb verb;      /* NODE_ORDER */
	int item;            /* see struct zk_request */
};
#define NO_OP ((struct op_name){ .item = -1 })

enum zk_request_kind {
	REQ_MULTI,   /* one or more ops, all or nothing */
	REQ_GET,     /* data and stat; record_kind says how to decode */
	REQ_LIST,    /* children and stat of the folder */
	REQ_EXISTS,  /* stat only; RC_NONODE is an answer (and leaves a watch, if asked for) */
	REQ_SYNC,    /* the server catches up with its leader before later reads of this session */
	REQ_ACL,     /* who may do what: raw requests only (codec/raw.h), and so is: */
	REQ_SET_ACL, /* replaces the ACL of a znode */
};
#define ZK_REQUEST_KINDS (REQ_SYNC + 1)

/* tag and arg are the caller's own; they come back in the reply, as does the node. */
struct zk_request {
	enum zk_request_kind kind;
	uint32_t tag;
	uint64_t arg;
	struct node node;             /* GET LIST EXISTS SYNC */
	enum record_kind record_kind; /* GET */
	bool watch;                   /* GET LIST EXISTS: one-shot; left only when the rc allows (GET, LIST: RC_OK) */
	struct op *ops;               /* MULTI */
	int op_count;
	const char *name; /* MULTI: of the transaction, as in zkq-znodes(7); a constant */
	/* MULTI: ops added from here on are about this one of the caller's items; -1 (at first) = about none */
	int item;
};

struct znode_stat {
	int64_t czxid, mzxid, pzxid;
	int64_t ctime_ms, mtime_ms; /* server clock: ages are compared among these only */
	int32_t version;            /* of the data */
	int32_t acl_version;
	int32_t length; /* of the data, bytes */
	int32_t children;
	int64_t owner; /* session id of an ephemeral, else 0 */
};

struct op_result {
	enum rc rc;
	int item;            /* of the op */
	struct node created; /* CREATE: the node with the name that it got */
};

struct raw_reply; /* codec/raw.h */

struct zk_reply {
	uint32_t tag;
	uint64_t arg;
	enum zk_request_kind kind;
	const char *name; /* MULTI: of the request */
	enum rc rc;       /* MULTI: that of the refused op, or RC_UNKNOWN, RC_NOTSENT ... for the whole */
	struct node node; /* of the request */
	struct znode_stat
	    stat;             /* GET LIST EXISTS when RC_OK; MULTI: what its last SET left, all zero when it has none */
	struct record record; /* GET when RC_OK; undecodable data comes as REC_BYTES with bad set */
	bool bad;             /* GET: the data is not what record_kind wants; record.bytes holds it */
	bool unprotected; /* GET: the znode would become RC_UNTRUSTED if it were set, so it must be replaced instead */
	const struct node *children; /* LIST, in no order; names not of this tree are NODE_STRANGER */
	int child_count;
	const struct op_result *results; /* MULTI; op_count of the request; NULL unless RC_OK or a definite refusal */
	int result_count;
	struct op_name refused;      /* MULTI: the op that is the reason why nothing was applied; else NO_OP */
	int64_t sent_ms;             /* now_ms of the step whose plan held the request */
	int64_t took_ms;             /* from then to the answer */
	const struct raw_reply *raw; /* what this was decoded from, for drivers that cache replies */
};

/* What the reply to a multi says of all its ops, as they are applied together. */
enum multi_outcome {
	MULTI_APPLIED,
	MULTI_REFUSED, /* nothing was applied, and reply->refused is the op because of which, reply->rc the reason */
	/*
	 * nothing was applied, and no op is the reason: the same may be asked again, later; not when rc is RC_INVALID
	 */
	MULTI_NOT_APPLIED,
	MULTI_UNKNOWN, /* it may have been applied, or may still be: what stands in the tree must be read */
};

enum multi_outcome multi_outcome(const struct zk_reply *reply);
/*
 * Whether that op on that kind of node was refused for that reason. Which one, if there are several:
 * reply->refused.item.
 */
bool reply_refused(const struct zk_reply *reply, enum op_kind op, enum node_kind node, enum rc rc);

/* ---- what happened ---- */

enum event_kind {
	EV_TICK,         /* time has passed; also the first event of a state's life */
	EV_CONNECTED,    /* session.* says which session; also after a reconnect of the same one */
	EV_DISCONNECTED, /* the session may live on; requests outstanding get RC_UNKNOWN after this event */
	/*
	 * the session is over; requests outstanding got RC_UNKNOWN before this event. The driver is already making a
	 * new one: EV_CONNECTED follows some day
	 */
	EV_EXPIRED,
	EV_REPLY, /* exactly one for each request */
	EV_WATCH, /* watch.* */
	EV_STOP,  /* SIGTERM: leave in good order; a second one: at once */
	/* worker only: from the runner and the driver */
	EV_RUNNER_HELLO,   /* the runner is there; hello.* is all it holds */
	EV_RUNNER_STARTED, /* attempt.n has been forked */
	EV_RUNNER_ENDED,   /* attempt.n is over, nothing of it runs any more; attempt.outcome */
	/* attempt said.n has a new message or was resumed; repeated after EV_RUNNER_HELLO */
	EV_RUNNER_SAID,
	/* attempt unkillable.n has outlived SIGKILL for long; its end is told as ever, some day */
	EV_RUNNER_UNKILLABLE,
	/*
	 * attempt.n is frozen because its lease was about to end. Repeated after EV_RUNNER_HELLO, and when an FX_THAW
	 * is refused
	 */
	EV_RUNNER_PAUSED,
	EV_RUNNER_PONG, /* answer to FX_PING */
	EV_PROBED,      /* answer to FX_PROBE */
	EV_SWEPT,       /* answer to FX_SWEEP: nothing of that life runs any more */
	EV_LOAD,        /* load.* measured */
	EV_QUEUES,      /* queues: that the worker serves from now on; it is registered anew when that changes */
	/* health: what is wrong with the machine, as its directories or the health command tell; NULL = nothing */
	EV_HEALTH,
	/* submitter only: what the caller wants */
	EV_CALL, /* call.*: see core/submitter.h */
};

enum watch_kind {
	WATCH_CREATED,
	WATCH_DELETED,
	WATCH_CHANGED,
	WATCH_CHILDREN
};

/* What the runner holds of an attempt when a coordinator (re)appears. */
struct held_attempt {
	struct node claim;
	const struct grant *grant; /* what it was started with; NULL = one slot */
	bool ended;                /* else it is running, or accepted and not forked yet */
	struct outcome outcome;    /* when ended */
};

struct call; /* core/submitter.h */

struct core_event {
	enum event_kind kind;
	int64_t now_ms;
	int64_t wall_ms; /* for "at" fields only */
	bool more;       /* another event follows at once: what is wanted is asked for after that */
	union {
		struct {
			int64_t id;              /* of the session: compare with stat.owner */
			int32_t timeout_ms;      /* as negotiated */
			bool fresh;              /* not the session of the EV_CONNECTED before */
			char uuid[UUID_LEN + 1]; /* fresh: new random name for this session */
		} session;
		struct zk_reply reply;
		struct {
			enum watch_kind kind;
			struct node node; /* whose watch fired */
		} watch;
		struct {
			char inc[INC_MAX + 1];
			uint32_t r;                /* registrations that were asked for so far: the next is r + 1 */
			struct process_id process; /* of the runner */
			const struct held_attempt *attempts;
			int count;
		} hello;
		struct ev_attempt {
			uint64_t n;
			struct outcome outcome;
		} attempt;
		struct ev_progress {
			uint64_t n;
			const char *text;      /* NULL = nothing any more */
			double paused_seconds; /* total of the attempt's pauses that have ended */
			struct limit_change limit;
		} said;
		struct ev_unkillable {
			uint64_t n;
			int64_t pid;
		} unkillable;
		const char *health;
		struct ev_queues {
			const char *const *names; /* ends with NULL */
			/* of which it should serve others, and why it does not: "queue a: no user \"b\""; or NULL */
			const char *unserved;
			const char *users;    /* as in the record */
			const char *features; /* as in the record */
		} queues;
		struct {
			uint64_t arg; /* of the FX_PROBE */
			bool dead;    /* provably: same host and boot, and no such process with that start time */
		} probed;
		struct {
			char inc[INC_MAX + 1]; /* of the FX_SWEEP */
		} swept;
		struct ev_load {
			double load1, cpu_busy; /* as in rec_report, and so is: */
			int run_queue;
			uint64_t mem_total_bytes, mem_free_bytes, disk_free_bytes;
		} load;
		const struct call *call;
	};
};

/* ---- what is wanted ---- */

enum effect_kind {
	FX_REQUEST,     /* request */
	FX_NOTE,        /* note: a line for the log, and the trace of a story */
	FX_EXIT,        /* exit_code: the program is done */
	FX_NEW_SESSION, /* close this session and open a fresh one (EV_EXPIRED, then EV_CONNECTED follow) */
	/* dispatcher: candidate is its own from now on: for dispatcher_conf.former of who takes its place */
	FX_CANDIDATE,
	/* worker: to the runner, in this order */
	FX_REGISTERED, /* lease.r: remember this registration number */
	FX_LEASE,      /* lease.*: exclusive attempts are paused or killed by then unless a later one comes */
	FX_THAW,       /* thaw.*: resume a paused attempt; see deadlines_thaw() */
	FX_START,      /* start.*: fork; when now is already past the lease the runner refuses (END_LEASE_EXPIRED) */
	FX_KILL,       /* kill.* */
	FX_WARN,       /* warn.*: an attempt will be stopped: it gets the signal that its task asked for, if any */
	FX_LIMIT,      /* limit.*: change the time limit of an attempt; the outcome arrives as EV_RUNNER_SAID */
	FX_FORGET,     /* kill.n: its result is recorded or void; drop what is held of it */
	FX_PING,       /* answer with EV_RUNNER_PONG */
	/* worker: to the driver */
	FX_PROBE, /* probe.*: is that process provably dead? */
	FX_SWEEP, /* sweep.inc: find and kill what a dead life of this worker left running */
	/* submitter: to the caller */
	FX_ANSWER, /* answer: see core/submitter.h */
};

/* DENIED: an error, of rights; the driver adds which keys it presents, and how to get others. */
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
			struct lease lease; /* held when the listing that showed the claim was requested */
		} thaw;
		struct {
			struct node claim;
			bool exclusive;   /* dies with the lease */
			const char *task; /* JSON */
			size_t task_len;
			const struct grant *grant;
		} start;
		struct fx_kill {
			uint64_t n;
			enum end_reason reason; /* becomes outcome.reason_code */
			enum task_state state;  /* becomes outcome.state */
			int64_t grace_ms; /* SIGTERM, this long, SIGKILL; 0 = SIGKILL at once; < 0 = the task's own */
			/* first the signal that the task asked for, if any, and the time that it wants after it */
			bool warn;
		} kill;
		struct fx_warn {
			uint64_t n;
			int64_t left_ms; /* until it is stopped; 0 = the signal is sent now, whatever the task said */
			int signal;      /* not 0: a user's signal, which is sent now instead of the warning signal */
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
			char inc[INC_MAX + 1]; /* "" = any life of this worker name but the present one */
		} sweep;
		const struct answer *answer;
	};
};

/* Zero-initialised is a valid empty plan. Everything in it lives until plan_reset(). */
struct plan {
	struct effect *effects;
	int count, room;
	int64_t wake_ms; /* the next EV_TICK must not come later; NEVER = none wanted */
	struct arena arena;
	bool quiet; /* set by the driver: nobody reads notes of NOTE_DEBUG */
	bool mute;  /* ... nor any other */
};

/* Empties the plan and sets wake_ms to NEVER. Called by the driver before each step. */
void plan_reset(struct plan *plan);
void plan_free(struct plan *plan);
/* Lowers wake_ms to at_ms. */
void plan_wake(struct plan *plan, int64_t at_ms);
/* Appends an effect, zeroed but for its kind. The pointer is valid until the next effect is appended. */
struct effect *plan_effect(struct plan *plan, enum effect_kind kind);
void plan_note(struct plan *plan, enum note_level level, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* What tells of each task: its arguments are made only when somebody reads it. */
#define PLAN_DEBUG(plan, ...) ((plan)->quiet ? (void)0 : plan_note(plan, NOTE_DEBUG, __VA_ARGS__))
/* Appends a read request. node.text is copied. */
void plan_get(struct plan *plan, uint32_t tag, uint64_t arg, struct node node, enum record_kind kind, bool watch);
/* For tables in memory only: nothing in the tree depends on it. */
uint32_t name_hash(const char *name);
/*
 * How long to wait before a folder is listed again that had so many names. How long an answer took tells of waiting,
 * not of its cost.
 */
int64_t list_pause_ms(int names);
void plan_list(struct plan *plan, uint32_t tag, uint64_t arg, struct node node, bool watch);
void plan_exists(struct plan *plan, uint32_t tag, uint64_t arg, struct node node, bool watch);
void plan_sync(struct plan *plan, uint32_t tag, uint64_t arg, struct node node);
/*
 * Appends an empty multi for the transaction of that name in zkq-znodes(7); the add_* calls that follow put ops into
 * it. The pointer is valid until the next effect is appended.
 */
struct zk_request *plan_multi(struct plan *plan, const char *name, uint32_t tag, uint64_t arg);
/* Each appends one op and returns its index in the multi. node.text is copied.
 * The record's strings are not: they must live as long as the plan (use plan->arena). */
int add_check(struct plan *plan, struct zk_request *multi, struct node node, int32_t version);
int add_create(struct plan *plan, struct zk_request *multi, struct node node, int flags, const struct record *record);
int add_set(struct plan *plan, struct zk_request *multi, struct node node, int32_t version,
    const struct record *record);
int add_delete(struct plan *plan, struct zk_request *multi, struct node node, int32_t version);
struct op_name op_name(const struct op *op);
