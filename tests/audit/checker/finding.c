/* SPDX-License-Identifier: Apache-2.0 */
/*
 * finding.c: records findings, and filters them by --since and --until; see finding.h.
 */
#include "tests/audit/checker/finding.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/timestamp.h"
#include "core/util/alloc.h"
#include "tests/audit/checker/step.h"

#define SOON_TXNS 1000 /* data that ZooKeeper lost in an election shows within this many transactions */

bool
finding_within(const struct audit *audit, int64_t zxid, int64_t wall_ms)
{
	const struct audit_options *options = &audit->options;

	return (!options->since_zxid || zxid >= options->since_zxid) &&
	    (!options->until_zxid || zxid <= options->until_zxid) &&
	    (!options->since_ms || wall_ms >= options->since_ms) &&
	    (!options->until_ms || wall_ms <= options->until_ms);
}

static void
append_finding(struct audit *audit, enum blame blame, const char *rule, int64_t zxid, int64_t wall_ms, int64_t session,
    const char *format, va_list list)
{
	if (!finding_within(audit, zxid, wall_ms))
		return;
	if (audit->doubted && (blame == BLAME_ZKQ || blame == BLAME_SERVER)) {
		audit->refuted = true;
		return;
	}
	if (blame == BLAME_HAND && audit->options.strict) {
		blame = BLAME_ZKQ;
		audit->totals.hand_faults++;
	}
	audit->totals.unended += strcmp(rule, "I15") == 0;
	if (blame == BLAME_ZKQ && !audit->totals.faults++)
		audit->totals.fault_after_epoch =
		    audit->now_zxid >> 32 > 1 && (audit->now_zxid & 0xffffffff) < SOON_TXNS;
	audit->totals.server_faults += blame == BLAME_SERVER;
	audit->totals.notes += blame == BLAME_HAND;
	if (audit->finding_count == FINDINGS_MAX)
		return;
	if ((audit->finding_count & (audit->finding_count - 1)) == 0) {
		int room = audit->finding_count ? audit->finding_count * 2 : 1;

		audit->findings = xreallocarray(audit->findings, (size_t)room, sizeof *audit->findings);
	}
	struct finding *finding = &audit->findings[audit->finding_count++];
	*finding = (struct finding){ .blame = blame, .zxid = zxid, .wall_ms = wall_ms, .session = session };
	snprintf(finding->rule, sizeof finding->rule, "%s", rule);
	finding->text = xvasprintf(format, list);
}

void
finding_add(const struct step *step, enum blame blame, const char *rule, const char *format, ...)
{
	va_list list;

	if (step->actor == ACTOR_IMPORT && blame == BLAME_HAND)
		return;
	va_start(list, format);
	append_finding(step->audit, blame, rule, step->txn->zxid, step->txn->wall_ms, step->txn->session, format, list);
	va_end(list);
}

void
finding_end(struct audit *audit, const char *rule, int64_t zxid, const char *format, ...)
{
	va_list list;

	va_start(list, format);
	append_finding(audit, BLAME_ZKQ, rule, zxid ? zxid : audit->now_zxid, audit->now_ms, 0, format, list);
	va_end(list);
}

void
finding_drop(struct audit *audit, int count)
{
	while (audit->finding_count > count)
		free(audit->findings[--audit->finding_count].text);
}

static const char *
read_zxid(const char *text, int64_t *zxid)
{
	char *end;

	unsigned long long value = strtoull(text, &end, 16);
	if (!text[2] || strspn(text + 2, "0123456789abcdefABCDEF") != strlen(text + 2) || strlen(text + 2) > 16 ||
	    value > INT64_MAX || value == 0)
		return "must be a zxid such as 0x10000002f";
	*zxid = (int64_t)value;
	return NULL;
}

const char *
finding_bound(const char *text, bool utc, int64_t now_ms, int64_t *zxid, int64_t *wall_ms)
{
	*zxid = *wall_ms = 0;
	if (strncmp(text, "0x", 2) == 0)
		return read_zxid(text, zxid);
	if (timestamp_parse(text, utc, now_ms, wall_ms) == NULL)
		return NULL;
	return "must be a zxid (0x10000002f), a time (2026-11-20 08:30, 08:30, yesterday) or an age (2h)";
}
