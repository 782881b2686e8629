/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hook.h: what is to happen when a task ends. A task, the task of a schedule and a queue have the same settings.
 */
#pragma once

#include <stdbool.h>

#include "core/limits.h"

/* Strings are borrowed. */
struct hooks {
	const char *on_fail, *on_done, *on_end; /* shell commands; NULL = none */
	const char *notify[NOTIFY_MAX];         /* targets: "mailto:ADDRESS" or a URL */
	int notify_count;
};
