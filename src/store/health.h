/* SPDX-License-Identifier: Apache-2.0 */
/*
 * health.h: probes the backend, and reports its state in the log, the announcement and the metrics. All functions run
 * on the thread of the event loop.
 */
#pragma once

#include <stdint.h>

#include "io/http.h"
#include "store/session.h"

extern struct health_counters {
	uint64_t received_bytes, sent_bytes;
	uint64_t damaged_pieces;
	uint64_t history_records, history_failures;
} health_counters;

/* Starts the probes. session is borrowed. Returns false with errno on failure. */
bool health_start(struct event_base *base, struct session *session);
/* Reports that an operation of the backend has failed, which brings the next probe forward. */
void health_report_failure(const char *why);
/* For http_server_on_answer(). */
void health_on_answer(void *context, const char *path, int code);
/* Answers a request for /metrics, /livez or /readyz. Returns false for any other request. */
bool health_serve(struct http_request *request);
