/* SPDX-License-Identifier: Apache-2.0 */
/* zkq show: prints everything that is known about tasks. */
#include "config.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/exit_codes.h"
#include "base/size.h"
#include "base/words.h"
#include "cli/common/causes.h"
#include "cli/common/selector.h"
#include "cli/follow/left_files.h"
#include "cli/task/task_detail.h"

static bool brief;
static int stages_code; /* the exit code for an unreadable history that the stages of a job have needed */

static const struct option_row options[] = {
	SELECTOR_ROWS,
	HISTORY_ROWS,
	{ .name = "short", .kind = OPTION_FLAG, .into = &brief, .help = "print one line for each task" },
	{ 0 },
};

/* Prints a line for a member that may be any bytes, if the task has it. */
static void
print_text(const char *label, const char *prefix, const json_t *task, const char *key)
{
	size_t len;
	char *text = get_bytes(task, key, &len);

	if (text) {
		print_labelled(label, "%s%s", prefix, text);
		putchar('\n');
	}
	free(text);
}

static void
print_time(const char *label, const json_t *task, const char *key)
{
	char time[32];

	if (get_time(task, key))
		print_out("%-*s%s\n", LABEL_WIDTH, label, cli_format_time(get_time(task, key), time));
}

static void
print_date(const json_t *task)
{
	char buffer[32];
	const char *date = task_format_date(task, buffer);

	if (!date)
		date = get_string(json_object_get(task, "task"), "default_date");
	if (!date)
		return;
	print_labelled("Date", "%s", date);
	if (get_string(task, "scheduled_time"))
		print_out("  (%s)", get_string(task, "scheduled_time"));
	putchar('\n');
}

static void
print_number(const char *prefix, const json_t *object, const char *key)
{
	if (json_is_integer(json_object_get(object, key)))
		print_out("%s%lld", prefix, get_count(object, key));
}

static void
print_heading(const json_t *task)
{
	size_t len;
	char *name = get_bytes(task, "name", &len);

	print_labelled(json_object_get(task, "job") ? "Job" : "Task", "%s  %s  queue %s", TASK_ID(task),
	    name ? name : "-", get_string(task, "queue"));
	print_number("  priority ", task, "priority");
	putchar('\n');
	free(name);
}

/* The result of an invalid task may contain something that is not a task. */
static void
print_payload(const json_t *task)
{
	const json_t *payload = json_object_get(task, "task");

	if (!payload || json_is_string(payload)) {
		print_text("Payload", "", task, "task");
	} else if (!json_object_get(payload, "argv") && !json_object_get(payload, "shell")) {
		print_out("%-*s", LABEL_WIDTH, "Payload");
		cli_print_json(payload);
	}
}

static void
print_state(const json_t *task)
{
	const int color = terminal_color(stdout, settings.color) ? task_color(task) : 0;
	const int64_t started_ms = get_time(task, get_string(task, "started") ? "started" : "claimed");
	char state[32], age[32], outcome[TASK_TEXT_SIZE];

	task_state_title(task, state);
	if (color)
		print_out("State     \x1b[%dm%s\x1b[0m", color, state);
	else
		print_out("State     %s", state);
	if (*task_outcome(task, outcome))
		print_optional("  ", outcome);
	if (task_has_ended(task) && get_time(task, "started"))
		print_out("  after %.3f s", get_real(task, "run_seconds"));
	if (has_any(task, "state", "running stopping") && !has_string(task, "reason", "NotStarted") && started_ms)
		print_out("  for %s", cli_format_age(started_ms, age));
	print_optional("  on ", get_string(task, "worker"));
	print_number("  attempt ", task, "attempt");
	if (settings.verbose)
		print_optional("  fence ", get_string(task, "fence"));
	putchar('\n');
}

/* Prints a line such as "2 failed exit 2 on w1 1.200 s ended 2026-11-20 08:31:04". */
static void
print_attempt(const json_t *attempt, const char *label)
{
	char time[32], reason[TASK_TEXT_SIZE];

	print_labelled(label, "%lld  %s", get_count(attempt, "attempt"), get_string(attempt, "state"));
	print_number("  exit ", attempt, "exit");
	print_number("  signal ", attempt, "signal");
	print_optional("  ", task_reason(attempt, reason));
	print_optional("  on ", get_string(attempt, "worker"));
	if (get_time(attempt, "started"))
		print_out("  %.3f s", get_real(attempt, "run_seconds"));
	if (get_real(attempt, "paused_seconds") > 0)
		print_out("  paused %.3f s", get_real(attempt, "paused_seconds"));
	if (get_bool(attempt, "orphans_killed"))
		print_out("  orphaned processes killed");
	if (get_time(attempt, "ended"))
		print_out("  ended %s", cli_format_time(get_time(attempt, "ended"), time));
	putchar('\n');
	if (!get_string(attempt, "reason_code"))
		print_text("", "   ", attempt, "error_line");
}

static void
print_attempts(const json_t *attempts)
{
	int64_t previous = 0;

	EACH_ITEM (attempt, attempts) {
		const long long number = get_int(attempt, "attempt", 0);
		const long long count = get_int(attempt, "count", 1);

		if (attempt_index > 0 && number > previous + count)
			print_out("%-*s%lld more, whose details are not kept\n", LABEL_WIDTH, "",
			    number - previous - count);
		print_attempt(attempt, attempt_index ? "" : "Attempts");
		if (count > 1)
			print_out("%-*sit has waited for its files %lld times in a row\n", LABEL_WIDTH, "", count);
		previous = number;
	}
}

static const char *
format_size(const json_t *task, const char *key, char buffer[SIZE_TEXT])
{
	return size_short((uint64_t)get_count(task, key), buffer);
}

static void
print_usage(const json_t *task)
{
	const bool started = get_time(task, "started") != 0;
	const bool complete = get_bool(task, "log_complete");
	char size[3][SIZE_TEXT];

	if (started)
		print_out("Used      %.3f s cpu, %s peak memory, %s stdout, %s stderr\n", get_real(task, "cpu_seconds"),
		    format_size(task, "max_rss_bytes", size[0]), format_size(task, "stdout_bytes", size[1]),
		    format_size(task, "stderr_bytes", size[2]));
	if (get_count(task, "dropped_bytes") > 0 || (started && !complete))
		print_out("Output    %s dropped%s\n", format_size(task, "dropped_bytes", size[0]),
		    complete ? "" : ", incomplete");
	if (get_count(task, "files_bytes") > 0)
		print_out("Files     %s returned; 'zkq get' fetches them\n", format_size(task, "files_bytes", size[0]));
}

/* Prints a line such as "pid 4711  cpu 12.345 s  memory 640 MiB", with a dash for each unknown value. */
static void
print_process(const json_t *process)
{
	char pid[32] = "-", cpu[32] = "-", memory[SIZE_TEXT] = "-";

	if (!process)
		return;
	if (json_object_get(process, "pid"))
		snprintf(pid, sizeof pid, "%lld", get_count(process, "pid"));
	if (json_object_get(process, "cpu_seconds"))
		snprintf(cpu, sizeof cpu, "%.3f s", get_real(process, "cpu_seconds"));
	if (json_object_get(process, "memory_bytes"))
		format_size(process, "memory_bytes", memory);
	print_out("Process   pid %s  cpu %s  memory %s\n", pid, cpu, memory);
}

static void
print_totals(const char *id, const json_t *job)
{
	const json_t *totals = json_object_get(job, "totals");
	const long long members = get_count(totals, "members");
	const long long size = get_count(job, "size");
	char memory[SIZE_TEXT];

	if (!totals)
		print_out("Used      see 'zkq status -o cpu,mem %s'\n", id);
	if (members == 0)
		return;
	print_out("Used      %.3f s cpu and %.3f s run time in total, %s peak memory\n",
	    get_real(totals, "cpu_seconds"), get_real(totals, "run_seconds"),
	    format_size(totals, "max_rss_bytes", memory));
	if (members < size)
		print_out("%*sby the %lld of %lld members that have a result\n", LABEL_WIDTH, "", members, size);
}

static void
print_block(const char *heading, const json_t *task, const char *key)
{
	struct terminal_stream out = { .out = stdout };
	size_t len;
	char *text = get_bytes(task, key, &len);

	if (text && len > 0) {
		print_out("%s\n", heading);
		terminal_stream_write(&out, text, len);
		terminal_stream_write(&out, NULL, 0);
		if (text[len - 1] != '\n')
			putchar('\n');
	}
	free(text);
}

/* Prints the names of the stages that a stage waits for. It refers to them by their positions in stages. */
static void
print_dependencies(const json_t *stages, const json_t *stage)
{
	static const char *const kinds[] = { "after", "after_any" };
	const char *separator = "; after ";

	for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
		EACH_ITEM (position, json_object_get(stage, kinds[i])) {
			const json_t *other = json_array_get(stages, (size_t)json_integer_value(position));

			print_optional(separator, get_string(other, "name"));
			separator = ", ";
		}
	}
}

/* Prints a line such as "load: 0 of 2 done, 2 skipped; after transform". */
static void
print_stage(const char *label, const json_t *job, const json_t *stage)
{
	static const char *const states[] = { "running", "failed", "skipped", "kept" };
	const json_t *progress = json_object_get(json_object_get(job, "task"), "job");
	const bool has_cancelled = get_count(json_object_get(progress, "counts"), "cancelled") != 0;

	print_labelled(label, "%s: %lld of %lld done", get_string_or(stage, "name", "-"), get_count(stage, "done"),
	    get_count(stage, "size"));
	if (get_count(stage, "given_up"))
		print_out(" (%lld given up)", get_count(stage, "given_up"));
	for (size_t i = 0; i < sizeof states / sizeof *states; i++) {
		const long long count = get_count(stage, states[i]);

		if (count == 0)
			continue;
		print_out(", %lld %s", count, states[i]);
		/* A stage has one count for both states. */
		if (has_cancelled && strcmp(states[i], "skipped") == 0)
			print_out(" or cancelled");
	}

	print_dependencies(json_object_get(job, "stages"), stage);
	print_optional("; ", get_string(stage, "description"));
	putchar('\n');
}

/* Prints a line such as "1  ID  FAILED  ended 2026-11-20 08:31:04", and the error. */
static void
print_try(const char *label, const json_t *job)
{
	char state[32], time[32];

	print_labelled(label, "%lld  %s  %s", (long long)get_int(json_object_get(job, "job"), "try", 1),
	    get_string(job, "id"), task_state_title(job, state));
	print_optional("  given up: ", get_string(json_object_get(job, "job"), "given_up_members"));
	if (get_time(job, "ended"))
		print_out("  ended %s", cli_format_time(get_time(job, "ended"), time));
	putchar('\n');
	print_text("", "   ", job, "error_line");
}

static void
print_stages(const char *id)
{
	json_t *reply;
	const int error = cli_try("job.get", json_pack("{ss sb}", "id", id, "exact", true), NULL, NULL, &reply);

	if (error != ZKQ_OK)
		cli_message("%s: cannot read the stages: %s", id,
		    print_advice(get_string(json_object_get(reply, "error"), "message")));
	if (error == ZKQ_ESTOREDOWN || error == ZKQ_EDAMAGED)
		stages_code = cli_exit_code(json_object_get(reply, "error"));

	json_t *stages = json_object_get(reply, "stages");
	if (json_array_size(stages) > 1) {
		EACH_ITEM (stage, stages)
			print_stage(stage_index ? "" : "Stages", reply, stage);
	}

	if (get_count(reply, "stages_more"))
		print_out("%-*s(the last line includes %lld more stages)\n", LABEL_WIDTH, "",
		    get_count(reply, "stages_more"));

	EACH_ITEM (job, json_object_get(reply, "tries"))
		print_try(job_index ? "" : "Tries", job);
}

static void
print_causes(const json_t *job)
{
	struct causes causes = { .print = print_line };

	causes_add_members(&causes, job);
	if (causes.groups || causes.missing)
		print_out("Failures:\n");
	causes_print(&causes, get_string(job, "id"));
	causes_free(&causes);
}

/* A member's shell text gets its item through a variable. command has the item in its place, but may be cut short. */
static void
show_item_in_place(json_t *definition, const char *command)
{
	const size_t len = strlen(command);

	if (json_object_get(definition, "shell_args") || (len >= 3 && strcmp(command + len - 3, "...") == 0))
		return;
	put_string(definition, json_object_get(definition, "argv") ? "argv" : "shell", command);
}

/*
 * Without its definition, a task still has a few of the fields as members of its own. A record of the history has an
 * excerpt in place of the definition.
 */
static void
print_definition(const json_t *task)
{
	const json_t *definition = json_object_get(task, "task");

	if (get_bool(task, "from_history"))
		print_out("Source    the queue's history, which omits the definition\n");
	else if (has_string(task, "reason_code", "Invalid"))
		print_payload(task);
	print_text("Command", "(first member) ", json_object_get(task, "job"), "first_command");
	if (definition && !get_bool(task, "from_history")) {
		json_auto_t *shown = json_copy((json_t *)definition);

		/* The arguments of a notification have the whole URL of its webhook. */
		if (has_prefix(get_string_or(task, "command", ""), "zkq notify ") && json_object_get(shown, "argv"))
			put_string(shown, "argv", get_string(task, "command"));
		else if (get_string(task, "item"))
			show_item_in_place(shown, get_string_or(task, "command", "..."));
		task_print_definition(shown, json_object_get(task, "inherited_variables"));
	} else {
		print_text("About", "", task, "description");
		print_text("Command", "", task, "command");
		print_text("By", "", task, "submitter");
		print_text("Retry of", "", definition, "retry_of");
		print_text("Hook of", "", task, "hook_of");
		print_text("Schedule", "", task, "schedule");
		task_print_retry_choices(definition);
	}

	print_date(task);
	if (get_real(task, "time_limit_seconds") > 0)
		print_out("New limit %.15g s, set while it was running\n", get_real(task, "time_limit_seconds"));
	else if (json_object_get(task, "time_limit_seconds"))
		print_out("New limit none, removed while it was running\n");
}

static void
print_progress(const json_t *task)
{
	print_state(task);
	print_process(json_object_get(task, "process"));
	if (get_string(task, "error_line")) {
		print_labelled("Error", "%s  (--error %s)", get_string(task, "error_line"),
		    get_string(task, "error_hash"));
		putchar('\n');
	}

	print_text("Cancelled", "by ", task, "cancelled_by");
	task_print_job(task);
	if (json_object_get(task, "job"))
		print_stages(get_string(task, "id"));
	task_print_conditions(task);
	print_text("Message", "", task, "message");
}

static void
print_history(const json_t *task)
{
	print_time("Submitted", task, "submitted");
	print_time("Started", task, "started");
	if (get_real(task, "paused_seconds") > 0)
		print_out("Paused    %.3f s, while its worker could not reach ZooKeeper\n",
		    get_real(task, "paused_seconds"));
	if (get_bool(task, "orphans_killed"))
		print_out("Orphans   processes that outlived the main process were killed\n");
	print_attempts(json_object_get(task, "attempts"));
	print_time("Ended", task, "ended");
}

static void
print_output(const json_t *task)
{
	if (json_object_get(task, "result_withheld_bytes"))
		print_out("Result    contains part of a secret; 'zkq get --result' fetches it\n");
	wrap_end(); /* the output of the task is shown as it was written, and commands stay on one line */
	left_files_print(task);
	print_block("Result:", task, "result");
	print_block(get_bool(task, "tail_masked") ? "End of output, with secrets masked:" : "End of output:", task,
	    "tail");
}

static void
print_task(const json_t *task, bool first)
{
	const json_t *job = json_object_get(task, "job");

	if (brief) {
		task_print_line(task);
		return;
	}

	if (!first)
		putchar('\n');
	print_heading(task);
	print_definition(task);
	print_progress(task);
	print_history(task);

	if (job) {
		print_totals(get_string(task, "id"), job);
		if (!has_string(task, "state", "done"))
			print_causes(task);
	} else {
		print_usage(task);
	}

	print_output(task);
}

static int
show_tasks(int argc, char **argv)
{
	const bool state_is_id = choice.states && (strchr(choice.states, '.') || strcmp(choice.states, "last") == 0);

	if (state_is_id)
		return cli_usage("-s selects tasks by state; use --short to print one line for each task");

	json_t *request = json_pack("{si}", "totals_up_to", brief ? 0 : TOTALS_MAX);
	struct measurer measurer = { 0 };
	const int code = task_query("task.get", request, argv, print_task, brief ? NULL : &measurer);

	measure_free(&measurer);
	return code != EXIT_OK ? code : stages_code;
}

const struct command command_show = {
	.name = "show",
	.about = "show the details of tasks",
	.usage = "zkq show [OPTIONS] ID...\n"
		 "zkq show [OPTIONS] [-Q QUEUE] [--name=PATTERN] [-s STATE]",
	.everyday = "Options: short json verbose\n"
		    "Selection: queue name state",
	.examples = "zkq show last",
	.notes = "ID may be a name, 'last', or '-' for stdin. An ID may also be the name of a znode in an inbox, "
		 "such as t-0000000007.",
	.options = options,
	.reads = true,
	.run = show_tasks,
};
