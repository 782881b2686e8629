/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tarball_internal.h: what tarball_write.c and tarball_read.c share.
 */
#pragma once

#include <archive.h>
#include <archive_entry.h>
#include <nettle/sha2.h>

#include "base/tarball.h"

#define BLOCK_SIZE (64 * 1024)

/* clang-format off */
#define EACH_FUNCTION(X) \
	X(entry_filetype) X(entry_free) X(entry_hardlink) X(entry_mtime) X(entry_new) X(entry_pathname) X(entry_perm) \
	X(entry_set_mode) X(entry_set_mtime) X(entry_set_pathname) X(entry_set_size) X(entry_set_symlink) \
	X(entry_size) X(entry_symlink) X(error_string) X(read_append_filter) X(read_data) X(read_free) X(read_new) \
	X(read_next_header) X(read_open) X(read_open_fd) X(read_open2) X(read_support_format_tar) \
	X(entry_gname) X(entry_set_gname) X(filter_bytes) X(read_header_position) \
	X(write_add_filter_gzip) X(write_close) X(write_data) X(write_finish_entry) X(write_free) X(write_header) \
	X(write_new) X(write_open) X(write_set_bytes_per_block) X(write_set_format_gnutar) X(write_set_options)
/* clang-format on */

#define DECLARE(name) __typeof__(archive_##name) *name;
extern struct libarchive {
	EACH_FUNCTION(DECLARE)
} libarchive;

/* Fills in libarchive. Returns false after reporting an error. */
bool tarball_load_library(struct tarball_report *report);
const char *tarball_error_of(struct archive *archive);
bool tarball_is_compressed(const char *data, size_t len);
/* Returns a new reader that has yet to be opened. */
struct archive *tarball_new_reader(bool compressed);
/* Records the first error. Returns false. */
bool tarball_fail(struct tarball_report *report, enum tarball_status status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Returns false with errno. */
bool tarball_write_all(int fd, const char *data, size_t len);

/* Returns a copy of path without empty components and ".". */
char *tarball_normalize(const char *path);
/*
 * Returns the new name that the symbolic link with this normalized name refers to, or NULL unless the link is safe.
 * Sets *base_len to the length of the directory in name that the leading ".." components of text lead to.
 */
char *tarball_resolve_link(const char *name, const char *text, size_t *base_len);
/* Reports an error and returns false unless an entry with this normalized name is safe to unpack. */
bool tarball_check_entry(struct archive_entry *entry, const char *name, struct tarball_report *report);
/* Adds the size of an entry to *total. Reports an error and returns false if the total exceeds the limit. */
bool tarball_count_entry(const char *name, int64_t size, bool sent, uint64_t *total, struct tarball_report *report);

/*
 * The checksum of a file is the SHA-256 of the SHA-256 of each of its pieces, so that a large file needs to be hashed
 * only once when it is uploaded.
 */
struct tarball_checksum {
	struct sha256_ctx pieces, piece;
	size_t piece_len;
};

void tarball_checksum_init(struct tarball_checksum *checksum);
void tarball_checksum_update(struct tarball_checksum *checksum, const char *data, size_t len);
void tarball_checksum_finish(struct tarball_checksum *checksum, char text[TARBALL_DIGEST_SIZE]);
void tarball_format_digest(const uint8_t digest[SHA256_DIGEST_SIZE], char text[TARBALL_DIGEST_SIZE]);
