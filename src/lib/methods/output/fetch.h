/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fetch.h: downloads the output of one attempt from the log server of its worker (workerd/log_server.c).
 *
 * Streams are numbered 0 for standard output and 1 for standard error. No byte is delivered twice: after a broken
 * connection, the next request continues at the offsets that were reached.
 */
#pragma once

#include "lib/handle/requests.h"
#include "lib/methods/output/items.h"
#include "lib/methods/store/http.h"

#define FRAME_HEADER_SIZE 4

struct fetch_options {
	const char *id;
	bool wanted[2];
	bool follow; /* the response lasts as long as the attempt */
	bool timestamps;
	int lines; /* start with this many last lines of each stream; 0 = all */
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
	char worker[WORKER_NAME_MAX + 1];
	int attempt; /* 0 = none */
	struct fetch_stream streams[2];
	bool reached;      /* the log server has accepted a request */
	bool delivered;    /* the log server has sent output */
	char address[128]; /* "" = must be read from ZooKeeper */
	char token[256];
	struct http http;
	int stream; /* the stream of the response, or of its current frame */
	unsigned char header[FRAME_HEADER_SIZE];
	unsigned header_len;
	size_t frame_left;
};

/* Marks the wanted streams as incomplete, so that the next request continues them. */
void fetch_expect_more(struct fetch *fetch);
bool fetch_is_complete(const struct fetch *fetch);
/*
 * Requests the incomplete streams. Returns ZKQ_OK or an error of call_read(). If the worker cannot be reached,
 * fetch->http is not open afterwards.
 */
int fetch_open(struct zkq_call *call, struct fetch *fetch);
/* Reads once from the connection without blocking, and delivers the output. */
void fetch_receive(struct fetch *fetch);
void fetch_close(struct fetch *fetch);
