/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_table.c: encodes and decodes records by interpreting tables of struct field.
 */
#include <inttypes.h>
#include <jansson.h>
#include <string.h>

#include "codec/json_fields.h"

/* ---- writing ---- */

static int64_t
number_at(const struct field *field, const void *at)
{
	if (field->type == FIELD_BOOL)
		return *(const bool *)at;
	if (field->type == FIELD_INT)
		return *(const int *)at;
	return field->type == FIELD_UINT ? *(const uint32_t *)at : *(const int64_t *)at;
}

static void
write_number(struct text *text, const struct field *field, const void *at)
{
	const double value = field->type == FIELD_REAL ? *(const double *)at : (double)number_at(field, at);

	const bool unset = value < 0 ? field->least >= 0 : value == 0 && field->absent >= 0 && !field->write_zero;

	if (unset && !field->always)
		return;
	if (field->type == FIELD_REAL)
		text_double(text, field->key, value);
	else if (field->type == FIELD_BOOL)
		text_bool(text, field->key, *(const bool *)at);
	else if (field->type == FIELD_SECONDS || field->type == FIELD_DURATION)
		text_seconds(text, field->key, *(const int64_t *)at);
	else
		text_int(text, field->key, number_at(field, at));
}

static void
write_list(struct text *text, const struct field *field, const char *items, int count)
{
	if (!count)
		return;
	text_key(text, field->key);
	for (int i = 0; i < count; i++) {
		text_append(text, i ? ",{" : "[{");
		fields_write(text, field->fields, items + (size_t)i * field->size);
		text_append(text, "}");
	}
	text_append(text, "]");
}

static void
write_field(struct text *text, const struct field *field, const char *record)
{
	const void *at = record + field->at;
	const int count = field->count_at ? *(const int *)(record + field->count_at) : 0;

	switch (field->type) {
	case FIELD_CUSTOM:
		if (field->write)
			field->write(text, record);
		break;
	case FIELD_STRING:
		text_string(text, field->key, *(const char *const *)at);
		break;
	case FIELD_TIME:
		text_time(text, field->key, *(const int64_t *)at);
		break;
	case FIELD_WORD:
		if (!field->omit_default || *(const unsigned *)at != field->absent)
			text_string(text, field->key, field->word(*(const unsigned *)at));
		break;
	case FIELD_ID:
		text_id(text, field->key, at);
		break;
	case FIELD_RANGES:
		if (field->always || count)
			write_ranges(text, field->key, *(const struct range *const *)at, count);
		break;
	case FIELD_OBJECT:
		text_key(text, field->key);
		text_append(text, "{");
		fields_write(text, field->fields, record);
		text_append(text, "}");
		break;
	case FIELD_LIST:
		write_list(text, field, *(const char *const *)at, count);
		break;
	case FIELD_UNKNOWN:
		text_members(text, *(const char *const *)at);
		break;
	default:
		write_number(text, field, at);
	}
}

void
fields_write(struct text *text, const struct field *fields, const void *record)
{
	for (const struct field *field = fields; field->type != FIELD_END; field++)
		write_field(text, field, record);
}

/* ---- reading ---- */

static int64_t
largest_value(enum field_type type)
{
	if (type == FIELD_INT)
		return INT32_MAX;
	return type == FIELD_UINT ? UINT32_MAX : INT64_MAX;
}

static void
read_number(struct reader *reader, const struct field *field, void *at)
{
	const int64_t largest = largest_value(field->type);
	const int64_t value =
	    read_int(reader, field->key, field->least, field->most ? field->most : largest, field->absent);

	if (field->type == FIELD_INT64)
		*(int64_t *)at = value;
	else
		*(uint32_t *)at = (uint32_t)value;
}

static unsigned
read_word(struct reader *reader, const struct field *field)
{
	const char *text = read_string(reader, field->key);

	for (unsigned value = (unsigned)field->least; text && value <= field->most; value++) {
		const char *word = field->word(value);

		if (word && strcmp(word, text) == 0)
			return value;
	}
	if (text && !field->lenient)
		reader_fail(reader, field->key, field->phrase ? field->phrase : "unknown");
	return (unsigned)field->absent;
}

static void
read_list(struct reader *reader, const struct field *field, void *items, int *count)
{
	json_t *array = read_field(reader, field->key);
	const size_t size = json_array_size(array);
	char *list = size ? arena_alloc(reader->arena, size * field->size) : NULL;

	if (array && (!json_is_array(array) || (field->most && size > (size_t)field->most))) {
		reader_fail(reader, field->key, field->phrase ? field->phrase : "must be an array of objects");
		return;
	}
	*(char **)items = list;
	for (size_t i = 0; i < size; i++) {
		struct reader inner = { .arena = reader->arena, .object = json_array_get(array, i) };

		if (!json_is_object(inner.object))
			reader_fail(reader, field->key, field->phrase ? field->phrase : "must be an array of objects");
		fields_read(&inner, field->fields, list + i * field->size);
		read_object_end(reader, field->key, &inner);
		*count = (int)i + 1;
	}
}

static void
read_row(struct reader *reader, const struct field *field, char *record)
{
	void *at = record + field->at;
	int *count = (int *)(record + field->count_at);
	struct reader inner;

	if (field->required && !read_field(reader, field->key))
		reader_fail(reader, field->key, "missing");
	switch (field->type) {
	case FIELD_CUSTOM:
		if (field->read)
			field->read(reader, record);
		break;
	case FIELD_STRING:
		*(const char **)at = read_string(reader, field->key);
		if (*(const char **)at && field->ok && !field->ok(*(const char **)at))
			reader_fail(reader, field->key, field->phrase);
		break;
	case FIELD_TIME:
		*(int64_t *)at = read_time(reader, field->key);
		break;
	case FIELD_SECONDS:
		*(int64_t *)at = read_ms(reader, field->key, field->absent);
		break;
	case FIELD_DURATION:
		*(int64_t *)at = read_duration(reader, field->key, field->write_zero, field->absent);
		break;
	case FIELD_BOOL:
		*(bool *)at = read_bool(reader, field->key, false);
		break;
	case FIELD_REAL:
		*(double *)at = read_double(reader, field->key, 0, (double)field->absent);
		break;
	case FIELD_WORD:
		*(unsigned *)at = read_word(reader, field);
		break;
	case FIELD_ID:
		read_id(reader, field->key, at);
		break;
	case FIELD_RANGES:
		*(const struct range **)at = read_ranges(reader, field->key, count);
		break;
	case FIELD_OBJECT:
		read_object(reader, field->key, &inner);
		fields_read(&inner, field->fields, record); /* sets the defaults if the object is absent */
		read_object_end(reader, field->key, &inner);
		break;
	case FIELD_LIST:
		read_list(reader, field, at, count);
		break;
	case FIELD_UNKNOWN:
		*(const char **)at = read_unknown(reader);
		break;
	default:
		read_number(reader, field, at);
	}
}

void
fields_read(struct reader *reader, const struct field *fields, void *record)
{
	for (const struct field *field = fields; field->type != FIELD_END; field++)
		read_row(reader, field, record);
}
