/* SPDX-License-Identifier: Apache-2.0 */
/*
 * signature.h: signs the commands that workers copy into the tree, and verifies these copies. See "Signed tasks" in
 * PROTOCOL.md.
 *
 * In all functions, key is the signing key of the queue. Nothing is valid for the empty key, which stands for a key
 * that could not be read. The functions may be called from any thread.
 */
#pragma once

#include "core/model/plan.h"

/*
 * Returns the data, in arena, that a create or set operation writes, and sets *len. Tasks, job data and hook records
 * are signed if op->signing_key is set. A new NODE_SIGNING_KEY gets a random key; the result is NULL if the kernel
 * supplies no random bytes.
 */
const char *signature_encode(struct arena *arena, const struct op *op, size_t *len);

/* Returns whether text is the unchanged JSON of the task id, as it was written by a holder of key. */
bool signature_verify_task(const char *key, const struct task_id *id, const char *text);
/* Returns whether the stages and shared files in data are those of the job id. True if data has neither. */
bool signature_verify_job(const char *key, const struct task_id *id, const struct rec_job_data *data);
/*
 * Removes the commands and targets that were not signed for the task id from its hook record, and sets hook->rejected
 * if there are any.
 */
void signature_verify_hook(const char *key, const struct task_id *id, struct rec_hook *hook);

/* ---- for the codec ---- */

#define SIG_START ",\"sig\":\"" /* precedes the signature in a task's JSON */

/* Returns the value of the field "sig" for the len bytes of a task's JSON, in arena. */
const char *signature_of_task(struct arena *arena, const char *key, const struct task_id *id, const char *text,
    size_t len);
/* Returns a task's JSON with signature as its last field, in arena. *len is the length, before and after the call. */
const char *signature_attach(struct arena *arena, const char *text, size_t *len, const char *signature);
/* Returns the number of bytes that the signature adds to the len bytes of a task's JSON; 0 if it has none. */
size_t signature_size(const char *text, size_t len);
