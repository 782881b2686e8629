/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq.h: libzkq, the C interface of the zkq job dispatcher. zkq(3) shows how its parts work together.
 *
 * Threads: a handle belongs to the thread that uses it; different threads use different handles. The library starts
 * threads of its own, as ZooKeeper's client does, but all callbacks run on the caller's thread, inside zkq_dispatch(),
 * zkq_close() or a blocking call. The library needs no event loop, and never prints or ends the program, except
 * that it aborts with a message if a small allocation fails.
 *
 * Asynchronous calls return at once. ZKQ_OK means that the promised callbacks will come; after an error none comes.
 * Nothing is sent and no callback runs before the next zkq_dispatch(): poll zkq_fd() for at most zkq_timeout(), then
 * call zkq_dispatch(). Many calls may be under way at once, and are answered in any order. They have no time limit:
 * without a session they wait for one. When you close the handle, callbacks that are still owed get ZKQ_ECANCELLED. A
 * callback may make asynchronous calls, but must not call zkq_dispatch(), zkq_close() or a blocking function.
 *
 * Blocking calls are those whose names end in _sync; zkq_open(), zkq_probe_servers() and zkq_close() may block for a
 * moment, too. They return when the answer is there, or when no part of it has come for timeout_ms; < 0 means that they
 * wait for ever. Other calls of the handle go on meanwhile. From within a callback they return ZKQ_EINVAL.
 *
 * Strings are UTF-8 and end with a NUL. The library copies what it keeps of your strings and structs. Those that a
 * callback gets belong to the library, and live until the callback returns. Durations are in milliseconds, sizes in
 * bytes, moments in milliseconds since 1970-01-01 UTC. context is handed to the callbacks as it is. Handles and
 * callbacks must not be NULL unless the function says so. Set the member size of a struct to its size, and what you do
 * not use to zero.
 */
#ifndef ZKQ_H
#define ZKQ_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#define ZKQ_ID_SIZE 64 /* holds any task id, "<queue>.<segment>.<token>", with its NUL */

/* Results. Negative values are errors; zkq_strerror() gives their text. */
enum zkq_error {
	ZKQ_OK = 0,
	ZKQ_EUNREACHABLE = -1, /* no ZooKeeper session in time; nothing was sent */
	ZKQ_EUNKNOWN = -2,     /* the connection broke after sending: it may have happened or not */
	ZKQ_ETIMEOUT = -3,     /* no answer in time; tasks go on */
	/* a malformed argument, such as a task, id, name or path; or a blocking call from a callback */
	ZKQ_EINVAL = -4,
	ZKQ_ENOQUEUE = -5, /* no such queue */
	ZKQ_EFULL = -6,    /* the queue is full for now */
	ZKQ_ENOAUTH = -7,  /* the ACLs of the tree do not allow it */
	ZKQ_ENOTREE = -8,  /* no zkq tree at this root: has a dispatcher ever run here? */
	ZKQ_ENOENT = -9,   /* no such task or worker, or retention has removed the result */
	ZKQ_ESIZE = -10,   /* larger than the limit */
	ZKQ_ENOMEM = -11,
	ZKQ_EENDED = -12,     /* the task has ended already */
	ZKQ_ESYSTEM = -13,    /* the operating system refused something; see errno */
	ZKQ_ECANCELLED = -14, /* the handle was closed before the answer came, or a callback wanted to stop */
	ZKQ_EEXIST = -15,     /* it exists already, or is so already */
	ZKQ_EBUSY = -16,      /* in use: a worker has the task, or the queue is not empty */
	ZKQ_EREQUEST = -17,   /* unknown method, invalid request, or a synchronous call from a callback */
	ZKQ_ECONFIG = -18,    /* invalid options, configuration file or key file */
	ZKQ_ENOFILE = -19,    /* a key file cannot be opened */
	ZKQ_EIO = -20,        /* a key file cannot be read */
	ZKQ_EAMBIGUOUS = -25, /* several task ids begin with the given prefix */
	ZKQ_EQUOTA = -21,     /* a quota that somebody has set in ZooKeeper is used up: nothing can be added */
	ZKQ_EREMARK = -22,    /* a reason, or by of the options, has more than 256 bytes; nothing was sent */
	ZKQ_EFORMAT = -23,    /* the tree or export has a format that this version does not support */
	/* the handle has an access key, but the tree is not sealed with it: another client may have created the tree */
	ZKQ_EFOREIGN = -30,
	ZKQ_EUNTRUSTED = -31, /* a client without an access key may have changed this queue or schedule */
	ZKQ_ESASL = -32,      /* the ensemble requires SASL, which libzkq does not support */
	ZKQ_EKEYREUSED = -24, /* the idempotency key belongs to a different task; nothing was added */
};

/*
 * A short text, static, never NULL. For ZKQ_EFORMAT it names the root and the format that the calling thread has most
 * recently found, and it is valid until that thread ends.
 */
const char *zkq_strerror(int error);
/* Returns the stable name of an error, as in the member "code" of an error object: "NoQueue". Static. */
const char *zkq_error_code(int error);
/* Describes why the last zkq_open() or synchronous call of this thread failed. Valid until its next such call. */
const char *zkq_last_error(void);
/* "1.0.0", static. */
const char *zkq_version(void);

/* ---- handle ---- */

struct zkq;

/* Also use a tree that another client may have created. By default, a handle with an access key refuses one. */
#define ZKQ_ANY_TREE 1
/* If the first connection is slow, probe the servers, so that the error message can name the cause. */
#define ZKQ_PROBE_SERVERS 2
/* Probe them, and do not wait for the timeout if every server refuses connections. */
#define ZKQ_FAIL_FAST 4

/* Zero selects the default, which is found as the zkq command finds it; see zkq.conf(5). */
struct zkq_options {
	const char *hosts;      /* "host[:port],...[/chroot]"; default: ZKQ_ZK, zkq.conf, 127.0.0.1:2181 */
	const char *root;       /* the path of the tree; default: ZKQ_ROOT, zkq.conf, /zkq */
	const char *auth;       /* access keys "digest:NAME:SECRET", one per line; "" = none; default: auth_file */
	const char *auth_file;  /* a key file; default: ZKQ_AUTH, zkq.conf, the directories "keys" beside zkq.conf */
	const char *config;     /* the only configuration file; default: ZKQ_CONFIG, the user's and the system's */
	const char *by;         /* recorded as the submitter, at most 256 bytes; default: USER@HOST */
	int session_timeout_ms; /* default: 10 s */
	int timeout_ms;         /* of calls that set none; negative = no limit; default: zkq.conf, 10 s */
	int flags;              /* ZKQ_ANY_TREE, ZKQ_PROBE_SERVERS, ZKQ_FAIL_FAST */
	/*
	 * Called once, inside zkq_dispatch(), if auth is set but the tree is open, so that every client can read what
	 * is submitted; root is the path of the tree. May be NULL.
	 */
	void (*on_open_tree)(const char *root);
	void *reserved[8]; /* must be zero */
};

/*
 * Opens a handle, and begins to connect in the background; it is no error when no server can be reached. Close *handle
 * with zkq_close(). After an error it is NULL.
 */
int zkq_open(const struct zkq_options *options, struct zkq **handle);
/*
 * Calls all callbacks that are still owed, with ZKQ_ECANCELLED (for a submit that was sent: ZKQ_EUNKNOWN and its id),
 * and closes the session. Blocks for up to about 3 s when ZooKeeper does not answer. handle may be NULL.
 */
void zkq_close(struct zkq *handle);
/* Poll this descriptor for reading. It stays the same as long as the handle lives, and belongs to it. */
int zkq_fd(const struct zkq *handle);
/*
 * How many milliseconds you may wait before you call zkq_dispatch(), even if zkq_fd() is not readable; -1 = any number.
 * Ask again after each asynchronous call (it is 0 then) and after each zkq_dispatch().
 */
int zkq_timeout(const struct zkq *handle);
/* Does what there is to do, and runs callbacks. Does not block. */
void zkq_dispatch(struct zkq *handle);
/*
 * Calls callback once when ms have passed, also during a blocking call. There is one such callback: a second call
 * replaces the first.
 */
void zkq_set_timer(struct zkq *handle, int ms, void (*callback)(void *context), void *context);
/* Waits for a session: ZKQ_OK or ZKQ_EUNREACHABLE. You need not call it before other functions. */
int zkq_connect_sync(struct zkq *handle, int timeout_ms);
/*
 * Ends the blocking call that is under way, and each later one but zkq_close(), as if its time were over. This is the
 * only function that signal handlers and other threads may call.
 */
void zkq_interrupt(struct zkq *handle);
/*
 * Finds out why there is no connection: tries every server, for at most timeout_ms plus the time that name servers
 * take. Then zkq_state_text() says what was found. Returns 1 if every server refuses connections or does not exist, so
 * that waiting only helps if somebody starts one; else 0.
 */
int zkq_probe_servers(struct zkq *handle, int timeout_ms);
/* The state of the connection, one line for people: "connecting to 127.0.0.1:2181". Valid until the next call. */
const char *zkq_state_text(struct zkq *handle);

/* ---- methods ---- */

struct zkq_call;

/* item and reply are JSON objects on one line, and are valid until the callback returns. */
typedef void zkq_item_fn(void *context, const char *item);
typedef void zkq_reply_fn(void *context, int error, const char *reply);

/*
 * Starts a method, such as "task.list". request is a JSON object, or NULL for an empty one. zkq(3) lists the methods,
 * and openapi.json describes their requests and replies. Nothing is sent before the next zkq_dispatch().
 *
 * on_item receives the items of the method as they arrive. If it is NULL, they are collected in the member "items" of
 * the reply. on_reply, which may be NULL, is called exactly once, at the end. Unless error is ZKQ_OK, its reply has the
 * schema "zkq.error/1". This includes invalid requests. If call is not NULL, *call identifies the call until on_reply
 * returns.
 *
 * Returns ZKQ_OK, ZKQ_ESYSTEM if no thread can be created, or ZKQ_ECANCELLED during zkq_close(). After an error, no
 * callback runs.
 */
int zkq_call(struct zkq *handle, const char *method, const char *request, zkq_item_fn *on_item, zkq_reply_fn *on_reply,
    void *context, struct zkq_call **call);
/*
 * Runs a method to its end, and returns its error. timeout_ms replaces the request's "timeout_seconds" unless it is 0;
 * a negative value means no limit. If reply is not NULL, *reply is always set; free it with zkq_free(). Other calls of
 * the handle continue meanwhile.
 */
int zkq_call_sync(struct zkq *handle, const char *method, const char *request, int timeout_ms, char **reply);
/*
 * Ends a call at the next zkq_dispatch(). Its reply has ZKQ_ECANCELLED, unless it was complete already. What it has
 * written to ZooKeeper is not undone.
 */
void zkq_call_cancel(struct zkq_call *call);

/*
 * zkq_call() for programs that use Jansson, which saves formatting and parsing. It takes ownership of request. The
 * callbacks receive borrowed references.
 */
struct json_t;
typedef void zkq_json_item_fn(void *context, struct json_t *item);
typedef void zkq_json_reply_fn(void *context, int error, struct json_t *reply);
int zkq_call_json(struct zkq *handle, const char *method, struct json_t *request, zkq_json_item_fn *on_item,
    zkq_json_reply_fn *on_reply, void *context, struct zkq_call **call);

/* ---- submit ---- */

/* An exit code with which a task asks to be run again after some time, at most 24 h. */
struct zkq_snooze {
	int exit_code; /* 1-255 */
	int64_t ms;
};

/* An amount of something that has a name. */
struct zkq_amount {
	const char *name;
	double amount;
};

struct zkq_task {
	size_t size;
	/*
	 * The whole task as JSON (zkq-task(5)), or NULL. If it is set, the members below are ignored except for key,
	 * priority and hold.
	 */
	const char *json;
	const char *const *argv; /* ends with NULL; no shell is involved */
	const char *name;        /* NULL = base name of argv[0] */
	const char *cwd;         /* NULL = the worker's work directory */
	const char *const *env;  /* "NAME=VALUE" ..., ends with NULL; or NULL */
	const void *input;       /* standard input of the task, at most 64 KiB; NULL = empty */
	size_t input_size;
	int noop;                /* start no process: for benchmarks and heartbeats */
	int priority;            /* 0-9, 9 is highest; -1 = 5 */
	int64_t time_limit_ms;   /* 0 = none */
	int64_t kill_grace_ms;   /* -1 = 30 s */
	const char *key;         /* idempotency key; NULL = the one in json, or none */
	const char *warn_signal; /* sent to the main process before the time limit, such as "USR1"; NULL = none */
	int64_t warn_before_ms;  /* how long before; 0 = 60 s */
	int retries;             /* how many more times it is tried when it fails */
	/*
	 * retry only after these failures; never after these: "1-3,75,SIGKILL,timeout". NULL = after all; after all of
	 * retry_on
	 */
	const char *retry_on, *no_retry_on;
	int64_t retry_delay_ms;           /* before the first retry, doubled each time; 0 = 10 s, -1 = none */
	int64_t retry_max_delay_ms;       /* the longest delay; 0 = 1 h, or retry_delay_ms if that is longer */
	const struct zkq_snooze *snoozes; /* snooze_count of them, at most 8 */
	int snooze_count;
	const char *mode;    /* "exclusive" (NULL), "overlap", "at-most-once" */
	const char *on_lost; /* what to do when its worker is lost while it runs: "requeue" (NULL), "fail", "hold" */
	int hold;            /* hold it from the beginning, as with zkq_hold() */
	double cpus;         /* slots it occupies, to the thousandth; 0 = 1 */
	/* what else it needs; "mem" is in bytes. resource_count of them, at most 16 */
	const struct zkq_amount *resources;
	int resource_count;
	const char *where; /* run only on workers for which this is true: "zone==eu && ssd" (zkq-submit(1)); or NULL */
	const char *const *not_on; /* names of workers that must not run it, at most 8, ends with NULL; or NULL */
	/*
	 * name: a label, or NULL. At most amount tasks with the same requirements run at once on workers that have the
	 * same value of this label
	 */
	struct zkq_amount spread;
	const char *group; /* the groups of a queue take turns; NULL = the group of all tasks that name none */
	/* at most so many tasks that name this limit run at once. limit_count of them, */
	const struct zkq_amount *limits;
	int limit_count;      /* ... at most 4 */
	const char *policy;   /* how its worker is chosen: "pack" ... (zkq-queue(1)); NULL = the policy of the queue */
	const char *near;     /* a place, "/eu/fr" or "48.85,2.35". Implies the policy "nearest". NULL = none */
	const char *affinity; /* tasks with the same value go to the same worker, by the policy "hash". NULL = none */
	int preemptible;      /* it may be stopped for tasks of a higher priority, and is started again later */
	int nice;             /* niceness of its processes, -20 to 19; 0 = that of the worker */
	const char *umask;    /* octal: "077"; NULL = "022" */
	/* not before this time, ms since 1970 by the clock of the ZooKeeper servers; 0 = at once */
	int64_t start_at_ms;
	int64_t start_in_ms; /* the same, counted from now by our clock; 0 = at once */
	int64_t start_by_ms; /* if it has not started by this time, it ends as "expired"; 0 = it waits for ever */
	/* Ids of other tasks, separated by commas; NULL = none. If that can no longer happen, it ends as "skipped". */
	const char *after;      /* it starts when these are done, */
	const char *after_any;  /* ... when these have ended, */
	const char *after_fail; /* ... when these have ended and at least one has failed: zkq-submit(1) */
	/*
	 * How long the task may stay paused while its worker cannot reach ZooKeeper, before it is killed; 0 = 15 min,
	 * -1 = kill it instead of pausing it
	 */
	int64_t pause_limit_ms;
};

/*
 * index: which task of the call. ZKQ_OK: the task was accepted and will be run. ZKQ_EUNKNOWN: nobody can tell yet; id
 * is what its id would be, so ask zkq_get() later. All other errors: not accepted, and id is "". existed: the key was
 * used before for the same task, and id is that of the earlier task, which may have failed since: see zkq_get().
 * ZKQ_EKEYREUSED: the key was used for a different task, which text names. text: details for people, may be NULL.
 */
typedef void zkq_submit_fn(void *context, int index, int error, const char *id, int existed, const char *text);

/*
 * Submits count tasks to queue (NULL = "default"), as one batch. Calls back once for each, in order of completion. On
 * ZKQ_EINVAL *invalid, if not NULL, is the index of the malformed task, or -1.
 */
int zkq_submit(struct zkq *handle, const char *queue, const struct zkq_task *tasks, int count, zkq_submit_fn *callback,
    void *context, int *invalid);
/*
 * Submits one task. id has room for ZKQ_ID_SIZE bytes, or is NULL. Returns what the callback would get. When the time
 * is over that is ZKQ_EUNREACHABLE if nothing was sent, else ZKQ_EUNKNOWN.
 */
int zkq_submit_sync(struct zkq *handle, const char *queue, const struct zkq_task *task, int timeout_ms, char *id);
/*
 * Checks a task without submitting it. *json is the JSON that would be stored, or after ZKQ_EINVAL the reason ("argv:
 * missing"); free it with zkq_free(). Unknown fields in JSON are refused here, because they are probably typing
 * mistakes; zkq_submit() keeps them.
 */
int zkq_task_json(struct zkq *handle, const struct zkq_task *task, char **json);
/* Frees what the library told you to free with it. memory may be NULL. */
void zkq_free(void *memory);

/* ---- tasks and results ---- */

/* An attempt that gave no result. */
struct zkq_attempt {
	int number; /* from 1 */
	/*
	 * "failed", "timeout", "snoozed" (it asked to be run later), "returned" (its worker stopped it and gave it
	 * back), "lost" (with its worker)
	 */
	const char *state;
	int exit_code;                /* -1 = none */
	int signal;                   /* 0 = none */
	const char *reason, *worker;  /* may be NULL */
	int64_t started_ms, ended_ms; /* worker's clock; 0 = unknown */
	double run_seconds;
	double paused_seconds; /* as in struct zkq_info */
	int orphans_killed;    /* as in struct zkq_info */
};

struct zkq_info {
	const char *id;
	const char *queue, *name, *state; /* state: "waiting", "held", "delayed", "running", "done" ... */
	const char *reason;               /* why it waits (a word of zkq-status(1)) or how it ended; may be NULL */
	const char *worker;               /* that has or had it; may be NULL */
	int priority;                     /* -1 = unknown, as for ended tasks */
	int ended;                        /* there is a result, and the members about it below are set */
	int dead;                         /* it is a dead letter */
	int exit_code;                    /* -1 = none */
	int signal;                       /* 0 = none */
	int attempt;
	const char *fence; /* 32 hex digits or NULL */
	/* server time, if it is live. Of ended tasks only those that are not "done" keep it. 0 = unknown */
	int64_t submitted_ms;
	/*
	 * server time when it was assigned to its worker, or later, when a claim of many tasks was split
	 * (zkq-znodes(7)); 0 = unknown. The worker starts it as soon as a slot is free
	 */
	int64_t claimed_ms;
	int64_t started_ms, ended_ms; /* worker's clock; 0 = unknown */
	double run_seconds, cpu_seconds;
	uint64_t max_rss_bytes, stdout_bytes, stderr_bytes, dropped_bytes;
	int log_complete;
	const char *tail; /* end of the output, any bytes */
	size_t tail_size;
	const char *json;      /* the result, or the task if it is live, as stored; may be NULL */
	const char *task_json; /* the task as stored, if known; may be NULL */
	/*
	 * somebody holds it: it is not assigned (again) before it is released. Only zkq_get() sets this and the next
	 * three, for live tasks
	 */
	int held;
	const char *held_by, *held_reason; /* may be NULL */
	int64_t held_ms;                   /* since when, server time */
	int64_t delayed_until_ms; /* when a "delayed" task may start (again), server time; 0 = it is not delayed */
	/* attempt_count earlier ones, oldest first: at most the first 8 and the last 8. Only zkq_get() sets this */
	const struct zkq_attempt *attempts;
	int attempt_count;
	const char *message; /* what it last wrote to ZKQ_MESSAGE_FILE, at most 1,024 bytes of any text; may be NULL */
	/* the worker that it is to move to; NULL = none. Only zkq_get() sets this, for live tasks */
	const char *to;
	int64_t start_by_ms; /* if a live task has not started by then, it ends as "expired", server time; 0 = never */
	const char *after, *after_any, *after_fail; /* ids that a live task still waits for, as in struct zkq_task */
	/*
	 * How long the attempt was paused because its worker could not reach ZooKeeper; not part of run_seconds. For a
	 * running task, this covers the pauses that have ended, and only zkq_get() sets it.
	 */
	double paused_seconds;
	int orphans_killed; /* processes that outlived the main process were killed, so their work may be incomplete */
	/* the task that zkq_retry_sync() created for this ended one, or NULL. Only zkq_get() and zkq_list() set this */
	const char *retried_as;
	const char *cancelled_by; /* who cancelled it: "anna@desk3"; NULL = unknown, or not cancelled */
};

/* index: which id of the call. info is NULL unless error is ZKQ_OK, or a function says otherwise. */
typedef void zkq_info_fn(void *context, int index, int error, const struct zkq_info *info);
/* The last callback of a call that only reads. error: ZKQ_OK, or why it stopped. total: how many there were. */
typedef void zkq_done_fn(void *context, int error, int total);

/*
 * Calls back for each id when its result is there. ZKQ_EINVAL: malformed; ZKQ_ENOENT: unknown. Sets one watch for each
 * id, or, for more than 256 ids, one for each folder of results.
 */
int zkq_wait(struct zkq *handle, const char *const *ids, int count, zkq_info_fn *callback, void *context);
/* Waits for one result. On ZKQ_OK callback, which may be NULL, is called once. ZKQ_ETIMEOUT: the task has not ended. */
int zkq_wait_sync(struct zkq *handle, const char *id, int timeout_ms, zkq_info_fn *callback, void *context);
/*
 * What is known of each id now, live or ended. Calls back once for each: ZKQ_ENOENT: there is no such task. You may
 * also give the name of a znode in an inbox ("t-0000000000"), even if the task has got its id since. done may be NULL.
 * In queues of more than 64 segments (32,000 tasks) the reason NoSlot may stand for Priority.
 */
int zkq_get(struct zkq *handle, const char *const *ids, int count, zkq_info_fn *callback, zkq_done_fn *done,
    void *context);
/* Returns ZKQ_OK, or the first error that stopped it; the ids that had no callback yet get it, too. */
int zkq_get_sync(struct zkq *handle, const char *const *ids, int count, int timeout_ms, zkq_info_fn *callback,
    void *context);

/* How many results a list has looked at. */
struct zkq_list_counts {
	int looked;   /* that were read */
	int matching; /* of these, also those beyond the limit */
	int partial;  /* 1 = not all results were read, because of newest or a limit: more may match */
};

struct zkq_worker_info;
struct zkq_queue_info;
typedef void zkq_worker_fn(void *context, const struct zkq_worker_info *info);
typedef void zkq_queue_fn(void *context, const struct zkq_queue_info *info);

/* What to list. Zero means any, or all. */
struct zkq_list_options {
	size_t size;
	const char *queue;         /* NULL = all */
	int ended;                 /* 0 live tasks, 1 live tasks and then results, 2 only results */
	int limit;                 /* at most so many callbacks */
	int ended_limit;           /* > 0: at most so many results, whatever limit says */
	const char *const *states; /* only tasks in one of these states, ends with NULL; or NULL */
	const char *worker;        /* only tasks that this worker has or had */
	int failed;                /* of results only failures: not "done", "cancelled", "skipped" or "discarded" */
	int64_t since_ms;          /* of results only those of tasks that ended then or later */
	/*
	 * > 0: read only about so many results, the latest ones of all queues, but at least 20 of each queue. This
	 * looks at the 32 segments of each queue whose results have changed last
	 */
	int newest;
	struct zkq_list_counts *counts; /* filled in before done is called, and must live until then; may be NULL */
	const char *name;               /* only tasks with this name, a shell pattern: "sim-*" */
	int latest;                     /* results of the latest segments first, also without a limit */
	int brief; /* of live tasks leave out what costs a read for each: name, json, times and message */
	/* called before the tasks, for each worker and each of these queues: what zkq_workers() and */
	zkq_worker_fn *each_worker;
	/* zkq_queues() tell, seen at the same moment, and without reading the tree once more */
	zkq_queue_fn *each_queue;
};

/*
 * Lists live tasks in order of start, then results: the oldest first, or with a limit those of the latest segments
 * first. index counts the callbacks. total counts all that match; but if a limit applies, and states, worker, name,
 * failed or since_ms select results, only those that were given. options and done may be NULL. Costs some listings for
 * each segment, and a read for each task and result; live tasks of a batch share one.
 */
int zkq_list(struct zkq *handle, const struct zkq_list_options *options, zkq_info_fn *callback, zkq_done_fn *done,
    void *context);
/* *total, if not NULL, is what done would get. */
int zkq_list_sync(struct zkq *handle, const struct zkq_list_options *options, int timeout_ms, zkq_info_fn *callback,
    void *context, int *total);

typedef void zkq_match_fn(void *context, const char *id, int ended);
/*
 * Finds ids that begin with text, "<queue>.<segment>.<token>", or whose token does, "<token>". The token may be cut off
 * after its first character. A whole token matches only that task. The whole id of a batch (see zkq_batches_sync())
 * matches once, its beginning matches each of its tasks; the number of a task in it must not be cut off. Calls back at
 * most 20 times, in no order; total counts all. Looks at live tasks, results and dead letters, of the given segment, or
 * of the newest 500 segments of each queue: one listing for each, and once more if nothing was found. ZKQ_EINVAL: no id
 * can begin with text. done may be NULL.
 */
int zkq_find(struct zkq *handle, const char *text, zkq_match_fn *callback, zkq_done_fn *done, void *context);
/* *total, if not NULL, is what done would get. */
int zkq_find_sync(struct zkq *handle, const char *text, int timeout_ms, zkq_match_fn *callback, void *context,
    int *total);

typedef void zkq_member_fn(void *context, int index, const char *id);
/*
 * Lists the tasks of batches. Tasks that were submitted together share the beginning of their ids,
 * "<queue>.<segment>.<token>", which is followed by an x and a number. Calls back for each task whose id begins with
 * ids[index], in order of ids and numbers; not at all for the id of a single task. Finds ended tasks while their
 * results are kept. Costs three listings for each segment.
 */
int zkq_batches_sync(struct zkq *handle, const char *const *ids, int count, int timeout_ms, zkq_member_fn *callback,
    void *context);

/* What a worker means for a task that waits. */
struct zkq_candidate {
	const char *worker;
	/* why it does not get the task: "NoMatch", "Draining", "NoSlot" ... (zkq-explain(1)); NULL = it has room */
	const char *reason;
	int slots, running, claims; /* claims: tasks that it has, also those that have not started */
	int next;                   /* it would get the task if no other task went first */
	const char *lacks;          /* details of the reason, for people: "gpu: has 1, needs 2"; may be NULL */
	int64_t since_ms;           /* if somebody asked it to drain: when, server time; else 0 */
};

/* How many tasks may run at once. */
struct zkq_limit_use {
	const char *name; /* NULL = the limit of the queue */
	int64_t running, max;
};

struct zkq_explanation {
	const struct zkq_info *info; /* as from zkq_get() */
	const char *const *paths;    /* its path_count znodes, for zkCli */
	int path_count;
	/*
	 * waiting tasks of a higher priority, in all queues, that need a worker which could also take this one; -1 = it
	 * does not wait
	 */
	int64_t higher;
	/*
	 * waiting tasks of its priority, queue and group that go first and want what it wants, a worker or a limit; if
	 * it is to run on one worker: those that are to run there, too, and go first. -1 = unknown
	 */
	int64_t before;
	int64_t behind;     /* the same of those that go later, also of lower priorities; -1 = unknown */
	int leads;          /* a dispatcher leads */
	const char *remedy; /* what would have to change for it to run, one sentence; NULL = it runs or has ended */
	/* how long after the loss of its worker its tasks are taken from it; 0 = unknown, or no worker */
	int64_t lost_after_ms;
	/*
	 * what would then become of it: "waiting" (other workers get it), "held", "lost" (it ends so), "dead" or
	 * "cancelled"; NULL = it has no worker
	 */
	const char *if_lost;
	int lost_at_once;                    /* it is taken from a lost worker at once, and may still run there */
	const struct zkq_candidate *workers; /* worker_count of them, by name, if it waits or runs; else NULL */
	int worker_count;
	/* Only if it waits: */
	/* limit_count of them: that of its queue, if there is one, and those that it names */
	const struct zkq_limit_use *limits;
	int limit_count;
	const char *policy; /* chooses among the workers that have room: a word of zkq-queue(1) */
	int weight;         /* share of its queue */
	const char *group;  /* NULL = none */
	/*
	 * from this server time on a worker is reserved for it; only one task in the cluster has that at a time. 0 =
	 * never: it needs only one slot, or no worker can take it
	 */
	int64_t reserve_ms;
	int yielding;     /* running tasks of lower priorities that may be stopped for it, */
	int64_t yield_ms; /* ... from this server time on */
	/* it runs, and may be stopped for a task of a higher priority that has waited for long enough */
	int yields;
	/*
	 * waiting tasks of its priority in other queues that need a worker which could also take this one. The queues
	 * take turns:
	 */
	int64_t beside;
	int weights; /* of so many slots its queue gets weight */
};

/* index: which id of the call. explanation is NULL unless error is ZKQ_OK. */
typedef void zkq_explain_fn(void *context, int index, int error, const struct zkq_explanation *explanation);
/*
 * Tells why tasks run or wait, by the dispatcher's rules applied to the tree. Calls back for each id, as zkq_get(). If
 * one of them waits, this costs a listing for each segment of every queue. done may be NULL.
 */
int zkq_explain(struct zkq *handle, const char *const *ids, int count, zkq_explain_fn *callback, zkq_done_fn *done,
    void *context);
int zkq_explain_sync(struct zkq *handle, const char *const *ids, int count, int timeout_ms, zkq_explain_fn *callback,
    void *context);

/*
 * ---- requests about tasks ----
 *
 * Each calls back once for each id; the callback may be NULL, and so may a reason, which is for people. ZKQ_EENDED: the
 * task had ended before, and info is its result. ZKQ_ENOENT: there is no such task. Where a dispatcher must act,
 * callbacks come when it has done so.
 *
 * The blocking forms first write the requests for all ids, and then wait for their effect. timeout_ms counts from the
 * last answer. Ids that are left then get ZKQ_ETIMEOUT (requested: it takes effect when a dispatcher, and the worker,
 * get to it), ZKQ_EUNREACHABLE (not requested) or ZKQ_EUNKNOWN (one of the two). They return ZKQ_OK if all were
 * requested or answered.
 */

/* Ends tasks. ZKQ_OK: it has ended since, and info is the result; it may have succeeded all the same. */
int zkq_cancel(struct zkq *handle, const char *const *ids, int count, const char *reason, zkq_info_fn *callback,
    void *context);
int zkq_cancel_sync(struct zkq *handle, const char *const *ids, int count, const char *reason, int timeout_ms,
    zkq_info_fn *callback, void *context);
/*
 * For many tasks: does not read the results of those that were cancelled while they waited. Of these info tells only
 * id, queue, state and that they have ended.
 */
int zkq_cancel_brief_sync(struct zkq *handle, const char *const *ids, int count, const char *reason, int timeout_ms,
    zkq_info_fn *callback, void *context);

/* Returns the number of a signal given as "USR1", "SIGUSR1" or "10", or 0 if there is no such signal. */
int zkq_signal_number(const char *name);
/*
 * Sends a signal (1-64) to the main process of running tasks, without stopping them otherwise. ZKQ_OK: the task's
 * worker has been ordered to send it, or the task was not running and is left alone; check that with zkq_get() first.
 * After a failover or a lost connection, the signal may be sent twice.
 */
int zkq_signal_sync(struct zkq *handle, const char *const *ids, int count, int signal, int timeout_ms,
    zkq_info_fn *callback, void *context);

struct zkq_update {
	size_t size;
	int priority;          /* 0-9; -1 = as it is */
	int64_t time_limit_ms; /* 0 = none; -1 = as it is */
	/* not before this time, as for zkq_submit(), if it has not started yet; -1 = at once, 0 = as it is */
	int64_t start_at_ms;
	int no_deps; /* stop waiting for the tasks in after, after_any and after_fail */
};
/*
 * Changes tasks that wait; a task keeps its place among those of its priority. ZKQ_EBUSY: a worker has it, or had it
 * before the change; ZKQ_EINVAL: the id is malformed, or what it names is not a valid task and cannot have a time
 * limit. With ZKQ_OK, info is NULL unless the task still waits for others; it then has only id, queue and the state
 * "blocked".
 */
int zkq_update(struct zkq *handle, const char *const *ids, int count, const struct zkq_update *update,
    zkq_info_fn *callback, void *context);
int zkq_update_sync(struct zkq *handle, const char *const *ids, int count, const struct zkq_update *update,
    int timeout_ms, zkq_info_fn *callback, void *context);

/*
 * Holds tasks: they are not assigned to a worker (again) before they are released. A task that a worker has but has not
 * started is given back. One that runs goes on, is held if it has to wait again, and is answered only then, or when it
 * has ended. ZKQ_EEXIST: somebody has released it meanwhile.
 */
int zkq_hold(struct zkq *handle, const char *const *ids, int count, const char *reason, zkq_info_fn *callback,
    void *context);
/* ZKQ_EBUSY: the task runs; this is known after about two seconds. */
int zkq_hold_sync(struct zkq *handle, const char *const *ids, int count, const char *reason, int timeout_ms,
    zkq_info_fn *callback, void *context);
/* Releases held tasks: they wait again, in their old places. ZKQ_EEXIST: it was not held. */
int zkq_release(struct zkq *handle, const char *const *ids, int count, zkq_info_fn *callback, void *context);
int zkq_release_sync(struct zkq *handle, const char *const *ids, int count, int timeout_ms, zkq_info_fn *callback,
    void *context);

/*
 * Moves tasks to a worker; they run there and nowhere else. ZKQ_OK: that worker has it, or has had it until it ended:
 * then info is the result. ZKQ_EEXIST: it has not moved; somebody has taken that back, or the worker is gone or cannot
 * run it. A task that runs elsewhere goes on until there is room for it; then it gets its warning signal, is stopped,
 * and starts again there, which does not count as an attempt. ZKQ_EINVAL with info: the worker is not registered or can
 * never take the task, and nothing was requested; info has only id and a reason for people. With worker NULL that is
 * taken back, and the task may run anywhere (ZKQ_EEXIST: it could already). Costs as much as zkq_explain().
 */
int zkq_migrate(struct zkq *handle, const char *const *ids, int count, const char *worker, zkq_info_fn *callback,
    void *context);
/* there = 0: does not wait for the move, only until it is requested. */
int zkq_migrate_sync(struct zkq *handle, const char *const *ids, int count, const char *worker, int there,
    int timeout_ms, zkq_info_fn *callback, void *context);

/*
 * Makes results of dead letters, in the state "discarded", with all that they said. ZKQ_EENDED: it is not a dead letter
 * (any more). The result has the reason ("discarded" if it is NULL). Needs no dispatcher.
 */
int zkq_discard(struct zkq *handle, const char *const *ids, int count, const char *reason, zkq_info_fn *callback,
    void *context);
int zkq_discard_sync(struct zkq *handle, const char *const *ids, int count, const char *reason, int timeout_ms,
    zkq_info_fn *callback, void *context);

#define ZKQ_RETRY_AGAIN 1   /* also retry named tasks that have been retried before */
#define ZKQ_RETRY_NO_DEPS 2 /* retry only the named tasks, and let them start without waiting for anything */

/*
 * old_id: the task that was retried. index: its position in the call, or -1 for a skipped task that depends on a
 * retried one. The other arguments are those of zkq_submit_fn.
 */
typedef void zkq_retry_fn(void *context, int index, const char *old_id, int error, const char *id, int existed,
    const char *text);
/*
 * Submits ended tasks again, together with the tasks that were skipped because of them. Each new task has the class,
 * priority and dependencies of the old one, and the field "retry_of"; see zkq-retry(1). A dead letter is discarded in
 * the same transaction ("retried as <id>"). A result stays, and the retry is remembered for 7 days.
 *
 * Calls back once for each id and each dependent task. ZKQ_OK: id is the new task; existed: it was created by an
 * earlier retry. ZKQ_EBUSY: the task has not ended. ZKQ_EINVAL: the task is not stored, or its dependencies can never
 * be met; text gives the reason. ZKQ_ENOENT: no such task, or its dead letter has just been retried or discarded. Other
 * errors are those of zkq_submit().
 *
 * Without ZKQ_RETRY_NO_DEPS, the call reads all results to find the dependent tasks. timeout_ms counts from the last
 * progress. Returns ZKQ_OK, or the error that stopped the call, which the remaining ids also get.
 */
int zkq_retry_sync(struct zkq *handle, const char *const *ids, int count, int flags, int timeout_ms,
    zkq_retry_fn *callback, void *context);

/* ---- how the cluster is ---- */

struct zkq_ping_info {
	const char *server;               /* "10.0.0.1:2181", with which we have the session; NULL = unknown */
	int session_timeout_ms;           /* as granted */
	double round_trip_ms;             /* to the leader of the ensemble and back */
	int tree;                         /* there is a zkq tree at the root */
	int candidates;                   /* dispatchers that lead or stand by */
	const char *leader, *leader_host; /* the dispatcher that leads; NULL = none */
	/* server time since when that one leads or stands by; 0 = none leads. No znode tells since when it leads */
	int64_t candidate_since_ms;
	int queues; /* 0 for a moment in a new tree, until the first leader makes one */
};
typedef void zkq_ping_fn(void *context, const struct zkq_ping_info *info);
/*
 * Takes two round trips, and calls back once unless there is an error. It is no error when there is no tree or leader:
 * see info. done may be NULL.
 */
int zkq_ping(struct zkq *handle, zkq_ping_fn *callback, zkq_done_fn *done, void *context);
int zkq_ping_sync(struct zkq *handle, int timeout_ms, zkq_ping_fn *callback, void *context);

enum zkq_level {
	ZKQ_LEVEL_OK,
	ZKQ_LEVEL_NOTE,
	ZKQ_LEVEL_WARNING,
	ZKQ_LEVEL_ERROR
};

/* Who may do what: a row for each queue and Unix user. */
struct zkq_access {
	const char *queue;
	const char *submitters; /* "everybody", or "key admin": who has that key; NULL = unknown */
	/* whose rights its tasks have; "" = those of the worker's own user; NULL = no worker serves it */
	const char *user;
	const char *const *workers; /* where */
	int worker_count;
};

struct zkq_finding {
	enum zkq_level level;
	const char *check;               /* name of the check: "session" */
	const char *what;                /* what was checked: "zk1:2181", "queue default" */
	const char *value;               /* what was found */
	const char *next;                /* what to do, a command or a line of configuration; NULL with ZKQ_LEVEL_OK */
	const struct zkq_access *access; /* of the check "access", the last but one: the same for a table; else NULL */
};
typedef void zkq_finding_fn(void *context, const struct zkq_finding *finding);

#define ZKQ_DOCTOR_NO_WRITE 1 /* only read: then our rights and our clock stay unknown */

/*
 * Looks at each server, the session, the tree, dispatchers, workers and queues, and calls found for each thing found,
 * at the end. Leaves out what it cannot learn. Writes nothing that stays: one ephemeral znode for a moment, and creates
 * that are deleted in the same transaction. ZKQ_EUNREACHABLE: no session within timeout_ms; ZKQ_ESASL: the ensemble
 * requires SASL. The findings explain both. Slow name servers may make it take longer.
 */
int zkq_doctor_sync(struct zkq *handle, int flags, int timeout_ms, zkq_finding_fn *found, void *context);

/* ---- the whole tree ---- */

/* A line of text without its newline; return not 0 to stop: ZKQ_ECANCELLED. */
typedef int zkq_line_fn(void *context, const char *line, size_t len);
/* Called now and then with the number of znodes read or written so far; return not 0 to stop. */
typedef int zkq_count_fn(void *context, int64_t count);
/*
 * Returns the next line without its newline, and its length; NULL at the end. The line must live until the next call.
 */
typedef const char *zkq_source_fn(void *context, size_t *len);

/*
 * Gives the whole tree as lines of JSON (zkq-admin(1)). First counted is called while the tree is read into memory,
 * then line for each line. *denied is the number of znodes that we may not read, and that are left out. counted and
 * denied may be NULL.
 */
int zkq_export_sync(struct zkq *handle, int timeout_ms, zkq_line_fn *line, zkq_count_fn *counted, void *context,
    int *denied);

struct zkq_import_info {
	int64_t line;    /* the one that is wrong; 0 = none */
	char why[512];   /* what is wrong; "" = see the error */
	int64_t created; /* znodes, also those that existed already: */
	int64_t existed;
	int64_t tasks;   /* that wait now */
	int64_t claimed; /* of these, how many had been assigned to a worker */
	int64_t inbox, results, dead;
	int64_t lost;                  /* tasks that had started and must not run twice; their results say so */
	int64_t ended;                 /* tasks found in two places: the later one counts */
	int64_t ephemerals, strangers; /* left out */
	/*
	 * Of a merge: tasks, results and dead letters that were left out, because the tree knows the task (known), or
	 * because the results of that time have been removed there, and nobody can tell whether it ran (past).
	 */
	int64_t known, past;
};
#define ZKQ_IMPORT_MERGE 1 /* if there is a tree, add the tasks that it does not know */

/*
 * Makes a tree of an export, with the ACLs of this handle. ZKQ_EINVAL: the lines are no export, and nothing was
 * written. ZKQ_EEXIST: there is a tree, or dispatchers run on it. After other errors a part of the tree may exist. No
 * dispatcher uses it; call this again with the same lines to go on. Holds the export in memory, and for a merge also
 * the tree.
 */
int zkq_import_sync(struct zkq *handle, int flags, int timeout_ms, zkq_source_fn *source, void *context,
    struct zkq_import_info *info);

struct zkq_fsck_info {
	int64_t znodes, tasks, claims, results, dead;
	int64_t repaired;
	int64_t errors, notes; /* that are left */
	int64_t deleted;       /* of the repairs: deletions at or below the given path */
	int64_t unrepaired;    /* of the errors and notes: those whose repair was requested and failed */
};
/* repair what can be repaired safely, each by one transaction that checks what it relies on */
#define ZKQ_FSCK_REPAIR 1

/*
 * Checks the tree. It is read twice, and only what both readings find wrong is reported, so that moving tasks are not
 * mistaken for damage. In a finding, what is the path, and ZKQ_LEVEL_OK means that it was repaired. path, if not NULL:
 * also delete what was found there and below it and can only be deleted. Holds the tree in memory. counted may be NULL.
 */
int zkq_fsck_sync(struct zkq *handle, int flags, const char *path, int timeout_ms, zkq_finding_fn *found,
    zkq_count_fn *counted, void *context, struct zkq_fsck_info *info);

/* ---- who may open the tree ---- */

struct zkq_secure_info {
	int64_t looked;    /* znodes checked in this pass */
	int64_t changed;   /* ACLs changed, in all passes */
	int64_t strangers; /* znodes that are not zkq's: they stay as they are, with all below them */
	int64_t refused;   /* others that we may not change, and output tokens that were not replaced (ZKQ_EBUSY) */
	int passes;        /* finished ones that changed something */
	const char *path;  /* the stranger (error: ZKQ_OK) or refused znode that was just found; else NULL */
	int error;
};
/* Called for each of those, about ten times a second, and at the end. Return not 0 to stop: ZKQ_ECANCELLED. */
typedef int zkq_secure_fn(void *context, const struct zkq_secure_info *info);

#define ZKQ_SECURE_NEW 1     /* make the tree, with the queue "default"; ZKQ_EEXIST: there is one */
#define ZKQ_SECURE_DRY_RUN 2 /* only count what would be changed */
/*
 * look again after a session time-out: until then a program that hung may still create znodes with the old keys. For
 * keys that must stop working
 */
#define ZKQ_SECURE_SETTLE 4
/* only replace access keys: do not seal, and thereby trust, what other clients may have changed */
#define ZKQ_SECURE_ROTATE 8

/*
 * Closes the tree to everybody without one of the keys, lines "digest:NAME:SECRET", at most 4, the newest first. Writes
 * them (hashed) into the record of the root, from which all programs take them, and into the ACL of every znode. The
 * cluster goes on meanwhile. If this is interrupted, call it again to go on. The handle must present a key that opens
 * the tree as it was, and one of the new ones. ZKQ_ENOTREE; ZKQ_ENOAUTH: we may not read or change the root; ZKQ_EBUSY:
 * another client keeps changing ACLs or the root. The tree is completely closed only if the result is ZKQ_OK and the
 * last call of callback reports nothing refused. callback may be NULL.
 */
int zkq_secure_sync(struct zkq *handle, int flags, const char *keys, int timeout_ms, zkq_secure_fn *callback,
    void *context);

struct zkq_key_info {
	const char *id;   /* "NAME:HASH" */
	const char *mark; /* "NAME:" and the first 8 letters of the hash, by which people and daemons tell keys apart */
	int presented;    /* this handle has it */
};
typedef void zkq_key_fn(void *context, const struct zkq_key_info *info);
/*
 * The keys that open the tree, the newest first. None if the tree is open, or was closed without zkq's help
 * (ZKQ_ENOAUTH: closed to us).
 */
int zkq_keys_sync(struct zkq *handle, int timeout_ms, zkq_key_fn *callback, void *context);

#define ZKQ_MARK_SIZE 128
/* Writes the mark of the first of these keys; "" if it is none. */
void zkq_key_mark(const char *keys, char mark[ZKQ_MARK_SIZE]);

/* ---- how fast the ensemble writes ---- */

struct zkq_bench_info {                /* 0 = not measured */
	double write_ms, write_p99_ms; /* time of one write when there is one at a time: median and 99th percentile */
	double others;                 /* transactions per second of others meanwhile */
	double creates;                /* znodes created per second, each by a transaction, with many on their way */
	double operations;             /* operations per second, in transactions of 100 creates and deletes */
};
#define ZKQ_BENCH_FORCE 1 /* measure even if others write, too */

/*
 * Writes as fast as ZooKeeper answers, for at most five seconds: about 120,000 ephemeral znodes of 300 bytes, in the
 * folder ROOT-bench beside the tree, which need not exist. Deletes all of them. After an outage or a kill they
 * disappear with the session, and the empty folder stays until the next call. ZKQ_EBUSY: others write more than 20
 * transactions per second (see info) and would notice; or somebody else is measuring (info is 0). ZKQ_ECANCELLED:
 * written, which may be NULL, wanted to stop. ZKQ_EUNREACHABLE, ZKQ_ETIMEOUT: also if the connection was lost
 * meanwhile.
 */
int zkq_bench_sync(struct zkq *handle, int flags, int timeout_ms, zkq_count_fn *written, void *context,
    struct zkq_bench_info *info);

/* ---- workers, dispatchers, queues ---- */

/* Something that a worker has for tasks. "mem" is in bytes. */
struct zkq_resource {
	const char *name;
	double all, free; /* free: by its last report */
};

struct zkq_worker_info {
	const char *name, *host, *version, *log;
	/*
	 * "up", "draining" or "degraded" (see unfit) while the worker has a session. "lost" if its session is gone
	 * but it still has tasks.
	 */
	const char *state;
	int slots, running, claims;
	double load1;                                              /* < 0 = unknown */
	uint64_t mem_total_bytes, mem_free_bytes, disk_free_bytes; /* 0 = unknown */
	/*
	 * age of its last report, which tells running, load, memory and disk; -1 = unknown. Workers report changes, so
	 * that of an idle one may be old
	 */
	int64_t reported_ms;
	int64_t since_ms;      /* server time of its registration; 0 = unknown */
	int64_t lost_after_ms; /* if it is lost, how long until other workers get its tasks; 0 = unknown */
	const char *queues;    /* comma-separated */
	const char *json;      /* its record as stored */
	const struct zkq_resource *resources; /* by name */
	int resource_count;
	const char *labels; /* "ssd,zone=eu"; NULL = none */
	/* why it is degraded: "load 31.2 above 16.0"; or why it keeps its tasks although it is lost; else NULL */
	const char *unfit;
	double slots_used;   /* occupied by its tasks, to the thousandth; at most slots */
	const char *failing; /* a queue whose last tasks have all failed there at once; NULL = none */
	/* queues that it should serve but does not, and why: "queue a: no user \"b\""; NULL = none */
	const char *unserved;
	const char *keys; /* marks of the keys that it has, separated by spaces: see zkq_key_mark(); NULL = none */
	/* whose rights the tasks of each of queues have, comma-separated, too; NULL = the worker's own user's */
	const char *users;
	const char *unenforced; /* what the worker cannot enforce on its machine, and why; NULL = nothing */
};
/* Calls back for each, by name. done may be NULL. */
int zkq_workers(struct zkq *handle, zkq_worker_fn *callback, zkq_done_fn *done, void *context);
int zkq_workers_sync(struct zkq *handle, int timeout_ms, zkq_worker_fn *callback, void *context);

/* How a worker is to drain: it gets no new tasks. */
struct zkq_drain {
	/*
	 * what becomes of its running tasks: "finish" (NULL), "requeue" (warned, stopped, and run elsewhere) or "kill"
	 * (the same without a warning)
	 */
	const char *mode;
	int64_t deadline_ms; /* tasks that still run after this time are stopped and run elsewhere; 0 = never */
	int leave;           /* the worker then ends */
	const char *reason;  /* for people, may be NULL */
};
/*
 * Asks a worker to drain, in place of what it was asked before. The request stays until it is taken back, and the
 * worker follows it whenever it is there.
 */
int zkq_worker_drain_sync(struct zkq *handle, const char *worker, const struct zkq_drain *drain, int timeout_ms);
/* Takes the request back: the worker gets tasks again. ZKQ_ENOENT: there was none. */
int zkq_worker_resume_sync(struct zkq *handle, const char *worker, int timeout_ms);

struct zkq_drain_info {
	const char *worker, *mode;
	int leave;
	int64_t deadline_ms, since_ms; /* since_ms: when it was asked, server time */
	const char *by, *reason;       /* may be NULL */
};
typedef void zkq_drain_fn(void *context, const struct zkq_drain_info *info);
/* Calls back for each worker that is asked to drain, in no order. */
int zkq_drains_sync(struct zkq *handle, int timeout_ms, zkq_drain_fn *callback, void *context);

struct zkq_dispatcher_info {
	const char *name, *host, *http;
	int leads;
	int64_t since_ms; /* server time since when it leads or stands by */
	const char *keys; /* marks of the keys that it has, separated by spaces: see zkq_key_mark(); NULL = none */
	const char *unreadable; /* something that it cannot read, so that tasks wait; NULL = nothing */
};
typedef void zkq_dispatcher_fn(void *context, const struct zkq_dispatcher_info *info);
/* Calls back for each, the leader first. done may be NULL. */
int zkq_dispatchers(struct zkq *handle, zkq_dispatcher_fn *callback, zkq_done_fn *done, void *context);
int zkq_dispatchers_sync(struct zkq *handle, int timeout_ms, zkq_dispatcher_fn *callback, void *context);

struct zkq_queue_info {
	const char *name;
	int paused;
	const char *paused_by, *paused_reason;
	int64_t paused_until_ms; /* server time; 0 = until somebody resumes it */
	int64_t paused_left_ms;  /* how long until then; -1 = without end */
	int deleting;            /* it takes no more tasks, and is deleted when those it has have ended */
	int64_t waiting, running, results, dead, inbox;
	int workers;    /* that serve it, without lost and draining ones */
	int slots;      /* of these */
	int free_slots; /* of these, not used by any queue */
	/*
	 * why the first of its waiting tasks does not start, a word of zkq-status(1): "NoWorker", "NoSlot" ...; NULL =
	 * it is about to, or none waits
	 */
	const char *reason;
	int64_t done, failed; /* tasks that its present workers have ended since they started: done, and all others */
	int64_t oldest_ms;    /* age of the first live task; -1 = none or unknown */
	const char *json;     /* configuration as stored */
	int64_t held;         /* tasks that would wait if nobody held them */
	int weight;           /* its share of the workers beside other queues */
	int64_t limit;        /* at most so many of its tasks run at once; 0 = any number */
	const char *policy;   /* how workers are chosen for its tasks: "pack" ... (zkq-queue(1)) */
	/*
	 * a part that this handle may not read, "its record": then what is told of the queue is incomplete; NULL = none
	 */
	const char *unreadable;
	int64_t blocked, delayed; /* of those that wait: for other tasks, and for a time */
};
/* Calls back for each, by name. done may be NULL. Costs a listing for each segment. */
int zkq_queues(struct zkq *handle, zkq_queue_fn *callback, zkq_done_fn *done, void *context);
int zkq_queues_sync(struct zkq *handle, int timeout_ms, zkq_queue_fn *callback, void *context);
/*
 * Pauses or resumes a queue, as soon as the leader sees it. for_ms > 0: the pause ends by itself after this time, by
 * the servers' clock; 0 = it stays until you resume the queue. reason, for people, may be NULL.
 */
int zkq_queue_pause_sync(struct zkq *handle, const char *queue, int paused, int64_t for_ms, const char *reason,
    int timeout_ms);
/*
 * Changes the settings of a queue, as soon as the leader sees it. weight: 1 to 1000, 0 = as it is. limit: 0 = any
 * number, -1 = as it is. policy: NULL = as it is. keep_ms: how long results are kept, however many there are, while the
 * tree has memory for them; 0 = as it is.
 */
int zkq_queue_set_sync(struct zkq *handle, const char *queue, int weight, int64_t limit, const char *policy,
    int64_t keep_ms, int timeout_ms);

/*
 * Makes an empty queue with the default configuration, in one transaction. ZKQ_EUNKNOWN: perhaps made. ZKQ_EBUSY: a
 * queue of this name is still being deleted. A queue that somebody began to make by hand, without its folder "tasks"
 * and never with a task, is completed.
 */
int zkq_queue_create_sync(struct zkq *handle, const char *queue, int timeout_ms);
/*
 * Deletes a queue and waits until it is gone. Without force it must be empty: ZKQ_EBUSY if it has tasks, results, dead
 * letters or schedules; a task that arrives during this check still runs to its end. With force running tasks are
 * killed, and everything in the queue is lost. ZKQ_ETIMEOUT: requested; the queue takes no more tasks, and goes when a
 * dispatcher has seen to it and its last task has ended.
 */
int zkq_queue_delete_sync(struct zkq *handle, const char *queue, int force, int timeout_ms);

/* A limit that tasks name: at most max of them run at once. */
struct zkq_limit_info {
	const char *name;
	int64_t max;
	int set; /* max was set by zkq_limit_set_sync(); else it is the smallest number that running tasks give */
	int64_t running; /* tasks with workers that name it */
	const char *by;  /* who set it; may be NULL */
	int64_t at_ms;   /* when, server time; 0 = nobody has */
};
typedef void zkq_limit_fn(void *context, const struct zkq_limit_info *info);
/* Calls back for each limit that was set or that a task with a worker names, by name. */
int zkq_limits_sync(struct zkq *handle, int timeout_ms, zkq_limit_fn *callback, void *context);
/*
 * Sets a limit for all tasks that name it, whatever number they give. Running tasks go on. max 0 = none may start; -1 =
 * what tasks give counts again (ZKQ_ENOENT: it was not set).
 */
int zkq_limit_set_sync(struct zkq *handle, const char *name, int64_t max, int timeout_ms);

/* ---- schedules ---- */

/* A task that is to be made again and again. */
struct zkq_schedule {
	size_t size;
	const char *times; /* as in crontab(5): "30 2 * * *", "@daily", "@every 90m"; see zkq-cron(1) */
	const char *zone;  /* the time zone of these, "Europe/Berlin"; NULL = this machine's, whatever TZ says */
	/*
	 * when the task before has not ended: "skip" (NULL) this time, "allow" both, "queue" this one behind it,
	 * "replace" that one
	 */
	const char *overlap;
	/* times that passed while no dispatcher led: tasks for the "last" (NULL), "all", "none" */
	const char *catch_up;
	int64_t start_within_ms;     /* a task that has not started so long after its time expires; 0 = never */
	const struct zkq_task *task; /* without key, hold, start_at_ms, start_in_ms, start_by_ms and after... */
};
/*
 * Checks a schedule, as zkq_task_json() does a task. *json is its record, with all that is needed of the time zone; or
 * after an error the reason ("times: ..."). Free it with zkq_free(), also then; it may be NULL after ZKQ_ENOMEM. name:
 * of the schedule, at most 64 letters, digits, - and _.
 */
int zkq_schedule_json(struct zkq *handle, const char *name, const struct zkq_schedule *schedule, char **json);
/*
 * Makes the schedule of that name in queue (NULL = "default"), or puts this one in its place. dry: only finds out what
 * would come of it. ZKQ_EEXIST: it is there already, just so, and nothing was written; ZKQ_EFULL: the queue has 1,000
 * schedules.
 */
int zkq_schedule_set_sync(struct zkq *handle, const char *queue, const char *name, const char *json, int dry,
    int timeout_ms);

/* A time at which a schedule makes a task. */
struct zkq_instant {
	int64_t at_ms;
	int offset_s; /* clocks in its time zone are ahead of UTC by so many seconds then */
	/*
	 * what clocks there should show, and never do, as they are changed since after_ms; as if they showed UTC. 0 =
	 * they show it
	 */
	int64_t left_out_ms;
	int twice; /* clocks there show this time twice, as they are put back; only the first one counts */
	int each;  /* but every minute counts that clocks really show, and no other: "*" in minute or hour */
};
/*
 * The first one after after_ms of the schedule of that name whose record is json. ZKQ_ENOENT: none comes in the next 50
 * years.
 */
int zkq_schedule_next(const char *name, const char *json, int64_t after_ms, struct zkq_instant *instant);
/*
 * By how many seconds clocks in the time zone of a schedule are ahead of UTC at that time. 0 also when its record
 * cannot be used.
 */
int zkq_schedule_offset(const char *json, int64_t at_ms);

/* What became of one of its times. */
struct zkq_settled {
	int64_t at_ms;
	const char *id;  /* of the task that was made, or NULL; then */
	const char *why; /* none was */
};

struct zkq_schedule_info {
	const char *queue, *name;
	const char *times, *zone, *overlap, *catch_up; /* as above; NULL when the record cannot be read */
	int64_t start_within_ms;
	const char *task_json; /* its task as stored */
	const char *by;        /* who set it last; may be NULL */
	int64_t set_ms;        /* when, server time */
	const char *json;      /* its record as stored */
	const char *wrong;     /* why it makes no tasks, as somebody wrote it by hand; NULL = it is fine */
	int removed;           /* it is gone as soon as a dispatcher leads */
	int paused;
	const char *paused_by, *paused_reason; /* may be NULL */
	int64_t paused_ms;                     /* since when, server time */
	/*
	 * when it makes the next task; 0 = never, or not before somebody resumes it. If that is over, no dispatcher has
	 * seen to it yet
	 */
	int64_t next_ms;
	int64_t made, skipped, missed;  /* times so far */
	const struct zkq_settled *last; /* the last last_count of these, at most 20, oldest first */
	int last_count;
	int64_t done_ms; /* when a task of it was last done, as far as a leader has told; 0 = none was */
	/* it is overdue from then on (zkq-cron(1)), unless another task is done before; 0 = never */
	int64_t overdue_ms;
	/* next_ms is over, and waits for its turn: tasks for late times are made one after the other */
	int catching_up;
};
typedef void zkq_schedule_fn(void *context, const struct zkq_schedule_info *info);
/*
 * Calls back for each schedule, by queue and name. queue, name: only those; NULL = all. Each costs two reads: if there
 * are more than most (-1 = any number), none is read, and only queue, name and paused are told; json is NULL then.
 */
int zkq_schedules_sync(struct zkq *handle, const char *queue, const char *name, int most, int timeout_ms,
    zkq_schedule_fn *callback, void *context);
/*
 * Pauses or resumes a schedule, as soon as the leader sees it. reason, for people, may be NULL. ZKQ_ENOENT: no such
 * schedule; ZKQ_EEXIST: it was not paused.
 */
int zkq_schedule_pause_sync(struct zkq *handle, const char *queue, const char *name, int paused, const char *reason,
    int timeout_ms);
/*
 * Submits the task of a schedule once more, now. Its times go on as if nothing had been: it is not the task before the
 * next one. Returns what zkq_submit_sync() would; ZKQ_ENOENT: no such schedule. id has room for ZKQ_ID_SIZE bytes, or
 * is NULL.
 */
int zkq_schedule_run_sync(struct zkq *handle, const char *queue, const char *name, int timeout_ms, char *id);
/*
 * Removes a schedule; its tasks stay. A dispatcher does it: with wait, the call returns when that is done.
 * ZKQ_ETIMEOUT: requested.
 */
int zkq_schedule_remove_sync(struct zkq *handle, const char *queue, const char *name, int wait, int timeout_ms);

/* ---- simulation ---- */

struct zkq_simulate_options {
	size_t size;
	const char *workers, *tasks; /* one per line, in JSON, as described in zkq-simulate(1) */
	const char *policy;          /* of all queues: a word of zkq-queue(1); NULL = one after the other */
	uint64_t seed;               /* for policies that choose at random: the same seed gives the same result */
};

/* What became of the workload. */
struct zkq_simulated {
	const char *policy;
	int64_t makespan_ms; /* from the arrival of the first task to the end of the last */
	int64_t bound_ms;    /* no order can be faster: all work divided by all slots, or the longest task */
	int64_t wait_median_ms, wait_p95_ms, wait_max_ms; /* from arrival to start */
	double utilisation;                               /* of all slots, over the makespan: 0 to 1 */
	double imbalance;   /* how long the slots of the busiest worker were used, divided by the mean of all workers */
	int started, never; /* tasks; never: they fit on no worker */
};
/* Tasks that fit on no worker, however long they wait. */
struct zkq_misfit {
	int line, tasks;            /* so many tasks are like the one in this line */
	const char *worker;         /* which comes closest to taking them; NULL = there is none */
	const char *reason, *lacks; /* why it does not, as in struct zkq_candidate */
};
typedef void zkq_simulated_fn(void *context, const struct zkq_simulated *result);
typedef void zkq_misfit_fn(void *context, const struct zkq_misfit *misfit);
/*
 * Runs the leader's own rules on workers and tasks that you describe, in virtual time. Needs no handle and no cluster.
 * Calls simulated once for each policy, and before that misfit, which may be NULL. ZKQ_EINVAL: *wrong says what is
 * wrong, and *line where: the line in tasks, or, negated, in workers; *wrong is NULL if it is neither. Free *wrong with
 * zkq_free().
 */
int zkq_simulate(const struct zkq_simulate_options *options, zkq_simulated_fn *simulated, zkq_misfit_fn *misfit,
    void *context, int *line, char **wrong);

/* ---- output of a task ---- */

/* Workers store the first 64 MiB and the last 1 MiB of each stream, and drop what lies between. */
#define ZKQ_OUTPUT_BYTES_MAX (UINT64_C(65) * 1024 * 1024)

/*
 * stream: 1 stdout, 2 stderr; size 0 = it has ended. stream 0: the task was started again, and what follows is output
 * of attempt number size (data is NULL).
 */
typedef void zkq_output_fn(void *context, int stream, const void *data, size_t size);
/* Where output came from. */
enum zkq_output_source {
	ZKQ_OUTPUT_NONE = 0, /* there is none: the attempt has not started, or nobody knows where its output is */
	ZKQ_OUTPUT_WORKER,   /* all of it from the worker, or the result contains all of it */
	ZKQ_OUTPUT_PART,     /* some of the last attempt that was read could not be fetched from its worker */
	/*
	 * only the end that the result contains: the worker cannot be reached, has it no more, or its disk was full. If
	 * the task wrote to both streams you get it as standard output, or not at all if you want only one
	 */
	ZKQ_OUTPUT_END,
	ZKQ_OUTPUT_DROPPED, /* from the worker, which did not keep all: dropped_bytes are missing */
};

struct zkq_output_options {
	size_t size;
	/*
	 * go on until the task has ended, across attempts and workers, or until the given attempt has; else only give
	 * what is there now
	 */
	int follow;
	int streams; /* 1 stdout, 2 stderr, 0 or 3 both, in the order in which they were written */
	int attempt; /* 0 = the present or last one. Workers keep earlier ones for a while */
	int lines;   /* > 0: only so many last lines of each stream, from the last 4 MiB; then what follows */
	/*
	 * begin each line that comes from a worker with the time when it was written: "2026-11-20T08:31:02.114Z ", or
	 * '-' and spaces if that is not known
	 */
	int times;
};

/*
 * Gets the output of a task from its worker, which must be reachable from this machine. output is called as it comes,
 * and at the end once for each stream with size 0. done, which may be NULL, is called once: with the result when you
 * follow a task and give no attempt, else with what is known of the task. source may be NULL. Returns ZKQ_OK whatever
 * source says; ZKQ_ETIMEOUT: the task goes on. timeout_ms is for the whole call.
 */
int zkq_output_sync(struct zkq *handle, const char *id, const struct zkq_output_options *options, int timeout_ms,
    zkq_output_fn *output, zkq_info_fn *done, void *context, enum zkq_output_source *source);
/*
 * The same with follow set, for both streams. *missed, if not NULL, is the number of attempts whose output could not be
 * fetched completely.
 */
int zkq_follow_sync(struct zkq *handle, const char *id, int timeout_ms, zkq_output_fn *output, zkq_info_fn *done,
    void *context, int *missed);

#ifdef __cplusplus
}
#endif
#endif
