/* SPDX-License-Identifier: Apache-2.0 */
/* zkq prune: deletes files from the store. */
#include "config.h"

#include "base/size.h"
#include "cli/common/selector.h"

static int64_t unused_ms;
static bool dry_run;

static const struct option_row options[] = {
	SELECTOR_ROW('Q', "queue", "QUEUE", queue, "only this queue"),
	{ .name = "unused-for",
	    .argument = "TIME",
	    .kind = OPTION_TIME,
	    .into = &unused_ms,
	    .preset = "1h",
	    .last_wins = true,
	    .help = "keep what was written or asked for within this time" },
	{ .name = "dry-run", .kind = OPTION_FLAG, .into = &dry_run, .help = "only show how much would be deleted" },
	{ 0 },
};

static void
print_queue(const json_t *item)
{
	char size[SIZE_TEXT];

	if (settings.quiet)
		return;
	if (get_count(item, "versioned_bytes"))
		print_out(
		    "%s: %s no space, because the bucket keeps %s of removed files as old versions (see zkq-store(8))",
		    get_string(item, "queue"), dry_run ? "would free" : "freed",
		    size_short(get_count(item, "versioned_bytes"), size));
	else
		print_out("%s: %s %s", get_string(item, "queue"), dry_run ? "would delete" : "deleted",
		    size_short(get_count(item, "deleted_bytes"), size));
	if (get_count(item, "recent_bytes"))
		print_out("; kept %s that no task refers to, but that is recent (see --unused-for)",
		    size_short(get_count(item, "recent_bytes"), size));
	putchar('\n');
}

static int
cmd_prune(int argc, char **argv)
{
	json_auto_t *request = json_object();
	const int code = selector_request(argv, request);

	put_ms(request, "unused_seconds", unused_ms);
	put_bool(request, "dry_run", dry_run);
	if (code)
		return code;
	return cli_show("store.prune", json_incref(request), print_queue);
}

const struct command command_prune = {
	.name = "prune",
	.about = "free space in the file store",
	.usage = "zkq prune [OPTIONS] [ID...]",
	.everyday = "Options: queue unused-for dry-run",
	.examples = "zkq prune\n"
		    "zkq prune --queue=render --unused-for=0\n"
		    "zkq prune last",
	.notes = "Deletes the files that nothing refers to, and the files and output of the given ended tasks.",
	.options = options,
	.states = "done,cancelled,skipped," FAILED_STATES,
	.run = cmd_prune,
};
