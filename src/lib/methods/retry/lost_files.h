/* SPDX-License-Identifier: Apache-2.0 */
/*
 * lost_files.h: checks that the files of kept members, which a retry receives, still exist.
 *
 * The functions are of the type receive_check_fn. They return ZKQ_ENOENT only if files are known to be gone or damaged.
 * A store or worker that is unreachable is no reason to repeat work.
 */
#pragma once

#include "lib/reader/sources.h"

/* Reads the manifests of the first sources. */
int lost_files_sample(const struct sources *sources);
/* Reads all files of all sources. */
int lost_files_search(const struct sources *sources);
