/* SPDX-License-Identifier: Apache-2.0 */
/*
 * known_members.c: keeps the definitions of the members of the job that the client follows.
 */
#include "config.h"

#include "cli/follow/known_members.h"

#include <stdlib.h>

#include "cli/common/task_view.h"
#include "core/util/alloc.h"

static struct known_member *members; /* by number */

static char *
make_tag(const json_t *item)
{
	const json_t *task = json_object_get(item, "task");
	const char *label = get_string_or(task, "on", get_string(task, "label"));
	size_t len;
	char *value = get_bytes(item, "item", &len);

	if (!value && !label)
		return xasprintf("%lld", get_count(item, "member"));

	/* A newline or a tab in the tag would break the format. */
	char *tag = terminal_cut(value ? value : label, 0);

	if (!value && json_object_get(task, "index")) {
		char *indexed = xasprintf("%s[%lld]", tag, get_count(task, "index"));

		free(tag);
		tag = indexed;
	}
	free(value);
	return tag;
}

static void
free_strings(struct known_member *member)
{
	free(member->tag);
	free(member->label);
	free(member->needs);
	free(member->needs_any);
}

struct known_member *
known_members_add(const json_t *item)
{
	const json_t *task = json_object_get(item, "task");
	const long long number = get_count(item, "member");
	struct known_member *member = known_members_find(number);

	if (!member) {
		member = xcalloc(1, sizeof *member);
		member->number = number;
		HASH_ADD(hh, members, number, sizeof number, member);
	}

	free_strings(member);
	member->tag = make_tag(item);
	member->label = xstrdup(get_string(task, "label"));
	member->needs = xstrdup(get_string(task, "needs"));
	member->needs_any = xstrdup(get_string(task, "needs_any"));
	return member;
}

struct known_member *
known_members_find(long long number)
{
	struct known_member *member;

	HASH_FIND(hh, members, &number, sizeof number, member);
	return member;
}

struct known_member *
known_members_first(void)
{
	return members;
}

void
known_members_clear(void)
{
	struct known_member *member = members;

	HASH_CLEAR(hh, members);
	while (member) {
		struct known_member *next = member->hh.next;

		free_strings(member);
		json_decref(member->expected);
		json_decref(member->passed_on);
		free(member);
		member = next;
	}
}
