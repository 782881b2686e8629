/* SPDX-License-Identifier: Apache-2.0 */
/*
 * payload.h: what claims are for: tasks, alone or in batches, and the classes that say how they are to be treated.
 */
#pragma once

#include "core/model/plan.h"
#include "core/model/retry.h"

struct claim;
struct worker;

enum reading {
	READ_NOT,
	READ_ASKED,
	READ_HAVE
};

struct payload {
	const char *text; /* JSON; NULL = not known */
	size_t len;
	const char *name, *invalid;        /* label; why it is no task; or NULL */
	const char *submitter, *command;   /* may be NULL */
	bool noop;                         /* it starts nothing */
	bool job_files;                    /* it cannot start without claim.shared */
	const struct retry_policy *policy; /* NULL = the first end is the task's */
	const struct hooks *hooks;         /* NULL = none */
	int64_t start_by_ms; /* it must not begin later, by the servers' clock, unless it has run before; 0 = it may */
};

struct batch {
	uint64_t id; /* of this copy: the arg of its read */
	char queue[QUEUE_NAME_MAX + 1];
	uint32_t seg;
	char token[TOKEN_MAX + 1];
	enum reading reading;
	bool gone;
	int refs; /* claims that point here */
	struct payload *items;
	int count;
	struct arena arena;
};

struct class_known {
	char queue[QUEUE_NAME_MAX + 1];
	uint64_t hash;
	enum reading reading;
	enum class_mode mode;
	enum on_lost on_lost;
	struct need need;
	bool missing;    /* nobody can say how it is to be treated: marked as at-most-once tasks are */
	uint32_t passed; /* the last round of starts in which there was no free capacity for it */
	struct class_streak {
		int failed, worst;          /* as in struct streak */
		int ignored;                /* short successes that did not end the streak */
		unsigned well;              /* tasks that did well since there was a worst */
		int64_t well_ms;            /* the last one; 0 = none */
		int64_t run_ms;             /* how long the last failed task ran */
		int64_t pause_ms, again_ms; /* while it fails here: then it is tried again */
	} streak;
};

/* payload.c */
const struct payload *payload_of(const struct claim *claim); /* all zero while it is not known */
/* of a task without batch */
void payload_keep(struct claim *claim, const struct rec_task *task);
void payload_drop(struct worker *worker, struct claim *claim); /* what the claim holds of it */
/* Points the claim to its batch, which is made if it is not there. */
struct batch *payload_batch(struct worker *worker, struct claim *claim, const char *token);
/* The same for the shared fields of its job. */
struct batch *payload_shared(struct worker *worker, struct claim *claim, const char *job);
/* Returns the complete JSON of the task, in the arena of the plan if it has shared fields. */
const char *payload_text(struct worker *worker, const struct claim *claim, size_t *len);
void payload_keep_batch(struct batch *batch, const struct rec_batch *record);
void payload_trim(struct worker *worker); /* frees batches that no claim needs, but for a few */
void payload_free(struct worker *worker);

/* fetch.c */
bool fetch_done(const struct claim *claim); /* all that must be known before it can start */
void fetch_drive(struct worker *worker);
void fetch_reply(struct worker *worker, const struct zk_reply *reply);
