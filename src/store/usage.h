/* SPDX-License-Identifier: Apache-2.0 */
/*
 * usage.h: what the store knows about the files of each queue, which it publishes in the queue's znode storekeys. The
 * instances learn of each other's changes there. The functions run on the thread of the event loop.
 */
#pragma once

#include "store/session.h"

#define LIMIT_MESSAGE \
	"queue %s has reached its limit of %lld MiB; free space with 'zkq prune', or use 'zkq queue set' to raise " \
	"--max-stored or to shorten --keep, the time for which output and returned files stay"

/* handle is that of the session. */
void usage_init(struct event_base *base, struct session *session, struct zkq *handle);
/* Returns whether the queue stays within its limit if it gets an object of that size. If not, that is published. */
bool usage_has_room(const struct store_grant *grant, uint64_t size);
/* Adds to the bytes of a space, or subtracts from them. */
void usage_add(const char *space, int64_t bytes);
/* Replaces the bytes of a space after its objects have been counted. */
void usage_set(const char *space, int64_t bytes);
/* Publishes a member of the record at once. Takes ownership of value. */
void usage_publish(const char *space, const char *key, json_t *value);
/* Returns whether the outcome of the last scan, which is the member "missing", has yet to be written. */
bool usage_is_pending(const char *space);
