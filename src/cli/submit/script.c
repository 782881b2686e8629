/* SPDX-License-Identifier: Apache-2.0 */
/*
 * script.c: reads a local script and parses its "#ZKQ" lines.
 */
#include "config.h"

#include "cli/submit/script.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/exit_codes.h"
#include "base/tarball.h"
#include "cli/common/cli.h"
#include "core/util/alloc.h"

#define DIRECTIVE "#ZKQ"
#define SLURM_DIRECTIVE "#SBATCH"
#define BLANK " \t\r"

/*
 * Splits a line into words in place. Quotes, backslashes and comments work as in a shell, but nothing is expanded.
 * Returns false if a quote is not closed.
 */
static bool
split_words(char *line, struct option_list *words)
{
	while (*(line += strspn(line, BLANK)) && *line != '#') {
		char *end = line, quote = 0;

		option_list_add(words, line);
		for (; *line && (quote || !strchr(BLANK, *line)); line++) {
			if (*line == quote)
				quote = 0;
			else if (!quote && strchr("'\"", *line))
				quote = *line;
			else if (*line == '\\' && line[1] && (!quote || (quote == '"' && strchr("\"\\$", line[1]))))
				*end++ = *++line;
			else
				*end++ = *line;
		}
		if (quote)
			return false;
		line += *line != '\0';
		*end = '\0';
	}
	return true;
}

static int
read_directive(const char *where, char *line, struct option_list *words)
{
	const int first = words->count;

	if (!split_words(line, words))
		return cli_usage("%s: a quote is not closed", where);
	const int code = cli_check_task_options(where, words->items + first, words->count - first);
	if (code == 0 && (options_given("script") || options_given("shell")))
		return cli_usage("%s: --script and --shell cannot be used in a script", where);
	return code;
}

/* Only the comments before the first command count, because a later line may be part of a here-document. */
static int
apply_directives(struct script *script)
{
	static struct option_list words;
	static char *text; /* the options keep pointing into it */
	char *rest = text = xstrdup(script->data);
	bool in_header = true, has_slurm_options = false;
	int code = 0;

	for (int number = 1; rest && code == 0; number++) {
		char *line = strsep(&rest, "\n");

		line += strspn(line, BLANK);
		in_header &= line[0] == '#' || line[0] == '\0';
		has_slurm_options |= in_header && strncmp(line, SLURM_DIRECTIVE, strlen(SLURM_DIRECTIVE)) == 0;
		if (strncmp(line, DIRECTIVE, strlen(DIRECTIVE)) != 0 || !strchr(BLANK, line[strlen(DIRECTIVE)]))
			continue;
		char *where = xasprintf("%s, line %d", script->path, number);
		if (in_header)
			code = read_directive(where, line + strlen(DIRECTIVE), &words);
		else
			cli_message("warning: %s is ignored: #ZKQ lines must come before the first command", where);
		script->has_options |= in_header;
		free(where);
	}
	/* A script with both kinds of lines is meant for both systems. */
	if (has_slurm_options && !script->has_options && !settings.quiet)
		cli_message(
		    "warning: %s: #SBATCH lines are ignored; 'zkq help cookbook' has the equivalent #ZKQ options",
		    script->path);
	return code == 0 && script->has_options ? cli_prepend_options(&words) : code;
}

/* Reads the script, up to one byte more than can be sent, so that an oversized one is detected. */
static int
read_script(struct script *script)
{
	const bool from_stdin = strcmp(script->path, "-") == 0 && script->explicit;
	FILE *in = from_stdin ? stdin : fopen(script->path, "re");

	if (!in)
		return cli_fail_file(EXIT_NO_INPUT, "open", script->path);
	char *data = xcalloc(1, TARBALL_UNPACKED_MAX + 2);
	script->len = fread(data, 1, TARBALL_UNPACKED_MAX + 1, in);
	script->data = data;
	script->name = from_stdin ? "script" : tarball_name_of(script->path);
	if (from_stdin)
		script->path = "standard input";
	const int code = ferror(in) ? cli_fail_file(EXIT_NO_INPUT, "read", script->path) : 0;
	if (!from_stdin)
		fclose(in);
	return code;
}

/* A name without a slash is a command in the worker's PATH, unless only the current directory has such a script. */
static bool
is_local_program(const char *program)
{
	char found[PATH_MAX], start[3] = "";
	struct stat file;

	if (!program || program[0] == '/' || stat(program, &file) != 0 || !S_ISREG(file.st_mode))
		return false;
	if (strchr(program, '/'))
		return true;
	FILE *in = cli_in_path(program, found) ? NULL : fopen(program, "re");
	if (!in)
		return false;
	const bool is_script = fgets(start, sizeof start, in) && strcmp(start, "#!") == 0;
	fclose(in);
	return is_script;
}

int
script_load(const char *option, const char *program, struct script *script)
{
	if (!option && !is_local_program(program))
		return 0;
	*script = (struct script){ .path = option ? option : program, .explicit = option != NULL };
	const int code = read_script(script);
	return code == 0 && strncmp(script->data, "#!", 2) == 0 ? apply_directives(script) : code;
}
