/* SPDX-License-Identifier: Apache-2.0 */
/*
 * contradiction.c: see contradiction.h. The merged corrections keep only the last value of a field, so the lineage has
 * a note until the definition is read again.
 */
#include "config.h"

#include "lib/methods/retry/contradiction.h"

#include <string.h>

#include "definition/merge/definition.h"

#define NOTE "retries_restored"

bool
contradiction_forbids_retries(const json_t *lineage)
{
	const json_t *const layers[] = { json_object_get(lineage, "corrections"),
		json_object_get(json_object_get(lineage, "origin"), "fields"), json_object_get(lineage, "options") };

	for (size_t i = 0; i < sizeof layers / sizeof *layers; i++)
		if (get_int(layers[i], "retries", -1) == 0)
			return true;
	return false;
}

void
contradiction_note(json_t *lineage, bool was_forbidden)
{
	if (get_count(json_object_get(lineage, "corrections"), "retries") == 0)
		json_object_del(lineage, NOTE);
	else if (was_forbidden)
		put_bool(lineage, NOTE, true);
}

static int
check_task(struct zkq_call *call, const json_t *task, const json_t *corrections)
{
	for (const struct field_rules *rules = definition_fields; rules < definition_fields + KEY_COUNT; rules++) {
		if (rules->needs != KEY_retries || !json_object_get(task, rules->name) ||
		    json_object_get(corrections, rules->name))
			continue;

		char *option = arena_string(&call->arena, rules->name);
		for (char *at = option; (at = strchr(at, '_'));)
			*at = '-';
		return call_fail(call, ZKQ_EINVAL,
		    "an earlier --retries=0 has dropped the %s of its definition, and --retries=%lld contradicts that; "
		    "add --%s with the value that you want, or submit it again",
		    option, get_count(corrections, "retries"), option);
	}
	return ZKQ_OK;
}

int
contradiction_check(struct zkq_call *call, const json_t *retry)
{
	json_t *lineage = json_object_get(retry, "lineage");
	const json_t *corrections = json_object_get(lineage, "corrections");

	if (json_object_del(lineage, NOTE) != 0)
		return ZKQ_OK;

	int error = check_task(call, retry, corrections);
	EACH_ITEM (stage, json_object_get(retry, "stages"))
		if (error == ZKQ_OK)
			error = check_task(call, json_object_get(stage, "task"), corrections);
	return error;
}
