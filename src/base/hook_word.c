/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hook_word.c: see hook_word.h.
 */
#include "config.h"

#include "base/hook_word.h"

#include <string.h>

#include "base/words.h"

#define LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define NAME_CHARACTERS LETTERS "0123456789._+-"

enum hook_word
hook_classify(const char *command)
{
	if (!command)
		return HOOK_PROGRAM;

	const char *word = command + strspn(command, " \t\n'\"");
	const char *rest = word + strspn(word, NAME_CHARACTERS);

	if (has_prefix(word, "mailto:"))
		return HOOK_MAIL;
	if (rest > word && has_prefix(rest, "://"))
		return HOOK_URL;
	if (rest == word || *rest != '@')
		return HOOK_PROGRAM;

	/* Programs have names like python@3.12, and their directories may have any name. */
	const size_t len = strspn(++rest, NAME_CHARACTERS);

	return strcspn(rest, LETTERS) < len && rest[len] != '/' ? HOOK_MAIL : HOOK_PROGRAM;
}
