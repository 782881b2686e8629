/* SPDX-License-Identifier: Apache-2.0 */
/*
 * violation.h: the findings of fsck and their repairs, shared by the files that check the invariants. Performs no I/O.
 */
#pragma once

#include "lib/methods/admin/refs.h"
#include "lib/methods/admin/tree.h"

#define REPAIR_OPS_MAX 16

/* An import refuses the export of such a tree, and its daemons cannot start again. */
#define ROOT_RECORD_ADVICE \
	"write its record back with 'set' in zkCli.sh; an earlier export has it in the line with the empty path"

enum violation_code {
	VIOLATION_CHILD_OF_TASK,
	VIOLATION_CLAIM_WITHOUT_TASK,
	VIOLATION_EPHEMERAL,
	VIOLATION_FOREIGN_ZNODE,
	VIOLATION_INCOMPLETE_JOB,
	VIOLATION_INVALID_RECORD,
	VIOLATION_INVALID_TAIL,
	VIOLATION_INVALID_TASK,
	VIOLATION_LIVE_AND_ENDED,
	VIOLATION_MISSING_CLASS,
	VIOLATION_MISSING_PIN,
	VIOLATION_MISSING_STAMP,
	VIOLATION_MISSING_ZNODE,
	VIOLATION_NO_PINS,
	VIOLATION_NOT_EPHEMERAL,
	VIOLATION_OPEN_RECORD,
	VIOLATION_OPEN_SEGMENT_CLOSED,
	VIOLATION_OPEN_SEGMENT_MISSING,
	VIOLATION_OPEN_ZNODE,
	VIOLATION_ORPHANED_MEMBER,
	VIOLATION_ORPHANED_REQUEST,
	VIOLATION_ORPHANED_RETRY,
	VIOLATION_PERMISSION_DENIED,
	VIOLATION_SEGMENT_BEYOND_TAIL,
	VIOLATION_SEGMENT_NOT_CLOSED,
	VIOLATION_STILL_IN_INBOX,
	VIOLATION_TWO_CLAIMS,
	VIOLATION_UNFINISHED_IMPORT,
	VIOLATION_UNKNOWN_CONDITION,
	VIOLATION_UNTRUSTED_RECORD,
	VIOLATION_WRONG_CLASS_HASH,
	VIOLATION_WRONG_RESULT,
};

struct violation_type {
	const char *name;  /* the stable code */
	const char *check; /* the group of related codes */
	bool note;         /* harmless, or removed by the leader; otherwise an error */
};
extern const struct violation_type violation_types[]; /* by code */

struct violation {
	enum violation_code code;
	const char *path;                  /* the absolute path */
	const char *text;                  /* the problem */
	const char *advice;                /* the remedy; if there are ops, a description of the repair */
	struct raw_op ops[REPAIR_OPS_MAX]; /* a transaction that repairs this and nothing else, or fails */
	int op_count;
	/* The repair deletes data that an operator may want to inspect first, so it must be requested by path. */
	bool destructive;
};

struct violation_list {
	struct arena arena;
	struct violation *list;
	int count, room;
	int64_t tasks, results, claims;
};

/* How far the deletion of a queue has progressed; LASTING means that none was requested. */
enum deletion_state {
	LASTING,
	DELETING,
	DELETED
};

struct deleted_queue {
	const char *name;
	enum deletion_state ending;
};

/* A tree that is being checked. */
struct inspection {
	const struct tree *tree;
	struct deleted_queue *endings; /* the queues that are being deleted */
	int ending_count;
	struct violation_list *broken;
	struct refs refs;
	int *items; /* the size of each batch, by its index in the tree; 0 = not yet decoded, -1 = invalid */
};

/* Like refs_find(), but returns the znode, or NULL if there is none. */
const struct tree_node *violation_find(const struct inspection *state, const char *queue, uint32_t seg,
    const char *token, enum node_kind kind);
/* Returns how far the deletion of the queue has progressed. */
enum deletion_state violation_ending(const struct inspection *state, const char *queue);
/* Decodes the znode's data as a record of this kind. Returns false and sets *why if it is invalid. */
bool violation_decode(struct arena *arena, const struct tree_node *node, enum record_kind kind, struct record *record,
    const char **why);
/* These return the absolute path of a znode and the text of a record, in the arena of the findings. */
const char *violation_path(const struct inspection *state, struct node node);
const char *violation_encode(const struct inspection *state, const struct record *record);

/* Adds a finding and returns it, so that the caller can add the operations that repair it. */
struct violation *violation_add(const struct inspection *state, enum violation_code code, const char *path,
    const char *text, const char *advice);
/* Adds a finding whose only repair is to delete the znode, which an operator must request explicitly. */
void violation_add_destructive(const struct inspection *state, enum violation_code code, const struct tree_node *node,
    const char *text, const char *advice);
/* Each of these adds an operation to the repair, which fails if the znode has changed since it was read. */
void violation_delete(struct violation *broken, const struct tree_node *node);
void violation_check(struct violation *broken, const struct tree_node *node);
void violation_set(struct violation *broken, const struct tree_node *node, const char *data, size_t len);
void violation_create(const struct inspection *state, struct violation *broken, struct node node, const char *data);

/* inspect_znode.c: checks a znode by itself. */
void inspect_znode(const struct inspection *state, const struct tree_node *node);
/* Returns whether the worker process (incarnation) that holds this claim still has a ZooKeeper session. */
bool inspect_claim_is_live(const struct inspection *state, const struct node *claim);
/* Reports a claim without a task. */
void inspect_taskless(const struct inspection *state, const struct tree_node *claim, const char *text);

/* inspect_pins.c: checks the ACL pins, if the tree was read with its ACLs. */
void inspect_pins(const struct inspection *state);

/* inspect_queue.c: checks the segments of a queue. tasks is the queue's znode "tasks". */
void inspect_queue(const struct inspection *state, const struct tree_node *tasks);
/* Reports a record of a later version, which must not be repaired. */
void violation_add_too_new(const struct inspection *state, const struct tree_node *node);
