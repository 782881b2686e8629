/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_left.c: JSON for the left files of a result (core/model/left_files.h).
 */
#include <jansson.h>

#include "codec/json_fields.h"

#define KEY "left_files"

static void
write_names(struct text *text, const void *record)
{
	const struct left_files *left = record;
	int count = 0;

	while (count < LEFT_NAMES_MAX && left->names[count])
		count++;
	if (count > 0)
		text_strings(text, "names", left->names, count);
}

static void
read_names(struct reader *reader, void *record)
{
	struct left_files *left = record;
	const json_t *names = read_field(reader, "names");

	for (size_t i = 0; i < LEFT_NAMES_MAX && json_is_string(json_array_get(names, i)); i++)
		left->names[i] = arena_string(reader->arena, json_string_value(json_array_get(names, i)));
}

static const struct field left_fields[] = { FIELD(left_files, "count", count), OWN(write_names, read_names),
	FIELD(left_files, "directory", directory), SECONDS(left_files, "keep_seconds", keep_ms),
	FIELD(left_files, "stage", stage), FIELD(left_files, "script", is_script), FIELD(left_files, "call", is_call),
	FIELD(left_files, "has_cwd", has_cwd), FIELD(left_files, "members", members),
	FIELD(left_files, "member", member), FIELD(left_files, "worker", worker), END };

void
encode_left_files(struct text *text, const void *record)
{
	const struct left_files *left = ((const struct rec_result *)record)->outcome.left_files;

	if (!left)
		return;
	text_key(text, KEY);
	text_append(text, "{");
	fields_write(text, left_fields, left);
	text_append(text, "}");
}

void
decode_left_files(struct reader *reader, void *record)
{
	struct reader inner;

	if (!read_object(reader, KEY, &inner))
		return;
	struct left_files *left = arena_alloc(reader->arena, sizeof *left);

	fields_read(&inner, left_fields, left);
	read_object_end(reader, KEY, &inner);
	((struct rec_result *)record)->outcome.left_files = left;
}
