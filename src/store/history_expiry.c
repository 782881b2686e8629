/* SPDX-License-Identifier: Apache-2.0 */
/*
 * history_expiry.c: the first cleanup that finds a setting creates the empty object SPACE/expiry/SECONDS, and deletes
 * those of other settings. Its time tells later cleanups, on whichever instance, since when the setting has applied.
 * The time of the queue's znode would not do, because a tool that sets the queue every hour would prevent all expiry.
 * For spilled files, the setting is --keep, and the object is SPACE/expiry/spill-SECONDS.
 */
#include "config.h"

#include "store/history_expiry.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "lib/api/daemon.h"
#include "store/history_compare.h"
#include "store/spill_marks.h"

#define GRACE_S 86400 /* the time to notice a mistaken setting */

struct scan {
	const struct history_expiry *expiry;
	size_t prefix_len; /* of "SPACE/history/" */
	bool has_files, has_expired_files;
	int64_t until_ms;                 /* the end of the last day that has an expired file; 0 = none */
	struct name_set kept_segments;    /* those with records that stay */
	struct name_set spilled, present; /* each struct history_file that has a mark, and that exists */
	char stamp[OBJECT_NAME_SIZE];     /* the object for the current setting; "" = none is needed */
	int64_t stamped_s;                /* its time; 0 = it does not exist */
	enum backend_status status;
};

static void
visit_objects(struct scan *scan, const char *space, const char *directory, object_visit_fn *visit)
{
	char prefix[OBJECT_NAME_SIZE];

	scan->prefix_len = (size_t)snprintf(prefix, sizeof prefix, "%s/%s", space, directory);
	if (scan->status == BACKEND_OK && backend.list(prefix, visit, scan) != BACKEND_OK)
		scan->status = BACKEND_FAILED;
}

static bool
has_file(struct name_set *set, const struct history_file *file)
{
	return name_set_has(set, (const char *)file, sizeof *file);
}

static bool
expires_spill(const struct history_expiry *expiry)
{
	return expiry->setting.state == KEEP_HISTORY_UNSET && expiry->setting.ms > 0;
}

/* The files of a stopped history are not subject to the setting. */
static bool
is_subject(struct scan *scan, const struct history_file *file)
{
	return scan->expiry->setting.state != KEEP_HISTORY_UNSET || has_file(&scan->spilled, file);
}

/* The time of a file comes from the clock of the backend, which may have been wrong, so its day must be old too. */
static bool
has_expired(struct scan *scan, const struct history_file *file, const struct object_info *info)
{
	const struct history_expiry *expiry = scan->expiry;
	const int64_t cutoff_s = expiry->now_s - expiry->setting.ms / 1000;

	if (info->modified_s > cutoff_s || !is_subject(scan, file))
		return false;
	if (expiry->setting.state == KEEP_HISTORY_NONE)
		return true;
	return file->day < history_day_of(cutoff_s * 1000) &&
	    !(expiry->needed_files && has_file(expiry->needed_files, file));
}

/* Returns the time by which all tasks in an expired file had ended, or 0 for labels. */
static int64_t
find_end_ms(const struct history_expiry *expiry, const struct history_file *file)
{
	if (file->day == HISTORY_LABELS)
		return 0;
	return MIN((file->day + 1) * HISTORY_DAY_MS, (expiry->now_s + 1) * 1000) - 1;
}

static void
examine_file(void *context, const char *name, const struct object_info *info)
{
	struct scan *scan = context;
	struct history_file file;

	if (!history_parse_name(name + scan->prefix_len, &file))
		return;
	if (scan->expiry->has_spill)
		name_set_add(&scan->present, (const char *)&file, sizeof file);
	scan->has_files |= is_subject(scan, &file);
	if (!has_expired(scan, &file, info))
		return;
	scan->has_expired_files = true;
	scan->until_ms = MAX(scan->until_ms, find_end_ms(scan->expiry, &file));
}

static void
delete_object(void *context, const char *name, const struct object_info *info)
{
	struct scan *scan = context;

	(void)info;
	if (scan->status == BACKEND_OK)
		scan->status = backend.remove(name);
}

static void
examine_stamp(void *context, const char *name, const struct object_info *info)
{
	struct scan *scan = context;

	if (strcmp(name, scan->stamp) == 0)
		scan->stamped_s = info->modified_s;
	else
		delete_object(scan, name, info);
}

/* ---- the marks of spilled files ---- */

static void
visit_marks(struct scan *scan, spill_mark_fn *visit)
{
	if (scan->status == BACKEND_OK && spill_marks_list(scan->expiry->space, visit, scan) != BACKEND_OK)
		scan->status = BACKEND_FAILED;
}

static void
note_mark(void *context, const struct history_file *file, const struct object_info *mark)
{
	struct scan *scan = context;

	(void)mark;
	name_set_add(&scan->spilled, (const char *)file, sizeof *file);
}

/* A write that has failed leaves a mark without a file. A recent mark may belong to a write that is in progress. */
static void
remove_if_orphaned(void *context, const struct history_file *file, const struct object_info *mark)
{
	struct scan *scan = context;

	if (scan->status == BACKEND_OK && !has_file(&scan->present, file) &&
	    scan->expiry->now_s - mark->modified_s >= GRACE_S)
		scan->status = spill_marks_remove(scan->expiry->space, file);
}

/* ---- planning and deleting ---- */

static void
examine_files(struct scan *scan)
{
	const struct history_expiry *expiry = scan->expiry;

	if (expires_spill(expiry))
		visit_marks(scan, note_mark);
	visit_objects(scan, expiry->space, HISTORY_DIRECTORY, examine_file);
	/* The archiver has usually made the spill a part of the history, but a restored tree may not tell it to. */
	if (expiry->has_spill && expiry->setting.state == KEEP_HISTORY_TIME && scan->status == BACKEND_OK)
		scan->status = spill_marks_clear(expiry->space);
	else if (expiry->has_spill)
		visit_marks(scan, remove_if_orphaned);
	name_set_free(&scan->spilled);
	name_set_free(&scan->present);
}

enum backend_status
history_expiry_plan(struct history_expiry *expiry)
{
	const int64_t now_s = expiry->now_s, keep_s = expiry->setting.ms / 1000;
	struct scan scan = { .expiry = expiry };

	expiry->is_due = false;
	if (expiry->setting.state != KEEP_HISTORY_UNSET || expires_spill(expiry))
		examine_files(&scan);
	if (scan.has_files)
		snprintf(scan.stamp, sizeof scan.stamp, "%s/" HISTORY_EXPIRY_DIRECTORY "%s%" PRId64, expiry->space,
		    expires_spill(expiry) ? "spill-" : "", keep_s);
	visit_objects(&scan, expiry->space, HISTORY_EXPIRY_DIRECTORY, examine_stamp);
	if (expiry->setting.state == KEEP_HISTORY_NONE && !scan.has_files)
		visit_objects(&scan, expiry->space, HISTORY_COMPARED_DIRECTORY, delete_object);
	if (scan.status != BACKEND_OK || !scan.has_files)
		return scan.status;
	if (scan.stamped_s == 0) {
		const enum backend_status status = backend.put(scan.stamp, "", 0);

		return status == BACKEND_EXISTS ? BACKEND_OK : status;
	}
	expiry->is_due = scan.has_expired_files && now_s - scan.stamped_s >= GRACE_S;
	expiry->until_ms = scan.until_ms;
	return BACKEND_OK;
}

static void
delete_file(struct scan *scan, const char *name, const struct history_file *file)
{
	scan->status = backend.remove(name);
	if (scan->status == BACKEND_OK && scan->expiry->has_spill)
		scan->status = spill_marks_remove(scan->expiry->space, file);
}

static void
delete_expired_records(void *context, const char *name, const struct object_info *info)
{
	struct scan *scan = context;
	const struct history_expiry *expiry = scan->expiry;
	struct history_file file;

	if (scan->status != BACKEND_OK || !history_parse_name(name + scan->prefix_len, &file) ||
	    file.day == HISTORY_LABELS)
		return;
	if (has_expired(scan, &file, info) && find_end_ms(expiry, &file) <= expiry->until_ms)
		delete_file(scan, name, &file);
	else
		name_set_add(&scan->kept_segments, (const char *)&file.seg, sizeof file.seg);
}

/* The name of a file with labels has no day, so the file stays for as long as any record of its segment. */
static void
delete_expired_labels(void *context, const char *name, const struct object_info *info)
{
	struct scan *scan = context;
	struct history_file file;

	if (scan->status != BACKEND_OK || !history_parse_name(name + scan->prefix_len, &file) ||
	    file.day != HISTORY_LABELS)
		return;
	if (has_expired(scan, &file, info) &&
	    !name_set_has(&scan->kept_segments, (const char *)&file.seg, sizeof file.seg))
		delete_file(scan, name, &file);
}

enum backend_status
history_expiry_delete(const struct history_expiry *expiry)
{
	struct scan scan = { .expiry = expiry };

	if (expires_spill(expiry))
		visit_marks(&scan, note_mark);
	visit_objects(&scan, expiry->space, HISTORY_DIRECTORY, delete_expired_records);
	visit_objects(&scan, expiry->space, HISTORY_DIRECTORY, delete_expired_labels);
	name_set_free(&scan.kept_segments);
	name_set_free(&scan.spilled);
	return scan.status;
}
