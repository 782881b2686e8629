/* SPDX-License-Identifier: Apache-2.0 */
/*
 * text.h: the readable form of a notification. events is a JSON array of at least one event object, as described in
 * zkq-notify(1). Both functions return valid UTF-8 without control characters other than the newlines of the
 * body, whatever the events contain. The caller frees the text.
 */
#pragma once

#include "base/members.h"

/* Returns one line without a newline. */
char *notification_subject(const json_t *events);
/* Returns lines that are short enough for mail. Several events are grouped by their error. console_url may be NULL. */
char *notification_body(const json_t *events, const char *console_url);
