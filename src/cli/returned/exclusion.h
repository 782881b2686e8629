/* SPDX-License-Identifier: Apache-2.0 */
/*
 * exclusion.h: the paths of --exclude stay in a result, but the write-back skips and names them. The user's key
 * files count as excluded.
 */
#pragma once

#include "cli/returned/delivery.h"

/* An excluded path is written only if a pattern that is itself excluded, such as build/app or *.o, asks for it. */
bool exclusion_skips(const struct delivery *delivery, const char *path);
/*
 * If all written files that a pattern matches have DECISION_SKIP, makes that an error. The user expects something from
 * each pattern, and would otherwise go on with the files of an earlier run.
 */
void exclusion_check_pattern(struct delivery *delivery, const char *pattern);
/* Records the paths that an applied delivery has skipped. A directory stands for its contents. */
void exclusion_record(const struct delivery *delivery);
/* Names the recorded paths, and forgets them. */
void exclusion_report(void);
