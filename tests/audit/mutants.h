/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Mutates a valid history in every way that a fault could. Each transaction is dropped, duplicated, swapped with the
 * next one, attributed to another session or moved to another zxid, and each of its changes is dropped.
 *
 * A mutant is "flagged" if the audit's verdict is no longer valid, or the audit reports a new manual change. It is
 * "equal" for one of the reasons below, which are determined from the mutant itself without consulting the audit. Any
 * other mutant is "missed".
 */
#ifndef ZKQ_TESTS_AUDIT_MUTANTS_H
#define ZKQ_TESTS_AUDIT_MUTANTS_H

#include "script.h"

enum mutation {
	DROP,
	DOUBLE,
	SWAP,
	OTHER_SESSION,
	OTHER_ZXID,
	DROP_CHANGE,
	MUTATIONS
};

enum equal {
	EQUAL_NOT,
	/* it changes nothing: refused, checks only, the begin or end of a session without ephemerals */
	EQUAL_NO_EFFECT,
	/*
	 * whoever does it, it is right: what clients do, the folders that anybody may make, and the registration of a
	 * worker that does nothing after it
	 */
	EQUAL_ANYBODY,
	EQUAL_COMMUTES,       /* neither touches what the other needs: in either order every znode is the same */
	EQUAL_TO_COME,        /* nothing later needs what it did: a good history in which it has not happened yet */
	EQUAL_SEEN_OTHERWISE, /* a check of a task, a class or a segment: whether it held is seen in what was done */
	EQUALS
};

struct mutants {
	int made[MUTATIONS], flagged[MUTATIONS], missed[MUTATIONS], equal[MUTATIONS][EQUALS];
};

/* All mutants of the transactions from script->from on; says on stderr which are missed. */
void mutants_judge(const struct script *script, const char *name, struct mutants *mutants);
const char *mutation_word(enum mutation mutation);

#endif
