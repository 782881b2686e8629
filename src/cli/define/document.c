/* SPDX-License-Identifier: Apache-2.0 */
/*
 * document.c: converts the events of libyaml to JSON values.
 *
 * The file may be hostile, so its depth and its size after the expansion of aliases are limited. A function that reads
 * a value starts at its first event, stops at its last one, and returns a new reference.
 */
#include "config.h"

#include "cli/define/document.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <yaml.h>

#include "base/exit_codes.h"
#include "base/words.h"
#include "cli/common/fatal.h"
#include "cli/files/local_files.h"
#include "core/util/alloc.h"
#include "core/util/utf8.h"
#include "definition/text/yaml_text.h"

#define DEPTH_MAX 16         /* twice what the format needs; libyaml takes quadratic time for deep nesting */
#define BYTES_MAX (16 << 20) /* of the text, and of the values after aliases are expanded */
#define VALUE_BYTES 32       /* counted for each value, so that BYTES_MAX also limits their number */
#define MERGE_KEY "<<"
#define REPLACE_SPACES "replace them with: sed -i 's/\\xc2\\xa0/ /g'"

struct reader {
	yaml_parser_t parser;
	yaml_event_t event;
	FILE *in;
	const char *name, *head;
	size_t text_bytes, value_bytes;
	bool has_no_break_space;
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

_Noreturn void
document_fatal(const char *location, const char *key, const char *format, ...)
{
	va_list list;

	cli_set_location(location);
	va_start(list, format);

	const int code = cli_vusage(key, format, list);
	va_end(list);
	cli_exit(code);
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
	reader->has_no_break_space |= memmem(buffer, *len, NO_BREAK_SPACE, strlen(NO_BREAK_SPACE)) != NULL;
	return !ferror(reader->in) && reader->text_bytes <= BYTES_MAX;
}

static _Noreturn void
reject(const struct reader *reader, const char *problem)
{
	document_fatal(json_string_value(reader->location), NULL, "%s", problem);
}

static void
set_location(struct reader *reader, yaml_mark_t mark)
{
	char *location = xasprintf("%s, line %zu", reader->name, mark.line + 1);

	json_decref(reader->location);
	reader->location = json_string_nocheck(location);
	free(location);
}

static _Noreturn void
report_parser_error(struct reader *reader)
{
	const yaml_parser_t *parser = &reader->parser;

	if (ferror(reader->in))
		cli_exit(cli_fail_file(EXIT_IO, "read", reader->name));
	if (parser->error == YAML_MEMORY_ERROR)
		out_of_memory();
	if (parser->error == YAML_READER_ERROR)
		document_fatal(reader->name, NULL, "%s at byte %zu; save the file as UTF-8 text", parser->problem,
		    parser->problem_offset);

	/* The scanner notices a missing quote or colon only on a later line. */
	if (parser->error == YAML_SCANNER_ERROR && parser->context)
		set_location(reader, parser->context_mark);
	else
		set_location(reader, parser->problem_mark);
	document_fatal(json_string_value(reader->location), NULL,
	    "invalid YAML: %s; indent with spaces, and quote a value that contains ': ' or begins with one of *@{[%s",
	    parser->problem,
	    reader->has_no_break_space ? "; the file has no-break spaces (U+00A0), so " REPLACE_SPACES : "");
}

static yaml_event_type_t
next_event(struct reader *reader)
{
	yaml_event_delete(&reader->event);

	const bool is_valid = yaml_parser_parse(&reader->parser, &reader->event);
	if (reader->text_bytes > BYTES_MAX)
		document_fatal(reader->name, NULL, "larger than 16 MiB");
	if (reader->value_bytes > BYTES_MAX)
		document_fatal(reader->name, NULL,
		    "its values are larger than 16 MiB, counting %d more bytes for each value, "
		    "and each use of an alias; "
		    "put long lists of items into files for 'each'",
		    VALUE_BYTES);
	if (!is_valid)
		report_parser_error(reader);

	set_location(reader, reader->event.start_mark);
	return reader->event.type;
}

static json_t *
decode_binary(const struct reader *reader, const char *text)
{
	json_auto_t *encoded = json_pack("{ss}", "data_base64", text);
	size_t len;
	char *data = get_bytes(encoded, "data", &len);

	if (!data)
		reject(reader, "!!binary requires Base64");

	json_t *value = json_stringn_nocheck(data, len);
	free(data);
	return value;
}

static json_t *
read_scalar(struct reader *reader)
{
	const char *text = (char *)reader->event.data.scalar.value;
	const char *tag = (char *)reader->event.data.scalar.tag;
	const size_t len = reader->event.data.scalar.length;
	const bool is_plain = !tag && reader->event.data.scalar.style == YAML_PLAIN_SCALAR_STYLE;

	reader->value_bytes += len;
	if (tag && strcmp(tag, BINARY_TAG) == 0)
		return decode_binary(reader, text);
	if (tag && strcmp(tag, YAML_STR_TAG) != 0)
		reject(reader, "YAML tags are not supported; quote a value that begins with '!'");

	if (is_plain && has_prefix(text, NO_BREAK_SPACE))
		reject(reader, "no-break spaces (U+00A0) cannot indent; " REPLACE_SPACES);
	if (is_plain && (len == 0 || (!reader->in_key && has_word(NULL_WORDS, text))))
		return json_null();
	return json_stringn_nocheck(text, len);
}

static json_t *read_value(struct reader *reader, int depth);

static json_t *
read_sequence(struct reader *reader, int depth)
{
	json_t *sequence = json_array();

	while (next_event(reader) != YAML_SEQUENCE_END_EVENT)
		add_value(sequence, read_value(reader, depth));
	return sequence;
}

/* Replaces the key "<<" by the fields of the mappings to which it refers. */
static void
merge_mappings(json_t *mapping)
{
	json_t *value = json_object_get(mapping, MERGE_KEY);

	if (!value)
		return;

	json_auto_t *sources = json_is_array(value) ? json_incref(value) : json_pack("[O]", value);

	json_object_del(mapping, MERGE_KEY);
	EACH_ITEM (source, sources) {
		if (!json_is_object(source))
			document_fatal(document_locate(mapping, MERGE_KEY), MERGE_KEY, "must refer to a mapping");
		json_object_update_missing(mapping, source);
		json_object_update_missing(find_locations(mapping), find_locations(source));
	}
}

static void
read_pair(struct reader *reader, int depth, json_t *mapping)
{
	reader->in_key = true;

	json_auto_t *key = read_value(reader, depth);
	reader->in_key = false;

	const char *name = json_string_value(key);
	if (!name || !name[0] || strlen(name) != json_string_length(key) || !utf8_printable(name))
		reject(reader, "a key must be a name; quote a value that begins with '{'");
	if (json_object_get(mapping, name))
		document_fatal(json_string_value(reader->location), name, "given twice; the first is in %s",
		    document_locate(mapping, name));
	json_object_set(find_locations(mapping), name, reader->location);

	next_event(reader);
	json_object_set_new(mapping, name, read_value(reader, depth));
}

static json_t *
read_mapping(struct reader *reader, int depth)
{
	json_t *mapping = json_object();

	json_object_set(find_locations(mapping), "", reader->location);
	while (next_event(reader) != YAML_MAPPING_END_EVENT)
		read_pair(reader, depth, mapping);
	merge_mappings(mapping);
	return mapping;
}

static json_t *
read_alias(struct reader *reader)
{
	const json_t *target = json_object_get(reader->anchors, (char *)reader->event.data.alias.anchor);

	if (!target)
		reject(reader, "no complete value has this anchor; quote a value that begins with '*'");
	reader->value_bytes += (size_t)get_count(target, "bytes");
	return json_incref(json_object_get(target, "value"));
}

/* Reads a value of any kind, and defines its anchor. */
static json_t *
read_value(struct reader *reader, int depth)
{
	const yaml_event_t *event = &reader->event;
	const size_t bytes_before = reader->value_bytes;
	char *anchor;
	json_t *value;

	if (event->type == YAML_ALIAS_EVENT)
		return read_alias(reader);
	if (depth > DEPTH_MAX)
		reject(reader, "the values are nested too deeply");

	reader->value_bytes += VALUE_BYTES;
	if (event->type == YAML_SCALAR_EVENT) {
		anchor = xstrdup((char *)event->data.scalar.anchor);
		value = read_scalar(reader);
	} else if (event->type == YAML_SEQUENCE_START_EVENT) {
		anchor = xstrdup((char *)event->data.sequence_start.anchor);
		value = read_sequence(reader, depth + 1);
	} else {
		anchor = xstrdup((char *)event->data.mapping_start.anchor);
		value = read_mapping(reader, depth + 1);
	}

	/* An anchor is defined only now, so that no value can contain itself. */
	if (anchor)
		put_value(reader->anchors, anchor,
		    json_pack("{sO sI}", "value", value, "bytes", (json_int_t)(reader->value_bytes - bytes_before)));
	free(anchor);
	return value;
}

json_t *
document_read(FILE *in, const char *name, const char *head)
{
	struct reader reader = { .in = in, .name = name, .head = head, .anchors = json_object() };
	json_auto_t *root = NULL;

	if (!yaml_parser_initialize(&reader.parser))
		out_of_memory();
	yaml_parser_set_input(&reader.parser, on_read, &reader);

	while (next_event(&reader) != YAML_STREAM_END_EVENT) {
		if (reader.event.type != YAML_DOCUMENT_START_EVENT)
			continue;
		if (root)
			reject(&reader, "a file can have only one document; remove '---'");
		next_event(&reader);
		root = read_value(&reader, 0);
	}

	if (!json_is_object(root))
		document_fatal(name, NULL, "expected fields such as 'stages:' or 'schedules:'; see zkq-yaml(5)");

	yaml_event_delete(&reader.event);
	yaml_parser_delete(&reader.parser);
	json_decref(reader.anchors);
	json_decref(reader.location);
	return root; /* "mappings" keeps a reference */
}

json_t *
document_load(const char *path)
{
	if (strcmp(path, "-") == 0)
		return document_read(stdin, "standard input", "");

	FILE *in = local_fopen(path);
	if (!in)
		cli_exit(local_fail(path));

	json_t *root = document_read(in, path, "");
	fclose(in);
	return root;
}
