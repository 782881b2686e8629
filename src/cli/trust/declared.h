/* SPDX-License-Identifier: Apache-2.0 */
/*
 * declared.h: compares the files that a definition from the cluster returns with those that the user has asked for.
 *
 * A declaration is a JSON object with all that chooses returned files: the patterns, the values of the variables in
 * them, and the hashes of the lists of items. An empty object declares nothing.
 */
#pragma once

#include "base/members.h"

#define DECLARED_HASH_SIZE 33 /* 128 bits in hexadecimal, and a NUL */

/* Writes a collision-resistant hash of a value to text, and returns text. */
const char *declared_hash(const json_t *value, char text[DECLARED_HASH_SIZE]);
/*
 * Adds a task, a job in any form, options, or an array of these. They must come from the user's command line or files.
 * The variables in a member "given_env" also count for patterns that are added later. Of their earlier values, and of
 * the earlier lists of items, only the most recent remain.
 */
void declared_add(json_t *declared, const json_t *definition);
/* Returns whether such a definition has patterns of files to return. */
bool declared_has_patterns(const json_t *definition);
/* Returns a new array of the ids and the labels from which any part of a definition, which may be NULL, receives. */
json_t *declared_list_sources(const json_t *definition);
/*
 * Adds the expanded task of a member of a job that declared_covers() has accepted. It takes only what that function
 * checks: the patterns, and the variables that they refer to.
 */
void declared_add_member(json_t *declared, const json_t *task);
/* Returns whether the declared files can depend on a replacement string. */
bool declared_has_templates(const json_t *declared);
/*
 * Returns whether the stored "task" or "job" in holder returns only declared files. With any_items, a replacement
 * string such as {} may have any value, and may already be expanded.
 */
bool declared_covers(const json_t *declared, const json_t *holder, bool any_items);
/* Likewise for the "return_spec" of a result, in whose patterns the variables and the items are expanded. */
bool declared_covers_result(const json_t *declared, const json_t *spec, bool any_items);

/*
 * Adds the fields "excluded", "share" and "write_back" of a definition, as for declared_add(), to an object. Its keys
 * are the labels of the stages, and "" for all members.
 */
void declared_add_send_options(json_t *options, const json_t *definition);
/* Returns a new object with those fields for the member with this name. For NULL, it has those of all stages. */
json_t *declared_select_send_options(json_t *options, const char *member_name);
