/* SPDX-License-Identifier: Apache-2.0 */
/*
 * queue.h: a queue: its configuration and its row of segments.
 *
 * It is ready, and tasks of it may be placed, when all its segments have been listed once.
 */
#pragma once

#include "core/dispatcher.h"
#include "core/tree/request.h"
#include "core/tree/tree.h"

struct class;
struct queue_rules;

struct queue {
	char name[QUEUE_NAME_MAX + 1];
	UT_hash_handle hh;
	struct round_queue round;
	bool listed; /* in the last listing of queues */
	bool gone, ready;
	/* its record */
	struct read *config;
	bool config_read;
	bool ours;             /* its record is one: what has none was made by a stranger */
	uint32_t records_read; /* so often it was read: tells whether it is since something was tried */
	int32_t config_version;
	int64_t config_mzxid; /* of the record that the end of the pause was reckoned from */
	bool paused;
	int64_t pause_end_ms; /* NEVER = when it is resumed */
	int64_t waiting_max, retain_age_ms, retain_count, retain_bytes;
	const struct hooks *hooks; /* in hooks_arena; NULL = none */
	struct arena hooks_arena;
	bool deleting, delete_force;
	bool to_bury;   /* the record says that it is deleted */
	bool deleted;   /* ... and what was in it is forgotten: queue_forget() */
	bool to_revive; /* ... that it was, and is a queue again */
	uint32_t next;  /* deleted: the segment that the next of its name begins with */
	/* its segments */
	struct read *tail;      /* the listing of tasks */
	struct read *tail_data; /* data of tasks: says which segment is the tail */
	bool tail_read;
	uint32_t tail_seg;
	uint32_t *strays; /* those of these numbers that are beyond the tail are a stranger's, and left alone */
	uint32_t stray_count;
	uint32_t *unproven; /* a listing with numbers beyond the tail that is known: tail_data will tell */
	uint32_t unproven_count, unproven_mark; /* mark: only an answer sent for after it tells */
	enum rc broken;                         /* its parts cannot be read, and that has been said; RC_OK = not so */
	uint32_t unread;                        /* segments whose first listings are missing */
	bool partial;                           /* some are not read at all: tree.segments_max */
	bool incomplete;                        /* parts of it are missing */
	bool tail_lost;                         /* ... the open segment, too */
	struct segment *segments;
	struct class *classes;
	struct job *jobs; /* hash by token */
	struct requests requests;
	/* tasks by phase, and how they ended */
	uint32_t waiting, claimed, held, blocked, delayed, bound;
	struct queue_counts counts;
	struct {
		int64_t claims; /* its claims, and the waiting tasks that its limit still allows */
		int64_t slots;  /* thousandths */
	} demand;               /* private to demand.c */
	/* bytes of each server's memory: size.h */
	int64_t inbox_bytes; /* of so many of its inbox: */
	uint32_t inbox_looked;
	bool told_full; /* its tail says that it takes no more tasks */
	/* The transaction that marks it as deleted is pending, or its outcome is unknown: nothing else starts. */
	bool burying;
	struct queue_rules *rules; /* see tree.queue_rules_size */
};

struct queue *queue_find(const struct tree *tree, const char *name); /* NULL = not known */
struct queue *queue_of(struct tree *tree, const char *name);         /* creates it if necessary */
void queue_free(struct tree *tree, struct queue *queue);
/* All that is known of it but its record: it is deleted. No claim may be left. */
void queue_forget(struct tree *tree, struct queue *queue);
/* It is another queue of the same name now: reads all of it. */
void queue_revive(struct tree *tree, struct queue *queue);
/* The listing of all queues, of tree.queue_list. */
void queue_all_listed(struct tree *tree, struct read *read, const struct zk_reply *reply);
/* Once: when all of it has been read. */
bool queue_becomes_ready(struct tree *tree, struct queue *queue);
void queue_notify(struct tree *tree, struct queue *queue, const struct node *node);
/* Ends a pause whose time is over; wakes for the end of one that goes on. */
void queue_pause_run(struct tree *tree, struct queue *queue);
/* Parts of it are missing; tail: also the open segment. */
void queue_incomplete(struct queue *queue, bool tail);
