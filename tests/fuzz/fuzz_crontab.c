/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes the crontab parser. The first byte selects the system or user format. Each resulting schedule must have a
 * valid name and a command.
 */
#include "config.h"

#include <string.h>

#include "cli/cron/crontab.h"
#include "cli/cron/times.h"
#include "fuzz.h"

static void
look(const struct crontab *table, const struct crontab_entry *entry)
{
	static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-";

	MUST(*entry->name && !strchr("_-", *entry->name) && strspn(entry->name, letters) == strlen(entry->name));
	MUST(strlen(entry->name) < CRONTAB_NAME - 5); /* "-1000" may follow */
	MUST(*entry->times && !strpbrk(entry->times, "\t\n") && entry->command && !entry->user == !table->system);
	MUST(!entry->input || entry->input[strlen(entry->input) - 1] == '\n');
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	if (size < 1)
		return 0;
	struct crontab table = { .system = data[0] & 1 };
	char *text = fuzz_text(data + 1, size - 1), *next = text;

	while (next) {
		char *line = next, *end = strchr(line, '\n');
		struct crontab_entry entry;

		next = end ? end + 1 : NULL;
		if (end)
			*end = '\0';
		const enum crontab_kind kind = crontab_parse_line(&table, line, &entry);
		MUST(kind != CRONTAB_INVALID || table.notes.count == 1);
		if (!times_find_mistake(line))
			free(times_translate(line));
		if (kind == CRONTAB_ENTRY)
			look(&table, &entry);
	}
	for (int i = 0; i < table.env.count; i++)
		MUST(strchr(table.env.items[i], '='));
	crontab_free(&table);
	free(text);
	return 0;
}
