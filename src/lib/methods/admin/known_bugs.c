/* SPDX-License-Identifier: Apache-2.0 */
/*
 * known_bugs.c: the table of ZooKeeper's known bugs, and the warning about a change of keys.
 */
#include "config.h"

#include "lib/methods/admin/known_bugs.h"

#include <stdio.h>
#include <string.h>

#include "lib/handle/connect.h"
#include "lib/handle/handle.h"
#include "zk/four_letter.h"

#define QUERY_MS 4000 /* a server that has not answered by then will not answer */
#define KEEPER "ClickHouse Keeper version: v"
#define ZOOKEEPER "Zookeeper version: "

#define LOST_WRITES "can lose committed writes when a server rejoins (ZOOKEEPER-4785)"
/*
 * The bug came with a security fix in 3.8.4 and 3.9.2. Distributions have added that fix to versions from 3.6 on
 * without changing their numbers, so the earlier versions count as affected too.
 */
#define BAD_SNAPSHOT \
	"may write a snapshot that it cannot load at its next start (ZOOKEEPER-4846, in 3.6.0 to 3.8.4 and 3.9.0 to " \
	"3.9.3)"

static const struct known_bug bugs[] = {
	{ { 0, 0, 0 }, { 3, 5, 0 }, BUG_UNSUPPORTED, "too old: zkq needs 3.5", "3.8.5 or 3.9.4" },
	{ { 3, 5, 0 }, { 3, 6, 0 }, BUG_OTHER, "no longer maintained", "3.8.5 or 3.9.4" },
	{ { 3, 6, 0 }, { 3, 8, 5 }, BUG_OTHER, LOST_WRITES, "3.8.5 or 3.9.4" },
	{ { 3, 6, 0 }, { 3, 8, 5 }, BUG_NEW_ACL, BAD_SNAPSHOT, "3.8.5 or 3.9.4" },
	{ { 3, 9, 0 }, { 3, 9, 2 }, BUG_OTHER, LOST_WRITES, "3.9.4" },
	{ { 3, 9, 3 }, { 3, 9, 4 }, BUG_OTHER, "can lose data (ZOOKEEPER-4925)", "3.9.4" },
	{ { 3, 9, 0 }, { 3, 9, 4 }, BUG_NEW_ACL, BAD_SNAPSHOT, "3.9.4" },
};

bool
known_bugs_read_version(const char *srvr, int version[3])
{
	const bool is_keeper = strstr(srvr, KEEPER) != NULL;
	const char *label = is_keeper ? KEEPER : ZOOKEEPER;
	const char *line = strstr(srvr, label);
	int parts[3];

	if (line && sscanf(line + strlen(label), "%5d.%5d.%5d", &parts[0], &parts[1], &parts[2]) == 3)
		memcpy(version, parts, sizeof parts);
	return is_keeper;
}

static bool
is_older(const int a[3], const int b[3])
{
	for (int i = 0; i < 3; i++)
		if (a[i] != b[i])
			return a[i] < b[i];
	return false;
}

const struct known_bug *
known_bugs_find(const int version[3], const struct known_bug *previous)
{
	for (size_t i = previous ? (size_t)(previous - bugs) + 1 : 0; i < sizeof bugs / sizeof *bugs; i++)
		if (!is_older(version, bugs[i].from) && is_older(version, bugs[i].below))
			return &bugs[i];
	return NULL;
}

static const char *
check_server(struct arena *arena, const struct four_letter_server *server)
{
	int version[3] = { 0 };

	if (server->state[FOUR_LETTER_SRVR] == FOUR_LETTER_ANSWERED)
		known_bugs_read_version(server->text[FOUR_LETTER_SRVR], version);
	for (const struct known_bug *bug = known_bugs_find(version, NULL); bug; bug = known_bugs_find(version, bug))
		if (bug->kind == BUG_NEW_ACL)
			return arena_printf(arena,
			    "ZooKeeper %d.%d.%d on %s %s, and a change of keys can trigger that bug. Upgrade the "
			    "servers to %s, and until then restart only one at a time; " NEW_ACL_RECOVERY,
			    version[0], version[1], version[2], server->name, bug->problem, bug->upgrade);
	return NULL;
}

const char *
known_bugs_check_key_change(struct zkq_call *call)
{
	struct four_letter *result = call_probe(call, four_letter_query_status, call->handle->hosts, QUERY_MS);
	const char *warning = NULL;

	for (int i = 0; i < result->count && !warning; i++)
		warning = check_server(&call->arena, &result->servers[i]);
	four_letter_free(result);
	return warning;
}
