/* SPDX-License-Identifier: Apache-2.0 */
/*
 * manifest.c: the entries of a manifest in memory.
 */
#include "config.h"

#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "core/util/alloc.h"
#include "files/confine.h"
#include "files/manifest_internal.h"

#define DIGEST_MODE_MASK 0755 /* two checkouts of a repository differ in the rest if their umasks do */
#define ALLOCATION_BYTES 24   /* that malloc() adds to a small block */
#define ENTRY_COPIES 3        /* exist at once while a manifest is selected or merged, and sorted */

bool
manifest_fail(struct manifest_report *report, enum manifest_status status, const char *format, ...)
{
	va_list list;

	if (report->status != MANIFEST_OK)
		return false;
	report->status = status;
	va_start(list, format);
	vsnprintf(report->message, sizeof report->message, format, list);
	va_end(list);
	return false;
}

enum manifest_status
manifest_read_status(int error)
{
	const bool of_machine = error == EIO || error == ESTALE || error == ENOMEM || error == ENFILE;

	return of_machine ? MANIFEST_FAILED : MANIFEST_INVALID;
}

void
manifest_free_entry(struct manifest_entry *entry)
{
	free(entry->path);
	free(entry->link);
	free(entry->provenance);
	free(entry->data);
	free(entry->source);
	free(entry->extents);
}

void
manifest_free(struct manifest *manifest)
{
	EACH_ENTRY (entry, manifest)
		manifest_free_entry(entry);
	free(manifest->entries);
	*manifest = (struct manifest){ 0 };
}

/* Takes ownership of the members of entry. */
static struct manifest_entry *
append_entry(struct manifest *manifest, const struct manifest_entry *entry)
{
	if (manifest->count == manifest->room) {
		manifest->room = 2 * manifest->room + 8;
		manifest->entries = xreallocarray(manifest->entries, manifest->room, sizeof *entry);
	}
	manifest->entries[manifest->count] = *entry;
	return &manifest->entries[manifest->count++];
}

struct manifest_entry *
manifest_add(struct manifest *manifest, const struct manifest_entry *entry)
{
	struct manifest_entry copy = *entry;

	copy.path = xstrdup(entry->path);
	copy.link = xstrdup(entry->link);
	copy.provenance = xstrdup(entry->provenance);
	copy.source = xstrdup(entry->source);
	copy.data = entry->data ? xmemdup(entry->data, entry->size) : NULL;
	copy.extents = entry->extents ? xmemdup(entry->extents, entry->extent_count * sizeof *entry->extents) : NULL;
	return append_entry(manifest, &copy);
}

void
manifest_add_data(struct manifest *manifest, const char *path, const char *data, size_t len, unsigned flags)
{
	manifest_add(manifest,
	    &(struct manifest_entry){ .path = (char *)path,
		.type = ENTRY_FILE,
		.flags = flags | ENTRY_EXTERNAL | ENTRY_NO_TIME,
		.mode = 0755,
		.size = len,
		.data = (char *)data });
}

static size_t
measure_string(const char *text)
{
	return text ? ALLOCATION_BYTES + strlen(text) : 0;
}

bool
manifest_charge(const struct manifest_entry *entry, uint64_t data_bytes, struct manifest_report *report)
{
	const struct manifest_budget *budget = &report->budget;

	if (!budget->charge)
		return true;
	const uint64_t strings =
	    measure_string(entry->path) + measure_string(entry->link) + measure_string(entry->provenance);
	const uint64_t bytes = sizeof *entry + strings + entry->extent_count * sizeof *entry->extents + data_bytes;
	if (!budget->charge(budget->context, ENTRY_COPIES * bytes))
		return manifest_fail(report, MANIFEST_TOO_LARGE, "the list of files needs too much memory");
	return true;
}

/* ---- order ---- */

static int
rank_byte(char byte)
{
	if (byte == '/')
		return 1;
	return byte ? (unsigned char)byte + 1 : 0;
}

int
manifest_compare(const char *path, const char *other)
{
	for (; *path && *path == *other; path++)
		other++;
	return rank_byte(*path) - rank_byte(*other);
}

/* Entries with the same path keep their order. */
static int
compare_entries(const void *a, const void *b)
{
	const struct manifest_entry *const *one = a, *const *other = b;
	const int order = manifest_compare((*one)->path, (*other)->path);

	return order ? order : (*one > *other) - (*one < *other);
}

static bool
fits_its_type(const struct manifest_entry *entry)
{
	switch (entry->type) {
	case ENTRY_FILE:
		return !entry->link && entry->size <= INT64_MAX;
	case ENTRY_LINK:
		return entry->link && entry->link[0] && strlen(entry->link) < PATH_MAX;
	case ENTRY_DIRECTORY:
	case ENTRY_DELETED:
		return !entry->link;
	}
	return false;
}

bool
manifest_check_entry(const struct manifest_entry *entry, struct manifest_report *report)
{
	if (!path_is_valid(entry->path))
		return manifest_fail(report, MANIFEST_INVALID, "invalid file name '%.300s'", entry->path);
	if (confine_is_trash(entry->path))
		return manifest_fail(report, MANIFEST_INVALID,
		    "%.300s is in the trash, which is never sent or returned", entry->path);
	if (entry->mode & ~(mode_t)ACCESSPERMS)
		return manifest_fail(report, MANIFEST_INVALID, "%.300s has the special mode %o", entry->path,
		    entry->mode);
	if (!fits_its_type(entry))
		return manifest_fail(report, MANIFEST_INVALID, "%.300s has an invalid type, size or target",
		    entry->path);
	return report->status == MANIFEST_OK;
}

/* Frees the later of two entries with one path. */
static void
drop_duplicate(struct manifest_entry *first, struct manifest_entry *later, struct manifest_report *report)
{
	if (first->inode && later->inode && first->inode == later->inode && first->device == later->device)
		first->flags &= later->flags | ENTRY_PROGRAM;
	else if (first->inode && later->inode && !(first->flags & ENTRY_PROGRAM))
		manifest_fail(report, MANIFEST_INVALID, "two different files would have the name %.300s", first->path);
	manifest_free_entry(later);
}

bool
manifest_sort(struct manifest *manifest, struct manifest_report *report)
{
	struct manifest_entry **order = xcalloc(manifest->count, sizeof *order), *last = NULL;
	struct manifest sorted = { xcalloc(manifest->count, sizeof *last), 0, manifest->count };
	const char *leaf = NULL; /* the latest path that cannot have files below it */

	for (size_t i = 0; i < manifest->count; i++)
		order[i] = &manifest->entries[i];
	qsort(order, manifest->count, sizeof *order, compare_entries);
	for (size_t i = 0; i < manifest->count; i++) {
		if (last && strcmp(last->path, order[i]->path) == 0) {
			drop_duplicate(last, order[i], report);
			continue;
		}
		last = append_entry(&sorted, order[i]);
		manifest_check_entry(last, report);
		if (!leaf || !path_is_within(last->path, leaf))
			leaf = last->type == ENTRY_DIRECTORY ? NULL : last->path;
		else if (last->type != ENTRY_DELETED)
			manifest_fail(report, MANIFEST_INVALID, "%.200s is below %.200s, which is not a directory",
			    last->path, leaf);
	}
	free(order);
	free(manifest->entries);
	*manifest = sorted;
	return report->status == MANIFEST_OK;
}

/* Returns the position of the first entry that does not sort before path. */
static size_t
find_position(const struct manifest *manifest, const char *path)
{
	size_t low = 0, high = manifest->count;

	while (low < high) {
		const size_t middle = low + (high - low) / 2;

		if (manifest_compare(manifest->entries[middle].path, path) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

struct manifest_entry *
manifest_find(const struct manifest *manifest, const char *path)
{
	const size_t i = find_position(manifest, path);

	return i < manifest->count && strcmp(manifest->entries[i].path, path) == 0 ? &manifest->entries[i] : NULL;
}

/* ---- combining and comparing ---- */

bool
manifest_is_bytecode(const struct manifest_entry *entry)
{
	return fnmatch("*__pycache__/*.pyc", entry->path, 0) == 0;
}

bool
manifest_may_hold_data(const struct manifest_entry *entry)
{
	return entry->type != ENTRY_DIRECTORY && entry->type != ENTRY_DELETED && !manifest_is_bytecode(entry);
}

bool
manifest_same(const struct manifest_entry *entry, const struct manifest_entry *other)
{
	const enum entry_type type = entry ? entry->type : ENTRY_DELETED;

	if (type != (other ? other->type : ENTRY_DELETED))
		return false;
	if (type == ENTRY_LINK)
		return strcmp(entry->link, other->link) == 0;
	if (type == ENTRY_FILE && (entry->size != other->size || strcmp(entry->checksum, other->checksum) != 0))
		return false;
	return type == ENTRY_DELETED || entry->mode == other->mode;
}

/* Returns whether unpacking newer replaces or removes an entry. */
static bool
is_displaced(const struct manifest_entry *old, const struct manifest *newer)
{
	char path[PATH_MAX];

	for (size_t i = find_position(newer, old->path); i < newer->count; i++) {
		const struct manifest_entry *entry = &newer->entries[i];

		if (strcmp(entry->path, old->path) == 0)
			return true;
		if (old->type == ENTRY_DIRECTORY || !path_is_within(entry->path, old->path))
			break;
		if (entry->type != ENTRY_DELETED)
			return true;
	}
	snprintf(path, sizeof path, "%s", old->path);
	for (char *slash; (slash = strrchr(path, '/'));) {
		*slash = '\0';
		const struct manifest_entry *above = manifest_find(newer, path);
		if (above && above->type != ENTRY_DIRECTORY)
			return true;
	}
	return false;
}

void
manifest_overlay(struct manifest *manifest, const struct manifest *newer)
{
	struct manifest merged = { 0 };

	EACH_ENTRY (entry, manifest)
		if (entry->type == ENTRY_DELETED || is_displaced(entry, newer))
			manifest_free_entry(entry);
		else
			append_entry(&merged, entry);
	EACH_ENTRY (entry, newer)
		if (entry->type != ENTRY_DELETED)
			manifest_add(&merged, entry);
	free(manifest->entries);
	*manifest = merged;
	manifest_sort(manifest, &(struct manifest_report){ 0 });
}

/* Returns whether another of the paths selects all that top does, which is the normalized path at this position. */
static bool
is_redundant(const char *const *paths, size_t position, const char *top)
{
	bool found = false;

	for (size_t i = 0; paths[i] && !found; i++) {
		char *other = path_normalize(paths[i]);

		found = strcmp(top, other) == 0 ? i < position : path_is_within(top, other);
		free(other);
	}
	return found;
}

static void
select_subtree(const struct manifest *manifest, const char *top, struct manifest *selected)
{
	for (size_t i = find_position(manifest, top);
	     i < manifest->count && path_is_within(manifest->entries[i].path, top); i++)
		if (manifest->entries[i].flags & ENTRY_MEMBER)
			manifest_add(selected, &manifest->entries[i]);
}

void
manifest_select(const struct manifest *manifest, const char *const *paths, bool only_own, struct manifest *selected)
{
	for (size_t i = 0; !only_own && i < manifest->count; i++)
		if (!(manifest->entries[i].flags & ENTRY_MEMBER))
			manifest_add(selected, &manifest->entries[i]);
	for (size_t i = 0; paths && paths[i]; i++) {
		char *top = path_normalize(paths[i]);

		/* Overlapping paths must not multiply the memory. */
		if (!is_redundant(paths, i, top))
			select_subtree(manifest, top, selected);
		free(top);
	}
	manifest_sort(selected, &(struct manifest_report){ 0 });
}

void
manifest_select_member(const struct manifest *manifest, const json_t *task, struct manifest *selected)
{
	const json_t *encoded = json_object_get(task, "send_each_base64");
	const json_t *list = encoded ? encoded : json_object_get(task, "send_each");
	char **paths = xcalloc(json_array_size(list) + 1, sizeof *paths);

	EACH_ITEM (item, list) {
		json_auto_t *holder = json_pack("{sO}", encoded ? "path_base64" : "path", item);

		paths[item_index] = get_bytes(holder, "path", &(size_t){ 0 });
	}
	manifest_select(manifest, (const char *const *)paths, true, selected);
	for (size_t i = 0; i < json_array_size(list); i++)
		free(paths[i]);
	free(paths);
}

uint64_t
manifest_size(const struct manifest *manifest)
{
	uint64_t size = 0;

	EACH_ENTRY (entry, manifest)
		if (__builtin_add_overflow(size, entry->size, &size))
			return UINT64_MAX;
	return size;
}

/* ---- checksums ---- */

/* _manifest.py of the Python package computes the same digest. */
static void
add_to_digest(struct hasher *hash, const struct manifest_entry *entry, mode_t mask)
{
	char *text = xasprintf("%c %d %o %llu %s", entry->type, (entry->flags & ENTRY_MEMBER) != 0,
	    entry->type == ENTRY_FILE ? entry->mode & mask : 0, (unsigned long long)entry->size,
	    entry->link ? entry->link : entry->checksum);

	hasher_update(hash, entry->path, strlen(entry->path) + 1);
	hasher_update(hash, text, strlen(text) + 1);
	free(text);
}

void
manifest_digest(const struct manifest *manifest, char digest[MANIFEST_SHA256_SIZE])
{
	char second[MANIFEST_SHA256_SIZE];
	struct hasher as_in_git, complete;

	hasher_init(&as_in_git, 0);
	hasher_init(&complete, 0);
	EACH_ENTRY (entry, manifest) {
		const bool is_last = entry + 1 == manifest->entries + manifest->count;

		if (entry->type != ENTRY_DIRECTORY)
			add_to_digest(&as_in_git, entry, S_IXUSR);
		/* A directory with files exists whether or not it has an entry. */
		if (is_last || !path_is_within(entry[1].path, entry->path))
			add_to_digest(&complete, entry, DIGEST_MODE_MASK);
	}
	hasher_finish(&as_in_git, digest);
	hasher_finish(&complete, second);
	memcpy(digest + MANIFEST_SHA256_SIZE / 2, second, MANIFEST_SHA256_SIZE / 2);
}
