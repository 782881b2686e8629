/* SPDX-License-Identifier: Apache-2.0 */
/*
 * register.h: being known to the leader, and proving from time to time that the worker still lives.
 */
#pragma once

#include "core/model/lease.h"
#include "core/model/plan.h"

struct worker;

#define EXIT_CONTESTED 70 /* EX_SOFTWARE: two coordinators of one incarnation */

enum registration_state {
	REG_NEEDED,  /* to be begun, at at_ms */
	REG_READING, /* own folder and the holder of the name are being read */
	REG_HOLDER,  /* the holder's folder is being read */
	REG_PROBING,
	REG_BLOCKED, /* another worker holds the name */
	REG_SENT,
	REG_DONE,
	REG_LEAVING, /* the multi that takes it back is out */
	REG_LEFT,    /* claims that came too late are being handed back */
};

struct registration {
	enum registration_state state;
	int64_t at_ms; /* not before */
	bool lost;     /* a reply tells that it does not stand any more: set anywhere, seen to after the event */
	bool refused;  /* ... or that the worker is not allowed to do what it must */
	bool unknown;  /* the last registering multi may have been applied */
	bool ever;     /* it was registered once */
	bool told_no_tree, told_blocked, told_refused;
	int64_t refused_until_ms;               /* it was not allowed to take part, and does not try before */
	int64_t session;                        /* that has its znodes; 0 = none */
	int waiting;                            /* REG_READING: replies still to come */
	bool broken;                            /* ... and one of them said nothing */
	bool denied;                            /* ... because it is not allowed */
	bool del_holder, del_live;              /* what the registering multi deletes */
	bool queues_sent;                       /* the last one names the queues that it serves now */
	bool name_wanted, name_busy;            /* a look whether workers/<w> is still there, and a watch on it */
	bool key_wanted, key_busy, key_replace; /* logkeys/<w>: the key of the log server */
};

/* Who has the name of this worker in workers/<w>: perhaps itself. */
struct holder {
	bool there, bad; /* bad: unreadable */
	int64_t owner;   /* its session */
	char inc[INC_MAX + 1];
	uint32_t r;
	struct process_id process; /* strings in arena */
	struct arena arena;
	uint32_t no_live_r; /* this live- znode is known to be gone already */
	char no_live_inc[INC_MAX + 1];
};

/* register.c */
void register_drive(struct worker *worker);
void register_reply(struct worker *worker, const struct zk_reply *reply);
void register_begin(struct worker *worker);  /* the session or live- znode is gone: from the start */
void register_repair(struct worker *worker); /* the same, when some file has found out that it is so */
/* The worker serves these from now on; unserved, users and features as in the record. All are copied. */
void register_queues(struct worker *worker, const char *const *names, int count, const char *unserved,
    const char *users, const char *features);
void register_forget_queues(struct worker *worker);
void register_probed(struct worker *worker, bool dead);
void register_holder_gone(struct worker *worker);

/* deregister.c */
void deregister_begin(struct worker *worker);
void deregister_reply(struct worker *worker, const struct zk_reply *reply);

/* renew.c */
bool renew_holds(const struct worker *worker, bool exclusive); /* long enough to start something under it */
/* Whether the watchdog or the runner has answered recently. Only then may a report or a check renew the lease. */
bool renew_allowed(const struct worker *worker);
/* Returns renew_allowed(), and pings the watchdog if that is false. */
bool renew_runner_answers(struct worker *worker);
void renew_proved(struct worker *worker, int64_t sent_ms);
int64_t renew_due_ms(const struct worker *worker); /* when the next proof is to be sent; NEVER = none is needed */
void renew_drive(struct worker *worker);
void renew_reply(struct worker *worker, const struct zk_reply *reply);
