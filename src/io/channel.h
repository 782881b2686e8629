/* SPDX-License-Identifier: Apache-2.0 */
/*
 * channel.h: length-prefixed frames over a connected stream socket between processes of one program. Each frame is a
 * 4-byte length in host byte order, followed by the payload.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define CHANNEL_FRAME_MAX (64u * 1024 * 1024)

struct channel;
struct event_base;

struct channel_callbacks {
	/* Receives one frame. data is valid until the callback returns. */
	void (*frame)(void *context, const char *data, size_t len);
	/* Called after all frames of one read have been delivered; may be NULL. */
	void (*rest)(void *context);
	/* The peer has closed the connection or sent an invalid frame. This is the last callback. */
	void (*closed)(void *context);
};

/*
 * Creates a channel that owns fd. The callbacks run in the event loop and may call any function in this header,
 * including channel_free(). Returns NULL, having closed fd, if it cannot be added to the loop.
 */
struct channel *channel_new(struct event_base *base, int fd, const struct channel_callbacks *callbacks, void *context);
void channel_free(struct channel *channel);
/* Queues a frame for the event loop to send. Returns 0, or -1 if out of memory or the frame is too long. */
int channel_send(struct channel *channel, const char *data, size_t len);
/*
 * Like channel_send(), but the frame waits for the next one that is sent or flushed, or at most 50 ms. This saves the
 * peer a wake-up. The order of the frames is preserved.
 */
int channel_send_later(struct channel *channel, const char *data, size_t len);
/* Sends all queued frames, blocking for at most timeout_ms. Returns 0 if everything was sent, otherwise -1. */
int channel_flush(struct channel *channel, int timeout_ms);
/* Returns the number of bytes queued but not yet sent. */
size_t channel_queued(const struct channel *channel);
/* Whether input has arrived that the loop has not read yet. */
bool channel_has_input(const struct channel *channel);
