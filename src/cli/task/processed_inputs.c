/* SPDX-License-Identifier: Apache-2.0 */
/*
 * processed_inputs.c: compares the files that a retry sends with the versions that the successful members have changed.
 */
#include "config.h"

#include "cli/task/processed_inputs.h"

#include <stdlib.h>

#include "base/exit_codes.h"
#include "cli/common/call.h"
#include "cli/common/task_view.h"
#include "cli/files/files_stored.h"
#include "cli/returned/fetch.h"
#include "core/util/alloc.h"
#include "files/manifest_merge.h"

static void
on_member(void *members, json_t *member)
{
	const bool writes_back = has_string(member, "state", "done") && get_count(member, "files_bytes") > 0 &&
	    !get_bool(json_object_get(member, "return_spec"), "intermediate");

	if (writes_back || json_object_get(member, "error"))
		json_array_append(members, member);
}

/* Appends the members of all tries of a job that write files back, or that cannot be read, to an array. */
static int
list_members(const char *id, json_t *members)
{
	json_t *request = json_pack("{s[s] sb sb}", "ids", id, "members", true, "earlier_members", true);
	json_t *reply;

	if (cli_try("task.get", request, on_member, members, &reply) != ZKQ_OK)
		return cli_report(reply);
	return 0;
}

/* Returns whether the retry would send another version of a path than the one that a member has changed or created. */
static bool
is_processed(const struct manifest_entry *entry, const struct manifest *sent)
{
	const struct manifest_entry *version = manifest_find(sent, entry->path);

	if (entry->type == ENTRY_DELETED && !version)
		return provenance_has_base(entry);
	if (!version || !entry->provenance || provenance_is_rewrite(entry) || !manifest_may_hold_data(version))
		return false;
	return !provenance_is_based_on(entry, version);
}

static int
check_member(const json_t *member, const struct manifest *sent, char **why)
{
	const json_t *error = json_object_get(member, "error");

	if (error) {
		*why = xasprintf("%s, so it is unknown whether --rerun-changed would process a file a second time",
		    get_string_or(error, "message", "a result cannot be read"));
		return 0;
	}

	struct manifest returned = { 0 };
	const int code = fetch_returned(member, &returned, false);

	EACH_ENTRY (entry, &returned)
		if (code == 0 && !*why && is_processed(entry, sent))
			*why = xasprintf("%s has already changed %s, and --rerun-changed could process that file a "
					 "second time",
			    TASK_ID(member), entry->path);
	manifest_free(&returned);
	return code;
}

int
processed_inputs_find(const json_t *item, char **why)
{
	const char *id = get_string_or(item, "id", "");
	json_auto_t *members = json_array();
	struct manifest sent = { 0 };
	int code = files_load_job(get_string(item, "queue"), json_object_get(item, "job"), &sent);

	if (code == 0 && sent.count > 0)
		code = list_members(id, members);
	EACH_ITEM (member, members)
		if (!json_object_get(member, "error"))
			fetch_announce(member, FETCH_MANIFEST);
	EACH_ITEM (member, members)
		if (code == 0 && !*why)
			code = check_member(member, &sent, why);
	manifest_free(&sent);
	return code;
}

int
processed_inputs_check(const json_t *item)
{
	char *why = NULL;
	int code = processed_inputs_find(item, &why);

	if (why)
		code = cli_fail(EXIT_NO, "Changed", TASK_ID(item), true,
		    "%s: not retried: %s; " PROCESSED_INPUTS_ADVICE, TASK_ID(item), why);
	free(why);
	return code;
}
