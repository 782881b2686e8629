/* SPDX-License-Identifier: Apache-2.0 */
/*
 * input.h: uploads the inputs of tasks (codec/input.h), and checks that they exist.
 *
 * The functions block the call, and connect it when they first need the store. They return ZKQ_OK, or an error of
 * client.h after call_fail().
 */
#pragma once

#include "codec/input.h"
#include "files/manifest.h"
#include "lib/store_client/window.h"

#define INPUT_NAME_SIZE 129 /* as for the name of a task */

/* Uploads one input after another. It must not move. */
struct upload {
	struct store_client client;
	struct store_window window;
	bool dry_run;  /* only compute the checksums */
	bool progress; /* emit an item for each piece */
	int error;     /* the first one; nothing is uploaded after it */

	/* The current input: */
	char name[INPUT_NAME_SIZE];
	int64_t size, expected_size, began_ms;
	char *list; /* the text of its piece list */
	size_t list_len, list_room;
};

/* Prepares for uploads to the store of a queue. Does not block. Call upload_close() before the call ends. */
void upload_init(struct upload *upload, struct zkq_call *call, const char *queue, bool dry_run);
/* Cancels the pieces of an input that has not ended. Does not block. */
void upload_close(struct upload *upload);
/* Begins an input. name is for messages, and may be any bytes. expected_size is 0 if it is unknown. Does not block. */
void upload_begin(struct upload *upload, const char *name, int64_t expected_size);
/* Appends any number of bytes as pieces. */
int upload_bytes(struct upload *upload, const char *data, size_t len);
/* Stores the piece list, and adds the input to the task, whose old array "inputs" is not modified. */
int upload_end(struct upload *upload, enum input_kind kind, json_t *task);

/* A piece_put_fn for the contents of a tree, whose context is the upload. After false, upload->error is set. */
piece_put_fn upload_contents;
/* Like upload_end(), for a tree whose contents have been stored. Also sets files_digest. */
int upload_end_tree(struct upload *upload, const struct manifest *manifest, json_t *task);

/* Returns whether an element of "inputs" is of this kind. */
bool input_is(const json_t *input, enum input_kind kind);
/* Reads the piece list of an input into the arena of the call. Returns as the functions of client.h do. */
int input_read_pieces(struct store_client *client, const json_t *input, struct piece **pieces, int *count);
/*
 * Returns a budget that adds to call->json_bytes, and makes the call fail at its memory limit. A method that reads many
 * manifests, one after another, restores json_bytes when it frees each.
 */
struct manifest_budget input_budget(struct zkq_call *call);
/*
 * Like manifest_load_sent(), with the store of a queue. Gives ZKQ_ENOENT or ZKQ_EDAMAGED if the manifest is lost or
 * invalid.
 */
int sent_load(struct zkq_call *call, const char *queue, const json_t *task, struct manifest *manifest);
/* Returns whether a task has an input of this kind, inline or stored. */
bool inputs_include(const json_t *task, enum input_kind kind);
/* Removes the inline and stored inputs of a kind from the task, and adds them to the object to unless it is NULL. */
void inputs_move(json_t *task, enum input_kind kind, json_t *to);
/* Appends an array, which may be NULL, to a copy of the task's "inputs". An input that is repeated moves to the end. */
void inputs_append(json_t *task, const json_t *inputs);

/* Adds the inputs that the valid JSON of a task, job or schedule names to the object found. text may be NULL. */
void inputs_find(const char *text, json_t *found);
/*
 * Checks that the store has every piece of those inputs, which postpones their deletion. If not, gives ZKQ_EINVAL. An
 * upload of this handle that began less than two seconds ago counts as the check.
 */
int inputs_check(struct zkq_call *call, const char *queue, json_t *found);
/* Combines the two for one text. */
int inputs_check_text(struct zkq_call *call, const char *queue, const char *text);
