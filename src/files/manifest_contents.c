/* SPDX-License-Identifier: Apache-2.0 */
/*
 * manifest_contents.c: reads and verifies the contents of files, and packs them into pieces.
 */
#include "config.h"

#include <errno.h>
#include <fcntl.h>
#include <nettle/base16.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/util/alloc.h"
#include "files/manifest_internal.h"

/* An extent of this size is a whole piece. For less, two more requests do not pay off. */
#define LARGE_FILE_BYTES (512 << 10)
/* About this much is uploaded again when a small file changes, and downloaded for a member that needs only one. */
#define SHARED_AVERAGE_BYTES (1 << 20)
#define SHARED_MAX_BYTES (2 << 20)
#define FILE_WEIGHT 1024 /* limits the number of tiny files in a piece, whose lines all change with it */

/* ---- reading ---- */

const char *
piece_cache_get(void *context, const struct extent *extent)
{
	struct piece_cache *cache = context;

	if (!cache->data || strcmp(cache->sha256, extent->piece) != 0) {
		memcpy(cache->sha256, extent->piece, sizeof cache->sha256);
		cache->data = cache->get(cache->context, extent->piece, &cache->len);
	}
	if (!cache->data || extent->offset + extent->len > cache->len)
		return NULL;
	return extent->len < LARGE_FILE_BYTES || extent->len == cache->len ? cache->data + extent->offset : NULL;
}

static bool
fail_changed(const struct manifest_entry *entry, struct manifest_report *report)
{
	return manifest_fail(report, MANIFEST_INVALID,
	    "%.300s changed while it was being read; wait until it is complete, or leave it out", entry->path);
}

/* The inode shows that this is the file that the scan has found, and that no link has taken its place. */
static bool
is_unchanged(int fd, const struct manifest_entry *entry)
{
	struct stat file;

	return fstat(fd, &file) == 0 && S_ISREG(file.st_mode) && file.st_dev == entry->device &&
	    file.st_ino == entry->inode && (uint64_t)file.st_size == entry->size &&
	    file.st_mtim.tv_sec == entry->mtime.tv_sec && file.st_mtim.tv_nsec == entry->mtime.tv_nsec;
}

static void
read_local_file(const struct manifest_entry *entry, contents_fn *on_data, void *context, struct manifest_report *report)
{
	const int fd = open(entry->source, O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
	char block[BLOCK_SIZE];
	uint64_t left = entry->size;
	ssize_t len = fd < 0 ? -1 : 1;

	if (fd >= 0 && is_unchanged(fd, entry))
		while ((len = read(fd, block, sizeof block)) > 0 && (uint64_t)len <= left &&
		    on_data(context, block, (size_t)len))
			left -= (uint64_t)len;
	if (len < 0)
		manifest_fail(report, manifest_read_status(errno), "cannot read %.300s: %m", entry->source);
	else if (len > 0 || left > 0 || !is_unchanged(fd, entry))
		fail_changed(entry, report);
	if (fd >= 0)
		close(fd);
}

/* Passes exactly entry->size bytes, or fails. */
static void
read_unverified(const struct manifest_entry *entry, const struct extent_source *source, contents_fn *on_data,
    void *context, struct manifest_report *report)
{
	if (report->status || entry->size == 0)
		return;
	if (entry->data) {
		on_data(context, entry->data, entry->size);
	} else if (entry->source) {
		read_local_file(entry, on_data, context, report);
	} else if (!source || !entry->extent_count) {
		manifest_fail(report, MANIFEST_INVALID, "the contents of %.300s are missing", entry->path);
	} else {
		for (size_t i = 0; i < entry->extent_count && !report->status; i++) {
			const char *data = source->get(source->context, &entry->extents[i]);

			if (!data || !on_data(context, data, entry->extents[i].len))
				manifest_fail(report, MANIFEST_FAILED, "cannot get the contents of %.300s",
				    entry->path);
		}
	}
}

/* Adds the checksum of a block to that of its file. */
static void
add_block(struct hasher *blocks, const char sha256[MANIFEST_SHA256_SIZE])
{
	uint8_t digest[SHA256_DIGEST_SIZE];
	size_t len = sizeof digest;
	struct base16_decode_ctx decoder;

	base16_decode_init(&decoder);
	base16_decode_update(&decoder, &len, digest, 2 * sizeof digest, sha256);
	hasher_update(blocks, digest, sizeof digest);
}

struct hashing {
	struct hasher block, blocks;
	char checksum[MANIFEST_SHA256_SIZE]; /* of the last complete block */
	uint64_t done, size;
	const struct extent *extent; /* the next one, if the contents come from pieces */
	contents_fn *on_data;
	void *context;
};

static bool
hash_data(void *context, const char *data, size_t len)
{
	struct hashing *hashing = context;
	const struct extent *extent = hashing->extent ? hashing->extent++ : NULL;

	for (size_t at = 0, part; at < len; at += part, hashing->done += part) {
		const size_t offset = hashing->done % MANIFEST_PIECE_MAX;
		const size_t left = MIN(MANIFEST_PIECE_MAX - offset, hashing->size - hashing->done);

		part = MIN(len - at, left);
		/* The block is a piece, which has been verified on receipt. */
		if (extent && offset == 0 && at == 0 && len == left && len >= LARGE_FILE_BYTES) {
			memcpy(hashing->checksum, extent->piece, sizeof hashing->checksum);
		} else {
			if (offset == 0)
				hasher_init(&hashing->block, left);
			hasher_update(&hashing->block, data + at, part);
			if (part == left)
				hasher_finish(&hashing->block, hashing->checksum);
		}
		if (part == left)
			add_block(&hashing->blocks, hashing->checksum);
	}
	return !hashing->on_data || hashing->on_data(hashing->context, data, len);
}

static void
set_checksum(struct manifest_entry *entry, const char checksum[MANIFEST_SHA256_SIZE], struct manifest_report *report)
{
	if (report->status)
		return;
	if (!entry->checksum[0])
		memcpy(entry->checksum, checksum, sizeof entry->checksum);
	else if (strcmp(entry->checksum, checksum) != 0 && entry->source)
		fail_changed(entry, report);
	else if (strcmp(entry->checksum, checksum) != 0)
		manifest_fail(report, MANIFEST_INVALID, "%.300s does not match its checksum", entry->path);
}

bool
manifest_read_contents(struct manifest_entry *entry, const struct extent_source *source, contents_fn *on_data,
    void *context, struct manifest_report *report)
{
	struct hashing hashing = { .size = entry->size,
		.extent = entry->data || entry->source ? NULL : entry->extents,
		.on_data = on_data,
		.context = context };

	hasher_init(&hashing.blocks, 0);
	read_unverified(entry, source, hash_data, &hashing, report);
	if (entry->size == 0 || entry->size > MANIFEST_PIECE_MAX)
		hasher_finish(&hashing.blocks, hashing.checksum);
	set_checksum(entry, hashing.checksum, report);
	return report->status == MANIFEST_OK;
}

struct writing {
	int fd;
	const char *path;
	struct manifest_report *report;
};

static bool
write_data(void *context, const char *data, size_t len)
{
	const struct writing *writing = context;

	for (ssize_t done; len > 0; data += done, len -= (size_t)done)
		if ((done = write(writing->fd, data, len)) < 0)
			return manifest_fail(writing->report, MANIFEST_FAILED, "cannot write %.300s: %m",
			    writing->path);
	return true;
}

bool
manifest_write_contents(struct manifest_entry *entry, const struct extent_source *source, int fd,
    struct manifest_report *report)
{
	return manifest_read_contents(entry, source, write_data, &(struct writing){ fd, entry->path, report }, report);
}

/* ---- packing ---- */

static void
put_previous(struct packer *packer)
{
	if (packer->previous_len && !packer->report->status &&
	    !packer->put(packer->context, packer->previous, packer->previous_len, packer->previous_name))
		manifest_fail(packer->report, MANIFEST_FAILED, "cannot store the files");
}

/* Computes packer->name while the previous piece is being stored, and begins a new piece. */
static void
end_piece(struct packer *packer)
{
	char *spare = packer->previous ? packer->previous : xmalloc(MANIFEST_PIECE_MAX);
	struct hash_job job;

	hash_job_start(&job, packer->piece, packer->len, packer->name);
	put_previous(packer);
	hash_job_wait(&job);
	memcpy(packer->previous_name, packer->name, sizeof packer->name);
	packer->previous = packer->piece;
	packer->previous_len = packer->len;
	packer->piece = spare;
	packer->len = 0;
}

static void
flush_shared_piece(struct packer *packer)
{
	if (packer->len == 0)
		return;
	end_piece(packer);
	for (size_t i = packer->first; i <= packer->current; i++) {
		struct extent *extent = packer->manifest->entries[i].extents;

		if (extent && !extent->piece[0])
			memcpy(extent->piece, packer->name, sizeof packer->name);
	}
}

/* Ends the next block of a large file. The names of these pieces are also the input of its checksum. */
static void
flush_block(struct packer *packer, struct manifest_entry *entry)
{
	struct extent extent = { .len = (uint32_t)packer->len };

	if (packer->len == 0)
		return;
	end_piece(packer);
	memcpy(extent.piece, packer->name, sizeof packer->name);
	entry->extents = xreallocarray(entry->extents, entry->extent_count + 1, sizeof extent);
	entry->extents[entry->extent_count++] = extent;
	add_block(&packer->blocks, extent.piece);
}

void
packer_begin(struct packer *packer, struct manifest_entry *entry)
{
	if (entry->size >= LARGE_FILE_BYTES || packer->len + entry->size > SHARED_MAX_BYTES ||
	    manifest_begins_piece(entry->path, entry->size + FILE_WEIGHT, SHARED_AVERAGE_BYTES))
		flush_shared_piece(packer);
	packer->current = (size_t)(entry - packer->manifest->entries);
	if (packer->len == 0)
		packer->first = packer->current;
	if (!packer->piece)
		packer->piece = xmalloc(MANIFEST_PIECE_MAX);
	free(entry->extents);
	entry->extents = NULL;
	entry->extent_count = 0;
	hasher_init(&packer->blocks, 0);
}

bool
packer_add(void *context, const char *data, size_t len)
{
	struct packer *packer = context;

	for (size_t part; len > 0 && !packer->report->status; data += part, len -= part) {
		part = MIN(len, MANIFEST_PIECE_MAX - packer->len);
		memcpy(packer->piece + packer->len, data, part);
		packer->len += part;
		if (packer->len == MANIFEST_PIECE_MAX)
			flush_block(packer, &packer->manifest->entries[packer->current]);
	}
	return packer->report->status == MANIFEST_OK;
}

void
packer_end(struct packer *packer)
{
	struct manifest_entry *entry = &packer->manifest->entries[packer->current];
	char checksum[MANIFEST_SHA256_SIZE];

	if (entry->size >= LARGE_FILE_BYTES)
		flush_block(packer, entry);
	if (packer->report->status)
		return;
	if (entry->size < LARGE_FILE_BYTES) {
		const struct extent extent = { "", (uint32_t)(packer->len - entry->size), (uint32_t)entry->size };

		hasher_update(&packer->blocks, packer->piece + extent.offset, extent.len);
		entry->extents = extent.len ? xmemdup(&extent, sizeof extent) : NULL;
		entry->extent_count = extent.len ? 1 : 0;
	}
	hasher_finish(&packer->blocks, checksum);
	const bool is_one_block = entry->size >= LARGE_FILE_BYTES && entry->size <= MANIFEST_PIECE_MAX;
	set_checksum(entry, is_one_block ? entry->extents[0].piece : checksum, packer->report);
}

bool
packer_finish(struct packer *packer)
{
	if (!packer->report->status)
		flush_shared_piece(packer);
	put_previous(packer);
	free(packer->previous);
	free(packer->piece);
	return packer->report->status == MANIFEST_OK;
}

/* An upload can take long, and a file may well change between the scan and its turn. */
static void
refresh_entry(struct manifest_entry *entry)
{
	struct stat file;

	if (entry->source && !entry->checksum[0] && stat(entry->source, &file) == 0) {
		entry->size = (uint64_t)file.st_size;
		entry->mtime = file.st_mtim;
	}
}

bool
manifest_pack(struct manifest *manifest, piece_put_fn *put, void *context, struct manifest_report *report)
{
	struct packer packer = { .manifest = manifest, .put = put, .context = context, .report = report };

	EACH_ENTRY (entry, manifest) {
		if (report->status || entry->type != ENTRY_FILE || (!entry->data && !entry->source))
			continue;
		refresh_entry(entry);
		packer_begin(&packer, entry);
		read_unverified(entry, NULL, packer_add, &packer, report);
		packer_end(&packer);
	}
	return packer_finish(&packer);
}
