/* SPDX-License-Identifier: Apache-2.0 */
/* The cache for the files of the history that watches have downloaded. */
#include "config.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>

#include "core/util/alloc.h"
#include "lib/handle/handle.h"
#include "lib/history/download_cache.h"

#define MIB (1 << 20)
#define BOUND_MIB 32

static void
store(struct zkq_call *call, const char *key, size_t size)
{
	char *bytes = xcalloc(size + 1, 1);
	json_auto_t *data = json_stringn_nocheck(bytes, size);

	download_cache_store(call, key, data);
	free(bytes);
}

static bool
has(struct zkq_call *call, const char *key)
{
	json_auto_t *data = download_cache_find(call, key, NEVER);

	return data != NULL;
}

START_TEST(least_recently_used_entries_are_dropped)
{
	struct zkq handle = { 0 };
	struct zkq_call call = { .handle = &handle, .watched = true };
	char key[16];

	for (int i = 0; i < 2 * BOUND_MIB; i++) {
		snprintf(key, sizeof key, "%d", i);
		store(&call, key, MIB);
		store(&call, key, MIB); /* a replaced entry counts once */
		ck_assert(has(&call, key) && has(&call, "0"));
	}
	ck_assert(!has(&call, "1"));
	ck_assert_uint_eq(json_object_size(handle.cache.downloads), BOUND_MIB - 1); /* the keys count too */

	store(&call, "too large", BOUND_MIB * MIB);
	ck_assert(!has(&call, "too large"));
	json_decref(handle.cache.downloads);
}
END_TEST

START_TEST(only_watches_of_one_handle_share_entries)
{
	struct zkq handle = { 0 }, other = { 0 };
	struct zkq_call watch = { .handle = &handle, .watched = true };
	struct zkq_call plain = { .handle = &handle };

	store(&watch, "watched", 1);
	store(&plain, "plain", 1);
	ck_assert(has(&(struct zkq_call){ .handle = &handle, .watched = true }, "watched"));
	ck_assert(!has(&(struct zkq_call){ .handle = &other, .watched = true }, "watched"));
	ck_assert(!has(&plain, "watched") && !has(&watch, "plain"));
	json_decref(handle.cache.downloads);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("download_cache");
	TCase *tcase = tcase_create("download_cache");

	tcase_add_test(tcase, least_recently_used_entries_are_dropped);
	tcase_add_test(tcase, only_watches_of_one_handle_share_entries);
	suite_add_tcase(suite, tcase);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_NORMAL);
	const int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
