/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ledger.c: compares the named paths with the patterns as texts. A file that a wildcard or a directory covers cannot be
 * told from an input beside the outputs, or from the output of a trial.
 */
#include "config.h"

#include "cli/cron/ledger.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "cli/cron/differences.h"
#include "definition/text/describe.h"

#define REFUSAL \
	"%s is also returned, but each run would start from the stored copy, without the changes of earlier runs; " \
	"keep the file on shared storage and use --chdir, or give the output another name"

/* This includes a later stage that gets the new version of a file because it is sent the same one. */
static bool
is_received(const json_t *stage, const json_t *stages)
{
	EACH_ITEM (other, stages)
		EACH_ITEM (source, json_object_get(json_object_get(other, "task"), "receive_stages"))
			if (describe_is_among(stage, get_string(source, "numbers")))
				return true;
	return false;
}

/* A task with "write-back: false" is intermediate. */
static void
add_patterns(json_t *patterns, const json_t *task)
{
	if (get_bool(task, "intermediate"))
		return;
	EACH_ITEM (pattern, json_object_get(task, "return")) {
		char *normal = path_normalize(json_string_value(pattern));

		put_bool(patterns, normal, true);
		free(normal);
	}
}

/* Returns the new set of the patterns of the final results. */
static json_t *
list_patterns(const json_t *record)
{
	const json_t *stages = json_object_get(json_object_get(record, "job"), "stages");
	json_t *patterns = json_object();

	add_patterns(patterns, json_object_get(record, "task"));
	EACH_ITEM (stage, stages)
		if (!is_received(stage, stages))
			add_patterns(patterns, json_object_get(stage, "task"));
	return patterns;
}

static void
check_layer(const struct layer *layer, const json_t *patterns)
{
	/* An export names the files of a sent directory one by one, and must restore whatever was stored. */
	if (strstr(layer_directory(layer, ""), "/" EXPORT_DIRECTORY "/"))
		return;

	EACH_ITEM (item, layer_values(layer, "send")) {
		const char *text = json_string_value(item);
		char *path = layer_path(layer, text);
		char *name = path_in_manifest(text);
		struct stat file;
		const bool is_ledger = get_bool(patterns, name) && stat(path, &file) == 0 && S_ISREG(file.st_mode);

		free(path);
		free(name);
		if (is_ledger)
			layer_fatal(layer, "send", REFUSAL, text);
	}
}

/* Returns the stack of a stage, or after the last stage that of the whole definition. */
static const struct stack *
get_stack(const struct definition *definition, size_t position)
{
	return position < definition->stage_count ? &definition->stages[position] : &definition->stack;
}

bool
ledger_sends(const struct definition *definition)
{
	for (size_t i = 0; i <= definition->stage_count; i++)
		if (stack_find(get_stack(definition, i), "send"))
			return true;
	return false;
}

void
ledger_check(const struct definition *definition, const json_t *record)
{
	json_auto_t *patterns = list_patterns(record);

	for (size_t i = 0; i <= definition->stage_count; i++)
		EACH_LAYER (layer, get_stack(definition, i))
			check_layer(layer, patterns);
}

static bool
is_stored_file(const char *name, const json_t *record, const char *path)
{
	json_auto_t *checksums = NULL;

	cli_exit_on_error(differences_read_checksums(name, record, &checksums));
	return json_object_get(checksums, path) != NULL;
}

void
ledger_check_stored(const char *name, const json_t *record)
{
	const json_t *local = json_object_get(json_object_get(record, "given"), "local");
	json_auto_t *patterns = list_patterns(record);

	EACH_ITEM (item, json_object_get(local, "send")) {
		char *path = path_in_manifest(json_is_string(item) ? json_string_value(item) : "");
		const bool is_ledger = get_bool(patterns, path) && is_stored_file(name, record, path);

		free(path);
		if (is_ledger)
			cli_fatal_usage("the sent file " REFUSAL, json_string_value(item));
	}
}
