/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pipeline.c: reads the stages of a pipeline in two passes, because a stage must not read a local file before it is
 * known what the others return.
 */
#include "config.h"

#include "cli/yaml/pipeline.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "base/conf.h"
#include "base/confine.h"
#include "base/describe.h"
#include "base/manifest.h"
#include "cli/submit/assembly.h"
#include "cli/submit/files.h"
#include "cli/submit/job_options.h"
#include "cli/submit/task_options.h"
#include "cli/yaml/mapping.h"
#include "core/util/alloc.h"
#include "core/util/utf8.h"

/* Each stage gets a copy of the inherited fields and files, so a small file could otherwise fill the memory. */
#define COPIED_BYTES_MAX (512 << 20)
#define ITEM_LEVELS 2 /* the list of items, and the columns of each */
#define DEPENDENCIES "after after_any after_fail receive receive_each"

struct stage {
	struct assembly assembly;
	json_t *fields;              /* of its own layer; they become the task */
	json_t *returns;             /* its patterns, wherever they are written; may be NULL */
	json_t *dependencies;        /* the DEPENDENCIES of its fields and directives */
	json_t *files;               /* the members that files_send() has set, borrowed from pipeline.packed */
	const struct stage *visitor; /* the last stage whose ancestors were searched, and include this one */
};

struct pipeline {
	struct stage *stages;
	size_t count;
	bool has_generated_labels;
	json_t *positions; /* by label */
	json_t *packed;    /* the files of stages, by a description of their paths */
};

static int
count_copy(const struct layer *layer, const json_t *value)
{
	static size_t copied_bytes;

	copied_bytes += estimate_memory(value);
	return copied_bytes > COPIED_BYTES_MAX
	    ? layer_fail(layer, "", "too large with the inherited fields; split the file")
	    : 0;
}

/* ---- the first pass ---- */

/* Only the job as a whole can have these limits. */
static int
check_job_fields(const struct layer *layer)
{
	const json_t *fields = layer->fields;

	if (get_count(fields, "max_running") || json_object_get(fields, "max_fails"))
		return layer_fail(layer, json_object_get(fields, "max_fails") ? "max-fails" : "max-running",
		    "applies to the whole job; move it next to 'stages', or give the stage a 'limit'");
	return 0;
}

/* label is NULL in a list. */
static int
read_stage(const struct stack *stack, json_t *mapping, const char *label, json_t *labels, struct stage *stage)
{
	const struct layer *parent = stack_find(stack, "stages");
	const struct mapping_kind kind = { task_starts, label ? "final items" : "label final items", labels };
	const char *location =
	    json_is_object(mapping) ? document_locate(mapping, "") : layer_location(parent, "stages");
	struct assembly *assembly = &stage->assembly;
	struct layer *layer = NULL;

	if (label)
		location = document_locate(json_array_get(layer_values(parent, "stages"), 0), label);
	int code = mapping_read(mapping, location, parent, &kind, &layer);
	if (code)
		return code;
	*assembly = (struct assembly){ .stack = stack_push(stack, layer), .own = layer };
	stage->fields = layer->fields;
	put_string(stage->fields, "label", label);
	cli_set_location(layer_location(layer, ""));
	code = assembly_load_script(assembly, stack_count(stack));
	json_auto_t *merged = stack_merge(&assembly->stack, 0);
	json_auto_t *own = stack_merge(STACK(assembly->directives, layer), ZKQ_MERGE_PARTIAL);
	stage->returns = json_incref(json_object_get(merged, "return"));
	stage->dependencies = copy_members(copy_members(json_object(), stage->fields, DEPENDENCIES), own, DEPENDENCIES);
	if (code || (code = check_job_fields(assembly->directives)) || (code = check_job_fields(layer)))
		return code;
	return count_copy(layer, merged);
}

static int
read_stages(struct pipeline *pipeline, const struct stack *stack, json_t *stages)
{
	json_auto_t *labels = json_array();
	struct stage *stage = pipeline->stages;
	const char *label;
	json_t *mapping;
	int code = 0;

	json_object_foreach (stages, label, mapping)
		add_string(labels, label);
	EACH_ITEM (item, stages)
		json_array_append(labels, json_object_get(item, "label"));
	json_object_foreach (stages, label, mapping)
		code = code ? code : read_stage(stack, mapping, label, labels, stage++);
	EACH_ITEM (item, stages)
		code = code ? code : read_stage(stack, item, NULL, labels, stage++);
	for (size_t i = 0; code == 0 && i < pipeline->count; i++)
		if (get_string(pipeline->stages[i].fields, "label"))
			put_int(pipeline->positions, get_string(pipeline->stages[i].fields, "label"), (int64_t)i);
	return code;
}

/* ---- the order ---- */

/* The name of a stage serves as its label if it is certain to be a valid one. */
#define LABEL_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-"
#define LABEL_BYTES_MAX 64

static const char *
ensure_label(struct pipeline *pipeline, size_t position)
{
	json_t *fields = pipeline->stages[position].fields;
	const char *name = get_string_or(fields, "name", "");

	if (get_string(fields, "label"))
		return get_string(fields, "label");
	pipeline->has_generated_labels = true;
	if (*name && !name[strspn(name, LABEL_CHARACTERS)] && strlen(name) <= LABEL_BYTES_MAX &&
	    !json_object_get(pipeline->positions, name))
		put_string(fields, "label", name);
	else
		put_format(fields, "label", "stage-%zu", position + 1);
	while (json_object_get(pipeline->positions, get_string(fields, "label")))
		put_format(fields, "label", "%s_", get_string(fields, "label"));
	put_int(pipeline->positions, get_string(fields, "label"), (int64_t)position);
	return get_string(fields, "label");
}

/* Sets the member "visitor" in all stages that a stage waits for, directly or not. */
static void
mark_ancestors(const struct pipeline *pipeline, const struct stage *stage)
{
	const struct stage **open = xcalloc(pipeline->count + 1, sizeof *open);
	size_t count = 0;
	const char *key;
	json_t *names;

	for (size_t i = 0; i < pipeline->count; i++)
		pipeline->stages[i].visitor = NULL;
	for (open[count++] = stage; count > 0;) {
		json_t *dependencies = open[--count]->dependencies;

		json_object_foreach (dependencies, key, names)
			EACH_ITEM (name, names) {
				const int64_t position = get_int(pipeline->positions, json_string_value(name), -1);

				if (position < 0 || pipeline->stages[position].visitor)
					continue;
				pipeline->stages[position].visitor = stage;
				open[count++] = &pipeline->stages[position];
			}
	}
	free(open);
}

/* Makes each stage of a list that names no dependencies wait for the earlier ones. Final stages run last anyway. */
static int
order_list(struct pipeline *pipeline)
{
	size_t first = 0; /* this stage already waits for those before it */

	for (size_t i = 0; i < pipeline->count; i++) {
		struct stage *stage = &pipeline->stages[i];

		if (json_object_size(stage->dependencies) || get_bool(stage->fields, "final"))
			continue;
		for (; first < i; first++) {
			const struct stage *earlier = &pipeline->stages[first];

			if (get_bool(earlier->fields, "final"))
				continue;
			if (get_string(stage->fields, "label"))
				mark_ancestors(pipeline, earlier);
			if (stage->visitor == earlier)
				return layer_fail(stage->assembly.own, "",
				    "stages in a list run in order, but an earlier one waits for this one; move it up, "
				    "or add 'after: []'");
			add_string(ensure_array(stage->fields, "after"), ensure_label(pipeline, first));
		}
		copy_members(stage->dependencies, stage->fields, "after");
	}
	/* No stage waits for the last ones, but users must be able to name them like the others. */
	for (size_t i = 0; pipeline->has_generated_labels && i < pipeline->count; i++)
		ensure_label(pipeline, i);
	return 0;
}

/* ---- the second pass ---- */

/* is_literal: the pattern must be the path itself. */
static bool
is_returned(const char *written, const char *path, bool is_literal)
{
	char *pattern = path_in_manifest(written), *name = path_in_manifest(path);

	/* An item or a variable can have any value. */
	for (char *start = pattern, *end; (start = strchr(start, '{')) && (end = strchr(start, '}'));) {
		start -= start > pattern && start[-1] == '$';
		*end = '*';
		memmove(start, end, strlen(end) + 1);
	}
	const bool matches = strcmp(pattern, name) == 0 ||
	    (!is_literal && (!pattern[0] || fnmatch(pattern, name, FNM_PATHNAME | FNM_LEADING_DIR) == 0));
	free(pattern);
	free(name);
	return matches;
}

/* A local file of that name would be the copy that an earlier run has left. */
static int
check_local_file(const struct pipeline *pipeline, const struct stage *stage, const char *option, const char *remedy)
{
	const struct layer *layer = stack_find(&stage->assembly.stack, local_option_group(option));
	const char *text = layer_text(layer, option);
	const bool is_script = strcmp(option, "script") == 0;
	const struct stage *source = NULL;
	const char *matched = NULL;

	if (!text)
		return 0;
	/* Files are downloaded to the current directory, which need not be that of the layer. */
	char *path = layer_path(layer, text), *name = confine_resolve(NULL, path);
	mark_ancestors(pipeline, stage);
	for (const struct stage *other = pipeline->stages; other < pipeline->stages + pipeline->count; other++)
		EACH_ITEM (item, other < stage || other->visitor ? other->returns : NULL) {
			const char *pattern = json_string_value(item);

			if ((path_is_below(text) && is_returned(pattern, text, is_script)) ||
			    (name && is_returned(pattern, name, is_script))) {
				source = other;
				matched = pattern;
			}
		}
	free(path);
	free(name);
	if (!source)
		return 0;
	return layer_fail(layer, option,
	    "%s is returned by the earlier stage %s (return: %s), but would be read from your directory at submission; "
	    "%s; if it is another file, rename it or narrow that pattern",
	    text, get_string_or(source->fields, "label", "without a label"), matched, remedy);
}

static bool
has_only_text(json_t *value, int levels)
{
	const char *text = json_string_value(json_object_size(value) == 1 ? json_object_get(value, "base64") : value);

	EACH_ITEM (element, value)
		if (levels == 0 || !has_only_text(element, levels - 1))
			return false;
	return json_is_array(value) || (text && utf8_ok(text, strlen(text)));
}

static int
add_members(const struct stage *stage)
{
	const struct layer *layer = stack_find(&stage->assembly.stack, LAYER_MEMBERS);
	json_t *items = json_array_get(layer_values(layer, "items"), 0);
	json_auto_t *tasks = json_array();
	struct job_input input = { 0 };

	if (layer_text(layer, "commands") || layer_text(layer, "all-workers"))
		return layer_fail(layer, layer_text(layer, "commands") ? "commands" : "all-workers",
		    "not possible for a stage");
	if (items && !has_only_text(items, ITEM_LEVELS))
		return layer_fail(layer, "items",
		    "must be a list of texts, or of lists with their columns; quote 'null'");
	int code = job_options_check(&stage->assembly.stack, true);
	if (code == 0)
		code = job_options_add_members(&stage->assembly.stack, NULL, &input, stage->fields, tasks);
	json_decref(input.lines);
	if (code == 0 && layer_text(layer, "each") && json_array_size(tasks) == 0)
		return layer_fail(layer, "each", "the file has no items");
	json_object_update(stage->fields, json_array_get(tasks, 0));
	json_object_set(stage->fields, "items", items);
	return code;
}

/* Stages with the same script and paths are packed once. Paths that contain items differ between stages. */
static int
pack_files(const struct pipeline *pipeline, struct stage *stage)
{
	const struct script *script = stage->assembly.script;
	int code = 0;
	json_auto_t *sent = assembly_list_sent(&stage->assembly, &code);
	char *paths = json_dumps(sent, JSON_COMPACT);
	bool is_unique = !paths;

	EACH_ITEM (entry, json_object_get(sent, "files"))
		is_unique |= strchr(get_string(entry, "path"), '{') != NULL;
	char *key = is_unique ? xasprintf("%p", (void *)stage)
			      : xasprintf("%s\n%s\n%s", paths, script ? script->path : "", script ? script->name : "");
	stage->files = json_object_get(pipeline->packed, key);
	if (code == 0 && !stage->files) {
		json_object_set_new_nocheck(pipeline->packed, key, stage->files = json_object());
		code = files_send(stage->files, script, sent, stage->fields);
	}
	free(paths);
	free(key);
	return code;
}

static int
complete_stage(const struct pipeline *pipeline, struct stage *stage)
{
	static const char *const remedies[][2] = {
		{ "each",
		    "use a fixed number of shards, as in 'Fanning out over a computed list' in 'zkq help cookbook'" },
		{ "stdin", "receive the file, and redirect it in 'shell'" },
		{ "env-file", "receive the file, and read it in 'shell'" },
		{ "script", "receive the file, and run it with 'argv'" },
	};
	struct assembly *assembly = &stage->assembly;
	int code = 0;

	cli_set_location(layer_location(assembly->own, ""));
	for (size_t i = 0; code == 0 && i < sizeof remedies / sizeof *remedies; i++)
		code = check_local_file(pipeline, stage, remedies[i][0], remedies[i][1]);
	if (code || (code = task_options_read_files(assembly->own)) || (code = assembly_complete(assembly, true)) ||
	    (code = add_members(stage)) || (code = pack_files(pipeline, stage)))
		return code;
	assembly_warn_if_unsent(assembly, stage->files, json_object_get(stage->fields, "items"));
	if (json_object_size(assembly->directives->fields))
		json_object_set(stage->fields, "directives", assembly->directives->fields);
	return assembly_add_json(assembly->own, stage->fields);
}

/* Returns the digest of the files that most stages have, or NULL if a stage has none. */
static const char *
choose_shared(const struct pipeline *pipeline)
{
	json_auto_t *counts = json_object();
	const char *best = "";

	for (const struct stage *stage = pipeline->stages; stage < pipeline->stages + pipeline->count; stage++) {
		const char *digest = get_string(stage->files, "files_digest");

		if (!digest)
			return NULL;
		add_int(counts, digest, 1);
		if (get_count(counts, digest) > get_count(counts, best))
			best = digest;
	}
	return best;
}

static int
distribute_files(const struct pipeline *pipeline, struct layer *shared)
{
	const char *digest = choose_shared(pipeline);
	json_auto_t *common = json_object();
	int code = 0;

	for (struct stage *stage = pipeline->stages; code == 0 && stage < pipeline->stages + pipeline->count; stage++) {
		json_auto_t *own = json_copy(stage->files);

		/* Stages that have the same files may still select them differently. */
		if (digest && has_string(stage->files, "files_digest", digest)) {
			json_object_clear(common);
			copy_members(common, own, FILE_MEMBERS);
			delete_members(own, FILE_MEMBERS);
		}
		if ((code = count_copy(stage->assembly.own, own)) == 0)
			assembly_add_files(stage->assembly.own, own);
	}
	assembly_add_files(shared, common);
	return code;
}

/* ---- the job ---- */

/* With one stage, --mutex holds for the whole job. A file can name it in that stage. */
static int
check_mutex(const struct stack *stack, size_t count)
{
	EACH_LAYER (layer, stack) {
		const json_t *given = json_object_get(layer->locations, "mutex");

		if (given && (count > 1 || layer->file) && !get_bool(layer->cleared, "mutex"))
			return job_options_refuse_mutex(layer);
	}
	return 0;
}

int
pipeline_make(const struct stack *stack, struct layer *shared, json_t *job, struct stack **stages, size_t *count)
{
	const struct layer *parent = stack_find(stack, "stages");
	json_t *given = json_array_get(layer_values(parent, "stages"), 0), *tasks = ensure_array(job, "tasks");
	json_auto_t *positions = json_object(), *packed = json_object();
	struct pipeline pipeline = {
		.count = json_array_size(given) + json_object_size(given), .positions = positions, .packed = packed
	};

	if (pipeline.count == 0)
		return layer_fail(parent, "stages", "expected labels with their fields");
	pipeline.stages = xcalloc(pipeline.count, sizeof *pipeline.stages);
	*count = pipeline.count;
	*stages = xcalloc(pipeline.count, sizeof **stages);
	int code = check_mutex(stack, pipeline.count);
	if (code == 0)
		code = read_stages(&pipeline, stack, given);
	if (code == 0 && json_is_array(given))
		code = order_list(&pipeline);
	for (size_t i = 0; code == 0 && i < pipeline.count; i++)
		code = complete_stage(&pipeline, &pipeline.stages[i]);
	if (code == 0)
		code = distribute_files(&pipeline, shared);
	cli_set_location(NULL);
	for (struct stage *stage = pipeline.stages; stage < pipeline.stages + pipeline.count; stage++) {
		json_array_append(tasks, stage->fields);
		(*stages)[stage - pipeline.stages] = stage->assembly.stack;
		assembly_free(&stage->assembly);
		json_decref(stage->returns);
		json_decref(stage->dependencies);
	}
	free(pipeline.stages);
	return code ? code : assembly_add_json(stack_find(stack, "json"), job);
}
