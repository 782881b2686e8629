/* SPDX-License-Identifier: Apache-2.0 */
/*
 * text.h: the readable form of a notification. events is a JSON array of at least one event object, as described in
 * zkq-notify(1). All functions return valid UTF-8 without control characters other than newlines, whatever the events
 * contain. The caller frees the text.
 */
#pragma once

#include "base/members.h"

/* Returns one line without a newline. */
char *notification_subject(const json_t *events);
/* Returns lines that are short enough for mail. Several events are grouped by their error. console_url may be NULL. */
char *notification_body(const json_t *events, const char *console_url);
/*
 * Returns the subject and the body in the markup that Slack and Mattermost share. All text from the events is marked as
 * code, so the only link is the one to the console, and there is no mention. console_url may be NULL.
 */
char *notification_chat_text(const json_t *events, const char *console_url);
