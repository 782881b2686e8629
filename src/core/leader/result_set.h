/* SPDX-License-Identifier: Apache-2.0 */
/*
 * result_set.h: what the leader knows about the results in one done/<seg>: their number, their size, and which of them
 * must stay. This file only reads; retention.c decides what is removed.
 *
 * Each result is of one of three kinds:
 *
 *     kept          an unfinished job or task needs it; see "Kept results" in PROTOCOL.md
 *     open failure  a sweep has spared it; see "Retention of failures" there
 *     ordinary      the limits of the queue apply to it
 */
#pragma once

#include "core/leader/sweep.h"

#define RESULT_SAMPLES 4 /* results of each group whose size is read; only the sum over many segments matters */

enum set_state {
	SET_OPEN,     /* the segment accepts tasks; its results are counted, but never removed */
	SET_LIVE,     /* the segment is closed, and can still get results */
	SET_COMPLETE, /* the segment has been deleted */
};

/* Results are sampled in groups, whose sizes differ widely: an unsuccessful result contains its task. */
enum result_group {
	GROUP_MEMBERS, /* successful members of jobs */
	GROUP_FAILED_MEMBERS,
	GROUP_TASKS, /* other tasks and jobs that have no label of a failure */
	GROUP_FAILED_TASKS,
	RESULT_GROUPS
};

/* An entry in the hash table of the tasks and jobs that the CONDITION_KEEP of an unfinished task names. */
struct wanted_token {
	char token[TOKEN_MAX + 1];
	UT_hash_handle hh;
};

/* Why results are removed. */
enum removal_cause {
	CAUSE_AGE,
	CAUSE_COUNT,
	CAUSE_BYTES,
	CAUSE_MEMORY,
	CAUSE_LAST_RESORT, /* kept results have outgrown the memory budget */
};

struct creation {
	int64_t zxid, time_ms;
};

/* What stuck.c has read from a result. */
struct result_facts {
	struct creation creation;
	int64_t submitted_ms;
	bool is_expendable; /* whatever the other results are */
	bool has_files;
	char schedule[]; /* if the result belongs to a regular run; otherwise "" */
};

struct result_set {
	uint32_t seg;
	UT_hash_handle hh;
	struct queue *queue;
	struct wanted_token *const *wanted; /* the table of the queue, which retention.c owns */

	/* The measurement: */
	enum {
		MEASURE_DUE,
		MEASURE_RUNNING,
		MEASURE_DONE
	} measure;
	void (*on_measured)(struct dispatcher *d, struct result_set *set);
	struct read *read;
	enum set_state state; /* when it began */
	uint32_t tasks_gone;  /* segment.tasks_gone when it began */
	struct znode_stat stat;
	struct rec_stamp stamp;  /* the data of done/<seg>; since_ms is set unless the segment is open */
	int64_t listed_pzxid;    /* stat.pzxid of the listing that the following members describe */
	int32_t listed_children; /* its stat.children */
	int count, label_count;
	struct group_size {
		int count;
		int64_t mean_bytes; /* of the data */
		struct read *reads[RESULT_SAMPLES];
		int visited, sampled; /* results that were considered for a sample, and sizes that have arrived */
	} groups[RESULT_GROUPS];
	int samples_left;
	struct job_results {
		char token[TOKEN_LEN + 1];
		struct group_size succeeded;
		int failed;
		/* From result_set_update_kept(): */
		bool keeps_succeeded, keeps_failed;
		struct kept_size {
			int count;
			int64_t bytes;
		} kept;
	} * jobs; /* the members of each job */
	int job_count, job_room;
	struct known_result {
		char token[TOKEN_MAX + 1];
		enum result_group group;
		int job;                    /* index into jobs; -1 = not a member */
		bool is_free;               /* from stuck_classify(): it has a record, is expendable, or has expired */
		struct result_facts *facts; /* owned; NULL = not read */
	} * results;                        /* count elements, sorted by token */

	/* From result_set_update_kept(): */
	int keepers;      /* as in struct rec_stamp */
	int64_t since_ms; /* likewise */
	int kept_count;
	int64_t kept_bytes;
	int64_t job_bytes;      /* the part of kept_bytes that belongs to unfinished jobs */
	struct kept_size named; /* the results that are kept only because a condition has their own id */

	/* From stuck_classify(), and zeros while a store records the results: */
	struct stuck_size {
		int count;            /* of the ordinary results that may not be removed */
		int64_t bytes;        /* likewise */
		int64_t unread_bytes; /* the part of bytes that may still turn out to be expendable */
		int64_t kept_bytes;   /* of the kept results that even the last resort may not remove */
	} stuck;

	/* For retention.c: */
	bool in_tree;
	bool is_named;  /* one of the wanted tokens is from an id with this segment */
	bool released;  /* a job that has kept these results has just ended */
	bool is_marked; /* this leader has written the mark, and has thereby announced the removal */
	bool evicted;   /* the next sweep removes open failures too, because they exceed their bounds */
	struct swept_failures failures;
	struct creation oldest; /* no ordinary result is older; zeros = unknown */
	int64_t swept_ms;       /* when the last sweep ended */
	int64_t not_before_ms;
	int counted;         /* the member "count" when the results of the queue were last counted */
	int requested_count; /* the same when the store was last asked for a pass */
	int futile_sweeps;   /* consecutive sweeps that have removed nothing */
	bool active; /* a write of done/<seg> or a sweep is in progress; the following members describe a removal */
	enum removal_cause cause;
	bool is_selective;  /* some results have no record, so each one needs another reason to go */
	int64_t horizon_ms; /* that was noted for this removal; newer results must stay */
	struct sweep *sweep;
	struct creation survivor; /* with CAUSE_AGE: the oldest result that was too young */
};

/* Returns whether the set has been measured, and its segment has been neither closed nor deleted since. */
bool result_set_is_known(const struct result_set *set);
/* Returns whether, in addition, no task of the segment has ended since. */
bool result_set_is_current(const struct result_set *set);
/* Starts a measurement, at whose end set->on_measured is called. If done/<seg> is unreadable, the set stays unknown. */
void result_set_measure(struct dispatcher *d, struct result_set *set);
/* Frees the set, which must not be in a hash table, and aborts its measurement. */
void result_set_free(struct dispatcher *d, struct result_set *set);

/*
 * Returns the unit in which ages are handled, which limits the number of writes. The recorded start of a segment's age
 * may be early by one step, so results stay that much longer; and a sweep waits for another step.
 */
int64_t result_set_age_step_ms(const struct queue *queue);
/* Returns whether something that was created at this moment has exceeded the queue's time limit by that many steps. */
bool result_set_is_expired(const struct dispatcher *d, const struct queue *queue, struct creation creation, int steps);

/* Returns the result with this token in the last listing, or NULL. */
struct known_result *result_set_find(const struct result_set *set, const char *token);
/* Returns whether a result of the last listing was kept at the last result_set_update_kept(). */
bool result_set_is_kept(const struct result_set *set, const struct known_result *result);
/* Returns the members in this set of the job with this token, which may also be that of a member; or NULL. */
const struct job_results *result_set_find_job(const struct result_set *set, const char *token);
/* Returns whether a result is kept as a member of its job, as opposed to by its own id or not at all. */
bool result_set_keeps_member(const struct result_set *set, const struct listed_result *result);
/* Returns whether a result of this set is kept now, or was at the last result_set_update_kept(). */
bool result_set_keeps(const struct result_set *set, const struct listed_result *result);
/* Counts the kept results again, and restarts the age of the set if some have been released. */
void result_set_update_kept(const struct dispatcher *d, struct result_set *set);
/* Makes the spared failures ordinary results, so that the next sweep decides about each of them again. */
void result_set_forget_failures(struct result_set *set);

/* Returns the server memory of all results and their labels. */
int64_t result_set_bytes(const struct result_set *set);
/* Returns the estimated server memory of one result and its label. */
int64_t result_set_result_bytes(const struct result_set *set, const struct known_result *result);
/* Return the number and the server memory of the ordinary results. */
int result_set_ordinary_count(const struct result_set *set);
int64_t result_set_ordinary_bytes(const struct result_set *set);
