/* SPDX-License-Identifier: Apache-2.0 */
/* zkq bench: how fast the ensemble writes, and how many tasks a second it allows for. */
#include "config.h"

#include <stdio.h>

#include "base/exit_codes.h"
#include "cli/common/call.h"

static bool force;

static const struct option_row rows[] = {
	{ .name = "force",
	    .kind = OPTION_FLAG,
	    .into = &force,
	    .help = "measure even if others write, and slow them down" },
	{ 0 },
};

static void
print_results(const json_t *reply)
{
	printf("one write at a time: %.1f ms, 99 of 100 within %.1f ms\n", get_real(reply, "write_ms"),
	    get_real(reply, "write_p99_ms"));
	printf("many at once: %.0f creates/s, %.0f operations/s in large transactions\n",
	    get_real(reply, "creates_per_second"), get_real(reply, "operations_per_second"));
	printf("that is enough for %.0f tasks/s submitted in batches, %.0f tasks/s one by one\n",
	    get_real(reply, "tasks_per_second"), get_real(reply, "single_tasks_per_second"));
}

static int
cmd_bench(int argc, char **argv)
{
	json_t *reply;

	cli_cancel_on_signal();
	const int error = cli_try("cluster.bench", json_pack("{sb}", "force", force), NULL, NULL, &reply);
	if (error == ZKQ_ECANCELLED) {
		cli_message("stopped; what it wrote is deleted");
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
