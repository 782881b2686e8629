/* SPDX-License-Identifier: Apache-2.0 */
/*
 * handle.h: what a handle consists of.
 *
 * It drives one submitter (core/submitter.h) over one link (zk/link.h). Submit, wait and cancel are calls to the
 * submitter (call.h). All that only reads is a query of the library's own (query.h), or a few reads (reads.h); what
 * works on whole trees is a pipeline of requests (pipeline.h). They are begun inside zkq_dispatch() (loop.h), so no
 * callback ever runs inside the call that asked for it.
 */
#pragma once

#include <signal.h>
#include <stdatomic.h>

#include "codec/json.h"
#include "codec/path.h"
#include "core/model/plan.h"
#include "zk/link.h"
#include "zkq.h"

#define CALL_BUCKETS 256
/* A read that could not be sent or whose answer was lost is sent again after this, if still connected. */
#define READ_AGAIN_MS 50

struct zkq {
	struct link *link;
	struct submitter *submitter;
	char *hosts, *root, *by;
	char *connect_string, *relative_root; /* hosts and root as the user gave them */
	char *key_advice;                     /* what to do if permission is denied */
	int flags;                            /* as in struct zkq_options */
	int64_t timeout_ms;                   /* the default for calls */
	char *auth;                           /* the keys that it presents, one a line */
	char *chroot;                         /* of the connect string: the beginning of root, "" = none */
	bool connected;
	bool ever_connected;
	bool inside; /* in zkq_dispatch() */
	/* why the handle has stopped: ZKQ_ENOMEM in an operation, ZKQ_EFORMAT, or a refused tree; 0 = it has not */
	int broken;
	void (*on_open_tree)(const char *root);
	bool closing;
	volatile sig_atomic_t interrupted; /* by zkq_interrupt() */
	int64_t wake_ms;                   /* when the submitter wants a tick */
	int64_t after_ms;                  /* when after is to be called, see zkq_set_timer() */
	void (*after)(void *context);
	void *after_context;
	int64_t session_id;     /* of the last connection */
	int session_timeout_ms; /* as negotiated */
	int asked_timeout_ms;   /* of the servers */
	char text[512];
	char trouble[160];               /* why there is no connection, when that is known */
	int epoll_fd;                    /* the link's descriptor, and the sockets of call_poll() */
	int polling_calls;               /* calls in call_poll() */
	atomic_bool cancel_requested;    /* by zkq_interrupt() */
	struct zkq_call *any_tree_call;  /* see call_accept_any_tree() */
	struct zkq_call *running;        /* in the order of their start */
	struct outstanding *outstanding; /* requests without a reply, in the order of sending */
	int64_t resend_ms;               /* when requests_resend() is due */
	struct submission *submissions;  /* by id */
	/* pending.c's: */
	struct plan plan;
	struct pending_call *queued, **queued_last; /* to be begun */
	struct pending_call *calls[CALL_BUCKETS];   /* begun, by id */
	uint64_t calls_drawn;
	/* reads.c's: */
	struct reads *reads; /* all that are under way */
	uint32_t reads_drawn;
	int64_t reads_again_ms;
	struct query *queries;            /* query.c's: in the order asked */
	struct pending_request *requests; /* of all pipelines, also of those that have ended */
};
