/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes label expressions. An accepted expression has a stable canonical form with the same meaning for every worker,
 * and an error points to a byte of the text. The input is an expression on the first line, then one label per line.
 */
#include <string.h>

#include "core/placement/where.h"
#include "fuzz.h"

static void
read_labels(char *text, struct labels *labels)
{
	memset(labels, 0, sizeof *labels);
	for (char *line = strtok(text, "\n"); line && labels->count < LABELS_MAX; line = strtok(NULL, "\n")) {
		struct label *label = &labels->list[labels->count++];
		size_t len = strcspn(line, "=");

		snprintf(label->name, sizeof label->name, "%.*s",
		    (int)(len < RESOURCE_NAME_MAX ? len : RESOURCE_NAME_MAX), line);
		snprintf(label->value, sizeof label->value, "%.*s", LABEL_VALUE_MAX, line[len] ? line + len + 1 : "");
	}
}

static void
check(const char *text, const struct labels *labels)
{
	struct where where, again;
	char spelled[WHERE_MAX + 1], twice[WHERE_MAX + 1];
	const char *why;
	int at;

	bool right = where_parse(text, &where, &why, &at);
	MUST(right == !why && at >= 0 && (size_t)at <= strlen(text));
	if (!right)
		return;
	MUST(where.count <= WHERE_TERMS_MAX && text[at] == '\0');
	if (!where_format(&where, spelled))
		return;
	MUST(where_parse(spelled, &again, &why, &at) && where_format(&again, twice) && strcmp(spelled, twice) == 0);
	MUST(again.count == where.count && where_holds(&where, labels) == where_holds(&again, labels));
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = fuzz_text(data, size), *end = strchr(text, '\n');
	struct labels labels = { .count = 0 };

	if (end) {
		*end = '\0';
		read_labels(end + 1, &labels);
	}
	check(text, &labels);
	free(text);
	return 0;
}
