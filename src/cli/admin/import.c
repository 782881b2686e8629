/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq admin import: restores a tree from an export.
 */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/exit_codes.h"
#include "cli/admin/key.h"
#include "cli/common/call.h"
#include "cli/common/line_reader.h"
#include "core/util/alloc.h"

#define LINE_BYTES_MAX (64 * 1024 * 1024) /* far more than a znode takes, even with escapes */

static const char *file;

static const struct option_row options[] = {
	{ .name = "file",
	    .argument = "FILE",
	    .kind = OPTION_TEXT,
	    .into = &file,
	    .help = "read from FILE (default: standard input)" },
	{ 0 },
};

static const struct option_hint hints[] = {
	{ "merge", "merging was removed; import into an empty root (--root)" },
	{ 0 },
};

/* Returns 0, or the exit code after printing an error. The whole input has no limit, so that every backup opens. */
static int
read_lines(FILE *in, const char *name, json_t *lines)
{
	struct line_input line = { .in = in, .name = name, .text = xmalloc(LINE_BYTES_MAX), .size = LINE_BYTES_MAX };
	int code = EXIT_OK;

	while (code == EXIT_OK && line_reader_next(&line, &code) > 0) {
		json_t *text = json_stringn(line.text, line.len);

		if (text)
			add_value(lines, text);
		else
			code = line_reader_fail(&line, "invalid UTF-8");
	}
	free(line.text);
	return code;
}

static void
print_count(const json_t *reply, const char *key, const char *text)
{
	if (get_count(reply, key))
		print_out("%lld %s\n", get_count(reply, key), text);
}

static void
print_summary(const json_t *reply)
{
	const long long tasks = get_count(reply, "tasks");

	print_out("%lld znodes created: %lld %s, %lld in inboxes, %lld results\n", get_count(reply, "created"), tasks,
	    tasks == 1 ? "task waiting" : "tasks waiting", get_count(reply, "inbox"), get_count(reply, "results"));
	print_count(reply, "existed", "already existed");
	print_count(reply, "claimed", "of the tasks had been assigned to a worker; they will run again from the start");
	print_count(reply, "lost", "at-most-once tasks had already started; they end as lost");
	print_count(reply, "foreign_znodes", "znodes do not belong to zkq and were skipped");
	print_count(reply, "oversized", "znodes had more data than zkq ever writes, and were created without it");
}

static int
cmd_admin_import(int argc, char **argv)
{
	const bool from_file = file && strcmp(file, "-") != 0;
	const char *name = from_file ? file : "standard input";
	json_t *reply;

	if (argc > 0)
		return cli_usage("'%s': this command takes no arguments; name the file with --file", argv[0]);
	FILE *in = from_file ? fopen(file, "re") : stdin;
	if (!in)
		return cli_fail_file(EXIT_NO_INPUT, "open", file);

	json_t *request = json_object();
	const int code = read_lines(in, name, put_value(request, "lines", json_array()));
	if (in != stdin)
		fclose(in);
	if (code != EXIT_OK) {
		json_decref(request);
		return code;
	}

	/* Use the normal session timeout, because a killed import blocks the dispatchers until its session expires. */
	const int error = cli_try("admin.import", request, NULL, NULL, &reply);
	if (error == ZKQ_EINVAL)
		return cli_fail(EXIT_DATA, "Invalid", NULL, true, "%s: %s", name,
		    print_advice(get_string(json_object_get(reply, "error"), "message")));
	if (error != ZKQ_OK)
		return cli_report(reply);
	if (settings.json)
		cli_print_json(reply);
	else if (!settings.quiet)
		print_summary(reply);
	return key_secure_import();
}

const struct command command_admin_import = {
	.name = "admin import",
	.about = "restore a backup into an empty root",
	.usage = "zkq admin import [--file=FILE] [OPTIONS]",
	.examples = "zkq admin import --root=/zkq-copy --file=backup.jsonl",
	.options = options,
	.hints = hints,
	.run = cmd_admin_import,
};
