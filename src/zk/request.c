/* SPDX-License-Identifier: Apache-2.0 */
/*
 * request.c: validates, measures and copies raw requests.
 */
#include "config.h"

#include "zk/request.h"

#include <stdlib.h>
#include <string.h>

#include "codec/path.h"
#include "core/util/alloc.h"

#define OVERHEAD 100 /* bytes allowed for headers and length fields: per request, and per operation with its ACL */

static size_t
op_bytes(const struct raw_op *op)
{
	if (!op->path || !path_ok(op->path) || (op->len && !op->data))
		return 0;
	if (op->len > REQUEST_BYTES_MAX)
		return 0;
	return OVERHEAD + strlen(op->path) + op->len;
}

size_t
request_bytes(const struct raw_request *raw)
{
	size_t bytes = OVERHEAD;

	if (raw->kind != REQ_MULTI) {
		if (!raw->path || !path_ok(raw->path) || strlen(raw->path) >= REQUEST_BYTES_MAX - OVERHEAD)
			return 0;
		return bytes + strlen(raw->path);
	}
	if (raw->op_count <= 0)
		return 0;
	for (int i = 0; i < raw->op_count; i++) {
		size_t more = op_bytes(&raw->ops[i]);

		bytes += more;
		if (more == 0 || bytes > REQUEST_BYTES_MAX)
			return 0;
	}
	return bytes;
}

/* Copies len bytes and a terminating NUL to *at, advances *at, and returns the copy. */
static const char *
append_bytes(char **at, const char *data, size_t len)
{
	char *to = *at;

	if (len)
		memcpy(to, data, len);
	to[len] = '\0';
	*at += len + 1;
	return to;
}

struct raw_request *
request_copy(const struct raw_request *raw)
{
	size_t count = raw->kind == REQ_MULTI ? (size_t)raw->op_count : 0;
	size_t text = raw->kind == REQ_MULTI ? 0 : strlen(raw->path) + 1;

	for (size_t i = 0; i < count; i++)
		text += strlen(raw->ops[i].path) + 1 + raw->ops[i].len + 1;
	for (int i = 0; i < raw->acl_count; i++)
		text += sizeof *raw->acl + strlen(raw->acl[i].scheme) + 1 + strlen(raw->acl[i].id) + 1;
	struct raw_request *copy = xmalloc(sizeof *copy + count * sizeof *copy->ops + text);
	struct raw_op *ops = (struct raw_op *)(copy + 1);
	struct raw_acl *acl = (struct raw_acl *)(ops + count);
	char *at = (char *)(acl + raw->acl_count);
	*copy = *raw;
	copy->acl = acl;
	for (int i = 0; i < raw->acl_count; i++) {
		acl[i].perms = raw->acl[i].perms;
		acl[i].scheme = append_bytes(&at, raw->acl[i].scheme, strlen(raw->acl[i].scheme));
		acl[i].id = append_bytes(&at, raw->acl[i].id, strlen(raw->acl[i].id));
	}
	if (raw->kind != REQ_MULTI) {
		copy->path = append_bytes(&at, raw->path, strlen(raw->path));
		return copy;
	}
	copy->ops = ops;
	for (size_t i = 0; i < count; i++) {
		ops[i] = raw->ops[i];
		ops[i].path = append_bytes(&at, raw->ops[i].path, strlen(raw->ops[i].path));
		ops[i].data = append_bytes(&at, raw->ops[i].data, raw->ops[i].len);
	}
	return copy;
}
