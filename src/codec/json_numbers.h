/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_numbers.h: validates stored lists of member numbers, in the notation of numbers.h.
 *
 * A submitter can forge these lists, and a few bytes can stand for millions of numbers. The loops over them do not
 * yield, and rely on their order. All functions are thread-safe, and take time in proportion to the text.
 */
#pragma once

#include <stdbool.h>

struct json_t;

/* Rows in "digests" of a lineage. The table stays in the result of the job; its last row takes all further stages. */
#define LINEAGE_ROWS_MAX 500

#define MEMBER_LIST_PHRASE "must have ascending member numbers, and no more than fit into a job"

/* Returns whether numbers is NULL, or ascends and has from 1 to JOB_SIZE_MAX numbers. */
bool member_list_ok(const char *numbers);
/* Returns whether each element of rows has "numbers", and these together form such a list. rows may be NULL. */
bool member_rows_ok(const struct json_t *rows);
/* Returns whether the lists in the "shared" of a job are valid. shared may be NULL. */
bool member_shared_lists_ok(const struct json_t *shared);
/* Returns the borrowed "digests" in the lineage of a job's entry, or NULL if they are missing or invalid. */
const struct json_t *member_table_of(const struct json_t *entry);
