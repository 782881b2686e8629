/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sweep.c: the first scan that finds a piece unused creates the empty object SPACE/unused/SHA256. Its time is all that
 * a later scan needs, on whichever instance, and it can be written when the disk is full.
 *
 * No backend can delete an object only if its time is unchanged. So the sweep first creates a notice, and then checks
 * the time, while a request first sets the time, and then checks for a notice. At least one of them sees the other.
 */
#include "config.h"

#include "store/sweep.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include "base/manifest.h"
#include "codec/input.h"
#include "core/util/alloc.h"

#define GRACE_S 86400 /* longer than any upload, and than the time to notice a mistake */
#define NOTICE_POLL_US 50000
#define NOTICE_POLLS 100            /* a deletion takes a few requests; the client's patience is longer than this */
#define NOTICE_MAX_S 300            /* an older notice is from an instance that was killed */
#define OBJECT_COST_MIN (16 * 1024) /* a block each for a file of output and the directories above it */

struct sweep {
	const char *space;
	struct references *references;
	struct name_set pieces; /* those in the referenced piece lists and manifests */
	struct name_set marked;
	uint64_t manifest_bytes; /* that have been read of the current manifest */
	uint64_t *deleted_bytes;
	enum backend_status status;
};

uint64_t
sweep_cost(uint64_t size)
{
	return MAX(size, OBJECT_COST_MIN);
}

/* Returns whether the status is BACKEND_OK. An object that has gone or exists already is no error. */
static bool
succeeded(struct sweep *sweep, enum backend_status status)
{
	if (status == BACKEND_FAILED || status == BACKEND_FULL)
		sweep->status = status;
	return status == BACKEND_OK;
}

/* Returns the SHA-256 at the end of a name. Returns NULL for a foreign object, and after an error. */
static const char *
digest_of(const struct sweep *sweep, const char *name)
{
	const char *digest = strrchr(name, '/') + 1;

	return sweep->status == BACKEND_OK && sha256_ok(digest) ? digest : NULL;
}

/* ---- the notice ---- */

static void
format_notice(const char *piece, char notice[OBJECT_NAME_SIZE])
{
	snprintf(notice, OBJECT_NAME_SIZE, BACKEND_SCRATCH "/deleting-%.*s-%s", (int)strcspn(piece, "/"), piece,
	    strrchr(piece, '/') + 1);
}

enum backend_status
sweep_keep_piece(const char *name)
{
	enum backend_status status = backend.touch(name);
	char notice[OBJECT_NAME_SIZE];
	struct object_info info;

	format_notice(name, notice);
	for (int i = 0; status == BACKEND_OK && i < NOTICE_POLLS; i++) {
		status = backend.stat(notice, &info);
		if (status == BACKEND_MISSING || (status == BACKEND_OK && time(NULL) - info.modified_s > NOTICE_MAX_S))
			return backend.stat(name, &info);
		usleep(NOTICE_POLL_US);
	}
	return status == BACKEND_OK ? backend_fail(BACKEND_FAILED, "an old copy is being deleted; try again") : status;
}

static void
delete_piece(struct sweep *sweep, const char *digest, int64_t marked_s)
{
	char name[OBJECT_NAME_SIZE], notice[OBJECT_NAME_SIZE];
	struct object_info info;

	snprintf(name, sizeof name, "%s/in/%.2s/%s", sweep->space, digest, digest);
	format_notice(name, notice);
	if (!succeeded(sweep, backend.put(notice, "", 0)))
		return;
	if (succeeded(sweep, backend.stat(name, &info)) && info.modified_s <= marked_s &&
	    succeeded(sweep, backend.remove(name)))
		*sweep->deleted_bytes += sweep_cost(info.size);
	succeeded(sweep, backend.remove(notice));
}

/* ---- input ---- */

static bool
is_used(struct sweep *sweep, const char *digest)
{
	return name_set_has(&sweep->references->inputs, digest, strlen(digest)) ||
	    name_set_has(&sweep->pieces, digest, strlen(digest));
}

/* Adds the pieces that an object names. Returns its contents, which the caller frees, or NULL. */
static char *
read_references(struct sweep *sweep, const char *name, uint64_t size)
{
	char *text = size && size <= PIECE_MAX ? xmalloc(size) : NULL;

	if (text && succeeded(sweep, backend.read(name, 0, text, size))) {
		name_set_add_digests(&sweep->pieces, text, size);
		return text;
	}
	free(text);
	return NULL;
}

/* No client can load a longer manifest, so the limit only keeps a forged one from stalling the sweep. */
static void
read_manifest_part(void *context, const char *digest)
{
	struct sweep *sweep = context;
	char name[OBJECT_NAME_SIZE];
	struct object_info info;

	snprintf(name, sizeof name, "%s/in/%.2s/%s", sweep->space, digest, digest);
	if (sweep->status != BACKEND_OK || sweep->manifest_bytes > MANIFEST_TEXT_MAX ||
	    !succeeded(sweep, backend.stat(name, &info)))
		return;
	sweep->manifest_bytes += info.size;
	free(read_references(sweep, name, info.size));
}

static void
read_piece_list(void *context, const char *name, const struct object_info *info)
{
	struct sweep *sweep = context;
	const char *digest = digest_of(sweep, name);

	if (!digest || !name_set_has(&sweep->references->inputs, digest, strlen(digest)))
		return;
	char *list = read_references(sweep, name, info->size);
	sweep->manifest_bytes = 0;
	if (list)
		manifest_list_parts(list, info->size, read_manifest_part, sweep);
	free(list);
}

static void
check_mark(void *context, const char *name, const struct object_info *info)
{
	struct sweep *sweep = context;
	const char *digest = digest_of(sweep, name);

	if (!digest)
		return;
	if (!is_used(sweep, digest)) {
		if (time(NULL) - info->modified_s < GRACE_S) {
			name_set_add(&sweep->marked, digest, strlen(digest));
			return;
		}
		delete_piece(sweep, digest, info->modified_s);
	}
	succeeded(sweep, backend.remove(name));
}

static void
mark_if_unused(void *context, const char *name, const struct object_info *info)
{
	struct sweep *sweep = context;
	const char *digest = digest_of(sweep, name);
	char mark[OBJECT_NAME_SIZE];

	(void)info;
	if (!digest || is_used(sweep, digest) || name_set_has(&sweep->marked, digest, strlen(digest)))
		return;
	snprintf(mark, sizeof mark, "%s/unused/%s", sweep->space, digest);
	succeeded(sweep, backend.put(mark, "", 0));
}

/* ---- output ---- */

/* A member's token begins with that of its job. */
static void
delete_if_expired(void *context, const char *name, const struct object_info *info)
{
	struct sweep *sweep = context;
	struct name_set *ended = &sweep->references->ended;
	const char *slash = strchr(name + strlen(sweep->space) + strlen("/out/"), '/');
	const size_t len = slash ? strcspn(slash + 1, "/") : 0;

	if (sweep->status != BACKEND_OK || len < TOKEN_LEN ||
	    time(NULL) - info->modified_s < sweep->references->keep_ms / 1000 + GRACE_S)
		return;
	if (name_set_has(ended, slash + 1, len) || name_set_has(ended, slash + 1, TOKEN_LEN))
		return;
	if (succeeded(sweep, backend.remove(name)))
		*sweep->deleted_bytes += sweep_cost(info->size);
}

static void
visit_objects(struct sweep *sweep, const char *directory, object_visit_fn *visit)
{
	char prefix[OBJECT_NAME_SIZE];

	snprintf(prefix, sizeof prefix, "%s/%s/", sweep->space, directory);
	if (sweep->status == BACKEND_OK && backend.list(prefix, visit, sweep) != BACKEND_OK)
		sweep->status = BACKEND_FAILED;
}

enum backend_status
sweep_space(const char *space, struct references *references, uint64_t *deleted_bytes)
{
	struct sweep sweep = { .space = space, .references = references, .deleted_bytes = deleted_bytes };

	visit_objects(&sweep, "out", delete_if_expired);
	if (references->has_inputs) {
		visit_objects(&sweep, "in", read_piece_list);
		visit_objects(&sweep, "unused", check_mark);
		visit_objects(&sweep, "in", mark_if_unused);
	}
	name_set_free(&sweep.pieces);
	name_set_free(&sweep.marked);
	return sweep.status;
}
