/* SPDX-License-Identifier: Apache-2.0 */
/*
 * incomplete.c: adds the reason for missing output to a reply.
 */
#include "config.h"

#include "lib/methods/output/incomplete.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>

#include "core/util/alloc.h"

void
incomplete_set(json_t *reply, const char *code, const char *format, ...)
{
	json_t *problem = put_value(reply, "incomplete", json_object());
	va_list list;

	va_start(list, format);
	char *message = xvasprintf(format, list);
	va_end(list);
	put_string(problem, "code", code);
	put_format(problem, "message", "%s", message);
	free(message);
}

static bool
is_worker_busy(const struct output *output)
{
	return output->fetch.http.status == 503;
}

static const char *
describe_busy_worker(const struct output *output)
{
	return arena_printf(&output->call->arena, "worker %s" WORKER_BUSY_TEXT, output->fetch.worker);
}

/* Returns why the worker did not deliver everything. */
static const char *
describe_loss(const struct output *output, enum output_source source)
{
	struct arena *arena = &output->call->arena;
	const char *worker = get_string(output->task, "worker");
	const int64_t dropped = output_dropped_bytes(output);

	if (source == SOURCE_DROPPED ||
	    (uint64_t)dropped >= output_stream_size(output, 0) + output_stream_size(output, 1))
		return arena_printf(arena, "worker %s dropped %" PRId64 " bytes of the output because %s", worker,
		    dropped, get_string(output->task, "dropped_reason"));
	if (is_worker_busy(output))
		return describe_busy_worker(output);
	return arena_printf(arena, "worker %s cannot be reached, or does not have its output any more%s", worker,
	    dropped ? arena_printf(arena, "; %" PRId64 " bytes had already been dropped by the worker", dropped) : "");
}

static void
explain_no_output(const struct output *output, json_t *reply)
{
	const int wanted = output->wanted_attempt;
	const int last = output_last_attempt(output);
	const int attempt = wanted ? wanted : last;

	if (json_object_get(output->task, "job"))
		incomplete_set(reply, "NotFound", "it is a job, and only its members have output");
	else if (wanted > last && output_task_has_ended(output) && last > 0)
		incomplete_set(reply, "NotFound", "there was no attempt %d: it ended with attempt %d", wanted, last);
	else if (wanted > last && !output_task_has_ended(output))
		incomplete_set(reply, "NotFound", "there is no attempt %d yet", wanted);
	else if (last == 0 && output_task_has_ended(output))
		incomplete_set(reply, "NotFound", "it never started, so there is no output");
	else if (last == 0)
		incomplete_set(reply, "NotStarted", "it has not started yet; zkq logs -f %s waits for it",
		    output->options.id);
	else if (is_worker_busy(output))
		incomplete_set(reply, "WorkerUnreachable", "%s", describe_busy_worker(output));
	else if (has_string(output_find_attempt(output, attempt), "state", "lost"))
		incomplete_set(reply, "NotFound",
		    "no reachable worker has the output of attempt %d: its worker was lost while it ran", attempt);
	else if ((wanted && wanted < last) || !get_string(output->task, "worker"))
		incomplete_set(reply, "NotFound", "no reachable worker has the output of attempt %d", attempt);
	else if (output_task_has_ended(output))
		incomplete_set(reply, "NotFound",
		    "its output is unavailable: the result contains none, and worker %s cannot be reached "
		    "or does not have it",
		    get_string(output->task, "worker"));
	else
		incomplete_set(reply, "WorkerUnreachable", "its worker %s cannot be reached from here",
		    get_string(output->task, "worker"));
}

void
incomplete_explain(const struct output *output, enum output_source source, json_t *reply)
{
	const bool mixed = output_stream_size(output, 0) && output_stream_size(output, 1);
	const char *id = output->options.id;

	if (source == SOURCE_NONE)
		explain_no_output(output, reply);
	else if (source == SOURCE_PARTIAL && output_task_has_ended(output) && output_has_unknown_sizes(output))
		incomplete_set(reply, "OutputIncomplete",
		    "its worker did not confirm that it has stored all of the output");
	else if (source == SOURCE_PARTIAL)
		incomplete_set(reply, "OutputIncomplete", "some output could not be fetched from its worker");
	else if (source == SOURCE_ALTERED && get_bool(output->task, "tail_masked"))
		incomplete_set(reply, "OutputIncomplete",
		    "%s; zkq show %s shows the end of the output, with secrets masked", describe_loss(output, source),
		    id);
	else if (source == SOURCE_DROPPED || source == SOURCE_ALTERED)
		incomplete_set(reply, "OutputIncomplete", "%s; zkq show %s shows the end of the output",
		    describe_loss(output, source), id);
	else if (source == SOURCE_TAIL && mixed && output->options.wanted[0] != output->options.wanted[1])
		incomplete_set(reply, "NotFound",
		    "%s; only the end of the output is stored, with both streams mixed; zkq logs %s shows it",
		    describe_loss(output, source), id);
	else if (source == SOURCE_TAIL)
		incomplete_set(reply, "OutputIncomplete", "%s; showing only the stored end of the output%s%s",
		    describe_loss(output, source), mixed ? ", with both streams mixed" : "",
		    output->options.timestamps ? ", without timestamps" : "");
}

void
incomplete_add_causes(const struct output *output, json_t *problem)
{
	if (!problem)
		return;
	put_format(problem, "message", "%s%s", get_string(problem, "message"),
	    fetch_describe_causes(output->call, &output->fetch));
	if (get_bool(output->task, "from_history") && output->fetch.store_error == ZKQ_ENOENT) {
		put_format(problem, "message", "%s; the history keeps the full output only for the queue's --keep time",
		    get_string(problem, "message"));
		return;
	}
	if (!fetch_is_complete(&output->fetch) &&
	    (output->fetch.store_error == ZKQ_ESTOREDOWN || is_worker_busy(output) ||
		fetch_worker_is_awaited(output->call, &output->fetch)))
		put_bool(problem, "retry_safe", true);
}
