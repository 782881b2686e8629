/* SPDX-License-Identifier: Apache-2.0 */
/*
 * dump.h: the export format of a tree. It has one JSON object per line: a header, one line for each znode, and a
 * trailer with the number of znodes. zkq-admin(1) describes the fields.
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
	/* DUMP_HEAD */
	const char *root; /* path of the exported tree; informational only */
	/* The user who made the export; at_wall_ms is its time. */
	const char *by;
	int64_t at_wall_ms;
	/* DUMP_ZNODE */
	const char *path; /* relative to the root, such as "queues/default"; "" = the root itself */
	const char *data;
	size_t len;
	struct znode_stat stat;    /* only version, owner, czxid, mzxid and the times are used */
	const struct raw_acl *acl; /* exported but not decoded, because an import sets its own ACLs */
	int acl_count;
	/* DUMP_END */
	int64_t count; /* number of znodes in the export */
};

/* Encodes one line, without a newline, in arena and sets *len. */
const char *dump_encode(struct arena *arena, const struct dump *dump, size_t *len);
/* Decodes one line into *dump, allocating in arena. Returns false if it is invalid, with the reason in *why. */
bool dump_decode(struct arena *arena, const char *line, size_t len, struct dump *dump, const char **why);
/* Decodes the data of an exported znode as a record of the given kind. Returns false if it is empty or invalid. */
bool dump_record(struct arena *arena, const struct dump *znode, enum record_kind kind, struct record *record);
