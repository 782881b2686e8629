/* SPDX-License-Identifier: Apache-2.0 */
/*
 * piece_request.h: one request for a piece, in a background call of the handle. Only window.c uses it.
 *
 * The request tries each instance that its client knows once, and never waits for the end of an outage. It needs spare
 * memory (base/spare.h). Several calls can use one download, which is cancelled when the last has left.
 */
#pragma once

#include "lib/store_client/client.h"

enum piece_action {
	PIECE_CHECK,    /* like store_has_piece() */
	PIECE_DOWNLOAD, /* like store_read_piece() */
	PIECE_UPLOAD,   /* like store_put_piece() */
	PIECE_ENSURE,   /* a check, and an upload if the piece is missing */
};

/* Where a piece is that the store may lack. With zeros, only the store is asked. */
struct piece_source {
	/* Blocks store->call. Returns whether it has got the piece, whose checksum the caller verifies. */
	bool (*download)(struct store_client *store, const struct piece_source *source, const char *sha256,
	    char *buffer, size_t capacity, size_t *size);
	char id[ID_MAX + 1];
	char worker[WORKER_NAME_MAX + 1];
	int attempt;
	struct http_endpoint endpoint; /* of the worker, if it is known */
	bool worker_first;
};

/* Set on_end, and zero the others. It must not move while it has a request. */
struct piece_use {
	void (*on_end)(struct piece_use *use); /* must not block, or end the use */

	struct piece_request *request; /* read-only; NULL = none */
	struct piece_use *next;        /* private */
};

/* The members are read-only. */
struct piece_request {
	enum piece_action action;
	char sha256[STORE_DIGEST_SIZE];
	char *data;            /* after a successful download, and until an upload has succeeded */
	size_t size;           /* of data */
	struct zkq_call *call; /* NULL once it has ended */
	int first_instance;    /* client.current at the start */

	/* Once it has ended: */
	int error;
	json_t *details;   /* what call->error had after a failure, or NULL */
	bool is_throttled; /* see struct zkq_call */
	struct store_client client;

	/* Private: */
	struct zkq *handle;
	const struct zkq_call *origin; /* only for comparisons */
	struct piece_source source;
	size_t reserved_bytes;
	struct piece_use *uses;
	struct piece_request *prev, *next;
};

/* Performs any action but a download in client->call. Blocks and returns as the functions of client.h do. */
int piece_request_perform(struct store_client *client, enum piece_action action, const char *sha256, const void *data,
    size_t size);

/*
 * Starts a request with copies of the arguments, unless there is no spare memory. Returns whether use has it. For a
 * download, data is NULL, and size is the most bytes that are expected. source may be NULL. The request runs only after
 * client->call has blocked.
 */
bool piece_request_start(struct piece_use *use, const struct store_client *client, enum piece_action action,
    const char *sha256, const void *data, size_t size, const struct piece_source *source);
/* Gives use a download of the piece that is running or has succeeded. Returns false if the handle has none. */
bool piece_request_join(struct piece_use *use, const struct store_client *client, const char *sha256);
/* Ends a use, if it has a request. Does not block. */
void piece_request_leave(struct piece_use *use);
