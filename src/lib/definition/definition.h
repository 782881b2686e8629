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

/* A task or a layer. It owns its values. */
struct definition {
	json_t *values[KEY_COUNT]; /* NULL = not given; JSON null = removed */
	json_t *unknown;           /* an object with the members that have no row, or NULL */
};

extern const struct field_rules definition_fields[KEY_COUNT];

/* Returns the rules of a field, or NULL if there is no such field. */
const struct field_rules *definition_find_field(const char *name);

/* Like zkq_merge() for two layers, each of which may be NULL. */
json_t *definition_merge(const json_t *below, const json_t *above, int flags);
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
/* Returns an array with the names of the fields in which the digests of two tasks differ, or "files" or "stdin". */
json_t *definition_differences(const json_t *task, const json_t *shared, const json_t *other,
    const json_t *other_shared);
