/* SPDX-License-Identifier: Apache-2.0 */
/*
 * resolve.h: resolves the host names of ZooKeeper servers. The client library gets only numeric addresses, because it
 * would resolve names on every iteration of its I/O loop, and an unresponsive DNS server would then make the session
 * expire without any error.
 */
#pragma once

#include <stdbool.h>

#include "codec/connect.h"

/* Returns true if every server in "host[:port],..." is a numeric address, so that resolve_hosts() will not block. */
bool resolve_is_literal(const char *hosts);

/*
 * Resolves "host[:port],..." into the client library's format, "10.0.0.1:2181,fd00::1:2181,...", without brackets.
 * Duplicates and unresolvable names are omitted. The first address is repeated if that makes the count odd, because
 * with an even count the library skips half of the servers after a failed pass.
 *
 * Blocks during DNS lookups. Returns a string that the caller frees, or NULL with a static reason in *why if no address
 * was found. Also sets *names, which the caller frees in either case, to a table for resolve_find_name().
 */
char *resolve_hosts(const char *hosts, char **names, const char **why);
/* Finds the configured server that was resolved to address ("10.0.0.1:2181"). Returns false if there is none. */
bool resolve_find_name(const char *names, const char *address, struct server_name *name);

/* Returns true if two results of resolve_hosts() contain the same servers, in any order. */
bool resolve_same(const char *a, const char *b);

/*
 * Returns a copy of servers in which addresses that are missing from found are replaced by the new ones of found. Both
 * lists come from resolve_hosts(). The result has as many entries as servers, and still contains the address current.
 * The caller frees it. Returns NULL if nothing can be replaced, or if current is not in servers.
 */
char *resolve_replace_moved(const char *servers, const char *found, const char *current);
/* Returns the table names, extended by the entries of old_names that servers still needs. The caller frees it. */
char *resolve_merge_names(const char *names, const char *old_names, const char *servers);
