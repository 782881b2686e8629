/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tokens.h: the bearer tokens of one instance, and their znodes queues/<q>/storekeys/<instance>.<right>.
 */
#pragma once

#include "lib/api/daemon.h"
#include "store/session.h"

struct tokens {
	char instance[WORKER_NAME_MAX + 1];
	char address[STORE_ADDRESS_SIZE];
	const char *pin;
	struct queue_tokens *queues; /* a hash, by name */
};

/* Stops accepting all tokens, including those that are being published. */
void tokens_revoke(struct tokens *tokens);
/*
 * Reads all queues, and takes the next step for those that lack tokens. Sets *complete if no further step is needed,
 * and writes the name of a queue for which ZooKeeper has refused a request, or "". Returns an error of call_read().
 */
int tokens_publish(struct tokens *tokens, struct zkq_call *call, bool *complete, char refused[QUEUE_NAME_MAX + 1]);
/* Returns whether the token is valid. If so, fills in grant. */
bool tokens_check(const struct tokens *tokens, const char *token, struct store_grant *grant);
json_t *tokens_list_spaces(const struct tokens *tokens); /* see session_list_spaces() */
void tokens_free(struct tokens *tokens);
