/* SPDX-License-Identifier: Apache-2.0 */
/*
 * members.h: reads and writes the members of JSON objects, in the conventions of the API: durations are numbers of
 * seconds, times are RFC 3339 strings in UTC, and text that is not UTF-8 becomes a member "KEY_base64".
 *
 * Getters accept a NULL object, and treat a member of another type as absent. Setters abort if memory runs out.
 */
#pragma once

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

/* Loops over an array, which may be NULL. Declares the borrowed element item, and its position item_index. */
#define EACH_ITEM(item, array) \
	for (json_t * item, *item##_array = (json_t *)(array); item##_array; item##_array = NULL) \
		for (size_t item##_index = 0; (item = json_array_get(item##_array, item##_index)); item##_index++)

/* Above this value, a double cannot represent three decimal places. */
#define THOUSANDTHS_MAX INT64_C(9000000000000)

/* Use these in place of json_loads() and json_loadb(). They also refuse nesting beyond JSON_DEPTH_MAX (json_scan.h). */
json_t *parse_json(const char *text, size_t flags, json_error_t *error);
json_t *parse_json_bytes(const char *text, size_t len, size_t flags, json_error_t *error);
/*
 * Like parse_json_bytes(), for text that a user may have saved in an editor: skips a UTF-8 byte order mark, which
 * error->position includes, and names UTF-16 in error->text. error must not be NULL.
 */
json_t *parse_json_file(const char *text, size_t len, size_t flags, json_error_t *error);

/* Returns a borrowed string, or NULL. */
const char *get_string(const json_t *object, const char *key);
const char *get_string_or(const json_t *object, const char *key, const char *absent);
/* Returns whether the member is the given string. */
bool has_string(const json_t *object, const char *key, const char *text);
/* Returns whether the member is one of the words, which are separated by spaces. */
bool has_any(const json_t *object, const char *key, const char *words);
/* Returns whether the array has the given string. */
bool contains_string(const json_t *array, const char *text);
/* Returns a copy of KEY or the decoded KEY_base64, with a NUL appended, or NULL. The caller frees it. */
char *get_bytes(const json_t *object, const char *key, size_t *len);
bool get_bool(const json_t *object, const char *key);
int64_t get_int(const json_t *object, const char *key, int64_t absent);
/* Returns an integer member in the type that printf() and json_pack() take, or 0 if it is absent. */
long long get_count(const json_t *object, const char *key);
/* Returns a borrowed element of an array member, or NULL. */
json_t *get_element(const json_t *object, const char *key, size_t index);
/* Returns a number member, or 0 if it is absent. */
double get_real(const json_t *object, const char *key);
/* Reads a number of seconds and returns milliseconds. A value beyond THOUSANDTHS_MAX seconds counts as absent. */
int64_t get_ms(const json_t *object, const char *key, int64_t absent);
/* Returns milliseconds since 1970, or 0 if the member is absent or is not a valid time. */
int64_t get_time(const json_t *object, const char *key);

/* Sets a member. Takes ownership of value, and returns it as a borrowed reference. */
json_t *put_value(json_t *object, const char *key, json_t *value);
/* Sets a string member, or omits it if text is NULL. */
void put_string(json_t *object, const char *key, const char *text);
void put_string_or_null(json_t *object, const char *key, const char *text);
/* Sets a member to a printf-formatted message. If it is not valid UTF-8, non-ASCII bytes become question marks. */
void put_format(json_t *object, const char *key, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* Returns a new string. */
json_t *encode_base64(const char *data, size_t len);
/* Sets KEY to len bytes as a string, or KEY_base64 if they are not valid UTF-8. */
void put_bytes(json_t *object, const char *key, const char *data, size_t len);
void put_bool(json_t *object, const char *key, bool value);
void put_int(json_t *object, const char *key, int64_t value);
/* Adds to an integer member, which counts as 0 if it is absent. */
void add_int(json_t *object, const char *key, int64_t amount);
/* These return a borrowed member. If it is absent, it is first set to an empty object or array. */
json_t *ensure_object(json_t *object, const char *key);
json_t *ensure_array(json_t *object, const char *key);
/* Rounds to three decimal places. A value that is not finite becomes null. */
void put_real(json_t *object, const char *key, double value);
/* Writes milliseconds as a number of seconds. */
void put_ms(json_t *object, const char *key, int64_t ms);
/* Writes "2026-11-20T08:41:07.123Z". Omits the member unless wall_ms is positive. */
void put_time(json_t *object, const char *key, int64_t wall_ms);
/* Copies the members that exist. Their names are separated by spaces. Returns to. */
json_t *copy_members(json_t *to, const json_t *from, const char *names);
/* Removes the members whose names are in the list. */
void delete_members(json_t *object, const char *names);
/* Embeds JSON text. If the text is not valid JSON, it is stored as with put_bytes(). */
void put_json(json_t *object, const char *key, const char *text, size_t len);

/* Appends to an array. Takes ownership of value, and returns it as a borrowed reference. */
json_t *add_value(json_t *array, json_t *value);
/* Appends a string to an array. Bytes that are not UTF-8 are replaced by question marks. */
void add_string(json_t *array, const char *text);

/* Estimates the bytes of memory that a deep copy of the value would take. value may be NULL. */
size_t estimate_memory(const json_t *value);
/* Returns an array of strings as a command line that is safe to paste into a shell. The caller frees it. */
char *join_command(const json_t *words);
/* Returns a new array of the strings that commas separate in text. */
json_t *split_list(const char *text);

/* Replaces all members of an object by those of contents, of which it takes ownership. */
void replace_members(json_t *object, json_t *contents);
