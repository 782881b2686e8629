/* SPDX-License-Identifier: Apache-2.0 */
/*
 * spill.h: text that is written first and read afterwards. It is kept in memory while it is small, and in a temporary
 * file from then on. If that file cannot be written, the command prints an error and exits.
 */
#pragma once

#include <stdbool.h>
#include <stdio.h>

/* Initialize it with zeros. */
struct spill {
	FILE *file; /* NULL until the first spill_file() */
	char *text; /* while the text is in memory */
	size_t size;
	bool on_disk;
};

/* Returns the stream to which the next piece is to be written. */
FILE *spill_file(struct spill *spill);
/* Ends the writing, and returns a stream that reads the text, which must not be empty. */
FILE *spill_rewind(struct spill *spill);
void spill_free(struct spill *spill);
