/* SPDX-License-Identifier: Apache-2.0 */
/*
 * served.h: the queues that a worker is configured to serve.
 */
#pragma once

#define QUEUES_MAX 64 /* maximum number of queues that one worker serves */

/* The settings of a queue that this worker serves. NULL = not set; user is required only if the worker is root. */
struct served {
	const char *queue, *user;
	const char *secrets;       /* "NAME=FILE,...": see secrets.h */
	const char *image_command; /* see container.h */
};
