/* SPDX-License-Identifier: Apache-2.0 */
/*
 * left_files.c: the message about the files that a task has left; see left_files.h.
 */
#include "config.h"

#include "lib/reader/left_files.h"

#include <stdlib.h>
#include <string.h>

#include "base/duration.h"
#include "base/words.h"
#include "core/model/problem.h"

static const char *
quote_word(struct arena *arena, const char *word)
{
	char *quoted = shell_quote(word);
	const char *copy = arena_string(arena, quoted);

	free(quoted);
	return copy;
}

static const char *
format_subject(struct arena *arena, const struct left_files *left)
{
	if (left->stage && left->stage[0] && left->members > 1)
		return arena_printf(arena, "%s of stage %s", left->member ? left->member : "a member", left->stage);
	if (left->stage && left->stage[0])
		return arena_printf(arena, "stage %s", left->stage);
	if (left->member)
		return left->member;
	if (left->is_call)
		return "a Python call";
	return left->is_script ? "the script" : "the stage";
}

static const char *
format_files(struct arena *arena, const struct left_files *left)
{
	if (left->names[0] && strcmp(left->names[0], LEFT_UNSEARCHED) == 0)
		return arena_printf(arena, "%s may have left files, but its scratch directory could not be searched",
		    format_subject(arena, left));
	const char *text = arena_printf(arena, "%s left %s in its scratch directory, and did not return %s",
	    format_subject(arena, left), problem_count_text(arena, left->count, "file"),
	    left->count == 1 ? "it" : "them");
	int shown = 0;

	for (; shown < LEFT_NAMES_MAX && left->names[shown]; shown++)
		text = arena_printf(arena, "%s%s %s", text, shown ? "," : ":", left->names[shown]);
	return arena_printf(arena, "%s%s", text, left->count > shown ? ", ..." : "");
}

/* Only the user of the task's queue can read the files, so the command must run in that queue. */
static const char *
format_command(struct arena *arena, const char *queue, const char *worker, const char *directory)
{
	return arena_printf(arena, "zkq run%s --where %s --return . -- cp -a %s .",
	    strcmp(queue, "default") == 0 ? "" : arena_printf(arena, " -Q %s", queue),
	    quote_word(arena, arena_printf(arena, "worker==%s", worker)),
	    quote_word(arena, arena_printf(arena, "%s/.", directory)));
}

/* With a working directory, "return" would look for the files there. */
static const char *
format_remedies(struct arena *arena, const struct left_files *left)
{
	const char *keep = "to get such files back, add --return=GLOB; ";
	const char *discard = "to discard such files, add --exclude=GLOB";
	const char *stay = "to run the original script in its own place, use -- env /ABSOLUTE/PATH";

	if (left->is_call)
		return "to get such files, use Executor(returns=GLOB); to discard them, use Executor(exclude=GLOB)";
	if (left->stage) {
		keep = "to pass such files on or get them back, add \"return: GLOB\" to this stage; ";
		discard = "to discard such files, add \"exclude: GLOB\" to this stage only";
		stay = left->is_script
		    ? "to run the original script in its own place, use \"command: env /ABSOLUTE/PATH\""
		    : "to work in the worker's default directory, add \"chdir: '~'\"";
	}
	return arena_printf(arena, "%s%s; %s", left->has_cwd ? "" : keep, discard, stay);
}

/* Adds the lines about one task to the array. */
static void
add_task_lines(struct arena *arena, json_t *lines, const struct left_files *left, const char *worker,
    const char *command)
{
	char period[DURATION_SIZE];

	add_string(lines, format_files(arena, left));
	if (command)
		add_string(lines,
		    arena_printf(arena, "worker %s keeps the files for %s, unless its disk fills up; to fetch them: %s",
			worker, duration_exact(left->keep_ms, period), command));
	else
		add_string(lines,
		    arena_printf(arena, "worker %s had no room to keep the files, so they are lost", worker));
	add_string(lines, format_remedies(arena, left));
}

void
describe_left_files(json_t *task, const char *queue, const struct rec_result *result)
{
	const struct left_files *left = result->outcome.left_files;

	if (!left)
		return;
	const char *worker = result->job ? left->worker : result->worker;
	json_t *object = ensure_object(task, "left_files");
	json_t *lines = ensure_array(object, "message");
	struct arena arena = { 0 };

	if (left->count > 0 && worker) {
		put_int(object, "count", left->count);
		for (int i = 0; i < LEFT_NAMES_MAX && left->names[i]; i++)
			add_string(ensure_array(object, "names"), left->names[i]);
		put_string(object, "worker", worker);
		put_string(object, "stage", left->stage && left->stage[0] ? left->stage : NULL);
		put_string(object, "member", left->member);
		if (left->directory) {
			put_string(object, "directory", left->directory);
			put_int(object, "keep_seconds", left->keep_ms / 1000);
			put_string(object, "command", format_command(&arena, queue, worker, left->directory));
		}
		add_task_lines(&arena, lines, left, worker, get_string(object, "command"));
	}
	if (left->members > 0)
		put_int(object, "members", left->members);
	if (left->members > 1 || json_array_size(lines) == 0)
		add_string(lines,
		    arena_printf(&arena, "%s left files; to list them: zkq results %s --csv -o id,worker,left_files",
			problem_count_text(&arena, left->members, "member"), get_string(task, "id")));
	arena_free(&arena);
}
