/* SPDX-License-Identifier: Apache-2.0 */
/*
 * error.h: what went wrong, as an error of zkq.h.
 */
#pragma once

#include "base/members.h"
#include "core/submitter.h"
#include "lib/handle/handle.h"

/* Returns a new object with the "code", "message", "retry_safe" and, if one is known, "hint" of the error. */
json_t *error_object(const struct zkq *handle, int error);
/* Returns a new item {"id", "error"} for one task of many. id and message may be NULL. */
json_t *error_item(const struct zkq *handle, const char *id, int error, const char *message);
bool error_is_retry_safe(int error);
/* Sets the text of zkq_last_error(), and returns error. Use it only on the caller's thread. */
int error_remember(int error, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Of what the submitter refused. */
int error_of_refusal(const struct answer *answer);
/* Of what ZooKeeper answered; RC_NONODE is ZKQ_ENOENT. */
int error_of_rc(enum rc rc);
/* ZKQ_EREMARK when this reason, or name of who asks, is too long to stand in the tree; NULL is not. */
int error_of_remark(const char *text);
/* Returns ZKQ_EFORMAT and sets its text for zkq_strerror(). The arguments are those of OTHER_FORMAT_MESSAGE. */
int error_of_format(const char *what, const char *root, int format);
