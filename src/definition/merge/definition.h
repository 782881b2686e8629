/* SPDX-License-Identifier: Apache-2.0 */
/*
 * definition.h: the normal form, the merge and the digest of task definitions; see LAYERS in zkq-task(5).
 *
 * A layer is a JSON object with some fields of a task. The rules of each field are in its row of codec/task_fields.h.
 * Nothing here validates: an invalid value stays in the result, where the codec refuses it. The functions do not block,
 * never modify the values in a layer, and return new references that share those values. Any thread may call them.
 */
#pragma once

#include "base/members.h"
#include "codec/field_rules.h"
#include "codec/input.h"

extern const struct field_rules definition_fields[KEY_COUNT];

/* Returns the rules of a field, or NULL if there is no such field. */
const struct field_rules *definition_find_field(const char *name);

/* Selects the fields that make up the command. */
bool definition_is_command(const struct field_rules *rules);
/* Replaces the selected fields of "to" by those that "from" has, which may be NULL. Returns "to". */
json_t *definition_replace_fields(json_t *to, const json_t *from, bool (*selects)(const struct field_rules *rules));

/* Like zkq_merge() for two layers, each of which may be NULL. */
json_t *definition_merge(const json_t *below, const json_t *above, int flags);
/*
 * Returns new options in which later ones correct earlier ones. Either may be NULL. "inherited_env" and "override_env"
 * each hold all variables of one source, so they are replaced as a whole. Between "env" and "override_env", the later
 * value of a variable counts, but "env" stays beneath, so that it applies again when "override_env" is replaced.
 */
json_t *definition_correct_options(const json_t *earlier, const json_t *later);
/*
 * Replaces the members "defaults" and "options" of a job, or of a request of task.submit, by "defaults" alone: an array
 * of layers for definition_complete(). With is_job, the fields of the job as a whole move from the layers to holder.
 * Returns NULL, or a static error message.
 */
const char *definition_collect_layers(json_t *holder, bool is_job);
/* Moves the fields that apply to a job as a whole from the object layer to the object moved. */
void definition_move_job_fields(json_t *layer, json_t *moved);
/* Returns the task in its normal form, with the collected layers (or NULL) and its member "directives" applied. */
json_t *definition_complete(const json_t *layers, const json_t *task);
/* Returns a static message if a normal form (or NULL) still has a field that only a layer may have, else NULL. */
const char *definition_find_invalid(const json_t *normal);

/*
 * Computes the SHA-256 of the fields of a task that can change its result. Files count by their names, modes and
 * contents, and standard input by its contents, wherever they are stored. shared is that member of its job, or NULL.
 */
void definition_digest(const json_t *task, const json_t *shared, char hex[SHA256_HEX_SIZE]);
