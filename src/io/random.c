/* SPDX-License-Identifier: Apache-2.0 */
/*
 * random.c: random numbers and strings from getrandom(2).
 */
#include "config.h"

#include "io/random.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/random.h>

uint64_t
random_number(void)
{
	uint64_t number;

	/*
	 * getrandom() blocks until the kernel's generator is seeded, and then never returns short for up to 256 bytes.
	 */
	while (getrandom(&number, sizeof number, 0) != sizeof number) {
		if (errno != EINTR)
			abort();
	}
	return number;
}

void
random_word(char *out, size_t len)
{
	static const char letters[] = "abcdefghijklmnopqrstuvwxyz0123456789";

	/* The modulo bias of a 64-bit number is below 2^-58, which is negligible. */
	for (size_t i = 0; i < len; i++)
		out[i] = letters[random_number() % 36];
	out[len] = '\0';
}
