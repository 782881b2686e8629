/* SPDX-License-Identifier: Apache-2.0 */
/*
 * piece_file.c: writes and reads a series of pieces.
 */
#include "config.h"

#include "workerd/common/piece_file.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define SEARCHED_MAX 1000000 /* pieces; terabytes of real files, and a bound on the time that a forged file takes */

static bool
write_fully(int fd, const char *data, size_t size)
{
	for (ssize_t len; size > 0; data += len, size -= (size_t)len)
		if ((len = write(fd, data, size)) < 0)
			return false;
	return true;
}

bool
piece_file_write(int fd, const char *sha256, const char *data, size_t size)
{
	char header[2 * PIECE_HEADER_SIZE];

	snprintf(header, sizeof header, "%.64s %07zu\n", sha256, size);
	return write_fully(fd, header, PIECE_HEADER_SIZE) && write_fully(fd, data, size);
}

bool
piece_file_parse(const char header[PIECE_HEADER_SIZE], struct piece *piece)
{
	char line[PIECE_HEADER_SIZE + 1] = "";

	memcpy(line, header, PIECE_HEADER_SIZE);
	return sscanf(line, "%64s %7zu", piece->sha256, &piece->size) == 2 && sha256_ok(piece->sha256) &&
	    piece->size <= PIECE_MAX;
}

bool
piece_file_next(int fd, off_t *offset, struct piece *piece)
{
	char header[PIECE_HEADER_SIZE];

	if (pread(fd, header, sizeof header, *offset) != sizeof header)
		return false;
	*offset += PIECE_HEADER_SIZE;
	return piece_file_parse(header, piece);
}

off_t
piece_file_find(int fd, const char *sha256, size_t *size)
{
	struct piece piece;
	off_t offset = 0;

	for (int i = 0; i < SEARCHED_MAX && piece_file_next(fd, &offset, &piece); i++) {
		*size = piece.size;
		if (strcmp(piece.sha256, sha256) == 0)
			return offset;
		offset += (off_t)piece.size;
	}
	return -1;
}
