/* SPDX-License-Identifier: Apache-2.0 */
/*
 * output_files.c: compares the expanded paths of the output files of a job's members.
 *
 * Only the workers know which file systems they share, so equal paths count as one file even on different workers.
 */
#include "config.h"

#include "lib/methods/job/output_files.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "codec/hash.h"
#include "files/output_path.h"
#include "lib/handle/handle.h"
#include "lib/methods/task/submit.h"
#include "lib/reader/member_names.h"

#define JOB_TOKEN "aaaaaaaaaaaa" /* the job has no id yet, and any id gives the same collisions */
#define WRITER_BYTES 128         /* the memory for one member of path_check.writers */

struct path_check {
	struct zkq_call *call;
	const json_t *names; /* the stages of member_names.h */
	json_t *writers; /* the member number for the hash of each path; the paths themselves could take gigabytes */
	char *current;   /* the current directory, or NULL */
	const char *why;
};

/* Returns whether a path is in a scratch directory, where a task that returns files runs unless it has a cwd. */
static bool
is_private(const struct task_spec *spec, const char *path)
{
	return path[0] != '/' && spec->returns && !spec->cwd;
}

static const char *
name_member(const struct path_check *check, int64_t number)
{
	struct arena *arena = &check->call->arena;

	return names_format_set(arena, check->names, arena_printf(arena, "%" PRId64, number));
}

static void
check_path(struct path_check *check, const char *field, uint32_t number, const char *file)
{
	char hash[17];
	char *path = output_path_canonical(file, check->current);

	snprintf(hash, sizeof hash, "%" PRIx64, text_hash(path, strlen(path)));
	const int64_t writer = get_int(check->writers, hash, number);
	put_int(check->writers, hash, writer);
	check->call->json_bytes += WRITER_BYTES;
	if (writer != number && !output_path_is_device(path))
		check->why = arena_printf(&check->call->arena,
		    "%s: members %s and %s would overwrite the same file, %s; put {id} into its name", field,
		    name_member(check, writer), name_member(check, number), path);
	free(path);
}

static bool
on_member(void *context, struct arena *scratch, uint32_t number, const struct task_spec *spec)
{
	struct path_check *check = context;
	struct task_id id = task_id_of("default", 0, "");
	const char *files[2];

	token_of_member(JOB_TOKEN, number, id.token);
	task_output_files(scratch, spec, &id, 1, NULL, files);
	check->why = submit_check_scratch_output(scratch, spec);
	for (int i = 0; i < 2 && !check->why; i++) {
		if (files[i] && !is_private(spec, files[i]))
			check_path(check, i ? "stderr" : "stdout", number, files[i]);
	}

	if (!check->why && call_check_memory(check->call) != ZKQ_OK)
		check->why = "interrupted";
	return !check->why;
}

const char *
job_check_output_files(struct zkq_call *call, const json_t *job, int *index)
{
	const json_t *stages = json_object_get(job, "stages");
	json_auto_t *names = names_make_stages(job);
	struct path_check check = { .call = call, .names = names, .writers = json_object() };

	if (!(call->handle->flags & ZKQ_NO_LOCAL_FILES))
		check.current = get_current_dir_name();

	for (size_t i = 0; !check.why && i < json_array_size(stages); i++) {
		json_t *stage = json_array_get(stages, i);
		const json_t *task = json_object_get(stage, "task");

		if (get_string(task, "stdout") || get_string(task, "stderr"))
			job_stage_visit_specs(stage, on_member, &check);
		*index = (int)i;
	}

	json_decref(check.writers);
	free(check.current);
	return check.why;
}

const char *
job_check_overlapping_output(struct arena *arena, const char *text)
{
	const struct task_id ids[2] = { task_id_of("default", 0, JOB_TOKEN), task_id_of("default", 1, JOB_TOKEN) };
	const char *files[2][2], *why;
	struct task_spec spec;

	if (!task_decode(arena, text, strlen(text), &spec, &why))
		return why;

	for (int run = 0; run < 2; run++)
		task_output_files(arena, &spec, &ids[run], 1, NULL, files[run]);
	for (int i = 0; i < 2; i++) {
		const char *path = files[0][i];

		if (path && !is_private(&spec, path) && !output_path_is_device(path) && strcmp(path, files[1][i]) == 0)
			return arena_printf(arena,
			    "%s: with the overlap allow, several runs would write %s at once; put {id} into its name",
			    i ? "stderr" : "stdout", path);
	}
	return NULL;
}
