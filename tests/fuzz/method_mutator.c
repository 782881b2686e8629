/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Changes the inputs of fuzz_method.c for libFuzzer. Changed bytes are rarely JSON, so this changes values instead. It
 * takes names from the tables of methods and of task fields, so the search also covers those that the corpus lacks.
 */
#include "config.h"

#include <string.h>

#include "codec/task_fields.h"
#include "core/util/rng.h"
#include "fuzz.h"
#include "lib/api/api.h"

#ifdef __clang__
#pragma clang attribute push(__attribute__((no_sanitize("coverage"))), apply_to = function)
#endif

#define STRING_MAX 1100   /* above most limits on the length of a string */
#define REMEMBERED_MAX 16 /* values for each name */

size_t LLVMFuzzerMutate(uint8_t *data, size_t size, size_t max_size) __attribute__((weak));
size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t max_size, unsigned seed);

#define NAME(key, ...) #key,
static const char *const field_names[] = { TASK_FIELDS(NAME, NAME, NAME, NAME) TASK_START_FIELDS(NAME, NAME) };

static const char *const special_values[] = { "null", "true", "false", "0", "1", "-1", "2", "1000", "0.0001", "1e300",
	"-1e300", "2147483647", "4294967296", "9223372036854775807", "-9223372036854775808", "\"\"", "\"a\"",
	"\"a\\u0000b\"", "\"\\u20ac\"", "\"{}\"", "\"../a\"", "\"/w==\"", "\"${zkq:A}\"", "\"@failed\"", "\"@running\"",
	"\"@job\"", "\"@ended\"", "\"@ended[*]\"", "\"@last\"", "\"@0\"", "\"9999-12-31T23:59:59Z\"",
	"\"1970-01-01T00:00:01Z\"", "[]", "[null]", "[1]", "[\"a\"]", "[\"\"]", "[[]]", "[{}]", "{}", "{\"a\":null}",
	"{\"a\":\"b\"}", "{\"\":1}", "{\"a\":{}}" };

#define PICK(array) (array)[pick(sizeof(array) / sizeof *(array))]

static struct rng rng;
static json_t *remembered; /* for each name of a member, values that it has had in the corpus */

static size_t
pick(size_t count)
{
	return count ? rng_below(&rng, count) : 0;
}

/* Returns NULL if the object is empty. */
static const char *
pick_key(json_t *object)
{
	void *iterator = json_object_iter(object);

	for (size_t skipped = pick(json_object_size(object)); skipped > 0; skipped--)
		iterator = json_object_iter_next(object, iterator);
	return json_object_iter_key(iterator);
}

static void
remember(const char *key, const json_t *value)
{
	json_t *values = ensure_array(remembered, key);

	if (json_array_size(values) == REMEMBERED_MAX)
		json_array_remove(values, pick(REMEMBERED_MAX));
	add_value(values, json_deep_copy(value));
}

/* Appends the arrays and objects within value to containers, and remembers some of their members. */
static void
collect_containers(json_t *value, json_t *containers)
{
	const char *key;
	json_t *member;

	if (json_is_array(value) || json_is_object(value))
		json_array_append(containers, value);
	EACH_ITEM (element, value)
		collect_containers(element, containers);
	json_object_foreach (value, key, member) {
		if (!json_object_get(remembered, key) || pick(REMEMBERED_MAX) == 0)
			remember(key, member);
		collect_containers(member, containers);
	}
}

/* Returns NULL if the result is not UTF-8. */
static json_t *
change_string(const json_t *old)
{
	char text[STRING_MAX];
	size_t len = json_string_length(old);

	if (len == 0 || len > sizeof text)
		return NULL;
	memcpy(text, json_string_value(old), len);
	if (pick(6) > 0)
		return json_stringn(text, LLVMFuzzerMutate((uint8_t *)text, len, sizeof text));
	/* A message that truncates the string may split a character. */
	const char *filler = pick(2) ? "aaa" : "\u20ac";
	for (const size_t wanted = pick(sizeof text); len + strlen(filler) <= wanted; len += strlen(filler))
		memcpy(text + len, filler, strlen(filler));
	return json_stringn(text, len);
}

/* Returns a new value for a member with this name. old may be NULL. */
static json_t *
make_value(const char *key, const json_t *old)
{
	const json_t *known = json_object_get(remembered, key);
	json_t *value = NULL;

	if (json_is_string(old) && pick(2))
		value = change_string(old);
	else if (known && pick(3))
		value = json_deep_copy(json_array_get(known, pick(json_array_size(known))));
	return value ? value : json_loads(PICK(special_values), JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
}

static void
change_array(json_t *array)
{
	const size_t i = pick(json_array_size(array));
	const json_t *old = json_array_get(array, i);

	if (!old)
		add_value(array, make_value("", NULL));
	else if (pick(4) == 0)
		add_value(array, json_deep_copy(old));
	else if (pick(4) == 0)
		json_array_remove(array, i);
	else
		json_array_set_new(array, i, make_value("", old));
}

static const char *
pick_parameter(const struct method *method)
{
	size_t count = 0;

	while (method->params && method->params[count].name)
		count++;
	const size_t i = pick(count + 1);
	return i < count ? method->params[i].name : "timeout_seconds";
}

/* method is NULL unless the object is its request. */
static void
change_object(json_t *object, const struct method *method)
{
	const char *key = pick(2) ? pick_key(object) : NULL;

	if (key && pick(4) == 0) {
		json_object_del(object, key);
		return;
	}
	if (!key && method)
		key = pick_parameter(method);
	if (!key && pick(3) == 0)
		key = pick_key(remembered);
	if (!key)
		key = PICK(field_names);
	put_value(object, key, make_value(key, json_object_get(object, key)));
}

static json_t *
make_call(void)
{
	size_t count = 0;

	while (methods[count])
		count++;
	const struct method *method = methods[pick(count)];
	json_t *request = json_object();
	for (const struct param *param = method->params; param && param->name; param++)
		if (param->required || strcmp(param->name, "ids") == 0)
			put_value(request, param->name, make_value(param->name, NULL));
	return json_pack("[so]", method->name, request);
}

static void
change_calls(json_t *calls)
{
	const size_t i = pick(json_array_size(calls));
	const char *name = json_string_value(json_array_get(json_array_get(calls, i), 0));
	json_t *request = json_array_get(json_array_get(calls, i), 1);
	json_auto_t *containers = json_array();

	collect_containers(request, containers);
	json_t *chosen = json_array_get(containers, pick(json_array_size(containers)));
	if (!name || !chosen || pick(40) == 0)
		add_value(calls, make_call());
	else if (json_array_size(calls) > 1 && pick(10) == 0)
		json_array_remove(calls, i);
	else if (json_is_array(chosen))
		change_array(chosen);
	else
		change_object(chosen, chosen == request ? method_find(name) : NULL);
}

size_t
LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t max_size, unsigned seed)
{
	json_auto_t *parsed = json_loadb((const char *)data, size, JSON_ALLOW_NUL, NULL);
	json_auto_t *calls = json_is_array(parsed) ? json_incref(parsed) : json_array();

	if (!remembered)
		remembered = json_object();
	rng_seed(&rng, seed);
	change_calls(calls);
	if (json_dumpb(calls, NULL, 0, JSON_COMPACT) > max_size)
		return size;
	return json_dumpb(calls, (char *)data, max_size, JSON_COMPACT);
}

#ifdef __clang__
#pragma clang attribute pop
#endif
