/* SPDX-License-Identifier: Apache-2.0 */
/*
 * yaml_text.c: writes JSON values as YAML, with libyaml.
 */
#include "config.h"

#include "definition/text/yaml_text.h"

#include <string.h>
#include <yaml.h>

#include "base/words.h"
#include "core/util/alloc.h"
#include "core/util/utf8.h"

/* Quotes what other YAML tools would change into a number or a truth value. */
static yaml_scalar_style_t
choose_style(const char *text)
{
	const bool is_numeric = !text[strspn(text, "0123456789.:_")];

	if (strchr(text, '\n'))
		return YAML_LITERAL_SCALAR_STYLE;
	if (!text[0] || has_word("yes no on off true false " NULL_WORDS, text) ||
	    (is_numeric && (strpbrk(text, ".:_") || (text[0] == '0' && text[1]))))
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

	if (json_is_true(value))
		return yaml_document_add_scalar(document, NULL, (yaml_char_t *)"true", -1, YAML_PLAIN_SCALAR_STYLE);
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
