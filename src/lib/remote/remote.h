/* SPDX-License-Identifier: Apache-2.0 */
/*
 * remote.h: runs a method in zkq-web, for a handle that has a URL instead of a ZooKeeper session. base/message.h has
 * the format.
 *
 * A request that has not reached the server is sent again until the patience has run out. If the connection is lost
 * later, the method may or may not have run, and enum remote_repeat decides what follows.
 */
#pragma once

#include "lib/handle/call.h"

struct remote;

enum remote_repeat {
	/* The call ends with ZKQ_EUNKNOWN. */
	REPEAT_NEVER,
	/* The request is sent again. Items are held back until the reply has arrived, so none is delivered twice. */
	REPEAT_WHOLE,
	/* Items are delivered as they arrive, and the callbacks must keep a repetition from doubling them. */
	REPEAT_STREAM,
};

struct remote_call {
	const char *method;
	json_t *request; /* borrowed */
	enum remote_repeat repeat;
	bool reads;          /* repeating the command is safe whatever has happened to this request */
	bool waits;          /* once the handle has reached the server, an outage may last for any time */
	bool downloads;      /* the patience is extended as in handle/silence.h */
	int64_t patience_ms; /* for an outage, and for a silent server */
	/* Receives a borrowed item, and returns ZKQ_OK or an error that ends the call. NULL = there are none. */
	int (*on_item)(struct remote_call *remote, json_t *item);
	/* Called before each repetition, and may change the request. Returns false to give up. May be NULL. */
	bool (*on_repeat)(struct remote_call *remote);

	/* Set by remote_run(): */
	json_t *reply; /* after ZKQ_OK; it belongs to the caller */
	int lost;      /* how many requests have got no reply although the server may have run them */
};

/*
 * Sets handle->remote. url may end in "#key=" and the link key, which then replaces the handle's access keys. Returns
 * ZKQ_OK, or ZKQ_ECONFIG after error_remember().
 */
int remote_open(struct zkq *handle, const char *url, const char *ca_file);
/* remote may be NULL. */
void remote_free(struct remote *remote);
/*
 * Blocks the call, and returns the error of the method with its details in call->error, an error of call_wait(),
 * ZKQ_EUNREACHABLE, or ZKQ_ECONFIG if there is no trusted zkq-web at the URL. Whenever remote->lost is not 0, the
 * caller must not claim that a change was not made.
 */
int remote_run(struct zkq_call *call, struct remote_call *remote);
