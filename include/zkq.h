/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq.h: libzkq, the C interface of the zkq job dispatcher. See zkq(3) for an introduction.
 *
 * Every operation is a method that takes and returns JSON objects: see zkq_call(). The four most common operations also
 * have typed functions.
 *
 * Threads: a handle may be used by one thread at a time. The library starts threads of its own, but callbacks run only
 * on the caller's thread, inside zkq_dispatch(), zkq_close() or a synchronous function. A callback may start and cancel
 * calls. It must not call zkq_dispatch(), zkq_close() or a synchronous function.
 *
 * Memory: the library copies what it keeps of its arguments. If a small allocation fails, it prints a message and
 * aborts the process. Otherwise, it never prints or exits.
 *
 * In every struct that the caller fills in, zero selects the default.
 */
#ifndef ZKQ_H
#define ZKQ_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Holds any task id, "QUEUE.SEGMENT.TOKEN", with its NUL. */
#define ZKQ_ID_SIZE 64

/* ---- errors ---- */

enum zkq_error {
	ZKQ_OK = 0,
	ZKQ_EUNREACHABLE = -1, /* ZooKeeper or zkq-web was not reached in time; nothing was changed */
	ZKQ_EUNKNOWN = -2,     /* the connection broke after a write was sent, which may or may not have been applied */
	ZKQ_ETIMEOUT = -3,     /* no answer within the timeout; tasks continue */
	ZKQ_EINVAL = -4,       /* invalid task or other data */
	ZKQ_ENOQUEUE = -5,     /* no such queue */
	ZKQ_EFULL = -6,        /* the queue is full; try again later */
	ZKQ_ENOAUTH = -7,      /* permission denied by the ACLs of the tree */
	ZKQ_ENOTREE = -8,      /* there is no zkq tree at the root */
	ZKQ_ENOENT = -9,       /* no such object; the result of a task may have been removed by retention */
	ZKQ_ESIZE = -10,       /* larger than a limit */
	ZKQ_EENDED = -12,      /* the task has already ended */
	ZKQ_ESYSTEM = -13,     /* the operating system refused a resource */
	ZKQ_ECANCELLED = -14,  /* by zkq_call_cancel(), zkq_interrupt() or zkq_close() */
	ZKQ_EEXIST = -15,      /* the object already exists, or is already in the requested state */
	ZKQ_EBUSY = -16,       /* a worker has the task, the queue is not empty, or another client interfered */
	ZKQ_EREQUEST = -17,    /* unknown method, invalid request, or a synchronous call from a callback */
	ZKQ_ECONFIG = -18,     /* invalid options, configuration file or key file */
	ZKQ_ENOFILE = -19,     /* a key file cannot be opened */
	ZKQ_EIO = -20,         /* a key file cannot be read */
	ZKQ_EQUOTA = -21,      /* a ZooKeeper quota is exhausted */
	ZKQ_EFORMAT = -23,     /* the tree or export has a format that this version does not support */
	ZKQ_EKEYREUSED = -24,  /* the idempotency key belongs to a different task; nothing was submitted */
	ZKQ_EAMBIGUOUS = -25,  /* several task ids begin with the given prefix */
	ZKQ_EFOREIGN = -30,    /* the tree is not sealed with the access key, so another client may have created it */
	ZKQ_EUNTRUSTED = -31,  /* a client without an access key may have changed the queue or schedule */
	ZKQ_ESASL = -32,       /* the ensemble requires Kerberos, which is not configured or has failed */
	ZKQ_ENOSTORE = -33,    /* the operation needs zkq-store, which has not been set up */
	ZKQ_ESTOREDOWN = -34,  /* no instance of zkq-store works; try again later */
	ZKQ_ESTOREFULL = -35,  /* the store, or the queue's share of it, is full; try again later */
	ZKQ_EDAMAGED = -36,    /* a stored file does not match its checksum */
};

/* Returns a short static description of an error. */
const char *zkq_strerror(int error);
/* Returns the stable name of an error, as in the member "code" of an error object: "NoQueue". Static. */
const char *zkq_error_code(int error);
/* Describes why the last zkq_open() or synchronous function of this thread failed. Valid until the next such call. */
const char *zkq_last_error(void);
/* Returns the version of the library, such as "1.1.0". Static. */
const char *zkq_version(void);
/* Frees a reply or a struct zkq_info. memory may be NULL. */
void zkq_free(void *memory);

/* ---- the handle ---- */

struct zkq;

/* Also use a tree that another client may have created. By default, a handle with an access key refuses one. */
#define ZKQ_ANY_TREE 1
/* If the first connection is slow, probe the servers, so that the error message can name the cause. */
#define ZKQ_PROBE_SERVERS 2
/* Like ZKQ_PROBE_SERVERS, but also fail before the timeout if every server refuses connections. */
#define ZKQ_FAIL_FAST 4
/* Let every method that only reads share the cache and the limit of 500 requests per second of cluster.watch. */
#define ZKQ_PACE_READS 8
/* Refuse methods that can change the tree with ZKQ_ENOAUTH and the code "ReadOnly". cluster.doctor does not write. */
#define ZKQ_READ_ONLY 16
/* For a server: refuse the methods that take local paths or descriptors, with ZKQ_ENOAUTH. */
#define ZKQ_NO_LOCAL_FILES 32

/* The defaults are found as the zkq command finds them; see zkq.conf(5). */
struct zkq_options {
	const char *hosts;      /* "host[:port],...[/chroot]"; default: ZKQ_ZK, zkq.conf, 127.0.0.1:2181 */
	const char *root;       /* the path of the tree; default: ZKQ_ROOT, zkq.conf, /zkq */
	const char *auth;       /* access keys "digest:NAME:SECRET", one per line; "" = none; default: auth_file */
	const char *auth_file;  /* a key file; default: ZKQ_AUTH, zkq.conf, the directories "keys" beside zkq.conf */
	const char *config;     /* the only configuration file; default: ZKQ_CONFIG, the user's and the system's */
	const char *by;         /* recorded as the submitter, at most 256 bytes; default: USER@HOST */
	int session_timeout_ms; /* default: 10 s */
	int timeout_ms;         /* the default timeout of calls; negative = no limit; default: zkq.conf, 10 s */
	int flags;              /* the flags above */
	/* Called once if the handle has an access key but the tree is open, so that every client can read the tasks. */
	void (*on_open_tree)(const char *root);
	const char *kerberos_service; /* the servers' service name or principal; "" = no Kerberos; default: zkq.conf */
	const char *kerberos_keytab;  /* default: zkq.conf, the ticket cache */
	size_t call_memory; /* bytes to which one request may expand, see zkq(3); default: all physical memory */
	/*
	 * "https://HOST[:PORT][/PATH]" of zkq-web, which then runs the methods; "" = none. Default: none if hosts is
	 * set, else ZKQ_URL, and unless ZKQ_ZK is set, zkq.conf. See THROUGH ZKQ WEB in zkq(1).
	 */
	const char *url;
	const char *ca_file; /* the certificates to trust for url; default: zkq.conf, SSL_CERT_FILE, the system's */
	/*
	 * Gets a message about once a minute while a transfer waits for a silent server, or for room in the file store.
	 * Only if it is set does a download without "timeout_seconds" outlast five minutes of silence.
	 */
	void (*on_transfer_wait)(const char *reason);
	void *reserved[2]; /* must be zero */
};

/*
 * Reads the configuration and starts to connect in the background. options may be NULL. An unreachable ensemble is not
 * an error here. Returns ZKQ_OK, ZKQ_ECONFIG, ZKQ_ENOFILE, ZKQ_EIO or ZKQ_ESYSTEM. After an error, *handle is NULL.
 */
int zkq_open(const struct zkq_options *options, struct zkq **handle);
/* Cancels all calls, runs their callbacks, and closes the session. Can block for about 3 s. handle may be NULL. */
void zkq_close(struct zkq *handle);

/* Returns a descriptor to poll for reading. It belongs to the handle, and does not change. */
int zkq_fd(const struct zkq *handle);
/*
 * Returns the number of milliseconds after which zkq_dispatch() is needed even if zkq_fd() is not readable, or -1 for
 * no limit. The value changes with every dispatch, and with every call that is started or cancelled.
 */
int zkq_timeout(const struct zkq *handle);
/* Does pending work and runs callbacks. Does not block; a long computation continues at the next dispatch. */
void zkq_dispatch(struct zkq *handle);
/*
 * Cancels all calls that are running at the next dispatch, including a synchronous one. The handle remains usable. This
 * is the only function that signal handlers and other threads may call.
 */
void zkq_interrupt(struct zkq *handle);

/* ---- methods ---- */

struct zkq_call;

/* item and reply are JSON objects on one line, and are valid until the callback returns. */
typedef void zkq_item_fn(void *context, const char *item);
typedef void zkq_reply_fn(void *context, int error, const char *reply);

/*
 * Starts a method, such as "task.list". request is a JSON object, or NULL for an empty one. zkq-api(7) lists the
 * methods, and openapi.json describes their requests and replies. Nothing is sent before the next zkq_dispatch().
 *
 * on_item receives the items of the method as they arrive. If it is NULL, they are collected in the member "items" of
 * the reply. on_reply, which may be NULL, is called exactly once, at the end. Unless error is ZKQ_OK, its reply has the
 * schema "zkq.error/1". This includes invalid requests. If call is not NULL, *call identifies the call until on_reply
 * returns.
 *
 * Calls start in their order. Those that cannot start yet are queued, and can be cancelled or time out like any other.
 *
 * Returns ZKQ_OK, or ZKQ_ECANCELLED during zkq_close(). After an error, no callback runs.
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
 * Ends a call soon, in zkq_dispatch(). Its reply has ZKQ_ECANCELLED, unless it was complete already, or ZKQ_EUNKNOWN
 * if it has sent a task that is not confirmed yet. What it has written to ZooKeeper is not undone. call may be NULL.
 */
void zkq_call_cancel(struct zkq_call *call);
/*
 * Flow control: while paused is not 0, the call starts no more work and does not time out. Items for the work that it
 * has started are still delivered. call may be NULL.
 */
void zkq_call_pause(struct zkq_call *call, int paused);

/*
 * zkq_call() for programs that use Jansson, which saves formatting and parsing. It takes ownership of request. The
 * callbacks receive borrowed references.
 */
struct json_t;
typedef void zkq_json_item_fn(void *context, struct json_t *item);
typedef void zkq_json_reply_fn(void *context, int error, struct json_t *reply);
int zkq_call_json(struct zkq *handle, const char *method, struct json_t *request, zkq_json_item_fn *on_item,
    zkq_json_reply_fn *on_reply, void *context, struct zkq_call **call);

/* ---- typed functions: synchronous, with the timeout of the handle ---- */

/* The value of zkq_task.priority for priority 0. */
#define ZKQ_PRIORITY_LOWEST (-1)

struct zkq_task {
	const char *const *argv; /* ends with NULL; no shell is involved */
	const char *queue;       /* default: "default" */
	const char *name;        /* default: the base name of argv[0] */
	const char *cwd;         /* default: the worker's work directory */
	const char *const *env;  /* "NAME=VALUE" strings; ends with NULL */
	const void *input;       /* standard input; more than 64 KiB needs zkq-store; default: empty */
	size_t input_size;
	const char *idempotency_key; /* a second task with this key is not submitted, and gets the id of the first */
	int priority;                /* 1 to 9 (the highest), or ZKQ_PRIORITY_LOWEST; default: 5 */
	int retries;                 /* further attempts after a failure */
	int64_t time_limit_ms;       /* default: none */
	const char *json;            /* an object with any other members of zkq-task(5) */
	const char *const *send;     /* local files and directories for its scratch directory; ends with NULL */
	void *reserved[7];           /* must be zero */
};

/* The state of a task. It is allocated by the library; later versions may add members at the end. */
struct zkq_info {
	const char *id;
	const char *state;  /* "waiting", "running", "done", "failed" and so on; see zkq-status(1) */
	const char *reason; /* why it waits or how it ended; may be NULL */
	const char *worker; /* the worker that has or had it; may be NULL */
	int ended;          /* nonzero if the task has a result */
	int exit_code;      /* -1 = none */
	int signal;         /* the signal that ended it; 0 = none */
	int attempt;        /* from 1; 0 = it was never assigned */
	double run_seconds;
	const char *tail; /* the end of the output for display, with secrets masked: tail_size bytes and a NUL */
	size_t tail_size;
	const char *json; /* the whole task object, as the method task.get returns it */
};

/*
 * Submits one task. ZKQ_OK means that it was accepted and will be run. After ZKQ_EUNKNOWN it may have been accepted:
 * look for its id, if there is one, or submit it again if it has an idempotency key. After any other error, it was
 * not accepted and id is "". id has room for ZKQ_ID_SIZE bytes, or is NULL.
 */
int zkq_submit(struct zkq *handle, const struct zkq_task *task, char *id);
/*
 * Waits until a task has ended, successfully or not, for at most timeout_ms; 0 means no limit. Returns ZKQ_ETIMEOUT if
 * it has not ended by then. info may be NULL. Otherwise, *info is NULL after an error, and must else be freed with
 * zkq_free().
 */
int zkq_wait(struct zkq *handle, const char *id, int timeout_ms, struct zkq_info **info);
/* Reads the current state of a task. info is as for zkq_wait(). */
int zkq_get(struct zkq *handle, const char *id, struct zkq_info **info);
/*
 * Cancels a task, and waits until it has ended. reason may be NULL. Returns ZKQ_EENDED if it had ended before, and
 * ZKQ_ETIMEOUT if the request is stored but has not taken effect yet.
 */
int zkq_cancel(struct zkq *handle, const char *id, const char *reason);

#ifdef __cplusplus
}
#endif
#endif
