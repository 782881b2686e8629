/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pages.c: the files of the console, openapi.json, and the overview as plain text.
 */
#include "config.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/terminal.h"
#include "core/util/alloc.h"
#include "web/handlers.h"
#include "web/routes.h"
#include "web/settings.h"

/* ---- files ---- */

static const struct {
	const char *extension, *type;
} types[] = {
	{ ".css", "text/css; charset=utf-8" },
	{ ".html", "text/html; charset=utf-8" },
	{ ".js", "text/javascript; charset=utf-8" },
	{ ".json", "application/json" },
	{ ".png", "image/png" },
	{ ".svg", "image/svg+xml" },
};

/* Returns the media type of a path that may be served, or NULL. */
static const char *
find_type(const char *name)
{
	const char *extension = strrchr(name, '.');

	for (size_t i = 0; extension && !strstr(name, "/.") && i < sizeof types / sizeof *types; i++)
		if (strcmp(extension, types[i].extension) == 0)
			return types[i].type;
	return NULL;
}

/* name begins with a slash. Files are read for every request, so that the console can be edited without a restart. */
static void
send_file(struct exchange *exchange, const char *name)
{
	char *path = xasprintf("%s%s", settings.data_directory, name);
	const char *type = find_type(name);
	const int fd = type ? open(path, O_RDONLY | O_CLOEXEC) : -1;
	struct stat status;
	char *data = fd >= 0 && fstat(fd, &status) == 0 ? xmalloc((size_t)status.st_size) : NULL;

	if (data && read(fd, data, (size_t)status.st_size) == status.st_size)
		exchange_reply_as(exchange, 200, type, data, (size_t)status.st_size);
	else
		exchange_fail(exchange, "NotFound", "%.200s: no such file", name);
	if (fd >= 0)
		close(fd);
	free(data);
	free(path);
}

void
serve_index(struct exchange *exchange)
{
	send_file(exchange, "/console/index.html");
}

void
serve_console_file(struct exchange *exchange)
{
	send_file(exchange, http_path(exchange->http));
}

void
serve_openapi(struct exchange *exchange)
{
	send_file(exchange, "/openapi.json");
}

/* ---- /plain ---- */

/* Text from the tree may contain escape sequences, and this page is read in terminals. */
static void
print_value(FILE *out, const json_t *value)
{
	const char *text = json_string_value(value);

	if (text)
		terminal_write(out, text, json_string_length(value), false);
	else if (json_is_number(value))
		fprintf(out, "%.15g", json_number_value(value));
	else
		fputs("-", out);
}

/* Prints a template, with each {NAME} replaced by that member of the object. */
static void
print_template(FILE *out, const char *template, const json_t *object)
{
	for (const char *open; (open = strchr(template, '{')); template = strchr(open, '}') + 1) {
		fwrite(template, 1, (size_t)(open - template), out);
		print_value(out, json_object_getn(object, open + 1, strcspn(open + 1, "}")));
	}
	fputs(template, out);
}

static void
print_command(FILE *out, const json_t *words)
{
	static const char unquoted[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_=.,:/@+";

	for (size_t i = 0; i < json_array_size(words); i++) {
		const char *word = json_string_value(json_array_get(words, i));
		const char *quote = *word && !word[strspn(word, unquoted)] ? "" : "'";

		fprintf(out, "%s%s", i ? " " : "      $ ", quote);
		for (size_t len; *word; word += len + (word[len] != '\0')) {
			len = strcspn(word, "'");
			terminal_write(out, word, len, false);
			fputs(word[len] ? "'\\''" : "", out);
		}
		fprintf(out, "%s%s", quote, i + 1 == json_array_size(words) ? "\n" : "");
	}
}

static void
print_section(FILE *out, const char *title, const char *template, const json_t *rows, int64_t more)
{
	if (json_array_size(rows))
		fprintf(out, "\n%s\n", title);
	for (size_t i = 0; i < json_array_size(rows); i++) {
		print_template(out, template, json_array_get(rows, i));
		print_command(out, json_object_get(json_array_get(rows, i), "command"));
	}
	if (more > 0)
		fprintf(out, "  and %lld more\n", (long long)more);
}

static void
on_overview(struct exchange *exchange, json_t *reply)
{
	const json_t *summary = json_object_get(reply, "summary"), *problems = json_object_get(reply, "problems");
	const int64_t count = get_int(summary, "problems", 0);
	char *text;
	size_t len;

	if (exchange_pass_error(exchange, reply))
		return;
	FILE *out = xcheck(open_memstream(&text, &len));
	if (count == 0)
		fputs("No problems.\n", out);
	else
		fprintf(out, "%lld %s attention.\n", (long long)count, count == 1 ? "problem needs" : "problems need");
	print_template(out,
	    "Leader: {leader}. Workers: {workers}. Slots in use: {slots_used} of {slots}.\n"
	    "Tasks: {running} running, {waiting} waiting, {held} held, {failed} failed in the last 24 hours.\n",
	    summary);
	print_section(out, "Problems", "  {level}: {title}\n      {detail}\n", problems,
	    count - (int64_t)json_array_size(problems));
	print_section(out, "Running", "  {name} ({id}): {done} of {size} done, {running} running, {failed} failed\n",
	    json_object_get(reply, "running"), get_int(reply, "running_more", 0));
	print_section(out, "Waiting", "  {reason}: {count}, for example {id}\n", json_object_get(reply, "waiting"), 0);
	print_section(out, "Queues", "  {name}: {waiting} waiting, {running} running, {dead} dead\n",
	    json_object_get(reply, "queues"), get_int(reply, "queues_more", 0));
	print_section(out, "Manual settings", "  {code} {subject} (by: {by}, since: {since}, reason: {reason})\n",
	    json_object_get(reply, "manual"), get_int(reply, "manual_more", 0));
	if (fclose(out) != 0)
		out_of_memory();
	exchange_reply_as(exchange, 200, "text/plain; charset=utf-8", text, len);
	free(text);
}

void
serve_plain(struct exchange *exchange)
{
	exchange_call(exchange, exchange->route->method, NULL, on_overview);
}
