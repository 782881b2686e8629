/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry_advice.c: formats variants of the running command line.
 */
#include "config.h"

#include "cli/task/retry_advice.h"

#include <stdlib.h>
#include <string.h>

#include "cli/common/cli.h"
#include "cli/task/retry_state.h"

void
retry_propose(const char *purpose, json_t *words)
{
	const bool reruns = contains_string(words, "--rerun-changed");

	for (int i = 0; i < cli_command_line()->count; i++)
		if (!reruns || strcmp(cli_command_line()->items[i], "--keep-results") != 0)
			add_string(words, cli_command_line()->items[i]);

	char *command = join_command(words);

	cli_message("%s: zkq retry %s", purpose, command);
	free(command);
	json_decref(words);
}
