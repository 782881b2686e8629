/* SPDX-License-Identifier: Apache-2.0 */
/*
 * uploads.h: the attempts whose output and returned files have yet to reach the store. The runner schedules the
 * uploads and repeats them until they succeed; the stager performs them (uploader.c).
 */
#pragma once

#include "core/model/record.h"
#include "workerd/common/upload_marker.h"

struct event_base;
struct metrics;
struct upload;

/* The functions and their callbacks run in the runner's loop. */

/* Resumes the uploads of earlier runs, which blocks on the disk. on_change follows uploads_status(). */
void uploads_begin(struct event_base *base, int logs_fd, void (*on_change)(void));
enum upload_status uploads_status(void);
/* Returns roughly the disk space of the pending output, without returned files. It is 0 only if nothing is pending. */
uint64_t uploads_backlog_bytes(void);
/*
 * Visits each pending upload, even if a full disk has prevented its marker: either of the queues that the store refuses
 * because of their --max-stored, or of the others. The files of the others must never be removed.
 */
void uploads_each(bool over_limit, void (*visit)(void *context, const struct upload_marker *marker), void *context);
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
