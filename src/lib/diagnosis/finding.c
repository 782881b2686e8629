/* SPDX-License-Identifier: Apache-2.0 */
/*
 * finding.c: expands the templates of a finding into its JSON item.
 *
 * Templates are constants of check_*.c, so their syntax is not validated. Values are printed, and never expanded.
 */
#include "config.h"

#include "lib/diagnosis/finding.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"

json_t *
finding_text(const char *text)
{
	if (!text)
		return json_null();

	/* Unlike json_string(), add_string() accepts text that is not UTF-8. */
	json_auto_t *array = json_array();
	add_string(array, text);
	return json_incref(json_array_get(array, 0));
}

static void
print_duration(FILE *out, double seconds)
{
	if (seconds >= 2 * 86400)
		fprintf(out, "%lld days", (long long)(seconds / 86400));
	else if (seconds >= 2 * 3600)
		fprintf(out, "%lld h", (long long)(seconds / 3600));
	else if (seconds >= 10 * 60)
		fprintf(out, "%lld min", (long long)(seconds / 60));
	else
		fprintf(out, "%.1f s", seconds);
}

/* Returns the value for the placeholder at "{", or NULL. A member of the subject is added to values. */
static const json_t *
look_up(json_t *values, const json_t *subject, const char *placeholder)
{
	const char *name = placeholder + 1;
	const size_t len = strcspn(name, "|}");
	json_t *value = json_object_getn(values, name, len);

	if (value)
		return value;
	value = json_object_getn(subject, name, len);
	if (value)
		json_object_setn(values, name, len, value);
	return value;
}

static void
print_placeholder(FILE *out, const json_t *value, const char *placeholder)
{
	const char *end = strpbrk(placeholder, "|}");
	const char *unit = strstr(placeholder, "_seconds}");

	if (*end == '|') {
		const char *singular = end + 1;
		const char *plural = strchr(singular, '|') + 1;
		const char *word = json_number_value(value) == 1 ? singular : plural;

		fprintf(out, "%.*s", (int)strcspn(word, "|}"), word);
	} else if (unit && unit < end) {
		print_duration(out, json_number_value(value));
	} else if (json_is_number(value)) {
		fprintf(out, "%.0f", json_number_value(value));
	} else {
		fputs(json_is_string(value) ? json_string_value(value) : "?", out);
	}
}

static void
put_template(json_t *item, const char *key, const char *template, json_t *values, const json_t *subject)
{
	char *text;
	size_t size;
	FILE *out = xcheck(open_memstream(&text, &size));

	for (const char *at = template; *at; at++) {
		if (*at == '{') {
			print_placeholder(out, look_up(values, subject, at), at);
			at = strchr(at, '}');
		} else if (*at == '<') {
			const json_t *first = look_up(values, subject, strchr(at, '{'));

			if (!json_is_string(first) && json_number_value(first) == 0)
				at = strchr(at, '>');
		} else if (*at != '>') {
			fputc(*at, out);
		}
	}

	fclose(out);
	put_format(item, key, "%s", text);
	free(text);
}

void
finding_report(const struct checker *checker, const struct finding *finding)
{
	static const char *const levels[] = { "ok", "note", "warning", "error" };
	json_t *item = add_value(checker->findings, json_object());
	json_t *values = json_object();

	for (size_t i = 0; i < sizeof finding->values / sizeof *finding->values && finding->values[i].name; i++)
		put_value(values, finding->values[i].name, finding->values[i].value);
	put_string(item, "level", levels[finding->level]);
	put_string(item, "check", checker->check);
	put_string(item, "code", finding->code);
	put_bool(item, "setup", checker->setup || finding->setup);
	put_template(item, "object", finding->what, values, finding->subject);
	put_template(item, "value", finding->value, values, finding->subject);
	if (finding->next)
		put_template(item, "next", finding->next, values, finding->subject);
	put_value(item, "values", values);
}
