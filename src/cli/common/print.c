/* SPDX-License-Identifier: Apache-2.0 */
/*
 * print.c: formats one conversion at a time, so that its text can be escaped apart from that of the format.
 */
#include "config.h"

#include "cli/common/print.h"

#include <printf.h>
#include <stdlib.h>
#include <string.h>

#include "base/members.h"
#include "base/terminal.h"
#include "base/words.h"
#include "core/util/alloc.h"

#define PROGRAM "zkq " /* begins a proposed command */
#define CONVERSIONS "%cdefgiopsuxEGX"
#define ARGUMENTS_MAX 3 /* of one conversion: the width, the precision and the value */

static const char *const *command_names;
static const char *connection;

/* ---- proposed commands ---- */

void
print_set_commands(const char *const *names)
{
	command_names = names;
}

void
print_set_connection(const char *options)
{
	connection = options;
}

/* Returns the length of "zkq" and the name of a command at the start of text, or 0. */
static size_t
measure_command(const char *text)
{
	size_t longest = 0;

	if (!has_prefix(text, PROGRAM))
		return 0;

	for (const char *const *name = command_names; *name; name++) {
		const size_t len = strlen(PROGRAM) + strlen(*name);

		if (has_prefix(text + strlen(PROGRAM), *name) && strchr(" ',;)\n", text[len]) && len > longest)
			longest = len;
	}
	return longest;
}

/* Writes the text up to proposal. If a command begins there, also writes its name and the options. Returns the rest. */
static const char *
write_proposal(FILE *out, const char *text, const char *proposal)
{
	const char *rest = proposal + measure_command(proposal);
	/* Some proposals repeat the user's command line, or name the ensemble themselves. */
	const bool has_options =
	    has_prefix(rest, " --zk ") || memmem(rest, strcspn(rest, "\n"), connection, strlen(connection));

	fwrite(text, 1, (size_t)(rest - text), out);
	if (rest > proposal && !has_options)
		terminal_write(out, connection, strlen(connection), false);
	return rest;
}

static bool
may_need_connection(const char *text)
{
	return connection && command_names && strstr(text, PROGRAM);
}

char *
print_add_connection(const char *text)
{
	char *result;
	size_t size;

	if (!may_need_connection(text))
		return xstrdup(text);

	FILE *out = xcheck(open_memstream(&result, &size));
	for (const char *at = strstr(text, PROGRAM); at; at = strstr(at + 1, PROGRAM))
		text = write_proposal(out, text, at);
	fwrite(text, 1, strlen(text), out);
	if (fclose(out) != 0)
		out_of_memory();
	return result;
}

const char *
print_advice(const char *text)
{
	static json_t *results; /* by text; they are kept until the command ends */

	if (!text || !may_need_connection(text))
		return text;

	if (!results)
		results = json_object();
	if (!json_object_get(results, text)) {
		char *complete = print_add_connection(text);

		json_object_set_new_nocheck(results, text, json_string_nocheck(complete));
		free(complete);
	}
	return json_string_value(json_object_get(results, text));
}

/* Returns the new text of the first len bytes of a format. Does not consume the arguments. */
static char *__attribute__((format(printf, 1, 0))) format_part(const char *format, size_t len, va_list list)
{
	char *part = xstrndup(format, len);
	va_list arguments;

	va_copy(arguments, list);
	char *text = xvasprintf(part, arguments);
	va_end(arguments);
	free(part);
	return text;
}

char *
print_compose(const char *format, va_list list)
{
	char *text = format_part(format, strlen(format), list);
	const char *rest = text;
	char *result;
	size_t size;

	if (!may_need_connection(format))
		return text;

	/* An argument may have the name or the options of a command, so each is examined in the formatted text. */
	FILE *out = xcheck(open_memstream(&result, &size));
	for (const char *at = strstr(format, PROGRAM); at; at = strstr(at + 1, PROGRAM)) {
		char *before = format_part(format, (size_t)(at - format), list);

		rest = write_proposal(out, rest, text + strlen(before));
		free(before);
	}
	fwrite(rest, 1, strlen(rest), out);
	if (fclose(out) != 0)
		out_of_memory();
	free(text);
	return result;
}

/* ---- escaping ---- */

static void
write_trusted(FILE *out, const char *text)
{
	char *complete = print_add_connection(text);

	fwrite(complete, 1, strlen(complete), out);
	free(complete);
}

/* Consumes the arguments of one conversion. */
static void
skip_arguments(const char *conversion, va_list *list)
{
	int types[ARGUMENTS_MAX];
	const size_t count = parse_printf_format(conversion, ARGUMENTS_MAX, types);

	for (size_t i = 0; i < count; i++) {
		if (types[i] == PA_STRING || types[i] == PA_POINTER)
			(void)va_arg(*list, const void *);
		else if (types[i] == PA_DOUBLE)
			(void)va_arg(*list, double);
		else if (types[i] & PA_FLAG_LONG_LONG)
			(void)va_arg(*list, long long);
		else if (types[i] & PA_FLAG_LONG)
			(void)va_arg(*list, long);
		else
			(void)va_arg(*list, int);
	}
}

static void
write_conversion(FILE *out, const char *conversion, va_list *list)
{
	va_list arguments;

	va_copy(arguments, *list);
	char *text = xvasprintf(conversion, arguments);
	va_end(arguments);
	skip_arguments(conversion, list);
	terminal_write(out, text, strlen(text), false);
	free(text);
}

int
print_vformat(FILE *out, const char *format, va_list list)
{
	va_list rest;
	char *text;
	size_t size;

	if (out != stdout && out != stderr)
		return vfprintf(out, format, list);

	FILE *buffer = xcheck(open_memstream(&text, &size));
	va_copy(rest, list);
	for (size_t len; *format; format += len) {
		len = *format == '%' ? 2 + strcspn(format + 1, CONVERSIONS) : strcspn(format, "%");
		char *piece = xstrndup(format, len);

		if (*format == '%')
			write_conversion(buffer, piece, &rest);
		else
			write_trusted(buffer, piece);
		free(piece);
	}
	va_end(rest);
	if (fclose(buffer) != 0)
		out_of_memory();

	/* A single write, so that the lines of parallel commands do not mix on standard error. */
	const bool written = fwrite(text, 1, size, out) == size;
	free(text);
	return written ? (int)size : -1;
}

int
print_format(FILE *out, const char *format, ...)
{
	va_list list;

	va_start(list, format);
	const int len = print_vformat(out, format, list);
	va_end(list);
	return len;
}

int
print_out(const char *format, ...)
{
	va_list list;

	va_start(list, format);
	const int len = print_vformat(stdout, format, list);
	va_end(list);
	return len;
}
