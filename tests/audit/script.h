/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A small language for histories, written by hand or taken from real logs, that is compiled into a transaction log.
 *
 *     expect RULE WORDS       the audit must report RULE with WORDS in its message; may be repeated
 *     verdict WORD            the expected verdict; "valid" if there is neither an expect nor a verdict line
 *     strict, drained         options of the audit
 *     let NAME=TEXT           defines $NAME as TEXT for the following lines
 *     include FILE            includes a file from the same directory
 *     by SESSION [+MS] [=ZXID] [before]   a transaction, MS (default 1) after the previous one; ZXID defaults to the
 *                                         next one. Its changes follow, indented:
 *         open MS | close PATH ... | create PATH [DATA] | ephemeral PATH [DATA] | delete PATH | set PATH [DATA]
 *         check PATH [VERSION] | refused CODE | acl PATH
 *         with NUMBER         the previous change has this ACL; the default is 0
 *     ledger LINE, history LINE   a line of the files that the log is compared with
 *     sum, whole=no           digests are written; the log does not begin with an empty tree
 *
 * Versions are computed during parsing. An explicit VERSION gives the requested version if it differs from the actual
 * one.
 */
#ifndef ZKQ_TESTS_AUDIT_SCRIPT_H
#define ZKQ_TESTS_AUDIT_SCRIPT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "tests/audit/checker/audit.h"
#include "tests/audit/checker/txn.h"

struct script_change {
	enum change_kind kind;
	char *path, *data; /* data NULL = none */
	int32_t version;
	bool ephemeral;
	int32_t error, acl;
};

struct script_txn {
	int64_t session, zxid, wall_ms;
	enum txn_kind kind;
	int32_t timeout_ms;
	struct script_change *changes; /* CLOSE: the paths */
	int count;
};

#define SCRIPT_EXPECTS_MAX 8

struct script {
	struct script_txn *txns;
	int count, room;
	struct {
		char rule[8], words[160];
	} expects[SCRIPT_EXPECTS_MAX];
	int expect_count;
	char verdict[16];
	bool strict, drained, not_whole;
	char *ledger, *history;
	int from; /* the first transaction that is not of an included file */
};

/* Reads a file; ends the program with a message when something is wrong in it. */
struct script *script_read(const char *path);
void script_free(struct script *script);
struct script *script_copy(const struct script *script);
void script_remove(struct script *script, int at);
void script_insert(struct script *script, int at, const struct script_txn *txn);
/* Numbers all zxids anew, from the first one on. */
void script_number(struct script *script);

/* The bytes of a transaction, to be freed. */
unsigned char *script_encode(const struct script_txn *txn, size_t *len);
/* Judges it; to be freed with audit_free(). */
struct audit *script_judge(const struct script *script);
/* Whether a finding of rule with words is there. */
bool script_found(const struct audit *audit, const char *rule, const char *words);
/* Writes it as a log file. */
void script_write(const struct script *script, const char *path);
const char *change_word(enum change_kind kind); /* "create", "delete", ... */
/* Prints a transaction in this language. */
void script_print(FILE *out, const struct txn *txn, int64_t before_ms, int64_t before_zxid);

#endif
