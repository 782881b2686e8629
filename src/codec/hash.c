/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hash.c: the hash of an error line.
 */
#include "codec/hash.h"

#include <stdio.h>
#include <string.h>

#include "core/model/error_line.h"

const char *
error_hash(const char *line, char hash[ERROR_HASH_SIZE])
{
	char pattern[ERROR_PATTERN_SIZE];

	error_line_pattern(line, pattern);
	snprintf(hash, ERROR_HASH_SIZE, "%06x", (unsigned)(text_hash(pattern, strlen(pattern)) & 0xffffff));
	return hash;
}
