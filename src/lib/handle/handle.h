/* SPDX-License-Identifier: Apache-2.0 */
/*
 * handle.h: the state of a handle. It has one link to ZooKeeper (zk/link.h) and one submitter (core/submitter.h), which
 * all of its calls share.
 */
#pragma once

#include <stdatomic.h>

#include "base/conf.h"
#include "base/credential.h"
#include "codec/json.h"
#include "codec/path.h"
#include "core/model/plan.h"
#include "zk/link.h"
#include "zkq.h"

struct zkq {
	/* The configuration: */
	char *connect_string, *relative_root; /* as the user gave them */
	char *hosts, *chroot;                 /* the parts of connect_string; chroot may be "" */
	char *root;                           /* chroot and relative_root */
	char *auth;                           /* the access keys, and with a URL the tokens, one per line */
	char *key_advice;                     /* the remedy to print if permission is denied */
	char *default_queue;                  /* the queue that the zkq command would use; not validated */
	bool queue_configured;                /* default_queue comes from $ZKQ_QUEUE or a file */
	struct credential credential;         /* the sources of auth; empty if the caller has passed the keys */
	struct conf_location location;        /* owns credential.directories */
	/* the author that this handle writes into records, such as "anna@desk3" */
	char *by;
	char *auth_file;          /* the absolute path of the given or configured key file, or NULL */
	int flags;                /* as in struct zkq_options */
	uint64_t call_memory;     /* likewise, but never 0 */
	int64_t timeout_ms;       /* the default for calls */
	int64_t avoid_store_ms;   /* until then, output is requested from its worker first */
	int requested_timeout_ms; /* the session timeout to ask for */
	void (*on_open_tree)(const char *root);
	const char *(*find_server_without_acls)(void); /* see zkq_server_options; NULL = probe each time */
	/* by "QUEUE WORKER": the time until which its status 503 is final; may be NULL */
	struct json_t *busy_workers;

	/* For silence.h: */
	void (*on_transfer_wait)(const char *reason);
	struct json_t *sources; /* by name: the time until which a silent one is awaited; may be NULL */
	char *unreported_wait;  /* for on_transfer_wait, or NULL */
	int64_t next_report_ms;

	/* The connection: */
	struct remote *remote; /* with a URL, else NULL. The link then never connects; see remote.h. */
	struct link *link;
	bool connected, ever_connected;
	int64_t session_id;                       /* the session of the last connection */
	int session_timeout_ms;                   /* as negotiated */
	char *kerberos_service, *kerberos_keytab; /* NULL = not set */
	bool kerberos_failed;                    /* the last attempt to open a session has failed because of Kerberos */
	char connect_error[KERBEROS_ERROR_SIZE]; /* why there is no connection, if that is known */
	int broken;                              /* the error for a tree that the handle refuses to use, or 0 */
	enum zk_root root_state;                 /* as of the last reply */
	struct zkq_call *any_tree_call;          /* see call_accept_any_tree() */
	unsigned keys_generation;                /* of the access keys under which the cache was filled */

	/* The event loop: */
	int epoll_fd;     /* the link's descriptor, and the sockets of call_poll() */
	bool dispatching; /* zkq_dispatch() or zkq_close() is running */
	bool closing;
	atomic_bool cancel_requested;    /* by zkq_interrupt() */
	struct zkq_call *running;        /* the running and queued calls, in the order of their start */
	int polling_calls;               /* calls in call_poll() */
	struct executor *idle_executors; /* coroutines of ended calls, kept for reuse */
	int idle_count;
	uint64_t cycle;        /* counts the times that every call has had its turn; see calls_run() */
	bool mid_cycle;        /* the last calls_run() ran out of time */
	uint64_t pooled_bytes; /* the sum for its calls */

	/* requests.c: */
	struct outstanding *outstanding; /* requests without a reply, in the order of sending */
	bool answered;                   /* a reply has arrived since the last calls_run() */
	int64_t resend_ms;               /* when requests_resend() is due */

	/* cache.c: */
	struct cache {
		struct cache_entry *entries;   /* by key */
		struct cache_entry *constants; /* the entries without a watch, the least recently used first */
		size_t constant_bytes;
		size_t watch_bytes; /* the total length of the watched paths */
		/* the request of cache_probe() is outstanding */
		bool probing;
		int probe_index;           /* which znode cache_probe() examines next */
		int32_t probe_acl_version; /* the cached ACL version of the last one */
		int64_t probe_ms;          /* the earliest time of the next probe */
		int64_t next_sample_ms;    /* when a changed znode may next be read for its mtime */
		struct json_t *downloads;  /* of history/download_cache.c, the least recently used first; or NULL */
		size_t download_bytes;
	} cache;
	int64_t last_reply_ms; /* when the server last answered, by link_now_ms() */
	int64_t next_read_us;  /* when the request budget (the rate limit in cache.h) allows the next request */

	/* ensemble_clock.c: */
	struct {
		int64_t ahead_ms;    /* the servers' clock minus link_now_ms(); 0 = the local clock seems right */
		int64_t newest_zxid; /* the latest change that was read */
	} clock;

	/* Calls that use the cache: */
	/* calls that start before this time are exempt from the budget; NEVER = none has started */
	int64_t unpaced_until_ms;
	int watch_count;    /* running calls of cluster.watch */
	int snapshot_calls; /* the number of calls that hold a snapshot */

	struct idle_connection *pool; /* pool.c; the oldest first */

	/* store_client and its users: */
	struct store_client *last_store; /* a copy of the client that has last found the store, or NULL */
	struct json_t *manifests;        /* methods/output/files.c: recent root pieces by task and name, or NULL */
	size_t manifest_bytes;           /* their memory */
	struct json_t *watched_records;  /* the cache of reader/history.c for cluster.watch, or NULL */
	size_t watched_record_bytes;
	struct json_t *uploads;               /* for each recent input, when its upload began; or NULL */
	struct upload_turn *upload_turns;     /* client.c: the large uploads that are running or waiting, in order */
	struct piece_request *piece_requests; /* piece_request.c */

	/* reader/results.c: */
	struct summary_set *summaries;              /* a hash: what cached calls have learned about results */
	void (*free_summaries)(struct zkq *handle); /* NULL until there are any */
	bool reading_results;                       /* a search for failures is reading new results */

	/* reader/job_cache.c: */
	struct job_cache *jobs;
	void (*free_jobs)(struct zkq *handle); /* NULL until there is a cache */

	/* diagnosis/overview.c: */
	/* the findings of the last cluster.doctor, as rows of cluster.overview; NULL = none yet */
	struct json_t *findings;
	int64_t doctor_due_ms; /* when cluster.doctor is to run again; NEVER while it runs */

	/* submission.c: */
	struct submitter *submitter;
	struct plan plan;
	int64_t wake_ms;                /* when the submitter needs a tick */
	struct submission *submissions; /* by id */
	uint64_t last_call_id;
};
