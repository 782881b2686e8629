/* SPDX-License-Identifier: Apache-2.0 */
/*
 * session.h: the part of zkq-store that uses ZooKeeper. It checks the identity of the backend, announces the instance,
 * and publishes and checks its tokens. See "The file store" in PROTOCOL.md.
 *
 * Everything runs on the thread of the event loop, unless stated otherwise.
 */
#pragma once

#include <event2/event.h>
#include <stdbool.h>

#include "base/members.h"
#include "codec/store.h"
#include "zkq.h"

#define SESSION_IDENTITY_SIZE 128 /* "ID CLUSTER\n" */

/* The strings must outlive the session. */
struct session_config {
	int listener;          /* the listening socket */
	const char *advertise; /* the numeric HOST:PORT for clients; NULL = that of listener_address() */
	const char *pin;       /* of the TLS key */
	int occupied_port;     /* the default port, if it was in use; otherwise 0 */
	bool open_ok;          /* accept an open tree even with an access key */
	const char *location;  /* the directory, or the URL of the bucket without credentials */
	bool shared;           /* the files outlive this machine: a bucket, or a network file system */
	/*
	 * Reads the backend's identity object into text, or "" if there is none. If proposal is not NULL, first writes
	 * it unless the object exists. Returns NULL, or why the backend fails; the session then tries again. May
	 * block, and runs on a thread of its own.
	 */
	const char *(*identify)(void *context, const char *proposal, char text[SESSION_IDENTITY_SIZE]);
	/* Called once, when the instance has first published all its tokens. */
	void (*on_ready)(void *context);
	/* The session has logged why it cannot continue. The callback must leave session_free() for later. */
	void (*on_fatal)(void *context, int exit_code);
	void *context;
};

struct store_grant {
	char queue[QUEUE_NAME_MAX + 1];
	char space[STORE_SPACE_SIZE]; /* the prefix of the queue's objects in the backend */
	enum store_right right;
	uint64_t stored_max; /* the queue's limit, in bytes */
	/* From the queue's record, which has this mzxid; see usage.h: */
	int64_t record_zxid, stored_bytes, damaged_s;
};

struct session;

/* Starts the session when the loop next runs. Takes ownership of handle, and dispatches it from base. */
struct session *session_new(struct event_base *base, struct zkq *handle, const struct session_config *config);
/* Closes the handle, which withdraws the announcement and the tokens. session may be NULL. */
void session_free(struct session *session);

/*
 * Returns whether the instance is announced, and need not wait for another one to end. If not, it may have missed a
 * revocation, and accepts no token.
 */
bool session_is_ready(const struct session *session);
/* Returns whether a bearer token, which may be NULL, is valid. If so, fills in grant. */
bool session_check_token(const struct session *session, const char *token, struct store_grant *grant);
/* Returns a new object that has the member true for the space of each existing queue. */
json_t *session_list_spaces(const struct session *session);
/*
 * Returns whether the backend was first used with this tree. If not, nothing may be deleted from it. A tree has such
 * a backend only if a version before 1.2 has begun to use it.
 */
bool session_owns_backend(const struct session *session);
/* Returns the id of the backend, once the session is ready. */
const char *session_backend_id(const struct session *session);
/* Returns the name of the instance's znode below store/. */
const char *session_name(const struct session *session);
/* Returns the announced HOST:PORT, once the session is ready. */
const char *session_address(const struct session *session);

/* Publishes why the backend fails, for "zkq doctor"; NULL = it works. Does nothing if the text is unchanged. */
void session_set_problem(struct session *session, const char *problem);
/* Replaces the access keys, one per line, after a reload. */
void session_reload_keys(struct session *session, const char *keys);
/* Schedules a dispatch. Call this after starting another call on the handle from outside its callbacks. */
void session_wake(struct session *session);
