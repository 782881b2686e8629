/* SPDX-License-Identifier: Apache-2.0 */
/* zkq admin import: an export as a tree. */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/exit_codes.h"
#include "cli/common/cli.h"
#include "cli/common/task_info.h"

static const char *file;

static const struct option_row options[] = {
	{ .name = "file",
	    .argument = "FILE",
	    .kind = OPTION_TEXT,
	    .into = &file,
	    .help = "read from FILE; default: standard input" },
	{ 0 },
};

struct source {
	FILE *in;
	char *line;
	size_t room;
};

static const char *
next_line(void *context, size_t *len)
{
	struct source *source = context;
	ssize_t got = getline(&source->line, &source->room, source->in);

	if (got < 0)
		return NULL;
	*len = (size_t)got - (source->line[got - 1] == '\n');
	return source->line;
}

static void
print_import(const struct zkq_import_info *info)
{
	struct jsonout json;

	if (settings.json) {
		task_info_json_line(&json, "zkq.admin.import/1");
		jsonout_number(&json, "created", info->created - info->existed);
		jsonout_number(&json, "existed", info->existed);
		jsonout_number(&json, "tasks", info->tasks);
		jsonout_number(&json, "claimed", info->claimed);
		jsonout_number(&json, "inbox", info->inbox);
		jsonout_number(&json, "results", info->results);
		jsonout_number(&json, "dead", info->dead);
		jsonout_number(&json, "lost", info->lost);
		jsonout_number(&json, "ended", info->ended);
		jsonout_number(&json, "ephemerals", info->ephemerals);
		jsonout_number(&json, "strangers", info->strangers);
		jsonout_end(&json);
		return;
	}
	if (settings.quiet)
		return;
	printf("%lld znodes created: %lld task%s wait%s, %lld in inboxes, %lld results, %lld dead letters\n",
	    (long long)(info->created - info->existed), (long long)info->tasks, info->tasks == 1 ? "" : "s",
	    info->tasks == 1 ? "s" : "", (long long)info->inbox, (long long)info->results, (long long)info->dead);
	if (info->existed)
		printf("%lld were there already\n", (long long)info->existed);
	if (info->claimed)
		printf("%lld of the tasks had been given to a worker; they will run again from the start\n",
		    (long long)info->claimed);
	if (info->lost)
		printf("%lld had started and may start only once: they are lost\n", (long long)info->lost);
	if (info->strangers)
		printf("%lld znodes were not zkq's and are left out\n", (long long)info->strangers);
}

static int
fail_import(int error, const struct zkq_import_info *info)
{
	const char *name = file ? file : "standard input";

	if (error == ZKQ_EINVAL && info->line)
		return cli_fail(EXIT_DATA, "Invalid", NULL, true, "%s: line %lld: %s", name, (long long)info->line,
		    info->why);
	if (error == ZKQ_EINVAL && info->why[0])
		return cli_fail(EXIT_DATA, "Invalid", NULL, true, "%s: %s", name, info->why);
	if (error == ZKQ_EEXIST)
		return cli_fail(EXIT_NO, "Exists", NULL, true, "%s: %s", settings.root, info->why);
	if (error == ZKQ_ENOENT)
		return cli_fail(EXIT_NO, "NotFound", NULL, true, "cannot make %s: %s", settings.root, info->why);
	return cli_fail_error(error, NULL, info->why[0] ? info->why : NULL);
}

static int
import_from(struct source *source)
{
	struct zkq_import_info info;
	struct zkq *handle;
	int code = cli_open(&handle, true); /* one that is killed keeps dispatchers waiting until its session is over */

	if (code)
		return code;
	int error = zkq_import_sync(handle, 0, cli_reply_timeout(), next_line, source, &info);
	if (ferror(source->in))
		code = cli_fail_file(EXIT_IO, "read", file ? file : "standard input");
	else if (error != ZKQ_OK)
		code = fail_import(error, &info);
	else
		print_import(&info);
	zkq_close(handle);
	return code;
}

static int
cmd_admin_import(int argc, char **argv)
{
	struct source source = { .in = stdin };

	if (argc > 0)
		return cli_usage("'%s': this command takes no arguments; name the file with --file", argv[0]);
	if (file && strcmp(file, "-"))
		source.in = fopen(file, "re");
	if (!source.in)
		return cli_fail_file(EXIT_NO_INPUT, "open", file);
	int code = import_from(&source);
	if (source.in != stdin)
		fclose(source.in);
	free(source.line);
	return code;
}

const struct command command_admin_import = {
	.name = "admin import",
	.program = "zkq admin import",
	.about = "make a tree from an export",
	.usage = "zkq admin import [--file=FILE] [OPTIONS]",
	.options = options,
	.run = cmd_admin_import,
};
