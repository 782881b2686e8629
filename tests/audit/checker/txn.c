/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txn.c: decodes a transaction from ZooKeeper's jute encoding; see txn.h.
 */
#include "tests/audit/checker/txn.h"

#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"

/* Transaction types, from org.apache.zookeeper.ZooDefs.OpCode. */
enum {
	TYPE_CREATE = 1,
	TYPE_DELETE = 2,
	TYPE_SET = 5,
	TYPE_ACL = 7,
	TYPE_CHECK = 13,
	TYPE_MULTI = 14,
	TYPE_CREATE2 = 15,
	TYPE_RECONFIG = 16,
	TYPE_CREATE_CONTAINER = 19,
	TYPE_DELETE_CONTAINER = 20,
	TYPE_CREATE_TTL = 21,
	TYPE_OPEN = -10,
	TYPE_CLOSE = -11,
	TYPE_ERROR = -1,
};

#define DIGEST_SIZE 12                       /* int version and long digest, appended to every successful transaction */
#define WALL_MAX_MS INT64_C(253402300799999) /* the end of the year 9999; the checks add and subtract times */
#define CONTAINER_OWNER INT64_MIN
#define TTL_OWNER ((int64_t)0xff00000000000000ULL) /* the low bytes hold the time to live */

/* A reader for jute, ZooKeeper's big-endian encoding. The first error is kept in why, and all later reads fail. */
struct jute {
	unsigned char *at, *end;
	const char *why;
};

static void
txn_fail(struct jute *jute, const char *why)
{
	if (!jute->why)
		jute->why = why;
	jute->at = jute->end;
}

static uint64_t
txn_take(struct jute *jute, int size)
{
	uint64_t value = 0;

	if (jute->end - jute->at < size) {
		txn_fail(jute, "truncated transaction");
		return 0;
	}
	for (int i = 0; i < size; i++)
		value = value << 8 | *jute->at++;
	return value;
}

static int32_t
take_int(struct jute *jute)
{
	return (int32_t)(uint32_t)txn_take(jute, 4);
}

static int64_t
take_long(struct jute *jute)
{
	return (int64_t)txn_take(jute, 8);
}

/* Reads a length-prefixed buffer. For a null buffer or an error, returns NULL and sets *len to -1. */
static char *
take_buffer(struct jute *jute, int32_t *len)
{
	*len = take_int(jute);
	if (*len < 0 || jute->why) {
		*len = -1;
		return NULL;
	}
	if (jute->end - jute->at < *len) {
		txn_fail(jute, "a field extends beyond the record");
		*len = -1;
		return NULL;
	}
	char *data = (char *)jute->at;
	jute->at += *len;
	return data;
}

/* Reads a path. It is moved back by one byte, into its length field, to make room for a terminating NUL. */
static const char *
take_path(struct jute *jute)
{
	int32_t len;
	char *data = take_buffer(jute, &len);

	if (len < 0)
		return "";
	if (memchr(data, '\0', (size_t)len)) {
		txn_fail(jute, "a path contains a NUL byte");
		return "";
	}
	memmove(data - 1, data, (size_t)len);
	data[len - 1] = '\0';
	return data - 1;
}

/* Returns the FNV-1a hash of the encoded entries. */
static uint64_t
take_acl(struct jute *jute)
{
	const unsigned char *byte = jute->at;
	uint64_t hash = 0xcbf29ce484222325;
	int32_t len;

	for (int32_t count = take_int(jute); count > 0 && !jute->why; count--) {
		take_int(jute);
		take_buffer(jute, &len);
		take_buffer(jute, &len);
	}
	for (; byte < jute->at; byte++)
		hash = (hash ^ *byte) * 0x100000001b3;
	return hash;
}

static void
read_create(struct jute *jute, int32_t type, struct change *change)
{
	change->kind = CHANGE_CREATE;
	change->path = take_path(jute);
	change->data = take_buffer(jute, &change->len);
	change->acl = take_acl(jute);
	if (type == TYPE_CREATE || type == TYPE_CREATE2)
		change->ephemeral = txn_take(jute, 1) != 0;
	change->version = take_int(jute);
	if (type == TYPE_CREATE_CONTAINER)
		change->owner = CONTAINER_OWNER;
	else if (type == TYPE_CREATE_TTL)
		change->owner = TTL_OWNER | take_long(jute);
}

static void
read_change(struct jute *jute, int32_t type, struct change *change)
{
	*change = (struct change){ .path = "", .len = -1 };
	switch (type) {
	case TYPE_CREATE:
	case TYPE_CREATE2:
	case TYPE_CREATE_CONTAINER:
	case TYPE_CREATE_TTL:
		read_create(jute, type, change);
		break;
	case TYPE_DELETE:
	case TYPE_DELETE_CONTAINER:
		change->kind = CHANGE_DELETE;
		change->path = take_path(jute);
		break;
	case TYPE_SET:
	case TYPE_RECONFIG:
		change->kind = CHANGE_SET;
		change->path = take_path(jute);
		change->data = take_buffer(jute, &change->len);
		change->version = take_int(jute);
		break;
	case TYPE_ACL:
		change->kind = CHANGE_ACL;
		change->path = take_path(jute);
		change->acl = take_acl(jute);
		change->version = take_int(jute);
		break;
	case TYPE_CHECK:
		change->kind = CHANGE_CHECK;
		change->path = take_path(jute);
		/* The log stores the znode's actual version plus one, regardless of the version in the request. */
		change->version = (int32_t)((uint32_t)take_int(jute) - 1);
		break;
	case TYPE_ERROR:
		change->kind = CHANGE_ERROR;
		change->error = take_int(jute);
		break;
	default:
		txn_fail(jute, "unknown transaction type");
		break;
	}
}

/* Allocates count changes. Fails if the remaining input cannot hold that many of at least min_bytes each. */
static bool
begin_changes(struct jute *jute, struct txn *txn, int32_t count, int min_bytes)
{
	if (count > TXN_CHANGES_MAX || count > (jute->end - jute->at) / min_bytes) {
		txn_fail(jute, "invalid number of operations");
		return false;
	}
	if (count > txn->room) {
		txn->room = count;
		txn->changes = xreallocarray(txn->changes, (size_t)count, sizeof *txn->changes);
	}
	txn->count = count > 0 ? count : 0;
	return true;
}

static void
read_multi(struct jute *jute, struct txn *txn)
{
	if (!begin_changes(jute, txn, take_int(jute), 8))
		return;
	for (int i = 0; i < txn->count; i++) {
		int32_t len, type = take_int(jute);
		unsigned char *data = (unsigned char *)take_buffer(jute, &len);
		struct jute part = { .at = data, .end = data ? data + len : NULL, .why = jute->why };

		read_change(&part, type, &txn->changes[i]);
		if (part.why)
			txn_fail(jute, part.why);
		if (txn->changes[i].kind == CHANGE_ERROR)
			txn->kind = TXN_REFUSED;
	}
}

static void
read_close(struct jute *jute, struct txn *txn)
{
	txn->kind = TXN_CLOSE;
	/* Servers before 3.6 do not list the ephemeral znodes, so at most a digest follows. */
	txn->lists_ephemerals = jute->end - jute->at > DIGEST_SIZE || jute->end - jute->at == 4;
	if (jute->end - jute->at <= DIGEST_SIZE || !begin_changes(jute, txn, take_int(jute), 4))
		return;
	for (int i = 0; i < txn->count; i++)
		txn->changes[i] = (struct change){ .kind = CHANGE_DELETE, .path = take_path(jute), .len = -1 };
}

static void
read_one(struct jute *jute, int32_t type, struct txn *txn)
{
	if (!begin_changes(jute, txn, 1, 4))
		return;
	read_change(jute, type, &txn->changes[0]);
	if (txn->changes[0].kind == CHANGE_ERROR)
		txn->kind = TXN_REFUSED;
}

bool
txn_decode(void *body, size_t len, struct txn *txn, const char **why)
{
	struct jute jute = { .at = body, .end = (unsigned char *)body + len };

	*txn = (struct txn){ .changes = txn->changes, .room = txn->room };
	txn->session = take_long(&jute);
	txn->cxid = take_int(&jute);
	txn->zxid = take_long(&jute);
	txn->wall_ms = take_long(&jute);
	int32_t type = take_int(&jute);
	if (type == TYPE_OPEN) {
		txn->kind = TXN_OPEN;
		txn->timeout_ms = take_int(&jute);
	} else if (type == TYPE_CLOSE) {
		read_close(&jute, txn);
	} else if (type == TYPE_MULTI) {
		read_multi(&jute, txn);
	} else {
		read_one(&jute, type, txn);
	}
	if (!jute.why && txn->zxid <= 0)
		txn_fail(&jute, "invalid zxid");
	if (!jute.why && (txn->wall_ms < 0 || txn->wall_ms > WALL_MAX_MS))
		txn_fail(&jute, "invalid time");
	if (!jute.why && txn->kind != TXN_REFUSED && jute.end - jute.at >= DIGEST_SIZE) {
		jute.at = jute.end - DIGEST_SIZE;
		take_int(&jute);
		txn->digest = txn_take(&jute, 8);
		txn->has_digest = true;
	}
	*why = jute.why;
	return !jute.why;
}

void
txn_free(struct txn *txn)
{
	free(txn->changes);
	*txn = (struct txn){ 0 };
}
