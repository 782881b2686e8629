/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stager_protocol.c: encodes the frames of a call; see stager_protocol.h.
 */
#include "config.h"

#include "workerd/common/stager_protocol.h"

#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "io/channel.h"

void
stager_send(struct channel *channel, json_t *frame)
{
	char *text = xcheck(json_dumps(frame, JSON_COMPACT));

	if (channel_send(channel, text, strlen(text)) != 0)
		out_of_memory();
	free(text);
	json_decref(frame);
}
