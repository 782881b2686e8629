/* SPDX-License-Identifier: Apache-2.0 */
/*
 * report.h: prints the results of the checker.
 */
#pragma once

#include "tests/audit/checker/compare.h"

/* Prints the report to standard output, as one JSON object. */
void report_print(const struct server *servers, int count, const struct comparison *agreement);
