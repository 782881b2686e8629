/* SPDX-License-Identifier: Apache-2.0 */
/*
 * core_log.c: writes the log messages of a step function to the daemon's log; see core_log.h.
 */
#include "config.h"

#include "daemon/core_log.h"

#include "base/log.h"
#include "core/model/plan.h"
#include "daemon/options.h"

void
core_log_note(const struct effect *effect)
{
	static const enum log_level levels[] = {
		[NOTE_ERROR] = LEVEL_ERROR,
		[NOTE_DENIED] = LEVEL_ERROR,
		[NOTE_WARNING] = LEVEL_WARNING,
		[NOTICE] = LEVEL_INFO,
		[NOTE_INFO] = LEVEL_INFO,
		[NOTE_DEBUG] = LEVEL_DEBUG,
	};

	char advice[1024];
	bool denied = effect->note.level == NOTE_DENIED;

	log_write(levels[effect->note.level], "%s%s%s", effect->note.text, denied ? ": " : "",
	    denied ? credential_advice(&daemon_options.credential, advice, sizeof advice) : "");
}
