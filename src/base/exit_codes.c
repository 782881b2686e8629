/* SPDX-License-Identifier: Apache-2.0 */
/*
 * exit_codes.c: maps the outcome of a task to an exit code, for the commands and the HTTP API.
 */
#include "config.h"

#include "base/exit_codes.h"

#include <signal.h>

#include "base/conf.h"
#include "base/members.h"

int
task_exit_code(const json_t *task)
{
	const int signal = (int)get_int(task, "signal", 0), code = (int)get_int(task, "exit", 0);
	const char *state = get_string(task, "state");

	if (has_string(task, "state", "done"))
		return EXIT_OK;
	if (!state || !has_word("failed timeout cancelled expired skipped unknown", state))
		return EXIT_ZKQ_ERROR;
	if (json_object_get(task, "job") && has_string(task, "state", "failed"))
		return EXIT_NO;
	if (signal > 0)
		return EXIT_SIGNAL + signal;
	if (code > 0)
		return code;
	/* A task that exits with 0 after it was told to stop has not succeeded. */
	return has_string(task, "state", "timeout") ? EXIT_SIGNAL + SIGTERM : EXIT_ZKQ_ERROR;
}
