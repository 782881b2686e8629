/* SPDX-License-Identifier: Apache-2.0 */
/*
 * message.c: formats and parses the messages between libzkq and zkq-web.
 */
#include "config.h"

#include "base/message.h"

#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"

char *
message_format(enum message_kind kind, const json_t *object, size_t *len)
{
	const json_t *data = json_object_get(object, "data");
	const size_t size = json_string_length(data);
	json_auto_t *rest = size ? xcheck(json_copy((json_t *)object)) : json_incref((json_t *)object);

	if (size)
		put_string(rest, "data", ""); /* keeps the order of the members */
	/* 15 digits print a rounded decimal such as 0.1 as it was written. */
	char *json = json_dumps(rest, JSON_COMPACT | JSON_REAL_PRECISION(15));

	if (!json)
		return NULL;
	char *text = xasprintf("%c %zu %s\n", kind, size, json);

	free(json);
	*len = strlen(text) + size;
	text = xrealloc(text, *len);
	if (size)
		memcpy(text + *len - size, json_string_value(data), size);
	return text;
}

size_t
message_find(const char *text, size_t len, struct message *message)
{
	size_t start = 0;

	while (start < len && text[start] == '\n')
		start++;
	const char *newline = start < len ? memchr(text + start, '\n', len - start) : NULL;

	if (!newline)
		return 0;
	const char *line = text + start;
	const size_t line_end = (size_t)(newline + 1 - text),
		     digits = line[1] == ' ' ? strspn(line + 2, "0123456789") : 0;

	*message = (struct message){ .json = line, .data = newline + 1 };
	if (digits == 0 || line[2 + digits] != ' ')
		return line_end;
	message->kind = line[0];
	message->json = line + 2 + digits;
	message->json_len = (size_t)(newline - message->json);
	message->data_len = strtoul(line + 2, NULL, 10);
	return message->data_len <= len - line_end ? line_end + message->data_len : 0;
}

json_t *
message_parse(const struct message *message)
{
	json_auto_t *object = parse_json_bytes(message->json, message->json_len, JSON_ALLOW_NUL, NULL);

	if (!json_is_object(object))
		return NULL;
	if (message->data_len)
		put_value(object, "data", json_stringn_nocheck(message->data, message->data_len));
	return json_incref(object);
}
