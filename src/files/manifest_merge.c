/* SPDX-License-Identifier: Apache-2.0 */
/*
 * manifest_merge.c: keeps one entry for each path in a hash table, whose order of insertion is that of the sources.
 */
#include "config.h"

#include "files/manifest_merge.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "base/words.h"
#include "core/util/alloc.h"

#define NO_BASE "0000000000000000"

struct merged_entry {
	struct manifest_entry entry;
	int source;
	int64_t submitted_ms, accepted_ms;
	UT_hash_handle hh;
};

static struct merged_entry *
find_entry(const struct manifest_merge *merge, const char *path, size_t len)
{
	struct merged_entry *found;

	HASH_FIND(hh, merge->entries, path, len, found);
	return found;
}

static void
remove_entry(struct manifest_merge *merge, struct merged_entry *merged)
{
	HASH_DEL(merge->entries, merged);
	merge->count--;
	merge->bytes -= merged->entry.size;
	manifest_free_entry(&merged->entry);
	free(merged);
}

static void
add_entry(struct manifest_merge *merge, const struct manifest_entry *entry, int source)
{
	struct merged_entry *merged = xcalloc(1, sizeof *merged);
	struct manifest copy = { .entries = &merged->entry, .room = 1 };

	manifest_add(&copy, entry);
	merged->source = source;
	merged->submitted_ms = merge->submitted_ms;
	merged->accepted_ms = merge->accepted_ms;
	HASH_ADD_KEYPTR(hh, merge->entries, merged->entry.path, strlen(merged->entry.path), merged);
	merge->count++;
	merge->bytes += entry->size;
}

static bool
fail_conflict(struct manifest_merge *merge, const struct merged_entry *merged, int other_source,
    struct manifest_report *report)
{
	merge->conflict[0] = merged->source;
	merge->conflict[1] = other_source;
	return manifest_fail(report, MANIFEST_INVALID, "both have changed %s, differently", merged->entry.path);
}

static const char *
provenance_of(const struct manifest_entry *entry)
{
	return entry->provenance ? entry->provenance : "";
}

static void
make_mark(const char *text, char mark[PROVENANCE_MARK_LEN + 1])
{
	char hex[SHA256_TEXT_SIZE];

	sha256_hex(text, strlen(text), hex);
	memcpy(mark, hex, PROVENANCE_MARK_LEN);
	mark[PROVENANCE_MARK_LEN] = '\0';
}

void
provenance_mark_task(const char *id, char mark[PROVENANCE_MARK_LEN + 1])
{
	make_mark(id, mark);
}

/* The mode is left out, because zkq changes that of scripts and of shared files. */
static void
mark_version(const struct manifest_entry *version, char mark[PROVENANCE_MARK_LEN + 1])
{
	char *text = xasprintf("%c%s", version->type, version->link ? version->link : version->checksum);

	make_mark(text, mark);
	free(text);
}

char *
provenance_extend(const struct manifest_entry *given, const char *mark)
{
	char version[PROVENANCE_MARK_LEN + 1];

	if (!given)
		return xasprintf(NO_BASE "%s", mark);
	mark_version(given, version);
	/* A file from another directory is no base, but later tasks still need to know its version. */
	if (!given->provenance && given->flags & ENTRY_EXTERNAL)
		return xasprintf(NO_BASE "%s%s%s", mark, version, mark);
	return xasprintf("%s%s%s", provenance_of(given), version, mark);
}

bool
provenance_has_base(const struct manifest_entry *entry)
{
	return strlen(provenance_of(entry)) > PROVENANCE_MARK_LEN && !has_prefix(entry->provenance, NO_BASE);
}

bool
provenance_is_based_on(const struct manifest_entry *entry, const struct manifest_entry *version)
{
	const size_t len = strlen(provenance_of(entry));
	char mark[PROVENANCE_MARK_LEN + 1];

	mark_version(version, mark);
	for (size_t at = 0; at < len; at += 2 * PROVENANCE_MARK_LEN)
		if (has_prefix(entry->provenance + at, mark))
			return true;
	return false;
}

bool
provenance_is_rewrite(const struct manifest_entry *entry)
{
	char mark[PROVENANCE_MARK_LEN + 1];

	mark_version(entry, mark);
	return has_prefix(provenance_of(entry), mark);
}

bool
provenance_begins_with(const struct manifest_entry *entry, const char *mark)
{
	return strlen(provenance_of(entry)) > PROVENANCE_MARK_LEN &&
	    has_prefix(entry->provenance + PROVENANCE_MARK_LEN, mark);
}

void
provenance_get_first_mark(const struct manifest_entry *entry, char mark[PROVENANCE_MARK_LEN + 1])
{
	const char *provenance = provenance_of(entry);

	snprintf(mark, PROVENANCE_MARK_LEN + 1, "%.*s", PROVENANCE_MARK_LEN,
	    provenance + strnlen(provenance, PROVENANCE_MARK_LEN));
}

const char *
provenance_get_last_mark(const struct manifest_entry *entry)
{
	const size_t len = strlen(provenance_of(entry));

	return len < PROVENANCE_MARK_LEN ? "" : entry->provenance + len - PROVENANCE_MARK_LEN;
}

enum entry_order
manifest_merge_order(const struct manifest_entry *entry, const struct manifest_entry *other)
{
	const char *own = provenance_of(entry), *others = provenance_of(other);

	if (has_prefix(own, others) || has_prefix(others, own) || manifest_same(entry, other) ||
	    manifest_is_bytecode(entry))
		return strlen(own) < strlen(others) ? ORDER_OLDER : ORDER_NEWER;
	return ORDER_CONFLICT;
}

const struct manifest_entry *
manifest_merge_find(const struct manifest_merge *merge, const char *path, int *source)
{
	const struct merged_entry *merged = find_entry(merge, path, strlen(path));

	*source = merged ? merged->source : -1;
	return merged ? &merged->entry : NULL;
}

/* A time of one kind is never compared with one of the other, because the clocks may differ. */
static bool
was_submitted_before(const struct manifest_merge *merge, const struct merged_entry *known)
{
	if (merge->accepted_ms && known->accepted_ms)
		return merge->accepted_ms < known->accepted_ms;
	return merge->submitted_ms < known->submitted_ms;
}

static enum entry_order
order_new_entry(const struct manifest_merge *merge, const struct manifest_entry *entry,
    const struct merged_entry *known)
{
	if (!known)
		return ORDER_NEWER;
	if (!entry->provenance && !known->entry.provenance && !manifest_same(entry, &known->entry))
		return was_submitted_before(merge, known) ? ORDER_OLDER : ORDER_NEWER;
	return manifest_merge_order(entry, &known->entry);
}

bool
manifest_merge_add(struct manifest_merge *merge, const struct manifest *tree, int source,
    struct manifest_report *report)
{
	EACH_ENTRY (entry, tree) {
		struct merged_entry *known = find_entry(merge, entry->path, strlen(entry->path));
		const enum entry_order order = order_new_entry(merge, entry, known);

		if (order == ORDER_CONFLICT)
			return fail_conflict(merge, known, source, report);
		if (order == ORDER_OLDER)
			continue;
		if (known)
			remove_entry(merge, known);
		add_entry(merge, entry, source);
	}
	return report->status == MANIFEST_OK;
}

bool
manifest_merge_finish(struct manifest_merge *merge, struct manifest_report *report)
{
	for (const struct merged_entry *merged = merge->entries; merged; merged = merged->hh.next) {
		const char *path = merged->entry.path;

		if (merged->entry.type == ENTRY_DELETED)
			continue;
		for (const char *slash = path; (slash = strchr(slash, '/')); slash++) {
			struct merged_entry *parent = find_entry(merge, path, (size_t)(slash - path));

			if (parent && parent->entry.type == ENTRY_DELETED)
				remove_entry(merge, parent);
			else if (parent && parent->entry.type != ENTRY_DIRECTORY)
				return fail_conflict(merge, parent, merged->source, report);
		}
	}
	return report->status == MANIFEST_OK;
}

void
manifest_merge_take(struct manifest_merge *merge, int source, struct manifest *tree)
{
	while (merge->entries && merge->entries->source == source) {
		manifest_add(tree, &merge->entries->entry);
		remove_entry(merge, merge->entries);
	}
}

void
manifest_merge_free(struct manifest_merge *merge)
{
	while (merge->entries)
		remove_entry(merge, merge->entries);
}
