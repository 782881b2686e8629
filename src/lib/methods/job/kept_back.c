/* SPDX-License-Identifier: Apache-2.0 */
/*
 * kept_back.c: compares the patterns of the stages without a write-back with those of their receivers.
 */
#include "config.h"

#include "lib/methods/job/kept_back.h"

#include <stdlib.h>
#include <string.h>

#include "core/model/numbers.h"
#include "files/manifest.h"
#include "files/return_pattern.h"
#include "lib/methods/task/submit.h"

static bool
receives_from(const json_t *task, const json_t *source)
{
	const uint32_t first = (uint32_t)atol(get_string(source, "numbers"));
	struct number_range range;

	EACH_ITEM (entry, json_object_get(task, "receive_stages"))
		for (const char *numbers = get_string(entry, "numbers"); numbers_read(&numbers, &range);)
			if (range.first <= first && first <= range.last)
				return true;
	return false;
}

/* Returns the borrowed pattern with which a task returns a path of its source, if it has none that is that path. */
static const char *
find_wider_pattern(const json_t *task, const char *written)
{
	char *path = path_normalize(written);
	const char *wider = NULL;
	bool is_intended = false;

	EACH_ITEM (item, json_object_get(task, "return")) {
		char *pattern = path_normalize(json_string_value(item));

		is_intended |= strcmp(pattern, path) == 0;
		if (return_pattern_covers(pattern, path))
			wider = json_string_value(item);
		free(pattern);
	}
	free(path);
	return is_intended ? NULL : wider;
}

static int
check_receiver(struct zkq_call *call, const json_t *stage, const json_t *source)
{
	const json_t *task = json_object_get(stage, "task"), *earlier = json_object_get(source, "task");

	if (json_is_false(json_object_get(task, "write_back")) || !receives_from(task, source))
		return ZKQ_OK;
	EACH_ITEM (item, json_object_get(earlier, "return")) {
		const char *path = json_string_value(item), *wider = find_wider_pattern(task, path);

		if (!wider)
			continue;
		copy_members(call->error, stage, "index");
		return submit_reject(call,
		    arena_printf(&call->arena,
			"return: '%s' includes %s, which stage %s changes only for later stages; narrow the pattern to "
			"leave your file as it is, or also name %s to have it written back",
			wider, path, get_string_or(earlier, "label", ""), path));
	}
	return ZKQ_OK;
}

int
kept_back_check(struct zkq_call *call, const json_t *job)
{
	const json_t *stages = json_object_get(job, "stages");
	int error = ZKQ_OK;

	EACH_ITEM (source, stages) {
		if (!json_is_false(json_object_get(json_object_get(source, "task"), "write_back")))
			continue;
		for (size_t i = source_index + 1; error == ZKQ_OK && i < json_array_size(stages); i++)
			error = check_receiver(call, json_array_get(stages, i), source);
		if (error == ZKQ_OK)
			error = call_yield(call);
	}
	return error;
}
