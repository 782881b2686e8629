/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pages.c: the files of the console, openapi.json, and the overview as plain text.
 */
#include "config.h"

#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/terminal.h"
#include "base/words.h"
#include "core/util/alloc.h"
#include "web/handlers.h"
#include "web/routes.h"
#include "web/settings.h"

#define CONSOLE "/console/"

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

/*
 * Returns the contents of a file, or NULL after ending the exchange. name begins with a slash. Files are read for every
 * request, so that the console can be edited without a restart.
 */
static char *
read_file(struct exchange *exchange, const char *name, size_t *len)
{
	char *path = xasprintf("%s%s", settings.data_directory, name);
	const int fd = find_type(name) ? open(path, O_RDONLY | O_CLOEXEC) : -1;
	struct stat status;
	char *data = fd >= 0 && fstat(fd, &status) == 0 ? xcalloc((size_t)status.st_size + 1, 1) : NULL;

	if (data && read(fd, data, (size_t)status.st_size) == status.st_size) {
		*len = (size_t)status.st_size;
	} else {
		exchange_fail(exchange, "NotFound", "%.200s: no such file", name);
		free(data);
		data = NULL;
	}
	if (fd >= 0)
		close(fd);
	free(path);
	return data;
}

static void
send_file(struct exchange *exchange, const char *name, bool cacheable)
{
	size_t len;
	char *data = read_file(exchange, name, &len);

	if (!data)
		return;
	if (cacheable)
		http_header(exchange->http, "Cache-Control", "private, max-age=2592000, immutable");
	exchange_reply_as(exchange, 200, find_type(name), data, len);
	free(data);
}

/* Returns a number that changes whenever a file of the console does. Unlike an mtime, a ctime cannot be preserved. */
static uint64_t
find_version(void)
{
	char *path = xasprintf("%s" CONSOLE, settings.data_directory);
	DIR *directory = opendir(path);
	uint64_t version = 0;
	struct stat status;

	for (const struct dirent *entry; directory && (entry = readdir(directory));)
		if (entry->d_name[0] != '.' && fstatat(dirfd(directory), entry->d_name, &status, 0) == 0)
			version += (uint64_t)status.st_ctim.tv_sec * 1000000000 + (uint64_t)status.st_ctim.tv_nsec;
	if (directory)
		closedir(directory);
	free(path);
	return version;
}

/*
 * Inserts the version into the addresses of the files, so that browsers can cache them and still notice a change. The
 * addresses are relative, because a reverse proxy may serve the console below any path.
 */
void
serve_index(struct exchange *exchange)
{
	const uint64_t version = find_version();
	size_t len;
	char *html = read_file(exchange, CONSOLE "index.html", &len), *text;
	const char *rest = html;

	if (!html)
		return;
	FILE *out = xcheck(open_memstream(&text, &len));
	for (const char *found; (found = strstr(rest, CONSOLE)); rest = found + strlen(CONSOLE)) {
		fprintf(out, "%.*s.", (int)(found - rest), rest);
		for (const char *slash = exchange->route->path; (slash = strchr(slash + 1, '/'));)
			fputs("/..", out);
		fprintf(out, CONSOLE "%" PRIx64 "/", version);
	}
	fputs(rest, out);
	if (fclose(out) != 0)
		out_of_memory();
	exchange_reply_as(exchange, 200, find_type(".html"), text, len);
	free(text);
	free(html);
}

/* The overview is opened most, so the response names the modules that app.js would import one after the other. */
void
serve_overview(struct exchange *exchange)
{
	static const char *const modules[] = { "overview.js", "problems.js" };
	const uint64_t version = find_version();

	for (size_t i = 0; i < sizeof modules / sizeof *modules; i++) {
		char *link = xasprintf("<." CONSOLE "%" PRIx64 "/%s>; rel=modulepreload", version, modules[i]);

		http_header(exchange->http, "Link", link);
		free(link);
	}
	serve_index(exchange);
}

/* A tab that was opened before an upgrade asks for an old version. It gets the current file, but must not cache it. */
void
serve_console_file(struct exchange *exchange)
{
	const char *version = get_string(exchange->parameters, "version");
	char *name = xasprintf(CONSOLE "%s", get_string(exchange->parameters, "file"));

	send_file(exchange, name, version && strtoull(version, NULL, 16) == find_version());
	free(name);
}

void
serve_openapi(struct exchange *exchange)
{
	send_file(exchange, "/openapi.json", false);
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
	EACH_ITEM (word, words) {
		char *quoted = shell_quote(json_string_value(word));

		fputs(word_index ? " " : "      $ ", out);
		terminal_write(out, quoted, strlen(quoted), false);
		free(quoted);
	}
	if (json_array_size(words))
		putc('\n', out);
}

static void
print_section(FILE *out, const char *title, const char *template, const json_t *rows, int64_t more)
{
	if (json_array_size(rows))
		fprintf(out, "\n%s\n", title);
	EACH_ITEM (row, rows) {
		print_template(out, template, row);
		print_command(out, json_object_get(row, "command"));
	}
	if (more > 0)
		fprintf(out, "  and %lld more\n", (long long)more);
}

static void
on_overview(struct exchange *exchange, json_t *reply)
{
	const json_t *summary = json_object_get(reply, "summary"), *problems = json_object_get(reply, "problems");
	const int64_t count = get_count(summary, "problems");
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
	if (get_count(summary, "failed_unexamined") > 0)
		print_template(out, "More may have failed: {failed_unexamined} results have not been checked.\n",
		    summary);
	print_section(out, "Problems", "  {level}: {title}\n      {detail}\n", problems,
	    count - (int64_t)json_array_size(problems));
	print_section(out, "Running", "  {name} ({id}): {done} of {size} done, {running} running, {failed} failed\n",
	    json_object_get(reply, "running"), get_count(reply, "running_more"));
	print_section(out, "Waiting", "  {reason}: {count}, for example {id}\n", json_object_get(reply, "waiting"), 0);
	print_section(out, "Queues", "  {name}: {waiting} waiting, {running} running\n",
	    json_object_get(reply, "queues"), get_count(reply, "queues_more"));
	print_section(out, "Manual settings", "  {code} {subject} (by: {by}, since: {since}, reason: {reason})\n",
	    json_object_get(reply, "manual"), get_count(reply, "manual_more"));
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
