/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the reader and the audit of ZooKeeper's transaction log. Each transaction has a two-byte length prefix. */
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "fuzz.h"
#include "tests/audit/checker/audit.h"
#include "tests/audit/checker/finding.h"

static void
harmless(const struct txn *txn)
{
	MUST(txn->zxid > 0 && txn->count >= 0);
	for (int i = 0; i < txn->count; i++) {
		const struct change *change = &txn->changes[i];

		MUST(change->path && change->len >= -1 && (change->data || change->len == -1));
	}
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const struct audit_options options = { .root = "/zkq", .whole = true };
	struct txn txn = { 0 };
	struct audit *audit = audit_new(&options);
	int64_t seen = 0;

	while (size > 2) {
		size_t len = (size_t)data[0] << 8 | data[1];
		const char *why = NULL;

		data += 2;
		size -= 2;
		if (len > size)
			len = size;
		void *body = xcalloc(1, len);

		memcpy(body, data, len);
		if (txn_decode(body, len, &txn, &why)) {
			harmless(&txn);
			audit_process(audit, &txn);
			seen++;
		} else {
			MUST(why && *why);
		}
		free(body);
		data += len;
		size -= len;
	}
	audit_end(audit);
	const struct audit_totals *totals = &audit->totals;
	MUST(totals->txns == seen && totals->ours <= seen);
	MUST(audit_verdict(audit) != VERDICT_VALID || (totals->faults == 0 && totals->ours > 0));
	for (int i = 0; i < audit->finding_count; i++)
		MUST(audit->findings[i].text && audit->findings[i].rule[0]);
	audit_free(audit);
	txn_free(&txn);
	return 0;
}
