/* SPDX-License-Identifier: Apache-2.0 */
/*
 * policy.h: placement policies, which choose among the workers that can take a task. The choice is deterministic, given
 * the workers, their earlier tasks and the random generator. policy.c and zkq-queue(1) describe each policy.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "core/model/record.h"
#include "core/util/rng.h"

#define POLICY_DEFAULT POLICY_LEAST_LOADED /* chosen by measurement; see tests/bench/RESULTS.md */
#define HASH_BOUND 1.25                    /* hash policy: a worker above this multiple of the mean load is skipped */
#define RING_PARTS 256

/*
 * The view that policies have of a worker. The struct lives as long as the worker is known, and may be part of only one
 * struct choice at a time. Slots are in thousandths.
 */
struct policy_worker {
	const char *name;
	int64_t slots;        /* total, > 0 */
	int64_t free;         /* unused slots; the caller reduces this for each assigned task */
	int weight;           /* 1 to WEIGHT_MAX */
	double cpu_busy;      /* 0 to 1; in this and the next two members, < 0 = unknown */
	double mem_used;      /* 0 to 1 */
	double queue_per_cpu; /* runnable processes per CPU */
	const char *location; /* NULL = none */
	/* Private to the policies; zero for a new worker: */
	double credit;   /* weighted: progress towards the worker's next turn, -0.5 to 0.5 */
	uint64_t served; /* policy_state.served when the worker last got a task; lower = longer ago */
	uint64_t point;  /* hash: position on the ring */
	/* Valid only between choice_begin() and choice_end(): */
	int at;
	double rank;   /* the worker with the smallest rank is next */
	uint64_t turn; /* breaks ties in rank; the smallest is next */
	int64_t taken;
};

/* State that persists between choices, initially zero. All queues that share workers must share one instance. */
struct policy_state {
	uint64_t served;
};

/* A sequence of worker selections for tasks of one class. The struct owns no memory. */
struct choice {
	enum policy policy;
	struct policy_worker **workers; /* the caller's array, which is reordered */
	int count;                      /* the first count workers are still candidates */
	struct policy_state *state;
	struct rng *rng;
	double now; /* weighted policy: the rank (virtual time) of the latest selection */
	/* State of POLICY_HASH (core/placement/hash_ring.h): */
	bool ring;
	double slots, taken;
	int first[RING_PARTS];
};

/*
 * Starts a choice among workers that can each take a task of the class now. near is the location for POLICY_NEAREST, or
 * "". POLICY_UNSET selects the default. The array and the workers must stay valid until choice_end(). The call takes
 * time linear in the number of workers, and each later selection at most logarithmic time.
 */
void choice_begin(struct choice *choice, enum policy policy, struct policy_worker **workers, int count,
    const char *near, struct policy_state *past, struct rng *rng);
/* Returns the worker for the next task, or NULL if none is left. key is the hash of its affinity key, or 0. */
struct policy_worker *choice_next(struct choice *choice, uint64_t key);
/* Records that the worker got the task. The caller must already have reduced worker->free. */
void choice_record_assignment(struct choice *choice, struct policy_worker *worker);
/* Removes a worker that cannot take another task from the choice. */
void choice_drop(struct choice *choice, struct policy_worker *worker);
/*
 * Undoes the latest choice_drop() that has not been undone yet. Only other drops may have happened since then. Not
 * allowed for POLICY_HASH.
 */
void choice_restore(struct choice *choice, struct policy_worker *worker);
/* Ends a choice, and saves the state for the next one in the workers. Every choice must be ended. */
void choice_end(struct choice *choice);

/* Returns whether the policy orders the workers independently of the task. */
bool policy_has_order(enum policy policy);
/*
 * Returns the policy that applies to a task with this location and affinity key (0 = none). That is the default policy
 * if the task lacks the location or key that the given policy needs.
 */
enum policy policy_for(enum policy policy, const char *near, uint64_t key);
/* Returns the one of two workers that POLICY_LEAST_LOADED prefers. */
struct policy_worker *policy_less_loaded(struct policy_worker *a, struct policy_worker *b);

/* Returns the name of a policy, such as "round-robin", or NULL for POLICY_UNSET. */
const char *policy_word(enum policy policy);
/* Parses a policy name; NULL gives POLICY_UNSET. Returns false if the name is unknown. */
bool policy_parse(const char *word, enum policy *policy);
