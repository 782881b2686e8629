/* SPDX-License-Identifier: Apache-2.0 */
/*
 * output.c: the methods task.output and task.files.
 *
 * An attempt writes its output to the disk of its worker, which serves it over HTTP, and later uploads it to the store
 * if there is one. The result contains only the tail, which is used if both fail, or if it holds the whole output.
 *
 * The connection is read once per turn of the event loop, and the items are delivered before the next turn. A slow
 * consumer therefore slows the download, and no more than one read is buffered.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/util/alloc.h"
#include "lib/handle/method.h"
#include "lib/methods/output/attempt.h"
#include "lib/methods/output/file_stream.h"
#include "lib/methods/output/follow.h"
#include "lib/methods/output/incomplete.h"
#include "lib/reader/describe.h"
#include "lib/reader/get.h"
#include "lib/reader/members.h"
#include "lib/reader/resolve.h"

#define NUMBER_MAX 1000000

/*
 * Adds the names of the output files to a task that has a definition. A live task lacks them, and the result of a
 * lost member has names without the id of its job.
 */
static void
name_output_files(const struct output *output)
{
	json_t *definition = json_object_get(output->task, "task");
	struct job_info job = { 0 };
	const char *names[2];

	if (!output_last_attempt(output) || (!get_string(definition, "stdout") && !get_string(definition, "stderr")))
		return;
	definition = xcheck(json_copy(definition));
	if (token_is_member(output->id.token, NULL, NULL) &&
	    job_read_of_member(output->call, &output->id, &job) == ZKQ_OK)
		put_string(definition, "job_id", job.name);
	char *json = xcheck(json_dumps(definition, JSON_COMPACT));
	task_output_names(&output->call->arena, json, &output->id, (uint32_t)output_last_attempt(output), names);
	put_string(output->task, "stdout_file", names[0]);
	put_string(output->task, "stderr_file", names[1]);
	free(json);
	json_decref(definition);
	job_info_free(&job);
}

/* ---- numbered lines ---- */

/* The number of a line depends on all output before it, so the last lines are found by reading the output twice. */
static void
choose_lines(struct output *output, const json_t *request)
{
	struct output_lines *lines = arena_alloc(&output->call->arena, sizeof *lines);
	const int64_t first = get_int(request, "first_line", 0);
	const int64_t count = output->options.lines;
	const char *text = get_string(request, "find");

	output->options.lines = 0;
	output->items.lines = lines;
	*lines = (struct output_lines){ .call = output->call, .first = INT64_MAX, .last = INT64_MAX };
	if (count && !first) {
		struct output counter = *output;

		counter.options.follow = counter.options.timestamps = false;
		output_read_present(&counter);
		json_decref(counter.task);
		output_set_error(output, counter.error);
	}
	output->options.timestamps = true;
	*lines = (struct output_lines){ .call = output->call,
		.attempt = lines->attempt,
		.first = first ? first : lines->count - count + 1,
		.last = INT64_MAX,
		.filter = { .text = text,
		    .text_len = text ? strlen(text) : 0,
		    .omitted = { has_string(request, "find_stream", "stderr"),
			has_string(request, "find_stream", "stdout") },
		    .limit = first ? count : 0 } };
}

/* ---- the methods ---- */

static void
emit_unencoded(void *call, const char *data, size_t size)
{
	if (size)
		call_emit(call, json_pack("{ss so}", "stream", "files", "data", json_stringn_nocheck(data, size)));
}

static void
read_resume(struct output *output, const json_t *resume)
{
	output->resumed_attempt = (int)MIN(MAX(get_int(resume, "attempt", 0), 0), INT32_MAX);
	for (int i = 0; i < 2; i++) {
		const json_t *known = json_object_get(resume, output_stream_names[i]);

		output->items.known[i] =
		    (struct stream_prefix){ (uint64_t)get_count(known, "bytes"), (uint32_t)get_count(known, "crc32") };
	}
}

static int
check_request(const struct output *output, const json_t *request)
{
	struct zkq_call *call = output->call;
	const bool numbered = get_bool(request, "numbered");
	const bool is_file = output->items.file != NULL;

	if (numbered && (is_file || output->items.skip || json_object_get(request, "resume")))
		return call_fail(call, ZKQ_EINVAL,
		    "numbered: cannot be combined with from, resume or the stream files or result");
	if (is_file &&
	    (output->options.follow || output->options.timestamps || output->options.lines || output->wanted_attempt))
		return call_fail(call, ZKQ_EINVAL,
		    "stream: %s cannot be combined with attempt, follow, lines or timestamps", output->items.file);
	if (output->items.skip && (output->options.timestamps || output->options.lines))
		return call_fail(call, ZKQ_EINVAL, "from: cannot be combined with lines or timestamps");
	if (json_object_get(request, "first_line") && !numbered)
		return call_fail(call, ZKQ_EINVAL, "first_line: requires numbered");
	if ((get_string(request, "find") || get_string(request, "find_stream")) && !get_count(request, "first_line"))
		return call_fail(call, ZKQ_EINVAL, "find and find_stream: require first_line");
	if (json_string_length(json_object_get(request, "find")) > LINE_FIND_MAX)
		return call_fail(call, ZKQ_EINVAL, "find: expected at most %d bytes", LINE_FIND_MAX);
	return ZKQ_OK;
}

static enum output_source
deliver_requested(struct output *output, const json_t *request)
{
	if (output->items.file)
		return file_stream_deliver(output, output->call->reply);

	if (get_bool(request, "numbered"))
		choose_lines(output, request);
	if (output->error == ZKQ_OK && output->options.follow && output->wanted_attempt)
		output_follow_one_attempt(output);
	if (output->error != ZKQ_OK)
		return SOURCE_NONE;
	if (output_follows_all(output))
		return output_follow_all_attempts(output);
	return output_read_present(output);
}

static void
complete_reply(const struct output *output, enum output_source source)
{
	static const char *const source_words[] = { [SOURCE_NONE] = "none",
		[SOURCE_WORKER] = "worker",
		[SOURCE_PARTIAL] = "partial",
		[SOURCE_TAIL] = "tail",
		[SOURCE_ALTERED] = "none",
		[SOURCE_DROPPED] = "dropped" };
	json_t *reply = output->call->reply;

	put_string(reply, "source", source_words[source]);
	if (!output->items.file)
		incomplete_explain(output, source, reply);
	incomplete_add_causes(output, json_object_get(reply, "incomplete"));
	name_output_files(output);
	if (output->task)
		put_value(reply, "task", json_incref(output->task));
}

static int
deliver_output(struct zkq_call *call, const json_t *request, bool unencoded)
{
	const bool is_file = has_any(request, "stream", "files result");
	struct output output = { .call = call,
		.options = { .id = get_string(request, "id"),
		    .wanted = { !has_string(request, "stream", "stderr"),
			!is_file && !has_string(request, "stream", "stdout") },
		    .follow = get_bool(request, "follow"),
		    .timestamps = get_bool(request, "timestamps"),
		    .lines = (int)get_count(request, "lines") },
		.wanted_attempt = (int)get_int(request, "attempt", 0),
		.may_restart = !json_is_false(json_object_get(request, "service")),
		.items = { .call = call,
		    .file = is_file ? get_string(request, "stream") : NULL,
		    .raw = is_file || get_bool(request, "raw"),
		    .sink = unencoded ? emit_unencoded : NULL,
		    .context = call,
		    .skip = (uint64_t)get_int(request, "from", 0) } };
	enum output_source source = SOURCE_NONE;
	char complete_id[ID_MAX + 1];

	read_resume(&output, json_object_get(call->request, "resume"));
	output.error = check_request(&output, request);
	if (output.error != ZKQ_OK)
		return output.error;

	/* The timeout applies to the whole call. */
	call->polling = true;
	output.error = resolve_prefix(call, output.options.id, &output.id);
	if (output.error == ZKQ_OK) {
		id_write(&output.id, complete_id);
		output.options.id = complete_id;
		output.options.store = arena_alloc(&call->arena, sizeof *output.options.store);
		store_client_init(output.options.store, call, output.id.queue, STORE_READ);
		source = deliver_requested(&output, request);
	}
	output_items_flush(&output.items);

	if (output.error == ENOUGH_LINES) {
		output.error = ZKQ_OK;
		source = SOURCE_WORKER;
	}
	/* Output that is reported as incomplete may well be shorter than before. */
	if (output.error == ZKQ_OK && source == SOURCE_WORKER && !output_items_have_resumed(&output.items))
		output.error = output_items_fail_changed(&output.items);
	if (output.error == ZKQ_ENOENT)
		output.error = fail_no_task(call, output.options.id);
	if (output.error == ZKQ_OK)
		complete_reply(&output, source);
	put_string(call->error, "id", output.options.id);
	json_decref(output.task);
	return output.error;
}

static int
get_files(struct zkq_call *call, const json_t *request)
{
	json_auto_t *complete = json_pack("{ss ss}", "id", get_string(request, "id"), "stream", "files");

	if (get_string(request, "path") && json_object_get(request, "entries"))
		return call_fail(call, ZKQ_EREQUEST, "path and entries cannot be combined; give one of them");
	/* Items that are collected in the reply must be valid JSON. */
	return deliver_output(call, complete, call->on_item != NULL);
}

const struct method method_task_files = {
	.name = "task.files",
	.params = (const struct param[]){ { "id", PARAM_STRING, .required = true }, { "entries", .type = PARAM_ARRAY },
	    { "partial", .type = PARAM_BOOLEAN }, { "path", .type = PARAM_STRING },
	    { "resume", PARAM_OBJECT, .console = true }, { "task", .type = PARAM_OBJECT }, { 0 } },
	.run = get_files,
	.reads = true,
	.history = true,
	.items = true,
	.timeout_ms = -1,
};

static int
get_output(struct zkq_call *call, const json_t *request)
{
	return deliver_output(call, request, false);
}

const struct method method_task_output = {
	.name = "task.output",
	.params =
	    (const struct param[]){
		{ "id", PARAM_STRING, .required = true },
		{ "attempt", PARAM_INTEGER, .min = 1, .max = INT32_MAX },
		{ "find", PARAM_STRING, .console = true },
		{ "find_stream", PARAM_STRING, .words = "stdout stderr", .console = true },
		{ "first_line", PARAM_INTEGER, .min = 1, .max = INT32_MAX, .console = true },
		{ "follow", .type = PARAM_BOOLEAN },
		{ "from", PARAM_INTEGER, .min = 0, .max = INT64_MAX },
		{ "lines", PARAM_INTEGER, .min = 1, .max = NUMBER_MAX },
		{ "numbered", .type = PARAM_BOOLEAN, .console = true },
		{ "raw", .type = PARAM_BOOLEAN },
		{ "resume", PARAM_OBJECT, .console = true },
		{ "service", .type = PARAM_BOOLEAN },
		{ "stream", PARAM_STRING, .words = "stdout stderr files result" },
		{ "timestamps", .type = PARAM_BOOLEAN },
		{ 0 },
	    },
	.run = get_output,
	.reads = true,
	.history = true,
	.items = true,
	.timeout_ms = -1,
};
