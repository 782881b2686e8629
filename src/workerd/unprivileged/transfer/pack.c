/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pack.c: passes the pieces of a result to the stager, or writes them to a file; see pack.h.
 */
#include "config.h"

#include "workerd/unprivileged/transfer/pack.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "codec/store.h"
#include "core/util/alloc.h"
#include "io/clock.h"
#include "io/directory.h"
#include "workerd/common/piece_file.h"
#include "workerd/unprivileged/transfer/changes.h"
#include "workerd/unprivileged/transfer/kept.h"

/* The state of an attempt to save the tree, either in the store or in the file. */
struct packer {
	const struct pack_conf *conf;
	const struct manifest *given;
	struct manifest_report *report;
	bool to_store, store_failed;
	json_t *saved;       /* the set of the pieces that are saved, or will be after flush_pieces() */
	uint64_t text_bytes; /* of the manifest */
};

/* Returns false if the store has failed. */
static bool
send_request(struct packer *packer, const char *sha256, const char *data, size_t size)
{
	if (packer->store_failed || !piece_file_write(packer->conf->stager_fd, sha256, data, size))
		packer->store_failed = true;
	return !packer->store_failed;
}

/* Returns the next answer of the stager, or 0 if the store has failed. */
static char
read_answer(struct packer *packer)
{
	char answer = 0;

	if (packer->store_failed || read(packer->conf->stager_fd, &answer, 1) != 1)
		packer->store_failed = true;
	packer->conf->on_data(NULL, NULL, 0);
	return answer;
}

static void
flush_pieces(struct packer *packer)
{
	if (!packer->to_store || packer->report->status)
		return;
	if (!send_request(packer, PIECE_FLUSH, NULL, 0) || read_answer(packer) != PIECE_STORED)
		manifest_fail(packer->report, MANIFEST_FAILED, "cannot store the files");
}

/* Asks for each piece in packer->saved, and removes those that the store lacks. Returns whether it has all. */
static bool
query_saved(struct packer *packer)
{
	json_auto_t *asked = json_copy(packer->saved);

	for (void *next = json_object_iter(asked); next;) {
		char names[PIECE_QUERY_MAX][SHA256_HEX_SIZE] = { 0 };
		size_t count = 0;

		for (; next && count < PIECE_QUERY_MAX; next = json_object_iter_next(asked, next))
			snprintf(names[count++], sizeof *names, "%s", json_object_iter_key(next));
		send_request(packer, PIECE_QUERY, (const char *)names, count * sizeof *names);
		for (size_t i = 0; i < count; i++)
			if (read_answer(packer) != PIECE_STORED)
				json_object_del(packer->saved, names[i]);
	}
	return json_object_size(packer->saved) == json_object_size(asked);
}

static bool
fail_writing(struct manifest_report *report)
{
	return manifest_fail(report, MANIFEST_FAILED, "cannot write their copy: %s", strerror(errno));
}

static bool
put_piece(void *context, const char *data, size_t len, const char *sha256)
{
	struct packer *packer = context;

	packer->conf->on_data(NULL, data, len);
	if (get_bool(packer->saved, sha256))
		return true;
	put_bool(packer->saved, sha256, true);
	if (packer->to_store)
		return send_request(packer, sha256, data, len) && read_answer(packer) == PIECE_ACCEPTED;
	return piece_file_write(packer->conf->file_fd, sha256, data, len) || fail_writing(packer->report);
}

static bool
put_text(void *context, const char *data, size_t len, const char *sha256)
{
	((struct packer *)context)->text_bytes += len;
	return put_piece(context, data, len, sha256);
}

/* Returns the given file with the same path and contents, if that came from pieces. */
static const struct manifest_entry *
find_origin(const struct packer *packer, const struct manifest_entry *entry)
{
	const struct manifest_entry *old = entry->checksum[0] ? manifest_find(packer->given, entry->path) : NULL;

	return old && old->extent_count > 0 && strcmp(old->checksum, entry->checksum) == 0 ? old : NULL;
}

static bool
is_saved(const struct packer *packer, const struct manifest_entry *entry)
{
	for (size_t i = 0; i < entry->extent_count; i++)
		if (!get_bool(packer->saved, entry->extents[i].piece))
			return false;
	return true;
}

/* Lets each file refer to the pieces from which it came, if it has the same contents and the store has those pieces. */
static void
reuse_pieces(struct packer *packer, struct manifest *tree)
{
	EACH_ENTRY (entry, tree) {
		const struct manifest_entry *old = find_origin(packer, entry);

		for (size_t i = 0; old && i < old->extent_count; i++)
			put_bool(packer->saved, old->extents[i].piece, true);
	}
	query_saved(packer);
	EACH_ENTRY (entry, tree) {
		const struct manifest_entry *old = find_origin(packer, entry);

		if (!old || !is_saved(packer, old))
			continue;
		free(entry->source);
		entry->source = NULL;
		entry->extents = xmemdup(old->extents, old->extent_count * sizeof *old->extents);
		entry->extent_count = old->extent_count;
	}
}

/* Nothing refers to the pieces until the result is written, so a prune may have deleted the first ones. */
static void
confirm_pieces(struct packer *packer)
{
	if (packer->report->status || query_saved(packer))
		return;
	packer->store_failed = true;
	manifest_fail(packer->report, MANIFEST_FAILED, "the store has lost a piece");
}

/* A copy that cannot fit is not begun, because a full disk would harm the other tasks. */
static void
check_room(const struct packer *packer, uint64_t bytes)
{
	struct directory_space space = { 0 };

	directory_space(packer->conf->file_fd, &space);
	if (space.bytes && bytes > space.bytes)
		manifest_fail(packer->report, MANIFEST_FAILED,
		    "the disk has no room for a copy of %" PRIu64 " MiB, and no zkq-store has taken them",
		    (bytes >> 20) + 1);
}

static void
describe_omissions(const struct changes *changes, struct transfer_report *report)
{
	if (changes->unmatched && !report->files.left_out)
		snprintf(report->files.message, sizeof report->files.message, "no file matches '%.300s'%s",
		    changes->unmatched,
		    changes->is_unmatched_deleted
			? ", which the task has deleted or renamed; return its directory or its new name"
			: "");
	if (changes->scan.special_count)
		snprintf(report->warning, sizeof report->warning,
		    "%.100s is a socket, a pipe or a device, and was not returned", changes->scan.special);
	if (changes->untouched)
		snprintf(report->warning, sizeof report->warning,
		    "the pattern '%.100s' matches only files that the task was given and has not touched",
		    changes->untouched);
}

/* Returns false if the store has failed. */
static bool
save_tree(const struct pack_conf *conf, const struct manifest *given, bool to_store, struct transfer_report *report)
{
	struct packer packer = {
		.conf = conf, .given = given, .report = &report->files, .to_store = to_store, .saved = json_object()
	};
	struct changes changes = { .on_data = conf->on_data };
	struct manifest *tree = &changes.tree;
	const int64_t began_ms = clock_boot_ms();

	report->files = (struct manifest_report){ 0 };
	if (changes_find(&changes, given, conf->id, conf->patterns, &report->files) && changes.has_match) {
		if (to_store)
			reuse_pieces(&packer, tree);
		else
			check_room(&packer, manifest_size(tree));
		manifest_pack(tree, put_piece, &packer, &report->files);
		manifest_store(tree, put_text, &packer, report->sha256, &report->files);
		flush_pieces(&packer);
		if (to_store && clock_boot_ms() > began_ms + STORE_RECHECK_MS)
			confirm_pieces(&packer);
		/* The task's result will refer to these files, so they must survive a crash of the machine. */
		if (report->files.status == MANIFEST_OK && !to_store && fsync(conf->file_fd) != 0)
			fail_writing(&report->files);
	}
	if (report->files.status == MANIFEST_OK) {
		report->bytes = manifest_size(tree) + packer.text_bytes;
		report->in_store = to_store;
		describe_omissions(&changes, report);
	}
	manifest_free(tree);
	json_decref(packer.saved);
	return report->files.status == MANIFEST_OK || !packer.store_failed;
}

void
pack_files(const struct pack_conf *conf, struct transfer_report *report)
{
	struct manifest given = { 0 };
	struct stat stager;
	const bool has_stager = fstat(conf->stager_fd, &stager) == 0 && S_ISSOCK(stager.st_mode);

	/* An earlier try may have left a part of a copy. */
	if (ftruncate(conf->file_fd, 0) != 0 || lseek(conf->file_fd, 0, SEEK_SET) != 0)
		fail_writing(&report->files);
	else if (changes_load_given(&given, conf->given_fd, &report->files))
		kept_mark_shared(&given, conf->share);
	if (report->files.status == MANIFEST_OK && !(has_stager && save_tree(conf, &given, true, report)))
		save_tree(conf, &given, false, report);
	if (report->files.status != MANIFEST_OK)
		(void)!ftruncate(conf->file_fd, 0); /* if this fails, the space is freed with the task's output */
	manifest_free(&given);
}
