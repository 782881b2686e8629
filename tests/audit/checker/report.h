/* SPDX-License-Identifier: Apache-2.0 */
/*
 * report.h: prints the results of the checker, as text or as JSON.
 */
#pragma once

#include <stdbool.h>

#include "tests/audit/checker/compare.h"
#include "tests/audit/checker/timeline.h"

/* Settings from the command line. */
struct settings {
	const char *root;
	bool json, quiet, verbose, utc;
};
extern struct settings settings;

/* Prints the report as text. timeline is NULL unless --task was given. */
void report_print(const struct server *servers, int count, const struct comparison *agreement,
    const struct timeline *timeline);
/* Prints the report as one JSON object with the schema zkq.audit/1. */
void report_json(const struct server *servers, int count, const struct comparison *agreement,
    const struct timeline *timeline);
