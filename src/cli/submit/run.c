/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq run: runs a command on a worker, streams its output, and exits with its exit code.
 */
#include "config.h"

#include "base/exit_codes.h"
#include "cli/common/cli.h"
#include "cli/define/job_options.h"
#include "cli/define/task_options.h"
#include "cli/files/local_files.h"
#include "cli/submit/submit.h"

static bool no_stdin, tag, keep_order;

static const struct option_row options[] = {
	{ .name = "no-stdin", .kind = OPTION_FLAG, .into = &no_stdin, .help = "do not read standard input" },
	{ .name = "tag", .kind = OPTION_FLAG, .into = &tag, .help = "start each line of a job's output with its item" },
	{ .letter = 'k',
	    .name = "keep-order",
	    .kind = OPTION_FLAG,
	    .into = &keep_order,
	    .help = "print a job's output in the order of its input" },
	TRUST_FILE_ROW,
	{ 0 },
};

static int
cmd_run(int argc, char **argv)
{
	if (no_stdin && options_given("stdin"))
		return cli_usage("--stdin and --no-stdin contradict each other: use one of them");
	return submit_command(argv, SUBMIT_RUN, !no_stdin);
}

const struct command command_run = {
	.name = "run",
	.about = "run a command or a YAML pipeline, and show its output",
	.usage = "zkq run [OPTIONS] [--] COMMAND [ARG]...\n"
		 "zkq run [OPTIONS] PIPELINE.yaml\n"
		 "zkq run [OPTIONS] --script=FILE [--] [ARG]...\n"
		 "zkq run [OPTIONS] --shell=TEXT\n"
		 "zkq run [OPTIONS] --array=RANGES|--each=FILE|--all-workers [--] COMMAND [ARG]...\n"
		 "zkq run [OPTIONS] --commands=FILE|--file=FILE",
	.everyday = "Task: queue time-limit cpus mem where\n"
		    "Files: send return here\n"
		    "Job: array each max-running keep-order all-workers",
	.examples = "zkq run -- uname -a\n"
		    "zkq run --send in.csv --return 'out/*' ./job.py in.csv\n"
		    "zkq run -e DAY=2026-12-01 pipeline.yaml\n"
		    "ls *.log | zkq run --here --each - -j 4 -- gzip -kf {}",
	.notes = "Prints the id on standard error. A file or pipe on standard input is sent with the task. "
		 "Ctrl-C cancels the task. --timeout limits how long to wait for it. Exit status: that of "
		 "the task, 128+n after signal n, 124 after --timeout, 125 if zkq itself fails or the output is "
		 "incomplete.",
	.options = options,
	.task_options = task_options,
	.task_starts = task_starts,
	.job_options = job_options,
	.hints = task_hints,
	.as_task = true,
	.runs = true,
	.run = cmd_run,
};
