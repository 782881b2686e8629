/* SPDX-License-Identifier: Apache-2.0 */
/*
 * yaml_text.c: writes JSON values as YAML, with libyaml.
 */
#include "config.h"

#include "definition/text/yaml_text.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <yaml.h>

#include "base/words.h"
#include "core/util/alloc.h"
#include "core/util/utf8.h"

#define DIGITS "0123456789"

/* Returns whether YAML 1.1 or 1.2 may read a number that it would write in another way, such as 0x1F or 1.10. */
static bool
is_inexact_number(const char *text)
{
	const char *number = text + (text[0] == '-' || text[0] == '+');
	const char *rest = number + strspn(number, DIGITS ".:_");

	if (!number[strspn(number, DIGITS)])
		return text[0] == '+' || (number[0] == '0' && strcmp(text, "0") != 0);
	if (number[0] == '0' && strchr("xob", number[1]))
		return true;
	if (rest > number && (*rest == 'e' || *rest == 'E'))
		rest += 1 + strspn(rest + 1, "+-" DIGITS);
	return !*rest;
}

/* Returns whether other YAML tools read a truth value, a special number, a date or a merge. */
static bool
is_special(const char *text)
{
	char word[sizeof "false"] = "";
	int date_len = 0;

	for (size_t i = 0; strlen(text) < sizeof word && text[i]; i++)
		word[i] = (char)tolower((unsigned char)text[i]);
	(void)sscanf(text, "%*4[0-9]-%*2[0-9]-%*2[0-9]%n", &date_len);
	return date_len > 0 || has_word("yes no on off true false .inf -.inf +.inf .nan << = " NULL_WORDS, word);
}

/* Quotes what other YAML tools would change or refuse. */
static yaml_scalar_style_t
choose_style(const char *text)
{
	if (strchr(text, '\n'))
		return YAML_LITERAL_SCALAR_STYLE;
	if (!text[0] || is_special(text) || is_inexact_number(text) || has_prefix(text, NO_BREAK_SPACE))
		return YAML_SINGLE_QUOTED_SCALAR_STYLE;
	return YAML_ANY_SCALAR_STYLE;
}

static int
add_scalar(yaml_document_t *document, const char *text, size_t len)
{
	if (utf8_ok(text, len))
		return yaml_document_add_scalar(document, NULL, (yaml_char_t *)text, (int)len, choose_style(text));
	json_auto_t *encoded = encode_base64(text, len);
	return yaml_document_add_scalar(document, (yaml_char_t *)BINARY_TAG, (yaml_char_t *)json_string_value(encoded),
	    -1, YAML_ANY_SCALAR_STYLE);
}

/* Returns the id of the new node. */
static int
add_node(yaml_document_t *document, json_t *value)
{
	const char *key;
	json_t *member;

	if (json_is_boolean(value))
		return yaml_document_add_scalar(document, NULL, (yaml_char_t *)(json_is_true(value) ? "true" : "false"),
		    -1, YAML_PLAIN_SCALAR_STYLE);
	if (json_is_string(value))
		return add_scalar(document, json_string_value(value), json_string_length(value));
	const yaml_sequence_style_t style =
	    json_is_object(json_array_get(value, 0)) ? YAML_BLOCK_SEQUENCE_STYLE : YAML_FLOW_SEQUENCE_STYLE;
	const int node = json_is_array(value) ? yaml_document_add_sequence(document, NULL, style)
					      : yaml_document_add_mapping(document, NULL, YAML_BLOCK_MAPPING_STYLE);
	EACH_ITEM (item, value)
		yaml_document_append_sequence_item(document, node, add_node(document, item));
	json_object_foreach (value, key, member)
		yaml_document_append_mapping_pair(document, node, add_scalar(document, key, strlen(key)),
		    add_node(document, member));
	return node;
}

char *
format_yaml(json_t *root)
{
	yaml_document_t document;
	yaml_emitter_t emitter;
	char *text;
	size_t size;
	FILE *out = xcheck(open_memstream(&text, &size));

	if (!yaml_document_initialize(&document, NULL, NULL, NULL, true, true) || !yaml_emitter_initialize(&emitter))
		out_of_memory();
	add_node(&document, root);
	yaml_emitter_set_output_file(&emitter, out);
	yaml_emitter_set_unicode(&emitter, true);
	yaml_emitter_set_width(&emitter, -1);
	if (!yaml_emitter_dump(&emitter, &document) || !yaml_emitter_close(&emitter) || fclose(out) != 0)
		out_of_memory();
	yaml_emitter_delete(&emitter);
	return text;
}
