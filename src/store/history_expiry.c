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

#define GRACE_S 86400 /* the time to notice a mistaken setting */

struct scan {
	size_t prefix_len;        /* of "SPACE/history/" */
	int64_t cutoff_s;         /* the files up to this time have expired */
	int64_t newest_expired_s; /* 0 = none */
	bool has_files;
	char stamp[OBJECT_NAME_SIZE]; /* the object for the current setting; "" = none is needed */
	int64_t stamped_s;            /* its time; 0 = it does not exist */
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

static void
examine_file(void *context, const char *name, const struct object_info *info)
{
	struct scan *scan = context;
	struct history_file file;

	if (!history_parse_name(name + scan->prefix_len, &file))
		return;
	scan->has_files = true;
	if (info->modified_s <= scan->cutoff_s)
		scan->newest_expired_s = MAX(scan->newest_expired_s, info->modified_s);
}

static void
examine_stamp(void *context, const char *name, const struct object_info *info)
{
	struct scan *scan = context;

	if (strcmp(name, scan->stamp) == 0)
		scan->stamped_s = info->modified_s;
	else if (scan->status == BACKEND_OK)
		scan->status = backend.remove(name);
}

enum backend_status
history_expiry_plan(struct history_expiry *expiry)
{
	const int64_t now_s = expiry->now_s, keep_s = expiry->setting.ms / 1000;
	struct scan scan = { .cutoff_s = now_s - keep_s };

	expiry->until_s = 0;
	if (expiry->setting.state != KEEP_HISTORY_UNSET)
		visit_objects(&scan, expiry->space, HISTORY_DIRECTORY, examine_file);
	if (scan.has_files)
		snprintf(scan.stamp, sizeof scan.stamp, "%s/" HISTORY_EXPIRY_DIRECTORY "%" PRId64, expiry->space,
		    keep_s);
	visit_objects(&scan, expiry->space, HISTORY_EXPIRY_DIRECTORY, examine_stamp);
	if (scan.status != BACKEND_OK || !scan.has_files)
		return scan.status;
	if (scan.stamped_s == 0) {
		const enum backend_status status = backend.put(scan.stamp, "", 0);

		return status == BACKEND_EXISTS ? BACKEND_OK : status;
	}
	if (now_s - scan.stamped_s >= GRACE_S)
		expiry->until_s = scan.newest_expired_s;
	return BACKEND_OK;
}

static void
delete_if_expired(void *context, const char *name, const struct object_info *info)
{
	struct scan *scan = context;
	struct history_file file;

	if (scan->status == BACKEND_OK && info->modified_s <= scan->cutoff_s &&
	    history_parse_name(name + scan->prefix_len, &file))
		scan->status = backend.remove(name);
}

enum backend_status
history_expiry_delete(const struct history_expiry *expiry)
{
	struct scan scan = { .cutoff_s = expiry->until_s };

	visit_objects(&scan, expiry->space, HISTORY_DIRECTORY, delete_if_expired);
	return scan.status;
}
