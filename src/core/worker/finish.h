/* SPDX-License-Identifier: Apache-2.0 */
/*
 * finish.h: how claims leave: in batches, with the report that says so.
 */
#pragma once

#include "core/worker/claim.h"

/* The one multi that may set the report: finishes, returns, deletes orders without a claim, or only reports. */
struct finish {
	bool busy;
	bool renews_lease; /* renew_allowed() was true when it was sent */
	bool unknown;      /* its outcome must be found out */
	bool verifying;    /* ... and is being asked for */
	bool relist;       /* it was refused for a znode of many claims: the folder is listed first */
	bool split_wanted; /* some claim wants a znode of its own */
	int64_t sent_ms;
	struct claim *items[FINISH_TASKS_MAX];
	int count;
	struct orders orders;
	int limit;                /* of claims in one multi */
	int64_t at_ms;            /* the next one not before: pause after an odd refusal */
	int contested;            /* refused reports in a row */
	int64_t quarantine_at_ms; /* then those that could not leave try it again */
};

/* finish.c */
void finish_drive(struct worker *worker);
void finish_reply(struct worker *worker, const struct zk_reply *reply);
/* The own folder was read: was the multi of unknown outcome applied? report NULL = no folder or unreadable. */
void finish_settle(struct worker *worker, const struct rec_report *report);
void finish_not_applied(struct worker *worker);  /* what was unknown did not and will not happen */
void finish_verify_drive(struct worker *worker); /* the own folder is read when it must be known */

/* quarantine.c */
void quarantine_add(struct worker *worker, struct claim *claim, const char *why); /* it cannot be recorded now */
void quarantine_drive(struct worker *worker);
void quarantine_reply(struct worker *worker, const struct zk_reply *reply);
/* The folder of the segment is missing that a record of the claim's task lies in: it is made first. */
void quarantine_repair(struct worker *worker, struct claim *claim, enum node_kind record);
/* Strangers' znodes below the task keep it from being deleted: they go first, if they can. */
void quarantine_clear(struct worker *worker, struct claim *claim);

/* range.c */
#define SPLITS_MAX 100                                        /* claims that get a znode of their own in one multi */
bool range_split(struct worker *worker, struct claim *claim); /* it has no znode of its own; one is asked for */
/* Adds to the multi that finishes what the znodes of many claims need: those leave that are LEAVING. */
void range_leave(struct worker *worker, struct zk_request *multi);
void range_left(struct worker *worker, bool applied); /* its outcome */
