/* SPDX-License-Identifier: Apache-2.0 */
/*
 * https.h: POST requests to zkq-web, made with libcurl. They use the proxy that the environment names, verify the
 * server's certificate, and follow no redirect. A request is never sent twice, even if its connection turns out to be
 * closed. libcurl is loaded on first use, because linking it would slow the start of every command.
 */
#pragma once

#include "lib/handle/call.h"

#define HTTPS_MESSAGE_SIZE 320

struct https_client;

/* The state of a request. */
struct https_request {
	enum {
		HTTPS_RUNNING,
		HTTPS_COMPLETE,
		HTTPS_BROKEN,    /* the connection could not be made, or has failed */
		HTTPS_UNTRUSTED, /* the certificate could not be verified; nothing was sent */
	} state;
	bool sent;                    /* the server may have received the whole body */
	long status;                  /* of the response; 0 = none yet */
	const char *type;             /* its media type, or "" */
	char *data;                   /* the part of its body that has not been consumed */
	size_t len;                   /* of data */
	int64_t active_ms;            /* when a part of either body was last transferred, by link_now_ms() */
	char why[HTTPS_MESSAGE_SIZE]; /* the cause of a failure */
};

/* Returns NULL if url is "https://HOST[:PORT][/PATH]", or the same with http and a loopback host, or else why not. */
const char *https_check_url(const char *url);
/*
 * Creates a client for a valid URL, without connecting. ca_file names the trusted certificates; NULL = those of the
 * system. The NULL-terminated headers go with every request. Returns NULL if libcurl cannot be loaded.
 */
struct https_client *https_client_new(const char *url, const char *ca_file, const char *const *headers);
/* Closes the idle connections. No request may be in progress. client may be NULL. */
void https_client_free(struct https_client *client);

/* Prepares a request for a path below the URL. body is borrowed until https_end(). */
struct https_request *https_begin(struct https_client *client, const char *path, const char *body, size_t len);
/* Blocks the call until the running request can advance or until_ms is reached, and advances it. See call_poll(). */
int https_advance(struct zkq_call *call, struct https_request *request, int64_t until_ms);
/* Removes bytes from the start of request->data. */
void https_consume(struct https_request *request, size_t len);
/* Aborts the request if it is still running, and frees it. */
void https_end(struct https_request *request);
