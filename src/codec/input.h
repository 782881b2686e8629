/* SPDX-License-Identifier: Apache-2.0 */
/*
 * input.h: the inputs of a task that are kept in zkq-store.
 *
 * An input consists of pieces, each of which is named by its SHA-256. Its piece list has one line "SHA256 SIZE" for
 * each piece, and is itself stored as a piece. The task has the name of that list, and so determines every byte. A tree
 * of files has a manifest (files/manifest.h) in place of the list.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/model/record.h"
#include "core/util/arena.h"

#define PIECE_MAX (8 << 20)          /* every process holds a whole piece in memory */
#define INPUTS_MAX 64                /* bounds the size of a task */
#define SEND_EACH_MAX 64             /* paths of one member */
#define INLINE_STDIN_MAX (64 * 1024) /* larger standard input becomes an input */

enum input_kind {
	INPUT_ARCHIVE, /* a tree of files; the name is only for messages */
	INPUT_STDIN,
	INPUT_FILE, /* the contents of the file with the input's name, which has no directory */
};

struct task_input {
	const char *name;
	enum input_kind as;
	int64_t size;
	const char *sha256; /* of the piece list, or of the root piece of a manifest */
};

struct piece {
	char sha256[SHA256_HEX_SIZE];
	size_t size; /* 1 to PIECE_MAX */
};

/* Returns the word for a kind in the member "as". */
const char *input_kind_name(unsigned kind);
/* Returns whether text consists of 64 lowercase hexadecimal digits. */
bool sha256_ok(const char *text);
/*
 * Parses a piece list into an array in arena. Returns the number of pieces, or -1 if the list is invalid or if their
 * sizes do not add up to total_size.
 */
int piece_list_parse(struct arena *arena, const char *text, size_t len, int64_t total_size, struct piece **pieces);
