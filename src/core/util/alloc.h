/* SPDX-License-Identifier: Apache-2.0 */
/*
 * alloc.h: memory allocation that cannot fail. Every layer may include this header.
 *
 * When memory runs out, these functions end the process, which the protocol tolerates like any other crash. Check a
 * size that comes from a file, a socket or a user against a limit first, or use malloc() and report the error.
 * The caller releases every result with free(). All functions are thread-safe, but not async-signal-safe.
 */
#pragma once

#include <stdarg.h>
#include <stddef.h>

/* Calls the handler, if one is set. Otherwise, prints a message to standard error and aborts. */
void out_of_memory(void) __attribute__((noreturn));
/* Sets a function that reports the failure and exits. Call this before starting any thread. */
void out_of_memory_set_handler(void (*handler)(void));
/* Returns pointer, the result of another library's allocating function, or calls out_of_memory() if it is NULL. */
void *xcheck(void *pointer) __attribute__((returns_nonnull));

/* Like the standard functions. A size of 0 gives a valid pointer. */
void *xmalloc(size_t size) __attribute__((returns_nonnull));
void *xcalloc(size_t count, size_t size) __attribute__((returns_nonnull));
void *xrealloc(void *memory, size_t size) __attribute__((returns_nonnull));
void *xreallocarray(void *memory, size_t count, size_t size) __attribute__((returns_nonnull));
/* Copies size bytes. data may be NULL if size is 0. */
void *xmemdup(const void *data, size_t size) __attribute__((returns_nonnull));
/* Copies a string. Returns NULL if string is NULL. */
char *xstrdup(const char *string);
char *xstrndup(const char *string, size_t max_length) __attribute__((returns_nonnull));
/* Returns the formatted string. */
char *xasprintf(const char *format, ...) __attribute__((format(printf, 1, 2), returns_nonnull));
char *xvasprintf(const char *format, va_list list) __attribute__((format(printf, 1, 0), returns_nonnull));

/* Applies to uthash.h, whether it is included before or after this header. */
#undef uthash_fatal
#define uthash_fatal(message) out_of_memory()
