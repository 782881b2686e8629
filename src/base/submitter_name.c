/* SPDX-License-Identifier: Apache-2.0 */
/*
 * submitter_name.c: the only code that takes the text of a submitter apart.
 */
#include "config.h"

#include "base/submitter_name.h"

#include <string.h>

/* Removes the last @ and the host or domain after it. Returns false if the name has none. */
static bool
remove_host(struct submitter_user *user)
{
	const char *at = memrchr(user->name, '@', user->len);

	if (at)
		user->len = (size_t)(at - user->name);
	return at != NULL;
}

static struct submitter_user
take_whole(const char *text)
{
	return (struct submitter_user){ text ? text : "", text ? strlen(text) : 0 };
}

struct submitter_user
submitter_name_parse(const char *submitter, const char *person)
{
	struct submitter_user user = take_whole(person ? person : submitter);

	if (!person)
		remove_host(&user);
	return user;
}

bool
submitter_name_matches(const char *submitter, const char *person, const char *wanted)
{
	struct submitter_user user = take_whole(submitter);
	const size_t wanted_len = strlen(wanted);

	if (person && strcmp(person, wanted) == 0)
		return true;
	while (user.len > wanted_len)
		if (!remove_host(&user))
			return false;
	return submitter && user.len == wanted_len && memcmp(user.name, wanted, wanted_len) == 0;
}
