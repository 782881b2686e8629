/* SPDX-License-Identifier: Apache-2.0 */
/*
 * missing_inputs.c: compares the files of the members that a retry runs with the files that were not found.
 */
#include "config.h"

#include "cli/task/missing_inputs.h"

#include <errno.h>
#include <string.h>

#include "base/exit_codes.h"
#include "cli/common/call.h"
#include "cli/common/task_view.h"
#include "cli/files/files.h"

/* Appends the missing files of a member to an array. A given-up member has no "send_each". */
static void
on_member(void *needed, json_t *member)
{
	EACH_ITEM (path, json_object_get(json_object_get(member, "task"), "send_each"))
		if (json_object_get(files_get_missing(), json_string_value(path)))
			json_array_append(needed, path);
}

int
missing_inputs_check(const json_t *item)
{
	json_t *stages = json_object_get(json_object_get(item, "job"), "stages");
	json_auto_t *needed = json_array();
	json_t *reply;

	if (!stages || json_object_size(files_get_missing()) == 0)
		return 0;
	if (cli_try("job.expand", json_pack("{sO}", "stages", stages), on_member, needed, &reply) != ZKQ_OK)
		return cli_report(reply);
	if (json_array_size(needed) == 0)
		return 0;
	return cli_fail(EXIT_NO_INPUT, "NoInput", TASK_ID(item), true,
	    "%s: not retried: cannot read %s: %s; restore the file, or give up its member with --skip", TASK_ID(item),
	    json_string_value(json_array_get(needed, 0)), strerror(ENOENT));
}
