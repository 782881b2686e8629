/* SPDX-License-Identifier: Apache-2.0 */
/*
 * acl_probe.h: finds ZooKeeper servers that do not enforce ACLs, as with the setting skipACL=yes.
 */
#pragma once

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
