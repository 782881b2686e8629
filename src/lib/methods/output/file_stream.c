/* SPDX-License-Identifier: Apache-2.0 */
/*
 * file_stream.c: delivers the streams "files" and "result" of a task that has ended.
 */
#include "config.h"

#include "lib/methods/output/file_stream.h"

#include <stdlib.h>
#include <string.h>

#include "lib/methods/output/attempt.h"
#include "lib/methods/output/files.h"
#include "lib/methods/output/incomplete.h"

/* Withheld data has no checksum, because a short secret could be recovered from one. */
static enum output_source
read_result_data(struct output *output, json_t *reply)
{
	const uint64_t size = (uint64_t)get_count(output->task, "result_withheld_bytes");
	const char *worker = get_string(output->task, "worker");
	size_t len;
	char *data = get_bytes(output->task, "result", &len);

	if (data)
		output_items_add(&output->items, 0, data, len);
	free(data);
	if (len || (size && worker && output_download_file(output, worker, size)))
		return SOURCE_WORKER;
	if (size && worker)
		incomplete_set(reply, "WorkerUnreachable",
		    "its result data contains part of a secret, so it is not in ZooKeeper; worker %s cannot be "
		    "reached or does not have it any more",
		    worker);
	else
		incomplete_set(reply, "NotFound", "it wrote nothing to $ZKQ_RESULT_FILE");
	return output->fetch.delivered ? SOURCE_PARTIAL : SOURCE_NONE;
}

static enum output_source
read_files(struct output *output, json_t *reply)
{
	const char *why = output->options.store->why;
	const json_t *entries = json_object_get(output->call->request, "entries");
	const bool is_job = json_object_get(output->task, "job") && !entries;

	if (is_job && !has_string(output->task, "state", "done") && !get_bool(output->call->request, "partial")) {
		incomplete_set(reply, "NotFound",
		    "the job has not succeeded; download the files of its members one by one, or set partial");
		return SOURCE_NONE;
	}
	if (!is_job && (get_count(output->task, "files_bytes") == 0 || !get_string(output->task, "worker"))) {
		const bool requested = json_object_get(json_object_get(output->task, "task"), "return") != NULL;

		incomplete_set(reply, "NotFound", "it has returned no files%s",
		    requested ? "" : "; --return names the files to keep");
		return SOURCE_NONE;
	}
	int error;

	if (is_job)
		error = files_deliver_job(output->options.store, output->options.id, &output->items);
	else
		error = files_deliver(output->options.store, output->task, entries, &output->items);

	if (error == ZKQ_OK)
		return SOURCE_WORKER;
	if (error == ZKQ_EDAMAGED)
		incomplete_set(reply, "OutputIncomplete", "%s", why);
	else if (error == ZKQ_ENOENT)
		incomplete_set(reply, "NotFound", "%s", why);
	else if (error == ZKQ_ESTOREDOWN || error == ZKQ_EBUSY)
		incomplete_set(reply, "WorkerUnreachable", "%s, then run 'zkq get %s'", why, output->options.id);
	else
		output_set_error(output, error);
	if (error == ZKQ_ESTOREDOWN)
		put_bool(json_object_get(reply, "incomplete"), "retry_safe", true);
	return output->items.received ? SOURCE_PARTIAL : SOURCE_NONE;
}

enum output_source
file_stream_deliver(struct output *output, json_t *reply)
{
	output_read_task(output);
	if (output->error != ZKQ_OK)
		return SOURCE_NONE;
	if (!output_task_has_ended(output)) {
		incomplete_set(reply, "NotFound", "it has not ended yet");
		return SOURCE_NONE;
	}
	return strcmp(output->items.file, "files") == 0 ? read_files(output, reply) : read_result_data(output, reply);
}
