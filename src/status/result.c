/* SPDX-License-Identifier: Apache-2.0 */
/*
 * result.c: the exit code and the tail of a task; see result.h.
 */
#include "config.h"

#include "status/result.h"

#include <signal.h>

#include "base/exit_codes.h"
#include "base/words.h"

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

char *
get_exact_tail(const json_t *task, size_t *len)
{
	/* After a failure, the worker adds the end of the task's output files. */
	const bool has_files = get_string(task, "stdout_file") || get_string(task, "stderr_file");
	const bool altered = get_bool(task, "tail_masked") || (has_files && !has_string(task, "state", "done"));

	return get_bytes(altered ? NULL : task, "tail", len);
}
