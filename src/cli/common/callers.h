/* SPDX-License-Identifier: Apache-2.0 */
/*
 * callers.h: identifies the shells and scripts that have started this process, from /proc.
 */
#pragma once

#include <stdbool.h>

#define CALLERS_MAX 16 /* deeper than scripts are nested in practice */
#define CALLER_SIZE 80

struct callers {
	/*
	 * This process and its ancestors in the session, the nearest first. A tag has no spaces, and is never reused.
	 */
	char tags[CALLERS_MAX][CALLER_SIZE];
	int count;
	int own;     /* the first ones, up to the nearest script or interactive shell */
	int waiting; /* the first ones, up to the nearest script or subshell that runs in the background */
};

/* Fills in callers. Without /proc, it finds none. */
void callers_find(struct callers *callers);
/* Returns whether the process has ended. That is unknown, and so false, if it belongs to another host or container. */
bool callers_has_ended(const char *tag);
