/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pipes.h: reads the stdout and stderr pipes of a task in the order in which they were written. The kernel keeps no
 * order across pipes, so it is reconstructed on a best-effort basis from one signal per write (see write_order.h).
 *
 * Any call can block although the descriptors are non-blocking, because a writer that waits in splice(2) holds the
 * pipe's lock. The calls need 300 KiB of stack.
 */
#pragma once

#include <stddef.h>

struct event_base;
struct pipes;

/*
 * Creates both pipes. The loop calls take with the data read from pipe 0 or 1, which is valid until take returns.
 * Returns NULL with errno on failure.
 */
struct pipes *pipes_new(struct event_base *base, void (*take)(void *context, int pipe, const char *data, size_t len),
    void *context);
/* Returns the write end of pipe 0 or 1, or -1 after pipes_close_ends(). */
int pipes_write_fd(const struct pipes *pipes, int pipe);
void pipes_close_ends(struct pipes *pipes);
/* Delivers the data now in the pipes, stopping once about max bytes have been read. Does not wait for more data. */
void pipes_drain(struct pipes *pipes, size_t max);
void pipes_free(struct pipes *pipes);
