/* SPDX-License-Identifier: Apache-2.0 */
/*
 * alloc.c: memory allocation that ends the process instead of failing.
 */
#include "core/util/alloc.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static void (*failure_handler)(void);

void
out_of_memory_set_handler(void (*handler)(void))
{
	failure_handler = handler;
}

void
out_of_memory(void)
{
	static const char message[] = "zkq: out of memory\n";

	if (failure_handler)
		failure_handler();
	if (write(STDERR_FILENO, message, sizeof message - 1) < 0) {
		/* There is no other way to report it. */
	}
	abort();
}

void *
xcheck(void *pointer)
{
	if (!pointer)
		out_of_memory();
	return pointer;
}

void *
xmalloc(size_t size)
{
	return xcheck(malloc(size ? size : 1));
}

void *
xcalloc(size_t count, size_t size)
{
	return xcheck(count && size ? calloc(count, size) : calloc(1, 1));
}

void *
xrealloc(void *memory, size_t size)
{
	return xcheck(realloc(memory, size ? size : 1));
}

void *
xreallocarray(void *memory, size_t count, size_t size)
{
	if (size && count > SIZE_MAX / size)
		out_of_memory();
	return xrealloc(memory, count * size);
}

void *
xmemdup(const void *data, size_t size)
{
	void *copy = xmalloc(size);

	return size ? memcpy(copy, data, size) : copy;
}

char *
xstrdup(const char *string)
{
	return string ? xcheck(strdup(string)) : NULL;
}

char *
xstrndup(const char *string, size_t max_length)
{
	return xcheck(strndup(string, max_length));
}

char *
xvasprintf(const char *format, va_list list)
{
	va_list copy;

	va_copy(copy, list);
	int length = vsnprintf(NULL, 0, format, copy);
	va_end(copy);
	if (length < 0)
		out_of_memory();
	char *text = xmalloc((size_t)length + 1);
	vsnprintf(text, (size_t)length + 1, format, list);
	return text;
}

char *
xasprintf(const char *format, ...)
{
	va_list list;

	va_start(list, format);
	char *text = xvasprintf(format, list);
	va_end(list);
	return text;
}
