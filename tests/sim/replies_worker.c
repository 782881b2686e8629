/* SPDX-License-Identifier: Apache-2.0 */
/* The names of the worker's call sites. The submitter's constants have the same names, so they need another file. */
#include "core/worker/state.h"
#include "replies.h"

static const char *const names[] = {
	[TAG_SYNC] = "sync",
	[TAG_OWN_REPORT] = "own folder",
	[TAG_HOLDER] = "holder",
	[TAG_HOLDER_REPORT] = "holder's folder",
	[TAG_DUPLICATE_READ] = "duplicate read",
	[TAG_DUPLICATE] = "duplicate",
	[TAG_REGISTER] = "register",
	[TAG_NAME] = "name",
	[TAG_LOGKEY] = "log key",
	[TAG_VERIFY] = "verify",
	[TAG_LEAVE] = "leave",
	[TAG_LEFT_LIST] = "left list",
	[TAG_LEFT_RETURN] = "left return",
	[TAG_LIST] = "list",
	[TAG_TASK] = "task",
	[TAG_BATCH] = "batch",
	[TAG_RETRY] = "retry",
	[TAG_CLASS] = "class",
	[TAG_MARK] = "mark",
	[TAG_FINISH] = "out",
	[TAG_REPAIR] = "mend",
	[TAG_CHILDREN] = "children",
	[TAG_CHILD] = "child",
	[TAG_RENEW] = "renew",
	[TAG_EARLIER] = "lives",
	[TAG_EARLIER_REPORT] = "life folder",
	[TAG_EARLIER_LIST] = "life list",
	[TAG_EARLIER_CLAIM] = "life claim",
	[TAG_EARLIER_RETRY] = "life retry",
	[TAG_EARLIER_CLASS] = "life class",
	[TAG_EARLIER_RETURN] = "life return",
	[TAG_EARLIER_VOUCH] = "life vouch",
	[TAG_PROGRESS] = "said",
};

const char *
worker_tag(uint32_t tag)
{
	return tag < sizeof names / sizeof *names ? names[tag] : NULL;
}
