/* SPDX-License-Identifier: Apache-2.0 */
/*
 * file_stream.h: the streams "files" and "result", which exist only when the task has ended.
 */
#pragma once

#include "lib/methods/output/state.h"

/* Reads the task, and delivers the stream that output->items.file names. May set "incomplete" in the reply. */
enum output_source file_stream_deliver(struct output *output, json_t *reply);
