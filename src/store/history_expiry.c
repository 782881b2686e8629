/* SPDX-License-Identifier: Apache-2.0 */
/*
 * history_expiry.c: the first cleanup that finds a setting creates the empty object SPACE/expiry/SECONDS, and deletes
 * those of other settings. Its time tells later cleanups, on whichever instance, since when the setting has applied.
 * The time of the queue's znode would not do, because a tool that sets the queue every hour would prevent all expiry.
 */
#include "config.h"

#include "store/history_expiry.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "lib/api/daemon.h"
#include "store/history_compare.h"
#include "store/references.h"

#define GRACE_S 86400 /* the time to notice a mistaken setting */

struct scan {
	const struct history_expiry *expiry;
	size_t prefix_len; /* of "SPACE/history/" */
	bool has_files, has_expired_files;
	int64_t until_ms;              /* the end of the last day that has an expired file; 0 = none */
	struct name_set kept_segments; /* those with records that stay */
	char stamp[OBJECT_NAME_SIZE];  /* the object for the current setting; "" = none is needed */
	int64_t stamped_s;             /* its time; 0 = it does not exist */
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

/* The time of a file comes from the clock of the backend, which may have been wrong, so its day must be old too. */
static bool
has_expired(const struct history_expiry *expiry, const struct history_file *file, const struct object_info *info)
{
	const int64_t cutoff_s = expiry->now_s - expiry->setting.ms / 1000;

	if (info->modified_s > cutoff_s)
		return false;
	return expiry->setting.state == KEEP_HISTORY_NONE || file->day < history_day_of(cutoff_s * 1000);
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
	scan->has_files = true;
	if (!has_expired(scan->expiry, &file, info))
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

enum backend_status
history_expiry_plan(struct history_expiry *expiry)
{
	const int64_t now_s = expiry->now_s, keep_s = expiry->setting.ms / 1000;
	struct scan scan = { .expiry = expiry };

	expiry->is_due = false;
	if (expiry->setting.state != KEEP_HISTORY_UNSET)
		visit_objects(&scan, expiry->space, HISTORY_DIRECTORY, examine_file);
	if (scan.has_files)
		snprintf(scan.stamp, sizeof scan.stamp, "%s/" HISTORY_EXPIRY_DIRECTORY "%" PRId64, expiry->space,
		    keep_s);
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
delete_expired_records(void *context, const char *name, const struct object_info *info)
{
	struct scan *scan = context;
	const struct history_expiry *expiry = scan->expiry;
	struct history_file file;

	if (scan->status != BACKEND_OK || !history_parse_name(name + scan->prefix_len, &file) ||
	    file.day == HISTORY_LABELS)
		return;
	if (has_expired(expiry, &file, info) && find_end_ms(expiry, &file) <= expiry->until_ms)
		scan->status = backend.remove(name);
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
	if (has_expired(scan->expiry, &file, info) &&
	    !name_set_has(&scan->kept_segments, (const char *)&file.seg, sizeof file.seg))
		scan->status = backend.remove(name);
}

enum backend_status
history_expiry_delete(const struct history_expiry *expiry)
{
	struct scan scan = { .expiry = expiry };

	visit_objects(&scan, expiry->space, HISTORY_DIRECTORY, delete_expired_records);
	visit_objects(&scan, expiry->space, HISTORY_DIRECTORY, delete_expired_labels);
	name_set_free(&scan.kept_segments);
	return scan.status;
}
