/* SPDX-License-Identifier: Apache-2.0 */
/*
 * message.h: the format in which libzkq and zkq-web exchange calls, as the bodies of POST /v1/calls/METHOD.
 *
 * A message is a line "KIND SIZE JSON", followed by SIZE bytes. KIND is a letter, and JSON an object. If SIZE is not 0,
 * the bytes are the value of its member "data", which saves encoding files and output. The body of a request is one
 * message. That of a response has any number of items and then the reply. Empty lines show that the server is alive.
 */
#pragma once

#include "base/members.h"

#define MESSAGES_TYPE "application/x-zkq-messages"
/* The server sends an empty line after this much silence. */
#define MESSAGES_HEARTBEAT_MS 1000

enum message_kind {
	MESSAGE_CALL = 'C',  /* the request of the method */
	MESSAGE_ITEM = 'I',  /* one of its items */
	MESSAGE_REPLY = 'R', /* {"result": a number of enum zkq_error, "reply": the reply} */
};

/* A message within a text, to which its members point. */
struct message {
	int kind; /* an enum message_kind; 0 = invalid */
	const char *json, *data;
	size_t json_len, data_len;
};

/* Any thread may call these functions. */

/* Returns a new message and sets *len, or returns NULL if a string other than "data" is not UTF-8. */
char *message_format(enum message_kind kind, const json_t *object, size_t *len);
/*
 * Finds the first message in the len bytes of text, without parsing its JSON. Returns the offset of its end, or 0 if it
 * is incomplete.
 */
size_t message_find(const char *text, size_t len, struct message *message);
/* Returns the new object of a message, or NULL if it is invalid. Its "data" need not be UTF-8. */
json_t *message_parse(const struct message *message);
