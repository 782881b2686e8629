/* SPDX-License-Identifier: Apache-2.0 */
/*
 * outage.c: decides when a ZooKeeper outage is logged.
 */
#include "config.h"

#include "zk/outage.h"

#include <stdio.h>
#include <string.h>

#include "zk/four_letter.h"

void
outage_begin(struct outage *outage, int64_t now_ms)
{
	memset(outage, 0, sizeof *outage);
	outage->since_ms = now_ms;
	outage->due_ms = now_ms + OUTAGE_FIRST_MS;
}

bool
outage_state(struct outage *outage, enum zk_state state, const char *detail, int64_t now_ms, char *line, size_t size)
{
	if (state != ZK_CONNECTED) {
		if (outage->connected)
			outage_begin(outage, now_ms);
		if (detail)
			snprintf(outage->detail, sizeof outage->detail, "%s", detail);
		return false;
	}
	bool was_logged = outage->logged;
	if (was_logged)
		snprintf(line, size, "ZooKeeper: connected after %lld s",
		    (long long)(now_ms - outage->since_ms) / 1000);
	outage->connected = true;
	outage->logged = false;
	outage->detail[0] = '\0';
	return was_logged;
}

void
outage_set_cause(struct outage *outage, const char *why, int64_t now_ms)
{
	if (outage->connected || !why)
		return;
	snprintf(outage->detail, sizeof outage->detail, "%s", why);
	/*
	 * "Connection refused" is the usual cause, so it does not count as an explanation: a more specific cause that
	 * appears once a server is running again is still logged immediately.
	 */
	if (strcmp(why, FOUR_LETTER_REFUSED) == 0)
		return;
	if (outage->logged && !outage->explained)
		outage->due_ms = now_ms;
	outage->explained = true;
}

bool
outage_due(struct outage *outage, const char *hosts, int64_t now_ms, char *line, size_t size)
{
	if (outage->connected || now_ms < outage->due_ms)
		return false;
	snprintf(line, size, "ZooKeeper: cannot be reached at %s for %lld s%s%s; retrying", hosts,
	    (long long)(now_ms - outage->since_ms) / 1000, outage->detail[0] ? ": " : "", outage->detail);
	outage->logged = true;
	outage->due_ms = now_ms + OUTAGE_REPEAT_MS;
	return true;
}

int64_t
outage_wait_ms(const struct outage *outage, int64_t now_ms)
{
	if (outage->connected)
		return -1;
	int64_t wait_ms = outage->due_ms > now_ms ? outage->due_ms - now_ms : 0;
	return wait_ms < OUTAGE_POLL_MS ? wait_ms : OUTAGE_POLL_MS;
}
