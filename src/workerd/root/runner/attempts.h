/* SPDX-License-Identifier: Apache-2.0 */
/*
 * attempts.h: all attempts that a runner holds. This file reaps their processes, finds the attempt that an orphaned
 * process belongs to, and connects the attempts with the watchdog.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "workerd/root/runner/attempt/attempt.h"

struct attempts {
	struct attempt_host host;
	int coordinator_fd; /* a socket that is passed to the watchdog; see watchdog_client.h */
	void *context;
	void (*on_event)(void *context, struct attempt *attempt, enum attempt_event event);
	bool (*is_helper)(void *context, pid_t pid); /* returns whether the child is a helper process, not a task */
	void (*helper_ended)(void *context, pid_t pid, int status);
	/* The remaining members are read-only outside attempts.c. */
	struct attempt *all;      /* table by claim number (hh) */
	struct attempt *running;  /* the RUNNING and PAUSED attempts, by pid (hh_pid) */
	struct attempt *waiting;  /* list of those among them that wait for their background processes */
	struct attempt *clearing; /* list of the CLEARING attempts */
	int unended;              /* number of attempts that are not ENDED */
	struct timer *recheck;    /* triggers the next check of the CLEARING attempts */
	int64_t recheck_ms;
	struct timer *poll; /* calls attempt_poll() every second while unended > 0, and for up to a second longer */
	bool polling;
};

/*
 * Starts the watchdog and begins to reap the children of this process. The caller sets the members of attempts up to
 * helper_ended, and zeroes the rest. Returns false if a system call fails.
 */
bool attempts_begin(struct attempts *attempts);
/* Frees all attempts without stopping their processes. */
void attempts_free(struct attempts *attempts);
/* Returns the attempt whose claim has the number n (attempt.claim.n), or NULL. */
struct attempt *attempts_find(const struct attempts *attempts, uint64_t n);
/* Creates an attempt from a MSG_START message and adds it. NEWS_ENDED always follows, possibly before this returns. */
void attempts_start(struct attempts *attempts, const struct message *message);
/* Removes and frees an attempt that has ENDED. */
void attempts_drop(struct attempts *attempts, struct attempt *attempt);
/* Kills all attempts. Those that were running end as lost, with that reason. */
void attempts_kill(struct attempts *attempts, enum end_reason reason);
/*
 * Call this when the worker's lease has expired, after which the leader may reassign its exclusive tasks. Kills the
 * exclusive attempts that the watchdog has not already frozen or killed.
 */
void attempts_fence(struct attempts *attempts);
