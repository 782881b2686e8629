/* SPDX-License-Identifier: Apache-2.0 */
/*
 * spec.c: looks up operations in openapi.json, and converts query parameters.
 *
 * A parameter has two extensions: "x-member" is the member of the request that it sets, if that has another name, and
 * "x-pairs" marks a list of NAME=VALUE that becomes an object, and gives the schema of its values.
 */
#include "config.h"

#include "web/spec.h"

#include <ctype.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "base/duration.h"
#include "base/log.h"
#include "base/size.h"
#include "base/words.h"
#include "core/util/alloc.h"
#include "web/settings.h"

/* The methods of lib/api/console.json. None of them has items. */
#define CONSOLE_METHODS \
	"cluster.history cluster.overview failure.list input.read job.get run.get store.problems task.measure"

static json_t *spec;

bool
spec_load(void)
{
	char *path = xasprintf("%s/openapi.json", settings.data_directory);
	json_error_t error;

	spec = json_load_file(path, 0, &error);
	if (!spec)
		log_error("cannot read the API description: %s; reinstall zkq-web", error.text);
	free(path);
	return spec != NULL;
}

/* Returns the value at a JSON pointer without escapes, or NULL. separator takes the place of the slash. */
static const json_t *
descend(const json_t *value, const char *path, const char *separator)
{
	for (size_t len; value && *path; path += 1 + len) {
		len = strcspn(path + 1, separator);
		value = json_object_getn(value, path + 1, len);
	}
	return value;
}

static const json_t *
dereference(const json_t *value)
{
	const char *reference = get_string(value, "$ref");

	return reference ? descend(spec, reference + strlen("#"), "/") : value;
}

static const json_t *
find_operation(const char *path, const char *verb)
{
	char name[8] = "";

	for (size_t i = 0; verb[i]; i++)
		name[i] = (char)tolower(verb[i]);
	return json_object_get(json_object_get(json_object_get(spec, "paths"), path), name);
}

static const json_t *
find_method(const char *name)
{
	char *path = xasprintf("/%s", name);
	const json_t *operation = find_operation(path, "POST");

	free(path);
	return has_string(operation, "operationId", name) ? operation : NULL;
}

bool
spec_serves_method(const char *name)
{
	return find_method(name) || has_word(CONSOLE_METHODS, name);
}

bool
spec_has_items(const char *name)
{
	const json_t *reply =
	    dereference(descend(find_method(name), "|responses|200|content|application/json|schema", "|"));

	return descend(reply, "/properties/items", "/") != NULL;
}

/* ---- query parameters ---- */

static const json_t *
find_parameter(const json_t *operation, const char *name)
{
	const json_t *parameters = json_object_get(operation, "parameters");

	EACH_ITEM (item, parameters) {
		const json_t *parameter = dereference(item);

		if (has_string(parameter, "in", "query") && has_string(parameter, "name", name))
			return parameter;
	}
	return NULL;
}

/* Holds a description of valid text that is not a constant, until the next parameter is converted. */
static char expectation[160];

static json_t *
convert_number(const json_t *schema, const char *text, const char **expected)
{
	const bool integer = has_string(schema, "type", "integer");
	const json_t *minimum = json_object_get(schema, "minimum"), *maximum = json_object_get(schema, "maximum");
	char *end;
	const double number = integer ? (double)strtoll(text, &end, 10) : strtod(text, &end);

	*expected = integer ? "an integer" : "a number";
	if (!*text || *end || !(fabs(number) <= 0x1p53))
		return NULL;
	if (minimum && maximum)
		snprintf(expectation, sizeof expectation, "%.15g to %.15g", json_number_value(minimum),
		    json_number_value(maximum));
	else
		snprintf(expectation, sizeof expectation, "at %s %.15g", minimum ? "least" : "most",
		    json_number_value(minimum ? minimum : maximum));
	*expected = expectation;
	if ((minimum && number < json_number_value(minimum)) || (maximum && number > json_number_value(maximum)))
		return NULL;
	return number == (double)(json_int_t)number ? json_integer((json_int_t)number) : json_real(number);
}

static json_t *
time_ago(int64_t ms)
{
	const time_t then = MAX(1, time(NULL) - ms / 1000);
	char text[sizeof "2026-11-20T08:30:00Z"];
	struct tm parts;

	return json_stringn(text, strftime(text, sizeof text, "%FT%TZ", gmtime_r(&then, &parts)));
}

/* Returns a new value, or NULL and a description of valid text in *expected. */
static json_t *
convert_value(const json_t *schema, const char *text, const char **expected)
{
	int64_t ms;
	uint64_t bytes;

	if (has_any(schema, "type", "integer number"))
		return convert_number(schema, text, expected);
	if (has_string(schema, "type", "boolean")) {
		*expected = "1, true, 0 or false";
		const bool yes = !*text || has_word("1 true", text);

		return yes || has_word("0 false", text) ? json_boolean(yes) : NULL;
	}
	if (has_string(schema, "format", "zkq-duration")) {
		const char *problem = duration_parse(text, &ms);

		if (!problem)
			return json_real((double)ms / 1000);
		snprintf(expectation, sizeof expectation, "a duration such as 90, 30s or 1h30m (%s)", problem);
		*expected = expectation;
		return NULL;
	}
	/* A duration with a unit means that long ago. libzkq validates all other times. */
	if (has_string(schema, "format", "date-time") && strpbrk(text, "smhd") && !duration_parse(text, &ms))
		return time_ago(ms);
	if (has_string(schema, "format", "zkq-size")) {
		*expected = "a size such as 512M or 16G";
		return size_parse(text, &bytes) ? NULL : json_integer((json_int_t)bytes);
	}
	*expected = "UTF-8 text";
	return json_string(text);
}

/* Returns NULL, or a description of valid text. */
static const char *
add_parameter(json_t *request, const json_t *parameter, const char *text)
{
	const char *member = get_string(parameter, json_object_get(parameter, "x-member") ? "x-member" : "name");
	const json_t *schema = json_object_get(parameter, "schema"), *pairs = json_object_get(parameter, "x-pairs");
	const json_t *items = json_object_get(schema, "items");
	const char *expected = NULL, *equals = strchr(text, '=');

	if (pairs && !equals)
		return "NAME=VALUE";
	if (!items && json_object_get(request, member))
		return "the parameter only once";
	json_t *value;
	if (pairs)
		value = convert_value(pairs, equals + 1, &expected);
	else
		value = convert_value(items ? items : schema, text, &expected);
	if (!value)
		return expected;
	if (pairs && json_object_setn_new(ensure_object(request, member), text, (size_t)(equals - text), value))
		return "UTF-8 text";
	if (items && !pairs)
		add_value(ensure_array(request, member), value);
	if (!items)
		put_value(request, member, value);
	return NULL;
}

bool
spec_read_query(struct exchange *exchange, const char *path)
{
	const json_t *operation = find_operation(path, http_method(exchange->http));
	const char *name, *text;

	for (int i = 0; (name = http_query_at(exchange->http, i, &text)); i++) {
		const json_t *parameter = find_parameter(operation, name);

		if (exchange->login[0] && strcmp(name, "ticket") == 0)
			continue;
		if (!parameter)
			return exchange_fail(exchange, "Usage",
			    "%s /v1%s has no query parameter '%.80s'; see zkq-http(7)", http_method(exchange->http),
			    path, name);
		const char *expected = add_parameter(exchange->parameters, parameter, text);
		if (expected)
			return exchange_fail(exchange, "Usage", "invalid query parameter %s='%.80s': expected %s", name,
			    text, expected);
	}
	return true;
}
