/* SPDX-License-Identifier: Apache-2.0 */
/*
 * random.h: random numbers and strings from getrandom(2).
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

uint64_t random_number(void);
/* Writes len random characters from [a-z0-9] and a NUL. out must have room for len + 1 bytes. */
void random_word(char *out, size_t len);
