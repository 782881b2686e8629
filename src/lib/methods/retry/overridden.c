/* SPDX-License-Identifier: Apache-2.0 */
/*
 * overridden.c: see overridden.h.
 */
#include "config.h"

#include "lib/methods/retry/overridden.h"

static json_t *
find_in_task(const json_t *task, const char *name)
{
	json_t *value = json_object_get(json_object_get(task, "env"), name);

	return value ? value : json_null();
}

static json_t *
find_value(const json_t *definition, const char *name)
{
	const json_t *first = get_element(definition, "stages", 0);
	json_t *value = find_in_task(first ? json_object_get(first, "task") : definition, name);

	EACH_ITEM (stage, json_object_get(definition, "stages"))
		if (!json_equal(value, find_in_task(json_object_get(stage, "task"), name)))
			return json_false();
	return value;
}

static void
restore_in_task(json_t *task, const char *name, json_t *value)
{
	json_t *old = json_object_get(task, "env");
	json_t *variables = put_value(task, "env", json_is_object(old) ? json_copy(old) : json_object());

	json_object_set(variables, name, value); /* the merge drops a null */
}

static void
restore_value(json_t *definition, const char *name, json_t *value)
{
	if (!json_object_get(definition, "stages"))
		restore_in_task(definition, name, value);
	EACH_ITEM (stage, json_object_get(definition, "stages"))
		restore_in_task(put_value(stage, "task", json_copy(json_object_get(stage, "task"))), name, value);
}

int
overridden_update(struct zkq_call *call, json_t *lineage, json_t *earlier, const json_t *layer, json_t *definition)
{
	json_t *present = json_object_get(json_object_get(lineage, "corrections"), "override_env");
	const json_t *given = json_object_get(layer, "env");
	json_auto_t *recorded = json_incref(json_object_get(lineage, "overridden"));
	const char *name;
	json_t *value;

	json_object_foreach (earlier, name, value) {
		if (json_object_get(present, name) || json_object_get(given, name))
			continue;
		value = json_object_get(recorded, name);
		if (!json_is_string(value) && !json_is_null(value))
			return call_fail(call, ZKQ_EINVAL,
			    "an earlier --env-file has replaced %s, whose former value is unknown; add -e %s=VALUE",
			    name, name);
		restore_value(definition, name, value);
	}

	json_object_del(lineage, "overridden");
	json_object_foreach (present, name, value) {
		value = json_object_get(given, name);
		if (!value)
			value = json_object_get(earlier, name) ? json_object_get(recorded, name)
							       : find_value(definition, name);
		json_object_set(ensure_object(lineage, "overridden"), name, value);
	}
	return ZKQ_OK;
}
