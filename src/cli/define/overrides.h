/* SPDX-License-Identifier: Apache-2.0 */
/*
 * overrides.h: finds the edits of a script or pipeline that the correction of an earlier retry would override.
 *
 * A setting has the name of its option, such as "time-limit". If the option takes names, each is a setting of its own,
 * such as "env.DAY" or "res.mem". The origin of a task or job has a hash of what its files say about each setting.
 * "fields" and "corrections" are those of a layer, and may be NULL.
 */
#pragma once

#include "cli/define/definition.h"

/* Returns the hashes for the origin of a definition, as a new object. */
json_t *overrides_hash_settings(const struct definition *definition);
/*
 * Returns a new object with the values "retry" and "file" of each setting that has been edited since the hashes were
 * recorded, and for which the corrections have another value. "file" is null if the files no longer have the setting.
 * Settings that the command line gives do not count. recorded is NULL if there are no hashes.
 */
json_t *overrides_find_hidden(const struct definition *definition, const json_t *recorded, json_t *corrections);
/* Likewise returns a new array of the corrected settings of which the hashes cannot show an edit. */
json_t *overrides_list_unknown(const struct definition *definition, const json_t *recorded, json_t *corrections);
/* Removes a setting from fields. Returns whether they had it. */
bool overrides_remove(json_t *fields, const char *setting);
/* Removes a field and the others of its group. */
void overrides_remove_group(json_t *fields, const char *key);
/* Merges stronger fields into others, as a retry does. Neither may be NULL. */
void overrides_apply(json_t *fields, json_t *stronger);
/* Appends the options that give a setting this value to an array. Returns false if there are no such options. */
bool overrides_format(json_t *words, const char *setting, const json_t *value);
