/* SPDX-License-Identifier: Apache-2.0 */
/*
 * refs.h: an index that finds the znodes of a task or a segment in a tree that was read into memory. Performs no I/O.
 */
#pragma once

#include "core/model/node.h"
#include "core/util/arena.h"

/* Pseudo segment numbers for znodes outside segments. No real segment has such a high number. */
#define SEG_MOVED (UINT32_MAX - 1)  /* moved/: token is the name in the inbox */
#define SEG_INBOX (UINT32_MAX - 2)  /* inbox/: token is the child's name, or "/" for inbox/ itself */
#define SEG_HASHED (UINT32_MAX - 3) /* classes/, keys/: token is the hash */
#define SEG_QUEUE (UINT32_MAX - 4)  /* the queue itself: token is "/" */
#define SEG_JOBS (UINT32_MAX - 5)   /* jobs/: token is that of the job */

struct ref {
	const char *queue;
	uint32_t seg;
	const char *token; /* "" = the segment itself */
	enum node_kind kind;
	int index; /* the znode's position in the tree */
};

struct refs {
	struct arena arena;
	struct ref *list;
	int count, room;
};

/*
 * Adds the znode at index, if it belongs to a task or a segment. A claim range is added once for each of its tasks.
 * node must live as long as refs.
 */
void refs_add(struct refs *refs, const struct node *node, int index);
/* To be called after the last refs_add() and before the first search. */
void refs_sort(struct refs *refs);
/* Returns the entry for the znode of this kind, or NULL if there is none. */
const struct ref *refs_find(const struct refs *refs, const char *queue, uint32_t seg, const char *token,
    enum node_kind kind);
/* Like refs_find(), for a class or an idempotency key with this hash. */
const struct ref *refs_hashed(const struct refs *refs, const char *queue, uint64_t hash, enum node_kind kind);
void refs_free(struct refs *refs);
