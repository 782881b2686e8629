/* SPDX-License-Identifier: Apache-2.0 */
/*
 * worker.h: the step function of a worker's coordinator: registration, claims, starts in order of
 * priority, finish batches, returns, reports, orders, drain, the handing back of a dead life's claims.
 * It never touches a process: the runner does, on FX_START, FX_KILL and FX_LEASE.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "core/model/plan.h"
#include "core/model/record.h"
#include "core/util/histogram.h"

struct worker;

/* Beyond these a worker takes no new tasks; 0 = any will do. */
struct health_limits {
	double load;                       /* load average of the machine, not for each CPU */
	uint64_t memory_bytes, disk_bytes; /* that must be free */
};

/* After a second EV_STOP, the longest time between SIGTERM and SIGKILL; less than systemd waits by default. */
#define STOP_GRACE_MAX_MS 60000

#define LOG_TOKEN_MAX 64

struct worker_conf {
	const char *name;                 /* of the worker; copied like all strings here */
	struct process_id process;        /* of this coordinator */
	int slots;                        /* > 0; an attempt takes one, or what its class says */
	const struct resource *resources; /* what else it has; at most RESOURCES_MAX, each name once */
	int resource_count;
	struct labels labels;
	int weight; /* as in the worker's record, and so is: */
	const char *location;
	const char *const *queues; /* that it serves; NULL = EV_QUEUES tells, and nothing is registered before */
	int queue_count;
	int64_t lost_after_ms;     /* at least lease_smallest_lost_after() */
	int64_t drain_deadline_ms; /* after EV_STOP: running attempts are stopped then; < 0 = never */
	int64_t idle_exit_ms;      /* it leaves after this long without a claim; 0 = never */
	struct health_limits health;
	bool health_command;   /* there is one: nothing is taken before the first EV_HEALTH */
	const char *log;       /* address of the HTTP process, may be NULL */
	const char *log_token; /* bearer token for R/logkeys/<name>, may be NULL */
	const char *version;
	const char *unenforced; /* what the worker cannot enforce on its machine, for people; NULL = nothing */
	const char *keys;       /* marks of those that it presents, as in its report; may be NULL */
	uint64_t seed;
};

struct worker_view {
	bool registered, draining, disk_full;
	const char *unfit; /* why it takes no new tasks; NULL = it is well. Valid until the next step */
	int slots, running, unstarted, ending; /* ending: ended, not yet recorded */
	int services;                          /* of the running tasks: those that restart always */
	uint64_t started_total, finished_total, returned_total, revoked_total;
	int64_t kill_by_ms;    /* the end of the lease */
	struct histogram wait; /* from the first sight of a claim to its start */
};

struct worker *worker_new(const struct worker_conf *conf);
void worker_free(struct worker *worker);
/* Nothing is registered before both EV_RUNNER_HELLO and EV_CONNECTED were seen. */
void worker_step(struct worker *worker, const struct core_event *event, struct plan *plan);
/* For the next EV_STOP; < 0 = none. A drain that has begun keeps its deadline. */
void worker_set_drain_deadline(struct worker *worker, int64_t drain_deadline_ms);
/* It presents other keys now, and reports so. */
void worker_set_keys(struct worker *worker, const char *keys);
/* Replaces worker_conf.log_token; the next step publishes it. token is copied. */
void worker_set_log_token(struct worker *worker, const char *token);
void worker_view(const struct worker *worker, struct worker_view *view);
