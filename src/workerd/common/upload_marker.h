/* SPDX-License-Identifier: Apache-2.0 */
/*
 * upload_marker.h: the record of a pending upload on the disk. The runner creates it, and the stager removes it.
 *
 * Each pending upload has a marker: an empty file in LOG_UPLOADS, whose name describes the attempt. It lets the
 * next run of the worker continue.
 */
#pragma once

#include "codec/path.h"

#define LOG_UPLOADS ".uploads"    /* in the directory "logs" */
#define MARKER_SIZE (ID_MAX + 64) /* an id and three numbers */

struct owner;

struct upload_marker {
	char id[ID_MAX + 1];
	struct task_id task; /* set by upload_marker_parse() */
	uint32_t run;
	int64_t started_wall_ms;
	uint64_t output_bytes; /* written by the task to both streams */
};

/*
 * Creates a marker that owner, which may be NULL, can remove. Blocks on the disk, and may run on any thread. A failure
 * is ignored, because an upload also works without a marker.
 */
void upload_marker_create(int logs_fd, const struct upload_marker *marker, const struct owner *owner);
/* Returns false if name is not that of a marker. */
bool upload_marker_parse(const char *name, struct upload_marker *marker);
/* Writes the file name of a marker, and returns it. */
const char *upload_marker_format(const struct upload_marker *marker, char name[MARKER_SIZE]);
