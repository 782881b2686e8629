/* SPDX-License-Identifier: Apache-2.0 */
/*
 * session.h: the libzkq handles of the server, driven by its event loop. Each is one ZooKeeper session, is shared by
 * all requests with the same identity, and is closed when it has been idle for a minute.
 */
#pragma once

#include "base/members.h"
#include "zkq.h"

struct identity {
	const char *keys;  /* as zkq_options.auth: NULL = the server's own access keys, "" = none */
	const char *by;    /* recorded as the submitter */
	const char *owner; /* whose share of the limits is used (io/share.h); NULL = unrestricted */
	/*
	 * The first verified access key, as an item of admin.keys, with the "names" of all and with "has_admin". NULL
	 * for the link's keys.
	 */
	const json_t *key;
	int flags;     /* added to zkq_options.flags */
	bool reserved; /* there is a fixed number of such identities, so --max-sessions does not count them */
};

struct session;

/* Returns a reference to the open session of that identity, or NULL. */
struct session *session_find(const struct identity *identity);
/* Returns whether the identity has had a session since the server started. */
bool session_was_opened(const struct identity *identity);
/* Like session_find(), but opens a session if necessary. On failure, returns NULL and sets *why to a static message. */
struct session *session_open(const struct identity *identity, const char **why);
/* Returns the owner with which the session was opened, or "". */
const char *session_owner(const struct session *session);
/* Returns the identity.key with which the session was opened. The session owns it. */
const json_t *session_key(const struct session *session);
/*
 * Adds the successors of the access keys with which the session was opened, one per line, so that its calls survive the
 * revocation of the old ones. Not for callbacks of libzkq.
 */
void session_add_keys(struct session *session, const char *keys);
/* Returns another reference. */
struct session *session_retain(struct session *session);
/* Drops a reference, whose holder was last needed unused_ms ago. session may be NULL. Safe in callbacks of libzkq. */
void session_release(struct session *session, int64_t unused_ms);

/* Like zkq_call_json(). Returns NULL if the call could not be started; then no callback runs. */
struct zkq_call *session_call(struct session *session, const char *method, json_t *request, zkq_json_item_fn *on_item,
    zkq_json_reply_fn *on_reply, void *context);
/* Like zkq_call_cancel() and zkq_call_pause(). */
void session_cancel(struct session *session, struct zkq_call *call);
void session_pause(struct session *session, struct zkq_call *call, bool paused);

/* Sets the function to call when a session in use has no valid access key left. Required before session_open(). */
void sessions_on_revoked(void (*callback)(struct session *session));
/* Sets zkq_server_options.find_server_without_acls for each session that is opened later. */
void sessions_reuse_acl_probe(const char *(*find)(void));
/* Closes all sessions, which runs the callbacks of their calls. For the end of the program. */
void sessions_close(void);
