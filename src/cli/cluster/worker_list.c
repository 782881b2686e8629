/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq worker list and show: print the state of workers.
 *
 * Both commands format an item of worker.list into the cells of struct item_table. A field without a cell shows the
 * member of the item itself.
 */
#include "config.h"

#include <string.h>

#include "base/duration.h"
#include "base/exit_codes.h"
#include "base/size.h"
#include "cli/common/task_view.h"

static bool with_down;

static const struct option_row list_options[] = {
	{ .letter = 'a',
	    .name = "all",
	    .kind = OPTION_FLAG,
	    .into = &with_down,
	    .help = "include workers that stopped in the last 7 days" },
	{ 0 },
};

static const struct table_column columns[] = {
	{ .title = "WORKER", .field = "name" },
	{ .title = "STATE", .field = "state" },
	{ .title = "SLOTS", .field = "slots", .right = true },
	{ .title = "CLAIMS", .field = "claims", .right = true, .drop = 8 },
	{ .title = "LOAD", .field = "load", .right = true, .drop = 6 },
	{ .title = "MEM", .field = "mem", .right = true, .drop = 4 },
	{ .title = "DISK FREE", .field = "disk", .right = true, .drop = 5 },
	{ .title = "REPORTED", .field = "reported", .right = true, .drop = 7 },
	{ .title = "AGE", .field = "age", .right = true, .drop = 3 },
	{ .title = "VERSION", .field = "version", .drop = 1 },
	{ .title = "HOST", .field = "host", .drop = 2 },
	{ .title = "QUEUES", .field = "queues" },
	{ .title = "NOTE", .field = "note" },
	{ .title = "LOG", .field = "log", .extra = true },
	{ .title = "RESOURCES", .field = "resources", .extra = true },
	{ .title = "LABELS", .field = "labels", .extra = true },
};

/* Appends text to the member of cells, after the separator unless the member is new. */
static void
append(json_t *cells, const char *key, const char *separator, const char *text)
{
	const char *before = get_string(cells, key);

	if (!text)
		text = "";
	if (before)
		put_format(cells, key, "%s%s%s", before, separator, text);
	else
		put_format(cells, key, "%s", text);
}

/* Sets "resources" to "gpu 0/2, mem 3.0 GiB/12 GiB", and "note" to those that are in use. */
static void
format_resources(const json_t *worker, json_t *cells)
{
	const char *name;
	json_t *resource;

	json_object_foreach (json_object_get(worker, "resources"), name, resource) {
		const double all = get_real(resource, "all");
		const double used = all - get_real(resource, "free");
		char text[128], sizes[2][SIZE_TEXT];

		if (strcmp(name, "mem") == 0)
			snprintf(text, sizeof text, "mem %s/%s", size_short(used > 0 ? (uint64_t)used : 0, sizes[0]),
			    size_short((uint64_t)all, sizes[1]));
		else
			snprintf(text, sizeof text, "%s %g/%g", name, used, all);
		append(cells, "resources", ", ", text);
		if (used > 0)
			append(cells, "note", ", ", text);
	}
}

/* Sets "queues" to "default,render", "users" to the user of each queue, and "labels" to "ssd,zone=eu". */
static void
format_lists(const json_t *worker, json_t *cells)
{
	const char *name;
	json_t *value;
	size_t i;

	json_array_foreach (json_object_get(worker, "queues"), i, value)
		append(cells, "queues", ",", json_string_value(value));

	json_object_foreach (json_object_get(worker, "users"), name, value)
		append(cells, "users", ",", json_string_value(value));

	json_object_foreach (json_object_get(worker, "labels"), name, value) {
		append(cells, "labels", ",", name);
		if (json_string_length(value))
			append(cells, "labels", "=", json_string_value(value));
	}
}

static void
format_drain(const json_t *drain, json_t *cells)
{
	char age[32];

	put_format(cells, "note", "drained %s ago by %s", cli_format_age(get_time(drain, "since"), age),
	    get_string_or(drain, "by", "an unknown user"));
	if (get_string(drain, "reason"))
		append(cells, "note", ": ", get_string(drain, "reason"));
	if (has_string(drain, "then", "exit"))
		append(cells, "note", "; ", "then it exits");
}

/* Sets "note" if there is a reason why the worker takes no tasks, or a warning. */
static void
format_note(const json_t *worker, json_t *cells)
{
	const json_t *drain = json_object_get(worker, "drain");
	const char *unhealthy_reason = get_string(worker, "unhealthy_reason");
	const int64_t claims = get_count(worker, "claims");
	const int64_t lost_after_ms = get_ms(worker, "lost_after_seconds", 0);
	const bool lost = has_string(worker, "state", "lost");
	char time[32];

	if (lost && unhealthy_reason)
		put_format(cells, "note", "%s: its tasks are not reassigned", unhealthy_reason);
	else if (lost && claims && lost_after_ms)
		put_format(cells, "note", "session ended; its %lld task%s to other workers after %s", (long long)claims,
		    claims == 1 ? " goes" : "s go", duration_short(lost_after_ms, time));
	else if (lost)
		put_string(cells, "note", "session ended");
	else if (drain)
		format_drain(drain, cells);
	else if (has_string(worker, "state", "draining"))
		put_string(cells, "note", "takes no new tasks");
	else if (unhealthy_reason)
		put_format(cells, "note", "%s: takes no new tasks", unhealthy_reason);
	else if (get_string(worker, "failing"))
		put_format(cells, "note", "tasks of queue %s keep failing here", get_string(worker, "failing"));
	else if (get_string(worker, "unserved"))
		put_format(cells, "note", "does not serve %s", get_string(worker, "unserved"));
}

static bool
is_stopped(const json_t *worker)
{
	return has_any(worker, "state", "absent down");
}

static void
format_worker(const json_t *worker, json_t *cells)
{
	const int64_t memory = get_count(worker, "mem_total_bytes");
	const int64_t disk = get_count(worker, "disk_free_bytes");
	char text[32];

	format_resources(worker, cells);
	format_lists(worker, cells);
	format_note(worker, cells);
	if (!get_string(cells, "note"))
		put_string(cells, "note", "");
	if (json_object_get(worker, "reported_seconds"))
		put_string(cells, "reported", duration_age(get_ms(worker, "reported_seconds", 0), text));
	put_string(cells, "age", cli_format_age(get_time(worker, "since"), text));
	if (has_string(worker, "state", "lost") || is_stopped(worker)) {
		put_int(cells, "color", has_string(worker, "state", "absent") ? SGR_NONE : SGR_RED);
		put_value(cells, "slots", json_null());
		return;
	}

	put_int(cells, "color", has_string(worker, "state", "up") ? SGR_GREEN : SGR_YELLOW);
	put_format(cells, "slots", "%g/%g", get_real(worker, "slots_used"), get_real(worker, "slots"));
	if (json_object_get(worker, "load1"))
		put_format(cells, "load", "%.1f", get_real(worker, "load1"));
	if (memory)
		put_format(cells, "mem", "%.0f%%", 100 - 100 * get_real(worker, "mem_free_bytes") / (double)memory);
	if (disk)
		put_string(cells, "disk", size_short((uint64_t)disk, text));
}

/* These get no rows, because scripts take the list for the workers that are present. */
static void
mention_down_workers(void)
{
	const char *first = NULL;
	json_t *reply;
	int count = 0;

	if (cli_try("worker.list", json_pack("{sb}", "all", true), NULL, NULL, &reply) != ZKQ_OK)
		return;
	EACH_ITEM (worker, json_object_get(reply, "items"))
		if (has_string(worker, "state", "down") && count++ == 0)
			first = get_string(worker, "name");
	fflush(stdout);
	if (count == 1)
		cli_message("%s is down; see 'zkq worker list --all'", first);
	else if (count > 1)
		cli_message("%s and %d more are down; see 'zkq worker list --all'", first, count - 1);
}

static int
cmd_worker_list(int argc, char **argv)
{
	char daemon[CLI_DAEMON_OPTIONS], empty[CLI_DAEMON_OPTIONS + 64];
	const struct item_table layout = { columns, sizeof columns / sizeof *columns, format_worker, empty };

	snprintf(empty, sizeof empty, "no workers yet; on a worker's host: zkq-worker %s", cli_daemon_options(daemon));
	const int code = cli_list("worker.list", json_pack("{sb}", "all", with_down), &layout);

	if (code == EXIT_OK && !with_down && !settings.json && !settings.quiet && !settings.no_header)
		mention_down_workers();
	return code;
}

static void
print_worker(const json_t *worker)
{
	static const struct {
		const char *label, *field;
	} lines[] = { { "Worker", "name" }, { "State", "state" }, { "Note", "note" }, { "Host", "host" },
		{ "Version", "version" }, { "Since", "since" }, { "Queues", "queues" }, { "Users", "users" },
		{ "Unserved", "unserved" }, { "Warning", "unenforced" }, { "Labels", "labels" },
		{ "Features", "features" }, { "Resources", "resources" }, { "Output", "log" }, { "Slots", "slots" },
		{ "Load", "load" }, { "Memory", "mem" }, { "Disk", "disk" }, { "Reported", "reported" },
		{ "Claims", "claims" } };

	json_t *cells = json_object();
	char text[2][32];

	format_worker(worker, cells);
	if (get_time(worker, "since"))
		put_string(cells, "since", cli_format_time(get_time(worker, "since"), text[0]));
	if (get_string(cells, "mem"))
		put_format(cells, "mem", "%s of %s free",
		    size_short((uint64_t)get_count(worker, "mem_free_bytes"), text[0]),
		    size_short((uint64_t)get_count(worker, "mem_total_bytes"), text[1]));
	if (get_string(cells, "disk"))
		append(cells, "disk", " ", "free");
	if (get_string(cells, "reported"))
		append(cells, "reported", " ", "ago");
	if (!is_stopped(worker)) {
		put_format(cells, "slots", "%g of %g in use", get_real(worker, "slots_used"),
		    get_real(worker, "slots"));
		put_format(cells, "claims", "%.0f assigned; see 'zkq status -W %s'", get_real(worker, "claims"),
		    get_string(worker, "name"));
	}

	for (size_t i = 0; i < sizeof lines / sizeof *lines; i++) {
		const char *value = get_string_or(cells, lines[i].field, get_string(worker, lines[i].field));

		if (!value || !*value)
			continue;
		print_out("%-10s", lines[i].label);
		terminal_print(value);
		putchar('\n');
	}
	json_decref(cells);
}

static int
cmd_worker_show(int argc, char **argv)
{
	/* A lost incarnation can be listed beside the current one. */
	return cli_show("worker.list", cli_request("worker", argv[0]), print_worker);
}

const struct command command_worker_show = {
	.name = "worker show",
	.about = "show the details of a worker",
	.usage = "zkq worker show [OPTIONS] WORKER",
	.everyday = "Options: json",
	.examples = "zkq worker show node07",
	.reads = true,
	.operand = "worker",
	.run = cmd_worker_show,
};

const struct command command_worker_list = {
	.name = "worker list",
	.about = "list workers with their state, slots and load",
	.usage = "zkq worker list [OPTIONS]",
	.everyday = "Options: all output json",
	.examples = "zkq worker list\n"
		    "zkq worker list -o name,state",
	.options = list_options,
	.reads = true,
	.columns = columns,
	.column_count = sizeof columns / sizeof *columns,
	.operand = "",
	.run = cmd_worker_list,
};
