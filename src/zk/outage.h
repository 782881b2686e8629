/* SPDX-License-Identifier: Apache-2.0 */
/*
 * outage.h: rate-limits a daemon's log messages about an unreachable ZooKeeper ensemble: one shortly after the outage
 * begins, periodic reminders, and one when it ends. The caller supplies the time and writes the log lines.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "zk/zk.h"

#define OUTAGE_FIRST_MS 3000 /* shorter outages are not logged */
#define OUTAGE_REPEAT_MS 60000
#define OUTAGE_POLL_MS 3000 /* how often to check for the cause, which may become known only later */

struct outage {
	/* logged: the current outage has been logged. explained: a specific cause is known. */
	bool connected, logged, explained;
	/* When the outage began, and when the next warning is due. */
	int64_t since_ms, due_ms;
	char detail[KERBEROS_ERROR_SIZE]; /* the most recently reported cause; "" = unknown */
};

/* Starts an outage at now_ms. */
void outage_begin(struct outage *outage, int64_t now_ms);
/*
 * Records a session state change (see link_on_state()). Returns true, with a message in line, if a logged outage has
 * ended.
 */
bool outage_state(struct outage *outage, enum zk_state state, const char *detail, int64_t now_ms, char *line,
    size_t size);
/*
 * Records why connection attempts fail (see zk_connect_error()); NULL = unknown. If the outage was already logged
 * without a specific cause, the next warning becomes due immediately.
 */
void outage_set_cause(struct outage *outage, const char *why, int64_t now_ms);
/* Returns true, with a message in line, if a warning about the outage is due now. */
bool outage_due(struct outage *outage, const char *hosts, int64_t now_ms, char *line, size_t size);
/* Returns the milliseconds until outage_set_cause() and outage_due() should be called again, or -1 while connected. */
int64_t outage_wait_ms(const struct outage *outage, int64_t now_ms);
