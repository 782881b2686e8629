/* SPDX-License-Identifier: Apache-2.0 */
/* key_role.h: the roles of access keys. The name of a limited key determines its role; see zk/acl.h. */
#pragma once

enum key_role {
	ROLE_WORKER, /* takes tasks and writes their results */
	ROLE_TEAM,   /* submits, controls and reads the tasks of one queue */
	ROLE_READER,
	ROLE_STORE, /* announces zkq-store, and reads all queues to find the files in use */
	ROLE_ADMIN
};

/* Returns the role of a limited key from its name or from its id, "NAME:HASH". Does not validate the name. */
enum key_role key_role_parse(const char *name);
