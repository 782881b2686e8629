/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry_notes.c: passes the local notes of a task or job on to its retry.
 */
#include "config.h"

#include "cli/task/retry_notes.h"

#include "cli/define/reread.h"
#include "cli/task/retry_state.h"
#include "cli/trust/permit.h"

static const char *
get_first_id(const json_t *item)
{
	return get_string_or(json_object_get(item, "lineage"), "first_try", get_string(item, "id"));
}

static bool
load_schedule_permit(const json_t *item)
{
	json_t *reply;

	if (!get_string(item, "schedule") || !declared_has_patterns(item))
		return false;

	json_t *request = json_pack("{ss si}", "name", get_string(item, "schedule"), "history", 0);

	cli_try("schedule.list", copy_members(request, item, "queue"), NULL, NULL, &reply);
	return permit_load_schedule(get_element(reply, "items", 0));
}

bool
retry_load_permit(const json_t *item)
{
	permit_reset();

	const bool has_own_schedule = load_schedule_permit(item);
	const bool has_own_task = permit_load_task(get_string(item, "queue"), get_first_id(item));

	declared_add(permit_get_declared(), json_object_get(retry.own, get_string_or(item, "id", "")));
	return has_own_schedule || has_own_task;
}

/* Returns the new send options of a retry, or NULL if they are unknown. noted_id is an earlier try that has a note. */
static json_t *
find_send_options(const char *old_id, const char *noted_id)
{
	const json_t *item = json_object_get(retry.preview, old_id);
	const bool is_new = item || json_object_get(retry.definitions, old_id);
	json_t *found = is_new ? json_object() : permit_get_send_options(noted_id);

	if (found)
		declared_add_send_options(found, item ? item : json_object_get(retry.own, old_id));
	return found;
}

struct file_record *
retry_load_record(const char *id)
{
	const json_t *old = json_object_get(retry.old, id);
	const struct origin origin = reread_get_origin(old);
	struct file_record *record = record_load(id);

	if (!old)
		return record;
	EACH_LOCAL_OPTION (option) {
		if (option->reads != READS_FIELD || !options_given(option->name))
			continue;
		if (origin_text(origin.local, option->name))
			record_remove_input(record, origin_text(origin.local, option->name));
		if (origin_text(origin.corrected, option->name))
			record_remove_input(record, origin_text(origin.corrected, option->name));
	}
	if (local_option_find_given(READS_TREE | READS_COMMANDS))
		record_remove_sent(record);
	if (options_given(reread_find_redirected_option(old)))
		record_remove_redirected(record);
	if (json_object_get(retry.definitions, id))
		record_keep_redirected(record);
	return record;
}

static void
inherit_record(const char *old_id, const char *new_id)
{
	const struct file_record *added = reread_get_record(old_id);
	struct file_record *kept = retry_load_record(old_id);
	const bool can_combine = record_is_from_here(kept);

	if (can_combine)
		record_extend(kept, added);
	record_save(can_combine || !added ? kept : added, new_id);
	record_free(kept);
}

void
retry_inherit_notes(const char *old_id, const char *new_id)
{
	const json_t *old = json_object_get(retry.old, old_id);
	const json_t *definition = json_object_get(retry.definitions, old_id);
	const struct origin origin = reread_get_origin(old);

	inherit_record(old_id, new_id);
	permit_load_inputs(old_id);
	const char *noted_id = permit_get_start(old_id).tv_sec ? old_id : get_first_id(old);

	if (permit_get_start(noted_id).tv_sec) {
		json_auto_t *send_options = find_send_options(old_id, noted_id);

		retry_load_permit(old);
		permit_load_try(noted_id);
		permit_add_source(old_id);
		if (definition)
			permit_add_sources(origin.queue, definition);
		if (!definition || retry.keep_results)
			permit_keep_read_time(noted_id);
		permit_save_try(new_id, permit_has_own_items(old_id), send_options);
		permit_save_paths(new_id);
		permit_link_retry(old_id, new_id);
	}
	if (!json_object_get(retry.own, old_id))
		return;

	const bool has_own_origin = origin_is_own(&origin);

	if (has_own_origin && definition)
		reread_save(origin.queue, definition);
	if ((retry_load_permit(old) || has_own_origin) && json_object_size(permit_get_declared()))
		permit_save_task(origin.queue, get_first_id(old));
}
