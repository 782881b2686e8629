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
#include <utlist.h>

#include "base/spare.h"
#include "core/util/alloc.h"
#include "files/manifest_internal.h"

/* An extent of this size is a whole piece. For less, two more requests do not pay off. */
#define LARGE_FILE_BYTES (512 << 10)
/* About this much is uploaded again when a small file changes, and downloaded for a member that needs only one. */
#define SHARED_AVERAGE_BYTES (1 << 20)
#define SHARED_MAX_BYTES (2 << 20)
#define FILE_WEIGHT 1024 /* limits the number of tiny files in a piece, whose lines all change with it */
#define OWN_BUFFERS 2    /* one piece is hashed while another is stored */
#define BUFFERS_MAX 4    /* with spare ones; three threads hash about as fast as one reads and encrypts */

/* ---- reading ---- */

size_t
manifest_expect_piece_size(const struct extent *extent)
{
	return extent->len < LARGE_FILE_BYTES ? SHARED_MAX_BYTES : extent->len;
}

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

/* Contains either one block of a large file, or whole small files. */
struct packed_piece {
	char *data;
	size_t len;
	bool is_spare;
	size_t first, last; /* the positions of the entries that may have an extent in it */
	size_t block;       /* the position of that extent in each of them */
	char name[MANIFEST_SHA256_SIZE];
	struct hash_job job;
	struct packed_piece *next;
};

/* The blocks of a large file are its pieces, so their names are the input of its checksum. */
static void
set_large_checksum(struct manifest_entry *entry, struct manifest_report *report)
{
	char checksum[MANIFEST_SHA256_SIZE];
	struct hasher blocks;

	hasher_init(&blocks, 0);
	for (size_t i = 0; i < entry->extent_count; i++)
		add_block(&blocks, entry->extents[i].piece);
	hasher_finish(&blocks, checksum);
	set_checksum(entry, entry->extent_count == 1 ? entry->extents[0].piece : checksum, report);
}

static void
name_extents(struct packer *packer, const struct packed_piece *piece)
{
	for (size_t i = piece->first; i <= piece->last; i++) {
		struct manifest_entry *entry = &packer->manifest->entries[i];

		/* An entry in between may have no contents, or may have been stored before. */
		if (entry->extent_count == 0 || entry->extents[piece->block].piece[0])
			continue;
		memcpy(entry->extents[piece->block].piece, piece->name, sizeof piece->name);
		if (entry->size >= LARGE_FILE_BYTES && piece->block == (entry->size - 1) / MANIFEST_PIECE_MAX)
			set_large_checksum(entry, packer->report);
	}
}

/* Waits for the name of the oldest piece, stores the piece, and returns it for reuse. */
static struct packed_piece *
put_oldest(struct packer *packer)
{
	struct packed_piece *piece = packer->hashing;

	packer->hashing = piece->next;
	hash_job_wait(&piece->job);
	name_extents(packer, piece);
	if (!packer->report->status && !packer->put(packer->context, piece->data, piece->len, piece->name))
		manifest_fail(packer->report, MANIFEST_FAILED, "cannot store the files");
	return piece;
}

/* Returns NULL if the packer cannot have another buffer. */
static struct packed_piece *
create_piece(struct packer *packer)
{
	struct packed_piece piece = { .is_spare = packer->buffer_count >= OWN_BUFFERS };

	if (packer->buffer_count == BUFFERS_MAX || (piece.is_spare && !spare_reserve(MANIFEST_PIECE_MAX)))
		return NULL;
	piece.data = xmalloc(MANIFEST_PIECE_MAX);
	packer->buffer_count++;
	return xmemdup(&piece, sizeof piece);
}

static void
free_piece(struct packed_piece *piece)
{
	if (piece->is_spare)
		spare_release(MANIFEST_PIECE_MAX);
	free(piece->data);
	free(piece);
}

static void
begin_piece(struct packer *packer)
{
	struct packed_piece *piece = create_piece(packer);

	if (!piece)
		piece = put_oldest(packer);
	piece->len = 0;
	piece->first = piece->last = packer->current;
	piece->block = packer->manifest->entries[packer->current].extent_count;
	packer->piece = piece;
}

static void
end_piece(struct packer *packer)
{
	struct packed_piece *piece = packer->piece;

	if (!piece)
		return;
	hash_job_start(&piece->job, piece->data, piece->len, piece->name);
	LL_APPEND(packer->hashing, piece);
	packer->piece = NULL;
}

/* Gives the last len bytes of the piece to the current file. */
static void
add_extent(struct packer *packer, size_t len)
{
	struct manifest_entry *entry = &packer->manifest->entries[packer->current];

	entry->extents = xreallocarray(entry->extents, entry->extent_count + 1, sizeof *entry->extents);
	entry->extents[entry->extent_count++] =
	    (struct extent){ .offset = (uint32_t)(packer->piece->len - len), .len = (uint32_t)len };
	packer->piece->last = packer->current;
}

static void
end_block(struct packer *packer)
{
	add_extent(packer, packer->piece->len);
	end_piece(packer);
}

void
packer_begin(struct packer *packer, struct manifest_entry *entry)
{
	if (entry->size >= LARGE_FILE_BYTES || (packer->piece && packer->piece->len + entry->size > SHARED_MAX_BYTES) ||
	    manifest_begins_piece(entry->path, entry->size + FILE_WEIGHT, SHARED_AVERAGE_BYTES))
		end_piece(packer);
	packer->current = (size_t)(entry - packer->manifest->entries);
	free(entry->extents);
	entry->extents = NULL;
	entry->extent_count = 0;
}

bool
packer_add(void *context, const char *data, size_t len)
{
	struct packer *packer = context;

	for (size_t part; len > 0 && !packer->report->status; data += part, len -= part) {
		if (!packer->piece)
			begin_piece(packer);
		struct packed_piece *piece = packer->piece;

		part = MIN(len, MANIFEST_PIECE_MAX - piece->len);
		memcpy(piece->data + piece->len, data, part);
		piece->len += part;
		if (piece->len == MANIFEST_PIECE_MAX)
			end_block(packer);
	}
	return packer->report->status == MANIFEST_OK;
}

static void
end_small_file(struct packer *packer, struct manifest_entry *entry)
{
	char checksum[MANIFEST_SHA256_SIZE];
	const char *data = "";

	if (entry->size > 0) {
		add_extent(packer, entry->size);
		data = packer->piece->data + entry->extents[0].offset;
	}
	sha256_hex(data, entry->size, checksum);
	set_checksum(entry, checksum, packer->report);
}

void
packer_end(struct packer *packer)
{
	struct manifest_entry *entry = &packer->manifest->entries[packer->current];

	if (packer->report->status)
		return;
	if (entry->size < LARGE_FILE_BYTES)
		end_small_file(packer, entry);
	else if (packer->piece)
		end_block(packer);
}

bool
packer_finish(struct packer *packer)
{
	if (!packer->report->status)
		end_piece(packer);
	else if (packer->piece)
		free_piece(packer->piece);
	while (packer->hashing)
		free_piece(put_oldest(packer));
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
