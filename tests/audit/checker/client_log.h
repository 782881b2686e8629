/* SPDX-License-Identifier: Apache-2.0 */
/*
 * client_log.h: compares the log with a client log, a file that records the clients' requests, the replies that they
 * received, and the faults injected meanwhile. tests/audit/README describes the format, under the name of
 * the option that gives the file, --history.
 *
 * I1: every acknowledged task exists, and no task exists that no client submitted.
 *
 * I2: a task whose submission had an unknown outcome exists at most once.
 */
#pragma once

#include <stdio.h>

#include "tests/audit/checker/step.h"

struct cancelled {
	char id[ID_MAX + 1];
	bool running;
	int64_t at_ms;
	struct cancelled *next;
};

/* Reads the client log; call this before processing the log. Returns NULL, or a message that the caller frees. */
char *client_log_read(struct audit *audit, FILE *file);
/* Matches an accepted task with the client log, by the name in its payload. Does nothing without a client log. */
void client_log_accepted(const struct step *step, const struct node *node, const struct change *change,
    struct task *task);
/* Like client_log_accepted(), for an inbox task that was rejected. */
void client_log_rejected(const struct step *step, const struct change *change);
/*
 * Returns when a worker that was suspended at some time between from_ms and to_ms resumed, or 0 if it was not
 * suspended. worker is a name, optionally followed by a dot and an incarnation.
 */
int64_t client_log_stopped_until(const struct audit *audit, const char *worker, int64_t from_ms, int64_t to_ms);
void client_log_end(struct audit *audit);
void client_log_free(struct audit *audit);
