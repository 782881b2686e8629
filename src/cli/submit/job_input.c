/* SPDX-License-Identifier: Apache-2.0 */
/*
 * job_input.c: parses the lines of --each, --commands and --file.
 */
#include "config.h"

#include "cli/submit/job_input.h"

#include <ctype.h>
#include <regex.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/conf.h"
#include "base/exit_codes.h"
#include "base/words.h"
#include "cli/common/local_files.h"
#include "cli/submit/task_options.h"
#include "cli/yaml/document.h"
#include "core/util/alloc.h"

#define LINE_BYTES_MAX (16 * 1024 * 1024) /* a line of JSON may hold the items of an array */
#define LINES_MAX 9999999                 /* the highest number of a member */

struct reading {
	struct job_input *input;
	regex_t separator;
	int number; /* the number of the current line */
};

bool
job_input_is_stdin(const char *path)
{
	return path && has_word("- /dev/stdin", path);
}

bool
job_input_has_yaml_name(const char *path)
{
	const char *extension = strrchr(path, '.');

	return extension && has_word(".yaml .yml", extension);
}

static int
reject_line(const struct reading *reading, const char *problem, const char *detail)
{
	return cli_fail(EXIT_DATA, "Invalid", NULL, true, "%s, %s %d: %s%s", reading->input->name,
	    reading->input->null ? "item" : "line", reading->number, problem, detail);
}

/* Returns whether a regular expression has an escape of Perl, such as \d, that regcomp() would take literally. */
static bool
has_perl_escape(const char *pattern)
{
	bool in_brackets = false;

	for (const char *at = pattern; *at; at++) {
		if (*at == '[' || *at == ']')
			in_brackets = *at == '[';
		if (*at == '\\' && at[1] && isalnum((unsigned char)*++at) && !strchr(in_brackets ? "t" : "tsSwW", *at))
			return true;
	}
	return false;
}

/* As in GNU parallel, the separator is a regular expression in which \t is a tab. A single character is literal. */
static int
compile_separator(const char *colsep, regex_t *separator)
{
	if (has_perl_escape(colsep))
		return cli_usage("option '--colsep': '%s': the escapes of Perl are not supported; write [0-9] for \\d, "
				 "and [[:space:]] for \\s",
		    colsep);
	char *pattern =
	    xasprintf("%s%s", strlen(colsep) == 1 && strchr("\\.[|(){*+?^$", colsep[0]) ? "\\" : "", colsep);

	for (char *at = pattern; (at = strchr(at, '\\')) && at[1]; at += *at == '\t' ? 1 : 2)
		if (at[1] == 't') {
			*at = '\t';
			memmove(at + 1, at + 2, strlen(at + 1));
		}
	const bool compiled = regcomp(separator, pattern, REG_EXTENDED) == 0;
	free(pattern);
	if (compiled && regexec(separator, "", 0, NULL, 0) != 0)
		return 0;
	if (compiled)
		regfree(separator);
	return cli_usage("option '--colsep': '%s': %s", colsep,
	    compiled ? "matches the empty string" : "not an extended regular expression");
}

static json_t *
encode_item(const char *text, size_t len)
{
	json_t *item = json_stringn(text, len);

	return item ? item : json_pack("{so}", "base64", encode_base64(text, len));
}

static json_t *
split_columns(const regex_t *separator, const char *line)
{
	json_t *columns = json_array();
	regmatch_t match;

	for (; regexec(separator, line, 1, &match, REG_NOTBOL) == 0 && match.rm_eo > match.rm_so; line += match.rm_eo)
		add_value(columns, encode_item(line, (size_t)match.rm_so));
	add_value(columns, encode_item(line, strlen(line)));
	return columns;
}

/* Items keep every byte, because a file name may contain any. So the likely mistakes only cause a warning. */
static json_t *
parse_item(const struct reading *reading, const char *line, size_t len)
{
	const struct job_input *input = reading->input;

	if (reading->number == 1 && line[len - 1] == (input->null ? '\n' : '\r') && !settings.quiet)
		cli_message("warning: %s: the first item ends with a %s", input->name,
		    input->null ? "newline; -0 is for input such as that of find -print0"
				: "carriage return, as in files from Windows; remove it with tr -d '\\r'");
	return input->colsep ? split_columns(&reading->separator, line) : encode_item(line, len);
}

/* Sets *value unless the line is to be ignored. */
static int
parse_line(const struct reading *reading, char *line, size_t len, json_t **value)
{
	const enum job_input_kind kind = reading->input->kind;
	const char first = line[strspn(line, " \t\r")];
	json_error_t error;

	if (len == 0 || (kind != INPUT_ITEMS && (first == '\0' || first == '#')))
		return 0;
	if (kind == INPUT_ITEMS) {
		*value = parse_item(reading, line, len);
	} else if (kind == INPUT_COMMANDS) {
		line[len - (line[len - 1] == '\r')] = '\0';
		task_set_command(*value = json_object(), (const char *[]){ "/bin/sh", "-c", line, NULL });
	} else if (first != '{') {
		return reject_line(reading, "not a JSON object", "; use --commands for a file of shell commands");
	} else if (!(*value = parse_json_bytes(line, len, JSON_REJECT_DUPLICATES, &error))) {
		return reject_line(reading, "not JSON: ", error.text);
	}
	return 0;
}

/* Decides by the name of the file or by its first significant line, because a pipe has no name. */
static bool
is_yaml(const char *path, const char *line)
{
	line += strspn(line, " \t\r");
	return job_input_has_yaml_name(path) || has_prefix(line, "---") ||
	    (!strchr("{[#", line[0]) && strchr(line, ':'));
}

/* Reads the rest of the file. Empty lines replace the comments before the current line, to keep the line numbers. */
static int
read_yaml(const struct reading *reading, FILE *in, const char *line)
{
	char *head = xasprintf("%*s%s\n", reading->number - 1, "", line);

	memset(head, '\n', (size_t)reading->number - 1);
	const int code = document_read(in, reading->input->name, head, &reading->input->document);
	free(head);
	return code;
}

/* Unlike getdelim(), this is bounded for input such as /dev/zero. line has LINE_BYTES_MAX + 1 bytes. */
static int
read_lines(struct reading *reading, FILE *in, char *line, json_t *values)
{
	const struct job_input *input = reading->input;
	int code = 0;

	for (int c = 0; c != EOF && code == 0;) {
		json_t *value = NULL;
		size_t len = 0;

		reading->number++;
		while ((c = getc_unlocked(in)) != EOF && c != (input->null ? '\0' : '\n')) {
			if (c == '\0')
				return reject_line(reading, "contains a NUL byte",
				    input->kind == INPUT_ITEMS ? "; use -0 if the items are separated by NUL bytes"
							       : "");
			if (len == LINE_BYTES_MAX)
				return reject_line(reading, "longer than 16 MiB", "");
			line[len++] = (char)c;
		}
		if (ferror(in))
			return cli_fail_file(EXIT_IO, "read", input->name);
		if (reading->number > LINES_MAX && (len || c != EOF))
			return reject_line(reading, "the input is too long for one job", "");
		line[len] = '\0';
		if (input->kind == INPUT_TASKS && json_array_size(values) == 0 && is_yaml(input->path, line))
			return read_yaml(reading, in, line);
		code = parse_line(reading, line, len, &value);
		if (value) {
			add_value(values, value);
			add_value(input->lines, json_integer(reading->number));
		}
	}
	return code;
}

int
job_input_read(struct job_input *input, json_t *values)
{
	const bool is_stdin = job_input_is_stdin(input->path);
	struct reading reading = { .input = input };
	int code = input->colsep ? compile_separator(input->colsep, &reading.separator) : 0;

	if (code)
		return code;
	input->name = is_stdin ? "standard input" : input->path;
	json_decref(input->lines);
	input->lines = json_array();
	FILE *in = local_fopen(is_stdin ? NULL : input->path);
	if (in && isatty(fileno(in)) && !settings.quiet)
		cli_message("reading from the terminal; press Ctrl-D to end the input");
	char *line = xmalloc(LINE_BYTES_MAX + 1);
	code = in ? read_lines(&reading, in, line, values) : local_fail(input->name);
	free(line);
	if (in && !is_stdin)
		fclose(in);
	if (input->colsep)
		regfree(&reading.separator);
	return code;
}
