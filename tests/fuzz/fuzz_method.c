/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Calls the methods of libzkq on the simulated ensemble, with a handle like those of zkq-web. Every call must end, and
 * its reply must be JSON that agrees with its result.
 *
 * An input is an array of calls, such as [["task.get", {"ids": ["@failed"]}]]. For names like @failed, see
 * method_world.h. method_mutator.c changes inputs so that they remain JSON.
 */
#include "config.h"

#include "fuzz.h"
#include "method_world.h"
#include "tests/lib/fixture.h"

#define CALLS_MAX 4
#define CALL_MEMORY (4 << 20) /* small, so that a search reaches the limit quickly */
#define FINE_STEPS 100        /* of one millisecond; enough for a call that waits for nothing but ZooKeeper */
#define COARSE_STEPS 30       /* then the time passes faster, so that timeouts expire */
#define COARSE_STEP_US 500000
#define CANCEL_STEPS 10000

static struct zkq *
open_server_handle(void)
{
	const struct zkq_options options = { .hosts = "127.0.0.1:2181",
		.root = "/zkq",
		.auth = "",
		.config = "/dev/null",
		.by = "anna@desk",
		.call_memory = CALL_MEMORY,
		.flags = ZKQ_NO_LOCAL_FILES };
	struct zkq *opened;

	MUST(zkq_open(&options, &opened) == ZKQ_OK);
	return opened;
}

static void
on_item(void *context, const char *text)
{
	json_auto_t *item = json_loads(text, JSON_ALLOW_NUL, NULL);

	(void)context;
	MUST(json_is_object(item));
	world_note_id(get_string(item, "id"));
}

static void
on_reply(void *context, int result, const char *text)
{
	json_auto_t *object = json_loads(text, JSON_ALLOW_NUL, NULL);
	const json_t *error = json_object_get(object, "error");
	bool *has_ended = context;

	if (getenv("ZKQ_FUZZ_VERBOSE"))
		fprintf(stderr, "%s\n", text);
	MUST(!*has_ended && get_string(object, "schema"));
	MUST(has_string(object, "schema", "zkq.error/1") == (result != ZKQ_OK));
	MUST(result == ZKQ_OK || (get_string(error, "code") && get_string(error, "message")));
	world_note_id(get_string(get_element(object, "items", 0), "id"));
	world_note_id(get_string(object, "id"));
	*has_ended = true;
}

static void
run_call(struct zkq *server, const char *method, const json_t *request, bool streams)
{
	char *text = world_format_request(request);
	struct zkq_call *call;
	bool has_ended = false;

	MUST(zkq_call(server, method, text, streams ? on_item : NULL, on_reply, &has_ended, &call) == ZKQ_OK);
	free(text);
	for (int step = 0; step < FINE_STEPS + COARSE_STEPS && !has_ended; step++) {
		if (step >= FINE_STEPS)
			agenda_run(&agenda, agenda.now_us + COARSE_STEP_US);
		zkq_dispatch(server);
	}
	if (!has_ended)
		zkq_call_cancel(call);
	for (int step = 0; step < CANCEL_STEPS && !has_ended; step++)
		zkq_dispatch(server);
	MUST(has_ended);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	json_auto_t *calls = parse_json_bytes((const char *)data, size, JSON_ALLOW_NUL, NULL);
	const bool streams = size % 2;

	if (json_array_size(calls) == 0 || json_array_size(calls) > CALLS_MAX)
		return 0;
	world_prepare();
	struct zkq *server = open_server_handle();
	EACH_ITEM (call, calls)
		if (json_array_size(call) == 2)
			run_call(server, json_string_value(json_array_get(call, 0)), json_array_get(call, 1), streams);
	zkq_close(server);
	return 0;
}
