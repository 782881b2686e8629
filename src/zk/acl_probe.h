/* SPDX-License-Identifier: Apache-2.0 */
/*
 * acl_probe.h: finds ZooKeeper servers that do not enforce ACLs, as with the setting skipACL=yes.
 */
#pragma once

#include <stdbool.h>

/* For a daemon that refuses to start. The argument is the result of acl_probe_servers(). */
#define ACL_PROBE_REFUSAL \
	"not starting, because the ZooKeeper server %s ignores ACLs, so any client can run commands on the workers; " \
	"remove skipACL from its zoo.cfg and its Java options, or accept this with \"open = yes\" in zkq.conf or --open"

/*
 * Opens a session without any credential on each server of "host[:port],...", and tries to read a protected znode of
 * the tree at root. Changes nothing. Returns the new name of a server that has permitted what the ACL forbids.
 * Returns NULL otherwise, also if the servers do not answer, require SASL, or have no protected tree.
 *
 * Blocks for a few seconds if a server is down. Any thread may call this.
 */
char *acl_probe_servers(const char *hosts, const char *root);

/* address is numeric, and name is as configured. Both are borrowed. */
typedef void acl_answer_fn(void *context, const char *address, const char *name, bool ignores_acls);
/*
 * The same probe, which then calls on_answer for each server that has shown how it treats the tree. A server that is
 * down, requires SASL or has no tree is left out. No server ignores the ACLs of an open tree.
 */
void acl_probe_each(const char *hosts, const char *root, acl_answer_fn *on_answer, void *context);
