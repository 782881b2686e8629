/* SPDX-License-Identifier: Apache-2.0 */
/*
 * worker.h: the step function (core/model/plan.h) of a worker's coordinator, the process that talks to ZooKeeper. It
 * registers the worker, starts assigned tasks (claims) in order of priority, records results, returns claims that it
 * will not finish, writes status reports, executes the leader's orders, drains, and recovers the claims that a dead
 * earlier run (incarnation) of the worker has left.
 *
 * The coordinator never touches a task's processes. A separate process, the runner, does that when it receives
 * FX_START, FX_KILL and FX_LEASE.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "core/model/plan.h"
#include "core/model/record.h"
#include "core/util/histogram.h"

struct worker;

/* A worker that exceeds one of these thresholds takes no new tasks; 0 = no threshold. */
struct health_limits {
	double load;                       /* maximum load average of the machine, not per CPU */
	uint64_t memory_bytes, disk_bytes; /* minimum free memory and disk space */
};

/* After a second EV_STOP, the longest time between SIGTERM and SIGKILL; less than systemd waits by default. */
#define STOP_GRACE_MAX_MS 60000

#define LOG_TOKEN_MAX 64

struct worker_conf {
	const char *name;                 /* worker name; copied, like all strings in this struct */
	struct process_id process;        /* the coordinator process */
	int slots;                        /* > 0; a running task takes one slot, unless it asks for another amount */
	int tasks_max;                    /* limit on running tasks, however small their share of a slot is; 0 = none */
	const struct resource *resources; /* other resources; at most RESOURCES_MAX, with unique names */
	int resource_count;
	struct labels labels;
	int weight; /* weight and location are as in struct rec_worker */
	const char *location;
	const char *const *queues; /* queues to serve; NULL = register only after EV_QUEUES has named them */
	int queue_count;
	/*
	 * time from the end of the session until the leader may reassign the tasks; at least
	 * lease_smallest_lost_after()
	 */
	int64_t lost_after_ms;
	int64_t drain_deadline_ms; /* time from EV_STOP until running attempts are stopped; < 0 = never */
	int64_t idle_exit_ms;      /* exit after this long without an assigned task; 0 = never */
	struct health_limits health;
	bool health_command; /* a health command is configured: take no task before the first EV_HEALTH */
	const char *log;     /* address of the HTTP process, may be NULL */
	/* computes the bearer token for the output of a queue's tasks, of at most LOG_TOKEN_MAX characters; pure */
	void (*derive_token)(const char *secret, const char *queue, char *token);
	batch_decode_fn *decode_batch;
	const char *version;
	/* human-readable list of task restrictions that the worker cannot enforce; NULL = none */
	const char *unenforced;
	const char *keys; /* fingerprints of the access keys, as in struct rec_report; may be NULL */
	uint64_t seed;
};

struct worker_view {
	bool registered, draining, disk_full;
	const char *unhealthy_reason; /* why the worker takes no new tasks; NULL = healthy. Valid until the next step */
	/* numbers of tasks; ending: the process has exited, but the result is not stored yet */
	int slots, running, unstarted, ending;
	int services;          /* running tasks that are services (always restarted) */
	int64_t kill_by_ms;    /* when the lease ends unless it is renewed (core/model/lease.h) */
	struct histogram wait; /* latency from first seeing a claim until its start */
};

struct worker *worker_new(const struct worker_conf *conf);
void worker_free(struct worker *worker);
/* Handles one event. The worker registers only after both EV_RUNNER_HELLO and EV_CONNECTED have arrived. */
void worker_step(struct worker *worker, const struct core_event *event, struct plan *plan);
/* Sets the drain deadline for the next EV_STOP; < 0 = none. A drain that has begun keeps its deadline. */
void worker_set_drain_deadline(struct worker *worker, int64_t drain_deadline_ms);
/* Sets the status of the output that has yet to reach the store. Follow this with a step. */
void worker_set_uploads(struct worker *worker, enum upload_status uploads);
/* Records the fingerprints of new access keys, which the worker then publishes in its report. */
void worker_set_keys(struct worker *worker, const char *keys);
/*
 * Declares that the worker's access key is valid for only this queue, so that the leader must create its assignment
 * znode, and the worker cannot delete its drain request or roster entry. "" = the key is valid for all queues, which is
 * the default. queue is copied.
 */
void worker_set_key_queue(struct worker *worker, const char *queue);
/* Sets these members of struct rec_worker. After a change, the next step registers again. pin is copied. */
void worker_set_server(struct worker *worker, const char *pin, int occupied_port);
/* Sets the secret for worker_conf.derive_token; the next step publishes the new tokens. secret is copied. */
void worker_set_log_secret(struct worker *worker, const char *secret);
void worker_view(const struct worker *worker, struct worker_view *view);
