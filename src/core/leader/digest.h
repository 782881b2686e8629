/* SPDX-License-Identifier: Apache-2.0 */
/*
 * digest.h: the events of one notification. A digest has at most one event for each topic; see "Hooks" in PROTOCOL.md.
 */
#pragma once

#include "core/model/record.h"

/* A zeroed struct is empty. */
struct digest {
	struct hook_event *events; /* oldest first, each in the form in which it is sent */
	int count, room;
	size_t len;      /* total length of their lines */
	int64_t omitted; /* further events that did not fit */
	struct arena arena;
};

/* Returns a deep copy of count events, in arena. */
struct hook_event *hook_events_copy(struct arena *arena, const struct hook_event *events, int count);

/* Appends a copy of an event as it is. */
void digest_append(struct digest *digest, const struct hook_event *event);
/* Returns whether digest_add() can take the record. Only events with a topic need room; others are counted. */
bool digest_has_room(const struct digest *digest, const struct rec_hook *record);
/* Adds the events of a record, in place of those that they supersede. A large digest shortens or only counts them. */
void digest_add(struct digest *digest, const struct rec_hook *record);
/* Returns whether an event of newer has the topic of an event of older. */
bool digest_supersedes(const struct digest *newer, const struct digest *older);
/* Appends the events of older that newer does not supersede to rest. */
void digest_subtract(struct digest *rest, const struct digest *older, const struct digest *newer);
/* Returns the events as JSON Lines, in arena. */
const char *digest_lines(struct arena *arena, const struct digest *digest);
/* Makes the digest empty. */
void digest_free(struct digest *digest);
