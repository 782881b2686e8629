/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hash.h: the hash by which failures are grouped, and text_hash() for the names of znodes.
 */
#pragma once

#include "core/util/text_hash.h"

/* An error hash has six hexadecimal digits: short enough to type, and a hundred different errors rarely share one. */
#define ERROR_HASH_SIZE 7

/* Writes the hash that error lines with the same pattern share (core/model/error_line.h). Returns hash. */
const char *error_hash(const char *line, char hash[ERROR_HASH_SIZE]);
