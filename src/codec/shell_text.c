/* SPDX-License-Identifier: Apache-2.0 */
/*
 * shell_text.c: chooses the command that runs the shell text of a task; see shell_text.h.
 *
 * The worker cannot see which programs a container has, so /bin/sh makes the choice where the task runs, and then
 * replaces itself with the interpreter.
 */
#include "config.h"

#include "codec/shell_text.h"

#include <string.h>

#include "codec/hash.h"

#define BLANK " \t"
#define OWN_WORDS 12 /* room for the words that are added to the "#!" line and the arguments */
/*
 * The parts of the scripts that pass their arguments to a shell. The options of bash make it treat $(...) as sh does,
 * and "escapes" is -O if its echo is to expand backslashes.
 */
#define USE_SH "exec /bin/sh \"$@\"; "
#define TRY_BASH(escapes) \
	"for shell in /bin/bash bash; do command -v $shell >/dev/null && " \
	"exec $shell --norc -O inherit_errexit " escapes " xpg_echo \"$@\"; done; "
#define TRY_SH_WITH_PIPEFAIL "command set -o pipefail 2>/dev/null && " USE_SH
#define LACK_PIPEFAIL \
	"echo 'zkq: error: the shell text has a pipe, but /bin/sh lacks pipefail and bash is missing; " \
	"install bash, or use the command sh -ec TEXT, which ignores failures within a pipe' >&2; exit 126"
#define PREFER_BASH \
	"[ \"${BASH_VERSINFO-}\" ] && " USE_SH \
	"case $(echo '\\t') in *t) zkq_echo=+O ;; *) zkq_echo=-O ;; esac; " TRY_BASH("$zkq_echo")
/* For a text that names sh, and has a pipe. dash has pipefail only since 0.5.13. */
#define FIND_PIPEFAIL TRY_SH_WITH_PIPEFAIL TRY_BASH("-O") LACK_PIPEFAIL

bool
program_is_one_of(const char *program, const char *names)
{
	const char *base = strrchr(program, '/') ? strrchr(program, '/') + 1 : program;
	const size_t len = strlen(base);

	for (const char *at = names; *at; at += strcspn(at, " "), at += *at == ' ')
		if (strcspn(at, " ") == len && strncmp(at, base, len) == 0)
			return true;
	return false;
}

/* A command line that is being built. */
struct command {
	const char **words;
	int count;
	const char *interpreter; /* the word that names it */
};

bool
shell_text_has_interpreter(const char *text)
{
	return strncmp(text, "#!", 2) == 0;
}

/* Returns the words of the text's "#!" line, or else /bin/sh, with room for that many more words. */
static struct command
read_interpreter(struct arena *arena, const char *text, size_t room)
{
	const size_t len = shell_text_has_interpreter(text) ? strcspn(text + 2, "\n") : 0;
	struct command command = { .words = arena_alloc(arena, (len / 2 + 2 + room) * sizeof *command.words) };
	char *line = arena_alloc(arena, len + 1), *rest;

	if (len)
		memcpy(line, text + 2, len);
	for (char *word = strtok_r(line, BLANK, &rest); word; word = strtok_r(NULL, BLANK, &rest)) {
		const bool after_env = command.count && program_is_one_of(command.interpreter, "env");

		if (!command.count || (after_env && word[0] != '-' && !strchr(word, '=')))
			command.interpreter = word;
		command.words[command.count++] = word;
	}
	if (!command.count)
		command.interpreter = command.words[command.count++] = "/bin/sh";
	return command;
}

bool
shell_text_is_posix(struct arena *arena, const char *text)
{
	return program_is_one_of(read_interpreter(arena, text, 0).interpreter, POSIX_SHELLS);
}

bool
shell_text_has_pipe(const char *text)
{
	for (; (text = strchr(text, '|')); text += strspn(text, "|"))
		if (strspn(text, "|") != 2)
			return true;
	return false;
}

static void
append_words(struct command *command, const char *const *words)
{
	while (*words)
		command->words[command->count++] = *words++;
}

/* Replaces the first count words by a /bin/sh that runs script with the other words as its arguments. */
static void
prepend_launcher(struct command *command, int count, const char *script)
{
	const char *const launcher[] = { "/bin/sh", "-c", script, "sh" };
	const int size = sizeof launcher / sizeof *launcher;

	memmove(command->words + size, command->words + count, (size_t)(command->count - count) * sizeof *launcher);
	memcpy(command->words, launcher, sizeof launcher);
	command->count += size - count;
}

static void
pass_to_shell(struct command *command, const char *text, bool prefers_bash)
{
	const bool has_pipe = shell_text_has_pipe(text), is_sh = program_is_one_of(command->interpreter, "sh");
	const char *last = command->words[command->count - 1];
	int position = 0;

	while (command->words[position] != command->interpreter)
		position++;
	if (strcmp(last, "-") == 0 || strcmp(last, "--") == 0) /* they would end the options */
		command->count--;
	if (has_pipe)
		append_words(command, (const char *[]){ "-o", "pipefail", NULL });
	append_words(command, (const char *[]){ "-ec", "--", text, "sh", NULL });
	if (prefers_bash)
		prepend_launcher(command, 1,
		    has_pipe ? PREFER_BASH TRY_SH_WITH_PIPEFAIL LACK_PIPEFAIL : PREFER_BASH USE_SH);
	else if (has_pipe && is_sh)
		prepend_launcher(command, position + 1, FIND_PIPEFAIL);
}

/* Other interpreters have no common option for a text. A here-document is a file that also exists in a container. */
static void
pass_as_file(struct arena *arena, struct command *command, const char *text)
{
	/* The text would have to contain its own hash to end the document early. */
	const char *delimiter = arena_printf(arena, "END_%llx", (unsigned long long)text_hash(text, strlen(text)));

	append_words(command, (const char *[]){ "/dev/fd/3", NULL });
	prepend_launcher(command, 0, arena_printf(arena, "exec \"$@\" 3<<'%s'\n%s\n%s\n", delimiter, text, delimiter));
}

const char *const *
shell_text_command(struct arena *arena, const struct task_spec *spec)
{
	const char *text = spec->argv[SHELL_TEXT_WORD];
	size_t count = 0;

	while (spec->argv[count])
		count++;
	struct command command = read_interpreter(arena, text, count + OWN_WORDS);
	if (program_is_one_of(command.interpreter, POSIX_SHELLS))
		pass_to_shell(&command, text, !shell_text_has_interpreter(text) && !spec->implied.interpreter);
	else
		pass_as_file(arena, &command, text);
	if (count > SHELL_ARGS_WORD)
		append_words(&command, spec->argv + SHELL_ARGS_WORD);
	return command.words;
}
