/* SPDX-License-Identifier: Apache-2.0 */
/*
 * members.h: reads a job, whether it is live or has ended, and finds its members.
 */
#pragma once

#include "core/model/numbers.h"
#include "lib/reader/filter.h"

#define RETRY_CHAIN_MAX 1000    /* jobs along retry_of; forged results can form a cycle */
#define MEMBER_SEPARATORS "/["  /* one of these follows the id of a job to name members */
#define ALL_NUMBERS "0-9999999" /* up to MEMBER_NUMBER_MAX */

#define NO_JOB_MESSAGE "no such job, or its result was removed by retention"

/* Loops over the member numbers in text, which may be NULL. Declares number. */
#define EACH_NUMBER(number, text) \
	for (struct numbers number##_set = { .rest = (text) }; number##_set.rest; number##_set.rest = NULL) \
		for (uint32_t number; numbers_next(&number##_set, &number);)

/*
 * Writes "<queue>.<token of the job>" for the id of a job or of a member, and returns key. The token alone does not
 * identify a job, because a client chooses its tokens and can copy one from another queue.
 */
const char *job_lookup_key(const struct task_id *id, char key[ID_MAX + 1]);
/* Returns whether two ids, each of a job or of a member, belong to the same job. */
bool job_is_same(const struct task_id *one, const struct task_id *other);

/* A zeroed struct holds no job. */
struct job_info {
	struct task_id id;
	char name[ID_MAX + 1]; /* the id as text; "" = no job */
	int size;
	struct rec_job_data data;
	int64_t data_zxid;             /* of a live job: the last change of data */
	const struct rec_job *summary; /* from its result; NULL while it is live */
	bool from_history;             /* that result is a record of the history */
	struct arena arena;
};

/*
 * Replaces *job by the job with this id. Returns ZKQ_ENOENT if there is none, or an error of call_read(); *job is then
 * empty.
 */
int job_read(struct zkq_call *call, const struct task_id *id, struct job_info *job);
/*
 * The segments of the history that are searched for the job of a member. The largest job fills about a hundred, and
 * other clients may submit tasks meanwhile.
 */
#define JOB_SEGMENTS_MAX 500
/*
 * Like job_read(), for the job of a member. The member's id does not contain the segment of the job. Returns ZKQ_ESIZE,
 * without a message, if the job may be in the history beyond JOB_SEGMENTS_MAX.
 */
int job_read_of_member(struct zkq_call *call, const struct task_id *member, struct job_info *job);
void job_info_free(struct job_info *job);
/* Sets *id to the id that the member with this number has if it exists. Returns false if it cannot exist. */
bool job_member_id(const struct job_info *job, uint32_t number, struct task_id *id);
/*
 * Returns a new array with an element for each member number: the state (enum task_state) that the result of the job
 * lists for it, or 0. The caller frees it.
 */
uint8_t *job_member_states(const struct job_info *job);
/*
 * Returns the numbers of the unsuccessful members that a retry has left out, in arena; or NULL. The retry has only a
 * skipped placeholder for each, so its outcome is still that of an earlier try.
 */
const char *job_list_left_out(struct arena *arena, const struct rec_job_data *data);
/* Returns the numbers that are in both sets, in arena; or NULL if there are none. Each set may be NULL. */
const char *intersect_numbers(struct arena *arena, const char *one, const char *other);

/*
 * If the task object is that of an ended job, adds "error_line" and "error_hash" of a failed member, which may be one
 * that a retry has left out. Blocks. They are omitted if that member cannot be read.
 */
void job_add_error(struct zkq_call *call, json_t *task);

/* Not an error of zkq.h: a callback returns it to end a search early. */
#define MEMBERS_STOP 1

struct member_search {
	const struct job_info *job;
	const char *numbers;         /* valid for numbers_count(); NULL = all */
	const struct filter *filter; /* only its states are used */
	/* The function may block. Unless it returns ZKQ_OK, the search ends with that result. */
	int (*each)(void *context, const struct task_id *id);
	/* Returns whether a later try has replaced this member, so that its result is not missed. May be NULL. */
	bool (*is_superseded)(void *context, uint32_t number);
	void *context;
	bool removed; /* result: retention may have removed members that would have been found */
};

/*
 * Calls search->each for the members that may match, in ascending order. It reads only listings, of one segment at a
 * time, so the caller must check the states if they matter.
 */
int job_members(struct zkq_call *call, struct member_search *search);

/* Returns STAGE or STAGE[INDEX], in arena, for the definition of a member, or NULL if it has no label. */
const char *job_name_stage_member(struct arena *arena, const json_t *definition);
