/* SPDX-License-Identifier: Apache-2.0 */
/*
 * invariants.h: checks the invariants of PROTOCOL.md on a tree that has been read into memory. Performs no I/O.
 */
#pragma once

#include "lib/methods/admin/violation.h"

/* Initializes *broken with the violations, which point into tree. Release it with invariants_free(). */
void invariants_check(const struct tree *tree, struct violation_list *broken);
void invariants_free(struct violation_list *broken);
