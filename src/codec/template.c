/* SPDX-License-Identifier: Apache-2.0 */
/*
 * template.c: expands the replacement strings in the task of an array (zkq-jobs(7)), and the references to
 * variables in any task (zkq-task(5)).
 *
 * Items are untrusted data. Each text is scanned once, so an item is never searched for replacement strings, and an
 * item is escaped for whatever interprets the field later: a shell, glob(3), or task_output_path().
 */
#include "codec/template.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "codec/input.h"
#include "codec/json_fields.h"
#include "codec/shell_text.h"
#include "core/util/array.h"
#include "core/util/utf8.h"

#define OTHER_SHELLS "csh tcsh fish" /* shells with non-POSIX quoting rules */
#define SHELLS POSIX_SHELLS " " OTHER_SHELLS
#define SHELL_WRAPPERS "su runuser sg flock" /* programs that take a user, a group or a lock file before -c */
#define ITEM_PREFIX "zkq_"                   /* of the variables that pass an item to a shell text */
#define SHOWN_ITEMS_MAX 16                   /* template_show_script() copies the text for each */
#define LITERAL_BRACE "{{}"
#define NESTING_MAX 32   /* depth of quotes and parentheses tracked in a script */
#define DOCUMENTS_MAX 64 /* here-documents tracked per script; each costs a search for its end */
/* Daemons expand a template for hundreds of members at a time, so no search may take quadratic time. */
#define SHELLS_MAX 32         /* shells per command whose script is searched for; later words count as unguarded */
#define VARIABLE_NAME_MAX 256 /* a longer word is assumed to be a variable, which is always safe */
#define COLUMN_DIGITS_MAX 3
#define REFERENCE_BYTES 32           /* overhead per substituted value, for its shell variable reference */
#define VARIABLE_BYTES_MAX (1 << 20) /* total size of the values that replace references */

/* How the expanded text will be interpreted. */
enum syntax {
	SYNTAX_PLAIN,
	SYNTAX_SCRIPT,    /* by a POSIX shell */
	SYNTAX_UNGUARDED, /* by a shell with unknown quoting, so only items without special characters are allowed */
	SYNTAX_PROGRAM,   /* by an interpreter in whose language {} may mean anything, so nothing is replaced */
	SYNTAX_GLOB,
	SYNTAX_OUTPUT_PATH,
};

struct replacement {
	size_t len;       /* length of the replacement string; 0 = none was found */
	bool number;      /* the replacement string is {#} */
	int column;       /* column number, from 1; 0 = all columns */
	char modifier[3]; /* "", ".", "/", "//" or "/." */
};

struct expansion {
	struct arena *arena;
	const char *index;          /* the member's index as a decimal string */
	const char *const *columns; /* the item's columns, or only the index if there is no item */
	int column_count;
	bool has_item;
	bool has_columns;        /* the item is an array */
	bool escapes_dollars;    /* references to variables will be expanded in the current text later */
	const char *prefix;      /* of the shell variables that hold the values */
	int replaced;            /* number of replacement strings expanded so far */
	size_t bytes;            /* total size of the substituted values */
	struct text assignments; /* shell variable assignments to prepend to the current script */
	const char *why;
};

struct arguments {
	const char **words;
	int count, room;
};

/* The quoting state at a position in a shell script. */
struct quoting {
	/* Stack of open constructs: ', ", (, #, $ (for $'...') or < (here-document). open[0] is always 0. */
	char open[NESTING_MAX];
	int depth;
	bool escaped; /* the previous character was an escaping backslash */
	/*
	 * The span of the current line's here-documents: the newlines before their text and after the last delimiter.
	 */
	const char *document, *document_end;
	bool document_quoted; /* a delimiter is quoted, so the shell expands nothing in that span */
	int documents;
	size_t lines_left; /* that find_document() may still read; one for each byte of the script */
};

/* ---- replacement strings ---- */

/*
 * Parses the replacement string at position at of text; len is 0 if there is none. ${#} and ${1} are left to the shell,
 * and {3} is taken as part of a regular expression unless the item has columns.
 */
static struct replacement
parse_replacement(const struct expansion *expansion, const char *text, const char *at)
{
	static const char *const modifiers[] = { "", ".", "/", "//", "/." };
	struct replacement found = { 0 };

	if (*at != '{' || (at > text && at[-1] == '$'))
		return found;
	if (strncmp(at, "{#}", 3) == 0)
		return (struct replacement){ .len = 3, .number = true };
	const size_t digits = strspn(at + 1, "0123456789"), len = strspn(at + 1 + digits, "./");
	if (at[1] == '0' || digits > COLUMN_DIGITS_MAX || at[1 + digits + len] != '}')
		return found;
	found.column = digits ? atoi(at + 1) : 0;
	if (!expansion->has_columns && found.column > (expansion->has_item ? 1 : 0))
		return found;
	for (size_t i = 0; i < sizeof modifiers / sizeof *modifiers; i++)
		if (strlen(modifiers[i]) == len && strncmp(at + 1 + digits, modifiers[i], len) == 0) {
			strcpy(found.modifier, modifiers[i]);
			found.len = digits + len + 2;
		}
	return found;
}

/*
 * Applies a path modifier: "/" is like basename(1), "//" like dirname(1), "." removes the extension, and "/." does both
 * "/" and ".". The leading dot of a hidden file does not start an extension.
 */
static const char *
apply_modifier(struct arena *arena, const char *value, const char *modifier)
{
	size_t end = strlen(value);

	if (!*modifier)
		return value;
	while (end > 1 && value[end - 1] == '/')
		end--;
	size_t base = end;
	while (base > 0 && value[base - 1] != '/')
		base--;
	if (strcmp(modifier, "//") == 0) {
		while (base > 1 && value[base - 1] == '/')
			base--;
		return base ? arena_copy(arena, value, base) : ".";
	}
	const size_t start = modifier[0] == '/' && base < end ? base : 0;
	const size_t stem = base + strspn(value + base, ".");
	for (size_t i = end; strchr(modifier, '.') && i > stem; i--)
		if (value[i - 1] == '.')
			return arena_copy(arena, value + start, i - 1 - start);
	return arena_copy(arena, value + start, end - start);
}

/*
 * Returns value with the replacement's modifier applied. Also limits the total size of the values, so that a template
 * that repeats a long item cannot exhaust memory.
 */
static const char *
use_value(struct expansion *expansion, const char *value, const struct replacement *found)
{
	expansion->replaced++;
	expansion->bytes += strlen(value) + REFERENCE_BYTES;
	if (expansion->bytes > PAYLOAD_DEFAULT_MAX)
		expansion->why = "items: the values for the replacement strings are larger than 64 KiB together";
	return apply_modifier(expansion->arena, value, found->modifier);
}

/* ---- shell scripts ---- */

/*
 * Records the span of a here-document; word is the text after "<<". If no later line matches the delimiter, the
 * operator is taken to be an arithmetic shift.
 */
static void
find_document(struct quoting *quoting, const char *word)
{
	const bool strips_tabs = *word == '-', is_first = !quoting->document;
	const char *start = is_first ? word + strcspn(word, "\n") : quoting->document_end;

	word += strips_tabs;
	word += strspn(word, " \t");
	const bool quoted = strspn(word, "'\"\\") > 0;
	word += quoted;
	const size_t len = strcspn(word, " \t\n;&|<>()'\"");

	for (const char *line = start; len && *line && quoting->lines_left > 0; quoting->lines_left--) {
		line += 1 + (strips_tabs ? strspn(line + 1, "\t") : 0);
		const size_t line_len = strcspn(line, "\n");

		if (line_len == len && strncmp(line, word, len) == 0) {
			quoting->document = is_first ? start : quoting->document;
			quoting->document_end = line + len;
			quoting->document_quoted = quoted || (!is_first && quoting->document_quoted);
			return;
		}
		line += line_len;
	}
}

/* Returns true if the shell would not expand a variable reference at the current position. */
static bool
is_unexpanded(const struct quoting *quoting)
{
	const char open = quoting->open[quoting->depth];

	return open == '$' || (open == '<' && quoting->document_quoted);
}

/* Returns the character that ends a construct of quoting.open. */
static char
closing_character(char open)
{
	if (open == '(')
		return ')';
	if (open == '#')
		return '\n';
	return open == '$' ? '\'' : open;
}

static void
track_document(struct quoting *quoting, const char *at)
{
	if (at == quoting->document && quoting->depth < NESTING_MAX - 1)
		quoting->open[++quoting->depth] = '<';
	if (at != quoting->document_end)
		return;
	quoting->document = NULL;
	quoting->depth -= quoting->open[quoting->depth] == '<';
}

/*
 * Updates the quoting state for the character at position at. A wrong state can garble an item, but can never make the
 * shell execute it, because items are inserted only as variable references.
 */
static void
track_quoting(struct quoting *quoting, const char *script, const char *at)
{
	const char open = quoting->open[quoting->depth], before = at > script ? at[-1] : '\n';
	const bool escaped = quoting->escaped,
		   literal = open == '\'' || open == '#' || (open == '<' && quoting->document_quoted);
	const bool unquoted = open == '\0' || open == '(';

	quoting->escaped = !escaped && !literal && *at == '\\';
	if (escaped)
		return;
	if (unquoted && before != '<' && strspn(at, "<") == 2 && quoting->documents++ < DOCUMENTS_MAX)
		find_document(quoting, at + 2);
	if (open != '<' && *at == closing_character(open)) {
		quoting->depth--;
		return;
	}
	const bool opens = unquoted ? strchr("'\"(", *at) || (*at == '#' && strchr(" \t\n;", before))
				    : open != '$' && *at == '(' && before == '$';
	if (opens && !literal && quoting->depth < NESTING_MAX - 1)
		quoting->open[++quoting->depth] = *at == '\'' && before == '$' ? '$' : *at;
}

/* Appends one character of a value. A $ must not begin a reference, whatever follows the value. */
static void
append_character(const struct expansion *expansion, struct text *out, const char *at)
{
	if (expansion->escapes_dollars && *at == '$' && (at[1] == '{' || !at[1]))
		text_append(out, TASK_DOLLAR);
	else
		text_raw(out, at, 1);
}

/*
 * Inserts value into a script safely. It is assigned to a variable before the script, where the quoting is known, and
 * referenced in a form that yields one unchanged word both inside and outside double quotes.
 */
static void
append_reference(struct expansion *expansion, struct text *out, const char *value, const struct quoting *quoting)
{
	const char *name = arena_printf(expansion->arena, "%s%d", expansion->prefix, expansion->replaced);
	const char *quote = quoting->open[quoting->depth] == '\'' ? "'" : "";

	if (is_unexpanded(quoting))
		expansion->why = "argv: the shell cannot insert the item into $'...' or a here-document with a quoted "
				 "delimiter; remove these quotes, or pass the item as an argument";
	text_append(&expansion->assignments, arena_printf(expansion->arena, "%s='", name));
	for (; *value; value++) {
		append_character(expansion, &expansion->assignments, value);
		text_append(&expansion->assignments, *value == '\'' ? "\\''" : "");
	}
	text_append(&expansion->assignments, "'; ");
	text_append(out, arena_printf(expansion->arena, "%s${%s+\"$%s\"}%s", quote, name, name, quote));
}

static bool
is_command_option(const char *word)
{
	return word[0] == '-' && (word[1] == '-' ? strcmp(word, "--command") == 0 : strchr(word, 'c') != NULL);
}

/* Returns the index of the script that the shell argv[0] is given with -c, or 0 if there is none. */
static int
find_script(const char *const *argv)
{
	int operands = program_is_one_of(argv[0], SHELL_WRAPPERS) ? 1 : 0;
	bool has_c = false;

	for (int i = 1; argv[i]; i++) {
		const char *word = argv[i];

		if (word[0] != '-' && word[0] != '+') {
			if (has_c || operands-- == 0)
				return has_c ? i : 0;
			continue;
		}
		has_c |= is_command_option(word);
		/* Skip the argument of "-o pipefail", "su -s SHELL" or "flock -w SECONDS". */
		if (word[1] != '-' && strchr(operands ? "swE" : "oO", word[strlen(word) - 1]) && argv[i + 1] &&
		    argv[i + 1][0] != '-')
			i++;
	}
	return 0;
}

/* Returns a new array with the syntax of each word. A shell may follow another program, such as env or timeout. */
static enum syntax *
classify_words(struct arena *arena, const char *const *argv, int count)
{
	enum syntax *syntax = arena_alloc(arena, (size_t)count * sizeof *syntax);
	const bool may_be_remote = program_is_one_of(argv[0], "ssh env nice nohup sshpass sudo time timeout");
	bool remote = false, unknown_options = false;
	int shells = 0;

	for (int i = 0; i < count; i++) {
		/* "./script" is the user's own file; only a bare "script" as the command means script(1). */
		const bool is_shell =
		    (!strchr("-+", argv[i][0]) && program_is_one_of(argv[i], SHELLS " " SHELL_WRAPPERS)) ||
		    (i == 0 && strcmp(argv[i], "script") == 0);
		shells += is_shell;
		const int script = is_shell && shells <= SHELLS_MAX ? find_script(argv + i) : 0;

		/* If the options of a shell were not understood, whatever follows -c may be its script. */
		if (remote || shells > SHELLS_MAX ||
		    (unknown_options && syntax[i] == SYNTAX_PLAIN &&
			(is_command_option(argv[i - 1]) || strncmp(argv[i], "--command=", strlen("--command=")) == 0)))
			syntax[i] = SYNTAX_UNGUARDED;
		if (script)
			syntax[i + script] =
			    program_is_one_of(argv[i], OTHER_SHELLS) ? SYNTAX_UNGUARDED : SYNTAX_SCRIPT;
		unknown_options |= is_shell && !script;
		remote |= may_be_remote && program_is_one_of(argv[i], "ssh");
	}
	return syntax;
}

/* ---- expanding one string ---- */

static bool
is_harmless(const char *value)
{
	static const char allowed[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_./@:+-";

	return value[0] && value[0] != '-' && !value[strspn(value, allowed)];
}

static void
append_escaped(struct expansion *expansion, struct text *out, const char *value, enum syntax syntax)
{
	if (syntax == SYNTAX_UNGUARDED && !is_harmless(value))
		expansion->why = "argv: this command passes the item to a shell that would interpret it; "
				 "use a script that takes the item as an argument and quotes it";
	for (; *value; value++) {
		if (syntax == SYNTAX_GLOB && strchr("*?[{\\", *value))
			text_append(out, "\\");
		append_character(expansion, out, value);
		if (syntax == SYNTAX_OUTPUT_PATH && strchr("{%", *value))
			text_append(out, *value == '{' ? "{}" : "%");
	}
}

/* Whether a script ends with a reference such as $NAME, whose name a digit would extend. */
static bool
ends_with_variable(const struct text *script)
{
	size_t len = script->len;

	while (len > 0 && (isalnum((unsigned char)script->data[len - 1]) || script->data[len - 1] == '_'))
		if (script->len - --len > VARIABLE_NAME_MAX)
			return true;
	return len > 0 && len < script->len && script->data[len - 1] == '$';
}

/*
 * Appends the value of a replacement string, escaped for syntax. next is the character that follows it in the template.
 */
static void
append_replacement(struct expansion *expansion, struct text *out, const struct replacement *found, enum syntax syntax,
    const struct quoting *quoting, char next)
{
	const int first = found->column ? found->column - 1 : 0;
	const int end = found->column || found->number ? first + 1 : expansion->column_count;
	/* An index can be inserted literally, unless the shell would read it as a descriptor or as part of a name. */
	const bool is_number = syntax == SYNTAX_SCRIPT && (found->number || !expansion->has_item) && next != '<' &&
	    next != '>' && !ends_with_variable(out);

	if (end > expansion->column_count) {
		expansion->why =
		    arena_printf(expansion->arena, "items: {%d} is used, but the item has only %d column%s", end,
			expansion->column_count, expansion->column_count == 1 ? "" : "s");
		return;
	}
	for (int i = first; i < end && !expansion->why; i++) {
		const char *value =
		    use_value(expansion, found->number ? expansion->index : expansion->columns[i], found);

		text_append(out, i > first ? " " : "");
		if (syntax == SYNTAX_SCRIPT && !is_number)
			append_reference(expansion, out, value, quoting);
		else
			append_escaped(expansion, out, value, syntax);
	}
}

/* Returns the script with the assignments that append_reference() has collected. A "#!" line must stay the first. */
static const char *
add_assignments(const struct expansion *expansion, const char *script)
{
	const char *newline = strncmp(script, "#!", 2) == 0 ? strchr(script, '\n') : NULL;
	const int len = newline ? (int)(newline + 1 - script) : 0;

	if (!expansion->assignments.len)
		return script;
	return arena_printf(expansion->arena, "%.*s%s%s", len, script, expansion->assignments.data, script + len);
}

const char *
template_show_script(struct arena *arena, const char *script)
{
	const char *shown = script;
	char name[32], value[256];
	int len;

	for (int count = 0; count < SHOWN_ITEMS_MAX; count++) {
		len = 0;
		if (sscanf(shown, ITEM_PREFIX "%9[0-9]='%255[^']';%n", name, value, &len) != 2 || !len ||
		    shown[len] != ' ')
			return shown;

		const char *reference = arena_printf(arena, "${" ITEM_PREFIX "%s+\"$" ITEM_PREFIX "%s\"}", name, name);
		const char *rest = shown + len + 1, *at = strstr(rest, reference);

		if (!at || !is_harmless(value))
			break;
		shown = arena_printf(arena, "%.*s%s%s", (int)(at - rest), rest, value, at + strlen(reference));
	}
	return script;
}

static const char *
expand_text(struct expansion *expansion, const char *text, enum syntax syntax)
{
	const bool is_path = syntax == SYNTAX_OUTPUT_PATH;
	struct text out = { .arena = expansion->arena };
	struct quoting quoting = { .lines_left = strlen(text) };

	if (!strpbrk(text, "{%") || syntax == SYNTAX_PROGRAM)
		return text;
	expansion->assignments = out;
	text_append(&out, "");
	for (const char *at = text; *at && !expansion->why;) {
		struct replacement found = parse_replacement(expansion, text, at);
		size_t len = is_path && strncmp(at, "%%", 2) == 0 ? 2 : 1;

		if (is_path && strncmp(at, "%a", 2) == 0)
			found = (struct replacement){ .len = 2, .number = true }; /* as in Slurm */
		if (strncmp(at, LITERAL_BRACE, strlen(LITERAL_BRACE)) == 0) {
			len = strlen(LITERAL_BRACE);
			append_escaped(expansion, &out, "{", is_path ? syntax : SYNTAX_PLAIN);
			quoting.escaped = false;
		} else if (found.len && !quoting.escaped) {
			len = found.len;
			append_replacement(expansion, &out, &found, syntax, &quoting, at[len]);
		} else {
			text_raw(&out, at, len);
			if (syntax == SYNTAX_SCRIPT) {
				track_quoting(&quoting, text, at);
				track_document(&quoting, at);
			}
		}
		at += len;
	}
	return add_assignments(expansion, out.data);
}

/* ---- expanding task fields ---- */

static size_t
count_strings(const char *const *strings)
{
	size_t count = 0;

	while (strings && strings[count])
		count++;
	return count;
}

/* Adds the expansion of a word to argv. A word that is only {}, {.} or the like gives one argument per column. */
static void
expand_word(struct expansion *expansion, const char *word, enum syntax syntax, struct arguments *argv)
{
	const struct replacement found = parse_replacement(expansion, word, word);
	const bool splits = found.len && !word[found.len] && !found.column && !found.number && syntax == SYNTAX_PLAIN;

	for (int i = 0; i < (splits ? expansion->column_count : 1) && !expansion->why; i++) {
		struct text column = { .arena = expansion->arena };

		text_append(&column, "");
		if (splits)
			append_escaped(expansion, &column, use_value(expansion, expansion->columns[i], &found), syntax);
		const char *value = splits ? column.data : expand_text(expansion, word, syntax);
		*(const char **)array_add(&argv->words, &argv->count, &argv->room, sizeof value) = value;
	}
}

/* Returns a new array with the syntax of the first count words of a task's command, which words may extend. */
static enum syntax *
classify_command(struct arena *arena, const struct task_spec *spec, const char *const *words, size_t count)
{
	if (!spec->shell)
		return classify_words(arena, words, (int)count);
	enum syntax *syntax = arena_alloc(arena, count * sizeof *syntax);
	syntax[SHELL_TEXT_WORD] = shell_text_is_posix(arena, words[SHELL_TEXT_WORD]) ? SYNTAX_SCRIPT : SYNTAX_PROGRAM;
	return syntax;
}

static bool
has_replacement(const struct expansion *expansion, const char *text)
{
	for (const char *at = text; (at = strchr(at, '{')); at++)
		if (parse_replacement(expansion, text, at).len)
			return true;
	return false;
}

static const char *const *
expand_argv(struct expansion *expansion, const struct task_spec *spec)
{
	const char *const *template = spec->argv;
	const size_t size = count_strings(template);
	struct arguments argv = { 0 };

	if (size == 0)
		return template;
	const char **words =
	    memcpy(arena_alloc(expansion->arena, (size + 2) * sizeof *words), template, size * sizeof *words);
	words[size] = "{}"; /* classify this extra word too, in case the item must be appended */
	const enum syntax *syntax = classify_command(expansion->arena, spec, words, size + 1);
	for (size_t i = 0; i < size; i++) {
		expansion->escapes_dollars = spec->expand_variables && !(spec->shell && i == SHELL_TEXT_WORD);
		expand_word(expansion, words[i], syntax[i], &argv);
	}
	expansion->escapes_dollars = spec->expand_variables;
	if (spec->shell && syntax[SHELL_TEXT_WORD] == SYNTAX_PROGRAM) {
		if (!expansion->replaced && (expansion->has_item || has_replacement(expansion, words[SHELL_TEXT_WORD])))
			expansion->why = "shell: {} is not replaced in the text of an interpreter that is not a shell; "
					 "pass it in a variable, as with --env 'ITEM={}'";
	} else if (expansion->has_item && !expansion->replaced) {
		/* An item appended after a script would become $0, and the script would succeed without using it. */
		if (syntax[size - 1] == SYNTAX_SCRIPT)
			expansion->why = "argv: the shell command does not use the item; write {} where it belongs";
		else if (syntax[size] == SYNTAX_SCRIPT)
			expansion->why = "argv: the shell would run the item as a script; use --commands for that";
		expand_word(expansion, words[size], syntax[size], &argv);
	}
	for (int i = SHELL_ARGS_WORD; spec->shell && i < argv.count; i++)
		if (!utf8_ok(argv.words[i], strlen(argv.words[i])))
			expansion->why = "shell_args: the item is not UTF-8; write {} in the shell text instead";
	const char **result = arena_alloc(expansion->arena, ((size_t)argv.count + 1) * sizeof *result);
	for (int i = 0; i < argv.count; i++)
		result[i] = argv.words[i];
	free(argv.words);
	return result;
}

/* Expands a path field, which may be NULL. The result must be UTF-8, because only argv can hold arbitrary bytes. */
static const char *
expand_path(struct expansion *expansion, const char *key, const char *path, enum syntax syntax)
{
	const char *expanded = path ? expand_text(expansion, path, syntax) : NULL;

	if (expanded != path && !utf8_ok(expanded, strlen(expanded)))
		expansion->why = arena_printf(expansion->arena, "%s: the item is not UTF-8; use {#} here instead", key);
	return expanded;
}

static const char *
expand_output_path(struct expansion *expansion, const char *key, const char *path)
{
	const char *base_end = path ? strstr(path, TEMPLATE_BASE_END "{") : NULL;

	if (!base_end)
		return expand_path(expansion, key, path, SYNTAX_OUTPUT_PATH);
	const char *rest = expand_path(expansion, key, base_end + strlen(TEMPLATE_BASE_END), SYNTAX_OUTPUT_PATH);
	const char *base = arena_copy(expansion->arena, path, (size_t)(base_end - path));
	if (rest[0] == '/')
		return rest;
	return arena_printf(expansion->arena, "%s/%s", expand_path(expansion, key, base, SYNTAX_OUTPUT_PATH), rest);
}

static const char *const *
expand_list(struct expansion *expansion, const char *key, const char *const *texts, enum syntax syntax)
{
	const size_t count = count_strings(texts);
	const char **result = count ? arena_alloc(expansion->arena, (count + 1) * sizeof *result) : NULL;

	for (size_t i = 0; i < count; i++)
		result[i] = expand_path(expansion, key, texts[i], syntax);
	return result;
}

static const char *const *
expand_sent_paths(struct expansion *expansion, const char *const *templates)
{
	struct arguments paths = { 0 };

	if (!templates)
		return NULL;
	for (; *templates; templates++)
		expand_word(expansion, *templates, SYNTAX_PLAIN, &paths);
	if (paths.count > SEND_EACH_MAX)
		expansion->why = "send: a member can have at most 64 paths of its own; send a directory instead";
	const char **result = arena_alloc(expansion->arena, ((size_t)paths.count + 1) * sizeof *result);
	for (int i = 0; i < paths.count; i++)
		result[i] = paths.words[i];
	free(paths.words);
	return result;
}

/* Expands the task name. It is only for display, so it is truncated and made printable rather than rejected. */
static const char *
expand_name(struct expansion *expansion, const char *pattern)
{
	if (!pattern || !strchr(pattern, '{'))
		return pattern;
	const char *text = expand_text(expansion, pattern, SYNTAX_PLAIN);
	char *name = arena_alloc(expansion->arena, TASK_NAME_MAX + 1);
	const size_t len = utf8_copy(text, strlen(text), name, TASK_NAME_MAX + 1);

	for (size_t i = 0, size; i < len; i += size) {
		char character[5] = "";
		uint32_t code;

		size = utf8_read(name + i, len - i, &code);
		if (!utf8_printable(memcpy(character, name + i, size)))
			memset(name + i, '?', size);
	}
	return name;
}

const char *
template_expand(struct arena *arena, struct task_spec *spec, const struct template_values *values)
{
	struct expansion expansion = { .arena = arena,
		.index = arena_printf(arena, "%d", values->index),
		.prefix = ITEM_PREFIX,
		.has_item = values->column_count > 0,
		.has_columns = values->has_columns };

	expansion.columns = expansion.has_item ? values->columns : &expansion.index;
	expansion.column_count = expansion.has_item ? values->column_count : 1;
	/* The order matters: expand_argv() appends the item unless cwd, env or argv has used a replacement string. */
	spec->cwd = expand_path(&expansion, "cwd", spec->cwd, SYNTAX_PLAIN);
	expansion.escapes_dollars = spec->expand_variables;
	spec->env = expand_list(&expansion, "env", spec->env, SYNTAX_PLAIN);
	spec->argv = expand_argv(&expansion, spec);
	spec->stdout_path = expand_output_path(&expansion, "stdout", spec->stdout_path);
	spec->stderr_path = expand_output_path(&expansion, "stderr", spec->stderr_path);
	spec->returns = expand_list(&expansion, "return", spec->returns, SYNTAX_GLOB);
	expansion.escapes_dollars = false;
	spec->name = expand_name(&expansion, spec->name);
	spec->send_each = expand_sent_paths(&expansion, spec->send_each);
	return expansion.why;
}

/* ---- references to variables ---- */

struct variables {
	struct expansion expansion;
	const struct task_spec *spec;
	const char **own; /* the entries of spec->env, sorted by name */
	size_t count;
	const char **entries;      /* the same after their expansion; NULL = not yet */
	const char *const *others; /* the variables that the worker provides */
	bool predicts;             /* others is incomplete, so an unknown name is no error */
	int depth;
};

static const char *expand_references(struct variables *variables, const char *where, const char *text,
    enum syntax syntax);

/* Compares two names, each of which may be followed by "=VALUE". */
static int
compare_names(const void *a, const void *b)
{
	const char *one = *(const char *const *)a, *other = *(const char *const *)b;
	const size_t len = strcspn(one, "="), other_len = strcspn(other, "=");

	if (len != other_len)
		return len < other_len ? -1 : 1;
	return memcmp(one, other, len);
}

/* Returns the entry "NAME=VALUE" at a position of variables->own, expanded. */
static const char *
expand_entry(struct variables *variables, size_t position)
{
	struct expansion *expansion = &variables->expansion;
	const char *entry = variables->own[position];

	if (variables->entries[position])
		return variables->entries[position];
	const char *name = arena_copy(expansion->arena, entry, strcspn(entry, "="));
	if (++variables->depth > TEMPLATE_VARIABLE_DEPTH_MAX)
		expansion->why = arena_printf(expansion->arena,
		    "env: %.64s is in a cycle of variables, or a chain of more than %d; give one of them a value", name,
		    TEMPLATE_VARIABLE_DEPTH_MAX);
	variables->entries[position] = expand_references(variables, name, entry, SYNTAX_PLAIN);
	variables->depth--;
	return variables->entries[position];
}

/* Returns the value of a variable, or NULL. where names the field, or the variable whose value refers to it. */
static const char *
find_value(struct variables *variables, const char *where, const char *name)
{
	struct expansion *expansion = &variables->expansion;
	const char **own = bsearch(&name, variables->own, variables->count, sizeof *own, compare_names);
	const size_t len = strlen(name);
	/* In PATH=/opt/bin:$PATH, the name means the worker's value. */
	const bool is_itself = variables->depth > 0 && strcmp(where, name) == 0;
	const char *problem = variables->spec->image
	    ? "is not defined, and zkq cannot see the variables of an image; set it with --env, or use it in shell text"
	    : "is not defined; set it with --env, or write $$ for a dollar sign";
	bool is_secret = false;

	for (const char *const *secret = variables->spec->secrets; secret && *secret; secret++)
		is_secret |= strcmp(*secret, name) == 0;
	if (!is_secret && own && !is_itself) {
		const char *entry = expand_entry(variables, (size_t)(own - variables->own));

		return expansion->why ? NULL : entry + len + 1;
	}
	for (const char *const *entry = variables->others; !is_secret && *entry; entry++)
		if (strncmp(*entry, name, len) == 0 && (*entry)[len] == '=')
			return *entry + len + 1;
	if (!variables->predicts)
		expansion->why = arena_printf(expansion->arena, "%s%.64s: $%.64s %s", variables->depth ? "env: " : "",
		    where, name, is_secret ? "is a secret, which zkq never inserts; use it in shell text" : problem);
	return NULL;
}

/* Appends a value. It may come from an item, so a shell must not interpret it. next follows it in the text. */
static void
append_value(struct variables *variables, struct text *out, const char *value, enum syntax syntax,
    const struct quoting *quoting, char next)
{
	struct expansion *expansion = &variables->expansion;

	expansion->replaced++;
	expansion->bytes += strlen(value) + REFERENCE_BYTES;
	if (expansion->bytes > VARIABLE_BYTES_MAX)
		expansion->why = "the values of the variables are larger than 1 MiB together; pass them in a file";
	else if (syntax == SYNTAX_SCRIPT &&
	    (!is_harmless(value) || next == '<' || next == '>' || ends_with_variable(out)))
		append_reference(expansion, out, value, quoting);
	else
		append_escaped(expansion, out, value,
		    syntax == SYNTAX_UNGUARDED && !variables->spec->has_index ? SYNTAX_PLAIN : syntax);
}

static const char *
expand_references(struct variables *variables, const char *where, const char *text, enum syntax syntax)
{
	struct expansion *expansion = &variables->expansion;
	const size_t start = strlen(TASK_REFERENCE);
	struct text out = { .arena = expansion->arena };
	struct quoting quoting = { .lines_left = strlen(text) };

	if (!strstr(text, TASK_REFERENCE))
		return text;
	if (syntax == SYNTAX_SCRIPT)
		expansion->assignments = out;
	text_append(&out, "");
	for (const char *at = text; *at && !expansion->why; at++) {
		const bool begins = strncmp(at, TASK_REFERENCE, start) == 0;
		const size_t len = begins ? strspn(at + start, TASK_VARIABLE_LETTERS) : 0;

		if (!begins || at[start + len] != '}') {
			text_raw(&out, at, 1);
			if (syntax == SYNTAX_SCRIPT) {
				track_quoting(&quoting, text, at);
				track_document(&quoting, at);
			}
			continue;
		}
		const char *name = arena_copy(expansion->arena, at + start, len);
		const char *value = len ? find_value(variables, where, name) : NULL;

		at += start + len;
		if (value)
			append_value(variables, &out, value, syntax, &quoting, at[1]);
		else if (len)
			text_append(&out, arena_printf(expansion->arena, TASK_REFERENCE "%s}", name));
		else
			text_append(&out, "$");
	}
	return syntax == SYNTAX_SCRIPT ? add_assignments(expansion, out.data) : out.data;
}

static const char *
expand_output_references(struct variables *variables, const char *key, const char *path)
{
	const char *base_end = path ? strstr(path, TEMPLATE_BASE_END TASK_REFERENCE) : NULL;

	if (!base_end)
		return path ? expand_references(variables, key, path, SYNTAX_OUTPUT_PATH) : NULL;
	struct arena *arena = variables->expansion.arena;
	const char *base = arena_copy(arena, path, (size_t)(base_end - path));
	const char *rest = expand_references(variables, key, base_end + strlen(TEMPLATE_BASE_END), SYNTAX_OUTPUT_PATH);
	if (rest[0] == '/')
		return rest;
	return arena_printf(arena, "%s/%s", expand_references(variables, key, base, SYNTAX_OUTPUT_PATH), rest);
}

/* Returns the pattern with * in place of each reference that a prediction has left. */
static const char *
match_any_value(struct arena *arena, const char *pattern)
{
	struct text out = { .arena = arena };

	for (const char *at; (at = strstr(pattern, TASK_REFERENCE)) && strchr(at, '}'); pattern = strchr(at, '}') + 1) {
		text_raw(&out, pattern, (size_t)(at - pattern));
		text_append(&out, "*");
	}
	text_append(&out, pattern);
	return out.data;
}

static const char *const *
expand_return_references(struct variables *variables, const char *const *patterns)
{
	struct arena *arena = variables->expansion.arena;
	const size_t count = count_strings(patterns);
	const char **result = count ? arena_alloc(arena, (count + 1) * sizeof *result) : NULL;

	for (size_t i = 0; i < count; i++) {
		result[i] = expand_references(variables, "return", patterns[i], SYNTAX_GLOB);
		if (variables->predicts)
			result[i] = match_any_value(arena, result[i]);
	}
	return result;
}

static const char *const *
expand_command_references(struct variables *variables, const struct task_spec *spec)
{
	struct arena *arena = variables->expansion.arena;
	const size_t count = count_strings(spec->argv);

	if (count == 0)
		return NULL;
	const enum syntax *syntax = classify_command(arena, spec, spec->argv, count);
	const char **result = arena_alloc(arena, (count + 1) * sizeof *result);
	for (size_t i = 0; i < count; i++)
		result[i] = spec->shell && i < SHELL_ARGS_WORD
		    ? spec->argv[i]
		    : expand_references(variables, "command", spec->argv[i], syntax[i]);
	return result;
}

static const char *
expand_variables(struct arena *arena, struct task_spec *spec, const char *const *others, bool predicts)
{
	const size_t count = count_strings(spec->env);
	struct task_spec result = *spec;
	struct variables variables = { .expansion = { .arena = arena, .prefix = "zkq_value_" },
		.spec = spec,
		.own = arena_alloc(arena, (count + 1) * sizeof *variables.own),
		.count = count,
		.entries = arena_alloc(arena, (count + 1) * sizeof *variables.entries),
		.others = others,
		.predicts = predicts };

	for (size_t i = 0; i < count; i++)
		variables.own[i] = spec->env[i];
	qsort(variables.own, count, sizeof *variables.own, compare_names);
	if (!predicts) {
		for (size_t i = 0; i < count; i++)
			expand_entry(&variables, i);
		result.env = variables.entries;
		result.argv = expand_command_references(&variables, spec);
	}
	result.returns = expand_return_references(&variables, spec->returns);
	result.stdout_path = expand_output_references(&variables, "stdout", spec->stdout_path);
	result.stderr_path = expand_output_references(&variables, "stderr", spec->stderr_path);
	result.expand_variables = false;
	if (!variables.expansion.why)
		*spec = result;
	return variables.expansion.why;
}

const char *
template_expand_variables(struct arena *arena, struct task_spec *spec, const char *const *others)
{
	return spec->expand_variables ? expand_variables(arena, spec, others, false) : NULL;
}

/* The default must not replace a date that the task has as a variable of its own. */
static const char *
choose_date(const struct task_spec *spec)
{
	if (spec->date || !spec->default_date)
		return spec->date;
	for (const char *const *variable = spec->env; variable && *variable; variable++)
		if (strncmp(*variable, "ZKQ_DATE=", strlen("ZKQ_DATE=")) == 0)
			return NULL;
	return spec->default_date;
}

size_t
template_time_variables(struct arena *arena, const struct task_spec *spec, const char **list)
{
	const char *date = choose_date(spec);
	size_t count = 0;

	if (date)
		list[count++] = arena_printf(arena, "ZKQ_DATE=%s", date);
	if (spec->scheduled_time)
		list[count++] = arena_printf(arena, "ZKQ_INSTANT=%s", spec->scheduled_time);
	else if (date)
		list[count++] = arena_printf(arena, "ZKQ_INSTANT=%sT00:00:00Z", date);
	return count;
}

void
template_predict_variables(struct arena *arena, struct task_spec *spec, const char *const *others)
{
	const size_t count = count_strings(others);
	size_t end = count;

	if (!spec->expand_variables)
		return;
	const char **known = memcpy(arena_alloc(arena, (count + 5) * sizeof *known), others, count * sizeof *known);
	if (spec->has_index)
		known[end++] = arena_printf(arena, "ZKQ_INDEX=%d", spec->index);
	end += template_time_variables(arena, spec, &known[end]);
	if (spec->when.on)
		known[end++] = arena_printf(arena, "ZKQ_WORKER=%s", spec->when.on);
	expand_variables(arena, spec, known, true);
}

bool
template_has_references(const struct task_spec *spec)
{
	const char *const *const lists[] = { spec->argv, spec->env, spec->returns,
		(const char *[]){ spec->stdout_path, NULL }, (const char *[]){ spec->stderr_path, NULL } };

	for (size_t i = 0; i < sizeof lists / sizeof *lists; i++)
		for (const char *const *text = lists[i]; text && *text; text++)
			if (strstr(*text, TASK_REFERENCE))
				return true;
	return false;
}

bool
template_is_shell_code(struct arena *arena, const char *const *argv, size_t index)
{
	return classify_words(arena, argv, (int)count_strings(argv))[index] != SYNTAX_PLAIN;
}

/* ---- further arguments ---- */

/* Returns whether a script mentions its arguments outside single quotes and comments. */
static bool
uses_arguments(const char *script)
{
	struct quoting quoting = { .lines_left = strlen(script) };

	for (const char *at = script; *at; at++) {
		const char open = quoting.open[quoting.depth];

		if (*at == '$' && !quoting.escaped && open != '\'' && open != '#' && !is_unexpanded(&quoting) &&
		    strspn(at + (at[1] == '{' ? 2 : 1), "@*123456789") > 0)
			return true;
		track_quoting(&quoting, script, at);
		track_document(&quoting, at);
	}
	return false;
}

const char *
template_append_arguments(struct arena *arena, struct task_spec *spec, const char *const *arguments)
{
	const struct expansion expansion = { .arena = arena, .escapes_dollars = spec->expand_variables };
	size_t size = count_strings(spec->argv);
	const size_t count = count_strings(arguments);

	if (count == 0 || size == 0)
		return count ? "the task has no command that could take the arguments" : NULL;
	const char **words =
	    memcpy(arena_alloc(arena, (size + count + 2) * sizeof *words), spec->argv, size * sizeof *words);
	words[size] = "argument";
	const enum syntax *syntax = classify_command(arena, spec, words, size + 1);
	if (syntax[size] != SYNTAX_PLAIN || syntax[size - 1] == SYNTAX_UNGUARDED)
		return "the command would pass the arguments to a shell as text; pass a variable instead";
	for (size_t i = 0; i < size; i++)
		if (syntax[i] == SYNTAX_SCRIPT && !uses_arguments(words[i]))
			return "the command would ignore the arguments; add \"$@\" to it, or pass a variable";
	/* The word after a script becomes $0. */
	if (syntax[size - 1] == SYNTAX_SCRIPT || syntax[size - 1] == SYNTAX_PROGRAM)
		words[size++] = "sh";
	for (size_t i = 0; i < count; i++) {
		struct text word = { .arena = arena };

		text_append(&word, "");
		for (const char *at = arguments[i]; *at; at++)
			append_character(&expansion, &word, at);
		words[size++] = word.data;
	}
	spec->argv = words;
	return NULL;
}
