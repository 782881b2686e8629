/* SPDX-License-Identifier: Apache-2.0 */
/*
 * write_order.h: records the order of writes across several pipes. The pipes themselves do not keep that order, but the
 * kernel can queue a real-time signal to the reader for each write, without affecting the writer. All calls for one
 * pipe must come from the same thread.
 */
#pragma once

#define WRITE_ORDER_MAX 1024 /* recorded writes; if more occur between two reads, their order is lost */

/* Starts recording writes to the pipe whose non-blocking read end is fd. Does nothing if the system lacks support. */
void write_order_watch(int fd);
/* Stops recording writes to the pipe and discards its pending events. Must be called before fd is closed. */
void write_order_unwatch(int fd);
/*
 * Removes the recorded writes to two pipes and stores them in order, oldest first: 0 for descriptor one, 1 for
 * descriptor other. Returns their number.
 */
int write_order_take(int one, int other, unsigned char order[WRITE_ORDER_MAX]);
