/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sbatch.c: checks the "#SBATCH" lines of a script; see sbatch.h.
 */
#include "config.h"

#include "cli/define/sbatch.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/words.h"
#include "cli/common/cli.h"
#include "core/util/alloc.h"
#include "definition/text/directive.h"

#define BLANK " \t\r"
#define MARKER "#SBATCH"
#define CONVERTER "/examples/zkq-from-sbatch" /* below the directory of the documentation */

/* The directives in a script's lines before its first command. */
struct header {
	json_t *options; /* the value of each option of sbatch, by its spelling: "-t", "--time" */
	bool has_directives;
};

/* Splits the text after the marker at blanks. Quotes are not special, which is exact enough for a warning. */
static void
add_options(json_t *options, char *text)
{
	char *option = NULL, *rest;

	text[strcspn(text, "#")] = '\0';
	for (char *word = strtok_r(text, BLANK, &rest); word; word = strtok_r(NULL, BLANK, &rest)) {
		const char *value = word;

		if (word[0] == '-' && word[1]) {
			const size_t len = word[1] == '-' ? strcspn(word, "=") : 2;

			free(option);
			option = xstrndup(word, len);
			value = word + len + (word[len] == '=');
		}
		if (option)
			json_object_set_new_nocheck(options, option, json_string_nocheck(value));
	}
	free(option);
}

/* The caller releases the member "options". */
static struct header
read_header(const char *script)
{
	struct header header = { .options = json_object() };
	char *copy = xstrdup(script);

	for (char *rest = copy, *line; (line = strsep(&rest, "\n")) && directive_classify(line) != LINE_COMMAND;) {
		line += strspn(line, BLANK);
		header.has_directives |= directive_classify(line) == LINE_DIRECTIVE;
		if (has_prefix(line, MARKER))
			add_options(header.options, line + strlen(MARKER));
	}
	free(copy);
	return header;
}

/* ---- scripts for Slurm only ---- */

static const char *
find_hint(const char *option)
{
	/* zkq gives these letters a meaning in which a hint would be wrong, so its hints do not list them. */
	static const char *const letters[][2] = { { "-C", "constraint" }, { "-n", "ntasks" }, { "-t", "time" } };
	const char *name = option + strspn(option, "-");

	for (size_t i = 0; i < sizeof letters / sizeof *letters; i++)
		if (strcmp(letters[i][0], option) == 0)
			name = letters[i][1];

	const char *hint = options_find_hint(cli_options(), name);
	if (hint)
		return hint;
	if (options_find(cli_options(), name))
		return "zkq has an option of the same name";
	return "see the equivalent options in 'zkq help cookbook'";
}

/* Returns the new path of the converter. The binary archive can be unpacked anywhere, so look beside zkq first. */
static char *
find_converter(void)
{
	char bin[PATH_MAX];
	char *found = NULL;

	if (cli_directory(bin)) {
		char *beside = xasprintf("%s/../share/doc/zkq" CONVERTER, bin);

		found = realpath(beside, NULL);
		free(beside);
	}
	return found ? found : xstrdup(DOCDIR CONVERTER);
}

static void
propose_converter(const char *path)
{
	char *converter = find_converter();
	char *quoted_converter = shell_quote(converter);
	/* A script from standard input has no file. */
	char *script = shell_quote(access(path, F_OK) == 0 ? path : "SCRIPT");

	cli_message_once("%s: to convert it for zkq, run: python3 %s %s >%s.zkq", path, quoted_converter, script,
	    script);
	free(script);
	free(quoted_converter);
	free(converter);
}

void
sbatch_warn_if_unconverted(const char *path, const char *script)
{
	const struct header header = read_header(script);
	const char *option;
	json_t *value;

	if (!header.has_directives && json_object_size(header.options) > 0) {
		json_object_foreach (header.options, option, value)
			cli_message_once("warning: %s: #SBATCH lines are ignored; %s: %s", path, option,
			    print_advice(find_hint(option)));
		propose_converter(path);
	}
	json_decref(header.options);
}

/* ---- arrays and GPUs ---- */

/* Returns whether a value such as "2", "a100:2" or "gpu:0" ends with the count 0. */
static bool
is_zero(const char *value)
{
	const char *colon = strrchr(value, ':');

	return strcmp(colon ? colon + 1 : value, "0") == 0;
}

static bool
asks_for_gpus(const char *option, const char *value)
{
	if (strcmp(option, "--gres") == 0)
		return (has_prefix(value, "gpu") || strstr(value, ",gpu")) && !is_zero(value);
	return has_word("-G --gpus --gpus-per-node --gpus-per-socket --gpus-per-task", option) && !is_zero(value);
}

/* --gpus=0 counts too, because it shows that the user wants none. */
static bool
has_gpu_option(const struct stack *stack)
{
	EACH_LAYER (layer, stack)
		if (json_object_get(layer->fields, "gpus") ||
		    json_object_get(json_object_get(layer->fields, "resources"), "gpu"))
			return true;
	return false;
}

void
sbatch_check_resources(const char *path, const char *script, const struct stack *stack)
{
	const struct header header = read_header(script);
	const char *option;
	json_t *value;

	json_object_foreach (header.options, option, value) {
		if (has_word("-a --array", option) && !stack_find(stack, "file " LAYER_MEMBERS))
			layer_fatal(NULL, "",
			    "%s: zkq ignores '#SBATCH %s', so the script would run only once, without an index; "
			    "convert it, or add the line '#ZKQ --array=%s'",
			    path, option, json_string_value(value));
		if (header.has_directives && asks_for_gpus(option, json_string_value(value)) && !has_gpu_option(stack))
			cli_message_once("warning: %s: '#SBATCH %s' is ignored, so the task gets no GPU; add a line "
					 "such as '#ZKQ --gpus=1'",
			    path, option);
	}
	json_decref(header.options);
}
