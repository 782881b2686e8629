/* SPDX-License-Identifier: Apache-2.0 */
/*
 * output_files.c: compares the expanded paths of the output files of a job's members.
 *
 * Only the workers know which file systems they share, so equal paths count as one file even on different workers.
 */
#include "config.h"

#include "lib/job/output_files.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "codec/hash.h"
#include "lib/task/submit.h"

#define JOB_TOKEN "aaaaaaaaaaaa" /* the job has no id yet, and any id gives the same collisions */

struct path_check {
	struct arena *arena;
	json_t *writers; /* the member number for the hash of each path; the paths themselves could take gigabytes */
	const char *why;
};

/* Returns the path without empty components and ".", and with ".." applied to the component before it. */
static const char *
normalize_path(struct arena *arena, const char *path)
{
	char *normal = arena_alloc(arena, strlen(path) + 3), *end = normal;

	if (path[0] != '/')
		*end++ = '.';
	for (size_t len; *path; path += len + (path[len] == '/')) {
		char *last = memrchr(normal, '/', (size_t)(end - normal));

		len = strcspn(path, "/");
		if (len == 2 && strncmp(path, "..", 2) == 0 && last && strcmp(last, "/..") != 0)
			end = last;
		else if (len > 1 || (len == 1 && path[0] != '.'))
			end = mempcpy(stpcpy(end, "/"), path, len);
		*end = '\0';
	}
	return normal;
}

/* Returns whether a path names a device or a descriptor. /dev/shm holds ordinary files. */
static bool
is_device(const char *path)
{
	return (strncmp(path, "/dev/", 5) == 0 && strncmp(path, "/dev/shm/", 9) != 0) ||
	    strncmp(path, "/proc/", 6) == 0;
}

/* Returns whether a path is in a scratch directory, where a task that returns files runs unless it has a cwd. */
static bool
is_private(const struct task_spec *spec, const char *path)
{
	return path[0] != '/' && spec->returns;
}

static void
check_path(struct path_check *check, const char *field, uint32_t number, const char *path)
{
	char hash[17];

	snprintf(hash, sizeof hash, "%" PRIx64, text_hash(path, strlen(path)));
	const int64_t writer = get_int(check->writers, hash, number);
	put_int(check->writers, hash, writer);
	if (writer != number && !is_device(path))
		check->why = arena_printf(check->arena,
		    "%s: members %" PRId64 " and %" PRIu32 " would overwrite the same file, %s; put {id} into its name",
		    field, writer, number, path);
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
			check_path(check, i ? "stderr" : "stdout", number, normalize_path(scratch, files[i]));
	}
	return !check->why;
}

const char *
job_check_output_files(struct zkq_call *call, const json_t *stages, int *index)
{
	struct path_check check = { .arena = &call->arena, .writers = json_object() };

	for (size_t i = 0; !check.why && i < json_array_size(stages); i++) {
		json_t *stage = json_array_get(stages, i);
		const json_t *task = json_object_get(stage, "task");

		if (get_string(task, "stdout") || get_string(task, "stderr"))
			job_stage_visit_specs(stage, on_member, &check);
		*index = (int)i;
	}
	json_decref(check.writers);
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

		if (path && !is_private(&spec, path) && !is_device(path) && strcmp(path, files[1][i]) == 0)
			return arena_printf(arena,
			    "%s: with the overlap allow, several runs would write %s at once; put {id} into its name",
			    i ? "stderr" : "stdout", path);
	}
	return NULL;
}
