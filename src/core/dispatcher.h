/* SPDX-License-Identifier: Apache-2.0 */
/*
 * dispatcher.h: the step function of a dispatcher: candidate, new leader, leader.
 *
 * Every leader write is a multi that begins with a check of the own candidate znode; NONODE on it
 * means: step down, stand again. All the state of a leader is read from the tree when it takes
 * over; a dispatcher keeps nothing on disk. What each part does is told in src/core/README.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "core/model/plan.h"
#include "core/model/record.h"
#include "core/util/histogram.h"

struct dispatcher;

struct dispatcher_conf {
	const char *name; /* for people: "d1", "host:pid"; copied */
	const char *host;
	int64_t pid;
	const char *boot; /* boot id of the host and start time of the process, as in struct process_id; NULL = */
	uint64_t start;   /* a dead predecessor is not looked for: it is waited for until its session ends */
	/* FX_CANDIDATE of a dispatcher that is dead for certain: nobody waits for its session; NULL = none */
	const char *former;
	const char *http;    /* may be NULL */
	uint64_t seed;       /* of the generator: tokens, placement */
	int max_rate;        /* tasks assigned in a second; 0 = any number */
	int64_t tree_bytes;  /* what the tree may take of each server's memory; 0 = TREE_BYTES */
	const char *keys;    /* marks of those that it presents, as in its candidate; may be NULL */
	const char *no_tree; /* NULL: where there is no tree it makes one. Else it says this, and */
	bool waits_for_tree; /* ... looks again, or ends with 78. Who has had a tree always looks again */
};

enum dispatcher_role {
	ROLE_NONE,
	ROLE_CANDIDATE,
	ROLE_TAKING_OVER,
	ROLE_LEADER
};

/*
 * For status lines, metrics and tests; a snapshot, no pointers into the state. What ends in _total only grows as long
 * as this dispatcher leads.
 */
struct dispatcher_view {
	enum dispatcher_role role;
	bool has_leader;                          /* it leads, or stands behind another candidate */
	uint64_t epoch;                           /* with which its fences begin; 0 = it has none yet */
	uint64_t waiting, claimed, held, delayed; /* tasks known to the leader */
	uint64_t frozen;                          /* of the claimed: assign with unknown outcome */
	uint64_t segments, workers, set_aside;
	uint64_t assigned_total, revoked_total, refused_total; /* refused: multis that failed a check */
	uint64_t fenced_total;                                 /* of these: the check of the own candidate */
	uint64_t elections_won_total, elections_lost_total;
	uint64_t workers_draining, workers_lost; /* of workers */
	uint64_t slots, slots_used; /* of those that are neither lost nor draining; used: as last reported */
	struct histogram dispatch;  /* from the first sight of a task to its committed assign */
	int64_t last_assign_wall_ms, last_end_wall_ms; /* 0 = not yet */
};

/* Tasks that ended or came back while this dispatcher leads. */
struct queue_counts {
	uint64_t submitted, assigned;
	uint64_t done, failed;                            /* as workers report them; failed = every other end there */
	uint64_t cancelled, expired, skipped, lost, dead; /* by the leader itself */
	uint64_t worker_lost;                             /* taken back from lost workers */
	uint64_t retried, timed_out, snoozed; /* given back after an attempt: failed, at its time limit, to run later */
};

struct queue_view {
	const char *name; /* lives until the next step */
	bool paused;
	uint64_t waiting, claimed, held, blocked, delayed;
	uint64_t overdue; /* schedules that are not paused, and have had no task done in time (core/time/schedule.h) */
	int64_t waiting_max;
	int64_t slots_wanted; /* core/tree/demand.h */
	int64_t oldest_ms;    /* how long the task that waits longest has been seen waiting; -1 = none waits */
	struct queue_counts counts;
};

struct schedule_view {
	const char *queue, *name; /* live until the next step */
	int64_t done_ms;          /* when a task of it last ended as done, or else when it was made; servers' clock */
};

/* conf's strings are copied. */
struct dispatcher *dispatcher_new(const struct dispatcher_conf *conf);
void dispatcher_free(struct dispatcher *dispatcher);
/* FX_PROBE is answered with EV_PROBED. First event: EV_TICK or EV_CONNECTED. Creates what is missing of the tree: its
 * folders, the queue "default", and R when the configuration allows it. */
void dispatcher_step(struct dispatcher *dispatcher, const struct core_event *event, struct plan *plan);
/* It presents other keys now: a leader says so. Any other needs a new session. */
void dispatcher_set_keys(struct dispatcher *dispatcher, const char *keys);
void dispatcher_view(const struct dispatcher *dispatcher, struct dispatcher_view *view);
/* Calls each for every queue that a leader knows, always in the same order; none when it does not lead. */
void dispatcher_each_queue(const struct dispatcher *dispatcher, int64_t now_ms,
    void (*each)(void *context, const struct queue_view *view), void *context);
/* The same for its schedules. */
void dispatcher_each_schedule(const struct dispatcher *dispatcher,
    void (*each)(void *context, const struct schedule_view *view), void *context);
