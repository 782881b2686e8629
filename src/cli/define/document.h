/* SPDX-License-Identifier: Apache-2.0 */
/*
 * document.h: reads YAML. A document is a JSON value in which every scalar is a string, because only the
 * field can decide what "no" or "02:30" means. An omitted value and an unquoted null are null. A string with the tag
 * !!binary has any bytes. Errors are fatal (fatal.h).
 */
#pragma once

#include "cli/common/call.h"

/*
 * Parses head, the text that has already been read from in, followed by the rest of in. name is for messages. Returns
 * a mapping, which stays valid until the process exits.
 */
json_t *document_read(FILE *in, const char *name, const char *head);
/* Like document_read(), for a path. "-" is standard input. */
json_t *document_load(const char *path);
/* Returns where a key of a mapping was written, as "FILE, line N". The key "" stands for the start of the mapping. */
const char *document_locate(const json_t *mapping, const char *key);
/* Prints an error about the field key, which may be NULL, at such a location, and ends the command. */
_Noreturn void document_fatal(const char *location, const char *key, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
