/* SPDX-License-Identifier: Apache-2.0 */
/*
 * request.h: what people ask of tasks: the znodes requests/<seg>.<token> of a queue. The leader fulfils and deletes
 * them: core/leader/request_apply.c.
 *
 *     listed ──▶ read ──▶ its tasks are looked for ──▶ each is done, or has ended ──▶ deleted
 *
 * A request asks something of one task or of several. For each there is one struct request_item, which hangs on the
 * task when that is known. If the task is unknown, its segment is listed after the request was read; only a task that
 * is not in that listing has ended.
 */
#pragma once

#include "core/model/record.h"
#include "core/tree/task_payload.h"
#include "core/tree/tree.h"
#include "core/util/arena.h"

enum stage {
	ASKED_TAIL, /* the segment is unknown: a listing of tasks decides */
	ASKED_LIST, /* the task is unknown: a listing of the segment decides */
	ASKED_TASK, /* it is known */
	ASKED_OVER, /* done, or the task has ended */
};

/* What a request asks of one task. */
struct request_item {
	struct request *request;
	const char *token;
	struct task *task;                /* NULL = not known, or it has ended */
	struct request_item *later;       /* what was asked of the same task after this */
	struct request_item *prev, *next; /* requests.due or requests.ready */
	enum stage stage;
	uint32_t mark; /* a listing sent later than that decides */
	bool due;      /* it is to be looked at */
	bool standing; /* it can only wait: request_queue_stand() */
	bool out;      /* something of its is under way */
	bool ordered;  /* its worker has been ordered to send the signal, or to change the time limit */
	bool changed;  /* its priority and time limit are as wanted, or cannot be */
	/* leader/request_apply.c */
	const struct request_action *work; /* what is under way */
	struct task_payload *text;         /* of the task, as far as that is needed; else NULL */
	int64_t not_before_ms;
};

struct request {
	struct request_key {
		uint32_t seg;
		char token[TOKEN_MAX + 1];
	} key;                               /* its name */
	UT_hash_handle hh;                   /* requests.all */
	struct request *prev, *next;         /* requests.touched */
	struct request *own_prev, *own_next; /* requests.own */
	struct queue *queue;
	struct read *get;
	struct arena arena; /* of: */
	struct rec_request wanted;
	char max_running[12];       /* that of wanted, as the text of a condition */
	struct request_item *asked; /* one for each task */
	int count, left;            /* left: not over */
	int standing;  /* of these: that wait until a worker gives the task back, or for an earlier request */
	int out;       /* of these: that are under way */
	int written;   /* so many it names in the tree */
	int cancelled; /* of its tasks: that the leader has ended as it asks */
	int64_t czxid, ctime_ms;
	int32_t version;
	bool in_tree, known; /* known: it has been read */
	bool touched, busy;  /* busy: a transaction deletes it, or sets it: */
	bool setting;
	bool unprotected; /* as in struct zk_reply: the leader never sets it, and deletes it when all is done */
	bool gone;        /* somebody else has deleted it */
	bool said;        /* that it cannot be read or deleted */
	int64_t not_before_ms;
	/* No person asked, so there is no znode: request_queue_hold(), task_end(). */
	bool own;
	char *own_reason;
	struct history *past; /* the retry record that wants the task held, at that version; or NULL */
	enum task_state end;  /* as what its tasks end, if they are to */
};

/* What a queue has of them. */
struct requests {
	struct read *list;
	bool listed;
	bool read; /* what was asked at take-over is known: until then nothing of the queue is assigned */
	/*
	 * That are listed and have not been read. None is fulfilled before all are: only then their order is known. So
	 * there is no other listing before that, either: again.
	 */
	int unread;
	bool again;
	int unfound;                      /* tasks that are looked for */
	bool tail_listed;                 /* segments have come or gone: request_run() */
	struct request *all;              /* hash by name */
	struct request *own;              /* list of those that no person made */
	struct request *touched;          /* list of those whose tasks have come further */
	struct request_item *due, *ready; /* lists; ready: leader/request_apply.c sends them together */
	int ready_count, preparing;       /* preparing: tasks that are ready or will be */
	int out;                          /* tasks of which something is under way */
	bool over;                        /* request_end() is at work: nothing more is asked of the tasks */
};

/* The queue is ready: reads all of them. */
void request_start(struct tree *tree, struct queue *queue);
void request_end(struct tree *tree, struct queue *queue);
/* Looks again at requests whose tasks were looked for, when a listing tells more. */
void request_run(struct tree *tree);
void request_notify(struct tree *tree, struct queue *queue, const struct node *node);

struct node request_node(const struct request *request);
/* It is gone from the tree, or nothing is left of it to do: frees it, and its tasks go on. */
void request_free(struct tree *tree, struct request *request);
void request_forget_text(struct tree *tree, struct request_item *asked);
/*
 * It may have been deleted, and another one may have its name, at the same version: nothing is done about it before it
 * is read.
 */
void request_doubt(struct tree *tree, struct request *request);
/* Reads it (again). */
void request_read(struct tree *tree, struct request *request);
