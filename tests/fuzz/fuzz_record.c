/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes the records that have no target of their own; the first byte selects the type. A decoded record can be
 * encoded, and is stable from then on in every locale.
 */
#include <string.h>

#include "codec/json.h"
#include "core/model/numbers.h"
#include "fuzz.h"

/* Readers visit every number of a list without yielding. */
static void
check_member_list(const char *numbers)
{
	MUST(!numbers || (numbers_count(numbers) > 0 && numbers_count(numbers) <= JOB_SIZE_MAX));
}

static void
check_member_lists(const struct record *record)
{
	if (record->kind == REC_JOB_DATA)
		check_member_list(record->job_data.numbers);
	if (record->kind != REC_RESULT || !record->result.job)
		return;
	check_member_list(record->result.job->data.numbers);
	for (int state = 0; state < STATES; state++)
		check_member_list(record->result.job->members[state]);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct arena arena = { 0 };
	struct record record, again;
	const char *why;
	size_t len, len_again;

	if (size == 0)
		return 0;
	enum record_kind kind = (enum record_kind)((unsigned)(data[0] - 'A') % REC_KINDS);
	fuzz_abroad(false);
	if (record_decode(&arena, kind, (const char *)data + 1, size - 1, &record, &why)) {
		MUST(!why);
		check_member_lists(&record);
		fuzz_abroad(true);
		const char *text = record_encode(&arena, &record, &len);

		MUST(text && record.kind == kind);
		MUST(record_decode(&arena, kind, text, len, &again, &why));
		fuzz_abroad(false);
		const char *text_again = record_encode(&arena, &again, &len_again);
		MUST(text_again && len == len_again && memcmp(text, text_again, len) == 0);
	} else {
		MUST(why && *why && strcmp(why, "out of memory") != 0);
	}
	arena_free(&arena);
	return 0;
}
