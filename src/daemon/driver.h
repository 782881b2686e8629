/* SPDX-License-Identifier: Apache-2.0 */
/*
 * driver.h: runs the state machine of a daemon. Its step function takes one event and returns a plan, which is a list
 * of effects to execute (core/model/plan.h). The driver feeds it ZooKeeper and timer events, and executes the effects
 * common to both daemons: ZooKeeper requests, new sessions, log messages, and checks whether a process is dead. All
 * functions and callbacks run in the event loop's thread.
 */
#pragma once

#include <stdint.h>

#include "core/model/plan.h"
#include "daemon/connectivity.h"
#include "zk/trust.h"

struct event_base;

struct driver_conf {
	/* Host name and boot id of this process, as in struct process_id; boot is NULL if unknown. Borrowed. */
	const char *host, *boot;
	int64_t session_timeout_ms;
	void *context;
	void (*step)(void *context, const struct core_event *event, struct plan *plan); /* the step function */
	/* Executes the effects that are specific to this daemon. */
	void (*execute_effect)(void *context, const struct effect *effect);
	/* receives each ZooKeeper event, and must pass it to driver_step() */
	void (*on_link)(void *context, const struct core_event *event);
	bool is_worker; /* as in struct zk_conf */
	/* called whenever the access keys of the tree may have changed; may be NULL */
	void (*on_keys)(void *context, const struct keys *keys);
};

struct driver {
	struct driver_conf conf;
	struct event_base *base;
	struct link *link;
	struct connectivity *connectivity;
	struct poller *poller;
	struct alarm *alarm;
	struct plan plan;
	struct timer *defer_timer;   /* fires to deliver the deferred events */
	struct core_event *deferred; /* see driver_defer_event(); the oldest first */
	int deferred_count, deferred_room;
	/*
	 * The step function has postponed its decisions, because the last event announced another one
	 * (core_event.more).
	 */
	bool decisions_pending;
	bool ending; /* driver_end() was called; no further steps run */
	int exit_code;
	enum tree_trust refusal; /* the last logged reason for refusing the tree; see zk_refusal() */
	bool has_other_root;     /* as last logged; see zk_root_state() */
	int logged_rejection;    /* the last logged code of zk_last_rejection() */
};

/*
 * Initializes driver, which must be zeroed, and starts connecting to ZooKeeper as configured in daemon_options. Returns
 * false if a system resource cannot be allocated.
 */
bool driver_open(struct driver *driver, struct event_base *base, const struct driver_conf *conf);
/* Closes the ZooKeeper session (see zk_free()) and frees the driver's resources. */
void driver_close(struct driver *driver);
/* Runs the event loop until driver_end() is called, and returns the exit code passed to it. */
int driver_run(struct driver *driver);
void driver_end(struct driver *driver, int exit_code);
/*
 * Stamps event with the current time, passes it to the step function, and executes the resulting plan. Must not be
 * called from within a step; use driver_defer_event() there.
 */
void driver_step(struct driver *driver, struct core_event *event);
/*
 * Copies event and passes it to driver_step() later, from the event loop. Use this for the results of effects while a
 * plan is being executed. The events keep their order.
 */
void driver_defer_event(struct driver *driver, const struct core_event *event);
/*
 * Authenticates to ZooKeeper with these access keys from now on, and applies daemon_options.open. Stores the keys'
 * identifiers in marks (see acl_key_fingerprints()). Returns true if the keys have changed.
 */
bool driver_set_keys(struct driver *driver, const char *keys, char marks[KEY_FINGERPRINTS_MAX]);
