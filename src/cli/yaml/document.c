/* SPDX-License-Identifier: Apache-2.0 */
/*
 * document.c: converts the events of libyaml to JSON values.
 */
#include "config.h"

#include "cli/yaml/document.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <yaml.h>

#include "base/conf.h"
#include "base/exit_codes.h"
#include "base/words.h"
#include "base/yaml_text.h"
#include "cli/common/local_files.h"
#include "core/util/alloc.h"
#include "core/util/utf8.h"

#define DEPTH_MAX 16         /* twice what the format needs; libyaml takes quadratic time for deep nesting */
#define BYTES_MAX (16 << 20) /* of the text, and of the values after aliases are expanded */
#define VALUE_BYTES 32       /* counted for each value, so that BYTES_MAX also limits their number */
#define MERGE_KEY "<<"

struct reader {
	yaml_parser_t parser;
	yaml_event_t event;
	FILE *in;
	const char *name, *head;
	size_t text_bytes, value_bytes;
	bool in_key;      /* "null" is the name of an option */
	json_t *anchors;  /* by name: {"value", "bytes"} */
	json_t *location; /* of the event */
};

/* By the address of a mapping: {"keys": their locations, "mapping": a reference, so that the address stays unique}. */
static json_t *mappings;

static json_t *
find_locations(const json_t *mapping)
{
	char address[32];

	if (!mappings)
		mappings = json_object();
	snprintf(address, sizeof address, "%p", (const void *)mapping);
	json_t *entry = ensure_object(mappings, address);
	json_object_set(entry, "mapping", (json_t *)mapping);
	return ensure_object(entry, "keys");
}

const char *
document_locate(const json_t *mapping, const char *key)
{
	return get_string_or(find_locations(mapping), key, "the command line");
}

int
document_fail(const char *location, const char *key, const char *format, ...)
{
	va_list list;

	va_start(list, format);
	char *problem = xvasprintf(format, list);
	va_end(list);
	const char *previous = cli_set_location(location);
	const int code = key ? cli_option_error(key, "%s", problem) : cli_usage("%s", problem);
	cli_set_location(previous);
	free(problem);
	return code;
}

/* ---- reading ---- */

static int
on_read(void *context, unsigned char *buffer, size_t size, size_t *len)
{
	struct reader *reader = context;

	*len = strnlen(reader->head, size);
	memcpy(buffer, reader->head, *len);
	reader->head += *len;
	if (*len == 0)
		*len = fread(buffer, 1, size, reader->in);
	reader->text_bytes += *len;
	return !ferror(reader->in) && reader->text_bytes <= BYTES_MAX;
}

static int
reject(const struct reader *reader, const char *problem)
{
	return document_fail(json_string_value(reader->location), NULL, "%s", problem);
}

static int
next_event(struct reader *reader)
{
	const yaml_parser_t *parser = &reader->parser;

	yaml_event_delete(&reader->event);
	const bool valid = yaml_parser_parse(&reader->parser, &reader->event);
	/* The scanner notices a missing quote or colon only on a later line. */
	const yaml_mark_t problem =
	    parser->error == YAML_SCANNER_ERROR && parser->context ? parser->context_mark : parser->problem_mark;
	char *location = xasprintf("%s, line %zu", reader->name, (valid ? reader->event.start_mark : problem).line + 1);

	json_decref(reader->location);
	reader->location = json_string_nocheck(location);
	free(location);
	if (reader->text_bytes > BYTES_MAX || reader->value_bytes > BYTES_MAX)
		return document_fail(reader->name, NULL, "larger than 16 MiB, counting each use of an alias");
	if (valid)
		return 0;
	if (ferror(reader->in))
		return cli_fail_file(EXIT_IO, "read", reader->name);
	if (parser->error == YAML_MEMORY_ERROR)
		out_of_memory();
	if (parser->error == YAML_READER_ERROR)
		return document_fail(reader->name, NULL, "%s at byte %zu; save the file as UTF-8 text", parser->problem,
		    parser->problem_offset);
	return document_fail(json_string_value(reader->location), NULL,
	    "invalid YAML: %s; indent with spaces, and quote a value that contains ': ' or begins with one of *@{[",
	    parser->problem);
}

static int
read_scalar(struct reader *reader, json_t **value)
{
	const char *text = (char *)reader->event.data.scalar.value, *tag = (char *)reader->event.data.scalar.tag;
	size_t len = reader->event.data.scalar.length;

	reader->value_bytes += len;
	if (!tag || strcmp(tag, YAML_STR_TAG) == 0) {
		const bool is_plain = !tag && reader->event.data.scalar.style == YAML_PLAIN_SCALAR_STYLE;
		const bool is_null = is_plain && (len == 0 || (!reader->in_key && has_word(NULL_WORDS, text)));

		*value = is_null ? json_null() : json_stringn_nocheck(text, len);
		return 0;
	}
	if (strcmp(tag, BINARY_TAG) != 0)
		return reject(reader, "YAML tags are not supported; quote a value that begins with '!'");
	json_auto_t *encoded = json_pack("{ss}", "data_base64", text);
	char *data = get_bytes(encoded, "data", &len);
	*value = json_stringn_nocheck(data, len);
	free(data);
	return *value ? 0 : reject(reader, "!!binary requires Base64");
}

static int read_value(struct reader *reader, int depth, json_t **value);

static int
read_sequence(struct reader *reader, int depth, json_t *sequence)
{
	int code = 0;

	while (code == 0 && (code = next_event(reader)) == 0 && reader->event.type != YAML_SEQUENCE_END_EVENT) {
		json_auto_t *item = NULL;

		code = read_value(reader, depth, &item);
		json_array_append(sequence, item);
	}
	return code;
}

static int
merge_mappings(json_t *mapping)
{
	json_t *value = json_object_get(mapping, MERGE_KEY);
	json_auto_t *sources = json_is_array(value) ? json_incref(value) : json_pack("[O*]", value);

	json_object_del(mapping, MERGE_KEY);
	EACH_ITEM (source, sources) {
		if (json_object_update_missing(mapping, source) != 0)
			return document_fail(document_locate(mapping, MERGE_KEY), MERGE_KEY, "must refer to a mapping");
		json_object_update_missing(find_locations(mapping), find_locations(source));
	}
	return 0;
}

static int
read_pair(struct reader *reader, int depth, json_t *mapping)
{
	json_auto_t *key = NULL, *value = NULL;

	reader->in_key = true;
	int code = read_value(reader, depth, &key);
	const char *name = json_string_value(key);
	reader->in_key = false;
	if (code)
		return code;
	if (!name || !name[0] || strlen(name) != json_string_length(key) || !utf8_printable(name))
		return reject(reader, "a key must be a name; quote a value that begins with '{'");
	if (json_object_get(mapping, name))
		return document_fail(json_string_value(reader->location), name, "given twice; the first is in %s",
		    document_locate(mapping, name));
	json_object_set(find_locations(mapping), name, reader->location);
	code = next_event(reader);
	if (code == 0)
		code = read_value(reader, depth, &value);
	json_object_set(mapping, name, value);
	return code;
}

static int
read_mapping(struct reader *reader, int depth, json_t *mapping)
{
	int code = 0;

	json_object_set(find_locations(mapping), "", reader->location);
	while (code == 0 && (code = next_event(reader)) == 0 && reader->event.type != YAML_MAPPING_END_EVENT)
		code = read_pair(reader, depth, mapping);
	return code ? code : merge_mappings(mapping);
}

static int
read_alias(struct reader *reader, json_t **value)
{
	const json_t *target = json_object_get(reader->anchors, (char *)reader->event.data.alias.anchor);

	if (!target)
		return reject(reader, "no complete value has this anchor; quote a value that begins with '*'");
	reader->value_bytes += (size_t)get_count(target, "bytes");
	*value = json_incref(json_object_get(target, "value"));
	return 0;
}

/* Reads the value that begins with the current event. The caller releases *value, also after an error. */
static int
read_value(struct reader *reader, int depth, json_t **value)
{
	const yaml_event_t *event = &reader->event;
	const size_t bytes_before = reader->value_bytes;
	char *anchor;
	int code;

	if (event->type == YAML_ALIAS_EVENT)
		return read_alias(reader, value);
	if (depth > DEPTH_MAX)
		return reject(reader, "the values are nested too deeply");
	reader->value_bytes += VALUE_BYTES;
	if (event->type == YAML_SCALAR_EVENT) {
		anchor = xstrdup((char *)event->data.scalar.anchor);
		code = read_scalar(reader, value);
	} else if (event->type == YAML_SEQUENCE_START_EVENT) {
		anchor = xstrdup((char *)event->data.sequence_start.anchor);
		code = read_sequence(reader, depth + 1, *value = json_array());
	} else {
		anchor = xstrdup((char *)event->data.mapping_start.anchor);
		code = read_mapping(reader, depth + 1, *value = json_object());
	}
	/* An anchor is defined only now, so that no value can contain itself. */
	if (anchor && code == 0)
		put_value(reader->anchors, anchor,
		    json_pack("{sO sI}", "value", *value, "bytes", (json_int_t)(reader->value_bytes - bytes_before)));
	free(anchor);
	return code;
}

int
document_read(FILE *in, const char *name, const char *head, json_t **root)
{
	struct reader reader = { .in = in, .name = name, .head = head, .anchors = json_object() };
	json_auto_t *value = NULL;
	int code = 0;

	if (!yaml_parser_initialize(&reader.parser))
		out_of_memory();
	yaml_parser_set_input(&reader.parser, on_read, &reader);
	while (code == 0 && (code = next_event(&reader)) == 0 && reader.event.type != YAML_STREAM_END_EVENT) {
		if (reader.event.type != YAML_DOCUMENT_START_EVENT)
			continue;
		code = value ? reject(&reader, "a file can have only one document; remove '---'") : next_event(&reader);
		if (code == 0)
			code = read_value(&reader, 0, &value);
	}
	if (code == 0 && !json_is_object(value))
		code = document_fail(name, NULL, "expected fields such as 'stages:' or 'schedules:'; see zkq-yaml(5)");
	*root = code ? NULL : value;
	yaml_event_delete(&reader.event);
	yaml_parser_delete(&reader.parser);
	json_decref(reader.anchors);
	json_decref(reader.location);
	return code;
}

int
document_load(const char *path, json_t **root)
{
	if (strcmp(path, "-") == 0)
		return document_read(stdin, "standard input", "", root);
	FILE *in = local_fopen(path);
	if (!in)
		return local_fail(path);
	const int code = document_read(in, path, "", root);
	fclose(in);
	return code;
}
