/* SPDX-License-Identifier: Apache-2.0 */
/*
 * daemon.c: the daemons' access to a handle; see daemon.h.
 */
#include "config.h"

#include "lib/api/daemon.h"

#include <stdlib.h>

#include "core/util/alloc.h"
#include "lib/handle/handle.h"

struct handle_state
handle_get_state(const struct zkq *handle)
{
	return (struct handle_state){
		.connected = handle->connected,
		.closing = handle->closing,
		.refuses_tree = handle->broken != 0,
		.session_id = handle->session_id,
		.session_timeout_ms = handle->session_timeout_ms,
		.timeout_ms = handle->timeout_ms,
		.keys = handle->auth,
	};
}

struct zk *
handle_get_zk(const struct zkq *handle)
{
	return link_zk(handle->link);
}

void
handle_set_keys(struct zkq *handle, const char *keys)
{
	free(handle->auth);
	handle->auth = xstrdup(keys);
	link_set_auth(handle->link, keys);
}
