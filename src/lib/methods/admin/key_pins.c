/* SPDX-License-Identifier: Apache-2.0 */
/*
 * key_pins.c: runs zk/pin_update.h within a call; see key_pins.h.
 */
#include "config.h"

#include "lib/methods/admin/key_pins.h"

#include "lib/handle/handle.h"

static void
on_reply(void *context, uint64_t number, const struct raw_request *request, const struct raw_reply *reply,
    bool repeated)
{
	pin_update_take_reply(context, number, reply);
}

int
key_pins_update(struct sweep *sweep, enum pin_mode mode)
{
	struct zkq_call *call = sweep->call;
	struct pin_update *update = pin_update_new(sweep->handle->root, &sweep->keys, mode);
	uint64_t sent = 0;
	int error = ZKQ_OK;

	while (error == ZKQ_OK && !pin_update_has_ended(update)) {
		for (const struct raw_request *request; (request = pin_update_next_request(update));)
			call_send(call, request, on_reply, update, sent++);
		error = call_drain(call, 0);
	}

	if (mode == PINS_EXACT && pin_update_problem(update))
		acl_sweep_emit_finding(call, "SkippedZnode", NULL,
		    arena_printf(&call->arena, "warning: ACL pins: %s; see \"ACL pins\" in zkq-admin(1)",
			pin_update_problem(update)));
	pin_update_free(update);
	return error;
}
