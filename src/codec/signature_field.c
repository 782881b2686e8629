/* SPDX-License-Identifier: Apache-2.0 */
/*
 * signature_field.c: finds and replaces the field "sig" at the end of a task's JSON; see signature.h.
 */
#include "config.h"

#include <string.h>

#include "codec/signature.h"

#define SIG_END "\"}"
#define LENGTH(literal) (sizeof(literal) - 1)

size_t
signature_size(const char *text, size_t len)
{
	const size_t end = len - LENGTH(SIG_END);

	if (len < LENGTH(SIG_START SIG_END) || memcmp(text + end, SIG_END, LENGTH(SIG_END)) != 0)
		return 0;
	const char *quote = memrchr(text, '"', end);
	const size_t value = quote ? (size_t)(quote + 1 - text) : 0, field = value - LENGTH(SIG_START);

	if (value < LENGTH(SIG_START) || memcmp(text + field, SIG_START, LENGTH(SIG_START)) != 0)
		return 0;
	return len - 1 - field;
}

const char *
signature_attach(struct arena *arena, const char *text, size_t *len, const char *signature)
{
	const size_t kept = *len - signature_size(text, *len) - 1;

	*len = kept + LENGTH(SIG_START SIG_END) + strlen(signature);
	char *copy = arena_alloc(arena, *len + 1);
	strcpy(stpcpy(stpcpy(mempcpy(copy, text, kept), SIG_START), signature), SIG_END);
	return copy;
}
