/* SPDX-License-Identifier: Apache-2.0 */
/* zkq doctor: examines the cluster, and reports each problem with its remedy. */
#include "config.h"

#include <assert.h>
#include <string.h>

#include "base/exit_codes.h"
#include "base/words.h"
#include "cli/common/call.h"
#include "cli/common/task_view.h"

static bool dry_run;

static const struct option_row rows[] = {
	{ .name = "dry-run",
	    .kind = OPTION_FLAG,
	    .into = &dry_run,
	    .help = "only read; do not check permissions and clocks" },
	{ 0 },
};

static const struct option_hint hints[] = { { "no-write", "--dry-run only reads" }, { 0 } };

#define COLUMNS 4
static const struct table_column columns[COLUMNS] = {
	{ .title = "QUEUE", .least = 12 },
	{ .title = "MAY SUBMIT", .least = 12 },
	{ .title = "TASKS RUN AS", .least = 12 },
	{ .title = "ON WORKERS" },
};

static void
add_access(struct table *table, const json_t *values)
{
	const json_t *names = json_object_get(values, "workers");
	const size_t count = json_array_size(names);
	const char *user = get_string(values, "user");
	char workers[512] = "";

	if (count > 1)
		snprintf(workers, sizeof workers, "%zu: ", count);

	EACH_ITEM (name, names)
		append_format(workers, sizeof workers, name_index ? ", " : "", "%s", json_string_value(name));
	if (user && !*user)
		user = "the worker's user";

	const char *cells[COLUMNS] = { get_string(values, "queue"), get_string(values, "submitters"), user,
		count ? workers : "none" };
	table_row(table, cells);
}

/* Prints the findings with the code "Access" that begin at index as a table. Returns the index of the last one. */
static size_t
print_access(const json_t *findings, size_t index)
{
	struct table *table = table_new(columns, COLUMNS);

	while (has_string(json_array_get(findings, index), "code", "Access"))
		add_access(table, json_object_get(json_array_get(findings, index++), "values"));
	putchar('\n');
	table_print(table, stdout, true, terminal_color(stdout, settings.color), terminal_columns(stdout));
	putchar('\n');
	table_free(table);
	return index - 1;
}

static int
color_of(const char *level)
{
	if (strcmp(level, "ok") == 0)
		return SGR_GREEN;
	if (strcmp(level, "note") == 0)
		return SGR_CYAN;
	return strcmp(level, "warning") == 0 ? SGR_YELLOW : SGR_RED;
}

/* Removes the later findings that repeat the one at index for another object. Returns their number. */
static int
remove_repetitions(json_t *findings, size_t index)
{
	const json_t *finding = json_array_get(findings, index);
	int count = 0;

	assert(finding);
	if (has_string(finding, "check", "problems"))
		return 0;

	for (size_t i = json_array_size(findings) - 1; i > index; i--) {
		const json_t *other = json_array_get(findings, i);

		if (has_string(other, "value", get_string(finding, "value")) &&
		    has_string(other, "code", get_string(finding, "code"))) {
			json_array_remove(findings, i);
			count++;
		}
	}
	return count;
}

static void
print_finding(const json_t *finding, int others)
{
	const char *level = get_string(finding, "level");

	wrap_begin(9);
	if (terminal_color(stdout, settings.color))
		print_out("\033[%dm%-9s\033[0m", color_of(level), level);
	else
		print_out("%-9s", level);
	terminal_print(get_string(finding, "object"));
	if (others)
		print_out(" and %d more", others);
	print_out(": ");
	terminal_print(get_string(finding, "value"));
	if (get_string(finding, "next")) {
		char *next = print_add_connection(get_string(finding, "next"));

		print_out("\n         -> ");
		terminal_print(next);
		free(next);
	}
	putchar('\n');
	wrap_end();
}

/*
 * Large logs are only a note, because zkq does not know the size of the disk. A full disk stops the server, though, so
 * that note is important, and so is the one that the logs are unchecked. The latter would make cron send mail about a
 * healthy cluster, so --quiet omits it. The same holds for the note that local users can bypass the access key.
 */
static bool
is_important(const json_t *finding)
{
	if (has_any(finding, "code", "ServerDetailsDenied QuorumPortsLocal"))
		return !settings.quiet;
	return !has_any(finding, "level", "ok note") || has_string(finding, "code", "LogsLarge");
}

/* Without --verbose, prints only the important findings, and removes their repetitions from findings. */
static void
print_findings(json_t *findings)
{
	for (size_t i = 0; i < json_array_size(findings); i++) {
		const json_t *finding = json_array_get(findings, i);

		if (!is_important(finding) && !settings.verbose)
			continue;
		if (has_string(finding, "code", "Access"))
			i = print_access(findings, i);
		else if (settings.verbose)
			print_finding(finding, 0);
		else
			print_finding(finding, remove_repetitions(findings, i));
	}
}

static int
choose_exit_code(const json_t *reply)
{
	int code = get_count(reply, "errors") ? EXIT_NO : EXIT_OK;

	EACH_ITEM (finding, json_object_get(reply, "items")) {
		if (has_string(finding, "code", "NoSession"))
			code = EXIT_UNAVAILABLE;
		else if (has_any(finding, "code", "SaslRequired KerberosFailed"))
			code = EXIT_CONFIG;
	}
	return code;
}

/* Counts the entries that print_findings() has left, in which repetitions are merged. */
static void
print_totals(const json_t *findings)
{
	long long errors = 0, warnings = 0, notes = 0;

	EACH_ITEM (finding, findings) {
		errors += has_string(finding, "level", "error");
		warnings += has_string(finding, "level", "warning");
		notes += has_string(finding, "level", "note");
	}
	print_out("%lld error%s, %lld warning%s, %lld note%s%s\n", errors, plural(errors), warnings, plural(warnings),
	    notes, plural(notes), settings.verbose ? "" : "; --verbose shows all checks");
}

static int
cmd_doctor(int argc, char **argv)
{
	json_t *reply;
	const int error = cli_try("cluster.doctor", json_pack("{sb}", "dry_run", dry_run), NULL, NULL, &reply);

	if (!settings.json)
		print_findings(json_object_get(reply, "items"));
	if (error != ZKQ_OK)
		return cli_report(reply);
	if (settings.json)
		cli_print_json(reply);
	else if (!settings.quiet)
		print_totals(json_object_get(reply, "items"));
	return choose_exit_code(reply);
}

const struct command command_doctor = {
	.name = "doctor",
	.about = "diagnose problems of the cluster and suggest fixes",
	.usage = "zkq doctor [--dry-run] [OPTIONS]",
	.everyday = "Options: dry-run json verbose",
	.examples = "zkq doctor",
	.options = rows,
	.hints = hints,
	.reads = true,
	.operand = "",
	.run = cmd_doctor,
};
