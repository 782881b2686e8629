/* SPDX-License-Identifier: Apache-2.0 */
/*
 * silence.c: decides how long a download waits for a source that has stopped responding.
 */
#include "config.h"

#include "lib/handle/silence.h"

#include "core/util/alloc.h"
#include "lib/handle/handle.h"

/* A pause affects all downloads of a handle at once, and each of them many times. */
#define REPORT_INTERVAL_MS 60000

/* The values of handle->sources other than times. */
#define UNKNOWN (-1)
#define RESPONDING 0

static void
set_source(struct zkq *handle, const char *source, int64_t value)
{
	if (!handle->sources)
		handle->sources = json_object();
	put_int(handle->sources, source, value);
}

void
silence_end(struct zkq *handle, const char *source)
{
	set_source(handle, source, RESPONDING);
}

void
silence_note(struct zkq *handle, const char *source, bool has_begun)
{
	if (get_int(handle->sources, source, has_begun ? RESPONDING : UNKNOWN) == RESPONDING)
		set_source(handle, source, link_now_ms() + SILENCE_PATIENCE_MS);
}

bool
silence_is_awaited(const struct zkq *handle, const char *source)
{
	return link_now_ms() < get_int(handle->sources, source, UNKNOWN);
}

bool
silence_extends(struct zkq_call *call, const char *source)
{
	struct zkq *handle = call->handle;
	const bool has_timeout = get_ms(call->request, "timeout_seconds", 0) > 0;

	if (!handle->on_transfer_wait || has_timeout || !silence_is_awaited(handle, source))
		return false;
	silence_report(handle, source);
	return true;
}

static void
report_wait(struct zkq *handle, const char *source, const char *problem)
{
	if (!handle->on_transfer_wait || handle->unreported_wait || link_now_ms() < handle->next_report_ms)
		return;
	handle->unreported_wait = xasprintf("%s %s", source, problem);
	handle->next_report_ms = link_now_ms() + REPORT_INTERVAL_MS;
}

void
silence_report(struct zkq *handle, const char *source)
{
	report_wait(handle, source, "does not respond; waiting to continue the download");
}

void
silence_report_busy(struct zkq *handle, const char *source)
{
	report_wait(handle, source, "is busy with other transfers; waiting for room");
}
