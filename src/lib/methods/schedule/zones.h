/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zones.h: the time zones of this machine. A schedule stores a copy of its zone's rules in its record.
 */
#pragma once

#include "core/time/zone.h"

/*
 * Reads a zone such as "Europe/Berlin" from /usr/share/zoneinfo or $TZDIR, as tzset(3) does. Returns NULL, or a static
 * error message that is meant to follow the name: "is not a time zone ...". UTC needs no file.
 */
const char *zones_read(const char *name, struct zone *zone);
/* Returns the error of zones_read() if at_s precedes the rules that a schedule stores, and otherwise NULL. */
const char *zones_check_known(const char *name, int64_t at_s);
/*
 * Stores the name of this machine's time zone, taken from the link /etc/localtime and never from $TZ; "UTC" if that
 * file is missing. Returns false if the name is unknown, because the file is a copy instead of a link.
 */
bool zones_local(char name[ZONE_NAME_MAX + 1]);
/* Whether this machine knows a zone of that name whose clocks differ from those of zone within a year from now_s. */
bool zones_differ(const char *name, const struct zone *zone, int64_t now_s);
/* Returns whether this machine knows that the zone had another UTC offset at at_s than zones_read() gives it. */
bool zones_had_other_rule(const char *name, int64_t at_s);
