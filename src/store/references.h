/* SPDX-License-Identifier: Apache-2.0 */
/*
 * references.h: finds out which objects the znodes of a queue still refer to. The result may contain too much, but
 * never too little.
 */
#pragma once

#include "lib/api/daemon.h"

/* The refusal of a prune. Its argument is a token for which references_covers_given() is true. */
#define IN_USE_FORMAT \
	"%s is in use, so nothing was deleted; wait for its job and for the tasks that name it; if its job was " \
	"retried, prune the whole job"

/* A set of hashes of names. A zeroed struct is empty. One thread at a time may use it. */
struct name_set {
	uint64_t *hashes;
	int count, room;
	int distinct; /* the first so many hashes are sorted, and have no duplicates */
};

void name_set_add(struct name_set *set, const char *name, size_t len);
/* Adds everything in data that looks like a SHA-256, however deeply it is nested or quoted. */
void name_set_add_digests(struct name_set *set, const char *data, size_t len);
bool name_set_has(struct name_set *set, const char *name, size_t len);
void name_set_free(struct name_set *set);

/* A job that is live, or whose result is in ZooKeeper. Its members may be only in the history. */
struct job_reference {
	char token[TOKEN_LEN + 1];
	bool is_recent;           /* it is live, or references_is_recent() */
	struct rec_job_data data; /* only parts and retry_of */
};

struct references {
	/* Set by the caller: */
	bool reads_results;   /* if false, inputs lacks the returned files, so no piece may be deleted */
	bool reads_history;   /* history_references_add() follows, so a queue with a history needs reads_results */
	const json_t *given;  /* an array with the tokens of ended tasks whose files are to be deleted, or NULL */
	bool only_returned;   /* released does not get their sent files */
	bool expires_records; /* history_references_add() is to fill needed_files */
	bool has_spill;       /* the space has marks of spilled files */

	struct name_set inputs;                   /* the SHA-256 of piece lists and manifests */
	struct name_set released;                 /* likewise, of the given tasks */
	struct name_set live, ended;              /* the tokens of the tasks, and of the results */
	json_t *schedules, *tasks;                /* by name or id: the inputs that each needs, as from inputs_find() */
	int64_t keep_ms;                          /* the queue's time for keeping results */
	struct keep_history keep_history;         /* KEEP_HISTORY_NONE if the queue has been deleted */
	bool has_queue;                           /* false if the queue has been deleted */
	struct name_set given_tokens, given_jobs; /* the given tasks, and the jobs of the given members */

	/* The age at which records expire; without a history, only spilled ones do. 0 = none expire by their age. */
	int64_t record_age_ms;
	struct name_set result_segments; /* the numbers of the segments that have results, as uint32_t */
	struct name_set needed_files;    /* each struct history_file that must stay even if it has that age */

	int64_t began_ms;           /* the wall clock before the scan */
	struct job_reference *jobs; /* has the ended jobs only with reads_results */
	int job_count, job_room;
	struct arena arena; /* for their data */
};

/* Returns whether a token, of len characters, is that of a given task or of a member of a given job. */
bool references_is_given(struct references *references, const char *token, size_t len);
/* Like references_is_given(), but also true for the job of a given member, whose files include those of the member. */
bool references_covers_given(struct references *references, const char *token, size_t len);
/* Returns whether a result, or its record in the history, has ended less than keep_ms before the scan. */
bool references_is_recent(const struct references *references, const struct rec_result *result);
/* Frees the results of a scan, and zeroes the struct. */
void references_free(struct references *references);
/*
 * Scans the queue that owns a space. The sets must be empty, and stay so if the queue has been deleted. Returns ZKQ_OK
 * only if the scan was complete. Returns ZKQ_EINVAL for a problem that concerns only this queue, for example if another
 * task may still read the files of a given one.
 */
int references_scan(struct zkq_call *call, const char *space, struct references *references);
