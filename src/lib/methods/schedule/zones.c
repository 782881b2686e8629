/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zones.c: reads time zones from the system's zoneinfo database.
 */
#include "config.h"

#include "lib/methods/schedule/zones.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "codec/zone_file.h"

#define FILE_MAX (32 * 1024) /* the largest zone files in Debian have 4 kB */
#define YEAR_S (366 * 24 * 3600)

/*
 * Returns whether name can be a zone. Names with a dot are rejected, which excludes both ".." and the files in zoneinfo
 * that are not zones.
 */
static bool
is_valid_name(const char *name)
{
	static const char allowed[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_+-/";
	const size_t len = strlen(name);

	return len > 0 && len <= ZONE_NAME_MAX && strspn(name, allowed) == len && name[0] != '/' &&
	    name[len - 1] != '/';
}

/* Returns NULL, or an error message as for zones_read(). */
static const char *
read_zone_file(const char *name, unsigned char bytes[FILE_MAX], size_t *len)
{
	static const char unknown[] =
	    "is not a time zone known to this machine; use a name from /usr/share/zoneinfo, such as Europe/Berlin or "
	    "UTC (package tzdata; old names such as US/Eastern may need tzdata-legacy)";

	const char *directory = getenv("TZDIR");
	char path[4096];

	if (!is_valid_name(name))
		return unknown;
	if (!directory || !*directory)
		directory = "/usr/share/zoneinfo";
	if (snprintf(path, sizeof path, "%s/%s", directory, name) >= (int)sizeof path)
		return unknown;

	FILE *file = fopen(path, "re");
	if (!file)
		return errno == ENOENT || errno == ENOTDIR ? unknown : "has a zone file that cannot be opened";

	*len = fread(bytes, 1, FILE_MAX, file);
	const bool is_directory = ferror(file) && errno == EISDIR;
	fclose(file);
	if (is_directory)
		return unknown;
	return NULL;
}

const char *
zones_read(const char *name, struct zone *zone)
{
	unsigned char bytes[FILE_MAX];
	size_t len;
	const char *why = read_zone_file(name, bytes, &len);

	if (!why)
		return zone_file_read(bytes, len, zone);
	if (strcmp(name, "UTC") == 0 || strcmp(name, "Etc/UTC") == 0)
		return zone_parse("UTC0", zone);
	return why;
}

const char *
zones_check_known(const char *name, int64_t at_s)
{
	struct zone zone;

	return at_s < ZONE_LISTED_FROM_S ? zones_read(name, &zone) : NULL;
}

bool
zones_had_other_rule(const char *name, int64_t at_s)
{
	unsigned char bytes[FILE_MAX];
	struct zone present, former;
	size_t len;

	if (read_zone_file(name, bytes, &len) || zone_file_read(bytes, len, &present) ||
	    zone_file_read_period(bytes, len, at_s, at_s + 1, &former))
		return false;
	return zone_at(&present, at_s).offset_s != zone_at(&former, at_s).offset_s;
}

bool
zones_local(char name[ZONE_NAME_MAX + 1])
{
	static const char directory[] = "/zoneinfo/";
	char path[4096];
	const ssize_t len = readlink("/etc/localtime", path, sizeof path - 1);

	strcpy(name, "UTC");
	if (len < 0)
		return errno == ENOENT;

	path[len] = '\0';
	const char *found = strstr(path, directory);
	if (!found || !is_valid_name(found + strlen(directory)))
		return false;
	strcpy(name, found + strlen(directory));
	return true;
}

bool
zones_differ(const char *name, const struct zone *zone, int64_t now_s)
{
	struct zone here;

	if (zones_read(name, &here))
		return false;

	for (int64_t at_s = now_s; at_s < now_s + YEAR_S;) {
		const struct zone_period one = zone_at(zone, at_s);
		const struct zone_period other = zone_at(&here, at_s);

		if (one.offset_s != other.offset_s)
			return true;
		at_s = MIN(one.until_s, other.until_s);
	}
	return false;
}
