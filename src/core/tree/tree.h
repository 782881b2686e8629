/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tree.h: what there is in ZooKeeper, as far as it has been read: workers with their claims, queues with their segments
 * and tasks, requests, limits. It is kept by reads and watches, and it writes nothing: who leads acts on it
 * (core/leader), who only looks does not.
 *
 *     tree
 *       workers      one for each life of a worker (worker.h), with its claims (claim.h)
 *       queues       (queue.h) with segments (segment.h) of tasks (task.h), classes (class.h) and requests (request.h)
 *       limits       (limit.h)
 *
 * One file for each noun; the functions of a file bear its name. All is freed when the session is over, and read anew
 * in the next one.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uthash.h>

#include "core/limits.h"
#include "core/model/plan.h"
#include "core/placement/round.h"
#include "core/tree/clock.h"
#include "core/tree/heap.h"
#include "core/util/alloc.h"
#include "core/util/histogram.h"

#define RETRY_PAUSE_MS 1000  /* before what was refused for no reason of ours is tried again */
#define CLASS_PAUSE_MS 10000 /* before something that could not be read is looked at again */
/* a server tells no change to who may not read (any more): so often it is looked all the same */
#define RIGHTS_MS 10000

struct limit_set;
struct awaited;
struct lost_numbers;
struct conditions;
struct job;
struct queue;
struct read;
struct segment;
struct task;
struct worker;

struct tree {
	/* the step at hand */
	struct plan *plan;
	int64_t now_ms, wall_ms;
	bool connected;
	bool once;                 /* who only looks: each znode is read once, and no watch is set */
	struct dispatcher *leader; /* who acts on it; the tree never looks into it; NULL = who only looks */
	/* ... has another worker give it back; NULL = nobody does */
	void (*call_back)(struct tree *tree, struct task *task);
	/*
	 * Each queue and each worker has so many zeroed bytes for the private state of the leader's rules. The tree
	 * frees them with the object and never accesses them. 0 for an observer.
	 */
	size_t queue_rules_size, worker_rules_size;
	struct clock clock;
	/* reads: read.h */
	struct read *reads;                /* hash by id */
	struct read *agenda, *agenda_late; /* list of those that want to be sent; late: the first that can wait */
	uint64_t next_id;
	int reads_max;         /* at a time */
	bool no_queues;        /* only workers are read, with the classes of their tasks */
	uint32_t segments_max; /* of each queue that are read, from the first; 0 = all */
	bool (*wants)(const void *context, const char *queue, uint32_t seg); /* ... and these; may be NULL */
	const void *wants_context;
	uint32_t generation; /* in the tags of its requests: answers to an earlier one are dropped */
	int reads_out;
	int denied; /* reads that were refused the last time: unreadable.h */
	/* what there is */
	struct worker *workers;
	struct worker *workers_by_name; /* hash of one life for each name; the others follow in worker.namesake */
	struct queue *queues;
	struct limit_set *limits;  /* hash by name */
	struct conditions *moves;  /* list of those that name a worker: condition.h */
	struct conditions *pinned; /* ... and that are for it alone */
	struct awaited *awaited;   /* hash by id: tasks that others wait for; */
	struct awaited *awaited_new, *awaited_sought, *awaited_ended; /* ... lists */
	struct conditions *unsettled; /* list of those of which something has ended, or that have come back */
	struct job *jobs_due;         /* list of those that have changed: job.h */
	uint32_t job_count;
	struct heap delayed;
	struct heap times;          /* conditions with a time that is still to come: condition.h */
	struct batch_text *batches; /* hash: being read, task_payload.c */
	struct lost_numbers *lost_numbers;
	uint64_t claim_base; /* claims of new workers are numbered above this: no number is used twice */
	struct read *worker_list, *queue_list, *limit_list;
	/* what is known */
	bool workers_listed, workers_ready; /* ready: all that were there at first have been read */
	bool queues_listed, limits_listed;
	bool ready; /* all has been read that was there at first; since: */
	int64_t ready_ms;
	int64_t look_ms; /* when it is looked next whether all may still be read */
	/* What has changed, for whoever acts on it. */
	struct segment *changed; /* list: segment_changed() */
	bool place_due;          /* tasks or workers: another round may place something */
	bool size_changed;       /* what the tree takes of the servers' memory */
	/* the record of who acts on it: what only a leader knows has changed, or a write is to tell the time */
	bool record_due;
	bool known_due;         /* ... something that may change often: what is reserved, what cannot be read */
	bool aged;              /* a task has waited for longer than was known */
	bool job_recall_due;    /* a job no longer wants some of the members that workers have */
	bool no_queue;          /* there is none at all */
	enum node_kind missing; /* a part of the tree that was to be listed; NODE_STRANGER = none is missing */
	const char *over;       /* why nothing that is known counts any more: all must be read anew, in a new session */
	bool refused;           /* ... because something may not be read */
	/* of the dispatcher that leads */
	struct leads {
		bool there;
		bool reading; /* it has not read everything yet: it assigns nothing */
		int max_rate; /* tasks that it assigns in a second; 0 = any number */
		/* worker_excluded(), unreadable_reported(); and where it keeps room for whom */
		const struct rec_known *known;
		int known_count;
	} leads;
	/* for placing tasks, and for telling why one waits */
	struct round round;
	int worker_room;     /* of round.workers */
	uint32_t next_round; /* for which waiting.c knows who gets the next slots */
	/* counts */
	uint64_t waiting, claimed, held, bound, frozen, segments, quarantined;
	int64_t quarantine_ms; /* when those are tried again */
	int64_t age_ms;        /* when age.c looks again */
	uint64_t assigned_total;
	struct histogram dispatch; /* from the first sight of a task to its committed assignment */
	int64_t last_assign_wall_ms, last_end_wall_ms;
};

/* Begins to read all there is, in the order that correctness wants: workers before queues. */
void tree_start(struct tree *tree);
/* Forgets all. What a leader keeps of the queues must have been freed. */
void tree_stop(struct tree *tree);
/* All is asked for again that can have changed while there was no connection. */
void tree_reconnected(struct tree *tree);
/* A watch has fired. */
void tree_notify(struct tree *tree, const struct node *node);
/* Whether workers or a queue are still being read for the first time; not what cannot be read. */
bool tree_is_reading(const struct tree *tree);
/* At the end of a step: what is due by time. Reads go out in read_run(). */
void tree_run(struct tree *tree);

/* Tags of requests: the kind, then a number whose answers alone still count. */
enum tag_kind {
	TAG_ELECTION = 1,
	TAG_READ,
	TAG_TXN,
	TAG_LOOK /* a read of who only looks */
};
#define TAG(kind, generation) ((uint32_t)(kind) | (uint32_t)(generation) << 4)
#define TAG_KIND(tag) ((tag)&15)
#define TAG_GENERATION(tag) ((tag) >> 4)
#define GENERATION_MASK 0x0fffffff
#define TAG_OF_READ(tree) TAG((tree)->once ? TAG_LOOK : TAG_READ, (tree)->generation)
