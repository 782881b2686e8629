/* SPDX-License-Identifier: Apache-2.0 */
/*
 * left_files.c: prints the message about left files, which libzkq has worded; see left_files.h.
 */
#include "config.h"

#include "cli/follow/left_files.h"

#include <stdlib.h>
#include <string.h>

#include "cli/common/call.h"
#include "cli/common/task_view.h"
#include "cli/follow/job_progress.h"
#include "core/util/alloc.h"

#define SEARCHED_MEMBERS_MAX 1000 /* for a larger job, only the job's own report has the message */

/* Only the first line has the names of files, in which nothing may be taken for a proposed command. */
static const char *
format_line(const json_t *line, size_t index)
{
	return index == 0 ? json_string_value(line) : print_advice(json_string_value(line));
}

/* Returns true the first time that it is called for the stage of a member. id is that of any task. */
static bool
is_first_of_stage(const char *id, const json_t *left)
{
	static json_t *seen;
	const char *token = strrchr(id, '.') ? strrchr(id, '.') : id;
	char *key = xasprintf("%.*s/%s", (int)strcspn(token, "_"), token, get_string_or(left, "stage", ""));
	const bool is_first = !json_object_get(seen, key);

	if (!seen)
		seen = json_object();
	put_bool(seen, key, true);
	free(key);
	return is_first;
}

void
left_files_warn(const json_t *task)
{
	const json_t *left = json_object_get(task, "left_files"), *lines = json_object_get(left, "message");

	if (json_array_size(lines) == 0)
		return;
	const bool is_whole = is_first_of_stage(get_string(task, "id"), left);
	/* The reason for the failure of a later stage may be far above in the output. */
	const bool repeats_first = json_object_get(task, "job") && !has_string(task, "state", "done");

	EACH_ITEM (line, lines) {
		const bool is_total = line_index == json_array_size(lines) - 1 && get_count(left, "members") > 1;

		if (!is_whole && !is_total && !(repeats_first && line_index == 0))
			continue;
		job_progress_erase();
		if (line_index == 0)
			cli_message("%s: warning: %s", TASK_ID(task), format_line(line, line_index));
		else
			cli_message("%s", format_line(line, line_index));
	}
}

struct search {
	json_t *stages; /* the first member of each stage that has left files, by label */
	bool has_ended;
};

static void
on_member(void *context, json_t *member)
{
	struct search *search = context;
	const json_t *left = json_object_get(member, "left_files");

	if (left && !json_object_get(search->stages, get_string_or(left, "stage", "")))
		json_object_set(search->stages, get_string_or(left, "stage", ""), member);
}

static void
on_searched(void *context, int error, json_t *reply)
{
	((struct search *)context)->has_ended = true;
}

/* Returns search.stages, which is borrowed, for the job of a stage that has failed. Otherwise returns NULL. */
static json_t *
find_earlier(const json_t *task)
{
	static json_t *by_job;
	const json_t *definition = json_object_get(task, "task");
	const char *job = get_string(task, "job_id");

	if (!job || !has_any(task, "state", "failed timeout") ||
	    !(get_string(definition, "needs") || get_string(definition, "needs_any")) ||
	    get_count(definition, "job_size") > SEARCHED_MEMBERS_MAX)
		return NULL;
	if (!by_job)
		by_job = json_object();
	if (json_object_get(by_job, job))
		return json_object_get(by_job, job);
	struct search search = { .stages = ensure_object(by_job, job) };

	/* cli_try() would free the previous reply, which may hold the task. */
	cli_start("task.select", json_pack("{s[s+] s[s]}", "ids", job, "[*]", "states", "done"), on_member, on_searched,
	    &search);
	while (!search.has_ended)
		cli_poll(-1, -1);
	return search.stages;
}

void
left_files_warn_of_earlier(const json_t *task)
{
	json_t *stages = find_earlier(task), *member;
	const char *label;

	json_object_foreach (stages, label, member)
		left_files_warn(member);
}

static void
print_lines(const json_t *task)
{
	EACH_ITEM (line, json_object_get(json_object_get(task, "left_files"), "message"))
		print_out("%-10s%s\n", line_index == 0 ? "Warning" : "", format_line(line, line_index));
}

void
left_files_print(const json_t *task)
{
	json_t *stages = find_earlier(task), *member;
	const char *label;

	print_lines(task);
	json_object_foreach (stages, label, member)
		print_lines(member);
}
