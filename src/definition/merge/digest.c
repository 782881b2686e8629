/* SPDX-License-Identifier: Apache-2.0 */
/*
 * digest.c: identifies what determines the result of a task.
 *
 * Digests are stored, and compared when a job is retried. The same data must therefore give the same digest whether it
 * is in the task, in its job or in the store, so each form of it is replaced by a checksum.
 */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/sha256.h"
#include "base/words.h"
#include "codec/json.h"
#include "core/util/alloc.h"
#include "definition/merge/definition.h"

/* Gives inline standard input the checksum that it would have in the store, which is that of its piece list. */
static void
put_stdin_checksum(json_t *fields, const char *data, size_t len)
{
	char hex[SHA256_HEX_SIZE], *list;
	size_t list_len;
	FILE *out = xcheck(open_memstream(&list, &list_len));

	for (size_t at = 0; at < len; at += PIECE_MAX) {
		sha256_hex(data + at, MIN(len - at, PIECE_MAX), hex);
		fprintf(out, "%s %zu\n", hex, MIN(len - at, PIECE_MAX));
	}

	if (fclose(out) != 0)
		out_of_memory();
	sha256_hex(list, list_len, hex);
	put_string(fields, "stdin", hex);
	free(list);
}

/* Adds "files" and "stdin" for the task, or the shared data of a job. Returns whether it has files of its own. */
static bool
add_checksums(json_t *fields, const json_t *holder)
{
	json_t *digest = json_object_get(holder, "files_digest");
	json_t *archive = json_object_get(holder, "files_base64");
	bool has_archive = archive != NULL;
	size_t len;
	char *input = get_bytes(holder, "stdin", &len);

	if (input && len)
		put_stdin_checksum(fields, input, len);
	free(input);
	EACH_ITEM (stored, json_object_get(holder, "inputs")) {
		if (has_string(stored, "as", input_kind_name(INPUT_STDIN))) {
			if (get_count(stored, "size"))
				put_string(fields, "stdin", get_string(stored, "sha256"));
		} else if (has_string(stored, "as", input_kind_name(INPUT_FILE))) {
			add_value(ensure_array(fields, "files"), copy_members(json_object(), stored, "name sha256"));
		} else {
			has_archive = true;
			if (!digest)
				add_value(ensure_array(fields, "files"), copy_members(json_object(), stored, "sha256"));
		}
	}

	/* Without a digest, only the same archive is known to have the same files. */
	if (digest || archive)
		json_array_append(ensure_array(fields, "files"), digest ? digest : archive);
	return has_archive || digest;
}

/* Returns whether add_checksums() stands in for the field. */
static bool
is_data_field(const struct field_rules *rules)
{
	/* These belong to the group of the files, but say how the files are used. */
	if (has_prefix(rules->name, "send_each") || strcmp(rules->name, "share") == 0)
		return false;
	return rules->group == GROUP_FILES || rules->group == GROUP_STDIN || rules == &definition_fields[KEY_inputs];
}

/* Returns a new object with what the digest covers. */
static json_t *
select_fields(const json_t *task, const json_t *shared)
{
	json_auto_t *normal = definition_merge(NULL, task, 0);
	json_t *fields = json_object();
	json_t *value;
	const char *name;

	json_object_foreach (normal, name, value) {
		const struct field_rules *rules = definition_find_field(name);

		if (rules && (rules->neutral || is_data_field(rules)))
			continue;
		if (!json_is_false(value))
			json_object_set(fields, name, value);
	}

	json_object_del(fields, "v");
	task_strip_updates(fields);

	const bool has_own_files = add_checksums(fields, normal);
	if (!has_own_files && get_bool(normal, "job_files"))
		add_checksums(fields, shared);
	return fields;
}

void
definition_digest(const json_t *task, const json_t *shared, char hex[SHA256_HEX_SIZE])
{
	json_auto_t *fields = select_fields(task, shared);
	char *text = xcheck(json_dumps(fields, JSON_COMPACT | JSON_SORT_KEYS));

	sha256_hex(text, strlen(text), hex);
	free(text);
}
