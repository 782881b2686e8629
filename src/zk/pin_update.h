/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pin_update.h: makes the pins of a tree match a set of access keys; see pin_set.h. The owner of an update sends its
 * requests, in order, and passes the replies back. The leader and a change of keys both do so, possibly at once.
 */
#pragma once

#include "zk/pin_set.h"

#define PIN_REQUESTS_MAX 64 /* outstanding at once */

struct pin_update;

enum pin_mode {
	PINS_ADD,  /* only adds the missing pins; for keys that the root does not list yet */
	PINS_EXACT /* also removes all other pins, and restricts their parents to the admin keys */
};

/*
 * Begins an update of the tree at the absolute path root. keys must list an admin key. Both arguments are copied. Free
 * the result with pin_update_free(), at any time.
 */
struct pin_update *pin_update_new(const char *root, const struct keys *keys, enum pin_mode mode);
void pin_update_free(struct pin_update *update);
/*
 * Returns the next request, which is valid until the next call of any of these functions. Returns NULL if the update
 * has ended, or must first get a reply.
 */
const struct raw_request *pin_update_next_request(struct pin_update *update);
/* Takes the reply to the request with this number. The requests of an update are numbered from 0. */
void pin_update_take_reply(struct pin_update *update, uint64_t number, const struct raw_reply *reply);
/* Returns whether the update has ended. It then expects no further reply. */
bool pin_update_has_ended(const struct pin_update *update);
/* Returns the first thing that has failed, as a text that belongs to the update, or NULL. */
const char *pin_update_problem(const struct pin_update *update);
