/* SPDX-License-Identifier: Apache-2.0 */
/*
 * manifest_internal.h: what the files that implement manifest.h and manifest_tar.h share.
 *
 * In libzkq, a callback may return on another thread (lib/handle/coroutine.h). A function that calls one must therefore
 * not refer to errno, whose address the compiler may keep. It can use "%m", and functions that are NOT_INLINED.
 */
#pragma once

#include "files/manifest.h"

#define NOT_INLINED __attribute__((noinline))
#define BLOCK_SIZE (64 * 1024)
#define FLAG_LETTERS "pemtu" /* for the bits of enum entry_flag */

/* Charges an entry to the budget of the report, together with data_bytes of contents that it will have in memory. */
bool manifest_charge(const struct manifest_entry *entry, uint64_t data_bytes, struct manifest_report *report);
/* Writes the letters of flags, or "-". */
void manifest_format_flags(unsigned flags, char text[sizeof FLAG_LETTERS]);
unsigned manifest_parse_flags(const char *text);
/*
 * Returns whether a piece should begin at an entry that adds weight bytes to it. The entry alone decides, so that a
 * change does not shift all later pieces.
 */
bool manifest_begins_piece(const char *path, uint64_t weight, uint32_t average_bytes);

/* Turns contents into pieces. Set the first four members, and zero the others. */
struct packer {
	struct manifest *manifest;
	piece_put_fn *put;
	void *context;
	struct manifest_report *report;

	struct packed_piece *piece;   /* the one that is being filled, or NULL */
	struct packed_piece *hashing; /* complete pieces that have not been passed to put, the oldest first */
	int buffer_count;
	size_t current; /* the position of the entry */
};

/* Begins a file, which must be behind the previous one in the manifest. Exactly entry->size bytes must follow. */
void packer_begin(struct packer *packer, struct manifest_entry *entry);
contents_fn packer_add;
/* Ends the file. Its checksum and its extents are complete after packer_finish(). */
void packer_end(struct packer *packer);
/* Stores the remaining pieces, and frees the memory of the packer. Returns whether the report has no error. */
bool packer_finish(struct packer *packer);

/* Returns the status for a local file that cannot be read because of this errno value. */
enum manifest_status manifest_read_status(int error);
