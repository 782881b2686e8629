/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stager.h: the unprivileged process that exchanges files with the store. It has a libzkq handle with the worker's
 * access keys, on which it runs methods (lib/api/daemon.h) for the runner. It keeps nothing but a cache, so it can
 * be killed at any time.
 */
#pragma once

/* What call->context points to in a method. The method must not close the descriptors. */
struct stager_files {
	int passed_fd; /* stager_request.fd, or -1 */
	int state_fd;  /* the state directory */
};

extern const struct method stager_download, stager_forward, method_output_upload;

/* The main function of the process. fd is the socket to the runner. Returns the exit code. */
int stager_run(int fd);
