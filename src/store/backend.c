/* SPDX-License-Identifier: Apache-2.0 */
/*
 * backend.c: the code that all backends share.
 */
#include "config.h"

#include "store/backend.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/util/alloc.h"

struct backend backend;
_Thread_local bool backend_throttled;

static _Thread_local char error_text[BACKEND_ERROR_SIZE];

const char *
backend_error(void)
{
	return error_text;
}

enum backend_status
backend_fail(enum backend_status status, const char *format, ...)
{
	va_list list;

	backend_throttled = false;
	va_start(list, format);
	vsnprintf(error_text, sizeof error_text, format, list);
	va_end(list);
	return status;
}

/* Returns BACKEND_EXISTS if the object has other contents. */
static enum backend_status
compare_object(const char *name, const char *data, size_t len)
{
	struct object_info info;
	enum backend_status status = backend.stat(name, &info);

	if (status == BACKEND_OK && info.size != len)
		return BACKEND_EXISTS;
	char *stored = xmalloc(MIN(len, backend.read_size));
	for (size_t offset = 0; status == BACKEND_OK && offset < len; offset += backend.read_size) {
		const size_t count = MIN(len - offset, backend.read_size);

		status = backend.read(name, offset, stored, count);
		if (status == BACKEND_OK && memcmp(stored, data + offset, count) != 0)
			status = BACKEND_EXISTS;
	}
	free(stored);
	return status;
}

enum backend_status
backend_put_once(const char *name, const void *data, size_t len, bool *created)
{
	enum backend_status status = backend.put(name, data, len);

	*created = status == BACKEND_OK;
	if (status == BACKEND_EXISTS)
		status = compare_object(name, data, len);
	if (status == BACKEND_MISSING)
		return backend_fail(BACKEND_FAILED, "the file was deleted during its upload; try again");
	return status;
}
