/* SPDX-License-Identifier: Apache-2.0 */
/* The text of notifications, from a JSON array of events: nothing in them can add a header or break a mail. */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "cli/notify/text.h"
#include "core/util/utf8.h"
#include "fuzz.h"

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	json_t *events = json_loadb((const char *)data, size, 0, NULL);

	if (json_array_size(events) > 0) {
		char *subject = notification_subject(events), *body = notification_body(events, "http://a");

		MUST(utf8_printable(subject) && strlen(subject) < 900);
		for (char *rest = body, *line; (line = strsep(&rest, "\n"));)
			MUST(utf8_printable(line) && strlen(line) < 900);

		char *chat = notification_chat_text(events, NULL);

		MUST(!strpbrk(chat, "<>&"));
		free(chat);
		free(subject);
		free(body);
	}
	json_decref(events);
	return 0;
}
