/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hash.c: the text hash used in znode names, and the hash of an error line.
 */
#include "codec/hash.h"

#include <stdio.h>
#include <string.h>

#include "core/model/error_line.h"

uint64_t
text_hash(const char *text, size_t len)
{
	uint64_t hash = 0xcbf29ce484222325; /* the offset basis of 64-bit FNV-1a; its prime is below */

	for (size_t i = 0; i < len; i++)
		hash = (hash ^ (unsigned char)text[i]) * 0x100000001b3;
	hash = (hash ^ hash >> 30) * 0xbf58476d1ce4e5b9;
	hash = (hash ^ hash >> 27) * 0x94d049bb133111eb;
	hash ^= hash >> 31;
	return hash ? hash : 1;
}

const char *
error_hash(const char *line, char hash[ERROR_HASH_SIZE])
{
	char pattern[ERROR_PATTERN_SIZE];

	error_line_pattern(line, pattern);
	snprintf(hash, ERROR_HASH_SIZE, "%06x", (unsigned)(text_hash(pattern, strlen(pattern)) & 0xffffff));
	return hash;
}
