/* SPDX-License-Identifier: Apache-2.0 */
/*
 * single.c: sends one raw request and waits for its reply.
 */
#include "config.h"

#include "lib/methods/admin/single.h"

#include "lib/handle/handle.h"

struct single {
	struct arena *arena;
	struct raw_reply *reply;
	bool *repeated;
};

const struct raw_acl *
copy_acl(struct arena *arena, const struct raw_reply *reply)
{
	struct raw_acl *acl = arena_alloc(arena, (size_t)(reply->acl_count + 1) * sizeof *acl);

	for (int i = 0; i < reply->acl_count; i++)
		acl[i] = (struct raw_acl){ reply->acl[i].perms, arena_string(arena, reply->acl[i].scheme),
			arena_string(arena, reply->acl[i].id) };
	return acl;
}

static void
keep_reply(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply, bool repeated)
{
	const struct single *single = context;

	if (single->repeated)
		*single->repeated = repeated;
	*single->reply = (struct raw_reply){ .rc = reply->rc, .failed_op = reply->failed_op };
	if (reply->rc != RC_OK)
		return;

	const char **children = arena_alloc(single->arena, (size_t)(reply->child_count + 1) * sizeof *children);
	for (int i = 0; i < reply->child_count; i++)
		children[i] = arena_string(single->arena, reply->children[i]);
	*single->reply = *reply;
	single->reply->data = arena_copy(single->arena, reply->data, reply->len);
	single->reply->children = children;
	single->reply->acl = copy_acl(single->arena, reply);
	single->reply->results = NULL;
}

int
send_single(struct zkq_call *call, const struct raw_request *request, struct raw_reply *reply, bool *repeated)
{
	struct single single = { &call->arena, reply, repeated };

	*reply = (struct raw_reply){ .rc = RC_NOTSENT };
	call_progress(call); /* the time spent on preparing the request does not count */
	call_send(call, request, keep_reply, &single, 0);
	const int error = call_drain(call, 0);
	return error != ZKQ_OK ? error : call->handle->broken;
}
