/* SPDX-License-Identifier: Apache-2.0 */
/*
 * descriptors.h: passes file descriptors over a Unix socket. The functions block if the socket does.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#define DESCRIPTORS_MAX 5 /* in one message; no caller needs more */

/* Sends a zero byte with copies of count descriptors, at least one. Returns false with errno. */
bool descriptors_send(int socket, const int *fds, int count);
/* Like recv(2), and fills the beginning of fds with the descriptors that arrive. The caller closes them. */
ssize_t descriptors_receive(int socket, void *buffer, size_t size, int fds[DESCRIPTORS_MAX]);
