/* SPDX-License-Identifier: Apache-2.0 */
/*
 * script.c: reads local scripts and parses their directives.
 *
 * A script may come from an untrusted author, so its directives must not control the client; see screen_option().
 */
#include "config.h"

#include "cli/submit/script.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/conf.h"
#include "base/directive.h"
#include "base/exit_codes.h"
#include "base/tarball.h"
#include "cli/common/cli.h"
#include "core/util/alloc.h"

#define BLANK " \t\r"
#define PEEK_BYTES (64 * 1024) /* how much of a file that is not sent is searched for directives */
/* The scripts below these directories are installed programs, which need the files around them. */
#define SYSTEM_DIRECTORIES "bin etc lib nix opt sbin snap usr"

/* ---- remains of Slurm ---- */

static void
warn_about_variables(const char *name, const char *text)
{
	static const char *const equivalents[][2] = {
		{ "SLURM_ARRAY_JOB_ID", "ZKQ_JOB_ID" },
		{ "SLURM_ARRAY_TASK_COUNT", "ZKQ_JOB_SIZE" },
		{ "SLURM_ARRAY_TASK_ID", "ZKQ_INDEX" },
		{ "SLURM_CPUS_PER_TASK SLURM_CPUS_ON_NODE", "ZKQ_CPUS" },
		{ "SLURM_JOB_ID SLURM_JOBID", "ZKQ_ID" },
		{ "SLURM_JOB_NAME", "ZKQ_NAME" },
		{ "SLURM_JOB_PARTITION", "ZKQ_QUEUE" },
		{ "SLURM_SUBMIT_DIR", "PWD with --here" },
		{ "SLURMD_NODENAME SLURM_JOB_NODELIST", "ZKQ_WORKER" },
	};

	for (const char *at = text; (at = strstr(at, "SLURM")); at++) {
		char *variable = xstrndup(at, strspn(at, "ABCDEFGHIJKLMNOPQRSTUVWXYZ_"));
		const char *ours = "one of the variables in zkq-task(5)";

		for (size_t i = 0; i < sizeof equivalents / sizeof *equivalents; i++)
			if (has_word(equivalents[i][0], variable))
				ours = equivalents[i][1];
		/* A script for both systems has an expression such as ${ZKQ_INDEX:-$SLURM_ARRAY_TASK_ID}. */
		if (strchr(variable, '_') && !strstr(text, ours))
			cli_message_once("warning: %s: %s is not set by zkq; use %s", name, variable, ours);
		free(variable);
	}
}

/* text follows "#SBATCH". */
static void
warn_about_sbatch(const char *path, const char *text)
{
	text += strspn(text, BLANK "-");
	char *name = xstrndup(text, strcspn(text, BLANK "="));
	const struct option_row *same = options_find(cli_options(), name);
	const char *hint = options_find_hint(cli_options(), name);

	if (!hint && same)
		hint = "zkq has an option of the same name";
	cli_message_once("warning: %s: #SBATCH lines are ignored; %s%s: %s", path, strlen(name) > 1 ? "--" : "-", name,
	    hint ? hint : "see the equivalent options in 'zkq help cookbook'");
	free(name);
}

/* ---- directives ---- */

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

/* Returns NULL, or why a directive must not use the option. context is the script. */
static const char *
screen_option(void *context, const struct option_row *row, const char *argument)
{
	struct script *script = context;

	script->send_count += strcmp(row->name, "send") == 0;
	script->return_count += strcmp(row->name, "return") == 0;
	switch (row->directive) {
	case DIRECTIVE_REFUSED:
		return "it does more than describe the task";
	case DIRECTIVE_ALLOWED:
		break;
	case DIRECTIVE_READS:
		return strcmp(argument, "-") == 0 ? "it reads your standard input" : tarball_check_confined(argument);
	case DIRECTIVE_WRITES:
		return tarball_path_is_hidden(argument) ? "the path is hidden, or outside the current directory" : NULL;
	case DIRECTIVE_ASSIGNS:
		return strchr(argument, '=') ? NULL : "without a value, it copies your environment";
	}
	return NULL;
}

static int
read_directive(struct script *script, int number, char *line, struct option_list *words)
{
	char *where = xasprintf("%s, line %d", script->path, number);
	const int first = words->count;
	const int code = split_words(line + strlen(DIRECTIVE_MARKER), words)
	    ? cli_check_directive(where, &(struct option_list){ words->items + first, words->count - first },
		  screen_option, script)
	    : cli_usage("%s: a quote is not closed", where);

	free(where);
	script->has_options = true;
	return code;
}

/*
 * Prints the warnings about text, a copy of the script. Splits its directives in place into words, or ignores them if
 * words is NULL. Only those before the first command count, because a later line may be part of a here-document.
 */
static int
scan_script(struct script *script, char *text, struct option_list *words)
{
	bool in_header = true;
	int code = 0;

	for (int number = 1; text && code == 0; number++) {
		char *line = strsep(&text, "\n");
		const enum directive_line kind = directive_classify(line);

		line += strspn(line, BLANK);
		in_header &= kind != LINE_COMMAND;
		if (kind == LINE_COMMAND)
			warn_about_variables(script->path, line);
		else if (kind == LINE_DIRECTIVE && in_header && words)
			code = read_directive(script, number, line, words);
		else if (kind != LINE_COMMENT)
			cli_message_once(
			    "warning: %s, line %d is ignored: options must follow '#ZKQ ', and come before "
			    "the first command",
			    script->path, number);
		else if (in_header && strncmp(line, "#SBATCH", strlen("#SBATCH")) == 0)
			warn_about_sbatch(script->path, line + strlen("#SBATCH"));
	}
	return code;
}

/* ---- finding scripts ---- */

static bool
is_regular(const char *path)
{
	struct stat file;

	return stat(path, &file) == 0 && S_ISREG(file.st_mode);
}

/* Returns the start of a file in a static buffer, or "" unless it is a readable regular file. */
static const char *
peek_file(const char *path)
{
	static char text[PEEK_BYTES + 1];
	FILE *in = is_regular(path) ? fopen(path, "re") : NULL;

	if (!in)
		return "";
	text[fread(text, 1, PEEK_BYTES, in)] = '\0';
	fclose(in);
	return text;
}

static bool
is_script(const char *path)
{
	return strncmp(peek_file(path), "#!", 2) == 0;
}

/* Returns whether a program is a local file with directives. Sets path to its place in PATH, or else to program. */
static bool
has_directives(const char *program, char path[PATH_MAX])
{
	if (strchr(program, '/') || !cli_in_path(program, path))
		snprintf(path, PATH_MAX, "%s", program);
	return directive_in_text(peek_file(path));
}

static bool
is_installed(const char *absolute)
{
	char *top = xstrndup(absolute + 1, strcspn(absolute + 1, "/"));
	const bool installed = has_word(SYSTEM_DIRECTORIES, top);

	free(top);
	return installed;
}

/* With a working directory, a relative path can mean a script there or one in the current directory. */
static int
choose_script(const char *program, const char *directory, char **path)
{
	char *other = xasprintf("%s/%s", directory, program);
	struct stat ours, theirs;
	int code = 0;

	if (!is_script(program))
		*path = is_script(other) ? xstrdup(other) : NULL;
	else if (stat(program, &ours) == 0 && stat(other, &theirs) == 0 &&
	    (ours.st_dev != theirs.st_dev || ours.st_ino != theirs.st_ino))
		code = cli_usage("%s exists both here and in %s; give the absolute path of one", program, directory);
	else
		*path = xstrdup(program);
	free(other);
	return code;
}

/* Sets *path to a new string if the program is a local file that must be sent; see FILES in zkq-submit(1). */
static int
find_script(const char *program, const char *directory, char **path)
{
	char found[PATH_MAX];
	bool is_local;

	if (program[0] == '/')
		is_local = !is_installed(program) && is_script(program);
	else if (!strchr(program, '/'))
		is_local = is_script(program) && !cli_in_path(program, found);
	else if (!directory)
		is_local = is_regular(program);
	else
		return choose_script(program, directory, path);
	*path = is_local ? xstrdup(program) : NULL;
	return 0;
}

/* Reads the script, up to one byte more than can be sent, so that an oversized one is detected. */
static int
read_script(struct script *script)
{
	const bool from_stdin = strcmp(script->path, "-") == 0 && script->explicit;
	FILE *in = from_stdin ? stdin : fopen(script->path, "re");

	if (!in)
		return cli_fail_file(EXIT_NO_INPUT, "open", script->path);
	char *data = xmalloc(TARBALL_UNPACKED_MAX + 1);
	script->len = fread(data, 1, TARBALL_UNPACKED_MAX + 1, in);
	script->data = xrealloc(data, script->len + 1);
	script->data[script->len] = '\0';
	script->name = from_stdin ? xstrdup("script") : tarball_name_of(script->path);
	if (from_stdin) {
		free(script->path);
		script->path = xstrdup("standard input");
	}
	const int code = ferror(in) ? cli_fail_file(EXIT_NO_INPUT, "read", script->path) : 0;
	if (!from_stdin)
		fclose(in);
	return code;
}

int
script_load(const char *option, const char *program, const char *directory, struct script *script)
{
	static struct option_list words;
	static char *text; /* the options keep pointing into it */
	char found[PATH_MAX];
	int code = 0;

	*script = (struct script){ .path = xstrdup(option), .explicit = option != NULL };
	if (!option && program)
		code = find_script(program, directory, &script->path);
	/* Directives show that even an installed script is meant to be submitted. */
	if (code == 0 && !script->path && program && has_directives(program, found))
		script->path = xstrdup(found);
	if (code || !script->path)
		return code;
	code = read_script(script);
	if (code || strncmp(script->data, "#!", 2) != 0)
		return code;
	text = xstrdup(script->data);
	code = scan_script(script, text, &words);
	return code == 0 && script->has_options ? cli_prepend_options(&words) : code;
}

/* ---- scripts whose directives cannot be applied ---- */

static int
refuse_directives(const char *name)
{
	return cli_usage("%s has #ZKQ lines, which would be ignored here; submit the script itself with --script, or "
			 "remove the lines and give their options with the task",
	    name);
}

/* context is the task's working directory, or NULL. */
static bool
lookup_word(const void *context, const char *word)
{
	static json_t *checked; /* the set of paths without directives; many lines repeat one program */
	char path[PATH_MAX];

	if (word[0] == '-' || strchr(word, '='))
		return false;
	if (!checked)
		checked = json_object();
	char *inside = xasprintf("%s/%s", context ? (const char *)context : ".", word);
	const bool found = !json_object_get(checked, inside) &&
	    (has_directives(word, path) || (strcmp(path, word) == 0 && directive_in_text(peek_file(inside))));
	if (!found)
		json_object_set_new_nocheck(checked, inside, json_true());
	free(inside);
	return found;
}

int
script_check_command(const json_t *task, const char *directory)
{
	const json_t *argv = json_object_get(task, "argv");
	char *name = get_bool(task, "script") ? NULL : directive_find_script(task, lookup_word, directory);
	const int code = name ? refuse_directives(name) : 0;
	const char *word;

	free(name);
	for (size_t i = 0; (word = json_string_value(json_array_get(argv, i))); i++)
		warn_about_variables("the command", word);
	return code;
}

/* Appends the script to the list, which owns path afterwards. */
static int
add_script(struct script **end, char *path, int position)
{
	struct script *script = *end = xcalloc(1, sizeof *script);

	script->path = path;
	const int code = read_script(script);
	if (code)
		return code;
	if (directive_in_text(script->data))
		return refuse_directives(path);
	/* Scripts from different directories may have the same base name. */
	if (!tarball_path_is_below(path)) {
		free(script->name);
		script->name = xasprintf("zkq-script-%d/%s", position, basename(path));
	}
	char *text = xstrdup(script->data);
	scan_script(script, text, NULL);
	free(text);
	return 0;
}

int
script_load_line(json_t *task, const char *directory, struct script **scripts)
{
	json_t *argv = json_object_get(task, "argv");
	const char *program = json_string_value(json_array_get(argv, 0));
	char *path = NULL;
	int position = 1;

	/* A line with its own archive needs no local file. */
	if (!program || json_object_get(task, "files_base64") || json_object_get(task, "script"))
		return 0;
	if (get_string(task, "cwd"))
		directory = get_string(task, "cwd");
	int code = find_script(program, directory, &path);
	for (; path && *scripts && strcmp((*scripts)->path, path) != 0; scripts = &(*scripts)->next)
		position++;
	if (path && !*scripts)
		code = add_script(scripts, xstrdup(path), position);
	if (path && code == 0) {
		json_array_set_new(argv, 0, json_sprintf("./%s", (*scripts)->name));
		put_bool(task, "script", true);
	}
	free(path);
	return code ? code : script_check_command(task, directory);
}

void
script_free_list(struct script *scripts)
{
	for (struct script *next; scripts; scripts = next) {
		next = scripts->next;
		free(scripts->path);
		free(scripts->name);
		free(scripts->data);
		free(scripts);
	}
}
