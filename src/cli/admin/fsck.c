/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq admin fsck: checks the tree for inconsistencies, and repairs them.
 */
#include "config.h"

#include <stdio.h>
#include <string.h>

#include "base/exit_codes.h"
#include "base/words.h"
#include "cli/common/progress.h"

static const char *unwanted;
static bool repair;

static const struct option_row options[] = {
	{ .name = "repair", .kind = OPTION_FLAG, .into = &repair, .help = "repair what can be repaired safely" },
	{ .name = "delete",
	    .argument = "PATH",
	    .kind = OPTION_TEXT,
	    .into = &unwanted,
	    .help = "delete the irreparable znodes at or below PATH" },
	{ 0 },
};

/*
 * Prints the remedy of a finding. A zkq command is completed with the options that select the checked tree, so that it
 * can be pasted.
 */
static void
print_remedy(const char *next)
{
	static const char own[] = "zkq admin fsck ";
	char tree[CLI_DAEMON_OPTIONS];

	if (has_prefix(next, own)) {
		print_out("%s%s ", own, cli_daemon_options(tree));
		terminal_print(next + strlen(own));
		return;
	}

	terminal_print(next);
	if (has_prefix(next, "zkq "))
		print_out(" %s", cli_daemon_options(tree));
}

static void
print_finding(void *context, json_t *item)
{
	if (progress_show(item) || (settings.quiet && !has_string(item, "level", "error")))
		return;
	print_out("%-9s", get_string(item, "level"));
	terminal_print(get_string(item, "path"));
	print_out(": ");
	terminal_print(get_string(item, "value"));
	if (has_string(item, "level", "repaired"))
		print_out(": ");
	else
		print_out("\n         -> ");
	print_remedy(get_string(item, "next"));
	putchar('\n');
}

static void
print_summary(const json_t *reply)
{
	const long long errors = get_count(reply, "errors");
	const long long notes = get_count(reply, "notes");

	print_out("%lld znodes, %lld live tasks, %lld claims, %lld results: ", get_count(reply, "znodes"),
	    get_count(reply, "tasks"), get_count(reply, "claims"), get_count(reply, "results"));
	if (get_count(reply, "repaired"))
		print_out("%lld repaired, ", get_count(reply, "repaired"));
	print_out("%lld error%s, %lld note%s\n", errors, plural(errors), notes, plural(notes));
}

static int
cmd_admin_fsck(int argc, char **argv)
{
	json_t *request = progress_request();
	json_t *reply;

	put_bool(request, "repair", repair);
	put_string(request, "delete", unwanted);
	settings.session_ms = LONG_SESSION_MS;
	const int error = cli_try("admin.fsck", request, settings.json ? NULL : print_finding, NULL, &reply);
	progress_show(NULL);
	if (error != ZKQ_OK)
		return cli_report(reply);
	if (settings.json)
		cli_print_json(reply);
	else if (!settings.quiet)
		print_summary(reply);
	if (get_count(reply, "unrepaired"))
		cli_message(
		    "%lld of the requested repairs failed; check the ACLs of the znodes that are still reported",
		    get_count(reply, "unrepaired"));
	else if (unwanted && !get_count(reply, "deleted"))
		cli_message("%s: nothing was deleted: fsck found no irreparable znode at or below this path", unwanted);
	else if (!get_count(reply, "errors"))
		return EXIT_OK;
	return EXIT_NO;
}

const struct command command_admin_fsck = {
	.name = "admin fsck",
	.about = "check the data in ZooKeeper, and optionally repair it",
	.usage = "zkq admin fsck [--repair] [--delete=PATH] [OPTIONS]",
	.examples = "zkq admin fsck\n"
		    "zkq admin fsck --repair",
	.options = options,
	.operand = "",
	.run = cmd_admin_fsck,
};
