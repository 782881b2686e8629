/* SPDX-License-Identifier: Apache-2.0 */
/*
 * dump.h: a tree as lines of JSON: one that describes it, one for each znode, and a last one with their number.
 * zkq-admin(1) describes the fields.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "codec/raw.h"
#include "core/util/arena.h"

enum dump_kind {
	DUMP_HEAD,
	DUMP_ZNODE,
	DUMP_END
};

struct dump {
	enum dump_kind kind;
	/* HEAD */
	const char *root; /* where the tree was; for people */
	const char *by;
	int64_t at_wall_ms;
	/* ZNODE */
	const char *path; /* below the root: "queues/default"; "" = the root itself */
	const char *data;
	size_t len;
	struct znode_stat stat;    /* version, owner, czxid, mzxid, times */
	const struct raw_acl *acl; /* not decoded: an import writes its own ACLs */
	int acl_count;
	/* END */
	int64_t count; /* of znodes */
};

/* One line in arena, without a newline.. */
const char *dump_encode(struct arena *arena, const struct dump *dump, size_t *len);
/* Reads a line. False when it is none; then *why is a phrase for people. */
bool dump_decode(struct arena *arena, const char *line, size_t len, struct dump *dump, const char **why);
/* Reads what a znode of an export holds as a record of this kind; false when it is none. */
bool dump_record(struct arena *arena, const struct dump *znode, enum record_kind kind, struct record *record);
