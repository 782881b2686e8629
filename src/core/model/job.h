/* SPDX-License-Identifier: Apache-2.0 */
/*
 * job.h: a job that is ready to be created, and the operations that create it. A job is a set of tasks, its members,
 * plus an entry task that represents the whole job in the queue and never runs. See "Jobs" in PROTOCOL.md.
 *
 * The codec makes a job_plan (job_compile()). It contains neither the token of the job nor segment numbers.
 */
#pragma once

#include "core/model/plan.h"

#define JOB_OP_BYTES 640 /* size of an operation in a request, excluding its data */

/* The settings that all members of a stage share. */
struct job_stage {
	int priority;
	int64_t time_limit_ms; /* of each member; 0 = none */
	uint64_t class_hash, key_hash;
	const char *class_text;
	const struct condition *conditions;
	int condition_count;
};

struct job_member {
	uint32_t number;
	const struct job_stage *stage;
	const char *text; /* the member's JSON; NULL if that is stored in a job_block */
};

/* One batch znode with the JSON of the members whose numbers are from first to first + MULTI_TASKS_MAX - 1. */
struct job_block {
	uint32_t first;
	const char *text;
};

/* The members that one transaction creates, at most MULTI_TASKS_MAX, and their blocks. */
struct job_part {
	const struct job_member *members;
	const struct job_block *blocks;
	int member_count, block_count;
	size_t data_bytes;    /* total size of the texts */
	size_t request_bytes; /* an upper bound for the operations of add_job_part() and the checks of its classes */
};

struct job_plan {
	struct rec_task entry;              /* the entry task, which represents the job in its queue */
	const struct condition *conditions; /* start conditions of the entry task */
	int condition_count;
	int size;         /* the number of members */
	int time_limit_s; /* as in struct rec_job */
	const struct job_part *parts;
	int part_count;
	uint64_t checked_bytes;                /* the JSON of the members that had to be expanded to validate the job */
	const char *shared, *stages, *outline; /* as in struct rec_job_data */
	const char *numbers, *retry_of;        /* likewise */
	bool passes_files;                     /* members receive the files of other members */
	int64_t kept_members;                  /* of earlier tries and ended sources, which need room again */
	struct task_id replaces;               /* as in struct submit_task */
	const char *guard_key;                 /* likewise */
	uint64_t guard_hash;                   /* likewise */
	uint64_t fingerprint;                  /* as in struct rec_key */
	bool key_is_derived;                   /* likewise */
};

/*
 * Appends to multi the operations that create the members of a part in segment seg. token is the job's token. The
 * caller must add the checks that the segment is still open and that the classes of the members exist.
 */
void add_job_part(struct plan *plan, struct zk_request *multi, const char *queue, uint32_t seg, const char *token,
    const struct job_part *part);
/*
 * Appends to multi the creation of the job's records and of its entry task; once that commits, the job is accepted.
 * part_segs has the segment of each part, or is NULL if all are in seg. The caller must add the checks that seg is open
 * and that the entry task's class exists, and first delete the ephemeral NODE_JOB if the parts were created by earlier
 * transactions.
 */
void add_job_commit(struct plan *plan, struct zk_request *multi, const char *queue, uint32_t seg, const char *token,
    const struct job_plan *job, const uint32_t *part_segs);
/* Returns whether one transaction can create the whole job, which is required for the job of a schedule. */
bool job_fits_transaction(const struct job_plan *job);

/* Each argument may be NULL, and is left out if it is too long. */
struct job_identity job_make_identity(const char *name, const char *date, const char *time_of_day);
/* Sets job_name, date and time_of_day in the result of a member, to copies in arena. */
void job_apply_identity(struct arena *arena, const struct job_identity *identity, struct rec_result *member);
/* Return deep copies, allocated in arena. job_record_copy() returns NULL if job is NULL. */
struct rec_job_data job_data_copy(struct arena *arena, const struct rec_job_data *data);
const struct rec_job *job_record_copy(struct arena *arena, const struct rec_job *job);
/* Returns the segment that holds the member with this number. The result is meaningless if there is no such member. */
uint32_t job_segment_of(const struct rec_job_data *data, uint32_t number);
