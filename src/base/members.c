/* SPDX-License-Identifier: Apache-2.0 */
/*
 * members.c: getters and setters for the members of JSON objects.
 */
#include "config.h"

#include "base/members.h"

#include <math.h>
#include <nettle/base64.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/text_line.h"
#include "base/words.h"
#include "core/util/alloc.h"
#include "core/util/date.h"
#include "core/util/json_scan.h"

#define KEY_SIZE 64

const char *
get_string(const json_t *object, const char *key)
{
	return json_string_value(json_object_get(object, key));
}

const char *
get_string_or(const json_t *object, const char *key, const char *absent)
{
	const char *value = get_string(object, key);

	return value ? value : absent;
}

bool
has_any(const json_t *object, const char *key, const char *words)
{
	const char *value = get_string(object, key);

	return value && has_word(words, value);
}

bool
has_string(const json_t *object, const char *key, const char *text)
{
	const char *value = get_string(object, key);

	return value && strcmp(value, text) == 0;
}

char *
get_bytes(const json_t *object, const char *key, size_t *len)
{
	char encoded_key[KEY_SIZE];
	struct base64_decode_ctx decoder;

	snprintf(encoded_key, sizeof encoded_key, "%s_base64", key);
	const char *encoded = get_string(object, encoded_key);
	const json_t *plain = json_object_get(object, key);
	*len = json_string_length(plain);
	if (json_is_string(plain))
		return memcpy(xcalloc(1, *len + 1), json_string_value(plain), *len);
	if (!encoded)
		return NULL;
	*len = BASE64_DECODE_LENGTH(strlen(encoded)); /* Nettle 4 reads the size of the buffer from it */
	char *data = xcalloc(1, *len + 1);
	base64_decode_init(&decoder);
	if (base64_decode_update(&decoder, len, (uint8_t *)data, strlen(encoded), encoded))
		return data;
	free(data);
	*len = 0;
	return NULL;
}

bool
get_bool(const json_t *object, const char *key)
{
	return json_is_true(json_object_get(object, key));
}

int64_t
get_int(const json_t *object, const char *key, int64_t absent)
{
	const json_t *value = json_object_get(object, key);

	return json_is_integer(value) ? json_integer_value(value) : absent;
}

long long
get_count(const json_t *object, const char *key)
{
	return get_int(object, key, 0);
}

json_t *
get_element(const json_t *object, const char *key, size_t index)
{
	return json_array_get(json_object_get(object, key), index);
}

double
get_real(const json_t *object, const char *key)
{
	return json_number_value(json_object_get(object, key));
}

static int64_t
to_thousandths(double value)
{
	return (int64_t)(value * 1000 + (value < 0 ? -0.5 : 0.5));
}

int64_t
get_ms(const json_t *object, const char *key, int64_t absent)
{
	const json_t *value = json_object_get(object, key);
	const double seconds = json_number_value(value);

	/* Round a tiny positive duration up, because 0 often means "no limit". */
	if (seconds > 0 && seconds < 0.001)
		return 1;
	return json_is_number(value) && fabs(seconds) <= THOUSANDTHS_MAX ? to_thousandths(seconds) : absent;
}

int64_t
get_time(const json_t *object, const char *key)
{
	const char *text = get_string(object, key);
	int64_t wall_ms;

	if (!text || !date_parse_time(text, &wall_ms))
		return 0;
	/* Map the epoch and earlier times, which clients use for "long ago", to 1, because 0 means "no time". */
	return wall_ms > 0 ? wall_ms : 1;
}

json_t *
put_value(json_t *object, const char *key, json_t *value)
{
	if (json_object_set_new_nocheck(object, key, value) != 0)
		out_of_memory();
	return value;
}

json_t *
encode_base64(const char *data, size_t len)
{
	char *text = xcalloc(1, BASE64_ENCODE_RAW_LENGTH(len) + 1);

	base64_encode_raw(text, len, (const uint8_t *)data);
	json_t *value = json_string_nocheck(text);
	free(text);
	return value;
}

void
put_bytes(json_t *object, const char *key, const char *data, size_t len)
{
	json_t *text = json_stringn(data, len);
	char encoded_key[KEY_SIZE];

	if (text) {
		put_value(object, key, text);
		return;
	}
	snprintf(encoded_key, sizeof encoded_key, "%s_base64", key);
	put_value(object, encoded_key, encode_base64(data, len));
}

void
put_string(json_t *object, const char *key, const char *text)
{
	if (text)
		put_bytes(object, key, text, strlen(text));
}

void
put_string_or_null(json_t *object, const char *key, const char *text)
{
	if (text)
		put_string(object, key, text);
	else
		put_value(object, key, json_null());
}

/* Returns text as a JSON string. If text is not valid UTF-8, its non-ASCII bytes become question marks. */
static json_t *
readable_string(const char *text)
{
	json_t *value = json_string(text);

	if (value)
		return value;
	char *ascii = xstrdup(text);
	for (char *at = ascii; *at; at++)
		if (*at & 0x80)
			*at = '?';
	value = json_string(ascii);
	free(ascii);
	return value;
}

void
put_format(json_t *object, const char *key, const char *format, ...)
{
	va_list list;

	va_start(list, format);
	char *text = xvasprintf(format, list);
	va_end(list);
	put_value(object, key, readable_string(text));
	free(text);
}

void
put_bool(json_t *object, const char *key, bool value)
{
	put_value(object, key, json_boolean(value));
}

void
put_int(json_t *object, const char *key, int64_t value)
{
	put_value(object, key, json_integer(value));
}

void
add_int(json_t *object, const char *key, int64_t amount)
{
	put_int(object, key, get_int(object, key, 0) + amount);
}

json_t *
ensure_object(json_t *object, const char *key)
{
	json_t *member = json_object_get(object, key);

	return member ? member : put_value(object, key, json_object());
}

json_t *
ensure_array(json_t *object, const char *key)
{
	json_t *member = json_object_get(object, key);

	return member ? member : put_value(object, key, json_array());
}

void
put_real(json_t *object, const char *key, double value)
{
	if (fabs(value) < THOUSANDTHS_MAX)
		put_ms(object, key, to_thousandths(value));
	else
		put_value(object, key, isfinite(value) ? json_real(value) : json_null());
}

void
put_ms(json_t *object, const char *key, int64_t ms)
{
	put_value(object, key, ms % 1000 ? json_real((double)ms / 1000) : json_integer(ms / 1000));
}

void
put_time(json_t *object, const char *key, int64_t wall_ms)
{
	const time_t seconds = (time_t)(wall_ms / 1000);
	char text[64];
	struct tm tm;

	if (wall_ms <= 0 || !gmtime_r(&seconds, &tm))
		return;
	const size_t len = strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S", &tm);
	snprintf(text + len, sizeof text - len, ".%03dZ", (int)(wall_ms % 1000));
	put_value(object, key, json_string_nocheck(text));
}

void
delete_members(json_t *object, const char *names)
{
	for (size_t len; *names; names += len + (names[len] == ' ')) {
		len = strcspn(names, " ");
		json_object_deln(object, names, len);
	}
}

json_t *
parse_json_bytes(const char *text, size_t len, size_t flags, json_error_t *error)
{
	if (!text || !json_scan_too_deep(text, len, JSON_DEPTH_MAX))
		return json_loadb(text, len, flags, error);
	if (error) {
		*error = (json_error_t){ .line = 1, .column = 1 };
		snprintf(error->text, sizeof error->text, "nested more than %d levels deep", JSON_DEPTH_MAX);
	}
	return NULL;
}

json_t *
parse_json_file(const char *text, size_t len, size_t flags, json_error_t *error)
{
	const size_t mark_len = text_line_measure_mark(text, len);
	json_t *value = parse_json_bytes(text + mark_len, len - mark_len, flags, error);
	const char *problem = value ? NULL : text_line_explain(text_line_check_encoding(text, len));

	if (problem)
		snprintf(error->text, sizeof error->text, "%s", problem);
	if (value)
		error->position += (int)mark_len;
	return value;
}

json_t *
parse_json(const char *text, size_t flags, json_error_t *error)
{
	return parse_json_bytes(text, text ? strlen(text) : 0, flags, error);
}

void
put_json(json_t *object, const char *key, const char *text, size_t len)
{
	json_t *value = parse_json_bytes(text, len, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);

	if (value)
		put_value(object, key, value);
	else
		put_bytes(object, key, text, len);
}

json_t *
add_value(json_t *array, json_t *value)
{
	if (json_array_append_new(array, value) != 0)
		out_of_memory();
	return value;
}

void
add_string(json_t *array, const char *text)
{
	add_value(array, readable_string(text));
}

bool
contains_string(const json_t *array, const char *text)
{
	EACH_ITEM (item, array)
		if (json_is_string(item) && strcmp(json_string_value(item), text) == 0)
			return true;
	return false;
}

json_t *
copy_members(json_t *to, const json_t *from, const char *names)
{
	for (size_t len; (len = strcspn(names, " ")) > 0; names += len + (names[len] == ' '))
		json_object_setn(to, names, len, json_object_getn(from, names, len));
	return to;
}

size_t
estimate_memory(const json_t *value)
{
	/* The allocations of Jansson on a 64-bit system, rounded. */
	enum {
		CONTAINER_BYTES = 224,
		SCALAR_BYTES = 80,
		KEY_BYTES = 80
	};
	size_t bytes = CONTAINER_BYTES;
	const json_t *member;
	const char *key;

	if (!json_is_object(value) && !json_is_array(value))
		return SCALAR_BYTES + json_string_length(value);
	for (size_t i = 0; i < json_array_size(value); i++)
		bytes += estimate_memory(json_array_get(value, i));
	json_object_foreach ((json_t *)value, key, member)
		bytes += KEY_BYTES + strlen(key) + estimate_memory(member);
	return bytes;
}

char *
join_command(const json_t *words)
{
	char *line = xstrdup("");

	EACH_ITEM (word, words) {
		char *before = line, *quoted = shell_quote(json_string_value(word));

		line = xasprintf("%s%s%s", before, word_index ? " " : "", quoted);
		free(before);
		free(quoted);
	}
	return line;
}

json_t *
split_list(const char *text)
{
	json_t *items = json_array();
	char *copy = xstrdup(text);

	for (char *rest = copy; rest;)
		add_string(items, strsep(&rest, ","));
	free(copy);
	return items;
}

void
replace_members(json_t *object, json_t *contents)
{
	json_object_clear(object);
	json_object_update_new(object, contents);
}
