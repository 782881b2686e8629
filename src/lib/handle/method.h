/* SPDX-License-Identifier: Apache-2.0 */
/*
 * method.h: the description of a method. api/methods.c lists all methods, and lib/README explains how to write one.
 */
#pragma once

#include "lib/handle/ensemble_clock.h"
#include "lib/handle/error.h"
#include "lib/handle/requests.h"

enum param_type {
	PARAM_ARRAY,
	PARAM_BOOLEAN,
	PARAM_BYTES,    /* a string with any bytes */
	PARAM_DURATION, /* like PARAM_SECONDS, to which a text such as "1h30m" is converted */
	PARAM_INTEGER,  /* from min to max */
	PARAM_OBJECT,
	PARAM_SECONDS, /* a duration; from min to max milliseconds if max is not 0, else not negative */
	PARAM_STRING,
	PARAM_STRINGS, /* an array of strings; at most max of them if max is not 0 */
	PARAM_TIME,    /* RFC 3339 */
};

/* A member of a request. A member whose value is null counts as absent, unless it selects tasks. */
struct param {
	const char *name; /* NULL ends a list */
	enum param_type type;
	bool required;
	/* the member selects tasks, so null is invalid: a variable that was never set must not widen the selection */
	bool selects;
	bool console; /* only the web console, shell completion or libzkq uses this member; see struct method */
	int64_t min, max;
	const char *words;                      /* the allowed strings, "finish requeue kill"; NULL = any */
	const char *(*check)(const char *text); /* returns NULL, or what a valid string looks like */
};

/* Checks for struct param. A remark is free text that is stored in the tree, such as a reason. */
const char *check_queue_name(const char *text);
const char *check_worker_name(const char *text);
const char *check_remark(const char *text);

struct method {
	const char *name;           /* "limit.set"; the schema of the reply is "zkq.limit.set/1" */
	const struct param *params; /* besides "timeout_seconds", which every method has; may be NULL */
	/* Returns ZKQ_OK after filling in call->reply, or an error; see call_fail(). */
	int (*run)(struct zkq_call *call, const json_t *request);
	bool reads;     /* changes nothing, so it is always safe to retry */
	bool history;   /* with reads: it also finds tasks in the history of their queue; see reader/history.h */
	bool items;     /* the method streams items with call_emit() */
	bool offline;   /* starts without a ZooKeeper session; see call_connect() */
	bool local;     /* runs in the caller's process even with a URL, as all that use paths or descriptors must */
	bool admin;     /* works on the whole tree; cluster.watch refuses it, and so does api/forward.c by default */
	bool any_root;  /* also runs if the root has no record of zkq, and examines it itself */
	bool uncached;  /* never reads through the cache of the handle, because it sets watches of its own */
	int timeout_ms; /* the default; 0 = that of the handle, -1 = no limit */
	/*
	 * Only the web console uses the method, so it can change in any version. console.json describes it instead of
	 * openapi.json.
	 */
	bool console;
};

/* Validates call->request. Returns ZKQ_OK or ZKQ_EREQUEST. */
int params_validate(struct zkq_call *call, const struct param *params);
/*
 * Returns the name of the member that params_validate() has rejected as unknown, or NULL if message is about something
 * else. The message may come from zkq-web of another version. The name is borrowed from request.
 */
const char *params_find_unknown(const char *method, json_t *request, const char *message);
/*
 * Queues a call as zkq_call_json() does, and takes ownership of request. The handle must not be closing. If method is
 * NULL, the call fails with ZKQ_EREQUEST.
 */
struct zkq_call *method_start(struct zkq *handle, const struct method *method, json_t *request,
    zkq_json_item_fn *on_item, zkq_json_reply_fn *on_reply, void *context);
