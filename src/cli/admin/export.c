/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq admin export: writes the whole tree as JSON Lines.
 */
#include "config.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "cli/common/progress.h"
#include "core/util/alloc.h"

static const char *file;
static json_t *reply; /* borrowed from cli_try() */

static const struct option_row options[] = {
	{ .name = "file",
	    .argument = "FILE",
	    .kind = OPTION_TEXT,
	    .into = &file,
	    .help = "write to FILE (default: standard output)" },
	{ 0 },
};

struct sink {
	FILE *out;
	int error; /* the errno of the first write that failed */
};

static void
write_line(void *context, json_t *item)
{
	struct sink *sink = context;
	size_t len;

	if (progress_show(item) || sink->error)
		return;
	char *line = get_bytes(item, "line", &len);
	if (fwrite(line, 1, len, sink->out) != len || putc('\n', sink->out) == EOF)
		sink->error = errno;
	free(line);
}

static int
export_to(FILE *out)
{
	struct sink sink = { .out = out };

	settings.session_ms = LONG_SESSION_MS;
	const int error = cli_try("admin.export", progress_request(), write_line, &sink, &reply);
	progress_show(NULL);
	if (error != ZKQ_OK)
		return cli_report(reply);

	errno = sink.error;
	if (sink.error || fflush(out) != 0) /* main() reports an error of standard output */
		return out == stdout ? EXIT_OK : cli_fail_file(EXIT_IO, "write", file);
	if (!settings.quiet)
		cli_message("%lld znodes", get_count(reply, "znodes"));
	if (!settings.quiet && get_bool(reply, "has_store"))
		cli_message("the export does not include the file store; back up its directory or bucket separately");
	if (!get_count(reply, "omitted"))
		return EXIT_OK;

	cli_message(
	    "%lld could not be read and are missing: they need another access key (--auth-file), or are not trusted"
	    " (see 'zkq admin fsck')",
	    get_count(reply, "omitted"));
	return EXIT_NO;
}

/*
 * Rejects a target that is not a regular file: a directory cannot be replaced, and a device, socket or FIFO must not
 * be. Returns 0, or the exit code.
 */
static int
check_target(void)
{
	struct stat found;

	if (stat(file, &found) || S_ISREG(found.st_mode))
		return 0;
	return cli_fail(EXIT_NO_INPUT, "NoInput", NULL, true,
	    "cannot write %s: it is %s; give the name of a file, or - for standard output", file,
	    S_ISDIR(found.st_mode) ? "a directory" : "not a regular file");
}

/* The file gets its name only when it is complete. It is as secret as the tree, so only its owner may read it. */
static int
export_to_file(void)
{
	int code = check_target();

	if (code)
		return code;
	char *part = xasprintf("%s.part", file);

	/* Remove any old temporary file: reusing it would keep its owner, its mode, and readers that have it open. */
	unlink(part);
	int fd = open(part, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	FILE *out = fd < 0 ? NULL : fdopen(fd, "w");
	if (!out) {
		bool in_the_way = errno == EEXIST;

		code = cli_fail(EXIT_NO_INPUT, "NoInput", NULL, true, "cannot write %s: %s%s%s", file,
		    in_the_way ? part : "", in_the_way ? " is in the way: " : "", strerror(errno));
		free(part);
		return code;
	}

	code = export_to(out);
	const bool synced = fsync(fd) == 0;
	const bool closed = fclose(out) == 0;

	/* With EXIT_NO, some znodes are missing, but the export is still worth keeping. */
	if ((code == EXIT_OK || code == EXIT_NO) && (!synced || !closed || rename(part, file) != 0))
		code = cli_fail_file(EXIT_IO, "write", file);
	if (code && code != EXIT_NO)
		unlink(part);
	else if (cli_sync_parent(file) != 0)
		code = EXIT_IO;
	else if (settings.json && !json_object_get(reply, "error"))
		cli_print_json(reply);
	free(part);
	return code;
}

static int
cmd_admin_export(int argc, char **argv)
{
	if (!file || strcmp(file, "-") == 0)
		return export_to(stdout);
	return export_to_file();
}

const struct command command_admin_export = {
	.name = "admin export",
	.about = "write a backup of all tasks and settings as JSON lines",
	.usage = "zkq admin export [--file=FILE] [OPTIONS]",
	.examples = "zkq admin export --file=backup.jsonl",
	.options = options,
	.reads = true,
	.operand = "",
	.run = cmd_admin_export,
};
