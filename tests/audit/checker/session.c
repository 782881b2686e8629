/* SPDX-License-Identifier: Apache-2.0 */
/*
 * session.c: tracks sessions, and attributes changes to zkq or to an operator; see session.h.
 */
#include "tests/audit/checker/session.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "tests/audit/checker/finding.h"
#include "tests/audit/checker/record.h"

struct closed { /* a closed session that is not reported, kept to detect later activity */
	int64_t id, zxid;
	UT_hash_handle hh;
};

const char *
session_role(const struct session *session)
{
	static const char *const roles[] = { "client", "dispatcher", "worker", "import" };

	return roles[session->role];
}

struct session *
session_get(struct audit *audit, int64_t id)
{
	struct session *session;

	HASH_FIND(hh, audit->sessions, &id, sizeof id, session);
	if (!session) {
		session = xcalloc(1, sizeof *session);
		session->id = id;
		HASH_ADD(hh, audit->sessions, id, sizeof session->id, session);
	}
	return session;
}

void
session_record_name(struct step *step, const struct change *change)
{
	struct session *session = step->session;

	if (step->actor == ACTOR_OTHER && session->role == ROLE_CLIENT && !session->name[0] &&
	    change->kind != CHANGE_DELETE)
		record_string(record_read(step->audit, change), "by", session->name, sizeof session->name);
}

void
session_check_open(struct step *step)
{
	const int64_t id = step->txn->session;
	struct audit *audit = step->audit;
	struct session *session;
	struct closed *closed;

	if (id == 0)
		return; /* the servers themselves delete empty containers and expired znodes */
	HASH_FIND(hh, audit->sessions, &id, sizeof id, session);
	HASH_FIND(hh, audit->closed, &id, sizeof id, closed);
	int64_t closed_zxid = closed ? closed->zxid : 0;
	if (session && session->closed)
		closed_zxid = session->closed_zxid;
	if (!closed_zxid || step->txn->kind == TXN_OPEN || step->txn->kind == TXN_CLOSE)
		return;
	/*
	 * A ZooKeeper leader that has lost its followers expires the sessions that it cannot reach. Those transactions
	 * stay in its log without being committed, so only a close that is known to be committed counts.
	 */
	if (closed_zxid >> 32 == audit->now_zxid >> 32 || closed_zxid <= audit->committed_zxid) {
		finding_add(step, BLAME_SERVER, "server", "session 0x%llx commits a transaction after it was closed",
		    (unsigned long long)id);
	} else if (session) {
		session->closed = false;
		session->closed_zxid = 0;
	}
}

void
session_opens(struct step *step)
{
	struct session *session = session_get(step->audit, step->txn->session);

	if (!session->opened && session->last_ms && step->audit->totals.whole)
		finding_add(step, BLAME_SERVER, "server", "session 0x%llx is opened after its first transaction",
		    (unsigned long long)session->id);
	session->opened = true;
	session->closed = false;
	session->last_ms = step->txn->wall_ms;
}

static void
remember_closed(struct audit *audit, int64_t id, int64_t zxid)
{
	struct closed *closed;

	HASH_FIND(hh, audit->closed, &id, sizeof id, closed);
	if (!closed) {
		closed = xcalloc(1, sizeof *closed);
		closed->id = id;
		HASH_ADD(hh, audit->closed, id, sizeof closed->id, closed);
	}
	closed->zxid = zxid;
}

void
session_closes(struct step *step)
{
	struct audit *audit = step->audit;
	struct session *session = session_get(audit, step->txn->session);

	session->closed = true;
	session->closed_zxid = step->txn->zxid;
	if (session->role != ROLE_CLIENT || session->hand)
		return;
	remember_closed(audit, session->id, step->txn->zxid);
	HASH_DEL(audit->sessions, session);
	free(session->hand_sample);
	free(session);
}

/* ---- attribution ---- */

enum blame
session_blame(const struct step *step)
{
	const struct session *session = step->session;

	if (step->actor == ACTOR_LEADER || step->actor == ACTOR_WORKER)
		return BLAME_ZKQ;
	if (step->actor == ACTOR_IMPORT)
		return BLAME_HAND;
	return session && (session->candidates || session->lives) ? BLAME_ZKQ : BLAME_HAND;
}

enum blame
session_blame_duplicate(const struct step *step)
{
	return step->actor == ACTOR_IMPORT ? BLAME_ZKQ : session_blame(step);
}

const char *
session_name(const struct session *session, char buffer[128])
{
	if (!session)
		return "ZooKeeper";
	if (session->role == ROLE_CLIENT && !session->name[0])
		return "a client";
	snprintf(buffer, 128, "%s%s%s", session_role(session), session->name[0] ? " " : "", session->name);
	return buffer;
}

void
session_by_hand(const struct step *step, bool *by_hand, const char *rule, const char *path, const char *what)
{
	const enum blame blame = session_blame(step);
	struct session *session = step->session;
	char name[128];

	if (step->actor == ACTOR_IMPORT)
		return;
	if (blame == BLAME_ZKQ || step->audit->options.strict)
		finding_add(step, blame, rule,
		    "%s is %s by %s, which is neither the leader nor the worker that holds the claim", path, what,
		    session_name(session, name));
	if (blame == BLAME_ZKQ)
		return;
	if (by_hand)
		*by_hand = true;
	step->audit->totals.hand_changes++;
	session->hand++;
	if (!session->hand_sample)
		session->hand_sample = xasprintf("%s is %s", path, what);
}

void
session_free_all(struct audit *audit)
{
	struct session *session, *next;
	struct closed *closed, *next_closed;

	HASH_ITER (hh, audit->sessions, session, next) {
		HASH_DEL(audit->sessions, session);
		free(session->hand_sample);
		free(session);
	}
	HASH_ITER (hh, audit->closed, closed, next_closed) {
		HASH_DEL(audit->closed, closed);
		free(closed);
	}
}
