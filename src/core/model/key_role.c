/* SPDX-License-Identifier: Apache-2.0 */
/*
 * key_role.c: determines the role of an access key from its name.
 */
#include "core/model/key_role.h"

#include <stdbool.h>
#include <string.h>

static bool
is_word(const char *text, const char *word)
{
	return strcspn(text, ":") == strlen(word) && strncmp(text, word, strlen(word)) == 0;
}

enum key_role
key_role_parse(const char *name)
{
	const size_t len = strcspn(name, ".:");
	const char *last = name[len] == '.' ? name + len + 1 : name;

	if (is_word(name, "store"))
		return ROLE_STORE;
	if (is_word(last, "worker"))
		return ROLE_WORKER;
	return is_word(last, "read") ? ROLE_READER : ROLE_TEAM;
}
