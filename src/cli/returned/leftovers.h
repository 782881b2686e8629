/* SPDX-License-Identifier: Apache-2.0 */
/*
 * leftovers.h: finds the local files that match a pattern of --return, but were neither sent nor returned.
 *
 * They may come from an earlier run, and look like a part of the result. They are only named, never deleted.
 */
#pragma once

#include "cli/returned/delivery.h"

/* Records the patterns and the paths of an applied delivery. */
void leftovers_record(const struct delivery *delivery);
/*
 * Searches the recorded patterns, warns about what has not been named before, and forgets the patterns. submitted is
 * the time at which the sent files were read. A file that has changed since then is not called a leftover.
 */
void leftovers_report(struct timespec submitted);
