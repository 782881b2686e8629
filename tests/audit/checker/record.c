/* SPDX-License-Identifier: Apache-2.0 */
/*
 * record.c: parses the JSON records in znodes; see record.h.
 */
#include "tests/audit/checker/record.h"

#include <string.h>

#include "tests/audit/checker/step.h"

json_t *
record_read(struct audit *audit, const struct change *change)
{
	/* Cache the parsed record, because many tasks of a transaction can share one batch. */
	if (change->data != audit->record_data) {
		record_forget(audit);
		audit->record_data = change->data;
		audit->record =
		    change->len > 0 ? json_loadb(change->data, (size_t)change->len, JSON_ALLOW_NUL, NULL) : NULL;
	}
	return audit->record;
}

void
record_forget(struct audit *audit)
{
	json_decref(audit->record);
	audit->record = NULL;
	audit->record_data = NULL;
}

bool
record_string(const json_t *record, const char *name, char *buffer, size_t size)
{
	const char *text = json_string_value(json_object_get(record, name));

	if (!text || strlen(text) >= size)
		return false;
	strcpy(buffer, text);
	return true;
}

bool
record_number(const json_t *record, const char *name, double *value)
{
	const json_t *number = json_object_get(record, name);

	*value = json_number_value(number);
	return json_is_number(number);
}
