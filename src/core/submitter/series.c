/* SPDX-License-Identifier: Apache-2.0 */
/*
 * series.c: ids for series of related ZooKeeper requests, and the pause before a retry; see state.h.
 */
#include "core/submitter/state.h"

/* Pause before the next request after a reply was lost. */
#define RETRY_PAUSE_MS 50

uint64_t
series_new(struct submitter *s)
{
	return ++s->last_series;
}

void
series_pause(struct submitter *s, const struct core_event *event)
{
	s->pause_until_ms = event->now_ms + RETRY_PAUSE_MS;
}

bool
series_unanswered(struct submitter *s, const struct core_event *event)
{
	const enum rc rc = event->reply.rc;

	if (rc != RC_UNKNOWN && rc != RC_NOTSENT)
		return false;
	series_pause(s, event);
	return true;
}
