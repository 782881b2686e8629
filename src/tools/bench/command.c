/* SPDX-License-Identifier: Apache-2.0 */
/*
 * command.c: the "zkq bench" command, which prints the ensemble's write speed and the task rate that it supports.
 */
#include "config.h"

#include <stdio.h>

#include "base/exit_codes.h"
#include "cli/common/call.h"

static bool force;

static const struct option_row rows[] = {
	{ .name = "force",
	    .kind = OPTION_FLAG,
	    .into = &force,
	    .help = "measure even if the ensemble is busy, which slows down its other clients" },
	{ 0 },
};

static void
print_results(const json_t *reply)
{
	printf("sequential writes: median %.1f ms, 99th percentile %.1f ms\n", get_real(reply, "write_ms"),
	    get_real(reply, "write_p99_ms"));
	printf("concurrent writes: %.0f creates/s, %.0f operations/s in large transactions\n",
	    get_real(reply, "creates_per_second"), get_real(reply, "operations_per_second"));
	printf("estimated capacity: %.0f tasks/s submitted in batches, %.0f tasks/s one by one\n",
	    get_real(reply, "tasks_per_second"), get_real(reply, "single_tasks_per_second"));
}

static int
cmd_bench(int argc, char **argv)
{
	json_t *reply;

	cli_cancel_on_signal();
	const int error = cli_try("cluster.bench", json_pack("{sb}", "force", force), NULL, NULL, &reply);
	if (error == ZKQ_ECANCELLED) {
		cli_message("interrupted; the test znodes were deleted");
		return EXIT_SIGNAL + cli_signal;
	}
	if (error != ZKQ_OK)
		return cli_report(reply);
	if (settings.json)
		cli_print_json(reply);
	else
		print_results(reply);
	return EXIT_OK;
}

const struct command command_bench = {
	.name = "bench",
	.about = "measure how many tasks per second ZooKeeper can handle",
	.examples = "zkq bench",
	.usage = "zkq bench [--force] [OPTIONS]",
	.options = rows,
	.operand = "",
	.run = cmd_bench,
};
