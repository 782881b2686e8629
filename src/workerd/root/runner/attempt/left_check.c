/* SPDX-License-Identifier: Apache-2.0 */
/*
 * left_check.c: records the files that an attempt has left; see left_check.h.
 */
#include "config.h"

#include "workerd/root/runner/attempt/left_check.h"

#include <string.h>

#include "base/log.h"
#include "codec/hash.h"
#include "core/util/utf8.h"
#include "workerd/root/runner/attempt/left_directories.h"
#include "workerd/root/runner/attempt/scratch.h"
#include "workerd/root/runner/attempt/task_io.h"

static bool
names_no_files(const struct attempt *attempt)
{
	const struct task_spec *spec = &attempt->spec;
	const bool is_lone_script = spec->script && attempt->directory->has_single_file;

	return (is_lone_script || spec->has_only_scripts) && !spec->returns && !spec->receive && !spec->share &&
	    !spec->send_each && !spec->restart && !spec->hook_of;
}

bool
left_check_applies(const struct attempt *attempt)
{
	/* A batch fails if any call raises an exception, but its other calls are not repeated. */
	if (attempt->spec.runs_calls)
		return attempt->directory != NULL;
	return attempt->outcome.state == STATE_DONE && attempt->directory &&
	    (task_starts_empty(&attempt->spec) || names_no_files(attempt));
}

const char *
left_check_script(const struct attempt *attempt)
{
	const struct task_spec *spec = &attempt->spec;

	if (!spec->script)
		return NULL;
	/* With a working directory, attempt_start_process() has made the path absolute. */
	return spec->argv[0] + (spec->cwd ? strlen(task_io_setup(attempt->io)->directory) + 1 : 0);
}

/* Single tasks of one name form a group too, so that a loop of submissions cannot displace the runs of a schedule. */
static uint64_t
hash_group(struct attempt *attempt)
{
	const struct task_spec *spec = &attempt->spec;
	const char *label = task_label(spec) ? task_label(spec) : "";
	const char *name = spec->job_id ? spec->job_id : label;
	const char *text = arena_printf(&attempt->spec_arena, "%s/%d/%s", attempt->claim.queue, spec->schedule != NULL,
	    spec->schedule ? spec->schedule : name);

	return text_hash(text, strlen(text));
}

/* Returns printable text. The task may have built the name from a secret. */
static const char *
copy_name(struct attempt *attempt, const char *name)
{
	char masked[LEFT_NAME_SIZE], valid[LEFT_NAME_SIZE];

	strcpy(masked, name);
	task_io_mask(attempt->io, masked);
	for (char *at = masked; *at; at++)
		if ((unsigned char)*at < ' ' || *at == 0x7f)
			*at = '?';
	utf8_copy(masked, strlen(masked), valid, sizeof valid);
	return arena_string(&attempt->arena, valid);
}

void
left_check_take_report(struct attempt *attempt, const struct transfer_report *report)
{
	/* Its size is unknown, so only the limit on the free space applies to it. */
	static const struct left_report unsearched = { .count = 1, .names = { LEFT_UNSEARCHED }, .inodes = 1 };
	const struct left_report *found = &report->left;
	const struct task_spec *spec = &attempt->spec;
	struct scratch_directory *directory = attempt->directory;

	if (!left_check_applies(attempt))
		return;
	/* For calls, this status is that of returning their values, and its failure is reported as such. */
	if (report->files.status != MANIFEST_OK && !spec->runs_calls) {
		log_warning("task %s: cannot search for the files that it has left: %s", attempt->id,
		    report->files.message);
		found = &unsearched;
	}
	if (found->count == 0)
		return;
	struct left_files *left = arena_alloc(&attempt->arena, sizeof *left);

	*left = (struct left_files){ .count = found->count,
		.is_script = spec->script || spec->has_only_scripts,
		.is_call = spec->runs_calls,
		.has_cwd = spec->cwd };
	for (int i = 0; i < LEFT_NAMES_MAX && found->names[i][0]; i++)
		left->names[i] = copy_name(attempt, found->names[i]);
	if (task_is_stage(spec))
		left->stage = arena_string(&attempt->arena, spec->label ? spec->label : "");
	attempt->outcome.left_files = left;
	directory->is_restored = false;
	directory->left = arena_alloc(&directory->arena, sizeof *directory->left);
	*directory->left =
	    (struct left_directory){ .group = hash_group(attempt), .bytes = found->bytes, .inodes = found->inodes };
}

void
left_check_finish(struct attempt *attempt)
{
	if (!attempt->outcome.left_files || !attempt->directory->left->name[0])
		return;
	const struct left_directory *kept = attempt->directory->left;
	struct left_files *left = left_files_copy(&attempt->arena, attempt->outcome.left_files);

	left->directory = arena_printf(&attempt->arena, "%s/" LEFT_DIRECTORY "/%s%s", attempt->host->scratch_path,
	    kept->name, left->is_call ? "/" LEFT_BY_CALLS : "");
	left->keep_ms = kept->keep_s * 1000;
	attempt->outcome.left_files = left;
	left_directories_trim();
}
