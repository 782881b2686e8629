/* SPDX-License-Identifier: Apache-2.0 */
/*
 * file_watch.h: notifies the event loop when files are written to.
 */
#pragma once

struct event_base;
struct file_watch;

/*
 * Creates an empty set of watches. The loop calls grown with the watch number from file_watch_add() when that file is
 * modified. Returns NULL on a system error.
 */
struct file_watch *file_watch_new(struct event_base *base, void (*grown)(void *context, int number), void *context);
/* Watches the open file fd. Returns a watch number, which is the same for the same file, or -1 with errno. */
int file_watch_add(struct file_watch *watch, int fd);
/* Removes a watch. Watches are not reference-counted, so this affects all users of that number. */
void file_watch_remove(struct file_watch *watch, int number);
