/* SPDX-License-Identifier: Apache-2.0 */
/*
 * verified.h: recognizes a piece that has matched its SHA-256 before, at a small part of the cost of SHA-256.
 *
 * A table of fixed size holds a UMAC (RFC 4418) of the name and the bytes of each such piece. The key is random, and
 * neither it nor a tag leaves the process, so even deliberate damage passes with a probability of only 2^-60. Any
 * thread may call these functions. sha256 must be 64 hexadecimal digits.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

/* Records a piece that the caller has verified. It may take the place of another. */
void verified_add(const char *sha256, const char *data, size_t len);
/* Returns whether data is the piece with this name. Unless the table confirms that, SHA-256 decides. */
bool verified_check(const char *sha256, const char *data, size_t len);
