/* SPDX-License-Identifier: Apache-2.0 */
/*
 * problems.c: prints problems, each with its cause and the next step.
 */
#include "config.h"

#include "cli/task/problems.h"

#include <stdlib.h>

#include "cli/task/task_detail.h"

static bool
proposes_retry(const json_t *problems)
{
	EACH_ITEM (problem, problems)
		if (has_string(json_object_get(problem, "action"), "method", "task.retry"))
			return true;
	return false;
}

void
problems_print(json_t *problems, size_t max)
{
	const size_t count = json_array_size(problems);

	if (count == 0)
		return;
	wrap_begin(0);
	print_out("%zu %s attention:\n", count, count == 1 ? "problem needs" : "problems need");
	for (size_t i = 0; i < count && i < max; i++) {
		const json_t *problem = json_array_get(problems, i);
		char *bare = join_command(json_object_get(problem, "command"));
		char *command = print_add_connection(bare);

		print_line("  %s: %s", get_string(problem, "title"), get_string(problem, "detail"));
		print_out("%s%s\n", *command ? "    -> " : "", command);
		free(command);
		free(bare);
	}

	if (count > max)
		print_out("  ... and %zu more ('zkq doctor' lists all)\n", count - max);
	if (proposes_retry(problems))
		print_out("To dismiss a failure, write 'dismiss' in place of 'retry'.\n");
	putchar('\n');
	wrap_end();
}
