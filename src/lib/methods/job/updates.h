/* SPDX-License-Identifier: Apache-2.0 */
/*
 * updates.h: lets each stage of a job get the newest version of the files that it is sent.
 *
 * An earlier stage that may return such a file, or a new one in a sent directory, becomes a source with "sent_only" in
 * "receive_stages". The worker takes only those files from it, and only from its successful members. A needless source
 * therefore costs requests, but changes no result. Nothing shows whether "." was sent, so a pattern that covers a sent
 * path also brings the other written files that it covers.
 */
#pragma once

#include "lib/handle/call.h"

/*
 * Adds these sources to the stages of a job that graph_number() has numbered, and whose tasks are normalized and not
 * shared with the request. Blocks the call if a list of sent files is in the store of the queue; a dry run leaves such
 * a stage as it is. Returns ZKQ_OK, an error of sent_load(), or ZKQ_EINVAL if a stage would have too many sources.
 */
int updates_add_sources(struct zkq_call *call, const char *queue, const json_t *job);
