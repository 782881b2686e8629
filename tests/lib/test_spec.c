/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the table of methods with openapi.json and console.json. tests/cli/schema.py validates the replies. */
#include "config.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "lib/api/api.h"
#include "lib/reader/filter.h"
#include "tests/lib/fixture.h"

static json_t *spec; /* openapi.json with the additions of console.json */

/* Follows a path of members that are separated by spaces. */
static json_t *
descend(json_t *value, const char *path, const char *separator)
{
	for (; *path; path += strspn(path, separator)) {
		value = json_object_getn(value, path, strcspn(path, separator));
		path += strcspn(path, separator);
	}
	return value;
}

static json_t *
dereference(json_t *schema)
{
	const char *reference = get_string(schema, "$ref");

	return reference ? descend(spec, reference + strlen("#/"), "/") : schema;
}

static bool
is_required(const json_t *request, const char *name)
{
	const json_t *required = json_object_get(request, "required");

	for (size_t i = 0; i < json_array_size(required); i++)
		if (strcmp(json_string_value(json_array_get(required, i)), name) == 0)
			return true;
	return false;
}

/* Returns whether the schema has the restrictions of the parameter. */
static bool
has_restrictions(const json_t *schema, const struct param *param)
{
	if (param->type == PARAM_INTEGER)
		return get_int(schema, "minimum", -1) == param->min &&
		    get_int(schema, "maximum", INT64_MAX) == param->max;
	if (param->type == PARAM_SECONDS || param->type == PARAM_DURATION)
		return get_ms(schema, "maximum", 0) == (param->max ? param->max : THOUSANDTHS_MAX * 1000);
	if (param->type == PARAM_STRINGS)
		schema = json_object_get(schema, "items");
	if (param->check == check_queue_name)
		return has_string(schema, "pattern", "^[a-z0-9][a-z0-9_-]{0,31}$");
	if (param->check == check_worker_name)
		return has_string(schema, "pattern", "^[A-Za-z0-9][A-Za-z0-9_-]{0,63}$");
	if (param->check == check_remark)
		return get_int(schema, "maxLength", 0) == REMARK_MAX;
	return json_object_get(schema, "enum") || !(param->words || param->check == check_state);
}

static json_t *
find_method(json_t *document, const char *name)
{
	char path[PATH_BUFFER];
	json_t *library_only = json_object_get(json_object_get(document, "x-library-methods"), name);

	snprintf(path, sizeof path, "paths /%s post", name);
	return library_only ? library_only : descend(document, path, " ");
}

static bool
has_type(const json_t *schema, enum param_type type)
{
	static const char *const types[] = { [PARAM_ARRAY] = "array",
		[PARAM_BOOLEAN] = "boolean",
		[PARAM_BYTES] = "string",
		[PARAM_INTEGER] = "integer",
		[PARAM_OBJECT] = "object",
		[PARAM_SECONDS] = "number",
		[PARAM_STRING] = "string",
		[PARAM_STRINGS] = "array",
		[PARAM_TIME] = "string" };
	json_auto_t *duration = json_pack("[ss]", "number", "string");

	if (type == PARAM_DURATION)
		return json_equal(json_object_get(schema, "type"), duration);
	return has_string(schema, "type", types[type]);
}

static void
compare_method(const struct method *method)
{
	json_t *operation = find_method(spec, method->name);
	json_t *request = descend(operation, "requestBody content application/json schema", " ");
	json_t *members = json_object_get(request, "properties");
	size_t count = 1; /* timeout_seconds */
	const char *name;
	json_t *member;

	json_object_foreach (members, name, member)
		count += get_bool(member, "x-web");
	ck_assert_msg(has_string(operation, "operationId", method->name), "openapi.json lacks %s", method->name);
	for (const struct param *param = method->params; param && param->name; param++, count++) {
		ck_assert_msg(has_type(dereference(json_object_get(members, param->name)), param->type),
		    "%s: openapi.json lacks %s, or has another type", method->name, param->name);
		ck_assert_msg(has_restrictions(dereference(json_object_get(members, param->name)), param),
		    "%s: openapi.json allows other values for %s", method->name, param->name);
		ck_assert_msg(is_required(request, param->name) == param->required, "%s: is %s required?", method->name,
		    param->name);
	}
	ck_assert_msg(json_object_size(members) == count, "%s: openapi.json has other parameters", method->name);
	json_t *response = dereference(descend(operation, "responses 200 content application/json schema", " "));
	ck_assert_msg(!descend(response, "properties items", " ") == !method->items, "%s: does it have items?",
	    method->name);
}

static json_t *
load(const char *name)
{
	const char *source = getenv("top_srcdir");
	char path[PATH_BUFFER];

	snprintf(path, sizeof path, "%s/src/lib/api/%s", source ? source : "..", name);
	json_t *document = json_load_file(path, JSON_REJECT_DUPLICATES, NULL);
	ck_assert_msg(document, "cannot load %s", path);
	return document;
}

START_TEST(every_method_is_described)
{
	json_t *console = load("console.json"), *item;
	size_t count = 0;
	const char *name;

	spec = load("openapi.json");
	ck_assert_int_eq(json_object_update_recursive(spec, console), 0);
	for (; methods[count]; count++)
		compare_method(methods[count]);
	compare_method(&method_cluster_watch);
	count++;
	count -= json_object_size(json_object_get(spec, "x-library-methods"));
	/* The other paths are the resources of the HTTP API. */
	json_object_foreach (json_object_get(spec, "paths"), name, item)
		count -= strchr(name, '.') && json_object_get(item, "post");
	ck_assert_uint_eq(count, 0);
	json_decref(console);
	json_decref(spec);
}
END_TEST

START_TEST(console_is_not_published)
{
	json_t *published = load("openapi.json");

	for (const struct method *const *each = methods; *each; each++) {
		const struct method *method = *each;
		json_t *operation = find_method(published, method->name);
		json_t *members = descend(operation, "requestBody content application/json schema properties", " ");

		ck_assert_msg(!operation == method->console, "%s is described in the wrong file", method->name);
		for (const struct param *param = method->params; operation && param && param->name; param++)
			ck_assert_msg(!json_object_get(members, param->name) == param->console,
			    "%s of %s is described in the wrong file", param->name, method->name);
	}
	json_decref(published);
}
END_TEST

int
main(void)
{
	return RUN_TESTS("spec", every_method_is_described, console_is_not_published);
}
