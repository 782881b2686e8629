/* SPDX-License-Identifier: Apache-2.0 */
/*
 * finding.h: findings, which are rule violations and other events that the audit reports.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct audit;
struct step;

#define FINDINGS_MAX 1000 /* findings stored with their text; further ones are only counted */

enum blame {
	BLAME_ZKQ,    /* a zkq program violated a rule */
	BLAME_SERVER, /* ZooKeeper violated its guarantees, or the log contradicts itself */
	BLAME_HAND,   /* an operator changed a znode reserved for daemons; allowed except in strict mode */
};

struct finding {
	enum blame blame;
	char rule[8]; /* rule id from tests/audit/README, such as "I3" */
	int64_t zxid, wall_ms, session;
	char *text;
};

/* Adds a finding about the current transaction. finding_fault() is the common case, a violation by zkq. */
#define finding_fault(step, ...) finding_add(step, BLAME_ZKQ, __VA_ARGS__)
void finding_add(const struct step *step, enum blame blame, const char *rule, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* Adds a violation that is detected at the end of the log. zxid is where it began; 0 means the last transaction. */
void finding_end(struct audit *audit, const char *rule, int64_t zxid, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* Discards all findings except the first count. */
void finding_drop(struct audit *audit, int count);
