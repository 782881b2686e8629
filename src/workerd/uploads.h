/* SPDX-License-Identifier: Apache-2.0 */
/*
 * uploads.h: the attempts whose output and returned files have yet to reach the store. The runner schedules the
 * uploads and repeats them until they succeed; the stager performs them (uploader.c).
 *
 * Each pending upload has a marker: an empty file in LOG_UPLOADS, whose name describes the attempt. It postpones the
 * removal of the output (io/log_cleanup.h), and lets the next run of the worker continue.
 */
#pragma once

#include "codec/path.h"
#include "core/model/record.h"

#define UPLOAD_METHOD "output.upload"

struct event_base;
struct metrics;
struct owner;
struct upload;

extern const struct method method_output_upload;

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

/* The remaining functions and their callbacks run in the runner's loop. */

/* Resumes the uploads of earlier runs, which blocks on the disk. on_change follows uploads_status(). */
void uploads_begin(struct event_base *base, int logs_fd, void (*on_change)(void));
enum upload_status uploads_status(void);
/* Appends the size and the age of the backlog to metrics. */
void uploads_collect(struct metrics *metrics);
/* Call this before the loop is freed. Logs how many uploads are left. */
void uploads_end(void);

/*
 * Queues an upload. If on_over is not NULL, the upload takes precedence, and on_over is called later, when it has
 * succeeded or stalled. The result is valid only until then.
 */
struct upload *upload_start(const struct upload_marker *marker, void (*on_over)(void *context), void *context);
/* Lets the upload continue in the background, without calling on_over. upload may be NULL. */
void upload_detach(struct upload *upload);
