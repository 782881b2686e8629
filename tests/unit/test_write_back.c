/* SPDX-License-Identifier: Apache-2.0 */
/* The properties of the three-way comparison, for all combinations of a few versions of a path. */
#include "config.h"

#include <check.h>
#include <stdlib.h>

#include "cli/returned/rule.h"

#define COUNT(rows) ((int)(sizeof(rows) / sizeof *(rows)))
#define ENTRY(...) \
	{ \
		.path = "a", .provenance = "0123456789abcdef", __VA_ARGS__ \
	}

static const struct manifest_entry entries[] = {
	ENTRY(.type = ENTRY_DELETED),
	ENTRY(.type = ENTRY_FILE, .mode = 0644, .checksum = "1"),
	ENTRY(.type = ENTRY_FILE, .mode = 0644, .checksum = "1", .mtime = { .tv_nsec = 1 }),
	ENTRY(.type = ENTRY_FILE, .mode = 0600, .checksum = "1"),
	ENTRY(.type = ENTRY_FILE, .mode = 0755, .checksum = "1"),
	ENTRY(.type = ENTRY_FILE, .mode = 0644, .checksum = "2"),
	ENTRY(.type = ENTRY_FILE, .mode = 0644, .checksum = "3"),
	ENTRY(.type = ENTRY_LINK, .mode = 0777, .link = "b"),
	ENTRY(.type = ENTRY_LINK, .mode = 0777, .link = "c"),
	ENTRY(.type = ENTRY_DIRECTORY, .mode = 0755),
	ENTRY(.type = ENTRY_DIRECTORY, .mode = 0700),
};

static const struct manifest_entry *
take_entry(int *number, bool may_be_null)
{
	const int index = *number % COUNT(entries);

	*number /= COUNT(entries);
	return may_be_null && index == 0 ? NULL : &entries[index];
}

static void
check_versions(const struct versions *versions)
{
	const struct manifest_entry *sent = versions->sent, *returned = versions->returned, *local = versions->local;
	const enum decision decision = rule_write_back(versions);
	const bool is_as_sent = sent && manifest_same(sent, local);
	const bool task_changed = !manifest_same(returned, sent), is_absent = local->type == ENTRY_DELETED;
	const bool is_from_other_member =
	    versions->earlier && versions->is_untouched && rule_has_arrived(versions->earlier, local);

	if (decision == DECISION_DELETE) {
		ck_assert(sent && returned->type == ENTRY_DELETED);
		ck_assert((is_as_sent && !versions->is_outdated) || is_from_other_member);
	}
	/* Nothing that the user has changed is replaced. */
	if (decision == DECISION_WRITE && !is_as_sent)
		ck_assert(versions->is_untouched || (is_absent && !sent));
	if (decision == DECISION_WRITE && !is_as_sent && !is_absent && !versions->earlier)
		ck_assert(!sent);
	if (decision == DECISION_WRITE && !versions->earlier)
		ck_assert(!versions->is_outdated);
	if (decision == DECISION_WRITE && local->type == returned->type)
		ck_assert_int_eq(rule_replace_mode(versions, 022) & ~local->mode & 044, 0);
	/* What only the task has changed is applied, and none of its changes is dropped without a report. */
	if (task_changed && is_as_sent && !versions->is_outdated)
		ck_assert(decision == DECISION_WRITE || decision == DECISION_DELETE);
	if (task_changed && decision == DECISION_KEEP)
		ck_assert(returned->type == ENTRY_DELETED && (is_absent || !sent));
	if (sent && task_changed && !is_as_sent && !versions->is_untouched && !manifest_same(returned, local))
		ck_assert(decision == DECISION_CONFLICT || (versions->is_outdated && decision == DECISION_PRESENT));
	/* A file that the task has written again with the same contents is part of its result. */
	const bool is_rewritten = !task_changed && sent && sent->type != ENTRY_DIRECTORY;
	if (is_rewritten && !is_as_sent)
		ck_assert_int_ne(decision, DECISION_KEEP);
	else if (!task_changed && !versions->earlier && !versions->is_outdated)
		ck_assert(decision == DECISION_KEEP || decision == DECISION_TOUCH);
	ck_assert_int_ne(rule_download(versions, true), DECISION_DELETE);
	ck_assert(is_absent || rule_download(versions, false) != DECISION_WRITE);
}

/* A file that no task has changed replaces another only by its exact name, and never the user's edit of it. */
static void
check_unchanged(struct versions versions, unsigned flags)
{
	struct manifest_entry returned = *versions.returned;

	if (returned.type == ENTRY_DELETED || versions.earlier)
		return;
	returned.provenance = NULL;
	returned.flags = flags;
	versions.returned = &returned;
	/* Only a file from another directory can be new here. */
	if (versions.local->type == ENTRY_DELETED) {
		ck_assert(rule_write_back(&versions) != DECISION_WRITE || (!versions.sent && flags & ENTRY_EXTERNAL));
		return;
	}
	if (rule_write_back(&versions) == DECISION_WRITE)
		ck_assert(versions.is_named && versions.is_untouched && !versions.sent);
	if (rule_download(&versions, true) == DECISION_WRITE)
		ck_assert(versions.is_named);
}

START_TEST(test_all_versions)
{
	for (int number = 0;; number++) {
		struct versions versions = { .is_untouched = number & 1,
			.is_named = number & 2,
			.is_outdated = number & 4,
			.is_from_here = true };
		int rest = number / 8;

		versions.sent = take_entry(&rest, true);
		versions.earlier = take_entry(&rest, true);
		versions.returned = take_entry(&rest, false);
		versions.local = take_entry(&rest, false);
		if (rest > 0)
			break;
		check_versions(&versions);
		check_unchanged(versions, 0);
		check_unchanged(versions, ENTRY_UNCHANGED | ENTRY_EXTERNAL);
	}
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("write_back");
	TCase *tcase = tcase_create("rule");

	tcase_set_timeout(tcase, 120);
	tcase_add_test(tcase, test_all_versions);
	suite_add_tcase(suite, tcase);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_ENV);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
