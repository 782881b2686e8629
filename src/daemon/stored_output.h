/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stored_output.h: the form in which workers upload the output of an attempt, and zkq-store keeps it.
 *
 *     PUT /out/<id>/<attempt>/<name>?piece=N[&started=MS]
 *
 * writes the object SPACE/out/SEGMENT/TOKEN/ATTEMPT[-MS]/NAME[.NNN] once. The file "manifest" is written last, and
 * nothing is served without it. It has a member for every name below, with the SHA-256 of each block:
 *
 *     {"started": MS, "complete": true, "stdout": {"size": 10, "time": MS, "sha256": ["..."]}, ...}
 *
 * "time" is that of timestamps_of_file(). If the worker has dropped output, "complete" is false, and responses have the
 * header Zkq-Incomplete.
 *
 * An attempt number can be used twice, for example after a backup was restored. A worker that finds other contents
 * therefore adds the start time of its attempt to the name, and GET /log/...?started=MS serves only that attempt.
 */
#pragma once

#include "io/capture.h"
#include "io/timestamps.h"

#define STORED_BLOCK (1024 * 1024)      /* the store reads and verifies this much before it sends any of it */
#define STORED_PIECE (4 * STORED_BLOCK) /* each running upload has one in memory */
#define STORED_PIECES_MAX 1000          /* with three digits, the names sort in the order of the pieces */
#define STORED_MANIFEST "manifest"
#define STORED_NAMES 5

/* The streams come first, followed by their timestamps in the same order. */
static const char *const stored_names[STORED_NAMES] = { "stdout", "stderr", "stdout" TIMESTAMPS_SUFFIX,
	"stderr" TIMESTAMPS_SUFFIX, CAPTURE_RESULT_WORD };
