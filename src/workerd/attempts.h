/* SPDX-License-Identifier: Apache-2.0 */
/*
 * attempts.h: all attempts that a runner holds. This file reaps their processes, finds the attempt that an orphaned
 * process belongs to, and connects the attempts with the watchdog.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "workerd/attempt.h"

struct attempts {
	struct attempt_host host;
	int coordinator_fd, keeper_fd; /* for the watchdog: see watchdog_client.h */
	void *context;
	void (*news)(void *context, struct attempt *attempt, enum attempt_event news);
	bool (*is_helper)(void *context, pid_t pid); /* a child that is no task */
	void (*helper_ended)(void *context, pid_t pid, int status);
	/* The rest is for reading: */
	struct attempt *all;      /* table by claim number (hh) */
	struct attempt *running;  /* table by pid (hh_pid): those RUNNING, which have a process */
	struct attempt *clearing; /* list */
	int unended;              /* attempts that are not ENDED */
	struct timer *recheck;    /* of those that are CLEARING */
	int64_t recheck_ms;
	struct timer *poll; /* set while unended > 0, and for up to a second longer */
	bool polling;
};

/*
 * Begins to wait for the children of this process, and starts the watchdog. attempts: filled in up to helper_ended, the
 * rest zero. False when the system refuses.
 */
bool attempts_begin(struct attempts *attempts);
/* Frees them all; does not stop them. */
void attempts_free(struct attempts *attempts);
/* NULL = it is not held. */
struct attempt *attempts_find(const struct attempts *attempts, uint64_t n);
/* Creates an attempt and holds it. NEWS_ENDED follows in every case, possibly before this returns. */
void attempts_start(struct attempts *attempts, const struct message *message);
/* Frees one that has ENDED. */
void attempts_drop(struct attempts *attempts, struct attempt *attempt);
/* Kills all attempts. Those that were running end as lost, with that reason. */
void attempts_kill(struct attempts *attempts, enum end_reason reason);
/* The lease has ended: kills the exclusive attempts that the watchdog has neither frozen nor killed. */
void attempts_fence(struct attempts *attempts);
