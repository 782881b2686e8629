/* SPDX-License-Identifier: Apache-2.0 */
/*
 * worker.h: checks each incarnation of a worker. Its znode below assign holds its report, and is the parent of its
 * claims and of an ephemeral live- znode for each of its sessions.
 *
 * I7: every change reserved for a worker is made in a transaction that starts with a check of its own live- znode.
 *
 * I11: a worker's lost_after, on which its lease is based, never changes.
 *
 * I19: the counts in a worker's report match the results that it wrote.
 *
 * I20: the znode of a departed worker is eventually removed.
 */
#pragma once

#include "tests/audit/checker/step.h"

struct live {
	uint32_t r;
	int64_t owner;
	struct live *next;
};

struct tally {
	char queue[QUEUE_NAME_MAX + 1];
	uint64_t done, failed, skipped;
	struct tally *next;
};

struct worker {
	char key[WORKER_NAME_MAX + INC_MAX + 2]; /* name and incarnation, such as "w1.aaaaaaaa" */
	char name[WORKER_NAME_MAX + 1];
	bool born;    /* the incarnation's creation is in the log */
	bool counted; /* all its results are in the log; false if its znode was deleted and recreated */
	struct live *lives;
	int64_t last_owner;         /* session that owned its latest live- znode */
	int64_t lost_zxid, lost_ms; /* since when it has had no live- znode; 0 = it has one, or unknown */
	int64_t lost_after_ms;      /* 0 = unknown */
	uint64_t highest_n;
	struct fence last_fence;
	int claims, orders;
	int64_t idle_ms;       /* since when it has had neither a live- znode nor a claim */
	struct tally *tallies; /* results that it wrote, counted by queue */
	UT_hash_handle hh;
};

/* Returns NULL if the incarnation is unknown. */
struct worker *worker_find(const struct audit *audit, const char *name, const char *inc);
/* Returns the incarnation, and creates it on first use. The audit owns it. */
struct worker *worker_get(struct audit *audit, const char *name, const char *inc);
/*
 * Handles a transaction that starts with a check of a live- znode. Sets step->actor and step->worker, and sets
 * step->good if the session owns that znode.
 */
void worker_authenticate(struct step *step, const char *path, const struct node *node);
/*
 * Like worker_authenticate(), for a worker that has left and returns the claims that arrived meanwhile. Such a
 * transaction sets the worker's report instead of checking a live- znode. Does nothing for other transactions.
 */
void worker_authenticate_departed(struct step *step);
void worker_remove_live(struct step *step, struct worker *worker, uint32_t r);
/* Checks a change to a worker's registration, its report, or one of its live- znodes. */
void worker_changed(struct step *step, const struct change *change, const struct node *node);
/* Counts a result written by step->worker. */
void worker_count(struct step *step, const char *queue, const char *state);
void worker_end(struct audit *audit);
void worker_forget_all(struct audit *audit);
