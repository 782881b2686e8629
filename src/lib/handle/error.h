/* SPDX-License-Identifier: Apache-2.0 */
/*
 * error.h: the errors of zkq.h, and their JSON objects.
 */
#pragma once

#include "base/members.h"
#include "core/submitter.h"
#include "lib/handle/call.h"

#define OUTDATED_KEY_REMEDY "copy the current key file from a machine that has it"

/* Returns a new object with the "code", "message", "retry_safe" and, if one is known, "hint" of the error. */
json_t *error_object(const struct zkq *handle, int error);
/* Returns a new item {"id", "error"} for one task of many. id and message may be NULL. */
json_t *error_item(const struct zkq *handle, const char *id, int error, const char *message);
/* The reverse of zkq_error_code(). A code that only one method uses gives ZKQ_EINVAL. */
int error_of_code(const char *code);
bool error_is_retry_safe(int error);
/* Sets the text of zkq_last_error(), and returns error. Use it only on the caller's thread. */
int error_remember(int error, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Returns the error for an answer in which the submitter has refused the work. */
int error_of_refusal(const struct answer *answer);
/* Returns the error for a ZooKeeper result code. RC_NONODE gives ZKQ_ENOENT. */
int error_of_rc(enum rc rc);
/*
 * Returns the source of the handle's access key i, usually a file, if the tree has keys with that name and the handle
 * has none of them. Returns NULL otherwise. keys are those of the tree.
 */
const char *error_outdated_key_source(const struct zkq *handle, const struct keys *keys, int i);
/* Returns the general remedy for a denied request, as a text that lives as long as the handle. */
const char *error_key_advice(const struct zkq *handle);
/* Adds the hint for ZKQ_ENOAUTH to an error object. name is the access key that the operation needs. */
void error_put_missing_key(const struct zkq *handle, json_t *error, const char *name);
/* Adds the hint for an unknown name: the nearest name if there is one, or else the command "zkq NOUN list". */
void error_put_suggestion(json_t *error, const struct nearest *nearest, const char *noun);
