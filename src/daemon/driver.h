/* SPDX-License-Identifier: Apache-2.0 */
/*
 * driver.h: runs a step function (core/model/plan.h) in a daemon: events of ZooKeeper and of time go in, and of what
 * comes out it carries out what both daemons want: requests, new sessions, notes, and whether some process is dead.
 * Everything happens in the loop's thread.
 */
#pragma once

#include <stdint.h>

#include "core/model/plan.h"
#include "daemon/connectivity.h"
#include "zk/trust.h"

#define ANSWERS_MAX 64 /* one step asks for a few */

struct event_base;

struct driver_conf {
	const char *host, *boot; /* of this process, as in struct process_id; boot NULL = unknown. Kept by the caller */
	int64_t session_timeout_ms;
	void *context;
	void (*step)(void *context, const struct core_event *event, struct plan *plan); /* the step function */
	void (*carry_out)(void *context, const struct effect *effect);                  /* what the driver does not */
	/* an event of ZooKeeper: to be given to driver_step() */
	void (*on_link)(void *context, const struct core_event *event);
	/* called whenever the access keys of the tree may have changed; may be NULL */
	void (*on_keys)(void *context, const struct keys *keys);
};

struct driver {
	struct driver_conf conf;
	struct event_base *base;
	struct link *link;
	struct connectivity *reach;
	struct poller *poller;
	struct alarm *alarm;
	struct plan plan;
	struct timer *soon; /* for the answers: */
	struct core_event answers[ANSWERS_MAX];
	int answer_count;
	bool undriven; /* the last event said that more would follow: nobody has asked yet what is wanted now */
	bool ending;   /* driver_end(): no more steps */
	int exit_code;
	enum tree_trust refusal; /* the last one that was logged, see zk_refusal() */
};

/* Begins to connect to ZooKeeper, as daemon_options say. driver: zeroed before. False when the system refuses. */
bool driver_open(struct driver *driver, struct event_base *base, const struct driver_conf *conf);
/* Ends the session with ZooKeeper; see zk_free(). */
void driver_close(struct driver *driver);
/* Runs the loop until driver_end(); returns its code. */
int driver_run(struct driver *driver);
void driver_end(struct driver *driver, int exit_code);
/* Adds the time to event, gives it to the step function and carries out its plan. Not from within a step. */
void driver_step(struct driver *driver, struct core_event *event);
/*
 * The same later, from the loop: for what comes of a plan that is being carried out. With too many of them this one is
 * lost.
 */
void driver_answer(struct driver *driver, const struct core_event *event);
/*
 * Presents these keys to ZooKeeper from now on, and applies daemon_options.open. True when the keys are others than
 * before: marks names them.
 */
bool driver_set_keys(struct driver *driver, const char *keys, char marks[KEY_MARKS_MAX]);
