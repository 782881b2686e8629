/* SPDX-License-Identifier: Apache-2.0 */
/*
 * lineage.h: what a job records for its retries in the field "lineage" of its entry; see "Retries" in PROTOCOL.md.
 *
 * "digests" is a table with a row for each stage, or for several. A row has sums of the digests of its members, so
 * its size is bounded whatever their number. "definition" names a copy of the stages in the file store.
 *
 * The functions that take a call may block. Jobs are in their numbered form, and stages need not be valid.
 */
#pragma once

#include "lib/reader/members.h"

enum digest_part {
	DIGEST_TASK, /* the task of the stage, with the files that all of its members get */
	DIGEST_ITEM, /* the member's own item and files */
	DIGEST_PARTS
};

/* A zeroed struct knows no digest. The owner frees members. */
struct digests {
	uint64_t (*members)[DIGEST_PARTS]; /* by member number; 0 = unknown */
	uint32_t count;
};

/* Returns the borrowed name by which a user refers to a stage. */
const char *lineage_name_stage(const json_t *stage);
/* Returns the borrowed "lineage" of a task or job, after replacing it by a copy that may be modified. */
json_t *lineage_edit(json_t *holder);
/* Sets "first_try" in the lineage of a retry, unless it has one. By this id, a client finds the files it asked for. */
void lineage_keep_first_try(json_t *holder, const char *old_id);
/* Records the options of a job, which may be NULL, except its files and the conditions for its start. */
void lineage_keep_options(json_t *lineage, json_t *options);

/*
 * Computes the digests of the members in the job's "stages". Those of a null item, and of files that cannot be read,
 * stay unknown. Returns ZKQ_OK, or outside a dry run the error of reading the list of these files.
 */
int lineage_compute_digests(struct zkq_call *call, const char *queue, const json_t *job, struct digests *digests);
/* Returns a new table for all stages of a job. A sum that depends on an unknown digest is left out. */
json_t *lineage_make_table(const json_t *stages, const struct digests *digests);
/* Returns whether two tables have the same stages with the same members. */
bool lineage_same_members(const json_t *table, const json_t *other);
/*
 * Sets the bit (1 << part) in changed[number] for each member whose digest in "new" is not the one that the table has
 * added up. A member whose digest "old" lacks counts as changed unless a sum that includes it is the same.
 */
void lineage_compare(const json_t *table, const struct digests *old, const struct digests *new, uint8_t *changed);

/*
 * Uploads stages that are too large for the job's result, and sets or removes "definition" in the lineage. A job does
 * not need the store, so a failure only limits its retries. Returns ZKQ_OK, or an error of call_check().
 */
int lineage_store_stages(struct zkq_call *call, const char *queue, const json_t *stages, json_t *lineage);
/* Returns these stages as a new array, or NULL if there are none or they cannot be read. */
json_t *lineage_load_stages(struct zkq_call *call, const char *queue, const json_t *lineage);
