/* SPDX-License-Identifier: Apache-2.0 */
/*
 * silence.h: lets downloads outlast a pause of the network.
 *
 * A request still times out within seconds, so that the next source is tried. If no source is left, the download is
 * repeated for as long as one of them is "awaited": it has responded to this handle before, and has been silent for
 * less than SILENCE_PATIENCE_MS. A port that a firewall has always blocked thus delays nothing, and a dead server
 * delays a command only once, however many downloads that has.
 *
 * A source is identified by its name in messages, such as "worker w1".
 */
#pragma once

#include "lib/handle/call.h"

/* Five minutes, and the time for a request to each source after them. */
#define SILENCE_PATIENCE_MS 330000
/* The idle time before a TCP keepalive probe, and between two. Some firewalls forget a connection in a minute. */
#define KEEPALIVE_S 15

/* Records that a source has responded, even if with a refusal. */
void silence_end(struct zkq *handle, const char *source);
/* Records that a request has timed out or found no route. has_begun: the source has sent a part of the response. */
void silence_note(struct zkq *handle, const char *source, bool has_begun);
bool silence_is_awaited(const struct zkq *handle, const char *source);
/*
 * Returns whether the call should repeat its download because of this source, and if so, reports that. This requires
 * zkq_options.on_transfer_wait, and a request without a timeout. Does not block.
 */
bool silence_extends(struct zkq_call *call, const char *source);
/* Has zkq_dispatch() report the silent source to on_transfer_wait, unless a wait has been reported recently. */
void silence_report(struct zkq *handle, const char *source);
/* Likewise for a source that has asked the client to try again. */
void silence_report_busy(struct zkq *handle, const char *source);
