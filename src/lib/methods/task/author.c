/* SPDX-License-Identifier: Apache-2.0 */
/*
 * author.c: writes "by" and the person into a task. PROTOCOL.md explains why the person is a part of the lineage.
 */
#include "config.h"

#include "lib/methods/task/author.h"

#include <stdlib.h>
#include <string.h>

#include "base/members.h"
#include "core/util/alloc.h"
#include "core/util/json_scan.h"

static bool
is_replaceable(const json_t *value, json_type type)
{
	return !value || json_is_null(value) || json_typeof(value) == type;
}

static void
set_in_lineage(json_t *task, struct task_author author)
{
	json_t *old = json_object_get(task, "lineage");

	if ((!old && !author.person) || !is_replaceable(old, JSON_OBJECT))
		return;

	json_auto_t *lineage = xcheck(json_is_object(old) ? json_copy(old) : json_object());

	/* "kept" names the users who have given up members or kept their results. Only the retry of a job adds it. */
	delete_members(lineage, "kept person person_of");
	if (author.person) {
		put_format(lineage, "person", "%s", author.person);
		put_format(lineage, "person_of", "%s", author.by);
	}
	if (json_object_size(lineage) > 0)
		put_value(task, "lineage", json_incref(lineage));
	else
		json_object_del(task, "lineage");
}

void
author_set(json_t *task, struct task_author author)
{
	if (!is_replaceable(json_object_get(task, "by"), JSON_STRING))
		return;
	if (author.by)
		put_format(task, "by", "%s", author.by);
	else
		json_object_del(task, "by");
	set_in_lineage(task, author);
}

/* Returns the JSON of an object with the author, in the arena. Takes ownership of the object. */
static const char *
format_with_author(struct arena *arena, json_t *object, struct task_author author)
{
	author_set(xcheck(object), author);

	char *dumped = xcheck(json_dumps(object, JSON_COMPACT));
	const char *text = arena_string(arena, dumped);

	free(dumped);
	json_decref(object);
	return text;
}

const char *
author_set_in_text(struct arena *arena, const char *text, const struct task_spec *spec, struct task_author author)
{
	const size_t len = strlen(text);

	/* The scan finds a member with the value null, which must not appear twice. */
	if (author.person || spec->by || spec->lineage || json_scan_has(text, len, "by"))
		return format_with_author(arena, parse_json_bytes(text, len, JSON_ALLOW_NUL, NULL), author);
	if (!author.by)
		return text;

	const int members_len = (int)(strrchr(text, '}') - text);
	const char *addition = format_with_author(arena, json_object(), author);

	return arena_printf(arena, "%.*s,%s", members_len, text, addition + strlen("{"));
}

void
author_remove(json_t *object)
{
	delete_members(object, "by lineage job_shared");
}
