/* SPDX-License-Identifier: Apache-2.0 */
/*
 * earlier.c: lists the fields of the corrections in a lineage that the request does not give again.
 */
#include "config.h"

#include "lib/methods/retry/earlier.h"

#include <stdlib.h>
#include <string.h>

#include "definition/merge/definition.h"
#include "lib/methods/retry/correction.h"

/* The value of a parameter belongs to the run, so the schedule is not meant to replace it. */
static void
add_members(json_t *names, const char *field, json_t *members, const json_t *given, const json_t *lineage)
{
	const json_t *parameters = strcmp(field, "env") == 0 ? json_object_get(lineage, "values") : NULL;
	const char *name;
	json_t *value;

	json_object_foreach (members, name, value)
		if (!json_object_get(given, name) && !json_object_get(parameters, name))
			add_value(names, json_sprintf("%s.%s", field, name));
}

/* Returns a new array of names such as "time_limit" and "env.DAY". */
static json_t *
list_corrections(const json_t *lineage, const json_t *changes)
{
	json_auto_t *given = definition_correct_options(NULL, changes);
	json_t *names = json_array(), *value;
	const char *field;

	json_object_foreach (json_object_get(lineage, "corrections"), field, value) {
		if (json_is_object(value))
			add_members(names, field, value, json_object_get(given, field), lineage);
		else if (!json_object_get(given, field))
			add_string(names, field);
	}
	return names;
}

void
earlier_warn_of_corrections(const struct zkq_call *call, const struct retry_task *old, const json_t *lineage)
{
	const bool are_replaced = json_object_get(json_object_get(call->request, "corrections"), old->name) != NULL;

	if (!correction_is_whole(call, old) || are_replaced)
		return;

	json_auto_t *names = list_corrections(lineage, json_object_get(call->request, "changes"));

	if (json_array_size(names) == 0)
		return;

	json_t *warning = add_value(ensure_array(old->details, "warnings"), json_object());
	char *list = join_command(names);

	put_string(warning, "code", "EarlierCorrections");
	put_format(warning, "message",
	    "corrections of earlier retries still override the new definition: %s; to change such a setting, give it "
	    "again in a retry",
	    list);
	free(list);
}
