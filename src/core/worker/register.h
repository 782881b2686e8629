/* SPDX-License-Identifier: Apache-2.0 */
/*
 * register.h: registers the worker with the leader, deregisters it, and renews its lease.
 */
#pragma once

#include "core/model/lease.h"
#include "core/model/plan.h"

struct worker;

#define EXIT_CONTESTED 70 /* EX_SOFTWARE: another coordinator process is acting for the same worker incarnation */

enum registration_state {
	REG_NEEDED,  /* a registration must be started at at_ms */
	REG_READING, /* reading the assignment znode and workers/<w> */
	REG_HOLDER,  /* reading the report of the incarnation that holds the name */
	REG_PROBING,
	REG_BLOCKED, /* another worker holds the name */
	REG_SENT,
	REG_DONE,
	REG_LEAVING, /* the transaction that deregisters the worker is in flight */
	REG_LEFT,    /* deregistered; returning claims that were assigned meanwhile */
};

struct registration {
	enum registration_state state;
	int64_t at_ms;        /* earliest time for the next attempt to register */
	bool lost;            /* a reply showed that the registration is gone; handled by register_repair() */
	bool refused;         /* a reply showed that the worker lacks a permission; handled likewise */
	bool unknown;         /* the last register transaction may have been committed */
	bool registered_once; /* this coordinator has registered at least once */
	bool no_tree_logged, blocked_logged, refused_logged;
	int64_t refused_until_ms; /* earliest retry after permission was denied */
	int64_t session;          /* the session that owns the registration's znodes; 0 = none */
	int waiting;              /* in REG_READING: number of outstanding replies */
	bool broken;              /* a read in REG_READING failed */
	bool denied;              /* a read in REG_READING failed for lack of permission */
	/*
	 * Whether the register transaction also deletes two ephemeral znodes of an earlier session: the worker's record
	 * (workers/<w>), and the marker that shows the session to be alive (live-<r>, where r is its registration
	 * number).
	 */
	bool del_holder, del_live;
	bool request_logged;
	bool requesting;                    /* the transaction in flight only asks the leader for an assignment znode */
	char key_queue[QUEUE_NAME_MAX + 1]; /* see worker_set_key_queue() */
	bool record_sent;                   /* the last registration has the current queues and pin */
	bool name_wanted, name_busy;        /* workers/<w> must be checked and watched; that request is in flight */
	/* While another worker holds the name: */
	int32_t session_timeout_ms; /* of this worker, as an estimate of the holder's */
	int64_t duplicate_at_ms;    /* when the holder counts as alive; 0 = the wait has not begun */
	bool may_be_duplicate;      /* workers/<w>.<inc> may exist, so each attempt to register reads it */
	bool duplicate_exists;      /* the result of that read */
};

/* The record in workers/<w>, which identifies the process that holds this worker's name. That may be this one. */
struct holder {
	bool exists, bad; /* the znode exists; its record is unreadable */
	int64_t owner;    /* the session that owns the znode */
	char inc[INC_MAX + 1];
	uint32_t r;
	struct process_id process; /* the holder's coordinator process; its strings are in arena */
	struct arena arena;
	/* with no_live_inc: identifies a registration znode (live-<r>) that is known to be deleted */
	uint32_t no_live_r;
	char no_live_inc[INC_MAX + 1];
};

/* ---- register.c ---- */
void register_drive(struct worker *worker);
void register_reply(struct worker *worker, const struct zk_reply *reply);
/* Starts a new registration, because the session or the worker's registration znode (live-<r>) is gone. */
void register_begin(struct worker *worker);
/* Starts a new registration if reg.lost or reg.refused was set while handling the event. */
void register_repair(struct worker *worker);
/*
 * Sets the queues that the worker serves, and causes a new registration if anything has changed. unserved, users and
 * features are as in struct rec_worker. All strings are copied.
 */
void register_queues(struct worker *worker, const char *const *names, int count, const char *unserved,
    const char *users, const char *features);
void register_forget_queues(struct worker *worker);
void register_probed(struct worker *worker, bool dead);
void register_holder_gone(struct worker *worker);

/* ---- deregister.c ---- */
void deregister_begin(struct worker *worker);
void deregister_reply(struct worker *worker, const struct zk_reply *reply);

/* ---- renew.c ---- */
/*
 * Returns whether the lease was renewed recently enough to start a task. exclusive means that the task may run only
 * under a valid lease, which is the stricter test.
 */
bool renew_holds(const struct worker *worker, bool exclusive);
/* Returns whether the watchdog or the runner has answered recently. Only then may a transaction renew the lease. */
bool renew_allowed(const struct worker *worker);
/* Returns renew_allowed(), and pings the watchdog if that is false. */
bool renew_runner_answers(struct worker *worker);
/*
 * Extends the lease after a transaction that checked the registration znode (live-<r>) has committed. sent_ms is when
 * the transaction was sent.
 */
void renew_confirmed(struct worker *worker, int64_t sent_ms);
/* Returns when the next renewal is due, or NEVER if no task needs the lease. */
int64_t renew_due_ms(const struct worker *worker);
void renew_drive(struct worker *worker);
void renew_reply(struct worker *worker, const struct zk_reply *reply);
