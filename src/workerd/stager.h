/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stager.h: the unprivileged process that exchanges files with the store. It has a libzkq handle with the worker's
 * access keys, on which it runs methods (lib/handle/method.h) for the runner. It keeps nothing but a cache, so it can
 * be killed at any time.
 *
 * Each call has a channel of its own, whose socket the runner passes over the helper's socket. Its frames are JSON
 * objects: one request, any number of items, and the result. Closing the channel cancels the call. The stager echoes
 * every byte on the helper's socket that comes without a descriptor, which shows that it has not hung.
 */
#pragma once

#define HELPER_STAGER "--stager"

/* What call->context points to in a method. The method must not close the descriptors. */
struct stager_files {
	int passed_fd; /* stager_request.fd, or -1 */
	int state_fd;  /* the state directory */
};

extern const struct method stager_download, stager_forward;

/* The main function of the process. fd is the socket to the runner. Returns the exit code. */
int stager_run(int fd);
