/* SPDX-License-Identifier: Apache-2.0 */
/* zkq simulate: what would become of a workload, with each policy. */
#include "config.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/duration.h"
#include "base/exit_codes.h"
#include "cli/common/cli.h"
#include "cli/common/listing.h"
#include "cli/common/task_info.h"
#include "core/util/alloc.h"

static const char *workers_file, *tasks_file, *policy;
static int seed;

static const struct option_row rows[] = {
	{ .name = "workers",
	    .argument = "FILE",
	    .kind = OPTION_TEXT,
	    .into = &workers_file,
	    .help = "the workers, one JSON object per line" },
	{ .name = "tasks",
	    .argument = "FILE",
	    .kind = OPTION_TEXT,
	    .into = &tasks_file,
	    .help = "the tasks, one JSON object per line; '-' is standard input" },
	{ .name = "policy",
	    .argument = "NAME",
	    .kind = OPTION_TEXT,
	    .into = &policy,
	    .preset = "all",
	    .help = "how to choose a worker for a task: see zkq-queue(1)" },
	{ .name = "seed",
	    .argument = "N",
	    .kind = OPTION_NUMBER,
	    .into = &seed,
	    .preset = "1",
	    .min = 0,
	    .max = 2147483647,
	    .help = "start value for policies that choose at random" },
	{ 0 },
};

static const struct table_column columns[] = {
	{ .title = "POLICY", .field = "policy" },
	{ .title = "MAKESPAN", .field = "makespan", .right = true },
	{ .title = "BOUND", .field = "bound", .right = true },
	{ .title = "WAIT 50%", .field = "wait", .right = true },
	{ .title = "WAIT 95%", .field = "wait95", .right = true },
	{ .title = "USED", .field = "used", .right = true },
	{ .title = "IMBALANCE", .field = "imbalance", .right = true },
};
#define COLUMNS ((int)(sizeof columns / sizeof columns[0]))

static struct listing listing;
static struct zkq_misfit *misfits; /* their texts, too, are kept */
static int misfit_count;

/* The whole file as text; NULL after having said why not: *code. */
static char *
read_text(const char *name, int *code)
{
	FILE *file = strcmp(name, "-") == 0 ? stdin : fopen(name, "r");
	size_t len = 0, room = 65536, got;
	char *text = file ? xcalloc(1, room) : NULL;

	while (file && (got = fread(text + len, 1, room - len - 1, file)) > 0) {
		len += got;
		if (room - len < 2)
			text = xreallocarray(text, room *= 2, 1);
	}
	if (!file || ferror(file)) {
		*code = cli_fail(file ? EXIT_IO : EXIT_NO_INPUT, "IO", NULL, true, "cannot read %s: %s", name,
		    strerror(errno));
		free(text);
		text = NULL;
	} else {
		text[len] = '\0';
		if (strlen(text) < len) {
			*code = cli_fail(EXIT_DATA, "Invalid", NULL, false, "%s: holds a NUL byte", name);
			free(text);
			text = NULL;
		}
	}
	if (file && file != stdin)
		fclose(file);
	return text;
}

static void
on_result(void *context, const struct zkq_simulated *one)
{
	const int64_t times[] = { one->makespan_ms, one->bound_ms, one->wait_median_ms, one->wait_p95_ms };
	char text[4][32], used[16], imbalance[16];

	if (settings.json) {
		struct jsonout *json = &listing.json;

		jsonout_object(json, NULL);
		jsonout_string(json, "policy", one->policy);
		jsonout_seconds(json, "makespan_seconds", one->makespan_ms);
		jsonout_seconds(json, "bound_seconds", one->bound_ms);
		jsonout_seconds(json, "wait_median_seconds", one->wait_median_ms);
		jsonout_seconds(json, "wait_p95_seconds", one->wait_p95_ms);
		jsonout_seconds(json, "wait_max_seconds", one->wait_max_ms);
		jsonout_real(json, "utilisation", one->utilisation);
		jsonout_real(json, "imbalance", one->imbalance);
		jsonout_number(json, "started", one->started);
		jsonout_number(json, "never", one->never);
		jsonout_end(json);
		return;
	}
	for (int i = 0; i < 4; i++)
		snprintf(text[i], sizeof text[i], "%.1fs", (double)times[i] / 1000);
	snprintf(used, sizeof used, "%.0f%%", one->utilisation * 100);
	snprintf(imbalance, sizeof imbalance, "%.2f", one->imbalance);
	table_row(listing.table,
	    (const char *[COLUMNS]){ one->policy, text[0], text[1], text[2], text[3], used, imbalance });
}

static void
keep_misfit(void *context, const struct zkq_misfit *misfit)
{
	misfits = xreallocarray(misfits, (size_t)misfit_count + 1, sizeof *misfits);
	misfits[misfit_count] = *misfit;
	misfits[misfit_count].worker = xstrdup(misfit->worker);
	misfits[misfit_count].reason = xstrdup(misfit->reason);
	misfits[misfit_count++].lacks = xstrdup(misfit->lacks);
}

static void
misfits_json(struct jsonout *json)
{
	jsonout_array(json, "never");
	for (int i = 0; i < misfit_count; i++) {
		jsonout_object(json, NULL);
		jsonout_number(json, "line", misfits[i].line);
		jsonout_number(json, "tasks", misfits[i].tasks);
		jsonout_string(json, "worker", misfits[i].worker);
		jsonout_string(json, "reason", misfits[i].reason);
		jsonout_string(json, "lacks", misfits[i].lacks);
		jsonout_end(json);
	}
	jsonout_end(json);
}

/* "tasks.jsonl:3: 20 tasks never start: NoMatch: gpu: has 1, needs 2 (node-4)" */
static void
print_misfits(void)
{
	for (int i = 0; i < misfit_count; i++) {
		const struct zkq_misfit *one = &misfits[i];

		cli_message("%s:%d: %d task%s never start%s: %s%s%s%s%s%s", tasks_file, one->line, one->tasks,
		    one->tasks == 1 ? "" : "s", one->tasks == 1 ? "s" : "", one->reason, one->lacks ? ": " : "",
		    one->lacks ? one->lacks : "", one->worker ? " (" : "", one->worker ? one->worker : "",
		    one->worker ? ")" : "");
	}
}

static void
free_misfits(void)
{
	for (int i = 0; i < misfit_count; i++) {
		free((void *)misfits[i].worker);
		free((void *)misfits[i].reason);
		free((void *)misfits[i].lacks);
	}
	free(misfits);
}

static int
run_simulation(const char *workers, const char *tasks)
{
	const struct zkq_simulate_options options = { .size = sizeof options,
		.workers = workers,
		.tasks = tasks,
		.policy = strcmp(policy, "all") ? policy : NULL,
		.seed = (uint64_t)seed };
	int line, code = listing_begin(&listing, "zkq.simulate/1", columns, COLUMNS);
	char *wrong;

	if (code)
		return code;
	int error = zkq_simulate(&options, on_result, keep_misfit, NULL, &line, &wrong);
	listing_rows(&listing, error == ZKQ_OK);
	if (settings.json && error == ZKQ_OK)
		misfits_json(&listing.json);
	listing_end(&listing, error == ZKQ_OK);
	if (wrong)
		code = cli_fail(EXIT_DATA, "Invalid", NULL, false, "%s:%d: %s", line < 0 ? workers_file : tasks_file,
		    line < 0 ? -line : line, wrong);
	else if (error == ZKQ_EINVAL)
		code = cli_usage("--policy: '%s' is not a policy; zkq-queue(1) lists them", policy);
	else if (error != ZKQ_OK)
		code = cli_fail_error(error, NULL, NULL);
	else if (!settings.json)
		print_misfits();
	zkq_free(wrong);
	free_misfits();
	return code ? code : misfit_count ? EXIT_NO : EXIT_OK;
}

static int
cmd_simulate(int argc, char **argv)
{
	int code = EXIT_OK;

	if (!workers_file || !tasks_file)
		return cli_usage("--%s is missing", workers_file ? "tasks" : "workers");
	if (!strcmp(workers_file, "-") && !strcmp(tasks_file, "-"))
		return cli_usage("standard input cannot be both files");
	char *workers = read_text(workers_file, &code);
	char *tasks = workers ? read_text(tasks_file, &code) : NULL;
	if (tasks)
		code = run_simulation(workers, tasks);
	free(workers);
	free(tasks);
	return code;
}

const struct command command_simulate = {
	.name = "simulate",
	.about = "try a workload with each policy, without running it",
	.usage = "zkq simulate --workers FILE --tasks FILE [OPTIONS]",
	.notes = "Example:\n  zkq simulate --workers nodes.jsonl --tasks night.jsonl",
	.options = rows,
	.reads = true,
	.local = true,
	.lists = true,
	.operand = "",
	.run = cmd_simulate,
};
