/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stale.c: compares the stages that a retry keeps, before and after its corrections. Such a stage is never repeated
 * automatically, because it may have side effects.
 */
#include "config.h"

#include "cli/task/stale.h"

#include <stdlib.h>
#include <string.h>

#include "base/exit_codes.h"
#include "base/tarball.h"
#include "base/words.h"
#include "cli/common/task_view.h"
#include "cli/submit/files.h"
#include "core/util/alloc.h"

/* The fields that decide what a stage produces. Limits and placement do not. */
#define RESULT_FIELDS "argv argv_base64 cwd env image receive receive_each return stdin stdin_base64"
#define WORD_SEPARATORS " \t\n;|&<>()=\"'`"

/* The members of a list of commands or of a rolling run have no labels, and count as one stage. */
static bool
is_kept(const json_t *job, const json_t *stage)
{
	const char *label = get_string(json_object_get(stage, "task"), "label");

	EACH_ITEM (running, label ? json_object_get(job, "stages") : NULL)
		if (has_string(json_object_get(running, "task"), "label", label))
			return false;
	return label != NULL;
}

static bool
keeps_stages(const json_t *job)
{
	EACH_ITEM (stage, json_object_get(job, "definition"))
		if (is_kept(job, stage))
			return true;
	return false;
}

static json_t *
copy_result_fields(const json_t *task)
{
	json_t *fields = copy_members(json_object(), task, RESULT_FIELDS);

	EACH_ITEM (input, json_object_get(task, "inputs"))
		if (!has_string(input, "as", "archive"))
			add_string(ensure_array(fields, "inputs"), get_string_or(input, "sha256", ""));
	return fields;
}

/* Returns a new object with the checksums of the files that a word of the command names, or contains as a directory. */
static json_t *
select_named_files(const json_t *task, json_t *checksums)
{
	json_auto_t *words = json_array();
	json_t *named = json_object(), *checksum;
	const char *name;

	EACH_ITEM (argument, json_object_get(task, "argv")) {
		char *copy = xstrdup(json_string_value(argument)), *rest = copy;

		/* The whole argument comes first, because a file name may contain separators. */
		for (const char *word = copy; word; word = strsep(&rest, WORD_SEPARATORS))
			if (word[0] && tarball_path_is_below(word)) {
				char *pattern = tarball_name_of(word);

				add_string(words, pattern);
				free(pattern);
			}
		free(copy);
	}
	json_object_foreach (checksums, name, checksum)
		if (files_match(words, name))
			json_object_set_nocheck(named, name, checksum);
	return named;
}

/*
 * Sets "checksums" in old, a task or the shared data of a job. Stored archives that new also has are unchanged, and are
 * not downloaded.
 */
static int
read_replaced_files(const char *queue, json_t *old, const json_t *new)
{
	json_auto_t *replaced = copy_members(json_object(), old, "files_base64"), *packed = json_object();

	if (json_object_get(old, "checksums") ||
	    json_equal(json_object_get(old, "files_digest"), json_object_get(new, "files_digest")))
		return 0;
	EACH_ITEM (input, json_object_get(old, "inputs")) {
		bool is_replaced = has_string(input, "as", "archive");

		EACH_ITEM (other, json_object_get(new, "inputs"))
			is_replaced &= !json_equal(input, other);
		if (is_replaced)
			json_array_append(ensure_array(replaced, "inputs"), input);
	}
	const int code = files_are_sent(replaced) ? files_read_digest(queue, replaced, packed) : 0;

	if (code)
		cli_message("cannot check whether a successful stage has changed; --as-submitted keeps its result");
	json_object_update_new(ensure_object(old, "checksums"), files_take_checksums());
	return code == FILES_INVALID ? cli_error_exit_code(EXIT_DATA) : code;
}

/* A script that serves several stages is usually corrected for one that runs. */
static bool
runs_script(const json_t *job, const char *name)
{
	EACH_ITEM (stage, json_object_get(job, "stages")) {
		const char *program = json_string_value(get_element(json_object_get(stage, "task"), "argv", 0));

		if (program && has_prefix(program, "./") && strcmp(program + strlen("./"), name) == 0)
			return true;
	}
	return false;
}

static int
refuse_stage(const json_t *item, const json_t *task, const char *what)
{
	const char *label = get_string(task, "label");

	return cli_fail(EXIT_NO, "Invalid", get_string(item, "id"), true,
	    "%s: not retried: stage %s has succeeded, but %s has changed; add --from=%s to run it again, or "
	    "--as-submitted to keep its result",
	    TASK_ID(item), label, what, label);
}

/* item has the old job. index is the position of a stage in the definitions of both jobs. */
static int
check_stage(const json_t *item, const json_t *new_job, size_t index, bool has_new_stages, json_t *checksums)
{
	const json_t *old_job = json_object_get(item, "job");
	json_t *old = json_object_get(get_element(old_job, "definition", index), "task"), *checksum;
	json_t *new = json_object_get(get_element(new_job, "definition", index), "task");
	json_auto_t *old_fields = copy_result_fields(old), *new_fields = copy_result_fields(new);
	json_auto_t *named = select_named_files(old, checksums);
	json_t *old_files = files_are_sent(old) ? old : json_object_get(old_job, "shared");
	const char *name;

	/* Options such as -e change all stages, but are meant for those that run. */
	if (has_new_stages && !json_equal(old_fields, new_fields))
		return refuse_stage(item, old, "its definition");
	if (json_object_size(named) == 0)
		return 0;
	const int code = read_replaced_files(get_string(item, "queue"), old_files,
	    files_are_sent(new) ? new : json_object_get(new_job, "shared"));

	json_object_foreach (named, name, checksum) {
		const json_t *earlier = json_object_get(json_object_get(old_files, "checksums"), name);

		if (code || !earlier || json_equal(earlier, checksum))
			continue;
		if (!runs_script(new_job, name))
			return refuse_stage(item, old, name);
		if (!settings.quiet)
			cli_message("warning: stage %s keeps its result from the old %s; --from=%s would repeat it",
			    get_string(old, "label"), name, get_string(old, "label"));
	}
	return code;
}

int
stale_check(json_t *request, const json_t *items)
{
	json_auto_t *checksums = files_take_checksums(), *keeping = json_object();
	const bool has_new_stages = json_object_get(request, "job") != NULL;
	json_t *reply;
	int code = 0;

	EACH_ITEM (item, checksums || has_new_stages ? items : NULL)
		if (keeps_stages(json_object_get(item, "job")))
			json_object_set(keeping, get_string(item, "id"), item);
	if (json_object_size(keeping) == 0)
		return 0;
	json_t *preview = json_copy(request);

	put_bool(preview, "dry_run", true);
	put_bool(preview, "no_deps", true);
	if (cli_try("task.retry", preview, NULL, NULL, &reply) != ZKQ_OK)
		return cli_report(reply);
	json_auto_t *corrected = json_incref(json_object_get(reply, "items"));

	EACH_ITEM (new, corrected) {
		const json_t *old = json_object_get(keeping, get_string(new, "id")), *job = json_object_get(new, "job");

		EACH_ITEM (stage, old ? json_object_get(job, "definition") : NULL)
			if (code == 0 && is_kept(job, stage))
				code = check_stage(old, job, stage_index, has_new_stages, checksums);
	}
	return code;
}
