/* SPDX-License-Identifier: Apache-2.0 */
/* The names of the submitter's call sites. The worker's constants have the same names, so they need another file. */
#include "core/submitter/state.h"
#include "replies.h"

static const char *const names[] = {
	[TAG_QUEUE_SYNC] = "queue sync",
	[TAG_QUEUE_TAIL] = "queue tail",
	[TAG_QUEUE_CONFIG] = "queue config",
	[TAG_QUEUE_SEGMENTS] = "queue segments",
	[TAG_QUEUE_COUNT] = "queue count",
	[TAG_QUEUE_EXISTS] = "queue there",
	[TAG_QUEUE_ROOT] = "queue root",
	[TAG_QUEUE_ROLL] = "queue roll",
	[TAG_SUBMIT] = "submit",
	[TAG_CLASS_ROOM] = "class room",
	[TAG_CLASS_CREATE] = "class create",
	[TAG_CLASS_GET] = "class get",
	[TAG_CREATE_PARENT] = "key folder",
	[TAG_KEY_GET] = "key get",
	[TAG_CLOSE] = "close",
	[TAG_LOOK_SYNC] = "look sync",
	[TAG_LOOK_TASKS] = "look tasks",
	[TAG_LOOK_RESULT] = "look result",
	[TAG_LOOK_PARENT] = "look folder",
	[TAG_LOOK_KEY] = "look key",
	[TAG_WAIT_RESULT] = "wait result",
	[TAG_WAIT_LIST] = "wait list",
	[TAG_WAIT_PARENT] = "wait folder",
	[TAG_WAIT_GET] = "wait get",
	[TAG_WAIT_SYNC] = "wait sync",
	[TAG_WAIT_TASKS] = "wait tasks",
};

const char *
submitter_tag(uint32_t tag)
{
	return tag < sizeof names / sizeof *names ? names[tag] : NULL;
}
