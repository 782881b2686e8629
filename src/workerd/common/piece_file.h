/* SPDX-License-Identifier: Apache-2.0 */
/*
 * piece_file.h: a series of pieces (files/manifest.h), each after a line with its SHA-256 and its size. A transfer
 * sends returned files to the stager in this form, or else writes them to the file ATTEMPT.files next to the output.
 *
 * The functions block. They do not verify the contents of a piece, which its final reader does.
 */
#pragma once

#include <sys/types.h>

#include "codec/input.h"

#define PIECE_HEADER_SIZE (SHA256_HEX_SIZE + 8) /* with the space, seven digits and the newline */

/* The stager answers each request of a transfer with one of these bytes, or closes the socket if the store fails. */
#define PIECE_STORED 'y'
#define PIECE_MISSING 'n'
#define PIECE_ACCEPTED 'a' /* the piece is on its way; it is stored once PIECE_FLUSH has been answered */

/* The name of a piece of size 0, which asks the stager to finish its uploads. */
#define PIECE_FLUSH "0000000000000000000000000000000000000000000000000000000000000000"
/*
 * The name of a piece that asks whether the store has other pieces. It consists of their names, each with its NUL, and
 * gets one answer for each.
 */
#define PIECE_QUERY "1111111111111111111111111111111111111111111111111111111111111111"
#define PIECE_QUERY_MAX 128 /* names; so many answers always fit into the socket */

/* Returns false with errno. */
bool piece_file_write(int fd, const char *sha256, const char *data, size_t size);
/* Returns false if the header is invalid. */
bool piece_file_parse(const char header[PIECE_HEADER_SIZE], struct piece *piece);
/* Reads the header at *offset, and advances that to the contents. Returns false at the end, or after an error. */
bool piece_file_next(int fd, off_t *offset, struct piece *piece);
/* Returns the offset of the contents of a piece and sets *size, or returns -1. */
off_t piece_file_find(int fd, const char *sha256, size_t *size);
