/* SPDX-License-Identifier: Apache-2.0 */
/*
 * spare.c: see spare.h.
 */
#include "config.h"

#include "base/spare.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdlib.h>

static atomic_int used;

char *
spare_alloc(size_t size)
{
	char *buffer = used++ < SPARE_BUFFERS_MAX ? malloc(size) : NULL;

	if (!buffer)
		used--;
	return buffer;
}

void
spare_free(char *buffer)
{
	assert(buffer && used > 0);
	free(buffer);
	used--;
}
