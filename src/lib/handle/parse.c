/* SPDX-License-Identifier: Apache-2.0 */
/*
 * parse.c: keeps JSON values, which are far larger than their text, within the memory limit of a call.
 */
#include "config.h"

#include "lib/handle/parse.h"

#include "core/util/json_scan.h"
#include "lib/handle/handle.h"

json_t *
call_parse_json(struct zkq_call *call, const char *text, size_t len, size_t flags)
{
	call->json_bytes += json_scan_memory(text, len);
	call_check_memory(call);
	return call->failure ? NULL : parse_json_bytes(text, len, flags, NULL);
}

void
call_count_definition(struct zkq_call *call, const json_t *task, uint64_t *batch_bytes)
{
	*batch_bytes += estimate_memory(json_object_get(task, "task"));
	/* The items of the previous batch may still be in memory. */
	if (call->failure || *batch_bytes <= call->handle->call_memory / 2)
		return;
	call->failure =
	    call_fail(call, ZKQ_ESIZE, "the definitions of these tasks need too much memory; select fewer tasks");
	call_wake(call);
}
