/* SPDX-License-Identifier: Apache-2.0 */
/*
 * refs.h: finds the znodes about a task or a segment in a tree that was read into memory. Pure.
 */
#pragma once

#include "core/model/node.h"
#include "core/util/arena.h"

/* In place of a segment, for what is in none. No real segment has such a high number. */
#define SEG_MOVED (UINT32_MAX - 1)  /* moved/: token is the name in the inbox */
#define SEG_INBOX (UINT32_MAX - 2)  /* inbox/, and itself as "/" */
#define SEG_HASHED (UINT32_MAX - 3) /* classes/, keys/: token is the hash */
#define SEG_QUEUE (UINT32_MAX - 4)  /* the queue itself: token is "/" */
#define SEG_JOBS (UINT32_MAX - 5)   /* jobs/: token is that of the job */

struct ref {
	const char *queue;
	uint32_t seg;
	const char *token; /* "" = the segment itself */
	enum node_kind kind;
	int index; /* of the znode */
};

struct refs {
	struct arena arena;
	struct ref *list;
	int count, room;
};

/*
 * Adds the znode at index, if it is about a task or a segment; a claim of many tasks is added for each. The node must
 * live as long as refs.
 */
void refs_add(struct refs *refs, const struct node *node, int index);
/* To be called after the last refs_add() and before the first search. */
void refs_sort(struct refs *refs);
/* NULL = there is none. */
const struct ref *refs_find(const struct refs *refs, const char *queue, uint32_t seg, const char *token,
    enum node_kind kind);
/* By the hash of a class or a key. */
const struct ref *refs_hashed(const struct refs *refs, const char *queue, uint64_t hash, enum node_kind kind);
void refs_free(struct refs *refs);
