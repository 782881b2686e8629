/* SPDX-License-Identifier: Apache-2.0 */
/*
 * command_line.c: decides whether the operands are a pipeline, a local script or a command of the worker.
 */
#include "config.h"

#include "cli/define/command_line.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/words.h"
#include "cli/define/job_options.h"
#include "cli/define/script.h"
#include "cli/define/task_options.h"
#include "cli/files/local_files.h"
#include "cli/trust/permit.h"
#include "core/util/alloc.h"
#include "files/manifest.h"

static struct layer *given;
static struct layer *contents;

/* Returns whether the operands begin with a pipeline file instead of a command. */
static bool
names_pipeline(char **operands)
{
	return operands[0] && job_input_has_yaml_name(operands[0]) && !options_given("script") &&
	    !script_has_interpreter(operands[0]);
}

static void
warn_about_parallel_syntax(char **operands)
{
	for (char **word = operands; *word; word++)
		if (has_word("::: :::: :::+ ::::+", *word))
			cli_message_once(
			    "warning: %s is passed to the command, unlike in GNU parallel; --each reads the "
			    "items from a file or a pipe",
			    *word);
}

/*
 * Warns if an argument of the command seems to be meant for zkq. Options that many other programs also have, such as
 * --name, --gpus and --timeout, are not reported.
 */
static void
warn_about_late_option(char **operands)
{
	static const char distinctive[] =
	    "--notify --retries --retry-on --time-limit --where --not-on --queue "
	    "--on-fail --on-done --on-end --on-lost --start-at --start-by --start-within "
	    "--catch-up --kill-grace --warn-signal --mutex --idempotency-key "
	    "--at-most-once --non-exclusive --all-workers --return --send --receive "
	    "--receive-each --after-any --after-fail --max-running --max-fails --no-retry-on "
	    "--job-time-limit";
	bool found = false;

	if (settings.quiet || !operands[0] || cli_has_separator(operands))
		return;

	for (char **word = operands + 1; *word && !found; word++) {
		char *name = xstrndup(*word, strcspn(*word, "="));

		found = name[0] == '-' && !strchr(name, ' ') && has_word(distinctive, name);
		if (found)
			cli_message("warning: %s is passed to the command, because zkq's options go before the "
				    "command; if that is intended, write -- before the command to silence this warning",
			    name);
		free(name);
	}
}

/* Returns whether the program reaches the task in a sent directory, as a link to one that is installed. */
static bool
is_sent_link(const struct layer *layer, const char *program)
{
	const bool is_in_scratch = strchr(program, '/') && path_is_below(program) && !get_string(layer->fields, "cwd");

	if (!is_in_scratch || !script_is_link_to_installed(program))
		return false;

	char *name = path_in_manifest(program);
	bool is_sent = false;

	EACH_ITEM (path, layer_values(layer, "send")) {
		char *top = confine_resolve(NULL, json_string_value(path));
		const bool contains_program = top && (!top[0] || path_is_within(name, top));

		if (contains_program && path_is_below(json_string_value(path)))
			is_sent = !path_is_excluded(layer_values(layer, "exclude"), name);
		free(top);
	}
	free(name);
	return is_sent;
}

static void
add_program(struct layer *layer, const char *program)
{
	char *script = NULL;

	if (!is_sent_link(layer, program))
		script = script_find(program, get_string(layer->fields, "cwd"));
	if (script)
		layer_add_local(layer, "script", script, false);
	else
		layer_add_local(layer, "argv", program, false);
	free(script);
}

static void
add_operands(struct layer *layer, char **operands)
{
	const char *file_option = layer_text(layer, "file") ? "file" : "commands";

	if (layer_text(layer, "script") && layer_text(layer, "shell"))
		cli_fatal_usage("--script and --shell both give the command: use one of them");
	if (operands[0] && layer_text(layer, "shell"))
		cli_fatal_usage("--shell takes the whole command; unexpected argument '%s'", operands[0]);
	if (operands[0] && layer_text(layer, file_option) && !layer_text(layer, "script"))
		cli_fatal_usage("--%s reads the commands from the file; unexpected argument '%s'", file_option,
		    operands[0]);

	if (names_pipeline(operands)) {
		if (operands[1])
			cli_fatal_usage("a pipeline takes no arguments, such as '%s'; put options before %s, and "
					"pass a value with -e NAME=VALUE",
			    operands[1], operands[0]);
		layer_add_local(layer, "file", operands[0], false);
		return;
	}

	warn_about_parallel_syntax(operands);
	warn_about_late_option(operands);
	if (operands[0] && !layer_text(layer, "script")) {
		add_program(layer, operands[0]);
		operands++;
	}

	for (; *operands; operands++)
		layer_add_local(layer, "args", *operands, true);
}

static void
check_stdin_readers(const struct layer *layer)
{
	const char *reader = NULL;

	EACH_LOCAL_OPTION (option) {
		if (!(option->reads & READS_PATH) || !job_input_is_stdin(layer_text(layer, option->name)))
			continue;
		if (reader)
			cli_fatal_usage("--%s and --%s cannot both come from standard input", reader, option->name);
		reader = option->name;
	}
}

static void
permit_paths(const struct layer *layer)
{
	EACH_LOCAL_OPTION (option)
		if (option->reads == READS_TREE)
			EACH_ITEM (path, layer_values(layer, option->name))
				local_permit(json_string_value(path));
	permit_name(json_object_get(layer->fields, "return"));
}

struct layer *
command_line_read(char **operands)
{
	if (given)
		return given;

	given = layer_new(NULL);
	task_options_from_command_line(given);
	job_options_set_limits(given);
	add_operands(given, operands);
	check_stdin_readers(given);
	permit_paths(given);
	return given;
}

json_t *
command_line_read_contents(void)
{
	assert(given);
	if (!contents) {
		contents = layer_new(NULL);
		json_object_update_new(contents->local, json_deep_copy(given->local));
		task_options_read_files(contents);
	}
	return contents->fields;
}
