/* SPDX-License-Identifier: Apache-2.0 */
/*
 * log_tokens.h: publishes the address and pin of the worker's HTTP process, and a token for reading task output, below
 * each queue that the worker serves. A token is valid only for the tasks of its queue, and only that queue's keys can
 * read it. The address and pin are stored with it, because the workers of other queues could replace workers/<w> to
 * capture tokens.
 *
 * A second token, in NODE_FILEKEY, admits only to returned files. Other workers use it for tasks that receive them.
 *
 * The output of a deleted queue remains on the worker. The tokens of a later queue with that name therefore end in
 * ".<its first segment>", which is also part of their derivation, and admit to no earlier segment.
 */
#pragma once

#include "core/worker.h"

struct log_token {
	char queue[QUEUE_NAME_MAX + 1];
	bool wanted;        /* the znode must be written */
	bool replace;       /* the znode probably exists */
	bool replace_files; /* likewise for NODE_FILEKEY */
};

struct log_tokens {
	void (*derive)(const char *secret, const char *queue, char *token);
	char secret[LOG_TOKEN_MAX + 1]; /* "" = none */
	struct log_token *list;         /* every queue that this process has served, because its output remains */
	int count, room;
	bool due;  /* some token may be wanted */
	bool busy; /* a request is in flight */
};

/* Schedules the publication of all tokens. Call this after each registration. */
void log_tokens_publish_all(struct worker *worker);
/* Schedules the publication of one token. Call this when the queue has been created or deleted. */
void log_tokens_publish(struct worker *worker, const char *queue);
/* Sends the next request, if one is due. The worker must be registered. */
void log_tokens_drive(struct worker *worker);
void log_tokens_reply(struct worker *worker, const struct zk_reply *reply);
