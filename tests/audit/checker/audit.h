/* SPDX-License-Identifier: Apache-2.0 */
/*
 * audit.h: checks the transaction log of a ZooKeeper server against the invariants of a zkq tree. The audit does not
 * trust what zkq's programs report about themselves: the author of a change is the session that ZooKeeper recorded, and
 * its position in time is the zxid.
 *
 * Rules are identified as in tests/audit/README: I3, I5 and so on. Running out of memory terminates the program.
 */
#pragma once

#include "tests/audit/checker/step.h"

enum verdict {
	VERDICT_VALID,
	VERDICT_INVALID,
	VERDICT_UNKNOWN,
	VERDICT_SERVER
};
const char *audit_verdict_word(enum verdict verdict);

/* Creates an audit. The options are copied, but the data that they point to is borrowed until audit_free(). */
struct audit *audit_new(const struct audit_options *options);
void audit_free(struct audit *audit);
/* Checks the next transaction of the log and updates the audit's state. */
void audit_process(struct audit *audit, const struct txn *txn);
/*
 * Reports that transactions before the next one are missing or unreadable. The audit discards its knowledge of the tree
 * and treats the rest like a log that starts there. why must be a static string.
 */
void audit_gap(struct audit *audit, const char *why);
/* Returns true if the digest of txn, the next transaction, will show whether transactions are missing before it. */
bool audit_can_decide(const struct audit *audit, const struct txn *txn);
/*
 * Reports that the log ends before the ensemble's history does, which disables the end-of-log checks. Call this before
 * audit_end(). why must be a static string.
 */
void audit_cut(struct audit *audit, const char *why);
/* Runs the end-of-log checks. Call this after the last transaction. */
void audit_end(struct audit *audit);
enum verdict audit_verdict(const struct audit *audit);
const char *audit_why_unknown(const struct audit *audit); /* reason for an unknown verdict, or NULL */
