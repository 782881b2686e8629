/* SPDX-License-Identifier: Apache-2.0 */
/*
 * known_bugs.h: the versions of ZooKeeper that have a bug that matters to zkq, for cluster.doctor and admin.secure.
 */
#pragma once

#include "lib/handle/requests.h"

enum bug_kind {
	BUG_UNSUPPORTED, /* zkq cannot use the server */
	BUG_NEW_ACL,     /* ZOOKEEPER-4846, which a change of keys can trigger in spite of the ACL pins */
	BUG_OTHER
};

struct known_bug {
	int from[3], below[3]; /* the affected versions */
	enum bug_kind kind;
	const char *problem; /* a predicate whose subject is the version */
	const char *upgrade; /* the versions without the bug */
};

/* How to recover a server from BUG_NEW_ACL; it follows the advice to upgrade. */
#define NEW_ACL_RECOVERY \
	"the upgrade also recovers a server that exits with \"Failed to fetch acls\"; see PITFALLS in zkq-install(7)"

/*
 * Sets version from the reply to the four-letter command srvr, or leaves it unchanged if the reply has none. Returns
 * whether the server is ClickHouse Keeper, whose version is that of ClickHouse.
 */
bool known_bugs_read_version(const char *srvr, int version[3]);
/* Returns the next bug of a version after previous, which is NULL at first. Returns NULL if there is none. */
const struct known_bug *known_bugs_find(const int version[3], const struct known_bug *previous);
/*
 * Asks the handle's servers for their versions, which blocks the call for up to a few seconds. Returns a warning in the
 * arena of the call if one of them has BUG_NEW_ACL, and otherwise NULL. A server that does not answer is ignored.
 */
const char *known_bugs_check_key_change(struct zkq_call *call);
