/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_hook_settings.c: JSON for the hook settings of tasks and queues.
 */
#include <jansson.h>
#include <string.h>

#include "codec/json.h"
#include "codec/json_fields.h"
#include "core/util/utf8.h"

_Static_assert(HOOK_COMMAND_MAX == 4096 && NOTIFY_TARGET_MAX == 1024, "messages name the limits");

int
read_hook_list(struct reader *reader, const char *key, const char **list, int max, bool (*ok)(const char *),
    const char *phrase)
{
	json_t *array = read_field(reader, key), *item;
	int count = 0;
	size_t i;

	if (array && (!json_is_array(array) || json_array_size(array) > (size_t)max)) {
		reader_fail(reader, key, arena_printf(reader->arena, "must be an array of at most %d strings", max));
		return 0;
	}
	json_array_foreach (array, i, item) {
		const char *text = json_string_value(item);

		if (text && ok(text))
			list[count++] = arena_string(reader->arena, text);
		else
			reader_fail(reader, key, arena_printf(reader->arena, "must be %s", phrase));
	}
	return count;
}

bool
hook_command_ok(const char *text)
{
	return text[0] && strlen(text) <= HOOK_COMMAND_MAX;
}

/* Returns the text after prefix, or NULL if text does not begin with it. */
static const char *
skip_prefix(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : NULL;
}

bool
notify_target_ok(const char *text)
{
	const char *address = skip_prefix(text, "mailto:");
	const char *host = skip_prefix(text, "https://") ? skip_prefix(text, "https://") : skip_prefix(text, "http://");

	if (strlen(text) > NOTIFY_TARGET_MAX || !utf8_printable(text) || strchr(text, ' '))
		return false;
	/* Reject addresses that sendmail would treat as an option ("-"), a program ("|") or a file ("/"). */
	if (address)
		return !strchr("-|/@", address[0]) && !strpbrk(address, ",;<>()\"\\?") &&
		    strrchr(address, 0)[-1] != '@';
	return host && !strchr("/:?#", host[0]);
}

static void
write_targets(struct text *text, const void *record)
{
	const struct hooks *hooks = record;

	if (hooks->notify_count > 0)
		text_strings(text, "notify", hooks->notify, hooks->notify_count);
}

static void
read_targets(struct reader *reader, void *record)
{
	struct hooks *hooks = record;

	hooks->notify_count =
	    read_hook_list(reader, "notify", hooks->notify, NOTIFY_MAX, notify_target_ok, NOTIFY_TARGET_PHRASE);
}

#define COMMAND(name) FIELD(hooks, #name, name, .ok = hook_command_ok, .phrase = "must be " HOOK_COMMAND_PHRASE)

/* Every row needs a key, by which signature.c finds the tasks that have hooks. */
const struct field hooks_fields[] = { COMMAND(on_fail), COMMAND(on_done), COMMAND(on_end),
	{ .key = "notify", .type = FIELD_CUSTOM, .write = write_targets, .read = read_targets }, END };
