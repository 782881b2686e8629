/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stager_protocol.h: how the runner (stager_client.h) calls the methods of the stager (stager.h).
 *
 * Each call has a channel of its own, whose socket the runner passes over the helper's socket. Its frames are JSON
 * objects: one request, any number of items, and the result. Closing the channel cancels the call. The stager echoes
 * every byte on the helper's socket that comes without a descriptor, which shows that it has not hung.
 */
#pragma once

#include "base/members.h"

#define UPLOAD_METHOD "output.upload"

struct channel;

/* For both ends of a call: queues a frame, and takes ownership of it. */
void stager_send(struct channel *channel, json_t *frame);
