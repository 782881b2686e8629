/* SPDX-License-Identifier: Apache-2.0 */
/*
 * manifest_tar.c: reads and writes tar archives with libarchive.
 */
#include "config.h"

#include "files/manifest_tar.h"

#include <archive.h>
#include <archive_entry.h>
#include <dlfcn.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "core/util/alloc.h"
#include "files/manifest_internal.h"

#define LIBRARY "libarchive.so.13"
#define GZIP_MAGIC "\x1f\x8b\x08"
#define TAR_MAGIC "ustar"
#define TAR_MAGIC_AT 257
#define NAME_COST 512 /* counted for each component of a path, so that the size limit also limits the inodes */
#define EXPANSION_MAX (UINT64_C(1) << 30)
#define PLAIN_SIZE_END (UINT64_C(1) << 33) /* from here on, the size of a file lengthens its header */
#define FLAGS_GROUP "zkq:" /* the start of a group name that has the flags of an entry; also in _upload.py */

/* ---- libarchive ---- */

/* clang-format off */
#define EACH_FUNCTION(X) \
	X(entry_filetype) X(entry_free) X(entry_gname) X(entry_hardlink) X(entry_mtime) X(entry_mtime_nsec) \
	X(entry_new) X(entry_pathname) X(entry_perm) X(entry_set_gname) X(entry_set_mode) X(entry_set_mtime) \
	X(entry_set_pathname) X(entry_set_size) X(entry_set_symlink) X(entry_size) X(entry_symlink) X(error_string) \
	X(filter_bytes) X(read_append_filter) X(read_data) X(read_free) X(read_header_position) X(read_new) \
	X(read_next_header) X(read_open_memory) X(read_support_format_tar) X(write_add_filter_gzip) X(write_close) \
	X(write_data) X(write_free) X(write_header) X(write_new) X(write_open) X(write_set_bytes_per_block) \
	X(write_set_bytes_in_last_block) X(write_set_format_pax) X(write_set_options)
/* clang-format on */

#define DECLARE(name) __typeof__(archive_##name) *name;
static struct {
	EACH_FUNCTION(DECLARE)
} libarchive;

/* Linking libarchive, with libxml2 and ICU, would slow the start of every command. */
static bool
load_library(struct manifest_report *report)
{
	static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
	static bool loaded;

#define RESOLVE(name) &&(libarchive.name = dlsym(handle, "archive_" #name))
	pthread_mutex_lock(&lock);
	if (!loaded) {
		void *handle = dlopen(LIBRARY, RTLD_LAZY);

		loaded = handle EACH_FUNCTION(RESOLVE);
	}
	const bool usable = loaded;
	pthread_mutex_unlock(&lock);
	if (!usable)
		manifest_fail(report, MANIFEST_FAILED, "%s; install libarchive", dlerror());
	return report->status == MANIFEST_OK;
}

static bool
fail_archive(struct archive *archive, struct manifest_report *report)
{
	const char *text = libarchive.error_string(archive);

	return manifest_fail(report, MANIFEST_INVALID, "invalid archive: %.300s", text ? text : "unknown error");
}

static bool
is_compressed(const char *data, size_t len)
{
	return len >= strlen(GZIP_MAGIC) && memcmp(data, GZIP_MAGIC, strlen(GZIP_MAGIC)) == 0;
}

bool
tar_is_archive(const char *data, size_t len)
{
	/* The NUL in the header rules out text that happens to have the magic string. */
	return is_compressed(data, len) ||
	    (len >= TAR_HEADER_SIZE && memcmp(data + TAR_MAGIC_AT, TAR_MAGIC, strlen(TAR_MAGIC)) == 0 &&
		memchr(data, '\0', TAR_MAGIC_AT));
}

/* Subtracts the space that an entry takes from *left. Returns false if it exceeds that. */
static bool
charge_entry(const struct manifest_entry *entry, uint64_t *left)
{
	uint64_t cost = NAME_COST;

	for (const char *slash = entry->path; (slash = strchr(slash, '/')); slash++)
		cost += NAME_COST;
	if (entry->size > *left || cost > *left - entry->size)
		return false;
	*left -= cost + entry->size;
	return true;
}

/* ---- reading ---- */

struct reading {
	struct archive *archive;
	struct packer packer;
	uint64_t space_left;
	uint64_t memory; /* that the entries take, without their contents */
};

/* A forged map of a sparse file can give more bytes than the size of the entry. */
static void
read_contents(struct reading *reading, struct manifest_entry *entry)
{
	struct packer *packer = &reading->packer;
	char block[BLOCK_SIZE];
	la_ssize_t len;

	if (packer->put)
		packer_begin(packer, entry);
	else
		entry->data = xmalloc(entry->size);
	for (uint64_t done = 0; done < entry->size && !packer->report->status; done += (uint64_t)len) {
		len = libarchive.read_data(reading->archive, block, MIN(sizeof block, entry->size - done));
		if (len <= 0)
			fail_archive(reading->archive, packer->report);
		else if (packer->put)
			packer_add(packer, block, (size_t)len);
		else
			memcpy(entry->data + done, block, (size_t)len);
	}
	if (packer->put)
		packer_end(packer);
	else
		manifest_read_contents(entry, NULL, NULL, NULL, packer->report);
}

static void
add_entry(struct reading *reading, const struct manifest_entry *entry)
{
	if (entry->type == ENTRY_FILE)
		read_contents(reading, manifest_add(reading->packer.manifest, entry));
	else if (entry->path[0] || entry->type != ENTRY_DIRECTORY)
		manifest_add(reading->packer.manifest, entry);
}

static void
read_entry(struct reading *reading, struct archive_entry *header)
{
	struct manifest_report *report = reading->packer.report;
	const char *path = libarchive.entry_pathname(header), *group = libarchive.entry_gname(header);
	const char *link = libarchive.entry_symlink(header);
	const mode_t type = libarchive.entry_filetype(header);
	struct manifest_entry entry = {
		.path = path_normalize(path ? path : ""),
		.type = type == AE_IFDIR ? ENTRY_DIRECTORY : ENTRY_FILE,
		.mode = libarchive.entry_perm(header) & ACCESSPERMS,
		.mtime = { libarchive.entry_mtime(header), libarchive.entry_mtime_nsec(header) },
		.size = type == AE_IFREG ? (uint64_t)libarchive.entry_size(header) : 0,
	};

	if (type == AE_IFLNK && link && link[0] && strlen(link) < PATH_MAX) {
		entry.type = ENTRY_LINK;
		entry.link = (char *)link;
	}
	if (group && strncmp(group, FLAGS_GROUP, strlen(FLAGS_GROUP)) == 0)
		entry.flags = manifest_parse_flags(group + strlen(FLAGS_GROUP));
	reading->memory += sizeof entry + sizeof(struct extent) + strlen(entry.path) + (entry.link ? strlen(link) : 0);
	if (!path || !path_is_below(path))
		manifest_fail(report, MANIFEST_INVALID, "invalid file name '%.300s'", path ? path : "");
	else if ((type != AE_IFREG && type != AE_IFDIR && !entry.link) || libarchive.entry_hardlink(header))
		manifest_fail(report, MANIFEST_INVALID, "%.300s in the archive is a hard link or a special file", path);
	else if (!charge_entry(&entry, &reading->space_left) || reading->memory > TAR_UNPACKED_MAX)
		manifest_fail(report, MANIFEST_TOO_LARGE, "%.200s: the files exceed the limit of %s before compression",
		    path, reading->packer.put ? "1 GiB" : "64 MiB");
	else if (manifest_charge(&entry, reading->packer.put ? 0 : entry.size, report))
		add_entry(reading, &entry);
	free(entry.path);
}

static void
reverse_entries(struct manifest *manifest)
{
	for (size_t i = 0; i < manifest->count / 2; i++) {
		const struct manifest_entry entry = manifest->entries[i];

		manifest->entries[i] = manifest->entries[manifest->count - 1 - i];
		manifest->entries[manifest->count - 1 - i] = entry;
	}
}

bool
tar_read(struct manifest *manifest, const char *data, size_t len, piece_put_fn *put, void *context,
    struct manifest_report *report)
{
	if (!load_library(report))
		return false;
	struct archive *archive = xcheck(libarchive.read_new());
	struct reading reading = { .archive = archive,
		.packer = { .manifest = manifest, .put = put, .context = context, .report = report },
		.space_left = put ? len + EXPANSION_MAX : TAR_UNPACKED_MAX };
	struct archive_entry *header;

	libarchive.read_support_format_tar(archive);
	/* Set the filter explicitly: auto-detection would accept nested compression, which expands without limit. */
	if (is_compressed(data, len))
		libarchive.read_append_filter(archive, ARCHIVE_FILTER_GZIP);
	int status = libarchive.read_open_memory(archive, data, len);
	/* ARCHIVE_WARN means that the locale cannot represent a name, but its bytes are correct. */
	while ((status == ARCHIVE_OK || status == ARCHIVE_WARN) && !report->status)
		if ((status = libarchive.read_next_header(archive, &header)) == ARCHIVE_OK || status == ARCHIVE_WARN)
			read_entry(&reading, header);
	/* libarchive also reports a regular end if the data stops where a header would begin. */
	if (status != ARCHIVE_EOF)
		fail_archive(archive, report);
	else if (libarchive.filter_bytes(archive, 0) == libarchive.read_header_position(archive))
		manifest_fail(report, MANIFEST_INVALID, "invalid archive: it is truncated (no end-of-archive marker)");
	libarchive.read_free(archive);
	packer_finish(&reading.packer);
	reverse_entries(manifest);
	return manifest_sort(manifest, report);
}

/* Frees newer. */
static void
add_layer(struct manifest *manifest, struct manifest *newer, const struct manifest_report *report)
{
	if (report->status == MANIFEST_OK && newer->count)
		manifest_overlay(manifest, newer);
	manifest_free(newer);
}

bool
manifest_load_sent(struct manifest *manifest, const json_t *task, piece_get_fn *get, void *context,
    struct manifest_report *report)
{
	struct manifest layer = { 0 };
	size_t len;

	EACH_ITEM (input, get ? json_object_get(task, "inputs") : NULL) {
		if (has_string(input, "as", "archive"))
			manifest_load(&layer, get_string_or(input, "sha256", ""), NULL, get, context, report);
		add_layer(manifest, &layer, report);
	}
	char *archive = get_bytes(task, "files", &len);
	if (archive)
		tar_read(&layer, archive, len, NULL, NULL, report);
	else if (get_string(task, "files_base64"))
		manifest_fail(report, MANIFEST_INVALID, "files_base64: must be base64");
	add_layer(manifest, &layer, report);
	free(archive);
	return report->status == MANIFEST_OK;
}

/* ---- writing ---- */

struct writing {
	struct archive *archive;
	contents_fn *on_data;
	void *context;
	struct manifest_report *report;
};

static la_ssize_t
on_block(struct archive *archive, void *context, const void *data, size_t len)
{
	const struct writing *writing = context;

	(void)archive;
	if (len && !writing->report->status && !writing->on_data(writing->context, data, len))
		manifest_fail(writing->report, MANIFEST_FAILED, "cannot write the archive");
	/* libarchive leaks memory after a failed write, so errors are only recorded. */
	return (la_ssize_t)len;
}

static bool
on_contents(void *context, const char *data, size_t len)
{
	const struct writing *writing = context;

	if (libarchive.write_data(writing->archive, data, len) != (la_ssize_t)len)
		fail_archive(writing->archive, writing->report);
	return writing->report->status == MANIFEST_OK;
}

static void
write_header(const struct writing *writing, const struct manifest_entry *entry)
{
	static const mode_t types[] = {
		[ENTRY_FILE] = AE_IFREG, [ENTRY_DIRECTORY] = AE_IFDIR, [ENTRY_LINK] = AE_IFLNK
	};
	struct archive_entry *header = xcheck(libarchive.entry_new());
	char group[sizeof FLAGS_GROUP + sizeof FLAG_LETTERS] = FLAGS_GROUP;

	manifest_format_flags(entry->flags, group + strlen(FLAGS_GROUP));
	libarchive.entry_set_pathname(header, entry->path);
	libarchive.entry_set_gname(header, entry->flags ? group : "");
	libarchive.entry_set_mode(header, types[entry->type] | entry->mode);
	libarchive.entry_set_mtime(header, entry->mtime.tv_sec, entry->mtime.tv_nsec);
	libarchive.entry_set_size(header, (la_int64_t)entry->size);
	libarchive.entry_set_symlink(header, entry->link);
	if (libarchive.write_header(writing->archive, header) < ARCHIVE_WARN)
		fail_archive(writing->archive, writing->report);
	libarchive.entry_free(header);
}

static bool
write_archive(struct manifest *manifest, const struct extent_source *source, bool compress, struct writing writing)
{
	if (!load_library(writing.report))
		return false;
	writing.archive = xcheck(libarchive.write_new());
	libarchive.write_set_format_pax(writing.archive);
	libarchive.write_set_options(writing.archive, "pax:hdrcharset=BINARY"); /* names are bytes in every locale */
	/* Without blocks, each small file would reach on_data in six pieces. The last block is not padded. */
	libarchive.write_set_bytes_per_block(writing.archive, 64 << 10);
	libarchive.write_set_bytes_in_last_block(writing.archive, 1);
	if (compress) {
		libarchive.write_add_filter_gzip(writing.archive);
		libarchive.write_set_options(writing.archive, "gzip:!timestamp,gzip:compression-level=9");
	}
	if (libarchive.write_open(writing.archive, &writing, NULL, on_block, NULL) != ARCHIVE_OK)
		fail_archive(writing.archive, writing.report);
	EACH_ENTRY (entry, manifest) {
		if (entry->type != ENTRY_DELETED && !writing.report->status)
			write_header(&writing, entry);
		if (entry->type == ENTRY_FILE)
			manifest_read_contents(entry, source, on_contents, &writing, writing.report);
	}
	if (libarchive.write_close(writing.archive) != ARCHIVE_OK)
		fail_archive(writing.archive, writing.report);
	libarchive.write_free(writing.archive);
	return writing.report->status == MANIFEST_OK;
}

bool
tar_write(struct manifest *manifest, const struct extent_source *source, contents_fn *on_data, void *context,
    struct manifest_report *report)
{
	return write_archive(manifest, source, false, (struct writing){ NULL, on_data, context, report });
}

static bool
count_bytes(void *size, const char *data, size_t len)
{
	(void)data;
	*(uint64_t *)size += len;
	return true;
}

/* Writes the headers of empty files, and adds the blocks of the real ones. */
uint64_t
tar_measure(const struct manifest *manifest)
{
	struct manifest empty = { 0 };
	uint64_t size = 0;
	bool is_known = true;

	EACH_ENTRY (entry, manifest) {
		struct manifest_entry *copy = manifest_add(&empty, entry);

		is_known &= entry->size < PLAIN_SIZE_END;
		size += roundup(entry->size, TAR_HEADER_SIZE);
		copy->size = 0;
		copy->checksum[0] = '\0';
	}
	is_known &= tar_write(&empty, NULL, count_bytes, &size, &(struct manifest_report){ 0 });
	manifest_free(&empty);
	return is_known ? size : 0;
}

struct inline_archive {
	char data[TAR_INLINE_MAX];
	size_t len;
	struct manifest_report *report;
};

static bool
on_inline_data(void *context, const char *data, size_t len)
{
	struct inline_archive *archive = context;

	if (len > sizeof archive->data - archive->len)
		return manifest_fail(archive->report, MANIFEST_TOO_LARGE,
		    "the files exceed the limit of 64 KiB after compression");
	memcpy(archive->data + archive->len, data, len);
	archive->len += len;
	return true;
}

bool
tar_put_inline(struct manifest *manifest, json_t *task, struct manifest_report *report)
{
	uint64_t space_left = TAR_UNPACKED_MAX;
	char digest[MANIFEST_SHA256_SIZE];

	EACH_ENTRY (entry, manifest)
		if (!charge_entry(entry, &space_left))
			return manifest_fail(report, MANIFEST_TOO_LARGE,
			    "%.200s: the files exceed the limit of 64 MiB before compression", entry->path);
	struct inline_archive *archive = xcalloc(1, sizeof *archive);
	archive->report = report;
	if (write_archive(manifest, NULL, true, (struct writing){ NULL, on_inline_data, archive, report })) {
		manifest_digest(manifest, digest);
		put_value(task, "files_base64", encode_base64(archive->data, archive->len));
		put_string(task, "files_digest", digest);
	}
	free(archive);
	return report->status == MANIFEST_OK;
}
