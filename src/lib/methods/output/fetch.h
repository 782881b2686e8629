/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fetch.h: downloads the output of one attempt from its worker or from the store (daemon/log_response.h).
 *
 * Streams are numbered 0 for standard output and 1 for standard error. No byte is delivered twice: after a broken
 * connection, the next request continues at the offsets that were reached.
 */
#pragma once

#include "lib/handle/requests.h"
#include "lib/methods/output/items.h"
#include "lib/store_client/client.h"

#define FRAME_HEADER_SIZE 4
#define FINAL_SILENCE_MS 5000 /* after this much silence of a worker, give up if no new output is expected */
#define ENOUGH_LINES 1        /* not an error of zkq.h: the wanted lines have been delivered */
#define WORKER_BUSY_TEXT " is serving too many downloads or cannot open the file; try again later"

struct fetch_options {
	const char *id;
	const char *piece; /* the SHA-256 of the wanted piece of returned files, or NULL */
	bool wanted[2];
	bool follow; /* the response lasts as long as the attempt */
	bool timestamps;
	int lines; /* start with this many last lines of each stream; 0 = all */
	struct store_client *store;
};

/* What the tree records about an attempt. */
struct fetch_facts {
	bool stored;                            /* the store may have it */
	int64_t started_wall_ms, ended_wall_ms; /* 0 = unknown */
	const uint64_t *sizes;                  /* of both streams; NULL = unknown */
};

struct fetch_stream {
	uint64_t offset;
	bool positioned; /* offset is a position in the worker's file */
	bool complete;   /* the stream has been read completely, or is not wanted */
	/* Bytes of the timestamp of the current line: delivered so far, and received on this connection. */
	unsigned prefix_delivered, prefix_received;
};

struct fetch {
	const struct fetch_options *options;
	struct output_items *items;
	char worker[WORKER_NAME_MAX + 1]; /* "" = unknown */
	int attempt;                      /* 0 = none */
	struct fetch_stream streams[2];
	bool reached;                  /* a server has accepted a request */
	bool delivered;                /* a server has sent output */
	bool truncated;                /* the store has reported that the worker dropped output */
	int store_error;               /* of the last request to the store; options->store->why describes it */
	struct http_endpoint endpoint; /* of the worker; without an address, it must be read from ZooKeeper */
	struct http http;
	int stream; /* the stream of the response, or of its current frame */
	unsigned char header[FRAME_HEADER_SIZE];
	unsigned header_len;
	size_t frame_left;
};

/*
 * Reads the address and the token that a worker has announced in node, its node_logkey() or node_filekey(). Returns
 * ZKQ_OK or an error of call_read(). The address is empty if the znode is missing, unreadable or invalid.
 */
int fetch_read_endpoint(struct zkq_call *call, struct node node, struct http_endpoint *endpoint);
/* Marks the wanted streams as incomplete, so that the next request continues them. */
void fetch_expect_more(struct fetch *fetch);
bool fetch_is_complete(const struct fetch *fetch);
/* Returns the sum of the offsets. */
uint64_t fetch_position(const struct fetch *fetch);
/*
 * Requests the incomplete streams from the worker. Returns ZKQ_OK or an error of call_read(). If the worker cannot be
 * reached, fetch->http is not open afterwards.
 */
int fetch_open(struct zkq_call *call, struct fetch *fetch);
/*
 * Reads once from the connection without blocking, and delivers the output. Returns whether the request has advanced.
 * A part of a handshake does not count, because any program could send one.
 */
bool fetch_receive(struct fetch *fetch);
void fetch_close(struct fetch *fetch);

/*
 * Delivers the rest of the output that exists now, from whichever source has it. Returns ZKQ_OK, ENOUGH_LINES or an
 * error of call_read(). Unless fetch_is_complete() afterwards, fetch->http has the worker's last response.
 */
int fetch_rest(struct zkq_call *call, struct fetch *fetch, const struct fetch_facts *facts);
/*
 * Returns whether an incomplete download should be repeated because a source is silent (handle/silence.h), and pauses
 * before that. Returns false unless *error is ZKQ_OK, and may set it to an error of call_wait().
 */
bool fetch_await_source(struct zkq_call *call, const struct fetch *fetch, int *error);
/* Returns whether the worker has fallen silent so recently that a caller should try again. */
bool fetch_worker_is_awaited(const struct zkq_call *call, const struct fetch *fetch);
/* Records that the worker has responded to a request of fetch_open(). */
void fetch_note_reached(struct zkq_call *call, const struct fetch *fetch);
/* Sets fetch->store_error. For a while after an outage, the calls of the handle ask the worker first. */
void fetch_note_store(struct zkq_call *call, struct fetch *fetch, int error);
/* Returns whether the store may have the output, but could not deliver it. */
bool fetch_store_has_failed(const struct fetch *fetch);
/* Returns why the worker's connection and the store have failed, each after "; ", or "", in call->arena. */
const char *fetch_describe_causes(struct zkq_call *call, const struct fetch *fetch);
