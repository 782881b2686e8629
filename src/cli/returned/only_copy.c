/* SPDX-License-Identifier: Apache-2.0 */
/*
 * only_copy.c: see only_copy.h. A note (permit.h) identifies a result by its directory and its contents.
 */
#include "config.h"

#include "cli/returned/only_copy.h"

#include "cli/returned/permit.h"
#include "files/manifest_merge.h"

static bool
is_recorded(const char *checksum)
{
	json_auto_t *key = json_string(checksum);

	return permit_is_marked(PERMIT_RESULT, key);
}

bool
only_copy_has_data(const struct change *change)
{
	return change->local.type == ENTRY_FILE && change->seen.st_size > 0 && !manifest_is_bytecode(change->entry);
}

void
only_copy_protect(struct delivery *delivery)
{
	EACH_CHANGE (change, delivery) {
		const bool was_given = change->earlier || history_is_based_on(change->entry, &change->local) ||
		    manifest_find(&delivery->sent, change->entry->path);

		if (change->decision != DECISION_WRITE || !only_copy_has_data(change) || was_given)
			continue;
		if (delivery->deletes_input || is_recorded(change->local.checksum))
			change->decision = DECISION_UNSEEN;
	}
}

void
only_copy_record(const struct delivery *delivery)
{
	EACH_CHANGE (change, delivery) {
		if (!change->is_done || change->entry->type != ENTRY_FILE)
			continue;
		const bool continues_one = only_copy_has_data(change) && is_recorded(change->local.checksum);

		if (!delivery->deletes_input && !continues_one)
			continue;
		json_auto_t *key = json_string(change->entry->checksum);

		permit_mark(PERMIT_RESULT, key);
	}
}
