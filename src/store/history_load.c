/* SPDX-License-Identifier: Apache-2.0 */
/* history_load.c: reads a file of the history from the backend; see history_load.h. */
#include "config.h"

#include "store/history_load.h"

#include <stdlib.h>
#include <sys/param.h>

#include "core/util/alloc.h"

enum backend_status
history_load(const char *name, uint64_t size, history_line_fn *on_line, void *context, bool *is_intact)
{
	struct history_decompressor *decompressor = history_decompressor_new(on_line, context);
	char *data = xmalloc(MIN(size, backend.read_size) + 1);
	enum backend_status status = BACKEND_OK;

	for (uint64_t offset = 0; offset < size; offset += backend.read_size) {
		const size_t len = MIN(size - offset, backend.read_size);

		status = backend.read(name, offset, data, len);
		if (status != BACKEND_OK || !history_decompress(decompressor, data, len))
			break;
	}
	free(data);
	*is_intact = history_decompressor_finish(decompressor);
	return status;
}
