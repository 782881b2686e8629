/* SPDX-License-Identifier: Apache-2.0 */
/*
 * finding.c: records findings; see finding.h.
 */
#include "tests/audit/checker/finding.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "tests/audit/checker/step.h"

static void
append_finding(struct audit *audit, enum blame blame, const char *rule, int64_t zxid, int64_t wall_ms, int64_t session,
    const char *format, va_list list)
{
	if (audit->doubted && (blame == BLAME_ZKQ || blame == BLAME_SERVER)) {
		audit->refuted = true;
		return;
	}
	if (blame == BLAME_HAND && audit->options.strict)
		blame = BLAME_ZKQ;
	audit->totals.faults += blame == BLAME_ZKQ;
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
