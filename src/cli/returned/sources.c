/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sources.c: finds the local files that were sent to the tasks from which a task receives.
 */
#include "config.h"

#include "cli/returned/sources.h"

#include "cli/files/local_inputs.h"
#include "cli/returned/fetch.h"
#include "cli/trust/permit.h"
#include "files/manifest_merge.h"

/* The fields of the first member that describe a stage. */
#define STAGE_FIELDS "receive receive_each receive_stages send_each send_each_base64"

/* The direct and indirect sources of a task. */
struct sources {
	json_t *stages; /* by label */
	json_t *inputs; /* from permit_find_inputs() */
};

static json_t *stages; /* of the current job, by label */

json_t *
sources_add_task(const json_t *task, json_t *files)
{
	const char *label = get_string(task, "label");
	json_t *stage = label ? json_incref(json_object_get(stages, label)) : NULL;

	if (stage)
		return stage;
	stage = copy_members(json_pack("{sO}", "files", files), task, STAGE_FIELDS);
	if (!stages)
		stages = json_object();
	if (label)
		json_object_set(stages, label, stage);
	return stage;
}

void
sources_clear(void)
{
	json_object_clear(stages);
}

static void
add_inputs(struct sources *sources, const json_t *ids)
{
	EACH_ITEM (id, ids)
		if (json_is_string(id))
			permit_find_inputs(json_string_value(id), sources->inputs);
}

/* The caller releases both members. A chain of stages can be too long for a recursion. */
static struct sources
find_sources(json_t *receiver)
{
	struct sources sources = { json_object(), json_object() };
	json_auto_t *pending = json_pack("[O]", receiver);

	for (size_t i = 0; i < json_array_size(pending); i++) {
		const json_t *stage = json_array_get(pending, i);

		add_inputs(&sources, json_object_get(stage, "receive"));
		add_inputs(&sources, json_object_get(stage, "receive_each"));
		EACH_ITEM (item, json_object_get(stage, "receive_stages")) {
			const char *label = get_string_or(item, "label", "");
			json_t *source = json_object_get(stages, label);

			if (!source || json_object_get(sources.stages, label))
				continue;
			json_object_set(sources.stages, label, source);
			json_array_append(pending, source);
		}
	}
	return sources;
}

/* Appends the version of a path that a source stage was sent to found. Returns 0 or the exit code. */
static int
find_in_stages(const struct sources *sources, const char *queue, struct change *change, struct manifest *found)
{
	const char *label;
	const json_t *stage;

	json_object_foreach (sources->stages, label, stage) {
		const bool selects_files =
		    json_object_get(stage, "send_each") || json_object_get(stage, "send_each_base64");
		const unsigned unwanted = selects_files ? ENTRY_EXTERNAL : ENTRY_EXTERNAL | ENTRY_MEMBER;
		const struct manifest_entry *entry;
		const int code = fetch_sent_entry(queue, json_object_get(stage, "files"), change->entry->path, &entry);

		if (code != 0)
			return code;
		if (!entry || entry->flags & unwanted)
			continue;
		if (!(entry->flags & ENTRY_MEMBER) || provenance_has_base(change->entry)) {
			manifest_add(found, entry);
			break;
		}
		/* The file was created in the cluster, and the sent one may belong to another member. */
		change->source_input = SOURCE_UNCERTAIN;
	}
	return 0;
}

static enum source_input
find_in_inputs(const struct sources *sources, const struct manifest_entry *entry)
{
	enum source_input found = SOURCE_NOT_SENT;
	const char *id;
	const json_t *inputs;

	json_object_foreach (sources->inputs, id, inputs) {
		const bool is_covered = local_inputs_export_covers(inputs, entry->path);

		if (is_covered && provenance_has_base(entry))
			return SOURCE_SENT;
		/* A file that was created in the cluster may be a copy of a sent one, as from an archive. */
		if (json_is_null(inputs) || (is_covered && permit_may_have_packed(id, entry->path)))
			found = SOURCE_UNCERTAIN;
	}
	return found;
}

int
sources_find_sent(struct delivery *delivery, const char *queue, json_t *stage)
{
	struct sources sources = { 0 };
	struct manifest found = { 0 };
	int code = 0;

	EACH_CHANGE (change, delivery) {
		const char *path = change->entry->path;
		const bool has_base = provenance_has_base(change->entry);

		if (code != 0 || (!has_base && change->entry->type != ENTRY_DELETED) ||
		    manifest_find(&delivery->sent, path))
			continue;
		if (!sources.stages)
			sources = find_sources(stage);
		change->source_input = find_in_inputs(&sources, change->entry);
		code = find_in_stages(&sources, queue, change, &found);
	}

	EACH_ENTRY (entry, &found)
		manifest_add(&delivery->sent, entry);
	if (found.count > 0)
		manifest_sort(&delivery->sent, &(struct manifest_report){ 0 });
	manifest_free(&found);
	json_decref(sources.stages);
	json_decref(sources.inputs);
	return code;
}
