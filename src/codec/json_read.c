/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_read.c: parses JSON with jansson and reads typed fields from it.
 */
#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <jansson.h>
#include <math.h>
#include <nettle/base64.h>
#include <stdlib.h>
#include <string.h>

#include "codec/json.h"
#include "codec/json_fields.h"
#include "codec/path.h"
#include "core/util/alloc.h"
#include "core/util/date.h"
#include "core/util/json_scan.h"

#define PARSE_TRIES 3

void
reader_fail(struct reader *reader, const char *key, const char *phrase)
{
	if (!reader->why)
		reader->why = arena_printf(reader->arena, "%s: %s", key, phrase);
}

/*
 * Parses JSON, and aborts if memory runs out. After a failed allocation, jansson may report a syntax error or truncate
 * a string, which would make the caller quarantine a valid task. Our programs prevent this by installing xmalloc().
 * libzkq must not replace the allocator of its host program, so the failure is detected through errno here.
 */
static json_t *
load(const char *data, size_t len, size_t flags, json_error_t *error)
{
	/* Retry, because a successful malloc() may also leave errno set to ENOMEM. */
	for (int tries = 0; tries < PARSE_TRIES; tries++) {
		errno = 0;
		json_t *json = json_loadb(data, len, flags | JSON_REJECT_DUPLICATES, error);
		const bool explained = json || (error->text[0] && json_error_code(error) != json_error_out_of_memory);

		if (errno != ENOMEM && explained)
			return json;
		json_decref(json);
	}
	out_of_memory();
}

const char *
check_depth(struct arena *arena, const char *data, size_t len, int max)
{
	return json_scan_too_deep(data, len, max) ? arena_printf(arena, "nested more than %d levels deep", max) : NULL;
}

json_t *
json_read_parse(struct arena *arena, const char *data, size_t len, const char **why)
{
	json_error_t error;

	/* Check for NUL bytes here, because jansson ignores one after a number. */
	const char *problem =
	    len && memchr(data, '\0', len) ? "not JSON: a NUL byte" : check_depth(arena, data, len, JSON_DEPTH_MAX);
	if (problem) {
		if (why)
			*why = problem;
		return NULL;
	}
	json_t *json = load(data, len, 0, &error);
	if (json || !why)
		return json;
	if (json_error_code(&error) == json_error_null_character)
		*why = arena_printf(arena,
		    "a string contains \\u0000 (line %d, column %d); use a ..._base64 field for data with NUL bytes",
		    error.line, error.column);
	else
		*why = arena_printf(arena, "not JSON: %s (line %d, column %d)", error.text, error.line, error.column);
	return NULL;
}

void
jansson_use_xmalloc(void)
{
	json_set_alloc_funcs(xmalloc, free);
}

void
jansson_set(json_t *object, const char *key, json_t *value)
{
	if (json_object_set_new(object, key, value) != 0)
		out_of_memory();
}

const char *
jansson_format(struct arena *arena, const json_t *json, size_t *len)
{
	const size_t flags = JSON_COMPACT | JSON_REAL_PRECISION(15) | JSON_ENCODE_ANY;

	/* Avoid json_dumps(), whose result comes from an allocator that the host program may have replaced. */
	*len = json_dumpb(json, NULL, 0, flags);
	char *text = arena_alloc(arena, *len + 1);
	if (*len == 0 || json_dumpb(json, text, *len, flags) != *len)
		out_of_memory();
	return text;
}

bool
reader_open(struct reader *reader, struct arena *arena, const char *data, size_t len, int newest)
{
	*reader = (struct reader){ .arena = arena, .data = data, .len = len };
	if (len == 0) {
		reader->why = "empty";
		return false;
	}
	json_t *parsed = json_read_parse(arena, data, len, &reader->why);
	return parsed && reader_open_parsed(reader, arena, data, len, parsed, newest);
}

const char record_too_new[] = "v: written by a newer version of zkq";

bool
reader_open_parsed(struct reader *reader, struct arena *arena, const char *data, size_t len, json_t *parsed, int newest)
{
	*reader = (struct reader){ .arena = arena, .data = data, .len = len, .object = parsed };
	if (!json_is_object(reader->object))
		reader->why = "not a JSON object";
	else if (json_integer_value(json_object_get(parsed, "v")) > newest)
		reader->why = record_too_new;
	else
		read_int(reader, "v", 1, newest, 1);
	if (!reader->why)
		return true;
	json_decref(reader->object);
	reader->object = NULL;
	return false;
}

bool
reader_close(struct reader *reader)
{
	json_decref(reader->object);
	reader->object = NULL;
	return !reader->why;
}

/* Returns the first field that was not read, or NULL. */
static const char *
find_unknown_field(const struct reader *reader)
{
	const struct fields_read *asked = reader->fields_read;
	const char *key;
	json_t *value;

	json_object_foreach (reader->object, key, value) {
		int at = 0;

		while (asked && at < asked->count && strcmp(asked->keys[at], key) != 0)
			at++;
		if (asked && at == asked->count && strcmp(key, "v") != 0) /* reader_open() has read "v" */
			return key;
	}
	return NULL;
}

void
reader_reject_unknown(struct reader *reader, const char *page)
{
	const char *key = find_unknown_field(reader);
	char phrase[80];

	snprintf(phrase, sizeof phrase, "unknown field; see %s", page);
	if (key)
		reader_fail(reader, key, phrase);
}

const char *
read_unknown(struct reader *reader)
{
	size_t len;

	assert(reader->fields_read);
	if (!find_unknown_field(reader))
		return NULL;
	json_auto_t *rest = xcheck(json_copy(reader->object));

	json_object_del(rest, "v");
	for (int i = 0; i < reader->fields_read->count; i++)
		json_object_del(rest, reader->fields_read->keys[i]);
	return jansson_format(reader->arena, rest, &len);
}

json_t *
read_field(struct reader *reader, const char *key)
{
	if (reader->fields_read) {
		assert(reader->fields_read->count <
		    (int)(sizeof reader->fields_read->keys / sizeof *reader->fields_read->keys));
		reader->fields_read->keys[reader->fields_read->count++] = key;
	}
	json_t *field = json_object_get(reader->object, key);

	return field && !json_is_null(field) ? field : NULL;
}

const char *
read_string(struct reader *reader, const char *key)
{
	json_t *field = read_field(reader, key);

	if (!field)
		return NULL;
	if (!json_is_string(field)) {
		reader_fail(reader, key, "must be a string");
		return NULL;
	}
	return arena_copy(reader->arena, json_string_value(field), json_string_length(field));
}

const char *
base64_read(struct arena *arena, const char *text, size_t *len)
{
	const size_t digits = strlen(text);
	size_t decoded = BASE64_DECODE_LENGTH(digits); /* Nettle 4 reads the size of the buffer from it */
	char *bytes = arena_alloc(arena, decoded + 1);
	struct base64_decode_ctx decoder;

	*len = 0;
	/* Reject white space, which nettle would skip. */
	if (digits % 4 != 0 || strpbrk(text, " \t\n\v\f\r"))
		return NULL;
	base64_decode_init(&decoder);
	if (!base64_decode_update(&decoder, &decoded, (uint8_t *)bytes, digits, text) || !base64_decode_final(&decoder))
		return NULL;
	*len = decoded;
	return bytes;
}

const char *
read_base64(struct reader *reader, const char *key, size_t *len)
{
	const char *text = read_string(reader, key);

	*len = 0;
	if (!text)
		return NULL;
	const char *bytes = base64_read(reader->arena, text, len);
	if (!bytes)
		reader_fail(reader, key, "must be base64");
	return bytes;
}

int64_t
read_int(struct reader *reader, const char *key, int64_t least, int64_t most, int64_t absent)
{
	json_t *field = read_field(reader, key);

	if (!field)
		return absent;
	if (json_is_integer(field) && json_integer_value(field) >= least && json_integer_value(field) <= most)
		return json_integer_value(field);
	char phrase[80];
	if (least == most)
		snprintf(phrase, sizeof phrase, "must be %lld", (long long)least);
	else if (most == INT64_MAX)
		snprintf(phrase, sizeof phrase, "must be a whole number of at least %lld", (long long)least);
	else
		snprintf(phrase, sizeof phrase, "must be a whole number from %lld to %lld", (long long)least,
		    (long long)most);
	reader_fail(reader, key, phrase);
	return absent;
}

uint64_t
read_uint(struct reader *reader, const char *key)
{
	return (uint64_t)read_int(reader, key, 0, INT64_MAX, 0);
}

double
read_double(struct reader *reader, const char *key, double least, double absent)
{
	json_t *field = read_field(reader, key);

	if (!field)
		return absent;
	if (json_is_number(field) && isfinite(json_number_value(field)) && json_number_value(field) >= least)
		return json_number_value(field);
	reader_fail(reader, key, "must be a number of at least 0");
	return absent;
}

bool
read_bool(struct reader *reader, const char *key, bool absent)
{
	json_t *field = read_field(reader, key);

	if (field && !json_is_boolean(field))
		reader_fail(reader, key, "must be true or false");
	return field ? json_is_true(field) : absent;
}

int64_t
read_ms(struct reader *reader, const char *key, int64_t absent)
{
	double seconds = read_double(reader, key, 0, -1);

	if (seconds < 0)
		return absent;
	if (seconds > SECONDS_MAX) {
		reader_fail(reader, key, "must be at most 1000000000 seconds");
		return absent;
	}
	return (int64_t)(seconds * 1000 + 0.5);
}

int64_t
read_duration(struct reader *reader, const char *key, bool write_zero, int64_t absent)
{
	json_t *field = read_field(reader, key);

	if (!field)
		return absent;
	double seconds = json_number_value(field); /* 0 if the field is not a number */
	if (json_is_number(field) && seconds >= (write_zero ? 0 : 0.001) && seconds <= SECONDS_MAX)
		return (int64_t)(seconds * 1000 + 0.5);
	reader_fail(reader, key,
	    write_zero ? "must be a number of seconds from 0 to 1000000000"
		       : "must be a number of seconds from 0.001 to 1000000000");
	return absent;
}

int64_t
read_time(struct reader *reader, const char *key)
{
	const char *text = read_string(reader, key);
	int64_t wall_ms = 0;

	if (text && !date_parse_time(text, &wall_ms))
		reader_fail(reader, key, "must be a time such as 2026-11-20T08:31:02.114Z");
	return wall_ms;
}

bool
read_id(struct reader *reader, const char *key, struct task_id *id)
{
	const char *text = read_string(reader, key);

	if (text && id_parse(text, id))
		return true;
	reader_fail(reader, key, text ? "must be a task id" : "missing");
	memset(id, 0, sizeof *id);
	return false;
}

bool
read_object(struct reader *reader, const char *key, struct reader *inner)
{
	json_t *field = read_field(reader, key);

	*inner = (struct reader){ .arena = reader->arena, .object = field };
	if (field && !json_is_object(field)) {
		reader_fail(reader, key, "must be an object");
		return false;
	}
	return field != NULL;
}

void
read_object_end(struct reader *reader, const char *key, const struct reader *inner)
{
	if (inner->why)
		reader_fail(reader, key, inner->why);
}

uint64_t
read_class_hash(struct reader *reader)
{
	const char *class = read_string(reader, "class");

	if (!class || (strlen(class) == 16 && strspn(class, "0123456789abcdef") == 16))
		return class ? strtoull(class, NULL, 16) : 0;
	reader_fail(reader, "class", "must be 16 hexadecimal digits");
	return 0;
}

/* ---- JSON text ---- */

json_t *
value_parse(const char *text, size_t len, size_t *length)
{
	json_error_t error;
	json_t *json = json_scan_too_deep(text, len, JSON_DEPTH_MAX)
	    ? NULL
	    : load(text, len, JSON_DISABLE_EOF_CHECK | JSON_DECODE_ANY, &error);

	*length = json ? (size_t)error.position : 0;
	return json;
}

static size_t
value_length(const char *text, size_t len)
{
	size_t length;

	json_decref(value_parse(text, len, &length));
	return length;
}

const char *
skip_space(const char *text)
{
	return text + strspn(text, " \t\r\n");
}

const char *
value_of(const char *object, size_t object_len, const char *quoted_key, size_t *len)
{
	const char *end = object + object_len;

	for (const char *at = skip_space(object); *at == '{' || *at == ',';) {
		const char *key = skip_space(at + 1);
		const char *value = skip_space(skip_space(key + value_length(key, (size_t)(end - key))) + 1);

		*len = value_length(value, (size_t)(end - value));
		if (strncmp(key, quoted_key, strlen(quoted_key)) == 0)
			return value;
		at = skip_space(value + *len);
	}
	return NULL;
}

char *
one_line(struct arena *arena, const char *text, size_t len)
{
	while (len && strchr(" \t\r\n", text[len - 1]) && text[len - 1])
		len--;
	while (len && strchr(" \t\r\n", text[0]) && text[0]) {
		text++;
		len--;
	}
	char *line = arena_copy(arena, text, len);
	for (size_t i = 0; i < len; i++)
		/* valid JSON never has these inside a string */
		if (line[i] == '\n' || line[i] == '\r' || line[i] == '\t')
			line[i] = ' ';
	return line;
}

bool
is_task_object(struct arena *arena, const char *text, size_t len)
{
	json_t *json = json_read_parse(arena, text, len, NULL);
	bool ok = json_is_object(json) && !json_scan_too_deep(text, len, JSON_TASK_DEPTH_MAX);
	json_decref(json);
	return ok;
}

const char *
read_json(struct reader *reader, const char *key, int type)
{
	const json_t *value = read_field(reader, key);
	size_t len;

	if (!value || (int)json_typeof(value) != type || json_object_size(value) + json_array_size(value) == 0)
		return NULL;
	const char *text = jansson_format(reader->arena, value, &len);
	return json_scan_too_deep(text, len, JSON_PART_DEPTH_MAX) ? NULL : text;
}

void
decode_left_note(struct reader *reader, struct left_note *note)
{
	struct reader inner;

	if (!read_object(reader, "left_files", &inner))
		return;
	read_id(&inner, "id", &note->id);
	note->at_ms = read_time(&inner, "ended");
	read_object_end(reader, "left_files", &inner);
}
