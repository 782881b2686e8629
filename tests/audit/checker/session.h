/* SPDX-License-Identifier: Apache-2.0 */
/*
 * session.h: tracks ZooKeeper sessions and their manual changes.
 */
#pragma once

#include "tests/audit/checker/finding.h"
#include "tests/audit/checker/step.h"

enum role {
	ROLE_CLIENT,
	ROLE_DISPATCHER,
	ROLE_WORKER,
	ROLE_IMPORT
};

struct session {
	int64_t id;
	enum role role;
	char name[WORKER_NAME_MAX + 1]; /* daemon name, or the name that a client reports; "" = unknown */
	bool opened, closed;
	int candidates, lives; /* number of candidate and live- znodes that it owns now */
	int64_t closed_zxid;   /* 0 = not closed */
	int64_t last_ms;       /* time of its last transaction */
	int64_t leads_from_ms; /* when this dispatcher became the leader; 0 = never */
	int64_t hand;          /* number of its manual changes */
	char *hand_sample;     /* description of its first manual change, or NULL */
	UT_hash_handle hh;
};

/* Returns the name of the session's role, such as "client" or "dispatcher". */
const char *session_role(const struct session *session);
/* Returns the session, and creates it on first use. The audit owns it. */
struct session *session_get(struct audit *audit, int64_t id);
/* Handles a transaction that opens a session. */
void session_opens(struct step *step);
/* Handles a transaction that closes a session. Frees the session unless the report needs it. */
void session_closes(struct step *step);
/* Checks that the transaction's session has not been closed. */
void session_check_open(struct step *step);
/* Takes the name of a client from the "by" member of a record that it writes. */
void session_record_name(struct step *step, const struct change *change);
/* Returns a description such as "dispatcher d1" or "a client", possibly in buffer. A NULL session is "ZooKeeper". */
const char *session_name(const struct session *session, char buffer[128]);

/* Returns who is responsible if this step made a change reserved for daemons: zkq, or an operator. */
enum blame session_blame(const struct step *step);
#define session_fault(step, ...) finding_add(step, session_blame(step), __VA_ARGS__)
/* Like session_blame(), for a duplicated task. In this case, an import also counts as zkq. */
enum blame session_blame_duplicate(const struct step *step);
/*
 * Reports a change that is reserved for a daemon, but was made without the required check. If an operator made it,
 * counts a manual change and sets *by_hand, unless by_hand is NULL. If a daemon made it, adds a violation of rule. what
 * completes the message "PATH is ...".
 */
void session_by_hand(const struct step *step, bool *by_hand, const char *rule, const char *path, const char *what);

void session_free_all(struct audit *audit);
