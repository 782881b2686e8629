/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry_state.c: the state of "zkq retry", and the dry runs from which it is filled.
 */
#include "config.h"

#include "cli/task/retry_state.h"

#include <string.h>

#include "base/words.h"
#include "cli/common/fatal.h"
#include "cli/files/files.h"
#include "cli/task/request.h"

struct retry_state retry;

json_t *
retry_preview(json_t *request, bool no_dependents)
{
	json_t *copy = json_copy(request);
	json_t *reply;

	put_bool(copy, "dry_run", true);
	if (no_dependents)
		put_bool(copy, "no_deps", true);
	/* The real call reports an incomplete selection, after it has retried the rest. */
	if (cli_try("task.retry", copy, NULL, NULL, &reply) != ZKQ_OK && !request_has_error(reply, "Incomplete"))
		cli_exit(cli_report(reply));
	return json_incref(json_object_get(reply, "items"));
}

bool
retry_sends_files(const json_t *item)
{
	const json_t *job = json_object_get(item, "job");

	EACH_ITEM (stage, json_object_get(job, "stages"))
		if (retry_sends_files(stage))
			return true;
	return files_are_sent(job ? json_object_get(job, "shared") : json_object_get(item, "task"));
}

bool
retry_allows_missing(const json_t *item)
{
	EACH_ITEM (record, json_object_get(json_object_get(item, "lineage"), "kept"))
		if (json_object_get(record, "given_up"))
			return true;
	return retry.skip.count > 0;
}

json_t *
retry_list_ids(const json_t *item)
{
	const char *id = get_string_or(item, "id", "");
	json_t *ids = json_array();

	EACH_ITEM (given, retry.ids)
		if (has_prefix(json_string_value(given), id))
			json_array_append(ids, given);
	if (json_array_size(ids) == 0)
		add_string(ids, id);
	return ids;
}
