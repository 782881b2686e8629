/* SPDX-License-Identifier: Apache-2.0 */
/*
 * compare.h: decides whether an existing schedule is the one that a crontab line describes.
 */
#pragma once

#include "base/members.h"

/* From the closest match to none. All but the last have the same command and standard input. */
enum schedule_match {
	MATCH_IDENTICAL,
	MATCH_HAS_MORE,      /* the schedule has all settings of the line, and further ones */
	MATCH_HAS_LESS,      /* the line only adds settings */
	MATCH_CONFLICT,      /* the same times, but other variables or contradicting settings */
	MATCH_OTHER_TIMES,   /* other times or another time zone */
	MATCH_OTHER_WORKERS, /* both have a --where, and these differ */
	MATCH_NONE,
};

#define COMPARE_TEXT 256

/*
 * Compares two schedule records. A default value in wanted counts as no setting, unless the command line has given its
 * option. differences is set to the names of the fields and variables that differ: "times, retries, PATH".
 */
enum schedule_match compare_records(json_t *existing, json_t *wanted, char differences[COMPARE_TEXT]);
