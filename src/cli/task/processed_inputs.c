/* SPDX-License-Identifier: Apache-2.0 */
/*
 * processed_inputs.c: compares the files that a retry sends with the versions that the successful members have changed.
 */
#include "config.h"

#include "cli/task/processed_inputs.h"

#include "base/exit_codes.h"
#include "cli/common/call.h"
#include "cli/common/task_view.h"
#include "cli/files/files_stored.h"
#include "cli/returned/fetch.h"
#include "files/manifest_merge.h"

static void
on_member(void *members, json_t *member)
{
	if (has_string(member, "state", "done") && get_count(member, "files_bytes") > 0)
		json_array_append(members, member);
}

/* Appends the successful members that have returned files, of all tries of a job, to an array. */
static int
list_members(const char *id, json_t *members)
{
	json_t *request = json_pack("{s[s] sb sb}", "ids", id, "members", true, "earlier_members", true);
	json_t *reply;

	if (cli_try("task.get", request, on_member, members, &reply) != ZKQ_OK)
		return cli_report(reply);
	return 0;
}

static int
add_sent_files(struct manifest *all, const char *queue, const json_t *task)
{
	struct manifest sent = { 0 };
	const int code = files_load_sent(queue, task, &sent);

	if (sent.count > 0)
		manifest_overlay(all, &sent);
	manifest_free(&sent);
	return code == FILES_INVALID ? EXIT_NO : code;
}

/* Loads the files that the job of an item sends to any of its stages into an empty manifest. */
static int
load_sent_files(const json_t *item, struct manifest *all)
{
	const json_t *job = json_object_get(item, "job");
	const char *queue = get_string(item, "queue");
	int code = add_sent_files(all, queue, json_object_get(job, "shared"));

	EACH_ITEM (stage, json_object_get(job, "definition"))
		if (code == 0)
			code = add_sent_files(all, queue, json_object_get(stage, "task"));
	return code;
}

/* Returns whether a returned entry changes a sent file, of which the retry would not send the original version. */
static bool
is_processed(const struct manifest_entry *entry, const struct manifest *sent)
{
	if (!history_has_base(entry) || history_is_rewrite(entry) || manifest_is_bytecode(entry))
		return false;

	const struct manifest_entry *version = manifest_find(sent, entry->path);

	return !version || !history_is_based_on(entry, version);
}

static int
check_member(const char *id, const json_t *member, const struct manifest *sent)
{
	struct manifest returned = { 0 };
	int code = fetch_returned(member, &returned, false);

	EACH_ENTRY (entry, &returned)
		if (code == 0 && is_processed(entry, sent))
			code = cli_fail(EXIT_NO, "Changed", id, true,
			    "%s: not retried: %s has already changed %s, and --rerun-changed could process that file a "
			    "second time; submit the work that was given up as a new job, or restore the original files "
			    "first",
			    id, TASK_ID(member), entry->path);
	manifest_free(&returned);
	return code;
}

int
processed_inputs_check(const json_t *item)
{
	const char *id = get_string_or(item, "id", "");
	json_auto_t *members = json_array();
	struct manifest sent = { 0 };
	int code = list_members(id, members);

	if (code == 0)
		code = load_sent_files(item, &sent);
	EACH_ITEM (member, members)
		fetch_announce(member, FETCH_MANIFEST);
	EACH_ITEM (member, members)
		if (code == 0)
			code = check_member(id, member, &sent);
	manifest_free(&sent);
	return code;
}
