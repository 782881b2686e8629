/* SPDX-License-Identifier: Apache-2.0 */
/* What --json prints can be parsed again and cannot affect a terminal, whatever bytes its strings contain. */
#include <string.h>

#include "base/members.h"
#include "base/output.h"
#include "fuzz.h"

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = fuzz_text(data, size);
	json_t *object = json_object();
	size_t len;

	put_bytes(object, "bytes", text, size);
	for (int abroad = 1; abroad >= 0; abroad--) {
		fuzz_abroad(abroad);
		output_json(fuzz_memory_begin(), object);
		const char *printed = fuzz_memory_end(&len);
		json_t *parsed = json_loadb(printed, len, JSON_ALLOW_NUL, NULL);

		MUST(len == strlen(printed) && fuzz_harmless(printed, len, ""));
		MUST(json_equal(parsed, object));
		json_decref(parsed);
	}
	json_decref(object);
	free(text);
	return 0;
}
