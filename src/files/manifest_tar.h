/* SPDX-License-Identifier: Apache-2.0 */
/*
 * manifest_tar.h: converts trees (manifest.h) to and from tar archives, which are the form of a small tree in a znode,
 * and the form that HTTP clients use. The archives have the format pax, with times in nanoseconds.
 *
 * The functions behave as those of manifest.h do, and load libarchive when they are first used.
 */
#pragma once

#include "files/manifest.h"

#define TAR_HEADER_SIZE 512
#define TAR_INLINE_MAX (64 * 1024) /* compressed size of the files in a task; every ZooKeeper server holds them */
#define TAR_UNPACKED_MAX (UINT64_C(64) << 20) /* their unpacked size, near gzip's maximum ratio */

/* Returns whether data begins like a tar archive, or like gzip data. */
bool tar_is_archive(const char *data, size_t len);
/*
 * Reads an untrusted archive, with or without gzip, into an empty manifest, which the caller frees even after an error.
 * Without put, the contents stay in memory, and TAR_UNPACKED_MAX applies. With it, they are packed as by
 * manifest_pack(), and may expand to 1 GiB more than the archive. Of several entries with one path, the last stays.
 */
bool tar_read(struct manifest *manifest, const char *data, size_t len, piece_put_fn *put, void *context,
    struct manifest_report *report);
/* Passes an uncompressed archive to on_data, without the deletions. For source, see manifest_read_contents(). */
bool tar_write(struct manifest *manifest, const struct extent_source *source, contents_fn *on_data, void *context,
    struct manifest_report *report);
/* Returns the size that tar_write() would produce, without reading a file, or 0 if one has 8 GiB or more. */
uint64_t tar_measure(const struct manifest *manifest);
/*
 * Sets the fields files_base64 and files_digest of a task, and the checksums of the files, which are local or in
 * memory. Fails with MANIFEST_TOO_LARGE if they do not fit in a task. The same files always give the same bytes.
 */
bool tar_put_inline(struct manifest *manifest, json_t *task, struct manifest_report *report);
/*
 * Reads all files that are sent with a task, or with the member "shared" of a job, into an empty manifest: those of its
 * "inputs", as by manifest_load(), and those of files_base64, as by tar_read(). If get is NULL, reads only the latter.
 */
bool manifest_load_sent(struct manifest *manifest, const json_t *task, piece_get_fn *get, void *context,
    struct manifest_report *report);
