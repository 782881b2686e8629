/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sweep.h: deletes the unused objects of one space; zkq-store(8) has the rules. The functions block, and do not log.
 */
#pragma once

#include "store/backend.h"
#include "store/references.h"

/* Returns the bytes for which an object of that size counts, so that a queue's limit also bounds their number. */
uint64_t sweep_cost(uint64_t size);
/* references must come from a complete scan. Adds to *deleted_bytes. Deletes nothing further after the first error. */
enum backend_status sweep_space(const char *space, struct references *references, uint64_t *deleted_bytes);
/*
 * Records that a client has asked for the piece with this object name. After BACKEND_OK, it stays for at least a day,
 * even if another instance was just about to delete it.
 */
enum backend_status sweep_keep_piece(const char *name);
