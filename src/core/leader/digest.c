/* SPDX-License-Identifier: Apache-2.0 */
/*
 * digest.c: collects the events of one notification within DIGEST_MAX bytes.
 */
#include "core/leader/digest.h"

#include <stdlib.h>
#include <string.h>

#include "core/util/array.h"

#define FULL_EVENTS_MAX (6 * 1024) /* beyond this size, a digest takes the short form of events */
#define ALL_EVENTS_MAX (12 * 1024) /* beyond this, it only counts the failures of names that it already has */
#define NAMES_MAX (18 * 1024)      /* beyond this, it only counts all events without a topic */

struct hook_event *
hook_events_copy(struct arena *arena, const struct hook_event *events, int count)
{
	struct hook_event *copies = arena_alloc(arena, (size_t)count * sizeof *copies);

	for (int i = 0; i < count; i++)
		copies[i] = (struct hook_event){ arena_string(arena, events[i].line),
			arena_string(arena, events[i].brief), arena_string(arena, events[i].subject),
			arena_string(arena, events[i].topic), events[i].name_hash };
	return copies;
}

/* Returns the event with a topic, which may be NULL, or NULL. */
static struct hook_event *
find_topic(const struct digest *digest, const char *topic)
{
	for (int i = 0; topic && i < digest->count; i++)
		if (digest->events[i].topic && strcmp(digest->events[i].topic, topic) == 0)
			return &digest->events[i];
	return NULL;
}

void
digest_append(struct digest *digest, const struct hook_event *event)
{
	struct hook_event *added = array_add(&digest->events, &digest->count, &digest->room, sizeof *added);

	*added = *hook_events_copy(&digest->arena, event, 1);
	digest->len += strlen(event->line);
}

bool
digest_has_room(const struct digest *digest, const struct rec_hook *record)
{
	size_t len = 0;

	for (int i = 0; i < record->event_count; i++)
		if (record->messages[i].topic && !find_topic(digest, record->messages[i].topic))
			len += strlen(record->messages[i].brief);
	return !digest->count || !len || digest->len + len <= DIGEST_MAX;
}

static bool
is_only_counted(const struct digest *digest, const struct hook_event *event)
{
	if (event->topic || !digest->count)
		return false;
	for (int i = 0; digest->len > ALL_EVENTS_MAX && i < digest->count; i++)
		if (digest->events[i].name_hash == event->name_hash)
			return true;
	return digest->len + strlen(event->brief) > NAMES_MAX;
}

void
digest_add(struct digest *digest, const struct rec_hook *record)
{
	digest->omitted += record->omitted;
	for (int i = 0; i < record->event_count; i++) {
		struct hook_event event = record->messages[i], *old = find_topic(digest, event.topic);

		if (old) {
			digest->len -= strlen(old->line);
			memmove(old, old + 1, (size_t)(digest->events + --digest->count - old) * sizeof *old);
		}
		if (digest->count && digest->len + strlen(event.line) > FULL_EVENTS_MAX)
			event.line = event.brief;
		if (is_only_counted(digest, &event))
			digest->omitted++;
		else
			digest_append(digest, &event);
	}
}

bool
digest_supersedes(const struct digest *newer, const struct digest *older)
{
	for (int i = 0; i < older->count; i++)
		if (find_topic(newer, older->events[i].topic))
			return true;
	return false;
}

void
digest_subtract(struct digest *rest, const struct digest *older, const struct digest *newer)
{
	for (int i = 0; i < older->count; i++)
		if (!find_topic(newer, older->events[i].topic))
			digest_append(rest, &older->events[i]);
}

const char *
digest_lines(struct arena *arena, const struct digest *digest)
{
	char *lines = arena_alloc(arena, digest->len + 1), *end = lines;

	for (int i = 0; i < digest->count; i++)
		end += strlen(strcpy(end, digest->events[i].line));
	return lines;
}

void
digest_free(struct digest *digest)
{
	free(digest->events);
	arena_free(&digest->arena);
	*digest = (struct digest){ 0 };
}
