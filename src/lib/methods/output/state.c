/* SPDX-License-Identifier: Apache-2.0 */
/*
 * state.c: functions that the parts of the methods task.output and task.files share.
 */
#include "config.h"

#include "lib/methods/output/state.h"

#include "lib/methods/output/files.h"
#include "lib/reader/describe.h"

bool
output_follows_all(const struct output *output)
{
	return output->options.follow && !output->wanted_attempt;
}

int
output_last_attempt(const struct output *output)
{
	return (int)get_int(output->task, "attempt", 0);
}

bool
output_task_has_ended(const struct output *output)
{
	return describes_result(output->task);
}

uint64_t
output_stream_size(const struct output *output, int stream)
{
	return (uint64_t)get_count(output->task, stream ? "stderr_bytes" : "stdout_bytes");
}

int64_t
output_dropped_bytes(const struct output *output)
{
	return get_count(output->task, "dropped_bytes");
}

bool
output_has_unknown_sizes(const struct output *output)
{
	return !get_bool(output->task, "log_complete") && !output_stream_size(output, 0) &&
	    !output_stream_size(output, 1);
}

const json_t *
output_find_attempt(const struct output *output, int attempt)
{
	const json_t *attempts = json_object_get(output->task, "attempts");

	EACH_ITEM (record, attempts)
		if (get_int(record, "attempt", 0) == attempt)
			return record;
	return NULL;
}

void
output_set_error(struct output *output, int error)
{
	if (output->error == ZKQ_OK)
		output->error = error;
}

void
output_read_task(struct output *output)
{
	const struct arena_mark mark = arena_mark(&output->call->arena);

	json_decref(output->task);
	output_set_error(output, files_get_task(output->call, output->options.id, &output->task));
	arena_release(&output->call->arena, mark);
}
